package zenoh

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh/scouting"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// peers is the additional state of a session in peer mode.
type peers struct {
	set       transport.Set
	gossip    *scouting.Gossip // nil in a client; if gossip is disabled, only used for routers
	telling   sync.Mutex       // held while the links are sent to routers
	opening   chan struct{}    // holds a value for each handshake that another node has started
	first     chan struct{}    // receives a value when a node has connected
	cancel    context.CancelFunc
	listeners []transport.Listener

	mu    sync.Mutex
	found map[ZID]struct{} // nodes found by scouting or gossip that are being dialled
}

// maxOpening is the maximum number of concurrent handshakes started by other nodes.
const maxOpening = 100

// stop stops making new connections.
func (p *peers) stop() {
	if p.cancel != nil {
		p.cancel()
	}
}

// close closes the listeners. Links accepted over UDP need them until then.
func (p *peers) close() {
	for _, l := range p.listeners {
		_ = l.Close() // ends the accept loop
	}
}

// startPeer listens, dials the endpoints and looks for other nodes. Then it waits for the first
// connections for a limited time.
func (s *Session) startPeer(ctx context.Context) error {
	p := &s.peers
	p.opening, p.first, p.found = make(chan struct{}, maxOpening), make(chan struct{}, 1), make(map[ZID]struct{})
	making, cancel := context.WithCancel(s.ctx)
	p.cancel = cancel
	for _, endpoint := range s.config.Listen.Endpoints {
		l, err := transport.ListenLink(ctx, endpoint, s.config.Transport.Link)
		if err != nil {
			return err
		}
		p.listeners = append(p.listeners, l)
		s.listening = append(s.listening, reachable(l.Endpoint())...)
	}
	self := s.hello()
	if s.config.Scouting.Gossip.Disabled {
		self.Locators = nil
	}
	p.gossip = scouting.NewGossip(self)
	for _, l := range p.listeners {
		s.work.Go(func() { s.accept(making, l) })
	}
	var connected []chan struct{}
	for _, endpoint := range s.config.Connect.Endpoints {
		once := make(chan struct{})
		connected = append(connected, once)
		s.work.Go(func() { s.keepDialled(making, endpoint, sync.OnceFunc(func() { close(once) })) })
	}
	if !s.config.Scouting.Multicast.Disabled {
		if err := s.scout(making); err != nil {
			s.log.Warn("scouting by multicast failed", "error", err)
		} else if len(connected) == 0 {
			connected = append(connected, p.first)
		}
	}
	s.waitFor(ctx, connected)
	return nil
}

// waitFor waits for the first connections, up to Config.Scouting.Delay.
func (s *Session) waitFor(ctx context.Context, connected []chan struct{}) {
	timer := time.NewTimer(s.config.Scouting.Delay)
	defer timer.Stop()
	for _, c := range connected {
		select {
		case <-c:
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// hello returns the description of this node for others.
func (s *Session) hello() wire.Hello {
	return wire.Hello{ZID: s.config.ZID, WhatAmI: s.config.Mode, Locators: s.Locators()}
}

// reachable returns the locators for an endpoint on which the session listens: one for each address
// of this machine if the endpoint covers all of them.
func reachable(endpoint string) []string {
	e, err := transport.ParseEndpoint(endpoint)
	if err != nil {
		return nil
	}
	host, port, err := net.SplitHostPort(e.Address)
	if addr, e := netip.ParseAddr(host); err != nil || e != nil || !addr.IsUnspecified() {
		return []string{endpoint}
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return []string{endpoint}
	}
	var far, near []string
	for _, a := range own {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil || prefix.Addr().IsLinkLocalUnicast() {
			continue
		}
		e.Address = net.JoinHostPort(prefix.Addr().String(), port)
		if prefix.Addr().IsLoopback() {
			near = append(near, e.Locator())
		} else {
			far = append(far, e.Locator())
		}
	}
	return append(far, near...)
}

// accept accepts links until the listener is closed.
func (s *Session) accept(ctx context.Context, l transport.Listener) {
	var retry transport.Backoff
	for {
		link, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			s.log.Warn("link not accepted", "error", err)
			if retry.Wait(ctx) != nil {
				return
			}
			continue
		}
		retry.Reset()
		select {
		case s.peers.opening <- struct{}{}:
		case <-ctx.Done():
			_ = link.Close() // the session is closing
			continue
		}
		s.work.Go(func() { s.admit(ctx, link) })
	}
}

// admit opens a transport on a link started by the remote node and serves it.
func (s *Session) admit(ctx context.Context, link transport.Link) {
	t, err := s.peers.set.Accept(ctx, link, s.config.Transport)
	<-s.peers.opening
	if err != nil {
		s.log.Info("peer not accepted", "link", link.Info().Remote, "error", err)
		return
	}
	s.servePeer(t, false, wire.Hello{}, func() {})
}

// keepDialled keeps a connection to an endpoint and calls ready when it is first connected.
func (s *Session) keepDialled(ctx context.Context, endpoint string, ready func()) {
	retry := s.config.Connect.Retry
	for ctx.Err() == nil {
		t, err := s.peers.set.Dial(ctx, endpoint, s.config.Transport)
		switch {
		case err == nil:
			retry.Reset()
			s.servePeer(t, true, wire.Hello{}, ready)
		case errors.Is(err, transport.ErrConnected):
			ready()
			s.waitForChange(ctx)
		default:
			s.log.Debug("not connected", "error", err)
		}
		_ = retry.Wait(ctx) // the loop checks the context
	}
}

// waitForChange waits until a connection is opened or lost, but at most ten seconds.
func (s *Session) waitForChange(ctx context.Context) {
	s.mu.Lock()
	changed := wait(&s.changed)
	s.mu.Unlock()
	timer := time.NewTimer(10 * time.Second)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// servePeer serves a transport to a peer or router. If the node was found by scouting or gossip and
// the connection fails, the node is dialled again.
func (s *Session) servePeer(t *transport.Transport, dialled bool, found wire.Hello, ready func()) {
	f := newFace(s, t, dialled)
	if f.guest == nil {
		f.neighbour = s.peers.gossip.Join(f.peer.ZID, f.peer.WhatAmI)
	}
	s.work.Go(func() {
		select {
		case <-f.ready:
		case <-t.Done():
		}
		ready()
		select {
		case s.peers.first <- struct{}{}:
		default:
		}
	})
	if err := f.serve(s.ctx); !found.ZID.IsZero() && !isOrderlyClose(err) {
		s.meet(found)
	}
}

// isOrderlyClose reports whether the remote node ended a transport on purpose, and not because it
// received nothing from this session.
func isOrderlyClose(err error) bool {
	closed, ok := errors.AsType[*transport.CloseError](err)
	return ok && closed.Reason != wire.CloseExpired && closed.Reason != wire.CloseUnresponsive
}

// scout looks for other nodes by multicast and answers the scouting of others.
func (s *Session) scout(ctx context.Context) error {
	config := s.config.scouts()
	if !s.config.Scouting.Multicast.Mute && len(s.listening) > 0 {
		responder, err := scouting.Listen(ctx, config)
		if err != nil {
			return err
		}
		s.work.Go(func() {
			if err := responder.Serve(ctx, s.hello); err != nil {
				s.log.Warn("stopped answering scouts", "error", err)
			}
		})
	}
	s.work.Go(func() {
		failing := false
		for found, err := range scouting.Scout(ctx, config, Router|Peer) {
			if err == nil {
				s.meet(found.Hello)
			} else if !failing {
				s.log.Warn("no peer available for gossip", "error", err)
			}
			failing = err != nil
		}
	})
	return nil
}

// meetAttempts is the number of attempts to dial a node that was found.
const meetAttempts = 5

// meet dials a node that was found, in the background, unless it is already connected or being
// dialled.
func (s *Session) meet(node wire.Hello) {
	p := &s.peers
	p.mu.Lock()
	defer p.mu.Unlock()
	_, dialling := p.found[node.ZID]
	if dialling || node.ZID == s.config.ZID || len(p.found) >= maxOpening || s.isConnectedTo(node.ZID) || s.IsClosed() {
		return
	}
	p.found[node.ZID] = struct{}{}
	s.work.Go(func() { s.dialFound(node) })
}

func (s *Session) isConnectedTo(zid ZID) bool {
	return slices.ContainsFunc(*s.faces.Load(), func(f *face) bool { return f.peer.ZID == zid })
}

func (s *Session) dialFound(node wire.Hello) {
	forget := func() {
		s.peers.mu.Lock()
		defer s.peers.mu.Unlock()
		delete(s.peers.found, node.ZID)
	}
	retry := s.config.Connect.Retry
	for range meetAttempts {
		t, err := s.dialNode(s.ctx, node, s.peers.set.Dial)
		switch {
		case err == nil:
			forget()
			s.servePeer(t, true, node, func() {})
			return
		case errors.Is(err, transport.ErrConnected), s.IsClosed():
			forget()
			return
		}
		s.log.Debug("discovered node not connected", "error", err)
		if retry.Wait(s.ctx) != nil {
			break
		}
	}
	forget()
}

// introduction returns the first messages for a peer or a router. A peer receives a description of
// this node and of the nodes that it knows; a router receives the links of this node.
func (f *face) introduction() []wire.Network {
	if f.neighbour == nil {
		return nil
	}
	introduce := f.neighbour.Introduce
	switch {
	case f.peer.WhatAmI == Router:
		introduce = f.s.peers.gossip.Links
	case f.s.config.Scouting.Gossip.Disabled:
		return nil
	}
	m, err := introduce()
	if err != nil {
		f.log.Warn("gossip failed", "error", err)
		return nil
	}
	return []wire.Network{m}
}

// gossip processes information about other nodes. When the remote node sends its own locators,
// gossip forwards them to the other neighbours.
func (f *face) gossip(m *wire.OAM) error {
	if f.neighbour == nil || f.s.config.Scouting.Gossip.Disabled {
		return nil
	}
	news, err := f.neighbour.Learn(m)
	if err != nil {
		return err
	}
	for _, node := range news {
		if node.ZID != f.peer.ZID {
			f.s.meet(node)
			continue
		}
		about, err := f.neighbour.About()
		if err != nil || about == nil {
			continue
		}
		for _, other := range *f.s.faces.Load() {
			if other != f && other.neighbour != nil {
				other.answer(about, about.QoS)
			}
		}
	}
	return nil
}

// tellLinks sends the links of this peer to the routers. Routers do not forward data between two
// peers that are linked directly, because otherwise all data would arrive twice.
func (s *Session) tellLinks() {
	s.peers.telling.Lock() // so that an older state is never sent last
	defer s.peers.telling.Unlock()
	links, err := s.peers.gossip.Links()
	if err != nil {
		s.log.Warn("the link state of this peer was not sent to the routers; it may receive duplicates", "error", err)
		return
	}
	for _, f := range *s.faces.Load() {
		if f.neighbour != nil && f.peer.WhatAmI == Router {
			f.answer(links, links.QoS)
		}
	}
}
