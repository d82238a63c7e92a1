package dev

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/rule"
)

// withRules returns the configuration of a platform with rules, and a project with the class
// iot.meter, which allows devices.
func withRules(t *testing.T, rules string) (cfg Config, project string) {
	t.Helper()
	cfg, project = Config{DataDir: t.TempDir(), MQTT: "127.0.0.1:0", Rules: filepath.Join(t.TempDir(), "rules.yaml")}, t.TempDir()
	write(t, cfg.Rules, rules)
	write(t, filepath.Join(project, "oaas-package.yaml"), "name: iot\nclasses: [{key: meter, devices: {}, state_spec: {persistent: true}}]\n")
	return cfg, project
}

// publisher returns a function that publishes with MQTT 5 and waits for the acknowledgement.
func (r *rig) publisher() func(topic, payload string, properties ...paho.UserProperty) {
	t := r.t
	t.Helper()
	_, body := r.request("GET", control.StatusPath, "", nil)
	conn, err := net.Dial("tcp", decode[control.Status](t, body).MQTT)
	if err != nil {
		t.Fatal(err)
	}
	c := paho.NewClient(paho.ClientConfig{Conn: conn})
	if _, err := c.Connect(t.Context(), &paho.Connect{ClientID: "bridge", CleanStart: true}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Disconnect(&paho.Disconnect{}) })
	return func(topic, payload string, properties ...paho.UserProperty) {
		t.Helper()
		if _, err := c.Publish(t.Context(), &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(payload), Properties: &paho.PublishProperties{User: properties}}); err != nil {
			t.Fatal(err)
		}
	}
}

// The user property time of MQTT 5 is the time of the events and entries that rules make.
func TestRulesGetTheTime(t *testing.T) {
	var times sync.Map
	sink := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		data, _ := io.ReadAll(r.Body)
		times.Store(string(data), r.Header.Get("Ce-Time"))
	}))
	defer sink.Close()
	cfg, project := withRules(t, fmt.Sprintf(`
rules:
- {name: entry, from: {key: "plain/{id}/t"}, to: {entry: "iot.meter/{id}/t"}}
- {name: sink, from: {key: "plain/{id}/t"}, to: {sink: %q}}`, sink.URL))
	r := openWith(t, cfg)
	r.deploy(project)
	publish := r.publisher()
	publish("plain/m1/t", "21", paho.UserProperty{Key: "time", Value: "2021-01-31T12:00:00Z"})
	publish("plain/m1/t", "20", paho.UserProperty{Key: "time", Value: "2020-01-31T12:00:00Z"})
	r.eventually("all is delivered", func() bool {
		_, body := r.request("GET", rule.Path, "", nil)
		rules := decode[rule.Report](t, body).Rules
		return rules[0].Delivered+rules[1].Delivered == 4
	})
	if at, _ := times.Load("20"); at != "2020-01-31T12:00:00Z" {
		t.Errorf("the time of the event is %v", at)
	}
	if got := r.entry("iot.meter", "m1", "t"); got != "21" {
		t.Errorf("the entry is %s", got)
	}
}

// Rules get the changes that are published while the platform stops.
func TestRulesGetTheLastChanges(t *testing.T) {
	var got sync.Map
	var count atomic.Int32
	sink := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, again := got.LoadOrStore(r.Header.Get("Ce-Subject"), true); !again {
			count.Add(1)
		}
	}))
	defer sink.Close()
	cfg, project := withRules(t, fmt.Sprintf(`rules: [{name: a, from: {key: "iot.meter/m1/{entry}"}, to: {sink: %q}}]`, sink.URL))
	r := openWith(t, cfg)
	r.deploy(project)
	const entries = 3000 // which take longer to publish than the platform to stop
	members := make([]string, entries)
	for i := range members {
		members[i] = fmt.Sprintf(`"e%d": 1`, i)
	}
	r.publisher()("iot.meter/m1", "{"+strings.Join(members, ",")+"}")
	r.stop()
	r = openWith(t, cfg)
	r.eventually("the queue is empty", func() bool {
		_, body := r.request("GET", rule.Path, "", nil)
		return decode[rule.Report](t, body).Rules[0].Queued == 0
	})
	if n := count.Load(); n != entries {
		t.Errorf("the sink has got %d of %d changes", n, entries)
	}
}
