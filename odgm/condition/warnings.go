package condition

import (
	"fmt"
	"maps"
	"slices"

	"github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/common/operators"
	"github.com/google/cel-go/common/types"

	"github.com/hpcclab/oaas-go/api/opackage"
)

// Warnings returns the triggers of a package whose conditions need a value that their event never
// has, so that they fail each time, and the rules for access that only hold for callers without a
// name, who have no rights by rules. A condition may ask whether the value is null.
func Warnings(p *opackage.Package) []opackage.Problem {
	var list []opackage.Problem
	for i := range p.Classes {
		for j := range p.Classes[i].Triggers {
			t := &p.Classes[i].Triggers[j]
			name, why := "old", "method events have only a result, which is new"
			switch t.On {
			case opackage.EntryCreated:
				why = "the entry was not there before; use entry.updated to compare the two values"
			case opackage.ObjectExpired:
				why = "the event is not about an entry"
			case opackage.EntryDeleted, opackage.EntryExpired:
				name, why = "new", "the entry is gone; its last value is old"
			case opackage.EntryUpdated:
				continue
			}
			if t.Condition != "" && needs(t.Condition, name) {
				list = append(list, opackage.Problem{
					Path:    fmt.Sprintf("classes[%d].triggers[%d].condition", i, j),
					Message: fmt.Sprintf("%s is always null for %s, because %s", name, t.On, why),
				})
			}
		}
		for _, rule := range rulesOf(p.Classes[i].Access) {
			if env, err := environment(); err == nil {
				if parsed, issues := env.Parse(rule); issues.Err() == nil && wantsNobody(parsed.NativeRep().Expr()) {
					list = append(list, opackage.Problem{
						Path:    fmt.Sprintf("classes[%d].access", i),
						Message: fmt.Sprintf("the rule %s is never true, as it gives no rights to callers without a credential; write false if that is meant", rule),
					})
				}
			}
		}
	}
	return list
}

// rulesOf returns the texts of the rules for access to a class, each one once.
func rulesOf(a *opackage.Access) []string {
	if a == nil {
		return nil
	}
	list := slices.AppendSeq([]string{a.Read, a.Write, a.Call}, maps.Values(a.Methods))
	for _, e := range a.Entries {
		list = append(list, e.Read, e.Write)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// wantsNobody reports whether a rule can only be true for a caller without a name.
func wantsNobody(e ast.Expr) bool {
	if e.Kind() != ast.CallKind {
		return false
	}
	args := e.AsCall().Args()
	switch e.AsCall().FunctionName() {
	case operators.LogicalAnd:
		return slices.ContainsFunc(args, wantsNobody)
	case operators.LogicalOr:
		return !slices.ContainsFunc(args, func(arg ast.Expr) bool { return !wantsNobody(arg) })
	case operators.Equals:
		return slices.ContainsFunc(args, func(arg ast.Expr) bool {
			name, _ := variableOf(arg, nil)
			return name == "caller.subject" || name == "caller.issuer"
		}) && slices.ContainsFunc(args, func(arg ast.Expr) bool { return arg.Kind() == ast.LiteralKind && arg.AsLiteral().Value() == "" })
	}
	return false
}

// needs reports whether a condition uses a variable without asking whether it is null.
func needs(text, name string) bool {
	env, err := environment()
	if err != nil {
		return false
	}
	parsed, issues := env.Parse(text)
	if issues.Err() != nil {
		return false // Compile reports it
	}
	is := func(e ast.Expr) bool { return e.Kind() == ast.IdentKind && e.AsIdent() == name }
	isNull := func(e ast.Expr) bool { return e.Kind() == ast.LiteralKind && e.AsLiteral() == types.NullValue }
	used, asked := false, false
	ast.PostOrderVisit(parsed.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		used = used || is(e)
		if e.Kind() != ast.CallKind {
			return
		}
		call := e.AsCall()
		if f := call.FunctionName(); f == operators.Equals || f == operators.NotEquals {
			a, b := call.Args()[0], call.Args()[1]
			asked = asked || is(a) && isNull(b) || isNull(a) && is(b)
		}
	}))
	return used && !asked
}
