package render

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	"knative.dev/serving/pkg/apis/config"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	"sigs.k8s.io/yaml"

	eventingv1beta2 "knative.dev/eventing/pkg/apis/eventing/v1beta2"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/opackage"
)

var rewrite = flag.Bool("rewrite", false, "write what is rendered to testdata")

// store is a package with two classes. The deployed class has triggers, subscriptions and functions
// of all kinds.
const store = `{"name":"store","version":"2","classes":[
{"key":"Cart","sink":"default","state_spec":{"consistency_model":"NONE","persistent":true,"serialization_format":""},
 "function_bindings":[{"name":"add","function_key":"cart"},{"name":"tax","function_key":"tax"},{"name":"sum","function_key":"sum"},{"name":"ai","function_key":"ai"}],
 "triggers":[{"name":"sold","on":"entry.updated","target":{"class":"Stock","method":"take","object":"all"}}],
 "subscriptions":[{"type":"order.paid","source":"/pay","method":"add"}]},
{"key":"Stock","function_bindings":[{"name":"take","function_key":"stock"}]}],
"functions":[
{"key":"cart","runtime":"go","source":"cart","config":{"GREETING":"hello"},"secrets":{"DB_PASSWORD":"db/password"},"scaling":{"autoscaling.knative.dev/target":"50"},
 "provision_config":{"container_image":"reg/cart@sha256:1","max_concurrency":8,"need_http2":false,"cpu_request":"250m","memory_limit":"64Mi","min_scale":1,"max_scale":5}},
{"key":"tax","provision_config":{"container_image":"reg/tax","max_concurrency":0,"need_http2":true,"port":9000}},
{"key":"sum","config":{"UNIT":"each"},"provision_config":{"wasm_module_url":"/api/v1/artifacts/5ec1","max_concurrency":0,"need_http2":false,"memory_request":"96Mi","memory_limit":"128Mi"}},
{"key":"ai","url":"https://ai.example.com/run"},
{"key":"stock","provision_config":{"container_image":"reg/stock","max_concurrency":0,"need_http2":false}}]}`

func classRuntime(change func(*classruntime.ClassRuntime)) *classruntime.ClassRuntime {
	cr := &classruntime.ClassRuntime{
		ObjectMeta: metav1.ObjectMeta{Name: "cart-x1", Namespace: "oaas", UID: "uid-1"},
		Spec: classruntime.Spec{
			PackageClassKey: "store.Cart", PackageVersion: "2", Package: &runtime.RawExtension{Raw: []byte(store)},
		},
	}
	if change != nil {
		change(cr)
	}
	return cr
}

var (
	settings = Settings{
		Namespace: "oaas", Profile: "full", ODGMImage: "reg/odgm:1", PackageManager: "http://oaas-pm", ModuleHosts: []string{"modules.example", "b:81"},
	}
	allAPIs = APIs{Knative: true, Eventing: true}
)

func parse(t *testing.T, cr *classruntime.ClassRuntime, s Settings) *Unit {
	t.Helper()
	u, err := Parse(cr, s, allAPIs)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// TestGolden compares every object of a unit with testdata, so that the objects which a cluster
// receives can be reviewed there.
func TestGolden(t *testing.T) {
	revisions := map[string][]Revision{"cart": {{Name: "cart-x1-cart-00001", Percent: 90}, {Name: "cart-x1-cart-00002", Percent: 10}}}
	for name, c := range map[string]struct {
		cr *classruntime.ClassRuntime
		s  Settings
		o  Observed
	}{
		"knative":    {classRuntime(nil), settings, Observed{Revisions: revisions, Routers: []Router{{"mesh", 7447}}}},
		"deployment": {classRuntime(func(cr *classruntime.ClassRuntime) { cr.Spec.SelectedTemplate = "k8s" }), settings, Observed{}},
		"protected":  {twoContracts(), protected, Observed{Signs: true, Encrypted: map[string]bool{"f": true, "g": true}}},
		"oaas-rs":    {oaasRSRuntime(), Settings{Namespace: "oaas", ODGMImage: "reg/odgm:1", TelemetryEnabled: true, NoNetworkPolicies: true}, Observed{}},
	} {
		t.Run(name, func(t *testing.T) {
			u := parse(t, c.cr, c.s)
			objects := append(u.Workloads(&c.o), u.Grid(&c.o)...)
			if m := u.Package(&c.o); m != nil {
				objects = append(objects, m)
			}
			golden(t, name, objects)
		})
	}
}

// protected are the settings of a protected platform.
var protected = Settings{Namespace: "oaas", ODGMImage: "reg/odgm:1", AccessSecret: "oaas-access", AccessKey: "secret of the parts", NoNetworkPolicies: true}

// twoContracts returns a class that runs as Deployments, with a function for each contract.
func twoContracts() *classruntime.ClassRuntime {
	return classRuntime(func(cr *classruntime.ClassRuntime) {
		cr.Spec.PackageClassKey, cr.Spec.SelectedTemplate = "p.C", "k8s"
		cr.Spec.Package.Raw = []byte(`{"name":"p","classes":[{"key":"C","function_bindings":[{"name":"m","function_key":"f"},{"name":"n","function_key":"g"}]}],
			"functions":[{"key":"f","provision_config":{"container_image":"i","port":8112}},{"key":"g","contract":"grpc","provision_config":{"container_image":"j"}}]}`)
	})
}

// TestKeysOfProxies checks that each proxy has the key of its function, and that containers which do
// not check signatures have none.
func TestKeysOfProxies(t *testing.T) {
	u, o := parse(t, twoContracts(), protected), &Observed{Signs: true}
	for i, signed := range []bool{true, false} {
		var d appsv1.Deployment
		f := &u.Functions[i]
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(u.functionObjects(f, o)[0].Object, &d); err != nil {
			t.Fatal(err)
		}
		for _, c := range d.Spec.Template.Spec.Containers {
			has := slices.ContainsFunc(c.Env, func(v corev1.EnvVar) bool {
				return v.Name == function.SignatureVariable && v.ValueFrom.SecretKeyRef.Name == u.KeySecret(f, o).Name
			})
			if has != (signed || c.Name == ProxyName) {
				t.Errorf("function %s, container %s: it has the key: %v", f.Key, c.Name, has)
			}
		}
		if n := len(d.Spec.Template.Spec.Containers); n != 2 {
			t.Errorf("function %s has %d containers, want 2", f.Key, n)
		}
	}
	if u.KeySecret(&u.Functions[1], &Observed{}) != nil {
		t.Error("a function has a key although its data grid cannot use it")
	}
}

// TestCopies checks how many copies a class gets, and where its functions reach them.
func TestCopies(t *testing.T) {
	for _, c := range []struct {
		name  string
		count int32
		nodes map[string][]uint64
		want  int32
	}{
		{"one", 1, nil, 1},
		{"three", 3, nil, 3},
		{"as many as environments, by an earlier Package Manager", 2, map[string][]uint64{"a": {1}, "b": {2}}, 1},
		{"three in each of two environments", 3, map[string][]uint64{"a": {1, 2, 3}, "b": {4, 5, 6}}, 3},
		{"too many", 50, nil, 9},
	} {
		u := parse(t, classRuntime(func(cr *classruntime.ClassRuntime) {
			cr.Spec.OdgmConfig = &classruntime.OdgmConfig{ReplicaCount: &c.count, ShardType: "mst", EnvNodeIDs: c.nodes}
		}), settings)
		if u.ODGM.Copies != c.want || (len(u.Warnings) > 0) != (c.count > 9) {
			t.Errorf("%s: %d copies, warnings %q", c.name, u.ODGM.Copies, u.Warnings)
		}
		var env string
		for _, o := range u.Workloads(&Observed{}) {
			text, err := json.Marshal(o.Object)
			if err != nil {
				t.Fatal(err)
			}
			env += string(text)
		}
		service := `"name":"ODGM_SERVICE","value":"cart-x1-odgm:8080"`
		if c.want > 1 {
			service = `"name":"ODGM_SERVICE","value":"oaas-gateway:80"`
		}
		if !strings.Contains(env, service) {
			t.Errorf("%s: functions lack %s", c.name, service)
		}
	}
}

func golden(t *testing.T, name string, objects []*unstructured.Unstructured) {
	t.Helper()
	var got strings.Builder
	for _, o := range objects {
		text, err := yaml.Marshal(o.Object)
		if err != nil {
			t.Fatal(err)
		}
		got.WriteString("---\n" + string(text))
		for _, label := range o.GetLabels() {
			if why := validation.IsValidLabelValue(label); len(why) > 0 {
				t.Errorf("label %q: %v", label, why)
			}
		}
	}
	file := filepath.Join("testdata", name+".yaml")
	if *rewrite {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(want) != got.String() {
		t.Errorf("%s differs; if it is meant to, run go test ./crm/render -rewrite and look at the change. Got\n%s", file, got.String())
	}
}

func oaasRSRuntime() *classruntime.ClassRuntime {
	image, module := "reg/add", "oci://reg/sum"
	return &classruntime.ClassRuntime{
		ObjectMeta: metav1.ObjectMeta{Name: "legacy", UID: "uid-2"},
		Spec: classruntime.Spec{
			PackageClassKey: "math.Calc", SelectedTemplate: "dev",
			Functions: []classruntime.Function{
				{FunctionKey: "math.add", ProvisionConfig: &classruntime.ProvisionConfig{ContainerImage: &image}, Config: map[string]string{"ODGM_ENABLED": "no"}},
				{FunctionKey: "math.sum", ProvisionConfig: &classruntime.ProvisionConfig{WasmModuleURL: &module}},
			},
			OdgmConfig: &classruntime.OdgmConfig{
				PartitionCount: new(int32(2)), Log: "debug", EnvNodeIDs: map[string][]uint64{"b": {7}, "a": {3}}, NodeID: new(uint64(3)),
				Invocations: &classruntime.Invocations{FnRoutes: map[string]classruntime.Route{
					"plus": {FunctionKey: "math.add"}, "far": {URL: "http://other:80/"}, "gone": {URL: "https://a.example.com/x"},
				}},
			},
		},
	}
}

// TestPackageIsValidForTheGrid checks that the data grid accepts the rendered package, although it
// contains only one of several classes.
func TestPackageIsValidForTheGrid(t *testing.T) {
	u := parse(t, classRuntime(nil), settings)
	m := u.Package(&Observed{})
	text, _, _ := unstructured.NestedString(m.Object, "data", "package.yaml")
	p, err := opackage.ParseYAML([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Validate(opackage.WithAbsentClasses()); err != nil {
		t.Error(err)
	}
	if err := p.Validate(); err == nil {
		t.Error("a trigger to an absent class is taken without being told that classes are absent")
	}
	if len(p.Classes) != 1 || len(p.Functions) != 4 || p.Classes[0].Triggers[0].Target.Class != "store.Stock" || strings.Contains(text, "hello") {
		t.Errorf("the package is %s", text)
	}
}

// TestFunctionsAreOverridden checks that the settings of the deployment and the resource override
// those of the package.
func TestFunctionsAreOverridden(t *testing.T) {
	u := parse(t, classRuntime(func(cr *classruntime.ClassRuntime) {
		cr.Spec.Deployment = &runtime.RawExtension{Raw: []byte(`{"key":"d","class_key":"Cart","functions":[{"function_key":"cart","config":{"A":"deployment"},
			"provision_config":{"container_image":"reg/other","max_concurrency":0,"need_http2":false,"port":9999}}]}`)}
		cr.Spec.Functions = []classruntime.Function{{
			FunctionKey: "cart", Config: map[string]string{"GREETING": "resource"},
			ProvisionConfig: &classruntime.ProvisionConfig{ContainerImage: new("reg/cart@sha256:9")},
		}}
	}), settings)
	f := u.Functions[0]
	if f.image != "reg/cart@sha256:9" || f.port != 9999 || f.config["A"] != "deployment" || f.config["GREETING"] != "resource" || *f.provision.MinScale != 1 {
		t.Errorf("got %+v", f)
	}
}

func TestTemplates(t *testing.T) {
	busy := &classruntime.NfrRequirements{MinThroughputRPS: new(uint32(300))}
	for _, c := range []struct {
		s       Settings
		knative bool
		need    *classruntime.NfrRequirements
		want    Template
	}{
		{Settings{Profile: "dev"}, true, nil, Dev},
		{Settings{Profile: "edge", Edge: true}, true, nil, Edge},
		{Settings{Profile: "full"}, true, nil, Knative},
		{Settings{Profile: "production"}, true, nil, Knative},
		{Settings{Profile: "x", Datacenter: true}, true, busy, Knative},
		{Settings{Profile: "x", Datacenter: true}, false, nil, Deployment},
		{Settings{Profile: "k8s_deployment"}, true, nil, Deployment},
		{Settings{Profile: "x"}, true, nil, Knative},
		{Settings{Profile: "x"}, false, nil, Edge},
		{Settings{Profile: "x"}, false, busy, Deployment},
	} {
		if got := chooseTemplate(c.s, c.knative, c.need); got != c.want {
			t.Errorf("%+v knative %v: got %s, want %s", c.s.Profile, c.knative, got, c.want)
		}
	}
}

// TestEnforcedReplicas checks that enforcement raises the minimum number of replicas, however that
// is set, but never above the maximum.
func TestEnforcedReplicas(t *testing.T) {
	for name, c := range map[string]struct {
		keys      string
		min, max  int32
		least     int32
		want      string // min-scale and max-scale with Knative
		replicas  int32  // of a Deployment
		onlyKeyed bool
	}{
		"nothing asked":     {"", 1, 0, 0, "1 ", 1, false},
		"asked":             {"", 1, 0, 4, "4 ", 4, false},
		"more is there":     {"", 5, 0, 4, "5 ", 5, false},
		"most":              {"", 1, 3, 4, "3 3", 3, false},
		"keys of Knative":   {`"autoscaling.knative.dev/min-scale":"2"`, 0, 0, 4, "4 ", 0, true},
		"keys have a limit": {`"autoscaling.knative.dev/min-scale":"2","autoscaling.knative.dev/max-scale":"3"`, 0, 0, 4, "3 3", 0, true},
	} {
		cr := classRuntime(func(cr *classruntime.ClassRuntime) { cr.Spec.Package = nil })
		cr.Spec.Package = &runtime.RawExtension{Raw: []byte(strings.NewReplacer("KEYS", c.keys).Replace(
			`{"name":"p","classes":[{"key":"C","function_bindings":[{"name":"m","function_key":"f"}]}],"functions":[{"key":"f","scaling":{KEYS},"provision_config":{"container_image":"i"}}]}`))}
		cr.Spec.Deployment, cr.Spec.PackageClassKey = nil, "p.C"
		provision := &classruntime.ProvisionConfig{}
		if !c.onlyKeyed {
			provision.MinScale, provision.MaxScale = &c.min, &c.max
		}
		cr.Spec.Functions = []classruntime.Function{{FunctionKey: "f", ProvisionConfig: provision}}
		u := parse(t, cr, Settings{Namespace: "oaas", ODGMImage: "i", Profile: "full"})
		o := &Observed{MinReplicas: map[string]int32{"f": c.least}}
		annotations, _, err := unstructured.NestedStringMap(u.Workloads(o)[0].Object, "spec", "template", "metadata", "annotations")
		if err != nil {
			t.Fatal(err)
		}
		if got := annotations[minScale] + " " + annotations[maxScale]; got != c.want {
			t.Errorf("%s: Knative has %q, want %q", name, got, c.want)
		}
		u.Template = Dev // without an autoscaler
		if got, _, _ := unstructured.NestedInt64(u.deployment(&u.Functions[0], o, nil).Object, "spec", "replicas"); c.replicas > 0 && got != int64(c.replicas) {
			t.Errorf("%s: a Deployment has %d, want %d", name, got, c.replicas)
		}
	}
}

// oneMethod returns a ClassRuntime with a method whose binding has further keys, and a function
// with scaling keys.
func oneMethod(binding, scaling string) *classruntime.ClassRuntime {
	return classRuntime(func(cr *classruntime.ClassRuntime) {
		cr.Spec.PackageClassKey = "p.C"
		cr.Spec.Package.Raw = []byte(`{"name":"p","classes":[{"key":"C","function_bindings":[{"name":"m","function_key":"f"` + binding + `},{"name":"n","function_key":"f"}]}],
			"functions":[{"key":"f","scaling":{` + scaling + `},"provision_config":{"container_image":"i"}}]}`)
	})
}

// TestKnativeAccepts checks Knative Services with the code of Knative's own webhook.
func TestKnativeAccepts(t *testing.T) {
	for name, c := range map[string]struct {
		binding, scaling string
		least            int32
		timeout          int64 // how long a call may take, wait for an answer, and be silent
		activation       string
	}{
		"defaults":         {"", "", 0, 300, ""},
		"short call":       {`,"timeout":"2s"`, "", 0, 300, ""},
		"long call":        {`,"timeout":"590500ms"`, "", 0, 591, ""},
		"scale from zero":  {"", `"autoscaling.knative.dev/activation-scale":"3"`, 2, 300, "3"},
		"enforced scale":   {"", `"autoscaling.knative.dev/activation-scale":"3"`, 7, 300, "7"},
		"enforced maximum": {"", `"autoscaling.knative.dev/activation-scale":"3","autoscaling.knative.dev/max-scale":"5"`, 7, 300, "5"},
	} {
		t.Run(name, func(t *testing.T) {
			u := parse(t, oneMethod(c.binding, c.scaling), settings)
			var s servingv1.Service
			object := u.Workloads(&Observed{MinReplicas: map[string]int32{"f": c.least}})[0]
			if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &s); err != nil {
				t.Fatal(err)
			}
			ctx := config.ToContext(t.Context(), knativeConfig(t, map[string]string{"revision-idle-timeout-seconds": "20"}))
			s.SetDefaults(ctx)
			if err := s.Validate(ctx); err != nil {
				t.Errorf("Knative refuses it: %v", err)
			}
			spec := s.Spec.Template.Spec
			if *spec.TimeoutSeconds != c.timeout || c.timeout > 300 && (*spec.ResponseStartTimeoutSeconds != c.timeout || *spec.IdleTimeoutSeconds != 0) {
				t.Errorf("timeouts %d, %v, %v", *spec.TimeoutSeconds, spec.ResponseStartTimeoutSeconds, spec.IdleTimeoutSeconds)
			}
			if got := s.Spec.Template.Annotations["autoscaling.knative.dev/activation-scale"]; got != c.activation {
				t.Errorf("activation-scale %q, want %q", got, c.activation)
			}
		})
	}
}

// TestReservedPorts checks that functions cannot have a port that Knative rejects.
func TestReservedPorts(t *testing.T) {
	u := parse(t, oneMethod("", ""), settings)
	rejected := 0
	for _, port := range []int32{8008, 8009, 8012, 8013, 8022, 8080, 8443, 9000, 9090, 9091} {
		u.Functions[0].port = port
		var s servingv1.Service
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(u.Workloads(&Observed{})[0].Object, &s); err != nil {
			t.Fatal(err)
		}
		s.SetDefaults(t.Context())
		if err := s.Validate(t.Context()); err != nil {
			if rejected++; !slices.Contains(reservedPorts, port) {
				t.Errorf("port %d: %v", port, err)
			}
		}
	}
	if rejected != 6 {
		t.Errorf("Knative rejects %d ports, want 6", rejected)
	}
}

// knativeConfig returns the configuration of Knative Serving with some defaults changed.
func knativeConfig(t *testing.T, defaults map[string]string) *config.Config {
	t.Helper()
	c := config.FromContextOrDefaults(t.Context())
	var err error
	if c.Defaults, err = config.NewDefaultsConfigFromMap(defaults); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestGracePeriod checks that the pods of a Deployment may finish the longest call.
func TestGracePeriod(t *testing.T) {
	for binding, want := range map[string]int64{"": 0, `,"timeout":"2s"`: 0, `,"timeout":"24h"`: 86400} {
		cr := oneMethod(binding, "")
		cr.Spec.SelectedTemplate = "k8s"
		object := parse(t, cr, settings).Workloads(&Observed{})[0]
		got, _, err := unstructured.NestedInt64(object.Object, "spec", "template", "spec", "terminationGracePeriodSeconds")
		if err != nil || got != want {
			t.Errorf("%s: %d, want %d (%v)", binding, got, want, err)
		}
	}
}

// TestTelemetry checks variables that the libraries of OpenTelemetry read.
func TestTelemetry(t *testing.T) {
	for endpoint, protocol := range map[string]string{"http://c:4317": "grpc", "http://c:4318": "http/protobuf"} {
		given := telemetryOf(&classruntime.Telemetry{ResourceAttributes: map[string]string{"team": "a, b=100%", "zone": "eu"}},
			Settings{TelemetryEnabled: true, TelemetryEndpoint: endpoint})
		vars := map[string]string{}
		for _, v := range given.env("s") {
			vars[v.Name] = v.Value
		}
		if vars["OTEL_EXPORTER_OTLP_PROTOCOL"] != protocol || vars["OTEL_RESOURCE_ATTRIBUTES"] != "team=a%2C%20b=100%25,zone=eu" {
			t.Errorf("%s: %v", endpoint, vars)
		}
	}
}

func TestNames(t *testing.T) {
	for text, want := range map[string]string{
		"Cart": "cart", "a.b_c": "a-b-c", "1x": "a1x", "": "default", "--": "default", "-a-": "a",
	} {
		if got := SafeName(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	long := strings.Repeat("n", 63)
	seen := map[string]string{}
	for _, text := range []string{long + "a", long + "b", long, "x"} {
		for _, most := range []int{maxName, maxStateful, maxKnative} {
			name := childName(SafeName(text), "function", most)
			if why := validation.IsDNS1035Label(name); len(why) > 0 || len(name) > most {
				t.Errorf("%q: %q %v", text, name, why)
			}
			if other, there := seen[name]; there && other != text {
				t.Errorf("%q and %q have the same name %q", text, other, name)
			}
			seen[name] = text
		}
	}
	functions := strings.NewReplacer(`"tax"`, `"CART"`, `"ai"`, `"odgm"`, `"url":"https://ai.example.com/run"`, `"provision_config":{"container_image":"i"}`).Replace(store)
	u := parse(t, classRuntime(func(cr *classruntime.ClassRuntime) { cr.Spec.Package.Raw = []byte(functions) }), settings)
	var names, labels []string
	for i := range u.Functions {
		if f := &u.Functions[i]; f.Name != "" {
			names, labels = append(names, f.Name), append(labels, f.label)
		}
	}
	names = append(names, u.ODGM.Name)
	slices.Sort(names)
	slices.Sort(labels)
	if len(slices.Compact(names)) != 4 || len(slices.Compact(labels)) != 3 {
		t.Errorf("names are %v, labels %v", names, labels)
	}
}

// TestProblems checks that all problems are reported together, with a readable message, and that
// none causes a panic.
func TestProblems(t *testing.T) {
	edit := func(pairs ...string) func(*classruntime.ClassRuntime) {
		return func(cr *classruntime.ClassRuntime) {
			cr.Spec.Package.Raw = []byte(strings.NewReplacer(pairs...).Replace(store))
		}
	}
	for name, c := range map[string]struct {
		change func(*classruntime.ClassRuntime)
		want   []string
	}{
		"no JSON":                {edit("{", "["), []string{"spec.package"}},
		"unknown key":            {edit(`"version"`, `"versoin"`), []string{`unknown key "versoin"`}},
		"no such function":       {edit(`"function_key":"sum"`, `"function_key":"sun"`), []string{`no function "sun"`}},
		"quantity and port":      {edit("250m", "much", `"max_concurrency":8`, `"max_concurrency":8,"port":9090`), []string{`"much" is not a quantity`}},
		"reserved port":          {edit(`"max_concurrency":8`, `"max_concurrency":8,"port":9090`), []string{"port 9090", "queue-proxy"}},
		"reserved variable":      {edit("GREETING", "PORT"), []string{"config PORT is set by Knative"}},
		"nothing to run":         {edit(`"container_image":"reg/cart@sha256:1",`, ""), []string{"function cart has no container_image", "oaas func deploy"}},
		"module from source":     {edit(`"wasm_module_url":"/api/v1/artifacts/5ec1",`, "", `"key":"sum"`, `"key":"sum","runtime":"wasm"`), []string{"is a WebAssembly module that must be built from source; set provision_config.wasm_module_url"}},
		"secret of the platform": {edit("db/password", "oaas-access/key"), []string{"secrets DB_PASSWORD: the Secret oaas-access belongs to the platform"}},
		"other class":            {func(cr *classruntime.ClassRuntime) { cr.Spec.PackageClassKey = "store.Stock" }, nil},
		"no such class":          {func(cr *classruntime.ClassRuntime) { cr.Spec.PackageClassKey = "store.Till" }, []string{`no class "Till"`}},
		"other package":          {func(cr *classruntime.ClassRuntime) { cr.Spec.PackageClassKey = "shop.Cart" }, []string{"shop.Cart"}},
		"template":               {func(cr *classruntime.ClassRuntime) { cr.Spec.SelectedTemplate = "lambda" }, []string{`"lambda" is not a template`, "k8s_deployment"}},
		"contradiction": {func(cr *classruntime.ClassRuntime) {
			cr.Spec.Deployment = &runtime.RawExtension{Raw: []byte(`{"key":"d","class_key":"Stock"}`)}
		}, []string{`"store.Cart"`, "store.Stock"}},
		"no package": {func(cr *classruntime.ClassRuntime) {
			cr.Spec.Package, cr.Spec.Deployment = nil, &runtime.RawExtension{}
		}, []string{"without spec.package"}},
		"routes and twice": {func(cr *classruntime.ClassRuntime) {
			*cr = *oaasRSRuntime()
			cr.Spec.Functions = append(cr.Spec.Functions, cr.Spec.Functions[0], classruntime.Function{FunctionKey: "none"})
			cr.Spec.OdgmConfig.Invocations.FnRoutes["lost"] = classruntime.Route{FunctionKey: "no"}
			cr.Spec.OdgmConfig.Collections = []string{"a", "a"}
			cr.Name = strings.Repeat("n", 70)
		}, []string{`"math.add": is a duplicate`, "neither container_image", `fn_routes.lost`, "is empty or a duplicate", "63"}},
		"limits": {func(cr *classruntime.ClassRuntime) {
			*cr = *oaasRSRuntime()
			cr.Spec.Functions[0].ProvisionConfig = &classruntime.ProvisionConfig{
				ContainerImage: new("a b"), CPURequest: new("2"), CPULimit: new("1"), MemoryLimit: new("-1"), MinScale: new(int32(2)), MaxScale: new(int32(1)),
			}
		}, []string{"cpu_request is 2, more than cpu_limit", `memory_limit "-1"`, "min_scale is 2", "is not a valid image name"}},
	} {
		_, err := Parse(classRuntime(c.change), settings, allAPIs)
		if (err != nil) != (c.want != nil) {
			t.Errorf("%s: got %v", name, err)
			continue
		}
		for _, words := range c.want {
			if !strings.Contains(err.Error(), words) {
				t.Errorf("%s: got %v, want %q", name, err, words)
			}
		}
	}
	if _, err := Parse(classRuntime(func(cr *classruntime.ClassRuntime) { cr.Spec.SelectedTemplate = "kn" }), settings, APIs{}); err == nil {
		t.Error("Knative is taken where there is none")
	}
	renamed := settings
	renamed.AccessSecret = "db"
	if _, err := Parse(classRuntime(nil), renamed, APIs{}); err == nil || !strings.Contains(err.Error(), "the Secret db belongs to the platform") {
		t.Errorf("the Secret of the parts has another name: %v", err)
	}
}

func TestSettings(t *testing.T) {
	if err := settings.Validate(); err != nil {
		t.Error(err)
	}
	for words, change := range map[string]func(*Settings){
		"namespace": func(s *Settings) { s.Namespace = "A" },
		"the image of the object data grid is not set": func(s *Settings) { s.ODGMImage = "" },
		"pull policy": func(s *Settings) { s.ODGMPullPolicy = "Often" },
		"storage":     func(s *Settings) { s.ODGMStorage = "big" },
		"variable":    func(s *Settings) { s.ODGMExtraEnv = map[string]string{"a b": ""} },
		"oaas-pm":     func(s *Settings) { s.PackageManager = "oaas-pm" },
		"http://a":    func(s *Settings) { s.ModuleHosts = []string{"http://a"} },
		"workers":     func(s *Settings) { s.Workers = -1 },
	} {
		s := settings
		change(&s)
		if err := s.Validate(); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%s: got %v", words, err)
		}
	}
}

// FuzzParse checks that Parse returns objects or problems for any resource.
func FuzzParse(f *testing.F) {
	for _, cr := range []*classruntime.ClassRuntime{classRuntime(nil), oaasRSRuntime()} {
		text, err := json.Marshal(cr.Spec)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(cr.Name, text)
	}
	f.Fuzz(func(t *testing.T, name string, text []byte) {
		cr := &classruntime.ClassRuntime{ObjectMeta: metav1.ObjectMeta{Name: name}}
		if json.Unmarshal(text, &cr.Spec) != nil {
			return
		}
		if u, err := Parse(cr, settings, allAPIs); err == nil {
			o := &Observed{}
			for _, c := range append(u.Workloads(o), u.Grid(o)...) {
				if why := validation.IsDNS1123Label(c.GetName()); len(why) > 0 {
					t.Errorf("%s %q: %v", c.GetKind(), c.GetName(), why)
				}
			}
			u.Package(o)
		}
	})
}

// TestEventTypes checks what a class registers, by Knative's own types, and that a change has other
// names, because Knative does not allow an EventType to change.
func TestEventTypes(t *testing.T) {
	const lamps = `{"name":"city","classes":[{"key":"lamp","devices":{},%s"state_spec":{"key_specs":[{"name":"Lux","key_type":"number","index":true}]},
"triggers":[{"name":"a","on":"entry.updated","entry":"lux","target":{"sink":"default"}},{"name":"b","on":"entry.updated","entry":"lux","condition":"new > 5","target":{"sink":"default"}},
{"name":"c","on":"entry.updated","entry":"online","target":{"sink":"default"}},{"name":"d","on":"object.expired","target":{"sink":"default"}},
{"name":"e","on":"method.failed","target":{"sink":"default"}},{"name":"f","on":"entry.created","target":{"sink":"http://a"}}],
"events":[{"type":"lamp.broken","description":"a lamp has to be replaced","data":{"hours":"number","note":"any"}},{"type":"lamp.on"}]}]}`
	types := func(more string, apis APIs) map[string]string {
		t.Helper()
		u, err := Parse(classRuntime(func(cr *classruntime.ClassRuntime) {
			cr.Spec.PackageClassKey, cr.Spec.Package = "city.lamp", &runtime.RawExtension{Raw: fmt.Appendf(nil, lamps, more)}
		}), settings, apis)
		if err != nil {
			t.Fatal(err)
		}
		found := map[string]string{}
		for _, o := range u.Grid(&Observed{}) {
			if o.GetKind() != EventTypeKind.Kind {
				continue
			}
			var typed eventingv1beta2.EventType
			if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &typed); err != nil {
				t.Fatal(err)
			}
			if err := typed.Validate(t.Context()); err != nil || typed.Spec.Reference.Name != "default" || len(o.GetOwnerReferences()) != 1 {
				t.Errorf("%v: %+v", err, typed)
			}
			found[o.GetName()] = typed.Spec.Type + ": " + typed.Spec.Description + " " + strings.Replace(typed.Spec.SchemaData, `"$schema":"https://json-schema.org/draft/2020-12/schema"`, "", 1)
		}
		return found
	}
	all := APIs{Knative: true, Eventing: true, EventTypes: true}
	first := types("", all)
	want := []string{
		`lamp.broken: a lamp has to be replaced {,"properties":{"hours":{"type":["number","null"]},"note":true},"type":"object"}`,
		"lamp.on: emitted by methods of city.lamp ",
		`oaas.entry.updated: entry lux of city.lamp updated {,"type":["number","null"]}`, `oaas.entry.updated: entry online of city.lamp updated {,"type":"boolean"}`,
		`oaas.method.failed: any method of city.lamp failed {,"description":"the error","type":"string"}`, "oaas.object.expired: object of city.lamp expired ",
	}
	if got := slices.Sorted(maps.Values(first)); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if other := types(`"sink":"http://a",`, all); len(other) != 4 {
		t.Errorf("with a sink of its own, the class registers %v", other)
	}
	if none := types("", APIs{Knative: true, Eventing: true}); len(none) > 0 {
		t.Errorf("without the API: %v", none)
	}
}

// TestTriggerOfEarlierRelease checks that a Trigger whose name lacks its Broker is kept, because
// two Triggers at the same Broker would deliver each event twice.
func TestTriggerOfEarlierRelease(t *testing.T) {
	const earlier = "cart-x1-on-36jgv2hr"
	u := parse(t, classRuntime(nil), settings)
	name := func(existing map[string]string) string {
		for _, o := range u.Grid(&Observed{Triggers: existing}) {
			if o.GetKind() == TriggerKind.Kind {
				return o.GetName()
			}
		}
		t.Fatal("there is no Trigger")
		return ""
	}
	fresh := name(nil)
	if got := name(map[string]string{earlier: "default"}); got != earlier {
		t.Errorf("the Trigger is %s, want %s", got, earlier)
	}
	if got := name(map[string]string{earlier: "former"}); got != fresh || fresh == earlier {
		t.Errorf("the Trigger is %s, want %s, since %s has another Broker", got, fresh, earlier)
	}
}

// TestBrokersSpeakTLS checks the address that Triggers have for the gateway.
func TestBrokersSpeakTLS(t *testing.T) {
	for authority, want := range map[string]string{
		"":         `"ref":{"apiVersion":"v1","kind":"Service","name":"oaas-gateway","namespace":"oaas"},"uri":"/events?class=`,
		"its text": `{"CACerts":"its text","uri":"https://oaas-gateway.oaas.svc:80/events?class=`,
	} {
		s := settings
		s.PlatformAuthority = authority
		for _, o := range parse(t, classRuntime(nil), s).Grid(&Observed{}) {
			if text, err := json.Marshal(o); o.GetKind() == TriggerKind.Kind && (err != nil || !strings.Contains(string(text), want)) {
				t.Errorf("the Trigger is %s, %v; want %s", text, err, want)
			}
		}
	}
}

// TestDefaultResources checks that functions without requests and limits get those of the settings,
// and that these never contradict what a function sets.
func TestDefaultResources(t *testing.T) {
	s := settings
	s.FunctionRequests, s.FunctionLimits = map[string]string{"cpu": "100m", "memory": "96Mi"}, map[string]string{"cpu": "200m", "memory": "256Mi"}
	if err := s.Validate(); err != nil {
		t.Fatal(err)
	}
	u := parse(t, classRuntime(nil), s)
	for key, want := range map[string]string{
		"cart": `{"limits":{"cpu":"250m","memory":"64Mi"},"requests":{"cpu":"250m","memory":"64Mi"}}`, // it requests 250m, and is limited to 64Mi
		"tax":  `{"limits":{"cpu":"200m","memory":"256Mi"},"requests":{"cpu":"100m","memory":"96Mi"}}`,
		"sum":  `{"limits":{"memory":"128Mi"},"requests":{"memory":"96Mi"}}`, // a module
	} {
		got, err := json.Marshal(u.functionOf(key).resources.kubernetes())
		if err != nil || string(got) != want {
			t.Errorf("function %s has %s, want %s", key, got, want)
		}
	}
	for name, value := range map[string]string{"cpu": "much", "memory": "-1", "disk": "1Gi"} {
		s.FunctionLimits = map[string]string{name: value}
		if err := s.Validate(); err == nil || !strings.Contains(err.Error(), name+"="+`"`+value+`"`) {
			t.Errorf("%s=%s gives %v", name, value, err)
		}
	}
}

// TestSignedCalls checks that functions of a protected platform have the key to check who calls them,
// which no object but its Secret contains, and that only their data grid and trusted namespaces reach
// them.
func TestSignedCalls(t *testing.T) {
	s := settings
	s.AccessSecret, s.AccessKey = "oaas-access", "secret of the parts"
	u := parse(t, classRuntime(nil), s)
	signs := &Observed{Signs: true}
	secret := u.KeySecret(&u.Functions[0], signs)
	if secret == nil || !*secret.Immutable || len(secret.StringData[keyEntry]) != 64 || secret.OwnerReferences[0].Name != "cart-x1" {
		t.Fatalf("the Secret is %+v", secret)
	}
	for _, c := range []struct {
		o    *Observed
		keys int
	}{{&Observed{}, 0}, {signs, 1}} { // that of cart; the others are called by gRPC, or are no containers here
		all, err := json.Marshal(append(u.Workloads(c.o), append(u.Grid(c.o), u.Package(c.o))...))
		if err != nil {
			t.Fatal(err)
		}
		text := string(all)
		if n := strings.Count(text, function.SignatureVariable); n != c.keys || strings.Contains(text, secret.StringData[keyEntry]) || strings.Contains(text, s.AccessKey) {
			t.Errorf("%d functions have keys, want %d: %s", n, c.keys, text)
		}
		if n := strings.Count(text, `"automountServiceAccountToken":true`); n != 1 {
			t.Errorf("%d kinds of pods can read the keys of service accounts, want the data grid alone", n)
		}
		if (c.keys > 0) != strings.Contains(text, `"name":"`+secret.Name+`"`) || !strings.Contains(text, `"`+SignsKey+`":"`+u.SignatureMark()) {
			t.Errorf("%s is not used, or the pods of the data grid have no mark: %s", secret.Name, text)
		}
	}
	s.GatewayCertificate = "-----BEGIN CERTIFICATE-----"
	other := strings.Replace(store, `"GREETING":"hello"`, `"OAAS_URL":"http://other"`, 1)
	hidden := strings.Replace(store, `"DB_PASSWORD":`, `"OAAS_URL":`, 1)
	for pkg, want := range map[string]int{store: 2, other: 1, hidden: 1} {
		all, err := json.Marshal(parse(t, classRuntime(func(cr *classruntime.ClassRuntime) { cr.Spec.Package.Raw = []byte(pkg) }), s).Workloads(signs))
		if got := strings.Count(string(all), function.CertificateVariable); err != nil || got != want {
			t.Errorf("%d functions have the certificate of the gateway, want %d: %v", got, want, err)
		}
	}
	again := classRuntime(func(cr *classruntime.ClassRuntime) { cr.UID = "uid-2" })
	if other := parse(t, again, s); other.KeySecret(&other.Functions[0], signs).Name == secret.Name {
		t.Error("a ClassRuntime uses the Secret of an earlier one, which is being deleted")
	}
	for _, c := range []struct {
		secret string
		want   int
	}{{"", 0}, {"oaas-access", 2}} {
		s.AccessSecret = c.secret
		from, _, err := unstructured.NestedSlice(parse(t, classRuntime(nil), s).functionPolicy().Object, "spec", "ingress")
		if err != nil {
			t.Fatal(err)
		}
		labels, _, _ := unstructured.NestedMap(from[0].(map[string]any)["from"].([]any)[0].(map[string]any), "podSelector", "matchLabels")
		if len(labels) != c.want {
			t.Errorf("access secret %q: pods with %v reach functions", c.secret, labels)
		}
	}
}
