package router

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// Users can change while the router runs: who may connect, what they can use, and for how long.
func TestUsers(t *testing.T) {
	var open atomic.Bool
	open.Store(true)
	ends := make(chan func(), 10)
	follow := func(end func()) (forget func()) {
		ends <- end
		return func() {}
	}
	var log logged
	r := start(t, Config{Logger: logTo(&log), Listen: []string{"tcp/127.0.0.1:0", "inproc/users"}, Users: func(name string) (*User, error) {
		switch {
		case name == "lamp":
			return &User{Password: "p", Rules: []Rule{{Permission: "allow", Messages: Messages(), KeyExprs: []string{"lamp/**"}}}, Follow: follow}, nil
		case name == "router":
			return &User{Password: "p", Relays: true}, nil
		case name == "guarded":
			return &User{Password: "p", Private: true}, nil
		case name == "" && open.Load():
			return &User{Follow: follow}, nil
		}
		return nil, errors.New("who are you?")
	}})
	guest := dial(t, r, transport.Config{})
	endGuest := <-ends
	open.Store(false)
	for name, config := range map[string]transport.Config{
		"no user": {}, "another user": {User: "other", Password: "p"}, "a wrong password": {User: "lamp", Password: "q"},
	} {
		if _, err := tryDial(t, r.Locators()[0], config); err == nil {
			t.Errorf("%s: admitted", name)
		}
	}
	if !strings.Contains(log.String(), "who are you?") {
		t.Errorf("the log does not tell why: %s", log.String())
	}
	inside, err := tryDial(t, "inproc/users", transport.Config{})
	if err != nil {
		t.Fatalf("a session in the same process: %v", err)
	}
	lamp := dial(t, r, transport.Config{User: "lamp", Password: "p"})
	inside.say(sub(1, "**"))
	inside.sync()
	lamp.say(putOf("lamp/a", "yes"), putOf("other", "no"), putOf("*/a", "no"), putOf("lamp", "yes"))
	inside.hears("put lamp/a yes by lamp", "put lamp yes by lamp")
	lamp.say(get(1, "other", wire.BestMatching))
	if got := <-lamp.heard; !strings.HasPrefix(got, "error 1 ") {
		t.Errorf("the answer to a query that is denied is %s", got)
	}
	lamp.hears("final 1")
	endGuest()
	<-guest.ended
	lamp.say(putOf("lamp/a", "still"))
	inside.hears("put lamp/a still by lamp")

	// Only routers are believed whose messages they pass on.
	relay := dial(t, r, transport.Config{User: "router", Password: "p"})
	inside.say(qabl(2, "**"))
	inside.sync()
	claimed, query := putOf("lamp/a", "hello"), get(2, "lamp/a", wire.BestMatching)
	claimed.User, query.User = []byte("boss"), []byte("boss")
	lamp.say(claimed, query)
	inside.hears("put lamp/a hello by lamp", "request 1 lamp/a by lamp")
	relay.say(claimed, query, putOf("lamp/a", "mine"))
	inside.hears("put lamp/a hello by boss", "request 2 lamp/a by boss", "put lamp/a mine")
	lamp.say(sub(1, "lamp/**"))
	lamp.sync()
	inside.say(claimed)
	lamp.hears("put lamp/a hello by boss")

	// What some users publish and ask is only for those who decide about it.
	guarded := dial(t, r, transport.Config{User: "guarded", Password: "p"})
	lamp.say(qabl(2, "lamp/**"))
	lamp.sync()
	guarded.say(putOf("lamp/a", "secret"), get(3, "lamp/a", wire.All))
	inside.hears("put lamp/a secret by guarded", "request 3 lamp/a by guarded")
	relay.say(&wire.Push{Key: wire.Key("lamp/a"), QoS: wire.QoSDeclare, User: []byte("guarded"), Private: true})
	inside.hears("put lamp/a by guarded")
	relay.say(putOf("lamp/a", "public"))
	lamp.hears("put lamp/a public")

	// They do not learn either what the others have declared.
	guarded.say(interestIn(1, wire.InterestCurrent, wire.InterestSubscribers|wire.InterestQueryables, "lamp/a"))
	guarded.hears("answer 1: sub 1 **", "answer 1: qabl 2 **", "answer 1: final")

	// Those from whom it is kept get what repeats it, also behind another router.
	relay.say(sub(1, "lamp/**"))
	relay.sync()
	repeated := putOf("lamp/a", "accepted")
	repeated.Repeats = true
	inside.say(repeated, putOf("lamp/a", "next"))
	lamp.hears("put lamp/a accepted", "put lamp/a next")
	relay.hears("put lamp/a next")
	relay.say(declareToken(markerID, markerKey(wire.NewZID(), "0")))
	relay.sync()
	inside.say(repeated)
	relay.hears("put lamp/a accepted")
}
