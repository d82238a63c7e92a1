package dev

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/internal/leaks"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/runtime/runner"
	"github.com/hpcclab/oaas-go/templates"
)

// platformVariable is the environment variable that makes the test binary run a platform with the
// given data directory, so that a test can kill it.
const platformVariable = "OAAS_DEV_TEST_DATA"

func TestMain(m *testing.M) {
	runner.MaybeRunGuard()
	if os.Getenv(containerVariable) != "" {
		serveContainer()
		return
	}
	if dir := os.Getenv(platformVariable); dir != "" {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
		err := Run(ctx, Config{
			Listen: "127.0.0.1:0", Zenoh: "127.0.0.1:0", DataDir: dir, ScaleToZeroGrace: time.Minute,
			OnReady: func(s control.Status) { fmt.Println(s.Address) },
		})
		stop()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	leaks.Main(m, goleak.IgnoreCurrent()) // some libraries start goroutines in their init functions
}

// patience is the maximum time that a test waits for an expected event.
const patience = 60 * time.Second

// rig is a running platform and a client that is connected to it.
type rig struct {
	t      *testing.T
	data   string
	url    string
	client *client.Client
	stop   func()
}

// open runs a platform in this process until the end of the test.
func open(t *testing.T, data string, projects ...string) *rig {
	t.Helper()
	return openWith(t, Config{DataDir: data, Projects: projects})
}

func openWith(t *testing.T, cfg Config) *rig {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ready, done := make(chan control.Status, 1), make(chan error, 1)
	cfg.Listen, cfg.Zenoh, cfg.ScaleToZeroGrace, cfg.OnReady = "127.0.0.1:0", "127.0.0.1:0", cmp.Or(cfg.ScaleToZeroGrace, time.Minute), func(s control.Status) { ready <- s }
	go func() { done <- Run(ctx, cfg) }()
	r := &rig{t: t, data: cfg.DataDir}
	r.stop = sync.OnceFunc(func() {
		cancel()
		if r.client != nil {
			r.client.Close()
		}
		if err := <-done; err != nil {
			t.Errorf("run: %v", err)
		}
	})
	select {
	case s := <-ready:
		r.connect(s.Address)
	case err := <-done:
		cancel()
		t.Fatalf("run: %v", err)
	}
	t.Cleanup(r.stop)
	return r
}

func (r *rig) connect(url string) {
	r.t.Helper()
	var err error
	r.url = url
	if r.client, err = client.New(url); err != nil {
		r.t.Fatal(err)
	}
}

// fork runs a platform in a separate process; kill ends it with SIGKILL.
func fork(t *testing.T, data string) (r *rig, kill func()) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), platformVariable+"="+data)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // may have exited already
		_ = cmd.Wait()
	})
	t.Cleanup(kill)
	var address string
	if _, err := fmt.Fscanln(out, &address); err != nil {
		kill()
		t.Fatalf("the platform did not start: %v\n%s", err, errs.String())
	}
	r = &rig{t: t, data: data}
	r.connect(address)
	t.Cleanup(r.client.Close)
	return r, kill
}

// fromTemplate creates a project from a template.
func fromTemplate(t *testing.T, template string) string {
	t.Helper()
	tool := map[string]string{"go": "go", "go-wasm": "go", "python": "python3", "node": "node", "typescript": "npm"}[template]
	if _, err := exec.LookPath(tool); err != nil {
		t.Skipf("%s is not installed", tool)
	}
	dir := filepath.Join(t.TempDir(), "shop")
	if _, err := templates.Write(dir, template, "shop"); err != nil {
		t.Fatal(err)
	}
	return dir
}

func (r *rig) deploy(dir string) *control.Progress {
	r.t.Helper()
	last, err := r.client.Deploy(r.t.Context(), dir, func(control.Progress) {})
	if err != nil {
		r.t.Fatalf("deploy %s: %v", dir, err)
	}
	return last
}

// call calls a method and returns the payload of the result.
func (r *rig) call(class, object, method, payload string) (string, error) {
	answer, err := r.client.Invoke(r.t.Context(), client.Call{
		Ref: client.Ref{Class: class, ID: object}, Method: method, Payload: []byte(payload), ContentType: "application/json",
	})
	if err != nil {
		return "", err
	}
	return string(answer.Payload), nil
}

func (r *rig) mustCall(class, object, method, payload, want string) {
	r.t.Helper()
	got, err := r.call(class, object, method, payload)
	if err != nil || got != want {
		r.t.Fatalf("%s of %s/%s: got %q, %v; want %q", method, class, object, got, err, want)
	}
}

// entry returns an entry of an object, or "" if it does not exist.
func (r *rig) entry(class, object, key string) string {
	data, err := r.client.Entry(r.t.Context(), client.Ref{Class: class, ID: object}, key)
	if err != nil && !client.IsNotFound(err) {
		r.t.Fatal(err)
	}
	return string(data)
}

// eventually waits until a condition holds.
func (r *rig) eventually(what string, is func() bool) {
	r.t.Helper()
	deadline := time.Now().Add(patience)
	for !is() {
		if time.Now().After(deadline) {
			past := r.past()
			r.t.Fatalf("%s: not within %s; what happened:\n%s", what, patience, past)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// past returns all activities as text for failure messages.
func (r *rig) past() string {
	var b strings.Builder
	err := r.client.Activity(r.t.Context(), false, func(a activity.Activity) error {
		fmt.Fprintln(&b, a.Kind, describe(a))
		return nil
	})
	if err != nil {
		fmt.Fprintln(&b, err)
	}
	return b.String()
}

// happened reports whether there is an activity of the given kind that contains text.
func (r *rig) happened(kind, text string) bool {
	found := false
	err := r.client.Activity(r.t.Context(), false, func(a activity.Activity) error {
		found = found || a.Kind == kind && strings.Contains(a.Message, text)
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return found
}

// write creates or replaces a file atomically, as editors do, so that watchers never see a partial
// file.
func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path+"~", []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+"~", path); err != nil {
		t.Fatal(err)
	}
}

// edit replaces text in a file.
func edit(t *testing.T, path, from, to string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(text), from) {
		t.Fatalf("%s has no %q", path, from)
	}
	write(t, path, strings.ReplaceAll(string(text), from, to))
}

// request sends an HTTP request unchanged and returns the status and body of the response.
func (r *rig) request(method, path, body string, header map[string]string) (int, string) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), method, r.url+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	for k, v := range header {
		if k == "Host" {
			req.Host = v
		}
		req.Header.Set(k, v)
	}
	transport := &http.Transport{DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

func decode[T any](t *testing.T, text string) T {
	t.Helper()
	var v T
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("decode %s: %v", text, err)
	}
	return v
}

// failure returns the error that the platform responded with.
func failure(t *testing.T, err error) *client.Failure {
	t.Helper()
	f, ok := errors.AsType[*client.Failure](err)
	if !ok {
		t.Fatalf("got %v, want a refusal of the platform", err)
	}
	return f
}

// gone reports whether a process has exited.
func gone(pid int) bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }
