package endpoint

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// tell publishes a value at a plain address; an address that begins with "-" is deleted.
func (r *rig) tell(address, value string, o *zenoh.PutOptions) {
	r.t.Helper()
	if o == nil {
		o = &zenoh.PutOptions{}
	}
	o.CongestionControl = zenoh.CongestionControlBlock
	var err error
	if address, deletes := strings.CutPrefix(address, "-"); deletes {
		err = r.client.Delete(r.t.Context(), zenoh.MustKeyExpr(address), &zenoh.DeleteOptions{CongestionControl: o.CongestionControl, Timestamp: o.Timestamp})
	} else {
		err = r.client.Put(r.t.Context(), zenoh.MustKeyExpr(address), []byte(value), o)
	}
	if err != nil {
		r.t.Error(err)
	}
}

// read returns the answers to a query as lines "key value" or "error: text", sorted.
func (r *rig) read(selector string, o *zenoh.GetOptions) string {
	r.t.Helper()
	var lines []string
	for _, a := range r.askOn(r.client, selector, nil, o) {
		if a.failure != "" {
			lines = append(lines, "error: "+a.failure)
			continue
		}
		lines = append(lines, a.key+" "+string(a.payload))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// has reports whether the entry at a plain address exists.
func (r *rig) has(address string) bool { return strings.HasPrefix(r.read(address, nil), address+" ") }

// devices has the class allow devices.
func (r *rig) devices(change func(*odgm.Class)) {
	spec := r.spec()
	spec.Devices, spec.Changes.Values = &odgm.Devices{}, true
	if change != nil {
		change(&spec)
	}
	r.deploy(spec)
}

func TestPlainWritesAndReads(t *testing.T) {
	r := newRig(t, Config{})
	r.devices(nil)
	for i := range 100 { // in order
		r.tell("example.record/T1/Temperature", fmt.Sprint(i), nil)
	}
	r.tell("example.record/t1", `{"desired:temperature": 22, "name": "hall", "@time": "2026-01-31T12:00:00Z"}`, nil)
	r.tell("example.record/t1/unit", "°C", nil)
	r.tell("example.record/t1/error", "1", nil)
	r.tell("-example.record/t1/error", "", nil)
	r.tell("example.record/t2/temperature", "18.50", nil)
	r.tell("example.record/gone/temperature", "1", nil)
	r.tell("-example.record/gone", "", nil)
	r.tell("example.record/t2", `{"x": 1, "last": true}`, nil)
	r.tell("example.record/t2", `{"x": null}`, nil)
	for _, id := range []string{"t1", "t2", "gone"} { // each has a lane of its own
		r.tell("example.record/"+id+"/end", "1", nil)
		until(t, "all is written", func() bool { return r.has("example.record/" + id + "/end") })
	}
	for _, c := range []struct{ selector, want string }{
		{"example.record/t1/temperature", "example.record/t1/temperature 99"},
		{"example.record/T1/Temperature", "example.record/T1/Temperature 99"},
		{"example.record/t1/desired/temperature", "example.record/t1/desired/temperature 22"},
		{"example.record/t1", `example.record/t1 {"desired:temperature":22,"end":1,"name":"hall","temperature":99,"unit":"°C"}`},
		{"example.record/t1/*", "example.record/t1/end 1\nexample.record/t1/name \"hall\"\nexample.record/t1/temperature 99\nexample.record/t1/unit °C"},
		{"example.record/t1/desired/*", "example.record/t1/desired/temperature 22"},
		{"example.record/t1/desired/**", "example.record/t1/desired/temperature 22"},
		{"example.record/*/temperature", "example.record/t1/temperature 99\nexample.record/t2/temperature 18.50"},
		{"example.record/t$*/temp$*", "example.record/t1/temperature 99\nexample.record/t2/temperature 18.50"},
		{"**/temperature", "example.record/t1/desired/temperature 22\nexample.record/t1/temperature 99\nexample.record/t2/temperature 18.50"},
		{"*/t2/**", "example.record/t2/end 1\nexample.record/t2/last true\nexample.record/t2/temperature 18.50"},
		{"example.record/t$*", `example.record/t1 {"desired:temperature":22,"end":1,"name":"hall","temperature":99,"unit":"°C"}` + "\n" +
			`example.record/t2 {"end":1,"last":true,"temperature":18.50}`},
		{"example.record/gone/**", "example.record/gone/end 1"},
		{"example.record/none/*", ""},
		{"example.record/*/ä", ""},
		{"example.record/ä$*", ""},
		{"example.record/t1/none", `error: object example.record/0/t1 has no entry "none"`},
		{"example.record/none", `error: No object exists in example.record`},
	} {
		if got := r.read(c.selector, nil); got != c.want && (!strings.HasPrefix(c.want, "error") || !strings.HasPrefix(got, c.want)) {
			t.Errorf("%s:\n%s\nwant\n%s", c.selector, got, c.want)
		}
	}
}

// TestPlainWritesWithAnswer checks that a query with a payload writes, and that its answer says why
// a write was refused.
func TestPlainWritesWithAnswer(t *testing.T) {
	r := newRig(t, Config{})
	with := func(payload string) *zenoh.GetOptions { return &zenoh.GetOptions{Payload: []byte(payload)} }
	r.askOn(r.client, "oprc/example.record/*/objects/there/set", data(t, ``), nil)
	for _, c := range []struct{ key, payload, want string }{
		{"t1/temperature", "21", "error: class example.record has no devices, so only existing objects"},
		{"there/temperature", "21", "example.record/there/temperature "},
		{"there", `{"a": 1}`, "example.record/there "},
		{"there", `21`, `error: example.record/there: want a JSON object with the values of entries, such as {"temperature": 21.5}, found "21"`},
		{"there/ä", "21", "error: "},
		{"there/*", "21", "error: "},
		{"there/**", "21", "error: "},
	} {
		if got := r.read("example.record/"+c.key, with(c.payload)); !strings.HasPrefix(got, c.want) || got == "" {
			t.Errorf("%s %s: %q, want %q", c.key, c.payload, got, c.want)
		}
	}
	if got := r.read("*/there/a", with("5")); got != "" {
		t.Errorf("a write to any class: %q", got)
	}
	if got := r.read("example.record/there", nil); got != `example.record/there {"a":1,"temperature":21}` {
		t.Error(got)
	}
}

// TestEntryKeysOfOaaSRS checks that plain values put on the entry keys of OaaS-RS are written,
// while queries have the meaning that they have there.
func TestEntryKeysOfOaaSRS(t *testing.T) {
	r := newRig(t, Config{})
	r.one("objects/a/set", data(t, ``), nil)
	r.tell("oprc/example.record/0/objects/a/entries/K", "plain", nil)
	r.tell("oprc/example.record/0/objects/a/entries/x", "1", nil)
	r.tell("-oprc/example.record/0/objects/a/entries/x", "", nil)
	r.tell("oprc/example.record/0/objects/a/entries/end", "1", nil)
	until(t, "all is written", func() bool { return r.one("objects/a/entries/end", nil, nil).failure == "" })
	if got := r.one("objects/a/entries/k", nil, &zenoh.GetOptions{Payload: []byte("2")}); !strings.Contains(string(got.payload), "plain") {
		t.Errorf("got %v", got)
	}
	if got := r.one("objects/a/entries/x", nil, nil); got.failure != "entry not found" {
		t.Errorf("the deleted entry: %v", got)
	}
	r.tell("oprc/example.record/0/objects/none/entries/k", "1", nil)
	until(t, "the refusal is logged", func() bool { return strings.Contains(r.log.String(), "objects/none/entries/k") })
}

// TestComplaintsAreBounded checks that publications which are refused again and again are counted,
// and logged only so often.
func TestComplaintsAreBounded(t *testing.T) {
	r := newRig(t, Config{})
	for range 10 * warnings {
		r.tell("example.record/none/temperature", "1", nil)
		r.tell("example.record/none", "no JSON", nil)
	}
	refused := func(code string) uint64 { return counted(t, r.endpoint, "put", code) }
	until(t, "all are counted", func() bool { return refused("NO_OBJECT") == 10*warnings && refused("DECODE_ERROR") == 10*warnings })
	if n := strings.Count(r.log.String(), "publication ignored"); n != warnings {
		t.Errorf("%d warnings, want %d", n, warnings)
	}
}

// TestPlainPublications checks who gets the values of entries: every subscriber once, whether from
// the device or from the grid, and no grid takes those of another one as writes.
func TestPlainPublications(t *testing.T) {
	r := newRig(t, Config{})
	r.devices(nil)
	seen, err := r.client.DeclareSubscriber(t.Context(), zenoh.MustKeyExpr("example.record/**"), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.read("example.record/none/*", nil) // answered after the router knows of the subscriber
	measured := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	var last zenoh.Sample
	expect := func(want ...string) {
		t.Helper()
		for _, w := range want {
			select {
			case s := <-seen.Handler():
				last = s
				if got := fmt.Sprintf("%s %s %s", s.Kind(), s.KeyExpr(), s.Payload()); got != w {
					t.Errorf("got %q, want %q", got, w)
				}
			case <-time.After(20 * time.Second):
				t.Fatalf("no %q", w)
			}
		}
	}
	write := func(change object.Change) {
		t.Helper()
		if _, err := r.grid.Write(t.Context(), odgm.Target{Class: className, Partition: odgm.AnyPartition, ID: "t1"}, change, odgm.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	write(object.Change{Puts: []object.Entry{{Key: "desired:temperature", Data: []byte("22")}}})
	expect("PUT example.record/t1/desired/temperature 22")
	r.tell("example.record/t1/humidity", "40", &zenoh.PutOptions{Timestamp: r.endpoint.stamp(measured)})
	expect("PUT example.record/t1/humidity 40") // from the device, and not again
	r.tell("example.record/t1", `{"a": 1}`, nil)
	expect(`PUT example.record/t1 {"a": 1}`, "PUT example.record/t1/a 1")
	r.tell("example.record/T1/b", "2", nil)
	expect("PUT example.record/T1/b 2", "PUT example.record/t1/b 2")
	until(t, "a warning names the right key", func() bool {
		return strings.Contains(r.log.String(), "key=example.record/T1/b use=example.record/t1/b")
	})
	write(object.Change{Deletes: []string{"a"}})
	expect("DELETE example.record/t1/a ")
	write(object.Change{Puts: []object.Entry{{Key: "late", Data: []byte("1"), Measured: measured.UnixNano()}}})
	expect("PUT example.record/t1/late 1")
	if !last.Timestamp().When().Equal(measured) {
		t.Errorf("published with the time %v, want %v", last.Timestamp().When(), measured)
	}
	for _, key := range []string{"late", "humidity"} {
		until(t, "the entry is there", func() bool { return r.has("example.record/t1/" + key) })
		replies, err := r.client.Get(t.Context(), zenoh.MustKeyExpr("example.record/t1/"+key), "", nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		for reply := range replies {
			if !reply.Sample().Timestamp().When().Equal(measured) {
				t.Errorf("%s is answered with the time %v, want %v", key, reply.Sample().Timestamp().When(), measured)
			}
		}
	}
}

// TestGridsDoNotCopyEachOther checks that a grid does not take what another one publishes as
// writes, also if both have the class.
func TestGridsDoNotCopyEachOther(t *testing.T) {
	r := newRig(t, Config{})
	r.devices(nil)
	other, err := odgm.Open(odgm.Config{})
	if err != nil {
		t.Fatal(err)
	}
	r.cleanup(other.Close)
	second, err := Open(t.Context(), r.session(r.address), other, Config{})
	if err != nil {
		t.Fatal(err)
	}
	r.cleanup(second.Close)
	spec := r.spec()
	spec.Devices, spec.Changes.Values = &odgm.Devices{}, true
	if err := other.Deploy(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	at := odgm.Target{Class: className, Partition: odgm.AnyPartition, ID: "t1"}
	if _, err := r.grid.Write(t.Context(), at, object.Change{Puts: []object.Entry{{Key: "a", Data: []byte("1")}}}, odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	r.tell("example.record/t1/end", "1", nil) // a device writes to both
	for _, grid := range []*odgm.Grid{r.grid, other} {
		until(t, "the device's value is there", func() bool { _, _, err := grid.Entry(t.Context(), at, "end"); return err == nil })
	}
	if _, _, err := other.Entry(t.Context(), at, "a"); err == nil {
		t.Error("the second grid has taken a publication of the first one as a write")
	}
}

// TestForeignValuesDoNotStay checks that the last value which subscribers get is the one that the
// object has, although they get those of the device at once and all others a little later.
func TestForeignValuesDoNotStay(t *testing.T) {
	r := newRig(t, Config{})
	r.devices(nil)
	var last sync.Map
	took := zenoh.Closure[zenoh.Sample]{Call: func(s zenoh.Sample) { last.Store(s.KeyExpr().String(), string(s.Payload())) }}
	if _, err := r.client.DeclareSubscriber(t.Context(), zenoh.MustKeyExpr("example.record/**"), took, nil); err != nil {
		t.Fatal(err)
	}
	r.read("example.record/none/*", nil)
	at := odgm.Target{Class: className, Partition: odgm.AnyPartition, ID: "t1"}
	var writers sync.WaitGroup
	for _, write := range []func(value string){
		func(value string) { r.tell("example.record/t1/x", value, nil) },
		func(value string) {
			if _, err := r.grid.Write(t.Context(), at, object.Change{Puts: []object.Entry{{Key: "x", Data: []byte(value)}}}, odgm.WriteOptions{}); err != nil {
				t.Error(err)
			}
		},
	} {
		writers.Go(func() {
			for i := range 200 {
				write(fmt.Sprint(i))
			}
		})
	}
	writers.Wait()
	r.tell("example.record/t1/end", "1", nil)
	until(t, "all is written", func() bool { return r.has("example.record/t1/end") })
	e, _, err := r.grid.Entry(t.Context(), at, "x")
	if err != nil {
		t.Fatal(err)
	}
	until(t, "the subscriber has the value of the object", func() bool { got, _ := last.Load("example.record/t1/x"); return got == string(e.Data) })
}

// TestPresence checks that a device is online as long as its token exists, also if the token is
// older than the class, and that this is renewed.
func TestPresence(t *testing.T) {
	r := newRig(t, Config{})
	online := func(id string) string {
		e, _, err := r.grid.Entry(t.Context(), odgm.Target{Class: className, Partition: odgm.AnyPartition, ID: id}, "online")
		if err != nil {
			return err.Error()
		}
		return string(e.Data)
	}
	device := r.session(r.address)
	for _, id := range []string{"early", "late"} {
		if id == "late" {
			r.devices(nil)
		}
		if _, err := device.Liveliness().DeclareToken(t.Context(), zenoh.MustKeyExpr("example.record/"+id)); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{"early", "late"} {
		until(t, id+" is online", func() bool { return online(id) == "true" })
	}
	p := r.endpoint.classes[className].things["presence"].(*presence)
	ctx, cancel := context.WithCancel(t.Context())
	var renewing sync.WaitGroup
	renewing.Go(func() { p.renew(ctx, time.Millisecond) })
	ended := object.Change{Presence: &object.Presence{Session: via}}
	if _, err := r.grid.Write(t.Context(), odgm.Target{Class: className, Partition: odgm.AnyPartition, ID: "early"}, ended, odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	until(t, "the device is reported again", func() bool { return online("early") == "true" })
	cancel()
	renewing.Wait()
	if err := device.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"early", "late"} {
		until(t, id+" is offline", func() bool { return online(id) == "false" })
	}
}

// TestDeviceMethods checks that a device gets calls as publications, and that what it puts is their
// result.
func TestDeviceMethods(t *testing.T) {
	r := newRig(t, Config{})
	r.devices(func(c *odgm.Class) { c.Methods["reboot"] = call.Method{Name: "reboot", Device: true} })
	device := r.session(r.address)
	answer := zenoh.Closure[zenoh.Sample]{Call: func(s zenoh.Sample) {
		if s.Kind() == zenoh.SampleKindDelete {
			return // the call has ended
		}
		kind := "result"
		if string(s.Payload()) == "null" {
			kind = "error"
		}
		key := strings.Replace(s.KeyExpr().String(), "/call/", "/"+kind+"/", 1)
		if err := device.Put(t.Context(), zenoh.MustKeyExpr(key), []byte("done "+string(s.Payload())), nil); err != nil {
			t.Error(err)
		}
	}}
	if _, err := device.DeclareSubscriber(t.Context(), zenoh.MustKeyExpr("example.record/t1/call/**"), answer, nil); err != nil {
		t.Fatal(err)
	}
	r.askOn(device, "example.record/none/*", nil, nil) // answered after the router knows of the subscriber
	r.tell("example.record/t1/x", "1", nil)
	until(t, "the object is there", func() bool { return r.has("example.record/t1/x") })
	for payload, want := range map[string]string{`payload: "now"`: `payload: "done now"`, ``: `status: APP_ERROR payload: "done null"`} {
		var got oprc.InvocationResponse
		for _, a := range r.askOn(r.client, "oprc/example.record/*/objects/t1/invokes/reboot", method(t, payload), nil) {
			if err := proto.Unmarshal(a.payload, &got); err != nil {
				t.Error(err)
			}
		}
		got.Headers, got.InvocationId = nil, ""
		if want := text(t, &oprc.InvocationResponse{}, want); !proto.Equal(&got, want) {
			t.Errorf("%s: got %v, want %v", payload, &got, want)
		}
	}
}

// TestDeviceQueryables checks that a device which has a queryable for a method gets calls as
// queries, also those that were made while it was away.
func TestDeviceQueryables(t *testing.T) {
	r := newRig(t, Config{})
	r.devices(func(c *odgm.Class) { c.Methods["reboot"] = call.Method{Name: "reboot", Device: true} })
	r.tell("example.record/t1/x", "1", nil)
	until(t, "the object is there", func() bool { return r.has("example.record/t1/x") })
	at := odgm.Target{Class: className, Partition: odgm.AnyPartition, ID: "t1"}
	early, err := r.grid.InvokeAsync(t.Context(), call.Call{Method: "reboot", Payload: []byte("early")}, at)
	if err != nil {
		t.Fatal(err)
	}
	device := r.session(r.address)
	answer := zenoh.Closure[*zenoh.Query]{Call: func(q *zenoh.Query) {
		id, _ := q.Parameters().Get("id")
		text := []byte("done " + string(q.Payload()))
		var err error
		if id == "" || string(q.Payload()) == "bad" {
			err = q.ReplyErr(t.Context(), text, nil)
		} else {
			err = q.Reply(t.Context(), q.KeyExpr(), text, nil)
		}
		if err != nil {
			t.Error(err)
		}
	}}
	if _, err := device.DeclareQueryable(t.Context(), zenoh.MustKeyExpr("example.record/t1/call/reboot"), answer, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := device.Liveliness().DeclareToken(t.Context(), zenoh.MustKeyExpr("example.record/t1")); err != nil {
		t.Fatal(err)
	}
	inv, err := r.grid.Invocation(t.Context(), className, odgm.AnyPartition, early.GetId(), true)
	if err != nil || string(inv.GetOutcome().GetPayload()) != "done early" {
		t.Errorf("the early call: %v, %v", inv, err)
	}
	if got, err := r.grid.Invoke(t.Context(), call.Call{Method: "reboot", Payload: []byte("now")}, at); err != nil || string(got.Payload) != "done now" {
		t.Errorf("a call: %v, %v", got, err)
	}
	if got, err := r.grid.Invoke(t.Context(), call.Call{Method: "reboot", Payload: []byte("bad")}, at); err == nil || !strings.Contains(err.Error(), "done bad") {
		t.Errorf("a call that fails: %v, %v", got, err)
	}
}

// TestDeviceQueryablesInOrder checks that a device which comes back gets its calls in the order in
// which they were made, whatever their ids.
func TestDeviceQueryablesInOrder(t *testing.T) {
	r := newRig(t, Config{})
	r.devices(func(c *odgm.Class) { c.Methods["reboot"] = call.Method{Name: "reboot", Device: true} })
	r.tell("example.record/t1/x", "1", nil)
	until(t, "the object is there", func() bool { return r.has("example.record/t1/x") })
	at := odgm.Target{Class: className, Partition: odgm.AnyPartition, ID: "t1"}
	const calls = 30
	published, err := r.client.DeclareSubscriber(t.Context(), zenoh.MustKeyExpr("example.record/t1/**"), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.askOn(r.client, "example.record/none/*", nil, nil) // answered after the router knows of the subscriber
	for i := range calls {
		c := call.Call{Method: "reboot", Payload: fmt.Append(nil, i), IdempotencyKey: fmt.Sprint("event ", i)}
		if _, err := r.grid.InvokeAsync(t.Context(), c, at); err != nil {
			t.Fatal(err)
		}
	}
	last := object.Change{Puts: []object.Entry{{Key: "last", Data: []byte("1")}}}
	if _, err := r.grid.Write(t.Context(), at, last, odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	for i := range calls + 1 { // the device comes when all that was done before is published
		select {
		case <-published.Handler():
		case <-time.After(30 * time.Second):
			t.Fatalf("%d calls are published", i)
		}
	}
	device := r.session(r.address)
	got := make(chan string, calls)
	take := zenoh.Closure[*zenoh.Query]{Call: func(q *zenoh.Query) {
		got <- string(q.Payload())
		if err := q.Reply(t.Context(), q.KeyExpr(), []byte("done"), nil); err != nil {
			t.Error(err)
		}
	}}
	if _, err := device.DeclareQueryable(t.Context(), zenoh.MustKeyExpr("example.record/t1/call/reboot"), take, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := device.Liveliness().DeclareToken(t.Context(), zenoh.MustKeyExpr("example.record/t1")); err != nil {
		t.Fatal(err)
	}
	for i := range calls {
		select {
		case payload := <-got:
			if payload != fmt.Sprint(i) {
				t.Fatalf("call %d is %s", i, payload)
			}
		case <-time.After(30 * time.Second):
			t.Fatalf("the device has got %d calls", i)
		}
	}
}

// TestPutsWaitForTheirObjectOnly checks that puts to an object whose method runs delay no others,
// and are written in order afterwards.
func TestPutsWaitForTheirObjectOnly(t *testing.T) {
	r := newRig(t, Config{})
	r.devices(func(c *odgm.Class) { c.Methods["reboot"] = call.Method{Name: "reboot", Device: true} })
	at := odgm.Target{Class: className, Partition: odgm.AnyPartition, ID: "waits"}
	r.tell("example.record/waits/x", "first", nil)
	until(t, "the object is there", func() bool { return r.has("example.record/waits/x") })
	ctx, end := context.WithCancel(t.Context())
	var calling sync.WaitGroup
	calling.Go(func() { _, _ = r.grid.Invoke(ctx, call.Call{Method: "hang"}, at) })
	until(t, "the method runs", func() bool { _, runs := hanging.Load("waits"); return runs })
	const n = maxJobs - 1
	for i := range n {
		r.tell("example.record/waits/x", fmt.Sprint(i), nil)
	}
	r.tell("example.record/other/x", "1", nil)
	until(t, "the other object is written", func() bool { return r.has("example.record/other/x") })
	if got := r.read("example.record/waits/x", nil); got != "example.record/waits/x first" {
		t.Error("a put has not waited for the method")
	}
	// The device answers calls even if no further readings fit, as the method may wait for that.
	inv, err := r.grid.InvokeAsync(t.Context(), call.Call{Method: "reboot"}, at)
	if err != nil {
		t.Fatal(err)
	}
	for range 10 {
		r.tell("example.record/waits/y", "1", nil)
	}
	r.tell("example.record/waits/result/reboot/"+inv.GetId(), "done", nil)
	if inv, err = r.grid.Invocation(t.Context(), className, odgm.AnyPartition, inv.GetId(), true); err != nil || string(inv.GetOutcome().GetPayload()) != "done" {
		t.Errorf("the answer: %v, %v", inv, err)
	}
	if _, err := r.client.Liveliness().DeclareToken(t.Context(), zenoh.MustKeyExpr("example.record/waits")); err != nil {
		t.Fatal(err)
	}
	until(t, "the device is online", func() bool {
		online, _, err := r.grid.Entry(t.Context(), at, "online")
		return err == nil && string(online.Data) == "true"
	})
	end()
	calling.Wait()
	until(t, "the last reading is written", func() bool { return r.has("example.record/waits/y") })
	if got := r.read("example.record/waits/x", nil); got != fmt.Sprintf("example.record/waits/x %d", n-1) {
		t.Errorf("the last of the others is %s", got)
	}
}

// counted returns how often an operation ended with a code.
func counted(t *testing.T, e *Endpoint, operation, code string) uint64 {
	t.Helper()
	var m dto.Metric
	if err := e.metrics.duration.WithLabelValues(operation, code).(prometheus.Histogram).Write(&m); err != nil {
		t.Fatal(err)
	}
	return m.GetHistogram().GetSampleCount()
}

// slowEntries is a grid whose entries can be read once ready is closed.
type slowEntries struct {
	Grid
	ready chan struct{}
}

func (g slowEntries) Entry(ctx context.Context, t odgm.Target, key string) (object.Entry, object.Meta, error) {
	select {
	case <-g.ready:
	case <-ctx.Done():
	}
	return g.Grid.Entry(ctx, t, key)
}

// What was committed before a stop is still published, as rules on the entries rely on it.
func TestChangesBeforeAStop(t *testing.T) {
	r := newRig(t, Config{})
	slow := slowEntries{r.grid, make(chan struct{})}
	behind, err := Open(t.Context(), r.session(r.local), slow, Config{Publish: true})
	if err != nil {
		t.Fatal(err)
	}
	seen, err := r.client.DeclareSubscriber(t.Context(), zenoh.MustKeyExpr("example.record/**"), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.read("example.record/none/*", nil) // answered after the router knows of the subscriber
	const n = 200
	for i := range n {
		change := object.Change{Puts: []object.Entry{{Key: fmt.Sprint("e", i), Data: []byte("1")}}}
		if _, err := r.grid.Write(t.Context(), odgm.Target{Class: className, Partition: odgm.AnyPartition, ID: "t1"}, change, odgm.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	closed := make(chan error)
	go func() { closed <- behind.Close(t.Context()) }()
	until(t, "the endpoint stops", func() bool { return !behind.begin(func() {}) })
	close(slow.ready)
	if err := <-closed; err != nil {
		t.Fatal(err)
	}
	for i := range n {
		select {
		case <-seen.Handler():
		case <-time.After(20 * time.Second):
			t.Fatalf("%d of %d changes are published", i, n)
		}
	}
}

// TestWakingSubscriber checks that a device which subscribes and then declares its token gets its
// wishes and its open calls, and these before a call that is made just then.
func TestWakingSubscriber(t *testing.T) {
	r := newRig(t, Config{})
	r.devices(func(c *odgm.Class) {
		c.Methods["open"], c.Methods["close"] = call.Method{Name: "open", Device: true}, call.Method{Name: "close", Device: true}
	})
	listen := func(s *zenoh.Session) (next func() string) {
		sub, err := s.DeclareSubscriber(t.Context(), zenoh.MustKeyExpr("example.record/t1/**"), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.askOn(s, "example.record/none/*", nil, nil) // answered after the router knows of the subscriber
		return func() string {
			for {
				select {
				case s := <-sub.Handler():
					if kind := strings.Split(s.KeyExpr().String(), "/")[2]; kind != object.Online {
						return kind + " " + s.Payload().String()
					}
				case <-time.After(20 * time.Second):
					return "nothing"
				}
			}
		}
	}
	at, want := odgm.Target{Class: className, Partition: odgm.AnyPartition, ID: "t1"}, []string{"desired 20"}
	command := func(i int) {
		if _, err := r.grid.InvokeAsync(t.Context(), call.Call{Method: []string{"open", "close"}[i%2], Payload: fmt.Append(nil, i)}, at); err != nil {
			t.Fatal(err)
		}
		want = append(want, fmt.Sprint("call ", i))
	}
	published := listen(r.client)
	if _, err := r.grid.Write(t.Context(), at, object.Change{Puts: []object.Entry{{Key: "desired:t", Data: []byte("20")}}}, odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	const calls = 10
	for i := range calls {
		command(i)
	}
	for range want { // the device comes when all that was done before is published
		published()
	}
	device := r.session(r.address)
	next := listen(device)
	if _, err := device.Liveliness().DeclareToken(t.Context(), zenoh.MustKeyExpr("example.record/t1")); err != nil {
		t.Fatal(err)
	}
	until(t, "the device is online", func() bool { return r.has("example.record/t1/online") })
	command(calls)
	for _, want := range want {
		if got := next(); got != want {
			t.Fatalf("the device gets %s, want %s", got, want)
		}
	}
}
