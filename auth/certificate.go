package auth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
)

// clientAddr is the address of a client with a certificate that TLS has verified.
type clientAddr struct {
	net.Addr
	certificate *x509.Certificate
}

// AddrOf returns the remote address of a connection for [At]. If TLS has verified a certificate of the
// client, [Recognize] knows the client by the address.
func AddrOf(c net.Conn) net.Addr {
	if secure, ok := c.(*tls.Conn); ok {
		if chains := secure.ConnectionState().VerifiedChains; len(chains) > 0 {
			return clientAddr{c.RemoteAddr(), chains[0][0]}
		}
	}
	return c.RemoteAddr()
}

// Recognize is that of an entrance. For a request without a credential, the certificate of its client
// counts, unless it comes from a web page of another server: browsers send certificates for these too.
func Recognize(ctx context.Context, e Entrance, credential, chain string, otherPage bool) (context.Context, error) {
	known, err := e.Recognize(ctx, credential, chain)
	if err != nil || credential != "" || otherPage || From(known).Known() {
		return known, err
	}
	from, _ := ctx.Value(addressKey{}).(clientAddr)
	certified, ok := e.(Certified)
	if from.certificate == nil || !ok {
		return known, nil
	}
	c, err := certified.Certificate(from.certificate)
	if err != nil {
		return ctx, e.Refuse(ctx, err)
	}
	return With(ctx, c), nil
}
