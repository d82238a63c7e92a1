package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/dev/project"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/runtime/builder"
	"github.com/hpcclab/oaas-go/runtime/wasm"
)

// fetchModule places the module that a function names by its URL among the builds.
func (p *platform) fetchModule(ctx context.Context, proj *project.Project, f *opackage.Function) (*builder.Result, error) {
	location := *f.Provision.WasmModuleURL
	if path, ours := strings.CutPrefix(location, p.url+"/"); ours {
		// The artifact is read directly, because these HTTP routes only accept loopback clients.
		location = "/" + path
	}
	code, err := wasm.Fetch(ctx, location, proj.Dir, func(ctx context.Context, hash string) (io.ReadCloser, error) {
		f, _, err := p.manager.OpenArtifact(ctx, hash)
		return f, err
	})
	if err != nil {
		return nil, fault.Wrap(fault.CodeOf(err), err, "function %s", f.Key)
	}
	return p.builder.Place(proj.Name, f.Key, code)
}

// moduleSpec returns the specification of a built module, whose file is never modified. The module
// does not inherit the environment variables of the platform.
func moduleSpec(pkg *opackage.Package, f *opackage.Function, b rememberedFunc) wasm.Spec {
	s := wasm.SpecOf(pkg, f)
	if len(b.Command) > 0 {
		s.Source = b.Command[0]
	}
	return s
}

// readModule returns the code of a module.
func readModule(_ context.Context, file string) ([]byte, error) {
	code, err := os.ReadFile(file)
	if err != nil {
		return nil, fault.Wrap(fault.FunctionUnavailable, err, "read its module; deploy it again")
	}
	return code, nil
}

// keepCompiled is how long a compiled module is kept.
const keepCompiled = 30 * 24 * time.Hour

// moduleCache returns the directory for compiled modules, which all platforms of the user share,
// and removes old ones from it. A removed module is compiled again when it is needed.
func moduleCache(dataDir string) string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return filepath.Join(dataDir, "modules") // there is no home
	}
	_ = os.RemoveAll(filepath.Join(dataDir, "modules")) // of older releases; it does no harm
	dir := filepath.Join(cache, "oaas", "modules")
	_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // wasm.New makes the directory, and reports what is wrong with it
		}
		if info, err := d.Info(); err == nil && !d.IsDir() && time.Since(info.ModTime()) > keepCompiled {
			_ = os.Remove(path) // tried again the next time
		}
		return nil
	})
	return dir
}

// startModule prepares the module of a deployment, unless it is already served with the same
// specification.
func (p *platform) startModule(ctx context.Context, d *deployment, f *opackage.Function) (upcoming, error) {
	s := moduleSpec(d.Package, f, d.Builds[f.Key])
	d.modules[s.Name] = s
	next, err := p.modules.Prepare(ctx, s)
	if err != nil {
		return upcoming{}, err
	}
	u := upcoming{serve: func() (http.RoundTripper, error) { return next.Serve() }}
	if !next.Serves() {
		u.discard = func(context.Context) error { return next.Discard() }
	}
	return u, nil
}

// retireModules removes the modules that the new deployment does not contain.
func (p *platform) retireModules(ctx context.Context, d, old *deployment) error {
	var errs []error
	for name := range old.modules {
		if _, stays := d.modules[name]; !stays {
			errs = append(errs, p.dropModule(ctx, name))
		}
	}
	return errors.Join(errs...)
}

func (p *platform) dropModule(ctx context.Context, name string) error {
	if err := p.modules.Remove(ctx, name); err != nil && fault.CodeOf(err) != fault.NotFound {
		return fmt.Errorf("stop function %s: %w", name, err)
	}
	return nil
}

// moduleLog records a line that a module wrote.
func (p *platform) moduleLog(function, line string) {
	p.activity.Add(activity.Activity{Kind: activity.KindLog, Function: function, Message: line})
}

// readModuleLog calls fn for the retained output of a module: the last tail lines, or all lines if
// tail is negative. With follow, it continues with new lines.
func (p *platform) readModuleLog(ctx context.Context, name string, follow bool, tail int, fn func(control.LogLine)) {
	line := func(a activity.Activity) (control.LogLine, bool) {
		return control.LogLine{Time: a.Time, Function: name, Stream: "stderr", Text: a.Message}, a.Kind == activity.KindLog && a.Function == name
	}
	past, _ := p.activity.Since(0)
	var lines []control.LogLine
	last := uint64(0)
	for _, a := range past {
		last = a.Seq
		if l, ours := line(a); ours {
			lines = append(lines, l)
		}
	}
	if tail >= 0 && len(lines) > tail {
		lines = lines[len(lines)-tail:]
	}
	for _, l := range lines {
		fn(l)
	}
	if !follow {
		return
	}
	// follow returns when the client disconnects or the platform stops.
	_ = p.activity.Follow(ctx, p.stopping.Done(), last, func(a activity.Activity) error {
		if l, ours := line(a); ours {
			fn(l)
		}
		return nil
	})
}
