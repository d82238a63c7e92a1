package remote

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	changes "github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/remote/message"
)

// askAbout sends a request about an object.
func (c *Client) askAbout(ctx context.Context, t odgm.Target, req *message.Request) (*message.Response, object.Ref, error) {
	s, ref, err := c.locate(t)
	if err != nil {
		return nil, ref, err
	}
	req.Partition, req.Object = int32(ref.Partition), ref.ID
	res, err := c.request(ctx, s, ref.Partition, req)
	return res, ref, err
}

// askPart sends a request about a partition, or about the whole class with AnyPartition.
func (c *Client) askPart(ctx context.Context, class string, partition int, req *message.Request) (*message.Response, error) {
	s, err := c.served(class)
	if err != nil {
		return nil, err
	}
	req.Partition = int32(partition)
	return c.request(ctx, s, uint32(max(partition, 0)), req)
}

// Write applies a change to an object.
func (c *Client) Write(ctx context.Context, t odgm.Target, change object.Change, opt odgm.WriteOptions) (odgm.Written, error) {
	return c.write(ctx, t, &message.Write{
		Puts: entriesOf(change.Puts), Deletes: change.Deletes, Triggers: change.Triggers, Expect: expectOf(&change.Expect), Life: change.Expect.Life, Merge: change.Merge,
		NoCreate: change.NoCreate, Chain: opt.Chain.String(), Depth: opt.Depth, Presence: presenceOf(change.Presence), Via: opt.Via, Client: opt.Client,
		Hops: opt.Hops, DeletedAt: change.DeletedAt,
	})
}

// Delete deletes an object. It fails if version is not nil, as gRPC has no conditional deletion.
func (c *Client) Delete(ctx context.Context, t odgm.Target, e object.Expect, opt odgm.WriteOptions) (odgm.Written, error) {
	return c.write(ctx, t, &message.Write{DeleteObject: true, Expect: expectOf(&e), Life: e.Life, Chain: opt.Chain.String(), Depth: opt.Depth, Hops: opt.Hops, Client: opt.Client})
}

func (c *Client) write(ctx context.Context, t odgm.Target, w *message.Write) (odgm.Written, error) {
	res, ref, err := c.askAbout(ctx, t, &message.Request{Write: w})
	if err != nil {
		return odgm.Written{}, err
	}
	done := res.GetWritten()
	return odgm.Written{
		Ref: ref, Version: done.GetVersion(), Created: done.GetCreated(), Existed: done.GetExisted(), Deleted: int(done.GetDeleted()),
		Life: done.GetLife(),
	}, nil
}

// Invoke runs a method or function and returns its result.
func (c *Client) Invoke(ctx context.Context, k call.Call, t odgm.Target) (call.Answer, error) {
	res, err := c.invoke(ctx, &k, t, false)
	return answer(res.GetAnswer()), err
}

// InvokeAsync accepts a call to run it later.
func (c *Client) InvokeAsync(ctx context.Context, k call.Call, t odgm.Target) (*record.Invocation, error) {
	odgm.IdentifyCall(&k)
	res, err := c.invoke(ctx, &k, t, true)
	return res.GetInvocation(), err
}

// invoke sends a call. It does not check the target, because only the grid can return the right
// error: a stateless function needs no target.
func (c *Client) invoke(ctx context.Context, k *call.Call, t odgm.Target, async bool) (*message.Response, error) {
	s, err := c.served(t.Class)
	if err != nil {
		return nil, err
	}
	m := &message.Invoke{
		Id: k.ID, Method: k.Method, Payload: k.Payload, ContentType: []byte(k.ContentType), Options: k.Options, IdempotencyKey: k.IdempotencyKey,
		Chain: k.Chain.String(), Depth: k.Depth, Async: async, Delay: int64(k.Delay), Client: k.Client, Subject: k.Subject, Issuer: k.Issuer,
		Rule: k.Rule, Hops: k.Hops,
	}
	if k.Bulk != nil {
		m.Where, m.Every = &k.Bulk.Where, int64(k.Bulk.Every)
	}
	if k.Request != nil && s.spec.Methods[k.Method].Stateless {
		m.Http, m.Header = true, headerOf(call.PackRequest(k.Request))
	}
	partition := uint32(max(t.Partition, 0))
	if ref, err := s.spec.Locate(t); err == nil {
		partition = ref.Partition
	}
	return c.request(ctx, s, partition, &message.Request{Partition: int32(t.Partition), Object: t.ID, Invoke: m})
}

// Invocation returns an asynchronous call.
func (c *Client) Invocation(ctx context.Context, class string, partition int, id string, wait bool) (*record.Invocation, error) {
	res, err := c.askPart(ctx, class, partition, &message.Request{Invocation: &message.Invocation{Id: id, Wait: wait}})
	return res.GetInvocation(), err
}

// Cancel cancels an asynchronous call.
func (c *Client) Cancel(ctx context.Context, class string, partition int, id string) (*record.Invocation, error) {
	res, err := c.askPart(ctx, class, partition, &message.Request{Invocation: &message.Invocation{Id: id, Cancel: true}})
	return res.GetInvocation(), err
}

// Bulks returns the bulk calls of a class.
func (c *Client) Bulks(ctx context.Context, class string) ([]*record.Invocation, error) {
	res, err := c.askPart(ctx, class, odgm.AnyPartition, &message.Request{Bulks: true})
	return res.GetBulkCalls(), err
}

// BulkCalls returns calls that a bulk call has made.
func (c *Client) BulkCalls(ctx context.Context, class, bulk string, state record.InvocationState, cursor string, limit int) ([]*record.Invocation, string, error) {
	res, err := c.askPart(ctx, class, odgm.AnyPartition, &message.Request{BulkCalls: &message.BulkCalls{Id: bulk, State: state, Cursor: cursor, Limit: int32(limit)}})
	return res.GetBulkCalls(), res.GetNextCall(), err
}

// CallStats returns the statistics of the methods of a class that have been called, sorted by name.
func (c *Client) CallStats(ctx context.Context, class string) ([]call.Stats, error) {
	res, err := c.askPart(ctx, class, odgm.AnyPartition, &message.Request{CallStats: true})
	all := make([]call.Stats, 0, len(res.GetCallStats()))
	for _, s := range res.GetCallStats() {
		all = append(all, call.Stats{
			Method: s.GetMethod(), Calls: s.GetCalls(), Failures: s.GetFailures(), Running: int(s.GetRunning()), Median: time.Duration(s.GetMedian()), P95: time.Duration(s.GetP95()),
		})
	}
	return all, err
}

// PendingCalls returns asynchronous calls of an object or a class that have not ended.
func (c *Client) PendingCalls(ctx context.Context, t odgm.Target, cursor string, limit int) ([]*record.Invocation, string, error) {
	req := &message.Request{PendingCalls: &message.Page{Cursor: []byte(cursor), Limit: int32(limit)}}
	if t.ID == "" {
		res, err := c.askPart(ctx, t.Class, t.Partition, req)
		return res.GetPendingCalls(), res.GetNextCall(), err
	}
	res, _, err := c.askAbout(ctx, t, req)
	return res.GetPendingCalls(), res.GetNextCall(), err
}

// Timers returns the timers of an object, or the schedules of a class.
func (c *Client) Timers(ctx context.Context, t odgm.Target, name string) ([]*record.NamedTimer, error) {
	if t.ID == "" {
		res, err := c.askPart(ctx, t.Class, odgm.AnyPartition, &message.Request{Timers: &name})
		return res.GetTimers(), err
	}
	res, _, err := c.askAbout(ctx, t, &message.Request{Timers: &name})
	return res.GetTimers(), err
}

// SetTimer sets or cancels a timer of an object.
func (c *Client) SetTimer(ctx context.Context, t odgm.Target, set function.Timer, opt odgm.WriteOptions) (*record.NamedTimer, bool, error) {
	res, _, err := c.askAbout(ctx, t, &message.Request{SetTimer: &message.SetTimer{
		Name: set.Name, In: set.In, At: set.At, Cron: set.Cron, Zone: set.Zone, CatchUp: set.CatchUp, Method: set.Method, Payload: set.Payload,
		ContentType: set.ContentType, Chain: opt.Chain.String(), Depth: opt.Depth,
	}})
	if err != nil || len(res.GetTimers()) == 0 {
		return nil, false, err
	}
	return res.GetTimers()[0], res.GetTimerExisted(), nil
}

// DeadLetters returns events that could not be delivered.
func (c *Client) DeadLetters(ctx context.Context, class string, partition int, after uint64, limit int) ([]*record.Event, error) {
	res, err := c.askPart(ctx, class, partition, &message.Request{DeadLetters: &message.Letters{After: after, Limit: int32(limit)}})
	return res.GetLetters(), err
}

// Replay sends dead letters again or deletes them.
func (c *Client) Replay(ctx context.Context, class string, partition int, seqs []uint64, all, drop bool) (int, error) {
	res, err := c.askPart(ctx, class, partition, &message.Request{Replay: &message.Replay{Seqs: seqs, All: all, Drop: drop}})
	return int(res.GetReplayed()), err
}

// Dispatch calls the methods that subscribe to the type of an event, in the classes of all grids.
func (c *Client) Dispatch(ctx context.Context, ev changes.Event, to odgm.Subscribers) (odgm.Dispatched, error) {
	t := c.table.Load()
	m, err := eventOf(&ev)
	if err != nil {
		return odgm.Dispatched{}, err
	}
	m.Class, m.Source = to.Class, to.Source
	var done odgm.Dispatched
	var mu sync.Mutex // guards done
	var asking sync.WaitGroup
	asked := map[string]bool{}
	for i := range t.specs {
		s := t.classes[t.specs[i].Name]
		if !s.spec.Subscribes(ev, to) || s.node != "" && asked[s.node] {
			continue
		}
		asked[s.node] = true
		asking.Go(func() {
			calls := c.dispatchTo(ctx, s, m)
			mu.Lock()
			defer mu.Unlock()
			done.Calls = append(done.Calls, calls...)
		})
	}
	asking.Wait()
	slices.SortStableFunc(done.Calls, func(a, b odgm.DispatchedCall) int { return strings.Compare(a.Class, b.Class) })
	if len(done.Calls) == 0 {
		if err := c.Ready(); err != nil {
			return done, err
		}
		if to.Class != "" && t.classes[to.Class] == nil {
			if err := c.unknown(to.Class, t); fault.CodeOf(err) == fault.Unavailable {
				return done, err // it may subscribe to the event
			}
		}
		return done, odgm.NoSubscription(ev)
	}
	return done, done.Failure()
}

// dispatchTo has the grid of a class call the methods that subscribe to an event.
func (c *Client) dispatchTo(ctx context.Context, s *served, m *message.Dispatch) (calls []odgm.DispatchedCall) {
	res, err := c.request(ctx, s, 0, &message.Request{Dispatch: m})
	for _, k := range res.GetDispatched().GetCalls() {
		calls = append(calls, odgm.DispatchedCall{Class: k.GetClass(), Object: k.GetObject(), Method: k.GetMethod(), Err: faultOf(k.GetFailure())})
	}
	if len(calls) == 0 && err != nil && fault.CodeOf(err) != fault.NoSubscription {
		calls = append(calls, odgm.DispatchedCall{Class: s.spec.Name, Err: err})
	}
	return calls
}

// Stats returns the statistics of all partitions of all grids, sorted by class and partition.
func (c *Client) Stats(ctx context.Context) ([]odgm.ShardStats, error) {
	if err := c.Ready(); err != nil {
		return nil, err
	}
	var all []odgm.ShardStats
	asked := map[string]bool{}
	for _, s := range c.table.Load().classes {
		if s.node == "" || asked[s.node] {
			continue
		}
		asked[s.node] = true
		res, err := c.ask(ctx, s, 0, &message.Request{Stats: true})
		if err != nil {
			return nil, err
		}
		for _, p := range res.GetShards() {
			all = append(all, odgm.ShardStats{
				Class: p.GetClass(), Partition: p.GetPartition(), Objects: p.GetObjects(), Outbox: p.GetOutbox(), DeadLetters: p.GetDeadLetters(),
				Bytes: p.GetBytes(),
			})
		}
	}
	slices.SortFunc(all, func(a, b odgm.ShardStats) int {
		if by := strings.Compare(a.Class, b.Class); by != 0 {
			return by
		}
		return int(a.Partition) - int(b.Partition)
	})
	return all, nil
}

// eventOf returns an event with its data beside it, which JSON would not keep byte for byte.
func eventOf(ev *changes.Event) (*message.Dispatch, error) {
	text, err := json.Marshal(ev.Attributes())
	if err != nil {
		return nil, fault.Wrap(fault.InvalidArgument, err, "event %s", ev.ID)
	}
	return &message.Dispatch{Event: text, Data: ev.Data, HasData: ev.Data != nil}, nil
}

// event is the inverse of eventOf.
func event(m *message.Dispatch) (changes.Event, error) {
	ev, err := eventing.ReadJSON(m.GetEvent())
	if m.GetHasData() {
		ev.Data = append([]byte{}, m.GetData()...)
	}
	return ev, err
}
