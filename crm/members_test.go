package crm

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hpcclab/oaas-go/api/classruntime"
	"github.com/hpcclab/oaas-go/crm/render"
)

// leads sets what the members of the data grid of shop report: the first one leads, and the roles
// are those of all of them.
func (g *gridServer) leads(roles ...string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.group = nil
	for i, role := range roles {
		g.group = append(g.group, member{Name: fmt.Sprintf("shop-odgm-%d", i), Leader: "shop-odgm-0", Role: role, Wanted: g.list})
	}
}

// follows sets the list of members that the data grid of shop has read, as in waitPods.
func (g *gridServer) follows(members ...string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var list []string
	for _, name := range members {
		number, leaving := strings.CutPrefix(name, "-")
		name = "shop-odgm-" + number + "=shop-odgm-" + number + ".shop-odgm:17448"
		if leaving {
			name = "-" + name
		}
		list = append(list, name)
	}
	g.list = strings.Join(list, ",")
}

// copies sets the number of copies that the class shop wants, which the data grid also reads.
func (r *rig) copies(count int) {
	r.t.Helper()
	change(r, &classruntime.ClassRuntime{}, "shop", func(cr *classruntime.ClassRuntime) { cr.Spec.Deployment = withCopies(count) })
	r.until("the package to have the number", func() error {
		if doc := r.servePackage("shop-odgm"); !strings.Contains(doc, fmt.Sprintf(`"replica_count": %d`, count)) {
			return errors.New(doc)
		}
		return nil
	})
}

func withCopies(count int) *runtime.RawExtension {
	return &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"key":"d","package_name":"shop","class_key":"Cart","odgm":{"replica_count":%d}}`, count)}
}

// startPod acts as the controller of StatefulSets and the kubelet for a pod of shop and its volume.
// A pod without a node cannot be scheduled.
func (r *rig) startPod(number int, node string) {
	r.t.Helper()
	set, name := &appsv1.StatefulSet{}, fmt.Sprintf("shop-odgm-%d", number)
	r.waitExists(set, "shop-odgm")
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: name, Labels: set.Spec.Template.Labels}, Spec: set.Spec.Template.Spec}
	pod.Spec.NodeName = node
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "data"})
	r.must(r.user.Create(r.ctx, pod))
	r.claim(number)
	r.podStatus(name, func(s *corev1.PodStatus) {
		if node == "" {
			s.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: "Unschedulable", Message: "Insufficient cpu"}}
			return
		}
		s.Phase, s.PodIP = corev1.PodRunning, "127.0.0.1"
		s.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	})
}

// claim creates the volume claim of a pod of shop, unless it exists.
func (r *rig) claim(number int) {
	r.t.Helper()
	err := r.user.Create(r.ctx, &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: fmt.Sprintf("data-shop-odgm-%d", number), Labels: map[string]string{classruntime.OwnerKey: "shop"}},
		Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}},
		},
	})
	if !apierrors.IsAlreadyExists(err) {
		r.must(err)
	}
}

func (r *rig) endPod(number int) {
	r.t.Helper()
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: fmt.Sprintf("shop-odgm-%d", number)}}
	r.must(r.user.Delete(r.ctx, pod, client.GracePeriodSeconds(0)))
	r.waitDeleted(pod, pod.Name)
}

// runsAll reports, as the controller of StatefulSets, that all pods run what they should.
func (r *rig) runsAll(ready int) {
	r.t.Helper()
	status(r, &appsv1.StatefulSet{}, "shop-odgm", func(s *appsv1.StatefulSet) {
		s.Status = appsv1.StatefulSetStatus{ObservedGeneration: s.Generation, Replicas: *s.Spec.Replicas, ReadyReplicas: int32(ready), AvailableReplicas: int32(ready),
			UpdatedReplicas: *s.Spec.Replicas, CurrentRevision: "1", UpdateRevision: "1"}
	})
}

// waitPods waits until the StatefulSet has a number of pods, and the list of members the given
// names, of which those that leave begin with "-".
func (r *rig) waitPods(pods int32, members ...string) {
	r.t.Helper()
	r.until(fmt.Sprintf("%d pods, and the members %q", pods, members), func() error {
		set, list := &appsv1.StatefulSet{}, &corev1.ConfigMap{}
		if err := errors.Join(r.get(set, "shop-odgm"), r.get(list, "shop-odgm-members")); err != nil {
			return err
		}
		var got []string
		for line := range strings.Lines(list.Data["members"]) {
			name, _, _ := strings.Cut(line, "=")
			got = append(got, strings.Replace(name, "shop-odgm-", "", 1))
		}
		if *set.Spec.Replicas != pods || strings.Join(got, " ") != strings.Join(members, " ") {
			return fmt.Errorf("%d pods, members %q", *set.Spec.Replicas, got)
		}
		return nil
	})
}

// createCopies creates the class shop, which consists of its data grid, with a number of copies.
func (r *rig) createCopies(count int) {
	r.t.Helper()
	cr := runtimeOf("shop", remote)
	cr.Spec.Deployment = withCopies(count)
	r.create(cr)
	r.waitExists(&appsv1.StatefulSet{}, "shop-odgm")
}

const (
	yes = metav1.ConditionTrue
	no  = metav1.ConditionFalse
)

// TestCopies lets a class grow from one copy to three and shrink to one, and checks the order of
// the steps: pods become members when all of them are ready, and go when the group has let them go.
func TestCopies(t *testing.T) {
	r := newRig(t, nil)
	r.createCopies(1)
	r.startPod(0, "a")
	r.runsAll(1)
	r.servePackage("shop-odgm")
	r.waitCondition("shop", classruntime.Progressing, no, classruntime.ReasonSettled)
	r.waitPods(1, "0")

	r.copies(3)
	r.waitPods(3, "0")
	r.startPod(1, "b")
	r.startPod(2, "")
	r.runsAll(2)
	r.waitCondition("shop", classruntime.Replicated, no, classruntime.ReasonProgressing, "1 of 3 copies", "shop-odgm-2 has no node: Insufficient cpu")
	cr := r.waitCondition("shop", classruntime.Progressing, no, classruntime.ReasonSettled, "1 of 3 copies")
	if !meta.IsStatusConditionTrue(cr.Status.Conditions, classruntime.Available) {
		t.Errorf("a class that cannot grow does not serve: %s", text(cr.Status))
	}
	r.waitPods(3, "0")

	r.endPod(2)
	r.startPod(2, "b")
	r.runsAll(3)
	r.waitPods(3, "0", "1", "2")
	r.grid.leads("voter", "learner", "")
	r.waitCondition("shop", classruntime.Progressing, yes, classruntime.ReasonProgressing, "1 of 3 copies are complete")
	r.grid.leads("voter", "voter", "voter")
	r.waitCondition("shop", classruntime.Replicated, no, classruntime.ReasonNodeNeeded, "without node b, which has 2 of 3 copies")
	r.waitCondition("shop", classruntime.Progressing, no, classruntime.ReasonSettled)
	r.endPod(2)
	r.waitCondition("shop", classruntime.Replicated, no, classruntime.ReasonNotReady, "2 of 3 copies are ready")
	r.startPod(2, "c")
	r.waitCondition("shop", classruntime.Replicated, yes, classruntime.ReasonReady)
	r.must(r.get(cr, "shop"))
	if got := fmt.Sprint(cr.Status.Copies); got != "[{shop-odgm-0 Ready true} {shop-odgm-1 Ready false} {shop-odgm-2 Ready false}]" {
		t.Errorf("the copies are %s", got)
	}

	r.copies(1)
	r.waitPods(3, "0", "-1", "-2")
	r.grid.leads("voter", "", "voter")
	r.waitCondition("shop", classruntime.Replicated, no, classruntime.ReasonProgressing, "2 copies are to be removed")
	r.waitPods(3, "0", "-1", "-2")
	r.grid.follows("0", "-1", "-2")
	r.grid.leads("", "", "") // the first one is losing the lead, and knows no roles
	r.askedAgain()
	r.waitPods(3, "0", "-1", "-2")
	r.grid.leads("voter", "", "")
	r.waitPods(1, "0")
	r.endPod(1)
	r.endPod(2)
	r.runsAll(1)
	for number, kept := range []bool{true, false, false} {
		r.until(fmt.Sprintf("volume %d to be kept: %v", number, kept), func() error {
			c := &corev1.PersistentVolumeClaim{}
			// no controller removes the finalizer that protects it
			if err := r.get(c, fmt.Sprintf("data-shop-odgm-%d", number)); err != nil && !apierrors.IsNotFound(err) || (err == nil && c.DeletionTimestamp == nil) != kept {
				return fmt.Errorf("%v, %v", c.DeletionTimestamp, err)
			}
			return nil
		})
	}
	r.until("the condition to be gone", func() error {
		if r.must(r.get(cr, "shop")); meta.FindStatusCondition(cr.Status.Conditions, classruntime.Replicated) != nil {
			return errNotYet
		}
		return nil
	})
}

// askedAgain waits until the controller has seen twice what the data grid reports.
func (r *rig) askedAgain() {
	r.t.Helper()
	before := r.grid.requests()
	r.until("the data grid to be asked", func() error {
		if r.grid.requests() < before+4 {
			return errNotYet
		}
		return nil
	})
}

// TestCopiesAreCancelled wants one copy again while the group is about to add the others: they stay
// until the member that leads knows that it must not.
func TestCopiesAreCancelled(t *testing.T) {
	r := newRig(t, nil)
	r.createCopies(3)
	for number, node := range []string{"a", "b", "c"} {
		r.startPod(number, node)
	}
	r.runsAll(3)
	r.waitPods(3, "0", "1", "2")
	r.grid.follows("0", "1", "2")
	r.grid.leads("voter", "", "")
	r.copies(1)
	r.waitPods(3, "0", "-1", "-2")
	r.askedAgain()
	r.waitPods(3, "0", "-1", "-2")
	r.grid.follows("0", "-1", "-2")
	r.grid.leads("voter", "", "")
	r.waitPods(1, "0")
}

// TestCopiesOfVolumesThatStayed creates a class with one copy whose volumes belong to a group of
// three: without the others, the first member could not go on.
func TestCopiesOfVolumesThatStayed(t *testing.T) {
	r := newUser(t, "")
	for number := range 3 {
		r.claim(number)
	}
	r.start(nil)
	r.createCopies(1)
	r.waitPods(3, "0", "-1", "-2")
}

// TestUpgradeOfAClassThatCannotGrow upgrades a class whose additional pods have no node: its only
// member is updated, and the others are tried again after that.
func TestUpgradeOfAClassThatCannotGrow(t *testing.T) {
	r := newUser(t, "")
	stop := r.start(nil)
	r.createCopies(20)
	r.waitPods(9, "0")
	r.untilEvent("NoEffect")
	r.startPod(0, "a")
	r.startPod(1, "")
	r.runsAll(1)
	r.waitCondition("shop", classruntime.Available, yes, classruntime.ReasonReady)
	stop()
	r.start(func(s *Settings) { s.ODGMImage = "odgm:next" })
	r.waitPods(1, "0")
	set := &appsv1.StatefulSet{}
	if r.must(r.get(set, "shop-odgm")); set.Spec.Template.Spec.Containers[0].Image != "odgm:next" {
		t.Errorf("the pods are gone, but the image is %s", set.Spec.Template.Spec.Containers[0].Image)
	}
	status(r, set, "shop-odgm", func(s *appsv1.StatefulSet) {
		s.Status.ObservedGeneration, s.Status.UpdateRevision = s.Generation, "2"
	})
	r.waitCondition("shop", classruntime.Progressing, yes, classruntime.ReasonProgressing)
	r.waitPods(1, "0")
	r.runsAll(1)
	r.waitPods(9, "0")
}

// TestCopiesWithoutAKubelet has the kubelet of the leader's node fail. Kubernetes deletes the pod
// then, but nobody ends it, so that it still leads: the copies can change nevertheless. The list of
// members has a greater number after each change, and only then, as the pods tell the newest one to
// each other.
func TestCopiesWithoutAKubelet(t *testing.T) {
	r := newRig(t, nil)
	r.createCopies(3)
	for number, node := range []string{"a", "b", "c"} {
		r.startPod(number, node)
	}
	r.runsAll(3)
	r.waitPods(3, "0", "1", "2")
	revision := func() (n int64) {
		list := &corev1.ConfigMap{}
		r.must(r.get(list, "shop-odgm-members"))
		n, err := strconv.ParseInt(list.Data["members.revision"], 10, 64)
		r.must(err)
		return n
	}
	first := revision()
	r.grid.follows("0", "1", "2")
	r.grid.leads("voter", "voter", "voter")
	r.waitCondition("shop", classruntime.Replicated, yes, classruntime.ReasonReady)
	if revision() != first {
		t.Errorf("the number of the list is %d after %d, although it has not changed", revision(), first)
	}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: r.ns, Name: "shop-odgm-0"}}
	r.must(r.user.Delete(r.ctx, pod))
	r.copies(1)
	r.waitPods(3, "0", "-1", "-2")
	if revision() <= first {
		t.Errorf("the number of the changed list is %d after %d", revision(), first)
	}
	r.grid.follows("0", "-1", "-2")
	r.grid.leads("voter", "", "")
	r.waitPods(1, "0")
}

// TestCopyStatus checks which copies the status names, and which of them leads.
func TestCopyStatus(t *testing.T) {
	second := &group{
		leader: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "g-1"}}, roles: map[string]string{"g-0": "voter", "g-1": "voter", "g-2": "learner"},
	}
	const up, down = corev1.ConditionTrue, corev1.ConditionFalse
	for _, c := range []struct {
		wanted, members int32
		ready           []corev1.ConditionStatus
		group           *group
		want            string
	}{
		{1, 1, []corev1.ConditionStatus{up}, nil, "[{g-0 Ready true}]"},
		{1, 1, nil, nil, "[{g-0 Missing false}]"},
		{3, 1, []corev1.ConditionStatus{up, up}, nil, "[{g-0 Ready true} {g-1 Joining false} {g-2 Missing false}]"},
		{3, 3, []corev1.ConditionStatus{down, up, up}, second, "[{g-0 NotReady false} {g-1 Ready true} {g-2 Joining false}]"},
		{1, 3, []corev1.ConditionStatus{up}, nil, "[{g-0 Ready false} {g-1 Missing false} {g-2 Missing false}]"},
	} {
		unit := &render.Unit{ODGM: &render.ODGM{Name: "g", Copies: c.wanted}}
		p := &reconciliation{unit: unit, observed: render.Observed{Members: c.members}, group: c.group}
		for i, ready := range c.ready {
			p.pods = append(p.pods, corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("g-%d", i), Labels: unit.GridSelector()},
				Status:     corev1.PodStatus{Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: ready}}},
			})
		}
		if got := fmt.Sprint(p.copyStatus()); got != c.want {
			t.Errorf("%d of %d copies: got %s, want %s", c.members, c.wanted, got, c.want)
		}
	}
}
