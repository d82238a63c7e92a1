package remote

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/remote/message"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// answer answers a query.
func (s *Server) answer(q *zenoh.Query) {
	req := &message.Request{}
	if err := proto.Unmarshal(q.Payload(), req); err != nil {
		s.reply(q, &message.Response{Failure: failureOf(fault.Wrap(fault.DecodeError, err, "request to a grid"))})
		return
	}
	if !s.mayWait(req) {
		s.reply(q, s.handle(traced(s.ctx, req), req))
		return
	}
	q.Hold()
	s.start(req, func(res *message.Response) {
		s.reply(q, res)
		q.Drop()
	})
}

// mayWait reports whether the caller of a request must not wait for its end.
func (s *Server) mayWait(req *message.Request) bool { return waits(req) || s.slow }

// start processes a request on a goroutine of its own, and passes the response to reply.
func (s *Server) start(req *message.Request, reply func(*message.Response)) {
	user := odgm.SlotUser{Class: req.GetClass(), Method: req.GetInvoke().GetMethod()}
	if err := s.begin(user); err != nil {
		reply(&message.Response{Failure: failureOf(err), Refused: fault.CodeOf(err) == fault.Unavailable})
		return
	}
	s.workers.run(func() { // Close waits for it
		defer s.running.Done()
		defer s.slots.Leave(user)
		reply(s.run(req))
	})
}

// begin counts a running request, or returns an error if the server is closed or at its limit.
func (s *Server) begin(user odgm.SlotUser) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return fault.New(fault.Unavailable, "the grid is stopping")
	}
	if !s.slots.Enter(user) {
		return &fault.Error{
			Code: fault.Busy, Message: fmt.Sprintf("%d calls and writes are running in this process, which is the limit", s.slots.Limit()), RetryAfter: time.Second,
		}
	}
	s.running.Add(1)
	return nil
}

// waits reports whether a request may have to wait for other requests or for a function, or may look at
// many objects.
func waits(r *message.Request) bool {
	list := page(r.ListObjects)
	_, fromRow := list.Row()
	if _, toRow := list.Place(); fromRow || toRow {
		return true
	}
	return r.Write != nil || r.Invoke != nil || r.Invocation != nil || r.Dispatch != nil || r.Replay != nil || r.Stats || r.SetTimer != nil || r.Query != nil || r.Summary != nil
}

// run processes a request until its timeout or its cancellation. If the same request has been
// received before, run returns the answer of that time.
func (s *Server) run(req *message.Request) (res *message.Response) {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	if req.GetTimeout() > 0 {
		var end context.CancelFunc
		ctx, end = context.WithTimeout(ctx, time.Duration(req.GetTimeout()))
		defer end()
	}
	number := req.GetNumber()
	if number == 0 {
		return s.handle(traced(ctx, req), req)
	}
	now, known, forgotten := s.requests.enter(number, time.Duration(req.GetAge()), cancel)
	// A router can send it here while the client still counts on the node that had it.
	forgotten = forgotten || req.GetSentTo() != "" && req.GetSentTo() != s.node
	switch {
	case known:
		select {
		case <-now.ended:
			return now.answer
		case <-ctx.Done():
			return &message.Response{Failure: failureOf(fault.From(ctx.Err()))}
		}
	case forgotten && !harmless(req):
		res = &message.Response{Failure: failureOf(unavailable("class %s: the response was lost; whether the request was applied is unknown", req.GetClass()))}
	default:
		res = s.handle(traced(ctx, req), req)
	}
	s.requests.leave(now, res)
	return res
}

// harmless reports whether a request may be processed that may have been processed before.
func harmless(req *message.Request) bool {
	if recognized(req) {
		return time.Duration(req.GetAge()) < shard.AnswersKept
	}
	return req.GetRepeatable()
}

// traced returns a context that continues the trace of a request.
func traced(ctx context.Context, req *message.Request) context.Context {
	if req.GetTraceparent() == "" {
		return ctx
	}
	carrier := propagation.MapCarrier{"traceparent": req.GetTraceparent(), "tracestate": req.GetTracestate()}
	return propagation.TraceContext{}.Extract(ctx, carrier)
}

func (s *Server) reply(q *zenoh.Query, res *message.Response) {
	if res == nil {
		return
	}
	if err := q.Reply(s.ctx, q.KeyExpr(), s.encode(res), nil); err != nil {
		// the client has disconnected
		s.log.Debug("reply", "key", q.KeyExpr().String(), "error", err)
	}
}

// encode returns the text of a response, or that of an error if it has none, as every request gets
// a response.
func (s *Server) encode(res *message.Response) []byte {
	text, err := proto.Marshal(res)
	if err != nil {
		s.log.Error("a response of the grid cannot be sent", "error", err)
		text, _ = proto.Marshal(&message.Response{Failure: failureOf(fault.Wrap(fault.Internal, err, "encode the grid's answer"))}) // texts of errors are valid
	}
	return text
}

// handle has the grid execute a request. A panic results in an error response and a log message. If
// another member of a replicated grid has taken over meanwhile, there is no response, as if this
// one had crashed: the client sends the request to the other one if that is harmless.
func (s *Server) handle(ctx context.Context, req *message.Request) (res *message.Response) {
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("panic in a request to the grid", "panic", p, "stack", string(debug.Stack()))
			res = &message.Response{Failure: failureOf(fault.New(fault.Internal, "internal error"))}
		}
	}()
	res = &message.Response{}
	err := s.do(ctx, req, res)
	if errors.Is(err, engine.ErrAway) || errors.Is(err, engine.ErrUnknown) {
		return nil
	}
	if err != nil {
		// in addition to the values that the grid returns with the error
		res.Failure = failureOf(err)
	}
	return res
}

func (s *Server) do(ctx context.Context, req *message.Request, res *message.Response) (err error) {
	if done, err := read(ctx, s.grid, req, res); done {
		return err
	}
	t := odgm.Target{Class: req.GetClass(), Partition: int(req.GetPartition()), ID: req.GetObject()}
	switch {
	case req.Write != nil:
		return s.write(ctx, t, req, res)
	case req.Invoke != nil:
		return s.invoke(ctx, t, req.Invoke, res)
	case req.Invocation != nil:
		i := req.Invocation
		if i.GetCancel() {
			res.Invocation, err = s.grid.Cancel(ctx, t.Class, t.Partition, i.GetId())
		} else {
			res.Invocation, err = s.grid.Invocation(ctx, t.Class, t.Partition, i.GetId(), i.GetWait())
		}
		return err
	default:
		return s.doMore(ctx, t, req, res)
	}
}

// doMore executes the less frequent requests.
func (s *Server) doMore(ctx context.Context, t odgm.Target, req *message.Request, res *message.Response) (err error) {
	switch {
	case req.Dispatch != nil:
		return s.dispatch(ctx, req.Dispatch, res)
	case req.DeadLetters != nil:
		res.Letters, err = s.grid.DeadLetters(ctx, t.Class, t.Partition, req.DeadLetters.GetAfter(), int(req.DeadLetters.GetLimit()))
		return err
	case req.Replay != nil:
		r := req.Replay
		n, err := s.grid.Replay(ctx, t.Class, t.Partition, r.GetSeqs(), r.GetAll(), r.GetDrop())
		res.Replayed = int64(n)
		return err
	case req.Timers != nil:
		res.Timers, err = s.grid.Timers(ctx, t, req.GetTimers())
		return err
	case req.SetTimer != nil:
		return s.setTimer(ctx, t, req, res)
	case req.Bulks:
		res.BulkCalls, err = s.grid.Bulks(ctx, t.Class)
		return err
	case req.BulkCalls != nil:
		b := req.BulkCalls
		res.BulkCalls, res.NextCall, err = s.grid.BulkCalls(ctx, t.Class, b.GetId(), b.GetState(), b.GetCursor(), int(b.GetLimit()))
		return err
	case req.CallStats:
		stats, err := s.grid.CallStats(ctx, t.Class)
		for _, m := range stats {
			res.CallStats = append(res.CallStats, &message.CallStats{
				Method: m.Method, Calls: m.Calls, Failures: m.Failures, Running: int64(m.Running), Median: int64(m.Median), P95: int64(m.P95),
			})
		}
		return err
	case req.PendingCalls != nil:
		res.PendingCalls, res.NextCall, err = s.grid.PendingCalls(ctx, t, string(req.PendingCalls.GetCursor()), int(req.PendingCalls.GetLimit()))
		return err
	case req.Past != nil, req.History != nil, req.Series != nil:
		return s.history(ctx, t, req, res)
	case req.ReadLog != nil:
		return s.readLog(ctx, t, req.ReadLog, res)
	case req.Watch:
		res.Spans, err = s.watch(t.Class)
		return err
	case req.Classes:
		res.Classes = &message.Classes{Address: s.address()}
		for _, spec := range s.specs() {
			res.Classes.Classes = append(res.Classes.Classes, classOf(spec))
		}
		return nil
	case req.Stats:
		stats, err := s.grid.Stats(ctx)
		for _, p := range stats {
			res.Shards = append(res.Shards, &message.Shard{
				Class: p.Class, Partition: p.Partition, Objects: p.Objects, Outbox: p.Outbox, DeadLetters: p.DeadLetters, Bytes: p.Bytes,
			})
		}
		return err
	}
	return fault.New(fault.InvalidArgument, "the request is not supported by this grid: is its client newer?")
}

// writeOptions returns the options of a write with this chain and depth.
func writeOptions(req *message.Request, chain string, depth uint32) (odgm.WriteOptions, error) {
	parsed, err := call.Parse(chain)
	return odgm.WriteOptions{Chain: parsed, Depth: depth, Request: req.GetIdentity(), Repeated: req.GetAge() > 0}, err
}

func (s *Server) write(ctx context.Context, t odgm.Target, req *message.Request, res *message.Response) error {
	w := req.GetWrite()
	opt, err := writeOptions(req, w.GetChain(), w.GetDepth())
	if err != nil {
		return err
	}
	opt.Via, opt.Client, opt.Hops = w.GetVia(), w.GetClient(), w.GetHops()
	var done odgm.Written
	switch {
	case w.GetDeleteObject():
		done, err = s.grid.Delete(ctx, t, expect(w), opt)
	case w.Revert != nil:
		done, err = s.grid.Revert(ctx, t, moment(w.Revert), selector(w.Revert.GetEntries()), expect(w), opt)
	default:
		done, err = s.grid.Write(ctx, t, changeOf(w), opt)
	}
	res.Written = &message.Written{Version: done.Version, Created: done.Created, Existed: done.Existed, Deleted: int64(done.Deleted), Life: done.Life}
	return err
}

func (s *Server) invoke(ctx context.Context, t odgm.Target, m *message.Invoke, res *message.Response) error {
	chain, err := call.Parse(m.GetChain())
	if err != nil {
		return err
	}
	c := call.Call{
		ID: m.GetId(), Method: m.GetMethod(), Payload: m.GetPayload(), ContentType: string(m.GetContentType()), Options: m.GetOptions(),
		IdempotencyKey: m.GetIdempotencyKey(), Chain: chain, Depth: m.GetDepth(), Delay: time.Duration(m.GetDelay()), Client: m.GetClient(),
		Subject: m.GetSubject(), Issuer: m.GetIssuer(), Rule: m.GetRule(), Hops: m.GetHops(),
	}
	if m.Where != nil {
		c.Bulk = &call.Bulk{Where: m.GetWhere(), Every: time.Duration(m.GetEvery())}
	}
	if m.GetHttp() {
		c.Request = call.UnpackRequest(header(m.GetHeader()))
	}
	if m.GetAsync() {
		res.Invocation, err = s.grid.InvokeAsync(ctx, c, t)
		return err
	}
	got, err := s.grid.Invoke(ctx, c, t)
	res.Answer = answerOf(&got)
	return err
}

func (s *Server) setTimer(ctx context.Context, t odgm.Target, req *message.Request, res *message.Response) error {
	m := req.GetSetTimer()
	opt, err := writeOptions(req, m.GetChain(), m.GetDepth())
	if err != nil {
		return err
	}
	timer := function.Timer{
		Name: m.GetName(), In: m.GetIn(), At: m.GetAt(), Cron: m.GetCron(), Zone: m.GetZone(), CatchUp: m.GetCatchUp(),
		Method: m.GetMethod(), Payload: m.GetPayload(), ContentType: m.GetContentType(),
	}
	set, existed, err := s.grid.SetTimer(ctx, t, timer, opt)
	if err != nil {
		return err
	}
	res.Timers, res.TimerExisted = []*record.NamedTimer{set}, existed
	return nil
}

func (s *Server) dispatch(ctx context.Context, m *message.Dispatch, res *message.Response) error {
	ev, err := event(m)
	if err != nil {
		return err
	}
	done, err := s.grid.Dispatch(ctx, ev, odgm.Subscribers{Class: m.GetClass(), Source: m.GetSource()})
	res.Dispatched = &message.Dispatched{}
	for _, c := range done.Calls {
		res.Dispatched.Calls = append(res.Dispatched.Calls, &message.DispatchedCall{
			Class: c.Class, Object: c.Object, Method: c.Method, Failure: failureOf(c.Err),
		})
	}
	return err
}

func (s *Server) readLog(ctx context.Context, t odgm.Target, m *message.ReadLog, res *message.Response) error {
	log, err := s.grid.ChangeLog(t.Class, t.Partition)
	if err != nil {
		return err
	}
	commits, err := log.Changes(ctx, m.GetAfter(), int(m.GetLimit()))
	res.Changes = &message.Changes{}
	for i := range commits {
		res.Changes.Commits = append(res.Changes.Commits, commitOf(uint32(t.Partition), &commits[i]))
	}
	return err
}
