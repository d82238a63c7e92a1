package router

import (
	"context"
	"errors"

	"github.com/hpcclab/oaas-go/broker/zenoh/keyexpr"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// route lists the receivers of publications of one face with one key. It is valid as long as the
// generation of the tables does not change.
type route struct {
	generation uint64
	key        keyexpr.KeyExpr
	puts       []*face
	deletes    []*face
}

// push forwards a publication to all subscribers. For a known key, and while there are no new
// declarations, it neither takes the lock of the tables nor allocates.
func (f *face) push(m *wire.Push) error {
	r := f.r
	r.counters.received.Add(1)
	to, err := f.routeOf(&m.Key)
	if err != nil {
		return f.ignore(err, "publication")
	}
	faces := to.puts
	if m.Data.Delete {
		faces = to.deletes
	}
	if len(faces) == 0 {
		return nil
	}
	m.Key, m.NodeID = fullKey(to.key), 0
	f.sign(&m.User, &m.Private)
	m.Repeats = m.Repeats && f.relays
	f.stamp(&m.Data)
	how := f.delivery(m.QoS)
	for _, g := range faces {
		if !g.isFor(m) {
			continue
		}
		if err := g.out.Send(context.Background(), m, how); err != nil {
			r.lost(err)
			continue
		}
		r.counters.sent.Add(1)
	}
	return nil
}

// noWait reports whether a message is dropped instead of waiting when the queue of a session is
// full. Messages that may be dropped do not wait in the router, not even for the short time that a
// session of the sender would wait, because a slow session must not slow down its publishers.
func (r *Router) noWait(q wire.QoS) bool {
	return q.Congestion == wire.Drop || r.config.SlowSessions == DropMessages
}

// lost counts a message that a session has not accepted.
func (r *Router) lost(err error) {
	switch {
	case errors.Is(err, transport.ErrCongested):
		r.counters.congested.Add(1)
	case errors.Is(err, transport.ErrUnresponsive):
		r.counters.unresponsive.Add(1)
	default:
		r.counters.ended.Add(1)
	}
}

// routeOf returns the route for a received key.
func (f *face) routeOf(w *wire.WireExpr) (*route, error) {
	p := f.prefixOf(w)
	if p == nil {
		return nil, errUnknownScope
	}
	generation := f.r.generation.Load()
	if p.latest != nil && p.latest.generation == generation && p.suffix == string(w.Suffix) {
		return p.latest, nil
	}
	to := p.routes[string(w.Suffix)]
	if to != nil && to.generation == generation {
		p.latest, p.suffix = to, to.key.String()[len(p.text):]
		return to, nil
	}
	key, err := f.resolve(w)
	if err != nil {
		return nil, err
	}
	if to == nil {
		key = key.Clone()
	} else {
		key = to.key
	}
	to = f.r.findRoute(f, key)
	f.remember(p, to)
	return to, nil
}

// remember caches a route. If there are too many, it clears the cache.
func (f *face) remember(p *prefix, to *route) {
	suffix := to.key.String()[len(p.text):]
	if _, had := p.routes[suffix]; !had {
		if f.routes++; f.routes > f.r.config.Limits.Routes {
			f.forgetRoutes()
		}
	}
	if p.routes == nil {
		p.routes = make(map[string]*route, 1)
	}
	p.routes[suffix] = to
	p.latest, p.suffix = to, suffix
}

func (f *face) forgetRoutes() {
	f.routes = 1
	f.plain.routes = nil
	for _, p := range f.prefixes {
		p.routes, p.latest = nil, nil
	}
}

// findRoute looks up the receivers in the tables. Each face is included once, however many of its
// subscribers match.
func (r *Router) findRoute(f *face, key keyexpr.KeyExpr) *route {
	r.mu.Lock()
	defer r.mu.Unlock()
	to := &route{generation: r.generation.Load(), key: key}
	mayPut, mayDelete := f.maySend(put, key), f.maySend(del, key)
	if !mayPut && !mayDelete {
		return to
	}
	r.walk++
	for _, e := range r.declared[subscribers].Intersecting(key) {
		for i := range e.by {
			g := e.by[i].face
			if g.mark == r.walk || !reaches(f, g) {
				continue
			}
			g.mark = r.walk
			if mayPut && g.mayGet(put, key) {
				to.puts = append(to.puts, g)
			}
			if mayDelete && g.mayGet(del, key) {
				to.deletes = append(to.deletes, g)
			}
		}
	}
	return to
}

// stamp sets the timestamp of a sample to its arrival time if it has none, or one too far in the
// future. If nothing else has to be changed, the encoded body is reused. The attachment of a
// deletion must be encoded again, because zenoh-pico uses a number for it that other
// implementations do not support.
func (f *face) stamp(d *wire.Data) {
	clock := &f.r.clock
	anew := d.Delete && d.Attachment != nil
	switch {
	case f.r.config.NoTimestamps:
	case d.Timestamp.IsZero():
		d.Timestamp = clock.at(f.arrival())
	case !clock.observe(d.Timestamp, f.arrival):
		d.Timestamp, anew = clock.at(f.arrival()), true
	}
	if !anew {
		d.Raw = d.Encoded()
	}
}
