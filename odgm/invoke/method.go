package invoke

import (
	"context"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/outbox"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/timer"
)

// outcome is the reply of a function, with the version of the object that the function received.
type outcome struct {
	reply   *function.Reply
	timers  []*record.NamedTimer // of the reply, with their times
	version uint64
}

// onObject runs a method of an object within its turn.
func (r *running) onObject(ctx context.Context) (call.Answer, error) {
	fingerprint := uint64(0)
	key := r.resultKey()
	if key != "" {
		fingerprint = Fingerprint(r.call.Method, r.call.ContentType, r.call.Payload)
		answer, found, err := r.stored(ctx, key, fingerprint)
		if err != nil || found {
			return answer, err
		}
	}
	out, err := retry(ctx, r, r.attempt)
	if err != nil {
		return call.Answer{}, err
	}
	answer := call.Answer{Payload: out.reply.Payload, ContentType: out.reply.ContentType, Version: out.version}
	if !r.worthCommit(out.reply, key) {
		return answer, nil
	}
	answer.Version, err = r.commit(ctx, out, key, fingerprint)
	if err != nil {
		return call.Answer{}, err
	}
	return answer, nil
}

// worthCommit reports whether a successful call needs a commit: for changes, for a result that may
// be requested again, or for an event.
func (r *running) worthCommit(reply *function.Reply, key string) bool {
	return reply.Changes() || key != "" || r.call.Invocation != "" || r.call.Timer != nil ||
		r.shard.Wants(r.call.Ref.ID, r.call.Method, oprc.EventType_EVENT_TYPE_FUNC_COMPLETE)
}

// resultKey returns the name under which the result is stored for repeated calls, or "" if there
// can be none. Asynchronous calls have a separate name space.
func (r *running) resultKey() string {
	switch {
	case r.method.ReadOnly || r.call.Unique || r.call.Timer != nil: // its event ends with the commit
		return ""
	case r.call.Invocation != "":
		return "inv:" + r.call.Invocation
	case r.call.IdempotencyKey != "":
		return "key:" + r.call.IdempotencyKey
	}
	return ""
}

// stored returns the result that an earlier call has stored under the key. If that result has
// expired, the call runs as a new one. It then gets another id, so that the events that it emits
// and the calls that it makes, whose ids and keys contain that id, are new too.
func (r *running) stored(ctx context.Context, key string, fingerprint uint64) (answer call.Answer, found bool, err error) {
	c := &r.call
	stored, err := r.shard.StoredResult(ctx, c.Ref.ID, c.Method, key)
	if err == nil && stored == nil {
		r.earlier, err = r.shard.EarlierCalls(ctx, c.Ref.ID, c.Method, key)
		if r.earlier > 0 {
			c.ID += "." + strconv.FormatUint(uint64(r.earlier), 10)
		}
	}
	if err != nil || stored == nil {
		return call.Answer{}, false, err
	}
	if stored.GetFingerprint() != fingerprint {
		return call.Answer{}, false, fault.New(fault.IdempotencyMismatch,
			"idempotency key %q was already used for %s/%s with another payload; use a new key", key[len("key:"):], c.Ref, c.Method)
	}
	out := stored.GetOutcome()
	return call.Answer{Payload: out.GetPayload(), ContentType: out.GetContentType(), Version: out.GetVersion(), Replayed: true}, true, nil
}

// Fingerprint returns a number that distinguishes requests with the same idempotency key. It is
// stored on disk, so the algorithm must never change.
func Fingerprint(method, contentType string, payload []byte) uint64 {
	h := xxhash.New()
	for _, part := range []string{method, contentType} {
		_, _ = h.WriteString(strconv.Itoa(len(part)) + ":" + part) // a hash never returns an error
	}
	_, _ = h.Write(payload)
	return h.Sum64()
}

// attempt reads the state, calls the function and checks its reply.
func (r *running) attempt(ctx context.Context, number int) (outcome, error) {
	c := &r.call
	obj, err := r.read(ctx, r.method.State)
	exists := err == nil
	if err != nil && (fault.CodeOf(err) != fault.NoObject || c.Group != "") { // a bulk call creates nothing
		return outcome{}, err
	}
	told := r.callOf(&obj, exists)
	answered, err := r.exchange(ctx, &told, number)
	if err != nil {
		return outcome{}, err
	}
	if answered.failed() {
		return outcome{}, r.functionError(answered)
	}
	reply, err := function.DecodeResponse(answered.contentType(), answered.body, function.Limits{Body: r.cfg.MaxReply})
	if err != nil {
		return outcome{}, r.badReply("%v", err)
	}
	if r.method.ReadOnly && reply.Changes() {
		return outcome{}, r.badReply("the method is readonly, but its reply sets %d entries, deletes %d, emits %d events and sets %d timers",
			len(reply.Set), len(reply.Delete), len(reply.Events), len(reply.Timers))
	}
	timers, err := r.timersOf(reply)
	if err != nil {
		return outcome{}, r.badReply("%v", err)
	}
	return outcome{reply: reply, timers: timers, version: obj.Version}, nil
}

// timersOf returns the timers of a reply as they are stored.
func (r *running) timersOf(reply *function.Reply) (timers []*record.NamedTimer, err error) {
	now := r.cfg.Now()
	for i := range reply.Timers {
		t := &reply.Timers[i]
		stored, err := timer.Of(t, now, false)
		if err == nil && !t.Cancels() {
			err = r.cfg.CheckTimer(r.call.Ref.Class, t.Method)
		}
		if err != nil {
			return nil, err
		}
		timers = append(timers, stored)
	}
	return timers, nil
}

// callOf returns the call as it is sent to the function.
func (r *running) callOf(obj *object.Object, exists bool) function.Call {
	c := &r.call
	out := function.Call{
		Class: c.Ref.Class, Partition: c.Ref.Partition, Object: c.Ref.ID, Method: c.Method, Readonly: r.method.ReadOnly,
		Version: obj.Version, Exists: exists, Payload: c.Payload, ContentType: c.ContentType, Options: c.Options, Caller: c.Caller,
	}
	if len(obj.State) > 0 {
		out.Entries = make([]function.Entry, len(obj.State))
		for i, e := range obj.State {
			out.Entries[i] = function.Entry{Key: e.Key, Value: function.Value{Data: e.Data, Type: function.Type(e.Type), Version: e.Version}}
		}
	}
	return out
}

// badReply returns the error for an answer that violates the contract.
func (r *running) badReply(format string, args ...any) error {
	reason := fault.New(fault.BadReply, format, args...)
	return fault.New(fault.BadReply, "function %s, method %s: invalid reply: %s; nothing was changed", r.method.Function, r.call.Method, reason.Message)
}

// commit applies the reply in one command. By then, calls that re-entered this turn have finished.
// If they have written the same entries, commit returns a conflict.
func (r *running) commit(ctx context.Context, out outcome, key string, fingerprint uint64) (version uint64, err error) {
	if err := r.turn.Seal(ctx); err != nil {
		return 0, err
	}
	keys := changedKeys(out.reply)
	if err := r.turn.Conflicts(keys); err != nil {
		return 0, err
	}
	result, err := r.shard.Do(ctx, r.writeCommand(ctx, &out, key, fingerprint))
	if fault.CodeOf(err) == fault.InvalidArgument { // a value that the class does not allow
		err = r.badReply("%v", err)
	}
	if err != nil {
		return 0, err
	}
	r.turn.Wrote(keys, false)
	if r.call.Timer != nil {
		outbox.Ended(ctx)
	}
	return result.Version, nil
}

func changedKeys(reply *function.Reply) []string {
	keys := make([]string, 0, len(reply.Set)+len(reply.Delete))
	for i := range reply.Set {
		keys = append(keys, reply.Set[i].Key)
	}
	keys = append(keys, reply.Delete...)
	for i := range reply.Timers {
		keys = append(keys, TimerKey(reply.Timers[i].Name))
	}
	return keys
}

// TimerKey returns what stands for a timer among the keys of entries that a call has changed. No
// entry has such a key.
func TimerKey(name string) string { return "timer " + name }

// writing groups the messages that every commit needs, so that they take one allocation.
type writing struct {
	command    record.Command
	body       record.Command_Write
	write      record.Write
	completion record.Completion
}

func (r *running) writeCommand(ctx context.Context, out *outcome, key string, fingerprint uint64) *record.Command {
	c, w, reply := &r.call, new(writing), out.reply
	w.command.Body, w.body.Write, w.write.Completion = &w.body, &w.write, &w.completion

	done := &w.completion
	done.Method, done.IdempotencyKey, done.Fingerprint = c.Method, key, fingerprint
	done.Payload, done.ContentType, done.Invocation, done.Earlier = reply.Payload, storable(reply.ContentType), c.Invocation, r.earlier

	if by := c.Timer; by != nil {
		done.Timer, done.TimerEvent, done.Schedule = by.Name, by.Event, by.Schedule
	}

	write := &w.write
	write.Timers = out.timers
	write.Object, write.Deletes, write.NoCreate = c.Ref.ID, reply.Delete, true
	write.Depth, write.Traceparent, write.Call, write.Caller, write.Client = c.Depth, traceparent(ctx), c.ID, c.Caller, c.Client
	write.Puts, write.Hops = putsOf(reply.Set), c.Hops
	for i := range reply.Events {
		e := &reply.Events[i]
		write.Emits = append(write.Emits, &record.Emit{
			Id: c.ID + "/" + strconv.Itoa(i+1), Type: e.Type, Subject: e.Subject, Data: e.Data, ContentType: e.ContentType, Extensions: e.Extensions,
		})
	}
	return &w.command
}

func putsOf(entries []function.Entry) []*record.Put {
	if len(entries) == 0 {
		return nil
	}
	puts, memory := make([]*record.Put, len(entries)), make([]record.Put, len(entries))
	for i := range entries {
		e, p := &entries[i], &memory[i]
		p.Key, p.Data, p.Type = e.Key, e.Data, oprc.ValType(e.Type)
		puts[i] = p
	}
	return puts
}
