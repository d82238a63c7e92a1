package mqtt

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	old "github.com/eclipse/paho.mqtt.golang"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

func kept(c *paho.Connect) {
	c.CleanStart, c.Properties = false, &paho.ConnectProperties{SessionExpiryInterval: ptr(uint32(3600))}
}

func ptr[T interface{}](v T) *T { return &v }

// A client that comes back gets what it has not acknowledged, what has changed, and deletions.
func TestSessionIsKept(t *testing.T) {
	r := newRig(t, nil)
	r.set("iot.thermostat/t1/a", "1")
	r.set("iot.thermostat/t1/b", "1")
	c := r.dial()
	hour := uint32(3600)
	hello := packets.Connect{ClientID: "sleeper", Properties: &packets.Properties{SessionExpiryInterval: &hour}}
	if c.connect(hello).SessionPresent {
		t.Fatal("there is a session already")
	}
	c.subscribe("iot.thermostat/t1/#", 1)
	first := receive[*packets.Publish](c)
	second := receive[*packets.Publish](c)
	c.send(packets.PUBACK, &packets.Puback{PacketID: second.PacketID, Properties: &packets.Properties{}})
	c.send(packets.PINGREQ, &packets.Pingreq{}) // so that the acknowledgement has arrived
	receive[*packets.Pingresp](c)
	_ = c.Close()
	until(t, "the client is away", func() bool {
		r.server.mu.Lock()
		defer r.server.mu.Unlock()
		return r.server.sessions["sleeper"].owner == nil
	})
	r.set("iot.thermostat/t1/a", "2")
	r.set("iot.thermostat/t1/b", "")

	c = r.dial()
	if !c.connect(hello).SessionPresent {
		t.Fatal("the session is gone")
	}
	got := map[string]string{}
	for i := 0; len(got) < 2 || got["iot.thermostat/t1/a"] != "2"; i++ {
		m := receive[*packets.Publish](c)
		if again := m.PacketID == first.PacketID && string(m.Payload) == string(first.Payload); i == 0 && (!m.Duplicate || !again) {
			t.Errorf("the first message is %+v, want %+v again", m, first)
		}
		got[m.Topic] = string(m.Payload)
	}
	if got["iot.thermostat/t1/b"] != "" {
		t.Errorf("a deletion is not told: %v", got)
	}
	_ = c.Close()
	hello.CleanStart = true
	c = r.dial()
	if c.connect(hello).SessionPresent || !c.silent() {
		t.Error("a clean start keeps the session")
	}
}

// A message that was sent with QoS 1 is repeated with QoS 1, whatever the subscription has now.
func TestRepeatedWithItsQoS(t *testing.T) {
	r := newRig(t, nil)
	r.set("iot.thermostat/t1/a", "1")
	hour := uint32(3600)
	hello := packets.Connect{ClientID: "sleeper", Properties: &packets.Properties{SessionExpiryInterval: &hour}}
	c := r.dial()
	c.connect(hello)
	c.subscribe("iot.thermostat/t1/#", 1)
	first := receive[*packets.Publish](c)
	c.subscribe("iot.thermostat/t1/#", 0)
	_ = c.Close()
	c = r.dial()
	if !c.connect(hello).SessionPresent {
		t.Fatal("the session is gone")
	}
	if again := receive[*packets.Publish](c); again.QoS != 1 || !again.Duplicate || again.PacketID != first.PacketID {
		t.Errorf("the message is %+v, want %+v again", again, first)
	}
}

// Two devices with the same client id end each other's connections for ever, and clients of MQTT
// 3.1.1 are not told why: the log says so.
func TestTwins(t *testing.T) {
	r := newRig(t, nil)
	for i := range 3 {
		if strings.Contains(r.log.String(), "same client id") {
			t.Errorf("a warning after %d connections", i)
		}
		r.client3("iot.thermostat/t1", func(o *old.ClientOptions) { o.SetAutoReconnect(false) })
	}
	if log := r.log.String(); !strings.Contains(log, "same client id") || !strings.Contains(log, "client=iot.thermostat/t1") {
		t.Errorf("the log is:\n%s", log)
	}
}

// A client that subscribes again gets the present values, and not what was deleted before it came.
func TestDeletionsAreToldOnce(t *testing.T) {
	r := newRig(t, nil)
	r.set("iot.thermostat/t1/a", "1")
	c := r.client5("sleeper", kept)
	c.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/t1/#"})
	c.next()
	_ = c.Disconnect(&paho.Disconnect{})
	until(t, "the client is away", func() bool {
		r.server.mu.Lock()
		defer r.server.mu.Unlock()
		return r.server.sessions["sleeper"].owner == nil
	})
	r.set("iot.thermostat/t1/a", "")
	c = r.client5("sleeper", kept)
	if got := c.next(); got != "iot.thermostat/t1/a=" {
		t.Errorf("the deletion is %s", got)
	}
	r.set("iot.thermostat/t1/a", "2")
	c.next()
	c.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/t1/#"})
	if got := c.next(); got != "iot.thermostat/t1/a=2" {
		t.Errorf("after 2, the client gets %s", got)
	}
}

func TestTakeOver(t *testing.T) {
	r := newRig(t, nil)
	first := r.client5("same", kept)
	first.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/#", QoS: 1})
	second := r.client5("same", kept)
	if d := inTime(t, first.gone, "reason"); d.ReasonCode != 0x8e || !second.answer.SessionPresent {
		t.Errorf("the first connection ends with %#x, and the second has %+v", d.ReasonCode, second.answer)
	}
	r.set("iot.thermostat/t1/a", "1")
	if got := second.next(); got != "iot.thermostat/t1/a=1" {
		t.Errorf("the second connection gets %s", got)
	}
	if n := testutil.ToFloat64(r.server.metrics.ended.WithLabelValues("taken over")); n != 1 {
		t.Errorf("%v ended connections are counted, want 1", n)
	}
}

func TestWill(t *testing.T) {
	r := newRig(t, nil)
	connect := func(id string, delay uint32) *raw {
		c := r.dial()
		c.connect(packets.Connect{
			ClientID: id, WillFlag: true, WillTopic: "iot.thermostat/t1/" + id, WillMessage: []byte("gone"), WillProperties: &packets.Properties{WillDelayInterval: &delay},
			Properties: &packets.Properties{SessionExpiryInterval: ptr(uint32(3600))},
		})
		return c
	}
	polite, wanted, back, late := connect("polite", 0), connect("wanted", 0), connect("back", 1), connect("late", 1)
	polite.send(packets.DISCONNECT, &packets.Disconnect{Properties: &packets.Properties{}})
	wanted.send(packets.DISCONNECT, &packets.Disconnect{ReasonCode: 4, Properties: &packets.Properties{}})
	_, _ = back.Close(), late.Close()
	connect("back", 1)
	r.await("iot.thermostat/t1/wanted", "gone")
	r.await("iot.thermostat/t1/late", "gone")
	if r.value("iot.thermostat/t1/polite")+r.value("iot.thermostat/t1/back") != "" {
		t.Error("the will of a client is published that said goodbye, or came back in time")
	}
}

// Each change goes to one member of a group, and to another one if the first leaves without an
// acknowledgement.
func TestSharedSubscription(t *testing.T) {
	r := newRig(t, nil)
	lazy := r.dial()
	lazy.connect(packets.Connect{ClientID: "lazy"})
	lazy.subscribe("$share/g/iot.thermostat/#", 1)
	var members []*client5
	for range 2 {
		c := r.client5("", nil)
		c.subscribe(paho.SubscribeOptions{Topic: "$share/g/iot.thermostat/#", QoS: 1})
		members = append(members, c)
	}
	const changes = 60
	for i := range changes {
		r.set("iot.thermostat/t1/a", fmt.Sprint(i))
	}
	receive[*packets.Publish](lazy)
	_ = lazy.Close()
	seen := map[string]int{}
	for range changes {
		select {
		case m := <-members[0].messages:
			seen[string(m.Payload)]++
		case m := <-members[1].messages:
			seen[string(m.Payload)]++
		case <-time.After(patience):
			t.Fatalf("%d of %d changes have come", len(seen), changes)
		}
	}
	if len(seen) != changes {
		t.Errorf("%d different changes, want %d", len(seen), changes)
	}
}

// Options of subscriptions in MQTT 5.
func TestSubscriptionOptions(t *testing.T) {
	r := newRig(t, nil)
	r.set("iot.thermostat/t1/a", "0")
	c := r.client5("", nil)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if _, err := c.Subscribe(ctx, &paho.Subscribe{
		Properties:    &paho.SubscribeProperties{SubscriptionIdentifier: ptr(5)},
		Subscriptions: []paho.SubscribeOptions{{Topic: "iot.thermostat/t1/a", RetainHandling: 2, NoLocal: true, RetainAsPublished: true}},
	}); err != nil {
		t.Fatal(err)
	}
	c.publish("iot.thermostat/t1/a", "own", nil)
	r.set("iot.thermostat/t1/a", "1")
	if m := inTime(t, c.messages, "message"); string(m.Payload) != "1" || !m.Retain || m.Properties.SubscriptionIdentifier == nil || *m.Properties.SubscriptionIdentifier != 5 {
		t.Errorf("got %+v", m)
	}
	c.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/t1/a", RetainHandling: 1}) // known already
	r.set("iot.thermostat/t1/a", "2")
	if got := c.next(); got != "iot.thermostat/t1/a=2" {
		t.Errorf("got %s", got)
	}
	c.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/t1/a"})
	if m := inTime(t, c.messages, "message"); string(m.Payload) != "2" || !m.Retain {
		t.Errorf("the present value is not sent again: %+v", m)
	}
	if _, err := c.Unsubscribe(ctx, &paho.Unsubscribe{Topics: []string{"iot.thermostat/t1/a"}}); err != nil {
		t.Fatal(err)
	}
	r.set("iot.thermostat/t1/a", "3")
	if answer, _ := c.Unsubscribe(ctx, &paho.Unsubscribe{Topics: []string{"iot.thermostat/t1/a"}}); answer.Reasons[0] != 0x11 || len(c.messages) > 0 {
		t.Errorf("after the end of the subscription: %+v, %d messages", answer, len(c.messages))
	}
}

// Subscribers that come while values change get the present ones first, never an older one after a
// newer one, and the last one at the end.
func TestNoGapAndNoOldValue(t *testing.T) {
	r := newRig(t, nil)
	const objects, last = 40, 300
	var writers, readers sync.WaitGroup
	var now atomic.Int64
	for w := range 4 {
		writers.Go(func() {
			for i := 1; i <= last; i++ {
				for o := w; o < objects; o += 4 {
					if rand.IntN(4) == 0 || i == last {
						if err := r.try(fmt.Sprintf("iot.thermostat/t%d/a", o), fmt.Sprint(i)); err != nil {
							t.Error(err)
							return
						}
					}
				}
				now.Store(int64(i))
			}
		})
	}
	for n := range 12 {
		until(t, "the writers go on", func() bool { return now.Load() >= int64(n*last/16) })
		filter, expected := "iot.thermostat/+/a", objects
		if n%3 == 0 {
			filter, expected = "iot.thermostat/t1/#", 1
		}
		c := r.client5("", nil)
		c.subscribe(paho.SubscribeOptions{Topic: filter, QoS: byte(n % 2)})
		readers.Go(func() {
			values := map[string]int{}
			for complete := 0; complete < expected; {
				select {
				case m := <-c.messages:
					value, err := strconv.Atoi(string(m.Payload))
					if err != nil || value < values[m.Topic] {
						t.Errorf("%s: %s comes after %d", m.Topic, m.Payload, values[m.Topic])
						return
					}
					if value == last && values[m.Topic] != last {
						complete++
					}
					values[m.Topic] = value
				case <-time.After(patience):
					t.Errorf("%s: only %d of %d have the last value", filter, complete, expected)
					return
				}
			}
		})
	}
	writers.Wait()
	readers.Wait()
}

// A client that does not read delays nobody, and gets the newest value of each entry when it reads.
func TestSlowClient(t *testing.T) {
	r := newRig(t, nil)
	slow := r.dial()
	slow.connect(packets.Connect{ClientID: "slow"})
	slow.subscribe("iot.thermostat/#", 0)
	quick := r.client5("", nil)
	quick.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/#"})
	const changes = 1500
	padding := strings.Repeat(".", 8000)
	for i := range changes {
		r.set(fmt.Sprintf("iot.thermostat/t%d/a", i%10), fmt.Sprintf("%d %s", i, padding))
		quick.next()
	}
	r.server.mu.Lock()
	s := r.server.sessions["slow"]
	r.server.mu.Unlock()
	s.mu.Lock()
	if s.size > 2*maxQueueBytes {
		t.Errorf("%d bytes wait for a client that does not read", s.size)
	}
	s.mu.Unlock()
	newest := map[string]bool{}
	for got := 0; len(newest) < 10; got++ {
		m := receive[*packets.Publish](slow)
		value, _ := strconv.Atoi(strings.Fields(string(m.Payload))[0])
		if value >= changes-10 {
			newest[m.Topic] = true
		}
		if got > changes {
			t.Fatal("the newest values do not come")
		}
	}
	if testutil.ToFloat64(r.server.metrics.dropped) == 0 {
		t.Error("no changes are counted that the client was too slow for")
	}
}

// The publications of a client to an object are written in their order, those to others meanwhile.
func TestOrder(t *testing.T) {
	r := newRig(t, nil)
	reader := r.client5("", nil)
	reader.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/#", QoS: 1})
	writer, _ := r.client3("writer", nil)
	const each, objects = 100, 10
	var tokens []old.Token
	for i := range each {
		for o := range objects {
			tokens = append(tokens, writer.Publish(fmt.Sprintf("iot.thermostat/t%d/a", o), 1, false, fmt.Sprint(i)))
		}
	}
	for _, token := range tokens {
		done(t, token)
	}
	next := map[string]int{}
	for range each * objects {
		m := inTime(t, reader.messages, "change")
		if string(m.Payload) != fmt.Sprint(next[m.Topic]) {
			t.Fatalf("%s: %s comes instead of %d", m.Topic, m.Payload, next[m.Topic])
		}
		next[m.Topic]++
	}
}

func TestShutdown(t *testing.T) {
	r := newRig(t, nil)
	c := r.client5("", nil)
	r.server.Close(t.Context())
	if d := inTime(t, c.gone, "reason"); d.ReasonCode != 0x8b {
		t.Errorf("disconnected with %#x", d.ReasonCode)
	}
}
