package zenohenv

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/broker/zenoh/router"
)

// sessionsOfUsers returns sessions with the router of a protected platform: of the device t1, the
// caller alice, the operator root, and a grid.
func sessionsOfUsers(t *testing.T) map[string]*zenoh.Session {
	authority, document := auth.NewAuthority(auth.Config{}), auth.Document{Protected: true}
	logins := map[string][2]string{"grid": {Parts, "key"}}
	for _, owner := range []auth.Token{{Name: "t1", Device: "iot.lamp/t1"}, {Name: "alice", Role: auth.Invoker, Package: "iot"}, {Name: "root", Role: auth.Operator}} {
		token, text := auth.NewToken(owner, time.Now())
		user, password := auth.ZenohLogin(text)
		document.Tokens, logins[owner.Name] = append(document.Tokens, token), [2]string{user, password}
	}
	if err := authority.Set(&document); err != nil {
		t.Fatal(err)
	}
	r, err := router.Open(t.Context(), router.Config{Listen: []string{"tcp/127.0.0.1:0"}, Users: Users(authority, "key")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close(context.Background()) })
	sessions := map[string]*zenoh.Session{}
	for name, login := range logins {
		config := zenoh.NewConfigDefault()
		config.Mode, config.Connect.Endpoints, config.Scouting.Multicast.Disabled = zenoh.Client, r.Locators(), true
		config.User, config.Password = login[0], login[1]
		s, err := zenoh.Open(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close(context.Background()) })
		sessions[name] = s
	}
	return sessions
}

// alive returns the liveliness tokens that a session finds. Afterwards, the router knows all that
// the session has declared.
func alive(t *testing.T, s *zenoh.Session, key string) (found []string) {
	t.Helper()
	replies, err := s.Liveliness().Get(t.Context(), zenoh.MustKeyExpr(key), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for reply := range replies {
		if sample, ok := reply.Ok(); ok {
			found = append(found, sample.KeyExpr().String())
		}
	}
	return found
}

// A device that answers queries about its object never gets the credential of those who ask.
func TestDevicesGetNoCredentials(t *testing.T) {
	sessions, key := sessionsOfUsers(t), zenoh.MustKeyExpr("oprc/iot.lamp/0/objects/t1")
	asked := make(chan string, 10)
	for _, name := range []string{"t1", "grid"} {
		answer := zenoh.Closure[*zenoh.Query]{Call: func(*zenoh.Query) { asked <- name }}
		if _, err := sessions[name].DeclareQueryable(t.Context(), key, answer, nil); err != nil {
			t.Fatal(err)
		}
		alive(t, sessions[name], "iot.lamp/t1")
	}
	for name, want := range map[string][]string{keys.Authorization: {"grid"}, keys.Chain: {"grid"}, keys.Traceparent: {"grid", "t1"}} {
		o := &zenoh.GetOptions{Target: zenoh.QueryTargetAll, Attachment: keys.EncodeAttachment(map[string]string{name: "text"})}
		replies, err := sessions["root"].Get(t.Context(), key, "", nil, o)
		if err != nil {
			t.Fatal(err)
		}
		for range replies { // they end when all have been asked
		}
		var got []string
		for len(asked) > 0 {
			got = append(got, <-asked)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("a query with %s reaches %v, want %v", name, got, want)
		}
	}
}

// Rules can hide objects from a caller, so only the grid tells it which devices there are.
func TestCallersFindNoDevices(t *testing.T) {
	sessions := sessionsOfUsers(t)
	for name, key := range map[string]string{"t1": "iot.lamp/t1", "grid": "oprc/iot.lamp/0/liveliness/1"} {
		if _, err := sessions[name].Liveliness().DeclareToken(t.Context(), zenoh.MustKeyExpr(key)); err != nil {
			t.Fatal(err)
		}
		alive(t, sessions[name], key)
	}
	if got := alive(t, sessions["alice"], "iot.lamp/*"); len(got) != 0 {
		t.Errorf("a caller finds %v", got)
	}
	if got := alive(t, sessions["alice"], "oprc/iot.lamp/**"); len(got) != 1 {
		t.Errorf("of the grid, a caller finds %v", got)
	}
	if got := alive(t, sessions["root"], "iot.lamp/*"); len(got) != 1 {
		t.Errorf("an operator finds %v", got)
	}
}
