package guard

import (
	"fmt"
	"slices"

	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/condition"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// rules are those of a class.
type rules struct {
	source            *opackage.Access
	read, write, call *condition.Rule
	methods           map[string]*condition.Rule
	entries           map[string]entryRules
}

type entryRules struct{ read, write *condition.Rule }

// compile returns the rules of a class.
func compile(class *odgm.Class) (*rules, error) {
	var failed error
	rule := func(text string) *condition.Rule {
		if text == "" {
			return nil
		}
		r, err := class.Rule(text)
		if err != nil && failed == nil {
			failed = fmt.Errorf("a rule of class %s: %w", class.Name, err)
		}
		return r
	}
	a := class.Rights
	r := &rules{source: a, methods: map[string]*condition.Rule{}, entries: map[string]entryRules{}}
	if a == nil {
		return r, nil
	}
	r.read, r.write, r.call = rule(a.Read), rule(a.Write), rule(a.Call)
	for name, text := range a.Methods {
		r.methods[name] = rule(text)
	}
	for key, e := range a.Entries {
		r.entries[key] = entryRules{rule(e.Read), rule(e.Write)}
		if _, own := a.Entries[object.Desired+key]; class.Devices != nil && !own {
			r.entries[object.Desired+key] = r.entries[key] // a wish becomes the value
		}
	}
	return r, failed
}

// right has the objects to which a caller has a right, and what decides that.
type right struct {
	*condition.Filter
	by   string
	rule string // the text of the rule that decides, if there is one
}

// String returns what decides, for errors.
func (r right) String() string {
	if r.rule == "" {
		return r.by
	}
	return r.by + ", which is " + r.rule
}

// depends reports whether the right is to some objects only.
func (r right) depends() bool { return r.Filter != condition.Always && r.Filter != condition.Never }

// byEntries reports whether the entries of an object decide about the right, so that it does not
// extend to another object that has had the same id.
func (r right) byEntries() bool {
	keys, all := r.Keys()
	return all || len(keys) > 0
}

// rights are those of a caller to the objects of a class.
type rights struct {
	rules *rules
	read  right
	write right
	call  right // for methods that are not in calls
	calls map[string]right
	// entries has those to which the caller may have no right, although it has one to the object.
	entries map[string]entryRights
	// whole is set if the caller may read all entries of all objects. Otherwise, judged selects what
	// decides about that.
	whole  bool
	judged object.Selector
	// byVersion is set if each change of an object can change what the caller may read.
	byVersion bool
}

type entryRights struct{ read, write right }

// everything has all rights.
func everything(by string) *rights {
	all := right{Filter: condition.Always, by: by}
	return &rights{read: all, write: all, call: all, whole: true}
}

// The rights of those who may do everything, whatever the rules are.
var (
	ofAll       = everything("the platform is not protected")
	ofOperators = everything("operators may do everything")
	ofPackage   = everything("methods have access to the objects of their package")
	ofItself    = everything("a device has access to its own object")
)

// ofOthers are the rights of a device to all other objects: none.
var ofOthers = func() *rights {
	none := right{Filter: condition.Never, by: "a device has access to its own object alone"}
	return &rights{read: none, write: none, call: none}
}()

// rightsOf returns the rights of a caller with a role to the objects of a class.
func (r *rules) rightsOf(c *auth.Caller, role auth.Role, class *odgm.Class) (*rights, error) {
	var failed error
	by := func(rule *condition.Rule, name, method string, otherwise right) right {
		if rule == nil {
			return otherwise
		}
		f, err := rule.For(c, role, method)
		if err != nil && failed == nil {
			failed = fmt.Errorf("rule %s of class %s for %s: %w", name, class.Name, c, err)
		}
		return right{f, fmt.Sprintf("rule %s of class %s decides", name, class.Name), rule.String()}
	}
	// withRole returns the right of those who need a role, if there is no rule.
	withRole := func(least auth.Role) right {
		switch {
		case role >= least:
			return right{Filter: condition.Always, by: fmt.Sprintf("the role %s for package %s permits it", role, packageOf(class.Name))}
		case c.Class != "":
			return right{Filter: condition.Never, by: "methods have access to the objects of their own package"}
		}
		return right{Filter: condition.Never, by: needsRole(c, least, class.Name)}
	}
	out := &rights{rules: r, calls: map[string]right{}, entries: map[string]entryRights{}}
	out.read, out.write = by(r.read, "read", "", withRole(auth.Viewer)), by(r.write, "write", "", withRole(auth.Invoker))
	out.call = right{Filter: condition.Always, by: "public methods are for all who are known"}
	for name := range class.Methods {
		rule, label := r.methods[name], "methods."+name
		if rule == nil {
			rule, label = r.call, "call"
		}
		if rule != nil {
			out.calls[name] = by(rule, label, name, out.call)
		}
	}
	free := right{Filter: condition.Always}
	for key, e := range r.entries {
		to := entryRights{by(e.read, "entries."+key+".read", "", free), by(e.write, "entries."+key+".write", "", free)}
		if to.read.Filter != condition.Always || to.write.Filter != condition.Always {
			out.entries[key] = to
		}
	}
	if failed != nil {
		return nil, failed
	}
	deciding := []right{out.read}
	out.whole = out.read.Filter == condition.Always
	for _, e := range out.entries {
		deciding = append(deciding, e.read)
		out.whole = out.whole && e.read.Filter == condition.Always
	}
	out.byVersion = slices.ContainsFunc(deciding, func(r right) bool { return r.ReadsVersion() })
	out.judged = needs(deciding...)
	return out, nil
}

// needsRole says which role a caller lacks, and how it gets it.
func needsRole(c *auth.Caller, role auth.Role, class string) string {
	scope, option := "all packages", ""
	if class != "" {
		scope, option = "package "+packageOf(class), " --package "+packageOf(class)
	}
	text := fmt.Sprintf("this needs the role %s for %s", role, scope)
	if !c.Known() || c.Device != "" || c.Class != "" {
		return text
	}
	return fmt.Sprintf("%s; an operator grants it with: oaas auth grant %s %s --issuer %s%s", text, role, c.Subject, c.Issuer, option)
}

// called returns the right to call a method.
func (r *rights) called(method string) right {
	if own, ok := r.calls[method]; ok {
		return own
	}
	return r.call
}

// needs selects the entries that decide about rights.
func needs(list ...right) (sel object.Selector) {
	for _, r := range list {
		keys, all := r.Keys()
		sel.Keys, sel.All = append(sel.Keys, keys...), sel.All || all
	}
	slices.Sort(sel.Keys)
	sel.Keys = slices.Compact(sel.Keys)
	return sel
}

// sight is what a caller sees of an object.
type sight struct {
	object bool
	hidden map[string]bool // entries
	// former and begun are those of [object.Meta] if the caller sees nothing of the deleted object
	// that had the id before, else 0.
	former uint64
	begun  int64
}

// ofFormer reports whether a version is one of a former object, which the caller does not see.
func (s sight) ofFormer(version uint64) bool { return s.former > 0 && version <= s.former }

// sightOf returns what the caller sees of an object, which has the entries that decide.
func (r *rights) sightOf(o *object.Object) (sight, error) {
	seen := condition.ObjectOf(o)
	readable, err := r.read.MatchesObject(seen)
	out := sight{object: readable}
	if !readable || err != nil {
		return out, err
	}
	if r.judged.All || len(r.judged.Keys) > 0 {
		out.former, out.begun = o.Former, o.Begun
	}
	for key, e := range r.entries {
		visible, err := e.read.MatchesObject(seen)
		if err != nil {
			return sight{}, err
		}
		if !visible {
			if out.hidden == nil {
				out.hidden = map[string]bool{}
			}
			out.hidden[key] = true
		}
	}
	return out, nil
}
