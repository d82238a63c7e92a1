package invoke

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/hpcclab/oaas-go/odgm/call"
)

// Stats returns the statistics of the methods of a class that have been called, sorted by name.
// They include the calls of other executors with the same registry, such as those of earlier terms
// in which this process led the grid.
func (x *Executor) Stats(class string) []call.Stats {
	byMethod := map[string]*call.Stats{}
	each := func(c prometheus.Collector, add func(s *call.Stats, value *dto.Metric, outcome string)) {
		for value := range collect(c) {
			labels := map[string]string{}
			for _, l := range value.GetLabel() {
				labels[l.GetName()] = l.GetValue()
			}
			method := labels["method"]
			if labels["class"] != class {
				continue
			}
			if byMethod[method] == nil {
				byMethod[method] = &call.Stats{Method: method}
			}
			add(byMethod[method], value, labels["outcome"])
		}
	}
	each(x.metrics.calls, func(s *call.Stats, value *dto.Metric, outcome string) {
		n := uint64(value.GetCounter().GetValue())
		s.Calls += n
		if outcome != outcomeOK {
			s.Failures += n
		}
	})
	each(x.metrics.callSeconds, func(s *call.Stats, value *dto.Metric, _ string) {
		h := value.GetHistogram()
		s.Median, s.P95 = quantile(h, 0.5), quantile(h, 0.95)
	})
	each(x.metrics.functionRunning, func(s *call.Stats, value *dto.Metric, _ string) {
		s.Running = int(value.GetGauge().GetValue())
	})
	all := make([]call.Stats, 0, len(byMethod))
	for _, s := range byMethod {
		all = append(all, *s)
	}
	slices.SortFunc(all, func(a, b call.Stats) int { return strings.Compare(a.Method, b.Method) })
	return all
}

// collect returns the values of all metrics of a collector.
func collect(c prometheus.Collector) iter.Seq[*dto.Metric] {
	return func(yield func(*dto.Metric) bool) {
		metrics := make(chan prometheus.Metric)
		go func() {
			defer close(metrics)
			c.Collect(metrics)
		}()
		for m := range metrics { // to the end, as Collect holds a lock until then
			var value dto.Metric
			_ = m.Write(&value) // the metrics of this package can always be read
			yield(&value)
		}
	}
}

// quantile returns a quantile of the times in a histogram: within a bucket, they count as spread
// evenly. Of times beyond the last bound, it returns that bound.
func quantile(h *dto.Histogram, q float64) time.Duration {
	if h.GetSampleCount() == 0 {
		return 0
	}
	wanted := q * float64(h.GetSampleCount())
	from, below := 0.0, 0.0
	for _, b := range h.GetBucket() {
		to, n := b.GetUpperBound(), float64(b.GetCumulativeCount())
		if n >= wanted {
			from += (to - from) * (wanted - below) / (n - below)
			break
		}
		from, below = to, n
	}
	return time.Duration(from * float64(time.Second))
}
