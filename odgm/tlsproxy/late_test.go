//go:build unix

package tlsproxy

import (
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
)

// TestNotStarted checks that calls of a function that does not listen yet fail like those without a
// proxy, so that the grid repeats them.
func TestNotStarted(t *testing.T) {
	versions(t, func(t *testing.T, http2 bool) {
		function, listen := reserve(t)
		address, _, _ := proxied(t, function)
		to := grid(t, address, "key", http2)
		if _, err := post(t, to, "x"); !notSent(err) {
			t.Errorf("got %v, want the error of a dial", err)
		}
		s := &http.Server{Handler: http.HandlerFunc(echo), Protocols: new(http.Protocols)}
		s.Protocols.SetHTTP1(true)
		s.Protocols.SetUnencryptedHTTP2(true)
		go s.Serve(listen()) //nolint:errcheck // it is closed
		t.Cleanup(func() { _ = s.Close() })
		if got, err := post(t, to, "x"); err != nil || got != "x" {
			t.Errorf("after its start: got %q, %v", got, err)
		}
	})
}

// reserve returns an address that refuses connections until listen is called. The port is bound, so
// that no other process can take it.
func reserve(t *testing.T) (address string, listen func() net.Listener) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	must(err)
	file := os.NewFile(uintptr(fd), "function")
	t.Cleanup(func() { _ = file.Close() })
	must(syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	name, err := syscall.Getsockname(fd)
	must(err)
	at := net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: name.(*syscall.SockaddrInet4).Port}
	return at.String(), func() net.Listener {
		t.Helper()
		must(syscall.Listen(fd, syscall.SOMAXCONN))
		l, err := net.FileListener(file)
		must(err)
		must(file.Close()) // the listener has a copy
		return l
	}
}
