package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/broker/zenoh/router"
	"github.com/hpcclab/oaas-go/broker/zenohenv"
	"github.com/hpcclab/oaas-go/internal/process"
	"github.com/hpcclab/oaas-go/internal/settings"
	"github.com/hpcclab/oaas-go/internal/telemetry"
	"github.com/hpcclab/oaas-go/rule"
)

// closeTime limits how long the router, when it stops, waits for sessions to receive their queued
// messages.
const closeTime = 5 * time.Second

// drainTime limits how long the router, when it stops, waits for requests for metrics. Otherwise a
// connection without a request could delay the stop for longer than closeTime.
const drainTime = 500 * time.Millisecond

const about = `oaas-router is a Zenoh router: it connects the processes of the platform, and others that speak Zenoh.`

// config is the configuration of the process.
type config struct {
	Zenoh *zenohenv.Config `json:"zenoh"`
	// Slow is "block" or "drop", for messages that must not be dropped.
	Slow string `json:"slow_sessions"`
	// Metrics is the address for metrics, probes and rules. If it is empty, they are not served.
	Metrics string `json:"metrics,omitempty"`
	Rules   rules  `json:"rules,omitzero"`
	// Access tells who may connect to the router of a protected platform.
	Access auth.Source `json:"access,omitzero"`
	// Audit is the log of refused sessions and of those who use the rules. The Package Manager gets
	// it, too.
	Audit audit.Config `json:"-"`

	telemetry telemetry.Config
}

// Settings implements process.Config.
func (c *config) Settings() settings.List {
	return slices.Concat(c.Zenoh.Settings("listen", "connect", "adminspace"), settings.List{
		settings.New(&c.Slow, "--slow-sessions OAAS_ROUTER_SLOW_SESSIONS",
			"what happens if a receiver is too slow for messages that must not be dropped: `block` makes the "+
				"sender wait, `drop` drops them anyway").OneOf("block", "drop"),
		settings.New(&c.Metrics, "--metrics OAAS_ROUTER_METRICS",
			"address for `/metrics`, `/livez`, `/readyz` and `/rules`, such as `127.0.0.1:9464`; without it, "+
				"they are not served"),
	}, c.Rules.settings(), c.Access.Settings(), c.Audit.Settings(), c.telemetry.Logs())
}

// Validate implements process.Config.
func (c *config) Validate() error { return errors.Join(c.Zenoh.Validate(), c.Access.Validate()) }

// run runs the process until ctx is done, which is an interrupt.
func run(ctx context.Context, env *process.Environment) error {
	c := &config{
		Zenoh: zenohenv.New("router", "[::]:17447"), Slow: "block", Rules: rules{Data: ".oaas-rules", Queue: rule.DefaultMaxQueue}, telemetry: telemetry.New("oaas-router"),
		Audit: audit.Defaults(),
	}
	if err := env.Configure("oaas-router", about, c); err != nil {
		return err
	}
	config, err := c.Zenoh.RouterConfig()
	if err != nil {
		return process.Usage(err)
	}
	if c.Slow == "drop" {
		config.SlowSessions = router.DropMessages
	}
	logger := c.telemetry.Logger(env.Err)
	env.WarnOf(zenohenv.Idle, logger)
	if idle := c.Zenoh.Idle(); len(idle) > 0 {
		logger.Warn("configuration without effect here", "keys", strings.Join(idle, ", "))
	}
	config.Logger = logger
	authority, err := c.Access.Authority(ctx, logger)
	if err != nil {
		return process.Usage(err)
	}
	if authority != nil || c.Access.Key != "" {
		config.Users = zenohenv.Users(authority, c.Access.Key)
	}
	log, err := audit.Start(c.Audit, c.Access, logger)
	if err != nil {
		return err
	}
	defer log.Stop()
	record := func(ctx context.Context, e auth.Event) {
		if !authority.Open() {
			log.Record(ctx, e)
		}
	}
	config.Refused = zenohenv.Refused(record)
	c.Rules.authority, c.Rules.record = authority, record
	return open(ctx, config, c, logger)
}

// open runs the router until ctx is done.
func open(ctx context.Context, config router.Config, c *config, logger *slog.Logger) error {
	if ctx.Err() != nil {
		return process.ErrInterrupted
	}
	source, err := c.Rules.load()
	if err != nil {
		return process.Usage(err)
	}
	c.Rules.listen(&config)
	r, err := router.Open(ctx, config)
	switch {
	case err != nil && ctx.Err() != nil:
		return process.ErrInterrupted
	case err != nil:
		return err
	}
	mux := http.NewServeMux()
	stopRules, err := c.Rules.run(ctx, source, mux, logger)
	stopMetrics := func(context.Context) error { return nil }
	if err == nil {
		stopMetrics, err = serveMetrics(r, c, mux, logger)
	}
	if err == nil {
		<-ctx.Done()
		logger.Info("router closing")
	}
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTime)
	defer cancel()
	return errors.Join(err, stopMetrics(closing), stopRules(closing), r.Close(closing))
}

// serveMetrics serves /metrics and probes beside what mux has, if an address is configured.
func serveMetrics(r *router.Router, c *config, mux *http.ServeMux, logger *slog.Logger) (stop func(context.Context) error, err error) {
	if c.Metrics == "" {
		return func(context.Context) error { return nil }, nil
	}
	l, err := net.Listen("tcp", c.Metrics)
	if err != nil {
		return func(context.Context) error { return nil }, fmt.Errorf("metrics: %w", err)
	}
	for _, path := range []string{"/healthz", "/livez", "/readyz"} {
		// a router that is open is ready
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	}
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		fmt.Fprint(w, r.Statistics().Metrics())
		c.Rules.metrics(w)
	})
	l = c.Access.Links().ListenForFunctions(l) // for Brokers, too
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second, ConnContext: func(ctx context.Context, c net.Conn) context.Context {
		return auth.At(ctx, c.RemoteAddr())
	}}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	logger.Info("metrics", "address", l.Addr().String())
	return func(ctx context.Context) error {
		draining, cancel := context.WithTimeout(ctx, drainTime)
		defer cancel()
		err := server.Shutdown(draining)
		if errors.Is(err, context.DeadlineExceeded) {
			err = server.Close()
		}
		if served := <-ended; !errors.Is(served, http.ErrServerClosed) {
			err = errors.Join(err, served)
		}
		return err
	}, nil
}
