// Package platform tests oaas on a real Kubernetes cluster with Knative: it is installed with its
// own command, used through its public interfaces, and subjected to faults.
package platform

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hpcclab/oaas-go/test/cluster"
	"github.com/hpcclab/oaas-go/test/cluster/e2e"
)

func TestMain(m *testing.M) {
	code := e2e.Main(m)
	cleanUp()
	os.Exit(code)
}

// The node ports of the installation, below 30086, where Kubernetes chooses none by itself, and the
// registry's name that the nodes can resolve.
const (
	registryPort = 30050
	gatewayPort  = 30080
	registryHost = "registry.oaas.test"
	root         = "../../.."
)

// platform is an installation in the namespace of a test.
type platform struct {
	*e2e.Env
	bin, home   string
	pm, gateway string
	client      *http.Client
}

// part is a part of TestPlatform. It deletes everything that it has created.
type part struct {
	name string
	run  func(*testing.T, *platform)
}

// TestPlatform installs the platform once and uses it like its users, with several parts in
// parallel. After that it causes faults, and removes the platform.
func TestPlatform(t *testing.T) {
	p := install(t)
	t.Run("use", func(t *testing.T) {
		// before other parts deploy invalid packages, which it would report
		p.of(t).parts(false, []part{{"doctor", testDoctor}})
		p.of(t).parts(true, []part{
			{"shop", testShop}, {"sensor", testSensor}, {"languages", testLanguages}, {"cli", testCLI}, {"scale", testScale},
			{"modules", testModules}, {"rollout", testRollout}, {"templates", testTemplates}, {"unit of OaaS-RS", testOaaSRS}, {"bad packages", testBadPackages},
			{"namespace deleted", testNamespaceDeleted},
		})
	})
	t.Run("alone", func(t *testing.T) {
		p.of(t).parts(false, []part{
			{"console", testConsole}, {"bridge", testBridge}, {"events", testEvents}, {"dashboards", testDashboards}, {"requirements", testRequirements}, {"encrypted functions", testEncryptedFunctions}, {"many", testMany}, {"grid killed", testGridKilled},
			{"parts killed", testPartsKilled}, {"control plane restarted", testControlPlane},
		})
	})
	t.Run("end", func(t *testing.T) {
		p.of(t).parts(false, []part{{"deleted", testDeleted}, {"protected", testProtected}, {"upgrade", testUpgrade}, {"again", testAgain}, {"uninstall", testUninstall}})
	})
}

// parts runs parts one after the other or in parallel. Most of the time they wait for pods and for
// Knative's autoscaler.
func (p *platform) parts(beside bool, parts []part) {
	for _, part := range parts {
		p.T.(*testing.T).Run(part.name, func(t *testing.T) {
			if beside {
				t.Parallel()
			}
			part.run(t, p.of(t))
		})
	}
}

// install builds the command and the images, and installs the platform.
func install(t testing.TB) *platform {
	p := prepare(t, cluster.Options{})
	p.install()
	return p
}

// prepare returns a cluster that has the images of the platform.
func prepare(t testing.TB, opts cluster.Options) *platform {
	e := e2e.Start(t, opts)
	built, err := build()
	if err != nil {
		t.Fatal(err)
	}
	if err := e.LoadImages(e.Ctx, built.images...); err != nil {
		t.Fatal(err)
	}
	if err := cluster.Install(e.Ctx, "prometheus", "prometheus"); err != nil {
		t.Fatal(err)
	}
	client := e.HTTPClient()
	client.Timeout = time.Minute
	return &platform{
		Env: e, home: t.TempDir(), bin: filepath.Join(built.dir, "oaas"), client: client,
		pm: fmt.Sprintf("http://%s:%d", e.NodeIP(1), registryPort), gateway: fmt.Sprintf("http://%s:%d", e.NodeIP(1), gatewayPort),
	}
}

// build builds the programs that tests start and the images of all servers, once for all tests.
var build = sync.OnceValues(func() (built struct {
	dir    string
	images []string
}, err error) {
	if built.dir, err = os.MkdirTemp("", "oaas-platform"); err != nil {
		return built, err
	}
	cleanUp = func() { _ = os.RemoveAll(built.dir) }
	for _, args := range [][]string{
		{"build", "-trimpath", "-ldflags", "-s -w", "-o", built.dir, "./cmd/oaas", "./cmd/oaas-pm"},
		{"run", "./image/cmd/oaas-images", "-out", built.dir, "-version", "e2e"},
	} {
		cmd := exec.Command("go", args...)
		cmd.Dir, cmd.Env = root, append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return built, fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
		}
	}
	built.images, err = filepath.Glob(filepath.Join(built.dir, "*.tar"))
	if err == nil && len(built.images) < 5 {
		err = fmt.Errorf("the images are %v", built.images)
	}
	return built, err
})

// cleanUp deletes the results of build.
var cleanUp = func() {}

// install installs the platform, with additional options.
func (p *platform) install(more ...string) {
	p.T.Helper()
	p.Apply("apiVersion: eventing.knative.dev/v1\nkind: Broker\nmetadata: {name: default}\n")
	p.installBare(append([]string{"--ingress-host", p.entrance(), "--route-parent", "contour-external/knative-external"}, more...)...)
	p.WaitCondition(e2e.Broker, "default", "Ready")
}

// installBare is like install, on a cluster without Knative and its ingress.
func (p *platform) installBare(more ...string) {
	p.T.Helper()
	begun := time.Now()
	p.oaas(append([]string{
		"install", "-n", p.Namespace, "--version", "e2e", "--registry-host", registryHost, "--registry-node-port", fmt.Sprint(registryPort),
		"--gateway-node-port", fmt.Sprint(gatewayPort), "--save-context", "lab", "--wait", "8m", "--protected=false",
	}, more...)...)
	p.T.Logf("installed in %s", time.Since(begun).Round(time.Second))
	// The command uses the DNS of this machine, which does not know the host names of the ingress.
	// p.client does.
	p.oaas("context", "set", "lab", "--pm", p.pm, "--gateway", fmt.Sprintf("http://%s:%d", p.NodeIP(1), gatewayPort))
	// The port of a Service answers a moment after its pod is ready, when kube-proxy has heard of
	// it.
	if err := cluster.Until(p.Ctx, time.Minute, "the port of the Package Manager", func(context.Context) error {
		if a := p.request(http.MethodGet, p.pm+"/readyz", ""); a.status != http.StatusOK {
			return fmt.Errorf("%s: %d %s", p.pm, a.status, a.body)
		}
		return nil
	}); err != nil {
		p.T.Fatal(err)
	}
}

// entrance returns the host name of the gateway at the cluster's ingress.
func (p *platform) entrance() string { return "gateway." + p.Namespace + "." + cluster.Domain }

// of returns the platform for use in a part of the test.
func (p *platform) of(t *testing.T) *platform {
	part, env := *p, *p.Env
	env.T = t
	part.Env = &env
	return &part
}

// command runs a program in the project's folder, with additional variables, and returns its
// output.
func (p *platform) command(env []string, name string, args ...string) string {
	p.T.Helper()
	out, err := p.try(env, name, args...)
	if err != nil {
		p.T.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return out
}

func (p *platform) try(env []string, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(p.Ctx, 12*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = root
	cmd.Env = append(append(os.Environ(), "CGO_ENABLED=0"), env...)
	var out, diagnostics bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &diagnostics
	if err := cmd.Run(); err != nil {
		return out.String() + diagnostics.String(), err
	}
	return out.String(), nil
}

// oaas runs the command line against the installation.
func (p *platform) oaas(args ...string) string {
	p.T.Helper()
	return p.command(p.env(), p.bin, args...)
}

func (p *platform) env() []string {
	return []string{"OPRC_CONFIG_PATH=" + filepath.Join(p.home, "config.yaml"), "KUBECONFIG=" + p.Kubeconfig, "GOFLAGS=-mod=mod"}
}

// answer is the answer to a request.
type answer struct {
	status int
	body   string
}

func (a answer) want(t testing.TB, status int) answer {
	t.Helper()
	if a.status != status {
		t.Fatalf("got %d, want %d: %s", a.status, status, a.body)
	}
	return a
}

// request sends a request. headers holds names and values in turn. If there was no answer, its
// status is 0.
func (p *platform) request(method, url, body string, headers ...string) answer {
	req, err := http.NewRequestWithContext(p.Ctx, method, url, strings.NewReader(body))
	if err != nil {
		return answer{0, err.Error()}
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i+1 < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := p.client.Do(req)
	if err != nil {
		return answer{0, err.Error()}
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return answer{0, err.Error()}
	}
	return answer{res.StatusCode, string(text)}
}

// call calls a method of an object through the gateway.
func (p *platform) call(class, object, method, body string, headers ...string) answer {
	return p.request(http.MethodPost, p.gateway+"/api/class/"+class+"/_/objects/"+object+"/invokes/"+method, body, headers...)
}

// entry reads an entry of an object.
func (p *platform) entry(class, object, key string) answer {
	return p.request(http.MethodGet, p.gateway+"/api/class/"+class+"/_/objects/"+object+"/entries/"+key, "")
}

// eventually repeats a request until check accepts the answer, and returns that.
func (p *platform) eventually(what string, ask func() answer, check func(answer) bool) answer {
	p.T.Helper()
	var got answer
	p.Wait(what, func(context.Context) error {
		if got = ask(); !check(got) {
			return fmt.Errorf("the answer is %d %.500s", got.status, got.body)
		}
		return nil
	})
	return got
}

// runtimes returns the ClassRuntimes of a package by class.
func (p *platform) runtimes(pkg string) map[string]*unstructured.Unstructured {
	p.T.Helper()
	list, err := p.List(p.Ctx, e2e.ClassRuntime, p.Namespace)
	if err != nil {
		p.T.Fatal(err)
	}
	found := map[string]*unstructured.Unstructured{}
	for i := range list {
		key, _, _ := unstructured.NestedString(list[i].Object, "spec", "package_class_key")
		if name, ok := strings.CutPrefix(key, pkg+"."); ok {
			found[name] = &list[i]
		}
	}
	return found
}

// deploy deploys a project, waits until it can be called, and returns the JSON output of the
// command.
func (p *platform) deploy(dir string) string {
	p.T.Helper()
	out := p.oaas("func", "deploy", dir, "--timeout", "6m", "-o", "json")
	var deployed struct{ Classes []string }
	if err := json.Unmarshal([]byte(out), &deployed); err != nil || len(deployed.Classes) == 0 {
		p.T.Fatalf("deploy says %s: %v", out, err)
	}
	p.known(deployed.Classes...)
	return out
}

// known waits until the gateway knows classes. Their data grids announce them while the cluster
// already reports that they run.
func (p *platform) known(classes ...string) {
	p.T.Helper()
	p.Wait("the gateway to know "+strings.Join(classes, ", "), func(context.Context) error {
		var document struct{ Classes []struct{ Name string } }
		a := p.request(http.MethodGet, p.gateway+"/api/class", "")
		if err := json.Unmarshal([]byte(a.body), &document); err != nil {
			return fmt.Errorf("it answers %d %.300s", a.status, a.body)
		}
		known := map[string]bool{}
		for _, c := range document.Classes {
			known[c.Name] = true
		}
		for _, class := range classes {
			if !known[class] {
				return fmt.Errorf("it knows %v", known)
			}
		}
		return nil
	})
}

// delete deletes a package and its classes. It does not wait until their pods have stopped; see
// testDeleted.
func (p *platform) delete(pkg string) {
	p.T.Helper()
	p.oaas("func", "delete", pkg)
}

// gone waits until no class of a package runs.
func (p *platform) gone(pkg string) {
	p.T.Helper()
	p.Wait("nothing of "+pkg+" to run", func(context.Context) error {
		if left := p.runtimes(pkg); len(left) > 0 {
			return fmt.Errorf("there are %d ClassRuntimes", len(left))
		}
		return nil
	})
}

// write writes a file of a project.
func (p *platform) write(dir, name, text string) {
	p.T.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
		p.T.Fatal(err)
	}
}

var errNotYet = errors.New("not yet")
