package main

import (
	"context"
	"crypto/subtle"
	"net/http"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/internal/openapi"
	"github.com/hpcclab/oaas-go/pm"
)

// auditRoutes adds the routes of the audit log: operators read it, and the other parts of the
// platform send their events, with the key that they share.
func auditRoutes(handle func(method, path string, h http.Handler), key string, manager *pm.Manager, log *audit.Log) {
	handle(http.MethodGet, audit.Path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, err := manager.Recognize(r)
		if err == nil && caller.Role("") < auth.Operator {
			err = pm.Refusal(caller, auth.Operator, "")
		}
		if err != nil {
			log.Record(auth.Through(auth.With(r.Context(), caller), "http"), auth.Event{Action: auth.ActionRead, Target: "audit", Reason: err.Error()})
			refuse(w, err)
			return
		}
		ctx, end := context.WithCancel(r.Context())
		defer end()
		defer manager.Access().Follow(caller, end)() // who follows the log may lose the role
		log.ServeHTTP(w, r.WithContext(ctx))
	}))
	handle(http.MethodPost, audit.Path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if key == "" || subtle.ConstantTimeCompare([]byte(auth.OfRequest(r)), []byte(key)) != 1 {
			refuse(w, fault.New(fault.Unauthenticated, "only the parts of the platform add events: they send the key in OAAS_ACCESS_KEY, as the Package Manager has it"))
			return
		}
		log.Collect(w, r)
	}))
}

func refuse(w http.ResponseWriter, err error) {
	f := fault.From(err)
	w.Header().Set("Oaas-Error", string(f.Code))
	answerJSON(w, f.HTTPStatus(), map[string]string{"error": f.Message})
}

func auditOperations() []openapi.Operation {
	text, yesNo := openapi.Schema{"type": "string"}, openapi.Schema{"type": "boolean"}
	lines := openapi.Content{audit.ContentType: nil}
	fails := openapi.Fails(openapi.Content{"application/json": nil}, http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound)
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: audit.Path, Tag: "access", Summary: "Read who did what, or was refused, a line for each event",
			Params: []openapi.Param{
				openapi.Query("since", "A time, or a period before now such as 1h.", text),
				openapi.Query("refused", "Only what was refused.", yesNo), openapi.Query("follow", "If true, the response continues with new events.", yesNo),
			},
			Answers: append([]openapi.Answer{openapi.Answers(http.StatusOK, lines)}, fails...),
		},
		{
			Method: http.MethodPost, Path: audit.Path, Tag: "access", Summary: "Add events of another part of the platform",
			Body: &openapi.Body{Content: lines}, Answers: append([]openapi.Answer{openapi.Answers(http.StatusNoContent, nil)}, fails...),
		},
	}
}
