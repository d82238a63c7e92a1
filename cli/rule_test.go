package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/cli/client"
)

// lockedBuffer is an output that is read while a command writes it.
type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// TestRuleLive watches what is published on the platform, whose router the command finds itself.
func TestRuleLive(t *testing.T) {
	url, _ := platform(t)
	file := filepath.Join(t.TempDir(), "rules.yaml")
	text := "rules:\n- {name: hot, from: {key: 'f/{m}'}, when: value > 80, to: {publish: 'hot/{m}'}}\n- {name: events, from: {event: {}}, to: {publish: x}}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := client.New(url)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	status, err := c.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	config := zenoh.Config{Mode: zenoh.Client}
	config.Connect.Endpoints, config.Scouting.Multicast.Disabled = []string{status.Zenoh}, true
	session, err := zenoh.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close(context.Background()) //nolint:errcheck // the test is over
	ctx, stop := context.WithCancel(t.Context())
	var out, errOut lockedBuffer
	ended := make(chan int, 1)
	go func() {
		ended <- Run(ctx, "oaas", []string{"rule", "test", file, "--live", "-o", "json"}, Streams{In: strings.NewReader(""), Out: &out, Err: &errOut},
			lookup([]string{"OAAS_URL=" + url}))
	}()
	const want = `{"rule":"hot","key":"f/m1","result":"publishes","target":"hot/m1","value":"95"}`
	for deadline := time.Now().Add(30 * time.Second); !strings.Contains(out.String(), want); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the command printed %q, %q", out.String(), errOut.String())
		}
		if err := session.Put(ctx, zenoh.MustKeyExpr("f/m1"), []byte("95"), nil); err != nil {
			t.Fatal(err)
		}
	}
	if !strings.Contains(errOut.String(), "MQTT") {
		t.Errorf("it does not say which messages it misses: %q", errOut.String())
	}
	stop()
	if code := <-ended; code != exitInterrupted && code != exitOK {
		t.Errorf("exit code %d: %s", code, errOut.String())
	}
}

// A message to the address of an object, or with capital letters, also leads to changes of entries.
func TestRuleTestWithEntries(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(file, []byte("rules: [{name: a, from: {key: 'gh.sensor/{id}/temperature'}, to: {publish: 'b/{id}'}}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	const changed = "gh.sensor/s1/temperature  a  publishes  b/s1\n  value: 21\n"
	for _, c := range []struct{ key, value, want string }{
		{"gh.sensor/s1", `{"Temperature": 21, "rain": 0}`, changed},
		{"gh.sensor/s1", `{"temperature": null}`, "gh.sensor/s1/temperature  a  deletes  b/s1\n"},
		{"gh.sensor/s1/Temperature", "21", changed},
		{"gh.sensor/s1/temperature", "21", changed},
		{"gh.sensor/s1", "21", ""},
	} {
		var out, errOut bytes.Buffer
		code := Run(t.Context(), "oaas", []string{"rule", "test", file, "--key", c.key, "--value", c.value}, Streams{In: strings.NewReader(""), Out: &out, Err: &errOut}, lookup(nil))
		if code != exitOK || out.String() != c.want {
			t.Errorf("%s %s: exit code %d, %q, %q", c.key, c.value, code, out.String(), errOut.String())
		}
	}
}
