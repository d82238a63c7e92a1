package pm

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
)

// runtimeSnapshot holds what runs in all environments at one moment, by environment and unit.
type runtimeSnapshot struct {
	units map[string]map[string]Runtime
	// silent holds the errors of environments that did not answer.
	silent map[string]error
}

// queryRuntimes queries all environments concurrently.
func (m *Manager) queryRuntimes(ctx context.Context) runtimeSnapshot {
	s := runtimeSnapshot{units: map[string]map[string]Runtime{}, silent: map[string]error{}}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, env := range m.opt.Environments {
		all.Go(func() {
			list, err := env.Runtimes(ctx)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				s.silent[env.Name()] = err
				return
			}
			units := make(map[string]Runtime, len(list))
			for _, r := range list {
				units[r.ID] = r
			}
			s.units[env.Name()] = units
		})
	}
	all.Wait()
	return s
}

// lacks reports whether a unit of a deployment is missing in an environment that answered. A unit
// that another environment runs is not missing: the two have exchanged their names.
func (s runtimeSnapshot) lacks(r *deploymentRecord) bool {
	for env, id := range r.Units {
		units, answered := s.units[env]
		if _, known := units[id]; answered && !known && s.environmentOf(id) == "" {
			return true
		}
	}
	return false
}

// worst lists conditions in order of severity. The condition of a deployment is the worst one of
// its units.
var worst = []opackage.DeploymentCondition{opackage.Down, opackage.Deploying, opackage.Pending, opackage.Running}

var conditions = map[string]opackage.DeploymentCondition{
	ConditionPending: opackage.Pending, ConditionDeploying: opackage.Deploying, ConditionRunning: opackage.Running,
	ConditionDown: opackage.Down, ConditionDeleted: opackage.Down, ConditionUnknown: opackage.Pending,
}

// refresh returns the document of a deployment with the current condition of its units, and the
// reasons if it is not running.
func (s runtimeSnapshot) refresh(r *deploymentRecord) *opackage.Deployment {
	d := *r.Deployment
	if d.Status != nil {
		status := *d.Status
		status.Revision, status.Project = uint32(r.Revision), r.Project
		d.Status = &status
	}
	if r.Pending {
		return &d
	}
	at, serving := len(worst)-1, r
	var reasons []string
	for _, env := range d.TargetEnvs {
		condition, reason := s.condition(env, r.Units[env])
		if why := r.Failed[env]; why != "" {
			condition, reason = opackage.Down, "environment "+env+": "+why
		}
		if unit := s.units[env][r.Units[env]]; unit.Status != nil && unit.Status.Phase == PhaseFailed && r.Before != nil {
			serving = r.Before
		}
		at = min(at, slices.Index(worst, condition))
		if reason != "" {
			reasons = append(reasons, reason)
		}
	}
	if r.Refused != "" {
		reasons = append(reasons, r.Refused)
	}
	d.Condition = worst[at]
	if d.Status != nil {
		d.Status.LastError = nil
		if len(reasons) > 0 {
			d.Status.LastError = new(strings.Join(reasons, "; "))
		}
		if d.Condition == opackage.Running {
			d.Status.ServingRevision = uint32(serving.Revision)
			if v := serving.Package.Version; v != nil {
				d.Status.ServingVersion = *v
			}
		}
	}
	return &d
}

func (s runtimeSnapshot) condition(env, id string) (opackage.DeploymentCondition, string) {
	if err := s.silent[env]; err != nil {
		return opackage.Pending, "environment " + env + " does not respond: " + err.Error()
	}
	runtime, known := s.units[env][id]
	switch {
	case s.units[env] == nil:
		return opackage.Pending, "environment " + env + " is not configured; the unit " + id + " stays recorded"
	case known:
	case s.environmentOf(id) != "":
		return opackage.Down, "the unit " + id + " of environment " + env + " runs in " + s.environmentOf(id) + "; are the addresses of the two exchanged?"
	default:
		return opackage.Down, "environment " + env + " does not have the unit " + id + "; deploy it again"
	}
	if runtime.Status == nil {
		return opackage.Pending, ""
	}
	condition := conditions[runtime.Status.Condition]
	if condition == "" {
		condition = opackage.Pending
	}
	if condition == opackage.Running && runtime.Status.Phase != PhaseFailed || runtime.Status.Message == nil {
		// a unit that runs and has failed runs the previous version
		return condition, ""
	}
	return condition, *runtime.Status.Message
}

// RuntimeFilter selects runtimes. The zero value matches all.
type RuntimeFilter struct {
	// Environment is the name of an environment at the Package Manager.
	Environment string
	// Status is a condition, or the text of the status.
	Status string
	// PackageName and ClassKey select a class. ClassKey may include the package.
	PackageName, ClassKey string
}

func (f *RuntimeFilter) takes(r *Runtime) bool {
	_, class, _ := opackage.SplitClassName(r.ClassKey)
	switch {
	case f.PackageName != "" && f.PackageName != r.PackageName,
		f.ClassKey != "" && f.ClassKey != r.ClassKey && f.ClassKey != class:
		return false
	case f.Status == "":
		return true
	case r.Status == nil:
		return false
	}
	return strings.EqualFold(f.Status, r.Status.Condition) || r.Status.Message != nil && f.Status == *r.Status.Message
}

// Runtimes returns the runtimes in all environments, or in one. It skips environments that do not
// answer, but fails if the filter names such an environment.
func (m *Manager) Runtimes(ctx context.Context, f RuntimeFilter) ([]Runtime, error) {
	if f.Environment != "" && m.environment(f.Environment) == nil {
		return nil, m.unknownEnvironment(f.Environment)
	}
	around := m.queryRuntimes(ctx)
	if err := around.silent[f.Environment]; err != nil {
		return nil, fault.Wrap(fault.Unavailable, err, "environment %s", f.Environment)
	}
	list := []Runtime{}
	for _, env := range m.opt.Environments {
		if f.Environment != "" && f.Environment != env.Name() {
			continue
		}
		for _, r := range sortedRuntimes(around.units[env.Name()]) {
			r.ClusterName = new(env.Name())
			if visible(ctx, r.PackageName) && f.takes(&r) {
				list = append(list, r)
			}
		}
	}
	return list, nil
}

func sortedRuntimes(units map[string]Runtime) []Runtime {
	list := make([]Runtime, 0, len(units))
	for _, r := range units {
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b Runtime) int { return strings.Compare(a.ID, b.ID) })
	return list
}

func (m *Manager) unknownEnvironment(name string) error {
	return fault.New(fault.InvalidArgument, "Invalid env: %s; known are %s", name, strings.Join(m.environmentNames(), ", "))
}

// Runtime returns the runtime of a unit, or of the first unit of a deployment. If env is empty, it
// searches all environments.
func (m *Manager) Runtime(ctx context.Context, id, env string) (*Runtime, error) {
	list, err := m.Runtimes(ctx, RuntimeFilter{Environment: env})
	if err != nil {
		return nil, err
	}
	units, err := m.Units(ctx, id)
	if err != nil {
		return nil, err
	}
	for i := range list {
		if r := &list[i]; r.ID == id || units[*r.ClusterName] == r.ID {
			return r, nil
		}
	}
	return nil, fault.New(fault.NotFound, "Class runtime not found: %s", id)
}

// EnvironmentHealth is the health of a named environment.
type EnvironmentHealth struct {
	Name   string `json:"name"`
	Health Health `json:"health"`
	// GatewayURL is the address at which the objects and methods of the environment can be reached,
	// if it is known.
	GatewayURL string `json:"gateway_url,omitempty"`
}

// Environments returns all environments with their health, which it queries concurrently.
func (m *Manager) Environments(ctx context.Context) []EnvironmentHealth {
	list := make([]EnvironmentHealth, len(m.opt.Environments))
	var all sync.WaitGroup
	for i, env := range m.opt.Environments {
		all.Go(func() {
			list[i] = EnvironmentHealth{Name: env.Name(), Health: m.health(ctx, env)}
			if g, ok := env.(gateway); ok {
				list[i].GatewayURL = g.GatewayURL()
			}
		})
	}
	all.Wait()
	return list
}

// Health returns the health of an environment.
func (m *Manager) Health(ctx context.Context, name string) (Health, error) {
	env := m.environment(name)
	if env == nil {
		return Health{}, fault.New(fault.NotFound, "Cluster not found: %s", name)
	}
	return m.health(ctx, env), nil
}

func (m *Manager) health(ctx context.Context, env Environment) Health {
	h, err := env.Health(ctx)
	if err != nil {
		m.log.Warn("environment does not respond", "environment", env.Name(), "error", err)
		return Health{ClusterName: env.Name(), Status: UnknownHealth, LastSeen: m.timestamp(), Message: err.Error()}
	}
	return h
}

func (m *Manager) timestamp() string { return m.now().UTC().Format(timeFormat) }
