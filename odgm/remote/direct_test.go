package remote_test

import (
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/zenoh/router"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/remote"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
)

// dialled has the connections of a client to grids.
type dialled struct {
	mu      sync.Mutex
	conns   []net.Conn
	written atomic.Int64
}

func (d *dialled) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.conns = append(d.conns, conn)
	return &counted{conn, &d.written}, nil
}

// cut ends all connections.
func (d *dialled) cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.conns {
		_ = c.Close()
	}
	d.conns = nil
}

type counted struct {
	net.Conn
	written *atomic.Int64
}

// Write implements net.Conn.
func (c *counted) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.written.Add(int64(n))
	return n, err
}

// direct returns a client of a grid that has a line to it.
func direct(t *testing.T, grid *odgm.Grid) (*remote.Client, *dialled) {
	t.Helper()
	return directOver(t, grid, remotetest.Router(t))
}

// directOver is like direct with the router at an endpoint.
func directOver(t *testing.T, grid *odgm.Grid, endpoint string) (*remote.Client, *dialled) {
	t.Helper()
	remotetest.Serve(t, remotetest.Session(t, endpoint), grid)
	d := &dialled{}
	c, err := remote.NewClient(t.Context(), remotetest.Session(t, endpoint), remote.ClientConfig{Patience: 20 * time.Second, Dial: d.dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	until(t, "requests take the line", func() bool {
		before := d.written.Load()
		got, err := c.Invoke(t.Context(), call.Call{Method: "echo", Payload: make([]byte, 1000)}, at("a"))
		return err == nil && len(got.Payload) == 1000 && d.written.Load() > before+1000
	})
	return c, d
}

// TestLargeRequests checks that requests of all sizes are answered, and that the largest ones do not
// take the line.
func TestLargeRequests(t *testing.T) {
	grid, _ := open(t)
	c, d := direct(t, grid)
	var calls sync.WaitGroup
	for n := range 20 {
		calls.Go(func() {
			payload := slices.Repeat([]byte{byte(n)}, 1<<n)
			got, err := c.Invoke(t.Context(), call.Call{Method: "echo", Payload: payload}, at("a"))
			if err != nil || !slices.Equal(got.Payload, payload) {
				t.Errorf("%d bytes: got %d, %v", len(payload), len(got.Payload), err)
			}
		})
	}
	calls.Wait()
	before := d.written.Load()
	if _, err := c.Invoke(t.Context(), call.Call{Method: "teapot", Payload: make([]byte, 3<<20)}, at("a")); fault.From(err).Status != http.StatusTeapot {
		t.Errorf("3 MiB: %v", err)
	}
	if wrote := d.written.Load() - before; wrote > 1<<20 {
		t.Errorf("%d bytes on the line", wrote)
	}
}

// TestBrokenLine breaks the line during a call, whose repetition then comes through the router. The
// grid recognizes it, and the client gets another line.
func TestBrokenLine(t *testing.T) {
	grid, _ := open(t)
	c, d := direct(t, grid)
	begun, release, count := gated(t, grid, nil)
	results := make(chan error, 1)
	go func() {
		got, err := c.Invoke(t.Context(), call.Call{Method: "echo", Payload: []byte("x")}, at("a"))
		if err == nil && string(got.Payload) != "x" {
			t.Errorf("got %q", got.Payload)
		}
		results <- err
	}()
	<-begun
	d.cut()
	close(release)
	if err := <-results; err != nil {
		t.Error(err)
	}
	if n := count.Load(); n != 1 {
		t.Errorf("the function was called %d times", n)
	}
	until(t, "there is another line", func() bool {
		before := d.written.Load()
		_, err := c.Invoke(t.Context(), call.Call{Method: "teapot", Payload: make([]byte, 1000)}, at("a"))
		return fault.From(err).Status == http.StatusTeapot && d.written.Load() > before+1000
	})
}

// TestCancelledOnTheLine gives up a call that came on the line. Its function learns that.
func TestCancelledOnTheLine(t *testing.T) {
	grid, hang := open(t)
	c, _ := direct(t, grid)
	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-hang; cancel() }()
	if _, err := c.Invoke(ctx, call.Call{Method: "hang"}, at("a")); err == nil {
		t.Error("the call has an answer")
	}
	<-hang
}

// TestCancelledWithoutRouter is the same while no router can bring the news.
func TestCancelledWithoutRouter(t *testing.T) {
	grid, hang := open(t)
	r, err := router.Open(t.Context(), router.Config{Listen: []string{"tcp/127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	c, _ := directOver(t, grid, r.Locators()[0])
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := c.Invoke(ctx, call.Call{Method: "hang"}, at("a"))
		ended <- err
	}()
	<-hang
	if err := r.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	until(t, "the router is missing", func() bool { return c.Ready() != nil })
	cancel()
	<-hang
	if err := <-ended; err == nil {
		t.Error("the call has an answer")
	}
}

// TestLinesOfOthers asks a server for a line to another node, whose address it may have taken over.
func TestLinesOfOthers(t *testing.T) {
	grid, _ := open(t)
	server := remotetest.Serve(t, remotetest.Session(t, remotetest.Router(t)), grid)
	s := httptest.NewServer(http.HandlerFunc(server.Line))
	defer s.Close()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+remote.LinePath+"?node=other", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Upgrade", "oaas-grid")
	res, err := s.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if text, err := io.ReadAll(res.Body); err != nil || res.StatusCode != http.StatusNotFound || !strings.Contains(string(text), "this is node") {
		t.Errorf("got %s %s, %v", res.Status, text, err)
	}
}

// TestHeaders has a function get and return headers that are not UTF-8, as HTTP allows it.
func TestHeaders(t *testing.T) {
	grid, _ := open(t)
	c, _ := direct(t, grid)
	const latin = "text/plain; name=Gr\xfc\xdfe"
	class, err := grid.Class(name)
	if err != nil {
		t.Fatal(err)
	}
	for _, status := range []int{http.StatusOK, http.StatusTeapot} {
		class.Methods = maps.Clone(class.Methods) // the grid uses the old ones
		m := class.Methods["echo"]
		m.Stateless = true
		m.Transport = roundTrip(func(r *http.Request) (*http.Response, error) {
			header := http.Header{"Content-Type": {latin}, "X-Name": {latin}}
			return &http.Response{StatusCode: status, ProtoMajor: 1, ProtoMinor: 1, Header: header, Body: io.NopCloser(strings.NewReader("x")), Request: r}, nil
		})
		class.Methods["echo"] = m
		if err := grid.Deploy(t.Context(), class); err != nil {
			t.Fatal(err)
		}
		for _, request := range []*http.Request{nil, {Method: "POST", URL: &url.URL{}, Header: http.Header{"X-Name": {latin}}}} {
			k := call.Call{Method: "echo", ContentType: latin, Request: request}
			want, failure := grid.Invoke(t.Context(), k, at("a"))
			got, err := c.Invoke(t.Context(), k, at("a"))
			if !reflect.DeepEqual(got, want) || (err == nil) != (failure == nil) {
				t.Errorf("got %+v, %v; want %+v, %v", got, err, want, failure)
			}
		}
	}
}
