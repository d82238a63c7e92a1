package console_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hpcclab/oaas-go/console/browser"
)

// TestLogin uses the console of a protected platform, as a viewer and as an operator.
func TestLogin(t *testing.T) {
	address := start(t, 0)
	functions := httptest.NewServer(http.HandlerFunc(heater))
	t.Cleanup(functions.Close)
	send(t, http.MethodPost, address+"/api/v1/packages", strings.NewReader(fmt.Sprintf(house, functions.URL)))
	send(t, http.MethodPost, address+"/api/v1/deployments", strings.NewReader(`{"key": "room", "package_name": "house", "class_key": "room"}`))
	temperature := address + "/api/class/house.room/_/objects/hall/entries/temperature"
	send(t, http.MethodPut, temperature, strings.NewReader("19.5"))

	tokens := map[string]string{}
	ask := func(method, path, body string) []byte {
		t.Helper()
		return askWith(t, tokens["operator"], method, address+path, body)
	}
	ids := map[string]string{}
	for _, role := range []string{"viewer", "operator"} {
		var made struct {
			Text  string
			Token struct{ ID string }
		}
		if err := json.Unmarshal(ask(http.MethodPost, "/api/v1/access/tokens", fmt.Sprintf(`{"name": "the-%s", "role": %[1]q}`, role)), &made); err != nil {
			t.Fatal(err)
		}
		tokens[role], ids[role] = made.Text, made.Token.ID
	}
	ask(http.MethodPut, "/api/v1/access", `{"protected": true}`)

	p := browser.Open(t, address)
	const object = "#/classes/house.room/hall"
	const buttons = `[...document.querySelectorAll("main button, main summary")].map((b) => b.textContent)`
	login := func(token string) {
		p.Fill("Token", token)
		p.Click("button", "Go on")
	}
	p.Step("a viewer", func() {
		p.Sees("This platform is protected.")
		p.Accessible()
		p.Click("dialog button", "Cancel")
		p.Sees("Log in to see this page")
		if text := browser.Get[string](p, `document.querySelector("main").innerText`); strings.Contains(text, "Authorization") {
			p.T.Errorf("the page speaks of headers: %s", text)
		}
		p.Click("main button", "Log in")
		login("nonsense")
		p.Sees("neither a token of oaas nor")
		login(tokens["viewer"])
		p.Until(`document.querySelector("#user").textContent.startsWith("the-viewerviewer")`)
		p.Visit(object, "hall")
		p.Sees("19.5")
		p.Sees("Call heat") // everybody who is known may call public methods
		if all := strings.Join(browser.Get[[]string](p, buttons), ","); strings.Contains(all, "Delete…") || strings.Contains(all, "Set another entry") || strings.Contains(all, "Bring back") {
			p.T.Errorf("a viewer is offered %s", all)
		}
		p.Visit("#/packages/house", "house")
		if all := strings.Join(browser.Get[[]string](p, buttons), ","); strings.Contains(all, "Deploy") || strings.Contains(all, "Delete…") {
			p.T.Errorf("a viewer is offered %s", all)
		}
		p.Accessible()
		p.Visit("#/activity", "Calls and events")
		if browser.Get[bool](p, `document.body.innerText.includes("Dead letters")`) {
			p.T.Error("a viewer is told about dead letters, which only developers may read")
		}
	})
	p.Step("an operator", func() {
		p.Click("#user button", "Log out")
		login(tokens["operator"])
		p.Sees("the-operator")
		p.Until(`document.querySelector("#menu a[aria-current]")?.textContent === "Calls and events"`)
		p.Until(`[...document.querySelectorAll(".command code")].some((e) => e.textContent === "oaas events")`) // all that happens
		p.Visit(object, "hall")
		p.Click("button", "Call heat")
		p.Until(`document.querySelector(".value")?.textContent === "25"`)
		p.Sees("Set another entry")
		p.Visit("#/packages/house", "house")
		p.Sees("Deploy again")
	})
	p.Step("another tab", func() {
		for _, role := range []string{"viewer", "operator"} { // logs in as somebody else
			browser.Get[any](p, `void (document.cookie = "oaas_token=`+tokens[role]+`; path=/; samesite=strict")`)
			p.Until(`document.querySelector("#user").textContent.startsWith("the-` + role + `")`)
		}
	})
	p.Step("another page of this machine", func() {
		other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/html")
			_, _ = io.WriteString(w, "<!doctype html><title>other</title>")
		}))
		defer other.Close()
		p.Do(chromedp.Navigate(other.URL))
		got := browser.Get[string](p, `fetch(`+browser.Quote(address+"/devices/house.room/hall/temperature")+`, { method: "POST", mode: "no-cors", credentials: "include", body: "99" }).then((r) => r.type, String)`)
		if text := ask(http.MethodGet, strings.TrimPrefix(temperature, address), ""); string(text) != "25" {
			p.T.Errorf("it has written %s as the user: %s", text, got)
		}
	})
	p.Step("a token that is revoked", func() {
		p.Do(chromedp.Navigate(address + "/ui/" + object))
		p.Sees("Set another entry")
		// the operator takes the place of itself, as there has to be one
		tokens["operator"] = func() string {
			var made struct{ Text string }
			if err := json.Unmarshal(ask(http.MethodPost, "/api/v1/access/tokens", `{"name": "next", "role": "operator"}`), &made); err != nil {
				t.Fatal(err)
			}
			return made.Text
		}()
		ask(http.MethodDelete, "/api/v1/access/tokens/"+ids["operator"], "")
		p.Sees("was revoked")
		login(tokens["operator"])
		p.Sees("next")
	})
}

// askWith sends a request with a token, which must succeed, and returns the answer.
func askWith(t *testing.T, token, method, url, body string) []byte {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+token)
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	if err != nil || got.StatusCode >= 300 {
		t.Fatalf("%s %s: %s %s %v", method, url, got.Status, text, err)
	}
	return text
}
