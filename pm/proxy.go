package pm

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
)

// ProxyPrefix is the prefix of the paths that are forwarded to a gateway.
const ProxyPrefix = "/api/gateway"

// pathActivity is what happens on the platform, which gateways know.
const pathActivity = Prefix + "/activity"

// proxyMethods are the methods that the proxy forwards.
var proxyMethods = []string{http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}

// ProxyRoutes adds the proxy to gateways: ProxyPrefix/{path} goes to the default environment's,
// ProxyPrefix/env/{env}/{path} to that of another one. Gateway returns the gateway of an
// environment, of the default one for "", or nil. Upgrades to WebSocket go through as far as that
// handler lets them.
func ProxyRoutes(handle func(method, path string, h http.Handler), gateway func(env string) http.Handler) {
	proxy := func(w http.ResponseWriter, r *http.Request) {
		env, path := splitProxied(strings.TrimPrefix(r.URL.EscapedPath(), ProxyPrefix))
		next := gateway(env)
		switch {
		case next == nil && env != "":
			refuseProxied(w, fault.New(fault.NotFound, "Cluster not found: %s", env))
		case next == nil:
			refuseProxied(w, fault.New(fault.Unavailable, "Gateway proxy not configured. Set GATEWAY_URL environment variable."))
		case strings.HasPrefix(path, ProxyPrefix) || strings.HasPrefix(path, Prefix) && path != pathActivity:
			refuseProxied(w, fault.New(fault.NotFound, "%s is not a path of a gateway", path))
		default:
			hand(next, w, r, path)
		}
	}
	for _, method := range proxyMethods {
		handle(method, ProxyPrefix+"/*path", http.HandlerFunc(proxy))
	}
}

// splitProxied separates the environment in an encoded path from the gateway's own path.
func splitProxied(path string) (env, rest string) {
	after, ok := strings.CutPrefix(path, "/env/")
	if !ok {
		return "", path
	}
	env, rest, _ = strings.Cut(after, "/")
	return decoded(env), "/" + rest
}

// hand forwards a request to a gateway. It keeps the encoding of the path.
func hand(to http.Handler, w http.ResponseWriter, r *http.Request, path string) {
	r = r.Clone(r.Context())
	r.URL.Path, r.URL.RawPath = decoded(path), path
	r.RequestURI = r.URL.RequestURI()
	to.ServeHTTP(w, r)
}

// decoded decodes a part of what EscapedPath returned, which is always well encoded.
func decoded(path string) string {
	text, _ := url.PathUnescape(path)
	return text
}

func refuseProxied(w http.ResponseWriter, err *fault.Error) {
	text, _ := json.Marshal(failure{Error: err.Message}) // a text can be encoded
	w.Header().Set("Oaas-Error", string(err.Code))
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.WriteHeader(err.HTTPStatus())
	_, _ = w.Write(text) // only fails if the client has disconnected
}
