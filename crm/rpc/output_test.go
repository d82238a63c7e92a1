package rpc

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hpcclab/oaas-go/api/control"
	"github.com/hpcclab/oaas-go/internal/kube/kubetest"
)

// TestOutput reads what a function prints: the last lines, and those of a pod that starts later.
func TestOutput(t *testing.T) {
	s := kubetest.Start(t)
	k := s.Shop(t)
	stopping := make(chan struct{})
	r := newRig(t, func(c *Config) { c.Namespace, c.Logs, c.Stopping = "oaas", s.Client, stopping })
	client := control.NewOutputServiceClient(r.conn)
	watch := func(ctx context.Context, req *control.OutputRequest) (lines []string, err error) {
		stream, err := client.Watch(ctx, req)
		must(t, err)
		for {
			l, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return lines, nil
			}
			if err != nil {
				return lines, err
			}
			lines = append(lines, l.ClassKey+" "+l.Pod+" "+l.Text)
		}
	}
	line := func(second int, text string) string {
		return time.Date(2026, 1, 2, 3, 4, second, 0, time.UTC).Format(time.RFC3339Nano) + " " + text + "\n"
	}
	k.Says("a", line(1, "one")+line(2, "two")+line(3, "three"))
	k.Pod(t, "a", "fn", "c://1", "")
	got, err := watch(r.ctx(), &control.OutputRequest{PackageName: "shop", FunctionKey: "fn", Tail: 2})
	if want := []string{"shop.cart a two", "shop.cart a three"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	for _, wrong := range []struct {
		pkg, function string
		code          codes.Code
	}{{"shop", "none", codes.NotFound}, {"other", "fn", codes.NotFound}, {"shop", "shop", codes.NotFound}, {"shop", "shop-fn", codes.NotFound},
		{"", "fn", codes.InvalidArgument}, {"shop", "", codes.InvalidArgument}} {
		if _, err := watch(r.ctx(), &control.OutputRequest{PackageName: wrong.pkg, FunctionKey: wrong.function}); status.Code(err) != wrong.code {
			t.Errorf("%+v: %v", wrong, err)
		}
	}

	// Functions print what they like.
	k.Says("a", line(1, "caf\xe9 \x1b[31mred")+line(2, strings.Repeat("x", 5<<20))+line(3, "after"))
	switch got, err := watch(r.ctx(), &control.OutputRequest{PackageName: "shop", FunctionKey: "fn", Tail: 100}); {
	case err != nil || len(got) < 3:
		t.Errorf("%d lines, %v", len(got), err)
	case got[0] != "shop.cart a caf\uFFFD \x1b[31mred" || got[len(got)-1] != "shop.cart a after":
		t.Errorf("got %q, …, %q", got[0], got[len(got)-1])
	}

	// A pod that cannot be read hides no others.
	k.Says("a", line(1, "here"))
	k.Says("lost", kubetest.Lost)
	k.Pod(t, "lost", "fn", "c://9", "")
	if got, err := watch(r.ctx(), &control.OutputRequest{PackageName: "shop", FunctionKey: "fn", Tail: 100}); !slices.Equal(got, []string{"shop.cart a here"}) || err == nil || !strings.Contains(err.Error(), "the log is lost") {
		t.Errorf("got %q, %v", got, err)
	}
	ctx, stop := context.WithCancel(r.ctx())
	stream, err := client.Watch(ctx, &control.OutputRequest{PackageName: "shop", FunctionKey: "fn", Tail: 100, Follow: true})
	must(t, err)
	texts := map[bool]bool{}
	for range 2 {
		l, err := stream.Recv()
		must(t, err)
		texts[l.Text == "here" || l.Pod == "lost" && strings.Contains(l.Text, "the log is lost")] = true
	}
	if texts[false] {
		t.Error("who follows gets other lines")
	}
	stop()
	<-k.Following

	// A function without a pod has a stream at once, and lines when a pod starts.
	ctx, stop = context.WithCancel(r.ctx())
	stream, err = client.Watch(ctx, &control.OutputRequest{PackageName: "shop", FunctionKey: "slow", Tail: 9, Follow: true})
	must(t, err)
	if header, err := stream.Header(); header == nil || err != nil {
		t.Fatalf("header %v, %v", header, err)
	}
	k.Says("b", line(4, "awake"))
	k.Pod(t, "b", "slow", "c://2", "")
	l, err := stream.Recv()
	if err != nil || l.Text != "awake" || l.Revision != "shop-cart-slow-00001" || time.Unix(0, l.Time).Second() != 4 {
		t.Errorf("got %v, %v", l, err)
	}

	// The connection to the node ends, while the container goes on.
	<-k.Following
	k.Says("b", line(4, "awake")+line(5, "still"))
	k.Cut()
	if l, err := stream.Recv(); err != nil || l.Text != "still" {
		t.Errorf("after a lost connection: %v, %v", l, err)
	}
	stop()
	if _, err := stream.Recv(); status.Code(err) != codes.Canceled {
		t.Errorf("after the end: %v", err)
	}

	// Those who follow do not keep the server from stopping.
	stream, err = client.Watch(r.ctx(), &control.OutputRequest{PackageName: "shop", FunctionKey: "mod", Follow: true})
	must(t, err)
	_, err = stream.Header()
	must(t, err)
	close(stopping)
	if _, err := stream.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("when the server stops: %v", err)
	}
}

// TestManyReaders checks that those who read output leave streams for other calls.
func TestManyReaders(t *testing.T) {
	s := kubetest.Start(t)
	s.Shop(t)
	r := newRig(t, func(c *Config) { c.Namespace, c.Logs, c.MaxInFlight = "oaas", s.Client, 2 })
	client := control.NewOutputServiceClient(r.conn)
	watch := func() error {
		stream, err := client.Watch(r.ctx(), &control.OutputRequest{PackageName: "shop", FunctionKey: "fn", Follow: true})
		must(t, err)
		if header, err := stream.Header(); header != nil || err != nil {
			return err
		}
		_, err = stream.Recv()
		return err
	}
	must(t, watch())
	if err := watch(); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("one reader too many: %v", err)
	}
	_, err := r.info.GetEnvHealth(r.ctx(), &control.CrmEnvRequest{})
	must(t, err)
}
