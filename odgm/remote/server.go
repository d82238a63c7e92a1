// Package remote makes the object data grid of one process available to other processes over Zenoh:
// a Server serves a grid on a session, and a Client has the same methods as the grid for its users,
// such as the gateway.
//
// Guarantee: a call through a Client behaves like a call on the grid itself, including its errors.
// The caller receives either the complete answer of the grid or an error: no grid serves the class
// at present (UNAVAILABLE), the answer did not arrive in time (DEADLINE_EXCEEDED), or the caller
// gave up (CANCELLED), in which case the grid is notified. A server that becomes available again is
// used again automatically. See DESIGN.md in this directory.
package remote

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// ServerConfig configures a server. The zero value means the defaults.
type ServerConfig struct {
	// MaxInFlight is the maximum number of concurrent calls and writes; further ones get BUSY. A
	// quarter more is left for methods and classes with few of them. 0 means 4096.
	MaxInFlight int
	// Linger is how long a closing server still refuses requests before it stops answering. In that
	// time clients learn that its token has been undeclared and send no more requests. The
	// difference matters: a refused request was not processed, while one without an answer may have
	// been.
	Linger time.Duration
	// Address returns where clients of the same network reach Server.Line, without a router in
	// between, or "" if they do not. It is called for each client that asks; nil stands for "".
	Address func() string
	// SlowReads reports that reads may have to wait, as other members of the grid confirm them.
	SlowReads bool
	// Activity is the log of the grid, in which the server records calls and events. Clients can follow
	// it. Nil means a log of their own.
	Activity *activity.Log
	Logger   *slog.Logger
}

// Server answers requests to a grid on a session until it is closed. Classes can be deployed and
// undeployed meanwhile.
type Server struct {
	grid    activity.Grid
	session *zenoh.Session
	log     *slog.Logger
	node    string
	address func() string
	slots   *odgm.Slots
	linger  time.Duration
	slow    bool // reads may wait

	ctx     context.Context // cancelled when running requests are interrupted
	cut     context.CancelFunc
	stop    context.CancelFunc // stops follow
	follows sync.WaitGroup

	mu       sync.Mutex
	closed   bool
	running  sync.WaitGroup // requests and pumps; call Add only with mu held and while not closed
	requests requests
	pumps    map[string]*pump
	lines    map[*line]chan struct{}
	serving  sync.WaitGroup // lines
	workers  *workers

	// deployed holds the classes of the grid; changed has a value while they differ from the
	// declarations.
	deploys  sync.Mutex
	deployed map[string]*odgm.Class
	changed  chan struct{}
	observed func() // stops observing the grid

	// Declarations, used by the goroutine of follow and, after it has finished, by Close.
	classes    map[string]*zenoh.Queryable
	generation uint64
	token      *zenoh.LivelinessToken
	queryable  *zenoh.Queryable
	cancels    *zenoh.Subscriber
	past       *zenoh.Queryable // of activities
}

// NewServer serves a grid on a session. When it returns, all classes of the grid are declared.
func NewServer(ctx context.Context, session *zenoh.Session, grid *odgm.Grid, cfg ServerConfig) (*Server, error) {
	s := &Server{
		grid: activity.Grid{Grid: grid, Log: cmp.Or(cfg.Activity, &activity.Log{})}, session: session, node: session.ZID().String(), address: cfg.Address, slots: odgm.NewSlots(cmp.Or(cfg.MaxInFlight, 4096)),
		linger: cfg.Linger, slow: cfg.SlowReads, log: cfg.Logger, deployed: map[string]*odgm.Class{}, changed: make(chan struct{}, 1), pumps: map[string]*pump{}, workers: newWorkers(), lines: map[*line]chan struct{}{}, classes: map[string]*zenoh.Queryable{},
		// greater than those of an earlier process with the same id
		generation: uint64(time.Now().UnixMicro()),
		requests:   requests{since: time.Now()},
	}
	if s.address == nil {
		s.address = func() string { return "" }
	}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	s.ctx, s.cut = context.WithCancel(context.Background())
	follow, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.observed = grid.Observe(s.observe)
	err := s.declare(ctx)
	if err == nil {
		err = s.refresh(ctx)
	}
	if err == nil {
		s.past, err = s.offerActivity(follow)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("serve grid over Zenoh: %w", err), s.Close(ctx))
	}
	s.follows.Go(func() { s.follow(follow) })
	return s, nil
}

// declare makes the declarations of a node that do not depend on its classes.
func (s *Server) declare(ctx context.Context) error {
	key, err := nodeKey(s.node)
	if err != nil {
		return err
	}
	s.queryable, err = s.session.DeclareQueryable(ctx, key, zenoh.Closure[*zenoh.Query]{Call: s.answer}, &zenoh.QueryableOptions{Complete: true})
	if err != nil {
		return err
	}
	if key, err = cancelKey(s.node); err != nil {
		return err
	}
	s.cancels, err = s.session.DeclareSubscriber(ctx, key, zenoh.Closure[zenoh.Sample]{Call: s.cancelled}, nil)
	return err
}

// observe records a class that has been deployed or changed, or that is about to be undeployed.
func (s *Server) observe(name string, spec *odgm.Class) {
	s.deploys.Lock()
	defer s.deploys.Unlock()
	if spec == nil {
		delete(s.deployed, name)
	} else {
		s.deployed[name] = spec
	}
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// specs returns the deployed classes, sorted by name.
func (s *Server) specs() []*odgm.Class {
	s.deploys.Lock()
	defer s.deploys.Unlock()
	specs := make([]*odgm.Class, 0, len(s.deployed))
	for _, name := range slices.Sorted(maps.Keys(s.deployed)) {
		specs = append(specs, s.deployed[name])
	}
	return specs
}

// follow updates the declarations after changes until ctx is done.
func (s *Server) follow(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.changed:
		}
		if err := s.refresh(ctx); err != nil && ctx.Err() == nil {
			s.log.Error("declare classes", "error", err)
		}
	}
}

// refresh declares the current classes of the grid and then announces the change with a new token:
// clients that request the classes afterwards get the current ones.
func (s *Server) refresh(ctx context.Context) error {
	var errs []error
	now := map[string]bool{}
	for _, spec := range s.specs() {
		now[spec.Name] = true
		if s.classes[spec.Name] == nil {
			errs = append(errs, s.serve(ctx, spec.Name))
		}
	}
	for name, queryable := range s.classes {
		if !now[name] {
			delete(s.classes, name)
			errs = append(errs, queryable.Undeclare(ctx))
		}
	}
	s.generation++
	old := s.token
	key, err := tokenKey(s.node, s.generation)
	if err == nil {
		s.token, err = s.session.Liveliness().DeclareToken(ctx, key)
	}
	if old != nil {
		errs = append(errs, old.Undeclare(ctx))
	}
	return errors.Join(append(errs, err)...)
}

// serve declares a class.
func (s *Server) serve(ctx context.Context, name string) error {
	if err := chunk(name); err != nil {
		return err
	}
	key, err := classKey(name)
	if err != nil {
		return err
	}
	s.classes[name], err = s.session.DeclareQueryable(ctx, key, zenoh.Closure[*zenoh.Query]{Call: s.answer},
		&zenoh.QueryableOptions{Complete: true, Concurrency: runtime.GOMAXPROCS(0)})
	if err != nil {
		delete(s.classes, name)
	}
	return err
}

// Close refuses further requests, waits for the running ones until ctx is done, and cancels the
// remaining ones. The session and the grid stay open.
func (s *Server) Close(ctx context.Context) error {
	s.observed()
	s.stop()
	s.follows.Wait()
	var errs []error
	if s.token != nil {
		errs = append(errs, s.token.Undeclare(ctx))
	}
	s.mu.Lock()
	s.closed = true
	for _, p := range s.pumps {
		p.stop()
	}
	s.mu.Unlock()
	if s.linger > 0 && s.session.IsConnected() {
		lingered := time.NewTimer(s.linger)
		defer lingered.Stop()
		select {
		case <-lingered.C:
		case <-ctx.Done():
		}
	}
	done := make(chan struct{})
	go func() { // returns when all requests have finished, which s.cut below ensures
		defer close(done)
		s.running.Wait()
	}()
	select {
	case <-done:
	case <-ctx.Done():
		errs = append(errs, fmt.Errorf("close server of grid: requests cut off: %w", context.Cause(ctx)))
	}
	s.cut()
	<-done
	s.closeLines(ctx)
	for _, queryable := range s.classes {
		errs = append(errs, queryable.Undeclare(ctx))
	}
	for _, queryable := range []*zenoh.Queryable{s.queryable, s.past} {
		if queryable != nil {
			errs = append(errs, queryable.Undeclare(ctx))
		}
	}
	if s.cancels != nil {
		errs = append(errs, s.cancels.Undeclare(ctx))
	}
	s.workers.close()
	if s.session.IsClosed() {
		return nil // then there is nothing to undeclare
	}
	return errors.Join(errs...)
}

// cancelled receives the numbers of cancelled requests, 8 bytes each, big endian.
func (s *Server) cancelled(sample zenoh.Sample) {
	for text := sample.Payload(); len(text) >= 8; text = text[8:] {
		s.requests.cancel(binary.BigEndian.Uint64(text))
	}
}
