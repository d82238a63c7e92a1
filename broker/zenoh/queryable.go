package zenoh

import (
	"context"
	"fmt"
	"slices"

	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// QueryableOptions configures a queryable; nil means the defaults.
type QueryableOptions struct {
	Complete      bool     // whether it has all data that matches its key expression
	AllowedOrigin Locality // where the senders of queries may be
	Concurrency   int      // maximum number of concurrent calls of a Closure; default 1
}

// Queryable answers the queries whose key intersects its own.
type Queryable struct {
	s       *Session
	id      uint32
	key     KeyExpr
	o       QueryableOptions
	sink    sink[*Query]
	channel <-chan *Query
}

func (q *Queryable) entity() (uint32, KeyExpr) { return q.id, q.key }

// DeclareQueryable passes matching queries to the handler. A query for a Closure ends when the
// closure returns, unless the closure has called Query.Hold. A query received from a channel ends
// with Query.Drop.
func (s *Session) DeclareQueryable(ctx context.Context, key KeyExpr, handler Handler[*Query], o *QueryableOptions) (*Queryable, error) {
	q := &Queryable{s: s, id: s.newID(), key: key}
	if o != nil {
		q.o = *o
	}
	if c, ok := handler.(Closure[*Query]); ok {
		call := c.Call
		handler = Closure[*Query]{Drop: c.Drop, Call: func(query *Query) {
			defer query.returned()
			call(query)
		}}
	}
	s.mu.Lock()
	if err := s.declarable(key); err != nil {
		s.mu.Unlock()
		return nil, fmt.Errorf("declare queryable on %s: %w", key, err)
	}
	q.sink, q.channel = open(s, handler, sinkOptions[*Query]{
		workers: q.o.Concurrency,
		weigh:   func(query **Query) int { return len((*query).in.payload) + len((*query).in.attachment) },
		discard: func(query **Query) { (*query).Drop() },
	})
	s.queryables.add(q)
	faces := *s.faces.Load()
	s.mu.Unlock()
	if m := q.declaration(); m != nil {
		if err := announce(ctx, faces, m); err != nil {
			_ = q.Undeclare(context.WithoutCancel(ctx)) // the caller gets the original error
			return nil, fmt.Errorf("declare queryable on %s: %w", key, err)
		}
	}
	s.rematch(key)
	return q, nil
}

// declaration returns the declaration for other nodes, or nil if there is none.
func (q *Queryable) declaration() wire.Network {
	if q.o.AllowedOrigin == LocalitySessionLocal {
		return nil
	}
	return &wire.Declare{
		Kind: wire.DeclareQueryable, ID: q.id, QoS: wire.QoSDeclare, Key: wire.WireExpr{Suffix: bytesOf(q.key.String())},
		Queryable: wire.QueryableInfo{Complete: q.o.Complete},
	}
}

// KeyExpr returns the key expression.
func (q *Queryable) KeyExpr() KeyExpr { return q.key }

// ID returns the global id of the queryable, which its replies contain as the id of the replier.
func (q *Queryable) ID() EntityGlobalID { return EntityGlobalID{ZID: q.s.ZID(), EID: q.id} }

// Handler returns the channel of the handler, or nil for a closure. The channel is closed at the
// end.
func (q *Queryable) Handler() <-chan *Query { return q.channel }

// Undeclare removes the queryable. Queries that a closure has not received yet end without a reply.
// Further calls have no effect.
func (q *Queryable) Undeclare(ctx context.Context) error {
	s := q.s
	s.mu.Lock()
	found := s.queryables.remove(q)
	faces := *s.faces.Load()
	s.mu.Unlock()
	q.sink.close(true)
	if !found {
		return nil
	}
	s.rematch(q.key)
	if q.o.AllowedOrigin == LocalitySessionLocal {
		return nil
	}
	return announce(ctx, faces, &wire.Declare{Kind: wire.UndeclareQueryable, ID: q.id, QoS: wire.QoSDeclare, WithKey: true})
}

// Drop undeclares without waiting for the network.
func (q *Queryable) Drop() { _ = q.Undeclare(q.s.ctx) }

// request passes a query of another node to the queryables.
func (f *face) request(m *wire.Request) {
	in := &inquiry{s: f.s, face: f, id: m.ID, qos: m.QoS, key: f.key(&m.Key), timeout: m.Timeout, user: f.userOf(m.User)}
	in.fill(&m.Query, f.t)
	f.s.inquire(in, m.Target, false)
}

// inquire passes an inquiry to the matching queryables.
func (s *Session) inquire(in *inquiry, target QueryTarget, local bool) {
	var list []*Queryable
	s.mu.RLock()
	for q := range s.queryables.matching(in.key) {
		if q.o.AllowedOrigin.from(local) && (target != QueryTargetAllComplete || q.o.Complete && q.key.Includes(in.key)) {
			list = append(list, q)
		}
	}
	s.mu.RUnlock()
	if target == QueryTargetBestMatching {
		for _, q := range list {
			if q.o.Complete && q.key.Includes(in.key) {
				list = []*Queryable{q}
				break
			}
		}
	}
	in.open.Store(int32(len(list) + 1))
	for _, q := range slices.Clip(list) {
		query := &Query{in: in, queryable: q}
		if !q.sink.push(&query) {
			query.refuse()
		}
	}
	in.done()
}
