package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/router"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
	"github.com/hpcclab/oaas-go/internal/settings"
	"github.com/hpcclab/oaas-go/rule"
)

// rules is the part of the process that runs rules, if there is a file of them.
type rules struct {
	File string `json:"file,omitempty"`
	// Data is the folder of the queues, and Queue the size up to which events wait for each rule.
	Data  string `json:"data,omitempty"`
	Queue int64  `json:"queue,omitempty"`
	// Overrides is the value of K_CE_OVERRIDES.
	Overrides string `json:"overrides,omitempty"`

	local     string // the endpoint of the router for the rules
	registry  *prometheus.Registry
	authority *auth.Authority // of those who use the routes
	record    func(context.Context, auth.Event)
	// spare is never used, and takes no memory. It counts as used, so Go collects garbage after 16 MiB more.
	// With the few megabytes of a router, it would do so dozens of times a second under load.
	spare []byte
}

func (c *rules) settings() settings.List {
	return append(settings.List{
		settings.New(&c.File, "--rules OAAS_ROUTER_RULES",
			"file of rules between Zenoh, CloudEvents and objects, or a folder of them; "+
				"they may change at any time"),
		settings.New(&c.Data, "--rules-data OAAS_ROUTER_RULES_DATA",
			"folder for what rules have to deliver, used by one process at a time"),
		settings.New(&c.Queue, "--rules-queue OAAS_ROUTER_RULES_QUEUE",
			"number of bytes that can wait for each rule; what comes when it is reached is dropped").From(1),
	}, eventing.Settings(new(string), &c.Overrides)[1:]...) // sinks are in the file
}

// load reads the first version of the rules. Errors of a single file end the process.
func (c *rules) load() (*rule.Source, error) {
	if c.File == "" {
		return nil, nil
	}
	return rule.NewSource(c.File)
}

// listen adds an endpoint for the rules, which use no socket.
func (c *rules) listen(config *router.Config) {
	if c.File != "" {
		c.local = "inproc/rules-" + wire.NewZID().String()
		config.Listen = append(config.Listen, c.local)
	}
}

// run runs the rules, and adds their routes to mux.
func (c *rules) run(ctx context.Context, source *rule.Source, mux *http.ServeMux, logger *slog.Logger) (stop func(context.Context) error, err error) {
	if c.File == "" {
		return func(context.Context) error { return nil }, nil
	}
	config := zenoh.Config{Mode: zenoh.Client, Logger: logger}
	config.Connect.Endpoints, config.Scouting.Multicast.Disabled = []string{c.local}, true
	session, err := zenoh.Open(ctx, config)
	if err != nil {
		return func(context.Context) error { return nil }, fmt.Errorf("connect the rules to the router: %w", err)
	}
	c.registry = prometheus.NewRegistry()
	c.spare = make([]byte, 16<<20)
	engine, err := rule.Open(rule.Config{
		Session: session, Folder: c.Data, MaxQueue: c.Queue, Overrides: c.Overrides, Logger: logger, Registerer: c.registry,
	})
	if err != nil {
		return session.Close, err
	}
	following, cancel := context.WithCancel(ctx)
	var follower sync.WaitGroup
	stop = func(ctx context.Context) error {
		cancel()
		follower.Wait()
		return errors.Join(engine.Close(ctx), session.Close(ctx))
	}
	if err := engine.Use(ctx, source); err != nil {
		return stop, err
	}
	follower.Go(func() { engine.Follow(following, source) })
	for route, handle := range engine.Routes() {
		mux.Handle(route, c.admit(handle))
	}
	logger.Info("rules run", "file", c.File)
	return stop, nil
}

// admit refuses callers who may not read the state of a protected platform, or send events to it. It
// records them, and those who change something.
func (c *rules) admit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		role, e := auth.Viewer, auth.Event{Action: auth.ActionRead, Target: strings.TrimPrefix(r.URL.Path, "/"), Method: r.Method, Allowed: true}
		switch r.Method {
		case http.MethodPost:
			role, e.Action = auth.Invoker, auth.ActionSend
		case http.MethodDelete:
			role, e.Action = auth.Developer, auth.ActionDeploy
		}
		ctx := auth.Through(r.Context(), "http")
		if role == auth.Invoker && c.authority.OpenEvents() {
			c.record(ctx, e)
			next.ServeHTTP(w, r)
			return
		}
		caller, err := c.authority.Authenticate(ctx, auth.OfRequest(r))
		if err == nil {
			ctx = auth.With(ctx, caller)
		}
		switch {
		case err != nil:
		case caller.Role("") >= role:
			if role != auth.Viewer {
				c.record(ctx, e)
			}
			next.ServeHTTP(w, r)
			return
		case !caller.Known():
			err = fault.New(fault.Unauthenticated, "this needs the role %s: send a token in the header Authorization: Bearer TOKEN", role)
		default:
			err = fault.New(fault.Forbidden, "this needs the role %s for all packages, which %s does not have", role, caller)
		}
		e.Allowed, e.Reason = false, err.Error()
		c.record(ctx, e)
		f := fault.From(err)
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Oaas-Error", string(f.Code))
		w.WriteHeader(f.HTTPStatus())
		_ = json.NewEncoder(w).Encode(map[string]any{"error": map[string]string{"code": string(f.Code), "message": f.Message}}) // the client has disconnected
	})
}

// metrics writes the metrics of the rules.
func (c *rules) metrics(w io.Writer) {
	if c.registry == nil {
		return
	}
	families, err := c.registry.Gather()
	for _, family := range families {
		if err == nil {
			_, err = expfmt.MetricFamilyToText(w, family)
		}
	}
	if err != nil {
		fmt.Fprintf(w, "# %v\n", err)
	}
}
