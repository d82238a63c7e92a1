package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/odgm/deploy"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/test/port"
	"github.com/hpcclab/oaas-go/test/program"
)

// TestProxy calls a function as grids do, through the process that runs beside it. The process is
// stopped during the call: it ends after the function, without an error.
func TestProxy(t *testing.T) {
	if err := program.Build(t.Context(), "./cmd/oaas-odgm"); err != nil {
		t.Fatal(err)
	}
	called, finish := make(chan struct{}, 1), make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		called <- struct{}{}
		<-finish
		_, _ = w.Write(text)
	}))
	defer s.Close()
	address := port.Free(t)
	cmd := exec.Command(program.Path("oaas-odgm"), "tls-proxy", "--listen", address, "--function", s.Listener.Addr().String())
	cmd.Env = append(os.Environ(), function.SignatureVariable+"="+function.SignatureKey("secret", "shop", "fn"))
	var log strings.Builder
	cmd.Stdout, cmd.Stderr = t.Output(), io.MultiWriter(t.Output(), &log)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill() //nolint:errcheck // it has ended, unless the test has failed

	p, err := opackage.ParseYAML(fmt.Appendf(nil, "name: shop\nclasses: [{key: cart, function_bindings: [{name: add, function_key: fn}]}]\n"+
		"functions: [{key: fn, url: \"https://%s\"}]\n", address))
	if err != nil {
		t.Fatal(err)
	}
	classes, err := (&deploy.Functions{Secret: "secret"}).Classes(p, nil)
	if err != nil {
		t.Fatal(err)
	}
	m := classes[0].Methods["add"].To(object.Ref{Class: "shop.cart", ID: "a"})
	answer := make(chan string, 1)
	go func() {
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, m.URL, strings.NewReader("hello"))
			if err != nil {
				answer <- err.Error()
				return
			}
			response, err := m.Transport.RoundTrip(request)
			if err == nil {
				text, err := io.ReadAll(response.Body)
				_ = response.Body.Close()
				answer <- fmt.Sprint(string(text), err)
				return
			}
			if time.Now().After(deadline) { // it takes a moment to start
				answer <- err.Error()
				return
			}
		}
	}()
	select {
	case <-called:
	case text := <-answer:
		t.Fatal("the function was not called: ", text)
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	close(finish)
	if text := <-answer; text != "hello<nil>" {
		t.Errorf("got %s", text)
	}
	s.Close()
	if err := cmd.Wait(); err != nil {
		t.Errorf("the proxy ended with %v", err)
	}
	if !strings.Contains(log.String(), "until the function has ended") {
		t.Error("the log does not say why the proxy goes on")
	}
}
