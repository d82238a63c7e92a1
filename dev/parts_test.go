package dev

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/odgm/deploy"
	"github.com/hpcclab/oaas-go/odgm/upstream"
)

func TestSlotWaits(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write([]byte(r.URL.Path)) }))
	defer server.Close()
	target, err := deploy.Transport(&opackage.Function{URL: server.URL + "/base"})
	if err != nil {
		t.Fatal(err)
	}
	defer target.(*upstream.Transport).CloseIdleConnections()
	send := func(ctx context.Context, s *slot) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://fn/", strings.NewReader("x"))
		if err != nil {
			return err
		}
		resp, err := s.RoundTrip(req)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}
	s := newSlot("fn")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := send(ctx, s); fault.CodeOf(err) != fault.Cancelled || !strings.Contains(err.Error(), "still starting") {
		t.Errorf("a caller that gives up: %v", err)
	}
	var waiting sync.WaitGroup
	waiting.Go(func() {
		if err := send(t.Context(), s); fault.CodeOf(err) != fault.FunctionUnavailable {
			t.Errorf("a function that does not start: %v", err)
		}
	})
	s.fail(errors.New("exit status 1"))
	waiting.Wait()
	s.fill(target)
	if err := send(t.Context(), s); err != nil {
		t.Errorf("a function that starts later: %v", err)
	}
	s.fail(errors.New("exit status 2"))
	if err := send(t.Context(), s); err != nil {
		t.Errorf("what serves was taken away: %v", err)
	}
}

// roundTripper is a function that answers requests.
type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// A function is removed only when the calls that were on their way to it have reached it. Later
// ones go to the function that replaces it.
func TestSlotSettles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := func(status int) roundTripper {
			return func(*http.Request) (*http.Response, error) {
				time.Sleep(entryTime / 2) // on its way
				return &http.Response{StatusCode: status, Body: http.NoBody}, nil
			}
		}
		s := newSlot("fn")
		s.fill(answer(1))
		calls := make(chan int)
		call := func() {
			resp, err := s.RoundTrip(&http.Request{})
			if err != nil {
				t.Error(err)
				resp = &http.Response{}
			}
			calls <- resp.StatusCode
		}
		go call()
		synctest.Wait()
		s.fill(answer(2))
		began, settled := time.Now(), make(chan time.Duration, 1)
		go func() {
			s.settle()
			settled <- time.Since(began)
		}()
		time.Sleep(time.Second)
		go call()
		if a, b := <-calls, <-calls; a != 1 || b != 2 {
			t.Errorf("the calls went to %d and %d", a, b)
		}
		if took := <-settled; took != entryTime/2 {
			t.Errorf("settled after %v", took)
		}
	})
}

// syncBuffer is a buffer that is safe for concurrent use.
type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func TestScreen(t *testing.T) {
	function := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }))
	defer function.Close()
	dir := t.TempDir()
	write(t, filepath.Join(dir, "oaas-package.yaml"), `
name: shop
classes: [{key: cart, function_bindings: [{name: brew, function_key: fn}]}]
functions: [{key: fn, url: "`+function.URL+`"}]
`)
	for name, terminal := range map[string]bool{"terminal": true, "file": false} {
		t.Run(name, func(t *testing.T) {
			var out syncBuffer
			r := openWith(t, Config{
				DataDir: t.TempDir(), Projects: []string{dir}, Version: "v1",
				Screen: &Screen{Out: &out, Terminal: terminal, Width: func() int { return 60 }},
			})
			shows := func(text string) func() bool { return func() bool { return strings.Contains(out.String(), text) } }
			r.eventually("the deployment on the screen", shows("reload   shop"))
			_, _ = r.call("shop.cart", "a", "brew", "")
			r.eventually("the call on the screen", shows("call     shop.cart/a brew  418"))
			if terminal {
				r.eventually("the function below", shows("shop-fn"))
			}
			write(t, filepath.Join(dir, "oaas-package.yaml"), "name: shop\nclasss: []\n")
			r.eventually("the error on the screen", shows(`did you mean "classes"?`))
			r.stop()
			text := out.String()
			for _, want := range []string{"oaas dev v1  ready in ", "gateway  " + r.url, "data     " + r.data, "hint:", "stopping"} {
				if !strings.Contains(text, want) {
					t.Errorf("the screen does not show %q:\n%s", want, text)
				}
			}
			if terminal != strings.Contains(text, "\x1b[") {
				t.Errorf("terminal %v, but:\n%q", terminal, text)
			}
			write(t, filepath.Join(dir, "oaas-package.yaml"), `
name: shop
classes: [{key: cart, function_bindings: [{name: brew, function_key: fn}]}]
functions: [{key: fn, url: "`+function.URL+`"}]
`)
		})
	}
}

// A build command that writes into the source directory must not cause an endless loop of builds.
func TestBuildThatWritesIntoTheSource(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "run.sh"), "exec python3 -m http.server --bind 127.0.0.1 $PORT\n")
	write(t, filepath.Join(dir, "oaas-package.yaml"), `
name: shop
`+oneClass+`
functions:
  - {key: fn, build: [sh, -c, "date +%s%N > built.txt; echo x >> builds.log"], command: [sh, run.sh]}
`)
	r := open(t, t.TempDir(), dir)
	deployed := func() int {
		n := 0
		for line := range strings.Lines(r.past()) {
			if strings.Contains(line, "deployed from") {
				n++
			}
		}
		return n
	}
	r.eventually("first deployment", func() bool { return deployed() == 1 })
	builds := func() int {
		text, err := os.ReadFile(filepath.Join(dir, "builds.log"))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(string(text), "x")
	}
	before := builds()
	write(t, filepath.Join(dir, "new.txt"), "changed")
	r.eventually("second deployment", func() bool { return deployed() == 2 })
	// The watcher has processed the files that the second build wrote before it deploys the third
	// change.
	write(t, filepath.Join(dir, "new.txt"), "changed again")
	r.eventually("third deployment", func() bool { return deployed() == 3 })
	if n := builds() - before; n > 3 {
		t.Errorf("%d builds for two changes", n)
	}
}

// A method that the package file binds is looked for in the program when it is deployed, in every
// language.
func TestMissingMethodsAreTold(t *testing.T) {
	for _, template := range []string{"go", "python", "node"} {
		t.Run(template, func(t *testing.T) {
			dir := fromTemplate(t, template)
			edit(t, filepath.Join(dir, "oaas-package.yaml"), "- {name: get,", "- {name: divide,")
			warned := ""
			r := open(t, t.TempDir())
			if _, err := r.client.Deploy(t.Context(), dir, func(p control.Progress) { warned += p.Message + "\n" }); err != nil {
				t.Fatal(err)
			}
			want := "warning: classes[0].function_bindings[1]: the program has no method divide of shop.counter; it has add, get\n" +
				"warning: classes[0]: the program has a method get of shop.counter, which cannot be called: add {name: get, function_key: main} to function_bindings\n"
			if !strings.Contains(warned, want) || strings.Count(warned, "warning") != 2 {
				t.Errorf("got %s, want %s", warned, want)
			}
		})
	}
}
