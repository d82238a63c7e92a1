package dev

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// The log has the calls of events from outside, and events that were refused.
func TestEventsAreTold(t *testing.T) {
	dir := fromTemplate(t, "python")
	edit(t, filepath.Join(dir, "oaas-package.yaml"), "    triggers:  ", "    subscriptions: [{type: com.example.added, method: add}]\n    triggers:  ")
	r := open(t, t.TempDir())
	r.deploy(dir)
	event := map[string]string{
		"Ce-Specversion": "1.0", "Ce-Id": "1", "Ce-Source": "/tests", "Ce-Type": "com.example.added", "Ce-Subject": "a", "Content-Type": "application/json",
	}
	send := func(want int, body, name, value string) {
		t.Helper()
		header := map[string]string{}
		for k, v := range event {
			header[k] = v
		}
		header[name] = value
		if status, text := r.request(http.MethodPost, "/events", body, header); status != want {
			t.Errorf("%s %s: got %d %s, want %d", name, value, status, text, want)
		}
	}
	send(http.StatusAccepted, `{"by":2}`, "Ce-Id", "1")
	send(http.StatusUnprocessableEntity, `{"by":-9}`, "Ce-Id", "2")
	send(http.StatusNotFound, ``, "Ce-Type", "com.example.other")
	send(http.StatusBadRequest, ``, "Ce-Specversion", "")
	past := r.past()
	for _, want := range []string{
		"call shop.counter/a add  200", "event com.example.added from /tests",
		"call shop.counter/a add  409", "409", "call 404  no deployed class subscribes", "call 400  event refused: ",
	} {
		if !strings.Contains(past, want) {
			t.Errorf("there is no %q in\n%s", want, past)
		}
	}
}

// The log has the ends of asynchronous calls, also of those that a call of all matching objects has
// made. They have the trace of the request.
func TestEndsOfAsyncCallsAreTold(t *testing.T) {
	dir := fromTemplate(t, "python")
	r := open(t, t.TempDir())
	r.deploy(dir)
	r.mustCall("shop.counter", "a", "add", `{"by":2}`, `{"count":2}`)
	r.mustCall("shop.counter", "b", "add", `{"by":9}`, `{"count":9}`)
	const given = "4bf92f3577b34da6a3ce929d0e0e4736"
	header := map[string]string{"Content-Type": "application/json", "Prefer": "respond-async", "Traceparent": "00-" + given + "-00f067aa0ba902b7-01"}
	for _, path := range []string{"objects/a/invokes/add", "invokes/add?where=count%20%3E%200"} {
		if status, text := r.request(http.MethodPost, "/api/class/shop.counter/_/"+path, `{"by":-5}`, header); status != http.StatusAccepted {
			t.Fatalf("%d %s", status, text)
		}
	}
	r.eventually("the ends are told", func() bool {
		ends := map[string]int{}
		err := r.client.Activity(t.Context(), false, func(a activity.Activity) error {
			if a.Kind == activity.KindCall && a.Trace == given && a.Status != http.StatusAccepted && strings.HasPrefix(a.Call, "0.") {
				ends[fmt.Sprint(a.Object, " ", a.Status)]++
			}
			return nil
		})
		return err == nil && ends["a 409"] == 2 && ends["b 200"] == 1
	})
}

// A call and the call by its trigger have the same trace, and that of the client if there is one.
func TestTraceOfActivities(t *testing.T) {
	dir := fromTemplate(t, "python")
	r := open(t, t.TempDir())
	r.deploy(dir)
	const given = "4bf92f3577b34da6a3ce929d0e0e4736"
	for object, parent := range map[string]string{"a": "", "b": "00-" + given + "-00f067aa0ba902b7-01"} {
		header := map[string]string{"Content-Type": "application/json"}
		if parent != "" {
			header["Traceparent"] = parent
		}
		if status, text := r.request(http.MethodPost, "/api/class/shop.counter/_/objects/"+object+"/invokes/add", `{"by":2}`, header); status != http.StatusOK {
			t.Fatalf("%d %s", status, text)
		}
	}
	traces := map[string]string{} // by kind and object
	r.eventually("both triggers to be told", func() bool {
		err := r.client.Activity(t.Context(), false, func(a activity.Activity) error {
			if a.Trace != "" {
				traces[a.Kind+" "+a.Object] = a.Trace
			}
			return nil
		})
		return err == nil && len(traces) == 4
	})
	if a := traces["call a"]; len(a) != 32 || a == given || traces["trigger a"] != a || traces["call b"] != given || traces["trigger b"] != given {
		t.Errorf("the traces are %v", traces)
	}
}

// A trigger whose condition fails is told with the reason; one that can never work, when the
// package is deployed.
func TestFailingConditionsAreTold(t *testing.T) {
	dir := fromTemplate(t, "python")
	edit(t, filepath.Join(dir, "oaas-package.yaml"), "on: entry.created, entry: count,", `on: entry.created, entry: count, condition: "old < 5",`)
	r := open(t, t.TempDir())
	warned := ""
	if _, err := r.client.Deploy(t.Context(), dir, func(p control.Progress) { warned += p.Message + "\n" }); err != nil {
		t.Fatal(err)
	}
	if want := "classes[0].triggers[0].condition: old is always null for entry.created"; !strings.Contains(warned, want) {
		t.Errorf("got %s, want the warning %q", warned, want)
	}
	r.mustCall("shop.counter", "a", "add", `{"by":2}`, `{"count":2}`)
	r.eventually("the failure is told", func() bool { return r.happened(activity.KindError, "condition of trigger first-count: ") })
}
