package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/auth/guard"
	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/gateway/rpc"
	"github.com/hpcclab/oaas-go/internal/process"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/deploy"
	"github.com/hpcclab/oaas-go/odgm/endpoint"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
	"github.com/hpcclab/oaas-go/odgm/remote"
	"github.com/hpcclab/oaas-go/runtime/wasm"
)

// run runs the process until ctx is done, which is an interrupt.
func run(ctx context.Context, env *process.Environment) error {
	if len(env.Args) > 0 && env.Args[0] == proxyMode {
		return runProxy(ctx, env)
	}
	cfg := newConfig()
	if err := env.Configure("oaas-odgm", about, cfg); err != nil {
		return err
	}
	logger := cfg.telemetry.Logger(env.Err)
	env.WarnOf(idle, logger)
	classes, err := cfg.Collections.Classes(cfg.Values)
	if err != nil {
		return process.Usage(err)
	}
	cfg.Modules.Dial = cfg.Access.Links().Dial
	store, err := wasm.NewStore(cfg.Modules)
	if err != nil {
		return process.Usage(err)
	}
	s := &server{cfg: cfg, log: logger, readFiles: func() (*deploy.Files, error) {
		return deploy.ReadFiles(deploy.FilesConfig{
			Names: cfg.Packages, Taken: cfg.Collections.Names(), Values: cfg.Values, Secret: cfg.Access.Key, Authority: cfg.FunctionCA, Logger: logger,
			Modules: func() (deploy.Modules, error) { return wasm.NewModules(store, logger) },
		})
	}}
	if s.files, err = s.readFiles(); err != nil {
		return process.Usage(err)
	}
	peers, own, err := cfg.peers()
	if err != nil {
		return process.Usage(err)
	}
	if len(peers) == 0 && cfg.isMember() {
		return process.Usage(fmt.Errorf("the data folder %s belongs to a member: set --members; a list may have one member", cfg.DataDir))
	}
	if len(peers) == 0 {
		cfg.Collections.Warn(logger)
	}
	if s.authority, err = cfg.Access.Authority(ctx, logger); err != nil {
		return err
	}
	return process.Serve(ctx, &cfg.telemetry, cfg.DrainTimeout, func() error {
		if cfg.listFile() != "" {
			return s.serveListed(ctx, classes)
		}
		if len(peers) > 0 {
			return s.serveMembers(ctx, classes, peers, own)
		}
		return s.serve(ctx, classes)
	})
}

// linger is how long the process rejects requests before it closes, so that gateways learn that it
// is stopping.
const linger = 250 * time.Millisecond

// server is the state of the process while it serves.
type server struct {
	cfg       *Config
	readFiles func() (*deploy.Files, error)
	files     *deploy.Files
	log       *slog.Logger
	authority *auth.Authority
	grid      *odgm.Grid
	guarded   *guard.Grid // the grid for requests that come past a gateway
	audit     *audit.Log
	session   *zenoh.Session
	calls     *remote.Server
	member    *replica.Member // nil without members
	copies    atomic.Pointer[zenoh.Session]
	term      *replica.Term // in which this process serves
	own       string        // name of the member
	reopen    func(error)   // ends the member with a reason
}

// handOverTime is how long running calls delay the next leader.
const handOverTime = 5 * time.Second

// drain returns the time that running calls have when the process stops serving: less if another
// member waits for the lead, and none if one leads, as they cannot be completed here then.
func (s *server) drain() time.Duration {
	switch {
	case s.term == nil:
	case s.term.Ended():
		return time.Millisecond
	case s.term.Leaving().Err() != nil, len(s.member.VoterIDs()) > 1:
		return min(s.cfg.DrainTimeout, handOverTime)
	}
	return s.cfg.DrainTimeout
}

// lookTime is how long the process waits for the declarations of other data grids when it starts.
// Later declarations are accepted too; until then, events for those data grids are retried for a
// minute.
const lookTime = time.Second

// serve opens the data grid, deploys the classes and serves until ctx is done. It closes everything
// in reverse order.
func (s *server) serve(ctx context.Context, classes []odgm.Class) (err error) {
	closing := func(close func(context.Context) error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.drain())
		defer cancel()
		err = errors.Join(err, close(ctx))
	}
	registry := newRegistry(s.member)
	registry.MustRegister(s.files)
	sessionConfig, err := process.Session(s.cfg.Zenoh, s.log)
	if err != nil {
		return err
	}
	s.session, err = zenoh.Open(ctx, sessionConfig)
	switch {
	case err != nil && ctx.Err() != nil:
		return process.ErrInterrupted
	case err != nil:
		return err
	}
	defer closing(s.session.Close)
	looking, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	others, err := remote.NewClient(looking, s.session, remote.ClientConfig{Logger: s.log})
	if err != nil {
		return err
	}
	defer closing(others.Close)
	happened := &activity.Log{}
	config := odgm.Config{
		Dir: s.cfg.DataDir, Logger: happened.Errors(s.log), Registerer: registry, DefaultSink: s.cfg.Sink, SinkOverrides: s.cfg.SinkOverrides,
		ChainSecret: []byte(s.cfg.ChainSecret), Elsewhere: others,
		Now:        func() time.Time { return time.Now().Add(s.cfg.ClockOffset) },
		OnDelivery: happened.Delivered, OnAsyncEnd: happened.AsyncEnded,
	}
	if s.term != nil {
		config.Storage, config.Confirm = s.term, s.term.Confirm
	}
	s.grid, err = odgm.Open(config)
	if err != nil {
		return err
	}
	defer closing(s.files.Close)
	defer closing(s.grid.Close)
	if err := s.deployAll(ctx, classes); err != nil {
		return err
	}
	log, err := audit.Start(s.cfg.Audit, s.cfg.Access, s.log)
	if err != nil {
		return err
	}
	defer log.Stop()
	s.audit = log
	s.guarded = guard.New(activity.Grid{Grid: s.grid, Log: happened}, guard.Options{Authority: s.authority, ChainSecret: []byte(s.cfg.ChainSecret), Audit: log.Record})
	keys, err := endpoint.Open(ctx, s.session, endpoint.Guarded(s.guarded, s.grid), endpoint.Config{
		Entrance: s.guarded, Publish: s.cfg.Publish, Locality: s.cfg.Locality, Modules: true, Logger: s.log, Registerer: registry,
	})
	if err != nil {
		return err
	}
	defer closing(keys.Close)
	calls, err := remote.NewServer(ctx, s.session, s.grid, remote.ServerConfig{
		Address: s.address, MaxInFlight: s.cfg.MaxInFlight, Linger: linger, SlowReads: s.term != nil, Activity: happened, Logger: s.log,
	})
	if err != nil {
		return err
	}
	defer closing(calls.Close)
	s.calls = calls
	beside, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { s.files.Watch(beside) })
	if backups := s.cfg.backups(registry, s.log); backups.Place != "" {
		running.Go(func() { backups.Run(beside, s.grid) })
	}
	defer running.Wait()
	defer stop()
	return s.serveGRPC(ctx, registry)
}

// deployAll deploys all classes. Events are held until then, as they must find every class.
func (s *server) deployAll(ctx context.Context, classes []odgm.Class) error {
	dir := s.cfg.DataDir
	if dir != "" {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("make data folder: %w", err)
		}
	}
	defer s.grid.Hold()()
	err := s.files.Deploy(ctx, s.grid)
	for _, class := range classes {
		if err == nil {
			err = s.grid.Deploy(ctx, class)
		}
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return process.ErrInterrupted
	case err != nil && dir == "":
		err = fmt.Errorf("%w (name a data folder with --data-dir or ODGM_DATA_DIR)", err)
	}
	return err
}

// listen returns the listener for everything but Zenoh and the other members.
func (c *Config) listen() (net.Listener, error) {
	l, err := net.Listen("tcp", c.Listen)
	if err != nil {
		return nil, err
	}
	return c.Access.Links().Listen(l), nil
}

// address returns where gateways on the same network reach this process at the port for everything,
// or "" if they do not. It depends on the Zenoh network, to which the process may be connected
// later.
func (s *server) address() string {
	if s.closedToLines() {
		return ""
	}
	var connected []string
	for _, t := range s.session.Transports() {
		connected = append(connected, t.Local)
	}
	return addressOf(s.cfg.Listen, connected)
}

// addressOf returns the address of a port for others, if the process listens at an address, and has
// connections from local ones such as tcp/10.0.0.5:41234. It prefers those that other machines
// reach.
func addressOf(listen string, connected []string) (address string) {
	own, port, err := net.SplitHostPort(listen)
	if err != nil || port == "0" { // only the system knows the port
		return ""
	}
	at, _ := netip.ParseAddr(own) // also "" and names
	here := own == "localhost" || at.IsLoopback()
	if own != "" && !at.IsUnspecified() && !here {
		return listen
	}
	for _, from := range connected {
		_, local, _ := strings.Cut(from, "/")
		ap, err := netip.ParseAddrPort(local)
		ip := ap.Addr().Unmap()
		switch {
		case err != nil || ip.Zone() != "": // a socket of the system, or a zone that only this machine knows
		case here && !ip.IsLoopback(), at.Is4() && ip.Is6():
		case here:
			return listen
		case !ip.IsLoopback():
			return net.JoinHostPort(ip.String(), port)
		default:
			address = net.JoinHostPort(ip.String(), port)
		}
	}
	return address
}

// closedToLines reports whether the platform is protected, and this process has no key by which it
// could recognize gateways.
func (s *server) closedToLines() bool { return s.authority != nil && s.cfg.Access.Links() == nil }

// line serves the direct connections of gateways, which have to prove on a protected platform that they
// are a part of it.
func (s *server) line(w http.ResponseWriter, r *http.Request) {
	if s.closedToLines() || s.cfg.Access.Links() != nil && !parts.Encrypted(r.Context()) {
		http.Error(w, "only the parts of the platform can use this path: want TLS with its OAAS_ACCESS_KEY", http.StatusForbidden)
		return
	}
	s.calls.Line(w, r)
}

// on returns a context that knows the connection of a request.
func on(ctx context.Context, c net.Conn) context.Context {
	if outer, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = outer.NetConn()
	}
	return parts.On(auth.At(ctx, c.RemoteAddr()), c)
}

// serveGRPC serves gRPC, health and metrics on one port until ctx is done.
func (s *server) serveGRPC(ctx context.Context, registry *prometheus.Registry) error {
	l, err := s.cfg.listen()
	if err != nil {
		return err
	}
	defer l.Close() //nolint:errcheck // closed already by who served
	grpcServer, err := rpc.NewServer(s.guarded, rpc.Config{Entrance: s.guarded, Logger: s.log, Registerer: registry, Stopping: ctx.Done()})
	if err != nil {
		return err
	}
	server := &http.Server{
		Handler: rpc.Handler(grpcServer, 0, s.health(ctx, registry)), ReadHeaderTimeout: 10 * time.Second, Protocols: new(http.Protocols),
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug), ConnContext: on,
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	s.log.Info("ready", "address", l.Addr().String(), "classes", len(s.grid.Classes()))
	return rpc.Serve(l, grpcServer, func(l net.Listener) error { return serveHTTP(ctx, server, l, s.drain()) }, s.drain())
}

func serveHTTP(ctx context.Context, server *http.Server, l net.Listener, drain time.Duration) error {
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), drain)
	defer cancel()
	err := server.Shutdown(closing)
	<-ended // returns ErrServerClosed
	return err
}

// health returns the handler for requests that are not gRPC.
func (s *server) health(ctx context.Context, registry *prometheus.Registry) http.Handler {
	mux := healthMux(registry, func(context.Context) (string, error) { return odgm.Readiness(s.grid.Damage()), s.ready(ctx) })
	mux.Handle("GET /configz", s.shown(s.files))
	copies := &backup.Server{Grid: s.grid, Stopping: ctx.Done(), Audit: s.record}
	mux.HandleFunc("GET "+backup.SavePath, s.known(copies.Save))
	mux.HandleFunc("POST "+backup.RestorePath, s.known(copies.Restore))
	s.memberRoutes(mux)
	mux.HandleFunc("GET "+remote.LinePath, s.line)
	return mux
}

// record adds an event to the audit log, unless nobody needs a credential.
func (s *server) record(ctx context.Context, e auth.Event) {
	if !s.authority.Open() {
		s.audit.Record(ctx, e)
	}
}

// known has the audit log name the caller of a request that needs no credential, if it has one.
func (s *server) known(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx := auth.Through(r.Context(), "local")
		if credential := auth.OfRequest(r); credential != "" {
			if caller, err := s.authority.Authenticate(ctx, credential); err == nil {
				ctx = auth.With(ctx, caller)
			}
		}
		next(w, r.WithContext(ctx))
	}
}

// needsZenoh reports whether clients cannot reach the process unless it is connected to the Zenoh
// network.
func (c *Config) needsZenoh() bool {
	return c.Zenoh.Mode == "client" || len(c.Zenoh.Connect.Endpoints) > 0
}

// ready returns the reason why the process is not ready, or nil. A process with a configured Zenoh
// endpoint is only ready while it is connected, as gateways cannot reach it otherwise.
func (s *server) ready(ctx context.Context) error {
	if ctx.Err() != nil {
		return errors.New("stopping")
	}
	if err := s.grid.Ready(); err != nil {
		return err
	}
	if s.cfg.needsZenoh() && !s.session.IsConnected() {
		return errors.New("no connection to the Zenoh network")
	}
	return nil
}
