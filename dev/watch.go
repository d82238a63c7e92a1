package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/dev/project"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/runtime/builder"
)

// settle is the time without changes after which the watcher checks a directory. It is needed
// because editors and version control write several files at once.
const settle = 100 * time.Millisecond

// watcher redeploys a project directory when its source changes.
type watcher struct {
	platform *platform
	dir      string
	events   *fsnotify.Watcher
	poke     chan struct{}
	ctx      context.Context
	stop     context.CancelFunc
	done     chan struct{}
	// told is the failure of the last deployment if its cause is outside of the source, again fires
	// when the deployment is to be repeated, and pause is how long that takes. They belong to run.
	told  error
	again *time.Timer
	pause time.Duration
}

// watch starts to watch a directory, unless it is already watched. If the source has changed since
// it was tried, it is deployed.
func (p *platform) watch(dir string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.watched[dir]; w != nil {
		w.check()
		return nil
	}
	if p.stopping.Err() != nil {
		return context.Cause(p.stopping)
	}
	events, err := fsnotify.NewWatcher()
	if err != nil {
		return fmt.Errorf("watch %s: %w", dir, err)
	}
	w := &watcher{platform: p, dir: dir, events: events, poke: make(chan struct{}, 1), done: make(chan struct{})}
	w.ctx, w.stop = context.WithCancel(p.stopping)
	p.watched[dir] = w
	w.check()
	p.work.Go(w.run)
	return nil
}

// unwatch stops watching a directory.
func (p *platform) unwatch(dir string) {
	p.mu.Lock()
	w := p.watched[dir]
	delete(p.watched, dir)
	delete(p.tried, dir)
	p.mu.Unlock()
	if w != nil {
		w.stop() // do not wait, because the watcher may be the caller of this deployment
	}
}

// try notes that the source of a directory is being deployed, and reports whether it is another one
// than before. Whatever comes of it, the same source is not deployed again by itself.
func (p *platform) try(dir, fingerprint string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.tried[dir]
	p.tried[dir] = fingerprint
	return before != fingerprint
}

// check makes the watcher look at the source immediately.
func (w *watcher) check() {
	select {
	case w.poke <- struct{}{}:
	default:
	}
}

// run handles changes until the watcher is stopped.
func (w *watcher) run() {
	defer close(w.done)
	defer w.events.Close() //nolint:errcheck // nothing is read from it any more
	defer w.stop()
	quiet := time.NewTimer(settle)
	quiet.Stop()
	defer quiet.Stop()
	w.again = time.NewTimer(againAtMost)
	w.again.Stop()
	defer w.again.Stop()
	for {
		select {
		case <-w.ctx.Done():
			return
		case e := <-w.events.Events:
			if !e.Has(fsnotify.Chmod) && w.relevant(e.Name) {
				quiet.Reset(settle)
			}
		case err := <-w.events.Errors:
			// An error such as a queue overflow means that an unknown file has changed.
			w.platform.log.Debug("watch source", "dir", w.dir, "error", err)
			quiet.Reset(settle)
		case <-w.poke:
			w.look()
		case <-quiet.C:
			w.look()
		case <-w.again.C:
			w.look()
		}
	}
}

// failingBuilds is how often in a row a failing build is repeated because something was written
// meanwhile. It may have been a correction, or the build itself, which must not go on for ever.
const failingBuilds = 5

// look deploys the directory if its source has changed.
func (w *watcher) look() {
	failure := w.told
	w.told = nil
	for range failingBuilds {
		source := w.see()
		if w.ctx.Err() != nil {
			return
		}
		if !w.platform.try(w.dir, source) {
			w.platform.settled(w.dir)
			return
		}
		failure = w.platform.reload(w.ctx, w.dir, failure)
		if failure != nil && outsideHint(failure) != "" {
			w.told = failure
			w.pause = min(max(2*w.pause, againFirst), againAtMost)
			w.again.Reset(w.pause)
			return
		}
		w.pause = 0
		if failure == nil || !w.buildsItself() {
			return
		}
	}
	w.platform.try(w.dir, w.see())
}

// buildsItself reports whether a function has build commands of its own, which may write into the
// source.
func (w *watcher) buildsItself() bool {
	p, err := project.Load(w.dir)
	return err == nil && slices.ContainsFunc(p.Functions, func(f opackage.Function) bool { return len(f.Build) > 0 })
}

// see returns the fingerprint of the source, and watches all of its folders from before they were
// read.
func (w *watcher) see() string {
	for {
		source := project.Look(w.ctx, w.dir, w.platform.dataDir)
		if !w.add(source.Folders) {
			return source.Fingerprint
		}
	}
}

// relevant reports whether a changed path may belong to the source.
func (w *watcher) relevant(path string) bool {
	if path == w.platform.dataDir || strings.HasPrefix(path, w.platform.dataDir+string(filepath.Separator)) {
		return false
	}
	return !builder.Ignored(filepath.Base(path))
}

// add watches folders, and reports whether some of them were not watched before.
func (w *watcher) add(folders []string) (added bool) {
	before := map[string]bool{}
	for _, folder := range w.events.WatchList() {
		before[folder] = true
	}
	for _, folder := range folders {
		err := w.events.Add(folder)
		switch {
		case err == nil:
			added = added || !before[folder]
			before[folder] = true
		case errors.Is(err, os.ErrNotExist): // already deleted
		case w.ctx.Err() == nil:
			w.platform.problem(activity.Activity{
				Message: fmt.Sprintf("watch %s: %v", folder, err), Hint: "changes in it are not detected; deploy them with: oaas func deploy " + plain.ShellWord(w.dir),
			})
			return added
		}
	}
	return added
}
