package invoke

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	calls           *prometheus.CounterVec
	callSeconds     *prometheus.HistogramVec
	functionSeconds *prometheus.HistogramVec
	functionRunning *prometheus.GaugeVec
	pending         *prometheus.GaugeVec

	// Metrics that every call needs; a lookup in prometheus would hash their labels each time.
	ended   rows[ending, ended]
	methods rows[methodKey, requests]
}

// outcomeOK is the outcome of calls without an error. That of others is the code of the error.
const outcomeOK = "OK"

type methodKey struct{ class, method string }

type ending struct {
	methodKey
	outcome string
}

// ended holds the metrics for calls of one method with one outcome.
type ended struct {
	count   prometheus.Counter
	seconds prometheus.Observer
}

// call records a finished call.
func (m *metrics) call(class, method, outcome string, took time.Duration) {
	key := ending{methodKey{class, method}, outcome}
	row, ok := m.ended.get(key)
	if !ok {
		row = m.ended.put(key, ended{m.calls.WithLabelValues(class, method, outcome), m.callSeconds.WithLabelValues(class, method)})
	}
	row.count.Inc()
	row.seconds.Observe(took.Seconds())
}

// requests holds the metrics for the requests to the function of one method.
type requests struct {
	seconds prometheus.Observer
	running prometheus.Gauge
}

// request records that a request is sent to the function of a method. The caller reports its end.
func (m *metrics) request(class, method string) requests {
	key := methodKey{class, method}
	row, ok := m.methods.get(key)
	if !ok {
		row = m.methods.put(key, requests{m.functionSeconds.WithLabelValues(class, method), m.functionRunning.WithLabelValues(class, method)})
	}
	row.running.Inc()
	return row
}

// end records that the function has answered, or that nobody waits for it any more.
func (r requests) end(begun time.Time) {
	r.running.Dec()
	r.seconds.Observe(time.Since(begun).Seconds())
}

func newMetrics(r prometheus.Registerer) *metrics {
	buckets := prometheus.ExponentialBuckets(0.0005, 2.5, 13)
	return &metrics{
		calls: register(r, prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "oaas_calls_total", Help: "Calls of methods and stateless functions, by outcome: OK or the code of the failure.",
		}, []string{"class", "method", "outcome"})),
		callSeconds: register(r, prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "oaas_call_seconds", Help: "Time of calls, with waiting and commit.", Buckets: buckets,
		}, []string{"class", "method"})),
		functionSeconds: register(r, prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "oaas_function_seconds", Help: "Time from request to answer of functions, one attempt.", Buckets: buckets,
		}, []string{"class", "method"})),
		functionRunning: register(r, prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "oaas_function_running", Help: "Requests that functions have not answered. On clusters they may wait for an instance.",
		}, []string{"class", "method"})),
		pending: register(r, prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "oaas_invocations_pending",
			Help: "Asynchronous calls that run or wait.",
		}, []string{"class", "partition"})),
	}
}

// register registers a collector and returns it, or returns the existing one if another executor in
// this process has already registered the same collector.
func register[C prometheus.Collector](r prometheus.Registerer, collector C) C {
	if r == nil {
		return collector
	}
	if err := r.Register(collector); err != nil {
		if known, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
			if same, ok := known.ExistingCollector.(C); ok {
				return same
			}
		}
	}
	return collector
}
