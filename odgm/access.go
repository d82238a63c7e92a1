package odgm

import (
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/invoke"
)

// Access modifiers of methods in Class.Access. A method without an entry there is public: any
// caller may call it.
const (
	// Internal methods may be called by methods of the same package, and by triggers and
	// subscriptions that its classes declare.
	Internal = "INTERNAL"
	// Private methods may be called by methods of the same class, and by triggers and subscriptions
	// that it declares.
	Private = "PRIVATE"
)

// external is the caller name of calls from outside the platform.
const external = "external"

// platformClass stands for the class in the chain of a call that the platform makes on behalf of no
// class. No class and no package can have this name.
const platformClass = ".."

// origin identifies the caller of a method.
type origin struct {
	// caller is the caller's name as the method sees it in call.Call.Caller.
	caller string
	// class is the class whose method, trigger or subscription makes the call; empty for any other
	// caller.
	class string
}

// String describes the caller for the error message of a refused call.
func (o *origin) String() string {
	switch {
	case o.class == "" && o.caller == "trigger":
		return "a trigger of an object, which counts as a call from outside because clients can write it like any entry"
	case o.class == "" && o.caller == "timer":
		return "a timer that was set from outside"
	case o.class == "":
		return "a client from outside, because the call has no Oaas-Chain with a proof of its caller"
	case strings.Contains(o.caller, "/"):
		return o.caller
	}
	return "a " + o.caller + " of class " + o.class
}

// callerOf returns the name of the caller that a chain proves.
func callerOf(hop call.Hop) string {
	if hop.Ref.Class == platformClass {
		return hop.Method
	}
	return hop.Ref.String() + "/" + hop.Method
}

// originOf returns the origin for a caller's name, such as the one stored with an asynchronous
// call.
func originOf(caller string) *origin {
	class, _, method := strings.Cut(caller, "/")
	if !method {
		class = ""
	}
	return &origin{caller: caller, class: class}
}

// admit decides whether the caller may call the method; calls of every kind pass through it. It
// also sets c.Caller, which a client cannot claim: either the call chain proves the caller, or the
// platform makes the call itself and passes it as from. A client cannot claim a depth either: too
// high a depth would turn the triggers that the call fires into dead letters.
func (g *Grid) admit(cls *Class, c *call.Call, from *origin) error {
	if from == nil {
		from = &origin{caller: external}
		hop, proven, err := g.executor.Caller(c.Chain)
		if err != nil {
			return err
		}
		c.Hops = max(c.Hops, g.executor.Hops(c.Chain))
		switch {
		case !proven:
			c.Depth = 0
		case hop.Ref.Class == platformClass:
			from.caller = callerOf(hop)
		default:
			from = originOf(callerOf(hop))
		}
		if proven && invoke.ByPlatform(hop) {
			c.Chain = nil // triggers begin a new chain
		}
	}
	if c.Caller = from.caller; c.Caller != external {
		c.Client, c.Subject, c.Issuer = "", "", ""
	}
	return cls.allows(c.Method, from)
}

// allows returns an error if the method is not open to the caller or is switched off.
func (cls *Class) allows(method string, from *origin) error {
	circle := ""
	switch access := cls.Access[method]; {
	case access == "":
	case access == Internal && from.class != "" && packageOf(from.class) == packageOf(cls.Name):
	case access == Private && from.class == cls.Name:
	case access == Internal:
		circle = "package " + packageOf(cls.Name)
	default:
		circle = "class " + cls.Name
	}
	if circle != "" {
		return fault.New(fault.Forbidden, "method %s of class %s is %s: only methods, triggers and subscriptions of %s can call it. The caller is %s; "+
			"call a public method of the class instead, or change access_modifier in the package file", method, cls.Name, cls.Access[method], circle, from)
	}
	if cls.Disabled[method] {
		return fault.New(fault.FunctionDisabled, "method %s of class %s is disabled by odgm.invocations.disabled_fn of its deployment; remove it there to enable the method",
			method, cls.Name)
	}
	return nil
}

// packageOf returns the package of a class name: everything before its last dot.
func packageOf(class string) string { return class[:max(strings.LastIndexByte(class, '.'), 0)] }

// maxTargetName is the maximum length in bytes of the class name and the method name of a trigger
// target together. Both are part of keys on disk.
const maxTargetName = 1024

// admitTriggers refuses triggers of an object that could never call their method, so that the
// client that writes them gets the error. Delivery checks the access again, because classes may be
// deployed or changed in between.
func (g *Grid) admitTriggers(ev *oprc.ObjectEvent) error {
	var lists [][]*oprc.TriggerTarget
	for _, t := range ev.GetFuncTrigger() {
		lists = append(lists, t.GetOnComplete(), t.GetOnError())
	}
	for _, t := range ev.GetDataTrigger() {
		lists = append(lists, t.GetOnCreate(), t.GetOnUpdate(), t.GetOnDelete())
	}
	for _, list := range lists {
		for _, target := range list {
			if n := len(target.GetClsId()) + len(target.GetFnId()); n > maxTargetName {
				return fault.New(fault.InvalidArgument, "the names of class %.40q and method %.40q, which a trigger calls, have %d bytes; at most %d are allowed together",
					target.GetClsId(), target.GetFnId(), n, maxTargetName)
			}
			if strings.ContainsRune(target.GetClsId()+target.GetFnId(), 0) {
				return fault.New(fault.InvalidArgument, "the names of class %q and method %q, which a trigger calls, contain a zero byte; remove it",
					target.GetClsId(), target.GetFnId())
			}
			cls, err := g.class(target.GetClsId())
			if err != nil {
				continue // the class may be deployed before the trigger fires
			}
			if err := cls.spec.Load().allows(target.GetFnId(), &origin{caller: "trigger"}); fault.CodeOf(err) == fault.Forbidden {
				return err
			}
		}
	}
	return nil
}
