package wire

// Push carries a change of the value under a key to the subscribers.
type Push struct {
	Key WireExpr
	QoS QoS
	// timestamp of the network layer, which current implementations do not set; that of the sample
	// is in Data
	Timestamp Timestamp
	NodeID    uint16 // where the message entered a tree of routers; 0 means absent
	User      []byte // of the session that has sent the message, as a router says
	Private   bool   // not for users with limits
	Repeats   bool   // only for those who have not got the private message with the same value
	Data      Data
}

func (m *Push) decode(r *reader, h byte) {
	m.Key = r.wireExpr(h)
	m.QoS, m.Timestamp, m.NodeID, m.User, m.Private, m.Repeats = QoS{}, Timestamp{}, 0, nil, false, false
	if h&flagZ != 0 {
		m.decodeExtensions(r)
	}
	m.Data.decode(r)
}

func (m *Push) decodeExtensions(r *reader) {
	var e Extension
	for more := true; more && r.err == nil; {
		more = r.extension(&e)
		switch e.ID {
		case extQoS:
			m.QoS = qosOf(e.Value)
		case extTimestamp:
			m.Timestamp = r.timestampIn(&e)
		case extNodeID:
			m.NodeID = uint16(r.narrow(&e, bound16))
		case extUser:
			m.User = e.Body
		case extPrivate:
			m.Private = true
		case extRepeats:
			m.Repeats = true
		default:
			r.skip(&e)
		}
	}
}

// AppendBinary implements Message.
func (m *Push) AppendBinary(b []byte) ([]byte, error) {
	if err := m.check(); err != nil {
		return b, err
	}
	return m.Data.append(m.appendEnvelope(b)), nil
}

// AppendHead appends everything except the tail, which consists of the final bytes of the message
// and is not copied: a sender of large messages can write head and tail one after the other.
func (m *Push) AppendHead(b []byte) (head, tail []byte, err error) {
	if err := m.check(); err != nil {
		return b, nil, err
	}
	return m.Data.appendHead(m.appendEnvelope(b)), m.Data.tail(), nil
}

func (m *Push) check() error {
	field, err := m.Data.check()
	return encodeError("push", &m.Key, field, err)
}

func (m *Push) appendEnvelope(b []byte) []byte {
	start := len(b)
	b = m.Key.append(append(b, idPush|m.Key.flags()))
	if m.QoS == (QoS{}) && m.NodeID == 0 && m.Timestamp.IsZero() && len(m.User) == 0 && !m.Private && !m.Repeats {
		return b
	}
	c := chain{b: b}
	c.qos(m.QoS)
	c.timestamp(&m.Timestamp)
	c.nodeID(m.NodeID)
	c.sender(m.User, m.Private)
	c.unit(extRepeats, m.Repeats)
	return c.close(start)
}
