package event

import (
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/internal/plain"
)

// SpecVersion is the version of the specification that all events follow.
const SpecVersion = "1.0"

// Event is a CloudEvent. Attributes that are empty are not there.
type Event struct {
	ID, Source, Type string
	Subject          string
	Time             time.Time
	DataContentType  string
	DataSchema       string
	// Extensions are strings, booleans and integers (int32), by names that [ValidName] takes.
	Extensions map[string]any
	// Data is nil if there are none.
	Data []byte
}

// Set sets an attribute by its name, as JSON or a header has it. Space around it does not count.
// The event can be wrong still: see Validate.
func (e *Event) Set(name string, value any) (err error) {
	if ValidName(name) {
		if e.Extensions == nil {
			e.Extensions = map[string]any{}
		}
		e.Extensions[name] = value
		return nil
	}
	text, ok := value.(string)
	if !ok {
		return errors.New("the value is not a string")
	}
	text = strings.TrimSpace(text)
	switch name {
	case "specversion":
	case "id":
		e.ID = text
	case "type":
		e.Type = text
	case "subject":
		e.Subject = text
	case "datacontenttype":
		e.DataContentType = text
	case "source":
		if text == "" { // else it would be %20
			return nil
		}
		return setURL(&e.Source, value.(string)) //nolint:forcetypeassert // it is one
	case "dataschema":
		return setURL(&e.DataSchema, text)
	case "time":
		e.Time, err = plain.ParseTime(text)
	default:
		return errors.New("the name must consist of a-z and 0-9")
	}
	return err
}

// setURL sets an address in its normal form, by which events are compared.
func setURL(to *string, text string) error {
	if isPath(text) {
		*to = text
		return nil
	}
	u, err := url.Parse(text)
	if err != nil {
		return err
	}
	*to = u.String()
	return nil
}

// isPath reports whether an address is a path without a character that has another form, as most
// sources are.
func isPath(text string) bool {
	for i := range len(text) {
		if c := text[i]; (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '-' || c > '9') && c != '_' { // - . / and digits
			return false
		}
	}
	return text != "" && (text[0] != '/' || len(text) == 1 || text[1] != '/') // else a host
}

// Attribute returns an attribute by its name, as JSON has it, or nil if it is not there: those of
// CloudEvents itself are strings.
func (e *Event) Attribute(name string) any {
	text := ""
	switch name {
	case "specversion":
		text = SpecVersion
	case "id":
		text = e.ID
	case "source":
		text = e.Source
	case "type":
		text = e.Type
	case "subject":
		text = e.Subject
	case "datacontenttype":
		text = e.DataContentType
	case "dataschema":
		text = e.DataSchema
	case "time":
		if !e.Time.IsZero() {
			text = e.Time.UTC().Format(time.RFC3339Nano)
		}
	default:
		return e.Extensions[name]
	}
	if text == "" {
		return nil
	}
	return text
}

// Attributes returns all attributes by their names, in the form of Attribute.
func (e *Event) Attributes() map[string]any {
	all := maps.Clone(e.Extensions)
	if all == nil {
		all = map[string]any{}
	}
	for _, name := range reserved {
		if value := e.Attribute(name); value != nil {
			all[name] = value
		}
	}
	return all
}

// Validate reports what the specification does not allow, in one line.
func (e *Event) Validate() error {
	var wrong []string
	for _, attribute := range [...]struct{ name, text string }{{"id", e.ID}, {"source", e.Source}, {"type", e.Type}} {
		if strings.TrimSpace(attribute.text) == "" {
			wrong = append(wrong, "attribute "+attribute.name+": it is missing or empty")
		}
	}
	if e.DataContentType != "" && e.DataContentType != plain.JSON { // which is the usual one
		if _, _, err := mime.ParseMediaType(e.DataContentType); err != nil {
			wrong = append(wrong, fmt.Sprintf("attribute datacontenttype: %q is not a media type: %v", e.DataContentType, err))
		}
	}
	if e.DataSchema != "" {
		if u, err := url.Parse(e.DataSchema); err != nil || !u.IsAbs() {
			wrong = append(wrong, fmt.Sprintf("attribute dataschema: %q is not an absolute URI", e.DataSchema))
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	slices.Sort(wrong)
	return errors.New(strings.Join(wrong, "; "))
}
