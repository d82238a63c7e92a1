package keys

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
)

// Names in the attachments of requests. OaaS-RS has no attachments; they carry the values for which
// HTTP and gRPC have headers.
const (
	Traceparent    = "traceparent"
	Tracestate     = "tracestate"
	IdempotencyKey = "idempotency-key"
	Chain          = "oaas-chain"
	Depth          = "oaas-depth"
	ContentType    = "content-type"
	// Time is when a value was measured, in RFC 3339, in queries that write it at a plain address
	// or pass it to rules. A publication has a timestamp for that.
	Time = "oaas-time"
	// Stored, with any value, marks a call that has succeeded when it is stored for the device that
	// runs the method, which may be asleep. Calls of other methods are answered with their result.
	Stored = "oaas-stored"
	// Authorization has the credential of the sender, as in HTTP: Bearer and a token. It suits
	// queries: all subscribers of a publication get its attachment.
	Authorization = "authorization"
)

// Names in the attachments of replies.
const (
	// Version is the version of the object that was read or written.
	Version = "oaas-version"
	// Code is the platform's code of an error (package api/fault). Error replies have no
	// attachment, so the code is in the schema of the error's encoding. Clients only receive it if
	// their request has an attachment; a client without any other values can attach this name with
	// an empty value.
	Code = "oaas-code"
	// Methods and Functions, in the capabilities of a shard, list the methods of the objects of its
	// class and the stateless ones, separated by spaces.
	Methods   = "oaas-methods"
	Functions = "oaas-functions"
)

// Again, with any value, marks the publication of a wish or an open call that is repeated for a
// device that has connected. It is no change, so rules ignore it.
const Again = "oaas-again"

// MaxAttachment is the maximum size of an attachment in bytes.
const MaxAttachment = 64 << 10

var errAttachment = errors.New("the attachment is not a map of strings in Zenoh's serialization (in Python: zenoh.ext.z_serialize(dict))")

// EncodeAttachment encodes a map of strings in Zenoh's serialization: the number of pairs, then
// each name and value preceded by its length. Numbers are encoded in LEB128, and names are sorted.
// It returns nil for an empty map.
func EncodeAttachment(m map[string]string) []byte {
	if len(m) == 0 {
		return nil
	}
	b := binary.AppendUvarint(nil, uint64(len(m)))
	text := func(s string) {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	for _, name := range slices.Sorted(maps.Keys(m)) {
		text(name)
		text(m[name])
	}
	return b
}

// DecodeAttachment decodes the result of EncodeAttachment. An empty input results in an empty map.
func DecodeAttachment(b []byte) (map[string]string, error) {
	if len(b) == 0 {
		return nil, nil
	}
	if len(b) > MaxAttachment {
		return nil, errAttachment
	}
	number := func() (uint64, bool) {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			return 0, false
		}
		b = b[size:]
		return n, true
	}
	text := func() (string, bool) {
		n, ok := number()
		if !ok || n > uint64(len(b)) {
			return "", false
		}
		s := string(b[:n])
		b = b[n:]
		return s, true
	}
	n, ok := number()
	if !ok || n > uint64(len(b)) {
		return nil, errAttachment
	}
	m := make(map[string]string, min(n, 16))
	for range n {
		name, ok := text()
		value, more := text()
		if !ok || !more {
			return nil, errAttachment
		}
		m[name] = value
	}
	if len(b) > 0 {
		return nil, errAttachment
	}
	return m, nil
}
