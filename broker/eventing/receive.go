package eventing

import (
	"errors"
	"io"
	"mime"
	"net/http"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/internal/plain"
)

// Limits limits the requests that Receive accepts. Zero values mean the defaults.
type Limits struct {
	// MaxBytes is the maximum size of a body; default 4 MiB.
	MaxBytes int64
	// MaxEvents is the maximum number of events in a batch; default 1000.
	MaxEvents int
}

// Receive returns the events of a request in binary, structured or batched mode. It returns either
// all of them or an error; a batch may be empty.
func Receive(r *http.Request, limits Limits) ([]event.Event, error) {
	if limits.MaxBytes <= 0 {
		limits.MaxBytes = 4 << 20
	}
	if limits.MaxEvents <= 0 {
		limits.MaxEvents = 1000
	}
	mode, err := modeOf(r.Header)
	if err != nil {
		return nil, err
	}
	body, err := readBody(r, limits.MaxBytes)
	if err != nil {
		return nil, err
	}
	if mode != binary {
		if body, err = plain.Decode(body); err != nil {
			return nil, fault.Wrap(fault.DecodeError, err, "malformed JSON")
		}
	}
	switch mode {
	case batched:
		return readBatch(body, limits.MaxEvents)
	case structured:
		e, err := ReadJSON(body)
		if err != nil {
			return nil, err
		}
		return []event.Event{e}, nil
	default:
		e, err := readBinary(r.Header, body)
		if err != nil {
			return nil, err
		}
		return []event.Event{e}, nil
	}
}

type mode int

const (
	binary mode = iota
	structured
	batched
)

// modeOf returns the mode of a request, which depends on its content type, as defined by the HTTP
// binding.
func modeOf(header http.Header) (mode, error) {
	if encoding := header.Get("Content-Encoding"); encoding != "" && !strings.EqualFold(encoding, "identity") {
		return 0, fault.New(fault.UnsupportedType, "content encoding %q is not supported; send the body without encoding", encoding)
	}
	contentType := header.Get("Content-Type")
	if contentType == "application/json" && len(header["Ce-Specversion"]) > 0 {
		return binary, nil // as most events are
	}
	mediaType, params, err := mime.ParseMediaType(contentType)
	if contentType != "" && err != nil {
		return 0, fault.New(fault.DecodeError, "content type %q is malformed: %v", contentType, err)
	}
	if !strings.HasPrefix(mediaType, "application/cloudevents") {
		if len(header.Values(headerPrefix+"Specversion")) == 0 {
			return 0, fault.New(fault.DecodeError, "not a CloudEvent: it has no header ce-specversion, and the content type is not "+
				"application/cloudevents+json or application/cloudevents-batch+json (it is %q)", contentType)
		}
		return binary, nil
	}
	if charset := params["charset"]; charset != "" && !strings.EqualFold(charset, "utf-8") {
		return 0, fault.New(fault.UnsupportedType, "charset %q is not supported; use UTF-8", charset)
	}
	switch mediaType {
	case "application/cloudevents+json":
		return structured, nil
	case "application/cloudevents-batch+json":
		return batched, nil
	}
	return 0, fault.New(fault.UnsupportedType, "content type %q is not supported; use application/cloudevents+json, "+
		"application/cloudevents-batch+json, or the headers of binary mode", contentType)
}

func readBody(r *http.Request, limit int64) ([]byte, error) {
	if r.ContentLength > limit {
		return nil, fault.New(fault.TooLarge, "the body has %d bytes, at most %d are allowed", r.ContentLength, limit)
	}
	if r.Body == nil {
		return nil, nil
	}
	body, err := readAll(r.Body, r.ContentLength, limit)
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, fault.New(fault.TooLarge, "the body has more than the %d bytes that are allowed", tooLarge.Limit)
	}
	if err != nil {
		return nil, fault.Wrap(fault.DecodeError, err, "read body")
	}
	if int64(len(body)) > limit {
		return nil, fault.New(fault.TooLarge, "the body has more than the %d bytes that are allowed", limit)
	}
	return body, nil
}

// readAll reads at most one byte more than limit. For a small body whose length is known, it needs no
// larger and larger buffers.
func readAll(from io.Reader, length, limit int64) ([]byte, error) {
	const small = 64 << 10 // clients that announce more have to send it first
	if length <= 0 || length > small {
		return io.ReadAll(io.LimitReader(from, limit+1))
	}
	body := make([]byte, length)
	n, err := io.ReadFull(from, body)
	return body[:n], err
}

// readBinary reads an event whose attributes are headers.
func readBinary(header http.Header, body []byte) (event.Event, error) {
	var e event.Event
	version, err := decodeAttribute("specversion", header.Values(headerPrefix+"Specversion"))
	if err == nil && version != event.SpecVersion {
		err = wrongVersion(version)
	}
	if err != nil {
		return e, err
	}
	for key, values := range header {
		if len(key) < len(headerPrefix) || !strings.EqualFold(key[:len(headerPrefix)], headerPrefix) {
			continue
		}
		name, is := own[key]
		if !is {
			if name = strings.ToLower(key[len(headerPrefix):]); !event.ValidName(name) {
				return e, fault.New(fault.DecodeError, "header ce-%s: the name of an attribute must consist of a-z and 0-9; the data belongs into the body", name)
			}
		}
		value, err := decodeAttribute(name, values)
		if err != nil {
			return e, err
		}
		if err := e.Set(name, value); err != nil {
			return e, wrongAttribute(header.Get(headerPrefix+"Id"), name, err)
		}
	}
	e.DataContentType = strings.TrimSpace(header.Get("Content-Type"))
	if e.Data = body; strings.HasPrefix(e.DataContentType, "application/json") {
		e.Data = plain.Unmark(body)
	}
	return e, complete(&e)
}

// own has the headers of the attributes defined by CloudEvents itself; the type of the data has one
// without the prefix.
var own = map[string]string{
	"Ce-Specversion": "specversion", "Ce-Id": "id", "Ce-Source": "source", "Ce-Type": "type", "Ce-Subject": "subject", "Ce-Time": "time",
	"Ce-Dataschema": "dataschema",
}

// decodeAttribute returns the value of an attribute's header.
func decodeAttribute(name string, values []string) (string, error) {
	if len(values) != 1 {
		return "", fault.New(fault.DecodeError, "header ce-%s is there %d times; an attribute has one value", name, len(values))
	}
	value, ok := function.UnescapeAttribute(values[0])
	if !ok {
		return "", fault.New(fault.DecodeError, "header ce-%s: the value is not UTF-8", name)
	}
	return value, nil
}

func wrongVersion(version string) error {
	if version == "" {
		return fault.New(fault.DecodeError, "not a CloudEvent: the attribute specversion is missing; want 1.0")
	}
	return fault.New(fault.DecodeError, "attribute specversion: version %q of CloudEvents is not supported; use 1.0", version)
}
