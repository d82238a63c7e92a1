package zenoh

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// inquiry is a received query, which may concern several queryables. It ends when all of them have
// finished with it.
type inquiry struct {
	s          *Session
	face       *face  // node that sent the query, or nil
	local      *query // get of this session that sent the query, or nil
	id         uint32 // id of the request
	qos        wire.QoS
	key        KeyExpr
	timeout    time.Duration
	parameters Parameters
	payload    []byte // nil for none
	attachment []byte
	encoding   Encoding
	source     SourceInfo
	user       string

	// number of queryables that have not finished, plus one while the query is being distributed
	open atomic.Int32
}

func (in *inquiry) fill(m *wire.Query, t *transport.Transport) {
	in.parameters = Parameters(m.Parameters)
	in.payload, in.attachment = t.Own(m.Payload), t.Own(m.Attachment)
	in.encoding, in.source = encodingOf(m.Encoding), m.Source
}

// done is called once for each queryable, and once more after the query has been distributed to
// them.
func (in *inquiry) done() {
	switch {
	case in.open.Add(-1) != 0:
	case in.local != nil:
		in.local.final(nil)
	default:
		in.face.answer(&wire.ResponseFinal{ID: in.id, QoS: in.qos}, in.qos)
	}
}

// Query is a query for a queryable. It may be answered any number of times, from any goroutine,
// until it ends: see DeclareQueryable.
type Query struct {
	in        *inquiry
	queryable *Queryable
	held      atomic.Bool

	mu     sync.Mutex
	ended  bool
	ctx    context.Context
	cancel context.CancelFunc
}

// KeyExpr returns the key expression of the query.
func (q *Query) KeyExpr() KeyExpr { return q.in.key }

// Parameters returns the part of the selector after the question mark.
func (q *Query) Parameters() Parameters { return q.in.parameters }

// Payload returns the payload of the query; nil if there is none.
func (q *Query) Payload() ZBytes { return q.in.payload }

// Encoding returns the encoding of the payload.
func (q *Query) Encoding() Encoding { return q.in.encoding }

// Attachment returns the attachment of the query, or nil.
func (q *Query) Attachment() ZBytes { return q.in.attachment }

// SourceInfo returns the source of the query, if it is known.
func (q *Query) SourceInfo() SourceInfo { return q.in.source }

// User returns the user of the session that has sent the query, like that of [Sample].
func (q *Query) User() string { return q.in.user }

// AcceptsAnyKey reports whether replies may have any key, not only keys that match the query.
func (q *Query) AcceptsAnyKey() bool { return q.in.parameters.has(ParameterAnyKE) }

// Context returns a context that is done when the query ends, when its timeout has passed, or when
// the session is closed.
func (q *Query) Context() context.Context {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ctx == nil {
		timeout := q.in.timeout
		if timeout == 0 {
			timeout = q.in.s.config.QueriesDefaultTimeout
		}
		q.ctx, q.cancel = context.WithTimeout(q.in.s.ctx, timeout)
		if q.ended {
			q.cancel()
		}
	}
	return q.ctx
}

// ReplyOptions configures a reply; nil means the defaults. The priority and the congestion control
// are those of the query.
type ReplyOptions struct {
	Encoding   Encoding
	Attachment ZBytes
	Timestamp  Timestamp
	SourceInfo SourceInfo
}

// Reply answers with a value. It returns when the reply is queued. If the key does not intersect
// the key of the query, it returns ErrKeyMismatch.
func (q *Query) Reply(ctx context.Context, key KeyExpr, payload ZBytes, o *ReplyOptions) error {
	sample := Sample{key: key, payload: payload}
	if o != nil {
		sample.encoding = o.Encoding
	}
	return q.reply(ctx, &sample, o)
}

// ReplyDelete answers that there is no value with the key.
func (q *Query) ReplyDelete(ctx context.Context, key KeyExpr, o *ReplyOptions) error {
	return q.reply(ctx, &Sample{key: key, kind: SampleKindDelete}, o)
}

func (q *Query) reply(ctx context.Context, sample *Sample, o *ReplyOptions) error {
	if o != nil {
		sample.attachment, sample.timestamp, sample.source = o.Attachment, o.Timestamp, o.SourceInfo
	}
	if sample.timestamp.IsZero() && q.in.s.config.Timestamping {
		sample.timestamp = q.in.s.clock.NewTimestamp()
	}
	if !sample.key.Intersects(q.in.key) && !q.AcceptsAnyKey() || sample.key.IsZero() {
		return fmt.Errorf("reply on %s to %s: %w", sample.key, q.in.key, ErrKeyMismatch)
	}
	sample.qos = q.in.qos
	if q.in.local != nil {
		own := *sample
		own.payload, own.attachment = ZBytes(own.payload).Clone(), ZBytes(own.attachment).Clone()
		return q.hand(&Reply{sample: own, replier: q.queryable.ID()})
	}
	m := responses.Get().(*wire.Response)
	m.Key.Suffix = bytesOf(sample.key.String())
	sample.put(&m.Reply.Data)
	err := q.respond(ctx, m)
	*m = wire.Response{}
	responses.Put(m)
	return err
}

// responses is a pool of messages for reuse.
var responses = sync.Pool{New: func() any { return new(wire.Response) }}

// ReplyErrOptions configures an error reply; nil means the defaults.
type ReplyErrOptions struct{ Encoding Encoding }

// ReplyErr answers with an error.
func (q *Query) ReplyErr(ctx context.Context, payload ZBytes, o *ReplyErrOptions) error {
	if o == nil {
		o = &ReplyErrOptions{}
	}
	if q.in.local != nil {
		return q.hand(&Reply{err: &ReplyError{payload: payload.Clone(), encoding: o.Encoding}, replier: q.queryable.ID()})
	}
	return q.respond(ctx, &wire.Response{IsErr: true, Err: wire.ReplyErr{Encoding: o.Encoding.wire(), Payload: payload}})
}

// hand passes a reply to a get of the same session.
func (q *Query) hand(r *Reply) error {
	if q.isEnded() {
		return fmt.Errorf("reply to %s: %w", q.in.key, ErrQueryEnded)
	}
	q.in.local.reply(r)
	return nil
}

// respond sends a reply to the node that sent the query.
func (q *Query) respond(ctx context.Context, m *wire.Response) error {
	if q.isEnded() {
		return fmt.Errorf("reply to %s: %w", q.in.key, ErrQueryEnded)
	}
	m.ID, m.QoS, m.Responder = q.in.id, q.in.qos, q.queryable.ID()
	how := transport.Delivery{QoS: q.in.qos}
	how.QoS.Congestion = wire.Block // because the remote node waits for the reply
	if err := q.in.face.t.Send(ctx, m, how); err != nil {
		return fmt.Errorf("reply to %s: %w", q.in.key, lost(err))
	}
	return nil
}

func (q *Query) isEnded() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.ended
}

// Hold keeps the query open after the closure has returned, until Drop is called.
func (q *Query) Hold() { q.held.Store(true) }

// Drop ends the query for this queryable. The sender is notified when all queryables have finished.
// Further calls have no effect.
func (q *Query) Drop() {
	q.mu.Lock()
	ended := q.ended
	q.ended = true
	if q.cancel != nil {
		q.cancel()
	}
	q.mu.Unlock()
	if !ended {
		q.in.done()
	}
}

// returned is called when a closure has finished with the query.
func (q *Query) returned() {
	if !q.held.Load() {
		q.Drop()
	}
}

// refuse answers with an error because the queue of the queryable is full.
func (q *Query) refuse() {
	text := []byte("queryable overloaded")
	if q.in.local != nil {
		q.in.local.reply(&Reply{err: &ReplyError{payload: text, encoding: EncodingZenohString}, replier: q.queryable.ID()})
	} else {
		q.in.face.answer(&wire.Response{
			ID: q.in.id, QoS: q.in.qos, Responder: q.queryable.ID(), IsErr: true,
			Err: wire.ReplyErr{Encoding: EncodingZenohString.wire(), Payload: text},
		}, q.in.qos)
	}
	q.Drop()
}
