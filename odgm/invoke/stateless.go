package invoke

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/odgm/call"
)

// stateless hands the caller's request to a function that has no object, and its answer back, also
// with an error.
func (r *running) stateless(ctx context.Context) (call.Answer, error) {
	got, err := retry(ctx, r, r.handOn)
	if got == nil {
		return call.Answer{}, err
	}
	answer := call.Answer{
		Payload: got.body, ContentType: got.contentType(), Status: got.status, Header: withoutHops(got.header), Body: got.stream,
	}
	reply := &function.Reply{Payload: answer.Payload, ContentType: answer.ContentType}
	if err == nil && r.shard != nil && r.worthCommit(reply, "") {
		// The function has run, so its completion is recorded even if the caller has left.
		_, err = r.shard.Do(context.WithoutCancel(ctx), r.writeCommand(ctx, &outcome{reply: reply}, "", 0))
		if err != nil {
			return call.Answer{}, err
		}
	}
	return answer, err
}

// streams reports whether the caller may get the answer piece by piece, as nothing is kept of it.
func (r *running) streams() bool {
	return r.call.Streams && r.method.Stateless && (r.shard == nil || !r.worthCommit(&function.Reply{}, ""))
}

func (r *running) handOn(ctx context.Context, attempt int) (*answered, error) {
	p, err := r.peers.of(r.call.Ref.Class, r.method.Function, r.method.URL)
	if err != nil {
		return nil, err
	}
	verb, to := http.MethodPost, *p.url
	if given := r.call.Request; given != nil && given.URL != nil {
		verb, to.RawQuery = cmp.Or(given.Method, verb), cmp.Or(ascii(given.URL.RawQuery), to.RawQuery)
	}
	got, err := r.limited(ctx, func(ctx context.Context) (*answered, error) {
		header := r.statelessHeader(ctx, attempt)
		if kind := header.Get("Content-Type"); strings.HasPrefix(strings.ToLower(strings.TrimSpace(kind)), function.BinaryCallType) {
			// The function would take the request for a call of any of its methods, with any state.
			return nil, fault.New(fault.UnsupportedType, "the content type %q is that of the platform's own calls: want that of the content", kind)
		}
		return r.request(ctx, verb, &to, header, r.call.Payload, r.streams())
	})
	if err == nil && got.failed() {
		return got, r.functionError(got)
	}
	return got, err
}

// statelessHeader returns the headers of the caller's request together with those of the platform.
// A call without an HTTP request is sent as a CloudEvent.
func (r *running) statelessHeader(ctx context.Context, attempt int) http.Header {
	c := &r.call
	own := make(http.Header, callHeaders)
	meta := r.meta(ctx, attempt)
	function.SetHeaders(own, function.JSON, &function.Call{Class: c.Ref.Class, Partition: c.Ref.Partition, Method: c.Method}, &meta)
	var header http.Header
	if c.Request == nil {
		header = own
		header.Del("Accept")
		if accept := c.Options["accept"]; accept != "" {
			header.Set("Accept", accept)
		}
		if due := c.Options["due"]; c.Caller == "timer" && due != "" { // a schedule may catch up
			header.Set(function.HeaderTime, due)
		}
	} else {
		header = withoutHops(c.Request.Header)
		// CGI and its successors, such as WSGI, give Oaas_Subject and Oaas-Subject the same name.
		maps.DeleteFunc(header, func(name string, _ []string) bool { return strings.HasPrefix(strings.ToLower(name), "oaas_") })
		for _, name := range []string{
			function.HeaderTraceparent, function.HeaderTracestate, function.HeaderChain, function.HeaderDeadline, function.HeaderAttempt, function.HeaderDepth,
			function.HeaderSignature, function.HeaderCaller, function.HeaderCallerIssuer, function.HeaderRequest,
		} {
			header.Del(name) // a caller must not be able to set the platform's headers
			if value := own.Get(name); value != "" {
				header.Set(name, value)
			}
		}
	}
	header.Del("Content-Type") // of an encoded call, or several, of which each language takes another one
	if c.ContentType != "" {
		header.Set("Content-Type", c.ContentType)
	}
	// failures are returned without their headers, and triggers receive only the body of an answer
	header.Set("Accept-Encoding", "identity")
	header.Set(function.HeaderCallID, c.ID)
	header.Set(function.HeaderClass, c.Ref.Class)
	header.Set(function.HeaderMethod, c.Method)
	return header
}

// ascii escapes the bytes of a query that are not ASCII. Some clients send them as they are, which
// HTTP servers in other languages refuse, or read as spaces.
func ascii(query string) string {
	if !strings.ContainsFunc(query, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return query
	}
	var b strings.Builder
	for i := range len(query) {
		if c := query[i]; c < utf8.RuneSelf {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// hops are the headers that apply to a single connection.
var hops = []string{
	"Connection", "Content-Length", "Expect", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Proxy-Connection", "Te", "Trailer",
	"Transfer-Encoding", "Upgrade",
}

// withoutHops returns a copy of the headers that may be forwarded. It omits the length, which
// depends on the body that is sent.
func withoutHops(h http.Header) http.Header {
	out := h.Clone()
	if out == nil {
		return http.Header{}
	}
	for _, line := range h.Values("Connection") {
		for name := range strings.SplitSeq(line, ",") {
			out.Del(strings.TrimSpace(name))
		}
	}
	for _, name := range hops {
		out.Del(name)
	}
	return out
}
