package tlsproxy

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/internal/leaks"
	"github.com/hpcclab/oaas-go/odgm/upstream"
)

func TestMain(m *testing.M) { leaks.Main(m) }

// proxied starts a proxy for the function at an address, and returns its own address. stop stops the
// proxy, and ended is closed when it has ended.
func proxied(t *testing.T, function string) (address string, stop func(), ended <-chan struct{}) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done, log := make(chan struct{}), slog.New(slog.DiscardHandler)
	go func() {
		defer close(done)
		Serve(ctx, parts.New("key", true).ListenForGrids(l, log), function, log)
	}()
	t.Cleanup(func() { // after the function, which is started before
		stop()
		wait(t, done, "the proxy to end")
	})
	return l.Addr().String(), stop, done
}

func wait(t *testing.T, done <-chan struct{}, what string) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("waited too long for " + what)
	}
}

// start starts a function, which the test has to close: proxies end after their functions.
func start(t *testing.T, answer http.HandlerFunc) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(answer)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	return s
}

// grid returns the client of a grid that has a key.
func grid(t *testing.T, address, key string, http2 bool) *upstream.Transport {
	t.Helper()
	to, err := upstream.New(upstream.Config{URL: "https://" + address, HTTP2: http2, Key: key})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(to.CloseIdleConnections)
	return to
}

// call sends a request. On a busy machine, a handshake can take longer than grids wait: it is repeated
// then, as nothing was sent.
func call(t *testing.T, to http.RoundTripper, body func() io.Reader) (*http.Response, error) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://function/", body())
		if err != nil {
			t.Fatal(err)
		}
		response, err := to.RoundTrip(request)
		if !notSent(err) || !errors.Is(err, context.DeadlineExceeded) || time.Now().After(deadline) {
			return response, err
		}
	}
}

// post sends a text and returns the answer.
func post(t *testing.T, to http.RoundTripper, text string) (string, error) {
	t.Helper()
	response, err := call(t, to, func() io.Reader { return strings.NewReader(text) })
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	return string(answer), err
}

// notSent reports whether an error is that of a call which grids repeat.
func notSent(err error) bool {
	op, is := errors.AsType[*net.OpError](err)
	return is && op.Op == "dial"
}

func echo(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Protocol", r.Proto)
	text, _ := io.ReadAll(r.Body)
	_, _ = w.Write(text)
}

// versions runs a test with both versions of HTTP.
func versions(t *testing.T, test func(t *testing.T, http2 bool)) {
	for _, http2 := range []bool{false, true} {
		t.Run(fmt.Sprintf("http2=%v", http2), func(t *testing.T) { test(t, http2) })
	}
}

func TestBodies(t *testing.T) {
	versions(t, func(t *testing.T, http2 bool) {
		s := start(t, echo)
		address, _, _ := proxied(t, s.Listener.Addr().String())
		t.Cleanup(s.Close)
		to := grid(t, address, "key", http2)
		for _, size := range []int{0, 1, 16 << 10, 20 << 20} {
			text := strings.Repeat("0123456789abcdef", size/16+1)[:size]
			if got, err := post(t, to, text); err != nil || got != text {
				t.Errorf("%d bytes: got %d, %v", size, len(got), err)
			}
		}
		response, err := call(t, to, func() io.Reader { return http.NoBody })
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if got := response.Header.Get("Protocol"); (got == "HTTP/2.0") != http2 {
			t.Errorf("the function was called by %s", got)
		}
	})
}

// TestStream checks that each part of a stream arrives while the others do not exist yet, in both
// directions, and that the function learns when the grid gives up.
func TestStream(t *testing.T) {
	versions(t, func(t *testing.T, http2 bool) {
		left := make(chan struct{})
		s := start(t, func(w http.ResponseWriter, r *http.Request) {
			defer close(left)
			_ = http.NewResponseController(w).EnableFullDuplex()
			part := make([]byte, 1)
			for {
				if _, err := io.ReadFull(r.Body, part); err != nil {
					return
				}
				_, _ = w.Write(part)
				_ = http.NewResponseController(w).Flush()
			}
		})
		address, _, _ := proxied(t, s.Listener.Addr().String())
		t.Cleanup(s.Close)
		var send *io.PipeWriter
		response, err := call(t, grid(t, address, "key", http2), func() io.Reader {
			body, to := io.Pipe()
			send = to
			go to.Write([]byte("a")) //nolint:errcheck // the response begins after the first part
			return body
		})
		if err != nil {
			t.Fatal(err)
		}
		got := make([]byte, 1)
		for _, part := range []string{"a", "b", "c"} {
			if part != "a" {
				if _, err := send.Write([]byte(part)); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := io.ReadFull(response.Body, got); err != nil || string(got) != part {
				t.Fatalf("got %q, %v, want %q", got, err, part)
			}
		}
		_ = response.Body.Close()
		_ = send.Close()
		wait(t, left, "the function to learn that the grid is gone")
	})
}

// TestEarlyResponse checks that a response arrives although the function does not read the request.
func TestEarlyResponse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.ReadFull(c, make([]byte, 100))
			_, _ = io.WriteString(c, "HTTP/1.1 413 Too Large\r\nConnection: close\r\nContent-Length: 2\r\n\r\nno")
			_ = c.(*net.TCPConn).CloseWrite()
			_, _ = io.Copy(io.Discard, io.LimitReader(c, 1<<20))
			_ = c.Close()
		}
	}()
	address, _, _ := proxied(t, l.Addr().String())
	t.Cleanup(func() { _ = l.Close() })
	response, err := call(t, grid(t, address, "key", false), func() io.Reader { return bytes.NewReader(make([]byte, 8<<20)) })
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); response.StatusCode != http.StatusRequestEntityTooLarge || string(text) != "no" {
		t.Errorf("got %s %q, %v", response.Status, text, err)
	}
}

// TestBrokenResponse checks that a response that the function breaks off does not look complete,
// even if only the end of the connection shows where it ends.
func TestBrokenResponse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	read := make(chan struct{})
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
				_, _ = io.WriteString(c, "HTTP/1.0 200 OK\r\n\r\npart")
				<-read
				_ = c.(*net.TCPConn).SetLinger(0) // as if the process had failed
			}
			_ = c.Close()
		}
	}()
	address, _, _ := proxied(t, l.Addr().String())
	t.Cleanup(func() { _ = l.Close() })
	response, err := call(t, grid(t, address, "key", false), func() io.Reader { return http.NoBody })
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	part := make([]byte, 4)
	if _, err := io.ReadFull(response.Body, part); err != nil || string(part) != "part" {
		t.Fatalf("got %q, %v", part, err)
	}
	close(read)
	if rest, err := io.ReadAll(response.Body); err == nil {
		t.Errorf("a broken response ends with %q and without an error", rest)
	}
}

// TestStrangers checks that the function sees nothing of those who lack its key.
func TestStrangers(t *testing.T) {
	s := start(t, func(http.ResponseWriter, *http.Request) { t.Error("the function was called") })
	address, _, _ := proxied(t, s.Listener.Addr().String())
	t.Cleanup(s.Close)
	versions(t, func(t *testing.T, http2 bool) {
		if _, err := post(t, grid(t, address, "yek", http2), "x"); !notSent(err) || !strings.Contains(err.Error(), "neither the key of this function") {
			t.Errorf("another key: %v", err)
		}
		if _, err := post(t, grid(t, address, "", http2), "x"); err == nil {
			t.Error("a client without a key gets an answer")
		}
	})
	response, err := http.Post("http://"+address, "text/plain", strings.NewReader("x"))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); response.StatusCode != http.StatusForbidden || !strings.Contains(string(text), "TLS") {
		t.Errorf("plain text: %s %q, %v", response.Status, text, err)
	}
}

// TestStop stops a proxy together with its function while calls run. All of them are completed, and
// both end.
func TestStop(t *testing.T) {
	versions(t, func(t *testing.T, http2 bool) {
		const calls = 50
		var running sync.WaitGroup
		running.Add(calls)
		finish := make(chan struct{})
		s := start(t, func(w http.ResponseWriter, r *http.Request) {
			text, _ := io.ReadAll(r.Body)
			running.Done()
			<-finish
			_, _ = w.Write(text)
		})
		address, stop, ended := proxied(t, s.Listener.Addr().String())
		to := grid(t, address, "key", http2)
		var answered sync.WaitGroup
		for i := range calls {
			answered.Go(func() {
				text := fmt.Sprint("call ", i)
				if got, err := post(t, to, text); err != nil || got != text {
					t.Errorf("%s: got %q, %v", text, got, err)
				}
			})
		}
		running.Wait()
		stop()
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			_ = s.Config.Shutdown(t.Context())
		}()
		for { // until the function refuses connections
			c, err := net.Dial("tcp", s.Listener.Addr().String())
			if err != nil {
				break
			}
			_ = c.Close()
		}
		if _, err := post(t, grid(t, address, "key", http2), "late"); err == nil {
			t.Error("a call after the end of the function was answered")
		}
		select {
		case <-ended:
			t.Error("the proxy ended before the calls")
		default:
		}
		close(finish)
		answered.Wait()
		wait(t, stopped, "the function to stop")
		wait(t, ended, "the proxy to end after the function")
	})
}
