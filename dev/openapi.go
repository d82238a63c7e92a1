package dev

import (
	"net/http"
	"slices"

	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/console"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/gateway"
	"github.com/hpcclab/oaas-go/gateway/mqtt"
	"github.com/hpcclab/oaas-go/internal/mux"
	"github.com/hpcclab/oaas-go/internal/openapi"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/rule"
)

// openAPIPath is the path of the OpenAPI document for all routes.
const openAPIPath = "/openapi.json"

// OpenAPI returns the OpenAPI document for all routes of the platform.
func OpenAPI(version string) ([]byte, error) {
	s := openapi.NewSchemas()
	forbidden := openapi.Answers(http.StatusForbidden, openapi.JSON(openapi.Of[failureJSON](s)))
	managed := pm.Operations(s)
	for i := range managed {
		managed[i].Answers = append(managed[i].Answers, forbidden) // returned by localOnly
	}
	return openapi.Document(openapi.Info{
		Title: "oaas", Version: version,
		Description: "The gateway, the Package Manager and the control API of oaas dev. Every GET route answers HEAD too. Routes under /api/v1 are for programs of this machine.",
	}, s, slices.Concat(gateway.Operations(s), managed, operations(s), console.Operations(), mqtt.Operations()))
}

// failureJSON is an error response of the control API.
type failureJSON struct {
	Error control.Error `json:"error"`
}

// operations returns the operations of the control API.
func operations(s *openapi.Schemas) []openapi.Operation {
	failure := openapi.JSON(openapi.Of[failureJSON](s))
	answers := func(success openapi.Answer, fails ...int) []openapi.Answer {
		return append([]openapi.Answer{success}, openapi.Fails(failure, append(fails, http.StatusUnauthorized, http.StatusForbidden)...)...)
	}
	ok := func(c openapi.Content) openapi.Answer { return openapi.Answers(http.StatusOK, c) }
	stream := ok(openapi.Content{control.ContentType: nil})
	flag := openapi.Schema{"type": "boolean"}
	return []openapi.Operation{
		{
			Method: http.MethodPost, Path: control.ProjectsPath, Tag: "local", Summary: "Deploy the project in a folder; the answer is a line for each step",
			Body: &openapi.Body{Content: openapi.JSON(openapi.Of[control.DeployRequest](s))}, Answers: answers(stream, 400, 413, 415),
		},
		{
			Method: http.MethodGet, Path: control.ProjectsPath, Tag: "local", Summary: "List what is served here, with functions",
			Answers: answers(ok(openapi.JSON(openapi.Of[[]control.Project](s)))),
		},
		{
			Method: http.MethodDelete, Path: control.ProjectsPath + "/:package", Tag: "local", Summary: "Delete a package with its deployments",
			Params: []openapi.Param{openapi.Query("purge", "Whether the objects are deleted too.", flag)}, Answers: answers(openapi.Answers(http.StatusNoContent, nil), 400, 404, 409),
		},
		{
			Method: http.MethodGet, Path: control.FunctionsPath, Tag: "local", Summary: "List functions with the state of their instances",
			Answers: answers(ok(openapi.JSON(openapi.Of[[]control.Function](s)))),
		},
		{
			Method: http.MethodGet, Path: control.FunctionsPath + "/:name/logs", Tag: "local", Summary: "Read the output of a function",
			Params: []openapi.Param{
				openapi.Query("follow", "If true, the response continues with new output.", flag),
				openapi.Query("tail", "Number of lines to start with.", openapi.Schema{"type": "integer", "minimum": 0}),
			},
			Answers: answers(stream, 400, 404),
		},
		{
			Method: http.MethodGet, Path: control.StatusPath, Tag: "local", Summary: "Show which function runs for which class",
			Answers: answers(ok(openapi.JSON(openapi.Of[control.Status](s)))),
		},
		{
			Method: http.MethodGet, Path: control.MembersPath, Tag: "local", Summary: "Show the nodes that keep copies of the data, for oaas grid status",
			Answers: answers(ok(openapi.JSON(openapi.Of[[]replica.Status](s))), 404, 409),
		},
		{
			Method: http.MethodPost, Path: control.MembersPath + "/:member/:order", Tag: "local", Summary: "Order a node to lead or drain, kill it or start it",
			Answers: answers(openapi.Answers(http.StatusNoContent, nil), 404, 409, 503),
		},
		{
			Method: http.MethodDelete, Path: control.MembersPath + "/:member/:order", Tag: "local", Summary: "End an order; only drain can be ended",
			Answers: answers(openapi.Answers(http.StatusNoContent, nil), 404, 409, 503),
		},
		{
			Method: http.MethodGet, Path: backup.SavePath, Tag: "local", Summary: "Read the data of classes at one moment, for oaas backup",
			Params:  []openapi.Param{openapi.Query("class", "The only class to read; it can be repeated.", openapi.Schema{"type": "string"})},
			Answers: answers(ok(openapi.Content{backup.ContentType: nil}), 404),
		},
		{
			Method: http.MethodPost, Path: backup.RestorePath, Tag: "local", Summary: "Restore classes or an object, for oaas restore",
			Body: &openapi.Body{Content: openapi.Content{backup.ContentType: nil}}, Answers: answers(openapi.Answers(http.StatusNoContent, nil), 400, 404, 409, 413, 503),
		},
		{
			Method: http.MethodGet, Path: audit.Path, Tag: "access", Summary: "Read who did what, or was refused, a line for each event",
			Params: []openapi.Param{
				openapi.Query("since", "A time, or a period before now such as 1h.", openapi.Schema{"type": "string"}),
				openapi.Query("refused", "Only what was refused.", flag), openapi.Query("follow", "If true, the response continues with new events.", flag),
			},
			Answers: answers(ok(openapi.Content{audit.ContentType: nil}), 400, 404),
		},
		{
			Method: http.MethodGet, Path: rule.Path, Tag: "rules", Summary: "Show what rules do, for oaas rule list",
			Answers: answers(ok(openapi.JSON(openapi.Of[rule.Report](s)))),
		},
		{
			Method: http.MethodDelete, Path: rule.Path + "/:name", Tag: "rules", Summary: "Discard what waits for a removed rule",
			Answers: answers(openapi.Answers(http.StatusNoContent, nil), 400, 404, 503),
		},
		{
			Method: http.MethodPost, Path: rule.Path + "/:name", Tag: "rules", Summary: "Give CloudEvents to a rule; the answer comes when they are on disk",
			Body:    &openapi.Body{Content: openapi.Content{"application/cloudevents+json": nil, "application/cloudevents-batch+json": nil, "application/json": nil}},
			Answers: append([]openapi.Answer{openapi.Answers(http.StatusAccepted, nil)}, openapi.Fails(failure, 400, 401, 403, 404, 413, 415, 429, 503, 508)...),
		},
		{
			Method: http.MethodGet, Path: openAPIPath, Tag: "local", Summary: "This document",
			Answers: []openapi.Answer{ok(openapi.Content{"application/json": {"type": "object"}})},
		},
	}
}

// openAPIRoute adds the route of the document.
func openAPIRoute(handle func(method, path string, h http.Handler), document []byte) {
	serve := mux.File("application/json", document)
	handle(http.MethodGet, openAPIPath, serve)
	handle(http.MethodHead, openAPIPath, serve)
}
