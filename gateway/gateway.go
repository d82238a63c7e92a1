// Package gateway is the HTTP interface of the platform. It provides access to objects, entries,
// calls and events over REST, in JSON and protobuf, with the paths and messages of OaaS-RS.
//
// Guarantee: every request gets exactly one response within its deadline. Client errors have a
// stable code and change nothing. The size of bodies and headers and the number of concurrent
// requests are limited. A panic in a handler results in a response with status 500 and a log
// record. When the gateway stops, it first completes running requests.
//
// The gateway is stateless: it translates requests for the Grid, which does the work.
package gateway

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/internal/mux"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Grid is the interface of the object data grid that the gateway uses. The IDs in targets are
// unchanged client input; errors are values of package fault.
type Grid interface {
	Objects
	Calls
	Timers
	History
	Events
	Streams

	Classes() []odgm.Class
	Class(name string) (odgm.Class, error)
	Resolve(t odgm.Target) (object.Ref, error)
	// Ready returns nil while the grid is open.
	Ready() error
}

// Objects reads and writes objects.
type Objects interface {
	odgm.Reads
	Write(ctx context.Context, t odgm.Target, change object.Change, opt odgm.WriteOptions) (odgm.Written, error)
	Delete(ctx context.Context, t odgm.Target, expect object.Expect, opt odgm.WriteOptions) (odgm.Written, error)
}

// Calls runs methods and functions.
type Calls interface {
	Invoke(ctx context.Context, c call.Call, t odgm.Target) (call.Answer, error)
	InvokeAsync(ctx context.Context, c call.Call, t odgm.Target) (*record.Invocation, error)
	Invocation(ctx context.Context, class string, partition int, id string, wait bool) (*record.Invocation, error)
	Cancel(ctx context.Context, class string, partition int, id string) (*record.Invocation, error)
	Bulks(ctx context.Context, class string) ([]*record.Invocation, error)
	BulkCalls(ctx context.Context, class, bulk string, state record.InvocationState, cursor string, limit int) ([]*record.Invocation, string, error)
	PendingCalls(ctx context.Context, t odgm.Target, cursor string, limit int) ([]*record.Invocation, string, error)
	CallStats(ctx context.Context, class string) ([]call.Stats, error)
}

// Timers reads, sets and cancels timers of objects, and reads the schedules of classes.
type Timers interface {
	Timers(ctx context.Context, t odgm.Target, name string) ([]*record.NamedTimer, error)
	SetTimer(ctx context.Context, t odgm.Target, timer function.Timer, opt odgm.WriteOptions) (set *record.NamedTimer, existed bool, err error)
}

// History reads what objects were, and brings it back.
type History interface {
	Past(ctx context.Context, t odgm.Target, at object.Moment, sel object.Selector) (object.Object, object.Ref, error)
	History(ctx context.Context, t odgm.Target, page object.HistoryPage) (changes []*record.Change, next int64, err error)
	Series(ctx context.Context, t odgm.Target, key string, since int64, interval time.Duration) (object.Series, error)
	Revert(ctx context.Context, t odgm.Target, at object.Moment, sel object.Selector, expect object.Expect, opt odgm.WriteOptions) (odgm.Written, error)
}

// Events dispatches events and manages dead letters, which are events that could not be delivered.
type Events interface {
	Dispatch(ctx context.Context, ev event.Event, to odgm.Subscribers) (odgm.Dispatched, error)
	DeadLetters(ctx context.Context, class string, partition int, after uint64, limit int) ([]*record.Event, error)
	Stats(ctx context.Context) ([]odgm.ShardStats, error)
	Replay(ctx context.Context, class string, partition int, seqs []uint64, all, drop bool) (int, error)
}

// Streams provides streams of changes.
type Streams interface {
	Subscribe(ctx context.Context, filter odgm.StreamFilter, from odgm.Position) (*odgm.Stream, error)
	Live(ctx context.Context, filter odgm.StreamFilter, where string, from odgm.Position) (*odgm.Live, error)
}

var _ Grid = (*odgm.Grid)(nil)

// Options are the optional dependencies of a gateway. The zero value is valid: it means no log, no
// exported metrics and no additional routes.
type Options struct {
	Logger *slog.Logger
	// Registry collects the metrics of the gateway and is served at /metrics.
	Registry *prometheus.Registry
	// Entrance recognizes the callers of all requests but those of free routes: health checks and
	// metrics. Nil means that nobody needs a credential.
	Entrance auth.Entrance
	// Mount adds further routes, with paths as in [mux.Route]. They are counted, traced and
	// protected from panics as the gateway's own, but are neither bounded in number nor in time,
	// and get no CORS headers. Those whose handler is no [mux.Open] need a credential.
	Mount func(handle func(method, path string, h http.Handler))
	// Damage, if set, returns an error that says which data of the grid is damaged. A grid is ready
	// nevertheless, but the answer of /readyz has it.
	Damage func() error
	// Activity returns the log of what happens on the platform, which grows until ctx is done if follow
	// is set. The error says why the caller may not see it. Nil means that the route is missing, or one
	// of Mount.
	Activity func(ctx context.Context, follow bool) (*activity.Log, error)
}

// Gateway serves the routes of this package. Use New to create one.
type Gateway struct {
	grid     Grid
	entrance auth.Entrance
	cfg      Config
	log      *slog.Logger
	routes   mux.Mux
	// handler has the routes, or what Front put in front of them.
	handler http.Handler
	metrics *metrics
	// tracer is nil if tracing is disabled.
	tracer   trace.Tracer
	inFlight atomic.Int64
	slots    *odgm.Slots
	// bytes that count towards MaxInFlightBytes
	bodies  *odgm.Memory
	streams streams
	// servesPages is set once a function has answered with a web page.
	servesPages atomic.Bool
	damage      func() error // see Options.Damage
	activity    func(ctx context.Context, follow bool) (*activity.Log, error)
	// stopping is cancelled when Serve begins to drain.
	stopping context.Context
	stop     context.CancelFunc
}

const instrumentation = "github.com/hpcclab/oaas-go/gateway"

// New returns a gateway for grid. It returns an error if the configuration is invalid or the
// registry already contains metrics with the same names.
func New(grid Grid, cfg Config, opt Options) (*Gateway, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}
	g := &Gateway{grid: grid, entrance: opt.Entrance, cfg: cfg, log: opt.Logger, slots: odgm.NewSlots(cfg.MaxInFlight), bodies: odgm.NewMemory(cfg.MaxInFlightBytes), damage: opt.Damage, activity: opt.Activity}
	if g.log == nil {
		g.log = slog.New(slog.DiscardHandler)
	}
	if opt.Registry == nil {
		opt.Registry = prometheus.NewRegistry()
	}
	var err error
	if g.metrics, err = newMetrics(opt.Registry); err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}
	if err := g.streams.open(opt.Registry); err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}
	if provider := otel.GetTracerProvider(); !isNoop(provider) {
		g.tracer = provider.Tracer(instrumentation)
	}
	g.stopping, g.stop = context.WithCancel(context.Background())
	g.handler = &g.routes
	g.addRoutes(promhttp.HandlerFor(opt.Registry, promhttp.HandlerOpts{}))
	if opt.Mount != nil {
		opt.Mount(g.mount)
	}
	return g, nil
}

// isNoop reports whether the provider discards all spans, so that the gateway need not create them.
func isNoop(p trace.TracerProvider) bool {
	_, off := p.(noop.TracerProvider)
	return off
}

// Handler returns the gateway as an http.Handler, for use in another server.
func (g *Gateway) Handler() http.Handler { return g.handler }

// Front wraps a handler around the handler of the gateway, which wrap receives as next. It is meant
// for protocols that share the port but have no routes, such as gRPC. It must be called before
// Handler and Serve.
func (g *Gateway) Front(wrap func(next http.Handler) http.Handler) { g.handler = wrap(g.handler) }

// Routes lists the gateway's own routes, and those that Options.Mount added.
func (g *Gateway) Routes() []mux.Route { return g.routes.Routes() }

// Stopping returns a channel that is closed when the gateway begins to drain. Handlers of long
// streams must end then.
func (g *Gateway) Stopping() <-chan struct{} { return g.stopping.Done() }
