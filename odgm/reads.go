package odgm

import (
	"context"
	"encoding/binary"
	"math"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// Reads reads objects: a grid, in this process or in another one, or a copy.
type Reads interface {
	Get(ctx context.Context, t Target, sel object.Selector) (object.Object, object.Ref, error)
	Entry(ctx context.Context, t Target, key string) (object.Entry, object.Meta, error)
	ListObjects(ctx context.Context, class string, partition int, page object.Page) ([]object.Meta, []byte, error)
	ListEntries(ctx context.Context, t Target, page object.Page) ([]object.Entry, object.Meta, []byte, error)
	Query(ctx context.Context, class string, partition int, q Query) ([]object.Object, []byte, error)
	Summarise(ctx context.Context, class string, partition int, s Summary) ([]Group, error)
	Indexes(ctx context.Context, class string) ([]IndexState, error)
}

// StaleReads reads objects from copies that may lack the newest commits.
type StaleReads interface {
	Reads
	// Age returns the time for which what was read may lack commits; [UnknownAge] if there is no
	// limit.
	Age() time.Duration
}

// UnknownAge is the age of a copy of which nobody knows how old it is.
const UnknownAge time.Duration = math.MaxInt64

// reads has the methods that read objects. A [Grid] and a [Copy] differ in where their shards are.
type reads struct{ from shards }

// shards returns the shards of the partitions of classes.
type shards interface {
	// shardOf returns the shard of an object.
	shardOf(t Target) (*shard.Shard, object.Ref, error)
	// allShards returns the number of partitions of a class, and their shards by number.
	allShards(class string) (count int, at func(number int) (*shard.Shard, error), err error)
	// counted counts a read of an object.
	counted(id string)
}

// Get returns an object with the selected entries.
func (r reads) Get(ctx context.Context, t Target, sel object.Selector) (object.Object, object.Ref, error) {
	s, ref, err := r.from.shardOf(t)
	if err != nil {
		return object.Object{}, ref, err
	}
	r.from.counted(ref.ID)
	obj, err := s.Object(ctx, ref.ID, sel)
	return obj, ref, err
}

// Entry returns one entry and the metadata of its object.
func (r reads) Entry(ctx context.Context, t Target, key string) (object.Entry, object.Meta, error) {
	s, ref, err := r.from.shardOf(t)
	if err != nil {
		return object.Entry{}, object.Meta{}, err
	}
	if key, err = object.NormalizeKey(key); err != nil {
		return object.Entry{}, object.Meta{}, err
	}
	r.from.counted(ref.ID)
	return s.Entry(ctx, ref.ID, key)
}

// ListEntries returns a page of an object's entries in byte order of their keys, the object's
// metadata, and the cursor of the next page, which is nil on the last page.
func (r reads) ListEntries(ctx context.Context, t Target, page object.Page) ([]object.Entry, object.Meta, []byte, error) {
	s, ref, err := r.from.shardOf(t)
	if err != nil {
		return nil, object.Meta{}, nil, err
	}
	if page.Prefix, err = object.NormalizePrefix(page.Prefix); err != nil {
		return nil, object.Meta{}, nil, err
	}
	if err := checkCursor(page.Cursor); err != nil {
		return nil, object.Meta{}, nil, err
	}
	return s.ListEntries(ctx, ref.ID, page)
}

// ListObjects returns a page of a partition's objects in byte order of their ids, and the cursor of
// the next page. With AnyPartition it lists the partitions one after the other, and the cursor
// includes the partition.
func (r reads) ListObjects(ctx context.Context, class string, number int, page object.Page) ([]object.Meta, []byte, error) {
	count, at, err := r.from.allShards(class)
	if err != nil {
		return nil, nil, err
	}
	if page.Prefix, err = object.NormalizePrefix(page.Prefix); err != nil {
		return nil, nil, err
	}
	if cursor, ok := page.Place(); ok {
		row, err := place(ctx, count, number, at, cursor)
		return nil, object.RowCursor(row), err
	}
	if row, ok := page.Row(); ok {
		if page.Prefix != "" {
			return nil, nil, fault.New(fault.InvalidArgument, "a listing of the ids with a prefix cannot begin at a row")
		}
		first, end := 0, count
		if number != AnyPartition {
			first, end = number, number+1
		}
		part, id, err := seek(ctx, first, end, at, row)
		if id == nil || err != nil {
			return nil, nil, err
		}
		if page.Cursor = id; number == AnyPartition {
			page.Cursor = append(binary.BigEndian.AppendUint16(nil, uint16(part)), id...)
		}
	}
	if number == AnyPartition {
		return listAll(ctx, count, at, page)
	}
	s, err := at(number)
	if err != nil {
		return nil, nil, err
	}
	if err := checkCursor(page.Cursor); err != nil {
		return nil, nil, err
	}
	return s.ListObjects(ctx, page)
}

// seek returns the partition and the id of the object at a row of the partitions from first to end; no
// id if there are fewer objects.
func seek(ctx context.Context, first, end int, at func(int) (*shard.Shard, error), row uint64) (part int, id []byte, err error) {
	for part = first; part < end; part++ {
		s, err := at(part)
		if err != nil {
			return 0, nil, err
		}
		id, objects, err := s.IDAt(ctx, row)
		if id != nil || err != nil {
			return part, id, err
		}
		row -= min(row, objects)
	}
	return 0, nil, nil
}

// place returns the row at which the page with a cursor begins.
func place(ctx context.Context, count, number int, at func(int) (*shard.Shard, error), cursor []byte) (row uint64, err error) {
	part := max(number, 0)
	if number == AnyPartition && len(cursor) > 0 {
		if number, cursor, err = splitCursor(cursor, count); err != nil {
			return 0, err
		}
		for ; part < number; part++ {
			s, err := at(part)
			if err != nil {
				return 0, err
			}
			_, objects, err := s.IDAt(ctx, math.MaxUint64)
			if err != nil {
				return 0, err
			}
			row += objects
		}
	}
	s, err := at(part)
	if err != nil {
		return 0, err
	}
	if err := checkCursor(cursor); err != nil {
		return 0, err
	}
	before, err := s.RowOf(ctx, cursor)
	return row + before, err
}

// checkCursor returns an error if a cursor cannot come from a listing: a cursor is the id or key at
// which the listing continues.
func checkCursor(cursor []byte) error {
	if len(cursor) == 0 {
		return nil
	}
	if id, err := object.NormalizeID(string(cursor)); err != nil || id != string(cursor) {
		return fault.New(fault.InvalidArgument, "cursor %.40q is invalid; start again without it", cursor)
	}
	return nil
}

// listAll fills one page from as many partitions as necessary. Its cursor consists of the
// partition's number (2 bytes) and the partition's own cursor.
func listAll(ctx context.Context, count int, at func(int) (*shard.Shard, error), page object.Page) ([]object.Meta, []byte, error) {
	rows := page.Rows()
	first := 0
	if len(page.Cursor) > 0 {
		var err error
		if first, page.Cursor, err = splitCursor(page.Cursor, count); err != nil {
			return nil, nil, err
		}
		if err := checkCursor(page.Cursor); err != nil {
			return nil, nil, err
		}
	}
	var metas []object.Meta
	for number := first; number < count; number++ {
		s, err := at(number)
		if err != nil {
			return nil, nil, err
		}
		page.Limit = rows - len(metas)
		more, next, err := s.ListObjects(ctx, page)
		if err != nil {
			return nil, nil, err
		}
		metas = append(metas, more...)
		page.Cursor = nil
		switch {
		case next != nil:
			return metas, append(binary.BigEndian.AppendUint16(nil, uint16(number)), next...), nil
		case len(metas) == rows && number+1 < count:
			return metas, binary.BigEndian.AppendUint16(nil, uint16(number+1)), nil
		}
	}
	return metas, nil, nil
}

// splitCursor returns the number of the partition, and the partition's own cursor.
func splitCursor(cursor []byte, count int) (number int, own []byte, err error) {
	if len(cursor) < 2 || int(binary.BigEndian.Uint16(cursor)) >= count {
		return 0, nil, fault.New(fault.InvalidArgument, "the cursor is not from this listing; start again without it")
	}
	return int(binary.BigEndian.Uint16(cursor)), cursor[2:], nil
}

func (g *Grid) shardOf(t Target) (*shard.Shard, object.Ref, error) {
	p, ref, err := g.locate(t)
	if err != nil {
		return nil, ref, err
	}
	return p.shard, ref, nil
}

func (g *Grid) allShards(name string) (int, func(int) (*shard.Shard, error), error) {
	c, err := g.class(name)
	if err != nil {
		return 0, nil, err
	}
	return len(c.partitions), func(number int) (*shard.Shard, error) {
		p, err := c.partition(number)
		if err != nil {
			return nil, err
		}
		return p.shard, nil
	}, nil
}

func (g *Grid) counted(id string) { g.gets.Of(id).Inc() }
