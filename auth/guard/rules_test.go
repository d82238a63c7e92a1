package guard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
)

const isOwner = "caller.subject == object.entries.owner"

// owned gives lamps owners, who may do everything but write the pin. Others see public lamps.
func owned(c *odgm.Class) {
	c.History = odgm.History{Age: time.Hour}
	c.Changes.Values = true
	c.Rights = &opackage.Access{
		Read: isOwner + " || object.entries.public == true", Write: isOwner, Call: isOwner,
		Methods: map[string]string{"blink": isOwner + " || object.entries.public == true && method == 'blink'"},
		Entries: map[string]opackage.EntryAccess{"pin": {Read: isOwner, Write: "false"}, "secret": {Read: "false"}},
	}
}

// newHouse returns a world with lamps of alice (a1, a2) and bob (b1, and p1, which is public).
func newHouse(t testing.TB) *world {
	w := newWorld(t, owned)
	for id, entries := range map[string][]string{
		"a1": {"owner", "alice"}, "a2": {"owner", "alice"}, "b1": {"owner", "bob"}, "p1": {"owner", "bob", "public", "true"},
	} {
		w.put(id, append(entries, "watts", "5", "pin", `"`+id+`"`, "secret", "1")...)
	}
	return w
}

func TestReadsByRules(t *testing.T) {
	w := newHouse(t)
	alice := w.as("alice")
	get := func(ctx context.Context, id string) string {
		o, _, err := w.Get(ctx, at("iot.lamp", id), object.Everything)
		if err != nil {
			return string(fault.CodeOf(err))
		}
		var keys []string
		for _, e := range o.State {
			keys = append(keys, e.Key)
		}
		return strings.Join(keys, " ")
	}
	for id, want := range map[string]string{
		"a1": "owner pin watts", "b1": "NO_OBJECT", "p1": "owner public watts", "none": "NO_OBJECT",
	} {
		if got := get(alice, id); got != want {
			t.Errorf("alice gets %q of %s, want %q", got, id, want)
		}
	}
	if got := get(w.as("viewer"), "b1"); got != "NO_OBJECT" {
		t.Errorf("a viewer gets %q: the rule replaces the role", got)
	}
	for _, who := range []string{"operator", "platform"} {
		if got := get(w.as(who), "b1"); got != "owner pin secret watts" {
			t.Errorf("%s gets %q", who, got)
		}
	}

	// what is hidden is exactly like what does not exist
	said := func(id, key string) string {
		_, _, err := w.Entry(alice, at("iot.lamp", id), key)
		return strings.ReplaceAll(strings.ReplaceAll(fmt.Sprint(fault.CodeOf(err), err), id, "ID"), key, "KEY")
	}
	same := func(id, other, key string) {
		t.Helper()
		own, err := w.Resolve(at("iot.lamp", id))
		there, _ := w.Resolve(at("iot.lamp", other))
		if err != nil || own.Partition != there.Partition {
			return
		}
		if a, b := said(id, key), said(other, key); a != b {
			t.Errorf("errors differ: %s; %s", a, b)
		}
	}
	for i := range 10 {
		same("b1", fmt.Sprint("none", i), "watts")
	}
	if a, b := said("p1", "pin"), said("p1", "nothing"); a != b || !strings.Contains(a, "NO_ENTRY") {
		t.Errorf("errors differ: %s; %s", a, b)
	}
	if e, _, err := w.Entry(alice, at("iot.lamp", "a1"), "PIN"); err != nil || string(e.Data) != `"a1"` {
		t.Errorf("%s, %v", e.Data, err)
	}
	entries, _, _, err := w.ListEntries(alice, at("iot.lamp", "p1"), object.Page{})
	if err != nil || len(entries) != 3 {
		t.Errorf("%v, %v", entries, err)
	}

	list, _, err := w.ListObjects(alice, "iot.lamp", odgm.AnyPartition, object.Page{})
	ids := make([]string, len(list))
	for i := range list {
		ids[i] = list[i].ID
	}
	if slices.Sort(ids); err != nil || fmt.Sprint(ids) != "[a1 a2 p1]" {
		t.Errorf("alice lists %v, %v", ids, err)
	}
	_, _, err = w.ListObjects(alice, "iot.lamp", odgm.AnyPartition, object.Page{Cursor: object.RowCursor(1)})
	if fault.CodeOf(err) != fault.InvalidArgument || !strings.Contains(err.Error(), "alice may read some objects of class iot.lamp, and cannot skip any") {
		t.Errorf("alice skips an object: %v", err)
	}
}

func TestQueriesByRules(t *testing.T) {
	w := newHouse(t)
	for _, c := range []struct {
		q    odgm.Query
		want string
	}{
		{odgm.Query{}, "a1: a2: p1:"},
		{odgm.Query{Where: "watts == 5 // all", Fields: []string{"pin", "watts"}}, "a1:pin,watts a2:pin,watts p1:watts"},
		{odgm.Query{Where: "pin != null"}, "a1: a2:"},
		{odgm.Query{Where: "pin == 'p1' || watts == 5"}, "a1: a2:"},
		{odgm.Query{Where: "entries['pi' + 'n'] != null"}, "FORBIDDEN"}, // it could read the secret
		{odgm.Query{Sort: []string{"-pin"}}, "a2: a1:"},
		{odgm.Query{Sort: []string{"secret"}}, "FORBIDDEN"},
		{odgm.Query{Where: "secret == 1 || true"}, "FORBIDDEN"},
		{odgm.Query{Where: "true) || (true"}, "INVALID_ARGUMENT"},
	} {
		found, _, err := w.Query(w.as("alice"), "iot.lamp", odgm.AnyPartition, c.q)
		var parts []string
		for i := range found {
			var keys []string
			for _, e := range found[i].State {
				keys = append(keys, e.Key)
			}
			parts = append(parts, found[i].ID+":"+strings.Join(keys, ","))
		}
		if got := strings.Join(parts, " ") + string(fault.CodeOf(err)); got != c.want {
			t.Errorf("%+v finds %q (%v), want %q", c.q, got, err, c.want)
		}
	}
	count := func(s odgm.Summary) string {
		groups, err := w.Summarise(w.as("alice"), "iot.lamp", odgm.AnyPartition, s)
		return fmt.Sprintf("%s %s", fault.CodeOf(err), groups)
	}
	if got := count(odgm.Summary{Functions: []odgm.Function{{Name: "count"}, {Name: "sum", Key: "watts"}}}); got != " [{[] [3 15]}]" {
		t.Error(got)
	}
	if got := count(odgm.Summary{Functions: []odgm.Function{{Name: "count"}}, By: []string{"pin"}}); got != ` [{["a1"] [1]} {["a2"] [1]}]` {
		t.Error(got)
	}
	if got := count(odgm.Summary{Functions: []odgm.Function{{Name: "max", Key: "Secret"}}}); !strings.HasPrefix(got, "FORBIDDEN") {
		t.Error(got)
	}
	if _, _, err := w.Query(w.as("alice"), "iot.lamp", odgm.AnyPartition, odgm.Query{Where: "secret == 1"}); strings.Contains(err.Error(), "secret") {
		t.Errorf("alice, who cannot read the package, is told of the entry: %v", err)
	}
}

// Who has a right to some objects can load a table, for which the types of the entries matter.
func TestIndexesByRules(t *testing.T) {
	w := newWorld(t, func(c *odgm.Class) {
		owned(c)
		for _, key := range []string{"owner", "pin", "secret"} {
			c.Entries = append(c.Entries, &record.EntryType{Key: key, Index: true})
		}
	})
	w.put("b1", "owner", "bob", "secret", "1")
	for who, want := range map[string]string{"alice": "owner pin", "viewer": "owner pin secret", "operator": "owner pin secret"} {
		list, err := w.Indexes(w.as(who), "iot.lamp")
		keys := string(fault.CodeOf(err))
		for _, i := range list {
			keys = strings.TrimSpace(keys + " " + i.Entry)
			if who == "alice" && i.Objects+i.Done+i.Misfits != 0 {
				t.Errorf("alice learns of the objects of others: %+v", i)
			}
		}
		if keys != want {
			t.Errorf("%q gets %q (%v), want %q", who, keys, err, want)
		}
	}
}

func TestWritesByRules(t *testing.T) {
	w := newHouse(t)
	alice := w.as("alice")
	for _, c := range []struct {
		who, id string
		entries []string
		want    fault.Code
	}{
		{"alice", "a1", []string{"watts", "6"}, ""},
		{"alice", "b1", []string{"watts", "6"}, fault.Forbidden},
		{"alice", "p1", []string{"watts", "6"}, fault.Forbidden},
		{"caller", "a1", []string{"watts", "6"}, fault.Forbidden},
		{"alice", "new", []string{"watts", "6"}, fault.Forbidden}, // a new object is judged by what is written
		{"alice", "new", []string{"Owner", "bob"}, fault.Forbidden},
		{"alice", "new", []string{"Owner", "alice"}, ""},
		{"alice", "a1", []string{"PIN", "1"}, fault.Forbidden},
		{"operator", "a1", []string{"pin", "1"}, ""},
		{"alice", "a2", []string{"owner", "bob"}, ""},
		{"alice", "a2", []string{"owner", "alice"}, fault.Forbidden},
	} {
		if _, err := w.Write(w.as(c.who), at("iot.lamp", c.id), change(c.entries...), odgm.WriteOptions{}); fault.CodeOf(err) != c.want {
			t.Errorf("%s writes %v to %s: %v, want %q", c.who, c.entries, c.id, err, c.want)
		}
	}
	version := uint64(1)
	stale := change("watts", "7")
	stale.Expect = object.Expect{Version: &version}
	if _, err := w.Write(alice, at("iot.lamp", "a1"), stale, odgm.WriteOptions{}); fault.CodeOf(err) != fault.VersionMismatch {
		t.Error(err)
	}
	absent := change("owner", "alice")
	absent.Expect = object.Expect{Absent: true}
	if _, err := w.Write(alice, at("iot.lamp", "a1"), absent, odgm.WriteOptions{}); fault.CodeOf(err) != fault.VersionMismatch {
		t.Error(err)
	}
	for id, want := range map[string]fault.Code{"new": "", "b1": fault.Forbidden, "none": fault.Forbidden} {
		if _, err := w.Delete(alice, at("iot.lamp", id), object.Expect{}, odgm.WriteOptions{}); fault.CodeOf(err) != want {
			t.Errorf("alice deletes %s: %v", id, err)
		}
	}
	first := object.Moment{Version: &version}
	for key, want := range map[string]fault.Code{"watts": "", "pin": fault.Forbidden} {
		if _, err := w.Revert(alice, at("iot.lamp", "a1"), first, object.Selector{Keys: []string{key}}, object.Expect{}, odgm.WriteOptions{}); fault.CodeOf(err) != want {
			t.Errorf("alice reverts %s: %v", key, err)
		}
	}
	timer := function.Timer{Name: "blink", In: "1h"}
	for id, want := range map[string]fault.Code{"a1": "", "p1": fault.Forbidden} {
		if _, _, err := w.SetTimer(alice, at("iot.lamp", id), timer, odgm.WriteOptions{}); fault.CodeOf(err) != want {
			t.Errorf("alice sets a timer of %s: %v", id, err)
		}
	}
}

// TestRuleOverID checks a rule that needs nothing but the id, also of an object that does not exist.
func TestRuleOverID(t *testing.T) {
	w := newWorld(t, func(c *odgm.Class) { c.Rights = &opackage.Access{Write: "object.id.startsWith(caller.subject + '-')"} })
	for id, want := range map[string]fault.Code{"Alice-1": "", "bob-1": fault.Forbidden} {
		if _, err := w.Write(w.as("alice"), at("iot.lamp", id), change("on", "true"), odgm.WriteOptions{}); fault.CodeOf(err) != want {
			t.Errorf("alice writes %s: %v", id, err)
		}
	}
	if _, _, err := w.Get(w.as("alice"), at("iot.lamp", "alice-1"), object.Everything); fault.CodeOf(err) != fault.Forbidden {
		t.Errorf("without a rule, reading needs a role: %v", err)
	}
}

// TestRedeployedRules checks that the rules of a new version of the class count at once, and that
// those which cannot be used let nobody in.
func TestRedeployedRules(t *testing.T) {
	w := newHouse(t)
	if remotetest.Remotely() {
		return // the client learns of a deployment later
	}
	read := func() fault.Code {
		_, _, err := w.Get(w.as("alice"), at("iot.lamp", "b1"), object.Everything)
		return fault.CodeOf(err)
	}
	for _, c := range []struct {
		rule string
		want fault.Code
	}{{isOwner, fault.NoObject}, {"true", ""}, {"false", fault.Forbidden}, {"not a rule", fault.InvalidArgument}} {
		class, err := w.inner.Class("iot.lamp")
		if err != nil {
			t.Fatal(err)
		}
		class.Rights = &opackage.Access{Read: c.rule}
		if err := w.inner.Deploy(t.Context(), class); err != nil {
			t.Fatal(err)
		}
		if got := read(); got != c.want {
			t.Errorf("with the rule %s: %q, want %q", c.rule, got, c.want)
		}
	}
}

// taken is a grid in which somebody else takes an object between the look at it and the write.
type taken struct {
	Inner
	take func()
}

func (g *taken) Get(ctx context.Context, t odgm.Target, sel object.Selector) (object.Object, object.Ref, error) {
	o, ref, err := g.Inner.Get(ctx, t, sel)
	g.take()
	return o, ref, err
}

// TestWriteWhileOwnerChanges checks that a write is judged by the object that it changes.
func TestWriteWhileOwnerChanges(t *testing.T) {
	w := newHouse(t)
	for _, id := range []string{"a1", "new"} {
		grid := New(&taken{w.Grid.inner, func() { w.put(id, "owner", "bob") }}, Options{Authority: w.authority})
		if _, err := grid.Write(w.as("alice"), at("iot.lamp", id), change("owner", "alice"), odgm.WriteOptions{}); fault.CodeOf(err) != fault.Forbidden {
			t.Errorf("alice takes %s back: %v", id, err)
		}
	}
	// others who write without an end do not stop a write whose right stays
	n := 0
	busy := New(&taken{w.Grid.inner, func() {
		if n++; n < 5 {
			w.put("a2", "watts", fmt.Sprint(n))
		}
	}}, Options{Authority: w.authority})
	if _, err := busy.Write(w.as("alice"), at("iot.lamp", "a2"), change("on", "true"), odgm.WriteOptions{}); err != nil {
		t.Error(err)
	}
}

func TestCallsByRules(t *testing.T) {
	w := newHouse(t)
	for _, c := range []struct {
		who, id string
		want    fault.Code
	}{
		{"alice", "a1", ""}, {"alice", "p1", ""}, {"alice", "b1", fault.Forbidden}, {"alice", "none", fault.Forbidden}, {"operator", "b1", ""},
		{"caller", "a1", fault.Forbidden},
	} {
		if _, err := w.Invoke(w.as(c.who), call.Call{Method: "blink"}, at("iot.lamp", c.id)); fault.CodeOf(err) != c.want {
			t.Errorf("%s calls %s: %v, want %q", c.who, c.id, err, c.want)
		}
	}
	inv, err := w.InvokeAsync(w.as("alice"), call.Call{Method: "blink"}, at("iot.lamp", "a1"))
	if err != nil {
		t.Fatal(err)
	}
	for who, want := range map[string]fault.Code{"alice": "", "bob": fault.Forbidden, "operator": "", "unknown": fault.Unauthenticated} {
		if _, err := w.Invocation(w.as(who), "iot.lamp", odgm.AnyPartition, inv.GetId(), true); fault.CodeOf(err) != want {
			t.Errorf("%s has the result of alice: %v", who, err)
		}
	}
	if _, err := w.InvokeAsync(w.as("alice"), call.Call{Method: "blink", Delay: time.Hour}, at("iot.lamp", "a1")); err != nil {
		t.Fatal(err)
	}
	for who, want := range map[string]string{"alice": "1 ", "bob": "0 ", "operator": "1 ", "unknown": "0 UNAUTHENTICATED"} {
		calls, _, err := w.PendingCalls(w.as(who), at("iot.lamp", "a1"), "", 10)
		if got := fmt.Sprint(len(calls), " ", fault.CodeOf(err)); got != want {
			t.Errorf("%s has the pending calls %s, want %s", who, got, want)
		}
		calls, _, err = w.PendingCalls(w.as(who), whole("iot.lamp"), "", 10)
		if got := fmt.Sprint(len(calls), " ", fault.CodeOf(err)); got != want {
			t.Errorf("%s has the pending calls of the class %s, want %s", who, got, want)
		}
	}
	bulk, err := w.InvokeAsync(w.as("alice"), call.Call{Method: "blink", Bulk: &call.Bulk{Where: "watts == 5"}}, whole("iot.lamp"))
	if err != nil || bulk.GetBulk().GetTotal() != 3 {
		t.Fatalf("alice calls %v, %v", bulk, err)
	}
	operator := w.as("operator")
	if _, err := w.Invocation(operator, "iot.lamp", odgm.AnyPartition, bulk.GetId(), true); err != nil {
		t.Fatal(err)
	}
	for who, want := range map[string]int{"operator": 3, "alice": 3, "bob": 0} {
		calls, _, err := w.BulkCalls(w.as(who), "iot.lamp", bulk.GetId(), 0, "", 10)
		if (fault.CodeOf(err) == fault.Forbidden) != (want == 0) || len(calls) != want {
			t.Errorf("%s sees %d calls of alice, %v; want %d", who, len(calls), err, want)
		}
		if all, err := w.Bulks(w.as(who), "iot.lamp"); err != nil || len(all) != min(want, 1) {
			t.Errorf("%s sees %v, %v", who, all, err)
		}
	}
	if _, err := w.Bulks(w.as("unknown"), "iot.lamp"); fault.CodeOf(err) != fault.Unauthenticated {
		t.Errorf("without a credential: %v", err)
	}
}

func TestPastByRules(t *testing.T) {
	w := newHouse(t)
	w.put("p1", "pin", "2", "watts", "7")
	w.put("p1", "pin", "3")
	version := uint64(1)
	for who, want := range map[string]string{"alice": "3 2 NO_ENTRY", "bob": "4 3 ", "caller": "3 2 NO_ENTRY"} {
		ctx, lamp := w.as(who), at("iot.lamp", "p1")
		o, _, err := w.Past(ctx, lamp, object.Moment{Version: &version}, object.Everything)
		if err != nil {
			t.Fatal(err)
		}
		changes, _, err := w.History(ctx, lamp, object.HistoryPage{})
		if err != nil {
			t.Fatal(err)
		}
		_, err = w.Series(ctx, lamp, "PIN", 0, time.Minute)
		if got := fmt.Sprintln(len(o.State), len(changes), fault.CodeOf(err)); strings.TrimSpace(got) != strings.TrimSpace(want) {
			t.Errorf("%s sees %s of the past, want %s", who, got, want)
		}
		hidden := map[string]string{"alice": "b1", "bob": "a1", "caller": "a1"}[who]
		if _, _, err := w.History(ctx, at("iot.lamp", hidden), object.HistoryPage{}); fault.CodeOf(err) != fault.NoObject {
			t.Errorf("%s has the history of %s: %v", who, hidden, err)
		}
		if who == "bob" {
			continue
		}
		for _, c := range changes {
			if slices.ContainsFunc(c.Entries, func(e *record.EntryChange) bool { return e.GetKey() == "pin" }) {
				t.Errorf("%s sees the pin: %v", who, c)
			}
		}
	}
}

// next returns the changes of a stream up to that of the object end, as ID:KEY,KEY.
func next(t *testing.T, s interface {
	Next(context.Context) (*odgm.Change, error)
}, end string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var all []string
	for {
		c, err := s.Next(ctx)
		if err != nil {
			t.Fatalf("after %v: %v", all, err)
		}
		if c.Object == end {
			return strings.Join(all, " ")
		}
		var keys []string
		for _, e := range c.Entries {
			keys = append(keys, e.Key)
		}
		all = append(all, c.Object+":"+c.Match+strings.Join(keys, ",")+string(c.Fields))
	}
}

func TestStreamsByRules(t *testing.T) {
	w := newHouse(t)
	partition := -1
	for id := range 100 { // all in one partition, so that they have an order
		ref, err := w.Resolve(at("iot.lamp", fmt.Sprint("x", id)))
		if err != nil {
			t.Fatal(err)
		}
		if id == 0 {
			partition = int(ref.Partition)
		}
	}
	here := func(id string) odgm.Target { return odgm.Target{Class: "iot.lamp", Partition: partition, ID: id} }
	put := func(id string, entries ...string) {
		if _, err := w.inner.Write(t.Context(), here(id), change(entries...), odgm.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	remove := func(id string) {
		if _, err := w.inner.Delete(t.Context(), here(id), object.Expect{}, odgm.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{"m1", "m2"} {
		put(id, "owner", "alice", "watts", "1")
	}
	put("o1", "owner", "bob")
	put("o2", "owner", "bob", "public", "true")

	s, err := w.Subscribe(w.as("alice"), odgm.StreamFilter{Class: "iot.lamp", Partition: partition}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	live, err := w.Live(w.as("alice"), odgm.StreamFilter{Class: "iot.lamp", Partition: partition}, "watts < 5", "")
	if err != nil {
		t.Fatal(err)
	}
	defer live.Close()
	begin := []string{}
	for range 2 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		c, err := live.Next(ctx)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		begin = append(begin, c.Object+string(c.Fields))
	}
	if got := strings.Join(begin, " "); got != `m1{"watts":1} m2{"watts":1}` {
		t.Errorf("the live query begins with %s", got)
	}

	step := func(want, wantLive string, do func()) {
		t.Helper()
		do()
		put("end", "owner", "alice", "watts", "1")
		if got := next(t, s, "end"); got != want {
			t.Errorf("the stream has %q, want %q", got, want)
		}
		if got := next(t, live, "end"); got != wantLive {
			t.Errorf("the live query has %q, want %q", got, wantLive)
		}
	}
	step("m1:watts", `m1:changewatts{"watts":2}`, func() { put("m1", "watts", "2", "secret", "1") })
	step("", "", func() { put("m1", "secret", "2"); put("o1", "watts", "3") })
	step("o2:watts", `o2:enterwatts{"watts":4}`, func() { put("o2", "watts", "4", "pin", "7") })
	step("", "m1:leave", func() { put("m1", "owner", "bob", "watts", "3") })
	step("o1:owner", `o1:enterowner{"watts":3}`, func() { put("o1", "owner", "alice") })
	step("m2:owner,watts", "m2:leave", func() { remove("m2"); remove("m1") })
}

// TestStreamEndsWithItsContext checks that a reader that waits for an absent grid can leave.
func TestStreamEndsWithItsContext(t *testing.T) {
	w := newHouse(t)
	away := &absent{Inner: w.Grid.inner}
	s, err := New(away, Options{Authority: w.authority}).Subscribe(w.as("alice"), odgm.StreamFilter{Class: "iot.lamp", Partition: odgm.AnyPartition}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	w.put("x", "owner", "alice")
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if c, err := s.Next(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v, %v", c, err)
	}
}

type absent struct{ Inner }

func (*absent) Get(context.Context, odgm.Target, object.Selector) (object.Object, object.Ref, error) {
	return object.Object{}, object.Ref{}, fault.New(fault.Unavailable, "away")
}

// TestRulesLockNobodyOut checks that an operator can undo a rule that forbids everything, also to its
// author, and that a device keeps its own object, but gets no other one by its name.
func TestRulesLockNobodyOut(t *testing.T) {
	w := newWorld(t, func(c *odgm.Class) { c.Rights = &opackage.Access{Read: "false", Write: "false", Call: "false"} })
	ruled := newWorld(t, func(c *odgm.Class) {
		c.Rights = &opackage.Access{Read: "caller.subject == object.entries.owner", Call: "true"}
	})
	for _, c := range []struct {
		of      *world
		who, id string
		want    fault.Code
	}{
		{w, "developer", "l1", fault.Forbidden}, {w, "operator", "l1", ""}, {w, "device", "l1", ""}, {w, "device", "l2", fault.Forbidden},
		{ruled, "device", "l1", ""}, {ruled, "device", "l2", fault.Forbidden},
	} {
		c.of.put(c.id, "owner", `"device"`)
		if _, _, err := c.of.Get(c.of.as(c.who), at("iot.lamp", c.id), object.Everything); fault.CodeOf(err) != c.want {
			t.Errorf("%s reads %s: %v, want %q", c.who, c.id, err, c.want)
		}
		if _, err := c.of.Invoke(c.of.as(c.who), call.Call{Method: "blink"}, at("iot.lamp", c.id)); fault.CodeOf(err) != c.want {
			t.Errorf("%s calls %s: %v, want %q", c.who, c.id, err, c.want)
		}
	}
}

// TestHistoryNamesClients has changes of every kind in the history of an object, with the names of the
// clients who made them. The platform and methods have none.
func TestHistoryNamesClients(t *testing.T) {
	w := newHouse(t)
	lamp, operator := at("iot.lamp", "n1"), w.as("operator")
	w.put("n1", "watts", "5")
	steps := []func(ctx context.Context) error{
		func(ctx context.Context) error {
			_, err := w.Write(ctx, lamp, change("watts", "6"), odgm.WriteOptions{Client: "somebody else"})
			return err
		},
		func(ctx context.Context) error {
			version := uint64(1)
			_, err := w.Revert(ctx, lamp, object.Moment{Version: &version}, object.Everything, object.Expect{}, odgm.WriteOptions{})
			return err
		},
		func(ctx context.Context) error {
			_, err := w.Delete(ctx, lamp, object.Expect{}, odgm.WriteOptions{})
			return err
		},
	}
	for _, step := range steps {
		if err := step(operator); err != nil {
			t.Fatal(err)
		}
	}
	changes, _, err := w.History(operator, lamp, object.HistoryPage{})
	if err != nil {
		t.Fatal(err)
	}
	var clients []string
	for _, c := range changes {
		clients = append(clients, c.GetCause().GetClient())
	}
	if want := []string{"operator", "operator", "operator", ""}; !slices.Equal(clients, want) {
		t.Errorf("the history names the clients %q, want %q", clients, want)
	}
}
