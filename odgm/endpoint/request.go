package endpoint

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strconv"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/message"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// request is a query that is being processed.
type request struct {
	e     *Endpoint
	class *class // nil for capabilities
	query *zenoh.Query
	key   keys.Key
	// attachment is the decoded attachment; nil if there is none in the platform's format.
	attachment map[string]string
	plain      bool // the key is a plain address
	busy       bool // the limit of concurrent calls is reached
}

// refusal is an error with the text of OaaS-RS.
type refusal struct {
	text string
	err  error
}

func (r *refusal) Error() string { return r.text }
func (r *refusal) Unwrap() error { return r.err }

// refuse returns a refusal that wraps err, its cause.
func refuse(text string, err error) error { return &refusal{text, err} }

// operations maps kinds of keys to the operation names in metrics and traces.
var operations = map[keys.Kind]string{
	keys.Object: "get", keys.Objects: "get", keys.Set: "set", keys.BatchSet: "batch-set", keys.Entry: "entry", keys.ListObjects: "list-objects",
	keys.Invoke: "invoke", keys.InvokeAsync: "invoke-async", keys.Result: "result", keys.Capabilities: "capabilities",
}

// queryHandler returns the handler of a queryable for keys of one kind.
func (e *Endpoint) queryHandler(c *class, kind keys.Kind) func(*zenoh.Query) {
	mayWait := false
	switch kind {
	case keys.Set, keys.BatchSet, keys.Invoke, keys.Result:
		mayWait = true
	}
	return func(q *zenoh.Query) {
		key := keys.Parse(q.KeyExpr().String())
		if key.Kind != kind && (kind != keys.Object || key.Kind != keys.ListObjects) {
			// wildcards that match by chance: the query does not name anything of this endpoint
			return
		}
		e.admit(&request{e: e, class: c, query: q, key: key}, mayWait)
	}
}

// admit has a request served. At the limit, a read waits for a running read to finish and delays
// the queries behind it; running reads always finish by themselves. Operations that may wait for a
// running method are refused at the limit, because that method may itself send queries here before
// it finishes.
func (e *Endpoint) admit(r *request, mayWait bool) {
	places := e.requests
	if mayWait {
		places = e.calls
	}
	r.query.Hold()
	select {
	case places <- struct{}{}:
	default:
		if mayWait {
			r.busy = true
			r.serve()
			return
		}
		if !e.wait(r.query) {
			r.query.Drop()
			return
		}
	}
	if !e.begin(func() { defer func() { <-places }(); r.serve() }) {
		<-places
		r.query.Drop()
	}
}

// wait waits until another read can run. It returns false if the client has given up or the
// endpoint closes.
func (e *Endpoint) wait(q *zenoh.Query) bool {
	select {
	case e.requests <- struct{}{}:
		return true
	case <-q.Context().Done():
	case <-e.ctx.Done():
	}
	return false
}

// serve processes the query and sends the answer.
func (r *request) serve() {
	defer r.query.Drop()
	began := time.Now()
	operation := operations[r.key.Kind]
	if r.plain {
		operation = r.plainOperation()
	}
	r.attachment = besideOf(r.query.Attachment())
	ctx, cancel := context.WithCancel(r.query.Context())
	defer cancel()
	defer context.AfterFunc(r.e.ctx, cancel)()
	ctx, span := r.e.span(ctx, r.attachment, operation, r.query.KeyExpr())
	var err error
	defer func() {
		if p := recover(); p != nil {
			r.e.log.Error("handler panicked", "key", r.query.KeyExpr(), "panic", p, "stack", string(debug.Stack()))
			err = fault.New(fault.Internal, "internal error; see the log of the platform")
		}
		if err != nil {
			r.fail(ctx, err)
		}
		r.e.metrics.done(operation, err, time.Since(began))
		endSpan(span, err)
	}()
	if ctx, err = r.e.recognize(ctx, r.query.User(), r.attachment); err == nil {
		err = r.answer(ctx)
	}
}

func (r *request) answer(ctx context.Context) error {
	if r.busy {
		return r.refuseBusy(ctx)
	}
	if r.plain {
		return r.answerPlain(ctx)
	}
	switch r.key.Kind {
	case keys.Object, keys.Objects:
		return r.get(ctx)
	case keys.Set:
		return r.set(ctx)
	case keys.BatchSet:
		return r.batchSet(ctx)
	case keys.Entry:
		return r.entry(ctx)
	case keys.ListObjects:
		return r.listObjects(ctx)
	case keys.Invoke:
		return r.invoke(ctx)
	case keys.Result:
		return r.result(ctx)
	default:
		return r.capabilities(ctx)
	}
}

// refuseBusy returns the error for the reached limit, or sends it as an InvocationResponse if the
// query is a call.
func (r *request) refuseBusy(ctx context.Context) error {
	err := &fault.Error{
		Code: fault.Busy, Message: fmt.Sprintf("%d calls and writes are running in this process, which is the limit", cap(r.e.calls)), RetryAfter: time.Second,
	}
	if r.key.Kind == keys.Invoke {
		return r.reply(ctx, responseOf(nil, err), codeOf(err))
	}
	return err
}

// errReply marks an answer that could not be sent. The error appears only in metrics and traces.
var errReply = errors.New("reply")

// reply sends an answer. If the query has an attachment in the platform's format, the answer has
// one too, with the values in known.
func (r *request) reply(ctx context.Context, m proto.Message, known map[string]string) error {
	payload, err := proto.MarshalOptions{}.MarshalAppend([]byte{}, m)
	if err != nil {
		return fault.Wrap(fault.Internal, err, "encode the answer")
	}
	return r.send(ctx, r.key, payload, known)
}

// send sends an answer with the key of the query, or with the concrete key k if the query's key has
// wildcards.
func (r *request) send(ctx context.Context, k keys.Key, payload []byte, known map[string]string) error {
	key := r.query.KeyExpr()
	if key.IsWild() {
		if r.class != nil {
			k.Class = r.class.name
		}
		if made, err := zenoh.NewKeyExpr(k.String()); err == nil && made.Intersects(key) {
			key = made
		}
	}
	var o *zenoh.ReplyOptions
	if r.attachment != nil && known != nil {
		o = &zenoh.ReplyOptions{Attachment: keys.EncodeAttachment(known)}
	}
	if err := r.query.Reply(ctx, key, payload, o); err != nil {
		return errors.Join(errReply, err)
	}
	return nil
}

// fail sends an error. An error reply has no attachment, so clients that use attachments get the
// code in the encoding.
func (r *request) fail(ctx context.Context, err error) {
	if errors.Is(err, errReply) {
		r.e.log.Debug("response not sent", "key", r.query.KeyExpr(), "error", err)
		return
	}
	code := fault.CodeOf(err)
	if code == fault.Internal {
		r.e.log.Error("query failed", "key", r.query.KeyExpr(), "error", err, "cause", errors.Unwrap(err))
	}
	var o *zenoh.ReplyErrOptions
	if r.attachment != nil {
		o = &zenoh.ReplyErrOptions{Encoding: zenoh.EncodingZenohString.WithSchema(string(code))}
	}
	if err := r.query.ReplyErr(context.WithoutCancel(ctx), []byte(err.Error()), o); err != nil {
		r.e.log.Debug("error not sent", "key", r.query.KeyExpr(), "error", err)
	}
}

var errInvalidID = fault.New(fault.InvalidObjectID, "invalid object id")

// target returns the object that a key names. A wildcard as the partition selects the partition of
// the id.
func (c *class) target(k keys.Key) (t odgm.Target, err error) {
	t = odgm.Target{Class: c.name}
	if k.Object != "" {
		if t.ID, err = object.NormalizeID(k.Object); err != nil {
			return t, errInvalidID
		}
	}
	if k.Partition == keys.Any {
		t.Partition = odgm.AnyPartition
		return t, nil
	}
	n, err := strconv.ParseUint(k.Partition, 10, 32)
	if err != nil {
		return t, fault.New(fault.NoPartition, "class %s has no partition %q: partitions are numbered from 0", c.name, message.Shortened(k.Partition))
	}
	t.Partition, err = message.Partition(c.name, int64(n))
	return t, err
}

// at sets the partition in the key, for an answer to a query that left it open.
func (r *request) at(partition uint32) {
	r.key.Partition = strconv.FormatUint(uint64(partition), 10)
}

// tracerIfOn returns the tracer of endpoints, or nil if tracing is off, because unrecorded spans
// have a cost too.
func tracerIfOn() trace.Tracer {
	if _, off := otel.GetTracerProvider().(noop.TracerProvider); off {
		return nil
	}
	return otel.Tracer("github.com/hpcclab/oaas-go/odgm/endpoint")
}

var propagator = propagation.TraceContext{}

// span continues the trace in the attachment of a message. If tracing is on, it also starts the
// span of the request.
func (e *Endpoint) span(ctx context.Context, beside map[string]string, operation string, key zenoh.KeyExpr) (context.Context, trace.Span) {
	if beside[keys.Traceparent] != "" {
		ctx = propagator.Extract(ctx, propagation.MapCarrier(beside))
	}
	if e.tracer == nil {
		return ctx, nil
	}
	ctx, span := e.tracer.Start(ctx, "zenoh "+operation, trace.WithSpanKind(trace.SpanKindServer))
	if span.IsRecording() {
		span.SetAttributes(messagingAttributes(key)...)
	}
	return ctx, span
}

func endSpan(span trace.Span, err error) {
	if span == nil {
		return
	}
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
	}
	span.End()
}
