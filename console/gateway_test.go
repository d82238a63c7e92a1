package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/console/browser"
	"github.com/hpcclab/oaas-go/test/port"
	"github.com/hpcclab/oaas-go/test/program"
)

// TestGateway uses the console of a gateway alone, behind which a grid is in another process. An operator
// follows all that happens, and a developer of one package the changes of a class.
func TestGateway(t *testing.T) {
	browser.Need(t, "chromium")
	if err := program.Build(t.Context(), "./cmd/oaas-router", "./cmd/oaas-odgm", "./cmd/oaas-gateway"); err != nil {
		t.Fatal(err)
	}
	functions := httptest.NewServer(http.HandlerFunc(heater))
	t.Cleanup(functions.Close)
	dir := t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	operator, operators := auth.NewToken(auth.Token{Name: "ann", Role: auth.Operator}, time.Now())
	developer, developers := auth.NewToken(auth.Token{Name: "dan", Role: auth.Developer, Package: "house"}, time.Now())
	access, err := json.Marshal(auth.Document{Revision: 1, Protected: true, Tokens: []auth.Token{operator, developer}})
	if err != nil {
		t.Fatal(err)
	}
	known := write("access.json", string(access))
	run := func(name, address string, args ...string) {
		t.Helper()
		process(t, name, address, []string{"OPRC_ZENOH_SCOUTING_MULTICAST_ENABLED=false", "OAAS_ACCESS_FILE=" + known, "OAAS_ACCESS_KEY=key of the parts"}, args...)
	}
	zenoh, metrics, grid, gateway := port.Free(t), port.Free(t), port.Free(t), port.Free(t)
	connect := []string{"--mode", "client", "--connect", "tcp/" + zenoh}
	run("oaas-router", metrics, "--listen", "tcp/"+zenoh, "--metrics", metrics)
	run("oaas-odgm", grid, append(connect, "--listen", grid, "--data-dir", dir, "--package", write("oaas-package.json", fmt.Sprintf(house, functions.URL)))...)
	run("oaas-gateway", gateway, append(connect, "--listen", gateway, "--mqtt", port.Free(t))...)
	address := "http://" + gateway
	eventually(t, "the gateway knows the class", func() bool { return answers(gateway, "/api/class/house.room/triggers", operators) })
	heat := func(object string) {
		t.Helper()
		askWith(t, operators, http.MethodPost, address+"/api/class/house.room/_/objects/"+object+"/invokes/heat", "")
	}
	heat("before")

	p := browser.Open(t, address+"/ui/#/activity")
	login := func(token string) {
		t.Helper()
		p.Fill("Token", token)
		p.Click("button", "Go on")
	}
	p.Step("an operator", func() {
		p.Sees("This platform is protected.")
		login(operators)
		p.Sees("before")
		heat("hall")
		p.Sees("hall")
		p.Until(`[...document.querySelectorAll(".command code")].some((e) => e.textContent === "oaas events")`)
		p.Click("td a", browser.Get[string](p, `document.querySelector("td a[href^='#/activity?text=']").textContent`))
		p.Until(`!document.querySelector("main").innerText.includes("before")`)
		p.Accessible()
	})
	p.Step("a developer of one package", func() {
		p.Click("#user button", "Log out")
		login(developers)
		p.Visit("#/activity", "Calls and events")
		p.Sees("oaas events house.room --from earliest")
		p.Sees("method heat")
	})
}

// process runs a program until the end of the test, and returns when it answers at its address.
func process(t *testing.T, name, address string, env []string, args ...string) {
	t.Helper()
	cmd := exec.Command(program.Path(name), args...)
	cmd.Env = append(os.Environ(), env...)
	var said strings.Builder
	cmd.Stdout, cmd.Stderr = &said, &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt)
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("%s ended with %v\n%s", name, err, said.String())
		}
	})
	eventually(t, name+" is ready", func() bool { return answers(address, "/healthz", "") })
}

// answers reports whether a server answers a request with a token, if there is one, with success.
func answers(address, path, token string) bool {
	r, err := http.NewRequest(http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return false
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	got, err := http.DefaultClient.Do(r)
	return err == nil && got.Body.Close() == nil && got.StatusCode == http.StatusOK
}

func eventually(t *testing.T, what string, met func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !met(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("still not: %s", what)
		}
	}
}
