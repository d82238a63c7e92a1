// Package client is a client of the platform's HTTP interface, for the command line and for other
// programs.
//
// Guarantee: an error that the platform answers is a *[Failure] with its code; if the platform
// cannot be reached, the error is an *[Unreachable]. Every call ends when its context does, and the
// size of every answer is limited, except for streams and results.
package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// DefaultURL is the address on which `oaas dev` listens by default.
const DefaultURL = "http://127.0.0.1:8080"

// maxAnswer is the maximum size in bytes of an answer that is read into memory.
const maxAnswer = 256 << 20

// Client sends requests to one platform. It is safe for concurrent use.
type Client struct {
	base string
	http *http.Client

	// Token is sent with every request if it is not empty.
	Token string
	// Renew, if it is set, returns the token with which [Client.Events] and [Client.Follow] go on
	// when the platform no longer takes Token. They change Token, so no other request may run.
	Renew func() string
	// Secret is that of a protected platform ($OAAS_ACCESS_KEY), which proves orders to members of a
	// grid.
	Secret string
	// Retries is how many times an idempotent request is retried while the platform is unreachable,
	// unavailable or overloaded.
	Retries int
	// Stale accepts answers from copies that may lack changes.
	Stale bool
	// AsOf has objects and entries read as they were: at a time (RFC 3339), a duration before now,
	// or in a version such as v12.
	AsOf string
	age  atomic.Int64
}

// Age returns the greatest age of all copies from which answers came.
func (c *Client) Age() time.Duration { return time.Duration(c.age.Load()) }

// New returns a client of the platform at base, an http or https URL.
func New(base string) (*Client, error) {
	u, err := url.Parse(base)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, fmt.Errorf("%q is not the address of a platform: want a URL such as %s", base, DefaultURL)
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute, ForceAttemptHTTP2: true,
	}
	return &Client{base: strings.TrimRight(base, "/"), http: &http.Client{Transport: transport}}, nil
}

// URL returns the address of the platform.
func (c *Client) URL() string { return c.base }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Failure is an error answer of the platform.
type Failure struct {
	Status  int
	Code    string
	Message string
	// Function is the name of the function that failed, if it is known.
	Function string
	// Body and ContentType are those of the complete answer.
	Body        []byte
	ContentType string
	// Cause is the error of the transport, if there is one.
	Cause error
}

// Unwrap returns the cause.
func (f *Failure) Unwrap() error { return f.Cause }

// Error returns the message of the platform.
func (f *Failure) Error() string {
	if f.Message == "" {
		return fmt.Sprintf("the platform answered %d %s", f.Status, http.StatusText(f.Status))
	}
	return f.Message
}

// Unreachable is the error for a platform that cannot be reached.
type Unreachable struct {
	URL   string
	Cause error
}

// Error returns a message that names the address.
func (u *Unreachable) Error() string {
	return fmt.Sprintf("no platform responds at %s: %v", u.URL, u.Cause)
}

// Unwrap returns the cause.
func (u *Unreachable) Unwrap() error { return u.Cause }

// request is an HTTP request to the platform.
type request struct {
	method string
	path   string
	query  url.Values
	header map[string]string
	body   []byte
}

// path returns a path of escaped segments.
func path(segments ...string) string {
	var b strings.Builder
	for _, s := range segments {
		b.WriteByte('/')
		b.WriteString(url.PathEscape(s))
	}
	return b.String()
}

// send sends a request, with retries, and returns the answer if it is a success. The caller closes
// the answer's body.
func (c *Client) send(ctx context.Context, r request) (*http.Response, error) { return c.again(ctx, r) }

// once is like send, without retries.
func (c *Client) once(ctx context.Context, r request) (*http.Response, error) {
	if c.AsOf != "" && r.method == http.MethodGet {
		r.query = maps.Clone(r.query)
		if r.query == nil {
			r.query = url.Values{}
		}
		r.query.Set("as_of", c.AsOf)
	}
	target := c.base + r.path
	if len(r.query) > 0 {
		target += "?" + r.query.Encode()
	}
	var body io.Reader
	if r.body != nil {
		body = bytes.NewReader(r.body)
	}
	req, err := http.NewRequestWithContext(ctx, r.method, target, body)
	if err != nil {
		return nil, fmt.Errorf("make request: %w", err)
	}
	for k, v := range r.header {
		if v != "" {
			req.Header.Set(k, v)
		}
	}
	c.authorize(req)
	if c.Stale && r.method == http.MethodGet {
		req.Header.Set("Cache-Control", "max-stale")
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.sendError(ctx, err)
	}
	if seconds, err := strconv.Atoi(resp.Header.Get("Age")); err == nil && c.Stale {
		c.age.Store(max(c.age.Load(), int64(time.Duration(seconds)*time.Second)))
	}
	if resp.StatusCode < 400 {
		return resp, nil
	}
	defer resp.Body.Close()
	return nil, failure(resp)
}

// authorize adds the token to a request.
func (c *Client) authorize(r *http.Request) {
	if c.Token != "" {
		r.Header.Set("Authorization", "Bearer "+c.Token)
	}
}

// sendError distinguishes an unreachable platform from a call that timed out or was cancelled.
func (c *Client) sendError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	if _, ok := errors.AsType[*net.OpError](err); ok || errors.Is(err, io.EOF) {
		return &Unreachable{URL: c.base, Cause: err}
	}
	return fmt.Errorf("talk to %s: %w", c.base, err)
}

// functionError is the error code of an answer that comes from a function.
const functionError = "FUNCTION_ERROR"

// failure reads an error answer, in the platform's own format or in any format that a function
// returned.
func failure(resp *http.Response) error {
	f := &Failure{Status: resp.StatusCode, ContentType: resp.Header.Get("Content-Type")}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return fmt.Errorf("read the answer (status %d): %w", resp.StatusCode, err)
	}
	f.Code = resp.Header.Get("Oaas-Error")
	f.Body, f.Message = text, strings.TrimSpace(string(text))
	code, message := saidError(text)
	if message != "" {
		f.Message = message
	}
	switch {
	case f.Code == functionError:
		f.Message = fmt.Sprintf("the function answered %d: %s", f.Status, f.Message)
	case code != "":
		f.Code = code
	case f.Message == "404 page not found": // Go's servers say so for paths that they do not have
		f.Message = "the server at this address does not have what is asked for; want that of a gateway or of oaas dev. " +
			"A Package Manager has objects below /api/gateway"
	case f.Status == http.StatusNotFound && f.Message == "NOT FOUND": // gateways say so for such paths
		f.Message = "the server at this address does not have what is asked for; want that of a Package Manager or of oaas dev"
	}
	return f
}

// saidError reads the error formats of the gateway, {"error":{"code","message"}}, and of the
// Package Manager, {"error":"message"}. It returns empty strings for anything else.
func saidError(text []byte) (code, message string) {
	var shape struct{ Error json.RawMessage }
	if json.Unmarshal(text, &shape) != nil {
		return "", ""
	}
	var full struct{ Code, Message string }
	if json.Unmarshal(shape.Error, &full) == nil && full.Message != "" {
		return full.Code, full.Message
	}
	if json.Unmarshal(shape.Error, &message) != nil {
		return "", ""
	}
	return "", message
}

// fetch sends a request and decodes the JSON answer into out, unless out is nil.
func (c *Client) fetch(ctx context.Context, r request, out any) error {
	_, err := c.fetchWith(ctx, r, out)
	return err
}

// fetchWith is like fetch, and returns the headers of the answer.
func (c *Client) fetchWith(ctx context.Context, r request, out any) (http.Header, error) {
	if r.header == nil {
		r.header = map[string]string{}
	}
	if r.header["Accept"] == "" {
		r.header["Accept"] = "application/json"
	}
	resp, err := c.send(ctx, r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return nil, fmt.Errorf("read the answer: %w", c.sendError(ctx, err))
	}
	if out == nil {
		return resp.Header, nil
	}
	if err := json.Unmarshal(text, out); err != nil {
		return nil, fmt.Errorf("read the answer of %s %s: %w (is this an oaas platform?)", r.method, r.path, err)
	}
	return resp.Header, nil
}

// jsonBody returns the request with v, encoded as JSON, as its body.
func (r request) jsonBody(v any) (request, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return r, fmt.Errorf("encode request: %w", err)
	}
	if r.header == nil {
		r.header = map[string]string{}
	}
	r.header["Content-Type"] = "application/json"
	r.body = text
	return r, nil
}
