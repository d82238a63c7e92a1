package endpoint

import (
	"context"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/guard"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/odgm"
)

// Guarded returns a grid for an endpoint from the guard of a grid, which is its Config.Entrance too,
// and the grid behind it, which reports deployments.
func Guarded(guard *guard.Grid, behind Grid) Grid { return guarded{guard, behind} }

type guarded struct {
	*guard.Grid
	behind Grid
}

// Observe implements Grid.
func (g guarded) Observe(fn func(name string, spec *odgm.Class)) (stop func()) {
	return g.behind.Observe(fn)
}

// sessions is an [auth.Entrance] that knows the users of the router.
type sessions interface {
	ZenohUser(user string) *auth.Caller
}

// recognize returns a context with the caller of a message: from its attachment, the owner of a
// credential or a method that proves itself; else the user of its session, if the router tells it.
// The router has admitted the sessions of all others.
func (e *Endpoint) recognize(ctx context.Context, user string, beside map[string]string) (context.Context, error) {
	if e.cfg.Entrance == nil {
		return ctx, nil
	}
	ctx = auth.Through(ctx, "zenoh")
	credential := ""
	if value := beside[keys.Authorization]; value != "" {
		credential = auth.OfHeader(value)
	}
	known, err := e.cfg.Entrance.Recognize(ctx, credential, beside[keys.Chain])
	switch caller := auth.From(known); {
	case err != nil:
		return ctx, err
	case caller.Issuer == auth.OfPlatform: // it asks nobody
		return known, nil
	case credential == "" && !caller.Known():
		if user == "" {
			return auth.With(ctx, auth.ZenohSession), nil
		}
		if of, ok := e.cfg.Entrance.(sessions); ok {
			if owner := of.ZenohUser(user); owner != nil {
				return auth.With(ctx, owner), nil
			}
		}
		// The router and the grid learn of tokens at different times.
		return ctx, e.cfg.Entrance.Refuse(ctx, fault.New(fault.Unauthenticated,
			"user %.64q: no valid token has this id: it has expired or was revoked; if it is new, try again in a moment", user))
	}
	return known, nil
}
