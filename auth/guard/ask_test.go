package guard

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
)

func TestAsk(t *testing.T) {
	w := newHouse(t)
	for _, c := range []struct {
		who  string
		q    Question
		yes  bool
		want string // in the reason and the rule, or the code of the error
	}{
		{"alice", Question{Do: "call", On: "iot.lamp/a1", Method: "blink"}, true, "rule methods.blink of class iot.lamp decides " + isOwner},
		{"alice", Question{Do: "call", On: "iot.lamp/b1", Method: "blink"}, false, "rule methods.blink"},
		{"alice", Question{Do: "call", On: "iot.lamp/none", Method: "blink"}, false, "rule methods.blink"},
		{"alice", Question{Do: "call", On: "iot.lamp/a1", Method: "reset"}, false, "the method is INTERNAL"},
		{"alice", Question{Do: "read", On: "iot.lamp/p1"}, true, "rule read"},
		{"alice", Question{Do: "read", On: "iot.lamp"}, true, "for each object"},
		{"alice", Question{Do: "read", On: "iot.lamp/p1", Entry: "Pin"}, false, "rule entries.pin.read"},
		{"alice", Question{Do: "write", On: "iot.lamp/a1", Entry: "pin"}, false, "rule entries.pin.write of class iot.lamp decides false"},
		{"alice", Question{Do: "read", On: "shop.cart/c"}, false, "oaas auth grant viewer alice --issuer oaas --package shop"},
		{"viewer", Question{Do: "read", On: "shop.cart/c"}, true, "the role viewer for package shop permits it"},
		{"device", Question{Do: "write", On: "iot.lamp/l1", Entry: "pin"}, true, "a device has access to its own object"},
		{"unknown", Question{Do: "read", On: "iot.lamp/a1"}, false, "send a credential"},
		{"operator", Question{Do: "write", On: "iot.lamp/b1", As: "alice"}, false, "rule write"},
		{"operator", Question{Do: "write", On: "iot.lamp/b1", As: "bob"}, true, "rule write"},
		{"operator", Question{Do: "read", On: "iot.lamp/b1", As: "carol"}, false, "NOT_FOUND"},
		{"alice", Question{Do: "read", On: "iot.lamp/b1", As: "bob"}, false, "FORBIDDEN"},
		{"alice", Question{Do: "read", On: "iot.lomp/b1"}, false, "NO_CLASS"},
		{"alice", Question{Do: "call", On: "iot.lamp/a1", Method: "blonk"}, false, "NO_FUNCTION"},
		{"alice", Question{Do: "call", On: "iot.lamp/a1"}, false, "INVALID_ARGUMENT"},
		{"alice", Question{Do: "drop", On: "iot.lamp/a1"}, false, "INVALID_ARGUMENT"},
	} {
		a, err := w.Ask(w.as(c.who), c.q)
		if got := a.Reason + " " + a.Rule + string(fault.CodeOf(err)); a.Allowed != c.yes || !strings.Contains(got, c.want) {
			t.Errorf("%s asks %+v: %+v, %v; want %v, %q", c.who, c.q, a, err, c.yes, c.want)
		}
	}
}

func TestAudit(t *testing.T) {
	w := newHouse(t)
	var events []auth.Event
	grid := New(w.Grid.inner, Options{Authority: w.authority, Audit: func(_ context.Context, e auth.Event) { events = append(events, e) }})
	alice := w.as("alice")
	_, _, _ = grid.Get(alice, at("iot.lamp", "a1"), object.Everything)
	_, _ = grid.Write(alice, at("iot.lamp", "a1"), change("on", "true"), odgm.WriteOptions{})
	_, _ = grid.Invoke(alice, call.Call{Method: "blink"}, at("iot.lamp", "b1"))
	_, _ = grid.Delete(alice, at("iot.lamp", "b1"), object.Expect{}, odgm.WriteOptions{})
	if _, err := grid.Recognize(t.Context(), "oaas_nobody_0123456789", ""); err == nil {
		t.Error("a token that does not exist holds")
	}
	late := change("on", "secret")
	late.Expect.Version = new(uint64(99))
	_, _ = grid.Write(alice, at("iot.lamp", "a1"), late, odgm.WriteOptions{})
	if len(events) != 5 {
		t.Fatalf("%+v", events)
	}
	if e := events[4]; !e.Allowed || e.Reason != string(fault.VersionMismatch) {
		t.Errorf("a write that failed: %+v", e)
	}
	if e := events[0]; e.Action != auth.ActionWrite || e.Target != "iot.lamp/a1" || !e.Allowed || e.Reason != "" || len(e.Entries) != 1 {
		t.Errorf("%+v", e)
	}
	if e := events[1]; e.Action != auth.ActionCall || e.Method != "blink" || e.Allowed || !strings.Contains(e.Reason, isOwner) {
		t.Errorf("%+v", e)
	}
	if e := events[2]; e.Action != auth.ActionDelete || e.Target != "iot.lamp/b1" || e.Allowed {
		t.Errorf("%+v", e)
	}
	if e := events[3]; e.Action != auth.ActionLogin || e.Allowed || e.Reason == "" || strings.Contains(e.Reason, "0123456789") {
		t.Errorf("%+v", e)
	}
}

// TestAuditOfDeletedEntries checks that the log names entries that are deleted, and the presence of a
// device.
func TestAuditOfDeletedEntries(t *testing.T) {
	w := newHouse(t)
	var keys []string
	grid := New(w.Grid.inner, Options{Authority: w.authority, Audit: func(_ context.Context, e auth.Event) { keys = append(keys, e.Entries...) }})
	for _, c := range []object.Change{{Deletes: []string{"watts"}}, {Presence: &object.Presence{Online: true, Session: "s"}}} {
		if _, err := grid.Write(w.as("operator"), at("iot.lamp", "a1"), c, odgm.WriteOptions{}); err != nil {
			t.Log(err) // recorded, too
		}
	}
	if got := strings.Join(keys, " "); got != "watts online" {
		t.Errorf("the log names %q", got)
	}
}

// TestAuditOfPendingWork checks that the log has those who cancel calls, and who replay or drop
// dead letters.
func TestAuditOfPendingWork(t *testing.T) {
	w := newHouse(t)
	inv, err := w.InvokeAsync(w.as("alice"), call.Call{Method: "blink", Delay: time.Hour}, at("iot.lamp", "a1"))
	if err != nil {
		t.Fatal(err)
	}
	var events []string
	grid := New(w.Grid.inner, Options{Authority: w.authority, Audit: func(ctx context.Context, e auth.Event) {
		events = append(events, fmt.Sprintln(auth.From(ctx), e.Action, e.Target, e.Method, e.Allowed))
	}})
	for _, who := range []string{"bob", "alice"} {
		_, _ = grid.Cancel(w.as(who), "iot.lamp", odgm.AnyPartition, inv.GetId())
	}
	_, _ = grid.Replay(w.as("viewer"), "iot.lamp", 0, nil, true, false)
	_, _ = grid.Replay(w.as("developer"), "iot.lamp", 0, nil, true, true)
	const want = `bob cancel iot.lamp/a1 blink false
alice cancel iot.lamp/a1 blink true
viewer replay iot.lamp  false
developer drop iot.lamp  true
`
	if got := strings.Join(events, ""); got != want {
		t.Errorf("events:\n%swant:\n%s", got, want)
	}
}

// TestAuditOfReads checks that reads are recorded if the class asks for it.
func TestAuditOfReads(t *testing.T) {
	w := newWorld(t, func(c *odgm.Class) { c.Rights = &opackage.Access{AuditReads: true, Read: isOwner} })
	w.put("l1", "owner", "alice")
	var events []string
	grid := New(w.Grid.inner, Options{Authority: w.authority, Audit: func(_ context.Context, e auth.Event) {
		events = append(events, fmt.Sprint(e.Action, " ", e.Target, " ", e.Allowed))
	}})
	_, _, _ = grid.Get(w.as("operator"), at("iot.lamp", "l1"), object.Everything)
	_, _, _ = grid.Query(w.as("alice"), "iot.lamp", odgm.AnyPartition, odgm.Query{})
	_, _, _ = grid.Entry(w.as("alice"), at("iot.lamp", "l1"), "owner")
	_, _, _ = grid.Entry(w.as("bob"), at("iot.lamp", "l1"), "owner")
	_, _, _, _ = grid.ListEntries(w.as("unknown"), at("iot.lamp", "l1"), object.Page{})
	_, _, _ = grid.Get(w.as("viewer"), at("shop.cart", "c"), object.Everything)
	_, _, _ = grid.Get(w.as("platform"), at("iot.lamp", "l1"), object.Everything)
	if got := strings.Join(events, ", "); got != "read iot.lamp/l1 true, read iot.lamp true, read iot.lamp/l1 true, read iot.lamp/l1 false, read iot.lamp/l1 false" {
		t.Errorf("events: %s", got)
	}
}
