package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/gateway/mqtt"
	"github.com/hpcclab/oaas-go/internal/process"
	"github.com/hpcclab/oaas-go/test/authority"
	"github.com/hpcclab/oaas-go/test/port"
)

// TestHTTPS checks that REST and gRPC are also available over TLS, with a certificate that can be
// renewed.
func TestHTTPS(t *testing.T) {
	a, dir := authority.New(t), t.TempDir()
	renew := func(a *authority.Authority) {
		t.Helper()
		certificate, key := a.Issue(t, "127.0.0.1")
		for name, text := range map[string][]byte{"tls.crt": certificate, "tls.key": key} {
			if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	renew(a)
	plain, secure, devices := port.Free(t), port.Free(t), port.Free(t)
	number := func(address string) string { _, n, _ := net.SplitHostPort(address); return n }
	env := map[string]string{
		"HTTPS_PORT": number(secure), "HTTPS_CERT": filepath.Join(dir, "tls.crt"), "OPRC_GW_HTTPS_KEY": filepath.Join(dir, "tls.key"), "MQTT_PORT": number(devices),
		"OPRC_ZENOH_SCOUTING_MULTICAST_ENABLED": "false", "DRAIN_DELAY_MS": "0",
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- run(ctx, &process.Environment{Args: []string{"--listen", plain}, Out: io.Discard, Err: io.Discard, Lookup: func(name string) (string, bool) { v, ok := env[name]; return v, ok }})
	}()
	get := func(a *authority.Authority, two bool) error {
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: a.Pool()}, Protocols: new(http.Protocols)}
		transport.Protocols.SetHTTP1(!two)
		transport.Protocols.SetHTTP2(two)
		defer transport.CloseIdleConnections()
		answer, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Get("https://" + secure + "/healthz")
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK || two != (answer.ProtoMajor == 2) {
			return errors.New(answer.Proto + " " + answer.Status)
		}
		return nil
	}
	for end := time.Now().Add(time.Minute); get(a, false) != nil; time.Sleep(10 * time.Millisecond) {
		select {
		case err := <-ended:
			t.Fatal(err)
		default:
		}
		if time.Now().After(end) {
			t.Fatal(get(a, false))
		}
	}
	if err := get(a, true); err != nil {
		t.Errorf("HTTP/2: %v", err)
	}
	conn, err := grpc.NewClient(secure, grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{RootCAs: a.Pool()})))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := grpc_health_v1.NewHealthClient(conn).Check(t.Context(), &grpc_health_v1.HealthCheckRequest{}); err != nil {
		t.Errorf("gRPC: %v", err)
	}
	_ = conn.Close()
	socket, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+secure+mqtt.Path, nil)
	if err != nil {
		t.Fatal(err)
	}
	socket.Header = http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="},
		"Sec-Websocket-Protocol": {"mqtt"}, "Origin": {"https://" + secure},
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: a.Pool()}}
	if answer, err := transport.RoundTrip(socket); err != nil || answer.StatusCode != http.StatusSwitchingProtocols {
		t.Errorf("WebSocket: %v, %v", answer, err)
	} else {
		_ = answer.Body.Close()
	}
	if answer, err := http.Get("http://" + plain + "/healthz"); err != nil || answer.StatusCode != http.StatusOK {
		t.Errorf("plain text: %v, %v", answer, err)
	}
	other := authority.New(t)
	renew(other)
	if get(a, false) == nil || get(other, false) != nil {
		t.Errorf("the renewed certificate is not used: %v", get(other, false))
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// TestClientCertificates checks that a client certificate is a credential over HTTP, gRPC and
// MQTT over WebSocket, which others do not need, and which the pages of other servers cannot use.
func TestClientCertificates(t *testing.T) {
	a, dir := authority.New(t), t.TempDir()
	certificate, key := a.Issue(t, "127.0.0.1")
	document, err := json.Marshal(auth.Document{Protected: true})
	if err != nil {
		t.Fatal(err)
	}
	file := func(name string) string { return filepath.Join(dir, name) }
	for name, text := range map[string][]byte{"tls.crt": certificate, "tls.key": key, "ca.crt": a.PEM, "access.json": document} {
		if err := os.WriteFile(file(name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	secure, cfg := port.Free(t), newConfig()
	cfg.Listen, cfg.MQTT.Listen, cfg.DrainDelay = port.Free(t), "127.0.0.1:0", 0
	cfg.HTTPS = encrypted{Listen: secure, Certificate: file("tls.crt"), Key: file("tls.key"), ClientCA: file("ca.crt")}
	cfg.Access.File, cfg.Zenoh.Scouting.Multicast.Enabled = file("access.json"), false
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- connect(ctx, cfg, slog.New(slog.DiscardHandler)) }()
	own, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		t.Fatal(err)
	}
	anonymous, known := &tls.Config{RootCAs: a.Pool()}, &tls.Config{RootCAs: a.Pool(), Certificates: []tls.Certificate{own}}
	get := func(config *tls.Config, two bool, site string) (int, error) {
		transport := &http.Transport{TLSClientConfig: config.Clone(), Protocols: new(http.Protocols)}
		transport.Protocols.SetHTTP1(!two)
		transport.Protocols.SetHTTP2(two)
		defer transport.CloseIdleConnections()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+secure+"/api/class", nil)
		if err != nil {
			return 0, err
		}
		r.Header.Set("Sec-Fetch-Site", site)
		answer, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Do(r)
		if err != nil {
			return 0, err
		}
		return answer.StatusCode, answer.Body.Close()
	}
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		_, err := get(anonymous, false, "")
		if err == nil {
			break
		}
		select {
		case err = <-ended:
		default:
			if time.Now().Before(end) {
				continue
			}
		}
		t.Fatal(err)
	}
	for _, two := range []bool{false, true} {
		for _, c := range []struct {
			config *tls.Config
			site   string
			status int
		}{{anonymous, "", 401}, {known, "", 200}, {known, "same-origin", 200}, {known, "cross-site", 401}} {
			if status, err := get(c.config, two, c.site); err != nil || status != c.status {
				t.Errorf("HTTP/2 %v, certificates %d, site %q: %d, %v, want %d", two, len(c.config.Certificates), c.site, status, err, c.status)
			}
		}
	}
	for _, c := range []struct {
		config   *tls.Config
		origin   string
		admitted bool
	}{{anonymous, secure, false}, {known, secure, true}, {known, "localhost:1", false}} {
		client := paho.NewClient(paho.NewClientOptions().AddBroker("wss://" + secure + mqtt.Path).SetProtocolVersion(4).
			SetTLSConfig(c.config.Clone()).SetHTTPHeaders(http.Header{"Origin": {"https://" + c.origin}}))
		done := client.Connect()
		if done.Wait(); c.admitted != (done.Error() == nil) || !c.admitted && !strings.Contains(done.Error().Error(), "not Authorized") {
			t.Errorf("MQTT, certificates %d, page of %s: %v", len(c.config.Certificates), c.origin, done.Error())
		}
		client.Disconnect(0)
	}
	// Without a grid, who is known learns that there is none.
	for config, want := range map[*tls.Config]codes.Code{anonymous: codes.Unauthenticated, known: codes.Unavailable} {
		conn, err := grpc.NewClient(secure, grpc.WithTransportCredentials(credentials.NewTLS(config)))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := oprc.NewDataServiceClient(conn).Stats(t.Context(), &oprc.StatsRequest{}); status.Code(err) != want {
			t.Errorf("gRPC, certificates %d: %v, want %s", len(config.Certificates), err, want)
		}
		_ = conn.Close()
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// Authorities for clients protect nothing by themselves, and the log says so.
func TestClientCAWithoutAccess(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	stop()
	env := map[string]string{"HTTPS_CERT": "tls.crt", "HTTPS_KEY": "tls.key", "HTTPS_CLIENT_CA": "ca.crt", "OPRC_ZENOH_SCOUTING_MULTICAST_ENABLED": "false"}
	var log strings.Builder
	_ = run(ctx, &process.Environment{ // it is interrupted
		Args: []string{"--listen", "127.0.0.1:0", "--mqtt", "127.0.0.1:0"}, Out: io.Discard, Err: &log,
		Lookup: func(name string) (string, bool) { v, ok := env[name]; return v, ok },
	})
	if !strings.Contains(log.String(), "HTTPS_CLIENT_CA has no effect") {
		t.Errorf("the log has %q", log.String())
	}
}
