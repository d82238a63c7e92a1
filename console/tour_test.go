package console_test

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hpcclab/oaas-go/console/browser"
	"github.com/hpcclab/oaas-go/gateway"
	"github.com/hpcclab/oaas-go/internal/mux"
	"github.com/hpcclab/oaas-go/internal/openapi"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/templates"
)

// TestConsole takes the tour of the README in a browser, and then looks at all pages and at what
// can go wrong. It is one test, as a browser and a platform take seconds to start.
func TestConsole(t *testing.T) {
	browser.Need(t, "node")
	project := filepath.Join(t.TempDir(), "hello")
	if _, err := templates.Write(project, "node", "hello"); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MAX_PAYLOAD_BYTES", "60000000")
	address := start(t, 0)
	p := browser.Open(t, address) // a browser gets from / to the console

	p.Step("tour", func() {
		p.Sees("export OAAS_URL=" + address)
		p.Sees("oaas func create hello -t go") // the first of three commands
		p.Tour(func() {
			p.Fill("Folder on the machine of the platform", project)
			p.Click("button", "Deploy")
			p.Sees("deployed hello.counter, hello.audit")
		})
	})

	pages := [][2]string{
		{"#/", "Start"}, {"#/classes", "Classes"}, {"#/classes/hello.counter", "hello.counter"}, {"#/classes/hello.counter/a1", "a1"},
		{"#/activity", "Calls and events"}, {"#/functions", "Functions"}, {"#/functions/hello-main", "hello-main"},
		{"#/packages", "Packages"}, {"#/packages/hello", "hello"}, {"#/topology", "Topology"},
	}
	for _, window := range []struct {
		name          string
		width, height int64
		scheme        string
	}{{"laptop", 1280, 800, "light"}, {"phone", 320, 740, "dark"}} { // or a laptop on which all is four times as large
		p.Step(window.name, func() {
			p.Size(window.width, window.height, window.scheme)
			for _, page := range pages {
				p.Visit(page[0], page[1])
				if wide := browser.Get[int](p, "document.documentElement.scrollWidth"); wide > int(window.width) {
					p.T.Errorf("%s is %d pixels wide, in a window of %d", page[0], wide, window.width)
				}
				p.Accessible()
			}
		})
	}
	p.Size(1280, 800, "light")

	put := func(path, body string) {
		p.T.Helper()
		send(p.T, http.MethodPut, address+"/api/class/hello.counter/_/objects/"+path, strings.NewReader(body))
	}
	p.Step("texts stay texts", func() {
		put("bad/entries/note", "<img src=x onerror=alert(1)>\x1b[31m red \u202egnirts")
		p.Visit("#/classes/hello.counter/bad", "bad")
		p.Sees(`<img src=x onerror=alert(1)>\u001b[31m red \u202egnirts`)
	})
	p.Step("the keyboard alone", func() {
		press := func(key string) { p.Do(chromedp.KeyEvent(key)) }
		to := func(element string) { // as many steps as it takes
			p.T.Helper()
			for range 60 {
				press("\t")
				if browser.Get[bool](p, "document.activeElement.matches("+browser.Quote(element)+")") {
					return
				}
			}
			p.T.Fatalf("Tab does not lead to %s", element)
		}
		p.Do(chromedp.Navigate(address + "/ui/?#/classes/hello.counter"))
		p.Sees("2 objects")
		to("#skip")
		press("\r")
		p.Until(`document.activeElement.matches("h1")`)
		press("/")
		if browser.Get[bool](p, `document.activeElement.matches("[type=search]")`) {
			p.T.Error("a letter that is no part of a word does something everywhere")
		}
		to(".long")
		press("/")
		p.Until(`document.activeElement.matches("[type=search]")`)
		press("count > 1")
		p.Until(`location.hash.includes("where=")`)
		to("td a")
		press("\r")
		p.Until(`document.querySelector("h1").textContent === "a1" && document.activeElement.matches("h1")`)
		p.Until(`document.querySelector(".value")`)
		to(".value")
		press("\r")
		p.Until(`document.activeElement.matches(".editor textarea")`)
		press("5\r")
		p.Until(`document.activeElement.matches(".value") && document.activeElement.textContent === "25"`)
	})
	p.Step("another one was faster", func() {
		put("b1/entries/count", "1")
		p.Visit("#/classes/hello.counter/b1", "b1")
		p.Click(".value", "1")
		edit := func(text string) {
			p.Until("document.activeElement.matches('.editor textarea')")
			browser.Get[bool](p, `(() => { document.activeElement.select(); return document.execCommand("insertText", false, `+browser.Quote(text)+`); })()`)
		}
		edit("many")
		p.Click("button", "Save")
		p.Sees("count holds a number; this is text.")
		p.Accessible()
		put("b1/entries/other", "x") // another entry is no obstacle
		put("b1/entries/count", "7")
		p.Click("textarea", "Value of count")
		edit("2")
		p.Click("button", "Save")
		p.Sees("Somebody else has changed it meanwhile, to 7.")
		p.Until(`[...document.querySelectorAll(".editor button")].filter((b) => b.checkVisibility()).map((b) => b.textContent).join() === "Save mine,Keep theirs"`)
		put("b1/entries/count", "8")
		p.Click("button", "Save mine")
		p.Sees("Somebody else has changed it meanwhile, to 8.")
		p.Click("button", "Save mine")
		p.Until(`[...document.querySelectorAll(".value")].some((v) => v.textContent === "2")`)
		p.Click(".value", "x")
		p.Until(`document.activeElement.ariaLabel === "Value of other"`)
		edit("5")
		p.Click("button", "Save")
		p.Sees("other holds text; this is a number.")
		p.Click("button", "Save it as text")
		p.Until(`[...document.querySelectorAll(".value")].some((v) => v.textContent === '"5"')`)
	})
	p.Step("large values", func() {
		film := bytes.Repeat([]byte("film "), 10<<20)
		send(p.T, http.MethodPut, address+"/api/class/hello.counter/_/objects/big/entries/film", bytes.NewReader(film))
		send(p.T, http.MethodPut, address+"/api/class/hello.counter/_/objects/big/entries/image", bytes.NewReader(make([]byte, 3<<20)))
		browser.Get[any](p, "performance.clearResourceTimings()")
		p.Visit("#/classes/hello.counter/big", "big")
		p.Sees("Download 52 MB film film")
		p.Sees("Download 3.1 MB")
		p.Visit("#/classes/hello.counter?prefix=big", "hello.counter")
		p.Sees("film film")
		if got := browser.Get[int](p, `performance.getEntriesByType("resource").reduce((sum, e) => sum + e.encodedBodySize, 0)`); got > 1e6 {
			p.T.Errorf("the pages have loaded %d bytes to show the beginning", got)
		}
	})
	p.Step("many objects", func() {
		for i := range 600 {
			put("o"+string(rune('a'+i/26/26))+string(rune('a'+i/26%26))+string(rune('a'+i%26))+"/entries/count", "1")
		}
		p.Visit("#/classes/hello.counter?prefix=o", "hello.counter")
		p.Sees("more than 200 objects")
		p.Click("button", "Count")
		p.Sees("600 objects matched at ")
		p.Visit("#/classes", "Classes")
		p.Visit("#/classes/hello.counter?prefix=o", "hello.counter")
		p.Sees("more than 200 objects")
		const table = `document.querySelector(".long")`
		for _, want := range []string{"more than 400", "600 objects"} {
			p.Until("(" + table + ".scrollTop = 1e9, document.body.innerText.includes(" + browser.Quote(want) + "))")
		}
		if rows := browser.Get[int](p, table+`.querySelectorAll("tr").length`); rows > 80 {
			p.T.Errorf("%d rows are in the document", rows)
		}
		p.Until(`location.hash.includes("&from=")`)
		there := browser.Get[string](p, "location.hash")
		p.Visit("#/", "Start")
		p.Visit(there, "hello.counter") // at the same place
		p.Sees("200 objects from here")
		p.Click("button", "Go to the first object")
		p.Sees("more than 200 objects")
	})
	p.Step("a function in the picture", func() {
		p.Visit("#/topology", "Topology")
		p.Click(".graph a", "hello-main")
		p.Until(`document.querySelector("h1")?.textContent === "hello-main"`)
	})
	p.Step("what a call has caused", func() {
		p.Visit("#/classes/hello.counter/traced", "traced")
		p.Click("button", "Call add")
		p.Sees("version 1, 1 entry")
		p.Visit("#/activity", "Calls and events")
		p.Fill("Filter", "hello.audit/traced")
		p.Until(`document.querySelector("td a[href^='#/activity?text=']")`)
		p.Click("td a", browser.Get[string](p, `document.querySelector("td a[href^='#/activity?text=']").textContent`))
		p.Until(`[...document.querySelectorAll("[aria-label^=What] tbody:not([aria-hidden]) tr")].map((r) => r.cells[2].textContent).join() ===
			"hello.counter/traced add,hello.audit/traced record"`)
		p.Click("button", "oaas.entry.created of hello.counter/traced count")
		p.Until(`document.querySelector("dialog pre")?.textContent === "oaas.entry.created of hello.counter/traced count"`)
		p.Accessible()
		p.Click("dialog button", "Close")
	})
	p.Step("a call that fails", func() {
		p.Visit("#/classes/hello.counter/traced", "traced")
		p.Fill("Payload (JSON, may be empty)", `{"by": -9}`)
		p.Click("button", "Call in the background")
		p.Visit("#/activity", "Calls and events")
		p.Click("label", "Only failures")
		p.Until(`[...document.querySelectorAll("[aria-label^=What] tbody:not([aria-hidden]) tr")].map((r) => [1, 2, 3].map((i) => r.cells[i].textContent).join("|")).join() ===
			"call 409|hello.counter/traced add|the count cannot go below zero"`)
		p.Fill("Filter", "nobody has called this")
		p.Sees("Nothing matches the filter.")
		browser.Get[any](p, "sessionStorage.clear()") // it has the payload, for the next call
	})
	p.Step("stacks", func() {
		for _, output := range []string{
			"shop.cart/ann pay 7IHMSKHLVVTOIAAYGCRIWKZ7B4: Error: no money\n    at file:///main.js:11:48\n    at perform (file:///oaas.js:491:14)",
			"ERROR shop.cart/ann pay 7IHMSKHLVVTOIAAYGCRIWKZ7B4: ValueError: no money\nTraceback (most recent call last):\n  File \"main.py\", line 9, in pay\n    raise ValueError(\"no money\")\nValueError: no money",
			"2030/01/01 08:00:00 ERROR panic cause=\"no money\"\ngoroutine 7 [running]:\nruntime/debug.Stack()\n\t/go/src/runtime/debug/stack.go:26 +0x5e\nmain.(*Cart).Pay(0xc0000140a8)\n\t/shop/main.go:11 +0x13\ncreated by net/http.(*Server).Serve in goroutine 1\n\t/go/src/net/http/server.go:3454 +0x485",
		} {
			got := browser.Get[[]string](p, `import("./logs.js").then(({ continues }) => [...`+browser.Quote(output+"\nnext line")+`.split("\n")].reduce((all, line) => {
				if (all.length > 0 && continues(all.at(-1), line)) all.push(all.pop() + "\n" + line);
				else all.push(line);
				return all;
			}, []))`)
			if !slices.Equal(got, []string{output, "next line"}) {
				p.T.Errorf("the lines are joined to %q", got)
			}
		}
		const cut = `import("./logs.js").then(({ reason }) => reason('function f, method m: responded 422 X: {"error":{"code":"X","message":"no \\"wire\\" in'))`
		if got := browser.Get[string](p, cut); got != `no "wire" in…` {
			p.T.Errorf("the reason is %q", got)
		}
		const line = `import("./logs.js").then(({ lineOf }) => { const { of, text } = lineOf("ERROR shop.cart/ann pay 7IHMSKHLVVTOIAAYGCRIWKZ7B4: no money"); return [of[0].textContent + of[1], text]; })`
		if got := browser.Get[[]string](p, line); !slices.Equal(got, []string{"shop.cart/ann pay", "no money"}) {
			p.T.Errorf("the line has the parts %q", got)
		}
	})
	p.Step("a page that looks again", func() {
		p.Visit("#/", "Start")
		browser.Get[any](p, `document.querySelector(".cards a").focus()`)
		const runs = `[...document.querySelectorAll("dt")].find((e) => e.textContent === "Runs for").nextSibling.textContent`
		before := browser.Get[string](p, runs)
		p.Until(runs + " !== " + browser.Quote(before))
		if !browser.Get[bool](p, `document.activeElement.matches(".cards a")`) {
			p.T.Error("the focus is lost when the page shows something new")
		}
	})
	p.Step("an address that is none", func() {
		browser.Get[string](p, `location.hash = "#/packages/100%"`)
		p.Sees("100%")
		p.Sees("This page cannot be shown")
	})
	p.Step("a call in the background", func() {
		p.Visit("#/classes/hello.counter/a1", "a1")
		p.Click("button", "Call in the background")
		p.Sees("oaas result hello.counter")
		p.Sees("succeeded")
		p.Visit("#/activity", "Calls and events")
		p.Sees("succeeded")
		p.Visit("#/classes/hello.counter/traced", "traced")
		if browser.Get[bool](p, `document.body.innerText.includes("Calls in the background")`) {
			p.T.Error("the calls of one object are shown with another one")
		}
	})
	p.Step("rates and cold starts", func() {
		p.Visit("#/classes/hello.counter", "hello.counter")
		p.Sees("entry.created count") // a trigger
		p.Until(`(() => {
			const [heads, add] = document.querySelector("[aria-label=Methods] table").rows, cell = (name) => add.cells[[...heads.cells].findIndex((c) => c.textContent === name)].textContent;
			return Number(cell("Calls")) > 2 && Number(cell("Failed")) > 0 && cell("Median").endsWith("s"); // or " ms"
		})()`)
		p.Visit("#/functions/hello-main", "hello-main")
		p.Sees("asleep")
		const colds = `Number([...document.querySelectorAll("dt")].find((e) => e.textContent === "Cold starts").nextSibling.textContent)`
		before := browser.Get[int](p, colds)
		send(p.T, http.MethodPost, address+"/api/class/hello.counter/_/objects/a1/invokes/add", strings.NewReader("{}"))
		p.Until(fmt.Sprint(colds, " === ", before+1))
	})
	p.Step("a file and its dead letters", func() {
		file := filepath.Join(p.T.TempDir(), "post.yaml")
		if err := os.WriteFile(file, []byte(`name: post
classes:
  - key: box
    triggers: [{name: away, on: entry.created, target: {class: safe.door, method: open}}]
deployments: [{key: post, class_key: box, odgm: {partition_count: 4}}]
`), 0o644); err != nil {
			p.T.Fatal(err)
		}
		// What only its own package may call refuses the event at once.
		send(p.T, http.MethodPost, address+"/api/v1/packages", strings.NewReader(`{"name": "safe",
			"classes": [{"key": "door", "function_bindings": [{"name": "open", "function_key": "f", "access_modifier": "INTERNAL"},
				{"name": "ring", "function_key": "f", "parameters": ["who", "floor"]}]}],
			"functions": [{"key": "f", "url": "http://127.0.0.1:1"}]}`))
		send(p.T, http.MethodPost, address+"/api/v1/deployments", strings.NewReader(`{"key": "door", "package_name": "safe", "class_key": "door"}`))
		p.Visit("#/classes/safe.door", "safe.door") // its public method is offered, with a field for each parameter
		p.Until(`document.querySelector("[aria-label=Method]").textContent === "ring"`)
		p.Fill("who", "Ann")
		p.Fill("floor", "3")
		p.Sees(`oaas invoke safe.door ID ring --data '{"who":"Ann","floor":3}'`)
		p.Visit("#/packages", "Packages")
		p.Choose(file)
		p.Sees("1 class will be deployed: box.")
		p.Accessible()
		p.Click("dialog button", "Deploy")
		p.Until(`document.querySelector("h1").textContent === "post"`)
		p.Until(`document.querySelector("[aria-label=Classes] tbody").innerText.split(/\s+/).slice(0, 4).join(" ") === "post.box running local-dev 4"`)
		send(p.T, http.MethodPut, address+"/api/class/post.box/_/objects/b1/entries/note", strings.NewReader("hello"))
		p.Visit("#/", "Start")
		p.Sees("1 event of post.box could not be delivered")
		p.Visit("#/activity", "Calls and events")
		p.Sees("succeeded") // what is above the button, and moves it
		p.Click("button", "Send 1 event again")
		p.Sees("1 event will be delivered again") // in vain
		p.Click("button", "Drop 1 event…")
		p.Fill("Type post.box to confirm", "post.box")
		p.Click("button", "Drop them")
		p.Sees("There are none. Events that cannot be delivered appear here.")

		p.Visit("#/classes/post.box", "post.box")
		p.Sees("1 object")
		send(p.T, http.MethodDelete, address+"/api/v1/projects/post", nil) // while somebody looks at it
		p.Sees(`class "post.box" is not deployed`)

		p.Visit("#/classes/safe.door/front", "front")
		send(p.T, http.MethodPut, address+"/api/class/safe.door/_/objects/front/entries/note", strings.NewReader("hello"))
		p.Sees("version 1, 1 entry")
		send(p.T, http.MethodDelete, address+"/api/v1/projects/safe", nil)
		p.Sees(`class "safe.door" is not deployed`)
	})
	p.Step("a file that cannot be deployed", func() {
		file := filepath.Join(p.T.TempDir(), "far.yaml")
		if err := os.WriteFile(file, []byte("name: far\nclasses: [{key: moon}]\ndeployments: [{key: hello-counter, class_key: moon}]\n"), 0o644); err != nil {
			p.T.Fatal(err)
		}
		p.Visit("#/packages", "Packages")
		p.Choose(file)
		p.Click("dialog button", "Deploy")
		p.Sees("far is stored, but not deployed:")
		p.Sees("the deployment hello-counter belongs to package hello")
		send(p.T, http.MethodDelete, address+"/api/v1/packages/far", nil)
	})
	p.Step("versions of a package", func() {
		send(p.T, http.MethodPost, address+"/api/v1/packages", strings.NewReader(`{"name": "notes", "version": "1.0", "classes": [{"key": "page"}], "functions": []}`))
		send(p.T, http.MethodPost, address+"/api/v1/deployments", strings.NewReader(`{"key": "page", "package_name": "notes", "class_key": "page"}`))
		p.Visit("#/packages", "Packages")
		browser.Get[bool](p, `(() => {
			const dropped = new DataTransfer();
			dropped.items.add(new File(["name: notes\nversion: \"2.0\"\nclasses: [{key: page}]\n"], "notes.yaml"));
			return document.querySelector(".drop").dispatchEvent(new DragEvent("drop", { dataTransfer: dropped, cancelable: true }));
		})()`)
		p.Click("dialog button", "Not now")
		p.Until(`document.querySelector("h1").textContent === "notes"`)
		p.Until(`document.querySelector("[aria-label=Differences] tbody").innerText.split(/\s+/).join(" ") === 'replace version "1.0" "2.0"'`)
		p.Sees("oaas package diff notes 1 2")
		p.Accessible()
		p.Click("button", "Go back to it…")
		p.Sees("1 deployment will run it.")
		p.Click("dialog button", "Go back")
		p.Until(`document.querySelector("[aria-label=Versions] tbody tr").innerText.startsWith("3 (1.0)")`)
		send(p.T, http.MethodPost, address+"/api/v1/packages/notes", strings.NewReader(`{"name": "notes", "version": "3.0", "classes": [{"key": "page"}, {"key": "cover"}], "functions": []}`))
		send(p.T, http.MethodPost, address+"/api/v1/deployments", strings.NewReader(`{"key": "cover", "package_name": "notes", "class_key": "cover"}`))
		p.Sees("notes.cover")
		p.Click("button", "Go back to it…") // to a version without this class
		p.Sees("1 deployment will run it. No version is lost. It has no cover: that will stop")
		p.Click("dialog button", "Go back")
		p.Until(`document.querySelector("[aria-label=Versions] tbody tr").innerText.startsWith("5 (1.0)")`)
		p.Click("button", "Stop…")
		p.Click("dialog button", "Stop it")
		p.Sees("not deployed")
		send(p.T, http.MethodDelete, address+"/api/v1/packages/notes", nil)
	})
	p.Step("other servers", func() {
		menu := `[...document.querySelectorAll("#menu a")].map((a) => a.textContent).join()`
		back := newFront(p.T, address, gateway.Operations, "")
		p.Do(chromedp.Navigate(back.URL + "/ui/"))
		p.Until(menu + ` === "Start,Classes,Calls and events"`)
		p.Visit("#/classes/hello.counter/a1", "a1")
		p.Sees("method add")

		back = newFront(p.T, address, pm.Operations, "Bearer secret")
		p.Do(chromedp.Navigate(back.URL + "/ui/"))
		p.Until(menu + ` === "Start,Classes,Calls and events,Functions,Packages,Topology"`)
		p.Visit("#/activity", "Calls and events")
		p.Sees("hello.audit/traced") // through the proxy to the gateway
		p.Visit("#/classes/hello.counter/a1", "a1")
		p.Sees("method add")
		back.cut(true)
		p.Sees("The platform does not answer.")
		put("a1/entries/count", "12345")
		back.cut(false)
		p.Until(`!document.body.innerText.includes("does not answer")`)
		p.Sees("12345")
		p.Visit("#/classes/hello.counter?prefix=a1", "hello.counter")
		p.Sees("12345")
		back.cut(true)
		p.Sees("not live")
		put("a1/entries/count", "54321")
		back.cut(false)
		p.Sees("54321")
		// This server asks for a token for changes.
		p.Visit("#/packages/hello", "hello")
		p.Click("button", "Deploy again")
		p.Fill("Token", "secret")
		p.Click("button", "Go on")
		p.Sees("hello.counter is deployed")
	})
	p.Step("a class that is gone", func() {
		p.Do(chromedp.Navigate(address)) // the servers of the step before have ended with it
		p.Sees("Running")
		p.Visit("#/packages/hello", "hello")
		p.Click("button", "Delete…")
		p.Sees("2 deployments with 2 classes will stop")
		p.Accessible()
		p.Fill("Type hello to confirm", "hello")
		p.Click("button", "Delete it")
		p.Until(`document.querySelector("h1").textContent === "Packages"`)
		browser.Get[string](p, `location.hash = "#/classes/hello.counter"`)
		p.Sees(`class "hello.counter" is not deployed`)
	})
	if t.Failed() {
		return
	}
	if got := browser.Get[[]string](p, `performance.getEntriesByType("resource").map((e) => new URL(e.name).origin)`); slices.ContainsFunc(got, func(o string) bool { return o != address }) {
		t.Errorf("the pages load from %v", slices.Compact(got))
	}
}

// front is a server in front of oaas dev that has only some of its routes, as other servers of the
// platform do.
type front struct {
	*httptest.Server
	routes  *http.ServeMux
	forward http.Handler
	down    atomic.Bool
	held    chan struct{} // closed when the answer that is late is on its way
}

// newFront returns a front with these routes, or with all if operations is nil. Changes of packages need
// the token as Authorization.
func newFront(t testing.TB, to string, operations func(*openapi.Schemas) []openapi.Operation, token string) *front {
	t.Helper()
	target, err := url.Parse(to)
	if err != nil {
		t.Fatal(err)
	}
	document := func(operations func(*openapi.Schemas) []openapi.Operation) http.Handler {
		s := openapi.NewSchemas()
		text, err := openapi.Document(openapi.Info{Title: "test", Version: "1"}, s, operations(s))
		if err != nil {
			t.Fatal(err)
		}
		return mux.File("application/json", text)
	}
	routes := http.NewServeMux()
	if operations != nil {
		routes.Handle("/openapi.json", document(operations))
	}
	routes.Handle("/api/gateway/openapi.json", document(gateway.Operations))
	f := &front{routes: routes, forward: forward(target)}
	routes.Handle("/", f.forward)
	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.down.Load() {
			panic(http.ErrAbortHandler) // closes the connection
		}
		if r.Method != http.MethodGet && strings.HasPrefix(r.URL.Path, "/api/v1/") && r.Header.Get("Authorization") != token {
			http.Error(w, `{"error":"changes require the token"}`, http.StatusUnauthorized)
			return
		}
		routes.ServeHTTP(w, r)
	}))
	t.Cleanup(func() { f.CloseClientConnections(); f.Close() })
	return f
}

// forward sends requests to another server. The host stays the one that the browser asked, which
// the control API compares with the origin.
func forward(to *url.URL) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(to)
		r.Out.Host = r.In.Host
	}, ErrorLog: log.New(io.Discard, "", 0)}
}

// cut breaks all connections, and lets new ones through again.
func (f *front) cut(down bool) {
	f.down.Store(down)
	if down {
		f.CloseClientConnections()
	}
}

// send sends a request that has to succeed.
func send(t testing.TB, method, url string, body io.Reader) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, body)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json") // entries take any
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	if _, err := io.Copy(io.Discard, got.Body); err != nil { // a deployment ends with its answer
		t.Fatal(err)
	}
	if got.StatusCode >= 300 {
		t.Fatalf("%s %s: %s", method, url, got.Status)
	}
}
