package console_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/console/browser"
)

// TestRows looks at more objects than the console loads at once, in a class with two partitions.
func TestRows(t *testing.T) {
	address := start(t, 0)
	send(t, http.MethodPost, address+"/api/v1/packages", strings.NewReader(`{"name": "farm", "classes": [{"key": "cow"}]}`))
	send(t, http.MethodPost, address+"/api/v1/deployments", strings.NewReader(`{"key": "cow", "package_name": "farm", "class_key": "cow", "odgm": {"partition_count": 2}}`))
	const objects = "/api/class/farm.cow/_/objects"
	for i := range 2000 {
		send(t, http.MethodPut, fmt.Sprintf("%s%s/c%04d/entries/milk", address, objects, i), strings.NewReader("1"))
	}
	ids := func() (all []string) {
		t.Helper()
		for cursor, begun := "", false; cursor != "" || !begun; begun = true {
			r, err := http.Get(address + objects + "?limit=1000&cursor=" + cursor)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(r.Body)
			_ = r.Body.Close()
			var page struct {
				Objects []struct {
					ID string `json:"object_id"`
				}
				Next string `json:"next_cursor"`
			}
			if err != nil || json.Unmarshal(body, &page) != nil {
				t.Fatalf("%v: %s", err, body)
			}
			for _, o := range page.Objects {
				all = append(all, o.ID)
			}
			cursor = page.Next
		}
		return all
	}
	p := browser.Open(t, address)
	p.Sees("Running")
	const list = `document.querySelector(".long")`
	// The ids in the page by their rows, and the first row that can be seen.
	const rows = `[...document.querySelectorAll(".long tbody:not([aria-hidden]) tr")].map((r) => [r.ariaRowIndex - 2, r.cells[0].textContent])`
	shows := func(all []string, row int) {
		p.T.Helper()
		all = all[max(0, row-5):min(len(all), row+12)]
		p.Until(fmt.Sprintf(`((all, rows) => all.every((id, i) => rows.some(([row, shown]) => row === i + %d && shown === id)))(%s, %s)`, max(0, row-5), quoted(all), rows))
	}

	p.Step("a place that is no row", func() {
		for _, row := range []string{"-500", "1.5", "x"} {
			p.Visit("#/classes/farm.cow?row="+row, "farm.cow")
			shows(ids(), 0)
			p.Visit("#/", "Start")
		}
	})
	p.Step("a filter that is typed into the address", func() {
		p.Visit("#/classes/farm.cow?where=milk > 0 ? id == 'c0007' : false", "farm.cow")
		shows([]string{"c0007"}, 0)
		p.Visit("#/", "Start")
	})
	p.Step("a place in the address", func() {
		all := ids()
		browser.Get[bool](p, `(window.first = false, new MutationObserver(() => { first ||= document.body.innerText.includes(`+browser.Quote(all[0])+`); })
			.observe(document.body, { childList: true, subtree: true }), true)`)
		p.Visit("#/classes/farm.cow?row=1500", "farm.cow")
		shows(all, 1500)
		p.Sees("2,000 objects")
		if browser.Get[bool](p, "first") {
			p.T.Error("the list shows its first rows on the way to others")
		}
	})
	p.Step("rows that go before the visible ones, and come", func() {
		all := ids()
		for _, id := range all[:700] {
			send(t, http.MethodDelete, address+objects+"/"+id, nil)
		}
		p.Sees("1,300 objects")
		p.Until("location.hash.includes('row=800')") // the same object
		shows(all[700:], 800)
		for row := 780; row > 300; row -= 20 {
			browser.Get[float64](p, fmt.Sprintf("%s.scrollTop = %d", list, row*32))
			shows(all[700:], row)
		}
		for _, id := range all[:300] {
			send(t, http.MethodPut, address+objects+"/"+id+"/entries/milk", strings.NewReader("1"))
		}
		p.Sees("1,600 objects")
		p.Until("location.hash.includes('row=620')")
		shows(ids(), 620)
		browser.Get[float64](p, list+".scrollTop = 0")
		shows(ids(), 0)
		browser.Get[float64](p, list+".scrollTop = 1e9")
		shows(ids(), 1595)
	})
	p.Step("a window that becomes small", func() {
		browser.Get[float64](p, list+".scrollTop = 500 * 32")
		p.Until("location.hash.includes('row=500')")
		p.Size(360, 740, "light")
		p.Until(list + ".scrollTop === 500 * 40")
		shows(ids(), 505)
		p.Size(1280, 800, "light")
		p.Until(list + ".scrollTop === 500 * 32")
		shows(ids(), 505)
	})
	p.Step("a request that fails while the changes go on", func() {
		browser.Get[bool](p, `(window.real = fetch, window.fetch = (url, o) => url.includes("/objects?") ? Promise.reject(new TypeError("no network")) : real(url, o), true)`)
		browser.Get[float64](p, list+".scrollTop = 1000 * 32")
		p.Sees("does not answer")
		browser.Get[bool](p, `(window.fetch = real, true)`)
		shows(ids(), 1005)
	})
	p.Step("the order of two partitions", func() {
		p.Until(`!document.querySelector("[aria-sort=ascending]")`)
		p.Click("th button", "Object")
		p.Until(`document.querySelector("[aria-sort=ascending]").textContent === "Object"`)
		shows(slices.Sorted(slices.Values(ids())), 0)
	})
	p.Step("the number of the objects that have a place in the order", func() {
		send(t, http.MethodPut, address+objects+"/calf/entries/age", strings.NewReader("1"))
		p.Click("th button", "milk")
		p.Sees("more than 200 objects with milk")
		p.Click("button", "Count")
		p.Sees("1,600 objects with milk at ")
	})
	p.Step("a search that is stopped before anything is found", func() {
		browser.Get[bool](p, `(window.fetch = (url, o) => url.includes("where=")
			? new Promise((_, no) => o.signal.addEventListener("abort", () => no(o.signal.reason))) : real(url, o), true)`)
		p.Fill("Filter", "milk > 7")
		p.Click("button", "Stop")
		p.Sees("Nothing was found before the search was stopped.")
		if text := browser.Get[string](p, `document.querySelector(".state").innerText`); strings.Contains(text, "0 objects") || strings.Contains(text, "live") {
			p.T.Errorf("the list says %q", text)
		}
		browser.Get[bool](p, `(window.fetch = real, true)`)
		p.Click("button", "Search again")
		p.Sees("No object matches.")
	})
}

func quoted(texts []string) string {
	list, _ := json.Marshal(texts) // texts always encode
	return string(list)
}
