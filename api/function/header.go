package function

import (
	"cmp"
	"net/http"
	"strconv"
	"time"
)

// The names of headers, in the canonical form of http.Header.
const (
	HeaderID          = "Ce-Id"          // ID of the call; the same for all attempts
	HeaderSource      = "Ce-Source"      // /oaas/<class>/<partition>/<object>
	HeaderSpecVersion = "Ce-Specversion" // 1.0
	HeaderType        = "Ce-Type"        // oaas.method.call
	HeaderSubject     = "Ce-Subject"     // name of the method
	HeaderTime        = "Ce-Time"        // when the call of a stateless function by a schedule was due
	HeaderTraceparent = "Traceparent"    // W3C trace context
	HeaderTracestate  = "Tracestate"
	// opaque; functions add it to their calls to re-enter
	HeaderChain    = "Oaas-Chain"
	HeaderDeadline = "Oaas-Deadline" // the platform rejects replies after this time
	HeaderAttempt  = "Oaas-Attempt"  // 1 for the first attempt
	HeaderDepth    = "Oaas-Depth"    // triggers that led to the call; 0 for external calls
	// on requests to stateless functions: id of the call, as Ce-Id may be the caller's
	HeaderCallID = "Oaas-Id"
	HeaderClass  = "Oaas-Class" // for stateless functions: the class
	// on a protected platform: what the client has proved to be, escaped like an attribute
	HeaderCaller       = "Oaas-Subject"
	HeaderCallerIssuer = "Oaas-Issuer" // which issuer vouches for that
	// on requests to stateless functions that are modules, if they are not POST /: such as GET
	// /?id=7
	HeaderRequest = "Oaas-Request"
	// for stateless functions: the name of the method
	HeaderMethod = "Oaas-Method"

	// in responses: the accepted content types of calls
	HeaderAcceptPost = "Accept-Post"
	// for the gateway: a repeat gets the stored result
	HeaderIdempotencyKey = "Idempotency-Key"
	HeaderTimeout        = "Oaas-Timeout" // for the gateway: the maximum duration, such as 1.5s
)

// CallEventType is the CloudEvents type of a call.
const CallEventType = "oaas.method.call"

// timeFormat is RFC 3339 with milliseconds.
const timeFormat = "2006-01-02T15:04:05.000Z07:00"

// Meta is the metadata of a call, which travels in headers.
type Meta struct {
	ID          string
	Traceparent string
	Tracestate  string
	Chain       string
	Deadline    time.Time // zero if there is no deadline
	Attempt     int       // starts at 1
	Depth       int
	// Subject and Issuer are what the client that makes the call has proved to be; empty if it is no
	// client, or none that is known.
	Subject, Issuer string
}

// Source returns the CloudEvents source of calls to an object.
func Source(class string, partition uint32, object string) string {
	return "/oaas/" + class + "/" + strconv.FormatUint(uint64(partition), 10) + "/" + object
}

// SetHeaders sets the headers of a call: the headers of a CloudEvent in binary mode and the headers
// of the platform.
func SetHeaders(h http.Header, form Form, c *Call, m *Meta) {
	w := headerWriter{header: h, values: make([]string, 0, mostHeaders)}
	w.set("Content-Type", form.CallType())
	w.set("Accept", JSONReplyType+", "+BinaryReplyType+", */*")
	w.set(HeaderSpecVersion, "1.0")
	w.set(HeaderType, CallEventType)
	w.set(HeaderID, m.ID)
	w.set(HeaderSource, Source(c.Class, c.Partition, c.Object))
	w.set(HeaderSubject, c.Method)
	w.setIf(HeaderTraceparent, m.Traceparent)
	w.setIf(HeaderTracestate, m.Tracestate)
	w.setIf(HeaderChain, m.Chain)
	if !m.Deadline.IsZero() {
		w.set(HeaderDeadline, FormatDeadline(m.Deadline))
	}
	w.set(HeaderAttempt, strconv.Itoa(max(m.Attempt, 1)))
	w.set(HeaderDepth, strconv.Itoa(m.Depth))
	w.setIf(HeaderCaller, EscapeAttribute(m.Subject))
	w.setIf(HeaderCallerIssuer, EscapeAttribute(m.Issuer))
}

// mostHeaders is the maximum number of headers in a call.
const mostHeaders = 15

// headerWriter sets headers whose names are already canonical. All values share one slice to save
// allocations, because every call has about a dozen headers.
type headerWriter struct {
	header http.Header
	values []string
}

func (w *headerWriter) set(name, value string) {
	w.values = append(w.values, value)
	n := len(w.values)
	// The value has no spare capacity, so that an append to this header cannot overwrite the next
	// one.
	w.header[name] = w.values[n-1 : n : n]
}

func (w *headerWriter) setIf(name, value string) {
	if value != "" {
		w.set(name, value)
	}
}

// FormatDeadline returns the value of the deadline header.
func FormatDeadline(t time.Time) string { return t.UTC().Format(timeFormat) }

// ReadMeta parses the headers of a call. Missing headers result in zero values, except that the
// attempt is 1.
func ReadMeta(h http.Header) (Meta, error) {
	m := Meta{
		ID:          cmp.Or(h.Get(HeaderCallID), h.Get(HeaderID)),
		Traceparent: h.Get(HeaderTraceparent),
		Tracestate:  h.Get(HeaderTracestate),
		Chain:       h.Get(HeaderChain),
	}
	m.Subject, _ = UnescapeAttribute(h.Get(HeaderCaller))
	m.Issuer, _ = UnescapeAttribute(h.Get(HeaderCallerIssuer))
	if text := h.Get(HeaderDeadline); text != "" {
		deadline, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return Meta{}, invalid(HeaderDeadline, "%q is not a time like 2026-01-31T12:00:00.000Z", clip(text))
		}
		m.Deadline = deadline
	}
	var err error
	if m.Attempt, err = count(h, HeaderAttempt, 1); err != nil {
		return Meta{}, err
	}
	if m.Depth, err = count(h, HeaderDepth, 0); err != nil {
		return Meta{}, err
	}
	return m, nil
}

// count parses a header that must be a number of at least low. It returns low if the header is
// missing.
func count(h http.Header, name string, low int) (int, error) {
	text := h.Get(name)
	if text == "" {
		return low, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < low {
		return 0, invalid(name, "%q is not a whole number of at least %d", clip(text), low)
	}
	return n, nil
}
