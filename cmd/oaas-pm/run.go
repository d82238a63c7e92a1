package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/internal/process"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/pm/cluster"
	"github.com/hpcclab/oaas-go/pm/etcd"
	"github.com/hpcclab/oaas-go/pm/registry"
)

// version is the version of the process. The linker sets it.
var version = "dev"

// finishTime limits how long the manager works on one interrupted deployment before it continues
// with the next one.
const finishTime = time.Minute

// run runs the process until ctx is done, which is an interrupt.
func run(ctx context.Context, env *process.Environment) error {
	cfg := newConfig(env.Lookup)
	if err := env.Configure("oaas-pm", about, cfg); err != nil {
		return err
	}
	logger := cfg.telemetry.Logger(env.Err)
	return process.Serve(ctx, &cfg.telemetry, cfg.Drain, func() error { return manage(ctx, cfg, logger) })
}

// openStore opens the store for records.
func openStore(ctx context.Context, cfg *config, logger *slog.Logger) (pm.Store, error) {
	switch cfg.Storage {
	case inMemory:
		return pm.NewMemory(), nil
	case inEtcd:
		e := cfg.Etcd
		e.Logger = logger
		s, err := etcd.Open(ctx, e)
		if err != nil {
			return nil, err // not s, which would be a Store that holds a nil pointer
		}
		return s, nil
	}
	if err := os.MkdirAll(cfg.DataDir, 0o755); err != nil {
		return nil, fmt.Errorf("make data folder: %w", err)
	}
	s, err := pm.OpenBolt(filepath.Join(cfg.DataDir, "pm.db"))
	if err != nil {
		return nil, err
	}
	return s, nil
}

// manage opens the store and the environments, and serves until ctx is done. It closes everything
// in reverse order.
func manage(ctx context.Context, cfg *config, logger *slog.Logger) (err error) {
	closing := func(close func() error) { err = errors.Join(err, close()) }
	l, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return err
	}
	defer l.Close() //nolint:errcheck // closed already by who served
	l = cfg.links().Listen(l)
	store, err := openStore(ctx, cfg, logger)
	if err != nil {
		if ctx.Err() != nil {
			return process.ErrInterrupted
		}
		return err
	}
	defer closing(store.Close)
	var environments []pm.Environment
	var first *cluster.Environment
	for _, c := range cfg.Environments {
		e, err := cluster.Open(c, logger)
		if err != nil {
			return process.Usage(err)
		}
		defer closing(e.Close)
		if first == nil {
			first = e
		}
		environments = append(environments, e)
	}
	log, err := audit.Open(cfg.auditLog(ctx, logger))
	if err != nil {
		return err
	}
	defer log.Stop()
	kubernetes, err := cfg.kubernetes()
	if err != nil {
		return fmt.Errorf("use the service account of this pod: %w", err)
	}
	manager, err := pm.New(pm.Options{
		Store: store, Environments: environments, Logger: logger, Zenoh: first,
		ArtifactDir: cfg.ArtifactDir, ArtifactURL: cfg.ArtifactURL, RegistryHost: cfg.RegistryHost,
		DeleteCascade: cfg.DeleteCascade, RollbackOnPartial: cfg.RollbackOnPartial, DeployRetries: cfg.DeployRetries,
		Token: cfg.Token, AccessKey: cfg.AccessKey, FirstToken: cfg.FirstToken, Audit: log.Record, Stopping: ctx.Done(),
		ProtectedFile: filepath.Join(cfg.DataDir, "protected"), Kubernetes: kubernetes,
	})
	if err != nil {
		return err
	}
	if cfg.Storage == inEtcd {
		// the Package Manager of OaaS-RS keeps its records there, under the same keys
		if _, err := manager.TakeOver(ctx); err != nil {
			return fmt.Errorf("import the records of OaaS-RS: %w", err)
		}
	}
	images, err := registry.Open(registry.Config{
		Dir: filepath.Join(cfg.DataDir, "registry"), MaxBlob: cfg.MaxBlob, InUse: manager.ImageUsers, Logger: logger,
		Grace: cfg.Grace, Retention: cfg.Retention, OwnOnly: cfg.ownOnly, Reserve: cfg.Reserve, Images: manager.Images, Token: cfg.Token,
		Protected: func() bool { return !manager.Access().Open() }, Recognize: manager.Recognize, Audit: log.Record,
	})
	if err != nil {
		return err
	}
	handler, err := newHandler(ctx, cfg, manager, log, images, store, logger)
	if err != nil {
		return err
	}
	var background sync.WaitGroup
	defer background.Wait()
	running, stop := context.WithCancel(ctx)
	defer stop()
	background.Go(func() { manager.Run(running, cfg.Reconcile, finishTime) })
	background.Go(func() { images.Run(running, min(max(cfg.Grace/4, time.Second), time.Hour)) })
	logger.Info("ready", "address", l.Addr().String(), "storage", cfg.Storage, "environments", len(environments))
	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, Protocols: new(http.Protocols),
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return parts.On(auth.At(ctx, c.RemoteAddr()), c)
		},
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	return process.ServeHTTP(ctx, server, l, cfg.Drain)
}
