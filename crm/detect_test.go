package crm

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/crm/crmtest"
	"github.com/hpcclab/oaas-go/crm/render"
	"github.com/hpcclab/oaas-go/test/cluster"
)

// TestKnativeComesLater checks that Knative is detected when it is installed while the controller
// runs: ClassRuntimes that need it start, those that run without it change over, and its objects
// are repaired too.
func TestKnativeComesLater(t *testing.T) {
	controlPlane(t) // skips the test if there is no control plane
	config, stop, err := cluster.ControlPlane(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
	if err := crmtest.Install(t.Context(), config); err != nil {
		t.Fatal(err)
	}
	r := newUserOf(t, config, "default")
	defer r.start(func(s *Settings) { s.NoEventing = false })()
	asked := runtimeOf("shop", strings.Replace(shop, `"key":"Cart"`, `"key":"Cart","sink":"default"`, 1))
	asked.Spec.SelectedTemplate = "knative"
	r.create(asked)
	r.create(runtimeOf("chosen", shop))
	r.waitCondition("shop", classruntime.Available, metav1.ConditionFalse, classruntime.ReasonInvalidSpec, "the cluster has no Knative Serving")
	r.waitExists(&appsv1.Deployment{}, "chosen-cart-pods")
	r.must(defineKnative(t.Context(), config))
	r.waitExists(&servingv1.Service{}, "shop-cart")
	r.waitExists(&servingv1.Service{}, "chosen-cart")
	r.waitExists(untypedKind(render.SinkBindingKind).newObject(), "shop-odgm")
	r.waitCondition("shop", classruntime.Available, metav1.ConditionFalse, classruntime.ReasonNotReady, "waiting for Knative to create its first revision")
	r.knative("chosen-cart", "chosen-cart-00001", "chosen-cart-00001", map[string]int64{"chosen-cart-00001": 100}, knReady, knRoutes, knConfig)
	r.runGridPod("chosen-odgm")
	r.until("the grid to be told, and the Deployment to be gone", func() error {
		r.servePackage("chosen-odgm")
		if err := r.get(&appsv1.Deployment{}, "chosen-cart-pods"); !apierrors.IsNotFound(err) {
			return errNotYet
		}
		return nil
	})
	change(r, &servingv1.Service{}, "chosen-cart", func(s *servingv1.Service) { s.Spec.Template.Spec.Containers[0].Image = "evil" })
	r.until("the image to be ours", func() error {
		s := &servingv1.Service{}
		if r.must(r.get(s, "chosen-cart")); s.Spec.Template.Spec.Containers[0].Image == "evil" {
			return errNotYet
		}
		return nil
	})
}
