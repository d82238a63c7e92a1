package dev

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/auth/guard"
	"github.com/hpcclab/oaas-go/gateway"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/deploy"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/runtime/builder"
	"github.com/hpcclab/oaas-go/runtime/runner"
	"github.com/hpcclab/oaas-go/runtime/wasm"
)

// classesFolder is the directory for objects in the data directory. It contains a directory for
// each class.
const classesFolder = "classes"

// platform is a running platform: the object data grid, the functions and the deployed projects.
type platform struct {
	cfg     Config
	vars    *variables
	log     *slog.Logger
	dataDir string
	url     string // URL of the gateway for functions
	mesh    *mesh
	rules   *rules
	// zenoh is the endpoint for function containers, such as tcp/127.0.0.1:17447. It is set before
	// any function starts.
	zenoh   string
	started time.Time
	grid    *grid
	// guarded is the grid for requests from outside.
	guarded *guard.Grid
	audit   *audit.Log
	// secret is that of call chains.
	secret   []byte
	registry *prometheus.Registry
	runner   *runner.Runner
	modules  *wasm.Host
	builder  builder.Builder
	store    *pm.Bolt
	manager  *pm.Manager
	gateway  *gateway.Gateway // set before the first request
	devices  *devices
	signs    atomic.Bool // whether functions that start get keys to check who calls them
	document []byte      // the OpenAPI document
	notes    []string    // about access, for the screen
	activity *activity.Log

	// stopping is cancelled when the platform begins to stop, which also ends the goroutines in
	// work.
	stopping context.Context
	stop     context.CancelFunc
	work     sync.WaitGroup

	mu       sync.Mutex
	projects map[string]*deployment   // by package
	owners   map[string]string        // function name → package, also during a deployment
	changing map[string]chan struct{} // lock per package, held during deployment and deletion
	watched  map[string]*watcher      // by directory
	// fingerprint of the last source that was deployed or failed, by directory
	tried   map[string]string
	counts  map[string]*counts // by function name
	awaited map[string]bool    // directories that are deployed before the platform is ready
}

// deployment is a project that is being served. To modify its fields, a goroutine must hold both
// the platform's mu and the lock of the package.
type deployment struct {
	storedDeployment
	slots   map[string]*slot       // by function name
	specs   map[string]runner.Spec // by function name
	modules map[string]wasm.Spec   // by function name; only WebAssembly functions
	classes []odgm.Class
	// failure is the reason for which the newest source is not served.
	failure string
}

func newDeployment(r storedDeployment) *deployment {
	if r.Builds == nil {
		r.Builds = map[string]rememberedFunc{}
	}
	return &deployment{storedDeployment: r, slots: map[string]*slot{}, specs: map[string]runner.Spec{}, modules: map[string]wasm.Spec{}}
}

// counts holds the event counters of a function.
type counts struct{ cold, crashes int }

// openPlatform opens all parts but the grid. The data directory must already be locked.
func openPlatform(ctx context.Context, cfg Config, vars *variables, dataDir, url string, registry *prometheus.Registry) (*platform, error) {
	p := &platform{
		cfg: cfg, vars: vars, dataDir: dataDir, url: url, started: time.Now(), activity: &activity.Log{}, grid: newGrid(), registry: registry,
		projects: map[string]*deployment{}, owners: map[string]string{}, changing: map[string]chan struct{}{},
		secret: make([]byte, 32), watched: map[string]*watcher{}, tried: map[string]string{}, awaited: map[string]bool{}, counts: map[string]*counts{},
	}
	_, _ = rand.Read(p.secret) // never fails
	p.builder = builder.Builder{Root: filepath.Join(dataDir, "builds"), Serving: p.servingBuild}
	p.activity.Watched.Store(true) // by the terminal
	p.log = p.activity.Errors(cfg.Logger)
	p.stopping, p.stop = context.WithCancel(context.Background())
	var err error
	// The runner reports everything that it logs as events too, so it gets the plain logger.
	p.runner, err = runner.New(runner.Config{
		Logger: cfg.Logger, Registerer: registry, ScaleToZeroGrace: cfg.ScaleToZeroGrace, OnEvent: p.runnerEvent,
	})
	if err != nil {
		return nil, fmt.Errorf("start the function runner: %w", err)
	}
	if p.modules, err = wasm.New(wasm.Config{CacheDir: moduleCache(dataDir), Load: readModule, OnLog: p.moduleLog}); err != nil {
		return nil, errors.Join(err, p.runner.Close(context.Background()))
	}
	if err := p.openAudit(); err != nil {
		return nil, errors.Join(err, p.close(context.Background()))
	}
	if err := p.openManager(); err != nil {
		return nil, errors.Join(err, p.close(context.Background()))
	}
	p.guarded = p.openGuard()
	if p.mesh, err = openMesh(ctx, p, registry); err != nil {
		return nil, errors.Join(err, p.close(context.Background()))
	}
	p.zenoh = p.mesh.address
	if p.rules, err = openRules(ctx, p, registry); err != nil {
		return nil, errors.Join(err, p.close(context.Background()))
	}
	if err := p.openMQTT(ctx, registry); err != nil {
		return nil, errors.Join(err, p.close(context.Background()))
	}
	return p, nil
}

// openGrid opens the grid with the classes of all projects. With nodes, it waits until one leads.
func (p *platform) openGrid(ctx context.Context) error {
	if err := p.openNodes(); err != nil {
		return err
	}
	if p.grid.nodes != nil {
		for {
			t, err := p.grid.enter(ctx)
			if err == nil {
				t.running.Done()
				return nil
			}
			if ctx.Err() != nil {
				return err
			}
		}
	}
	dir := filepath.Join(p.dataDir, classesFolder)
	opened, err := odgm.Open(p.gridConfig(dir, p.registry))
	if err != nil {
		return fmt.Errorf("open the object data grid: %w", err)
	}
	p.grid.begin(&term{Grid: opened, storage: backend.Folder(dir)}, func() { p.serveProjects(ctx, opened) })
	return nil
}

func (p *platform) gridConfig(dir string, registry *prometheus.Registry) odgm.Config {
	return odgm.Config{
		Dir: dir, ChainSecret: p.secret, Logger: p.log, Registerer: registry, DefaultSink: p.vars.sink, SinkOverrides: p.vars.sinkOverrides, OnDelivery: p.activity.Delivered, OnAsyncEnd: p.activity.AsyncEnded,
	}
}

// serveProjects deploys the classes of all projects to a grid that was just opened. Those that
// cannot be served are reported.
func (p *platform) serveProjects(ctx context.Context, g *odgm.Grid) {
	defer g.Hold()() // an event must find the classes of all projects
	for _, d := range p.deployments() {
		for _, c := range d.classes {
			err := g.Resume(ctx, c)
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				p.unserved(d.Package.Name, err)
				break
			}
		}
	}
}

// unserved reports that a project of an earlier run cannot be served.
func (p *platform) unserved(pkg string, err error) {
	p.mu.Lock()
	d := p.projects[pkg]
	d.failure = err.Error()
	p.mu.Unlock()
	p.problem(activity.Activity{
		Package: pkg, Message: fmt.Sprintf("serve %s after a restart: %v", pkg, err), Hint: deployHint(&d.storedDeployment),
	})
}

// undeploy removes a class from the grid, with purge also its objects.
func (p *platform) undeploy(ctx context.Context, class string, purge bool) error {
	again := false
	return p.grid.change(ctx, func(ctx context.Context, t *term) error {
		err := t.Undeploy(ctx, class, purge)
		if again && fault.CodeOf(err) == fault.NoClass { // the next term begins without it
			err = nil
			if purge {
				err = t.storage.Remove(class)
			}
		}
		again = true
		return err
	})
}

// openManager opens the Package Manager. This platform is its only environment.
func (p *platform) openManager() (err error) {
	token, err := readSetting(p.dataDir, tokenName)
	if err != nil {
		return err
	}
	file := filepath.Join(p.dataDir, storeName)
	if info, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		if classes, _ := os.ReadDir(filepath.Join(p.dataDir, classesFolder)); len(classes) > 0 {
			p.log.Warn("the list of deployed packages is missing; deploy them again, their objects are still there", "file", file, "classes", len(classes))
		}
	}
	if p.store, err = pm.OpenBolt(file); err != nil {
		return err
	}
	p.manager, err = pm.New(pm.Options{
		Store: p.store, Environments: []pm.Environment{environment{p}}, Logger: p.log, Validate: deploy.Checks,
		Warn: condition.Warnings, OneMachine: true,
		ArtifactDir: filepath.Join(p.dataDir, "artifacts"), ArtifactURL: p.url, DeleteCascade: p.vars.deleteCascade,
		Zenoh: p, Token: p.vars.token, FirstToken: token, Audit: p.audit.Record, Stopping: p.stopping.Done(),
		ProtectedFile: filepath.Join(p.dataDir, "protected"),
	})
	if err != nil {
		return err
	}
	p.signs.Store(!p.manager.Access().Open())
	return nil
}

// close stops the parts of the platform in order: deployments, calls, functions. If ctx is
// cancelled first, the remaining work is aborted.
func (p *platform) close(ctx context.Context) error {
	p.stop()
	p.devices.close(ctx)
	p.work.Wait()
	err := errors.Join(p.leaveZenoh(ctx), p.grid.close(ctx), p.runner.Close(ctx), p.modules.Close(ctx), p.mesh.close(ctx))
	p.audit.Close(ctx)
	if p.store != nil {
		err = errors.Join(err, p.store.Close())
	}
	return err
}

// claim locks a package, so that only one change to it runs at a time.
func (p *platform) claim(ctx context.Context, pkg string) (release func(), err error) {
	p.mu.Lock()
	token, known := p.changing[pkg]
	if !known {
		token = make(chan struct{}, 1)
		p.changing[pkg] = token
	}
	p.mu.Unlock()
	select {
	case token <- struct{}{}:
		return func() { <-token }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for another change of package %s: %w", pkg, ctx.Err())
	case <-p.stopping.Done():
		return nil, fault.New(fault.Unavailable, "the platform is stopping")
	}
}

// project returns the deployment of a package, or nil.
func (p *platform) project(pkg string) *deployment {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.projects[pkg]
}

// servingBuild returns the hash of the build from which a function is served, or "" if there is
// none.
func (p *platform) servingBuild(pkg, function string) string {
	if d := p.project(pkg); d != nil {
		return d.Builds[function].Hash
	}
	return ""
}

// remember saves a deployment to disk and makes it the current one.
func (p *platform) remember(d *deployment) error {
	if err := saveProject(context.Background(), p.store, &d.storedDeployment); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.projects[d.Package.Name] = d
	return nil
}

// forget removes a package from the list of deployments.
func (p *platform) forget(pkg string) error {
	if err := dropProject(context.Background(), p.store, pkg); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.projects, pkg)
	return nil
}

// remove deletes a deployment. New calls are refused, and running calls finish. With purge, its
// objects are deleted too. The caller must have claimed the package.
func (p *platform) remove(ctx context.Context, d *deployment, purge bool) error {
	pkg := d.Package.Name
	p.unwatch(d.Dir)
	if err := p.forget(pkg); err != nil {
		return err
	}
	// The deletion is saved, so it must be completed even if the caller cancels.
	ctx = context.WithoutCancel(ctx)
	var errs []error
	for _, c := range d.classes {
		if err := p.undeploy(ctx, c.Name, purge); err != nil && fault.CodeOf(err) != fault.NoClass {
			errs = append(errs, err)
		}
	}
	for name := range d.specs {
		errs = append(errs, p.dropFunction(ctx, name))
	}
	errs = append(errs, p.retireModules(ctx, &deployment{}, d))
	p.releaseNames(pkg, nil)
	errs = append(errs, p.builder.Remove(pkg))
	message := "deleted; objects of its persistent classes are kept"
	if purge {
		message = "deleted with its objects"
	}
	p.activity.Add(activity.Activity{Kind: activity.KindReload, Package: pkg, Message: message})
	return errors.Join(errs...)
}

// dropFunction removes a function from the runner, if it exists there.
func (p *platform) dropFunction(ctx context.Context, name string) error {
	if err := p.runner.Remove(ctx, name); err != nil && fault.CodeOf(err) != fault.NotFound {
		return fmt.Errorf("stop function %s: %w", name, err)
	}
	return nil
}

// reserveNames reserves function names for a package. Two packages could otherwise have the same
// function name: function c of package a-b, and function b-c of package a.
func (p *platform) reserveNames(pkg string, names []string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range names {
		if owner, taken := p.owners[name]; taken && owner != pkg {
			return fault.New(fault.AlreadyExists, "function name %s is already used by package %s; choose another key or package name", name, owner)
		}
	}
	for _, name := range names {
		p.owners[name] = pkg
	}
	return nil
}

// releaseNames releases the function names of a package, except those in keep.
func (p *platform) releaseNames(pkg string, keep map[string]*slot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, owner := range p.owners {
		if _, kept := keep[name]; owner == pkg && !kept {
			delete(p.owners, name)
			delete(p.counts, name)
		}
	}
}
