package rpc

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/auth"
)

// Split shares listeners between a gRPC server and an HTTP server. This is more than twice as fast
// for gRPC calls as serving them within the HTTP server. The first request of a connection
// determines its server. Only connections that start with a gRPC call directly from a client go to
// the gRPC server. All others go to the HTTP server, which needs Handler for gRPC calls, because a
// proxy may send calls and other requests over one connection.
type Split struct {
	listeners  []net.Listener
	grpc, http *branch
	closing    context.Context
	close      context.CancelFunc
	running    sync.WaitGroup
	once       sync.Once
	closed     error
}

// firstBytesTimeout is the time within which a client must send its first bytes; otherwise the
// connection is closed. firstRequestTimeout is the time within which an HTTP/2 client must send its
// first request; otherwise the connection goes to the HTTP server, which closes it after its idle
// timeout.
const (
	firstBytesTimeout   = 10 * time.Second
	firstRequestTimeout = time.Minute
)

// NewSplit starts to accept the connections of l and of more listeners, until Close is called or one
// of the two listeners for the servers is closed.
func NewSplit(l net.Listener, more ...net.Listener) *Split {
	s := &Split{listeners: append([]net.Listener{l}, more...)}
	s.closing, s.close = context.WithCancel(context.Background())
	s.grpc, s.http = &branch{split: s, conns: make(chan net.Conn)}, &branch{split: s, conns: make(chan net.Conn)}
	for _, l := range s.listeners {
		s.running.Go(func() { s.accept(l) })
	}
	return s
}

// GRPC returns the listener for the gRPC server.
func (s *Split) GRPC() net.Listener { return s.grpc }

// HTTP returns the listener for the HTTP server.
func (s *Split) HTTP() net.Listener { return s.http }

// Close closes the listeners and all connections that no server has accepted yet.
func (s *Split) Close() error {
	err := s.stop()
	s.running.Wait()
	return err
}

func (s *Split) stop() error {
	s.once.Do(func() {
		s.close()
		for _, l := range s.listeners {
			s.closed = errors.Join(s.closed, l.Close())
		}
	})
	return s.closed
}

// accept accepts connections until a listener is closed or fails permanently.
func (s *Split) accept(l net.Listener) {
	defer s.close()
	for {
		conn, err := l.Accept()
		if err == nil {
			s.running.Go(func() { s.route(conn) })
			continue
		}
		if s.closing.Err() == nil && temporary(err) && s.pause() {
			continue
		}
		s.grpc.fail(err)
		s.http.fail(err)
		return
	}
}

// temporary reports whether a later Accept may succeed, for example after the process ran out of
// file descriptors.
func temporary(err error) bool {
	passing, ok := errors.AsType[interface {
		error
		Temporary() bool
	}](err)
	return ok && passing.Temporary()
}

// pause waits for a short time. It returns false if the split is closed.
func (s *Split) pause() bool {
	timer := time.NewTimer(10 * time.Millisecond)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-s.closing.Done():
		return false
	}
}

// route passes a connection to its server.
func (s *Split) route(conn net.Conn) {
	unwatch := context.AfterFunc(s.closing, func() { _ = conn.Close() })
	read, isGRPC, err := sniff(conn)
	unwatch()
	if err != nil || conn.SetDeadline(time.Time{}) != nil {
		_ = conn.Close() // the client has disconnected or is silent
		return
	}
	to := s.http
	if isGRPC {
		to = s.grpc
	}
	select {
	case to.conns <- &resumed{Conn: conn, from: auth.AddrOf(conn), read: read}:
	case <-s.closing.Done():
		_ = conn.Close()
	}
}

// branch is the listener for one of the two servers.
type branch struct {
	split *Split
	conns chan net.Conn

	mu     sync.Mutex
	failed error
}

// Accept returns the next connection for the server.
func (b *branch) Accept() (net.Conn, error) {
	select {
	case conn := <-b.conns:
		return conn, nil
	case <-b.split.closing.Done():
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.failed != nil {
			return nil, b.failed
		}
		return nil, net.ErrClosed
	}
}

func (b *branch) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failed = cmp.Or(b.failed, err) // the first reason, and not that the others are closed then
}

// Close closes the listeners of both servers.
func (b *branch) Close() error { return b.split.stop() }

// Addr returns the address of the first listener.
func (b *branch) Addr() net.Addr { return b.split.listeners[0].Addr() }

// resumed is a connection that returns the data which sniff has already read first.
type resumed struct {
	net.Conn
	from net.Addr
	read []byte
}

// RemoteAddr returns the address of the client, by which package auth knows its certificate.
func (r *resumed) RemoteAddr() net.Addr { return r.from }

// Read returns the data that sniff read, followed by further data from the connection.
func (r *resumed) Read(p []byte) (int, error) {
	if len(r.read) == 0 {
		return r.Conn.Read(p)
	}
	n := copy(p, r.read)
	if r.read = r.read[n:]; len(r.read) == 0 {
		r.read = nil
	}
	return n, nil
}

// NetConn returns the connection that the listener of the split has accepted.
func (r *resumed) NetConn() net.Conn { return r.Conn }

// SetLinger sets the handling of unsent data when the connection is closed, like that of a TCP
// connection.
func (r *resumed) SetLinger(seconds int) error {
	if conn, ok := r.Conn.(interface{ SetLinger(int) error }); ok {
		return conn.SetLinger(seconds)
	}
	return nil
}

// CloseWrite closes the writing side. The HTTP server uses it before it closes a connection whose
// client is still sending, so that the client receives the response.
func (r *resumed) CloseWrite() error {
	if conn, ok := r.Conn.(interface{ CloseWrite() error }); ok {
		return conn.CloseWrite()
	}
	return nil
}
