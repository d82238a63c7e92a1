package shard

import (
	"cmp"
	"context"
	"errors"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// failed fires the triggers for a method's failure and finishes its asynchronous call, if there is
// one.
func (m *Machine) failed(tx engine.Tx, now int64, failure *record.Failed) (Result, error) {
	meta := &record.Meta{}
	exists, err := load(tx, metaKey(failure.GetObject()), meta)
	var triggers *oprc.ObjectEvent
	if err == nil {
		triggers, err = m.replaceTriggers(tx, &record.Write{Object: failure.GetObject()}, meta)
	}
	if errors.Is(err, engine.ErrDamaged) { // perhaps that is the failure, and the call has to end
		meta, triggers, err = &record.Meta{}, nil, nil
	}
	if err != nil {
		return Result{}, err
	}
	ends := 0
	if id := failure.GetInvocation(); id != "" {
		ended, err := m.endPending(tx, now, id, &record.Outcome{Version: meta.GetVersion(), Failure: failure.GetFailure()})
		if err != nil || !ended {
			return Result{Version: meta.GetVersion(), Existed: exists}, err
		}
		ends = 1
	}
	f := m.newEventWriter(tx, now, failure.GetObject(), meta.GetVersion(), failure, triggers)
	text := []byte(failure.GetFailure().GetMessage())
	if err := f.methodEnded(oprc.EventType_EVENT_TYPE_FUNC_ERROR, failure.GetMethod(), text, "text/plain; charset=utf-8"); err != nil {
		return Result{}, err
	}
	f.finish()
	err = m.logChange(now, &record.Change{Object: failure.GetObject(), Version: meta.GetVersion(), Method: failureOf(failure)}, nil, "")
	return Result{Version: meta.GetVersion(), Existed: exists, Events: f.fired, Count: ends}, err
}

// endPending marks an invocation as failed; ended is false if it had already finished.
func (m *Machine) endPending(tx engine.Tx, now int64, id string, outcome *record.Outcome) (ended bool, err error) {
	inv := &record.Invocation{}
	found, err := load(tx, invocationKey(id), inv)
	if err != nil || !found || inv.GetState() != record.InvocationState_INVOCATION_STATE_PENDING {
		return false, err
	}
	return true, m.endInvocation(tx, now, id, record.InvocationState_INVOCATION_STATE_FAILED, outcome)
}

func (m *Machine) endInvocation(tx engine.Tx, now int64, id string, state record.InvocationState, outcome *record.Outcome) error {
	inv := &record.Invocation{}
	if _, err := load(tx, invocationKey(id), inv); err != nil {
		return err
	}
	if err := m.count(tx, now, inv.GetGroup(), state); err != nil {
		return err
	}
	if inv.GetEntry() != "" {
		m.ended = append(m.ended, id)
	}
	// The request is no longer needed; only the result is kept.
	inv.Payload, inv.Header = nil, nil
	inv.State, inv.Outcome, inv.Finished, inv.Expires = state, outcome, now, now+m.callTTL(inv.GetGroup())
	waiting, found, err := tx.Get(pendingKey(id))
	if err == nil && found {
		err = tx.Delete(pendingKey(id))
	}
	if err == nil && len(waiting) > 0 {
		err = tx.Delete(waiting)
	}
	if err != nil {
		return err
	}
	return m.storeExpiring(tx, invocationKey(id), inv, inv.GetExpires())
}

// submit stores an asynchronous call. If there is already one with the same id, submit returns that
// one unchanged. The call waits for earlier ones of its object, unless beside is set.
func (m *Machine) submit(tx engine.Tx, now int64, submit *record.Submit) (Result, error) {
	inv, known := submit.GetInvocation(), &record.Invocation{}
	found, err := load(tx, invocationKey(inv.GetId()), known)
	if err != nil {
		return Result{}, err
	}
	if found && !(submit.GetAgain() && hasFailed(known) && known.GetFingerprint() == inv.GetFingerprint()) {
		return Result{Existed: true, Invocation: known}, nil
	}
	var refusal error
	if inv.GetEntry() != "" && inv.GetDue() == 0 {
		if refusal = m.admitCall(tx, inv.GetObject()); refusal != nil && inv.GetGroup() == "" {
			return Result{}, refusal
		}
	}
	if found {
		if err := removeExpiring(tx, invocationKey(inv.GetId()), known.GetExpires()); err != nil {
			return Result{}, err
		}
	}
	inv.State = record.InvocationState_INVOCATION_STATE_PENDING
	if err := store(tx, invocationKey(inv.GetId()), inv); err != nil {
		return Result{}, err
	}
	if err := m.count(tx, now, inv.GetGroup(), inv.GetState()); err != nil {
		return Result{}, err
	}
	if inv.GetBulk() != nil {
		if err := m.listBulk(tx, now, inv); err != nil {
			return Result{}, err
		}
	}
	object := inv.GetObject()
	if submit.GetBeside() {
		object = ""
	}
	switch {
	case inv.GetDue() > 0:
		return Result{Created: true, Invocation: inv}, m.delayCall(tx, inv, object)
	case refusal != nil: // a bulk call goes on with the other objects
		return Result{Created: true, Invocation: inv}, m.failCall(tx, now, inv, refusal)
	case inv.GetEntry() != "":
		return Result{Created: true, Invocation: inv}, m.openCall(tx, now, inv)
	}
	return Result{Created: true, Invocation: inv}, m.enqueueCall(tx, inv.GetId(), object, QueueOf(inv))
}

// hasFailed reports whether a call has ended without a result.
func hasFailed(inv *record.Invocation) bool {
	state := inv.GetState()
	return state == record.InvocationState_INVOCATION_STATE_FAILED || state == record.InvocationState_INVOCATION_STATE_CANCELLED
}

// enqueueCall adds a call to the end of those that wait.
func (m *Machine) enqueueCall(tx engine.Tx, id, object, method string) error {
	seq := uint64(0)
	m.updateCounters(func(c *record.Counters) { c.Seq++; seq = c.GetSeq() })
	call := &record.Event{Seq: seq, Id: id, Target: &record.Target{Object: object, Method: method}}
	if err := store(tx, callKey(seq), call); err != nil {
		return err
	}
	return tx.Put(pendingKey(id), callKey(seq))
}

// cancel cancels a pending invocation; a finished one is left unchanged.
func (m *Machine) cancel(tx engine.Tx, now int64, id string) (Result, error) {
	inv := &record.Invocation{}
	found, err := load(tx, invocationKey(id), inv)
	if err != nil {
		return Result{}, err
	}
	if !found {
		return Result{}, unknownInvocation(id)
	}
	if inv.GetState() != record.InvocationState_INVOCATION_STATE_PENDING {
		return Result{Existed: true, Invocation: inv}, nil
	}
	waiting, _, err := tx.Get(pendingKey(id))
	if err != nil {
		return Result{}, err
	}
	result := Result{Existed: true, Invocation: &record.Invocation{}}
	if len(waiting) == 0 || waiting[0] != tagWake {
		result.Count = 1
	}
	err = m.endInvocation(tx, now, id, record.InvocationState_INVOCATION_STATE_CANCELLED, nil)
	if err == nil && inv.GetEntry() != "" {
		err = m.closeCall(tx, now, inv)
	}
	if err != nil {
		return Result{}, err
	}
	_, err = load(tx, invocationKey(id), result.Invocation)
	return result, err
}

// PendingCalls returns asynchronous calls that have not ended, without their input, in the order of
// their ids: those after an id, up to a limit, of one object or, if object is empty, of all. If there
// may be further ones, next is the id after which they come. A page can have fewer calls than the
// limit, because a read looks at a limited number of the calls that are pending in the partition.
func (s *Shard) PendingCalls(ctx context.Context, object, last string, limit int) (calls []*record.Invocation, next string, err error) {
	if err := s.cfg.Confirm(ctx); err != nil {
		return nil, "", err
	}
	from := pendingKey(last)
	if last != "" {
		from = append(from, 0)
	}
	visited, size := 0, 0
	err = s.view(ctx, func(r engine.Reader) error {
		var failed error
		err := r.Scan(from, after([]byte{tagPending}), func(key, waiting []byte) bool {
			if len(calls) == limit || size >= ReadData || visited == bulkVisits {
				next = last
				return false
			}
			visited++
			last = string(key[1:])
			inv, err := pendingCall(r, last, waiting, object)
			if size += len(inv.GetPayload()); inv != nil && (object == "" || inv.GetObject() == object) {
				inv.Payload, inv.Header = nil, nil
				calls = append(calls, inv)
			}
			failed = err
			return err == nil
		})
		return cmp.Or(err, failed)
	})
	return calls, next, err
}

// pendingCall returns a call that can be one of an object, or nil. Most calls of other objects are
// recognized by the small record with which they wait. If object is empty, none are.
func pendingCall(r engine.Reader, id string, waiting []byte, object string) (*record.Invocation, error) {
	if object != "" {
		queued := &record.Event{}
		if _, err := load(r, waiting, queued); err != nil {
			return nil, err
		}
		if to := queued.GetTarget().GetObject(); to != "" && to != object {
			return nil, nil
		}
	}
	inv := &record.Invocation{}
	found, err := load(r, invocationKey(id), inv)
	if err != nil || !found {
		return nil, err
	}
	return inv, nil
}

func unknownInvocation(id string) error {
	return fault.New(fault.NoInvocation, "unknown invocation %q; results are stored for a limited time after the end of the call", id)
}

// StateName returns the name of an invocation's state as clients see it.
func StateName(state record.InvocationState) string {
	switch state {
	case record.InvocationState_INVOCATION_STATE_PENDING:
		return "pending"
	case record.InvocationState_INVOCATION_STATE_SUCCEEDED:
		return "succeeded"
	case record.InvocationState_INVOCATION_STATE_FAILED:
		return "failed"
	case record.InvocationState_INVOCATION_STATE_CANCELLED:
		return "cancelled"
	}
	return "unknown"
}
