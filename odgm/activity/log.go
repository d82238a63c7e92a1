// Package activity is the log of what happens in a data grid and around it: calls, triggers, events and
// errors, each with its trace. People follow it live, in `oaas dev`, in the console and with
// `oaas events`.
//
// Guarantee: whoever reads, however slowly, delays nothing that is recorded. What a reader has missed
// is counted.
package activity

import (
	"context"
	"sort"
	"sync"
	"sync/atomic"
	"time"
)

// Path is the path at which `oaas dev` and the gateway serve the log, with one JSON document per line.
const Path = "/api/v1/activity"

// The kinds of activities.
const (
	KindCall     = "call"     // a client or a function called a method or function
	KindTrigger  = "trigger"  // a trigger or event called a method
	KindFunction = "function" // an instance started, stopped or crashed
	KindScale    = "scale"    // the desired number of instances changed
	KindReload   = "reload"   // a project was deployed, reloaded or deleted
	KindError    = "error"    // a problem that needs attention
	KindLog      = "log"      // a function wrote a line
	KindNode     = "node"     // a node began to lead, started or stopped
)

// Activity is something that has happened. Its JSON names are stable, and fields are only added.
type Activity struct {
	Seq  uint64    `json:"seq"`
	Time time.Time `json:"time"`
	Kind string    `json:"kind"`

	Class    string `json:"class,omitempty"`
	Object   string `json:"object,omitempty"`
	Method   string `json:"method,omitempty"`
	Function string `json:"function,omitempty"`
	Package  string `json:"package,omitempty"`

	// Status is the HTTP status of a call.
	Status  int     `json:"status,omitempty"`
	Millis  float64 `json:"ms,omitempty"`
	Message string  `json:"message,omitempty"`
	// Hint describes how to solve a problem.
	Hint string `json:"hint,omitempty"`
	// Trace is the id of the trace (W3C) that a call shares with everything that it causes.
	Trace string `json:"trace,omitempty"`
	// Call is the id of the asynchronous call that has ended, by which the platform has its result.
	Call string `json:"call,omitempty"`
	// Missed is the number of activities before this one that were dropped because the reader was
	// too slow.
	Missed uint64 `json:"missed,omitempty"`
}

// Kept is the number of activities that a log retains for late or slow readers.
const Kept = 1000

// Log has the latest activities. No function is called while its lock is held, so the lock cannot
// cause a deadlock. The zero value is an empty log.
type Log struct {
	// Watched has each call get a trace, also if its client has none: what belongs together can then be
	// seen. Otherwise calls would pay for traces that nobody looks at.
	Watched atomic.Bool

	mu      sync.Mutex
	ring    []Activity
	oldest  int           // index of the oldest activity
	last    uint64        // sequence number of the newest activity; those that were missed have one, too
	changed chan struct{} // nil if nobody waits
}

// Add appends an activity. It never blocks.
func (l *Log) Add(a Activity) {
	if a.Time.IsZero() {
		a.Time = time.Now()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last += 1 + a.Missed
	a.Seq = l.last
	if len(l.ring) < Kept {
		l.ring = append(l.ring, a)
	} else {
		l.ring[l.oldest] = a
		l.oldest = (l.oldest + 1) % Kept
	}
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Since returns the activities after the sequence number from, and a channel that is closed when
// there are more.
func (l *Log) Since(from uint64) ([]Activity, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	at := func(i int) *Activity { return &l.ring[(l.oldest+i)%len(l.ring)] }
	first := sort.Search(len(l.ring), func(i int) bool { return at(i).Seq > from })
	news := make([]Activity, 0, len(l.ring)-first)
	for i := first; i < len(l.ring); i++ {
		news = append(news, *at(i))
	}
	if len(news) > 0 {
		news[0].Missed = news[0].Seq - from - 1
	}
	return news, l.changed
}

// Past returns the activities that the log has, for somebody who begins to look. Nothing before them was
// missed.
func (l *Log) Past() []Activity {
	past, _ := l.Since(0)
	if len(past) > 0 {
		past[0].Missed = 0
	}
	return past
}

// Follow calls each for every activity after the sequence number from. It returns when ctx is
// cancelled, stop is closed or each returns an error.
func (l *Log) Follow(ctx context.Context, stop <-chan struct{}, from uint64, each func(Activity) error) error {
	for {
		news, changed := l.Since(from)
		for _, n := range news {
			if err := each(n); err != nil {
				return err
			}
			from = n.Seq
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-stop:
			return nil
		case <-changed:
		}
	}
}
