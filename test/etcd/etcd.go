// Package etcd starts real etcd servers for tests.
package etcd

import (
	"bytes"
	"context"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/test/cluster"
	"github.com/hpcclab/oaas-go/test/port"
)

// Server is an etcd server with one member on loopback, which runs until the test ends.
type Server struct {
	// URL is the address for clients.
	URL string

	dir  string
	args []string
	cmd  *exec.Cmd
	out  bytes.Buffer
}

// Start starts an empty etcd server.
func Start(t *testing.T) *Server {
	t.Helper()
	s, other := &Server{URL: "http://" + port.Free(t), dir: t.TempDir()}, "http://"+port.Free(t)
	s.args = []string{
		"--data-dir", s.dir, "--listen-client-urls", s.URL, "--advertise-client-urls", s.URL, "--listen-peer-urls", other,
		"--initial-advertise-peer-urls", other, "--initial-cluster", "default=" + other, "--unsafe-no-fsync", "--log-level", "error",
	}
	s.Up(t)
	t.Cleanup(s.Down)
	return s
}

// Up starts the server again after Down.
func (s *Server) Up(t *testing.T) {
	t.Helper()
	s.cmd = exec.Command(Binary(t), s.args...)
	s.cmd.Stdout, s.cmd.Stderr = &s.out, &s.out
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ctx, done := context.WithTimeout(t.Context(), time.Minute)
	defer done()
	for !s.healthy(ctx) {
		select {
		case <-ctx.Done():
			s.Down()
			t.Fatalf("etcd does not answer: %s", s.out.String())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (s *Server) healthy(ctx context.Context) bool {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+"/health", nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// Down kills the server and keeps its data.
func (s *Server) Down() {
	_ = s.cmd.Process.Kill()
	_ = s.cmd.Wait()
}

// Binary returns the path of the etcd binary that test clusters use, and builds it if it is not in
// the cache. OAAS_TEST_ETCD overrides the path.
func Binary(t *testing.T) string {
	t.Helper()
	if file := os.Getenv("OAAS_TEST_ETCD"); file != "" {
		return file
	}
	file, err := cluster.Binary(context.WithoutCancel(t.Context()), "etcd")
	if err != nil {
		t.Fatal(err)
	}
	return file
}
