package remote_test

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/remote"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
)

// patientClient returns a client that waits for unavailable grids.
func patientClient(t *testing.T, s *zenoh.Session, patience time.Duration) *remote.Client {
	t.Helper()
	c, err := remote.NewClient(t.Context(), s, remote.ClientConfig{Patience: patience})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	until(t, "known", func() bool { _, err := c.Class(name); return err == nil })
	return c
}

// gated changes the method echo: each call reports its start on begun and then waits until release
// is closed or receives a value. count counts the calls.
func gated(t *testing.T, grid *odgm.Grid, options func(*call.Method)) (begun, release chan struct{}, count *atomic.Int32) {
	begun, release, count = make(chan struct{}, 16), make(chan struct{}), new(atomic.Int32)
	class, err := grid.Class(name)
	if err != nil {
		t.Fatal(err)
	}
	m := class.Methods["echo"]
	inner := m.Transport
	m.Transport = roundTrip(func(req *http.Request) (*http.Response, error) {
		count.Add(1)
		begun <- struct{}{}
		<-release
		return inner.RoundTrip(req)
	})
	if options != nil {
		options(&m)
	}
	class.Methods = maps.Clone(class.Methods) // the grid uses the old ones
	class.Methods["echo"] = m
	if err := grid.Deploy(t.Context(), class); err != nil {
		t.Fatal(err)
	}
	return begun, release, count
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// TestLostAnswers checks what happens to a call whose answer cannot be returned because its grid is
// unreachable, when the class is available again in the same process or in another.
func TestLostAnswers(t *testing.T) {
	for what, test := range map[string]struct {
		key      string
		readonly bool
		calls    int32 // expected number of function calls; 0 for a call that fails
	}{
		"without a key": {},
		"with a key":    {key: "k", calls: 1}, // the repeated call finds the stored result
		"readonly":      {readonly: true, calls: 2},
	} {
		t.Run(what, func(t *testing.T) {
			grid, _ := open(t)
			begun, release, count := gated(t, grid, func(m *call.Method) { m.ReadOnly = test.readonly })
			endpoint := remotetest.Router(t)
			session := remotetest.Session(t, endpoint)
			remotetest.Serve(t, session, grid)
			client := patientClient(t, remotetest.Session(t, endpoint), 20*time.Second)
			done := make(chan error, 1)
			go func() {
				_, err := client.Invoke(t.Context(), call.Call{Method: "echo", IdempotencyKey: test.key}, at("a"))
				done <- err
			}()
			<-begun
			if err := session.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			close(release)
			// another node, as after a restart
			remotetest.Serve(t, remotetest.Session(t, endpoint), grid)
			err := <-done
			if test.calls == 0 {
				if fault.CodeOf(err) != fault.Unavailable || !strings.Contains(err.Error(), "is unknown") {
					t.Errorf("got %v after %d calls of the function", err, count.Load())
				}
			} else if err != nil || count.Load() != test.calls {
				t.Errorf("%v after %d calls of the function, want %d", err, count.Load(), test.calls)
			}
		})
	}
}

// TestPatience checks that requests wait for an unavailable grid until it is back, until their own
// deadline passes, or until the client's patience ends.
func TestPatience(t *testing.T) {
	grid, _ := open(t)
	endpoint := remotetest.Router(t)
	first := remotetest.Session(t, endpoint)
	remotetest.Serve(t, first, grid)
	client := patientClient(t, remotetest.Session(t, endpoint), 20*time.Second)
	hasty := patientClient(t, remotetest.Session(t, endpoint), 50*time.Millisecond)
	put := object.Change{Puts: []object.Entry{{Key: "k", Data: []byte("v")}}}
	if _, err := client.Write(t.Context(), at("a"), put, odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := first.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	over, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	until(t, "the client knows that the grid disconnected", func() bool {
		_, _, err := client.Get(over, at("a"), object.Everything)
		return fault.CodeOf(err) == fault.Unavailable
	})
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, _, err := client.Get(ctx, at("a"), object.Everything); fault.CodeOf(err) != fault.Unavailable {
		t.Errorf("at its deadline: %v", err)
	}
	ctx, cancel = context.WithCancel(t.Context())
	time.AfterFunc(20*time.Millisecond, cancel)
	if _, _, err := client.Get(ctx, at("a"), object.Everything); fault.CodeOf(err) != fault.Cancelled {
		t.Errorf("given up: %v", err)
	}
	for range 2 { // the second request no longer waits
		if _, _, err := hasty.Get(t.Context(), at("a"), object.Everything); fault.CodeOf(err) != fault.Unavailable {
			t.Errorf("without patience: %v", err)
		}
	}
	done := make(chan error, 2)
	go func() { _, err := client.Write(t.Context(), at("b"), put, odgm.WriteOptions{}); done <- err }()
	go func() { _, err := client.Invoke(t.Context(), call.Call{Method: "echo"}, at("a")); done <- err }()
	remotetest.Serve(t, remotetest.Session(t, endpoint), grid)
	for range 2 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// TestForgotten checks that a grid that stays away is removed together with its classes, because
// they may have been deleted.
func TestForgotten(t *testing.T) {
	grid, _ := open(t)
	endpoint := remotetest.Router(t)
	first := remotetest.Session(t, endpoint)
	remotetest.Serve(t, first, grid)
	client, err := remote.NewClient(t.Context(), remotetest.Session(t, endpoint), remote.ClientConfig{Forget: 100 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close(context.Background()) })
	until(t, "known", func() bool { _, err := client.Class(name); return err == nil })
	if err := first.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	until(t, "forgotten", func() bool {
		_, _, err := client.Get(t.Context(), at("a"), object.Everything)
		return fault.CodeOf(err) == fault.NoClass
	})
	remotetest.Serve(t, remotetest.Session(t, endpoint), grid)
	until(t, "known again", func() bool { _, err := client.Class(name); return err == nil })
}
