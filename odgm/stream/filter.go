package stream

import (
	"context"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
)

// Any as the partition of a Filter means all partitions of the class.
const Any = -1

// SlowPolicy determines what happens to a stream whose reader falls behind the changes kept in
// memory.
type SlowPolicy int

// Policies for slow readers.
const (
	CatchUp    SlowPolicy = iota // the stream reads the log, as far as changes are kept there
	Drop                         // the stream continues with the newest changes, after a Gap
	Disconnect                   // the stream ends with ErrSlow
)

// Filter selects the changes of a stream. The stream returns only the matching parts of a change.
// If Entries and Methods are both empty, they match everything. If only one of them is set, the
// other matches nothing: a filter that only names methods selects no entries, and vice versa.
type Filter struct {
	Class string
	// Partition is the number of a partition, or Any.
	Partition int
	// Object is the id of an object; empty for all objects.
	Object string
	// Entries lists entry keys and Methods lists method names. Each item may also be a prefix
	// ending in '*'.
	Entries, Methods []string
	// Actions lists the selected actions: Created, Updated, Deleted, Completed and Failed; empty
	// for all.
	Actions []string
	// Bare also selects the beginnings and ends of objects without entries.
	Bare bool
	Slow SlowPolicy
	// See returns the part of a change that the reader may know, or nil; it must not modify the
	// change. The reader's goroutine calls it for each change of the selected objects, and it can
	// take long. Its error ends the stream. If changes are missing, it is called with nil. Without
	// it, the reader may know everything.
	See func(ctx context.Context, c *Change) (*Change, error)
}

// maxPatterns is the maximum length of each list in a filter.
const maxPatterns = 100

func (f *Filter) check() error {
	all := []string{Created, Updated, Deleted, Completed, Failed}
	for _, action := range f.Actions {
		if !slices.Contains(all, action) {
			return fault.New(fault.InvalidArgument, "action %q is not one of %s", action, strings.Join(all, ", "))
		}
	}
	for what, patterns := range map[string][]string{"entry": f.Entries, "method": f.Methods, "action": f.Actions} {
		if len(patterns) > maxPatterns {
			return fault.New(fault.InvalidArgument, "%d values of %s; at most %d are allowed", len(patterns), what, maxPatterns)
		}
		for _, p := range patterns {
			if p == "" || strings.Contains(p[:len(p)-1], "*") {
				return fault.New(fault.InvalidArgument, "%s %q is neither a name nor a prefix that ends with *", what, p)
			}
		}
	}
	return nil
}

// selects reports whether the changes of an object can match.
func (f *Filter) selects(c *Change) bool { return f.Object == "" || f.Object == c.Object }

// narrow returns the change with only its matching parts, or nil if nothing matches.
func (f *Filter) narrow(c *Change) *Change {
	if !f.selects(c) || !f.Bare && len(c.Entries) == 0 && c.Method == nil {
		return nil
	}
	if len(f.Entries)+len(f.Methods)+len(f.Actions) == 0 {
		return c
	}
	kept := 0
	for i := range c.Entries {
		if f.wantsEntry(&c.Entries[i]) {
			kept++
		}
	}
	method := c.Method != nil && f.wants(f.Methods, f.Entries, c.Method.Name, c.Method.Action)
	switch {
	case kept == 0 && !method:
		return nil
	case kept == len(c.Entries) && method == (c.Method != nil):
		return c
	}
	narrow := &Change{Class: c.Class, Partition: c.Partition, Seq: c.Seq, Object: c.Object, Version: c.Version, Time: c.Time, Depth: c.Depth}
	if method {
		narrow.Method = c.Method
	}
	for i := range c.Entries {
		if f.wantsEntry(&c.Entries[i]) {
			narrow.Entries = append(narrow.Entries, c.Entries[i])
		}
	}
	return narrow
}

func (f *Filter) wantsEntry(e *EntryChange) bool {
	return f.wants(f.Entries, f.Methods, e.Key, e.Action)
}

// wants reports whether an entry or a method matches. own are the patterns for its kind, and others
// those for the other kind.
func (f *Filter) wants(own, others []string, name, action string) bool {
	if len(f.Actions) > 0 && !slices.Contains(f.Actions, action) {
		return false
	}
	if len(own) == 0 {
		return len(others) == 0
	}
	return slices.ContainsFunc(own, func(pattern string) bool {
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
			return strings.HasPrefix(name, prefix)
		}
		return pattern == name
	})
}
