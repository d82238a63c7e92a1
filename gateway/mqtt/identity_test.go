package mqtt

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	old "github.com/eclipse/paho.mqtt.golang"
	oldpackets "github.com/eclipse/paho.mqtt.golang/packets"

	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/test/authority"
)

// platform is a rig that is protected. Tokens exist for the devices t1 and t2, for a service that
// writes all objects, and for a guest without a role.
type platform struct {
	*rig
	authority *auth.Authority
	document  auth.Document
	token     map[string]string // by the name of their owner
}

func newPlatform(t testing.TB, change func(*auth.Document)) *platform {
	t.Helper()
	p := &platform{authority: auth.NewAuthority(auth.Config{}), document: auth.Document{Protected: true}, token: map[string]string{}}
	for _, owner := range []auth.Token{
		{Name: "t1", Device: "iot.thermostat/t1"}, {Name: "t2", Device: "iot.thermostat/t2"}, {Name: "service", Role: auth.Invoker}, {Name: "guest"},
		{Name: "late", Device: "iot.thermostat/t3", Expires: time.Now().Add(-time.Minute)},
	} {
		made, text := auth.NewToken(owner, time.Now())
		p.document.Tokens, p.token[owner.Name] = append(p.document.Tokens, made), text
	}
	if change != nil {
		change(&p.document)
	}
	p.set(t)
	p.rig = newGuardedRig(t, p.authority, nil)
	return p
}

// set publishes the document again.
func (p *platform) set(t testing.TB) {
	t.Helper()
	p.document.Revision++
	next := p.document
	if err := p.authority.Set(&next); err != nil {
		t.Fatal(err)
	}
}

// revoke removes the token of an owner.
func (p *platform) revoke(name string) {
	tokens := p.document.Tokens
	p.document.Tokens = nil
	for _, token := range tokens {
		if token.Name != name {
			p.document.Tokens = append(p.document.Tokens, token)
		}
	}
	p.rig.t.Helper()
	p.set(p.rig.t)
}

func password(text string) func(*paho.Connect) {
	return func(hello *paho.Connect) {
		hello.Username, hello.UsernameFlag, hello.Password, hello.PasswordFlag = "me", true, []byte(text), true
	}
}

// A client is accepted with a credential that holds, and else told why not.
func TestCredentials(t *testing.T) {
	p := newPlatform(t, nil)
	for name, k := range map[string]struct {
		user, password string
		code           byte
		text           string
		old            byte // in MQTT 3.1.1
	}{
		"password":         {user: "t1", password: p.token["t1"]},
		"user alone":       {user: p.token["t1"]},
		"none":             {code: 0x87, text: "want a token as the password", old: oldpackets.ErrRefusedNotAuthorised},
		"unknown":          {user: "t1", password: p.token["t1"] + "x", code: 0x86, text: "revoked", old: oldpackets.ErrRefusedBadUsernameOrPassword},
		"expired":          {user: "t1", password: p.token["late"], code: 0x86, text: "expired", old: oldpackets.ErrRefusedBadUsernameOrPassword},
		"another password": {user: "t1", password: "secret", code: 0x86, text: "neither a token", old: oldpackets.ErrRefusedBadUsernameOrPassword},
	} {
		c, err := p.try5("", func(hello *paho.Connect) {
			hello.Username, hello.UsernameFlag, hello.Password, hello.PasswordFlag = k.user, k.user != "", []byte(k.password), k.password != ""
		})
		text := ""
		if c.answer != nil && c.answer.Properties != nil {
			text = c.answer.Properties.ReasonString
		}
		if c.answer == nil || c.answer.ReasonCode != k.code || !strings.Contains(text, k.text) {
			t.Errorf("%s: the answer is %+v, %q, %v; want %#x and %q", name, c.answer, text, err, k.code, k.text)
		}
		before := old.NewClient(old.NewClientOptions().AddBroker("tcp://" + p.address).SetProtocolVersion(4).SetUsername(k.user).SetPassword(k.password))
		token := before.Connect().(*old.ConnectToken)
		if token.WaitTimeout(patience); token.ReturnCode() != k.old {
			t.Errorf("%s: MQTT 3.1.1 is answered %d, want %d", name, token.ReturnCode(), k.old)
		}
		before.Disconnect(0)
	}
}

// A device is the object of its token, whatever it calls itself.
func TestDeviceIsItsObject(t *testing.T) {
	p := newPlatform(t, nil)
	p.rig.set("iot.thermostat/t1/a", "1")
	p.rig.set("iot.thermostat/t2/a", "2")
	p.rig.set("shop.cart/t1/a", "3")
	device := p.client5("iot.thermostat/t2", password(p.token["t1"]))
	if t1, t2 := p.value("iot.thermostat/t1/online"), p.value("iot.thermostat/t2/online"); t1 != "true" || t2 != "" {
		t.Errorf("online is %q for the device and %q for the one of which it has the id", t1, t2)
	}
	// The other one has a session of its own, although the ids of the clients are equal.
	p.client5("iot.thermostat/t2", password(p.token["t2"]))
	answer := device.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/t2/a"}, paho.SubscribeOptions{Topic: "shop.cart/#"},
		paho.SubscribeOptions{Topic: "iot.thermostat/+/a"})
	if r := answer.Reasons; r[0] != 0x87 || r[1] != 0x87 || r[2] != 0 || !strings.Contains(answer.Properties.ReasonString, "its own object alone") {
		t.Errorf("the answer to its subscriptions is %+v", answer)
	}
	device.subscribe(paho.SubscribeOptions{Topic: "#"})
	p.rig.set("iot.thermostat/t2/a", "hidden")
	p.rig.set("iot.thermostat/t1/b", "last")
	got := map[string]int{}
	for next := ""; next != "iot.thermostat/t1/b=last"; {
		next = device.next()
		got[next]++
	}
	for message := range got {
		if !strings.HasPrefix(message, "iot.thermostat/t1/") {
			t.Errorf("the device gets %s", message)
		}
	}
	// In a group, others get what the device may not read.
	service := p.client5("service", password(p.token["service"]))
	for _, c := range []*client5{device, service} {
		c.subscribe(paho.SubscribeOptions{Topic: "$share/all/iot.thermostat/+/c"})
	}
	for range 3 {
		p.rig.set("iot.thermostat/t2/c", "1")
		if got := service.next(); got != "iot.thermostat/t2/c=1" {
			t.Errorf("the service gets %s", got)
		}
	}
	if code, text := device.publish("iot.thermostat/t1/a", "4", nil); code != 0 {
		t.Errorf("its own value is refused with %#x: %s", code, text)
	}
	if code, text := device.publish("iot.thermostat/t2/a", "4", nil); code != 0x87 || !strings.Contains(text, "its own object alone") {
		t.Errorf("the value of another one: %#x, %q", code, text)
	}
	if code, text := device.publish("iot.nothing/t1/a", "4", nil); code != 0x90 || strings.Contains(text, "shop") {
		t.Errorf("an unknown class: %#x, %q", code, text)
	}
}

// A subscriber gets the messages that it may read, also as a member of a group.
func TestReaders(t *testing.T) {
	p := newPlatform(t, func(d *auth.Document) {
		d.Bindings = []auth.Binding{{Role: auth.Viewer, Issuer: auth.OfTokens, Subject: "guest", Package: "shop"}}
	})
	guest, service := p.client5("guest", password(p.token["guest"])), p.client5("service", password(p.token["service"]))
	answer := guest.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/#"}, paho.SubscribeOptions{Topic: "iot.thermostat/t1/a"})
	if r := answer.Reasons; r[0] != 0x87 || r[1] != 0x87 || !strings.Contains(answer.Properties.ReasonString, "the role viewer for package iot") {
		t.Errorf("the answer is %+v", answer)
	}
	for _, c := range []*client5{guest, service} {
		if r := c.subscribe(paho.SubscribeOptions{Topic: "#"}, paho.SubscribeOptions{Topic: "$share/g/+/+/a"}).Reasons; r[0] != 0 || r[1] != 0 {
			t.Fatalf("the answer is %v", r)
		}
	}
	for range 3 {
		p.rig.set("iot.thermostat/t1/a", "1")
	}
	for range 6 { // as a subscriber of its own, and as the only member of the group who may read
		if got := service.next(); got != "iot.thermostat/t1/a=1" {
			t.Errorf("the service gets %s", got)
		}
	}
	p.rig.set("shop.cart/c1/b", "last")
	if got := guest.next(); got != "shop.cart/c1/b=last" {
		t.Errorf("the guest gets %s", got)
	}
}

// limit deploys iot.thermostat with a rule for reads.
func (p *platform) limit(rule string) {
	t := p.rig.t
	t.Helper()
	class, err := p.grid.Class("iot.thermostat")
	if err != nil {
		t.Fatal(err)
	}
	class.Rights = &opackage.Access{Read: rule}
	if err := p.grid.Deploy(t.Context(), class); err != nil {
		t.Fatal(err)
	}
	until(t, "the server knows the class with its new rule", func() bool {
		known, err := p.server.grid.Class("iot.thermostat")
		return err == nil && known.Rights != nil && known.Rights.Read == rule
	})
}

// A reader does not keep the right to an object that got another owner while it was not watched.
func TestReaderComesLater(t *testing.T) {
	p := newPlatform(t, nil)
	p.limit("caller.subject == object.entries.owner")
	p.rig.set("iot.thermostat/t1/owner", `"guest"`)
	p.rig.set("iot.thermostat/t2/owner", `"guest"`)
	p.rig.set("iot.thermostat/t2/a", "0")
	guest := p.client5("guest", password(p.token["guest"]))
	guest.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/t1/#"})
	if got := guest.next(); got != `iot.thermostat/t1/owner="guest"` {
		t.Errorf("the first message is %s", got)
	}
	p.rig.set("iot.thermostat/t2/owner", `"service"`)
	guest.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/t2/#"})
	for range 3 { // the present values come beside the changes
		p.rig.set("iot.thermostat/t2/a", "1")
		p.rig.set("iot.thermostat/t1/a", "1")
		if got := guest.next(); got != "iot.thermostat/t1/a=1" {
			t.Errorf("the guest gets %s", got)
		}
	}
}

// The rules of a class decide about each object, also when the subscription exists already.
func TestReadersByRule(t *testing.T) {
	p := newPlatform(t, nil)
	deploy := p.limit
	deploy("caller.subject == object.entries.owner")
	p.rig.set("iot.thermostat/t1/owner", `"guest"`)
	p.rig.set("iot.thermostat/t2/owner", `"service"`)
	guest := p.client5("guest", password(p.token["guest"]))
	if r := guest.subscribe(paho.SubscribeOptions{Topic: "iot.thermostat/#", QoS: 1}).Reasons; r[0] != 1 {
		t.Fatalf("the answer is %v", r)
	}
	change := func(address, value string, want ...string) {
		t.Helper()
		p.rig.set(address, value)
		for _, message := range want {
			if got := guest.next(); got != message {
				t.Errorf("after %s=%s, the guest gets %s, want %s", address, value, got, message)
			}
		}
	}
	if got := guest.next(); got != `iot.thermostat/t1/owner="guest"` {
		t.Errorf("the first message is %s", got)
	}
	change("iot.thermostat/t2/a", "1")
	change("iot.thermostat/t1/a", "1", "iot.thermostat/t1/a=1")
	change("iot.thermostat/t1/a", "", "iot.thermostat/t1/a=")
	change("iot.thermostat/t2/owner", `"guest"`, `iot.thermostat/t2/owner="guest"`)
	change("iot.thermostat/t2/a", "2", "iot.thermostat/t2/a=2")
	deploy("caller.subject == object.entries.owner && object.id != 't2'")
	change("iot.thermostat/t2/a", "3")
	change("iot.thermostat/t1/a", "3", "iot.thermostat/t1/a=3")
	if _, err := p.grid.Delete(t.Context(), odgm.Target{Class: "iot.thermostat", Partition: odgm.AnyPartition, ID: "t1"}, object.Expect{}, odgm.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"iot.thermostat/t1/a=", "iot.thermostat/t1/owner="} {
		if got := guest.next(); got != want {
			t.Errorf("after the deletion, the guest gets %s, want %s", got, want)
		}
	}
}

// When a credential ends, so does the connection. Others go on, and nothing is written for it.
func TestCredentialEnds(t *testing.T) {
	p := newPlatform(t, nil)
	withWill := func(hello *paho.Connect) {
		password(p.token["t1"])(hello)
		hello.WillMessage = &paho.WillMessage{Topic: "iot.thermostat/t1/left", Payload: []byte("1")}
	}
	first, second := p.client5("a", withWill), p.client5("b", password(p.token["t2"]))
	p.set(t)
	p.revoke("t1")
	if why := inTime(t, first.gone, "reason"); why.ReasonCode != 0x87 || why.Properties == nil || !strings.Contains(why.Properties.ReasonString, "device iot.thermostat/t1 has ended") {
		t.Errorf("the reason is %+v", why)
	}
	p.await("iot.thermostat/t1/online", "false")
	until(t, "the will is refused", func() bool { return strings.Contains(p.log.String(), "topic=iot.thermostat/t1/left") })
	if got := p.value("iot.thermostat/t1/left"); got != "" {
		t.Errorf("the will is written: %s", got)
	}
	if code, text := second.publish("iot.thermostat/t2/a", "1", nil); code != 0 {
		t.Errorf("another device is refused with %#x: %s", code, text)
	}
	if _, err := p.try5("a", withWill); err == nil {
		t.Error("a revoked token is accepted")
	}
}

// While a platform is open, it asks nobody. When it is protected, those who are connected leave.
func TestOpenPlatform(t *testing.T) {
	p := newPlatform(t, func(d *auth.Document) { d.Protected = false })
	c := p.client5("iot.thermostat/t1", password("anything"))
	c.subscribe(paho.SubscribeOptions{Topic: "#"})
	if got := c.next(); got != "iot.thermostat/t1/online=true" {
		t.Errorf("the first message is %s", got)
	}
	p.document.Protected = true
	p.set(t)
	if why := inTime(t, c.gone, "reason"); why.ReasonCode != 0x87 {
		t.Errorf("the reason is %+v", why)
	}
}

// Pages send a token in CONNECT, and programs can also send it as HTTP has it.
func TestCredentialOverWebSocket(t *testing.T) {
	p := newPlatform(t, nil)
	page := httptest.NewServer(p.server.Handler(func(*http.Request) error { return nil }))
	defer page.Close()
	url := "ws" + strings.TrimPrefix(page.URL, "http")
	connect := func(change func(*old.ClientOptions)) error {
		opt := old.NewClientOptions().AddBroker(url).SetClientID("page").SetProtocolVersion(4)
		change(opt)
		c := old.NewClient(opt)
		defer c.Disconnect(0)
		token := c.Connect()
		if !token.WaitTimeout(patience) {
			t.Fatal("no answer")
		}
		return token.Error()
	}
	if err := connect(func(o *old.ClientOptions) { o.SetUsername("me").SetPassword(p.token["service"]) }); err != nil {
		t.Errorf("a token in CONNECT: %v", err)
	}
	if err := connect(func(o *old.ClientOptions) {
		o.SetHTTPHeaders(http.Header{"Authorization": {"Bearer " + p.token["service"]}})
	}); err != nil {
		t.Errorf("a token in the request: %v", err)
	}
	if connect(func(*old.ClientOptions) {}) == nil {
		t.Error("a page without a token is accepted")
	}
}

// A client certificate that TLS has verified is a credential.
func TestCertificates(t *testing.T) {
	p := newPlatform(t, func(d *auth.Document) {
		d.Bindings = []auth.Binding{{Role: auth.Invoker, Issuer: auth.OfCertificates, Subject: "test"}}
	})
	a := authority.New(t)
	cert, key := a.Issue(t, "127.0.0.1")
	dir := t.TempDir()
	for name, text := range map[string][]byte{"cert": cert, "key": key, "ca": a.PEM} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg := DefaultConfig()
	cfg.TLS, cfg.Certificate, cfg.Key, cfg.ClientCA = "127.0.0.1:0", filepath.Join(dir, "cert"), filepath.Join(dir, "key"), filepath.Join(dir, "ca")
	l, err := cfg.ListenTLS(t.Context(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = p.server.Serve(l) }()
	own, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	c := old.NewClient(old.NewClientOptions().AddBroker("ssl://" + l.Addr().String()).SetProtocolVersion(4).
		SetTLSConfig(&tls.Config{RootCAs: a.Pool(), Certificates: []tls.Certificate{own}}))
	defer c.Disconnect(0)
	done(t, c.Connect())
	done(t, c.Publish("iot.thermostat/t1/a", 1, false, "1"))
	if got := p.value("iot.thermostat/t1/a"); got != "1" {
		t.Errorf("the value is %q", got)
	}
}

// audited is an entrance that passes on the reasons which the audit log gets.
type audited struct {
	auth.Certified
	reasons chan string
}

func (a audited) Refuse(ctx context.Context, reason error) error {
	a.reasons <- auth.AddressOf(ctx) + " " + reason.Error()
	return reason
}

// The audit log gets certificates that are refused, by TLS or after it.
func TestRefusedCertificates(t *testing.T) {
	later := auth.NewAuthority(auth.Config{Now: func() time.Time { return time.Now().Add(24 * time.Hour) }})
	if err := later.Set(&auth.Document{Protected: true}); err != nil {
		t.Fatal(err)
	}
	reasons := make(chan string, 10)
	r := newGuardedRig(t, later, func(c *Config) { c.Entrance = audited{c.Entrance.(auth.Certified), reasons} })
	pair := func(a *authority.Authority) []tls.Certificate {
		own, err := tls.X509KeyPair(a.Issue(t, "127.0.0.1"))
		if err != nil {
			t.Fatal(err)
		}
		return []tls.Certificate{own}
	}
	a := authority.New(t)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: pair(a), ClientCAs: a.Pool(), ClientAuth: tls.RequireAndVerifyClientCert})
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = r.server.Serve(l) }()
	for want, of := range map[string]*authority.Authority{"expired": a, "unknown authority": authority.New(t)} {
		c := old.NewClient(old.NewClientOptions().AddBroker("ssl://" + l.Addr().String()).SetProtocolVersion(4).
			SetTLSConfig(&tls.Config{RootCAs: a.Pool(), Certificates: pair(of)}))
		if token := c.Connect(); !token.WaitTimeout(patience) || token.Error() == nil {
			t.Errorf("%s: the client is not refused", want)
		}
		if got := inTime(t, reasons, "reason"); !strings.HasPrefix(got, "127.0.0.1 ") || !strings.Contains(got, want) {
			t.Errorf("the log gets %q, want the address and %q", got, want)
		}
	}
}

// The usual client on a command line sends a token as a password.
func TestMosquittoWithToken(t *testing.T) {
	publish, err := exec.LookPath("mosquitto_pub")
	if err != nil {
		if os.Getenv("CI") != "" {
			t.Fatal(err)
		}
		t.Skip("mosquitto_pub is not installed")
	}
	p := newPlatform(t, nil)
	host, port, _ := strings.Cut(p.address, ":")
	run := func(args ...string) string {
		out, _ := exec.Command(publish, append([]string{"-h", host, "-p", port, "-q", "1", "-t", "iot.thermostat/t1/a", "-m", "5"}, args...)...).CombinedOutput()
		return string(out)
	}
	if said := run("-u", "t1", "-P", p.token["t1"]); said != "" || p.value("iot.thermostat/t1/a") != "5" {
		t.Errorf("with a token, it says %s", said)
	}
	if said := run("-u", "t1", "-P", "wrong"); !strings.Contains(said, "bad user name or password") {
		t.Errorf("with a wrong one, it says %s", said)
	}
	if said := run(); !strings.Contains(said, "not authorised") {
		t.Errorf("without one, it says %s", said)
	}
}

// A will with a delay is written by its client, whose credential has to hold then, too.
func TestLateWillOfRevokedToken(t *testing.T) {
	p := newPlatform(t, nil)
	for _, name := range []string{"t1", "t2"} {
		delay, kept := uint32(1), uint32(60)
		c := p.dial()
		c.connect(packets.Connect{
			ClientID: name, UsernameFlag: true, Username: p.token[name], Properties: &packets.Properties{SessionExpiryInterval: &kept},
			WillFlag: true, WillTopic: "iot.thermostat/" + name + "/left", WillMessage: []byte("1"), WillProperties: &packets.Properties{WillDelayInterval: &delay},
		})
		_ = c.Close()
	}
	p.revoke("t1")
	p.await("iot.thermostat/t2/left", "1")
	until(t, "the other will is refused", func() bool { return strings.Contains(p.log.String(), "topic=iot.thermostat/t1/left") })
	if got := p.value("iot.thermostat/t1/left"); got != "" {
		t.Errorf("the will of a revoked token is written: %s", got)
	}
}
