package crm

import (
	"errors"
	"maps"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hpcclab/oaas-go/crm/render"
)

// TestEncryptedRevisions checks that a data grid calls a revision over TLS while Knative has given it
// a certificate, and only when all processes of the grid can check that.
func TestEncryptedRevisions(t *testing.T) {
	r := newRig(t, nil)
	r.startShop()
	calls := func(scheme string) {
		t.Helper()
		r.until("the data grid to call "+scheme, func() error {
			r.triggerReconcile("shop")
			if doc := r.servePackage("shop-odgm"); !strings.Contains(doc, `"`+scheme+"://shop-cart-00001.") {
				return errors.New(doc)
			}
			return nil
		})
	}
	calls("http")

	set := &appsv1.StatefulSet{}
	r.must(r.get(set, "shop-odgm"))
	earlier := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: "earlier", Labels: set.Spec.Template.Labels}}
	earlier.Spec.Containers = []corev1.Container{{Name: "odgm", Image: "earlier"}}
	r.must(r.user.Create(r.ctx, earlier))
	labels := map[string]string{revisionLabel: "shop-cart-00001"}
	d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: "shop-cart-00001-deployment", Labels: labels}}
	d.Spec.Selector, d.Spec.Template.Labels = &metav1.LabelSelector{MatchLabels: labels}, labels
	d.Spec.Template.Spec.Containers = []corev1.Container{{Name: "queue-proxy", Image: "knative"}}
	d.Spec.Template.Spec.Volumes = []corev1.Volume{{Name: "server-certs", VolumeSource: corev1.VolumeSource{
		Secret: &corev1.SecretVolumeSource{SecretName: render.KnativeCertificates},
	}}}
	r.must(r.user.Create(r.ctx, d))
	r.runDeployment(d.Name)
	calls("http")
	r.must(r.user.Delete(r.ctx, earlier))
	calls("https")

	change(r, &appsv1.Deployment{}, d.Name, func(d *appsv1.Deployment) { d.Spec.Template.Spec.Volumes = nil })
	r.runDeployment(d.Name)
	calls("http")
}

// TestEncryptedDeployments checks that a data grid calls a Deployment over TLS only while all pods of
// both can do so, and that the way back leads to plain text.
func TestEncryptedDeployments(t *testing.T) {
	r := newUser(t, "")
	stop := r.start(func(s *Settings) { s.NoKnative, s.AccessSecret, s.AccessKey = true, "oaas-access", "secret" })
	r.create(runtimeOf("shop", shop))
	m := &corev1.ConfigMap{}
	if r.waitExists(m, "shop-odgm"); !strings.Contains(m.Data["package.yaml"], `"https://shop-cart-pods.`) {
		t.Errorf("the calls of a new class are not encrypted: %s", m.Data)
	}
	r.runDeployment("shop-cart-pods")
	r.runGridPod("shop-odgm")
	calls := func(scheme string) {
		t.Helper()
		r.until("the data grid to call "+scheme, func() error {
			r.triggerReconcile("shop")
			if doc := r.servePackage("shop-odgm"); !strings.Contains(doc, `"`+scheme+"://shop-cart-pods.") {
				return errors.New(doc)
			}
			return nil
		})
	}
	calls("https")

	d := &appsv1.Deployment{}
	r.must(r.get(d, "shop-cart-pods"))
	earlier := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: "earlier", Labels: d.Spec.Template.Labels}}
	earlier.Spec.Containers = []corev1.Container{{Name: "function", Image: "earlier"}}
	r.must(r.user.Create(r.ctx, earlier))
	calls("http")
	status(r, earlier, earlier.Name, func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed }) // such as one that was evicted
	calls("https")

	mark := map[string]string{}
	change(r, &corev1.Pod{}, "shop-odgm-0", func(p *corev1.Pod) {
		maps.Copy(mark, p.Annotations)
		delete(p.Annotations, render.EncryptsKey)
	})
	calls("http")
	change(r, &corev1.Pod{}, "shop-odgm-0", func(p *corev1.Pod) { p.Annotations = mark })
	calls("https")

	stop()
	r.start(func(s *Settings) { s.NoKnative = true })
	r.until("plain text before the new pods are ready, as the data grid has no key any more", func() error {
		if r.must(r.get(m, "shop-odgm")); !strings.Contains(m.Data["package.yaml"], `"http://shop-cart-pods.`) {
			return errNotYet
		}
		return nil
	})
	r.until("the Deployment to have no proxy", func() error {
		if r.must(r.get(d, "shop-cart-pods")); len(d.Spec.Template.Spec.Containers) != 1 {
			return errNotYet
		}
		return nil
	})
	r.runDeployment("shop-cart-pods")
	calls("http")
}
