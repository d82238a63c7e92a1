package router

import (
	"fmt"

	"github.com/hpcclab/oaas-go/broker/zenoh/keyexpr"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// User is a user who is not in the configuration of a router.
type User struct {
	Password string
	// Rules, if not nil, limit the sessions of the user to what one of them allows. Otherwise,
	// Config.Access applies.
	Rules []Rule
	// Relays lets the sessions of the user say which user has sent a message, as routers do that pass
	// on those of others. All other messages are those of the user.
	Relays bool
	// Private keeps what the user publishes and asks from all users with Rules, so that those who get
	// it decide what these learn of it. The user is not told what these declare either.
	Private bool
	// Withheld, if not nil, reports whether a query with an attachment is kept from the user.
	Withheld func(attachment []byte) bool
	// Follow, if not nil, calls end when the user may not be connected any longer, until forget is
	// called.
	Follow func(end func()) (forget func())
}

// maxDenials is the number of warnings about what a session with a limited user may not do.
const maxDenials = 10

// login is the user of a session that is being opened.
type login struct {
	inside  bool  // the session is one of this process that needs no user
	user    *User // nil if Config.Users does not know the user
	refusal error // why it was refused
}

// login has the transport of a new session ask for a user, as Config.Users demands at the moment.
func (r *Router) login(link transport.LinkInfo, config *transport.Config) *login {
	static := config.PasswordOf
	l := &login{inside: static == nil && link.Protocol == "inproc"}
	if r.config.Users == nil || l.inside {
		return l
	}
	guest, err := r.config.Users("")
	l.user, l.refusal = guest, err
	config.Guests = err == nil && static == nil
	config.PasswordOf = func(name string) (password string, ok bool) {
		if l.user, l.refusal = nil, nil; static != nil {
			if password, ok = static(name); ok {
				return password, true
			}
		}
		if name == "" {
			return "", false
		}
		if l.user, l.refusal = r.config.Users(name); l.refusal != nil {
			return "", false
		}
		return l.user.Password, true
	}
	return l
}

// use gives a session the permissions of its user, and ends it with them.
func (l *login) use(f *face, t *transport.Transport) (forget func()) {
	if f.relays = l.inside; l.user == nil {
		return func() {}
	}
	if f.relays, f.private = l.user.Relays, l.user.Private; !f.relays {
		f.user = []byte(f.peer.User)
	}
	f.withheld = l.user.Withheld
	if l.user.Rules != nil {
		f.limited, f.rights = true, &rights{}
		for _, rule := range l.user.Rules {
			f.rights.add(rule)
		}
	}
	if l.user.Follow == nil {
		return func() {}
	}
	return l.user.Follow(func() {
		f.log.Info("session ended, because its user may not be connected any longer")
		t.Abort(wire.CloseInvalid)
	})
}

// sign sets the user of a message and for whom it is, unless the neighbour is believed what it says.
func (f *face) sign(user *[]byte, private *bool) {
	if !f.relays {
		*user, *private = f.user, f.private
	}
}

// isFor reports whether the session gets a publication that it has subscribed to: a private one, or
// what repeats it for those who have not got that. Other routers get both for their sessions.
func (f *face) isFor(m *wire.Push) bool {
	if m.Private {
		return !f.limited
	}
	return !m.Repeats || f.limited || f.kind == upstream || f.below.Load()
}

// isAsked reports whether the session gets a query for one of its queryables.
func (f *face) isAsked(m *wire.Request) bool {
	return (!m.Private || !f.limited) && (f.withheld == nil || !f.withheld(m.Query.Attachment))
}

// explain tells a limited user why a query has no replies.
func (f *face) explain(q *query, key keyexpr.KeyExpr) {
	if !f.limited {
		return
	}
	text := fmt.Sprintf("user %s may not query %s on this router", f.peer.User, key)
	f.say(&wire.Response{
		ID: q.id, QoS: q.qos, Responder: wire.EntityID{ZID: f.r.zid}, IsErr: true,
		Err: wire.ReplyErr{Encoding: wire.Encoding{ID: wire.EncodingString, Schema: []byte("FORBIDDEN")}, Payload: []byte(text)},
	}, q.qos)
}
