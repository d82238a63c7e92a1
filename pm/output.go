package pm

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/dev/control"
)

// Output selects lines that a function has printed.
type Output struct {
	Package, Function string
	// Tail is the maximum number of lines at the beginning, and Follow continues with new ones.
	Tail   int
	Follow bool
}

// Printer is an Environment that knows what its functions print.
type Printer interface {
	Environment
	// Output finds a function and returns a function that reads its lines: the last ones and then, on
	// request, new ones until ctx is done. It fails with NOT_FOUND if the function does not run here.
	Output(ctx context.Context, o Output) (read func(each func(control.LogLine) error) error, err error)
}

// defaultTail is the number of lines that getOutput sends if the client sets none.
const defaultTail = 1000

// outputPing is how long a stream is silent before it gets an empty line, as proxies close connections
// that are silent for longer.
const outputPing = 15 * time.Second

// lastWrite is how long a client can take for what is being sent when the manager stops.
const lastWrite = time.Second

// errLapsed ends the output for a caller whose credential has ended.
var errLapsed = errors.New("the credential does not hold any longer: it has expired, was revoked, or its rights have changed; begin again")

// functionInPath returns the package of a function. One that does not exist has none.
func functionInPath(x *exchange) (string, bool, error) {
	pkg, _, err := x.m.splitFunction(x.r.Context(), x.param("name"))
	return pkg, pkg != "", err
}

// splitFunction returns the package and the key of the function with the name <package>-<key>, or
// nothing if there is none. Function c of package a-b has the same name as b-c of a: of the two, it
// returns that of a package of which the caller is a developer.
func (m *Manager) splitFunction(ctx context.Context, name string) (pkg, key string, err error) {
	packages, err := m.Packages(ctx, PackageFilter{})
	caller := auth.From(ctx)
	for _, p := range packages {
		for _, f := range p.Functions {
			if p.Name+"-"+f.Key != name {
				continue
			}
			if pkg, key = p.Name, f.Key; caller == nil || caller.Role(pkg) >= auth.Developer {
				return pkg, key, nil
			}
		}
	}
	return pkg, key, err
}

// getOutput sends what a function prints, as a JSON document for each line.
func getOutput(x *exchange) error {
	follow, err := x.flag("follow")
	if err != nil {
		return err
	}
	o := Output{Follow: follow != nil && *follow}
	if o.Tail, err = x.number("tail", defaultTail); err != nil {
		return err
	}
	if o.Package, o.Function, err = x.m.splitFunction(x.r.Context(), x.param("name")); err != nil {
		return err
	}
	if o.Package == "" {
		return fault.New(fault.NotFound, "Function not found: %s", x.param("name"))
	}
	ctx, end := context.WithCancelCause(x.r.Context())
	stop := func() { end(nil) }
	defer stop()
	defer x.m.access.Follow(x.caller, func() { end(errLapsed) })()
	read, err := x.m.output(ctx, x.environmentParam(), o)
	if err != nil {
		return err
	}
	x.w.Header().Set("Content-Type", control.ContentType)
	x.w.Header().Set("Cache-Control", "no-store")
	x.w.WriteHeader(http.StatusOK)
	if x.r.Method != http.MethodHead {
		x.sendOutput(ctx, stop, read)
	}
	return nil
}

// sendOutput sends lines until they end, the client disconnects, its credential ends, or the
// manager stops.
func (x *exchange) sendOutput(ctx context.Context, stop func(), read func(func(control.LogLine) error) error) {
	var mu sync.Mutex // guards the response
	response := http.NewResponseController(x.w)
	write := func(text []byte) error {
		mu.Lock()
		defer mu.Unlock()
		if _, err := x.w.Write(append(text, '\n')); err != nil {
			return err
		}
		return response.Flush()
	}
	_ = write(nil) // the client learns that the function exists; it has gone if that fails
	var beside sync.WaitGroup
	defer beside.Wait()
	defer stop()
	beside.Go(func() {
		ping := time.NewTicker(outputPing)
		defer ping.Stop()
		for {
			select {
			case <-ping.C:
				_ = write(nil)
			case <-ctx.Done():
				return
			}
		}
	})
	beside.Go(func() {
		select {
		case <-x.m.opt.Stopping:
			stop()
			_ = response.SetWriteDeadline(time.Now().Add(lastWrite)) // the client may not read
		case <-ctx.Done():
		}
	})
	send := func(l control.LogLine) error {
		text, err := json.Marshal(l)
		if err != nil {
			return err
		}
		return write(text)
	}
	err := read(send)
	if errors.Is(context.Cause(ctx), errLapsed) {
		_ = send(interrupted(errLapsed))
	} else if err != nil && ctx.Err() == nil {
		_ = send(interrupted(err)) // the status has been sent; the client may have gone
	}
}

// interrupted returns the line by which people learn that lines are missing.
func interrupted(err error) control.LogLine {
	return control.LogLine{Time: time.Now(), Stream: "stderr", Text: "the output ends here: " + err.Error()}
}

// output finds a function in all environments, or in one. Those that do not answer are named by a
// line, unless no other has the function.
func (m *Manager) output(ctx context.Context, env string, o Output) (func(each func(control.LogLine) error) error, error) {
	if env != "" && m.environment(env) == nil {
		return nil, m.unknownEnvironment(env)
	}
	found := make([]func(func(control.LogLine) error) error, len(m.opt.Environments))
	failed := make([]error, len(found))
	var all sync.WaitGroup
	for i, e := range m.opt.Environments {
		if p, prints := e.(Printer); prints && (env == "" || env == e.Name()) {
			all.Go(func() {
				read, err := p.Output(ctx, o)
				if found[i] = read; err != nil && fault.CodeOf(err) != fault.NotFound {
					failed[i] = fault.Wrap(fault.CodeOf(err), err, "environment %s", e.Name())
				}
			})
		}
	}
	all.Wait()
	reads := slices.DeleteFunc(found, func(read func(func(control.LogLine) error) error) bool { return read == nil })
	failures := slices.DeleteFunc(failed, func(err error) bool { return err == nil })
	if len(reads) == 0 {
		if len(failures) > 0 {
			return nil, errors.Join(failures...)
		}
		return nil, fault.New(fault.NotFound, "function %s-%s runs in no environment that knows its output", o.Package, o.Function)
	}
	return func(each func(control.LogLine) error) error {
		for _, err := range failures {
			if err := each(interrupted(err)); err != nil {
				return err
			}
		}
		if len(reads) == 1 {
			return reads[0](each)
		}
		return merge(reads, o, each)
	}, nil
}

// merge calls each for the lines of several environments, for one at a time: in the order of their
// times or, if they are followed, as they come.
func merge(reads []func(func(control.LogLine) error) error, o Output, each func(control.LogLine) error) error {
	var mu sync.Mutex
	var lines []control.LogLine
	one := func(l control.LogLine) error {
		mu.Lock()
		defer mu.Unlock()
		if o.Follow {
			return each(l)
		}
		lines = append(lines, l)
		return nil
	}
	errs := make([]error, len(reads))
	var all sync.WaitGroup
	for i, read := range reads {
		all.Go(func() {
			if errs[i] = read(one); errs[i] != nil && o.Follow {
				_ = one(interrupted(errs[i])) // the others go on
			}
		})
	}
	all.Wait()
	slices.SortStableFunc(lines, func(a, b control.LogLine) int { return a.Time.Compare(b.Time) })
	for _, l := range lines[max(0, len(lines)-o.Tail):] {
		if err := each(l); err != nil {
			return err
		}
	}
	return errors.Join(errs...)
}
