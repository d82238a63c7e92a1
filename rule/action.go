package rule

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Message is a publication or an event.
type Message struct {
	// Key is the key of a publication, and Event is set for an event.
	Key   string
	Event *event.Event
	// Payload is nil for a deletion.
	Payload []byte
	ID      string
	Time    time.Time
	// Depth is the number of rules and triggers that led to the message.
	Depth       uint32
	Traceparent string
}

// Action is what a rule does with a message.
type Action struct {
	// Kind is sink, publish, entry or call, and Address the URL or address of the target.
	Kind, Address string
	// Event is the event for a sink. Otherwise only its id and its data are used.
	Event event.Event
	// lane names what has an order: the key of a publication, the target, or the object of a call.
	lane string
	// depth and traceparent say what has led to the action. An event for a sink has them as attributes, too.
	depth       uint32
	traceparent string
}

// Takes reports whether a message is on the key of the rule, or among its events. Whether its
// condition holds is another question.
func (r *Rule) Takes(m *Message) bool {
	_, takes := r.match(m)
	return takes
}

// match also returns the captured parts of the key.
func (r *Rule) match(m *Message) (captured []string, takes bool) {
	if f := r.From.Event; m.Event != nil {
		return nil, f != nil && (f.Type == "" || f.Type == m.Event.Type) && (f.Source == "" || f.Source == m.Event.Source)
	}
	switch {
	case r.keys == nil:
		return nil, false
	case strings.Contains(m.Key, "*"): // a publication for all keys that match, which Apply refuses
		key, err := zenoh.NewKeyExpr(m.Key)
		return nil, err == nil && key.Intersects(r.keys.expr)
	}
	return r.keys.match(m.Key)
}

// Keys returns the key expression of the rule; ok is false for one that takes events.
func (r *Rule) Keys() (expr zenoh.KeyExpr, ok bool) {
	if r.keys == nil {
		return expr, false
	}
	return r.keys.expr, true
}

// Apply returns what the rule does with a message, or nil if it ignores it.
func (r *Rule) Apply(m *Message) (*Action, error) {
	captured, takes := r.match(m)
	if !takes {
		return nil, nil
	}
	if strings.Contains(m.Key, "*") {
		return nil, fault.Wrap(fault.InvalidArgument, CheckKey(m.Key), "key")
	}
	scope, err := r.scope(m, captured)
	if err != nil {
		return nil, err
	}
	if r.when != nil {
		holds, err := r.when.Holds(scope)
		if err != nil && m.Event == nil && m.Payload == nil {
			return nil, nil // a deletion has no value to compare, so a condition on it does not hold
		}
		if err != nil || !holds {
			return nil, err
		}
	}
	a := &Action{lane: m.Key, depth: m.Depth + 1, traceparent: m.Traceparent}
	a.Kind, a.Address = r.To.target()
	if err := r.setData(a, m, scope); err != nil {
		return nil, err
	}
	a.Event.ID, a.Event.Time = m.ID, m.Time
	if a.Kind == toSink {
		a.Event.Extensions = map[string]any{event.AttrDepth: int32(a.depth)}
		if a.traceparent != "" {
			a.Event.Extensions[event.AttrTraceparent] = a.traceparent
		}
		return a, r.setAttributes(a, m, scope)
	}
	without := "/*$?#"
	if a.Kind == toPublish {
		without = "*$?#"
	}
	if a.Address, err = r.address.fill(scope, without); err != nil {
		return nil, err
	}
	a.lane = a.Address
	if a.Kind == toEntry {
		if m.Event != nil {
			a.Event.Time = time.Now() // that of the event need not be when its value was measured
		}
		_, err = changeOf(a.Address, a.Event.Data)
		return a, err
	}
	if a.Kind == toPublish {
		return a, CheckKey(a.Address)
	}
	called, err := methodOf(a.Address)
	if called.object != "" { // open must not overtake close
		a.lane = called.class + "/" + called.object
	}
	return a, err
}

// scope returns the variables for a message.
func (r *Rule) scope(m *Message, captured []string) (*condition.Scope, error) {
	var value any = condition.Data(m.Payload)
	if r.decode != nil && m.Payload != nil {
		var err error
		if value, err = r.decode(m.Key, m.Payload); err != nil {
			return nil, fault.Wrap(fault.DecodeError, err, "payload of %d bytes in format %s", len(m.Payload), r.From.Format)
		}
	}
	return condition.NewScope(func(name string) any {
		switch name {
		case "value":
			return value
		case "key":
			return m.Key
		case "event":
			return (*attributes)(m.Event)
		}
		return captured[slices.Index(r.keys.names, name)]
	}), nil
}

// attributes are the fields of the variable event.
type attributes event.Event

// Field implements condition.Fields.
func (a *attributes) Field(name string) any { return wide((*event.Event)(a).Attribute(name)) }

// All implements condition.Fields.
func (a *attributes) All() map[string]any {
	all := (*event.Event)(a).Attributes()
	for name, value := range all {
		all[name] = wide(value)
	}
	return all
}

// wide returns an attribute as expressions have it: their integers have 64 bits.
func wide(value any) any {
	if n, is := value.(int32); is {
		return int64(n)
	}
	return value
}

// setData sets what is sent: the value of the expression, or what came.
func (r *Rule) setData(a *Action, m *Message, s *condition.Scope) (err error) {
	e := &a.Event
	switch {
	case r.value != nil:
		value, err := r.value.Value(s)
		if err == nil {
			e.Data, e.DataContentType, err = encode(value)
		}
		return err
	case m.Event != nil:
		if len(m.Event.Data) > 0 {
			e.Data, e.DataContentType, e.DataSchema = m.Event.Data, m.Event.DataContentType, m.Event.DataSchema
		}
	case m.Payload != nil:
		e.Data, e.DataContentType = m.Payload, plain.ContentType(m.Payload)
	}
	return nil
}

// encode returns a value as it is sent: text and bytes as is, null as nothing, all else as JSON.
func encode(value any) (data []byte, contentType string, err error) {
	switch v := value.(type) {
	case nil:
		return nil, "", nil
	case string:
		return []byte(v), plain.Text, nil
	case []byte:
		return v, plain.Bytes, nil
	case map[string]any, []any:
		spellNumbers(v)
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, "", fault.Wrap(fault.InvalidArgument, err, "encode the value")
	}
	return bytes.TrimSuffix(out.Bytes(), []byte("\n")), plain.JSON, nil
}

// spellNumbers replaces the numbers in a value that JSON does not have by the texts that protobuf's
// JSON has for them. Otherwise one broken sensor would cost all values of a message.
func spellNumbers(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name := range v {
			v[name] = spellNumbers(v[name])
		}
	case []any:
		for i := range v {
			v[i] = spellNumbers(v[i])
		}
	case float64:
		switch {
		case math.IsNaN(v):
			return "NaN"
		case math.IsInf(v, 1):
			return "Infinity"
		case math.IsInf(v, -1):
			return "-Infinity"
		}
	}
	return value
}

func (r *Rule) setAttributes(a *Action, m *Message, s *condition.Scope) (err error) {
	e := &a.Event
	if m.Event != nil {
		a.lane = m.Event.Source + " " + m.Event.Subject
	} else {
		e.Extensions["partitionkey"] = m.Key // for Brokers that have an order
	}
	set := func(to *string, t *template) {
		if err == nil {
			*to, err = t.fill(s, "")
		}
	}
	set(&e.Type, r.eventType)
	set(&e.Source, r.source)
	set(&e.Subject, r.subject)
	if r.To.Source != "" { // then other rules can have the same source, and make events of this message
		e.ID = r.Name + "-" + e.ID
	}
	for name, t := range r.extensions {
		text := ""
		set(&text, t)
		e.Extensions[name] = text
	}
	if err == nil {
		err = e.Validate()
	}
	if err != nil {
		return fault.Wrap(fault.InvalidArgument, err, "make the event")
	}
	return nil
}

// CheckKey returns an error if nothing can be published on a key.
func CheckKey(key string) error { return checkAddress(toPublish, key) }

// checkAddress returns an error if the address of a target is none.
func checkAddress(kind, address string) error {
	switch kind {
	case toPublish:
		key, err := zenoh.NewKeyExpr(address)
		if err == nil && key.IsWild() {
			err = fmt.Errorf("%q has a wildcard; a publication has one key", address)
		}
		return err
	case toEntry:
		_, err := device.Parse(address)
		return err
	}
	_, err := methodOf(address)
	return err
}

// method is the address of a method. It is stateless if there is no object.
type method struct{ class, object, name string }

func methodOf(address string) (method, error) {
	parts := strings.Split(address, "/")
	for _, part := range parts {
		if part == "" {
			parts = nil
		}
	}
	switch len(parts) {
	case 2:
		return method{class: parts[0], name: parts[1]}, nil
	case 3:
		id, err := object.NormalizeID(parts[1])
		return method{parts[0], id, parts[2]}, err
	}
	return method{}, fault.New(fault.InvalidArgument, "%q: want CLASS/OBJECT/METHOD, or CLASS/METHOD for a stateless one", address)
}

// record returns the action as the queue stores it.
func (a *Action) record() *record.Event {
	e := &a.Event
	ev := &record.Event{
		Id: e.ID, Type: e.Type, Subject: e.Subject, Data: e.Data, ContentType: e.DataContentType, Time: e.Time.UnixNano(),
		Method: a.Kind, Key: a.Address, Object: a.lane, Target: &record.Target{Source: e.Source},
		Extensions: map[string]string{event.AttrDepth: strconv.FormatUint(uint64(a.depth), 10)},
	}
	if a.traceparent != "" {
		ev.Extensions[event.AttrTraceparent] = a.traceparent
	}
	for name, value := range e.Extensions {
		ev.Extensions[name] = fmt.Sprint(value)
	}
	if e.DataSchema != "" {
		ev.Extensions["dataschema"] = e.DataSchema
	}
	return ev
}

// actionOf is the reverse of record.
func actionOf(ev *record.Event) *Action {
	a := &Action{Kind: ev.GetMethod(), Address: ev.GetKey(), lane: ev.GetObject(), Event: event.Event{
		ID: ev.GetId(), Type: ev.GetType(), Source: ev.GetTarget().GetSource(), Subject: ev.GetSubject(), Time: time.Unix(0, ev.GetTime()),
		Data: ev.GetData(), DataContentType: ev.GetContentType(), Extensions: map[string]any{},
	}}
	for name, value := range ev.GetExtensions() {
		a.Event.Extensions[name] = value
	}
	a.depth, a.traceparent = event.Depth(a.Event), ev.GetExtensions()[event.AttrTraceparent]
	if a.Event.Data == nil && a.Event.DataContentType != "" {
		a.Event.Data = []byte{} // an empty text, which protobuf cannot tell from no data
	}
	if schema, ok := a.Event.Extensions["dataschema"].(string); ok {
		a.Event.DataSchema = schema
		delete(a.Event.Extensions, "dataschema")
	}
	return a
}

// EventMessage returns an event as a message. Its id is the same each time that the event is sent.
func EventMessage(e *event.Event) *Message {
	traceparent, _ := e.Extensions[event.AttrTraceparent].(string)
	m := &Message{
		Event: e, Payload: e.Data, ID: eventing.IdempotencyKey(e.Source, e.ID), Time: e.Time, Traceparent: traceparent,
		Depth: event.Depth(*e) + event.Hops(*e),
	}
	if m.Time.IsZero() {
		m.Time = time.Now()
	}
	return m
}
