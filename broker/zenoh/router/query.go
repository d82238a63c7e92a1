package router

import (
	"context"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh/keyexpr"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// query is a request that waits for replies. The lock of the tables guards the fields that change.
type query struct {
	from  *face
	id    uint32 // number of the request at the sender
	qos   wire.QoS
	at    []asking // faces that have not finished answering
	timer *time.Timer
}

// asking is a face that must answer a request, with the router's number for the request.
type asking struct {
	face *face
	id   uint32
}

// finish sends the final reply to the sender of the query.
func (q *query) finish(later *transport.WakeList) {
	q.from.sayLater(&wire.ResponseFinal{ID: q.id, QoS: q.qos}, q.qos, later)
}

// request forwards a query to the faces that its target selects, or sends the final reply at once
// if there are none.
func (f *face) request(m *wire.Request) error {
	r := f.r
	r.counters.queries.Add(1)
	q := &query{from: f, id: m.ID, qos: m.QoS}
	key, err := f.resolve(&m.Key)
	if err != nil {
		if err := f.ignore(err, "query"); err != nil {
			return err
		}
		q.finish(&f.later)
		return nil
	}
	f.sign(&m.User, &m.Private)
	at, err := r.ask(q, key, m)
	switch {
	case err != nil:
		return err
	case len(at) == 0:
		q.finish(&f.later)
		return nil
	}
	m.Key, m.NodeID, m.Query.Raw = fullKey(key), 0, m.Query.Encoded()
	for _, a := range at {
		m.ID = a.id
		if err := a.face.out.Send(context.Background(), m, f.delivery(m.QoS)); err != nil {
			r.lost(err)
			r.answered(a.face, a.id, &f.later)
		}
	}
	return nil
}

// ask determines the faces that must answer a query, and registers the query before any of them can
// answer.
func (r *Router) ask(q *query, key keyexpr.KeyExpr, m *wire.Request) ([]asking, error) {
	f := q.from
	r.mu.Lock()
	defer r.mu.Unlock()
	if f.gone || f.standby {
		return nil, nil
	}
	if !f.maySend(ask, key) {
		f.explain(q, key)
		return nil, nil
	}
	if len(f.asked) >= r.config.Limits.Queries {
		return nil, tooMuch("%d queries without their final reply", len(f.asked))
	}
	for _, g := range r.candidates(f, key, m) {
		g.lastRID++
		g.waiting[g.lastRID] = q
		q.at = append(q.at, asking{face: g, id: g.lastRID})
	}
	if len(q.at) == 0 {
		return nil, nil
	}
	f.asked[q] = struct{}{}
	timeout := orDefault(m.Timeout, r.config.QueryTimeout)
	q.timer = time.AfterFunc(timeout, func() { r.timeOut(q) })
	return append([]asking(nil), q.at...), nil
}

// candidates returns the faces that receive a query with the given key.
func (r *Router) candidates(f *face, key keyexpr.KeyExpr, m *wire.Request) []*face {
	var all []*face
	var best *face
	var distance uint16
	r.walk++
	walk := r.walk
	for _, e := range r.declared[queryables].Intersecting(key) {
		includes := e.key.Includes(key)
		for i := range e.by {
			d := &e.by[i]
			complete := d.info.Complete && includes
			if (m.Target == wire.AllComplete && !complete) || !d.face.isAsked(m) || !reaches(f, d.face) || !d.face.mayGet(ask, key) {
				continue
			}
			if complete && m.Target == wire.BestMatching && (best == nil || nearer(d, distance, best)) {
				best, distance = d.face, d.info.Distance
			}
			if d.face.mark != walk {
				d.face.mark = walk
				all = append(all, d.face)
			}
		}
	}
	if best != nil {
		return []*face{best}
	}
	return all
}

// nearer reports whether a declarer is better than the best one so far. At the same distance, the
// one with the smaller id is better, so that the same queries always take the same route.
func nearer(d *declarer, distance uint16, best *face) bool {
	if d.info.Distance != distance {
		return d.info.Distance < distance
	}
	return d.face.peer.ZID.Compare(best.peer.ZID) < 0
}

// response forwards a reply to the sender of the query. Late replies are dropped.
func (f *face) response(m *wire.Response) {
	r := f.r
	r.mu.Lock()
	q := f.waiting[m.ID]
	r.mu.Unlock()
	if q == nil {
		r.counters.late.Add(1)
		return
	}
	if !m.Key.IsZero() { // the sender of the query does not know the replier's numbers
		key, err := f.resolve(&m.Key)
		if err != nil {
			r.counters.badKeys.Add(1)
			return
		}
		if !f.maySend(reply, key) || !q.from.mayGet(reply, key) {
			return
		}
		m.Key = fullKey(key)
	}
	m.ID, m.QoS, m.Raw = q.id, q.qos, m.Encoded()
	if err := q.from.out.Send(context.Background(), m, f.delivery(m.QoS)); err != nil {
		r.lost(err)
		return
	}
	r.counters.replies.Add(1)
}

// answered records that a face has sent all replies to a request, and finishes the query after the
// last face.
func (r *Router) answered(f *face, id uint32, later *transport.WakeList) {
	r.mu.Lock()
	q := f.waiting[id]
	done := q != nil && r.settleQuery(q, f, id)
	r.mu.Unlock()
	if done {
		q.finish(later)
	}
}

// settleQuery records that a face has finished, and reports whether it was the last.
func (r *Router) settleQuery(q *query, f *face, id uint32) (done bool) {
	delete(f.waiting, id)
	for i, a := range q.at {
		if a.face == f && a.id == id {
			q.at = append(q.at[:i], q.at[i+1:]...)
			break
		}
	}
	if len(q.at) > 0 {
		return false
	}
	r.dropQuery(q)
	return true
}

// dropQuery removes a query.
func (r *Router) dropQuery(q *query) {
	q.timer.Stop()
	delete(q.from.asked, q)
	for _, a := range q.at {
		delete(a.face.waiting, a.id)
	}
	q.at = nil
}

// forgetQueries removes the queries of a face that has ended, and records that it will not answer
// others. It returns the queries that have no faces left to answer.
func (r *Router) forgetQueries(f *face) (finals []*query) {
	for q := range f.asked {
		r.dropQuery(q)
	}
	for id, q := range f.waiting {
		if r.settleQuery(q, f, id) {
			finals = append(finals, q)
		}
	}
	return finals
}

// timeOut ends a query that takes too long. The sender receives an error for each face that has not
// answered.
func (r *Router) timeOut(q *query) {
	r.mu.Lock()
	silent := q.at
	if len(silent) > 0 {
		r.dropQuery(q)
	}
	r.mu.Unlock()
	if len(silent) == 0 {
		return
	}
	r.counters.timeouts.Add(1)
	for _, a := range silent {
		q.from.say(&wire.Response{
			ID: q.id, QoS: q.qos, Responder: wire.EntityID{ZID: a.face.peer.ZID}, IsErr: true, Err: wire.ReplyErr{Payload: []byte("Timeout")},
		}, q.qos)
	}
	q.finish(nil)
}
