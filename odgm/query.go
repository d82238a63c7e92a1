package odgm

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// Query selects objects of a class by their state.
type Query struct {
	// Where is the condition of a [condition.Filter]; if it is empty, all objects match.
	Where string
	// Prefix is that of the ids.
	Prefix string
	// Sort has entries, or id or version, each with a leading "-" for the descending order. Objects
	// without a value of one of them are left out. The order ends with that of the ids.
	Sort []string
	// Fields selects the entries that are returned, as [object.ParseSelector] does.
	Fields []string
	// Limit is the maximum number of objects: 0 means object.DefaultLimit, and more than MaxFound
	// means MaxFound.
	Limit int
	// Cursor is that of the previous page.
	Cursor []byte
}

// MaxFound is the maximum number of objects on a page of a query.
const MaxFound = 50_000

// Summary asks for numbers about objects instead of the objects.
type Summary struct {
	Where  string
	Prefix string
	// Functions are the numbers: sum, avg, min or max of an entry, or count.
	Functions []Function
	// By are the entries, or id or version, whose values group the objects. Objects without one of
	// them are left out.
	By []string
}

// Function is a function over the values of an entry; count has none.
type Function struct{ Name, Key string }

// Group has the results for a group of objects, as JSON: the values of Summary.By, and those of
// Summary.Functions. A result is null if no object has a value.
type Group struct{ By, Results []json.RawMessage }

// Query returns a page of the objects that match, and the cursor of the next page, which is nil if
// there is none. A page can have fewer objects than the limit, and even none. An object that
// matches all the time is returned exactly once, unless a value by which the objects are sorted
// changes meanwhile. A partition of AnyPartition means all.
func (r reads) Query(ctx context.Context, class string, partition int, q Query) ([]object.Object, []byte, error) {
	shards, err := r.partsOf(class, partition)
	if err != nil {
		return nil, nil, err
	}
	in := &shard.Query{Limit: q.Limit, After: q.Cursor}
	if in.Limit <= 0 {
		in.Limit = object.DefaultLimit
	}
	in.Limit = min(in.Limit, MaxFound)
	if in.Filter, in.Prefix, err = selection(shards[0], q.Where, q.Prefix); err != nil {
		return nil, nil, err
	}
	if in.Fields, err = object.ParseSelector(q.Fields); err != nil {
		return nil, nil, fault.Wrap(fault.CodeOf(err), err, "fields")
	}
	slices.Sort(in.Fields.Keys)
	in.Fields.Keys = slices.Compact(in.Fields.Keys)
	for _, name := range q.Sort {
		key, descending := strings.CutPrefix(name, "-")
		if key, err = keyIn("sort", key); err != nil {
			return nil, nil, err
		}
		in.Sort = append(in.Sort, shard.SortKey{Name: key, Descending: descending})
	}
	return search(ctx, shards, in)
}

// keyIn normalizes the key of an entry. Its errors name the part of the query that has it.
func keyIn(part, key string) (string, error) {
	key, err := object.NormalizeKey(key)
	if err != nil {
		err = fault.Wrap(fault.CodeOf(err), err, "%s", part)
	}
	return key, err
}

// search merges the pages of partitions.
func search(ctx context.Context, shards []*shard.Shard, q *shard.Query) (objects []object.Object, next []byte, err error) {
	var all []shard.Found
	for i, s := range shards {
		found, reached, err := s.Query(ctx, q)
		if err != nil {
			return nil, nil, err
		}
		if reached != nil && (next == nil || bytes.Compare(reached, next) < 0) {
			next = reached // beyond it, the partition may have others
		}
		if all = append(all, found...); i > 0 {
			slices.SortFunc(all, func(a, b shard.Found) int { return bytes.Compare(a.Place, b.Place) })
		}
		all, next = cut(all, next, q.Limit) // at once, so that the others need no memory
	}
	for i := range all {
		objects = append(objects, all[i].Object)
	}
	return objects, next, nil
}

// cut returns the part of what was found that belongs to a page, and the cursor of the next one.
func cut(all []shard.Found, next []byte, limit int) ([]shard.Found, []byte) {
	size, end := 0, len(all)
	for i := range all {
		if next != nil && bytes.Compare(all[i].Place, next) > 0 {
			end = i
			break
		}
		for _, e := range all[i].Object.State {
			size += len(e.Data)
		}
		if i == limit || i > 0 && size > shard.PageData {
			next, end = all[i-1].Place, i
			break
		}
	}
	clear(all[end:])
	return all[:end], next
}

// Summarise returns numbers about the objects that match, in the order of the groups. Without By,
// there is one group.
func (r reads) Summarise(ctx context.Context, class string, partition int, s Summary) ([]Group, error) {
	shards, err := r.partsOf(class, partition)
	if err != nil {
		return nil, err
	}
	in, results, err := s.prepare()
	if err != nil {
		return nil, err
	}
	if in.Filter, in.Prefix, err = selection(shards[0], s.Where, s.Prefix); err != nil {
		return nil, err
	}
	all := shard.Groups{}
	for _, part := range shards {
		groups, err := part.Summarise(ctx, in)
		if err == nil {
			err = all.Add(groups)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(in.By) == 0 && len(all) == 0 {
		all[""] = &shard.ObjectGroup{Totals: make([]shard.Total, len(in.Keys))}
	}
	groups := make([]Group, 0, len(all))
	for _, by := range slices.Sorted(maps.Keys(all)) {
		groups = append(groups, Group{shard.GroupValues(by), results(all[by])})
	}
	return groups, nil
}

// prepare returns the summary for shards, and a function that returns the results of a group.
func (s *Summary) prepare() (in *shard.Summary, results func(*shard.ObjectGroup) []json.RawMessage, err error) {
	in = &shard.Summary{}
	for _, key := range s.By {
		if key, err = keyIn("group", key); err != nil {
			return nil, nil, err
		}
		in.By = append(in.By, key)
	}
	places := make([]int, len(s.Functions))
	for i, f := range s.Functions {
		switch f.Name {
		case "count":
			in.Count = true
			continue
		case "sum", "avg", "min", "max":
		default:
			return nil, nil, fault.New(fault.InvalidArgument, "function %q: want count, sum, avg, min or max", f.Name)
		}
		key, err := keyIn(f.Name, f.Key)
		if err != nil {
			return nil, nil, err
		}
		if places[i] = slices.Index(in.Keys, key); places[i] < 0 {
			places[i] = len(in.Keys)
			in.Keys = append(in.Keys, key)
		}
	}
	return in, func(g *shard.ObjectGroup) []json.RawMessage {
		out := make([]json.RawMessage, len(s.Functions))
		for i, f := range s.Functions {
			if f.Name == "count" {
				out[i] = json.RawMessage(fmt.Sprint(g.Count))
			} else {
				out[i] = g.Totals[places[i]].Value(f.Name)
			}
		}
		return out
	}, nil
}

// partsOf returns the shards of one partition of a class, or of all.
func (r reads) partsOf(class string, partition int) ([]*shard.Shard, error) {
	count, at, err := r.from.allShards(class)
	if err != nil {
		return nil, err
	}
	first := partition
	if partition == AnyPartition {
		first = 0
	} else {
		count = partition + 1
	}
	var shards []*shard.Shard
	for number := first; number < count; number++ {
		s, err := at(number)
		if err != nil {
			return nil, err
		}
		shards = append(shards, s)
	}
	if len(shards) == 0 { // a negative number
		_, err = at(partition)
	}
	return shards, err
}

// selection returns the filter and the prefix of a query. A copy does not know the types of the
// entries, and finds the same without them.
func selection(s *shard.Shard, where, prefix string) (*condition.Filter, string, error) {
	prefix, err := object.NormalizePrefix(prefix)
	if err != nil || where == "" {
		return nil, prefix, err
	}
	filter, err := filters.get(where, s.ClassConfig().GetEntries())
	return filter, prefix, err
}

// filters has the filters that were compiled last, which takes longer than many queries.
var filters filterCache

type filterCache struct {
	mu    sync.Mutex
	known map[string]*condition.Filter
	size  int // of the texts, in bytes
}

const maxFilters = 256 * condition.MaxSize

func (c *filterCache) get(where string, entries []*record.EntryType) (*condition.Filter, error) {
	var key strings.Builder
	for _, e := range entries {
		fmt.Fprintf(&key, "%s %d,", e.GetKey(), e.GetType())
	}
	key.WriteString("\x00" + where)
	c.mu.Lock()
	found := c.known[key.String()]
	c.mu.Unlock()
	if found != nil {
		return found, nil
	}
	made, err := condition.CompileFilter(where, typesOf(entries))
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.size += key.Len(); c.known == nil || c.size > maxFilters {
		c.known, c.size = map[string]*condition.Filter{}, key.Len()
	}
	c.known[key.String()] = made
	return made, nil
}

// Filter compiles a condition for objects of the class, as queries do.
func (c *Class) Filter(where string) (*condition.Filter, error) { return filters.get(where, c.Entries) }

// filter is [Class.Filter] for a deployed class.
func (g *Grid) filter(class, where string) (*condition.Filter, error) {
	c, err := g.class(class)
	if err != nil {
		return nil, err
	}
	return c.spec.Load().Filter(where)
}

// Rule compiles a rule for access to objects of the class.
func (c *Class) Rule(text string) (*condition.Rule, error) {
	return condition.CompileRule(text, typesOf(c.Entries))
}

func typesOf(entries []*record.EntryType) map[string]condition.Type {
	types := make(map[string]condition.Type, len(entries))
	for _, e := range entries {
		types[e.GetKey()] = entryTypes[e.GetType()]
	}
	return types
}

// entryTypes has the types of entries as filters know them.
var entryTypes = map[record.ValueType]condition.Type{
	record.ValueType_VALUE_TYPE_NUMBER: condition.Number, record.ValueType_VALUE_TYPE_TEXT: condition.Text, record.ValueType_VALUE_TYPE_BOOLEAN: condition.Bool,
}
