package condition

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
)

// used describes the values that the expression has used, for an error: ", where new is the text
// \"abc\"".
func (v *variables) used() string {
	var parts []string
	for _, one := range []struct {
		name  string
		value ref.Val
		data  []byte
	}{{"old", v.old, v.in.Old}, {"new", v.new, v.in.New}} {
		if one.value != nil {
			parts = append(parts, one.name+" is "+described(one.value, one.data))
		}
	}
	return where(parts)
}

// used does the same for the variables of an expression.
func (s *Scope) used(expression string) string {
	var parts []string
	for _, v := range slices.SortedFunc(slices.Values(s.read), func(a, b readValue) int { return strings.Compare(a.name, b.name) }) {
		if !strings.Contains(expression, v.name) {
			continue // another expression has used it
		}
		data, raw := s.get(v.name).(Data)
		if b, ok := v.value.(types.Bytes); ok {
			data = Data(b)
		} else if !raw {
			plain, _ := toJSON(v.value)
			data, _ = json.Marshal(plain)
		}
		parts = append(parts, v.name+" is "+described(v.value, data))
	}
	return where(parts)
}

func where(parts []string) string {
	if len(parts) == 0 {
		return ""
	}
	return ", where " + strings.Join(parts, " and ")
}

// described returns the type and the beginning of a value.
func described(value ref.Val, data []byte) string {
	const most = 60
	text := string(data)
	if len(data) > most {
		text = strings.ToValidUTF8(string(data[:most]), "") + "…"
	}
	switch value.(type) {
	case types.Null:
		return "null"
	case types.Bool:
		return "the truth value " + text
	case types.Double, types.Int, types.Uint:
		return "the number " + text
	case types.String:
		return fmt.Sprintf("the text %q", strings.Trim(text, `"`))
	case types.Bytes, *types.Err:
		return fmt.Sprintf("%d bytes", len(data))
	case *sortedMap:
		return "the object " + text
	}
	return "the list " + text
}

// habits has patterns for what other languages write, and how CEL writes it.
var habits = sync.OnceValue(func() []habit {
	return []habit{
		{regexp.MustCompile(`(^|[^=!<>])=($|[^=])`), "equality is =="},
		{regexp.MustCompile(`(?i)\b(and|or|not)\b|(^|[^&])&($|[^&])|(^|[^|])\|($|[^|])`), "and, or, not are &&, ||, !"},
		{regexp.MustCompile(`[<>=] *-?[0-9]+,[0-9]`), "numbers have a point, as in 28.5"},
		{regexp.MustCompile(`[^\x00-\x7f]`), `a text is in quotes, as in zone == "Süd"`},
		{regexp.MustCompile(`(?i)\blike\b`), `texts have startsWith, endsWith and contains, as in x.contains("a")`},
		{regexp.MustCompile(`(?i)\bis( not)? null\b`), "null is compared with ==, as in x == null"},
		{regexp.MustCompile(`\bhas\(\s*\w+\s*\)`), "has(x) is x != null"},
	}
})

type habit struct {
	pattern *regexp.Regexp
	instead string
}

// quotedText matches the texts in an expression.
var quotedText = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`"(\\.|[^"\\])*"|'(\\.|[^'\\])*'`) })

// otherKeys is a habit of those who write filters.
var otherKeys = sync.OnceValue(func() habit {
	return habit{regexp.MustCompile(`^[^?]*\w:\w`), `a key that is no name is in entries["item:1"]`}
})

// foreign returns how CEL writes what an expression that does not compile has of other languages:
// " (equality is ==)", or "" if it has nothing.
func foreign(text string, others ...habit) string {
	text = quotedText().ReplaceAllString(text, `""`)
	var instead []string
	for _, h := range append(others, habits()...) {
		if h.pattern.MatchString(text) {
			instead = append(instead, h.instead)
		}
	}
	if len(instead) == 0 {
		return ""
	}
	return " (" + strings.Join(instead, "; ") + ")"
}

// Messages of CEL's parser and checker.
var (
	tooShort  = regexp.MustCompile(`^Syntax error: mismatched input '<EOF>' expecting .*`)
	expecting = regexp.MustCompile(` expecting \{.*\}$`)
	unknown   = regexp.MustCompile(`^(undeclared reference to '(\w+)') \(in container ''\)$`)
	listUsed  = regexp.MustCompile(`^found no matching overload for '(_==_|@in|contains)' applied to '\(?list\((string|dyn)\)`)
	operands  = regexp.MustCompile(`^found no matching overload for '_(\S+)_' applied to '\((\w+), (\w+)\)'$`)
)

// plain replaces CEL's names of the types of entries, which can be null.
var plain = strings.NewReplacer("wrapper(double)", "double", "wrapper(string)", "string", "wrapper(bool)", "bool")

var kinds = map[string]string{"double": "a number", "int": "a number", "uint": "a number", "string": "a text", "bool": "a boolean"}

// kindOf returns the name of a type in the words of the platform.
func kindOf(name string) string {
	if name == "null_type" {
		return "null"
	}
	return cmp.Or(kinds[name], name)
}

// explain returns a message of CEL in the words of the platform.
func explain(message string) string {
	message = plain.Replace(message)
	if tooShort.MatchString(message) {
		return "the expression ends too early"
	}
	if m := unknown.FindStringSubmatch(message); m != nil {
		if name := strings.ToLower(m[2]); strings.Contains(name, "lower") || strings.Contains(name, "upper") {
			return m[1] + `; matches("(?i)^text$") ignores the case`
		}
		return m[1]
	}
	if listUsed.MatchString(message) {
		return `a list is no text; whether it has a text says "text" in list, as in "staff" in caller.groups`
	}
	if m := operands.FindStringSubmatch(message); m != nil && kinds[m[2]] != "" && kinds[m[3]] != "" {
		return fmt.Sprintf("%s between %s and %s; want values of one type", m[1], kinds[m[2]], kinds[m[3]])
	}
	return expecting.ReplaceAllString(message, "")
}
