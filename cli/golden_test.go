package cli

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/cli/client/mesh/meshtest"
)

var rewrite = flag.Bool("rewrite", false, "write what the commands print into the files of testdata")

// changing lists the patterns of output that differs between runs, and their replacements in the
// files.
var changing = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`http://127\.0\.0\.1:\d{2,}`), "URL"},
	{regexp.MustCompile(`tcp/127\.0\.0\.1:\d+`), "ENDPOINT"},
	{regexp.MustCompile(`(item|cart|alarm)-[a-z0-9]{8}\b`), "$1-XXXXXXXX"},
	{regexp.MustCompile(`devel[-a-z0-9]* \(built [^)]*\)`), "VERSION"},
	{regexp.MustCompile(`"(crm_version)": "[^"]*"`), `"$1": "VERSION"`},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)?`), "TIMESTAMP"},
	{regexp.MustCompile(`\b[0-9a-f]{32}\b`), "TRACE-ID"},
	{regexp.MustCompile(`("ms": ?)\d+(\.\d+)?`), "${1}N"},
	{regexp.MustCompile(`(?m)^\d\d:\d\d:\d\d (.* )[0-9.]+(µs|ms|s)  `), "TIME ${1}TIME  "},
	{regexp.MustCompile(`("call": ")[A-Z0-9]{26}"`), `${1}CALL"`},
	{regexp.MustCompile(`(--cursor )\d{19}`), "${1}N"},
	{regexp.MustCompile(`\d{8}T\d{6}\.\d{3}Z-[0-9a-f]{16}`), "BACKUP"},
	{regexp.MustCompile(`("bytes": )\d+`), "${1}N"},
	// the bytes of a backup, and not the few objects of a load
	{regexp.MustCompile(`("written": )\d{3,}`), "${1}N"},
	{regexp.MustCompile(`(has not answered \S+ within )[0-9.]+m?s`), "${1}TIME"},
	{regexp.MustCompile(`(TOOK +)[0-9.a-zµ]+`), "${1}TIME"},
	// absent if it took less than a millisecond
	{regexp.MustCompile(` *\((\d+(\.\d+)?(µs|ms|s))\)`), ""},
	{regexp.MustCompile(`oaas_[a-z2-7]{10}_[A-Z2-7]{26}`), "TOKEN"},
	{regexp.MustCompile(`(user )[a-z2-7]{10}( and the password )[0-9a-f]{64}`), "${1}USER${2}HASH"},
	{regexp.MustCompile(`(?m)^[a-z2-7]{10}(  \S+ +(?:none|viewer|caller|developer|operator) )`), "XXXXXXXXXX$1"},
	{regexp.MustCompile(`("id": ")[a-z2-7]{10}(",\s+"name")`), "${1}XXXXXXXXXX$2"},
	{regexp.MustCompile(`(the token of \S+ \()[a-z2-7]{10}\)`), "${1}XXXXXXXXXX)"},
	{regexp.MustCompile(`(match \S+: )[a-z2-7]{10}, [a-z2-7]{10}`), "${1}XXXXXXXXXX, XXXXXXXXXX"},
	{regexp.MustCompile(`(?m) +$`), ""},
	{regexp.MustCompile(`dial tcp [^\n]*`), "dial tcp ADDRESS: connection refused"},
	{regexp.MustCompile(`go1\.[0-9.]+, [a-z]+/[a-z0-9]+`), "GO"},
}

// TestScenarios runs the commands in every file of testdata and compares their output: stdout, then
// stderr with "! " before each line, then the exit code if it is not 0. "NAME=$(…)" stores stdout
// for later commands, as $NAME. "NAME=value" before a command sets an environment variable. "<<<
// text" is stdin. "(until TEXT)" repeats a command until its output contains the text. The commands
// run in a folder with the files of testdata/files, which is also the home folder. $PLATFORM is the
// address of the platform, which oaas also finds in OAAS_URL, but oprc-cli does not. $ZENOH is a
// Zenoh network with a data grid.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	checked, ran := loadSchemas(t), 0
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			url, dir := platform(t)
			here := t.TempDir()
			t.Chdir(here)
			if err := os.CopyFS(here, os.DirFS(filepath.Join(packageDir, "testdata", "files"))); err != nil {
				t.Fatal(err)
			}
			s := &scenario{t: t, url: url, schemas: checked, vars: map[string]string{"SHOP": dir, "HERE": here, "PLATFORM": url}}
			if strings.Contains(string(text), "$ZENOH") {
				s.vars["ZENOH"] = meshtest.Serve(t)
			}
			got := s.run(string(text))
			if *rewrite {
				if err := os.WriteFile(filepath.Join(packageDir, file), []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			compare(t, string(text), got)
			ran++
		})
	}
	if ran == len(files) {
		checked.all(t)
	}
}

// packageDir is the folder of this package. Scenarios run in a different one.
var packageDir = func() string {
	dir, err := os.Getwd()
	if err != nil {
		panic(err)
	}
	return dir
}()

// windowLines is the number of lines that are shown before and after a difference.
const windowLines = 12

// compare reports the first difference between two texts.
func compare(t *testing.T, want, got string) {
	t.Helper()
	a, b := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range max(len(a), len(b)) {
		var x, y string
		if i < len(a) {
			x = a[i]
		}
		if i < len(b) {
			y = b[i]
		}
		if x != y {
			around := b[max(0, min(i, len(b))-windowLines):min(len(b), i+windowLines)]
			t.Fatalf("line %d:\nwant %q\ngot  %q\naround it (go test -rewrite takes all of it):\n%s", i+1, x, y, strings.Join(around, "\n"))
		}
	}
}

type scenario struct {
	t       *testing.T
	url     string
	schemas *schemas
	vars    map[string]string
}

// run runs the commands in text and returns the text with their current output.
func (s *scenario) run(text string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(text, "\n") {
		switch {
		case strings.HasPrefix(line, "#"), line == "" && b.Len() == 0:
			fmt.Fprintln(&b, line)
		case strings.HasPrefix(line, "$ "):
			if b.Len() > 0 && !strings.HasSuffix(b.String(), "\n\n") && !strings.HasSuffix(lastLine(b.String()), "#") {
				if last := lastLine(b.String()); !strings.HasPrefix(last, "#") {
					b.WriteByte('\n')
				}
			}
			fmt.Fprintln(&b, line)
			b.WriteString(s.step(strings.TrimPrefix(line, "$ ")))
		}
	}
	return b.String()
}

func lastLine(text string) string {
	text = strings.TrimRight(text, "\n")
	return text[strings.LastIndexByte(text, '\n')+1:]
}

var (
	keepForm  = regexp.MustCompile(`^([A-Z]+)=\$\((.*)\)$`)
	untilForm = regexp.MustCompile(`^(.*) \(until (.*)\)$`)
)

// step runs one line and returns its output.
func (s *scenario) step(line string) string {
	keep, until := "", ""
	if m := keepForm.FindStringSubmatch(line); m != nil {
		keep, line = m[1], m[2]
	}
	if m := untilForm.FindStringSubmatch(line); m != nil {
		line, until = m[1], m[2]
	}
	line, input, _ := strings.Cut(line, " <<< ")
	for name, value := range s.vars {
		line = strings.ReplaceAll(line, "$"+name, value)
	}
	args, env := words(line), []string(nil)
	for strings.Contains(args[0], "=") {
		env, args = append(env, args[0]), args[1:]
	}
	env = append(env, "HOME="+s.vars["HERE"])
	if args[0] == "oaas" {
		env = append(env, "OAAS_URL="+s.url)
	}
	deadline := time.Now().Add(30 * time.Second)
	for {
		done := program(s.t, args[0], input, env, args[1:]...)
		if until != "" && time.Now().After(deadline) {
			s.t.Errorf("%s: no %q within 30 s", line, until)
		}
		if until == "" || strings.Contains(done.out+done.err, until) || time.Now().After(deadline) {
			if keep != "" {
				s.vars[keep] = strings.TrimSpace(done.out)
			}
			s.schemas.check(s.t, args, done)
			return s.normal(done)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// normal returns the output of a command with everything that differs between runs replaced.
func (s *scenario) normal(o outcome) string {
	var b strings.Builder
	if o.out != "" {
		b.WriteString(strings.TrimSuffix(o.out, "\n") + "\n")
	}
	if o.err != "" {
		for line := range strings.SplitSeq(strings.TrimRight(o.err, "\n"), "\n") {
			b.WriteString(strings.TrimRight("! "+line, " ") + "\n")
		}
	}
	if o.code != 0 {
		fmt.Fprintf(&b, "exit %d\n", o.code)
	}
	text := b.String()
	for _, c := range changing {
		text = c.pattern.ReplaceAllString(text, c.with)
	}
	for name, value := range s.vars {
		text = strings.ReplaceAll(text, value, "$"+name)
	}
	// Empty lines separate the commands in the files, so those in the output are marked.
	return strings.ReplaceAll(text, "\n\n", "\n·\n")
}

// words splits a line as a shell does, with single quotes.
func words(line string) []string {
	var all []string
	var word strings.Builder
	quoted, any := false, false
	for _, r := range line {
		switch {
		case r == '\'':
			quoted, any = !quoted, true
		case r == ' ' && !quoted:
			if any {
				all = append(all, word.String())
				word.Reset()
				any = false
			}
		default:
			word.WriteRune(r)
			any = true
		}
	}
	if any {
		all = append(all, word.String())
	}
	return all
}
