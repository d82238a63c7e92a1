package mqtt

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/gateway/mqtt/packet"
)

// conn is the connection of a client. One goroutine reads; others write publications to the grid,
// or send what the session has for the client, and end when nothing is left to do.
type conn struct {
	s        *Server
	net      net.Conn
	in       *bufio.Reader
	session  *session
	ended    chan struct{} // closed when the session is free for another connection
	ctx      context.Context
	cut      context.CancelFunc // gives up the publications that are being written
	caller   *auth.Caller       // that the client is; nil if the server asks nobody
	identity                    // if it is needed again, for the will

	version   byte
	terse     bool // the client wants no explanations
	keepAlive time.Duration
	window    int // number of messages that the client takes without an acknowledgement
	maxPacket int
	will      *packet.Will
	device    presence
	took      time.Time         // when it replaced another connection of the client
	aliases   map[uint16]string // topics of the client by alias
	topics    map[string]uint16 // aliases of our topics
	maxTopics int

	reporting sync.Mutex // held while the presence is reported
	offline   atomic.Bool

	// guarded by the session's mutex
	sending bool
	resting chan struct{} // closed when sending ends, if something waits for it

	mu      sync.Mutex
	leaving chan struct{} // closed when the server ends the connection
	why     *packet.Error
	inbox
}

// inSize is the size of the buffer for packets of a client. Larger parts are read without it.
const inSize = 1 << 10

func newConn(s *Server, client net.Conn) *conn {
	c := &conn{s: s, net: client, in: bufio.NewReaderSize(client, inSize), ended: make(chan struct{}), leaving: make(chan struct{})}
	c.inbox.free = sync.NewCond(&c.mu)
	return c
}

// errLeft is the error for a client that has said goodbye.
var errLeft = errors.New("the client has disconnected")

// end has the connection end with a reason. It does not wait for that.
func (c *conn) end(reason packet.Reason, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.why != nil {
		return
	}
	c.why = &packet.Error{Reason: reason, Text: text}
	close(c.leaving)
	_ = c.net.SetReadDeadline(time.Unix(1, 0)) // wakes the goroutine that reads
	_ = c.net.SetWriteDeadline(time.Now().Add(goodbyeTime))
}

// await sets the time in which the next packet has to come.
func (c *conn) await(d time.Duration) error {
	deadline := time.Time{}
	if d > 0 {
		deadline = time.Now().Add(d)
	}
	_ = c.net.SetReadDeadline(deadline) // fails on a closed connection, as reading does
	select {
	case <-c.leaving: // perhaps before the deadline was set
		return c.why
	default:
		return nil
	}
}

// packetTime is the time in which a client has to send a further part of a packet.
const packetTime = 30 * time.Second

// smallPacket is the size up to which packets do not count towards the memory limit.
const smallPacket = 8 << 10

// begun is a connection whose client has begun a packet, and has to go on with it.
type begun conn

func (b *begun) Read(into []byte) (int, error) {
	if err := b.more(); err != nil {
		return 0, err
	}
	n, err := b.in.Read(into)
	return n, stayedHalf(err)
}

func (b *begun) ReadByte() (byte, error) {
	if err := b.more(); err != nil {
		return 0, err
	}
	next, err := b.in.ReadByte()
	return next, stayedHalf(err)
}

func (b *begun) more() error {
	if b.in.Buffered() > 0 {
		return nil
	}
	return (*conn)(b).await(cmp.Or(b.s.cfg.packetTime, packetTime))
}

func stayedHalf(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return &packet.Error{Reason: packet.KeepAliveTimeout, Text: "the rest of a packet has not come within " + packetTime.String()}
	}
	return err
}

// next reads a packet. Its cost has to be given back to the budget of the server.
func (c *conn) next() (h packet.Header, body []byte, cost int, err error) {
	if _, err = c.in.Peek(1); err != nil {
		return h, nil, 0, err
	}
	if h, err = packet.ReadHeader((*begun)(c)); err != nil {
		return h, nil, 0, err
	}
	if h.Size > c.s.cfg.MaxPacketBytes {
		return h, nil, 0, &packet.Error{Reason: packet.TooLarge, Text: "the packet is larger than MQTT_MAX_PACKET_BYTES"}
	}
	// The beginning comes first, so that a header alone takes nothing from other clients.
	body = make([]byte, min(h.Size, smallPacket))
	if _, err = io.ReadFull((*begun)(c), body); err != nil || h.Size == len(body) {
		return h, body, 0, err
	}
	if !c.s.memory.take(h.Size, c.leaving) {
		return h, nil, 0, c.why
	}
	whole := make([]byte, h.Size)
	_, err = io.ReadFull((*begun)(c), whole[copy(whole, body):])
	return h, whole, h.Size, err
}

// read handles packets until the connection ends, and returns why.
func (c *conn) read() error {
	for {
		if c.in.Buffered() == 0 {
			if err := c.await(c.keepAlive); err != nil {
				return err
			}
		}
		h, body, cost, err := c.next()
		if err == nil {
			cost, err = c.handle(h, body, cost)
		}
		c.s.memory.give(cost)
		if err == nil {
			continue
		}
		select {
		case <-c.leaving:
			return c.why
		default:
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return &packet.Error{Reason: packet.KeepAliveTimeout, Text: "the client was silent for longer than its keep-alive allows"}
		}
		return err
	}
}

// handle handles a packet. It returns the cost that is to be given back at once.
func (c *conn) handle(h packet.Header, body []byte, cost int) (int, error) {
	switch h.Kind {
	case packet.Publish:
		m, err := packet.DecodePublish(c.version, h.Flags, body)
		if err != nil {
			return cost, err
		}
		return c.publish(m, cost)
	case packet.Puback:
		ack, err := packet.DecodePuback(c.version, body)
		if err == nil {
			c.session.acknowledged(ack.ID)
		}
		return cost, err
	case packet.Subscribe:
		p, err := packet.DecodeSubscribe(c.version, body)
		if err == nil {
			c.subscribe(p)
		}
		return cost, err
	case packet.Unsubscribe:
		p, err := packet.DecodeUnsubscribe(c.version, body)
		if err == nil {
			c.unsubscribe(p)
		}
		return cost, err
	case packet.Pingreq:
		c.session.send(packet.AppendPingresp)
		return cost, nil
	case packet.Disconnect:
		return cost, c.goodbye(body)
	}
	return cost, &packet.Error{Reason: packet.ProtocolError, Text: "a client must not send " + h.Kind.String() + " here"}
}

// goodbye handles a DISCONNECT packet.
func (c *conn) goodbye(body []byte) error {
	g, err := packet.DecodeDisconnect(c.version, body)
	if err != nil {
		return err
	}
	if seconds := g.Properties.Number(packet.SessionExpiry, 0); g.Properties.Has(packet.SessionExpiry) {
		c.s.mu.Lock()
		defer c.s.mu.Unlock()
		if c.session.expiry == 0 && seconds > 0 {
			return &packet.Error{Reason: packet.ProtocolError, Text: "a session that ends with the connection cannot be kept"}
		}
		c.session.expiry = c.s.expiry(seconds)
	}
	if g.Reason != packet.DisconnectWithWill {
		c.will = nil
	}
	return errLeft
}

// kick sends what the session has, in a goroutine that ends when nothing is left. The session is
// locked.
func (c *conn) kick() {
	if !c.sending {
		c.sending = true
		c.s.work.Go(c.flush)
	}
}

// rest is called with the locked session when nothing is left to send.
func (c *conn) rest() {
	c.sending = false
	if c.resting != nil {
		close(c.resting)
		c.resting = nil
	}
}

// buffers has buffers for what is sent.
var buffers = sync.Pool{New: func() interface{} { return new([]byte) }}

func (c *conn) flush() {
	buffer := buffers.Get().(*[]byte)
	for {
		out := c.session.fill(c, (*buffer)[:0])
		if len(out) == 0 {
			break
		}
		if cap(out) <= 4*sendSize {
			*buffer = out
		}
		_ = c.net.SetWriteDeadline(time.Now().Add(c.s.cfg.WriteTimeout)) // fails as writing does
		if _, err := c.net.Write(out); err != nil {
			_ = c.net.Close() // which ends reading as well
		}
	}
	buffers.Put(buffer)
}

// alias replaces a topic by its alias, if the client takes aliases.
func (c *conn) alias(p *packet.Message) {
	number, known := c.topics[p.Topic]
	if !known {
		if len(c.topics) >= c.maxTopics {
			return
		}
		if c.topics == nil {
			c.topics = map[string]uint16{}
		}
		number = uint16(len(c.topics) + 1)
		c.topics[p.Topic] = number
	}
	p.Properties = append(p.Properties, packet.Property{ID: packet.TopicAlias, Number: uint32(number)})
	if known {
		p.Topic = ""
	}
}
