package parts

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
)

// The entries of [Issue].
const (
	AuthorityEntry = "ca.crt"
	ServerEntry    = "tls.crt"
	ServerKeyEntry = "tls.key"
	ClientEntry    = "client.crt"
	ClientKeyEntry = "client.key"
)

// Issue returns certificates and keys in PEM format for a server that is not a part of the platform,
// but belongs to it: those of an authority, of the server with its names, and of its clients.
// Nobody has the key of the authority, so there are never others that it has issued.
//
// The certificate for clients has no names, as some servers compare them with the address of the
// client.
func Issue(names ...string) map[string]string {
	issuer, key := template(), newKey()
	issuer.IsCA, issuer.BasicConstraintsValid, issuer.KeyUsage = true, true, x509.KeyUsageCertSign
	entries := map[string]string{AuthorityEntry: encodePEM(sign(issuer, issuer, key))}
	add := func(entry, keyEntry string, number int64, use x509.ExtKeyUsage, names []string) {
		t, own := template(), newKey()
		t.SerialNumber, t.DNSNames = big.NewInt(number), names
		t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{use}
		text, err := x509.CreateCertificate(rand.Reader, t, issuer, own.Public(), key)
		if err != nil {
			panic(err) // only for invalid names, which are constants
		}
		entries[entry], entries[keyEntry] = encodePEM(text), encodeKey(own)
	}
	add(ServerEntry, ServerKeyEntry, 2, x509.ExtKeyUsageServerAuth, names)
	add(ClientEntry, ClientKeyEntry, 3, x509.ExtKeyUsageClientAuth, nil)
	return entries
}

func newKey() ed25519.PrivateKey {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		panic(err) // the system has no random numbers
	}
	return key
}

func encodeKey(key ed25519.PrivateKey) string {
	text, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		panic(err) // only for other kinds of keys
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: text}))
}
