package rpc

import (
	"context"
	"log/slog"
	"runtime/debug"
	"strings"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	otelcodes "go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/message"
)

// guard wraps all calls: it recognizes callers, records metrics and traces, limits concurrency,
// recovers from panics, and converts errors to gRPC statuses.
type guard struct {
	log      *slog.Logger
	metrics  *metrics
	entrance auth.Entrance // may be nil
	slots    *odgm.Slots
	memory   *memory
	timeout  time.Duration
	// tracer is nil if tracing is disabled.
	tracer trace.Tracer
}

const instrumentation = "github.com/hpcclab/oaas-go/gateway/rpc"

func newGuard(cfg *Config) (*guard, error) {
	m, err := newMetrics(cfg.Registerer)
	if err != nil {
		return nil, err
	}
	g := &guard{log: cfg.Logger, metrics: m, entrance: cfg.Entrance, slots: odgm.NewSlots(cfg.MaxInFlight),
		memory: &memory{odgm.NewMemory(cfg.MaxInFlightBytes)}, timeout: cfg.Timeout}
	if provider := otel.GetTracerProvider(); !isNoop(provider) {
		g.tracer = provider.Tracer(instrumentation)
	}
	return g, nil
}

func isNoop(p trace.TracerProvider) bool {
	_, off := p.(noop.TracerProvider)
	return off
}

// own reports whether a method belongs to a service of the platform. The health and reflection
// services are exempt from timeouts, because tools may watch them indefinitely.
func own(method string) bool { return strings.HasPrefix(method, "/oprc.") }

// tap sets a timeout for calls whose clients set none. It starts with the headers, so that it also
// ends calls of clients that never send their message. The timer is released with the stream, whose
// context is the parent.
func (g *guard) tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	if _, limited := ctx.Deadline(); limited || !own(info.FullMethodName) {
		return ctx, nil
	}
	limited, cancel := context.WithTimeout(ctx, g.timeout)
	context.AfterFunc(ctx, cancel)
	return limited, nil
}

// unary wraps unary calls.
func (g *guard) unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (response any, err error) {
	x := &exchange{guard: g, method: info.FullMethod, began: time.Now()}
	defer func() {
		if err = x.finish(recover(), err); err != nil {
			response = nil
		}
	}()
	ctx, err = x.begin(ctx, request)
	if err != nil {
		return nil, err
	}
	return handle(ctx, request)
}

// stream wraps streaming calls.
func (g *guard) stream(server any, s grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) (err error) {
	x := &exchange{guard: g, method: info.FullMethod, began: time.Now()}
	defer func() { err = x.finish(recover(), err) }()
	ctx, err := x.begin(s.Context(), nil)
	if err != nil {
		return err
	}
	own := &ownStream{ServerStream: s, ctx: ctx, memory: g.memory}
	defer own.release()
	return handle(server, own)
}

// ownStream is a stream with the context of its exchange. It holds the memory for its messages until
// it is released.
type ownStream struct {
	grpc.ServerStream
	ctx      context.Context
	memory   *memory
	received []*incoming
}

// RecvMsg receives a message.
func (s *ownStream) RecvMsg(message any) error {
	in, err := s.memory.receive(message, s.ServerStream.RecvMsg)
	if in.held > 0 {
		s.received = append(s.received, in)
	}
	return err
}

func (s *ownStream) release() {
	for _, in := range s.received {
		in.release()
	}
}

// Context returns the context of the exchange.
func (s *ownStream) Context() context.Context { return s.ctx }

// exchange is a single call. It records the call's metrics and span.
type exchange struct {
	*guard
	method  string
	span    trace.Span
	began   time.Time
	user    odgm.SlotUser
	hasSlot bool
}

// userOf returns what a call is counted by.
func userOf(request any) (user odgm.SlotUser) {
	if r, ok := request.(interface{ GetClsId() string }); ok {
		user.Class = r.GetClsId()
	}
	if r, ok := request.(interface{ GetFnId() string }); ok {
		user.Method = r.GetFnId()
	}
	return user
}

var propagator = propagation.TraceContext{}

// withOptions is implemented by requests whose options can contain a trace context, as clients of
// OaaS-RS send it.
type withOptions interface{ GetOptions() map[string]string }

// begin continues the trace of the client, starts a span if tracing is enabled, and recognizes the
// caller. It returns an error for a credential that is missing or does not hold, and if there are
// too many concurrent calls.
func (x *exchange) begin(ctx context.Context, request any) (context.Context, error) {
	if given := metadata.ValueFromIncomingContext(ctx, "traceparent"); len(given) > 0 {
		// This is only called if there is a trace, because it copies the metadata.
		md, _ := metadata.FromIncomingContext(ctx)
		ctx = propagator.Extract(ctx, carrier(md))
	} else if r, ok := request.(withOptions); ok && r.GetOptions()["traceparent"] != "" {
		ctx = propagator.Extract(ctx, propagation.MapCarrier(r.GetOptions()))
	}
	if x.tracer != nil {
		ctx, x.span = x.tracer.Start(ctx, strings.TrimPrefix(x.method, "/"), trace.WithSpanKind(trace.SpanKindServer))
		if x.span.IsRecording() {
			service, method, _ := strings.Cut(strings.TrimPrefix(x.method, "/"), "/")
			x.span.SetAttributes(
				attribute.String("rpc.system", "grpc"), attribute.String("rpc.service", service), attribute.String("rpc.method", method))
		}
	}
	ctx, err := x.recognize(ctx)
	if err != nil {
		return ctx, err
	}
	x.user = userOf(request)
	if x.hasSlot = own(x.method) && x.slots.Enter(x.user); !x.hasSlot && own(x.method) {
		busy := fault.New(fault.Busy, "%d calls are running, which is the limit", x.slots.Limit())
		busy.RetryAfter = time.Second
		return ctx, busy
	}
	return ctx, nil
}

// recognize returns a context with the caller.
func (x *exchange) recognize(ctx context.Context) (context.Context, error) {
	if x.entrance == nil || !own(x.method) {
		return ctx, nil
	}
	ctx = auth.Through(ctx, "grpc")
	if from, ok := peer.FromContext(ctx); ok {
		ctx = auth.At(ctx, from.Addr)
	}
	header, credential := headerOf(ctx), ""
	if value := header("authorization"); value != "" {
		credential = auth.OfHeader(value)
	}
	ctx, err := auth.Recognize(ctx, x.entrance, credential, header(message.HeaderChain), false)
	if c := auth.From(ctx); err == nil && !c.Known() && !c.HasRole() {
		err = x.entrance.Refuse(ctx, fault.New(fault.Unauthenticated, "this platform is protected: send a token in the metadata authorization: Bearer TOKEN; "+
			"oaas login gets one for you, and oaas token create makes one for a program"))
	}
	return ctx, err
}

// finish completes the exchange, even if the handler panicked, and returns the error for the
// client.
func (x *exchange) finish(panicked any, err error) error {
	if x.hasSlot {
		x.slots.Leave(x.user)
	}
	if panicked != nil {
		x.log.Error("handler panicked", "method", x.method, "panic", panicked, "stack", string(debug.Stack()))
		err = fault.New(fault.Internal, "internal error; see the log of the platform")
	}
	told := toStatus(err)
	code := status.Code(told)
	took := time.Since(x.began)
	if code == codes.Internal && panicked == nil {
		x.log.Error("call failed", "method", x.method, "error", err)
	}
	x.metrics.done(x.method, code, took)
	x.endSpan(code)
	if x.log.Enabled(context.Background(), slog.LevelDebug) {
		x.log.Debug("call", "method", x.method, "code", code.String(), "took", took)
	}
	return told
}

func (x *exchange) endSpan(code codes.Code) {
	if x.span == nil {
		return
	}
	if x.span.IsRecording() {
		x.span.SetAttributes(attribute.Int("rpc.grpc.status_code", int(code)))
		switch code {
		// server errors according to the conventions of OpenTelemetry
		case codes.Unknown, codes.DeadlineExceeded, codes.Unimplemented, codes.Internal, codes.Unavailable, codes.DataLoss:
			x.span.SetStatus(otelcodes.Error, code.String())
		}
	}
	x.span.End()
}

// carrier reads the trace context from gRPC metadata.
type carrier metadata.MD

// Get returns the value of a key, or "".
func (c carrier) Get(key string) string { return first(metadata.MD(c), key) }

// Set sets the value of a key.
func (c carrier) Set(key, value string) { c[key] = []string{value} }

// Keys returns all keys.
func (c carrier) Keys() []string {
	keys := make([]string, 0, len(c))
	for key := range c {
		keys = append(keys, key)
	}
	return keys
}
