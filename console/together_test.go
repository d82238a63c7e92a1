package console_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/hpcclab/oaas-go/console/browser"
)

// TestTogether edits and deletes while others change the same.
func TestTogether(t *testing.T) {
	address := start(t, 0)
	furnish(t, address)
	front := newFront(t, address, nil, "")
	write := func(method, path, body string) {
		t.Helper()
		send(t, method, address+"/api/class/house.room/_/objects/"+path, strings.NewReader(body))
	}
	p := browser.Open(t, front.URL)
	p.Sees("Running")
	const focused = `(document.activeElement.ariaLabel ?? document.activeElement.textContent)`
	const editor = `document.querySelector("[aria-label='Value of b']")`
	edit := func(text string) {
		p.T.Helper()
		p.Click(".value", text)
		p.Until("document.activeElement === " + editor)
		browser.Get[any](p, `(document.activeElement.select(), document.execCommand("insertText", false, "mine"))`)
	}

	p.Step("rows that move", func() {
		write(http.MethodPut, "desk/entries/b", "two")
		p.Visit("#/classes/house.room/desk", "desk")
		edit("two")
		write(http.MethodPut, "desk/entries/a", "one")
		p.Until(`[...document.querySelectorAll(".value")].some((v) => v.textContent === "one")`)
		p.Until(focused + ` === "Value of b"`)
		p.Visit("#/classes/house.room", "house.room")
		const desk = `[...document.querySelectorAll("td a")].find((a) => a.textContent === "desk")`
		p.Until(desk)
		browser.Get[any](p, desk+`.focus()`)
		write(http.MethodPut, "attic/entries/temperature", "12")
		p.Until(`[...document.querySelectorAll("td a")].some((a) => a.textContent === "attic")`)
		p.Until(focused + ` === "desk"`)
	})
	p.Step("an entry that others delete", func() {
		p.Visit("#/classes/house.room/desk", "desk")
		edit("two")
		write(http.MethodDelete, "desk/entries/b", "")
		p.Sees("version 3, 1 entry")
		p.Until(editor + `?.checkVisibility() && ` + editor + `.value === "mine" && ` + focused + ` === "Value of b"`)
		p.Click("button", "Save")
		p.Sees("Somebody else has deleted it meanwhile.")
		p.Click("button", "Save mine")
		p.Until("!" + editor)
		p.Until(`[...document.querySelectorAll(".value")].some((v) => v.textContent === "mine")`)
	})
	p.Step("an entry that others change before it is deleted", func() {
		write(http.MethodPut, "box/entries/b", "one")
		p.Visit("#/classes/house.room/box", "box")
		edit("one")
		write(http.MethodPut, "box/entries/b", "theirs")
		p.Click(".editor button", "Delete")
		browser.Get[any](p, `void (window.later = setTimeout, window.setTimeout = (work, ms) => later(work, ms === 15_000 ? 0 : ms))`)
		p.Click("button", "Delete it")
		p.Sees("It has no entries.")
		browser.Get[any](p, `void (window.setTimeout = later)`)
		p.Click("button", "Undo")
		p.Until(`document.querySelector(".value")?.textContent === "theirs"`)
		p.Visit("#/classes/house.room/desk", "desk")
	})
	p.Step("letters that are composed", func() {
		edit("mine")
		for _, key := range []string{"Enter", "Escape"} {
			browser.Get[any](p, editor+`.dispatchEvent(new KeyboardEvent("keydown", { key: "`+key+`", isComposing: true, bubbles: true, cancelable: true }))`)
		}
		browser.Get[any](p, `new Promise((done) => setTimeout(done, 500))`)
		if !browser.Get[bool](p, "Boolean("+editor+")") {
			p.T.Error("a key that belongs to the letters has ended the edit")
		}
	})
	p.Step("undo of a deletion", func() {
		p.Visit("#/classes/house.room/desk", "desk")
		p.Click("button", "Delete…")
		write(http.MethodPut, "desk/entries/late", "last words")
		p.Fill("Type desk to confirm", "desk")
		p.Click("button", "Delete it")
		p.Click("button", "Undo")
		p.Visit("#/classes/house.room/desk", "desk")
		p.Until(`[...document.querySelectorAll(".value")].some((v) => v.textContent === "last words")`)
	})
	p.Step("how many calls will not run", func() {
		var made atomic.Int64
		front.routes.HandleFunc("/api/class/house.room/bulk-calls", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintf(w, `{"calls": [{"id": "0.0a", "method": "heat", "status": "pending", "created": "2030-01-01T00:00:00Z", "where": "true",
				"calls": {"matching": 100, "made": %d, "succeeded": %[1]d, "failed": 0, "cancelled": 0}}]}`, made.Load())
		})
		p.Visit("#/classes/house.room", "house.room")
		p.Sees("0 of 100")
		made.Store(90)
		p.Sees("90 of 100")
		p.Click("button", "Cancel heat 0.0a")
		p.Sees("10 calls will not run.")
		p.Click("dialog button", "Go back")
	})
	p.Step("a page that is left while a button works", func() {
		for i := range 210 {
			write(http.MethodPut, fmt.Sprintf("x%d/entries/n", i), "1")
		}
		asked, let := make(chan struct{}), make(chan struct{})
		release := sync.OnceFunc(func() { close(let) })
		defer release()
		front.routes.HandleFunc("GET /api/class/house.room/_/objects", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("count") {
				close(asked)
				<-let
			}
			front.forward.ServeHTTP(w, r)
		})
		p.Visit("#/classes/house.room?where=true", "house.room")
		p.Click("button", "Count")
		<-asked
		p.Visit("#/classes", "Classes")
		release()
		p.Loaded()
		if got := browser.Get[string](p, `document.querySelector("#said").textContent`); got != "" {
			p.T.Errorf("the next page says %q", got)
		}
	})
	p.Step("questions and moves of a page that was left", func() {
		for _, c := range []struct {
			route, page, title string
			do                 func()
		}{
			{"GET /api/class/house.room/_/objects", "#/classes/house.room", "house.room", func() { p.Click("button", "Call all that match…") }},
			{"GET /api/class/house.room/_/objects/hall/entries", "#/classes/house.room/hall", "hall", func() {
				p.Click("summary", "Set another entry")
				p.Fill("Key", "note")
				p.Click("button", "Set")
			}},
			{"GET /api/class/house.room/_/objects/hall/entries", "#/classes/house.room/hall", "hall", func() { p.Click("button", "Bring back version 3") }},
			{"POST /api/v1/packages", "#/packages", "Packages", func() {
				browser.Get[bool](p, `(() => {
					const dropped = new DataTransfer();
					dropped.items.add(new File(["name: late\nclasses: [{key: page}]\n"], "late.yaml"));
					return document.querySelector(".drop").dispatchEvent(new DragEvent("drop", { dataTransfer: dropped, cancelable: true }));
				})()`)
			}},
			{"DELETE /api/v1/projects/late", "#/packages/late", "late", func() {
				p.Click("button", "Delete…")
				p.Fill("Type late to confirm", "late")
				p.Click("button", "Delete it")
			}},
			{"DELETE /api/class/house.room/_/objects/attic", "#/classes/house.room/attic", "attic", func() {
				p.Click("button", "Delete…")
				p.Fill("Type attic to confirm", "attic")
				p.Click("button", "Delete it")
			}},
		} {
			front := newFront(p.T, address, nil, "")
			p.Do(chromedp.Navigate(front.URL + "/ui/" + c.page))
			p.Until(`!document.querySelector("main[aria-busy]") && document.querySelector("h1")?.textContent === "` + c.title + `"`)
			p.Loaded()
			release := front.late(c.route)
			defer release()
			c.do()
			select {
			case <-front.held:
			case <-time.After(p.Patience):
				p.T.Fatalf("%s is not asked for", c.route)
			}
			p.Visit("#/topology", "Topology")
			release()
			p.Loaded()
			if got := browser.Get[string](p, `document.querySelector("h1").textContent + (document.querySelector("dialog")?.innerText ?? "")`); got != "Topology" {
				p.T.Errorf("%s: the user sees %q", c.route, got)
			}
		}
	})
	p.Step("a change before the stream begins", func() {
		for _, place := range []string{"house.room/events", "house.room/_/objects/desk/events"} {
			let := make(chan struct{})
			release := sync.OnceFunc(func() { close(let) })
			defer release()
			front := newFront(p.T, address, nil, "")
			front.routes.HandleFunc("GET /api/class/"+place, func(w http.ResponseWriter, r *http.Request) {
				<-let
				front.forward.ServeHTTP(w, r)
			})
			p.Do(chromedp.Navigate(front.URL + "/ui/#/classes/" + strings.NewReplacer("/events", "", "/_/objects", "").Replace(place) + "?where=id%20%3D%3D%20%22desk%22"))
			p.Until(`document.querySelector(".long tbody:not([aria-hidden]) tr")`)
			browser.Get[any](p, `new Promise((done) => setTimeout(done, 500))`)
			early := fmt.Sprint("early", len(place))
			write(http.MethodPut, "desk/entries/b", early)
			release()
			p.Until(`[...document.querySelectorAll(".long td")].some((v) => v.textContent === "` + early + `")`)
		}
	})
	p.Step("a restart of a platform in memory", func() {
		// The other platform has the same object, which is another one with the same version.
		next := start(p.T, 0)
		furnish(t, next)
		to, err := url.Parse(next)
		if err != nil {
			p.T.Fatal(err)
		}
		send(p.T, http.MethodPut, next+"/api/class/house.room/_/objects/shelf/entries/b", strings.NewReader("theirs"))
		write(http.MethodPut, "shelf/entries/b", "two")
		front := newFront(p.T, address, nil, "")
		var restarted atomic.Bool
		front.routes.HandleFunc("/api/class/house.room/_/objects/shelf/entries/", func(w http.ResponseWriter, r *http.Request) {
			if restarted.Load() {
				forward(to).ServeHTTP(w, r)
				return
			}
			front.forward.ServeHTTP(w, r)
		})
		front.routes.HandleFunc("/api/class/house.room/_/objects/shelf/entries", func(w http.ResponseWriter, r *http.Request) {
			if restarted.Load() {
				forward(to).ServeHTTP(w, r)
				return
			}
			front.forward.ServeHTTP(w, r)
		})
		p.Do(chromedp.Navigate(front.URL + "/ui/#/classes/house.room/shelf"))
		edit("two")
		restarted.Store(true)
		p.Click("button", "Save")
		p.Sees("Somebody else has changed it meanwhile, to theirs")
	})
}
