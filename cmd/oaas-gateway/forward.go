package main

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
	"github.com/hpcclab/oaas-go/gateway/mqtt"
)

// reserved are the first levels of keys that belong to the platform and to Zenoh itself.
var reserved = []string{"oaas", "oprc", "@"}

// forwarder passes messages of MQTT clients to the rules of routers, and publishes them on Zenoh.
type forwarder struct {
	session *zenoh.Session
	mu      sync.Mutex
	seen    map[zenoh.KeyExpr]time.Time // when a rule on these keys last took a message
}

func newForwarder(session *zenoh.Session) *forwarder {
	return &forwarder{session: session, seen: map[zenoh.KeyExpr]time.Time{}}
}

// awayTime is how long a router with rules may be away, such as for a restart. Meanwhile, its
// messages have to be sent again, and afterwards they count as those that no rule takes.
const awayTime = 2 * time.Minute

// forward takes only messages with a rule or a subscriber, so that the sender is told of a wrong
// topic. One with an id is on the disks of all rules when forward returns.
func (f *forwarder) forward(ctx context.Context, p mqtt.Publication) (taken bool, err error) {
	if first, _, _ := strings.Cut(p.Topic, "/"); slices.Contains(reserved, first) {
		return false, nil
	}
	key, err := zenoh.NewKeyExpr(p.Topic)
	if err != nil {
		return false, fault.Wrap(fault.InvalidArgument, err, "topic %q is no key of Zenoh", p.Topic)
	}
	if key.IsWild() { // which would include keys of the platform
		return false, nil
	}
	var takers []string
	if p.ID != "" {
		if takers, err = f.pass(ctx, key, p); err != nil {
			return false, err
		}
	}
	return f.publish(ctx, key, p, takers)
}

// pass passes a message to the rules on its key, and returns the names of those that have it on
// disk.
func (f *forwarder) pass(ctx context.Context, key zenoh.KeyExpr, p mqtt.Publication) (takers []string, err error) {
	at, err := zenoh.NewKeyExpr(keys.Take + key.String())
	if err != nil {
		return nil, fault.Wrap(fault.InvalidArgument, err, "topic %q", p.Topic)
	}
	beside := map[string]string{keys.MessageID: p.ID}
	if len(p.Payload) == 0 { // as for entries
		beside[keys.Deleted] = "true"
	}
	if !p.Measured.IsZero() {
		beside[keys.Time] = p.Measured.UTC().Format(time.RFC3339Nano)
	}
	o := &zenoh.GetOptions{Target: zenoh.QueryTargetAll, Consolidation: zenoh.ConsolidationNone, Payload: p.Payload, Attachment: keys.EncodeAttachment(beside)}
	if deadline, ok := ctx.Deadline(); ok {
		o.Timeout = max(time.Until(deadline), time.Millisecond)
	}
	replies, err := f.session.Get(ctx, at, "", nil, o)
	if err != nil {
		return nil, fault.Wrap(fault.Unavailable, err, "pass %s to rules", key)
	}
	var failed error
	for reply := range replies {
		if reply.Err() != nil {
			failed = fault.Wrap(fault.Unavailable, reply.Err(), "pass %s to rules", key)
			continue
		}
		sample := reply.Sample()
		if said, wrong := keys.DecodeAttachment(sample.Attachment()); wrong == nil && said[keys.Taker] != "" {
			takers = append(takers, said[keys.Taker])
			f.saw(sample.Payload().String())
		}
	}
	if failed == nil && len(takers) == 0 && f.isAway(key) {
		failed = fault.New(fault.Unavailable, "the router with the rules for %s is away", key)
	}
	return takers, failed
}

// saw remembers that there is a rule on some keys.
func (f *forwarder) saw(expr string) {
	keys, err := zenoh.NewKeyExpr(strings.Clone(expr))
	if err != nil {
		return // no rule has such keys
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.seen[keys] = time.Now()
}

// isAway reports whether there was a rule on a key a short time ago.
func (f *forwarder) isAway(key zenoh.KeyExpr) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.seen, func(_ zenoh.KeyExpr, last time.Time) bool { return time.Since(last) > awayTime })
	for keys := range f.seen {
		if keys.Includes(key) {
			return true
		}
	}
	return false
}

// publish publishes a message for all but the rules that have it. taken is false if there are none,
// and nobody subscribes to its key.
func (f *forwarder) publish(ctx context.Context, key zenoh.KeyExpr, p mqtt.Publication, takers []string) (taken bool, err error) {
	var beside []byte
	if len(takers) > 0 {
		beside = keys.EncodeAttachment(map[string]string{keys.Taker: strings.Join(takers, " ")})
	} else if some, err := f.hasSubscriber(ctx, key); err != nil || !some {
		return false, err
	}
	var at zenoh.Timestamp
	if !p.Measured.IsZero() {
		at = zenoh.Timestamp{Time: wire.NTP64(p.Measured), ID: f.session.ZID()}
	}
	if len(p.Payload) == 0 {
		err = f.session.Delete(ctx, key, &zenoh.DeleteOptions{CongestionControl: zenoh.CongestionControlBlock, Attachment: beside, Timestamp: at})
	} else {
		err = f.session.Put(ctx, key, p.Payload, &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock, Attachment: beside, Timestamp: at})
	}
	if err != nil {
		return false, fault.Wrap(fault.Unavailable, err, "publish %s on Zenoh", key)
	}
	return true, nil
}

func (f *forwarder) hasSubscriber(ctx context.Context, key zenoh.KeyExpr) (bool, error) {
	unavailable := func(err error) error {
		return fault.Wrap(fault.Unavailable, err, "find subscribers of %s on Zenoh", key)
	}
	publisher, err := f.session.DeclarePublisher(ctx, key, nil)
	if err != nil {
		return false, unavailable(err)
	}
	defer publisher.Drop()
	// The router answers in order: after this answer, it has named all subscribers.
	replies, err := f.session.Liveliness().Get(ctx, key, nil, nil)
	if err != nil {
		return false, unavailable(err)
	}
	for reply := range replies {
		if reply.Err() != nil {
			return false, unavailable(reply.Err())
		}
	}
	return publisher.MatchingStatus().Matching, nil
}
