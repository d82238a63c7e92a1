package endpoint

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// waking has the devices of a class that have connected, and have not been sent yet what is open.
// The goroutine that publishes changes sends that: otherwise a new call could overtake older ones,
// and an old wish could follow a newer one.
type waking struct {
	ready chan struct{} // has a value after add

	mu  sync.Mutex
	ids map[string]bool
}

func newWaking() *waking { return &waking{ready: make(chan struct{}, 1)} }

func (w *waking) add(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ids == nil {
		w.ids = map[string]bool{}
	}
	w.ids[id] = true
	select {
	case w.ready <- struct{}{}:
	default:
	}
}

// take returns the devices and forgets them.
func (w *waking) take() (ids map[string]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ids, w.ids = w.ids, nil
	return ids
}

// greet sends the devices that have connected what is open.
func (v *values) greet(ctx context.Context) {
	for id := range v.c.waking.take() {
		if err := v.sendOpen(ctx, id); err != nil && ctx.Err() == nil && fault.CodeOf(err) != fault.NoObject {
			v.c.e.complaints.log(v.c.e.log, "open wishes and calls not sent", "class", v.c.name, "object", id, "error", err)
		}
	}
}

// sendOpen sends the wishes and the open calls of a device, in the order in which they were made.
func (v *values) sendOpen(ctx context.Context, id string) error {
	t := odgm.Target{Class: v.c.name, Partition: odgm.AnyPartition, ID: id}
	open, _, err := v.c.e.grid.Get(ctx, t, object.Selector{Prefixes: []string{object.Call, object.Desired}})
	if err != nil || len(open.State) == 0 {
		return err
	}
	v.asked[id] = open.Version
	attachment := keys.EncodeAttachment(map[string]string{keys.Version: strconv.FormatUint(open.Version, 10), keys.Again: "true"})
	slices.SortStableFunc(open.State, func(a, b object.Entry) int { return cmp.Compare(a.Version, b.Version) })
	for _, e := range open.State {
		address := device.Address{Class: v.c.name, Object: id, Key: e.Key}.String()
		key, err := zenoh.NewKeyExpr(address)
		if err != nil {
			continue // a key such as a::b has no address on Zenoh
		}
		o := &zenoh.PutOptions{Attachment: attachment, CongestionControl: zenoh.CongestionControlBlock}
		if e.Measured != 0 {
			o.Timestamp = v.c.e.stamp(time.Unix(0, e.Measured))
		}
		if err := v.c.e.send(ctx, v.to, func(where zenoh.Locality) error {
			o.AllowedDestination = where
			return v.c.e.session.Put(ctx, key, e.Data, o)
		}); err != nil {
			return err
		}
		v.published(address, "", false)
		if strings.HasPrefix(e.Key, object.Call) {
			v.c.ask(ctx, id, e.Key, e.Data)
		}
	}
	return nil
}
