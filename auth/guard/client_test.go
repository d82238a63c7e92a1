package guard

import (
	"context"
	"testing"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
)

// TestMethodsLearnTheirClient checks that functions get the subject and the issuer that a client has
// proved, whatever the call says, and none for other callers and on an open platform.
func TestMethodsLearnTheirClient(t *testing.T) {
	w := newWorld(t)
	claimed := call.Call{Method: "blink", Client: "operator", Subject: "operator", Issuer: "company"}
	told := func() string {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.by
	}
	lamp := at("iot.lamp", "l1")
	invoke := func(ctx context.Context, c call.Call) error {
		_, err := w.Invoke(ctx, c, lamp)
		return err
	}
	// The answer of an asynchronous call is there when it has run.
	async := func(ctx context.Context, c call.Call) error {
		inv, err := w.InvokeAsync(ctx, c, lamp)
		if err == nil {
			_, err = w.Invocation(w.as("operator"), "iot.lamp", odgm.AnyPartition, inv.GetId(), true)
		}
		return err
	}
	bulk := claimed
	bulk.Bulk = &call.Bulk{Where: "true"}
	for _, c := range []struct {
		name string
		ctx  context.Context
		call call.Call
		do   func(context.Context, call.Call) error
		want string
	}{
		{"a client", w.as("alice"), claimed, invoke, "alice oaas"},
		{"a device", w.as("device"), claimed, invoke, "device oaas"},
		{"an asynchronous call", w.as("bob"), claimed, async, "bob oaas"},
		{"the platform", w.as("platform"), claimed, invoke, ""},
		{"a method", w.asMethod("iot.lamp"), claimed, invoke, ""},
		{"a call of many objects", w.as("caller"), bulk, func(ctx context.Context, c call.Call) error {
			w.put("l1", "watts", "5")
			inv, err := w.InvokeAsync(ctx, c, whole("iot.lamp"))
			if err == nil {
				_, err = w.Invocation(w.as("operator"), "iot.lamp", odgm.AnyPartition, inv.GetId(), true)
			}
			return err
		}, "caller oaas"},
	} {
		if err := c.do(c.ctx, c.call); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		if got := told(); got != c.want {
			t.Errorf("%s: the function is told %q, want %q", c.name, got, c.want)
		}
	}
	if err := w.authority.Set(&auth.Document{Revision: 2}); err != nil {
		t.Fatal(err)
	}
	ctx, err := w.Recognize(context.Background(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	if err := invoke(ctx, claimed); err != nil || told() != "" {
		t.Errorf("on an open platform, the function is told %q, %v", told(), err)
	}
}
