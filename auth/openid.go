package auth

import (
	"cmp"
	"context"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth/oidc"
)

// openID checks the tokens of an issuer of OpenID Connect.
type openID struct {
	Issuer
	tokens *oidc.Verifier
}

// openID is the default of [Config.Verifier].
func (c Config) openID(i Issuer) (Verifier, error) {
	tokens, err := oidc.New(oidc.Config{URL: i.URL, Audience: i.Audience, Client: i.ClientID, CA: i.CA, KeysURL: i.KeysURL, Now: c.Now, Logger: c.Logger})
	if err != nil {
		return nil, err
	}
	return &openID{i, tokens}, nil
}

// maxSubject is the maximum length of a subject, which functions get in a header. OpenID Connect
// allows 255 characters, and service accounts of Kubernetes can have some more.
const maxSubject = 1000

// Verify implements [Verifier].
func (o *openID) Verify(ctx context.Context, token string) (*Caller, error) {
	claims, expires, err := o.tokens.Verify(ctx, token)
	if err != nil {
		return nil, err
	}
	c := &Caller{Claims: claims, Expires: expires}
	claim := cmp.Or(o.SubjectClaim, "sub")
	c.Subject, _ = claims[claim].(string)
	if c.Subject == "" {
		return nil, fault.New(fault.Unauthenticated, "the token of issuer %s has no text in its claim %s, which is the subject", o.Name, claim)
	}
	if len(c.Subject) > maxSubject {
		return nil, fault.New(fault.Unauthenticated, "the token of issuer %s has a subject of %d bytes, want at most %d", o.Name, len(c.Subject), maxSubject)
	}
	// Some issuers let people enter any address, and say so.
	if verified, there := claims["email_verified"]; claim == "email" && there && verified != true && verified != "true" {
		return nil, fault.New(fault.Unauthenticated, "issuer %s has not verified the address %s", o.Name, c.Subject)
	}
	switch groups := claims[cmp.Or(o.GroupsClaim, "groups")].(type) {
	case string:
		c.Groups = []string{groups}
	case []any:
		for _, g := range groups {
			if name, ok := g.(string); ok {
				c.Groups = append(c.Groups, name)
			}
		}
	}
	c.Groups = append(c.Groups, groupsOf(c.Subject)...)
	return c, nil
}

// groupsOf returns the groups that Kubernetes has for a service account, whose tokens do not name
// them: of all callers, all accounts, and those of its namespace.
func groupsOf(subject string) []string {
	account, ok := strings.CutPrefix(subject, "system:serviceaccount:")
	namespace, _, named := strings.Cut(account, ":")
	if !ok || !named {
		return nil
	}
	return []string{"system:authenticated", "system:serviceaccounts", "system:serviceaccounts:" + namespace}
}
