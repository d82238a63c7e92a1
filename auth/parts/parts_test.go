package parts

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// wiretap forwards connections to a server, and keeps what clients send.
type wiretap struct {
	net.Listener
	mu   sync.Mutex
	seen bytes.Buffer
}

func tap(t *testing.T, to string) *wiretap {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	w := &wiretap{Listener: l}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", to)
			if err != nil {
				_ = from.Close()
				continue
			}
			go func() { _, _ = io.Copy(from, server); _ = from.Close() }()
			go func() { _, _ = io.Copy(io.MultiWriter(w, server), from); _ = server.Close() }()
		}
	}()
	return w
}

// Write implements io.Writer.
func (w *wiretap) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen.Write(p)
}

func (w *wiretap) contains(text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return bytes.Contains(w.seen.Bytes(), []byte(text))
}

// serve starts an HTTP server that returns what it gets, behind a listener.
func serve(t *testing.T, wrap func(net.Listener) net.Listener) string {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(w, r.Body)
	}))
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	s.Listener = wrap(s.Listener)
	s.Start()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// post sends a text, and returns the answer.
func post(t *testing.T, l *Links, address, text string) (string, error) {
	t.Helper()
	at := "http://" + address
	client := &http.Client{Transport: l.Transport(at), Timeout: time.Minute}
	defer client.CloseIdleConnections()
	answer, err := client.Post(at, "text/plain", strings.NewReader(text))
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		err = errors.Join(err, fmt.Errorf("%s: %s", answer.Status, body))
	}
	return string(body), err
}

// Parts of every kind speak with each other, encrypted if both can, except for those that are not
// allowed to.
func TestKinds(t *testing.T) {
	const text = "the temperature of the cellar"
	links := map[string]*Links{"earlier": nil, "part": New("key", false), "only TLS": New("key", true), "other key": New("yek", false)}
	listen := func(l *Links) func(net.Listener) net.Listener {
		return func(inner net.Listener) net.Listener { return l.ListenForParts(inner, slog.New(slog.DiscardHandler)) }
	}
	for _, tt := range []struct {
		from, to  string
		encrypted bool
		problem   string
	}{
		{from: "earlier", to: "earlier"},
		{from: "earlier", to: "part"},
		{from: "earlier", to: "only TLS", problem: "only for the parts of the platform"},
		{from: "part", to: "earlier"},
		{from: "part", to: "part", encrypted: true},
		{from: "part", to: "only TLS", encrypted: true},
		{from: "only TLS", to: "earlier", problem: "it speaks plain text, which OAAS_TLS_ONLY forbids"},
		{from: "only TLS", to: "part", encrypted: true},
		{from: "only TLS", to: "only TLS", encrypted: true},
		{from: "other key", to: "part", problem: "another OAAS_ACCESS_KEY"},
		{from: "part", to: "other key", problem: "another OAAS_ACCESS_KEY"},
	} {
		t.Run(tt.from+" to "+tt.to, func(t *testing.T) {
			w := tap(t, serve(t, listen(links[tt.to])))
			got, err := post(t, links[tt.from], w.Addr().String(), text)
			switch {
			case tt.problem != "":
				if err == nil || !strings.Contains(err.Error(), tt.problem) {
					t.Errorf("got %q, %v; want an error with %q", got, err, tt.problem)
				}
			case err != nil || got != text:
				t.Errorf("got %q, %v", got, err)
			case w.contains(text) == tt.encrypted:
				t.Errorf("the text can be read on the way: %v", !tt.encrypted)
			}
		})
	}
}

// Functions recognize the gateway by its certificate. They are no parts, which have the key.
func TestFunctions(t *testing.T) {
	links := New("key", true)
	block, _ := pem.Decode([]byte(links.Certificate()))
	if got := fmt.Sprintf("%x", sha256.Sum256(block.Bytes)); got != certificate {
		t.Errorf("the certificate has the hash %s; functions that run know the one with %s", got, certificate)
	}
	for _, l := range []*Links{nil, New("key", false)} {
		if text := l.Certificate(); text != "" {
			t.Errorf("functions get a certificate while the gateway may speak plain text: %s", text)
		}
	}
	for _, tt := range []struct {
		name   string
		listen func(net.Listener) net.Listener
		key    string
		want   bool
	}{
		{"functions", links.ListenForFunctions, "", true},
		{"parts at the port for functions", links.ListenForFunctions, "key", true},
		{"others at the port for functions", links.ListenForFunctions, "yek", false},
		{"functions at the port for parts", links.Listen, "", false},
	} {
		address := serve(t, tt.listen)
		config := &tls.Config{InsecureSkipVerify: true}
		if tt.key != "" {
			config = New(tt.key, true).config.Clone()
			config.VerifyConnection = nil
		}
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: time.Minute}
		answer, err := client.Post("https://"+address, "text/plain", strings.NewReader("hello"))
		if got := err == nil; got != tt.want {
			t.Errorf("%s: answered %v, %v", tt.name, got, err)
		}
		if err == nil {
			if raw := answer.TLS.PeerCertificates[0].Raw; !bytes.Equal(raw, block.Bytes) {
				t.Errorf("%s: another certificate", tt.name)
			}
			_ = answer.Body.Close()
		}
		client.CloseIdleConnections()
	}
}

// TestBrokers connects as Brokers do, which know the authority and compare names.
func TestBrokers(t *testing.T) {
	links := New("key", true)
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(links.Authority())) {
		t.Fatalf("the authority is %q", links.Authority())
	}
	if text := New("key", false).Authority(); text != "" {
		t.Errorf("Brokers get an authority while the gateway may speak plain text: %s", text)
	}
	address := serve(t, links.ListenForFunctions)
	for _, tt := range []struct {
		name  string
		roots *x509.CertPool
		want  bool
	}{
		{"oaas-gateway.oaas.svc:80", roots, true},
		{"oaas-gateway.oaas.svc.cluster.local:80", roots, true},
		{"oaas-gateway.oaas.svc:80", x509.NewCertPool(), false},
	} {
		transport := &http.Transport{
			TLSClientConfig: &tls.Config{RootCAs: tt.roots},
			DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, address)
			},
		}
		answer, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Post("https://"+tt.name, "text/plain", strings.NewReader("hello"))
		if (err == nil) != tt.want {
			t.Errorf("%s: %v, want an answer: %v", tt.name, err, tt.want)
		}
		if err == nil {
			_ = answer.Body.Close()
		}
		transport.CloseIdleConnections()
	}
}

// secondVersion writes the version of TLS into the first record as RFC 8446 also allows it, and
// Java's library does.
type secondVersion struct {
	net.Conn
	begun bool
}

// Write implements net.Conn.
func (c *secondVersion) Write(p []byte) (int, error) {
	if !c.begun {
		p, c.begun = bytes.Clone(p), true
		p[2] = 3
	}
	return c.Conn.Write(p)
}

// Functions in any language can speak TLS, whatever version their first record has.
func TestVersionOfRecord(t *testing.T) {
	address := serve(t, New("key", true).ListenForFunctions)
	inner, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	conn := tls.Client(&secondVersion{Conn: inner}, &tls.Config{InsecureSkipVerify: true})
	defer conn.Close()
	if err := conn.HandshakeContext(t.Context()); err != nil {
		t.Error(err)
	}
}

// certificate is the hash of that for the key "key".
const certificate = "ac1ec751e43b106e810b72eeea90ca327f4051bce8814f6eace36330e72e3d4e"

// At a port for everybody, clients without the key go on to speak plain text.
func TestEverybody(t *testing.T) {
	address := serve(t, New("key", true).Listen)
	if got, err := post(t, nil, address, "hello"); err != nil || got != "hello" {
		t.Errorf("got %q, %v", got, err)
	}
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// one byte of a handshake, and then something else
	if _, err := conn.Write([]byte("\x16GET / HTTP/1.1\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	if answer, err := io.ReadAll(conn); err != nil || !bytes.HasPrefix(answer, []byte("HTTP/1.1 400")) {
		t.Errorf("got %.40q, %v", answer, err)
	}
}

// A release that knows no TLS closes the connection, or the first byte is no word of its protocol.
func TestHungUp(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			first := make([]byte, 1)
			if _, err := conn.Read(first); err == nil && first[0] == 'q' {
				_, _ = conn.Write([]byte("yes"))
			}
			_ = conn.Close()
		}
	}()
	conn, err := New("key", false).Dial(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("q")); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(conn); err != nil || string(got) != "yes" {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := New("key", true).Dial(t.Context(), "tcp", l.Addr().String()); err == nil {
		t.Error("plain text is used although it is forbidden")
	}
}

// The reasons why there is no connection stay recognizable.
func TestNobody(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	silent, cancel := context.WithCancel(t.Context())
	go func() {
		if conn, err := l.Accept(); err == nil {
			_, _ = conn.Read(make([]byte, 1))
			cancel() // while the client waits for an answer
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}
	}()
	if _, err := New("key", false).Dial(silent, "tcp", address); !errors.Is(err, context.Canceled) {
		t.Errorf("silence: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := New("key", false).Dial(t.Context(), "tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("nobody listens: %v", err)
	}
}

// TestIssue checks that a server and its clients recognize each other by their certificates, and that
// each is of no use in the other place.
func TestIssue(t *testing.T) {
	entries := Issue("store", "*.members")
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(entries[AuthorityEntry])) {
		t.Fatal("no authority")
	}
	parse := func(entry, keyEntry string) *x509.Certificate {
		t.Helper()
		pair, err := tls.X509KeyPair([]byte(entries[entry]), []byte(entries[keyEntry]))
		if err != nil {
			t.Fatal(err)
		}
		return pair.Leaf
	}
	server, client := parse(ServerEntry, ServerKeyEntry), parse(ClientEntry, ClientKeyEntry)
	for _, c := range []struct {
		certificate *x509.Certificate
		name        string
		use         x509.ExtKeyUsage
		valid       bool
	}{
		{server, "store", x509.ExtKeyUsageServerAuth, true}, {server, "store-0.members", x509.ExtKeyUsageServerAuth, true},
		{server, "other", x509.ExtKeyUsageServerAuth, false}, {server, "", x509.ExtKeyUsageClientAuth, false},
		{client, "", x509.ExtKeyUsageClientAuth, true}, {client, "", x509.ExtKeyUsageServerAuth, false},
	} {
		_, err := c.certificate.Verify(x509.VerifyOptions{Roots: pool, DNSName: c.name, KeyUsages: []x509.ExtKeyUsage{c.use}})
		if (err == nil) != c.valid {
			t.Errorf("%v for %q, use %d: %v", c.certificate.DNSNames, c.name, c.use, err)
		}
	}
}
