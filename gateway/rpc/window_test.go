package rpc

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hpcclab/oaas-go/api/oprc"
)

// recorded is a connection that keeps what it has received.
type recorded struct {
	net.Conn
	mu       sync.Mutex
	received bytes.Buffer
}

func (c *recorded) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.received.Write(p[:n])
	return n, err
}

// pings returns the number of pings that the other side has sent and wants answered.
func (c *recorded) pings() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	frames := http2.NewFramer(io.Discard, bytes.NewReader(c.received.Bytes()))
	for frame, err := frames.ReadFrame(); err == nil; frame, err = frames.ReadFrame() {
		if ping, is := frame.(*http2.PingFrame); is && !ping.IsAck() {
			n++
		}
	}
	return n
}

// Calls cause no pings, and messages that are longer than a window arrive all the same.
func TestFixedWindows(t *testing.T) {
	r := newRig(t, rigOptions{})
	raw, err := net.Dial("tcp", r.address)
	if err != nil {
		t.Fatal(err)
	}
	seen := &recorded{Conn: raw}
	conn, err := grpc.NewClient("passthrough:///"+r.address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return seen, nil }))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, size := range []int{1, 256, streamWindow + 1, 3 << 20, 3 << 20} {
		object := &oprc.ObjData{Entries: map[string]*oprc.ValData{"a": {Data: make([]byte, size)}}}
		if _, err := oprc.NewDataServiceClient(conn).Set(t.Context(), &oprc.SetObjectRequest{ClsId: class, ObjectId: new("o1"), Object: object}); err != nil {
			t.Fatalf("%d bytes: %v", size, err)
		}
	}
	if n := seen.pings(); n > 0 {
		t.Errorf("the server has sent %d pings, want none", n)
	}
}
