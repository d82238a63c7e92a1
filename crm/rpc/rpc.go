// Package rpc implements the gRPC services of a Class Runtime Manager, which are those of OaaS-RS,
// with the Kubernetes API. Deploying a unit creates a ClassRuntime, and clients receive the state
// that the controller writes to its status.
//
// Guarantee: every call ends with exactly one status, within its deadline. An error names the
// problem, has a stable reason in its details, and means that nothing was changed. Deploy and
// DeleteDeployment may be repeated. All state is in the API server, so any replica of the manager
// can answer the next call.
package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	_ "google.golang.org/grpc/encoding/gzip" // lets clients compress messages
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hpcclab/oaas-go/api/control"
	"github.com/hpcclab/oaas-go/broker/topology"
	"github.com/hpcclab/oaas-go/internal/kube"
)

// Config configures the services and the limits of the server. Client and Namespace are required.
// Zero values of other fields stand for defaults.
type Config struct {
	// Client reads and writes the API server directly. With a cache, a client of the services might
	// not find what it has just deployed.
	Client client.Client
	// Namespace is the namespace of the ClassRuntimes.
	Namespace string
	// Logs reads the logs of pods. Without it, clients cannot see what functions print.
	Logs *kube.Client
	// Version is the version of the manager.
	Version string
	// Availability, if set, is reported instead of the value that is based on the nodes. It is
	// between 0 and 1.
	Availability *float64
	// Topology, if set, reads the topology of the Zenoh network.
	Topology func(context.Context) (*topology.Picture, error)

	// MaxMessageBytes is the maximum size of messages from clients. 0 means 4 MiB, as in OaaS-RS.
	MaxMessageBytes int
	// MaxInFlight is the maximum number of concurrent calls. Further calls fail with
	// RESOURCE_EXHAUSTED. 0 means 256.
	MaxInFlight int
	// Timeout is the timeout of calls whose client sets none. 0 means 30 s.
	Timeout time.Duration
	// DeletionWait is how long Deploy waits for a ClassRuntime of the same name that is being
	// deleted; 0 means 20 s.
	DeletionWait time.Duration
	// Stopping is closed when the server is about to stop. The health service then returns
	// NOT_SERVING. It can be nil.
	Stopping <-chan struct{}

	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// The defaults of Config.
const (
	DefaultMaxMessageBytes = 4 << 20
	DefaultMaxInFlight     = 256
	DefaultTimeout         = 30 * time.Second
	DefaultDeletionWait    = 20 * time.Second
)

// maxHeaderBytes is the maximum size of a call's metadata.
const maxHeaderBytes = 64 << 10

// NewServer returns a server with all services of the package. It fails if the configuration is
// invalid, or if the registerer already has metrics with the same names.
func NewServer(cfg Config) (*grpc.Server, error) {
	if err := cfg.complete(); err != nil {
		return nil, fmt.Errorf("gRPC server: %w", err)
	}
	g, err := newGuard(&cfg)
	if err != nil {
		return nil, fmt.Errorf("gRPC server: %w", err)
	}
	s := grpc.NewServer(
		grpc.MaxRecvMsgSize(cfg.MaxMessageBytes),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.MaxConcurrentStreams(uint32(min(int64(cfg.MaxInFlight), math.MaxUint32))),
		grpc.UnaryInterceptor(g.unary),
		grpc.StreamInterceptor(g.stream),
		grpc.InTapHandle(g.tap),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 10 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: 20 * time.Second}),
	)
	watch := &watcher{probe: newProbe(&cfg), stopping: cfg.Stopping}
	control.RegisterDeploymentServiceServer(s, &deployments{cfg: &cfg})
	control.RegisterHealthServiceServer(s, &health{watch: watch})
	control.RegisterCrmInfoServiceServer(s, &info{cfg: &cfg})
	control.RegisterOutputServiceServer(s, &output{cfg: &cfg})
	control.RegisterTopologyServiceServer(s, &topologyService{read: cfg.Topology})
	healthpb.RegisterHealthServer(s, &standardHealth{watch: watch})
	reflection.Register(s) // both v1 and v1alpha
	return s, nil
}

// complete applies the defaults and validates the other values.
func (c *Config) complete() error {
	orDefault(&c.MaxMessageBytes, DefaultMaxMessageBytes)
	orDefault(&c.MaxInFlight, DefaultMaxInFlight)
	orDefault(&c.Timeout, DefaultTimeout)
	orDefault(&c.DeletionWait, DefaultDeletionWait)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	var errs []error
	if c.Client == nil {
		errs = append(errs, errors.New("no client for a Kubernetes API server"))
	}
	if c.Namespace == "" {
		errs = append(errs, errors.New("no namespace"))
	}
	if c.MaxMessageBytes < 0 || c.MaxInFlight < 0 || c.Timeout < 0 || c.DeletionWait < 0 {
		errs = append(errs, fmt.Errorf("max message of %d bytes, %d calls in flight, timeout %s, deletion wait %s: all must be positive",
			c.MaxMessageBytes, c.MaxInFlight, c.Timeout, c.DeletionWait))
	}
	if a := c.Availability; a != nil && !(*a >= 0 && *a <= 1) {
		errs = append(errs, fmt.Errorf("availability %v: want a number from 0 to 1", *a))
	}
	return errors.Join(errs...)
}

func orDefault[T comparable](value *T, fallback T) {
	var zero T
	if *value == zero {
		*value = fallback
	}
}
