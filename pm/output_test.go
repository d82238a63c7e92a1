package pm

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/dev/control"
)

// printer is a place whose functions have printed lines: one at each second that is listed.
type printer struct {
	*place
	seconds []int
	err     error
}

func (p printer) Output(ctx context.Context, o Output) (func(func(control.LogLine) error) error, error) {
	if p.err != nil {
		return nil, p.err
	}
	return func(each func(control.LogLine) error) error {
		for _, s := range p.seconds[max(0, len(p.seconds)-o.Tail):] {
			if err := each(control.LogLine{Time: time.Unix(int64(s), 0).UTC(), Text: p.name}); err != nil {
				return err
			}
		}
		if o.Follow {
			<-ctx.Done()
		}
		return ctx.Err()
	}, nil
}

// endless is a place whose functions print for ever, to those who follow.
type endless struct {
	*place
	ended chan struct{}
}

func (e endless) Output(_ context.Context, o Output) (func(func(control.LogLine) error) error, error) {
	if !o.Follow {
		return nil, fault.New(fault.NotFound, "it has only new lines")
	}
	return func(each func(control.LogLine) error) error {
		defer close(e.ended)
		for {
			if err := each(control.LogLine{Text: strings.Repeat("x", 1<<16)}); err != nil {
				return err
			}
		}
	}, nil
}

// TestOutput reads what a function prints in several environments.
func TestOutput(t *testing.T) {
	stopping, ended := make(chan struct{}), make(chan struct{})
	first, second, third := printer{place: newPlace("one"), seconds: []int{1, 4}}, printer{place: newPlace("two"), seconds: []int{2, 3}}, printer{place: newPlace("three")}
	third.err = fault.New(fault.Unavailable, "it is cut off")
	r := newRig(t, func(o *Options) {
		o.Environments, o.Stopping = []Environment{first, second, third, newPlace("four"), endless{newPlace("endless"), ended}}, stopping
	})
	if err := r.m.CreatePackage(t.Context(), document(t, `{"name":"shop","classes":[],"functions":[{"key":"add"}]}`)); err != nil {
		t.Fatal(err)
	}
	lines := func(body io.Reader, most int) string {
		var got []string
		for scanner := bufio.NewScanner(body); len(got) < most && scanner.Scan(); {
			var l control.LogLine
			if scanner.Text() == "" {
				continue // for proxies
			}
			if err := json.Unmarshal(scanner.Bytes(), &l); err != nil {
				t.Fatal(err)
			}
			got = append(got, l.Text)
		}
		return strings.Join(got, " | ")
	}
	for _, test := range []struct{ query, want string }{
		{"", "the output ends here: environment three: it is cut off | one | two | two | one"},
		{"?tail=1", "the output ends here: environment three: it is cut off | one"},
		{"?env=two", "two | two"},
	} {
		if got := lines(strings.NewReader(r.must(200, "GET", Prefix+"/functions/shop-add/logs"+test.query, "")), 9); got != test.want {
			t.Errorf("%s: %s; want %s", test.query, got, test.want)
		}
	}
	for path, want := range map[string]int{
		"shop-none/logs": http.StatusNotFound, "shop-add/logs?tail=-1": http.StatusBadRequest, "shop-add/logs?follow=perhaps": http.StatusBadRequest,
		"shop-add/logs?env=five": http.StatusBadRequest, "shop-add/logs?env=three": http.StatusServiceUnavailable, "shop-add/logs?env=four": http.StatusNotFound,
	} {
		r.must(want, "GET", Prefix+"/functions/"+path, "")
	}

	// Those who follow get an end when the manager stops.
	resp, err := http.Get(r.url + Prefix + "/functions/shop-add/logs?follow=true&env=one")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got := lines(resp.Body, 2); got != "one | one" {
		t.Errorf("followed %s", got)
	}
	// They may not read it.
	idle, err := http.Get(r.url + Prefix + "/functions/shop-add/logs?follow=true&env=endless")
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Body.Close()
	close(stopping)
	<-ended
	if _, err := io.Copy(io.Discard, resp.Body); err != nil && !errors.Is(err, http.ErrBodyReadAfterClose) {
		t.Errorf("the end: %v", err)
	}
}

// TestOutputOfNamesakes checks that developers get the output of their own function if one of another
// package has the same name.
func TestOutputOfNamesakes(t *testing.T) {
	r := protectedRig(t)
	for _, p := range []string{`{"name":"a-b","functions":[{"key":"c"}]}`, `{"name":"a","functions":[{"key":"b-c"}]}`} {
		if got := r.as(operatorToken, "POST", "/packages", p); got.status != http.StatusCreated {
			t.Fatal(got)
		}
	}
	for _, pkg := range []string{"a", "a-b"} {
		token := r.token(`{"name":"` + pkg + `","role":"developer","package":"` + pkg + `"}`)
		if got := r.as(token, "GET", "/functions/a-b-c/logs", ""); got.status != http.StatusNotFound || !strings.Contains(got.body, "runs in no environment") {
			t.Errorf("%s: %d %s", pkg, got.status, got.body)
		}
	}
}

// TestOutputEndsWithToken checks that nobody follows a function for longer than they may read it.
func TestOutputEndsWithToken(t *testing.T) {
	r := protectedRig(t, func(o *Options) { o.Environments = append(o.Environments, printer{place: newPlace("loud")}) })
	if got := r.as(operatorToken, "POST", "/packages", `{"name":"a","functions":[{"key":"f"}]}`); got.status != http.StatusCreated {
		t.Fatal(got)
	}
	token := r.token(`{"name":"alice","role":"developer"}`)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, "GET", r.url+Prefix+"/functions/a-f/logs?follow=true", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	defer resp.Body.Close()
	if got := r.as(operatorToken, "DELETE", "/access/tokens/"+strings.Split(token, "_")[1], ""); got.status >= 300 {
		t.Fatal(got)
	}
	if text, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(text), "the credential does not hold any longer") {
		t.Errorf("after the token was revoked: %q, %v", text, err)
	}
}
