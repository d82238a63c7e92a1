// Package control defines the messages of the control API. `oaas dev` serves this API beside the
// gateway, for its command line and its terminal UI.
//
// Guarantee: the messages are plain data with stable JSON names; fields are only added. Streams
// have the type application/x-ndjson, with one message per line.
package control

import (
	"time"

	"github.com/hpcclab/oaas-go/api/opackage"
)

// The paths of the control API.
const (
	ProjectsPath  = "/api/v1/projects"
	FunctionsPath = "/api/v1/local/functions"
	// OutputPath is the path below which Package Managers have what functions print.
	OutputPath = "/api/v1/functions"
	StatusPath = "/api/v1/status"
	// MembersPath is also that of oaas-odgm. Below it are the orders to a member, such as /2/lead.
	MembersPath = "/members"
)

// ContentType is the content type of streams.
const ContentType = "application/x-ndjson"

// DeployRequest is a request to deploy or redeploy the project in a directory.
type DeployRequest struct {
	// Dir is an absolute path on the machine that runs the platform.
	Dir string `json:"dir"`
}

// The steps of a deployment, in order.
const (
	StepValidate = "validate"
	StepBuild    = "build"
	StepStart    = "start"
	StepDeploy   = "deploy"
	StepReady    = "ready"
)

// Progress is one line of the response to a DeployRequest. The last line has Done or Error.
type Progress struct {
	Step     string `json:"step,omitempty"`
	Function string `json:"function,omitempty"`
	Message  string `json:"message,omitempty"`
	Millis   int64  `json:"ms,omitempty"`
	// Begins is true if the step only begins. Another line follows when it is done.
	Begins bool `json:"begins,omitempty"`

	Done      bool     `json:"done,omitempty"`
	Package   string   `json:"package,omitempty"`
	Classes   []string `json:"classes,omitempty"`
	Functions []string `json:"functions,omitempty"`

	Error *Error `json:"error,omitempty"`
}

// Error is the reason for which a request failed. Code is one of the gateway's error codes.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	// Function is the name of the function that does not start, if that is the reason.
	Function string `json:"function,omitempty"`
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Project is a deployed project.
type Project struct {
	Package   string     `json:"package"`
	Version   string     `json:"version,omitempty"`
	Dir       string     `json:"dir"`
	Deployed  time.Time  `json:"deployed"`
	Classes   []Class    `json:"classes"`
	Functions []Function `json:"functions"`
	// Error is the reason for which the newest source is not served.
	Error string `json:"error,omitempty"`
}

// Class describes a class of a project as it is currently served.
type Class struct {
	Name          string         `json:"name"`
	Engine        string         `json:"engine"`
	Partitions    int            `json:"partitions"`
	Methods       []Method       `json:"methods"`
	Triggers      []Trigger      `json:"triggers"`
	Subscriptions []Subscription `json:"subscriptions"`
}

// Method is a method of a class.
type Method struct {
	Name      string `json:"name"`
	Function  string `json:"function"`
	Stateless bool   `json:"stateless"`
	Readonly  bool   `json:"readonly"`
}

// Trigger describes a trigger of a class as text.
type Trigger struct {
	Name      string `json:"name"`
	On        string `json:"on"`
	Condition string `json:"condition,omitempty"`
	Target    string `json:"target"`
}

// Subscription describes which events call which method.
type Subscription struct {
	Type   string `json:"type"`
	Source string `json:"source,omitempty"`
	Method string `json:"method"`
}

// Function describes a function and the state of its instances.
type Function struct {
	Name    string `json:"name"`
	Package string `json:"package"`
	// Version is the version of the package.
	Version string `json:"version,omitempty"`
	Key     string `json:"key"`
	// Runtime is "go", "python", "node", "wasm" or "command", "image" if a cluster runs the
	// function, or "url" if the function runs outside the platform.
	Runtime string `json:"runtime"`
	// Contract is the protocol by which the function is called: http, or grpc for function
	// containers of OaaS-RS.
	Contract string `json:"contract"`
	Source   string `json:"source,omitempty"`
	URL      string `json:"url,omitempty"`
	// Image is the container image that a cluster runs, and Scaling the limits on the number of its
	// pods.
	Image   string   `json:"image,omitempty"`
	Scaling *Scaling `json:"scaling,omitempty"`
	// State is one of the states below. If the function has several runs, it is the state that most
	// needs attention.
	State    string `json:"state"`
	Revision string `json:"revision,omitempty"`
	Build    string `json:"build,omitempty"`
	// Instances is the number of instances that are ready, and Starting the number of those that
	// are not ready yet.
	Instances  int `json:"instances"`
	Starting   int `json:"starting"`
	Queued     int `json:"queued"`
	InFlight   int `json:"in_flight"`
	ColdStarts int `json:"cold_starts"`
	Crashes    int `json:"crashes"`
	// Failure is the reason for the last crash of an instance, with the last lines of its output.
	Failure string `json:"failure,omitempty"`
	// Methods are the methods that the function implements.
	Methods []Binding `json:"methods"`
	// Runs describes where the function runs. A cluster runs it separately for each class, oaas dev
	// once for all classes.
	Runs []Run `json:"runs"`
}

// The states of functions and runs.
const (
	StateReady    = "ready"
	StateIdle     = "idle" // no instance runs; the next call starts one
	StateStarting = "starting"
	StateFailing  = "failing"
	StateExternal = "external" // runs outside the platform
	StateUnknown  = "unknown"  // the environment does not report a state
	StateNone     = "not deployed"
)

// Scaling limits the instances of a function. A Max or Concurrency of 0 means no limit.
type Scaling struct {
	Min         uint32 `json:"min"`
	Max         uint32 `json:"max"`
	Concurrency uint32 `json:"concurrency"`
	// Autoscaling holds further settings of the package for Knative's autoscaler.
	Autoscaling map[string]string `json:"autoscaling,omitempty"`
}

// Run describes a function in one environment.
type Run struct {
	// Class is the class that the function runs for. It is empty if the function runs for all
	// classes of the package.
	Class       string `json:"class,omitempty"`
	Environment string `json:"environment"`
	// Condition is the condition of the class: Pending, Deploying, Running, Down, Deleted or
	// Unknown.
	Condition string `json:"condition,omitempty"`
	State     string `json:"state"`
	// Message describes the problem, if there is one.
	Message string `json:"message,omitempty"`
	// Instances is the number of instances that are ready, and Starting the number of those that
	// are not ready yet.
	Instances int `json:"instances"`
	Starting  int `json:"starting"`
	// ClassURL is the address at which external clients call the class, and URL the address at
	// which the environment calls the function.
	ClassURL string `json:"class_url,omitempty"`
	URL      string `json:"url,omitempty"`
	// Revisions are the revisions that receive calls.
	Revisions []Revision `json:"revisions,omitempty"`
	// Since is the time of the last state change, in RFC 3339 format.
	Since string `json:"since,omitempty"`
}

// Revision describes a revision of a function. Percent is its share of the calls.
type Revision struct {
	Name      string `json:"name"`
	Percent   int    `json:"percent"`
	Instances int    `json:"instances"`
	Starting  int    `json:"starting"`
}

// Binding describes a method that a function implements.
type Binding struct {
	Class     string `json:"class"`
	Method    string `json:"method"`
	Stateless bool   `json:"stateless"`
	Readonly  bool   `json:"readonly"`
	// Access is the access modifier of the method: PUBLIC, INTERNAL or PRIVATE.
	Access string `json:"access"`
}

// Bindings returns the methods of a package that the function with the given key implements.
func Bindings(p *opackage.Package, key string) []Binding {
	list := []Binding{}
	for i := range p.Classes {
		c := &p.Classes[i]
		for j := range c.Bindings {
			if b := &c.Bindings[j]; b.FunctionKey == key {
				list = append(list, Binding{
					Class: p.ClassName(c.Key), Method: b.Name, Stateless: b.Stateless, Readonly: b.IsReadonly(), Access: string(b.EffectiveAccess()),
				})
			}
		}
	}
	return list
}

// LogLine is a line of output of a function.
type LogLine struct {
	Time     time.Time `json:"time"`
	Function string    `json:"function"`
	Revision string    `json:"revision,omitempty"`
	PID      int       `json:"pid,omitempty"`
	// Class and Pod are only set for functions that run on a cluster.
	Class string `json:"class,omitempty"`
	Pod   string `json:"pod,omitempty"`
	// Stream is stdout or stderr, or output for functions on a cluster, which do not distinguish
	// the two.
	Stream string `json:"stream"`
	Text   string `json:"text"`
	// Missed is the number of lines before this one that were dropped because the reader was too
	// slow.
	Missed int `json:"missed,omitempty"`
}

// Status describes the running platform.
type Status struct {
	Address string `json:"address"`
	// Zenoh is the endpoint of the Zenoh router. ZenohNote explains why it is not the default one,
	// if so.
	Zenoh     string `json:"zenoh"`
	ZenohNote string `json:"zenoh_note,omitempty"`
	// MQTT is the address for MQTT clients, and MQTTNote explains it like ZenohNote.
	MQTT     string    `json:"mqtt"`
	MQTTNote string    `json:"mqtt_note,omitempty"`
	DataDir  string    `json:"data_dir"`
	PID      int       `json:"pid"`
	Version  string    `json:"version"`
	Started  time.Time `json:"started"`
	Ready    bool      `json:"ready"`
	// Nodes is the number of nodes that keep copies of the data, or 0 without.
	Nodes int `json:"nodes,omitempty"`
}
