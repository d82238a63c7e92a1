// Package device implements the addresses by which devices reach objects, which are the same in all
// protocols: iot.thermostat/t1/temperature is an MQTT topic, a Zenoh key and an HTTP path.
//
// Guarantee: [Parse] and [Address.String] are inverse. A colon in the key of an entry is a level of
// its address: the wish desired:temperature has iot.thermostat/t1/desired/temperature.
package device

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/odgm/message"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// Time is the member of a JSON object with the time at which the other members were measured.
const Time = "@time"

// Address names an object, or one of its entries if it has a key.
type Address struct {
	Class, Object, Key string
}

// Parse parses an address. The names are normalized, except for that of the class.
func Parse(text string) (Address, error) {
	class, rest, _ := strings.Cut(text, "/")
	id, key, entry := strings.Cut(rest, "/")
	if class == "" || id == "" || entry && key == "" {
		return Address{}, fault.New(fault.InvalidArgument, "address %q: want CLASS/OBJECT or CLASS/OBJECT/ENTRY, such as iot.thermostat/t1/temperature", text)
	}
	a := Address{Class: class}
	var err error
	if a.Object, err = object.NormalizeID(id); err == nil && entry {
		a.Key, err = object.NormalizeKey(strings.ReplaceAll(key, "/", ":"))
	}
	if err != nil {
		return Address{}, fault.Wrap(fault.CodeOf(err), err, "address %q", text)
	}
	return a, nil
}

// String returns the address with a level for each part of the entry's key.
func (a Address) String() string {
	text := a.Class + "/" + a.Object
	if a.Key != "" {
		text += "/" + strings.ReplaceAll(a.Key, ":", "/")
	}
	return text
}

// Change returns the change that a payload at the address stands for: the value of the entry as it
// is, or a JSON object whose members are values of entries, of which null deletes one. An empty
// payload deletes the entry. Time is when the values were measured; zero means unknown.
func (a Address) Change(payload []byte, measured time.Time) (object.Change, error) {
	at := nanoseconds(measured)
	if a.Key != "" {
		if len(payload) == 0 {
			return object.Change{Deletes: []string{a.Key}, DeletedAt: at, NoCreate: true}, nil
		}
		return object.Change{Puts: []object.Entry{{Key: a.Key, Data: payload, Measured: at}}}, nil
	}
	var members map[string]json.RawMessage
	if err := json.Unmarshal(payload, &members); err != nil || members == nil {
		why := ""
		if wrong, ok := errors.AsType[*json.SyntaxError](err); ok && bytes.HasPrefix(bytes.TrimSpace(payload), []byte("{")) {
			why = ": " + wrong.Error() // such as for NaN, which some libraries write
		}
		return object.Change{}, fault.New(fault.DecodeError, "%s: want a JSON object with the values of entries, such as {\"temperature\": 21.5}, found %q%s", a, message.Shortened(string(payload)), why)
	}
	if raw, given := members[Time]; given {
		text := ""
		err := json.Unmarshal(raw, &text)
		if err == nil {
			measured, err = plain.ParseTime(text)
		}
		if err != nil {
			return object.Change{}, fault.New(fault.InvalidArgument, "%s: %s: want a time such as \"2026-01-31T12:00:00Z\", found %s", a, Time, message.Shortened(string(raw)))
		}
		at = nanoseconds(measured)
		delete(members, Time)
	}
	change := object.Change{NoCreate: true}
	for key, value := range members {
		if bytes.Equal(value, []byte("null")) {
			change.Deletes, change.DeletedAt = append(change.Deletes, key), at
		} else {
			change.Puts = append(change.Puts, object.Entry{Key: key, Data: value, Measured: at})
		}
	}
	return change, nil
}

// nanoseconds returns a time as entries have it: since 1970, and 0 if it is unknown. Times beyond
// that range become its ends.
func nanoseconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(1, t.Sub(time.Unix(0, 0)).Nanoseconds())
}
