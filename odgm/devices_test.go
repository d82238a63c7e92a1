package odgm

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/stream"
)

// connect simulates a device: it gets its open calls, then those that come, and answers each with
// what answer returns. A result that begins with ! is a failure, and an empty one no answer.
func connect(t *testing.T, g *Grid, class, id string, answer func(method, payload string) string) (disconnect func()) {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	s, err := g.Subscribe(ctx, StreamFilter{Class: class, Partition: AnyPartition, Object: id, Entries: []string{"call:*"}}, stream.Now)
	if err != nil {
		t.Fatal(err)
	}
	reply := func(key, payload string) {
		rest := strings.TrimPrefix(key, object.Call)
		method, _, _ := strings.Cut(rest, ":")
		text := answer(method, payload)
		kind := object.Result
		if strings.HasPrefix(text, "!") {
			kind, text = object.Error, text[1:]
		}
		if text != "" {
			_, err := g.Write(ctx, at(class, id), object.Change{Puts: []object.Entry{{Key: kind + rest, Data: []byte(text)}}}, WriteOptions{})
			if err != nil && ctx.Err() == nil {
				t.Errorf("answer to %s: %v", key, err)
			}
		}
	}
	open, _, err := g.Get(ctx, at(class, id), object.Selector{Prefixes: []string{object.Call}})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, e := range open.State {
			reply(e.Key, string(e.Data))
		}
		for {
			c, err := s.Next(ctx)
			if err != nil {
				return
			}
			for _, e := range c.Entries {
				if e.Action != stream.Deleted {
					reply(e.Key, string(e.Value))
				}
			}
		}
	}()
	return func() {
		stop()
		<-done
		s.Close()
	}
}

func withDevice(t *testing.T, c *clockwork, change func(*Class)) {
	t.Helper()
	class, err := c.Class("test.clock")
	if err != nil {
		t.Fatal(err)
	}
	class.Devices = &Devices{}
	class.Methods, class.Access = maps.Clone(class.Methods), maps.Clone(class.Access) // the grid uses the old ones
	class.Methods["reboot"] = call.Method{Name: "reboot", Device: true}
	class.Methods["quick"] = call.Method{Name: "quick", Device: true, Timeout: 2 * time.Second}
	if change != nil {
		change(&class)
	}
	deploy(t, c.Grid, class)
	put(t, c.Grid, "test.clock", "d", "t")
}

// TestDeviceMethods calls a device that answers, fails, sleeps and wakes, in all the ways in which
// methods are called.
func TestDeviceMethods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *clockwork
		c = newClockwork(t, map[string]func(*function.Call) *function.Reply{
			"careful": func(told *function.Call) *function.Reply { // calls the device of its own object
				got, err := c.Invoke(t.Context(), call.Call{Method: "reboot", Payload: told.Payload}, at("test.clock", "d"))
				if err != nil {
					t.Errorf("a call within a method: %v", err)
				}
				return &function.Reply{Set: []function.Entry{{Key: "rebooted", Value: function.Value{Data: got.Payload}}}}
			},
			"log": none,
		})
		withDevice(t, c, func(class *Class) {
			class.Access["reset"], class.Methods["reset"] = Internal, call.Method{Name: "reset", Device: true}
			class.Triggers = []*record.ClassTrigger{
				{Name: "cool", On: oprc.EventType_EVENT_TYPE_DATA_CREATE, Entry: "hot", Target: &record.Target{Class: class.Name, SameObject: true, Method: "reset", ByHash: true}},
				{Name: "log", On: oprc.EventType_EVENT_TYPE_FUNC_ERROR, Method: "reboot", Target: &record.Target{Class: class.Name, Object: "log", Method: "log", ByHash: true}},
			}
		})
		var mu sync.Mutex
		var calls []string
		took := func() []string { // the calls since the last time
			mu.Lock()
			defer mu.Unlock()
			since := calls
			calls = nil
			return since
		}
		device := func(method, payload string) string {
			mu.Lock()
			calls = append(calls, method+" "+payload)
			mu.Unlock()
			switch payload {
			case `"fail"`:
				return "!the relay is stuck"
			case `"sleep"`:
				return ""
			}
			return "{\"did\":" + payload + "}"
		}
		disconnect := connect(t, c.Grid, "test.clock", "d", device)
		invoke := func(method, payload, key string) string {
			t.Helper()
			answer, err := c.Invoke(t.Context(), call.Call{Method: method, Payload: []byte(payload), IdempotencyKey: key}, at("test.clock", "d"))
			if err != nil {
				return string(fault.CodeOf(err)) + " " + err.Error()
			}
			return fmt.Sprintf("%s %s %v", answer.Payload, answer.ContentType, answer.Replayed)
		}
		expect := func(what, got, want string) {
			t.Helper()
			if got != want {
				t.Errorf("%s: got %q, want %q", what, got, want)
			}
		}
		expect("a call", invoke("reboot", "1", ""), `{"did":1} application/json false`)
		expect("without input", invoke("reboot", "", ""), `{"did":null} application/json false`)
		expect("a failure", invoke("reboot", `"fail"`, ""), "FUNCTION_ERROR the relay is stuck")
		if calls := c.take(); len(calls) != 1 || !strings.HasPrefix(calls[0], "0: log/log ") {
			t.Errorf("the failure has led to the calls %q", calls)
		}
		expect("with a key", invoke("reboot", "2", "k"), `{"did":2} application/json false`)
		expect("again", invoke("reboot", "2", "k"), `{"did":2} application/json true`)
		expect("the key of another call", invoke("reboot", "3", "k")[:20], "IDEMPOTENCY_MISMATCH")
		expect("an internal method", invoke("reset", "", "")[:9], "FORBIDDEN")
		if _, err := c.Invoke(t.Context(), call.Call{Method: "reboot"}, at("test.clock", "nobody")); fault.CodeOf(err) != fault.NoObject {
			t.Errorf("a device that does not exist: %v", err)
		}
		c.invoke("d", "careful")
		expect("set by the method", entry(c.Grid, at("test.clock", "d"), "rebooted"), `{"did":null}`)
		took()
		put(t, c.Grid, "test.clock", "d", "hot")
		time.Sleep(time.Second)
		if got := took(); len(got) != 1 || !strings.HasPrefix(got[0], "reset {") {
			t.Errorf("a trigger has led to the calls %q", got)
		}
		c.set("d", function.Timer{Name: "night", In: "1h", Method: "reboot", Payload: []byte(`"night"`)})
		begun := time.Now()
		expect("no answer", invoke("quick", `"sleep"`, "q"), "DEADLINE_EXCEEDED device test.clock/0/d has not answered quick within 2s: it is not known whether it is connected. An asynchronous call waits for it")
		if waited := time.Since(begun); waited != 2*time.Second {
			t.Errorf("the caller waited %s", waited)
		}

		disconnect()
		presence := func(online bool) {
			t.Helper()
			if _, err := c.Write(t.Context(), at("test.clock", "d"), object.Change{Presence: &object.Presence{Online: online, Session: "1", Lease: time.Hour}}, WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		presence(true)
		expect("the key of a call that has failed, with other input", invoke("quick", "", "q")[:20], "IDEMPOTENCY_MISMATCH")
		expect("online without an answer", invoke("quick", "", ""), "DEADLINE_EXCEEDED device test.clock/0/d has not answered quick within 2s: it is online")
		presence(false)
		expect("offline", invoke("quick", `"sleep"`, "q")[:88], "DEADLINE_EXCEEDED device test.clock/0/d has not answered quick within 2s: it is offline ")
		inv, err := c.InvokeAsync(t.Context(), call.Call{Method: "reboot", Payload: []byte("5"), Delay: time.Minute}, at("test.clock", "d"))
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Hour) // the timer makes a call, too
		took()
		disconnect = connect(t, c.Grid, "test.clock", "d", device)
		defer disconnect()
		done, err := c.Invocation(t.Context(), "test.clock", AnyPartition, inv.GetId(), true)
		if err != nil || string(done.GetOutcome().GetPayload()) != `{"did":5}` {
			t.Errorf("the call that waited for the device: %+v, %v", done, err)
		}
		synctest.Wait()
		if got := took(); len(got) != 2 || got[0] != "reboot 5" && got[1] != "reboot 5" || got[0] != `reboot "night"` && got[1] != `reboot "night"` {
			t.Errorf("after the night, the device got %q", got)
		}
		if timers := c.timers("d"); timers != "" {
			t.Errorf("the timers %q are left", timers)
		}
		stats, err := c.Stats(t.Context())
		if err != nil || stats[0].DeadLetters != 0 || stats[0].Outbox != 0 {
			t.Errorf("%+v, %v; want no events left", stats, err)
		}
	})
}

// TestBulkCallsOfDevices calls three devices, of which one has too many open calls.
func TestBulkCallsOfDevices(t *testing.T) {
	g := openGrid(t, "")
	deploy(t, g, Class{Name: "test.lamp", Partitions: 2, MailboxLimit: 1, Devices: &Devices{}, Methods: map[string]call.Method{"blink": {Name: "blink", Device: true}}})
	for _, id := range []string{"a", "b", "c"} {
		put(t, g, "test.lamp", id, "x")
	}
	if _, err := g.InvokeAsync(t.Context(), call.Call{Method: "blink"}, at("test.lamp", "c")); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"a", "b"} {
		defer connect(t, g, "test.lamp", id, func(string, string) string { return "1" })()
	}
	inv, err := g.InvokeAsync(t.Context(), call.Call{Method: "blink", Bulk: &call.Bulk{Where: "true"}}, Target{Class: "test.lamp", Partition: AnyPartition})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	done, err := g.Invocation(ctx, "test.lamp", AnyPartition, inv.GetId(), true)
	if calls := done.GetBulk().GetCalls(); err != nil || calls.GetSucceeded() != 2 || calls.GetFailed() != 1 {
		t.Errorf("the calls are %v, %v; want two that succeeded and a failed one", calls, err)
	}
}

// TestDeviceCallsAfterRestart restarts the grid while a device has a call and is connected.
func TestDeviceCallsAfterRestart(t *testing.T) {
	dir := t.TempDir()
	class := Class{Name: "test.lamp", Engine: backend.Pebble, Devices: &Devices{}, Methods: map[string]call.Method{"blink": {Name: "blink", Device: true}}}
	g := openGrid(t, dir)
	deploy(t, g, class)
	online := object.Change{Presence: &object.Presence{Online: true, Session: "1", Lease: time.Second}}
	if _, err := g.Write(t.Context(), at("test.lamp", "a"), online, WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	inv, err := g.InvokeAsync(t.Context(), call.Call{Method: "blink", Payload: []byte("7")}, at("test.lamp", "a"))
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	g = openGrid(t, dir)
	deploy(t, g, class)
	defer connect(t, g, "test.lamp", "a", func(_, payload string) string { return payload })()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	done, err := g.Invocation(ctx, "test.lamp", AnyPartition, inv.GetId(), true)
	if err != nil || string(done.GetOutcome().GetPayload()) != "7" {
		t.Errorf("the call is %+v, %v", done, err)
	}
	until(t, "the device is offline", func() bool { return entry(g, at("test.lamp", "a"), object.Online) == "false" })
}

// TestRevertOfDevice brings back what a device was, while it is connected and has an open call.
func TestRevertOfDevice(t *testing.T) {
	g := openGrid(t, "")
	deploy(t, g, Class{
		Name: "test.lamp", Devices: &Devices{}, History: History{Age: time.Hour}, Methods: map[string]call.Method{"blink": {Name: "blink", Device: true}},
	})
	write := func(change object.Change) Written {
		t.Helper()
		done, err := g.Write(t.Context(), at("test.lamp", "a"), change, WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return done
	}
	was := write(object.Change{Puts: []object.Entry{{Key: "mode", Data: []byte("1")}}})
	write(object.Change{Puts: []object.Entry{{Key: "mode", Data: []byte("2")}}, Presence: &object.Presence{Online: true, Session: "1", Lease: time.Hour}})
	inv, err := g.InvokeAsync(t.Context(), call.Call{Method: "blink"}, at("test.lamp", "a"))
	if err != nil {
		t.Fatal(err)
	}
	revert := func(version uint64, mode string) {
		t.Helper()
		if _, err := g.Revert(t.Context(), at("test.lamp", "a"), object.Moment{Version: &version}, object.Everything, object.Expect{}, WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if got := entry(g, at("test.lamp", "a"), "mode"); got != mode {
			t.Errorf("mode is %s, want %s", got, mode)
		}
	}
	revert(was.Version, "1")
	open, err := g.Invocation(t.Context(), "test.lamp", AnyPartition, inv.GetId(), false)
	if err != nil || open.GetState() != record.InvocationState_INVOCATION_STATE_PENDING || entry(g, at("test.lamp", "a"), object.Online) != "true" {
		t.Errorf("the call is %v, %v, and online is %s", open, err, entry(g, at("test.lamp", "a"), object.Online))
	}
	called := write(object.Change{Puts: []object.Entry{{Key: "mode", Data: []byte("3")}}})
	if _, err := g.Cancel(t.Context(), "test.lamp", AnyPartition, inv.GetId()); err != nil {
		t.Fatal(err)
	}
	write(object.Change{Presence: &object.Presence{Session: "1"}})
	revert(called.Version, "3") // when the device was connected, and had the call
	if online, call := entry(g, at("test.lamp", "a"), object.Online), entry(g, at("test.lamp", "a"), "call:blink:"+inv.GetId()); online != "false" || call != "NO_ENTRY" {
		t.Errorf("online is %s, and the call is %s", online, call)
	}
}

// TestMethodBecomesThatOfDevice has a call wait while a deployment moves its method to devices.
func TestMethodBecomesThatOfDevice(t *testing.T) {
	g := openGrid(t, "")
	class := Class{Name: "test.lamp", Devices: &Devices{}, Methods: map[string]call.Method{"blink": {Name: "blink", Function: "fn", URL: "http://127.0.0.1:1"}}}
	deploy(t, g, class)
	put(t, g, "test.lamp", "a", "x")
	inv, err := g.InvokeAsync(t.Context(), call.Call{Method: "blink", Delay: time.Second}, at("test.lamp", "a"))
	if err != nil {
		t.Fatal(err)
	}
	class.Methods = map[string]call.Method{"blink": {Name: "blink", Device: true}}
	deploy(t, g, class)
	done, err := g.Invocation(t.Context(), "test.lamp", AnyPartition, inv.GetId(), true)
	if failure := done.GetOutcome().GetFailure(); err != nil || failure.GetCode() != string(fault.Conflict) || !strings.Contains(failure.GetMessage(), "make the call again") {
		t.Errorf("the call is %+v, %v", done, err)
	}
}
