package platform

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hpcclab/oaas-go/test/authority"
	"github.com/hpcclab/oaas-go/test/cluster"
	"github.com/hpcclab/oaas-go/test/cluster/e2e"
	"github.com/hpcclab/oaas-go/test/port"
)

// The node ports of an environment whose Package Manager is outside of the cluster, chosen like the
// others.
const (
	crmPort         = 30084
	siteGatewayPort = 30082
)

// TestEnvironments runs a Package Manager outside of two clusters, one with Knative and one
// without, which deploys to both over mutual TLS. It disconnects first a node, and later a whole
// environment.
func TestEnvironments(t *testing.T) {
	sites := map[string]*platform{
		"near": prepare(t, cluster.Options{}), "far": prepare(t, cluster.Options{Name: "oaas-two", Nodes: 2, Bare: true}),
	}
	pki := authority.New(t)
	sites["far"].schedulable("node2", false) // later it only runs the classes
	for _, site := range sites {
		site.join(pki)
	}
	sites["far"].schedulable("node2", true)
	startManager(t, sites, pki)
	for _, part := range []struct {
		name string
		run  func(*testing.T, map[string]*platform)
	}{
		{"no certificate", testNoCertificate}, {"deployed to both", testDeployedToBoth}, {"node cut off", testNodeCutOff}, {"environment cut off", testEnvironmentCutOff},
		{"deleted while cut off", testDeletedWhileCutOff},
	} {
		of := map[string]*platform{}
		if !t.Run(part.name, func(t *testing.T) {
			for name, site := range sites {
				of[name] = site.of(t)
			}
			part.run(t, of)
		}) {
			return // each part depends on the previous one
		}
	}
	for _, site := range sites {
		site.oaas("uninstall", "-n", site.Namespace, "--purge", "--force", "--wait", "8m")
	}
}

// join installs the cluster as an environment.
func (p *platform) join(pki *authority.Authority) {
	p.T.Helper()
	certificate, key := pki.Issue(p.T, p.NodeIP(1))
	object := map[string]any{
		"apiVersion": "v1", "kind": "Secret", "metadata": map[string]any{"name": "crm-certificates"}, "type": "kubernetes.io/tls",
		"stringData": map[string]string{"tls.crt": string(certificate), "tls.key": string(key), "ca.crt": string(pki.PEM)},
	}
	text, err := json.Marshal(object)
	if err != nil {
		p.T.Fatal(err)
	}
	p.Apply(string(text))
	p.oaas("install", "-n", p.Namespace, "--overlay", "edge", "--version", "e2e", "--crm-node-port", fmt.Sprint(crmPort), "--gateway-node-port", fmt.Sprint(siteGatewayPort),
		"--crm-tls", "crm-certificates", "--wait", "8m")
}

// startManager starts a Package Manager on this machine, through which the clusters are used.
func startManager(t *testing.T, sites map[string]*platform, pki *authority.Authority) {
	t.Helper()
	dir := t.TempDir()
	certificate, key := pki.Issue(t, "127.0.0.1")
	for file, text := range map[string][]byte{"ca.crt": pki.PEM, "tls.crt": certificate, "tls.key": key} {
		if err := os.WriteFile(filepath.Join(dir, file), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	files := map[string]string{"ca_cert": filepath.Join(dir, "ca.crt"), "client_cert": filepath.Join(dir, "tls.crt"), "client_key": filepath.Join(dir, "tls.key")}
	clusters := map[string]any{}
	for name, site := range sites {
		clusters[name] = map[string]any{
			"url": fmt.Sprintf("https://%s:%d", site.NodeIP(1), crmPort), "gateway_url": fmt.Sprintf("http://%s:%d", site.NodeIP(1), siteGatewayPort),
			"timeout": 10, "retry_attempts": 1, "tls": files,
		}
	}
	text, err := json.Marshal(clusters)
	if err != nil {
		t.Fatal(err)
	}
	addr := port.Free(t)
	built, err := build()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(filepath.Join(built.dir, "oaas-pm"), "--listen", addr, "--data-dir", filepath.Join(dir, "data"))
	cmd.Env = append(os.Environ(), "CRM_CLUSTERS_JSON="+string(text), "CRM_DEFAULT_CLUSTER=near", "CRM_HEALTH_CACHE_TTL=1", "OAAS_PM_RECONCILE_INTERVAL=3")
	var said bytes.Buffer
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("the Package Manager said: %s", last(said.String(), 8000))
		}
	})
	for name, site := range sites {
		site.pm = "http://" + addr
		site.gateway = site.pm + "/api/gateway/env/" + name
	}
	near := sites["near"]
	near.eventually("the Package Manager to be ready", func() answer { return near.request(http.MethodGet, near.pm+"/readyz", "") },
		func(a answer) bool { return a.status == http.StatusOK })
}

// testNoCertificate checks that the Class Runtime Manager rejects calls without a certificate. It
// retries, as the node port is only available a moment after the pod is ready.
func testNoCertificate(_ *testing.T, sites map[string]*platform) {
	far := sites["far"]
	far.Wait("a call without a certificate to be refused for that", func(ctx context.Context) error {
		d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}}} //nolint:gosec // it is our side that is tested
		conn, err := d.DialContext(ctx, "tcp", fmt.Sprintf("%s:%d", far.NodeIP(1), crmPort))
		if err == nil {
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
			// with TLS 1.3 the client gets the error after its handshake
			_, err = conn.Read(make([]byte, 1))
		}
		if err == nil || !strings.Contains(err.Error(), "certificate required") {
			return fmt.Errorf("it ended with %v", err)
		}
		return nil
	})
}

const environmentPackage = `{"name":"env","version":%q,
"classes":[{"key":"counter","state_spec":{"persistent":true},"function_bindings":[{"name":"add","function_key":"main","state":["count"]}]}],
"functions":[{"key":"main","config":{"RELEASE":%[1]q},"provision_config":{"container_image":%[2]q,"min_scale":1}}],
"deployments":[{"key":"counter","package_name":"env","class_key":"counter","target_envs":["near","far"]}]}`

// apply applies a version of the package and returns the output of the command.
func apply(t *testing.T, sites map[string]*platform, version string) (string, error) {
	t.Helper()
	near := sites["near"]
	image, err := os.ReadFile(filepath.Join(near.home, "image"))
	if err != nil {
		t.Fatal(err)
	}
	near.write(near.home, "package.json", fmt.Sprintf(environmentPackage, version, image))
	ctx, cancel := context.WithTimeout(near.Ctx, 4*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, near.bin, "package", "apply", filepath.Join(near.home, "package.json"), "--overwrite", "--apply-deployments", "--url", near.pm, "--timeout", "3m")
	cmd.Env = append(os.Environ(), near.env()...)
	said, err := cmd.CombinedOutput()
	return string(said), err
}

// testDeployedToBoth deploys one package to both clusters, and checks that each has its own state.
// In the cluster with two nodes, the classes run on the second node.
func testDeployedToBoth(t *testing.T, sites map[string]*platform) {
	near, far := sites["near"], sites["far"]
	dir := near.counter("env")
	for _, site := range sites { // each has the image in its own registry, under the same name
		near.write(near.home, "image", site.built(dir, "env")[0])
	}
	far.schedulable("node1", false)
	defer far.schedulable("node1", true)
	if said, err := apply(t, sites, "1.0"); err != nil {
		t.Fatal(err, said)
	}
	for name, site := range sites {
		a := site.eventually("the class to answer in "+name, func() answer { return site.call("env.counter", name, "add", "", "Idempotency-Key", "first") },
			func(a answer) bool { return a.status == http.StatusOK })
		if !strings.Contains(a.body, `"count":1`) {
			t.Errorf("%s: %s", name, a.body)
		}
	}
	if a := near.entry("env.counter", "far", "count"); a.status != http.StatusNotFound {
		t.Errorf("near has the object of far: %d %s", a.status, a.body)
	}
	near.wantCondition("RUNNING")
}

// schedulable sets whether pods may be scheduled on a node.
func (p *platform) schedulable(node string, yes bool) {
	p.T.Helper()
	patch := fmt.Sprintf(`{"spec":{"unschedulable":%t}}`, !yes)
	if _, err := p.Client.CoreV1().Nodes().Patch(p.Ctx, node, types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
		p.T.Error(err)
	}
}

// wantCondition waits until the Package Manager reports a condition for the deployment.
func (p *platform) wantCondition(condition string) {
	p.T.Helper()
	p.eventually("the deployment to be "+condition, func() answer { return p.request(http.MethodGet, p.pm+"/api/v1/deployments/counter", "") },
		func(a answer) bool {
			return a.status == http.StatusOK && strings.Contains(a.body, `"condition":"`+condition+`"`)
		})
}

// testNodeCutOff disconnects the node with the data grid and the function, during calls, until
// Kubernetes considers it lost. It checks that the status reports this, and that calls continue
// with the acknowledged state when the node is connected again.
func testNodeCutOff(t *testing.T, sites map[string]*platform) {
	far := sites["far"]
	l := far.load("env.counter", clients, true)
	defer l.stop()
	progress := func(what string, n int64) {
		t.Helper()
		before := l.good.Load()
		far.Wait(what, func(context.Context) error {
			if l.good.Load() < before+n {
				return fmt.Errorf("%d calls since, the last failure is %v", l.good.Load()-before, l.last.Load())
			}
			return nil
		})
	}
	progress("calls to run", 50)
	if err := far.CutNode(far.Ctx, 2); err != nil {
		t.Fatal(err)
	}
	far.Wait("the class to be said not to be available", func(context.Context) error {
		for _, o := range far.runtimes("env") {
			err := e2e.ConditionOf(o, "Available")
			if err == nil {
				return fmt.Errorf("it is Available")
			}
			t.Logf("cut off: %v", err)
		}
		return nil
	})
	far.wantCondition("DEPLOYING")
	if err := far.HealNode(far.Ctx, 2); err != nil {
		t.Fatal(err)
	}
	progress("calls to go on with the node back", 100)
	l.end(far, "env.counter", clients)
	far.wantCondition("RUNNING")
}

// cut disconnects all nodes of a cluster, or connects them again.
func (p *platform) cut(off bool) {
	p.T.Helper()
	set := p.HealNode
	if off {
		set = p.CutNode
	}
	for node := 1; node <= p.Nodes; node++ {
		if err := set(p.Ctx, node); err != nil {
			p.T.Fatal(err)
		}
	}
}

// testEnvironmentCutOff rolls out a version while one of the environments is disconnected. It
// checks that the failure is reported, that the other environment gets the version, and that the
// first one gets it when it is connected again.
func testEnvironmentCutOff(t *testing.T, sites map[string]*platform) {
	near, far := sites["near"], sites["far"]
	l := near.load("env.counter", 2, false)
	defer l.stop()
	far.cut(true)
	said, err := apply(t, sites, "1.1")
	t.Logf("applied with far cut off: %v, %s", err, last(said, 600))
	if !strings.Contains(said, "far") {
		t.Errorf("nothing is said of the environment that is cut off: %s", said)
	}
	near.Wait("near to have the new version", func(context.Context) error { return near.released("1.1") })
	far.cut(false)
	if err := far.WaitReady(far.Ctx); err != nil {
		t.Fatal(err)
	}
	far.Wait("far to get the new version", func(context.Context) error { return far.released("1.1") })
	near.wantCondition("RUNNING")
	l.end(near, "env.counter", 2)
	if l.failed.Load() > 0 {
		t.Errorf("%d calls of the other environment failed: %v", l.failed.Load(), l.last.Load())
	}
	a := far.eventually("far to answer again", func() answer { return far.entry("env.counter", "far", "count") }, func(a answer) bool { return a.status == http.StatusOK })
	if a.body != "1" {
		t.Errorf("the state of far is %s", a.body)
	}
}

// released returns an error unless the class runs in a version.
func (p *platform) released(version string) error {
	all := p.runtimes("env")
	if len(all) != 1 {
		return fmt.Errorf("there are %d ClassRuntimes", len(all))
	}
	for _, o := range all {
		text, err := o.MarshalJSON()
		if err != nil {
			return err
		}
		if !bytes.Contains(text, []byte(`"RELEASE":"`+version+`"`)) {
			return errNotYet
		}
		return e2e.ConditionOf(o, "Available")
	}
	return nil
}

// testDeletedWhileCutOff deletes the package while one environment is disconnected, and checks that
// nothing is left there when it is connected again.
func testDeletedWhileCutOff(t *testing.T, sites map[string]*platform) {
	near, far := sites["near"], sites["far"]
	far.cut(true)
	a := near.request(http.MethodDelete, near.pm+"/api/v1/deployments/counter?purge=true", "")
	t.Logf("deleted with far cut off: %d %s", a.status, a.body)
	if a.status != http.StatusServiceUnavailable && a.status != http.StatusGatewayTimeout || !strings.Contains(a.body, "far") {
		t.Errorf("want 503 or 504, with the name of the environment: %d %s", a.status, a.body)
	}
	far.cut(false)
	if err := far.WaitReady(far.Ctx); err != nil {
		t.Fatal(err)
	}
	for _, site := range sites {
		site.gone("env")
	}
	near.eventually("the deployment to be gone", func() answer { return near.request(http.MethodGet, near.pm+"/api/v1/deployments/counter", "") },
		func(a answer) bool { return a.status == http.StatusNotFound })
	far.Wait("its volumes to be gone", func(ctx context.Context) error {
		claims, err := far.Client.CoreV1().PersistentVolumeClaims(far.Namespace).List(ctx, metav1.ListOptions{LabelSelector: "oaas.io/owner"})
		if err == nil && len(claims.Items) > 0 {
			err = fmt.Errorf("there are %d", len(claims.Items))
		}
		return err
	})
}
