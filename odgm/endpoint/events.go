package endpoint

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/auth"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
)

// localityOf parses a locality of subscribers, in the spelling of Zenoh's configuration or of its
// enumeration. An empty text means remote.
func localityOf(text string) (zenoh.Locality, error) {
	switch strings.ReplaceAll(strings.ToLower(text), "_", "") {
	case "", "remote":
		return zenoh.LocalityRemote, nil
	case "any":
		return zenoh.LocalityAny, nil
	case "sessionlocal":
		return zenoh.LocalitySessionLocal, nil
	}
	return 0, fmt.Errorf("locality of events: %q is not one of session_local, any, remote", text)
}

// publishing publishes the changes of a class.
type publishing struct {
	audience
	last   chan struct{} // closed to stop when all present changes are published
	ended  chan struct{} // closed when publishing has stopped for any reason
	cancel context.CancelFunc
	wait   sync.Once
}

// audience is what is published for whom.
type audience struct {
	locality zenoh.Locality
	events   bool // changes as OaaS-RS publishes them; the values of entries are published anyway
}

// end stops publishing and waits until it has stopped. It may be called on nil.
func (p *publishing) end() {
	if p == nil {
		return
	}
	p.cancel()
	p.wait.Do(func() { <-p.ended })
}

// lastChangesTime is how long an endpoint that closes goes on publishing changes.
const lastChangesTime = 5 * time.Second

// publishLast waits until the changes that are committed have been published: the next process
// begins with those after its start.
func (e *Endpoint) publishLast(ctx context.Context, classes map[string]*class) {
	if !e.session.IsConnected() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lastChangesTime)
	defer cancel()
	for _, c := range classes {
		if c.events == nil {
			continue
		}
		close(c.events.last)
		select {
		case <-c.events.ended:
		case <-ctx.Done():
			e.log.Warn("the last changes before the stop may not be published", "class", c.name, "error", ctx.Err())
		}
	}
}

// publish starts, restarts or stops the publication of changes as the spec demands: devices always
// need it. Publication begins with the next change.
func (c *class) publish(ctx context.Context, spec *odgm.Class) error {
	on, locality := c.e.cfg.Publish, c.e.cfg.Locality
	if spec.Publish.On != nil {
		on = *spec.Publish.On
	}
	if spec.Publish.Locality != "" {
		locality = spec.Publish.Locality
	}
	where, err := localityOf(locality)
	if err != nil {
		return err
	}
	wanted := audience{where, on}
	on = (on || spec.Devices != nil) && !spec.Changes.Off
	if p := c.events; p != nil {
		select {
		case <-p.ended:
		default:
			if on && p.audience == wanted {
				return nil
			}
		}
		p.end()
		c.events = nil
	}
	if !on {
		return nil
	}
	stream, err := c.e.grid.Subscribe(auth.With(ctx, auth.Platform), odgm.StreamFilter{Class: c.name, Partition: odgm.AnyPartition}, "")
	if err != nil {
		return fmt.Errorf("publish changes: %w", err)
	}
	running, cancel := context.WithCancel(auth.With(c.e.ctx, auth.Platform))
	p := &publishing{audience: wanted, last: make(chan struct{}), ended: make(chan struct{}), cancel: cancel}
	begun := c.e.begin(func() {
		defer close(p.ended)
		defer stream.Close()
		c.publishAll(running, stream, wanted, p.last)
	})
	if !begun {
		cancel()
		stream.Close()
		return nil
	}
	c.events = p
	return nil
}

// publishAll publishes changes until the stream ends, ctx is done, or none is left after last is
// closed. It waits for slow links and for the router instead of dropping changes: the changes that
// it has not read yet are in the logs of the shards.
func (c *class) publishAll(ctx context.Context, stream *odgm.Stream, to audience, last <-chan struct{}) {
	values := &values{c: c, to: to.locality, until: map[string]settlings{}, asked: map[string]uint64{}}
	for ending := false; ctx.Err() == nil; {
		change, err := stream.TryNext(ctx)
		if change == nil {
			clear(values.asked)
		}
		values.greet(ctx)
		gap := &odgm.Gap{}
		switch {
		case errors.As(err, &gap):
			c.e.log.Warn("changes not published", "class", c.name, "error", err)
			continue
		case err != nil:
			if ctx.Err() == nil && fault.CodeOf(err) != fault.Unavailable && fault.CodeOf(err) != fault.Conflict {
				c.e.log.Error("stopped publishing changes", "class", c.name, "error", err)
			}
			return
		case change == nil && ending:
			return
		case change == nil:
			select {
			case <-stream.Ready():
			case <-c.waking.ready:
			case <-last:
				ending = true
			case <-ctx.Done():
			}
			continue
		case len(change.Entries) == 0:
			continue // the completion of a method, for which OaaS-RS has no event
		}
		if to.events {
			err = c.publishEvent(ctx, change, to.locality)
		}
		if err == nil {
			err = values.publish(ctx, change)
		}
		if err != nil && ctx.Err() == nil {
			c.e.log.Warn("change not published", "class", c.name, "object", change.Object, "version", change.Version, "error", err)
		}
	}
}

// publishEvent publishes a change as OaaS-RS does.
func (c *class) publishEvent(ctx context.Context, change *odgm.Change, where zenoh.Locality) error {
	key, err := zenoh.NewKeyExpr(keys.Of(c.name, change.Partition).Events(change.Object).String())
	if err != nil {
		return err
	}
	return c.e.put(ctx, key, change.JSON(), where)
}

// putPause is the pause between two attempts to publish a change. For a moment a closed connection
// may still be listed, and attempts on it fail at once.
const putPause = 50 * time.Millisecond

// put publishes a payload; see send.
func (e *Endpoint) put(ctx context.Context, key zenoh.KeyExpr, payload []byte, where zenoh.Locality) error {
	return e.send(ctx, where, func(where zenoh.Locality) error {
		return e.session.Put(ctx, key, payload, &zenoh.PutOptions{CongestionControl: zenoh.CongestionControlBlock, AllowedDestination: where})
	})
}

// send makes a publication. It retries while there is no connection, or none that accepts data.
func (e *Endpoint) send(ctx context.Context, where zenoh.Locality, publish func(zenoh.Locality) error) error {
	for {
		err := publish(where)
		lost := errors.Is(err, zenoh.ErrNotConnected) || errors.Is(err, zenoh.ErrUnresponsive)
		if !lost || len(e.session.Transports()) > 1 {
			// a peer that lost one of several connections has published to the others
			return err
		}
		// the session's own subscribers already have the change
		where = zenoh.LocalityRemote
		select {
		case <-time.After(putPause):
		case <-ctx.Done():
			return err
		}
	}
}
