package console_test

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/hpcclab/oaas-go/console/browser"
)

// TestPages scrolls through a list of which others add and delete rows between two requests.
func TestPages(t *testing.T) {
	p := browser.Open(t, start(t, 0))
	p.Sees("Nothing is deployed yet")
	browser.Get[bool](p, `import("./rows.js").then(({ pages }) => {
		const size = 10, from = (cursor) => cursor ? (ids.findIndex((id) => id >= cursor) + ids.length + 1) % (ids.length + 1) : 0;
		const load = async (cursor) => ({ rows: ids.slice(from(cursor), from(cursor) + size), next: ids[from(cursor) + size] });
		const { now } = performance, real = setTimeout; // the rests of the list are short
		performance.now = () => 50 * now.call(performance);
		window.setTimeout = (work, ms) => real(work, ms / 50);
		window.begin = (n) => {
			window.ids = Array.from({ length: n }, (_, i) => "m" + String(i).padStart(4, "0"));
			window.list = pages(size, load, () => {}, { total: async () => ids.length, at: async (row) => ids[row] });
		};
		// Looks at the rows from one on.
		window.look = (row) => {
			const first = Math.max(0, Math.min(row, list.count() - 5)), last = Math.min(list.count(), first + 5);
			list.seen(first, last);
			const rows = Array.from({ length: last - first }, (_, i) => list.item(first + i));
			return list.count() === ids.length && rows.every((id, i) => id === ids[first + i]);
		};
		return true;
	})`)
	for _, n := range []string{"0", "1", "9", "10", "11", "20", "1000"} {
		p.Step(n+" rows", func() {
			browser.Get[any](p, `void begin(`+n+`)`)
			p.Until(`look(0) && list.measured() && !list.more()`)
			p.Until(`look(1e9)`)
		})
	}
	change := func(name, row, change string) {
		p.Step(name, func() {
			browser.Get[any](p, `void begin(1000)`)
			p.Until(`look(0) && list.measured()`)
			p.Until(`look(` + row + `)`)
			browser.Get[any](p, `void (`+change+`, list.renew())`)
			p.Until(`look(` + row + `)`)
		})
	}
	change("a row before those at the end", "1e9", `ids.unshift("a")`)
	change("a row less before those at the end", "1e9", `ids.shift()`)
	change("a page less before those at the end", "1e9", `ids.splice(100, 10)`)
	change("half of the rows less", "1e9", `ids.splice(0, 500)`)
	change("nothing is left", "1e9", `ids.length = 0`)
	change("many rows more", "1e9", `ids.unshift(...Array.from({ length: 500 }, (_, i) => "a" + (1000 + i)))`)
	p.Step("rows that are read while others before them go", func() {
		browser.Get[any](p, `void begin(1000)`)
		p.Until(`look(0) && list.measured()`)
		p.Until(`look(500)`)
		browser.Get[any](p, `void (ids.splice(0, 10), list.renew())`)
		p.Until(`list.count() === 990 && list.item(500) === "m0500"`)
		p.Until(`look(1e9)`)
	})
	p.Step("the last of several changes", func() {
		browser.Get[any](p, `void begin(1000)`)
		p.Until(`look(0) && list.measured()`)
		browser.Get[any](p, `(ids.push("x"), list.refresh(), new Promise((done) => setTimeout(done, 50)))`)
		browser.Get[any](p, `void (ids.push("y"), list.refresh())`)
		p.Until(`look(0)`)
	})
}

// TestBusyObjects looks at objects that change while the platform takes long, and at very many.
func TestBusyObjects(t *testing.T) {
	address := start(t, 0)
	furnish(t, address)
	p := browser.Open(t, address)
	write := func(method, path, body string) {
		p.T.Helper()
		send(p.T, method, address+"/api/class/house.room/_/objects/"+path, strings.NewReader(body))
	}
	write(http.MethodPut, "desk/entries/b", "one")
	p.Step("a search that has to wait", func() {
		busy := newFront(p.T, address, nil, "")
		var refused atomic.Int64
		busy.routes.HandleFunc("GET /api/class/house.room/_/objects", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("where") != "temperature == 1" {
				busy.forward.ServeHTTP(w, r)
				return
			}
			refused.Add(1)
			http.Error(w, `{"error": {"code": "UNAVAILABLE", "message": "the index is being built"}}`, http.StatusServiceUnavailable)
		})
		p.Do(chromedp.Navigate(busy.URL))
		p.Sees("Running")
		browser.Get[any](p, `void (() => {
			const { setTimeout: set, clearTimeout: clear } = window;
			window.tries = new Set();
			window.setTimeout = (work, ms) => { const id = set(work, ms); if (work.name === "refresh") tries.add(id); return id; };
			window.clearTimeout = (id) => { tries.delete(id); clear(id); };
		})()`)
		p.Visit("#/classes/house.room?where=temperature+%3D%3D+1", "house.room")
		for i := range int64(3) {
			write(http.MethodPut, "desk/entries/b", fmt.Sprint(i))
			for deadline := time.Now().Add(p.Patience); refused.Load() < i+2; time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					p.T.Fatal("a change does not have the page try again")
				}
			}
		}
		p.Loaded()
		if n := browser.Get[int](p, "tries.size"); n != 1 {
			p.T.Errorf("the page will try again %d times", n)
		}
	})
	p.Step("averages that take long", func() {
		slow := newFront(p.T, address, nil, "")
		begun, ended := make(chan time.Time, 9), make(chan struct{})
		slow.routes.HandleFunc("GET /api/class/house.room/_/objects", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("avg") {
				begun <- time.Now()
				<-ended
			}
			slow.forward.ServeHTTP(w, r)
		})
		p.Do(chromedp.Navigate(slow.URL + "/ui/#/classes/house.room"))
		p.Sees("desk")
		p.Click("summary", "Averages and sums")
		<-begun
		write(http.MethodPut, "desk/entries/b", "while it runs")
		p.Until(`[...document.querySelectorAll(".long td")].some((v) => v.textContent === "while it runs")`)
		end := time.Now()
		close(ended)
		if pause := (<-begun).Sub(end); pause < 2*time.Second {
			p.T.Errorf("the platform has a rest of %s", pause)
		}
	})
	p.Step("some objects among many", func() {
		some := newFront(p.T, address, nil, "")
		var counts atomic.Int64
		some.routes.HandleFunc("GET /api/class/house.room/_/objects", func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case query.Has("skip"): // as for users who may read some of them
				http.Error(w, `{"error": {"code": "INVALID_ARGUMENT", "message": "cannot skip any"}}`, http.StatusBadRequest)
			case query.Has("count"):
				counts.Add(1)
				some.forward.ServeHTTP(w, r)
			default:
				_, _ = fmt.Fprintf(w, `{"objects": [%s{"object_id": "z", "version": 1, "entry_count": 0, "entries": []}], "next_cursor": "b"}`,
					strings.Repeat(`{"object_id": "a", "version": 1, "entry_count": 0, "entries": []},`, 199))
			}
		})
		p.Do(chromedp.Navigate(some.URL + "/ui/#/classes/house.room"))
		p.Sees("more than 200 objects")
		p.Loaded()
		if n := counts.Load(); n > 0 {
			p.T.Errorf("all objects are looked at %d times for a number that is not shown", n)
		}
	})
	p.Step("an object with very many entries", func() {
		large := newFront(p.T, address, nil, "")
		large.routes.HandleFunc("GET /api/class/house.room/_/objects/desk/entries", func(w http.ResponseWriter, r *http.Request) {
			from, _ := strconv.Atoi(r.URL.Query().Get("cursor"))
			rows := make([]string, 200)
			for i := range rows {
				rows[i] = fmt.Sprintf(`{"key": "e%06d", "data": "YQ==", "type": 0, "version": 1, "size": 1}`, from+i)
			}
			_, _ = fmt.Fprintf(w, `{"version": 1, "entries": [%s], "next_cursor": "%d"}`, strings.Join(rows, ","), from+200)
		})
		p.Do(chromedp.Navigate(large.URL))
		p.Sees("Running")
		browser.Get[any](p, `void (() => {
			window.maps = [];
			window.Map = class extends Map { constructor(...args) { super(...args); maps.push(this); } };
		})()`)
		p.Visit("#/classes/house.room/desk", "desk")
		const list = `document.querySelector("[aria-label='Entries of desk']")`
		p.Until("(" + list + ".scrollTop = 1e9, " + list + ".innerText.includes('e008000'))")
		if most := browser.Get[int](p, "Math.max(...maps.map((m) => m.size))"); most > 6000 {
			p.T.Errorf("the page remembers %d entries", most)
		}
	})
	p.Step("objects with keys of their own", func() {
		own := newFront(p.T, address, nil, "")
		own.routes.HandleFunc("GET /api/class/house.room/_/objects", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("count") || r.URL.Query().Has("skip") {
				own.forward.ServeHTTP(w, r)
				return
			}
			from, _ := strconv.Atoi(r.URL.Query().Get("cursor"))
			rows := make([]string, 200)
			for i := range rows {
				entries := make([]string, 20)
				for j := range entries {
					entries[j] = fmt.Sprintf(`{"key": "item:%d", "data": "MQ==", "type": 0, "version": 1, "size": 1}`, 20*(from+i)+j)
				}
				rows[i] = fmt.Sprintf(`{"object_id": "list%06d", "version": 1, "entry_count": 20, "entries": [%s]}`, from+i, strings.Join(entries, ","))
			}
			_, _ = fmt.Fprintf(w, `{"objects": [%s], "next_cursor": "%d"}`, strings.Join(rows, ","), from+200)
		})
		p.Do(chromedp.Navigate(own.URL))
		p.Sees("Running")
		browser.Get[any](p, `void (() => {
			window.maps = [];
			window.Map = class extends Map { constructor(...args) { super(...args); maps.push(this); } };
		})()`)
		p.Visit("#/classes/house.room?where=true", "house.room")
		const list = `document.querySelector(".long")`
		p.Until("(" + list + ".scrollTop = 1e9, " + list + ".innerText.includes('list001000'))")
		if most := browser.Get[int](p, "Math.max(...maps.map((m) => m.size))"); most > 5000 {
			p.T.Errorf("of a thousand objects, the page remembers %d things", most)
		}
		if rows := browser.Get[string](p, list+`.querySelector("table").getAttribute("aria-rowcount")`); rows != "-1" {
			p.T.Errorf("the table says that it has %s rows, and has more", rows)
		}
	})
}
