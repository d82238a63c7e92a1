// Package endpoint serves a grid on a Zenoh session: with the plain addresses of objects (package
// odgm/device), and with the key space of OaaS-RS (package broker/keys) and both generations of its
// messages.
//
// Guarantee: declarations follow deployments. When a deployment returns, its classes answer
// queries, and before a class is undeployed all its declarations are removed. Each query gets an
// answer or an error message. A query never reaches a function that its key does not name, and no
// declaration of the endpoint receives queries that are meant for other nodes. The number of
// concurrent requests is limited: further reads wait, further calls and writes are refused. Writes
// and calls without an answer are processed in the order of their arrival, for each object. See
// DESIGN.md.
package endpoint

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Grid is the part of the object data grid that the endpoint uses. Errors are faults.
type Grid interface {
	Get(ctx context.Context, t odgm.Target, sel object.Selector) (object.Object, object.Ref, error)
	Entry(ctx context.Context, t odgm.Target, key string) (object.Entry, object.Meta, error)
	Write(ctx context.Context, t odgm.Target, change object.Change, opt odgm.WriteOptions) (odgm.Written, error)
	Delete(ctx context.Context, t odgm.Target, expect object.Expect, opt odgm.WriteOptions) (odgm.Written, error)
	ListObjects(ctx context.Context, class string, partition int, page object.Page) ([]object.Meta, []byte, error)
	ListEntries(ctx context.Context, t odgm.Target, page object.Page) ([]object.Entry, object.Meta, []byte, error)
	Invoke(ctx context.Context, c call.Call, t odgm.Target) (call.Answer, error)
	InvokeAsync(ctx context.Context, c call.Call, t odgm.Target) (*record.Invocation, error)
	Invocation(ctx context.Context, class string, partition int, id string, wait bool) (*record.Invocation, error)
	Subscribe(ctx context.Context, filter odgm.StreamFilter, from odgm.Position) (*odgm.Stream, error)
	Observe(fn func(name string, spec *odgm.Class)) (stop func())
}

var _ Grid = (*odgm.Grid)(nil)

// Config configures an endpoint. The zero value means the defaults.
type Config struct {
	// MaxRequests is the maximum number of concurrent reads; 0 means 64. Further reads wait in the
	// queues of the session.
	MaxRequests int
	// MaxCalls is the maximum number of concurrent calls and writes; 0 means 4096. Further ones get
	// BUSY instead of waiting: the running ones may wait for methods that themselves make calls and
	// writes here before they finish.
	MaxCalls int
	// PutTimeout limits a write without an answer; 0 means 30 s.
	PutTimeout time.Duration
	// Publish and Locality are the defaults for classes that do not set them: whether changes are
	// published on Zenoh, and for which subscribers (empty means remote).
	Publish  bool
	Locality string
	// Version is the version that capabilities report.
	Version string
	// Modules reports whether this process runs WebAssembly modules.
	Modules bool

	// Entrance, if not nil, recognizes who sends a request, for a grid that guards its objects; see
	// Guarded. Nil asks nobody.
	Entrance auth.Entrance

	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

func (c *Config) complete() error {
	if c.MaxRequests == 0 {
		c.MaxRequests = 64
	}
	if c.MaxCalls == 0 {
		c.MaxCalls = 4096
	}
	if c.PutTimeout == 0 {
		c.PutTimeout = 30 * time.Second
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.MaxRequests < 0 || c.MaxCalls < 0 || c.PutTimeout < 0 {
		return fmt.Errorf("%d requests, %d calls, %s for a put: must be positive", c.MaxRequests, c.MaxCalls, c.PutTimeout)
	}
	if _, err := localityOf(c.Locality); err != nil {
		return err
	}
	return nil
}

// Endpoint serves a grid. Its methods are safe for concurrent use.
type Endpoint struct {
	session  *zenoh.Session
	grid     Grid
	cfg      Config
	log      *slog.Logger
	metrics  *metrics
	tracer   trace.Tracer // nil if tracing is off
	requests chan struct{}
	calls    chan struct{}
	asked    chan struct{} // queries to devices
	lanes    *lanes
	answers  *lanes // for answers and presence of devices, which wait for no method
	observed func() // stops observing the grid
	// These are about publications of all classes: refused ones, and others whose keys are misspelt.
	complaints, misspelt complaints

	ctx  context.Context // cancelled when the endpoint closes
	stop context.CancelFunc
	work sync.WaitGroup

	mu           sync.Mutex // guards the fields below
	closed       bool
	classes      map[string]*class
	capabilities *zenoh.Queryable
}

// Open serves the grid on the session until Close. The session still belongs to the caller. Open
// returns an error if the configuration is invalid, if the registerer already has metrics of the
// same names, or if the session is closed.
func Open(ctx context.Context, session *zenoh.Session, grid Grid, cfg Config) (*Endpoint, error) {
	if err := cfg.complete(); err != nil {
		return nil, fmt.Errorf("open endpoint on Zenoh: %w", err)
	}
	m, err := newMetrics(cfg.Registerer)
	if err != nil {
		return nil, fmt.Errorf("open endpoint on Zenoh: %w", err)
	}
	e := &Endpoint{
		session: session, grid: grid, cfg: cfg, log: cfg.Logger, metrics: m, tracer: tracerIfOn(), classes: map[string]*class{},
		requests: make(chan struct{}, cfg.MaxRequests), calls: make(chan struct{}, cfg.MaxCalls), asked: make(chan struct{}, maxAsked),
	}
	e.ctx, e.stop = context.WithCancel(context.WithoutCancel(ctx))
	e.lanes, e.answers = newLanes(&e.work), newLanes(&e.work)
	key := zenoh.MustKeyExpr(keys.In(keys.Any, keys.Any).Capabilities(keys.Any).String())
	answer := zenoh.Closure[*zenoh.Query]{Call: e.queryHandler(nil, keys.Capabilities)}
	// The queryable is not complete: other nodes may have the requested shard, so the query must
	// reach all of them.
	if e.capabilities, err = session.DeclareQueryable(ctx, key, answer, nil); err != nil {
		e.stop()
		e.lanes.close()
		e.answers.close()
		e.work.Wait()
		return nil, fmt.Errorf("open endpoint on Zenoh: %w", err)
	}
	e.observed = grid.Observe(e.deployed)
	return e, nil
}

// Close removes all declarations, waits for running requests until ctx is done, and cancels the
// remaining ones. It returns when everything that the endpoint started has finished.
func (e *Endpoint) Close(ctx context.Context) error {
	e.observed()
	e.mu.Lock()
	if e.closed {
		e.mu.Unlock()
		return nil
	}
	e.closed = true
	classes := e.classes
	e.classes = nil
	e.mu.Unlock()
	errs := []error{e.capabilities.Undeclare(ctx)}
	for _, c := range classes {
		errs = append(errs, c.undeclare(ctx))
	}
	e.publishLast(ctx, classes)
	for _, c := range classes {
		c.events.end()
	}
	e.lanes.close()
	e.answers.close()
	done := make(chan struct{})
	go func() { // returns when the work is done
		e.work.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
		errs = append(errs, fmt.Errorf("close Zenoh endpoint: requests cut off: %w", context.Cause(ctx)))
	}
	e.stop()
	<-done
	return errors.Join(errs...)
}

// begin runs work that Close waits for. It returns false after Close.
func (e *Endpoint) begin(work func()) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return false
	}
	e.work.Go(work)
	return true
}

// deployed updates the declarations of a class to match its spec; a nil spec removes them.
func (e *Endpoint) deployed(name string, spec *odgm.Class) {
	e.mu.Lock()
	old, closed := e.classes[name], e.closed
	e.mu.Unlock()
	if closed {
		return
	}
	if spec == nil {
		e.mu.Lock()
		delete(e.classes, name)
		e.mu.Unlock()
		if old != nil {
			e.warn(old.withdraw(e.ctx), "withdraw", name)
		}
		return
	}
	if old == nil {
		old = &class{e: e, name: name, waking: newWaking()}
		e.mu.Lock()
		e.classes[name] = old
		e.mu.Unlock()
	}
	e.warn(old.declare(e.ctx, spec), "declare", name)
	e.settle()
}

// settleTime is how long a deployment waits for a router that does not answer.
const settleTime = time.Second

// settled is a key without any token.
var settled = zenoh.MustKeyExpr("oaas/settled")

// settle waits until the router has processed the declarations. The router processes messages in
// order, so it has done so once it answers a query that was sent after them. A client that queries
// the class after its deployment has returned thus finds it. Without a router there are no such
// clients.
func (e *Endpoint) settle() {
	ctx, done := context.WithTimeout(e.ctx, settleTime)
	defer done()
	replies, err := e.session.Liveliness().Get(ctx, settled, nil, nil)
	if err != nil {
		return
	}
	for range replies { // waits for the last reply
	}
}

// warn logs an error that makes a class or a part of it unavailable to clients of Zenoh.
func (e *Endpoint) warn(err error, what, class string) {
	if err != nil && !errors.Is(err, zenoh.ErrSessionClosed) {
		e.log.Warn(what+" class on Zenoh", "class", class, "error", err)
	}
}
