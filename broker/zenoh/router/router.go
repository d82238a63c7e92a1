// Package router implements a Zenoh router: it forwards publications, queries and liveliness tokens
// between the sessions of clients and peers. It can dial other routers, of this package or native
// ones, and then connects the nodes behind them.
//
// Guarantees: a session receives each publication once, however many of its subscribers match, and
// never its own. Messages that a session sends with the same priority and reliability arrive in
// order. Each query ends with exactly one final reply, even if nodes that must answer fail. When a
// session ends, its declarations are undeclared once. A session cannot use more resources than
// Limits allow. A session that exceeds a limit or violates the protocol is closed with the
// protocol's reason, and the others continue. Payloads are forwarded unchanged.
package router

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// Router is a running router. Its methods are safe for concurrent use.
type Router struct {
	config    Config
	zid       wire.ZID
	log       *slog.Logger
	clock     clock
	counters  counters
	listeners []transport.Listener
	pending   chan struct{} // holds a value for each session that is being opened
	stop      context.CancelFunc
	running   sync.WaitGroup
	uplinks   []*uplink
	admin     *admin // nil if the admin space is disabled

	tables
}

// Open starts a router that listens and dials. ctx applies only to Open itself; Close stops the
// router.
func Open(ctx context.Context, config Config) (*Router, error) {
	config, err := config.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("open router: %w", err)
	}
	r := newRouter(config)
	for _, endpoint := range config.Listen {
		l, err := transport.ListenLink(ctx, endpoint, config.Transport.Link)
		if err == nil {
			r.listeners = append(r.listeners, l)
			err = config.Access.checkListener(l.Endpoint())
		}
		if err != nil {
			return nil, fmt.Errorf("open router: %w", errors.Join(err, r.closeListeners()))
		}
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	r.stop = stop
	if config.Scouting != nil {
		if err := r.startScouting(running); err != nil {
			stop()
			return nil, fmt.Errorf("open router: %w", errors.Join(err, r.closeListeners()))
		}
	}
	if config.AdminSpace {
		r.startAdmin(running)
	}
	for i, endpoint := range config.Connect {
		r.uplinks = append(r.uplinks, &uplink{r: r, endpoint: endpoint, rank: i, wake: make(chan struct{}, 1)})
	}
	for _, u := range r.uplinks {
		r.running.Go(func() { u.run(running) })
	}
	for _, l := range r.listeners {
		r.running.Go(func() { r.accept(running, l) })
	}
	r.log.Info("router open", "zid", r.zid.String(), "locators", r.Locators(), "connect", config.Connect)
	return r, nil
}

func newRouter(config Config) *Router {
	r := &Router{config: config, zid: config.Transport.ZID, log: config.Logger, pending: make(chan struct{}, config.Limits.Handshakes)}
	r.clock.id = r.zid
	r.tables.init()
	return r
}

// ZID returns the id of the router.
func (r *Router) ZID() wire.ZID { return r.zid }

// Locators returns the endpoints on which the router listens, with the ports chosen by the system.
func (r *Router) Locators() []string {
	list := make([]string, 0, len(r.listeners))
	for _, l := range r.listeners {
		list = append(list, l.Endpoint())
	}
	return list
}

// Close closes all sessions after their queues have been written or ctx is done. It returns when
// everything that the router started has finished.
func (r *Router) Close(ctx context.Context) error {
	err := r.closeListeners()
	r.mu.Lock()
	r.closing = true
	var closing sync.WaitGroup
	for f := range r.faces {
		if t, ok := f.out.(*transport.Transport); ok {
			// a session that accepts no more data is not an error of the router
			closing.Go(func() { _ = t.Close(ctx) })
		}
	}
	r.mu.Unlock()
	closing.Wait()
	r.stop()
	r.running.Wait()
	return err
}

func (r *Router) closeListeners() error {
	var errs []error
	for _, l := range r.listeners {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

// acceptPause prevents a busy loop when a listener fails, for example because there are no file
// descriptors left.
const acceptPause = 50 * time.Millisecond

// accept opens sessions on the links of a listener until the listener is closed.
func (r *Router) accept(ctx context.Context, l transport.Listener) {
	for {
		link, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			r.log.Warn("accept", "listener", l.Endpoint(), "error", err)
			select {
			case <-time.After(acceptPause):
			case <-ctx.Done():
				return
			}
			continue
		}
		select {
		case r.pending <- struct{}{}:
			r.running.Go(func() { r.serve(ctx, link) })
		default:
			r.counters.refused.Add(1)
			r.log.Warn("session refused", "peer", link.Info().Remote, "error", "too many sessions are being opened")
			_ = link.Close() // no data has been sent on it
		}
	}
}

// serve opens a session on a link and runs it until it ends.
func (r *Router) serve(ctx context.Context, link transport.Link) {
	config := r.config.Transport
	login := r.login(link.Info(), &config)
	var admitted wire.ZID
	level := slog.LevelWarn
	config.Admit = func(p transport.Peer) error {
		if err := r.admit(p); err != nil {
			if closed, ok := errors.AsType[*transport.CloseError](err); ok && closed.Reason == wire.CloseMaxLinks && r.isKnownTwin(p.ZID) {
				level = slog.LevelDebug
			}
			return err
		}
		admitted = p.ZID
		return nil
	}
	t, err := transport.Accept(ctx, link, config)
	<-r.pending
	if err != nil {
		r.release(admitted)
		r.counters.refused.Add(1)
		closed, _ := errors.AsType[*transport.CloseError](err)
		if errors.Is(err, io.EOF) || closed != nil && closed.Reason == wire.CloseConnectionToSelf {
			level = slog.LevelDebug // a check of the port, or a router that finds itself in its list
		} else {
			err = errors.Join(err, login.refusal)
		}
		if errors.Is(err, transport.ErrAuth) && r.config.Refused != nil {
			_, address, _ := strings.Cut(link.Info().Remote, "/")
			r.config.Refused(address, err)
		}
		r.log.Log(ctx, level, "session refused", "peer", link.Info().Remote, "error", err)
		return
	}
	f := newFace(r, session, t.Peer(), t)
	f.in = t
	defer login.use(f, t)()
	_ = r.run(ctx, f, t) // run has logged the error
}

// run serves a face until its transport ends and returns the reason.
func (r *Router) run(ctx context.Context, f *face, t *transport.Transport) error {
	if !r.add(f) {
		t.Abort(wire.CloseGeneric)
	}
	f.log.Debug("session open")
	t.AfterBatch(f.later.Wake)
	err := t.Serve(ctx, f.handle)
	f.later.Wake() // the last batch may be incomplete
	if f.kind == session {
		// before the tables are cleaned up, so that a client can reconnect at once
		r.release(f.peer.ZID)
	}
	r.remove(f)
	f.log.Log(ctx, levelOf(err), "session closed", "reason", err)
	return err
}

// levelOf returns the warning level for errors that an operator should see: a peer that exceeds
// limits, violates the protocol or hangs. Normal ends of sessions are logged at debug level.
func levelOf(err error) slog.Level {
	var closed *transport.CloseError
	switch {
	case errors.Is(err, transport.ErrProtocol), errors.Is(err, transport.ErrUnresponsive), errors.Is(err, ErrLimit), errors.Is(err, transport.ErrExpired),
		errors.Is(err, transport.ErrCertificate):
		return slog.LevelWarn
	case errors.As(err, &closed) && closed.Reason != wire.CloseGeneric:
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

// admit reserves a place for a session, or refuses the session with the protocol's reason.
func (r *Router) admit(p transport.Peer) error {
	refuse := func(reason wire.CloseReason, why string, args ...any) error {
		return fmt.Errorf(why+": %w", append(args, &transport.CloseError{Reason: reason})...)
	}
	if p.WhatAmI == wire.Router {
		return refuse(wire.CloseUnsupported, "%s is a router: connect from this one to it", p.ZID)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	there, twice := r.admitted[p.ZID]
	switch {
	case r.closing:
		return refuse(wire.CloseGeneric, "router is closing")
	case twice && (there.WhatAmI != p.WhatAmI || there.QoS != p.QoS || there.User != p.User):
		return refuse(wire.CloseInvalid, "%s already has a session with other parameters", p.ZID)
	case twice:
		return refuse(wire.CloseMaxLinks, "%s already has a session", p.ZID)
	case len(r.admitted) >= r.config.Limits.Sessions:
		return refuse(wire.CloseInvalid, "%d sessions are open", len(r.admitted))
	}
	r.admitted[p.ZID] = p
	return nil
}

// isKnownTwin reports whether a client that has a session was refused another one before. Zenoh's
// native clients try that every few seconds for ever, if a router has restarted.
func (r *Router) isKnownTwin(zid wire.ZID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, there := r.admitted[zid]; !there {
		return false // it has just ended
	}
	known := r.twins[zid]
	r.twins[zid] = true
	return known
}

// release frees the place of a session.
func (r *Router) release(zid wire.ZID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.admitted, zid)
	delete(r.twins, zid)
}
