package odgm

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/odgm/invoke"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// fillWith creates n objects whose entry x has the number of the object.
func fillWith(t *testing.T, g *Grid, class string, n int) {
	t.Helper()
	for i := range n {
		change := object.Change{Puts: []object.Entry{{Key: "x", Data: fmt.Appendf(nil, "%d", i)}}}
		if _, err := g.Write(t.Context(), at(class, fmt.Sprintf("o%02d", i)), change, WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
}

func callWhere(t *testing.T, g *Grid, class, method, where string, every time.Duration) *record.Invocation {
	t.Helper()
	inv, err := g.InvokeAsync(t.Context(), call.Call{Method: method, Payload: []byte("7"), Bulk: &call.Bulk{Where: where, Every: every}}, at(class, ""))
	if err != nil {
		t.Fatal(err)
	}
	return inv
}

// progress returns the state of a bulk call: matching, made, succeeded, failed, cancelled.
func progress(t *testing.T, g *Grid, class, id string, wait bool) string {
	t.Helper()
	inv, err := g.Invocation(t.Context(), class, AnyPartition, id, wait)
	if err != nil {
		t.Fatal(err)
	}
	n := inv.GetBulk().GetCalls()
	return fmt.Sprintf("%s %d: %d %d %d %d", shardState(inv), inv.GetBulk().GetTotal(), n.GetMade(), n.GetSucceeded(), n.GetFailed(), n.GetCancelled())
}

func shardState(inv *record.Invocation) string {
	return strings.ToLower(strings.TrimPrefix(inv.GetState().String(), "INVOCATION_STATE_"))
}

// TestBulkCallsKeepTheirRate calls objects in simulated time, of which some fail.
func TestBulkCallsKeepTheirRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{"reset": func(told *function.Call) *function.Reply {
			if told.Object == "o39" {
				return &function.Reply{Set: []function.Entry{{Key: "no key!"}}}
			}
			return &function.Reply{Payload: []byte("done")}
		}})
		fillWith(t, c.Grid, "test.clock", 40)
		inv := callWhere(t, c.Grid, "test.clock", "reset", "x >= 10", time.Second/2)
		time.Sleep(5*time.Second + 100*time.Millisecond)
		if n := len(c.take()); n < 10 || n > 11 {
			t.Errorf("%d calls in 5 s at 2 in a second", n)
		}
		if got := progress(t, c.Grid, "test.clock", inv.GetId(), true); got != "failed 30: 30 29 1 0" {
			t.Errorf("got %s", got)
		}
		if took := time.Since(c.begun); took < 14*time.Second || took > 17*time.Second {
			t.Errorf("30 calls took %s", took)
		}
		if ended, err := c.Invocation(t.Context(), "test.clock", AnyPartition, inv.GetId(), false); err != nil {
			t.Error(err)
		} else if _, err := invoke.Again(ended); err == nil || !strings.Contains(err.Error(), "has called all objects where x >= 10; call method reset with this condition again") {
			t.Errorf("the bulk call again: %v", err)
		}
		if all, err := c.Bulks(t.Context(), "test.clock"); err != nil || len(all) != 1 || all[0].GetId() != inv.GetId() || all[0].GetBulk().GetCalls().GetFailed() != 1 {
			t.Errorf("the bulk calls are %v, %v", all, err)
		}
		failed, next, err := c.BulkCalls(t.Context(), "test.clock", inv.GetId(), record.InvocationState_INVOCATION_STATE_FAILED, "", 0)
		if err != nil || next != "" || len(failed) != 1 || failed[0].GetObject() != "o39" || !strings.Contains(failed[0].GetOutcome().GetFailure().GetMessage(), "no key!") {
			t.Errorf("got %v, %q, %v", failed, next, err)
		}
	})
}

// TestBulkCallsAreCancelled checks that no object is called after a bulk call was cancelled.
func TestBulkCallsAreCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{"reset": none, "busy": func(*function.Call) *function.Reply {
			time.Sleep(time.Minute)
			return &function.Reply{}
		}})
		fillWith(t, c.Grid, "test.clock", 40)
		slow, stuck := callWhere(t, c.Grid, "test.clock", "reset", "x >= 5", time.Second), callWhere(t, c.Grid, "test.clock", "busy", "x < 5", 0)
		time.Sleep(10*time.Second + 100*time.Millisecond)
		c.take()
		for _, id := range []string{slow.GetId(), stuck.GetId()} {
			if _, err := c.Cancel(t.Context(), "test.clock", AnyPartition, id); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Hour)
		c.want()
		if got := progress(t, c.Grid, "test.clock", slow.GetId(), true); got != "cancelled 35: 11 11 0 0" {
			t.Errorf("got %s", got)
		}
		if got := progress(t, c.Grid, "test.clock", stuck.GetId(), true); got != "cancelled 5: 5 0 0 5" {
			t.Errorf("got %s", got)
		}
	})
}

// TestBulkCallsFollowObjects: objects that have changed or were deleted before their turn comes are
// not called.
func TestBulkCallsFollowObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := &function.Reply{Set: []function.Entry{{Key: "seen", Value: function.Value{Data: []byte("1")}}}}
		c := newClockwork(t, map[string]func(*function.Call) *function.Reply{"reset": none, "busy": func(*function.Call) *function.Reply {
			time.Sleep(time.Minute)
			return seen
		}})
		const objects = 20
		fillWith(t, c.Grid, "test.clock", objects)
		slow := callWhere(t, c.Grid, "test.clock", "reset", "x < 3", time.Minute)
		time.Sleep(70 * time.Second)
		c.want("0: o00/reset 7", "60: o01/reset 7")
		other := object.Change{Puts: []object.Entry{{Key: "x", Data: []byte("3")}}}
		if _, err := c.Write(t.Context(), at("test.clock", "o02"), other, WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		if got := progress(t, c.Grid, "test.clock", slow.GetId(), true); got != "succeeded 3: 2 2 0 0" {
			t.Errorf("an object that does not match any longer: %s", got)
		}
		c.want()

		all := callWhere(t, c.Grid, "test.clock", "busy", "true", 0)
		synctest.Wait()
		for i := range objects { // of which some are being called
			go func() {
				_, _ = c.Delete(t.Context(), at("test.clock", fmt.Sprintf("o%02d", i)), object.Expect{}, WriteOptions{})
			}()
		}
		if got := progress(t, c.Grid, "test.clock", all.GetId(), true); got != "failed 20: 20 16 4 0" {
			t.Errorf("objects that were deleted: %s", got)
		}
		synctest.Wait() // for deletions that came after the call of their object
		if left, _, err := c.ListObjects(t.Context(), "test.clock", AnyPartition, object.Page{}); err != nil || len(left) > 0 {
			t.Errorf("calls have created %v again, %v", left, err)
		}
	})
}

// TestBulkCallsGoOn closes the grid while a bulk call runs, several times. Each object is called
// once.
func TestBulkCallsGoOn(t *testing.T) {
	const objects = 60
	var calls atomic.Int32
	url := serve(t, map[string]method{"add": func(r *http.Request, c *function.Call) (*function.Reply, error) {
		calls.Add(1)
		return add(r, c)
	}})
	dir := t.TempDir()
	class := Class{Name: "test.counter", Partitions: 3, Engine: backend.Pebble, Methods: bind(url, "add")}
	g := openGrid(t, dir)
	deploy(t, g, class)
	fillWith(t, g, class.Name, objects)
	inv := callWhere(t, g, class.Name, "add", "x >= 10 && n == null", 10*time.Millisecond)
	for _, until := range []int32{10, 30} {
		within(t, time.Minute, fmt.Sprint(until, " calls"), func() bool { return calls.Load() >= until })
		if err := g.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		g = openGrid(t, dir)
		deploy(t, g, class)
	}
	if got := progress(t, g, class.Name, inv.GetId(), true); got != "succeeded 50: 50 50 0 0" {
		t.Errorf("got %s", got)
	}
	for i := range objects {
		want := "1"
		if i < 10 {
			want = string(fault.NoEntry)
		}
		if got := entry(g, at(class.Name, fmt.Sprintf("o%02d", i)), "n"); got != want {
			t.Errorf("object %d was called %s times, want %s", i, got, want)
		}
	}
	// The pages of its calls have each of them once.
	seen := map[string]bool{}
	for cursor, more := "", true; more; more = cursor != "" {
		page, next, err := g.BulkCalls(t.Context(), class.Name, inv.GetId(), record.InvocationState_INVOCATION_STATE_UNKNOWN, cursor, 7)
		if err != nil || len(page) > 7 {
			t.Fatal(len(page), err)
		}
		for _, one := range page {
			seen[one.GetObject()] = true
		}
		cursor = next
	}
	if len(seen) != 50 {
		t.Errorf("the pages have %d calls", len(seen))
	}
}

func TestBulkCallsRefused(t *testing.T) {
	g := openGrid(t, "")
	methods := bind("http://fn", "reset", "secret")
	methods["free"] = call.Method{Name: "free", Stateless: true, URL: "http://fn", Transport: http.DefaultTransport}
	deploy(t, g, Class{Name: "test.record", Methods: methods, Access: map[string]string{"secret": Private}})
	fillWith(t, g, "test.record", 2)
	for _, c := range []struct {
		class, method, where string
		partition            int
		want                 fault.Code
		text                 string
	}{
		{"test.record", "reset", "x >", AnyPartition, fault.InvalidArgument, "1:4"},
		{"test.record", "reset", " ", AnyPartition, fault.InvalidArgument, "true selects all"},
		{"test.record", "reset", "true", 0, fault.InvalidArgument, "specify _"},
		{"test.record", "free", "true", AnyPartition, fault.InvalidArgument, "stateless"},
		{"test.record", "secret", "true", AnyPartition, fault.Forbidden, "PRIVATE"},
		{"test.record", "none", "true", AnyPartition, fault.NoFunction, "none"},
		{"test.none", "reset", "true", AnyPartition, fault.NoClass, "test.none"},
	} {
		_, err := g.InvokeAsync(t.Context(), call.Call{Method: c.method, Bulk: &call.Bulk{Where: c.where}}, Target{Class: c.class, Partition: c.partition})
		if fault.CodeOf(err) != c.want || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s of %s where %q: got %v", c.method, c.class, c.where, err)
		}
	}
	first, err := g.InvokeAsync(t.Context(), call.Call{Method: "reset", IdempotencyKey: "k", Bulk: &call.Bulk{Where: "false"}}, at("test.record", ""))
	again, err2 := g.InvokeAsync(t.Context(), call.Call{Method: "reset", IdempotencyKey: "k", Bulk: &call.Bulk{Where: "false"}}, at("test.record", ""))
	_, other := g.InvokeAsync(t.Context(), call.Call{Method: "reset", IdempotencyKey: "k", Bulk: &call.Bulk{Where: "x == 1"}}, at("test.record", ""))
	if err := errors.Join(err, err2); err != nil || first.GetId() != again.GetId() || fault.CodeOf(other) != fault.IdempotencyMismatch {
		t.Errorf("%v, %s and %s, %v", err, first.GetId(), again.GetId(), other)
	}
	if _, _, err := g.BulkCalls(t.Context(), "test.record", first.GetId(), 0, "x", 1); fault.CodeOf(err) != fault.InvalidArgument {
		t.Errorf("got %v", err)
	}
}
