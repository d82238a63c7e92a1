package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/control"
	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/pm"
)

// pageSize is the number of runtimes per request.
const pageSize = 200

// Runtimes implements pm.Environment.
func (e *Environment) Runtimes(ctx context.Context) ([]pm.Runtime, error) {
	var list []pm.Runtime
	for offset := uint32(0); ; offset += pageSize {
		page, err := e.deployments.ListClassRuntimes(ctx, &control.ListClassRuntimesRequest{Limit: new(uint32(pageSize)), Offset: &offset})
		if err != nil {
			return nil, err
		}
		for _, r := range page.Items {
			list = append(list, runtime(r))
		}
		if len(page.Items) < pageSize {
			break
		}
	}
	slices.SortFunc(list, func(a, b pm.Runtime) int { return strings.Compare(a.ID, b.ID) })
	// pages may overlap if runtimes are added or deleted in the meantime
	return slices.CompactFunc(list, func(a, b pm.Runtime) bool { return a.ID == b.ID }), nil
}

var conditions = map[control.DeploymentCondition]string{
	control.DeploymentCondition_PENDING: pm.ConditionPending, control.DeploymentCondition_DEPLOYING: pm.ConditionDeploying,
	control.DeploymentCondition_RUNNING: pm.ConditionRunning, control.DeploymentCondition_DOWN: pm.ConditionDown,
	control.DeploymentCondition_DELETED: pm.ConditionDeleted,
}

var phases = map[control.DeploymentPhase]string{
	control.DeploymentPhase_RESOURCE_PROVISIONING: pm.PhaseProvisioning, control.DeploymentPhase_PHASE_RUNNING: pm.PhaseRunning,
	control.DeploymentPhase_FAILED: pm.PhaseFailed,
}

func orUnknown[K comparable](names map[K]string, key K, unknown string) string {
	if name, ok := names[key]; ok {
		return name
	}
	return unknown
}

func runtime(s *control.ClassRuntimeSummary) pm.Runtime {
	r := pm.Runtime{
		ID: s.Id, DeploymentUnitID: s.DeploymentUnitId, PackageName: s.PackageName, ClassKey: s.ClassKey, TargetEnvironment: s.TargetEnvironment,
		ClusterName: s.ClusterName, CreatedAt: s.CreatedAt, UpdatedAt: s.UpdatedAt, PartitionCount: max(1, s.PartitionCount), ResourceRefs: []pm.ResourceRef{},
	}
	for _, ref := range s.ResourceRefs {
		r.ResourceRefs = append(r.ResourceRefs, pm.ResourceRef{Kind: ref.Kind, Name: ref.Name, Namespace: ref.Namespace, UID: ref.Uid})
	}
	if n := s.NfrCompliance; n != nil {
		r.NFRCompliance = &pm.NFRCompliance{
			OverallStatus: n.OverallStatus, ThroughputStatus: n.ThroughputStatus, LatencyStatus: n.LatencyStatus, AvailabilityStatus: n.AvailabilityStatus,
			LastChecked: n.LastChecked,
		}
	}
	if s.Status != nil {
		r.Status = runtimeStatus(s.Status)
	}
	return r
}

func runtimeStatus(s *control.ClassRuntimeStatus) *pm.RuntimeStatus {
	status := &pm.RuntimeStatus{
		Condition: orUnknown(conditions, s.Condition, pm.ConditionUnknown), Phase: orUnknown(phases, s.Phase, pm.PhaseUnknown),
		Message: s.Message, LastUpdated: s.LastUpdated, CopiesProblem: s.CopiesProblem,
	}
	switch {
	case s.Failed:
		status.Phase = pm.PhaseFailed // even if the previous version still runs
	case s.Condition == control.DeploymentCondition_RUNNING && s.ObservedGeneration < s.Generation:
		// the previous version runs
		status.Condition, status.Phase = pm.ConditionDeploying, pm.PhaseProvisioning
	}
	for _, f := range s.Functions {
		status.Functions = append(status.Functions, functionStatus(f))
	}
	for _, c := range s.Copies {
		status.Copies = append(status.Copies, pm.CopyStatus{Name: c.Name, State: c.State, Leads: c.Leads})
	}
	return status
}

func functionStatus(f *control.FunctionStatus) pm.FunctionStatus {
	s := pm.FunctionStatus{
		FunctionKey: f.FunctionKey, Service: f.Service, Port: f.Port, PredictedURL: f.PredictedUrl, ObservedURL: f.ObservedUrl, Template: f.Template,
		Ready: f.Ready, Reason: f.Reason, Message: f.Message, LastTransitionTime: f.LastTransitionTime, Replicas: f.Replicas, ReadyReplicas: f.ReadyReplicas,
		ColdStarts: f.ColdStarts,
	}
	for _, r := range f.Revisions {
		s.Revisions = append(s.Revisions, pm.RevisionStatus{Name: r.Name, Percent: r.Percent, Replicas: r.Replicas, ReadyReplicas: r.ReadyReplicas})
	}
	return s
}

// Health implements pm.Environment. Answers are cached for the configured time, errors are not.
func (e *Environment) Health(ctx context.Context) (pm.Health, error) {
	e.mu.Lock()
	h, fresh := e.health, time.Now().Before(e.until)
	e.mu.Unlock()
	if fresh {
		return h, nil
	}
	answer, err := e.info.GetEnvHealth(ctx, &control.CrmEnvRequest{Env: e.cfg.Name})
	if err != nil {
		return pm.Health{}, err
	}
	h = pm.Health{
		ClusterName: answer.EnvName, Status: answer.Status, CRMVersion: answer.CrmVersion, NodeCount: answer.NodeCount, ReadyNodes: answer.ReadyNodes,
		Availability: answer.Availability, LastSeen: time.Now().UTC().Format(time.RFC3339Nano),
	}
	if t := answer.LastSeen; t != nil {
		h.LastSeen = time.Unix(t.Seconds, int64(t.Nanos)).UTC().Format(time.RFC3339Nano)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.health, e.until = h, time.Now().Add(e.cfg.HealthTTL)
	return h, nil
}

// Topology implements pm.ZenohView.
func (e *Environment) Topology(ctx context.Context) (pm.Topology, error) {
	answer, err := e.topology.GetTopology(ctx, &control.TopologyRequest{Source: "zenoh"})
	if err != nil {
		return pm.Topology{}, fault.Wrap(fault.CodeOf(err), err, "environment %s", e.cfg.Name)
	}
	t := pm.Topology{Timestamp: pm.Timestamp{Seconds: answer.GetTimestamp().GetSeconds(), Nanos: answer.GetTimestamp().GetNanos()}}
	for _, n := range answer.Nodes {
		t.Nodes = append(t.Nodes, pm.Node{ID: n.Id, NodeType: n.NodeType, Status: n.Status, Metadata: orEmptyMap(n.Metadata), DeployedClasses: append([]string{}, n.DeployedClasses...)})
	}
	for _, edge := range answer.Edges {
		t.Edges = append(t.Edges, pm.Edge{FromID: edge.FromId, ToID: edge.ToId, Metadata: orEmptyMap(edge.Metadata)})
	}
	return t, nil
}

func orEmptyMap(m map[string]string) map[string]string {
	if m == nil {
		return map[string]string{}
	}
	return m
}
