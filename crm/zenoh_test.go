package crm

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/hpcclab/oaas-go/api/bridge"
	"github.com/hpcclab/oaas-go/test/authority"
	"github.com/hpcclab/oaas-go/test/cluster"
)

// routerReport is what the router of a test says about its rules.
type routerReport struct {
	mu     sync.Mutex
	report *rulesReport
}

func (r *routerReport) set(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report = &rulesReport{}
	if err := json.Unmarshal([]byte(text), r.report); err != nil {
		panic(err)
	}
}

func (r *routerReport) get(context.Context) (*rulesReport, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.report == nil {
		return nil, errors.New("away")
	}
	return r.report, nil
}

// startZenoh runs the controller of sources and sinks with the rights that the manifests give it.
func (r *rig) startZenoh() *routerReport {
	r.t.Helper()
	limited := rest.CopyConfig(r.config)
	limited.Impersonate.UserName = r.account()
	yes, s := true, Settings{Namespace: r.ns, NoODGM: true}
	mgr, err := ctrl.NewManager(limited, ctrl.Options{
		Scheme: scheme(), Cache: CacheOptions(s), Metrics: server.Options{BindAddress: "0"}, Controller: config.Controller{SkipNameValidation: &yes},
	})
	r.must(err)
	report := &routerReport{}
	r.must(setupZenoh(mgr, s, "router:test", report.get))
	ctx, cancel := context.WithCancel(r.ctx)
	ended := make(chan error, 1)
	go func() { ended <- mgr.Start(ctx) }()
	r.t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			r.t.Error("the manager ended:", err)
		}
	})
	return report
}

// ready waits until the condition Ready has a status and a reason.
func (r *rig) ready(o client.Object, conditions func() []metav1.Condition, want string) {
	r.t.Helper()
	got := ""
	for end := time.Now().Add(time.Minute); got != want; time.Sleep(20 * time.Millisecond) {
		r.must(r.user.Get(r.ctx, client.ObjectKeyFromObject(o), o))
		if c := meta.FindStatusCondition(conditions(), bridge.Ready); c != nil {
			got = string(c.Status) + " " + c.Reason
		}
		if time.Now().After(end) {
			r.t.Fatalf("%s is %s, want %s: %+v", o.GetName(), got, want, conditions())
		}
	}
}

// TestZenohSourceAndSink turns both resources into rules of a router, and reports their state.
func TestZenohSourceAndSink(t *testing.T) {
	r := newUser(t, "")
	report := r.startZenoh()
	retry := int32(3)
	source := &bridge.ZenohSource{ObjectMeta: metav1.ObjectMeta{Name: "hot", Namespace: r.ns}, Spec: bridge.ZenohSourceSpec{
		Key: "factory/{m}/t", When: "value > 80", Subject: "{m}",
		Sink:                bridge.Destination{Ref: &bridge.Reference{APIVersion: "eventing.knative.dev/v1", Kind: "Broker", Name: "default"}},
		CloudEventOverrides: &bridge.CloudEventOverrides{Extensions: map[string]string{"tenant": "a"}},
		Delivery:            &bridge.Delivery{Retry: &retry, DeadLetterSink: &bridge.Destination{Ref: &bridge.Reference{APIVersion: "v1", Kind: "Service", Name: "dead"}, URI: "/letters"}},
	}}
	r.must(r.user.Create(r.ctx, source))
	r.ready(source, func() []metav1.Condition { return source.Status.Conditions }, "False NoAddress")

	broker := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "eventing.knative.dev/v1", "kind": "Broker", "metadata": map[string]any{"name": "default", "namespace": r.ns}, "spec": map[string]any{},
	}}
	r.must(r.user.Create(r.ctx, broker))
	r.must(unstructured.SetNestedField(broker.Object, "http://broker-ingress/ns/default", "status", "address", "url"))
	r.must(r.user.Status().Update(r.ctx, broker))
	r.ready(source, func() []metav1.Condition { return source.Status.Conditions }, "Unknown Starting")
	if source.Status.SinkURI != "http://broker-ingress/ns/default" {
		t.Errorf("the sink is %s", source.Status.SinkURI)
	}

	sink := &bridge.ZenohSink{ObjectMeta: metav1.ObjectMeta{Name: "alarms", Namespace: r.ns}, Spec: bridge.ZenohSinkSpec{Publish: "alarms/{event.subject}"}}
	r.must(r.user.Create(r.ctx, sink))
	report.set(`{"rules":[{"name":"source-hot","state":"ok"}],"problems":{"/etc/oaas/rules/sink-alarms.yaml":"broken"}}`)
	r.ready(source, func() []metav1.Condition { return source.Status.Conditions }, "True Running")
	r.ready(sink, func() []metav1.Condition { return sink.Status.Conditions }, "False InvalidRule")

	var files corev1.ConfigMap
	at := client.ObjectKey{Namespace: r.ns, Name: rulesName}
	r.must(r.user.Get(r.ctx, at, &files))
	for file, want := range map[string]string{
		"source-hot.yaml": `{"rules":[{"delivery":{"deadLetterSink":"http://dead.` + r.ns + `.svc.cluster.local/letters","retry":3},"from":{"key":"factory/{m}/t"},"name":"source-hot",` +
			`"to":{"extensions":{"tenant":"a"},"sink":"http://broker-ingress/ns/default","subject":"{m}"},"when":"value > 80"}]}`,
		"sink-alarms.yaml": `{"rules":[{"from":{"event":{}},"name":"sink-alarms","to":{"publish":"alarms/{event.subject}"}}]}`,
	} {
		var value any
		r.must(json.Unmarshal([]byte(files.Data[file]), &value))
		var out strings.Builder
		encoder := json.NewEncoder(&out)
		encoder.SetEscapeHTML(false)
		r.must(encoder.Encode(value))
		if strings.TrimSpace(out.String()) != want {
			t.Errorf("%s is %s, want %s", file, out.String(), want)
		}
	}
	var router appsv1.StatefulSet
	r.must(r.user.Get(r.ctx, at, &router))
	if got := router.Spec.VolumeClaimTemplates[0].Labels["app.kubernetes.io/part-of"]; got != "oaas" {
		t.Errorf("the volume is part of %q, so that oaas uninstall --purge leaves it", got)
	}
	if len(router.OwnerReferences) != 2 || router.Spec.Template.Spec.Containers[0].Image != "router:test" {
		t.Errorf("the router is %+v", router)
	}

	// The address of a sink can change, and one that goes keeps its last address.
	r.must(r.user.Get(r.ctx, client.ObjectKeyFromObject(broker), broker))
	r.must(unstructured.SetNestedField(broker.Object, "http://moved/ns/default", "status", "address", "url"))
	r.must(r.user.Status().Update(r.ctx, broker))
	r.must(r.user.Get(r.ctx, client.ObjectKeyFromObject(source), source))
	source.Spec.When = "value > 90"
	r.must(r.user.Update(r.ctx, source))
	for end := time.Now().Add(time.Minute); source.Status.SinkURI != "http://moved/ns/default"; time.Sleep(20 * time.Millisecond) {
		r.must(r.user.Get(r.ctx, client.ObjectKeyFromObject(source), source))
		if time.Now().After(end) {
			t.Fatalf("the sink is still %s", source.Status.SinkURI)
		}
	}

	// A change of the rules is told to the pod, so that its kubelet reads them at once.
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: rulesName + "-0"}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "i"}}}}
	r.must(r.user.Create(r.ctx, pod))
	for sum, end := "", time.Now().Add(time.Minute); sum == ""; time.Sleep(20 * time.Millisecond) {
		r.must(r.user.Get(r.ctx, client.ObjectKeyFromObject(pod), pod))
		if sum = pod.Annotations[rulesHashKey]; sum == "" && time.Now().After(end) {
			t.Fatal("the pod is not told about its rules")
		}
	}

	// Knative reads them as its own kinds.
	text, err := json.Marshal(source)
	r.must(err)
	var asSource duckv1.Source
	r.must(json.Unmarshal(text, &asSource))
	text, err = json.Marshal(sink)
	r.must(err)
	var asAddressable duckv1.AddressableType
	r.must(json.Unmarshal(text, &asAddressable))
	if asSource.Spec.Sink.Ref.Kind != "Broker" || asSource.Spec.CloudEventOverrides.Extensions["tenant"] != "a" || asSource.Status.SinkURI.Host != "moved" ||
		asAddressable.Status.Address.URL.String() != "http://oaas-rules."+r.ns+".svc.cluster.local/rules/sink-alarms" {
		t.Errorf("Knative reads %+v and %+v", asSource, asAddressable)
	}

	for _, bad := range []client.Object{
		&bridge.ZenohSink{ObjectMeta: metav1.ObjectMeta{Name: "two", Namespace: r.ns}, Spec: bridge.ZenohSinkSpec{Publish: "a", Call: "b/c"}},
		&bridge.ZenohSink{ObjectMeta: metav1.ObjectMeta{Name: "a.b", Namespace: r.ns}, Spec: bridge.ZenohSinkSpec{Publish: "a"}},
		&bridge.ZenohSource{ObjectMeta: metav1.ObjectMeta{Name: "none", Namespace: r.ns}, Spec: bridge.ZenohSourceSpec{Key: "a"}},
	} {
		if err := r.user.Create(r.ctx, bad); err == nil {
			t.Errorf("%s was accepted", bad.GetName())
		}
	}
}

// noObjects is a cluster that has nothing but what it is asked for, as long as it is set.
type noObjects struct {
	client.Reader
	url, authority string
}

func (c *noObjects) Get(_ context.Context, _ client.ObjectKey, o client.Object, _ ...client.GetOption) error {
	if c.url == "" {
		return errors.New("not found")
	}
	address := map[string]any{"url": c.url, "CACerts": "CA of " + c.url + c.authority}
	return unstructured.SetNestedMap(o.(*unstructured.Unstructured).Object, address, "status", "address")
}

// While a sink has no address, its last one is used, also for events that were given up.
func TestZenohAddresses(t *testing.T) {
	broker := &bridge.Destination{Ref: &bridge.Reference{APIVersion: "eventing.knative.dev/v1", Kind: "Broker", Name: "dead"}}
	s := &bridge.ZenohSource{ObjectMeta: metav1.ObjectMeta{Name: "a"}, Spec: bridge.ZenohSourceSpec{
		Key: "a", Sink: bridge.Destination{URI: "http://one"}, Delivery: &bridge.Delivery{DeadLetterSink: broker},
	}}
	pem := "\n" + string(authority.New(t).PEM)
	server := &noObjects{authority: pem}
	r := &zenohReconciler{server: server}
	trusted := "" // by the router
	plan := func(fails bool, wants ...string) {
		t.Helper()
		plan := &rulesPlan{files: map[string]string{}}
		if err := r.planSource(t.Context(), plan, s); (err != nil) != fails {
			t.Errorf("the error is %v", err)
		}
		file := plan.files["source-a.yaml"]
		for _, want := range wants {
			if !strings.Contains(file, want) {
				t.Errorf("the rule lacks %s: %s", want, file)
			}
		}
		if len(wants) == 0 && file != "" {
			t.Errorf("there is a rule: %s", file)
		}
		for _, o := range plan.objects(&Settings{ODGMStorage: "1Gi"}, "", nil) {
			if router, ok := o.(*appsv1.StatefulSet); ok {
				env := router.Spec.Template.Spec.Containers[0].Env
				trusted = env[len(env)-1].Value
			}
		}
	}
	plan(true)
	server.url = "http://dead"
	plan(false, `"sink": "http://one"`, `"deadLetterSink": "http://dead"`)
	server.url = ""
	s.Spec.Sink.URI = "http://two"
	plan(true, `"sink": "http://two"`, `"deadLetterSink": "http://dead"`)
	s.Spec.Sink = *broker
	plan(true, `"sink": "http://two"`, `"deadLetterSink": "http://dead"`)
	if trusted != "CA of http://dead"+pem {
		t.Errorf("the router trusts %q for the last address", trusted)
	}
	server.url, s.Spec.Delivery = "http://three", nil
	if plan(false, `"sink": "http://three"`); s.Status.DeadLetterSinkURI != "" {
		t.Errorf("the status is %+v", s.Status)
	}
	s.Spec.Delivery, s.Spec.Sink = &bridge.Delivery{DeadLetterSink: broker}, bridge.Destination{URI: "https://four", CACerts: "A" + pem}
	if plan(false, `"sink": "https://four"`); trusted != "A"+pem+"\nCA of http://three"+pem {
		t.Errorf("the router trusts %q", trusted)
	}
	// The router does not start without a certificate in K_CA_CERTS, which would stop all rules.
	s.Spec.Delivery, s.Spec.Sink = nil, bridge.Destination{URI: "https://five", CACerts: "ca.pem"}
	if plan(true, `"sink": "https://four"`); trusted != "A"+pem {
		t.Errorf("the router trusts %q", trusted)
	}
	server.authority, s.Spec.Sink = "", *broker
	plan(true, `"sink": "https://four"`)
	r.settings = Settings{Namespace: "oaas"}
	if got := r.address("a").URL; got != "http://oaas-rules.oaas.svc.cluster.local/rules/a" {
		t.Errorf("events go to %s", got)
	}
	r.settings.PlatformAuthority = "P"
	if got := *r.address("a"); got != (bridge.Address{URL: "https://oaas-rules.oaas.svc.cluster.local:80/rules/a", CACerts: "P"}) {
		t.Errorf("with TLS, events go to %+v", got)
	}
}

// TestZenohExample creates the resources that docs/rules.md shows.
func TestZenohExample(t *testing.T) {
	r := newUser(t, "")
	page, err := os.ReadFile(filepath.Join("..", "docs", "rules.md"))
	r.must(err)
	_, rest, _ := strings.Cut(string(page), "```yaml\napiVersion: oaas.io")
	example, _, found := strings.Cut("apiVersion: oaas.io"+rest, "```")
	if !found {
		t.Fatal("the page has no example")
	}
	file := filepath.Join(t.TempDir(), "example.yaml")
	r.must(os.WriteFile(file, []byte(example), 0o600))
	objects, err := cluster.ReadFiles(file)
	r.must(err)
	if len(objects) != 3 {
		t.Errorf("the example has %d objects", len(objects))
	}
	for _, o := range objects {
		o.SetNamespace(r.ns)
		r.must(r.user.Create(r.ctx, o, client.FieldValidation("Strict")))
	}
}
