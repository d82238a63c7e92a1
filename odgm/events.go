package odgm

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/propagation"

	"github.com/hpcclab/oaas-go/api/fault"
	changes "github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/eventing"

	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/invoke"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/outbox"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// Delivery describes one attempt to deliver an event.
type Delivery struct {
	Event   *record.Event
	Err     error
	Elapsed time.Duration
	// Dropped reports that the event was for its subscribers, and that there are none.
	Dropped bool
}

// eventMetrics counts received and emitted events.
type eventMetrics struct {
	since    time.Time // time at which the grid was opened
	received *prometheus.CounterVec
	unrouted prometheus.Counter
	delay    prometheus.Histogram
}

func newEventMetrics(r prometheus.Registerer) (*eventMetrics, error) {
	m := &eventMetrics{
		since: time.Now(),
		received: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "oaas_events_received_total", Help: "CloudEvents dispatched to subscriptions, by outcome.",
		}, []string{"outcome"}),
		unrouted: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "oaas_events_unrouted_total", Help: "Emitted events that no class subscribes to and that were therefore dropped.",
		}),
		delay: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "oaas_event_delay_seconds", Help: "Time from the command that fired an event to the first or a later call of its target.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 1.4, 40),
		}),
	}
	for _, c := range []prometheus.Collector{m.received, m.unrouted, m.delay} {
		if err := r.Register(c); err != nil {
			return nil, fmt.Errorf("register event metrics: %w", err)
		}
	}
	return m, nil
}

// deliver delivers an event of a partition's outbox to its target. The error is final if the target
// would refuse the same event again. An event for all subscribers is only replaced by one for each
// of them, so that each gets it, or delays it, by itself.
func (g *Grid) deliver(ctx context.Context, p *partition, ev *record.Event) error {
	if ev.GetType() == changes.TypeExpiry {
		return g.expire(ctx, p, ev)
	}
	if g.isForSubscribers(ev.GetTarget()) {
		ce, err := changeOf(ev).CloudEvent()
		if err != nil {
			return outbox.Final(err)
		}
		if to := g.subscribers(*ce); len(to) > 0 {
			return p.shard.Forward(ctx, &record.EventRef{Group: shard.Group(ev.GetTarget()), Seq: ev.GetSeq()}, to)
		}
	}
	begun := time.Now()
	g.events.delay.Observe(begun.Sub(time.Unix(0, ev.GetTime())).Seconds())
	err := g.deliverOnce(withTrace(ctx, ev.GetTraceparent()), ev)
	if g.cfg.OnDelivery != nil {
		g.cfg.OnDelivery(Delivery{Event: ev, Err: err, Elapsed: time.Since(begun), Dropped: err == nil && g.isForSubscribers(ev.GetTarget())})
	}
	if err != nil && (isPermanent(err) || g.meetsDamage(ev.GetTarget(), err)) {
		return outbox.Final(err)
	}
	return err
}

func (g *Grid) deliverOnce(ctx context.Context, ev *record.Event) error {
	if ev.GetType() == changes.TypeTimer {
		return g.deliverTimer(ctx, ev)
	}
	change, to := changeOf(ev), ev.GetTarget()
	if to.GetSink() == "" {
		return g.deliverCall(ctx, ev, change)
	}
	ce, err := change.CloudEvent()
	switch {
	case err != nil:
		return outbox.Final(err)
	case to.GetClass() != "":
		return g.sendTo(ctx, to, *ce)
	case g.isForSubscribers(to):
		return g.unrouted(*ce)
	}
	return g.sinks.Send(ctx, g.sink(to.GetSink()), *ce)
}

// sink returns the URL of a sink, or "" if there is no default sink, so that the events for it go
// to subscribers.
func (g *Grid) sink(name string) string {
	if name == "" || name == shard.DefaultSink {
		return g.cfg.DefaultSink
	}
	return name
}

// isForSubscribers reports whether a target stands for all subscribers of an event.
func (g *Grid) isForSubscribers(to *record.Target) bool {
	return to.GetSink() != "" && to.GetClass() == "" && g.sink(to.GetSink()) == ""
}

// subscribers returns a target for each method that subscribes to an event here, so that none is
// called again because another one fails, and for each class that does in another grid. There is
// one for each source that the subscriptions name.
func (g *Grid) subscribers(ev changes.Event) []*record.Target {
	var to []*record.Target
	known := map[Subscribers]bool{}
	for _, class := range g.allClasses() {
		here := g.has(class.Name)
		for _, sub := range class.Subscriptions {
			by := Subscribers{Class: class.Name, Source: sub.Source}
			if here {
				by.Method = sub.Method
			}
			if sub.matches(ev) && !known[by] {
				known[by] = true
				to = append(to, &record.Target{Sink: shard.DefaultSink, Class: by.Class, Source: by.Source, Method: by.Method})
			}
		}
	}
	return to
}

// allClasses returns the classes of all grids; those of this grid may be there twice.
func (g *Grid) allClasses() []Class {
	classes := g.Classes()
	if g.cfg.Elsewhere != nil {
		classes = append(classes, g.cfg.Elsewhere.Classes()...)
	}
	return classes
}

// sendTo sends an event to the subscriptions of one class.
func (g *Grid) sendTo(ctx context.Context, to *record.Target, ev changes.Event) error {
	dispatch := g.Dispatch
	if g.cfg.Elsewhere != nil && !g.has(to.GetClass()) {
		dispatch = g.cfg.Elsewhere.Dispatch
	}
	_, err := dispatch(ctx, ev, Subscribers{Class: to.GetClass(), Source: to.GetSource(), Method: to.GetMethod()})
	if fault.CodeOf(err) != fault.NoSubscription {
		return err
	}
	if !slices.ContainsFunc(g.allClasses(), func(c Class) bool { return c.Name == to.GetClass() }) {
		return fault.New(fault.NoClass, "class %s, which subscribes to event %s, is not deployed now", to.GetClass(), ev.ID)
	}
	g.events.unrouted.Inc() // the class no longer subscribes to the event
	return nil
}

// emit sends an event to a sink, or to everybody who subscribes to it.
func (g *Grid) emit(ctx context.Context, sink string, ev changes.Event) error {
	if to := g.sink(sink); to != "" {
		return g.sinks.Send(ctx, to, ev)
	}
	to := g.subscribers(ev)
	if len(to) == 0 {
		return g.unrouted(ev)
	}
	done := Dispatched{Calls: make([]DispatchedCall, len(to))}
	var sending sync.WaitGroup
	for i, target := range to {
		sending.Go(func() { done.Calls[i] = DispatchedCall{Class: target.GetClass(), Err: g.sendTo(ctx, target, ev)} })
	}
	sending.Wait()
	return done.Failure()
}

// unrouted drops an event to which no class subscribes, like a Broker without a Trigger for its
// type.
func (g *Grid) unrouted(ev changes.Event) error {
	if g.cfg.Elsewhere != nil && time.Since(g.events.since) < startupGrace {
		// the outbox does not count Busy as a failure
		return fault.Wrap(fault.Busy, NoSubscription(ev), "event %s waits for grids that are not available yet", ev.ID)
	}
	g.events.unrouted.Inc()
	return nil
}

// startupGrace is the time after its start for which a grid may not know the classes of grids that
// started together with it: on a cluster, the processes and the network between them need about
// that long. An event that finds no subscriber during this time is retried.
const startupGrace = time.Minute

// deliverCall calls the method that is the target of an event. The event's id is the idempotency
// key, so the call takes effect only once.
func (g *Grid) deliverCall(ctx context.Context, ev *record.Event, change *changes.Change) error {
	target := ev.GetTarget()
	payload, err := change.TriggerPayload().JSON()
	if err != nil {
		return outbox.Final(err)
	}
	number := int(target.GetPartition())
	if target.GetByHash() {
		number = AnyPartition
	}
	from := &origin{caller: "trigger", class: ev.GetClass()}
	if ev.GetObjectTrigger() {
		from.class = "" // any client that can write the object can declare its triggers
	}
	c := call.Call{
		Method: target.GetMethod(), Payload: payload, ContentType: "application/json", Options: target.GetOptions(),
		IdempotencyKey: "event:" + changes.Source(ev.GetClass(), ev.GetPartition(), ev.GetObject()) + ":" + ev.GetId(), Depth: ev.GetDepth(),
		Hops: ev.GetHops(),
	}
	at := Target{Class: target.GetClass(), Partition: number, ID: target.GetObject()}
	if g.cfg.Elsewhere != nil && !g.has(at.Class) {
		// proves the depth but gives no access to methods that are not public
		by := object.Ref{Class: platformClass}
		if from.class != "" {
			by = object.Ref{Class: ev.GetClass(), Partition: ev.GetPartition(), ID: ev.GetObject()}
		}
		c.Chain = call.Chain{g.executor.Prove(by, from.caller)}
		_, err = g.cfg.Elsewhere.Invoke(ctx, c, at)
		return err
	}
	_, err = g.invoke(ctx, c, at, from)
	return err
}

// IsDelivery reports whether a call is the attempt of another grid to deliver an event.
func (g *Grid) IsDelivery(c call.Call) bool {
	by, chained := c.Chain.Caller()
	if !chained || !invoke.ByPlatform(by) {
		return false
	}
	_, proven, _ := g.executor.Caller(c.Chain) // who proves nothing is a client, whatever its chain says
	return proven
}

// has reports whether a class is deployed here.
func (g *Grid) has(class string) bool {
	_, err := g.class(class)
	return fault.CodeOf(err) != fault.NoClass
}

// isPermanent reports whether the target would refuse the same event again.
func isPermanent(err error) bool {
	switch fe := fault.From(err); fe.Code {
	case fault.InvalidArgument, fault.InvalidObjectID, fault.IdempotencyMismatch, fault.TooLarge, fault.DecodeError, fault.UnsupportedType, fault.Forbidden:
		return true
	case fault.FunctionError:
		const requestTimeout, tooEarly, tooMany = 408, 425, 429
		return fe.Status >= 400 && fe.Status < 500 && fe.Status != requestTimeout && fe.Status != tooEarly && fe.Status != tooMany
	default:
		return false
	}
}

func changeOf(ev *record.Event) *changes.Change {
	return &changes.Change{
		ID: ev.GetId(), Type: ev.GetType(), Kind: int32(ev.GetKind()), Class: ev.GetClass(), Partition: ev.GetPartition(), Object: ev.GetObject(),
		Version: ev.GetVersion(), Key: ev.GetKey(), Method: ev.GetMethod(), Data: ev.GetData(), ContentType: ev.GetContentType(),
		Time: time.Unix(0, ev.GetTime()), Depth: ev.GetDepth(), Hops: ev.GetHops(), Traceparent: ev.GetTraceparent(), Subject: ev.GetSubject(), Extensions: ev.GetExtensions(),
	}
}

// Dispatched lists the calls for an event and their results.
type Dispatched struct {
	Calls []DispatchedCall
}

// DispatchedCall is one call that an event caused.
type DispatchedCall struct {
	Class, Object, Method string
	Err                   error
}

// Failure returns the error that decides whether the event is retried: the error of a target that
// is busy or away, because such an attempt does not count; else the error of a call that may
// succeed on a retry; else any other error. If there are several of one kind, it returns the first.
// It returns nil if all calls succeeded.
func (d *Dispatched) Failure() error {
	var failed, refused error
	for _, c := range d.Calls {
		switch {
		case c.Err == nil:
		case fault.CodeOf(c.Err) == fault.Busy || fault.CodeOf(c.Err) == fault.Unavailable:
			return c.Err
		case isPermanent(c.Err):
			refused = cmp.Or(refused, c.Err)
		default:
			failed = cmp.Or(failed, c.Err)
		}
	}
	return cmp.Or(failed, refused)
}

// Subscribers selects the subscriptions that receive an event: all of them, or those of one class
// with exactly this source, which may be empty, and with this method if it is set. A sender with
// one filter per subscription, such as Knative's Triggers, uses it to deliver each event to each
// subscription once.
type Subscribers struct{ Class, Source, Method string }

func (s Subscribers) includes(class string, sub *Subscription) bool {
	return s.Class == "" || s.Class == class && s.Source == sub.Source && (s.Method == "" || s.Method == sub.Method)
}

// Dispatch calls the methods of the selected subscriptions that match a CloudEvent. The event's
// source and id form the idempotency key, so if the event is sent again, for example because one of
// several calls failed, each call still takes effect once. Dispatch makes all calls at the same
// time and then returns [Dispatched.Failure], or NoSubscription if no subscription matches.
func (g *Grid) Dispatch(ctx context.Context, ev changes.Event, to Subscribers) (Dispatched, error) {
	var done Dispatched
	if parent, ok := ev.Extensions[changes.AttrTraceparent].(string); ok {
		ctx = withTrace(ctx, parent)
	}
	var calls []func() DispatchedCall
	for _, spec := range g.Classes() {
		for _, sub := range spec.Subscriptions {
			if sub.matches(ev) && to.includes(spec.Name, &sub) {
				calls = append(calls, func() DispatchedCall { return g.dispatchTo(ctx, &spec, sub, ev) })
			}
		}
	}
	done.Calls = make([]DispatchedCall, len(calls))
	var running sync.WaitGroup
	for i, call := range calls {
		running.Go(func() { done.Calls[i] = call() })
	}
	running.Wait()
	if len(done.Calls) == 0 {
		g.events.received.WithLabelValues("no subscription").Inc()
		return done, NoSubscription(ev)
	}
	if err := done.Failure(); err != nil {
		g.events.received.WithLabelValues("failed").Inc()
		return done, err
	}
	g.events.received.WithLabelValues("accepted").Inc()
	return done, nil
}

// NoSubscription returns the error for an event to which no class subscribes.
func NoSubscription(ev changes.Event) error {
	return fault.New(fault.NoSubscription, "no deployed class subscribes to events of type %q from %q", ev.Type, ev.Source)
}

// Subscribes reports whether one of the class's subscriptions matches the event and is among those
// selected by to.
func (c *Class) Subscribes(ev changes.Event, to Subscribers) bool {
	return slices.ContainsFunc(c.Subscriptions, func(s Subscription) bool { return s.matches(ev) && to.includes(c.Name, &s) })
}

func (s *Subscription) matches(ev changes.Event) bool {
	return s.Type == ev.Type && (s.Source == "" || s.Source == ev.Source)
}

// dispatchTo calls the method of a subscription: a stateless function with the event as it came, a
// method of an object with its data.
func (g *Grid) dispatchTo(ctx context.Context, class *Class, sub Subscription, ev changes.Event) DispatchedCall {
	done := DispatchedCall{Class: class.Name, Method: sub.Method}
	c := call.Call{
		Method: sub.Method, Payload: ev.Data, ContentType: ev.DataContentType, IdempotencyKey: eventing.IdempotencyKey(ev.Source, ev.ID),
		Depth: changes.Depth(ev), Hops: changes.Hops(ev),
	}
	if class.Methods[sub.Method].Stateless {
		c.Request = &http.Request{Header: eventing.Header(ev)}
	} else {
		done.Object, done.Err = sub.objectOf(ev)
		c.Options = eventing.Options(ev)
	}
	if done.Err != nil {
		return done
	}
	unsent := class.Name + "/" + sub.Method + " " + c.IdempotencyKey
	answer, answered := g.unsent.take(unsent)
	if !answered {
		answer, done.Err = g.invoke(ctx, c, Target{Class: class.Name, Partition: AnyPartition, ID: done.Object}, &origin{caller: "event", class: class.Name})
	}
	if done.Err == nil && c.Request != nil {
		if done.Err = g.sendAnswer(ctx, class, &answer, c.Depth+1, c.Hops); done.Err != nil {
			g.unsent.add(unsent, answer)
		}
	}
	return done
}

// sendAnswer sends the event on that a function has answered another one with, as Knative does with
// replies. It is as deep as if a trigger had led to it.
func (g *Grid) sendAnswer(ctx context.Context, class *Class, answer *call.Answer, depth, hops uint32) error {
	ev, found, err := eventing.Answer(answer.Header, answer.Payload)
	if !found || err != nil {
		return err
	}
	if depth > shard.DefaultMaxDepth {
		return fault.New(fault.LoopDetected, "event %s of type %q is the result of a chain of more than %d events: is there a loop?",
			ev.ID, ev.Type, shard.DefaultMaxDepth)
	}
	if err := ev.Set(changes.AttrDepth, int32(depth)); err != nil {
		return err
	}
	changes.SetHops(ev.Extensions, hops)
	return g.emit(ctx, class.Sink, ev)
}

// objectOf returns the id of the object that receives the event.
func (s *Subscription) objectOf(ev changes.Event) (string, error) {
	switch {
	case s.Object != "":
		return s.Object, nil
	case s.ObjectFrom == "" || s.ObjectFrom == "subject":
		if ev.Subject == "" {
			return "", fault.New(fault.InvalidArgument, "event %s of type %s has no subject, which specifies the object for calls of %s", ev.ID, ev.Type, s.Method)
		}
		return ev.Subject, nil
	}
	value, found := ev.Extensions[s.ObjectFrom]
	if !found {
		return "", fault.New(fault.InvalidArgument, "event %s of type %s has no attribute %q, which specifies the object for calls of %s",
			ev.ID, ev.Type, s.ObjectFrom, s.Method)
	}
	return fmt.Sprint(value), nil
}

// DeadLetters returns events of a class, or of one of its partitions, that could not be delivered:
// at most limit events with sequence numbers above after, and fewer if these have more than 4 MiB
// of data.
func (g *Grid) DeadLetters(ctx context.Context, name string, number int, after uint64, limit int) ([]*record.Event, error) {
	c, err := g.class(name)
	if err != nil {
		return nil, err
	}
	if number != AnyPartition {
		p, err := c.partition(number)
		if err != nil {
			return nil, err
		}
		return p.shard.DeadLetters(ctx, after, limit)
	}
	var all []*record.Event
	size := 0
	for _, p := range c.partitions {
		events, err := p.shard.DeadLetters(ctx, after, limit-len(all))
		if err != nil {
			return nil, err
		}
		for _, ev := range events {
			size += len(ev.GetData())
		}
		if all = append(all, events...); len(all) >= limit || size >= shard.ReadData {
			break
		}
	}
	return all, nil
}

// Replay sends dead letters again, or deletes them if drop is set, and returns their number. The
// sequence numbers belong to one partition; with AnyPartition, only all dead letters of the class
// can be selected.
func (g *Grid) Replay(ctx context.Context, name string, number int, seqs []uint64, all, drop bool) (int, error) {
	c, err := g.class(name)
	if err != nil {
		return 0, err
	}
	if number == AnyPartition && len(c.partitions) == 1 {
		number = 0
	}
	if number != AnyPartition {
		p, err := c.partition(number)
		if err != nil {
			return 0, err
		}
		return p.shard.Replay(ctx, seqs, all, drop)
	}
	if !all {
		return 0, fault.New(fault.InvalidArgument, "dead letters are numbered in each partition: specify the partition of %v instead of _", seqs)
	}
	total := 0
	for _, p := range c.partitions {
		n, err := p.shard.Replay(ctx, nil, true, drop)
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// withTrace returns a context that continues the trace of a traceparent.
func withTrace(ctx context.Context, parent string) context.Context {
	if parent == "" {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": parent})
}
