package install

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/internal/kube"
)

// The kinds of objects that explain why a workload is not ready.
var (
	podKind   = kube.GroupVersionKind{Version: "v1", Kind: "Pod"}
	eventKind = kube.GroupVersionKind{Version: "v1", Kind: "Event"}
)

// NotReady is the error if a wait ends early. It describes what is still missing.
type NotReady struct {
	// Why has a readable line for each object.
	Why []string
	// Cause is the reason why the wait ended.
	Cause error
}

func (n *NotReady) Error() string { return strings.Join(n.Why, "\n") }

// Unwrap returns the cause.
func (n *NotReady) Unwrap() error { return n.Cause }

// poll calls look until it returns no reason to wait, or an error, or until ctx is done. In the
// last case the error is a NotReady with the last reason.
func (i *Installer) poll(ctx context.Context, look func() (string, error)) error {
	step := i.Poll
	if step == 0 {
		step = time.Second
	}
	ticker := time.NewTicker(step)
	defer ticker.Stop()
	why := ""
	for {
		now, err := look()
		switch {
		case ctx.Err() != nil && why != "":
			return &NotReady{strings.Split(why, "\n"), context.Cause(ctx)}
		case err != nil:
			return err
		case now == "":
			return nil
		}
		why = now
		select {
		case <-ctx.Done():
			return &NotReady{strings.Split(why, "\n"), context.Cause(ctx)}
		case <-ticker.C:
		}
	}
}

// Wait waits until all workloads of an installation are ready. If ctx is done before that, the
// error is a NotReady. waiting, if not nil, is called with a description of what is missing
// whenever that changes.
func (i *Installer) Wait(ctx context.Context, inventory *Inventory, waiting func(string)) error {
	ready, said := map[kube.Ref]bool{}, ""
	return i.poll(ctx, func() (string, error) {
		var why []string
		for _, r := range inventory.Objects {
			if ready[r] || r.Kind != "Deployment" && r.Kind != "StatefulSet" {
				continue
			}
			reason, err := i.Status(ctx, r)
			if err != nil {
				return "", err
			}
			if reason != "" {
				why = append(why, r.String()+": "+reason)
				continue
			}
			ready[r] = true
			i.tell("ready", r.String(), "")
		}
		now := strings.Join(why, "\n")
		if waiting != nil && now != said {
			said = now
			waiting(now)
		}
		return now, nil
	})
}

// Status returns why a Deployment or a StatefulSet is not ready, or "" if it is.
func (i *Installer) Status(ctx context.Context, r kube.Ref) (string, error) {
	o, err := i.Kube.Find(ctx, r)
	if err != nil {
		return "", err
	}
	if o == nil {
		return "it does not exist", nil
	}
	number := func(path ...string) int { return int(kube.At[float64](o, path...)) }
	want, updated, available := number("spec", "replicas"), number("status", "updatedReplicas"), number("status", "availableReplicas")
	seen := number("status", "observedGeneration") >= number("metadata", "generation")
	if seen && updated >= want && available >= want && number("status", "replicas") <= max(want, updated) {
		return "", nil
	}
	reason, err := i.reason(ctx, o)
	if err != nil {
		return "", err
	}
	have := min(updated, available)
	if !seen {
		have = 0
	}
	return fmt.Sprintf("%d of %d ready%s", have, want, reason), nil
}

// reason returns what keeps the pods of a workload from being ready.
func (i *Installer) reason(ctx context.Context, o kube.Object) (string, error) {
	if c := o.Condition("ReplicaFailure"); c.Status == "True" {
		return "; " + c.Message, nil
	}
	var labels []string
	for key, value := range kube.At[map[string]any](o, "spec", "selector", "matchLabels") {
		labels = append(labels, fmt.Sprintf("%s=%s", key, value))
	}
	pods, err := i.Kube.List(ctx, podKind, o.Namespace(), strings.Join(labels, ","))
	if err != nil {
		return "", err
	}
	var all []string
	for _, pod := range pods {
		if why := kube.PodReason(pod); why != "" {
			all = append(all, "pod/"+pod.Name()+" "+why)
		}
	}
	if len(pods) == 0 {
		if event, err := i.warning(ctx, o); err != nil || event != "" {
			return "; " + event, err
		}
		return "; it has no pods yet", nil
	}
	slices.Sort(all)
	if len(all) == 0 {
		return "", nil
	}
	return "; " + strings.Join(all, "; "), nil
}

// warning returns the latest warning among the Events of an object.
func (i *Installer) warning(ctx context.Context, o kube.Object) (string, error) {
	events, err := i.Kube.List(ctx, eventKind, o.Namespace(), "")
	if err != nil {
		return "", err
	}
	newest, text, id := "", "", kube.At[string](o, "metadata", "uid")
	for _, e := range events {
		last := kube.At[string](e, "lastTimestamp")
		if kube.At[string](e, "involvedObject", "uid") == id && e["type"] == "Warning" && last >= newest {
			newest, text = last, kube.At[string](e, "message")
		}
	}
	return text, nil
}
