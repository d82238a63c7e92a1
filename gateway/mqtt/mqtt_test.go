package mqtt

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"
	old "github.com/eclipse/paho.mqtt.golang"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/hpcclab/oaas-go/api/fault"
)

// Both versions of the protocol write and read the same entries.
func TestPublishAndSubscribe(t *testing.T) {
	r := newRig(t, nil)
	r.set("iot.thermostat/t1/temperature", "20")
	c3, messages := r.client3("reader", nil)
	done(t, c3.Subscribe("iot.thermostat/+/temperature", 1, nil))
	if m := inTime(t, messages, "present value"); m.Topic() != "iot.thermostat/t1/temperature" || string(m.Payload()) != "20" || !m.Retained() || m.Qos() != 1 {
		t.Errorf("the present value is %s=%s, retained %v, QoS %d", m.Topic(), m.Payload(), m.Retained(), m.Qos())
	}
	c5 := r.client5("writer", nil)
	for i := range 100 { // each change, not only the last one
		if code, text := c5.publish("iot.thermostat/t2/temperature", fmt.Sprint(i), nil); code != 0 {
			t.Fatalf("refused with %#x: %s", code, text)
		}
		if got := r.value("iot.thermostat/t2/temperature"); got != fmt.Sprint(i) {
			t.Fatalf("the entry is %q after the acknowledgement of %d", got, i)
		}
	}
	for i := range 100 {
		if m := inTime(t, messages, "change"); string(m.Payload()) != fmt.Sprint(i) || m.Retained() {
			t.Fatalf("change %d is %s, retained %v", i, m.Payload(), m.Retained())
		}
	}
	done(t, c3.Publish("iot.thermostat/t1", 0, false, `{"temperature": 21.5, "mode": "eco"}`))
	if m := inTime(t, messages, "change of an object"); string(m.Payload()) != "21.5" {
		t.Errorf("the change is %s", m.Payload())
	}
	done(t, c3.Publish("iot.thermostat/t1/temperature", 1, true, ""))
	if m := inTime(t, messages, "deletion"); len(m.Payload()) != 0 || r.value("iot.thermostat/t1/temperature") != "" || r.value("iot.thermostat/t1/mode") != `"eco"` {
		t.Errorf("an empty retained message does not delete the entry: %s", m.Payload())
	}
}

func TestRefusedPublications(t *testing.T) {
	r := newRig(t, nil)
	c := r.client5("", nil)
	for _, k := range []struct {
		topic, payload string
		code           byte
		text           string
	}{
		{"tele/lamp/STATE", "1", 0x90, `topic "tele/lamp/STATE": want CLASS/OBJECT/ENTRY: class "tele" is not deployed`},
		{"iot.thermostat", "1", 0x90, "want CLASS/OBJECT"},
		{"iot.thermostat/t 1/x", "1", 0x90, "invalid characters"},
		{"iot.thermostat/t1", "21.5", 0x99, "want a JSON object"},
		{"iot.thermostat/t1", `{"x": 1, "@time": "noon"}`, 0x99, "want a time"},
		{"iot.thermostat/t1", `{"x": 1, "online": true}`, 0x99, "the platform writes it"},
		{"iot.thermostat/t1/online", "true", 0x90, "the platform writes it"},
		{"iot.thermostat/t1/level", "high", 0x99, "want a number"},
		{"iot.thermostat/t1/level", "\xff", 0x99, "want a number"},
		{"iot.thermostat/t1/desired/level", "high", 0x99, "want a number"},
		{"shop.cart/c1/total", "1", 0x90, "class shop.cart has no devices, so only existing objects can be written here"},
	} {
		if code, text := c.publish(k.topic, k.payload, nil); code != k.code || !strings.Contains(text, k.text) {
			t.Errorf("%s: refused with %#x and %q, want %#x and %q", k.topic, code, text, k.code, k.text)
		}
	}
	late := &paho.PublishProperties{User: paho.UserProperties{{Key: "time", Value: "noon"}}}
	if code, text := c.publish("iot.thermostat/t1/x", "1", late); code != 0x99 || !strings.Contains(text, "noon") {
		t.Errorf("a wrong time: %#x, %q", code, text)
	}
	r.set("shop.cart/c1/owner", "ann")
	if code, text := c.publish("shop.cart/c1/total", "1", nil); code != 0 {
		t.Errorf("an object without a device: %#x, %q", code, text)
	}
	// Clients of MQTT 3.1.1 cannot be told.
	c3, _ := r.client3("old", nil)
	done(t, c3.Publish("tele/lamp/STATE", 1, false, "1"))
	done(t, c3.Publish("tele/lamp/STATE", 1, false, "2"))
	if log := r.log.String(); strings.Count(log, "client=old") != 1 || strings.Count(log, "is not written") != 2 {
		t.Errorf("the log is:\n%s", log)
	}
	if n := testutil.ToFloat64(r.server.metrics.received.WithLabelValues(refused)); n != 14 {
		t.Errorf("%v refused messages are counted, want 14", n)
	}
}

func TestSubscriptionsThatAreRefused(t *testing.T) {
	r := newRig(t, nil)
	c := r.client5("", nil)
	for filter, want := range map[string]string{
		"iot.thermostat/t1": "third level", "iot.thermostat": "third level", "a/#/b": "# as the last", "a/b+/c": "+ alone",
		"alarms/#": "a subscription gets entries of objects, CLASS/OBJECT/ENTRY: class \"alarms\" is not deployed", "shop.secret/#": "stores no changes", "$share//a/b/c": "$share/GROUP/FILTER", "iot.thermostat/ä/#": "invalid",
	} {
		answer := c.subscribe(paho.SubscribeOptions{Topic: filter})
		if answer.Reasons[0] != 0x8f || answer.Properties == nil || !strings.Contains(answer.Properties.ReasonString, want) {
			t.Errorf("%s: the answer is %+v, want %q", filter, answer, want)
		}
	}
	c3, _ := r.client3("old", nil)
	token := c3.SubscribeMultiple(map[string]byte{"iot.thermostat/#": 2, "nothing/#": 0}, nil).(*old.SubscribeToken)
	token.WaitTimeout(patience)
	if got := token.Result(); got["iot.thermostat/#"] != 1 || got["nothing/#"] != 0x80 {
		t.Errorf("MQTT 3.1.1 is answered %v", got)
	}
}

func TestFilters(t *testing.T) {
	r := newRig(t, nil)
	for _, address := range []string{"iot.thermostat/t1/temperature", "iot.thermostat/t2/temperature", "shop.cart/c1/total"} {
		r.set(address, "1")
	}
	r.set("iot.thermostat/t1/desired/temperature", "9")
	for filter, want := range map[string]int{
		"#": 4, "+/+/temperature": 2, "iot.thermostat/#": 3, "iot.thermostat/t1/#": 2, "iot.thermostat/T1/Temperature": 1, "iot.thermostat/+/+": 2,
		"iot.thermostat/+/desired/#": 1, "iot.thermostat/+/desired/+": 1, "iot.thermostat/t1/temperature/#": 1, "+/c1/#": 1, "shop.cart/#": 1,
		"iot.thermostat/t1/desired:temperature": 1,
	} {
		c := r.client5("", nil)
		if answer := c.subscribe(paho.SubscribeOptions{Topic: filter}); answer.Reasons[0] != 0 {
			t.Fatalf("%s: %+v", filter, answer)
		}
		for range want {
			c.next()
		}
		r.set("shop.cart/c1/total", "2") // the next message, if any, is this one
		r.set("iot.thermostat/t1/temperature", "2")
		select {
		case m := <-c.messages:
			if string(m.Payload) != "2" {
				t.Errorf("%s also gets %s=%s", filter, m.Topic, m.Payload)
			}
		case <-time.After(20 * time.Millisecond): // the filter selects neither
		}
		r.set("shop.cart/c1/total", "1")
		r.set("iot.thermostat/t1/temperature", "1")
		_ = c.Disconnect(&paho.Disconnect{})
	}
}

// Topics that belong to no class can be taken by others.
func TestForward(t *testing.T) {
	taken := make(chan Publication, 1)
	r := newRig(t, func(c *Config) {
		c.Forward = func(_ context.Context, p Publication) (bool, error) {
			switch p.Topic {
			case "tele/lamp/STATE":
				taken <- p
				return true, nil
			case "tele/lamp/LWT":
				return false, fault.New(fault.DecodeError, "want JSON")
			}
			return false, nil
		}
	})
	c := r.client5("bridge", nil)
	for topic, want := range map[string]byte{"tele/lamp/STATE": 0, "tele/lamp/LWT": 0x99, "tele/lamp/x": 0x90} {
		if code, text := c.publish(topic, "on", nil); code != want {
			t.Errorf("%s: %#x, %s", topic, code, text)
		}
	}
	if _, text := c.publish("tele/lamp/x", "on", nil); !strings.Contains(text, "want CLASS/OBJECT/ENTRY, or a topic that a rule takes: class") {
		t.Errorf("a topic without a rule is refused with %s", text)
	}
	if p := inTime(t, taken, "publication"); p.Client != "bridge" || string(p.Payload) != "on" {
		t.Errorf("got %+v", p)
	}
}
