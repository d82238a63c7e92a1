// Package rpc is the gRPC interface of the platform. It implements the services oprc.DataService
// and oprc.OprcFunction of OaaS-RS, and the health and reflection services.
//
// Guarantee: every call gets exactly one status within its deadline. Errors have a stable reason in
// their details, and failed calls change nothing. The size of messages and the number of concurrent
// calls are limited. A panic in a handler results in one INTERNAL error and one log record. Both
// generations of messages are supported (see api/oprc), and responses have the generation of the
// request.
//
// The package is stateless: it translates requests for the Grid, which does the work.
package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	_ "google.golang.org/grpc/encoding/gzip" // lets clients compress messages
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	wire "github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Grid is the interface of the object data grid that the services use. Errors are values of package
// fault.
type Grid interface {
	Get(ctx context.Context, t odgm.Target, sel object.Selector) (object.Object, object.Ref, error)
	Entry(ctx context.Context, t odgm.Target, key string) (object.Entry, object.Meta, error)
	Write(ctx context.Context, t odgm.Target, change object.Change, opt odgm.WriteOptions) (odgm.Written, error)
	Delete(ctx context.Context, t odgm.Target, expect object.Expect, opt odgm.WriteOptions) (odgm.Written, error)
	ListObjects(ctx context.Context, class string, partition int, page object.Page) ([]object.Meta, []byte, error)
	ListEntries(ctx context.Context, t odgm.Target, page object.Page) ([]object.Entry, object.Meta, []byte, error)
	Query(ctx context.Context, class string, partition int, q odgm.Query) ([]object.Object, []byte, error)
	Summarise(ctx context.Context, class string, partition int, s odgm.Summary) ([]odgm.Group, error)
	Timers(ctx context.Context, t odgm.Target, name string) ([]*record.NamedTimer, error)
	SetTimer(ctx context.Context, t odgm.Target, timer wire.Timer, opt odgm.WriteOptions) (set *record.NamedTimer, existed bool, err error)
	Past(ctx context.Context, t odgm.Target, at object.Moment, sel object.Selector) (object.Object, object.Ref, error)
	History(ctx context.Context, t odgm.Target, page object.HistoryPage) (changes []*record.Change, next int64, err error)
	Series(ctx context.Context, t odgm.Target, key string, since int64, interval time.Duration) (object.Series, error)
	Revert(ctx context.Context, t odgm.Target, at object.Moment, sel object.Selector, expect object.Expect, opt odgm.WriteOptions) (odgm.Written, error)
	Stats(ctx context.Context) ([]odgm.ShardStats, error)
	Invoke(ctx context.Context, c call.Call, t odgm.Target) (call.Answer, error)
	// Ready returns nil while the grid is open.
	Ready() error
}

var _ Grid = (*odgm.Grid)(nil)

// Config configures a server. The zero value means the defaults.
type Config struct {
	// MaxMessageBytes is the maximum size of messages from clients; 0 means 4 MiB, as in OaaS-RS.
	// Responses are not limited.
	MaxMessageBytes int
	// MaxInFlightBytes is the maximum memory for the messages of all running calls, without those
	// of up to 8 KiB; 0 means 64 MiB. Further calls fail with RESOURCE_EXHAUSTED. It is at least
	// MaxMessageBytes.
	MaxInFlightBytes int64
	// MaxHeaderBytes is the maximum size of a call's metadata; 0 means 64 KiB. It has no effect on
	// connections that an HTTP server accepts.
	MaxHeaderBytes uint32
	// MaxInFlight is the maximum number of concurrent calls; 0 means 4096. Further calls fail with
	// RESOURCE_EXHAUSTED.
	MaxInFlight int
	// Timeout is the timeout of calls whose clients set none; 0 means 5 minutes.
	Timeout time.Duration
	// Entrance recognizes the callers of the services of the platform, not those of health checks
	// and reflection. Nil means that nobody needs a credential.
	Entrance auth.Entrance
	// Stopping is closed when the server is about to stop. The health service then returns
	// NOT_SERVING. It can be nil.
	Stopping <-chan struct{}

	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// The defaults of Config.
const (
	DefaultMaxMessageBytes  = 4 << 20
	DefaultMaxInFlightBytes = 64 << 20
	DefaultMaxHeaderBytes   = 64 << 10
	DefaultMaxInFlight      = 4096
	DefaultTimeout          = 5 * time.Minute
)

// maxStreams is the maximum number of concurrent calls on one connection; further calls wait in the
// client. Unlike MaxInFlight, it includes calls whose message has not arrived completely, each of
// which may hold a message in memory. Go's HTTP/2 server, which serves calls that arrive through
// proxies, has the same limit.
const maxStreams = 250

// streamWorkers is the number of goroutines that stay for the next call, so that their stacks have to
// grow only once. Further calls at the same time have new ones.
const streamWorkers = 64

// The sizes in bytes of the windows for flow control. They are fixed, because gRPC would otherwise
// answer each request with a ping to measure the connection, which doubles the system calls of a
// small call. A longer message costs one more round trip.
const (
	streamWindow     = 256 << 10
	connectionWindow = 4 << 20
)

// NewServer returns a server with all services of this package. It can serve its own listeners
// (Serve) or run within an HTTP server (see Handler). It returns an error if the configuration is
// invalid or the registerer already contains metrics with the same names.
func NewServer(grid Grid, cfg Config) (*grpc.Server, error) {
	if err := cfg.complete(); err != nil {
		return nil, fmt.Errorf("gRPC server: %w", err)
	}
	g, err := newGuard(&cfg)
	if err != nil {
		return nil, fmt.Errorf("gRPC server: %w", err)
	}
	s := grpc.NewServer(
		grpc.NumStreamWorkers(streamWorkers),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connectionWindow),
		grpc.MaxRecvMsgSize(cfg.MaxMessageBytes),
		grpc.ForceServerCodecV2(newCodec()),
		grpc.MaxHeaderListSize(cfg.MaxHeaderBytes),
		grpc.MaxConcurrentStreams(uint32(min(cfg.MaxInFlight, maxStreams))),
		grpc.ChainUnaryInterceptor(g.unary),
		grpc.ChainStreamInterceptor(g.stream),
		grpc.InTapHandle(g.tap),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 10 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: time.Minute, Timeout: 20 * time.Second}),
	)
	s.RegisterService(g.memory.limited(&oprc.DataService_ServiceDesc), &data{grid: grid})
	s.RegisterService(g.memory.limited(&oprc.OprcFunction_ServiceDesc), &function{grid: grid})
	healthpb.RegisterHealthServer(s, &health{grid: grid, stopping: cfg.Stopping})
	reflection.Register(s) // both v1 and v1alpha
	return s, nil
}

// complete applies the defaults and validates the other values.
func (c *Config) complete() error {
	if c.MaxMessageBytes == 0 {
		c.MaxMessageBytes = DefaultMaxMessageBytes
	}
	if c.MaxInFlightBytes == 0 {
		c.MaxInFlightBytes = DefaultMaxInFlightBytes
	}
	c.MaxInFlightBytes = max(c.MaxInFlightBytes, int64(c.MaxMessageBytes))
	if c.MaxHeaderBytes == 0 {
		c.MaxHeaderBytes = DefaultMaxHeaderBytes
	}
	if c.MaxInFlight == 0 {
		c.MaxInFlight = DefaultMaxInFlight
	}
	if c.Timeout == 0 {
		c.Timeout = DefaultTimeout
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	var errs []error
	if c.MaxMessageBytes < 0 {
		errs = append(errs, fmt.Errorf("max message of %d bytes: must be positive", c.MaxMessageBytes))
	}
	if c.MaxInFlight < 0 {
		errs = append(errs, fmt.Errorf("max calls in flight %d: must be positive", c.MaxInFlight))
	}
	if c.Timeout < 0 {
		errs = append(errs, fmt.Errorf("timeout %s: must be positive", c.Timeout))
	}
	return errors.Join(errs...)
}
