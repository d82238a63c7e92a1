package console_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/console/browser"
	"github.com/hpcclab/oaas-go/dev"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/runtime/runner"
)

func TestMain(m *testing.M) {
	runner.MaybeRunGuard()
	os.Exit(m.Run())
}

// The types in the comments of the scripts are right.
func TestTypes(t *testing.T) {
	check := exec.CommandContext(t.Context(), filepath.Join(browser.Tools(t), ".bin", "tsc"), "--noEmit", "--allowJs", "--checkJs", "--strict",
		"--noUnusedLocals", "--noUnusedParameters", "--target", "esnext", "--module", "esnext", "--moduleResolution", "bundler",
		"--lib", "esnext,dom,dom.iterable,dom.asynciterable", "--types", "", "app.js")
	check.Dir = "static"
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// start runs a platform with a number of nodes in this process until the end of the test, and
// returns its address.
func start(t testing.TB, nodes int) string {
	t.Helper()
	return startIn(t, t.TempDir(), nodes)
}

// startIn is start with a folder for all data.
func startIn(t testing.TB, dir string, nodes int) string {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ready, done := make(chan string, 1), make(chan error, 1)
	go func() {
		done <- dev.Run(ctx, dev.Config{
			Listen: "127.0.0.1:0", Zenoh: "127.0.0.1:0", MQTT: "127.0.0.1:0", DataDir: dir, Nodes: nodes, Version: "v1.0.0",
			ScaleToZeroGrace: time.Second, OnReady: func(s control.Status) { ready <- s.Address },
		})
	}()
	select {
	case address := <-ready:
		t.Cleanup(func() {
			cancel()
			if err := <-done; err != nil {
				t.Errorf("run: %v", err)
			}
		})
		return address
	case err := <-done:
		cancel()
		t.Fatalf("run: %v", err)
		return ""
	}
}
