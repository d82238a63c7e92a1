package settings

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func lookupIn(env map[string]string) func(string) (string, bool) {
	return func(name string) (string, bool) {
		text, set := env[name]
		return text, set
	}
}

// TestTexts checks how texts are interpreted, by type. Existing installations may contain any of
// them, so a text that is valid must stay valid and keep its meaning.
func TestTexts(t *testing.T) {
	const no = "refused"
	for _, c := range []struct{ text, truth, number, duration, millis, port string }{
		{"", "false", "9", "9s", "9s", "9"}, // the defaults
		{"  ", "false", "9", "9s", "9s", "9"},
		{"0", "false", "0", "0s", "0s", "0"},
		{"1", "true", "1", "1s", "1ms", "1"},
		{" 30 ", no, "30", "30s", "30ms", "30"},
		{"007", no, "7", "7s", "7ms", "7"},
		{"+5", no, "5", "5s", "5ms", "5"},
		{"1.5", no, no, "1.5s", "1.5ms", no},
		{"1e3", no, no, "16m40s", "1s", no},
		{"30s", no, no, "30s", "30s", no},
		{"2d", no, no, "48h", "48h", no},
		{"30sd", no, no, no, no, no},
		{"1h30m", no, no, "1h30m", "1h30m", no},
		{"-1", no, no, no, no, no},
		{"-1s", no, no, no, no, no},
		{"99999999999", no, "99999999999", no, "27777h46m39.999s", no},
		{"99999999999999999999", no, no, no, no, no},
		{"nan", no, no, no, no, no},
		{"2000000h", no, no, no, no, no},
		{"true", "true", no, no, no, no},
		{"TRUE", "true", no, no, no, no},
		{"t", "true", no, no, no, no},
		{"False", "false", no, no, no, no},
		{"yes", no, no, no, no, no},
		{"on", no, no, no, no, no},
	} {
		truth, number, duration, millis, address := false, 9, 9*time.Second, 9*time.Second, ":9"
		for _, k := range []struct {
			name, want string
			value      any
		}{
			{"TRUTH", c.truth, &truth}, {"NUMBER", c.number, &number}, {"DURATION", c.duration, &duration},
			{"DURATION_MS", c.millis, &millis}, {"PORT", c.port, (*Port)(&address)},
		} {
			f := New(k.value, k.name, "")
			err := List{f}.Load(nil, lookupIn(map[string]string{k.name: c.text}))
			got := f.String()
			if err != nil {
				got = no
				if text := err.Error(); !strings.Contains(text, k.name) || !strings.Contains(text, c.text) || !strings.Contains(text, "want ") {
					t.Errorf("the error does not name the variable, its value and what is wanted: %v", err)
				}
			}
			if got != k.want {
				t.Errorf("%s=%q is %s, want %s", k.name, c.text, got, k.want)
			}
		}
	}
}

// example returns settings of all types.
func example() List {
	name, store, files, hosts, secure, slow, calls := "", "disk", []string(nil), Words{"a"}, false, 0, 2
	return List{
		New(Func(func(text string) error {
			if text == "bad" {
				return errors.New("want a good one")
			}
			name, calls = "of "+text, 3
			return nil
		}), "FILE", "a file that has several"),
		New(&name, "-n --name NAME", "a `name`"),
		New(&store, "--store OWN_STORE STORE", "this | that").OneOf("disk", "memory"),
		New(&files, "--files FILES", "files"),
		New(&hosts, "--hosts HOSTS", "hosts").KeepsEmpty(),
		New(&secure, "--secure SECURE", "secure"),
		New(&slow, "SLOW", "slow").OneOf("wait", "drop"),
		New(&calls, "--calls CALLS", "calls").From(1).UpTo(9),
	}
}

func TestLoad(t *testing.T) {
	for _, c := range []struct{ args, env, want string }{
		{"", "", ""},
		{"", "NAME= a b ;SLOW=Drop", "NAME=a b SLOW=drop"},
		{"--name b", "NAME=a", "--name=b"},
		{"-nb", "", "--name=b"},
		{"-n b --name c", "", "--name=c"},
		{"--name=", "NAME=a", "--name="},             // back to none
		{"--store=", "STORE=memory", "STORE=memory"}, // it is somewhere, always
		{"", "STORE=memory;OWN_STORE=disk", "OWN_STORE=disk"},
		{"", "STORE=memory;OWN_STORE=", "STORE=memory"},
		{"", "FILE=f", "FILE= FILE=of f FILE=3"},
		{"--calls 4", "FILE=f;NAME=a", "FILE= NAME=a --calls=4"},
		{"--files a,b --files c", "FILES=d", "--files=a,b,c"},
		{"", "FILES=my file , b,,", "FILES=my file,b"},
		{"", "HOSTS=b c,none", "HOSTS=b,c"},
		{"", "HOSTS=", "HOSTS="},
		{"--hosts=", "HOSTS=b", "--hosts="},
		{"--secure", "", "--secure=true"},
		{"--secure --name a", "", "--name=a --secure=true"},
		{"--secure false", "SECURE=true", "--secure=false"},
		{"--secure=0 --calls 9", "", "--secure=false --calls=9"},

		{"start", "", `unknown argument "start"`},
		{"--nonsense", "", "--nonsense"},
		{"--name", "", "--name"},
		{"--help", "CALLS=x", "help requested"},
		{"--calls 10", "", `--calls="10": want a whole number from 1 to 9`},
		{"--secure perhaps", "", `--secure="perhaps": want true or false`},
		{"--store tape", "SLOW=no;CALLS=0", `--store="tape": want disk or memory` + "\n" + `SLOW="no": want wait or drop` + "\n" + `CALLS="0": want a whole number from 1 to 9`},
		{"", "FILE=bad", "FILE: want a good one"},
	} {
		env := map[string]string{}
		for one := range strings.SplitSeq(c.env, ";") {
			name, value, _ := strings.Cut(one, "=")
			env[name] = value
		}
		list := example()
		var got []string
		if err := list.Load(strings.Fields(c.args), lookupIn(env)); err != nil {
			if !strings.Contains(err.Error(), c.want) || c.want == "" {
				t.Errorf("%q, %q: %v, want %q", c.args, c.env, err, c.want)
			}
			continue
		}
		for _, f := range list {
			if f.Origin != "" {
				got = append(got, f.Origin+"="+f.String())
			}
		}
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("%q, %q: %q, want %q", c.args, c.env, got, c.want)
		}
	}
}

// TestSharedVariable checks that a variable which several parts of a process read sets all of them,
// and is described once.
func TestSharedVariable(t *testing.T) {
	var first, second string
	list := List{New(&first, "SHARED_KEY", "a key"), New(&second, "SHARED_KEY", "the same key")}
	if err := list.Load(nil, lookupIn(map[string]string{"SHARED_KEY": "x"})); err != nil || first != "x" || second != "x" {
		t.Errorf("%q and %q are set, %v", first, second, err)
	}
	for _, text := range []string{list.Help(), list.Markdown()} {
		if strings.Count(text, "SHARED_KEY") != 1 {
			t.Errorf("the variable is not described once:\n%s", text)
		}
	}
}

// TestBoundsOfDurations checks that errors show the bounds of durations as durations.
func TestBoundsOfDurations(t *testing.T) {
	var d time.Duration
	for text, f := range map[string]*Field{
		"want a duration of at least 1m0s, or a number of seconds":    New(&d, "--every", "").From(int64(time.Minute)),
		"want a duration such as 30s, or a number of seconds above 0": New(&d, "--every", "").From(1),
		"want a duration from 1s to 1h0m0s, or a number of seconds":   New(&d, "--every", "").From(int64(time.Second)).UpTo(int64(time.Hour)),
	} {
		err := List{f}.Load([]string{"--every", "0"}, func(string) (string, bool) { return "", false })
		if err == nil || !strings.HasSuffix(err.Error(), text) {
			t.Errorf("got %v, want %q", err, text)
		}
	}
}
