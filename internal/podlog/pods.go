package podlog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/internal/kube"
)

const (
	// functionContainer is the name of the function's container in a pod.
	functionContainer = "function"
	// revisionLabel and serviceLabel are labels that Knative sets on pods.
	revisionLabel = "serving.knative.dev/revision"
	serviceLabel  = "serving.knative.dev/service"
)

// source is a function as it runs for one class.
type source struct {
	function, class, owner string
	// service is what its pods belong to, "" if it has none; ready says whether calls can start
	// some, and why is the reason if not.
	service, why string
	ready        bool
}

// pod is a pod of a function.
type pod struct {
	*source
	name, revision, waits string
	// container is the id of the container that runs or ran last, or "" if there was none. before
	// describes how the last terminated container ended, and previous reports whether that is a
	// different container.
	container, before string
	previous, ending  bool
	// runs reports whether the container has not ended.
	runs bool
}

// findPods returns the pods of all sources, oldest first.
func (l *Log) findPods(ctx context.Context) ([]pod, error) {
	owners := make([]string, len(l.sources))
	for i := range l.sources {
		owners[i] = l.sources[i].owner
	}
	list, err := l.kube.List(ctx, kube.PodKind, l.Namespace, kube.FunctionLabel+","+kube.OwnerLabel+" in ("+strings.Join(owners, ",")+")")
	if err != nil {
		return nil, err
	}
	slices.SortFunc(list, func(a, b kube.Object) int {
		made := func(o kube.Object) string { return kube.At[string](o, "metadata", "creationTimestamp") }
		return cmp.Or(strings.Compare(made(a), made(b)), strings.Compare(a.Name(), b.Name()))
	})
	var pods []pod
	for _, pod := range list {
		for i := range l.sources {
			if s := &l.sources[i]; s.owns(pod) {
				pods = append(pods, podOf(s, pod))
			}
		}
	}
	return pods, nil
}

// owns reports whether a pod belongs to the source. Knative's label names the service of a pod;
// without Knative, a variable of the container does.
func (s *source) owns(pod kube.Object) bool {
	if pod.Label(kube.OwnerLabel) != s.owner || s.service == "" {
		return false
	}
	if name := pod.Label(serviceLabel); name != "" {
		return name == s.service
	}
	return slices.ContainsFunc(kube.List(pod, "spec", "containers"), func(c kube.Object) bool {
		return slices.ContainsFunc(kube.List(c, "env"), func(v kube.Object) bool { return v["name"] == "K_SERVICE" && v["value"] == s.service })
	})
}

func podOf(s *source, o kube.Object) pod {
	p := pod{source: s, name: o.Name(), revision: o.Label(revisionLabel), waits: kube.PodReason(o), ending: o.Ends()}
	for _, c := range kube.List(o, "status", "containerStatuses") {
		if c["name"] != functionContainer {
			continue
		}
		p.container = kube.At[string](c, "containerID")
		p.runs = kube.At[map[string]any](c, "state", "terminated") == nil
		if last := kube.At[map[string]any](c, "lastState", "terminated"); last != nil {
			p.before = fmt.Sprintf("exit code %v, %v; %v restarts", last["exitCode"], last["reason"], c["restartCount"])
			id := kube.At[string](last, "containerID")
			p.container, p.previous = cmp.Or(p.container, id), p.container != "" && p.container != id
		}
	}
	return p
}
