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
)

// reads reads objects for callers, from the grid or from a copy. For a caller, an object or an
// entry that it may not read is like one that does not exist.
type reads struct {
	*judge
	from odgm.Reads
}

// toRead returns the rights of a caller who may read some objects. If t is an object that decides
// about the right, seen has to follow.
func (j *judge) toRead(ctx context.Context, t odgm.Target) (*rights, error) {
	mine, err := j.rights(ctx, read, t)
	if err == nil && mine.read.Filter == condition.Never {
		err = refusal(auth.From(ctx), read, t, mine.read.String())
	}
	if err != nil || mine.whole || t.ID == "" {
		j.noteRead(ctx, t, err)
	}
	return mine, err
}

// seen returns the error for an object that does not exist, unless the caller may read the object.
func (j *judge) seen(ctx context.Context, t odgm.Target, mine *rights, visible bool) error {
	if visible {
		j.noteRead(ctx, t, nil)
		return nil
	}
	j.noteRead(ctx, t, refusal(auth.From(ctx), read, t, mine.read.String()))
	return j.noObject(t)
}

// Get implements [odgm.Reads].
func (r reads) Get(ctx context.Context, t odgm.Target, sel object.Selector) (object.Object, object.Ref, error) {
	mine, err := r.toRead(ctx, t)
	if err != nil {
		return object.Object{}, object.Ref{}, err
	}
	if mine.whole {
		return r.from.Get(ctx, t, sel)
	}
	o, ref, err := r.from.Get(ctx, t, sel.With(mine.judged))
	if err != nil {
		return object.Object{}, ref, err
	}
	visible, err := mine.trim(&o, sel)
	if err == nil {
		err = r.seen(ctx, t, mine, visible)
	}
	if err != nil {
		return object.Object{}, ref, err
	}
	return o, ref, nil
}

// trim removes from an object what the caller does not see, and what it has not selected. It
// reports whether the caller may read the object.
func (r *rights) trim(o *object.Object, sel object.Selector) (visible bool, err error) {
	seen, err := r.sightOf(o)
	if err != nil || !seen.object {
		return false, err
	}
	gone := func(e object.Entry) bool { return seen.hidden[e.Key] || !sel.Selects(e.Key) }
	if slices.ContainsFunc(o.State, gone) {
		o.State = slices.DeleteFunc(slices.Clone(o.State), gone)
	}
	return true, nil
}

// noObject and noEntry return the errors of the grid for what does not exist.
func (j *judge) noObject(t odgm.Target) error {
	ref, err := j.grid.Resolve(t)
	if err != nil {
		return err
	}
	return fault.New(fault.NoObject, "No object exists in %s with partition %d and string id %s", ref.Class, ref.Partition, ref.ID)
}

func (j *judge) noEntry(t odgm.Target, key string) error {
	ref, err := j.grid.Resolve(t)
	if err != nil {
		return err
	}
	return fault.New(fault.NoEntry, "object %s has no entry %q", ref, key)
}

// look calls get, which reads something of an object, and returns what the caller sees of that. Its
// error is the same for an object that does not exist and for one that the caller may not read.
//
// The object is judged after the read: who may read it then may read what it was before. Otherwise,
// a change in between could show its new state to those who have just lost the right.
func (r reads) look(ctx context.Context, t odgm.Target, get func()) (sight, error) {
	mine, err := r.toRead(ctx, t)
	if err != nil {
		return sight{}, err
	}
	if get(); mine.whole {
		return sight{object: true}, nil
	}
	o, _, err := r.from.Get(ctx, t, mine.judged)
	if err != nil {
		return sight{}, err
	}
	seen, err := mine.sightOf(&o)
	if err == nil {
		err = r.seen(ctx, t, mine, seen.object)
	}
	return seen, err
}

// Entry implements [odgm.Reads].
func (r reads) Entry(ctx context.Context, t odgm.Target, key string) (object.Entry, object.Meta, error) {
	mine, err := r.toRead(ctx, t)
	if err != nil {
		return object.Entry{}, object.Meta{}, err
	}
	if mine.whole {
		return r.from.Entry(ctx, t, key)
	}
	if key, err = object.NormalizeKey(key); err != nil {
		return object.Entry{}, object.Meta{}, err
	}
	o, _, err := r.Get(ctx, t, object.Selector{Keys: []string{key}})
	switch {
	case err != nil:
		return object.Entry{}, object.Meta{}, err
	case len(o.State) == 0:
		return object.Entry{}, object.Meta{}, r.noEntry(t, key)
	}
	return o.State[0], o.Meta, nil
}

// ListObjects implements [odgm.Reads]. For those who may read some objects, it is a query.
func (r reads) ListObjects(ctx context.Context, class string, partition int, page object.Page) ([]object.Meta, []byte, error) {
	mine, err := r.toRead(ctx, whole(class))
	if err != nil {
		return nil, nil, err
	}
	if !mine.read.depends() {
		return r.from.ListObjects(ctx, class, partition, page)
	}
	_, fromRow := page.Row()
	if _, toRow := page.Place(); fromRow || toRow {
		return nil, nil, fault.New(fault.InvalidArgument, "%s may read some objects of class %s, and cannot skip any, or learn their rows", auth.From(ctx), class)
	}
	found, next, err := r.from.Query(ctx, class, partition, odgm.Query{Where: mine.read.Filter.String(), Prefix: page.Prefix, Limit: page.Rows(), Cursor: page.Cursor})
	metas := make([]object.Meta, len(found))
	for i := range found {
		metas[i] = found[i].Meta
	}
	return metas, next, err
}

// ListEntries implements [odgm.Reads].
func (r reads) ListEntries(ctx context.Context, t odgm.Target, page object.Page) ([]object.Entry, object.Meta, []byte, error) {
	var entries []object.Entry
	var meta object.Meta
	var next []byte
	var failed error
	seen, err := r.look(ctx, t, func() { entries, meta, next, failed = r.from.ListEntries(ctx, t, page) })
	if err != nil {
		return nil, object.Meta{}, nil, err
	}
	return slices.DeleteFunc(entries, func(e object.Entry) bool { return seen.hidden[e.Key] }), meta, next, failed
}

// Query implements [odgm.Reads].
func (r reads) Query(ctx context.Context, class string, partition int, q odgm.Query) ([]object.Object, []byte, error) {
	mine, err := r.toRead(ctx, whole(class))
	if err != nil {
		return nil, nil, err
	}
	if mine.whole {
		return r.from.Query(ctx, class, partition, q)
	}
	used := make([]string, len(q.Sort))
	for i, key := range q.Sort {
		used[i] = strings.TrimPrefix(key, "-")
	}
	if q.Where, err = r.restrict(ctx, mine, class, q.Where, used); err != nil {
		return nil, nil, err
	}
	sel, err := object.ParseSelector(q.Fields)
	if err != nil {
		return nil, nil, err
	}
	if q.Fields = append(slices.Clip(q.Fields), mine.judged.Keys...); mine.judged.All {
		q.Fields = []string{"*"}
	}
	found, next, err := r.from.Query(ctx, class, partition, q)
	if err != nil {
		return nil, nil, err
	}
	all := found[:0]
	for i := range found {
		visible, err := mine.trim(&found[i], sel)
		if err != nil {
			return nil, nil, err
		}
		if visible {
			all = append(all, found[i])
		}
	}
	return all, next, nil
}

// restrict returns a condition that selects only objects of which the caller may read what the
// condition and the other entries in use say.
func (j *judge) restrict(ctx context.Context, mine *rights, class, where string, used []string) (string, error) {
	spec, err := j.grid.Class(class)
	if err != nil {
		return "", err
	}
	all := false
	if where != "" {
		filter, err := spec.Filter(where) // alone, so that it cannot end before the rules do
		if err != nil {
			return "", err
		}
		var keys []string
		keys, all = filter.Keys()
		used = append(keys, used...)
	}
	var rules []string
	if mine.read.depends() {
		rules = append(rules, mine.read.Filter.String())
	}
	for key, e := range mine.entries {
		if e.read.Filter == condition.Always || !all && !slices.ContainsFunc(used, func(name string) bool { return strings.EqualFold(name, key) }) {
			continue
		}
		if !e.read.depends() {
			c, what := auth.From(ctx), "an entry"
			if c.Role(packageOf(class)) >= auth.Viewer { // and reads the rules too
				what = "the entry " + key
			}
			return "", fault.New(fault.Forbidden, "%s may not read %s of class %s that selects, sorts or sums up the objects", c, what, class)
		}
		rules = append(rules, e.read.Filter.String())
	}
	slices.Sort(rules)
	return joined(slices.Compact(rules), where), nil
}

// joined returns the condition that all others hold. The last one may end with a comment.
func joined(rules []string, where string) string {
	if where != "" {
		rules = append(rules, where)
	}
	if len(rules) < 2 {
		return strings.Join(rules, "")
	}
	return "(" + strings.Join(rules, "\n) && (") + "\n)"
}

// Summarise implements [odgm.Reads].
func (r reads) Summarise(ctx context.Context, class string, partition int, s odgm.Summary) ([]odgm.Group, error) {
	mine, err := r.toRead(ctx, whole(class))
	if err != nil {
		return nil, err
	}
	if !mine.whole {
		used := slices.Clone(s.By)
		for _, f := range s.Functions {
			used = append(used, f.Key)
		}
		if s.Where, err = r.restrict(ctx, mine, class, s.Where, used); err != nil {
			return nil, err
		}
	}
	return r.from.Summarise(ctx, class, partition, s)
}

// Indexes implements [odgm.Reads]. Who has a right to some objects gets the types of the entries that
// are not hidden, on which the values of a table depend, but learns nothing of other objects.
func (r reads) Indexes(ctx context.Context, class string) ([]odgm.IndexState, error) {
	refused := r.may(ctx, read, class)
	if refused == nil {
		return r.from.Indexes(ctx, class)
	}
	mine, err := r.rights(ctx, read, whole(class))
	if err != nil || mine.read.Filter == condition.Never && mine.write.Filter == condition.Never {
		return nil, refused
	}
	all, err := r.from.Indexes(ctx, class)
	var types []odgm.IndexState
	for _, i := range all {
		if e, limited := mine.entries[i.Entry]; !limited || e.read.Filter != condition.Never {
			types = append(types, odgm.IndexState{Entry: i.Entry, Type: i.Type, Ready: i.Ready})
		}
	}
	return types, err
}

// staleReads is like reads, for copies.
type staleReads struct {
	reads
	copies odgm.StaleReads
}

// Age implements [odgm.StaleReads].
func (s staleReads) Age() time.Duration { return s.copies.Age() }

// Stale returns a reader for one request, which accepts copies up to an age. It returns nil if the
// grid has no copies.
func (g *Grid) Stale(limit time.Duration) odgm.StaleReads {
	copied, ok := g.inner.(interface {
		Stale(limit time.Duration) odgm.StaleReads
	})
	if !ok {
		return nil
	}
	from := copied.Stale(limit)
	return staleReads{reads{g.judge, from}, from}
}
