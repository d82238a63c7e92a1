package gateway

import (
	"maps"
	"net/http"
	"slices"

	"github.com/hpcclab/oaas-go/auth/guard"
	"github.com/hpcclab/oaas-go/internal/openapi"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// These types describe the documents that this package encodes by hand. They are only used to
// generate the schemas.
type (
	objectJSON struct {
		Metadata *metadataJSON        `json:"metadata"`
		Event    *eventJSON           `json:"event"`
		Entries  map[string]valueJSON `json:"entries"`
	}
	metadataJSON struct {
		ClsID       string  `json:"cls_id"`
		PartitionID uint32  `json:"partition_id"`
		ObjectID    *string `json:"object_id"`
	}
	valueJSON struct {
		Data []byte `json:"data"`
		Type int    `json:"type"`
	}
	eventJSON struct {
		FuncTrigger map[string]functionTriggersJSON `json:"func_trigger"`
		DataTrigger map[string]entryTriggersJSON    `json:"data_trigger"`
	}
	functionTriggersJSON struct {
		OnComplete []targetJSON `json:"on_complete"`
		OnError    []targetJSON `json:"on_error"`
	}
	entryTriggersJSON struct {
		OnCreate []targetJSON `json:"on_create"`
		OnUpdate []targetJSON `json:"on_update"`
		OnDelete []targetJSON `json:"on_delete"`
	}
	targetJSON struct {
		ClsID       string            `json:"cls_id"`
		PartitionID uint32            `json:"partition_id"`
		ObjectID    *string           `json:"object_id"`
		FnID        string            `json:"fn_id"`
		ReqOptions  map[string]string `json:"req_options"`
	}
	objectRowJSON struct {
		ObjectID   string         `json:"object_id"`
		Version    uint64         `json:"version"`
		EntryCount uint64         `json:"entry_count"`
		Entries    []entryJSON    `json:"entries,omitempty"`
		Fields     map[string]any `json:"fields,omitempty"`
	}
	groupListJSON struct {
		Groups []groupJSON `json:"groups"`
	}
	callStatsListJSON struct {
		Methods []callStatsDocument `json:"methods"`
	}
	indexListJSON struct {
		Indexes []indexDocument `json:"indexes"`
	}
	groupJSON struct {
		Group map[string]any `json:"group,omitempty"`
		Count uint64         `json:"count,omitempty"`
		Sum   map[string]any `json:"sum,omitempty"`
		Avg   map[string]any `json:"avg,omitempty"`
		Min   map[string]any `json:"min,omitempty"`
		Max   map[string]any `json:"max,omitempty"`
	}
	objectListJSON struct {
		Objects    []objectRowJSON `json:"objects"`
		NextCursor string          `json:"next_cursor,omitempty"`
	}
	entryJSON struct {
		Key           string `json:"key"`
		Data          []byte `json:"data"`
		Type          int    `json:"type"`
		Version       uint64 `json:"version"`
		ObjectVersion uint64 `json:"object_version,omitempty"`
		Size          uint64 `json:"size,omitempty"`
		Expires       string `json:"expires,omitempty"`
	}
	entryListJSON struct {
		Entries    []entryJSON `json:"entries"`
		Version    uint64      `json:"version"`
		Expires    string      `json:"expires,omitempty"`
		NextCursor string      `json:"next_cursor,omitempty"`
	}
	submittedJSON struct {
		InvocationID string `json:"invocation_id"`
		Status       string `json:"status"`
		Location     string `json:"location"`
		bulkJSON
	}
	// bulkJSON has the fields of a call of all objects that match a condition.
	bulkJSON struct {
		Where string     `json:"where,omitempty"`
		Calls *tallyJSON `json:"calls,omitempty"`
	}
	tallyJSON struct {
		Matching  uint64 `json:"matching"`
		Made      uint64 `json:"made"`
		Succeeded uint64 `json:"succeeded"`
		Failed    uint64 `json:"failed"`
		Cancelled uint64 `json:"cancelled"`
	}
	callListJSON struct {
		Calls []invocationJSON `json:"calls"`
		Next  string           `json:"next_cursor,omitempty"`
	}
	invocationJSON struct {
		ID       string      `json:"id"`
		Object   *string     `json:"object"`
		Method   string      `json:"method"`
		Status   string      `json:"status"`
		Running  bool        `json:"running,omitempty"`
		PartOf   string      `json:"part_of,omitempty"`
		Created  *string     `json:"created"`
		Due      string      `json:"due,omitempty"`
		Finished *string     `json:"finished"`
		Result   *resultJSON `json:"result"`
		Error    *outcomeErr `json:"error"`
		bulkJSON
	}
	resultJSON struct {
		Payload     []byte `json:"payload"`
		ContentType string `json:"content_type"`
	}
	outcomeErr struct {
		Code    string `json:"code"`
		Message string `json:"message"`
		Status  int    `json:"status"`
	}
	errorJSON struct {
		Error faultJSON `json:"error"`
	}
	faultJSON struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	problemJSON struct {
		Type   string `json:"type"`
		Title  string `json:"title"`
		Status int    `json:"status"`
		Detail string `json:"detail"`
		Code   string `json:"code"`
	}
	classListJSON struct {
		Classes []classDocument `json:"classes"`
	}
	triggerListJSON struct {
		Triggers []triggerDocument `json:"triggers"`
	}
	timerListJSON struct {
		Timers []timerDocument `json:"timers"`
	}
	versionJSON struct {
		Version uint64 `json:"version"`
	}
	countJSON struct {
		Count int `json:"count"`
	}
)

// Error statuses that several routes share.
var (
	readFails   = []int{400, 404, 429, 503, 504}
	changeFails = []int{400, 403, 404, 409, 412, 413, 415, 429, 503, 504, 508}
)

// Operations returns the OpenAPI operations of the gateway's own routes.
func Operations(s *openapi.Schemas) []openapi.Operation {
	d := documenter{s: s, failure: openapi.Content{typeJSON: openapi.Of[errorJSON](s), typeProblem: openapi.Of[problemJSON](s)}}
	return slices.Concat(d.objects(), d.entries(), d.devices(), d.calls(), d.timers(), d.history(), d.others(), d.streams(), d.free())
}

// documenter creates the OpenAPI operations of the gateway.
type documenter struct {
	s       *openapi.Schemas
	failure openapi.Content
}

// answers returns the successful responses, those for the error statuses in fails, and those for
// callers without a credential or the right.
func (d documenter) answers(fails []int, success ...openapi.Answer) []openapi.Answer {
	fails = append([]int{http.StatusUnauthorized, http.StatusForbidden}, fails...)
	return append(success, openapi.Fails(d.failure, fails...)...)
}

var (
	text       = openapi.Schema{"type": "string"}
	noBody     = openapi.Content(nil)
	anyContent = openapi.Content{"*/*": nil}
	count      = openapi.Schema{"type": "integer", "minimum": 0}
	duration   = openapi.Schema{"type": "string", "pattern": "^[1-9][0-9]{0,2}(ms|s)$"}
	yesNo      = openapi.Schema{"type": "boolean"}

	partitionPart = openapi.PathPart("pid", "Number of the partition, or _ to select it by the id of the object.",
		openapi.Schema{"type": "string", "pattern": "^(_|[0-9]{1,5})$"})
	objectPart = openapi.PathPart("oid", "Id of the object; upper case becomes lower case.",
		openapi.Schema{"type": "string", "minLength": 1, "maxLength": 160, "pattern": "^[A-Za-z0-9._:-]+$"})
	pageParams = []openapi.Param{
		openapi.Query("prefix", "Prefix of the ids or keys.", text),
		openapi.Query("limit", "Maximum number of rows, up to 1000; 0 means 100. A page of entries also ends at 8 MiB.", count),
		openapi.Query("cursor", "next_cursor of the previous page.", text),
		openapi.Query("values", "Number of bytes, up to 4096, after which values are cut; size is then the length of the whole value. "+
			"Objects are listed with their first 20 entries.", count),
	}
	rowParams = []openapi.Param{
		openapi.Query("skip", "Number of objects to leave out at the beginning; not with cursor, prefix, where, sort or fields.", count),
		openapi.Query("row", "Return how many objects are before the page, too; not with skip, prefix, where, sort or fields.", yesNo),
	}
	// findParams select objects by their state. Lists are separated by commas.
	findParams = []openapi.Param{
		openapi.Query("where", "Condition in CEL over the entries, such as temperature > 30 && online; id and version too. With where, sort or fields, limit can be 50000.", text),
		openapi.Query("sort", "Entries by which the objects are sorted, or id or version; a leading - means descending.", text),
		openapi.Query("fields", "Entries that are returned with each object, as JSON; prefixes end with *.", text),
		openapi.Query("count", "Return the number of the objects instead of the objects.", yesNo),
		openapi.Query("sum", "Return the sums of these entries instead of the objects; avg, min and max are like it.", text),
		openapi.Query("avg", "See sum.", text), openapi.Query("min", "See sum.", text), openapi.Query("max", "See sum.", text),
		openapi.Query("group", "Return the numbers for each value of these entries.", text),
	}
	ifMatch = openapi.Header("If-Match", "Version that the object must have, in quotes, or *.", text)
	// maxStale is for reads. Answers have the header Age then.
	maxStale = openapi.Header("Cache-Control", "max-stale accepts a copy that lacks the newest changes, max-stale=SECONDS one that is not older; "+
		"the header Age of the answer has its age.", text)
	asOf        = openapi.Query("as_of", "Read the past: a time such as 2026-01-31T18:00:00Z, a time before now such as 2h, or a version such as v12.", text)
	ifNoneMatch = openapi.Header("If-None-Match", "* for an object that must not exist; for reads, versions that the client already has.", text)
)

func (d documenter) objects() []openapi.Operation {
	params := []openapi.Param{partitionPart, objectPart}
	document := openapi.Content{typeJSON: openapi.Of[objectJSON](d.s), typeProtobuf: nil}
	body := &openapi.Body{Content: openapi.Content{typeJSON: objectBody, typeProtobuf: nil, typeOctets: nil}}
	guarded := append(slices.Clone(params), ifMatch, ifNoneMatch)
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: pathObjects, Tag: "objects", Summary: "List the objects of a partition", Params: append(slices.Concat(pageParams, findParams, rowParams), partitionPart, maxStale,
				openapi.Query("as_of", "Refused: only single objects can be read as they were.", text)),
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Schema{"anyOf": []any{openapi.Of[objectListJSON](d.s), openapi.Of[groupListJSON](d.s)}}))),
		},
		{
			Method: http.MethodGet, Path: pathObject, Tag: "objects", Summary: "Read an object, as JSON or protobuf", Params: append(slices.Clone(params), ifNoneMatch, maxStale, asOf),
			Answers: d.answers(readFails, openapi.Answers(200, document), openapi.Answers(304, noBody)),
		},
		{
			Method: http.MethodPut, Path: pathObject, Tag: "objects", Summary: "Write entries of an object; others stay unchanged", Params: guarded, Body: body,
			Answers: d.answers(changeFails, openapi.Answers(200, noBody)),
		},
		{
			Method: http.MethodPatch, Path: pathObject, Tag: "objects", Summary: "Set and delete entries of an object in one step", Params: guarded,
			Body:    &openapi.Body{Content: openapi.JSON(patchBody)},
			Answers: d.answers(changeFails, openapi.Answers(200, openapi.JSON(openapi.Of[versionJSON](d.s)))),
		},
		{
			Method: http.MethodDelete, Path: pathObject, Tag: "objects", Summary: "Delete an object; the header Oaas-Existed reports whether it existed", Params: guarded,
			Answers: d.answers(changeFails, openapi.Answers(204, noBody)),
		},
		{
			Method: http.MethodPost, Path: pathObject + "/merge", Tag: "objects", Summary: "Merge entries into an object", Params: guarded, Body: body,
			Answers: d.answers(changeFails, openapi.Answers(200, document)),
		},
	}
}

var (
	// objectBody is the schema of objects in write requests. Missing fields are empty.
	objectBody = openapi.Schema{"type": "object", "required": []string{"entries"}, "properties": map[string]any{"entries": valuesBody("data", "type")}}
	patchBody  = openapi.Schema{"type": "object", "properties": map[string]any{
		"set": valuesBody("data"), "delete": openapi.Schema{"type": "array", "items": text}, "expected_version": count,
	}}
)

// valuesBody returns the schema of entries in write requests, whose values have these fields.
func valuesBody(required ...string) openapi.Schema {
	return openapi.Schema{"type": "object", "additionalProperties": openapi.Schema{
		"type": "object", "required": required,
		"properties": map[string]any{
			"data": openapi.Schema{"type": "string", "contentEncoding": "base64", "pattern": "^([A-Za-z0-9+/]{4})*$"},
			"type": openapi.Schema{"type": "integer", "enum": []int{0, 1}},
		},
	}}
}

func (d documenter) entries() []openapi.Operation {
	params := []openapi.Param{partitionPart, objectPart, openapi.PathPart("key", "Key of the entry; upper case becomes lower case.", objectPart.Schema)}
	guarded := append(slices.Clone(params), ifMatch, ifNoneMatch)
	entry := openapi.Content{typeOctets: nil, typeJSON: openapi.Of[entryJSON](d.s), typeProtobuf: nil}
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: pathObject + "/entries", Tag: "entries", Summary: "List the entries of an object",
			Params:  append(slices.Clone(pageParams), partitionPart, objectPart, maxStale, asOf),
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[entryListJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathEntry, Tag: "entries", Summary: "Read an entry: its bytes, or as JSON or protobuf",
			Params:  append(slices.Clone(params), ifNoneMatch, maxStale, asOf),
			Answers: d.answers(readFails, openapi.Answers(200, entry), openapi.Answers(304, noBody)),
		},
		{
			Method: http.MethodPut, Path: pathEntry, Tag: "entries", Summary: "Write an entry",
			Params:  append(guarded, openapi.Query("type", "Type of the value: 0 is bytes, 1 a CRDT map.", openapi.Schema{"type": "integer", "enum": []int{0, 1}})),
			Body:    &openapi.Body{Optional: true, Content: openapi.Content{typeOctets: nil}},
			Answers: d.answers(changeFails, openapi.Answers(200, noBody)),
		},
		{
			Method: http.MethodDelete, Path: pathEntry, Tag: "entries", Summary: "Delete an entry; the header Oaas-Existed reports whether it existed",
			Params: guarded, Answers: d.answers(changeFails, openapi.Answers(204, noBody)),
		},
	}
}

func (d documenter) devices() (list []openapi.Operation) {
	params := []openapi.Param{
		objectPart, openapi.PathPart("key", "Key of the entry, or its first part.", objectPart.Schema),
		openapi.PathPart("name", "Second part of the key: desired/temperature is the entry desired:temperature.", objectPart.Schema),
		openapi.PathPart("part", "All further parts, with a colon between them.", objectPart.Schema),
	}
	body := &openapi.Body{Optional: true, Content: anyContent}
	for i, path := range devicePaths {
		what, parts := "the value of an entry", params[:i+1]
		if i == 0 {
			what = "several entries, as a JSON object"
		}
		written := append(slices.Clone(parts), ifMatch, ifNoneMatch)
		list = append(list, openapi.Operation{
			Method: http.MethodGet, Path: path, Tag: "devices", Summary: "Read " + what + ". With Accept: text/event-stream, it is followed by each change",
			Params: append(slices.Clone(parts), ifNoneMatch), Answers: d.answers(readFails, openapi.Answers(200, anyContent), openapi.Answers(304, noBody)),
		}, openapi.Operation{
			Method: http.MethodDelete, Path: path, Tag: "devices", Summary: "Delete the object or the entry; the header Oaas-Existed reports whether it existed",
			Params: written, Answers: d.answers(changeFails, openapi.Answers(204, noBody)),
		})
		for _, verb := range []string{http.MethodPut, http.MethodPost} {
			list = append(list, openapi.Operation{
				Method: verb, Path: path, Tag: "devices", Summary: "Write " + what,
				Params: append(slices.Clone(written), openapi.Header("Oaas-Time", "When it was measured, such as 2026-01-31T12:00:00Z.", text)), Body: body,
				Answers: d.answers(changeFails, openapi.Answers(200, noBody)),
			})
		}
	}
	return list
}

func (d documenter) calls() []openapi.Operation {
	params := []openapi.Param{
		openapi.Header("Prefer", "respond-async returns 202 before the call has run.", text),
		openapi.Header("Idempotency-Key", "Repeated calls with the same key return the stored result.", text),
		openapi.Header("Oaas-Delay", "With POST: the call runs after this time, such as 10m; the answer is 202.", text),
		openapi.Header("Oaas-Timeout", "Timeout of the call, such as 5s.", duration),
	}
	method := append(slices.Clone(params), partitionPart, objectPart)
	body := &openapi.Body{Optional: true, Content: anyContent}
	called := []openapi.Answer{
		openapi.Answers(200, anyContent), openapi.Answers(202, openapi.JSON(openapi.Of[submittedJSON](d.s))),
		{Doc: "The reason of the failure, or the response of the function with its own status", Content: anyContent},
	}
	result := append(params[3:], partitionPart)
	invocation := openapi.JSON(openapi.Of[invocationJSON](d.s))
	outcome := openapi.Content{typeJSON: openapi.Schema{"anyOf": []any{openapi.Of[invocationJSON](d.s), openapi.Schema{}}}, "*/*": nil}
	var functions []openapi.Operation
	matching := append(slices.Clone(params),
		openapi.Query("where", "With POST, for a method of objects: call it on all objects for which this condition holds, such as temperature > 30.", text),
		openapi.Query("rate", "With where: the most calls in a time, such as 50/s.", text))
	for _, verb := range []string{http.MethodPost, http.MethodGet, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		o := openapi.Operation{
			Method: verb, Path: pathShard + "/invokes/:func", Tag: "calls", Params: matching, Answers: called,
			Summary: "Call a stateless function of a class, which receives the request unchanged; the partition is ignored",
		}
		if verb != http.MethodGet {
			o.Body = body
		}
		if verb != http.MethodPost {
			o.Answers = []openapi.Answer{called[0], called[2]} // none runs later
		}
		functions = append(functions, o)
	}
	return append(functions, []openapi.Operation{
		{
			Method: http.MethodPost, Path: pathObject + "/invokes/:func", Tag: "calls", Summary: "Call a method of an object",
			Params: method, Body: body, Answers: called,
		},
		{
			Method: http.MethodGet, Path: pathResult, Tag: "calls", Summary: "Get the result of an asynchronous call",
			Params: append(slices.Clone(result), openapi.Query("wait", "How long to wait for the result, such as 30s.", duration),
				openapi.Query("raw", "Return the same response as the call itself.", yesNo)),
			Answers: d.answers(readFails, openapi.Answers(200, outcome), openapi.Answers(202, invocation),
				openapi.Answer{Doc: "With raw: the failure of the call", Content: anyContent}),
		},
		{
			Method: http.MethodGet, Path: pathResult + "/calls", Tag: "calls", Summary: "List the calls that were made for the objects that match a condition",
			Params: []openapi.Param{
				partitionPart, openapi.Query("status", "Only calls in this state: pending, succeeded, failed or cancelled.", text),
				openapi.Query("limit", "Maximum number of calls.", count), openapi.Query("cursor", "The next_cursor of the page before.", text),
			},
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[callListJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathObject + "/calls", Tag: "calls",
			Summary: "List the asynchronous calls of an object that have not ended: those that run, wait or are delayed",
			Params: []openapi.Param{
				partitionPart, objectPart, openapi.Query("limit", "Maximum number of calls.", count), openapi.Query("cursor", "The next_cursor of the page before.", text),
			},
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[callListJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathShard + "/calls", Tag: "calls", Summary: "List the asynchronous calls of a class that have not ended",
			Params: []openapi.Param{
				partitionPart, openapi.Query("limit", "Maximum number of calls.", count), openapi.Query("cursor", "The next_cursor of the page before.", text),
			},
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[callListJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathClass + "/bulk-calls", Tag: "calls", Summary: "List the calls of all objects that match a condition, the newest first",
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[callListJSON](d.s)))),
		},
		{
			Method: http.MethodPost, Path: pathResult, Tag: "calls", Summary: "Make an asynchronous call again that has failed, with the same input",
			Params: slices.Clone(result), Answers: d.answers([]int{400, 404, 409, 429, 503, 504}, openapi.Answers(202, openapi.JSON(openapi.Of[submittedJSON](d.s)))),
		},
		{
			Method: http.MethodDelete, Path: pathResult, Tag: "calls", Summary: "Cancel an asynchronous call", Params: slices.Clone(result),
			Answers: d.answers([]int{400, 404, 409, 429, 503, 504}, openapi.Answers(200, invocation)),
		},
	}...)
}

func (d documenter) timers() []openapi.Operation {
	object := []openapi.Param{partitionPart, objectPart}
	one := append(slices.Clone(object), openapi.PathPart("name", "Name of the timer; upper case becomes lower case.", objectPart.Schema))
	timer := openapi.JSON(openapi.Of[timerDocument](d.s))
	body := openapi.Schema{
		"type": "object", "description": "One of in, at and cron is required.", "additionalProperties": false, "properties": map[string]any{
			"in":       openapi.Schema{"type": "string", "description": "Time until the call, such as 10m."},
			"at":       openapi.Schema{"type": "string", "format": "date-time"},
			"cron":     openapi.Schema{"type": "string", "description": "Schedule of repeated calls, such as 0 9 * * 1-5 or @daily."},
			"zone":     openapi.Schema{"type": "string", "description": "Time zone of cron, such as Europe/Berlin; by default UTC."},
			"catch_up": openapi.Schema{"type": "boolean", "description": "Call the method for each time of cron that was missed, and not only once."},
			"method":   openapi.Schema{"type": "string", "description": "Method to call; by default the one with the name of the timer."},
			"payload": openapi.Schema{
				"type": "object", "description": "One of text, base64 and json.", "properties": map[string]any{"text": text, "base64": text, "json": openapi.Schema{}},
			},
			"content_type": text,
		},
	}
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: pathClass + "/timers", Tag: "timers", Summary: "List the schedules of a class",
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[timerListJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathObject + "/timers", Tag: "timers", Summary: "List the timers of an object, without their payloads", Params: object,
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[timerListJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathTimer, Tag: "timers", Summary: "Read a timer", Params: one, Answers: d.answers(readFails, openapi.Answers(200, timer)),
		},
		{
			Method: http.MethodPut, Path: pathTimer, Tag: "timers", Summary: "Set a timer, which calls a method of the object", Params: one,
			Body: &openapi.Body{Content: openapi.JSON(body)}, Answers: d.answers(changeFails, openapi.Answers(200, timer)),
		},
		{
			Method: http.MethodDelete, Path: pathTimer, Tag: "timers", Summary: "Cancel a timer; the header Oaas-Existed reports whether it existed", Params: one,
			Answers: d.answers(changeFails, openapi.Answers(204, noBody)),
		},
	}
}

func (d documenter) history() []openapi.Operation {
	object := []openapi.Param{partitionPart, objectPart}
	since := openapi.Query("since", "Begin at this time, or this time before now, such as 2h.", text)
	moment, interval := asOf, openapi.Query("interval", "Length of an interval, such as 5m.", text)
	moment.Required, interval.Required = true, true
	return []openapi.Operation{
		{
			Method: http.MethodGet, Path: pathObject + "/history", Tag: "history", Summary: "List the changes of an object, the newest first",
			Params: append(slices.Clone(object), openapi.Query("key", "Only changes of this entry.", text), since,
				openapi.Query("limit", "Maximum number of changes, up to 1000; 0 means 100. A page also ends at 4 MiB.", count),
				openapi.Query("values", "Number of bytes, up to 4096, after which values are cut; size is then the length of the whole value.", count),
				openapi.Query("cursor", "next_cursor of the previous page.", text)),
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[historyJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathEntry + "/series", Tag: "history", Summary: "Read the numbers that an entry was, by intervals",
			Params:  append(slices.Clone(object), openapi.PathPart("key", "Key of the entry; upper case becomes lower case.", objectPart.Schema), since, interval),
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[seriesJSON](d.s)))),
		},
		{
			Method: http.MethodPost, Path: pathObject + "/revert", Tag: "history", Summary: "Write an object as it was, as a new version",
			Params: append(slices.Clone(object), moment, openapi.Query("key", "Only this entry, or those with a prefix that ends with *; can be repeated.", text),
				ifMatch, ifNoneMatch),
			Answers: d.answers(changeFails, openapi.Answers(200, openapi.JSON(openapi.Of[versionJSON](d.s)))),
		},
	}
}

func (d documenter) others() []openapi.Operation {
	which := openapi.Schema{"type": "object", "properties": map[string]any{
		"seqs": openapi.Schema{"type": "array", "items": count}, "all": yesNo,
	}}
	moved := d.answers([]int{400, 404, 409, 413, 415, 429, 503, 504}, openapi.Answers(200, openapi.JSON(openapi.Of[countJSON](d.s))))
	event := &openapi.Body{Content: openapi.Content{
		"application/cloudevents+json": nil, "application/cloudevents-batch+json": nil, typeJSON: nil, typeOctets: nil,
	}}
	audience := []openapi.Param{
		openapi.Query("class", "Only for the subscriptions of this class.", text),
		openapi.Query("source", "Source of subscriptions of the class; without it, subscriptions without a source receive the event.", text),
	}
	taken := []openapi.Answer{
		openapi.Answers(202, noBody), openapi.Answers(200, openapi.Content{"text/plain": nil}), {Doc: "Why the event was rejected", Content: anyContent},
	}
	list := []openapi.Operation{
		{
			Method: http.MethodGet, Path: "/api/class", Tag: "classes", Summary: "List the deployed classes",
			Answers: d.answers([]int{400, 429, 503}, openapi.Answers(200, openapi.JSON(openapi.Of[classListJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: "/api/can-i", Tag: "classes", Summary: "Ask whether somebody may do something, and which rule decides",
			Params: []openapi.Param{
				openapi.Query("do", "call, read or write.", text), openapi.Query("on", "A class, or an object as CLASS/ID.", text),
				openapi.Query("method", "The method that is called.", text), openapi.Query("entry", "The entry that is read or written.", text),
				openapi.Query("as", "The subject for whom an operator asks; without it, the caller.", text),
				openapi.Query("issuer", "The issuer of the subject.", text), openapi.Query("group", "A group of the subject; it can be repeated.", text),
			},
			Answers: d.answers([]int{400, 404, 429, 503}, openapi.Answers(200, openapi.JSON(openapi.Of[guard.Answer](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathClass + "/triggers", Tag: "classes", Summary: "List the triggers that a class declares",
			Answers: d.answers([]int{400, 404, 429, 503}, openapi.Answers(200, openapi.JSON(openapi.Of[triggerListJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathClass + "/call-stats", Tag: "classes", Summary: "Get the number of calls of each method, and how long they take, since the process of its grid began",
			Answers: d.answers([]int{400, 404, 429, 503, 504}, openapi.Answers(200, openapi.JSON(openapi.Of[callStatsListJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathClass + "/indexes", Tag: "classes", Summary: "List the indexes of a class, with the progress of those that are being built",
			Params:  []openapi.Param{maxStale, openapi.Query("as_of", "Refused: only single objects can be read as they were.", text)},
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[indexListJSON](d.s)))),
		},
		{
			Method: http.MethodGet, Path: pathLetters, Tag: "dead letters", Summary: "List the events that could not be delivered",
			Params: []openapi.Param{
				partitionPart, openapi.Query("after", "Number of the last event that the client has.", count), openapi.Query("limit", "Maximum number of events.", count),
			},
			Answers: d.answers(readFails, openapi.Answers(200, openapi.JSON(openapi.Of[letterListJSON](d.s)))),
		},
		{Method: http.MethodPost, Path: "/events", Tag: "events", Summary: "Receive CloudEvents, binary, structured or as a batch", Params: audience, Body: event, Answers: taken},
		{Method: http.MethodPost, Path: "/", Tag: "events", Summary: "The same as /events", Params: audience, Body: event, Answers: taken},
	}
	for _, what := range []string{"replay", "drop"} {
		list = append(list, openapi.Operation{
			Method: http.MethodPost, Path: pathLetters + "/" + what, Tag: "dead letters", Summary: "Send dead letters again, or drop them: " + what,
			Params: []openapi.Param{partitionPart}, Body: &openapi.Body{Content: openapi.JSON(which)}, Answers: moved,
		})
	}
	return list
}

// streams returns the operations on which clients watch changes.
func (d documenter) streams() []openapi.Operation {
	params := []openapi.Param{
		openapi.Query("entry", "Keys of entries, or prefixes that end with *; this parameter and the next two can be repeated.", text),
		openapi.Query("action", "Kind of the change.", text), openapi.Query("method", "Methods whose calls are reported.", text),
		openapi.Query("form", "Format of the messages: plain is that of OaaS-RS.", openapi.Schema{"type": "string", "enum": []string{"plain", "extended"}}),
		openapi.Query("from", "Start: a position, earliest, or now.", text),
		openapi.Query("after", "Start after the change with this number in the partition.", count),
		openapi.Query("where", "Condition of a live query, such as temperature > 30: first the objects that match, then those that enter, change and leave.", text),
	}
	parts := map[string][]openapi.Param{pathClass: nil, pathShard: {partitionPart}, pathObject: {partitionPart, objectPart}}
	off := maps.Clone(d.failure) // includes WebSocket routes that are disabled
	off["text/plain"] = nil
	list := []openapi.Operation{{
		Method: http.MethodGet, Path: activity.Path, Tag: "streams", Summary: "Read what has happened on the platform, a line for each call, trigger and error",
		Params:  []openapi.Param{openapi.Query("follow", "If true, the response continues with what happens.", yesNo)},
		Answers: d.answers([]int{400, 429, 503}, openapi.Answers(http.StatusOK, openapi.Content{typeLines: nil})),
	}}
	for _, r := range streamRoutes {
		list = append(list, openapi.Operation{
			Method: http.MethodGet, Path: r.path + "/events", Tag: "streams", Summary: "Watch changes as server-sent events",
			Params:  slices.Concat(params, parts[r.path], []openapi.Param{openapi.Header("Last-Event-ID", "The id of the last event that the client received.", text)}),
			Answers: d.answers([]int{400, 404, 406, 409, 429, 503, 504}, openapi.Answers(http.StatusOK, openapi.Content{typeEvents: nil})),
		}, openapi.Operation{
			Method: http.MethodGet, Path: r.path + "/ws", Tag: "streams", Summary: "Watch changes over WebSocket, if it is enabled",
			Params:  slices.Concat(params, parts[r.path]),
			Answers: d.answers([]int{400, 403, 409, 426, 429, 503, 504}, openapi.Answers(http.StatusSwitchingProtocols, noBody), openapi.Answers(404, off)),
		})
	}
	return list
}

func (d documenter) free() []openapi.Operation {
	var list []openapi.Operation
	for path, summary := range map[string]string{
		"/health": "Check that the process responds", "/healthz": "Check that the process responds", "/livez": "Check that the process responds", "/readyz": "Check that the platform is ready",
	} {
		list = append(list, openapi.Operation{
			Method: http.MethodGet, Path: path, Tag: "health", Summary: summary,
			Answers: append(openapi.Fails(d.failure, 400, 503), openapi.Answers(200, openapi.Content{typeOctets: nil})),
		})
	}
	return append(list, openapi.Operation{
		Method: http.MethodGet, Path: "/metrics", Tag: "health", Summary: "Metrics for Prometheus",
		Answers: []openapi.Answer{openapi.Answers(200, openapi.Content{"text/plain": nil}), openapi.Answers(503, openapi.Content{"text/plain": nil})},
	})
}
