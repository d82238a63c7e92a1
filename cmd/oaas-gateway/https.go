package main

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"

	"github.com/hpcclab/oaas-go/gateway"
	"github.com/hpcclab/oaas-go/internal/pemfile"
	"github.com/hpcclab/oaas-go/internal/settings"
)

// encrypted configures a second port, which has all that the first one has over TLS.
type encrypted struct {
	Listen      string `json:"listen"`
	Certificate string `json:"certificate,omitempty"`
	Key         string `json:"key,omitempty"`
	ClientCA    string `json:"client_ca,omitempty"`
}

func (e *encrypted) settings() settings.List {
	list := settings.List{
		settings.New((*settings.Port)(&e.Listen), "HTTPS_PORT", "port for all protocols over TLS, if there is a certificate"),
		settings.New(&e.Certificate, "HTTPS_CERT", "file with the certificate for this port, in PEM format. A renewed one is used for new connections"),
		settings.New(&e.Key, "HTTPS_KEY", "file with the key of the certificate"),
		settings.New(&e.ClientCA, "HTTPS_CLIENT_CA", "file with certificate authorities; on a protected platform, a client with a certificate of one of them needs no token"),
	}
	for _, f := range list {
		f.Prefix = gateway.EnvPrefix
	}
	return append(list, settings.New(&e.Listen, "--https",
		"address for all protocols over TLS, such as `[::]:8443`; it overrides the port. Without a host, it has that of `--listen`").Address())
}

// onHostOf returns the address for TLS with the host of the plain one, unless it has its own: a
// certificate must not open a gateway on loopback to other machines.
func onHostOf(plain, secure string) string {
	host, port, err := net.SplitHostPort(secure)
	if err != nil || host != "" {
		return secure
	}
	host, _, _ = net.SplitHostPort(plain) // the settings report a wrong one
	return net.JoinHostPort(host, port)
}

func (e *encrypted) validate() error {
	switch {
	case (e.Certificate == "") != (e.Key == ""):
		return errors.New("HTTPS: want both HTTPS_CERT and HTTPS_KEY")
	case e.ClientCA != "" && e.Certificate == "":
		return errors.New("HTTPS_CLIENT_CA: want HTTPS_CERT and HTTPS_KEY too")
	}
	return nil
}

// listen returns the listener, whose connections carry plain data, or none if there is no certificate.
func (e *encrypted) listen(log *slog.Logger) ([]net.Listener, error) {
	if e.Certificate == "" {
		return nil, nil
	}
	config, err := pemfile.Server{Certificate: e.Certificate, Key: e.Key, ClientCA: e.ClientCA, Optional: true, Variable: "HTTPS", Protocols: []string{"h2", "http/1.1"}}.Config(log)
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", e.Listen)
	if err != nil {
		return nil, err
	}
	log.Info("ready for HTTPS", "address", l.Addr().String())
	return []net.Listener{tls.NewListener(l, config)}, nil
}
