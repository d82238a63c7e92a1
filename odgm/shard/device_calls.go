package shard

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// A call of a method that a device runs is an asynchronous call that waits for no turn. While it is
// open, the object has an entry with its input, which the device gets like any other. The call ends
// with the commit that deletes the entry: because the device has answered, or else because the call
// was cancelled. A mark ends it if that does not happen in time.

// admitCall returns an error if an object cannot get a further call.
func (m *Machine) admitCall(tx engine.Tx, id string) error {
	if _, found, err := tx.Get(metaKey(id)); err != nil || !found {
		if err == nil {
			err = fault.New(fault.NoObject, "No object exists in %s with partition %d and string id %s", m.class, m.partition, id)
		}
		return err
	}
	open, most := 0, int(m.config.GetDevices().GetOpenCalls())
	from := entryKey(id, object.Call)
	err := tx.Scan(from, after(from), func(_, _ []byte) bool {
		open++
		return open < most
	})
	if err == nil && open >= most {
		busy := fault.New(fault.Busy, "device %s/%d/%s has not answered %d calls; more can wait when it has (mailbox_limit)", m.class, m.partition, id, open)
		busy.RetryAfter = time.Second
		return busy
	}
	return err
}

// openCall writes the entry from which the device gets a call, and the mark of its end.
func (m *Machine) openCall(tx engine.Tx, now int64, inv *record.Invocation) error {
	data := inv.GetPayload()
	if len(data) == 0 {
		data = []byte("null")
	}
	_, err := m.writeWithin(tx, now, &record.Write{
		Object: inv.GetObject(), Puts: []*record.Put{{Key: inv.GetEntry(), Data: data, Device: &record.DeviceValue{Call: inv.GetId()}}},
		Depth: inv.GetDepth(), Hops: inv.GetHops(), Traceparent: inv.GetTraceparent(), Call: inv.GetId(), Caller: inv.GetCaller(), Client: inv.GetClient(),
	})
	if err != nil {
		return err
	}
	end := now + m.patience(inv)
	mark := wakeKey(end, invocationKey(inv.GetId()))
	if err := tx.Put(pendingKey(inv.GetId()), mark); err != nil {
		return err
	}
	return m.mark(tx, end, mark[9:], nil)
}

// patience returns the time that a device has to answer a call.
func (m *Machine) patience(inv *record.Invocation) int64 {
	return cmp.Or(inv.GetPatience(), m.callTTL(inv.GetGroup()))
}

// callDue makes a call whose delay is over, or ends one that the device has not answered in time.
func (m *Machine) callDue(tx engine.Tx, now int64, inv *record.Invocation, mark []byte) error {
	if inv.GetDue() == timeOf(mark) {
		err := m.admitCall(tx, inv.GetObject())
		if err == nil {
			err = m.openCall(tx, now, inv)
		}
		if err == nil {
			return nil
		}
		return m.failCall(tx, now, inv, err)
	}
	late := fault.New(fault.DeadlineExceeded, "the device has not answered within %s", time.Duration(m.patience(inv)))
	if err := m.failCall(tx, now, inv, late); err != nil {
		return err
	}
	return m.closeCall(tx, now, inv)
}

// failCall ends a call of a device with a failure. It returns errors of the engine.
func (m *Machine) failCall(tx engine.Tx, now int64, inv *record.Invocation, why error) error {
	failure, ok := errors.AsType[*fault.Error](why)
	if !ok {
		return why
	}
	_, err := m.failed(tx, now, &record.Failed{
		Object: inv.GetObject(), Method: inv.GetMethod(), Invocation: inv.GetId(), Depth: inv.GetDepth(), Hops: inv.GetHops(), Traceparent: inv.GetTraceparent(),
		Failure: &record.Failure{Code: string(failure.Code), Message: failure.Message, Status: int32(failure.Status), Body: failure.Body, ContentType: failure.ContentType},
	})
	return err
}

// closeCall deletes the entry of a call that has ended.
func (m *Machine) closeCall(tx engine.Tx, now int64, inv *record.Invocation) error {
	_, err := m.writeWithin(tx, now, &record.Write{
		Object: inv.GetObject(), Deletes: []string{inv.GetEntry()}, NoCreate: true, Call: inv.GetId(), Caller: inv.GetCaller(), Client: inv.GetClient(),
		Hops: inv.GetHops(),
	})
	return passed(err)
}

// passed returns only errors of the engine. What follows from the end of a time must not keep other
// marks waiting.
func passed(err error) error {
	if _, refused := errors.AsType[*fault.Error](err); refused {
		return nil
	}
	return err
}

// endCalls ends the calls whose entries a write has deleted, if they have not ended yet: with the
// answer of the device, or as cancelled.
func (m *Machine) endCalls(tx engine.Tx, now int64, w *record.Write, version uint64, changes []change) error {
	for i := range changes {
		c := &changes[i]
		id := c.old.GetDevice().GetCall()
		if c.has || id == "" {
			continue
		}
		inv := &record.Invocation{}
		found, err := load(tx, invocationKey(id), inv)
		switch {
		case err != nil || !found || inv.GetState() != record.InvocationState_INVOCATION_STATE_PENDING:
		case c.answer == nil:
			err = m.endInvocation(tx, now, id, record.InvocationState_INVOCATION_STATE_CANCELLED, nil)
		case c.answer.GetFailed():
			err = m.failCall(tx, now, inv, failureFrom(c.answer.GetPayload()))
		default:
			err = m.succeed(tx, now, inv, version, c.answer.GetPayload())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// succeed ends a call with the result that the device has sent.
func (m *Machine) succeed(tx engine.Tx, now int64, inv *record.Invocation, version uint64, payload []byte) error {
	outcome := &record.Outcome{Payload: payload, ContentType: plain.ContentType(payload), Version: version}
	if err := m.endInvocation(tx, now, inv.GetId(), record.InvocationState_INVOCATION_STATE_SUCCEEDED, outcome); err != nil {
		return err
	}
	meta := &record.Meta{}
	if _, err := load(tx, metaKey(inv.GetObject()), meta); err != nil {
		return err
	}
	triggers, err := m.replaceTriggers(tx, &record.Write{Object: inv.GetObject()}, meta)
	if err != nil {
		return err
	}
	f := m.newEventWriter(tx, now, inv.GetObject(), version, inv, triggers)
	if err := f.methodEnded(oprc.EventType_EVENT_TYPE_FUNC_COMPLETE, inv.GetMethod(), payload, outcome.GetContentType()); err != nil {
		return err
	}
	f.finish()
	return m.logChange(now, &record.Change{Object: inv.GetObject(), Version: version, Method: &record.MethodEnd{Name: inv.GetMethod()}}, nil, "")
}

// failureFrom returns the failure that a device reports with a text, or with other data.
func failureFrom(payload []byte) *fault.Error {
	text := ""
	if json.Unmarshal(payload, &text) != nil {
		text = string(bytes.TrimSpace(payload))
	}
	if text == "" {
		text = "the device reports a failure without a reason"
	}
	failure := fault.New(fault.FunctionError, "%s", ShortReason(text))
	const unprocessable = 422 // a failure that the device has reported is none of the platform
	failure.Status, failure.Body, failure.ContentType = unprocessable, payload, plain.ContentType(payload)
	return failure
}

// cancelCalls cancels the open calls of an object that is deleted.
func (m *Machine) cancelCalls(tx engine.Tx, now int64, id string) error {
	from := entryKey(id, object.Call)
	var open []string
	err := scanRecords(tx, from, after(from), func(_ []byte, entry *record.Entry) bool {
		if call := entry.GetDevice().GetCall(); call != "" {
			open = append(open, call)
		}
		return true
	})
	for _, call := range open {
		if err == nil {
			err = m.endInvocation(tx, now, call, record.InvocationState_INVOCATION_STATE_CANCELLED, nil)
		}
	}
	return err
}

// onlineOf returns the object of a mark of its entry online.
func onlineOf(mark []byte) (id string, ok bool) {
	if len(mark) <= 10 || mark[9] != tagEntry {
		return "", false
	}
	return strings.CutSuffix(string(mark[10:]), "\x00"+object.Online)
}
