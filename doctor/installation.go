package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/install"
	"github.com/hpcclab/oaas-go/internal/kube"
)

// installation checks what is installed in the namespace. serving reports whether Knative Serving
// runs functions.
func (d *Doctor) installation(ctx context.Context, serving bool) {
	has, err := d.Kube.Has(ctx, kube.RuntimeKind)
	if err != nil {
		d.failed("crd", err, "")
		return
	}
	inventory, err := d.installer().Load(ctx, d.Namespace)
	if err != nil {
		d.failed("installation", err, "")
		return
	}
	switch {
	case has:
		d.definitions(ctx)
	case inventory != nil:
		d.say("crd", Failed, "the CRD classruntimes.oaas.io does not exist", "restore it with: oaas install")
	default:
		d.say("crd", Skipped, "oaas is not installed yet", "")
	}
	if inventory == nil {
		d.notInventoried(ctx)
		return
	}
	d.installed(inventory)
	d.access(&inventory.Options)
	d.encryption(ctx, &inventory.Options)
	d.etcd(ctx)
	d.deployers(ctx, &inventory.Options)
	d.origins(&inventory.Options)
	d.parts(ctx, inventory.Objects)
	d.broker(ctx, cmp.Or(inventory.Options.Broker, "default"))
	d.entrance(ctx, &inventory.Options)
	if serving {
		d.calls(ctx)
		d.metrics(ctx, &inventory.Options)
	}
	if has {
		d.classes(ctx)
		if serving {
			d.timeouts(ctx)
		}
	}
	d.pulls(ctx)
}

// notInventoried checks a namespace without an inventory of oaas install. The platform may have
// been installed there with Helm or kubectl.
func (d *Doctor) notInventoried(ctx context.Context) {
	var parts []kube.Ref
	for _, part := range []struct{ kind, name string }{
		{"Deployment", "oaas-pm"}, {"Deployment", "oaas-crm"}, {"Deployment", "oaas-gateway"}, {"StatefulSet", "oaas-router"},
	} {
		r := kube.Ref{GroupVersionKind: kube.GroupVersionKind{Group: "apps", Version: "v1", Kind: part.kind}, Namespace: d.Namespace, Name: part.name}
		o, err := d.Kube.Find(ctx, r)
		if err != nil {
			d.failed("installation", err, "")
			return
		}
		if o != nil {
			parts = append(parts, r)
		}
	}
	if len(parts) == 0 {
		d.say("installation", Failed, "oaas is not in namespace "+d.Namespace, "install it with: oaas install, or select its namespace with -n")
		return
	}
	d.say("installation", OK, "in namespace "+d.Namespace+", not by oaas install", "")
	d.etcd(ctx)
	d.parts(ctx, parts)
	d.broker(ctx, "default")
	d.pulls(ctx)
}

// installed checks the inventory of an installation.
func (d *Doctor) installed(i *install.Inventory) {
	found := fmt.Sprintf("version %s, overlay %s, in namespace %s", i.Options.Version, i.Options.Overlay, d.Namespace)
	if i.Complete {
		d.say("installation", OK, found, "")
	} else {
		d.say("installation", Failed, found+", was interrupted", "run the interrupted command again: oaas install, oaas upgrade or oaas uninstall")
	}
	if i.Options.Version != d.Version {
		d.say("versions", Warning, fmt.Sprintf("this program is %s, the installation %s", d.Version, i.Options.Version), "upgrade it with: oaas upgrade")
		return
	}
	d.say("versions", OK, "this program and the installation are "+d.Version, "")
}

// parts checks the workloads of the installation and their versions, and that nothing else of it is
// missing.
func (d *Doctor) parts(ctx context.Context, objects []kube.Ref) {
	var all []kube.Object
	var missing []string
	for _, r := range objects {
		o, err := d.Kube.Find(ctx, r)
		if r.Kind != "Deployment" && r.Kind != "StatefulSet" {
			if err == nil && o == nil {
				missing = append(missing, r.Kind+" "+r.Name)
			}
			continue
		}
		if err == nil && o != nil {
			all = append(all, o)
		}
		why, err := d.installer().Status(ctx, r)
		replicas, set := kube.At[map[string]any](o, "spec")["replicas"]
		switch {
		case err != nil:
			d.failed(r.Name, err, "")
		case set && replicas == 0.0:
			d.say(r.Name, Failed, "scaled to 0", fmt.Sprintf("start it with: kubectl -n %s scale %s --replicas 1", d.Namespace, r))
		case why != "":
			d.say(r.Name, Failed, why, fmt.Sprintf("see: kubectl -n %s describe %s", d.Namespace, r))
		default:
			d.say(r.Name, OK, "ready", "")
		}
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		d.say("objects", Failed, "missing: "+strings.Join(missing, ", "), "restore what was deleted with: oaas upgrade")
	}
	d.images(all)
}

// most is the maximum number of problems that a check names.
const most = 3

// classes checks the class runtimes.
func (d *Doctor) classes(ctx context.Context) {
	all, err := d.Kube.List(ctx, kube.RuntimeKind, d.Namespace, "")
	if err != nil {
		d.failed("classes", err, "")
		return
	}
	var bad []string
	for _, one := range all {
		for _, c := range kube.List(one, "status", "conditions") {
			missing := (c["type"] == "Available" || c["type"] == "Replicated") && c["status"] == "False"
			if missing || c["type"] == "Degraded" && c["status"] == "True" {
				bad = append(bad, fmt.Sprintf("%s: %v", one.Name(), c["message"]))
				break // the other condition has the same cause
			}
		}
	}
	if len(bad) == 0 {
		d.say("classes", OK, fmt.Sprintf("%d deployed, without problems", len(all)), "")
		return
	}
	slices.Sort(bad)
	found := fmt.Sprintf("%d of %d are not available, or differ from their deployment: %s", len(bad), len(all), strings.Join(bad[:min(most, len(bad))], "; "))
	d.say("classes", Warning, found, "see: oaas class-runtimes list")
}

// pulls checks for images that nodes cannot pull.
func (d *Doctor) pulls(ctx context.Context) {
	pods, err := d.Kube.List(ctx, podKind, d.Namespace, "")
	if err != nil {
		d.failed("images", err, "")
		return
	}
	for _, pod := range pods {
		why := kube.PodReason(pod)
		if strings.Contains(why, "ImagePull") || strings.Contains(why, "ErrImage") || strings.Contains(why, "InvalidImageName") {
			d.say("images", Failed, "pod/"+pod.Name()+" "+why,
				"nodes must be able to resolve the registry in the image name: see --registry-host and --image-prefix, and docs/install.md, Images")
			return
		}
	}
	d.say("images", OK, fmt.Sprintf("none of %d pods waits for its image", len(pods)), "")
}
