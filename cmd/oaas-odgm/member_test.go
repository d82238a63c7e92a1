package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/internal/process"
)

// TestEmptyMemberIsReady starts a member without data, whose peers do not answer. It is ready, so
// that they can be started after it, and does not claim that one of them leads.
func TestEmptyMemberIsReady(t *testing.T) {
	var listeners []net.Listener
	for range 4 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		listeners = append(listeners, l)
	}
	listeners[0].Close()
	listeners[1].Close()
	address := listeners[0].Addr().String()
	members := fmt.Sprintf("a=%s,b=%s,c=%s", listeners[1].Addr(), listeners[2].Addr(), listeners[3].Addr())
	vars := map[string]string{"OPRC_ZENOH_SCOUTING_MULTICAST_ENABLED": "false"}
	env := &process.Environment{
		Args: []string{"--listen", address, "--data-dir", t.TempDir(), "--members", members, "--member", "a", "--mode", "client", "-e", "tcp/" + listeners[3].Addr().String()},
		Out:  io.Discard, Err: io.Discard, Lookup: func(name string) (string, bool) { v, ok := vars[name]; return v, ok },
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, env); stop() }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	defer http.DefaultClient.CloseIdleConnections()
	for {
		resp, err := http.Get("http://" + address + "/readyz")
		if err == nil {
			defer resp.Body.Close()
			if text, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK || !strings.Contains(string(text), "belongs to no group yet") {
				t.Errorf("got %s %s", resp.Status, text)
			}
			return
		}
		select {
		case <-ctx.Done():
			t.Fatal(err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}
