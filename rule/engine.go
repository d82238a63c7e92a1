// Package rule connects Zenoh with CloudEvents and objects, as a file of rules says: publications
// become events for Knative sinks, events become publications, and both can write entries and call
// methods. DESIGN.md has the reasons.
//
// Guarantee: what a rule makes of a message stays in its queue until its target has accepted it,
// the rule's retries are used up, or the target refuses it for good. If the sender gets an answer,
// that survives a crash from then on. What belongs to one key arrives in order. No rule delays
// another one. Drops are counted.
package rule

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// Config configures an Engine.
type Config struct {
	Session *zenoh.Session
	// Folder has the queues. One process at a time can use it.
	Folder string
	// MaxQueue is the size in bytes up to which events wait, for each rule; default 1 GiB.
	MaxQueue int64
	// Overrides is the JSON text of K_CE_OVERRIDES; empty for none.
	Overrides  string
	Logger     *slog.Logger
	Registerer prometheus.Registerer // nil for none
}

// DefaultMaxQueue is the default of Config.MaxQueue.
const DefaultMaxQueue = 1 << 30

// Engine runs rules. It is safe for concurrent use.
type Engine struct {
	cfg     Config
	store   *store
	objects objects
	process string // begins the ids of messages that have none
	count   atomic.Uint64

	applying sync.Mutex

	mu       sync.RWMutex
	flows    map[string]*flow
	problems map[string]string // by file
}

// Open opens the queues. No rule runs until Apply is called. The caller must call Close.
func Open(cfg Config) (*Engine, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.MaxQueue = cmp.Or(cfg.MaxQueue, DefaultMaxQueue)
	e := &Engine{cfg: cfg, objects: objects{cfg.Session}, process: rand.Text(), flows: map[string]*flow{}}
	var err error
	e.store, err = openStore(cfg.Logger, func() (engine.Engine, error) { return backend.Open(backend.Pebble, cfg.Folder) })
	if err != nil {
		return nil, err
	}
	if cfg.Registerer != nil {
		if err := cfg.Registerer.Register(e); err != nil {
			return nil, fmt.Errorf("register the metrics of rules: %w", err)
		}
	}
	return e, nil
}

func (e *Engine) newID() string { return e.process + "-" + strconv.FormatUint(e.count.Add(1), 10) }

// Apply makes these the rules that run. Rules that have not changed are not touched. The queue of a
// rule that is no longer there is kept, and delivered once a rule has its name again.
func (e *Engine) Apply(ctx context.Context, rules []*Rule) error {
	e.applying.Lock()
	defer e.applying.Unlock()
	wanted := map[string]bool{}
	for _, r := range rules {
		wanted[r.Name] = true
		f := e.flow(r.Name)
		isNew := f == nil
		if isNew {
			var err error
			if f, err = newFlow(e, r.Name); err != nil {
				return err
			}
		}
		if err := f.set(ctx, r); err != nil {
			if isNew {
				f.stop(ctx, true)
			}
			return err
		}
		if isNew {
			e.mu.Lock()
			e.flows[r.Name] = f
			e.mu.Unlock()
		}
	}
	for _, f := range e.all() {
		if name := f.queue.name; !wanted[name] {
			f.stop(ctx, true)
			e.mu.Lock()
			delete(e.flows, name)
			e.mu.Unlock()
		}
	}
	return nil
}

// Discard deletes what waits for a rule that was removed.
func (e *Engine) Discard(name string) error {
	e.applying.Lock() // so that it does not come back meanwhile
	defer e.applying.Unlock()
	if e.flow(name) != nil {
		return fault.New(fault.InvalidArgument, "rule %s runs: remove it from its file first", name)
	}
	found, err := e.store.discard(name)
	if err == nil && !found {
		err = fault.New(fault.NotFound, "nothing waits for a removed rule %q", name)
	}
	return err
}

func (e *Engine) flow(name string) *flow {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.flows[name]
}

func (e *Engine) all() []*flow {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return slices.Collect(maps.Values(e.flows))
}

// Pause stops delivering, for a process that stops targets of its rules before it calls Close.
// Rules go on taking messages. It waits for running attempts as Close does.
func (e *Engine) Pause(ctx context.Context) {
	e.applying.Lock()
	defer e.applying.Unlock()
	var pausing sync.WaitGroup
	for _, f := range e.all() {
		pausing.Go(func() { f.closeBox(ctx, false) })
	}
	pausing.Wait()
}

// Close stops all rules, after they have taken what the session has received. It waits for running
// attempts until ctx is done, and then interrupts them.
func (e *Engine) Close(ctx context.Context) error {
	e.applying.Lock()
	defer e.applying.Unlock()
	var stopping sync.WaitGroup
	for _, f := range e.all() {
		stopping.Go(func() {
			f.drain(ctx)
			f.stop(ctx, false)
		})
	}
	stopping.Wait()
	if e.cfg.Registerer != nil {
		e.cfg.Registerer.Unregister(e)
	}
	return e.store.close()
}

// Forward takes a message that did not come over Zenoh, such as one of an MQTT client, and then
// publishes it there. taken is false if no rule is on the key; then nothing happens. Otherwise it
// returns once all rules on the key have it on disk or delivered it; after an error the sender
// should repeat it, with the same id, so that each rule takes it once. A payload of nil deletes the
// key. measured is the time of the message; zero means now.
func (e *Engine) Forward(ctx context.Context, id, key string, payload []byte, measured time.Time) (taken bool, err error) {
	if err := CheckKey(key); err != nil {
		return false, fault.Wrap(fault.InvalidArgument, err, "key")
	}
	var stamp zenoh.Timestamp
	if measured.IsZero() {
		measured = time.Now()
	} else {
		stamp = zenoh.Timestamp{Time: wire.NTP64(measured), ID: e.cfg.Session.ZID()}
	}
	var taking []func() error
	for _, f := range e.all() {
		if m := (&Message{Key: key, Payload: payload, ID: id, Time: measured}); f.rule.Load().Takes(m) {
			taking = append(taking, begin(f.acceptOnce, m))
		}
	}
	if len(taking) == 0 {
		return false, nil
	}
	for _, wait := range taking { // for all, so that those who have it know it when it comes again
		if failed := wait(); failed != nil && isBusy(failed) {
			err = failed
		}
	}
	if err != nil {
		return true, err
	}
	return true, e.put(ctx, key, payload, "", nil, stamp, zenoh.LocalityRemote) // the rules of this engine have it
}

// isBusy reports whether a message can be taken later, unlike one that a rule cannot read.
func isBusy(err error) bool {
	code := fault.CodeOf(err)
	return code == fault.Busy || code == fault.Unavailable
}

// begin passes a message to a rule, and returns a function that waits until it is safe:
// on disk or delivered.
func begin(accept func(*Message, func(error)), m *Message) (wait func() error) {
	done := make(chan error, 1)
	accept(m, func(err error) { done <- err })
	return func() error { return <-done }
}

// Receive passes events to a rule. It returns nil once all are on disk or delivered.
func (e *Engine) Receive(name string, events []event.Event) error {
	f := e.flow(name)
	if f == nil {
		return fault.New(fault.NotFound, "there is no rule %q", name)
	}
	if r := f.rule.Load(); r.From.Event == nil {
		return fault.New(fault.InvalidArgument, "rule %s takes what is published on %s; for events, it needs from: {event: {}}", name, r.From.Key)
	}
	if len(events) == 1 {
		return begin(f.accept, EventMessage(&events[0]))()
	}
	taking := make([]func() error, len(events))
	for i := range events {
		taking[i] = begin(f.accept, EventMessage(&events[i]))
	}
	var failed error
	for _, taken := range taking {
		if err := taken(); failed == nil || err != nil && isBusy(err) {
			failed = err
		}
	}
	return failed
}

// publish publishes the data of an action.
func (e *Engine) publish(ctx context.Context, a *Action) error {
	return e.put(ctx, a.Address, a.Event.Data, a.Event.DataContentType, besideOf(a.depth, a.traceparent), zenoh.Timestamp{}, zenoh.LocalityAny)
}

// besideOf returns the attachment of a publication. Most have no trace, and one of a few depths.
func besideOf(depth uint32, traceparent string) []byte {
	if known := untraced(); traceparent == "" && int(depth) < len(known) {
		return known[depth]
	}
	beside := map[string]string{keys.Depth: strconv.FormatUint(uint64(depth), 10)}
	if traceparent != "" {
		beside[keys.Traceparent] = traceparent
	}
	return keys.EncodeAttachment(beside)
}

var untraced = sync.OnceValue(func() (all [shard.DefaultMaxDepth + 1][]byte) {
	for depth := range all {
		all[depth] = keys.EncodeAttachment(map[string]string{keys.Depth: strconv.Itoa(depth)})
	}
	return all
})

func (e *Engine) put(ctx context.Context, key string, payload []byte, contentType string, beside []byte, at zenoh.Timestamp, to zenoh.Locality) error {
	expr, err := zenoh.NewKeyExpr(key)
	if err != nil {
		return fault.Wrap(fault.InvalidArgument, err, "key %q", key)
	}
	if payload == nil {
		err = e.cfg.Session.Delete(ctx, expr, &zenoh.DeleteOptions{
			Attachment: beside, Timestamp: at, CongestionControl: zenoh.CongestionControlBlock, AllowedDestination: to,
		})
	} else {
		o := &zenoh.PutOptions{Attachment: beside, Timestamp: at, CongestionControl: zenoh.CongestionControlBlock, AllowedDestination: to}
		if mediaType, _, _ := strings.Cut(contentType, ";"); mediaType != "" { // Zenoh has other parameters
			o.Encoding = zenoh.NewEncoding(mediaType)
		}
		err = e.cfg.Session.Put(ctx, expr, payload, o)
	}
	if err != nil {
		return fault.Wrap(fault.Unavailable, err, "publish %s", key)
	}
	return nil
}

// Report describes the rules.
type Report struct {
	Rules []Status `json:"rules"`
	// Problems are the errors of files of which earlier rules run, by the names of the files.
	Problems map[string]string `json:"problems,omitempty"`
}

// Status describes the rules, and what is left of those that were removed.
func (e *Engine) Status() Report {
	queues, err := e.store.queues()
	if err != nil {
		e.cfg.Logger.Error("read the state of the queues", "error", err)
	}
	report := Report{Rules: []Status{}}
	for _, f := range e.all() {
		report.Rules = append(report.Rules, f.status(queues[f.queue.name]))
		delete(queues, f.queue.name)
	}
	for name, left := range queues {
		report.Rules = append(report.Rules, Status{Name: name, State: StateRemoved, Queued: left.count, QueuedBytes: left.bytes})
	}
	slices.SortFunc(report.Rules, func(a, b Status) int { return cmp.Compare(a.Name, b.Name) })
	e.mu.RLock()
	defer e.mu.RUnlock()
	report.Problems = maps.Clone(e.problems)
	return report
}
