package parts

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// isHello reports whether a connection that begins with some bytes, up to three, can be one with
// TLS: the first record has a handshake, and most libraries call its version 3.1, some 3.3. No
// request of HTTP begins so, nor does a session of Zenoh: its first message would have 790 bytes
// and no extension, or be one that closes the session.
func isHello(first []byte) bool {
	last := len(first) - 1
	return last == 0 && first[0] == 0x16 || last == 1 && first[1] == 3 || last == 2 && (first[2] == 1 || first[2] == 3)
}

// refusal answers those who speak plain text at a port that is only for parts.
const refusal = "HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n" +
	"this port is only for the parts of the platform, which speak TLS here and have its OAAS_ACCESS_KEY\n"

// Listen returns a listener with the connections of inner, on which parts can speak TLS and everybody
// else plain text. Those that it returns carry plain data.
func (l *Links) Listen(inner net.Listener) net.Listener {
	if l == nil {
		return inner
	}
	return &listener{Listener: inner, server: l.config}
}

// ListenForFunctions is like [Links.Listen] for a port at which functions and Knative's Brokers can
// speak TLS too: they have a certificate of the parts, and not their key.
func (l *Links) ListenForFunctions(inner net.Listener) net.Listener {
	if l == nil {
		return inner
	}
	return &listener{Listener: inner, server: l.functions}
}

// ListenForParts is like [Links.Listen] for a port that nobody else uses. It refuses plain text if
// the links are only to be encrypted, and logs that.
func (l *Links) ListenForParts(inner net.Listener, log *slog.Logger) net.Listener {
	if l == nil {
		return inner
	}
	return &listener{inner, l.config, l.only, log}
}

type listener struct {
	net.Listener
	server *tls.Config
	only   bool
	log    *slog.Logger // nil for none
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	inner, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: inner, from: l}, nil
}

// conn is an accepted connection. The first read or write finds out whether it is encrypted; if that
// fails, so does everything after it.
type conn struct {
	net.Conn
	from      *listener
	once      sync.Once
	err       error
	first     []byte // of plain text, and not yet returned
	encrypted atomic.Pointer[tls.Conn]
}

func (c *conn) begin() error {
	c.once.Do(func() {
		if c.err = c.recognize(); c.err != nil && !errors.Is(c.err, io.EOF) && c.from.log != nil {
			c.from.log.Warn("connection refused", "remote", c.RemoteAddr().String(), "error", c.err)
		}
	})
	return c.err
}

// recognize reads until it is clear whether the other side speaks TLS, and then does the handshake.
func (c *conn) recognize() error {
	var first [3]byte
	for n := range first {
		if _, err := io.ReadFull(c.Conn, first[n:n+1]); err != nil {
			return err
		}
		if !isHello(first[:n+1]) {
			if c.from.only {
				c.refuse()
				return errors.New("it speaks plain text: want a part of the platform, of a release that speaks TLS")
			}
			c.first = first[:n+1]
			return nil
		}
	}
	encrypted := tls.Server(&replayed{c.Conn, first[:]}, c.from.server)
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTime)
	defer cancel()
	if err := encrypted.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	c.encrypted.Store(encrypted)
	return nil
}

// refuse tells the other side why its connection is closed. Without reading what it still sends, the
// system would discard the answer.
func (c *conn) refuse() {
	_ = c.SetDeadline(time.Now().Add(time.Second))
	_, _ = io.WriteString(c.Conn, refusal)
	_ = c.CloseWrite()
	_, _ = io.Copy(io.Discard, io.LimitReader(c.Conn, 1<<16))
}

// replayed is a connection of which the first bytes have been read.
type replayed struct {
	net.Conn
	first []byte
}

// Read implements net.Conn.
func (r *replayed) Read(p []byte) (int, error) {
	if len(r.first) == 0 {
		return r.Conn.Read(p)
	}
	n := copy(p, r.first)
	r.first = r.first[n:]
	return n, nil
}

// connection is the key of a context for the connection of its request.
type connection struct{}

// On returns a context for the requests on an accepted connection.
func On(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connection{}, c)
}

// Encrypted reports whether a request, whose context is from [On], comes from a part that speaks TLS.
func Encrypted(ctx context.Context) bool {
	c, ok := ctx.Value(connection{}).(*conn)
	if !ok {
		return false
	}
	encrypted := c.encrypted.Load()
	return encrypted != nil && len(encrypted.ConnectionState().PeerCertificates) > 0
}

// carrier returns the connection for data, after begin.
func (c *conn) carrier() net.Conn {
	if e := c.encrypted.Load(); e != nil {
		return e
	}
	return c.Conn
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if err := c.begin(); err != nil {
		return 0, err
	}
	if len(c.first) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.carrier().Read(p)
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	if err := c.begin(); err != nil {
		return 0, err
	}
	return c.carrier().Write(p)
}

// ReadFrom implements io.ReaderFrom: files go out without a copy in plain text.
func (c *conn) ReadFrom(r io.Reader) (int64, error) {
	if err := c.begin(); err != nil {
		return 0, err
	}
	return io.Copy(c.carrier(), r)
}

// Plain returns the connection itself if it carries plain text of which nothing is left to return,
// and else nil. Its writes can be faster.
func (c *conn) Plain() net.Conn {
	if c.err != nil || len(c.first) > 0 || c.encrypted.Load() != nil {
		return nil
	}
	return c.Conn
}

// Close implements net.Conn.
func (c *conn) Close() error { return c.carrier().Close() }

// CloseWrite closes the writing side. HTTP servers use it before they close a connection whose client
// is still sending, so that it gets the answer.
func (c *conn) CloseWrite() error {
	if half, ok := c.carrier().(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// CutWrite is like CloseWrite for data that is not complete. The connection ends within a record of
// TLS, because many clients take any other end for a proper one.
func (c *conn) CutWrite() error {
	if c.encrypted.Load() != nil {
		_, _ = c.Conn.Write([]byte{0x17}) // the type of a record with data
	}
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return c.Conn.Close()
}

// SetLinger sets what happens to unsent data when the connection is closed, as for TCP.
func (c *conn) SetLinger(seconds int) error {
	if tcp, ok := c.Conn.(interface{ SetLinger(int) error }); ok {
		return tcp.SetLinger(seconds)
	}
	return nil
}

var _ interface {
	net.Conn
	io.ReaderFrom
} = (*conn)(nil)
