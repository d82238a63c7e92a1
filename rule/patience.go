package rule

import (
	"context"
	"sync/atomic"
	"time"
)

// patience limits the time of many short operations with few timers: those that begin within a tenth of
// the time share one.
type patience struct{ now atomic.Pointer[patient] }

type patient struct {
	ctx     context.Context
	cancel  context.CancelFunc // not called: operations may still use ctx, whose timer ends by itself
	timeout time.Duration
	until   time.Time // when the next one begins
}

// context returns a context that ends after the timeout, or up to a tenth of it later.
func (p *patience) context(timeout time.Duration) context.Context {
	now := time.Now()
	if t := p.now.Load(); t != nil && t.timeout == timeout && now.Before(t.until) {
		return t.ctx
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout+timeout/10)
	p.now.Store(&patient{ctx, cancel, timeout, now.Add(timeout / 10)})
	return ctx
}
