package platform

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/console/browser"
	"github.com/hpcclab/oaas-go/test/cluster/e2e"
)

// testConsole takes the tour of the README in the console of the Package Manager, through a
// forwarded port. The image is built before: the cluster cannot read folders of this machine.
func testConsole(t *testing.T, p *platform) {
	browser.Need(t, "chromium")
	dir := filepath.Join(t.TempDir(), "hello")
	p.oaas("func", "create", dir, "-t", "go")
	text, err := os.ReadFile(filepath.Join(dir, "oaas-package.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	image := fmt.Sprintf("provision_config: {container_image: %q, ", p.built(dir, "hello")[0])
	p.write(dir, "built.yaml", strings.NewReplacer("runtime: go\n", "\n", "provision_config: {", image).Replace(string(text)))

	address := p.oaas("ui", "--namespace", p.Namespace)
	if here := p.oaas("ui"); here != address {
		t.Errorf("the console of the context is at %s, that of the namespace at %s", here, address)
	}
	tab := browser.Open(t, p.forwarded())
	tab.Patience = e2e.Patience
	tab.Tour(func() {
		tab.Choose(filepath.Join(dir, "built.yaml"))
		tab.Click("dialog button", "Deploy")
		tab.Until(`document.querySelector("h1").textContent === "hello"`)
		tab.Until(`[...document.querySelectorAll(".badge")].filter((b) => b.textContent === "running").length === 2`)
		p.known("hello.counter", "hello.audit")
	})
	tab.Visit("#/activity", "Calls and events")
	tab.Sees("hello.audit/a1") // which the trigger has called, in another grid
	tab.Visit("#/functions/hello-main", "hello-main")
	tab.Sees("What the function prints appears here.") // from its pods, as far as there are some
	tab.Until(`document.querySelectorAll("dl").length === 2 && !/unknown/.test(document.querySelector("main").innerText)`)
	tab.Fine()
	p.delete("hello")
}

// forwarded returns the address of the console at a port that oaas ui forwards until the end of the
// test.
func (p *platform) forwarded() string {
	p.T.Helper()
	ctx, stop := context.WithCancel(p.Ctx)
	ui := exec.CommandContext(ctx, p.bin, "ui", "--namespace", p.Namespace, "--forward")
	ui.Cancel = func() error { return ui.Process.Signal(os.Interrupt) }
	ui.Env = append(os.Environ(), p.env()...)
	var diagnostics bytes.Buffer
	ui.Stderr = &diagnostics
	out, err := ui.StdoutPipe()
	if err == nil {
		err = ui.Start()
	}
	if err != nil {
		p.T.Fatal(err)
	}
	address, err := bufio.NewReader(out).ReadString('\n')
	p.T.Cleanup(func() {
		stop()
		if err := ui.Wait(); err != nil && !errors.Is(err, context.Canceled) {
			p.T.Errorf("oaas ui: %v\n%s", err, &diagnostics)
		}
	})
	if err != nil {
		p.T.Fatal(err)
	}
	return strings.TrimSpace(address)
}
