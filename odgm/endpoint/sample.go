package endpoint

import (
	"context"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/broker/keys"
	"github.com/hpcclab/oaas-go/broker/zenoh"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/device"
	"github.com/hpcclab/oaas-go/odgm/message"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// maxJobs is the maximum number of writes and calls without an answer that run or wait. Further
// ones wait in the queues of the session.
const maxJobs = 256

// lanes run writes and calls without an answer: those of one object one after the other, and those
// of different objects side by side, so that they share commits.
type lanes struct {
	work    *sync.WaitGroup
	room    chan struct{}
	closing chan struct{}

	mu      sync.Mutex
	waiting map[string][]func() // by object, while one of its jobs runs
}

func newLanes(work *sync.WaitGroup) *lanes {
	return &lanes{work: work, room: make(chan struct{}, maxJobs), closing: make(chan struct{}), waiting: map[string][]func(){}}
}

// close ignores further jobs. Those that it has go on, as part of the work.
func (l *lanes) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.closing)
}

// put adds a job of an object, and waits while there are too many.
func (l *lanes) put(of string, job func()) {
	select {
	case l.room <- struct{}{}:
	case <-l.closing:
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.closing:
		return
	default:
	}
	if waiting, runs := l.waiting[of]; runs {
		l.waiting[of] = append(waiting, job)
		return
	}
	l.waiting[of] = nil
	l.work.Go(func() {
		for job := job; job != nil; job = l.next(of) {
			job()
			<-l.room
		}
	})
}

// next returns the next job of an object, or nil.
func (l *lanes) next(of string) func() {
	l.mu.Lock()
	defer l.mu.Unlock()
	waiting := l.waiting[of]
	if len(waiting) == 0 {
		delete(l.waiting, of)
		return nil
	}
	l.waiting[of] = waiting[1:]
	return waiting[0]
}

// take is the handler of the subscribers for OaaS-RS's keys. If there are too many jobs, it waits
// and delays the samples behind this one. Others below an object's key are ignored.
func (c *class) take(s zenoh.Sample) {
	key := keys.Parse(s.KeyExpr().String())
	operation := "put"
	switch {
	case s.KeyExpr().IsWild(), key.Kind == keys.ListObjects:
		c.do(s.KeyExpr(), operation, s.User(), nil, func(context.Context) error {
			return fault.New(fault.InvalidArgument, "its key is not that of an object, an entry or a call")
		})
		return
	case key.Kind == keys.InvokeAsync:
		operation = operations[key.Kind]
	case key.Kind != keys.Object && key.Kind != keys.Entry:
		return
	case s.Kind() == zenoh.SampleKindDelete:
		operation = "delete"
	}
	beside := besideOf(s.Attachment())
	c.e.lanes.put(c.name+"\x00"+key.Partition+"\x00"+key.Object, func() {
		c.do(s.KeyExpr(), operation, s.User(), beside, func(ctx context.Context) error {
			if key.Kind == keys.InvokeAsync {
				return c.submit(ctx, key, s.Payload(), beside)
			}
			return c.change(ctx, s, key, beside)
		})
	})
}

// besideOf returns the values in an attachment. Attachments for other readers are ignored, as in
// OaaS-RS.
func besideOf(attachment []byte) map[string]string {
	beside, err := keys.DecodeAttachment(attachment)
	if err != nil {
		return nil
	}
	return beside
}

// do executes the write or call that a sample with the key asks for. The sender, whose session has a
// user if the router tells it, gets no answer, so errors can only be logged and counted.
func (c *class) do(key zenoh.KeyExpr, operation, user string, beside map[string]string, work func(context.Context) error) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(c.e.ctx, c.e.cfg.PutTimeout)
	defer cancel()
	ctx, span := c.e.span(ctx, beside, operation, key)
	var err error
	defer func() {
		if p := recover(); p != nil {
			c.e.log.Error("handler panicked", "key", key, "panic", p, "stack", string(debug.Stack()))
			err = fault.New(fault.Internal, "panic")
		}
		if err != nil {
			c.e.ignored(key, err)
		}
		c.e.metrics.done(operation, err, time.Since(began))
		endSpan(span, err)
	}()
	if ctx, err = c.e.recognize(ctx, user, beside); err == nil {
		err = work(ctx)
	}
}

// change writes or deletes the object or the entry that a sample names.
func (c *class) change(ctx context.Context, s zenoh.Sample, key keys.Key, beside map[string]string) error {
	t, err := c.target(key)
	if err != nil {
		return err
	}
	opt, err := writeOptions(beside)
	if err != nil {
		return err
	}
	if key.Kind == keys.Entry {
		_, err = c.write(ctx, t, device.Address{Class: c.name, Object: t.ID, Key: key.Name}, s.Payload(), measured(s), opt)
		return err
	}
	if s.Kind() == zenoh.SampleKindDelete {
		_, err = c.e.grid.Delete(ctx, t, object.Expect{}, opt)
		return err
	}
	change, err := written(s.Payload())
	if err == nil {
		_, err = c.e.grid.Write(ctx, t, change, opt)
	}
	return err
}

// writeOptions returns the options in an attachment. A depth without a chain is that of a rule. It
// becomes the hops, because the grid ignores a depth without a proof.
func writeOptions(beside map[string]string) (odgm.WriteOptions, error) {
	opt, err := message.WriteOptions(func(name string) string { return beside[name] })
	if len(opt.Chain) == 0 {
		opt.Hops, opt.Depth = opt.Depth, 0
	}
	return opt, err
}

// Limits of the warnings about ignored publications.
const (
	warnings     = 20
	warningsTime = time.Minute
)

// complaints limits the warnings about publications that cannot be carried out, because a device
// repeats what is refused with each reading.
type complaints struct {
	mu           sync.Mutex
	since        time.Time
	told, untold int
}

// next reports whether to log a warning, and how many were left out before it.
func (l *complaints) next(now time.Time) (tell bool, untold int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.since) >= warningsTime {
		l.since, l.told = now, 0
	}
	if l.told == warnings {
		l.untold++
		return false, 0
	}
	l.told++
	untold, l.untold = l.untold, 0
	return true, untold
}

// ignored logs that a publication had no effect.
func (e *Endpoint) ignored(key zenoh.KeyExpr, err error) {
	e.complaints.log(e.log, "publication ignored", "key", key, "error", err)
}

// log logs a warning, unless there are too many.
func (l *complaints) log(to *slog.Logger, message string, about ...any) {
	tell, untold := l.next(time.Now())
	if !tell {
		return
	}
	if untold > 0 {
		about = append(about, "not_logged", untold)
	}
	to.Warn(message, about...)
}
