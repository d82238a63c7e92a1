package main

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenohenv"
)

// The router of a protected platform asks for a user, until the platform is open.
func TestProtected(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	file := filepath.Join(t.TempDir(), "access.json")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`{"revision": 1, "protected": true}`)
	cmd := exec.CommandContext(ctx, os.Args[0], "--listen", "tcp/127.0.0.1:0")
	cmd.Env = []string{asRouter + "=1", "OPRC_ZENOH_SCOUTING_MULTICAST_ENABLED=false", "OAAS_ACCESS_FILE=" + file, "OAAS_ACCESS_KEY=key"}
	said, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()         //nolint:errcheck // it is killed
	defer cmd.Process.Kill() //nolint:errcheck // it may have ended
	lines := bufio.NewScanner(said)
	endpoint := find(t, lines, `locators=\[(\S+)\]`)
	dial := func(user, password string) error {
		s, err := transport.Dial(ctx, endpoint, transport.Config{User: user, Password: password})
		if err == nil {
			s.Abort(0)
		}
		return err
	}
	if dial("", "") == nil {
		t.Error("a session without a user is admitted")
	}
	find(t, lines, "a session needs a user: oaas token create")
	if err := dial(zenohenv.Parts, "key"); err != nil {
		t.Errorf("a part of the platform: %v", err)
	}
	write(`{"revision": 2, "protected": false}`)
	for dial("", "") != nil {
		if ctx.Err() != nil {
			t.Fatal("an open platform asks for a user")
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// Rules take events on a protected platform from those who may send them.
func TestProtectedRules(t *testing.T) {
	dir := t.TempDir()
	document := &auth.Document{Revision: 1, Protected: true}
	tokens := map[string]string{"nobody": ""}
	for _, owner := range []auth.Token{{Name: "viewer", Role: auth.Viewer}, {Name: "caller", Role: auth.Invoker}} {
		token, text := auth.NewToken(owner, time.Now())
		document.Tokens, tokens[owner.Name] = append(document.Tokens, token), text
	}
	access, err := json.Marshal(document)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"access.json": string(access), "rules.yaml": "rules:\n- {name: orders, from: {event: {}}, to: {publish: orders}}\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p := startRouter(t, filepath.Join(dir, "rules.yaml"), filepath.Join(dir, "data"), "OAAS_ACCESS_FILE="+filepath.Join(dir, "access.json"), "OAAS_AUDIT_DIR="+filepath.Join(dir, "audit"))
	for _, c := range []struct {
		who, method, path string
		status            int
	}{
		{"nobody", "GET", "/rules", 401}, {"nobody", "POST", "/rules/orders", 401}, {"viewer", "GET", "/rules", 200}, {"viewer", "POST", "/rules/orders", 403},
		{"caller", "POST", "/rules/orders", 202}, {"nobody", "GET", "/metrics", 200},
	} {
		r, err := http.NewRequestWithContext(t.Context(), c.method, "http://"+p.address+c.path, strings.NewReader("1"))
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range map[string]string{"Ce-Specversion": "1.0", "Ce-Id": "1", "Ce-Source": "/me", "Ce-Type": "order", "Content-Type": "application/json"} {
			r.Header.Set(name, value)
		}
		if tokens[c.who] != "" {
			r.Header.Set("Authorization", "Bearer "+tokens[c.who])
		}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != c.status {
			t.Errorf("%s %s by %s: %d, want %d", c.method, c.path, c.who, answer.StatusCode, c.status)
		}
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		log := ""
		files, err := filepath.Glob(filepath.Join(dir, "audit", "*"))
		for _, name := range files {
			text, _ := os.ReadFile(name)
			log += string(text)
		}
		sent := `"caller":"caller","issuer":"oaas","action":"send","target":"rules/orders","method":"POST","allowed":true`
		refused := `"caller":"viewer","issuer":"oaas","action":"send","target":"rules/orders","method":"POST","allowed":false`
		if err == nil && strings.Contains(log, sent) && strings.Contains(log, refused) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("%v; the audit log has %s", err, log)
		}
	}
}
