package gateway

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/internal/mux"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// Paths that several routes share.
const (
	pathClass   = "/api/class/:cls"
	pathShard   = pathClass + "/:pid"
	pathObjects = pathShard + "/objects"
	pathObject  = pathObjects + "/:oid"
	pathEntry   = pathObject + "/entries/:key"
	pathTimer   = pathObject + "/timers/:name"
	pathResult  = pathShard + "/results/:id"
	pathLetters = pathShard + "/dead-letters"

	pathEvents = "/events"
)

type dataRoute struct {
	method, path string
	serve        func(*exchange) error
}

// dataRoutes are the routes for clients. Web pages of other origins can use them if the
// configuration allows it.
var dataRoutes = append([]dataRoute{
	{http.MethodGet, "/api/class", listClasses},
	{http.MethodGet, pathClass + "/triggers", listTriggers},
	{http.MethodGet, pathClass + "/indexes", listIndexes},
	{http.MethodGet, pathClass + "/call-stats", listCallStats},
	{http.MethodGet, pathClass + "/timers", listSchedules},
	{http.MethodGet, pathClass + "/bulk-calls", listBulks},
	{http.MethodPost, pathShard + "/invokes/:func", invokeFunction},
	{http.MethodGet, pathShard + "/invokes/:func", invokeFunction},
	{http.MethodPut, pathShard + "/invokes/:func", invokeFunction},
	{http.MethodPatch, pathShard + "/invokes/:func", invokeFunction},
	{http.MethodDelete, pathShard + "/invokes/:func", invokeFunction},

	{http.MethodGet, pathObjects, listObjects},
	{http.MethodGet, pathObject, getObject},
	{http.MethodPut, pathObject, putObject},
	{http.MethodPatch, pathObject, patchObject},
	{http.MethodDelete, pathObject, deleteObject},
	{http.MethodPost, pathObject + "/merge", mergeObject},
	{http.MethodPost, pathObject + "/invokes/:func", invokeMethod},

	{http.MethodGet, pathObject + "/entries", listEntries},
	{http.MethodGet, pathEntry, getEntry},
	{http.MethodPut, pathEntry, putEntry},
	{http.MethodDelete, pathEntry, deleteEntry},

	{http.MethodGet, pathObject + "/calls", listPending},
	{http.MethodGet, pathShard + "/calls", listPendingOfClass},

	{http.MethodGet, pathObject + "/timers", listTimers},
	{http.MethodGet, pathTimer, getTimer},
	{http.MethodPut, pathTimer, putTimer},
	{http.MethodDelete, pathTimer, deleteTimer},

	{http.MethodGet, pathObject + "/history", getHistory},
	{http.MethodGet, pathEntry + "/series", getSeries},
	{http.MethodPost, pathObject + "/revert", revertObject},

	{http.MethodGet, pathResult, getResult},
	{http.MethodPost, pathResult, repeatCall},
	{http.MethodDelete, pathResult, cancelResult},
	{http.MethodGet, pathResult + "/calls", listBulkCalls},

	{http.MethodGet, pathLetters, listLetters},
	{http.MethodPost, pathLetters + "/replay", replayLetters},
	{http.MethodPost, pathLetters + "/drop", dropLetters},

	{http.MethodGet, "/api/can-i", canI},

	{http.MethodPost, pathEvents, takeEvents},
	{http.MethodPost, "/", takeEvents},
}, deviceRoutes()...)

// streamRoutes are the routes on which clients watch changes: as server-sent events and, if
// enabled, over WebSocket.
var streamRoutes = []struct {
	path  string
	watch func(*exchange) (watch, error)
}{
	{pathClass, (*exchange).watchClass},
	{pathShard, (*exchange).watchShard},
	{pathObject, (*exchange).watchObject},
}

// addRoutes adds the gateway's own routes.
func (g *Gateway) addRoutes(metrics http.Handler) {
	data := slices.Clone(dataRoutes)
	for _, r := range streamRoutes {
		data = append(data, dataRoute{http.MethodGet, r.path + pathEvents, func(x *exchange) error { return serveEvents(x, r.watch) }})
		if g.cfg.Streams.WebSocket {
			data = append(data, dataRoute{http.MethodGet, r.path + "/ws", func(x *exchange) error { return serveSocket(x, r.watch) }})
		}
	}
	if g.activity != nil {
		data = append(data, dataRoute{http.MethodGet, activity.Path, listActivity})
	}
	for _, r := range data {
		events := strings.HasSuffix(r.path, pathEvents) || strings.HasPrefix(r.path, pathDevices)
		intake := r.method == http.MethodPost && (r.path == pathEvents || r.path == "/")
		g.add(r.method, r.path, route{serve: r.serve, data: true, events: events && r.method == http.MethodGet, intake: intake})
	}
	for _, path := range []string{pathEvents, "/"} {
		g.add(http.MethodOptions, path, route{serve: agreeToEvents, data: true, free: true})
	}
	if len(g.cfg.CORSOrigins) > 0 {
		var paths []string
		for _, r := range data {
			if r.path != "/" && r.path != pathEvents {
				paths = append(paths, r.path)
			}
		}
		slices.Sort(paths)
		for _, path := range slices.Compact(paths) {
			g.add(http.MethodOptions, path, route{serve: preflight, data: true, free: true})
		}
	}
	for _, path := range []string{"/health", "/healthz", "/livez"} {
		g.add(http.MethodGet, path, route{serve: health, free: true})
	}
	g.add(http.MethodGet, "/readyz", route{serve: ready, free: true})
	g.add(http.MethodGet, "/metrics", route{free: true, serve: func(x *exchange) error {
		metrics.ServeHTTP(&x.w, x.r)
		return nil
	}})
	g.routes.Stray = g.unmatchedHandler()
}

// add adds a route of the gateway. GET routes also accept HEAD.
func (g *Gateway) add(method, path string, rt route) {
	g.name(&rt, method, path)
	g.routes.HandleParams(method, path, func(w http.ResponseWriter, r *http.Request, p mux.Params) { g.serve(&rt, w, r, p) })
	if method == http.MethodGet {
		g.add(http.MethodHead, path, rt)
	}
}

// mount adds a route of Options.Mount.
func (g *Gateway) mount(method, path string, h http.Handler) {
	open, isOpen := h.(mux.Open)
	rt := &route{mounted: true, free: isOpen && !open.Events, intake: open.Events, serve: func(x *exchange) error {
		// This fails on servers without a write deadline, where it is not needed.
		_ = http.NewResponseController(&x.w).SetWriteDeadline(time.Time{})
		ctx := x.ctx.Context
		if method == http.MethodGet { // streams end with the credential; changes are completed
			valid, forget := x.whileValid(ctx)
			defer forget()
			ctx = valid
		}
		h.ServeHTTP(&x.w, x.r.WithContext(ctx))
		return nil
	}}
	g.name(rt, method, path)
	g.routes.Handle(method, path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.serve(rt, w, r, mux.Params{}) }))
}

// name sets what metrics and spans call a route.
func (g *Gateway) name(rt *route, method, path string) {
	rt.template = template(path)
	rt.span, rt.metrics = method+" "+rt.template, g.metrics.of(method, rt.template)
}

// template returns the path of a route as metrics and spans show it: with {name} for what changes.
func template(path string) string {
	parts := strings.Split(path, "/")
	for i, part := range parts {
		if name, ok := strings.CutPrefix(part, ":"); ok {
			parts[i] = "{" + name + "}"
		}
	}
	return strings.Join(parts, "/")
}

// unmatchedHandler returns the handler for requests that no route takes. In the metrics they share
// one route, whatever their path, and so do unknown methods.
func (g *Gateway) unmatchedHandler() http.Handler {
	const none = "(none)"
	routes := map[string]*route{}
	for _, method := range []string{
		http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions, none,
	} {
		routes[method] = &route{serve: stray, free: true, template: none, span: method, metrics: g.metrics.of(method, none)}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rt := routes[r.Method]
		if rt == nil {
			rt = routes[none]
		}
		g.serve(rt, w, r, mux.Params{})
	})
}

// stray answers in the words of OaaS-RS, which has none for a wrong method.
func stray(x *exchange) error {
	if x.w.Header()["Allow"] != nil {
		x.send(http.StatusMethodNotAllowed, nil, nil)
		return nil
	}
	x.send(http.StatusNotFound, contentText, []byte("NOT FOUND"))
	return nil
}
