// Package event converts changes of objects and results of methods to CloudEvents and to payloads
// of triggered methods.
//
// Guarantee: the same change always results in the same CloudEvent, with the id that it was
// committed with, so receivers can drop duplicates by source and id. A method that emits an event
// cannot forge the attributes of this platform.
package event

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/internal/plain"
)

// Types of the events that the platform itself generates.
const (
	TypeEntryCreated    = "oaas.entry.created"
	TypeEntryUpdated    = "oaas.entry.updated"
	TypeEntryDeleted    = "oaas.entry.deleted"
	TypeEntryExpired    = "oaas.entry.expired"
	TypeObjectExpired   = "oaas.object.expired"
	TypeMethodCompleted = "oaas.method.completed"
	TypeMethodFailed    = "oaas.method.failed"
	// TypeTimer is the type of calls by timers, which no sink gets.
	TypeTimer = "oaas.timer"
	// TypeExpiry is the type of the grid's own events that delete what has expired.
	TypeExpiry = "oaas.expiry"
	// TypeTriggerError reports an event that could not be fired; the subject is the id of that
	// event, and the data is the reason.
	TypeTriggerError = "oaas.trigger.error"
)

// Event types that OaaS-RS does not have.
const (
	EntryExpired  oprc.EventType = 6
	ObjectExpired oprc.EventType = 7
)

// Extension attributes that the platform adds to each of its events. Integer attributes of
// CloudEvents have 32 bits, so the version, which has 64, is a string of decimal digits.
const (
	AttrClass     = "oaasclass"
	AttrPartition = "oaaspartition"
	AttrObject    = "oaasobject"
	AttrVersion   = "oaasversion"
	AttrDepth     = "oaasdepth"
	AttrHops      = "oaashops"
	AttrKey       = "oaaskey"
	AttrMethod    = "oaasmethod"
	// AttrTraceparent is the attribute of the CloudEvents extension for distributed tracing.
	AttrTraceparent = "traceparent"
)

// kinds maps event types of OaaS-RS to CloudEvents types.
var kinds = map[oprc.EventType]string{
	oprc.EventType_EVENT_TYPE_FUNC_COMPLETE: TypeMethodCompleted,
	oprc.EventType_EVENT_TYPE_FUNC_ERROR:    TypeMethodFailed,
	oprc.EventType_EVENT_TYPE_DATA_CREATE:   TypeEntryCreated,
	oprc.EventType_EVENT_TYPE_DATA_UPDATE:   TypeEntryUpdated,
	oprc.EventType_EVENT_TYPE_DATA_DELETE:   TypeEntryDeleted,
	EntryExpired:                            TypeEntryExpired,
	ObjectExpired:                           TypeObjectExpired,
}

// TypeOf returns the CloudEvents type for an event type of OaaS-RS, or "" if it is unknown.
func TypeOf(kind int32) string { return kinds[oprc.EventType(kind)] }

// Change describes a change of an object: an entry changed, a method ended, or a method emitted an
// event of its own.
type Change struct {
	// ID is the id of the event; it is the same for each delivery.
	ID string
	// Type is the CloudEvents type; if it is empty, Kind determines the type.
	Type string
	// Kind is the event type of OaaS-RS; 0 for emitted events.
	Kind      int32
	Class     string
	Partition uint32
	// Object is empty for a stateless function.
	Object string
	// Version is the version of the object after the change.
	Version uint64
	// Key is the entry that changed, and Method the method that ended.
	Key    string
	Method string
	// Data is the new value of the entry, the result of the method, its error message, or the data
	// of an emitted event.
	Data        []byte
	ContentType string
	Time        time.Time
	// Depth is the number of triggers that led to the change; 1 for a change made from outside.
	Depth uint32
	// Hops is the number of rules, and of triggers before them, that led to the change.
	Hops        uint32
	Traceparent string
	// Subject and Extensions are the attributes of an emitted event.
	Subject    string
	Extensions map[string]string
}

// Source returns the CloudEvents source for events of an object:
// /oaas/<class>/<partition>/<object>, without the last part for a stateless function.
func Source(class string, partition uint32, object string) string {
	source := "/oaas/" + url.PathEscape(class) + "/" + strconv.FormatUint(uint64(partition), 10)
	if object != "" {
		source += "/" + url.PathEscape(object)
	}
	return source
}

// CloudEvent returns the change as a CloudEvent. It fails for attributes that CloudEvents does not
// allow, which only emitted events can have.
func (c *Change) CloudEvent() (*Event, error) {
	e := &Event{
		ID: c.ID, Type: cmp.Or(c.Type, TypeOf(c.Kind)), Source: Source(c.Class, c.Partition, c.Object), Subject: c.subject(), Time: c.Time,
		Extensions: map[string]any{},
	}
	for name, value := range c.Extensions {
		if !ValidName(name) {
			return nil, fmt.Errorf("event %s: extension attribute %q: the name must consist of a-z and 0-9, and must not be an attribute of CloudEvents itself", c.ID, name)
		}
		e.Extensions[name] = value
	}
	c.setExtensions(e.Extensions)
	if len(c.Data) > 0 {
		e.Data, e.DataContentType = c.Data, cmp.Or(c.ContentType, plain.Bytes)
		if c.Key != "" && c.ContentType == plain.Bytes { // as the outbox has it for all entries
			e.DataContentType = plain.ContentType(c.Data)
		}
	}
	if err := e.Validate(); err != nil {
		return nil, fmt.Errorf("event %s of type %q: %w", c.ID, e.Type, err)
	}
	return e, nil
}

// subject returns the subject of the event, which names the part of the object that changed, so
// that subscriptions can filter by it.
func (c *Change) subject() string {
	switch {
	case c.Subject != "":
		return c.Subject
	case c.Key != "":
		return c.Key
	}
	return c.Method
}

// setExtensions sets the attributes of the platform. None of the emitted event can pass for one of
// them.
func (c *Change) setExtensions(to map[string]any) {
	to[AttrClass], to[AttrPartition] = c.Class, int32(c.Partition)
	to[AttrVersion], to[AttrDepth] = strconv.FormatUint(c.Version, 10), int32(min(c.Depth, 1<<31-1))
	for name, value := range map[string]string{AttrObject: c.Object, AttrKey: c.Key, AttrMethod: c.Method} {
		if delete(to, name); value != "" {
			to[name] = value
		}
	}
	SetHops(to, c.Hops)
	if c.Traceparent != "" {
		to[AttrTraceparent] = c.Traceparent
	}
}

// IsJSON reports whether data of the media type (without parameters) is JSON.
func IsJSON(mediaType string) bool {
	return strings.HasSuffix(mediaType, "/json") || strings.HasSuffix(mediaType, "+json")
}

// reserved lists the attributes defined by CloudEvents itself and the other members of its JSON
// form.
var reserved = []string{"id", "source", "type", "specversion", "datacontenttype", "dataschema", "subject", "time", "data"}

// ValidName reports whether name is a valid name for an extension attribute: lower-case letters and
// digits, and not an attribute defined by CloudEvents.
func ValidName(name string) bool {
	for i := range len(name) {
		if c := name[i]; (c < 'a' || c > 'z') && (c < '0' || c > '9') {
			return false
		}
	}
	return name != "" && !slices.Contains(reserved, name)
}

// Depth returns the number of triggers that led to an event of this platform, and 0 for any other
// event.
func Depth(e Event) uint32 { return count(e.Extensions[AttrDepth]) }

// Hops returns the number of rules, and of triggers before them, that led to an event and are not
// in its depth.
func Hops(e Event) uint32 { return count(e.Extensions[AttrHops]) }

// SetHops sets that number among the extensions of an event. Most events have none.
func SetHops(extensions map[string]any, hops uint32) {
	if delete(extensions, AttrHops); hops > 0 {
		extensions[AttrHops] = int32(min(hops, 1<<31-1))
	}
}

// count returns the number in an attribute, or 0.
func count(attribute any) uint32 {
	switch depth := attribute.(type) {
	case int32:
		return uint32(max(depth, 0))
	case string:
		n, err := strconv.ParseUint(depth, 10, 31)
		if err != nil {
			return 0
		}
		return uint32(n)
	}
	return 0
}
