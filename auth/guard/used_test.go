package guard

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
	"github.com/hpcclab/oaas-go/odgm/stream"
)

// TestStatelessByObject checks that no object gives a right to a stateless function, which the grid
// calls without it.
func TestStatelessByObject(t *testing.T) {
	w := newWorld(t, owned, func(c *odgm.Class) {
		report := c.Methods["blink"]
		report.Name, report.Stateless = "report", true
		c.Methods["report"] = report
	})
	w.put("a1", "owner", "alice")
	w.put("l1", "owner", "bob")
	for who, id := range map[string]string{"alice": "a1", "device": "l1"} {
		if _, err := w.Invoke(w.as(who), call.Call{Method: "report"}, at("iot.lamp", id)); fault.CodeOf(err) != fault.Forbidden {
			t.Errorf("%s calls a stateless function through %s: %v", who, id, err)
		}
		if answer, err := w.Ask(w.as(who), Question{Do: "call", On: "iot.lamp/" + id, Method: "report"}); err != nil || answer.Allowed {
			t.Errorf("%s asks about %s: %+v, %v", who, id, answer, err)
		}
		if _, err := w.Invoke(w.as(who), call.Call{Method: "blink"}, at("iot.lamp", id)); err != nil {
			t.Error(err)
		}
	}
	if _, err := w.Invoke(w.as("operator"), call.Call{Method: "report"}, at("iot.lamp", "a1")); fault.CodeOf(err) == fault.Forbidden {
		t.Error(err)
	}
}

// TestBulkCallsOfOthers checks that bulk calls are cancelled by those who may make all their calls.
func TestBulkCallsOfOthers(t *testing.T) {
	w := newHouse(t)
	begin := func(who, where string) string {
		t.Helper()
		inv, err := w.InvokeAsync(w.as(who), call.Call{Method: "blink", Delay: time.Hour, Bulk: &call.Bulk{Where: where}}, whole("iot.lamp"))
		if err != nil {
			t.Fatal(err)
		}
		return inv.GetId()
	}
	all, own := begin("operator", "true"), begin("alice", "watts == 5")
	for _, c := range []struct {
		who, id string
		want    fault.Code
	}{{"viewer", all, fault.Forbidden}, {"alice", all, fault.Forbidden}, {"viewer", own, fault.Forbidden}, {"alice", own, ""}, {"operator", all, ""}} {
		if _, err := w.Cancel(w.as(c.who), "iot.lamp", odgm.AnyPartition, c.id); fault.CodeOf(err) != c.want {
			t.Errorf("%s cancels %s: %v, want %q", c.who, c.id, err, c.want)
		}
	}
	if _, err := w.Invocation(w.as("alice"), "iot.lamp", odgm.AnyPartition, own, false); err != nil {
		t.Errorf("alice has no result of her own call: %v", err)
	}
}

// TestWishesByRules checks that the rules for an entry count for the wish of its value, too.
func TestWishesByRules(t *testing.T) {
	w := newWorld(t, owned, func(c *odgm.Class) { c.Devices = &odgm.Devices{} })
	w.put("a1", "owner", `"alice"`)
	w.put("p1", "owner", `"bob"`, "public", "true", "desired:pin", "7", "desired:watts", "7")
	if _, err := w.Write(w.as("alice"), at("iot.lamp", "a1"), change("Desired:Pin", "1"), odgm.WriteOptions{}); fault.CodeOf(err) != fault.Forbidden {
		t.Errorf("alice wishes a pin: %v", err)
	}
	if _, err := w.Write(w.as("alice"), at("iot.lamp", "a1"), change("desired:watts", "1"), odgm.WriteOptions{}); err != nil {
		t.Error(err)
	}
	o, _, err := w.Get(w.as("alice"), at("iot.lamp", "p1"), object.Selector{Prefixes: []string{"desired:"}})
	if err != nil || len(o.State) != 1 || o.State[0].Key != "desired:watts" {
		t.Errorf("alice reads %+v, %v", o.State, err)
	}
}

// TestUnjudgedTriggers checks that nobody sets triggers for which nothing says that it may.
func TestUnjudgedTriggers(t *testing.T) {
	w := newWorld(t)
	set := func(ctx context.Context, class string) fault.Code {
		c := change("watts", "1")
		c.Triggers = &oprc.ObjectEvent{DataTrigger: map[string]*oprc.DataTrigger{"watts": {OnUpdate: []*oprc.TriggerTarget{{ClsId: class, ObjectId: new("x"), FnId: "blink"}}}}}
		_, err := w.Write(ctx, at("iot.lamp", "l1"), c, odgm.WriteOptions{})
		return fault.CodeOf(err)
	}
	zenoh := auth.With(t.Context(), auth.ZenohSession)
	for _, c := range []struct {
		who   string
		ctx   context.Context
		class string
		want  fault.Code
	}{
		{"a device", w.as("device"), "shop.later", fault.NoClass}, {"a caller", w.as("caller"), "shop.later", ""},
		{"a session on Zenoh", zenoh, "shop.cart", fault.Unauthenticated}, {"an operator", w.as("operator"), "shop.cart", ""},
	} {
		if got := set(c.ctx, c.class); got != c.want {
			t.Errorf("%s sets a trigger for %s: %q, want %q", c.who, c.class, got, c.want)
		}
	}
	if _, err := w.Write(zenoh, at("iot.lamp", "l1"), change("watts", "2"), odgm.WriteOptions{}); err != nil {
		t.Error(err)
	}
}

// sold is a grid in which an object gets another owner after each look at it.
type sold struct {
	Inner
	sell func()
}

func (g *sold) Get(ctx context.Context, t odgm.Target, sel object.Selector) (object.Object, object.Ref, error) {
	defer g.sell()
	return g.Inner.Get(ctx, t, sel)
}

func (g *sold) Query(ctx context.Context, class string, partition int, q odgm.Query) ([]object.Object, []byte, error) {
	defer g.sell()
	return g.Inner.Query(ctx, class, partition, q)
}

// TestReadWhileOwnerChanges checks that a reader gets nothing that was written after it lost the
// right.
func TestReadWhileOwnerChanges(t *testing.T) {
	for what, read := range map[string]func(*Grid, context.Context, odgm.Target) (string, error){
		"entries": func(g *Grid, ctx context.Context, at odgm.Target) (string, error) {
			entries, _, _, err := g.ListEntries(ctx, at, object.Page{})
			text := ""
			for _, e := range entries {
				text += string(e.Data)
			}
			return text, err
		},
		"history": func(g *Grid, ctx context.Context, at odgm.Target) (string, error) {
			changes, _, err := g.History(ctx, at, object.HistoryPage{})
			text := ""
			for _, c := range changes {
				for _, e := range c.Entries {
					text += string(e.Value)
				}
			}
			return text, err
		},
		"past": func(g *Grid, ctx context.Context, at odgm.Target) (string, error) {
			o, _, err := g.Past(ctx, at, object.Moment{Time: time.Now().Add(time.Second).UnixNano()}, object.Everything)
			text := ""
			for _, e := range o.State {
				text += string(e.Data)
			}
			return text, err
		},
	} {
		w := newHouse(t)
		grid := New(&sold{w.Grid.inner, func() { w.put("a1", "owner", "bob", "note", "bobs") }}, Options{Authority: w.authority})
		if text, err := read(grid, w.as("alice"), at("iot.lamp", "a1")); err != nil || strings.Contains(text, "bobs") || !strings.Contains(text, "alice") {
			t.Errorf("alice reads the %s %q, %v", what, text, err)
		}
	}
}

// TestStreamWhileOwnerChanges checks that a stream knows of an owner who comes while it begins.
func TestStreamWhileOwnerChanges(t *testing.T) {
	w := newHouse(t)
	grid := New(&sold{w.Grid.inner, func() { w.put("a1", "owner", "bob") }}, Options{Authority: w.authority})
	ref, err := w.Resolve(at("iot.lamp", "a1"))
	if err != nil {
		t.Fatal(err)
	}
	s, err := grid.Subscribe(w.as("alice"), odgm.StreamFilter{Class: "iot.lamp", Partition: int(ref.Partition)}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	w.put("a1", "watts", "7")
	end := odgm.Target{Class: "iot.lamp", Partition: int(ref.Partition), ID: "end"}
	if _, err := w.inner.Write(t.Context(), end, change("owner", "alice"), odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	if got := next(t, s, "end"); got != "" {
		t.Errorf("alice gets changes of the lamp that bob has: %s", got)
	}
}

// TestMissedChanges checks that what is known of objects does not count after changes were missed.
func TestMissedChanges(t *testing.T) {
	w := newHouse(t)
	see, err := w.Sight(w.as("alice"), "iot.lamp")
	if err != nil {
		t.Fatal(err)
	}
	ref, err := w.Resolve(at("iot.lamp", "a1"))
	if err != nil {
		t.Fatal(err)
	}
	updated := &odgm.Change{Class: "iot.lamp", Partition: ref.Partition, Object: "a1", Entries: []stream.EntryChange{{Key: "watts", Action: stream.Updated}}}
	if c, err := see(t.Context(), updated); c == nil || err != nil {
		t.Fatalf("%v, %v", c, err)
	}
	w.put("a1", "owner", "bob")
	if _, err := see(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if c, err := see(t.Context(), updated); c != nil || err != nil {
		t.Errorf("alice sees a change of the lamp that bob has: %v, %v", c, err)
	}
}

// TestStreamWithOldRules checks that a stream does not go on with rules that have been replaced.
func TestStreamWithOldRules(t *testing.T) {
	w := newWorld(t)
	if remotetest.Remotely() {
		return // the client learns of a deployment later
	}
	filter := odgm.StreamFilter{Class: "iot.lamp", Partition: odgm.AnyPartition}
	s, err := w.Subscribe(w.as("viewer"), filter, "")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	live, err := w.Live(w.as("viewer"), filter, "watts > 0", "")
	if err != nil {
		t.Fatal(err)
	}
	defer live.Close()
	class, err := w.inner.Class("iot.lamp")
	if err != nil {
		t.Fatal(err)
	}
	deploy := func(rights *opackage.Access) {
		t.Helper()
		class.Rights = rights
		if err := w.inner.Deploy(t.Context(), class); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	deploy(nil)
	w.put("x", "watts", "1")
	for _, s := range []interface {
		Next(context.Context) (*odgm.Change, error)
	}{s, live} {
		if c, err := s.Next(ctx); err != nil || c.Object != "x" {
			t.Errorf("%v, %v", c, err)
		}
	}
	deploy(&opackage.Access{Read: isOwner})
	w.put("x", "watts", "2")
	for _, s := range []interface {
		Next(context.Context) (*odgm.Change, error)
	}{s, live} {
		if c, err := s.Next(ctx); fault.CodeOf(err) != fault.Unavailable {
			t.Errorf("with the old rules, a viewer gets %v, %v", c, err)
		}
	}
}

// Who may call the methods of all objects, but not read them, learns nothing of the calls of others.
func TestCallsOfHiddenObjects(t *testing.T) {
	w := newWorld(t, func(c *odgm.Class) { c.Rights = &opackage.Access{Read: isOwner} })
	w.put("a1", "owner", "alice")
	for _, who := range []string{"alice", "bob"} {
		if _, err := w.InvokeAsync(w.as(who), call.Call{Method: "blink", Delay: time.Hour}, at("iot.lamp", "a1")); err != nil {
			t.Fatal(err)
		}
	}
	for who, want := range map[string]int{"alice": 2, "bob": 1, "viewer": 0, "operator": 2} {
		for _, of := range []odgm.Target{at("iot.lamp", "a1"), whole("iot.lamp")} {
			if calls, _, err := w.PendingCalls(w.as(who), of, "", 10); err != nil || len(calls) != want {
				t.Errorf("%s knows of the calls %v of %s, %v; want %d", who, calls, nameOf(of), err, want)
			}
		}
	}
}

// Calls whose ids the caller has chosen are listed, too, whatever number an id begins with.
func TestCallsWithOwnIDs(t *testing.T) {
	w := newWorld(t, func(c *odgm.Class) { c.Rights = &opackage.Access{Read: isOwner, Call: isOwner} })
	for _, object := range []string{"a1", "a2"} { // in two partitions
		w.put(object, "owner", "alice")
		for _, id := range []string{"0", "1", "7.x", "order"} {
			if _, err := w.InvokeAsync(w.as("alice"), call.Call{Method: "blink", Delay: time.Hour, Invocation: id + object}, at("iot.lamp", object)); err != nil {
				t.Fatal(err)
			}
			if _, err := w.InvokeAsync(w.as("alice"), call.Call{Method: "blink", Delay: time.Hour, Invocation: id + "." + object}, at("iot.lamp", object)); err != nil {
				t.Fatal(err)
			}
		}
	}
	for of, want := range map[odgm.Target]int{at("iot.lamp", "a1"): 8, at("iot.lamp", "a2"): 8, whole("iot.lamp"): 16} {
		if calls, _, err := w.PendingCalls(w.as("alice"), of, "", 100); err != nil || len(calls) != want {
			t.Errorf("%d calls of %s, %v; want %d", len(calls), nameOf(of), err, want)
		}
	}
}
