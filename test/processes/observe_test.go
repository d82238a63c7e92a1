package processes

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/hpcclab/oaas-go/manifests/observe"
)

const watchedPackage = `
name: seen
version: "1.0"
classes:
  - key: counter
    state_spec: {persistent: true}
    function_bindings:
      - {name: add, function_key: main, state: [count]}
      - {name: slow, function_key: main}
    triggers:
      - {name: next, on: entry.updated, entry: count, target: {class: log, object: "all", method: add}}
  - key: log
    function_bindings:
      - {name: add, function_key: main, state: [count]}
functions:
  - {key: main, url: "%s"}
`

// TestDashboards runs every query of the dashboards for grids, gateways and routers, and every
// rule, on a real Prometheus that scrapes real processes. Each query must return data. The
// dashboard of functions uses metrics of Knative and is tested on a cluster.
func TestDashboards(t *testing.T) {
	if _, err := exec.LookPath("prometheus"); err != nil {
		if os.Getenv("CI") == "" {
			t.Skip("needs prometheus: apt-get install prometheus")
		}
		t.Fatal(err)
	}
	zenoh, gate, grid, metrics := free(t), free(t), free(t), free(t)
	file := filepath.Join(t.TempDir(), "oaas-package.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, watchedPackage, functions(t, "http://"+gate)), 0o600); err != nil {
		t.Fatal(err)
	}
	connect := []string{"--mode", "client", "--connect", "tcp/" + zenoh}
	rules := filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(rules, []byte("rules: [{name: all, from: {key: 'seen/**'}, to: {publish: out}}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	newProcess(t, "oaas-router", metrics, "--listen", "tcp/"+zenoh, "--metrics", metrics, "--rules", rules, "--rules-data", t.TempDir()).start()
	newProcess(t, "oaas-odgm", grid, append(connect, "--listen", grid, "--data-dir", t.TempDir(), "--package", file,
		"--members", memberNames(t, 1)[0], "--member", "m0")...).start()
	c := &cluster{t: t, gate: newProcess(t, "oaas-gateway", gate, append(connect, "--listen", gate)...)}
	c.gate.start()
	prometheus := startPrometheus(t, map[string]string{"oaas-router": metrics, "oaas-odgm": grid, "oaas-gateway": gate})

	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() {
		for ctx.Err() == nil {
			// the gateway may not know the class yet, and closes streams if the grid is slow
			c.watch(ctx)
		}
	})
	load.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			c.use(n)
		}
	})
	for i := range observe.Dashboards {
		d := &observe.Dashboards[i]
		if d.Name == "functions" {
			continue
		}
		for _, expr := range d.Queries() {
			expr = strings.NewReplacer("$namespace", ".*", "$__rate_interval", "5s").Replace(expr)
			var said string
			until(t, d.Name+" has data for "+expr, func() (data bool) {
				data, said = query(t, prometheus, expr)
				return data
			})
			if t.Failed() {
				t.Log(said)
			}
		}
	}
	until(t, "no rule fails", func() bool { return rulesHealthy(t, prometheus) })
}

// use generates the data that the queries read: calls, events, reads of missing entries, and calls
// that time out while they wait for their turn.
func (c *cluster) use(n int) {
	object := c.object("seen.counter", fmt.Sprintf("k%d", n%3))
	try(http.MethodPost, object+"/invokes/add", nil)
	try(http.MethodPost, object+"/invokes/add", nil, "Prefer", "respond-async")
	try(http.MethodGet, object+"/entries/none", nil)
	var both sync.WaitGroup
	for range 2 {
		both.Go(func() {
			try(http.MethodPost, c.object("seen.counter", "busy")+"/invokes/slow", nil, "Oaas-Timeout", "20ms")
		})
	}
	both.Wait()
}

// watch reads a stream of changes until the stream ends or ctx is done.
func (c *cluster) watch(ctx context.Context) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url("/api/class/seen.counter/events"), nil)
	if err != nil {
		c.t.Error(err)
		return
	}
	req.Header.Set("Accept", "text/event-stream")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		if ctx.Err() == nil {
			c.t.Error(err)
		}
		return
	}
	defer res.Body.Close()
	buffer := make([]byte, 4096)
	for ctx.Err() == nil {
		if _, err := res.Body.Read(buffer); err != nil {
			return
		}
	}
}

// startPrometheus starts a Prometheus that scrapes these addresses, by job, and evaluates the
// rules. It returns its URL.
func startPrometheus(t *testing.T, jobs map[string]string) string {
	t.Helper()
	rules, err := filepath.Abs("../../manifests/prometheus/rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	type object = map[string]any
	config := object{"global": object{"scrape_interval": "500ms", "evaluation_interval": "1s"}, "rule_files": []string{rules}}
	var scrapes []object
	for job, addr := range jobs {
		scrapes = append(scrapes, object{"job_name": job, "static_configs": []object{{"targets": []string{addr}}}})
	}
	config["scrape_configs"] = scrapes
	text, err := json.Marshal(config) // JSON is valid YAML
	if err != nil {
		t.Fatal(err)
	}
	dir, addr := t.TempDir(), free(t)
	file := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("prometheus", "--config.file", file, "--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", addr, "--log.level", "warn")
	log := &process{}
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(log.said())
		}
	})
	until(t, "prometheus is ready", func() bool {
		status, _ := try(http.MethodGet, "http://"+addr+"/-/ready", nil)
		return status == http.StatusOK
	})
	return "http://" + addr
}

// query reports whether an expression returns a sample that is a number, and returns the answer of
// Prometheus.
func query(t *testing.T, prometheus, expr string) (data bool, said string) {
	t.Helper()
	status, text := try(http.MethodGet, prometheus+"/api/v1/query?query="+url.QueryEscape(expr), nil)
	if status != http.StatusOK {
		t.Fatalf("%s: %d %s", expr, status, text)
	}
	var answer struct {
		Data struct {
			Result []struct {
				Value [2]any `json:"value"`
			} `json:"result"`
		} `json:"data"`
	}
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		t.Fatal(err)
	}
	for _, sample := range answer.Data.Result {
		if sample.Value[1] != "NaN" {
			return true, text
		}
	}
	return false, text
}

// rulesHealthy reports whether Prometheus has evaluated every rule. It fails the test if a rule has
// an error.
func rulesHealthy(t *testing.T, prometheus string) bool {
	t.Helper()
	_, text := try(http.MethodGet, prometheus+"/api/v1/rules", nil)
	if strings.Contains(text, `"health":"err"`) {
		t.Fatal(text)
	}
	return strings.Contains(text, `"health":"ok"`) && !strings.Contains(text, `"health":"unknown"`)
}
