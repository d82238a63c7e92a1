package mqtt

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

// raw is a client that sends packets as the test wants, also wrong ones.
type raw struct {
	net.Conn
	t     testing.TB
	early []*packets.ControlPacket // that came before the answer to a subscription, as they may
}

func (r *rig) dial() *raw {
	r.t.Helper()
	conn, err := net.Dial("tcp", r.address)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	return &raw{Conn: conn, t: r.t}
}

func (c *raw) send(kind byte, content packets.Packet) {
	c.t.Helper()
	p := packets.NewControlPacket(kind)
	p.Content = content
	if _, err := p.WriteTo(c); err != nil {
		c.t.Fatal(err)
	}
}

func (c *raw) connect(hello packets.Connect) *packets.Connack {
	c.t.Helper()
	hello.ProtocolName, hello.ProtocolVersion = "MQTT", 5
	if hello.Properties == nil {
		hello.Properties = &packets.Properties{}
	}
	c.send(packets.CONNECT, &hello)
	return receive[*packets.Connack](c)
}

func (c *raw) subscribe(filter string, qos byte) {
	c.t.Helper()
	c.send(packets.SUBSCRIBE, &packets.Subscribe{
		PacketID: 1, Subscriptions: []packets.SubOptions{{Topic: filter, QoS: qos}}, Properties: &packets.Properties{},
	})
	var early []*packets.ControlPacket
	for {
		p := c.next()
		if answer, ok := p.Content.(*packets.Suback); !ok {
			early = append(early, p)
		} else if c.early = early; answer.Reasons[0] != qos {
			c.t.Fatalf("the answer to the subscription is %+v", answer)
		} else {
			return
		}
	}
}

func (c *raw) next() *packets.ControlPacket {
	c.t.Helper()
	if len(c.early) > 0 {
		p := c.early[0]
		c.early = c.early[1:]
		return p
	}
	p, err := packets.ReadPacket(c)
	if err != nil {
		c.t.Fatalf("no packet: %v", err)
	}
	return p
}

// receive returns the next packet, which has to be of a type.
func receive[T packets.Packet](c *raw) T {
	c.t.Helper()
	p := c.next()
	content, ok := p.Content.(T)
	if !ok {
		c.t.Fatalf("%s: %+v", p.PacketType(), p.Content)
	}
	return content
}

// silent reports whether nothing comes for a moment.
func (c *raw) silent() bool {
	_ = c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	defer func() { _ = c.SetDeadline(time.Now().Add(patience)) }()
	_, err := c.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded)
}

func (c *raw) closed() {
	c.t.Helper()
	if n, err := io.Copy(io.Discard, c); n > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Errorf("the connection is not closed: %d bytes, %v", n, err)
	}
}

// Wrong packets end the connection with the reason, and disturb nobody else.
func TestBadPackets(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxPacketBytes = 10_000 })
	for _, text := range []string{"GET / HTTP/1.1\r\n\r\n", "\x00\x00", "\xc0\x00", "\x10\x02\x00\x04", "\x10\xff\xff\xff\x7f"} {
		c := r.dial()
		if _, err := c.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		if text == "\x10\x02\x00\x04" {
			continue // a CONNECT packet without a version: the server answers in some form
		}
		c.closed()
	}
	half := r.dial() // and it stays half
	if _, err := half.Write([]byte("\x10\x20\x00\x04MQ")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what, data string
		want       byte
	}{
		{"second CONNECT", "\x10\x0d\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x00", 0x82},
		{"packet of a server", "\x20\x03\x00\x00\x00", 0x82},
		{"PUBREL", "\x62\x02\x00\x01", 0x82},
		{"QoS 2", "\x34\x08\x00\x03a/b\x00\x01\x00", 0x9b},
		{"unknown alias", "\x30\x06\x00\x00\x03\x23\x00\x05", 0x94},
		{"too large", "\x30\xff\xff\x7f", 0x95},
		{"malformed", "\x30\x01\x00", 0x81},
		{"topic with a wildcard", "\x30\x06\x00\x03a/#\x00", 0x90},
	} {
		client := r.dial()
		if answer := client.connect(packets.Connect{CleanStart: true}); answer.ReasonCode != 0 || answer.Properties.AssignedClientID == "" {
			t.Fatalf("CONNACK: %+v", answer)
		}
		if _, err := client.Write([]byte(c.data)); err != nil {
			t.Fatal(err)
		}
		if got := receive[*packets.Disconnect](client); got.ReasonCode != c.want || got.Properties.ReasonString == "" {
			t.Errorf("%s: disconnected with %#x, %q; want %#x", c.what, got.ReasonCode, got.Properties.ReasonString, c.want)
		}
		client.closed()
	}
	ended := testutil.ToFloat64(r.server.metrics.ended.WithLabelValues(wrongPacket)) + testutil.ToFloat64(r.server.metrics.ended.WithLabelValues("silent"))
	if ended != 8 || !strings.Contains(r.log.String(), "QoS 2 is not supported") {
		t.Errorf("%v connections are counted; the log is %s", ended, r.log)
	}
}

// Clients that connect at once are accepted one after the other, and none is refused.
func TestConnectRate(t *testing.T) {
	r := newRig(t, func(c *Config) { c.ConnectRate = 100 })
	begun := time.Now()
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			if answer := r.dial().connect(packets.Connect{}); answer.ReasonCode != 0 {
				t.Errorf("CONNACK: %+v", answer)
			}
		})
	}
	all.Wait()
	if n := testutil.ToFloat64(r.server.metrics.connections); n != 50 {
		t.Errorf("%v connections are counted, want 50", n)
	}
	if took := time.Since(begun); took < 300*time.Millisecond { // a tenth of a second is let through
		t.Errorf("50 clients are accepted in %v, with a rate of 100/s", took)
	}
}

func TestRefusedConnections(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxConnections = 1 })
	for _, c := range []struct {
		what  string
		hello packets.Connect
		want  byte
	}{
		{"long id", packets.Connect{ClientID: strings.Repeat("x", 2000)}, 0x85},
		{"authentication", packets.Connect{Properties: &packets.Properties{AuthMethod: "SCRAM"}}, 0x8c},
		{"will with QoS 2", packets.Connect{WillFlag: true, WillTopic: "a/b/c", WillQOS: 2, WillProperties: &packets.Properties{}}, 0x9b},
	} {
		client := r.dial()
		if answer := client.connect(c.hello); answer.ReasonCode != c.want || answer.Properties.ReasonString == "" {
			t.Errorf("%s: answered %+v, want %#x", c.what, answer, c.want)
		}
		client.closed()
	}
	first := r.dial()
	first.connect(packets.Connect{ClientID: "first"})
	if answer := r.dial().connect(packets.Connect{ClientID: "second"}); answer.ReasonCode != 0x97 {
		t.Errorf("beyond the maximum: %+v", answer)
	}
	old := r.dial()
	if _, err := old.Write([]byte("\x10\x0e\x00\x06MQIsdp\x03\x02\x00\x00\x00\x00")); err != nil {
		t.Fatal(err)
	}
	answer := make([]byte, 4)
	if _, err := io.ReadFull(old, answer); err != nil || string(answer) != "\x20\x02\x00\x01" {
		t.Errorf("MQTT 3.1 is answered %x, %v", answer, err)
	}
}

// A client gets no more messages than it can take.
func TestLimitsOfAClient(t *testing.T) {
	r := newRig(t, nil)
	c := r.dial()
	one, size, aliases := uint16(1), uint32(100), uint16(1)
	c.connect(packets.Connect{Properties: &packets.Properties{ReceiveMaximum: &one, MaximumPacketSize: &size, TopicAliasMaximum: &aliases}})
	c.subscribe("iot.thermostat/#", 1)
	for _, value := range []string{"1", strings.Repeat("x", 100), "2", "3"} {
		r.set("iot.thermostat/t1/a", value)
	}
	for _, want := range []string{"1", "2", "3"} {
		m := receive[*packets.Publish](c)
		if string(m.Payload) != want || *m.Properties.TopicAlias != 1 || (m.Topic == "") != (want != "1") {
			t.Errorf("got %+v, want %s", m, want)
		}
		if !c.silent() {
			t.Error("another message comes before the acknowledgement")
		}
		c.send(packets.PUBACK, &packets.Puback{PacketID: m.PacketID, Properties: &packets.Properties{}})
	}
	// aliases of the client
	number := uint16(7)
	for i, topic := range []string{"iot.thermostat/t2/b", ""} {
		c.send(packets.PUBLISH, &packets.Publish{
			Topic: topic, QoS: 1, PacketID: uint16(i + 1), Payload: []byte{'0' + byte(i)}, Properties: &packets.Properties{TopicAlias: &number},
		})
	}
	r.await("iot.thermostat/t2/b", "1")
}

// A message that is too large for a client does not define an alias.
func TestAliasOfLargeMessage(t *testing.T) {
	r := newRig(t, nil)
	c := r.dial()
	size, aliases := uint32(100), uint16(1)
	c.connect(packets.Connect{Properties: &packets.Properties{MaximumPacketSize: &size, TopicAliasMaximum: &aliases}})
	c.subscribe("iot.thermostat/#", 0)
	r.set("iot.thermostat/t1/a", strings.Repeat("x", 100))
	r.set("iot.thermostat/t1/a", "1")
	if m := receive[*packets.Publish](c); m.Topic != "iot.thermostat/t1/a" {
		t.Errorf("the first message has the topic %q and the alias %d", m.Topic, *m.Properties.TopicAlias)
	}
}

// What a client has not acknowledged needs bounded memory, also after it has left.
func TestLargeMessagesWithoutAcknowledgement(t *testing.T) {
	r := newRig(t, nil)
	c := r.dial()
	c.connect(packets.Connect{})
	c.subscribe("iot.thermostat/t1/#", 1)
	const values, size = 10, maxQueueBytes / 3
	var open []uint16
	for i := range values {
		r.set(fmt.Sprintf("iot.thermostat/t1/v%d", i), strings.Repeat("x", size))
		if i < 3 {
			open = append(open, receive[*packets.Publish](c).PacketID)
		}
	}
	if !c.silent() {
		t.Fatal("more comes than the server should keep")
	}
	seen := len(open)
	for ; len(open) > 0; open = open[1:] {
		c.send(packets.PUBACK, &packets.Puback{PacketID: open[0], Properties: &packets.Properties{}})
		if seen < values {
			open = append(open, receive[*packets.Publish](c).PacketID)
			seen++
		}
	}
}

func TestKeepAlive(t *testing.T) {
	r := newRig(t, func(c *Config) { c.KeepAlive = time.Second })
	c := r.dial()
	if answer := c.connect(packets.Connect{ClientID: "quiet"}); answer.Properties.ServerKeepAlive == nil || *answer.Properties.ServerKeepAlive != 1 {
		t.Fatalf("CONNACK: %+v", answer)
	}
	c.send(packets.PINGREQ, &packets.Pingreq{})
	receive[*packets.Pingresp](c)
	if got := receive[*packets.Disconnect](c); got.ReasonCode != 0x8d {
		t.Errorf("disconnected with %#x", got.ReasonCode)
	}
}

// A packet that stays half ends its connection, wherever it is cut, long before the keep-alive.
func TestHalfPackets(t *testing.T) {
	r := newRig(t, func(c *Config) { c.packetTime = 100 * time.Millisecond })
	halves := []string{"\x30", "\x30\x80", "\x30\x20\x00\x03a"}
	for _, half := range halves {
		c := r.dial()
		if _, err := c.Write([]byte("\x10\x0d\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x00" + half)); err != nil {
			t.Fatal(err)
		}
		receive[*packets.Connack](c)
		if got := receive[*packets.Disconnect](c); got.ReasonCode != 0x8d || !strings.Contains(got.Properties.ReasonString, "rest of a packet") {
			t.Errorf("%q: disconnected with %#x, %q", half, got.ReasonCode, got.Properties.ReasonString)
		}
	}
	if n := testutil.ToFloat64(r.server.metrics.ended.WithLabelValues("silent")); int(n) != len(halves) {
		t.Errorf("%v connections are counted, want %d", n, len(halves))
	}
}

// A client that only announces a large packet does not keep those of others waiting.
func TestAnnouncedPacket(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxPacketBytes, c.MaxInFlightBytes, c.packetTime = 1<<14, 1<<14, time.Hour })
	half := r.dial()
	half.connect(packets.Connect{ClientID: "half"})
	if _, err := half.Write([]byte("\xc0\x00" + "\x30\x80\x80\x01\x00")); err != nil {
		t.Fatal(err)
	}
	receive[*packets.Pingresp](half) // the server reads on at once
	c := r.dial()
	c.connect(packets.Connect{ClientID: "other"})
	c.send(packets.PUBLISH, &packets.Publish{Topic: "iot.thermostat/t1/image", QoS: 1, PacketID: 1, Payload: make([]byte, 10_000), Properties: &packets.Properties{}})
	receive[*packets.Puback](c)
}
