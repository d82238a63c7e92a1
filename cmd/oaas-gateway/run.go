package main

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/auth/guard"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenohenv"
	"github.com/hpcclab/oaas-go/console"
	"github.com/hpcclab/oaas-go/gateway"
	"github.com/hpcclab/oaas-go/gateway/mqtt"
	"github.com/hpcclab/oaas-go/gateway/rpc"
	"github.com/hpcclab/oaas-go/internal/mux"
	"github.com/hpcclab/oaas-go/internal/openapi"
	"github.com/hpcclab/oaas-go/internal/process"
	"github.com/hpcclab/oaas-go/internal/settings"
	"github.com/hpcclab/oaas-go/internal/telemetry"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/remote"
)

var (
	_ gateway.Grid = (*remote.Client)(nil)
	_ rpc.Grid     = (*remote.Client)(nil)
)

// startTime is how long the gateway waits for the running data grids before it accepts requests.
const startTime = 5 * time.Second

// patience is how long requests wait for a data grid that restarts. Most requests have an earlier
// deadline.
const patience = time.Minute

const about = `oaas-gateway is the entrance to the platform for REST, gRPC and WebSocket. Variables of the gateway itself
may have the prefix OPRC_GW_, and go then before those without.`

// config is the configuration of the process.
type config struct {
	gateway.Config
	Listen string           `json:"listen"`
	HTTPS  encrypted        `json:"https"`
	MQTT   mqtt.Config      `json:"mqtt"`
	Zenoh  *zenohenv.Config `json:"zenoh"`
	// Access says who may use the gateway.
	Access auth.Source `json:"access,omitzero"`
	// ChainSecret is that of the grids, whose methods call others through this gateway.
	ChainSecret string `json:"-"`
	// Audit is the log of requests on a protected platform. The Package Manager gets it, too.
	Audit audit.Config `json:"-"`

	telemetry telemetry.Config
}

func newConfig() *config {
	return &config{
		Config: gateway.DefaultConfig(), Listen: ":8080", HTTPS: encrypted{Listen: ":8443"}, MQTT: mqtt.DefaultConfig(), Zenoh: zenohenv.New("peer", "[::]:0"), Audit: audit.Defaults(),
		telemetry: telemetry.New("oaas-gateway"),
	}
}

// Settings implements process.Config.
func (c *config) Settings() settings.List {
	port := settings.New((*settings.Port)(&c.Listen), "HTTP_PORT", "port for all protocols")
	port.Prefix = gateway.EnvPrefix
	return slices.Concat(settings.List{
		port,
		settings.New(&c.Listen, "--listen",
			"address for all protocols, such as `127.0.0.1:8080`; it overrides the port").Address(),
	}, c.HTTPS.settings(), c.Config.Settings(), c.MQTT.Settings(), c.Access.Settings(), settings.List{
		settings.New(settings.Func(func(text string) error {
			c.ChainSecret = text
			return nil
		}), "ODGM_CHAIN_SECRET",
			"secret of the grids, by which methods prove that they make a request. Without it, they need a "+
				"credential on a protected platform"),
	}, c.Audit.Settings(), c.Zenoh.Settings("mode", "connect"), c.telemetry.Logs(), c.telemetry.Tracing())
}

// Validate implements process.Config.
func (c *config) Validate() error {
	c.HTTPS.Listen, c.MQTT.TLS = onHostOf(c.Listen, c.HTTPS.Listen), onHostOf(c.MQTT.Listen, c.MQTT.TLS)
	return errors.Join(c.Config.Validate(), c.HTTPS.validate(), c.MQTT.Validate(), c.Zenoh.Validate(), c.Access.Validate())
}

// run runs the process until ctx is done, which is an interrupt.
func run(ctx context.Context, env *process.Environment) error {
	cfg := newConfig()
	if err := env.Configure("oaas-gateway", about, cfg); err != nil {
		return err
	}
	logger := cfg.telemetry.Logger(env.Err)
	if cfg.HTTPS.ClientCA != "" && cfg.Access.Open() {
		logger.Warn("this process serves everybody, also without a certificate: " +
			"HTTPS_CLIENT_CA has no effect without OAAS_ACCESS_URL or OAAS_ACCESS_FILE")
	}
	return process.Serve(ctx, &cfg.telemetry, cfg.DrainTimeout, func() error { return connect(ctx, cfg, logger) })
}

// connect opens the Zenoh session and the client of the data grids, and serves requests until ctx
// is done.
func connect(ctx context.Context, cfg *config, logger *slog.Logger) (err error) {
	closing := func(close func(context.Context) error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cfg.DrainTimeout)
		defer cancel()
		err = errors.Join(err, close(ctx))
	}
	sessionConfig, err := process.Session(cfg.Zenoh, logger)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return err
	}
	defer l.Close() //nolint:errcheck // closed already by who served
	l = cfg.Access.Links().ListenForFunctions(l)
	session, err := zenoh.Open(ctx, sessionConfig)
	switch {
	case err != nil && ctx.Err() != nil:
		return process.ErrInterrupted
	case err != nil:
		return err
	}
	defer closing(session.Close)
	starting, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	grid, err := remote.NewClient(starting, session, remote.ClientConfig{Logger: logger, Patience: patience, Dial: cfg.Access.Links().Dial})
	if err != nil {
		return err
	}
	defer closing(grid.Close)
	cfg.MQTT.Forward = newForwarder(session).forward
	authority, err := cfg.Access.Authority(ctx, logger)
	if err != nil {
		return err
	}
	log, err := audit.Start(cfg.Audit, cfg.Access, logger)
	if err != nil {
		return err
	}
	defer log.Stop()
	guarded := guard.New(grid, guard.Options{Authority: authority, ChainSecret: []byte(cfg.ChainSecret), Audit: log.Record})
	return serve(ctx, cfg, guarded, grid, l, logger)
}

// serve serves all protocols on one port until ctx is done. The client is what the grid guards.
func serve(ctx context.Context, cfg *config, grid *guard.Grid, client *remote.Client, l net.Listener, logger *slog.Logger) error {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	s := openapi.NewSchemas()
	document, err := openapi.Document(openapi.Info{Title: "oaas-gateway", Version: "1"}, s, slices.Concat(gateway.Operations(s), console.Operations(), mqtt.Operations()))
	if err != nil {
		return err
	}
	cfg.MQTT.Entrance = grid
	devices, err := mqtt.New(grid, cfg.MQTT, logger, registry)
	if err != nil {
		return err
	}
	var gw *gateway.Gateway
	follow := func(ctx context.Context, follow bool) (*activity.Log, error) {
		if err := grid.MayFollow(ctx); err != nil {
			return nil, err
		}
		return client.Activity(ctx, follow)
	}
	gw, err = gateway.New(grid, cfg.Config, gateway.Options{Logger: logger, Registry: registry, Entrance: grid, Activity: follow, Mount: func(handle func(method, path string, h http.Handler)) {
		// These need no credential, or ask for it themselves.
		open := func(method, path string, h http.Handler) { handle(method, path, mux.Open{Handler: h}) }
		open(http.MethodGet, "/openapi.json", mux.File("application/json", document))
		open(http.MethodGet, mqtt.Path, devices.Handler(func(r *http.Request) error { return gw.CheckOrigin(r) }))
		console.Routes(open)
	}})
	if err != nil {
		return err
	}
	if !cfg.Access.Open() {
		gw.Front(console.Apart) // pages of functions must not act as the user who has logged in
	}
	stop, err := serveMQTT(ctx, cfg, devices, gw.Stopping(), logger)
	defer stop()
	if err != nil {
		return err
	}
	server, err := rpc.NewServer(grid, rpc.Config{
		MaxMessageBytes: int(min(cfg.MaxPayloadBytes, math.MaxInt32)), MaxHeaderBytes: uint32(min(cfg.MaxHeaderBytes, math.MaxInt32)),
		Entrance: grid, MaxInFlight: cfg.MaxInFlight, MaxInFlightBytes: cfg.MaxInFlightBytes, Stopping: gw.Stopping(), Logger: logger, Registerer: registry,
	})
	if err != nil {
		return err
	}
	gw.Front(func(next http.Handler) http.Handler { return rpc.Handler(server, 0, next) })
	secured, err := cfg.HTTPS.listen(logger)
	if err != nil {
		return err
	}
	logger.Info("ready", "address", l.Addr().String(), "classes", len(grid.Classes()))
	return rpc.Serve(l, server, func(l net.Listener) error { return gw.Serve(ctx, l) }, cfg.DrainTimeout, secured...)
}
