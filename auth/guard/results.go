package guard

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Invocation implements [Inner]; see [Grid.shareOf] for who has a result.
func (g *Grid) Invocation(ctx context.Context, class string, partition int, id string, wait bool) (*record.Invocation, error) {
	if _, err := g.mayHave(ctx, class, partition, id); err != nil {
		return nil, err
	}
	return g.inner.Invocation(ctx, class, partition, id, wait)
}

// mayHave returns an asynchronous call, or an error if the caller may not have its result. On an open
// platform, it returns nil.
func (g *Grid) mayHave(ctx context.Context, class string, partition int, id string) (*record.Invocation, error) {
	if g.authority.Open() {
		return nil, nil
	}
	if err := g.mayAsk(ctx, class); err != nil {
		return nil, err
	}
	inv, err := g.inner.Invocation(ctx, class, partition, id, false)
	if err != nil {
		return nil, err
	}
	return inv, g.mayHaveOf(ctx, class, partition, inv)
}

// mayAsk returns an error if the caller may not have the result of any call of a class.
func (g *Grid) mayAsk(ctx context.Context, class string) error {
	if c := auth.From(ctx); !g.authority.Open() && !c.Known() && c.Role(packageOf(class)) == auth.None {
		return refusal(c, invocation, whole(class), "")
	}
	return nil
}

func (g *Grid) mayHaveOf(ctx context.Context, class string, partition int, inv *record.Invocation) error {
	if inv.GetBulk() != nil {
		mine, err := g.rights(ctx, invocation, whole(class))
		if err == nil && !mine.called(inv.GetMethod()).limits(inv) {
			err = g.may(ctx, read, class)
		}
		return err
	}
	t := calledBy(inv, class, partition)
	return g.shareOf(ctx, t, inv.GetMethod()).refuses(auth.From(ctx), t, inv)
}

// share is what a caller may know of the asynchronous calls of a method of an object.
type share struct {
	right   right // to call the method
	refused error // if that does not include the object as it is
	sight   sight
}

// shareOf returns the share of a caller. A call is for its own client, and for all who may call the
// method. If the entries of the object decide about that, these have to be able to read it too: an
// object without an owner is free for everybody, but the calls of others are not.
func (g *Grid) shareOf(ctx context.Context, t odgm.Target, method string) share {
	mine, err := g.rights(ctx, invocation, g.called(t, method))
	if err != nil {
		return share{right: right{Filter: condition.Never}, refused: err}
	}
	s := share{right: mine.called(method), refused: g.mayCall(ctx, t, method)}
	if mine, err = g.rights(ctx, read, t); err != nil || mine.whole {
		s.sight.object = err == nil
	} else if o, err := g.present(ctx, t, mine.judged); err == nil {
		s.sight, _ = mine.sightOf(&o) // what cannot be judged is not seen
	}
	return s
}

// refuses returns an error if a call is not for the caller.
func (s share) refuses(c *auth.Caller, t odgm.Target, inv *record.Invocation) error {
	switch {
	case isOwn(c, inv) && s.right.Filter != condition.Never:
		return nil
	case s.refused != nil:
		return s.refused
	case s.right.byEntries() && t.ID != "" && !s.sees(inv):
		return refuse(c, "have call "+inv.GetId(), "another caller has made it, for an object that this one cannot read")
	}
	return nil
}

// sees reports whether the caller may read the object for which a call was made.
func (s share) sees(inv *record.Invocation) bool {
	return s.sight.object && inv.GetCreated() >= s.sight.begun
}

func isOwn(c *auth.Caller, inv *record.Invocation) bool {
	return c.Known() && inv.GetSubject() == c.Subject && inv.GetIssuer() == c.Issuer
}

// calledBy returns the object of an asynchronous call.
func calledBy(inv *record.Invocation, class string, partition int) odgm.Target {
	if partition == odgm.AnyPartition { // the id begins with it
		text, _, _ := strings.Cut(inv.GetId(), ".")
		if number, err := strconv.Atoi(text); err == nil {
			partition = number
		}
	}
	return odgm.Target{Class: class, Partition: partition, ID: inv.GetObject()}
}

// limits reports whether toCall has limited a bulk call to the objects of the right.
func (r right) limits(inv *record.Invocation) bool {
	return r.depends() && strings.HasPrefix(inv.GetBulk().GetWhere(), "("+r.Filter.String()+"\n) && (")
}

// Cancel implements [Inner]. To cancel a bulk call takes the right to make all of its calls.
func (g *Grid) Cancel(ctx context.Context, class string, partition int, id string) (*record.Invocation, error) {
	inv, err := g.mayHave(ctx, class, partition, id)
	if err == nil && inv.GetBulk() != nil {
		var mine *rights
		if mine, err = g.rights(ctx, invocation, whole(class)); err == nil {
			if to := mine.called(inv.GetMethod()); to.Filter != condition.Always && !to.limits(inv) {
				err = refusal(auth.From(ctx), invocation, whole(class), to.String())
			}
		}
	}
	var cancelled *record.Invocation
	if err == nil {
		cancelled, err = g.inner.Cancel(ctx, class, partition, id)
	}
	g.note(ctx, auth.ActionCancel, odgm.Target{Class: class, ID: inv.GetObject()}, inv.GetMethod(), err)
	return cancelled, err
}

// Bulks implements [Inner]. It returns those of which the caller may know.
func (g *Grid) Bulks(ctx context.Context, class string) ([]*record.Invocation, error) {
	if _, err := g.rights(ctx, invocation, whole(class)); err != nil {
		return nil, err
	}
	all, err := g.inner.Bulks(ctx, class)
	return g.mine(ctx, whole(class), all), err
}

// BulkCalls implements [Inner]. It returns those of which the caller may know.
func (g *Grid) BulkCalls(ctx context.Context, class, bulk string, state record.InvocationState, cursor string, limit int) ([]*record.Invocation, string, error) {
	if _, err := g.mayHave(ctx, class, odgm.AnyPartition, bulk); err != nil {
		return nil, "", err
	}
	calls, next, err := g.inner.BulkCalls(ctx, class, bulk, state, cursor, limit)
	return g.mine(ctx, whole(class), calls), next, err
}

// mine returns the asynchronous calls of which the caller may know: those whose results it may have,
// if it has made them itself or may read their objects. They are those of an object, a partition or a
// class.
func (g *Grid) mine(ctx context.Context, of odgm.Target, calls []*record.Invocation) []*record.Invocation {
	if g.authority.Open() {
		return calls
	}
	type about struct {
		object odgm.Target
		method string
	}
	c, judged := auth.From(ctx), map[about]share{}
	return slices.DeleteFunc(calls, func(inv *record.Invocation) bool {
		if inv.GetBulk() != nil {
			return g.mayHaveOf(ctx, of.Class, odgm.AnyPartition, inv) != nil
		}
		t := odgm.Target{Class: of.Class, Partition: of.Partition, ID: inv.GetObject()}
		if of.ID == "" && inv.GetUnique() { // an id that the caller has chosen does not tell the partition
			t = calledBy(inv, of.Class, of.Partition)
		}
		s, known := judged[about{t, inv.GetMethod()}]
		if !known {
			s = g.shareOf(ctx, t, inv.GetMethod())
			judged[about{t, inv.GetMethod()}] = s
		}
		return s.refuses(c, t, inv) != nil || !s.sees(inv) && !isOwn(c, inv)
	})
}

// PendingCalls implements [Inner].
func (g *Grid) PendingCalls(ctx context.Context, t odgm.Target, cursor string, limit int) ([]*record.Invocation, string, error) {
	if err := g.mayAsk(ctx, t.Class); err != nil {
		return nil, "", err
	}
	calls, next, err := g.inner.PendingCalls(ctx, t, cursor, limit)
	return g.mine(ctx, t, calls), next, err
}
