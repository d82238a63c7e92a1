package zenoh

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// PutOptions configures a publication; nil means the defaults.
type PutOptions struct {
	Encoding   Encoding
	Attachment ZBytes
	// the zero value means none, or the session's current time if Config.Timestamping is set
	Timestamp          Timestamp
	SourceInfo         SourceInfo
	Priority           Priority
	CongestionControl  CongestionControl
	Express            bool // send at once instead of waiting to share a batch with other messages
	Reliability        Reliability
	AllowedDestination Locality
	// Repeats sends it only to those from whom a router has kept the same value; see [Sample.Private].
	Repeats bool
}

// DeleteOptions configures a deletion; nil means the defaults.
type DeleteOptions struct {
	Attachment         ZBytes
	Timestamp          Timestamp
	SourceInfo         SourceInfo
	Priority           Priority
	CongestionControl  CongestionControl
	Express            bool
	Reliability        Reliability
	AllowedDestination Locality
	// Repeats sends it only to those from whom a router has kept the same value; see [Sample.Private].
	Repeats bool
}

// Put publishes a value with a key. It returns when the value is queued for the connections and for
// the session's own subscribers; the caller may then reuse the payload. Without a connection, Put
// waits for one if the congestion control is CongestionControlBlock, as it does for a full link,
// and otherwise returns ErrNotConnected. The session's own subscribers receive the value in any
// case.
func (s *Session) Put(ctx context.Context, key KeyExpr, payload ZBytes, o *PutOptions) error {
	if o == nil {
		o = &PutOptions{}
	}
	return s.publish(ctx, nil, &publication{
		Sample: Sample{
			key: key, payload: payload, attachment: o.Attachment, encoding: o.Encoding, timestamp: o.Timestamp, source: o.SourceInfo,
			qos:        qosOf(o.Priority, o.CongestionControl, wire.Drop, o.Express),
			bestEffort: o.Reliability == ReliabilityBestEffort,
		},
		destination: o.AllowedDestination, repeats: o.Repeats,
	})
}

// Delete publishes the deletion of the value with a key; see Put.
func (s *Session) Delete(ctx context.Context, key KeyExpr, o *DeleteOptions) error {
	if o == nil {
		o = &DeleteOptions{}
	}
	return s.publish(ctx, nil, &publication{
		Sample: Sample{
			kind: SampleKindDelete, key: key, attachment: o.Attachment, timestamp: o.Timestamp, source: o.SourceInfo,
			qos:        qosOf(o.Priority, o.CongestionControl, wire.Drop, o.Express),
			bestEffort: o.Reliability == ReliabilityBestEffort,
		},
		destination: o.AllowedDestination, repeats: o.Repeats,
	})
}

func qosOf(p Priority, c CongestionControl, fallback wire.CongestionControl, express bool) wire.QoS {
	return wire.QoS{Priority: p, Congestion: c.wire(fallback), Express: express}
}

// publication is a sample that is being published.
type publication struct {
	Sample
	destination Locality
	repeats     bool
}

// target is a node that receives a message, with the key in the form for that node.
type target struct {
	face *face
	key  wire.WireExpr
}

// route lists the receivers of publications with a key.
type route struct {
	version uint64
	targets []target
	local   []*Subscriber
	nobody  bool // there is no connection
}

// routeOf determines the receivers of publications. If there is a matcher, nodes without a matching
// subscriber are left out.
func (s *Session) routeOf(key KeyExpr, m *matcher, destination Locality, r *route) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if err := s.declarable(key); err != nil {
		return err
	}
	r.version = s.version.Load()
	if destination != LocalityRemote {
		r.local = s.subscribersOf(key, true)
	}
	faces := *s.faces.Load()
	r.nobody = len(faces) == 0
	if destination == LocalitySessionLocal {
		r.nobody = false
		return nil
	}
	for _, f := range faces {
		if f.wants(&f.subscribers, m, key) {
			r.targets = append(r.targets, target{f, f.wireExpr(key)})
		}
	}
	return nil
}

// declarable returns an error if the key is the zero value or the session is closed. The caller
// holds the lock.
func (s *Session) declarable(key KeyExpr) error {
	if key.IsZero() {
		return errNoKey
	}
	return s.usable()
}

var errNoKey = errors.New("the key expression is empty")

// pushes is a pool of messages for reuse.
var pushes = sync.Pool{New: func() any { return new(wire.Push) }}

// publish sends a publication to other nodes and to the session's own subscribers.
func (s *Session) publish(ctx context.Context, r *route, p *publication) error {
	if r == nil {
		r = &route{}
		if err := s.routeOf(p.key, nil, p.destination, r); err != nil {
			return fmt.Errorf("publish on %s: %w", p.key, err)
		}
	}
	if p.timestamp.IsZero() && s.config.Timestamping {
		p.timestamp = s.clock.NewTimestamp()
	}
	if len(r.local) > 0 {
		p.deliver(r.local)
	}
	if r.nobody {
		var err error
		if r, err = s.waitToPublish(ctx, p); err != nil {
			return fmt.Errorf("publish on %s: %w", p.key, err)
		}
	}
	if len(r.targets) == 0 {
		return nil
	}
	if err := p.send(ctx, r.targets); err != nil {
		return fmt.Errorf("publish on %s: %w", p.key, err)
	}
	return nil
}

// deliver passes a copy of the sample to the session's own subscribers.
func (p *publication) deliver(subscribers []*Subscriber) {
	sample := p.Sample
	sample.payload, sample.attachment = ZBytes(p.payload).Clone(), ZBytes(p.attachment).Clone()
	for _, b := range subscribers {
		b.sink.push(&sample)
	}
}

// send queues the publication for each node. An error for one node does not affect the others.
func (p *publication) send(ctx context.Context, targets []target) error {
	m := pushes.Get().(*wire.Push)
	m.QoS, m.Repeats = p.qos, p.repeats
	p.put(&m.Data)
	how := transport.Delivery{QoS: p.qos, BestEffort: p.bestEffort}
	var err error
	for i := range targets {
		m.Key = targets[i].key
		if e := targets[i].face.t.Send(ctx, m, how); e != nil {
			err = errors.Join(err, lost(e))
		}
	}
	// so that the pool holds no memory of the caller
	m.Key.Suffix, m.Data.Encoding.Schema, m.Data.Attachment, m.Data.Payload = nil, nil, nil, nil
	pushes.Put(m)
	return err
}

// lost adds ErrNotConnected to the error of a connection that has ended.
func lost(err error) error {
	if errors.Is(err, transport.ErrClosed) && !errors.Is(err, ErrUnresponsive) {
		return fmt.Errorf("%w: %w", ErrNotConnected, err)
	}
	return err
}

// blockTime is how long messages that must not be dropped wait for a connection.
const blockTime = 5 * time.Second

// waitToPublish waits for a connection if the publication must not be dropped.
func (s *Session) waitToPublish(ctx context.Context, p *publication) (*route, error) {
	switch {
	case s.config.Mode == Peer:
		return &route{}, nil // a peer may have no connections
	case p.qos.Congestion != wire.Block:
		s.missed.Add(1)
		return nil, ErrNotConnected
	}
	ctx, cancel := context.WithTimeout(ctx, blockTime)
	defer cancel()
	if _, err := s.connected(ctx); err != nil {
		s.missed.Add(1)
		return nil, err
	}
	r := &route{}
	return r, s.routeOf(p.key, nil, p.destination, r)
}
