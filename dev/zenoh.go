package dev

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/router"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
	"github.com/hpcclab/oaas-go/broker/zenohenv"
	"github.com/hpcclab/oaas-go/odgm/endpoint"
)

// DefaultZenoh is the default address of the platform's Zenoh router. Its port is the one in the
// Helm charts of OaaS-RS.
const DefaultZenoh = "127.0.0.1:17447"

// mesh connects the platform to Zenoh. It consists of a router for clients and functions, and a
// session of the grid that is connected to the router in memory.
type mesh struct {
	router   *router.Router
	session  *zenoh.Session
	endpoint *endpoint.Endpoint
	// local is the endpoint for sessions in this process, and address that for other clients.
	local, address string
	// note explains why address is not the default, if so.
	note string
}

// openMesh opens router, session and endpoint.
func openMesh(ctx context.Context, p *platform, registry *prometheus.Registry) (*mesh, error) {
	config, err := meshConfig(p.cfg.Zenoh, p.vars.zenoh)
	if err != nil {
		return nil, err
	}
	listen := config.Listen
	config.Logger = p.log
	config.Users, config.Refused = zenohenv.Users(p.manager.Access(), ""), zenohenv.Refused(p.record)
	config.Transport.ZID = wire.NewZID()
	local := "inproc/oaas-" + config.Transport.ZID.String()
	m := &mesh{local: local}
	open := func(endpoints ...string) (err error) {
		config.Listen = append(endpoints, local)
		config.Connect = slices.DeleteFunc(slices.Clone(config.Connect), func(e string) bool { return slices.Contains(endpoints, e) })
		m.router, err = router.Open(ctx, config)
		return err
	}
	err = open(listen...)
	if p.cfg.Zenoh == "" && len(listen) == 1 && listen[0] == "tcp/"+DefaultZenoh && errors.Is(err, syscall.EADDRINUSE) {
		m.note = "another program has " + DefaultZenoh
		err = open("tcp/127.0.0.1:0")
	}
	if err != nil {
		return nil, fmt.Errorf("start the Zenoh router: %w", err)
	}
	m.address = m.router.Locators()[0]
	if m.session, err = m.open(ctx, p.log); err != nil {
		return nil, errors.Join(fmt.Errorf("connect the grid to the Zenoh router: %w", err), m.close(ctx))
	}
	m.endpoint, err = endpoint.Open(ctx, m.session, endpoint.Guarded(p.guarded, p.grid), endpoint.Config{
		Entrance: p.guarded, Publish: p.vars.publish, Locality: p.vars.locality, Version: p.cfg.Version, Modules: true, Logger: p.log, Registerer: registry,
	})
	if err != nil {
		return nil, errors.Join(err, m.close(ctx))
	}
	return m, nil
}

// open opens a session that is connected to the router in memory.
func (m *mesh) open(ctx context.Context, logger *slog.Logger) (*zenoh.Session, error) {
	config := zenoh.NewConfigDefault()
	config.Mode, config.Connect.Endpoints, config.Scouting.Multicast.Disabled, config.Logger = zenoh.Client, []string{m.local}, true, logger
	return zenoh.Open(ctx, config)
}

// meshConfig returns the configuration of the router, which listens on the address if there is one:
// HOST:PORT, or an endpoint of Zenoh such as tcp/HOST:PORT.
func meshConfig(address string, c *zenohenv.Config) (router.Config, error) {
	config, err := c.RouterConfig()
	if address != "" && !strings.Contains(address, "/") {
		address = "tcp/" + address
	}
	if address != "" {
		config.Listen = []string{address}
	}
	return config, err
}

// leave closes the Zenoh endpoint of the grid. Clients and functions stay connected to the router.
func (m *mesh) leave(ctx context.Context) error {
	if m == nil || m.endpoint == nil {
		return nil
	}
	return m.endpoint.Close(ctx)
}

// close closes the session and the router.
func (m *mesh) close(ctx context.Context) error {
	if m == nil {
		return nil
	}
	var errs []error
	if m.session != nil {
		errs = append(errs, m.session.Close(ctx))
	}
	return errors.Join(append(errs, m.router.Close(ctx))...)
}
