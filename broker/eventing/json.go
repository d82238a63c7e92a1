package eventing

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/event"
)

// readBatch parses an array of events. It checks the limit before it converts any event.
func readBatch(body []byte, limit int) ([]event.Event, error) {
	decoder := json.NewDecoder(bytes.NewReader(body))
	if open, err := decoder.Token(); err != nil || open != json.Delim('[') {
		return nil, malformed(err, "a batch must be a JSON array of events")
	}
	var texts []json.RawMessage
	for decoder.More() {
		if len(texts) == limit {
			return nil, fault.New(fault.TooLarge, "the batch has more than %d events, which is the limit", limit)
		}
		var text json.RawMessage
		if err := decoder.Decode(&text); err != nil {
			return nil, malformed(err, "event %d of the batch", len(texts))
		}
		texts = append(texts, text)
	}
	if err := endOf(decoder); err != nil {
		return nil, err
	}
	events := make([]event.Event, 0, len(texts))
	for i, text := range texts {
		e, err := ReadJSON(text)
		if err != nil {
			return nil, fault.Wrap(fault.CodeOf(err), err, "event %d of the batch", i)
		}
		events = append(events, e)
	}
	return events, nil
}

// ReadJSON reads one event.
func ReadJSON(text []byte) (event.Event, error) {
	members, err := membersOf(text)
	if err != nil {
		return event.Event{}, err
	}
	attributes, err := attributesOf(members)
	if err != nil {
		return event.Event{}, err
	}
	e, err := eventOf(attributes)
	if err != nil {
		return event.Event{}, err
	}
	return e, setData(&e, members)
}

// eventOf returns the event with these attributes, which have to be complete and valid.
func eventOf(attributes map[string]any) (e event.Event, err error) {
	if version, _ := attributes["specversion"].(string); version != event.SpecVersion {
		return e, wrongVersion(version)
	}
	for name, value := range attributes {
		if err := e.Set(name, value); err != nil {
			id, _ := attributes["id"].(string)
			return e, wrongAttribute(id, name, err)
		}
	}
	return e, complete(&e)
}

func wrongAttribute(id, name string, err error) error {
	return fault.New(fault.DecodeError, "event %s: attribute %s: %v", id, name, err)
}

// complete returns an error for an event that lacks an attribute, or whose attributes are invalid.
func complete(e *event.Event) error {
	for _, required := range [...]struct{ name, value string }{{"id", e.ID}, {"source", e.Source}, {"type", e.Type}} {
		if strings.TrimSpace(required.value) == "" {
			return fault.New(fault.DecodeError, "not a CloudEvent: attribute %s is missing or empty", required.name)
		}
	}
	if err := e.Validate(); err != nil {
		return fault.New(fault.DecodeError, "event %s: %v", e.ID, err)
	}
	return nil
}

// membersOf returns the members of a JSON object. A duplicate member is an error, and so is any
// text after the object.
func membersOf(text []byte) (map[string]json.RawMessage, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	if open, err := decoder.Token(); err != nil || open != json.Delim('{') {
		return nil, malformed(err, "an event must be a JSON object")
	}
	members := map[string]json.RawMessage{}
	for decoder.More() {
		key, err := decoder.Token()
		if err != nil {
			return nil, malformed(err, "read name of attribute")
		}
		name, _ := key.(string)
		if _, twice := members[name]; twice {
			return nil, fault.New(fault.DecodeError, "duplicate attribute %s", name)
		}
		var value json.RawMessage
		if err := decoder.Decode(&value); err != nil {
			return nil, malformed(err, "attribute %s", name)
		}
		members[name] = value
	}
	return members, endOf(decoder)
}

// endOf reads the closing bracket and checks that no text follows.
func endOf(decoder *json.Decoder) error {
	if _, err := decoder.Token(); err != nil {
		return malformed(err, "read end")
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return fault.New(fault.DecodeError, "malformed JSON: text after the event")
	}
	return nil
}

func malformed(err error, format string, args ...any) error {
	switch {
	case err == nil:
		return fault.New(fault.DecodeError, format, args...)
	case errors.Is(err, io.EOF):
		err = io.ErrUnexpectedEOF
	}
	return fault.Wrap(fault.DecodeError, fault.Wrap(fault.DecodeError, err, format, args...), "malformed JSON")
}

// attributesOf returns the members that are attributes: strings, booleans and 32-bit integers. Null
// means that the attribute is not set.
func attributesOf(members map[string]json.RawMessage) (map[string]any, error) {
	attributes := make(map[string]any, len(members))
	for name, text := range members {
		if name == "data" || name == "data_base64" || string(text) == "null" {
			continue
		}
		var value any
		var number int32
		err := json.Unmarshal(text, &value)
		switch value.(type) {
		case float64:
			err = json.Unmarshal(text, &number)
			value = number
		case string, bool:
		default:
			err = errors.New("an object or an array")
		}
		if err != nil {
			return nil, fault.New(fault.DecodeError, "attribute %s: the value must be a string, a boolean or a 32-bit integer", name)
		}
		attributes[name] = value
	}
	return attributes, nil
}

// setData sets the data from the member data or data_base64. The member data is a JSON value if the
// content type is JSON or missing, and otherwise a string.
func setData(e *event.Event, members map[string]json.RawMessage) error {
	data, encoded := members["data"], present(members["data_base64"])
	if encoded != nil {
		data = present(data)
	}
	switch {
	case data != nil && encoded != nil:
		return fault.New(fault.DecodeError, "event %s: data and data_base64 exclude each other", e.ID)
	case encoded != nil:
		var text string
		if err := json.Unmarshal(encoded, &text); err != nil {
			return fault.New(fault.DecodeError, "event %s: data_base64 is not a string", e.ID)
		}
		bytes, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return fault.Wrap(fault.DecodeError, err, "event %s: data_base64", e.ID)
		}
		e.Data = bytes
	case data != nil:
		return setJSONData(e, data)
	}
	return nil
}

func setJSONData(e *event.Event, data json.RawMessage) error {
	e.DataContentType = cmp.Or(e.DataContentType, "application/json")
	mediaType, _, err := mime.ParseMediaType(e.DataContentType)
	if err != nil {
		return fault.Wrap(fault.DecodeError, err, "event %s: attribute datacontenttype", e.ID)
	}
	if event.IsJSON(mediaType) {
		e.Data = bytes.Clone(data)
		return nil
	}
	if present(data) == nil {
		return nil // null is a value only in JSON
	}
	var text string
	if err := json.Unmarshal(data, &text); err != nil {
		return fault.New(fault.DecodeError, "event %s: data of content type %s is not a string; use data_base64 for bytes", e.ID, mediaType)
	}
	e.Data = []byte(text)
	return nil
}

// present returns nil for a member that is missing or null.
func present(text json.RawMessage) json.RawMessage {
	if strings.TrimSpace(string(text)) == "null" {
		return nil
	}
	return text
}
