package upstream

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/internal/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// server starts a server that answers with the protocol, path and headers of the request, and
// counts its connections.
func server(t *testing.T) (url string, connections *atomic.Int32) {
	connections = new(atomic.Int32)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, _ = io.WriteString(w, strings.Join([]string{r.Proto, r.URL.Path, r.Header.Get("Own"), r.Header.Get("Added"), string(body)}, " "))
	}))
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	s.Start()
	t.Cleanup(s.Close)
	return s.URL, connections
}

func open(t *testing.T, cfg Config) *Transport {
	t.Helper()
	transport, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

func send(t *testing.T, transport http.RoundTripper) (string, error) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://name/a/b", strings.NewReader("x"))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Own", "1")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if len(req.Header) != 1 || req.URL.Host != "name" {
		t.Errorf("the request was changed: %v", req)
	}
	return string(text), err
}

func TestWhereRequestsGo(t *testing.T) {
	url, _ := server(t)
	added := http.Header{"Added": {"2"}}
	for name, test := range map[string]struct {
		cfg  Config
		want string
	}{
		"http":              {Config{URL: url}, "HTTP/1.1 / 1  x"},
		"path and header":   {Config{URL: url + "/base", Header: added}, "HTTP/1.1 /base 1 2 x"},
		"HTTP/2":            {Config{URL: url, HTTP2: true}, "HTTP/2.0 / 1  x"},
		"service over gRPC": {Config{URL: "grpc" + strings.TrimPrefix(url, "http"), HTTP2: true, Service: true, Header: added}, "HTTP/2.0 /a/b 1 2 x"},
	} {
		if got, err := send(t, open(t, test.cfg)); err != nil || got != test.want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, test.want)
		}
	}
}

// TestConnectionsOfHTTP2AreRenewed checks that several HTTP/2 connections share the requests and
// that each is replaced when it is too old.
func TestConnectionsOfHTTP2AreRenewed(t *testing.T) {
	url, connections := server(t)
	begun := time.Now()
	transport := open(t, Config{URL: url, HTTP2: true})
	many := func() {
		for range 2 * laneCount {
			if _, err := send(t, transport); err != nil {
				t.Fatal(err)
			}
		}
	}
	many()
	first := connections.Load()
	// There may be more connections if the test ran so slowly that some became too old or were idle
	// for too long.
	if first < laneCount || first > laneCount && time.Since(begun) < maxAge/laneCount {
		t.Fatalf("%d connections", first)
	}
	l := transport.to.(*lanes)
	for i := range l.lanes {
		now := l.lanes[i].Load()
		l.lanes[i].Store(&lane{Transport: now.Transport, scheme: "http", until: time.Now().Add(-time.Second)})
	}
	begun = time.Now()
	many()
	if got := connections.Load() - first; got < laneCount || got > laneCount && time.Since(begun) < idleTimeout {
		t.Errorf("%d more connections, want all made anew", got)
	}
}

// TestNotSent checks that a request that could not be sent has a different error from one that a
// server may have received.
func TestNotSent(t *testing.T) {
	// the system never assigns this port when a free port is requested
	const closed = "http://127.0.0.1:1"
	dropping := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer dropping.Close()
	for url, dialed := range map[string]bool{closed: true, "http://no-such-host.invalid": true, dropping.URL: false} {
		for _, http2 := range []bool{false, true} {
			if http2 && !dialed {
				continue
			}
			_, err := send(t, open(t, Config{URL: strings.Replace(url, "//", "//user:secret@", 1) + "/secret?code=secret", HTTP2: http2}))
			op, found := errors.AsType[*net.OpError](err)
			if got := found && op.Op == "dial"; fault.CodeOf(err) != fault.FunctionUnavailable || got != dialed || !strings.Contains(err.Error(), url) ||
				strings.Contains(err.Error(), "secret") {
				t.Errorf("%s, HTTP/2 %v: %v", url, http2, err)
			}
		}
	}
	for _, url := range []string{"", "http://", "::", "/path"} {
		if _, err := New(Config{URL: url}); fault.CodeOf(err) != fault.InvalidArgument {
			t.Errorf("%q: %v", url, err)
		}
	}
}
