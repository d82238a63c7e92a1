package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/auth/parts"
)

// TestOrders sends an order for members as functions, operators and the command line do.
func TestOrders(t *testing.T) {
	operator, operatorText := auth.NewToken(auth.Token{Name: "ops", Role: auth.Operator}, time.Now())
	viewer, viewerText := auth.NewToken(auth.Token{Name: "view", Role: auth.Viewer}, time.Now())
	protected := auth.NewAuthority(auth.Config{})
	if err := protected.Set(&auth.Document{Protected: true, Tokens: []auth.Token{operator, viewer}}); err != nil {
		t.Fatal(err)
	}
	const path, pod = "/members/m1/drain", "10.0.0.9:4711"
	for _, c := range []struct {
		name, from, header, value string
		authority                 *auth.Authority
		want                      int
	}{
		{name: "open platform", from: pod, want: http.StatusNoContent},
		{name: "a function", from: pod, authority: protected, want: http.StatusUnauthorized},
		{name: "this machine", from: "127.0.0.1:4711", authority: protected, want: http.StatusNoContent},
		{name: "this machine, IPv6", from: "[::1]:4711", authority: protected, want: http.StatusNoContent},
		{name: "an operator", from: pod, header: "Authorization", value: "Bearer " + operatorText, authority: protected, want: http.StatusNoContent},
		{name: "a viewer", from: pod, header: "Authorization", value: "Bearer " + viewerText, authority: protected, want: http.StatusForbidden},
		{name: "a wrong token", from: pod, header: "Authorization", value: "Bearer none", authority: protected, want: http.StatusUnauthorized},
		{name: "the command line", from: pod, header: parts.OrderHeader, value: parts.Order("key", http.MethodPost, path, time.Now()), authority: protected, want: http.StatusNoContent},
		{name: "another platform's", from: pod, header: parts.OrderHeader, value: parts.Order("yek", http.MethodPost, path, time.Now()), authority: protected, want: http.StatusUnauthorized},
	} {
		s := &server{cfg: newConfig(), authority: c.authority}
		s.cfg.Access.Key = "key"
		r := httptest.NewRequest(http.MethodPost, path, nil)
		r.RemoteAddr = c.from
		if c.header != "" {
			r.Header.Set(c.header, c.value)
		}
		w := httptest.NewRecorder()
		s.ordered(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }).ServeHTTP(w, r)
		if w.Code != c.want || w.Code == http.StatusUnauthorized && !strings.Contains(w.Body.String(), "message") {
			t.Errorf("%s: got %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
	}
}

// TestShown reads what a grid says of itself: functions cannot, unless parts may speak plain text, as
// those of earlier releases do.
func TestShown(t *testing.T) {
	viewer, text := auth.NewToken(auth.Token{Name: "view", Role: auth.Viewer}, time.Now())
	protected := auth.NewAuthority(auth.Config{})
	if err := protected.Set(&auth.Document{Protected: true, Tokens: []auth.Token{viewer}}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, header, value string
		authority           *auth.Authority
		plain               bool
		want                int
	}{
		{name: "open platform", want: http.StatusOK},
		{name: "a function", authority: protected, want: http.StatusUnauthorized},
		{name: "a function, while parts may speak plain text", authority: protected, plain: true, want: http.StatusOK},
		{name: "a viewer", header: "Authorization", value: "Bearer " + text, authority: protected, want: http.StatusOK},
		{name: "the command line", header: parts.OrderHeader, value: parts.Order("key", http.MethodGet, "/members", time.Now()), authority: protected, want: http.StatusOK},
	} {
		s := &server{cfg: newConfig(), authority: c.authority}
		s.cfg.Access.Key, s.cfg.Access.TLSOnly = "key", !c.plain
		r := httptest.NewRequest(http.MethodGet, "/members", nil)
		r.RemoteAddr = "10.0.0.9:4711"
		if c.header != "" {
			r.Header.Set(c.header, c.value)
		}
		w := httptest.NewRecorder()
		s.shown(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%s: got %d %s, want %d", c.name, w.Code, w.Body, c.want)
		}
	}
}

// TestAuditOfOrders checks that the log has who gives orders to members, and who is refused.
func TestAuditOfOrders(t *testing.T) {
	operator, text := auth.NewToken(auth.Token{Name: "ops", Role: auth.Operator}, time.Now())
	s := &server{cfg: newConfig(), authority: auth.NewAuthority(auth.Config{})}
	err := s.authority.Set(&auth.Document{Protected: true, Tokens: []auth.Token{operator}})
	if err != nil {
		t.Fatal(err)
	}
	files := audit.Defaults()
	files.Dir = t.TempDir()
	if s.audit, err = audit.Open(files); err != nil {
		t.Fatal(err)
	}
	for _, token := range []string{text, "none"} {
		r := httptest.NewRequest(http.MethodPost, "/members/m1/drain", nil)
		r.Header.Set("Authorization", "Bearer "+token)
		s.ordered(func(http.ResponseWriter, *http.Request) {}).ServeHTTP(httptest.NewRecorder(), r)
	}
	s.audit.Stop()
	log := httptest.NewRecorder()
	s.audit.ServeHTTP(log, httptest.NewRequest(http.MethodGet, audit.Path, nil))
	const order = `"action":"order","target":"members/m1/drain","method":"POST",`
	for _, want := range []string{`"caller":"ops","issuer":"oaas",` + order + `"allowed":true`, order + `"allowed":false`} {
		if !strings.Contains(log.Body.String(), want) {
			t.Errorf("the log has %s, want %s", log.Body, want)
		}
	}
}
