package rule

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
)

func ruleTo(name, from, sink, more string) string {
	return fmt.Sprintf("\n- {name: %s, from: {key: %q}, to: {sink: %q}%s}", name, from, sink, more)
}

// A publication becomes an event with the attributes that the specification asks for.
func TestPublicationToSink(t *testing.T) {
	s := newSink(t, nil)
	r := newRig(t, Config{Overrides: `{"extensions":{"tenant":"a"}}`}, "rules:"+ruleTo("hot", "f/{m}/t", s.URL, `, when: value > 80`))
	r.put("f/m1/t", "20")
	r.put("f/m1/t", "95")
	r.put("f/m1/t", "warm")
	e := s.wait(t, 1)[0]
	if e.Type != "oaas.message" || e.Source != "/oaas/rules/hot" || e.Subject != "f/m1/t" || string(e.Data) != "95" || e.DataContentType != "application/json" ||
		e.ID == "" || e.Time.IsZero() || e.Extensions["tenant"] != "a" || e.Extensions["oaasdepth"] != "1" || e.Extensions["partitionkey"] != "f/m1/t" {
		t.Errorf("the event is %+v", e)
	}
	r.until("hot", "all are counted", func(s Status) bool {
		return s.Received == 3 && s.Matched == 1 && s.Delivered == 1 && s.Dropped["error"] == 1 && s.Queued == 0 && s.QueuedBytes == 0 && s.State == StateOK
	})
	if s := r.status("hot"); !strings.Contains(s.LastError, "no such overload") || s.Rate == 0 {
		t.Errorf("the status is %+v", s)
	}
}

// While a sink is away, everything waits on disk, also across a restart, and then arrives in the
// order of each key.
func TestSinkAway(t *testing.T) {
	var up atomic.Bool
	s := newSink(t, func(w http.ResponseWriter, _ *http.Request) bool {
		if !up.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return !up.Load()
	})
	rules := "rules:" + ruleTo("a", "f/{m}", s.URL, ", delivery: {backoffDelay: 1ms}")
	r := newRig(t, Config{}, rules)
	const keys, each = 7, 40
	want := map[string]string{}
	send := func(from int) {
		for n := range each {
			for m := range keys {
				key := fmt.Sprintf("f/%d", m)
				r.put(key, fmt.Sprint(from+n))
				want[key] = strings.TrimSpace(want[key] + " " + fmt.Sprint(from+n))
			}
		}
	}
	send(0)
	r.until("a", "all wait", func(s Status) bool { return s.Queued == keys*each && s.State == StateFailing })
	if err := r.engine.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.open()
	if s := r.status("a"); s.State != StateRemoved || s.Queued != keys*each {
		t.Errorf("without its rule, the queue is %+v", s)
	}
	r.apply(rules)
	if err := r.engine.Discard("a"); fault.CodeOf(err) != fault.InvalidArgument {
		t.Errorf("a rule that runs is discarded: %v", err)
	}
	send(each)
	r.until("a", "all wait", func(s Status) bool { return s.Queued == 2*keys*each })
	up.Store(true)
	got := data(s.wait(t, 2*keys*each))
	for key, values := range want {
		if got[key] != values {
			t.Errorf("%s: got %s\nwant %s", key, got[key], values)
		}
	}
	r.until("a", "the queue is empty", func(s Status) bool { return s.Queued == 0 && s.QueuedBytes == 0 && s.State == StateOK })
}

// What waits for a removed rule can be deleted.
func TestDiscard(t *testing.T) {
	s := newSink(t, func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusServiceUnavailable)
		return true
	})
	old, other := ruleTo("old", "f/*", s.URL, ""), ruleTo("old-2", "f/*", s.URL, "")
	r := newRig(t, Config{}, "rules:"+old+other)
	for range 5 {
		r.put("f/1", "1")
	}
	for _, name := range []string{"old", "old-2"} {
		r.until(name, "all wait", func(s Status) bool { return s.Queued == 5 })
	}
	r.apply("rules:" + other)
	for _, want := range []int{http.StatusNoContent, http.StatusNotFound} {
		w := httptest.NewRecorder()
		r.serve(w, httptest.NewRequest(http.MethodDelete, "/rules/old", nil))
		if w.Code != want {
			t.Errorf("the answer is %d %s, want %d", w.Code, w.Body, want)
		}
	}
	if all := r.engine.Status().Rules; len(all) != 1 || all[0].Queued != 5 {
		t.Errorf("the rules are %+v", all)
	}
	r.apply("rules:" + old + other)
	if s := r.status("old"); s.Queued != 0 || s.QueuedBytes != 0 {
		t.Errorf("the new rule is %+v", s)
	}
}

// What does not fit into the queue is dropped and counted, and senders that can wait are told.
func TestFullQueue(t *testing.T) {
	s := newSink(t, func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusServiceUnavailable)
		return true
	})
	r := newRig(t, Config{MaxQueue: 2000}, "rules:"+ruleTo("a", "f/*", s.URL, "")+"\n- {name: b, from: {event: {}}, to: {sink: "+s.URL+"}}")
	for range 50 {
		r.put("f/1", strings.Repeat("x", 100))
	}
	r.until("a", "some are dropped", func(s Status) bool {
		return s.Received == 50 && s.Queued+int64(s.Dropped["full"]) == 50 && s.Dropped["full"] > 0 && s.Queued > 2
	})
	if s := r.status("a"); s.QueuedBytes > 2000 {
		t.Errorf("the status is %+v", s)
	}
	taken, err := r.engine.Forward(t.Context(), "", "f/1", make([]byte, 1000), time.Time{})
	if !taken || fault.CodeOf(err) != fault.Busy || !strings.Contains(err.Error(), "the queue of rule a is full") {
		t.Errorf("a message for a full queue: %v", err)
	}
	code := 0
	for n := 0; n < 50 && code != http.StatusTooManyRequests; n++ {
		answer := r.post("b", `{"specversion":"1.0","id":"`+fmt.Sprint(n)+`","source":"/a","type":"t","data":"`+strings.Repeat("x", 200)+`"}`)
		if code = answer.Code; code == http.StatusTooManyRequests && answer.Header().Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
	}
	if code != http.StatusTooManyRequests {
		t.Errorf("the last answer is %d", code)
	}
}

// While the queue of one rule is full, the sender repeats a message, which the others take once.
func TestRepeated(t *testing.T) {
	away := newSink(t, func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusServiceUnavailable)
		return true
	})
	good := newSink(t, nil)
	r := newRig(t, Config{MaxQueue: 2000}, "rules:"+ruleTo("full", "f/*", away.URL, "")+ruleTo("good", "f/*", good.URL, ""))
	for err := error(nil); fault.CodeOf(err) != fault.Busy; {
		_, err = r.engine.Forward(t.Context(), "", "f/1", make([]byte, 500), time.Time{})
	}
	delivered := func() {
		t.Helper()
		r.until("good", "it has sent all", func(s Status) bool { return s.Delivered+s.Dropped["full"] == s.Matched && s.Queued == 0 })
	}
	delivered()
	for range 5 {
		if _, err := r.engine.Forward(t.Context(), "a", "f/2", make([]byte, 600), time.Time{}); fault.CodeOf(err) != fault.Busy {
			t.Errorf("a message for a full queue: %v", err)
		}
	}
	delivered()
	n := 0
	for _, e := range good.got() {
		if e.Subject == "f/2" {
			n++
		}
	}
	if n != 1 {
		t.Errorf("the other rule has sent %d events", n)
	}
}

// post sends an event to a rule over HTTP.
func (r *rig) post(rule, event string) *httptest.ResponseRecorder {
	request := httptest.NewRequest(http.MethodPost, "/rules/"+rule, strings.NewReader(event))
	request.Header.Set("Content-Type", "application/cloudevents+json")
	w := httptest.NewRecorder()
	r.serve(w, request)
	return w
}

// Sinks that hang, redirect or refuse delay nobody else.
func TestBadSinks(t *testing.T) {
	good := newSink(t, nil)
	hang := make(chan struct{})
	hanging := newSink(t, func(_ http.ResponseWriter, r *http.Request) bool {
		_, _ = io.Copy(io.Discard, r.Body)
		select {
		case <-hang:
		case <-r.Context().Done():
		}
		return true
	})
	defer close(hang)
	circle := newSink(t, func(w http.ResponseWriter, r *http.Request) bool {
		http.Redirect(w, r, "/", http.StatusTemporaryRedirect)
		return true
	})
	moved := newSink(t, func(w http.ResponseWriter, r *http.Request) bool {
		http.Redirect(w, r, good.URL, http.StatusFound) // which would arrive as a GET without data
		return true
	})
	follow := newSink(t, func(w http.ResponseWriter, r *http.Request) bool {
		http.Redirect(w, r, good.URL, http.StatusPermanentRedirect)
		return true
	})
	r := newRig(t, Config{}, "rules:"+ruleTo("hanging", "f/*", hanging.URL, "")+ruleTo("circle", "f/*", circle.URL, "")+
		ruleTo("moved", "f/*", moved.URL, "")+ruleTo("follow", "f/*", follow.URL, "")+
		ruleTo("good", "f/*", strings.Replace(good.URL, "http://", "http://user:secret@", 1), ""))
	const n = 200
	for i := range n {
		r.put(fmt.Sprintf("f/%d", i), "1")
	}
	if to := r.status("good").To; to != strings.Replace(good.URL, "http://", "http://user:xxxxx@", 1) {
		t.Errorf("the target is shown as %s", to)
	}
	good.wait(t, 2*n) // from two rules
	r.until("moved", "all are refused", func(s Status) bool {
		return s.Dropped["refused"] == n && strings.Contains(s.LastError, "302") && s.Queued == 0
	})
	r.until("circle", "all wait", func(s Status) bool { return s.Queued == n && strings.Contains(s.LastError, "redirects") })
	if s := r.status("hanging"); s.Queued != n {
		t.Errorf("the rule of the hanging sink is %+v", s)
	}
}

// An event that is given up goes to the dead-letter sink, with the attributes that Knative adds.
func TestDeadLetters(t *testing.T) {
	dead := newSink(t, nil)
	var attempts atomic.Int32
	bad := newSink(t, func(w http.ResponseWriter, _ *http.Request) bool {
		attempts.Add(1)
		http.Error(w, "not today", http.StatusInternalServerError)
		return true
	})
	r := newRig(t, Config{}, "rules:"+ruleTo("a", "f/*", bad.URL, ", delivery: {retry: 2, backoffDelay: 1ms, backoffPolicy: linear, deadLetterSink: "+dead.URL+"}"))
	r.put("f/1", "7")
	e := dead.wait(t, 1)[0]
	if string(e.Data) != "7" || e.Subject != "f/1" || e.Extensions["knativeerrordest"] != bad.URL || e.Extensions["knativeerrorcode"] != "500" ||
		e.Extensions["knativeerrordata"] != "bm90IHRvZGF5" || attempts.Load() != 3 {
		t.Errorf("after %d attempts, the event is %+v", attempts.Load(), e)
	}
	r.until("a", "it is counted", func(s Status) bool {
		return s.DeadLetters == 1 && s.Queued == 0 && s.Dropped["refused"] == 0 && s.Retries == 3
	})
}

// An attempt that takes too long fails, and the event is sent again.
func TestTimeout(t *testing.T) {
	var before atomic.Bool
	s := newSink(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if before.Swap(true) {
			return false
		}
		_, _ = io.Copy(io.Discard, r.Body) // so that the server notices when the client disconnects
		<-r.Context().Done()
		return true
	})
	r := newRig(t, Config{}, "rules:"+ruleTo("a", "f/*", s.URL, ", delivery: {timeout: PT0.1S, backoffDelay: 1ms}"))
	r.put("f/1", "7")
	s.wait(t, 1)
	r.until("a", "it is delivered", func(s Status) bool { return s.Delivered == 1 && s.Retries > 0 && s.Dropped["refused"] == 0 })
	if s := r.status("a"); !strings.Contains(s.LastError, "deadline exceeded") {
		t.Errorf("the last error is %s", s.LastError)
	}
}

// A sink that asks for a pause gets it.
func TestRetryAfter(t *testing.T) {
	var first, second atomic.Int64
	s := newSink(t, func(w http.ResponseWriter, _ *http.Request) bool {
		if first.CompareAndSwap(0, time.Now().UnixNano()) {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
			return true
		}
		second.Store(time.Now().UnixNano())
		return false
	})
	r := newRig(t, Config{}, "rules:"+ruleTo("a", "f/*", s.URL, ", delivery: {backoffDelay: 1ms}"))
	r.put("f/1", "7")
	s.wait(t, 1)
	if pause := time.Duration(second.Load() - first.Load()); pause < time.Second {
		t.Errorf("the next attempt came after %v", pause)
	}
}

// Rules that lead to themselves end.
func TestLoops(t *testing.T) {
	r := newRig(t, Config{}, `
rules:
- {name: self, from: {key: "a/{n...}"}, to: {publish: "a/{n}"}}
- {name: ping, from: {key: ping}, to: {publish: pong, value: value + 1}}
- {name: pong, from: {key: pong}, to: {publish: ping, value: value + 1}}`)
	r.put("a/1", "x")
	r.put("ping", "0")
	r.until("self", "the loop has ended", func(s Status) bool { return s.Dropped["loop"] == 1 && s.Delivered == 10 && s.Received == 11 })
	until(t, "the circle has ended", func() bool { return r.status("ping").Dropped["loop"]+r.status("pong").Dropped["loop"] == 1 })
	if s := r.status("self"); !strings.Contains(s.LastError, "is there a loop?") {
		t.Errorf("the last error is %s", s.LastError)
	}
}

// A loop over HTTP ends, too, and does not stop later events of the same source.
func TestLoopOverHTTP(t *testing.T) {
	var r *rig
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) { r.serve(w, request) }))
	defer server.Close()
	r = newRig(t, Config{}, "rules: []")
	r.apply(`rules: [{name: self, from: {event: {}}, to: {sink: "` + server.URL + `/rules/self"}}]`)
	for n := 1; n <= 2; n++ {
		if w := r.post("self", `{"specversion":"1.0","id":"`+fmt.Sprint(n)+`","source":"/a","type":"t"}`); w.Code != http.StatusAccepted {
			t.Fatal(w.Code, w.Body)
		}
		r.until("self", "the loop has ended", func(s Status) bool {
			return s.Dropped["loop"] == uint64(n) && s.Dropped["refused"] == uint64(n) && s.Queued == 0
		})
	}
}

// Events become publications, with their payload as it is; null deletes.
func TestEventToPublication(t *testing.T) {
	r := newRig(t, Config{}, `
rules:
- {name: alarm, from: {event: {type: alarm}}, to: {publish: "alarms/{event.subject}", value: value.text}}`)
	next := r.subscribe("alarms/*")
	event := func(id, kind, value string) string {
		return `{"specversion":"1.0","id":"` + id + `","source":"/a","type":"` + kind + `","subject":"l1","data":` + value + `}`
	}
	for _, c := range []struct {
		rule, event string
		status      int
	}{
		{"alarm", event("1", "alarm", `{"text":"fire"}`), http.StatusAccepted},
		{"alarm", event("2", "other", `{"text":"rain"}`), http.StatusAccepted}, // it is not for the rule
		{"alarm", event("3", "alarm", `{"text":null}`), http.StatusAccepted},
		{"alarm", event("4", "alarm", `{}`), http.StatusBadRequest},
		{"alarm", event("5", "alarm", `{"text":"a"},"oaasdepth":10`), http.StatusLoopDetected},
		{"alarm", `{}`, http.StatusBadRequest},
		{"none", event("6", "alarm", `{}`), http.StatusNotFound},
	} {
		if w := r.post(c.rule, c.event); w.Code != c.status {
			t.Errorf("%s: %d %s", c.event, w.Code, w.Body)
		}
	}
	for _, want := range []string{"PUT fire text/plain", "DELETE  zenoh/bytes"} {
		sample := next()
		if got := fmt.Sprintf("%s %s %s", sample.Kind(), sample.Payload(), sample.Encoding()); got != want || sample.KeyExpr().String() != "alarms/l1" {
			t.Errorf("got %s on %s, want %s", got, sample.KeyExpr(), want)
		}
	}
}

// An empty text is no deletion.
func TestEmptyPublication(t *testing.T) {
	r := newRig(t, Config{}, "rules: [{name: copy, from: {key: a}, to: {publish: b}}]")
	next := r.subscribe("b")
	r.put("a", "")
	if sample := next(); sample.Kind() != zenoh.SampleKindPut || sample.Payload().Len() != 0 {
		t.Errorf("got %s %q", sample.Kind(), sample.Payload())
	}
	if err := r.client.Delete(t.Context(), zenoh.MustKeyExpr("a"), nil); err != nil {
		t.Fatal(err)
	}
	if sample := next(); sample.Kind() != zenoh.SampleKindDelete {
		t.Errorf("got %s %q", sample.Kind(), sample.Payload())
	}
}

// Events that several rules make of a message are told apart by their source and id, whatever
// source the rules set.
func TestIDs(t *testing.T) {
	s := newSink(t, nil)
	const own = `, to: {sink: %q, source: /factory, type: %s}}`
	r := newRig(t, Config{}, fmt.Sprintf("rules:\n- {name: a, from: {key: f}"+own+"\n- {name: b, from: {key: f}"+own, s.URL, "a", s.URL, "b"))
	r.put("f", "1")
	if got := s.wait(t, 2); got[0].Source != "/factory" || got[0].ID == got[1].ID {
		t.Errorf("the events are %+v", got)
	}
}

// A device can stamp several readings with one time, and the grid does so with the entries of one
// commit. Each is a message of its own; only the same one again has the same id.
func TestSameTime(t *testing.T) {
	s := newSink(t, nil)
	r := newRig(t, Config{}, "rules:"+ruleTo("a", "f/*", s.URL, ""))
	at := zenoh.Timestamp{Time: 7 << 32, ID: r.client.ZID()}
	for _, reading := range [][2]string{{"f/1", "5"}, {"f/2", "5"}, {"f/2", "6"}, {"f/2", "6"}} {
		o := &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock, Timestamp: at}
		if err := r.client.Put(t.Context(), zenoh.MustKeyExpr(reading[0]), []byte(reading[1]), o); err != nil {
			t.Fatal(err)
		}
	}
	ids := map[string]string{}
	for _, e := range s.wait(t, 4) {
		what := e.Subject + " " + string(e.Data)
		if of, found := ids[e.ID]; found && of != what {
			t.Errorf("%s and %s have the id %s", of, what, e.ID)
		}
		ids[e.ID] = what
	}
	if len(ids) != 3 {
		t.Errorf("the ids are %v", ids)
	}
}

// A message of another protocol reaches the rules once, and all other subscribers.
func TestForward(t *testing.T) {
	s := newSink(t, nil)
	r := newRig(t, Config{}, "rules:"+ruleTo("a", "f/*", s.URL, ""))
	next := r.subscribe("f/*")
	if taken, err := r.engine.Forward(t.Context(), "", "g/1", []byte("5"), time.Time{}); taken || err != nil {
		t.Errorf("a message without a rule: %v, %v", taken, err)
	}
	if taken, err := r.engine.Forward(t.Context(), "", "f/1", []byte("5"), time.Time{}); !taken || err != nil {
		t.Fatal(taken, err)
	}
	if sample := next(); sample.Payload().String() != "5" {
		t.Errorf("published %s", sample.Payload())
	}
	r.put("f/2", "6") // the last one that the rule gets
	if got := data(s.wait(t, 2)); got["f/1"] != "5" || got["f/2"] != "6" {
		t.Errorf("the sink got %v", got)
	}
	for _, e := range s.got() {
		if age := time.Since(e.Time); age < 0 || age > time.Hour {
			t.Errorf("the event on %s is from %s", e.Subject, e.Time)
		}
	}
	for _, key := range []string{"", "/f", "f/*", "f//1", "f/#"} {
		if _, err := r.engine.Forward(t.Context(), "", key, nil, time.Time{}); fault.CodeOf(err) != fault.InvalidArgument {
			t.Errorf("key %q: %v", key, err)
		}
	}
}

// The rules follow their file. One with errors changes nothing.
func TestFollow(t *testing.T) {
	first, second := newSink(t, nil), newSink(t, nil)
	r := newRig(t, Config{}, "rules: []")
	file := filepath.Join(t.TempDir(), "rules.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file+".new", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
	write("rules:" + ruleTo("a", "f/*", first.URL, ""))
	source, err := NewSource(file)
	if err == nil {
		err = r.engine.Use(t.Context(), source)
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var following sync.WaitGroup
	following.Go(func() { r.engine.Follow(ctx, source) })
	defer following.Wait()
	defer stop()
	r.until("a", "the rule runs", func(s Status) bool { return s.State == StateOK })
	until(t, "an event comes", func() bool { r.put("f/1", "1"); return len(first.got()) > 0 })
	write("rules: [{nam: a}]")
	until(t, "the error is shown", func() bool { return strings.Contains(r.engine.Status().Problems[file], `did you mean "name"?`) })
	before := len(first.got())
	until(t, "the rule before goes on", func() bool { r.put("f/1", "1"); return len(first.got()) > before })
	write("rules:" + ruleTo("a", "f/*", second.URL, "") + ruleTo("b", "g/*", second.URL, ""))
	until(t, "the new sink gets events", func() bool { r.put("f/1", "2"); return len(second.got()) > 0 })
	until(t, "the report has the new rules", func() bool {
		report := r.engine.Status()
		return len(report.Problems) == 0 && len(report.Rules) == 2
	})
}

// Each file of a folder stands for itself.
func TestFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "rules [old]")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Load(dir); err == nil || !strings.Contains(err.Error(), "want files whose names end in .yaml") {
		t.Errorf("an empty folder: %v", err)
	}
	const one = "rules: [{name: %s, from: {key: %[1]s}, to: {publish: out}}]"
	write("a.yaml", fmt.Sprintf(one, "a"))
	write("b.yaml", "rules: [{}]")
	write("c.txt", "no rules")
	s, err := NewSource(dir)
	if err != nil {
		t.Fatal(err)
	}
	check := func(rules, problem string) {
		t.Helper()
		all, problems := s.rules()
		var names []string
		for _, r := range all {
			names = append(names, r.Name)
		}
		if got := strings.Join(names, " "); got != rules || !strings.Contains(fmt.Sprint(problems), problem) || (problem == "") != (len(problems) == 0) {
			t.Errorf("the rules are %q, the problems %v", got, problems)
		}
	}
	check("a", "b.yaml:1:9")
	if _, err := Load(dir); err == nil || !strings.Contains(err.Error(), "b.yaml:1:9") || strings.Contains(err.Error(), "b.yaml: ") {
		t.Errorf("the errors of the folder are %v", err)
	}
	write("b.yaml", fmt.Sprintf(one, "b"))
	write("a.yaml", "rules: 5")
	if !s.look() || s.look() {
		t.Error("a change is noticed once")
	}
	check("a b", "a.yaml:1:8")
	write("a.yaml", fmt.Sprintf(one, "a"))
	if rules, err := Load(dir); len(rules) != 2 || err != nil {
		t.Errorf("the folder has %d rules, %v", len(rules), err)
	}
	write("a.yaml", fmt.Sprintf(one, "b"))
	s.look()
	check("b", `rule "b" exists already in `)
	if err := os.Remove(filepath.Join(dir, "a.yaml")); err != nil {
		t.Fatal(err)
	}
	s.look()
	check("b", "")
	write("c.yml", fmt.Sprintf(one, "c"))
	if !s.look() || s.look() {
		t.Error("a file with another name is noticed once")
	}
	check("b", "rename this one")
	if _, err := NewSource(filepath.Join(dir, "none")); err == nil {
		t.Error("there is a source without a file")
	}
}

// A file is read again when it comes back as it was, and when another one that it names has
// changed.
func TestReadAgain(t *testing.T) {
	dir := t.TempDir()
	file, types := filepath.Join(dir, "rules.yaml"), filepath.Join(dir, "types.pb")
	write := func(name string, text []byte) {
		t.Helper()
		if err := os.WriteFile(name, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	descriptor := func(field string) []byte {
		text, err := proto.Marshal(&descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{{
			Name: proto.String("a.proto"), Package: proto.String("a"), MessageType: []*descriptorpb.DescriptorProto{{
				Name: proto.String("B"), Field: []*descriptorpb.FieldDescriptorProto{{
					Name: proto.String(field), Number: proto.Int32(1), Type: descriptorpb.FieldDescriptorProto_TYPE_INT32.Enum(),
				}},
			}},
		}}})
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	text := []byte("rules: [{name: a, from: {key: in, format: protobuf, descriptor: types.pb, message: a.B}, to: {publish: out}}]")
	write(file, text)
	write(filepath.Join(dir, ".#rules.yaml"), []byte("an editor's"))
	s, err := NewSource(dir)
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t, Config{}, "rules: []")
	check := func(what, want, problem string) {
		t.Helper()
		s.look()
		if s.look() {
			t.Errorf("%s: it is noticed twice", what)
		}
		if err := r.engine.Use(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(r.engine.Status().Problems); !strings.Contains(got, problem) || (problem == "") != (got == "map[]") {
			t.Errorf("%s: the problems are %s", what, got)
		}
		if want == "" {
			return
		}
		action, err := r.engine.flow("a").rule.Load().Apply(&Message{Key: "in", Payload: []byte{8, 7}})
		if err != nil || string(action.Event.Data) != want {
			t.Errorf("%s: the rule makes %+v, %v", what, action, err)
		}
	}
	check("without the types", "", "no such file")
	write(types, descriptor("celsius"))
	check("with the types", `{"celsius":7}`, "")
	write(types, descriptor("kelvin"))
	check("with other types", `{"kelvin":7}`, "")
	if err := errors.Join(os.Remove(file), os.Mkdir(file, 0o700)); err != nil {
		t.Fatal(err)
	}
	check("with a folder in place of the file", `{"kelvin":7}`, "is a directory")
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	write(file, text)
	check("as before", `{"kelvin":7}`, "")
}

// Only the URL of a sink has a password to hide. Other targets are shown as they are.
func TestTargetsAreShown(t *testing.T) {
	dead := newSink(t, nil)
	r := newRig(t, Config{}, `
rules:
- {name: a, from: {key: a}, to: {publish: "shard/{int(value) % 4}"}}
- {name: b, from: {key: b}, to: {publish: "{value > 1 ? 'high' : 'low'}/b"}}
- {name: c, from: {key: c}, to: {call: "no.class/100%"}, delivery: {retry: 0, deadLetterSink: `+dead.URL+`}}`)
	for name, want := range map[string]string{"a": "shard/{int(value) % 4}", "b": "{value > 1 ? 'high' : 'low'}/b"} {
		if got := r.status(name).To; got != want {
			t.Errorf("the target of %s is shown as %q, want %q", name, got, want)
		}
	}
	r.put("c", "1")
	if got := dead.wait(t, 1)[0].Extensions["knativeerrordest"]; got != "no.class/100%" {
		t.Errorf("the target of a dead letter is %q", got)
	}
}

// offer passes a message to the rules as a gateway does, and returns the number of answers.
func (r *rig) offer(key string) (answers int) {
	r.t.Helper()
	replies, err := r.client.Get(r.t.Context(), zenoh.MustKeyExpr(key), "", nil, &zenoh.GetOptions{
		Target: zenoh.QueryTargetAll, Payload: []byte("1"), Attachment: keys.EncodeAttachment(map[string]string{keys.MessageID: key}),
	})
	if err != nil {
		r.t.Fatal(err)
	}
	for range replies {
		answers++
	}
	return answers
}

// A message of a gateway is answered also if its rule has just become one for events.
func TestOfferWhileRuleChanges(t *testing.T) {
	r := newRig(t, Config{}, `rules: [{name: a, from: {key: "f/*"}, to: {publish: out}}]`)
	changed, err := Parse([]byte(`rules: [{name: a, from: {event: {}}, to: {publish: out}}]`), "", ".")
	if err != nil {
		t.Fatal(err)
	}
	r.engine.flow("a").rule.Store(changed[0]) // as set does before it withdraws the offer
	if n := r.offer(keys.Take + "f/1"); n != 1 {
		t.Errorf("the gateway has %d answers", n)
	}
}

// Queries with wildcards that reach a rule by chance are no messages.
func TestQueriesOfOthers(t *testing.T) {
	r := newRig(t, Config{}, `rules: [{name: a, from: {key: "f/*"}, to: {publish: out}}]`)
	if n := r.offer("**"); n != 0 || r.status("a").Received != 0 {
		t.Errorf("there are %d answers, and the rule is %+v", n, r.status("a"))
	}
}

// A dead letter waits for its sink, whatever the number of retries of the rule is.
func TestDeadLetterSinkIsDown(t *testing.T) {
	for _, status := range []int{http.StatusServiceUnavailable, http.StatusInternalServerError} {
		var attempts atomic.Int32
		dead := newSink(t, func(w http.ResponseWriter, _ *http.Request) bool {
			down := attempts.Add(1) <= 5
			if down {
				w.WriteHeader(status)
			}
			return down
		})
		bad := newSink(t, func(w http.ResponseWriter, _ *http.Request) bool { w.WriteHeader(status); return true })
		r := newRig(t, Config{}, "rules:"+ruleTo("a", "f/*", bad.URL, ", delivery: {retry: 1, backoffDelay: 1ms, deadLetterSink: "+dead.URL+"}"))
		r.put("f/1", "1")
		r.until("a", "the dead letter is delivered or dropped", func(s Status) bool { return len(dead.got()) > 0 || len(s.Dropped) > 0 })
		if len(dead.got()) != 1 {
			t.Errorf("with the status %d, the dead letter is given up after %d attempts", status, attempts.Load())
		}
	}
}
