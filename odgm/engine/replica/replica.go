// Package replica keeps the data of a grid on several members, which are processes on different
// machines. One of them leads: it runs the grid. The others keep copies, and one of them takes over
// when the leader fails.
//
// Guarantee: a commit of an engine of a [Term] is acknowledged once a majority of the members has
// it on disk, and every later leader has it. A commit by a member that no longer leads changes
// nothing. See DESIGN.md in this directory.
package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// Peer is a member as the others know it.
type Peer struct {
	Name string
	// Address is the host and port for the other members. The host is resolved for each connection.
	Address string
	// Leaving reports that the leader is to remove this member. It does so when all others decide.
	Leaving bool
}

// Config configures a member.
type Config struct {
	// Dir is the data folder of the grid. Data of a grid without members becomes the first copy.
	Dir string
	// Name is the name of this member among Peers.
	Name string
	// Peers are the wanted members, in the same order on each of them. The leader adds and removes
	// members until they are the actual ones. SetPeers replaces them. Revision is the number of the
	// list, if lists are numbered: the members then take the newest one from each other.
	Peers    []Peer
	Revision int64
	// Listener accepts the connections of the other members; it belongs to the member.
	Listener net.Listener
	// Dial connects to the address of another member; nil means TCP.
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	Logger *slog.Logger
	// Patience is the time without a sign of the leader after which another member tries to lead; 0
	// means 500 ms.
	Patience time.Duration
	// Reachable reports whether clients can reach this member; nil means always. While they cannot,
	// it does not lead if another member is reachable.
	Reachable func() bool
	// OnFailure is called once if the member cannot go on, for example because its disk hangs. The
	// process has to end then, without waiting for anything: until then, the member may keep others
	// from leading, and Close may not return.
	OnFailure func(error)

	// Of tests: other files than those of the machine, and what happens before each write to the
	// log.
	files  vfs.FS
	before func() error
}

// peerList is a list of wanted members with its number, or 0.
type peerList struct {
	peers    []Peer
	revision int64
}

// Member is one of the processes that keep the data.
type Member struct {
	cfg     Config
	list    atomic.Pointer[peerList]
	log     *slog.Logger
	id      raft.ServerID
	machine *machine
	journal *journal
	wire    *wire
	raft    *raft.Raft
	notify  chan bool
	hungUp  chan struct{} // has an element after a connection of raft was closed
	single  bool          // there was data of a grid without members at the start
	fresh   freshness

	drained atomic.Bool // see Drain
	letGo   atomic.Bool // the group has removed this member
	cutOff  time.Time   // since when clients do not reach this member; only used by keepMembers
	leaves  bool        // the group has everything without this member; only used by keepMembers
	handing atomic.Bool // the leadership is being handed over, so no term begins
	killed  atomic.Bool

	mu        sync.Mutex
	term      *Term         // written by follow only
	problem   string        // see Status
	changed   chan struct{} // closed and replaced when term changes
	closing   bool          // guards additions to proposals
	proposals sync.WaitGroup

	heard     atomic.Pointer[[]reply] // the last answers of the members
	asked     chan struct{}           // closed when the other members have been asked once
	stop      context.CancelFunc
	running   sync.WaitGroup
	failure   sync.Once
	failed    atomic.Bool
	transport *raft.NetworkTransport
}

const (
	defaultPatience = 500 * time.Millisecond
	// logBytes limits the size of the log that is kept for members that come back. A member that
	// needs more gets a copy of everything.
	logBytes   = 256 << 20
	logEntries = 10240
)

// Open starts a member with the data in its folder.
func Open(cfg Config) (_ *Member, err error) {
	cfg.Patience = cmp.Or(cfg.Patience, defaultPatience)
	if cfg.files == nil {
		cfg.files = vfs.Default
	}
	if cfg.Dial == nil {
		cfg.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	if cfg.Reachable == nil {
		cfg.Reachable = func() bool { return true }
	}
	if cfg.before == nil {
		cfg.before = func() error { return nil }
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	m := &Member{cfg: cfg, log: cfg.Logger.With("member", cfg.Name), notify: make(chan bool, 16), hungUp: make(chan struct{}, 1), changed: make(chan struct{}), asked: make(chan struct{})}
	m.SetPeers(cfg.Peers, cfg.Revision)
	if _, found := m.peer(cfg.Name); !found {
		return nil, fmt.Errorf("member %q is not among the members %v", cfg.Name, cfg.Peers)
	}
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("start member %s: %w", cfg.Name, err), m.Close())
		}
	}()
	dir := filepath.Join(cfg.Dir, FolderName)
	if m.machine, err = openMachine(cfg.files, dir, m.log, m.fail); err != nil {
		return nil, err
	}
	if m.journal, err = openJournal(cfg.files, filepath.Join(dir, "log"), m.log, m.fail); err != nil {
		return nil, err
	}
	m.journal.before, m.journal.applied, m.machine.await = cfg.before, m.machine.applied.Load, m.journal.await
	var started atomic.Pointer[raft.Raft]
	m.journal.leads = func() bool {
		r := started.Load()
		return r != nil && r.State() == raft.Leader
	}
	at, err := m.machine.place()
	if err == nil {
		err = m.journal.matches(at)
	}
	if err != nil {
		return nil, err
	}
	if m.id, err = m.machine.identity(cfg.Name); err != nil {
		return nil, err
	}
	m.fresh.at = m.journal.timeOf(m.machine.applied.Load())
	classes, err := SingleClasses(cfg.Dir)
	if err != nil {
		return nil, err
	}
	m.single = len(classes) > 0
	own, _ := m.peer(cfg.Name)
	m.wire = newWire(m, own.Address)
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: m.wire, MaxPool: 3, Timeout: 10 * time.Second, Logger: newLogger(m.log),
		MaxRPCsInFlight: 1, // with more, raft can wait for itself when it loses the lead, so that it never stops
	})
	transport.TimeoutScale = 64 << 20 // a copy of everything has 10 s for this many bytes
	m.transport = transport
	if m.raft, err = raft.NewRaft(m.raftConfig(), m.machine, m.journal, m.journal, snapshots{m.machine}, newLimited(transport, m, &started)); err != nil {
		return nil, errors.Join(err, transport.Close())
	}
	started.Store(m.raft)
	m.wire.start()
	m.running.Go(func() { m.follow(ctx) })
	m.running.Go(func() { m.keepMembers(ctx) })
	m.running.Go(func() { m.succeed(ctx) })
	return m, nil
}

// FolderName is the name of the folder in the grid's data folder with all data of a member.
const FolderName = "replica"

func (m *Member) raftConfig() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = m.id
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = m.cfg.Patience, m.cfg.Patience, m.cfg.Patience
	c.CommitTimeout = m.cfg.Patience / 10
	c.BatchApplyCh = true
	c.MaxAppendEntries = 64
	c.TrailingLogs, c.SnapshotThreshold, c.SnapshotInterval = logEntries, logEntries, 10*time.Second
	c.NotifyCh = m.notify
	c.NoSnapshotRestoreOnStart = true // the state is on disk
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	c.Logger = newLogger(m.log)
	return c
}

// SetPeers replaces the list of wanted members, unless this member knows a later revision. It has
// to be replaced on all of them; with revisions, at least on one.
func (m *Member) SetPeers(peers []Peer, revision int64) {
	for {
		known := m.list.Load()
		if known != nil && revision != 0 && revision < known.revision || m.list.CompareAndSwap(known, &peerList{peers, revision}) {
			return
		}
	}
}

func (m *Member) peer(name string) (Peer, bool) {
	for _, p := range m.list.Load().peers {
		if p.Name == name {
			return p, true
		}
	}
	return Peer{}, false
}

// Lead waits until this member leads and has all data that was ever acknowledged, and returns its
// term.
func (m *Member) Lead(ctx context.Context) (*Term, error) {
	for {
		m.mu.Lock()
		term, changed := m.term, m.changed
		m.mu.Unlock()
		if term != nil && term.ctx.Err() == nil {
			return term, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// follow begins and ends terms when raft reports it. A term can also end by itself, after a commit
// whose result is not known, while this member still leads.
func (m *Member) follow(ctx context.Context) {
	defer m.setTerm(nil)
	again := time.NewTicker(m.cfg.Patience)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case leads := <-m.notify: // raft waits for its reader, but a new leader also ends the wait in begin
			m.setTerm(nil)
			if leads {
				m.setTerm(m.begin(ctx))
			}
		case <-again.C:
			m.mu.Lock()
			ended := m.term == nil || m.term.ctx.Err() != nil
			m.mu.Unlock()
			if ended && m.raft.State() == raft.Leader && !m.handing.Load() {
				m.setTerm(m.begin(ctx))
			}
		}
	}
}

// begin returns a new term, once all earlier commits are in this member's copy, or nil if another
// member leads.
func (m *Member) begin(ctx context.Context) *Term {
	select {
	case <-m.asked: // another group may have replaced this one
	case <-ctx.Done():
		return nil
	}
	if m.isOutdated() {
		return nil
	}
	result, err := m.propose(encodeEntry(0, nil))
	if err != nil {
		return nil
	}
	began, ok := result.(begun)
	if !ok {
		return nil
	}
	term := &Term{member: m, begun: began}
	term.ctx, term.end = context.WithCancelCause(ctx)
	term.leaving, term.askToLeave = context.WithCancel(term.ctx)
	if err := m.prepare(term); err != nil {
		term.end(err)
		if m.raft.State() == raft.Leader && ctx.Err() == nil {
			m.fail(fmt.Errorf("begin a group of members: %w", err))
		}
		return nil
	}
	m.log.Info("this member leads", "term", began.number)
	return term
}

// prepare gives a new group its id, and the data of the grid without members if there is any. Until
// then, the group has this member alone.
func (m *Member) prepare(t *Term) error {
	if begun, copied, err := m.takeover(); begun || err != nil {
		if err == nil {
			err = m.takeOver(t, copied)
		}
		if err != nil {
			return err
		}
	}
	if m.machine.group() != "" {
		return nil
	}
	return t.commit(appendWrite(nil, put, groupKey, []byte(newNumber())))
}

// propose adds an entry to the log and returns its result. Close waits for it, as raft never
// answers some of the entries that it has when it stops.
func (m *Member) propose(entry []byte) (result any, err error) {
	m.mu.Lock()
	if m.closing {
		m.mu.Unlock()
		return nil, raft.ErrNotLeader
	}
	m.proposals.Add(1)
	m.mu.Unlock()
	defer m.proposals.Done()
	future := m.raft.Apply(entry, 0)
	if err := future.Error(); err != nil {
		return nil, err
	}
	return future.Response(), nil
}

func (m *Member) setTerm(term *Term) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.term != nil {
		m.term.end(ErrNotLeading)
	}
	m.term = term
	close(m.changed)
	m.changed = make(chan struct{})
}

func (m *Member) fail(err error) {
	m.failure.Do(func() {
		m.failed.Store(true)
		m.log.Error("this member has failed; restart the process", "error", err)
		m.stop()
		if m.cfg.OnFailure != nil {
			m.cfg.OnFailure(err)
		}
	})
}

// Transfer hands the leadership over to another member, if this one leads and another one is able
// to.
func (m *Member) Transfer() error {
	if m.failed.Load() || m.raft.State() != raft.Leader || len(m.voters()) < 2 {
		return nil
	}
	return m.raft.LeadershipTransfer().Error()
}

// Close hands the leadership over and stops the member. Its data stays.
func (m *Member) Close() error {
	var errs []error
	m.mu.Lock()
	m.closing = true
	m.mu.Unlock()
	m.stop()
	if m.raft != nil {
		m.machine.stopWaiting()
		if m.failed.Load() {
			errs = append(errs, m.transport.Close()) // from here on, no other member hears of it
			close(m.journal.abandoned)
			m.journal.disk.StopWaiting()
		}
	}
	m.running.Wait()
	m.proposals.Wait()
	if m.raft != nil {
		if m.killed.Load() {
			m.log.Info("killed")
		} else if err := m.Transfer(); err != nil {
			m.log.Warn("the leadership was not handed over; the other members elect a leader", "error", err)
		}
		errs = append(errs, m.raft.Shutdown().Error())
		m.transport.CloseStreams()
	}
	if m.wire != nil {
		errs = append(errs, m.wire.Close())
	} else {
		errs = append(errs, m.cfg.Listener.Close())
	}
	if m.journal != nil {
		errs = append(errs, m.journal.Close())
	}
	switch {
	case m.machine == nil:
	case m.killed.Load():
		errs = append(errs, m.machine.abandon())
	default:
		errs = append(errs, m.machine.Close())
	}
	return errors.Join(errs...)
}

// Kill ends the member as if its process had died: it does not hand the leadership over, and its
// copy is not synced. Open starts it again.
func (m *Member) Kill() error {
	m.killed.Store(true)
	return m.Close()
}
