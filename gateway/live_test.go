package gateway

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/odgm"
)

// TestLiveQueries watches the objects that match a condition, with both kinds of streams.
func TestLiveQueries(t *testing.T) {
	r := newRig(t, rigOptions{})
	r.set("a", "temp", "31")
	r.set("b", "temp", "3")
	all := r.events(classPath+"/events?where=temp%20%3E%2030", "")
	if all.lastID != "0" {
		t.Errorf("the stream begins at %s", all.lastID)
	}
	plain := r.dial(classPath + "/ws?where=temp%20%3E%2030")
	all.expect(`id|data: {"object_id":"a","cls_id":"example.record","partition_id":0,"version":1,"source":"local","changes":[],"match":"enter","fields":{"temp":31},"position":"…`)
	receive(t, plain, `{"object_id":"a","cls_id":"example.record","partition_id":0,"version":1,"source":"local","changes":[],"match":"enter","fields":{"temp":31}}`)
	at := all.lastID
	r.set("b", "temp", "32")
	change := `{"object_id":"b","cls_id":"example.record","partition_id":0,"version":2,"source":"local","changes":[{"key":"temp","action":"update"}],"match":"enter","fields":{"temp":32}`
	all.expect(`id|data: ` + change + `,"seq":3,…`)
	receive(t, plain, change+"}")
	all.close()
	r.set("a", "temp", "4")
	again := r.events(classPath+"/events?where=temp%20%3E%2030", at)
	// over Zenoh, the change can arrive after the stream has begun, and is then part of the message
	again.expect(`id|data: {"object_id":"b",…`, `id|data: {"object_id":"a",…,"version":2,"source":"local","changes":[…],"match":"leave",…`)
}

// TestBulkCalls calls all objects that match a condition, over HTTP.
func TestBulkCalls(t *testing.T) {
	r := newRig(t, rigOptions{class: func(c *odgm.Class) { c.Partitions = 1 }})
	for _, id := range []string{"a", "b", "c"} {
		r.set(id, "n", "1")
	}
	r.set("c", "n", "7")
	got := r.must(http.StatusAccepted, http.MethodPost, classPath+"/_/invokes/store?where=n%20%3C%205&rate=1000/s", "x", "Content-Type: text/plain")
	if !strings.Contains(got.body, `"where":"n < 5","calls":{"matching":2,"made":`) { // the calls may have begun
		t.Errorf("accepted: %s", got.body)
	}
	at := got.header.Get("Location")
	got = r.must(http.StatusOK, http.MethodGet, at+"?wait=30s", "")
	if !strings.Contains(got.body, `"status":"succeeded","where":"n < 5","calls":{"matching":2,"made":2,"succeeded":2,"failed":0,"cancelled":0}`) {
		t.Errorf("result: %s", got.body)
	}
	r.must(http.StatusAccepted, http.MethodPost, classPath+"/_/invokes/store?where=false", "", "Oaas-Delay: 1h")
	if got = r.must(http.StatusOK, http.MethodGet, classPath+"/bulk-calls", ""); strings.Count(got.body, `"method":"store"`) != 2 ||
		strings.Index(got.body, `"status":"pending","where":"false"`) > strings.Index(got.body, `"where":"n < 5","calls":{"matching":2,"made":2`) {
		t.Errorf("bulk calls: %s", got.body)
	}
	if got = r.must(http.StatusOK, http.MethodGet, at+"/calls?status=succeeded&limit=1", ""); strings.Count(got.body, `"object":`) != 1 || !strings.Contains(got.body, `"next_cursor":"`) {
		t.Errorf("calls: %s", got.body)
	}
	if got = r.must(http.StatusOK, http.MethodGet, at+"/calls?status=failed", ""); got.body != `{"calls":[]}` {
		t.Errorf("failed calls: %s", got.body)
	}
	for path, want := range map[string]string{
		classPath + "/_/invokes/store?where=n%20%3C%20x%20%3E": "1:8",
		classPath + "/_/invokes/store?where=":                  "true selects all objects",
		classPath + "/_/invokes/store?where=true&rate=50/d":    "50/s",
		classPath + "/_/invokes/store?where=true&rate=0":       "50/s",
		classPath + "/0/invokes/store?where=true":              "specify _",
	} {
		if got := r.do(http.MethodPost, path, ""); got.status != http.StatusBadRequest || !strings.Contains(got.body, want) {
			t.Errorf("%s: %d %s", path, got.status, got.body)
		}
	}
	if got := r.do(http.MethodGet, at+"/calls?status=odd", ""); got.status != http.StatusBadRequest {
		t.Errorf("%d %s", got.status, got.body)
	}
	if got := r.do(http.MethodPost, classPath+"/_/invokes/echo?where=x", "to a function"); got.status != http.StatusOK || got.body != "to a function" {
		t.Errorf("the parameter of a stateless function: %d %s", got.status, got.body)
	}
}

// TestPendingCalls lists what runs, waits and is delayed on an object and a class.
func TestPendingCalls(t *testing.T) {
	release := make(chan struct{})
	r := newRig(t, rigOptions{methods: map[string]method{"hang": func(*http.Request, *function.Call) (*function.Reply, error) {
		<-release
		return &function.Reply{}, nil
	}}})
	end := sync.OnceFunc(func() { close(release) })
	t.Cleanup(end)
	for _, call := range []string{"o Prefer: respond-async", "o Prefer: respond-async", "o Oaas-Delay: 1h", "other Oaas-Delay: 1h"} {
		id, header, _ := strings.Cut(call, " ")
		r.must(http.StatusAccepted, http.MethodPost, record0+"/objects/"+id+"/invokes/hang", "", header)
	}
	// list returns what the calls below a path do, from pages of one call.
	list := func(path string) string {
		var states []string
		for cursor, more := "", true; more; more = cursor != "" {
			var page struct {
				Calls []struct {
					Running bool
					Due     string
				}
				Next string `json:"next_cursor"`
			}
			got := r.must(http.StatusOK, http.MethodGet, path+"/calls?limit=1&cursor="+cursor, "")
			if err := json.Unmarshal([]byte(got.body), &page); err != nil || len(page.Calls) > 1 {
				t.Fatal(got.body, err)
			}
			for _, one := range page.Calls {
				switch {
				case one.Running:
					states = append(states, "running")
				case one.Due != "":
					states = append(states, "delayed")
				default:
					states = append(states, "waiting")
				}
			}
			cursor = page.Next
		}
		slices.Sort(states)
		return strings.Join(states, " ")
	}
	object, class := record0+"/objects/o", classPath+"/_"
	until(t, "one call runs", func() bool { return list(object) == "delayed running waiting" })
	r.must(http.StatusAccepted, http.MethodPost, class+"/invokes/hang?where=true", "", "Oaas-Delay: 1h")
	if got := list(class); got != "delayed delayed delayed running waiting" {
		t.Errorf("the calls of the class are %s", got)
	}
	if got := list(record0); got != "delayed delayed delayed running waiting" {
		t.Errorf("the calls of the partition are %s", got)
	}
	end()
	until(t, "two calls have ended", func() bool { return list(object) == "delayed" })
}
