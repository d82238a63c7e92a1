package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/go-logr/logr"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/crm"
	"github.com/hpcclab/oaas-go/crm/nfr"
	"github.com/hpcclab/oaas-go/crm/rpc"
	port "github.com/hpcclab/oaas-go/gateway/rpc"
	pods "github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/internal/process"
)

// Version is the release. The build sets it with -ldflags "-X main.Version=…".
var Version = "devel"

// leaseName is the name of the Lease that the leader holds. A leader that dies is replaced within
// leaseDuration.
const leaseName = "oaas-crm"

var leaseDuration, renewDeadline, retryPeriod = 15 * time.Second, 10 * time.Second, 2 * time.Second

// requestsPerSecond and requestsAtOnce are the rate and the burst of requests to the API server.
// Low limits would make hundreds of ClassRuntimes wait for no reason, as the API server has limits
// of its own.
const requestsPerSecond, requestsAtOnce = 100, 200

// run runs the process until ctx is done, which is an interrupt.
func run(ctx context.Context, env *process.Environment) error {
	cfg := newConfig()
	if err := env.Configure("oaas-crm", about, cfg); err != nil {
		return err
	}
	logger := cfg.telemetry.Logger(env.Err)
	ctrl.SetLogger(logr.FromSlogHandler(logger.Handler()))
	klog.SetSlogLogger(logger)
	env.WarnOf(idle, logger)
	return process.Serve(ctx, &cfg.telemetry, cfg.DrainTimeout, func() error {
		kube, err := kubeConfig(cfg.Kubeconfig)
		if err != nil {
			return process.Usage(err)
		}
		return manage(ctx, cfg, kube, logger)
	})
}

// kubeConfig returns the configuration of the client for the API server.
func kubeConfig(file string) (*rest.Config, error) {
	var config *rest.Config
	var err error
	if file == "" {
		if config, err = rest.InClusterConfig(); err != nil {
			return nil, fmt.Errorf("%w; outside of a cluster set KUBECONFIG", err)
		}
	} else if config, err = clientcmd.BuildConfigFromFlags("", file); err != nil {
		return nil, fmt.Errorf("KUBECONFIG=%s: %w", file, err)
	}
	config.QPS, config.Burst = requestsPerSecond, requestsAtOnce
	config.UserAgent = "oaas-crm/" + Version
	return config, nil
}

// manage runs the controller, the analyzer and the servers until ctx is done or one of them fails.
func manage(ctx context.Context, cfg *Config, kube *rest.Config, logger *slog.Logger) (err error) {
	listener, probes, err := listen(cfg, logger)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closed(listener), closed(probes)) }()
	network, closeNetwork, err := openNetwork(ctx, cfg, logger)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeNetwork()) }()
	mgr, direct, err := newManager(cfg, kube, logger)
	if err != nil {
		return err
	}
	if network != nil {
		classes := &existence{session: network.session, cache: mgr.GetCache(), logger: logger, tokens: map[string]*zenoh.LivelinessToken{}}
		if err := mgr.Add(classes); err != nil {
			return err
		}
	}
	stopping := make(chan struct{})
	api, _, err := rest.DefaultServerUrlFor(kube)
	if err != nil {
		return err
	}
	server, err := rpc.NewServer(rpc.Config{
		Logs:   pods.New(api.String(), mgr.GetHTTPClient()),
		Client: direct, Namespace: cfg.Controller.Namespace, Version: Version, Availability: cfg.Availability, Topology: network.read(),
		Stopping: stopping, Logger: logger, Registerer: metrics.Registry,
	})
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	context.AfterFunc(running, func() { close(stopping) })
	failed := make(chan error, 3)
	each := func(what func() error) { go func() { defer stop(); failed <- what() }() }
	each(func() error { return serve(running, listener, server, cfg, logger) })
	each(func() error { return serveHTTP(running, probes, probeHandler(cfg, direct), cfg.DrainTimeout) })
	each(func() error { return mgr.Start(running) })
	logger.Info("serving", "address", listener.Addr().String(), "metrics", probes.Addr().String(), "namespace", cfg.Controller.Namespace, "mtls", cfg.MutualTLS)
	return errors.Join(<-failed, <-failed, <-failed)
}

func listen(cfg *Config, logger *slog.Logger) (listener, probes net.Listener, err error) {
	if listener, err = net.Listen("tcp", cfg.Listen); err != nil {
		return nil, nil, err
	}
	if cfg.MutualTLS {
		secured, err := rpc.ListenTLS(listener, cfg.Certificates, logger)
		if err != nil {
			return nil, nil, errors.Join(process.Usage(fmt.Errorf("%s; OPRC_CRM_SECURITY_MTLS=false takes clients without certificates", err)), listener.Close())
		}
		listener = secured
	} else {
		listener = cfg.Zenoh.Links().ListenForManagers(listener, cfg.Managers, logger)
	}
	if probes, err = net.Listen("tcp", cfg.Metrics); err != nil {
		return nil, nil, errors.Join(err, listener.Close())
	}
	return listener, probes, nil
}

// closed closes a listener that may already be closed.
func closed(l net.Listener) error {
	if err := l.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// newManager returns the manager of the controllers, and a client without a cache.
func newManager(cfg *Config, kube *rest.Config, logger *slog.Logger) (ctrl.Manager, client.Client, error) {
	scheme := runtime.NewScheme()
	if err := crm.AddToScheme(scheme); err != nil {
		return nil, nil, err
	}
	release, drain := true, cfg.DrainTimeout
	mgr, err := ctrl.NewManager(kube, manager.Options{
		Scheme: scheme, Cache: crm.CacheOptions(cfg.Controller), Logger: logr.FromSlogHandler(logger.Handler()),
		Metrics: metricsserver.Options{BindAddress: "0"}, GracefulShutdownTimeout: &drain,
		LeaderElection: cfg.LeaderElection, LeaderElectionID: leaseName, LeaderElectionNamespace: cfg.Controller.Namespace,
		LeaderElectionReleaseOnCancel: release, LeaseDuration: &leaseDuration, RenewDeadline: &renewDeadline, RetryPeriod: &retryPeriod,
	})
	if err != nil {
		return nil, nil, err
	}
	direct, err := client.New(kube, client.Options{Scheme: scheme, HTTPClient: mgr.GetHTTPClient(), Mapper: mgr.GetRESTMapper()})
	if err != nil {
		return nil, nil, err
	}
	if err := crm.Setup(mgr, cfg.Controller, cfg.Zenoh.Links()); err != nil {
		return nil, nil, err
	}
	if cfg.RouterImage != "" {
		if err := crm.SetupZenoh(mgr, cfg.Controller, cfg.RouterImage, cfg.Zenoh.Links()); err != nil {
			return nil, nil, err
		}
	}
	if cfg.NFR.URL == "" {
		return mgr, direct, nil
	}
	watch, err := nfr.New(direct, cfg.NFR, logger)
	if err != nil {
		return nil, nil, process.Usage(err)
	}
	return mgr, direct, mgr.Add(watch)
}

// serve serves gRPC, and /health over HTTP, until ctx is done.
func serve(ctx context.Context, l net.Listener, server *grpc.Server, cfg *Config, logger *slog.Logger) error {
	mux := http.NewServeMux()
	for _, path := range []string{"/health", "/healthz"} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	}
	err := port.Serve(l, server, func(l net.Listener) error {
		return serveHTTP(ctx, l, port.Handler(server, rpc.DefaultTimeout, mux), cfg.DrainTimeout)
	}, cfg.DrainTimeout)
	logger.Info("stopping; new calls are refused")
	return err
}

// serveHTTP serves HTTP until ctx is done, and then waits at most drain for running requests.
func serveHTTP(ctx context.Context, l net.Listener, handler http.Handler, drain time.Duration) error {
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	select {
	case err := <-served:
		return fmt.Errorf("serve HTTP on %s: %w", l.Addr(), err)
	case <-ctx.Done():
	}
	limited, cancel := context.WithTimeout(context.Background(), drain)
	defer cancel()
	err := server.Shutdown(limited)
	<-served
	return err
}

// probeTimeout limits how long a readiness probe waits for the API server.
const probeTimeout = 2 * time.Second

// probeHandler serves probes and metrics. The process is alive if it answers, and ready if it can
// list ClassRuntimes.
func probeHandler(cfg *Config, kube client.Client) http.Handler {
	mux := http.NewServeMux()
	for _, path := range []string{"/livez", "/healthz"} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	}
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), probeTimeout)
		defer cancel()
		err := kube.List(ctx, &classruntime.ClassRuntimeList{}, client.InNamespace(cfg.Controller.Namespace), client.Limit(1))
		if err != nil {
			http.Error(w, "cannot read ClassRuntimes from the API server: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	mux.Handle("GET /metrics", promhttp.HandlerFor(metrics.Registry, promhttp.HandlerOpts{}))
	return mux
}
