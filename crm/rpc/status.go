package rpc

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/api/control"
)

// GetDeploymentStatus returns the state of a deployment as one line.
func (d *deployments) GetDeploymentStatus(ctx context.Context, r *control.GetDeploymentStatusRequest) (*control.GetDeploymentStatusResponse, error) {
	there, err := d.find(ctx, r.GetDeploymentId())
	if err != nil {
		return nil, err
	}
	text := statusText(there)
	unit := &control.DeploymentUnit{
		Id: r.GetDeploymentId(), ClassKey: there.Name, TargetEnv: there.Namespace, PackageVersion: there.Spec.PackageVersion,
		CreatedAt: timestamp(there.CreationTimestamp.Time),
	}
	unit.PackageName, _ = splitClass(there.Spec.PackageClassKey)
	if there.Spec.SelectedTemplate != "" {
		unit.SelectedTemplate = &there.Spec.SelectedTemplate
	}
	return &control.GetDeploymentStatusResponse{Deployment: unit, Message: &text, StatusResourceRefs: refsOf(there)}, nil
}

// GetClassRuntime returns the state of a deployment and its functions.
func (d *deployments) GetClassRuntime(ctx context.Context, r *control.GetClassRuntimeRequest) (*control.GetClassRuntimeResponse, error) {
	there, err := d.find(ctx, r.GetDeploymentId())
	if err != nil {
		return nil, err
	}
	return &control.GetClassRuntimeResponse{Deployment: summary(there)}, nil
}

// statusText returns a summary of the status in the words of OaaS-RS.
func statusText(r *classruntime.ClassRuntime) string {
	of := func(kind string) *metav1.Condition { return meta.FindStatusCondition(r.Status.Conditions, kind) }
	is := func(kind string) bool { return meta.IsStatusConditionTrue(r.Status.Conditions, kind) }
	switch {
	case !r.DeletionTimestamp.IsZero():
		return cmp.Or(r.Status.Phase, classruntime.PhaseDeleting)
	case is(classruntime.Available):
		return "Available"
	case is(classruntime.Degraded):
		c := of(classruntime.Degraded)
		return fmt.Sprintf("Degraded (%s): %s", c.Reason, c.Message)
	case is(classruntime.Progressing):
		return "Progressing"
	}
	return cmp.Or(r.Status.Phase, r.Status.Message, "found")
}

// summary returns the state of a ClassRuntime.
func summary(r *classruntime.ClassRuntime) *control.ClassRuntimeSummary {
	id := cmp.Or(idOf(r), r.Name)
	created := r.CreationTimestamp.UTC().Format(time.RFC3339)
	s := &control.ClassRuntimeSummary{
		Id: id, DeploymentUnitId: id, ClassKey: r.Spec.PackageClassKey, TargetEnvironment: cmp.Or(r.Annotations[TargetEnvKey], r.Namespace),
		ClusterName: &r.Namespace, Status: statusOf(r), NfrCompliance: complianceOf(r), ResourceRefs: refsOf(r),
		CreatedAt: created, UpdatedAt: cmp.Or(r.Status.LastUpdated, created), PartitionCount: 1,
	}
	s.PackageName, _ = splitClass(r.Spec.PackageClassKey)
	if o := r.Spec.OdgmConfig; o != nil && o.PartitionCount != nil {
		s.PartitionCount = uint32(max(*o.PartitionCount, 0))
	}
	return s
}

func statusOf(r *classruntime.ClassRuntime) *control.ClassRuntimeStatus {
	text := statusText(r)
	s := &control.ClassRuntimeStatus{
		LastUpdated: cmp.Or(r.Status.LastUpdated, r.CreationTimestamp.UTC().Format(time.RFC3339)), Functions: functionsOf(r),
		Generation: r.Generation, ObservedGeneration: r.Status.ObservedGeneration, Failed: failed(r),
	}
	s.Condition, s.Phase = conditionOf(r, text)
	message := cmp.Or(r.Status.Message, text)
	if s.GetFailed() {
		message = meta.FindStatusCondition(r.Status.Conditions, classruntime.Progressing).Message
		if s.Condition != control.DeploymentCondition_RUNNING {
			s.Phase = control.DeploymentPhase_FAILED
		}
	}
	s.Message = &message
	for _, c := range r.Status.Copies {
		s.Copies = append(s.Copies, &control.CopyStatus{Name: c.Name, State: c.State, Leads: c.Leads})
	}
	if c := meta.FindStatusCondition(r.Status.Conditions, classruntime.Replicated); c != nil && c.Status != metav1.ConditionTrue {
		s.CopiesProblem = c.Message
	}
	return s
}

// conditionOf maps a status to a condition and a phase, as OaaS-RS does. A ClassRuntime that is
// being deleted has the condition DELETED.
func conditionOf(r *classruntime.ClassRuntime, text string) (control.DeploymentCondition, control.DeploymentPhase) {
	switch {
	case !r.DeletionTimestamp.IsZero():
		return control.DeploymentCondition_DELETED, control.DeploymentPhase_RESOURCE_PROVISIONING
	case text == "Available", text == "found" && r.Status.ObservedGeneration > 0:
		return control.DeploymentCondition_RUNNING, control.DeploymentPhase_PHASE_RUNNING
	case text == "Progressing":
		return control.DeploymentCondition_DEPLOYING, control.DeploymentPhase_RESOURCE_PROVISIONING
	case strings.HasPrefix(text, "Degraded"):
		return control.DeploymentCondition_DOWN, control.DeploymentPhase_RESOURCE_PROVISIONING
	}
	return control.DeploymentCondition_PENDING, control.DeploymentPhase_RESOURCE_PROVISIONING
}

// failed reports whether the controller has observed the latest generation and given up on it: it
// has stopped progressing although the generation does not run.
func failed(r *classruntime.ClassRuntime) bool {
	c := meta.FindStatusCondition(r.Status.Conditions, classruntime.Progressing)
	return c != nil && c.Status != metav1.ConditionTrue && c.ObservedGeneration == r.Generation && c.Reason == classruntime.ReasonFailed
}

func functionsOf(r *classruntime.ClassRuntime) []*control.FunctionStatus {
	list := make([]*control.FunctionStatus, len(r.Status.Functions))
	for i, f := range r.Status.Functions {
		list[i] = &control.FunctionStatus{
			FunctionKey: f.FunctionKey, Service: f.Service, Port: uint32(max(f.Port, 0)), PredictedUrl: f.PredictedURL, ObservedUrl: f.ObservedURL,
			Template: f.Template, Ready: f.Ready, Reason: f.Reason, Message: f.Message, LastTransitionTime: f.LastTransitionTime,
			Replicas: count(f.Replicas), ReadyReplicas: count(f.ReadyReplicas), ColdStarts: *count(&f.ColdStarts),
		}
		for _, r := range f.Revisions {
			list[i].Revisions = append(list[i].Revisions, &control.RevisionStatus{
				Name: r.Name, Percent: *count(&r.Percent), Replicas: *count(&r.Replicas), ReadyReplicas: *count(&r.ReadyReplicas),
			})
		}
	}
	return list
}

// count converts a number to an unsigned one. Negative numbers become 0, and nil stays nil.
func count(n *int32) *uint32 {
	if n == nil {
		return nil
	}
	return new(uint32(max(*n, 0)))
}

func refsOf(r *classruntime.ClassRuntime) []*control.ResourceReference {
	list := make([]*control.ResourceReference, len(r.Status.ResourceRefs))
	for i, ref := range r.Status.ResourceRefs {
		list[i] = &control.ResourceReference{Kind: ref.Kind, Name: ref.Name, Namespace: &r.Namespace}
	}
	return list
}

// splitClass splits <package>.<class> at the last dot.
func splitClass(key string) (pkg, class string) {
	if i := strings.LastIndexByte(key, '.'); i >= 0 {
		return key[:i], key[i+1:]
	}
	return "", key
}

func timestamp(t time.Time) *control.Timestamp {
	return &control.Timestamp{Seconds: t.Unix(), Nanos: int32(t.Nanosecond())}
}
