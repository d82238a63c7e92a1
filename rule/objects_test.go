package rule

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/endpoint"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// machines connects a grid with the class factory.machine to the router of a rig.
func (r *rig) machines(method http.HandlerFunc) *odgm.Grid {
	r.t.Helper()
	server := httptest.NewServer(method)
	pool := &http.Transport{}
	r.t.Cleanup(func() { pool.CloseIdleConnections(); server.Close() })
	grid, err := odgm.Open(odgm.Config{})
	if err != nil {
		r.t.Fatal(err)
	}
	r.cleanup(grid.Close)
	end, err := endpoint.Open(r.t.Context(), r.session(), grid, endpoint.Config{})
	if err != nil {
		r.t.Fatal(err)
	}
	r.cleanup(end.Close)
	if err := grid.Deploy(r.t.Context(), odgm.Class{Name: "factory.machine", Package: "factory", Partitions: 3, Methods: map[string]call.Method{
		"cool": {Name: "cool", Function: "fn", URL: server.URL, Transport: pool},
	}}); err != nil {
		r.t.Fatal(err)
	}
	return grid
}

func entry(t *testing.T, grid *odgm.Grid, id, key string) string {
	t.Helper()
	e, _, err := grid.Entry(t.Context(), odgm.Target{Class: "factory.machine", Partition: odgm.AnyPartition, ID: id}, key)
	if err != nil {
		return err.Error()
	}
	return string(e.Data)
}

// Rules write entries and call methods, also if the grid comes later, and calls take effect once.
func TestEntriesAndCalls(t *testing.T) {
	r := newRig(t, Config{}, `
rules:
- {name: one, from: {key: "f/{m}/t"}, to: {entry: "factory.machine/{m}/temperature"}}
- {name: several, from: {key: "f/{m}"}, to: {entry: "factory.machine/{m}"}}
- {name: call, from: {key: "f/{m}/t"}, when: value > 80, to: {call: "factory.machine/{m}/cool", value: '{"by": value - 80}'}, delivery: {backoffDelay: 10ms}}`)
	r.put("f/m1/t", "95")
	r.until("one", "the write waits for the grid", func(s Status) bool { return s.Retries > 0 && s.Queued == 1 })
	var calls atomic.Int32
	grid := r.machines(func(w http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		form, _ := function.CallForm(request.Header.Get("Content-Type"))
		c, err := function.DecodeCall(form, body, function.Limits{})
		if err != nil || string(c.Payload) != `{"by":15}` || c.ContentType != "application/json" || c.Object != "m1" {
			t.Errorf("the call is %+v, %v", c, err)
		}
		if calls.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable) // it is tried again
			return
		}
		w.Header().Set("Content-Type", form.ReplyType())
		_, _ = w.Write(function.EncodeReply(form, &function.Reply{Set: []function.Entry{{Key: "cooled", Value: function.Value{Data: []byte("true")}}}}))
	})
	until(t, "the entry is written", func() bool { return entry(t, grid, "m1", "temperature") == "95" })
	until(t, "the method is called", func() bool { return entry(t, grid, "m1", "cooled") == "true" })
	r.put("f/m1", `{"temperature": null, "state": "off", "speed": 3}`)
	until(t, "the entries are written", func() bool { return entry(t, grid, "m1", "speed") == "3" })
	if got := entry(t, grid, "m1", "state") + " " + entry(t, grid, "m1", "temperature"); !strings.HasPrefix(got, `"off" `) || !strings.Contains(got, "no entry") {
		t.Errorf("the entries are %s", got)
	}
	r.put("f/m2", `{"speed": null, "state": "new"}`)
	until(t, "a new object is made", func() bool { return entry(t, grid, "m2", "state") == `"new"` })
	for _, name := range []string{"one", "several", "call"} {
		r.until(name, "nothing waits", func(s Status) bool { return s.Queued == 0 && len(s.Dropped) == 0 })
	}
}

// For devices, a rule writes as they do: a value that was measured earlier replaces no newer one.
func TestEntriesOfDevices(t *testing.T) {
	r := newRig(t, Config{}, `
rules:
- {name: a, from: {key: "r/{m}"}, to: {entry: "factory.robot/{m}"}}
- {name: b, from: {key: "r/{m}/{entry}"}, to: {entry: "factory.robot/{m}/{entry}"}}
- {name: c, from: {event: {}}, to: {entry: "factory.robot/{event.subject}/event"}}`)
	grid := r.machines(nil)
	if err := grid.Deploy(t.Context(), odgm.Class{Name: "factory.robot", Package: "factory", Devices: &odgm.Devices{}}); err != nil {
		t.Fatal(err)
	}
	value := func(key string) string {
		e, _, err := grid.Entry(t.Context(), odgm.Target{Class: "factory.robot", Partition: odgm.AnyPartition, ID: "m1"}, key)
		if err != nil {
			return "none"
		}
		return string(e.Data)
	}
	r.put("r/m1", `{"speed": 6}`)
	r.put("r/m1", `{"speed": 7, "@time": "2025-01-31T12:00:00Z", "more": true}`)
	until(t, "the last one is written", func() bool { return value("more") == "true" })
	if got := value("speed"); got != "6" {
		t.Errorf("a value that was measured earlier has replaced the newer one: %s", got)
	}
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	for minute, key := range []string{"load", "none", "load", "last"} {
		at := zenoh.Timestamp{Time: wire.NTP64(noon.Add(-time.Duration(minute) * time.Minute)), ID: r.client.ZID()}
		o := &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock, Timestamp: at}
		if err := r.client.Put(t.Context(), zenoh.MustKeyExpr("r/m1/"+key), []byte(fmt.Sprint(minute)), o); err != nil {
			t.Fatal(err)
		}
	}
	r.until("b", "all are written", func(s Status) bool { return s.Delivered == 4 })
	e, _, err := grid.Entry(t.Context(), odgm.Target{Class: "factory.robot", Partition: odgm.AnyPartition, ID: "m1"}, "load")
	if err != nil || string(e.Data) != "0" || time.Unix(0, e.Measured).Sub(noon).Abs() > time.Second {
		t.Errorf("the value of noon is %s of %s, %v", e.Data, time.Unix(0, e.Measured), err)
	}
	for data, year := range map[string]string{"1": "2021", "2": "2020", "3": "2022"} { // the last one counts
		r.post("c", `{"specversion":"1.0","id":"`+data+`","source":"/a","type":"t","subject":"m1","time":"`+year+`-01-31T12:00:00Z","data":`+data+`}`)
		until(t, "the entry is written", func() bool { return value("event") == data })
	}
}

// A call of a device has succeeded when it is stored: the device may be asleep for hours, and finds
// all calls when it is back, each of them once.
func TestCallsOfDevices(t *testing.T) {
	r := newRig(t, Config{}, `
rules:
- {name: c, from: {event: {}}, to: {call: "factory.robot/{event.subject}/reboot"}}`)
	grid := r.machines(nil)
	robots := odgm.Class{Name: "factory.robot", Package: "factory", Devices: &odgm.Devices{}, Methods: map[string]call.Method{
		"reboot": {Name: "reboot", Device: true, Timeout: time.Hour}, // for which a call that waits would wait
	}}
	if err := grid.Deploy(t.Context(), robots); err != nil {
		t.Fatal(err)
	}
	m1 := odgm.Target{Class: "factory.robot", Partition: odgm.AnyPartition, ID: "m1"}
	if _, err := grid.Write(t.Context(), m1, object.Change{Puts: []object.Entry{{Key: "speed", Data: []byte("1")}}}, odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"1", "2", "1"} {
		r.post("c", `{"specversion":"1.0","id":"`+id+`","source":"/a","type":"t","subject":"m1","data":`+id+`}`)
	}
	r.until("c", "all calls are stored", func(s Status) bool { return s.Delivered == 3 && s.Queued == 0 })
	state, _, err := grid.Get(t.Context(), m1, object.Everything)
	if err != nil {
		t.Fatal(err)
	}
	open := map[string]int{}
	for _, e := range state.State {
		if strings.HasPrefix(e.Key, "call:reboot:") {
			open[string(e.Data)]++
		}
	}
	if len(open) != 2 || open["1"] != 1 || open["2"] != 1 {
		t.Errorf("the device finds the calls %v", open)
	}
}

// A rule that writes the entry from whose changes it comes ends. Other rules on the entry do not
// hide that, and the next value of the device begins anew.
func TestEchoes(t *testing.T) {
	r := newRig(t, Config{}, `
rules:
- {name: a, from: {key: "factory.robot/{m}/speed"}, when: value > 100, to: {publish: fast}}
- {name: b, from: {key: "factory.robot/{m}/speed"}, when: value > 100, to: {publish: fast}}
- {name: echo, from: {key: "factory.robot/{m}/speed"}, to: {entry: "factory.robot/{m}/speed", value: value}}
- {name: z, from: {key: "factory.robot/{m}/speed"}, when: value > 100, to: {publish: fast}}`)
	grid := r.machines(nil)
	if err := grid.Deploy(t.Context(), odgm.Class{Name: "factory.robot", Package: "factory", Devices: &odgm.Devices{}}); err != nil {
		t.Fatal(err)
	}
	m1 := odgm.Target{Class: "factory.robot", Partition: odgm.AnyPartition, ID: "m1"}
	for n := range uint64(2) {
		if _, err := grid.Write(t.Context(), m1, object.Change{Puts: []object.Entry{{Key: "speed", Data: []byte("7")}}}, odgm.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		r.until("echo", "the loop has ended", func(s Status) bool { return s.Dropped["loop"] == n+1 && s.Delivered == 10*(n+1) })
	}
}

// Loops through calls end, without making the events of triggers dead letters.
func TestLoopsThroughCalls(t *testing.T) {
	const onEntry, onEvent = `{key: "factory.lamp/l1/n"}`, `{event: {}}`
	for name, c := range map[string]struct {
		from, method string
		target       *record.Target // of a trigger on all entries
		rounds       uint64
	}{
		"a method writes the entry":  {onEntry, "count", nil, 10},
		"a request of the method":    {onEntry, "request", nil, 10},
		"a call of the method":       {onEntry, "nest", nil, 10},
		"a trigger sends an event":   {onEvent, "count", &record.Target{Sink: "/rules/a"}, 5},
		"a trigger calls a method":   {`{key: "factory.lamp/l2/n"}`, "count", &record.Target{Class: "factory.lamp", Object: "l2", Method: "count"}, 5},
		"the entry of a device call": {`{key: "factory.lamp/l1/{path...}"}`, "blink", nil, 10},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Config{}, "rules: [{name: a, from: "+c.from+", to: {call: factory.lamp/l1/"+c.method+"}}]")
			grid := r.machines(nil)
			l1 := odgm.Target{Class: "factory.lamp", Partition: odgm.AnyPartition, ID: "l1"}
			one := object.Change{Puts: []object.Entry{{Key: "n", Data: []byte("1")}}}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
				if request.URL.Path == "/rules/a" {
					r.serve(w, request)
					return
				}
				body, _ := io.ReadAll(request.Body)
				form, _ := function.CallForm(request.Header.Get("Content-Type"))
				made, err := function.DecodeCall(form, body, function.Limits{})
				if err != nil {
					t.Error(err)
					return
				}
				chain, _ := call.Parse(request.Header.Get(function.HeaderChain))
				reply := &function.Reply{}
				switch made.Method {
				case "request":
					_, err = grid.Write(request.Context(), l1, one, odgm.WriteOptions{Chain: chain})
				case "nest":
					_, err = grid.InvokeAsync(request.Context(), call.Call{Method: "count", Chain: chain}, l1)
				default:
					reply.Set = []function.Entry{{Key: "n", Value: function.Value{Data: []byte("1")}}}
				}
				if err != nil {
					t.Error(err)
				}
				w.Header().Set("Content-Type", form.ReplyType())
				_, _ = w.Write(function.EncodeReply(form, reply))
			}))
			pool := &http.Transport{}
			t.Cleanup(func() {
				_ = grid.Undeploy(context.Background(), l1.Class, true)
				pool.CloseIdleConnections()
				server.Close()
			})
			lamps := odgm.Class{Name: l1.Class, Package: "factory", Devices: &odgm.Devices{}, Methods: map[string]call.Method{"blink": {Name: "blink", Device: true}}}
			for _, name := range []string{"count", "request", "nest"} {
				lamps.Methods[name] = call.Method{Name: name, Function: "fn", URL: server.URL, Transport: pool}
			}
			if c.target != nil {
				if c.target.GetSink() != "" {
					c.target.Sink = server.URL + c.target.GetSink()
				}
				for _, on := range []oprc.EventType{oprc.EventType_EVENT_TYPE_DATA_CREATE, oprc.EventType_EVENT_TYPE_DATA_UPDATE} {
					lamps.Triggers = append(lamps.Triggers, &record.ClassTrigger{Name: on.String(), On: on, Condition: `object == "l1"`, Target: c.target})
				}
			}
			if err := grid.Deploy(t.Context(), lamps); err != nil {
				t.Fatal(err)
			}
			if _, err := grid.Write(t.Context(), l1, one, odgm.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			r.until("a", "the loop has ended or goes on", func(s Status) bool { return s.Dropped["loop"] > 0 && s.Delivered >= c.rounds || s.Delivered > 30 })
			if s := r.status("a"); s.Delivered != c.rounds {
				t.Errorf("the rule has had %d rounds, want %d", s.Delivered, c.rounds)
			}
		})
	}
}

// A client that claims many rounds stops no trigger, and the rule does not refuse its event, which
// would become a dead letter.
func TestClaimedRounds(t *testing.T) {
	r := newRig(t, Config{}, "rules: [{name: a, from: {event: {}}, to: {publish: b}}]")
	answers := make(chan int, 100)
	back := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		answer := httptest.NewRecorder()
		r.serve(answer, request)
		answers <- answer.Code
	}))
	t.Cleanup(back.Close)
	if err := r.machines(nil).Deploy(t.Context(), odgm.Class{Name: "factory.lamp", Package: "factory", Devices: &odgm.Devices{}, Triggers: []*record.ClassTrigger{
		{Name: "new", On: oprc.EventType_EVENT_TYPE_DATA_CREATE, Target: &record.Target{Sink: back.URL + "/rules/a"}},
	}}); err != nil {
		t.Fatal(err)
	}
	if _, err := r.engine.objects.ask(t.Context(), &Action{depth: 1000}, "factory.lamp/l1/n", []byte("1"), nil); err != nil {
		t.Fatal(err)
	}
	select {
	case code := <-answers:
		if s := r.status("a"); code != http.StatusAccepted || s.Dropped["loop"] != 1 {
			t.Errorf("the answer is %d, and the rule has dropped %v", code, s.Dropped)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("the trigger sends no event")
	}
}

// A rule that gets the events of the entries which it writes ends, with all rounds in one
// trace.
func TestLoopsThroughTriggers(t *testing.T) {
	const trace = "0af7651916cd43dd8448eb211c80319c"
	for name, to := range map[string]string{
		"one object":  `{entry: "factory.lamp/l1/n", value: value + 1}`,
		"new objects": `{entry: "factory.lamp/l{value}/n", value: value + 1}`,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Config{}, "rules: [{name: a, from: {event: {}}, to: "+to+"}]")
			var untraced atomic.Int32
			back := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
				if !strings.Contains(request.Header.Get("Ce-Traceparent"), trace) {
					untraced.Add(1)
				}
				answer := httptest.NewRecorder()
				if r.serve(answer, request); answer.Code != http.StatusAccepted {
					t.Errorf("the answer is %d, so the event comes again and begins a new loop", answer.Code)
				}
				w.WriteHeader(answer.Code)
			}))
			t.Cleanup(back.Close)
			target := &record.Target{Sink: back.URL + "/rules/a"}
			if err := r.machines(nil).Deploy(t.Context(), odgm.Class{Name: "factory.lamp", Package: "factory", Triggers: []*record.ClassTrigger{
				{Name: "new", On: oprc.EventType_EVENT_TYPE_DATA_CREATE, Target: target},
				{Name: "changed", On: oprc.EventType_EVENT_TYPE_DATA_UPDATE, Target: target},
			}}); err != nil {
				t.Fatal(err)
			}
			r.post("a", `{"specversion":"1.0","id":"1","source":"/a","type":"t","data":0,"traceparent":"00-`+trace+`-b7ad6b7169203331-01"}`)
			r.until("a", "the loop has ended or goes on", func(s Status) bool { return s.Dropped["loop"] > 0 || s.Delivered > 30 })
			if s := r.status("a"); s.Delivered > 10 || untraced.Load() > 0 {
				t.Errorf("the rule has had %d rounds, %d of them outside of the trace", s.Delivered, untraced.Load())
			}
		})
	}
}

// The grid also publishes deletions, and keys in small letters. Loops through these end, too.
func TestEchoesInOtherForms(t *testing.T) {
	for name, to := range map[string]string{
		"deletions":       `{entry: "factory.robot/{m}/on", value: "value == null ? dyn(1) : null"}`,
		"capital letters": `{entry: "factory.robot/{m}", value: '{"On": value + 1}'}`,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Config{}, `rules: [{name: a, from: {key: "factory.robot/{m}/on"}, to: `+to+`}]`)
			grid := r.machines(nil)
			if err := grid.Deploy(t.Context(), odgm.Class{Name: "factory.robot", Package: "factory", Devices: &odgm.Devices{}}); err != nil {
				t.Fatal(err)
			}
			m1 := odgm.Target{Class: "factory.robot", Partition: odgm.AnyPartition, ID: "m1"}
			if _, err := grid.Write(t.Context(), m1, object.Change{Puts: []object.Entry{{Key: "on", Data: []byte("1")}}}, odgm.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			r.until("a", "the loop has ended or goes on", func(s Status) bool { return s.Dropped["loop"] > 0 || s.Delivered > 30 })
			if s := r.status("a"); s.Delivered > 10 {
				t.Errorf("the rule has had %d rounds", s.Delivered)
			}
		})
	}
}

// valves deploys the class factory.valve, whose device v1 exists and is asleep.
func (r *rig) valves() (*odgm.Grid, odgm.Target) {
	r.t.Helper()
	grid, v1 := r.machines(nil), odgm.Target{Class: "factory.valve", Partition: odgm.AnyPartition, ID: "v1"}
	if err := grid.Deploy(r.t.Context(), odgm.Class{Name: v1.Class, Package: "factory", Devices: &odgm.Devices{}, Methods: map[string]call.Method{
		"open": {Name: "open", Device: true}, "close": {Name: "close", Device: true},
	}}); err != nil {
		r.t.Fatal(err)
	}
	if _, err := grid.Write(r.t.Context(), v1, object.Change{Puts: []object.Entry{{Key: "flow", Data: []byte("0")}}}, odgm.WriteOptions{}); err != nil {
		r.t.Fatal(err)
	}
	return grid, v1
}

// The calls of an object are made in the order of their events, whatever their methods are, and
// however the events spell its id.
func TestCallsOfAnObjectInOrder(t *testing.T) {
	r := newRig(t, Config{}, `rules: [{name: a, from: {event: {}}, to: {call: "factory.valve/{event.subject}/{event.type}"}, delivery: {backoffDelay: 5ms}}]`)
	const calls = 40
	for i := range calls { // they wait, as there is no grid yet
		r.post("a", fmt.Sprintf(`{"specversion":"1.0","id":"%d","source":"/a","type":%q,"subject":%q,"data":%[1]d}`,
			i, []string{"open", "close"}[i%2], []string{"v1", "v1", "V1"}[i%3]))
	}
	r.apply("rules: []")
	grid, v1 := r.valves()
	r.apply(`rules: [{name: a, from: {event: {}}, to: {call: "factory.valve/{event.subject}/{event.type}"}}]`)
	r.until("a", "all calls are stored", func(s Status) bool { return s.Delivered == calls })
	o, _, err := grid.Get(t.Context(), v1, object.Selector{Prefixes: []string{object.Call}})
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(o.State, func(a, b object.Entry) int { return cmp.Compare(a.Version, b.Version) })
	for i, e := range o.State {
		if string(e.Data) != fmt.Sprint(i) {
			t.Fatalf("call %d is that of event %s", i, e.Data)
		}
	}
}

// What the grid repeats for a device that connects is no change, so rules do not take it again.
func TestWishesAreTakenOnce(t *testing.T) {
	r := newRig(t, Config{}, `rules: [{name: a, from: {key: "factory.valve/v1/desired/flow"}, to: {publish: wished}}]`)
	grid, v1 := r.valves()
	wished, published := r.subscribe("wished"), r.subscribe("factory.valve/v1/desired/flow")
	wish := func(value string) {
		if _, err := grid.Write(t.Context(), v1, object.Change{Puts: []object.Entry{{Key: "desired:flow", Data: []byte(value)}}}, odgm.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		published()
		if got := wished().Payload().String(); got != value {
			t.Fatalf("the rule has taken %s, want %s", got, value)
		}
	}
	wish("1")
	if _, err := r.client.Liveliness().DeclareToken(t.Context(), zenoh.MustKeyExpr("factory.valve/v1")); err != nil {
		t.Fatal(err)
	}
	published()
	wish("2")
}

// A call that the grid cannot take is given up at once, with the cause.
func TestRefusedCalls(t *testing.T) {
	r := newRig(t, Config{}, `
rules:
- {name: method, from: {key: a}, to: {call: factory.valve/v1/opne}, delivery: {backoffDelay: 1h}}
- {name: device, from: {key: a}, to: {call: factory.valve/v2/open}, delivery: {backoffDelay: 1h}}
- {name: stateless, from: {key: a}, to: {call: factory.valve/open}, delivery: {backoffDelay: 1h}}
- {name: patient, from: {key: a}, to: {call: factory.valve/v1/opne}, delivery: {backoffDelay: 1h, retry: 1}}
- {name: class, from: {key: a}, to: {call: factory.vlave/v1/open}, delivery: {backoffDelay: 1h}}`)
	r.valves()
	r.put("a", "1")
	for name, want := range map[string]string{
		"method": `class factory.valve has no method "opne" of objects; it has: close, open`, "device": "No object exists in factory.valve",
		"stateless": `class factory.valve has no stateless method "open"`,
	} {
		r.until(name, "there was an attempt", func(s Status) bool { return s.LastError != "" })
		if got := r.status(name).LastError; !strings.Contains(got, want) {
			t.Fatalf("%s: %s, want %s", name, got, want)
		}
		r.until(name, "the call is given up", func(s Status) bool { return s.Dropped["refused"] == 1 && s.Queued == 0 })
	}
	for _, name := range []string{"patient", "class"} {
		r.until(name, "the call waits", func(s Status) bool { return s.LastError != "" && s.Queued == 1 && len(s.Dropped) == 0 })
	}
}
