package outbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hpcclab/oaas-go/broker/eventing"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/odgm/shard"
)

// Maximum number of events in one read of the outbox: it starts small and doubles while there are
// more events. The shard limits their size in bytes.
const (
	firstBatch = 16
	maxBatch   = 256
)

// group delivers the events of one group of targets. Its pump reads the outbox and wakes lanes
// whose next attempt is due. Its workers, which exist only while a lane is ready, make the
// attempts.
type group struct {
	o    *Outbox
	name string
	kind string // "sink" or "class", for metrics

	// more reports that the outbox may have events beyond the cursor.
	more atomic.Bool
	wake chan struct{}

	// The following fields are used only by the pump.
	cursor   uint64 // the last event offered to the window
	batch    int
	failures int // number of consecutive failed reads

	mu     sync.Mutex
	window window
	// fullSince is when the window became full; zero after it was half empty.
	fullSince time.Time
	workers   map[string]int // by called method; methods without workers are absent
	closing   bool
	buried    deadLetterWriter
}

func newGroup(o *Outbox, name string) *group {
	kind, _, _ := strings.Cut(name, " ")
	g := &group{
		o: o, name: name, kind: kind, wake: make(chan struct{}, 1), batch: firstBatch, window: newWindow(o.cfg.Window), workers: map[string]int{},
	}
	g.window.perObject = max(o.cfg.Workers/8, 1)
	return g
}

// poke wakes the pump without blocking.
func (g *group) poke() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// pump runs until the deliverer closes or the group has been idle for Config.Idle.
func (g *group) pump() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	idleSince := time.Now()
	for g.o.reading.Err() == nil {
		retry := g.fill()
		next, busy := g.promote()
		now := time.Now()
		switch {
		case retry > 0:
			if next == 0 || retry < next {
				next = retry
			}
		case busy:
			idleSince = now
		case now.Sub(idleSince) >= g.o.cfg.Idle && g.o.forget(g):
			return
		}
		if next == 0 {
			next = g.o.cfg.Idle
		}
		timer.Reset(next)
		select {
		case <-g.wake:
		case <-timer.C:
		case <-g.o.reading.Done():
		}
	}
}

// promote wakes the lanes that are due. It returns the time until the next lane is due (0 if none
// waits) and reports whether the group has any events.
func (g *group) promote() (next time.Duration, busy bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if due := g.window.promote(now); !due.IsZero() {
		next = max(due.Sub(now), 1)
	}
	g.startWorkers()
	return next, len(g.window.lanes) > 0 || g.window.used > 0
}

// fill reads the outbox until the window is full or there are no more events; events skipped
// earlier are read first. If a read fails, it returns the time to wait before the next one.
func (g *group) fill() (retry time.Duration) {
	for g.o.reading.Err() == nil {
		g.mu.Lock()
		again := g.letPass(time.Now())
		g.window.feed()
		full := g.window.full()
		skipped, refill := g.window.refillFrom()
		limit, passing := min(g.batch, max(g.window.limit-g.window.used, firstBatch)), g.window.passing
		g.mu.Unlock()
		var err error
		switch {
		case full:
			return again
		case refill:
			err = g.read(skipped-1, limit, func(events []*record.Event, more bool) { g.window.refill(skipped, events, g.cursor, more) })
		case g.more.Swap(false):
			if passing { // most events are left in the outbox
				limit = g.batch
			}
			if err = g.read(g.cursor, limit, g.scan); err != nil {
				g.more.Store(true)
			}
		default:
			return 0
		}
		if err == nil {
			g.failures = 0
			continue
		}
		if g.o.reading.Err() != nil {
			return 0
		}
		if g.failures++; g.failures == 1 {
			g.o.cfg.Logger.Error("read outbox", "shard", g.o.cfg.Name, "group", g.title(), "error", err)
		}
		return g.o.cfg.shardDelay(g.failures)
	}
	return 0
}

// read reads events with sequence numbers above after and passes them to use, which runs with the
// lock held.
func (g *group) read(after uint64, limit int, use func(events []*record.Event, more bool)) error {
	events, more, err := g.o.cfg.Shard.Outbox(g.o.reading, g.name, after, limit)
	if err != nil {
		return fmt.Errorf("events after %d: %w", after, err)
	}
	if len(events) == limit {
		g.batch = min(2*g.batch, maxBatch)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	use(events, more)
	g.startWorkers()
	return nil
}

// scan offers the events after the cursor to the window and moves the cursor.
func (g *group) scan(events []*record.Event, more bool) {
	for _, e := range events {
		if !g.window.offer(e) {
			more = true
			break
		}
		g.cursor = e.GetSeq()
	}
	if more {
		g.more.Store(true)
	}
}

// startWorkers starts workers for the lanes that are ready. The caller holds the lock.
func (g *group) startWorkers() {
	for method := range g.window.ready {
		g.startWorkersFor(method)
	}
}

// startWorkersFor starts workers for the ready lanes whose first event calls the method. The caller
// holds the lock.
func (g *group) startWorkersFor(method string) {
	if g.closing {
		return
	}
	for range min(len(g.window.ready[method]), g.o.cfg.Workers-g.workers[method]) {
		g.workers[method]++
		g.o.running.Go(func() { g.work(method) })
	}
}

// work makes attempts for ready lanes whose first event calls the method, until there are none.
func (g *group) work(method string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for !g.closing {
		l := g.window.take(method)
		if l == nil {
			break
		}
		event := l.queue[0]
		g.mu.Unlock()
		ended, err := g.attempt(event)
		g.mu.Lock()
		g.settle(l, event, ended, err)
		if g.window.woken {
			g.window.woken = false
			g.startWorkersFor(method)
		}
		if l.state == ready && methodOf(l.queue[0]) != method {
			g.startWorkersFor(methodOf(l.queue[0])) // this worker continues with its own method
		}
	}
	if g.workers[method]--; g.workers[method] == 0 {
		delete(g.workers, method)
	}
	g.pokeIfUseful(method)
}

// errHeld is the error of an attempt that was not made because the deliverer closed while the
// attempt waited.
var errHeld = errors.New("closed before the attempt")

// endedKey is the key of the variable in the context of an attempt that Ended sets.
type endedKey struct{}

// Ended reports that a commit of the target has removed the event from the outbox, so that its
// delivery need not be recorded. Ctx is that of the dispatcher, which has not returned yet; with
// any other context, nothing happens.
func Ended(ctx context.Context) {
	if ended, ok := ctx.Value(endedKey{}).(*bool); ok {
		*ended = true
	}
}

func (g *group) attempt(event *record.Event) (ended bool, err error) {
	if wait := g.o.cfg.Wait; wait != nil && wait(g.o.reading) != nil {
		return false, errHeld
	}
	ctx, cancel := context.WithTimeout(g.o.attempting, g.o.cfg.Timeout)
	defer cancel()
	err = g.o.cfg.Dispatch(context.WithValue(ctx, endedKey{}, &ended), event)
	return ended, err
}

// settle processes the result of an attempt. The caller holds the lock.
func (g *group) settle(l *lane, event *record.Event, ended bool, err error) {
	end := ending{group: g, method: methodOf(event), seq: event.GetSeq(), cost: costOf(event)}
	switch {
	case err == nil:
		g.o.metrics.delivered(g.kind)
	case err == errHeld, g.o.attempting.Err() != nil:
		l.state = idle // interrupted by Close: the result is unknown, so nothing is counted
		return
	default:
		if wait, again := g.o.cfg.again(l, err); again {
			g.o.metrics.retried()
			g.o.cfg.Logger.Debug("attempt failed", "shard", g.o.cfg.Name, "group", g.title(), "event", event.GetId(), "attempts", l.attempts,
				"wait", wait, "error", err)
			g.window.postpone(l, time.Now().Add(wait))
			g.poke()
			return
		}
		end.bury, end.reason, end.attempts = true, shard.ShortReason(err.Error()), l.attempts
		g.o.metrics.buried()
		g.buried.log(g, event, err)
	}
	g.window.advance(l)
	if ended && !end.bury {
		g.window.free(end.method, end.cost)
	} else {
		g.o.settler.add(end)
	}
	g.pokeIfUseful(end.method)
}

// release frees the room of events that called the method, once their results are recorded.
func (g *group) release(method string, cost int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.window.free(method, cost)
	g.pokeIfUseful(method)
}

// pokeIfUseful wakes the pump after an event that called the method, if the pump can load events
// and a read is worthwhile: there is room for many events, or the method has fewer workers than
// allowed. The caller holds the lock.
func (g *group) pokeIfUseful(method string) {
	room := g.window.limit - g.window.used
	if room <= 0 && !g.window.passing || !(g.more.Load() || len(g.window.refilling) > 0 || g.window.starving > 0) {
		return
	}
	if room >= g.window.limit/64 || g.workers[method] < g.o.cfg.Workers {
		g.poke()
	}
}

// title returns the name of the group for people and logs.
func (g *group) title() string {
	if sink, is := strings.CutPrefix(g.name, "sink "); is {
		return "sink " + eventing.Redact(sink)
	}
	return g.name
}

// deadLetterWriter limits log messages when a target refuses all events: it logs the first one at
// once and then at most one every ten seconds.
type deadLetterWriter struct {
	last   time.Time
	silent int
}

func (b *deadLetterWriter) log(g *group, event *record.Event, err error) {
	now := time.Now()
	if !b.last.IsZero() && now.Sub(b.last) < 10*time.Second {
		b.silent++
		return
	}
	text, about := "event moved to dead letters", []any{"class", event.GetClass(), "object", event.GetObject(), "hint", "oaas trigger dead " + event.GetClass()}
	if event.GetClass() == "" { // of a rule, which has no such list
		text, about = "event given up", []any{"key", event.GetObject()}
	}
	g.o.cfg.Logger.Warn(text, append(about, "target", g.title(), "others", b.silent, "traceparent", event.GetTraceparent(), "error", err)...)
	b.last, b.silent = now, 0
}
