package structure

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// mostPackages bounds the packages that are linked into oaas, those of Go's standard library
// included. With an empty build cache, the first command of a newcomer waits until they are
// compiled. 20 of them are those of Raft, for oaas dev --nodes, and 3 are for timers: odgm/timer,
// the schedules of cron, and the time zones. Another 3 are for devices: their
// addresses, and MQTT; and one is for rules. 8 are for logins: OpenID Connect, OAuth, and signatures
// of tokens; and 5 for access: who makes a request, what it may do, the log of it, and encryption.
// One reads certificates from files, and one the logs of functions on clusters.
const mostPackages = 841

// oaas does not grow unseen.
func TestOaasStaysSmall(t *testing.T) {
	// as make builds it
	list := exec.Command("go", "list", "-deps", "-tags=grpcnotrace", module+"/cmd/oaas")
	list.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	if n := strings.Count(string(out), "\n"); n > mostPackages {
		t.Errorf("%d packages are linked into oaas, at most %d are allowed. A dependency is new, or imports more than before: compare `go list -deps ./cmd/oaas` "+
			"with that of an earlier commit, and ask `go mod why -m MODULE`. If it is worth its place, add it to the table in docs/architecture.md, and raise the bound here",
			n, mostPackages)
	}
}
