package processes

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// TestProtected runs a platform that asks everybody for a credential. Its parts know each other by
// their key, as clients of the router and as peers. A device is admitted over MQTT and Zenoh until
// its token is revoked.
func TestProtected(t *testing.T) {
	for _, mode := range []string{"client", "peer"} {
		t.Run(mode, func(t *testing.T) { testProtected(t, mode) })
	}
}

func testProtected(t *testing.T, mode string) {
	dir := t.TempDir()
	write := func(name string, text []byte) string {
		t.Helper()
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	operator, operators := auth.NewToken(auth.Token{Name: "ann", Role: auth.Operator}, time.Now())
	device, devices := auth.NewToken(auth.Token{Name: "m1", Device: "iot.meter/m1"}, time.Now())
	set := func(revision uint64, tokens ...auth.Token) string {
		t.Helper()
		text, err := json.Marshal(auth.Document{Revision: revision, Protected: true, Tokens: tokens})
		if err != nil {
			t.Fatal(err)
		}
		return write("access.json", text)
	}
	c := startParts(t)
	c.connect[1], c.gate.args[1] = mode, mode
	grid := c.grid(write("oaas-package.yaml", []byte("name: iot\nclasses:\n  - {key: meter, devices: {}, state_spec: {persistent: true}}\n")))
	audited := t.TempDir()
	grid.env = append(grid.env, "OAAS_AUDIT_DIR="+audited)
	access := []string{"OAAS_ACCESS_FILE=" + set(1, operator, device), "OAAS_ACCESS_KEY=key of the parts"}
	for _, p := range []*process{c.router, grid, c.gate} {
		p.env = append(p.env, access...)
		p.start()
	}
	until(t, "the class is known", func() bool {
		_, text := try(http.MethodGet, c.url("/api/class"), nil, "Authorization", "Bearer "+operators)
		return strings.Contains(text, "iot.meter")
	})
	if status, text := try(http.MethodGet, c.object("iot.meter", "m1"), nil); status != http.StatusUnauthorized {
		t.Errorf("without a credential: %d, %s", status, text)
	}
	for token, want := range map[string]int{operators: http.StatusOK, devices: http.StatusForbidden, "": http.StatusUnauthorized} {
		if status, text := try(http.MethodGet, c.url(activity.Path), nil, "Authorization", "Bearer "+token); status != want {
			t.Errorf("what happens on the platform: %d %s, want %d", status, text, want)
		}
	}
	value := func() string {
		_, text := try(http.MethodGet, c.object("iot.meter", "m1")+"/entries/total", nil, "Authorization", "Bearer "+operators)
		return text
	}

	if status, text := try(http.MethodGet, "http://"+grid.addr+backup.SavePath, nil, "Authorization", "Bearer "+operators); status != http.StatusOK {
		t.Errorf("backup: %d, %s", status, text)
	}
	until(t, "the backup is in the audit log", func() bool {
		files, err := filepath.Glob(filepath.Join(audited, "*"))
		for _, file := range files {
			text, _ := os.ReadFile(file)
			if strings.Contains(string(text), `"caller":"ann","issuer":"oaas","action":"read","target":"iot.meter","method":"backup"`) {
				return true
			}
		}
		return err != nil
	})

	gone := make(chan error, 1)
	client := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://" + c.mqtt).SetUsername("m1").SetPassword(devices).SetAutoReconnect(false).
		SetConnectionLostHandler(func(_ mqtt.Client, err error) { gone <- err }))
	acknowledged(t, client.Connect())
	defer client.Disconnect(0)
	acknowledged(t, client.Publish("iot.meter/m1/total", 1, false, "1"))
	if got := value(); got != "1" {
		t.Errorf("after a publication over MQTT, the value is %s", got)
	}

	config := zenoh.NewConfigDefault()
	config.Mode, config.Connect.Endpoints, config.Scouting.Multicast.Disabled = zenoh.Client, []string{c.router.args[1]}, true
	config.User, config.Password = auth.ZenohLogin(devices)
	session, err := zenoh.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close(t.Context()) //nolint:errcheck // the router has closed it
	put := &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock}
	if err := session.Put(t.Context(), zenoh.MustKeyExpr("iot.meter/m1/total"), []byte("2"), put); err != nil {
		t.Fatal(err)
	}
	until(t, "the value of Zenoh is there", func() bool { return value() == "2" })

	set(2, operator)
	select {
	case <-gone:
	case <-time.After(patience):
		t.Error("a device with a revoked token stays connected")
	}
	until(t, "the session on Zenoh has ended", func() bool { return !session.IsConnected() })
	if got := value(); got != "2" {
		t.Errorf("for others, the value is %s", got)
	}
}
