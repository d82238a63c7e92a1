package zenohenv

import (
	"bytes"
	"context"
	"net"
	"sync"
	"testing"

	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/router"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
)

// The parts of a platform that share a key connect to each other, and admit nobody else.
func TestParts(t *testing.T) {
	open := func(key, connect string) (*zenoh.Session, error) {
		env := map[string]string{"OAAS_ACCESS_KEY": key, Prefix + "SCOUTING_MULTICAST_ENABLED": "false", Prefix + "PEERS": connect}
		l := load(t, env, "peer")
		l.Listen.Endpoints = Endpoints{"tcp/127.0.0.1:0"}
		config, err := l.SessionConfig()
		if err != nil {
			t.Fatal(err)
		}
		s, err := zenoh.Open(t.Context(), config)
		if err == nil {
			t.Cleanup(func() { _ = s.Close(t.Context()) })
		}
		return s, err
	}
	first, err := open("key", "")
	if err != nil {
		t.Fatal(err)
	}
	at := first.Locators()[0]
	for key, admitted := range map[string]bool{"key": true, "": false, "wrong": false} {
		s, err := open(key, at)
		if err == nil && s.IsConnected() != admitted || err != nil && admitted {
			t.Errorf("with the key %q, a session is connected: %v, %v", key, !admitted, err)
		}
	}
}

// witness keeps everything that a part sends over its connections, as others see it.
type witness struct {
	part transport.Secure // nil for a part of an earlier release, which knows no TLS
	mu   sync.Mutex
	seen bytes.Buffer
}

// Connect implements transport.Secure.
func (w *witness) Connect(ctx context.Context, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	witnessed := func(ctx context.Context) (net.Conn, error) {
		conn, err := dial(ctx)
		if err != nil {
			return nil, err
		}
		return witnessed{conn, w}, nil
	}
	if w.part == nil {
		return witnessed(ctx)
	}
	return w.part.Connect(ctx, witnessed)
}

// Listen implements transport.Secure.
func (w *witness) Listen(l net.Listener) net.Listener { return l }

type witnessed struct {
	net.Conn
	by *witness
}

// Write implements net.Conn.
func (c witnessed) Write(p []byte) (int, error) {
	c.by.mu.Lock()
	c.by.seen.Write(p)
	c.by.mu.Unlock()
	return c.Conn.Write(p)
}

// During an upgrade, parts of this release speak with those of an earlier one, which know no TLS.
func TestUpgrade(t *testing.T) {
	const text = "the temperature of the cellar"
	for _, tt := range []struct {
		name                          string
		earlierRouter, earlierSession bool
		only                          string
		refused, encrypted            bool
	}{
		{name: "earlier router", earlierRouter: true},
		{name: "earlier session", earlierSession: true},
		{name: "none is earlier", encrypted: true},
		{name: "only TLS", only: "true", encrypted: true},
		{name: "only TLS and an earlier router", only: "true", earlierRouter: true, refused: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			env := map[string]string{"OAAS_ACCESS_KEY": "key", "OAAS_TLS_ONLY": tt.only, Prefix + "SCOUTING_MULTICAST_ENABLED": "false"}
			l := load(t, env, "router")
			l.Listen.Endpoints = Endpoints{"tcp/127.0.0.1:0"}
			config, err := l.RouterConfig()
			if err != nil {
				t.Fatal(err)
			}
			config.Users = Users(nil, "key")
			if tt.earlierRouter {
				config.Transport.Link.Secure = nil
			}
			r, err := router.Open(t.Context(), config)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close(context.Background()) //nolint:errcheck // the sessions are closed
			env[Prefix+"PEERS"] = r.Locators()[0]
			open := func() (*zenoh.Session, *witness, error) {
				l := load(t, env, "peer")
				l.Mode = "client"
				config, err := l.SessionConfig()
				if err != nil {
					t.Fatal(err)
				}
				w := &witness{part: l.Links()}
				if tt.earlierSession {
					w.part = nil
				}
				config.Transport.Link.Secure = w
				s, err := zenoh.Open(t.Context(), config)
				return s, w, err
			}
			receiver, _, err := open()
			if tt.refused {
				if err == nil {
					t.Error("plain text is used although it is forbidden")
					_ = receiver.Close(t.Context())
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			defer receiver.Close(context.Background()) //nolint:errcheck // it has received everything
			key := zenoh.MustKeyExpr("cellar/temperature")
			subscriber, err := receiver.DeclareSubscriber(t.Context(), key, zenoh.NewFifoChannel[zenoh.Sample](1), nil)
			if err != nil {
				t.Fatal(err)
			}
			known, err := receiver.Liveliness().Get(t.Context(), key, nil, nil)
			if err != nil {
				t.Fatal(err)
			}
			for range known { // it ends after the router knows of the subscriber
			}
			sender, w, err := open()
			if err != nil {
				t.Fatal(err)
			}
			defer sender.Close(context.Background()) //nolint:errcheck // it has sent everything
			if err := sender.Put(t.Context(), key, []byte(text), nil); err != nil {
				t.Fatal(err)
			}
			if sample := <-subscriber.Handler(); sample.Payload().String() != text {
				t.Errorf("got %s", sample.Payload())
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			if bytes.Contains(w.seen.Bytes(), []byte(text)) == tt.encrypted {
				t.Errorf("the text can be read on the way: %v", !tt.encrypted)
			}
		})
	}
}
