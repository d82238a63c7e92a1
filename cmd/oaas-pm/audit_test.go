package main

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/pm/cluster/clustertest"
)

// TestAudit checks that operators read what happened in the Package Manager and in other parts of
// the platform, that only these can add events, and that readers do not hold up the end.
func TestAudit(t *testing.T) {
	crm := clustertest.Start(t)
	const first = "oaas_first_0123456789abcdefghij"
	m := start(t, "CRM_DEFAULT_URL=http://"+crm.Address(), "OAAS_PM_DATA_DIR="+t.TempDir(), "OAAS_FIRST_TOKEN="+first, "OAAS_ACCESS_KEY=parts")
	as := func(token, method, path, body string) (int, string) {
		return m.do(method, path, body, "Authorization", "Bearer "+token)
	}
	if code, got := as(first, "POST", "/api/v1/packages", shop); code != 201 {
		t.Fatal(code, got)
	}
	event := `{"time":"` + time.Now().UTC().Format(time.RFC3339) + `","caller":"alice","action":"call","target":"shop.Cart/c1","method":"add","allowed":true}` + "\n"
	for token, want := range map[string]int{"parts": 204, first: 401, "": 401} {
		if code, got := as(token, "POST", audit.Path, event); code != want {
			t.Errorf("%q adds an event: %d %s, want %d", token, code, got, want)
		}
	}
	for token, want := range map[string]int{"parts": 401, "": 401} {
		if code, got := as(token, "GET", audit.Path, ""); code != want {
			t.Errorf("%q reads the log: %d %s, want %d", token, code, got, want)
		}
	}
	read := func() string {
		_, got := as(first, "GET", audit.Path+"?since=1h", "")
		return got
	}
	m.eventually("the event of another part", read, `"caller":"alice","action":"call","target":"shop.Cart/c1"`)
	m.eventually("the package", read, `"action":"deploy","target":"packages/shop"`)
	m.eventually("who was refused the log", read, `"action":"read","target":"audit","allowed":false`)
	if code, got := as(first, "DELETE", "/v2/shop/add/manifests/v1", ""); code != 404 {
		t.Error(code, got)
	}
	m.eventually("the image", read, `"caller":"first-operator","issuer":"oaas","action":"deploy","target":"images/shop/add/manifests/v1"`)
	if got := read(); strings.Contains(got, "img:1") || strings.Contains(got, "0123456789") {
		t.Errorf("the log has contents of requests: %s", got)
	}

	ended := make(chan string)
	go func() {
		_, got := as(first, "GET", audit.Path+"?follow=true", "")
		ended <- got
	}()
	begun := time.Now()
	if err := m.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := m.cmd.Wait(); err != nil || time.Since(begun) > 20*time.Second {
		t.Errorf("end after %s: %v", time.Since(begun), err)
	}
	<-ended
}

// TestAuditReaderEnds checks that nobody follows the log for longer than they may read it.
func TestAuditReaderEnds(t *testing.T) {
	crm := clustertest.Start(t)
	m := start(t, "CRM_DEFAULT_URL=http://"+crm.Address(), "OAAS_PM_DATA_DIR="+t.TempDir(), "OAAS_ACCESS_KEY=parts")
	var made struct {
		Token struct{ ID string }
		Text  string
	}
	for _, name := range []string{"late", "first"} {
		if err := json.Unmarshal([]byte(m.must(201, "POST", "/api/v1/access/tokens", `{"name":"`+name+`","role":"operator"}`)), &made); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	follow := func(token string) io.ReadCloser {
		t.Helper()
		r, err := http.NewRequestWithContext(ctx, "GET", m.url+audit.Path+"?follow=true", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+token)
		answer, err := http.DefaultClient.Do(r)
		if err != nil || answer.StatusCode != http.StatusOK {
			t.Fatal(answer, err)
		}
		return answer.Body
	}
	anybody := follow("")
	defer anybody.Close()
	m.must(200, "PUT", "/api/v1/access", `{"protected":true}`)
	if _, err := io.Copy(io.Discard, anybody); err != nil {
		t.Errorf("a reader without a credential goes on when the platform is protected: %v", err)
	}
	first := follow(made.Text)
	defer first.Close()
	if code, got := m.do("DELETE", "/api/v1/access/tokens/"+made.Token.ID, "", "Authorization", "Bearer "+made.Text); code != 204 {
		t.Fatal(code, got)
	}
	if _, err := io.Copy(io.Discard, first); err != nil {
		t.Errorf("a reader whose token is revoked goes on: %v", err)
	}
}
