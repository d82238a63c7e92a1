package console_test

import (
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hpcclab/oaas-go/console/browser"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// TestTail follows a platform on which more happens than it keeps, or the page.
func TestTail(t *testing.T) {
	address := start(t, 0)
	furnish(t, address)
	p := browser.Open(t, address+"/ui/#/activity")
	const list = `document.querySelector("[aria-label='What happens on the platform']")`
	p.Step("the trace of a call that the platform has forgotten", func() {
		send(p.T, http.MethodPost, address+"/api/class/house.room/_/objects/early/invokes/heat", nil)
		p.Fill("Filter", "early")
		p.Until(list + `?.innerText.includes("house.room/early")`)
		for range activity.Kept {
			send(p.T, http.MethodPost, address+"/api/class/house.room/_/invokes/page", nil)
		}
		const link = `document.querySelector("td a[href^='#/activity?text=']")`
		trace := browser.Get[string](p, link+".hash.split('=')[1]")
		p.Click("td a", trace[:6])
		p.Until(`document.querySelector("input[type=search]").value === ` + browser.Quote(trace))
		p.Loaded()
		p.Until(`location.hash.endsWith(` + browser.Quote(trace) + `) && ` + list + `.checkVisibility() && ` + list + `.innerText.includes("house.room/early")`)
	})
	p.Step("a tail that is refused after its first lines", func() {
		front := newFront(p.T, address, nil, "")
		away := front.refuse("GET " + activity.Path)
		away.Store(false)
		p.Do(chromedp.Navigate(front.URL + "/ui/#/activity"))
		p.Until(list + `?.innerText.includes("page")`)
		away.Store(true)
		front.CloseClientConnections()
		const live = `document.querySelector("[aria-label=Live]").innerText`
		p.Until(live + `.includes("Not live: Gateway request failed") && ` + live + `.includes("page")`)
		p.Accessible()
		away.Store(false)
		p.Until(`!` + live + `.includes("Not live")`)
	})
	p.Do(chromedp.Navigate(address + "/ui/#/classes"))
	p.Sees("house.room")
	begin := func() {
		browser.Get[bool](p, `Promise.all([import("./rows.js"), import("./dom.js")]).then(([{ tailTable }, { whole }]) => {
			window.lines = tailTable("Lines", [{ name: "Text", cell: (l) => whole(l.text) }], "");
			window.print = (from, n, more = "") => lines.add(Array.from({ length: n }, (_, i) => ({ text: "line " + (from + i) + more })));
			window.frames3 = async () => { for (let i = 0; i < 3; i++) await new Promise(requestAnimationFrame); };
			document.getElementById("main").replaceChildren(lines.element);
			return true;
		})`)
	}
	const box = `document.querySelector(".long")`
	p.Step("lines that are read while the oldest ones go", func() {
		begin()
		browser.Get[any](p, `print(0, 11_000)`)
		p.Sees("line 10999")
		browser.Get[any](p, box+".scrollTop = 5000 * 32")
		p.Sees("line 5003")
		browser.Get[any](p, `[...document.querySelectorAll(".whole")].find((b) => b.textContent === "line 5003").focus()`)
		const focus = `document.activeElement.textContent + " at " + document.activeElement.getBoundingClientRect().y`
		before := browser.Get[string](p, `frames3().then(() => `+focus+`)`)
		if now := browser.Get[string](p, `(print(11_000, 2000), frames3().then(() => `+focus+`))`); now != before {
			p.T.Errorf("%s has become %.80s", before, now)
		}
		browser.Get[any](p, box+".scrollTop = 1e9")
		p.Sees("line 12999")
		browser.Get[any](p, `print(13_000, 3000)`)
		p.Sees("line 15999")
	})
	p.Step("very long lines", func() {
		begin()
		browser.Get[any](p, `(print(0, 100, " word".repeat(100_000)), frames3())`)
		if n := browser.Get[int](p, box+".outerHTML.length"); n > 200_000 {
			p.T.Errorf("the table has %d letters", n)
		}
		browser.Get[any](p, `document.querySelector(".whole").click()`)
		p.Until(`document.querySelector("dialog pre")?.textContent.length > 500_000`)
	})
}
