package endpoint

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// values publishes the values of changed entries at their plain addresses, except for those that
// Zenoh's subscribers have received from the device itself.
type values struct {
	c  *class
	to zenoh.Locality
	// until is when a device's own value may have reached the subscribers before one that was
	// published here at the same address, although it was committed after it. It is then published
	// again, so that the last value is the one that the object has.
	until map[string]settlings
	// asked has the versions of objects up to which their devices got the calls when they connected.
	// It is cleared when no change waits.
	asked map[string]uint64
}

// settlings has that time for all subscribers, and for those who get no private samples: they also get
// values that others do not.
type settlings struct{ all, limited time.Time }

const (
	// settling is the longest time that a device's value usually takes to be committed.
	settling = time.Second
	// maxSettling limits the number of addresses in until.
	maxSettling = 4096
)

func (v *values) publish(ctx context.Context, change *odgm.Change) error {
	if !v.c.addressed(change.Object, change.Partition) {
		return nil
	}
	beside := version(change.Version)
	if change.Depth > 0 {
		beside[keys.Depth] = strconv.FormatUint(uint64(change.Depth), 10)
	}
	attachment := keys.EncodeAttachment(beside)
	for i := range change.Entries {
		e := &change.Entries[i]
		address := device.Address{Class: v.c.name, Object: change.Object, Key: e.Key}.String()
		key, err := zenoh.NewKeyExpr(address)
		if err != nil || e.Via == via && !change.Time.Before(v.until[address].limited) {
			continue // a key such as a::b has no address on Zenoh
		}
		repeats := e.Via == viaPrivate && !change.Time.Before(v.until[address].all)
		value, err := odgm.ValueOf(ctx, v.c.e.grid, change, e)
		if err != nil {
			return err
		}
		at := change.Time
		if e.Measured != 0 {
			at = time.Unix(0, e.Measured)
		}
		stamp := v.c.e.stamp(at)
		err = v.c.e.send(ctx, v.to, func(where zenoh.Locality) error {
			if value == nil {
				return v.c.e.session.Delete(ctx, key, &zenoh.DeleteOptions{
					Attachment: attachment, Timestamp: stamp, CongestionControl: zenoh.CongestionControlBlock, AllowedDestination: where, Repeats: repeats,
				})
			}
			return v.c.e.session.Put(ctx, key, value, &zenoh.PutOptions{
				Attachment: attachment, Timestamp: stamp, CongestionControl: zenoh.CongestionControlBlock, AllowedDestination: where, Repeats: repeats,
			})
		})
		if err != nil {
			return err
		}
		v.published(address, e.Via, repeats)
		if value != nil && strings.HasPrefix(e.Key, object.Call) && v.c.spec.Load().Devices != nil && change.Version > v.asked[change.Object] {
			v.c.ask(ctx, change.Object, e.Key, value)
		}
	}
	return nil
}

// published records when a value was published that was written by a way, and whether it was only
// repeated.
func (v *values) published(address, by string, repeats bool) {
	now := time.Now()
	if len(v.until) >= maxSettling {
		for address, until := range v.until {
			if now.After(until.limited) || len(v.until) >= maxSettling {
				delete(v.until, address)
			}
		}
	}
	last := v.until[address]
	extend := func(until *time.Time, had bool) {
		at := now
		if !had {
			at = now.Add(settling)
		}
		if at.After(*until) {
			*until = at
		}
	}
	extend(&last.limited, by == via)
	if !repeats {
		extend(&last.all, by == via || by == viaPrivate)
	}
	v.until[address] = last
}
