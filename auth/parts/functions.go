package parts

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
)

// Links made with the key of a function, instead of the secret of the platform, encrypt the calls of
// grids to that function. Both of them have this key, and no other function has it.

// ListenForGrids is like [Links.ListenForParts] for the port of a function. It offers both versions
// of HTTP, as the listener does not know which one the function speaks.
func (l *Links) ListenForGrids(inner net.Listener, log *slog.Logger) net.Listener {
	config := l.config.Clone()
	config.NextProtos = []string{"h2", "http/1.1"}
	config.ClientCAs = x509.NewCertPool() // only tells grids which certificate is wanted; see ToFunction
	config.ClientCAs.AddCert(l.leaf())
	return &listener{inner, config, true, log}
}

// ToFunction returns how a grid connects to the function at a host, which can also be outside of the
// platform: the server has to prove that it has the key, or needs a certificate for the host from an
// authority that this machine trusts. Only servers that name our certificate get to see it.
func (l *Links) ToFunction(host string) *tls.Config {
	config, own := l.config.Clone(), l.leaf()
	config.MinVersion = tls.VersionTLS12
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if l.config.VerifyConnection(state) == nil {
			return nil
		}
		others := x509.NewCertPool()
		for _, c := range state.PeerCertificates[1:] {
			others.AddCert(c)
		}
		if _, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{DNSName: host, Intermediates: others}); err != nil {
			return fmt.Errorf("%s has neither the key of this function, which belongs to the OAAS_ACCESS_KEY, nor a valid certificate: %w", host, err)
		}
		return nil
	}
	config.GetClientCertificate = func(asked *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		for _, issuer := range asked.AcceptableCAs {
			if string(issuer) == string(own.RawIssuer) {
				return &config.Certificates[0], nil
			}
		}
		return &tls.Certificate{}, nil
	}
	return config
}

// leaf returns the certificate of these links.
func (l *Links) leaf() *x509.Certificate {
	c, err := x509.ParseCertificate(l.config.Certificates[0].Certificate[0])
	if err != nil {
		panic(err) // it was made here
	}
	return c
}
