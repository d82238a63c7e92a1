package registry

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/hpcclab/oaas-go/auth"
)

// TestToken checks that, with a token, all clients can read, and that only clients with the token
// can write, whether they send it as a password, as a bearer token, or after a challenge.
func TestToken(t *testing.T) {
	r := newRig(t, t.TempDir(), func(c *Config) { c.Token = "s3cret" })
	image := randomImage(t, 100)
	login := func(password string) remote.Option {
		return remote.WithAuth(&authn.Basic{Username: "anybody", Password: password})
	}
	for _, wrong := range []remote.Option{remote.WithAuth(authn.Anonymous), login("guess"), remote.WithAuth(&authn.Bearer{Token: "guess"})} {
		if err := remote.Write(r.ref("shop/add:v1"), image, wrong); err == nil || !strings.Contains(err.Error(), "UNAUTHORIZED") {
			t.Errorf("write: %v", err)
		}
	}
	if files := r.files(); files != "" {
		t.Errorf("refused, and left %s", files)
	}
	for _, right := range []remote.Option{login("s3cret"), remote.WithAuth(&authn.Bearer{Token: "s3cret"})} {
		if err := remote.Write(r.ref("shop/add:v1"), image, right); err != nil {
			t.Errorf("write: %v", err)
		}
	}
	if err := r.pull("shop/add:v1"); err != nil {
		t.Errorf("read without a token: %v", err)
	}
	for _, c := range []struct {
		method, path, authorization string
		status                      int
		challenge                   string
	}{
		{"GET", "/v2/", "", 401, `Bearer realm="http://` + r.host + `/v2/token",service="oaas-pm"`},
		{"GET", "/v2/", "Bearer anonymous", 200, ""},
		{"GET", "/v2/", "Bearer guess", 401, "Bearer"},
		{"GET", "/v2/", "Basic eDpzM2NyZXQ=", 200, ""},
		{"GET", "/v2/token", "", 200, ""},
		{"GET", "/v2/token", "Basic eDpndWVzcw==", 401, ""},
		{"POST", "/v2/token", "", 405, ""},
		// kubelets send whatever credentials they have
		{"GET", "/v2/shop/add/manifests/v1", "Bearer guess", 200, ""},
		{"HEAD", "/v2/shop/add/manifests/v1", "", 200, ""},
		{"POST", "/v2/shop/add/blobs/uploads/", "Bearer anonymous", 401, "Bearer"},
		{"PUT", "/v2/shop/add/manifests/v2", "Negotiate s3cret", 401, "Bearer"},
		{"DELETE", "/v2/shop/add/manifests/v1", "", 401, "Bearer"},
		{"DELETE", "/v2/shop/add/manifests/v1", "bearer s3cret", 202, ""},
	} {
		got := r.do(c.method, c.path, "", "Authorization", c.authorization)
		if challenge := got.header.Get("WWW-Authenticate"); got.status != c.status || !strings.HasPrefix(challenge, c.challenge) || c.challenge == "" && challenge != "" {
			t.Errorf("%s %s with %q: %d %q, want %d %q", c.method, c.path, c.authorization, got.status, challenge, c.status, c.challenge)
		}
	}
	open := newRig(t, t.TempDir())
	if got := open.do("GET", "/v2/token", ""); got.status != 200 || !strings.Contains(got.body, `"token":"anonymous"`) {
		t.Errorf("without a token of its own: %d %s", got.status, got.body)
	}
}

// TestProtected checks that, on a protected platform, developers of a package can push its images
// with their tokens as passwords, and that nodes can pull without a credential.
func TestProtected(t *testing.T) {
	authority := auth.NewAuthority(auth.Config{})
	d := &auth.Document{Protected: true}
	token := func(name string, role auth.Role, pkg string) string {
		made, text := auth.NewToken(auth.Token{Name: name, Role: role, Package: pkg}, time.Now())
		d.Tokens = append(d.Tokens, made)
		return text
	}
	shop, other, viewer := token("shop", auth.Developer, "shop"), token("other", auth.Developer, "other"), token("viewer", auth.Viewer, "")
	if err := authority.Set(d); err != nil {
		t.Fatal(err)
	}
	events := make(chan string, 1000)
	r := newRig(t, t.TempDir(), func(c *Config) {
		c.Audit = func(ctx context.Context, e auth.Event) {
			events <- fmt.Sprint(auth.From(ctx), " ", e.Method, " ", e.Target, " ", e.Allowed)
		}
		c.Token = "s3cret"
		c.Protected = func() bool { return !authority.Open() }
		c.Recognize = func(r *http.Request) (*auth.Caller, error) {
			return authority.Authenticate(r.Context(), auth.OfRequest(r))
		}
	})
	image := randomImage(t, 100)
	login := func(password string) remote.Option {
		return remote.WithAuth(&authn.Basic{Username: "anybody", Password: password})
	}
	for _, wrong := range []remote.Option{remote.WithAuth(authn.Anonymous), login("s3cret"), login(other), login(viewer)} {
		if err := remote.Write(r.ref("shop/add:v1"), image, wrong); err == nil {
			t.Error("somebody else writes")
		}
	}
	if files := r.files(); files != "" {
		t.Errorf("refused, and left %s", files)
	}
	for _, right := range []remote.Option{login(shop), remote.WithAuth(&authn.Bearer{Token: shop})} {
		if err := remote.Write(r.ref("shop/add:v1"), image, right); err != nil {
			t.Errorf("write: %v", err)
		}
	}
	if err := r.pull("shop/add:v1"); err != nil {
		t.Errorf("pull without a credential: %v", err)
	}
	for _, c := range []struct {
		method, path, token string
		status              int
	}{
		{"GET", "/v2/", "", 401},
		{"GET", "/v2/", "anonymous", 200},
		{"GET", "/v2/", "oaas_x_y", 401},
		{"GET", "/v2/", shop, 200},
		{"GET", "/v2/_catalog", "anonymous", 401},
		{"GET", "/v2/_catalog", shop, 403},
		{"GET", "/v2/_catalog", viewer, 200},
		{"GET", "/v2/shop/add/tags/list", "", 401},
		{"GET", "/v2/shop/add/tags/list", shop, 200},
		{"GET", "/v2/shop/add/tags/list", other, 403},
		{"GET", "/v2/shop/add/manifests/v1", "guess", 200},
		{"DELETE", "/v2/shop/add/manifests/v1", viewer, 403},
		{"DELETE", "/v2/shop/add/manifests/v1", shop, 202},
	} {
		header := ""
		if c.token != "" {
			header = "Bearer " + c.token
		}
		if got := r.do(c.method, c.path, "", "Authorization", header); got.status != c.status || got.status == 401 && got.header.Get("WWW-Authenticate") == "" {
			t.Errorf("%s %s with %q: %d %s, want %d", c.method, c.path, c.token, got.status, got.body, c.status)
		}
	}
	// The log has changes of images and refusals, but no steps of a push or a pull.
	for _, want := range []string{
		"shop PUT images/shop/add/manifests/v1 true", "viewer DELETE images/shop/add/manifests/v1 false", "shop DELETE images/shop/add/manifests/v1 true",
	} {
		for got := ""; got != want; {
			select {
			case got = <-events:
			case <-time.After(20 * time.Second):
				t.Fatalf("the log lacks %s", want)
			}
			if strings.HasSuffix(got, "true") && (!strings.Contains(got, "/manifests/") || strings.Contains(got, "GET")) {
				t.Errorf("the log has %s", got)
			}
		}
	}
}
