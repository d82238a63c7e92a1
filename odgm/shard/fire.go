package shard

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// DefaultSink is the sink for events of classes that do not name one.
const DefaultSink = "default"

// DefaultMaxDepth is the default maximum length of a chain of triggers.
const DefaultMaxDepth = 10

// Group returns the outbox group of a target: the sink, the class that subscribes, or the class of
// the target object, whichever method is called, so that calls from one object to another stay in
// order. The events of each group are delivered independently of other groups.
func Group(t *record.Target) string {
	if t.GetSink() != "" && t.GetClass() != "" {
		return "subscriber " + t.GetClass()
	}
	if t.GetSink() != "" {
		return "sink " + t.GetSink()
	}
	return "class " + t.GetClass()
}

// maxRepeated is the number of dead letters in a partition from which on no further ones are kept
// that can come again and again, for ever: a condition can fail at every change, and the method of a
// schedule at every time.
const maxRepeated = 1000

// eventWriter writes the events of one command to the outbox.
type eventWriter struct {
	machine     *Machine
	tx          engine.Tx
	time        int64
	object      string
	version     uint64
	depth, hops uint32
	traceparent string
	triggers    *oprc.ObjectEvent

	counters *record.Counters // nil until the first event
	fired    int
	// open, if it is set, gets the conditions without a verdict, and no event is written.
	open *undecided
}

// origin is a command or call that knows what has led to it.
type origin interface {
	GetDepth() uint32
	GetHops() uint32
	GetTraceparent() string
}

func (m *Machine) newEventWriter(tx engine.Tx, now int64, id string, version uint64, of origin, triggers *oprc.ObjectEvent) *eventWriter {
	return &eventWriter{
		machine: m, tx: tx, time: now, object: id, version: version, depth: of.GetDepth(), hops: of.GetHops(), traceparent: of.GetTraceparent(), triggers: triggers,
	}
}

// watchesEntries reports whether any trigger can react to changes of entries.
func (f *eventWriter) watchesEntries() bool {
	return len(f.triggers.GetDataTrigger()) > 0 || len(f.machine.config.GetTriggers()) > 0
}

// entryChanged fires the triggers for the change of one entry.
func (f *eventWriter) entryChanged(c *change) error {
	kind := oprc.EventType_EVENT_TYPE_DATA_UPDATE
	targets := f.triggers.GetDataTrigger()[c.key].GetOnUpdate()
	switch {
	case !c.has:
		kind = oprc.EventType_EVENT_TYPE_DATA_DELETE
		targets = f.triggers.GetDataTrigger()[c.key].GetOnDelete()
	case !c.had:
		kind = oprc.EventType_EVENT_TYPE_DATA_CREATE
		targets = f.triggers.GetDataTrigger()[c.key].GetOnCreate()
	}
	base := func() *record.Event {
		return &record.Event{Kind: kind, Type: event.TypeOf(int32(kind)), Key: c.key, Data: c.newData(), ContentType: "application/octet-stream"}
	}
	if err := f.fireTargets(targets, base); err != nil {
		return err
	}
	for _, t := range f.machine.config.GetTriggers() {
		if t.GetOn() != kind || !matches(t.GetEntry(), c.key) {
			continue
		}
		in := condition.Input{Old: c.oldData(), New: c.newData(), HasOld: c.had, HasNew: c.has, Key: c.key, Object: f.object, Version: f.version}
		if err := f.fireClassTrigger(t, in, base()); err != nil {
			return err
		}
	}
	return nil
}

// methodEnded fires the triggers for the completion or failure of a method.
func (f *eventWriter) methodEnded(kind oprc.EventType, method string, data []byte, contentType string) error {
	targets := f.triggers.GetFuncTrigger()[method].GetOnComplete()
	if kind == oprc.EventType_EVENT_TYPE_FUNC_ERROR {
		targets = f.triggers.GetFuncTrigger()[method].GetOnError()
	}
	base := func() *record.Event {
		return &record.Event{Kind: kind, Type: event.TypeOf(int32(kind)), Method: method, Data: data, ContentType: contentType}
	}
	if err := f.fireTargets(targets, base); err != nil {
		return err
	}
	for _, t := range f.machine.config.GetTriggers() {
		if t.GetOn() != kind || (t.GetMethod() != "" && t.GetMethod() != method) {
			continue
		}
		in := condition.Input{New: data, HasNew: true, Method: method, Object: f.object, Version: f.version}
		if err := f.fireClassTrigger(t, in, base()); err != nil {
			return err
		}
	}
	return nil
}

// emitted writes an event that a method has emitted to the outbox, for the sink of the class.
func (f *eventWriter) emitted(emit *record.Emit) error {
	sink := f.machine.config.GetSink()
	if sink == "" {
		sink = DefaultSink
	}
	return f.put(&record.Event{
		Id: emit.GetId(), Type: emit.GetType(), Subject: emit.GetSubject(), Data: emit.GetData(), ContentType: emit.GetContentType(),
		Extensions: emit.GetExtensions(), Target: &record.Target{Sink: sink},
	})
}

func (f *eventWriter) fireTargets(targets []*oprc.TriggerTarget, base func() *record.Event) error {
	for _, t := range targets {
		ev := base()
		ev.ObjectTrigger = true
		ev.Target = &record.Target{
			Class: t.GetClsId(), Partition: t.GetPartitionId(), Object: t.GetObjectId(), Method: t.GetFnId(), Options: t.GetReqOptions(),
		}
		if err := f.put(ev); err != nil {
			return err
		}
	}
	return nil
}

func (f *eventWriter) fireClassTrigger(t *record.ClassTrigger, in condition.Input, ev *record.Event) error {
	if f.open != nil {
		f.look(t, in)
		return nil
	}
	ev.Target = resolve(t.GetTarget(), f.object)
	if t.GetCondition() == "" {
		return f.put(ev)
	}
	cond, err := f.machine.conditions.Get(t.GetCondition())
	met := false
	if err == nil {
		met, err = f.machine.evaluate(cond, &in)
	}
	if err != nil {
		return f.bury(ev, fmt.Sprintf("condition of trigger %s: %v", t.GetName(), err), maxRepeated)
	}
	if !met {
		return nil
	}
	return f.put(ev)
}

// resolve sets the changed object as the target if the trigger does not name an object.
func resolve(t *record.Target, id string) *record.Target {
	if !t.GetSameObject() {
		return t
	}
	return &record.Target{Class: t.GetClass(), Partition: t.GetPartition(), Object: id, Method: t.GetMethod(), Options: t.GetOptions(), ByHash: t.GetByHash()}
}

// maxDepth returns the maximum length of a chain of triggers.
func (m *Machine) maxDepth() uint32 {
	if limit := m.config.GetMaxDepth(); limit > 0 {
		return limit
	}
	return DefaultMaxDepth
}

// put writes an event to the outbox, or to the dead-letter list if the chain of triggers has become
// too long.
func (f *eventWriter) put(ev *record.Event) error {
	if limit := f.machine.maxDepth(); f.depth >= limit {
		return f.bury(ev, fmt.Sprintf("chain of triggers is longer than %d: is there a loop?", limit), math.MaxUint64)
	}
	f.stamp(ev)
	if err := f.enqueue(ev); err != nil {
		return err
	}
	if ev.GetKey() != "" && int(ev.GetKind()) < len(f.machine.tally.fired) {
		f.machine.tally.fired[ev.GetKind()]++
	}
	return nil
}

// enqueue writes a stamped event to the outbox.
func (f *eventWriter) enqueue(ev *record.Event) error {
	group := Group(ev.GetTarget())
	f.counters.Outbox++
	f.fired++
	f.machine.groups[group] = struct{}{}
	return store(f.tx, outboxKey(group, ev.GetSeq()), ev)
}

// bury writes an event that cannot be delivered directly to the dead-letter list and sends an error
// event to the default sink. It sends none for events that an error event itself has caused,
// because that would never end. If the list already has as many events as limit, only the error
// event is sent.
func (f *eventWriter) bury(ev *record.Event, reason string, limit uint64) error {
	reason = ShortReason(reason)
	f.stamp(ev)
	if f.counters.GetDeadLetters() < limit {
		ev.Reason, ev.DeadTime = reason, f.time
		f.counters.DeadLetters++
		if err := store(f.tx, deadKey(ev.GetSeq()), ev); err != nil {
			return err
		}
	}
	f.machine.tally.unsent++
	if f.depth > f.machine.maxDepth() {
		return nil
	}
	notice := &record.Event{
		Kind: ev.GetKind(), Type: event.TypeTriggerError, Key: ev.GetKey(), Method: ev.GetMethod(), Subject: ev.GetId(), Data: []byte(reason),
		ContentType: "text/plain; charset=utf-8", Target: &record.Target{Sink: DefaultSink},
	}
	f.stamp(notice)
	return f.enqueue(notice)
}

// ShortReason returns the reason of a dead letter as it is stored. It may quote a large value or a
// long answer.
func ShortReason(reason string) string {
	const limit = 2 << 10
	if len(reason) > limit {
		reason = strings.ToValidUTF8(reason[:limit], "") + "…"
	}
	return strings.ToValidUTF8(reason, "\uFFFD")
}

// stamp sets the event's sequence number, id and origin. The id contains the time of the command,
// so it stays unique when a class is deleted and created again.
func (f *eventWriter) stamp(ev *record.Event) {
	if f.counters == nil {
		f.counters = proto.CloneOf(f.machine.counters)
	}
	f.counters.Seq++
	ev.Seq = f.counters.GetSeq()
	if ev.Id == "" {
		ev.Id = strconv.FormatInt(f.time, 36) + "-" + strconv.FormatUint(ev.GetSeq(), 36)
	}
	ev.Class, ev.Partition, ev.Object, ev.Version = f.machine.class, f.machine.partition, f.object, f.version
	ev.Time, ev.Depth, ev.Hops, ev.Traceparent = f.time, f.depth+1, f.hops, f.traceparent
}

// finish sets the counters of the machine if events have been fired.
func (f *eventWriter) finish() {
	if f.counters != nil {
		f.machine.counters = f.counters
	}
}

// matches reports whether an entry key matches the pattern of a trigger: empty for all keys, an
// exact key, or a prefix ending in '*'.
func matches(pattern, key string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
		return strings.HasPrefix(key, prefix)
	}
	return pattern == "" || pattern == key
}
