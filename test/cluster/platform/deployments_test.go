package platform

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hpcclab/oaas-go/test/cluster"
)

// bearer adds a token to all requests.
type bearer struct {
	token string
	next  http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (b *bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.next.RoundTrip(r)
}

// TestEncryptedDeployments runs a function as a Deployment on a protected platform. Its calls are
// encrypted, except while one of its pods lacks the proxy, as during an upgrade. None of them fails
// then, nor when the pods are replaced. After the platform is opened, calls are plain text.
func TestEncryptedDeployments(t *testing.T) {
	p := prepare(t, cluster.Options{})
	p.installBare("--protected")
	var made struct{ Text string }
	if err := json.Unmarshal([]byte(p.oaas("token", "create", "caller", "--role", "caller", "-o", "json")), &made); err != nil || made.Text == "" {
		t.Fatalf("no token: %v", err)
	}
	next := p.client.Transport
	if next == nil {
		next = http.DefaultTransport
	}
	p.client.Transport = &bearer{made.Text, next}
	dir := p.counter("sealed")
	p.command(nil, "sh", "-c", "printf '%s\n' 'deployments:' "+
		"'  - {key: counter, package_name: sealed, class_key: counter, env_templates: {default: k8s_deployment}}' >> "+filepath.Join(dir, "oaas-package.yaml"))
	p.deploy(dir)
	p.call("sealed.counter", "c", "add", "").want(t, http.StatusOK)
	if !p.callsOverTLS("sealed") {
		t.Error("calls of a new class are not encrypted")
	}

	l := p.load("sealed.counter", clients, false)
	defer l.stop()
	// goOn waits until the grid has the package with or without TLS, and calls are answered after that.
	goOn := func(what string, encrypted bool) {
		t.Helper()
		p.Wait(fmt.Sprintf("calls with TLS %v %s", encrypted, what), func(context.Context) error {
			if p.callsOverTLS("sealed") != encrypted {
				return errNotYet
			}
			return nil
		})
		before := l.good.Load()
		p.Wait("calls to go on "+what, func(context.Context) error {
			if l.good.Load() < before+50 {
				return errNotYet
			}
			return nil
		})
	}
	name := p.runtimes("sealed")["counter"].GetName() + "-main-pods"
	deployment := func(ctx context.Context) *appsv1.Deployment {
		d, err := p.Client.AppsV1().Deployments(p.Namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	template := deployment(p.Ctx).Spec.Template
	earlier := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "earlier", Labels: template.Labels}, Spec: template.Spec}
	earlier.Spec.Containers = earlier.Spec.Containers[:1]
	pods := p.Client.CoreV1().Pods(p.Namespace)
	if _, err := pods.Create(p.Ctx, earlier, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	goOn("beside a pod without a proxy", false)
	if err := pods.Delete(p.Ctx, earlier.Name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	goOn("without that pod", true)

	p.patch("apps/v1/deployments", name, `{"spec":{"template":{"metadata":{"annotations":{"again":"1"}}}}}`)
	p.Wait("the pods to be replaced", func(ctx context.Context) error {
		d := deployment(ctx)
		if s := d.Status; s.ObservedGeneration < d.Generation || s.UpdatedReplicas < s.Replicas || s.AvailableReplicas < s.Replicas {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	goOn("to new pods", true)
	l.end(p, "sealed.counter", clients)
	if l.failed.Load() > 0 {
		t.Errorf("%d calls failed: %v", l.failed.Load(), l.last.Load())
	}

	begun := time.Now()
	p.oaas("upgrade", "-n", p.Namespace, "--version", "e2e", "--protected=false", "--wait", "8m")
	p.eventually("calls in plain text", func() answer { return p.call("sealed.counter", "c", "add", "") }, func(a answer) bool {
		return a.status == http.StatusOK && !p.callsOverTLS("sealed")
	})
	t.Logf("opened in %s", time.Since(begun).Round(time.Second))
	p.delete("sealed")
}
