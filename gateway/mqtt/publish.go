package mqtt

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/gateway/mqtt/packet"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// inbox has the publications of a client that are not written yet. Those to different objects are
// written at the same time.
type inbox struct {
	objects map[string][]*publication // further ones by object, while one is being written
	acks    []*publication            // with QoS 1, in the order in which they are acknowledged
	open    int
	free    *sync.Cond // signalled when open decreases
	failure error      // why a publication was given up
}

// publication is a message from a client.
type publication struct {
	Publication
	id    uint16 // 0 with QoS 0
	wrong error  // why it is refused without being written
	via   string // marks the client in the changes, if it wants no messages of its own
	cost  int

	// guarded by the connection's mutex
	ended  bool
	reason packet.Reason
	text   string
}

const (
	// maxOpen is the number of publications of a client that can wait to be written.
	maxOpen = 100
	// maxAliases is the number of topics for which a client can use aliases.
	maxAliases = 64
	// timeProperty is the user property with the time when a value was measured.
	timeProperty = "time"
)

// publish has a message written. It returns the cost that is to be given back at once.
func (c *conn) publish(m *packet.Message, cost int) (int, error) {
	if m.QoS > 1 {
		return cost, &packet.Error{Reason: packet.UnsupportedQoS, Text: "QoS 2 is not supported: publish with QoS 1"}
	}
	if alias := uint16(m.Properties.Number(packet.TopicAlias, 0)); alias != 0 {
		switch {
		case alias > maxAliases || m.Topic == "" && c.aliases[alias] == "":
			return cost, &packet.Error{Reason: packet.InvalidAlias, Text: "the topic alias is unknown or too large"}
		case m.Topic == "":
			m.Topic = c.aliases[alias]
		case c.aliases == nil:
			c.aliases = map[uint16]string{alias: m.Topic}
		default:
			c.aliases[alias] = m.Topic
		}
	}
	p := &publication{Publication: Publication{Client: c.session.id, Topic: m.Topic, Payload: m.Payload}, id: m.ID, cost: cost}
	if text, given := m.Properties.User(timeProperty); given {
		p.Measured, p.wrong = measuredAt(text)
	}
	if c.session.local.Load() {
		p.via = c.session.via()
	}
	key := objectOf(m.Topic)
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.open >= maxOpen {
		c.free.Wait()
	}
	c.open++
	if p.id != 0 {
		c.acks = append(c.acks, p)
	}
	if waiting, busy := c.objects[key]; busy {
		c.objects[key] = append(waiting, p)
		return 0, nil
	}
	if c.objects == nil {
		c.objects = map[string][]*publication{}
	}
	c.objects[key] = nil
	c.s.do(func() {
		for p != nil {
			p = c.written(key, p, c.write(p))
			c.session.flush(c)
		}
	})
	return 0, nil
}

// measuredAt parses the time of a measurement. The time of a wrong clock is brought into the range
// of Zenoh's timestamps. One in the future counts as unknown, which means the arrival.
func measuredAt(text string) (time.Time, error) {
	at, err := plain.ParseTime(text)
	if err != nil {
		return at, fault.Wrap(fault.DecodeError, err, "user property %s", timeProperty)
	}
	if at.After(time.Now()) {
		return time.Time{}, nil
	}
	return later(at, time.Unix(0, 1)), nil
}

// objectOf returns the part of a topic that names the object. The answers of a device to its calls
// have an order of their own: readings wait for a method, which may wait for the answer.
func objectOf(topic string) string {
	class, address, _ := strings.Cut(topic, "/")
	id, key, _ := strings.Cut(address, "/")
	of := class + "/" + strings.ToLower(id)
	if call, _ := object.AnswerTo(strings.ToLower(strings.ReplaceAll(key, "/", ":"))); call != "" {
		return of + "/" + object.Call
	}
	return of
}

// write writes a publication. If the grid is away for too long, the connection ends: without an
// acknowledgement, the client sends the message again when it is back. Later messages are not
// written any more, because they would come before it.
func (c *conn) write(p *publication) error {
	c.mu.Lock()
	err := c.failure
	c.mu.Unlock()
	if err != nil {
		c.s.metrics.received.WithLabelValues(failed).Inc()
		return err
	}
	if err = c.s.write(c.ctx, p, c.leaving); isTemporary(err) {
		c.mu.Lock()
		c.failure = err
		c.mu.Unlock()
		c.end(packet.ServerBusy, err.Error())
	}
	return err
}

// written acknowledges publications in their order, and returns the next one for the same object.
func (c *conn) written(key string, p *publication, err error) (next *publication) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.s.memory.give(p.cost)
	if p.ended = !isTemporary(err); p.ended && err != nil {
		p.reason = reasonOf(err)
		if !c.terse {
			p.text = err.Error()
		}
	}
	done := 0
	for done < len(c.acks) && c.acks[done].ended {
		done++
	}
	if done > 0 {
		c.session.add(func(dst []byte) []byte {
			for _, p := range c.acks[:done] {
				dst = packet.AppendPuback(dst, c.version, p.id, p.reason, p.text)
			}
			return dst
		})
		if c.acks = c.acks[done:]; len(c.acks) == 0 {
			c.acks = nil
		}
	}
	c.open--
	c.free.Broadcast()
	if waiting := c.objects[key]; len(waiting) > 0 {
		next, c.objects[key] = waiting[0], waiting[1:]
	} else if delete(c.objects, key); len(c.objects) == 0 {
		c.objects = nil // an idle connection needs little memory
	}
	return next
}

// do runs work in a goroutine that has done such work before, if one is free: the stack of a new
// one would have to grow.
func (s *Server) do(work func()) {
	select {
	case s.free <- work:
	default:
		s.work.Go(func() {
			for work != nil {
				work()
				work = s.more()
			}
		})
	}
}

// maxFree is the number of goroutines that wait for work.
const maxFree = 256

// more returns further work for a goroutine, or nil if it should end.
func (s *Server) more() (work func()) {
	if s.waiting.Add(1) <= maxFree {
		select {
		case work = <-s.free:
		case <-s.ctx.Done():
		}
	}
	s.waiting.Add(-1)
	return work
}

// drain waits until all publications have been written.
func (c *conn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.open > 0 {
		c.free.Wait()
	}
}

// write writes a publication to the grid. While that is busy or away, it tries again until
// RequestTimeout has passed, or leaving is closed.
func (s *Server) write(ctx context.Context, p *publication, leaving <-chan struct{}) (err error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.RequestTimeout)
	defer cancel()
	outcome := written
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		if outcome, err = s.writeOnce(ctx, p); !isTemporary(err) {
			break
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
			continue
		case <-leaving:
		case <-ctx.Done():
		}
		timer.Stop()
		outcome = failed
		break
	}
	s.metrics.received.WithLabelValues(outcome).Inc()
	if err != nil {
		s.refusal.warn(p.Client, "an MQTT message is not written", "client", p.Client, "topic", p.Topic, "error", err)
	}
	return err
}

func (s *Server) writeOnce(ctx context.Context, p *publication) (outcome string, err error) {
	if p.wrong != nil {
		return refused, p.wrong
	}
	class, _, _ := strings.Cut(p.Topic, "/")
	spec, err := s.class(ctx, class)
	if fault.CodeOf(err) == fault.NoClass && s.cfg.Forward != nil && maySend(ctx) {
		if p.id != 0 && p.ID == "" {
			p.ID = rand.Text()
		}
		taken, failure := s.cfg.Forward(ctx, p.Publication)
		if failure != nil {
			return refused, failure
		}
		if taken {
			return forwarded, nil
		}
	}
	if err != nil {
		wanted := "CLASS/OBJECT/ENTRY"
		if s.cfg.Forward != nil && fault.CodeOf(err) == fault.NoClass {
			wanted += ", or a topic that a rule takes"
		}
		return refused, fault.Wrap(fault.CodeOf(err), err, "topic %q: want %s", p.Topic, wanted)
	}
	a, err := device.Parse(p.Topic)
	if err != nil {
		return refused, err
	}
	change, err := a.Write(&spec, p.Payload, p.Measured)
	if err == nil {
		_, err = s.grid.Write(ctx, odgm.Target{Class: a.Class, Partition: odgm.AnyPartition, ID: a.Object}, change, odgm.WriteOptions{Via: p.via})
	}
	if err = device.Refused(&spec, err); err != nil {
		if a.Key != object.Online && !strings.HasPrefix(a.Key, object.Call) {
			err = valueError{err}
		}
		return refused, err
	}
	return written, nil
}

// valueError is the refusal of a publication whose topic is right.
type valueError struct{ error }

func (e valueError) Unwrap() error { return e.error }

// isTemporary reports whether a publication can succeed later.
func isTemporary(err error) bool {
	switch fault.CodeOf(err) {
	case fault.Busy, fault.Unavailable, fault.DeadlineExceeded, fault.Cancelled, fault.Internal:
		return true
	}
	return false
}

// reasonOf returns the reason code for a publication or subscription that is refused.
func reasonOf(err error) packet.Reason {
	code := fault.CodeOf(err)
	if _, ok := errors.AsType[valueError](err); ok && code == fault.InvalidArgument {
		return packet.InvalidPayload
	}
	switch code {
	case fault.NoClass, fault.NoObject, fault.InvalidObjectID, fault.InvalidArgument:
		return packet.InvalidTopic
	case fault.DecodeError:
		return packet.InvalidPayload
	case fault.TooLarge:
		return packet.QuotaExceeded
	case fault.Forbidden, fault.Unauthenticated:
		return packet.NotAuthorized
	}
	return packet.ImplementationError
}
