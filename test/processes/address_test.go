package processes

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/test/program"
)

// TestOtherServer checks that commands name the server that they need if they get another one.
func TestOtherServer(t *testing.T) {
	c := startCluster(t)
	at := free(t)
	manager := newProcess(t, "oaas-pm", at, "--listen", at, "--data-dir", t.TempDir())
	manager.env = []string{"CRM_DEFAULT_URL=http://127.0.0.1:1"}
	manager.start()
	for _, tc := range []struct{ command, url, want string }{
		{"func list", c.gate.addr, "want that of a Package Manager"},
		{"deploy list", c.gate.addr, "want that of a Package Manager"},
		{"object list shop.counter", at, "want that of a gateway"},
	} {
		args := append(strings.Fields(tc.command), "--url", "http://"+tc.url)
		text, err := exec.CommandContext(t.Context(), program.Path("oaas"), args...).CombinedOutput()
		if err == nil || !strings.Contains(string(text), tc.want) {
			t.Errorf("oaas %s: %v, %s; want %q", tc.command, err, text, tc.want)
		}
	}
}
