package podlog

import (
	"context"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/internal/kube"
)

// lookStep is how often new pods are looked for.
const lookStep = time.Second

// place is how far the log of a pod has been read.
type place struct {
	// container is the container that was read last, and reading reports whether it still is.
	container string
	reading   bool
	// ended reports whether the container had ended before it was last read, so that no line is left.
	ended bool
	// older reports whether the pod can have lines from before the request. Until one has been read,
	// quiet is the start of the last read that found none.
	older bool
	quiet time.Time
	// latest is the time of the last line.
	latest time.Time
	// problem is the last reason for which the log could not be read.
	problem string
}

// options selects the lines of a request that have not been read.
func (at *place) options(r *Request) kube.LogOptions {
	o := kube.LogOptions{Container: functionContainer, Follow: true, Tail: -1, After: at.latest}
	switch {
	case !at.older || !at.latest.IsZero():
	case at.quiet.IsZero():
		o.Tail, o.Since = r.Tail, r.Since
	default:
		o.Since = time.Since(at.quiet) // an age, as the clock of the node may differ
	}
	return o
}

// follow calls each for new lines of all existing and future pods until ctx is done. It waits for
// the readers that it starts: each ends with its container, and all end with ctx. A log that ends
// earlier, as its node or the API server closes the connection, is read on.
func (l *Log) follow(ctx context.Context, each func(Line) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop(nil)
	var mu sync.Mutex // held while each runs; guards the places
	one := func(line Line) error {
		mu.Lock()
		defer mu.Unlock()
		return each(line)
	}
	for _, p := range l.pods {
		if p.previous {
			o := kube.LogOptions{Container: functionContainer, Previous: true, Tail: l.Tail, Since: l.Since}
			_ = l.read(ctx, &p, o, one) // the node may no longer have the log
		}
	}
	places := map[string]*place{}
	// begin reads a log on in the background, unless that already happens or there is nothing new.
	begin := func(p pod, first bool) {
		mu.Lock()
		defer mu.Unlock()
		at := places[p.name]
		if p.container == "" || at != nil && (at.reading || at.container == p.container && at.ended) {
			return
		}
		if at == nil {
			at = &place{older: first}
			places[p.name] = at
		}
		at.container, at.reading, at.ended = p.container, true, !p.runs
		o, known, begun := at.options(&l.Request), at.latest, time.Now()
		readers.Go(func() {
			err := l.read(ctx, &p, o, func(line Line) error {
				mu.Lock()
				defer mu.Unlock()
				if !known.IsZero() && !line.Time.After(known) {
					return nil // the server selects by whole seconds
				}
				at.latest = line.Time
				err := each(line)
				if err != nil {
					stop(err)
				}
				return err
			})
			mu.Lock()
			defer mu.Unlock()
			at.reading = false
			switch {
			case err == nil:
				at.quiet = begun
			case ctx.Err() != nil:
			case kube.Forbidden(err):
				stop(err)
			case err.Error() != at.problem: // the other pods go on
				at.problem = err.Error()
				if err := each(Line{Time: time.Now(), Function: p.function, Class: p.class, Pod: p.name, Revision: p.revision, Text: at.problem}); err != nil {
					stop(err)
				}
			}
		})
	}
	ticker := time.NewTicker(lookStep)
	defer ticker.Stop()
	pods := l.pods
	for first := true; ; first = false {
		for _, p := range pods {
			begin(p, first)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
		}
		var err error
		if pods, err = l.findPods(ctx); err != nil {
			return err
		}
	}
}
