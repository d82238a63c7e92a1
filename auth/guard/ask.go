package guard

import (
	"context"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/condition"
)

// Question is whether somebody may do something.
type Question struct {
	// Do is call, read or write.
	Do string
	// On is a class, or an object as CLASS/ID.
	On string
	// Method is that of a call, and Entry one that is read or written, or "" for the object.
	Method, Entry string
	// As is the subject for whom an operator asks; "" means the caller. Issuer and Groups belong to
	// it.
	As, Issuer string
	Groups     []string
}

// Answer says whether somebody may do something, and what decides that.
type Answer struct {
	Allowed bool   `json:"allowed"`
	Reason  string `json:"reason"`
	// Rule is the text of the rule that decides, if there is one.
	Rule string `json:"rule,omitempty"`
}

// Ask answers a question. An object that does not exist is judged like one without entries, so that
// the answer does not tell whether there is one.
func (g *Grid) Ask(ctx context.Context, q Question) (Answer, error) {
	t := whole(q.On)
	if class, id, ok := strings.Cut(q.On, "/"); ok {
		t.Class, t.ID = class, id
	}
	do, ok := map[string]action{"call": invocation, "read": read, "write": write}[q.Do]
	switch {
	case !ok:
		return Answer{}, fault.New(fault.InvalidArgument, "do is %q; want call, read or write", q.Do)
	case do == invocation && q.Method == "":
		return Answer{}, fault.New(fault.InvalidArgument, "method is missing: want the one that is called")
	}
	c := auth.From(ctx)
	if q.As != "" && !g.authority.Open() {
		if c.Role(packageOf(t.Class)) < auth.Operator {
			return Answer{}, refuse(c, "ask what others may do with "+t.Class, needsRole(c, auth.Operator, t.Class))
		}
		var err error
		if c, err = g.authority.As(q.As, q.Issuer, q.Groups); err != nil {
			return Answer{}, err
		}
	}
	class, err := g.class(c, t.Class)
	if err != nil {
		return Answer{}, err
	}
	if do == invocation {
		t = g.called(t, q.Method)
	}
	mine := ofAll
	if !g.authority.Open() {
		mine, err = g.rightsOf(c, do, t)
	}
	if code := fault.CodeOf(err); code == fault.Forbidden || code == fault.Unauthenticated {
		return Answer{Reason: err.Error()}, nil
	} else if err != nil {
		return Answer{}, err
	}
	var needed []right
	switch do {
	case invocation:
		if _, there := class.Methods[q.Method]; !there {
			return Answer{}, fault.New(fault.NoFunction, "class %s has no method %q", class.Name, q.Method)
		}
		if access := class.Access[q.Method]; access != "" && mine != ofPackage {
			return Answer{Reason: "the method is " + access + ", so that only methods and triggers of the platform can call it"}, nil
		}
		needed = []right{mine.called(q.Method)}
	case read:
		needed = []right{mine.read}
		if e, ok := mine.entries[strings.ToLower(q.Entry)]; ok {
			needed = append(needed, e.read)
		}
	default:
		needed = mine.toWrite([]string{q.Entry})
	}
	return g.decide(ctx, needed, t, t.ID == "" && !(do == invocation && class.Methods[q.Method].Stateless))
}

// decide returns the answer for an object or a stateless function, or for all objects of a class.
func (g *Grid) decide(ctx context.Context, needed []right, t odgm.Target, all bool) (Answer, error) {
	o, err := g.present(ctx, t, needs(needed...))
	if err != nil {
		return Answer{}, err
	}
	var answer Answer
	for _, r := range needed {
		if answer = (Answer{true, r.by, r.rule}); r.depends() && all {
			answer.Reason += " for each object"
			continue
		}
		if answer.Allowed, err = r.MatchesObject(condition.ObjectOf(&o)); err != nil || !answer.Allowed {
			return answer, err
		}
	}
	return answer, nil
}
