package endpoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/message"
)

// class holds the Zenoh declarations of a class. It changes only during a deployment, of which
// there is one at a time, and when the endpoint closes.
type class struct {
	e      *Endpoint
	name   string
	spec   atomic.Pointer[odgm.Class]
	things map[string]declared // by kind and key expression
	waking *waking
	events *publishing // nil while no changes are published
}

// declared is a declaration that can be undeclared.
type declared interface{ Undeclare(context.Context) error }

// declare updates the declarations to match the spec: it makes new ones first and then removes
// those that the spec no longer needs.
func (c *class) declare(ctx context.Context, spec *odgm.Class) error {
	if err := keys.Check("class", c.name); err != nil {
		return err
	}
	c.spec.Store(spec)
	if c.things == nil {
		c.things = map[string]declared{}
	}
	wanted := c.wanted(spec)
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if c.things[name] != nil {
			continue
		}
		thing, err := wanted[name](ctx)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		c.things[name] = thing
	}
	for name, thing := range c.things {
		if wanted[name] == nil {
			errs = append(errs, thing.Undeclare(ctx))
			delete(c.things, name)
		}
	}
	return errors.Join(append(errs, c.publish(ctx, spec))...)
}

// withdraw removes all declarations of the class, and stops publishing its changes.
func (c *class) withdraw(ctx context.Context) error {
	defer c.events.end()
	return c.undeclare(ctx)
}

func (c *class) undeclare(ctx context.Context) error {
	var errs []error
	for _, thing := range c.things {
		errs = append(errs, thing.Undeclare(ctx))
	}
	c.things = nil
	return errors.Join(errs...)
}

// wanted returns the declarations that a class needs, as functions that make them. All partitions
// are in this process, so one declaration covers all of them, and a query for a partition that does
// not exist gets an error instead of no answer. No two queryables have a key in common, so none
// receives queries that are meant for another.
func (c *class) wanted(spec *odgm.Class) map[string]func(context.Context) (declared, error) {
	all := map[string]func(context.Context) (declared, error){}
	at := keys.In(c.name, keys.Any)
	for _, k := range []keys.Key{
		at.Get(keys.Any), // includes objects/list-objects
		{Class: c.name, Partition: keys.Any, Kind: keys.Objects},
		at.Set(keys.Any), at.BatchSet(keys.Any), at.Entry(keys.Any, keys.Any),
		at.Result("", keys.Any, keys.Any), at.Result(keys.Any, keys.Any, keys.Any),
	} {
		all["queryable "+k.String()] = c.queryable(k)
	}
	for name, m := range spec.Methods {
		id := keys.Any
		if m.Stateless {
			id = ""
		}
		k := at.Invoke(id, name)
		all["queryable "+k.String()] = c.queryable(k)
	}
	// One subscriber receives both the writes of an object and the calls of its methods, because
	// only the samples of one subscriber keep their order.
	for _, key := range []string{at.Get(keys.Any).String() + "/**", at.InvokeAsync("", keys.Any, keys.Any).String()} {
		all["subscriber "+key] = c.subscriber(key, c.take)
	}
	c.wantPlain(all, spec.Devices != nil)
	for partition := range max(spec.Partitions, 1) {
		k := keys.Of(c.name, uint32(partition)).Liveliness(strconv.FormatUint(message.ShardID(c.name, uint32(partition)), 10))
		all["token "+k.String()] = c.token(k)
	}
	return all
}

func (c *class) queryable(k keys.Key) func(context.Context) (declared, error) {
	return func(ctx context.Context) (declared, error) {
		key, err := zenoh.NewKeyExpr(k.String())
		if err != nil {
			return nil, fmt.Errorf("key of a queryable: %w", err)
		}
		handler := zenoh.Closure[*zenoh.Query]{Call: c.e.queryHandler(c, k.Kind)}
		return keep(c.e.session.DeclareQueryable(ctx, key, handler, &zenoh.QueryableOptions{Complete: true}))
	}
}

func (c *class) subscriber(text string, take func(zenoh.Sample)) func(context.Context) (declared, error) {
	return func(ctx context.Context) (declared, error) {
		key, err := zenoh.NewKeyExpr(text)
		if err != nil {
			return nil, fmt.Errorf("key of a subscriber: %w", err)
		}
		d := &drops{e: c.e, key: key}
		sub, err := c.e.session.DeclareSubscriber(ctx, key, zenoh.Closure[zenoh.Sample]{Call: func(s zenoh.Sample) {
			d.check()
			take(s)
		}}, nil)
		d.sub.Store(sub)
		return keep(sub, err)
	}
}

func (c *class) token(k keys.Key) func(context.Context) (declared, error) {
	return func(ctx context.Context) (declared, error) {
		key, err := zenoh.NewKeyExpr(k.String())
		if err != nil {
			return nil, fmt.Errorf("key of a token: %w", err)
		}
		return keep(c.e.session.Liveliness().DeclareToken(ctx, key))
	}
}

// keep converts a declaration and its error to the interface; if there is an error, the interface
// is nil.
func keep[T declared](thing T, err error) (declared, error) {
	if err != nil {
		return nil, err
	}
	return thing, nil
}
