package dev

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/gateway"
	"github.com/hpcclab/oaas-go/gateway/rpc"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/endpoint"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// The methods of this file are those of odgm.Grid, for gateway, gRPC and Zenoh.
var (
	_ gateway.Grid  = (*grid)(nil)
	_ rpc.Grid      = (*grid)(nil)
	_ endpoint.Grid = (*grid)(nil)
)

// always is for requests that change nothing, or that the next grid recognizes.
func always(*term, error) bool { return true }

// unapplied is for requests that must not be repeated once they are applied.
func unapplied(_ *term, err error) bool { return errors.Is(err, engine.ErrAway) }

func (g *grid) Get(ctx context.Context, t odgm.Target, sel object.Selector) (o object.Object, ref object.Ref, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		o, ref, err = now.Get(ctx, t, sel)
		return err
	})
	return o, ref, err
}

func (g *grid) Entry(ctx context.Context, t odgm.Target, key string) (e object.Entry, m object.Meta, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		e, m, err = now.Entry(ctx, t, key)
		return err
	})
	return e, m, err
}

// write has the grid make a write. If it is repeated, the next grid recognizes it.
func (g *grid) write(ctx context.Context, opt odgm.WriteOptions, fn func(context.Context, *odgm.Grid, odgm.WriteOptions) error) (err error) {
	if g.nodes != nil {
		opt.Request = g.writes.Begin()
		defer func() { g.writes.End(opt.Request, err) }()
	}
	return g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		err := fn(ctx, now, opt)
		opt.Repeated = true
		return err
	})
}

func (g *grid) Write(ctx context.Context, t odgm.Target, change object.Change, opt odgm.WriteOptions) (w odgm.Written, err error) {
	err = g.write(ctx, opt, func(ctx context.Context, now *odgm.Grid, opt odgm.WriteOptions) error {
		w, err = now.Write(ctx, t, change, opt)
		return err
	})
	return w, err
}

func (g *grid) Delete(ctx context.Context, t odgm.Target, expect object.Expect, opt odgm.WriteOptions) (w odgm.Written, err error) {
	err = g.write(ctx, opt, func(ctx context.Context, now *odgm.Grid, opt odgm.WriteOptions) error {
		w, err = now.Delete(ctx, t, expect, opt)
		return err
	})
	return w, err
}

func (g *grid) ListObjects(ctx context.Context, class string, partition int, page object.Page) (list []object.Meta, next []byte, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		list, next, err = now.ListObjects(ctx, class, partition, page)
		return err
	})
	return list, next, err
}

func (g *grid) ListEntries(ctx context.Context, t odgm.Target, page object.Page) (list []object.Entry, m object.Meta, next []byte, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		list, m, next, err = now.ListEntries(ctx, t, page)
		return err
	})
	return list, m, next, err
}

func (g *grid) Query(ctx context.Context, class string, partition int, q odgm.Query) (found []object.Object, next []byte, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		found, next, err = now.Query(ctx, class, partition, q)
		return err
	})
	return found, next, err
}

func (g *grid) Summarise(ctx context.Context, class string, partition int, s odgm.Summary) (groups []odgm.Group, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		groups, err = now.Summarise(ctx, class, partition, s)
		return err
	})
	return groups, err
}

func (g *grid) Indexes(ctx context.Context, class string) (list []odgm.IndexState, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		list, err = now.Indexes(ctx, class)
		return err
	})
	return list, err
}

// reachedFunction is the key of a flag in the context of a call, which is set when its function
// gets it.
type reachedFunction struct{}

// callAgain returns a context for a call, and whether it may be repeated: if its function has not
// got it, changes nothing, or has an idempotency key.
func callAgain(ctx context.Context, c *call.Call, target odgm.Target) (context.Context, func(*term, error) bool) {
	reached := &atomic.Bool{}
	return context.WithValue(ctx, reachedFunction{}, reached), func(t *term, _ error) bool {
		if !reached.Load() {
			return true
		}
		spec, _ := classOf(t, target.Class)
		m := spec.Methods[c.Method]
		return m.ReadOnly || c.IdempotencyKey != "" && !m.Stateless
	}
}

func (g *grid) Invoke(ctx context.Context, c call.Call, t odgm.Target) (answer call.Answer, err error) {
	again := always
	if g.nodes != nil {
		ctx, again = callAgain(ctx, &c, t)
	}
	err = g.do(ctx, again, func(ctx context.Context, now *odgm.Grid) error {
		answer, err = now.Invoke(ctx, c, t)
		return err
	})
	return answer, err
}

func (g *grid) InvokeAsync(ctx context.Context, c call.Call, t odgm.Target) (inv *record.Invocation, err error) {
	odgm.IdentifyCall(&c)
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		inv, err = now.InvokeAsync(ctx, c, t)
		return err
	})
	return inv, err
}

func (g *grid) Invocation(ctx context.Context, class string, partition int, id string, wait bool) (inv *record.Invocation, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		inv, err = now.Invocation(ctx, class, partition, id, wait)
		return err
	})
	return inv, err
}

func (g *grid) Cancel(ctx context.Context, class string, partition int, id string) (inv *record.Invocation, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		inv, err = now.Cancel(ctx, class, partition, id)
		return err
	})
	return inv, err
}

func (g *grid) Bulks(ctx context.Context, class string) (list []*record.Invocation, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		list, err = now.Bulks(ctx, class)
		return err
	})
	return list, err
}

func (g *grid) CallStats(ctx context.Context, class string) (list []call.Stats, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		list, err = now.CallStats(ctx, class)
		return err
	})
	return list, err
}

func (g *grid) BulkCalls(ctx context.Context, class, bulk string, state record.InvocationState, cursor string, limit int) (list []*record.Invocation, next string, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		list, next, err = now.BulkCalls(ctx, class, bulk, state, cursor, limit)
		return err
	})
	return list, next, err
}

func (g *grid) PendingCalls(ctx context.Context, t odgm.Target, cursor string, limit int) (list []*record.Invocation, next string, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		list, next, err = now.PendingCalls(ctx, t, cursor, limit)
		return err
	})
	return list, next, err
}

func (g *grid) Timers(ctx context.Context, t odgm.Target, name string) (list []*record.NamedTimer, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		list, err = now.Timers(ctx, t, name)
		return err
	})
	return list, err
}

func (g *grid) SetTimer(ctx context.Context, t odgm.Target, timer function.Timer, opt odgm.WriteOptions) (set *record.NamedTimer, existed bool, err error) {
	err = g.write(ctx, opt, func(ctx context.Context, now *odgm.Grid, opt odgm.WriteOptions) error {
		set, existed, err = now.SetTimer(ctx, t, timer, opt)
		return err
	})
	return set, existed, err
}

func (g *grid) Dispatch(ctx context.Context, ev event.Event, to odgm.Subscribers) (done odgm.Dispatched, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		done, err = now.Dispatch(ctx, ev, to)
		return err
	})
	return done, err
}

func (g *grid) DeadLetters(ctx context.Context, class string, partition int, after uint64, limit int) (list []*record.Event, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		list, err = now.DeadLetters(ctx, class, partition, after, limit)
		return err
	})
	return list, err
}

func (g *grid) Replay(ctx context.Context, class string, partition int, seqs []uint64, all, drop bool) (n int, err error) {
	err = g.do(ctx, unapplied, func(ctx context.Context, now *odgm.Grid) error {
		n, err = now.Replay(ctx, class, partition, seqs, all, drop)
		return err
	})
	return n, err
}

func (g *grid) Stats(ctx context.Context) (list []odgm.ShardStats, err error) {
	err = g.do(ctx, always, func(ctx context.Context, now *odgm.Grid) error {
		list, err = now.Stats(ctx)
		return err
	})
	return list, err
}

// Subscribe does not wait for a node that leads, as a deployment may need it.
func (g *grid) Subscribe(ctx context.Context, filter odgm.StreamFilter, from odgm.Position) (*odgm.Stream, error) {
	t := g.now.Load()
	if t == nil {
		return nil, fault.New(fault.Unavailable, "no node leads")
	}
	return t.Subscribe(ctx, filter, from)
}

// Live waits for no node either.
func (g *grid) Live(ctx context.Context, filter odgm.StreamFilter, where string, from odgm.Position) (*odgm.Live, error) {
	t := g.now.Load()
	if t == nil {
		return nil, fault.New(fault.Unavailable, "no node leads")
	}
	return t.Live(ctx, filter, where, from)
}

// Classes also returns the classes while no node leads; the same holds for Class and Resolve.
func (g *grid) Classes() []odgm.Class {
	if t := g.now.Load(); t != nil {
		return t.Classes()
	}
	return nil
}

func (g *grid) Class(name string) (odgm.Class, error) {
	t := g.now.Load()
	if t == nil {
		return odgm.Class{}, fault.New(fault.Unavailable, "no node leads")
	}
	return classOf(t, name)
}

func classOf(t *term, name string) (odgm.Class, error) {
	spec, err := t.Class(name)
	if err != nil && t.leads != nil && t.leads.Err() != nil {
		for _, c := range t.Classes() {
			if c.Name == name {
				return c, nil
			}
		}
	}
	return spec, err
}

func (g *grid) Resolve(t odgm.Target) (object.Ref, error) {
	spec, err := g.Class(t.Class)
	if err != nil {
		return object.Ref{}, err
	}
	return spec.Locate(t)
}

// Damage is like that of odgm.Grid.
func (g *grid) Damage() error {
	if t := g.now.Load(); t != nil {
		return t.Damage()
	}
	return nil
}

func (g *grid) Ready() error {
	t := g.now.Load()
	switch {
	case t == nil:
		return fault.New(fault.Unavailable, "the grid is not open yet")
	case t.leads != nil && t.leads.Err() != nil:
		return fault.New(fault.Unavailable, "no node leads")
	}
	return t.Ready()
}
