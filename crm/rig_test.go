package crm

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/crm/crmtest"
	"github.com/hpcclab/oaas-go/crm/render"
	"github.com/hpcclab/oaas-go/test/cluster"
)

func TestMain(m *testing.M) {
	flag.Parse()
	var to slog.Handler = slog.DiscardHandler
	if testing.Verbose() {
		to = slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.Level(-1)})
	}
	ctrl.SetLogger(logr.FromSlogHandler(to))
	os.Exit(crmtest.Main(m))
}

// withKnative installs the definitions of Knative once in the API server that all tests share.
var withKnative struct {
	once sync.Once
	err  error
}

// controlPlane returns this API server. It has no nodes, so tests write the statuses that kubelets
// and Knative would write.
func controlPlane(t testing.TB) *crmtest.Server {
	t.Helper()
	s := crmtest.Get(t)
	withKnative.once.Do(func() { withKnative.err = defineKnative(context.Background(), s.Config) })
	if withKnative.err != nil {
		t.Fatal(withKnative.err)
	}
	return s
}

// defineKnative installs the definitions of Knative, and waits until its Services can be listed.
func defineKnative(ctx context.Context, config *rest.Config) error {
	definitions, err := cluster.KnativeDefinitions(ctx)
	if err != nil {
		return err
	}
	applier, err := cluster.NewApplier(config)
	if err != nil {
		return err
	}
	if err := applier.Apply(ctx, definitions...); err != nil {
		return err
	}
	return cluster.Until(ctx, time.Minute, "the definitions to be served", func(ctx context.Context) error {
		c, err := client.New(config, client.Options{Scheme: scheme()})
		if err != nil {
			return err
		}
		return c.List(ctx, &servingv1.ServiceList{})
	})
}

func scheme() *runtime.Scheme {
	s := runtime.NewScheme()
	if err := AddToScheme(s); err != nil {
		panic(err)
	}
	return s
}

// rig is a controller that runs in its own namespace, and a user of the cluster.
type rig struct {
	t      testing.TB
	ctx    context.Context
	config *rest.Config
	ns     string
	user   client.Client
	calls  *atomic.Int64 // requests of the controller to the API server
	grid   *gridServer
	now    func() time.Time     // the controller's clock
	cache  func(*cache.Options) // changes the options of the controller's cache, if set
}

func newRig(t testing.TB, change func(*Settings)) *rig {
	t.Helper()
	r := newUser(t, "")
	r.start(change)
	return r
}

// newRigIn returns another controller in an existing namespace.
func newRigIn(t testing.TB, ns string) *rig {
	t.Helper()
	r := newUser(t, ns)
	r.start(nil)
	return r
}

// newUser returns a rig whose controller does not run yet. It creates a namespace if ns is empty.
func newUser(t testing.TB, ns string) *rig {
	t.Helper()
	return newUserOf(t, controlPlane(t).Config, ns)
}

// newUserOf is like newUser, on another API server.
func newUserOf(t testing.TB, config *rest.Config, ns string) *rig {
	t.Helper()
	user, err := client.New(config, client.Options{Scheme: scheme()})
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{t: t, ctx: context.Background(), config: config, ns: ns, user: user, calls: &atomic.Int64{}, grid: newGridServer(t), now: time.Now}
	if ns == "" {
		made := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "crm-"}}
		r.must(user.Create(r.ctx, made))
		r.ns = made.Name
	}
	return r
}

// start runs the controller until the test ends or stop is called.
func (r *rig) start(change func(*Settings)) (stop func()) {
	r.t.Helper()
	// otherwise data grids would wait for the address of a Broker
	s := Settings{Namespace: r.ns, Profile: "full", ODGMImage: "odgm:test", NoEventing: true}
	if change != nil {
		change(&s)
	}
	counted := rest.CopyConfig(r.config)
	counted.Impersonate.UserName = r.account()
	counted.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(q *http.Request) (*http.Response, error) {
			r.calls.Add(1)
			return next.RoundTrip(q)
		})
	})
	yes, cached := true, CacheOptions(s)
	if r.cache != nil {
		r.cache(&cached)
	}
	mgr, err := ctrl.NewManager(counted, ctrl.Options{
		Scheme: scheme(), Cache: cached, Metrics: server.Options{BindAddress: "0"}, Controller: config.Controller{SkipNameValidation: &yes},
	})
	r.must(err)
	r.must(setup(mgr, s, r.grid.client(), 100*time.Millisecond, r.now))
	ctx, cancel := context.WithCancel(r.ctx)
	ended := make(chan error, 1)
	go func() { ended <- mgr.Start(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			r.t.Error("the manager ended:", err)
		}
	})
	r.t.Cleanup(stop)
	return stop
}

// account returns the controller's account, which only has the permissions in the manifests.
func (r *rig) account() string {
	r.t.Helper()
	rules, err := cluster.ReadFiles(filepath.Join("..", "manifests", "base", "environment", "crm-rbac.yaml"))
	r.must(err)
	for _, o := range rules {
		if kind := o.GetKind(); kind != "Role" && kind != "RoleBinding" {
			continue
		}
		o.SetNamespace(r.ns)
		if subjects, there, _ := unstructured.NestedSlice(o.Object, "subjects"); there {
			subjects[0].(map[string]any)["namespace"] = r.ns
			r.must(unstructured.SetNestedSlice(o.Object, subjects, "subjects"))
		}
		r.must(client.IgnoreAlreadyExists(r.user.Create(r.ctx, o)))
	}
	return "system:serviceaccount:" + r.ns + ":oaas-crm"
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(q *http.Request) (*http.Response, error) { return f(q) }

// gridServer answers /configz and /members like a data grid.
type gridServer struct {
	server  *httptest.Server
	mu      sync.Mutex
	sum     string
	refusal string
	refused string // the hash of the rejected package
	asked   int
	group   []member
	list    string // of members, as the data grid has read it
}

func newGridServer(t testing.TB) *gridServer {
	g := &gridServer{}
	g.server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.asked++
		if q.URL.Path == "/members" {
			json.NewEncoder(w).Encode(g.group) //nolint:errcheck // a test's client
			return
		}
		if q.URL.Path != "/configz" {
			http.NotFound(w, q)
			return
		}
		json.NewEncoder(w).Encode(map[string]any{"packages": []any{ //nolint:errcheck // a test's client
			map[string]any{"file": "/etc/oaas/package/package.yaml", "sha256": g.sum, "error": g.refusal, "refused_sha256": g.refused},
		}})
	}))
	t.Cleanup(g.server.Close)
	return g
}

func (g *gridServer) serves(sum, refusal string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.sum, g.refusal = sum, refusal
}

func (g *gridServer) refuses(sum string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.refused = sum
}

// requests returns the number of requests so far.
func (g *gridServer) requests() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.asked
}

func (g *gridServer) client() *gridClient {
	c := newGridClient(nil)
	_, c.port, _ = net.SplitHostPort(strings.TrimPrefix(g.server.URL, "http://"))
	return c
}

// until polls check until it succeeds. After a timeout it reports the last error.
func (r *rig) until(what string, check func() error) {
	r.t.Helper()
	var err error
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(30 * time.Millisecond) {
		if err = check(); err == nil {
			return
		}
	}
	r.t.Fatalf("%s: %v", what, err)
}

func (r *rig) get(o client.Object, name string) error {
	return r.user.Get(r.ctx, client.ObjectKey{Namespace: r.ns, Name: name}, o)
}

var errNotYet = errors.New("not yet")

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// waitDeleted waits until an object does not exist.
func (r *rig) waitDeleted(o client.Object, name string) {
	r.t.Helper()
	r.until(fmt.Sprintf("%T %s to be gone", o, name), func() error {
		if err := r.get(o, name); !apierrors.IsNotFound(err) {
			return fmt.Errorf("it is there (%v)", err)
		}
		return nil
	})
}

func (r *rig) waitExists(o client.Object, name string) {
	r.t.Helper()
	r.until(fmt.Sprintf("%T %s", o, name), func() error { return r.get(o, name) })
}

// change reads, changes and updates an object, and retries after conflicts.
func change[T client.Object](r *rig, o T, name string, f func(T)) {
	r.t.Helper()
	r.until("to change "+name, func() error {
		if err := r.get(o, name); err != nil {
			return err
		}
		f(o)
		return r.user.Update(r.ctx, o)
	})
}

func status[T client.Object](r *rig, o T, name string, f func(T)) {
	r.t.Helper()
	r.until("to write the status of "+name, func() error {
		if err := r.get(o, name); err != nil {
			return err
		}
		f(o)
		return r.user.Status().Update(r.ctx, o)
	})
}

// waitCondition waits until a condition has the given status and reason, and the words in its
// message.
func (r *rig) waitCondition(name, kind string, want metav1.ConditionStatus, reason string, words ...string) *classruntime.ClassRuntime {
	r.t.Helper()
	cr := &classruntime.ClassRuntime{}
	r.until(fmt.Sprintf("%s to be %s=%s (%s)", name, kind, want, reason), func() error {
		if err := r.get(cr, name); err != nil {
			return err
		}
		c := meta.FindStatusCondition(cr.Status.Conditions, kind)
		if c == nil || c.Status != want || c.Reason != reason || c.ObservedGeneration != cr.Generation {
			return fmt.Errorf("status is %s", text(cr.Status))
		}
		for _, w := range words {
			if !strings.Contains(c.Message, w) {
				return fmt.Errorf("message %q lacks %q", c.Message, w)
			}
		}
		return nil
	})
	return cr
}

func text(value any) string {
	t, err := json.Marshal(value)
	if err != nil {
		return err.Error()
	}
	return string(t)
}

// knative acts as Knative for a Service. created is its latest revision, and ready the latest one
// that is ready.
func (r *rig) knative(name, created, ready string, traffic map[string]int64, conditions ...apis.Condition) {
	r.t.Helper()
	status(r, &servingv1.Service{}, name, func(s *servingv1.Service) {
		s.Status.ObservedGeneration = s.Generation
		s.Status.LatestCreatedRevisionName, s.Status.LatestReadyRevisionName = created, ready
		s.Status.Traffic = nil
		for revision, percent := range traffic {
			s.Status.Traffic = append(s.Status.Traffic, servingv1.TrafficTarget{RevisionName: revision, Percent: &percent})
		}
		s.Status.Conditions = duckv1.Conditions(conditions)
	})
}

var (
	knReady        = apis.Condition{Type: apis.ConditionReady, Status: corev1.ConditionTrue}
	knRoutes       = apis.Condition{Type: servingv1.ServiceConditionRoutesReady, Status: corev1.ConditionTrue}
	knConfig       = apis.Condition{Type: servingv1.ServiceConditionConfigurationsReady, Status: corev1.ConditionTrue}
	knConfigFailed = apis.Condition{
		Type: servingv1.ServiceConditionConfigurationsReady, Status: corev1.ConditionFalse, Reason: "RevisionFailed",
		Message: `Revision "shop-cart-00002" failed with message: Unable to fetch image "no/such".`,
	}
	knNotReady = apis.Condition{Type: apis.ConditionReady, Status: corev1.ConditionFalse, Reason: "RevisionFailed"}
)

// resolveBinding acts as Knative Eventing and reports that the Broker of a binding was found.
func (r *rig) resolveBinding(name string) {
	r.t.Helper()
	b := untypedKind(render.SinkBindingKind).newObject().(*unstructured.Unstructured)
	r.waitExists(b, name)
	status(r, b, name, func(b *unstructured.Unstructured) {
		b.Object["status"] = map[string]any{"sinkUri": "http://broker", "conditions": []any{map[string]any{"type": "SinkProvided", "status": "True"}}}
	})
}

// runGridPod acts as the kubelet and the controllers for a data grid, and reports that its pod
// runs.
func (r *rig) runGridPod(name string) {
	r.t.Helper()
	set := &appsv1.StatefulSet{}
	r.waitExists(set, name)
	pod := &corev1.Pod{Spec: set.Spec.Template.Spec, ObjectMeta: metav1.ObjectMeta{
		Namespace: r.ns, Name: name + "-0", Labels: set.Spec.Template.Labels, Annotations: set.Spec.Template.Annotations,
	}}
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "data"})
	if err := r.user.Create(r.ctx, pod); err != nil && !apierrors.IsAlreadyExists(err) {
		r.t.Fatal(err)
	}
	r.podStatus(name+"-0", func(s *corev1.PodStatus) {
		s.Phase, s.PodIP = corev1.PodRunning, "127.0.0.1"
		s.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	})
	status(r, set, name, func(s *appsv1.StatefulSet) {
		s.Status = appsv1.StatefulSetStatus{ObservedGeneration: s.Generation, Replicas: 1, ReadyReplicas: 1, AvailableReplicas: 1, UpdatedReplicas: 1,
			CurrentRevision: "1", UpdateRevision: "1"}
	})
}

func (r *rig) podStatus(name string, f func(*corev1.PodStatus)) {
	r.t.Helper()
	status(r, &corev1.Pod{}, name, func(p *corev1.Pod) { f(&p.Status) })
}

// servePackage makes the data grid serve the current package of the ConfigMap, and returns the hash
// of the package.
func (r *rig) servePackage(name string) string {
	r.t.Helper()
	m := &corev1.ConfigMap{}
	r.waitExists(m, name)
	r.grid.serves(hashOf(m.Data["package.yaml"]), "")
	return m.Data["package.yaml"]
}

// shop is the package of most tests, with one class and one function.
const shop = `{"name":"shop","version":"1","classes":[{"key":"Cart","state_spec":{"consistency_model":"NONE","persistent":true,"serialization_format":""},
"function_bindings":[{"name":"add","function_key":"cart"}]}],
"functions":[{"key":"cart","config":{"GREETING":"hello"},"provision_config":{"container_image":"reg/cart@sha256:1","max_concurrency":0,"need_http2":false}}]}`

func runtimeOf(name, document string) *classruntime.ClassRuntime {
	cr := &classruntime.ClassRuntime{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: classruntime.Spec{PackageClassKey: "shop.Cart", PackageVersion: "1"}}
	if document != "" {
		cr.Spec.Package = &runtime.RawExtension{Raw: []byte(document)}
	}
	return cr
}

func (r *rig) create(cr *classruntime.ClassRuntime) {
	r.t.Helper()
	cr.Namespace = r.ns
	r.must(r.user.Create(r.ctx, cr))
}

// deploy replaces the package of a ClassRuntime.
func (r *rig) deploy(name, version, document string) {
	r.t.Helper()
	change(r, &classruntime.ClassRuntime{}, name, func(cr *classruntime.ClassRuntime) {
		cr.Spec.PackageVersion, cr.Spec.Package = version, &runtime.RawExtension{Raw: []byte(document)}
	})
}

// startShop creates a ClassRuntime with the package shop and waits until it runs.
func (r *rig) startShop() { r.startPackage(shop) }

func (r *rig) startPackage(document string) {
	r.t.Helper()
	r.create(runtimeOf("shop", document))
	r.waitExists(&servingv1.Service{}, "shop-cart")
	r.knative("shop-cart", "shop-cart-00001", "shop-cart-00001", map[string]int64{"shop-cart-00001": 100}, knReady, knRoutes, knConfig)
	r.runGridPod("shop-odgm")
	r.until("the package to have the revision", func() error {
		if doc := r.servePackage("shop-odgm"); !strings.Contains(doc, "shop-cart-00001") {
			return errors.New(doc)
		}
		return nil
	})
	r.waitCondition("shop", classruntime.Progressing, metav1.ConditionFalse, classruntime.ReasonSettled)
}
