package remote_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/router"
	"github.com/hpcclab/oaas-go/internal/leaks"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/remote/message"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
	"github.com/hpcclab/oaas-go/odgm/stream"
)

func TestMain(m *testing.M) { leaks.Main(m) }

const name = "example.record"

// open returns a grid with a class that has three methods: echo returns its payload, teapot returns
// an error, and hang reports its start by a value on the channel and its end by closing the
// channel.
func open(t *testing.T) (grid *odgm.Grid, hang chan struct{}) {
	t.Helper()
	hang = make(chan struct{}, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		form, _ := function.CallForm(r.Header.Get("Content-Type"))
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		c, err := function.DecodeCall(form, body, function.Limits{})
		if err != nil {
			t.Error(err)
			return
		}
		switch c.Method {
		case "hang":
			hang <- struct{}{}
			<-r.Context().Done()
			close(hang)
		case "teapot":
			w.Header().Set("Content-Type", "text/x-refusal")
			w.WriteHeader(http.StatusTeapot)
			_, _ = io.WriteString(w, "short and stout")
		default:
			w.Header().Set("Content-Type", form.ReplyType())
			_, _ = w.Write(function.EncodeReply(form, &function.Reply{Payload: c.Payload}))
		}
	}))
	transport := &http.Transport{}
	t.Cleanup(func() { transport.CloseIdleConnections(); server.Close() })
	grid, err := odgm.Open(odgm.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = grid.Close(context.Background()) })
	class := odgm.Class{Name: name, Package: "example", Partitions: 3, Methods: map[string]call.Method{}}
	for _, m := range []string{"echo", "teapot", "hang"} {
		class.Methods[m] = call.Method{Name: m, Function: "fn", URL: server.URL, Transport: transport, Timeout: time.Minute}
	}
	class.Methods["reboot"], class.Devices = call.Method{Name: "reboot", Device: true}, &odgm.Devices{OfflineAfter: time.Hour}
	if err := grid.Deploy(t.Context(), class); err != nil {
		t.Fatal(err)
	}
	return grid, hang
}

func at(id string) odgm.Target {
	return odgm.Target{Class: name, Partition: odgm.AnyPartition, ID: id}
}

// TestFaultsTravelWhole checks that faults have the same fields whether they come from the grid
// itself or through a client.
func TestFaultsTravelWhole(t *testing.T) {
	grid, _ := open(t)
	client := remotetest.Link(t, grid)
	version := uint64(7)
	for _, do := range []func(g gridLike) error{
		func(g gridLike) error {
			_, err := g.Invoke(t.Context(), call.Call{Method: "teapot"}, at("a"))
			return err
		},
		func(g gridLike) error {
			_, err := g.Invoke(t.Context(), call.Call{Method: "none"}, at("a"))
			return err
		},
		func(g gridLike) error { _, _, err := g.Get(t.Context(), at("absent"), object.Everything); return err },
		func(g gridLike) error { _, _, err := g.Get(t.Context(), at("bad id"), object.Everything); return err },
		func(g gridLike) error {
			_, _, err := g.Get(t.Context(), odgm.Target{Class: name, Partition: 9, ID: "a"}, object.Everything)
			return err
		},
		func(g gridLike) error {
			_, _, err := g.Get(t.Context(), odgm.Target{Class: "no.class", ID: "a"}, object.Everything)
			return err
		},
		func(g gridLike) error {
			_, err := g.Write(t.Context(), at("a"), object.Change{Expect: object.Expect{Version: &version, Present: true}}, odgm.WriteOptions{})
			return err
		},
	} {
		want, got := fault.From(do(grid)), fault.From(do(client))
		if want == nil || got == nil || got.Code != want.Code || got.Message != want.Message || got.Status != want.Status ||
			!bytes.Equal(got.Body, want.Body) || got.ContentType != want.ContentType || got.RetryAfter != want.RetryAfter {
			t.Errorf("got %+v\nwant %+v", got, want)
		}
	}
}

type gridLike = interface {
	Get(context.Context, odgm.Target, object.Selector) (object.Object, object.Ref, error)
	Write(context.Context, odgm.Target, object.Change, odgm.WriteOptions) (odgm.Written, error)
	Invoke(context.Context, call.Call, odgm.Target) (call.Answer, error)
}

func TestClassesAreTold(t *testing.T) {
	grid, _ := open(t)
	client := remotetest.Link(t, grid)
	want, _ := grid.Class(name)
	got, err := client.Class(name)
	for m, b := range want.Methods {
		b.URL, b.Transport = "", nil // only the grid has these values
		want.Methods[m] = b
	}
	got.Disabled, want.Disabled = nil, nil
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v, %v\nwant %+v", got, err, want)
	}
	if err := grid.Undeploy(t.Context(), name, true); err != nil {
		t.Fatal(err)
	}
	until(t, "removed", func() bool { _, err := client.Class(name); return fault.CodeOf(err) == fault.NoClass })
}

// TestCancel checks that canceling the caller's context cancels the function.
func TestCancel(t *testing.T) {
	grid, hang := open(t)
	client := remotetest.Link(t, grid)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-hang
		cancel()
	}()
	if _, err := client.Invoke(ctx, call.Call{Method: "hang"}, at("a")); fault.CodeOf(err) != fault.Cancelled {
		t.Errorf("got %v", err)
	}
	select {
	case <-hang:
	case <-time.After(20 * time.Second):
		t.Error("the function goes on")
	}
}

// TestCancelReads gives up reads that can take long. The grid ends them.
func TestCancelReads(t *testing.T) {
	begun, ended := make(chan struct{}, 1), make(chan struct{}, 1)
	grid, err := odgm.Open(odgm.Config{Confirm: func(ctx context.Context) error {
		begun <- struct{}{}
		<-ctx.Done()
		ended <- struct{}{}
		return ctx.Err()
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = grid.Close(context.Background()) })
	if err := grid.Deploy(t.Context(), odgm.Class{Name: name, Package: "example", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	client := remotetest.Link(t, grid)
	for what, read := range map[string]func(context.Context) error{
		"query": func(ctx context.Context) error {
			_, _, err := client.Query(ctx, name, odgm.AnyPartition, odgm.Query{Where: "a == 1"})
			return err
		},
		"summary": func(ctx context.Context) error {
			_, err := client.Summarise(ctx, name, odgm.AnyPartition, odgm.Summary{Where: "a == 1"})
			return err
		},
		"list from a row on": func(ctx context.Context) error {
			_, _, err := client.ListObjects(ctx, name, odgm.AnyPartition, object.Page{Cursor: object.RowCursor(1e6)})
			return err
		},
		"search for a row": func(ctx context.Context) error {
			_, _, err := client.ListObjects(ctx, name, odgm.AnyPartition, object.Page{Cursor: object.PlaceCursor([]byte("\x00\x00o"))})
			return err
		},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			<-begun
			cancel()
		}()
		if err := read(ctx); fault.CodeOf(err) != fault.Cancelled {
			t.Errorf("%s: %v", what, err)
		}
		select {
		case <-ended:
		case <-time.After(20 * time.Second):
			t.Fatalf("the %s goes on", what)
		}
	}
}

// TestDevice has an entrance in another process report what it knows of a device.
func TestDevice(t *testing.T) {
	grid, _ := open(t)
	client := remotetest.Link(t, grid)
	want := func(key, value string, measured time.Time) {
		t.Helper()
		e, _, err := client.Entry(t.Context(), at("a"), key)
		if err != nil || string(e.Data) != value || !measured.IsZero() && e.Measured != measured.UnixNano() {
			t.Errorf("%s is %q of %d, %v; want %q of %v", key, e.Data, e.Measured, err, value, measured)
		}
	}
	write := func(change object.Change, via string) {
		t.Helper()
		if _, err := client.Write(t.Context(), at("a"), change, odgm.WriteOptions{Via: via}); err != nil {
			t.Fatal(err)
		}
	}
	changes, err := client.Subscribe(t.Context(), odgm.StreamFilter{Class: name, Partition: odgm.AnyPartition}, stream.Now)
	if err != nil {
		t.Fatal(err)
	}
	defer changes.Close()
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	write(object.Change{Puts: []object.Entry{{Key: "t", Data: []byte("21"), Measured: noon.UnixNano()}}, Presence: &object.Presence{Online: true, Session: "1", Lease: time.Hour}}, "zenoh")
	want("t", "21", noon)
	want(object.Online, "true", time.Time{})
	if c, err := changes.Next(t.Context()); err != nil || len(c.Entries) != 2 || c.Entries[1].Via != "zenoh" || string(c.Entries[1].Value) != "21" {
		t.Errorf("the change is %+v, %v", c, err)
	}
	write(object.Change{Puts: []object.Entry{{Key: "t", Data: []byte("20"), Measured: noon.Add(-time.Minute).UnixNano()}}, Presence: &object.Presence{Session: "1"}}, "")
	want("t", "21", noon)
	want(object.Online, "false", time.Time{})

	result := make(chan string)
	go func() {
		answer, err := client.Invoke(t.Context(), call.Call{Method: "reboot", Payload: []byte("1")}, at("a"))
		result <- fmt.Sprintf("%s %v", answer.Payload, err)
	}()
	var open []object.Entry
	until(t, "called", func() bool {
		open, _, _, err = client.ListEntries(t.Context(), at("a"), object.Page{Prefix: object.Call})
		return err == nil && len(open) == 1
	})
	write(object.Change{Puts: []object.Entry{{Key: object.Result + open[0].Key[len(object.Call):], Data: open[0].Data}}}, "")
	if got := <-result; got != "1 <nil>" {
		t.Errorf("the result is %s", got)
	}
}

func TestLargeAndMany(t *testing.T) {
	grid, _ := open(t)
	client := remotetest.Link(t, grid)
	large := bytes.Repeat([]byte("0123456789abcdef"), 1<<20)
	put := object.Change{Puts: []object.Entry{{Key: "k", Data: large}}}
	if _, err := client.Write(t.Context(), at("large"), put, odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	if e, _, err := client.Entry(t.Context(), at("large"), "k"); err != nil || !bytes.Equal(e.Data, large) {
		t.Errorf("got %d bytes, %v", len(e.Data), err)
	}
	var running sync.WaitGroup
	for n := range 128 {
		running.Go(func() {
			text := fmt.Sprint(n)
			got, err := client.Invoke(t.Context(), call.Call{Method: "echo", Payload: []byte(text)}, at("o"+text))
			if err != nil || string(got.Payload) != text {
				t.Errorf("call %d gives %q, %v", n, got.Payload, err)
			}
		})
	}
	running.Wait()
}

// TestServerGoesAndComes stops a server and starts it again: callers get an error meanwhile, and a
// stream continues without losing changes.
func TestServerGoesAndComes(t *testing.T) {
	grid, _ := open(t)
	endpoint := remotetest.Router(t)
	first := remotetest.Session(t, endpoint)
	remotetest.Serve(t, first, grid)
	client := remotetest.Client(t, remotetest.Session(t, endpoint))
	until(t, "known", func() bool { _, err := client.Class(name); return err == nil })
	changes, err := client.Subscribe(t.Context(), odgm.StreamFilter{Class: name, Partition: odgm.AnyPartition}, "")
	if err != nil {
		t.Fatal(err)
	}
	defer changes.Close()
	put := object.Change{Puts: []object.Entry{{Key: "k", Data: []byte("v")}}}
	write := func(n int) {
		t.Helper()
		if _, err := grid.Write(t.Context(), at(fmt.Sprintf("o%d", n)), put, odgm.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for n := range 50 {
		write(n)
	}
	if err := first.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	until(t, "told", func() bool {
		_, _, err := client.Get(t.Context(), at("o1"), object.Everything)
		return fault.CodeOf(err) == fault.Unavailable
	})
	for n := range 50 {
		write(50 + n) // no server publishes this change
	}
	remotetest.Serve(t, remotetest.Session(t, endpoint), grid)
	until(t, "back", func() bool { _, _, err := client.Get(t.Context(), at("o1"), object.Everything); return err == nil })
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	seen := map[string]bool{}
	for len(seen) < 100 {
		c, err := changes.Next(ctx)
		if err != nil {
			t.Fatalf("after %d changes: %v", len(seen), err)
		}
		if seen[c.Object] {
			t.Errorf("%s comes twice", c.Object)
		}
		seen[c.Object] = true
	}
}

// TestReconnectionWakes restarts the router. The requests that wait for it must be sent at once, or
// the grid that recognizes them may be gone.
func TestReconnectionWakes(t *testing.T) {
	start := func(endpoint string) *router.Router {
		r, err := router.Open(t.Context(), router.Config{Listen: []string{endpoint}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = r.Close(context.Background()) })
		return r
	}
	r := start("tcp/127.0.0.1:0")
	endpoint := r.Locators()[0]
	session := remotetest.Session(t, endpoint)
	client := remotetest.Client(t, session)
	if err := r.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	until(t, "disconnected", func() bool { return !session.IsConnected() })
	woken := client.Replaced()
	start(endpoint)
	select {
	case <-woken:
	case <-time.After(time.Minute):
		t.Error("waiting requests do not notice that the connection is back")
	}
}

// TestClassWithoutGrid checks that a client which starts while the grid of a class is down reports
// the class as unavailable, not as unknown, for as long as the class exists.
func TestClassWithoutGrid(t *testing.T) {
	endpoint := remotetest.Router(t)
	session := remotetest.Session(t, endpoint)
	key, err := zenoh.NewKeyExpr(keys.Existence + name)
	if err != nil {
		t.Fatal(err)
	}
	token, err := session.Liveliness().DeclareToken(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	client := remotetest.Client(t, remotetest.Session(t, endpoint))
	code := func(class string) fault.Code {
		_, _, err := client.Get(t.Context(), odgm.Target{Class: class, Partition: odgm.AnyPartition, ID: "o"}, object.Everything)
		return fault.CodeOf(err)
	}
	ev := event.Event{ID: "1", Source: "/s", Type: "order"}
	until(t, "unavailable", func() bool { return code(name) == fault.Unavailable && code("other") == fault.NoClass })
	if _, err := client.Dispatch(t.Context(), ev, odgm.Subscribers{Class: name}); fault.CodeOf(err) != fault.Unavailable {
		t.Errorf("an event for the class: %v", err)
	}
	if err := token.Undeclare(t.Context()); err != nil {
		t.Fatal(err)
	}
	until(t, "gone", func() bool { return code(name) == fault.NoClass })
}

// TestClockGoesBack checks that a client requests the classes of a restarted node again, even if
// the node's clock was set back.
func TestClockGoesBack(t *testing.T) {
	endpoint := remotetest.Router(t)
	node := remotetest.Session(t, endpoint)
	client := remotetest.Client(t, remotetest.Session(t, endpoint))
	var class atomic.Value
	answer := func(q *zenoh.Query) {
		payload, err := proto.Marshal(&message.Response{Classes: &message.Classes{Classes: []*message.Class{{Name: class.Load().(string)}}}})
		if err == nil {
			err = q.Reply(t.Context(), q.KeyExpr(), payload, nil)
		}
		if err != nil {
			t.Error(err)
		}
	}
	key, handler := zenoh.MustKeyExpr("oaas/node/fixed"), zenoh.Closure[*zenoh.Query]{Call: answer}
	if _, err := node.DeclareQueryable(t.Context(), key, handler, &zenoh.QueryableOptions{Complete: true}); err != nil {
		t.Fatal(err)
	}
	for _, generation := range []string{"7", "5", "6"} {
		name := "example.of" + generation
		class.Store(name)
		token, err := node.Liveliness().DeclareToken(t.Context(), zenoh.MustKeyExpr("oaas/alive/fixed/"+generation))
		if err != nil {
			t.Fatal(err)
		}
		until(t, name+" is known", func() bool { _, err := client.Class(name); return err == nil })
		if err := token.Undeclare(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func until(t *testing.T, what string, met func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !met(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("still not: %s", what)
		}
	}
}
