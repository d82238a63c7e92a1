// Package odgm implements the object data grid: it holds the objects of deployed classes in shards,
// runs methods on them, and delivers the events of their changes.
//
// Guarantee: see DESIGN.md in this directory, which the tests verify.
//
// The path of a call: Grid.Invoke finds the shard; package mailbox admits the call; package invoke
// reads the state, calls the function and turns its reply into one command; package shard applies
// the command; package outbox delivers the events that the command fired.
package odgm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/api/fault"
	changes "github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/odgm/engine/folder"
	"github.com/hpcclab/oaas-go/odgm/invoke"
	"github.com/hpcclab/oaas-go/odgm/mailbox"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"
	"github.com/hpcclab/oaas-go/odgm/stream"
)

// Config configures a grid. The zero value keeps all data in memory and dispatches emitted events
// to the grid's own subscriptions.
type Config struct {
	// Dir is the directory for the data of durable classes; if it is empty, only classes in memory
	// are allowed.
	Dir string
	// Storage holds the data of all classes, also of those in memory, if it is set; nil means files
	// in Dir.
	Storage backend.Storage
	// Confirm, if set, is called before each read from outside. It returns nil if no other process
	// can have changed the data.
	Confirm    func(context.Context) error
	Logger     *slog.Logger
	Registerer prometheus.Registerer
	// DefaultSink is the URL of the CloudEvents sink for emitted events (K_SINK); if it is empty,
	// they go to subscriptions.
	DefaultSink string
	// SinkOverrides is the JSON text of K_CE_OVERRIDES, or empty.
	SinkOverrides string
	// CacheBytes is the maximum size of the cache for hot reads; 0 means 16 MiB.
	CacheBytes int64
	// ChainSecret is the key for the proofs of call chains. Grids with the same secret can
	// distinguish calls of each other's methods from calls from outside; nil means a random secret.
	ChainSecret []byte
	// Elsewhere gives access to the classes of other grids, for triggers that call their methods
	// and for events to which they subscribe; nil means that there are no other grids.
	Elsewhere Others
	// MaxReply is the maximum size of a function's answer in bytes; 0 means 16 MiB.
	MaxReply int
	// Now is the clock for what is stored: timers, results and their ends; nil means time.Now.
	Now func() time.Time
	// OnDelivery, if set, is called after each attempt to deliver an event; it must return at once.
	OnDelivery func(Delivery)
	// OnAsyncEnd, if set, is called after the end of each asynchronous call; it must return at once.
	OnAsyncEnd func(AsyncEnd)
}

// AsyncEnd describes the end of an asynchronous call.
type AsyncEnd struct {
	Class string
	Call  *record.Invocation // as it was before it ran
	// Err is the reason for which it has failed, if it has.
	Err     error
	Elapsed time.Duration
}

// Others gives access to classes in other processes, with methods like those of [Grid]. The classes
// may include those of this grid.
type Others interface {
	Classes() []Class
	Invoke(ctx context.Context, c call.Call, t Target) (call.Answer, error)
	Dispatch(ctx context.Context, ev changes.Event, to Subscribers) (Dispatched, error)
}

// Grid holds the deployed classes. Its methods are safe for concurrent use.
type Grid struct {
	reads
	cfg        Config
	log        *slog.Logger
	boxes      *mailbox.Boxes
	executor   *invoke.Executor
	cache      *shard.Cache
	metrics    *shard.Metrics
	conditions *condition.Cache
	sinks      *eventing.Sink
	events     *eventMetrics
	unsent     unsentAnswers
	gets       shard.Variants
	normalize  prometheus.Histogram
	gate       gate
	room       room
	replicated bool         // there is no class in memory alone
	moment     sync.RWMutex // see shard.Config.Moment
	// restored has the engines of classes in memory that were restored and are not served yet. It
	// is guarded by deploying.
	restored map[string][]engine.Engine

	deploying sync.Mutex  // serializes deployments; locked before mu
	observers []*observer // guarded by deploying
	mu        sync.RWMutex
	classes   map[string]*class
	closed    bool

	stop    context.CancelFunc
	sweeper sync.WaitGroup
}

const (
	// sweepEvery is the interval at which expired records are removed.
	sweepEvery = time.Minute
	// reopenEvery is the interval at which the grid opens classes again that a disk has stopped.
	reopenEvery = 5 * time.Second
)

// Open returns a grid without classes.
func Open(cfg Config) (*Grid, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Registerer == nil {
		cfg.Registerer = prometheus.NewRegistry()
	}
	replicated := cfg.Storage != nil
	if !replicated {
		files := backend.Folder(cfg.Dir)
		cfg.Storage = files
		if cfg.Dir != "" {
			if err := files.Clean(); err != nil {
				cfg.Logger.Warn("delete the rest of removed data", "error", err)
			}
		}
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.CacheBytes == 0 {
		cfg.CacheBytes = 16 << 20
	}
	g := &Grid{
		cfg: cfg, log: cfg.Logger, classes: map[string]*class{}, restored: map[string][]engine.Engine{}, conditions: condition.NewCache(1024), room: room{dir: cfg.Dir, log: cfg.Logger},
		replicated: replicated,
	}
	g.from = g
	ctx, stop := context.WithCancel(context.Background())
	g.stop = stop
	if err := g.assemble(); err != nil {
		stop()
		return nil, fmt.Errorf("open grid: %w", err)
	}
	g.sweeper.Go(func() { g.sweep(ctx) })
	return g, nil
}

// assemble creates the parts that all classes share.
func (g *Grid) assemble() (err error) {
	if g.sinks, err = eventing.NewSink(eventing.SinkConfig{Overrides: g.cfg.SinkOverrides, Bound: g.cfg.DefaultSink}); err != nil {
		return err
	}
	if g.metrics, err = shard.NewMetrics(g.cfg.Registerer); err != nil {
		return err
	}
	if g.events, err = newEventMetrics(g.cfg.Registerer); err != nil {
		return err
	}
	g.gets = shard.NewVariants("odgm_get_total", "Reads of objects and entries.", "variant")
	g.normalize = prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "odgm_normalize_latency_ms", Help: "Time to check and normalise an object id, in milliseconds.", Buckets: []float64{.0001, .0005, .001, .01, .1, 1},
	})
	for _, c := range []prometheus.Collector{&g.gets, g.normalize} {
		if err := g.cfg.Registerer.Register(c); err != nil {
			return fmt.Errorf("register metrics of objects: %w", err)
		}
	}
	if g.cache, err = shard.NewCache(g.cfg.CacheBytes); err != nil {
		return err
	}
	g.boxes = mailbox.New(mailbox.Config{LimitOf: g.mailboxLimit, Local: g.holds, Registerer: g.cfg.Registerer})
	g.executor = invoke.New(invoke.Config{Boxes: g.boxes, Logger: g.log, Registerer: g.cfg.Registerer, MaxReply: g.cfg.MaxReply, Secret: g.cfg.ChainSecret, Now: g.cfg.Now, CheckTimer: g.refuseTimer, Filter: g.filter})
	return nil
}

// Close stops accepting work, waits for running work until ctx is done, and closes the shards.
// Everything that was acknowledged is on disk. Interrupted deliveries and asynchronous calls
// continue after the next start.
func (g *Grid) Close(ctx context.Context) error {
	g.mu.Lock()
	if g.closed {
		g.mu.Unlock()
		return nil
	}
	g.closed = true
	classes := slices.Collect(maps.Values(g.classes))
	g.mu.Unlock()
	g.stop()
	cut := time.AfterFunc(lastDeliveries, func() {
		for _, c := range classes {
			c.cutDeliveries()
		}
	})
	defer cut.Stop()
	errs := make([]error, len(classes))
	var closing sync.WaitGroup
	for i, c := range classes {
		closing.Go(func() { errs[i] = c.close(ctx) })
	}
	closing.Wait()
	if errors.Join(errs...) == nil {
		g.sweeper.Wait()
	}
	g.cache.Close()
	g.sinks.Close()
	return errors.Join(errs...)
}

// Ready returns nil while the grid is open, and serves and can write all classes.
func (g *Grid) Ready() error {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return fault.New(fault.Unavailable, "the grid is closed")
	}
	var errs []error
	for _, c := range g.classes {
		if err := cmp.Or(c.damaged, c.failure()); err != nil {
			errs = append(errs, err)
		}
	}
	if len(errs) > 0 {
		return joinSorted(errs)
	}
	return g.room.check()
}

// wait returns nil when deliveries and asynchronous calls may run: no classes are being deployed,
// and what they change can be written.
func (g *Grid) wait(ctx context.Context) error {
	if err := g.gate.wait(ctx); err != nil {
		return err
	}
	return g.room.wait(ctx)
}

// Classes returns the deployed classes, sorted by name.
func (g *Grid) Classes() []Class {
	g.mu.RLock()
	defer g.mu.RUnlock()
	classes := make([]Class, 0, len(g.classes))
	for _, c := range g.classes {
		classes = append(classes, *c.spec.Load())
	}
	slices.SortFunc(classes, func(a, b Class) int { return strings.Compare(a.Name, b.Name) })
	return classes
}

// Class returns a deployed class. Its maps and slices are those of the grid, so they must not be
// changed.
func (g *Grid) Class(name string) (Class, error) {
	c, err := g.class(name)
	if err != nil {
		return Class{}, err
	}
	return *c.spec.Load(), nil
}

// Resolve returns the identity of the object that a client names.
func (g *Grid) Resolve(t Target) (object.Ref, error) {
	_, ref, err := g.locate(t)
	return ref, err
}

func (g *Grid) class(name string) (*class, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return nil, fault.New(fault.Unavailable, "the platform is stopping")
	}
	c, found := g.classes[name]
	if !found {
		return nil, NoClass(name, maps.Keys(g.classes))
	}
	return c, c.damaged
}

// NoClass returns the error for a class that is not deployed.
func NoClass(name string, deployed iter.Seq[string]) error {
	const most = 10
	names := slices.Sorted(deployed)
	list := strings.Join(names[:min(len(names), most)], ", ")
	switch {
	case len(names) == 0:
		list = "none"
	case len(names) > most:
		list += ", …"
	}
	return fault.New(fault.NoClass, "class %q is not deployed; deployed are: %s", name, list)
}

// locate returns the partition and the identity of the object that a client names.
func (g *Grid) locate(t Target) (*partition, object.Ref, error) {
	c, err := g.class(t.Class)
	if err != nil {
		return nil, object.Ref{}, err
	}
	begun := time.Now()
	ref, err := c.spec.Load().Locate(t)
	g.normalize.Observe(float64(time.Since(begun)) / float64(time.Millisecond))
	if err != nil {
		return nil, ref, err
	}
	return c.partitions[ref.Partition], ref, nil
}

// holds reports whether calls on an object run in this process.
func (g *Grid) holds(ref object.Ref) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	_, found := g.classes[ref.Class]
	return found
}

func (g *Grid) mailboxLimit(name string) int {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if c, found := g.classes[name]; found {
		return c.spec.Load().MailboxLimit
	}
	return 0
}

// partitions returns all partitions of all classes.
func (g *Grid) partitions() []*partition {
	g.mu.RLock()
	defer g.mu.RUnlock()
	var all []*partition
	for _, c := range g.classes {
		all = append(all, c.partitions...)
	}
	return all
}

// sweep periodically removes expired records until ctx is done.
func (g *Grid) sweep(ctx context.Context) {
	ticker := time.NewTicker(sweepEvery)
	defer ticker.Stop()
	reopen := time.NewTicker(reopenEvery)
	defer reopen.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-reopen.C:
			g.reopen(ctx)
			g.room.tidy()
			continue
		case <-ticker.C:
		}
		for _, p := range g.partitions() {
			if alarm := p.alarm.Load(); alarm != nil {
				alarm.Adjust()
			}
			if _, err := p.shard.Sweep(ctx); err != nil && ctx.Err() == nil && fault.CodeOf(err) != fault.Unavailable {
				g.log.Error("remove expired records", "class", p.class, "partition", p.number, "error", err)
			}
		}
	}
}

// reopen serves the classes again whose data could not be opened because the disk was full, those of
// which a commit has failed, as soon as their disk accepts writes, and those that continue without
// missing commits.
func (g *Grid) reopen(ctx context.Context) {
	if !g.deploying.TryLock() {
		return
	}
	defer g.deploying.Unlock()
	for _, spec := range g.Classes() {
		c, err := g.class(spec.Name)
		switch {
		case errors.Is(err, engine.ErrFull) && g.room.opens() == nil:
		case isUnmarked(err):
		case c != nil && c.suspended && g.probe(spec.Name) == nil: // its files were still in use
		case err == nil && spec.Engine != backend.Memory && c.failure() != nil && g.room.check() == nil && g.probe(spec.Name) == nil:
			g.log.Warn("class is opened again, because a commit has failed", "class", spec.Name, "error", c.failure())
			why := fault.Wrap(fault.Unavailable, c.failure(), "class %s is closed, because a commit has failed; if it does not open again, restart the process", spec.Name)
			if err := g.suspend(ctx, c, why); err != nil { // the files may report the failure again
				g.log.Warn("close a class of which a commit has failed", "class", spec.Name, "error", err)
			}
		default:
			continue
		}
		if err := g.deploy(ctx, spec, false); err != nil {
			g.log.Error("open a class again", "class", spec.Name, "error", err)
			continue
		}
		if _, err := g.class(spec.Name); err == nil {
			g.log.Warn("class is served again", "class", spec.Name) // as loud as the news that it was not
		}
		g.tell(spec.Name, &spec)
	}
}

// isUnmarked reports whether a class was not opened because commits are missing, and people have
// decided since to continue without them.
func isUnmarked(err error) bool {
	lost, ok := errors.AsType[*engine.LostError](err)
	if !ok {
		return false
	}
	_, err = os.Stat(lost.Mark)
	return errors.Is(err, fs.ErrNotExist)
}

// failure returns the error of a commit that has failed, after which a partition refuses writes.
func (c *class) failure() error {
	for _, p := range c.partitions {
		if err := p.shard.Err(); err != nil {
			return err
		}
	}
	return nil
}

// probe returns an error if the disk of a class does not accept writes.
func (g *Grid) probe(name string) error {
	file := filepath.Join(g.cfg.Dir, name, "probe")
	return errors.Join(folder.Write(file, []byte("x"), 0o600), os.Remove(file))
}

// suspend closes a class that is to be deployed again. Until then, all that uses it gets the
// reason. The caller holds the lock deploying.
func (g *Grid) suspend(ctx context.Context, c *class, why error) error {
	spec := c.spec.Load()
	g.tell(spec.Name, nil)
	closed := &class{suspended: true, damaged: why}
	closed.spec.Store(spec)
	closed.hub.Store(stream.NewHub(spec.Name))
	g.mu.Lock()
	g.classes[spec.Name] = closed
	g.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, undeployTimeout)
	defer cancel()
	return c.close(ctx)
}
