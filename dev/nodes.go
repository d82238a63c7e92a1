package dev

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
)

// MaxNodes is the largest number of nodes. More would only be slower.
const MaxNodes = 7

// nodesFolder is the folder in classesFolder for the data of all nodes but the first one. That one
// has classesFolder itself, so that its copy begins with the data of a platform without nodes. No
// class has this name.
const nodesFolder = "nodes"

const (
	// silence is how long the others wait for a sign of the leader. Builds can use all processors
	// for a while.
	silence = time.Second
	// leaveTime is how long requests may take when another node is to lead.
	leaveTime = 2 * time.Second
)

// nodes are the members of the platform's grid. They run in this process as they do on several
// machines: each has a folder, and talks to the others over sockets.
type nodes struct {
	p      *platform
	all    []*node
	wanted int         // the first ones; the others are removed
	left   atomic.Bool // the others belong to the group no longer
	work   sync.WaitGroup
}

type node struct {
	name, dir string
	turn      chan struct{} // has an element while the node is started or stopped

	mu      sync.Mutex
	member  *replica.Member // nil while the node is stopped
	address string
	stop    func() // ends its terms, and waits for that
}

// CheckNodes returns an error if a platform cannot have this number of nodes.
func CheckNodes(number int) error {
	if number < 1 || number > MaxNodes || number%2 == 0 {
		return fault.New(fault.InvalidArgument, "%d nodes: want 1, 3, 5 or %d; an even number survives no more failures than one less", number, MaxNodes)
	}
	return nil
}

// nodesOf returns the number of nodes that a data folder has, or 0. Somebody may have removed the
// folder of a node, to see what happens.
func nodesOf(dataDir string) (number int, err error) {
	dir := filepath.Join(dataDir, classesFolder)
	if _, err := os.Stat(filepath.Join(dir, replica.FolderName)); err == nil {
		number = 1
	}
	entries, err := os.ReadDir(filepath.Join(dir, nodesFolder))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	for _, e := range entries {
		if n, err := strconv.Atoi(e.Name()); err == nil {
			number = max(number, n|1)
		}
	}
	return number, nil
}

// openNodes starts the nodes of the platform; none if it has always had one copy.
func (p *platform) openNodes() error {
	had, err := nodesOf(p.dataDir)
	if err != nil {
		return fmt.Errorf("look for nodes: %w", err)
	}
	wanted := p.cfg.Nodes
	if wanted == 0 {
		wanted = had
	}
	if had == 0 && wanted <= 1 {
		return nil
	}
	ns := &nodes{p: p, wanted: wanted}
	for i := range max(had, wanted) {
		n := &node{name: strconv.Itoa(i + 1), dir: filepath.Join(p.dataDir, classesFolder), turn: make(chan struct{}, 1)}
		if i > 0 {
			n.dir = filepath.Join(n.dir, nodesFolder, n.name)
		}
		ns.all = append(ns.all, n)
	}
	p.grid.nodes = ns
	p.registry.MustRegister(p.grid)
	for _, n := range ns.all {
		if err := ns.start(n); err != nil {
			return err
		}
	}
	if wanted < len(ns.all) {
		ns.work.Go(ns.shrink)
	}
	ns.work.Go(ns.rescue)
	return nil
}

// peers returns the list of members, which is the same for all nodes.
func (ns *nodes) peers() (peers []replica.Peer) {
	for i, n := range ns.all {
		if surplus := i >= ns.wanted; !surplus || !ns.left.Load() {
			peers = append(peers, replica.Peer{Name: n.name, Address: n.name, Leaving: surplus})
		}
	}
	return peers
}

// dial connects to a node by its name: its port is another one after each start.
func (ns *nodes) dial(ctx context.Context, name string) (net.Conn, error) {
	n, err := ns.find(name)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	address := n.address
	n.mu.Unlock()
	if address == "" {
		return nil, fmt.Errorf("node %s is stopped: %w", name, syscall.ECONNREFUSED)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

func (ns *nodes) find(name string) (*node, error) {
	var names []string
	for i, n := range ns.all {
		if i >= ns.wanted && ns.left.Load() {
			break
		}
		if n.name == name {
			return n, nil
		}
		names = append(names, n.name)
	}
	return nil, fault.New(fault.NotFound, "there is no node %q; nodes are: %s", name, strings.Join(names, ", "))
}

func (n *node) running() *replica.Member {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.member
}

// any returns a running member, which can answer for all.
func (ns *nodes) any() (*replica.Member, error) {
	for _, n := range ns.all {
		if m := n.running(); m != nil {
			return m, nil
		}
	}
	return nil, fault.New(fault.Unavailable, "all nodes are stopped; start them with: oaas grid start 1")
}

// missing returns an error if there cannot be a leader, because most nodes are stopped.
func (ns *nodes) missing() error {
	var stopped []string
	for _, n := range ns.all[:ns.wanted] {
		if n.running() == nil {
			stopped = append(stopped, n.name)
		}
	}
	if 2*len(stopped) < ns.wanted {
		return nil
	}
	return &fault.Error{Code: fault.Unavailable, RetryAfter: time.Second, Message: fmt.Sprintf("%d of %d nodes are stopped, so there is no majority; start %d of them with: oaas grid start %s",
		len(stopped), ns.wanted, len(stopped)-ns.wanted/2, stopped[0])}
}

// start starts a node.
func (ns *nodes) start(n *node) error {
	n.turn <- struct{}{}
	defer func() { <-n.turn }()
	if n.running() != nil {
		return fault.New(fault.Conflict, "node %s is running", n.name)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("start node %s: %w", n.name, err)
	}
	m, err := replica.Open(replica.Config{
		Dir: n.dir, Name: n.name, Peers: ns.peers(), Listener: listener, Dial: ns.dial, Logger: ns.p.cfg.Logger, Patience: silence,
		OnFailure: func(err error) {
			ns.p.problem(activity.Activity{Message: fmt.Sprintf("node %s has failed: %v", n.name, err), Hint: "stop oaas dev, and start it again"})
		},
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { // stop ends it
		defer close(ended)
		ns.lead(ctx, n, m)
	}()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.member, n.address = m, listener.Addr().String()
	n.stop = func() {
		cancel()
		<-ended
	}
	return nil
}

// lead serves whenever a node leads, until ctx is done.
func (ns *nodes) lead(ctx context.Context, n *node, m *replica.Member) {
	for {
		leads, err := m.Lead(ctx)
		if err != nil {
			return
		}
		if err := ns.serve(ctx, n, leads); err != nil && !leads.Ended() {
			ns.p.problem(activity.Activity{Message: fmt.Sprintf("node %s cannot serve: %v", n.name, err)})
			select {
			case <-leads.Context().Done():
			case <-ctx.Done():
			}
		}
		leads.Leave()
	}
}

// serve opens the grid on a node's copy, and serves until another node is to lead or ctx is done.
func (ns *nodes) serve(ctx context.Context, n *node, leads *replica.Term) error {
	t := &term{storage: leads, leads: leads.Context(), registry: prometheus.NewRegistry()}
	cfg := ns.p.gridConfig(n.dir, t.registry)
	cfg.Storage, cfg.Confirm = leads, leads.Confirm
	var err error
	if t.Grid, err = odgm.Open(cfg); err != nil {
		return err
	}
	ns.p.grid.begin(t, func() { ns.p.serveProjects(leads.Context(), t.Grid) })
	ns.p.activity.Add(activity.Activity{Kind: activity.KindNode, Message: "node " + n.name + " leads"})
	select {
	case <-leads.Leaving().Done():
	case <-ctx.Done():
	}
	patience := leaveTime
	if leads.Ended() {
		patience = time.Millisecond
	}
	closing, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := t.end(closing); err != nil && !leads.Ended() {
		ns.p.log.Warn("close the grid of a node", "node", n.name, "error", err)
	}
	return nil
}

// kill ends a node as if its process had died.
func (ns *nodes) kill(n *node) error {
	n.turn <- struct{}{}
	defer func() { <-n.turn }()
	n.mu.Lock()
	m, stop := n.member, n.stop
	n.member, n.address = nil, ""
	n.mu.Unlock()
	if m == nil {
		return fault.New(fault.Conflict, "node %s is stopped", n.name)
	}
	err := m.Kill()
	stop()
	return err
}

// shrink removes the nodes that are no longer wanted, as soon as the others have let them go.
func (ns *nodes) shrink() {
	again := time.NewTicker(silence / 2)
	defer again.Stop()
	for !ns.letGo() {
		select {
		case <-ns.p.stopping.Done():
			return
		case <-again.C:
		}
	}
	ns.left.Store(true)
	for _, n := range ns.all[:ns.wanted] {
		if m := n.running(); m != nil {
			m.SetPeers(ns.peers(), 0)
		}
	}
	for _, n := range ns.all[ns.wanted:] {
		var err error
		if n.running() != nil {
			err = ns.kill(n)
		}
		if err := errors.Join(err, os.RemoveAll(n.dir)); err != nil {
			ns.p.problem(activity.Activity{Message: fmt.Sprintf("remove node %s: %v", n.name, err)})
		}
	}
}

// letGo reports whether one of the wanted nodes leads, and the surplus ones have no role in the
// group.
func (ns *nodes) letGo() bool {
	for _, n := range ns.all[:ns.wanted] {
		m := n.running()
		if m == nil {
			continue
		}
		if all := m.Status(ns.p.stopping); replica.LeaderOf(all) == n.name {
			return !slices.ContainsFunc(all, func(s replica.Status) bool {
				i, err := strconv.Atoi(s.Name)
				return err == nil && i > ns.wanted && s.Role != ""
			})
		}
	}
	return false
}

// close stops all nodes. The log of each has all that was acknowledged, so nothing is handed over.
func (ns *nodes) close(context.Context) error {
	ns.work.Wait()
	errs := make([]error, len(ns.all))
	for _, n := range ns.all {
		if n.running() != nil {
			n.stop()
		}
	}
	var closing sync.WaitGroup
	for i, n := range ns.all {
		if n.running() != nil {
			closing.Go(func() { errs[i] = ns.kill(n) })
		}
	}
	closing.Wait()
	return errors.Join(errs...)
}
