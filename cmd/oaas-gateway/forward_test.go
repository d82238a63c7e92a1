package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/router"
	"github.com/hpcclab/oaas-go/gateway/mqtt"
	"github.com/hpcclab/oaas-go/rule"
)

// network is a router, and sessions that are connected to it.
type network struct {
	t   *testing.T
	hub *router.Router
}

func newNetwork(t *testing.T) *network {
	t.Helper()
	hub, err := router.Open(t.Context(), router.Config{Listen: []string{"tcp/127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	n := &network{t, hub}
	n.closing(hub.Close)
	return n
}

func (n *network) closing(closing func(context.Context) error) {
	n.t.Cleanup(func() {
		if err := closing(context.Background()); err != nil {
			n.t.Error(err)
		}
	})
}

func (n *network) open() *zenoh.Session {
	n.t.Helper()
	config := zenoh.NewConfigDefault()
	config.Mode, config.Connect.Endpoints, config.Scouting.Multicast.Disabled = zenoh.Client, n.hub.Locators()[:1], true
	s, err := zenoh.Open(n.t.Context(), config)
	if err != nil {
		n.t.Fatal(err)
	}
	n.closing(s.Close)
	return s
}

// A message with QoS 1 is on the disk of a rule when it is taken, and reaches the rule once. While
// the router with the rule is away, the sender has to repeat it.
func TestForwardToRules(t *testing.T) {
	n := newNetwork(t)
	var got sync.Map
	sink := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data, _ := io.ReadAll(r.Body)
		times, _ := got.LoadOrStore(string(data), new(atomic.Int32))
		times.(*atomic.Int32).Add(1)
	}))
	defer sink.Close()
	rules, err := rule.Parse(fmt.Appendf(nil, "rules: [{name: all, from: {key: 'f/*'}, to: {sink: %q}}]", sink.URL), "rules.yaml", ".")
	if err != nil {
		t.Fatal(err)
	}
	folder := t.TempDir()
	start := func() *rule.Engine {
		engine, err := rule.Open(rule.Config{Session: n.open(), Folder: folder})
		if err == nil {
			err = engine.Apply(t.Context(), rules)
		}
		if err != nil {
			t.Fatal(err)
		}
		return engine
	}
	stop := func(engine *rule.Engine) {
		if err := engine.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	first, f := start(), newForwarder(n.open())
	send := f.forward
	message := func(text string) mqtt.Publication {
		return mqtt.Publication{Topic: "f/1", Payload: []byte(text), ID: text}
	}
	until := func(what string, met func() bool) {
		t.Helper()
		for end := time.Now().Add(time.Minute); !met(); time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("still not:", what)
			}
		}
	}
	until("the rule takes messages", func() bool {
		takers, err := f.pass(t.Context(), zenoh.MustKeyExpr("f/1"), message("first"))
		return len(takers) == 1 && err == nil
	})
	before := first.Status().Rules[0].Matched
	for i := range 50 {
		if taken, err := send(t.Context(), message(fmt.Sprint(1+i))); !taken || err != nil {
			t.Fatal(taken, err)
		}
		if received := first.Status().Rules[0].Matched; received < before+uint64(i)+1 {
			t.Fatalf("the message is taken, but the rule has %d", received)
		}
	}
	stop(first)
	until("the router is away", func() bool {
		taken, err := send(t.Context(), message("away"))
		return !taken && fault.CodeOf(err) == fault.Unavailable && strings.Contains(err.Error(), "the router with the rules for f/1 is away")
	})
	if taken, err := send(t.Context(), mqtt.Publication{Topic: "g/1", Payload: []byte("1"), ID: "1"}); taken || err != nil {
		t.Errorf("a message that no rule wants: %v, %v", taken, err)
	}
	second := start()
	until("the rule takes messages again", func() bool {
		taken, err := send(t.Context(), message("last"))
		return taken && err == nil
	})
	until("all have arrived", func() bool { return second.Status().Rules[0].Queued == 0 })
	stop(second)
	for i := range 50 {
		times, ok := got.Load(fmt.Sprint(1 + i))
		if !ok || times.(*atomic.Int32).Load() != 1 {
			t.Errorf("message %d did not arrive once", 1+i)
		}
	}
}

// Messages on topics without a class reach subscribers on Zenoh. Without one, they are not taken.
func TestForward(t *testing.T) {
	n := newNetwork(t)
	open := n.open
	sub, err := open().DeclareSubscriber(t.Context(), zenoh.MustKeyExpr("factory/**"), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := open().DeclareSubscriber(t.Context(), zenoh.MustKeyExpr("oprc/**"), nil, nil); err != nil {
		t.Fatal(err)
	}
	send := newForwarder(open()).forward
	for end := time.Now().Add(time.Minute); ; {
		taken, err := send(t.Context(), mqtt.Publication{Topic: "factory/1/t", Payload: []byte("95")})
		if err != nil || time.Now().After(end) {
			t.Fatal("the message is not taken:", err)
		}
		if taken {
			break // the router knows the subscriber
		}
	}
	for _, c := range []struct {
		topic, payload string
		taken          bool
		code           fault.Code
	}{
		{"factory/1/t", "", true, ""}, {"fabric/1/t", "1", false, ""}, {"oprc/a.b/0/objects/1", "1", false, ""}, {"/factory", "1", false, fault.InvalidArgument},
		{"*/a.b/0/objects/1", "1", false, ""}, {"$*ctory/1/t", "1", false, ""},
	} {
		taken, err := send(t.Context(), mqtt.Publication{Topic: c.topic, Payload: []byte(c.payload)})
		if taken != c.taken || (err != nil) != (c.code != "") || err != nil && fault.CodeOf(err) != c.code {
			t.Errorf("%s: %v, %v", c.topic, taken, err)
		}
	}
	for _, want := range []string{"PUT 95", "DELETE "} {
		select {
		case sample := <-sub.Handler():
			if got := sample.Kind().String() + " " + sample.Payload().String(); got != want || sample.KeyExpr().String() != "factory/1/t" {
				t.Errorf("got %s on %s, want %s", got, sample.KeyExpr(), want)
			}
		case <-time.After(time.Minute):
			t.Fatalf("no %s", want)
		}
	}
}

// Rules get the time of a measurement, with QoS 0 and 1.
func TestForwardTheTime(t *testing.T) {
	n := newNetwork(t)
	times := make(chan string, 2)
	sink := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { times <- r.Header.Get("Ce-Time") }))
	defer sink.Close()
	rules, err := rule.Parse(fmt.Appendf(nil, "rules: [{name: all, from: {key: 'f/*'}, to: {sink: %q}}]", sink.URL), "rules.yaml", ".")
	if err != nil {
		t.Fatal(err)
	}
	session := n.open()
	engine, err := rule.Open(rule.Config{Session: session, Folder: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	n.closing(engine.Close)
	if err := engine.Apply(t.Context(), rules); err != nil {
		t.Fatal(err)
	}
	replies, err := session.Liveliness().Get(t.Context(), zenoh.MustKeyExpr("none"), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for range replies { // the router knows of the rule when it has answered
	}
	f := newForwarder(n.open())
	for _, id := range []string{"", "1"} {
		p := mqtt.Publication{Topic: "f/1", Payload: []byte("1"), ID: id, Measured: time.Date(2020, 1, 31, 12, 0, 0, 0, time.UTC)}
		if taken, err := f.forward(t.Context(), p); !taken || err != nil {
			t.Fatal(taken, err)
		}
		select {
		case at := <-times:
			if at != "2020-01-31T12:00:00Z" {
				t.Errorf("the event of the message with the id %q has the time %s", id, at)
			}
		case <-time.After(time.Minute):
			t.Fatal("no event")
		}
	}
}
