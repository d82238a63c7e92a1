package crm

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/crm/render"
)

// A data grid has a pod for each copy of the class. The pods in the list of members form a group,
// of which one leads and serves. DESIGN.md has the order in which pods, list and volumes change.

// membersHashKey is the annotation of a data grid's pod with the hash of the list of members. Like
// packageHashKey, it makes the kubelet update the pod's files immediately.
const membersHashKey = "oaas.io/members-sha256"

// planMembers sets the number of the data grid's members and of its pods: one step from what there
// is towards what the class wants.
func (p *reconciliation) planMembers(ctx context.Context, o *render.Observed) error {
	grid := p.unit.ODGM
	set, _ := p.existing[childRefOf(statefulSetKind, grid.Name)].(*appsv1.StatefulSet)
	if list, _ := p.existing[childRefOf(configMapKind, grid.MembersName())].(*corev1.ConfigMap); list != nil {
		_, o.Members = render.MemberList(list.Data)
		o.List = list.Data
	} else {
		// volumes that have stayed may belong to a group
		claims, err := p.gridClaims(ctx)
		if err != nil {
			return err
		}
		for number := range claims {
			o.Members = max(o.Members, number+1)
		}
	}
	o.Members, o.Revision = max(o.Members, 1), p.r.now().UnixMilli()
	p.group = p.askGroup(ctx, o.Members)
	before := o.Members
	switch {
	case o.Members < grid.Copies && p.readyPods(o.Members, grid.Copies) == grid.Copies-o.Members,
		o.Members > grid.Copies && p.haveLeft(grid.Copies, o.Members):
		o.Members = grid.Copies
		p.recordEvent(corev1.EventTypeNormal, "Copies", fmt.Sprintf("the class goes from %d to %d copies", before, o.Members))
	}
	o.Pods = o.Members
	switch {
	case o.Members >= grid.Copies:
	case set == nil:
		o.Pods = grid.Copies
	case set.Status.ObservedGeneration < set.Generation:
		o.Pods = max(o.Members, *set.Spec.Replicas)
	case set.Status.UpdateRevision == set.Status.CurrentRevision && set.Annotations[render.InstallationKey] == p.unit.Installation(o):
		// Kubernetes would not update the pods with data while additional ones cannot start
		o.Pods = grid.Copies
	}
	return nil
}

// gridPods returns the pods of the data grid by their numbers, except for those that are being
// deleted.
func (p *reconciliation) gridPods() map[int32]*corev1.Pod {
	all := map[int32]*corev1.Pod{}
	pods := podsMatching(p.pods, p.unit.GridSelector())
	for i := range pods {
		if number, ok := numberAfter(pods[i].Name, p.unit.ODGM.Name+"-"); ok {
			all[number] = &pods[i]
		}
	}
	return all
}

// leadingPod returns the pod of the data grid with a name. It may be one that is being deleted: if
// the kubelet of its node has failed, it goes on and can lead.
func (p *reconciliation) leadingPod(name string) *corev1.Pod {
	at := slices.IndexFunc(p.pods, func(pod corev1.Pod) bool { return pod.Name == name })
	if _, ok := numberAfter(name, p.unit.ODGM.Name+"-"); at < 0 || !ok {
		return nil
	}
	return &p.pods[at]
}

// gridClaims returns the volume claims of the data grid by the numbers of their pods, except for
// those that are being deleted.
func (p *reconciliation) gridClaims(ctx context.Context) (map[int32]*corev1.PersistentVolumeClaim, error) {
	var list corev1.PersistentVolumeClaimList
	err := p.r.cache.List(ctx, &list, client.InNamespace(p.cr.Namespace), client.MatchingLabels{classruntime.OwnerKey: p.cr.Name})
	all := map[int32]*corev1.PersistentVolumeClaim{}
	for i := range list.Items {
		if number, ok := numberAfter(list.Items[i].Name, strings.TrimSuffix(p.unit.ODGM.ClaimName(0), "0")); ok && list.Items[i].DeletionTimestamp == nil {
			all[number] = &list.Items[i]
		}
	}
	return all, err
}

// numberAfter returns the number that follows a prefix.
func numberAfter(name, prefix string) (int32, bool) {
	rest, ok := strings.CutPrefix(name, prefix)
	number, err := strconv.ParseInt(rest, 10, 32)
	return int32(number), ok && err == nil && number >= 0
}

// readyPods returns how many pods are ready whose numbers are in a range.
func (p *reconciliation) readyPods(from, to int32) (ready int32) {
	pods := p.gridPods()
	for i := from; i < to; i++ {
		if pod := pods[i]; pod != nil && podReady(*pod) {
			ready++
		}
	}
	return ready
}

// group is what the member that leads reports.
type group struct {
	leader *corev1.Pod
	roles  map[string]string // by the names of the pods
	list   string            // of members, as in member.Wanted
}

// askGroup returns the group of the data grid, or nil if no member leads or there is only one.
func (p *reconciliation) askGroup(ctx context.Context, members int32) *group {
	pods := p.gridPods()
	ask := func(pod *corev1.Pod) (leader string, g *group) {
		answer, err := p.r.grids.members(ctx, pod)
		if err != nil {
			return "", nil
		}
		g = &group{leader: pod, roles: map[string]string{}}
		for _, m := range answer {
			if g.roles[m.Name] = m.Role; m.Name == pod.Name {
				leader, g.list = m.Leader, m.Wanted
			}
		}
		return leader, g
	}
	for i := range members {
		pod := pods[i]
		if members == 1 || pod == nil || !podReady(*pod) {
			continue
		}
		leader, g := ask(pod)
		if leads := p.leadingPod(leader); leads != nil && leader != pod.Name {
			pod = leads
			leader, g = ask(pod)
		}
		if leader == pod.Name && g.roles[leader] != "" { // else it is losing the lead, and knows no roles
			return g
		}
	}
	return nil
}

// haveLeft reports whether the group has let all members in a range go. The one that leads has to
// know that they are to leave, as it would add them otherwise.
func (p *reconciliation) haveLeft(from, to int32) bool {
	for i := from; i < to; i++ {
		if p.group == nil {
			return false
		}
		name := p.unit.ODGM.PodName(i)
		if !strings.Contains(","+p.group.list, ",-"+name+"=") || p.group.roles[name] != "" {
			return false
		}
	}
	return true
}

// deleteSpareVolumes deletes the volumes of pods that have left the data grid. Their copies would
// be outdated if the class grew again.
func (p *reconciliation) deleteSpareVolumes(ctx context.Context, set *appsv1.StatefulSet) error {
	keep := max(p.observed.Members, p.observed.Pods, p.unit.ODGM.Copies)
	if set == nil || *set.Spec.Replicas > keep {
		return nil
	}
	claims, err := p.gridClaims(ctx)
	if err != nil {
		return err
	}
	var spare []client.Object
	for _, number := range slices.Sorted(maps.Keys(claims)) {
		name := p.unit.ODGM.PodName(number)
		if number >= keep && !slices.ContainsFunc(p.pods, func(pod corev1.Pod) bool { return pod.Name == name }) {
			spare = append(spare, claims[number])
		}
	}
	return p.r.deleteObjects(ctx, spare...)
}

// notifyMembers makes the kubelets update the list of members in the pods.
func (p *reconciliation) notifyMembers(ctx context.Context) error {
	list, _ := p.existing[childRefOf(configMapKind, p.unit.ODGM.MembersName())].(*corev1.ConfigMap)
	if list == nil {
		return nil
	}
	text, members := render.MemberList(list.Data)
	for _, pod := range p.gridPods() {
		if members > 1 || pod.Annotations[membersHashKey] != "" {
			if err := p.annotateGridPod(ctx, pod, membersHashKey, hashOf(text)); client.IgnoreNotFound(err) != nil {
				return err
			}
		}
	}
	return nil
}

// withMemberState returns the state of the data grid, taking its copies into account, and
// determines the condition Replicated. A copy that something keeps from being complete does not
// keep the class from settling, as the others serve.
func (p *reconciliation) withMemberState(grid componentState) componentState {
	wanted, members := p.unit.ODGM.Copies, p.observed.Members
	if wanted == 1 && members == 1 {
		return grid
	}
	complete := int32(0)
	for i := range wanted {
		if p.group != nil && p.group.roles[p.unit.ODGM.PodName(i)] == "voter" {
			complete++
		}
	}
	p.copies = &metav1.Condition{Type: classruntime.Replicated, Status: metav1.ConditionFalse}
	set := func(reason, format string, args ...any) {
		p.copies.Reason, p.copies.Message = reason, fmt.Sprintf(format, args...)
	}
	why := p.memberProblem(max(wanted, members))
	changing := true
	switch ready := p.readyPods(0, wanted); {
	case members > wanted:
		set(classruntime.ReasonProgressing, "%d copies are to be removed, when the other %d are complete", members-wanted, wanted)
	case members < wanted:
		set(classruntime.ReasonProgressing, "%d of %d copies; the others follow when all their pods are ready", members, wanted)
	case complete < wanted:
		set(classruntime.ReasonProgressing, "%d of %d copies are complete", complete, wanted)
	case ready < wanted:
		changing = false
		set(classruntime.ReasonNotReady, "%d of %d copies are ready", ready, wanted)
	default:
		changing = false
		if node, has := p.neededNode(); node != "" {
			set(classruntime.ReasonNodeNeeded, "without node %s, which has %d of %d copies, the class stops", node, has, wanted)
		} else {
			p.copies.Status = metav1.ConditionTrue
			set(classruntime.ReasonReady, "%d copies; the class goes on without any one of their nodes", wanted)
		}
	}
	if why != "" && p.copies.Status == metav1.ConditionFalse {
		p.copies.Message += ": " + why
	}
	if changing && p.requeueAfter == 0 {
		p.requeueAfter = turnRequeue // no notification reports a change of the group
	}
	switch {
	case !grid.upToDate || p.copies.Status == metav1.ConditionTrue:
	case changing && why == "":
		grid = p.requeueForGrid(grid, p.copies.Message)
	default:
		grid.note = p.copies.Message
	}
	return grid
}

// memberProblem returns what keeps a pod of the data grid from being a complete copy, or "".
func (p *reconciliation) memberProblem(pods int32) string {
	if why := p.lostNode(); why != "" {
		return why
	}
	var some []corev1.Pod
	for number, pod := range p.gridPods() {
		if number < pods {
			some = append(some, *pod)
		}
	}
	if t := newestPodProblem(some); t != nil {
		return t.message
	}
	return ""
}

// neededNode returns a node without which the copies on the others are no majority, and the number
// of its copies, or "".
func (p *reconciliation) neededNode() (name string, copies int32) {
	wanted, on := p.unit.ODGM.Copies, map[string]int32{}
	for number, pod := range p.gridPods() {
		if number < wanted {
			on[pod.Spec.NodeName]++
		}
	}
	for _, node := range slices.Sorted(maps.Keys(on)) {
		if 2*(wanted-on[node]) <= wanted && on[node] > copies {
			name, copies = node, on[node]
		}
	}
	return name, copies
}

// setReplicatedCondition sets the condition that reports the copies of a class with several of
// them.
func (p *reconciliation) setReplicatedCondition(s *classruntime.Status) {
	switch {
	case p.copies != nil:
		p.copies.ObservedGeneration, p.copies.Message = p.cr.Generation, statusMessage(p.copies.Message)
		meta.SetStatusCondition(&s.Conditions, *p.copies)
	case p.unit.ODGM == nil || p.unit.ODGM.Copies == 1 && p.observed.Members == 1:
		meta.RemoveStatusCondition(&s.Conditions, classruntime.Replicated)
	}
}

// copyStatus returns the state of each copy that the class has or wants.
func (p *reconciliation) copyStatus() []classruntime.CopyStatus {
	if p.unit.ODGM == nil {
		return nil
	}
	pods, members := p.gridPods(), p.observed.Members
	all := make([]classruntime.CopyStatus, max(p.unit.ODGM.Copies, members))
	for i := range int32(len(all)) {
		c := classruntime.CopyStatus{Name: p.unit.ODGM.PodName(i), State: classruntime.CopyReady}
		switch pod := pods[i]; {
		case pod == nil:
			c.State = classruntime.CopyMissing
		case !podReady(*pod):
			c.State = classruntime.CopyNotReady
		case i >= members, p.group != nil && p.group.roles[c.Name] != "voter":
			c.State = classruntime.CopyJoining
		}
		c.Leads = p.group != nil && p.group.leader.Name == c.Name || members == 1 && c.State == classruntime.CopyReady
		all[i] = c
	}
	return all
}
