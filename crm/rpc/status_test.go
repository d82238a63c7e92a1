package rpc

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/api/control"
)

// condition returns a function that sets a condition, as the controller does.
func condition(kind string, value metav1.ConditionStatus, reason, message string) func(*classruntime.ClassRuntime) {
	return func(r *classruntime.ClassRuntime) {
		meta.SetStatusCondition(&r.Status.Conditions, metav1.Condition{
			Type: kind, Status: value, Reason: reason, Message: message, ObservedGeneration: r.Generation,
		})
		r.Status.ObservedGeneration = r.Generation
	}
}

// TestStatus checks what clients receive in every state of a ClassRuntime.
func TestStatus(t *testing.T) {
	r := newRig(t)
	r.deploy(oaasRS("x"))
	for _, c := range []struct {
		name      string
		change    func(*classruntime.ClassRuntime)
		text      string
		condition control.DeploymentCondition
		phase     control.DeploymentPhase
		message   string
		failed    bool
	}{
		{"new", nil, "found", control.DeploymentCondition_PENDING, control.DeploymentPhase_RESOURCE_PROVISIONING, "found", false},
		{"seen", func(r *classruntime.ClassRuntime) { r.Status.Phase = "applying" }, "applying", control.DeploymentCondition_PENDING, control.DeploymentPhase_RESOURCE_PROVISIONING, "applying", false},
		{"progressing", condition("Progressing", "True", "Progressing", "waits"), "Progressing", control.DeploymentCondition_DEPLOYING, control.DeploymentPhase_RESOURCE_PROVISIONING, "Progressing", false},
		{"will not come", condition("Progressing", "False", classruntime.ReasonFailed, "no such image"), "applying", control.DeploymentCondition_PENDING, control.DeploymentPhase_FAILED, "no such image", true},
		{"available, but not the newest", condition("Available", "True", "Ready", "all"), "Available", control.DeploymentCondition_RUNNING, control.DeploymentPhase_PHASE_RUNNING, "no such image", true},
		{"available", condition("Progressing", "False", "Ready", ""), "Available", control.DeploymentCondition_RUNNING, control.DeploymentPhase_PHASE_RUNNING, "Available", false},
		{"not any more", condition("Available", "False", "Down", ""), "applying", control.DeploymentCondition_PENDING, control.DeploymentPhase_RESOURCE_PROVISIONING, "applying", false},
		{"degraded", condition("Degraded", "True", "GridDown", "the grid is not ready"), "Degraded (GridDown): the grid is not ready", control.DeploymentCondition_DOWN, control.DeploymentPhase_RESOURCE_PROVISIONING, "Degraded (GridDown): the grid is not ready", false},
	} {
		if c.change != nil {
			r.changeStatus("x", c.change)
		}
		answer, err := r.deployments.GetDeploymentStatus(r.ctx(), &control.GetDeploymentStatusRequest{DeploymentId: "x"})
		must(t, err)
		if answer.GetMessage() != c.text || answer.GetStatus() != control.StatusCode_OK {
			t.Errorf("%s: told %v", c.name, answer)
		}
		s := r.summary("x").GetStatus()
		if s.GetCondition() != c.condition || s.GetPhase() != c.phase || s.GetMessage() != c.message || s.GetFailed() != c.failed || s.GetGeneration() != 1 {
			t.Errorf("%s: summary has %v", c.name, s)
		}
	}
}

// TestSummary checks a summary with all fields.
func TestSummary(t *testing.T) {
	r := newRig(t)
	r.deploy(oaasRS("Full"))
	r.changeStatus("full", func(c *classruntime.ClassRuntime) {
		c.Status = classruntime.Status{
			Phase: "available", Message: "all is well", ObservedGeneration: 1, LastUpdated: "2026-01-02T03:04:05Z", NfrObservedAt: "2026-01-02T03:04:06Z",
			ResourceRefs: []classruntime.ResourceRef{{Kind: "StatefulSet", Name: "full-odgm"}},
			Functions: []classruntime.FunctionStatus{{
				FunctionKey: "echo-fn", Service: "full-echo-fn", Port: 80, PredictedURL: "http://full-echo-fn", ObservedURL: pointer("http://o"), Template: "knative",
				Ready: pointer(true), Reason: pointer("Ready"), Message: pointer("ok"), LastTransitionTime: pointer("2026-01-02T03:04:05Z"),
				Replicas: pointer(int32(3)), ReadyReplicas: pointer(int32(2)), Revisions: []classruntime.RevisionStatus{{Name: "r1", Percent: 100, Replicas: 3, ReadyReplicas: 2}},
			}},
		}
		for kind, value := range map[string]metav1.ConditionStatus{
			classruntime.Available: "True", classruntime.ThroughputMet: "True", classruntime.LatencyMet: "False", classruntime.AvailabilityMet: "Unknown",
		} {
			condition(kind, value, "R", "")(c)
		}
	})
	got := r.summary("Full")
	if _, err := time.Parse(time.RFC3339, got.GetCreatedAt()); err != nil {
		t.Error(err)
	}
	want := &control.ClassRuntimeSummary{
		Id: "Full", DeploymentUnitId: "Full", PackageName: "example", ClassKey: "example.record", TargetEnvironment: "cluster-1", ClusterName: &r.namespace,
		Status: &control.ClassRuntimeStatus{
			Condition: control.DeploymentCondition_RUNNING, Phase: control.DeploymentPhase_PHASE_RUNNING, Message: pointer("all is well"), LastUpdated: "2026-01-02T03:04:05Z",
			Functions: []*control.FunctionStatus{{
				FunctionKey: "echo-fn", Service: "full-echo-fn", Port: 80, PredictedUrl: "http://full-echo-fn", ObservedUrl: pointer("http://o"), Template: "knative",
				Ready: pointer(true), Reason: pointer("Ready"), Message: pointer("ok"), LastTransitionTime: pointer("2026-01-02T03:04:05Z"),
				Replicas: pointer(uint32(3)), ReadyReplicas: pointer(uint32(2)), Revisions: []*control.RevisionStatus{{Name: "r1", Percent: 100, Replicas: 3, ReadyReplicas: 2}},
			}},
			Generation: 1, ObservedGeneration: 1,
		},
		NfrCompliance: &control.NfrCompliance{
			OverallStatus: "Violated", ThroughputStatus: pointer("Compliant"), LatencyStatus: pointer("Violated"), AvailabilityStatus: pointer("Unknown"),
			LastChecked: "2026-01-02T03:04:06Z",
		},
		ResourceRefs: []*control.ResourceReference{{Kind: "StatefulSet", Name: "full-odgm", Namespace: &r.namespace}},
		CreatedAt:    got.GetCreatedAt(), UpdatedAt: "2026-01-02T03:04:05Z", PartitionCount: 3,
	}
	if !proto.Equal(got, want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
}

// TestCopies checks that the message of the condition Replicated is a problem only while it is false.
func TestCopies(t *testing.T) {
	r := &classruntime.ClassRuntime{}
	r.Status.Copies = []classruntime.CopyStatus{{Name: "a", State: classruntime.CopyReady, Leads: true}}
	for value, problem := range map[metav1.ConditionStatus]string{"True": "", "False": "some copies"} {
		condition(classruntime.Replicated, value, "R", "some copies")(r)
		got := statusOf(r)
		if len(got.Copies) != 1 || !proto.Equal(got.Copies[0], &control.CopyStatus{Name: "a", State: "Ready", Leads: true}) || got.CopiesProblem != problem {
			t.Errorf("Replicated is %s: %v", value, got)
		}
	}
}

// TestList checks every filter.
func TestList(t *testing.T) {
	r := newRig(t)
	for _, id := range []string{"b", "a", "c"} {
		r.deploy(oaasRS(id))
	}
	shop := ours("shop", "1.0")
	shop.TargetEnv = "edge"
	r.deploy(shop)
	r.changeStatus("b", condition("Available", "True", "Ready", ""))
	type request = control.ListClassRuntimesRequest
	for _, c := range []struct {
		name string
		ask  *request
		want []string
	}{
		{"all", &request{}, []string{"a", "b", "c", "shop"}},
		{"package", &request{PackageName: pointer("shop")}, []string{"shop"}},
		{"class", &request{ClassKey: pointer("record")}, []string{"a", "b", "c"}},
		{"full class", &request{ClassKey: pointer("shop.cart")}, []string{"shop"}},
		{"no class", &request{ClassKey: pointer("car")}, nil},
		{"environment", &request{TargetEnv: pointer("edge")}, []string{"shop"}},
		{"namespace", &request{TargetEnv: &r.namespace}, []string{"a", "b", "c", "shop"}},
		{"status", &request{Status: pointer("Available")}, []string{"b"}},
		{"condition", &request{Status: pointer("RUNNING")}, []string{"b"}},
		{"two filters", &request{PackageName: pointer("example"), Status: pointer("PENDING")}, []string{"a", "c"}},
		{"empty filter", &request{PackageName: pointer("")}, []string{"a", "b", "c", "shop"}},
		{"page", &request{Offset: pointer(uint32(1)), Limit: pointer(uint32(2))}, []string{"b", "c"}},
		{"filter, then page", &request{ClassKey: pointer("record"), Offset: pointer(uint32(2)), Limit: pointer(uint32(9))}, []string{"c"}},
		{"beyond", &request{Offset: pointer(uint32(99))}, nil},
		{"most", &request{Offset: pointer(^uint32(0)), Limit: pointer(^uint32(0))}, nil},
	} {
		answer, err := r.deployments.ListClassRuntimes(r.ctx(), c.ask)
		must(t, err)
		var ids []string
		for _, item := range answer.GetItems() {
			ids = append(ids, item.GetId())
		}
		if !slices.Equal(ids, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, ids, c.want)
		}
	}
}
