package router

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh/keyexpr"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// sender is the part of a transport that the router uses to reach a neighbour.
type sender interface {
	// Send queues a message, like Send of transport.Transport.
	Send(ctx context.Context, m wire.Network, how transport.Delivery) error
	// Abort ends the session.
	Abort(reason wire.CloseReason)
}

// receiver is the part of a transport that returns properties of the message being handled.
type receiver interface {
	// BestEffort reports whether the message was sent as best effort.
	BestEffort() bool
	// Arrival returns the time at which the message's batch arrived.
	Arrival() time.Time
}

// role is the relation of a face to the router.
type role uint8

const (
	session  role = iota // another node has dialled the router
	upstream             // the router has dialled another router
	inside               // the admin space of the router itself
)

// face is a neighbour of the router.
type face struct {
	r      *Router
	kind   role
	peer   transport.Peer
	out    sender
	in     receiver // nil for the admin space
	uplink *uplink  // the uplink to which the session belongs, if it is upstream
	log    *slog.Logger
	rights *rights // nil for all permissions
	// limited is set if the rules are those of the user, who is told what they deny.
	limited bool
	denials atomic.Int32 // number of warnings about what they deny
	// user is that of all messages of the session, if Config.Users knows it, and private keeps them
	// from limited ones. If relays is set, there is none, and the neighbour itself says both.
	user            []byte
	private, relays bool
	below           atomic.Bool // the neighbour is a router that has dialled this one
	// withheld is that of the user, or nil.
	withheld func(attachment []byte) bool

	// The following fields are only used by the goroutine that reads the session.
	prefixes map[uint16]*prefix // key expressions declared by the neighbour
	plain    prefix             // for keys without a declared prefix
	routes   int                // total number of cached routes
	nodes    map[uint64]wire.ZID
	spent    spending
	// sessions for which messages of the current batch have been queued
	later transport.WakeList

	// The lock of the tables guards the following fields.
	entities  [kinds]map[uint32]keyexpr.KeyExpr // declared entities, by the neighbour's numbers
	interests map[uint32]*interest
	plainly   watchers                       // its interests that are not aggregate
	combined  [kinds]map[keyexpr.KeyExpr]int // number of aggregate interests by key
	told      [kinds]map[keyexpr.KeyExpr]*notice
	lastID    uint32
	waiting   map[uint32]*query // queries that it must answer, by the router's numbers
	lastRID   uint32
	asked     map[*query]struct{} // queries that it has sent
	links     map[wire.ZID]struct{}
	mark      uint64              // number of the last search through the tables that found it
	round     map[uint32]struct{} // tokens of this router's own uplinks that it has declared
	standby   bool                // an upstream that has yielded to another one
	gone      bool

	backlog backlog
}

func newFace(r *Router, kind role, peer transport.Peer, out sender) *face {
	f := &face{r: r, kind: kind, peer: peer, out: out, relays: kind == upstream, interests: map[uint32]*interest{}, plainly: watchers{}, waiting: map[uint32]*query{}, asked: map[*query]struct{}{}}
	f.log = r.log.With("peer", peer.ZID.String(), "whatami", peer.WhatAmI.String(), "address", peer.Remote)
	if peer.User != "" {
		f.log = f.log.With("user", peer.User)
	}
	if peer.CertName != "" {
		f.log = f.log.With("certificate", peer.CertName)
	}
	f.rights = r.config.Access.rightsOf(peer)
	return f
}

// bestEffort reports whether the message being handled was sent as best effort.
func (f *face) bestEffort() bool { return f.in != nil && f.in.BestEffort() }

// arrival returns the arrival time of the message being handled.
func (f *face) arrival() time.Time {
	if f.in == nil {
		return time.Now()
	}
	return f.in.Arrival()
}

// newID returns a new number for a declaration to the neighbour.
func (f *face) newID() uint32 {
	f.lastID++
	return f.lastID
}

// handle processes one message of the neighbour. An error ends the session.
func (f *face) handle(m wire.Network) error {
	switch m := m.(type) {
	case *wire.Push:
		return f.push(m)
	case *wire.Request:
		return f.request(m)
	case *wire.Response:
		f.response(m)
	case *wire.ResponseFinal:
		f.r.answered(f, m.ID, &f.later)
	case *wire.Declare:
		return f.declare(m)
	case *wire.Interest:
		return f.interest(m)
	case *wire.OAM:
		return f.oam(m)
	}
	return nil
}

// backlog holds messages that must not be lost and for which the router must not wait: the messages
// that it sends itself while it holds the lock of its tables. They are passed to the transport at
// once while it has room. The others are stored here, and a goroutine that exists only as long as
// there are any sends them.
type backlog struct {
	mu      sync.Mutex
	list    []wire.Network
	running bool
	closed  bool
	drain   sync.WaitGroup
}

// delivery returns how a message of the neighbour is forwarded. Messages that arrived in one batch
// should also leave in one, so the writers are only woken at its end, except for express messages.
func (f *face) delivery(q wire.QoS) transport.Delivery {
	return transport.Delivery{QoS: q, BestEffort: f.bestEffort(), NoWait: f.r.noWait(q), Bounded: true, Later: &f.later}
}

// say sends a message of the router itself without waiting. The message must not be changed
// afterwards.
func (f *face) say(m wire.Network, q wire.QoS) { f.sayLater(m, q, nil) }

// sayLater is like say, for a message that shares a batch with others.
func (f *face) sayLater(m wire.Network, q wire.QoS, later *transport.WakeList) {
	b := &f.backlog
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return
	}
	if !b.running {
		err := f.out.Send(context.Background(), m, transport.Delivery{QoS: q, NoWait: true, Later: later})
		if !errors.Is(err, transport.ErrCongested) {
			return // sent, or the session is ending
		}
	}
	if len(b.list) >= f.r.config.Limits.Backlog {
		b.closed, b.list = true, nil
		f.r.counters.unresponsive.Add(1)
		f.out.Abort(wire.CloseUnresponsive)
		return
	}
	b.list = append(b.list, m)
	if !b.running {
		b.running = true
		b.drain.Go(f.sendBacklog)
	}
}

// sendBacklog sends the stored messages one after the other and waits for room for each.
func (f *face) sendBacklog() {
	b := &f.backlog
	for {
		b.mu.Lock()
		list := b.list
		b.list = nil
		b.running = len(list) > 0 && !b.closed
		running := b.running
		b.mu.Unlock()
		if !running {
			return
		}
		for _, m := range list {
			how := transport.Delivery{QoS: qosOf(m)}
			how.QoS.Congestion = wire.Block
			if f.out.Send(context.Background(), m, how) != nil {
				return // the session is ending; running stays set, so nothing more is sent
			}
		}
	}
}

// qosOf returns the quality of service of a message that the router itself sends.
func qosOf(m wire.Network) wire.QoS {
	switch m := m.(type) {
	case *wire.Declare:
		return m.QoS
	case *wire.ResponseFinal:
		return m.QoS
	case *wire.Response:
		return m.QoS
	}
	return wire.QoSDeclare
}

// close waits for the goroutine of the backlog. The transport must have ended.
func (b *backlog) close() {
	b.mu.Lock()
	b.closed, b.list = true, nil
	b.mu.Unlock()
	b.drain.Wait()
}
