package oaas

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"sync"

	"github.com/hpcclab/oaas-go/api/function"
)

// Context is the context of one call. As a context.Context, it is cancelled at the deadline of the
// call or when the platform aborts the call.
type Context struct {
	context.Context
	run *running
}

// running is the state of a call in progress.
type running struct {
	handler *Handler
	meta    function.Meta
	call    *function.Call // for stateless functions, only the class and method are set
	header  http.Header    // of the request, for a stateless function

	mutex  sync.Mutex
	events []function.Event
	timers []function.Timer
	calls  map[string]int // number of calls made so far, by object and method
	err    error          // the first invalid use of the SDK; the call fails with it at its end
}

// ID returns the ID of the call. It is the same for all attempts.
func (c Context) ID() string { return c.run.meta.ID }

// Self returns a reference to the object of the call. For a stateless function, the reference
// contains no object.
func (c Context) Self() Ref {
	return Ref{Class: c.run.call.Class, Object: c.run.call.Object, Partition: strconv.FormatUint(uint64(c.run.call.Partition), 10)}
}

// Method returns the name of the called method.
func (c Context) Method() string { return c.run.call.Method }

// Exists reports whether the object exists. An object exists after its first commit.
func (c Context) Exists() bool { return c.run.call.Exists }

// Version returns the version of the object before the call.
func (c Context) Version() uint64 { return c.run.call.Version }

// Caller returns the identity of the caller, or "" if it is unknown.
func (c Context) Caller() string { return c.run.call.Caller }

// Subject returns which client makes the call, as in caller.subject of rules: what it has proved to be.
// It is "" if the caller is a method, a trigger or a timer, and on an open platform.
func (c Context) Subject() string { return c.run.meta.Subject }

// Issuer returns who vouches for the subject, as in caller.issuer of rules.
func (c Context) Issuer() string { return c.run.meta.Issuer }

// Attempt returns the number of this attempt, starting at 1.
func (c Context) Attempt() int { return c.run.meta.Attempt }

// Depth returns the number of triggers that led to this call, or 0 for an external call.
func (c Context) Depth() int { return c.run.meta.Depth }

// Option returns an option of the call, such as an option of a trigger's target, or "" if it is not
// set.
func (c Context) Option(name string) string { return c.run.call.Options[name] }

// Header returns the headers of the request that a stateless function answers; nil for a method.
func (c Context) Header() http.Header { return c.run.header }

// Traceparent returns the W3C trace context of the call, for clients that do not use this SDK.
func (c Context) Traceparent() string { return c.run.meta.Traceparent }

// Logger returns a logger that adds the identity of the call to each record.
func (c Context) Logger() *slog.Logger {
	return slog.With("object", c.Self().String(), "method", c.Method(), "call", c.ID())
}

func (r *running) fail(err error) {
	if r.err == nil {
		r.err = err
	}
}

// finish adds the events and timers to the reply and applies the same checks as the platform.
func (r *running) finish(reply *function.Reply, readonly bool, limits function.Limits) error {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.err != nil {
		return r.err
	}
	reply.Events = append(slices.Clip(reply.Events), r.events...)
	reply.Timers = append(slices.Clip(reply.Timers), r.timers...)
	if err := reply.Check(limits); err != nil {
		return err
	}
	if readonly && reply.Changes() {
		return fmt.Errorf("the method is readonly but %s", describe(reply))
	}
	return nil
}

// describe describes the first change in a reply.
func describe(reply *function.Reply) string {
	switch {
	case len(reply.Set) > 0:
		return fmt.Sprintf("changed the entry %q", reply.Set[0].Key)
	case len(reply.Delete) > 0:
		return fmt.Sprintf("deleted the entry %q", reply.Delete[0])
	case len(reply.Timers) > 0:
		return fmt.Sprintf("set the timer %q", reply.Timers[0].Name)
	}
	return fmt.Sprintf("emitted the event %q", reply.Events[0].Type)
}
