package e2e

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/test/port"
	"github.com/hpcclab/oaas-go/test/program"
)

// TestFleet runs the lamps of the sample fleet. Each protocol has to do the same for them.
func TestFleet(t *testing.T) {
	t.Parallel()
	if err := program.Build(t.Context(), "./functions/fleet/lamp"); err != nil {
		t.Fatal(err)
	}
	fleet := filepath.Join(root, "functions", "fleet")
	mqtt, zenoh := port.Free(t), port.Free(t)
	p := newPlatform(t, fleet)
	p.env = []string{"OAAS_MQTT=" + mqtt, "OAAS_ZENOH=" + zenoh}
	p.start()
	for id, command := range map[string][]string{
		"mqtt": {"sh", filepath.Join(fleet, "lamp.sh")}, "http": {"python3", filepath.Join(fleet, "lamp.py")}, "zenoh": {program.Path("lamp")},
	} {
		t.Run(id, func(t *testing.T) {
			needs := command[0]
			if id == "mqtt" {
				needs = "mosquitto_pub"
			}
			if _, err := exec.LookPath(needs); err != nil {
				if os.Getenv("CI") != "" {
					t.Fatal(err) // the gate installs it
				}
				t.Skipf("%s is not installed", needs)
			}
			all := p
			p := p.in(t)
			// a wish and a call from before the lamp is there
			p.must(http.MethodPut, "/devices/fleet.lamp/"+id+"/desired/brightness", []byte("80"))
			before := p.must(http.MethodPost, methodPath("fleet.lamp", id, "flash"), []byte("1"), "Prefer", "respond-async")

			lamp := exec.Command(command[0], command[1:]...)
			lamp.Env = append(os.Environ(), "MQTT_PORT="+mqtt[strings.LastIndex(mqtt, ":")+1:], "ZENOH_ROUTER=tcp/"+zenoh, "OAAS_URL="+p.url(""))
			lamp.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			lamp.Stderr = os.Stderr
			if err := lamp.Start(); err != nil {
				t.Fatal(err)
			}
			stop := func() {
				_ = syscall.Kill(-lamp.Process.Pid, syscall.SIGKILL) // with the processes that it has started
				_ = lamp.Wait()                                      // the error only reports the kill
			}
			defer stop()
			p.until("the wish is fulfilled", func() bool {
				state := p.object("fleet.lamp", id)
				return state["brightness"] == "80" && state["desired:brightness"] == "" && state["lux"] != "" && state["online"] == "true"
			})
			p.until("the call is answered", func() bool {
				return strings.Contains(string(p.must(http.MethodGet, before.header.Get("Location"), nil).body), "succeeded")
			})
			if a := p.must(http.MethodPost, methodPath("fleet.lamp", id, "light"), nil); string(a.body) != `"done"` {
				t.Errorf("a call returns %s", a)
			}

			lux := p.object("fleet.lamp", id)["lux"]
			p.kill()
			time.Sleep(1500 * time.Millisecond) // the lamp measures meanwhile
			p.start()
			all.cmd, all.output = p.cmd, p.output
			p.must(http.MethodPut, "/devices/fleet.lamp/"+id+"/desired/brightness", []byte("20")) // the lamp may not be back yet
			p.until("the lamp measures after a restart of the platform", func() bool { return p.object("fleet.lamp", id)["lux"] != lux })
			p.until("the lamp fulfils wishes again", func() bool { return p.object("fleet.lamp", id)["brightness"] == "20" })
			stop()
			p.until("the lamp is offline", func() bool { return p.object("fleet.lamp", id)["online"] == "false" })
		})
	}
}
