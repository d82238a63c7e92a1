package invoke

import (
	"context"
	"slices"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// read returns the object of the call with the selected entries. It refuses the call if that very
// version does not meet the call's rule: other calls may have changed the object since this one was
// allowed.
func (r *running) read(ctx context.Context, sel object.Selector) (object.Object, error) {
	c := &r.call
	if c.Rule == "" {
		return r.shard.Object(ctx, c.Ref.ID, sel)
	}
	rule, err := r.cfg.Filter(c.Ref.Class, c.Rule)
	if err != nil {
		return object.Object{}, err
	}
	keys, all := rule.Keys()
	obj, missing := r.shard.Object(ctx, c.Ref.ID, sel.With(object.Selector{All: all, Keys: keys}))
	if missing != nil && fault.CodeOf(missing) != fault.NoObject {
		return object.Object{}, missing
	}
	obj.ID = c.Ref.ID
	holds, err := rule.MatchesObject(condition.ObjectOf(&obj))
	if err == nil && !holds {
		err = fault.New(fault.Forbidden, "method %s of %s was not run: the object has changed since the call was accepted, and its rule no longer holds, which is %s",
			c.Method, c.Ref, c.Rule)
	}
	if err != nil {
		return object.Object{}, err
	}
	obj.State = slices.DeleteFunc(slices.Clone(obj.State), func(e object.Entry) bool { return !sel.Selects(e.Key) })
	return obj, missing
}
