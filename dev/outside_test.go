package dev

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// TestDeployedOnceThereIsRoom saves a change while a build finds no room on the disk. It must be
// deployed without being saved again, and the failure must be told once.
func TestDeployedOnceThereIsRoom(t *testing.T) {
	dir, full := fromTemplate(t, "python"), filepath.Join(t.TempDir(), "full")
	r := open(t, t.TempDir(), dir)
	r.eventually("the first deployment", func() bool { return r.happened(activity.KindReload, "deployed from") })
	if err := os.WriteFile(full, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	build := fmt.Sprintf("build: [sh, -c, 'if test -e %s; then echo \"write x: no space left on device\" >&2; exit 1; fi']", full)
	edit(t, filepath.Join(dir, "main.py"), `"by", 1`, `"by", 100`)
	edit(t, filepath.Join(dir, "oaas-package.yaml"), "runtime: python", "runtime: python\n    "+build)
	problems := func() (told []activity.Activity) {
		err := r.client.Activity(t.Context(), false, func(a activity.Activity) error {
			if a.Kind == activity.KindError && strings.Contains(a.Message, "no space left") {
				told = append(told, a)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return told
	}
	r.eventually("the failure", func() bool { return len(problems()) > 0 })
	if err := os.Remove(full); err != nil {
		t.Fatal(err)
	}
	r.awaitStep(100)
	if told := problems(); len(told) != 1 || !strings.Contains(told[0].Hint, "make room on the disk") {
		t.Errorf("told %+v", told)
	}

	if err := os.WriteFile(full, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	edit(t, filepath.Join(dir, "main.py"), `"by", 100`, `"by", 1000`)
	_, err := r.client.Deploy(t.Context(), dir, func(control.Progress) {})
	if f := failure(t, err); f.Code != "UNAVAILABLE" {
		t.Errorf("deployed by hand: %+v", f)
	}
	if err := os.Remove(full); err != nil {
		t.Fatal(err)
	}
	r.awaitStep(1000)
}

func TestOutsideHint(t *testing.T) {
	for text, want := range map[string]string{
		"build main: write /x: no space left on device": "make room", "npm error code EAI_AGAIN": "network", "SyntaxError": "",
	} {
		if got := outsideHint(errors.New(text)); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q", text, got)
		}
	}
	if got := outsideHint(&startError{"f", errors.New("i/o timeout")}); got != "" {
		t.Errorf("a function without its database: %q", got)
	}
}
