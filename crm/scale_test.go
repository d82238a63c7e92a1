package crm

import (
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/crm/render"
)

// TestScale checks that the status has the number of a function's pods, and of those of each
// revision that receives calls, even if there are none.
func TestScale(t *testing.T) {
	r := newRig(t, nil)
	r.startShop()
	says := func(what string, all, ready int32, revisions ...classruntime.RevisionStatus) {
		t.Helper()
		r.until(what, func() error {
			cr := &classruntime.ClassRuntime{}
			r.must(r.get(cr, "shop"))
			f := cr.Status.Functions[0]
			if f.Replicas == nil || *f.Replicas != all || *f.ReadyReplicas != ready || text(f.Revisions) != text(revisions) {
				return errors.New(text(f))
			}
			return nil
		})
	}
	says("no pods", 0, 0, classruntime.RevisionStatus{Name: "shop-cart-00001", Percent: 100})
	for name, revision := range map[string]string{"a": "shop-cart-00001", "b": "shop-cart-00002"} {
		r.must(r.user.Create(r.ctx, functionPod(r, name, revision)))
	}
	r.podStatus("b", func(s *corev1.PodStatus) {
		s.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	})
	says("two pods, one ready", 2, 1, classruntime.RevisionStatus{Name: "shop-cart-00001", Percent: 100, Replicas: 1})
	r.knative("shop-cart", "shop-cart-00002", "shop-cart-00002", map[string]int64{"shop-cart-00001": 90, "shop-cart-00002": 10}, knReady, knRoutes, knConfig)
	says("two revisions", 2, 1, classruntime.RevisionStatus{Name: "shop-cart-00001", Percent: 90, Replicas: 1},
		classruntime.RevisionStatus{Name: "shop-cart-00002", Percent: 10, Replicas: 1, ReadyReplicas: 1})

	// Cold starts are counted, also that of a pod which is faster than the first status.
	cold := func(want int32) {
		t.Helper()
		r.until("cold starts", func() error {
			cr := &classruntime.ClassRuntime{}
			r.must(r.get(cr, "shop"))
			if f := cr.Status.Functions[0]; f.ColdStarts != want {
				return errors.New(text(f))
			}
			return nil
		})
	}
	cold(1)
	for _, name := range []string{"a", "b"} {
		r.must(r.user.Delete(r.ctx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: name}}))
	}
	says("no pods again", 0, 0, classruntime.RevisionStatus{Name: "shop-cart-00001", Percent: 90}, classruntime.RevisionStatus{Name: "shop-cart-00002", Percent: 10})
	r.must(r.user.Create(r.ctx, functionPod(r, "c", "shop-cart-00002")))
	cold(2)
	p := &reconciliation{unit: &render.Unit{Functions: []render.Function{{Key: "cart", Name: "shop-cart"}}}, r: &reconciler{now: time.Now}}
	p.pods = []corev1.Pod{*functionPod(r, "d", "shop-cart-00001")}
	p.pods[0].Labels = p.unit.Selector(&p.unit.Functions[0])
	if got := p.functionStatus(make([]componentState, 1), nil); got[0].ColdStarts != 1 {
		t.Errorf("the first status has %d cold starts", got[0].ColdStarts)
	}
}

// functionPod returns a pod of the function cart.
func functionPod(r *rig, name, revision string) *corev1.Pod {
	labels := map[string]string{classruntime.OwnerKey: "shop", classruntime.FunctionKey: "cart", "serving.knative.dev/service": "shop-cart", revisionLabel: revision}
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: name, Labels: labels}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "i"}}}}
}
