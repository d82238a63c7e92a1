package shard

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Values returned by the following methods are shared with the cache and must not be changed.

// Meta returns the metadata of an object.
func (s *Shard) Meta(ctx context.Context, id string) (object.Meta, error) {
	if err := s.cfg.Confirm(ctx); err != nil {
		return object.Meta{}, err
	}
	var meta object.Meta
	err := s.view(ctx, func(r engine.Reader) error {
		m, err := s.readMeta(r, id)
		meta = s.metaOf(id, m)
		return err
	})
	return meta, err
}

// Entry returns one entry and the metadata of its object.
func (s *Shard) Entry(ctx context.Context, id, key string) (object.Entry, object.Meta, error) {
	if err := s.cfg.Confirm(ctx); err != nil {
		return object.Entry{}, object.Meta{}, err
	}
	cacheKey := s.cacheKey(id, key)
	hit, generation := s.lookup(id, cacheKey)
	if hit != nil {
		return hit.entry, hit.meta, nil
	}
	value := &cached{}
	err := s.view(ctx, func(r engine.Reader) error {
		meta, err := s.readMeta(r, id)
		if err != nil {
			return err
		}
		value.meta = s.metaOf(id, meta)
		entry := &record.Entry{}
		found, err := load(r, entryKey(id, key), entry)
		if err != nil {
			return err
		}
		if !found {
			return fault.New(fault.NoEntry, "object %s has no entry %q", s.ref(id), key)
		}
		value.entry = entryOf(key, entry)
		return nil
	})
	if err != nil {
		return object.Entry{}, value.meta, err
	}
	s.keep(id, cacheKey, generation, value, len(cacheKey)+len(value.entry.Data)+128)
	return value.entry, value.meta, nil
}

// Object returns an object with its triggers and the selected entries.
func (s *Shard) Object(ctx context.Context, id string, sel object.Selector) (object.Object, error) {
	if err := s.cfg.Confirm(ctx); err != nil {
		return object.Object{}, err
	}
	cacheKey := ""
	var generation uint64
	if sel.All {
		var hit *cached
		cacheKey = s.cacheKey(id, "")
		if hit, generation = s.lookup(id, cacheKey); hit != nil {
			return *hit.whole, nil
		}
	}
	var obj object.Object
	size := 256
	err := s.view(ctx, func(r engine.Reader) error {
		meta, err := s.readMeta(r, id)
		if err != nil {
			return err
		}
		obj.Meta = s.metaOf(id, meta)
		if meta.GetHasTriggers() {
			obj.Triggers = &oprc.ObjectEvent{}
			if _, err := load(r, triggersKey(id), obj.Triggers); err != nil {
				return err
			}
			size += proto.Size(obj.Triggers)
		}
		obj.State, err = selectEntries(r, id, sel)
		return err
	})
	if err != nil {
		return object.Object{}, err
	}
	if sel.All {
		for _, e := range obj.State {
			size += len(e.Data) + len(e.Key) + 64
		}
		kept := obj
		s.keep(id, cacheKey, generation, &cached{whole: &kept}, size)
	}
	return obj, nil
}

// selectEntries reads the selected entries in order of their keys.
func selectEntries(r engine.Reader, id string, sel object.Selector) ([]object.Entry, error) {
	prefix := entryPrefix(id)
	var entries []object.Entry
	collect := func(key []byte, e *record.Entry) bool {
		entries = append(entries, entryOf(string(key[len(prefix):]), e))
		return true
	}
	if sel.All {
		err := scanRecords(r, prefix, after(prefix), collect)
		return entries, err
	}
	if len(sel.Prefixes) == 0 {
		return selectKeys(r, id, sel.Keys)
	}
	// Keys and prefixes may overlap, so the entries are collected in a map, which removes
	// duplicates.
	found := map[string]object.Entry{}
	for _, p := range sel.Prefixes {
		from := entryKey(id, p)
		if err := scanRecords(r, from, after(from), func(key []byte, e *record.Entry) bool {
			entry := entryOf(string(key[len(prefix):]), e)
			found[entry.Key] = entry
			return true
		}); err != nil {
			return nil, err
		}
	}
	exact, err := selectKeys(r, id, sel.Keys)
	if err != nil {
		return nil, err
	}
	for _, e := range exact {
		found[e.Key] = e
	}
	return sortedEntries(found), nil
}

func selectKeys(r engine.Reader, id string, keys []string) ([]object.Entry, error) {
	entries := make([]object.Entry, 0, len(keys))
	for _, key := range sortedUnique(keys) {
		entry := &record.Entry{}
		found, err := load(r, entryKey(id, key), entry)
		if err != nil {
			return nil, err
		}
		if found {
			entries = append(entries, entryOf(key, entry))
		}
	}
	return entries, nil
}

// ListObjects returns a page of objects in byte order of their ids; next is nil on the last page.
func (s *Shard) ListObjects(ctx context.Context, page object.Page) (metas []object.Meta, next []byte, err error) {
	if err := s.cfg.Confirm(ctx); err != nil {
		return nil, nil, err
	}
	from, end := pageRange([]byte{tagMeta}, page)
	rows := page.Rows()
	err = s.view(ctx, func(r engine.Reader) error {
		return scanRecords(r, from, end, func(key []byte, meta *record.Meta) bool {
			if len(metas) == rows {
				next = bytes.Clone(key[1:])
				return false
			}
			listed := s.metaOf(string(key[1:]), meta)
			listed.Partition = s.cfg.Partition
			metas = append(metas, listed)
			return true
		})
	})
	return metas, next, err
}

// IDAt returns the id of the object at a row of the listing, counted from 0, and the number of objects.
// There is no id if the row is behind the last object. It looks at the ids from the nearer end on.
func (s *Shard) IDAt(ctx context.Context, row uint64) (id []byte, objects uint64, err error) {
	if err := s.cfg.Confirm(ctx); err != nil {
		return nil, 0, err
	}
	err = s.view(ctx, func(r engine.Reader) error {
		counters := &record.Counters{}
		if _, err := load(r, countersKey, counters); err != nil {
			return err
		}
		if objects = counters.GetObjects(); row >= objects {
			return nil
		}
		scan, left := r.Scan, row
		if row > objects/2 {
			scan, left = r.(engine.Backward).ScanBack, objects-1-row
		}
		from, end := metaRange(bounds{})
		looked := 0
		err := scan(from, end, func(key, _ []byte) bool {
			if left == 0 {
				id = bytes.Clone(key[1:])
				return false
			}
			left--
			looked++
			return looked%1024 != 0 || ctx.Err() == nil
		})
		return cmp.Or(err, ctx.Err())
	})
	return id, objects, err
}

// RowOf returns the number of objects whose ids are before a given one.
func (s *Shard) RowOf(ctx context.Context, id []byte) (row uint64, err error) {
	if err := s.cfg.Confirm(ctx); err != nil {
		return 0, err
	}
	err = s.view(ctx, func(r engine.Reader) error {
		from, end := metaRange(bounds{to: id})
		if len(id) == 0 || engine.EmptyRange(from, end) {
			return nil
		}
		err := r.Scan(from, end, func(_, _ []byte) bool {
			row++
			return row%1024 != 0 || ctx.Err() == nil
		})
		return cmp.Or(err, ctx.Err())
	})
	return row, err
}

// PageData is the maximum size of the data in a page of entries, in bytes. A single larger entry
// gets a page of its own.
const PageData = 8 << 20

// ListEntries returns a page of an object's entries in byte order of their keys. The page has fewer
// entries than requested if they exceed 8 MiB of data. Next is nil on the last page.
func (s *Shard) ListEntries(ctx context.Context, id string, page object.Page) (entries []object.Entry, meta object.Meta, next []byte, err error) {
	if err := s.cfg.Confirm(ctx); err != nil {
		return nil, object.Meta{}, nil, err
	}
	prefix := entryPrefix(id)
	from, end := pageRange(prefix, page)
	rows, size := page.Rows(), 0
	err = s.view(ctx, func(r engine.Reader) error {
		m, err := s.readMeta(r, id)
		if err != nil {
			return err
		}
		meta = s.metaOf(id, m)
		return scanRecords(r, from, end, func(key []byte, entry *record.Entry) bool {
			whole := len(entry.GetData())
			if page.Cut > 0 && whole > page.Cut {
				entry.Data = bytes.Clone(entry.Data[:page.Cut]) // which keeps nothing of the rest in memory
			}
			size += len(entry.GetData())
			if len(entries) == rows || size > PageData && len(entries) > 0 {
				next = bytes.Clone(key[len(prefix):])
				return false
			}
			e := entryOf(string(key[len(prefix):]), entry)
			if len(e.Data) < whole {
				e.Size = whole
			}
			entries = append(entries, e)
			return true
		})
	})
	return entries, meta, next, err
}

// pageRange returns the range of keys for a page: it starts at the cursor, but never before the
// prefix.
func pageRange(base []byte, page object.Page) (from, end []byte) {
	first := append(bytes.Clone(base), page.Prefix...)
	end = after(first)
	from = first
	if at := append(bytes.Clone(base), page.Cursor...); bytes.Compare(at, from) > 0 {
		from = at
	}
	return from, end
}

// Stats holds statistics of a shard.
type Stats struct {
	Objects, Outbox, DeadLetters uint64
	Bytes                        int64
}

// Stats returns the statistics of the shard without scanning it.
func (s *Shard) Stats(ctx context.Context) (Stats, error) {
	counters := &record.Counters{}
	if err := s.view(ctx, func(r engine.Reader) error {
		_, err := load(r, countersKey, counters)
		return err
	}); err != nil {
		return Stats{}, err
	}
	size, err := s.cfg.Engine.Size()
	return Stats{Objects: counters.GetObjects(), Outbox: counters.GetOutbox(), DeadLetters: counters.GetDeadLetters(), Bytes: size}, err
}

// Invocation returns the current state of an asynchronous call.
func (s *Shard) Invocation(ctx context.Context, id string) (*record.Invocation, error) {
	if err := s.cfg.Confirm(ctx); err != nil {
		return nil, err
	}
	inv := &record.Invocation{}
	var found bool
	err := s.view(ctx, func(r engine.Reader) (err error) {
		found, err = load(r, invocationKey(id), inv)
		return err
	})
	if err == nil && !found {
		err = unknownInvocation(id)
	}
	return inv, err
}

// WaitingCalls returns the asynchronous calls that have not ended, in the order of their arrival:
// up to limit with sequence numbers above afterSeq. More reports that there may be further ones. An
// event has the id of the invocation, and its target has the method, and the object if the call
// waits for earlier ones of that object.
func (s *Shard) WaitingCalls(ctx context.Context, afterSeq uint64, limit int) (calls []*record.Event, more bool, err error) {
	err = s.view(ctx, func(r engine.Reader) error {
		return scanRecords(r, callKey(afterSeq+1), after([]byte{tagCall}), func(_ []byte, call *record.Event) bool {
			calls = append(calls, call)
			more = len(calls) >= limit
			return !more
		})
	})
	return calls, more, err
}

// OutboxGroups returns the groups that have events. It takes one seek per group.
func (s *Shard) OutboxGroups(ctx context.Context) ([]string, error) {
	var groups []string
	err := s.view(ctx, func(r engine.Reader) error {
		from := []byte{tagOutbox}
		for {
			group := ""
			if err := r.Scan(from, after([]byte{tagOutbox}), func(key, _ []byte) bool {
				group = groupOf(key)
				return false
			}); err != nil || group == "" {
				return err
			}
			groups = append(groups, group)
			from = after(groupPrefix(group))
		}
	})
	return groups, err
}

// ReadData is the size of data in bytes at which a read of several events or entries stops, because
// each may have several megabytes.
const ReadData = 4 << 20

// Outbox returns events of a group with sequence numbers above afterSeq, in order: at least one if
// there is any, and further ones up to the limit or 4 MiB of data. More reports that there may be
// further events.
func (s *Shard) Outbox(ctx context.Context, group string, afterSeq uint64, limit int) (events []*record.Event, more bool, err error) {
	size := 0
	err = s.view(ctx, func(r engine.Reader) error {
		return scanRecords(r, outboxKey(group, afterSeq+1), after(groupPrefix(group)), func(_ []byte, ev *record.Event) bool {
			events = append(events, ev)
			size += len(ev.GetData())
			more = len(events) >= limit || size >= ReadData
			return !more
		})
	})
	return events, more, err
}

// DeadLetters returns events of the dead-letter list with sequence numbers above afterSeq, in
// order: at least one if there is any, and further ones up to the limit or 4 MiB of data.
func (s *Shard) DeadLetters(ctx context.Context, afterSeq uint64, limit int) ([]*record.Event, error) {
	var events []*record.Event
	size := 0
	err := s.view(ctx, func(r engine.Reader) error {
		return scanRecords(r, deadKey(afterSeq+1), after([]byte{tagDead}), func(_ []byte, ev *record.Event) bool {
			events = append(events, ev)
			size += len(ev.GetData())
			return len(events) < limit && size < ReadData
		})
	})
	return events, err
}

// lastDeadLetter returns an upper limit for the sequence number of the newest dead letter, or 0 if
// there are none. The limit is the counter from which all sequence numbers come.
func (s *Shard) lastDeadLetter() (uint64, error) {
	counters := &record.Counters{}
	err := s.view(context.Background(), func(r engine.Reader) error {
		_, err := load(r, countersKey, counters)
		return err
	})
	if counters.GetDeadLetters() == 0 {
		return 0, err
	}
	return counters.GetSeq(), err
}

// checkDeadLetters returns an error if one of the dead letters does not exist.
func (s *Shard) checkDeadLetters(ctx context.Context, seqs []uint64) error {
	return s.view(ctx, func(r engine.Reader) error {
		for _, seq := range seqs {
			_, found, err := r.Get(deadKey(seq))
			switch {
			case err != nil:
				return err
			case !found:
				missing := noDeadLetter(s.cfg.Class, s.cfg.Partition, seq)
				missing.Message += "; nothing was changed"
				return missing
			}
		}
		return nil
	})
}

func (s *Shard) triggersOf(id string) (*oprc.ObjectEvent, error) {
	triggers := &oprc.ObjectEvent{}
	err := s.view(context.Background(), func(r engine.Reader) error {
		_, err := load(r, triggersKey(id), triggers)
		return err
	})
	return triggers, err
}

// view runs fn on the newest durable state.
func (s *Shard) view(ctx context.Context, fn func(engine.Reader) error) error {
	if err := ctx.Err(); err != nil {
		return fault.From(err)
	}
	return s.View(fn)
}

func (s *Shard) readMeta(r engine.Reader, id string) (*record.Meta, error) {
	meta := &record.Meta{}
	found, err := load(r, metaKey(id), meta)
	if err == nil && !found {
		err = s.noObject(id)
	}
	return meta, err
}

func (s *Shard) noObject(id string) error {
	return fault.New(fault.NoObject, "No object exists in %s with partition %d and string id %s", s.cfg.Class, s.cfg.Partition, id)
}

func (s *Shard) ref(id string) object.Ref {
	return object.Ref{Class: s.cfg.Class, Partition: s.cfg.Partition, ID: id}
}

// cacheKey returns a key that is unique for the shard, the object and the entry; an empty entry key
// stands for the whole object.
func (s *Shard) cacheKey(id, key string) string {
	var b strings.Builder
	b.Grow(8 + len(id) + 1 + len(key))
	for shift := 0; shift < 64; shift += 8 {
		b.WriteByte(byte(s.id >> shift))
	}
	b.WriteString(id)
	b.WriteByte(0)
	b.WriteString(key)
	return b.String()
}

func (s *Shard) metaOf(id string, m *record.Meta) object.Meta {
	return object.Meta{ID: id, Version: m.GetVersion(), Entries: m.GetEntries(), Life: s.cfg.Life, Expires: m.GetExpires(), Former: m.GetFormer(), Begun: m.GetBegun()}
}

func entryOf(key string, e *record.Entry) object.Entry {
	entry := object.Entry{Key: key, Data: e.GetData(), Type: e.GetType(), Version: e.GetVersion(), Expires: e.GetExpires(), Measured: e.GetDevice().GetMeasured()}
	if len(e.GetDevice().GetSessions()) > 0 {
		entry.Expires = 0 // it becomes false then, and stays
	}
	return entry
}

// scanRecords decodes the records of a range and calls fn for each. It stops at the first record
// that cannot be decoded.
func scanRecords[T any, P interface {
	*T
	proto.Message
}](r engine.Reader, from, end []byte, fn func(key []byte, message P) (more bool)) error {
	var broken error
	err := r.Scan(from, end, func(key, value []byte) bool {
		message := P(new(T))
		if err := proto.Unmarshal(value, message); err != nil {
			broken = fmt.Errorf("%w: decode record %q: %w", engine.ErrDamaged, key, err)
			return false
		}
		return fn(key, message)
	})
	if err != nil {
		return err
	}
	return broken
}
