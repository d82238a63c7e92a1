package gateway

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"testing"

	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
)

func TestActivity(t *testing.T) {
	r := newRig(t, rigOptions{})
	invoke := func(id string) {
		t.Helper()
		if remotetest.Remotely() {
			r.must(http.StatusOK, http.MethodPost, record0+"/objects/"+id+"/invokes/mecho", "x")
			return
		}
		c, to := call.Call{Method: "mecho"}, odgm.Target{Class: "example.record", ID: id}
		if _, err := r.activity.Invoke(t.Context(), r.grid, c, to); err != nil {
			t.Fatal(err)
		}
	}
	is := func(line, object string) {
		t.Helper()
		var a activity.Activity
		if err := json.Unmarshal([]byte(line), &a); err != nil || a.Kind != activity.KindCall || a.Object != object || a.Status != http.StatusOK {
			t.Errorf("%v in %q; want a call of %s", err, line, object)
		}
	}
	invoke("a")
	got := r.must(http.StatusOK, http.MethodGet, activity.Path, "")
	is(got.body, "a")
	if got.header.Get("Content-Type") != typeLines {
		t.Errorf("content type %s", got.header.Get("Content-Type"))
	}
	r.must(http.StatusOK, http.MethodHead, activity.Path+"?follow=true", "")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.base+activity.Path+"?follow=true", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := r.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	if !lines.Scan() || lines.Text() != "" {
		t.Errorf("the stream begins with %q; want an empty line, which says that more of them will come", lines.Text())
	}
	next := func() string {
		for lines.Scan() {
			if lines.Text() != "" {
				return lines.Text()
			}
		}
		t.Fatal(lines.Err())
		return ""
	}
	is(next(), "a")
	invoke("b")
	is(next(), "b")
	r.stop() // a stream does not keep the gateway from stopping
	for lines.Scan() {
	}
	if err := <-r.served; err != nil {
		t.Error(err)
	}
}
