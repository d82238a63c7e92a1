package mqtt

import (
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/prometheus/client_golang/prometheus"
)

// pipes is a listener for connections in memory, of which a process can have more than sockets.
type pipes struct {
	waiting chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func (l *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-l.waiting:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipes) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (*pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipes"} }

// exchange sends a packet, and reads as many as are wanted.
func exchange(c net.Conn, kind byte, content packets.Packet, wanted int) (got map[byte]packets.Packet, err error) {
	p := packets.NewControlPacket(kind)
	p.Content = content
	if _, err := p.WriteTo(c); err != nil {
		return nil, err
	}
	got = map[byte]packets.Packet{}
	for range wanted {
		if p, err = packets.ReadPacket(c); err != nil {
			return nil, err
		}
		got[p.Type] = p.Content
	}
	return got, nil
}

// All devices of a fleet connect at once after a restart. None is refused, each gets the wish that
// was made for it meanwhile and is heard, and is offline as soon as it leaves.
func TestFleetAfterARestart(t *testing.T) {
	const devices = 2000 // 10,000 take half a minute on a busy machine
	r := newRig(t, func(c *Config) { c.Name, c.ConnectRate, c.RequestTimeout = "only", 2*devices, 5*time.Minute })
	each := func(do func(address string) error) {
		t.Helper()
		var running sync.WaitGroup
		var first sync.Once
		for i := range devices {
			running.Go(func() {
				if err := do(fmt.Sprint("iot.thermostat/t", i)); err != nil {
					first.Do(func() { t.Errorf("device %d: %v", i, err) })
				}
			})
		}
		if running.Wait(); t.Failed() {
			t.FailNow()
		}
	}
	var reading sync.WaitGroup
	var conns sync.Map
	leave := func() {
		conns.Range(func(_, c any) bool { _ = c.(net.Conn).Close(); return true })
		reading.Wait()
	}
	defer leave()
	connectAll := func(then func(c net.Conn, address string) error) {
		t.Helper()
		l, server := &pipes{waiting: make(chan net.Conn, devices), closed: make(chan struct{})}, r.server
		go func() { _ = server.Serve(l) }() // it returns nil when the server is closed
		each(func(address string) error {
			c, other := net.Pipe()
			conns.Store(address, c)
			_ = c.SetDeadline(time.Now().Add(5 * time.Minute))
			l.waiting <- other
			hello := &packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: address, Properties: &packets.Properties{}}
			got, err := exchange(c, packets.CONNECT, hello, 1)
			if answer, ok := got[packets.CONNACK].(*packets.Connack); !ok || answer.ReasonCode != 0 {
				return fmt.Errorf("connect: %v, %v", got, err)
			}
			defer reading.Go(func() { _, _ = io.Copy(io.Discard, c) }) // a pipe has no buffer
			return then(c, address)
		})
	}
	all := func(online string) {
		for i := range devices {
			r.await(fmt.Sprint("iot.thermostat/t", i, "/online"), online)
		}
	}

	connectAll(func(net.Conn, string) error { return nil })
	all("true")
	r.server.Close(t.Context())
	leave()
	each(func(address string) error { return r.try(address+"/desired/name", address) })
	next, err := New(r.server.grid, r.server.cfg, r.server.log, prometheus.NewRegistry())
	if err != nil {
		t.Fatal(err)
	}
	r.server = next
	connectAll(func(c net.Conn, address string) error {
		wishes := &packets.Subscribe{PacketID: 1, Subscriptions: []packets.SubOptions{{Topic: address + "/desired/#"}}, Properties: &packets.Properties{}}
		got, err := exchange(c, packets.SUBSCRIBE, wishes, 2)
		if wish, ok := got[packets.PUBLISH].(*packets.Publish); !ok || string(wish.Payload) != address {
			return fmt.Errorf("subscribe: %v, %v", got, err)
		}
		reading := &packets.Publish{PacketID: 2, QoS: 1, Topic: address + "/level", Payload: []byte("1"), Properties: &packets.Properties{}}
		got, err = exchange(c, packets.PUBLISH, reading, 1)
		if answer, ok := got[packets.PUBACK].(*packets.Puback); !ok || answer.ReasonCode != 0 || r.value(address+"/level") != "1" {
			return fmt.Errorf("publish: %v, %v", got, err)
		}
		return nil
	})
	all("true")
	leave()
	all("false")
}
