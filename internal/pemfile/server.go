package pemfile

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// Server has the files with the certificate of a server, which can be renewed while it runs.
type Server struct {
	Certificate, Key string
	// ClientCA has the authorities of clients, which then need a certificate; "" accepts all.
	ClientCA string
	// Optional also accepts clients without a certificate; one that they have is verified.
	Optional bool
	// Variable begins the names of the variables with these files, such as HTTPS for HTTPS_CERT.
	Variable string
	// Protocols are those that clients can choose (ALPN); none leaves that out.
	Protocols []string
}

// Config returns a configuration that gives new clients the certificate that is in the files at that
// moment. If that is wrong, the last one stays in use, and the error is logged.
func (s Server) Config(log *slog.Logger) (*tls.Config, error) {
	r := &renewed{Server: s, log: log, seen: s.look()}
	var err error
	if r.config, err = s.load(); err != nil {
		return nil, err
	}
	r.warn()
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: s.Protocols, GetConfigForClient: r.current}, nil
}

// renewed has the configuration for the files of a server.
type renewed struct {
	Server
	log *slog.Logger

	mu     sync.Mutex
	seen   string // the state of the files for which config was loaded
	config *tls.Config
}

// current returns the configuration for a new client.
func (r *renewed) current(*tls.ClientHelloInfo) (*tls.Config, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.look()
	if now == r.seen {
		return r.config, nil
	}
	config, err := r.load()
	if r.seen = now; err != nil {
		r.log.Error("a certificate cannot be renewed; the previous one stays in use", "error", err)
		return r.config, nil
	}
	r.config = config
	r.warn()
	return config, nil
}

// warn logs that the certificate is not valid now. It is used nevertheless: clients say what they
// think of it, and a clock can be wrong.
func (r *renewed) warn() {
	if own, now := r.config.Certificates[0].Leaf, time.Now(); now.After(own.NotAfter) || now.Before(own.NotBefore) {
		r.log.Warn("clients refuse the certificate, which is not valid now", "file", r.Certificate, "from", own.NotBefore, "until", own.NotAfter)
	}
}

// look returns a text that is another one when a file has changed.
func (s *Server) look() (state string) {
	for _, name := range []string{s.Certificate, s.Key, s.ClientCA} {
		if about, err := os.Stat(name); err == nil {
			state += fmt.Sprintln(about.ModTime().UnixNano(), about.Size())
		} else {
			state += "none\n"
		}
	}
	return state
}

func (s *Server) load() (*tls.Config, error) {
	certificate, err := Pair(s.Certificate, s.Key)
	if err != nil {
		return nil, fmt.Errorf("%[1]s_CERT and %[1]s_KEY: %[2]w", s.Variable, err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS12, NextProtos: s.Protocols}
	if s.ClientCA != "" {
		if config.ClientCAs, err = Pool(s.ClientCA); err != nil {
			return nil, fmt.Errorf("%s_CLIENT_CA: %w", s.Variable, err)
		}
		if config.ClientAuth = tls.RequireAndVerifyClientCert; s.Optional {
			config.ClientAuth = tls.VerifyClientCertIfGiven
		}
	}
	return config, nil
}
