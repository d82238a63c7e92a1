package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/internal/kube"
)

// forwardPort has a free port of this machine lead to a server of the platform in a cluster, such
// as pm, until ctx is done. ready is called with the address.
func forwardPort(ctx context.Context, k *kube.Client, namespace, server string, ready func(address string) error) error {
	dial := func(ctx context.Context) (io.ReadWriteCloser, error) {
		pods, err := k.List(ctx, kube.PodKind, namespace, "app.kubernetes.io/name=oaas-"+server)
		if err != nil {
			return nil, err
		}
		for _, pod := range pods { // another one after a restart
			if pod.Condition("Ready").Status == "True" {
				return k.Dial(ctx, namespace, pod.Name(), portOf(pod, server))
			}
		}
		return nil, fmt.Errorf("no pod of oaas-%s is ready in namespace %s", server, namespace)
	}
	first, err := dial(ctx) // whether it is there, and allowed
	if err != nil {
		return err
	}
	first.Close() //nolint:errcheck // nothing was written to it
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	if err := ready("http://" + listener.Addr().String()); err != nil {
		return errors.Join(err, listener.Close())
	}
	forward(ctx, listener, dial)
	return nil
}

// acceptPause prevents a busy loop when a listener fails, for example because there are no file
// descriptors left.
const acceptPause = 50 * time.Millisecond

// dialer makes a connection.
type dialer func(context.Context) (io.ReadWriteCloser, error)

// dialTCP returns a dialer for an address.
func dialTCP(to string) dialer {
	return func(ctx context.Context) (io.ReadWriteCloser, error) {
		var d net.Dialer
		return d.DialContext(ctx, "tcp", to)
	}
}

// forward forwards every connection to another one until ctx is done.
func forward(ctx context.Context, from net.Listener, to dialer) {
	context.AfterFunc(ctx, func() { from.Close() }) //nolint:errcheck // nothing was written to it
	var open sync.WaitGroup
	defer open.Wait()
	for {
		in, err := from.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			select {
			case <-ctx.Done():
			case <-time.After(acceptPause):
			}
			continue
		}
		open.Go(func() { join(ctx, in, to) })
	}
}

// join copies data between a connection and another one, in both directions, until both sides are
// closed or ctx is done.
func join(ctx context.Context, in net.Conn, to dialer) {
	defer in.Close() //nolint:errcheck // what was to be written is written
	out, err := to(ctx)
	if err != nil {
		return
	}
	defer out.Close()                                                  //nolint:errcheck // what was to be written is written
	stop := context.AfterFunc(ctx, func() { in.Close(); out.Close() }) //nolint:errcheck // they are given up
	defer stop()
	var copying sync.WaitGroup
	copying.Go(func() { pipe(out, in) })
	copying.Go(func() { pipe(in, out) })
	copying.Wait()
}

// pipe copies until the source ends, and then closes the writing side of the destination.
func pipe(to io.Writer, from io.Reader) {
	_, _ = io.Copy(to, from) // a broken connection ends both directions
	if half, ok := to.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // it may already be closed
	}
}
