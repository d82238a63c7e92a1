package manifests

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/internal/kube"
)

// platform is the objects of an installation, by kind and name, such as Deployment/oaas-crm.
type platform map[string]kube.Object

// apply makes the changes that the options stand for.
func (o *Options) apply(p platform) {
	o.place(p)
	p.env("crm", map[string]string{
		"OPRC_CRM_TEMPLATES_ODGM_IMAGE": o.ImagePrefix + "/oaas-odgm:" + o.Version, "OAAS_CRM_BROKER": o.Broker,
		"OAAS_CRM_ROUTER_IMAGE":    o.ImagePrefix + "/oaas-router:" + o.Version,
		"OAAS_CRM_PACKAGE_MANAGER": cmp.Or(o.PackageManager, "http://oaas-pm."+o.Namespace), "OAAS_CRM_MODULE_HOSTS": o.ModuleHosts,
	})
	for service, port := range map[string]int{"oaas-pm": o.RegistryPort, "oaas-gateway": o.GatewayPort, "oaas-crm": o.CRMPort} {
		if s := p["Service/"+service]; s != nil && port != 0 {
			spec(s)["type"] = "NodePort"
			kube.List(s, "spec", "ports")[0]["nodePort"] = float64(port)
		}
	}
	for part, n := range o.Replicas {
		spec(p.part(part))["replicas"] = float64(n)
	}
	if n := o.Replicas["router"]; n > 1 {
		p.env("router", map[string]string{"OPRC_ZENOH_PEERS": routers(n)})
	}
	if o.CRMTLS != "" {
		o.protectCRM(p)
	}
	if o.MQTTTLS != "" {
		p.encrypt(o.MQTTTLS, "mqtts", "mqtt-tls", "MQTT_TLS", 8883, 8883)
	}
	if o.GatewayTLS != "" {
		p.encrypt(o.GatewayTLS, "https", "https-tls", "HTTPS", 8443, 443)
	}
	if o.Overlay != "edge" {
		o.applyToManager(p)
	}
	if o.Protected {
		o.protect(p)
	}
	o.applyToEntrance(p)
}

// protect makes all parts ask for credentials. They get the document that decides from the Package
// Manager.
func (o *Options) protect(p platform) {
	source := cmp.Or(o.PackageManager, "http://oaas-pm."+o.Namespace)
	for _, part := range []string{"gateway", "router"} {
		p.env(part, map[string]string{"OAAS_ACCESS_URL": source})
	}
	for _, part := range Parts() {
		if p.part(part) != nil {
			merge(p.container(part), "env", fromSecret("OAAS_ACCESS_KEY", AccessSecret, AccessKey), ifThere("OAAS_TLS_ONLY", AccessSecret, TLSOnly))
		}
	}
	for _, part := range []string{"pm", "gateway"} {
		if p.part(part) != nil { // with a token of the cluster, it can read the keys for those of others
			kube.At[map[string]any](p.part(part), "spec", "template", "spec")["automountServiceAccountToken"] = true
		}
	}
	merge(p.container("gateway"), "env", fromSecret("ODGM_CHAIN_SECRET", ChainSecret, ChainSecretKey))
	p.env("crm", map[string]string{"OAAS_CRM_ACCESS_SECRET": AccessSecret})
	merge(p.container("crm"), "env", ifThere("OAAS_MANAGER_CERTIFICATE", AccessSecret, ManagerCertificate))
	if o.Overlay != "edge" {
		merge(p.container("pm"), "env", fromSecret("OAAS_FIRST_TOKEN", AccessSecret, FirstToken), ifThere("OAAS_MANAGER_KEY", AccessSecret, ManagerKey))
	}
}

// fromSecret returns a variable with the value of an entry of a Secret.
func fromSecret(name, secret, key string) map[string]any {
	return map[string]any{"name": name, "valueFrom": map[string]any{"secretKeyRef": map[string]any{"name": secret, "key": key}}}
}

// ifThere is like fromSecret for an entry that is missing in installations of earlier releases.
func ifThere(name, secret, key string) map[string]any {
	v := fromSecret(name, secret, key)
	kube.At[map[string]any](v, "valueFrom", "secretKeyRef")["optional"] = true
	return v
}

// place puts the objects into the namespace, and gives images their names. What is not in the
// namespace has it in its name, so that installations do not share it.
func (o *Options) place(p platform) {
	for _, object := range p {
		metadata := kube.At[map[string]any](object, "metadata")
		switch {
		case object.Kind() == "Namespace":
			metadata["name"] = o.Namespace
		case object.Namespace() != "":
			metadata["namespace"] = o.Namespace
		case strings.HasPrefix(object.Kind(), "ClusterRole"):
			metadata["name"] = object.Name() + "-" + o.Namespace
		}
		for _, subject := range kube.List(object, "subjects") {
			subject["namespace"] = o.Namespace
		}
		if object.Kind() == "ClusterRoleBinding" {
			kube.At[map[string]any](object, "roleRef")["name"] = object.Name()
		}
		for _, c := range kube.List(object, "spec", "template", "spec", "containers") {
			if binary, ours := strings.CutPrefix(kube.At[string](c, "image"), "registry.oaas.test/oaas/"); ours {
				binary, _, _ = strings.Cut(binary, ":")
				c["image"] = o.ImagePrefix + "/" + binary + ":" + o.Version
			}
		}
	}
}

// protectCRM makes the Class Runtime Manager require client certificates.
func (o *Options) protectCRM(p platform) {
	p.env("crm", map[string]string{
		"OPRC_CRM_SECURITY_MTLS": "true", "OAAS_CRM_TLS_CERT": tlsDir + "/tls.crt", "OAAS_CRM_TLS_KEY": tlsDir + "/tls.key",
		"OAAS_CRM_TLS_CLIENT_CA": tlsDir + "/ca.crt",
	})
	p.mount("crm", o.CRMTLS)
	if o.Overlay == "edge" {
		// the Package Manager is outside of the cluster, and connects from anywhere through a node
		// port or a load balancer
		delete(kube.List(p["NetworkPolicy/oaas-crm"], "spec", "ingress")[0], "from")
	}
}

// encrypt has the gateway serve a port over TLS, with the certificate in a Secret. variable begins
// the names of its variables, and port is that of the Service.
func (p platform) encrypt(secret, name, volume, variable string, containerPort, port int) {
	folder := "/etc/oaas/" + volume
	p.env("gateway", map[string]string{variable + "_CERT": folder + "/tls.crt", variable + "_KEY": folder + "/tls.key"})
	gateway, pod := p.container("gateway"), kube.At[map[string]any](p.part("gateway"), "spec", "template", "spec")
	merge(gateway, "ports", map[string]any{"name": name, "containerPort": float64(containerPort)})
	merge(gateway, "volumeMounts", map[string]any{"name": volume, "mountPath": folder, "readOnly": true})
	merge(pod, "volumes", map[string]any{"name": volume, "secret": map[string]any{"secretName": secret}})
	merge(spec(p["Service/oaas-gateway"]), "ports", map[string]any{"name": name, "port": float64(port), "targetPort": name})
	admitted := kube.List(p["NetworkPolicy/oaas-gateway"], "spec", "ingress")[0]
	admitted["ports"] = append(kube.At[[]any](admitted, "ports"), map[string]any{"port": name})
}

// applyToManager makes the changes of the Package Manager, and of the etcd that it keeps packages
// in.
func (o *Options) applyToManager(p platform) {
	env := map[string]string{"OAAS_REGISTRY_HOST": cmp.Or(o.RegistryHost, "oaas-pm."+o.Namespace), "ETCD_ENDPOINTS": o.Etcd, "CORS_ORIGINS": o.CORSOrigins}
	if len(o.Environments) > 0 {
		env["CRM_CLUSTERS_JSON"] = o.clusters()
	}
	p.env("pm", env)
	if o.PMTLS != "" {
		p.mount("pm", o.PMTLS)
	}
	if o.ProtectPM {
		merge(p.container("pm"), "env", fromSecret("OAAS_PM_TOKEN", TokenSecret, TokenSecretKey))
	}
	if o.EtcdTLS {
		p.encryptEtcd()
	}
	claim := spec(p["PersistentVolumeClaim/oaas-pm"])
	if o.StorageSize != "" {
		kube.At[map[string]any](claim, "resources", "requests")["storage"] = o.StorageSize
	}
	if o.Etcd != "" {
		maps.DeleteFunc(p, func(_ string, object kube.Object) bool { return strings.HasPrefix(object.Name(), "oaas-etcd") })
	}
	if o.StorageClass != "" {
		claim["storageClassName"] = o.StorageClass
		for _, own := range kube.List(p["StatefulSet/oaas-etcd"], "spec", "volumeClaimTemplates") {
			spec(own)["storageClassName"] = o.StorageClass
		}
	}
}

// etcdDir is the folder with the certificates of etcd.
const etcdDir = "/etc/oaas/etcd"

// encryptEtcd has etcd accept only those with a certificate of its authority, as clients and as
// members. What probes and monitoring read stays in plain text, at a port of its own.
func (p platform) encryptEtcd() {
	set, client := p["StatefulSet/oaas-etcd"], etcdDir+"/"+parts.ClientEntry
	clientKey, authority := etcdDir+"/"+parts.ClientKeyEntry, etcdDir+"/"+parts.AuthorityEntry
	template := kube.At[map[string]any](set, "spec", "template", "spec")
	member := kube.List(template, "containers")[0]
	var args []any
	for _, arg := range kube.At[[]any](member, "args") {
		if text := fmt.Sprint(arg); !strings.HasPrefix(text, "--listen-metrics-urls=") {
			arg = strings.ReplaceAll(text, "http://", "https://")
		}
		args = append(args, arg)
	}
	for _, to := range []string{"--", "--peer-"} { // for clients, for members
		args = append(args, to+"cert-file="+etcdDir+"/"+parts.ServerEntry, to+"key-file="+etcdDir+"/"+parts.ServerKeyEntry,
			to+"trusted-ca-file="+authority, to+"client-cert-auth", to+"client-cert-file="+client, to+"client-key-file="+clientKey)
	}
	member["args"] = append(args, "--tls-min-version=TLS1.3")
	for _, v := range [][2]string{{"ENDPOINTS", "https://localhost:2379"}, {"CACERT", authority}, {"CERT", client}, {"KEY", clientKey}} {
		merge(member, "env", map[string]any{"name": "ETCDCTL_" + v[0], "value": v[1]}) // for those who use etcdctl there
	}
	secret := map[string]any{"secretName": EtcdSecret}
	mount := map[string]any{"name": "etcd-tls", "mountPath": etcdDir, "readOnly": true}
	merge(member, "volumeMounts", mount)
	merge(template, "volumes", map[string]any{"name": "etcd-tls", "secret": secret})
	for _, o := range append(kube.List(set, "spec", "volumeClaimTemplates"), set) {
		kube.At[map[string]any](o, "metadata", "labels")[TLSLabel] = "true"
	}

	p.env("pm", map[string]string{
		"ETCD_ENDPOINTS": "https://oaas-etcd:2379", "ETCD_TLS_CA_CERT": authority, "ETCD_TLS_CLIENT_CERT": client, "ETCD_TLS_CLIENT_KEY": clientKey,
	})
	merge(p.container("pm"), "volumeMounts", maps.Clone(mount))
	var items []any // not the key of the server
	for _, entry := range []string{parts.AuthorityEntry, parts.ClientEntry, parts.ClientKeyEntry} {
		items = append(items, map[string]any{"key": entry, "path": entry})
	}
	merge(kube.At[map[string]any](p.part("pm"), "spec", "template", "spec"), "volumes",
		map[string]any{"name": "etcd-tls", "secret": map[string]any{"secretName": EtcdSecret, "items": items}})
}

// clusters returns the environments as the Package Manager reads them.
func (o *Options) clusters() string {
	all := map[string]map[string]any{}
	for name, at := range o.Environments {
		all[name] = map[string]any{"url": at}
		if o.PMTLS != "" && strings.HasPrefix(at, "https:") {
			all[name]["tls"] = map[string]string{"ca_cert": tlsDir + "/ca.crt", "client_cert": tlsDir + "/tls.crt", "client_key": tlsDir + "/tls.key"}
		}
	}
	text, _ := json.Marshal(all) // cannot fail for strings
	return string(text)
}

// applyToEntrance makes the changes of the Ingress, or of the route.
func (o *Options) applyToEntrance(p platform) {
	if route := p["HTTPRoute/oaas-gateway"]; route != nil {
		parent := map[string]any{"name": o.RouteParent}
		if namespace, name, split := strings.Cut(o.RouteParent, "/"); split {
			parent = map[string]any{"namespace": namespace, "name": name}
		}
		spec(route)["hostnames"], spec(route)["parentRefs"] = []any{o.IngressHost}, []any{parent}
	}
	if ingress := p["Ingress/oaas-gateway"]; ingress != nil {
		kube.List(ingress, "spec", "rules")[0]["host"] = o.IngressHost
		if o.IngressClass != "" {
			spec(ingress)["ingressClassName"] = o.IngressClass
		}
	}
}

// spec returns the spec of an object.
func spec(o kube.Object) map[string]any { return kube.At[map[string]any](o, "spec") }

// part returns the object that runs a part.
func (p platform) part(name string) kube.Object { return p[kinds[name]+"/oaas-"+name] }

// container returns the container of a part, which has its name.
func (p platform) container(part string) kube.Object {
	return kube.List(p.part(part), "spec", "template", "spec", "containers")[0]
}

// env sets variables of a part; those with an empty value are left as they are.
func (p platform) env(part string, values map[string]string) {
	var env []map[string]any
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if values[name] != "" {
			env = append(env, map[string]any{"name": name, "value": values[name]})
		}
	}
	merge(p.container(part), "env", env...)
}

// tlsDir is the folder in a container at which the Secret with certificates is mounted.
const tlsDir = "/etc/oaas/tls"

// mount returns the patch that mounts a Secret with certificates in the container of a part.
func (p platform) mount(part, secret string) {
	merge(p.container(part), "volumeMounts", map[string]any{"name": "tls", "mountPath": tlsDir, "readOnly": true})
	pod := kube.At[map[string]any](p.part(part), "spec", "template", "spec")
	merge(pod, "volumes", map[string]any{"name": "tls", "secret": map[string]any{"secretName": secret}})
}

// merge puts elements at the beginning of a list, in place of those with the same names.
func merge(o kube.Object, list string, elements ...map[string]any) {
	var all []any
	for _, e := range elements {
		all = append(all, e)
	}
	for _, old := range kube.List(o, list) {
		if !slices.ContainsFunc(elements, func(e map[string]any) bool { return e["name"] == old["name"] }) {
			all = append(all, map[string]any(old))
		}
	}
	o[list] = all
}

// routers returns the endpoints of n routers.
func routers(n int) string {
	var all []string
	for i := range n {
		all = append(all, fmt.Sprintf("tcp/oaas-router-%d.oaas-router-peers:17447", i))
	}
	return strings.Join(all, ",")
}
