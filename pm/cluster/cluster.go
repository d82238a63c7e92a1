// Package cluster implements an environment of the Package Manager with a Kubernetes cluster. It
// runs units through the gRPC services of the cluster's Class Runtime Manager.
//
// Guarantee: every call has a deadline. A call that cannot reach the Class Runtime Manager is
// retried with backoff. After several failures in a row, further calls fail immediately for some
// time (circuit breaker). A deployment has succeeded when every unit is available at the requested
// generation. TLS files are read again for each connection, so that certificates can be renewed
// while the process runs.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sony/gobreaker/v2"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hpcclab/oaas-go/api/control"
	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/pm"
)

const (
	// breakAfter is the number of consecutive failures that open the circuit.
	breakAfter = 5
	// maxConnectBackoff is the maximum pause between attempts to connect.
	maxConnectBackoff = 5 * time.Second
	maxMessage        = 16 << 20
)

// Environment is a cluster. Create one with Open. It is safe for concurrent use.
type Environment struct {
	cfg  Config
	log  *slog.Logger
	conn *grpc.ClientConn

	deployments control.DeploymentServiceClient
	info        control.CrmInfoServiceClient
	topology    control.TopologyServiceClient
	output      control.OutputServiceClient
	breaker     *gobreaker.CircuitBreaker[struct{}]

	mu     sync.Mutex
	health pm.Health
	until  time.Time // until when health is valid
}

var (
	_ pm.Environment = (*Environment)(nil)
	_ pm.Requester   = (*Environment)(nil)
	_ pm.ZenohView   = (*Environment)(nil)
)

// Open returns an environment. It connects on the first call.
func Open(cfg Config, logger *slog.Logger) (*Environment, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	e := &Environment{cfg: cfg, log: logger.With("environment", cfg.Name)}
	e.breaker = gobreaker.NewCircuitBreaker[struct{}](gobreaker.Settings{
		Name: cfg.Name, Timeout: cfg.BreakFor,
		ReadyToTrip:  func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= breakAfter },
		IsSuccessful: func(err error) bool { return !outage(err) },
		IsExcluded: func(err error) bool {
			return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
		},
		OnStateChange: func(_ string, from, to gobreaker.State) {
			e.log.Warn("circuit breaker", "from", from.String(), "to", to.String())
		},
	})
	target, secure, err := cfg.target()
	if err != nil {
		return nil, err
	}
	transport, authority := insecure.NewCredentials(), "" // the authority of the target
	if secure {
		if transport, err = clientTLS(cfg.TLS); err != nil {
			return nil, fmt.Errorf("environment %s: %w", cfg.Name, err)
		}
		authority = cfg.TLS.ServerName
	}
	var dial []grpc.DialOption
	if cfg.Links != nil && !secure {
		dial = append(dial, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return cfg.Links.Dial(ctx, "tcp", address)
		}))
	}
	connect := backoff.DefaultConfig
	connect.BaseDelay, connect.MaxDelay = 200*time.Millisecond, maxConnectBackoff
	e.conn, err = grpc.NewClient(target, append(dial,
		grpc.WithTransportCredentials(transport), grpc.WithAuthority(authority),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: connect, MinConnectTimeout: 5 * time.Second}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: time.Minute, Timeout: 10 * time.Second}),
		grpc.WithDefaultServiceConfig(retryPolicy(cfg.Retries)), grpc.WithMaxCallAttempts(max(cfg.Retries+1, 2)),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
		grpc.WithUnaryInterceptor(e.call),
	)...)
	if err != nil {
		return nil, fmt.Errorf("environment %s: %w", cfg.Name, err)
	}
	e.deployments, e.info = control.NewDeploymentServiceClient(e.conn), control.NewCrmInfoServiceClient(e.conn)
	e.topology, e.output = control.NewTopologyServiceClient(e.conn), control.NewOutputServiceClient(e.conn)
	return e, nil
}

// Close closes the connection.
func (e *Environment) Close() error { return e.conn.Close() }

// Name implements pm.Environment.
func (e *Environment) Name() string { return e.cfg.Name }

// GatewayURL returns the address at which the objects of the environment can be reached, or "" if
// it is unknown.
func (e *Environment) GatewayURL() string { return e.cfg.GatewayURL }

// retryPolicy makes gRPC retry calls that did not reach the server. All calls may be repeated,
// because they describe the desired state.
func retryPolicy(retries int) string {
	if retries == 0 {
		return "{}"
	}
	return fmt.Sprintf(`{"methodConfig":[{"name":[{}],"retryPolicy":{"maxAttempts":%d,"initialBackoff":"0.1s","maxBackoff":"2s","backoffMultiplier":2,`+
		`"retryableStatusCodes":["UNAVAILABLE"]}}]}`, retries+1)
}

// call sends a call with a deadline and the API key. While the circuit is open, it fails
// immediately.
func (e *Environment) call(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	_, err := e.breaker.Execute(func() (struct{}, error) {
		bounded, done := context.WithTimeout(ctx, e.cfg.Timeout)
		defer done()
		err := invoke(e.withKey(bounded), method, req, reply, cc, opts...)
		if err != nil && ctx.Err() != nil {
			err = ctx.Err() // the caller's own context ended
		}
		return struct{}{}, err
	})
	return e.explain(err)
}

// withKey returns a context whose calls have the API key.
func (e *Environment) withKey(ctx context.Context) context.Context {
	if e.cfg.APIKey == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+e.cfg.APIKey)
}

// outage reports whether an error means that the server does not answer.
func outage(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}

// faultDomain is the domain of error details that contain one of our codes.
const faultDomain = "oaas"

// faults maps gRPC codes to our codes, for errors without such details.
var faults = map[codes.Code]fault.Code{
	codes.InvalidArgument: fault.InvalidArgument, codes.NotFound: fault.NotFound, codes.AlreadyExists: fault.Conflict,
	codes.FailedPrecondition: fault.Conflict, codes.Aborted: fault.Conflict, codes.ResourceExhausted: fault.Busy,
	codes.Unavailable: fault.Unavailable, codes.DeadlineExceeded: fault.DeadlineExceeded, codes.Canceled: fault.Cancelled,
	codes.Unauthenticated: fault.Unavailable, codes.PermissionDenied: fault.Unavailable, codes.Unimplemented: fault.Unavailable,
}

// explain converts the error of a call to an error of the platform.
func (e *Environment) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, gobreaker.ErrOpenState), errors.Is(err, gobreaker.ErrTooManyRequests):
		return fault.New(fault.Unavailable, "%s did not respond %d times in a row; the next attempt is in at most %v", e.cfg.URL, breakAfter, e.cfg.BreakFor)
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	}
	s, ok := status.FromError(err)
	if !ok {
		return fault.Wrap(fault.Internal, err, "send a request to %s", e.cfg.URL)
	}
	for _, d := range s.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.Domain == faultDomain && slices.Contains(fault.Codes(), fault.Code(info.Reason)) {
			// the code in the details is more precise
			return fault.New(fault.Code(info.Reason), "%s", s.Message())
		}
	}
	code, known := faults[s.Code()]
	if !known {
		code = fault.Internal
	}
	switch s.Code() {
	case codes.Unavailable, codes.DeadlineExceeded:
		hint := ""
		if e.cfg.TLS.CA != "" && s.Code() == codes.Unavailable && !strings.Contains(s.Message(), "while dialing") {
			// the server closes the connection, so its answer may be lost
			hint = "; does it accept the certificate of tls client_cert?"
		}
		return fault.New(code, "%s does not respond: %s%s", e.cfg.URL, s.Message(), hint)
	case codes.Unauthenticated, codes.PermissionDenied:
		return fault.New(code, "%s rejects this Package Manager: %s", e.cfg.URL, s.Message())
	case codes.Unimplemented:
		return fault.New(code, "%s is not a Class Runtime Manager, or an older one: %s", e.cfg.URL, s.Message())
	}
	return fault.New(code, "%s", s.Message())
}
