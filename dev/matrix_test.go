package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/dev/control"
)

// The callers of the matrix: one without a credential and one with a wrong token;
// the device lab.lamp/t1; somebody without a role; a viewer, a caller, a developer and an operator;
// and a method of class lab.lamp.
const callers = "- wrong device known viewer caller developer operator method"

// Who may use a route or an rpc, for the object lab.lamp/t1 or its class.
const (
	all       = callers
	valid     = "- " + known
	known     = "device " + people
	people    = "known " + lists
	reads     = "device " + lists
	writes    = "device " + senders + " method"
	lists     = viewers + " method"
	viewers   = "viewer " + senders
	senders   = "caller " + develops
	develops  = "developer " + operators
	operators = "operator"
	nobody    = ""
)

// table has everybody who may use a route, or a method of gRPC: the path or the service, and the
// methods.
var table = []struct{ callers, routes string }{
	// Everybody.
	{all, `
		/ GET
		/api/gateway/*path DELETE,GET,PATCH,POST,PUT
		/api/v1/artifacts/:id GET
		/health GET
		/healthz GET
		/livez GET
		/metrics GET
		/mqtt GET
		/openapi.json GET
		/readyz GET
		/ui GET
		/ui/*path GET
		grpc.health.v1.Health Check,List,Watch
		grpc.reflection.v1.ServerReflection ServerReflectionInfo
		grpc.reflection.v1alpha.ServerReflection ServerReflectionInfo
	`},
	// Everybody whose credential holds.
	{valid, `
		/api/v1/access/me GET
	`},
	// Everybody who is known.
	{known, `
		/api/can-i GET
		/api/class GET
		/api/class/:cls/:pid/calls GET
		/api/class/:cls/:pid/objects/:oid/calls GET
		/api/class/:cls/:pid/objects/:oid/invokes/:func POST
		/api/class/:cls/:pid/results/:id DELETE,GET,POST
		/api/class/:cls/:pid/results/:id/calls GET
		/api/class/:cls/bulk-calls GET
		oprc.DataService Stats,Capabilities
		oprc.OprcFunction InvokeObj
	`},
	// The same without devices, which call methods of themselves alone.
	{people, `
		/api/class/:cls/:pid/invokes/:func DELETE,GET,PATCH,POST,PUT
		oprc.OprcFunction InvokeFn
	`},
	// Who may read the object.
	{reads, `
		/api/class/:cls/:pid/objects/:oid GET
		/api/class/:cls/:pid/objects/:oid/entries GET
		/api/class/:cls/:pid/objects/:oid/entries/:key GET
		/api/class/:cls/:pid/objects/:oid/entries/:key/series GET
		/api/class/:cls/:pid/objects/:oid/events GET
		/api/class/:cls/:pid/objects/:oid/history GET
		/api/class/:cls/:pid/objects/:oid/timers GET
		/api/class/:cls/:pid/objects/:oid/timers/:name GET
		/api/class/:cls/:pid/objects/:oid/ws GET
		/devices/:cls/:oid GET
		/devices/:cls/:oid/:key GET
		/devices/:cls/:oid/:key/:name GET
		/devices/:cls/:oid/:key/:name/:part GET
		oprc.DataService Get,GetValue,ListValues,ListTimers,ListHistory,GetSeries
	`},
	// Who may write the object.
	{writes, `
		/api/class/:cls/:pid/objects/:oid DELETE,PATCH,PUT
		/api/class/:cls/:pid/objects/:oid/entries/:key DELETE,PUT
		/api/class/:cls/:pid/objects/:oid/merge POST
		/api/class/:cls/:pid/objects/:oid/revert POST
		/api/class/:cls/:pid/objects/:oid/timers/:name DELETE,PUT
		/devices/:cls/:oid DELETE,POST,PUT
		/devices/:cls/:oid/:key DELETE,POST,PUT
		/devices/:cls/:oid/:key/:name DELETE,POST,PUT
		/devices/:cls/:oid/:key/:name/:part DELETE,POST,PUT
		oprc.DataService Set,Merge,Delete,SetValue,DeleteValue,BatchSetValues,SetTimer,CancelTimer,Revert
	`},
	// Who may read the whole class.
	{lists, `
		/api/class/:cls/:pid/events GET
		/api/class/:cls/:pid/objects GET
		/api/class/:cls/:pid/ws GET
		/api/class/:cls/events GET
		/api/class/:cls/call-stats GET
		/api/class/:cls/indexes GET
		/api/class/:cls/timers GET
		/api/class/:cls/triggers GET
		/api/class/:cls/ws GET
		oprc.DataService ListObjects,Summarise
	`},
	// Who may see what is deployed.
	{viewers, `
		/api/v1/artifacts GET
		/api/v1/class-runtimes GET
		/api/v1/class-runtimes/:id GET
		/api/v1/classes GET
		/api/v1/deployment-status/:id GET
		/api/v1/deployments GET
		/api/v1/deployments/:key GET
		/api/v1/deployments/:key/cluster-mappings GET
		/api/v1/deployments/:key/env-mappings GET
		/api/v1/envs GET
		/api/v1/envs/:name/health GET
		/api/v1/envs/health GET
		/api/v1/functions GET
		/api/v1/local/functions GET
		/api/v1/packages GET
		/api/v1/packages/:name GET
		/api/v1/packages/:name/diff GET
		/api/v1/packages/:name/versions GET
		/api/v1/packages/:name/versions/:version GET
		/api/v1/projects GET
		/api/v1/registry GET
		/api/v1/status GET
		/api/v1/topology GET
		/members GET
		/rules GET
	`},
	// Who may send events.
	{senders, `
		/ POST
		/events POST
		/rules/:name POST
	`},
	// Who may deploy, and mend what was not delivered.
	{develops, `
		/api/class/:cls/:pid/dead-letters GET
		/api/class/:cls/:pid/dead-letters/drop POST
		/api/class/:cls/:pid/dead-letters/replay POST
		/rules/:name DELETE
		/api/v1/activity GET
		/api/v1/artifacts POST
		/api/v1/artifacts/:id DELETE,PUT
		/api/v1/classes/:name DELETE
		/api/v1/deployments POST
		/api/v1/deployments/:key DELETE,PUT
		/api/v1/deployments/:key/rollback POST
		/api/v1/functions/:name/logs GET
		/api/v1/local/functions/:name/logs GET
		/api/v1/packages POST
		/api/v1/packages/:name DELETE,POST
		/api/v1/projects POST
		/api/v1/projects/:package DELETE
		/api/v1/scripts/:package/:function GET
		/api/v1/scripts/build POST
		/api/v1/scripts/compile POST
		/api/v1/scripts/deploy POST
		/api/v1/scripts/test POST
	`},
	// Who decides about access, members and copies.
	{operators, `
		/api/audit GET
		/api/v1/access GET,PUT
		/api/v1/access/tokens GET,POST
		/api/v1/access/tokens/:id DELETE
		/api/v1/backup GET
		/api/v1/restore POST
		/members/:member/:order DELETE,POST
	`},
	// Only the parts of the platform, with their key.
	{nobody, `
		/api/v1/access/document GET
	`},
}

// matrix returns the callers of each route, such as "GET /api/class", and of each method of gRPC,
// such as "oprc.DataService Get".
func matrix() map[string]string {
	all := map[string]string{}
	for _, row := range table {
		for line := range strings.Lines(row.routes) {
			path, methods, _ := strings.Cut(strings.TrimSpace(line), " ")
			for method := range strings.SplitSeq(methods, ",") {
				if strings.HasPrefix(path, "/") {
					all[method+" "+path] = row.callers
				} else if path != "" {
					all[path+" "+method] = row.callers
				}
			}
		}
	}
	return all
}

// lab is a platform that wants credentials, with the callers of the matrix.
type lab struct {
	t      *testing.T
	p      *platform
	url    string
	tokens map[string]string // by caller
	chain  atomic.Pointer[string]
	result string // the id of an asynchronous call
	from   atomic.Uint32
}

// newLab runs the platform until the end of the test.
func newLab(t *testing.T) *lab {
	t.Helper()
	l := &lab{t: t, tokens: map[string]string{"wrong": "oaas_wrong_token"}}
	functions := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if form, ok := function.CallForm(r.Header.Get("Content-Type")); ok && r.Header.Get(function.HeaderMethod) == "" {
			l.chain.Store(new(r.Header.Get(function.HeaderChain)))
			w.Header().Set("Content-Type", form.ReplyType())
			_, _ = w.Write(function.EncodeReply(form, &function.Reply{}))
		}
	}))
	t.Cleanup(functions.Close)
	dataDir := t.TempDir()
	const first = "oaas_first_0123456789ABCDEFGHIJKLMNOP"
	if err := os.WriteFile(filepath.Join(dataDir, tokenName), []byte(first), 0o600); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.url = urlOf(listener.Addr())
	ready := make(chan struct{})
	cfg := Config{Zenoh: "127.0.0.1:0", MQTT: "127.0.0.1:0", DataDir: dataDir, OnReady: func(control.Status) { close(ready) }}.withDefaults()
	registry := prometheus.NewRegistry()
	if l.p, err = openPlatform(t.Context(), cfg, newVariables(), dataDir, l.url, registry); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- l.p.serve(ctx, listener, registry, nil, time.Now()) }()
	t.Cleanup(func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
		if err := l.p.close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	<-ready
	l.tokens["operator"] = first
	for name, token := range map[string]auth.Token{
		"device": {Device: "lab.lamp/t1"}, "known": {}, "viewer": {Role: auth.Viewer}, "caller": {Role: auth.Invoker}, "developer": {Role: auth.Developer},
	} {
		token.Name = name
		if _, l.tokens[name], err = l.p.manager.CreateToken(t.Context(), token); err != nil {
			t.Fatal(err)
		}
	}
	l.must("POST", "/api/v1/packages", `{"name":"lab","classes":[{"key":"lamp","devices":{},"history":{"keep":"1h"},"function_bindings":[
		{"name":"blink","function_key":"f"},{"name":"page","function_key":"f","stateless":true}]}],"functions":[{"key":"f","url":"`+functions.URL+`"}]}`)
	l.must("POST", "/api/v1/deployments", `{"key":"lab","package_name":"lab","class_key":"lamp"}`)
	answer := l.must("POST", "/api/class/lab.lamp/_/objects/t1/invokes/blink", "", "Prefer: respond-async")
	location := answer.Header.Get("Location")
	l.result = location[strings.LastIndexByte(location, '/')+1:]
	l.must("GET", location+"?wait=1m", "")
	return l
}

// do sends a request of a caller, and returns the answer without reading its body.
func (l *lab) do(caller, method, path, body string, headers ...string) *http.Response {
	l.t.Helper()
	r, err := http.NewRequestWithContext(l.t.Context(), method, l.url+path, strings.NewReader(body))
	if err != nil {
		l.t.Fatal(err)
	}
	for _, line := range append(headers, "Content-Type: application/json") {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Set(name, value)
	}
	if caller == "method" {
		r.Header.Set(function.HeaderChain, *l.chain.Load())
	} else if token := l.tokens[caller]; token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: l.dial}
	answer, err := transport.RoundTrip(r)
	if err != nil {
		l.t.Fatalf("%s %s of %s: %v", method, path, caller, err)
	}
	return answer
}

// dial connects from another address each time: the platform is slow to answer one from which many
// wrong credentials come.
func (l *lab) dial(ctx context.Context, network, address string) (net.Conn, error) {
	n := l.from.Add(1)
	from := &net.TCPAddr{IP: net.IPv4(127, 1, byte(n>>8), byte(n))}
	return (&net.Dialer{LocalAddr: from}).DialContext(ctx, network, strings.TrimPrefix(address, "passthrough:///"))
}

func (l *lab) must(method, path, body string, headers ...string) *http.Response {
	l.t.Helper()
	answer := l.do("operator", method, path, body, headers...)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode >= 300 {
		l.t.Fatalf("%s %s: %s %s %v", method, path, answer.Status, text, err)
	}
	return answer
}

// request returns the path, the body and the headers of a harmless request for a route.
func (l *lab) request(method, path string) (string, string, []string) {
	id := "none"
	if strings.Contains(path, "/results/") {
		id = l.result
	}
	fn := "page"
	if strings.Contains(path, ":oid") {
		fn = "blink"
	}
	filled := strings.NewReplacer(":cls", "lab.lamp", ":pid", "_", ":oid", "t1", ":key", "on", ":name", "lab", ":part", "x", ":func", fn, ":id", id,
		":version", "1", ":package", "none", ":function", "f", ":member", "1", ":order", "drain", "*path", "healthz").Replace(path)
	body := map[string]string{
		"PUT /api/class/:cls/:pid/objects/:oid": `{"entries":{}}`, "POST /api/class/:cls/:pid/objects/:oid/merge": `{"entries":{}}`,
		"PATCH /api/class/:cls/:pid/objects/:oid": `{"set":{"on":{"data":"MQ=="}}}`, "PUT /api/class/:cls/:pid/objects/:oid/timers/:name": `{"in":"1h","method":"blink"}`,
		"POST /devices/:cls/:oid": `{"on":1}`, "PUT /devices/:cls/:oid": `{"on":1}`, "PUT /api/v1/access": `{}`,
		"POST /api/class/:cls/:pid/dead-letters/replay": `{"all":true}`, "POST /api/class/:cls/:pid/dead-letters/drop": `{"all":true}`,
	}[method+" "+path]
	switch {
	case strings.HasSuffix(path, "/ws") || path == "/mqtt":
		return filled, "", []string{"Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=="}
	case path == "/" && method == "POST" || path == "/events" || strings.HasPrefix(path, "/rules/"):
		return filled, "{}", []string{"Ce-Specversion: 1.0", "Ce-Id: 1", "Ce-Source: /me", "Ce-Type: nobody.wants"}
	case strings.HasSuffix(path, "/series"):
		filled += "?interval=1m"
	case strings.HasSuffix(path, "/revert"):
		filled += "?as_of=v1"
	case path == "/api/can-i":
		filled += "?do=read&on=lab.lamp/t1"
	}
	return filled, body, nil
}

// rpc calls a method with a harmless request, and returns the status.
func (l *lab) rpc(caller string, method protoreflect.MethodDescriptor) codes.Code {
	l.t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+strings.TrimPrefix(l.url, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return l.dial(ctx, "tcp", address) }))
	if err != nil {
		l.t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	if caller == "method" {
		ctx = metadata.AppendToOutgoingContext(ctx, "oaas-chain", *l.chain.Load())
	} else if token := l.tokens[caller]; token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
	}
	request := dynamicpb.NewMessage(method.Input())
	for name, text := range map[protoreflect.Name]string{
		"cls_id": "lab.lamp", "object_id": "t1", "key": "on", "name": "lab", "delay": "1h", "method": "blink", "interval": "1m",
		"fn_id": map[protoreflect.Name]string{"InvokeFn": "page"}[method.Name()],
	} {
		if f := method.Input().Fields().ByName(name); f != nil && f.Kind() == protoreflect.StringKind {
			if name == "fn_id" && text == "" {
				text = "blink"
			}
			request.Set(f, protoreflect.ValueOfString(text))
		}
	}
	if f := method.Input().Fields().ByName("as_of"); f != nil && method.Name() == "Revert" {
		request.Set(f, protoreflect.ValueOfString("v1"))
	}
	for _, name := range []protoreflect.Name{"object", "value"} {
		if f := method.Input().Fields().ByName(name); f != nil && f.Kind() == protoreflect.MessageKind {
			request.Mutable(f)
		}
	}
	name := fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name())
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, name)
	if err == nil {
		err = stream.SendMsg(request)
	}
	if err == nil {
		err = stream.CloseSend()
	}
	if err == nil || err == io.EOF {
		err = stream.RecvMsg(dynamicpb.NewMessage(method.Output()))
	}
	if err == io.EOF { // an empty list
		return codes.OK
	}
	return status.Code(err)
}

// TestMatrix sends a request of each kind of caller to every route and every rpc. One that is not in
// the matrix fails.
func TestMatrix(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems have only one loopback address")
	}
	l := newLab(t)
	matrix, seen := matrix(), map[string]bool{}
	check := func(name string, admitted func(caller string) (bool, string)) {
		t.Helper()
		row := strings.Replace(name, "HEAD ", "GET ", 1) // which is the same without a body
		want, there := matrix[row]
		seen[row] = true
		var got, details []string
		for _, caller := range strings.Fields(callers) {
			ok, detail := admitted(caller)
			if ok {
				got = append(got, caller)
			}
			details = append(details, caller+" "+detail)
		}
		if !there {
			t.Errorf("%s is not in the matrix: add who may use it. It admits %q", name, got)
		} else if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s admits %q, want %q (%s)", name, got, want, strings.Join(details, ", "))
		}
	}
	for _, route := range l.p.gateway.Routes() {
		if route.Method == http.MethodOptions || route.Method == http.MethodHead && strings.HasSuffix(route.Path, "/ws") {
			continue // that is for everybody, and this answers nobody
		}
		check(route.Method+" "+route.Path, func(caller string) (bool, string) {
			path, body, headers := l.request(route.Method, route.Path)
			answer := l.do(caller, route.Method, path, body, headers...)
			defer answer.Body.Close()
			// Strangers have to learn that they can log in.
			forbidden := answer.StatusCode == http.StatusForbidden && !strings.Contains("- wrong", caller)
			return !forbidden && answer.StatusCode != http.StatusUnauthorized, answer.Status
		})
	}
	for _, service := range l.services() {
		descriptor, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service))
		if err != nil {
			t.Fatal(err)
		}
		methods := descriptor.(protoreflect.ServiceDescriptor).Methods()
		for i := range methods.Len() {
			method := methods.Get(i)
			check(service+" "+string(method.Name()), func(caller string) (bool, string) {
				code := l.rpc(caller, method)
				forbidden := code == codes.PermissionDenied && !strings.Contains("- wrong", caller)
				return !forbidden && code != codes.Unauthenticated, code.String()
			})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(matrix)) {
		if !seen[name] {
			t.Errorf("%s is in the matrix, but not on the platform", name)
		}
	}
}

// errRefused is the answer of MQTT or Zenoh to a caller who is not admitted.
var errRefused = errors.New("refused")

// overMQTT connects as a caller, and publishes or subscribes.
func (l *lab) overMQTT(caller, verb, topic string) error {
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	conn, err := l.dial(ctx, "tcp", l.p.status().MQTT)
	if err != nil {
		return err
	}
	defer conn.Close()
	c, token := paho.NewClient(paho.ClientConfig{Conn: conn}), l.tokens[caller]
	if caller == "method" { // MQTT has no place for its proof, which is no password
		token = *l.chain.Load()
	}
	var code byte
	hello, err := c.Connect(ctx, &paho.Connect{CleanStart: true, Password: []byte(token), PasswordFlag: token != ""})
	switch {
	case err != nil && hello != nil:
		code = hello.ReasonCode
	case err == nil && verb == "publish":
		var answer *paho.PublishResponse
		if answer, err = c.Publish(ctx, &paho.Publish{Topic: topic, QoS: 1, Payload: []byte("1")}); answer != nil {
			code = answer.ReasonCode
		}
	case err == nil:
		var answer *paho.Suback
		if answer, err = c.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: topic}}}); answer != nil {
			code = answer.Reasons[0]
		}
	}
	if code == 0x86 || code == 0x87 { // bad password, not authorized
		return errRefused
	}
	return err
}

// overZenoh sends a query of a caller, with a value if the verb is write. It is the user of the
// session, or else in the attachment, as a method always is.
func (l *lab) overZenoh(caller, verb, key string, attached bool) error {
	user, options := caller, &zenoh.GetOptions{Timeout: time.Minute}
	switch {
	case caller == "method":
		user, options.Attachment = "operator", keys.EncodeAttachment(map[string]string{keys.Chain: *l.chain.Load()})
	case attached && caller != "-":
		user, options.Attachment = "operator", keys.EncodeAttachment(map[string]string{keys.Authorization: "Bearer " + l.tokens[caller]})
	}
	if verb == "write" {
		options.Payload = []byte("1")
	}
	config := zenoh.NewConfigDefault()
	config.Mode, config.Connect.Endpoints, config.Scouting.Multicast.Disabled = zenoh.Client, []string{l.p.status().Zenoh}, true
	config.User, config.Password = auth.ZenohLogin(l.tokens[user])
	s, err := zenoh.Open(l.t.Context(), config)
	if err != nil { // the router can give no reason
		return errRefused
	}
	defer s.Close(context.Background()) //nolint:errcheck // the answer is there
	replies, err := s.Get(l.t.Context(), zenoh.MustKeyExpr(key), "", nil, options)
	if err != nil {
		return err
	}
	reply, answered := <-replies
	if !answered {
		return errors.New("no answer")
	}
	switch err = reply.Err(); {
	case err == nil, strings.Contains(err.Error(), "has already ended"): // the method is admitted, but late
		return nil
	case refusal.MatchString(err.Error()):
		return errRefused
	}
	return err
}

// refusal matches the errors of the router and the grid for callers who are not admitted.
var refusal = regexp.MustCompile(`may not|own object alone|is not valid`)

// TestMatrixOfMessages is TestMatrix for MQTT and Zenoh, with the object of the device and another
// one.
func TestMatrixOfMessages(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems have only one loopback address")
	}
	l := newLab(t)
	l.must("PUT", "/devices/lab.lamp/t1/on", "1")
	l.must("PUT", "/devices/lab.lamp/t2/on", "1")
	for _, row := range []struct{ way, verb, own, other string }{
		{"mqtt", "subscribe", "device " + viewers, viewers},
		{"mqtt", "publish", "device " + senders, senders},
		{"zenoh session", "read", writes, senders + " method"}, // a session cannot be limited to reads
		{"zenoh session", "write", writes, senders + " method"},
		{"zenoh attachment", "read", reads, lists},
		{"zenoh attachment", "write", writes, senders + " method"},
	} {
		for target, want := range map[string]string{"lab.lamp/t1/on": row.own, "lab.lamp/t2/on": row.other} {
			var got []string
			for _, caller := range strings.Fields(callers) {
				var err error
				if row.way == "mqtt" {
					err = l.overMQTT(caller, row.verb, target)
				} else {
					err = l.overZenoh(caller, row.verb, target, row.way == "zenoh attachment")
				}
				if err == nil {
					got = append(got, caller)
				} else if !errors.Is(err, errRefused) {
					t.Errorf("%s: %s %s of %s: %v", row.way, row.verb, target, caller, err)
				}
			}
			if !slices.Equal(got, strings.Fields(want)) {
				t.Errorf("%s: %s %s admits %q, want %q", row.way, row.verb, target, got, want)
			}
		}
	}
}

// services lists those of gRPC.
func (l *lab) services() (names []string) {
	l.t.Helper()
	conn, err := grpc.NewClient(strings.TrimPrefix(l.url, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		l.t.Fatal(err)
	}
	defer conn.Close()
	stream, err := grpc_reflection_v1.NewServerReflectionClient(conn).ServerReflectionInfo(l.t.Context())
	if err == nil {
		err = stream.Send(&grpc_reflection_v1.ServerReflectionRequest{MessageRequest: &grpc_reflection_v1.ServerReflectionRequest_ListServices{}})
	}
	if err != nil {
		l.t.Fatal(err)
	}
	answer, err := stream.Recv()
	if err != nil {
		l.t.Fatal(err)
	}
	for _, s := range answer.GetListServicesResponse().GetService() {
		names = append(names, s.GetName())
	}
	return names
}

// Lists of functions and projects have those of the packages for which their reader has a role.
func TestOnePackage(t *testing.T) {
	l := newLab(t)
	for pkg, want := range map[string]string{"lab": "lab-f", "other": "[]"} {
		var err error
		if _, l.tokens[pkg], err = l.p.manager.CreateToken(t.Context(), auth.Token{Name: pkg, Role: auth.Developer, Package: pkg}); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{control.FunctionsPath, control.ProjectsPath} {
			answer := l.do(pkg, http.MethodGet, path, "")
			text, err := io.ReadAll(answer.Body)
			answer.Body.Close()
			if err != nil || answer.StatusCode != http.StatusOK || !strings.Contains(string(text), want) {
				t.Errorf("%s for a developer of package %s: %s %s %v", path, pkg, answer.Status, text, err)
			}
		}
	}
}

// The audit log has the requests of developers that are refused for another package.
func TestAuditOfOtherPackage(t *testing.T) {
	l, dir := newLab(t), t.TempDir()
	err := os.WriteFile(filepath.Join(dir, "oaas-package.yaml"), []byte("name: team\nclasses: [{key: a}]\n"), 0o644)
	if err == nil {
		_, l.tokens["other"], err = l.p.manager.CreateToken(t.Context(), auth.Token{Name: "other", Role: auth.Developer, Package: "other"})
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ method, path, body, want string }{
		{"POST", control.ProjectsPath, fmt.Sprintf(`{"dir":%q}`, dir), `"deploy","target":"packages/team"`},
		{"DELETE", control.ProjectsPath + "/lab", "", `"deploy","target":"packages/lab"`},
		{"GET", control.FunctionsPath + "/lab-f/logs", "", `"read","target":"functions/lab-f/logs"`},
	} {
		answer := l.do("other", c.method, c.path, c.body)
		if answer.Body.Close(); answer.StatusCode != http.StatusForbidden {
			t.Fatalf("%s %s: %s", c.method, c.path, answer.Status)
		}
		for end := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			answer := l.do("operator", "GET", audit.Path+"?refused=true", "")
			log, err := io.ReadAll(answer.Body)
			if answer.Body.Close(); strings.Contains(string(log), `"caller":"other","issuer":"oaas","action":`+c.want) {
				break
			}
			if time.Now().After(end) {
				t.Fatalf("the log lacks %s %s: %s %v", c.method, c.path, log, err)
			}
		}
	}
}
