package guard

import (
	"crypto/x509"

	"github.com/hpcclab/oaas-go/auth"
)

var _ auth.Certified = (*Grid)(nil)

// Certificate implements [auth.Certified].
func (g *Grid) Certificate(cert *x509.Certificate) (*auth.Caller, error) {
	return g.opt.Authority.Certificate(cert)
}

// ZenohUser returns the owner of a token by the user with which it has logged in to a Zenoh router, or
// nil.
func (g *Grid) ZenohUser(user string) *auth.Caller {
	c, _ := g.opt.Authority.ZenohUser(user)
	return c
}
