package shard

import (
	"bytes"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// The conditions of triggers belong to the commit of a change, and all other commands of the shard
// wait for it. So the machine refuses a command with conditions that can take long, before it
// writes anything. The goroutine of the caller evaluates them, and offers the command again with
// the verdicts. If the values have changed meanwhile, that is repeated, but not for ever.

// maxOffers is how often a command is offered. The last time, its conditions are evaluated within
// the commit.
const maxOffers = 4

// verdict is the result of a condition for a change.
type verdict struct {
	condition *condition.Condition
	in        condition.Input
	met       bool
	err       error
}

// question identifies a condition and a change within a command.
type question struct{ condition, key, method string }

type verdicts map[question]*verdict

// on returns the verdict on a condition for a change, or nil if there is none for these values.
func (all verdicts) on(c *condition.Condition, in *condition.Input) *verdict {
	v := all[question{c.String(), in.Key, in.Method}]
	if v == nil || v.in.HasOld != in.HasOld || v.in.HasNew != in.HasNew || v.in.Version != in.Version && strings.Contains(c.String(), "version") ||
		!bytes.Equal(v.in.New, in.New) || !bytes.Equal(v.in.Old, in.Old) {
		return nil
	}
	return v
}

// undecided is the cause of the refusal of a command whose conditions have to be evaluated first.
type undecided struct{ open []verdict }

// Error returns a text that nobody sees.
func (*undecided) Error() string { return "conditions of triggers have no verdicts" }

// judge evaluates the conditions.
func (u *undecided) judge() verdicts {
	all := make(verdicts, len(u.open))
	for i := range u.open {
		v := &u.open[i]
		v.met, v.err = v.condition.Eval(v.in)
		all[question{v.condition.String(), v.in.Key, v.in.Method}] = v
	}
	return all
}

// evaluate reports whether the condition of a trigger holds, as the verdicts say if there is one.
func (m *Machine) evaluate(c *condition.Condition, in *condition.Input) (met bool, err error) {
	if v := m.verdicts.on(c, in); v != nil {
		return v.met, v.err
	}
	return c.Eval(*in)
}

// checkConditions returns an error if triggers for the changes of a write have conditions that can
// take long, and there are no verdicts on them.
func (m *Machine) checkConditions(w *record.Write, version uint64, changes []change) error {
	if m.lastOffer || w.GetRestored() || !hasConditions(m.config.GetTriggers()) {
		return nil
	}
	if len(changes) > 0 {
		version++
	}
	f := m.newEventWriter(nil, 0, w.GetObject(), version, w, nil)
	f.open = &undecided{}
	for i := range changes {
		err := f.entryChanged(&changes[i])
		if err == nil && w.GetExpired() {
			err = f.expired(&changes[i])
		}
		if answer := changes[i].answer; err == nil && answer != nil && !answer.GetFailed() {
			method, _, _ := strings.Cut(strings.TrimPrefix(changes[i].key, object.Call), ":")
			err = f.methodEnded(oprc.EventType_EVENT_TYPE_FUNC_COMPLETE, method, answer.GetPayload(), "")
		}
		if err != nil {
			return err
		}
	}
	if done := w.GetCompletion(); done != nil {
		if err := f.methodEnded(oprc.EventType_EVENT_TYPE_FUNC_COMPLETE, done.GetMethod(), done.GetPayload(), done.GetContentType()); err != nil {
			return err
		}
	}
	if len(f.open.open) == 0 {
		return nil
	}
	return fault.Wrap(fault.Internal, f.open, "object %s", w.GetObject())
}

// checkDeletion is checkConditions for the deletion of an object, which is small enough to be read.
func (m *Machine) checkDeletion(tx engine.Tx, w *record.Write, meta *record.Meta) error {
	if m.lastOffer || !hasConditions(m.config.GetTriggers()) {
		return nil
	}
	var gone []change
	prefix := entryPrefix(w.GetObject())
	err := scanRecords(tx, prefix, after(prefix), func(key []byte, entry *record.Entry) bool {
		gone = append(gone, change{key: string(key[len(prefix):]), old: entry, had: true})
		return true
	})
	if err != nil {
		return err
	}
	return m.checkConditions(&record.Write{Object: w.GetObject()}, meta.GetVersion(), gone)
}

func hasConditions(triggers []*record.ClassTrigger) bool {
	for _, t := range triggers {
		if t.GetCondition() != "" {
			return true
		}
	}
	return false
}

// look adds a condition to those without a verdict, if it can take long.
func (f *eventWriter) look(t *record.ClassTrigger, in condition.Input) {
	if t.GetCondition() == "" {
		return
	}
	c, err := f.machine.conditions.Get(t.GetCondition())
	if err == nil && !c.Quick(&in) && f.machine.verdicts.on(c, &in) == nil {
		f.open.open = append(f.open.open, verdict{condition: c, in: in})
	}
}
