// Command go does what a scenario says: each call brings its steps, which are done with the SDK.
package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/runtime/oaas"
)

func main() {
	oaas.Serve(
		oaas.Class("any.plain", oaas.Method("play", (*Plain).Play)),
		oaas.Class("any.typed", oaas.Method("play", (*Typed).Play)),
		oaas.Stateless("any.plain", "play", func(ctx oaas.Context, in oaas.Payload) (any, error) {
			return play(ctx, nil, in, ctx.Header().Get("Steps"))
		}),
		oaas.StatelessHTTP("any.page", "play", page),
	)
}

// Plain is a state of any entries.
type Plain struct {
	Entries map[string][]byte `oaas:"*,raw"`
}

// Typed is a state with fields.
type Typed struct {
	ReadingCount int     `oaas:"readingcount"`
	Note         *string `oaas:"note"`
}

// Play does the steps on a plain state.
func (p *Plain) Play(ctx oaas.Context, in oaas.Payload) (any, error) {
	if p.Entries == nil {
		p.Entries = map[string][]byte{}
	}
	return play(ctx, p.Entries, in, ctx.Option("steps"))
}

// Play does the steps on a typed state: as on a plain one, and then the fields get the values.
func (t *Typed) Play(ctx oaas.Context, in oaas.Payload) (any, error) {
	note, err := json.Marshal(t.Note)
	if err != nil {
		return nil, err
	}
	entries := map[string][]byte{"readingCount": fmt.Append(nil, t.ReadingCount), "note": note}
	result, err := play(ctx, entries, in, ctx.Option("steps"))
	if err != nil {
		return nil, err
	}
	if entries["note"] == nil {
		t.Note = nil
	}
	return result, json.Unmarshal(entries["readingCount"], &t.ReadingCount)
}

// play does one step after the other, and returns what the last one with a result returned.
func play(ctx oaas.Context, entries map[string][]byte, input oaas.Payload, text string) (result any, err error) {
	var steps [][]json.RawMessage
	if err := json.Unmarshal([]byte(text), &steps); err != nil {
		return nil, err
	}
	for _, words := range steps {
		done, err := do(ctx, entries, input, words)
		if err != nil {
			return nil, err
		}
		if done != nil {
			result = done
		}
	}
	return result, nil
}

// do does one step. A word is JSON; where a name is wanted it is a text.
func do(ctx oaas.Context, entries map[string][]byte, input oaas.Payload, words []json.RawMessage) (any, error) {
	name := func(i int) (text string) {
		if i < len(words) && json.Unmarshal(words[i], &text) != nil {
			text = string(words[i]) // a number
		}
		return text
	}
	switch step := name(0); step {
	case "set":
		entries[name(1)] = words[2]
	case "get":
		return value(entries[name(1)]), nil
	case "count":
		count, _ := strconv.Atoi(string(entries[name(1)]))
		entries[name(1)] = strconv.AppendInt(nil, int64(count+1), 10)
		return count + 1, nil
	case "copy":
		entries[name(2)] = entries[name(1)]
	case "delete":
		delete(entries, name(1))
	case "see":
		return see(ctx, input, words[1:])
	case "option":
		return ctx.Option(name(1)), nil
	case "return":
		return words[1], nil
	case "fail":
		status, err := strconv.Atoi(name(1))
		return nil, cmp.Or[error](err, oaas.Errorf(status, "%s", name(2)))
	case "crash":
		panic(name(1))
	case "respond":
		return oaas.Payload{Data: []byte(name(3)), ContentType: name(2)}, nil
	case "emit", "answer":
		event := oaas.Event{Type: name(1), Data: words[2], Subject: name(3)}
		if err := json.Unmarshal(words[4], &event.Extensions); err != nil || step == "answer" {
			return event, err
		}
		ctx.Emit(event)
	case "emit-entry":
		ctx.Emit(oaas.Event{Type: name(1), Data: entries[name(2)]})
	case "timer":
		ms, err := strconv.Atoi(name(2))
		timer := oaas.Timer{In: time.Duration(ms) * time.Millisecond, Method: name(3)}
		if len(words) > 4 {
			timer.Input = words[4]
		}
		ctx.SetTimer(name(1), timer)
		return nil, err
	case "timer-at":
		at, err := time.Parse(time.RFC3339, name(2))
		ctx.SetTimer(name(1), oaas.Timer{At: at})
		return nil, err
	case "schedule":
		ctx.SetTimer(name(1), oaas.Timer{Cron: name(2), Zone: name(3), Method: name(4), CatchUp: true})
	case "cancel":
		ctx.CancelTimer(name(1))
	case "call-entry":
		var out json.RawMessage
		err := ctx.Call(oaas.Object(name(1), name(2)), name(3), entries[name(4)], &out)
		return out, err
	case "catch":
		status := oaas.StatusOf(ctx.Call(oaas.Object(name(1), name(2)), name(3), nil, nil))
		ctx.Logger().Info(fmt.Sprint("caught ", status))
		return status, nil
	case "call":
		var in any
		if len(words) > 4 {
			in = words[4]
		}
		var out json.RawMessage
		err := ctx.Call(oaas.Object(name(1), name(2)), name(3), in, &out)
		return out, err
	case "read":
		var other Plain
		err := ctx.Read(oaas.Object(name(1), name(2)), &other)
		return value(other.Entries[name(3)]), err
	case "past":
		other, err := past(ctx, oaas.Object(name(1), name(2)), name(4), name(5))
		return value(other.Entries[name(3)]), err
	case "find":
		limit, err := strconv.Atoi(name(4))
		if err != nil {
			return nil, err
		}
		found, err := oaas.Find[struct {
			Count int `oaas:"count"`
		}](ctx, name(1), oaas.Query{Where: name(2), Sort: []string{name(3)}, Limit: limit})
		rows := [][]any{}
		for _, one := range found {
			rows = append(rows, []any{one.Object.Object, one.State.Count})
		}
		return rows, err
	case "summarise":
		groups, err := ctx.Summarise(name(1), oaas.Summary{Where: name(2), Group: []string{name(3)}, Avg: []string{name(4)}})
		rows := [][]any{}
		for _, g := range groups {
			rows = append(rows, []any{g.Values[name(3)], g.Count, g.Avg[name(4)]})
		}
		return rows, err
	case "log":
		ctx.Logger().Info(name(1))
	case "wait":
		<-ctx.Done()
		ctx.Logger().Info("the time is up")
	case "spin":
		for n := 0; ; n++ { // until it is stopped from outside
		}
	default:
		return nil, fmt.Errorf("there is no step %q", step)
	}
	return nil, nil
}

// past reads an object as it was in a version, some milliseconds ago, or at a time.
func past(ctx oaas.Context, ref oaas.Ref, kind, moment string) (Plain, error) {
	if kind == "at" {
		at, err := time.Parse(time.RFC3339, moment)
		if err != nil {
			return Plain{}, err
		}
		return oaas.Past[Plain](ctx, ref, at)
	}
	n, err := strconv.ParseUint(moment, 10, 32)
	if err != nil {
		return Plain{}, err
	}
	if kind == "ago" {
		return oaas.Past[Plain](ctx, ref, time.Duration(n)*time.Millisecond)
	}
	return oaas.Past[Plain](ctx, ref, n)
}

// value returns an entry as a result: JSON, else bytes.
func value(data []byte) any {
	switch {
	case data == nil:
		return nil
	case json.Valid(data):
		return json.RawMessage(data)
	}
	return data
}

// see returns what the SDK shows of the call: one thing, or several by their names.
func see(ctx oaas.Context, input oaas.Payload, names []json.RawMessage) (any, error) {
	self := ctx.Self()
	deadline, _ := ctx.Deadline()
	left := time.Until(deadline)
	all := map[string]any{
		"class": self.Class, "object": self.Object, "partition": json.Number(self.Partition), "method": ctx.Method(),
		"version": ctx.Version(), "exists": ctx.Exists(), "id": ctx.ID(), "attempt": ctx.Attempt(), "depth": ctx.Depth(),
		"caller": ctx.Caller(), "subject": ctx.Subject(), "issuer": ctx.Issuer(), "input": value(input.Data), "type": input.ContentType, "in_time": 0 < left && left <= time.Minute,
	}
	shown := map[string]any{}
	for _, word := range names {
		name := strings.Trim(string(word), `"`)
		switch name {
		case "change":
			var change oaas.Change
			if err := json.Unmarshal(input.Data, &change); err != nil {
				return nil, oaas.Errorf(http.StatusBadRequest, "%v", err)
			}
			all[name] = changeView(&change)
		case "event":
			event, _ := ctx.Event()
			all[name] = map[string]any{
				"type": event.Type, "source": event.Source, "id": event.ID, "subject": event.Subject,
				"time": event.Time, "extensions": event.Extensions, "data": value(event.Data.([]byte)),
			}
		}
		if shown[name] = all[name]; len(names) == 1 {
			return shown[name], nil
		}
	}
	return shown, nil
}

func changeView(c *oaas.Change) map[string]any {
	kinds := []string{"", "method.completed", "method.failed", "entry.created", "entry.updated", "entry.deleted", "entry.expired", "object.expired"}
	view := map[string]any{
		"on": kinds[c.Kind], "class": c.Object.Class, "object": c.Object.Object, "key": nil, "method": nil,
		"value": value(c.Value), "version": c.Version, "id": c.EventID, "time": c.Time.UnixMilli(),
	}
	if text, ok := view["value"].([]byte); ok {
		view["value"] = string(text)
	}
	if c.Key != "" {
		view["key"] = c.Key
	}
	if c.Method != "" {
		view["method"] = c.Method
	}
	return view
}

// page does the steps of a function that answers HTTP itself.
func page(ctx oaas.Context, w http.ResponseWriter, r *http.Request) {
	var steps [][]any
	if err := json.Unmarshal([]byte(r.Header.Get("Steps")), &steps); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	switch words := steps[0]; words[0] {
	case "respond":
		w.Header().Set("Content-Type", words[2].(string))
		w.Header().Set("Location", words[4].(string))
		w.WriteHeader(int(words[1].(float64)))
		fmt.Fprint(w, words[3])
	case "cookies":
		w.Header().Set("Content-Type", "text/plain")
		for _, cookie := range words[1:] {
			w.Header().Add("Set-Cookie", cookie.(string))
		}
		fmt.Fprint(w, "done")
	case "stream":
		w.Header().Set("Content-Type", "text/plain")
		for i := range int(words[1].(float64)) {
			piece := fmt.Sprintf("piece %d;", i)
			fmt.Fprint(w, piece)
			if err := http.NewResponseController(w).Flush(); err != nil {
				ctx.Logger().Error("not sent", "err", err)
			}
			var heard bool
			if err := ctx.Call(oaas.Object("any.client", "c1"), "hear", []byte(piece), &heard); err != nil || !heard {
				fmt.Fprintf(w, "%v, %v", heard, err)
			}
		}
	case "header":
		w.Header().Set("Content-Type", "text/plain")
		fmt.Fprint(w, r.Header.Get(words[1].(string)))
	case "see":
		query := map[string]string{}
		for name, values := range r.URL.Query() {
			query[name] = values[0]
		}
		w.Header().Set("Content-Type", "application/json")
		view := map[string]any{"method": r.Method, "path": r.URL.Path, "query": query}
		if err := json.NewEncoder(w).Encode(view); err != nil {
			ctx.Logger().Error("not sent", "err", err)
		}
	}
}
