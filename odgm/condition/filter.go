package condition

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/google/cel-go/cel"
	celast "github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/common/operators"
	"github.com/google/cel-go/common/overloads"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/interpreter"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// Filter is a compiled expression over the state of one object, as in temperature > 30 && online.
// It is safe for concurrent use.
//
// Its variables are the entries of the object, and
//
//	id, version   of the object
//	entries       all entries, for keys that are no names: entries["item:1"]
//
// An entry that the object does not have is null. The language and its limits are those of a
// [Condition].
type Filter struct {
	text    string
	expr    celast.Expr
	program cel.Program       // can be nil if the expression is simple
	quick   step[*Object]     // replaces the program then
	keys    map[string]string // the entries that the variables of the expression stand for
	all     bool
	counts  bool // whether it reads the version
	loops   bool
}

// Type is the type of an entry, for [CompileFilter].
type Type int

// The types of entries. An entry of type Any can have any value.
const (
	Any Type = iota
	Number
	Text
	Bool
)

// maxEntries limits the entries of each type that a filter can name.
const maxEntries = 64

// CompileFilter compiles an expression. The entries in types are checked, so that a number cannot
// be compared with a text; all others are of type Any. Errors are like those of [Compile].
func CompileFilter(text string, types map[string]Type) (*Filter, error) {
	if f := compileSimple(text, types); f != nil {
		return f, nil
	}
	return compileAny(text, types)
}

// compileAny is CompileFilter with CEL's parser and checker.
func compileAny(text string, types map[string]Type) (*Filter, error) {
	env, err := filterEnvironment()
	if err != nil {
		return nil, fmt.Errorf("set up filters: %w", err)
	}
	ast, err := parse(env, text, MaxListed, false, otherKeys())
	if err != nil {
		return nil, err
	}
	if size := len(text) - listed(ast.NativeRep().Expr()); size > MaxSize {
		return nil, fault.New(fault.InvalidArgument, "condition of %d bytes exceeds the limit of %d bytes", size, MaxSize)
	}
	names := newBinder(types)
	names.bind(ast.NativeRep().Expr(), nil)
	if names.problem != "" {
		place := ast.NativeRep().SourceInfo().GetStartLocation(names.at)
		return nil, fault.New(fault.InvalidArgument, "condition does not compile: %d:%d: %s", place.Line(), place.Column()+1, names.problem)
	}
	ast, program, err := check(env, ast)
	if err != nil {
		return nil, err
	}
	f := &Filter{text: text, expr: ast.NativeRep().Expr(), program: program, keys: names.keys, all: names.all, counts: names.counts, loops: loopsOf(ast) > 0}
	f.quick = stepper[*Object](f.variable).of(f.expr)
	return f, nil
}

// listed returns the length of the texts in the lists of an expression.
func listed(e celast.Expr) (size int) {
	celast.PostOrderVisit(e, celast.NewExprVisitor(func(e celast.Expr) {
		if e.Kind() != celast.ListKind {
			return
		}
		for _, element := range e.AsList().Elements() {
			if element.Kind() == celast.LiteralKind {
				if text, ok := element.AsLiteral().(types.String); ok {
					size += len(text) + len(`"", `)
				}
			}
		}
	}))
	return size
}

// String returns the text of the expression.
func (f *Filter) String() string { return f.text }

// Keys returns the entries that the expression reads, in order. all is set if it also reads entries
// whose keys depend on the object, as in entries["limit:" + mode].
func (f *Filter) Keys() (keys []string, all bool) {
	for _, key := range f.keys {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys, f.all
}

// ReadsVersion reports whether the expression reads the version, so that each change of an object
// can change whether it matches.
func (f *Filter) ReadsVersion() bool { return f.counts }

// Loops reports whether the expression has loops, such as exists, so that it can take long.
func (f *Filter) Loops() bool { return f.loops }

// Expr returns the checked expression, which must not be changed. [Filter.Entry] tells which of its
// identifiers are entries; id and version have their names.
func (f *Filter) Expr() celast.Expr { return f.expr }

// Entry returns the key of the entry that a part of the expression stands for.
func (f *Filter) Entry(e celast.Expr) (key string, ok bool) {
	if e.Kind() != celast.IdentKind {
		return "", false
	}
	key, ok = f.keys[e.AsIdent()]
	return key, ok
}

// Matches reports whether the expression holds for an object, whose entries are read with entry.
// An object for which it cannot be evaluated does not match, for example because an entry is
// missing or has another type. The only error is that of an evaluation that costs too much.
func (f *Filter) Matches(id string, version uint64, entry func(key string) (data []byte, found bool)) (bool, error) {
	return f.MatchesObject(NewObject(id, version, entry))
}

// MatchesObject is like Matches, for an object that several filters read.
func (f *Filter) MatchesObject(o *Object) (bool, error) {
	if f.quick != nil {
		return f.quick(o) == types.True, nil
	}
	out, _, err := f.program.Eval(&variablesOf{f, o})
	if cancelled := (interpreter.EvalCancelledError{}); errors.As(err, &cancelled) {
		return false, fault.New(fault.InvalidArgument, "condition %q is too expensive for object %q", f.text, o.id)
	}
	return err == nil && out == types.True, nil
}

// Object is an object as filters see it. Each entry is read and parsed once. It must be used by one
// goroutine at a time.
type Object struct {
	id      string
	version uint64
	entry   func(key string) ([]byte, bool)
	read    map[string]ref.Val
}

// NewObject returns an object whose entries are read with entry.
func NewObject(id string, version uint64, entry func(key string) (data []byte, found bool)) *Object {
	return &Object{id: id, version: version, entry: entry, read: map[string]ref.Val{}}
}

// ObjectOf returns an object whose entries have been read.
func ObjectOf(o *object.Object) *Object {
	return NewObject(o.ID, o.Version, func(key string) ([]byte, bool) {
		for i := range o.State { // there are few, and each is read once
			if o.State[i].Key == key {
				return o.State[i].Data, true
			}
		}
		return nil, false
	})
}

// Parse parses an entry, which otherwise the first filter does that reads it.
func (o *Object) Parse(key string) { o.get(key) }

// get returns the value of an entry.
func (o *Object) get(key string) ref.Val {
	known, ok := o.read[key]
	if !ok {
		known = value(o.entry(key))
		o.read[key] = known
	}
	return known
}

// named returns the value of a variable that all filters have.
func (o *Object) named(name string) ref.Val {
	switch name {
	case "id":
		return types.String(o.id)
	case "version":
		return types.Int(min(o.version, math.MaxInt64))
	case "entries":
		return entries{types.NullValue, o}
	}
	return nil
}

// variablesOf resolves the variables of a filter.
type variablesOf struct {
	filter *Filter
	object *Object
}

// Parent returns nil: there are no other names.
func (*variablesOf) Parent() cel.Activation { return nil }

// ResolveName returns the value of a variable.
func (v *variablesOf) ResolveName(name string) (any, bool) {
	if key, ok := v.filter.keys[name]; ok {
		return v.object.get(key), true
	}
	found := v.object.named(name)
	return found, found != nil
}

// entries is the value of the variable of this name. Nothing but Get is used.
type entries struct {
	ref.Val
	object *Object
}

// Get returns the value of an entry.
func (e entries) Get(key ref.Val) ref.Val {
	text, ok := key.(types.String)
	if !ok {
		return types.MaybeNoSuchOverloadErr(key)
	}
	return e.object.get(strings.ToLower(string(text)))
}

// filterEnvironment has variables for entries of each type, which [binder] assigns, so that all
// filters share it.
var filterEnvironment = sync.OnceValues(func() (*cel.Env, error) {
	options := []cel.EnvOption{
		cel.Variable("id", cel.StringType),
		cel.Variable("version", cel.IntType),
		cel.Variable("entries", cel.MapType(cel.StringType, cel.DynType)),
	}
	for kind, t := range []*cel.Type{
		Any: cel.DynType, Number: cel.NullableType(cel.DoubleType), Text: cel.NullableType(cel.StringType), Bool: cel.NullableType(cel.BoolType),
	} {
		for i := range maxEntries {
			options = append(options, cel.Variable(variable(Type(kind), i), t))
		}
	}
	return newEnvironment(options...)
})

// variable returns a name that no expression can contain.
func variable(t Type, i int) string { return fmt.Sprintf("@%d.%d", t, i) }

// binder replaces the free names of an expression by variables of the environment.
type binder struct {
	types     map[string]Type
	keys      map[string]string // by variable
	variables map[string]string // by key
	used      [Bool + 1]int
	all       bool
	counts    bool
	problem   string // the first one, and the part of the expression that has it
	at        int64
}

func newBinder(types map[string]Type) binder {
	return binder{types: types, keys: map[string]string{}, variables: map[string]string{}}
}

// bind replaces the names in e, except those of the loops around it.
func (b *binder) bind(e celast.Expr, loops []string) {
	switch e.Kind() {
	case celast.IdentKind:
		name := e.AsIdent()
		if slices.Contains(loops, name) {
			return
		}
		switch name = strings.TrimPrefix(name, "."); name {
		case "id":
		case "version":
			b.counts = true
		case "entries":
			b.fail(e, `entries needs a key, as in entries["item:1"]; an entry that is missing is null`)
		default:
			b.replace(e, name)
		}
	case celast.SelectKind:
		s := e.AsSelect()
		if isEntries(s.Operand(), loops) && !s.IsTestOnly() {
			b.replace(e, s.FieldName())
			return
		}
		b.bind(s.Operand(), loops)
	case celast.CallKind:
		call := e.AsCall()
		if args := call.Args(); call.FunctionName() == operators.Index && isEntries(args[0], loops) {
			if isText(args) {
				b.replace(e, string(args[1].AsLiteral().(types.String)))
				return
			}
			b.all = true
			b.bind(args[1], loops)
			return
		}
		if call.IsMemberFunction() {
			b.bind(call.Target(), loops)
		}
		others := loops
		if slices.ContainsFunc(call.Args(), isTypeOf) {
			others = append(slices.Clip(loops), typeNames...)
		}
		for _, arg := range call.Args() {
			if isTypeOf(arg) {
				b.bind(arg, loops)
			} else {
				b.bind(arg, others)
			}
		}
	case celast.ListKind:
		for _, element := range e.AsList().Elements() {
			b.bind(element, loops)
		}
	case celast.ComprehensionKind:
		c := e.AsComprehension()
		b.bind(c.IterRange(), loops)
		b.bind(c.AccuInit(), loops)
		inner := append(slices.Clip(loops), c.IterVar(), c.IterVar2(), c.AccuVar())
		b.bind(c.LoopCondition(), inner)
		b.bind(c.LoopStep(), inner)
		b.bind(c.Result(), inner)
	}
	// Literals have no names, and maps and messages are refused when the expression is checked.
}

// typeNames are types where they are compared with type(x), as in type(x) == string. Elsewhere they
// are entries: many objects have one that is called type.
var typeNames = []string{"bool", "bytes", "double", "int", "list", "map", "null_type", "string", "type", "uint"}

// isTypeOf reports whether e is type(x).
func isTypeOf(e celast.Expr) bool {
	return e.Kind() == celast.CallKind && e.AsCall().FunctionName() == overloads.TypeConvertType
}

// isEntries reports whether e is the variable entries.
func isEntries(e celast.Expr, loops []string) bool {
	return e.Kind() == celast.IdentKind && e.AsIdent() == "entries" && !slices.Contains(loops, "entries")
}

// replace makes e the variable of an entry. Keys are stored in lower case.
func (b *binder) replace(e celast.Expr, key string) {
	key = strings.ToLower(key)
	name, known := b.variables[key]
	if !known {
		t := b.types[key]
		if b.used[t] == maxEntries {
			b.fail(e, fmt.Sprintf("a condition can read at most %d entries", maxEntries))
			return
		}
		name = variable(t, b.used[t])
		b.used[t]++
		b.keys[name], b.variables[key] = key, name
	}
	e.SetKindCase(celast.NewExprFactory().NewIdent(e.ID(), name))
}

func (b *binder) fail(e celast.Expr, problem string) {
	if b.problem == "" {
		b.problem, b.at = problem, e.ID()
	}
}
