package guard

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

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
		seen := asSeen(&o)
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
	t = g.called(t, method)
	mine, err := g.rights(ctx, invocation, t)
	if err != nil {
		return err
	}
	return g.holds(ctx, mine.called(method), func() string { return "call " + method + " of " + nameOf(t) }, t)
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

// Revert implements [Inner].
func (g *Grid) Revert(ctx context.Context, t odgm.Target, at object.Moment, sel object.Selector, expect object.Expect, opt odgm.WriteOptions) (odgm.Written, error) {
	opt.Client = clientOf(ctx)
	mine, err := g.rights(ctx, write, t)
	var done odgm.Written
	if err == nil {
		var keys []string
		for key := range mine.entries {
			if selects(sel, key) {
				keys = append(keys, key)
			}
		}
		done, err = g.change(ctx, t, mine.toWrite(keys), nil, expect, func(expect object.Expect) (odgm.Written, error) {
			return g.inner.Revert(ctx, t, at, sel, expect, opt)
		})
	}
	g.note(ctx, auth.ActionWrite, t, "", err)
	return done, err
}

// Invoke implements [Inner].
func (g *Grid) Invoke(ctx context.Context, c call.Call, t odgm.Target) (call.Answer, error) {
	err := g.mayCall(ctx, t, c.Method)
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
		err = g.mayCall(ctx, t, c.Method)
	} else {
		c.Bulk, err = g.toCall(ctx, t, c.Method, *c.Bulk)
	}
	if g.note(ctx, auth.ActionCall, t, c.Method, err); err != nil {
		return nil, err
	}
	identify(ctx, &c)
	return g.inner.InvokeAsync(ctx, c, t)
}

// toCall returns a bulk call whose condition selects only objects that the caller may call.
func (g *Grid) toCall(ctx context.Context, t odgm.Target, method string, bulk call.Bulk) (*call.Bulk, error) {
	mine, err := g.toRead(ctx, whole(t.Class))
	if err != nil {
		return nil, err
	}
	to := mine.called(method)
	if to.Filter == condition.Never {
		return nil, refusal(auth.From(ctx), invocation, t, to.String())
	}
	if strings.TrimSpace(bulk.Where) == "" || mine.whole && !to.depends() {
		return &bulk, nil
	}
	if bulk.Where, err = g.restrict(ctx, mine, t.Class, bulk.Where, nil); err == nil && to.depends() {
		bulk.Where = joined([]string{to.Filter.String()}, bulk.Where)
	}
	return &bulk, err
}

// Invocation implements [Inner]: a result is for those who may call the method.
func (g *Grid) Invocation(ctx context.Context, class string, partition int, id string, wait bool) (*record.Invocation, error) {
	if _, err := g.mayHave(ctx, class, partition, id); err != nil {
		return nil, err
	}
	return g.inner.Invocation(ctx, class, partition, id, wait)
}

// mayHave returns an asynchronous call, or an error if the caller may not have its result. On an open
// platform, it returns nil.
func (g *Grid) mayHave(ctx context.Context, class string, partition int, id string) (*record.Invocation, error) {
	if g.authority.Open() {
		return nil, nil
	}
	if err := g.mayAsk(ctx, class); err != nil {
		return nil, err
	}
	inv, err := g.inner.Invocation(ctx, class, partition, id, false)
	if err != nil {
		return nil, err
	}
	return inv, g.mayHaveOf(ctx, class, partition, inv)
}

// mayAsk returns an error if the caller may not have the result of any call of a class.
func (g *Grid) mayAsk(ctx context.Context, class string) error {
	if c := auth.From(ctx); !g.authority.Open() && !c.Known() && c.Role(packageOf(class)) == auth.None {
		return refusal(c, invocation, whole(class), "")
	}
	return nil
}

func (g *Grid) mayHaveOf(ctx context.Context, class string, partition int, inv *record.Invocation) error {
	if inv.GetBulk() != nil {
		mine, err := g.rights(ctx, invocation, whole(class))
		if err == nil && !mine.called(inv.GetMethod()).limits(inv) {
			err = g.may(ctx, read, class)
		}
		return err
	}
	return g.mayCall(ctx, calledBy(inv, class, partition), inv.GetMethod())
}

// calledBy returns the object of an asynchronous call.
func calledBy(inv *record.Invocation, class string, partition int) odgm.Target {
	if partition == odgm.AnyPartition { // the id begins with it
		text, _, _ := strings.Cut(inv.GetId(), ".")
		if number, err := strconv.Atoi(text); err == nil {
			partition = number
		}
	}
	return odgm.Target{Class: class, Partition: partition, ID: inv.GetObject()}
}

// limits reports whether toCall has limited a bulk call to the objects of the right.
func (r right) limits(inv *record.Invocation) bool {
	return r.depends() && strings.HasPrefix(inv.GetBulk().GetWhere(), "("+r.Filter.String()+"\n) && (")
}

// Cancel implements [Inner]. To cancel a bulk call takes the right to make all of its calls.
func (g *Grid) Cancel(ctx context.Context, class string, partition int, id string) (*record.Invocation, error) {
	inv, err := g.mayHave(ctx, class, partition, id)
	if err == nil && inv.GetBulk() != nil {
		var mine *rights
		if mine, err = g.rights(ctx, invocation, whole(class)); err == nil {
			if to := mine.called(inv.GetMethod()); to.Filter != condition.Always && !to.limits(inv) {
				err = refusal(auth.From(ctx), invocation, whole(class), to.String())
			}
		}
	}
	var cancelled *record.Invocation
	if err == nil {
		cancelled, err = g.inner.Cancel(ctx, class, partition, id)
	}
	g.note(ctx, auth.ActionCancel, odgm.Target{Class: class, ID: inv.GetObject()}, inv.GetMethod(), err)
	return cancelled, err
}

// Bulks implements [Inner]. It returns those of which the caller may know.
func (g *Grid) Bulks(ctx context.Context, class string) ([]*record.Invocation, error) {
	if _, err := g.rights(ctx, invocation, whole(class)); err != nil {
		return nil, err
	}
	all, err := g.inner.Bulks(ctx, class)
	return g.mine(ctx, whole(class), all), err
}

// BulkCalls implements [Inner]. It returns those of which the caller may know.
func (g *Grid) BulkCalls(ctx context.Context, class, bulk string, state record.InvocationState, cursor string, limit int) ([]*record.Invocation, string, error) {
	if _, err := g.mayHave(ctx, class, odgm.AnyPartition, bulk); err != nil {
		return nil, "", err
	}
	calls, next, err := g.inner.BulkCalls(ctx, class, bulk, state, cursor, limit)
	return g.mine(ctx, whole(class), calls), next, err
}

// CallStats implements [Inner].
func (g *Grid) CallStats(ctx context.Context, class string) ([]call.Stats, error) {
	if err := g.may(ctx, read, class); err != nil {
		return nil, err
	}
	return g.inner.CallStats(ctx, class)
}

// mine returns the asynchronous calls of which the caller may know: those whose results it may have,
// if it has made them itself or may read their objects. They are those of an object, a partition or a
// class.
func (g *Grid) mine(ctx context.Context, of odgm.Target, calls []*record.Invocation) []*record.Invocation {
	if g.authority.Open() {
		return calls
	}
	type about struct {
		object odgm.Target
		method string
	}
	c, judged := auth.From(ctx), map[about]struct{ has, reads bool }{}
	return slices.DeleteFunc(calls, func(inv *record.Invocation) bool {
		if inv.GetBulk() != nil {
			return g.mayHaveOf(ctx, of.Class, odgm.AnyPartition, inv) != nil
		}
		t := odgm.Target{Class: of.Class, Partition: of.Partition, ID: inv.GetObject()}
		if of.ID == "" && inv.GetUnique() { // an id that the caller has chosen does not tell the partition
			t = calledBy(inv, of.Class, of.Partition)
		}
		may, known := judged[about{t, inv.GetMethod()}]
		if !known {
			may.has, may.reads = g.mayCall(ctx, t, inv.GetMethod()) == nil, g.mayRead(ctx, t)
			judged[about{t, inv.GetMethod()}] = may
		}
		own := c.Known() && inv.GetSubject() == c.Subject && inv.GetIssuer() == c.Issuer
		return !may.has || !may.reads && !own
	})
}

// mayRead reports whether the caller may read an object or, without one, what it says of the class.
func (g *Grid) mayRead(ctx context.Context, t odgm.Target) bool {
	mine, err := g.rights(ctx, read, t)
	return err == nil && g.holds(ctx, mine.read, func() string { return "" }, t) == nil
}

// PendingCalls implements [Inner].
func (g *Grid) PendingCalls(ctx context.Context, t odgm.Target, cursor string, limit int) ([]*record.Invocation, string, error) {
	if err := g.mayAsk(ctx, t.Class); err != nil {
		return nil, "", err
	}
	calls, next, err := g.inner.PendingCalls(ctx, t, cursor, limit)
	return g.mine(ctx, t, calls), next, err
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

// Past implements [Inner]. Who may read an object now may read what it was; the same holds for the
// following methods.
func (g *Grid) Past(ctx context.Context, t odgm.Target, at object.Moment, sel object.Selector) (object.Object, object.Ref, error) {
	var o object.Object
	var ref object.Ref
	var failed error
	seen, err := g.look(ctx, t, func() { o, ref, failed = g.inner.Past(ctx, t, at, sel) })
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
	switch {
	case err != nil:
		return nil, 0, err
	case len(seen.hidden) == 0:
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
	if err == nil && seen.hidden[strings.ToLower(key)] {
		err = g.noEntry(t, key)
	}
	if err != nil {
		return object.Series{}, err
	}
	return series, failed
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
