package mqtt

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// unsteady is a grid that is away for some requests.
type unsteady struct {
	Grid
	mu    sync.Mutex
	away  func(what string) bool // a value that is written, or the object that is read
	tried map[string]int
}

func (u *unsteady) try(what string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.away != nil && u.away(what) {
		u.tried[what]++
		return fault.New(fault.Unavailable, "the grid is away")
	}
	return nil
}

// set sets which requests fail.
func (u *unsteady) set(away func(string) bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.away, u.tried = away, map[string]int{}
}

func (u *unsteady) failed(what string) int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.tried[what]
}

func (u *unsteady) Write(ctx context.Context, t odgm.Target, change object.Change, opt odgm.WriteOptions) (odgm.Written, error) {
	what := "presence"
	if len(change.Puts) > 0 {
		what = string(change.Puts[0].Data)
	}
	if err := u.try(what); err != nil {
		return odgm.Written{}, err
	}
	return u.Grid.Write(ctx, t, change, opt)
}

func (u *unsteady) Get(ctx context.Context, t odgm.Target, sel object.Selector) (object.Object, object.Ref, error) {
	if err := u.try(t.ID); err != nil {
		return object.Object{}, object.Ref{}, err
	}
	return u.Grid.Get(ctx, t, sel)
}

func always(string) bool { return true }

// unsteady has the server use a grid that can be away.
func (r *rig) unsteady(change func(*Config)) *unsteady {
	r.t.Helper()
	r.server.Close(r.t.Context())
	u := &unsteady{Grid: r.server.grid, tried: map[string]int{}}
	cfg := DefaultConfig()
	if change != nil {
		change(&cfg)
	}
	var err error
	if r.server, err = New(u, cfg, slog.New(slog.NewTextHandler(r.log, nil)), prometheus.NewRegistry()); err != nil {
		r.t.Fatal(err)
	}
	r.address = r.listen()
	return u
}

func (c *raw) publish(id uint16, topic, value string) {
	qos := byte(min(id, 1))
	c.send(packets.PUBLISH, &packets.Publish{Topic: topic, QoS: qos, PacketID: id, Payload: []byte(value), Properties: &packets.Properties{}})
}

// What a client has sent after a message that is given up is not written before it.
func TestOrderWhileGridIsAway(t *testing.T) {
	r := newRig(t, nil)
	grid := r.unsteady(func(c *Config) { c.RequestTimeout = time.Second / 2 })
	grid.set(func(value string) bool { return value == "1" })
	c := r.dial()
	c.connect(packets.Connect{ClientID: "writer"})
	c.publish(1, "iot.thermostat/t1/a", "1")
	c.publish(2, "iot.thermostat/t1/a", "2")
	if got := receive[*packets.Disconnect](c); got.ReasonCode != 0x89 {
		t.Errorf("disconnected with %#x", got.ReasonCode)
	}
	c.ended()
	if got := r.value("iot.thermostat/t1/a"); got != "" {
		t.Errorf("%s is written, and 1 will come again", got)
	}
}

// The will of a client does not replace what it publishes when it is back.
func TestWillWhileGridIsAway(t *testing.T) {
	r := newRig(t, nil)
	grid := r.unsteady(nil)
	hello := packets.Connect{ClientID: "lamp", WillFlag: true, WillTopic: "iot.thermostat/t1/state", WillMessage: []byte("gone"), WillProperties: &packets.Properties{}}
	c := r.dial()
	c.connect(hello)
	grid.set(always)
	_ = c.Close()
	until(t, "the will has been tried", func() bool { return grid.failed("gone") > 3 })
	c = r.dial()
	c.connect(hello)
	c.publish(1, "iot.thermostat/t1/state", "here")
	until(t, "the message has been tried", func() bool { return grid.failed("here") > 0 })
	grid.set(nil)
	receive[*packets.Puback](c)
	until(t, "the will is written or given up", func() bool {
		received := r.server.metrics.received
		return testutil.ToFloat64(received.WithLabelValues(written))+testutil.ToFloat64(received.WithLabelValues(failed)) == 2
	})
	if got := r.value("iot.thermostat/t1/state"); got != "here" {
		t.Errorf("the state of a connected client is %s", got)
	}
}

// A device that leaves while the grid is away is offline as soon as the grid is back.
func TestPresenceWhileGridIsAway(t *testing.T) {
	r := newRig(t, nil)
	grid := r.unsteady(nil)
	c := r.dial()
	c.connect(packets.Connect{ClientID: "iot.thermostat/t1"})
	grid.set(always)
	_ = c.Close()
	until(t, "the grid has been told", func() bool { return grid.failed("presence") > 0 })
	grid.set(nil)
	r.await("iot.thermostat/t1/online", "false")
}

// A subscriber gets a change whose value cannot be read at first.
func TestValueWhileGridIsAway(t *testing.T) {
	r := newRig(t, nil)
	grid := r.unsteady(nil)
	r.set("shop.cart/c1/total", "1")
	c := r.client5("", nil)
	c.subscribe(paho.SubscribeOptions{Topic: "shop.cart/c1/total"})
	if got := c.next(); got != "shop.cart/c1/total=1" {
		t.Errorf("got %s", got)
	}
	grid.set(func(id string) bool { return id == "c1" })
	r.set("shop.cart/c1/total", "2")
	until(t, "the value has been read", func() bool { return grid.failed("c1") > 0 })
	grid.set(nil)
	if got := c.next(); got != "shop.cart/c1/total=2" {
		t.Errorf("got %s", got)
	}
}
