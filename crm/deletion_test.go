package crm

import (
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/test/cluster"
)

// runGarbageCollector runs the garbage collection of Kubernetes until the test ends. It deletes
// objects without an owner, and the content of deleted namespaces.
func (r *rig) runGarbageCollector() {
	r.t.Helper()
	stop, err := cluster.CollectGarbage(r.ctx, controlPlane(r.t).Kubeconfig)
	r.must(err)
	r.t.Cleanup(stop)
}

// waitGarbageCollected waits until the garbage collector has processed all changes of pods so far.
// For that it creates a pod without an owner, which the collector deletes after processing them.
func (r *rig) waitGarbageCollected() {
	r.t.Helper()
	nobody := []metav1.OwnerReference{{APIVersion: "v1", Kind: "ConfigMap", Name: "nobody", UID: "nobody"}}
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: "lost", OwnerReferences: nobody},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "i"}}},
	}
	r.must(r.user.Create(r.ctx, pod))
	r.waitDeleted(pod, "lost")
}

// createClaim creates the volume claim of a data grid, as the controller of StatefulSets does.
func (r *rig) createClaim(owner string) *corev1.PersistentVolumeClaim {
	r.t.Helper()
	claim := &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: "data-" + owner + "-odgm-0", Labels: map[string]string{classruntime.OwnerKey: owner}},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}},
		},
	}
	r.must(r.user.Create(r.ctx, claim))
	return claim
}

// waitClaimOwner waits until the ClassRuntime is an owner of a claim or, if want is false, until it
// is not.
func (r *rig) waitClaimOwner(claim string, by *classruntime.ClassRuntime, want bool) {
	r.t.Helper()
	r.until("the owner of the claim", func() error {
		c := &corev1.PersistentVolumeClaim{}
		if err := r.get(c, claim); err != nil {
			return err
		}
		if slices.ContainsFunc(c.OwnerReferences, func(o metav1.OwnerReference) bool { return o.UID == by.UID }) != want {
			return errNotYet
		}
		return nil
	})
}

// TestDeletion checks that Kubernetes deletes a ClassRuntime after its children, that the status
// reports the progress, and that volumes are kept unless they are to be purged, including volumes
// of an earlier ClassRuntime with the same name.
func TestDeletion(t *testing.T) {
	r := newRig(t, nil)
	r.runGarbageCollector()
	for _, purge := range []bool{false, true} {
		r.startShop()
		cr := &classruntime.ClassRuntime{}
		mark := func(value string) {
			change(r, cr, "shop", func(cr *classruntime.ClassRuntime) { cr.Annotations = map[string]string{classruntime.PurgeKey: value} })
		}
		if purge {
			mark("true")
			r.waitClaimOwner("data-shop-odgm-0", cr, true) // from the previous round
			r.untilEvent("Purging")
			mark("false")
			r.waitClaimOwner("data-shop-odgm-0", cr, false)
			mark("true")
		} else {
			r.createClaim("shop")
		}
		r.must(r.get(cr, "shop"))
		r.waitClaimOwner("data-shop-odgm-0", cr, purge)
		pod := &corev1.Pod{}
		change(r, pod, "shop-odgm-0", func(p *corev1.Pod) {
			set := &appsv1.StatefulSet{}
			r.must(r.get(set, "shop-odgm"))
			p.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(set, statefulSetKind)}
			p.Finalizers = []string{"example.com/still-writing"}
		})
		r.waitGarbageCollected() // otherwise the deletion would not wait for the pod
		r.must(r.user.Delete(r.ctx, cr, client.PropagationPolicy(metav1.DeletePropagationForeground)))
		r.waitDeleted(&servingv1.Service{}, "shop-cart")
		cr = r.waitCondition("shop", classruntime.Available, metav1.ConditionFalse, classruntime.ReasonDeleting, "1 pods still exist")
		if cr.Status.Phase != classruntime.PhaseDeleting {
			t.Errorf("status is %s", text(cr.Status))
		}
		change(r, pod, "shop-odgm-0", func(p *corev1.Pod) { p.Finalizers = nil })
		r.waitDeleted(&classruntime.ClassRuntime{}, "shop")
		r.waitDeleted(&appsv1.StatefulSet{}, "shop-odgm")
		claim := &corev1.PersistentVolumeClaim{}
		if purge {
			r.until("the claim to end", func() error {
				// no controller removes the finalizer that protects it
				if err := r.get(claim, "data-shop-odgm-0"); err != nil || claim.DeletionTimestamp != nil {
					return client.IgnoreNotFound(err)
				}
				return errNotYet
			})
		} else if err := r.get(claim, "data-shop-odgm-0"); err != nil || claim.DeletionTimestamp != nil {
			t.Errorf("the claim is %v, %v", claim.DeletionTimestamp, err)
		}
	}
}

// TestNamespaceDeleted checks that a namespace is deleted with all its content after its controller
// has stopped, even if a ClassRuntime of an earlier release had a finalizer.
func TestNamespaceDeleted(t *testing.T) {
	r := newUser(t, "")
	former := runtimeOf("shop", shop)
	former.Finalizers = []string{classruntime.Finalizer}
	stop := r.start(nil)
	r.runGarbageCollector()
	r.create(former)
	r.waitExists(&servingv1.Service{}, "shop-cart")
	r.until("the finalizer to be off", func() error {
		if r.must(r.get(former, "shop")); len(former.Finalizers) > 0 {
			return errNotYet
		}
		return nil
	})
	stop()
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: r.ns}}
	r.must(r.user.Delete(r.ctx, ns))
	r.waitDeleted(&classruntime.ClassRuntime{}, "shop")
	r.until("the namespace to be gone", func() error {
		if err := r.user.Get(r.ctx, client.ObjectKeyFromObject(ns), ns); err != nil {
			return client.IgnoreNotFound(err)
		}
		return errNotYet
	})
}
