package zenoh

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/hpcclab/oaas-go/broker/zenoh/scouting"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// face is a connected node from the point of view of the session.
type face struct {
	s    *Session
	t    *transport.Transport
	peer transport.Peer
	log  *slog.Logger
	// asks reports that the remote node only declares what an interest requests, so unknown
	// subscribers and queryables may exist. Peers declare everything to each other.
	asks bool
	// guest is set if this session is a peer and the remote node is its client.
	guest *clientState
	// names is set if the remote node is a router that this session has dialled, and is believed who
	// has sent a message.
	names bool
	ready chan struct{} // closed when the introduction has been sent

	introduces []*namedKey // whose numbers the introduction declares
	// set if this session is a peer and the remote node is a peer or a router
	neighbour *scouting.Neighbour

	// order is held while declarations are sent, so that none of them overtakes the introduction of
	// a new face. It is locked before Session.mu.
	order sync.Mutex

	// The following fields are guarded by Session.mu.
	told        map[KeyExpr]uint16 // key expressions whose numbers the remote node knows
	subscribers entities[*remote]
	queryables  entities[*remote]
	tokens      entities[*remote]
	theirs      map[uint16]string // key expressions that the remote node has declared, by number
	theirsBytes int
	finals      map[uint32]struct{} // interests that have been answered
	initial     bool                // a peer has declared everything that existed when it connected

	// The following fields are only used by the reading goroutine.
	routes  map[string]*delivery
	last    lastDelivery
	version uint64 // version of the session for which routes is valid
	user    string // of the last message
	buffer  []byte
	sample  Sample      // reused for the sample that is passed to subscribers
	pushed  *Subscriber // subscriber that may still have to be woken for its samples, or nil
	reply   Reply       // reused for the reply that is passed to a query

	later   sync.Once
	queue   *mailbox[queued] // messages that the reader could not send at once
	waiting atomic.Int32     // number of unsent messages in the queue
}

// queued is a message that waits for room in the transport.
type queued struct {
	m   wire.Network
	qos wire.QoS
}

// remote is an entity that another node has declared.
type remote struct {
	id   uint32
	key  KeyExpr
	info wire.QueryableInfo
}

func (r *remote) entity() (uint32, KeyExpr) { return r.id, r.key }

// Limits of the declarations of another node.
const (
	maxRemote     = 1 << 20  // subscribers, queryables and tokens, each
	maxTheirBytes = 16 << 20 // size of key expressions in bytes
)

func newFace(s *Session, t *transport.Transport, dialled bool) *face {
	peer := t.Peer()
	f := &face{
		s: s, t: t, peer: peer, asks: s.config.Mode != Peer || peer.WhatAmI != Peer,
		ready: make(chan struct{}), names: dialled && peer.WhatAmI == Router,
		log:  s.log.With("peer", peer.ZID.String(), "link", peer.Remote),
		told: make(map[KeyExpr]uint16), theirs: make(map[uint16]string),
		finals: make(map[uint32]struct{}), routes: make(map[string]*delivery),
	}
	if s.config.Mode == Peer && peer.WhatAmI == Client {
		f.asks, f.initial, f.guest = false, true, &clientState{f: f}
	}
	f.queue = newMailbox(func(q queued) {
		// fails only if the connection has ended
		_ = t.Send(s.ctx, q.m, transport.Delivery{QoS: q.qos})
		f.waiting.Add(-1)
	}, Handlers{Queue: maxQueued}, sinkOptions[queued]{})
	return f
}

// serve adds the face to the session, runs it until its connection ends, and returns the reason for
// the end.
func (f *face) serve(ctx context.Context) error {
	f.order.Lock()
	introduction, err := f.s.join(f)
	if err != nil {
		f.order.Unlock()
		f.t.Abort(wire.CloseGeneric)
		return err
	}
	var serving sync.WaitGroup
	f.t.AfterBatch(f.afterBatch)
	serving.Go(func() {
		err = f.t.Serve(ctx, f.handle)
		f.flush()
	})
	for _, m := range introduction {
		if f.send(ctx, m, wire.QoSDeclare) != nil {
			break // the connection has ended
		}
	}
	f.s.introduced(f)
	f.order.Unlock()
	close(f.ready)
	serving.Wait()
	f.s.disconnect(f, err)
	return err
}

// announce sends a declaration or an interest. It returns no error if the connection ends, because
// the introduction on the next connection includes all declarations.
func (f *face) announce(ctx context.Context, m wire.Network) error {
	return f.announceAs(ctx, m, wire.QoSDeclare)
}

func (f *face) announceAs(ctx context.Context, m wire.Network, qos wire.QoS) error {
	if f.guest != nil {
		f.guest.tell()
		return nil
	}
	f.order.Lock()
	defer f.order.Unlock()
	return f.send(ctx, m, qos)
}

func (f *face) send(ctx context.Context, m wire.Network, qos wire.QoS) error {
	err := f.t.Send(ctx, m, transport.Delivery{QoS: qos})
	if errors.Is(err, transport.ErrClosed) || errors.Is(err, transport.ErrUnresponsive) {
		return nil
	}
	return err
}

// maxQueued is the maximum number of messages from the reader that may wait for the remote node.
const maxQueued = 1 << 18

// answer sends a message from the reading goroutine, which must not wait. If the transport has no
// room, another goroutine sends the message later, in order.
func (f *face) answer(m wire.Network, qos wire.QoS) {
	qos.Congestion = wire.Block
	if f.waiting.Load() == 0 {
		if err := f.t.Send(f.s.ctx, m, transport.Delivery{QoS: qos, NoWait: true}); !errors.Is(err, ErrCongested) {
			return // sent, or the connection has ended
		}
	}
	f.later.Do(func() { f.s.work.Go(func() { f.queue.work(false) }) })
	f.waiting.Add(1)
	if !f.queue.push(&queued{m, qos}) {
		f.waiting.Add(-1)
	}
}

// handle processes a received message. An error ends the connection.
func (f *face) handle(m wire.Network) error {
	if push, ok := m.(*wire.Push); ok {
		f.push(push)
		return nil
	}
	f.flush() // because the following may take time
	switch m := m.(type) {
	case *wire.Request:
		f.request(m)
	case *wire.Response:
		f.response(m)
	case *wire.ResponseFinal:
		f.s.queries.final(m.ID, f)
	case *wire.Declare:
		return f.declare(m)
	case *wire.Interest:
		return f.interest(m)
	case *wire.OAM:
		return f.gossip(m)
	}
	return nil
}

// userOf returns the user of a message, which says that it is one of said.
func (f *face) userOf(said []byte) string {
	if !f.names {
		return ""
	}
	if f.user != string(said) {
		f.user = string(said)
	}
	return f.user
}

// expand returns the text of a key, which is valid until the next call. It is empty if the key's
// number has not been declared.
func (f *face) expand(w *wire.WireExpr) []byte {
	if w.Scope == 0 {
		return w.Suffix
	}
	f.s.mu.RLock()
	prefix := f.theirs[w.Scope]
	if w.Mapping == wire.Receiver {
		prefix = f.s.keys.text(w.Scope)
	}
	f.s.mu.RUnlock()
	if prefix == "" {
		return nil
	}
	f.buffer = append(append(f.buffer[:0], prefix...), w.Suffix...)
	return f.buffer
}

// key returns a copy of a message's key, or the zero KeyExpr if it is invalid.
func (f *face) key(w *wire.WireExpr) KeyExpr {
	text := f.expand(w)
	if len(text) == 0 {
		return KeyExpr{}
	}
	key, err := NewKeyExpr(string(text))
	if err != nil {
		f.log.Debug("key expression ignored", "error", err)
		return KeyExpr{}
	}
	return key
}

// declare processes a declaration of the remote node.
func (f *face) declare(m *wire.Declare) error {
	switch m.Kind {
	case wire.DeclareKeyExpr:
		return f.nameKey(uint16(m.ID), string(f.expand(&m.Key)))
	case wire.UndeclareKeyExpr:
		f.s.mu.Lock()
		defer f.s.mu.Unlock()
		f.theirsBytes -= len(f.theirs[uint16(m.ID)])
		delete(f.theirs, uint16(m.ID))
		f.last = lastDelivery{}
	case wire.DeclareSubscriber, wire.DeclareQueryable:
		if key := f.key(&m.Key); !key.IsZero() {
			return f.add(m.Kind, &remote{m.ID, key, m.Queryable})
		}
	case wire.UndeclareSubscriber, wire.UndeclareQueryable:
		f.remove(m.Kind, m.ID)
	case wire.DeclareToken:
		if key := f.key(&m.Key); !key.IsZero() {
			return f.tokenUp(m, key)
		}
	case wire.UndeclareToken:
		f.tokenDown(m.ID, f.key(&m.Key))
	case wire.DeclareFinal:
		f.final(m)
	}
	return nil
}

// nameKey stores a key expression to which the remote node will refer by a number.
func (f *face) nameKey(id uint16, text string) error {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	if id == 0 || text == "" || f.theirs[id] != "" {
		return nil // not valid, or already declared: the protocol keeps the first declaration
	}
	if f.theirsBytes += len(text); f.theirsBytes > maxTheirBytes {
		return fmt.Errorf("%w: key expressions of %d bytes", ErrTooMany, f.theirsBytes)
	}
	f.theirs[id] = text
	f.last = lastDelivery{}
	return nil
}

// kindOf returns the table for a kind of declaration.
func (f *face) kindOf(k wire.DeclareKind) *entities[*remote] {
	if k == wire.DeclareSubscriber || k == wire.UndeclareSubscriber {
		return &f.subscribers
	}
	return &f.queryables
}

// outdated returns the entities that a router has declared with the same key before. A router uses
// one number for each key. If it forgets a declaration, it does not undeclare it, and uses a new
// number later.
func (f *face) outdated(table *entities[*remote], key KeyExpr) []*remote {
	if f.peer.WhatAmI != Router {
		return nil
	}
	list, _ := table.tree.Get(key)
	return list
}

// add stores a subscriber or queryable and replaces an earlier one with the same number.
func (f *face) add(kind wire.DeclareKind, r *remote) error {
	table, option := f.kindOf(kind), wire.InterestSubscribers
	if kind == wire.DeclareQueryable {
		option = wire.InterestQueryables
	}
	f.s.mu.Lock()
	if old := table.byID[r.id]; old != nil {
		table.remove(old)
	}
	for _, old := range f.outdated(table, r.key) {
		table.remove(old)
	}
	if len(table.byID) >= maxRemote {
		f.s.mu.Unlock()
		return fmt.Errorf("%w: more than %d of one kind", ErrTooMany, maxRemote)
	}
	if !f.asks || f.s.asksFor(option, r.key) {
		// otherwise it arrived after the end of the interest, and the router would not undeclare it
		table.add(r)
	}
	f.s.version.Add(1)
	f.s.mu.Unlock()
	f.s.rematch(r.key)
	return nil
}

// remove removes a subscriber or queryable that was undeclared.
func (f *face) remove(kind wire.DeclareKind, id uint32) {
	table := f.kindOf(kind)
	f.s.mu.Lock()
	r := table.byID[id]
	if r != nil {
		table.remove(r)
		f.s.version.Add(1)
	}
	f.s.mu.Unlock()
	if r != nil {
		f.s.rematch(r.key)
	}
}

// final processes the end of an answer: to an interest, or of a peer's initial declarations.
func (f *face) final(m *wire.Declare) {
	if !m.Answer || m.InterestID == 0 {
		f.s.mu.Lock()
		again := f.initial
		f.initial = true
		f.s.version.Add(1)
		f.s.mu.Unlock()
		if f.neighbour != nil && !again {
			// not earlier, because until then the remote node may still need the routers
			f.neighbour.Ready()
			f.s.tellLinks()
		}
		f.s.rematch(KeyExpr{})
		return
	}
	if f.s.queries.finalInterest(m.InterestID, f) {
		return
	}
	f.s.mu.Lock()
	matcher := f.s.matchers.byID[m.InterestID]
	watcher := f.s.watchers.byID[m.InterestID]
	if matcher != nil || watcher != nil { // otherwise the interest has ended or never existed
		f.finals[m.InterestID] = struct{}{}
		f.s.version.Add(1)
	}
	f.s.mu.Unlock()
	switch {
	case matcher != nil:
		matcher.notify()
	case watcher != nil:
		watcher.resynced()
	}
}
