package console_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/console/browser"
)

// TestLeftOpen uses pages that stay open while others change what they show, and whose answers come
// late or in another order.
func TestLeftOpen(t *testing.T) {
	address := start(t, 0)
	furnish(t, address)
	front := newFront(t, address, nil, "")
	p := browser.Open(t, front.URL)
	p.Sees("Running")
	write := func(method, path, body string) {
		p.T.Helper()
		send(p.T, method, address+"/api/class/house.room/_/objects/"+path, strings.NewReader(body))
	}
	// frames lets the page do what it is about to do.
	const frames = `for (let i = 0; i < 5; i++) await new Promise((done) => requestAnimationFrame(done));`

	p.Step("a page that is left before it is there", func() {
		release := front.late("GET /api/v1/packages/house")
		if got := browser.Get[string](p, `(async () => {
			const { setTimeout: set, clearTimeout: clear } = window, wait = () => new Promise((done) => set(done, 5));
			const loaded = (path) => performance.getEntriesByType("resource").some((e) => e.name.endsWith(path));
			const waiting = new Map(); // what the page does when it has waited for 300 ms
			window.setTimeout = (work, ms) => { const id = set(work, ms === 300 ? 1e6 : ms); if (ms === 300) waiting.set(id, work); return id; };
			window.clearTimeout = (id) => { waiting.delete(id); clear(id); };
			location.hash = "#/classes/house.room";
			while (!loaded("house.room/timers") || !loaded("house.room/triggers")) await wait();
			location.hash = "#/functions";
			while (document.querySelector("h1")?.textContent !== "Functions") await wait();
			Object.assign(window, { setTimeout: set, clearTimeout: clear });
			waiting.forEach((work) => work());
			return document.querySelector("main").innerText;
		})()`); !strings.HasPrefix(got, "Functions") {
			p.T.Errorf("the page has become %q", got)
		}
		release()
	})
	p.Step("an address that stays", func() {
		for i := range 300 {
			write(http.MethodPut, fmt.Sprintf("s%03d/entries/temperature", i), "1")
		}
		p.Visit("#/classes/house.room", "house.room")
		p.Until(`/ 3\d\d objects/.test(document.body.innerText)`)
		const list = `document.querySelector(".long")`
		p.Until("(" + list + ".scrollTop = 1e9, location.hash.includes('row='))")
		p.Until("(" + list + ".scrollTop = 0, !location.hash.includes('row='))")
		browser.Get[any](p, `void (history.replaceState = () => { throw new DOMException("too often", "SecurityError"); })`)
		p.Until("(" + list + ".scrollTop = 1e9, [..." + list + ".querySelectorAll('td a')].some((a) => a.textContent === 's299'))")
		browser.Get[any](p, `delete history.replaceState`)
		p.Until("(" + list + ".scrollTop = 0, [..." + list + ".querySelectorAll('td a')].some((a) => a.textContent === 'hall'))")
		p.Until("(" + list + ".scrollTop = 150 * 32, location.hash.includes('row=150'))")
		const object = `document.elementFromPoint(` + list + `.getBoundingClientRect().x + 20, ` + list + `.getBoundingClientRect().y + 50).textContent`
		id := browser.Get[string](p, object)
		p.Click("td a", id)
		p.Until(`document.querySelector("h1").textContent === ` + browser.Quote(id))
		browser.Get[any](p, "history.back()")
		p.Until(`document.querySelector("h1").textContent === "house.room" && ` + list + ` && ` + object + ` === ` + browser.Quote(id))
		release := front.late("GET /api/v1/topology")
		if got := browser.Get[string](p, `(async () => { location.hash = "#/topology"; `+list+`.scrollTop = 1e9; `+frames+` return location.hash; })()`); got != "#/topology" {
			p.T.Errorf("the page that was left has changed the address to %s", got)
		}
		release()
		p.Until(`document.querySelector("h1")?.textContent === "Topology"`)
	})
	p.Step("a list that comes late", func() {
		release := front.late("GET /api/class/house.room/_/objects")
		defer release()
		p.Visit("#/classes/house.room", "house.room")
		p.Until(`document.querySelector("[aria-label=Objects]").innerText.includes("Loading…")`)
		release()
		p.Until(`!document.querySelector("[aria-label=Objects]").innerText.includes("Loading…")`)
	})
	p.Step("a search that takes long", func() {
		slow := newFront(p.T, address, nil, "")
		ended := make(chan struct{}, 9)
		slow.routes.HandleFunc("GET /api/class/house.room/_/objects", func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case query.Get("where") != "temperature == 1":
				slow.forward.ServeHTTP(w, r)
			case query.Get("cursor") == "" && !query.Has("count"):
				_, _ = fmt.Fprint(w, `{"objects": [{"object_id": "first", "version": 1, "entry_count": 0, "entries": []}], "next_cursor": "b"}`)
			default:
				<-r.Context().Done()
				ended <- struct{}{}
			}
		})
		p.Do(chromedp.Navigate(slow.URL + "/ui/#/classes/house.room?where=temperature+%3D%3D+1"))
		const state = `document.querySelector(".state").innerText`
		p.Until(state + `.includes("searching") && ` + state + `.includes("1 object so far")`)
		p.Click("button", "Stop")
		<-ended
		p.Until(`!` + state + `.includes("searching") && ` + state + `.includes("1 object so far")`)
		p.Click("button", "Count")
		p.Until(state + `.includes("counting")`)
		p.Click("button", "Stop")
		<-ended
		p.Click("button", "Search again")
		p.Until(state + `.includes("searching")`)
		p.Fill("Filter", "temperature == 31")
		<-ended
		p.Until(`!` + state + `.includes("searching") && !` + state + `.includes("so far")`)
		p.Do(chromedp.Navigate(front.URL))
		p.Sees("Running")
	})
	p.Step("an old answer after a newer one", func() {
		p.Visit("#/classes/house.room/hall", "hall")
		p.Sees("0 9 * * *")
		release := front.late("GET /api/class/house.room/_/objects/hall/timers")
		write(http.MethodPut, "hall/entries/note", "changed") // has the page look again
		<-front.held
		write(http.MethodPut, "hall/timers/second", `{"cron": "0 8 * * *", "method": "heat"}`)
		write(http.MethodPut, "hall/entries/note", "changed again")
		browser.Get[any](p, `new Promise((done) => setTimeout(done, 500))`)
		release()
		p.Sees("0 8 * * *")
		p.Loaded()
		if !browser.Get[bool](p, `document.body.innerText.includes("0 8 * * *")`) {
			p.T.Error("the page shows the older answer")
		}

		release = front.late("GET /api/class/house.room/_/objects/hall/entries/temperature/series")
		p.Click("button", "1 day")
		<-front.held
		p.Click("button", "7 days")
		browser.Get[any](p, `new Promise((done) => setTimeout(done, 500))`)
		release()
		p.Loaded()
		p.Sees("oaas object history house.room hall temperature --since 5040s") // the number is younger than 7 days
	})
	p.Step("an answer for another method", func() {
		p.Visit("#/classes/house.room", "house.room")
		release := front.late("POST /api/class/house.room/_/objects/slow/invokes/heat")
		p.Fill("Object", "slow")
		p.Click("button", "Call heat")
		<-front.held
		p.Sees("The answer appears here.")
		p.Click("button", "page")
		release()
		p.Sees("Call page")
		p.Until(`performance.getEntriesByType("resource").some((e) => e.name.endsWith("slow/invokes/heat"))`)
		if got := browser.Get[string](p, `(async () => {`+frames+` return document.querySelector(".answer").innerText; })()`); got != "" {
			p.T.Errorf("the answer is shown as that of another method: %s", got)
		}
	})
	p.Step("a question that the user leaves", func() {
		p.Visit("#/classes", "Classes")
		p.Visit("#/classes/house.room/hall", "hall")
		p.Click("button", "Delete…")
		p.Until(`document.querySelector("dialog")`)
		browser.Get[any](p, `history.back()`)
		p.Until(`document.querySelector("h1")?.textContent === "Classes" && !document.querySelector("dialog")`)
	})
	p.Step("two values are edited", func() {
		write(http.MethodPut, "desk/entries/a", "one\r\ntwo")
		write(http.MethodPut, "desk/entries/b", "two")
		write(http.MethodPut, "desk/entries/c", "three")
		p.Visit("#/classes/house.room/desk", "desk")
		enter := func(label, text string) {
			p.T.Helper()
			p.Until(fmt.Sprintf(`document.querySelector("[aria-label='Value of %s']")`, label))
			browser.Get[any](p, fmt.Sprintf(`(() => { const t = document.querySelector("[aria-label='Value of %s']"); t.focus(); t.setSelectionRange(0, 0); document.execCommand("insertText", false, %q); })()`, label, text))
		}
		p.Click(".value", "two")
		enter("b", "B ")
		p.Click(".value", "one\ntwo")
		enter("a", "A ")
		browser.Get[any](p, `document.querySelector("[aria-label='Value of a']").form.requestSubmit()`)
		p.Until(`!document.querySelector("[aria-label='Value of a']")`)
		write(http.MethodPut, "desk/entries/b", "their") // the row is drawn again
		p.Sees("version 5")
		if got := browser.Get[string](p, `document.querySelector("[aria-label='Value of b']")?.value ?? "nothing"`); got != "B two" {
			p.T.Errorf("the second editor has %q", got)
		}
		if got := browser.Get[string](p, `fetch("/api/class/house.room/_/objects/desk/entries/a").then((r) => r.text())`); got != "A one\r\ntwo" {
			p.T.Errorf("saved as %q", got)
		}
		write(http.MethodPut, "desk/entries/d", strings.Repeat("long ", 10_000)) // of which the table has the beginning
		p.Until(`[...document.querySelectorAll(".value")].find((v) => v.textContent.startsWith("long "))`)
		browser.Get[any](p, `[...document.querySelectorAll(".value")].find((v) => v.textContent.startsWith("long ")).click()`)
		enter("d", "very ")
		browser.Get[any](p, `document.querySelector("[aria-label='Value of d']").form.requestSubmit()`)
		p.Until(`!document.querySelector("[aria-label='Value of d']")`)
		if got := browser.Get[int](p, `fetch("/api/class/house.room/_/objects/desk/entries/d").then((r) => r.text()).then((t) => t.length)`); got != 50_005 {
			p.T.Errorf("%d letters are saved", got)
		}
		p.Click(".editor button", "Delete")
		p.Sees("Somebody else has changed it meanwhile, to their")
		p.Click("button", "Keep theirs")
		p.Click("summary", "Set another entry")
		p.Fill("Key", "c")
		p.Fill("Value", "3")
		p.Click("button", "Set")
		p.Sees("c exists")
		p.Click("dialog button", "Cancel")
		if got := browser.Get[string](p, `fetch("/api/class/house.room/_/objects/desk/entries/c").then((r) => r.text())`); got != "three" {
			p.T.Errorf("an entry was replaced by %q", got)
		}
	})
	p.Step("a day of changes", func() {
		p.Visit("#/classes/house.room/busy", "busy")
		const journal = `document.querySelector("[aria-label='Changes of busy']")`
		for i := range 3000 {
			write(http.MethodPut, "busy/entries/count", fmt.Sprint(i))
		}
		p.Until(journal + `?.querySelector("tbody:not([aria-hidden]) tr")?.cells[4].textContent === "2999"`)
		if rows := browser.Get[int](p, "Number("+journal+`.querySelector("table").getAttribute("aria-rowcount"))`); rows > 1500 {
			p.T.Errorf("the page keeps %d changes", rows)
		}
		// Who reads older changes goes on to see them, with the focus.
		browser.Get[any](p, journal+`.scrollTop = 640`)
		p.Until(journal + `.querySelector("[aria-label='Bring back version 2975']")`)
		browser.Get[any](p, journal+`.querySelector("[aria-label='Bring back version 2975']").focus()`)
		const place = journal + `.querySelector("[aria-label='Bring back version 2975']").getBoundingClientRect().y - ` + journal + `.getBoundingClientRect().y`
		before := browser.Get[float64](p, place)
		for i := range 40 {
			write(http.MethodPut, "busy/entries/count", fmt.Sprint(-i))
		}
		p.Until(`document.body.innerText.includes("version 3040")`)
		browser.Get[any](p, `(async () => {`+frames+`})()`)
		if now := browser.Get[float64](p, place); now != before || !browser.Get[bool](p, `document.activeElement.ariaLabel === "Bring back version 2975"`) {
			p.T.Errorf("the line has moved from %v to %v, and the focus is on %s", before, now, browser.Get[string](p, "document.activeElement.outerHTML"))
		}
	})
	p.Step("a long list without a mouse", func() {
		const focus = `(document.activeElement.ariaLabel ?? document.activeElement.textContent)`
		p.Do(chromedp.KeyEvent(kb.ArrowDown))
		p.Until(focus + ` === "Bring back version 2974"`)
		p.Do(chromedp.KeyEvent(kb.PageUp), chromedp.KeyEvent(kb.ArrowUp))
		p.Until(`Number(` + focus + `.replace("Bring back version ", "")) > 2980`)
		p.Do(chromedp.KeyEvent(kb.Tab)) // and not to the next of 3,000 rows
		if at := browser.Get[string](p, focus); strings.HasPrefix(at, "Bring back") {
			p.T.Errorf("Tab leads to %q, and not out of the list", at)
		}
	})
	p.Step("ids of all kinds", func() {
		write(http.MethodPut, "%252E%252E/entries/note", "two dots")
		p.Visit("#/classes/house.room", "house.room")
		p.Click("td a", "..")
		p.Until(`document.querySelector("h1").textContent === ".."`)
		p.Sees("two dots")
		p.Visit("#/classes/house.room/two%20words", "This page cannot be shown")
		p.Sees("Invalid object id")
	})
	p.Step("calls of other clients", func() {
		var repaired atomic.Bool
		functions := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !repaired.Load() {
				http.Error(w, "a paper jam", http.StatusBadRequest)
				return
			}
			form, _ := function.CallForm(r.Header.Get("Content-Type"))
			w.Header().Set("Content-Type", form.ReplyType())
			_, _ = w.Write(function.EncodeReply(form, &function.Reply{Payload: []byte(strings.Repeat("paper ", 500_000)), ContentType: "text/plain"}))
		}))
		p.T.Cleanup(functions.Close)
		p.Visit("#/activity", "Calls and events")
		p.Sees("Dead letters")
		// The class is new too.
		send(p.T, http.MethodPost, address+"/api/v1/packages", strings.NewReader(fmt.Sprintf(`{"name": "lab", "functions": [{"key": "f", "url": %q}],
			"classes": [{"key": "printer", "function_bindings": [{"name": "print", "function_key": "f"}]}]}`, functions.URL)))
		send(p.T, http.MethodPost, address+"/api/v1/deployments", strings.NewReader(`{"key": "printer", "package_name": "lab", "class_key": "printer"}`))
		r, err := http.NewRequestWithContext(p.T.Context(), http.MethodPost, address+"/api/class/lab.printer/_/objects/p1/invokes/print", nil)
		if err != nil {
			p.T.Fatal(err)
		}
		r.Header.Set("Prefer", "respond-async")
		got, err := http.DefaultClient.Do(r)
		if err != nil {
			p.T.Fatal(err)
		}
		got.Body.Close()
		p.Until(`document.querySelector("[aria-label='Calls in the background'] tbody")?.innerText.includes("a paper jam")`)
		p.Size(390, 844, "light")
		if !browser.Get[bool](p, `(() => {
			const row = [...document.querySelectorAll("[aria-label='Calls in the background'] tr")].find((r) => r.innerText.includes("a paper jam"));
			return row.querySelector(".badge").getBoundingClientRect().right <= row.querySelector("button:last-child").getBoundingClientRect().left;
		})()`) {
			p.T.Error("on a phone, the button covers the state of the call")
		}
		p.Size(1280, 800, "light")
		repaired.Store(true)
		p.Click("[aria-label='Calls in the background'] button", "Call again")
		p.Until(`document.querySelector("[aria-label='Calls in the background'] tbody")?.innerText.includes("paper paper")`)
		if long := browser.Get[int](p, `document.querySelector("[aria-label='Calls in the background'] table").innerText.length`); long > 5000 {
			p.T.Errorf("the table has %d letters", long)
		}
	})
	p.Step("a deployment", func() {
		deploy := func(version, methods string) {
			p.T.Helper()
			send(p.T, http.MethodPost, address+"/api/v1/packages"+version, strings.NewReader(`{"name": "shop", "functions": [{"key": "f", "url": "http://127.0.0.1:1"}],
				"classes": [{"key": "cart", "function_bindings": [`+methods+`]}]}`))
			send(p.T, http.MethodPost, address+"/api/v1/deployments", strings.NewReader(`{"key": "cart", "package_name": "shop", "class_key": "cart"}`))
		}
		p.Visit("#/packages", "Packages")
		deploy("", `{"name": "pay", "function_key": "f"}`)
		p.Sees("shop")
		p.Visit("#/classes/shop.cart/ann", "ann")
		p.Sees("Call pay")
		deploy("/shop", `{"name": "pay", "function_key": "f"}, {"name": "empty", "function_key": "f"}`)
		p.Click("button", "empty")
		p.Visit("#/classes/shop.cart", "shop.cart")
		p.Fill("Object", "ann")
		deploy("/shop", `{"name": "pay", "function_key": "f"}, {"name": "fill", "function_key": "f"}`)
		p.Click("button", "fill")
		p.Visit("#/topology", "Topology")
		send(p.T, http.MethodDelete, address+"/api/v1/deployments/cart", nil)
		p.Until(`[...document.querySelectorAll(".graph li")].some((e) => e.textContent === "shop.cart, connected with shop-f")`) // and with no environment
	})
	p.Step("what the browser has kept from elsewhere", func() {
		browser.Get[any](p, `localStorage.setItem("oaas calls", "{")`)
		p.Visit("#/activity", "Calls and events")
		p.Sees("house.room/hall heat")
		p.Sees("delayed until")
	})
	p.Step("no script but those of the console", func() {
		if got := browser.Get[string](p, `(() => { try { document.createElement("p").innerHTML = "<b>x</b>"; return "accepted"; } catch (error) { return error.name; } })()`); got != "TypeError" {
			p.T.Errorf("HTML from a text is %s", got)
		}
	})
	p.Step("a press of a key", func() {
		p.Visit("#/classes/house.room/hall", "hall")
		browser.Get[any](p, `[...document.querySelectorAll("button")].find((b) => b.textContent === "Call in the background").focus()`)
		p.Do(chromedp.KeyEvent("\r"))
		p.Sees("oaas result house.room")
		p.Until(`document.activeElement.textContent === "Call in the background"`)
	})
}

// late has the next answer for a route wait on its way until the returned function is called. When the
// answer is on its way, held is closed.
func (f *front) late(route string) (release func()) {
	f.held = make(chan struct{})
	held, let := f.held, make(chan struct{})
	var asked atomic.Bool
	f.routes.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
		if asked.Swap(true) {
			f.forward.ServeHTTP(w, r)
			return
		}
		answer := httptest.NewRecorder()
		f.forward.ServeHTTP(answer, r)
		close(held)
		select {
		case <-let:
		case <-r.Context().Done():
		}
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = w.Write(answer.Body.Bytes())
	})
	return sync.OnceFunc(func() { close(let) })
}
