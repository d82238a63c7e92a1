package pm

import (
	"context"
	"time"

	"github.com/hpcclab/oaas-go/api/opackage"
)

// Environment is a place where units run, such as a cluster or this machine.
type Environment interface {
	Name() string
	// Deploy deploys units of one package, and replaces units with the same ids. If it fails, the
	// previous units keep running. Repeating it changes nothing. tell is called for each step.
	Deploy(ctx context.Context, units []Unit, tell func(Step)) error
	// Delete deletes units of one package and, with purge, their objects. Unknown units are not an
	// error.
	Delete(ctx context.Context, ids []string, purge bool) error
	// Runtimes returns the running units, sorted by id.
	Runtimes(ctx context.Context) ([]Runtime, error)
	// Health returns the health of the environment. It fails if that cannot be determined.
	Health(ctx context.Context) (Health, error)
}

// Requester is an Environment that stores requested units and keeps working on them, even if they
// fail. Callers therefore do not have to wait, but they have to revert a request if the deployment
// is rolled back.
type Requester interface {
	// Request requests units like Deploy, but does not wait until they run. Runtimes reports their
	// progress.
	Request(ctx context.Context, units []Unit) error
}

// Unit is one class of a package in one environment.
type Unit struct {
	// ID identifies the unit in its environment for its whole life.
	ID string `json:"id"`
	// Package does not include deployments.
	Package    *opackage.Package    `json:"package"`
	Deployment *opackage.Deployment `json:"deployment"`
	// Origin is the folder to which the sources of functions are relative. It is empty for a
	// document without a folder.
	Origin string `json:"origin,omitempty"`
}

// Step is a step of a deployment.
type Step struct {
	Name     string
	Function string
	Message  string
	Took     time.Duration
	// Begins is true if the step only begins; another one follows when it is done.
	Begins bool
}

// The conditions of a runtime.
const (
	ConditionPending   = "Pending"
	ConditionDeploying = "Deploying"
	ConditionRunning   = "Running"
	ConditionDown      = "Down"
	ConditionDeleted   = "Deleted"
	ConditionUnknown   = "Unknown"
)

// The phases of a runtime.
const (
	PhaseProvisioning = "RESOURCE_PROVISIONING"
	PhaseRunning      = "RUNNING"
	PhaseFailed       = "FAILED"
	PhaseUnknown      = "UNKNOWN"
)

// Runtime is a running unit, in the JSON format of OaaS-RS.
type Runtime struct {
	ID                string         `json:"id"`
	DeploymentUnitID  string         `json:"deployment_unit_id"`
	PackageName       string         `json:"package_name"`
	ClassKey          string         `json:"class_key"` // <package>.<class>
	TargetEnvironment string         `json:"target_environment"`
	ClusterName       *string        `json:"cluster_name"`
	Status            *RuntimeStatus `json:"status"`
	NFRCompliance     *NFRCompliance `json:"nfr_compliance"`
	ResourceRefs      []ResourceRef  `json:"resource_refs"`
	CreatedAt         string         `json:"created_at"`
	UpdatedAt         string         `json:"updated_at"`
	PartitionCount    uint32         `json:"partition_count"`
}

// RuntimeStatus is the state of a runtime.
type RuntimeStatus struct {
	Condition   string           `json:"condition"`
	Phase       string           `json:"phase"`
	Message     *string          `json:"message"`
	LastUpdated string           `json:"last_updated"`
	Functions   []FunctionStatus `json:"functions,omitempty"`
	// Copies are the copies of the objects, if the environment has them for each class.
	Copies []CopyStatus `json:"copies,omitempty"`
	// CopiesProblem says what several copies lack to go on without any one of their nodes.
	CopiesProblem string `json:"copies_problem,omitempty"`
}

// CopyStatus is a copy of the objects of a class. State is Missing, NotReady, Joining or Ready.
type CopyStatus struct {
	Name  string `json:"name"`
	State string `json:"state"`
	Leads bool   `json:"leads"`
}

// FunctionStatus is the state of a function in a runtime.
type FunctionStatus struct {
	FunctionKey        string  `json:"function_key"`
	Service            string  `json:"service"`
	Port               uint32  `json:"port"`
	PredictedURL       string  `json:"predicted_url"`
	ObservedURL        *string `json:"observed_url"`
	Template           string  `json:"template"`
	Ready              *bool   `json:"ready"`
	Reason             *string `json:"reason"`
	Message            *string `json:"message"`
	LastTransitionTime *string `json:"last_transition_time"`
	// Replicas is the number of the function's pods, and ReadyReplicas the number of those that
	// accept calls. They are nil if they are unknown or if the function has no pods of its own.
	Replicas      *uint32 `json:"replicas,omitempty"`
	ReadyReplicas *uint32 `json:"ready_replicas,omitempty"`
	// ColdStarts is how often the function got an instance while it had none.
	ColdStarts uint32 `json:"cold_starts,omitempty"`
	// Revisions are the revisions that receive calls, if the environment distinguishes revisions.
	Revisions []RevisionStatus `json:"revisions,omitempty"`
}

// RevisionStatus is a revision of a function with its share of the calls, in percent.
type RevisionStatus struct {
	Name          string `json:"name"`
	Percent       uint32 `json:"percent"`
	Replicas      uint32 `json:"replicas"`
	ReadyReplicas uint32 `json:"ready_replicas"`
}

// NFRCompliance describes which requirements are met.
type NFRCompliance struct {
	OverallStatus      string  `json:"overall_status"`
	ThroughputStatus   *string `json:"throughput_status"`
	LatencyStatus      *string `json:"latency_status"`
	AvailabilityStatus *string `json:"availability_status"`
	LastChecked        string  `json:"last_checked"`
}

// ResourceRef identifies a resource that was created for a runtime.
type ResourceRef struct {
	Kind      string  `json:"kind"`
	Name      string  `json:"name"`
	Namespace *string `json:"namespace"`
	UID       *string `json:"uid"`
}

// The statuses of an environment.
const (
	Healthy       = "Healthy"
	Degraded      = "Degraded" // it serves, but with reduced capacity
	Unhealthy     = "Unhealthy"
	UnknownHealth = "Unknown"
)

// Health is the health of an environment, in the JSON format of OaaS-RS. Unknown values are nil.
type Health struct {
	ClusterName  string   `json:"cluster_name"`
	Status       string   `json:"status"`
	CRMVersion   *string  `json:"crm_version"`
	LastSeen     string   `json:"last_seen"`
	NodeCount    *uint32  `json:"node_count"`
	ReadyNodes   *uint32  `json:"ready_nodes"`
	Availability *float64 `json:"availability"`
	// Message says why the status is unknown.
	Message string `json:"message,omitempty"`
}

// gateway is an Environment that knows the address of its gateway.
type gateway interface{ GatewayURL() string }
