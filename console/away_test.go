package console_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/hpcclab/oaas-go/console/browser"
	"github.com/hpcclab/oaas-go/gateway"
	"github.com/hpcclab/oaas-go/pm"
)

// tail has the pages follow a stream. sent has a list of texts for each connection, which null breaks, or a text for a request that
// is refused. It returns the requests and what has arrived by the end of work.
const tail = `async (sent, work) => {
	const { follow } = await import("./api.js"), real = window.fetch, asked = [], got = [], stop = new AbortController();
	window.fetch = (url, init) => {
		if (!url.includes("/a-test")) return real(url, init);
		asked.push(new URL(url).search);
		const texts = sent[asked.length - 1];
		if (!texts) return new Promise(() => {});
		if (typeof texts === "string") return Promise.resolve(new Response(texts, { status: 400 }));
		let at = 0;
		return Promise.resolve(new Response(new ReadableStream({
			start: (c) => init.signal.addEventListener("abort", () => c.error(init.signal.reason)),
			pull: (c) => {
				if (at === texts.length) return new Promise(() => {});
				if (texts[at] === null) c.error(new TypeError("network error"));
				else c.enqueue(new TextEncoder().encode(texts[at++]));
			},
		})));
	};
	void follow("/a-test", { signal: stop.signal, items: (list) => got.push(...list), again: () => { got.length = 0; } });
	await work(asked, got);
	stop.abort();
	window.fetch = real;
	return asked.join() + " " + JSON.stringify(got);
}`

// TestAway breaks connections, and takes parts of the platform away.
func TestAway(t *testing.T) {
	address := start(t, 0)
	furnish(t, address)
	p := browser.Open(t, address)
	p.Sees("Running")
	follow := func(args, want string) {
		p.T.Helper()
		if got := browser.Get[string](p, "("+tail+")("+args+")"); got != want {
			p.T.Errorf("got %s, want %s", got, want)
		}
	}
	const two = `async (_, got) => { for (let i = 0; i < 250 && got.length < 2; i++) await new Promise((done) => setTimeout(done, 20)); }`

	p.Step("a change of which half has come", func() {
		follow(`[['id: 1\n\n', 'id: 2\ndata: {"n":2}\n\nid: 3\n', null], ['id: 3\ndata: {"n":3}\n\n']], `+two, `,?from=2 [{"n":2},{"n":3}]`)
		follow(`[['id: 1\n\nid: 2\ndata: {"n":2}\n', null], ['id: 2\ndata: {"n":2}\n\nid: 3\ndata: {"n":3}\n\n']], `+two, `,?from=1 [{"n":2},{"n":3}]`)
	})
	p.Step("a position that there is no longer", func() { // such as after a deployment with fewer partitions
		follow(`[['id: 3:a.1\n\n', null], '{"error":{"code":"INVALID_ARGUMENT","message":"position"}}', ['id: 0:a.1\ndata: {"n":1}\n\nid: 0:a.2\ndata: {"n":2}\n\n']], `+two,
			`,?from=3%3Aa.1, [{"n":1},{"n":2}]`)
	})
	p.Step("a connection that breaks without a sign", func() {
		follow(`[['id: 1\n\n'], ['id: 2\ndata: {"n":2}\n\nid: 3\ndata: {"n":3}\n\n']], async (asked, got) => {
			const later = window.setTimeout;
			window.setTimeout = (work, ms) => later(work, ms > 60_000 && asked.length < 2 ? 100 : ms); // a minute is over soon
			for (let i = 0; i < 250 && got.length < 2; i++) await new Promise((done) => later(done, 20));
			window.setTimeout = later;
		}`, `,?from=1 [{"n":2},{"n":3}]`)
	})
	p.Step("a log whose empty lines stop without a sign", func() {
		follow(`[['\n{"n":1}\n'], ['\n{"n":1}\n{"n":2}\n']], async (asked, got) => {
			const later = window.setTimeout;
			window.setTimeout = (work, ms) => later(work, ms > 60_000 && asked.length < 2 ? 100 : ms);
			for (let i = 0; i < 250 && got.length < 2; i++) await new Promise((done) => later(done, 20));
			window.setTimeout = later;
		}`, `, [{"n":1},{"n":2}]`)
	})
	p.Step("a hidden log", func() {
		follow(`[['{"n":1}\n'], ['{"n":1}\n']], async () => {
			const frame = window.requestAnimationFrame, frames = [], wait = () => new Promise((done) => setTimeout(done, 100));
			window.requestAnimationFrame = (f) => frames.push(f); // there are none while a page is hidden
			for (const hidden of [true, false]) {
				await wait();
				Object.defineProperty(document, "hidden", { configurable: true, get: () => hidden });
				document.dispatchEvent(new Event("visibilitychange"));
			}
			await wait();
			frames.forEach((f) => f());
			delete document.hidden;
			window.requestAnimationFrame = frame;
		}`, `, [{"n":1}]`)
	})
	p.Step("what has happened before", func() {
		front := newFront(p.T, address, nil, "")
		p.Do(chromedp.Navigate(front.URL + "/ui/#/activity"))
		const list = `document.querySelector("[aria-label='What happens on the platform']")`
		p.Until(list + `?.innerText.includes("heat")`)
		front.cut(true)
		p.Sees("The platform does not answer.")
		browser.Get[any](p, `new Promise((done) => setTimeout(done, 2500))`)
		if !browser.Get[bool](p, list+`.checkVisibility() && `+list+`.innerText.includes("heat")`) {
			p.T.Error("it can no longer be read")
		}
		front.cut(false)
		p.Until(`!document.querySelector("#lost").textContent`)
	})
	p.Step("a tail that is refused", func() {
		front := newFront(p.T, address, nil, "")
		front.routes.HandleFunc("GET /api/v1/activity", func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"error": "this needs the role developer"}`, http.StatusForbidden)
		})
		p.Do(chromedp.Navigate(front.URL + "/ui/#/activity"))
		p.Until(`document.querySelector("[aria-label=Live]")?.innerText.includes("this needs the role developer")`)
	})
	p.Step("older changes that cannot be read", func() {
		for i := range 250 {
			send(p.T, http.MethodPut, address+"/api/class/house.room/_/objects/busy/entries/count", strings.NewReader(fmt.Sprint(i)))
		}
		front := newFront(p.T, address, nil, "")
		var asked atomic.Int64
		front.routes.HandleFunc("GET /api/class/house.room/_/objects/busy/history", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("cursor") != "" {
				asked.Add(1)
				http.Error(w, "the disk is broken", http.StatusInternalServerError)
				return
			}
			front.forward.ServeHTTP(w, r)
		})
		p.Do(chromedp.Navigate(front.URL + "/ui/#/classes/house.room/busy"))
		const journal = `document.querySelector("[aria-label='Changes of busy']")`
		p.Until(journal + `?.querySelector("tbody:not([aria-hidden]) tr")`)
		browser.Get[any](p, journal+`.scrollTop = 1e6`)
		p.Sees("the disk is broken")
		time.Sleep(time.Second)
		if n := asked.Load(); n > 3 {
			p.T.Errorf("they are read %d times", n)
		}
	})
	p.Step("an object that is deleted while it is read", func() {
		front := newFront(p.T, address, nil, "")
		var asked atomic.Int64
		front.routes.HandleFunc("GET /api/class/house.room/_/objects/busy/entries", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Query().Get("limit") != "1000":
				front.forward.ServeHTTP(w, r)
			case r.URL.Query().Get("cursor") == "":
				_, _ = fmt.Fprint(w, `{"entries": [], "version": 1, "next_cursor": "more"}`)
			default:
				asked.Add(1)
				w.WriteHeader(http.StatusNotFound)
				_, _ = fmt.Fprint(w, `{"error": {"code": "NO_OBJECT", "message": "there is no object busy"}}`)
			}
		})
		p.Do(chromedp.Navigate(front.URL + "/ui/#/classes/house.room/busy"))
		p.Click("button", "Bring back version 249")
		browser.Get[any](p, `new Promise((done) => setTimeout(done, 500))`)
		if n := asked.Load(); n > 2 {
			p.T.Errorf("it is read %d times", n)
		}
		p.Do(chromedp.Navigate(address))
		p.Sees("Running")
	})
	p.Step("a Package Manager without its gateway", func() {
		manager := newFront(p.T, address, pm.Operations, "")
		var away atomic.Bool
		manager.routes.HandleFunc("/api/gateway/api/", func(w http.ResponseWriter, r *http.Request) {
			if away.Load() {
				http.Error(w, `{"error": "Gateway request failed: connection refused"}`, http.StatusBadGateway)
				return
			}
			manager.forward.ServeHTTP(w, r)
		})
		p.Do(chromedp.Navigate(manager.URL + "/ui/#/packages"))
		p.Sees("house")
		away.Store(true)
		p.Visit("#/", "Start")
		p.Sees("Gateway request failed: connection refused")
		p.Sees("Environments") // what the Package Manager knows itself
		away.Store(false)
		p.Until(`!document.body.innerText.includes("connection refused")`)
	})
	p.Step("a Package Manager of a protected platform", func() {
		manager := newFront(p.T, address, pm.Operations, "")
		manager.routes.Handle("/api/can-i", http.NotFoundHandler()) // which the gateway has
		manager.routes.HandleFunc("/api/v1/access/me", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprint(w, `{"protected": true, "subject": "ann", "roles": [{"role": "operator"}]}`)
		})
		p.Do(chromedp.Navigate(manager.URL + "/ui/#/classes/house.room/hall"))
		p.Sees("Delete…")
	})
	p.Step("a protected gateway without a Package Manager", func() {
		front := newFront(p.T, address, gateway.Operations, "")
		front.routes.HandleFunc("/api/", func(w http.ResponseWriter, r *http.Request) {
			if cookie, err := r.Cookie("oaas_token"); err != nil || cookie.Value != "secret" {
				w.WriteHeader(http.StatusUnauthorized)
				_, _ = fmt.Fprint(w, `{"error": {"code": "UNAUTHENTICATED", "message": "this platform is protected"}}`)
				return
			}
			front.forward.ServeHTTP(w, r)
		})
		front.routes.HandleFunc("/api/can-i", func(w http.ResponseWriter, r *http.Request) {
			_, _ = fmt.Fprintf(w, `{"allowed": %t}`, r.URL.Query().Get("do") == "call")
		})
		p.Do(chromedp.Navigate(front.URL + "/ui/#/classes/house.room/hall"))
		p.Fill("Token", "secret")
		p.Click("button", "Go on")
		p.Sees("Call heat")
		p.Sees("Log out")
		if browser.Get[bool](p, `document.body.innerText.includes("Delete…") || document.body.innerText.includes("Set another entry")`) {
			p.T.Error("a change is offered that the user may not make")
		}
	})
}
