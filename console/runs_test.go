package console_test

import (
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/control"
	"github.com/hpcclab/oaas-go/console/browser"
	"github.com/hpcclab/oaas-go/pm/cluster/clustertest"
	"github.com/hpcclab/oaas-go/test/port"
	"github.com/hpcclab/oaas-go/test/program"
)

// TestFunctionsOnClusters looks at functions in the console of a Package Manager: while they run, have no
// instance, and cannot start.
func TestFunctionsOnClusters(t *testing.T) {
	browser.Need(t, "chromium")
	if err := program.Build(t.Context(), "./cmd/oaas-pm"); err != nil {
		t.Fatal(err)
	}
	crm, at := clustertest.Start(t), port.Free(t)
	process(t, "oaas-pm", at, []string{"CRM_DEFAULT_URL=http://" + crm.Address()}, "--listen", at, "--data-dir", t.TempDir())
	crm.Set(func(b *clustertest.Behavior) {
		b.Printed = map[string][]string{"add": {"it is cold outside", "\x1b[1;31mand\x1b[0m dark"}}
	})
	p := browser.Open(t, "http://"+at+"/ui/#/functions")
	p.Sees("No function runs.")
	send(t, http.MethodPost, "http://"+at+"/api/v1/packages", strings.NewReader(`{"name": "shop", "version": "1.0",
		"classes": [{"key": "cart", "function_bindings": [{"name": "add", "function_key": "add"}]}],
		"functions": [{"key": "add", "provision_config": {"container_image": "registry.example/add"}}]}`))
	send(t, http.MethodPost, "http://"+at+"/api/v1/deployments", strings.NewReader(`{"key": "cart", "package_name": "shop", "class_key": "cart"}`))
	p.Sees("shop-add")
	p.Sees("1, 1 starting")
	p.Accessible()
	p.Click("a", "shop-add")
	p.Sees("shop.cart in default")
	p.Sees("add-1")
	p.Sees("100 %")
	p.Sees("oaas func logs shop-add --follow")
	p.Sees("it is cold outside")
	p.Until(`[...document.querySelectorAll("button")].some((b) => b.innerText === "and dark")`) // without the codes of colors
	p.Accessible()
	is := func(status func(*clustertest.Unit) *control.ClassRuntimeStatus) {
		crm.Set(func(b *clustertest.Behavior) { b.Status = status })
	}
	is(func(u *clustertest.Unit) *control.ClassRuntimeStatus {
		s := clustertest.Running(u)
		s.Functions[0].ReadyReplicas, s.Functions[0].Replicas, s.Functions[0].ColdStarts = proto.Uint32(0), proto.Uint32(0), 3
		return s
	})
	p.Sees("asleep")
	p.Until(`document.querySelector("dl").innerText.split(/\s+/).join(" ").includes("Cold starts 3")`)
	is(clustertest.Failing)
	p.Sees("failing")
	p.Sees("the image is being pulled")
	p.Visit("#/functions", "Functions")
	p.Sees("the image is being pulled")
	if browser.Get[string](p, `getComputedStyle(document.querySelector("td:last-child")).position`) == "sticky" {
		t.Error("the reason covers other cells in a small window")
	}
	is(func(u *clustertest.Unit) *control.ClassRuntimeStatus {
		s := clustertest.Running(u)
		s.Functions[0] = &control.FunctionStatus{FunctionKey: "add", Ready: proto.Bool(true)} // as of a WebAssembly module
		return s
	})
	p.Sees("ready")
	p.Visit("#/functions/shop-add", "shop-add")
	if text := browser.Get[string](p, `document.querySelector("[aria-label=Output]").innerText`); !strings.Contains(text, "has no pods") {
		t.Errorf("of a function without pods, the output is %q", text)
	}
	p.Visit("#/functions/none", "This page cannot be shown")
	p.Sees("there is no function none")
	crm.Down()
	p.Visit("#/", "Start")
	p.Sees("Environment default is Unknown")
	p.Sees("does not respond") // with the address
	p.Fine()
}
