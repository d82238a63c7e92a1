package stream

import (
	"bytes"
	"encoding/json"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// Actions of changes, as used in filters and messages.
const (
	Created   = "create"
	Updated   = "update"
	Deleted   = "delete"
	Completed = "complete"
	Failed    = "error"
)

var actions = map[oprc.EventType]string{
	oprc.EventType_EVENT_TYPE_DATA_CREATE: Created, oprc.EventType_EVENT_TYPE_DATA_UPDATE: Updated, oprc.EventType_EVENT_TYPE_DATA_DELETE: Deleted,
}

// kinds is the inverse of actions.
var kinds = func() map[string]oprc.EventType {
	kinds := make(map[string]oprc.EventType, len(actions))
	for kind, action := range actions {
		kinds[action] = kind
	}
	return kinds
}()

// Change describes what one commit changed in one object. All watchers share it, so it must not be
// modified.
type Change struct {
	Class     string
	Partition uint32
	// Seq is the number of the change in its partition.
	Seq    uint64
	Object string
	// Version is the version of the object after the change.
	Version uint64
	Time    time.Time
	// Depth is the number of rules and triggers that led to the change.
	Depth uint32
	// Began and Ended report that the change created or deleted the object. Those of earlier
	// releases do not report it.
	Began, Ended bool
	// Entries lists the changed entries, sorted by key. It is empty for the end of a method that
	// changed nothing, and if an object without entries began or ended.
	Entries []EntryChange
	// Method is set if the change includes the end of a method, whether or not the method changed
	// entries.
	Method *MethodEnd
	// Match is Enter, Still or Leave in a live query, and else empty. Fields is then a JSON object
	// with the entries that the condition reads, unless the object has left.
	Match  string
	Fields []byte

	plain, extended encoding
}

// EntryChange is the change of one entry.
type EntryChange struct {
	Key string
	// Action is Created, Updated or Deleted.
	Action string
	// Value is the new value; nil if the class does not include values or the entry is deleted.
	Value []byte
	// Via is that of the write, or empty; see odgm.WriteOptions.
	Via string
	// Measured is when the value was measured, in Unix nanoseconds; 0 means when it was changed.
	Measured int64
}

// MethodEnd describes the completion or failure of a method.
type MethodEnd struct {
	Name string
	// Action is Completed or Failed.
	Action string
	// Code and Message describe the failure.
	Code, Message string
}

// encoding is the text of a change, which is encoded once, at the first use.
type encoding struct {
	once sync.Once
	text []byte
}

func changesOf(class string, partition uint32, commit shard.Changes) []*Change {
	changes := make([]*Change, len(commit.Changes))
	for i, r := range commit.Changes {
		changes[i] = &Change{
			Class: class, Partition: partition, Seq: commit.First + uint64(i), Object: r.GetObject(), Version: r.GetVersion(), Depth: r.GetDepth(),
			Time: time.Unix(0, commit.Time), Began: r.GetCreated(), Ended: r.GetDeleted(), Entries: entriesOf(r.GetEntries()), Method: endOf(r.GetMethod()),
		}
	}
	return changes
}

// Record returns the change in the form of the partition's log.
func (c *Change) Record() *record.Change {
	r := &record.Change{Object: c.Object, Version: c.Version, Depth: c.Depth, Created: c.Began, Deleted: c.Ended, Entries: make([]*record.EntryChange, len(c.Entries))}
	for i := range c.Entries {
		e := &c.Entries[i]
		r.Entries[i] = &record.EntryChange{Key: e.Key, Kind: kinds[e.Action], Value: e.Value, Via: e.Via, Measured: e.Measured}
	}
	if m := c.Method; m != nil {
		r.Method = &record.MethodEnd{Name: m.Name, Code: m.Code, Message: m.Message}
	}
	return r
}

func entriesOf(records []*record.EntryChange) []EntryChange {
	entries := make([]EntryChange, len(records))
	for i, e := range records {
		entries[i] = EntryChange{Key: e.GetKey(), Action: actions[e.GetKind()], Value: e.Value, Via: e.GetVia(), Measured: e.GetMeasured()}
	}
	return entries
}

func endOf(r *record.MethodEnd) *MethodEnd {
	switch {
	case r == nil:
		return nil
	case r.GetCode() == "":
		return &MethodEnd{Name: r.GetName(), Action: Completed}
	}
	return &MethodEnd{Name: r.GetName(), Action: Failed, Code: r.GetCode(), Message: r.GetMessage()}
}

// size returns the approximate memory use of a change with its encodings, in bytes.
func (c *Change) size() int {
	size := 512 + 4*len(c.Object)
	for i := range c.Entries {
		size += 96 + 3*len(c.Entries[i].Key) + 4*len(c.Entries[i].Value)
	}
	return size + 3*len(c.Fields)
}

// JSON returns the message of OaaS-RS: object_id, cls_id, partition_id, version, source and
// changes, each with key, action and, if the class includes values, the value in base64. It does
// not include the end of a method. In a live query it has match and fields too. Do not modify it.
func (c *Change) JSON() []byte {
	c.plain.once.Do(func() { c.plain.text = append(c.appendJSON(make([]byte, 0, 160+64*len(c.Entries))), '}') })
	return c.plain.text
}

// appendJSON appends the message of OaaS-RS without the closing brace.
func (c *Change) appendJSON(dst []byte) []byte {
	dst = append(dst, `{"object_id":`...)
	dst = oprc.AppendString(dst, c.Object)
	dst = append(dst, `,"cls_id":`...)
	dst = oprc.AppendString(dst, c.Class)
	dst = append(dst, `,"partition_id":`...)
	dst = strconv.AppendUint(dst, uint64(c.Partition), 10)
	dst = append(dst, `,"version":`...)
	dst = strconv.AppendUint(dst, c.Version, 10)
	dst = append(dst, `,"source":"local","changes":[`...)
	for i := range c.Entries {
		if i > 0 {
			dst = append(dst, ',')
		}
		e := &c.Entries[i]
		dst = append(dst, `{"key":`...)
		dst = oprc.AppendString(dst, e.Key)
		dst = append(dst, `,"action":"`...)
		dst = append(dst, e.Action...)
		dst = append(dst, '"')
		if e.Value != nil {
			dst = append(dst, `,"value":`...)
			dst = oprc.AppendBytes(dst, e.Value)
		}
		dst = append(dst, '}')
	}
	dst = append(dst, ']')
	if c.Match != "" {
		dst = append(append(append(dst, `,"match":"`...), c.Match...), '"')
	}
	if c.Fields != nil {
		dst = append(append(dst, `,"fields":`...), c.Fields...)
	}
	return dst
}

// maxField is the maximum size of an entry in the fields of a change, in bytes.
const maxField = 1 << 10

// fieldsOf returns a JSON object with entries of an object: as JSON if they are JSON, otherwise as
// texts. It omits those that the object does not have, that are no texts, or that are too large.
func fieldsOf(o *object.Object, keys []string) []byte {
	text := bytes.NewBufferString("{")
	for _, key := range keys {
		data, found := valueOf(o, key)
		if !found || len(data) > maxField || !utf8.Valid(data) {
			continue
		}
		if text.Len() > 1 {
			text.WriteByte(',')
		}
		text.Write(append(oprc.AppendString(nil, key), ':'))
		if before := text.Len(); json.Compact(text, data) != nil {
			text.Truncate(before)
			text.Write(oprc.AppendString(nil, string(data)))
		}
	}
	text.WriteByte('}')
	return bytes.Clone(text.Bytes())
}

// Positioned is a stream that knows its position.
type Positioned interface {
	// AppendPosition appends the text of the position at which another stream can continue.
	AppendPosition(dst []byte) []byte
}

// AppendExtended appends the message of JSON together with seq, time, method (name, action and,
// after a failure, code and message) and the position of the stream s, which must have just
// returned the change.
func (c *Change) AppendExtended(dst []byte, s Positioned) []byte {
	c.extended.once.Do(func() { c.extended.text = c.appendMore(c.appendJSON(make([]byte, 0, 256+64*len(c.Entries)))) })
	dst = append(dst, c.extended.text...)
	dst = append(dst, `,"position":"`...)
	dst = s.AppendPosition(dst)
	return append(dst, `"}`...)
}

func (c *Change) appendMore(dst []byte) []byte {
	if c.Seq > 0 { // else it is the present state of an object that matches a live query
		dst = append(dst, `,"seq":`...)
		dst = strconv.AppendUint(dst, c.Seq, 10)
	}
	if !c.Time.IsZero() {
		dst = append(dst, `,"time":"`...)
		dst = c.Time.UTC().AppendFormat(dst, time.RFC3339Nano)
		dst = append(dst, '"')
	}
	m := c.Method
	if m == nil {
		return dst
	}
	dst = append(dst, `,"method":{"name":`...)
	dst = oprc.AppendString(dst, m.Name)
	dst = append(dst, `,"action":"`...)
	dst = append(dst, m.Action...)
	dst = append(dst, '"')
	if m.Action == Failed {
		dst = append(dst, `,"code":`...)
		dst = oprc.AppendString(dst, m.Code)
		dst = append(dst, `,"message":`...)
		dst = oprc.AppendString(dst, m.Message)
	}
	return append(dst, '}')
}

// AppendJSON appends the message for a gap: a message of OaaS-RS with source "gap" and no changes,
// so that clients without support for gaps can read it. It also has the field gap (with from, and
// with to and missing or with remade) and the position of the stream s, which must have just
// returned the gap.
func (g *Gap) AppendJSON(dst []byte, s Positioned) []byte {
	dst = append(dst, `{"object_id":"","cls_id":`...)
	dst = oprc.AppendString(dst, g.Class)
	dst = append(dst, `,"partition_id":`...)
	dst = strconv.AppendUint(dst, uint64(g.Partition), 10)
	dst = append(dst, `,"version":0,"source":"gap","changes":[],"gap":{"from":`...)
	dst = strconv.AppendUint(dst, g.From, 10)
	if g.Remade {
		dst = append(dst, `,"remade":true`...)
	} else {
		dst = append(dst, `,"to":`...)
		dst = strconv.AppendUint(dst, g.To, 10)
		dst = append(dst, `,"missing":`...)
		dst = strconv.AppendUint(dst, g.Missing(), 10)
	}
	dst = append(dst, `},"position":"`...)
	dst = s.AppendPosition(dst)
	return append(dst, `"}`...)
}
