package crm

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hpcclab/oaas-go/api/classruntime"
)

// outcome is the result of a pass.
type outcome struct {
	functions []componentState
	grid      *componentState
	// reason and problem describe why not everything was applied. permanent reports that retrying
	// is useless until something changes.
	reason, problem string
	permanent       bool
	// serves reports, for a rejected change, whether the previous version answers calls.
	serves bool
	// deleting describes what remains to be deleted.
	deleting string
}

func (p *reconciliation) rejectedOutcome(reason string, err error) outcome {
	return outcome{reason: reason, problem: err.Error(), permanent: true, serves: p.existingServes()}
}

func (o outcome) withApplyError(err error) outcome {
	o.reason, o.problem = classruntime.ReasonApplyFailed, err.Error()
	return o
}

// parts returns the functions and, if there is one, the data grid.
func (o *outcome) parts() []componentState {
	if o.grid == nil {
		return o.functions
	}
	return append(slices.Clone(o.functions), *o.grid)
}

func (o *outcome) settled() bool {
	return o.problem == "" && !slices.ContainsFunc(o.parts(), func(p componentState) bool { return !p.upToDate })
}

// describeParts returns the reason of the first matching part, and the messages of all matching
// parts.
func (o *outcome) describeParts(is func(p *componentState) bool) (reason, words string) {
	var all []string
	for _, p := range o.parts() {
		if is(&p) {
			reason = cmp.Or(reason, p.reason)
			all = append(all, p.describe())
		}
	}
	return reason, strings.Join(all, "; ")
}

// notes returns what is worth knowing about parts that have settled.
func (o *outcome) notes() []string {
	var all []string
	for _, p := range o.parts() {
		if p.upToDate && p.note != "" {
			all = append(all, p.name+": "+p.note)
		}
	}
	return all
}

// phase returns the phase that summarizes the outcome.
func (o *outcome) phase(conditions []metav1.Condition) string {
	switch {
	case o.deleting != "":
		return classruntime.PhaseDeleting
	case meta.IsStatusConditionTrue(conditions, classruntime.Degraded):
		return classruntime.PhaseDegraded
	case meta.IsStatusConditionTrue(conditions, classruntime.Progressing):
		return classruntime.PhaseProgressing
	}
	return classruntime.PhaseAvailable
}

// conditions returns the conditions Available, Progressing and Degraded, in this order.
func (o *outcome) conditions() [3]metav1.Condition {
	available := metav1.Condition{Type: classruntime.Available, Status: metav1.ConditionTrue, Reason: classruntime.ReasonReady,
		Message: "All readiness rules satisfied"}
	progressing := metav1.Condition{Type: classruntime.Progressing, Status: metav1.ConditionFalse, Reason: classruntime.ReasonSettled,
		Message: "The newest generation runs"}
	degraded := metav1.Condition{Type: classruntime.Degraded, Status: metav1.ConditionFalse, Reason: classruntime.ReasonHealthy,
		Message: "No problem is known"}
	set := func(c *metav1.Condition, status metav1.ConditionStatus, reason, message string) {
		c.Status, c.Reason, c.Message = status, validReason(reason), message
	}
	if o.deleting != "" {
		set(&available, metav1.ConditionFalse, classruntime.ReasonDeleting, o.deleting)
		set(&progressing, metav1.ConditionFalse, classruntime.ReasonDeleting, "Deleting child resources")
		return [3]metav1.Condition{available, progressing, degraded}
	}
	if reason, words := o.describeParts(func(p *componentState) bool { return !p.serves }); words != "" {
		set(&available, metav1.ConditionFalse, reason, words)
	}
	if notes := o.notes(); len(notes) > 0 {
		progressing.Message += "; " + strings.Join(notes, "; ")
	}
	failedReason, failed := o.describeParts(func(p *componentState) bool { return p.failed })
	comingReason, coming := o.describeParts(func(p *componentState) bool { return !p.upToDate && !p.failed })
	_, waiting := o.describeParts(func(p *componentState) bool { return !p.upToDate })
	switch {
	case o.permanent:
		if !o.serves {
			set(&available, metav1.ConditionFalse, o.reason, o.problem)
		}
		set(&degraded, metav1.ConditionTrue, o.reason, o.problem)
		set(&progressing, metav1.ConditionFalse, classruntime.ReasonFailed, o.problem)
	case o.problem != "":
		set(&progressing, metav1.ConditionTrue, o.reason, o.problem)
	case failed != "":
		set(&degraded, metav1.ConditionTrue, failedReason, failed)
		set(&progressing, metav1.ConditionFalse, classruntime.ReasonFailed, failed)
	case comingReason == classruntime.ReasonQueued:
		set(&progressing, metav1.ConditionTrue, comingReason, coming)
	case coming != "" || waiting != "":
		set(&progressing, metav1.ConditionTrue, classruntime.ReasonProgressing, "Waiting for readiness: "+waiting)
	}
	return [3]metav1.Condition{available, progressing, degraded}
}

// validReason converts text to a valid reason of a condition, which consists of letters, digits and
// _, and starts with a letter.
func validReason(text string) string {
	word := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '_' {
			return r
		}
		return -1
	}, text)
	if word == "" || word[0] >= '0' && word[0] <= '9' || word[0] == '_' {
		return classruntime.ReasonNotReady
	}
	return word
}

// maxMessage is the maximum length of messages in the status. A condition allows 32768 characters.
const maxMessage = 4096

// localAddress matches the local address in an error of a connection. Its port differs each time,
// and a status that always changes would be written, and reconciled again, without end.
var localAddress = regexp.MustCompile(`\b(tcp|udp) \S+:\d+->`)

// updateStatus writes the status if it has changed. It keeps the fields of other writers.
func (p *reconciliation) updateStatus(ctx context.Context, o outcome) error {
	before := &p.cr.Status
	after := before.DeepCopy()
	generation := p.cr.Generation
	for _, c := range o.conditions() {
		c.ObservedGeneration = generation
		c.Message = statusMessage(c.Message)
		meta.SetStatusCondition(&after.Conditions, c)
	}
	after.Phase, after.Message = o.phase(after.Conditions), p.summary(after.Conditions, o.notes())
	if progressing := meta.FindStatusCondition(after.Conditions, classruntime.Progressing); progressing.Status == metav1.ConditionFalse {
		after.ObservedGeneration = generation
	}
	if p.unit != nil {
		p.setTelemetryCondition(after)
		p.setReplicatedCondition(after)
		after.Copies = p.copyStatus()
		after.Functions = p.functionStatus(o.functions, before.Functions)
		after.ResourceRefs = p.childRefs()
		if o.grid != nil && o.grid.upToDate {
			after.GridImage = p.r.settings.ODGMImage
		}
		after.Routers = nil
		for _, r := range p.observed.Routers {
			after.Routers = append(after.Routers, classruntime.RouterEndpoint{Service: r.Service, Port: r.Port})
		}
	}
	if equality.Semantic.DeepEqual(before, after) {
		return nil
	}
	after.LastUpdated = p.r.now().UTC().Format(time.RFC3339)
	if err := p.r.writeStatus(ctx, p.cr, after); err != nil {
		return err
	}
	p.recordConditionEvents(before.Conditions, after.Conditions)
	return nil
}

// statusMessage returns a message in the form for the status: without what changes each time, and
// not too long.
func statusMessage(text string) string {
	text = localAddress.ReplaceAllString(text, "$1 ")
	if len(text) <= maxMessage {
		return text
	}
	return strings.ToValidUTF8(text[:maxMessage], "") + " …"
}

// summary returns the most important message of the conditions, followed by notes and warnings.
func (p *reconciliation) summary(conditions []metav1.Condition, notes []string) string {
	message := meta.FindStatusCondition(conditions, classruntime.Available).Message
	for _, kind := range []string{classruntime.Degraded, classruntime.Progressing} {
		if c := meta.FindStatusCondition(conditions, kind); c.Status == metav1.ConditionTrue {
			message = c.Message
			if kind == classruntime.Degraded && meta.IsStatusConditionTrue(conditions, classruntime.Available) {
				message += "; the previous version continues to serve"
			}
			break
		}
	}
	if p.unit != nil {
		notes = append(notes, p.unit.Warnings...)
	}
	if len(notes) > 0 {
		message += ". Note: " + strings.Join(notes, "; ")
	}
	return statusMessage(message)
}

// recordConditionEvents records Events for conditions that have changed.
func (p *reconciliation) recordConditionEvents(before, after []metav1.Condition) {
	for _, kind := range []string{classruntime.Available, classruntime.Degraded} {
		old, now := meta.FindStatusCondition(before, kind), meta.FindStatusCondition(after, kind)
		changed := old == nil || old.Status != now.Status || old.Reason != now.Reason
		switch bad := (kind == classruntime.Available) != (now.Status == metav1.ConditionTrue); {
		case !changed:
		case kind == classruntime.Available && !bad:
			p.recordEvent(corev1.EventTypeNormal, "Available", now.Message)
		case kind == classruntime.Available && old != nil && old.Status == metav1.ConditionTrue && now.Reason != classruntime.ReasonDeleting:
			p.recordEvent(corev1.EventTypeWarning, "Unavailable", now.Message)
		case kind == classruntime.Degraded && now.Status == metav1.ConditionTrue:
			p.recordEvent(corev1.EventTypeWarning, now.Reason, now.Message)
		}
	}
	if p.unit != nil && len(p.unit.Warnings) > 0 && (before == nil || p.cr.Status.ObservedGeneration != p.cr.Generation) {
		p.recordEvent(corev1.EventTypeWarning, "NoEffect", strings.Join(p.unit.Warnings, "; "))
	}
}

// setTelemetryCondition sets the condition that reports whether the functions and the data grid
// export telemetry.
func (p *reconciliation) setTelemetryCondition(s *classruntime.Status) {
	c := metav1.Condition{Type: classruntime.TelemetryConfigured, Status: metav1.ConditionFalse, Reason: "TelemetryDisabled",
		ObservedGeneration: p.cr.Generation}
	if p.unit.Telemetry() {
		c.Status, c.Reason = metav1.ConditionTrue, "TelemetryEnabled"
	}
	meta.SetStatusCondition(&s.Conditions, c)
}

// functionStatus returns the status of each function. If the pass has no result for them, it
// returns the previous status.
func (p *reconciliation) functionStatus(parts []componentState, before []classruntime.FunctionStatus) []classruntime.FunctionStatus {
	if parts == nil && len(p.unit.Functions) > 0 {
		return before
	}
	all := make([]classruntime.FunctionStatus, len(parts))
	for i, one := range parts {
		f := &p.unit.Functions[i]
		s := classruntime.FunctionStatus{
			FunctionKey: f.Key, Service: f.Name, Port: 80, PredictedURL: f.URL, Template: string(p.unit.Template), Ready: &one.upToDate, Reason: &one.reason,
		}
		if message := statusMessage(one.message); message != "" {
			s.Message = &message
		}
		if one.serves && f.Name != "" {
			s.ObservedURL = &f.URL
		}
		p.setReplicaStatus(f, &s)
		had := new(int32) // a new function has had no pod
		if i := slices.IndexFunc(before, func(b classruntime.FunctionStatus) bool { return b.FunctionKey == s.FunctionKey }); i >= 0 {
			had, s.ColdStarts = before[i].Replicas, before[i].ColdStarts
		}
		if had != nil && *had == 0 && s.Replicas != nil && *s.Replicas > 0 {
			s.ColdStarts++
		}
		s.LastTransitionTime = p.transitionTime(&s, before)
		all[i] = s
	}
	return all
}

// transitionTime returns the time at which a function entered its current state.
func (p *reconciliation) transitionTime(s *classruntime.FunctionStatus, before []classruntime.FunctionStatus) *string {
	for _, b := range before {
		if b.FunctionKey == s.FunctionKey && b.Ready != nil && *b.Ready == *s.Ready && b.LastTransitionTime != nil {
			return b.LastTransitionTime
		}
	}
	now := p.r.now().UTC().Format(time.RFC3339)
	return &now
}

// childRefs returns references to the existing children.
func (p *reconciliation) childRefs() []classruntime.ResourceRef {
	var all []classruntime.ResourceRef
	for at := range p.existing {
		kind := at.group.Kind
		if at.group.Group == "serving.knative.dev" {
			kind = "KnativeService"
		}
		all = append(all, classruntime.ResourceRef{Kind: kind, Name: at.name})
	}
	slices.SortFunc(all, func(a, b classruntime.ResourceRef) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// ownConditions lists the conditions that this controller writes.
var ownConditions = []string{
	classruntime.Available, classruntime.Progressing, classruntime.Degraded, classruntime.TelemetryConfigured, classruntime.Replicated,
}

// writeStatus applies this controller's part of a status. Recommendations and their conditions
// belong to other writers. It returns a conflict if cr is not the newest version, as the cache can
// lack this controller's last write: the same change would be written, and reported, twice.
func (r *reconciler) writeStatus(ctx context.Context, cr *classruntime.ClassRuntime, s *classruntime.Status) error {
	mine := *s
	mine.NfrRecommendations, mine.NfrObservedAt, mine.LastAppliedRecommendations, mine.LastAppliedAt = nil, "", nil, ""
	mine.Conditions = slices.DeleteFunc(slices.Clone(mine.Conditions), func(c metav1.Condition) bool { return !slices.Contains(ownConditions, c.Type) })
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&mine)
	if err != nil {
		return err
	}
	o := &unstructured.Unstructured{Object: map[string]any{"status": fields}}
	o.SetGroupVersionKind(classruntime.GroupVersion.WithKind("ClassRuntime"))
	o.SetNamespace(cr.Namespace)
	o.SetName(cr.Name)
	o.SetResourceVersion(cr.ResourceVersion)
	//lint:ignore SA1019 the same request as Apply's
	err = r.client.Status().Patch(ctx, o, client.Apply, client.FieldOwner(classruntime.FieldManager), client.ForceOwnership)
	return client.IgnoreNotFound(err)
}
