package guard

import (
	"context"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Write implements [Inner].
func (g *Grid) Write(ctx context.Context, t odgm.Target, change object.Change, opt odgm.WriteOptions) (odgm.Written, error) {
	opt.Client = clientOf(ctx)
	done, err := g.write(ctx, t, change, opt)
	g.note(ctx, auth.ActionWrite, t, "", err, touched(change)...)
	return done, err
}

// clientOf returns the name of the client that makes a request, for the history of objects; "" if it is
// a method or the platform itself, or nobody knows it.
func clientOf(ctx context.Context) string {
	c := auth.From(ctx)
	if !c.Known() || c.Class != "" || c.Subject == auth.Platform.Subject && c.Issuer == auth.OfPlatform {
		return ""
	}
	return strings.ToValidUTF8(c.String(), "\uFFFD")
}

// identify says in a call who makes it, if that is a client that is known.
func identify(ctx context.Context, c *call.Call) {
	c.Client, c.Subject, c.Issuer = clientOf(ctx), "", ""
	if c.Client != "" {
		of := auth.From(ctx)
		c.Subject, c.Issuer = strings.ToValidUTF8(of.Subject, "\uFFFD"), of.Issuer
	}
}

// touched returns the entries that a change sets or deletes, of which only the keys matter.
func touched(change object.Change) []object.Entry {
	all := slices.Clip(change.Puts)
	for _, key := range change.Deletes {
		all = append(all, object.Entry{Key: key})
	}
	if change.Presence != nil {
		all = append(all, object.Entry{Key: object.Online})
	}
	return all
}

func (g *Grid) write(ctx context.Context, t odgm.Target, change object.Change, opt odgm.WriteOptions) (odgm.Written, error) {
	mine, err := g.rights(ctx, write, t)
	if err == nil && change.Triggers != nil {
		err = g.mayTrigger(ctx, change.Triggers)
	}
	if err != nil {
		return odgm.Written{}, err
	}
	if mine.writesAll() {
		return g.inner.Write(ctx, t, change, opt)
	}
	keys := slices.Clip(change.Deletes)
	for i := range change.Puts {
		keys = append(keys, change.Puts[i].Key)
	}
	return g.change(ctx, t, mine.toWrite(keys), change.Puts, change.Expect, func(expect object.Expect) (odgm.Written, error) {
		change.Expect = expect
		return g.inner.Write(ctx, t, change, opt)
	})
}

// writesAll reports whether the caller may write all entries of all objects.
func (r *rights) writesAll() bool { return r.write.Filter == condition.Always && len(r.entries) == 0 }

// toWrite returns the rights that a write of entries needs.
func (r *rights) toWrite(keys []string) []right {
	needed := []right{r.write}
	if len(r.entries) == 0 {
		return needed
	}
	for _, key := range keys {
		if e, ok := r.entries[strings.ToLower(key)]; ok {
			needed = append(needed, e.write)
		}
	}
	return needed
}

// maxAttempts limits how often a write is judged again because others have changed the object.
const maxAttempts = 100

// change makes a write if the rights include the object as it is at that moment, or what the write
// puts into it if it does not exist yet.
func (g *Grid) change(
	ctx context.Context, t odgm.Target, needed []right, puts []object.Entry, expect object.Expect, do func(object.Expect) (odgm.Written, error),
) (odgm.Written, error) {
	depends := false
	for _, r := range needed {
		if r.Filter == condition.Never {
			return odgm.Written{}, refusal(auth.From(ctx), write, t, r.String())
		}
		depends = depends || r.depends()
	}
	if !depends {
		return do(expect)
	}
	own := expect.Version != nil
	for attempt, last := 1, uint64(0); ; attempt++ {
		o, err := g.present(ctx, t, needs(needed...))
		if err != nil {
			return odgm.Written{}, err
		}
		if o.Version == 0 {
			for _, put := range puts {
				o.State = append(o.State, object.Entry{Key: strings.ToLower(put.Key), Data: put.Data})
			}
		}
		seen := condition.ObjectOf(&o)
		for _, r := range needed {
			has, err := r.MatchesObject(seen)
			if err == nil && !has {
				err = refusal(auth.From(ctx), write, t, r.String())
			}
			if err != nil {
				return odgm.Written{}, err
			}
		}
		if own && *expect.Version != o.Version {
			return odgm.Written{}, fault.New(fault.VersionMismatch, "Version mismatch: expected %d, got %d", *expect.Version, o.Version)
		}
		if !own {
			expect.Version = &o.Version
		}
		if expect.Life == 0 {
			expect.Life = o.Life
		}
		done, err := do(expect)
		if own || fault.CodeOf(err) != fault.VersionMismatch || attempt > 1 && o.Version == last {
			return done, err
		}
		if attempt == maxAttempts {
			return done, fault.Wrap(fault.Busy, err, "others change object %s all the time, so that the right to write it cannot be judged; try again", nameOf(t))
		}
		last = o.Version
	}
}

// mayTrigger returns an error if the caller may not call a method that triggers would call for it. A
// class that is not deployed may come later, and is for those with a role for its package.
func (g *Grid) mayTrigger(ctx context.Context, triggers *oprc.ObjectEvent) error {
	if g.authority.Open() {
		return nil
	}
	var targets []*oprc.TriggerTarget
	for _, t := range triggers.GetFuncTrigger() {
		targets = append(append(targets, t.GetOnComplete()...), t.GetOnError()...)
	}
	for _, t := range triggers.GetDataTrigger() {
		targets = append(append(append(targets, t.GetOnCreate()...), t.GetOnUpdate()...), t.GetOnDelete()...)
	}
	for _, to := range targets {
		t := odgm.Target{Class: to.GetClsId(), Partition: int(to.GetPartitionId()), ID: to.GetObjectId()}
		if auth.From(ctx) == auth.ZenohSession { // of which only the keys are limited, and triggers have none
			return fault.New(fault.Unauthenticated, "to set triggers over Zenoh, send a credential with the message: the router only knows that of the session")
		}
		if err := g.mayCall(ctx, t, to.GetFnId()); err != nil && (fault.CodeOf(err) != fault.NoClass || g.may(ctx, invocation, t.Class) != nil) {
			return err
		}
	}
	return nil
}

// mayCall returns an error if the caller may not call a method of an object, or a stateless
// function if t has no id.
func (g *Grid) mayCall(ctx context.Context, t odgm.Target, method string) error {
	_, err := g.toCall(ctx, t, method)
	return err
}

// toCall is like mayCall, and returns the rule for [call.Call].
func (g *Grid) toCall(ctx context.Context, t odgm.Target, method string) (rule string, err error) {
	t = g.called(t, method)
	mine, err := g.rights(ctx, invocation, t)
	if err != nil {
		return "", err
	}
	to := mine.called(method)
	if to.depends() && t.ID != "" {
		rule = to.Filter.String()
	}
	return rule, g.holds(ctx, to, func() string { return "call " + method + " of " + nameOf(t) }, t)
}

// called returns what a call reaches: a stateless function is called without the object that its
// caller may have named.
func (j *judge) called(t odgm.Target, method string) odgm.Target {
	if class, err := j.grid.Class(t.Class); err == nil && class.Methods[method].Stateless {
		t.ID = ""
	}
	return t
}

// Delete implements [Inner]. It needs no right to the single entries.
func (g *Grid) Delete(ctx context.Context, t odgm.Target, expect object.Expect, opt odgm.WriteOptions) (odgm.Written, error) {
	opt.Client = clientOf(ctx)
	mine, err := g.rights(ctx, write, t)
	var done odgm.Written
	if err == nil {
		done, err = g.change(ctx, t, mine.toWrite(nil), nil, expect, func(expect object.Expect) (odgm.Written, error) {
			return g.inner.Delete(ctx, t, expect, opt)
		})
	}
	g.note(ctx, auth.ActionDelete, t, "", err)
	return done, err
}

// Invoke implements [Inner].
func (g *Grid) Invoke(ctx context.Context, c call.Call, t odgm.Target) (_ call.Answer, err error) {
	c.Rule, err = g.toCall(ctx, t, c.Method)
	if g.note(ctx, auth.ActionCall, t, c.Method, err); err != nil {
		return call.Answer{}, err
	}
	identify(ctx, &c)
	return g.inner.Invoke(ctx, c, t)
}

// InvokeAsync implements [Inner]. A bulk call reaches the objects that the caller may both read and
// call, as its condition says something about them.
func (g *Grid) InvokeAsync(ctx context.Context, c call.Call, t odgm.Target) (*record.Invocation, error) {
	var err error
	if c.Bulk == nil {
		c.Rule, err = g.toCall(ctx, t, c.Method)
	} else {
		c.Bulk, c.Rule, err = g.toCallAll(ctx, t, c.Method, *c.Bulk)
	}
	if g.note(ctx, auth.ActionCall, t, c.Method, err); err != nil {
		return nil, err
	}
	identify(ctx, &c)
	return g.inner.InvokeAsync(ctx, c, t)
}

// toCallAll returns a bulk call whose condition selects only objects that the caller may call, and
// the rule of its calls.
func (g *Grid) toCallAll(ctx context.Context, t odgm.Target, method string, bulk call.Bulk) (_ *call.Bulk, rule string, err error) {
	mine, err := g.toRead(ctx, whole(t.Class))
	if err != nil {
		return nil, "", err
	}
	to := mine.called(method)
	if to.Filter == condition.Never {
		return nil, "", refusal(auth.From(ctx), invocation, t, to.String())
	}
	if strings.TrimSpace(bulk.Where) == "" || mine.whole && !to.depends() {
		return &bulk, "", nil
	}
	if bulk.Where, err = g.restrict(ctx, mine, t.Class, bulk.Where, nil); err == nil && to.depends() {
		rule = to.Filter.String()
		bulk.Where = joined([]string{rule}, bulk.Where)
	}
	return &bulk, rule, err
}

// CallStats implements [Inner].
func (g *Grid) CallStats(ctx context.Context, class string) ([]call.Stats, error) {
	if err := g.may(ctx, read, class); err != nil {
		return nil, err
	}
	return g.inner.CallStats(ctx, class)
}

// Timers implements [Inner].
func (g *Grid) Timers(ctx context.Context, t odgm.Target, name string) ([]*record.NamedTimer, error) {
	if t.ID == "" { // the schedules of the class
		if err := g.may(ctx, read, t.Class); err != nil {
			return nil, err
		}
		return g.inner.Timers(ctx, t, name)
	}
	var timers []*record.NamedTimer
	var failed error
	if _, err := g.look(ctx, t, func() { timers, failed = g.inner.Timers(ctx, t, name) }); err != nil {
		return nil, err
	}
	return timers, failed
}

// SetTimer implements [Inner]. The caller must be allowed to call the method by itself.
func (g *Grid) SetTimer(ctx context.Context, t odgm.Target, timer function.Timer, opt odgm.WriteOptions) (set *record.NamedTimer, existed bool, err error) {
	mine, err := g.rights(ctx, write, t)
	if err == nil {
		err = g.holds(ctx, mine.write, func() string { return "set timers of " + nameOf(t) }, t)
	}
	if err == nil && !timer.Cancels() {
		method := timer.Method
		if method == "" {
			method = timer.Name
		}
		err = g.mayCall(ctx, t, method)
	}
	if g.note(ctx, auth.ActionWrite, t, "", err); err != nil {
		return nil, false, err
	}
	return g.inner.SetTimer(ctx, t, timer, opt)
}

// Dispatch implements [Inner]. Without a class, an event can reach the classes of all packages.
func (g *Grid) Dispatch(ctx context.Context, ev event.Event, to odgm.Subscribers) (odgm.Dispatched, error) {
	var err error
	if !g.authority.OpenEvents() {
		err = g.may(ctx, sending, to.Class)
	}
	if g.note(ctx, auth.ActionSend, whole(to.Class), to.Method, err); err != nil {
		return odgm.Dispatched{}, err
	}
	return g.inner.Dispatch(ctx, ev, to)
}

// DeadLetters implements [Inner].
func (g *Grid) DeadLetters(ctx context.Context, class string, partition int, after uint64, limit int) ([]*record.Event, error) {
	if err := g.may(ctx, operation, class); err != nil {
		return nil, err
	}
	return g.inner.DeadLetters(ctx, class, partition, after, limit)
}

// Replay implements [Inner].
func (g *Grid) Replay(ctx context.Context, class string, partition int, seqs []uint64, all, drop bool) (n int, err error) {
	if err = g.may(ctx, operation, class); err == nil {
		n, err = g.inner.Replay(ctx, class, partition, seqs, all, drop)
	}
	what := auth.ActionReplay
	if drop {
		what = auth.ActionDrop
	}
	g.note(ctx, what, whole(class), "", err)
	return n, err
}

// Stats implements [Inner]. Of classes whose state the caller may not read, it returns the partitions
// without their numbers: clients need them to find an object.
func (g *Grid) Stats(ctx context.Context) ([]odgm.ShardStats, error) {
	if g.authority.Open() {
		return g.inner.Stats(ctx)
	}
	if c := auth.From(ctx); !c.Known() && !c.HasRole() {
		return nil, refusal(c, read, whole(""), "")
	}
	all, err := g.inner.Stats(ctx)
	c := auth.From(ctx)
	own, _, _ := strings.Cut(c.Device, "/")
	all = slices.DeleteFunc(all, func(s odgm.ShardStats) bool {
		return !c.Known() && c.Role(packageOf(s.Class)) == auth.None || own != "" && own != s.Class
	})
	for i := range all {
		if g.may(ctx, read, all[i].Class) != nil {
			all[i] = odgm.ShardStats{Class: all[i].Class, Partition: all[i].Partition}
		}
	}
	return all, err
}

// Classes implements [Inner], like the following methods, for the platform itself: they have no
// caller. Who shows their answers to others asks for the role.
func (g *Grid) Classes() []odgm.Class { return g.inner.Classes() }

// Class implements [Inner].
func (g *Grid) Class(name string) (odgm.Class, error) { return g.inner.Class(name) }

// Resolve implements [Inner].
func (g *Grid) Resolve(t odgm.Target) (object.Ref, error) { return g.inner.Resolve(t) }

// Ready implements [Inner].
func (g *Grid) Ready() error { return g.inner.Ready() }
