package rule

import (
	"cmp"
	"container/list"
	"math"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
)

// sparkplug decodes payloads of Sparkplug B. Nodes tell the names and types of their metrics only
// at birth, and then send a number or only the name. So it remembers them.
type sparkplug struct {
	mu    sync.Mutex
	nodes map[string]*list.Element // of heard, by group and node
	heard list.List                // of *node, the one with the last message first
	size  int                      // of all nodes
}

// node is what is remembered of a node.
type node struct {
	name    string
	metrics map[metricID]metric
	size    int // approximately, in bytes
}

// metricID identifies a metric of a node: by its alias, or by its device and name.
type metricID struct {
	alias        uint64
	device, name string
}

type metric struct {
	name  string
	kind  uint64
	alias uint64
	short bool // there is an alias, which can be 0
	null  bool
	value any
}

const (
	// mostRemembered limits the bytes that are remembered of all nodes. Those that have been silent
	// for longest make room.
	mostRemembered = 64 << 20
	// nodeSize and metricSize are the approximate sizes without names. A metric with an alias counts
	// twice.
	nodeSize, metricSize = 1024, 192
)

func newSparkplug() *sparkplug { return &sparkplug{nodes: map[string]*list.Element{}} }

// decode returns the time, the number and the metrics of a payload by their names.
func (s *sparkplug) decode(key string, payload []byte) (any, error) {
	metrics := map[string]any{}
	value := map[string]any{"metrics": metrics}
	name, device, birth := nodeOf(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	from := s.take(name)
	if from == nil || birth {
		from = &node{name: name, metrics: map[metricID]metric{}, size: nodeSize + len(name)}
	}
	defer s.keep(from)
	err := eachField(payload, func(field protowire.Number, n uint64, data []byte) error {
		switch field {
		case 1:
			value["timestamp"] = unsigned(n)
		case 2:
			m, err := readMetric(data, device, from.metrics)
			if err != nil {
				return err
			}
			if m.name != "" && m.short {
				from.remember(metricID{alias: m.alias}, m)
			}
			if m.name != "" && m.kind != 0 {
				from.remember(metricID{device: device, name: m.name}, m)
			}
			metrics[cmp.Or(m.name, "alias:"+strconv.FormatUint(m.alias, 10))] = m.value
		case 3:
			value["seq"] = unsigned(n)
		}
		return nil
	})
	return value, err
}

// take removes a node and returns it; nil if it is not known.
func (s *sparkplug) take(name string) *node {
	at := s.nodes[name]
	if at == nil {
		return nil
	}
	n, _ := s.heard.Remove(at).(*node)
	delete(s.nodes, name)
	s.size -= n.size
	return n
}

// keep adds a node that has just sent a message, if anything is known of it.
func (s *sparkplug) keep(n *node) {
	if len(n.metrics) == 0 {
		return
	}
	s.nodes[n.name] = s.heard.PushFront(n)
	for s.size += n.size; s.size > mostRemembered; {
		silent, _ := s.heard.Back().Value.(*node)
		s.take(silent.name)
	}
}

// remember adds a metric, unless the node alone would take more than half of the room.
func (n *node) remember(id metricID, m metric) {
	more := metricSize + len(id.device) + len(m.name)
	if before, known := n.metrics[id]; known {
		more = len(m.name) - len(before.name)
	}
	if n.size+more <= mostRemembered/2 {
		n.metrics[id] = metric{name: m.name, kind: m.kind}
		n.size += more
	}
}

// nodeOf returns the group and the node of a key such as spBv1.0/plant/DDATA/gateway/machine, its
// device if it has one, and whether the node is born with it.
func nodeOf(key string) (node, device string, birth bool) {
	_, rest, found := strings.Cut("/"+key, "/spBv1.0/")
	levels := strings.Split(rest, "/")
	if !found || len(levels) < 3 {
		return key, "", false
	}
	return levels[0] + "/" + levels[2], strings.Join(levels[3:], "/"), levels[1] == "NBIRTH"
}

// readMetric reads a metric. One without a name or a type has what is known of it.
func readMetric(data []byte, device string, known map[metricID]metric) (m metric, err error) {
	var raw uint64
	var text []byte
	var field protowire.Number
	err = eachField(data, func(f protowire.Number, n uint64, b []byte) error {
		switch {
		case f == 1:
			m.name = string(b)
		case f == 2:
			m.alias, m.short = n, true
		case f == 4:
			m.kind = n
		case f == 7:
			m.null = n != 0
		case f >= 10 && f <= 19:
			field, raw, text = f, n, b
		}
		return nil
	})
	id := metricID{device: device, name: m.name}
	if m.name == "" && m.short {
		id = metricID{alias: m.alias}
	}
	m.name, m.kind = cmp.Or(m.name, known[id].name), cmp.Or(m.kind, known[id].kind)
	if !m.null {
		m.value = metricValue(field, m.kind, raw, text)
	}
	return m, err
}

// metricValue returns a value by its field, and, for whole numbers, by the type of the metric:
// negative ones are written as if they had no sign. Data sets and templates are bytes.
func metricValue(field protowire.Number, kind, n uint64, text []byte) any {
	switch field {
	case 10:
		switch kind {
		case 1:
			return signed(int64(int8(n)))
		case 2:
			return signed(int64(int16(n)))
		case 3:
			return signed(int64(int32(n)))
		}
		return unsigned(n)
	case 11:
		if kind == 4 {
			return signed(int64(n))
		}
		return unsigned(n)
	case 12:
		return float64(math.Float32frombits(uint32(n)))
	case 13:
		return math.Float64frombits(n)
	case 14:
		return n != 0
	case 15:
		return string(text)
	case 16, 17, 18, 19:
		return text
	}
	return nil
}

// eachField calls fn for each field of a message, with its number or its bytes.
func eachField(message []byte, fn func(field protowire.Number, n uint64, data []byte) error) error {
	for len(message) > 0 {
		field, kind, size := protowire.ConsumeTag(message)
		if size < 0 {
			return protowire.ParseError(size)
		}
		message = message[size:]
		var n uint64
		var data []byte
		switch kind {
		case protowire.VarintType:
			n, size = protowire.ConsumeVarint(message)
		case protowire.Fixed32Type:
			var short uint32
			short, size = protowire.ConsumeFixed32(message)
			n = uint64(short)
		case protowire.Fixed64Type:
			n, size = protowire.ConsumeFixed64(message)
		case protowire.BytesType:
			data, size = protowire.ConsumeBytes(message)
		default:
			size = protowire.ConsumeFieldValue(field, kind, message)
		}
		if size < 0 {
			return protowire.ParseError(size)
		}
		message = message[size:]
		if err := fn(field, n, data); err != nil {
			return err
		}
	}
	return nil
}
