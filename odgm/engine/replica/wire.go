package replica

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// The first byte of a connection between members is its purpose. On one for questions, each
// further byte is a question.
const (
	forRaft      byte = 'r'
	forQuestions byte = 'q'
	forOrders    byte = 'o'

	everything byte = 'q' // the whole status
	onlyTerm   byte = 't' // id and term; an earlier release answers with the whole status
)

// wire carries the connections between members. It implements raft.StreamLayer.
type wire struct {
	listener net.Listener
	dial     func(ctx context.Context, address string) (net.Conn, error)
	address  string // of this member, as the others know it
	member   *Member
	incoming chan net.Conn // for raft

	mu      sync.Mutex
	closed  bool
	open    map[net.Conn]struct{} // connections with questions
	asking  map[string]*line      // by address
	stopped chan struct{}
	running sync.WaitGroup
}

func newWire(m *Member, address string) *wire {
	return &wire{
		listener: m.cfg.Listener, dial: m.cfg.Dial, address: address, member: m, incoming: make(chan net.Conn),
		open: map[net.Conn]struct{}{}, asking: map[string]*line{}, stopped: make(chan struct{}),
	}
}

// start begins to accept connections.
func (w *wire) start() { w.running.Go(w.serve) }

// serve accepts connections until the wire is closed.
func (w *wire) serve() {
	for {
		conn, err := w.listener.Accept()
		if err != nil {
			select {
			case <-w.stopped:
				return
			case <-time.After(10 * time.Millisecond): // such as too many open files
				continue
			}
		}
		w.running.Go(func() { w.take(conn) })
	}
}

// take hands a connection to raft, or answers questions on it until it is closed.
func (w *wire) take(conn net.Conn) {
	const patience = 10 * time.Second
	var first [1]byte
	if !w.keep(conn) {
		return
	}
	defer w.drop(conn)
	if err := conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return
	}
	if _, err := conn.Read(first[:]); err != nil || conn.SetReadDeadline(time.Time{}) != nil {
		return
	}
	switch first[0] {
	case forRaft:
		select {
		case w.incoming <- ending{conn, w.member}: // raft closes it
			w.release(conn)
		case <-w.stopped:
		}
	case forQuestions:
		answers := json.NewEncoder(conn)
		for {
			if _, err := conn.Read(first[:]); err != nil || answers.Encode(w.member.answer(first[0])) != nil {
				return
			}
		}
	case forOrders:
		w.member.takeOrder(conn)
	}
}

func (w *wire) keep(conn net.Conn) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		conn.Close() //nolint:errcheck // there is nothing on it
		return false
	}
	w.open[conn] = struct{}{}
	return true
}

func (w *wire) release(conn net.Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.open, conn)
}

// drop closes a connection unless it was released.
func (w *wire) drop(conn net.Conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, ours := w.open[conn]; ours {
		delete(w.open, conn)
		conn.Close() //nolint:errcheck // the other side has closed it
	}
}

// Accept implements net.Listener, for raft.
func (w *wire) Accept() (net.Conn, error) {
	select {
	case conn := <-w.incoming:
		return conn, nil
	case <-w.stopped:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener. It returns the address that the other members use.
func (w *wire) Addr() net.Addr { return address(w.address) }

type address string

// Network implements net.Addr.
func (address) Network() string { return "tcp" }

// String implements net.Addr.
func (a address) String() string { return string(a) }

// Dial implements raft.StreamLayer. The address is one of expecting. The one in the list of members
// goes first: only a leader can change those that raft knows, and there is none if most are
// outdated.
func (w *wire) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	address, id, _ := strings.Cut(string(to), "/")
	if id == string(w.member.id) {
		return w.dialOwn(timeout)
	}
	addresses := []string{address}
	if p, listed := w.member.peer(nameOf(raft.ServerID(id))); listed && p.Address != address {
		addresses = []string{p.Address, address}
	}
	var errs []error
	for _, address := range addresses {
		conn, err := w.dialMember(address, id, timeout/time.Duration(len(addresses)))
		if err == nil {
			return conn, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// dialMember connects raft to the member with an id. Raft's messages have nothing that tells groups
// apart, and would overwrite the data of a member of another one.
func (w *wire) dialMember(address, id string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	status, err := w.ask(ctx, nil, address, onlyTerm)
	if err == nil && status.ID != id {
		err = fmt.Errorf("member %s is expected at %s, which is the address of %s", id, address, status.ID)
	}
	if err != nil {
		return nil, err
	}
	conn, err := w.connect(ctx, address, forRaft)
	if err != nil {
		return nil, err
	}
	return watched{conn}, nil
}

// watched is a connection whose Write fails if the other side takes nothing for a while. Raft's own
// time limit for a copy of everything grows with its size.
type watched struct{ net.Conn }

// Write implements net.Conn.
func (c watched) Write(data []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return 0, err
	}
	return c.Conn.Write(data)
}

// limited is raft's transport with messages of a limited size, as raft itself only counts entries.
// Its connections are those to the member with an id, not to whoever has the address.
type limited struct {
	*raft.NetworkTransport
	journal *journal
	inbox   chan raft.RPC // for raft's main loop
	pause   time.Duration // before entries are sent again
	// leads reports whether this member leads another one in a term of raft.
	leads func(id raft.ServerID, term uint64) bool
}

// newLimited returns the transport for raft. It ends with the wire.
func newLimited(transport *raft.NetworkTransport, m *Member, started *atomic.Pointer[raft.Raft]) limited {
	t := limited{NetworkTransport: transport, journal: m.journal, inbox: make(chan raft.RPC, 1), pause: m.cfg.Patience / 5}
	t.leads = func(id raft.ServerID, term uint64) bool {
		r := started.Load()
		return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term &&
			slices.ContainsFunc(r.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == id })
	}
	m.wire.running.Go(func() {
		for {
			select {
			case <-m.wire.stopped:
				return
			case rpc := <-transport.Consumer():
				if args, is := rpc.Command.(*raft.AppendEntriesRequest); is && m.followsPlace(args) {
					args.PrevLogEntry, args.PrevLogTerm = 0, 0 // raft does not compare them then
				}
				select {
				case <-m.wire.stopped:
					return
				case t.inbox <- rpc:
				}
			}
		}
	})
	return t
}

// followsPlace reports whether entries follow the last one that was cut off the log. Raft would
// look for that one in the log and refuse them, so that the member never caught up.
func (m *Member) followsPlace(args *raft.AppendEntriesRequest) bool {
	if first, _ := m.journal.bounds(); first != args.PrevLogEntry+1 {
		return false
	}
	p, err := m.machine.place()
	return err == nil && p.Index == args.PrevLogEntry && p.Term == args.PrevLogTerm
}

// Consumer implements raft.Transport.
func (t limited) Consumer() <-chan raft.RPC { return t.inbox }

// SetHeartbeatHandler implements raft.Transport. Raft's handler would change the term beside its
// main loop, which then writes the entries of a replaced leader with the term of the next one. So
// the main loop gets heartbeats too. They are answered at once, as it may wait for the disk, and
// the leader takes nothing from the answer but that there is one.
func (t limited) SetHeartbeatHandler(func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		select {
		case t.inbox <- raft.RPC{Command: rpc.Command, RespChan: make(chan raft.RPCResponse, 1)}:
		default: // the main loop is busy, and another heartbeat follows
		}
		beat := rpc.Command.(*raft.AppendEntriesRequest)
		rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: beat.ProtocolVersion}, Term: beat.Term, Success: true}, nil)
	})
}

// expecting returns the address for [wire.Dial].
func expecting(id raft.ServerID, at raft.ServerAddress) raft.ServerAddress {
	return at + "/" + raft.ServerAddress(id)
}

// maxMessage is the size in bytes beyond which a message gets no further entries.
const maxMessage = 8 << 20

// shorten removes the last entries of a message that is too large. Raft continues after those that
// are left.
func shorten(args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	size := 0
	for i, l := range args.Entries {
		if size += len(l.Data); size > maxMessage && i > 0 {
			args.Entries = args.Entries[:i]
			break
		}
	}
	return args
}

// AppendEntries implements raft.Transport. Other members must not apply what this one could still
// forget. Entries are sent until they arrive: after failures, raft would pause for up to ten
// seconds, in which a member that is back seems ready, but counts for no majority.
func (t limited) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	args.LeaderCommitIndex = t.journal.onDisk(args.LeaderCommitIndex)
	heartbeat := args.PrevLogEntry == 0 && len(args.Entries) == 0
	for {
		err := t.NetworkTransport.AppendEntries(id, expecting(id, to), shorten(args), resp)
		if err == nil || heartbeat || !t.leads(id, args.Term) {
			return err
		}
		time.Sleep(t.pause)
	}
}

// RequestVote implements raft.Transport.
func (t limited) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.NetworkTransport.RequestVote(id, expecting(id, to), args, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (t limited) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.NetworkTransport.RequestPreVote(id, expecting(id, to), args, resp)
}

// InstallSnapshot implements raft.Transport.
func (t limited) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.NetworkTransport.InstallSnapshot(id, expecting(id, to), args, resp, data)
}

// TimeoutNow implements raft.Transport.
func (t limited) TimeoutNow(id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, expecting(id, to), args, resp)
}

// connect returns a new connection to the member at an address.
func (w *wire) connect(ctx context.Context, to string, purpose byte) (net.Conn, error) {
	conn, err := w.dial(ctx, to)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write([]byte{purpose}); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// Close stops all connections that raft does not have.
func (w *wire) Close() error {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return nil
	}
	w.closed = true
	close(w.stopped)
	for conn := range w.open {
		conn.Close() //nolint:errcheck // it ends a read
	}
	lines := w.asking
	w.mu.Unlock()
	err := w.listener.Close()
	for _, l := range lines {
		l.hangUp()
	}
	w.running.Wait()
	return err
}

// line is a connection for questions to one member.
type line struct {
	address string
	turn    chan struct{} // has an element while a question is asked
	mu      sync.Mutex
	conn    net.Conn
	answers *json.Decoder
}

// ask returns what the member at an address answers to a question. Questions to a member are asked
// one after the other; one whose turn has not come when enough is closed is not asked.
func (w *wire) ask(ctx context.Context, enough <-chan struct{}, address string, question byte) (status Status, err error) {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return status, net.ErrClosed
	}
	l := w.asking[address]
	if l == nil {
		l = &line{address: address, turn: make(chan struct{}, 1)}
		w.asking[address] = l
	}
	w.mu.Unlock()
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-enough:
		return status, context.Canceled
	case <-ctx.Done():
		return status, ctx.Err()
	}
	kept := l.isOpen()
	if status, err = l.ask(ctx, w, question); err != nil {
		l.hangUp()
	}
	if err != nil && kept && ctx.Err() == nil { // the member was restarted
		status, err = l.ask(ctx, w, question)
	}
	if err != nil {
		l.hangUp()
		return status, fmt.Errorf("ask member at %s: %w", address, err)
	}
	return status, nil
}

func (l *line) ask(ctx context.Context, w *wire, question byte) (status Status, err error) {
	l.mu.Lock()
	conn, answers := l.conn, l.answers
	l.mu.Unlock()
	if conn == nil {
		if conn, err = w.connect(ctx, l.address, forQuestions); err != nil {
			return status, err
		}
		answers = json.NewDecoder(bufio.NewReader(conn))
		l.mu.Lock()
		l.conn, l.answers = conn, answers
		l.mu.Unlock()
	}
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) }) //nolint:errcheck // it ends a read
	defer stop()
	if _, err := conn.Write([]byte{question}); err != nil {
		return status, err
	}
	if err := answers.Decode(&status); err != nil {
		return status, err
	}
	if !stop() {
		return status, ctx.Err() // the connection has a deadline in the past
	}
	return status, nil
}

func (l *line) isOpen() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conn != nil
}

func (l *line) hangUp() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		l.conn.Close() //nolint:errcheck // nothing is lost
		l.conn = nil
	}
}
