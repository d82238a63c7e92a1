package odgm

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// clockwork is a class whose methods run in this process, in simulated time.
type clockwork struct {
	*Grid
	t       *testing.T
	methods map[string]func(*function.Call) *function.Reply // nil answers 503

	mu    sync.Mutex
	calls []string // "seconds since the start: object/method payload"
	begun time.Time
}

func newClockwork(t *testing.T, methods map[string]func(*function.Call) *function.Reply) *clockwork {
	c := &clockwork{Grid: openGrid(t, ""), t: t, methods: methods, begun: time.Now()}
	deploy(t, c.Grid, Class{Name: "test.clock", Methods: c.bound(), Access: map[string]string{"secret": Private}})
	return c
}

// bound returns the methods of the class.
func (c *clockwork) bound() map[string]call.Method {
	bound := map[string]call.Method{}
	for name := range c.methods {
		bound[name] = call.Method{Name: name, Function: "fn", URL: "http://fn", Transport: transport(c.answer), State: object.Everything}
	}
	return bound
}

func (c *clockwork) answer(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	told, err := function.DecodeCall(function.JSON, body, function.Limits{})
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	c.calls = append(c.calls, fmt.Sprintf("%.0f: %s/%s %s", time.Since(c.begun).Seconds(), told.Object, told.Method, told.Payload))
	c.mu.Unlock()
	reply := c.methods[told.Method](told)
	if reply == nil {
		return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, nil
	}
	text := function.EncodeReply(function.JSON, reply)
	return &http.Response{
		StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {function.JSONReplyType}}, ContentLength: int64(len(text)), Body: io.NopCloser(bytes.NewReader(text)),
	}, nil
}

func (c *clockwork) invoke(id, method string) {
	c.t.Helper()
	if _, err := c.Invoke(c.t.Context(), call.Call{Method: method}, at("test.clock", id)); err != nil {
		c.t.Fatal(err)
	}
}

func (c *clockwork) set(id string, timer function.Timer) {
	c.t.Helper()
	if _, _, err := c.SetTimer(c.t.Context(), at("test.clock", id), timer, WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
}

// take returns the calls since the last time.
func (c *clockwork) take() []string {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	calls := c.calls
	c.calls = nil
	return calls
}

func (c *clockwork) want(calls ...string) {
	c.t.Helper()
	if got := c.take(); !slices.Equal(got, calls) {
		c.t.Errorf("the calls are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(calls, "\n"))
	}
}

func (c *clockwork) timers(id string) string {
	c.t.Helper()
	all, err := c.Timers(c.t.Context(), at("test.clock", id), "")
	if err != nil {
		c.t.Fatal(err)
	}
	names := make([]string, len(all))
	for i, t := range all {
		names[i] = t.GetName()
	}
	return strings.Join(names, " ")
}

func none(*function.Call) *function.Reply { return &function.Reply{} }

// TestMethodSetsTimers has a method set a timer with its other changes, and the timer's method set
// it again.
func TestMethodSetsTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := make(chan *function.Call, 100)
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{
			"begin": func(*function.Call) *function.Reply {
				return &function.Reply{Timers: []function.Timer{{Name: "tick", In: "10m", Payload: []byte("1"), ContentType: "text/x-n"}, {Name: "gone"}}}
			},
			"tick": func(told *function.Call) *function.Reply {
				all <- told
				reply := &function.Reply{Set: []function.Entry{{Key: "n", Value: function.Value{Data: told.Payload}}}}
				if len(told.Payload) < 15 { // more than a chain of triggers may have
					reply.Timers = []function.Timer{{Name: "tick", In: "1s", Payload: append(told.Payload, '1')}}
				}
				return reply
			},
		})
		c.invoke("o", "begin")
		time.Sleep(10*time.Minute - 1)
		c.want("0: o/begin ")
		if got := c.timers("o"); got != "tick" {
			t.Errorf("the timers are %q", got)
		}
		time.Sleep(time.Nanosecond)
		c.want("600: o/tick 1")
		if seen := <-all; seen.Caller != "timer" || seen.ContentType != "text/x-n" || seen.Options["timer"] != "tick" ||
			seen.Options["due"] != c.begun.Add(10*time.Minute).UTC().Format(time.RFC3339Nano) {
			t.Errorf("the method was called with %+v", seen)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		if n := len(entry(c.Grid, at("test.clock", "o"), "n")); n != 15 || c.timers("o") != "" {
			t.Errorf("the timer ran %d times, and %q is left; want 15 times", n, c.timers("o"))
		}
		stats, err := c.Stats(t.Context())
		if err != nil || stats[0].DeadLetters != 0 || stats[0].Outbox != 0 {
			t.Errorf("%+v, %v; want no events left", stats, err)
		}
	})
}

// TestCancelledTimerDoesNotRun cancels a timer that has fired while another method had the turn of
// the object.
func TestCancelledTimerDoesNotRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{
			"run": none,
			"keep": func(*function.Call) *function.Reply {
				time.Sleep(10 * time.Second)
				return &function.Reply{Timers: []function.Timer{{Name: "a"}, {Name: "b", In: "1m", Method: "run", Payload: []byte("b2")}}}
			},
		})
		for _, name := range []string{"a", "b", "c"} {
			c.set("o", function.Timer{Name: name, In: "5s", Method: "run", Payload: []byte(name)})
		}
		c.invoke("o", "keep")
		c.want("0: o/keep ", "10: o/run c")
		time.Sleep(time.Hour)
		c.want("70: o/run b2")
	})
}

// TestSchedulesAfterAnOutage holds the grid back for an hour.
func TestSchedulesAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{"run": none})
		c.set("o", function.Timer{Name: "all", Cron: "*/20 * * * *", CatchUp: true, Method: "run", Payload: []byte("all")})
		c.set("p", function.Timer{Name: "once", Cron: "*/20 * * * *", Method: "run", Payload: []byte("once")})
		for _, m := range []string{"40m", "30m", "10m"} {
			c.set("q", function.Timer{Name: m, In: m, Method: "run", Payload: []byte(m)})
		}
		release := c.Hold()
		time.Sleep(time.Hour + time.Second)
		c.want()
		release()
		time.Sleep(time.Second)
		calls, byObject := c.take(), map[string][]string{}
		for _, line := range calls {
			id := line[6:7]
			byObject[id] = append(byObject[id], line[12:])
		}
		if got := fmt.Sprint(byObject); got != "map[o:[all all all] p:[once] q:[10m 30m 40m]]" {
			t.Errorf("after an hour, the calls are %s\n%s", got, strings.Join(calls, "\n"))
		}
		time.Sleep(20 * time.Minute)
		if calls := c.take(); len(calls) != 2 {
			t.Errorf("20 minutes later, the calls are %q, want one of each schedule", calls)
		}
	})
}

// TestFailingTimer: a method that fails is tried again, and becomes a dead letter in the end; its
// schedule goes on.
func TestFailingTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mended atomic.Bool
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{"fail": func(*function.Call) *function.Reply {
			if mended.Load() {
				return &function.Reply{}
			}
			return nil
		}})
		c.set("o", function.Timer{Name: "fail", Cron: "@every 1h"})
		time.Sleep(90 * time.Minute)
		if calls := c.take(); len(calls) != 12 {
			t.Errorf("%d attempts, want 12", len(calls))
		}
		dead, err := c.DeadLetters(t.Context(), "test.clock", 0, 0, 10)
		if err != nil || len(dead) != 1 || dead[0].GetKey() != "fail" || c.timers("o") != "fail" {
			t.Errorf("dead letters %v, %v, timers %q", dead, err, c.timers("o"))
		}
		mended.Store(true)
		if _, err := c.Replay(t.Context(), "test.clock", 0, nil, true, false); err != nil {
			t.Fatal(err)
		}
		if calls := c.take(); len(calls) != 1 {
			t.Errorf("sent again: %d calls, want 1", len(calls))
		}
	})
}

// TestFailingTimerDelaysOthers: the calls by the timers of an object keep their order, so one waits
// for the attempts of another, but not for those of other objects. Readonly methods run, too.
func TestFailingTimerDelaysOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mended atomic.Bool
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{
			"run": none, "look": none,
			"fail": func(*function.Call) *function.Reply {
				if mended.Load() {
					return &function.Reply{}
				}
				return nil
			},
		})
		class, err := c.Class("test.clock")
		if err != nil {
			t.Fatal(err)
		}
		look := class.Methods["look"]
		look.ReadOnly = true
		class.Methods = maps.Clone(class.Methods) // the grid uses the old ones
		class.Methods["look"] = look
		deploy(t, c.Grid, class)
		c.set("o", function.Timer{Name: "fail", In: "10s"})
		c.set("o", function.Timer{Name: "run", In: "11s"})
		c.set("p", function.Timer{Name: "look", In: "11s"})
		time.Sleep(20 * time.Second)
		mended.Store(true)
		time.Sleep(time.Minute)
		calls := c.take()
		last := len(calls) - 1
		if !slices.Contains(calls, "11: p/look ") || !strings.HasSuffix(calls[last-1], "o/fail ") || !strings.HasSuffix(calls[last], "o/run ") {
			t.Errorf("the calls are %q; want p/look at 11, and o/run after o/fail", calls)
		}
		if stats, err := c.Stats(t.Context()); err != nil || stats[0].Outbox+stats[0].DeadLetters != 0 {
			t.Errorf("%+v, %v", stats, err)
		}
	})
}

// TestManyTimersAtOnce has more timers due at one moment than fit into a command and into the
// window of the outbox.
func TestManyTimersAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{"run": none})
		const many = 10_000
		due := time.Now().Add(time.Hour).Format(time.RFC3339Nano)
		for n := range many {
			c.set(fmt.Sprint("o", n), function.Timer{Name: "run", At: due})
		}
		time.Sleep(time.Hour + time.Minute)
		calls, seen := c.take(), map[string]bool{}
		for _, line := range calls {
			seen[line] = true
		}
		if len(calls) != many || len(seen) != many {
			t.Errorf("%d calls of %d objects, want %d", len(calls), len(seen), many)
		}
	})
}

func TestRefusedTimers(t *testing.T) {
	g := openGrid(t, "")
	methods := bind(serve(t, map[string]method{
		"typo": func(*http.Request, *function.Call) (*function.Reply, error) {
			return &function.Reply{Timers: []function.Timer{{Name: "rnu", In: "1s"}}}, nil
		},
	}), "typo", "run", "secret")
	methods["page"] = call.Method{Name: "page", Stateless: true}
	deploy(t, g, Class{Name: "test.clock", Methods: methods, Access: map[string]string{"secret": Private}})
	for _, c := range []struct {
		timer function.Timer
		want  fault.Code
	}{
		{function.Timer{Name: "rnu", In: "1s"}, fault.NoFunction},
		{function.Timer{Name: "page", In: "1s"}, fault.InvalidArgument},
		{function.Timer{Name: "secret", In: "1s"}, fault.Forbidden},
		{function.Timer{Name: "run", Cron: "0 0 30 2 *"}, fault.InvalidArgument},
		{function.Timer{Name: "run", In: "soon"}, fault.InvalidArgument},
		{function.Timer{Name: "", In: "1s"}, fault.InvalidArgument},
	} {
		if _, _, err := g.SetTimer(t.Context(), at("test.clock", "o"), c.timer, WriteOptions{}); fault.CodeOf(err) != c.want {
			t.Errorf("%+v: %v, want %s", c.timer, err, c.want)
		}
	}
	_, err := g.Invoke(t.Context(), call.Call{Method: "typo"}, at("test.clock", "o"))
	if fault.CodeOf(err) != fault.BadReply || !strings.Contains(err.Error(), `no method "rnu"`) {
		t.Errorf("a method that sets a timer for no method: %v", err)
	}
	if _, err := g.Timers(t.Context(), at("test.clock", "o"), ""); fault.CodeOf(err) != fault.NoObject {
		t.Errorf("a refused timer has created the object: %v", err)
	}
	if err := g.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := g.refuseTimer("test.clock", "run"); err != nil {
		t.Errorf("a method that ends while the grid is closed cannot set a timer: %v", err)
	}
}

// TestDelayedCalls delays two asynchronous calls, and cancels one.
func TestDelayedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{"run": none})
		var ids []string
		for _, text := range []string{"first", "second"} {
			inv, err := c.InvokeAsync(t.Context(), call.Call{Method: "run", Payload: []byte(text), Delay: 10 * time.Minute}, at("test.clock", "o"))
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, inv.GetId())
		}
		time.Sleep(10*time.Minute - 1)
		c.want()
		if inv, err := c.Cancel(t.Context(), "test.clock", AnyPartition, ids[0]); err != nil || inv.GetState() != record.InvocationState_INVOCATION_STATE_CANCELLED {
			t.Errorf("cancelled: %v, %v", inv, err)
		}
		inv, err := c.Invocation(t.Context(), "test.clock", AnyPartition, ids[1], true)
		if err != nil || inv.GetState() != record.InvocationState_INVOCATION_STATE_SUCCEEDED {
			t.Errorf("awaited: %v, %v", inv, err)
		}
		c.want("600: o/run second")
	})
}

// TestDelayedCallWithKey submits a delayed call again, as a client does that got no answer.
func TestDelayedCallWithKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{"run": none})
		submit := func(payload string, delay time.Duration) (*record.Invocation, error) {
			return c.InvokeAsync(t.Context(), call.Call{Method: "run", Payload: []byte(payload), IdempotencyKey: "k", Delay: delay}, at("test.clock", "o"))
		}
		first, err := submit("a", 10*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if again, err := submit("a", 10*time.Minute); err != nil || again.GetId() != first.GetId() || again.GetDue() != first.GetDue() {
			t.Errorf("submitted again: %v, %v; want the first call %v", again, err, first)
		}
		if _, err := submit("b", 10*time.Minute); fault.CodeOf(err) != fault.IdempotencyMismatch {
			t.Errorf("another call with the same key: %v", err)
		}
		time.Sleep(time.Hour)
		c.want("600: o/run a")
		if again, err := submit("a", 10*time.Minute); err != nil || again.GetState() != record.InvocationState_INVOCATION_STATE_SUCCEEDED {
			t.Errorf("submitted after the end: %v, %v", again, err)
		}
		time.Sleep(time.Hour)
		c.want()
	})
}

// TestTimerOfDeletedObject deletes an object while its timer is due and waits for the turn.
func TestTimerOfDeletedObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{
			"run":  none,
			"keep": func(*function.Call) *function.Reply { time.Sleep(10 * time.Second); return &function.Reply{} },
		})
		c.set("o", function.Timer{Name: "run", In: "5s"})
		c.set("o", function.Timer{Name: "daily", Cron: "@daily", Method: "run"})
		go func() {
			time.Sleep(time.Second)
			if _, err := c.Delete(t.Context(), at("test.clock", "o"), object.Expect{}, WriteOptions{}); err != nil {
				t.Error(err)
			}
		}()
		c.invoke("o", "keep")
		time.Sleep(48 * time.Hour)
		c.want("0: o/keep ")
		if _, err := c.Timers(t.Context(), at("test.clock", "o"), ""); fault.CodeOf(err) != fault.NoObject {
			t.Errorf("the timers of a deleted object: %v", err)
		}
		if stats, err := c.Stats(t.Context()); err != nil || stats[0].Outbox+stats[0].DeadLetters+stats[0].Objects != 0 {
			t.Errorf("%+v, %v; want nothing left", stats, err)
		}
	})
}

// TestMethodOfTimerIsGone deploys a class without the method that a schedule calls, and then with
// it again.
func TestMethodOfTimerIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{"run": none, "other": none})
		c.set("o", function.Timer{Name: "run", Cron: "@every 1h"})
		class, err := c.Class("test.clock")
		if err != nil {
			t.Fatal(err)
		}
		without := class
		without.Methods = map[string]call.Method{"other": class.Methods["other"]}
		deploy(t, c.Grid, without)
		time.Sleep(90 * time.Minute)
		c.want()
		dead, err := c.DeadLetters(t.Context(), "test.clock", 0, 0, 10)
		if err != nil || len(dead) != 1 || !strings.Contains(dead[0].GetReason(), `no method "run"`) {
			t.Errorf("dead letters %v, %v", dead, err)
		}
		deploy(t, c.Grid, class)
		time.Sleep(time.Hour)
		c.want("7200: o/run ")
	})
}
