package console_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/hpcclab/oaas-go/console/browser"
)

// TestDeployments checks that the pages say what deploying and stopping will do, and what it has done.
func TestDeployments(t *testing.T) {
	address := start(t, 0)
	do := func(method, path, body string) {
		t.Helper()
		send(t, method, address+path, strings.NewReader(body))
	}
	const kept = `{"key": "order", "state_spec": {"persistent": true}}`
	do(http.MethodPost, "/api/v1/packages", `{"name": "shop", "classes": [`+kept+`]}`)
	do(http.MethodPost, "/api/v1/packages/shop", `{"name": "shop", "classes": [`+kept+`, {"key": "cart"}]}`)
	for _, class := range []string{"order", "cart"} {
		do(http.MethodPost, "/api/v1/deployments", fmt.Sprintf(`{"key": %q, "package_name": "shop", "class_key": %[1]q}`, class))
		for i := range 3 {
			do(http.MethodPut, fmt.Sprintf("/api/class/shop.%s/_/objects/o%d/entries/note", class, i), "hello")
		}
	}
	p := browser.Open(t, address+"/ui/#/packages/shop")
	press := func(class, name string) {
		p.T.Helper()
		p.Until(fmt.Sprintf(`[...[...document.querySelectorAll("tr")].find((r) => r.cells[0].textContent === %q).querySelectorAll("button")]
			.some((b) => b.textContent === %q && !b.disabled && (b.click(), true))`, class, name))
	}
	asks := func(want, word string) {
		p.T.Helper()
		p.Until(`document.querySelector("dialog")`)
		text := browser.Get[string](p, `document.querySelector("dialog").innerText`)
		if !strings.Contains(text, want) || strings.Contains(text, "Type "+word) != (word != "") {
			p.T.Errorf("the question is %q; want %q, and the word %q", text, want, word)
		}
		p.Click("dialog button", "Cancel")
	}
	const lost = "3 objects of shop.cart will be lost"
	p.Step("objects in memory", func() {
		press("shop.order", "Stop…")
		asks("Its objects stay", "")
		press("shop.cart", "Stop…")
		asks(lost, "shop.cart")
		p.Click("button", "Go back to it…")
		asks(lost, "shop")
		p.Click("button", "Delete…")
		asks(lost, "shop")

		do(http.MethodDelete, "/api/v1/deployments/cart", "")
		press("shop.cart", "Deploy")
		p.Sees("shop.cart is deployed")
		p.Visit("#/classes/shop.cart", "shop.cart")
		p.Sees("There are no objects yet") // as it was announced
	})
	choose := func(text string) {
		p.T.Helper()
		file := filepath.Join(p.T.TempDir(), "package.yaml")
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			p.T.Fatal(err)
		}
		p.Visit("#/packages", "Packages")
		p.Choose(file)
	}
	p.Step("a file with a setting that has no effect", func() {
		choose("name: far\nclasses: [{key: moon}]\ndeployments: [{key: moon, class_key: moon, target_envs: [orbit]}]\n")
		p.Until(`document.querySelector("dialog")?.innerText.includes("deployments[0].target_envs [orbit] has no effect")`)
		p.Accessible()
		p.Click("dialog button", "Not now")
	})
	p.Step("an environment that refuses", func() {
		front := newFront(p.T, address, nil, "")
		const why = "Deployment created, but not in all environments: west: no room"
		front.routes.HandleFunc("POST /api/v1/deployments", func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintf(w, `{"id": "sun", "status": "created", "message": %q, "failed_envs": {"west": "no room"}}`, why)
		})
		p.Do(chromedp.Navigate(front.URL + "/ui/#/packages/shop"))
		press("shop.order", "Deploy again")
		p.Sees(why)
		choose("name: near\nclasses: [{key: sun}]\n")
		p.Click("dialog button", "Deploy")
		p.Until(`document.querySelector(".drop")?.innerText.includes(` + browser.Quote(why) + `)`)
	})
}
