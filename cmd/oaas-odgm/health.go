package main

import (
	"context"
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/hpcclab/oaas-go/odgm/engine/replica"
)

// healthMux returns a mux with metrics and health checks. ready returns what the process does, or
// an error if it is not ready.
func healthMux(metrics *prometheus.Registry, ready func(context.Context) (string, error)) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}))
	for _, path := range []string{"/healthz", "/livez"} {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "ok") })
	}
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		does, err := ready(r.Context())
		if err != nil {
			http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, does)
	})
	return mux
}

// newRegistry returns the metrics that the process has whether or not it serves a grid. The member
// may be nil.
func newRegistry(member *replica.Member) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	if member != nil {
		registry.MustRegister(member.Metrics()...)
	}
	return registry
}
