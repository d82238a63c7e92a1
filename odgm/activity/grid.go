package activity

import (
	"context"
	"crypto/rand"
	"net/http"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Grid is a grid that records the requests of its users.
type Grid struct {
	*odgm.Grid
	Log *Log
}

// Invoke implements [Calls].
func (g Grid) Invoke(ctx context.Context, c call.Call, t odgm.Target) (call.Answer, error) {
	if g.IsDelivery(c) { // the other grid records it with its event
		return g.Grid.Invoke(ctx, c, t)
	}
	return g.Log.Invoke(ctx, g.Grid, c, t)
}

// InvokeAsync implements [Calls].
func (g Grid) InvokeAsync(ctx context.Context, c call.Call, t odgm.Target) (*record.Invocation, error) {
	return g.Log.InvokeAsync(ctx, g.Grid, c, t)
}

// Dispatch implements [Calls].
func (g Grid) Dispatch(ctx context.Context, ev event.Event, to odgm.Subscribers) (odgm.Dispatched, error) {
	return g.Log.Dispatch(ctx, g.Grid, ev, to)
}

// Calls are the requests that are recorded, of an [odgm.Grid] or of what stands for one.
type Calls interface {
	Invoke(ctx context.Context, c call.Call, t odgm.Target) (call.Answer, error)
	InvokeAsync(ctx context.Context, c call.Call, t odgm.Target) (*record.Invocation, error)
	Dispatch(ctx context.Context, ev event.Event, to odgm.Subscribers) (odgm.Dispatched, error)
}

// Invoke has a grid call a method, and records the result.
func (l *Log) Invoke(ctx context.Context, grid Calls, c call.Call, t odgm.Target) (call.Answer, error) {
	begun, ctx := time.Now(), l.traced(ctx)
	answer, err := grid.Invoke(ctx, c, t)
	l.addCall(ctx, c.Method, t, statusOf(answer.Status, http.StatusOK, err), begun, callMessage(c, answer.Replayed, err))
	return answer, err
}

// InvokeAsync has a grid start an asynchronous call, and records that it was accepted.
func (l *Log) InvokeAsync(ctx context.Context, grid Calls, c call.Call, t odgm.Target) (*record.Invocation, error) {
	begun, ctx := time.Now(), l.traced(ctx)
	inv, err := grid.InvokeAsync(ctx, c, t)
	message := callMessage(c, false, err)
	if err == nil {
		message = "asynchronous call " + inv.GetId()
	}
	l.addCall(ctx, c.Method, t, statusOf(0, http.StatusAccepted, err), begun, message)
	return inv, err
}

// Dispatch has a grid deliver an event from outside, and records the call of each subscription, or
// that there is none.
func (l *Log) Dispatch(ctx context.Context, grid Calls, ev event.Event, to odgm.Subscribers) (odgm.Dispatched, error) {
	begun, ctx := time.Now(), l.traced(ctx)
	done, err := grid.Dispatch(ctx, ev, to)
	about := "event " + ev.Type + " from " + ev.Source
	for _, c := range done.Calls {
		message := about
		if c.Err != nil {
			message += ": " + firstLine(c.Err.Error())
		}
		l.addCall(ctx, c.Method, odgm.Target{Class: c.Class, ID: c.Object}, statusOf(0, http.StatusOK, c.Err), begun, message)
	}
	if len(done.Calls) == 0 && err != nil {
		l.Add(Activity{Kind: KindCall, Status: fault.From(err).HTTPStatus(), Message: clip(firstLine(err.Error()))})
	}
	return done, err
}

func (l *Log) addCall(ctx context.Context, method string, t odgm.Target, status int, begun time.Time, message string) {
	a := Activity{
		Kind: KindCall, Class: clip(t.Class), Object: clip(t.ID), Method: clip(method), Status: status, Millis: Millis(time.Since(begun)), Message: clip(message),
	}
	if span := trace.SpanContextFromContext(ctx); span.HasTraceID() {
		a.Trace = span.TraceID().String()
	}
	l.Add(a)
}

// traced returns a context with a trace: that of the client, or else a new one if somebody looks.
// Everything that a call causes has the trace of the call.
func (l *Log) traced(ctx context.Context) context.Context {
	if !l.Watched.Load() || trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}
	begin := trace.SpanContextConfig{TraceFlags: trace.FlagsSampled}
	_, _ = rand.Read(begin.TraceID[:]) // never fails
	_, _ = rand.Read(begin.SpanID[:])
	return trace.ContextWithRemoteSpanContext(ctx, trace.NewSpanContext(begin))
}

// statusOf returns the HTTP status of the response to a call.
func statusOf(answered, otherwise int, err error) int {
	switch {
	case err != nil:
		return fault.From(err).HTTPStatus()
	case answered != 0:
		return answered
	}
	return otherwise
}

func callMessage(c call.Call, replayed bool, err error) string {
	switch {
	case err != nil:
		return firstLine(err.Error())
	case replayed:
		return "stored result of an earlier call"
	case len(c.Chain) > 0:
		hop := c.Chain[len(c.Chain)-1]
		return "called by " + hop.Ref.Class + "/" + hop.Ref.ID + "/" + hop.Method
	}
	return ""
}

// clip cuts a text of a client or a function, which can have any length and would stay in memory.
func clip(text string) string {
	const most = 1000
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…" // a copy
}

func firstLine(text string) string {
	line, rest, _ := strings.Cut(text, "\n")
	if rest != "" {
		line = strings.Clone(line) // which keeps nothing of the rest in memory
	}
	return line
}

// Millis returns a duration in milliseconds, rounded to two decimal places.
func Millis(d time.Duration) float64 {
	return float64(d.Round(10*time.Microsecond).Microseconds()) / 1000
}

// AsyncEnded records the end of an asynchronous call. It is meant for [odgm.Config].OnAsyncEnd.
func (l *Log) AsyncEnded(e odgm.AsyncEnd) {
	message := "asynchronous call " + e.Call.GetId()
	if e.Err != nil {
		message = firstLine(e.Err.Error())
	}
	l.Add(Activity{
		Kind: KindCall, Class: e.Class, Object: e.Call.GetObject(), Method: e.Call.GetMethod(), Status: statusOf(0, http.StatusOK, e.Err),
		Millis: Millis(e.Elapsed), Message: clip(message), Trace: traceOf(e.Call.GetTraceparent()), Call: e.Call.GetId(),
	})
}

// Delivered records an attempt to deliver an event. It is meant for [odgm.Config].OnDelivery.
func (l *Log) Delivered(d odgm.Delivery) {
	ev, to := d.Event, d.Event.GetTarget()
	if ev.GetType() == event.TypeTriggerError {
		l.Add(Activity{
			Kind: KindError, Class: ev.GetClass(), Object: ev.GetObject(), Message: clip(string(ev.GetData())),
			Hint: "see what was not sent with: oaas trigger dead " + ev.GetClass(), Trace: traceOf(ev.GetTraceparent()),
		})
		return
	}
	a := Activity{
		Kind: KindTrigger, Class: to.GetClass(), Object: to.GetObject(), Method: to.GetMethod(), Millis: Millis(d.Elapsed),
		Status: statusOf(0, http.StatusOK, d.Err), Trace: traceOf(ev.GetTraceparent()),
	}
	a.Message = ev.GetType() + " of " + ev.GetClass()
	if ev.GetObject() != "" { // a schedule of the class has none
		a.Message += "/" + ev.GetObject()
	}
	if ev.GetKey() != "" {
		a.Message += " " + ev.GetKey()
	}
	switch {
	case d.Dropped:
		a.Status = 0
		a.Message += ": nobody subscribes to it, so it was dropped"
	case to.GetSink() != "":
		a.Message += ", to sink " + eventing.Redact(to.GetSink())
	}
	if d.Err != nil {
		a.Message += ": " + firstLine(d.Err.Error())
	}
	a.Message = clip(a.Message)
	l.Add(a)
}

// traceOf returns the id of the trace in a W3C traceparent, or "".
func traceOf(parent string) string {
	if parts := strings.Split(parent, "-"); len(parts) >= 4 {
		return parts[1]
	}
	return ""
}
