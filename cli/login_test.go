package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/hpcclab/oaas-go/cli/config"
	"github.com/hpcclab/oaas-go/internal/mux"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/test/issuer"
)

// person is a user of a protected platform, whose people log in at an issuer.
type person struct {
	url, file string
	issuer    *issuer.Issuer
}

func newPerson(t *testing.T, i *issuer.Issuer) *person {
	t.Helper()
	const operator = "oaas_first_0123456789abcdefghij"
	manager, err := pm.New(pm.Options{Store: pm.NewMemory(), Environments: []pm.Environment{newCluster(t).site}, FirstToken: operator, AccessKey: "parts"})
	if err != nil {
		t.Fatal(err)
	}
	routes := &mux.Mux{}
	manager.Routes(routes.Handle)
	server := httptest.NewServer(routes)
	t.Cleanup(server.Close)
	p := &person{url: server.URL, file: filepath.Join(t.TempDir(), "config.yml"), issuer: i}
	env := []string{"OAAS_TOKEN=" + operator, "OAAS_URL=" + p.url}
	for _, args := range [][]string{
		{"auth", "issuer", "add", "corp", i.URL, "--audience", issuer.Client, "--client-id", issuer.Client},
		{"auth", "issuer", "add", "robots", "https://robots.invalid", "--audience", "oaas"}, // at which nobody logs in
	} {
		if i.CA != "" && args[3] == "corp" {
			ca := filepath.Join(t.TempDir(), "ca.crt")
			if err := os.WriteFile(ca, []byte(i.CA), 0o600); err != nil {
				t.Fatal(err)
			}
			args = append(args, "--ca", ca)
		}
		if done := p.run(t, io.Discard, env, args...); done.code != 0 {
			t.Fatalf("%+v", done)
		}
	}
	return p
}

// run runs a command of the user. errs gets its stderr while it runs.
func (p *person) run(t *testing.T, errs io.Writer, env []string, args ...string) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandTime)
	defer cancel()
	var out, all bytes.Buffer
	code := Run(ctx, "oaas", args, Streams{In: strings.NewReader(""), Out: &out, Err: io.MultiWriter(&all, errs)}, lookup(append(env, "OPRC_CONFIG_PATH="+p.file)))
	return outcome{out.String(), all.String(), code}
}

// stored returns the current context of the user.
func (p *person) stored(t *testing.T) config.Context {
	t.Helper()
	c, err := config.Load(p.file)
	if err != nil {
		t.Fatal(err)
	}
	return c.Contexts[c.Current]
}

// works checks that a command is that of a user.
func (p *person) works(t *testing.T, user string) {
	t.Helper()
	if done := p.run(t, io.Discard, nil, "auth", "status"); done.code != 0 || !strings.Contains(done.out, user) || done.err != "" {
		t.Errorf("%+v", done)
	}
}

// when calls each with the first match of a pattern in what is written.
type when struct {
	pattern *regexp.Regexp
	each    func(match string)
	text    string
	done    sync.Once
}

func (w *when) Write(p []byte) (int, error) {
	w.text += string(p)
	if m := w.pattern.FindStringSubmatch(w.text); m != nil {
		w.done.Do(func() { go w.each(m[1]) })
	}
	return len(p), nil
}

// A user without a browser enters a code on another device.
func TestLoginWithDevice(t *testing.T) {
	t.Parallel()
	p := newPerson(t, issuer.Start(t))
	if done := p.run(t, io.Discard, nil, "package", "list", "--url", p.url); done.code != 1 || !strings.Contains(done.err, "log in with: oaas login") {
		t.Errorf("before the login: %+v", done)
	}
	p.issuer.User("bob", time.Hour)
	approve := &when{pattern: regexp.MustCompile(`open http\S+/device and enter the code (\S+)\n`), each: func(code string) { p.issuer.Approve(t, code) }}
	done := p.run(t, approve, nil, "login", "--url", p.url)
	if done.code != 0 || !strings.HasPrefix(done.out, "logged in to "+p.url+" as bob\n") {
		t.Fatalf("%+v", done)
	}
	p.works(t, "bob")
	if info, err := os.Stat(p.file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the token: %v, %v", info.Mode(), err)
	}
}

// A code that nobody enters expires, before the time for the login is over.
func TestLoginCodeExpires(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path == "/device" {
			io.WriteString(w, `{"device_code":"d","user_code":"u","verification_uri":"http://127.0.0.1","expires_in":1,"interval":1}`) //nolint:errcheck // the test fails
			return
		}
		w.WriteHeader(http.StatusBadRequest)
		io.WriteString(w, `{"error":"authorization_pending"}`) //nolint:errcheck // the test fails
	}))
	defer server.Close()
	i := &provider{Config: oauth2.Config{Endpoint: oauth2.Endpoint{DeviceAuthURL: server.URL + "/device", TokenURL: server.URL + "/token"}}}
	a := &app{Streams: Streams{Err: io.Discard}}
	if _, err := a.logInByDevice(t.Context(), i); err == nil || !strings.Contains(err.Error(), "the code has expired") {
		t.Errorf("got %v", err)
	}
}

// A user logs in with a browser. A token that is over is renewed by the next command, by one of
// several at once.
func TestLoginWithBrowser(t *testing.T) {
	p := newPerson(t, issuer.Start(t))
	opened := filepath.Join(t.TempDir(), "opened")
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "xdg-open"), []byte("#!/bin/sh\necho \"$1\" > '"+opened+"'\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	p.issuer.User("alice", time.Second)
	pages := make(chan string, 2)
	browse := &when{pattern: regexp.MustCompile(`at:\n  (\S+)\n`), each: func(at string) {
		defer close(pages)
		forged := regexp.MustCompile(`redirect_uri=([^&]+)`).FindStringSubmatch(at)[1]
		forged = strings.NewReplacer("%3A", ":", "%2F", "/").Replace(forged)
		if text, err := p.issuer.Browse(forged + "?code=x&state=wrong"); err == nil {
			t.Errorf("an answer to another login is taken: %s", text)
		}
		text, err := p.issuer.Browse(at)
		if err != nil {
			t.Error(err)
		}
		pages <- text
	}}
	done := p.run(t, browse, []string{"DISPLAY=:1"}, "login", "--url", p.url)
	if done.code != 0 || !strings.Contains(done.out, "as alice") {
		t.Fatalf("%+v", done)
	}
	if page := <-pages; !strings.Contains(page, "close this page") {
		t.Errorf("the browser shows %q", page)
	}
	if text, err := os.ReadFile(opened); err != nil || !strings.HasPrefix(string(text), p.issuer.URL) {
		t.Errorf("the browser got %q, %v", text, err)
	}
	first := p.stored(t)
	p.issuer.User("alice", time.Hour)
	var all sync.WaitGroup
	for range 5 {
		all.Go(func() { p.works(t, "alice") })
	}
	all.Wait()
	second := p.stored(t)
	if second.Token == first.Token || second.Login.Refresh == first.Login.Refresh || time.Until(expiryOf(second.Token)) < 50*time.Minute {
		t.Errorf("the token was not renewed: %+v, %+v", first.Login, second.Login)
	}
	if done := p.run(t, io.Discard, nil, "logout"); done.code != 0 || done.err != "" {
		t.Errorf("%+v", done)
	}
	if now := p.stored(t); now.Token != "" || now.Login != nil || now.URL != p.url {
		t.Errorf("after the logout, the context is %+v", now)
	}
	// The issuer has ended the login too. That is said, and the platform decides about the old token.
	first.Login = second.Login
	err := config.Update(t.Context(), p.file, nil, func(c *config.Config) error { c.Contexts[c.Current] = first; return nil })
	if err != nil {
		t.Fatal(err)
	}
	if done := p.run(t, io.Discard, nil, "auth", "status"); !strings.Contains(done.err, "could not be renewed") {
		t.Errorf("%+v", done)
	}
}

// A login leaves a context alone whose token could not be got again.
func TestLoginSparesTokens(t *testing.T) {
	at := setting{Value: "http://lab", Origin: "context lab"}
	for _, c := range []struct {
		contexts     map[string]config.Context
		name, spared string
	}{
		{map[string]config.Context{"lab": {URL: at.Value}}, "lab", ""},
		{map[string]config.Context{"lab": {URL: at.Value, Token: "old", Login: &config.Login{}}}, "lab", ""},
		{map[string]config.Context{"lab": {URL: at.Value, Token: "new"}}, "lab", ""},
		{map[string]config.Context{"lab": {URL: at.Value, Token: "old", Class: "a.b"}}, "lab-2", "lab"},
		{map[string]config.Context{"lab": {URL: at.Value, Token: "old", Class: "a.b"}, "lab-2": {URL: at.Value, Token: "x"}}, "lab-3", "lab"},
	} {
		file := &config.Config{Current: "lab", Contexts: c.contexts}
		old, class := c.contexts["lab"].Token, c.contexts["lab"].Class
		name, spared := contextForLogin(file, at, "new")
		got := file.Contexts[name]
		if name != c.name || spared != c.spared || file.Contexts["lab"].Token != old || got.URL != at.Value || got.Class != class {
			t.Errorf("%+v: %s, %s", c.contexts, name, spared)
		}
	}
}

// A token that the platform refuses is not kept.
func TestLoginIsRefused(t *testing.T) {
	t.Parallel()
	p := newPerson(t, issuer.Start(t))
	for _, c := range []struct {
		in, want string
		args     []string
	}{
		{"oaas_x", "does not take the token: the token is not valid", []string{"--token"}},
		{"\xff\xfeo\x00a\x00a\x00s\x00_\x00x\x00\r\x00\n\x00", "does not take the token: the token is not valid", []string{"--token"}}, // of PowerShell
		{"oaas_x oaas_y", "stdin has more than a token: want one word", []string{"--token"}},
		{"", "does not name issuer robots", []string{"--issuer", "robots"}},
	} {
		var errs bytes.Buffer
		code := Run(t.Context(), "oaas", append([]string{"login", "--url", p.url}, c.args...),
			Streams{In: strings.NewReader(c.in), Out: io.Discard, Err: &errs}, lookup([]string{"OPRC_CONFIG_PATH=" + p.file}))
		if _, err := os.Stat(p.file); code != 1 || !strings.Contains(errs.String(), c.want) || err == nil {
			t.Errorf("%v: %d, %s, %v", c.args, code, errs.String(), err)
		}
	}
}

// A stream that ends with its token goes on with the next one, which is that of its own context.
func TestEventsRenewLogin(t *testing.T) {
	p, bin := newPerson(t, issuer.Start(t)), t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "xdg-open"), []byte("#!/bin/sh\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	p.issuer.User("bob", time.Second)                                                                                    // so that each token is about to end
	browse := &when{pattern: regexp.MustCompile(`at:\n  (\S+)\n`), each: func(at string) { _, _ = p.issuer.Browse(at) }} // the login reports a failure
	if done := p.run(t, browse, []string{"DISPLAY=:1"}, "login", "--url", p.url); done.code != 0 {
		t.Fatalf("%+v", done)
	}
	change := func(do func(*config.Config)) {
		if err := config.Update(t.Context(), p.file, nil, func(c *config.Config) error { do(c); return nil }); err != nil {
			t.Error(err)
		}
	}
	requests := make(chan http.Header, 10)
	platform := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- r.Header
		p.issuer.User("bob", time.Hour)
		change(func(c *config.Config) { // in another terminal
			c.Current, c.Contexts["other"] = "other", config.Context{URL: p.url, Token: "foreign"}
		})
		fmt.Fprintf(w, "id: p%d\ndata: {\"object_id\":\"a\",\"version\":%[1]d}\n\n", len(requests))
		fmt.Fprint(w, "event: error\ndata: {\"error\":{\"code\":\"UNAUTHENTICATED\",\"message\":\"it is over\"}}\n\n")
	}))
	defer platform.Close()
	change(func(c *config.Config) {
		at := c.Contexts[c.Current]
		at.URL = platform.URL
		c.Contexts[c.Current] = at
	})
	// The second token has not expired, so its end is that of the command.
	done := p.run(t, io.Discard, nil, "events", "shop.cart")
	if done.code != 1 || !strings.Contains(done.out, "a v2") || !strings.HasPrefix(done.err, "error: it is over") || len(requests) != 2 {
		t.Fatalf("after %d requests: %+v", len(requests), done)
	}
	first, second := <-requests, <-requests
	if token := second.Get("Authorization"); token == first.Get("Authorization") || token == "Bearer foreign" || second.Get("Last-Event-ID") != "p1" {
		t.Errorf("the second request has %v", second)
	}
}

// An issuer without a client is for programs; the refusal says how people can log in at it too.
func TestLoginNeedsClient(t *testing.T) {
	t.Parallel()
	p := newPerson(t, issuer.Start(t))
	if done := p.run(t, io.Discard, []string{"OAAS_TOKEN=oaas_first_0123456789abcdefghij"}, "auth", "issuer", "remove", "corp", "--url", p.url); done.code != 0 {
		t.Fatalf("%+v", done)
	}
	if done := p.run(t, io.Discard, nil, "login", "--url", p.url); done.code != 1 || !strings.Contains(done.err, "oaas auth issuer add NAME URL --client-id") {
		t.Errorf("%+v", done)
	}
}

func TestPrivateAuthority(t *testing.T) {
	t.Parallel()
	if done := command(t, "", nil, "auth", "status", "--url", issuer.StartTLS(t).URL); done.code != 1 || !strings.Contains(done.err, "SSL_CERT_FILE") {
		t.Errorf("%+v", done)
	}
}
