// Package call describes a call on its way through the platform: the method called, its payload,
// the caller on whose behalf it runs, and the answer.
//
// Guarantee: plain data; a formatted Chain parses back to an equal one.
package call

import (
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// Call is one call of a method of an object, or of a stateless function of a class. Its deadline is
// that of its context.
type Call struct {
	// ID identifies the call; the function receives it as the CloudEvents id. Retries of a call
	// keep it.
	ID string
	// Ref is the object; for a stateless function its ID is empty.
	Ref    object.Ref
	Method string

	Payload     []byte
	ContentType string
	// Options are the invocation options of OaaS-RS ("accept", "content-type", the options of a
	// trigger's target, …).
	Options map[string]string
	// Request is the original request of the client, for stateless functions; may be nil. Its body
	// is not read: Payload has the content.
	Request *http.Request
	// Streams is true if the caller takes an answer with a Body.
	Streams bool

	// IdempotencyKey makes a repeated call return the stored result; empty for none.
	IdempotencyKey string
	// Invocation is the id of the asynchronous call that is being run; empty for a synchronous
	// call.
	Invocation string
	// Unique is true if no later asynchronous call has the same Invocation.
	Unique bool
	// Delay is the time after which an asynchronous call runs; 0 for at once.
	Delay time.Duration
	// Bulk has the call made for all objects that match a condition; nil for other calls.
	Bulk *Bulk
	// Group is the id of the bulk call that makes this one.
	Group string
	// Timer is the timer that makes the call; nil for other calls.
	Timer *Timer
	// Chain lists the calls that led to this one, outermost first.
	Chain Chain
	// Depth counts the triggers that led to this call.
	Depth uint32
	// Hops counts the rules, and the triggers before them, that led to this call. The grid only
	// passes it on to changes and events, where rules end loops by it. So it needs no proof.
	Hops uint32
	// Caller is the caller as far as it is known: "external", "trigger", "timer" or the calling
	// method.
	Caller string
	// Client is the name of the client, if the caller is one that is known.
	Client string
	// Subject and Issuer are what the client has proved to be, for the function. They have the values
	// that the rules of classes see.
	Subject, Issuer string
	// Rule is a condition of a query that the object has to meet when the method begins, because the
	// caller has a right to such objects only; empty for none.
	Rule string
}

// Bulk describes an asynchronous call that calls a method of many objects.
type Bulk struct {
	// Where is the condition for the objects.
	Where string
	// Every is the time from one call to the next; 0 means no limit.
	Every time.Duration
	// Total is the number of objects that match now; the grid sets it.
	Total uint64
}

// Timer identifies a call by a timer. The call ends without an effect if the timer was set or
// cancelled before it begins.
type Timer struct {
	Name string
	// Schedule is true for a schedule of the class, and false for a timer of the called object.
	Schedule bool
	// Event is the sequence number of the event that makes the call.
	Event uint64
}

// Answer is the result of a call.
type Answer struct {
	Payload     []byte
	ContentType string
	// Version is the object's version after the call; for a readonly method, the version that the
	// method read.
	Version uint64
	// Replayed reports whether the result is the stored one of an earlier call with the same
	// idempotency key.
	Replayed bool
	// Status and Header are those of a stateless function's HTTP answer, also of one that is a
	// failure; Status is 0 for methods.
	Status int
	Header http.Header
	// Body, if it is there, comes piece by piece in place of Payload. The call runs until it is
	// closed.
	Body io.ReadCloser
}

// Stats are the statistics of a method since the process of its grid began.
type Stats struct {
	Method string
	// Calls is the number of calls that have ended, and Failures that of those with an error.
	Calls, Failures uint64
	// Running is the number of requests that the function has not answered. On a cluster, they may
	// wait for an instance.
	Running int
	// Median and P95 are quantiles of the time from call to answer, and 0 if no call has ended.
	Median, P95 time.Duration
}

// Method binds a method name of a class to a function.
type Method struct {
	Name      string
	Function  string
	Stateless bool
	// Container methods run in a function container of OaaS-RS: they are called by gRPC (HTTP/2),
	// without state and without a turn; see odgm/container.
	Container bool
	// Device methods are run by the device that the object stands for.
	Device bool
	// ReadOnly methods run concurrently with others on a snapshot and cannot change anything.
	ReadOnly bool
	// State selects the entries that are sent with the call.
	State object.Selector
	// Timeout limits each attempt.
	Timeout time.Duration
	// Retries is the number of further attempts after a transient failure.
	Retries int
	// URL is the address of the function. Transport sends the requests; a local runner ignores the
	// host of the URL.
	URL       string
	Transport http.RoundTripper
	// Signer signs the requests, so that the function can check that they come from the platform;
	// nil if it has no key for that.
	Signer *function.Signer
	// Revisions, if any, are the releases of the function that share its calls; they replace URL
	// and Transport, and their percentages sum to 100. When revisions are added or removed, the
	// remaining ones should keep their order, so that few objects change their revision; see
	// [Method.To].
	Revisions []Revision
	// Elastic marks a function whose processes start and stop behind its address. A call that
	// reaches no process, or whose process stops before it answers, is repeated until the timeout
	// of the attempt, in addition to Retries.
	Elastic bool
}

// Revision is a release of a function.
type Revision struct {
	// Percent is the share of objects that use this revision.
	Percent   int
	URL       string
	Transport http.RoundTripper
}

// To returns the method bound to the revision that serves an object. The revisions divide the range
// 0 to 99 in their order, and the hash of the object (64-bit FNV-1a of class/partition/id, modulo
// 100) selects one. So an object keeps its revision while the percentages stay the same, and when
// the percentages of two revisions change, objects only move to the one that gains. Calls without
// an object are spread at random.
func (m Method) To(ref object.Ref) Method {
	if len(m.Revisions) == 0 {
		return m
	}
	at := rand.IntN(100)
	if ref.ID != "" {
		at = int(hash(ref) % 100)
	}
	for i := range m.Revisions {
		r := &m.Revisions[i]
		if at -= r.Percent; at < 0 {
			m.URL, m.Transport = r.URL, r.Transport
			break
		}
	}
	return m
}

// hash is the 64-bit FNV-1a hash of class/partition/id.
func hash(ref object.Ref) uint64 {
	const offset, prime = 14695981039346656037, 1099511628211
	h := uint64(offset)
	for _, part := range []string{ref.Class, "/", strconv.FormatUint(uint64(ref.Partition), 10), "/", ref.ID} {
		for i := range len(part) {
			h = (h ^ uint64(part[i])) * prime
		}
	}
	return h
}
