// Package upstream calls functions that run in other processes behind a stable address, such as
// that of a Kubernetes Service, while the processes behind it start and stop.
//
// Guarantee: a request is sent at most once, so the caller decides whether it is repeated. If a
// request could not be sent, the error is a *net.OpError of a dial. Connections are replaced after
// some seconds, so that they spread over the current processes. A connection that the server has
// closed is not used, and one whose server does not acknowledge data is closed within seconds.
package upstream

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/internal/direct"
)

const (
	// maxAge is the age at which a connection is replaced.
	maxAge = 10 * time.Second
	// idleTimeout is shorter than the idle timeouts of all common servers.
	idleTimeout = 4 * time.Second
	maxIdle     = 512
	// dialTimeout and silence limit the wait for a process that has disappeared without closing its
	// connections.
	dialTimeout = 3 * time.Second
	silence     = 10 * time.Second
)

// Config configures the connections to a function.
type Config struct {
	// URL begins with http://, https:// or grpc://, which means http without encryption. Requests
	// go to its path, unless Service is set.
	URL string
	// Service keeps the path of each request, which names a gRPC service.
	Service bool
	// HTTP2 uses only HTTP/2.
	HTTP2 bool
	// Header is added to each request.
	Header http.Header
	// Authority recognizes the servers of an address that begins with https://. Without it, they need
	// a certificate for their address, from an authority that this machine trusts.
	Authority *Authority
	// Key is that of the function, or "". A server without an Authority can prove that it has this key
	// instead of having a certificate.
	Key string
}

// Transport sends requests to a function. It is safe for concurrent use.
type Transport struct {
	cfg   Config
	url   *url.URL
	to    connections
	keyed *tls.Config // for a server that can have the key of the function, or nil
}

// connections manages the connections to one address.
type connections interface {
	http.RoundTripper
	CloseIdleConnections()
}

var _ http.RoundTripper = (*Transport)(nil)

// New returns a transport, which connects at the first request.
func New(cfg Config) (*Transport, error) {
	u, err := url.Parse(cfg.URL)
	if err != nil || u.Host == "" {
		return nil, fault.New(fault.InvalidArgument, "url %q of a function: want http(s)://host or grpc://host:port", cfg.URL)
	}
	if u.Scheme == "grpc" {
		u.Scheme = "http"
	}
	if u.Path == "" {
		u.Path = "/"
	}
	t := &Transport{cfg: cfg, url: u}
	if u.Scheme == "https" && cfg.Authority == nil && cfg.Key != "" {
		t.keyed = parts.New(cfg.Key, true).ToFunction(u.Hostname())
	}
	if cfg.HTTP2 {
		t.to = newLanes(t.encryption)
	} else {
		t.to = direct.New(direct.Config{Dial: t.dial, IdleTimeout: idleTimeout, MaxIdle: maxIdle, MaxAge: maxAge})
	}
	return t, nil
}

// encryption returns how to encrypt a connection, or nil if it is not encrypted.
func (t *Transport) encryption() (*tls.Config, error) {
	if t.url.Scheme != "https" {
		return nil, nil
	}
	if t.keyed != nil {
		return t.keyed.Clone(), nil
	}
	return t.cfg.Authority.config()
}

// dial opens a connection for HTTP/1.1.
func (t *Transport) dial(ctx context.Context) (net.Conn, error) {
	config, err := t.encryption()
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	address := func(port string) string {
		return net.JoinHostPort(t.url.Hostname(), cmp.Or(t.url.Port(), port))
	}
	if config == nil {
		return dialer.DialContext(ctx, "tcp", address("80"))
	}
	return secure(ctx, address("443"), config)
}

// secure opens an encrypted connection. If that fails, nothing was sent to the function, whatever
// the reason is: the error is always that of a dial.
func secure(ctx context.Context, address string, config *tls.Config) (net.Conn, error) {
	conn, err := (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext(ctx, "tcp", address)
	if op, ok := errors.AsType[*net.OpError](err); err != nil && (!ok || op.Op != "dial") {
		err = &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	return conn, err
}

// dialer makes connections that detect when their server has disappeared.
var dialer = &net.Dialer{
	Timeout: dialTimeout, KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: silence / 2, Interval: silence / 4, Count: 2}, Control: endWhenSilent,
}

// RoundTrip sends the request to the function's address.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	out, u := *req, *req.URL
	u.Scheme, u.Host = t.url.Scheme, t.url.Host
	if !t.cfg.Service {
		u.Path, u.RawPath = t.url.Path, t.url.RawPath
	}
	out.URL, out.Host = &u, t.url.Host
	if len(t.cfg.Header) > 0 {
		out.Header = make(http.Header, len(req.Header)+len(t.cfg.Header))
		for _, h := range []http.Header{req.Header, t.cfg.Header} {
			for name, values := range h {
				out.Header[name] = values
			}
		}
	}
	resp, err := t.to.RoundTrip(&out)
	if err != nil && req.Context().Err() == nil {
		// without path and query, which may contain secret keys
		return nil, fault.Wrap(fault.FunctionUnavailable, err, "function at %s://%s", t.url.Scheme, t.url.Host)
	}
	return resp, err
}

// CloseIdleConnections closes the connections that are not in use.
func (t *Transport) CloseIdleConnections() { t.to.CloseIdleConnections() }

// laneCount is the number of HTTP/2 connections to an address: with one connection, all requests
// would go to the same process.
const laneCount = 4

// lanes distributes requests over several HTTP/2 transports, each with one connection.
type lanes struct {
	encryption func() (*tls.Config, error)
	next       atomic.Uint32
	lanes      [laneCount]atomic.Pointer[lane]
}

type lane struct {
	*http.Transport
	scheme string
	err    error // the reason why it cannot be used
	until  time.Time
}

func newLanes(encryption func() (*tls.Config, error)) *lanes {
	l := &lanes{encryption: encryption}
	for i := range l.lanes {
		// the ages are staggered, so that the lanes are not all replaced at once
		l.lanes[i].Store(l.open(maxAge * time.Duration(i+1) / laneCount))
	}
	return l
}

func (l *lanes) open(age time.Duration) *lane {
	t := &http.Transport{
		DialContext: dialer.DialContext, Protocols: new(http.Protocols), DisableCompression: true, IdleConnTimeout: idleTimeout,
		HTTP2: &http.HTTP2Config{SendPingTimeout: silence / 2, PingTimeout: silence / 2},
	}
	t.Protocols.SetUnencryptedHTTP2(true)
	t.Protocols.SetHTTP2(true)
	opened := &lane{Transport: t, scheme: "http", until: time.Now().Add(age)}
	config, err := l.encryption()
	if opened.err = err; config != nil {
		opened.scheme, config.NextProtos = "https", []string{"h2"}
		t.DialTLSContext = func(ctx context.Context, _, address string) (net.Conn, error) { return secure(ctx, address, config) }
	}
	return opened
}

// RoundTrip sends a request, which it changes, on the next lane in turn. A lane that is too old is
// replaced; its running requests continue.
func (l *lanes) RoundTrip(req *http.Request) (*http.Response, error) {
	at := &l.lanes[l.next.Add(1)%laneCount]
	now := at.Load()
	if time.Now().After(now.until) || now.err != nil {
		if fresh := l.open(maxAge); at.CompareAndSwap(now, fresh) {
			now.CloseIdleConnections() // connections in use close after their idle timeout
			now = fresh
		} else {
			now = at.Load()
		}
	}
	if now.err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: now.err}
	}
	req.URL.Scheme = now.scheme
	return now.Transport.RoundTrip(req)
}

func (l *lanes) CloseIdleConnections() {
	for i := range l.lanes {
		l.lanes[i].Load().CloseIdleConnections()
	}
}
