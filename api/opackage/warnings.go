package opackage

import (
	"cmp"
	"slices"
	"strings"
)

// Warnings returns the settings in a document that have no effect on this platform, each with the
// reason. A document with warnings can still be deployed, because packages for OaaS-RS often
// contain settings that have no effect there either.
//
// The document must be valid according to Validate. docs/differences.md lists all such settings.
func (p *Package) Warnings() []Problem {
	w := &warner{validator: newValidator(p)}
	if p.places != nil {
		w.file = p.places.file
	}
	for i := range p.Classes {
		w.class(index("classes", i), &p.Classes[i])
	}
	for i := range p.Functions {
		w.function(index("functions", i), &p.Functions[i])
	}
	for i := range p.Deployments {
		w.deployment(index("deployments", i), &p.Deployments[i])
	}
	slices.SortStableFunc(w.problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	return w.problems
}

// DeploymentWarnings returns the settings of a deployment that have no effect on this platform,
// each with the reason. The paths are relative to the deployment.
func DeploymentWarnings(d *Deployment) []Problem {
	w := &warner{validator: newValidator(&Package{})}
	w.deployment("", d)
	for i := range w.problems {
		w.problems[i].Path = strings.TrimPrefix(w.problems[i].Path, ".")
	}
	return w.problems
}

// warner collects warnings and uses the validator to find their positions.
type warner struct{ *validator }

// given adds a warning if a setting is present.
func (w *warner) given(path string, there bool, why string) {
	if there {
		w.fail(path, "has no effect: %s", why)
	}
}

// local is like given, for a setting that has an effect on clusters.
func (w *warner) local(path string, there bool, why string) {
	if there {
		w.given(path, true, why)
		w.problems[len(w.problems)-1].Local = true
	}
}

// unused maps options that are validated but have no effect to the reason.
var unused = map[string]string{
	"storage_path":           "the data is in the platform's data folder (oaas dev --data), one folder for each class and partition",
	"batch_size":             "concurrent writes are always committed together",
	"timeout_ms":             "the timeout of a method is set in its function binding",
	"enable_metrics":         "metrics are always available at /metrics",
	"offload_max_pool_size":  "max_concurrency in provision_config limits the concurrent calls of an instance",
	"pool_max_idle_lifetime": "connections to functions are reused as long as they work",
	"pool_max_lifetime":      "connections to functions are reused as long as they work",
	"mst_sync_interval":      "each write reaches all copies, so there is nothing to synchronise later",
	"mst_sync_events":        "all changes are published by the copy that serves",
	"raft_net_leader_only":   "one copy serves, and the others are ready when they can take over",
	"raft_init_leader_only":  "the copies form their group by themselves",
}

func (w *warner) options(path string, options map[string]string) {
	for _, name := range sortedKeys(options) {
		why, ok := unused[name]
		switch name {
		case "enable_metrics":
			ok = strings.EqualFold(options[name], "false")
		case "mst_sync_events":
			ok = strings.EqualFold(options[name], "true")
		}
		w.given(keyPath(path, name), ok, why)
	}
}

func (w *warner) class(path string, c *Class) {
	w.options(path+".options", c.Options)
	s := c.StateSpec
	if s == nil {
		return
	}
	provider := settings(c.Options, s.Persistent).Engine
	w.given(path+".state_spec.default_provider", s.DefaultProvider != "" && s.DefaultProvider != string(provider),
		"objects are stored by engine "+string(provider)+"; persistent and the option storage_backend select it")
	w.given(path+".state_spec.serialization_format", s.SerializationFormat != "", "entries are bytes, which functions interpret")
	for i, spec := range s.KeySpecs {
		if why := checkKey(spec.Name); why != "" && spec.TTL == "" {
			w.given(index(path+".state_spec.key_specs", i)+".name", true, "no entry can have this key, because it "+why)
		}
	}
}

func (w *warner) function(path string, f *Function) {
	w.given(path+".function_type", slices.Contains([]FunctionType{BuiltinFunction, MacroFunction, LogicalFunction}, f.FunctionType),
		"all functions except WASM run in the same way")
	if f.Provision == nil {
		return
	}
	w.given(path+".provision_config.wasm_fuel", f.Provision.WasmFuel != nil,
		"modules are stopped at the timeout of the method, not after a number of instructions")
}

func (w *warner) deployment(path string, d *Deployment) {
	const later = "it applies to clusters only"
	w.local(path+".nfr_requirements", d.NFR.MinThroughputRPS != nil || d.NFR.CPUUtilizationTarget != nil, later)
	w.local(path+".telemetry", d.Telemetry != nil, "telemetry is set up for the whole platform, with the environment variables OTEL_*")
	for i := range d.Functions {
		f := &d.Functions[i]
		w.local(index(path+".functions", i), f.QoS != nil || f.AvailableLocation != nil,
			later+"; its config and provision_config are used")
	}
	if d.Odgm != nil {
		w.odgm(path+".odgm", d.Odgm)
	}
}

func (w *warner) odgm(path string, o *OdgmData) {
	w.options(path+".options", o.Options)
	w.local(path+".replica_count", o.ReplicaCount != nil && *o.ReplicaCount > 1, "oaas dev keeps one copy, or as many as --nodes says")
	w.local(path+".shard_type", o.ShardType != nil && (*o.ShardType == Raft || *o.ShardType == MST),
		"all copies are kept by Raft, and reads and writes are always linearizable")
	w.given(path+".collections", len(o.Collections) > 0, "each class is one collection, named package.class")
	w.local(path+".env_node_ids", len(o.EnvNodeIDs) > 0, "the process is the only node")
	w.local(path+".log", o.Log != nil, "flags of oaas dev set the log level")
	w.local(path+".zenoh_mode", o.ZenohMode != nil, "the objects are in the same process as the gateway")
	if o.Invocations == nil {
		return
	}
	for _, name := range sortedKeys(o.Invocations.Routes) {
		r := o.Invocations.Routes[name]
		w.given(keyPath(path+".invocations.fn_routes", name), r.Standby || len(r.ActiveGroup) > 0,
			"one copy serves all methods")
	}
}
