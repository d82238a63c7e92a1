// Package oaastest runs classes in a unit test, without the platform.
//
// Guarantee: as in production, a call is an HTTP request in the binary form to the handler that
// [oaas.Serve] uses, and its changes are committed atomically. Methods can call and read other
// objects of the grid. There are no queues, retries and durable data, and triggers do not fire:
// [Grid.Changes] returns the changes that would fire them, which are the input of triggered
// methods.
package oaastest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/runtime/oaas"
)

// Grid stores objects in memory and runs methods on them.
type Grid struct {
	handler *oaas.Handler

	mutex   sync.Mutex
	objects map[oaas.Ref]*object
	events  []function.Event
	changes []oaas.Change
	results map[string]function.Reply // by idempotency key
	matches map[[2]string][]string    // ids by class and condition
	calls   int
	aged    time.Duration // sum of all calls of Age
}

type object struct {
	version  uint64
	entries  map[string]function.Value
	timers   map[string]function.Timer
	versions []version // the last one is the present
}

// New returns an empty grid that serves the parts until the end of the test. It fails the test if a
// part is invalid.
func New(t testing.TB, parts ...oaas.Part) *Grid {
	t.Helper()
	handler, err := oaas.NewHandler(parts...)
	if err != nil {
		t.Fatalf("oaastest: %v", err)
	}
	g := &Grid{handler: handler, objects: map[oaas.Ref]*object{}, results: map[string]function.Reply{}, matches: map[[2]string][]string{}}
	gateway := httptest.NewServer(g.gateway())
	handler.SetGateway(gateway.URL)
	t.Cleanup(func() {
		handler.Close()
		gateway.Close()
	})
	return g
}

// Call runs a method on an object. The input is any Go value whose JSON encoding the method
// accepts, nil for none, or []byte for unencoded bytes. out points to the variable for the result,
// or is nil to ignore it. If the method fails, the error is an [*oaas.Error].
func (g *Grid) Call(ref oaas.Ref, method string, in, out any) error {
	return g.CallAs("", ref, method, in, out)
}

// CallAs is like Call for a client that has proved to be subject, at the issuer "test".
func (g *Grid) CallAs(subject string, ref oaas.Ref, method string, in, out any) error {
	payload, contentType, err := encode(in)
	if err != nil {
		return fmt.Errorf("encode the input of %s: %w", method, err)
	}
	meta := &function.Meta{Subject: subject}
	if subject != "" {
		meta.Issuer = "test"
	}
	reply, err := g.run(ref, method, payload, contentType, meta)
	if err != nil || out == nil {
		return err
	}
	if raw, ok := out.(*[]byte); ok {
		*raw = reply.Payload
		return nil
	}
	if err := json.Unmarshal(reply.Payload, out); err != nil {
		return fmt.Errorf("decode the result of %s: %w", method, err)
	}
	return nil
}

func encode(in any) (payload []byte, contentType string, err error) {
	switch in := in.(type) {
	case nil:
		return nil, "", nil
	case []byte:
		return in, "application/octet-stream", nil
	}
	payload, err = json.Marshal(in)
	return payload, "application/json", err
}

// Entries returns the state of an object as text by key, or nil if the object does not exist.
func (g *Grid) Entries(ref oaas.Ref) map[string]string {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	o := g.objects[normal(ref)]
	if o == nil {
		return nil
	}
	entries := make(map[string]string, len(o.entries))
	for key, value := range o.entries {
		entries[key] = string(value.Data)
	}
	return entries
}

// Set writes an entry, like a client of the gateway, and creates the object if necessary.
func (g *Grid) Set(ref oaas.Ref, key, value string) error {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	return g.commit(ref, &function.Reply{Set: []function.Entry{{Key: key, Value: function.Value{Data: []byte(value)}}}})
}

// Match says which objects of a class match a condition of [oaas.Find] and [oaas.Context.Summarise],
// and in which order. The grid does not evaluate conditions.
func (g *Grid) Match(class, where string, objects ...string) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.matches[[2]string{class, where}] = objects
}

// Events returns all events that methods have emitted.
func (g *Grid) Events() []oaas.Event {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	events := make([]oaas.Event, len(g.events))
	for i, e := range g.events {
		events[i] = oaas.Event{Type: e.Type, Subject: e.Subject, Data: e.Data, ContentType: e.ContentType, Extensions: e.Extensions}
	}
	return events
}

// Timers returns the timers of an object by their names. Time does not pass in a test: use
// [Grid.Wake].
func (g *Grid) Timers(ref oaas.Ref) map[string]function.Timer {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	if o := g.objects[normal(ref)]; o != nil {
		return maps.Clone(o.timers)
	}
	return nil
}

// Wake calls the method of a timer as if it were due. After that, the timer is gone, unless it has
// a schedule, the method has set it again, or the method has failed.
func (g *Grid) Wake(ref oaas.Ref, name string) error {
	g.mutex.Lock()
	o := g.objects[normal(ref)]
	var timer function.Timer
	found := false
	if o != nil {
		timer, found = o.timers[strings.ToLower(name)]
	}
	if found && timer.Cron == "" {
		delete(o.timers, timer.Name)
	}
	g.mutex.Unlock()
	if !found {
		return fmt.Errorf("object %s has no timer %q", ref, name)
	}
	_, err := g.run(ref, timer.Method, timer.Payload, timer.ContentType, &function.Meta{})
	if err != nil {
		g.mutex.Lock()
		defer g.mutex.Unlock()
		o.timers[timer.Name] = timer
	}
	return err
}

// Changes returns the changes so far that can fire triggers: changed entries and finished methods.
func (g *Grid) Changes() []oaas.Change {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	return slices.Clone(g.changes)
}

// happened keeps a change. The grid is locked.
func (g *Grid) happened(ref oaas.Ref, kind int, key, method string, value []byte) {
	change := oaas.Change{Object: normal(ref), Kind: kind, Key: key, Method: method, Value: value}
	if o := g.objects[change.Object]; o != nil {
		change.Version = o.version
	}
	g.changes = append(g.changes, change)
}

// normal returns the key under which an object is stored. It has no partition, because the grid has
// only one.
func normal(ref oaas.Ref) oaas.Ref {
	return oaas.Ref{Class: ref.Class, Object: strings.ToLower(ref.Object)}
}

// run sends a call to the handler and commits the reply.
func (g *Grid) run(ref oaas.Ref, method string, payload []byte, contentType string, meta *function.Meta) (*function.Reply, error) {
	call := g.callOf(ref, method, payload, contentType, meta)
	request := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(function.EncodeCall(function.Binary, call)))
	function.SetHeaders(request.Header, function.Binary, call, meta)
	answer := httptest.NewRecorder()
	g.handler.ServeHTTP(answer, request)
	if answer.Code != http.StatusOK {
		g.mutex.Lock()
		defer g.mutex.Unlock()
		g.happened(ref, oaas.MethodFailed, "", method, answer.Body.Bytes())
		return nil, failure(answer.Code, answer.Body.Bytes())
	}
	reply, err := function.DecodeResponse(answer.Header().Get("Content-Type"), answer.Body.Bytes(), function.Limits{})
	if err != nil {
		return nil, fmt.Errorf("the reply of %s breaks the contract: %w", method, err)
	}
	g.mutex.Lock()
	defer g.mutex.Unlock()
	if err := g.commit(ref, reply); err != nil {
		return nil, err
	}
	g.happened(ref, oaas.MethodCompleted, "", method, reply.Payload)
	return reply, nil
}

func (g *Grid) callOf(ref oaas.Ref, method string, payload []byte, contentType string, meta *function.Meta) *function.Call {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.calls++
	meta.ID = "test-" + strconv.Itoa(g.calls)
	ref = normal(ref)
	call := &function.Call{
		Class: ref.Class, Object: ref.Object, Method: method, Payload: payload, ContentType: contentType, Caller: "test",
	}
	if o := g.objects[ref]; o != nil {
		call.Exists, call.Version = true, o.version
		for key, value := range o.entries {
			call.Entries = append(call.Entries, function.Entry{Key: key, Value: value})
		}
		slices.SortFunc(call.Entries, func(a, b function.Entry) int { return strings.Compare(a.Key, b.Key) })
	}
	return call
}

// commit applies a reply. The caller must hold the lock of the grid.
func (g *Grid) commit(ref oaas.Ref, reply *function.Reply) error {
	if err := reply.Check(function.Limits{}); err != nil {
		return err
	}
	g.events = append(g.events, reply.Events...)
	if len(reply.Set)+len(reply.Delete)+len(reply.Timers) == 0 {
		return nil
	}
	o := g.objects[normal(ref)]
	if o == nil {
		o = &object{entries: map[string]function.Value{}, timers: map[string]function.Timer{}}
		g.objects[normal(ref)] = o
	}
	for _, t := range reply.Timers {
		if o.timers[t.Name] = t; t.Cancels() {
			delete(o.timers, t.Name)
		}
	}
	if len(reply.Set)+len(reply.Delete) == 0 {
		if len(o.versions) == 0 {
			g.remember(o)
		}
		return nil
	}
	o.version++
	for _, e := range reply.Set {
		kind := oaas.EntryCreated
		if _, existed := o.entries[e.Key]; existed {
			kind = oaas.EntryUpdated
		}
		value := e.Value
		value.Version = o.version
		o.entries[e.Key] = value
		g.happened(ref, kind, e.Key, "", e.Data)
	}
	for _, key := range reply.Delete {
		if _, existed := o.entries[key]; existed {
			delete(o.entries, key)
			g.happened(ref, oaas.EntryDeleted, key, "", nil)
		}
	}
	g.remember(o)
	return nil
}

func failure(status int, body []byte) error {
	var parsed struct {
		Error struct{ Code, Message string }
	}
	if json.Unmarshal(body, &parsed) != nil || parsed.Error.Message == "" {
		return oaas.Errorf(status, "%s", body)
	}
	return &oaas.Error{Status: status, Code: parsed.Error.Code, Message: parsed.Error.Message}
}

// statusOf returns the status and code with which the gateway responds to an error.
func statusOf(err error) (int, string) {
	var known *oaas.Error
	if errors.As(err, &known) {
		return known.Status, known.Code
	}
	return http.StatusBadGateway, "BAD_REPLY"
}
