package oaastest_test

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/runtime/oaas"
	"github.com/hpcclab/oaas-go/runtime/oaas/oaastest"
)

type account struct {
	Balance int `oaas:"balance"`
}

type order struct {
	Amount int    `json:"amount"`
	To     string `json:"to,omitempty"`
}

func (a *account) Pay(_ oaas.Context, in order) (int, error) {
	if a.Balance += in.Amount; a.Balance < 0 {
		return 0, oaas.Errorf(http.StatusConflict, "there are only %d", a.Balance-in.Amount)
	}
	return a.Balance, nil
}

func (a *account) Transfer(ctx oaas.Context, in order) (int, error) {
	a.Balance -= in.Amount
	ctx.Emit(oaas.Event{Type: "com.example.sent", Data: in})
	to := oaas.Object("bank.account", in.To)
	if err := ctx.Call(to, "pay", order{Amount: in.Amount}, nil); err != nil {
		return 0, fmt.Errorf("transfer: %w", err)
	}
	var there account
	if err := ctx.Read(to, &there); err != nil {
		return 0, err
	}
	return there.Balance, nil
}

func (a *account) Bytes(_ oaas.Context, in []byte) ([]byte, error) { return in, nil }

// Remind sets a timer, or cancels it if there is nothing to pay.
func (a *account) Remind(ctx oaas.Context, in order) (oaas.None, error) {
	if ctx.SetTimer("Pay", oaas.Timer{In: time.Hour, Input: in}); in.Amount == 0 {
		ctx.CancelTimer("pay")
	}
	ctx.SetTimer("daily", oaas.Timer{Cron: "@daily", Zone: "Asia/Bangkok", Method: "pay", Input: in})
	return oaas.None{}, nil
}

// Rich finds accounts, of which the caller knows the condition.
func (a *account) Rich(ctx oaas.Context, where string) ([]string, error) {
	found, err := oaas.Find[struct {
		Balance int    `oaas:"balance"`
		Owner   string `oaas:"owner,raw"`
	}](ctx, "bank.account", oaas.Query{Where: where, Limit: 2})
	rows := []string{}
	for _, one := range found {
		rows = append(rows, fmt.Sprintf("%s %s %d", one.Object.Object, one.State.Owner, one.State.Balance))
	}
	return rows, err
}

func TestFind(t *testing.T) {
	grid := oaastest.New(t, oaas.Class("bank.account", oaas.Method("pay", (*account).Pay), oaas.Method("rich", (*account).Rich)))
	for _, id := range []string{"cat", "ann", "bob"} {
		if err := grid.Set(oaas.Object("bank.account", id), "owner", "Ms "+id); err != nil {
			t.Fatal(err)
		}
		if err := grid.Call(oaas.Object("bank.account", id), "pay", order{Amount: 5}, nil); err != nil {
			t.Fatal(err)
		}
	}
	grid.Match("bank.account", "balance > 4", "cat", "bob", "ann")
	for where, want := range map[string]string{"": "[ann Ms ann 5 bob Ms bob 5]", "balance > 4": "[cat Ms cat 5 bob Ms bob 5]"} {
		var got []string
		if err := grid.Call(oaas.Object("bank.account", "bank"), "rich", where, &got); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%q finds %v, %v, want %s", where, got, err, want)
		}
	}
	if err := grid.Call(oaas.Object("bank.account", "bank"), "rich", "balance > 9", nil); oaas.StatusOf(err) != http.StatusBadRequest {
		t.Errorf("a condition that the test does not know: %v", err)
	}
}

// Numbers returns how many accounts each owner has, and the most that is on one of them.
func (a *account) Numbers(ctx oaas.Context, where string) (string, error) {
	groups, err := ctx.Summarise("bank.account", oaas.Summary{Where: where, Group: []string{"owner"}, Max: []string{"balance"}, Avg: []string{"balance", "none"}})
	text := ""
	for _, g := range groups {
		text += fmt.Sprintf("%s %d %v %v %v;", g.Values["owner"], g.Count, g.Max["balance"], g.Avg["balance"], g.Avg["none"])
	}
	return text, err
}

func TestSummarise(t *testing.T) {
	grid := oaastest.New(t, oaas.Class("bank.account", oaas.Method("pay", (*account).Pay), oaas.Method("numbers", (*account).Numbers)))
	for id, owner := range map[string]string{"1": "bob", "2": "ann", "3": "ann"} {
		if err := grid.Set(oaas.Object("bank.account", id), "owner", owner); err != nil {
			t.Fatal(err)
		}
	}
	for _, amount := range []int{4, 5} {
		if err := grid.Call(oaas.Object("bank.account", fmt.Sprint(amount-2)), "pay", order{Amount: amount}, nil); err != nil {
			t.Fatal(err)
		}
	}
	grid.Match("bank.account", "balance > 4", "3")
	for where, want := range map[string]string{"": "ann 2 5 4.5 <nil>;bob 1 <nil> <nil> <nil>;", "balance > 4": "ann 1 5 5 <nil>;"} {
		got := ""
		if err := grid.Call(oaas.Object("bank.account", "bank"), "numbers", where, &got); err != nil || got != want {
			t.Errorf("%q: %s, %v, want %s", where, got, err, want)
		}
	}
}

// Was returns the balance that the account had at a moment, which is a version, a duration before
// now, or a time.
func (a *account) Was(ctx oaas.Context, moment string) (int, error) {
	var was account
	version, err := strconv.ParseUint(moment, 10, 64)
	if err == nil {
		was, err = oaas.Past[account](ctx, ctx.Self(), version)
	} else if ago, other := time.ParseDuration(moment); other == nil {
		was, err = oaas.Past[account](ctx, ctx.Self(), ago)
	} else if at, other := time.Parse(time.RFC3339Nano, moment); other == nil {
		was, err = oaas.Past[account](ctx, ctx.Self(), at)
	}
	return was.Balance, err
}

func TestPast(t *testing.T) {
	grid := oaastest.New(t, oaas.Class("bank.account",
		oaas.Method("pay", (*account).Pay), oaas.Method("remind", (*account).Remind), oaas.Method("was", (*account).Was)))
	ann, bob := oaas.Object("bank.account", "Ann"), oaas.Object("bank.account", "bob")
	for range 3 { // a balance of 5 two days ago, of 10 one day ago, and of 15
		grid.Age(24 * time.Hour)
		if err := grid.Call(ann, "pay", order{Amount: 5}, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := grid.Call(bob, "remind", order{Amount: 5}, nil); err != nil { // sets timers alone
		t.Fatal(err)
	}
	for _, c := range []struct {
		ref    oaas.Ref
		moment string
		want   int
		status int
	}{
		{ann, "1", 5, http.StatusOK},
		{ann, "3", 15, http.StatusOK},
		{ann, "0", 0, http.StatusNotFound},
		{ann, "4", 0, http.StatusNotFound},
		{ann, "0s", 15, http.StatusOK},
		{ann, "24h", 10, http.StatusOK},
		{ann, "47h", 5, http.StatusOK},
		{ann, "49h", 0, http.StatusNotFound},
		{ann, "-1h", 0, http.StatusBadRequest},
		{ann, time.Now().Add(-30 * time.Hour).Format(time.RFC3339Nano), 5, http.StatusOK},
		{ann, time.Now().Add(time.Hour).Format(time.RFC3339Nano), 0, http.StatusBadRequest},
		{bob, "0", 0, http.StatusOK},
		{oaas.Object("bank.account", "cat"), "0s", 0, http.StatusNotFound},
	} {
		var got int
		if err := grid.Call(c.ref, "was", c.moment, &got); got != c.want || oaas.StatusOf(err) != c.status {
			t.Errorf("%s as of %s: %d, %v; want %d and status %d", c.ref, c.moment, got, err, c.want, c.status)
		}
	}
}

func TestTimers(t *testing.T) {
	grid := oaastest.New(t, oaas.Class("bank.account", oaas.Method("Pay", (*account).Pay), oaas.Method("pay", (*account).Pay), oaas.Method("remind", (*account).Remind)))
	ann := oaas.Object("bank.account", "ann")
	call := func(amount int) {
		t.Helper()
		if err := grid.Call(ann, "remind", order{Amount: amount}, nil); err != nil {
			t.Fatal(err)
		}
	}
	call(5)
	timers := grid.Timers(ann)
	if pay := timers["pay"]; len(timers) != 2 || pay.In != "1h0m0s" || pay.Method != "Pay" || string(pay.Payload) != `{"amount":5}` {
		t.Fatalf("the timers are %+v", timers)
	}
	for range 2 {
		if err := grid.Wake(ann, "daily"); err != nil {
			t.Fatal(err)
		}
	}
	if err := grid.Wake(ann, "pay"); err != nil || grid.Entries(ann)["balance"] != "15" || len(grid.Timers(ann)) != 1 {
		t.Errorf("%v, %v, %v", err, grid.Entries(ann), grid.Timers(ann))
	}
	call(-50)
	if err := grid.Wake(ann, "pay"); err == nil || len(grid.Timers(ann)) != 2 {
		t.Errorf("a timer whose method has failed: %v, %v", err, grid.Timers(ann))
	}
	if call(0); len(grid.Timers(ann)) != 1 || grid.Wake(ann, "pay") == nil {
		t.Errorf("a cancelled timer is left: %v", grid.Timers(ann))
	}
}

func TestGrid(t *testing.T) {
	grid := oaastest.New(t, oaas.Class("bank.account",
		oaas.Method("pay", (*account).Pay), oaas.Method("transfer", (*account).Transfer), oaas.Method("bytes", (*account).Bytes)))
	ann, bob := oaas.Object("bank.account", "Ann"), oaas.Object("bank.account", "bob")
	if grid.Entries(ann) != nil {
		t.Error("ann exists before the first commit")
	}
	if err := grid.Set(ann, "balance", "10"); err != nil {
		t.Fatal(err)
	}
	var balance int
	if err := grid.Call(ann, "pay", order{Amount: 5}, &balance); err != nil || balance != 15 {
		t.Fatalf("%d, %v", balance, err)
	}
	if err := grid.Call(ann, "transfer", order{Amount: 4, To: "bob"}, &balance); err != nil || balance != 4 {
		t.Fatalf("%d, %v", balance, err)
	}
	if got := grid.Entries(ann); !maps.Equal(got, map[string]string{"balance": "11"}) {
		t.Errorf("ann has %v", got)
	}
	if got := grid.Entries(bob); !maps.Equal(got, map[string]string{"balance": "4"}) {
		t.Errorf("bob has %v", got)
	}
	if events := grid.Events(); len(events) != 1 || string(events[0].Data.([]byte)) != `{"amount":4,"to":"bob"}` {
		t.Errorf("events %+v", events)
	}
	var happened []string
	for _, c := range grid.Changes() {
		happened = append(happened, fmt.Sprintf("%s %d %s%s=%s", c.Object.Object, c.Kind, c.Key, c.Method, c.Value))
	}
	want := "ann 3 balance=10, ann 4 balance=15, ann 1 pay=15, bob 3 balance=4, bob 1 pay=4, ann 4 balance=11, ann 1 transfer=4"
	if got := strings.Join(happened, ", "); got != want {
		t.Errorf("the changes are %s\nwanted %s", got, want)
	}

	err := grid.Call(ann, "transfer", order{Amount: -5, To: "bob"}, nil)
	var failed *oaas.Error
	if !errors.As(err, &failed) || failed.Status != http.StatusConflict || failed.Code != "CONFLICT" {
		t.Errorf("too much gives %v", err)
	}
	if got := grid.Entries(ann)["balance"]; got != "11" || len(grid.Events()) != 1 {
		t.Errorf("a failed call left balance %s and events %v", got, grid.Events())
	}
	var raw []byte
	if err := grid.Call(ann, "bytes", []byte("\xff"), &raw); err != nil || string(raw) != "\xff" {
		t.Errorf("%q, %v", raw, err)
	}
	for name, err := range map[string]error{
		"unknown method":          grid.Call(ann, "none", nil, nil),
		"unknown class":           grid.Call(oaas.Object("a.b", "c"), "none", nil, nil),
		"result of another type":  grid.Call(ann, "pay", nil, new(string)),
		"input that has no JSON":  grid.Call(ann, "pay", func() {}, nil),
		"key that is not allowed": grid.Set(ann, "a b", ""),
	} {
		if err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

// TestCallAs checks that only the method that a client calls sees the client, and not those that it
// calls.
func TestCallAs(t *testing.T) {
	type door struct{}
	who := func(_ *door, ctx oaas.Context, _ struct{}) (string, error) {
		return ctx.Subject() + " of " + ctx.Issuer(), nil
	}
	grid := oaastest.New(t, oaas.Class("home.door", oaas.Method("who", who), oaas.Method("next", func(_ *door, ctx oaas.Context, _ struct{}) (string, error) {
		var seen string
		err := ctx.Call(oaas.Object("home.door", "other"), "who", nil, &seen)
		return seen, err
	})))
	for method, want := range map[string]string{"who": "ann of test", "next": " of "} {
		var got string
		if err := grid.CallAs("ann", oaas.Object("home.door", "front"), method, nil, &got); err != nil || got != want {
			t.Errorf("%s returns %q, %v; want %q", method, got, err, want)
		}
	}
}
