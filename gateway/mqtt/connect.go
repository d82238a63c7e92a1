package mqtt

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"math"
	"time"

	"github.com/hpcclab/oaas-go/gateway/mqtt/packet"
)

const (
	// connectTime is the time in which a new client has to send its CONNECT packet.
	connectTime = 10 * time.Second
	// goodbyeTime is the time in which a client can take the last packet.
	goodbyeTime = time.Second
	// maxClientID is the maximum length of a client id, in bytes.
	maxClientID = 1024
)

// run serves the client until it leaves.
func (c *conn) run() {
	defer close(c.ended)
	c.ctx, c.cut = context.WithCancel(c.s.ctx)
	defer c.cut()
	hello, err := c.greet()
	if err == nil {
		err = c.admit(hello)
	}
	present := false
	if err == nil {
		present, err = c.s.enter(c, hello)
	}
	if err != nil {
		c.refuse(err)
		return
	}
	c.s.metrics.connections.Inc()
	defer c.s.metrics.connections.Dec()
	defer c.followCredential()()
	c.s.awaitWill(c)
	c.s.checkID(c)
	c.report(true)
	answer := packet.AppendConnack(nil, c.version, present, packet.Success, c.terms(hello))
	_ = c.net.SetWriteDeadline(time.Now().Add(c.s.cfg.WriteTimeout)) // fails as writing does
	if _, err = c.net.Write(answer); err == nil {
		c.session.attach(c)
		for _, sub := range c.session.subs {
			c.s.watch(sub, c.caller, true)
		}
		c.session.resume()
		err = c.read()
	}
	c.s.log.Debug("an MQTT client has left", "client", c.session.id, "reason", err)
	c.s.leave(c, err)
}

// greet reads the CONNECT packet, and sets what it says about the connection.
func (c *conn) greet() (*packet.Connection, error) {
	if err := c.await(connectTime); err != nil {
		return nil, err
	}
	h, body, cost, err := c.next()
	defer func() { c.s.memory.give(cost) }()
	if err != nil {
		return nil, err
	}
	if h.Kind != packet.Connect {
		return nil, &packet.Error{Reason: packet.ProtocolError, Text: "the first packet is no CONNECT"}
	}
	hello, err := packet.DecodeConnect(body)
	c.version = hello.Version
	if err != nil {
		return nil, err
	}
	p := hello.Properties
	c.terse = p.Number(packet.RequestProblemInfo, 1) == 0
	c.window = int(min(p.Number(packet.ReceiveMaximum, math.MaxUint16), maxSent))
	c.maxPacket = int(p.Number(packet.MaximumPacketSize, packet.MaxSize))
	c.maxTopics = int(min(p.Number(packet.TopicAliasMaximum, 0), maxAliases))
	c.will = hello.Will
	if c.version == packet.V5 && (hello.KeepAlive == 0 || time.Duration(hello.KeepAlive)*time.Second > c.s.cfg.KeepAlive) {
		hello.KeepAlive = uint16(math.Ceil(c.s.cfg.KeepAlive.Seconds()))
		hello.Properties = append(hello.Properties, packet.Property{ID: packet.ServerKeepAlive, Number: uint32(hello.KeepAlive)})
	}
	c.keepAlive = time.Duration(hello.KeepAlive) * time.Second * 3 / 2
	refuse := func(reason packet.Reason, text string) (*packet.Connection, error) {
		return nil, &packet.Error{Reason: reason, Text: text}
	}
	switch {
	case p.Has(packet.AuthenticationMethod):
		return refuse(packet.BadAuthentication, "there are no authentication methods here")
	case len(hello.ClientID) > maxClientID:
		return refuse(packet.InvalidClientID, "the client id is longer than 1024 bytes")
	case hello.ClientID == "" && c.version == packet.V311 && !hello.Clean:
		return refuse(packet.InvalidClientID, "a session that is kept needs a client id")
	case c.will != nil && c.will.QoS == 2 && c.version == packet.V5:
		return refuse(packet.UnsupportedQoS, "QoS 2 is not supported")
	}
	if hello.ClientID == "" {
		hello.ClientID = "client-" + rand.Text()
		hello.Properties = append(hello.Properties, packet.Property{ID: packet.AssignedClientID, Text: hello.ClientID})
	}
	return hello, nil
}

// terms returns what a client of MQTT 5 is told about the server.
func (c *conn) terms(hello *packet.Connection) packet.Properties {
	if c.version != packet.V5 {
		return nil
	}
	terms := packet.Properties{
		{ID: packet.ReceiveMaximum, Number: maxOpen}, {ID: packet.MaximumQoS, Number: 1},
		{ID: packet.MaximumPacketSize, Number: uint32(c.s.cfg.MaxPacketBytes)}, {ID: packet.TopicAliasMaximum, Number: maxAliases},
	}
	for _, p := range hello.Properties {
		if p.ID == packet.ServerKeepAlive || p.ID == packet.AssignedClientID {
			terms = append(terms, p)
		}
	}
	wanted := hello.Properties.Number(packet.SessionExpiry, 0)
	if kept := uint32(c.s.expiry(wanted).Seconds()); kept != wanted {
		terms = append(terms, packet.Property{ID: packet.SessionExpiry, Number: kept})
	}
	return terms
}

// expiry returns how long a session is kept for which the client wants some seconds.
func (s *Server) expiry(seconds uint32) time.Duration {
	return min(time.Duration(seconds)*time.Second, s.cfg.SessionExpiry)
}

// refuse tells the client why it is not accepted, if it speaks MQTT.
func (c *conn) refuse(err error) {
	c.s.metrics.refused.Inc()
	why, ok := errors.AsType[*packet.Error](err)
	if !ok || c.version == 0 {
		c.auditHandshake(err)
		_ = c.net.Close() // nobody is there to be told
		return
	}
	c.s.refusal.warn("", "an MQTT client is refused", "address", c.net.RemoteAddr(), "error", err)
	if why.Reason == packet.ShuttingDown {
		why = &packet.Error{Reason: packet.ServerUnavailable, Text: why.Text} // what CONNACK has for it
	}
	c.close(packet.AppendConnack(nil, c.version, false, why.Reason, packet.Because(why.Text)))
}

// close sends a last packet and closes the connection. Data that is not read would have the system
// discard the packet.
func (c *conn) close(last []byte) {
	defer c.net.Close() //nolint:errcheck // nothing follows
	if len(last) == 0 {
		return
	}
	_ = c.net.SetDeadline(time.Now().Add(goodbyeTime)) // fails as writing does
	if _, err := c.net.Write(last); err != nil {
		return
	}
	if half, ok := c.net.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, c.net) // until the client closes its side, or the time is over
	}
}

// twinTime is the time in which a connection that has replaced another one is itself replaced if
// two clients have the same id.
const twinTime = time.Minute

// enter sets the session of the connection, which it takes over from another one of the client.
func (s *Server) enter(c *conn, hello *packet.Connection) (present bool, err error) {
	id, connection := hello.ClientID, ""
	key := ownerOf(c.caller) + id
	s.mu.Lock()
	for s.sessions[key] != nil && s.sessions[key].owner != nil {
		owner := s.sessions[key].owner
		s.mu.Unlock()
		owner.end(packet.TakenOver, "another client has connected with this client id")
		if !owner.took.IsZero() && time.Since(owner.took) < twinTime {
			s.refusal.warn(id, "two MQTT clients seem to have the same client id: each ends the connection of the other",
				"client", id, "addresses", []string{owner.net.RemoteAddr().String(), c.net.RemoteAddr().String()})
		}
		c.took = time.Now()
		// Its publications may wait for a method that waits for an answer of this client.
		late := time.AfterFunc(goodbyeTime, owner.cut)
		select {
		case <-owner.ended:
		case <-c.leaving:
			return false, c.why
		}
		late.Stop()
		if !owner.offline.Load() {
			connection = owner.device.session // the device stays online
		}
		s.mu.Lock()
	}
	defer s.mu.Unlock()
	if s.connected >= s.cfg.MaxConnections {
		return false, &packet.Error{Reason: packet.QuotaExceeded, Text: "there are as many clients as MQTT_MAX_CONNECTIONS allows"}
	}
	known := s.sessions[key]
	if known != nil && (hello.Clean || time.Now().After(known.expires)) {
		s.forget(known)
		known = nil
	}
	c.session = known
	if known == nil {
		c.session = &session{s: s, id: id, key: key, subs: map[string]*subscription{}}
		s.sessions[key] = c.session
	}
	s.connected++
	c.session.owner, c.session.will = c, nil
	c.session.expiry = s.expiry(hello.Properties.Number(packet.SessionExpiry, 0))
	if c.version == packet.V311 && !hello.Clean {
		c.session.expiry = s.cfg.SessionExpiry
	}
	c.device = s.presenceOf(c, id)
	if connection != "" && s.cfg.Name == "" {
		c.device.session = connection
	}
	return known != nil, nil
}

// forget ends the session of an absent client. The server is locked.
func (s *Server) forget(known *session) {
	delete(s.sessions, known.key)
	if known.will != nil {
		s.publishWill(known.will)
	}
}

// leave ends the connection, and keeps the session as long as the client wants.
func (s *Server) leave(c *conn, err error) {
	c.drain()
	s.mu.Lock()
	keep := c.session.expiry > 0
	s.mu.Unlock()
	for _, sub := range c.session.subs {
		if keep {
			s.mark(sub)
		}
		s.unwatch(sub)
	}
	last, shared := c.session.detach()
	for _, d := range shared {
		d.from.passAgain(d.message)
	}
	why, told := errors.AsType[*packet.Error](err)
	if told {
		reason := endOf(why.Reason)
		c.s.metrics.ended.WithLabelValues(reason).Inc()
		if reason == wrongPacket {
			c.s.refusal.warn(c.session.id, "an MQTT client is disconnected", "client", c.session.id, "error", why.Text)
		}
	}
	if told && c.version == packet.V5 {
		text := why.Text
		if c.terse {
			text = ""
		}
		last = packet.AppendDisconnect(last, why.Reason, text)
	}
	c.rested()
	c.close(last)
	stopping := told && why.Reason == packet.ShuttingDown
	if !stopping && !(told && why.Reason == packet.TakenOver) {
		c.report(false)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connected--
	k := c.session
	k.owner, k.expires = nil, time.Now().Add(k.expiry)
	if c.will != nil && !stopping {
		k.will = newWill(c, c.will)
	}
	if k.expiry == 0 || len(s.sessions) > 2*s.cfg.MaxConnections {
		s.forget(k)
	} else if k.will != nil && !k.will.at.After(time.Now()) {
		s.publishWill(k.will)
		k.will = nil
	}
}

// rested waits until nothing is being sent any longer.
func (c *conn) rested() {
	late := time.AfterFunc(goodbyeTime, func() { _ = c.net.Close() })
	defer late.Stop()
	c.session.mu.Lock()
	var resting chan struct{}
	if c.sending {
		resting = make(chan struct{})
		c.resting = resting
	}
	c.session.mu.Unlock()
	if resting != nil {
		<-resting
	}
}
