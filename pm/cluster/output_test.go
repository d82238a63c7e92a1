package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	local "github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/pm/cluster/clustertest"
)

func TestOutput(t *testing.T) {
	crm := clustertest.Start(t)
	crm.Set(func(b *clustertest.Behavior) { b.Printed = map[string][]string{"add": {"one", "two"}} })
	e := open(t, crm)
	read, err := e.Output(t.Context(), pm.Output{Package: "shop", Function: "add", Tail: 9})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	err = read(func(l local.LogLine) error {
		got = append(got, l.Function+" "+l.Class+" "+l.Pod+" "+l.Text)
		return nil
	})
	if want := []string{"shop-add shop.cart pod-1 one", "shop-add shop.cart pod-1 two"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := e.Output(t.Context(), pm.Output{Package: "shop", Function: "none"}); fault.CodeOf(err) != fault.NotFound {
		t.Errorf("a function that is missing: %v", err)
	}

	// One that hangs has the time of other calls.
	crm.Set(func(b *clustertest.Behavior) { b.Silent = true })
	hasty := open(t, crm, func(c *Config) { c.Timeout = 50 * time.Millisecond })
	if _, err := hasty.Output(t.Context(), pm.Output{Package: "shop", Function: "add"}); fault.CodeOf(err) != fault.DeadlineExceeded || !strings.Contains(err.Error(), "does not respond") {
		t.Errorf("a Class Runtime Manager that hangs: %v", err)
	}
	crm.Set(func(b *clustertest.Behavior) { b.Silent = false })

	// The reader decides when to end.
	enough := errors.New("enough")
	if read, err = e.Output(t.Context(), pm.Output{Package: "shop", Function: "add", Follow: true}); err != nil {
		t.Fatal(err)
	}
	if err := read(func(local.LogLine) error { return enough }); !errors.Is(err, enough) {
		t.Errorf("got %v", err)
	}
	if read, err = e.Output(t.Context(), pm.Output{Package: "shop", Function: "add", Follow: true}); err != nil {
		t.Fatal(err)
	}
	n := 0
	err = read(func(local.LogLine) error {
		if n++; n == 2 {
			crm.Down()
		}
		return nil
	})
	if n != 2 || fault.CodeOf(err) != fault.Unavailable || !strings.Contains(err.Error(), "does not respond") {
		t.Errorf("after the end of the Class Runtime Manager: %v", err)
	}
}
