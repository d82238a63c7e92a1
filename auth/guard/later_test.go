package guard

import (
	"fmt"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/stream"
)

// claimed lets everybody claim a lamp without an owner, which is then for the owner alone.
func claimed(c *odgm.Class) {
	const free = "object.entries.owner == null"
	c.History, c.Changes.Values = odgm.History{Age: time.Hour}, true
	c.Rights = &opackage.Access{Read: isOwner, Write: isOwner + " || " + free, Call: isOwner, Methods: map[string]string{"claim": free}}
	claim := c.Methods["blink"]
	claim.Name = "claim"
	c.Methods["claim"] = claim
}

func (w *world) remove(id string) {
	w.t.Helper()
	if _, err := w.inner.Delete(w.t.Context(), at("iot.lamp", id), object.Expect{}, odgm.WriteOptions{}); err != nil {
		w.t.Fatal(err)
	}
}

// result returns an asynchronous call when it has ended.
func (w *world) result(who string, inv *record.Invocation) (*record.Invocation, error) {
	return w.Invocation(w.as(who), "iot.lamp", odgm.AnyPartition, inv.GetId(), true)
}

// Of calls that are all allowed when they arrive, only those run that are still allowed in their
// turn.
func TestCallsAreJudgedInTheirTurn(t *testing.T) {
	w := newWorld(t, claimed)
	lamp := at("iot.lamp", "l1")
	release := w.holdClaims()
	var calls []*record.Invocation
	for _, who := range []string{"alice", "bob"} {
		inv, err := w.InvokeAsync(w.as(who), call.Call{Method: "claim"}, lamp)
		if err != nil {
			t.Fatal(err)
		}
		calls = append(calls, inv)
	}
	release()
	for i, want := range []struct{ who, failure string }{{"alice", ""}, {"bob", string(fault.Forbidden)}} {
		// Both have their results, although neither may call the method any longer.
		if inv, err := w.result(want.who, calls[i]); err != nil || inv.GetOutcome().GetFailure().GetCode() != want.failure {
			t.Errorf("the call of %s ends as %v, %v; want %q", want.who, inv, err, want.failure)
		}
	}
	if e, _, err := w.inner.Entry(t.Context(), lamp, "owner"); err != nil || string(e.Data) != "alice" {
		t.Errorf("the owner is %q, %v", e.Data, err)
	}

	for round := range 20 {
		lamp, outcomes := at("iot.lamp", fmt.Sprint("race", round)), make(chan error)
		for _, who := range []string{"alice", "bob"} {
			ctx := w.as(who)
			go func() {
				_, err := w.Invoke(ctx, call.Call{Method: "claim"}, lamp)
				outcomes <- err
			}()
		}
		if a, b := <-outcomes, <-outcomes; fault.CodeOf(a)+fault.CodeOf(b) != fault.Forbidden {
			t.Fatalf("two claims at once end as %v and %v, want one refusal", a, b)
		}
	}
}

// Whoever could make the same call does not get that of another client.
func TestCallsOfOthersOnFreeObjects(t *testing.T) {
	w := newWorld(t, claimed)
	inv, err := w.InvokeAsync(w.as("alice"), call.Call{Method: "claim", Delay: time.Hour}, at("iot.lamp", "l1"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Invocation(w.as("bob"), "iot.lamp", odgm.AnyPartition, inv.GetId(), false); fault.CodeOf(err) != fault.Forbidden {
		t.Errorf("bob reads the call: %v", err)
	}
	for _, c := range []struct {
		who  string
		want fault.Code
	}{{"bob", fault.Forbidden}, {"alice", ""}} {
		if _, err := w.Cancel(w.as(c.who), "iot.lamp", odgm.AnyPartition, inv.GetId()); fault.CodeOf(err) != c.want {
			t.Errorf("%s cancels the call: %v, want %q", c.who, err, c.want)
		}
	}
}

// The owner of an object learns nothing of a deleted one with the same id.
func TestReusedID(t *testing.T) {
	w := newWorld(t, claimed)
	lamp, bob, first := at("iot.lamp", "l1"), w.as("bob"), object.Moment{Version: new(uint64(1))}
	w.put("l1", "owner", "alice", "watts", "99", "diary", "secret")
	earlier, err := w.InvokeAsync(w.as("alice"), call.Call{Method: "blink", Payload: []byte("secret")}, lamp)
	if err == nil {
		_, err = w.result("alice", earlier)
	}
	if err == nil {
		_, err = w.InvokeAsync(w.as("alice"), call.Call{Method: "blink", Payload: []byte("secret"), Delay: time.Hour}, lamp)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.remove("l1")
	if _, err := w.Revert(bob, lamp, first, object.Selector{Keys: []string{"diary"}}, object.Expect{}, odgm.WriteOptions{}); fault.CodeOf(err) != fault.Forbidden {
		t.Errorf("bob brings the deleted object back: %v", err)
	}
	w.put("l1", "owner", "bob", "watts", "1")
	w.put("l1", "watts", "2")

	if o, _, err := w.Past(bob, lamp, first, object.Everything); fault.CodeOf(err) != fault.NoObject {
		t.Errorf("bob reads version 1: %v, %v", o, err)
	}
	if o, _, err := w.Past(bob, lamp, object.Moment{Version: new(uint64(3))}, object.Everything); err != nil || len(o.State) != 2 {
		t.Errorf("bob reads his first version: %v, %v", o, err)
	}
	for who, want := range map[string]int{"bob": 2, "operator": 4} {
		if changes, _, err := w.History(w.as(who), lamp, object.HistoryPage{}); err != nil || len(changes) != want {
			t.Errorf("%s has the history %v, %v; want %d changes", who, changes, err, want)
		}
	}
	series, err := w.Series(bob, lamp, "watts", 0, time.Hour)
	if err != nil || len(series.Points) == 0 || series.Points[0].Max > 2 {
		t.Errorf("bob has the series %v, %v", series, err)
	}
	if _, err := w.Revert(bob, lamp, first, object.Selector{Keys: []string{"diary"}}, object.Expect{}, odgm.WriteOptions{}); fault.CodeOf(err) != fault.Forbidden {
		t.Errorf("bob brings an entry of version 1 back: %v", err)
	}
	if _, err := w.result("bob", earlier); fault.CodeOf(err) != fault.Forbidden {
		t.Errorf("bob has the result of alice: %v", err)
	}
	if calls, _, err := w.PendingCalls(bob, lamp, "", 10); err != nil || len(calls) > 0 {
		t.Errorf("bob has the pending calls %v, %v", calls, err)
	}

	ref, err := w.Resolve(lamp)
	if err != nil {
		t.Fatal(err)
	}
	s, err := w.Subscribe(bob, odgm.StreamFilter{Class: "iot.lamp", Partition: int(ref.Partition)}, stream.Earliest)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := w.inner.Write(t.Context(), odgm.Target{Class: "iot.lamp", Partition: int(ref.Partition), ID: "end"}, change("owner", "bob"), odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	if got, want := next(t, s, "end"), "l1:owner,watts l1:watts"; got != want {
		t.Errorf("bob has the changes %q, want %q", got, want)
	}
}

// A deleted object comes back for its owner, and a rule over the id alone covers all objects that
// have had it.
func TestOwnDeletedObject(t *testing.T) {
	first := object.Moment{Version: new(uint64(1))}
	w := newWorld(t, claimed)
	w.put("l1", "owner", "alice")
	w.remove("l1")
	if _, err := w.Revert(w.as("alice"), at("iot.lamp", "l1"), first, object.Everything, object.Expect{}, odgm.WriteOptions{}); err != nil {
		t.Errorf("alice brings her object back: %v", err)
	}

	w = newWorld(t, claimed, func(c *odgm.Class) { c.Rights.Read = "object.id == caller.subject" })
	w.put("alice", "watts", "1")
	w.remove("alice")
	w.put("alice", "watts", "2")
	if _, _, err := w.Past(w.as("alice"), at("iot.lamp", "alice"), first, object.Everything); err != nil {
		t.Errorf("alice reads version 1: %v", err)
	}
}
