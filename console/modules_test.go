package console_test

import (
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hpcclab/oaas-go/console/browser"
	"github.com/hpcclab/oaas-go/pm"
)

// TestComingBack opens pages while their scripts or routes cannot be loaded. Browsers do not ask
// for such a script again until the whole document is loaded anew.
func TestComingBack(t *testing.T) {
	address := start(t, 0)
	furnish(t, address)
	p := browser.Open(t, "about:blank")
	shows := func(title string) {
		p.T.Helper()
		p.Until(`document.querySelector("h1")?.textContent === ` + browser.Quote(title))
	}
	p.Step("a first visit of a page while the platform is away", func() {
		front := newFront(p.T, address, nil, "")
		p.Do(chromedp.Navigate(front.URL + "/ui/#/classes"))
		p.Sees("house.room")
		front.cut(true)
		p.Click("nav a", "Packages")
		shows("This page cannot be shown")
		p.Sees("The platform does not answer.")
		front.cut(false)
		shows("Packages")
	})
	p.Step("a script of several pages that fails once", func() {
		front := newFront(p.T, address, nil, "")
		away := front.refuse("/ui/pages/package.js")
		p.Do(chromedp.Navigate(front.URL + "/ui/#/packages/house"))
		shows("This page cannot be shown")
		away.Store(false)
		p.Click("nav a", "Packages")
		shows("Packages")
	})
	p.Step("a script that always fails", func() {
		front := newFront(p.T, address, nil, "")
		front.refuse("/ui/pages/topology.js")
		p.Do(chromedp.Navigate(front.URL + "/ui/#/classes"))
		p.Click("nav a", "Topology")
		shows("This page cannot be shown")
		browser.Get[bool](p, "window.stays = true")
		p.Loaded()
		p.Visit("#/classes", "Classes")
		if !browser.Get[bool](p, "window.stays === true") {
			p.T.Error("the document is loaded again and again")
		}
	})
	p.Step("a platform that goes away while the console starts", func() {
		front := newFront(p.T, address, nil, "")
		var back atomic.Bool
		front.routes.HandleFunc("/openapi.json", func(w http.ResponseWriter, r *http.Request) {
			if !back.Load() {
				front.down.Store(true)
				panic(http.ErrAbortHandler)
			}
			front.forward.ServeHTTP(w, r)
		})
		p.Do(chromedp.Navigate(front.URL + "/ui/#/classes"))
		shows("The console cannot start")
		p.Sees("The page goes on as soon as it does.")
		back.Store(true)
		front.cut(false)
		shows("Classes")
	})
	p.Step("a gateway that is away while the console starts", func() {
		front := newFront(p.T, address, pm.Operations, "")
		away := front.refuse("GET /api/gateway/openapi.json")
		p.Do(chromedp.Navigate(front.URL + "/ui/"))
		p.Sees("The gateway does not answer")
		away.Store(false)
		p.Sees("Calls and events")
		p.Until(`document.querySelector("[aria-label=Live]") && !document.body.innerText.includes("The gateway does not answer")`)
	})
}

// refuse answers the requests of a route as a proxy does whose server is away, until the returned
// value is false.
func (f *front) refuse(route string) *atomic.Bool {
	away := &atomic.Bool{}
	away.Store(true)
	f.routes.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
		if away.Load() {
			http.Error(w, `{"error": "Gateway request failed: connection refused"}`, http.StatusServiceUnavailable)
			return
		}
		f.forward.ServeHTTP(w, r)
	})
	return away
}
