package cli

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/auth/audit"
)

func TestAudit(t *testing.T) {
	t.Parallel()
	cfg := audit.Defaults()
	cfg.Dir = t.TempDir()
	writer, err := audit.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ago := func(d time.Duration) time.Time { return time.Now().Add(-d) }
	for _, e := range []auth.Event{
		{Time: ago(3 * time.Hour), Caller: "alice", Issuer: "oaas", Action: auth.ActionDeploy, Target: "shop", Allowed: true},
		{Time: ago(2 * time.Minute), Caller: "alice", Issuer: "oaas", Action: auth.ActionWrite, Target: "shop.cart/a", Entries: []string{"total", "note"}, Allowed: true},
		{Time: ago(time.Minute), Caller: "bob", Issuer: "corp", Action: auth.ActionGrant, Target: "access", Detail: "- alice", Allowed: true, Reason: "the last one"},
		{Time: ago(time.Minute), Action: auth.ActionCall, Target: "shop.cart/a", Method: "pay", Reason: "only members of staff\x1b[2J may"},
		{Time: ago(time.Minute), Action: auth.ActionLogin, Caller: "ci", Device: "iot.lamp/l1", Reason: "expired", Count: 3},
		{Time: ago(time.Minute), Action: auth.ActionLost, Missed: 7, Reason: "no space left on device"},
	} {
		writer.Record(context.Background(), e)
	}
	writer.Close(context.Background())
	log, err := audit.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close(context.Background())
	server := httptest.NewServer(log)
	defer server.Close()
	env := []string{"OAAS_URL=" + server.URL}

	const write = " alice write shop.cart/a total,note| bob (corp) grant access - alice FAILED: the last one"
	const refused = ` (not known) call shop.cart/a pay REFUSED: only members of staff\u001b[2J may| device iot.lamp/l1 login REFUSED: expired (the last of 3 requests)`
	for _, c := range []struct{ args, want string }{
		{"audit", write + "|" + refused},
		{"audit --refused", refused},
		{"audit --since 24h", " alice deploy shop|" + write + "|" + refused},
		{"audit --since 0", " alice deploy shop|" + write + "|" + refused},
	} {
		o := command(t, "", env, strings.Fields(c.args)...)
		var got []string
		for line := range strings.Lines(o.out) {
			got = append(got, strings.TrimSuffix(line[len(time.DateTime):], "\n"))
		}
		if text := strings.Join(got, "|"); o.code != 0 || text != c.want || !strings.Contains(o.err, "7 events are missing: no space left") {
			t.Errorf("%s: %+v\nwant %s", c.args, o, c.want)
		}
	}
	if o := command(t, "", env, "audit", "--refused", "-o", "json"); o.code != 0 || strings.Count(o.out, "\n") != 3 || !strings.Contains(o.out, `"missed":7`) {
		t.Errorf("%+v", o)
	}
	if o := command(t, "", env, "audit", "--since", "1ns"); o.code != 0 || o.out != "" || !strings.Contains(o.err, "nothing was recorded") {
		t.Errorf("%+v", o)
	}
	none := httptest.NewServer((*audit.Log)(nil))
	defer none.Close()
	if o := command(t, "", []string{"OAAS_URL=" + none.URL}, "audit"); o.code != 1 || !strings.Contains(o.err, "OAAS_AUDIT_DIR") {
		t.Errorf("%+v", o)
	}
}
