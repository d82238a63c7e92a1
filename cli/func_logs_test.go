package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hpcclab/oaas-go/internal/kube/kubetest"
)

func at(seconds int, text string) string {
	return time.Date(2026, 1, 2, 3, 4, seconds, 0, time.UTC).Format(time.RFC3339Nano) + " " + text + "\n"
}

// TestLogsOfCluster checks the logs of functions without pods, of several pods in order, of a
// container that crashed, and of pods that start later.
func TestLogsOfCluster(t *testing.T) {
	t.Parallel()
	s := kubetest.Start(t)
	k := s.Shop(t)
	run := func(args ...string) outcome {
		t.Helper()
		return command(t, "", nil, append([]string{"func", "logs", "--kubeconfig", s.Kubeconfig}, args...)...)
	}
	for _, tc := range []struct{ name, err string }{
		{"shop-fn", "shop-fn of shop.cart is scaled to zero, and Kubernetes deletes logs with their pods; call it first"},
		{"slow", "shop-slow of shop.cart has no pod yet: pulling"},
		{"mod", "kubectl -n oaas logs shop-cart-odgm-0"},
		{"shop.cart", "shop-slow of shop.cart has no pod yet"},
	} {
		if got := run(tc.name); got.code != 0 || got.out != "" || !strings.Contains(got.err, tc.err) {
			t.Errorf("%s: %+v", tc.name, got)
		}
	}
	for _, args := range [][]string{{"nobody"}, {"shop", "--class", "shop.stock"}, {"shop", "--function", "none"}, {"shop-fn", "--namespace", "default"}} {
		if got := run(args...); got.code != 1 || !strings.Contains(got.err, "no function") || !strings.Contains(got.err, "oaas func list") {
			t.Errorf("%v: %+v", args, got)
		}
	}

	k.Says("shop-cart-fn-00001-a", at(1, "one")+at(3, "three"))
	k.Pod(t, "shop-cart-fn-00001-a", "fn", "c://1", "")
	if got := run("shop-fn"); got.err != "" || strings.Contains(got.out, "[") || !strings.HasSuffix(got.out, " three\n") || strings.Count(got.out, "\n") != 2 {
		t.Errorf("one pod: %+v", got)
	}
	k.Says("shop-cart-fn-00001-b", at(4, "four"))
	k.Says("shop-cart-fn-00001-b before", at(2, "two"))
	k.Pod(t, "shop-cart-fn-00001-b", "fn", "c://3",
		`,"lastState":{"terminated":{"exitCode":2,"reason":"Error","containerID":"c://2","startedAt":null,"finishedAt":null}}`)
	k.Says("shop-cart-slow-00001-c", at(9, "other"))
	k.Pod(t, "shop-cart-slow-00001-c", "slow", "c://9", "")
	got := run("shop-fn", "--tail", "3")
	var order []string
	for line := range strings.Lines(got.out) {
		_, rest, _ := strings.Cut(line, " ")
		order = append(order, strings.TrimSpace(rest))
	}
	if fmt.Sprint(order) != "[[cart b] two [cart a] three [cart b] four]" || !strings.Contains(got.err, "pod shop-cart-fn-00001-b was restarted (exit code 2, Error; 0 restarts)") {
		t.Errorf("two pods: %v %+v", order, got)
	}
	args := []string{"oaas", "func", "logs", "slow", "-o", "json"}
	one := run(args[3:]...)
	loadSchemas(t).check(t, args, one)
	if !strings.Contains(one.out, `"pod":"shop-cart-slow-00001-c"`) || !strings.Contains(one.out, `"text":"other"`) {
		t.Errorf("JSON: %+v", one)
	}
	follow(t, s, k)
}

// follow follows two pods and a third one that starts later, and then interrupts the command.
func follow(t *testing.T, s *kubetest.Server, k *kubetest.Kubelet) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out, errs shared
	done := make(chan int, 1)
	go func() {
		done <- Run(ctx, "oaas", []string{"func", "logs", "shop-fn", "-f", "--kubeconfig", s.Kubeconfig}, Streams{In: strings.NewReader(""), Out: &out, Err: &errs}, lookup(nil))
	}()
	wait := func() {
		t.Helper()
		select {
		case <-k.Following:
		case code := <-done:
			t.Fatalf("following ended with %d: %s%s", code, out.String(), errs.String())
		}
	}
	wait()
	wait()
	k.Says("shop-cart-fn-00001-d", at(5, "five"))
	k.Pod(t, "shop-cart-fn-00001-d", "fn", "c://4", "")
	wait()
	for strings.Count(out.String(), "\n") < 5 && ctx.Err() == nil {
		// wait until all lines have arrived
		time.Sleep(10 * time.Millisecond)
	}
	cancel()
	if code := <-done; code != 130 || strings.Count(out.String(), "\n") != 5 || !strings.Contains(out.String(), "[cart d] five") {
		t.Errorf("exit code %d\n%s%s", code, out.String(), errs.String())
	}
}

// TestLogsOfManager reads what a function prints from the Package Manager of a cluster to which the user
// has no other access.
func TestLogsOfManager(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/functions/shop-fn/logs" {
			http.NotFound(w, r)
			return
		}
		for _, class := range []string{"shop.cart", "shop.stock"} {
			fmt.Fprintf(w, "\n{\"time\":\"2026-01-02T03:04:05Z\",\"function\":\"shop-fn\",\"class\":%q,\"pod\":\"shop-fn-00001-a\",\"stream\":\"output\",\"text\":\"tail=%s\"}\n", class, r.URL.Query().Get("tail"))
		}
	}))
	t.Cleanup(server.Close)
	env := []string{"OAAS_URL=" + server.URL}
	for _, class := range []string{"shop.cart", "cart"} {
		if got := command(t, "", env, "func", "logs", "shop-fn", "--tail", "7", "--class", class); got.code != 0 || !strings.HasSuffix(got.out, " [cart a] tail=7\n") || strings.Count(got.out, "\n") != 1 {
			t.Errorf("%s: %+v", class, got)
		}
	}
	if got := command(t, "", env, "func", "logs", "none"); got.code != 1 || !strings.Contains(got.err, "oaas func list") {
		t.Errorf("%+v", got)
	}
}
