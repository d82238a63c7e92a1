package upstream

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// issue returns a certificate with a name, from an authority, and that authority in PEM format.
func issue(t *testing.T, name string) (tls.Certificate, []byte) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	authority := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	sign := func(c *x509.Certificate) []byte {
		text, err := x509.CreateCertificate(rand.Reader, c, authority, &key.PublicKey, key)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	root := sign(authority)
	server := &x509.Certificate{
		SerialNumber: big.NewInt(2), NotBefore: authority.NotBefore, NotAfter: authority.NotAfter, DNSNames: []string{name},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	return tls.Certificate{Certificate: [][]byte{sign(server)}, PrivateKey: key}, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root})
}

// TestAuthority connects to servers with certificates for names that are not their addresses, as
// those of Knative's functions are.
func TestAuthority(t *testing.T) {
	certificate, root := issue(t, "kn-user-shop")
	_, other := issue(t, "kn-user-shop")
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Proto, " ", r.TLS != nil) }))
	s.TLS, s.EnableHTTP2 = &tls.Config{Certificates: []tls.Certificate{certificate}}, true
	s.StartTLS()
	t.Cleanup(s.Close)
	file := filepath.Join(t.TempDir(), "ca.crt")
	for _, http2 := range []bool{false, true} {
		for _, c := range []struct {
			name, text string
			names      []string
			want       string
		}{
			{"right", string(root), []string{"kn-routing", "kn-user-shop"}, "true"},
			{"an old authority and a new one", string(other) + string(root), []string{"kn-user-shop"}, "true"},
			{"another name", string(root), []string{"kn-user-other"}, `want one of ["kn-user-other"]`},
			{"another authority", string(other), []string{"kn-user-shop"}, "unknown authority"},
			{"no certificate", "text", []string{"kn-user-shop"}, "has no certificate in PEM format"},
		} {
			if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
			got, err := send(t, open(t, Config{URL: s.URL, HTTP2: http2, Authority: &Authority{File: file, Names: c.names}}))
			if all := fmt.Sprint(got, err); !strings.Contains(all, c.want) || got != "" && (got[:6] == "HTTP/2") != http2 {
				t.Errorf("%s, HTTP/2 %v: got %s, want %s", c.name, http2, all, c.want)
			}
			if op, _ := errors.AsType[*net.OpError](err); err != nil && (op == nil || op.Op != "dial") {
				t.Errorf("%s, HTTP/2 %v: %v does not say that nothing was sent", c.name, http2, err)
			}
		}
	}
}

// TestEncryptedConnectionsAreKept checks that requests do not need a handshake each.
func TestEncryptedConnectionsAreKept(t *testing.T) {
	certificate, root := issue(t, "kn-routing")
	file := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(file, root, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, http2 := range []bool{false, true} {
		var opened atomic.Int32
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		s.TLS, s.EnableHTTP2 = &tls.Config{Certificates: []tls.Certificate{certificate}}, true
		s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				opened.Add(1)
			}
		}
		s.StartTLS()
		t.Cleanup(s.Close)
		transport := open(t, Config{URL: s.URL, HTTP2: http2, Authority: &Authority{File: file, Names: []string{"kn-routing"}}})
		for range 100 {
			if _, err := send(t, transport); err != nil {
				t.Fatal(err)
			}
		}
		if n := opened.Load(); n > 20 {
			t.Errorf("HTTP/2 %v: 100 requests opened %d connections", http2, n)
		}
	}
}

// TestWithoutAuthority checks that the same address is used without encryption while there is no
// file.
func TestWithoutAuthority(t *testing.T) {
	url, _ := server(t)
	for _, http2 := range []bool{false, true} {
		cfg := Config{URL: "https" + strings.TrimPrefix(url, "http"), HTTP2: http2, Authority: &Authority{File: filepath.Join(t.TempDir(), "none")}}
		if got, err := send(t, open(t, cfg)); err != nil || !strings.Contains(got, "/ 1") {
			t.Errorf("got %q, %v", got, err)
		}
	}
}

// TestCertificateInsteadOfKey checks that a function elsewhere can have an ordinary certificate, and
// does not get to see that of the grid.
func TestCertificateInsteadOfKey(t *testing.T) {
	certificate, root := issue(t, "localhost")
	file := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(file, root, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", file) // no other test of this package reads the authorities of the system
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Proto, " ", len(r.TLS.PeerCertificates))
	}))
	s.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}, ClientAuth: tls.RequestClientCert, MaxVersion: tls.VersionTLS12}
	s.EnableHTTP2 = true
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	for host, want := range map[string]string{"localhost": " 0", "127.0.0.1": "neither the key of this function"} {
		for _, http2 := range []bool{false, true} {
			got, err := send(t, open(t, Config{URL: strings.Replace(s.URL, "127.0.0.1", host, 1), HTTP2: http2, Key: "key"}))
			if all := fmt.Sprint(got, err); !strings.Contains(all, want) {
				t.Errorf("%s, HTTP/2 %v: got %s, want %s", host, http2, all, want)
			}
		}
	}
}
