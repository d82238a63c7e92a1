package mqtt

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/gateway/mqtt/packet"
)

// identity is what a client proves its identity with.
type identity struct {
	credential string
	from       net.Addr // with the certificate that TLS has verified; nil if there is a credential
	otherPage  bool     // the client is a web page of another server, for which no certificate counts
}

// identityOf returns the identity of a client. The credential is its password, or its user name if
// it can only send that, or what a page has sent with the request for its WebSocket.
func identityOf(hello *packet.Connection, client net.Conn) identity {
	who := identity{credential: cmp.Or(string(hello.Password), hello.Username)}
	if s, ok := client.(*socket); ok {
		who.credential, who.otherPage = cmp.Or(who.credential, s.credential), s.otherPage
		client = s.Conn
	}
	if who.credential == "" {
		who.from = auth.AddrOf(client)
	}
	return who
}

// recognize returns the caller that a client is; nil if the server has no entrance.
func (s *Server) recognize(ctx context.Context, who identity) (*auth.Caller, error) {
	if s.cfg.Entrance == nil {
		return nil, nil
	}
	if who.from != nil {
		ctx = auth.At(ctx, who.from)
	}
	ctx, err := auth.Recognize(ctx, s.cfg.Entrance, who.credential, "", who.otherPage)
	if err != nil {
		return nil, err
	}
	caller := auth.From(ctx)
	if !caller.Known() && !caller.HasRole() {
		return nil, s.cfg.Entrance.Refuse(ctx, fault.New(fault.Forbidden, "want a token as the password: oaas token create NAME --for CLASS/ID makes one for a device"))
	}
	return caller, nil
}

// admit recognizes the client, which may take the time in which it has to say hello.
func (c *conn) admit(hello *packet.Connection) (err error) {
	who := identityOf(hello, c.net)
	if c.will != nil {
		c.identity = who
	}
	ctx, cancel := context.WithTimeout(auth.At(c.ctx, c.net.RemoteAddr()), connectTime)
	defer cancel()
	if c.caller, err = c.s.recognize(ctx, who); err == nil {
		c.ctx = as(c.ctx, c.caller)
		return nil
	}
	reason := packet.ServerUnavailable
	switch fault.CodeOf(err) {
	case fault.Unauthenticated:
		reason = packet.BadPassword
	case fault.Forbidden:
		reason = packet.NotAuthorized
	case fault.Busy:
		reason = packet.ServerBusy
	}
	return &packet.Error{Reason: reason, Text: err.Error()}
}

// auditHandshake has the audit log of a protected platform record an error if it is that of a
// certificate which TLS has refused.
func (c *conn) auditHandshake(err error) {
	wrong, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok || c.s.cfg.Entrance == nil {
		return
	}
	ctx, err := c.s.cfg.Entrance.Recognize(auth.At(c.ctx, c.net.RemoteAddr()), "", "")
	if err == nil && !auth.From(ctx).Known() { // on an open platform, everybody is known
		_ = c.s.cfg.Entrance.Refuse(ctx, wrong) // it returns the reason
	}
}

// followCredential ends the connection when the credential of the client does. The caller must call
// forget.
func (c *conn) followCredential() (forget func()) {
	if c.s.cfg.Entrance == nil {
		return func() {}
	}
	return c.s.cfg.Entrance.Follow(c.caller, func() {
		text := "the credential of " + c.caller.String() + " has ended, or its rights have changed: connect again"
		c.s.refusal.warn(c.session.id, "an MQTT client is disconnected", "client", c.session.id, "error", text)
		c.end(packet.NotAuthorized, text)
	})
}

// deviceOf returns the address of the object that the credential is for, or "". Such a client is
// that device, whatever its id.
func (c *conn) deviceOf() string {
	if c.caller == nil {
		return ""
	}
	return c.caller.Device
}

// as returns a context for work on behalf of a caller; nil is nobody in particular.
func as(ctx context.Context, caller *auth.Caller) context.Context {
	if caller == nil {
		return ctx
	}
	return auth.With(ctx, caller)
}

// ownerOf returns the part of a session's key that keeps the sessions of callers apart, whatever
// the ids of their clients. It is empty while nobody needs a credential.
func ownerOf(caller *auth.Caller) string {
	switch {
	case caller == nil || caller.Issuer == auth.OfPlatform || !caller.Known():
		return ""
	case caller.Device != "":
		return caller.Device + "\x00"
	}
	return caller.Issuer + "\x00" + caller.Subject + "\x00"
}
