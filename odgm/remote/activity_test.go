package remote_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/remote"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
)

// told returns the objects in a log, in order, each followed by + if it has a trace, and by the number of
// activities that were missed before it.
func told(log *activity.Log) string {
	var list []string
	all, _ := log.Since(0)
	for _, a := range all {
		text := a.Object
		if a.Trace != "" {
			text += "+"
		}
		if a.Missed > 0 {
			text += fmt.Sprint(a.Missed)
		}
		list = append(list, text)
	}
	return strings.Join(list, " ")
}

func TestActivity(t *testing.T) {
	endpoint := remotetest.Router(t)
	c := remotetest.Client(t, remotetest.Session(t, endpoint))
	follow := func() *activity.Log {
		log, err := c.Activity(t.Context(), true)
		if err != nil {
			t.Fatal(err)
		}
		return log
	}
	empty := follow()
	shows := func(want string, logs ...*activity.Log) {
		t.Helper()
		for _, log := range logs {
			until(t, want, func() bool { return told(log) == want })
		}
	}
	invoke := func(id string) {
		t.Helper()
		until(t, "a call", func() bool {
			_, err := c.Invoke(t.Context(), call.Call{Method: "echo"}, at(id))
			return err == nil
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	grid, _ := open(t)
	server := remotetest.Serve(t, remotetest.Session(t, endpoint), grid)
	until(t, "the class", func() bool { return len(c.Classes()) > 0 })
	invoke("a")
	until(t, "a call with a trace", func() bool { invoke("b"); return strings.HasSuffix(told(empty), "b+") })
	invoke("c")
	until(t, "the last call", func() bool { return strings.HasSuffix(told(empty), " c+") })
	first := told(empty)
	late := follow() // knows the past, too
	shows(first, late)
	if past, err := c.Activity(ctx, false); err != nil || told(past) != first {
		t.Errorf("the past is %q, %v; want %q", told(past), err, first)
	}
	invoke("d")
	shows(first+" d+", empty, late)

	if err := server.Close(ctx); err != nil {
		t.Fatal(err)
	}
	other, _ := open(t)
	remotetest.Serve(t, remotetest.Session(t, endpoint), other)
	invoke("e")
	until(t, "a call of the next grid", func() bool { return strings.Contains(told(late), " d+ e") })

	// A grid that loses some on the way.
	s := remotetest.Session(t, endpoint)
	key, err := zenoh.NewKeyExpr("oaas/activity/other")
	if err != nil {
		t.Fatal(err)
	}
	publish := func(text string) {
		t.Helper()
		if err := s.Put(t.Context(), key, []byte(text), nil); err != nil {
			t.Fatal(err)
		}
	}
	publish(`not even JSON`)
	publish(`{"log":"x","activities":[{"seq":7,"object":"x"},{"seq":8,"object":"y"}]}`)
	publish(`{"log":"x","activities":[{"seq":8,"object":"y"},{"seq":12,"object":"z","unknown":1}]}`)
	until(t, "the others", func() bool { return strings.HasSuffix(told(late), " x y z3") })
}

// A grid that begins to serve while somebody follows says how much it has left out from the start.
func TestActivityOfBusyGrid(t *testing.T) {
	endpoint := remotetest.Router(t)
	c := remotetest.Client(t, remotetest.Session(t, endpoint))
	log, err := c.Activity(t.Context(), true)
	if err != nil {
		t.Fatal(err)
	}
	grid, _ := open(t)
	busy := &activity.Log{}
	for range 2 * activity.Kept {
		busy.Add(activity.Activity{})
	}
	server, err := remote.NewServer(t.Context(), remotetest.Session(t, endpoint), grid, remote.ServerConfig{Activity: busy})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	count := func() uint64 {
		all, _ := log.Since(0)
		sum := uint64(len(all))
		for _, a := range all {
			sum += a.Missed
		}
		return sum
	}
	until(t, "the news", func() bool { return count() > 0 })
	if got := count(); got != 2*activity.Kept {
		t.Errorf("%d activities are shown or counted as missed, want %d", got, 2*activity.Kept)
	}
	past, err := c.Activity(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	if all, _ := past.Since(0); len(all) != activity.Kept || all[0].Missed != 0 {
		t.Errorf("the past has %d activities after %d that were missed", len(all), all[0].Missed)
	}
}

// A grid that does not say what happens, as it hangs, does not keep others from it.
func TestActivityOfGridThatHangs(t *testing.T) {
	endpoint := remotetest.Router(t)
	key, err := zenoh.NewKeyExpr("oaas/activity/hanging")
	if err != nil {
		t.Fatal(err)
	}
	hangs := make(chan struct{})
	defer close(hangs)
	_, err = remotetest.Session(t, endpoint).DeclareQueryable(t.Context(), key, zenoh.Closure[*zenoh.Query]{Call: func(*zenoh.Query) { <-hangs }}, nil)
	if err != nil {
		t.Fatal(err)
	}
	grid, _ := open(t)
	remotetest.Serve(t, remotetest.Session(t, endpoint), grid)
	c := remotetest.Client(t, remotetest.Session(t, endpoint))
	until(t, "the class", func() bool { return len(c.Classes()) > 0 })
	if _, err := c.Invoke(t.Context(), call.Call{Method: "echo"}, at("a")); err != nil {
		t.Fatal(err)
	}
	log, err := c.Activity(t.Context(), false)
	if err != nil || told(log) != "a" {
		t.Errorf("%q, %v", told(log), err)
	}
}
