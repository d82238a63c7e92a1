package processes

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"os/exec"
	"sync"
	"testing"

	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/test/program"
)

// seen collects the lines of a live tail.
type seen struct {
	mu  sync.Mutex
	all []activity.Activity
}

func (s *seen) read(t *testing.T, from io.Reader) {
	for lines := bufio.NewScanner(from); lines.Scan(); {
		var a activity.Activity
		if lines.Text() == "" {
			continue
		}
		if err := json.Unmarshal(lines.Bytes(), &a); err != nil {
			t.Errorf("%v in %q", err, lines.Text())
		}
		s.mu.Lock()
		s.all = append(s.all, a)
		s.mu.Unlock()
	}
}

// of returns the activities that are about an object.
func (s *seen) of(id string) (list []activity.Activity) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.all {
		if a.Object == id {
			list = append(list, a)
		}
	}
	return list
}

// TestActivity follows what happens in two grids with `oaas events`, and as the console of a Package
// Manager does. It kills a grid and the gateway meanwhile.
func TestActivity(t *testing.T) {
	c := startCluster(t)
	at := free(t)
	manager := newProcess(t, "oaas-pm", at, "--listen", at, "--data-dir", t.TempDir())
	manager.env = []string{"CRM_DEFAULT_URL=http://127.0.0.1:1", "GATEWAY_URL=http://" + c.gate.addr}
	manager.start()
	invoke := func(class, id string) {
		t.Helper()
		must(t, http.StatusOK, http.MethodPost, c.object(class, id)+"/invokes/add", "")
	}
	invoke("shop.counter", "past")

	var terminal, console seen
	cmd := exec.CommandContext(t.Context(), program.Path("oaas"), "events", "-o", "json", "--url", "http://"+c.gate.addr)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	var reading sync.WaitGroup
	defer func() { _ = cmd.Process.Kill(); reading.Wait(); _ = cmd.Wait() }()
	reading.Go(func() { terminal.read(t, out) })
	resp, err := client.Get("http://" + at + "/api/gateway" + activity.Path + "?follow=true")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	reading.Go(func() { console.read(t, resp.Body) })
	both := []*seen{&terminal, &console}
	for _, s := range both {
		until(t, "the past is there", func() bool { return len(s.of("past")) == 1 })
	}

	// The end of a call in one grid calls a method in the other.
	must(t, http.StatusOK, http.MethodPut, c.object("shop.counter", "first"), `{"entries":{},"event":{"func_trigger":{"add":{"on_complete":[
		{"cls_id":"shop.note","partition_id":0,"object_id":"second","fn_id":"add","req_options":{}}],"on_error":[]}},"data_trigger":{}}}`, "Content-Type", "application/json")
	invoke("shop.counter", "first")
	for _, s := range both {
		until(t, "the trigger has called", func() bool { return len(s.of("second")) > 0 })
		call, fired := s.of("first"), s.of("second")
		if len(call) != 1 || len(fired) != 1 || fired[0].Kind != activity.KindTrigger || len(call[0].Trace) != 32 || fired[0].Trace != call[0].Trace {
			t.Errorf("the call is %+v, and its trigger %+v", call, fired)
		}
	}

	c.notes.kill()
	invoke("shop.counter", "meanwhile")
	c.notes.start()
	until(t, "the class is back", func() bool {
		status, _ := try(http.MethodPost, c.object("shop.note", "back")+"/invokes/add", nil)
		return status == http.StatusOK
	})
	for _, s := range both {
		until(t, "all is seen", func() bool { return len(s.of("meanwhile")) == 1 && len(s.of("back")) > 0 })
	}

	c.gate.kill()
	c.gate.start()
	until(t, "the gateway knows the class", func() bool {
		status, _ := try(http.MethodPost, c.object("shop.counter", "last")+"/invokes/add", nil)
		return status == http.StatusOK
	})
	until(t, "the terminal has reconnected", func() bool { return len(terminal.of("last")) > 0 })
	if again := terminal.of("first"); len(again) != 1 {
		t.Errorf("after the reconnection it is there again: %+v", again)
	}
}
