package install

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/internal/kube/kubetest"
	"github.com/hpcclab/oaas-go/manifests"
	"github.com/hpcclab/oaas-go/test/authority"
)

// lab is an API server with an installer and the steps that the installer has reported.
type lab struct {
	*testing.T
	*Installer
	server *kubetest.Server
	steps  []Step
	ctx    context.Context
	on     func(Step)
	// asks is called with each path before the installer reads it.
	asks func(path string)
}

// asked is the transport of the installer's requests. It calls asks.
type asked struct {
	l    *lab
	next http.RoundTripper
}

func (a asked) RoundTrip(r *http.Request) (*http.Response, error) {
	if a.l.asks != nil && r.Method == http.MethodGet {
		a.l.asks(r.URL.Path)
	}
	return a.next.RoundTrip(r)
}

// second calls do before the installer reads a path for the second time from now on, that is, after
// the installer has seen the current state.
func (l *lab) second(path string, do func()) {
	n := 0
	l.asks = func(at string) {
		if at != path {
			return
		}
		if n++; n == 2 {
			l.asks = nil
			do()
		}
	}
}

func start(t *testing.T) *lab {
	l := &lab{T: t, server: kubetest.Start(t)}
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(stop)
	l.ctx = ctx
	client, err := rest.HTTPClientFor(l.server.Config)
	l.must(err)
	client.Transport = asked{l, client.Transport}
	l.Installer = &Installer{Kube: kube.New(l.server.Config.Host, client), Poll: 10 * time.Millisecond, Tell: func(s Step) {
		if l.steps = append(l.steps, s); l.on != nil {
			l.on(s)
		}
	}}
	return l
}

// told returns the objects of all steps with the given actions since its last call.
func (l *lab) told(actions ...string) []string {
	var all []string
	for _, s := range l.steps {
		if slices.Contains(actions, s.Action) {
			all = append(all, s.Object)
		}
	}
	return all
}

func (l *lab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *lab) forget() { l.steps = nil }

// endNamespace acts as the controller of namespaces and finalizes an empty namespace.
func (l *lab) endNamespace(name string) error {
	client, err := kubernetes.NewForConfig(l.server.Config)
	if err != nil {
		return err
	}
	namespace, err := client.CoreV1().Namespaces().Get(l.ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	namespace.Spec.Finalizers = nil
	_, err = client.CoreV1().Namespaces().Finalize(l.ctx, namespace, metav1.UpdateOptions{})
	return err
}

// The names that are written here once more, as package classruntime is large, are those that it
// has.
func TestNamesOfClassRuntimes(t *testing.T) {
	if schema.GroupVersionKind(kube.RuntimeKind) != classruntime.GroupVersion.WithKind("ClassRuntime") || kube.OwnerLabel != classruntime.OwnerKey ||
		kube.FunctionLabel != classruntime.FunctionKey {
		t.Errorf("%v, %s, %s", kube.RuntimeKind, kube.OwnerLabel, kube.FunctionLabel)
	}
}

func options(overlay, namespace string) manifests.Options {
	return manifests.Options{Overlay: overlay, Namespace: namespace, ImagePrefix: "registry.oaas.test/oaas", Version: "v1"}
}

func of(group, version, kind, namespace, name string) kube.Ref {
	return kube.Ref{GroupVersionKind: kube.GroupVersionKind{Group: group, Version: version, Kind: kind}, Namespace: namespace, Name: name}
}

// has reports whether an object exists.
func (l *lab) has(r kube.Ref) bool {
	l.Helper()
	o, err := l.Kube.Find(l.ctx, r)
	l.must(err)
	return o != nil
}

func (l *lab) key(namespace string) string {
	l.Helper()
	o, err := l.Kube.Get(l.ctx, secretRef(namespace, manifests.ChainSecret))
	l.must(err)
	text := kube.At[string](o, "data", manifests.ChainSecretKey)
	return text
}

func (l *lab) runtime(namespace, name string) {
	l.Helper()
	o := kube.Ref{GroupVersionKind: kube.RuntimeKind, Namespace: namespace, Name: name}.New(kube.Object{"spec": map[string]any{"package_class_key": "shop.cart"}})
	kube.At[map[string]any](o, "metadata")["finalizers"] = []any{classruntime.Finalizer}
	_, err := l.Kube.Create(l.ctx, o, "test")
	l.must(err)
}

func TestLifecycle(t *testing.T) {
	l := start(t)
	small := options("small", "lab")

	l.must(l.Install(l.ctx, small))
	if created := l.told("created"); len(created) < 25 || l.told("changed") != nil {
		t.Fatalf("created %v", created)
	}
	key := l.key("lab")
	if len(key) < 40 {
		t.Errorf("key %q", key)
	}

	l.forget()
	l.must(l.Install(l.ctx, small))
	if did := l.told("created", "changed", "deleted"); did != nil {
		t.Errorf("the second installation changed %v", did)
	}

	// Drift is repaired, and fields of other owners stay.
	gateway := of("apps", "v1", "Deployment", "lab", "oaas-gateway")
	l.server.Patch(l.T, gateway, `{"metadata":{"annotations":{"mine":"x"}},"spec":{"template":{"spec":{"terminationGracePeriodSeconds":1}}}}`)
	l.forget()
	l.must(l.Install(l.ctx, small))
	o, err := l.Kube.Get(l.ctx, gateway)
	l.must(err)
	seconds := kube.At[float64](o, "spec", "template", "spec", "terminationGracePeriodSeconds")
	if got := l.told("changed"); !slices.Equal(got, []string{"deployment/oaas-gateway"}) || seconds != 75 || o.Annotation("mine") != "x" {
		t.Errorf("changed %v, grace %v, metadata %v", got, seconds, o["metadata"])
	}

	other := small
	other.IngressHost = "lab.example"
	if err := l.Install(l.ctx, other); !errors.Is(err, ErrInstalled) {
		t.Errorf("installed over with other options: %v", err)
	}
	l.must(l.Upgrade(l.ctx, other))
	ingress := of("networking.k8s.io", "v1", "Ingress", "lab", "oaas-gateway")
	if !l.has(ingress) {
		t.Error("the upgrade has no Ingress")
	}
	l.forget()
	l.must(l.Upgrade(l.ctx, small))
	if got := l.told("deleted"); !slices.Equal(got, []string{"ingress/oaas-gateway"}) || l.has(ingress) {
		t.Errorf("the upgrade deleted %v", got)
	}
	if l.key("lab") != key {
		t.Error("the upgrade made another key")
	}

	rules := of("apps", "v1", "StatefulSet", "lab", "oaas-rules")
	router := rules.New(kube.Object{"spec": map[string]any{
		"selector": map[string]any{"matchLabels": map[string]any{"app": "rules"}},
		"template": map[string]any{
			"metadata": map[string]any{"labels": map[string]any{"app": "rules"}},
			"spec":     map[string]any{"containers": []any{map[string]any{"name": "router", "image": "router"}}},
		},
	}})
	kube.At[map[string]any](router, "metadata")["labels"] = map[string]any{manifests.PartOfLabel: manifests.PartOf}
	_, err = l.Kube.Create(l.ctx, router, "test") // as the Class Runtime Manager does
	l.must(err)
	l.runtime("lab", "shop-cart")
	if err := l.Uninstall(l.ctx, "lab", Removal{}); !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), "shop-cart") {
		t.Errorf("uninstalled under a class: %v", err)
	}
	if err := l.Uninstall(l.ctx, "lab", Removal{Purge: true}); !errors.Is(err, ErrInUse) {
		t.Errorf("purged under a class: %v", err)
	}
	waiting, stop := context.WithCancel(l.ctx)
	manager := of("apps", "v1", "Deployment", "lab", "oaas-crm")
	l.on = func(s Step) {
		if s.Object == "classruntime/shop-cart" {
			if l.has(manager) {
				t.Error("a class is deleted while the Class Runtime Manager can make it again")
			}
			l.second("/apis/oaas.io/v1alpha1/namespaces/lab/classruntimes", stop)
		}
	}
	err = l.Uninstall(waiting, "lab", Removal{Classes: true})
	l.on = nil
	if notReady, ok := errors.AsType[*NotReady](err); !ok || !strings.Contains(notReady.Error(), "shop-cart") {
		t.Errorf("a class that does not end: %v", err)
	}
	l.server.Patch(l.T, of("oaas.io", "v1alpha1", "ClassRuntime", "lab", "shop-cart"), `{"metadata":{"finalizers":null}}`)
	l.must(l.Uninstall(l.ctx, "lab", Removal{}))
	claim := of("", "v1", "PersistentVolumeClaim", "lab", "oaas-pm")
	crd := kube.Ref{GroupVersionKind: crdKind, Name: "classruntimes.oaas.io"}
	if !l.has(claim) || !l.has(crd) || l.has(gateway) || l.has(rules) || l.has(secretRef("lab", manifests.ChainSecret)) || l.has(of("rbac.authorization.k8s.io", "v1", "ClusterRole", "", "oaas-crm-lab")) {
		t.Error("what stays after uninstall is not the volume and the CRD")
	}
	if err := l.Uninstall(l.ctx, "lab", Removal{}); !errors.Is(err, ErrNotInstalled) {
		t.Errorf("uninstalled twice: %v", err)
	}
	if err := l.Upgrade(l.ctx, small); !errors.Is(err, ErrNotInstalled) {
		t.Errorf("upgraded nothing: %v", err)
	}

	// The installation finds its volume again, and is then removed completely. Only this test acts
	// as the controllers that finalize volumes and namespaces.
	l.must(l.Install(l.ctx, small))
	l.server.Patch(l.T, claim, `{"metadata":{"finalizers":null}}`)
	everything := Removal{Purge: true, CRDs: true}
	for range 2 {
		waiting, stop := context.WithCancel(l.ctx)
		l.on = func(s Step) {
			if s.Object == "namespace/lab" {
				l.second("/api/v1/namespaces/lab", stop)
			}
		}
		err = l.Uninstall(waiting, "lab", everything)
		if notReady, ok := errors.AsType[*NotReady](err); !ok || !strings.Contains(notReady.Error(), "namespace/lab") {
			t.Errorf("a namespace that does not end: %v", err)
		}
	}
	l.must(l.Kube.Delete(l.ctx, inventoryRef("lab"))) // as the controller of namespaces does
	l.leftNothing("lab")
	if err := l.Uninstall(l.ctx, "lab", Removal{}); !errors.Is(err, ErrNotInstalled) {
		t.Errorf("uninstalled what ends: %v", err)
	}
	// by then the installer knows that the namespace is being deleted
	l.second("/api/v1/namespaces/lab", func() { l.must(l.endNamespace("lab")) })
	l.must(l.Uninstall(l.ctx, "lab", everything))
	if l.has(kube.Ref{GroupVersionKind: namespaceKind, Name: "lab"}) {
		t.Error("the namespace is left")
	}
}

// leftNothing checks that no object of any kind that an installation creates is left.
func (l *lab) leftNothing(namespace string) {
	l.Helper()
	for _, kind := range []kube.GroupVersionKind{
		{Version: "v1", Kind: "Service"}, {Version: "v1", Kind: "ConfigMap"}, {Version: "v1", Kind: "Secret"}, {Version: "v1", Kind: "ServiceAccount"},
		claimKind, {Group: "apps", Version: "v1", Kind: "Deployment"}, {Group: "apps", Version: "v1", Kind: "StatefulSet"},
		{Group: "rbac.authorization.k8s.io", Version: "v1", Kind: "Role"}, {Group: "rbac.authorization.k8s.io", Version: "v1", Kind: "RoleBinding"},
		{Group: "rbac.authorization.k8s.io", Version: "v1", Kind: "ClusterRole"}, {Group: "rbac.authorization.k8s.io", Version: "v1", Kind: "ClusterRoleBinding"},
		{Group: "networking.k8s.io", Version: "v1", Kind: "NetworkPolicy"}, {Group: "policy", Version: "v1", Kind: "PodDisruptionBudget"}, crdKind,
	} {
		left, err := l.Kube.List(l.ctx, kind, namespace, manifests.PartOfLabel+"="+manifests.PartOf)
		l.must(err)
		if len(left) > 0 {
			l.Errorf("left: %s %s", kind.Kind, names(left))
		}
	}
}

// TestProtected checks that the token is created once, and deleted with the installation.
func TestProtected(t *testing.T) {
	l := start(t)
	open := options("small", "guarded")
	l.must(l.Install(l.ctx, open))
	if token, err := l.Token(l.ctx, open); token != "" || err != nil || l.has(secretRef("guarded", manifests.TokenSecret)) {
		t.Errorf("without one: %q, %v", token, err)
	}
	protected := open
	protected.ProtectPM = true
	l.must(l.Upgrade(l.ctx, protected))
	token, err := l.Token(l.ctx, protected)
	if err != nil || len(token) < 40 {
		t.Errorf("token %q, %v", token, err)
	}
	l.must(l.Install(l.ctx, protected))
	if again, err := l.Token(l.ctx, protected); again != token || err != nil {
		t.Errorf("another token %q, %v", again, err)
	}
	// Without protection the token stays, for clients that have it and for the next time.
	l.must(l.Upgrade(l.ctx, open))
	l.must(l.Upgrade(l.ctx, open))
	if !l.has(secretRef("guarded", manifests.TokenSecret)) {
		t.Error("the token is deleted")
	}
	l.must(l.Upgrade(l.ctx, protected))
	if again, err := l.Token(l.ctx, protected); again != token || err != nil {
		t.Errorf("another token %q, %v", again, err)
	}
	l.must(l.Uninstall(l.ctx, "guarded", Removal{}))
	if l.has(secretRef("guarded", manifests.TokenSecret)) {
		t.Error("the token is left")
	}
}

// TestCredentials checks that the credentials of a protected platform are created once, and that an
// environment without a Package Manager takes those that were copied to it.
func TestCredentials(t *testing.T) {
	l := start(t)
	closed := options("small", "closed")
	closed.Protected = true
	l.must(l.Install(l.ctx, closed))
	token, err := l.Token(l.ctx, closed)
	if err != nil || !strings.HasPrefix(token, manifests.FirstTokenPrefix) || len(token) < 50 {
		t.Errorf("token %q, %v", token, err)
	}
	l.must(l.Upgrade(l.ctx, closed))
	if again, err := l.Token(l.ctx, closed); again != token || err != nil {
		t.Errorf("another token %q, %v", again, err)
	}
	edge := options("edge", "site")
	edge.Protected, edge.PackageManager = true, "http://oaas-pm.closed"
	if err := l.Install(l.ctx, edge); err == nil || !strings.Contains(err.Error(), "copy it") {
		t.Errorf("an environment without the credentials: %v", err)
	}
	secret, err := l.Kube.Get(l.ctx, secretRef("closed", manifests.AccessSecret))
	l.must(err)
	copied := secretRef("site", manifests.AccessSecret).New(map[string]any{"data": secret["data"]})
	_, err = l.Kube.Create(l.ctx, copied, "somebody")
	l.must(err)
	l.must(l.Install(l.ctx, edge))
	l.must(l.Uninstall(l.ctx, "site", Removal{}))
	if !l.has(secretRef("site", manifests.AccessSecret)) {
		t.Error("the copied credentials are deleted")
	}
}

// TestAddresses checks that the addresses outside of the cluster are those for HTTP, also if the
// gateway has other ports. With a certificate that users accept, it has that for HTTPS.
func TestAddresses(t *testing.T) {
	l := start(t)
	l.server.Create(t, "apiVersion: v1\nkind: Node\nmetadata: {name: one}\n")
	l.server.NodeAddress(t, "one", "10.0.0.1")
	o := options("small", "ports")
	o.GatewayPort, o.RegistryPort, o.MQTTTLS, o.GatewayTLS = 30280, 30500, "devices", "entrance"
	l.must(l.Install(l.ctx, o))
	if a, err := l.Access(l.ctx, o); err != nil || a.Gateway != "http://10.0.0.1:30280" || a.PM != "http://10.0.0.1:30500" {
		t.Errorf("got %+v, %v", a, err)
	}
	service, err := l.Kube.Get(l.ctx, of("", "v1", "Service", "ports", "oaas-gateway"))
	l.must(err)
	secure := "https://10.0.0.1:"
	for _, port := range kube.List(service, "spec", "ports") {
		if port["name"] == "https" {
			secure += fmt.Sprint(port["nodePort"])
		}
	}
	trusted, other := authority.New(t), authority.New(t)
	l.Roots = trusted.Pool()
	for _, c := range []struct {
		name    string
		by      *authority.Authority
		host    string
		gateway string
	}{
		{"another authority", other, "10.0.0.1", "http://10.0.0.1:30280"},
		{"another host", trusted, "gateway.example", "http://10.0.0.1:30280"},
		{"accepted", trusted, "10.0.0.1", secure},
	} {
		certificate, key := c.by.Issue(t, c.host)
		secret := secretRef("ports", "entrance")
		_, err := l.Kube.Apply(l.ctx, secret.New(map[string]any{"data": encoded(map[string]string{"tls.crt": string(certificate), "tls.key": string(key)})}), "somebody", false)
		l.must(err)
		if a, err := l.Access(l.ctx, o); err != nil || a.Gateway != c.gateway || a.PM != "http://10.0.0.1:30500" {
			t.Errorf("%s: got %+v, %v", c.name, a, err)
		}
	}
}

// TestHarden checks that the parts of a new platform speak only TLS with each other, and that only
// its Package Manager can deploy. Those of an earlier one do so after an upgrade, and keep their
// keys.
func TestHarden(t *testing.T) {
	l := start(t)
	is := func(o manifests.Options, want Encryption, deploys bool) {
		t.Helper()
		if got, err := l.Encryption(l.ctx, o); got != want || err != nil {
			t.Errorf("namespace %s: %q, %v; want %q", o.Namespace, got, err, want)
		}
		if want == Unencrypted {
			return
		}
		if only, err := l.OnlyManagerDeploys(l.ctx, o); only != deploys || err != nil {
			t.Errorf("namespace %s: only its manager deploys: %v, %v; want %v", o.Namespace, only, err, deploys)
		}
	}
	entries := func(o manifests.Options) map[string]string {
		t.Helper()
		live, err := l.Kube.Get(l.ctx, secretRef(o.Namespace, manifests.AccessSecret))
		l.must(err)
		return entriesOf(live)
	}
	first := options("small", "closed-first")
	first.Protected = true
	l.must(l.Install(l.ctx, first))
	is(first, Required, true)
	all := entries(first)
	l.must(l.Upgrade(l.ctx, first))
	l.must(l.Harden(l.ctx, first))
	if now := entries(first); !maps.Equal(now, all) {
		t.Errorf("an upgrade changes %v to %v", all, now)
	}

	later := options("small", "closed-later")
	l.must(l.Install(l.ctx, later))
	l.must(l.Harden(l.ctx, later))
	is(later, Unencrypted, false)
	later.Protected = true
	l.must(l.Upgrade(l.ctx, later))
	is(later, Preferred, false)
	all = entries(later)
	several := later
	several.Environments = map[string]string{"site": "http://oaas-crm.site:8088"}
	l.must(l.Harden(l.ctx, several))
	is(later, Preferred, true)
	for range 2 {
		l.must(l.Harden(l.ctx, later))
		is(later, Required, true)
		l.must(l.Upgrade(l.ctx, later))
	}
	is(later, Required, true)
	now := entries(later)
	for name, text := range all {
		if now[name] != text {
			t.Errorf("entry %s is another one", name)
		}
	}

	// A release that knows TLS, but no key of the manager, has applied tls_only.
	before := options("small", "before")
	before.Protected = true
	l.must(l.Install(l.ctx, before))
	secret := secretRef("before", manifests.AccessSecret)
	l.must(l.Kube.Delete(l.ctx, secret))
	_, err := l.Kube.Create(l.ctx, labelled(secret, map[string]any{"data": encoded(map[string]string{"key": "k", "token": "t"})}), Manager)
	l.must(err)
	_, err = l.Kube.Apply(l.ctx, labelled(secret, map[string]any{"data": encoded(map[string]string{"tls_only": "true"})}), Manager, false)
	l.must(err)
	l.must(l.Upgrade(l.ctx, before))
	is(before, Required, false)
	l.must(l.Harden(l.ctx, before))
	is(before, Required, true)
	if now := entries(before); now["key"] != "k" || now["token"] != "t" || now["manager_key"] == "" || len(now) != 5 {
		t.Errorf("the Secret has %v", now)
	}

	// An operator has deleted the key, to get another one.
	all = entries(first)
	delete(all, manifests.ManagerKey)
	secret = secretRef(first.Namespace, manifests.AccessSecret)
	l.must(l.Kube.Delete(l.ctx, secret))
	_, err = l.Kube.Create(l.ctx, labelled(secret, map[string]any{"data": encoded(all)}), Manager)
	l.must(err)
	l.must(l.Upgrade(l.ctx, first))
	l.must(l.Harden(l.ctx, first))
	now = entries(first)
	if _, err := tls.X509KeyPair([]byte(now[manifests.ManagerCertificate]), []byte(now[manifests.ManagerKey])); err != nil {
		t.Error(err)
	}
}

// TestEtcdTLS checks that the etcd of a new installation speaks TLS, with certificates that stay, and
// that one of an earlier release goes on as it is, also with volumes that an installation has left.
func TestEtcdTLS(t *testing.T) {
	l := start(t)
	decided := func(o manifests.Options) manifests.Options {
		t.Helper()
		var err error
		o.EtcdTLS, err = l.EtcdTLS(l.ctx, o)
		l.must(err)
		return o
	}
	before := options("ha", "before")
	l.must(l.Install(l.ctx, before))
	l.forget()
	l.must(l.Upgrade(l.ctx, decided(before)))
	if did := l.told("created", "changed", "deleted"); did != nil || l.has(secretRef("before", manifests.EtcdSecret)) {
		t.Errorf("the upgrade of an installation in plain text changes %v", did)
	}
	other := before
	other.EtcdTLS = true
	if err := l.Upgrade(l.ctx, other); err == nil || !strings.Contains(err.Error(), "nothing was changed") {
		t.Errorf("members that know each other by other addresses: %v", err)
	}

	external, small := options("ha", "new"), decided(options("small", "new"))
	external.Etcd = "http://10.0.0.1:2379"
	if external = decided(external); external.EtcdTLS || small.EtcdTLS {
		t.Error("there is no etcd to encrypt")
	}
	first := decided(options("ha", "new"))
	if !first.EtcdTLS {
		t.Fatal("a new installation has plain text")
	}
	l.must(l.Install(l.ctx, first))
	secret := secretRef("new", manifests.EtcdSecret)
	was, err := l.Kube.Get(l.ctx, secret)
	l.must(err)
	l.must(l.Upgrade(l.ctx, decided(options("ha", "new"))))
	is, err := l.Kube.Get(l.ctx, secret)
	l.must(err)
	if !maps.Equal(entriesOf(was), entriesOf(is)) || len(entriesOf(is)) != 5 {
		t.Errorf("the upgrade changes the certificates")
	}

	// Volumes stay, with the labels that the StatefulSet has for them.
	for _, o := range []manifests.Options{first, before} {
		set, err := l.Kube.Get(l.ctx, EtcdRef(o.Namespace))
		l.must(err)
		template := kube.List(set, "spec", "volumeClaimTemplates")[0]
		claim := kube.Ref{GroupVersionKind: claimKind, Namespace: o.Namespace, Name: "data-oaas-etcd-0"}.New(kube.Object{"spec": template["spec"]})
		kube.At[map[string]any](claim, "metadata")["labels"] = kube.At[any](template, "metadata", "labels")
		_, err = l.Kube.Create(l.ctx, claim, "test")
		l.must(err)
		l.must(l.Uninstall(l.ctx, o.Namespace, Removal{}))
		if l.has(secretRef(o.Namespace, manifests.EtcdSecret)) || l.has(EtcdRef(o.Namespace)) {
			t.Errorf("namespace %s: etcd is left", o.Namespace)
		}
		if again := decided(options("ha", o.Namespace)); again.EtcdTLS != o.EtcdTLS {
			t.Errorf("namespace %s: with the volumes that are left, TLS: %v", o.Namespace, again.EtcdTLS)
		}
	}
}

// TestInterrupted checks that an installation which was interrupted at any object can be continued,
// even with other options, and that nothing of the first attempt is left.
func TestInterrupted(t *testing.T) {
	l := start(t)
	var total int
	for at := 1; at < 60 && (total == 0 || at < total); at += 7 {
		namespace := fmt.Sprintf("cut%d", at)
		ctx, stop := context.WithCancel(l.ctx)
		done := 0
		cut := &Installer{Kube: l.Kube, Poll: l.Poll, Tell: func(Step) {
			if done++; done == at {
				stop()
			}
		}}
		first := options("small", namespace)
		first.IngressHost = "first.example"
		err := cut.Install(ctx, first)
		stop()
		if err == nil {
			total = done
		} else if !errors.Is(err, context.Canceled) {
			t.Fatalf("cut at %d: %v", at, err)
		}
		inventory, err := l.Load(l.ctx, namespace)
		l.must(err)
		second := options("small", namespace)
		if inventory != nil && inventory.Complete {
			l.must(l.Upgrade(l.ctx, second))
		} else {
			l.must(l.Install(l.ctx, second))
		}
		if l.has(of("networking.k8s.io", "v1", "Ingress", namespace, "oaas-gateway")) {
			t.Errorf("cut at %d: the Ingress of the first try is left", at)
		}
		l.forget()
		l.must(l.Install(l.ctx, second))
		if did := l.told("created", "changed", "deleted"); did != nil {
			t.Errorf("cut at %d: once more changed %v", at, did)
		}
	}
}

// TestInterruptedUpgrade checks that an interrupted upgrade does not count as a new installation:
// packages stay in their place, and all options that were not changed are kept.
func TestInterruptedUpgrade(t *testing.T) {
	l := start(t)
	was := options("small", "half")
	l.must(l.Install(l.ctx, was))
	to := was
	to.ProtectPM = true
	ctx, stop := context.WithCancel(l.ctx)
	l.on = func(s Step) {
		if s.Object == "secret/"+manifests.TokenSecret {
			stop()
		}
	}
	if err := l.Upgrade(ctx, to); !errors.Is(err, context.Canceled) {
		t.Fatalf("not interrupted: %v", err)
	}
	l.on = nil
	if err := l.Install(l.ctx, was); !errors.Is(err, ErrInstalled) {
		t.Errorf("installed over an upgrade with other options: %v", err)
	}
	moved := to
	moved.Overlay = "ha"
	if err := l.Upgrade(l.ctx, moved); err == nil || !strings.Contains(err.Error(), "overlay") {
		t.Errorf("the overlay changed: %v", err)
	}
	l.must(l.Install(l.ctx, to)) // continues the upgrade
	inventory, err := l.Load(l.ctx, "half")
	l.must(err)
	if !inventory.Complete || !inventory.Options.ProtectPM || inventory.Was != nil {
		t.Errorf("after the upgrade: %+v", inventory)
	}
}

// TestOthers checks that objects and namespaces of other owners are not changed.
func TestOthers(t *testing.T) {
	l := start(t)
	namespace := kube.Object{"apiVersion": "v1", "kind": "Namespace", "metadata": map[string]any{"name": "theirs"}}
	_, err := l.Kube.Create(l.ctx, namespace, "test")
	l.must(err)
	o := options("ha", "theirs")
	o.IngressHost = "a.example"
	l.must(l.Install(l.ctx, o))
	if got := l.told("warning"); !slices.Equal(got, []string{"namespace/theirs"}) {
		t.Errorf("warnings %v", got)
	}
	ingress := of("networking.k8s.io", "v1", "Ingress", "theirs", "oaas-gateway")
	l.server.Patch(l.T, ingress, `{"metadata":{"labels":{"app.kubernetes.io/managed-by":"somebody"}}}`)
	to := options("ha", "theirs")
	l.must(l.Upgrade(l.ctx, to))
	if !l.has(ingress) {
		t.Error("deleted an object that somebody else manages")
	}
	for what, change := range map[string]func(*manifests.Options){
		"overlay": func(o *manifests.Options) { o.Overlay = "small" }, "storage class": func(o *manifests.Options) { o.StorageClass = "fast" },
		"etcd": func(o *manifests.Options) { o.Etcd = "http://e:2379" },
	} {
		moved := to
		change(&moved)
		if err := l.Upgrade(l.ctx, moved); err == nil || !strings.Contains(err.Error(), what) {
			t.Errorf("%s moved: %v", what, err)
		}
	}
	// A change that the server rejects changes nothing.
	l.forget()
	refused := to
	refused.StorageSize, refused.Version = "1Gi", "v2"
	if err := l.Upgrade(l.ctx, refused); err == nil || !strings.Contains(err.Error(), "nothing was changed") || !strings.Contains(err.Error(), "oaas-pm") {
		t.Errorf("a volume that shrinks: %v", err)
	}
	if did := l.told("created", "changed", "deleted"); did != nil {
		t.Errorf("a refused upgrade changed %v", did)
	}
	l.runtime("theirs", "a")
	l.must(l.Install(l.ctx, options("edge", "second")))
	if err := l.Uninstall(l.ctx, "second", Removal{CRDs: true}); !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), "theirs") {
		t.Errorf("took the CRD from another installation: %v", err)
	}
	l.must(l.Uninstall(l.ctx, "second", Removal{}))
}
