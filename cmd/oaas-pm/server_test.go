package main

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/hpcclab/oaas-go/internal/mux"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/pm/cluster/clustertest"
)

// paths are requests, and what they are answered: the status, and a part of
// "[header Allow] header Location: body".
var paths = []struct {
	request string
	status  int
	answer  string
}{
	{"GET /livez", 200, "ok"},
	{"GET /readyz?x=1", 200, "ready"},
	{"HEAD /api/v1/packages", 200, ""},
	{"GET /api/v1/packages/a%2Fb+c%20d", 404, "Package not found: a/b+c d"},
	{"GET /api/v1/packages/a+b%20c", 404, "Package not found: a+b c"},
	{"GET /api/v1/packages//diff", 400, "parameter from"},
	{"GET /api/v1/envs/health/health", 404, "Cluster not found: health"},
	{"GET /api/v1/scripts/compile/x", 503, "Script service"},
	{"GET /api/gateway/a//b/../c%2Fd+e%20?x=%2F", 200, "gateway /a//b/../c%2Fd+e%20?x=%2F"},
	{"GET /api/gateway/a//b/../c+e%20", 200, "gateway /a//b/../c+e%20"},
	{"GET /api/gateway/env/d%65fault/a%20b", 200, "gateway /a%20b"},
	{"GET /api/gateway/api/v1/x", 404, "/api/v1/x is not a path of a gateway"},
	{"GET /api/gateway/api/v1/activity?follow=true", 200, "gateway /api/v1/activity?follow=true"},
	{"GET /api/gateway/a%25b", 200, "gateway /a%25b"},
	{"GET /v2", 200, "{}"},
	{"TRACE /v2/x", 404, "there is nothing at /v2/x"},
	{"GET /v2/x//tags/list", 400, "NAME_INVALID"},

	{"HEAD /livez", 405, "[GET] : "},
	{"BREW /livez", 405, "[GET] : 405 method not allowed"},
	{"OPTIONS /api/v1/packages", 405, "[GET, HEAD, POST] : 405 method not allowed"},
	{"BREW /api/v1/deployments/x", 405, "[GET, HEAD, DELETE, PUT] : 405 method not allowed"},
	{"OPTIONS /api/gateway/a", 405, "[GET, HEAD, POST, DELETE, PUT, PATCH] : 405 method not allowed"},
	{"BREW /v2/x", 405, "[GET, HEAD, POST, DELETE, PUT, PATCH, OPTIONS, CONNECT, TRACE] : 405 method not allowed"},

	{"GET /", 404, "[] : 404 page not found"},
	{"GET /nope", 404, "[] : 404 page not found"},
	{"GET //livez", 404, "[] : 404 page not found"},
	{"GET /livez//", 404, "[] : 404 page not found"},
	{"GET /healt%68z", 404, "[] : 404 page not found"},
	{"GET /api/v1/../v1/packages", 404, "[] : 404 page not found"},
	{"GET /api/v1/packages/x/nope", 404, "[] : 404 page not found"},
	{"POST /livez/", 404, "[] : 404 page not found"},
	{"BREW /api/v1/packages/", 404, "[] : 404 page not found"},

	{"GET /livez/", 301, "[] /livez: "},
	{"GET /readyz/?x=1", 301, "[] /readyz?x=1: "},
	{"HEAD /api/v1/packages/", 307, "[] /api/v1/packages: "},
	{"POST /api/v1/packages/", 307, "[] /api/v1/packages: "},
	{"GET /api/v1/packages/a+b%20c/", 301, "[] /api/v1/packages/a+b%20c: "},
	{"GET /api/gateway", 301, "[] /api/gateway/: "},
}

func TestPaths(t *testing.T) {
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "gateway ", r.RequestURI) }))
	defer gateway.Close()
	m := start(t, "CRM_DEFAULT_URL=http://"+clustertest.Start(t).Address(), "OAAS_PM_DATA_DIR="+t.TempDir(), "GATEWAY_URL="+gateway.URL)
	for _, p := range paths {
		method, path, _ := strings.Cut(p.request, " ")
		req, err := http.NewRequestWithContext(t.Context(), method, m.url+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultTransport.RoundTrip(req) // follows no redirects
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintf("%v %s: %s", resp.Header["Allow"], resp.Header.Get("Location"), body)
		if resp.StatusCode != p.status || !strings.Contains(got, p.answer) {
			t.Errorf("%s: %d %s, want %d %s", p.request, resp.StatusCode, got, p.status, p.answer)
		}
	}
	metrics := m.must(200, "GET", "/metrics", "")
	for _, want := range []string{
		`{method="GET",route="/api/v1/packages/:name",status="404"} 2`, `{method="GET",route="/v2/*path",status="400"} 1`,
		`{method="other",route="none",status="405"} 3`,
	} {
		if !strings.Contains(metrics, "oaas_pm_request_duration_seconds_count"+want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

// A handler that panics is answered for; if it had begun to answer, the client sees that the rest
// is missing.
func TestPanics(t *testing.T) {
	routes := &mux.Mux{}
	routes.Handle("GET", "/at-once", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("at once") }))
	routes.Handle("GET", "/half", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "half")
		_ = http.NewResponseController(w).Flush()
		panic("half way")
	}))
	metrics, log := prometheus.NewRegistry(), &lockedBuffer{}
	server := httptest.NewServer(observed(metrics, slog.New(slog.NewTextHandler(log, nil)), routes))
	defer server.Close()
	m := &manager{t: t, url: server.URL}
	if code, got := m.do("GET", "/at-once", ""); code != 500 || got != `{"error":"internal error"}` {
		t.Errorf("%d %s", code, got)
	}
	if code, got := m.do("GET", "/half", ""); code != 0 || !strings.Contains(got, "EOF") {
		t.Errorf("half an answer passed for a whole one: %d %s", code, got)
	}
	if n := testutil.CollectAndCount(metrics, "oaas_pm_request_duration_seconds"); n != 2 || !strings.Contains(log.String(), "half way") {
		t.Errorf("%d series, log %s", n, log.String())
	}
}

// A WebSocket goes through to a gateway, although requests are counted on the way.
func TestSocketToGateway(t *testing.T) {
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, _, err := ws.UpgradeHTTP(r, w)
		if err != nil {
			return // the client says what is wrong
		}
		defer conn.Close()
		_ = wsutil.WriteServerText(conn, []byte(r.URL.Path))
	}))
	defer gateway.Close()
	logger := slog.New(slog.DiscardHandler)
	gateways, err := newGateways(&config{GatewayURL: gateway.URL}, logger)
	if err != nil {
		t.Fatal(err)
	}
	routes := &mux.Mux{}
	pm.ProxyRoutes(routes.Handle, gateways.of)
	server := httptest.NewServer(observed(prometheus.NewRegistry(), logger, routes))
	defer server.Close()
	conn, early, _, err := ws.Dial(t.Context(), "ws"+strings.TrimPrefix(server.URL, "http")+"/api/gateway/a/ws")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	in := io.Reader(conn)
	if early != nil {
		in = early
	}
	if got, err := wsutil.ReadServerText(struct {
		io.Reader
		io.Writer
	}{in, conn}); err != nil || string(got) != "/a/ws" {
		t.Errorf("got %q, %v", got, err)
	}
}

// A page that a function behind the proxy returns cannot act as the console.
func TestPagesBehindProxy(t *testing.T) {
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<!doctype html>") }))
	defer gateway.Close()
	gateways, err := newGateways(&config{GatewayURL: gateway.URL}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	routes := &mux.Mux{}
	pm.ProxyRoutes(routes.Handle, gateways.of)
	for path, want := range map[string]bool{"/api/gateway/api/class/a.b/_/invokes/page": true, "/api/gateway/ui/": false} {
		w := httptest.NewRecorder()
		routes.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if policy := w.Header().Get("Content-Security-Policy"); w.Code != http.StatusOK || strings.HasPrefix(policy, "sandbox ") != want {
			t.Errorf("%s: %d, policy %q", path, w.Code, policy)
		}
	}
}
