// Package eventing sends CloudEvents to Knative sinks and receives them from Knative and other
// senders.
//
// Guarantee: Send returns nil only if the sink has accepted the event, and its error reports
// whether another attempt may succeed. Receive returns complete, valid events of version 1.0 of the
// specification, either all events of a request or none, and refuses everything else with a
// *fault.Error.
package eventing

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/broker/event"
)

// SinkConfig configures a Sink. Zero values mean the defaults.
type SinkConfig struct {
	// Overrides is the JSON text of K_CE_OVERRIDES; empty for none.
	Overrides string
	// Bound is the URL in K_SINK; empty for none. Events to this sink carry the token of the
	// SinkBinding, if it has one.
	Bound string
	// Timeout limits one Send; default 30 seconds. A negative one leaves that to the contexts.
	Timeout time.Duration
	// MaxReply is the maximum number of bytes read from an answer; default 64 KiB. After a longer
	// answer, the connection cannot be reused.
	MaxReply int64
	// Transport sends the requests; nil means a separate pool of connections.
	Transport http.RoundTripper
}

// Sink sends CloudEvents over HTTP. It is safe for concurrent use.
type Sink struct {
	client    *http.Client
	overrides map[string]string
	bound     string
	tokenFile string
	maxReply  int64
}

// tokenFile is the file in which a SinkBinding mounts a token, if its sink asks senders for one.
// The file changes before the token expires.
const tokenFile = "/oidc/token"

// maxRedirects is the maximum number of redirects that one Send follows.
const maxRedirects = 5

// NewSink returns a Sink, or an error if the overrides are malformed.
func NewSink(cfg SinkConfig) (*Sink, error) {
	overrides, err := parseOverrides(cfg.Overrides)
	if err != nil {
		return nil, err
	}
	if cfg.Timeout == 0 {
		cfg.Timeout = 30 * time.Second
	}
	if cfg.MaxReply <= 0 {
		cfg.MaxReply = 64 << 10
	}
	if cfg.Transport == nil {
		cfg.Transport = newPool()
	}
	return &Sink{
		client:    &http.Client{Transport: cfg.Transport, Timeout: max(cfg.Timeout, 0), CheckRedirect: followPosts},
		overrides: overrides,
		bound:     cfg.Bound,
		tokenFile: tokenFile,
		maxReply:  cfg.MaxReply,
	}, nil
}

// newPool returns a transport that keeps enough idle connections, so that a busy sink does not get
// a new connection for each event.
func newPool() *http.Transport {
	pool := http.DefaultTransport.(*http.Transport).Clone()
	pool.MaxIdleConns = 1024
	pool.MaxIdleConnsPerHost = 128
	if trusted := authorities(bundles); trusted != nil {
		pool.TLSClientConfig = &tls.Config{RootCAs: trusted}
	}
	return pool
}

// followPosts follows redirects that preserve the method and the body (307, 308). After other
// redirects, the event would arrive as a GET without data.
func followPosts(next *http.Request, before []*http.Request) error {
	if next.Method != http.MethodPost {
		return http.ErrUseLastResponse
	}
	if len(before) > maxRedirects {
		return fmt.Errorf("more than %d redirects", maxRedirects)
	}
	return nil
}

// Close closes idle connections.
func (s *Sink) Close() { s.client.CloseIdleConnections() }

// Send posts an event in binary mode to the URL of a sink. Every error is a *SendError, unless the
// context is done.
func (s *Sink) Send(ctx context.Context, target string, e event.Event) error {
	request, err := s.request(ctx, target, e)
	if err != nil {
		return &SendError{URL: Redact(target), final: true, cause: err}
	}
	authorized, err := s.authorize(request, target)
	if err != nil {
		return &SendError{URL: Redact(target), cause: err}
	}
	response, err := s.client.Do(request)
	if err != nil {
		if ctx.Err() != nil {
			return fmt.Errorf("send event %s to %s: %w", e.ID, Redact(target), ctx.Err())
		}
		return &SendError{URL: Redact(target), cause: unwrapURL(err)}
	}
	defer response.Body.Close()
	text := s.readReply(response)
	if response.StatusCode >= 200 && response.StatusCode < 300 {
		return nil
	}
	expired := response.StatusCode == http.StatusUnauthorized && authorized
	return &SendError{
		URL: Redact(target), Status: response.StatusCode, Text: text,
		final: !Retryable(response.StatusCode) && !expired, after: retryAfter(response, time.Now()),
	}
}

// request encodes the event as a request. Its errors are permanent.
func (s *Sink) request(ctx context.Context, target string, e event.Event) (*http.Request, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(e.Data))
	if err != nil || (request.URL.Scheme != "http" && request.URL.Scheme != "https") || request.URL.Host == "" {
		return nil, errors.New("the URL of a sink must begin with http:// or https:// and have a host")
	}
	if err := e.Validate(); err != nil {
		return nil, fmt.Errorf("event %s: %w", e.ID, err)
	}
	request.Header = headerOf(&e, s.overrides)
	// Receivers know an event by its id, so it can be sent again over another connection if the
	// sink closes an idle one. Without a value, the header only tells net/http so.
	request.Header["X-Idempotency-Key"] = nil
	if parent := request.Header.Get(headerPrefix + event.AttrTraceparent); parent != "" {
		request.Header.Set("Traceparent", parent)
	}
	return request, nil
}

// authorize adds the token of the SinkBinding to a request for its sink, if there is one.
func (s *Sink) authorize(request *http.Request, target string) (authorized bool, err error) {
	if target != s.bound {
		return false, nil
	}
	token, err := os.ReadFile(s.tokenFile)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	return true, err
}

// readReply reads the answer, so that the connection can be reused, and returns its beginning as
// text.
func (s *Sink) readReply(response *http.Response) string {
	if response.ContentLength == 0 {
		return ""
	}
	const quote = 512
	body, err := io.ReadAll(io.LimitReader(response.Body, s.maxReply))
	if err != nil && len(body) == 0 {
		return ""
	}
	return strings.TrimSpace(strings.ToValidUTF8(string(body[:min(len(body), quote)]), ""))
}

// Retryable reports whether an event should be sent again after an answer with this status. It
// follows the rules of Knative (404, 408, 409, 429 and all from 500; a 404 may come from an ingress
// that does not know a new route yet) and adds 425, which explicitly asks for a retry.
func Retryable(status int) bool {
	switch status {
	case http.StatusNotFound, http.StatusRequestTimeout, http.StatusConflict, http.StatusTooEarly, http.StatusTooManyRequests:
		return true
	}
	return status >= 500
}

// Redact returns the URL of a sink without its password, for people and logs.
func Redact(target string) string {
	u, err := url.Parse(target)
	switch {
	case err != nil:
		return "a malformed URL"
	case u.User == nil:
		return target
	}
	return u.Redacted()
}

// unwrapURL removes the method and the URL that the HTTP client adds to its errors.
func unwrapURL(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err
	}
	return err
}
