package gateway

import (
	"encoding/json"
	"net/http"
	"sync"
	"testing"

	"github.com/hpcclab/oaas-go/api/function"
)

// TestCallStats counts the calls of methods, and those that run.
func TestCallStats(t *testing.T) {
	release := make(chan struct{})
	r := newRig(t, rigOptions{methods: map[string]method{"hang": func(*http.Request, *function.Call) (*function.Reply, error) {
		<-release
		return &function.Reply{}, nil
	}}})
	end := sync.OnceFunc(func() { close(release) })
	t.Cleanup(end)
	type stats struct {
		Method                   string
		Calls, Failures, Running int
		Median                   float64 `json:"median_ms"`
		P95                      float64 `json:"p95_ms"`
	}
	read := func(method string) (found stats) {
		var all struct{ Methods []stats }
		got := r.must(http.StatusOK, http.MethodGet, classPath+"/call-stats", "")
		if err := json.Unmarshal([]byte(got.body), &all); err != nil {
			t.Fatal(got.body, err)
		}
		for _, one := range all.Methods {
			if one.Method == method {
				found = one
			}
		}
		return found
	}
	if got := r.must(http.StatusOK, http.MethodGet, classPath+"/call-stats", ""); got.body != `{"methods":[]}` {
		t.Errorf("before the first call: %s", got.body)
	}
	for _, id := range []string{"a", "b"} {
		r.must(http.StatusAccepted, http.MethodPost, record0+"/objects/"+id+"/invokes/hang", "", "Prefer: respond-async")
	}
	until(t, "both calls run", func() bool { return read("hang") == stats{Method: "hang", Running: 2} })
	end()
	until(t, "both calls have ended", func() bool { return read("hang").Calls == 2 })
	if got := read("hang"); got.Running != 0 || got.Failures != 0 || got.Median <= 0 || got.P95 < got.Median {
		t.Errorf("%+v", got)
	}
	if got := r.do(http.MethodPost, record0+"/objects/a/invokes/none", ""); got.status != http.StatusNotFound {
		t.Fatalf("%d %s", got.status, got.body)
	}
	if got := read("none"); got.Calls != 0 {
		t.Errorf("a method that is missing has statistics: %+v", got)
	}
}
