package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/pm"
)

// running lists all functions with their runs, as reported by oaas dev or by the Package Manager of
// a cluster.
func (a *app) running(ctx context.Context) ([]control.Function, error) {
	ctx, c, stop, err := a.manager(ctx)
	if err != nil {
		return nil, err
	}
	defer stop()
	list, err := runningOn(ctx, c)
	if err != nil {
		return nil, err
	}
	at, err := a.platformURL(false)
	if err != nil {
		return nil, err
	}
	for i := range list {
		for j := range list[i].Runs {
			if r := &list[i].Runs[j]; r.Class != "" {
				r.ClassURL = strings.TrimRight(at.Value, "/") + "/api/class/" + url.PathEscape(r.Class)
			}
		}
	}
	return list, nil
}

// functionTimeout is how long a command that has failed looks for the name of the function.
const functionTimeout = 2 * time.Second

// withFunction adds the name of the function that does a method to the error of its call.
func (a *app) withFunction(ctx context.Context, err error, class, method string) error {
	f, ok := errors.AsType[*client.Failure](err)
	if !ok || !strings.Contains(hints[fault.Code(f.Code)], "func logs") {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, functionTimeout)
	defer cancel()
	list, _ := a.running(ctx) // the hint is general without it
	for _, function := range list {
		if slices.ContainsFunc(function.Methods, func(b control.Binding) bool { return b.Class == class && b.Method == method }) {
			f.Function = function.Name
		}
	}
	return err
}

func runningOn(ctx context.Context, c *client.Client) ([]control.Function, error) {
	list, err := c.Functions(ctx)
	if !client.IsNotFound(err) {
		return list, err
	}
	var m managed
	for kind, into := range map[string]any{"packages": &m.packages, "deployments": &m.deployments, "class-runtimes": &m.runtimes} {
		raw, err := c.Manager(ctx, nil, kind)
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(raw, into); err != nil {
			return nil, fmt.Errorf("read the %s: %w", kind, err)
		}
	}
	return m.functions(), nil
}

// managed holds the documents of a Package Manager.
type managed struct {
	packages    []opackage.Package
	deployments []opackage.Deployment
	runtimes    []pm.Runtime
}

// functions combines the documents to a list of functions.
func (m *managed) functions() []control.Function {
	list := []control.Function{}
	for i := range m.packages {
		p := &m.packages[i]
		for j := range p.Functions {
			f := functionOf(p, &p.Functions[j])
			f.Runs = m.runsOf(p, &f)
			sum(&f)
			list = append(list, f)
		}
	}
	slices.SortFunc(list, func(a, b control.Function) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// functionOf returns a function as its package describes it.
func functionOf(p *opackage.Package, f *opackage.Function) control.Function {
	v := control.Function{
		Name: p.Name + "-" + f.Key, Package: p.Name, Version: text(p.Version), Key: f.Key, Runtime: "image", URL: f.URL, Contract: string(f.EffectiveContract()),
		Methods: control.Bindings(p, f.Key),
	}
	switch {
	case f.URL != "":
		v.Runtime = "url"
	case f.IsWasm():
		v.Runtime = "wasm"
	case f.Provision != nil:
		s := f.Provision
		v.Image = text(s.ContainerImage)
		v.Scaling = &control.Scaling{Min: number(s.MinScale), Max: number(s.MaxScale), Concurrency: s.MaxConcurrency, Autoscaling: f.Scaling}
	}
	return v
}

func number(n *uint32) uint32 {
	if n == nil {
		return 0
	}
	return *n
}

// runsOf returns the places where a function runs or should run.
func (m *managed) runsOf(p *opackage.Package, f *control.Function) []control.Run {
	runs := []control.Run{}
	for i := range m.deployments {
		d := &m.deployments[i]
		class := p.ClassName(d.ClassKey)
		if d.PackageName != p.Name || !slices.ContainsFunc(f.Methods, func(b control.Binding) bool { return b.Class == class }) {
			continue
		}
		envs := d.TargetEnvs
		if len(envs) == 0 {
			envs = []string{""} // not placed yet
		}
		for _, env := range envs {
			v := control.Run{Class: class, Environment: env, Condition: string(d.Condition), State: control.StateUnknown}
			if d.Status != nil {
				v.Message = text(d.Status.LastError)
			}
			if r := m.runtime(class, env); r != nil && r.Status != nil {
				stand(&v, f, r.Status)
			}
			runs = append(runs, v)
		}
	}
	slices.SortStableFunc(runs, func(a, b control.Run) int {
		return cmp.Or(strings.Compare(a.Class, b.Class), strings.Compare(a.Environment, b.Environment))
	})
	return runs
}

// runtime returns the class runtime of a class in an environment, or nil if none is known.
func (m *managed) runtime(class, env string) *pm.Runtime {
	for i := range m.runtimes {
		if r := &m.runtimes[i]; r.ClassKey == class && text(r.ClusterName) == env {
			return r
		}
	}
	return nil
}

// stand sets the state of a run from the status of its class.
func stand(v *control.Run, f *control.Function, s *pm.RuntimeStatus) {
	failed := s.Condition == pm.ConditionDown || s.Phase == pm.PhaseFailed
	v.Condition, v.Message, v.State = s.Condition, "", control.StateStarting
	switch {
	case failed:
		v.State = control.StateFailing
	case s.Condition == pm.ConditionRunning:
		v.State = control.StateReady
	case s.Condition == pm.ConditionUnknown:
		v.State = control.StateUnknown
	}
	if failed || s.Condition != pm.ConditionRunning {
		v.Message = text(s.Message)
	}
	for i := range s.Functions {
		if s.Functions[i].FunctionKey == f.Key {
			standOf(v, &s.Functions[i], failed)
			f.ColdStarts += int(s.Functions[i].ColdStarts)
		}
	}
	if f.Runtime == "url" {
		v.State = control.StateExternal
	}
}

// standOf sets the state of a run from the status of the function itself.
func standOf(v *control.Run, s *pm.FunctionStatus, failed bool) {
	ready, all := number(s.ReadyReplicas), number(s.Replicas)
	v.Instances, v.Starting = int(ready), int(all-min(ready, all))
	v.URL, v.Since = cmp.Or(text(s.ObservedURL), s.PredictedURL), text(s.LastTransitionTime)
	for _, r := range s.Revisions {
		v.Revisions = append(v.Revisions, control.Revision{
			Name: r.Name, Percent: int(r.Percent), Instances: int(r.ReadyReplicas), Starting: int(r.Replicas - min(r.ReadyReplicas, r.Replicas)),
		})
	}
	switch {
	case s.Ready != nil && !*s.Ready:
		v.State = control.StateStarting
		if failed {
			v.State = control.StateFailing
		}
		v.Message = strings.Trim(text(s.Reason)+": "+text(s.Message), ": ")
	case s.Replicas != nil && ready == 0:
		v.State = control.StateIdle
	default:
		v.State = control.StateReady
	}
}

// worst lists the states in order of urgency, the most urgent first.
var worst = []string{control.StateFailing, control.StateUnknown, control.StateStarting, control.StateReady, control.StateIdle, control.StateExternal}

// sum sets the state of a function to the most urgent state of its runs, and adds up their
// instances.
func sum(f *control.Function) {
	at := len(worst)
	for _, r := range f.Runs {
		f.Instances, f.Starting, at = f.Instances+r.Instances, f.Starting+r.Starting, min(at, slices.Index(worst, r.State))
	}
	f.State = control.StateNone
	if at < len(worst) {
		f.State = worst[at]
	}
}
