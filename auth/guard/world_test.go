package guard

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/internal/leaks"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/remote/remotetest"
)

func TestMain(m *testing.M) { leaks.Main(remotetest.BothWays{M: m}) }

// world is a protected grid with the class iot.lamp.
type world struct {
	t testing.TB
	*Grid
	inner     *odgm.Grid
	authority *auth.Authority
	tokens    map[string]string // by the names of their owners

	mu    sync.Mutex
	chain string // that a method of a lamp received last
	by    string // the client that called it, and its issuer

	claims sync.RWMutex // locked while the method claim must not answer
}

// holdClaims keeps the method claim, which makes its client the owner, from answering.
func (w *world) holdClaims() (release func()) {
	w.claims.Lock()
	return w.claims.Unlock
}

var secret = []byte("of the chains")

// newWorld deploys the class with the changes of the tests.
func newWorld(t testing.TB, change ...func(*odgm.Class)) *world {
	t.Helper()
	w := &world{t: t, tokens: map[string]string{}}
	functions := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		form, _ := function.CallForm(r.Header.Get("Content-Type"))
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		c, err := function.DecodeCall(form, body, function.Limits{})
		if err != nil {
			http.Error(rw, err.Error(), http.StatusBadRequest)
			return
		}
		w.mu.Lock()
		w.chain = r.Header.Get(function.HeaderChain)
		w.by = strings.TrimSpace(r.Header.Get(function.HeaderCaller) + " " + r.Header.Get(function.HeaderCallerIssuer))
		w.mu.Unlock()
		reply := &function.Reply{Payload: c.Payload}
		if c.Method == "claim" {
			w.claims.RLock()
			defer w.claims.RUnlock()
			reply.Set = []function.Entry{{Key: "owner", Value: function.Value{Data: []byte(r.Header.Get(function.HeaderCaller))}}}
		}
		rw.Header().Set("Content-Type", form.ReplyType())
		_, _ = rw.Write(function.EncodeReply(form, reply))
	}))
	t.Cleanup(functions.Close)
	var err error
	if w.inner, err = odgm.Open(odgm.Config{ChainSecret: secret}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.inner.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	methods := map[string]call.Method{}
	for _, name := range []string{"blink", "reset"} {
		methods[name] = call.Method{Name: name, Function: "f", URL: functions.URL, Timeout: time.Minute}
	}
	lamp := odgm.Class{Name: "iot.lamp", Package: "iot", Partitions: 2, Engine: backend.Memory, Methods: methods, Access: map[string]string{"reset": odgm.Internal}}
	for _, fn := range change {
		fn(&lamp)
	}
	other := odgm.Class{Name: "shop.cart", Package: "shop", Partitions: 1, Engine: backend.Memory, Methods: methods}
	for _, class := range []odgm.Class{lamp, other} {
		if err := w.inner.Deploy(context.Background(), class); err != nil {
			t.Fatal(err)
		}
	}
	w.authority = auth.NewAuthority(auth.Config{})
	var grid Inner = w.inner
	if remotetest.Remotely() {
		grid = remotetest.Link(t, w.inner)
	}
	w.Grid = New(grid, Options{Authority: w.authority, ChainSecret: secret})
	document := &auth.Document{Revision: 1, Protected: true}
	for _, owner := range []auth.Token{
		{Name: "alice"}, {Name: "bob"}, {Name: "viewer", Role: auth.Viewer}, {Name: "caller", Role: auth.Invoker},
		{Name: "developer", Role: auth.Developer}, {Name: "operator", Role: auth.Operator},
		{Name: "shopkeeper", Role: auth.Operator, Package: "shop"}, {Name: "device", Device: "iot.lamp/l1"},
	} {
		token, text := auth.NewToken(owner, time.Now())
		document.Tokens, w.tokens[owner.Name] = append(document.Tokens, token), text
	}
	if err := w.authority.Set(document); err != nil {
		t.Fatal(err)
	}
	return w
}

// as returns the context of a request of somebody: the owner of a token, "platform", or "unknown".
func (w *world) as(name string) context.Context {
	w.t.Helper()
	if name == "platform" {
		return auth.With(context.Background(), auth.Platform)
	}
	ctx, err := w.Recognize(context.Background(), w.tokens[name], "")
	if err != nil {
		w.t.Fatal(err)
	}
	return ctx
}

// asMethod returns the context of a request by a method of a class that is running on an object.
func (w *world) asMethod(class string) context.Context {
	w.t.Helper()
	if _, err := w.inner.Invoke(context.Background(), call.Call{Method: "blink"}, at(class, "m")); err != nil {
		w.t.Fatal(err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	ctx, err := w.Recognize(context.Background(), "", w.chain)
	if err != nil {
		w.t.Fatal(err)
	}
	return ctx
}

func at(class, id string) odgm.Target {
	return odgm.Target{Class: class, Partition: odgm.AnyPartition, ID: id}
}

// put writes entries of an object, whose keys and values alternate, for the platform.
func (w *world) put(id string, entries ...string) {
	w.t.Helper()
	if _, err := w.inner.Write(context.Background(), at("iot.lamp", id), change(entries...), odgm.WriteOptions{}); err != nil {
		w.t.Fatal(err)
	}
}

func change(entries ...string) (c object.Change) {
	for i := 0; i < len(entries); i += 2 {
		c.Puts = append(c.Puts, object.Entry{Key: entries[i], Data: []byte(entries[i+1])})
	}
	return c
}
