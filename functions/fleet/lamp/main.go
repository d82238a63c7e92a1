// Command lamp is a street lamp on Zenoh: go run ./lamp [ID]
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"math"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/broker/zenoh"
)

func main() {
	id := "zenoh"
	if len(os.Args) > 1 {
		id = os.Args[1]
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, "fleet.lamp/"+id); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, lamp string) error {
	session, err := zenoh.Open(ctx, zenoh.Config{
		Mode: zenoh.Client, Connect: zenoh.ConnectConfig{Endpoints: []string{cmp.Or(os.Getenv("ZENOH_ROUTER"), "tcp/127.0.0.1:17447")}},
	})
	if err != nil {
		return err
	}
	defer session.Close(context.WithoutCancel(ctx))
	put := func(key string, value []byte) {
		if err := session.Put(ctx, zenoh.MustKeyExpr(lamp+"/"+key), value, nil); err != nil && ctx.Err() == nil {
			log.Print(err)
		}
	}

	// Wishes come as they are made. Those from before are queried whenever the lamp connects.
	wishes := zenoh.MustKeyExpr(lamp + "/desired/*")
	fulfil := func(s zenoh.Sample) {
		if s.Kind() == zenoh.SampleKindPut {
			put(strings.TrimPrefix(s.KeyExpr().String(), lamp+"/desired/"), s.Payload())
		}
	}
	if _, err := session.DeclareSubscriber(ctx, wishes, zenoh.Closure[zenoh.Sample]{Call: fulfil}, nil); err != nil {
		return err
	}
	connections, err := session.DeclareTransportEventsListener(zenoh.NewFifoChannel[zenoh.TransportEvent](8), &zenoh.TransportEventsListenerOptions{History: true})
	if err != nil {
		return err
	}
	go func() {
		for range connections.Handler() {
			open, err := session.Get(ctx, wishes, "", nil, nil)
			if err != nil {
				continue // the connection was lost, and there will be another one
			}
			for reply := range open {
				if reply.Err() == nil {
					fulfil(reply.Sample())
				}
			}
		}
	}()

	// A command is a query. The token comes last, because it tells that the lamp is there.
	obey := func(q *zenoh.Query) { _ = q.Reply(q.Context(), q.KeyExpr(), []byte(`"done"`), nil) }
	if _, err := session.DeclareQueryable(ctx, zenoh.MustKeyExpr(lamp+"/call/*"), zenoh.Closure[*zenoh.Query]{Call: obey}, nil); err != nil {
		return err
	}
	if _, err := session.Liveliness().DeclareToken(ctx, zenoh.MustKeyExpr(lamp)); err != nil {
		return err
	}
	for tick := time.NewTicker(time.Second); ; { // a day has a minute
		select {
		case now := <-tick.C:
			put("lux", fmt.Append(nil, math.Abs(float64(30-now.Unix()%60))*3))
		case <-ctx.Done():
			return nil
		}
	}
}
