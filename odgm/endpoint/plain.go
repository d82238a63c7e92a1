package endpoint

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// These mark changes whose values the subscribers on Zenoh have received from the sender itself: all
// of them, or those from whom the router keeps no private samples.
const (
	via        = "zenoh"
	viaPrivate = "zenoh, private"
)

// wantPlain adds the declarations for the plain addresses of the class to those that it needs.
func (c *class) wantPlain(all map[string]func(context.Context) (declared, error), devices bool) {
	text := c.name + "/*/**"
	all["subscriber "+text] = c.subscriber(text, c.takePlain)
	if devices {
		for _, kind := range []string{object.Result, object.Error} {
			answers := c.name + "/*/" + strings.TrimSuffix(kind, ":") + "/*/**"
			all["subscriber "+answers] = c.subscriber(answers, c.takeAnswer)
		}
		all["presence"] = c.presence
	}
	all["queryable "+text] = func(ctx context.Context) (declared, error) {
		key, err := zenoh.NewKeyExpr(text)
		if err != nil {
			return nil, err
		}
		return keep(c.e.session.DeclareQueryable(ctx, key, zenoh.Closure[*zenoh.Query]{Call: c.askPlain}, &zenoh.QueryableOptions{Complete: true}))
	}
}

// ofGrid reports whether a message comes from a grid: only their publications carry the version of
// an object. To take them as writes would make an endless loop of two grids that have the class.
func ofGrid(beside map[string]string) bool { return beside[keys.Version] != "" }

// takePlain is the handler of the subscriber for plain addresses, except for the answers of devices
// to calls.
func (c *class) takePlain(s zenoh.Sample) { c.takeAt(s, false) }

// takeAnswer is the handler of the subscribers for those answers. They have subscribers and lanes
// of their own, because readings of a device can wait for a method that waits for its answer.
func (c *class) takeAnswer(s zenoh.Sample) { c.takeAt(s, true) }

func (c *class) takeAt(s zenoh.Sample, answers bool) {
	beside := besideOf(s.Attachment())
	if ofGrid(beside) {
		return
	}
	operation := "put"
	if s.Kind() == zenoh.SampleKindDelete {
		operation = "delete"
	}
	key := s.KeyExpr().String()
	a, err := device.Parse(key)
	call, _ := object.AnswerTo(a.Key)
	if answers != (call != "" && c.spec.Load().Devices != nil) {
		return
	}
	if err != nil {
		c.do(s.KeyExpr(), operation, s.User(), beside, func(context.Context) error { return err })
		return
	}
	c.checkSpelling(s.KeyExpr(), a)
	lanes := c.e.lanes
	if answers {
		lanes = c.e.answers
	}
	lanes.put(c.name+"\x00"+a.Object, func() {
		c.do(s.KeyExpr(), operation, s.User(), beside, func(ctx context.Context) error {
			if auth.From(ctx) == auth.ZenohSession && s.KeyExpr().IsWild() { // the router may have admitted it for other classes
				return fault.New(fault.Unauthenticated, "an address with wildcards needs a credential in the message")
			}
			opt, err := writeOptions(beside)
			if err != nil {
				return err
			}
			if a.Key != "" && a.String() == key { // else the subscribers have got another key
				if opt.Via = via; s.Private() {
					opt.Via = viaPrivate
				}
			}
			t := odgm.Target{Class: c.name, Partition: odgm.AnyPartition, ID: a.Object}
			if a.Key == "" && s.Kind() == zenoh.SampleKindDelete {
				_, err = c.e.grid.Delete(ctx, t, object.Expect{}, opt)
				return err
			}
			_, err = c.write(ctx, t, a, s.Payload(), measured(s), opt)
			return err
		})
	})
}

// checkSpelling warns of a device that uses another spelling of its address than the platform, such as
// one with capital letters. It subscribes to nothing that the platform publishes.
func (c *class) checkSpelling(key zenoh.KeyExpr, a device.Address) {
	if own := a.String(); own != key.String() {
		c.e.misspelt.log(c.e.log, "wishes, calls and changes are not published on this key: use the other one", "key", key, "use", own)
	}
}

// measured returns when the value of a sample was measured: its timestamp, which the first router
// adds if the device does not.
func measured(s zenoh.Sample) time.Time {
	if s.Timestamp().IsZero() {
		return time.Time{}
	}
	return s.Timestamp().When()
}

// stamp is the inverse of measured, for what the endpoint sends.
func (e *Endpoint) stamp(at time.Time) zenoh.Timestamp {
	return zenoh.Timestamp{Time: wire.NTP64(at), ID: e.session.ZID()}
}

// write writes a payload at a plain address. An empty one deletes the entry.
func (c *class) write(ctx context.Context, t odgm.Target, a device.Address, payload []byte, at time.Time, opt odgm.WriteOptions) (odgm.Written, error) {
	spec := c.spec.Load()
	change, err := a.Write(spec, payload, at)
	if err != nil {
		return odgm.Written{}, err
	}
	w, err := c.e.grid.Write(ctx, t, change, opt)
	return w, device.Refused(spec, err)
}

// askPlain is the handler of the queryable for plain addresses. A query with a payload writes.
func (c *class) askPlain(q *zenoh.Query) {
	writes := q.Payload() != nil
	if writes && (q.KeyExpr().IsWild() && !strings.HasPrefix(q.KeyExpr().String(), c.name+"/") || ofGrid(besideOf(q.Attachment()))) {
		return // matches by chance, or is a call that another grid sends to a device
	}
	c.e.admit(&request{e: c.e, class: c, query: q, plain: true}, writes)
}

func (r *request) plainOperation() string {
	if r.query.Payload() != nil {
		return "set"
	}
	return "get"
}

// answerPlain answers a query for plain addresses.
func (r *request) answerPlain(ctx context.Context) error {
	expr := r.query.KeyExpr()
	if expr.IsWild() && r.query.Payload() == nil {
		return r.find(ctx, expr.String())
	}
	a, err := device.Parse(expr.String())
	if err != nil {
		return err
	}
	t := odgm.Target{Class: r.class.name, Partition: odgm.AnyPartition, ID: a.Object}
	if r.query.Payload() != nil {
		opt, err := writeOptions(r.attachment)
		if err != nil {
			return err
		}
		at := time.Time{}
		if text := r.attachment[keys.Time]; text != "" {
			if at, err = plain.ParseTime(text); err != nil {
				return fault.Wrap(fault.InvalidArgument, err, "attachment %s", keys.Time)
			}
		}
		w, err := r.class.write(ctx, t, a, r.query.Payload(), at, opt)
		if err != nil {
			return err
		}
		return r.value(ctx, expr, object.Entry{}, w.Version)
	}
	if a.Key == "" {
		return r.whole(ctx, expr, t)
	}
	e, meta, err := r.e.grid.Entry(ctx, t, a.Key)
	if err != nil {
		return err
	}
	return r.value(ctx, expr, e, meta.Version)
}

// value sends the value of an entry as it stands.
func (r *request) value(ctx context.Context, key zenoh.KeyExpr, e object.Entry, version uint64) error {
	return r.sendPlain(ctx, key, e.Data, version, e.Measured, zenoh.Encoding{})
}

// whole sends an object as JSON, which could be put at its address.
func (r *request) whole(ctx context.Context, key zenoh.KeyExpr, t odgm.Target) error {
	o, _, err := r.e.grid.Get(ctx, t, object.Everything)
	if err != nil {
		return err
	}
	return r.sendPlain(ctx, key, device.AppendJSON(nil, o.State), o.Version, 0, zenoh.EncodingApplicationJSON)
}

func (r *request) sendPlain(ctx context.Context, key zenoh.KeyExpr, payload []byte, n uint64, measured int64, encoding zenoh.Encoding) error {
	o := &zenoh.ReplyOptions{Encoding: encoding}
	if r.attachment != nil {
		o.Attachment = keys.EncodeAttachment(version(n))
	}
	if measured != 0 {
		o.Timestamp = r.e.stamp(time.Unix(0, measured))
	}
	if err := r.query.Reply(ctx, key, payload, o); err != nil {
		return errors.Join(errReply, err)
	}
	return nil
}

// find answers a query with wildcards: with the objects as JSON if its key has the two parts of an
// object's address, else with the values of all entries that match.
func (r *request) find(ctx context.Context, expr string) error {
	parts := strings.Split(expr, "/")
	id, key := "", "" // how those that match begin
	single, objects := false, false
	if len(parts) > 1 && parts[0] != "**" && parts[1] != "**" {
		objects = len(parts) == 2
		id, _, _ = strings.Cut(parts[1], "$")
		id = strings.TrimSuffix(id, "*")
		single = id == parts[1]
		levels := parts[2:]
		if wild := slices.IndexFunc(levels, keys.IsWild); wild >= 0 {
			levels = levels[:wild]
		}
		key = strings.Join(levels, ":")
	}
	if _, err := object.NormalizePrefix(id); err != nil {
		return nil //nolint:nilerr // no object has such an id
	}
	if _, err := object.NormalizePrefix(key); err != nil {
		return nil //nolint:nilerr // no entry has such a key
	}
	visit := func(id string) error {
		t := odgm.Target{Class: r.class.name, Partition: odgm.AnyPartition, ID: id}
		var err error
		if objects {
			err = r.wholeIf(ctx, t)
		} else {
			err = r.entries(ctx, t, key)
		}
		if fault.CodeOf(err) == fault.NoObject { // deleted meanwhile
			return nil
		}
		return err
	}
	if single {
		return visit(id)
	}
	for page := (object.Page{Prefix: id, Limit: object.MaxLimit}); ; {
		metas, next, err := r.e.grid.ListObjects(ctx, r.class.name, odgm.AnyPartition, page)
		if err != nil {
			return err
		}
		for _, meta := range metas {
			if !r.class.addressed(meta.ID, meta.Partition) {
				continue
			}
			if err := visit(meta.ID); err != nil {
				return err
			}
		}
		if page.Cursor = next; next == nil {
			return nil
		}
	}
}

// addressed reports whether a plain address means the object in this partition: it has none, so
// that of the id counts.
func (c *class) addressed(id string, partition uint32) bool {
	spec := c.spec.Load()
	return odgm.PartitionOf(id, spec.Partitions) == partition
}

// wholeIf sends an object as JSON if its address matches the query.
func (r *request) wholeIf(ctx context.Context, t odgm.Target) error {
	key, err := zenoh.NewKeyExpr(device.Address{Class: t.Class, Object: t.ID}.String())
	if err != nil || !key.Intersects(r.query.KeyExpr()) {
		return nil //nolint:nilerr // it has no address on Zenoh
	}
	return r.whole(ctx, key, t)
}

// entries sends the entries of an object whose keys begin with the prefix and match the query.
func (r *request) entries(ctx context.Context, t odgm.Target, prefix string) error {
	for page := (object.Page{Prefix: prefix, Limit: object.MaxLimit}); ; {
		list, meta, next, err := r.e.grid.ListEntries(ctx, t, page)
		if err != nil {
			return err
		}
		for i := range list {
			key, err := zenoh.NewKeyExpr(device.Address{Class: t.Class, Object: t.ID, Key: list[i].Key}.String())
			if err != nil || !key.Intersects(r.query.KeyExpr()) {
				continue
			}
			if err := r.value(ctx, key, list[i], meta.Version); err != nil {
				return err
			}
		}
		if page.Cursor = next; next == nil {
			return nil
		}
	}
}
