package condition

import (
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/api/opackage"
)

func TestWarnings(t *testing.T) {
	for _, c := range []struct {
		on        opackage.TriggerEvent
		condition string
		want      string
	}{
		{opackage.EntryCreated, "old < 5", "old is always null for entry.created, because the entry was not there before"},
		{opackage.EntryCreated, "new > 5 && old.size() > 1", "old is always null"},
		{opackage.EntryCreated, "old == null || old < 5", ""},
		{opackage.EntryCreated, "new > 5", ""},
		{opackage.EntryCreated, "new.old > 5", ""},
		{opackage.EntryUpdated, "old < 5", ""},
		{opackage.EntryDeleted, "new < 5", "new is always null for entry.deleted, because the entry is gone"},
		{opackage.EntryDeleted, "old < 5", ""},
		{opackage.MethodCompleted, "old < 5", "old is always null for method.completed"},
		{opackage.MethodCompleted, "", ""},
		{opackage.EntryCreated, "old <", ""},
	} {
		p := &opackage.Package{Classes: []opackage.Class{{Triggers: []opackage.Trigger{{On: c.on, Condition: c.condition}}}}}
		text := ""
		for _, w := range Warnings(p) {
			text += w.Error()
		}
		if !strings.Contains(text, c.want) || (text == "") != (c.want == "") {
			t.Errorf("%s %q: got %q, want %q", c.on, c.condition, text, c.want)
		}
	}
}

// A rule for callers without a name was accepted before there was a warning, and still protects.
func TestWarningsOfRules(t *testing.T) {
	for rule, want := range map[string]bool{
		"caller.subject == ''": true, "object.id == 'a' && '' == caller.issuer": true, "caller.subject == '' || caller.issuer == ''": true,
		"caller.subject == '' || caller.role == 'viewer'": false, "!(caller.subject == '')": false, "caller.subject != ''": false, "false": false, "": false,
	} {
		for _, access := range []*opackage.Access{{Write: rule}, {Methods: map[string]string{"m": rule}}, {Entries: map[string]opackage.EntryAccess{"e": {Read: rule}}}} {
			if list := Warnings(&opackage.Package{Classes: []opackage.Class{{Access: access}}}); (len(list) == 1) != want {
				t.Errorf("%q: warnings %v, want one: %v", rule, list, want)
			}
		}
	}
}
