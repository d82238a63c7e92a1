// Package auth knows who makes a request, and which role they have.
//
// Guarantee: a credential counts only while the current [Document] accepts it. When a document is
// replaced, requests that begin afterwards are judged by the new one, and long ones end whose
// credential does not hold any longer. A platform whose document is not protected asks nobody; one
// that has no document yet refuses everybody. What callers may do with the objects of a class is
// decided by package guard.
package auth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
)

// Verifier checks the tokens of an issuer. It returns the subject, the groups, the claims and the
// expiry. Its error has the code Unauthenticated if the token does not hold, and Unavailable if that
// cannot be said at the moment.
type Verifier interface {
	Verify(ctx context.Context, token string) (*Caller, error)
}

// Config configures an [Authority].
type Config struct {
	// Verifier returns what checks the tokens of an issuer; nil means OpenID Connect. It is called
	// while the document changes, and must not wait for the issuer.
	Verifier func(Issuer) (Verifier, error)
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	// Logger is told when the keys of an issuer cannot be read; nil means slog.Default().
	Logger *slog.Logger
}

// Authority recognizes callers by their credentials. It is safe for concurrent use. The methods of
// a nil Authority are those of one that is not protected.
type Authority struct {
	cfg      Config
	state    atomic.Pointer[state]
	failures failures
	// The two are apart, as a certificate is public: it must not count when it is sent as a token.
	verified, certified verified

	mu        sync.Mutex // held while the document changes
	followers map[*follower]struct{}
}

// state is a document in the form in which it is asked.
type state struct {
	document  *Document
	tokens    map[string]*Caller // by hash
	owners    map[string]*Caller // by the id of the token
	hashes    map[string]string  // of tokens, by their ids
	verifiers map[string]Verifier
	anonymous *Caller
	number    uint64 // how many documents there were before
}

// NewAuthority returns an authority without a document, which refuses everybody.
func NewAuthority(cfg Config) *Authority {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	if cfg.Verifier == nil {
		cfg.Verifier = cfg.openID
	}
	return &Authority{cfg: cfg, followers: map[*follower]struct{}{}}
}

// Set replaces the document. If it returns an error, the last document still holds.
func (a *Authority) Set(d *Document) error {
	if err := d.Check(); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	next := &state{
		document: d, tokens: make(map[string]*Caller, len(d.Tokens)), owners: make(map[string]*Caller, len(d.Tokens)),
		hashes: make(map[string]string, len(d.Tokens)), verifiers: map[string]Verifier{},
	}
	last := a.state.Load()
	if last != nil {
		next.number = last.number + 1
	}
	for _, i := range d.Issuers {
		if v := last.verifier(i); v != nil {
			next.verifiers[i.Name] = v
			continue
		}
		v, err := a.cfg.Verifier(i)
		if err != nil {
			return fault.Wrap(fault.InvalidArgument, err, "issuer %s", i.Name)
		}
		next.verifiers[i.Name] = v
	}
	next.anonymous = next.granted(&Caller{})
	for _, t := range d.Tokens {
		c := &Caller{Subject: t.Name, Issuer: OfTokens, Device: t.Device, Expires: t.Expires, token: t.ID}
		if t.Role != None {
			c.grants = []grant{{t.Role, t.Package}}
		}
		next.tokens[t.Hash] = next.granted(c)
		next.owners[t.ID], next.hashes[t.ID] = c, t.Hash
	}
	a.state.Store(next)
	a.judge(next)
	return nil
}

// verifier returns the verifier of an issuer that has not changed, or nil. It keeps the keys.
func (s *state) verifier(i Issuer) Verifier {
	if s == nil {
		return nil
	}
	for _, known := range s.document.Issuers {
		if known == i {
			return s.verifiers[i.Name]
		}
	}
	return nil
}

// granted adds what the bindings grant to a caller. A device has only its own object.
func (s *state) granted(c *Caller) *Caller {
	if c.Device != "" {
		return c
	}
	for i := range s.document.Bindings {
		if b := &s.document.Bindings[i]; b.holds(c) {
			c.grants = append(c.grants, grant{b.Role, b.Package})
		}
	}
	return c
}

// Document returns the current document, or nil. It must not be changed.
func (a *Authority) Document() *Document {
	if a == nil {
		return nil
	}
	if s := a.state.Load(); s != nil {
		return s.document
	}
	return nil
}

// Open reports whether nobody needs a credential.
func (a *Authority) Open() bool {
	if a == nil {
		return true
	}
	s := a.state.Load()
	return s != nil && !s.document.Protected
}

// OpenEvents reports whether events need no credential.
func (a *Authority) OpenEvents() bool {
	d := a.Document()
	return a.Open() || d != nil && d.OpenEvents
}

// Authenticate returns the caller that sends a credential: a token of the platform or of an issuer.
// Without one, it returns a caller that is not known, who has what everyone has. The answer to a
// wrong credential may take some seconds if the context has an address; see [At].
func (a *Authority) Authenticate(ctx context.Context, credential string) (*Caller, error) {
	s, c, err := a.judging()
	switch {
	case s == nil:
		return c, err
	case credential == "":
		return s.anonymous, nil
	}
	c, err = a.recognize(ctx, s, credential)
	if fault.CodeOf(err) == fault.Unauthenticated {
		return nil, a.failures.hold(ctx, err)
	}
	return c, err
}

// judging returns the state that callers are judged by. Without one, it returns the answer for all of
// them: everybody, if nobody needs a credential, or an error.
func (a *Authority) judging() (s *state, c *Caller, err error) {
	if a == nil {
		return nil, everybody, nil
	}
	s = a.state.Load()
	switch {
	case s == nil:
		return nil, nil, &fault.Error{
			Code: fault.Unavailable, Message: "this process does not know yet who has access: it waits for the Package Manager", RetryAfter: time.Second,
		}
	case !s.document.Protected:
		return nil, everybody, nil
	}
	return s, nil, nil
}

func (a *Authority) recognize(ctx context.Context, s *state, credential string) (*Caller, error) {
	if len(credential) > maxCredential {
		return nil, fault.New(fault.Unauthenticated, "the credential has %d bytes; at most %d are allowed", len(credential), maxCredential)
	}
	if strings.HasSuffix(credential, " ") { // see OfHeader
		return nil, fault.New(fault.Unauthenticated, "the header Authorization has no credential: want Authorization: Bearer TOKEN, or Basic with the token as the password")
	}
	if !strings.HasPrefix(credential, tokenPrefix) {
		return a.foreign(ctx, s, credential)
	}
	// The hash is compared, not the text, so that the time tells nothing about the text.
	c := s.tokens[hashOf(credential)]
	switch {
	case c == nil:
		return nil, fault.New(fault.Unauthenticated, "the token is not valid: it is incomplete, was revoked, or another platform has made it")
	case a.expired(c):
		return nil, fault.New(fault.Unauthenticated, "the token of %s expired at %s; an operator makes a new one with: oaas token create", c, c.Expires.Format(time.RFC3339))
	}
	return c, nil
}

// foreign returns the caller with a token of another issuer.
func (a *Authority) foreign(ctx context.Context, s *state, token string) (*Caller, error) {
	key, now := sha256.Sum256([]byte(token)), a.cfg.Now()
	if c := a.verified.get(s, key, now); c != nil && !a.expired(c) {
		return c, nil
	}
	url, err := IssuerOf(token)
	if err != nil {
		return nil, err
	}
	var others []string
	for i := range s.document.Issuers {
		issuer := &s.document.Issuers[i]
		if issuer.URL != url {
			others = append(others, issuer.URL)
			continue
		}
		verified, err := s.verifiers[issuer.Name].Verify(ctx, token)
		if err != nil {
			return nil, err
		}
		c := *verified
		c.Issuer, c.source = issuer.Name, issuer
		return a.verified.put(s, key, &c, now.Add(verifiedTime)), nil
	}
	return nil, fault.New(fault.Unauthenticated, "the token is of issuer %.200q, which is not accepted here; want %s",
		url, cmp.Or(strings.Join(others, " or "), "a token of oaas token create, as there is no issuer"))
}

// Certificate returns the caller with a client certificate that has been verified. The common name
// is the subject, and the organizations are the groups.
func (a *Authority) Certificate(cert *x509.Certificate) (*Caller, error) {
	s, c, err := a.judging()
	switch {
	case s == nil:
		return c, err
	case cert.Subject.CommonName == "":
		return nil, fault.New(fault.Unauthenticated, "the certificate has no common name, which is the subject")
	}
	key, now := sha256.Sum256(cert.Raw), a.cfg.Now()
	if c := a.certified.get(s, key, now); c != nil && !a.expired(c) {
		return c, nil
	}
	c = &Caller{Subject: cert.Subject.CommonName, Issuer: OfCertificates, Groups: cert.Subject.Organization, Expires: cert.NotAfter}
	if a.expired(c) { // since the connection began
		return nil, fault.New(fault.Unauthenticated, "the certificate of %s expired at %s", c, c.Expires.Format(time.RFC3339))
	}
	return a.certified.put(s, key, c, now.Add(verifiedTime)), nil
}

func (a *Authority) expired(c *Caller) bool {
	return !c.Expires.IsZero() && !a.cfg.Now().Before(c.Expires)
}
