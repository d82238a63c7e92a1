package mqtt

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
)

// A client whose id is the address of an object is that device.
func TestPresence(t *testing.T) {
	r := newRig(t, nil)
	device := func() *raw {
		c := r.dial()
		c.connect(packets.Connect{ClientID: "iot.thermostat/t1"})
		return c
	}
	first := device()
	if got := r.value("iot.thermostat/t1/online"); got != "true" {
		t.Fatalf("online is %q as soon as the device is connected", got)
	}
	watcher := r.client5("", nil)
	watcher.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/t1/online"})
	watcher.next()
	second := device() // which takes over, so nothing changes
	first.ended()
	r.set("iot.thermostat/t1/a", "1")
	_ = second.Close()
	if got := watcher.next(); got != "iot.thermostat/t1/online=false" {
		t.Errorf("the next change is %s", got)
	}
	r.client5("iot.thermostat/t2", nil)
	r.server.Close(t.Context())
	if got := r.value("iot.thermostat/t2/online"); got != "true" {
		t.Errorf("online is %q after the end of the server, but the device can move to another one", got)
	}
}

// A device that has connected again after a restart of the only server is offline when it leaves,
// and not when the lease of its connection from before ends.
func TestPresenceAfterARestart(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Name = "only" })
	device := func() *raw {
		c := r.dial()
		c.connect(packets.Connect{ClientID: "iot.thermostat/t1"})
		return c
	}
	device()
	r.server.Close(t.Context())
	next, err := New(r.server.grid, r.server.cfg, r.server.log, prometheus.NewRegistry())
	if err != nil {
		t.Fatal(err)
	}
	r.server = next
	r.address = r.listen()
	_ = device().Close()
	r.await("iot.thermostat/t1/online", "false")
}

// A client that is connected before its class is one of devices is online from then on.
func TestPresenceInALaterClass(t *testing.T) {
	r := newRig(t, nil)
	early, gone := r.dial(), r.dial()
	early.connect(packets.Connect{ClientID: "shop.cart/c1"})
	gone.connect(packets.Connect{ClientID: "iot.lamp/l1"})
	_ = gone.Close()
	r.client5("iot.lamp/l2", nil)
	for _, class := range []odgm.Class{{Name: "shop.cart", Package: "shop", Devices: &odgm.Devices{}}, {Name: "iot.lamp", Package: "iot", Devices: &odgm.Devices{}}} {
		if err := r.grid.Deploy(t.Context(), class); err != nil {
			t.Fatal(err)
		}
	}
	r.await("shop.cart/c1/online", "true")
	r.await("iot.lamp/l2/online", "true")
	_ = early.Close()
	r.await("shop.cart/c1/online", "false")
	if got := r.value("iot.lamp/l1/online"); got != "" {
		t.Errorf("online is %q for a device that has left before there was its class", got)
	}
}

// A device that comes back gets its calls in the order in which they were made, whatever their ids.
func TestCallsInOrder(t *testing.T) {
	r := newRig(t, nil)
	class, err := r.grid.Class("iot.thermostat")
	if err != nil {
		t.Fatal(err)
	}
	class.Methods = map[string]call.Method{"reboot": {Name: "reboot", Device: true}, "cool": {Name: "cool", Device: true}}
	if err := r.grid.Deploy(t.Context(), class); err != nil {
		t.Fatal(err)
	}
	r.set("iot.thermostat/t1/x", "1")
	t1 := odgm.Target{Class: "iot.thermostat", Partition: odgm.AnyPartition, ID: "t1"}
	const calls = 12
	for i := range calls {
		c := call.Call{Method: []string{"reboot", "cool"}[i%2], Payload: fmt.Append(nil, i), IdempotencyKey: fmt.Sprint("event ", i)}
		if _, err := r.grid.InvokeAsync(t.Context(), c, t1); err != nil {
			t.Fatal(err)
		}
	}
	for _, filter := range []string{"iot.thermostat/t1/call/#", "iot.thermostat/+/call/#"} {
		device := r.client5("", nil)
		device.subscribe(paho.SubscribeOptions{Topic: filter})
		for i := range calls {
			if got := device.next(); !strings.HasSuffix(got, "="+fmt.Sprint(i)) {
				t.Errorf("%s: call %d is %s", filter, i, got)
			}
		}
	}
}

// A client id that is nearly the address of a device is a mistake that nothing else shows: the
// client works, but is never online.
func TestClientIDOfNoDevice(t *testing.T) {
	r := newRig(t, nil)
	for id, want := range map[string]string{
		"iot.termostat/t1": `class "iot.termostat" is not deployed`, "iot.thermostat/t 1": "invalid characters in object id", "shop.cart/c1": "class shop.cart has no devices",
		"iot.thermostat/t1/x": "want CLASS/OBJECT", "iot.thermostat/t1": "", "bridge/1": "", "iot.thermostat": "", "node.js": "",
	} {
		c := r.client5(id, nil)
		c.publish("iot.thermostat/t2/x", "1", nil)
		found := ""
		for line := range strings.Lines(r.log.String()) {
			if strings.Contains(line, "names no device") && (strings.Contains(line, "client="+id+" ") || strings.Contains(line, "client=\""+id+"\" ")) {
				found = strings.ReplaceAll(line, `\"`, `"`)
			}
		}
		if (found == "") != (want == "") || !strings.Contains(found, want) {
			t.Errorf("%s: the log has %q, want %q", id, found, want)
		}
	}
}

// ended waits until the server has ended the connection, whatever it says.
func (c *raw) ended() {
	for {
		if _, err := packets.ReadPacket(c); err != nil {
			return
		}
	}
}

// A lease is renewed in time.
func TestLeaseIsRenewed(t *testing.T) {
	r := newRig(t, nil)
	r.client5("iot.thermostat/t1", nil)
	now := time.Now()
	if due := r.server.sweepOnce(now); len(due) > 0 {
		t.Error("the lease is renewed at once")
	}
	due := r.server.sweepOnce(now.Add(lease * 2 / 3))
	if len(due) != 1 || due[0].device.address.Object != "t1" {
		t.Fatalf("%d leases are renewed", len(due))
	}
	due[0].report(true)
	if got := r.value("iot.thermostat/t1/online"); got != "true" {
		t.Errorf("online is %q", got)
	}
}

// A device gets its wishes and calls when it connects and as they come, and answers.
func TestWishesAndCalls(t *testing.T) {
	r := newRig(t, nil)
	class, err := r.grid.Class("iot.thermostat")
	if err != nil {
		t.Fatal(err)
	}
	class.Methods = map[string]call.Method{"reboot": {Name: "reboot", Device: true, Timeout: time.Minute}}
	if err := r.grid.Deploy(t.Context(), class); err != nil {
		t.Fatal(err)
	}
	device := r.client5("iot.thermostat/t1", nil)
	r.set("iot.thermostat/t1/desired/temperature", "20")
	device.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/t1/desired/#", QoS: 1}, paho.SubscribeOptions{Topic: "iot.thermostat/t1/call/#", QoS: 1})
	if got := device.next(); got != "iot.thermostat/t1/desired/temperature=20" {
		t.Fatalf("the wish is %s", got)
	}
	if code, text := device.publish("iot.thermostat/t1/temperature", "20.0", nil); code != 0 {
		t.Fatalf("%#x: %s", code, text)
	}
	if got := device.next(); got != "iot.thermostat/t1/desired/temperature=" {
		t.Errorf("after its fulfilment, the wish is %s", got)
	}
	answers := make(chan string, 1)
	go func() {
		answer, err := r.grid.Invoke(t.Context(), call.Call{Method: "reboot", Payload: []byte(`{"in": 5}`)},
			odgm.Target{Class: "iot.thermostat", Partition: odgm.AnyPartition, ID: "t1"})
		if err != nil {
			answers <- err.Error()
			return
		}
		answers <- string(answer.Payload)
	}()
	m := inTime(t, device.messages, "call")
	if string(m.Payload) != `{"in": 5}` || m.Properties.ResponseTopic == "" || m.Topic != "iot.thermostat/t1/call/reboot/"+string(m.Properties.CorrelationData) {
		t.Fatalf("the call is %+v", m)
	}
	if left := m.Properties.MessageExpiry; left == nil || *left == 0 || *left > 70 {
		t.Errorf("the call expires in %v", left)
	}
	if code, text := device.publish(m.Properties.ResponseTopic, `"done"`, nil); code != 0 {
		t.Errorf("the answer is refused with %#x: %s", code, text)
	}
	if got := inTime(t, answers, "answer"); got != `"done"` {
		t.Errorf("the caller gets %s", got)
	}
}

// The time of a measurement comes with MQTT 5 as a property, and with both versions in an object.
func TestLateValues(t *testing.T) {
	r := newRig(t, nil)
	c := r.client5("", nil)
	at := func(d time.Duration) *paho.PublishProperties {
		return &paho.PublishProperties{User: paho.UserProperties{{Key: "time", Value: time.Now().Add(d).Format(time.RFC3339Nano)}}}
	}
	c.publish("iot.thermostat/t1/a", "new", at(-time.Minute))
	c.publish("iot.thermostat/t1/a", "old", at(-time.Hour))
	late, err := json.Marshal(map[string]interface{}{"a": "older", "b": 1, "@time": time.Now().Add(-2 * time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	c.publish("iot.thermostat/t1", string(late), nil)
	if a, b := r.value("iot.thermostat/t1/a"), r.value("iot.thermostat/t1/b"); a != "new" || b != "1" {
		t.Errorf("a is %s, b is %s", a, b)
	}
}

// A deletion removes no value that was measured after it.
func TestLateDeletions(t *testing.T) {
	r := newRig(t, nil)
	c := r.client5("", nil)
	at := func(year string) *paho.PublishProperties {
		return &paho.PublishProperties{User: paho.UserProperties{{Key: "time", Value: year + "-01-31T12:00:00Z"}}}
	}
	c.publish("iot.thermostat/t1", `{"a": 1, "b": 2, "c": 3, "d": 4}`, at("2021"))
	c.publish("iot.thermostat/t1", `{"a": null, "@time": "2020-01-31T12:00:00Z"}`, nil)
	c.publish("iot.thermostat/t1/b", "", at("2020"))
	c.publish("iot.thermostat/t1/c", "", at("2021"))
	c.publish("iot.thermostat/t1/d", "", nil)
	for key, want := range map[string]string{"a": "1", "b": "2", "c": "", "d": ""} {
		if got := r.value("iot.thermostat/t1/" + key); got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
}

// transport answers the requests to a function in this process.
type transport func(*http.Request) (*http.Response, error)

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) { return t(r) }

// callItself calls a method of the object t1 that calls the device of the same object, and returns
// what the device is sent. The result of the method comes in the channel.
func (r *rig) callItself(device *client5) (m *paho.Publish, result <-chan string) {
	t, at := r.t, odgm.Target{Class: "iot.thermostat", Partition: odgm.AnyPartition, ID: "t1"}
	t.Helper()
	class, err := r.grid.Class("iot.thermostat")
	if err != nil {
		t.Fatal(err)
	}
	careful := func(req *http.Request) (*http.Response, error) {
		answer, err := r.grid.Invoke(req.Context(), call.Call{Method: "reboot"}, at)
		if err != nil {
			return nil, err
		}
		text := function.EncodeReply(function.JSON, &function.Reply{Payload: answer.Payload})
		return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {function.JSONReplyType}}, Body: io.NopCloser(bytes.NewReader(text))}, nil
	}
	class.Methods = map[string]call.Method{
		"reboot": {Name: "reboot", Device: true}, "careful": {Name: "careful", Function: "fn", URL: "http://fn", Transport: transport(careful), Timeout: time.Minute},
	}
	if err := r.grid.Deploy(t.Context(), class); err != nil {
		t.Fatal(err)
	}
	device.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/t1/call/#", QoS: 1})
	results := make(chan string, 1)
	go func() {
		answer, err := r.grid.Invoke(t.Context(), call.Call{Method: "careful"}, at)
		results <- fmt.Sprintf("%s %v", answer.Payload, err)
	}()
	return inTime(t, device.messages, "call"), results
}

// The answer of a device passes its readings, which wait for the method that has called the device.
func TestAnswerPassesReadings(t *testing.T) {
	r := newRig(t, nil)
	device := r.client5("iot.thermostat/t1", nil)
	m, result := r.callItself(device)
	topic := m.Properties.ResponseTopic
	for _, m := range []*paho.Publish{{Topic: "iot.thermostat/t1/temperature", Payload: []byte("21")}, {Topic: topic, Payload: []byte("1")}} {
		if _, err := device.Publish(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	if got := inTime(t, result, "result"); got != "1 <nil>" {
		t.Errorf("the method returns %s", got)
	}
	r.await("iot.thermostat/t1/temperature", "21")
}

// A device can connect again and answer while its readings wait for that answer.
func TestAnswerAfterTakeOver(t *testing.T) {
	r := newRig(t, nil)
	device := r.client5("iot.thermostat/t1", nil)
	m, result := r.callItself(device)
	if _, err := device.Publish(t.Context(), &paho.Publish{Topic: "iot.thermostat/t1/temperature", Payload: []byte("21")}); err != nil {
		t.Fatal(err)
	}
	until(t, "the reading waits", func() bool {
		r.server.mu.Lock()
		c := r.server.sessions["iot.thermostat/t1"].owner
		r.server.mu.Unlock()
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.open > 0
	})
	again := r.client5("iot.thermostat/t1", nil)
	if code, text := again.publish(m.Properties.ResponseTopic, "1", nil); code != 0 {
		t.Errorf("the answer is refused with %#x: %s", code, text)
	}
	if got := inTime(t, result, "result"); got != "1 <nil>" {
		t.Errorf("the method returns %s", got)
	}
}
