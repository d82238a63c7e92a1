package dev

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// The platform is ready once the projects of the command line are deployed, or have failed.
func TestReadyWaitsForProjects(t *testing.T) {
	dir, broken, data := fromTemplate(t, "python"), t.TempDir(), t.TempDir()
	write(t, filepath.Join(broken, "oaas-package.yaml"), "name: [\n")
	marker := filepath.Join(t.TempDir(), "marker")
	edit(t, filepath.Join(dir, "main.py"), "import oaas", "import os, time\nwhile not os.path.exists('"+marker+"'):\n    time.sleep(0.01)\nimport oaas")
	r := open(t, data, broken, dir)
	status, text := r.request(http.MethodGet, "/readyz", "", nil)
	if status != http.StatusServiceUnavailable || !strings.Contains(text, "is being deployed") {
		t.Errorf("during the deployment: %d %s", status, text)
	}
	ready := func() bool {
		status, text = r.request(http.MethodGet, "/readyz", "", nil)
		return status == http.StatusOK
	}
	r.eventually("the other project has failed", func() bool {
		return !ready() && strings.Contains(text, dir) && r.happened(activity.KindError, "oaas-package.yaml")
	})
	write(t, marker, "")
	r.eventually("ready", ready)
	r.mustCall("shop.counter", "a", "add", `{"by":2}`, `{"count":2}`)
	r.stop()

	// The same project is served again, unchanged.
	r = open(t, data, dir)
	r.eventually("ready again", ready)
	r.mustCall("shop.counter", "a", "get", ``, `{"count":2}`)
}

// Environments are those of clusters: on one machine they are a warning.
func TestOtherEnvironmentsAreAWarning(t *testing.T) {
	dir := fromTemplate(t, "python")
	edit(t, filepath.Join(dir, "oaas-package.yaml"), "functions:\n", "deployments:\n"+
		"  - {key: counter, class_key: counter, target_envs: [oaas-1]}\n  - {key: audit, class_key: audit, available_envs: [oaas-1, oaas-2]}\nfunctions:\n")
	r := open(t, t.TempDir())
	warned := ""
	if _, err := r.client.Deploy(t.Context(), dir, func(p control.Progress) { warned += p.Message + "\n" }); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"deployments[0].target_envs: [oaas-1] has no effect: everything runs on this machine, local-dev",
		"deployments[1].available_envs: [oaas-1, oaas-2] has no effect",
	} {
		if !strings.Contains(warned, want) {
			t.Errorf("got %s, want the warning %q", warned, want)
		}
	}
	r.mustCall("shop.counter", "a", "add", `{"by":2}`, `{"count":2}`)
	status, text := r.request(http.MethodPost, "/api/v1/deployments", `{"key":"audit","package_name":"shop","class_key":"audit","target_envs":["oaas-1"]}`,
		map[string]string{"Content-Type": "application/json"})
	if status != http.StatusOK || !strings.Contains(text, `"path":"target_envs"`) {
		t.Errorf("a deployment over REST: %d %s", status, text)
	}
}

func TestZenohAddress(t *testing.T) {
	for address, want := range map[string]string{
		"127.0.0.1:1": "tcp/127.0.0.1:1", "tcp/127.0.0.1:1": "tcp/127.0.0.1:1", "quic/127.0.0.1:1": "quic/127.0.0.1:1",
	} {
		config, err := meshConfig(address, newVariables().zenoh)
		if err != nil || len(config.Listen) != 1 || config.Listen[0] != want {
			t.Errorf("%s: listens on %v, %v", address, config.Listen, err)
		}
	}
}
