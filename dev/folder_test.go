package dev

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hpcclab/oaas-go/odgm/activity"
)

// A renamed package runs beside the one of before, and a copied folder replaces the original: both
// are told.
func TestRenamedAndCopiedProjectsAreTold(t *testing.T) {
	dir := fromTemplate(t, "node")
	r := open(t, t.TempDir())
	r.deploy(dir)

	copied := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	r.deploy(copied)
	if want := "warning: package shop was deployed from " + dir + " before"; !r.happened(activity.KindReload, want) {
		t.Errorf("there is no %q in\n%s", want, r.past())
	}

	edit(t, filepath.Join(copied, "oaas-package.yaml"), "name: shop", "name: store")
	const renamed = "warning: package shop, which was deployed from this folder before, continues to run; delete it with: oaas func delete shop"
	r.eventually("the renamed package", func() bool { return r.happened(activity.KindReload, renamed) })
}

// Builds that users have deleted are made again at the next start, and calls wait for that.
func TestDeletedBuildsAreMadeAgain(t *testing.T) {
	dir, data := fromTemplate(t, "python"), t.TempDir()
	r := open(t, data)
	r.deploy(dir)
	r.mustCall("shop.counter", "a", "add", `{"by":2}`, `{"count":2}`)
	r.stop()
	if err := os.RemoveAll(filepath.Join(data, "builds")); err != nil {
		t.Fatal(err)
	}
	r = open(t, data)
	r.mustCall("shop.counter", "a", "get", ``, `{"count":2}`)
	if r.happened(activity.KindError, "") {
		t.Errorf("there are errors in\n%s", r.past())
	}
	r.stop()

	if err := os.RemoveAll(filepath.Join(data, "builds")); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	r = open(t, data)
	if _, err := r.call("shop.counter", "a", "get", ``); err == nil {
		t.Error("a function without build and source answered")
	}
}

// An event that nobody wants is not told as one that was delivered.
func TestDroppedEventsAreTold(t *testing.T) {
	dir := fromTemplate(t, "python")
	edit(t, filepath.Join(dir, "main.py"), "    call.state.count = count", "    call.emit(\"com.example.added\")\n    call.state.count = count")
	edit(t, filepath.Join(dir, "oaas-package.yaml"), "    triggers:  ", "    sink: default\n    triggers:  ")
	r := open(t, t.TempDir())
	r.deploy(dir)
	r.mustCall("shop.counter", "a", "add", `{"by":2}`, `{"count":2}`)
	const dropped = "com.example.added of shop.counter/a: nobody subscribes to it, so it was dropped"
	r.eventually("the dropped event", func() bool { return r.happened(activity.KindTrigger, dropped) })
}

// A build that was deleted and cannot be made again stops only its own function.
func TestOtherBuildsServeWithoutSource(t *testing.T) {
	dir, data := fromTemplate(t, "python"), t.TempDir()
	file := filepath.Join(dir, "oaas-package.yaml")
	edit(t, file, "{name: record, function_key: main}", "{name: record, function_key: other}")
	edit(t, file, "functions:\n", "functions:\n  - {key: other, runtime: python}\n")
	r := open(t, data)
	r.deploy(dir)
	r.mustCall("shop.counter", "a", "add", `{"by":2}`, `{"count":2}`)
	r.stop()
	for _, gone := range []string{dir, filepath.Join(data, "builds", "shop", "other")} {
		if err := os.RemoveAll(gone); err != nil {
			t.Fatal(err)
		}
	}
	r = open(t, data)
	r.mustCall("shop.counter", "a", "get", ``, `{"count":2}`)
	if _, err := r.call("shop.audit", "a", "record", ``); err == nil {
		t.Error("a function without build and source answered")
	}
}
