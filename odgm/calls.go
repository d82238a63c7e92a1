package odgm

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/odgm/invoke"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Invoke runs a method of the object t, or a stateless function of the class if t has no id, and
// returns its result.
func (g *Grid) Invoke(ctx context.Context, c call.Call, t Target) (call.Answer, error) {
	return g.invoke(ctx, c, t, nil)
}

// invoke runs a call that the platform itself makes for an origin, or a call from outside if from
// is nil.
func (g *Grid) invoke(ctx context.Context, c call.Call, t Target, from *origin) (call.Answer, error) {
	by, _ := c.Chain.Caller()
	forEvent := from != nil || invoke.ByPlatform(by)
	p, m, err := g.prepare(&c, t, from)
	if err != nil {
		return call.Answer{}, err
	}
	if m.Device {
		return g.callDevice(ctx, p, m, c, forEvent)
	}
	return g.executor.Invoke(ctx, p.shard, m, c)
}

// InvokeAsync accepts a call to run it later. When it returns, the call is on disk: it runs at
// least once and takes effect once.
func (g *Grid) InvokeAsync(ctx context.Context, c call.Call, t Target) (*record.Invocation, error) {
	IdentifyCall(&c)
	if c.Bulk != nil {
		return g.submitBulk(ctx, c, t)
	}
	p, _, err := g.prepare(&c, t, nil)
	if err != nil {
		return nil, err
	}
	return p.async.Submit(ctx, c)
}

// CallStats returns the statistics of the methods of a class that have been called, sorted by name.
func (g *Grid) CallStats(_ context.Context, class string) ([]call.Stats, error) {
	if _, err := g.class(class); err != nil {
		return nil, err
	}
	return g.executor.Stats(class), nil
}

// prepare returns the partition and the method of a call, checks that the caller may call it, and
// sets the call's id and object.
func (g *Grid) prepare(c *call.Call, t Target, from *origin) (*partition, call.Method, error) {
	cls, err := g.class(t.Class)
	if err != nil {
		return nil, call.Method{}, err
	}
	m, err := cls.method(c.Method)
	if err == nil {
		err = g.admit(cls.spec.Load(), c, from)
	}
	if err != nil {
		return nil, call.Method{}, err
	}
	if m.Stateless {
		t.ID = "" // a stateless function has no object, whatever id the path contains
	} else if t.ID == "" {
		return nil, m, fault.New(fault.InvalidArgument,
			"%s of class %s is a method of objects: specify the object, as in /api/class/%s/_/objects/{id}/invokes/%s", m.Name, t.Class, t.Class, m.Name)
	}
	p, err := g.place(cls, c, t)
	if err == nil && cls.spec.Load().Engine != backend.Memory {
		err = g.canCommit(p, m, c.Method) // before the function runs in vain
	}
	if err == nil && c.ID == "" {
		c.ID = callID(c)
	}
	return p, m, err
}

// canCommit returns an error if the end of a call has to be committed, and the partition refuses
// commits.
func (g *Grid) canCommit(p *partition, m call.Method, name string) error {
	if (m.ReadOnly || m.Stateless) && !p.shard.Wants("", name, oprc.EventType_EVENT_TYPE_FUNC_COMPLETE) {
		return nil
	}
	if err := p.shard.Err(); err != nil {
		return err
	}
	return g.room.check()
}

// place returns the partition that runs a call, and sets the call's object.
func (g *Grid) place(cls *class, c *call.Call, t Target) (p *partition, err error) {
	if t.ID != "" {
		p, c.Ref, err = g.locate(t)
		return p, err
	}
	p, err = cls.partition(max(t.Partition, 0))
	if err == nil {
		c.Ref = object.Ref{Class: t.Class, Partition: p.number}
	}
	return p, err
}

// callID returns the id of a call. A call that is repeated with its idempotency key keeps its id,
// so that everything the function derives from it (keys of nested calls, ids of events) stays the
// same.
func callID(c *call.Call) string {
	if c.IdempotencyKey == "" {
		return rand.Text()
	}
	sum := sha256.Sum256([]byte(c.Ref.String() + "\x00" + c.Method + "\x00" + c.IdempotencyKey))
	return hex.EncodeToString(sum[:16])
}

// Invocation returns an asynchronous call by its id. With wait it returns the call once it has
// finished, or in its current state when ctx is done. With AnyPartition the id determines the
// partition.
func (g *Grid) Invocation(ctx context.Context, name string, number int, id string, wait bool) (*record.Invocation, error) {
	c, p, err := g.invocationPartition(name, number, id)
	if err != nil {
		return nil, err
	}
	var inv *record.Invocation
	if wait {
		inv, err = p.async.Await(ctx, id)
	}
	if wait && ctx.Err() != nil {
		ctx, wait = context.WithoutCancel(ctx), false
	}
	if !wait {
		inv, err = p.shard.Invocation(ctx, id)
	}
	if err != nil {
		return nil, err
	}
	return inv, c.tally(ctx, inv)
}

// Cancel cancels an asynchronous call if it has not finished, so that it has no effect, and returns
// its resulting state.
func (g *Grid) Cancel(ctx context.Context, name string, number int, id string) (*record.Invocation, error) {
	c, p, err := g.invocationPartition(name, number, id)
	if err != nil {
		return nil, err
	}
	inv, err := p.async.Cancel(ctx, id)
	if err == nil && inv.GetBulk() != nil {
		err = c.cancelBulk(ctx, id)
	}
	if err != nil {
		return nil, err
	}
	return inv, c.tally(ctx, inv)
}

// PendingCalls returns asynchronous calls that have not ended: those that run, that wait for earlier
// ones, that are delayed, or that wait for the answer of a device. They are those of an object or, if
// t has no id, of a class or of one of its partitions. They are in the order of their ids, without
// their input. Next is the cursor of the next page, which is empty if there is none. A page can have
// fewer calls than the limit.
func (g *Grid) PendingCalls(ctx context.Context, t Target, cursor string, limit int) (calls []*record.Invocation, next string, err error) {
	read := func(p *partition, last string, limit int) ([]*record.Invocation, string, error) {
		calls, next, err := p.shard.PendingCalls(ctx, t.ID, last, limit)
		for _, inv := range calls {
			inv.Running = p.async.Runs(inv.GetId())
		}
		return calls, next, err
	}
	if t.ID != "" {
		p, ref, err := g.locate(t)
		if err != nil {
			return nil, "", err
		}
		t.ID = ref.ID
		return read(p, cursor, object.Page{Limit: limit}.Rows())
	}
	c, err := g.class(t.Class)
	if err != nil {
		return nil, "", err
	}
	first, end := 0, len(c.partitions)
	if t.Partition != AnyPartition {
		if _, err := c.partition(t.Partition); err != nil {
			return nil, "", err
		}
		first, end = t.Partition, t.Partition+1
	}
	calls, next, err = c.eachPartition(first, end, cursor, limit, read)
	for _, inv := range calls {
		if err := c.tally(ctx, inv); err != nil {
			return nil, "", err
		}
	}
	return calls, next, err
}

// invocationPartition returns the partition of an invocation. Ids that the platform generates begin
// with the partition's number and a dot.
func (g *Grid) invocationPartition(name string, number int, id string) (*class, *partition, error) {
	c, err := g.class(name)
	if err != nil {
		return nil, nil, err
	}
	if number == AnyPartition {
		text, _, _ := strings.Cut(id, ".")
		if number, err = strconv.Atoi(text); err != nil {
			return nil, nil, fault.New(fault.InvalidArgument, "invocation %q: its id does not begin with a partition; specify the partition instead of _", id)
		}
	}
	p, err := c.partition(number)
	return c, p, err
}
