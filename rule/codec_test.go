package rule

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hpcclab/oaas-go/api/oprc"
)

// TestCBOR has the examples of RFC 8949, appendix A, that JSON can show.
func TestCBOR(t *testing.T) {
	for text, want := range map[string]string{
		"00": "0", "17": "23", "1818": "24", "1903e8": "1000", "1a000f4240": "1000000", "1b000000e8d4a51000": "1000000000000",
		"1bffffffffffffffff": "18446744073709551615", "20": "-1", "3903e7": "-1000", "3bffffffffffffffff": "-18446744073709552000",
		"f90000": "0", "f93c00": "1", "f93e00": "1.5", "f97bff": "65504", "f90001": "5.960464477539063e-8", "f90400": "0.00006103515625", "f9c400": "-4",
		"fa47c35000": "100000", "fb3ff199999999999a": "1.1", "fbc010666666666666": "-4.1", "f4": "false", "f5": "true", "f6": "null", "f7": "null",
		"c074323031332d30332d32315432303a30343a30305a": `"2013-03-21T20:04:00Z"`, "c11a514b67b0": "1363896240",
		"a1654074696d65c11a514b67b0": `{"@time":"2013-03-21T20:04:00Z"}`, "a1654074696d65c1fb41d452d9ec200000": `{"@time":"2013-03-21T20:04:00.5Z"}`,
		"a1654074696d65c1f97e00": "no time", "a16174c11a514b67b0": `{"t":1363896240}`,
		"4401020304": `"AQIDBA=="`, "60": `""`, "6449455446": `"IETF"`, "62c3bc": `"ü"`, "80": "[]", "83010203": "[1,2,3]", "8301820203820405": "[1,[2,3],[4,5]]",
		"a0": "{}", "a201020304": `{"1":2,"3":4}`, "a11a000f424002": `{"1000000":2}`, "a26161016162820203": `{"a":1,"b":[2,3]}`,
		"5f42010243030405ff": `"AQIDBAU="`, "7f657374726561646d696e67ff": `"streaming"`, "9f018202039f0405ffff": "[1,[2,3],[4,5]]",
		"bf61610161629f0203ffff": `{"a":1,"b":[2,3]}`, "bf6346756ef563416d7421ff": `{"Amt":-2,"Fun":true}`,

		"": "ends too early", "18": "ends too early", "44010203": "ends too early", "9a7fffffff01": "ends too early", "9f01": "ends too early", "bf61": "ends too early",
		"0000": "1 bytes follow", "1c": "not CBOR", "f0": "not CBOR", "7f4101ff": "not CBOR", "ff": "not CBOR",
		strings.Repeat("81", 100) + "00": "nested deeper",
	} {
		payload, err := hex.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		value, err := decodeCBOR(payload)
		out, _ := json.Marshal(value)
		if err != nil {
			out = []byte(err.Error())
		}
		if got := string(out); got != want && (err == nil || !strings.Contains(got, want)) {
			t.Errorf("%s is %s, want %s", text, got, want)
		}
	}
	if value, err := decodeCBOR([]byte{0xf9, 0x7c, 0}); err != nil || value != math.Inf(1) {
		t.Errorf("infinity is %v, %v", value, err)
	}
}

func FuzzCBOR(f *testing.F) {
	f.Add([]byte{0xbf, 0x61, 0x61, 0x9f, 2, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, payload []byte) {
		_, _ = decodeCBOR(payload)                             // it must return
		_, _ = newSparkplug().decode("spBv1.0/a/b/c", payload) // this too
	})
}

// applied returns what a rule with this from makes of payloads, as the sink gets it.
func applied(t *testing.T, from, value, dir string, messages ...*Message) (all []string) {
	t.Helper()
	rules, err := Parse([]byte("rules:\n- {name: a, from: "+from+", to: {publish: b"+value+"}}"), "", dir)
	if err != nil {
		return []string{err.Error()}
	}
	for _, m := range messages {
		m.ID, m.Time = "1", time.Now()
		a, err := rules[0].Apply(m)
		if err != nil {
			all = append(all, err.Error())
			continue
		}
		all = append(all, string(a.Event.Data))
	}
	return all
}

func TestFormats(t *testing.T) {
	dir := t.TempDir()
	set := &descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{
		protodesc.ToFileDescriptorProto(timestamppb.File_google_protobuf_timestamp_proto), protodesc.ToFileDescriptorProto(oprc.File_api_oprc_data_proto),
	}}
	text, err := proto.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "types.pb"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	payload, err := proto.Marshal(&oprc.ListObjectsRequest{ClsId: "shop", PartitionId: 3})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ from, value, payload, want string }{
		{"{key: a, format: cbor}", "", "\xa1\x61a\x18\x2a", `{"a":42}`},
		{"{key: a, format: cbor}", ", value: value.a / 4", "\xa1\x61a\x18\x2a", "10.5"},
		{"{key: a, format: cbor}", "", "\xa1", "payload of 1 bytes in format cbor: the payload ends too early"},
		{"{key: a, format: xml}", "", "", `unknown format "xml"`},
		{"{key: a, format: protobuf}", "", "", "needs descriptor"},
		{"{key: a, format: cbor, descriptor: types.pb, message: a}", "", "", "other formats have neither"},
		{"{key: a, format: protobuf, descriptor: none.pb, message: a.B}", "", "", "no such file"},
		{"{key: a, format: protobuf, descriptor: types.pb, message: a.B}", "", "", "has no type a.B"},
		{"{key: a, format: protobuf, descriptor: types.pb, message: oprc.ListObjectsRequest}", ", value: '[value.cls_id, value.partition_id]'", string(payload), `["shop",3]`},
	} {
		if got := applied(t, c.from, c.value, dir, &Message{Key: "a", Payload: []byte(c.payload)}); !strings.Contains(got[0], c.want) {
			t.Errorf("%s: %s, want %s", c.from, got[0], c.want)
		}
	}
}

// TestSparkplug decodes a birth, and the data of metrics that it has named.
func TestSparkplug(t *testing.T) {
	number := func(b []byte, field protowire.Number, n uint64) []byte {
		return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), n)
	}
	text := func(b []byte, field protowire.Number, s []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), s)
	}
	payload := func(metrics ...[]byte) []byte {
		b := number(number(nil, 1, 1700000000000), 3, 5)
		for _, m := range metrics {
			b = text(b, 2, m)
		}
		return b
	}
	named := func(name string, alias, kind uint64) []byte {
		return number(number(text(nil, 1, []byte(name)), 2, alias), 4, kind)
	}
	double := func(b []byte, v float64) []byte {
		return protowire.AppendFixed64(protowire.AppendTag(b, 13, protowire.Fixed64Type), math.Float64bits(v))
	}
	minusFive := int32(-5)
	got := applied(t, `{key: "spBv1.0/**", format: sparkplug}`, ", value: value.metrics", ".",
		&Message{Key: "spBv1.0/plant/DDATA/gw/m7", Payload: payload(double(number(nil, 2, 7), 1))},
		&Message{Key: "spBv1.0/plant/NBIRTH/gw", Payload: payload(
			double(named("Temperature", 7, 10), 20.5), number(named("Offset", 8, 3), 10, uint64(uint32(minusFive))), number(named("Off", 9, 11), 7, 1),
			double(named("Next Server", 0, 10), 1))},
		&Message{Key: "spBv1.0/plant/DDATA/gw/m7", Payload: payload(double(number(nil, 2, 7), 21.5), number(number(nil, 2, 8), 10, uint64(uint32(minusFive))))},
		&Message{Key: "spBv1.0/plant/DDATA/other/m7", Payload: payload(double(number(nil, 2, 7), 1))},
		&Message{Key: "spBv1.0/plant/NDATA/gw", Payload: payload(double(number(nil, 2, 0), 2))},
		&Message{Key: "spBv1.0/plant/DDATA/gw/m7", Payload: []byte("x")},
	)
	want := []string{`{"alias:7":1}`, `{"Next Server":1,"Off":null,"Offset":-5,"Temperature":20.5}`, `{"Offset":-5,"Temperature":21.5}`, `{"alias:7":1}`, `{"Next Server":2}`}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("message %d is %s, want %s", i, got[i], want[i])
		}
	}
	if !strings.Contains(got[5], "in format sparkplug") {
		t.Errorf("a broken payload is %s", got[5])
	}
}

// A rule that changes still knows the names that nodes have declared.
func TestSparkplugChangedRule(t *testing.T) {
	payload := func(name string, value float64) string {
		var m []byte
		if name != "" {
			m = protowire.AppendString(protowire.AppendTag(m, 1, protowire.BytesType), name)
		}
		m = protowire.AppendVarint(protowire.AppendTag(m, 2, protowire.VarintType), 7)
		m = protowire.AppendFixed64(protowire.AppendTag(m, 13, protowire.Fixed64Type), math.Float64bits(value))
		return string(protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), m))
	}
	rules := `rules: [{name: a, from: {key: "spBv1.0/**", format: sparkplug}, to: {publish: out, value: value.metrics}%s}]`
	r := newRig(t, Config{}, fmt.Sprintf(rules, ""))
	next := r.subscribe("out")
	r.put("spBv1.0/plant/NBIRTH/gw", payload("Temperature", 20))
	next()
	r.apply(fmt.Sprintf(rules, ", when: size(value.metrics) > 0"))
	r.put("spBv1.0/plant/NDATA/gw", payload("", 21))
	if got := next().Payload().String(); got != `{"Temperature":21}` {
		t.Errorf("the rule has published %s", got)
	}
}

// Nodes name the types of their metrics only at birth, also those without an alias. Without the
// type, a negative number would be a huge one.
func TestSparkplugTypes(t *testing.T) {
	const int16Type, int32Type, uint32Type, minusFive = 2, 3, 7, 1<<32 - 5
	message := func(key string, fields ...uint64) *Message { // of the metric T, whose fields are in pairs
		m := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), "T")
		for field := range slices.Chunk(fields, 2) {
			m = protowire.AppendVarint(protowire.AppendTag(m, protowire.Number(field[0]), protowire.VarintType), field[1])
		}
		return &Message{Key: "spBv1.0/plant/" + key, Payload: protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), m)}
	}
	got := applied(t, `{key: "spBv1.0/**", format: sparkplug}`, ", value: value.metrics.T", ".",
		message("NBIRTH/gw", 4, int16Type, 10, 1), message("DBIRTH/gw/a", 4, uint32Type, 10, 2), message("DBIRTH/gw/b", 2, 9, 4, int32Type, 10, 3),
		message("NDATA/gw", 10, minusFive), message("DDATA/gw/a", 10, minusFive), message("DDATA/gw/b", 2, 9, 10, minusFive),
		message("DDATA/gw/b", 2, 9, 10, minusFive),
	)
	if want := []string{"1", "2", "3", "-5", "4294967291", "-5", "-5"}; !slices.Equal(got, want) {
		t.Errorf("the values are %v, want %v", got, want)
	}
}

// A sensor that reports NaN or an infinity does not cost the other values of its message.
func TestNumbersWithoutJSON(t *testing.T) {
	got := applied(t, "{key: a, format: cbor}", "", ".",
		&Message{Key: "a", Payload: []byte("\xa3\x61a\x01\x61b\xf9\x7e\x00\x61c\x82\xf9\x7c\x00\xf9\xfc\x00")})
	if want := `{"a":1,"b":"NaN","c":["Infinity","-Infinity"]}`; got[0] != want {
		t.Errorf("the value is %s, want %s", got[0], want)
	}
}

// What is remembered of nodes is bounded: the one that has been silent for longest is forgotten.
func TestSparkplugForgetsNodes(t *testing.T) {
	payload := func(name string) []byte {
		m := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), name)
		m = protowire.AppendVarint(protowire.AppendTag(m, 2, protowire.VarintType), 7)
		return protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), m)
	}
	s, name := newSparkplug(), strings.Repeat("n", 1<<20)
	birth := payload(name)
	knows := func(node int) bool {
		value, err := s.decode(fmt.Sprint("spBv1.0/plant/NDATA/", node), payload(""))
		if err != nil {
			t.Fatal(err)
		}
		_, known := value.(map[string]any)["metrics"].(map[string]any)[name]
		return known
	}
	const nodes = 100
	for node := range nodes {
		if _, err := s.decode(fmt.Sprint("spBv1.0/plant/NBIRTH/", node), birth); err != nil {
			t.Fatal(err)
		}
		if !knows(0) || !knows(node) {
			t.Fatalf("after %d births, a node that sends is forgotten", node+1)
		}
	}
	if knows(1) || !knows(nodes-10) {
		t.Errorf("%d nodes with names of 1 MiB are known", len(s.nodes))
	}
}
