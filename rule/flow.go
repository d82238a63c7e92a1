package rule

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm/outbox"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// flow is a rule that runs: it takes messages, queues what they lead to, and delivers it.
type flow struct {
	e        *Engine
	log      *slog.Logger
	queue    *queue
	rule     atomic.Pointer[Rule]
	stats    stats
	once     once
	patience patience

	// These are nil for a rule that takes events.
	sub    atomic.Pointer[zenoh.Subscriber]
	offers atomic.Pointer[zenoh.Queryable]

	drained chan struct{} // gets a value when the mark of drain has come

	changing sync.Mutex // held by set and stop

	mu     sync.Mutex // guards the following fields
	box    *outbox.Outbox
	sink   *eventing.Sink
	errors map[uint64]*eventing.SendError // the last one of each event that is being delivered
}

func newFlow(e *Engine, name string) (*flow, error) {
	f := &flow{e: e, log: e.cfg.Logger.With("rule", name), errors: map[uint64]*eventing.SendError{}, drained: make(chan struct{}, 1)}
	var err error
	if f.queue, err = e.store.openQueue(name, e.cfg.MaxQueue, f); err != nil {
		return nil, fmt.Errorf("read the queue of rule %s: %w", name, err)
	}
	return f, nil
}

// set makes the flow follow a rule. It goes on taking messages meanwhile; only if the key of the
// rule changes, one can be taken twice.
func (f *flow) set(ctx context.Context, r *Rule) error {
	f.changing.Lock()
	defer f.changing.Unlock()
	before := f.rule.Load()
	if before != nil && reflect.DeepEqual(before.Spec, r.Spec) && before.types == r.types {
		return nil
	}
	if before != nil && before.From.Format == formatSparkplug && r.From.Format == formatSparkplug {
		r = new(*r)              // the other one belongs to the caller
		r.decode = before.decode // which knows the names that nodes have declared
	}
	if before == nil {
		f.rule.Store(r) // the subscriber can get messages before it is declared everywhere
	}
	if before == nil || before.From.Key != r.From.Key {
		var sub *zenoh.Subscriber
		var offers *zenoh.Queryable
		if r.keys != nil {
			var err error
			sub, err = f.e.cfg.Session.DeclareSubscriber(ctx, r.keys.expr, zenoh.Closure[zenoh.Sample]{Call: f.take}, nil)
			if err == nil {
				offers, err = f.offer(ctx, r)
			}
			if err != nil {
				f.leave(ctx, sub, nil)
				return fmt.Errorf("rule %s: subscribe to %s: %w", r.Name, r.keys.expr, err)
			}
		}
		f.rule.Store(r)
		f.leave(ctx, f.sub.Swap(sub), f.offers.Swap(offers))
	}
	f.rule.Store(r)
	f.closeBox(ctx, true)
	return f.openBox(r)
}

func (f *flow) leave(ctx context.Context, sub *zenoh.Subscriber, offers *zenoh.Queryable) {
	if offers != nil { // first, as what is taken here is not taken from the subscriber
		if err := offers.Undeclare(ctx); err != nil && !errors.Is(err, zenoh.ErrSessionClosed) {
			f.log.Warn("take no more messages", "key", offers.KeyExpr(), "error", err)
		}
	}
	if sub == nil {
		return
	}
	if err := sub.Undeclare(ctx); err != nil && !errors.Is(err, zenoh.ErrSessionClosed) {
		f.log.Warn("unsubscribe", "key", sub.KeyExpr(), "error", err)
	}
	f.stats.dropped[droppedLate].Add(sub.Dropped())
}

// openBox starts to deliver what is in the queue.
func (f *flow) openBox(r *Rule) error {
	sink, err := eventing.NewSink(eventing.SinkConfig{Timeout: -1, Overrides: f.e.cfg.Overrides})
	if err != nil {
		return err
	}
	attempts := defaultRetry
	if r.Delivery.Retry != nil {
		attempts = int(min(*r.Delivery.Retry, math.MaxInt32))
	}
	box, err := outbox.Open(outbox.Config{
		Name: "rule " + r.Name, Shard: f.queue, Logger: f.log,
		Dispatch: func(ctx context.Context, ev *record.Event) error { return f.dispatch(ctx, r, sink, ev) },
		// The first attempt is not a retry.
		MaxAttempts: attempts + 1, Backoff: r.backoff, BackoffCap: time.Hour, Linear: r.Delivery.BackoffPolicy == "linear",
		Timeout: r.timeout,
	})
	if err != nil {
		return err
	}
	f.mu.Lock()
	f.box, f.sink = box, sink
	f.mu.Unlock()
	box.Discover() // what came before it was the box
	return nil
}

// closeBox stops to deliver. Unless cut is set, it waits for running attempts until ctx is done.
func (f *flow) closeBox(ctx context.Context, cut bool) {
	f.mu.Lock()
	box, sink := f.box, f.sink
	f.box = nil
	f.mu.Unlock()
	if box == nil {
		return
	}
	if cut {
		box.Cut()
	}
	if err := box.Close(ctx); err != nil {
		f.log.Debug("stop delivering", "error", err) // what was interrupted is delivered later
	}
	sink.Close()
}

func (f *flow) notify(group string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.box != nil {
		f.box.Notify([]string{group})
	}
}

const (
	// lastMark, in the attachment of a publication within the session, names the flow that drains.
	lastMark = "oaas-last"
	// drainTime limits the wait for it, since a subscriber that is far behind drops it.
	drainTime = 5 * time.Second
)

// drain waits until the subscriber has passed on the publications that it has, which Undeclare
// would discard. It sends a mark behind them.
func (f *flow) drain(ctx context.Context) {
	sub := f.sub.Load()
	if sub == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	mark := &zenoh.PutOptions{Attachment: keys.EncodeAttachment(map[string]string{lastMark: f.taker()}), AllowedDestination: zenoh.LocalitySessionLocal}
	if f.e.cfg.Session.Put(ctx, sub.KeyExpr(), nil, mark) != nil {
		return // the session is closed
	}
	select {
	case <-f.drained:
	case <-ctx.Done():
		f.log.Warn("the last publications before the stop may be lost", "error", ctx.Err())
	}
}

// stop ends the flow. Its queue stays.
func (f *flow) stop(ctx context.Context, cut bool) {
	f.changing.Lock()
	defer f.changing.Unlock()
	f.leave(ctx, f.sub.Swap(nil), f.offers.Swap(nil))
	f.closeBox(ctx, cut)
	if err := f.queue.close(); err != nil {
		f.log.Error("write what waits in the queue; the newest events may be lost", "error", err)
	}
}

// take is the handler of the subscriber.
func (f *flow) take(s zenoh.Sample) {
	m, beside := messageOf(s)
	if of := beside[lastMark]; of != "" {
		if of == f.taker() {
			select {
			case f.drained <- struct{}{}:
			default:
			}
		}
		return
	}
	if m == nil || f.has(beside) {
		return
	}
	f.accept(m, nil)
}

// MessageOf returns what was published as a message, or nil if the grid only repeats it for a
// device.
func MessageOf(s zenoh.Sample) *Message {
	m, _ := messageOf(s)
	return m
}

// messageOf also returns the attachment, if it is one of this platform.
func messageOf(s zenoh.Sample) (m *Message, beside map[string]string) {
	m = &Message{Key: s.KeyExpr().String(), Payload: s.Payload(), Time: time.Now()}
	if s.Kind() == zenoh.SampleKindDelete {
		m.Payload = nil
	} else if m.Payload == nil {
		m.Payload = []byte{}
	}
	if stamp := s.Timestamp(); !stamp.IsZero() {
		m.ID, m.Time = idOf(m, stamp), stamp.When()
	}
	if s.Attachment().Len() > 0 {
		var err error
		if beside, err = keys.DecodeAttachment(s.Attachment()); err == nil { // otherwise it is for others
			m.Depth, m.Traceparent = event.Depth(event.Event{Extensions: map[string]any{event.AttrDepth: beside[keys.Depth]}}), beside[keys.Traceparent]
		}
	}
	if beside[keys.Again] != "" {
		return nil, beside
	}
	return m, beside
}

// idOf returns the id of a publication. Its time alone is none: a device can stamp several readings
// with one, and the grid does so with all entries of a commit.
func idOf(m *Message, at zenoh.Timestamp) string {
	h := xxhash.New()
	_, _ = h.WriteString(m.Key) // never fails
	if m.Payload != nil {
		_, _ = h.Write([]byte{0})
		_, _ = h.Write(m.Payload)
	}
	id := binary.BigEndian.AppendUint64(nil, at.Time)
	return hex.EncodeToString(id) + "-" + at.ID.String() + "-" + hex.EncodeToString(h.Sum(id[:0]))
}

// acceptOnce is accept for a message that its sender repeats until all rules on the key have it.
func (f *flow) acceptOnce(m *Message, done func(error)) {
	if m.ID == "" {
		f.accept(m, done)
		return
	}
	if f.once.has(m.ID) {
		done(nil)
		return
	}
	f.accept(m, func(err error) {
		if err == nil || !isBusy(err) {
			f.once.add(m.ID)
		}
		done(err)
	})
}

// accept queues what the rule does with a message. answer is called once that is on disk or
// delivered, or with the reason why it is not; nil if nobody waits for that.
func (f *flow) accept(m *Message, answer func(error)) {
	done := answer
	if done == nil {
		done = func(error) {}
	}
	f.stats.received()
	if m.Depth >= shard.DefaultMaxDepth {
		// Anybody can claim hops, so they must not make the event of a trigger a dead letter.
		if m.Event != nil && event.Depth(*m.Event) < shard.DefaultMaxDepth {
			defer done(nil)
			done = func(error) {}
		}
		f.drop(droppedLoop, m, fault.New(fault.LoopDetected, "%d rules and triggers led to it: is there a loop?", m.Depth), done)
		return
	}
	if m.ID == "" {
		m.ID = f.e.newID()
	}
	action, err := f.rule.Load().Apply(m)
	switch {
	case err != nil:
		f.drop(droppedError, m, err, done)
		return
	case action == nil:
		done(nil)
		return
	}
	f.stats.matched.Add(1)
	if m.Event != nil && action.Kind == toPublish && f.queue.isEmpty() && f.publishAtOnce(action) {
		done(nil)
		return
	}
	if err := f.queue.add(action.record(), answer); err != nil {
		why := droppedDisk
		if fault.CodeOf(err) == fault.Busy {
			why = droppedFull
		}
		f.drop(why, m, err, done)
		return
	}
	f.notify(groupEvents)
}

// publishAtOnce publishes what an event leads to, whose sender waits for it. If that fails, the queue
// has to take it.
func (f *flow) publishAtOnce(a *Action) bool {
	if f.e.publish(f.patience.context(f.rule.Load().timeout), a) != nil {
		return false
	}
	f.stats.delivered.Add(1)
	f.stats.failing.Store(false)
	return true
}

// drop counts and reports a message that leads to nothing.
func (f *flow) drop(why reason, m *Message, err error, done func(error)) {
	f.stats.dropped[why].Add(1)
	f.stats.failed(err)
	of := m.Key
	if m.Event != nil {
		of = m.Event.Source + " " + m.Event.ID
	}
	if others, now := f.stats.quiet.next(time.Now()); now {
		f.log.Warn("message dropped", "reason", why, "message", of, "error", err, "others", others)
	}
	done(err)
}

// defaultRetry is the number of retries after errors of the target, as in Knative by default.
const defaultRetry = 10

// dispatch makes one attempt to deliver an event.
func (f *flow) dispatch(ctx context.Context, r *Rule, sink *eventing.Sink, ev *record.Event) error {
	err := f.send(ctx, r, sink, ev)
	if err == nil {
		f.stats.delivered.Add(1)
		f.stats.failing.Store(false)
		f.remember(ev, nil)
		if f.queue.delivered(ev.GetSeq()) {
			outbox.Ended(ctx)
		}
		return nil
	}
	if ctx.Err() != nil && errors.Is(context.Cause(ctx), context.Canceled) {
		return err // the flow stops
	}
	f.stats.attemptFailed(err)
	failure, _ := errors.AsType[*eventing.SendError](err)
	f.remember(ev, failure)
	return r.judge(err, ev.GetReason() != "")
}

func (f *flow) send(ctx context.Context, r *Rule, sink *eventing.Sink, ev *record.Event) error {
	a := actionOf(ev)
	if ev.GetReason() != "" {
		return sink.Send(ctx, r.Delivery.DeadLetterSink, a.Event)
	}
	switch a.Kind {
	case toSink:
		if r.To.Sink != "" {
			a.Address = r.To.Sink // which may have been corrected since
		}
		return sink.Send(ctx, a.Address, a.Event)
	case toPublish:
		return f.e.publish(ctx, a)
	case toEntry:
		return f.e.objects.write(ctx, a)
	}
	return f.e.objects.call(ctx, a, "rule:"+r.Name+":"+a.Event.ID)
}

// remember keeps the last failure of an event, for the dead-letter sink.
func (f *flow) remember(ev *record.Event, failure *eventing.SendError) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if failure == nil {
		delete(f.errors, ev.GetSeq())
		return
	}
	f.errors[ev.GetSeq()] = failure
}

// bury returns an event that was given up with the attributes that Knative adds for a dead-letter
// sink; nil if there is none, or if it does not take the event either.
func (f *flow) bury(ev *record.Event, c *record.Bury) *record.Event {
	r := f.rule.Load()
	f.mu.Lock()
	failure := f.errors[ev.GetSeq()]
	f.mu.Unlock()
	if r.Delivery.DeadLetterSink == "" || c.GetEvent().GetGroup() == groupDead {
		return nil
	}
	ev.Reason = c.GetReason()
	if ev.Extensions == nil {
		ev.Extensions = map[string]string{}
	}
	ev.Extensions["knativeerrordest"] = shown(ev.GetMethod(), ev.GetKey())
	if ev.GetMethod() != toSink { // which has no attributes yet
		ev.Type, ev.Target = "oaas.message", &record.Target{Source: "/oaas/rules/" + r.Name}
	}
	if failure != nil {
		ev.Extensions["knativeerrordest"], ev.Extensions["knativeerrorcode"] = failure.URL, fmt.Sprint(failure.Status)
		ev.Extensions["knativeerrordata"] = base64.StdEncoding.EncodeToString([]byte(failure.Text))
	}
	return ev
}

// buried counts an event that was given up, and whether it goes to the dead-letter sink.
func (f *flow) buried(ev *record.EventRef, dead bool) {
	f.mu.Lock()
	delete(f.errors, ev.GetSeq())
	f.mu.Unlock()
	if dead {
		f.stats.deadLetters.Add(1)
	} else {
		f.stats.dropped[droppedRefused].Add(1)
	}
}

// late returns the number of messages that came faster than they could be taken.
func (f *flow) late() uint64 {
	if sub := f.sub.Load(); sub != nil {
		return sub.Dropped()
	}
	return 0
}
