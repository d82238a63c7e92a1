package endpoint

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// presenceLease is how long a device counts as online if this process ends, and renewal how often
// it is reported until then.
const (
	presenceLease = 3 * time.Minute
	renewal       = time.Minute
)

// presence reports the devices of a class as online as long as their liveliness tokens exist. The
// token of a device has the address of its object.
type presence struct {
	c      *class
	tokens *zenoh.LivelinessSubscriber
	ctx    context.Context // cancelled when the reports stop
	cancel context.CancelFunc

	mu     sync.Mutex
	online map[string]zenoh.KeyExpr // keys of the tokens, by object id
}

// presence declares the interest in the tokens of devices, including those that exist already.
func (c *class) presence(ctx context.Context) (declared, error) {
	key, err := zenoh.NewKeyExpr(c.name + "/*")
	if err != nil {
		return nil, err
	}
	p := &presence{c: c, online: map[string]zenoh.KeyExpr{}}
	p.ctx, p.cancel = context.WithCancel(auth.With(c.e.ctx, auth.Platform))
	p.tokens, err = c.e.session.Liveliness().DeclareSubscriber(ctx, key, zenoh.Closure[zenoh.Sample]{Call: p.take}, &zenoh.LivelinessSubscriberOptions{History: true})
	if err != nil {
		p.cancel()
		return nil, err
	}
	if !c.e.begin(func() { p.renew(p.ctx, renewal) }) {
		p.cancel()
	}
	return p, nil
}

// Undeclare stops the reports. The devices stay online until their leases end, since another
// process may continue.
func (p *presence) Undeclare(ctx context.Context) error {
	p.cancel()
	return p.tokens.Undeclare(ctx)
}

// take handles the beginning and the end of a token.
func (p *presence) take(s zenoh.Sample) {
	key := s.KeyExpr()
	a, err := device.Parse(key.String())
	if err != nil {
		p.c.do(key, "presence", "", nil, func(context.Context) error { return fmt.Errorf("liveliness token: %w", err) })
		return
	}
	p.c.checkSpelling(key, a)
	online := s.Kind() == zenoh.SampleKindPut
	p.mu.Lock()
	if online {
		p.online[a.Object] = key
		p.c.waking.add(a.Object)
	} else {
		delete(p.online, a.Object)
	}
	p.mu.Unlock()
	p.report(key, a.Object)
}

// report writes whether an object has a token by the time of the write. This must not wait behind
// the readings of the device, which can wait for a method.
func (p *presence) report(key zenoh.KeyExpr, id string) {
	p.c.e.answers.put(p.c.name+"\x00"+id, func() {
		p.c.do(key, "presence", "", nil, func(ctx context.Context) error {
			p.mu.Lock()
			_, online := p.online[id]
			p.mu.Unlock()
			t := odgm.Target{Class: p.c.name, Partition: odgm.AnyPartition, ID: id}
			_, err := p.c.e.grid.Write(auth.With(ctx, auth.Platform), t, object.Change{
				Presence: &object.Presence{Online: online, Session: via, Lease: presenceLease},
			}, odgm.WriteOptions{})
			return err
		})
	})
}

// renew reports the devices again before their leases end. It does not while no router is
// connected, since nobody knows then whether the tokens still exist.
func (p *presence) renew(ctx context.Context, every time.Duration) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		p.mu.Lock()
		online := maps.Clone(p.online)
		p.mu.Unlock()
		for id, key := range online {
			if ctx.Err() == nil && p.c.e.session.IsConnected() {
				p.report(key, id)
			}
		}
	}
}
