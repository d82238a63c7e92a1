package pm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
)

const (
	operatorToken = "oaas_first_0123456789abcdefghij"
	partsKey      = "key-of-the-parts"
)

// protectedRig returns a protected platform with the sample package.
func protectedRig(t *testing.T, change ...func(*Options)) *rig {
	r := newRig(t).withShop()
	opt := func(o *Options) { o.Store, o.FirstToken, o.AccessKey = r.store, operatorToken, partsKey }
	r = newRig(t, append([]func(*Options){opt}, change...)...)
	if err := r.m.Reconcile(t.Context()); err != nil { // the environments are new, too
		t.Fatal(err)
	}
	return r
}

// as sends a request with a credential.
func (r *rig) as(token, method, path, body string) answer {
	r.t.Helper()
	return r.do(method, "/api/v1"+path, body, "Authorization: Bearer "+token)
}

// token creates a token and returns its text.
func (r *rig) token(body string) string {
	r.t.Helper()
	got := r.as(operatorToken, "POST", "/access/tokens", body)
	var created CreatedToken
	if err := json.Unmarshal([]byte(got.body), &created); err != nil || got.status != 201 || created.Text == "" || strings.Contains(got.body, "hash") {
		r.t.Fatalf("create token %s: %d %s, %v", body, got.status, got.body, err)
	}
	return created.Text
}

// TestRolesOfRoutes checks every route with callers that lack a role, have the one before that
// which is needed, and have it. Reading needs a viewer, access an operator, everything else a
// developer; modules are public, as their ids are hashes.
func TestRolesOfRoutes(t *testing.T) {
	r := protectedRig(t)
	tokens := map[auth.Role]string{auth.None: r.token(`{"name":"nobody"}`)}
	for role := auth.Viewer; role <= auth.Operator; role++ {
		tokens[role] = r.token(fmt.Sprintf(`{"name":"%s","role":"%[1]s"}`, role))
	}
	for _, rt := range routes {
		want := auth.Developer
		switch {
		case rt.path == pathAccess+"/me", rt.path == pathAccess+"/document", rt.path == pathArtifact && rt.method == "GET":
			want = auth.None
		case strings.HasPrefix(rt.path, pathAccess):
			want = auth.Operator
		case rt.method == "GET" && !strings.HasPrefix(rt.path, pathScripts) && rt.path != pathOutput:
			want = auth.Viewer
		}
		if rt.role != want {
			t.Errorf("%s %s needs the role %s, want %s", rt.method, rt.path, rt.role, want)
		}
		if want == auth.None {
			continue
		}
		path := strings.NewReplacer(Prefix, "", ":name", "none", ":key", "none", ":id", "none", ":version", "1", ":package", "p", ":function", "f").Replace(rt.path)
		if got := r.do(rt.method, Prefix+path, ""); got.status != 401 || got.header.Get("WWW-Authenticate") == "" || !strings.Contains(got.body, "the role "+want.String()) {
			t.Errorf("%s %s without a credential: %d %s", rt.method, path, got.status, got.body)
		}
		if got := r.as(tokens[want-1], rt.method, path, ""); got.status != 403 || !strings.Contains(got.body, "oaas auth grant "+want.String()) {
			t.Errorf("%s %s as %s: %d %s", rt.method, path, want-1, got.status, got.body)
		}
		if got := r.as(tokens[want], rt.method, path, ""); got.status == 401 || got.status == 403 {
			t.Errorf("%s %s as %s: %d %s", rt.method, path, want, got.status, got.body)
		}
	}
}

// TestRolesForPackages checks that a role for a package is none for another one, and that lists
// only have what the caller may see.
func TestRolesForPackages(t *testing.T) {
	r := protectedRig(t)
	if got := r.as(operatorToken, "POST", "/packages", `{"name":"other","classes":[{"key":"C"}],"functions":[{"key":"f"}]}`); got.status != 201 {
		t.Fatal(got)
	}
	if got := r.as(operatorToken, "POST", "/deployments", `{"key":"d2","package_name":"other","class_key":"C"}`); got.status != 200 {
		t.Fatal(got)
	}
	other := r.token(`{"name":"o","role":"developer","package":"other"}`)
	for _, c := range []struct {
		method, path, body string
		status             int
	}{
		{"GET", "/packages/other", "", 200},
		{"GET", "/packages/shop", "", 403},
		{"POST", "/packages/other", `{"name":"other","classes":[{"key":"C"}]}`, 200},
		{"POST", "/packages/shop", `{"name":"shop"}`, 403},
		{"POST", "/packages", `{"name":"third"}`, 403},
		{"POST", "/deployments", cart, 403},
		{"PUT", "/deployments/d1", `{"key":"d1","package_name":"other","class_key":"C"}`, 403},
		{"PUT", "/deployments/d3", strings.Replace(cart, "d1", "d3", 1), 403},
		{"POST", "/deployments/d1/rollback", "", 403},
		{"DELETE", "/deployments/d1", "", 403},
		{"GET", "/deployments/d1/env-mappings", "", 403},
		{"GET", "/deployments/none", "", 404},
		{"DELETE", "/classes/shop.Cart", "", 403},
		{"DELETE", "/classes/other.D", "", 404},
		{"GET", "/topology", "", 403},
		{"GET", "/class-runtimes/d1", "", 404},
		{"GET", "/class-runtimes/d2", "", 200},
		{"DELETE", "/deployments/d2", "", 200},
	} {
		got := r.as(other, c.method, c.path, c.body)
		if got.status != c.status || c.status == 403 && !strings.Contains(got.body, "oaas auth grant") {
			t.Errorf("%s %s: %d %s, want %d", c.method, c.path, got.status, got.body, c.status)
		}
	}
	for _, path := range []string{"/packages", "/deployments", "/class-runtimes", "/classes", "/functions"} {
		if got := r.as(other, "GET", path, ""); got.status != 200 || strings.Contains(got.body, "shop") || strings.Contains(got.body, `"add"`) {
			t.Errorf("%s: %d %s", path, got.status, got.body)
		}
		if got := r.as(operatorToken, "GET", path, ""); !strings.Contains(got.body, "shop") && !strings.Contains(got.body, `"add"`) {
			t.Errorf("%s as an operator: %d %s", path, got.status, got.body)
		}
	}
}

// TestTokens checks the life of a token, and what is refused.
func TestTokens(t *testing.T) {
	r := protectedRig(t)
	text := r.token(`{"name":"ci","role":"viewer","package":"shop","expires":"2999-01-01T00:00:00Z"}`)
	if got := r.as(text, "GET", "/access/me", ""); got.status != 200 || got.body != `{"protected":true,"subject":"ci","issuer":"oaas","expires":"2999-01-01T00:00:00Z","roles":[{"role":"viewer","package":"shop"}],"logins":[]}` {
		t.Errorf("it is %d %s", got.status, got.body)
	}
	id := strings.Split(text, "_")[1]
	list := r.as(operatorToken, "GET", "/access/tokens", "").body
	if !strings.Contains(list, id) || strings.Contains(list, "hash") || !strings.Contains(list, `"by":"first-operator"`) {
		t.Errorf("tokens %s", list)
	}
	if stored := dump(t, r.store, accessPrefix); strings.Contains(stored, text) || !strings.Contains(stored, accessTokenPrefix+id) {
		t.Errorf("stored is %s", stored)
	}
	if got := r.as(operatorToken, "DELETE", "/access/tokens/"+id, ""); got.status != 204 {
		t.Errorf("revoke: %d %s", got.status, got.body)
	}
	if got := r.as(operatorToken, "DELETE", "/access/tokens/"+id, ""); got.status != 404 {
		t.Errorf("revoke again: %d %s", got.status, got.body)
	}
	if got := r.as(text, "GET", "/access/me", ""); got.status != 401 || got.header.Get("WWW-Authenticate") == "" {
		t.Errorf("after its end: %d %s", got.status, got.body)
	}
	device := r.token(`{"name":"t1","device":"iot.thermostat/t1"}`)
	if got := r.as(device, "GET", "/packages", ""); got.status != 403 || !strings.Contains(got.body, "device iot.thermostat/t1 has only its own object") {
		t.Errorf("a device: %d %s", got.status, got.body)
	}
	before := dump(t, r.store, "")
	for body, want := range map[string]string{
		`{"name":""}`:                                       "want 1 to 200 characters",
		`{"name":"a b"}`:                                    "without blanks",
		`{"name":"x","role":"king"}`:                        `role "king": want viewer, caller, developer, operator`,
		`{"name":"x","package":"shop"}`:                     "want the role",
		`{"name":"x","device":"t1"}`:                        "want an object such as",
		`{"name":"x","device":"iot.t/T1"}`:                  "want an object such as",
		`{"name":"x","device":"iot.t/t1","role":"viewer"}`:  "has its own object",
		`{"name":"x","expires":"2001-01-01T00:00:00Z"}`:     "want a time in the future",
		`{"name":"x","expires":"soon"}`:                     "read the body",
		`{"name":"x","rolle":"viewer"}`:                     "rolle",
		`{"name":"x"} {}`:                                   "one document",
		`{"name":"` + strings.Repeat("x", 9999999) + `"}`:   "the limit",
		`{"name":"x","role":"viewer","expires":"9999-99-9"`: "read the body",
	} {
		if got := r.as(operatorToken, "POST", "/access/tokens", body); got.status != 400 && got.status != 413 || !strings.Contains(got.body, want[:4]) || !strings.Contains(strings.ReplaceAll(got.body, `\"`, `"`), want) {
			t.Errorf("%.99s: %d %s, want %q", body, got.status, got.body, want)
		}
	}
	if after := dump(t, r.store, ""); after != before {
		t.Errorf("what was refused has changed the store: %s", after)
	}
}

// TestSettingsOfAccess checks changes of what people configure.
func TestSettingsOfAccess(t *testing.T) {
	r := protectedRig(t, func(o *Options) {
		o.Verifier = func(i auth.Issuer) (auth.Verifier, error) {
			if i.CA != "" {
				return nil, errors.New("no certificate")
			}
			return nil, nil
		}
	})
	put := func(body string, headers ...string) answer {
		t.Helper()
		return r.do("PUT", "/api/v1/access", body, append(headers, "Authorization: Bearer "+operatorToken)...)
	}
	const corp = `{"name":"corp","url":"https://id.example","audience":"oaas"}`
	if got := put(`{"issuers":[`+corp+`],"bindings":[{"role":"viewer","group":"known"}]}`, "If-Match: 1"); got.status != 200 ||
		got.body != `{"revision":2,"protected":true,"open_events":true,"issuers":[`+corp+`],"bindings":[{"role":"viewer","group":"known"}]}` {
		t.Errorf("%d %s", got.status, got.body)
	}
	if got := r.do("GET", "/api/v1/access/me", ""); got.body != `{"protected":true,"roles":[],"logins":[{"name":"corp","url":"https://id.example"}]}` {
		t.Errorf("before a login: %d %s", got.status, got.body)
	}
	for _, c := range []struct {
		body, match string
		status      int
		want        string
	}{
		{`{"open_events":true}`, "1", 409, "expected 1, got 2"},
		{`{"open_events":true}`, "x", 400, "If-Match"},
		{`{"protectd":true}`, "", 400, "protectd"},
		{`{"bindings":[{"role":"viewer","subject":"a","issuer":"none"}]}`, "", 400, "there is no issuer"},
		{`{"bindings":[{"role":"viewer","subject":"ann\r","issuer":"oaas"}]}`, "", 400, `role viewer for \"ann\\r\": want names`},
		{`{"bindings":[{"role":"viewer","group":"staff ","issuer":"corp"}]}`, "", 400, "blanks at their ends"},
		{`{"bindings":[{"role":"viewer","group":"known","package":"shop\u200b"}]}`, "", 400, "invisible"},
		{`{"issuers":[]}`, "", 200, ""},
		{`{"issuers":[` + strings.Replace(corp, `}`, `,"ca":"x"}`, 1) + `]}`, "", 400, "no certificate"},
		{`{"open_events":true,"revision":7}`, "3", 200, `"open_events":true`},
		{`[]`, "", 400, "read the body"},
	} {
		headers := []string{"If-Match: " + c.match}
		if got := put(c.body, headers...); got.status != c.status || !strings.Contains(got.body, c.want) {
			t.Errorf("%s: %d %s, want %d %q", c.body, got.status, got.body, c.status, c.want)
		}
	}
	if got := r.as(operatorToken, "GET", "/access", ""); got.status != 200 || !strings.Contains(got.body, `"bindings":[{"role":"viewer","group":"known"}]`) {
		t.Errorf("%d %s", got.status, got.body)
	}
}

// TestLastOperator checks that a protected platform always has somebody who can change it.
func TestLastOperator(t *testing.T) {
	r := newRig(t)
	if got := r.do("PUT", "/api/v1/access", `{"protected":true}`); got.status != 400 || !strings.Contains(got.body, "oaas token create NAME --role operator") {
		t.Errorf("protect without an operator: %d %s", got.status, got.body)
	}
	var tokens []CreatedToken
	for _, body := range []string{
		`{"name":"a","role":"operator"}`, `{"name":"b","role":"operator","package":"shop"}`, `{"name":"c"}`,
		`{"name":"soon","role":"operator","expires":"` + time.Now().Add(time.Hour).UTC().Format(time.RFC3339) + `"}`,
	} {
		var created CreatedToken
		if err := json.Unmarshal([]byte(r.must(201, "POST", "/api/v1/access/tokens", body)), &created); err != nil {
			t.Fatal(err)
		}
		tokens = append(tokens, created)
	}
	r.must(200, "PUT", "/api/v1/access", `{"protected":true}`)
	a := tokens[0]
	revoke := func() answer { t.Helper(); return r.as(a.Text, "DELETE", "/access/tokens/"+a.Token.ID, "") }
	if got := revoke(); got.status != 400 {
		t.Errorf("the last operator is gone: %d %s", got.status, got.body)
	}
	if got := r.as(a.Text, "PUT", "/access", `{"bindings":[{"role":"operator","issuer":"certificate","subject":"c"}]}`); got.status != 200 {
		t.Fatal(got)
	}
	if got := revoke(); got.status != 400 {
		t.Errorf("the only operator left has a certificate, which this manager does not ask for: %d %s", got.status, got.body)
	}
	if got := r.as(a.Text, "PUT", "/access", `{"bindings":[{"role":"operator","issuer":"method","subject":"shop.cart"}]}`); got.status != 400 || !strings.Contains(got.body, "have no roles") {
		t.Errorf("a role for a method: %d %s", got.status, got.body)
	}
	if got := r.as(a.Text, "PUT", "/access", `{"bindings":[{"role":"operator","issuer":"oaas","subject":"c"}]}`); got.status != 200 {
		t.Fatal(got)
	}
	if got := revoke(); got.status != 204 {
		t.Errorf("there is another one: %d %s", got.status, got.body)
	}
	c := tokens[2]
	if got := r.as(c.Text, "PUT", "/access", `{"bindings":[]}`); got.status != 400 {
		t.Errorf("the last operator is gone: %d %s", got.status, got.body)
	}
	if got := r.as(c.Text, "PUT", "/access", `{"bindings":[],"protected":false}`); got.status != 200 {
		t.Errorf("open it: %d %s", got.status, got.body)
	}
	r.must(200, "GET", "/api/v1/packages", "")
}

// TestIssuerOfTheLastOperator checks that a typing mistake in an issuer does not lock out its only
// operator.
func TestIssuerOfTheLastOperator(t *testing.T) {
	r := newRig(t)
	issuer := func(url string) *[]auth.Issuer { return &[]auth.Issuer{{Name: "corp", URL: url, Audience: "oaas"}} }
	tom := &[]auth.Binding{{Role: auth.Operator, Issuer: "corp", Subject: "tom"}}
	change := func(c AccessChange) error { return r.m.ChangeAccess(t.Context(), c, nil) }
	if err := change(AccessChange{Protected: new(true), Issuers: issuer("http://127.0.0.1:1"), Bindings: tom}); err != nil {
		t.Fatal(err)
	}
	if err := change(AccessChange{Issuers: issuer("http://127.0.0.1:2")}); err == nil || !strings.Contains(err.Error(), "whose issuer stays as it is") {
		t.Errorf("another address for the issuer of the last operator: %v", err)
	}
	if _, _, err := r.m.CreateToken(t.Context(), auth.Token{Name: "spare", Role: auth.Operator}); err != nil {
		t.Fatal(err)
	}
	if err := change(AccessChange{Issuers: issuer("http://127.0.0.1:2")}); err != nil {
		t.Errorf("there is another operator: %v", err)
	}
}

// TestGroupOfTheLastOperator checks that the last operator who is known cannot go because a group
// has the role, of which nobody knows whether it has members. Its members can end his access.
func TestGroupOfTheLastOperator(t *testing.T) {
	r := protectedRig(t)
	id := strings.Split(operatorToken, "_")[1]
	for _, tt := range []struct {
		group, issuer string
		caller        *auth.Caller
		want          string
	}{
		{"stuff", "corp", &auth.Caller{Subject: "first-operator", Issuer: auth.OfTokens}, "a member of the group stuff make"},
		{"staff", "corp", &auth.Caller{Subject: "ann", Issuer: "other", Groups: []string{"staff"}}, "a member of the group staff"},
		{"known", "", &auth.Caller{Subject: "first-operator", Issuer: auth.OfTokens}, "a member of the group known"},
		{"staff", "corp", &auth.Caller{Subject: "ann", Issuer: "corp", Groups: []string{"all", "staff"}}, ""},
	} {
		err := r.m.ChangeAccess(t.Context(), AccessChange{
			Issuers:  &[]auth.Issuer{{Name: "corp", URL: "http://127.0.0.1:1", Audience: "oaas"}, {Name: "other", URL: "http://127.0.0.1:2", Audience: "oaas"}},
			Bindings: &[]auth.Binding{{Role: auth.Operator, Issuer: tt.issuer, Group: tt.group}},
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		err = r.m.RevokeToken(auth.With(t.Context(), tt.caller), id)
		if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s of group %s: %v, want %q", tt.caller, tt.group, err, tt.want)
		}
	}
}

// TestFirstToken checks that a token of the installation protects a platform once.
func TestFirstToken(t *testing.T) {
	r := protectedRig(t)
	if got := r.as(operatorToken, "PUT", "/access", `{"protected":false}`); got.status != 200 {
		t.Fatal(got)
	}
	again := newRig(t, func(o *Options) { o.Store, o.FirstToken = r.store, operatorToken })
	if !again.m.Access().Open() {
		t.Error("the platform was opened, and is protected again after a restart")
	}
	_, err := New(Options{Store: NewMemory(), Environments: []Environment{r.first}, FirstToken: "short"})
	if err == nil || !strings.Contains(err.Error(), "first operator: want oaas_ID_SECRET") {
		t.Errorf("got %v", err)
	}
}

// TestTokenOfManager checks that the token of the Package Manager's configuration is that of an
// operator, who can help those who have locked themselves out.
func TestTokenOfManager(t *testing.T) {
	r := protectedRig(t, func(o *Options) { o.Token = "s3cret" })
	if got := r.as("s3cret", "POST", "/access/tokens", `{"name":"new","role":"operator"}`); got.status != 201 || strings.Contains(got.body, `"by"`) {
		t.Errorf("%d %s", got.status, got.body)
	}
	for _, wrong := range []string{"s3cre", "", "s3crett"} {
		if got := r.as(wrong, "GET", "/access", ""); got.status != 401 {
			t.Errorf("%q: %d %s", wrong, got.status, got.body)
		}
	}
}

// TestDocumentForParts checks that the parts of the platform get the complete document, as soon as
// it changes.
func TestDocumentForParts(t *testing.T) {
	stopping := make(chan struct{})
	r := protectedRig(t, func(o *Options) { o.Stopping = stopping })
	if got := r.as(operatorToken, "GET", "/access/document", ""); got.status != 401 {
		t.Errorf("an operator: %d %s", got.status, got.body)
	}
	var d auth.Document
	if got := r.as(partsKey, "GET", "/access/document", ""); json.Unmarshal([]byte(got.body), &d) != nil || d.Revision != 1 || len(d.Tokens) != 1 || d.Tokens[0].Hash == "" {
		t.Errorf("%d %s", got.status, got.body)
	}
	if got := r.as(partsKey, "GET", "/access/document?after=x", ""); got.status != 400 {
		t.Errorf("%d %s", got.status, got.body)
	}
	next := make(chan answer)
	go func() { next <- r.as(partsKey, "GET", "/access/document?after=1", "") }()
	r.token(`{"name":"new"}`)
	if got := <-next; json.Unmarshal([]byte(got.body), &d) != nil || d.Revision != 2 || len(d.Tokens) != 2 {
		t.Errorf("%d %s", got.status, got.body)
	}
	go func() { next <- r.as(partsKey, "GET", "/access/document?after=2", "") }()
	close(stopping)
	if got := <-next; got.status != 204 {
		t.Errorf("when the process stops: %d %s", got.status, got.body)
	}
	open := newRig(t)
	if got := open.do("GET", "/api/v1/access/document", ""); got.status != 401 {
		t.Errorf("without a key: %d %s", got.status, got.body)
	}
}

// TestProtectsAllParts checks that a manager does not call a platform protected whose other parts ask
// nobody.
func TestProtectsAllParts(t *testing.T) {
	r := newRig(t, func(o *Options) { o.AccessKey = "" })
	if got := r.do("PUT", "/api/v1/access", `{"protected":true}`); got.status != 400 || !strings.Contains(got.body, "oaas upgrade --protected") {
		t.Errorf("%d %s", got.status, got.body)
	}
	if r.m.Access().Document().Protected {
		t.Error("the platform is protected")
	}
}

// TestManagersShareAccess checks that managers with one store see each other's changes within two
// seconds, and lose none.
func TestManagersShareAccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := NewMemory()
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		manager := func() *Manager {
			m, err := New(Options{Store: store, Environments: []Environment{newPlace("one")}, FirstToken: operatorToken, AccessKey: partsKey})
			if err != nil {
				t.Fatal(err)
			}
			running.Go(func() { m.Run(ctx, time.Hour, 0) })
			return m
		}
		one, two := manager(), manager()
		defer running.Wait()
		defer stop()
		created, text, err := one.CreateToken(ctx, auth.Token{Name: "x"})
		if err != nil {
			t.Fatal(err)
		}
		knows := func(m *Manager) bool { _, err := m.Access().Authenticate(ctx, text); return err == nil }
		time.Sleep(2 * time.Second)
		if !knows(two) {
			t.Error("the other manager does not know a new token")
		}
		if err := two.RevokeToken(ctx, created.ID); err != nil || knows(two) {
			t.Errorf("revoke: %v", err)
		}
		time.Sleep(2 * time.Second)
		if knows(one) {
			t.Error("the other manager accepts a revoked token")
		}
		// at once, without seeing each other's changes before
		const each = 20
		var all sync.WaitGroup
		for i := range 2 * each {
			all.Go(func() {
				if _, _, err := []*Manager{one, two}[i%2].CreateToken(ctx, auth.Token{Name: "y"}); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		time.Sleep(2 * time.Second)
		for _, m := range []*Manager{one, two} {
			if d := m.Access().Document(); len(d.Tokens) != 1+2*each || d.Revision != 3+2*each {
				t.Errorf("%d tokens in revision %d", len(d.Tokens), d.Revision)
			}
		}
		// a store that was emptied opens nothing
		if err := store.Write(ctx, Change{Key: accessKey}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if one.Access().Open() {
			t.Error("the platform is open, as its document is gone")
		}
		if _, _, err := one.CreateToken(ctx, auth.Token{Name: "z"}); err == nil || !strings.Contains(err.Error(), "is gone") {
			t.Errorf("got %v", err)
		}
	})
}

// TestAudit checks that changes and refused requests are recorded, and what was read is not.
func TestAudit(t *testing.T) {
	var mu sync.Mutex
	var log []string
	r := protectedRig(t, func(o *Options) {
		o.Audit = func(ctx context.Context, e auth.Event) {
			mu.Lock()
			defer mu.Unlock()
			who := "nobody"
			if c := auth.From(ctx); c != nil {
				who = c.String()
			}
			log = append(log, fmt.Sprint(who, " ", e.Action, " ", e.Method, " ", e.Target, " ", e.Allowed, " ", auth.EntranceOf(ctx)))
		}
	})
	viewer := r.token(`{"name":"v","role":"viewer"}`)
	r.as(viewer, "GET", "/packages", "")
	r.as(viewer, "DELETE", "/packages/shop", "")
	r.as(operatorToken, "POST", "/packages", `{"name":"new"}`)
	r.do("GET", "/api/v1/packages/new", "")
	id := strings.Split(viewer, "_")[1]
	want := []string{
		"first-operator grant POST access/tokens/" + id + " true http", "v deploy DELETE packages/shop false http",
		"first-operator deploy POST packages/new true http", "a caller without a credential read GET packages/new false http",
	}
	if got := strings.Join(log, "\n"); got != strings.Join(want, "\n") {
		t.Errorf("the log has\n%s\nwant\n%s", got, strings.Join(want, "\n"))
	}
}

// TestAuditOfAccess checks that the log tells which setting of an issuer has changed, as each decides
// about who somebody is, and when the token of the configuration was used.
func TestAuditOfAccess(t *testing.T) {
	var mu sync.Mutex
	var log []string
	r := protectedRig(t, func(o *Options) {
		o.Token = "s3cret"
		o.Audit = func(ctx context.Context, e auth.Event) {
			mu.Lock()
			defer mu.Unlock()
			log = append(log, auth.From(ctx).String()+": "+e.Detail)
		}
	})
	const before = `{"name":"corp","url":"https://id.example","audience":"oaas"}`
	const after = `{"name":"corp","url":"https://id.example","audience":"oaas","subject_claim":"email"}`
	for _, issuer := range []string{before, after} {
		if got := r.as("s3cret", "PUT", "/access", `{"issuers":[`+issuer+`]}`); got.status != 200 {
			t.Fatalf("%d %s", got.status, got.body)
		}
	}
	const who, corp = "the holder of OAAS_PM_TOKEN: ", "issuer corp https://id.example audience=oaas"
	want := who + "+ " + corp + "\n" + who + "- " + corp + ", + " + corp + " subject_claim=email"
	if got := strings.Join(log, "\n"); got != want {
		t.Errorf("the log has\n%s\nwant\n%s", got, want)
	}
}

// TestBadRecordOfAccess checks that a manager which does not understand the document does not start,
// instead of deciding without it.
func TestBadRecordOfAccess(t *testing.T) {
	for _, c := range []struct{ key, value string }{
		{accessKey, `{"protected":false,"bindings":[{"role":"emperor"}]}`}, {accessKey, `{"protected":fal`}, {accessKey, `{}`}, {accessTokenPrefix + "x", `[]`},
	} {
		store, key := NewMemory(), c.key
		write(t, store, Change{Key: key, Value: []byte(c.value)})
		if _, err := New(Options{Store: store, Environments: []Environment{newPlace("one")}}); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

// TestRefusal checks that the message has a command that can be copied as it is.
func TestRefusal(t *testing.T) {
	for _, c := range []struct {
		caller *auth.Caller
		code   fault.Code
		want   string
	}{
		{&auth.Caller{}, fault.Unauthenticated, "log in with: oaas login"},
		{&auth.Caller{Subject: "a'b; rm", Issuer: "corp"}, fault.Forbidden, `oaas auth grant developer 'a'\''b; rm' --issuer corp --package shop`},
	} {
		if err := Refusal(c.caller, auth.Developer, "shop"); fault.CodeOf(err) != c.code || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v", err)
		}
	}
}

// TestLostAccess checks that a platform which has lost who has access is open to nobody: the tokens
// that are left count, and the token of the configuration.
func TestLostAccess(t *testing.T) {
	const s3cret = "s3cret"
	for name, all := range map[string]bool{"the settings": false, "everything": true} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "data", "protected")
			r := newRig(t, func(o *Options) { o.FirstToken, o.ProtectedFile = operatorToken, file })
			left, want := r.store, 200
			if all {
				left, want = NewMemory(), 401
			} else {
				write(t, left, Change{Key: accessKey})
			}
			r = newRig(t, func(o *Options) { o.Store, o.ProtectedFile, o.Token = left, file, s3cret })
			if got := r.do("GET", "/api/v1/packages", ""); got.status != 401 {
				t.Errorf("without a credential: %d %s", got.status, got.body)
			}
			if got := r.as(operatorToken, "GET", "/packages", ""); got.status != want {
				t.Errorf("with a token that was valid: %d %s, want %d", got.status, got.body, want)
			}
			// The operator mends it, and it is as before.
			if got := r.as(s3cret, "POST", "/access/tokens", `{"name":"new","role":"operator"}`); got.status != 201 {
				t.Fatalf("with the token of the configuration: %d %s", got.status, got.body)
			}
			if got := r.as(s3cret, "PUT", "/access", `{"protected":false}`); got.status != 200 {
				t.Errorf("open it: %d %s", got.status, got.body)
			}
			if _, err := os.Stat(file); err == nil {
				t.Error("the note that it is protected stays")
			}
			if again := newRig(t, func(o *Options) { o.Store, o.ProtectedFile = left, file }); !again.m.Access().Open() {
				t.Error("it was opened, and is protected after a restart")
			}
		})
	}
}

// TestEmptyStore checks that a new store belongs to an open platform, and that the first token of an
// installation also protects one whose store was lost.
func TestEmptyStore(t *testing.T) {
	file := filepath.Join(t.TempDir(), "protected")
	if r := newRig(t, func(o *Options) { o.ProtectedFile = file }); !r.m.Access().Open() {
		t.Error("a new platform is protected")
	}
	for range 2 {
		r := newRig(t, func(o *Options) { o.FirstToken, o.ProtectedFile = operatorToken, file })
		if got := r.as(operatorToken, "GET", "/access", ""); got.status != 200 {
			t.Errorf("%d %s", got.status, got.body)
		}
	}
}
