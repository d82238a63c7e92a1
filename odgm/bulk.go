package odgm

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

const (
	// bulkPending is the number of calls up to which a bulk call fills the queues, so that the
	// calls of others do not wait long.
	bulkPending = 1000
	// bulkPage is the maximum number of objects that a bulk call reads at a time. It calls those of
	// a second, if they are fewer, in parts of bulkSlice.
	bulkPage  = 100
	bulkSlice = 100 * time.Millisecond
	// bulkPoll is the time between looks at the calls that have not ended.
	bulkPoll = 50 * time.Millisecond
)

// submitBulk accepts a call of a method of all objects that match a condition. It refuses
// conditions that no query can answer.
func (g *Grid) submitBulk(ctx context.Context, c call.Call, t Target) (*record.Invocation, error) {
	cls, err := g.class(t.Class)
	if err != nil {
		return nil, err
	}
	m, err := cls.method(c.Method)
	if err == nil {
		err = g.admit(cls.spec.Load(), &c, nil)
	}
	switch {
	case err != nil:
		return nil, err
	case m.Stateless:
		return nil, fault.New(fault.InvalidArgument, "%s of class %s is a stateless function: it has no objects, so it cannot be called where a condition holds", m.Name, t.Class)
	case t.Partition != AnyPartition:
		return nil, fault.New(fault.InvalidArgument, "partition %d: a condition selects objects of all partitions; specify _", t.Partition)
	case strings.TrimSpace(c.Bulk.Where) == "":
		return nil, fault.New(fault.InvalidArgument, "the condition is empty; true selects all objects")
	}
	bulk := *c.Bulk
	if bulk.Total, err = g.countMatches(ctx, t.Class, bulk.Where); err != nil {
		return nil, err
	}
	c.Bulk, c.Ref = &bulk, object.Ref{Class: t.Class}
	p, err := cls.partition(0)
	if err == nil {
		err = g.canCommit(p, m, c.Method)
	}
	if err != nil {
		return nil, err
	}
	inv, err := p.async.Submit(ctx, c)
	if err != nil {
		return nil, err
	}
	return inv, cls.tally(ctx, inv)
}

func (g *Grid) countMatches(ctx context.Context, class, where string) (n uint64, err error) {
	groups, err := g.Summarise(ctx, class, AnyPartition, Summary{Where: where, Functions: []Function{{Name: "count"}}})
	if err != nil {
		return 0, err
	}
	return n, json.Unmarshal(groups[0].Results[0], &n)
}

// tally sets the numbers of the calls that a bulk call has made. It does nothing for other calls.
func (c *class) tally(ctx context.Context, inv *record.Invocation) error {
	if inv.GetBulk() == nil {
		return nil
	}
	sum := &record.Tally{}
	for _, p := range c.partitions {
		t, err := p.shard.Tally(ctx, inv.GetId())
		if err != nil {
			return err
		}
		sum.Made += t.GetMade()
		sum.Succeeded += t.GetSucceeded()
		sum.Failed += t.GetFailed()
		sum.Cancelled += t.GetCancelled()
	}
	inv.Bulk.Calls = sum
	return nil
}

// maxBulks is the maximum number of bulk calls that Bulks returns.
const maxBulks = 1000

// Bulks returns the bulk calls of a class that run, and those whose results are kept, the newest
// first.
func (g *Grid) Bulks(ctx context.Context, name string) ([]*record.Invocation, error) {
	c, err := g.class(name)
	if err != nil {
		return nil, err
	}
	p, err := c.partition(0)
	if err != nil {
		return nil, err
	}
	all, err := p.shard.Bulks(ctx)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b *record.Invocation) int { return cmp.Compare(b.GetCreated(), a.GetCreated()) })
	all = all[:min(len(all), maxBulks)]
	for _, inv := range all {
		if err := c.tally(ctx, inv); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// BulkCalls returns calls that a bulk call has made, and the cursor of the next page, which is
// empty if there is none. With a state, it returns only calls in that state. A page can have fewer
// calls than the limit.
func (g *Grid) BulkCalls(ctx context.Context, name, bulk string, state record.InvocationState, cursor string, limit int) ([]*record.Invocation, string, error) {
	c, err := g.class(name)
	if err != nil {
		return nil, "", err
	}
	if _, err := g.Invocation(ctx, name, AnyPartition, bulk, false); err != nil {
		return nil, "", err
	}
	return c.eachPartition(0, len(c.partitions), cursor, limit, func(p *partition, last string, limit int) ([]*record.Invocation, string, error) {
		return p.shard.BulkCalls(ctx, bulk, last, state, limit)
	})
}

// eachPartition returns a page of the calls that read returns for some partitions, one after the
// other. Its cursors have the number of a partition, a dot, and the cursor of read.
func (c *class) eachPartition(
	first, end int, cursor string, limit int, read func(p *partition, cursor string, limit int) ([]*record.Invocation, string, error),
) (all []*record.Invocation, next string, err error) {
	number, last := first, ""
	if cursor != "" {
		text, rest, _ := strings.Cut(cursor, ".")
		if number, err = strconv.Atoi(text); err != nil || number < first || number >= end {
			return nil, "", fault.New(fault.InvalidArgument, "cursor %.40q is invalid; start again without it", cursor)
		}
		last = rest
	}
	limit = object.Page{Limit: limit}.Rows()
	for ; number < end; number++ {
		calls, next, err := read(c.partitions[number], last, limit-len(all))
		if err != nil {
			return nil, "", err
		}
		all = append(all, calls...)
		if next != "" {
			return all, strconv.Itoa(number) + "." + next, nil
		}
		last = ""
		if len(all) == limit && number+1 < end {
			return all, strconv.Itoa(number+1) + ".", nil
		}
	}
	return all, "", nil
}

// cancelBulk cancels the calls of a bulk call that have not ended.
func (c *class) cancelBulk(ctx context.Context, bulk string) error {
	for _, p := range c.partitions {
		last := ""
		for more := true; more; more = last != "" {
			calls, next, err := p.shard.BulkCalls(ctx, bulk, last, record.InvocationState_INVOCATION_STATE_PENDING, bulkPending)
			if err != nil {
				return err
			}
			for _, inv := range calls {
				if _, err := p.async.Cancel(ctx, inv.GetId()); err != nil {
					return err
				}
			}
			last = next
		}
	}
	return nil
}

// runBulk makes the calls of a bulk call, and ends it when they have ended. After an interruption
// it goes on where it was. A transient error has the code Busy.
func (g *Grid) runBulk(ctx context.Context, p *partition, inv *record.Invocation) (ended int, err error) {
	c, err := g.class(p.class)
	if err != nil { // it is being deployed
		return 0, fault.Wrap(fault.Busy, err, "the bulk call goes on later")
	}
	err = g.makeCalls(ctx, c, p, inv)
	if err == nil {
		err = c.awaitBulk(ctx, inv, 0)
	}
	if ctx.Err() != nil {
		ctx = context.WithoutCancel(ctx)
		now, err := p.shard.Invocation(ctx, inv.GetId())
		if err != nil || now.GetState() == record.InvocationState_INVOCATION_STATE_PENDING {
			return 0, nil // the partition is being closed
		}
		return 0, c.cancelBulk(ctx, inv.GetId()) // the calls that were made since then
	}
	end := &record.Advance{Invocation: inv.GetId(), Cursor: inv.GetBulk().GetCursor(), Complete: inv.GetBulk().GetComplete()}
	switch code := fault.CodeOf(err); {
	case err == nil:
		end.Outcome, err = outcomeOf(inv.GetBulk().GetCalls())
	case code == fault.Busy || code == fault.Unavailable || code == fault.DeadlineExceeded || code == fault.Internal:
		return 0, fault.Wrap(fault.Busy, err, "the bulk call goes on later")
	default:
		end.Outcome, err = &record.Outcome{Failure: &record.Failure{Code: string(code), Message: err.Error()}}, nil
	}
	if err != nil {
		return 0, err
	}
	result, err := p.shard.Do(ctx, &record.Command{Body: &record.Command_Advance{Advance: end}})
	if err != nil {
		return 0, fault.Wrap(fault.Busy, err, "the bulk call ends later")
	}
	return result.Count, nil
}

// outcomeOf returns the result of a bulk call whose calls have ended. It has failed if one of them
// did not succeed.
func outcomeOf(t *record.Tally) (*record.Outcome, error) {
	if failed := t.GetFailed() + t.GetCancelled(); failed > 0 {
		return &record.Outcome{Failure: &record.Failure{
			Code: string(fault.FunctionError), Message: fmt.Sprintf("%d of %d calls did not succeed", failed, t.GetMade()),
		}}, nil
	}
	payload, err := json.Marshal(map[string]uint64{"succeeded": t.GetSucceeded()})
	return &record.Outcome{Payload: payload, ContentType: "application/json"}, err
}

// awaitBulk waits until at most some calls of a bulk call have not ended.
func (c *class) awaitBulk(ctx context.Context, inv *record.Invocation, most uint64) error {
	for {
		if err := c.tally(ctx, inv); err != nil || shard.Pending(inv.GetBulk().GetCalls()) <= most {
			return err
		}
		if err := pause(ctx, bulkPoll); err != nil {
			return err
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// makeCalls makes a call for each object that matches, page by page. Objects that match when their
// page is read are called.
func (g *Grid) makeCalls(ctx context.Context, c *class, p *partition, inv *record.Invocation) error {
	bulk := inv.GetBulk()
	every := time.Duration(bulk.GetEvery())
	page, slice := bulkPage, bulkPage
	if every > 0 {
		page, slice = int(min(max(time.Second/every, 1), bulkPage)), int(min(max(bulkSlice/every, 1), bulkPage))
	}
	for next := time.Now(); !bulk.GetComplete(); {
		if err := c.awaitBulk(ctx, inv, bulkPending-uint64(page)); err != nil {
			return err
		}
		if err := pause(ctx, time.Until(next)); err != nil { // what is read before may not match any longer
			return err
		}
		found, cursor, err := g.Query(ctx, p.class, AnyPartition, Query{Where: bulk.GetWhere(), Cursor: bulk.GetCursor(), Limit: page})
		if err != nil {
			return err
		}
		for some := range slices.Chunk(found, slice) {
			if err := pause(ctx, time.Until(next)); err != nil {
				return err
			}
			if err := g.callAll(ctx, c, inv, some); err != nil {
				return err
			}
			next = next.Add(time.Duration(len(some)) * every)
			if late := time.Now(); next.Before(late) { // what was missed is not made up for
				next = late
			}
		}
		bulk.Cursor, bulk.Complete = cursor, cursor == nil
		advance := &record.Advance{Invocation: inv.GetId(), Cursor: cursor, Complete: bulk.GetComplete()}
		if _, err := p.shard.Do(ctx, &record.Command{Body: &record.Command_Advance{Advance: advance}}); err != nil {
			return err
		}
	}
	return nil
}

// callAll makes the calls for some objects at the same time, so that they share commits.
func (g *Grid) callAll(ctx context.Context, c *class, inv *record.Invocation, objects []object.Object) error {
	errs := make([]error, len(objects))
	var calling sync.WaitGroup
	for i := range objects {
		calling.Go(func() {
			o := &objects[i]
			p, err := c.partition(int(o.Partition))
			if err == nil {
				_, err = p.async.Submit(ctx, call.Call{
					Ref: object.Ref{Class: p.class, Partition: p.number, ID: o.ID}, Method: inv.GetMethod(), Payload: inv.GetPayload(), ContentType: inv.GetContentType(),
					Options: inv.GetOptions(), Invocation: shard.BulkCallID(inv.GetId(), p.number, o.ID), Unique: inv.GetUnique(), Group: inv.GetId(), Caller: inv.GetCaller(), Client: inv.GetClient(), Depth: inv.GetDepth(),
					Subject: inv.GetSubject(), Issuer: inv.GetIssuer(), Rule: inv.GetRule(), Hops: inv.GetHops(),
				})
			}
			errs[i] = err
		})
	}
	calling.Wait()
	return cmp.Or(errs...)
}
