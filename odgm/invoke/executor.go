// Package invoke runs calls. It waits until the mailbox admits a method, sends the state that the
// method declares to the function, checks the reply and applies it in one commit. Asynchronous
// calls are stored on disk and run by the same code.
//
// Guarantee: a call applies all changes of its reply or none. No part of a reply is visible before
// its commit. A reply that is late, incomplete or violates the contract is discarded. A call that
// is repeated with its idempotency key is committed once. See ../DESIGN.md, sections 3 to 5.
package invoke

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/container"
	"github.com/hpcclab/oaas-go/odgm/mailbox"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// Defaults of the configuration, and of methods that set no timeout.
const (
	DefaultMaxReply = 16 << 20
	DefaultTimeout  = 30 * time.Second
)

// Shard is the part of an object's shard that calls use.
type Shard interface {
	Do(ctx context.Context, cmd *record.Command) (shard.Result, error)
	Object(ctx context.Context, id string, sel object.Selector) (object.Object, error)
	StoredResult(ctx context.Context, objectID, method, key string) (*record.StoredResult, error)
	// EarlierCalls returns the number of calls under the key whose results have expired.
	EarlierCalls(ctx context.Context, objectID, method, key string) (uint32, error)
	// Wants reports whether a trigger waits for this end of the method, so that it must be
	// committed.
	Wants(objectID, method string, end oprc.EventType) bool
	// AwaitsCall reports whether a timer still waits for the event that makes a call. It belongs to
	// an object, or to the class if the id is empty.
	AwaitsCall(ctx context.Context, objectID, timer string, event uint64) (bool, error)
}

var _ Shard = (*shard.Shard)(nil)

// Config configures an executor.
type Config struct {
	// Boxes are the mailboxes of the process, shared with everything else that changes objects.
	Boxes  *mailbox.Boxes
	Logger *slog.Logger
	// Registerer registers the metrics; nil for none.
	Registerer prometheus.Registerer
	// MaxReply is the maximum size of a function's answer in bytes; 0 means DefaultMaxReply.
	MaxReply int
	// CheckTimer returns an error if a timer cannot call a method of a class; nil means that all
	// can be called.
	CheckTimer func(class, method string) error
	// Filter compiles the rule of a call for the objects of a class; nil means that their entries
	// have no types.
	Filter func(class, rule string) (*condition.Filter, error)
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	// NewID returns a new id for a call, which must be unique and hard to guess; nil means NewID of
	// this package.
	NewID func() string
	// Secret is the key for the proofs of calls. Processes with the same secret accept each other's
	// proofs; nil means a random secret.
	Secret []byte
	// Backoff returns the pause before attempt n of a call; the first pause is before attempt 2.
	// nil means 100 ms doubling to 5 s, with jitter.
	Backoff func(attempt int) time.Duration
}

// Executor runs calls. It is safe for concurrent use.
type Executor struct {
	cfg     Config
	metrics *metrics
	tracer  trace.Tracer
	peers   peers
	once    once
	key     Key      // for the proofs of this process's calls
	hops    sync.Map // of the running calls that have some, by their tokens
}

// New returns an executor.
func New(cfg Config) *Executor {
	if cfg.Boxes == nil {
		cfg.Boxes = mailbox.New(mailbox.Config{Registerer: cfg.Registerer})
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.MaxReply <= 0 {
		cfg.MaxReply = DefaultMaxReply
	}
	if cfg.CheckTimer == nil {
		cfg.CheckTimer = func(string, string) error { return nil }
	}
	if cfg.Filter == nil {
		cfg.Filter = func(_, rule string) (*condition.Filter, error) { return condition.CompileFilter(rule, nil) }
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.NewID == nil {
		cfg.NewID = NewID
	}
	if cfg.Backoff == nil {
		cfg.Backoff = backoff
	}
	x := &Executor{cfg: cfg, metrics: newMetrics(cfg.Registerer), tracer: otel.Tracer("github.com/hpcclab/oaas-go/odgm/invoke")}
	if len(cfg.Secret) > 0 {
		x.key = NewKey(cfg.Secret)
	} else {
		_, _ = rand.Read(x.key[:]) // never fails
	}
	return x
}

// Invoke runs one call and returns its answer. Sh is the shard that holds the object; for a
// stateless function it may be nil.
//
// Every error is an *fault.Error. After an error, the call itself has changed nothing. Calls that
// the function made in the meantime and writes of a function container are independent and remain.
// Idempotency keys are for methods that may change something: a readonly method or a stateless
// function simply runs again.
func (x *Executor) Invoke(ctx context.Context, sh Shard, m call.Method, c call.Call) (call.Answer, error) {
	begun := time.Now()
	m = m.To(c.Ref)
	if c.ID == "" {
		c.ID = x.cfg.NewID()
	}
	switch {
	case m.Timeout > 0:
	case m.Container:
		m.Timeout = container.DefaultTimeout
	default:
		m.Timeout = DefaultTimeout
	}
	answer, err := x.run(ctx, sh, m, c)
	return answer, x.Count(&c, begun, err)
}

// Count adds a call that has ended to the metrics. It returns err as an *fault.Error.
func (x *Executor) Count(c *call.Call, begun time.Time, err error) error {
	outcome := outcomeOK
	if err != nil {
		failure := fault.From(err)
		outcome, err = string(failure.Code), failure
	}
	x.metrics.call(c.Ref.Class, c.Method, outcome, time.Since(begun))
	return err
}

// run waits until the call is admitted, runs it, and records its failure if it fails.
func (x *Executor) run(ctx context.Context, sh Shard, m call.Method, c call.Call) (answer call.Answer, err error) {
	r := &running{Executor: x, shard: sh, method: m, call: c, token: x.cfg.NewID()}
	if err := r.enter(ctx); err != nil {
		return call.Answer{}, err
	}
	defer func() {
		if answer.Body != nil {
			answer.Body = closing{answer.Body, r.turn.Done}
		} else {
			r.turn.Done()
		}
	}()
	if c.Hops > 0 {
		x.hops.Store(r.token, c.Hops)
		defer x.hops.Delete(r.token)
	}
	wanted := true
	if by := c.Timer; by != nil {
		owner := c.Ref.ID
		if by.Schedule {
			owner = ""
		}
		wanted, err = sh.AwaitsCall(ctx, owner, by.Name, by.Event)
	}
	switch {
	case err != nil || !wanted:
	case m.Container:
		answer, err = r.onContainer(ctx)
	case m.Stateless:
		answer, err = r.stateless(ctx)
	default:
		answer, err = r.onObject(ctx)
	}
	if err != nil {
		r.recordFailure(ctx, fault.From(err))
	}
	return answer, err
}

// running is a call that has been admitted.
type running struct {
	*Executor
	shard  Shard
	method call.Method
	call   call.Call
	turn   *mailbox.Turn
	// token identifies the attempt in the chains of the calls that the function makes.
	token string
	// earlier is the number of calls under the same idempotency key whose results have expired.
	earlier uint32
}

// enter waits for the turn of the object. Readonly methods, stateless functions and function
// containers do not wait.
func (r *running) enter(ctx context.Context) (err error) {
	c := &r.call
	if r.method.Stateless || r.method.ReadOnly || r.method.Container {
		r.turn, err = r.cfg.Boxes.Beside(c.Ref, c.Method, r.token, c.Chain)
		return err
	}
	ctx, span := r.span(ctx, "mailbox", trace.SpanKindInternal)
	r.turn, err = r.cfg.Boxes.Run(ctx, c.Ref, c.Method, r.token, c.Chain)
	endSpan(span, err)
	return err
}

// hop returns this attempt as a hop for call chains. Its proof ends with the time that the function
// has.
func (r *running) hop(ctx context.Context) call.Hop {
	deadline, _ := ctx.Deadline() // every attempt has one
	return r.proven(call.Hop{Ref: r.call.Ref, Method: r.call.Method, Call: r.token, Until: deadline.Add(clockSlack).Unix()})
}

// countsAsFailure reports whether an error fires the triggers for failed methods: the method ran
// and failed.
func countsAsFailure(code fault.Code) bool {
	switch code {
	case fault.FunctionError, fault.BadReply, fault.FunctionUnavailable, fault.DeadlineExceeded, fault.Conflict, fault.Cancelled,
		fault.LoopDetected, fault.TooLarge:
		return true
	}
	return false
}

// recordFailure fires the triggers for the method's failure, within its turn. For asynchronous
// calls, Async records the failure, because only Async knows whether the call will run again.
func (r *running) recordFailure(ctx context.Context, failure *fault.Error) {
	c := &r.call
	if c.Invocation != "" || r.shard == nil || !countsAsFailure(failure.Code) {
		return
	}
	ctx = context.WithoutCancel(ctx) // the failure itself may be that the context is done
	if !r.shard.Wants(c.Ref.ID, c.Method, oprc.EventType_EVENT_TYPE_FUNC_ERROR) {
		return
	}
	if _, err := r.shard.Do(ctx, failedCommand(ctx, c, failure)); err != nil {
		r.cfg.Logger.WarnContext(ctx, "triggers for the failure of a method are lost", "object", c.Ref.String(), "method", c.Method, "call", c.ID,
			"failure", failure.Message, "err", err)
	}
}

// failedCommand returns the command that records the failure of a call.
func failedCommand(ctx context.Context, c *call.Call, failure *fault.Error) *record.Command {
	return &record.Command{Body: &record.Command_Failed{Failed: &record.Failed{
		Object: c.Ref.ID, Method: c.Method, Invocation: c.Invocation, Depth: c.Depth, Hops: c.Hops, Traceparent: traceparent(ctx),
		Failure: &record.Failure{
			Code: string(failure.Code), Message: storable(failure.Message), Status: int32(failure.Status), Body: failure.Body,
			ContentType: storable(failure.ContentType),
		},
	}}}
}

// storable returns a text from outside, such as the value of a header, in a form that can be stored
// in records, which only accept valid UTF-8.
func storable(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

func (r *running) span(ctx context.Context, name string, kind trace.SpanKind) (context.Context, trace.Span) {
	if _, off := otel.GetTracerProvider().(noop.TracerProvider); off {
		return ctx, noop.Span{} // ctx keeps the trace of the caller, which is passed on
	}
	ctx, span := r.tracer.Start(ctx, name, trace.WithSpanKind(kind))
	if span.IsRecording() {
		c := &r.call
		span.SetAttributes(
			attribute.String("oaas.class", c.Ref.Class), attribute.Int("oaas.partition", int(c.Ref.Partition)),
			attribute.String("oaas.object", c.Ref.ID), attribute.String("oaas.method", c.Method), attribute.String("oaas.call", c.ID))
	}
	return ctx, span
}

func endSpan(span trace.Span, err error) {
	if err != nil && span.IsRecording() {
		span.SetStatus(codes.Error, err.Error())
		span.SetAttributes(attribute.String("oaas.code", string(fault.CodeOf(err))))
	}
	span.End()
}

// traceparent returns the W3C traceparent of the trace in ctx, or "".
func traceparent(ctx context.Context) string {
	parent, _ := traceContext(ctx)
	return parent
}

// traceContext returns the W3C traceparent and tracestate of the trace in ctx, or two empty
// strings.
func traceContext(ctx context.Context) (parent, state string) {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return "", ""
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier.Get("traceparent"), carrier.Get("tracestate")
}

// withTraceparent returns a context that continues the trace of a W3C traceparent.
func withTraceparent(ctx context.Context, parent string) context.Context {
	if parent == "" {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": parent})
}
