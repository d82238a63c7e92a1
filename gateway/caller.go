package gateway

import (
	"context"
	"strings"

	"github.com/gobwas/ws"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/odgm"
)

// recognize sets the caller in the context of the request. It returns an error for a credential
// that does not hold, and for a missing one if the route needs it. What the caller may do is
// decided in the grid.
func (x *exchange) recognize() error {
	entrance := x.g.entrance
	if entrance == nil || x.route.free {
		return nil
	}
	credential := auth.OfRequest(x.r)
	ctx, err := auth.Recognize(x.ctx.Context, entrance, credential, x.header("Oaas-Chain"), credential == "" && auth.OfOtherPage(x.r))
	if err != nil {
		return err
	}
	x.ctx.Context, x.caller = ctx, auth.From(ctx)
	if x.caller.Known() || x.caller.HasRole() {
		return nil
	}
	if events, ok := entrance.(interface{ OpenEvents() bool }); ok && x.route.intake && events.OpenEvents() {
		return nil
	}
	return entrance.Refuse(ctx, fault.New(fault.Unauthenticated, "this platform is protected: send a token in the header Authorization: Bearer TOKEN; "+
		"oaas login gets one for you, and oaas token create makes one for a program"))
}

// errLapsed ends what takes long when the credential of its caller ends.
var errLapsed = fault.New(fault.Unauthenticated, "the credential does not hold any longer: it has expired, was revoked, or its rights have changed; begin again")

// lapsed is how a WebSocket ends then.
var lapsed = closing{ws.StatusPolicyViolation, "the credential does not hold any longer", "credential"}

// whileValid returns a context that ends with the credential of the caller, and then has errLapsed
// as its cause. Requests that take long need it.
func (x *exchange) whileValid(parent context.Context) (context.Context, context.CancelFunc) {
	if x.g.entrance == nil || x.caller == nil {
		return parent, func() {}
	}
	ctx, cancel := context.WithCancelCause(parent)
	forget := x.g.entrance.Follow(x.caller, func() { cancel(errLapsed) })
	return ctx, func() { forget(); cancel(nil) }
}

// lists reports whether the caller may know what a class does by itself.
func (x *exchange) lists(class *odgm.Class) bool {
	c := x.caller
	return c == nil || c.Role(class.Package) >= auth.Viewer || c.Class != "" && strings.HasPrefix(c.Class, class.Package+".")
}

// describes reports whether the caller may know what a class is like: a device knows its own.
func (x *exchange) describes(class *odgm.Class) bool {
	c := x.caller
	if c == nil { // there is no entrance
		return true
	}
	if own, _, isDevice := strings.Cut(c.Device, "/"); isDevice {
		return own == class.Name
	}
	return c.Known() || c.Role(class.Package) > auth.None
}

// hideCredential removes the credential of the caller from what a stateless function gets, which
// could act as the caller with it. On an open platform, the header Authorization is for functions.
func (x *exchange) hideCredential() {
	if x.caller != nil && x.caller.Issuer != auth.OfPlatform {
		delete(x.r.Header, "Authorization")
	}
	if !strings.Contains(strings.Join(x.r.Header["Cookie"], ";"), auth.Cookie) {
		return
	}
	cookies := x.r.Cookies()
	delete(x.r.Header, "Cookie")
	for _, c := range cookies {
		if c.Name != auth.Cookie {
			x.r.AddCookie(c)
		}
	}
}
