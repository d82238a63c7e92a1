package dev

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/dev/project"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/deploy"
	"github.com/hpcclab/oaas-go/runtime/builder"
)

// restore serves the deployments of the last run again. Classes and objects are available when it
// returns. Functions start in the background, and calls wait for them. Deployments that cannot be
// served are reported and remain on disk.
func (p *platform) restore(ctx context.Context) error {
	if err := p.migrate(ctx); err != nil {
		return err
	}
	list, err := loadProjects(ctx, p.store)
	if err != nil {
		return err
	}
	restored := make([]*deployment, len(list))
	for i, r := range list {
		d, err := p.restoreProject(r)
		p.mu.Lock()
		p.projects[r.Package.Name] = d
		p.mu.Unlock()
		if err != nil {
			p.unserved(r.Package.Name, err)
		}
		restored[i] = d
	}
	if err := p.openGrid(ctx); err != nil {
		return err
	}
	for _, d := range restored {
		p.work.Go(func() { p.restart(p.stopping, d) })
	}
	p.work.Go(func() {
		if err := p.manager.Reconcile(p.stopping); err != nil && p.stopping.Err() == nil {
			p.problem(activity.Activity{Message: fmt.Sprintf("finish an interrupted deployment: %v", err), Hint: "deploy it again, or delete the deployment"})
		}
	})
	return nil
}

// restoreProject returns a deployment of the last run, even if it also returns an error.
func (p *platform) restoreProject(r storedDeployment) (*deployment, error) {
	if r.Dir != "" {
		r.Dir = builder.Real(r.Dir) // older releases kept links
	}
	r.relocate(p.dataDir)
	d := newDeployment(r)
	var names []string
	for i := range r.Package.Functions {
		f := &r.Package.Functions[i]
		name := r.Package.Name + "-" + f.Key
		names = append(names, name)
		d.slots[name] = newSlot(name)
		if f.IsWasm() {
			d.modules[name] = moduleSpec(r.Package, f, r.Builds[f.Key])
			continue
		}
		if project.Local(f) {
			spec, err := p.spec(d, f)
			if err != nil { // a secret is missing; the calls of other functions work
				d.slots[name].fail(err)
				p.problem(activity.Activity{Function: name, Package: r.Package.Name, Message: err.Error()})
				continue
			}
			d.specs[name] = spec
			continue
		}
		target, err := deploy.Transport(f)
		if err != nil {
			return d, err
		}
		d.slots[name].fill(target)
	}
	if err := p.reserveNames(r.Package.Name, names); err != nil {
		return d, err
	}
	var err error
	d.classes, err = p.translate(d)
	return d, err
}

// restart starts the functions of a restored project, and then deploys changes of its source.
func (p *platform) restart(ctx context.Context, d *deployment) {
	if d.Dir != "" && d.lacksBuilds() && p.rebuild(ctx, d) {
		return
	}
	release, err := p.claim(ctx, d.Package.Name)
	if err != nil {
		return // the platform is stopping
	}
	if p.project(d.Package.Name) != d { // it was deployed anew or deleted meanwhile
		release()
		p.settled(d.Dir)
		return
	}
	var starts sync.WaitGroup
	var failed atomic.Bool
	start := func(name string, deploy func() (http.RoundTripper, error)) {
		starts.Go(func() {
			f, err := deploy()
			if err == nil {
				d.slots[name].fill(f)
				return
			}
			failed.Store(true)
			d.slots[name].fail(err)
			if ctx.Err() == nil {
				p.problem(activity.Activity{Function: name, Package: d.Package.Name, Message: err.Error()})
			}
		})
	}
	for name, spec := range d.specs {
		start(name, func() (http.RoundTripper, error) { return p.runner.Deploy(ctx, spec) })
	}
	for name, s := range d.modules {
		start(name, func() (http.RoundTripper, error) { return p.modules.Deploy(ctx, s) })
	}
	starts.Wait()
	release()
	if ctx.Err() != nil || d.Dir == "" {
		return
	}
	p.mu.Lock()
	served := d.failure == ""
	p.mu.Unlock()
	if !failed.Load() && served {
		// otherwise the tools may have moved
		p.try(d.Dir, d.Source)
	}
	p.watchRestored(d)
}

// lacksBuilds reports whether the files of a function are gone: users delete folders of builds and
// caches to save space.
func (d *deployment) lacksBuilds() bool {
	for _, b := range d.Builds {
		program := len(b.Command) > 0 && filepath.IsAbs(b.Command[0])
		if !exists(b.Dir) || program && !exists(b.Command[0]) {
			return true
		}
	}
	return false
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// rebuild deploys a restored project again, because builds are gone. Calls wait for that. If it
// returns false, the functions that still have their builds can be started.
func (p *platform) rebuild(ctx context.Context, d *deployment) (done bool) {
	p.activity.Add(activity.Activity{Kind: activity.KindReload, Package: d.Package.Name, Message: "its builds were deleted, so it is built again"})
	p.try(d.Dir, project.Look(ctx, d.Dir, p.dataDir).Fingerprint)
	failure := p.reload(ctx, d.Dir, nil)
	if ctx.Err() != nil {
		return true
	}
	if failure != nil {
		return false
	}
	for _, s := range d.slots { // those of functions that the project no longer has
		s.fail(fmt.Errorf("the function is no longer in %s", d.Dir))
	}
	p.watchRestored(d)
	return true
}

// watchRestored begins to watch the folder of a restored project.
func (p *platform) watchRestored(d *deployment) {
	if err := p.watch(d.Dir); err != nil {
		p.problem(activity.Activity{Package: d.Package.Name, Message: err.Error(), Hint: "changes are not noticed; deploy them by hand"})
		p.settled(d.Dir)
	}
}

// reload deploys a directory whose source has changed, and records the result. It returns the
// reason if it is not deployed. A reason that equals told is not recorded again.
func (p *platform) reload(ctx context.Context, dir string, told error) error {
	begun := time.Now()
	if told == nil || outsideHint(told) == "" {
		p.activity.Add(activity.Activity{Kind: activity.KindReload, Message: "building " + dir})
	}
	d, err := p.deploy(ctx, dir, func(done control.Progress) {
		if done.Begins && done.Message != "" {
			p.activity.Add(activity.Activity{Kind: activity.KindReload, Function: done.Function, Message: done.Message})
		}
		p.warning(done)
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	p.settled(dir)
	if err != nil {
		hint := p.failureHint(dir, err)
		if told == nil || err.Error() != told.Error() {
			p.problem(activity.Activity{Message: err.Error(), Hint: hint})
		}
		return err
	}
	p.activity.Add(activity.Activity{
		Kind: activity.KindReload, Package: d.Package.Name, Message: "deployed from " + dir, Millis: activity.Millis(time.Since(begun)),
	})
	return nil
}

// warning records a step of a deployment if it is a warning.
func (p *platform) warning(step control.Progress) {
	if strings.HasPrefix(step.Message, "warning: ") {
		p.activity.Add(activity.Activity{Kind: activity.KindReload, Function: step.Function, Message: step.Message})
	}
}

// failureHint says what follows from a failed deployment of a directory. If the cause is outside of
// the source, the same source is deployed again.
func (p *platform) failureHint(dir string, err error) string {
	if outside := outsideHint(err); outside != "" {
		p.try(dir, "")
		return outside + "; the project is then deployed by itself"
	}
	for _, d := range p.deployments() {
		if d.Dir == dir {
			return "the previous version continues to run; correct the file and save it again" + logHint(err)
		}
	}
	return "it is deployed as soon as it is saved without the mistake" + logHint(err)
}
