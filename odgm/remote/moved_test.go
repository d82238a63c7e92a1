package remote_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/remote"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
)

// TestClassMoves has another grid announce a class while the first one keeps its token and answers
// no call, like a leader that is paused. A call with a key goes to the new grid, and so do later
// calls. A call without a key is not repeated.
func TestClassMoves(t *testing.T) {
	for _, lines := range []bool{true, false} {
		t.Run(fmt.Sprint("lines=", lines), func(t *testing.T) {
			paused, _ := open(t)
			begun, release, _ := gated(t, paused, func(m *call.Method) { m.Timeout = time.Hour })
			endpoint := remotetest.Router(t)
			remotetest.Serve(t, remotetest.Session(t, endpoint), paused)
			cfg := remote.ClientConfig{Patience: time.Minute}
			if lines {
				cfg.Dial = new(net.Dialer).DialContext
			}
			client, err := remote.NewClient(t.Context(), remotetest.Session(t, endpoint), cfg)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = client.Close(context.Background()) })
			until(t, "known", func() bool { _, err := client.Class(name); return err == nil })
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			invoke := func(id, key string) chan error {
				done := make(chan error, 1)
				go func() {
					_, err := client.Invoke(ctx, call.Call{Method: "echo", IdempotencyKey: key}, at(id))
					done <- err
				}()
				return done
			}
			withKey, without := invoke("a", "k"), invoke("b", "")
			<-begun
			<-begun

			next, _ := open(t)
			_, unblocked, count := gated(t, next, nil)
			close(unblocked)
			remotetest.Serve(t, remotetest.Session(t, endpoint), next)
			if err := <-withKey; err != nil {
				t.Errorf("the call with a key: %v", err)
			}
			if err := <-invoke("c", ""); err != nil {
				t.Errorf("a later call: %v", err)
			}
			close(release)
			if err := <-without; err != nil || count.Load() != 2 {
				t.Errorf("the call without a key: %v; the new grid got %d calls, want 2", err, count.Load())
			}
		})
	}
}
