package upstream

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
)

// Authority recognizes servers by the names in their certificates, whatever their addresses are.
type Authority struct {
	// File has the certificates of the authority in PEM format. It is read for each connection, as
	// it can be replaced. Without the file, connections are not encrypted.
	File string
	// Names are those of which a server must have one.
	Names []string
}

// config returns how to encrypt a connection, or nil if it is not encrypted.
func (a *Authority) config() (*tls.Config, error) {
	if a == nil {
		return &tls.Config{}, nil //nolint:gosec // the default is TLS 1.2
	}
	text, err := os.ReadFile(a.File)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM format", a.File)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, InsecureSkipVerify: true, //nolint:gosec // the function below verifies, by other names
		VerifyConnection: func(s tls.ConnectionState) error {
			server, others := s.PeerCertificates[0], x509.NewCertPool()
			for _, c := range s.PeerCertificates[1:] {
				others.AddCert(c)
			}
			if _, err := server.Verify(x509.VerifyOptions{Roots: roots, Intermediates: others}); err != nil {
				return err
			}
			if !slices.ContainsFunc(server.DNSNames, func(name string) bool { return slices.Contains(a.Names, name) }) {
				return fmt.Errorf("the certificate is for %q, want one of %q", server.DNSNames, a.Names)
			}
			return nil
		},
	}, nil
}
