package zenohenv

import (
	"context"
	"net"
	"net/netip"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/zenoh/router"
)

// Parts is the user with which the parts of the platform connect to each other on Zenoh. Its
// password is the key that they share.
const Parts = "oaas-parts"

// Users returns what a router needs to admit the parts of the platform and the owners of tokens
// (see [auth.ZenohLogin]), and everybody while the platform is open.
func Users(authority *auth.Authority, key string) func(name string) (*router.User, error) {
	return func(name string) (*router.User, error) {
		if name == Parts && key != "" {
			return &router.User{Password: key, Relays: true}, nil
		}
		caller, password := authority.ZenohUser(name)
		switch {
		case name != "" && caller == nil:
			return nil, fault.New(fault.Unauthenticated, "user %.64q: no valid token has this id. The user is the id of a token, and the password its SHA-256 as hexadecimal digits", name)
		case authority.Open():
			guest, err := authority.Authenticate(context.Background(), "")
			return &router.User{Password: password, Follow: follow(authority, guest)}, err
		case name == "":
			return nil, fault.New(fault.Unauthenticated, "a session needs a user: oaas token create NAME --for CLASS/ID prints one for a device")
		}
		if caller.Role("") == auth.Operator {
			return &router.User{Password: password, Follow: follow(authority, caller)}, nil
		}
		keys, except := caller.ZenohKeys()
		if len(keys) == 0 {
			return nil, fault.New(fault.Forbidden, "%s may not use Zenoh: this needs the role %s, or the token of a device", caller, auth.Invoker)
		}
		return &router.User{Password: password, Rules: rulesFor(caller, keys, except), Private: caller.Device == "", Follow: follow(authority, caller)}, nil
	}
}

// Refused returns what a router needs to have the audit log record sessions that it does not admit.
func Refused(record func(context.Context, auth.Event)) func(address string, reason error) {
	return func(address string, reason error) {
		ctx := auth.Through(context.Background(), "zenoh")
		if from, err := netip.ParseAddrPort(address); err == nil {
			ctx = auth.At(ctx, net.TCPAddrFromAddrPort(from))
		}
		record(ctx, auth.Event{Action: auth.ActionLogin, Reason: reason.Error()})
	}
}

// rulesFor returns what a session can do with its keys. A device can do everything with them. Others
// only reach the grid, which knows the rules of the classes, and get no publications, of which it
// does not.
func rulesFor(caller *auth.Caller, keys, except []string) []router.Rule {
	if caller.Device != "" {
		return []router.Rule{{Permission: "allow", Messages: router.Messages(), KeyExprs: keys}}
	}
	return []router.Rule{
		{Permission: "deny", Messages: router.Messages(), KeyExprs: except},
		{Permission: "allow", Flows: []string{"ingress"}, Messages: []string{"put", "delete", "query", "liveliness_query"}, KeyExprs: keys},
		{Permission: "allow", Flows: []string{"egress"}, Messages: []string{"reply", "liveliness_token", "declare_subscriber", "declare_queryable"}, KeyExprs: keys},
	}
}

func follow(authority *auth.Authority, caller *auth.Caller) func(func()) func() {
	return func(end func()) func() { return authority.Follow(caller, end) }
}
