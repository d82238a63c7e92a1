package invoke

import (
	"context"
	"net/url"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/container"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// onContainer runs the method in a function container. It commits only the completion of the call,
// and only if something depends on it: a result under an idempotency key, an asynchronous call, or
// a trigger.
func (r *running) onContainer(ctx context.Context) (call.Answer, error) {
	key, fingerprint := "", uint64(0)
	if !r.method.Stateless {
		key = r.resultKey()
	}
	if key != "" {
		// The call holds no turn that would keep calls with the same key apart.
		done, err := r.once.enter(ctx, r.call.Ref.String()+"\x00"+r.call.Method+"\x00"+key)
		if err != nil {
			return call.Answer{}, err
		}
		defer done()
		fingerprint = Fingerprint(r.call.Method, r.call.ContentType, r.call.Payload)
		answer, found, err := r.stored(ctx, key, fingerprint)
		if err != nil || found {
			return answer, err
		}
	}
	if r.call.Rule != "" { // without a turn, the object can still change afterwards
		if _, err := r.read(ctx, object.Selector{}); err != nil && fault.CodeOf(err) != fault.NoObject {
			return call.Answer{}, err
		}
	}
	answer, err := retry(ctx, r, r.askContainer)
	if err != nil {
		return call.Answer{}, err
	}
	reply := &function.Reply{Payload: answer.Payload, ContentType: answer.ContentType}
	if r.shard != nil && r.worthCommit(reply, key) {
		// The container has made its changes, so the completion is recorded even if the caller has
		// left.
		answer.Version, err = r.commit(context.WithoutCancel(ctx), outcome{reply: reply}, key, fingerprint)
		return answer, err
	}
	if !r.method.Stateless {
		// The container has written its changes itself. If the version cannot be read, the answer
		// is still returned.
		if obj, err := r.shard.Object(ctx, r.call.Ref.ID, object.Selector{}); err == nil {
			answer.Version = obj.Version
		}
	}
	return answer, nil
}

// containers is the transport for container methods that do not set one.
var containers = sync.OnceValue(container.NewTransport)

// askContainer makes one attempt to call the container.
func (r *running) askContainer(ctx context.Context, _ int) (answer call.Answer, err error) {
	p, err := r.peers.of(r.call.Ref.Class, r.method.Function, r.method.URL)
	if err != nil {
		return call.Answer{}, err
	}
	if r.method.Transport == nil {
		r.method.Transport = containers()
	}
	begun, request := time.Now(), r.metrics.request(r.call.Ref.Class, r.call.Method)
	ctx, span := r.span(ctx, "function", trace.SpanKindClient)
	ctx, cancel := context.WithTimeout(ctx, r.method.Timeout)
	defer cancel()
	defer func() {
		request.end(begun)
		endSpan(span, err)
	}()
	told := r.call
	told.Chain = told.Chain.With(r.hop(ctx))
	path, header, body, err := container.Encode(ctx, &told)
	if err != nil {
		return call.Answer{}, err
	}
	to := &url.URL{Scheme: p.url.Scheme, Host: p.url.Host, Path: path}
	if to.Scheme == "grpc" {
		to.Scheme = "http"
	}
	got, err := r.post(ctx, to, header, body)
	if err != nil {
		return call.Answer{}, r.orLate(ctx, err)
	}
	answer, err = container.Decode("function container "+r.method.Function+", method "+r.call.Method, &container.Response{
		Status: got.status, Header: got.header, Trailer: got.trailer, Body: got.body,
	})
	if err != nil {
		err = r.orLate(ctx, err)
	}
	return answer, err
}

// deadlineSlack is how much earlier than this process a container may notice that the deadline of a
// call has passed.
const deadlineSlack = 20 * time.Millisecond

// orLate returns the timeout error if the deadline of the call has passed, else err. The container
// also notices the deadline, perhaps first, and then returns an error of its own or closes the
// connection.
func (r *running) orLate(ctx context.Context, err error) error {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < deadlineSlack {
		<-ctx.Done()
	}
	if ctx.Err() != nil {
		return r.late(ctx)
	}
	return err
}

// once allows one call at a time for each key. The zero value is ready to use.
type once struct {
	mu   sync.Mutex
	busy map[string]chan struct{} // closed when the current call leaves
}

// enter waits until no other call is active with that key. The caller must call leave when it has
// finished.
func (o *once) enter(ctx context.Context, key string) (leave func(), err error) {
	for {
		o.mu.Lock()
		other := o.busy[key]
		if other == nil {
			if o.busy == nil {
				o.busy = map[string]chan struct{}{}
			}
			gone := make(chan struct{})
			o.busy[key] = gone
			o.mu.Unlock()
			return func() {
				o.mu.Lock()
				delete(o.busy, key)
				o.mu.Unlock()
				close(gone)
			}, nil
		}
		o.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, fault.Wrap(fault.CodeOf(ctx.Err()), context.Cause(ctx), "wait for another call with the same idempotency key")
		}
	}
}
