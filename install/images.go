package install

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/manifests"
)

// cleanupTime limits how long the deletion of the pod that tries images may take.
const cleanupTime = 10 * time.Second

// images returns the images that an installation with these options runs, including that of the
// data grids.
func images(o manifests.Options) ([]string, error) {
	objects, err := manifests.Render(o)
	if err != nil {
		return nil, err
	}
	all := []string{gridImage(o)}
	for _, object := range objects {
		for _, c := range kube.List(object, "spec", "template", "spec", "containers") {
			all = append(all, kube.At[string](c, "image"))
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func gridImage(o manifests.Options) string { return o.ImagePrefix + "/oaas-odgm:" + o.Version }

// TryImages checks that a node can pull the images that an upgrade would add, before anything that
// runs is replaced. For that it runs a pod with them.
func (i *Installer) TryImages(ctx context.Context, o manifests.Options) error {
	now, err := i.Load(ctx, o.Namespace)
	if err != nil {
		return err
	}
	wanted, err := images(o)
	if err != nil {
		return err
	}
	if was := now.settled(); was != nil {
		have, err := images(*was)
		if err != nil {
			return err
		}
		wanted = slices.DeleteFunc(wanted, func(image string) bool { return slices.Contains(have, image) })
	}
	if len(wanted) == 0 {
		return nil
	}
	pod := trial(o.Namespace, wanted)
	r := kube.RefOf(pod)
	if _, err := i.Kube.Create(ctx, pod, Manager); err != nil {
		return err
	}
	defer func() {
		ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), cleanupTime)
		defer stop()
		if err := i.Kube.Delete(ctx, r); err != nil {
			i.tell("warning", r.String(), "delete it; that failed: "+err.Error())
		}
	}()
	reasons := map[string]string{}
	err = i.poll(ctx, func() (string, error) {
		live, err := i.Kube.Get(ctx, r)
		if err != nil {
			return "", err
		}
		return pulled(live, reasons)
	})
	if err != nil {
		return fmt.Errorf("nothing was changed, because the new images cannot be pulled: %w", err)
	}
	i.tell("pulled", strings.Join(wanted, ", "), "")
	return nil
}

// trial returns a pod that only shows whether images can be pulled. Its programs print their help.
func trial(namespace string, images []string) kube.Object {
	var containers []any
	little := map[string]any{"cpu": "50m", "memory": "64Mi"} // quotas may require it
	for n, image := range images {
		containers = append(containers, map[string]any{
			"name": fmt.Sprintf("image-%d", n), "image": image, "args": []any{"--help"}, "resources": map[string]any{"requests": little, "limits": little},
			"securityContext": map[string]any{
				"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": map[string]any{"drop": []any{"ALL"}},
			},
		})
	}
	r := kube.Ref{GroupVersionKind: podKind, Namespace: namespace, Name: "oaas-images-" + strings.ToLower(rand.Text()[:8])}
	return labelled(r, map[string]any{"spec": map[string]any{
		"restartPolicy": "Never", "containers": containers, "automountServiceAccountToken": false, "enableServiceLinks": false,
		"securityContext": map[string]any{"runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": map[string]any{"type": "RuntimeDefault"}},
	}})
}

// pulled returns what the trial waits for, or an error if the node has given up an image. reasons
// keeps the errors of earlier attempts, as the state in between does not always contain them.
func pulled(pod kube.Object, reasons map[string]string) (string, error) {
	statuses := kube.List(pod, "status", "containerStatuses")
	if len(statuses) == 0 {
		return kube.RefOf(pod).String() + " " + kube.PodReason(pod), nil
	}
	waiting := ""
	for _, status := range statuses {
		image, reason := kube.At[string](status, "image"), kube.At[string](status, "state", "waiting", "reason")
		if reason == "" || kube.At[string](status, "imageID") != "" {
			continue
		}
		message := kube.At[string](status, "state", "waiting", "message")
		switch reason {
		case "ErrImagePull":
			reasons[image] = message
		case "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull":
			if reasons[image] != "" {
				message = reasons[image]
			}
			return "", fmt.Errorf("%s: %s: %s", image, reason, message)
		}
		waiting = "image " + image + " is being pulled"
	}
	return waiting, nil
}

// WaitClasses waits until the data grid of each class runs the image of the installation and is
// ready. The classes are replaced one after the other, so each has the time limit for itself. The
// error is a NotReady if a class takes longer.
func (i *Installer) WaitClasses(ctx context.Context, o manifests.Options, limit time.Duration, late error) error {
	ready := map[string]bool{}
	for {
		step, stop := context.WithTimeoutCause(ctx, limit, late)
		left := 0
		err := i.poll(step, func() (string, error) {
			why, fresh, err := i.classes(step, o, ready)
			left = len(why)
			if err != nil || fresh {
				return "", err
			}
			return strings.Join(why, "\n"), nil
		})
		stop()
		if err != nil || left == 0 {
			return err
		}
	}
}

// classes returns why data grids are not ready with the image of the installation, and whether any
// has become ready since the last call.
func (i *Installer) classes(ctx context.Context, o manifests.Options, ready map[string]bool) (why []string, fresh bool, err error) {
	grids, err := i.Kube.List(ctx, kube.GroupVersionKind{Group: "apps", Version: "v1", Kind: "StatefulSet"}, o.Namespace, kube.OwnerLabel)
	if err != nil || len(grids) == 0 {
		return nil, false, err
	}
	for _, grid := range grids {
		class := grid.Label(kube.OwnerLabel)
		if ready[class] {
			continue
		}
		reason, err := i.gridReason(ctx, o, grid)
		if err != nil {
			return nil, false, err
		}
		if reason != "" {
			why = append(why, "class "+class+": "+reason)
			continue
		}
		ready[class], fresh = true, true
		i.tell("ready", "classruntime/"+class, "")
	}
	return why, fresh, nil
}

// gridReason returns why a data grid is not ready with the image of the installation, or "".
func (i *Installer) gridReason(ctx context.Context, o manifests.Options, grid kube.Object) (string, error) {
	containers := kube.List(grid, "spec", "template", "spec", "containers")
	if len(containers) > 0 && kube.At[string](containers[0], "image") == gridImage(o) {
		return i.Status(ctx, kube.RefOf(grid))
	}
	owner, err := i.Kube.Find(ctx, kube.Ref{GroupVersionKind: kube.RuntimeKind, Namespace: o.Namespace, Name: grid.Label(kube.OwnerLabel)})
	if err != nil || owner == nil || owner.Ends() {
		return "", err
	}
	if c := owner.Condition("Degraded"); c.Status == "True" {
		return "its data grid runs the version before: " + c.Message, nil
	}
	return "its data grid runs the version before", nil
}
