package zenoh

import (
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// delivery lists the subscribers that receive samples with a key.
type delivery struct {
	text        string
	key         KeyExpr
	subscribers []*Subscriber
}

// maxRoutes is the maximum number of deliveries that a face caches.
const maxRoutes = 4096

// push passes a publication of another node to the subscribers.
func (f *face) push(m *wire.Push) {
	d := f.deliveryOf(&m.Key)
	if len(d.subscribers) == 0 {
		return
	}
	f.s.learn(m.Data.Timestamp)
	f.sample = Sample{key: d.key, qos: m.QoS, user: f.userOf(m.User), private: f.names && m.Private}
	f.sample.fill(&m.Data, f.t)
	for _, b := range d.subscribers {
		if b != f.pushed {
			f.flush()
			f.pushed = b
		}
		b.sink.pushMore(&f.sample)
	}
}

// flush wakes the closure of the subscriber that has received samples. If all samples of a batch
// are for one subscriber, it is woken only once.
func (f *face) flush() {
	if f.pushed != nil {
		f.pushed.sink.flush()
		f.pushed = nil
	}
}

// afterBatch calls flush and releases the references to the last sample and reply, because their
// payloads may be large and the next batch may arrive much later.
func (f *face) afterBatch() {
	f.flush()
	f.sample, f.reply = Sample{}, Reply{}
}

// lastDelivery caches the delivery of the previous message, because the next message often has the
// same key.
type lastDelivery struct {
	*delivery
	scope   uint16
	mapping wire.Mapping
	suffix  string
}

// nowhere is the delivery for an unknown key, which can occur because declarations and data may
// arrive in a different order.
var nowhere = &delivery{}

// deliveryOf returns the delivery for a key.
func (f *face) deliveryOf(w *wire.WireExpr) *delivery {
	if v := f.s.version.Load(); v != f.version || len(f.routes) >= maxRoutes {
		clear(f.routes)
		f.version, f.last = v, lastDelivery{}
	}
	if l := &f.last; l.delivery != nil && l.scope == w.Scope && l.mapping == w.Mapping && l.suffix == string(w.Suffix) {
		return l.delivery
	}
	text := f.expand(w)
	if len(text) == 0 {
		return nowhere
	}
	d := f.routes[string(text)]
	if d == nil {
		d = f.s.deliveryOf(string(text))
		f.routes[string(text)] = d
	}
	f.last = lastDelivery{delivery: d, scope: w.Scope, mapping: w.Mapping}
	if n := len(w.Suffix); n > 0 {
		f.last.suffix = d.text[len(d.text)-n:]
	}
	return d
}

// deliveryOf returns the subscribers for publications of other nodes with a key. There are none if
// the text is not a valid key expression.
func (s *Session) deliveryOf(text string) *delivery {
	key, err := NewKeyExpr(text)
	if err != nil {
		return &delivery{text: text}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return &delivery{text, key, s.subscribersOf(key, false)}
}

// subscribersOf returns the subscribers for publications on a key, made by this session if local is
// true and else by other nodes. The caller holds the lock.
func (s *Session) subscribersOf(key KeyExpr, local bool) []*Subscriber {
	var list []*Subscriber
	for b := range s.subscribers.matching(key) {
		if b.origin.from(local) {
			list = append(list, b)
		}
	}
	return list
}

// learn updates the clock with a received timestamp if the session adds timestamps to its own
// publications.
func (s *Session) learn(t Timestamp) {
	if s.config.Timestamping && !t.IsZero() {
		if err := s.clock.Update(t); err != nil {
			s.log.Debug("clock not updated", "error", err)
		}
	}
}
