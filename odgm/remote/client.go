package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/remote/message"
)

// ClientConfig configures a client. The zero value means the defaults.
type ClientConfig struct {
	// Grace is how long streams of changes wait for an unavailable grid before they end; 0 means 10
	// s.
	Grace time.Duration
	// Patience is how long requests wait for an unavailable grid instead of failing at once, but at
	// most until their own deadline; 0 means that they do not wait. Requests do not wait for a grid
	// that has been unavailable for longer than that.
	Patience time.Duration
	// Forget is how long the classes of an unavailable grid are remembered; 0 means an hour. On a
	// cluster, where each class has its own grid, a deleted grid looks the same as one whose
	// machine has failed.
	Forget time.Duration
	// Dial connects to a grid at its address. Requests then take the direct way to grids that can be
	// reached so, and not that through the routers. nil means that all go through routers.
	Dial   func(ctx context.Context, network, address string) (net.Conn, error)
	Logger *slog.Logger
}

// Client gives access to classes that are served by grids in other processes. Its methods behave
// like those of odgm.Grid and are safe for concurrent use.
type Client struct {
	reads
	session  *zenoh.Session
	log      *slog.Logger
	grace    time.Duration
	patience time.Duration
	memory   time.Duration
	dial     func(ctx context.Context, network, address string) (net.Conn, error)
	number   atomic.Uint64 // number of the last request
	writes   *odgm.Requests
	table    atomic.Pointer[table]

	ctx     context.Context
	stop    context.CancelFunc
	work    sync.WaitGroup
	alive   *zenoh.LivelinessSubscriber
	exist   *zenoh.LivelinessSubscriber
	links   *zenoh.TransportEventsListener
	known   chan struct{} // closed when the nodes that existed at the start are known
	knowing sync.Once

	mu            sync.Mutex
	closed        bool
	announcements uint64 // number of times that nodes have reported their classes
	nodes         map[string]*node
	first         map[string]bool // nodes from the start whose classes are not known yet
	existing      map[string]bool // classes that are announced to exist, whether or not a grid serves them
	watchers      map[string]*watcher
	waiting       map[string]int // number of waiting requests, by class
}

// node is a process with a server.
type node struct {
	generations map[uint64]bool // of its current tokens; empty if the node is unavailable
	forget      *time.Timer     // runs while the node is unavailable
	learned     uint64          // generation whose classes are known
	announced   uint64          // Client.announcements when they became known
	classes     map[string]odgm.Class
	address     string                 // for lines, or ""
	line        atomic.Pointer[direct] // nil if there is none
	dialling    bool                   // connect runs
}

// table is a snapshot of the known classes. It is never changed, only replaced.
type table struct {
	classes map[string]*served
	specs   []odgm.Class // sorted by name
	// replaced is closed when a newer table exists.
	replaced chan struct{}
}

func newTable() *table { return &table{classes: map[string]*served{}, replaced: make(chan struct{})} }

func names(t *table) iter.Seq[string] { return maps.Keys(t.classes) }

// served is a class with the node that serves it.
type served struct {
	spec odgm.Class
	node string // "" if the node is unavailable
	line *atomic.Pointer[direct]
	gone time.Time
	keys []atomic.Pointer[zenoh.KeyExpr]
	// contested reports that another node still announces the class, such as a leader that hangs.
	contested bool
	// moved is closed when another node takes the class over while this one still announces it.
	moved chan struct{}
}

// learnTime is how long a node may take to return its classes before it is asked again.
const learnTime = 5 * time.Second

// NewClient returns a client for all grids that are reachable on the session, now or later. It
// waits until the classes of the current ones are known or ctx is done. That is not an error,
// because grids may become available later.
func NewClient(ctx context.Context, session *zenoh.Session, cfg ClientConfig) (*Client, error) {
	c := &Client{
		session: session, log: cfg.Logger, grace: cmp.Or(cfg.Grace, 10*time.Second), patience: cfg.Patience, memory: cmp.Or(cfg.Forget, time.Hour), dial: cfg.Dial, known: make(chan struct{}),
		writes: odgm.NewRequests(),
		nodes:  map[string]*node{}, first: map[string]bool{}, existing: map[string]bool{}, watchers: map[string]*watcher{}, waiting: map[string]int{},
	}
	if c.log == nil {
		c.log = slog.New(slog.DiscardHandler)
	}
	c.from = c
	c.number.Store(rand.Uint64())
	c.table.Store(newTable())
	c.ctx, c.stop = context.WithCancel(context.Background())
	key, err := zenoh.NewKeyExpr(aliveSpace + "*/*")
	classes, err2 := zenoh.NewKeyExpr(keys.Existence + "*")
	history := &zenoh.LivelinessSubscriberOptions{History: true}
	if err = errors.Join(err, err2); err == nil {
		// before the tokens of nodes, which show when the client is ready
		c.exist, err = session.Liveliness().DeclareSubscriber(ctx, classes, zenoh.Closure[zenoh.Sample]{Call: c.exists}, history)
	}
	if err == nil {
		c.alive, err = session.Liveliness().DeclareSubscriber(ctx, key, zenoh.Closure[zenoh.Sample]{Call: c.token}, history)
	}
	if err == nil {
		c.links, err = session.DeclareTransportEventsListener(zenoh.Closure[zenoh.TransportEvent]{Call: c.connected}, nil)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("discover grids: %w", err), c.Close(ctx))
	}
	c.work.Go(func() { c.greet(key) })
	select {
	case <-c.known:
	case <-ctx.Done():
	}
	return c, nil
}

// greet finds the nodes that exist at the start, so that Ready can wait for their classes.
func (c *Client) greet(key zenoh.KeyExpr) {
	for c.ctx.Err() == nil {
		replies, err := c.session.Liveliness().Get(c.ctx, key, nil, nil)
		if err != nil {
			c.pause(mostPause)
			continue
		}
		whole := true
		for r := range replies {
			if !r.IsOk() {
				whole = false
				continue
			}
			if id, _, ok := parseToken(r.Sample().KeyExpr()); ok {
				c.mu.Lock()
				if n := c.nodes[id]; n == nil || n.learned == 0 {
					c.first[id] = true
				}
				c.mu.Unlock()
			}
		}
		if whole {
			break
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.first[""] = true // marks that all nodes have been found
	c.checkKnown()
}

// checkKnown closes known once the classes of all nodes from the start are known. The caller holds
// mu.
func (c *Client) checkKnown() {
	if len(c.first) == 1 && c.first[""] {
		c.knowing.Do(func() { close(c.known) })
	}
}

// pause waits for the duration d or until the client is closed.
func (c *Client) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.ctx.Done():
	}
}

// Close closes the client and its streams. The session stays open.
func (c *Client) Close(ctx context.Context) error {
	c.mu.Lock()
	c.closed = true
	watchers := slices.Collect(maps.Values(c.watchers))
	c.mu.Unlock()
	c.stop()
	var err error
	for _, s := range []*zenoh.LivelinessSubscriber{c.exist, c.alive} {
		if s != nil && !c.session.IsClosed() {
			err = errors.Join(err, s.Undeclare(ctx))
		}
	}
	if c.links != nil {
		err = errors.Join(err, c.links.Undeclare())
	}
	for _, w := range watchers {
		w.end(fault.New(fault.Unavailable, "the platform is stopping"))
	}
	c.work.Wait()
	return err
}

// connected replaces the table when the session has reconnected. This wakes the requests that wait:
// they have to reach their grid before it can stop, because only this grid can recognize them.
func (c *Client) connected(e zenoh.TransportEvent) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.Kind == zenoh.SampleKindPut && !c.closed {
		c.rebuild()
	}
}

// exists handles the token of a class that exists when it appears or disappears.
func (c *Client) exists(sample zenoh.Sample) {
	name := strings.TrimPrefix(sample.KeyExpr().String(), keys.Existence)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.existing[name] = sample.Kind() == zenoh.SampleKindPut; !c.existing[name] {
		delete(c.existing, name)
	}
}

// unknown returns the error for a class that is not in the table.
func (c *Client) unknown(name string, t *table) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.existing[name] {
		return unavailable("the grid of class %s is not available", name)
	}
	return odgm.NoClass(name, names(t))
}

// token handles the liveliness token of a node when it appears or disappears.
func (c *Client) token(sample zenoh.Sample) {
	id, generation, ok := parseToken(sample.KeyExpr())
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[id]
	if sample.Kind() == zenoh.SampleKindPut {
		if n == nil {
			n = &node{generations: map[uint64]bool{}}
			c.nodes[id] = n
		}
		if len(n.generations) == 0 && generation < n.learned {
			n.learned = 0 // the node has restarted and its clock was set back
		}
		n.generations[generation] = true
		if n.forget != nil {
			n.forget.Stop()
			n.forget = nil
		}
		if n.learned == generation { // the node was unreachable and still serves the same classes
			c.log.Info("grid reconnected", "node", id, "classes", len(n.classes))
			c.rebuild()
			c.connect(id, n)
		} else if !c.closed {
			c.work.Go(func() { c.learn(id, generation) })
		}
		return
	}
	if n == nil {
		return
	}
	delete(n.generations, generation)
	if len(n.generations) == 0 {
		delete(c.first, id)
		c.checkKnown()
		c.log.Info("grid disconnected", "node", id, "classes", len(n.classes))
		if n.forget == nil {
			n.forget = time.AfterFunc(c.memory, func() { c.forget(id, n) })
		}
		c.rebuild()
	}
}

// learn requests the classes of a node until the node answers or its token disappears.
func (c *Client) learn(id string, generation uint64) {
	for c.ctx.Err() == nil {
		c.mu.Lock()
		n := c.nodes[id]
		due := n != nil && n.generations[generation] && n.learned < generation
		c.mu.Unlock()
		if !due {
			return
		}
		classes, address, err := c.classesOf(id)
		if err == nil {
			c.learned(id, generation, classes, address)
			return
		}
		c.log.Debug("read the classes of a grid", "node", id, "error", err)
		c.mu.Lock()
		delete(c.first, id) // the start does not wait for this node any longer
		c.checkKnown()
		c.mu.Unlock()
		c.pause(200 * time.Millisecond)
	}
}

func (c *Client) classesOf(id string) (classes map[string]odgm.Class, address string, err error) {
	key, err := nodeKey(id)
	if err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(c.ctx, learnTime)
	defer cancel()
	res, err := c.query(ctx, key, nil, &message.Request{Classes: true})
	if err != nil {
		return nil, "", err
	}
	classes = make(map[string]odgm.Class, len(res.GetClasses().GetClasses()))
	for _, m := range res.GetClasses().GetClasses() {
		classes[m.GetName()] = class(m)
	}
	return classes, res.GetClasses().GetAddress(), nil
}

func (c *Client) learned(id string, generation uint64, classes map[string]odgm.Class, address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[id]
	if n == nil || n.learned >= generation {
		return
	}
	c.announcements++
	n.learned, n.announced, n.classes, n.address = generation, c.announcements, classes, address
	c.log.Info("grid serves", "node", id, "classes", strings.Join(slices.Sorted(maps.Keys(classes)), ", "))
	c.rebuild()
	c.connect(id, n)
	delete(c.first, id)
	c.checkKnown()
}

// forget removes a node that is still unavailable.
func (c *Client) forget(id string, n *node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.forget = nil; !c.closed && c.nodes[id] == n && len(n.generations) == 0 {
		c.log.Info("grid did not reconnect, and is removed", "node", id, "classes", len(n.classes))
		delete(c.nodes, id)
		c.rebuild()
	}
}

// rebuild builds a new table from the classes of all nodes. The classes of an unavailable node stay
// in the table, without a node, until another node serves them. Of several nodes with a class, the
// one that has announced it last serves it. The caller holds mu.
func (c *Client) rebuild() {
	old := c.table.Load()
	t := newTable()
	lastFirst := func(a, b string) int { return cmp.Compare(c.nodes[b].announced, c.nodes[a].announced) }
	for _, id := range slices.SortedFunc(maps.Keys(c.nodes), lastFirst) {
		n := c.nodes[id]
		for name, spec := range n.classes {
			by := id
			if len(n.generations) == 0 {
				by = ""
			}
			if have := t.classes[name]; have != nil && (have.node != "" || by == "") {
				if by != "" {
					have.contested = true
					c.log.Warn("two grids serve the same class; calls go to the first of them", "class", name, "nodes", have.node+", "+by)
				}
				continue
			}
			s := &served{spec: spec, node: by, line: &n.line, gone: time.Now(), moved: make(chan struct{})}
			was := old.classes[name]
			if was != nil && len(was.keys) == spec.Partitions {
				s.keys = was.keys
			} else {
				s.keys = make([]atomic.Pointer[zenoh.KeyExpr], spec.Partitions)
			}
			if was != nil && was.node == "" {
				s.gone = was.gone
			}
			if was != nil && was.node == by {
				s.moved = was.moved
			}
			t.classes[name] = s
		}
	}
	for id, n := range c.nodes {
		if len(n.generations) == 0 && superseded(n, t) {
			delete(c.nodes, id)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(t.classes)) {
		t.specs = append(t.specs, t.classes[name].spec)
	}
	c.table.Store(t)
	close(old.replaced)
	for name, s := range t.classes {
		// A node that stops withdraws its token first, and still answers its running requests.
		if was := old.classes[name]; was != nil && was.node != s.node && s.contested && c.announces(was.node) {
			close(was.moved)
		}
	}
	for name, w := range c.watchers {
		if _, err := c.watchable(name); err != nil {
			delete(c.watchers, name)
			w.end(err)
		}
	}
}

// announces reports whether a node has a token. The caller holds mu.
func (c *Client) announces(id string) bool {
	return c.nodes[id] != nil && len(c.nodes[id].generations) > 0
}

// superseded reports whether other nodes serve all classes of an unavailable node.
func superseded(n *node, t *table) bool {
	for name := range n.classes {
		if t.classes[name].node == "" {
			return false
		}
	}
	return true
}

// served returns a class by its name.
func (c *Client) served(name string) (*served, error) {
	t := c.table.Load()
	if s := t.classes[name]; s != nil {
		return s, nil
	}
	if err := c.Ready(); err != nil {
		return nil, err
	}
	return nil, c.unknown(name, t)
}

// Ready returns nil if the client is connected and has the classes of all grids that existed at its
// start.
func (c *Client) Ready() error {
	select {
	case <-c.ctx.Done():
		return fault.New(fault.Unavailable, "the platform is stopping")
	default:
	}
	select {
	case <-c.known:
	default:
		return unavailable("the classes are not known yet: no grid has reported its classes")
	}
	if !c.session.IsConnected() {
		return unavailable("no connection to the Zenoh network")
	}
	return nil
}

// Classes returns all known classes, sorted by name, including those whose grid is unavailable.
func (c *Client) Classes() []odgm.Class { return slices.Clone(c.table.Load().specs) }

// Class returns a class by its name.
func (c *Client) Class(name string) (odgm.Class, error) {
	s, err := c.served(name)
	if err != nil {
		return odgm.Class{}, err
	}
	return s.spec, nil
}

// Resolve returns the identity of the object that a client names.
func (c *Client) Resolve(t odgm.Target) (object.Ref, error) {
	_, ref, err := c.locate(t)
	return ref, err
}

func (c *Client) locate(t odgm.Target) (*served, object.Ref, error) {
	s, err := c.served(t.Class)
	if err != nil {
		return nil, object.Ref{}, err
	}
	ref, err := s.spec.Locate(t)
	return s, ref, err
}
