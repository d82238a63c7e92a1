package zenoh

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh/scouting"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// join adds a face and returns the messages that introduce this session to it: key expressions,
// then entities, then interests.
func (s *Session) join(f *face) ([]wire.Network, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.usable(); err != nil {
		return nil, err
	}
	s.faces.Store(new(append(slices.Clip(*s.faces.Load()), f)))
	s.version.Add(1)
	signal(&s.changed)
	if f.guest != nil {
		return nil, nil // a guest sends interests itself
	}
	list := f.introduction()
	add := func(m wire.Network) {
		if m != nil {
			list = append(list, m)
		}
	}
	for _, n := range s.keys.byKey {
		add(declareKey(n))
		f.introduces = append(f.introduces, n)
	}
	for _, e := range s.subscribers.byID {
		add(e.declaration())
	}
	for _, e := range s.queryables.byID {
		add(e.declaration())
	}
	for _, e := range s.tokens.byID {
		add(e.declaration())
	}
	if !f.asks {
		add(&wire.Declare{Kind: wire.DeclareFinal, Answer: true, QoS: wire.QoSDeclare})
		return list, nil
	}
	for _, e := range s.matchers.byID {
		add(e.interest())
	}
	for _, e := range s.watchers.byID {
		add(e.interest())
	}
	return list, nil
}

// introduced is called when all these messages have been sent. From then on, numbers can be used
// for key expressions on this face.
func (s *Session) introduced(f *face) {
	for _, n := range f.introduces {
		f.tell(n)
	}
	f.introduces = nil
	if f.neighbour != nil && f.peer.WhatAmI == Router {
		// sent again, because the introduction may have arrived after newer information
		f.s.tellLinks()
	}
	e := f.event(SampleKindPut)
	if !s.lostAt.IsZero() {
		e.Since, e.Unpublished = s.lostAt, s.missed.Swap(0)
		f.log.Info("connected again", "since", e.Since, "unpublished", e.Unpublished)
	}
	s.raise(e)
	s.rematch(KeyExpr{})
}

// disconnect removes a face whose connection has ended.
func (s *Session) disconnect(f *face, err error) {
	s.mu.Lock()
	var faces []*face
	for _, other := range *s.faces.Load() {
		if other != f {
			faces = append(faces, other)
		}
	}
	s.faces.Store(&faces)
	s.version.Add(1)
	signal(&s.changed)
	var news []tokenNotice
	if f.asks {
		s.markTokensUnconfirmed(f)
	} else {
		for _, token := range f.tokens.byID {
			news = append(news, s.countToken(token.key, -1)...)
		}
	}
	f.tokens = entities[*remote]{}
	closed := s.closed
	s.mu.Unlock()
	f.queue.close(true)
	if f.neighbour != nil {
		f.neighbour.Leave()
		s.tellLinks()
	}
	s.tell(news)
	failed := s.queries.end(f, fmt.Errorf("%w: %w", ErrSessionLost, err))
	s.rematch(KeyExpr{})
	if closed {
		return
	}
	e := f.event(SampleKindDelete)
	e.Err, e.FailedGets = err, failed
	level := slog.LevelWarn
	if s.config.Mode == Peer {
		level = slog.LevelInfo // peers connect and disconnect all the time
	}
	f.log.Log(s.ctx, level, "connection lost", "error", err, "failed_gets", failed)
	s.raise(e)
}

// startClient connects a client and reconnects it in the background whenever the connection is
// lost.
func (s *Session) startClient(ctx context.Context) error {
	if s.config.Connect.Background {
		s.work.Go(func() { s.keepConnected(nil) })
		return nil
	}
	t, err := s.dialPatiently(ctx)
	if err != nil {
		return err
	}
	f := newFace(s, t, true)
	s.work.Go(func() { s.keepConnected(f) })
	select {
	case <-f.ready:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// dialPatiently tries to connect until Config.Connect.Timeout.
func (s *Session) dialPatiently(ctx context.Context) (*transport.Transport, error) {
	retry := s.config.Connect.Retry
	if d := s.config.Connect.Timeout; d > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d)
		defer cancel()
	}
	for {
		t, err := s.dialRouter(ctx)
		if err == nil || s.config.Connect.Timeout == 0 {
			return t, err
		}
		if retry.Wait(ctx) != nil {
			return nil, err
		}
	}
}

// dialRouter opens a transport to the first endpoint that accepts it, or to the first router found
// by scouting if there are no endpoints.
func (s *Session) dialRouter(ctx context.Context) (*transport.Transport, error) {
	if len(s.config.Connect.Endpoints) == 0 {
		return s.dialAnyRouter(ctx)
	}
	var failed error
	for _, endpoint := range s.config.Connect.Endpoints {
		t, err := transport.Dial(ctx, endpoint, s.config.Transport)
		if err == nil {
			return t, nil
		}
		failed = errors.Join(failed, err)
	}
	return nil, failed
}

// dialAnyRouter finds a router by multicast and opens a transport to it.
func (s *Session) dialAnyRouter(ctx context.Context) (*transport.Transport, error) {
	looking, cancel := context.WithTimeout(ctx, s.config.Scouting.Timeout)
	defer cancel()
	failed := fmt.Errorf("%w: no router answered the multicast", ErrNotConnected)
	for found, err := range scouting.Scout(looking, s.config.scouts(), Router) {
		if err != nil {
			return nil, err
		}
		t, err := s.dialNode(ctx, found.Hello, transport.Dial)
		if err == nil {
			return t, nil
		}
		failed = errors.Join(failed, err)
	}
	return nil, failed
}

// dialNode opens a transport to a node at the first of its locators at which it answers.
func (s *Session) dialNode(
	ctx context.Context, node wire.Hello, dial func(context.Context, string, transport.Config) (*transport.Transport, error),
) (*transport.Transport, error) {
	failed := fmt.Errorf("%w: node %s", ErrNotConnected, node.ZID)
	for _, locator := range node.Locators {
		t, err := dial(ctx, locator, s.config.Transport)
		switch {
		case err != nil:
			failed = errors.Join(failed, err)
		case t.Peer().ZID != node.ZID:
			t.Abort(wire.CloseInvalid)
			failed = errors.Join(failed, fmt.Errorf("dial %s: want node %s, but found %s", locator, node.ZID, t.Peer().ZID))
		default:
			return t, nil
		}
	}
	return nil, failed
}

// steady is the duration after which a connection counts as stable.
const steady = 10 * time.Second

// keepConnected serves the connection of a client, if it has one, and reconnects whenever it is
// lost, until the session ends. The first reconnection happens at once. If several connections in a
// row are short, it pauses between them as after failed attempts, because the router may be closing
// them on account of this session's declarations.
func (s *Session) keepConnected(f *face) {
	retry := s.config.Connect.Retry
	if f == nil {
		s.lostAt = time.Now()
		f = s.redial(&retry)
	}
	for short := 0; f != nil; f = s.redial(&retry) {
		began := time.Now()
		_ = f.serve(s.ctx) // listeners are notified of the error
		s.lostAt = time.Now()
		if short++; s.lostAt.Sub(began) >= steady {
			short = 0
			retry.Reset()
		}
		if short > 1 {
			_ = retry.Wait(s.ctx) // redial checks the context
		}
	}
}

// redial opens a new connection for a client, or returns nil when the session ends. If that takes
// long, it logs the reason once.
func (s *Session) redial(retry *transport.Backoff) *face {
	told := false
	for s.ctx.Err() == nil && !s.IsClosed() {
		t, err := s.dialRouter(s.ctx)
		if err == nil {
			return newFace(s, t, true) // the face ends with the session if that has ended in the meantime
		}
		level := slog.LevelDebug
		if !told && time.Since(s.lostAt) >= steady {
			level, told = slog.LevelWarn, true
		}
		s.log.Log(s.ctx, level, "not connected", "error", err)
		_ = retry.Wait(s.ctx) // the loop checks the context
	}
	return nil
}
