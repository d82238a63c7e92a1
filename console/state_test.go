package console_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/console/browser"
	"github.com/hpcclab/oaas-go/gateway"
	"github.com/hpcclab/oaas-go/pm"
)

// house has a class with all that the platform knows of the state of objects.
const house = `{"name": "house", "classes": [{"key": "room", "history": {"keep": "720h"},
	"state_spec": {"ttl": "48h", "key_specs": [{"name": "temperature", "key_type": "number", "index": true}, {"name": "visitor:*", "key_type": "text", "ttl": "1h"}]},
	"schedules": [{"name": "night", "cron": "0 2 * * *", "zone": "Europe/Berlin", "object": "hall", "method": "heat"}],
	"function_bindings": [{"name": "heat", "function_key": "f"}, {"name": "page", "function_key": "f", "stateless": true}]},
	{"key": "sensor", "devices": {"offline_after": "1h"}, "function_bindings": [{"name": "reboot", "device": true}]}],
	"functions": [{"key": "f", "url": %q}]}`

// heater is the function of the house: a method that sets the temperature, and a web page.
func heater(w http.ResponseWriter, r *http.Request) {
	form, ok := function.CallForm(r.Header.Get("Content-Type"))
	if !ok {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_, _ = io.WriteString(w, page)
		return
	}
	w.Header().Set("Content-Type", form.ReplyType())
	set := function.Entry{Key: "temperature", Value: function.Value{Data: []byte("25")}}
	_, _ = w.Write(function.EncodeReply(form, &function.Reply{Set: []function.Entry{set}}))
}

// page tries what only the console may do, and what every page may.
const page = `<!doctype html><title>page</title><p></p><script type="module">
	const answers = (path, o) => fetch(path, o).then((r) => r.ok, () => false);
	let kept = true;
	try { localStorage.setItem("a", "b"); } catch { kept = false; }
	document.querySelector("p").textContent = [await answers("/api/v1/status"), await answers("/api/v1/packages", { method: "POST", body: "{}" }),
		kept, await answers("/api/class"), await answers("/api/class/house.room/_/objects/hall/invokes/heat", { method: "POST" })].join();
</script>`

// TestState finds objects, and looks at what they were and will be.
func TestState(t *testing.T) {
	address := start(t, 0)
	functions := httptest.NewServer(http.HandlerFunc(heater))
	t.Cleanup(functions.Close)
	send(t, http.MethodPost, address+"/api/v1/packages", strings.NewReader(fmt.Sprintf(house, functions.URL)))
	send(t, http.MethodPost, address+"/api/v1/deployments", strings.NewReader(`{"key": "room", "package_name": "house", "class_key": "room"}`))
	put := func(path, body string) {
		t.Helper()
		send(t, http.MethodPut, address+"/api/class/house.room/_/objects/"+path, strings.NewReader(body))
	}
	for room, temperature := range map[string]string{"hall": "19.5", "kitchen": "31", "attic": "33.5"} {
		put(room+"/entries/temperature", temperature)
	}
	put("cellar/entries/note", "no sensor")
	p := browser.Open(t, address)
	// rows waits until these objects are in the table, in this order.
	rows := func(ids ...string) {
		p.T.Helper()
		p.Until(`[...document.querySelectorAll(".long tbody:not([aria-hidden]) tr")].map((r) => r.cells[0].textContent).join() === ` + browser.Quote(strings.Join(ids, ",")))
	}

	p.Step("filter", func() {
		p.Visit("#/classes/house.room", "house.room")
		rows("attic", "cellar", "hall", "kitchen")
		p.Until(`[...document.querySelectorAll(".long th")].map((c) => c.textContent).join() === "Object,Version,temperature,note"`) // indexes first
		p.Click("summary", "Averages and sums")
		numbers := func(lines string) {
			p.T.Helper()
			p.Until(`[...document.querySelectorAll("[aria-label=Numbers] tr")].map((r) => [...r.cells].map((c) => c.textContent).join(" ")).join("\n") === ` + browser.Quote(lines))
		}
		numbers("Objects Average Smallest Largest Sum\n4 28 19.5 33.5 84")
		p.Select("For each", "note")
		numbers("note Objects Average Smallest Largest Sum\nno sensor 1 – – – –")
		p.Sees("oaas object list house.room --group note --count --avg temperature --min temperature --max temperature --sum temperature")
		p.Accessible()
		put("attic/entries/note", "no sensor") // they follow the changes
		numbers("note Objects Average Smallest Largest Sum\nno sensor 2 33.5 33.5 33.5 33.5")
		p.Click("[aria-label=Numbers] a", "no sensor")
		rows("attic", "cellar")
		p.Until(`document.querySelector("[type=search]").value === 'note == "no sensor"'`)
		send(p.T, http.MethodDelete, address+"/api/class/house.room/_/objects/attic/entries/note", nil)
		p.Fill("Filter", "temprature > 30")
		p.Sees("No object matches. The objects have the entries temperature, note.")
		p.Fill("Filter", "temperature > 30")
		rows("attic", "kitchen")
		p.Sees("oaas object list house.room --where 'temperature > 30'")
		p.Click("th button", "temperature")
		rows("kitchen", "attic")
		p.Click("th button", "temperature")
		rows("attic", "kitchen")
		p.Until(`document.activeElement.closest("th")?.ariaSort === "descending"`)
		p.Sees("--sort -temperature")
		put("hall/entries/temperature", "32") // enters
		rows("attic", "hall", "kitchen")
		put("attic/entries/temperature", "12") // leaves
		rows("hall", "kitchen")
		there := browser.Get[string](p, "location.href")
		if !strings.Contains(there, "where="+url.QueryEscape("temperature > 30")+"&sort=-temperature") {
			p.T.Errorf("the address is %s", there)
		}
		p.Visit("#/classes", "Classes")
		p.Visit(there[strings.Index(there, "#"):], "house.room")
		rows("hall", "kitchen")

		p.Fill("Filter", `temperature > "warm"`)
		p.Until(`document.querySelector(".problem mark")?.textContent === ">"`)
		p.Sees("between a number and a text")
		p.Until(`![...document.querySelectorAll(".badge")].some((b) => b.textContent === "live" && b.checkVisibility())`)
		p.Accessible()
		p.Fill("Filter", "temperature > 30 &&")
		p.Until(`document.querySelector(".problem mark")?.textContent === " "`)
		p.Click("th button", "temperature") // back to the order of the ids
		p.Fill("Filter", "cel")
		p.Click("button", "Find ids that begin with cel")
		rows("cellar")
		p.Visit("#/classes/house.room?prefix=ki", "house.room")
		rows("kitchen")
	})
	p.Step("a phone", func() {
		p.Size(360, 740, "light")
		defer p.Size(1280, 800, "light")
		put("kitchen/entries/area", "12")
		p.Visit("#/classes/house.room?where=note+%3D%3D+null&sort=-area", "house.room")
		rows("kitchen")
		p.Until(`[...document.querySelectorAll(".long th")].map((c) => c.textContent).join() === "Object,area,temperature,Version"`)
		p.Click("td a", "kitchen")
		p.Click(".value", "31")
		p.Until("document.activeElement.matches('.editor textarea')")
		browser.Get[bool](p, `(() => { document.activeElement.select(); return document.execCommand("insertText", false, "22,5"); })()`)
		p.Click("button", "Save")
		p.Sees("Write 22.5")
		const all = `(() => { const e = document.querySelector(".editor"), a = e.getBoundingClientRect(), b = e.closest(".long").getBoundingClientRect();
			return a.left >= b.left && a.right <= b.right && a.bottom <= b.bottom; })()`
		if !browser.Get[bool](p, all) {
			p.T.Error("a part of the editor is cut off")
		}
		send(p.T, http.MethodDelete, address+"/api/class/house.room/_/objects/kitchen/entries/area", nil)
	})
	p.Step("class", func() {
		p.Visit("#/classes/house.room", "house.room")
		p.Sees("0 2 * * * Europe/Berlin")
		p.Until(`[...document.querySelectorAll("[aria-label=Entries] tbody tr")].map((r) => r.innerText.replaceAll("\t", " ")).join() ===
			"temperature number ready never,visitor:* any none 1h after a write"`)
		p.Sees("48h after a write")
		p.Accessible()
	})
	p.Step("calls of all that match", func() {
		put("warm/entries/temperature", "40")
		put("warmer/entries/temperature", "41")
		p.Visit("#/classes/house.room?where=temperature%20%3E%3D%2040", "house.room")
		rows("warm", "warmer")
		p.Click("button", "Call all that match…")
		p.Sees("Call heat of 2 objects?")
		p.Sees("oaas invoke house.room heat --where 'temperature >= 40'")
		p.Accessible()
		p.Fill("Type heat to confirm", "heat")
		p.Click("button", "Call them")
		p.Until(`document.querySelector("[aria-label='Calls of all objects that match'] tbody")?.innerText.includes("2 of 2")`)
		p.Sees("No object matches.")
		p.Accessible()
		p.Visit("#/activity", "Calls and events")
		p.Sees("heat of house.room")
		for _, id := range []string{"warm", "warmer"} {
			send(p.T, http.MethodDelete, address+"/api/class/house.room/_/objects/"+id, nil)
		}
	})
	p.Step("object", func() {
		put("hall/entries/visitor:ann", "hello")
		p.Visit("#/classes/house.room/hall", "hall")
		p.Sees("version 3, 2 entries, expires ")
		// journal has the changes of the newest versions: entry, before, after, cause and caller.
		journal := func(lines ...string) {
			p.T.Helper()
			p.Until(`[...document.querySelectorAll("[aria-label='Changes of hall'] tbody:not([aria-hidden]) tr")].slice(0, ` + fmt.Sprint(len(lines)) +
				`).map((r) => [...r.cells].slice(1, 7).map((c) => c.textContent).join("|")).join("\n") === ` + browser.Quote(strings.Join(lines, "\n")))
		}
		journal("3|visitor:ann|–|hello|written|client", "2|temperature|19.5|32|written|client", "1|temperature|–|19.5|written|client")
		p.Click("button", "Call heat")
		journal("4|temperature|32|25|method heat|client")
		p.Click("button", "Bring back version 1")
		p.Sees("2 entries will change")
		p.Sees("oaas object revert house.room hall --as-of v1")
		p.Accessible()
		p.Click("button", "Bring it back")
		p.Sees("hall is as it was in version 1")
		p.Until(`[...document.querySelectorAll(".value")].some((v) => v.textContent === "19.5") && !document.querySelector(".long").innerText.includes("visitor")`)
		p.Click("button", "Undo")
		p.Sees("version 6, 2 entries")
		p.Until(`document.querySelector("svg[aria-label^='temperature between 19.5 and 32']")`)

		// Another client has a call run later.
		browser.Get[int](p, `fetch("/api/class/house.room/_/objects/hall/invokes/heat", { method: "POST", headers: { "Oaas-Delay": "1h" } }).then((r) => r.status)`)
		p.Sees("delayed until")
		p.Sees("oaas object calls house.room hall")
		p.Accessible()
		p.Visit("#/activity", "Calls and events")
		p.Until(`document.querySelector("[aria-label='Calls in the background'] tbody")?.innerText.match(/delayed until .*\thouse.room\/hall heat/)`)
		p.Visit("#/classes/house.room/hall", "hall")
		p.Click("[aria-label='Calls in the background'] button", "Cancel…")
		p.Click("dialog button", "Cancel it")
		p.Until(`!document.body.innerText.includes("delayed until")`)

		p.Click("summary", "Set a timer")
		p.Fill("Time", "1h")
		p.Sees("oaas timer set house.room hall heat --in 1h")
		p.Fill("Name of the timer", "later")
		p.Fill("Payload of the call", `{"by": 2}`)
		p.Click("button", "Set")
		p.Until(`[...document.querySelectorAll("td")].some((c) => c.textContent === "later")`)
		p.Accessible()
		timer := func() string {
			return browser.Get[string](p, `fetch("/api/class/house.room/_/objects/hall/timers/later").then((r) => r.text())`)
		}
		set := timer()
		p.Click("button", "Cancel later")
		p.Sees("It has no timers.")
		p.Click("button", "Undo")
		p.Until(`[...document.querySelectorAll("td")].some((c) => c.textContent === "later")`)
		if again := timer(); again != set {
			p.T.Errorf("the timer was\n%s\nand is\n%s", set, again)
		}
		p.Click("button", "Cancel later")
		p.Select("When", "Every day")
		p.Fill("Time zone", "Europe/Berlin")
		p.Sees("oaas timer set house.room hall later --cron '0 9 * * *' --zone Europe/Berlin --method heat")
		p.Click("button", "Set")
		p.Sees("0 9 * * * Europe/Berlin")
		p.Click("button", "Cancel later")
		p.Sees("It has no timers.")

		send(p.T, http.MethodPut, address+"/api/class/house.room/_/objects/hall/timers/later", strings.NewReader(`{"in": "5h", "method": "heat"}`))
		p.Click("button", "Delete…")
		p.Sees("with 2 entries and 1 timer. Its journal can bring it back, but no timers.")
		p.Fill("Type hall to confirm", "hall")
		p.Click("button", "Delete it")
		p.Sees("hall is deleted")
		p.Visit("#/classes/house.room/hall", "hall")
		p.Sees("There is no object hall.")
		journal("7|temperature|25|–|deleted|client", "7|visitor:ann|hello|–|deleted|client")
		p.Click("button", "Undo")
		p.Sees("version 8, 2 entries")
		p.Until(`[...document.querySelectorAll("td")].some((c) => c.textContent === "later")`)
	})
	p.Step("too much", func() {
		p.Visit("#/classes/house.room/hall", "hall")
		p.Click("summary", "Set another entry")
		p.Fill("Key", "film")
		p.Fill("Value", "x")
		browser.Get[any](p, `void (document.activeElement.value = "x".repeat(5e6))`)
		p.Click("button", "Set")
		p.Sees("4194304 bytes")
		p.Fill("Key", "bad key")
		p.Fill("Value", "x")
		p.Click("button", "Set")
		p.Sees(`entry key "bad key" contains invalid characters`)
		if browser.Get[bool](p, `document.querySelector("#lost").textContent !== ""`) {
			p.T.Error("the page says that the platform is away")
		}
	})
	p.Step("devices", func() {
		send(p.T, http.MethodPost, address+"/api/v1/deployments", strings.NewReader(`{"key": "sensor", "package_name": "house", "class_key": "sensor"}`))
		p.Visit("#/classes/house.sensor/t1", "t1")
		p.Sees("was never connected")
		send(p.T, http.MethodPut, address+"/devices/house.sensor/t1/temperature", strings.NewReader("19")) // as the device does
		send(p.T, http.MethodPut, address+"/devices/house.sensor/t1/desired/temperature", strings.NewReader("21.5"))
		p.Fill("Payload (JSON, may be empty)", `{"hard":true}`)
		p.Click("button", "Call in the background")
		const device = `document.querySelector("[aria-label=Device]").innerText.split(/\s+/).join(" ")`
		p.Until(device + ` === 'Device online Wish Value temperature 21.5 Call Payload Actions reboot {"hard":true} Cancel…'`)
		p.Accessible()

		p.Size(390, 844, "light")
		p.Click(".value", "19")
		p.Until("document.activeElement.matches('.editor textarea')")
		const all = `(() => { const e = document.querySelector(".editor"), a = e.getBoundingClientRect(), b = e.closest(".long").getBoundingClientRect();
			return a.left >= b.left && a.right <= b.right; })()`
		if !browser.Get[bool](p, all) {
			p.T.Error("a part of the editor is cut off")
		}
		p.Size(1280, 800, "light")
		p.Visit("#/topology", "Topology")
		p.Until(`document.querySelector("[aria-label=Devices] tbody").innerText.split(/\s+/).join(" ") === "house.sensor 1 0"`)
		p.Accessible()
		p.Visit("#/classes/house.sensor/t1", "t1")
		p.Click("[aria-label=Device] button", "Cancel…")
		p.Click("dialog button", "Cancel it")
		p.Until(device + " === 'Device online Wish Value temperature 21.5'")
		send(p.T, http.MethodPut, address+"/devices/house.sensor/t1/temperature", strings.NewReader("21.5"))
		p.Until(device + " === 'Device online'")
	})
	p.Step("copies of the data", func() {
		p.Do(chromedp.Navigate(start(p.T, 3) + "/ui/#/topology"))
		p.Until(`[...document.querySelectorAll("[aria-label='Copies of the data'] td")].filter((c) => c.textContent === "leader").length === 1`)
		p.Accessible()
		p.Do(chromedp.Navigate(address))
		p.Sees("Running")
	})
	p.Step("a page of a function", func() {
		p.Do(chromedp.Navigate(address + "/api/class/house.room/_/invokes/page"))
		p.Until(`document.querySelector("p").textContent === "false,false,false,true,true"`)
		p.Do(chromedp.Navigate(address))
		p.Sees("Running")
	})
	p.Step("an index that is being built", func() {
		// It takes too short a time to be seen here, so the first answers are those of that time.
		front, to := newFront(p.T, address, gateway.Operations, ""), &url.URL{Scheme: "http", Host: strings.TrimPrefix(address, "http://")}
		var complete atomic.Bool
		front.routes.HandleFunc("/api/class/house.room/_/objects", func(w http.ResponseWriter, r *http.Request) {
			if complete.Load() {
				forward(to).ServeHTTP(w, r)
				return
			}
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, `{"error":{"code":"UNAVAILABLE","message":"the index of entry \"temperature\" is being built: it has 1200 of 50000 objects"}}`)
		})
		front.routes.HandleFunc("/api/class/house.room/indexes", func(w http.ResponseWriter, r *http.Request) {
			if complete.Load() {
				forward(to).ServeHTTP(w, r)
				return
			}
			_, _ = io.WriteString(w, `{"indexes":[{"entry":"temperature","type":"number","ready":false,"done":1200,"objects":50000,"misfits":0}]}`)
		})
		p.Do(chromedp.Navigate(front.URL + "/ui/#/classes/house.room?sort=temperature"))
		p.Sees("being built: 1,200 of 50,000 objects")
		p.Sees("it has 1200 of 50000 objects")
		complete.Store(true)
		rows("attic", "hall", "kitchen") // by itself
		p.Until(`document.querySelector("[aria-label=Entries] .badge").textContent === "ready"`)
	})
	p.Step("a slow platform", func() {
		front, to := newFront(p.T, address, gateway.Operations, ""), &url.URL{Scheme: "http", Host: strings.TrimPrefix(address, "http://")}
		p.Do(chromedp.Navigate(front.URL + "/ui/#/classes/house.room/hall"))
		p.Sees("Delete…")
		answer := make(chan struct{})
		front.routes.HandleFunc("/api/class", func(w http.ResponseWriter, r *http.Request) {
			<-answer
			forward(to).ServeHTTP(w, r)
		})
		browser.Get[string](p, `location.hash = "#/classes"`)
		p.Until(`document.querySelector("main").inert && document.querySelector("main").textContent === "Loading…"`)
		close(answer)
		p.Sees("house.room")
		p.Until(`!document.querySelector("main").inert`)
	})
	p.Step("environments", func() {
		west, err := url.Parse(newFront(p.T, start(p.T, 0), gateway.Operations, "").URL)
		if err != nil {
			p.T.Fatal(err)
		}
		manager := newFront(p.T, address, pm.Operations, "")
		manager.routes.Handle("/api/gateway/env/west/", http.StripPrefix("/api/gateway/env/west", forward(west)))
		manager.routes.HandleFunc("/api/v1/envs", func(w http.ResponseWriter, _ *http.Request) {
			const healthy = `"health": {"status": "Healthy", "crm_version": null, "last_seen": "2030-01-01T00:00:00Z", "node_count": null, "ready_nodes": null}`
			fmt.Fprintf(w, `[{"name": "local-dev", "gateway_url": %q, %s}, {"name": "west", "gateway_url": %q, %[2]s}]`, address, healthy, west)
		})
		p.Do(chromedp.Navigate(manager.URL + "/ui/#/classes"))
		p.Sees("house.room")
		choose := func(name string) {
			p.T.Helper()
			p.Select("Environment", name)
		}
		choose("west")
		p.Sees("No class is deployed.")
		p.Until(`location.search === "?env=west" && document.querySelector("#environment select")?.value === "west"`)
		p.Accessible()
		choose("default")
		p.Sees("house.room")
		p.Visit("#/packages/house", "house")
		p.Click("button", "Deploy again")
		p.Sees("Where does house.room run?")
		p.Click("label", "local-dev")
		p.Accessible()
		p.Click("dialog button", "Deploy")
		p.Sees("house.room is deployed")
		file := filepath.Join(p.T.TempDir(), "shed.yaml")
		if err := os.WriteFile(file, []byte("name: shed\nclasses: [{key: tool}]\n"), 0o644); err != nil {
			p.T.Fatal(err)
		}
		p.Visit("#/packages", "Packages")
		p.Choose(file)
		p.Sees("Where does shed run?")
		p.Click("label", "local-dev")
		p.Click("dialog button", "Deploy")
		p.Sees("shed is deployed")
		p.Do(chromedp.Navigate(address))
		p.Sees("Running")
	})
}
