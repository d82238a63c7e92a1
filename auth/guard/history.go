package guard

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Past implements [Inner]. A caller that may read an object may read what it was, but not a deleted
// one with its id; the same holds for the following methods.
func (g *Grid) Past(ctx context.Context, t odgm.Target, at object.Moment, sel object.Selector) (object.Object, object.Ref, error) {
	var o object.Object
	var ref object.Ref
	var failed error
	seen, err := g.look(ctx, t, func() { o, ref, failed = g.inner.Past(ctx, t, at, sel) })
	if err == nil && failed == nil && seen.ofFormer(o.Version) {
		err = fault.New(fault.NoObject, "object %s did not exist then", ref)
	}
	if err != nil {
		return object.Object{}, object.Ref{}, err
	}
	o.State = slices.DeleteFunc(o.State, func(e object.Entry) bool { return seen.hidden[e.Key] })
	return o, ref, failed
}

// History implements [Inner].
func (g *Grid) History(ctx context.Context, t odgm.Target, page object.HistoryPage) (changes []*record.Change, next int64, err error) {
	var failed error
	seen, err := g.look(ctx, t, func() { changes, next, failed = g.inner.History(ctx, t, page) })
	if err != nil {
		return nil, 0, err
	}
	changes = slices.DeleteFunc(changes, func(c *record.Change) bool { return c.GetCause().GetTime() < seen.begun })
	if next < seen.begun {
		next = 0
	}
	if len(seen.hidden) == 0 {
		return changes, next, failed
	}
	return slices.DeleteFunc(changes, func(c *record.Change) bool {
		c.Entries = slices.DeleteFunc(c.Entries, func(e *record.EntryChange) bool { return seen.hidden[e.GetKey()] })
		return len(c.Entries) == 0 && c.Method == nil
	}), next, failed
}

// Series implements [Inner].
func (g *Grid) Series(ctx context.Context, t odgm.Target, key string, since int64, interval time.Duration) (object.Series, error) {
	var series object.Series
	var failed error
	seen, err := g.look(ctx, t, func() { series, failed = g.inner.Series(ctx, t, key, since, interval) })
	if err == nil && since < seen.begun && seen.begun != 0 {
		return g.Series(ctx, t, key, seen.begun, interval)
	}
	if err == nil && seen.hidden[strings.ToLower(key)] {
		err = g.noEntry(t, key)
	}
	if err != nil {
		return object.Series{}, err
	}
	return series, failed
}

// Revert implements [Inner].
func (g *Grid) Revert(ctx context.Context, t odgm.Target, at object.Moment, sel object.Selector, expect object.Expect, opt odgm.WriteOptions) (odgm.Written, error) {
	opt.Client = clientOf(ctx)
	mine, err := g.rights(ctx, write, t)
	var done odgm.Written
	if err == nil {
		var keys []string
		for key := range mine.entries {
			if sel.Selects(key) {
				keys = append(keys, key)
			}
		}
		done, err = g.change(ctx, t, mine.toWrite(keys), nil, expect, func(expect object.Expect) (odgm.Written, error) {
			if err := g.mayBringBack(ctx, t, at, mine.write); err != nil {
				return odgm.Written{}, err
			}
			return g.inner.Revert(ctx, t, at, sel, expect, opt)
		})
	}
	g.note(ctx, auth.ActionWrite, t, "", err)
	return done, err
}

// mayBringBack returns an error if a moment is one of a deleted object that the right to write did
// not include then.
func (g *Grid) mayBringBack(ctx context.Context, t odgm.Target, at object.Moment, to right) error {
	if !to.byEntries() {
		return nil
	}
	past, _, err := g.inner.Past(ctx, t, at, needs(to))
	if err != nil {
		return err
	}
	now, _, err := g.inner.Get(ctx, t, object.Selector{})
	if err == nil && past.Version > now.Former {
		return nil
	}
	if err != nil && fault.CodeOf(err) != fault.NoObject {
		return err
	}
	if had, err := to.MatchesObject(condition.ObjectOf(&past)); had || err != nil {
		return err
	}
	return refuse(auth.From(ctx), "bring back the deleted object "+nameOf(t), to.String())
}
