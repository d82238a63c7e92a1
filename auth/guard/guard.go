// Package guard lets callers do with a grid what they may, and nothing else.
//
// Guarantee: every request that reaches the grid through a [Grid] is judged by the same rules,
// whichever way it came. What a caller may not read is in no answer, list, number, stream or error.
// See ../DESIGN.md.
package guard

import (
	"context"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/invoke"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Inner is a grid, in this process or in another one, that lets everybody do everything.
type Inner interface {
	odgm.Reads
	Write(ctx context.Context, t odgm.Target, change object.Change, opt odgm.WriteOptions) (odgm.Written, error)
	Delete(ctx context.Context, t odgm.Target, expect object.Expect, opt odgm.WriteOptions) (odgm.Written, error)
	Invoke(ctx context.Context, c call.Call, t odgm.Target) (call.Answer, error)
	InvokeAsync(ctx context.Context, c call.Call, t odgm.Target) (*record.Invocation, error)
	Invocation(ctx context.Context, class string, partition int, id string, wait bool) (*record.Invocation, error)
	Cancel(ctx context.Context, class string, partition int, id string) (*record.Invocation, error)
	Bulks(ctx context.Context, class string) ([]*record.Invocation, error)
	BulkCalls(ctx context.Context, class, bulk string, state record.InvocationState, cursor string, limit int) ([]*record.Invocation, string, error)
	PendingCalls(ctx context.Context, t odgm.Target, cursor string, limit int) ([]*record.Invocation, string, error)
	CallStats(ctx context.Context, class string) ([]call.Stats, error)
	Timers(ctx context.Context, t odgm.Target, name string) ([]*record.NamedTimer, error)
	SetTimer(ctx context.Context, t odgm.Target, timer function.Timer, opt odgm.WriteOptions) (set *record.NamedTimer, existed bool, err error)
	Past(ctx context.Context, t odgm.Target, at object.Moment, sel object.Selector) (object.Object, object.Ref, error)
	History(ctx context.Context, t odgm.Target, page object.HistoryPage) (changes []*record.Change, next int64, err error)
	Series(ctx context.Context, t odgm.Target, key string, since int64, interval time.Duration) (object.Series, error)
	Revert(ctx context.Context, t odgm.Target, at object.Moment, sel object.Selector, expect object.Expect, opt odgm.WriteOptions) (odgm.Written, error)
	Dispatch(ctx context.Context, ev event.Event, to odgm.Subscribers) (odgm.Dispatched, error)
	DeadLetters(ctx context.Context, class string, partition int, after uint64, limit int) ([]*record.Event, error)
	Replay(ctx context.Context, class string, partition int, seqs []uint64, all, drop bool) (int, error)
	Subscribe(ctx context.Context, filter odgm.StreamFilter, from odgm.Position) (*odgm.Stream, error)
	Live(ctx context.Context, filter odgm.StreamFilter, where string, from odgm.Position) (*odgm.Live, error)
	Stats(ctx context.Context) ([]odgm.ShardStats, error)
	Classes() []odgm.Class
	Class(name string) (odgm.Class, error)
	Resolve(t odgm.Target) (object.Ref, error)
	Ready() error
}

// Options configure a [Grid].
type Options struct {
	// Authority recognizes callers; nil lets everybody do everything.
	Authority *auth.Authority
	// ChainSecret is that of the grids ([odgm.Config]), by which methods prove that they make a
	// request. Without it, they need a credential as others do.
	ChainSecret []byte
	// Audit, if set, is told of each call, write and event on a protected platform, also of those
	// that are refused, and of reads if the class asks for it. It must return at once.
	Audit func(context.Context, auth.Event)
}

// Grid is a grid for callers of whom package auth knows who they are. It is safe for concurrent
// use, and implements [auth.Entrance].
//
// It does not embed what it guards, so that a new method of [Inner] has to be judged here before
// anybody can call it.
type Grid struct {
	reads
	inner Inner
	opt   Options
	chain invoke.Key
}

var _ Inner = (*Grid)(nil)

var _ auth.Entrance = (*Grid)(nil)

// New returns a grid that guards another one.
func New(grid Inner, opt Options) *Grid {
	j := &judge{grid: grid, authority: opt.Authority, audit: opt.Audit, rules: map[string]*rules{}}
	return &Grid{reads: reads{j, grid}, inner: grid, opt: opt, chain: invoke.NewKey(opt.ChainSecret)}
}

// Recognize implements [auth.Entrance]. A method that proves itself needs no credential.
func (g *Grid) Recognize(ctx context.Context, credential, chain string) (context.Context, error) {
	if method, err := g.methodOf(chain); method != nil || err != nil {
		return auth.With(ctx, method), err
	}
	c, err := g.opt.Authority.Authenticate(ctx, credential)
	if err != nil {
		if fault.CodeOf(err) == fault.Unauthenticated {
			err = g.Refuse(ctx, err)
		}
		return ctx, err
	}
	return auth.With(ctx, c), nil
}

// Refuse implements [auth.Entrance].
func (g *Grid) Refuse(ctx context.Context, reason error) error {
	if g.opt.Audit != nil {
		g.opt.Audit(ctx, auth.Event{Action: auth.ActionLogin, Reason: reason.Error()})
	}
	return reason
}

// methodOf returns the method that makes a request, if the chain proves that, or nil. The error is
// that of a proof that has ended.
func (g *Grid) methodOf(chain string) (*auth.Caller, error) {
	if chain == "" || len(g.opt.ChainSecret) == 0 || g.opt.Authority.Open() {
		return nil, nil
	}
	hops, err := call.Parse(chain)
	if err != nil {
		return nil, nil // it proves nothing, and the grid reports what is wrong with it
	}
	hop, until, proven, err := g.chain.Caller(hops)
	if !proven || invoke.ByPlatform(hop) {
		return nil, nil // what the platform proves is for other grids, which are not asked here
	}
	return auth.OfClass(hop.Ref.Class, until), err
}

// Follow implements [auth.Entrance].
func (g *Grid) Follow(c *auth.Caller, end func()) (forget func()) {
	return g.opt.Authority.Follow(c, end)
}
