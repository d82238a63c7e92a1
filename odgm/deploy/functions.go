package deploy

import (
	"cmp"
	"net/http"
	"slices"
	"sync"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/upstream"
)

// Headers that name a revision for Knative. Its activator needs them while the revision has no
// running process.
const (
	headerNamespace = "Knative-Serving-Namespace"
	headerRevision  = "Knative-Serving-Revision"
)

// Functions manages the transports to functions that run outside this process, and reuses their
// connections when a new version of a package is deployed. The zero value is ready to use.
type Functions struct {
	// Secret is the secret that the parts of a protected platform share: with it, calls are signed, and
	// functions at addresses with https can prove who they are.
	Secret string
	// Authority is a file with the certificates by which revisions of Knative are recognized that take
	// calls over TLS. As long as there is none, calls to them are not encrypted.
	Authority string

	mu         sync.Mutex
	transports map[route]*upstream.Transport
}

// route identifies the destination of a function's calls.
type route struct {
	url, key        string // key is that of the function, or ""
	service, http2  bool
	namespace, name string
}

// Classes returns the classes of a package whose functions run outside this process or are
// WebAssembly modules. For a module, here returns the transport that answers its calls, by the key
// of the function. If here is nil, modules are refused.
func (s *Functions) Classes(p *opackage.Package, here func(key string) http.RoundTripper) ([]odgm.Class, error) {
	bound := map[string]call.Method{}
	for i := range p.Functions {
		f := &p.Functions[i]
		key := function.SignatureKey(s.Secret, p.Name, f.Key)
		m, err := s.bind(f, key)
		if f.URL == "" && f.IsWasm() && here != nil {
			m, err = call.Method{URL: "http://" + p.Name + "-" + f.Key + "/", Transport: here(f.Key)}, isBuilt(f)
		}
		if err != nil {
			return nil, fault.Wrap(fault.CodeOf(err), err, "function %s", f.Key)
		}
		if f.URL != "" && f.EffectiveContract() != opackage.GRPCContract {
			m.Signer = function.NewSigner(key)
		}
		bound[f.Key] = m
	}
	return Translate(p, func(key string, m *call.Method) {
		b := bound[key]
		m.URL, m.Transport, m.Signer, m.Revisions, m.Elastic = b.URL, b.Transport, b.Signer, b.Revisions, b.Elastic
	})
}

func isBuilt(f *opackage.Function) error {
	if f.Provision == nil || f.Provision.WasmModuleURL == nil {
		return fault.New(fault.InvalidArgument, "is a module that is not built yet: `oaas func deploy` builds and uploads it; or set provision_config.wasm_module_url")
	}
	return nil
}

// bind returns a method with the destination of a function's calls. key is that of the function, or
// "".
func (s *Functions) bind(f *opackage.Function, key string) (m call.Method, err error) {
	if f.URL == "" {
		return m, fault.New(fault.InvalidArgument, "has no url: this process only runs modules; it calls other functions at their url")
	}
	if m.Transport, err = s.transport(routeOf(f, f.URL, key)); err != nil {
		return m, err
	}
	m.URL, m.Elastic = f.URL, true
	revisions := slices.Clone(f.Revisions)
	slices.SortFunc(revisions, func(a, b opackage.Revision) int {
		// the same order in every process, whatever the order in the document
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	for _, r := range revisions {
		to := routeOf(f, r.URL, key)
		if r.Namespace != "" {
			to.namespace, to.name = r.Namespace, r.Name
		}
		transport, err := s.transport(to)
		if err != nil {
			return m, fault.Wrap(fault.CodeOf(err), err, "revision %s", r.Name)
		}
		m.Revisions = append(m.Revisions, call.Revision{Percent: int(r.Percent), URL: r.URL, Transport: transport})
	}
	return m, nil
}

// Transport returns the transport that sends calls to a function outside this process, at its url.
func Transport(f *opackage.Function) (http.RoundTripper, error) {
	return routeOf(f, f.URL, "").open("")
}

func routeOf(f *opackage.Function, url, key string) route {
	return route{url: url, key: key, service: f.EffectiveContract() == opackage.GRPCContract, http2: f.NeedsHTTP2()}
}

// open returns a transport. authority is that of Functions.
func (r route) open(authority string) (*upstream.Transport, error) {
	cfg := upstream.Config{URL: r.url, Service: r.service, HTTP2: r.http2, Key: r.key}
	if r.name != "" {
		cfg.Header = http.Header{headerNamespace: {r.namespace}, headerRevision: {r.name}}
		// Without a running process, Knative's activator answers at the address of a revision.
		cfg.Authority = &upstream.Authority{File: authority, Names: []string{"kn-routing", "kn-user-" + r.namespace}}
	}
	return upstream.New(cfg)
}

// transport returns the transport of a route and creates it at the first call. An unused transport
// holds no resources: its connections are closed when they are idle.
func (s *Functions) transport(r route) (*upstream.Transport, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.transports[r]; t != nil {
		return t, nil
	}
	t, err := r.open(s.Authority)
	if err != nil {
		return nil, err
	}
	if s.transports == nil {
		s.transports = map[route]*upstream.Transport{}
	}
	s.transports[r] = t
	return t, nil
}
