package condition

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/cel-go/cel"
	"github.com/google/cel-go/common/types"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
)

var alice = &auth.Caller{
	Subject: "alice", Issuer: "corp", Groups: []string{"staff", `o"ps`},
	Claims: map[string]any{"level": 3.0, "tags": []any{"a", 1.0}, "org": map[string]any{"unit": "north"}, "none": nil},
}

// TestRuleFor checks the filters that rules become for a caller.
func TestRuleFor(t *testing.T) {
	nobody := &auth.Caller{}
	for _, c := range []struct {
		rule   string
		caller *auth.Caller
		want   string
	}{
		{"caller.subject == object.entries.owner", alice, `("alice" == entries.owner)`},
		{"caller.subject == object.entries.owner || caller.role == 'developer'", alice, `("alice" == entries.owner)`},
		{"caller.subject == object.entries.owner || caller.role == 'viewer'", alice, "true"},
		{"caller.subject == object.entries.owner && 'staff' in caller.groups", alice, `("alice" == entries.owner)`},
		{"'admin' in caller.groups", alice, "false"},
		{`object.entries["Item:1"] in caller.groups`, alice, `(entries["Item:1"] in ["staff", "o\"ps"])`},
		{"object.entries[caller.subject] == true", alice, `(entries["alice"] == true)`},
		{"object.id.startsWith(caller.subject + '-')", alice, `id.startsWith("alice-")`},
		{"object.version < 5 && method == 'reboot'", alice, "(version < (5))"},
		{"has(object.entries.owner) && method == 'other'", alice, "false"},
		{"has(object.entries.owner)", alice, "(entries.owner != null)"},
		{"caller.claims.org.unit == object.entries.unit", alice, `("north" == entries.unit)`},
		{"caller.groups.exists(g, g == object.entries.team)", alice, `["staff", "o\"ps"].exists(g, (g == entries.team))`},
		{"object.entries.teams.exists(t, t in caller.groups)", alice, `entries.teams.exists(t, (t in ["staff", "o\"ps"]))`},
		{"caller.groups.exists(g, g.startsWith('st'))", alice, "true"},

		// what a caller does not have is not true, and nothing else is changed by it
		{"caller.claims.missing == object.entries.x || object.entries.free", alice, "entries.free"},
		{"caller.claims.missing == object.entries.x && object.entries.free", alice, "false"},
		{"!(caller.claims.missing == object.entries.x)", alice, "false"},
		{"!(caller.claims.missing == 1 && object.entries.locked)", alice, "!(entries.locked)"},
		{"has(caller.claims.missing) && caller.claims.missing == object.entries.x", alice, "false"},
		{"caller.claims.org == object.entries.org", alice, "false"}, // an object is not compared
		{"caller.subject == object.entries.owner", nobody, "false"},
		{"caller.subject == object.entries.owner || object.entries.public", nobody, "entries.public"},
		{"object.entries.n == 1 ? caller.claims.missing : object.entries.b", alice, "((entries.n == (1)) ? false : entries.b)"},
	} {
		r, err := CompileRule(c.rule, nil)
		if err != nil {
			t.Errorf("%s: %v", c.rule, err)
			continue
		}
		f, err := r.For(c.caller, auth.Viewer, "reboot")
		if err != nil || f.String() != c.want {
			t.Errorf("%s: %v, %v; want %s", c.rule, f, err, c.want)
		}
	}
}

// TestRuleTypes checks that a value of a caller with another type than the entry is not true, and
// no error.
func TestRuleTypes(t *testing.T) {
	r, err := CompileRule("caller.claims.org.unit == object.entries.level || object.entries.name.matches('^a')", map[string]Type{"level": Number})
	if err != nil {
		t.Fatal(err)
	}
	f, err := r.For(alice, auth.None, "")
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"abc": true, "xyz": false} {
		entry := func(key string) ([]byte, bool) {
			return []byte(map[string]string{"level": "3", "name": name}[key]), true
		}
		if holds, err := f.Matches("o", 1, entry); err != nil || holds != want {
			t.Errorf("%s: %v, %v", name, holds, err)
		}
	}
}

// TestRuleOfManyGroups checks a caller with the most groups that a token can have.
func TestRuleOfManyGroups(t *testing.T) {
	c := &auth.Caller{Subject: "alice"}
	for i := range 500 {
		c.Groups = append(c.Groups, fmt.Sprintf("%08d-aaaa-bbbb-cccc-0123456789ab", i))
	}
	r, err := CompileRule("object.entries.team in caller.groups", nil)
	if err != nil {
		t.Fatal(err)
	}
	f, err := r.For(c, auth.None, "")
	if err != nil {
		t.Fatal(err)
	}
	for team, want := range map[string]bool{c.Groups[499]: true, "x": false, "7": false} {
		if holds, err := f.Matches("o", 1, func(string) ([]byte, bool) { return []byte(team), true }); err != nil || holds != want {
			t.Errorf("%s: %v, %v", team, holds, err)
		}
	}
}

func TestWrongRules(t *testing.T) {
	for text, want := range map[string]string{
		"":                                    "condition is empty",
		"caller.subject = 'a'":                "equality is ==",
		"owner == caller.subject":             "1:1: owner is not known; an entry is object.entries.owner, and a text is in quotes",
		"caller.name == 'a'":                  "1:1: a caller has a subject, issuer, role, groups and claims, as in caller.subject",
		"object.owner == 'a'":                 "1:1: an object has an id, version and entries, as in object.entries.owner",
		"'a' in object.entries":               "object.entries needs a key",
		"caller.groups == 'staff'":            `whether it has a text says "text" in list, as in "staff" in caller.groups`,
		"caller.groups.contains('staff')":     `as in "staff" in caller.groups`,
		"caller.groups in ['staff']":          `as in "staff" in caller.groups`,
		"false && true":                       "this can never be true",
		"caller.groups.exists(id, id == 'a')": "id cannot be the name of an element",
		"caller.subject":                      "must be true or false",
		"object.entries.a == {'a': 1}":        "a map literal has no order",
		"object.id.matches(caller.subject)":   "the pattern of matches must be a text literal",
		"caller.role == 'admin'":              `caller.role is never "admin"; want none, viewer`,
		"caller.role != ''":                   `caller.role is never ""`,
		"true && caller.role in ['viwer']":    `caller.role is never "viwer"`,
		"!('caller' <= caller.role)":          "whose order is not that of the roles",
		"object.entries.a && false":           "this can never be true",
		"caller.subject == ''":                "",
		"object.entries.level == 'high'":      "== between a number and a text",

		"caller.subject == object.entries.level":                  "== between a text and a number",
		"method == 'nosuch'":                                      "method is one of go, stay",
		"method in ['nosuch'] && caller.subject == object.id":     "method is one of go, stay",
		"caller.subject == 'ann' && !(method in ['go', 'stay'])":  "method is one of go, stay",
		"(method == '' || caller.role == 'viewer') && false":      "this can never be true",
		"caller.groups.exists(g, g == 'a') && method == 'Go'":     "method is one of go, stay",
		"object.entries.a == 1 && method.startsWith('on')":        "method is one of go, stay",
		"caller.claims.level == 'a' && method == object.id + 'x'": "",
	} {
		r, err := CompileRule(text, map[string]Type{"level": Number})
		if err == nil {
			_, err = r.Check([]string{"go", "stay"})
		}
		if want == "" && err == nil {
			continue
		}
		if err == nil || fault.CodeOf(err) != fault.InvalidArgument || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	r, err := CompileRule("caller.subject == object.entries.Owner && caller.role != 'viewer' || object.entries.level > 3", map[string]Type{"level": Number})
	if err != nil {
		t.Fatal(err)
	}
	if entries, err := r.Check([]string{""}); err != nil || fmt.Sprint(entries) != "[level owner]" {
		t.Errorf("entries %v, %v", entries, err)
	}
}

// direct evaluates a whole rule at once, as if there were no filters.
type direct struct {
	*identity
	object *Object
}

func (d *direct) Parent() cel.Activation { return nil }

func (d *direct) ResolveName(name string) (any, bool) {
	if field, ok := strings.CutPrefix(name, "object."); ok {
		return d.object.named(field), true
	}
	return d.identity.ResolveName(name)
}

// TestRulesAgree checks for random rules, callers and objects that the filter of a rule matches an
// object if and only if the rule is true for it.
func TestRulesAgree(t *testing.T) {
	envs, err := ruleEnvironments()
	if err != nil {
		t.Fatal(err)
	}
	seed := rand.Uint64()
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	var condition func(depth int) string
	value := func() string {
		return pick("caller.subject", "caller.issuer", "caller.role", "caller.claims.level", "caller.claims.missing", "caller.claims.none", "caller.claims.tags",
			"object.id", "object.version", "object.entries.owner", "object.entries.n", "object.entries['flag']", "object.entries.list", "object.entries[caller.subject]",
			"object.entries[object.id]", "method", "'alice'", "''", "3", "3.5", "null", "true", `"o\"ps"`, "caller.claims.level + object.entries.n", "size(caller.groups)")
	}
	condition = func(depth int) string {
		if depth == 0 {
			return "dyn(" + value() + ") " + pick("==", "!=", "==", "<", ">=") + " dyn(" + value() + ")"
		}
		a, b := condition(depth-1), condition(depth-1)
		switch random.IntN(9) {
		case 0, 1:
			return "(" + a + " && " + b + ")"
		case 2, 3:
			return "(" + a + " || " + b + ")"
		case 4:
			return "!(" + a + ")"
		case 5:
			return "(" + a + " ? " + b + " : " + condition(0) + ")"
		case 6:
			return "dyn(" + value() + ") in " + pick("caller.groups", "object.entries.list", "[caller.subject, object.id]")
		case 7:
			return pick("caller.groups", "object.entries.list", "caller.claims.tags") + "." + pick("exists", "all") + "(x, x == " + "dyn(" + value() + ") || " + b + ")"
		}
		return "(" + a + ") == (" + b + ")"
	}
	callers := []*auth.Caller{alice, {}, {Subject: "bob", Groups: []string{"a"}}, {Subject: "o1", Issuer: "corp", Claims: map[string]any{"level": "3", "tags": "x"}}}
	matched, empty := 0, 0
	for i := range 300 {
		text := condition(random.IntN(4))
		ast, err := parse(envs[0], text, MaxSize, false)
		if err != nil {
			continue // too long
		}
		_, program, err := programOf(envs[0], ast)
		if err != nil {
			t.Fatalf("seed %d, %s: %v", seed, text, err)
		}
		rule, err := CompileRule(text, nil)
		if err != nil {
			t.Fatalf("seed %d, %s: %v", seed, text, err)
		}
		for range 4 {
			c := callers[random.IntN(len(callers))]
			state := map[string]string{}
			for _, key := range []string{"owner", "n", "flag", "list", "alice", "o1"} {
				if random.IntN(3) > 0 {
					state[key] = pick("alice", "bob", "3", "3.5", "true", "false", "null", `["a","alice",3]`, `""`, "[]")
				}
			}
			object := func() *Object {
				return NewObject("o1", uint64(3), func(key string) ([]byte, bool) {
					data, found := state[key]
					return []byte(data), found
				})
			}
			role := auth.Role(random.IntN(5))
			out, _, evalErr := program.Eval(&direct{&identity{c, role, "reboot"}, object()})
			want := evalErr == nil && out == types.True
			filter, err := rule.For(c, role, "reboot")
			if err != nil {
				t.Fatalf("seed %d, %s for %v: %v", seed, text, c, err)
			}
			got, err := filter.MatchesObject(object())
			if err != nil || got != want {
				t.Fatalf("seed %d, %d: %s for %+v (%s) and %v is %v (%v), but its filter %s is %v (%v)", seed, i, text, c, role, state, want, evalErr, filter, got, err)
			}
			if matched++; !got {
				empty++
			}
		}
	}
	if share := float64(empty) / float64(matched); share < 0.1 || share > 0.95 {
		t.Errorf("%.2f of the rules do not hold, which says little", share)
	}
}

// FuzzRule compares rules that people could write with their direct evaluation.
func FuzzRule(f *testing.F) {
	for _, text := range []string{
		"caller.subject == object.entries.owner", "caller.groups.exists(g, g in object.entries.list)", "has(caller.claims.x) && caller.claims.x.has(1)",
		"object.entries.list.map(x, x + caller.subject).exists_one(y, y == 'aalice')", "method.matches('^re') ? !object.entries.flag : caller.claims.tags[0] == 'a'",
		"[caller.subject, object.id][0] == 'alice'", "-caller.claims.level < object.version", "type(object.entries.owner) == string", ".caller.subject == '' || true",
		"timestamp('2026-01-01T00:00:00Z') < timestamp(object.entries.owner)", "object.entries.list.all(l, caller.groups.exists(g, g == l))", "size(b'\\xff') == 1",
		"object.entries.list.filter(x, x == object.entries[caller.subject]).size() > 0", "caller.claims == {}", "caller.claims.org.unit + object.id == 'northo1'",
	} {
		f.Add(text, "alice", `["a","staff"]`)
	}
	envs, err := ruleEnvironments()
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, text, owner, list string) {
		rule, err := CompileRule(text, nil)
		if err != nil {
			return
		}
		_, _ = rule.Check([]string{"", "go"})
		ast, err := parse(envs[0], text, MaxSize, false)
		if err != nil {
			t.Fatal(err)
		}
		_, program, err := programOf(envs[0], ast)
		if err != nil {
			t.Fatal(err)
		}
		state := map[string]string{"owner": owner, "list": list, "flag": "false"}
		object := func() *Object {
			return NewObject("o1", 3, func(key string) ([]byte, bool) {
				data, found := state[key]
				return []byte(data), found
			})
		}
		filter, err := rule.For(alice, auth.Viewer, "reboot")
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		out, _, evalErr := program.Eval(&direct{&identity{alice, auth.Viewer, "reboot"}, object()})
		if strings.Contains(fmt.Sprint(evalErr), "cost") {
			return // what is known of the caller is evaluated apart, and costs less
		}
		got, err := filter.MatchesObject(object())
		if want := evalErr == nil && out == types.True; err == nil && got != want {
			t.Errorf("%q is %v (%v), but its filter %s is %v", text, want, evalErr, filter, got)
		}
	})
}
