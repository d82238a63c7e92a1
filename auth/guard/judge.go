package guard

import (
	"context"
	"strings"
	"sync"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// action is what a caller wants to do.
type action int

const (
	read action = iota
	write
	invocation // of a public method; the grid itself guards all others
	sending    // of events to the subscriptions of a class
	operation  // with what the platform could not deliver
	following  // of all that happens
)

// actions has the text of each action for errors, and the role that permits it without a rule.
var actions = [...]struct {
	text string
	role auth.Role
}{
	read: {"read", auth.Viewer}, write: {"write", auth.Invoker}, invocation: {"call methods of", auth.Viewer},
	sending: {"send events to", auth.Invoker}, operation: {"handle the dead letters of", auth.Developer},
	following: {"follow what happens in", auth.Developer},
}

// judge decides who may do what.
type judge struct {
	grid      Inner
	authority *auth.Authority
	audit     func(context.Context, auth.Event) // or nil

	mu    sync.RWMutex
	rules map[string]*rules    // by class
	known map[callerOf]*rights // of callers that have made requests
}

// callerOf is a caller of a class. Package auth has one Caller for each credential, but one for each
// request of a method, whose rights are those of its class.
type callerOf struct {
	caller *auth.Caller
	method string
	class  string
}

// maxKnown limits the rights that are kept.
const maxKnown = 10_000

// rights returns those of the caller of a request to an object, or to the whole class if t has no
// id. It returns an error for callers without any.
func (j *judge) rights(ctx context.Context, do action, t odgm.Target) (*rights, error) {
	if j.authority.Open() {
		return ofAll, nil
	}
	return j.rightsOf(auth.From(ctx), do, t)
}

func (j *judge) rightsOf(c *auth.Caller, do action, t odgm.Target) (*rights, error) {
	role := c.Role(packageOf(t.Class))
	if c == nil || !c.Known() && role == auth.None {
		return nil, refusal(c, do, t, "")
	}
	class, err := j.class(c, t.Class)
	switch {
	case err != nil:
		return nil, err
	case role == auth.Operator:
		return ofOperators, nil
	case c.Class != "" && packageOf(c.Class) == packageOf(t.Class):
		return ofPackage, nil
	case c.Device != "" && j.isItself(c, t):
		return ofItself, nil
	case c.Device != "": // its name is no subject that rules know
		return ofOthers, nil
	}
	key := callerOf{caller: c, class: t.Class}
	if c.Class != "" {
		key = callerOf{method: c.Class, class: t.Class}
	}
	j.mu.RLock()
	known := j.known[key]
	of := j.rules[t.Class]
	j.mu.RUnlock()
	if known != nil && known.rules.source == class.Rights {
		return known, nil
	}
	if of == nil || of.source != class.Rights {
		if of, err = compile(&class); err != nil {
			return nil, err
		}
	}
	if known, err = of.rightsOf(c, role, &class); err != nil {
		return nil, err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.known == nil || len(j.known) == maxKnown {
		j.known = map[callerOf]*rights{}
	}
	j.known[key], j.rules[t.Class] = known, of
	return known, nil
}

// class returns a deployed class. The error for one that is not deployed has the names of others,
// which are for those who may list them.
func (j *judge) class(c *auth.Caller, name string) (odgm.Class, error) {
	class, err := j.grid.Class(name)
	if fault.CodeOf(err) == fault.NoClass && c.Role("") < auth.Viewer && !j.authority.Open() {
		err = fault.New(fault.NoClass, "class %q is not deployed", name)
	}
	return class, err
}

// may returns an error if the caller of a request has no role that permits something with a whole
// class, for which there are no rules. An empty class stands for all of them.
func (j *judge) may(ctx context.Context, do action, class string) error {
	if j.authority.Open() {
		return nil
	}
	c := auth.From(ctx)
	inPackage := c != nil && c.Class != "" && class != "" && packageOf(c.Class) == packageOf(class)
	if c.Role(packageOf(class)) >= actions[do].role || inPackage && do != operation {
		return nil
	}
	return refusal(c, do, whole(class), needsRole(c, actions[do].role, class))
}

// holds returns an error if a right does not include an object. what describes the request.
func (j *judge) holds(ctx context.Context, r right, what func() string, t odgm.Target) error {
	if r.Filter == condition.Always {
		return nil
	}
	if r.depends() {
		o, err := j.present(ctx, t, needs(r))
		if err != nil {
			return err
		}
		if has, err := r.MatchesObject(condition.ObjectOf(&o)); has || err != nil {
			return err
		}
	}
	return refuse(auth.From(ctx), what(), r.String())
}

// present returns an object as it is, which has no entries if it does not exist.
func (j *judge) present(ctx context.Context, t odgm.Target, sel object.Selector) (object.Object, error) {
	if t.ID == "" { // of a stateless function
		return object.Object{}, nil
	}
	o, _, err := j.grid.Get(ctx, t, sel)
	if fault.CodeOf(err) == fault.NoObject {
		ref, err := j.grid.Resolve(t)
		return object.Object{Meta: object.Meta{ID: ref.ID, Partition: ref.Partition}}, err
	}
	return o, err
}

// isItself reports whether an object is the one that a device stands for.
func (j *judge) isItself(c *auth.Caller, t odgm.Target) bool {
	class, id, _ := strings.Cut(c.Device, "/")
	if class != t.Class || !strings.EqualFold(id, t.ID) {
		return false
	}
	if t.Partition == odgm.AnyPartition {
		return true
	}
	// Another partition can have another object with the same id.
	own, err := j.grid.Resolve(odgm.Target{Class: class, Partition: odgm.AnyPartition, ID: id})
	return err == nil && int(own.Partition) == t.Partition
}

// refusal returns the error for a caller who may not do something, with what decides that.
func refusal(c *auth.Caller, do action, t odgm.Target, by string) error {
	return refuse(c, actions[do].text+" "+nameOf(t), by)
}

func refuse(c *auth.Caller, text, by string) error {
	switch {
	case c == nil:
		return fault.New(fault.Unauthenticated, "a request to %s has no caller: the way in that it took does not ask for credentials", text)
	case !c.Known():
		return fault.New(fault.Unauthenticated, "to %s, send a credential: oaas login gets one, and the header is Authorization: Bearer TOKEN", text)
	}
	return fault.New(fault.Forbidden, "%s may not %s: %s", c, text, by)
}

func nameOf(t odgm.Target) string {
	switch {
	case t.Class == "":
		return "all classes"
	case t.ID == "":
		return t.Class
	}
	return t.Class + "/" + t.ID
}

// whole returns the target that stands for a class.
func whole(class string) odgm.Target { return odgm.Target{Class: class, Partition: odgm.AnyPartition} }

// packageOf returns the package of a class: everything before the last dot of its name.
func packageOf(class string) string { return class[:max(strings.LastIndexByte(class, '.'), 0)] }
