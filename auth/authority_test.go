package auth

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
)

// protected returns an authority with a document.
func protected(t *testing.T, d Document) *Authority {
	t.Helper()
	a := NewAuthority(Config{Verifier: func(Issuer) (Verifier, error) { return &signer{}, nil }})
	set(t, a, d)
	return a
}

func set(t *testing.T, a *Authority, d Document) {
	t.Helper()
	d.Protected = true
	if err := a.Set(&d); err != nil {
		t.Fatal(err)
	}
}

// signer accepts the tokens whose signature is "good", and counts them.
type signer struct{ checked atomic.Int64 }

func (s *signer) Verify(_ context.Context, token string) (*Caller, error) {
	s.checked.Add(1)
	if !strings.HasSuffix(token, ".good") {
		return nil, fault.New(fault.Unauthenticated, "wrong signature")
	}
	return &Caller{Subject: "alice", Groups: []string{"staff"}, Expires: time.Now().Add(time.Hour)}, nil
}

// foreign is a token of the issuer https://idp, as signer accepts it.
const foreign = "x.eyJpc3MiOiJodHRwczovL2lkcCJ9.good"

var idp = Issuer{Name: "corp", URL: "https://idp", Audience: "oaas"}

func TestAuthenticate(t *testing.T) {
	now := time.Now()
	valid, text := NewToken(Token{Name: "ci", Role: Developer, Package: "shop"}, now)
	old, oldText := NewToken(Token{Name: "old", Expires: now.Add(-time.Second)}, now)
	device, deviceText := NewToken(Token{Name: "t1", Device: "iot.thermostat/t1"}, now)
	_, strange := NewToken(Token{Name: "ci"}, now)
	a := protected(t, Document{
		Tokens: []Token{valid, old, device}, Issuers: []Issuer{idp},
		Bindings: []Binding{{Role: Viewer, Group: Known}, {Role: Invoker, Issuer: "corp", Group: "staff", Package: "shop"}},
	})
	for name, c := range map[string]struct {
		credential, subject string
		shop, other         Role
		want                string
	}{
		"a token":                 {text, "ci", Developer, Viewer, ""},
		"a device has no role":    {deviceText, "t1", None, None, ""},
		"nothing":                 {"", "", None, None, ""},
		"another issuer":          {foreign, "alice", Invoker, Viewer, ""},
		"an expired token":        {oldText, "", 0, 0, "the token of old expired at"},
		"of another platform":     {strange, "", 0, 0, "another platform"},
		"cut":                     {text[:len(text)-1], "", 0, 0, "not valid"},
		"an id alone":             {tokenPrefix + valid.ID, "", 0, 0, "not valid"},
		"a hash":                  {valid.Hash, "", 0, 0, "neither a token"},
		"a header without Bearer": {OfHeader(text), "", 0, 0, "want Authorization: Bearer TOKEN"},
		"huge":                    {text + strings.Repeat("x", 1<<20), "", 0, 0, "at most 16384 are allowed"},
		"of nobody":               {"x.eyJpc3MiOiJodHRwczovL2V2aWwifQ.good", "", 0, 0, `issuer "https://evil", which is not accepted`},
		"claims that are no JSON": {"x.e30x.good", "", 0, 0, "cannot be read"},
		"a wrong signature":       {foreign + "!", "", 0, 0, "wrong signature"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := a.Authenticate(t.Context(), c.credential)
			if c.want != "" {
				if fault.CodeOf(err) != fault.Unauthenticated || !strings.Contains(err.Error(), c.want) || got != nil {
					t.Errorf("the caller is %v, %v, want %q", got, err, c.want)
				}
				return
			}
			if err != nil || got.Subject != c.subject || got.Role("shop") != c.shop || got.Role("other") != c.other {
				t.Errorf("the caller is %v (%s for shop, %s for others), %v", got, got.Role("shop"), got.Role("other"), err)
			}
		})
	}
}

func TestBindings(t *testing.T) {
	staff := &Caller{Subject: "alice", Issuer: "corp", Groups: []string{"staff"}}
	for _, c := range []struct {
		binding Binding
		caller  *Caller
		want    bool
	}{
		{Binding{Group: Everyone}, &Caller{}, true},
		{Binding{Group: Known}, &Caller{}, false},
		{Binding{Group: Known}, staff, true},
		{Binding{Issuer: "corp", Group: "staff"}, staff, true},
		{Binding{Issuer: "corp", Group: "admins"}, staff, false},
		{Binding{Issuer: "other", Group: "staff"}, staff, false},
		{Binding{Issuer: "corp", Subject: "alice"}, staff, true},
		{Binding{Issuer: "other", Subject: "alice"}, staff, false},
		{Binding{Issuer: "corp", Subject: "staff"}, staff, false},
		// a group that an issuer calls known is not that of all
		{Binding{Group: Known}, &Caller{Issuer: "corp", Groups: []string{Known}}, false},
	} {
		if c.binding.holds(c.caller) != c.want {
			t.Errorf("%+v for %+v: want %t", c.binding, c.caller, c.want)
		}
	}
}

func TestCheck(t *testing.T) {
	token, _ := NewToken(Token{Name: "ci"}, time.Now())
	other := idp
	other.Name = "again"
	for want, d := range map[string]Document{
		"want a name that no other issuer has": {Issuers: []Issuer{{Name: OfTokens, URL: "https://x", Audience: "x"}}},
		`url "idp": want an address`:           {Issuers: []Issuer{{Name: "x", URL: "idp", Audience: "x"}}},
		"want an audience":                     {Issuers: []Issuer{{Name: "x", URL: "https://x"}}},
		"issuer corp has the same URL":         {Issuers: []Issuer{idp, other}},
		"want a subject or a group":            {Bindings: []Binding{{Role: Viewer}}},
		"want a role":                          {Bindings: []Binding{{Group: Known}}},
		`there is no issuer "corp"`:            {Bindings: []Binding{{Role: Viewer, Issuer: "corp", Subject: "alice"}}},
		"want the name of its issuer":          {Bindings: []Binding{{Role: Viewer, Subject: "alice"}}},
		"want an id that no other token has":   {Tokens: []Token{token, token}},
		"want the hash":                        {Tokens: []Token{{ID: "x", Name: "x"}}},
		"has only its own object":              {Tokens: []Token{{ID: "x", Name: "x", Hash: token.Hash, Device: "a.b/c", Role: Viewer}}},
	} {
		a := NewAuthority(Config{})
		if err := a.Set(&d); fault.CodeOf(err) != fault.InvalidArgument || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", d, err, want)
		}
		if a.Document() != nil {
			t.Errorf("%+v was set", d)
		}
	}
}

// Nobody is asked by an open platform, whatever they send, and nobody gets in before there is a
// document.
func TestOpen(t *testing.T) {
	var none *Authority
	open, closed := NewAuthority(Config{}), NewAuthority(Config{})
	if err := open.Set(&Document{}); err != nil {
		t.Fatal(err)
	}
	for _, a := range []*Authority{none, open} {
		for _, credential := range []string{"", "nonsense", tokenPrefix + "x"} {
			if c, err := a.Authenticate(t.Context(), credential); err != nil || c.Role("any") != Operator || !a.Open() || !a.OpenEvents() {
				t.Errorf("%q: the caller is %v, %v", credential, c, err)
			}
		}
		if c, err := a.Certificate(&x509.Certificate{}); err != nil || c.Role("") != Operator {
			t.Errorf("with a certificate: %v, %v", c, err)
		}
	}
	_, err := closed.Authenticate(t.Context(), "")
	_, ofCertificate := closed.Certificate(&x509.Certificate{})
	for _, err := range []error{err, ofCertificate} {
		if fault.CodeOf(err) != fault.Unavailable || closed.Open() || closed.OpenEvents() {
			t.Errorf("without a document: %v", err)
		}
	}
}

func TestCertificate(t *testing.T) {
	a := protected(t, Document{Bindings: []Binding{{Role: Viewer, Issuer: OfCertificates, Group: "ops"}}})
	cert := func(name string, expires time.Duration) *x509.Certificate {
		return &x509.Certificate{
			Raw: fmt.Append(nil, name, expires), Subject: pkix.Name{CommonName: name, Organization: []string{"ops"}}, NotAfter: time.Now().Add(expires),
		}
	}
	if c, err := a.Certificate(cert("robot", time.Hour)); err != nil || c.Subject != "robot" || c.Role("") != Viewer {
		t.Errorf("the caller is %v, %v", c, err)
	}
	for want, c := range map[string]*x509.Certificate{"no common name": cert("", time.Hour), "expired": cert("robot", -time.Second)} {
		if _, err := a.Certificate(c); fault.CodeOf(err) != fault.Unauthenticated || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// A certificate is public: only who has its key is its owner, also after the owner has used it.
func TestCertificateIsNoToken(t *testing.T) {
	a := protected(t, Document{})
	cert := &x509.Certificate{Raw: []byte("0\x82 robot"), Subject: pkix.Name{CommonName: "robot"}, NotAfter: time.Now().Add(time.Hour)}
	if _, err := a.Certificate(cert); err != nil {
		t.Fatal(err)
	}
	if c, err := a.Authenticate(t.Context(), string(cert.Raw)); fault.CodeOf(err) != fault.Unauthenticated {
		t.Errorf("with the certificate as the password, the caller is %v, %v", c, err)
	}
}

// A signature is not checked for each request, but a change of the document counts for the next one.
func TestVerifiedTokensAreKept(t *testing.T) {
	counts, now := &signer{}, time.Now()
	a := NewAuthority(Config{Verifier: func(Issuer) (Verifier, error) { return counts, nil }, Now: func() time.Time { return now }})
	set(t, a, Document{Issuers: []Issuer{idp}})
	role := func(want Role) {
		t.Helper()
		for range 3 {
			if c, err := a.Authenticate(t.Context(), foreign); err != nil || c.Role("") != want || len(c.grants) > 1 {
				t.Errorf("the caller is %v with %v, %v; want %s", c, c.grants, err, want)
			}
		}
	}
	role(None)
	set(t, a, Document{Issuers: []Issuer{idp}, Bindings: []Binding{{Role: Developer, Issuer: "corp", Subject: "alice"}}})
	role(Developer)
	set(t, a, Document{Issuers: []Issuer{idp}})
	role(None)
	if n := counts.checked.Load(); n != 1 {
		t.Errorf("the signature was checked %d times", n)
	}
	changed := idp
	changed.Audience = "other"
	set(t, a, Document{Issuers: []Issuer{changed}})
	role(None)
	if n := counts.checked.Load(); n != 2 {
		t.Errorf("after a change of the issuer, the signature was checked %d times", n)
	}
	now = now.Add(verifiedTime)
	role(None)
	if n := counts.checked.Load(); n != 3 {
		t.Errorf("after %s, the signature was checked %d times", verifiedTime, n)
	}
	set(t, a, Document{})
	if _, err := a.Authenticate(t.Context(), foreign); fault.CodeOf(err) != fault.Unauthenticated {
		t.Errorf("without the issuer: %v", err)
	}
	for i := range 2 * maxVerified {
		a.verified.put(a.state.Load(), [32]byte{byte(i), byte(i >> 8), byte(i >> 16)}, &Caller{}, now)
	}
	if n := len(a.verified.callers); n != maxVerified {
		t.Errorf("%d callers are kept, want %d", n, maxVerified)
	}
}

// While documents change, a token that all of them have holds, and one that was revoked does not.
func TestChangeWhileRequestsRun(t *testing.T) {
	now := time.Now()
	stays, staysText := NewToken(Token{Name: "stays", Role: Viewer}, now)
	goes, goesText := NewToken(Token{Name: "goes"}, now)
	with := Document{Tokens: []Token{stays, goes}, Issuers: []Issuer{idp}, Bindings: []Binding{{Role: Viewer, Group: Known}}}
	without := Document{Tokens: []Token{stays}, Issuers: []Issuer{idp}, Bindings: []Binding{{Role: Viewer, Group: Known}}}
	a := protected(t, with)
	stop := make(chan struct{})
	var requests sync.WaitGroup
	for _, credential := range []string{staysText, foreign} {
		requests.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				c, err := a.Authenticate(t.Context(), credential)
				if err != nil || c.Role("") != Viewer {
					t.Errorf("the caller is %v, %v", c, err)
					return
				}
				a.Follow(c, func() { t.Errorf("the credential of %s has ended", c) })()
			}
		})
	}
	for range 200 {
		set(t, a, without)
		if _, err := a.Authenticate(t.Context(), goesText); err == nil {
			t.Error("a token holds that was revoked")
		}
		set(t, a, with)
		if _, err := a.Authenticate(t.Context(), goesText); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	requests.Wait()
}

// 10,000 devices get their tokens at once, connect, and lose half of them.
func TestManyTokens(t *testing.T) {
	const n = 10_000
	now := time.Now()
	texts, tokens := make([]string, n), make([]Token, n)
	for i := range n {
		tokens[i], texts[i] = NewToken(Token{Name: fmt.Sprint(i), Device: fmt.Sprintf("iot.lamp/%d", i)}, now)
	}
	a := protected(t, Document{Tokens: tokens})
	var ended sync.WaitGroup
	ended.Add(n / 2)
	for i, text := range texts {
		c, err := a.Authenticate(t.Context(), text)
		if err != nil || c.Device != tokens[i].Device {
			t.Fatalf("token %d is of %v, %v", i, c, err)
		}
		defer a.Follow(c, func() {
			if i < n/2 {
				t.Errorf("device %d has ended", i)
			}
			ended.Done()
		})()
	}
	set(t, a, Document{Tokens: tokens[:n/2]})
	ended.Wait()
}

// What takes long ends with the credential, with a change of its rights, and not otherwise.
func TestFollow(t *testing.T) {
	now := time.Now()
	token, text := NewToken(Token{Name: "ci"}, now)
	changed := token
	changed.Role = Viewer
	renamed := idp
	renamed.ClientID = "cli"
	grants := []Binding{{Role: Viewer, Group: Known}}
	first := Document{Tokens: []Token{token}, Issuers: []Issuer{idp}}
	for name, c := range map[string]struct {
		credential string
		next       Document
		ends       bool
	}{
		"nothing for it":          {text, Document{Tokens: []Token{token}}, false},
		"revoked":                 {text, Document{}, true},
		"another role":            {text, Document{Tokens: []Token{changed}}, true},
		"granted by a binding":    {text, Document{Tokens: []Token{token}, Bindings: grants}, true},
		"nobody":                  {"", Document{Bindings: grants}, false},
		"nobody, who gets a role": {"", Document{Bindings: []Binding{{Role: Viewer, Group: Everyone}}}, true},
		"nothing for an issuer":   {foreign, Document{Issuers: []Issuer{idp}}, false},
		"an issuer that is gone":  {foreign, Document{}, true},
		"an issuer that changed":  {foreign, Document{Issuers: []Issuer{renamed}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := protected(t, first)
				caller, err := a.Authenticate(t.Context(), c.credential)
				if err != nil {
					t.Fatal(err)
				}
				var ended atomic.Int64
				defer a.Follow(caller, func() { ended.Add(1) })()
				set(t, a, c.next)
				set(t, a, c.next)
				synctest.Wait()
				if got := ended.Load(); got != map[bool]int64{true: 1}[c.ends] {
					t.Errorf("it has ended %d times, want %t", got, c.ends)
				}
				// whoever begins after the change is judged by it
				defer a.Follow(caller, func() { ended.Add(1) })()
				synctest.Wait()
				if got := ended.Load(); got != map[bool]int64{true: 2}[c.ends] {
					t.Errorf("after the change, %d have ended", got)
				}
			})
		})
	}
}

func TestFollowToTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		token, text := NewToken(Token{Name: "ci", Expires: time.Now().Add(time.Hour)}, time.Now())
		a := protected(t, Document{Tokens: []Token{token}})
		c, err := a.Authenticate(t.Context(), text)
		if err != nil {
			t.Fatal(err)
		}
		var ended atomic.Int64
		defer a.Follow(c, func() { ended.Add(1) })()
		a.Follow(c, func() { t.Error("it was forgotten") })()
		time.Sleep(time.Hour - time.Second)
		synctest.Wait()
		if ended.Load() != 0 {
			t.Error("it ends too early")
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if ended.Load() != 1 {
			t.Error("it goes on after the token has expired")
		}
		if _, err := a.Authenticate(t.Context(), text); fault.CodeOf(err) != fault.Unauthenticated {
			t.Errorf("with the expired token: %v", err)
		}
	})
}

// When an open platform becomes protected, what began without a credential ends, but not the work of
// the platform and of methods.
func TestProtect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewAuthority(Config{})
		if err := a.Set(&Document{}); err != nil {
			t.Fatal(err)
		}
		c, err := a.Authenticate(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		var ended atomic.Int64
		defer a.Follow(c, func() { ended.Add(1) })()
		for _, own := range []*Caller{Platform, OfClass("shop.cart", time.Time{})} {
			defer a.Follow(own, func() { t.Errorf("the work of %s has ended", own) })()
		}
		set(t, a, Document{Bindings: []Binding{{Role: Viewer, Group: Known}}})
		defer a.Follow(c, func() { ended.Add(1) })() // it was recognized just before
		synctest.Wait()
		if n := ended.Load(); n != 2 {
			t.Errorf("%d of 2 have ended", n)
		}
	})
}

// An issuer that cannot be used leaves the last document in place.
func TestSetFails(t *testing.T) {
	a := NewAuthority(Config{Verifier: func(Issuer) (Verifier, error) { return nil, errors.New("no certificate") }})
	set(t, a, Document{Revision: 1})
	err := a.Set(&Document{Revision: 2, Issuers: []Issuer{idp}})
	if err == nil || !strings.Contains(err.Error(), "issuer corp: no certificate") || a.Document().Revision != 1 {
		t.Errorf("%v, and revision %d holds", err, a.Document().Revision)
	}
}

// A certificate can expire while a call runs: what takes long ends, and the next request is refused.
func TestCertificateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := protected(t, Document{})
		cert := &x509.Certificate{Subject: pkix.Name{CommonName: "robot"}, NotAfter: time.Now().Add(time.Hour)}
		c, err := a.Certificate(cert)
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan time.Time, 1)
		begun := time.Now()
		defer a.Follow(c, func() { ended <- time.Now() })()
		if took := (<-ended).Sub(begun); took != time.Hour {
			t.Errorf("it has ended after %s", took)
		}
		if _, err := a.Certificate(cert); fault.CodeOf(err) != fault.Unauthenticated || !strings.Contains(err.Error(), "the certificate of robot expired at") {
			t.Errorf("afterwards: %v", err)
		}
	})
}
