// Package podlog reads what functions print on a cluster, from the logs that Kubernetes keeps of their
// pods.
package podlog

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/internal/kube"
)

// maxLine is the maximum size in bytes of a line; longer ones are split. As JSON, which may take six
// bytes for one, it is still below the maximum of the clients.
const maxLine = 512 << 10

// Request selects lines.
type Request struct {
	Namespace string
	// Package, if it is not empty, is the package of the one function that is meant. Name is its key.
	Package string
	// Without a package, Name is the name of a function, or that of a class or package for all of
	// its functions.
	Name string
	// Class and Function select some of them, if they are not empty.
	Class, Function string
	// Follow continues with new lines, also of pods that begin later.
	Follow bool
	// Tail is the maximum number of lines at the beginning. Since is their maximum age; 0 means any.
	Tail  int
	Since time.Duration
}

// Line is a line of a function.
type Line struct {
	Time time.Time
	// Function is the name of the function, and Class that of the class for which it runs.
	Function, Class, Pod, Revision, Text string
}

// Log is the log of functions. Create one with Open.
type Log struct {
	Request
	kube    *kube.Client
	sources []source
	pods    []pod
}

// Open finds the functions of a request and their pods. It fails with NOT_FOUND if there is no such
// function.
func Open(ctx context.Context, client *kube.Client, r Request) (*Log, error) {
	l := &Log{Request: r, kube: client}
	all, err := client.List(ctx, kube.RuntimeKind, r.Namespace, "")
	if err != nil {
		return nil, err
	}
	for _, o := range all {
		l.addSources(o)
	}
	if len(l.sources) == 0 {
		return nil, fault.New(fault.NotFound, "no function %q runs in namespace %s of %s", r.Name, r.Namespace, client.Host())
	}
	l.pods, err = l.findPods(ctx)
	return l, err
}

// addSources adds the functions of a ClassRuntime that the request selects.
func (l *Log) addSources(o kube.Object) {
	whole := kube.At[string](o, "spec", "package_class_key")
	pkg, class, _ := opackage.SplitClassName(whole)
	for _, f := range kube.List(o, "status", "functions") {
		key := kube.At[string](f, "function_key")
		s := source{
			function: pkg + "-" + key, class: whole, owner: o.Name(), service: kube.At[string](f, "service"),
			ready: f["ready"] != false, why: cmp.Or(kube.At[string](f, "message"), kube.At[string](f, "reason")),
		}
		named := slices.Contains([]string{s.function, key, s.class, pkg}, l.Name)
		if l.Package != "" {
			named = l.Package == pkg && l.Name == key
		}
		if named && among(l.Class, s.class, class) && among(l.Function, s.function, key) {
			l.sources = append(l.sources, s)
		}
	}
}

// among reports whether a selection is empty or has one of the values.
func among(selection string, values ...string) bool {
	return selection == "" || slices.Contains(values, selection)
}

// Several reports whether the lines can come from several pods.
func (l *Log) Several() bool { return l.Follow || len(l.pods) > 1 }

// Notes says of every function without lines why there are none, and which pods have been restarted.
func (l *Log) Notes() []string {
	var notes []string
	add := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	hereafter := "; call it first, or wait for a pod with -f"
	if l.Follow {
		hereafter = "; waiting for one"
	}
	for i := range l.sources {
		s := &l.sources[i]
		of := slices.DeleteFunc(slices.Clone(l.pods), func(p pod) bool { return p.source != s })
		switch {
		case slices.ContainsFunc(of, func(p pod) bool { return !p.ending }):
		case s.service == "":
			add("%s of %s has no pods; a WebAssembly module writes to the log of its grid: kubectl -n %s logs %s-odgm-0", s.function, s.class, l.Namespace, s.owner)
		case len(of) > 0:
			add("%s of %s has only pods that are being deleted, with their logs%s", s.function, s.class, hereafter)
		case s.ready:
			add("%s of %s is scaled to zero, and Kubernetes deletes logs with their pods%s", s.function, s.class, hereafter)
		default:
			add("%s of %s has no pod yet: %s%s", s.function, s.class, s.why, hereafter)
		}
	}
	for _, p := range l.pods {
		if p.waits != "" {
			add("pod %s %s", p.name, p.waits)
		}
		if p.before != "" {
			add("pod %s was restarted (%s); the earlier lines come first", p.name, p.before)
		}
	}
	return notes
}

// Read calls each for every line: for the last ones of all pods in the order of their times or, with
// Follow, for those of each pod as they come, until ctx is done. It calls each for one line at a time.
// If a pod cannot be read, it returns the error after the lines of the others.
func (l *Log) Read(ctx context.Context, each func(Line) error) error {
	if l.Follow {
		return l.follow(ctx, each)
	}
	var lines []Line
	var errs []error
	keep := func(line Line) error {
		lines = append(lines, line)
		return nil
	}
	for i := range l.pods {
		err := l.history(ctx, &l.pods[i], keep)
		if ctx.Err() != nil || kube.Forbidden(err) {
			return err
		}
		errs = append(errs, err)
	}
	slices.SortStableFunc(lines, func(a, b Line) int { return a.Time.Compare(b.Time) })
	for _, line := range lines[max(0, len(lines)-l.Tail):] {
		if err := each(line); err != nil {
			return err
		}
	}
	return errors.Join(errs...)
}

// history calls each for every line that a pod has written so far, including those before its last
// restart.
func (l *Log) history(ctx context.Context, p *pod, each func(Line) error) error {
	if p.container == "" {
		return nil
	}
	o := kube.LogOptions{Container: functionContainer, Tail: l.Tail, Since: l.Since}
	if p.previous {
		o.Previous = true
		if err := l.read(ctx, p, o, each); err != nil && !kube.Missing(err) && ctx.Err() != nil {
			return err // other errors mean that the node no longer has the log
		}
		o.Previous = false
	}
	return l.read(ctx, p, o, each)
}

// read calls each for every line of a pod until the log ends.
func (l *Log) read(ctx context.Context, p *pod, o kube.LogOptions, each func(Line) error) error {
	body, err := l.kube.Logs(ctx, l.Namespace, p.name, o)
	if kube.Missing(err) {
		return nil // the pod was deleted in the meantime
	}
	if err != nil {
		return err
	}
	defer body.Close() //nolint:errcheck // it is only read
	return scan(body, func(at time.Time, text string) error {
		return each(Line{Time: at, Function: p.function, Class: p.class, Pod: p.name, Revision: p.revision, Text: text})
	})
}

// scan reads lines that start with a timestamp. A line without one, such as the rest of a long line
// or an error of the node, has the time of the line before it. What is not UTF-8 is replaced.
func scan(r io.Reader, each func(time.Time, string) error) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 0, 64<<10), maxLine+1)
	lines.Split(func(data []byte, end bool) (int, []byte, error) {
		n, line, err := bufio.ScanLines(data, end)
		if n == 0 && len(data) > maxLine {
			return maxLine, data[:maxLine], err
		}
		return n, line, err
	})
	var latest time.Time
	for lines.Scan() {
		stamp, text, _ := strings.Cut(lines.Text(), " ")
		if at, err := time.Parse(time.RFC3339Nano, stamp); err == nil {
			latest = at
		} else {
			text = lines.Text()
		}
		if err := each(latest, strings.ToValidUTF8(text, "\uFFFD")); err != nil {
			return err
		}
	}
	return lines.Err()
}
