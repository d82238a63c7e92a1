package main

import (
	"context"
	"errors"
	"net"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/internal/process"
	"github.com/hpcclab/oaas-go/internal/settings"
	"github.com/hpcclab/oaas-go/internal/telemetry"
	"github.com/hpcclab/oaas-go/odgm/tlsproxy"
)

// proxyMode is the first argument of a process that is no grid, but the TLS proxy of a function. The
// program is the same, so that a cluster needs no other image.
const proxyMode = "tls-proxy"

const aboutProxy = `oaas-odgm tls-proxy runs beside a function, so that the calls of grids are encrypted on the network.
After SIGTERM, it goes on until the function has ended, so that the function can complete its calls.`

// proxyConfig is the configuration of a TLS proxy.
type proxyConfig struct {
	Listen   string `json:"listen"`
	Function string `json:"function"`
	Key      string `json:"-"`

	telemetry telemetry.Config
}

// Settings implements process.Config.
func (c *proxyConfig) Settings() settings.List {
	return append(settings.List{
		settings.New(&c.Listen, "--listen", "address for the calls of grids, over TLS").Address(),
		settings.New(&c.Function, "--function", "address of the function, which gets these calls in plain text").Address(),
		settings.New(settings.Func(func(text string) error {
			c.Key = text
			return nil
		}), function.SignatureVariable, "key of the function, by which it and the grids recognize each other"),
	}, c.telemetry.Logs()...)
}

// Validate implements process.Config.
func (c *proxyConfig) Validate() error {
	if c.Key == "" {
		return errors.New(function.SignatureVariable + " is not set: want the key of the function")
	}
	return nil
}

func runProxy(ctx context.Context, env *process.Environment) error {
	cfg := &proxyConfig{Listen: ":8112", Function: "127.0.0.1:8080", telemetry: telemetry.New("oaas-odgm")}
	own := *env
	own.Args = env.Args[1:]
	if err := own.Configure("oaas-odgm "+proxyMode, aboutProxy, cfg); err != nil {
		return err
	}
	l, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return err
	}
	log := cfg.telemetry.Logger(env.Err)
	log.Info("ready", "address", l.Addr().String(), "function", cfg.Function)
	tlsproxy.Serve(ctx, parts.New(cfg.Key, true).ListenForGrids(l, log), cfg.Function, log)
	return nil
}
