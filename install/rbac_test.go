package install

import (
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/internal/kube"
)

// TestLeastRights checks with the API server what the account of the Class Runtime Manager may do,
// and what it may not. Rules have the form "verbs group/resource[/subresource] [namespace]".
func TestLeastRights(t *testing.T) {
	l := start(t)
	l.must(l.Install(l.ctx, options("small", "lab")))
	manage := "get,list,watch,create,patch,delete "
	rules := map[bool][]string{
		true: {
			"get,list,watch,create,update,patch,delete oaas.io/classruntimes lab", "update,patch oaas.io/classruntimes/status lab", "update oaas.io/classruntimes/finalizers lab",
			"get,list,watch oaas.io/zenohsources lab", "get,list,watch oaas.io/zenohsinks lab", "update oaas.io/zenohsources/status lab", "get eventing.knative.dev/brokers lab",
			manage + "apps/deployments lab", manage + "apps/statefulsets lab", manage + "/services lab", manage + "/configmaps lab", manage + "policy/poddisruptionbudgets lab",
			manage + "networking.k8s.io/networkpolicies lab", manage + "autoscaling/horizontalpodautoscalers lab", manage + "serving.knative.dev/services lab",
			manage + "eventing.knative.dev/triggers lab", manage + "eventing.knative.dev/eventtypes lab", manage + "sources.knative.dev/sinkbindings lab", "get,list,watch,patch,delete /pods lab", "get /pods/log lab",
			"list,patch,delete /persistentvolumeclaims lab", "create,patch /events lab", "create,patch events.k8s.io/events lab",
			"get,create,update coordination.k8s.io/leases lab", "list /nodes", "create /secrets lab",
		},
		false: {
			"get,list,watch,update,patch,delete /secrets lab", "create /pods lab", "create /pods/exec lab", "get /pods/log default", "create,patch rbac.authorization.k8s.io/roles lab", "create /serviceaccounts/token lab",
			"create,patch,delete apiextensions.k8s.io/customresourcedefinitions", "create,delete /namespaces", "watch,patch,delete /nodes", "get,list /secrets default",
			"list oaas.io/classruntimes default", "patch apps/deployments default", "get,list /configmaps kube-system", "impersonate /users", "create /persistentvolumeclaims lab",
		},
	}
	// The API server needs some time to apply new roles, so the test first waits for the allowed
	// actions.
	deadline := time.Now().Add(30 * time.Second)
	for _, allowed := range []bool{true, false} {
		for _, rule := range rules[allowed] {
			fields := append(strings.Fields(rule), "")
			for verb := range strings.SplitSeq(fields[0], ",") {
				got := l.may(verb, fields[1], fields[2])
				for ; allowed && !got && time.Now().Before(deadline); got = l.may(verb, fields[1], fields[2]) {
					time.Sleep(l.Poll)
				}
				if got != allowed {
					t.Errorf("oaas-crm may %s %s in %q: %v", verb, fields[1], fields[2], got)
				}
			}
		}
	}
}

// may reports whether the API server allows an action to the account.
func (l *lab) may(verb, what, namespace string) bool {
	l.Helper()
	parts := append(strings.Split(what, "/"), "")
	answer, err := l.Kube.Create(l.ctx, kube.Object{"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": map[string]any{
		"user": "system:serviceaccount:lab:oaas-crm", "groups": []any{"system:serviceaccounts", "system:serviceaccounts:lab", "system:authenticated"},
		"resourceAttributes": map[string]any{"verb": verb, "group": parts[0], "resource": parts[1], "subresource": parts[2], "namespace": namespace},
	}}, "test")
	l.must(err)
	return kube.At[bool](answer, "status", "allowed")
}
