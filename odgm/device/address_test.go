package device

import (
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
)

func TestParse(t *testing.T) {
	for _, c := range []struct {
		text, again string
		want        Address
	}{
		{"iot.thermostat/t1", "", Address{"iot.thermostat", "t1", ""}},
		{"iot.thermostat/T1/Temperature", "iot.thermostat/t1/temperature", Address{"iot.thermostat", "t1", "temperature"}},
		{"iot.thermostat/t1/desired/temperature", "", Address{"iot.thermostat", "t1", "desired:temperature"}},
		{"iot.thermostat/t1/desired:temperature", "iot.thermostat/t1/desired/temperature", Address{"iot.thermostat", "t1", "desired:temperature"}},
	} {
		got, err := Parse(c.text)
		if err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v; want %+v", c.text, got, err, c.want)
		}
		if c.again == "" {
			c.again = c.text
		}
		if got.String() != c.again {
			t.Errorf("%s: the address is %s, want %s", c.text, got, c.again)
		}
	}
	for _, text := range []string{"", "iot.thermostat", "iot.thermostat/", "/t1", "iot.thermostat/t1/", "iot.thermostat//x", "c/o/a b", "c/ä", "c/+/x", "c/o/#", "c/" + strings.Repeat("x", 161)} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%q is accepted: %+v", text, got)
		}
	}
}

func TestChange(t *testing.T) {
	measured := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	entry, object := Address{"iot.thermostat", "t1", "temperature"}, Address{Class: "iot.thermostat", Object: "t1"}
	if c, err := entry.Change([]byte("21.5"), measured); err != nil || len(c.Puts) != 1 || c.Puts[0].Key != "temperature" || string(c.Puts[0].Data) != "21.5" || c.Puts[0].Measured != measured.UnixNano() {
		t.Errorf("a value: %+v, %v", c, err)
	}
	if c, err := entry.Change(nil, time.Time{}); err != nil || len(c.Puts) != 0 || len(c.Deletes) != 1 {
		t.Errorf("an empty payload: %+v, %v", c, err)
	}
	c, err := object.Change([]byte(`{"temperature": 21.50, "error": null, "@time": "2026-01-31T12:00:00Z"}`), time.Time{})
	if err != nil || len(c.Puts) != 1 || string(c.Puts[0].Data) != "21.50" || c.Puts[0].Measured != measured.UnixNano() || len(c.Deletes) != 1 || c.Deletes[0] != "error" {
		t.Errorf("several values: %+v, %v", c, err)
	}
	for _, payload := range []string{"", "21.5", "null", "[]", `{"a":1`, `{"@time": 5}`, `{"@time": "noon"}`} {
		if _, err := object.Change([]byte(payload), time.Time{}); fault.CodeOf(err) != fault.DecodeError && fault.CodeOf(err) != fault.InvalidArgument {
			t.Errorf("%s is accepted for an object: %v", payload, err)
		}
	}
	if _, err := object.Change([]byte(`{"temperature": NaN}`), time.Time{}); err == nil || !strings.HasSuffix(err.Error(), ": invalid character 'N' looking for beginning of value") {
		t.Errorf("the error for NaN does not say what is wrong: %v", err)
	}
}

// Times that nanoseconds since 1970 cannot express stay in the past or the future: 0 and below
// would mean that the value has no time, and is the newest.
func TestFarTimes(t *testing.T) {
	for text, past := range map[string]bool{
		"1970-01-01T00:00:00Z": true, "1969-12-31T23:00:00Z": true, "1601-01-01T00:00:00Z": true,
		"2600-01-01T00:00:00Z": false, "9999-12-31T00:00:00Z": false,
	} {
		c, err := Address{Class: "c", Object: "o"}.Change([]byte(`{"a": 1, "@time": "`+text+`"}`), time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		if at := c.Puts[0].Measured; at <= 0 || at < time.Now().UnixNano() != past {
			t.Errorf("%s is taken as %d", text, at)
		}
	}
}
