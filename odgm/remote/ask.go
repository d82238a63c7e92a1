package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm/remote/message"
)

const (
	// noDeadline is the time limit for requests whose context has no deadline.
	noDeadline = time.Hour
	// replyGrace is how long the client still waits for the grid's own error after the context is
	// done.
	replyGrace = 250 * time.Millisecond
	// retryAfter is the wait suggested to callers if no grid is available.
	retryAfter = time.Second
)

func unavailable(format string, args ...any) error {
	return &fault.Error{Code: fault.Unavailable, Message: fmt.Sprintf(format, args...), RetryAfter: retryAfter}
}

// ask sends a request about a class to the grid that serves it and returns the answer.
func (c *Client) ask(ctx context.Context, s *served, partition uint32, req *message.Request) (*message.Response, error) {
	res, err := c.askOnce(ctx, s, partition, req)
	if lost, ok := errors.AsType[*lostError](err); ok {
		return nil, lost.of(s.spec.Name)
	}
	return res, err
}

// askOnce is like ask, but returns a lostError if no grid has answered.
func (c *Client) askOnce(ctx context.Context, s *served, partition uint32, req *message.Request) (*message.Response, error) {
	req.Class = s.spec.Name
	if s.node == "" {
		return nil, &lostError{"no grid serves it: the connection to its grid was lost", true}
	}
	key, err := s.key(partition)
	if err != nil {
		return nil, err
	}
	return c.query(ctx, key, s, req)
}

// lostError is the error of a request that no grid has answered.
type lostError struct {
	why string
	// unsent reports that no grid can have received the request.
	unsent bool
}

func (e *lostError) Error() string { return e.why }

// of returns the error for callers of the class.
func (e *lostError) of(class string) error { return unavailable("class %s: %s", class, e.why) }

// key returns the key of a partition. A request for a partition that does not exist goes to the
// first one, whose grid returns the proper error.
func (s *served) key(partition uint32) (zenoh.KeyExpr, error) {
	if s.contested { // a router could select the other node
		return nodeKey(s.node)
	}
	if int(partition) >= len(s.keys) {
		partition = 0
	}
	if key := s.keys[partition].Load(); key != nil {
		return *key, nil
	}
	key, err := partitionKey(s.spec.Name, partition)
	if err == nil {
		s.keys[partition].Store(&key)
	}
	return key, err
}

// query sends a request and waits for its answer. If to is not nil, the request takes the line to its
// node if there is one, and is cancelled there if the caller gives up.
func (c *Client) query(ctx context.Context, key zenoh.KeyExpr, to *served, req *message.Request) (*message.Response, error) {
	if err := ctx.Err(); err != nil {
		return nil, fault.From(err)
	}
	if !c.session.IsConnected() {
		return nil, &lostError{"no connection to the Zenoh network", true}
	}
	timeout := noDeadline
	if at, limited := ctx.Deadline(); limited {
		timeout = max(time.Until(at), time.Millisecond)
		req.Timeout = int64(timeout)
	}
	cancels := to != nil && waits(req)
	if cancels && req.Number == 0 {
		req.Number = c.number.Add(1)
	}
	setTrace(ctx, req)
	payload, err := proto.Marshal(req)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidArgument, err, "encode request to the grid")
	}
	cancel := func() {}
	if cancels {
		cancel = func() { c.cancel(to.node, req.Number) }
	}
	var moved <-chan struct{} // stays nil if only this node can answer the request
	if to != nil && c.patience > 0 && (recognized(req) || repeatable(to, req)) {
		moved = to.moved
	}
	if to != nil && len(payload) <= maxDirect {
		if d := to.line.Load(); d != nil {
			// an error means that nothing was sent
			if number, answers, err := d.ask(payload); err == nil {
				defer d.take(number)
				res, replied, err := await(ctx, c, answers, moved, func() {
					if cancels && d.cancel(number, req.Number) != nil {
						cancel()
					}
				})
				if err != nil {
					return nil, err
				}
				return answered(res, replied)
			}
		}
	}
	// The query does not use ctx: the channel has room for all possible replies, so it can be
	// abandoned, which costs less than a context.
	replies, err := c.session.Get(context.Background(), key, "", zenoh.NewFifoChannel[zenoh.Reply](2), &zenoh.GetOptions{
		Payload: payload, Consolidation: zenoh.ConsolidationNone, Timeout: timeout + replyGrace,
	})
	if err != nil {
		return nil, outcome(err)
	}
	if !cancels {
		select {
		case r, replied := <-replies:
			return response(r, replied)
		case <-moved:
			return answered(nil, false)
		}
	}
	r, replied, err := await(ctx, c, replies, moved, cancel)
	if err != nil {
		return nil, err
	}
	return response(r, replied)
}

// await waits for the answer to a request that may take long. It notifies the grid with cancel if the
// caller gives up. When moved is closed, the request counts as lost.
func await[T any](ctx context.Context, c *Client, answers <-chan T, moved <-chan struct{}, cancel func()) (answer T, replied bool, err error) {
	select {
	case answer, replied = <-answers:
		return answer, replied, nil
	case <-moved:
		return answer, false, nil
	case <-ctx.Done():
	case <-c.ctx.Done():
		return answer, false, fault.New(fault.Unavailable, "the platform is stopping")
	}
	late := errors.Is(ctx.Err(), context.DeadlineExceeded) // the grid has the same deadline
	if !late {
		cancel()
	}
	timer := time.NewTimer(replyGrace)
	defer timer.Stop()
	select {
	case answer, replied = <-answers:
		return answer, replied, nil
	case <-timer.C:
	}
	if late {
		cancel()
	}
	return answer, false, fault.From(ctx.Err())
}

// cancel tells a node that the caller has given up a request. The caller does not wait for that,
// which can take seconds without a router.
func (c *Client) cancel(node string, number uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.work.Go(func() {
		key, err := cancelKey(node)
		if err == nil {
			text := binary.BigEndian.AppendUint64(nil, number)
			err = c.session.Put(c.ctx, key, text, &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock})
		}
		if err != nil {
			// the request then ends at its deadline
			c.log.Debug("cancel a request", "node", node, "error", err)
		}
	})
}

// response returns the answer in a reply.
func response(r zenoh.Reply, replied bool) (*message.Response, error) {
	if !replied {
		return answered(nil, false)
	}
	if err := r.Err(); err != nil {
		return nil, outcome(err)
	}
	return answered(decode(r.Sample().Payload()), true)
}

// decode returns the response in a text, or one with an error if there is none.
func decode(text []byte) *message.Response {
	res := &message.Response{}
	if err := proto.Unmarshal(text, res); err != nil {
		return &message.Response{Failure: failureOf(fault.Wrap(fault.Internal, err, "decode the grid's answer"))}
	}
	return res
}

// answered returns the answer of a grid with the error that it contains. If there is none, the grid has
// disappeared.
func answered(res *message.Response, replied bool) (*message.Response, error) {
	if !replied || res.GetUnanswered() {
		return nil, &lostError{why: "its grid disappeared during the request; whether the request was applied is unknown"}
	}
	if res.GetRefused() {
		return nil, &lostError{res.GetFailure().GetMessage(), true}
	}
	return res, faultOf(res.GetFailure())
}

// outcome converts an error of Zenoh to the error for the caller.
func outcome(err error) error {
	_, sent := errors.AsType[*zenoh.ReplyError](err)
	switch {
	case errors.Is(err, zenoh.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return fault.New(fault.DeadlineExceeded, "the grid did not respond in time")
	case errors.Is(err, zenoh.ErrSessionLost), errors.Is(err, zenoh.ErrNotConnected), errors.Is(err, zenoh.ErrSessionClosed):
		return &lostError{why: "the connection to its grid was lost; whether the request was applied is unknown"}
	case sent && !errors.Is(err, zenoh.ErrOverflow):
		return &fault.Error{Code: fault.Busy, Message: "the grid did not accept the request: " + err.Error(), RetryAfter: retryAfter}
	}
	return &lostError{why: err.Error()}
}

// setTrace adds the caller's trace to the request.
func setTrace(ctx context.Context, req *message.Request) {
	if !trace.SpanContextFromContext(ctx).IsValid() {
		return
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	req.Traceparent, req.Tracestate = carrier["traceparent"], carrier["tracestate"]
}
