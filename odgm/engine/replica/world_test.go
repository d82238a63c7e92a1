package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"github.com/hpcclab/oaas-go/odgm"
)

// world has hosts with disks and a network between them. All of it is in memory and can fail, so
// that members run in simulated time.
type world struct {
	t       *testing.T
	classes []odgm.Class
	hosts   []*host
	peers   []Peer
	ending  sync.WaitGroup // connections, and processes that were killed
	room    string         // a folder on a disk with free space
	dir     string         // the data folder of each member

	revision int64       // of the list of members
	oldDisks atomic.Bool // a host has got an earlier state of its disk

	mu     sync.Mutex // guards the following, and the hosts
	random *rand.Rand
	cut    map[[2]int]bool // from one host to another, nothing arrives
}

// host is a machine, with at most one process.
type host struct {
	disk   *vfs.MemFS
	proc   *proc            // nil while there is none
	wanted []Peer           // its list of members, if it is not that of all others
	on     func(errorfs.Op) // called before each change of the disk
}

// proc is a process with a member. While that leads, it serves a grid.
type proc struct {
	*world
	host     int
	member   *Member
	grid     atomic.Pointer[odgm.Grid]
	dead     atomic.Bool // nothing that it does has an effect any more
	failed   atomic.Bool
	slow     atomic.Int64 // time that a write to the log takes longer
	full     atomic.Bool  // there is no room for the log
	hidden   atomic.Bool  // clients do not reach it
	clock    atomic.Int64 // difference of its clock
	incoming chan net.Conn
	closed   chan struct{}
	stop     context.CancelFunc
	serving  sync.WaitGroup
}

func newWorld(t *testing.T, seed uint64, size int, classes ...odgm.Class) *world {
	w := &world{t: t, room: t.TempDir(), dir: "data", classes: classes, random: rand.New(rand.NewPCG(seed, 7)), cut: map[[2]int]bool{}}
	for i := range size {
		w.hosts = append(w.hosts, &host{disk: vfs.NewCrashableMem()})
		w.peers = append(w.peers, Peer{Name: "m" + strconv.Itoa(i), Address: "host:" + strconv.Itoa(i)})
	}
	return w
}

func (w *world) number(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.random.IntN(n)
}

// start starts a process with a member.
func (w *world) start(i int) {
	p := &proc{world: w, host: i, incoming: make(chan net.Conn), closed: make(chan struct{})}
	log := slog.New(slog.DiscardHandler)
	if testing.Verbose() && *oneSeed > 0 {
		log = slog.New(slog.NewTextHandler(w.t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	w.mu.Lock()
	h := w.hosts[i]
	disk, wanted := h.disk, w.peers
	if h.wanted != nil {
		wanted = h.wanted
	}
	w.mu.Unlock()
	var err error
	p.member, err = Open(Config{
		Dir: w.dir, Name: w.peers[i].Name, Peers: wanted, Revision: w.revision, Listener: p, Logger: log, OnFailure: p.fail,
		Reachable: func() bool { return !p.hidden.Load() },
		files:     errorfs.Wrap(disk, errorfs.InjectorFunc(p.disturb)), Dial: p.dial,
		before: p.beforeLog,
	})
	if err != nil {
		w.t.Errorf("start member %d: %v", i, err)
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	p.stop = stop
	p.serving.Go(func() { p.serve(ctx) })
	w.mu.Lock()
	w.hosts[i].proc = p
	w.mu.Unlock()
}

// fail records that the member has failed. It must not suspect an old disk if there is none.
func (p *proc) fail(err error) {
	p.failed.Store(true)
	if strings.Contains(err.Error(), "old disk") && !p.oldDisks.Load() && !p.dead.Load() {
		p.t.Errorf("member %d: %v", p.host, err)
	}
}

// disturb is called before each operation of the disk.
func (p *proc) disturb(op errorfs.Op) error {
	if p.dead.Load() {
		return nil // the disk is not used any more
	}
	if on := p.hosts[p.host].on; on != nil {
		switch op.Kind {
		case errorfs.OpOpen, errorfs.OpOpenDir, errorfs.OpList, errorfs.OpStat, errorfs.OpGetDiskUsage, errorfs.OpFileClose,
			errorfs.OpFileRead, errorfs.OpFileReadAt, errorfs.OpFileStat, errorfs.OpFilePreallocate, errorfs.OpLock:
		default:
			on(op)
		}
	}
	return nil
}

// beforeLog is called before each write to the log. Simulated time stands still while a mutex is
// waited for, so that the disk itself cannot be slow, and pebble ends the process if some of its
// writes fail.
func (p *proc) beforeLog() error {
	time.Sleep(time.Duration(p.slow.Load()))
	if p.full.Load() && !p.dead.Load() {
		return syscall.ENOSPC
	}
	return nil
}

// serve serves a grid in each term of the member.
func (p *proc) serve(ctx context.Context) {
	for {
		term, err := p.member.Lead(ctx)
		if err != nil {
			return
		}
		g, err := odgm.Open(odgm.Config{Dir: p.room, Storage: term, Confirm: term.Confirm, ChainSecret: []byte("known to all"), Now: p.now})
		if err != nil {
			p.t.Error(err)
			return
		}
		release := g.Hold()
		for _, class := range p.classes {
			if err == nil {
				err = g.Deploy(term.Context(), class)
			}
		}
		release()
		if err == nil {
			p.grid.Store(g)
		} else if !term.Ended() {
			p.t.Errorf("deploy: %v", err)
		}
		<-term.Leaving().Done()
		p.grid.Store(nil)
		closing, cancel := context.WithTimeout(context.Background(), time.Millisecond)
		_ = g.Close(closing) // the next leader has everything
		cancel()
		term.Leave()
	}
}

// now returns the time on the process's clock, which jumps.
func (p *proc) now() time.Time { return time.Now().Add(time.Duration(p.clock.Load())) }

// kill ends a process at once. Of what it has not synced, the disk keeps each block with a
// probability in percent: 100 if only the process has ended, less if the power has failed.
func (w *world) kill(i, survived int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[i]
	if h.proc == nil {
		return
	}
	p := h.proc
	p.dead.Store(true)
	h.disk = h.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: survived, RNG: w.random})
	h.proc = nil
	w.ending.Go(func() { _ = p.end() }) // what is left of it in this test has no effect
}

// wipe ends the process of a host, and gives it an empty disk.
func (w *world) wipe(i int) {
	w.kill(i, 0)
	w.hosts[i].disk = vfs.NewCrashableMem()
}

// quit stops a process as an operator does.
func (w *world) quit(i int) {
	if p := w.running(i); p != nil {
		if err := p.end(); err != nil && !p.failed.Load() {
			w.t.Errorf("stop member %d: %v", i, err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.hosts[i].proc = nil
	}
}

func (p *proc) end() error {
	p.stop()
	err := p.member.Close()
	p.serving.Wait()
	return err
}

// term returns the term of a member, once it leads.
func (w *world) term(i int) *Term {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	term, err := w.running(i).member.Lead(ctx)
	if err != nil {
		panic(fmt.Sprintf("member %d does not lead: %v\n%s", i, err, w.describe())) // a bubble cannot end with members that run
	}
	return term
}

// complete waits until a number of members decide and have everything, and returns the one that
// leads.
func (w *world) complete(voters int) (leader int) {
	w.within(time.Minute, fmt.Sprintf("%d members have everything", voters), func() bool {
		for i := range w.hosts {
			p := w.running(i)
			if p == nil || p.member.raft.State() != raft.Leader || len(p.member.voters()) != voters {
				continue
			}
			leader = i
			there, _ := answering(p.member.voters(), p.member.askAll(context.Background()))
			return len(there) == voters && !slices.ContainsFunc(w.hosts, func(h *host) bool {
				return h.proc != nil && h.proc.member.machine.applied.Load() < p.member.machine.applied.Load()
			})
		}
		return false
	})
	return leader
}

func (w *world) running(i int) *proc {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hosts[i].proc
}

// leader returns a process that serves and is reached, or nil. Several can believe that they lead.
func (w *world) leader() *proc {
	first := w.number(len(w.hosts))
	for i := range w.hosts {
		if p := w.running((first + i) % len(w.hosts)); p != nil && p.grid.Load() != nil && !p.hidden.Load() {
			return p
		}
	}
	return nil
}

// setCut stops or restores what goes from one host to another.
func (w *world) setCut(from, to int, cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut[[2]int{from, to}] = cut
}

func (w *world) isCut(from, to int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cut[[2]int{from, to}]
}

// heal ends all faults but that of missing processes.
func (w *world) heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.cut)
	for _, h := range w.hosts {
		if h.proc != nil {
			h.proc.slow.Store(0)
			h.proc.full.Store(false)
			h.proc.hidden.Store(false)
		}
	}
}

// end stops everything.
func (w *world) end() {
	w.heal()
	var all sync.WaitGroup
	for i := range w.hosts {
		all.Go(func() { w.quit(i) })
	}
	all.Wait()
	w.ending.Wait()
}

// Accept implements net.Listener, and so do the following methods.
func (p *proc) Accept() (net.Conn, error) {
	select {
	case conn := <-p.incoming:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *proc) Close() error {
	close(p.closed)
	return nil
}

func (p *proc) Addr() net.Addr { return address(p.peers[p.host].Address) }

// dial connects with the process of another host.
func (p *proc) dial(ctx context.Context, address string) (net.Conn, error) {
	to, err := strconv.Atoi(strings.TrimPrefix(address, "host:"))
	if err != nil {
		return nil, err
	}
	for p.isCut(p.host, to) || p.isCut(to, p.host) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(10 * time.Millisecond):
		}
	}
	other := p.running(to)
	if other == nil || p.dead.Load() {
		return nil, syscall.ECONNREFUSED
	}
	near, a := net.Pipe()
	far, b := net.Pipe()
	p.ending.Go(func() { p.carry(p, other, a, b) }) // both end when one side closes its connection
	p.ending.Go(func() { p.carry(other, p, b, a) })
	select {
	case other.incoming <- far:
		return near, nil
	case <-other.closed:
		err = syscall.ECONNREFUSED
	case <-ctx.Done():
		err = ctx.Err()
	}
	return nil, errors.Join(err, near.Close(), far.Close())
}

// carry carries data from one process to another. What cannot pass is delivered later, as by TCP.
func (w *world) carry(from, to *proc, source, target net.Conn) {
	defer source.Close()
	defer target.Close()
	data := make([]byte, 64<<10)
	for {
		n, err := source.Read(data)
		if err != nil {
			return
		}
		time.Sleep(time.Duration(w.number(500)) * time.Microsecond)
		for w.isCut(from.host, to.host) && !from.dead.Load() && !to.dead.Load() {
			time.Sleep(10 * time.Millisecond)
		}
		if from.dead.Load() || to.dead.Load() {
			return
		}
		if _, err := target.Write(data[:n]); err != nil {
			return
		}
	}
}

// within waits for some simulated time until a condition holds.
func (w *world) within(limit time.Duration, what string, holds func() bool) {
	for begun := time.Now(); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Since(begun) > limit {
			w.t.Errorf("after %v still not: %s\n%s", limit, what, w.describe())
			return
		}
	}
}

func (w *world) describe() string {
	var text strings.Builder
	for i := range w.hosts {
		if p := w.running(i); p != nil {
			fmt.Fprintf(&text, "%+v, serves: %v, failed: %v\n", p.member.status(), p.grid.Load() != nil, p.failed.Load())
		}
	}
	return text.String()
}
