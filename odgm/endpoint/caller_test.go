package endpoint

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenohenv"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// login opens a session on the network with a user.
func (r *rig) login(user, password string) (*zenoh.Session, error) {
	config := zenoh.NewConfigDefault()
	config.Mode, config.Connect.Endpoints, config.Scouting.Multicast.Disabled = zenoh.Client, []string{r.address}, true
	config.User, config.Password = user, password
	s, err := zenoh.Open(r.t.Context(), config)
	if err == nil {
		r.cleanup(s.Close)
	}
	return s, err
}

// On a protected platform, the router admits the owners of tokens, and the grid lets each request do
// what its caller may.
func TestCallers(t *testing.T) {
	authority, text := auth.NewAuthority(auth.Config{}), map[string]string{}
	document := auth.Document{Protected: true}
	for _, owner := range []auth.Token{
		{Name: "t1", Device: "iot.lamp/t1"}, {Name: "reader", Role: auth.Viewer}, {Name: "writer", Role: auth.Invoker, Package: "iot"},
	} {
		token, secret := auth.NewToken(owner, time.Now())
		document.Tokens, text[owner.Name] = append(document.Tokens, token), secret
	}
	if err := authority.Set(&document); err != nil {
		t.Fatal(err)
	}
	r := newGuardedRig(t, Config{}, authority)
	r.deploy(odgm.Class{Name: "iot.lamp", Package: "iot", Devices: &odgm.Devices{}})
	r.deploy(odgm.Class{Name: "iot.lab.oven", Package: "iot.lab", Devices: &odgm.Devices{}})

	for name, said := range map[string]string{"": "needs a user", "nobody": "no valid token", "reader": "may not use Zenoh"} {
		user, password := auth.ZenohLogin(text[name])
		if name == "nobody" {
			user, password = name, "x"
		}
		if _, err := r.login(user, password); err == nil {
			t.Errorf("user %q is admitted", name)
		}
		until(t, "the log tells why user "+name+" is refused", func() bool { return strings.Contains(r.log.String(), said) })
	}
	if _, err := r.login(zenohenv.Parts, accessKey); err != nil {
		t.Errorf("a part of the platform is refused: %v", err)
	}
	device, err := r.login(auth.ZenohLogin(text["t1"]))
	if err != nil {
		t.Fatal(err)
	}
	writer, err := r.login(auth.ZenohLogin(text["writer"]))
	if err != nil {
		t.Fatal(err)
	}

	// A device has its own object alone.
	if _, err := device.Liveliness().DeclareToken(t.Context(), zenoh.MustKeyExpr("iot.lamp/t1")); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"iot.lamp/t2/light", "example.record/t1/light", "iot.lamp/t1/light"} {
		if err := device.Put(t.Context(), zenoh.MustKeyExpr(key), []byte("on"), &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock}); err != nil {
			t.Fatal(err)
		}
	}
	value := func(s *zenoh.Session, key string, o *zenoh.GetOptions) string {
		t.Helper()
		list := r.askOn(s, key, nil, o)
		if len(list) != 1 {
			t.Fatalf("%s has the answers %v", key, list)
		}
		return string(list[0].payload) + list[0].failure
	}
	until(t, "the device is on", func() bool { return value(writer, "iot.lamp/t1/light", nil) == "on" })
	until(t, "the device is online", func() bool { return value(device, "iot.lamp/t1/online", nil) == "true" })
	if got := value(device, "iot.lamp/t2/light", nil); !strings.Contains(got, "may not query") {
		t.Errorf("the device reads another one: %s", got)
	}
	if got := value(writer, "iot.lamp/t2/light", nil); !strings.Contains(got, "t2") || strings.Contains(got, "may not query") {
		t.Errorf("the device has written another one: %s", got)
	}

	// A package whose name begins with that of another one is not part of it.
	for _, key := range []string{"iot.lab.oven/o1/heat", "iot.$*/o1/heat", "iot.lamp/t3/light"} {
		if err := writer.Put(t.Context(), zenoh.MustKeyExpr(key), []byte("on"), &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock}); err != nil {
			t.Fatal(err)
		}
	}
	until(t, "the lamp is on", func() bool { return value(writer, "iot.lamp/t3/light", nil) == "on" })
	if got := value(writer, "iot.lab.oven/o1/heat", nil); !strings.Contains(got, "may not query") {
		t.Errorf("the writer reads an object of another package: %s", got)
	}
	if got := value(r.client, "iot.lab.oven/o1/heat", nil); !strings.Contains(got, "o1") {
		t.Errorf("the writer has written an object of another package: %s", got)
	}

	// What the grid has not judged is for the device alone.
	hears := func(s *zenoh.Session) *atomic.Int32 {
		heard := new(atomic.Int32)
		_, err := s.DeclareSubscriber(t.Context(), zenoh.MustKeyExpr("iot.lamp/t1/desired/**"), zenoh.Closure[zenoh.Sample]{Call: func(zenoh.Sample) { heard.Add(1) }}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return heard
	}
	others, own := hears(writer), hears(device)
	until(t, "the device is told what others want", func() bool {
		value(writer, "iot.lamp/t1/desired/light", &zenoh.GetOptions{Payload: fmt.Appendf(nil, "%d", own.Load())})
		value(writer, "iot.lamp/t1/desired/light", &zenoh.GetOptions{Payload: []byte("again")})
		return own.Load() > 1
	})
	if n := others.Load(); n > 0 {
		t.Errorf("another session gets %d publications", n)
	}

	// The credential of a request counts, not the session.
	as := func(credential string, payload []byte) *zenoh.GetOptions {
		return &zenoh.GetOptions{Payload: payload, Attachment: keys.EncodeAttachment(map[string]string{keys.Authorization: "Bearer " + credential})}
	}
	if got := value(r.client, "iot.lamp/t1/light", as(text["reader"], nil)); got != "on" {
		t.Errorf("a reader gets %s", got)
	}
	for credential, said := range map[string]string{text["reader"]: "may not write", text["reader"] + "x": "not valid", "x": "neither"} {
		if got := value(r.client, "iot.lamp/t1/light", as(credential, []byte("off"))); !strings.Contains(got, said) {
			t.Errorf("the answer is %s, want %s", got, said)
		}
	}
	if got := value(r.client, "iot.lamp/t1/light", &zenoh.GetOptions{Payload: []byte("off")}); got != "" {
		t.Errorf("a session without a credential cannot write: %s", got)
	}

	wrong := &zenoh.GetOptions{Attachment: keys.EncodeAttachment(map[string]string{keys.Authorization: "secret"})}
	if got := value(r.client, "iot.lamp/t1/light", wrong); !strings.Contains(got, "want Authorization: Bearer TOKEN") {
		t.Errorf("the answer to a wrong attachment is %s", got)
	}

	// A session ends with the token of its user.
	document.Tokens = document.Tokens[1:]
	next := document
	if err := authority.Set(&next); err != nil {
		t.Fatal(err)
	}
	until(t, "the device is disconnected", func() bool { return !device.IsConnected() })
	if !writer.IsConnected() {
		t.Error("another session has ended, too")
	}

	// An open platform asks nobody, and ignores what is sent.
	if err := authority.Set(&auth.Document{}); err != nil {
		t.Fatal(err)
	}
	guest, err := r.login("", "")
	if err != nil {
		t.Fatal(err)
	}
	if got := value(guest, "iot.lamp/t1/light", wrong); got != "off" {
		t.Errorf("an open platform answers %s", got)
	}
}

// Who has a session with the token of a platform is its owner for the rules of classes and the audit
// log, although the messages have no credential.
func TestUsersOfSessions(t *testing.T) {
	authority, text := auth.NewAuthority(auth.Config{}), map[string]string{}
	document := auth.Document{Protected: true}
	for _, owner := range []auth.Token{
		{Name: "t1", Device: "iot.lamp/t1"}, {Name: "a1", Device: "iot.lamp/a1"}, {Name: "alice", Role: auth.Invoker, Package: "iot"}, {Name: "root", Role: auth.Operator},
	} {
		token, secret := auth.NewToken(owner, time.Now())
		document.Tokens, text[owner.Name] = append(document.Tokens, token), secret
	}
	if err := authority.Set(&document); err != nil {
		t.Fatal(err)
	}
	r := newGuardedRig(t, Config{}, authority)
	mine := "caller.subject == object.entries.owner"
	r.deploy(odgm.Class{Name: "iot.lamp", Package: "iot", Partitions: 2, Devices: &odgm.Devices{}, Rights: &opackage.Access{Read: mine, Write: mine}})
	r.deploy(odgm.Class{Name: "iot.lab.oven", Package: "iot.lab", Devices: &odgm.Devices{}})
	sessions := map[string]*zenoh.Session{}
	for name := range text {
		s, err := r.login(auth.ZenohLogin(text[name]))
		if err != nil {
			t.Fatal(err)
		}
		sessions[name] = s
	}
	put := func(name, key, value string) {
		t.Helper()
		if err := sessions[name].Put(t.Context(), zenoh.MustKeyExpr(key), []byte(value), &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock}); err != nil {
			t.Fatal(err)
		}
	}
	value := func(name, key string, payload []byte) string {
		t.Helper()
		list := r.askOn(sessions[name], key, nil, &zenoh.GetOptions{Payload: payload})
		if len(list) != 1 {
			return fmt.Sprint(len(list), " answers")
		}
		return string(list[0].payload) + list[0].failure
	}

	// A device writes its own object, whatever the rules are, and others see only theirs.
	put("t1", "iot.lamp/t1/light", "on")
	until(t, "the device is on", func() bool { return value("t1", "iot.lamp/t1/light", nil) == "on" })
	put("alice", "iot.lamp/a1", `{"owner": "alice", "light": 1}`)
	until(t, "alice has a lamp", func() bool { return value("alice", "iot.lamp/a1/light", nil) == "1" })
	if got := value("alice", "iot.lamp/t1/light", nil); !strings.Contains(got, "No object exists") {
		t.Errorf("alice reads the lamp of nobody: %s", got)
	}
	if got := value("alice", "iot.lamp/t1/light", []byte("off")); !strings.Contains(got, "alice may not write") {
		t.Errorf("alice writes the lamp of nobody: %s", got)
	}
	if got := value("root", "iot.lamp/t1/light", nil); got != "on" {
		t.Errorf("an operator gets %s", got)
	}

	// An object with the same id in another partition is not the device.
	other := 1 - odgm.PartitionOf("t1", 2)
	if got := value("t1", fmt.Sprintf("oprc/iot.lamp/%d/objects/t1", other), nil); !strings.Contains(got, "own object alone") {
		t.Errorf("the device reads another object with its id: %s", got)
	}

	// A key with wildcards reaches no package for which the caller has no role.
	change, err := proto.Marshal(&oprc.ObjData{Entries: map[string]*oprc.ValData{"heat": {Data: []byte("on")}}})
	if err != nil {
		t.Fatal(err)
	}
	value("alice", "oprc/iot.$*/0/objects/o1/set", change)
	if got := value("root", "iot.lab.oven/o1/heat", nil); !strings.Contains(got, "No object exists") {
		t.Errorf("alice has written an object of another package: %s", got)
	}

	// What the grid has not accepted reaches no device, whether it is published or asked.
	heard := make(chan string, 100)
	for _, name := range []string{"t1", "a1"} {
		hear := zenoh.Closure[zenoh.Sample]{Call: func(s zenoh.Sample) { heard <- name + " " + string(s.Payload()) }}
		if _, err := sessions[name].DeclareSubscriber(t.Context(), zenoh.MustKeyExpr("iot.lamp/"+name+"/desired/**"), hear, nil); err != nil {
			t.Fatal(err)
		}
		ask := zenoh.Closure[*zenoh.Query]{Call: func(*zenoh.Query) { heard <- name + " is asked" }}
		if _, err := sessions[name].DeclareQueryable(t.Context(), zenoh.MustKeyExpr("iot.lamp/"+name+"/call/reboot"), ask, nil); err != nil {
			t.Fatal(err)
		}
		value(name, "iot.lamp/"+name+"/light", nil) // the router knows both
	}
	put("alice", "iot.lamp/t1/desired/light", "hers")
	r.askOn(sessions["alice"], "iot.lamp/t1/call/reboot", nil, &zenoh.GetOptions{Payload: []byte("now"), Target: zenoh.QueryTargetAll})
	put("alice", "iot.lamp/a1/desired/light", "2")
	select {
	case got := <-heard:
		if got != "a1 2" {
			t.Errorf("a device hears %q, want the wish of alice for her own", got)
		}
	case <-time.After(20 * time.Second):
		t.Error("the wish of alice for her own lamp does not arrive")
	}
}

// The router and the grid get the document at different times, so the router can pass on messages
// of a token that the grid no longer knows, or not yet.
func TestUnknownUser(t *testing.T) {
	authority := auth.NewAuthority(auth.Config{})
	if err := authority.Set(&auth.Document{Protected: true}); err != nil {
		t.Fatal(err)
	}
	e := newGuardedRig(t, Config{}, authority).endpoint
	if ctx, err := e.recognize(t.Context(), "revoked", nil); err == nil || fault.CodeOf(err) != fault.Unauthenticated {
		t.Errorf("a user without a token is %s, %v", auth.From(ctx), err)
	}
	// The router names no user for those in its own configuration.
	if ctx, err := e.recognize(t.Context(), "", nil); err != nil || auth.From(ctx) != auth.ZenohSession {
		t.Errorf("a session without a user is %s, %v", auth.From(ctx), err)
	}
}

// What a caller puts reaches each subscriber once: those who decide for themselves from the caller, and
// a device from the grid.
func TestPrivateValuesComeOnce(t *testing.T) {
	authority, text := auth.NewAuthority(auth.Config{}), map[string]string{}
	document := auth.Document{Protected: true}
	for _, owner := range []auth.Token{
		{Name: "t1", Device: "iot.lamp/t1"}, {Name: "alice", Role: auth.Invoker, Package: "iot"}, {Name: "root", Role: auth.Operator},
	} {
		token, secret := auth.NewToken(owner, time.Now())
		document.Tokens, text[owner.Name] = append(document.Tokens, token), secret
	}
	if err := authority.Set(&document); err != nil {
		t.Fatal(err)
	}
	r := newGuardedRig(t, Config{}, authority)
	r.deploy(odgm.Class{Name: "iot.lamp", Package: "iot", Devices: &odgm.Devices{}})
	sessions := map[string]*zenoh.Session{"rules": r.session(r.local)}
	for name := range text {
		s, err := r.login(auth.ZenohLogin(text[name]))
		if err != nil {
			t.Fatal(err)
		}
		sessions[name] = s
	}
	key, heard := zenoh.MustKeyExpr("iot.lamp/t1/light"), map[string]chan string{}
	for _, name := range []string{"rules", "t1", "root"} {
		all := make(chan string, 100)
		heard[name] = all
		hear := zenoh.Closure[zenoh.Sample]{Call: func(s zenoh.Sample) { all <- string(s.Payload()) }}
		if _, err := sessions[name].DeclareSubscriber(t.Context(), key, hear, nil); err != nil {
			t.Fatal(err)
		}
		r.askOn(sessions[name], key.String(), nil, nil) // the router knows it
	}
	at := odgm.Target{Class: "iot.lamp", Partition: odgm.AnyPartition, ID: "t1"}
	for _, value := range []string{"1", "2"} {
		if err := sessions["alice"].Put(t.Context(), key, []byte(value), &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock}); err != nil {
			t.Fatal(err)
		}
		until(t, "the value is written", func() bool {
			e, _, err := r.grid.Entry(t.Context(), at, "light")
			return err == nil && string(e.Data) == value
		})
	}
	if _, err := r.grid.Write(t.Context(), at, object.Change{Puts: []object.Entry{{Key: "light", Data: []byte("3")}}}, odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	for name, all := range heard {
		for _, want := range []string{"1", "2", "3"} {
			select {
			case got := <-all:
				if got != want {
					t.Errorf("%s hears %s, want %s", name, got, want)
				}
			case <-time.After(20 * time.Second):
				t.Fatalf("%s does not hear %s", name, want)
			}
		}
	}
}
