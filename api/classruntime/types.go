// Package classruntime defines the ClassRuntime custom resource (oaas.io/v1alpha1), which describes
// how an environment runs one class of a package. The fields have the names of OaaS-RS, in snake
// case; settings without a field in OaaS-RS are in package and deployment.
//
// +kubebuilder:object:generate=true
// +groupName=oaas.io
// +versionName=v1alpha1
package classruntime

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GroupVersion is the API group and version of ClassRuntime.
var GroupVersion = schema.GroupVersion{Group: "oaas.io", Version: "v1alpha1"}

// Labels, annotations and other names that the controller sets on the resource and its children.
const (
	// DeploymentIDKey is the label and annotation that hold the ID of the deployment unit in the
	// Package Manager.
	DeploymentIDKey = "oaas.io/deployment-id"
	// CorrelationIDKey is the annotation with the x-correlation-id of the last request that created
	// or changed the resource.
	CorrelationIDKey = "oaas.io/correlation-id"
	// OwnerKey is a label of all children. Its value is the name of their ClassRuntime.
	OwnerKey = "oaas.io/owner"
	// ClassKey is a label of the children that serve a class. Its value is the sanitised name of
	// the class.
	ClassKey = "oaas.io/class"
	// FunctionKey is a label of the children that run a function. Its value is the sanitised key of
	// the function.
	FunctionKey = "oaas.io/function"
	// PurgeKey is the annotation that, if "true", deletes the volumes together with the
	// ClassRuntime.
	PurgeKey = "oaas.io/purge"
	// FenceKey is the annotation with the fencing token of the Package Manager that last changed
	// the resource. Its value is the domain that issues the tokens, a space, and the token.
	FenceKey = "oaas.io/fence"
	// Finalizer is the finalizer that OaaS-RS and older releases set. The controller removes it:
	// Kubernetes deletes the children through their owner references.
	Finalizer = "oaas.io/finalizer"
	// FieldManager is the field manager of the controller's server-side apply requests.
	FieldManager = "oprc-crm"
)

// ClassRuntime describes how an environment runs a class of a package.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:path=classruntimes,singular=classruntime,scope=Namespaced,shortName=crt,categories=oaas
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$')",message="the name has to be a DNS label of at most 63 characters (a-z, 0-9, -): the children's names begin with it"
// +kubebuilder:printcolumn:name="Class",type=string,JSONPath=`.spec.package_class_key`
// +kubebuilder:printcolumn:name="Available",type=string,JSONPath=`.status.conditions[?(@.type=="Available")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Available")].reason`
// +kubebuilder:printcolumn:name="Phase",type=string,JSONPath=`.status.phase`,priority=1
// +kubebuilder:printcolumn:name="Message",type=string,JSONPath=`.status.message`,priority=1
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type ClassRuntime struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   Spec   `json:"spec"`
	Status Status `json:"status,omitempty"`
}

// ClassRuntimeList is a list of class runtimes.
//
// +kubebuilder:object:root=true
type ClassRuntimeList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []ClassRuntime `json:"items"`
}

// Spec is the desired state of a class runtime.
//
// +kubebuilder:validation:XValidation:rule="!has(oldSelf.package_class_key) || has(self.package_class_key) && self.package_class_key == oldSelf.package_class_key",message="package_class_key cannot change: the volumes have the objects of that class; make another ClassRuntime"
// +kubebuilder:validation:XValidation:rule="!has(self.deployment) || has(self.package)",message="deployment is given without package: give both or none"
// +kubebuilder:validation:XValidation:rule="has(self.package) || !has(self.functions) || self.functions.all(f, has(f.provision_config) && (has(f.provision_config.container_image) || has(f.provision_config.wasm_module_url)))",message="a function has neither container_image nor wasm_module_url, so nothing can run it"
type Spec struct {
	// PackageClassKey is the name by which callers address the class: <package>.<class>.
	//
	// +kubebuilder:validation:MaxLength=201
	// +kubebuilder:validation:Pattern=`^\S*$`
	PackageClassKey string `json:"package_class_key,omitempty"`
	// PackageVersion is the version of the package. It is informational.
	PackageVersion string `json:"package_version,omitempty"`
	// Package is the complete package document, and Deployment is the deployment of the class.
	// Without them the class is a class of OaaS-RS, which Functions and OdgmConfig fully describe.
	//
	// +kubebuilder:pruning:PreserveUnknownFields
	// +optional
	Package *runtime.RawExtension `json:"package,omitempty"`
	// +kubebuilder:pruning:PreserveUnknownFields
	// +optional
	Deployment *runtime.RawExtension `json:"deployment,omitempty"`
	// SelectedTemplate is the name or alias of a template. If it is empty, the environment and the
	// requirements determine the template.
	//
	// +kubebuilder:validation:Enum="";dev;edge;k8s_deployment;deployment;k8s;knative;kn;knsvc
	SelectedTemplate string `json:"selected_template,omitempty"`
	// Addons lists the components that may run beside the functions. If it is absent, all are
	// allowed.
	//
	// +kubebuilder:validation:MaxItems=20
	// +optional
	Addons []string `json:"addons,omitempty"`
	// +optional
	OdgmConfig *OdgmConfig `json:"odgm_config,omitempty"`
	// Functions are the functions of the class, identified by their keys.
	//
	// +listType=map
	// +listMapKey=function_key
	// +kubebuilder:validation:MaxItems=200
	// +optional
	Functions []Function `json:"functions,omitempty"`
	// +optional
	NfrRequirements *NfrRequirements `json:"nfr_requirements,omitempty"`
	// +optional
	Enforcement *Enforcement `json:"enforcement,omitempty"`
	// +optional
	Telemetry *Telemetry `json:"telemetry,omitempty"`
}

// OdgmConfig configures how the object data grid stores the objects of the class.
type OdgmConfig struct {
	// +listType=set
	// +optional
	Collections []string `json:"collections,omitempty"`
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=65536
	// +optional
	PartitionCount *int32 `json:"partition_count,omitempty"`
	// +kubebuilder:validation:Minimum=1
	// +optional
	ReplicaCount *int32 `json:"replica_count,omitempty"`
	// +kubebuilder:validation:Enum="";none;basic;single;mst;raft
	ShardType string `json:"shard_type,omitempty"`
	// +optional
	Invocations *Invocations `json:"invocations,omitempty"`
	// +optional
	Options map[string]string `json:"options,omitempty"`
	Log     string            `json:"log,omitempty"`
	// +kubebuilder:validation:Enum="";peer;client;router
	ZenohMode string `json:"zenoh_mode,omitempty"`
	// +optional
	EnvNodeIDs map[string][]uint64 `json:"env_node_ids,omitempty"`
	// +optional
	NodeID *uint64 `json:"node_id,omitempty"`
	// +optional
	CollectionAssignments map[string][]Assignment `json:"collection_assignments,omitempty"`
}

// Invocations configures where the methods of an OaaS-RS class run.
type Invocations struct {
	// +optional
	FnRoutes map[string]Route `json:"fn_routes,omitempty"`
	// +optional
	DisabledFn []string `json:"disabled_fn,omitempty"`
}

// Route describes where one method runs. An empty URL is replaced with the URL of the function that
// has the same key.
type Route struct {
	URL string `json:"url,omitempty"`
	// +optional
	WasmModuleURL *string `json:"wasm_module_url,omitempty"`
	// +optional
	WasmFuel *uint64 `json:"wasm_fuel,omitempty"`
	// +optional
	Stateless *bool `json:"stateless,omitempty"`
	// +optional
	Standby *bool `json:"standby,omitempty"`
	// +optional
	ActiveGroup []uint64 `json:"active_group,omitempty"`
	FunctionKey string   `json:"function_key,omitempty"`
}

// Assignment lists the nodes that hold the shards of a partition.
type Assignment struct {
	// +optional
	Primary *uint64 `json:"primary,omitempty"`
	// +optional
	Replica []uint64 `json:"replica,omitempty"`
	// +optional
	ShardIDs []uint64 `json:"shard_ids,omitempty"`
}

// Function describes how the environment runs a function of the class.
type Function struct {
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=100
	FunctionKey string `json:"function_key"`
	// +optional
	Description *string `json:"description,omitempty"`
	// +optional
	AvailableLocation *string `json:"available_location,omitempty"`
	// +optional
	ProvisionConfig *ProvisionConfig `json:"provision_config,omitempty"`
	// Config holds the environment variables of the container.
	//
	// +kubebuilder:validation:MaxProperties=500
	// +kubebuilder:validation:XValidation:rule="self.all(name, name.size() <= 200 && name.matches('^[-._a-zA-Z][-._a-zA-Z0-9]*$'))",message="a name of a variable has letters, digits, _, - and ., and no digit first"
	// +optional
	Config map[string]string `json:"config,omitempty"`
}

// ProvisionConfig describes the resources that a function needs. Quantities have the Kubernetes
// format.
//
// +kubebuilder:validation:XValidation:rule="!has(self.min_scale) || !has(self.max_scale) || self.max_scale == 0 || self.min_scale <= self.max_scale",message="min_scale is more than max_scale"
type ProvisionConfig struct {
	// +kubebuilder:validation:MaxLength=1000
	// +kubebuilder:validation:Pattern=`^\S*$`
	// +optional
	ContainerImage *string `json:"container_image,omitempty"`
	// +optional
	WasmModuleURL *string `json:"wasm_module_url,omitempty"`
	// +optional
	WasmFuel *uint64 `json:"wasm_fuel,omitempty"`
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=65535
	// +optional
	Port *int32 `json:"port,omitempty"`
	// MaxConcurrency is the maximum number of concurrent calls to a pod; 0 means no limit.
	//
	// +kubebuilder:validation:Minimum=0
	MaxConcurrency int64 `json:"max_concurrency,omitempty"`
	NeedHTTP2      bool  `json:"need_http2,omitempty"`
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:rule="self == '' || isQuantity(self) && quantity(self).compareTo(quantity('0')) >= 0",message="no quantity such as 250m, 2, 64Mi or 1G"
	// +optional
	CPURequest *string `json:"cpu_request,omitempty"`
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:rule="self == '' || isQuantity(self) && quantity(self).compareTo(quantity('0')) >= 0",message="no quantity such as 250m, 2, 64Mi or 1G"
	// +optional
	MemoryRequest *string `json:"memory_request,omitempty"`
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:rule="self == '' || isQuantity(self) && quantity(self).compareTo(quantity('0')) >= 0",message="no quantity such as 250m, 2, 64Mi or 1G"
	// +optional
	CPULimit *string `json:"cpu_limit,omitempty"`
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:rule="self == '' || isQuantity(self) && quantity(self).compareTo(quantity('0')) >= 0",message="no quantity such as 250m, 2, 64Mi or 1G"
	// +optional
	MemoryLimit *string `json:"memory_limit,omitempty"`
	// +kubebuilder:validation:Minimum=0
	// +optional
	MinScale *int32 `json:"min_scale,omitempty"`
	// +kubebuilder:validation:Minimum=0
	// +optional
	MaxScale *int32 `json:"max_scale,omitempty"`
}

// NfrRequirements are the non-functional requirements of the class. A nil field is no requirement.
type NfrRequirements struct {
	// +optional
	MinThroughputRPS *uint32 `json:"min_throughput_rps,omitempty"`
	// +optional
	MaxLatencyMs *uint32 `json:"max_latency_ms,omitempty"`
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=100
	// +optional
	AvailabilityPct *float64 `json:"availability_pct,omitempty"`
	// +optional
	Consistency *string `json:"consistency,omitempty"`
}

// Enforcement configures how the requirements are enforced: not at all (off), measured only
// (observe), or by adjusting the dimensions (enforce).
type Enforcement struct {
	// +kubebuilder:validation:Enum=off;observe;enforce
	// +optional
	Mode string `json:"mode,omitempty"`
	// +kubebuilder:validation:items:Enum=replicas;memory;cpu
	// +optional
	Dimensions []string `json:"dimensions,omitempty"`
}

// Telemetry configures the telemetry that the functions and the object data grid export.
type Telemetry struct {
	// +optional
	Enabled *bool `json:"enabled,omitempty"`
	// +optional
	Traces *bool `json:"traces,omitempty"`
	// +optional
	Metrics *bool `json:"metrics,omitempty"`
	// +optional
	Logs *bool `json:"logs,omitempty"`
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=1
	// +optional
	SamplingRate *float64 `json:"sampling_rate,omitempty"`
	ServiceName  string   `json:"service_name,omitempty"`
	// +optional
	ResourceAttributes map[string]string `json:"resource_attributes,omitempty"`
}

// The phases of a class runtime.
const (
	PhasePending     = "pending"
	PhaseApplying    = "applying"
	PhaseProgressing = "progressing"
	PhaseAvailable   = "available"
	PhaseDegraded    = "degraded"
	PhaseDeleting    = "deleting"
)

// The types of conditions.
const (
	Available           = "Available"
	Progressing         = "Progressing"
	Degraded            = "Degraded"
	NfrObserved         = "NfrObserved"
	TelemetryConfigured = "TelemetryConfigured"
	// Replicated reports whether a class that wants several copies has them, on enough nodes.
	Replicated        = "Replicated"
	TelemetryDegraded = "TelemetryDegraded"
)

// The reasons of conditions.
const (
	// ReasonReady is the reason of Available when the condition is true.
	ReasonReady = "Ready"
	// ReasonProgressing is the reason of Progressing while the newest generation is being rolled
	// out, ReasonSettled after it runs, and ReasonFailed if the rollout needs a change of the spec
	// or manual help. An older generation may still serve calls in that case.
	ReasonProgressing = "Progressing"
	ReasonSettled     = "Settled"
	ReasonFailed      = "Failed"
	ReasonDeleting    = "Deleting"
	// ReasonQueued is the reason of Progressing while the data grid waits to be replaced, because
	// the installation has changed and its data grids are replaced one after the other.
	ReasonQueued = "Queued"
	// Further reasons of Available and Degraded. Both conditions can also have reasons of
	// Kubernetes and Knative, such as CrashLoopBackOff or RevisionFailed.
	ReasonInvalidSpec    = "InvalidSpec"
	ReasonNameTaken      = "NameTaken"
	ReasonApplyFailed    = "ApplyFailed"
	ReasonNotReady       = "NotReady"
	ReasonPackageRefused = "PackageRefused"
	ReasonHealthy        = "Healthy"
	// ReasonFailedCreate means that Kubernetes does not create the data grid's pod, and
	// ReasonNodeLost that it does not replace it, because its node does not respond.
	ReasonFailedCreate = "FailedCreate"
	ReasonNodeLost     = "NodeLost"
	// ReasonNodeNeeded is the reason of Replicated if the copies on the other nodes are no
	// majority.
	ReasonNodeNeeded = "NodeNeeded"
)

// Status is the observed state of a class runtime.
type Status struct {
	Phase   string `json:"phase,omitempty"`
	Message string `json:"message,omitempty"`
	// ObservedGeneration is the latest generation that runs or whose rollout failed. The conditions
	// describe the newest generation.
	ObservedGeneration int64 `json:"observed_generation,omitempty"`
	// LastUpdated is the time of the last change of the status, in RFC 3339 format.
	LastUpdated string `json:"last_updated,omitempty"`
	// +listType=map
	// +listMapKey=type
	// +optional
	Conditions []metav1.Condition `json:"conditions,omitempty"`
	// +optional
	ResourceRefs []ResourceRef `json:"resource_refs,omitempty"`
	// +optional
	Functions []FunctionStatus `json:"functions,omitempty"`
	// +optional
	Routers []RouterEndpoint `json:"routers,omitempty"`
	// GridImage is the image of the data grid that last became ready.
	//
	// +optional
	GridImage string `json:"grid_image,omitempty"`
	// Copies are the copies of the objects that the class has or wants, each a pod of the data
	// grid.
	//
	// +optional
	Copies []CopyStatus `json:"copies,omitempty"`
	// NfrRecommendations holds the recommended value of each dimension: replicas, cpu (in
	// millicores) and memory (in bytes). If the class has several functions, the value is their
	// sum, and each function also has its own values under <function_key>/<dimension>.
	//
	// +optional
	NfrRecommendations map[string]int64 `json:"nfr_recommendations,omitempty"`
	// NfrObservedAt is the time at which the metrics were last evaluated, in RFC 3339 format.
	//
	// +optional
	NfrObservedAt string `json:"nfr_observed_at,omitempty"`
	// +optional
	LastAppliedRecommendations []Recommendation `json:"last_applied_recommendations,omitempty"`
	// +optional
	LastAppliedAt string `json:"last_applied_at,omitempty"`
}

// CopyStatus is the observed state of a copy of a class's objects.
type CopyStatus struct {
	// Name is the name of the pod.
	Name string `json:"name"`
	// State is Missing, NotReady, Joining or Ready.
	State string `json:"state"`
	// Leads reports whether this copy leads the others, or is the only one and serves.
	//
	// +optional
	Leads bool `json:"leads,omitempty"`
}

// The states of a copy.
const (
	CopyMissing  = "Missing" // it has no pod
	CopyNotReady = "NotReady"
	CopyJoining  = "Joining" // its pod is ready, but does not count as a complete copy
	CopyReady    = "Ready"
)

// ResourceRef identifies a child resource.
type ResourceRef struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// FunctionStatus is the observed state of a function.
type FunctionStatus struct {
	FunctionKey  string `json:"function_key"`
	Service      string `json:"service"`
	Port         int32  `json:"port"`
	PredictedURL string `json:"predicted_url"`
	// +optional
	ObservedURL *string `json:"observed_url,omitempty"`
	Template    string  `json:"template"`
	// +optional
	Ready *bool `json:"ready,omitempty"`
	// +optional
	Reason *string `json:"reason,omitempty"`
	// +optional
	Message *string `json:"message,omitempty"`
	// +optional
	LastTransitionTime *string `json:"lastTransitionTime,omitempty"`
	// Replicas is the number of pods of the function, and ReadyReplicas the number of pods that
	// accept calls. Both are absent if the function has no pods of its own.
	//
	// +optional
	Replicas *int32 `json:"replicas,omitempty"`
	// +optional
	ReadyReplicas *int32 `json:"ready_replicas,omitempty"`
	// ColdStarts is how often the function got a pod while it had none.
	//
	// +optional
	ColdStarts int32 `json:"cold_starts,omitempty"`
	// Revisions are the revisions of the Knative Service that receive calls.
	//
	// +optional
	Revisions []RevisionStatus `json:"revisions,omitempty"`
}

// RevisionStatus describes a revision of a function and its share of the calls.
type RevisionStatus struct {
	Name string `json:"name"`
	// Percent is the percentage of calls that the revision receives.
	Percent       int32 `json:"percent"`
	Replicas      int32 `json:"replicas"`
	ReadyReplicas int32 `json:"ready_replicas"`
}

// RouterEndpoint is the address of a Zenoh router that the components of the class connect to.
type RouterEndpoint struct {
	Service string `json:"service"`
	Port    int32  `json:"port"`
}

// Recommendation is a recommended value that the controller applied, with its basis.
type Recommendation struct {
	Component string `json:"component"`
	Dimension string `json:"dimension"`
	Target    int64  `json:"target"`
	// +optional
	Basis *string `json:"basis,omitempty"`
	// +optional
	Confidence *float64 `json:"confidence,omitempty"`
}
