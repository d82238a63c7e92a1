package guard

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/stream"
)

// Subscribe implements [Inner]. Each change is judged by the present object. What has been deleted
// is judged by what was known of it: a stream knows the objects that its reader could read when it
// began, and those that have changed since then.
func (g *Grid) Subscribe(ctx context.Context, filter odgm.StreamFilter, from odgm.Position) (*odgm.Stream, error) {
	mine, err := g.toWatch(ctx, filter)
	if err != nil {
		return nil, err
	}
	if mine.rules == nil {
		return g.inner.Subscribe(ctx, filter, from)
	}
	w := newWatcher(g.inner, mine, filter.Class)
	filter.See = w.see
	s, err := g.inner.Subscribe(ctx, filter, from)
	if err != nil {
		return nil, err
	}
	if err := w.begin(ctx, filter); err != nil { // from here on, the stream has all changes
		s.Close()
		return nil, err
	}
	return s, nil
}

// toWatch is like toRead for a stream, for which each change decides.
func (g *Grid) toWatch(ctx context.Context, filter odgm.StreamFilter) (*rights, error) {
	t := odgm.Target{Class: filter.Class, Partition: filter.Partition, ID: filter.Object}
	mine, err := g.toRead(ctx, t)
	if err == nil && !mine.whole && t.ID != "" {
		g.noteRead(ctx, t, nil)
	}
	return mine, err
}

// Live implements [Inner].
func (g *Grid) Live(ctx context.Context, filter odgm.StreamFilter, where string, from odgm.Position) (*odgm.Live, error) {
	mine, err := g.toWatch(ctx, filter)
	if err != nil {
		return nil, err
	}
	if mine.rules != nil {
		w := newWatcher(g.inner, mine, filter.Class)
		filter.See = w.see
		if mine.whole {
			return g.inner.Live(ctx, filter, where, from)
		}
		spec, err := g.inner.Class(filter.Class)
		if err != nil {
			return nil, err
		}
		asked, err := spec.Filter(where)
		if err != nil {
			return nil, err
		}
		w.fields, _ = asked.Keys()
		if where, err = g.restrict(ctx, mine, filter.Class, where, nil); err != nil {
			return nil, err
		}
	}
	return g.inner.Live(ctx, filter, where, from)
}

// watcher finds out what the reader of a stream may know of changes.
type watcher struct {
	grid  Inner
	mine  *rights
	class string
	rules *opackage.Access // from which mine follows
	seen  map[place]known
	// missed counts how often changes were missing, since which what was seen before may be outdated.
	missed int
	// fields are the entries that the condition of a live query reads, without the rules.
	fields []string
}

// known is what the reader saw of an object.
type known struct {
	sight
	missed int // that of the watcher then
}

func newWatcher(grid Inner, mine *rights, class string) *watcher {
	return &watcher{grid: grid, mine: mine, class: class, rules: mine.rules.source, seen: map[place]known{}}
}

type place struct {
	partition uint32
	id        string
}

const (
	// maxSeen limits the objects that a watcher keeps in mind. It reads the others again.
	maxSeen = 100_000
	// readPause is the time between attempts to read an object while its grid is away.
	readPause = 200 * time.Millisecond
)

// begin finds the objects that the reader can read.
func (w *watcher) begin(ctx context.Context, filter odgm.StreamFilter) error {
	if !w.mine.read.depends() {
		return nil
	}
	q := odgm.Query{Where: w.mine.read.Filter.String(), Fields: w.mine.judged.Keys, Limit: 1000}
	if filter.Object != "" {
		q.Prefix = filter.Object
	}
	if w.mine.judged.All {
		q.Fields = []string{"*"}
	}
	for len(w.seen) < maxSeen {
		found, next, err := w.grid.Query(ctx, w.class, filter.Partition, q)
		if err != nil {
			return err
		}
		for i := range found {
			seen, err := w.mine.sightOf(&found[i])
			if err != nil {
				return err
			}
			w.seen[place{found[i].Partition, found[i].ID}] = known{seen, w.missed}
		}
		if q.Cursor = next; next == nil {
			break
		}
	}
	return nil
}

// current returns an error if the class has other rules than the reader was judged by.
func (w *watcher) current() error {
	class, err := w.grid.Class(w.class)
	if err != nil || class.Rights == w.rules {
		return nil //nolint:nilerr // a stream ends with its class by itself
	}
	if !reflect.DeepEqual(class.Rights, w.rules) {
		return fault.New(fault.Unavailable, "the rules for access to class %s have changed: begin again", w.class)
	}
	w.rules = class.Rights
	return nil
}

// see returns the part of a change that the reader may know, or nil; see [stream.Filter].
func (w *watcher) see(ctx context.Context, c *odgm.Change) (*odgm.Change, error) {
	if c == nil {
		w.missed++
		return nil, nil
	}
	if err := w.current(); err != nil || w.mine.whole {
		return c, err
	}
	if c.Match == stream.Leave { // perhaps because the reader may not read it any longer
		delete(w.seen, place{c.Partition, c.Object})
		return &odgm.Change{Class: c.Class, Partition: c.Partition, Seq: c.Seq, Object: c.Object, Version: c.Version, Time: c.Time, Match: c.Match}, nil
	}
	at := place{c.Partition, c.Object}
	last, there := w.seen[at]
	seen := last.sight
	if !there || last.missed != w.missed || w.decides(c) {
		o, err := w.read(ctx, at)
		switch {
		case err != nil:
			return nil, err
		case o != nil && o.Former > 0 && c.Version <= o.Former && there: // like a deleted one
		case o != nil:
			if seen, err = w.mine.sightOf(o); err != nil {
				return nil, err
			}
			if len(w.seen) >= maxSeen {
				clear(w.seen)
			}
			w.seen[at] = known{seen, w.missed}
		case !there && !w.mine.read.depends():
			seen = sight{object: true, hidden: map[string]bool{}}
			for key := range w.mine.entries {
				seen.hidden[key] = true
			}
		}
	}
	if !seen.object {
		return nil, nil
	}
	return w.visible(c, seen)
}

// decides reports whether a change can change what the reader may know. One of a live query can stand
// for others before it.
func (w *watcher) decides(c *odgm.Change) bool {
	sel := w.mine.judged
	return w.mine.byVersion || c.Match != "" && len(w.mine.entries) > 0 || slices.ContainsFunc(c.Entries, func(e stream.EntryChange) bool {
		return e.Action != stream.Updated || sel.Selects(e.Key)
	})
}

// visible returns a change without what is hidden.
func (w *watcher) visible(c *odgm.Change, seen sight) (*odgm.Change, error) {
	out := &odgm.Change{
		Class: c.Class, Partition: c.Partition, Seq: c.Seq, Object: c.Object, Version: c.Version, Time: c.Time, Method: c.Method, Match: c.Match, Fields: c.Fields,
	}
	for _, e := range c.Entries {
		if !seen.hidden[e.Key] {
			out.Entries = append(out.Entries, e)
		}
	}
	if seen.ofFormer(c.Version) {
		out.Entries, out.Method = nil, nil
	}
	if len(out.Entries) == 0 && out.Method == nil && out.Match != stream.Enter {
		return nil, nil
	}
	if c.Fields == nil {
		return out, nil
	}
	fields := map[string]json.RawMessage{}
	if err := json.Unmarshal(c.Fields, &fields); err != nil {
		return nil, err
	}
	for key := range fields {
		if seen.hidden[key] || !slices.Contains(w.fields, key) {
			delete(fields, key)
		}
	}
	var err error
	out.Fields, err = json.Marshal(fields)
	return out, err
}

// read returns an object, or nil if it does not exist. It waits for a grid that is away.
func (w *watcher) read(ctx context.Context, at place) (*object.Object, error) {
	for {
		o, _, err := w.grid.Get(ctx, odgm.Target{Class: w.class, Partition: int(at.partition), ID: at.id}, w.mine.judged)
		switch fault.CodeOf(err) {
		case fault.NoObject:
			return nil, nil
		case fault.Unavailable, fault.Busy, fault.DeadlineExceeded:
		default:
			return &o, err
		}
		select {
		case <-time.After(readPause):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// MayFollow returns an error unless the caller may follow what happens in all classes.
func (g *Grid) MayFollow(ctx context.Context) error {
	err := g.may(ctx, following, "")
	if err != nil {
		g.note(ctx, auth.ActionRead, whole(""), "", err)
	}
	return err
}
