package dev

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/dev/project"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/deploy"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/runtime/builder"
	"github.com/hpcclab/oaas-go/runtime/runner"
)

// report is called for each step of a deployment.
type report func(control.Progress)

// undoTimeout is the maximum duration of a rollback after a failed deployment.
const undoTimeout = 2 * time.Minute

// load loads a project and runs all checks that are possible before the build.
func load(dir string) (*project.Project, error) {
	return project.Load(dir, deploy.Checks...)
}

// deploy deploys the project in a directory, or its newest source. It passes the package and its
// deployments to the Package Manager as a whole. The previous version keeps serving until all parts
// of the new one have started, and also if the deployment fails.
func (p *platform) deploy(ctx context.Context, dir string, tell report) (*deployment, error) {
	proj, err := load(dir)
	if err != nil {
		return nil, err
	}
	taken := p.takenOver(proj)
	// Apply may wait for another deployment of the package, so the source is only read when it is
	// this deployment's turn.
	pkg := proj.Name
	source := func() (*opackage.Package, string, error) {
		if proj, err = load(dir); err != nil {
			return nil, "", err
		}
		tell(control.Progress{Step: control.StepValidate, Message: proj.Name})
		for _, warning := range p.manager.Warnings(proj.Package) {
			tell(control.Progress{Step: control.StepValidate, Message: "warning: " + warning.Error()})
		}
		return proj.Package, proj.Dir, nil
	}
	err = p.manager.Apply(ctx, pkg, source, func(s pm.Step) {
		tell(control.Progress{Step: s.Name, Function: s.Function, Message: s.Message, Begins: s.Begins, Millis: s.Took.Milliseconds()})
	})
	if err != nil {
		return nil, err
	}
	for _, what := range taken {
		tell(control.Progress{Step: control.StepDeploy, Message: "warning: " + what})
	}
	if d := p.project(pkg); d != nil {
		return d, nil
	}
	// Without classes there is nothing to call, so no function runs.
	idle := &opackage.Package{Name: pkg, Version: proj.Version}
	return newDeployment(storedDeployment{Dir: proj.Dir, Package: idle}), nil
}

// takenOver says what becomes of other deployments of a package or folder that is about to be
// deployed: nobody notices that a copied folder still has the name of the original, or that a
// renamed package runs beside the one of before.
func (p *platform) takenOver(proj *project.Project) (told []string) {
	for _, d := range p.deployments() {
		switch name := d.Package.Name; {
		case name == proj.Name && d.Dir != "" && d.Dir != proj.Dir:
			told = append(told, fmt.Sprintf("package %s was deployed from %s before, whose changes are no longer noticed; if this is another project, change its name: in %s",
				name, d.Dir, project.FileName))
		case name != proj.Name && d.Dir == proj.Dir && p.project(proj.Name) == nil:
			told = append(told, fmt.Sprintf("package %s, which was deployed from this folder before, continues to run; delete it with: oaas func delete %s", name, name))
		}
	}
	return told
}

func slotsOf(d *deployment) map[string]*slot {
	if d == nil {
		return nil
	}
	return d.slots
}

// bringUp runs the steps of a deployment. The caller must have claimed the package.
func (p *platform) bringUp(ctx context.Context, d, old *deployment, tell report) error {
	proj := &project.Project{Dir: d.Dir, Package: d.Package}
	var names []string
	for i := range proj.Functions {
		names = append(names, proj.FunctionName(proj.Functions[i].Key))
	}
	if err := p.reserveNames(proj.Name, names); err != nil {
		return err
	}
	requests, wrote, err := p.prepare(ctx, proj, tell)
	if err != nil {
		return err
	}
	if d.Dir != "" {
		p.mu.Lock()
		d.Source = p.tried[d.Dir]
		p.mu.Unlock()
		if wrote || d.Source == "" {
			// This includes the files that build commands wrote, but nothing that is saved from now
			// on.
			d.Source = project.Look(ctx, d.Dir, p.dataDir).Fingerprint
			p.try(d.Dir, d.Source)
		}
	}
	if err := p.build(ctx, proj, d, requests, tell); err != nil {
		return err
	}
	functions, err := p.start(ctx, d, old, tell)
	if err == nil {
		err = p.activate(ctx, d, old, functions, tell)
	}
	if err != nil {
		p.discard(ctx, functions)
		return err
	}
	p.retire(context.WithoutCancel(ctx), d, old)
	for i := range d.Package.Functions {
		p.compareMethods(ctx, d, &d.Package.Functions[i], tell)
	}
	return nil
}

// prepare returns the build requests of all functions that run on this machine, by key, after it
// has done what changes their sources: it runs build commands, and installs missing packages. wrote
// is false if there was nothing to do.
func (p *platform) prepare(ctx context.Context, proj *project.Project, tell report) (requests map[string]builder.Request, wrote bool, err error) {
	requests = map[string]builder.Request{}
	for i := range proj.Functions {
		f := &proj.Functions[i]
		if !project.Local(f) {
			continue
		}
		if f.Source == "" && f.Runtime == "" && !f.IsWasm() && f.Provision != nil && f.Provision.ContainerImage != nil && len(f.Command) == 0 {
			return nil, false, fault.New(fault.InvalidArgument,
				"function %s has only a container image, which oaas dev cannot run; set source:, or url: if it runs elsewhere", f.Key)
		}
		req := proj.BuildRequest(f, p.dataDir)
		req.Tell = func(what string) {
			tell(control.Progress{Step: control.StepBuild, Function: f.Key, Message: what, Begins: true})
		}
		written, err := p.builder.Prepare(ctx, req)
		if err != nil {
			return nil, false, err
		}
		wrote = wrote || written
		req.Prepared = true
		requests[f.Key] = req
	}
	return requests, wrote, nil
}

// build builds all functions that run on this machine.
func (p *platform) build(ctx context.Context, proj *project.Project, d *deployment, requests map[string]builder.Request, tell report) error {
	for i := range proj.Functions {
		f := &proj.Functions[i]
		req, local := requests[f.Key]
		if !local {
			continue
		}
		begins := control.Progress{Step: control.StepBuild, Function: f.Key, Begins: true}
		if f.IsWasm() {
			begins.Message = "compiling to WebAssembly"
		}
		tell(begins)
		r, err := p.buildFunction(ctx, proj, f, req)
		if err != nil {
			return err
		}
		message := string(r.Runtime)
		if r.Reused {
			message += ", unchanged"
		}
		tell(control.Progress{Step: control.StepBuild, Function: f.Key, Message: message, Millis: r.Took.Milliseconds()})
		d.Builds[f.Key] = rememberedFunc{Runtime: string(r.Runtime), Hash: r.Hash, Command: r.Command, Dir: r.Dir, Env: r.Env, Source: builder.Real(req.Dir)}
	}
	return nil
}

func (p *platform) buildFunction(ctx context.Context, proj *project.Project, f *opackage.Function, req builder.Request) (*builder.Result, error) {
	if f.IsWasm() && f.Provision != nil && f.Provision.WasmModuleURL != nil {
		return p.fetchModule(ctx, proj, f)
	}
	return p.builder.Build(ctx, req)
}

// spec returns the runner's specification for a built function. It is never stored, as it has the
// values of secrets.
func (p *platform) spec(d *deployment, f *opackage.Function) (runner.Spec, error) {
	b := d.Builds[f.Key]
	secrets, err := project.Secrets(f, d.Dir, os.LookupEnv)
	if err != nil {
		return runner.Spec{}, err
	}
	s := runner.Spec{
		Name: d.Package.Name + "-" + f.Key, Dir: b.Dir, Source: b.Source, Command: b.Command, Env: p.functionEnv(), Scaling: f.Scaling,
	}
	for _, kv := range b.Env {
		name, value, _ := strings.Cut(kv, "=")
		s.Env[name] = value
	}
	if f.EffectiveContract() == opackage.GRPCContract {
		maps.Copy(s.Env, p.containerEnv())
	} else if p.signs.Load() {
		s.Env[function.SignatureVariable] = function.SignatureKey(string(p.secret), d.Package.Name, f.Key)
	}
	s.HTTP2 = f.NeedsHTTP2()
	maps.Copy(s.Env, secrets)
	maps.Copy(s.Env, f.Config)
	if c := f.Provision; c != nil {
		s.Concurrency = int(c.MaxConcurrency)
		if c.MinScale != nil {
			s.MinScale = int(*c.MinScale)
		}
		if c.MaxScale != nil {
			s.MaxScale = int(*c.MaxScale)
		}
	}
	return s, nil
}

// functionEnv returns the environment variables of all functions: the addresses of the platform and
// its sink, and the telemetry settings.
func (p *platform) functionEnv() map[string]string {
	env := map[string]string{"OAAS_URL": p.url, "OAAS_HOST": "127.0.0.1", "K_SINK": p.url + "/events"}
	for _, kv := range os.Environ() {
		name, value, _ := strings.Cut(kv, "=")
		if strings.HasPrefix(name, "OTEL_") || name == "K_SINK" || name == "K_CE_OVERRIDES" {
			env[name] = value
		}
	}
	return env
}

// containerEnv returns the additional environment variables of function containers, with which they
// access their data.
func (p *platform) containerEnv() map[string]string {
	if p.zenoh == "" {
		return nil
	}
	return map[string]string{"OPRC_ZENOH_MODE": "client", "OPRC_ZENOH_PEERS": p.zenoh}
}

// upcoming is a function of a new deployment. It is ready but does not receive calls of this
// deployment yet.
type upcoming struct {
	slot  *slot
	serve func() (http.RoundTripper, error)
	// discard stops the function if the deployment fails. It is nil if nothing was started.
	discard func(context.Context) error
}

// alreadyRunning returns an upcoming function that is already running.
func alreadyRunning(target http.RoundTripper) upcoming {
	return upcoming{serve: func() (http.RoundTripper, error) { return target, nil }}
}

// start starts the functions of a deployment beside those that serve, unless they already run with
// the same specification. The caller must serve or discard the returned functions, even if start
// returns an error.
func (p *platform) start(ctx context.Context, d, old *deployment, tell report) ([]upcoming, error) {
	var all []upcoming
	for i := range d.Package.Functions {
		f := &d.Package.Functions[i]
		name := d.Package.Name + "-" + f.Key
		d.slots[name] = newSlot(name)
		if s := slotsOf(old)[name]; s != nil {
			d.slots[name] = s
		}
		begins := control.Progress{Step: control.StepStart, Function: f.Key, Begins: true}
		if f.IsWasm() {
			begins.Message = "compiling the module to machine code"
		}
		tell(begins)
		begun := time.Now()
		next, err := p.startFunction(ctx, d, old, f)
		next.slot = d.slots[name]
		all = append(all, next)
		if err != nil {
			return all, err
		}
		if next.discard != nil {
			tell(control.Progress{Step: control.StepStart, Function: f.Key, Millis: time.Since(begun).Milliseconds()})
		}
	}
	return all, nil
}

func (p *platform) startFunction(ctx context.Context, d, old *deployment, f *opackage.Function) (upcoming, error) {
	switch {
	case !project.Local(f):
		target, err := deploy.Transport(f)
		return alreadyRunning(target), err
	case f.IsWasm():
		return p.startModule(ctx, d, f)
	}
	return p.startProcess(ctx, d, old, f)
}

func (p *platform) startProcess(ctx context.Context, d, old *deployment, f *opackage.Function) (upcoming, error) {
	spec, err := p.spec(d, f)
	if err != nil {
		return upcoming{}, err
	}
	d.specs[spec.Name] = spec
	before, had := specOf(old, spec.Name)
	if running, ok := p.runner.Function(spec.Name); ok && had && reflect.DeepEqual(before, spec) && running.Revision() != "" {
		return alreadyRunning(running), nil
	}
	next, err := p.runner.Prepare(ctx, spec)
	if err != nil {
		err = &startError{spec.Name, advised(err)}
	}
	return upcoming{
		serve: func() (http.RoundTripper, error) { return next.Serve(), nil },
		discard: func(context.Context) error {
			if next != nil {
				next.Discard()
			}
			return nil // the runner keeps a function that never started, for its log
		},
	}, err
}

// startError is the error of a function that does not start.
type startError struct {
	function string
	error
}

// advised adds to the error of a function that did not start what to do if a package is missing.
func advised(err error) error {
	f := fault.From(err)
	if advice := builder.Advice(f.Message); advice != "" {
		return fault.New(f.Code, "%s\n%s", strings.TrimRight(f.Message, "\n"), advice)
	}
	return err
}

func (e *startError) Unwrap() error { return e.error }

// logHint says where the output of a function is, if its start failed.
func logHint(err error) string {
	if start, ok := errors.AsType[*startError](err); ok {
		return "; see all of its output with: oaas func logs " + start.function
	}
	return ""
}

// discard stops functions of a failed deployment.
func (p *platform) discard(ctx context.Context, functions []upcoming) {
	ctx, done := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer done()
	for _, f := range functions {
		if f.discard == nil {
			continue
		}
		if err := f.discard(ctx); err != nil {
			p.problem(activity.Activity{Function: f.slot.name, Message: "stop functions that are not needed: " + err.Error()})
		}
	}
}

func specOf(d *deployment, name string) (runner.Spec, bool) {
	if d == nil {
		return runner.Spec{}, false
	}
	s, ok := d.specs[name]
	return s, ok
}

// activate deploys the classes to the grid, saves the deployment, and directs calls to the new
// functions. No call reaches a new function before the deployment is certain to succeed, because
// the state that the function writes could not be rolled back.
func (p *platform) activate(ctx context.Context, d, old *deployment, functions []upcoming, tell report) (err error) {
	if d.classes, err = p.translate(d); err != nil {
		return err
	}
	begun := time.Now()
	var before []odgm.Class
	if old != nil {
		before = old.classes
	}
	return p.grid.change(ctx, func(ctx context.Context, t *term) error {
		defer t.Hold()() // hold events until all classes of the package exist
		if err := deploy.Swap(ctx, t.Grid, d.classes, before); err != nil {
			return err
		}
		tell(control.Progress{
			Step: control.StepDeploy, Message: strings.Join(classNames(d.classes), ", "), Millis: time.Since(begun).Milliseconds(),
		})
		d.Deployed = time.Now().UTC()
		if err := p.remember(d); err != nil {
			return errors.Join(err, deploy.PutBack(context.WithoutCancel(ctx), t.Grid, d.classes, before))
		}
		for _, f := range functions {
			target, err := f.serve()
			if err != nil { // the platform is stopping
				p.problem(activity.Activity{Function: f.slot.name, Message: err.Error()})
				continue
			}
			f.slot.fill(target)
		}
		return nil
	})
}

// translate returns the classes of a deployment. Their methods call the deployment's slots.
func (p *platform) translate(d *deployment) ([]odgm.Class, error) {
	return deploy.Translate(d.Package, func(key string, m *call.Method) {
		name := d.Package.Name + "-" + key
		m.Transport, m.URL = d.slots[name], "http://"+name+"/"
		m.Signer = function.NewSigner(d.specs[name].Env[function.SignatureVariable])
	})
}

func indexOf(d *deployment, class string) int {
	if d == nil {
		return -1
	}
	return slices.IndexFunc(d.classes, func(c odgm.Class) bool { return c.Name == class })
}

// retire removes the classes and functions that the new deployment no longer contains. The objects
// of the classes remain on disk.
func (p *platform) retire(ctx context.Context, d, old *deployment) {
	if old == nil {
		return
	}
	var errs []error
	for _, c := range old.classes {
		if indexOf(d, c.Name) < 0 {
			errs = append(errs, p.undeploy(ctx, c.Name, false))
		}
	}
	for name, slot := range d.slots {
		_, process := d.specs[name]
		_, module := d.modules[name]
		if !process && old.specs[name].Name != "" || !module && old.modules[name].Name != "" {
			slot.settle() // what is removed below may have calls on their way
		}
	}
	for name := range old.specs {
		if _, stays := d.specs[name]; !stays {
			errs = append(errs, p.dropFunction(ctx, name))
		}
	}
	errs = append(errs, p.retireModules(ctx, d, old))
	p.releaseNames(d.Package.Name, d.slots)
	if old.Dir != d.Dir {
		p.unwatch(old.Dir)
	}
	if err := errors.Join(errs...); err != nil {
		p.problem(activity.Activity{Package: d.Package.Name, Message: fmt.Sprintf("delete what is no longer in the package: %v", err)})
	}
}

func classNames(classes []odgm.Class) []string {
	names := make([]string, len(classes))
	for i, c := range classes {
		names[i] = c.Name
	}
	return names
}

// problem records an activity that needs attention.
func (p *platform) problem(a activity.Activity) {
	a.Kind = activity.KindError
	p.activity.Add(a)
}
