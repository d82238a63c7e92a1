package mqtt

import (
	"context"
	"errors"
	"time"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/internal/settings"
)

// Config configures a server.
type Config struct {
	// Listen is the address for plain connections, and TLS that for encrypted ones, which are
	// served if there is a certificate.
	Listen, TLS string
	// Certificate and Key are files in PEM format. ClientCA is a file with the authorities whose
	// certificates clients need; empty if they need none.
	Certificate, Key, ClientCA string
	// MaxConnections is the maximum number of connected clients. Further ones are refused. Sessions
	// are kept of as many absent ones.
	MaxConnections int
	// ConnectRate is the number of connections that are accepted in a second. Others wait.
	ConnectRate int
	// MaxPacketBytes is the maximum size of a packet from a client.
	MaxPacketBytes int
	// MaxInFlightBytes is the maximum size of all packets that are not written yet, apart from
	// small ones. Clients wait beyond it.
	MaxInFlightBytes int
	// KeepAlive is the longest time for which a client of MQTT 5 may be silent.
	KeepAlive time.Duration
	// SessionExpiry is the longest time for which the session of an absent client is kept.
	SessionExpiry time.Duration
	// RequestTimeout is how long a publication waits for a grid that is busy or away.
	RequestTimeout time.Duration
	// WriteTimeout is the time in which a client must take what is sent at once.
	WriteTimeout time.Duration
	// Entrance, if not nil, recognizes clients, which then only do what their caller may. Nil asks
	// nobody.
	Entrance auth.Entrance `json:"-"`
	// Name, if not empty, names the only server of a grid, also after a restart. A device that is
	// back then continues its connection from before, so it is offline as soon as it leaves.
	Name string `json:"-"`
	// Forward, if not nil, gets the publications whose topics belong to no class. If it does not
	// take one, the publication is refused. After a temporary error it gets the publication again.
	Forward func(ctx context.Context, p Publication) (taken bool, err error) `json:"-"`

	packetTime time.Duration // replaces the constant in tests
}

// Publication is a message from a client.
type Publication struct {
	Client  string
	Topic   string
	Payload []byte
	// ID identifies a message that is acknowledged when it cannot be lost any more. It is empty for
	// those with QoS 0.
	ID string
	// Measured is when the value was measured; zero if that is not known.
	Measured time.Time
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{
		Listen: ":1883", TLS: ":8883", MaxConnections: 100_000, ConnectRate: 2000, MaxPacketBytes: 4 << 20, MaxInFlightBytes: 64 << 20,
		KeepAlive: 10 * time.Minute, SessionExpiry: 24 * time.Hour, RequestTimeout: 30 * time.Second, WriteTimeout: 30 * time.Second,
	}
}

// Settings returns the variables for the addresses.
func (c *Config) Settings() settings.List {
	return append(settings.List{
		settings.New((*settings.Port)(&c.Listen), "MQTT_PORT", "port for MQTT"),
		settings.New(&c.Listen, "--mqtt", "address for MQTT, such as `127.0.0.1:1883`; it overrides the port").Address(),
		settings.New((*settings.Port)(&c.TLS), "MQTT_TLS_PORT", "port for MQTT over TLS, if there is a certificate"),
		settings.New(&c.TLS, "--mqtt-tls",
			"address for MQTT over TLS, such as `[::]:8883`; it overrides the port. Without a host, it has that of `--mqtt`").Address(),
		settings.New(&c.Certificate, "MQTT_TLS_CERT", "file with the certificate for MQTT over TLS, in PEM format"),
		settings.New(&c.Key, "MQTT_TLS_KEY", "file with the key of the certificate"),
		settings.New(&c.ClientCA, "MQTT_TLS_CLIENT_CA", "file with certificate authorities; if set, clients need a certificate of one of them"),
	}, c.Limits()...)
}

// Limits returns the variables for the limits.
func (c *Config) Limits() settings.List {
	return settings.List{
		settings.New(&c.MaxConnections, "MQTT_MAX_CONNECTIONS", "maximum number of connected MQTT clients").From(1),
		settings.New(&c.ConnectRate, "MQTT_CONNECT_RATE", "number of MQTT connections that are accepted in a second; others wait").From(1),
		settings.New(&c.MaxPacketBytes, "MQTT_MAX_PACKET_BYTES", "maximum size of an MQTT packet from a client").From(1 << 10).UpTo(64 << 20),
		settings.New(&c.KeepAlive, "MQTT_KEEP_ALIVE_MS", "longest time for which a client of MQTT 5 may be silent").From(1).UpTo(65535 * int64(time.Second)),
		settings.New(&c.SessionExpiry, "MQTT_SESSION_EXPIRY_MS", "longest time for which the session of an absent MQTT client is kept"),
	}
}

// Validate returns an error if the configuration is invalid.
func (c *Config) Validate() error {
	errs := []error{c.Settings().Check()}
	if (c.Certificate == "") != (c.Key == "") || c.ClientCA != "" && c.Certificate == "" {
		errs = append(errs, errors.New("MQTT over TLS: want both MQTT_TLS_CERT and MQTT_TLS_KEY"))
	}
	c.MaxInFlightBytes = max(c.MaxInFlightBytes, c.MaxPacketBytes)
	return errors.Join(errs...)
}
