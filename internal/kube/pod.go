package kube

import "fmt"

// PodKind is the kind of pods.
var PodKind = GroupVersionKind{Version: "v1", Kind: "Pod"}

// PodReason returns why a pod is not ready, or "" if it is.
func PodReason(pod Object) string {
	if pod.Condition("Ready").Status == "True" {
		return ""
	}
	if pod.Ends() {
		return "is stopping"
	}
	if c := pod.Condition("PodScheduled"); c.Status == "False" {
		return "has no node: " + c.Message
	}
	for _, list := range []string{"initContainerStatuses", "containerStatuses"} {
		for _, status := range List(pod, "status", list) {
			if why := containerReason(status); why != "" {
				return why
			}
		}
	}
	if reason := At[string](pod, "status", "reason"); reason != "" {
		return reason + ": " + At[string](pod, "status", "message")
	}
	if At[string](pod, "spec", "nodeName") == "" {
		return "has no node yet"
	}
	return "is starting"
}

// containerReason returns why a container does not run. It returns "" if the container runs or the
// reason is unknown.
func containerReason(status Object) string {
	text := func(path ...string) string { return At[string](status, path...) }
	last := ""
	if ended := At[map[string]any](status, "lastState", "terminated"); ended != nil {
		last = fmt.Sprintf("; it exited with code %v (%s), %v times", ended["exitCode"], text("lastState", "terminated", "reason"), status["restartCount"])
	}
	if reason := text("state", "waiting", "reason"); reason != "" {
		if message := text("state", "waiting", "message"); message != "" {
			reason += ": " + message
		}
		return "waits: " + reason + last
	}
	if code := At[float64](status, "state", "terminated", "exitCode"); code != 0 {
		return fmt.Sprintf("exited with code %v: %s", code, text("state", "terminated", "reason"))
	}
	if status["ready"] != true && text("state", "running", "startedAt") != "" {
		return "runs, but its probe does not succeed yet" + last
	}
	return ""
}
