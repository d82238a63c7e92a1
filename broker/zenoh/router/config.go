package router

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh/scouting"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// Config configures a router. The zero value has no listeners and no access rules.
type Config struct {
	// Listen lists the endpoints on which sessions are accepted, for example tcp/[::]:7447; see
	// transport.ListenLink.
	Listen []string
	// Connect lists the endpoints of other routers (of this package or zenohd) that this router
	// dials. If a connection is lost, it is dialled again with Backoff. Nodes behind each of the
	// two routers can then reach those behind the other. See DESIGN.md for routers that are
	// connected by several paths.
	Connect []string
	Backoff transport.Backoff

	// Transport configures the sessions. Its ZID is the id of the router. The router sets WhatAmI
	// and Admit itself, and a MaxMessageSize of zero means 128 MiB.
	Transport transport.Config
	Limits    Limits
	// SlowSessions determines what happens to messages that must not be dropped when a session does
	// not accept them.
	SlowSessions SlowPolicy

	// NoTimestamps disables adding the router's time to samples without a timestamp.
	NoTimestamps bool
	// QueryTimeout is the timeout for queries that do not set one; default 10 s.
	QueryTimeout time.Duration

	// Scouting, if not nil, makes the router answer nodes that look for routers on the local
	// network.
	Scouting *scouting.Config
	// AdminSpace enables the admin space, which answers queries below @/<zid>/router.
	AdminSpace bool
	// Metadata is included in the admin space; encoding/json must be able to encode it.
	Metadata any
	// Access configures the permissions of sessions; nil allows everything.
	Access *Access
	// Users, if not nil, returns users who can change at any time, beside those of
	// Transport.PasswordOf. It is called for each new session. The name "" stands for sessions
	// without a user: an error means that they need one. Sessions in the same process need none.
	Users func(name string) (*User, error)
	// Refused, if not nil, is told of sessions that are not admitted because of their user: the
	// address that they came from, and the reason.
	Refused func(address string, reason error)

	Logger *slog.Logger // nil discards all messages
}

// SlowPolicy determines what happens to messages that must not be dropped when the queue of a
// session is full. Other messages are always dropped in that case.
type SlowPolicy uint8

const (
	// BlockSender makes the sender wait. If the slow session accepts nothing for
	// Transport.BlockTimeout, it is closed as unresponsive.
	BlockSender SlowPolicy = iota
	// DropMessages drops these messages as well, so that no session ever waits for another.
	DropMessages
)

// Limits limits the resources that one session can use in the router. Zero fields mean the
// defaults.
type Limits struct {
	Sessions   int // concurrent sessions; default 1000
	Handshakes int // sessions being opened at the same time; default 100

	KeyLength int // length of a key expression in bytes; default 4096
	// subscribers, queryables, tokens and key expressions per session; default 65536
	Declarations int
	Interests    int // per session; default 16384
	// approximate memory for the declarations of a session in bytes; default 64 MiB
	Memory  int
	Queries int // queries of a session that wait for replies; default 16384
	// declarations and final replies that wait for a slow session; default 262144
	Backlog int
	Routes  int // cached routes per session; default 4096
}

func orDefault[T comparable](v, fallback T) T {
	var zero T
	if v == zero {
		return fallback
	}
	return v
}

func (l Limits) withDefaults() (Limits, error) {
	l.Sessions = orDefault(l.Sessions, 1000)
	l.Handshakes = orDefault(l.Handshakes, 100)
	l.KeyLength = orDefault(l.KeyLength, 4096)
	l.Declarations = orDefault(l.Declarations, 1<<16)
	l.Interests = orDefault(l.Interests, 1<<14)
	l.Memory = orDefault(l.Memory, 64<<20)
	l.Queries = orDefault(l.Queries, 1<<14)
	l.Backlog = orDefault(l.Backlog, 1<<18)
	l.Routes = orDefault(l.Routes, 4096)
	for name, v := range map[string]int{
		"sessions": l.Sessions, "handshakes": l.Handshakes, "key length": l.KeyLength, "declarations": l.Declarations,
		"interests": l.Interests, "memory": l.Memory, "queries": l.Queries, "backlog": l.Backlog, "routes": l.Routes,
	} {
		if v < 0 {
			return l, fmt.Errorf("limits: %s: %d is negative", name, v)
		}
	}
	return l, nil
}

// maxMessage is the default maximum size of fragmented messages. The default of transports, 1 GiB,
// is too much for each of a thousand unknown sessions.
const maxMessage = 128 << 20

func (c Config) withDefaults() (Config, error) {
	var err error
	if c.Limits, err = c.Limits.withDefaults(); err != nil {
		return c, err
	}
	if c.SlowSessions > DropMessages {
		return c, fmt.Errorf("slow sessions: unknown policy %d", c.SlowSessions)
	}
	if c.QueryTimeout = orDefault(c.QueryTimeout, 10*time.Second); c.QueryTimeout < 0 {
		return c, errors.New("query timeout: negative")
	}
	if c.Transport.ZID.IsZero() {
		c.Transport.ZID = wire.NewZID()
	}
	c.Transport.WhatAmI = wire.Router
	c.Transport.MaxMessageSize = orDefault(c.Transport.MaxMessageSize, maxMessage)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Access != nil {
		if err := c.Access.Validate(); err != nil {
			return c, fmt.Errorf("access: %w", err)
		}
	}
	return c, nil
}
