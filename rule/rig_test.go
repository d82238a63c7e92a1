package rule

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/router"
	"github.com/hpcclab/oaas-go/internal/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// rig is an engine and a client at the same router.
type rig struct {
	t      testing.TB
	hub    *router.Router
	engine *Engine
	client *zenoh.Session
	cfg    Config
}

func newRig(t testing.TB, cfg Config, rules string) *rig {
	t.Helper()
	r := &rig{t: t}
	var err error
	if r.hub, err = router.Open(t.Context(), router.Config{Listen: []string{"tcp/127.0.0.1:0"}}); err != nil {
		t.Fatal(err)
	}
	r.cleanup(r.hub.Close)
	cfg.Session, cfg.Folder, cfg.Logger = r.session(), t.TempDir(), slog.New(slog.NewTextHandler(t.Output(), nil))
	r.cfg, r.client = cfg, r.session()
	r.open()
	r.cleanup(func(ctx context.Context) error { return r.engine.Close(ctx) })
	r.apply(rules)
	return r
}

// serve answers a request with the routes of the engine.
func (r *rig) serve(w http.ResponseWriter, request *http.Request) {
	mux := http.NewServeMux()
	for route, handle := range r.engine.Routes() {
		mux.Handle(route, handle)
	}
	mux.ServeHTTP(w, request)
}

func (r *rig) cleanup(closing func(context.Context) error) {
	r.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := closing(ctx); err != nil {
			r.t.Error(err)
		}
	})
}

func (r *rig) session() *zenoh.Session {
	r.t.Helper()
	config := zenoh.NewConfigDefault()
	config.Mode, config.Connect.Endpoints, config.Scouting.Multicast.Disabled = zenoh.Client, r.hub.Locators()[:1], true
	s, err := zenoh.Open(r.t.Context(), config)
	if err != nil {
		r.t.Fatal(err)
	}
	r.cleanup(s.Close)
	return s
}

func (r *rig) open() {
	r.t.Helper()
	var err error
	if r.engine, err = Open(r.cfg); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) apply(rules string) {
	r.t.Helper()
	parsed, err := Parse([]byte(rules), "rules.yaml", ".")
	if err == nil {
		err = r.engine.Apply(r.t.Context(), parsed)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	r.settle(r.engine.cfg.Session)
}

// settle waits until the router has answered, and so has processed the declarations of a session.
func (r *rig) settle(s *zenoh.Session) {
	r.t.Helper()
	replies, err := s.Liveliness().Get(r.t.Context(), zenoh.MustKeyExpr("none"), nil, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	for range replies {
	}
}

// subscribe returns a function that waits for the next sample on a key.
func (r *rig) subscribe(key string) func() zenoh.Sample {
	r.t.Helper()
	sub, err := r.client.DeclareSubscriber(r.t.Context(), zenoh.MustKeyExpr(key), nil, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	r.settle(r.client)
	return func() zenoh.Sample {
		r.t.Helper()
		select {
		case sample := <-sub.Handler():
			return sample
		case <-time.After(30 * time.Second):
			r.t.Fatalf("nothing is published on %s", key)
			return zenoh.Sample{}
		}
	}
}

func (r *rig) put(key, value string) {
	r.t.Helper()
	o := &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock}
	if err := r.client.Put(r.t.Context(), zenoh.MustKeyExpr(key), []byte(value), o); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) status(name string) Status {
	for _, s := range r.engine.Status().Rules {
		if s.Name == name {
			return s
		}
	}
	return Status{}
}

// until waits for a condition of a rule.
func (r *rig) until(name, what string, met func(Status) bool) {
	r.t.Helper()
	until(r.t, what, func() bool { return met(r.status(name)) })
}

func until(t testing.TB, what string, met func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !met(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("still not: %s", what)
		}
	}
}

// sink is a server that takes events.
type sink struct {
	*httptest.Server
	mu     sync.Mutex
	events []event.Event
	answer func(http.ResponseWriter, *http.Request) bool // true if it has answered
}

func newSink(t testing.TB, answer func(http.ResponseWriter, *http.Request) bool) *sink {
	s := &sink{answer: answer}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.answer != nil && s.answer(w, r) {
			return
		}
		events, err := eventing.Receive(r, eventing.Limits{})
		if err != nil {
			t.Errorf("the sink got no event: %v", err)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.events = append(s.events, events...)
		w.WriteHeader(http.StatusAccepted)
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *sink) got() []event.Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.events)
}

// wait returns the first n events.
func (s *sink) wait(t testing.TB, n int) []event.Event {
	t.Helper()
	until(t, fmt.Sprintf("%d events", n), func() bool { return len(s.got()) >= n })
	return s.got()
}

// data returns the data of the events, by subject.
func data(events []event.Event) map[string]string {
	all := map[string][]string{}
	for _, e := range events {
		all[e.Subject] = append(all[e.Subject], string(e.Data))
	}
	joined := map[string]string{}
	for subject, values := range all {
		joined[subject] = strings.Join(values, " ")
	}
	return joined
}
