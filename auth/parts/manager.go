package parts

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/hpcclab/oaas-go/internal/settings"
)

// ManagerKey is the key that only the Package Manager has. Class Runtime Managers recognize it by
// that, so that no other part can deploy. The zero value stands for none.
type ManagerKey struct{ certificate *tls.Certificate }

// ParseManagerKey reads a private key in PEM format.
func ParseManagerKey(text string) (ManagerKey, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil || block.Type != "PRIVATE KEY" {
		return ManagerKey{}, errors.New("want a private key in PEM format, which begins with -----BEGIN PRIVATE KEY-----")
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return ManagerKey{}, fmt.Errorf("want a private key in PEM format: %w", err)
	}
	key, ok := parsed.(crypto.Signer)
	if !ok {
		return ManagerKey{}, fmt.Errorf("want a private key that can sign, such as one for Ed25519, not %T", parsed)
	}
	t := template()
	certificate, err := x509.CreateCertificate(rand.Reader, t, t, key.Public(), key)
	if err != nil {
		return ManagerKey{}, fmt.Errorf("make a certificate for the key: %w", err)
	}
	return ManagerKey{&tls.Certificate{Certificate: [][]byte{certificate}, PrivateKey: key}}, nil
}

// NewManagerKey returns a new key in PEM format.
func NewManagerKey() string { return encodeKey(newKey()) }

// Certificate returns a certificate of the key in PEM format, by which others recognize its owner.
func (k ManagerKey) Certificate() string { return encodePEM(k.certificate.Certificate[0]) }

// Setting returns the setting for the key.
func (k *ManagerKey) Setting() *settings.Field {
	return settings.New(settings.Func(func(text string) (err error) {
		*k, err = ParseManagerKey(text)
		return err
	}), "OAAS_MANAGER_KEY",
		"private key in PEM format, by which Class Runtime Managers with its certificate recognize this Package Manager")
}

// AsManager returns the links of the Package Manager, which also has a key of its own.
func (l *Links) AsManager(k ManagerKey) *Links {
	if l == nil || k.certificate == nil {
		return l
	}
	m := *l
	m.config = l.config.Clone()
	m.config.GetClientCertificate = show(&l.config.Certificates[0], k.certificate)
	return &m
}

// show returns a function that chooses the certificate that the other side wants. Only the ports of
// [Links.ListenForManagers] name authorities, and thereby ask for that of a manager.
func show(part, manager *tls.Certificate) func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	return func(asked *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		switch {
		case len(asked.AcceptableCAs) == 0:
			return part, nil
		case manager == nil:
			return nil, errOnlyManager
		}
		return manager, nil
	}
}

// Managers are the certificates of the Package Managers that can deploy to an environment.
type Managers []*x509.Certificate

// Setting returns the setting for the certificates.
func (m *Managers) Setting() *settings.Field {
	return settings.New(settings.Func(func(text string) error {
		*m = nil
		for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
			one, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return fmt.Errorf("want certificates in PEM format: %w", err)
			}
			*m = append(*m, one)
		}
		if len(*m) == 0 {
			return errors.New("want a certificate in PEM format, which begins with -----BEGIN CERTIFICATE-----")
		}
		return nil
	}), "OAAS_MANAGER_CERTIFICATE",
		"certificate of the Package Manager in PEM format, or several. Only the owner of its key can then "+
			"deploy; without it, every part that has `OAAS_ACCESS_KEY` can")
}

var (
	errOnlyManager = errors.New("it is only for the Package Manager, which has an OAAS_MANAGER_KEY")
	errManager     = errors.New("it is not the Package Manager: want the OAAS_MANAGER_KEY that belongs to OAAS_MANAGER_CERTIFICATE")
)

// ListenForManagers is like [Links.ListenForParts] for a port that only Package Managers use.
// Without their certificates, it accepts all parts.
func (l *Links) ListenForManagers(inner net.Listener, managers Managers, log *slog.Logger) net.Listener {
	if l == nil || len(managers) == 0 {
		return l.ListenForParts(inner, log)
	}
	config := l.config.Clone()
	config.ClientCAs = x509.NewCertPool() // only tells clients which certificate is wanted; see show
	for _, m := range managers {
		config.ClientCAs.AddCert(m)
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		for _, m := range managers {
			if bytes.Equal(m.RawSubjectPublicKeyInfo, state.PeerCertificates[0].RawSubjectPublicKeyInfo) {
				return nil
			}
		}
		return errManager
	}
	return &listener{inner, config, true, log}
}
