// Package container implements the protocol of function containers of OaaS-RS (contract 2): servers
// of the gRPC service oprc.OprcFunction that read and write state by data calls of their own.
//
// Guarantee: [Encode] and [Decode] handle the whole protocol and no connections. A call is one
// HTTP/2 request, which the http.RoundTripper of the method sends, so that containers scale, queue
// and start like all functions. The caller receives a container's answer with the right fault and
// an unchanged payload.
//
// Such a call carries no state, and its answer returns none. So the mailbox must not hold the
// object for the method: the container's own writes would wait for the call that makes them. See
// DESIGN.md.
package container

import (
	"context"
	"encoding/binary"
	"maps"
	"net/http"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/call"
)

// DefaultTimeout is the timeout of methods that do not set one.
const DefaultTimeout = 300 * time.Second

// Prefix is the length of the prefix of a gRPC message: one byte for the compression flag and four
// for the message's length.
const Prefix = 5

// Encode returns the request for a call of a method, or of a stateless function if the call has no
// object. The deadline and the trace come from ctx.
func Encode(ctx context.Context, c *call.Call) (path string, header http.Header, body []byte, err error) {
	trace := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, trace)
	var message proto.Message
	if c.Ref.ID == "" {
		path = oprc.OprcFunction_InvokeFn_FullMethodName
		message = &oprc.InvocationRequest{
			PartitionId: c.Ref.Partition, ClsId: c.Ref.Class, FnId: c.Method, Options: optionsOf(c, trace), Payload: c.Payload,
		}
	} else {
		path = oprc.OprcFunction_InvokeObj_FullMethodName
		message = &oprc.ObjectInvocationRequest{
			PartitionId: c.Ref.Partition, ClsId: c.Ref.Class, FnId: c.Method, Options: optionsOf(c, trace), Payload: c.Payload,
			ObjectId: &c.Ref.ID, NumericObjectId: oprc.NumericID(c.Ref.ID),
		}
	}
	size := proto.Size(message)
	body, err = proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(make([]byte, Prefix, Prefix+size), message)
	if err != nil {
		return "", nil, nil, fault.Wrap(fault.InvalidArgument, err, "method %s: the call cannot be encoded for a function container", c.Method)
	}
	binary.BigEndian.PutUint32(body[1:], uint32(len(body)-Prefix))
	return path, headerOf(ctx, c, trace), body, nil
}

// headerOf returns the headers that gRPC requires, the trace, and the headers that a container
// passes on with its own calls.
func headerOf(ctx context.Context, c *call.Call, trace propagation.MapCarrier) http.Header {
	h := make(http.Header, 12)
	set := func(name, value string) {
		if value != "" {
			h[name] = []string{value}
		}
	}
	set("Content-Type", "application/grpc")
	set("Te", "trailers")
	set("User-Agent", "oaas")
	if deadline, ok := ctx.Deadline(); ok {
		set("Grpc-Timeout", timeoutText(time.Until(deadline)))
	}
	set("Traceparent", trace["traceparent"])
	set("Tracestate", trace["tracestate"])
	set("Oaas-Chain", c.Chain.String())
	if c.Depth > 0 {
		set("Oaas-Depth", strconv.FormatUint(uint64(c.Depth), 10))
	}
	set("Idempotency-Key", c.IdempotencyKey)
	set(function.HeaderCaller, function.EscapeAttribute(c.Subject))
	set(function.HeaderCallerIssuer, function.EscapeAttribute(c.Issuer))
	return h
}

// timeoutText returns a duration in the format of gRPC: at most eight digits and a unit.
func timeoutText(d time.Duration) string {
	const most = 99_999_999
	if ms := max((d+time.Millisecond-1)/time.Millisecond, 1); ms <= most {
		// rounded up, so that the caller times out first
		return strconv.FormatInt(int64(ms), 10) + "m"
	}
	return strconv.FormatInt(min(int64(d/time.Second), most), 10) + "S"
}

// Options that the platform adds to the options of the call.
const (
	optionContentType = "content-type"
	optionTraceparent = "traceparent"
)

// optionsOf returns the options of the request: those of the call, the content type of the payload,
// and the trace, which the SDKs read from there.
func optionsOf(c *call.Call, trace propagation.MapCarrier) map[string]string {
	options := make(map[string]string, len(c.Options)+2)
	if c.ContentType != "" {
		options[optionContentType] = c.ContentType
	}
	maps.Copy(options, c.Options)
	if parent := trace["traceparent"]; parent != "" {
		options[optionTraceparent] = parent
	}
	return options
}
