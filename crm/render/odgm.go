package render

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hpcclab/oaas-go/api/classruntime"
)

// Ports, paths and times of a data grid's pod.
const (
	httpPort    = 8080
	dataDir     = "/data"
	packageDir  = "/etc/oaas/package"
	packageFile = "package.yaml"
	startSteps  = 300 // attempts of the startup probe, 2 s apart: a data grid first reads its logs
	stopSeconds = 60
)

// planGrid determines how the objects of the class are stored. A class has no data grid if its
// addons are set and do not include odgm.
func (u *Unit) planGrid(cr *classruntime.ClassRuntime, doc *documents, p *Problems) {
	allowed := cr.Spec.Addons == nil || slices.ContainsFunc(cr.Spec.Addons, func(a string) bool { return strings.EqualFold(a, "odgm") })
	if u.settings.NoODGM || !allowed {
		return
	}
	if u.Class == "" {
		p.add("spec.package_class_key", "is empty; want the name of the class, as <package>.<class>")
	}
	u.ODGM = &ODGM{Name: childName(u.Name, odgmSuffix, maxStateful)}
	copies, here := int32(1), 0
	if c := cr.Spec.OdgmConfig; c != nil {
		u.ODGM.log, u.ODGM.nodeID, u.ODGM.mode = c.Log, c.NodeID, c.ZenohMode
		copies = deref(c.ReplicaCount)
		for _, ids := range c.EnvNodeIDs {
			u.ODGM.nodes = append(u.ODGM.nodes, ids...)
			here = max(here, len(ids))
		}
		slices.Sort(u.ODGM.nodes)
		u.ODGM.nodes = slices.Compact(u.ODGM.nodes)
	}
	if doc != nil {
		copies = int32(deref(doc.deployment.Odgm.ReplicaCount))
		if doc.deployment.Odgm.Log != nil {
			u.ODGM.log = *doc.deployment.Odgm.Log
		}
		u.ODGM.mode = cmp.Or(deref(doc.deployment.Odgm.ZenohMode), u.ODGM.mode)
	} else {
		u.ODGM.collections = u.collectionsOf(cr, p)
	}
	if cr.Spec.OdgmConfig != nil && len(cr.Spec.OdgmConfig.EnvNodeIDs) > 1 {
		// Package Managers of earlier releases, and those of OaaS-RS, count the environments
		copies = min(copies, int32(here))
	}
	if copies > maxCopies {
		u.Warnings = append(u.Warnings, fmt.Sprintf("replica_count %d: the class has %d copies, which is the maximum", copies, maxCopies))
	}
	u.ODGM.Copies = min(max(copies, 1), maxCopies)
}

// collection is one element of ODGM_COLLECTION, in the JSON of OaaS-RS.
type collection struct {
	Name        string                    `json:"name"`
	Partitions  int32                     `json:"partition_count"`
	Replicas    int32                     `json:"replica_count"`
	ShardType   string                    `json:"shard_type"`
	Assignments []classruntime.Assignment `json:"shard_assignments"`
	Options     map[string]string         `json:"options"`
	Invocations struct {
		Routes   map[string]route `json:"fn_routes"`
		Disabled []string         `json:"disabled_fn"`
	} `json:"invocations"`
}

type route struct {
	URL         string   `json:"url"`
	Stateless   bool     `json:"stateless"`
	Standby     bool     `json:"standby"`
	ActiveGroup []uint64 `json:"active_group"`
	ModuleURL   *string  `json:"wasm_module_url,omitempty"`
	Fuel        *uint64  `json:"wasm_fuel,omitempty"`
}

// collectionsOf returns the value of ODGM_COLLECTION for a unit of OaaS-RS.
func (u *Unit) collectionsOf(cr *classruntime.ClassRuntime, p *Problems) string {
	c := cr.Spec.OdgmConfig
	if c == nil {
		c = &classruntime.OdgmConfig{}
	}
	names := c.Collections
	if len(names) == 0 {
		names = []string{u.Class}
	}
	all := make([]collection, len(names))
	for i, name := range names {
		if slices.Contains(names[:i], name) || name == "" {
			p.add(indexPath("spec.odgm_config.collections", i), "%.100q is empty or a duplicate", name)
		}
		one := collection{
			Name: name, Partitions: max(deref(c.PartitionCount), 1), Replicas: max(deref(c.ReplicaCount), 1), ShardType: c.ShardType,
			Options: mergeMaps(nil, c.Options), Assignments: validAssignments(c, name),
		}
		if one.ShardType == "" {
			one.ShardType = "none"
		}
		one.Invocations.Routes, one.Invocations.Disabled = u.routes(c.Invocations, p), []string{}
		if c.Invocations != nil && c.Invocations.DisabledFn != nil {
			one.Invocations.Disabled = c.Invocations.DisabledFn
		}
		all[i] = one
	}
	text, err := json.Marshal(all)
	if err != nil {
		p.add("spec.odgm_config", "%v", err)
	}
	return string(text)
}

// validAssignments returns the shard assignments of a collection. If they do not match its
// partitions and replicas, it returns none, and the data grid chooses its own, as in OaaS-RS.
func validAssignments(c *classruntime.OdgmConfig, name string) []classruntime.Assignment {
	given := c.CollectionAssignments[name]
	if len(given) != int(max(deref(c.PartitionCount), 1)) {
		return []classruntime.Assignment{}
	}
	seen := map[uint64]bool{}
	for _, a := range given {
		if len(a.Replica) != int(max(deref(c.ReplicaCount), 1)) || len(a.ShardIDs) != len(a.Replica) ||
			a.Primary != nil && !slices.Contains(a.ShardIDs, *a.Primary) {
			return []classruntime.Assignment{}
		}
		for _, id := range a.ShardIDs {
			if seen[id] {
				return []classruntime.Assignment{}
			}
			seen[id] = true
		}
	}
	return given
}

// routes returns where each method runs, according to the resource. A route without an address gets
// that of the function with its key. In addition, every function becomes a stateless method, which
// is named by the last part of the function's key.
func (u *Unit) routes(given *classruntime.Invocations, p *Problems) map[string]route {
	all := map[string]route{}
	if given != nil {
		for _, name := range sortedKeys(given.FnRoutes) {
			r := given.FnRoutes[name]
			one := route{
				URL: clusterURL(r.URL, u.settings.Namespace), Stateless: r.Stateless == nil || *r.Stateless, Standby: deref(r.Standby),
				ActiveGroup: r.ActiveGroup, ModuleURL: r.WasmModuleURL, Fuel: r.WasmFuel,
			}
			f := u.functionOf(r.FunctionKey)
			switch {
			case one.URL != "" || one.ModuleURL != nil:
			case f == nil:
				p.add("spec.odgm_config.invocations.fn_routes."+name, "has no url, and function_key %.100q is not a function of this ClassRuntime", r.FunctionKey)
			default:
				one.address(f)
			}
			all[name] = one
		}
	}
	for i := range u.Functions {
		f := &u.Functions[i]
		name := f.Key[strings.LastIndexByte(f.Key, '.')+1:]
		if _, taken := all[name]; !taken && name != "" {
			one := route{Stateless: true}
			one.address(f)
			all[name] = one
		}
	}
	return all
}

func (r *route) address(f *Function) {
	r.URL = f.URL + "/"
	if f.wasm {
		r.URL, r.ModuleURL, r.Fuel = "wasm://"+f.Key, f.provision.WasmModuleURL, f.provision.WasmFuel
	}
}

func (u *Unit) functionOf(key string) *Function {
	for i := range u.Functions {
		if u.Functions[i].Key == key {
			return &u.Functions[i]
		}
	}
	return nil
}

// clusterURL expands the short name of a Service, which has no dot, to its full name.
func clusterURL(text, namespace string) string {
	scheme, rest, ok := strings.Cut(text, "://")
	if !ok || scheme != "http" {
		return text
	}
	host, path, _ := strings.Cut(rest, "/")
	name, port, hasPort := strings.Cut(host, ":")
	if name == "" || strings.Contains(name, ".") || name == "localhost" || strings.HasPrefix(host, "[") {
		return text
	}
	full := "http://" + name + "." + namespace + ".svc.cluster.local"
	if hasPort && port != "80" {
		full += ":" + port
	}
	return full + "/" + path
}

// ZenohPort is the port of Zenoh routers and data grids.
const ZenohPort = 17447

// Installation returns a hash of everything that the data grid's pods get from the installation.
func (u *Unit) Installation(o *Observed) string {
	s := u.settings
	s.AccessKey = u.SignatureMark() // others read the hash
	return shortHash(fmt.Sprint(s, o.Routers))
}

// statefulSet returns the StatefulSet that runs the data grid.
func (u *Unit) statefulSet(o *Observed) *unstructured.Unstructured {
	pods, no := max(o.Pods, 1), false
	labels := u.classLabels()
	selector := u.GridSelector()
	fromConfigMap := func(volume, name string) corev1.Volume {
		return corev1.Volume{Name: volume, VolumeSource: corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{
			LocalObjectReference: corev1.LocalObjectReference{Name: name},
		}}}
	}
	volumes := []corev1.Volume{
		{Name: "tmp", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}}, fromConfigMap("members", u.ODGM.MembersName()),
		{Name: "function-ca", VolumeSource: corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{
			SecretName: KnativeCertificates, Items: []corev1.KeyToPath{{Key: functionCAFile, Path: functionCAFile}}, Optional: new(true),
		}}},
	}
	if u.pkg != nil {
		volumes = append(volumes, fromConfigMap("package", u.ODGM.Name))
	}
	s := appsv1.StatefulSet{ObjectMeta: u.meta(u.ODGM.Name, labels), Spec: appsv1.StatefulSetSpec{
		Replicas: &pods, ServiceName: u.ODGM.Name, Selector: &metav1.LabelSelector{MatchLabels: selector},
		PodManagementPolicy: appsv1.ParallelPodManagement,
		Template: corev1.PodTemplateSpec{
			ObjectMeta: metav1.ObjectMeta{Labels: u.labels(labels), Annotations: map[string]string{
				"prometheus.io/scrape": "true", "prometheus.io/port": strconv.Itoa(httpPort), "prometheus.io/path": "/metrics",
			}},
			Spec: corev1.PodSpec{
				Containers: []corev1.Container{u.gridContainer(o)}, Volumes: volumes, Affinity: podAntiAffinity(selector), SecurityContext: gridSecurity(),
				// to read the keys of service accounts, by which callers are recognized
				AutomountServiceAccountToken: new(u.settings.AccessSecret != ""),
				EnableServiceLinks:           &no, TerminationGracePeriodSeconds: new(int64(stopSeconds)),
			},
		},
		VolumeClaimTemplates: []corev1.PersistentVolumeClaim{u.volumeClaim(o)},
	}}
	s.Annotations = map[string]string{InstallationKey: u.Installation(o)}
	if mark := u.SignatureMark(); mark != "" {
		s.Spec.Template.Annotations[SignsKey], s.Spec.Template.Annotations[EncryptsKey] = mark, mark
	}
	return toUnstructured(appsv1.SchemeGroupVersion.WithKind("StatefulSet"), &s)
}

func gridSecurity() *corev1.PodSecurityContext {
	yes, policy := true, corev1.FSGroupChangeOnRootMismatch
	return &corev1.PodSecurityContext{
		RunAsNonRoot: &yes, RunAsUser: new(int64(containerUser)), RunAsGroup: new(int64(containerUser)), FSGroup: new(int64(containerUser)), FSGroupChangePolicy: &policy,
		SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
}

// volumeName is the name of the volume with the data.
const volumeName = "data"

// volumeClaim returns the claim for the volume of each pod. It contains the defaults of the API,
// because the templates in a StatefulSet are compared as a whole.
func (u *Unit) volumeClaim(o *Observed) corev1.PersistentVolumeClaim {
	mode := corev1.PersistentVolumeFilesystem
	c := corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Name: volumeName, Labels: map[string]string{classruntime.OwnerKey: u.Owner}},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, VolumeMode: &mode,
			Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{
				corev1.ResourceStorage: resource.MustParse(u.settings.ODGMStorage),
			}},
		},
	}
	if class := u.settings.ODGMStorageClass; class != "" {
		c.Spec.StorageClassName = &class
	}
	if o.Volume != nil {
		c.Spec = *o.Volume
	}
	return c
}

// KnativeCertificates is the Secret that Knative makes in each namespace with functions if its
// setting system-internal-tls encrypts calls. The data grid needs only the entry with the authority.
const KnativeCertificates = "serving-certs"

const (
	functionCADir  = "/etc/oaas/functions"
	functionCAFile = "ca.crt"
)

// backupSecret is the Secret with the variables of data grids for regular backups. It is optional.
const backupSecret = "oaas-backup"

func (u *Unit) gridContainer(o *Observed) corev1.Container {
	yes := true
	security := u.restrictedSecurityContext()
	security.RunAsNonRoot, security.ReadOnlyRootFilesystem = &yes, &yes
	args := []string{"--data-dir", dataDir}
	mounts := []corev1.VolumeMount{
		{Name: volumeName, MountPath: dataDir}, {Name: "tmp", MountPath: "/tmp"}, {Name: "members", MountPath: membersDir, ReadOnly: true},
		{Name: "function-ca", MountPath: functionCADir, ReadOnly: true},
	}
	if u.pkg != nil {
		args = append([]string{"--package", packageDir + "/" + packageFile}, args...)
		mounts = append(mounts, corev1.VolumeMount{Name: "package", MountPath: packageDir, ReadOnly: true})
	}
	get := func(path string) corev1.ProbeHandler {
		return corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: path, Port: intstr.FromString("http")}}
	}
	return corev1.Container{
		Name: odgmSuffix, Image: u.settings.ODGMImage, ImagePullPolicy: u.settings.ODGMPullPolicy, Args: args, Env: u.gridEnv(o.Routers),
		EnvFrom: []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{
			LocalObjectReference: corev1.LocalObjectReference{Name: backupSecret}, Optional: &yes,
		}}},
		Ports: []corev1.ContainerPort{
			{Name: "http", ContainerPort: httpPort, Protocol: corev1.ProtocolTCP}, {Name: "zenoh", ContainerPort: ZenohPort, Protocol: corev1.ProtocolTCP},
			{Name: "members", ContainerPort: memberPort, Protocol: corev1.ProtocolTCP},
		},
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
		Resources:                corev1.ResourceRequirements{Requests: u.gridRequests()}, VolumeMounts: mounts, SecurityContext: security,
		StartupProbe:   &corev1.Probe{ProbeHandler: get("/healthz"), PeriodSeconds: 2, FailureThreshold: startSteps},
		LivenessProbe:  &corev1.Probe{ProbeHandler: get("/healthz"), PeriodSeconds: 10, TimeoutSeconds: 5, FailureThreshold: 6},
		ReadinessProbe: &corev1.Probe{ProbeHandler: get("/readyz"), PeriodSeconds: 2, TimeoutSeconds: 2, FailureThreshold: 3},
	}
}

// moduleMemory is the memory that a WebAssembly module is assumed to need in the data grid, for its
// code and some instances, if its function has no memory request.
var moduleMemory = resource.MustParse("64Mi")

// gridRequests returns the resource requests of the data grid's container, including those of the
// modules that run in it.
func (u *Unit) gridRequests() corev1.ResourceList {
	all := corev1.ResourceList{
		corev1.ResourceCPU: resource.MustParse(u.settings.ODGMCPU), corev1.ResourceMemory: resource.MustParse(u.settings.ODGMMemory),
	}
	for i := range u.Functions {
		f := &u.Functions[i]
		if !f.wasm {
			continue
		}
		add(all, corev1.ResourceMemory, *cmp.Or(f.resources.memoryRequest, &moduleMemory))
		if cpu := f.resources.cpuRequest; cpu != nil {
			add(all, corev1.ResourceCPU, *cpu)
		}
	}
	return all
}

func add(to corev1.ResourceList, name corev1.ResourceName, more resource.Quantity) {
	sum := to[name]
	sum.Add(more)
	to[name] = sum
}

// gridEnv returns the variables of the data grid's container. The variables in the settings
// override the others.
func (u *Unit) gridEnv(routers []Router) []corev1.EnvVar {
	var env []corev1.EnvVar
	for _, name := range sortedKeys(u.settings.ODGMExtraEnv) {
		env = append(env, corev1.EnvVar{Name: name, Value: u.settings.ODGMExtraEnv[name]})
	}
	optional := true
	env = append(env, corev1.EnvVar{Name: "ODGM_CHAIN_SECRET", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{
		LocalObjectReference: corev1.LocalObjectReference{Name: u.settings.ChainSecret}, Key: "secret", Optional: &optional,
	}}})
	for name, value := range map[string]string{
		"ODGM_GROUP": "@" + membersDir + "/members", "ODGM_CLUSTER_ID": u.Owner, "ODGM_COLLECTION": u.ODGM.collections, "ODGM_LOG": u.ODGM.log,
		"OPRC_CLS_ID": u.Class, "OPRC_DEPLOYMENT_ID": u.Owner, "ODGM_BACKUP_FOLDER": u.settings.Namespace + "/" + u.Class,
		"ODGM_FUNCTION_CA":     functionCADir + "/" + functionCAFile,
		"ODGM_PACKAGE_MANAGER": u.settings.PackageManager, "ODGM_MODULE_HOSTS": strings.Join(u.settings.ModuleHosts, ","),
	} {
		if value != "" {
			env = append(env, corev1.EnvVar{Name: name, Value: value})
		}
	}
	if id := u.ODGM.nodeID; id != nil {
		env = append(env, corev1.EnvVar{Name: "ODGM_NODE_ID", Value: strconv.FormatUint(*id, 10)})
	}
	if len(u.ODGM.nodes) > 0 {
		env = append(env, corev1.EnvVar{Name: "ODGM_MEMBERS", Value: strings.Trim(strings.ReplaceAll(fmt.Sprint(u.ODGM.nodes), " ", ","), "[]")})
	}
	env = append(env, u.zenohEnv(cmp.Or(u.ODGM.mode, "client"), routers)...)
	env = append(env, u.settings.AccessEnv()...)
	if u.ODGM.mode != "" && u.ODGM.mode != "client" {
		env = append(env, corev1.EnvVar{Name: "OPRC_ZENOH_PORT", Value: strconv.Itoa(ZenohPort)})
	}
	env = append(env, u.telemetry.env(u.Owner+"-odgm")...)
	return sortedEnv(env)
}

// GridSelector returns the labels of the data grid's pods.
func (u *Unit) GridSelector() map[string]string {
	return mergeMaps(map[string]string{classruntime.OwnerKey: u.Owner}, u.classLabels())
}

// headlessService returns the Service of the data grid's pods. It also publishes pods that are not
// ready, because the controller queries them for the package that they have read.
func (u *Unit) headlessService() *unstructured.Unstructured {
	s := corev1.Service{ObjectMeta: u.meta(u.ODGM.Name, u.classLabels()), Spec: corev1.ServiceSpec{
		ClusterIP: corev1.ClusterIPNone, PublishNotReadyAddresses: true,
		Selector: u.GridSelector(),
		Ports: []corev1.ServicePort{
			{Name: "http", Port: httpPort, TargetPort: intstr.FromString("http"), Protocol: corev1.ProtocolTCP},
			{Name: "zenoh", Port: ZenohPort, TargetPort: intstr.FromString("zenoh"), Protocol: corev1.ProtocolTCP},
			{Name: "members", Port: memberPort, TargetPort: intstr.FromString("members"), Protocol: corev1.ProtocolTCP},
		},
	}}
	return toUnstructured(corev1.SchemeGroupVersion.WithKind("Service"), &s)
}
