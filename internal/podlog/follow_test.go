package podlog

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/internal/kube"
)

// TestFollowAfterInterruption follows a pod whose first log ends or fails before its last line.
func TestFollowAfterInterruption(t *testing.T) {
	const old, last = "2026-01-02T03:04:05Z old\n", "2026-01-02T03:04:09Z last\n"
	for _, test := range []struct {
		name string
		tail int
		// first is the first answer, which fails if it is "error". With crash, the container then ends.
		first string
		crash bool
		want  string
	}{
		{name: "no old lines are wanted", tail: 0, want: "last"},
		{name: "the first request fails", tail: 1, first: "error", want: "last"},
		{name: "the container ends meanwhile", tail: 9, first: old, crash: true, want: "old last"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			var asked atomic.Bool
			api := http.NewServeMux()
			api.HandleFunc("/api/v1", func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, `{"resources": [{"name": "pods", "kind": "Pod", "namespaced": true}]}`)
			})
			api.HandleFunc("/api/v1/namespaces/n/pods", func(w http.ResponseWriter, _ *http.Request) {
				state := "running"
				if test.crash && asked.Load() {
					state = "terminated"
				}
				_, _ = fmt.Fprintf(w, `{"items": [{"metadata": {"name": "p", "labels": {%q: "o", %q: "s"}},
					"status": {"containerStatuses": [{"name": "function", "containerID": "c", "state": {%q: {}}}]}}]}`, kube.OwnerLabel, serviceLabel, state)
			})
			api.HandleFunc("/api/v1/namespaces/n/pods/p/log", func(w http.ResponseWriter, r *http.Request) {
				switch query, again := r.URL.Query(), asked.Swap(true); {
				case !again && test.first == "error":
					http.Error(w, "the node is away", http.StatusBadRequest)
				case !again:
					_, _ = io.WriteString(w, test.first)
				case query.Get("tailLines") == "0":
				case query.Get("tailLines") == "1", query.Has("sinceSeconds"):
					_, _ = io.WriteString(w, last)
				default:
					_, _ = io.WriteString(w, old+last)
				}
			})
			server := httptest.NewServer(api)
			defer server.Close()
			ctx, stop := context.WithTimeout(t.Context(), 20*time.Second)
			defer stop()
			l := &Log{
				Request: Request{Namespace: "n", Follow: true, Tail: test.tail}, kube: kube.New(server.URL, server.Client()), sources: []source{{owner: "o", service: "s"}},
			}
			var err error
			if l.pods, err = l.findPods(ctx); err != nil {
				t.Fatal(err)
			}
			var got []string
			err = l.Read(ctx, func(line Line) error {
				if !strings.Contains(line.Text, "read the log") {
					got = append(got, line.Text)
				}
				if line.Text == "last" {
					return io.EOF
				}
				return nil
			})
			if strings.Join(got, " ") != test.want {
				t.Errorf("got %q, %v; want %s", got, err, test.want)
			}
		})
	}
}
