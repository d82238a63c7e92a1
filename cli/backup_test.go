package cli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/backup"
)

// TestRestoreDependentPackages restores a platform in which a package depends on one that the
// backup lists after it.
func TestRestoreDependentPackages(t *testing.T) {
	url, _ := platform(t)
	dir, place := t.TempDir(), filepath.Join(t.TempDir(), "backups")
	document := "name: notes\ndependencies: [shop]\nclasses:\n- key: note\ndeployments:\n- {key: note, class_key: note}\n"
	if err := os.WriteFile(filepath.Join(dir, "oaas-package.yaml"), []byte(document), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"func deploy " + dir, "object set shop.cart alice total=5", "object set notes.note n1 text=5", "backup " + place,
		"func delete notes --purge", "func delete shop --purge", "restore " + place, "object get notes.note n1",
		"restore " + place + " shop.cart --as old.cart",
	} {
		if done := command(t, "", nil, append(strings.Fields(line), "--url", url)...); done.code != exitOK {
			t.Errorf("oaas %s: exit %d\n%s%s", line, done.code, done.out, done.err)
		}
	}
	// a restore does not change a package that is deployed
	done := command(t, "", nil, "restore", place, "notes.note", "--as", "shop.note", "--url", url)
	if done.code != exitFailed || !strings.Contains(done.err, "choose the name of a package that is not deployed") {
		t.Errorf("another class of a package: exit %d\n%s", done.code, done.err)
	}
}

// TestRestoreDeploysPackages restores a platform whose package was deleted. If the backup is
// damaged, the package is not there either.
func TestRestoreDeploysPackages(t *testing.T) {
	url, _ := platform(t)
	place := filepath.Join(t.TempDir(), "backups")
	run := func(code int, args ...string) outcome {
		t.Helper()
		done := command(t, "", nil, append(args, "--url", url)...)
		if done.code != code {
			t.Fatalf("oaas %s: exit %d, want %d\n%s%s", strings.Join(args, " "), done.code, code, done.out, done.err)
		}
		return done
	}
	run(exitOK, "object", "set", "shop.cart", "alice", "total=5")
	run(exitOK, "backup", place)
	run(exitOK, "func", "delete", "shop", "--purge")
	chunks, err := filepath.Glob(filepath.Join(place, "chunks", "*", "*"))
	if err != nil || len(chunks) == 0 {
		t.Fatalf("chunks: %v, %v", chunks, err)
	}
	hidden := filepath.Join(t.TempDir(), "chunk")
	if err := os.Rename(chunks[0], hidden); err != nil {
		t.Fatal(err)
	}
	if done := run(exitFailed, "restore", place); !strings.Contains(done.err, "the backup is incomplete") {
		t.Errorf("restore without a chunk: %s", done.err)
	}
	if done := run(exitOK, "func", "list", "-o", "json"); strings.Contains(done.out, "shop") {
		t.Errorf("after a restore that has failed there is\n%s", done.out)
	}
	if err := os.Rename(hidden, chunks[0]); err != nil {
		t.Fatal(err)
	}
	if done := run(exitOK, "restore", place, "-o", "json"); !strings.Contains(done.out, `"packages"`) {
		t.Errorf("restored\n%s", done.out)
	}
	if done := run(exitOK, "invoke", "shop.cart", "alice", "total"); !strings.Contains(done.out, `"total":5`) {
		t.Errorf("the object is %s", done.out)
	}
}

// TestListDamagedBackup lists the backups of a folder in which the list of one is damaged.
func TestListDamagedBackup(t *testing.T) {
	url, _ := platform(t)
	place := filepath.Join(t.TempDir(), "backups")
	for range 2 {
		if done := command(t, "", nil, "backup", place, "--url", url); done.code != exitOK {
			t.Fatal(done.err)
		}
	}
	lists, err := filepath.Glob(filepath.Join(place, "backups", "*"))
	if err != nil || len(lists) != 2 {
		t.Fatalf("%v, %v", lists, err)
	}
	if err := os.WriteFile(lists[0], []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	done := command(t, "", nil, "restore", place, "--list")
	if done.code != exitOK || !strings.Contains(done.out, "is damaged") || !strings.Contains(done.out, "shop.alarm, shop.cart") {
		t.Errorf("exit %d\n%s%s", done.code, done.out, done.err)
	}
}

// session returns a function that runs a command line at a new platform, and checks its exit code
// and parts of its output. PLACE in the line is a folder for backups.
func session(t *testing.T) func(code int, line string, want ...string) string {
	url, _ := platform(t)
	place := filepath.Join(t.TempDir(), "backups")
	return func(code int, line string, want ...string) string {
		t.Helper()
		done := command(t, "", nil, append(strings.Fields(strings.ReplaceAll(line, "PLACE", place)), "--url", url)...)
		text := strings.ReplaceAll(done.out+done.err, place, "PLACE")
		if done.code != code {
			t.Fatalf("oaas %s: exit %d, want %d\n%s", line, done.code, code, text)
		}
		for _, part := range want {
			if !strings.Contains(text, part) {
				t.Errorf("oaas %s: no %q in\n%s", line, part, text)
			}
		}
		return text
	}
}

// packageFolder returns a folder with a package file.
func packageFolder(t *testing.T, document string) (dir, file string) {
	t.Helper()
	dir = t.TempDir()
	file = filepath.Join(dir, "oaas-package.yaml")
	if err := os.WriteFile(file, []byte(document), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir, file
}

// TestRefusedRestoreKeepsPackages has restores refused that need packages which are registered, but
// not deployed. These stay as they are.
func TestRefusedRestoreKeepsPackages(t *testing.T) {
	const notes = "name: notes\nclasses:\n- {key: note, state_spec: {persistent: true}}\n"
	dir, file := packageFolder(t, notes+"deployments:\n- {key: note, class_key: note}\n")
	for what, deploy := range map[string]string{
		"project":  "func deploy " + dir,
		"document": "package apply " + file + " --apply-deployments",
	} {
		t.Run(what, func(t *testing.T) {
			run := session(t)
			run(exitOK, deploy)
			run(exitOK, "object set notes.note n1 text=5")
			run(exitOK, "backup PLACE")
			run(exitOK, "deploy delete note")
			state := func() string {
				return run(exitOK, "package versions notes -o json") + run(exitOK, "package list") + run(exitOK, "deploy list")
			}
			before := state()
			for line, want := range map[string]string{
				"restore PLACE notes.note":               "would overwrite",
				"restore PLACE shop.cart --as notes.old": "package notes is registered, and has no class old",
			} {
				run(exitFailed, line, want)
				if after := state(); after != before {
					t.Errorf("after oaas %s there is\n%s\nwant\n%s", line, after, before)
				}
			}
		})
	}
}

// TestRestoreBesideAgain restores classes into a package that an earlier restore has made.
func TestRestoreBesideAgain(t *testing.T) {
	run := session(t)
	run(exitOK, "object set shop.cart alice total=5")
	run(exitOK, "backup PLACE")
	run(exitOK, "restore PLACE shop.cart --as old.cart")
	run(exitOK, "deploy delete old-cart --purge")
	run(exitOK, "restore PLACE shop.cart --as old.cart")
	run(exitOK, "restore PLACE shop.alarm --as old.alarm")
	run(exitOK, "object get old.cart alice", "total")
	for line := range strings.Lines(run(exitOK, "class list", "old.cart", "old.alarm")) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "old.") && !strings.HasSuffix(line, "true") && !strings.HasSuffix(line, "false") {
			t.Errorf("the list does not say whether the class is persistent: %s", line)
		}
	}
	run(exitOK, "backup PLACE")
	for _, deleted := range [][]string{{"old-cart"}, {"old-cart", "old-alarm"}} {
		run(exitOK, "func delete shop --purge")
		for _, key := range deleted {
			run(exitOK, "deploy delete "+key+" --purge")
		}
		run(exitOK, "restore PLACE")
		run(exitOK, "object get old.cart alice", "total")
	}

	// a restore that fails takes only its own class away
	lost := filepath.Join(t.TempDir(), "lost")
	run(exitOK, "backup "+lost)
	if err := os.RemoveAll(filepath.Join(lost, "chunks")); err != nil {
		t.Fatal(err)
	}
	before := run(exitOK, "class list") + run(exitOK, "deploy list -o json")
	run(exitFailed, "restore "+lost+" shop.cart --as old.third", "the backup is incomplete")
	if after := run(exitOK, "class list") + run(exitOK, "deploy list -o json"); strings.Contains(after, "third") || strings.Count(after, "old") != strings.Count(before, "old") {
		t.Errorf("there is\n%s\nwant\n%s", after, before)
	}
	run(exitOK, "object get old.cart alice", "total")
}

// TestRestoreAfterBackupsOfClasses restores a place whose backups have one class each.
func TestRestoreAfterBackupsOfClasses(t *testing.T) {
	run := session(t)
	run(exitOK, "object set shop.cart alice total=5")
	run(exitOK, "backup PLACE")
	run(exitOK, "backup PLACE --class shop.cart --keep 1")
	run(exitOK, "backup PLACE --class shop.alarm --keep 1", "removed 1 older")
	run(exitOK, "func delete shop --purge")
	run(exitOK, "restore PLACE --check -o json", `"left_out": [`)
	run(exitOK, "restore PLACE", "restored shop.alarm from", "oaas restore PLACE shop.cart")
	run(exitOK, "restore PLACE shop.cart")
	run(exitOK, "object get shop.cart alice", "total")
}

// TestBackupTimeout asks a platform that does not begin the backup, as when no member leads.
func TestBackupTimeout(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == backup.SavePath {
			<-r.Context().Done()
		}
		http.NotFound(w, r)
	}))
	defer server.Close()
	done := command(t, "", nil, "backup", t.TempDir(), "--timeout", "100ms", "--url", server.URL)
	if done.code != exitFailed || !strings.Contains(done.err, "within 100ms") {
		t.Errorf("exit %d\n%s", done.code, done.err)
	}
}
