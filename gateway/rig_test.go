package gateway

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/internal/leaks"
	"github.com/hpcclab/oaas-go/internal/openapi"
	"github.com/hpcclab/oaas-go/internal/openapi/conform"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
)

func TestMain(m *testing.M) {
	if text := os.Getenv(crowdVariable); text != "" {
		if err := crowd(text); err != nil {
			fmt.Fprintln(os.Stderr, "clients:", err)
			os.Exit(1)
		}
		return
	}
	leaks.Main(remotetest.BothWays{M: runner{m}})
}

// runner checks that the tests together received every documented successful response.
type runner struct{ *testing.M }

func (r runner) Run() int {
	code := r.M.Run()
	if code == 0 && flag.Lookup("test.run").Value.String() == "" {
		// Streams are read by separate clients.
		stream := func(answer string) bool { return strings.HasSuffix(answer, "_events 200") }
		if unseen := slices.DeleteFunc(documented().Unseen(), stream); len(unseen) > 0 {
			fmt.Println("no test has had these documented answers:", unseen)
			code = 1
		}
	}
	return code
}

// method handles a call to a function in tests.
type method func(r *http.Request, c *function.Call) (*function.Reply, error)

// refusal is an error that a function itself returns.
type refusal struct {
	status int
	text   string
}

func (r refusal) Error() string { return r.text }

// functions starts a server for the methods. The handler stateless serves calls without an object.
func functions(t testing.TB, stateless http.HandlerFunc, methods map[string]method) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		form, ok := function.CallForm(r.Header.Get("Content-Type"))
		if !ok || r.Header.Get(function.HeaderMethod) != "" {
			stateless(w, r)
			return
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		c, err := function.DecodeCall(form, body, function.Limits{})
		if err != nil {
			t.Errorf("call does not decode: %v", err)
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		reply, err := methods[c.Method](r, c)
		if refused, ok := err.(refusal); ok {
			w.Header().Set("Content-Type", "text/x-refusal")
			w.WriteHeader(refused.status)
			_, _ = io.WriteString(w, refused.text)
			return
		}
		w.Header().Set("Content-Type", form.ReplyType())
		_, _ = w.Write(function.EncodeReply(form, reply))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// echoStateless returns the body with its content type.
func echoStateless(w http.ResponseWriter, r *http.Request) {
	w.Header()["Content-Type"] = r.Header["Content-Type"]
	_, _ = io.Copy(w, r.Body)
}

// recordMethods are the methods of the test class example.record.
var recordMethods = map[string]method{
	"mecho": func(_ *http.Request, c *function.Call) (*function.Reply, error) {
		return &function.Reply{Payload: c.Payload}, nil
	},
	"store": func(_ *http.Request, c *function.Call) (*function.Reply, error) {
		return &function.Reply{
			Payload: c.Payload, ContentType: "text/plain",
			Set: []function.Entry{{Key: "stored", Value: function.Value{Data: c.Payload}}},
		}, nil
	},
	"teapot": func(*http.Request, *function.Call) (*function.Reply, error) {
		return nil, refusal{http.StatusTeapot, "short and stout"}
	},
}

// rig is a gateway that listens on a socket, with a real grid that serves the class example.record.
type rig struct {
	t        testing.TB
	grid     *odgm.Grid
	gateway  *Gateway
	registry *prometheus.Registry
	log      *bytes.Buffer
	activity activity.Log // of a grid in this process
	listener net.Listener
	base     string
	client   *http.Client
	stop     context.CancelFunc
	served   chan error
}

// rigOptions configures a rig.
type rigOptions struct {
	cfg       func(*Config)
	wrap      func(Grid) Grid
	stateless http.HandlerFunc
	methods   map[string]method
	class     func(*odgm.Class)
	// persistent has the class keep its objects, so that tags are versions.
	persistent bool
	mount      func(handle func(method, path string, h http.Handler))
}

func newRig(t testing.TB, opt rigOptions) *rig {
	t.Helper()
	r := &rig{t: t, registry: prometheus.NewRegistry(), log: &bytes.Buffer{}, served: make(chan error, 1)}
	var err error
	storage := odgm.Config{}
	if opt.persistent {
		storage.Dir = t.TempDir()
		change := opt.class
		opt.class = func(c *odgm.Class) {
			c.Engine = backend.Bbolt
			if change != nil {
				change(c)
			}
		}
	}
	if r.grid, err = odgm.Open(storage); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.grid.Close(context.Background()) })
	if opt.stateless == nil {
		opt.stateless = echoStateless
	}
	methods := recordMethods
	if opt.methods != nil {
		methods = opt.methods
	}
	r.deploy(functions(t, opt.stateless, methods), methods, opt.class)
	cfg := DefaultConfig()
	cfg.DrainTimeout = 20 * time.Second
	if opt.cfg != nil {
		opt.cfg(&cfg)
	}
	grid := Grid(r.grid)
	happened := func(context.Context, bool) (*activity.Log, error) { return &r.activity, nil }
	if remotetest.Remotely() {
		link := remotetest.Link(t, r.grid)
		grid, happened = link, link.Activity
	}
	if opt.wrap != nil {
		grid = opt.wrap(grid)
	}
	entrance, _ := grid.(auth.Entrance) // if it is guarded
	logger := slog.New(slog.NewTextHandler(r.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if r.gateway, err = New(grid, cfg, Options{Logger: logger, Registry: r.registry, Entrance: entrance, Activity: happened, Mount: opt.mount}); err != nil {
		t.Fatal(err)
	}
	r.listen()
	return r
}

func (r *rig) deploy(url string, methods map[string]method, change func(*odgm.Class)) {
	class := odgm.Class{Name: "example.record", Package: "example", Partitions: 2, Methods: map[string]call.Method{
		"echo": {Name: "echo", Function: "fn", Stateless: true, URL: url, Transport: http.DefaultTransport},
	}}
	for name := range methods {
		class.Methods[name] = call.Method{Name: name, Function: "fn", URL: url, Transport: http.DefaultTransport, State: object.Everything}
	}
	if change != nil {
		change(&class)
	}
	if err := r.grid.Deploy(r.t.Context(), class); err != nil {
		r.t.Fatal(err)
	}
}

// add deploys another class and waits until the gateway can find it.
func (r *rig) add(class odgm.Class) {
	r.t.Helper()
	if err := r.grid.Deploy(r.t.Context(), class); err != nil {
		r.t.Fatal(err)
	}
	until(r.t, "the gateway knows "+class.Name, func() bool {
		_, err := r.gateway.grid.Class(class.Name)
		return err == nil
	})
}

// remove takes a class out and waits until the gateway cannot find it, so that a later add does not
// take the class of before for the one that it deploys.
func (r *rig) remove(name string) {
	r.t.Helper()
	if err := r.grid.Undeploy(r.t.Context(), name, false); err != nil {
		r.t.Fatal(err)
	}
	until(r.t, "the gateway has forgotten "+name, func() bool {
		_, err := r.gateway.grid.Class(name)
		return err != nil
	})
}

// listen serves the gateway until the end of the test.
func (r *rig) listen() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	r.listener, r.base = l, "http://"+l.Addr().String()
	r.client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 64}}
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.served <- r.gateway.Serve(ctx, l)
	}()
	r.t.Cleanup(func() {
		stop()
		r.client.CloseIdleConnections()
		<-done
		http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	})
}

// answer is a response to a test request.
type answer struct {
	status int
	header http.Header
	body   string
}

func (a answer) code() string { return a.header.Get("Oaas-Error") }

// do sends a request. Headers have the form "Name: value".
func (r *rig) do(method, path, body string, headers ...string) answer {
	r.t.Helper()
	a, err := r.try(method, path, strings.NewReader(body), headers...)
	if err != nil {
		r.t.Fatal(err)
	}
	return a
}

func (r *rig) try(method, path string, body io.Reader, headers ...string) (answer, error) {
	req, err := http.NewRequestWithContext(context.Background(), method, r.base+path, body)
	if err != nil {
		return answer{}, err
	}
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		if strings.EqualFold(name, "Host") {
			req.Host = value
		} else {
			req.Header.Add(name, value)
		}
	}
	res, err := r.client.Do(req)
	if err != nil {
		return answer{}, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && method != http.MethodHead {
		if err := documented().Check(method, req.URL.EscapedPath(), res.StatusCode, res.Header.Get("Content-Type"), text); err != nil {
			r.t.Errorf("the answer is not as documented: %v", err)
		}
	}
	return answer{res.StatusCode, res.Header, string(text)}, err
}

// documented checks responses against the OpenAPI document of the gateway.
var documented = sync.OnceValue(func() *conform.Checker {
	s := openapi.NewSchemas()
	text, err := openapi.Document(openapi.Info{}, s, Operations(s))
	if err != nil {
		panic(err)
	}
	checker, err := conform.New(text)
	if err != nil {
		panic(err)
	}
	return checker
})

// must sends a request and fails the test unless the response has the given status.
func (r *rig) must(status int, method, path, body string, headers ...string) answer {
	r.t.Helper()
	a := r.do(method, path, body, headers...)
	if a.status != status {
		r.t.Fatalf("%s %s: status %d, want %d\n%s", method, path, a.status, status, a.body)
	}
	return a
}

// dump returns the whole content of the grid as text, so that tests can detect changes.
func (r *rig) dump() string {
	r.t.Helper()
	var b strings.Builder
	for _, class := range r.grid.Classes() {
		for partition := range class.Partitions {
			metas, _, err := r.grid.ListObjects(r.t.Context(), class.Name, partition, object.Page{Limit: object.MaxLimit})
			if err != nil {
				r.t.Fatal(err)
			}
			for _, meta := range metas {
				obj, ref, err := r.grid.Get(r.t.Context(), odgm.Target{Class: class.Name, Partition: partition, ID: meta.ID}, object.Everything)
				if err != nil {
					r.t.Fatal(err)
				}
				fmt.Fprintf(&b, "%s v%d %s\n", ref, obj.Version, appendObjectJSON(nil, ref, &obj))
			}
		}
	}
	return b.String()
}

// until waits for a condition and fails the test after a deadline.
func until(t testing.TB, what string, met func() bool) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for !met() {
		if time.Now().After(deadline) {
			t.Fatalf("still not: %s", what)
		}
		time.Sleep(2 * time.Millisecond)
	}
}

const jsonBody, acceptJSON = "Content-Type: application/json", "Accept: application/json"
