package helm

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/fake"

	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/manifests"
)

// cluster is the cluster in which the chart looks up objects.
type cluster struct{ dynamic.Interface }

// GetClientFor implements engine.ClientProvider.
func (c cluster) GetClientFor(apiVersion, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	of, err := schema.ParseGroupVersion(apiVersion)
	return c.Resource(of.WithResource(strings.ToLower(kind) + "s")), true, err
}

// render returns the objects of the chart by kind/name, as rendered in a cluster with these objects.
func render(t *testing.T, values map[string]any, there ...runtime.Object) map[string]map[string]any {
	t.Helper()
	c, err := loader.Load("../../manifests/helm/oaas")
	if err != nil {
		t.Fatal(err)
	}
	release := chartutil.ReleaseOptions{Name: "oaas", Namespace: "shop", Revision: 1, IsInstall: true}
	all, err := chartutil.ToRenderValues(c, values, release, chartutil.DefaultCapabilities)
	if err != nil {
		t.Fatal(err)
	}
	files, err := engine.RenderWithClientProvider(c, all, cluster{fake.NewSimpleDynamicClient(runtime.NewScheme(), there...)})
	if err != nil {
		t.Fatal(err)
	}
	objects := map[string]map[string]any{}
	for name, text := range files {
		if strings.HasSuffix(name, ".yaml") {
			read(t, name, text, objects)
		}
	}
	for _, crd := range c.CRDObjects() {
		read(t, crd.Name, string(crd.File.Data), objects)
	}
	return objects
}

func read(t *testing.T, name, text string, into map[string]map[string]any) {
	t.Helper()
	decoder := yaml.NewYAMLOrJSONDecoder(strings.NewReader(text), 4096)
	for {
		var raw map[string]any
		err := decoder.Decode(&raw)
		if err == io.EOF {
			return
		}
		if err != nil {
			t.Fatalf("%s: %v\n%s", name, err, text)
		}
		if raw != nil {
			o := &unstructured.Unstructured{Object: raw}
			into[o.GetKind()+"/"+o.GetName()] = raw
		}
	}
}

// Chart and package manifests make the same objects, for each overlay and each value.
func TestSameObjects(t *testing.T) {
	for _, c := range []struct {
		name   string
		values string
		change func(*manifests.Options)
	}{
		{"small", ``, func(*manifests.Options) {}},
		{"ha", `overlay: ha`, func(o *manifests.Options) { o.Overlay, o.EtcdTLS = "ha", true }},
		{"ha without secrets", "overlay: ha\nsecrets: {create: false}", func(o *manifests.Options) { o.Overlay = "ha" }},
		{"edge", "overlay: edge\npm: {protect: true}\ncrm: {service: {nodePort: 30088}}", func(o *manifests.Options) { o.Overlay, o.CRMPort = "edge", 30088 }},
		{"values", `
image: {prefix: "r.example/a", version: v9}
registry: {host: "registry.oaas.test"}
pm: {protect: true, service: {nodePort: 30500}, storage: {size: 50Gi, className: fast}}
crm: {replicaCount: 3, config: {broker: events, packageManager: "http://packages.example", moduleHosts: "a:81,b"}}
gateway: {replicas: 4, service: {nodePort: 30280}, ingress: {host: a.example, className: contour}, tlsSecret: entrance, mqtt: {tlsSecret: devices}}
prometheus: {operator: {enabled: true}}`, func(o *manifests.Options) {
			o.ImagePrefix, o.Version, o.RegistryHost, o.RegistryPort, o.StorageSize, o.StorageClass = "r.example/a", "v9", "registry.oaas.test", 30500, "50Gi", "fast"
			o.Replicas, o.Broker, o.GatewayPort, o.IngressHost, o.IngressClass, o.MQTTTLS = map[string]int{"crm": 3, "gateway": 4}, "events", 30280, "a.example", "contour", "devices"
			o.GatewayTLS = "entrance"
			o.Monitoring, o.ProtectPM, o.PackageManager, o.ModuleHosts = true, true, "http://packages.example", "a:81,b"
		}},
		{"ha, protected", "overlay: ha\npm: {protect: true}", func(o *manifests.Options) { o.Overlay, o.ProtectPM, o.EtcdTLS = "ha", true, true }},
		{"ha, with credentials", "overlay: ha\nprotected: true", func(o *manifests.Options) { o.Overlay, o.Protected, o.EtcdTLS = "ha", true, true }},
		{"none", "gateway: {replicas: 0}", func(o *manifests.Options) { o.Replicas = map[string]int{"gateway": 0} }},
		{"etcd", "overlay: ha\npm: {storage: {className: fast}, config: {storage: {etcd: {endpoints: \"http://a:2379,http://b:2379\"}}}}", func(o *manifests.Options) {
			o.Overlay, o.Etcd, o.StorageClass = "ha", "http://a:2379,http://b:2379", "fast"
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			values, err := chartutil.ReadValues([]byte(c.values + "\nnamespace: {create: true}\n"))
			if err != nil {
				t.Fatal(err)
			}
			o := manifests.Options{Overlay: "small", Namespace: "shop", ImagePrefix: "registry.oaas.test/oaas", Version: "0.0.0-devel", Broker: "default"}
			c.change(&o)
			objects, err := manifests.Render(o)
			if err != nil {
				t.Fatal(err)
			}
			chart := render(t, values)
			if !strings.Contains(c.values, "create: false") {
				wantSecret(t, chart, manifests.ChainSecret, manifests.ChainSecretKey)
			}
			if o.EtcdTLS {
				wantSecret(t, chart, manifests.EtcdSecret, parts.ServerKeyEntry)
			}
			if o.ProtectPM {
				wantSecret(t, chart, manifests.TokenSecret, manifests.TokenSecretKey)
			}
			if o.Protected {
				wantSecret(t, chart, manifests.AccessSecret, manifests.AccessKey)
			}
			for _, want := range objects {
				name := want.Kind() + "/" + want.Name()
				if got := normal(chart[name]); !reflect.DeepEqual(got, normal(want)) {
					t.Errorf("%s differs:\nchart:     %v\nrendering: %v", name, got, normal(want))
				}
				delete(chart, name)
			}
			if len(chart) > 0 {
				t.Errorf("only the chart has %v", slices.Sorted(maps.Keys(chart)))
			}
		})
	}
}

// TestSecretsAreKept checks that an upgrade does not change the Secrets.
func TestSecretsAreKept(t *testing.T) {
	var there []runtime.Object
	keys := map[string]string{manifests.ChainSecret: manifests.ChainSecretKey, manifests.TokenSecret: manifests.TokenSecretKey}
	for name, key := range keys {
		o := &unstructured.Unstructured{Object: map[string]any{"data": map[string]any{key: "a2VwdA=="}}}
		o.SetGroupVersionKind(schema.GroupVersionKind{Version: "v1", Kind: "Secret"})
		o.SetNamespace("shop")
		o.SetName(name)
		there = append(there, o)
	}
	chart := render(t, map[string]any{"pm": map[string]any{"protect": true}}, there...)
	for name, key := range keys {
		if text, _, _ := unstructured.NestedString(chart["Secret/"+name], "data", key); text != "a2VwdA==" {
			t.Errorf("Secret %s has %q", name, text)
		}
	}
}

// TestManagerKey checks that Class Runtime Managers of a new release recognize the Package Manager
// by its key, and those of an earlier one after a second upgrade, when it has the key.
func TestManagerKey(t *testing.T) {
	values := map[string]any{"protected": true}
	entry := func(chart map[string]map[string]any, name string) string {
		t.Helper()
		text, _, _ := unstructured.NestedString(chart["Secret/"+manifests.AccessSecret], "data", name)
		decoded, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		return string(decoded)
	}
	there := func(data map[string]any) *unstructured.Unstructured {
		o := &unstructured.Unstructured{Object: map[string]any{"data": data}}
		o.SetGroupVersionKind(schema.GroupVersionKind{Version: "v1", Kind: "Secret"})
		o.SetNamespace("shop")
		o.SetName(manifests.AccessSecret)
		return o
	}
	created := render(t, values)
	before := there(map[string]any{manifests.AccessKey: "a2VwdA==", manifests.FirstToken: "a2VwdA=="})
	first := render(t, values, before)
	if key, certificate := entry(first, manifests.ManagerKey), entry(first, manifests.ManagerCertificate); key == "" || certificate != "" {
		t.Errorf("the first upgrade makes the key %q and the certificate %q", key, certificate)
	}
	data, _, _ := unstructured.NestedMap(first["Secret/"+manifests.AccessSecret], "data")
	second := render(t, values, there(data))
	data, _, _ = unstructured.NestedMap(second["Secret/"+manifests.AccessSecret], "data")
	third := render(t, values, there(data))
	for _, name := range []string{manifests.ManagerKey, manifests.ManagerCertificate} {
		if entry(third, name) != entry(second, name) {
			t.Errorf("entry %s changes", name)
		}
	}
	if entry(second, manifests.ManagerKey) != entry(first, manifests.ManagerKey) {
		t.Error("the second upgrade makes another key")
	}
	for _, chart := range []map[string]map[string]any{created, second} {
		if _, err := tls.X509KeyPair([]byte(entry(chart, manifests.ManagerCertificate)), []byte(entry(chart, manifests.ManagerKey))); err != nil {
			t.Error(err)
		}
		if _, err := parts.ParseManagerKey(entry(chart, manifests.ManagerKey)); err != nil {
			t.Error(err)
		}
	}
}

// TestEtcdTLS checks that the etcd of a new installation speaks TLS, with certificates that stay, and
// that another one stays as it is.
func TestEtcdTLS(t *testing.T) {
	values := map[string]any{"overlay": "ha"}
	endpoint := func(chart map[string]map[string]any) string {
		for _, part := range strings.Fields(fmt.Sprint(chart["Deployment/oaas-pm"])) {
			if _, at, found := strings.Cut(part, "://oaas-etcd"); found {
				return strings.TrimSuffix(part, "://oaas-etcd"+at)
			}
		}
		return ""
	}
	first := render(t, values)
	data, _, _ := unstructured.NestedStringMap(first["Secret/"+manifests.EtcdSecret], "data")
	entries := map[string]string{}
	for name, text := range data {
		decoded, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		entries[name] = string(decoded)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(entries[parts.AuthorityEntry]))
	for _, c := range []struct {
		entry, key string
		names      []string
		use        x509.ExtKeyUsage
	}{
		{parts.ServerEntry, parts.ServerKeyEntry, []string{"oaas-etcd", "oaas-etcd-2.oaas-etcd-peers", "localhost"}, x509.ExtKeyUsageServerAuth},
		{parts.ClientEntry, parts.ClientKeyEntry, []string{""}, x509.ExtKeyUsageClientAuth},
	} {
		pair, err := tls.X509KeyPair([]byte(entries[c.entry]), []byte(entries[c.key]))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range c.names {
			if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: pool, DNSName: name, KeyUsages: []x509.ExtKeyUsage{c.use}}); err != nil {
				t.Errorf("%s for %q: %v", c.entry, name, err)
			}
		}
		if c.entry == parts.ClientEntry && len(pair.Leaf.DNSNames) > 0 {
			t.Errorf("etcd would look for a client at %q", pair.Leaf.DNSNames)
		}
	}
	if len(data) != 5 || endpoint(first) != "value:https" {
		t.Errorf("a new installation has %d entries and %s", len(data), endpoint(first))
	}

	object := func(kind, name string, labels map[string]string) *unstructured.Unstructured {
		o := &unstructured.Unstructured{Object: map[string]any{}}
		version := schema.GroupVersion{Version: "v1"}
		if kind == "StatefulSet" {
			version.Group = "apps"
		}
		o.SetGroupVersionKind(version.WithKind(kind))
		o.SetNamespace("shop")
		o.SetName(name)
		o.SetLabels(labels)
		return o
	}
	encrypted := map[string]string{manifests.TLSLabel: "true"}
	secret := &unstructured.Unstructured{Object: first["Secret/"+manifests.EtcdSecret]}
	second := render(t, values, secret, object("StatefulSet", "oaas-etcd", encrypted))
	if again, _, _ := unstructured.NestedStringMap(second["Secret/"+manifests.EtcdSecret], "data"); !maps.Equal(again, data) || endpoint(second) != "value:https" {
		t.Errorf("an upgrade makes %d other entries, %s", len(again), endpoint(second))
	}
	for _, c := range []struct {
		there runtime.Object
		want  string
	}{
		{object("StatefulSet", "oaas-etcd", map[string]string{"a": "b"}), "value:http"},
		{object("StatefulSet", "oaas-etcd", nil), "value:http"},
		{object("PersistentVolumeClaim", "data-oaas-etcd-0", nil), "value:http"},
		{object("PersistentVolumeClaim", "data-oaas-etcd-0", encrypted), "value:https"},
	} {
		chart := render(t, values, c.there)
		if _, has := chart["Secret/"+manifests.EtcdSecret]; endpoint(chart) != c.want || has != (c.want == "value:https") {
			t.Errorf("with %v: %s, certificates: %v", c.there, endpoint(chart), has)
		}
	}
}

// TestExistingSecrets checks that the chart can be rendered without access to a cluster: it then
// takes the Secrets that exist there, and each rendering is the same.
func TestExistingSecrets(t *testing.T) {
	values := map[string]any{"pm": map[string]any{"protect": true}, "secrets": map[string]any{"create": false}}
	chart := render(t, values)
	for name := range chart {
		if strings.HasPrefix(name, "Secret/") {
			t.Errorf("the chart has %s", name)
		}
	}
	if !reflect.DeepEqual(chart, render(t, values)) {
		t.Error("the second rendering differs")
	}
}

// wantSecret removes a Secret from the objects of the chart. It checks that the Secret has a random
// value and that Helm keeps it when the release is upgraded or deleted.
func wantSecret(t *testing.T, chart map[string]map[string]any, name, key string) {
	t.Helper()
	o := unstructured.Unstructured{Object: chart["Secret/"+name]}
	delete(chart, "Secret/"+name)
	if text, _, _ := unstructured.NestedString(o.Object, "data", key); len(text) < 43 || o.GetAnnotations()["helm.sh/resource-policy"] != "keep" {
		t.Errorf("Secret %s: %v", name, o.Object)
	}
}

// normal returns an object without the fields that may differ: the manager's label and Helm's
// resource policy.
func normal(o map[string]any) any {
	if o == nil {
		return nil
	}
	u := (&unstructured.Unstructured{Object: o}).DeepCopy()
	unstructured.RemoveNestedField(u.Object, "metadata", "labels", manifests.ManagedByLabel)
	if a := u.GetAnnotations(); a["helm.sh/resource-policy"] != "" {
		delete(a, "helm.sh/resource-policy")
		u.SetAnnotations(a)
		if len(a) == 0 {
			u.SetAnnotations(nil)
		}
	}
	return plain(u.Object)
}

// plain converts numbers to text, because YAML and JSON decode them into different types, and sorts
// lists, such as environment variables, by name.
func plain(v any) any {
	switch v := v.(type) {
	case map[string]any:
		out := map[string]any{}
		for key, one := range v {
			out[key] = plain(one)
		}
		return out
	case []any:
		var out []any
		for _, one := range v {
			out = append(out, plain(one))
		}
		slices.SortStableFunc(out, func(a, b any) int { return strings.Compare(nameOf(a), nameOf(b)) })
		return out
	}
	return fmt.Sprint(v)
}

func nameOf(v any) string {
	m, _ := v.(map[string]any)
	text, _ := m["name"].(string)
	return text
}
