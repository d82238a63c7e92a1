package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// reconnectDelay is the pause before an interrupted stream is resumed.
const reconnectDelay = 500 * time.Millisecond

// Watch selects the changes that Events delivers.
type Watch struct {
	Class string
	// Partition and Object limit the changes to one partition or object. If they are empty, all
	// match.
	Partition, Object string
	// From is where to start: the position of an earlier event, "earliest" or "now". Empty means
	// "now".
	From string
	// Entries and Methods are names, or prefixes that end in '*'. Actions are create, update,
	// delete, complete and error.
	Entries, Actions, Methods []string
	// Where, if it is set, is the condition of a live query: its events are the objects that match,
	// and then those that enter, change and leave.
	Where string
	// OnConnection is called with the error when the connection is lost, and with nil when there is
	// one again. It may be nil.
	OnConnection func(error)
}

// Event is one change, or, if Source is "gap", a notice that changes are missing.
type Event struct {
	Object    string `json:"object_id"`
	Class     string `json:"cls_id"`
	Partition uint32 `json:"partition_id"`
	Version   uint64 `json:"version"`
	Source    string `json:"source"`
	Changes   []struct {
		Key    string  `json:"key"`
		Action string  `json:"action"`
		Value  *[]byte `json:"value"`
	} `json:"changes"`
	Method *struct{ Name, Action, Code, Message string } `json:"method"`
	Gap    *struct {
		From    uint64 `json:"from"`
		Missing uint64 `json:"missing"`
		Remade  bool   `json:"remade"`
	} `json:"gap"`
	// Match is enter, change or leave in a live query. Fields has the entries that its condition
	// reads.
	Match    string                     `json:"match"`
	Fields   map[string]json.RawMessage `json:"fields"`
	Time     time.Time                  `json:"time"`
	Position string                     `json:"position"`
	// Raw is the event as received.
	Raw json.RawMessage `json:"-"`
}

// Events calls each for every change until the context is done or each returns an error. After a
// lost connection it reconnects and resumes behind the last event.
func (c *Client) Events(ctx context.Context, w Watch, each func(*Event) error) error {
	r := request{method: http.MethodGet, path: w.path(), query: url.Values{"entry": w.Entries, "action": w.Actions, "method": w.Methods}}
	if w.From != "" {
		r.query.Set("from", w.From)
	}
	if w.Where != "" {
		r.query.Set("where", w.Where)
	}
	if w.Where != "" { // a platform without live queries ignores the parameter
		all := each
		each = func(ev *Event) error {
			if ev.Match == "" && ev.Gap == nil {
				return errors.New("the platform has no live queries: it is older than this program")
			}
			return all(ev)
		}
	}
	at, tell, renewal := "", onChange(w.OnConnection), renewal{c: c}
	for {
		r.header = map[string]string{"Accept": "text/event-stream", "Last-Event-ID": at}
		err := c.events(ctx, r, &at, func() { tell(nil); renewal.due = true }, each)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if at != "" && renewal.mends(err) {
			continue
		}
		if at == "" || !isResumable(err) {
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

// renewal replaces the token of a stream, once for each connection that the platform has accepted.
type renewal struct {
	c   *Client
	due bool
}

// mends reports whether err is that of a token that has ended, and the client has got another one.
func (r *renewal) mends(err error) bool {
	f, ok := errors.AsType[*Failure](err)
	if !ok || f.Code != "UNAUTHENTICATED" || !r.due || r.c.Renew == nil {
		return false
	}
	next := r.c.Renew()
	if r.due = false; next == "" || next == r.c.Token {
		return false
	}
	r.c.Token = next
	return true
}

// onChange returns a function that passes the state of a connection on if it has changed: the error
// with which it was lost, or nil if there is one. The function fn may be nil.
func onChange(fn func(error)) func(error) {
	lost := false
	return func(err error) {
		if changed := lost != (err != nil); changed && fn != nil {
			fn(err)
		}
		lost = err != nil
	}
}

// isResumable reports whether a stream that ended with err may be resumed.
func isResumable(err error) bool {
	if f, ok := errors.AsType[*Failure](err); ok {
		return f.Status == http.StatusServiceUnavailable
	}
	_, lost := errors.AsType[*cutOff](err)
	_, gone := errors.AsType[*Unreachable](err)
	return lost || gone
}

func (w *Watch) path() string {
	segments := []string{"api", "class", w.Class}
	if w.Partition == "" && w.Object != "" {
		w.Partition = AnyPartition
	}
	if w.Partition != "" {
		segments = append(segments, w.Partition)
	}
	if w.Object != "" {
		segments = append(segments, "objects", w.Object)
	}
	return path(append(segments, "events")...)
}

// cutOff is the error of a stream that ended unexpectedly.
type cutOff struct{ cause error }

func (c *cutOff) Error() string { return fmt.Sprintf("the connection was lost: %v", c.cause) }

// events reads the server-sent events of one connection and stores the position of the last one in
// at. It calls connected when the platform has answered.
func (c *Client) events(ctx context.Context, r request, at *string, connected func(), each func(*Event) error) error {
	resp, err := c.send(ctx, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	connected()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(make([]byte, 0, 64<<10), maxAnswer)
	kind, data, id := "", "", ""
	for lines.Scan() {
		name, text, _ := strings.Cut(lines.Text(), ":")
		text = strings.TrimPrefix(text, " ")
		switch {
		case lines.Text() == "":
			if err := dispatch(kind, data, each); err != nil {
				return err
			}
			if id != "" {
				*at = id
			}
			kind, data = "", ""
		case name == "event":
			kind = text
		case name == "data":
			data = text
		case name == "id":
			id = text
		}
	}
	return &cutOff{lines.Err()}
}

// dispatch decodes one event and passes it to each.
func dispatch(kind, data string, each func(*Event) error) error {
	if data == "" {
		return nil
	}
	if kind == "error" {
		var shape struct {
			Error struct{ Code, Message string } `json:"error"`
		}
		if err := json.Unmarshal([]byte(data), &shape); err != nil {
			return fmt.Errorf("read the end of the stream: %w", err)
		}
		f := &Failure{Status: http.StatusInternalServerError, Code: shape.Error.Code, Message: shape.Error.Message}
		if f.Code == "UNAVAILABLE" {
			f.Status = http.StatusServiceUnavailable
		}
		return f
	}
	ev := &Event{Raw: json.RawMessage(data)}
	if err := json.Unmarshal(ev.Raw, ev); err != nil {
		return fmt.Errorf("read event: %w", err)
	}
	return each(ev)
}
