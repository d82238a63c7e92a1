package crm

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/record"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/crm/render"
)

type trafficTarget = servingv1.TrafficTarget

var (
	configMapKind   = corev1.SchemeGroupVersion.WithKind("ConfigMap")
	statefulSetKind = appsv1.SchemeGroupVersion.WithKind("StatefulSet")
	deploymentKind  = appsv1.SchemeGroupVersion.WithKind("Deployment")
)

// The intervals after which a ClassRuntime is reconciled again without a change.
const (
	shortRequeue = time.Second
	longRequeue  = time.Minute
)

// reconciler reconciles ClassRuntimes. All of its state can be determined again after a restart.
type reconciler struct {
	cache       client.Reader // unlike client, it also caches unstructured objects
	client      client.Client
	server      client.Reader // reads from the API server, for objects that the cache may lack
	settings    Settings
	clusterAPIs atomic.Pointer[clusterAPIs]
	grids       gridReader
	served      servedPackages
	events      record.EventRecorder
	now         func() time.Time
	// replacing is locked while a data grid is chosen and replaced because the installation has
	// changed.
	replacing sync.Mutex
}

// reconciliation is one reconciliation of a ClassRuntime.
type reconciliation struct {
	r *reconciler
	clusterAPIs
	cr           *classruntime.ClassRuntime
	unit         *render.Unit
	existing     map[childRef]client.Object
	pods         []corev1.Pod
	observed     render.Observed
	desired      []*unstructured.Unstructured
	applied      []string
	queued       string            // why the data grid is replaced later, or ""
	group        *group            // nil if the data grid has a single member, or none that leads
	copies       *metav1.Condition // Replicated, or nil if it does not apply or is not known
	requeueAfter time.Duration
}

// Reconcile reconciles a ClassRuntime and writes its state to the status.
func (r *reconciler) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	cr := &classruntime.ClassRuntime{}
	if err := r.cache.Get(ctx, request.NamespacedName, cr); err != nil {
		r.served.forget(request.NamespacedName)
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if err := r.updateVolumeOwners(ctx, cr); err != nil {
		return ctrl.Result{}, ignoreConflict(err)
	}
	if !cr.DeletionTimestamp.IsZero() {
		return r.reportDeletion(ctx, cr)
	}
	p := &reconciliation{r: r, clusterAPIs: *r.clusterAPIs.Load(), cr: cr}
	err := p.reconcile(ctx)
	if len(p.applied) > 0 {
		p.recordEvent(corev1.EventTypeNormal, "Applied", "applied "+strings.Join(p.applied, ", "))
	}
	if err == nil && p.requeueAfter == 0 && p.observed.Members > 1 {
		p.requeueAfter = longRequeue // no notification reports that another copy leads
	}
	return ctrl.Result{RequeueAfter: p.requeueAfter}, ignoreConflict(err)
}

// ignoreConflict drops the error of a write to an object that has changed, because that change
// triggers another pass.
func ignoreConflict(err error) error {
	if apierrors.IsConflict(err) {
		return nil
	}
	return err
}

func (p *reconciliation) reconcile(ctx context.Context) (err error) {
	if p.existing, err = p.r.children(ctx, p.kinds, p.cr); err != nil {
		return err
	}
	if p.pods, err = p.r.pods(ctx, p.cr); err != nil {
		return err
	}
	if p.unit, err = render.Parse(p.cr, p.r.settings, p.apis); err != nil {
		p.unit = nil // keep what the status reports about the running version
		return p.updateStatus(ctx, p.rejectedOutcome(classruntime.ReasonInvalidSpec, err))
	}
	if p.observed, err = p.observe(ctx); err != nil {
		return err
	}
	out, err := p.reconcileChildren(ctx)
	var no *rejectedError
	switch {
	case errors.As(err, &no):
		p.requeueAfter = longRequeue
		return p.updateStatus(ctx, p.rejectedOutcome(no.reason, no.err))
	case err != nil && !apierrors.IsConflict(err):
		if told := p.updateStatus(ctx, p.currentState().withApplyError(err)); told != nil {
			return errors.Join(err, told)
		}
		return err
	case err != nil:
		return err
	}
	return p.updateStatus(ctx, out)
}

// currentState returns the state of all parts as far as it is known, without further requests.
func (p *reconciliation) currentState() outcome {
	out := outcome{functions: p.functionStates()}
	if p.unit.ODGM != nil {
		grid := p.gridState(podsMatching(p.pods, p.unit.GridSelector()))
		out.grid = &grid
	}
	return out
}

// existingServes reports whether the existing children answer calls, whatever the current spec
// contains: each function through one of its workloads, and the data grid.
func (p *reconciliation) existingServes() bool {
	pods, serving := podsMatching(p.pods, nil), map[string]bool{}
	for _, child := range p.existing {
		var one componentState
		switch o := child.(type) {
		case *servingv1.Service:
			one = knativeState("", o, false, pods)
		case *appsv1.Deployment:
			one = deploymentState("", o, false, pods)
		case *appsv1.StatefulSet:
			one = statefulSetState("", o, false, pods)
		case *corev1.Service:
			// does not serve calls itself, but that of the data grid exists before its StatefulSet
		default:
			continue
		}
		function := child.GetLabels()[classruntime.FunctionKey] // "" for the data grid
		serving[function] = serving[function] || one.serves
	}
	return len(serving) > 0 && !slices.Contains(slices.Collect(maps.Values(serving)), false)
}

// reconcileChildren applies the desired children and returns the resulting state.
func (p *reconciliation) reconcileChildren(ctx context.Context) (outcome, error) {
	workloads, grid := p.unit.Workloads(&p.observed), p.unit.Grid(&p.observed)
	p.desired = slices.Concat(workloads, grid)
	if err := p.createKeys(ctx); err != nil {
		return outcome{}, err
	}
	first := p.desired
	if p.waitsForBinding() {
		first = slices.DeleteFunc(slices.Clone(first), func(o *unstructured.Unstructured) bool { return o.GetKind() == statefulSetKind.Kind })
		p.requeueAfter = shortRequeue
	} else if p.gridFollowsFunctions() {
		first = workloads
	} else if m := p.unit.Package(&p.observed); m != nil && p.existing[childRefOf(configMapKind, m.GetName())] == nil {
		// before the pod that mounts it
		first = slices.Concat(workloads, []*unstructured.Unstructured{m}, grid)
	}
	if err := p.applyInTurn(ctx, first); err != nil {
		return outcome{}, err
	}
	out := outcome{functions: p.functionStates()}
	if err := p.refreshTraffic(ctx); err != nil {
		return out, err
	}
	held, err := p.publishPackage(ctx, out.functions)
	if err != nil {
		return out, err
	}
	if p.gridFollowsFunctions() && !slices.ContainsFunc(out.functions, func(f componentState) bool { return !f.upToDate }) {
		if err := p.applyInTurn(ctx, grid); err != nil {
			return out, err
		}
	}
	if p.unit.ODGM != nil {
		out.grid, err = p.reconcileGrid(ctx, held)
		if err != nil {
			return out, err
		}
	}
	if out.settled() {
		return out, p.deleteOrphans(ctx)
	}
	return out, nil
}

// gridFollowsFunctions reports whether the data grid must be updated after the functions. In a unit
// of OaaS-RS, the environment of the data grid holds the addresses of the functions, so a change
// restarts the data grid, and the functions must be reachable then.
func (p *reconciliation) gridFollowsFunctions() bool {
	return p.unit.ODGM != nil && !p.unit.ServesPackage() && p.existing[childRefOf(statefulSetKind, p.unit.ODGM.Name)] != nil
}

// bindingTimeout is how long a new data grid waits until Knative has resolved the address of the
// Broker. After that it starts without the address, and restarts when there is one.
const bindingTimeout = 5 * time.Second

// waitsForBinding reports whether the data grid does not exist yet and has to wait for its binding.
func (p *reconciliation) waitsForBinding() bool {
	if p.unit.ODGM == nil || p.existing[childRefOf(statefulSetKind, p.unit.ODGM.Name)] != nil ||
		!slices.ContainsFunc(p.desired, func(o *unstructured.Unstructured) bool { return o.GetKind() == render.SinkBindingKind.Kind }) {
		return false
	}
	b, _ := p.existing[childRefOf(render.SinkBindingKind, p.unit.ODGM.Name)].(*unstructured.Unstructured)
	if b == nil {
		return true
	}
	known, _ := conditionOf(b, "SinkProvided")
	return (known == "" || known == "Unknown") && p.r.now().Sub(b.GetCreationTimestamp().Time) < bindingTimeout
}

func (p *reconciliation) apply(ctx context.Context, wanted []*unstructured.Unstructured) error {
	applied, err := p.r.applyChildren(ctx, p.kinds, p.cr, wanted, p.existing)
	p.applied = append(p.applied, applied...)
	return err
}

// functionStates returns the state of each function.
func (p *reconciliation) functionStates() []componentState {
	var parts []componentState
	for i := range p.unit.Functions {
		f := &p.unit.Functions[i]
		name := "function " + f.Key
		pods := podsMatching(p.pods, p.unit.Selector(f))
		if f.Name == "" {
			parts = append(parts, componentState{name: name, serves: true, upToDate: true, reason: classruntime.ReasonReady})
			continue
		}
		one := p.workloadState(name, f.Name, p.unit.Template == render.Knative, pods)
		if !one.serves {
			// the workload of the previous template serves until the data grid calls the new one
			before := p.workloadState(name, f.AlternateName, p.unit.Template != render.Knative, nil)
			one.serves = before.serves
		}
		parts = append(parts, one)
	}
	return parts
}

// workloadState returns the state of a Knative Service or a Deployment.
func (p *reconciliation) workloadState(name, child string, knative bool, pods []corev1.Pod) componentState {
	if knative {
		s, _ := p.existing[childRefOf(render.KnativeServiceKind, child)].(*servingv1.Service)
		return knativeState(name, s, p.isCurrent(render.KnativeServiceKind.Kind, child), pods)
	}
	d, _ := p.existing[childRefOf(deploymentKind, child)].(*appsv1.Deployment)
	return deploymentState(name, d, p.isCurrent(deploymentKind.Kind, child), pods)
}

// isCurrent reports whether the live child has the version that was applied last, and is not a
// stale copy.
func (p *reconciliation) isCurrent(kind, name string) bool {
	for _, want := range p.desired {
		at := childRefOf(want.GroupVersionKind(), want.GetName())
		if want.GetKind() == kind && want.GetName() == name && p.existing[at] != nil {
			return p.existing[at].GetAnnotations()[render.AppliedKey] == want.GetAnnotations()[render.AppliedKey]
		}
	}
	return false
}

func (p *reconciliation) reconcileGrid(ctx context.Context, held bool) (*componentState, error) {
	set, _ := p.existing[childRefOf(statefulSetKind, p.unit.ODGM.Name)].(*appsv1.StatefulSet)
	pods := podsMatching(p.pods, p.unit.GridSelector())
	if err := p.deleteStuckPod(ctx, set, pods); err != nil {
		return nil, err
	}
	grid := p.gridState(pods)
	if set != nil && !grid.serves && set.Status.ObservedGeneration >= set.Generation {
		if why := p.lostNode(); why != "" {
			grid.reason, grid.message = classruntime.ReasonNodeLost, why
		} else if len(pods) == 0 {
			if why := p.creationFailure(ctx, set); why != "" {
				grid.reason, grid.message = classruntime.ReasonFailedCreate, why
			}
			p.requeueAfter = turnRequeue // an Event does not trigger a reconciliation
		}
	}
	if err := errors.Join(p.notifyMembers(ctx), p.deleteSpareVolumes(ctx, set)); err != nil {
		return nil, err
	}
	grid = p.withMemberState(p.withPackageState(ctx, grid, held))
	return &grid, nil
}

// gridState returns the state of the data grid's StatefulSet.
func (p *reconciliation) gridState(pods []corev1.Pod) componentState {
	set, _ := p.existing[childRefOf(statefulSetKind, p.unit.ODGM.Name)].(*appsv1.StatefulSet)
	grid := statefulSetState("object data grid", set, p.isCurrent(statefulSetKind.Kind, p.unit.ODGM.Name), pods)
	if p.observed.Pods > p.observed.Members { // the others wait to become members
		grid.serves = grid.serves && p.readyPods(0, p.observed.Members) > 0
	}
	b, _ := p.existing[childRefOf(render.SinkBindingKind, p.unit.ODGM.Name)].(*unstructured.Unstructured)
	if b != nil && bindingChanging(b) {
		_, why := conditionOf(b, "SinkProvided")
		grid.upToDate, grid.reason = false, classruntime.ReasonNotReady
		grid.message = strings.TrimSuffix("it does not have the address of Broker "+brokerOfBinding(b)+" yet: "+why, ": ")
	}
	if p.queued != "" {
		grid.reason, grid.message = classruntime.ReasonQueued, p.queued
	}
	return grid
}

// observe returns the state of the cluster that rendering depends on: the routers, the replicas
// that enforcement requires, the volume of the data grid, and the traffic of Knative's routes.
func (p *reconciliation) observe(ctx context.Context) (render.Observed, error) {
	o := render.Observed{MinReplicas: map[string]int32{}, Revisions: map[string][]render.Revision{}, StableRevisions: map[string]string{}, Triggers: map[string]string{}}
	var services corev1.ServiceList
	router := client.MatchingLabels{"app": "router", "platform": "oaas"}
	if err := p.r.cache.List(ctx, &services, client.InNamespace(p.cr.Namespace), router); err != nil {
		return o, err
	}
	for _, s := range services.Items {
		o.Routers = append(o.Routers, render.Router{Service: s.Name, Port: zenohPortOf(&s)})
	}
	slices.SortFunc(o.Routers, func(a, b render.Router) int { return strings.Compare(a.Service, b.Service) })
	if e := p.cr.Spec.Enforcement; e != nil && e.Mode == "enforce" {
		for _, r := range p.cr.Status.LastAppliedRecommendations {
			if r.Dimension == "replicas" && r.Target > 0 {
				o.MinReplicas[r.Component] = int32(min(r.Target, int64(p.r.settings.MaxReplicas)))
			}
		}
	}
	if p.unit.ODGM != nil {
		if set, _ := p.existing[childRefOf(statefulSetKind, p.unit.ODGM.Name)].(*appsv1.StatefulSet); set != nil && len(set.Spec.VolumeClaimTemplates) == 1 {
			o.Volume = &set.Spec.VolumeClaimTemplates[0].Spec
		}
		if err := p.planMembers(ctx, &o); err != nil {
			return o, err
		}
	}
	for at, child := range p.existing {
		if t, _ := child.(*unstructured.Unstructured); t != nil && at.group == render.TriggerKind.GroupKind() {
			o.Triggers[at.name], _ = triggerFields(t)
		}
	}
	o.Signs = p.gridSigns()
	o.Encrypted = p.encryptedFunctions(&o)
	p.observed = o
	return o, p.refreshTraffic(ctx)
}

// refreshTraffic updates the observed traffic of Knative's routes.
func (p *reconciliation) refreshTraffic(ctx context.Context) error {
	for i := range p.unit.Functions {
		f := &p.unit.Functions[i]
		s, _ := p.existing[childRefOf(render.KnativeServiceKind, f.Name)].(*servingv1.Service)
		if s == nil || f.Name == "" {
			continue
		}
		revisions := servingRevisions(s.Status.Traffic)
		for i := range revisions {
			var err error
			if revisions[i].Encrypted, err = p.encrypts(ctx, revisions[i].Name); err != nil {
				return err
			}
		}
		p.observed.Revisions[f.Key] = revisions
		p.observed.StableRevisions[f.Key] = stableRevision(s)
	}
	return nil
}

// stableRevision returns the stable revision, which stays while new ones are tried: the revision to
// which the traffic is pinned or, without that, the one that receives all traffic.
func stableRevision(s *servingv1.Service) string {
	for _, t := range s.Spec.Traffic {
		if t.RevisionName != "" {
			return t.RevisionName
		}
	}
	if all := servingRevisions(s.Status.Traffic); len(all) == 1 {
		return all[0].Name
	}
	return ""
}

func zenohPortOf(s *corev1.Service) int32 {
	for _, port := range s.Spec.Ports {
		if port.Name == "zenoh" {
			return port.Port
		}
	}
	if len(s.Spec.Ports) > 0 {
		return s.Spec.Ports[0].Port
	}
	return render.ZenohPort
}

// deleteOrphans deletes obsolete children.
func (p *reconciliation) deleteOrphans(ctx context.Context) error {
	keep := map[childRef]bool{}
	for _, want := range p.desired {
		keep[childRefOf(want.GroupVersionKind(), want.GetName())] = true
	}
	if p.unit.ServesPackage() {
		keep[childRefOf(configMapKind, p.unit.ODGM.Name)] = true
	}
	var gone []childRef
	for at, o := range p.existing {
		if keep[at] || o.GetDeletionTimestamp() != nil {
			continue
		}
		if t, _ := o.(*unstructured.Unstructured); t != nil && at.group == render.TriggerKind.GroupKind() {
			if broker, _ := triggerFields(t); broker != p.r.settings.Broker {
				inUse, err := p.brokerInUse(ctx, broker)
				if err != nil {
					return err
				}
				if inUse {
					p.requeueAfter = turnRequeue
					continue
				}
			}
		}
		gone = append(gone, at)
	}
	if len(gone) == 0 {
		return nil
	}
	return p.r.removeChildren(ctx, p.cr, p.existing, gone...)
}

func (p *reconciliation) recordEvent(kind, reason, message string) {
	p.r.recordEvent(p.cr, kind, reason, message)
}

// recordEvent records an Event, and cuts the message to the length that an Event allows.
func (r *reconciler) recordEvent(cr *classruntime.ClassRuntime, kind, reason, message string) {
	const most = 1000
	if len(message) > most {
		message = strings.ToValidUTF8(message[:most], "") + " …"
	}
	r.events.Event(cr, kind, reason, message)
}

// reportDeletion reports the progress of a deletion, which waits for the children. Kubernetes
// deletes them because they have an owner, so a deletion does not depend on this controller, which
// may be deleted with its namespace at the same time.
func (r *reconciler) reportDeletion(ctx context.Context, cr *classruntime.ClassRuntime) (ctrl.Result, error) {
	live, err := r.children(ctx, r.clusterAPIs.Load().kinds, cr)
	if err != nil {
		return ctrl.Result{}, err
	}
	pods, err := r.pods(ctx, cr)
	if err != nil {
		return ctrl.Result{}, err
	}
	p := &reconciliation{r: r, cr: cr}
	return ctrl.Result{}, ignoreConflict(p.updateStatus(ctx, outcome{deleting: fmt.Sprintf("%d children and %d pods still exist", len(live), len(pods))}))
}
