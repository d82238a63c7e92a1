package auth

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/test/issuer"
)

// The claims of a token become a caller with the roles of its subject and groups.
func TestOpenID(t *testing.T) {
	i := issuer.Start(t)
	a := NewAuthority(Config{Logger: slog.New(slog.DiscardHandler)})
	with := func(change func(*Issuer)) {
		t.Helper()
		corp := Issuer{Name: "corp", URL: i.URL, Audience: issuer.Client}
		change(&corp)
		set(t, a, Document{Issuers: []Issuer{corp}, Bindings: []Binding{{Role: Developer, Issuer: "corp", Group: "admins"}}})
	}
	is := func(token, want string) {
		t.Helper()
		c, err := a.Authenticate(t.Context(), token)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s of %s, %v, %s", c.Subject, c.Issuer, c.Groups, c.Role("shop"))
		} else if fault.CodeOf(err) != fault.Unauthenticated {
			t.Error(err)
		}
		if !strings.Contains(got, want) {
			t.Errorf("the caller is %s, want %s", got, want)
		}
	}
	with(func(*Issuer) {})
	is(i.Token(t, "alice"), "alice of corp, [staff admins], developer")
	is(i.Token(t, "bob"), "bob of corp, [staff], none")
	is(i.Sign(t, map[string]any{"groups": "admins"}), "alice of corp, [admins], developer")
	is(i.Sign(t, map[string]any{"groups": []any{1, "admins", nil}}), "[admins], developer")
	is(i.Sign(t, map[string]any{"sub": "system:serviceaccount:shop:robot"}), "[system:authenticated system:serviceaccounts system:serviceaccounts:shop], none")
	is(i.Sign(t, map[string]any{"sub": nil}), "no text in its claim sub")
	is(i.Sign(t, map[string]any{"sub": strings.Repeat("ä", 5000)}), "of 10000 bytes")
	is(i.Sign(t, map[string]any{"aud": "other"}), `for the audience ["other"], want "`+issuer.Client+`"`)
	is(i.Sign(t, map[string]any{"aud": []string{"other", issuer.Client}}), "alice of corp")
	is(i.Sign(t, map[string]any{"aud": ""}), "audience")
	with(func(i *Issuer) { i.Audience, i.ClientID = "oaas", issuer.Client }) // ID tokens are for the client
	is(i.Token(t, "alice"), "alice of corp")
	is(i.Sign(t, map[string]any{"aud": "oaas"}), "alice of corp")
	is(i.Sign(t, map[string]any{"aud": "other"}), "audience")

	with(func(i *Issuer) { i.SubjectClaim, i.GroupsClaim = "email", "https://corp/roles" })
	is(i.Token(t, "alice"), "alice@example.com of corp, [], none")
	is(i.Sign(t, map[string]any{"email": "eve@example.com", "https://corp/roles": []string{"admins"}}), "eve@example.com of corp, [admins], developer")
	is(i.Sign(t, map[string]any{"email": "eve@example.com", "email_verified": false}), "has not verified the address eve@example.com")
	is(i.Sign(t, map[string]any{"email": 7}), "no text in its claim email")
}

// No text is a credential by chance, and none breaks anything.
func FuzzAuthenticate(f *testing.F) {
	token, text := NewToken(Token{Name: "ci"}, time.Now())
	for _, seed := range []string{"", text, foreign, "..", "x.e30.", "oaas_", "Bearer x", "x.bnVsbA.x"} {
		f.Add(seed)
	}
	a := NewAuthority(Config{})
	if err := a.Set(&Document{Protected: true, Tokens: []Token{token}}); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, credential string) {
		c, err := a.Authenticate(t.Context(), credential)
		if known := credential == text; known != c.Known() || (err == nil) != (known || credential == "") {
			t.Errorf("%q: %v, %v", credential, c, err)
		}
	})
}

// What a credential costs a request.
func BenchmarkAuthenticate(b *testing.B) {
	token, text := NewToken(Token{Name: "ci"}, time.Now())
	i := issuer.Start(b)
	a := NewAuthority(Config{Logger: slog.New(slog.DiscardHandler)})
	corp := Issuer{Name: "corp", URL: i.URL, Audience: issuer.Client}
	if err := a.Set(&Document{Protected: true, Tokens: []Token{token}, Issuers: []Issuer{corp}}); err != nil {
		b.Fatal(err)
	}
	for name, credential := range map[string]string{"token": text, "openid": i.Token(b, "alice")} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := a.Authenticate(b.Context(), credential); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
