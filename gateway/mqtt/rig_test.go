package mqtt

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"
	old "github.com/eclipse/paho.mqtt.golang"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/guard"
	"github.com/hpcclab/oaas-go/internal/leaks"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/remote"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
)

var _ Grid = (*remote.Client)(nil)

func TestMain(m *testing.M) { leaks.Main(remotetest.BothWays{M: m}) }

// patience is how long tests wait for something that has to happen.
const patience = 20 * time.Second

// rig is a server on a socket with a real grid. Objects of iot.thermostat are devices, and those of
// shop.cart are not; the changes of the latter have no values.
type rig struct {
	t        testing.TB
	grid     *odgm.Grid
	server   *Server
	address  string
	registry *prometheus.Registry
	log      *lines
}

// lines is a log that tests can read.
type lines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func newRig(t testing.TB, change func(*Config)) *rig {
	t.Helper()
	return newGuardedRig(t, nil, change)
}

// newGuardedRig returns a rig whose clients are recognized by an authority, if there is one.
func newGuardedRig(t testing.TB, authority *auth.Authority, change func(*Config)) *rig {
	t.Helper()
	r := &rig{t: t, registry: prometheus.NewRegistry(), log: &lines{}}
	var err error
	if r.grid, err = odgm.Open(odgm.Config{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.grid.Close(context.Background()) })
	for _, class := range []odgm.Class{
		{Name: "iot.thermostat", Package: "iot", Partitions: 3, Devices: &odgm.Devices{}, Changes: odgm.Retention{Values: true}, Entries: []*record.EntryType{{Key: "level", Type: record.ValueType_VALUE_TYPE_NUMBER}}},
		{Name: "shop.cart", Package: "shop"},
		{Name: "shop.secret", Package: "shop", Changes: odgm.Retention{Off: true}},
	} {
		if err := r.grid.Deploy(t.Context(), class); err != nil {
			t.Fatal(err)
		}
	}
	grid := Grid(r.grid)
	if remotetest.Remotely() {
		grid = remotetest.Link(t, r.grid)
	}
	cfg := DefaultConfig()
	if authority != nil {
		guarded := guard.New(grid.(guard.Inner), guard.Options{Authority: authority})
		grid, cfg.Entrance = guarded, guarded
	}
	if change != nil {
		change(&cfg)
	}
	if r.server, err = New(grid, cfg, slog.New(slog.NewTextHandler(r.log, nil)), r.registry); err != nil {
		t.Fatal(err)
	}
	r.address = r.listen()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		r.server.Close(ctx)
	})
	return r
}

func (r *rig) listen() string {
	r.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	server := r.server // tests can replace it
	go func() {
		if err := server.Serve(l); err != nil {
			r.t.Errorf("serve: %v", err)
		}
	}()
	return l.Addr().String()
}

// set writes an entry from outside.
func (r *rig) set(address, value string) {
	r.t.Helper()
	if err := r.try(address, value); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) try(address, value string) error {
	class, rest, _ := strings.Cut(address, "/")
	id, key, _ := strings.Cut(rest, "/")
	change := object.Change{Puts: []object.Entry{{Key: strings.ReplaceAll(key, "/", ":"), Data: []byte(value)}}}
	if value == "" {
		change = object.Change{Deletes: []string{strings.ReplaceAll(key, "/", ":")}}
	}
	_, err := r.grid.Write(context.Background(), odgm.Target{Class: class, Partition: odgm.AnyPartition, ID: id}, change, odgm.WriteOptions{})
	return err
}

// value returns the value of an entry, or "" if there is none.
func (r *rig) value(address string) string {
	class, rest, _ := strings.Cut(address, "/")
	id, key, _ := strings.Cut(rest, "/")
	e, _, err := r.grid.Entry(context.Background(), odgm.Target{Class: class, Partition: odgm.AnyPartition, ID: id}, strings.ReplaceAll(key, "/", ":"))
	if err != nil {
		return ""
	}
	return string(e.Data)
}

func (r *rig) await(address, want string) {
	r.t.Helper()
	until(r.t, fmt.Sprintf("%s is %q", address, want), func() bool { return r.value(address) == want })
}

func until(t testing.TB, what string, met func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !met(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("still not: %s", what)
		}
	}
}

// inTime returns the next element.
func inTime[T interface{}](t testing.TB, from <-chan T, what string) T {
	t.Helper()
	select {
	case v := <-from:
		return v
	case <-time.After(patience):
		t.Fatalf("no %s", what)
		panic("unreachable")
	}
}

// client3 connects with the official client for MQTT 3.1.1. Messages arrive in the channel.
func (r *rig) client3(id string, change func(*old.ClientOptions)) (old.Client, <-chan old.Message) {
	r.t.Helper()
	messages := make(chan old.Message, 10_000)
	opt := old.NewClientOptions().AddBroker("tcp://" + r.address).SetClientID(id).SetProtocolVersion(4).SetAutoReconnect(false).
		SetDefaultPublishHandler(func(_ old.Client, m old.Message) { messages <- m })
	if change != nil {
		change(opt)
	}
	c := old.NewClient(opt)
	done(r.t, c.Connect())
	r.t.Cleanup(func() { c.Disconnect(0) })
	return c, messages
}

func done(t testing.TB, token old.Token) {
	t.Helper()
	if !token.WaitTimeout(patience) {
		t.Fatal("no answer")
	}
	if err := token.Error(); err != nil {
		t.Fatal(err)
	}
}

// client5 connects with the official client for MQTT 5.
type client5 struct {
	*paho.Client
	t        testing.TB
	answer   *paho.Connack
	messages chan *paho.Publish
	gone     chan *paho.Disconnect
}

func (r *rig) client5(id string, change func(*paho.Connect)) *client5 {
	r.t.Helper()
	c, err := r.try5(id, change)
	if err != nil {
		r.t.Fatal(err)
	}
	return c
}

func (r *rig) try5(id string, change func(*paho.Connect)) (*client5, error) {
	r.t.Helper()
	conn, err := net.Dial("tcp", r.address)
	if err != nil {
		r.t.Fatal(err)
	}
	c := &client5{t: r.t, messages: make(chan *paho.Publish, 10_000), gone: make(chan *paho.Disconnect, 1)}
	c.Client = paho.NewClient(paho.ClientConfig{
		ClientID: id, Conn: conn,
		OnPublishReceived:  []func(paho.PublishReceived) (bool, error){func(p paho.PublishReceived) (bool, error) { c.messages <- p.Packet; return true, nil }},
		OnServerDisconnect: func(d *paho.Disconnect) { c.gone <- d },
	})
	hello := &paho.Connect{ClientID: id, KeepAlive: 30, CleanStart: true}
	if change != nil {
		change(hello)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	c.answer, err = c.Connect(ctx, hello)
	r.t.Cleanup(func() { _ = c.Disconnect(&paho.Disconnect{}) })
	return c, err
}

// publish publishes with QoS 1, and returns the reason code and the text of the answer.
func (c *client5) publish(topic, payload string, properties *paho.PublishProperties) (byte, string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	answer, err := c.Publish(ctx, &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(payload), Properties: properties})
	if answer == nil {
		c.t.Fatalf("publish %s: %v", topic, err)
	}
	text := ""
	if answer.Properties != nil {
		text = answer.Properties.ReasonString
	}
	return answer.ReasonCode, text
}

func (c *client5) subscribe(options ...paho.SubscribeOptions) *paho.Suback {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	answer, err := c.Subscribe(ctx, &paho.Subscribe{Subscriptions: options})
	if answer == nil {
		c.t.Fatal(err)
	}
	return answer
}

// next returns the next message as TOPIC=PAYLOAD.
func (c *client5) next() string {
	c.t.Helper()
	m := inTime(c.t, c.messages, "message")
	return m.Topic + "=" + string(m.Payload)
}
