package console_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/hpcclab/oaas-go/console/browser"
)

// TestHonest checks that the pages do no more than they have announced, and claim no more than is so.
func TestHonest(t *testing.T) {
	address := start(t, 0)
	furnish(t, address)
	front := newFront(t, address, nil, "")
	p := browser.Open(t, front.URL)
	p.Sees("Running")
	do := func(method, path, body string) {
		p.T.Helper()
		send(p.T, method, address+path, strings.NewReader(body))
	}
	// step leaves no question open for the next one.
	step := func(name string, test func()) {
		p.Step(name, func() {
			p.Visit("#/classes", "Classes")
			test()
		})
	}
	read := func(path string) string {
		p.T.Helper()
		return browser.Get[string](p, fmt.Sprintf(`fetch(%q).then((r) => r.text())`, path))
	}
	asks := func(want, word string) {
		p.T.Helper()
		p.Until(`document.querySelector("dialog")`)
		text := browser.Get[string](p, `document.querySelector("dialog").innerText`)
		if !strings.Contains(text, want) || !strings.Contains(text, "Type "+word+" to confirm") || strings.Contains(text, "No version is lost") {
			p.T.Fatalf("the question is %q; want %q, and the word %q", text, want, word)
		}
	}
	file := func(dir, text string) string {
		p.T.Helper()
		name := filepath.Join(dir, "oaas-package.yaml")
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			p.T.Fatal(err)
		}
		return name
	}
	const room = "/api/class/house.room/_/objects/"

	step("dead letters that come during the question", func() {
		p.Visit("#/activity", "Calls and events")
		p.Click("button", "Drop 1 event…")
		asks("1 event will be deleted", "post.box")
		do(http.MethodPut, "/api/class/post.box/_/objects/b2/entries/note", "hello")
		const letters = "/api/class/post.box/_/dead-letters"
		p.Until(`(fetch("` + letters + `").then((r) => r.json()).then((l) => window.letters = l.total), window.letters === 2)`)
		p.Fill("Type post.box to confirm", "post.box")
		p.Click("button", "Drop them")
		p.Sees(" dropped")
		if got := read(letters); strings.Contains(got, `"b1"`) || !strings.Contains(got, `"b2"`) {
			p.T.Errorf("the dead letters are %s", got)
		}
	})
	do(http.MethodPost, "/api/v1/packages", `{"name": "diary", "classes": [{"key": "day", "history": {"keep": "1h30m"}}]}`)
	do(http.MethodPost, "/api/v1/packages/diary", `{"name": "diary", "classes": [{"key": "day", "history": {"keep": "24h"}}]}`)
	do(http.MethodPost, "/api/v1/deployments", `{"key": "day", "package_name": "diary", "class_key": "day"}`)
	const erased = "the whole history of diary.day (up to 24h) will be erased"
	step("back to a shorter history", func() {
		p.Visit("#/packages/diary", "diary")
		p.Click("button", "Go back to it…")
		asks("the history of diary.day that is older than 1h30m", "diary")
	})
	step("a file without a history", func() {
		p.Visit("#/packages", "Packages")
		p.Choose(file(p.T.TempDir(), "name: diary\nclasses: [{key: day}]\n"))
		asks(erased, "diary")
		p.Accessible()
		p.Click("dialog button", "Not now")
		p.Until(`document.querySelector("h1").textContent === "diary"`)
	})
	step("a version that is only stored", func() {
		p.Visit("#/packages", "Packages")
		p.Sees("runs the older version 2")
		p.Visit("#/packages/diary", "diary")
		p.Until(`document.querySelector("[aria-label=Classes] tbody").textContent.includes("2 not the newest")`)
		p.Sees("oaas deploy list")
		p.Click("button", "Deploy the newest")
		asks(erased, "diary")
		p.Fill("Type diary to confirm", "diary")
		p.Click("dialog button", "Deploy")
		p.Sees("Deploy again")
	})
	step("a project that runs from a folder", func() {
		dir := p.T.TempDir()
		for version := range 2 {
			file(dir, fmt.Sprintf("name: shed\nversion: v%d\nclasses: [{key: tool}]\n", version))
			do(http.MethodPost, "/api/v1/projects", fmt.Sprintf(`{"dir": %q}`, dir))
		}
		p.Visit("#/packages/shed", "shed")
		p.Sees("To go back, restore the files")
		if browser.Get[bool](p, `document.body.innerText.includes("Go back to it…")`) {
			p.T.Error("a way back is offered")
		}
	})
	step("a text in quotes", func() {
		do(http.MethodPut, room+"desk/entries/name", `"A"`)
		p.Visit("#/classes/house.room/desk", "desk")
		for _, c := range []struct{ from, typed, choice, to string }{
			{`"A"`, "A-2", "", `"A-2"`}, {`"A-2"`, "5", "Save it as text", `"5"`}, {`"5"`, "6", "", `"6"`}, {`"6"`, "true", "Save it anyway", "true"},
		} {
			p.Click(".value", c.from)
			p.Until(`document.activeElement.value === ` + c.from)
			browser.Get[any](p, fmt.Sprintf(`(document.activeElement.select(), document.execCommand("insertText", false, %q))`, c.typed))
			p.Click("button", "Save")
			if c.choice != "" {
				p.Click("button", c.choice)
			}
			p.Until(`document.querySelector(".value")?.textContent === ` + browser.Quote(c.to))
		}
	})
	step("an object that is deleted while it is edited", func() {
		do(http.MethodPut, room+"shelf/entries/note", "mine")
		p.Visit("#/classes/house.room/shelf", "shelf")
		p.Click(".value", "mine")
		p.Until(`document.activeElement.value === "mine"`)
		do(http.MethodDelete, room+"shelf", "")
		p.Sees("There is no object shelf")
		p.Click("button", "Save")
		p.Sees("Somebody else has deleted it meanwhile.")
		p.Click("button", "Save mine")
		p.Until(`document.querySelector(".value")?.textContent === "mine"`)
	})
	step("a write during the question about an old version", func() {
		do(http.MethodPut, room+"door/entries/note", "one")
		do(http.MethodPut, room+"door/entries/note", "two")
		p.Visit("#/classes/house.room/door", "door")
		p.Click("button", "Bring back version 1")
		p.Sees("1 entry will change")
		do(http.MethodPut, room+"door/entries/other", "theirs")
		p.Click("button", "Bring it back")
		p.Sees("Somebody else has changed door meanwhile, so nothing was written. 2 entries will change")
		p.Click("button", "Bring it back")
		p.Sees("door is as it was in version 1")
	})
	step("a filter that finds nothing", func() {
		do(http.MethodPut, room+"attic/entries/city", "Oslo")
		do(http.MethodPut, room+"attic/entries/weight", "3")
		p.Visit("#/classes/house.room", "house.room")
		p.Sees("oaas class list house.room")
		for where, hint := range map[string]string{
			"city == Oslo": `have no entry oslo. A text is written in quotes: "Oslo".`, "wieght > 2": "Did you mean weight?",
			`weight == "3"`: "weight is compared with a value of the type text.", "city > 5": "have the type text there.",
		} {
			p.Fill("Filter", where)
			p.Sees(hint)
		}
	})
	for i := range 700 {
		do(http.MethodPut, fmt.Sprintf("%sz%03d/entries/%s", room, i, []string{"temperature", "size"}[i%2]), fmt.Sprint(i-100))
	}
	step("the number of objects in an order", func() {
		do(http.MethodPut, room+"attic/entries/size", "[1]")
		do(http.MethodPut, room+"desk/entries/size", "large")
		for query, want := range map[string]string{
			"sort=-temperature": "381 objects with temperature at", "sort=size": "351 objects with size at",
			"sort=temperature&where=id>'z'||id=='attic'": "350 objects with temperature matched at",
		} {
			p.Visit("#/classes", "Classes")
			p.Visit("#/classes/house.room?"+query, "house.room")
			p.Click("button", "Count")
			p.Sees(want)
		}
	})
	step("the key End", func() {
		p.Visit("#/classes/house.room", "house.room")
		p.Sees("735 objects")
		browser.Get[any](p, `document.querySelector(".long td a").focus()`)
		p.Do(chromedp.KeyEvent(kb.End))
		p.Until(`document.activeElement.textContent === "z699"`)
	})
	step("a trace that is gone", func() {
		p.Visit("#/activity?text="+strings.Repeat("ab", 16), "Calls and events")
		p.Sees("The platform keeps only what has happened last")
	})
	step("the grids of a cluster", func() {
		front.routes.HandleFunc("GET /api/v1/class-runtimes", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprint(w, `[{"class_key": "house.room", "cluster_name": "east", "status": {"copies_problem": "2 of 3 copies are ready", "copies": [
				{"name": "g-0", "state": "NotReady"}, {"name": "g-1", "state": "Ready", "leads": true}, {"name": "g-2", "state": "Ready"}]}}, {"status": null}]`)
		})
		p.Visit("#/topology", "Topology")
		p.Until(`[...document.querySelectorAll("[aria-label=Grids] td")].map((c) => c.textContent).join("|") ===
			"house.room|east|g-0 not readyg-1 readyg-2 ready|g-1|2 of 3 copies are ready"`)
		p.Accessible()
	})
}
