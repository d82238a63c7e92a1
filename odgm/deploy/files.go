package deploy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/fsnotify/fsnotify"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/odgm"
)

const (
	// settle is how long a folder must be unchanged before its package file is read.
	settle = 50 * time.Millisecond
	// lookAnyway is the interval at which package files are read even without a notification.
	lookAnyway = 5 * time.Second
	// retryWait is the pause before a module is requested again from a server that does not answer.
	// After patience the failure is reported, and the request is repeated every lookAnyway.
	retryWait = time.Second
	patience  = 10 * time.Second
)

// Modules runs those functions of a package that are WebAssembly modules. Its methods are not
// called concurrently.
type Modules interface {
	// Function returns the transport for the calls of a function.
	Function(name string) http.RoundTripper
	// Replace prepares the modules of a package, calls deploy, which deploys the classes, and
	// then directs calls to the new modules. If deploy fails, the previous modules keep serving.
	Replace(ctx context.Context, p *opackage.Package, deploy func() error) error
	// Sweep removes functions that the package does not contain any more.
	Sweep(ctx context.Context)
	// Close closes all modules. Calls that still run when ctx is done are cancelled.
	Close(ctx context.Context) error
}

// FilesConfig configures Files.
type FilesConfig struct {
	// Names are the paths of the package files.
	Names []string
	// Modules is called once for each file.
	Modules func() (Modules, error)
	// Taken are the names of classes that the grid has from ODGM_COLLECTION.
	Taken []string
	// Values adds the new values to the changes of all classes.
	Values bool
	// Secret and Authority are those of [Functions].
	Secret, Authority string
	Logger            *slog.Logger
}

// Files keeps a grid up to date with package files. The new content of a file is deployed as a
// whole or not at all. Running calls finish with the previous content. As an http.Handler, Files
// returns the state of all files.
type Files struct {
	cfg       FilesConfig
	functions Functions
	reloads   *prometheus.CounterVec
	grid      *odgm.Grid // set by Deploy
	log       *slog.Logger
	files     []*file

	mu sync.Mutex // guards the field status of all files
}

// file is a package file and its current state.
type file struct {
	status
	// the hash of the content that Error refers to; "" if that content is tried again
	refused string
	waits   waiting
	classes []odgm.Class
	modules Modules
	first   *content // the content at the start of the process, until it is deployed
}

// status is the state of a file that is reported over HTTP.
type status struct {
	File string `json:"file"`
	// SHA256 is the hash of the deployed content. It is empty if none is deployed.
	SHA256 string `json:"sha256"`
	// Error is the reason why the latest content is not deployed. RefusedSHA256 is the hash of that
	// content.
	Error         string `json:"error,omitempty"`
	RefusedSHA256 string `json:"refused_sha256,omitempty"`
}

// waiting records a content whose modules are unavailable because a server does not answer.
type waiting struct {
	sha256 string
	since  time.Time
}

// content is the content of a file after it was read and checked.
type content struct {
	sha256  string
	doc     *opackage.Package
	classes []odgm.Class
}

// ReadFiles reads and checks the package files. It does not deploy them yet.
func ReadFiles(cfg FilesConfig) (*Files, error) {
	p := &Files{cfg: cfg, functions: Functions{Secret: cfg.Secret, Authority: cfg.Authority}, log: cfg.Logger, reloads: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "oaas_package_reloads_total", Help: "Package files that were applied or rejected while the process ran.",
	}, []string{"outcome"})}
	for _, name := range cfg.Names {
		f := &file{status: status{File: name}}
		var err error
		if f.modules, err = cfg.Modules(); err != nil {
			return nil, err
		}
		p.files = append(p.files, f)
		data, err := os.ReadFile(name)
		if err == nil {
			f.first, err = p.parse(f, data)
		}
		if err != nil {
			return nil, fmt.Errorf("package %s: %w", name, err)
		}
	}
	return p, nil
}

var _ prometheus.Collector = (*Files)(nil)

// Describe implements prometheus.Collector.
func (p *Files) Describe(to chan<- *prometheus.Desc) { p.reloads.Describe(to) }

// Collect implements prometheus.Collector.
func (p *Files) Collect(to chan<- prometheus.Metric) { p.reloads.Collect(to) }

func hash(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// Deploy deploys the files that were read. If the modules of a file are unavailable, the file is
// reported as refused, as it would be after a later change, because the process can only report
// this while it runs.
func (p *Files) Deploy(ctx context.Context, grid *odgm.Grid) error {
	p.grid = grid
	for _, f := range p.files {
		c := f.first
		f.first = nil
		err := p.replace(ctx, f, c)
		if _, ok := errors.AsType[notDeployed](err); ok {
			return err
		}
		if err != nil {
			p.refuse(f, c.sha256, err)
		}
	}
	return ctx.Err()
}

// parse checks the content of a file and returns its classes. Every function must be a module or
// run elsewhere already.
func (p *Files) parse(f *file, data []byte) (*content, error) {
	doc, err := opackage.ParseYAML(data, opackage.InFile(f.File))
	if err != nil {
		return nil, err
	}
	if err := doc.Validate(append(slices.Clone(Checks), opackage.WithAbsentClasses())...); err != nil {
		return nil, err
	}
	classes, err := p.functions.Classes(doc, func(key string) http.RoundTripper { return f.modules.Function(doc.Name + "-" + key) })
	if err != nil {
		return nil, err
	}
	for i := range classes {
		classes[i].Changes.Values = classes[i].Changes.Values || p.cfg.Values
		if by := p.holder(f, classes[i].Name); by != "" {
			return nil, fmt.Errorf("class %s is also in %s", classes[i].Name, by)
		}
	}
	return &content{hash(data), doc, classes}, nil
}

// holder returns the other source that defines a class, or "" if there is none.
func (p *Files) holder(f *file, class string) string {
	if slices.Contains(p.cfg.Taken, class) {
		return "ODGM_COLLECTION"
	}
	for _, other := range p.files {
		if other != f && (indexOf(other.classes, class) >= 0 || other.first != nil && indexOf(other.first.classes, class) >= 0) {
			return other.File
		}
	}
	return ""
}

// look deploys the files that have changed. If that fails, the error is logged and reported over
// HTTP, and the previous content stays deployed. The end of ctx cancels the fetching of modules,
// but never a deployment that has begun.
func (p *Files) look(ctx context.Context) {
	for _, f := range p.files {
		f.modules.Sweep(ctx)
		data, err := os.ReadFile(f.File)
		sum := ""
		if err == nil {
			sum = hash(data)
		}
		switch {
		case err == nil && sum == f.SHA256:
			f.refused, f.waits = "", waiting{}
			p.report(f, status{File: f.File, SHA256: sum})
			continue
		case f.Error != "" && f.refused != "" && sum == f.refused:
			continue // already reported
		case err == nil:
			var c *content
			if c, err = p.parse(f, data); err == nil {
				err = p.replace(ctx, f, c)
			}
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			p.refuse(f, sum, err)
			continue
		}
		f.waits = waiting{}
		p.reloads.WithLabelValues("taken").Inc()
		p.log.Info("package applied", "file", f.File, "sha256", f.SHA256, "classes", len(f.classes))
	}
}

// refuse reports, once, why a content is not deployed. If its modules may become available, the
// deployment is retried, and a server that does not answer is not reported before patience is over.
func (p *Files) refuse(f *file, sum string, err error) {
	text := err.Error()
	f.refused = sum
	if code := fault.CodeOf(err); code == fault.Unavailable || code == fault.NotFound {
		f.refused = ""
		text += fmt.Sprintf("; retried every %s", lookAnyway)
		if f.waits.sha256 != sum {
			f.waits = waiting{sum, time.Now()}
		}
		if code == fault.Unavailable && f.recent() {
			// the last reported error may belong to another content
			p.report(f, status{File: f.File, SHA256: f.SHA256})
			p.log.Debug("package waits for its modules", "file", f.File, "sha256", sum, "error", err)
			return
		}
	}
	if f.Error == text && f.RefusedSHA256 == sum {
		return
	}
	p.report(f, status{f.File, f.SHA256, text, sum})
	p.reloads.WithLabelValues("refused").Inc()
	p.log.Error("package rejected, the previous one stays in use", "file", f.File, "sha256", sum, "in_force", f.SHA256, "error", err)
}

// recent reports whether a content has waited for its modules for less than patience.
func (f *file) recent() bool {
	return f.waits.sha256 != "" && time.Since(f.waits.since) < patience
}

// next returns the time until the next check of the files.
func (p *Files) next() time.Duration {
	if slices.ContainsFunc(p.files, (*file).recent) {
		return retryWait
	}
	return lookAnyway
}

// report changes the state that is reported for a file.
func (p *Files) report(f *file, s status) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f.status = s
}

// notDeployed is an error of the grid, not of a module.
type notDeployed struct{ error }

func (e notDeployed) Unwrap() error { return e.error }

// replace deploys the classes and modules of a content, and undeploys the classes that it does not
// contain. Their objects stay on disk.
func (p *Files) replace(ctx context.Context, f *file, c *content) error {
	old, deploying := f.classes, ctx
	if old != nil {
		deploying = context.WithoutCancel(ctx)
	}
	err := f.modules.Replace(ctx, c.doc, func() error {
		defer p.grid.Hold()() // hold events until all classes of the package exist
		if err := Swap(deploying, p.grid, c.classes, old); err != nil {
			return notDeployed{err}
		}
		return nil
	})
	if err != nil {
		return err
	}
	f.classes = c.classes
	for _, class := range old {
		if indexOf(c.classes, class.Name) >= 0 {
			continue
		}
		if err := p.grid.Undeploy(deploying, class.Name, false); err != nil {
			p.log.Error("class is no longer served, but closing it failed", "class", class.Name, "error", err)
		}
	}
	p.report(f, status{File: f.File, SHA256: c.sha256})
	return nil
}

// Swap deploys classes in place of old ones. If one of them fails, it restores the old ones.
func Swap(ctx context.Context, grid *odgm.Grid, classes, old []odgm.Class) error {
	for i, class := range classes {
		if err := grid.Deploy(ctx, class); err != nil {
			return errors.Join(err, PutBack(context.WithoutCancel(ctx), grid, classes[:i], old))
		}
	}
	return nil
}

// PutBack restores the old classes after changed ones were deployed.
func PutBack(ctx context.Context, grid *odgm.Grid, changed, old []odgm.Class) error {
	var errs []error
	for _, c := range changed {
		if i := indexOf(old, c.Name); i >= 0 {
			errs = append(errs, grid.Deploy(ctx, old[i]))
		} else {
			errs = append(errs, grid.Undeploy(ctx, c.Name, false))
		}
	}
	return errors.Join(errs...)
}

func indexOf(classes []odgm.Class, name string) int {
	return slices.IndexFunc(classes, func(c odgm.Class) bool { return c.Name == name })
}

// Watch checks the files whenever something changes in their folders, until ctx is done. It watches
// the folders, as a mounted ConfigMap changes through a symbolic link next to the file.
func (p *Files) Watch(ctx context.Context) {
	if len(p.files) == 0 {
		return
	}
	var events chan fsnotify.Event
	var errs chan error
	watcher, err := fsnotify.NewWatcher()
	if err == nil {
		defer watcher.Close() //nolint:errcheck // nothing is read from it any more
		events, errs = watcher.Events, watcher.Errors
		for _, f := range p.files {
			err = errors.Join(err, watcher.Add(filepath.Dir(f.File)))
		}
	}
	if err != nil {
		p.log.Warn("folders of packages cannot be watched, so they are polled", "every", lookAnyway, "error", err)
	}
	quiet := time.NewTimer(0) // the files may have changed since they were read
	defer quiet.Stop()
	var first time.Time // time of the first change that has not been checked
	for {
		select {
		case <-ctx.Done():
			return
		case <-events:
		case err := <-errs:
			p.log.Debug("watch packages", "error", err)
		case <-quiet.C:
			p.look(ctx)
			first = time.Time{}
			quiet.Reset(p.next())
			continue
		}
		if first.IsZero() {
			first = time.Now()
		}
		// other files in the folder may change all the time
		quiet.Reset(min(settle, lookAnyway-time.Since(first)))
	}
}

// ServeHTTP returns the state of all package files.
func (p *Files) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	p.mu.Lock()
	files := make([]status, 0, len(p.files))
	for _, f := range p.files {
		files = append(files, f.status)
	}
	p.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"packages": files}) // the client has disconnected
}

// Close closes the modules. The grid must be closed before.
func (p *Files) Close(ctx context.Context) error {
	var errs []error
	for _, f := range p.files {
		errs = append(errs, f.modules.Close(ctx))
	}
	return errors.Join(errs...)
}
