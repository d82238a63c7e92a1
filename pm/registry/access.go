package registry

import (
	"cmp"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/hpcclab/oaas-go/auth"
)

// tokenPath is the path at which clients request a bearer token, as in the registries of Docker.
const tokenPath = "/token"

// anonymous is the token for clients without credentials. It only allows them to read.
const anonymous = "anonymous"

// Knows reports whether a request contains the token, either as a bearer token or as the password
// of any user.
func Knows(r *http.Request, token string) bool {
	kind, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	switch {
	case strings.EqualFold(kind, "Bearer"):
	case strings.EqualFold(kind, "Basic"):
		_, given, _ = r.BasicAuth()
	default:
		return false
	}
	return subtle.ConstantTimeCompare([]byte(given), []byte(token)) == 1
}

// Reads reports whether a request does not change anything.
func Reads(r *http.Request) bool {
	return r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions
}

// admit allows everyone to read, and only clients with the token to write. Clients first request
// the root to find out how to authenticate. It answers with a challenge until the request has a
// valid token, which may be the anonymous one.
func (x *exchange) admit(path string) error {
	switch {
	case x.protected():
		return x.admitCaller(path)
	case x.cfg.Token == "" || path == tokenPath || Knows(x.r, x.cfg.Token):
		return nil
	case path != "" && path != "/":
		if Reads(x.r) {
			return nil
		}
	case x.r.Header.Get("Authorization") == "Bearer "+anonymous:
		return nil
	}
	return x.challenge("changes of the registry require its token: log in with it as the password")
}

// challenge refuses a request, and tells the client where it gets a token.
func (x *exchange) challenge(message string) error {
	x.w.Header().Set("WWW-Authenticate", fmt.Sprintf(`Bearer realm="%s://%s/v2%s",service="oaas-pm"`, scheme(x.r), x.r.Host, tokenPath))
	return refuse(http.StatusUnauthorized, "UNAUTHORIZED", "%s", message)
}

func (x *exchange) protected() bool { return x.cfg.Protected != nil && x.cfg.Protected() }

// admitCaller is like admit, on a protected platform.
func (x *exchange) admitCaller(path string) error {
	root, catalog := path == "" || path == "/", path == "/_catalog"
	pulls := Reads(x.r) && !root && !catalog && !strings.HasSuffix(path, "/tags/list")
	if path == tokenPath || pulls {
		return nil
	}
	caller, err := &auth.Caller{}, error(nil)
	if x.r.Header.Get("Authorization") != "Bearer "+anonymous {
		caller, err = x.cfg.Recognize(x.r)
	} else if root {
		return nil
	}
	x.caller = caller
	role, pkg := auth.Viewer, ""
	if !Reads(x.r) {
		role = auth.Developer
	}
	if !root && !catalog {
		pkg, _, _ = strings.Cut(path[1:], "/")
	}
	switch {
	case err != nil:
		return x.challenge(err.Error())
	case !caller.Known():
		return x.challenge("this platform is protected: log in with a token as the password")
	case !root && caller.Role(pkg) < role:
		return refuse(http.StatusForbidden, "DENIED", "this needs the role %s for package %s, which %s does not have", role, cmp.Or(pkg, "*"), caller)
	}
	return nil
}

// record reports to the audit log who changes an image, and who is refused. It leaves out the steps
// of a push before its manifest, and the request by which each client learns how to log in.
func (x *exchange) record(err error) {
	if x.cfg.Audit == nil || !x.protected() {
		return
	}
	path := strings.Trim(strings.TrimPrefix(x.r.URL.Path, "/v2"), "/")
	e := auth.Event{Action: auth.ActionDeploy, Target: "images/" + path, Method: x.r.Method, Allowed: true}
	if err != nil {
		r, known := errors.AsType[*refusal](err)
		e.Allowed, e.Reason = !known || r.status != http.StatusUnauthorized && r.status != http.StatusForbidden, err.Error()
	}
	if Reads(x.r) {
		e.Action = auth.ActionRead
	}
	changes := x.r.Method == http.MethodDelete || x.r.Method == http.MethodPut && strings.Contains(path, "/manifests/")
	if changes || !e.Allowed && (path != "" || x.r.Header.Get("Authorization") != "") {
		x.cfg.Audit(auth.Through(auth.With(x.r.Context(), x.caller), "http"), e)
	}
}

// scheme returns the scheme of the URL that the client used.
func scheme(r *http.Request) string {
	if r.TLS != nil || strings.EqualFold(r.Header.Get("X-Forwarded-Proto"), "https") {
		return "https"
	}
	return "http"
}

// giveToken returns a bearer token to clients that send the password, and the anonymous token to
// clients without credentials.
func (x *exchange) giveToken() error {
	given := anonymous
	switch {
	case x.r.Header.Get("Authorization") == "":
	case x.protected():
		if _, err := x.cfg.Recognize(x.r); err != nil {
			return refuse(http.StatusUnauthorized, "UNAUTHORIZED", "%s", err)
		}
		given = auth.OfRequest(x.r)
	default:
		if !Knows(x.r, x.cfg.Token) {
			return refuse(http.StatusUnauthorized, "UNAUTHORIZED", "the password is not the token of this registry")
		}
		given = x.cfg.Token
	}
	x.w.Header().Set("Cache-Control", "no-store")
	return x.send(http.StatusOK, map[string]any{"token": given, "access_token": given, "expires_in": 3600})
}
