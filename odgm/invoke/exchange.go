package invoke

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
)

// answered is the complete response of a function.
type answered struct {
	status int
	header http.Header
	body   []byte
	// trailer holds the headers that follow the body.
	trailer http.Header
	// stream is the rest of the body, if the caller accepts a streamed response.
	stream io.ReadCloser
	// stateless functions may redirect their callers.
	stateless bool
}

func (a *answered) contentType() string { return a.header.Get("Content-Type") }

// failed reports whether the status is a failure.
func (a *answered) failed() bool {
	return a.status < 200 || a.status > 299 && (!a.stateless || a.status >= http.StatusBadRequest)
}

// callHeaders is the number of headers that function.SetHeaders sets, with the signature, so that the
// map is allocated in its final size.
const callHeaders = 14

// exchange sends the call to the function and reads the answer. It uses the binary form for
// functions that support it.
func (r *running) exchange(ctx context.Context, c *function.Call, attempt int) (*answered, error) {
	p, err := r.peers.of(r.call.Ref.Class, r.method.Function, r.method.URL)
	if err != nil {
		return nil, err
	}
	form := function.JSON
	if p.binary.Load() {
		form = function.Binary
	}
	send := func(ctx context.Context) (*answered, error) {
		header := make(http.Header, callHeaders)
		meta := r.meta(ctx, attempt)
		function.SetHeaders(header, form, c, &meta)
		return r.post(ctx, p.url, header, function.EncodeCall(form, c))
	}
	a, err := r.limited(ctx, send)
	if err != nil {
		return nil, err
	}
	if function.AcceptsBinary(a.header) {
		p.learn(true)
	} else if a.failed() {
		p.learn(false) // another release may have taken over the address
	}
	if form == function.Binary && a.status == http.StatusUnsupportedMediaType {
		p.learn(false)
		form = function.JSON
		return r.limited(ctx, send)
	}
	return a, nil
}

// meta returns the values that are sent in headers.
func (r *running) meta(ctx context.Context, attempt int) function.Meta {
	deadline, _ := ctx.Deadline()
	parent, state := traceContext(ctx)
	return function.Meta{
		ID: r.call.ID, Chain: r.call.Chain.With(r.hop(ctx)).String(), Deadline: deadline, Attempt: attempt, Depth: int(r.call.Depth),
		Traceparent: parent, Tracestate: state, Subject: r.call.Subject, Issuer: r.call.Issuer,
	}
}

// limited runs one exchange within the timeout of an attempt and records its duration.
func (r *running) limited(ctx context.Context, send func(context.Context) (*answered, error)) (*answered, error) {
	begun, request := time.Now(), r.metrics.request(r.call.Ref.Class, r.call.Method)
	ctx, span := r.span(ctx, "function", trace.SpanKindClient)
	ctx, cancel := context.WithTimeout(ctx, r.method.Timeout)
	a, err := send(ctx)
	if err == nil && a.stream != nil {
		a.stream = closing{a.stream, sync.OnceFunc(func() {
			cancel()
			request.end(begun)
		})}
	} else {
		cancel()
		request.end(begun)
	}
	failure := err
	if err == nil && a.failed() {
		failure = r.functionError(a)
	}
	endSpan(span, failure)
	return a, err
}

// closing does something more when a body is closed.
type closing struct {
	io.ReadCloser
	then func()
}

func (c closing) Close() error {
	defer c.then()
	return c.ReadCloser.Close()
}

// post sends one request and reads the complete response.
func (r *running) post(ctx context.Context, to *url.URL, header http.Header, body []byte) (*answered, error) {
	return r.request(ctx, http.MethodPost, to, header, body, false)
}

// request sends one request and reads the answer: all of it, unless it comes piece by piece and may
// be streamed.
func (r *running) request(ctx context.Context, verb string, to *url.URL, header http.Header, body []byte, stream bool) (*answered, error) {
	if s := r.method.Signer; s != nil {
		s.Sign(verb, to.RequestURI(), header, body)
	}
	req := (&http.Request{
		Method: verb, URL: to, Host: to.Host, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: header,
		ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body)),
		GetBody: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil },
	}).WithContext(ctx)
	if len(body) == 0 {
		req.Body, req.GetBody = http.NoBody, nil
	}
	transport := r.method.Transport
	if transport == nil {
		transport = http.DefaultTransport
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, r.unreachable(ctx, err)
	}
	a := &answered{status: resp.StatusCode, header: resp.Header, stateless: r.method.Stateless}
	if resp.ContentLength < 0 && stream && !a.failed() {
		a.stream = resp.Body
		return a, nil
	}
	defer resp.Body.Close()
	if verb == http.MethodHead {
		resp.ContentLength = 0 // that is the length of what a GET would get
	}
	a.body, err = readAll(resp, r.cfg.MaxReply)
	a.trailer = resp.Trailer
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, r.late(ctx)
	case a.failed(): // the caller receives the text of the failure even if it is incomplete
		a.body = a.body[:min(len(a.body), r.cfg.MaxReply)]
		return a, r.missedBy(a)
	case err != nil:
		return nil, lost(r.badReply("the response was truncated or invalid after %d bytes: %v", len(a.body), err))
	case len(a.body) > r.cfg.MaxReply:
		return nil, r.badReply("the response has more than %d bytes, which is the limit", r.cfg.MaxReply)
	}
	return a, nil
}

// readAll reads a body, but at most one byte more than the limit. If the length of the body is
// known, the memory is allocated at once.
func readAll(resp *http.Response, limit int) ([]byte, error) {
	n := resp.ContentLength
	if n <= 0 || n > int64(limit) {
		return io.ReadAll(io.LimitReader(resp.Body, int64(limit)+1))
	}
	body := make([]byte, n+1) // one extra byte to detect data beyond the announced length
	got, err := io.ReadFull(resp.Body, body[:n])
	if err != nil {
		return body[:got], err
	}
	if extra, err := resp.Body.Read(body[n:]); extra > 0 || (err != nil && err != io.EOF) {
		return body[:n], errors.New("its length differs from the announced one")
	}
	return body[:n:n], nil
}

// functionError returns the error for a failure that the function itself reports.
func (r *running) functionError(a *answered) error {
	e := fault.New(fault.FunctionError, "function %s, method %s: responded %d %s", r.method.Function, r.call.Method, a.status, http.StatusText(a.status))
	if text := firstLine(a); text != "" {
		e.Message += ": " + text
	}
	e.Status, e.Body, e.ContentType = a.status, a.body, a.contentType()
	return e
}

// firstLine returns the first line of an answer's text, cut to 200 bytes, for error messages.
func firstLine(a *answered) string {
	const most = 200
	line, _, _ := bytes.Cut(bytes.TrimSpace(a.body), []byte("\n"))
	return strings.ToValidUTF8(string(line[:min(len(line), most)]), "")
}

// unreachable returns the error for a request that got no answer.
func (r *running) unreachable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return r.late(ctx)
	}
	if known, ok := errors.AsType[*fault.Error](err); ok {
		if known.Code == fault.FunctionUnavailable {
			return lost(known)
		}
		return known // a runner that starts functions itself has a more precise error
	}
	if text := err.Error(); strings.Contains(text, "malformed") || strings.Contains(text, "response headers exceeded") {
		return r.badReply("not an HTTP response: %v", err)
	}
	if errors.Is(err, io.EOF) {
		err = errors.New("it closed the connection without a response")
	}
	return lost(fault.Wrap(fault.FunctionUnavailable, err, "function %s, method %s: no response", r.method.Function, r.call.Method))
}

// late returns the error for a request that was cancelled because its deadline passed or its caller
// gave up.
func (r *running) late(ctx context.Context) error {
	cause := context.Cause(ctx)
	if fault.CodeOf(ctx.Err()) == fault.Cancelled {
		return fault.Wrap(fault.Cancelled, cause, "function %s, method %s: the call was cancelled", r.method.Function, r.call.Method)
	}
	return fault.Wrap(fault.DeadlineExceeded, cause, "function %s, method %s: no response in time (at most %v per attempt)",
		r.method.Function, r.call.Method, r.method.Timeout)
}

// peers stores what is known about functions, with one row for each function of a class.
type peers struct {
	rows rows[peerKey, *peer]
}

type peerKey struct{ class, function, url string }

type peer struct {
	url    *url.URL
	binary atomic.Bool // whether the function supports the binary form
}

// learn stores whether the function supports the binary form. It writes only changes, because every
// call reads the row.
func (p *peer) learn(binary bool) {
	if p.binary.Load() != binary {
		p.binary.Store(binary)
	}
}

func (p *peers) of(class, name, text string) (*peer, error) {
	key := peerKey{class, name, text}
	if row, ok := p.rows.get(key); ok {
		return row, nil
	}
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return nil, fault.New(fault.FunctionUnavailable, "function %s has an invalid URL: %q", name, text)
	}
	if u.Path == "" {
		u.Path = "/"
	}
	return p.rows.put(key, &peer{url: u}), nil
}
