package install

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/manifests"
)

// node acts as the kubelet of pods that try images until the test ends. waiting returns the reason
// and the message with which a container waits for its image; an empty reason means that it ran.
func (l *lab) node(namespace string, waiting func(image string) (reason, message string)) {
	l.asks = func(path string) {
		name, is := strings.CutPrefix(path, "/api/v1/namespaces/"+namespace+"/pods/oaas-images-")
		if !is {
			return
		}
		r := of("", "v1", "Pod", namespace, "oaas-images-"+name)
		pod, err := l.Kube.Get(l.ctx, r)
		l.must(err)
		var statuses []string
		for _, c := range kube.List(pod, "spec", "containers") {
			image := kube.At[string](c, "image")
			state := `"running":{"startedAt":"2026-01-01T00:00:00Z"}`
			id := "sha256:1"
			if reason, message := waiting(image); reason != "" {
				state, id = fmt.Sprintf(`"waiting":{"reason":%q,"message":%q}`, reason, message), ""
			}
			statuses = append(statuses, fmt.Sprintf(`{"name":%q,"image":%q,"imageID":%q,"ready":false,"restartCount":0,"state":{%s}}`, c.Name(), image, id, state))
		}
		l.server.PodStatus(l.T, namespace, r.Name, `{"containerStatuses":[`+strings.Join(statuses, ",")+`]}`)
	}
}

// TestImagesAreTried checks that an upgrade to images that do not exist is refused before anything
// is replaced, and that the pod which tries them is deleted.
func TestImagesAreTried(t *testing.T) {
	l := start(t)
	l.server.Create(t, "apiVersion: v1\nkind: Namespace\nmetadata: {name: lab}\n---\napiVersion: v1\nkind: ServiceAccount\nmetadata: {name: default, namespace: lab}\n")
	was := options("small", "lab")
	l.must(l.Install(l.ctx, was))
	l.must(l.TryImages(l.ctx, was)) // they run
	to := was
	to.Version = "v9.9"
	attempts := 0
	direct := *l.Installer
	l.node("lab", func(image string) (string, string) {
		if !strings.Contains(image, "oaas-odgm") {
			return "", ""
		}
		if attempts++; attempts == 1 {
			return "ErrImagePull", "v9.9: not found"
		}
		return "ImagePullBackOff", "Back-off pulling image"
	})
	l.Kube = l.server.Client // not through asks
	if err := direct.TryImages(l.ctx, to); err == nil || !strings.Contains(err.Error(), "nothing was changed") || !strings.Contains(err.Error(), "oaas-odgm:v9.9: ImagePullBackOff: v9.9: not found") {
		t.Errorf("images that are not there: %v", err)
	}
	l.node("lab", func(string) (string, string) { return "", "" })
	l.forget()
	l.must(direct.TryImages(l.ctx, to))
	if pulled := l.told("pulled"); len(pulled) != 1 || strings.Count(pulled[0], ":v9.9") != 5 {
		t.Errorf("pulled %v", pulled)
	}
	pods, err := l.Kube.List(l.ctx, podKind, "lab", "")
	l.must(err)
	for _, pod := range pods {
		if !pod.Ends() {
			t.Errorf("pod %s is left", pod.Name())
		}
	}
}

// TestUpgradeWaitsForClasses checks that an upgrade is complete when every data grid runs its
// image, and that a class which does not become ready is named with the reason.
func TestUpgradeWaitsForClasses(t *testing.T) {
	l := start(t)
	o := options("small", "lab")
	l.must(l.Install(l.ctx, o))
	late := errors.New("too slow")
	l.must(l.WaitClasses(l.ctx, o, time.Minute, late)) // there is none
	grid := func(class, image string) {
		l.server.Create(t, fmt.Sprintf("apiVersion: oaas.io/v1alpha1\nkind: ClassRuntime\nmetadata: {name: %[1]s, namespace: lab}\nspec: {package_class_key: shop.%[1]s}\n---\n"+
			"apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: %[1]s-odgm, namespace: lab, labels: {oaas.io/owner: %[1]s}}\n"+
			"spec: {serviceName: x, selector: {matchLabels: {a: %[1]s}}, template: {metadata: {labels: {a: %[1]s}}, spec: {containers: [{name: odgm, image: %[2]q}]}}}\n", class, image))
	}
	grid("cart", gridImage(o))
	grid("log", "registry.oaas.test/oaas/oaas-odgm:v0")
	l.server.Run(t, "lab")
	err := l.WaitClasses(l.ctx, o, 300*time.Millisecond, late)
	if notReady, ok := errors.AsType[*NotReady](err); !ok || !errors.Is(err, late) || notReady.Error() != "class log: its data grid runs the version before" {
		t.Errorf("a class that stays behind: %v", err)
	}
	l.server.Status(t, kube.Ref{GroupVersionKind: kube.RuntimeKind, Namespace: "lab", Name: "log"},
		`{"conditions":[{"type":"Degraded","status":"True","reason":"Invalid","message":"no such template","lastTransitionTime":"2026-01-01T00:00:00Z"}]}`)
	if err := l.WaitClasses(l.ctx, o, 300*time.Millisecond, late); err == nil || !strings.Contains(err.Error(), "no such template") {
		t.Errorf("a class that was refused: %v", err)
	}
	set := of("apps", "v1", "StatefulSet", "lab", "log-odgm")
	l.server.Patch(t, set, fmt.Sprintf(`{"spec":{"template":{"spec":{"containers":[{"name":"odgm","image":%q}]}}}}`, gridImage(o)))
	if err := l.WaitClasses(l.ctx, o, 300*time.Millisecond, late); err == nil || !strings.Contains(err.Error(), "class log: 0 of 1 ready") {
		t.Errorf("a grid that does not become ready: %v", err)
	}
	ctx, stop := context.WithTimeout(l.ctx, time.Minute)
	defer stop()
	l.server.Run(t, "lab")
	l.must(l.WaitClasses(ctx, o, time.Minute, late))
}

// TestNewerDefinition checks that an older program keeps the CRD of a newer release.
func TestNewerDefinition(t *testing.T) {
	l := start(t)
	l.must(l.Install(l.ctx, options("small", "newer")))
	all, err := manifests.Definitions()
	l.must(err)
	crd := all[0]
	field := []string{"schema", "openAPIV3Schema", "properties", "spec", "properties", "of_the_next_release"}
	versions, _, _ := unstructured.NestedSlice(crd, "spec", "versions")
	l.must(unstructured.SetNestedField(versions[0].(map[string]any), map[string]any{"type": "string"}, field...))
	l.must(unstructured.SetNestedSlice(crd, versions, "spec", "versions"))
	_, err = l.Kube.Apply(l.ctx, crd, Manager, false) // as the next release does
	l.must(err)
	l.forget()
	l.must(l.Install(l.ctx, options("small", "older")))
	l.must(l.Upgrade(l.ctx, options("small", "newer")))
	live, err := l.Kube.Get(l.ctx, kube.RefOf(crd))
	l.must(err)
	versions, _, _ = unstructured.NestedSlice(live, "spec", "versions")
	if _, there, _ := unstructured.NestedMap(versions[0].(map[string]any), field...); !there || len(l.told("kept")) != 2 {
		t.Errorf("the field is there: %v; kept %v", there, l.told("kept"))
	}
	if !strings.Contains(fmt.Sprint(l.steps), "spec.of_the_next_release") {
		t.Errorf("the reason has no field: %v", l.steps)
	}
}
