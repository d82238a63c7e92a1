package condition

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/cel-go/cel"
	celast "github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/common/types/traits"

	"github.com/hpcclab/oaas-go/api/fault"
)

// Language compiles expressions with variables of any type. Its limits are those of a [Condition],
// but it has map literals, as in {"line": line, "celsius": value}.
type Language struct{ env *cel.Env }

// general is the language without variables.
var general = sync.OnceValues(func() (*cel.Env, error) { return newEnvironment() })

// NewLanguage returns the language with these variables.
func NewLanguage(variables ...string) (*Language, error) {
	base, err := general()
	if err != nil {
		return nil, fmt.Errorf("set up expressions: %w", err)
	}
	options := make([]cel.EnvOption, len(variables))
	for i, name := range variables {
		options[i] = cel.Variable(name, cel.DynType)
	}
	env, err := base.Extend(options...)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidArgument, err, "variables %s", strings.Join(variables, ", "))
	}
	return &Language{env}, nil
}

// Expression is a compiled expression, safe for concurrent use.
type Expression struct {
	text    string
	program cel.Program
	quick   step[*Scope] // comes before the program, which explains why it failed; nil if there is none
}

// Compile compiles an expression that can have any value.
func (l *Language) Compile(text string) (*Expression, error) { return l.compile(text, programOf) }

// Condition compiles an expression that is true or false.
func (l *Language) Condition(text string) (*Expression, error) { return l.compile(text, check) }

func (l *Language) compile(text string, check func(*cel.Env, *cel.Ast) (*cel.Ast, cel.Program, error)) (*Expression, error) {
	ast, err := parse(l.env, text, MaxSize, true)
	if err != nil {
		return nil, err
	}
	_, program, err := check(l.env, ast)
	if err != nil {
		return nil, err
	}
	return &Expression{text: text, program: program, quick: stepper[*Scope](fieldOf).of(ast.NativeRep().Expr())}, nil
}

// fieldOf returns the step for a variable, or a field of one: event.subject.
func fieldOf(e celast.Expr) step[*Scope] {
	switch e.Kind() {
	case celast.IdentKind:
		name := e.AsIdent()
		return func(s *Scope) ref.Val { return s.value(name) }
	case celast.SelectKind:
		operand, field := e.AsSelect().Operand(), types.String(e.AsSelect().FieldName())
		of := fieldOf(operand)
		if of == nil || e.AsSelect().IsTestOnly() {
			return nil
		}
		return func(s *Scope) ref.Val {
			if operand.Kind() == celast.IdentKind {
				if fields, ok := s.get(operand.AsIdent()).(Fields); ok {
					if v := fields.Field(string(field)); v != nil {
						return fromJSON(v)
					}
					return failed
				}
			}
			if fields, ok := of(s).(traits.Mapper); ok {
				if v, found := fields.Find(field); found {
					return v
				}
			}
			return failed
		}
	}
	return nil
}

// Data is the value of an entry or a message: parsed JSON if the bytes are JSON, otherwise a string
// if they are UTF-8, otherwise bytes; null if it is nil.
type Data []byte

// value converts data without a loss: whole numbers that a float64 cannot have, such as those of
// devices, are integers.
func (d Data) value() ref.Val {
	var parsed any
	if len(d) > MaxValueSize || !hasLongNumber(d) || json.Unmarshal(d, &parsed) != nil {
		return value(d, d != nil)
	}
	decoder := json.NewDecoder(bytes.NewReader(d))
	decoder.UseNumber()
	_ = decoder.Decode(&parsed) // it is valid
	return fromJSON(parsed)
}

// hasLongNumber reports whether there are as many digits in a row as 2^53 has.
func hasLongNumber(d []byte) bool {
	digits := 0
	for _, c := range d {
		if digits++; c < '0' || c > '9' {
			digits = 0
		}
		if digits == 16 {
			return true
		}
	}
	return false
}

// numberOf returns a number of JSON: an integer if only that has its exact value.
func numberOf(n json.Number) ref.Val {
	float, _ := n.Float64() // it was parsed before
	if math.Abs(float) >= 1<<53 {
		if whole, err := strconv.ParseInt(string(n), 10, 64); err == nil {
			return types.Int(whole)
		}
		if whole, err := strconv.ParseUint(string(n), 10, 64); err == nil {
			return types.Uint(whole)
		}
	}
	return types.Double(float)
}

// Fields is a variable with fields, of which a simple expression such as event.type reads only one.
type Fields interface {
	// Field returns a field, or nil if there is none.
	Field(name string) any
	// All returns all fields.
	All() map[string]any
}

// Scope has the variables of expressions: Data, Fields, or values as encoding/json decodes them, in
// which bytes and whole numbers of 64 bits are allowed, too. Each is converted once, when it is first
// used. A Scope must be used by one goroutine at a time.
type Scope struct {
	get   func(name string) any
	read  []readValue
	first [3]readValue // for read: most expressions use few variables
}

// readValue is the value of a variable that was read.
type readValue struct {
	name  string
	value ref.Val
}

// NewScope returns a scope whose variables are read with get.
func NewScope(get func(name string) any) *Scope {
	s := &Scope{get: get}
	s.read = s.first[:0]
	return s
}

// Parent implements cel.Activation: there are no other names.
func (*Scope) Parent() cel.Activation { return nil }

// ResolveName implements cel.Activation.
func (s *Scope) ResolveName(name string) (any, bool) { return s.value(name), true }

func (s *Scope) value(name string) ref.Val {
	for i := range s.read {
		if s.read[i].name == name {
			return s.read[i].value
		}
	}
	var value ref.Val
	switch v := s.get(name).(type) {
	case Data:
		value = v.value()
	case Fields:
		value = fromJSON(v.All())
	default:
		value = fromJSON(v)
	}
	s.read = append(s.read, readValue{name, value})
	return value
}

// Holds reports whether the expression is true.
func (e *Expression) Holds(s *Scope) (bool, error) {
	out, err := e.eval(s)
	if err != nil {
		return false, err
	}
	holds, ok := out.(types.Bool)
	if !ok {
		return false, fault.New(fault.InvalidArgument, "%q must be true or false, but is of type %s", e.text, out.Type().TypeName())
	}
	return bool(holds), nil
}

// Value returns the value of the expression: nil, a bool, int64, uint64, float64, string, []byte,
// []any or map[string]any.
func (e *Expression) Value(s *Scope) (any, error) {
	out, err := e.eval(s)
	if err != nil {
		return nil, err
	}
	result, err := toJSON(out)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidArgument, err, "evaluate %q", e.text)
	}
	return result, nil
}

func (e *Expression) eval(s *Scope) (ref.Val, error) {
	if e.quick != nil {
		if v := e.quick(s); !types.IsError(v) {
			return v, nil
		}
	}
	out, _, err := e.program.Eval(s)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidArgument, err, "evaluate %q%s", e.text, s.used(e.text))
	}
	return out, nil
}

// toJSON is the reverse of fromJSON.
func toJSON(v ref.Val) (any, error) {
	switch v := v.(type) {
	case types.Null:
		return nil, nil
	case types.Bool:
		return bool(v), nil
	case types.Int:
		return int64(v), nil
	case types.Uint:
		return uint64(v), nil
	case types.Double:
		return float64(v), nil
	case types.String:
		return string(v), nil
	case types.Bytes:
		return []byte(v), nil
	case types.Timestamp:
		return v.UTC().Format(time.RFC3339Nano), nil
	case types.Duration:
		return v.Duration.String(), nil
	case traits.Mapper:
		all := map[string]any{}
		for it := v.Iterator(); it.HasNext() == types.True; {
			key := it.Next()
			name, ok := key.(types.String)
			if !ok {
				return nil, fmt.Errorf("the key %v is not a text", key)
			}
			var err error
			if all[string(name)], err = toJSON(v.Get(key)); err != nil {
				return nil, err
			}
		}
		return all, nil
	case traits.Lister:
		all := []any{}
		for it := v.Iterator(); it.HasNext() == types.True; {
			element, err := toJSON(it.Next())
			if err != nil {
				return nil, err
			}
			all = append(all, element)
		}
		return all, nil
	}
	return nil, fmt.Errorf("a value of type %s cannot be sent", v.Type().TypeName())
}
