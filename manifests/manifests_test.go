package manifests

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/hpcclab/oaas-go/internal/kube"
)

func basic(overlay string) Options {
	return Options{Overlay: overlay, Namespace: "shop", ImagePrefix: "registry.example:5000/a/b", Version: "v2"}
}

// render returns the rendered objects by kind/name.
func render(t *testing.T, o Options) map[string]kube.Object {
	t.Helper()
	objects, err := Render(o)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]kube.Object{}
	for _, o := range objects {
		all[o.Kind()+"/"+o.Name()] = o
	}
	return all
}

// TestOptions checks what each option changes: an object contains a text, or does not exist ("-").
func TestOptions(t *testing.T) {
	for _, c := range []struct {
		name    string
		overlay string
		change  func(*Options)
		want    map[string]string
	}{
		{"basic", "small", func(*Options) {}, map[string]string{
			"Namespace/shop":                   "pod-security.kubernetes.io/enforce: restricted",
			"Deployment/oaas-pm":               "image: registry.example:5000/a/b/oaas-pm:v2|value: oaas-pm.shop|namespace: shop|value: bbolt",
			"Deployment/oaas-crm":              "value: registry.example:5000/a/b/oaas-odgm:v2|replicas: 1",
			"ClusterRole/oaas-crm-shop":        "nodes",
			"ClusterRoleBinding/oaas-crm-shop": "name: oaas-crm-shop|namespace: shop",
			"RoleBinding/oaas-crm":             "name: oaas-crm|namespace: shop",
			"Service/oaas-router":              "app: router|platform: oaas|port: 17447",
			// one of them takes over from the other, whose pod is not replaced if its node is lost
			"StatefulSet/oaas-router": "replicas: 2|value: tcp/oaas-router-0.oaas-router-peers:17447,tcp/oaas-router-1.oaas-router-peers:17447",
			// the delay, and the drain time twice
			"Deployment/oaas-gateway": "name: DRAIN_DELAY_MS|terminationGracePeriodSeconds: 75",
			"Ingress/oaas-gateway":    "-", "HTTPRoute/oaas-gateway": "-", "StatefulSet/oaas-etcd": "-", "ServiceMonitor/oaas": "-",
		}},
		{"ha", "ha", func(*Options) {}, map[string]string{
			"Deployment/oaas-pm":            "replicas: 2|value: etcd|value: http://oaas-etcd:2379|type: RollingUpdate",
			"Deployment/oaas-crm":           "replicas: 2|LEADER_ELECTION",
			"Deployment/oaas-gateway":       "replicas: 2|maxUnavailable: 0",
			"StatefulSet/oaas-etcd":         "replicas: 3",
			"StatefulSet/oaas-router":       "value: tcp/oaas-router-0.oaas-router-peers:17447,tcp/oaas-router-1.oaas-router-peers:17447",
			"NetworkPolicy/oaas-etcd":       "oaas-pm",
			"PodDisruptionBudget/oaas-etcd": "maxUnavailable: 1",
		}},
		{"protected", "small", func(o *Options) { o.ProtectPM = true }, map[string]string{"Deployment/oaas-pm": "name: OAAS_PM_TOKEN|name: oaas-pm-token|key: token"}},
		{"credentials", "small", func(o *Options) { o.Protected = true }, map[string]string{
			"Deployment/oaas-pm":      "name: OAAS_ACCESS_KEY|name: oaas-access|name: OAAS_TLS_ONLY|key: tls_only|optional: true|name: OAAS_FIRST_TOKEN|key: token|name: OAAS_MANAGER_KEY|key: manager_key",
			"Deployment/oaas-gateway": "name: OAAS_ACCESS_KEY|name: OAAS_ACCESS_URL|value: http://oaas-pm.shop|name: ODGM_CHAIN_SECRET|name: oaas-chain",
			"StatefulSet/oaas-router": "name: OAAS_ACCESS_KEY|name: OAAS_ACCESS_URL",
			"Deployment/oaas-crm":     "name: OAAS_CRM_ACCESS_SECRET|value: oaas-access|name: OAAS_ACCESS_KEY|name: OAAS_MANAGER_CERTIFICATE|key: manager_certificate",
		}},
		{"edge", "edge", func(o *Options) { o.CRMPort = 30088 }, map[string]string{
			"Deployment/oaas-pm": "-", "PersistentVolumeClaim/oaas-pm": "-", "Service/oaas-pm": "-",
			"Deployment/oaas-gateway": "name: MAX_IN_FLIGHT_BYTES|name: DRAIN_DELAY_MS|memory: 192Mi",
			"Deployment/oaas-crm":     "value: edge|memory: 192Mi", "Service/oaas-crm": "nodePort: 30088|type: NodePort",
		}},
		{"ports", "small", func(o *Options) { o.RegistryHost, o.RegistryPort, o.GatewayPort = "r.example:30500", 30500, 30280 }, map[string]string{
			"Service/oaas-pm": "nodePort: 30500|type: NodePort", "Service/oaas-gateway": "nodePort: 30280", "Deployment/oaas-pm": "value: r.example:30500",
		}},
		{"ingress", "small", func(o *Options) { o.IngressHost, o.IngressClass = "shop.example", "contour" }, map[string]string{
			"Ingress/oaas-gateway": "host: shop.example|ingressClassName: contour", "HTTPRoute/oaas-gateway": "-",
		}},
		{"route", "small", func(o *Options) { o.IngressHost, o.RouteParent = "shop.example", "infra/gate" }, map[string]string{
			"HTTPRoute/oaas-gateway": "- shop.example|name: gate|namespace: infra", "Ingress/oaas-gateway": "-",
		}},
		{"storage", "ha", func(o *Options) { o.StorageClass, o.StorageSize = "fast", "50Gi" }, map[string]string{
			"PersistentVolumeClaim/oaas-pm": "storageClassName: fast|storage: 50Gi", "StatefulSet/oaas-etcd": "storageClassName: fast",
		}},
		{"etcd", "ha", func(o *Options) { o.Etcd, o.StorageClass = "http://10.0.0.1:2379,http://10.0.0.2:2379", "fast" }, map[string]string{
			"Deployment/oaas-pm":    "value: http://10.0.0.1:2379,http://10.0.0.2:2379",
			"StatefulSet/oaas-etcd": "-", "Service/oaas-etcd": "-", "Service/oaas-etcd-peers": "-", "NetworkPolicy/oaas-etcd": "-",
			"PodDisruptionBudget/oaas-etcd": "-",
		}},
		{"etcd with TLS", "ha", func(o *Options) { o.EtcdTLS, o.StorageClass = true, "fast" }, map[string]string{
			"Deployment/oaas-pm":    "value: https://oaas-etcd:2379|value: /etc/oaas/etcd/client.key|key: client.crt|secretName: oaas-etcd",
			"StatefulSet/oaas-etcd": "- --peer-client-cert-auth|oaas.io/tls: \"true\"|storageClassName: fast|http://0.0.0.0:2381",
		}},
		{"replicas", "ha", func(o *Options) { o.Replicas = map[string]int{"pm": 3, "crm": 4, "gateway": 5, "router": 3} }, map[string]string{
			"Deployment/oaas-pm": "replicas: 3", "Deployment/oaas-crm": "replicas: 4", "Deployment/oaas-gateway": "replicas: 5",
			"StatefulSet/oaas-router": "replicas: 3|tcp/oaas-router-2.oaas-router-peers:17447",
		}},
		{"environments", "small", func(o *Options) {
			o.Environments = map[string]string{"b": "https://b.example:8088", "a": "http://a:1"}
			o.Broker, o.PackageManager, o.ModuleHosts = "events", "http://packages.example", "modules.example,b:81"
		}, map[string]string{
			"Deployment/oaas-pm":  `value: '{"a":{"url":"http://a:1"},"b":{"url":"https://b.example:8088"}}'`,
			"Deployment/oaas-crm": "name: OAAS_CRM_BROKER|value: events|value: http://packages.example|value: modules.example,b:81",
		}},
		{"certificates", "small", func(o *Options) {
			o.CRMTLS, o.PMTLS, o.Environments = "crm-tls", "pm-tls", map[string]string{"b": "https://b:8088"}
		}, map[string]string{
			"Deployment/oaas-pm":  `"client_key":"/etc/oaas/tls/tls.key"|secretName: pm-tls|mountPath: /etc/oaas/tls`,
			"Deployment/oaas-crm": "name: OAAS_CRM_TLS_CLIENT_CA|value: /etc/oaas/tls/ca.crt|secretName: crm-tls",
		}},
		{"MQTT over TLS", "small", func(o *Options) { o.MQTTTLS = "mqtt-tls" }, map[string]string{
			"Deployment/oaas-gateway":    "containerPort: 1883|containerPort: 8883|name: MQTT_TLS_CERT|value: /etc/oaas/mqtt-tls/tls.key|secretName: mqtt-tls",
			"Service/oaas-gateway":       "port: 80|port: 1883|port: 8883",
			"NetworkPolicy/oaas-gateway": "port: http|port: mqtt|port: mqtts",
		}},
		{"HTTPS", "edge", func(o *Options) { o.GatewayTLS = "entrance" }, map[string]string{
			"Deployment/oaas-gateway":    "containerPort: 8080|containerPort: 8443|name: HTTPS_CERT|value: /etc/oaas/https-tls/tls.key|secretName: entrance",
			"Service/oaas-gateway":       "port: 80|port: 1883|port: 443|targetPort: https",
			"NetworkPolicy/oaas-gateway": "port: http|port: mqtt|port: https",
		}},
		{"monitoring", "small", func(o *Options) { o.Monitoring = true }, map[string]string{
			"ServiceMonitor/oaas": "namespace: shop", "PodMonitor/oaas-odgm": "oaas.io/owner", "PrometheusRule/oaas": "namespace: shop",
			"ConfigMap/oaas-dashboards": `grafana_dashboard: "1"|namespace: shop`,
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := basic(c.overlay)
			c.change(&o)
			objects := render(t, o)
			for name, want := range c.want {
				object := objects[name]
				if (want == "-") != (object == nil) {
					t.Errorf("%s: there %v", name, object != nil)
				}
				if object == nil {
					continue
				}
				text, err := yaml.Marshal(object)
				if err != nil {
					t.Fatal(err)
				}
				for part := range strings.SplitSeq(want, "|") {
					if !strings.Contains(string(text), part) {
						t.Errorf("%s has no %q:\n%s", name, part, text)
					}
				}
			}
		})
	}
}

// TestObjectsAreOurs checks that all objects have the labels of the platform and, if they are
// namespaced, its namespace, and that dependencies come first.
func TestObjectsAreOurs(t *testing.T) {
	for _, overlay := range Overlays() {
		o := basic(overlay)
		o.Monitoring, o.IngressHost = true, "shop.example"
		objects, err := Render(o)
		if err != nil {
			t.Fatal(err)
		}
		wide := []string{"Namespace", "CustomResourceDefinition", "ClusterRole", "ClusterRoleBinding"}
		for i, object := range objects {
			if object.Label(ManagedByLabel) != ManagedBy || object.Label(PartOfLabel) != PartOf {
				t.Errorf("%s: %s has labels %v", overlay, kube.RefOf(object), object["metadata"])
			}
			if slices.Contains(wide, object.Kind()) != (object.Namespace() == "") || object.Namespace() != "" && object.Namespace() != "shop" {
				t.Errorf("%s: %s is in namespace %q", overlay, kube.RefOf(object), object.Namespace())
			}
			if i > 0 && rank(objects[i-1]) > rank(object) {
				t.Errorf("%s: %s comes before %s", overlay, objects[i-1].Kind(), object.Kind())
			}
		}
	}
}

// TestWhoDeploys checks which Package Managers may deploy. Without client certificates, these are
// the ones in the same namespace and in namespaces that an administrator has labelled; labels of
// pods do not count, as everyone can set them. With certificates, Package Managers outside of the
// cluster may deploy too.
func TestWhoDeploys(t *testing.T) {
	for _, overlay := range Overlays() {
		for _, secret := range []string{"", "crm-certificates"} {
			o := basic(overlay)
			o.CRMTLS = secret
			rule := kube.List(render(t, o)["NetworkPolicy/oaas-crm"], "spec", "ingress")[0]
			_, limited := rule["from"]
			if open := overlay == "edge" && secret != ""; limited == open {
				t.Errorf("overlay %s, certificates %q: open to all is %v", overlay, secret, !limited)
			}
			for _, peer := range kube.List(rule, "from") {
				spaces, others := peer["namespaceSelector"]
				if kube.At[string](peer, "podSelector", "matchLabels", NameLabel) != "oaas-pm" ||
					others && fmt.Sprint(spaces) != "map[matchLabels:map["+PartOfLabel+":"+PartOf+"]]" {
					t.Errorf("overlay %s: %v may deploy", overlay, peer)
				}
			}
		}
	}
}

func TestValidate(t *testing.T) {
	for _, c := range []struct {
		change func(*Options)
		want   string
	}{
		{func(o *Options) { o.Overlay = "huge" }, `overlay "huge": want one of edge, ha, small`},
		{func(o *Options) { o.Namespace = "No" }, `namespace "No"`},
		{func(o *Options) { o.ImagePrefix = "Registry/" }, `image prefix "Registry/"`},
		{func(o *Options) { o.Version = "a b" }, `version "a b"`},
		{func(o *Options) { o.RegistryHost = "http://x" }, `registry host "http://x"`},
		{func(o *Options) { o.GatewayPort = 70000 }, "gateway node port 70000"},
		{func(o *Options) { o.IngressClass = "contour" }, "an ingress class or a parent of the route requires an ingress host"},
		{func(o *Options) { o.IngressHost = "a_b" }, `ingress host "a_b"`},
		{func(o *Options) { o.IngressHost, o.IngressClass, o.RouteParent = "a.b", "c", "d" }, "an Ingress with a class and a route with a parent exclude each other"},
		{func(o *Options) { o.IngressHost, o.RouteParent = "a.b", "A/b" }, `route parent "A/b"`},
		{func(o *Options) { o.StorageClass = "A" }, `storage class "A"`},
		{func(o *Options) { o.StorageSize = "ten" }, `storage size "ten"`},
		{func(o *Options) { o.StorageSize = "-1Gi" }, `storage size "-1Gi"`},
		{func(o *Options) { o.Etcd = "http://e:2379" }, "only overlay ha"},
		{func(o *Options) { o.Overlay, o.Etcd = "ha", "e:2379" }, `etcd "e:2379"`},
		{func(o *Options) { o.EtcdTLS = true }, "want overlay ha with its own etcd"},
		{func(o *Options) { o.Replicas = map[string]int{"db": 1} }, `replicas of "db"`},
		{func(o *Options) { o.Replicas = map[string]int{"crm": -1} }, "replicas of crm: -1"},
		{func(o *Options) { o.Replicas = map[string]int{"pm": 2} }, "require overlay ha, because only one process can use the file of packages"},
		{func(o *Options) { o.Overlay, o.Replicas = "edge", map[string]int{"pm": 1} }, "has no Package Manager"},
		{func(o *Options) { o.Environments = map[string]string{"a": "b"} }, `environment a: "b"`},
		{func(o *Options) { o.Environments = map[string]string{"a b": "http://c"} }, `environment "a b"`},
		{func(o *Options) { o.Overlay, o.ProtectPM = "edge", true }, "has no Package Manager"},
		{func(o *Options) { o.Overlay, o.Protected = "edge", true }, "address of its Package Manager"},
		{func(o *Options) { o.Broker = "A" }, `broker "A"`},
		{func(o *Options) { o.PackageManager = "packages" }, `package manager "packages"`},
		{func(o *Options) { o.ModuleHosts = "http://a" }, `module hosts "http://a"`},
		{func(o *Options) { o.CRMTLS = "A" }, `secret "A"`},
		{func(o *Options) { o.MQTTTLS = "A" }, `secret for MQTT "A"`},
		{func(o *Options) { o.GatewayTLS = "A" }, `secret of the gateway "A"`},
	} {
		o := basic("small")
		c.change(&o)
		if _, err := Render(o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", o, err, c.want)
		}
	}
}

// TestOverlaysAlone checks that the files can be used without the program, that is, that each
// overlay can be rendered as it is.
func TestOverlaysAlone(t *testing.T) {
	for _, overlay := range Overlays() {
		o := Options{Overlay: overlay, Namespace: "oaas", ImagePrefix: "registry.oaas.test/oaas", Version: "devel", RegistryHost: "registry.oaas.test"}
		with := render(t, o)
		alone, err := read(overlay)
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range alone {
			name := a.Kind() + "/" + a.Name()
			if strings.HasPrefix(a.Kind(), "ClusterRole") {
				continue // its name only contains the namespace in installations
			}
			if b := with[name]; b == nil || words(a) != words(b) {
				t.Errorf("overlay %s alone has another %s", overlay, name)
			}
		}
	}
}

// words returns the sorted words of an object, because patches change the order of variables.
func words(o kube.Object) string {
	all := strings.FieldsFunc(fmt.Sprint(o), func(r rune) bool { return r == ' ' || r == '[' || r == ']' })
	slices.Sort(all)
	return strings.Join(all, " ")
}

// TestSecretsOfParts checks that each part gets only the secrets that it needs, so that the others
// do not help those who have taken it over.
func TestSecretsOfParts(t *testing.T) {
	of := map[string]string{
		"pm":  "oaas-access/key oaas-access/manager_key oaas-access/tls_only oaas-access/token oaas-pm-token/token",
		"crm": "oaas-access/key oaas-access/manager_certificate oaas-access/tls_only",
		// signs for methods, whose calls it forwards
		"gateway": "oaas-access/key oaas-access/tls_only oaas-chain/secret",
		"router":  "oaas-access/key oaas-access/tls_only",
	}
	for _, overlay := range Overlays() {
		objects, err := Render(Options{
			Overlay: overlay, Namespace: "shop", ImagePrefix: "r.example", Version: "v1", Protected: true, ProtectPM: overlay != "edge", PackageManager: "http://oaas-pm",
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range objects {
			part := strings.TrimPrefix(o.Name(), "oaas-")
			if kinds[part] != o.Kind() {
				continue
			}
			var got []string
			for _, c := range kube.List(o, "spec", "template", "spec", "containers") {
				for _, e := range kube.List(c, "env") {
					if ref := kube.At[map[string]any](e, "valueFrom", "secretKeyRef"); ref != nil {
						got = append(got, fmt.Sprintf("%s/%s", ref["name"], ref["key"]))
					}
				}
			}
			slices.Sort(got)
			if text := strings.Join(got, " "); text != of[part] {
				t.Errorf("%s: %s gets %s; want %s", overlay, part, text, of[part])
			}
		}
	}
}
