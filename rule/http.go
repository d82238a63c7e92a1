package rule

import (
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/eventing"
)

// Path is where the routes of an engine are: GET returns a [Report], POST to a rule below it takes
// CloudEvents, and DELETE discards what waits for a removed one.
const Path = "/rules"

// List answers with a [Report].
func (e *Engine) List(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(e.Status()) // the client has disconnected
}

// Take takes the CloudEvents of a request for the rule that the path value "name" names. It answers
// 202 once they are on disk or delivered.
func (e *Engine) Take(w http.ResponseWriter, r *http.Request) {
	events, err := eventing.Receive(r, eventing.Limits{})
	if err == nil {
		err = e.Receive(r.PathValue("name"), events)
	}
	if err == nil {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	refuse(w, err)
}

// Drop discards what waits for the removed rule that the path value "name" names.
func (e *Engine) Drop(w http.ResponseWriter, r *http.Request) {
	if err := e.Discard(r.PathValue("name")); err != nil {
		refuse(w, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func refuse(w http.ResponseWriter, err error) {
	f := fault.From(err)
	if isBusy(err) {
		w.Header().Set("Retry-After", strconv.Itoa(retryAfter))
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(f.HTTPStatus())
	_ = json.NewEncoder(w).Encode(map[string]any{"error": map[string]string{"code": string(f.Code), "message": f.Message}}) // as above
}

// retryAfter is the number of seconds after which a full queue may have room.
const retryAfter = 5

// Routes returns the handlers by their patterns.
func (e *Engine) Routes() map[string]http.HandlerFunc {
	return map[string]http.HandlerFunc{"GET " + Path: e.List, "POST " + Path + "/{name}": e.Take, "DELETE " + Path + "/{name}": e.Drop}
}
