package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"

	"github.com/hpcclab/oaas-go/install"
	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/internal/kube/kubetest"
	"github.com/hpcclab/oaas-go/manifests"
)

// platform is a Package Manager and a gateway in one server, with a real registry.
type platform struct {
	*httptest.Server
	pull, envs     string
	access         string // the document that operators read
	refuse, token  string
	local, without bool
	protected      bool // reading needs the token, too
	// refusal is the status of requests that begin with refuse; 0 means 507.
	refusal int
}

func servePlatform(t *testing.T) *platform {
	p := &platform{pull: "127.0.0.1:5000", envs: `[{"name":"default","health":{"status":"Healthy","crm_version":"v1"}}]`}
	images := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case p.refuse != "" && strings.HasPrefix(r.Method+" "+r.URL.Path, p.refuse):
			http.Error(w, "refused", cmp.Or(p.refusal, http.StatusInsufficientStorage))
		case p.token != "" && (r.Method != http.MethodGet || p.protected && strings.HasPrefix(r.URL.Path, "/api/")) && r.Header.Get("Authorization") != "Bearer "+p.token:
			http.Error(w, "no token", http.StatusUnauthorized)
		case r.URL.Path == "/readyz":
		case r.URL.Path == "/api/v1/envs":
			fmt.Fprint(w, p.envs)
		case r.URL.Path == "/api/v1/access" && p.access != "":
			fmt.Fprint(w, p.access)
		case r.URL.Path == "/members" && p.local && r.Header.Get("Authorization") == "Bearer "+p.token:
			fmt.Fprint(w, `[{"name":"1","id":"a","leader":"1"}]`)
		case r.URL.Path == "/api/v1/local/functions" && p.local:
			fmt.Fprint(w, "[]")
		case r.URL.Path == "/api/v1/registry" && !p.without:
			fmt.Fprintf(w, `{"push":%q,"pull":%q}`, r.Host, p.pull)
		case strings.HasPrefix(r.URL.Path, "/v2/"):
			images.ServeHTTP(w, r)
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(p.Close)
	return p
}

// look runs the checks and returns them as lines of the form "name state found → todo".
func look(t *testing.T, d *Doctor) string {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	if d.Namespace == "" {
		d.Namespace = "oaas"
	}
	if d.Now == nil {
		d.Now = time.Now
	}
	d.Version, d.HTTP = "v1", &http.Client{}
	return lines(d.Run(ctx))
}

func lines(checks []Check) string {
	var b strings.Builder
	for _, c := range checks {
		fmt.Fprintf(&b, "%s %s: %s → %s\n", c.Name, c.State, c.Found, c.Todo)
	}
	return b.String()
}

// TestEveryFailureHasATodo checks that every failure names what to do.
func TestEveryFailureHasATodo(t *testing.T) {
	d := &Doctor{}
	for _, err := range []error{errors.New("x"), context.DeadlineExceeded, &kube.StatusError{Reason: "Forbidden"}, &refusal{401, "x"}} {
		d.failed("check", err, "")
		if last := d.checks[len(d.checks)-1]; last.Todo == "" || last.State != Failed {
			t.Errorf("%v: %+v", err, last)
		}
	}
}

// expect checks that the lines contain all the given texts, in any order.
func expect(t *testing.T, what, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("%s: no %q in\n%s", what, w, got)
		}
	}
}

func TestWithoutCluster(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*platform, *Doctor)
		want   []string
	}{
		{"fine", func(*platform, *Doctor) {}, []string{"cluster skipped: none", "package manager ok", "package manager clock ok", "environment default ok: healthy, v1", "registry ok", "registry for nodes ok", "gateway ok"}},
		{"oaas dev", func(p *platform, _ *Doctor) { p.local, p.without = true, true }, []string{"cluster skipped: the platform at", "registry skipped", "gateway ok"}},
		{"nobody there", func(p *platform, d *Doctor) { d.PM, d.Gateway = "http://127.0.0.1:1", "http://127.0.0.1:1" }, []string{"package manager failed", "start the platform with: oaas dev", "gateway failed"}},
		{"no address", func(_ *platform, d *Doctor) { d.PM, d.Gateway = "", "" }, []string{"package manager skipped", "gateway skipped"}},
		{"environment down", func(p *platform, _ *Doctor) { p.envs = `[{"name":"edge","health":{"status":"Unreachable"}}]` }, []string{"environment edge failed: unreachable →"}},
		{"no environments", func(p *platform, _ *Doctor) { p.envs = `[]` }, []string{"environments failed"}},
		{"other answer", func(p *platform, _ *Doctor) { p.envs = `<html>` }, []string{"environments failed: read the environments"}},
		{"full disk", func(p *platform, _ *Doctor) { p.refuse = "PUT /v2/" }, []string{"registry failed: push to", "507 Insufficient Storage: refused → is its volume full"}},
		{"protected changes", func(p *platform, d *Doctor) { p.token, d.Token = "secret", "secret" }, []string{"registry ok"}},
		{"protected", func(p *platform, d *Doctor) { p.token, d.Token, p.protected = "secret", "secret", true }, []string{"environment default ok", "registry ok"}},
		{"protected oaas dev", func(p *platform, d *Doctor) {
			p.token, d.Token, p.protected, p.local, p.without = "secret", "secret", true, true, true
		}, []string{"cluster skipped: the platform at", "nodes ok: all 1 run", "registry skipped"}},
		{"open", func(p *platform, _ *Doctor) { p.access = `{"protected":false}` }, []string{"credentials warning: the platform is open", "→ ask for them, with: oaas auth protect"}},
		{"open events", func(p *platform, _ *Doctor) { p.access = `{"protected":true,"open_events":true}` }, []string{"credentials warning: events need none", "--open-events=false"}},
		{"nothing open", func(p *platform, _ *Doctor) { p.access = `{"protected":true}` }, []string{"credentials ok"}},
		{"a stranger", func(p *platform, _ *Doctor) { p.token, p.protected = "secret", true }, []string{"environments failed", "→ log in with: oaas login", "registry failed"}},
		{"without a role", func(p *platform, _ *Doctor) { p.refuse, p.refusal = "GET /api/v1/envs", 403 }, []string{"environments failed", "→ log in as an operator, or have one grant you the role"}},
		{"without its token", func(p *platform, _ *Doctor) { p.token = "secret" }, []string{"registry failed: push to", "401", "→ this Package Manager requires its token"}},
		{"with another token", func(p *platform, d *Doctor) { p.token, d.Token = "secret", "other" }, []string{"registry failed: push to", "401", "→ this Package Manager requires its token"}},
		{"nodes do not know", func(p *platform, _ *Doctor) { p.pull = "nobody.invalid:5000/x" }, []string{"registry for nodes warning: nobody.invalid:5000/x cannot be resolved here"}},
		{"clock", func(_ *platform, d *Doctor) { d.Now = func() time.Time { return time.Now().Add(-time.Hour) } }, []string{"package manager clock warning: it is ", "ahead of the clock of this machine"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := servePlatform(t)
			d := &Doctor{NoKube: "none", PM: p.URL, Gateway: p.URL}
			c.change(p, d)
			got := look(t, d)
			expect(t, c.name, got, c.want...)
			if Healthy(d.checks) == strings.Contains(got, " failed:") {
				t.Errorf("healthy %v with\n%s", Healthy(d.checks), got)
			}
		})
	}
}

const knative = `apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[1]ss.%[2]s}
spec:
  group: %[2]s
  scope: Namespaced
  names: {kind: %[3]s, plural: %[1]ss, singular: %[1]s}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
---
apiVersion: v1
kind: Namespace
metadata: {name: %[4]s}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: controller, namespace: %[4]s, labels: {app.kubernetes.io/version: 1.15.2}}
spec:
  selector: {matchLabels: {app: controller}}
  template: {metadata: {labels: {app: controller}}, spec: {containers: [{name: c, image: i}]}}
`

// served waits until the API server serves newly defined kinds.
func served(t *testing.T, s *kubetest.Server, kinds ...kube.GroupVersionKind) {
	t.Helper()
	for _, kind := range kinds {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
			has, err := s.Client.Has(t.Context(), kind)
			if err != nil {
				t.Fatal(err)
			}
			if has {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s is not served after a minute", kind)
			}
		}
	}
}

// TestCluster runs the checks on an empty cluster, and then on one that gets everything step by
// step.
func TestCluster(t *testing.T) {
	s := kubetest.Start(t)
	d := func() *Doctor { return &Doctor{Kube: s.Client} }

	expect(t, "bare", look(t, d()), "cluster ok: Kubernetes v1.", "cluster clock ok", "permissions ok", "storage failed: there is no StorageClass",
		"knative serving warning: it is not installed", "knative eventing warning: it is not installed", "crd skipped", "installation failed: oaas is not in namespace oaas → install it with: oaas install",
		"package manager skipped")

	s.Create(t, "apiVersion: storage.k8s.io/v1\nkind: StorageClass\nmetadata: {name: disks}\nprovisioner: p\n")
	s.Create(t, fmt.Sprintf(knative, "service", "serving.knative.dev", "Service", "knative-serving"))
	s.Create(t, fmt.Sprintf(knative, "trigger", "eventing.knative.dev", "Trigger", "knative-eventing"))
	served(t, s, kube.GroupVersionKind{Group: "serving.knative.dev", Version: "v1", Kind: "Service"}, kube.GroupVersionKind{Group: "eventing.knative.dev", Version: "v1", Kind: "Trigger"})
	i := &install.Installer{Kube: s.Client}
	o := manifests.Options{Overlay: "small", Namespace: "oaas", ImagePrefix: "r.example/oaas", Version: "v0"}
	if err := i.Install(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	s.Create(t, `apiVersion: v1
kind: Pod
metadata: {name: oaas-pm-1, namespace: oaas, labels: {app.kubernetes.io/name: oaas-pm}}
spec: {securityContext: {runAsNonRoot: true, runAsUser: 1, seccompProfile: {type: RuntimeDefault}}, containers: [{name: c, image: i, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]}
`)
	s.PodStatus(t, "oaas", "oaas-pm-1", `{"containerStatuses":[{"name":"c","image":"i","imageID":"","ready":false,"restartCount":0,"state":{"waiting":{"reason":"ImagePullBackOff","message":"no such host"}}}]}`)
	s.Create(t, "apiVersion: oaas.io/v1alpha1\nkind: ClassRuntime\nmetadata: {name: shop-cart, namespace: oaas}\nspec: {package_class_key: shop.cart}\n")
	expect(t, "broken", look(t, d()), "storage warning: no StorageClass is the default; there are disks", "knative serving failed: 1.15.2, controller: 0 of 1 ready",
		"ingress warning", "crd ok", "installation ok: version v0", "versions warning: this program is v1, the installation v0 → upgrade it with: oaas upgrade",
		"oaas-pm failed: 0 of 1 ready; pod/oaas-pm-1 waits: ImagePullBackOff: no such host", "oaas-router failed", "images failed", "classes ok: 1 deployed",
		"image versions warning: this program is v1; the cluster runs oaas-crm v0, oaas-gateway v0, oaas-odgm v0, oaas-pm v0, oaas-router v0", "crd ok: classruntimes.oaas.io matches this program",
		"broker skipped")

	s.Create(t, "apiVersion: storage.k8s.io/v1\nkind: StorageClass\nmetadata: {name: fast, annotations: {storageclass.kubernetes.io/is-default-class: \"true\"}}\nprovisioner: p\n")
	s.Create(t, "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: config-network, namespace: knative-serving}\ndata: {ingress-class: contour.ingress.networking.knative.dev}\n")
	expect(t, "no controller", look(t, d()), "ingress failed: Knative uses contour.ingress.networking.knative.dev, which does not run: there is no deployment/net-contour-controller")
	s.Create(t, strings.ReplaceAll(strings.Split(fmt.Sprintf(knative, "", "", "", "knative-serving"), "---\n")[2], "name: controller", "name: net-contour-controller"))
	expect(t, "controller down", look(t, d()), "ingress failed: Knative uses contour.ingress.networking.knative.dev; deployment/net-contour-controller: 0 of 1 ready")
	for _, namespace := range []string{"knative-serving", "knative-eventing", "oaas"} {
		s.Run(t, namespace)
	}
	s.PodStatus(t, "oaas", "oaas-pm-1", `{"conditions":[{"type":"Ready","status":"True"}],"containerStatuses":null}`)
	o.Version, o.Overlay = "v1", "small"
	if err := i.Upgrade(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	s.Run(t, "oaas")
	p := servePlatform(t)
	p.pull = "oaas-pm.oaas"
	good := d()
	good.PM, good.Gateway = p.URL, p.URL
	got := look(t, good)
	expect(t, "good", got, "storage ok: default storage class: fast", "knative serving ok: 1.15.2, 2 components run", "ingress ok: Knative uses contour", "versions ok", "image versions ok: all components are v1", "oaas-crm ok", "images ok",
		"registry for nodes warning: oaas-pm.oaas is a DNS name of the cluster")
	if !Healthy(good.checks) {
		t.Errorf("not healthy:\n%s", got)
	}
	lookAtSettings(t, s, i, o)
	lookAtMetrics(t, s)
	for condition, want := range map[string]string{
		`"Available","status":"False"`:  "classes warning: 1 of 1 are not available, or differ from their deployment: shop-cart: no image",
		`"Degraded","status":"True"`:    "classes warning: 1 of 1 are not available, or differ from their deployment: shop-cart: no image",
		`"Replicated","status":"False"`: "classes warning: 1 of 1 are not available, or differ from their deployment: shop-cart: no image",
		`"Degraded","status":"False"`:   "classes ok: 1 deployed",
	} {
		s.Status(t, kube.Ref{GroupVersionKind: kube.RuntimeKind, Namespace: "oaas", Name: "shop-cart"}, `{"conditions":[{"type":`+condition+`,"reason":"R","message":"no image","lastTransitionTime":"2026-01-01T00:00:00Z"}]}`)
		expect(t, condition, look(t, d()), want)
	}
	lookAtMissing(t, s, i, o)
	lookAtEntrances(t, s, i, o)
	lookAtDefinitions(t, s)
	lookAtNodes(t, s, p)
	lookAtToken(t, s, i, o)
	lookAtKeys(t, s, i, o)
	lookAtEtcd(t, s, i, o)
}

// lookAtEtcd checks the etcd of an earlier release and of this one.
func lookAtEtcd(t *testing.T, s *kubetest.Server, i *install.Installer, o manifests.Options) {
	if got := look(t, &Doctor{Kube: s.Client}); strings.Contains(got, "\netcd ") {
		t.Errorf("there is no etcd:\n%s", got)
	}
	for namespace, want := range map[string]string{"before": "etcd warning: it speaks plain text", "now": "etcd ok: it speaks only TLS"} {
		o.Overlay, o.Namespace, o.EtcdTLS = "ha", namespace, namespace == "now"
		if err := i.Install(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		expect(t, namespace, look(t, &Doctor{Kube: s.Client, Namespace: namespace}), want)
	}
}

// lookAtKeys checks a platform that was open, whose parts get their keys with an upgrade.
func lookAtKeys(t *testing.T, s *kubetest.Server, i *install.Installer, o manifests.Options) {
	o.Protected = true
	if err := i.Upgrade(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	expect(t, "not all parts are known to have them", look(t, &Doctor{Kube: s.Client}), "encryption warning", "deployments warning: every part of the platform can deploy")
	if err := i.Harden(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	expect(t, "all parts have them", look(t, &Doctor{Kube: s.Client}), "encryption ok", "deployments ok: only the Package Manager")
}

// lookAtMissing checks an installation of which an object was deleted and a part was scaled to 0,
// and that the proposed command restores it.
func lookAtMissing(t *testing.T, s *kubetest.Server, i *install.Installer, o manifests.Options) {
	role := kube.Ref{GroupVersionKind: kube.GroupVersionKind{Group: "rbac.authorization.k8s.io", Version: "v1", Kind: "Role"}, Namespace: "oaas", Name: "oaas-crm"}
	if err := s.Client.Delete(t.Context(), role); err != nil {
		t.Fatal(err)
	}
	s.Patch(t, kube.Ref{GroupVersionKind: kube.GroupVersionKind{Group: "apps", Version: "v1", Kind: "Deployment"}, Namespace: "oaas", Name: "oaas-gateway"}, `{"spec":{"replicas":0}}`)
	expect(t, "missing", look(t, &Doctor{Kube: s.Client}), "objects failed: missing: Role oaas-crm → restore what was deleted with: oaas upgrade",
		"oaas-gateway failed: scaled to 0 → start it with: kubectl -n oaas scale deployment/oaas-gateway --replicas 1")
	if err := i.Upgrade(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	s.Run(t, "oaas")
	if got := look(t, &Doctor{Kube: s.Client}); strings.Contains(got, "objects failed") || strings.Contains(got, "oaas-gateway failed") {
		t.Errorf("after an upgrade:\n%s", got)
	}
}

// lookAtSettings checks the warnings about settings that an upgrade would change or refuse.
func lookAtSettings(t *testing.T, s *kubetest.Server, i *install.Installer, o manifests.Options) {
	d := func() *Doctor { return &Doctor{Kube: s.Client} }
	expect(t, "of an earlier release", look(t, d()), "web pages warning: every web page", "oaas upgrade --cors-origins read", "timeouts ok: no method has more than the 10m0s")
	o.CORSOrigins = "read"
	if err := i.Upgrade(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	s.Create(t, `apiVersion: oaas.io/v1alpha1
kind: ClassRuntime
metadata: {name: shop-report, namespace: oaas}
spec:
  package_class_key: shop.report
  package:
    name: shop
    classes: [{key: report, function_bindings: [{name: fast, function_key: f}, {name: slow, function_key: f, timeout: 2h}]}]
    functions: [{key: f, provision_config: {container_image: i}}]
`)
	expect(t, "a long timeout", look(t, d()), "web pages ok", "timeouts warning: Knative allows 10m0s, which is too short for shop.report/slow (2h0m0s) → before the next upgrade")
	s.Create(t, "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: config-defaults, namespace: knative-serving}\ndata: {max-revision-timeout-seconds: \"7200\"}\n")
	expect(t, "a longer limit", look(t, d()), "timeouts ok: no method has more than the 2h0m0s")
	if err := s.Client.Delete(t.Context(), kube.Ref{GroupVersionKind: kube.RuntimeKind, Namespace: "oaas", Name: "shop-report"}); err != nil {
		t.Fatal(err)
	}
}

// lookAtMetrics checks the export of Knative's metrics, of which only later releases need settings.
func lookAtMetrics(t *testing.T, s *kubetest.Server) {
	look := func(release string) string {
		t.Helper()
		d := &Doctor{Kube: s.Client}
		s.Patch(t, kube.Ref{GroupVersionKind: deploymentKind, Namespace: "knative-serving", Name: "controller"},
			`{"metadata":{"labels":{"app.kubernetes.io/version":"`+release+`"}}}`)
		d.knative(t.Context(), "knative serving", "serving.knative.dev", "knative-serving", "")
		d.metrics(t.Context(), &manifests.Options{Monitoring: true})
		return lines(d.checks)
	}
	expect(t, "an unsupported release", look("1.14.3"), "knative serving warning: 1.14.3: oaas is tested with 1.15 and later releases")
	if got := look("1.18.0"); strings.Contains(got, "metrics") {
		t.Errorf("release 1.18 exports metrics by itself: %s", got)
	}
	expect(t, "nothing is exported", look("1.19.0"), "knative serving ok: 1.19.0", `metrics warning: Knative does not export all`, `{"data":{"metrics-protocol":"prometheus","request-metrics-protocol":"prometheus"}}`)
	s.Create(t, "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: config-observability, namespace: knative-serving}\ndata: {metrics-protocol: grpc, request-metrics-protocol: none}\n")
	expect(t, "a part is exported", look("v1.22.1"), `{"data":{"request-metrics-protocol":"prometheus"}}`)
	s.Patch(t, kube.Ref{GroupVersionKind: configMapKind, Namespace: "knative-serving", Name: "config-observability"}, `{"data":{"request-metrics-protocol":"prometheus"}}`)
	expect(t, "everything is exported", look("devel"), "metrics ok")
}

// lookAtToken checks that the address and the token are taken from the cluster.
func lookAtToken(t *testing.T, s *kubetest.Server, i *install.Installer, o manifests.Options) {
	s.NodeAddress(t, "one", "10.0.0.1")
	o.ProtectPM, o.RegistryPort = true, 30500
	if err := i.Upgrade(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	want, err := i.Token(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	for pm, token := range map[string]string{"": want, "http://other.example": ""} {
		// the token is only used for the cluster's own address
		d := &Doctor{Kube: s.Client, Namespace: "oaas", PM: pm}
		if d.addresses(t.Context()); d.PM == "" || d.Token != token {
			t.Errorf("address %q, token %q", d.PM, d.Token)
		}
	}
}

// lookAtEntrances checks the Broker, Knative's Gateways and the entrance of the installation while
// they are missing, while they do not work, and when they work.
func lookAtEntrances(t *testing.T, s *kubetest.Server, i *install.Installer, o manifests.Options) {
	s.Create(t, strings.Split(fmt.Sprintf(knative, "broker", "eventing.knative.dev", "Broker", ""), "---\n")[0])
	definition := strings.Split(fmt.Sprintf(knative, "gateway", "gateway.networking.k8s.io", "Gateway", ""), "---\n")[0]
	s.Create(t, strings.Replace(definition, "metadata: {", "metadata: {annotations: {api-approved.kubernetes.io: unapproved}, ", 1))
	served(t, s, brokerKind, gatewayKind)
	patch := func(of kube.GroupVersionKind, namespace, name, merge string) {
		t.Helper()
		s.Patch(t, kube.Ref{GroupVersionKind: of, Namespace: namespace, Name: name}, merge)
	}
	patch(configMapKind, "knative-serving", "config-network", `{"data":{"ingress-class":"gateway-api.ingress.networking.knative.dev"}}`)
	s.Create(t, strings.ReplaceAll(strings.Split(fmt.Sprintf(knative, "", "", "", "knative-serving"), "---\n")[2], "name: controller", "name: net-gateway-api-controller"))
	s.Create(t, "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: config-gateway, namespace: knative-serving}\ndata: {external-gateways: \"[{class: c, gateway: oaas/way}]\"}\n")
	s.Run(t, "knative-serving")
	o.IngressHost = "oaas.example"
	steps := []struct {
		do   func()
		want []string
	}{
		{func() {}, []string{"broker warning: there is no Broker default in namespace oaas", "kind: Broker, metadata: {name: default}",
			"ingress failed: Knative uses gateway-api.ingress.networking.knative.dev; external-gateways of ConfigMap config-gateway: there is no Gateway way in namespace oaas",
			"entrance failed: no IngressClass is the default; there are none", "calls skipped: Knative does not encrypt"}},
		{func() {
			patch(configMapKind, "knative-serving", "config-network", `{"data":{"system-internal-tls":"Enabled"}}`)
			s.Create(t, "apiVersion: eventing.knative.dev/v1\nkind: Broker\nmetadata: {name: default, namespace: oaas}\n")
			s.Create(t, "apiVersion: gateway.networking.k8s.io/v1\nkind: Gateway\nmetadata: {name: way, namespace: oaas}\n")
			s.Create(t, "apiVersion: networking.k8s.io/v1\nkind: IngressClass\nmetadata: {name: contour}\nspec: {controller: example.com/c}\n")
			o.IngressClass = "nginx"
		}, []string{"broker failed: Broker default is not ready: no controller has accepted it", "Gateway way in namespace oaas is not programmed", "entrance failed: there is no IngressClass nginx; there are contour", "calls ok"}},
		{func() {
			patch(brokerKind, "oaas", "default", `{"status":{"conditions":[{"type":"Ready","status":"True"}]}}`)
			patch(gatewayKind, "oaas", "way", `{"status":{"conditions":[{"type":"Programmed","status":"True"}]}}`)
			o.IngressClass = "contour"
		}, []string{"broker ok", "ingress ok: Knative uses gateway-api", "entrance ok: Ingress of class contour for oaas.example"}},
		{func() { o.RouteParent = "way" }, []string{"entrance ok: Gateway way is programmed"}},
		{func() {
			patch(configMapKind, "knative-serving", "config-gateway", `{"data":{"external-gateways":"{"}}`)
			o.RouteParent = "knative-serving/none"
		}, []string{"ingress failed: external-gateways in ConfigMap config-gateway", "entrance failed: there is no Gateway none in namespace knative-serving"}},
	}
	for _, step := range steps {
		step.do()
		d := &Doctor{Kube: s.Client, Namespace: "oaas"}
		d.entrance(t.Context(), &o)
		expect(t, "entrances", look(t, &Doctor{Kube: s.Client})+lines(d.checks), step.want...)
	}
}

// lookAtDefinitions checks a resource definition that was changed, and one that is missing.
func lookAtDefinitions(t *testing.T, s *kubetest.Server) {
	crds, err := manifests.Definitions()
	if err != nil || len(crds) != 3 {
		t.Fatal(crds, err)
	}
	kube.At[map[string]any](kube.List(crds[0], "spec", "versions")[0], "schema", "openAPIV3Schema")["description"] = "another one"
	if _, err := s.Client.Apply(t.Context(), crds[0], "test", false); err != nil {
		t.Fatal(err)
	}
	expect(t, "another CRD", look(t, &Doctor{Kube: s.Client}), "crd warning: classruntimes.oaas.io differs from the one of this program")
}

// lookAtNodes checks a cluster in which one of two nodes has an image of a function.
func lookAtNodes(t *testing.T, s *kubetest.Server, p *platform) {
	for name, images := range map[string]string{
		"one": `["oaas-pm.oaas/shop-cart@sha256:1234"]`, "two": `["oaas-pm.oaas/oaas/oaas-odgm:v1","docker.io/other:1"]`,
	} {
		s.Create(t, "apiVersion: v1\nkind: Node\nmetadata: {name: "+name+"}\n")
		s.NodeStatus(t, name, `{"images":[{"names":`+images+`}]}`)
	}
	expect(t, "nodes", look(t, &Doctor{Kube: s.Client, PM: p.URL, Gateway: p.URL}), "registry for nodes ok: 1 of 2 nodes have images of functions from oaas-pm.oaas")
}
