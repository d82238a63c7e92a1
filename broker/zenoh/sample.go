package zenoh

import (
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// SampleKind is the effect of a sample on its key.
type SampleKind uint8

// The kinds of samples.
const (
	SampleKindPut SampleKind = iota
	SampleKindDelete
)

// String returns the name of the kind.
func (k SampleKind) String() string {
	if k == SampleKindDelete {
		return "DELETE"
	}
	return "PUT"
}

// Sample is a value that was put under a key, or the deletion of one.
type Sample struct {
	key        KeyExpr
	payload    []byte
	attachment []byte
	encoding   Encoding
	timestamp  Timestamp
	source     SourceInfo
	user       string
	qos        wire.QoS
	kind       SampleKind
	bestEffort bool
	private    bool
}

// KeyExpr returns the key.
func (s Sample) KeyExpr() KeyExpr { return s.key }

// Payload returns the value, which is empty for a deletion.
func (s Sample) Payload() ZBytes { return s.payload }

// Kind returns whether the sample is a put or a deletion.
func (s Sample) Kind() SampleKind { return s.kind }

// Encoding returns the encoding of the payload.
func (s Sample) Encoding() Encoding { return s.encoding }

// Attachment returns the attachment of the publisher, or nil.
func (s Sample) Attachment() ZBytes { return s.attachment }

// Timestamp returns the timestamp of the sample, or the zero value.
func (s Sample) Timestamp() Timestamp { return s.timestamp }

// SourceInfo returns the source of the sample, if the publisher has sent it.
func (s Sample) SourceInfo() SourceInfo { return s.source }

// User returns the user of the session that has published the sample. It is "" unless this session
// has connected to a router that tells it: package router does for the users of its Config.Users.
func (s Sample) User() string { return s.user }

// Private reports whether the router, which then tells the user too, has kept the sample from users
// who may not do everything. [PutOptions] can repeat it for them.
func (s Sample) Private() bool { return s.private }

// Priority returns the priority with which the sample was sent.
func (s Sample) Priority() Priority { return s.qos.Priority }

// CongestionControl returns the congestion control with which the sample was sent.
func (s Sample) CongestionControl() CongestionControl {
	return CongestionControl(s.qos.Congestion) + CongestionControlDrop
}

// Express reports whether the sample was sent without waiting for others.
func (s Sample) Express() bool { return s.qos.Express }

// weight returns the number of bytes that the sample occupies in a queue.
func (s *Sample) weight() int { return len(s.payload) + len(s.attachment) }

// fill sets the fields of the sample from a message, in memory of its own.
func (s *Sample) fill(d *wire.Data, t *transport.Transport) {
	if d.Delete {
		s.kind = SampleKindDelete
	}
	s.payload = t.Own(d.Payload)
	s.attachment = t.Own(d.Attachment)
	s.encoding = encodingOf(d.Encoding)
	s.timestamp = d.Timestamp
	s.source = d.Source
}

// put copies the sample into an empty message. It copies field by field, because copying whole
// structs accounts for half of the cost of a small message.
func (s *Sample) put(d *wire.Data) {
	d.Delete, d.Timestamp, d.Source = s.kind == SampleKindDelete, s.timestamp, s.source
	d.Encoding, d.Attachment, d.Payload = s.encoding.wire(), s.attachment, s.payload
}
