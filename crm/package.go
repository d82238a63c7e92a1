package crm

import (
	"context"
	"fmt"
	"maps"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/crm/render"
)

// packageHashKey is the annotation of a data grid's pod with the hash of the package to serve. When
// it changes, the kubelet updates the pod's files immediately instead of within a minute.
const packageHashKey = "oaas.io/package-sha256"

// publishPackage writes the package for the data grid. A new package takes effect as a whole: while
// one of its functions is not ready, the previous package stays, and publishPackage reports that
// the new one is held back. Only the addresses of functions that have lost TLS change before that.
func (p *reconciliation) publishPackage(ctx context.Context, functions []componentState) (held bool, err error) {
	want := p.unit.Package(&p.observed)
	if want == nil {
		return false, nil
	}
	at := childRefOf(want.GroupVersionKind(), want.GetName())
	ready := true
	for _, f := range functions {
		ready = ready && f.upToDate
	}
	if there, _ := p.existing[at].(*corev1.ConfigMap); !ready && there != nil && firstDifference(want, there) != "" {
		if want = p.unit.PlainPackage(render.PackageText(there.Data), &p.observed); want == nil {
			return true, nil
		}
	}
	return false, p.apply(ctx, []*unstructured.Unstructured{want})
}

// withPackageState returns the state of the data grid, taking into account whether it serves the
// current package.
func (p *reconciliation) withPackageState(ctx context.Context, grid componentState, held bool) componentState {
	pods := p.gridPods()
	pod := pods[0]
	if p.observed.Members > 1 {
		if pod = nil; p.group != nil {
			pod = p.group.leader
		}
	}
	if !grid.serves || !p.unit.ServesPackage() || len(pods) == 0 {
		return grid
	}
	m, _ := p.existing[childRefOf(configMapKind, p.unit.ODGM.Name)].(*corev1.ConfigMap)
	if m == nil {
		return grid
	}
	sum := hashOf(render.PackageText(m.Data))
	if held {
		return grid // it serves the package that it should serve for now
	}
	if pod == nil {
		return p.requeueForGrid(grid, "no pod leads yet")
	}
	name := client.ObjectKeyFromObject(p.cr)
	if p.r.served.has(name, processID(pod, sum)) {
		return grid
	}
	for _, one := range pods { // each of them may lead next
		if err := p.annotateGridPod(ctx, one, packageHashKey, sum); err != nil {
			return p.requeueForGrid(grid, fmt.Sprintf("pod %s cannot be notified of a new package: %v", one.Name, err))
		}
	}
	has, refusal, err := p.r.grids.servedPackage(ctx, pod, sum)
	switch {
	case err != nil:
		return p.requeueForGrid(grid, err.Error())
	case has == sum:
		p.r.served.set(name, processID(pod, sum))
		return grid
	case refusal != "":
		words := "it continues with the previous package, and rejects the new one: "
		if has == "" {
			words = "it serves nothing yet, and rejects the package: "
		}
		grid = p.requeueForGrid(grid, words+refusal)
		grid.failed, grid.reason = true, classruntime.ReasonPackageRefused
		return grid
	}
	return p.requeueForGrid(grid, "pod "+pod.Name+" does not serve the newest package yet")
}

// requeueForGrid marks the data grid as not settled and requests another pass soon, as no
// notification reports that a data grid has read its file.
func (p *reconciliation) requeueForGrid(grid componentState, message string) componentState {
	grid.upToDate, grid.reason, grid.message = false, classruntime.ReasonProgressing, message
	p.requeueAfter = shortRequeue
	return grid
}

func (p *reconciliation) annotateGridPod(ctx context.Context, pod *corev1.Pod, key, sum string) error {
	return annotatePod(ctx, p.r.client, pod, key, sum)
}

func annotatePod(ctx context.Context, c client.Client, pod *corev1.Pod, key, sum string) error {
	if pod.Annotations[key] == sum {
		return nil
	}
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, key, sum)
	target := &corev1.Pod{}
	target.Namespace, target.Name = pod.Namespace, pod.Name
	return c.Patch(ctx, target, client.RawPatch(types.MergePatchType, patch), client.FieldOwner(classruntime.FieldManager))
}

// deleteStuckPod deletes a pod of the data grid that does not start and has an older template than
// the StatefulSet. Kubernetes would wait for it forever.
func (p *reconciliation) deleteStuckPod(ctx context.Context, set *appsv1.StatefulSet, pods []corev1.Pod) error {
	if set == nil || set.Status.ObservedGeneration < set.Generation || set.Status.UpdateRevision == "" {
		return nil
	}
	for i := range pods {
		pod := &pods[i]
		old := pod.Labels[appsv1.ControllerRevisionHashLabelKey]
		if t := problemOfPod(pod); t != nil && t.persistent && old != "" && old != set.Status.UpdateRevision {
			p.recordEvent(corev1.EventTypeNormal, "PodReplaced", "pod "+pod.Name+" did not start and has an outdated template: "+t.message)
			if err := p.r.deleteObjects(ctx, pod); err != nil {
				return err
			}
		}
	}
	return nil
}

// lostNode returns the reason why the pod of the data grid still exists though it should have been
// deleted, or "". Kubernetes does not replace it, because it might still write to its volume.
func (p *reconciliation) lostNode() string {
	selector := labels.SelectorFromSet(p.unit.GridSelector())
	for i := range p.pods {
		pod := &p.pods[i]
		// the time includes the pod's grace period
		if pod.DeletionTimestamp != nil && p.r.now().After(pod.DeletionTimestamp.Time) && selector.Matches(labels.Set(pod.Labels)) {
			return fmt.Sprintf("pod %s is not replaced, because node %s does not confirm that it has ended: bring the node back or, if it is "+
				"shut down for good, taint it with node.kubernetes.io/out-of-service=nodeshutdown:NoExecute", pod.Name, pod.Spec.NodeName)
		}
	}
	return ""
}

// creationFailure returns the reason why Kubernetes cannot create the pod of a StatefulSet, such as
// an exhausted quota, or "". It is only in an Event, as a StatefulSet has no conditions.
func (p *reconciliation) creationFailure(ctx context.Context, set *appsv1.StatefulSet) string {
	var events corev1.EventList
	err := p.r.server.List(ctx, &events, client.InNamespace(set.Namespace),
		client.MatchingFields{"involvedObject.uid": string(set.UID), "reason": "FailedCreate"})
	if err != nil {
		log.FromContext(ctx).Error(err, "read the Events of a StatefulSet", "name", set.Name)
		return ""
	}
	var last *corev1.Event
	for i := range events.Items {
		if e := &events.Items[i]; last == nil || last.LastTimestamp.Before(&e.LastTimestamp) {
			last = e
		}
	}
	if last == nil {
		return ""
	}
	return last.Message
}

// servingRevisions returns the revisions to which Knative's routes send calls. They are ready, or
// were ready when they started to receive calls.
func servingRevisions(list []trafficTarget) []render.Revision {
	shares, order := map[string]int64{}, []string{}
	for _, t := range list {
		if t.RevisionName == "" || t.Percent == nil || *t.Percent <= 0 {
			continue
		}
		if _, there := shares[t.RevisionName]; !there {
			order = append(order, t.RevisionName)
		}
		shares[t.RevisionName] += *t.Percent
	}
	sum := int64(0)
	for share := range maps.Values(shares) {
		sum += share
	}
	if sum != 100 {
		return nil
	}
	var all []render.Revision
	for _, name := range order {
		all = append(all, render.Revision{Name: name, Percent: shares[name]})
	}
	return all
}
