package condition

import (
	"bytes"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/google/cel-go/cel"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/common/types/traits"
)

// variables resolves the variable names of an expression to the values of an input. Each value is
// parsed at most once, when the expression first uses it.
type variables struct {
	in       *Input
	old, new ref.Val
}

var _ cel.Activation = (*variables)(nil)

// Parent returns nil: there are no other names.
func (*variables) Parent() cel.Activation { return nil }

// ResolveName returns the value of a variable.
func (v *variables) ResolveName(name string) (any, bool) {
	switch name {
	case "old":
		if v.old == nil {
			v.old = value(v.in.Old, v.in.HasOld)
		}
		return v.old, true
	case "new":
		if v.new == nil {
			v.new = value(v.in.New, v.in.HasNew)
		}
		return v.new, true
	case "key":
		return types.String(v.in.Key), true
	case "object":
		return types.String(v.in.Object), true
	case "method":
		return types.String(v.in.Method), true
	case "version":
		return types.Int(min(v.in.Version, math.MaxInt64)), true
	}
	return nil, false
}

// value converts the bytes of an entry to a CEL value.
func value(data []byte, present bool) ref.Val {
	switch {
	case !present:
		return types.NullValue
	case len(data) > MaxValueSize:
		return types.NewErr("value of %d bytes exceeds the limit of %d bytes for conditions", len(data), MaxValueSize)
	case !utf8.Valid(data):
		return types.Bytes(data)
	}
	if isDecimal(data) {
		if number, err := strconv.ParseFloat(string(data), 64); err == nil {
			return types.Double(number)
		}
	}
	var parsed any
	if !beginsJSON(data) || json.Unmarshal(data, &parsed) != nil {
		return types.String(data)
	}
	return fromJSON(parsed)
}

// isDecimal reports whether data is a number of JSON without an exponent, as most numbers are.
func isDecimal(data []byte) bool {
	whole, fraction, pointed := bytes.Cut(bytes.TrimPrefix(data, []byte("-")), []byte("."))
	return areDigits(whole) && (whole[0] != '0' || len(whole) == 1) && (!pointed || areDigits(fraction))
}

func areDigits(text []byte) bool {
	for _, c := range text {
		if c < '0' || c > '9' {
			return false
		}
	}
	return len(text) > 0
}

// beginsJSON reports whether data can be JSON by its first byte, which spares most texts the parser.
func beginsJSON(data []byte) bool {
	return len(data) > 0 && strings.IndexByte(" \t\r\n{[\"-0123456789tfn", data[0]) >= 0
}

// fromJSON converts a value from encoding/json to CEL values recursively, so that nothing is
// converted again on each access.
func fromJSON(parsed any) ref.Val {
	switch v := parsed.(type) {
	case nil:
		return types.NullValue
	case bool:
		return types.Bool(v)
	case float64:
		return types.Double(v)
	case json.Number:
		return numberOf(v)
	case string:
		return types.String(v)
	case []byte: // what follows is not in JSON, but in other formats
		return types.Bytes(v)
	case int64:
		return types.Int(v)
	case uint64:
		return types.Uint(v)
	case []any:
		list := make([]ref.Val, len(v))
		for i := range v {
			list[i] = fromJSON(v[i])
		}
		return types.NewRefValList(types.DefaultTypeAdapter, list)
	case map[string]any:
		for key := range v {
			v[key] = fromJSON(v[key])
		}
		return &sortedMap{Mapper: types.NewStringInterfaceMap(types.DefaultTypeAdapter, v), entries: v}
	}
	return types.NewErr("unsupported JSON value")
}

// sortedMap is a map that is iterated in the order of its keys; CEL's own maps use Go's random
// order.
type sortedMap struct {
	traits.Mapper
	entries map[string]any // every value is a ref.Val
	keys    []string
}

// Iterator returns an iterator over the keys in ascending order.
func (m *sortedMap) Iterator() traits.Iterator {
	if m.keys == nil {
		m.keys = slices.Sorted(maps.Keys(m.entries))
	}
	return types.NewStringList(types.DefaultTypeAdapter, m.keys).Iterator()
}
