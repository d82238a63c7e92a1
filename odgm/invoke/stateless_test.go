package invoke

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// plain calls a stateless function with an HTTP request.
func (w *world) plain(t *testing.T, name string, body string, header http.Header) (call.Answer, error) {
	t.Helper()
	m, err := w.method(name)
	if err != nil {
		t.Fatal(err)
	}
	c := call.Call{Ref: object.Ref{Class: class}, Method: name, Payload: []byte(body)}
	if header != nil {
		c.Request = &http.Request{Method: http.MethodPut, URL: &url.URL{Path: "/of/the/gateway", RawQuery: "id=7&unit="}, Header: header}
		c.ContentType = header.Get("Content-Type")
	}
	return w.executor.Invoke(t.Context(), nil, m, c)
}

func TestStatelessGetsTheRequestAsItIs(t *testing.T) {
	w := newWorld(t)
	var got *request
	w.on("echo", func(rw http.ResponseWriter, r *request) {
		got = r
		rw.Header().Set("Content-Type", "text/x-echo")
		rw.Header().Set("Ce-Type", "answer")
		rw.Header().Set("Keep-Alive", "timeout=5")
		rw.WriteHeader(http.StatusAccepted)
		_, _ = rw.Write(r.body)
	}, stateless)
	a, err := w.plain(t, "echo", "body", http.Header{
		"Content-Type": {"text/plain"}, "Ce-Id": {"their-id"}, "Ce-Type": {"theirs"}, "Ce-Source": {"/them"}, "Ce-Specversion": {"1.0"}, "X-Own": {"1", "2"},
		"Connection": {"close, X-Hop"}, "X-Hop": {"1"}, "Te": {"trailers"}, "Content-Length": {"999"}, "Oaas-Chain": {"forged"}, "Oaas-Depth": {"99"},
		"Oaas-Subject": {"forged"}, "Oaas-Issuer": {"forged"}, "Oaas_subject": {"forged"}, "X_own": {"1"}, "Oaas-Request": {"GET /forged"},
	})
	if err != nil {
		t.Fatal(err)
	}
	h := got.http.Header
	for name, want := range map[string]string{
		"Content-Type": "text/plain", "Ce-Id": "their-id", "Ce-Type": "theirs", "Ce-Source": "/them", "Ce-Subject": "", "X-Hop": "", "Te": "",
		"Oaas-Subject": "", "Oaas-Issuer": "", "Oaas_subject": "", "X_own": "1", "Oaas-Request": "", "Oaas-Depth": "0", "Oaas-Class": class, "Oaas-Method": "echo",
	} {
		if h.Get(name) != want {
			t.Errorf("header %s is %q, want %q", name, h.Get(name), want)
		}
	}
	if strings.Join(h.Values("X-Own"), " ") != "1 2" || string(got.body) != "body" || got.http.Method != http.MethodPut || got.http.URL.String() != "/?id=7&unit=" {
		t.Errorf("got %s %s %v %q", got.http.Method, got.http.URL, h, got.body)
	}
	if chain := mustParse(got.meta.Chain); len(chain) != 1 || chain[0].Ref.ID != "" || chain[0].Method != "echo" {
		t.Errorf("chain %v", chain)
	}
	if a.Status != http.StatusAccepted || string(a.Payload) != "body" || a.ContentType != "text/x-echo" || a.Header.Get("Ce-Type") != "answer" ||
		a.Header.Get("Keep-Alive") != "" || a.Header.Get("Content-Length") != "" {
		t.Errorf("answer %+v", a)
	}
}

// TestStatelessUnusualRequest checks that what some clients send reaches functions in a form that
// HTTP servers in all languages read alike, as the signature covers it.
func TestStatelessUnusualRequest(t *testing.T) {
	w := newWorld(t)
	var got *request
	w.on("echo", func(_ http.ResponseWriter, r *request) { got = r }, stateless)
	m, err := w.method("echo")
	if err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string]string{"q=à+la&x=%c3": "q=%C3%A0+la&x=%c3", "q=\xe0;\"": "q=%E0;\"", "a|b": "a|b"} {
		c := call.Call{Ref: object.Ref{Class: class}, Method: "echo", Request: &http.Request{
			Method: http.MethodGet, URL: &url.URL{RawQuery: query}, Header: http.Header{"Content-Type": {"", "text/plain"}},
		}}
		if _, err := w.executor.Invoke(t.Context(), nil, m, c); err != nil {
			t.Fatal(err)
		}
		if types := got.http.Header["Content-Type"]; got.http.URL.RawQuery != want || len(types) > 0 {
			t.Errorf("%q arrives as %q with the types %q", query, got.http.URL.RawQuery, types)
		}
	}
}

func TestStatelessWithoutRequestIsACloudEvent(t *testing.T) {
	w := newWorld(t)
	var got *request
	w.on("echo", func(rw http.ResponseWriter, r *request) { got = r }, stateless)
	if _, err := w.plain(t, "echo", "", nil); err != nil {
		t.Fatal(err)
	}
	h := got.http.Header
	if h.Get("Ce-Type") != "oaas.method.call" || h.Get("Ce-Id") == "" || h.Get("Ce-Subject") != "echo" || h.Get("Content-Type") != "" || h.Get("Accept") != "" {
		t.Errorf("headers %v", h)
	}
}

func TestStatelessFailures(t *testing.T) {
	w := newWorld(t)
	w.on("fail", answer(418, "text/plain", "teapot"), stateless)
	_, err := w.plain(t, "fail", "", nil)
	if e := wantCode(t, err, fault.FunctionError); e.Status != 418 || string(e.Body) != "teapot" || e.ContentType != "text/plain" {
		t.Errorf("got %+v", e)
	}
	w.on("half", rawAnswer("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nx"), stateless)
	_, err = w.plain(t, "half", "", nil)
	wantCode(t, err, fault.BadReply)
	w.on("gone", nil, stateless, func(m *call.Method) { m.URL = nobody })
	_, err = w.plain(t, "gone", "", nil)
	wantCode(t, err, fault.FunctionUnavailable)
	n := 0
	w.on("flaky", func(rw http.ResponseWriter, r *request) {
		if n++; n == 1 {
			rw.WriteHeader(503)
		}
	}, stateless, retries(1))
	if _, err := w.plain(t, "flaky", "", nil); err != nil {
		t.Error(err)
	}
}

// leaving is a transport whose caller leaves as soon as the function has answered.
type leaving struct {
	http.RoundTripper
	leave func()
}

func (l leaving) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := l.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	resp.Body = io.NopCloser(bytes.NewReader(body))
	l.leave()
	return resp, err
}

// TestCallerLeavesAfterTheAnswer checks that a call counts as completed for triggers if the caller
// disconnects after a stateless function or a container has responded.
func TestCallerLeavesAfterTheAnswer(t *testing.T) {
	w := newWorld(t)
	target := &record.Target{Class: class, Object: "log", Method: "note"}
	w.configure(&record.ClassConfig{Triggers: []*record.ClassTrigger{
		{Name: "done", On: oprc.EventType_EVENT_TYPE_FUNC_COMPLETE, Target: target},
		{Name: "failed", On: oprc.EventType_EVENT_TYPE_FUNC_ERROR, Target: target},
	}})
	w.on("plain", answer(200, "text/plain", "done"), stateless)
	w.contain("contained", func(context.Context, *oprc.ObjectInvocationRequest) (*oprc.InvocationResponse, error) {
		return okay("done")
	})
	for n, c := range []call.Call{{Ref: ref(""), Method: "plain"}, {Ref: ref("o"), Method: "contained"}} {
		ctx, cancel := context.WithCancel(t.Context())
		m, err := w.method(c.Method)
		if err != nil {
			t.Fatal(err)
		}
		m.Transport = leaving{m.Transport, cancel}
		if _, err := w.executor.Invoke(ctx, w.shard, m, c); err != nil {
			t.Errorf("%s: %v", c.Method, err)
		}
		events := w.events()
		if len(events) != n+1 || events[n].GetKind() != oprc.EventType_EVENT_TYPE_FUNC_COMPLETE {
			t.Fatalf("%s: events %v, want a completion", c.Method, events)
		}
	}
}

// TestStatelessCompression has a function that compresses its answers for callers that accept it,
// as browsers do. A failure reaches the caller without its headers, so its body must not be
// compressed.
func TestStatelessCompression(t *testing.T) {
	w := newWorld(t)
	w.on("fail", func(rw http.ResponseWriter, r *request) {
		var body io.Writer = rw
		if strings.Contains(r.http.Header.Get("Accept-Encoding"), "gzip") {
			rw.Header().Set("Content-Encoding", "gzip")
			compressed := gzip.NewWriter(rw)
			defer compressed.Close()
			body = compressed
		}
		rw.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(body, "no such colour")
	}, stateless)
	_, err := w.plain(t, "fail", "", http.Header{"Accept-Encoding": {"gzip, br"}})
	if e := wantCode(t, err, fault.FunctionError); e.Status != http.StatusBadRequest || string(e.Body) != "no such colour" {
		t.Errorf("got %d %q", e.Status, e.Body)
	}
}

// The response of a function reaches the caller unchanged, also a redirect, or a refusal with the
// required authentication.
func TestStatelessAnswersAsItLikes(t *testing.T) {
	w := newWorld(t)
	w.on("moved", func(rw http.ResponseWriter, _ *request) {
		rw.Header().Set("Location", "/elsewhere")
		rw.WriteHeader(http.StatusFound)
	}, stateless)
	a, err := w.plain(t, "moved", "", nil)
	if err != nil || a.Status != http.StatusFound || a.Header.Get("Location") != "/elsewhere" {
		t.Errorf("a redirect is %+v, %v", a, err)
	}
	w.on("login", func(rw http.ResponseWriter, _ *request) {
		rw.Header().Set("WWW-Authenticate", "Basic")
		rw.WriteHeader(http.StatusUnauthorized)
	}, stateless)
	a, err = w.plain(t, "login", "", nil)
	wantCode(t, err, fault.FunctionError)
	if a.Status != http.StatusUnauthorized || a.Header.Get("WWW-Authenticate") != "Basic" {
		t.Errorf("a refusal is %+v", a)
	}
}

// A streamed response is forwarded as a stream if the caller accepts one. The call completes when
// the stream ends.
func TestStatelessStreams(t *testing.T) {
	w := newWorld(t)
	w.reply("add", add)
	next := make(gate)
	w.on("count", func(rw http.ResponseWriter, r *request) {
		_, _ = io.WriteString(rw, "one ")
		rw.(http.Flusher).Flush()
		next.wait(r)
		w.mustInvoke("x", "add", behalf(r)) // which only a running call may
		_, _ = io.WriteString(rw, "two")
	}, stateless, within(time.Minute))
	m, err := w.method("count")
	if err != nil {
		t.Fatal(err)
	}
	a, err := w.executor.Invoke(t.Context(), nil, m, call.Call{Ref: object.Ref{Class: class}, Method: "count", Streams: true})
	if err != nil || a.Body == nil {
		t.Fatalf("%+v, %v", a, err)
	}
	first := make([]byte, 4)
	if _, err := io.ReadFull(a.Body, first); err != nil || string(first) != "one " {
		t.Fatalf("%q, %v", first, err)
	}
	close(next)
	rest, err := io.ReadAll(a.Body)
	if err != nil || string(rest) != "two" {
		t.Errorf("%q, %v", rest, err)
	}
	if err := a.Body.Close(); err != nil {
		t.Error(err)
	}
	w.wantState("x", "n", "1")
	if a, err := w.plain(t, "count", "", nil); err != nil || string(a.Payload) != "one two" {
		t.Errorf("who takes no streams gets %+v, %v", a, err)
	}
}

func TestStatelessMayCallOnBehalfOfItself(t *testing.T) {
	w := newWorld(t)
	w.reply("add", add)
	var late string
	w.on("fan", func(rw http.ResponseWriter, r *request) {
		late = r.meta.Chain
		w.mustInvoke("x", "add", behalf(r))
		w.mustInvoke("y", "add", behalf(r))
	}, stateless)
	if _, err := w.plain(t, "fan", "", nil); err != nil {
		t.Fatal(err)
	}
	w.wantState("x", "n", "1")
	w.wantState("y", "n", "1")
	wantCode(t, w.write(t.Context(), late, "x", "n", "9"), fault.StaleCall)
}

// A client cannot have a stateless function run another method, by a request that looks like a call.
func TestStatelessRefusesCallsOfClients(t *testing.T) {
	w := newWorld(t)
	w.on("echo", func(http.ResponseWriter, *request) {}, stateless)
	for _, kind := range []string{function.JSONCallType, function.BinaryCallType + "; x=y", " Application/VND.oaas.call+json"} {
		if _, err := w.plain(t, "echo", `{"class":"shop.cart","method":"secret"}`, http.Header{"Content-Type": {kind}}); fault.CodeOf(err) != fault.UnsupportedType {
			t.Errorf("%s: %v", kind, err)
		}
	}
	if w.called("echo") > 0 {
		t.Error("the function was called")
	}
}
