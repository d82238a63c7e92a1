package invoke

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
)

func TestQuantile(t *testing.T) {
	for _, test := range []struct {
		seconds     []float64
		median, p95 time.Duration
	}{
		{nil, 0, 0},
		{[]float64{0.5}, 500 * time.Millisecond, 950 * time.Millisecond},
		{[]float64{0.5, 0.5, 3, 3}, time.Second, 3800 * time.Millisecond},
		{[]float64{0.5, 100, 100}, 4 * time.Second, 4 * time.Second}, // beyond the last bound
	} {
		h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "h", Buckets: []float64{1, 2, 4}})
		for _, s := range test.seconds {
			h.Observe(s)
		}
		var value dto.Metric
		if err := h.Write(&value); err != nil {
			t.Fatal(err)
		}
		got := value.GetHistogram()
		if median, p95 := quantile(got, 0.5), quantile(got, 0.95); median != test.median || p95 != test.p95 {
			t.Errorf("%v: %s, %s; want %s, %s", test.seconds, median, p95, test.median, test.p95)
		}
	}
}

// A process that leads its grid again has a new executor, and goes on counting.
func TestStatsOfTerms(t *testing.T) {
	w := newWorld(t)
	w.on("judge", func(rw http.ResponseWriter, r *request) {
		if string(r.body) == "bad" {
			http.Error(rw, "no", http.StatusBadRequest)
		}
	}, stateless)
	_, err := w.plain(t, "judge", "bad", nil)
	wantCode(t, err, fault.FunctionError)
	w.executor = w.newExecutor()
	for _, want := range []uint64{1, 2} {
		if got := w.executor.Stats(class); len(got) != 1 || got[0].Method != "judge" || got[0].Calls != want || got[0].Failures != 1 || got[0].Running != 0 || got[0].Median <= 0 {
			t.Errorf("%+v; want %d calls, 1 failure", got, want)
		}
		if _, err := w.plain(t, "judge", "good", nil); err != nil {
			t.Fatal(err)
		}
	}
	if got := w.executor.Stats("shop.other"); len(got) != 0 {
		t.Errorf("another class has %+v", got)
	}
}

// A function runs until its stream ends.
func TestStatsOfStreams(t *testing.T) {
	w := newWorld(t)
	w.on("count", func(rw http.ResponseWriter, r *request) {
		_, _ = io.WriteString(rw, "one")
		rw.(http.Flusher).Flush()
		<-r.http.Context().Done()
	}, stateless)
	m, err := w.method("count")
	if err != nil {
		t.Fatal(err)
	}
	a, err := w.executor.Invoke(t.Context(), nil, m, call.Call{Ref: object.Ref{Class: class}, Method: "count", Streams: true})
	if err != nil || a.Body == nil {
		t.Fatalf("%+v, %v", a, err)
	}
	if got := w.executor.Stats(class); len(got) != 1 || got[0].Running != 1 {
		t.Errorf("during the stream: %+v", got)
	}
	_ = a.Body.Close()
	_ = a.Body.Close() // as a client may that has left
	if got := w.executor.Stats(class); len(got) != 1 || got[0].Running != 0 {
		t.Errorf("after the stream: %+v", got)
	}
}
