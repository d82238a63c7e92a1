package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// maxLine is the maximum size in bytes of one line of a stream.
const maxLine = 4 << 20

// Status returns the version of the platform, its address and its data folder.
func (c *Client) Status(ctx context.Context) (*control.Status, error) {
	var s control.Status
	if err := c.fetch(ctx, request{method: http.MethodGet, path: control.StatusPath}, &s); err != nil {
		return nil, err
	}
	return &s, nil
}

// Deploy deploys the project in a folder on the platform's machine. It calls each for every step
// and returns the last line of progress.
func (c *Client) Deploy(ctx context.Context, dir string, each func(control.Progress)) (*control.Progress, error) {
	r, err := request{method: http.MethodPost, path: control.ProjectsPath}.jsonBody(control.DeployRequest{Dir: dir})
	if err != nil {
		return nil, err
	}
	var last *control.Progress
	err = stream(ctx, c, r, func(p control.Progress) error {
		switch {
		case p.Error != nil:
			return &Failure{Status: http.StatusBadRequest, Code: p.Error.Code, Message: p.Error.Message, Function: p.Error.Function}
		case p.Done:
			last = &p
		default:
			each(p)
		}
		return nil
	})
	if err == nil && last == nil {
		err = errors.New("the platform ended the deployment without a result")
	}
	return last, err
}

// Projects lists the deployed projects.
func (c *Client) Projects(ctx context.Context) ([]control.Project, error) {
	var list []control.Project
	err := c.fetch(ctx, request{method: http.MethodGet, path: control.ProjectsPath}, &list)
	return list, err
}

// DeleteProject deletes a project and, if purge is true, its objects.
func (c *Client) DeleteProject(ctx context.Context, pkg string, purge bool) error {
	r := request{method: http.MethodDelete, path: control.ProjectsPath + path(pkg)}
	if purge {
		r.query = url.Values{"purge": {"true"}}
	}
	return c.fetch(ctx, r, nil)
}

// Functions lists the functions of all projects, with the state of their instances.
func (c *Client) Functions(ctx context.Context) ([]control.Function, error) {
	var list []control.Function
	err := c.fetch(ctx, request{method: http.MethodGet, path: control.FunctionsPath}, &list)
	return list, err
}

// Logs calls each for the last tail lines of a function's log, which oaas dev has below
// [control.FunctionsPath], and a Package Manager below [control.OutputPath]. If follow is true, it continues with
// new lines until the context is done.
func (c *Client) Logs(ctx context.Context, below, function string, follow bool, tail int, each func(control.LogLine) error) error {
	return stream(ctx, c, request{
		method: http.MethodGet, path: below + path(function, "logs"),
		query: url.Values{"follow": {strconv.FormatBool(follow)}, "tail": {strconv.Itoa(tail)}},
	}, each)
}

// Activity calls each for every activity on the platform. If follow is true, it continues until the
// context is done.
func (c *Client) Activity(ctx context.Context, follow bool, each func(activity.Activity) error) error {
	return stream(ctx, c, request{
		method: http.MethodGet, path: activity.Path, query: url.Values{"follow": {strconv.FormatBool(follow)}},
	}, each)
}

// Follow calls each for every activity that the platform remembers, and then for what happens, until
// the context is done or each returns an error. After a lost connection it reconnects, and goes on after
// the last activity. OnConnection is as in [Watch].
func (c *Client) Follow(ctx context.Context, onConnection func(error), each func(activity.Activity) error) error {
	r := request{method: http.MethodGet, path: activity.Path, query: url.Values{"follow": {"true"}}}
	tell, connected, passed := onChange(onConnection), false, latest{has: map[activity.Activity]bool{}}
	renewal := renewal{c: c}
	for {
		resp, err := c.send(ctx, r)
		if err == nil {
			connected, renewal.due = true, true
			tell(nil)
			err = eachLine(ctx, c, r, resp, func(a activity.Activity) error {
				if !passed.add(a) {
					return nil // it comes again after a lost connection
				}
				return each(a)
			})
		}
		if err == nil {
			err = &cutOff{io.EOF} // the platform is stopping
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if renewal.mends(err) {
			continue
		}
		if !connected || !isResumable(err) {
			return err
		}
		tell(err)
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(reconnectDelay):
		}
	}
}

// latest has the latest activities that a reader got. Their times do not tell which these are, as
// each grid has a clock of its own.
type latest struct {
	has   map[activity.Activity]bool
	order []activity.Activity
}

// add reports whether an activity is new.
func (l *latest) add(a activity.Activity) bool {
	a.Seq, a.Missed, a.Time = 0, 0, a.Time.UTC() // the numbers differ in each connection
	if l.has[a] {
		return false
	}
	if len(l.order) == 2*activity.Kept {
		delete(l.has, l.order[0])
		l.order = l.order[1:]
	}
	l.has[a], l.order = true, append(l.order, a)
	return true
}

// stream sends a request and calls each for every line of the answer, which is newline-delimited
// JSON.
func stream[T any](ctx context.Context, c *Client, r request, each func(T) error) error {
	resp, err := c.send(ctx, r)
	if err != nil {
		return err
	}
	return eachLine(ctx, c, r, resp, each)
}

// eachLine calls each for every line of an answer.
func eachLine[T any](ctx context.Context, c *Client, r request, resp *http.Response, each func(T) error) error {
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(make([]byte, 0, 64<<10), maxLine)
	for lines.Scan() {
		if len(lines.Bytes()) == 0 {
			continue
		}
		var v T
		if err := json.Unmarshal(lines.Bytes(), &v); err != nil {
			return fmt.Errorf("read %s: %w", r.path, err)
		}
		if err := each(v); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		if ctx.Err() == nil && errors.Is(err, io.ErrUnexpectedEOF) {
			return &Unreachable{URL: c.base, Cause: errors.New("the connection to the platform was lost")}
		}
		return c.sendError(ctx, err)
	}
	return nil
}
