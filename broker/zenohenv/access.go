package zenohenv

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/keys"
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
		own, except := caller.ZenohKeys()
		if len(own) == 0 {
			return nil, fault.New(fault.Forbidden, "%s may not use Zenoh: this needs the role %s, or the token of a device", caller, auth.Invoker)
		}
		return &router.User{
			Password: password, Rules: rulesFor(caller, own, except), Private: caller.Device == "", Withheld: hasCredential, Follow: follow(authority, caller),
		}, nil
	}
}

// hasCredential reports whether an attachment proves who has sent it. A device that answers on the
// keys of its object could act as that sender.
func hasCredential(attachment []byte) bool {
	beside, _ := keys.DecodeAttachment(attachment) // the grid does not read other attachments either
	return beside[keys.Authorization] != "" || beside[keys.Chain] != ""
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
// only reach the grid, which knows the rules of the classes, and get neither publications nor the
// liveliness tokens of devices, of which it does not.
func rulesFor(caller *auth.Caller, own, except []string) []router.Rule {
	if caller.Device != "" {
		return []router.Rule{{Permission: "allow", Messages: router.Messages(), KeyExprs: own}}
	}
	ofGrids := slices.DeleteFunc(slices.Clone(own), func(key string) bool { return !strings.HasPrefix(key, "oprc/") })
	return []router.Rule{
		{Permission: "deny", Messages: router.Messages(), KeyExprs: except},
		{Permission: "allow", Flows: []string{"ingress"}, Messages: []string{"put", "delete", "query", "liveliness_query"}, KeyExprs: own},
		{Permission: "allow", Flows: []string{"egress"}, Messages: []string{"reply", "declare_subscriber", "declare_queryable"}, KeyExprs: own},
		{Permission: "allow", Flows: []string{"egress"}, Messages: []string{"liveliness_token"}, KeyExprs: ofGrids},
	}
}

func follow(authority *auth.Authority, caller *auth.Caller) func(func()) func() {
	return func(end func()) func() { return authority.Follow(caller, end) }
}
