package dev

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/hpcclab/oaas-go/broker/event"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/activity"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/record"
	"github.com/hpcclab/oaas-go/runtime/runner"
)

// observed wraps the grid for the gateway and records each call as an activity.
type observed struct {
	*grid
	platform *platform
}

func (o observed) Invoke(ctx context.Context, c call.Call, t odgm.Target) (call.Answer, error) {
	return o.platform.activity.Invoke(ctx, o.grid, c, t)
}

func (o observed) InvokeAsync(ctx context.Context, c call.Call, t odgm.Target) (*record.Invocation, error) {
	return o.platform.activity.InvokeAsync(ctx, o.grid, c, t)
}

func (o observed) Dispatch(ctx context.Context, ev event.Event, to odgm.Subscribers) (odgm.Dispatched, error) {
	if reached, ok := ctx.Value(reachedKey{}).(*atomic.Bool); ok {
		reached.Store(true)
	}
	return o.platform.activity.Dispatch(ctx, o.grid, ev, to)
}

// reachedKey is the key of a flag in the context of a request, which is set if the grid gets its
// event.
type reachedKey struct{}

// tellRefused records requests with events that do not reach the grid, because the gateway cannot
// read them.
func (p *platform) tellRefused(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || r.URL.Path != "/events" && r.URL.Path != "/" {
			next.ServeHTTP(w, r)
			return
		}
		var reached atomic.Bool
		answer := &answerHead{ResponseWriter: w}
		next.ServeHTTP(answer, r.WithContext(context.WithValue(r.Context(), reachedKey{}, &reached)))
		if reached.Load() || answer.status < http.StatusBadRequest {
			return
		}
		var doc struct{ Error control.Error }
		_ = json.Unmarshal(answer.body, &doc) // without a message, the status says enough
		why, _, _ := strings.Cut(doc.Error.Message, "\n")
		p.activity.Add(activity.Activity{Kind: activity.KindCall, Status: answer.status, Message: "event refused: " + why})
	})
}

// answerHead keeps the status and the first part of an answer.
type answerHead struct {
	http.ResponseWriter
	status int
	body   []byte
}

func (a *answerHead) Unwrap() http.ResponseWriter { return a.ResponseWriter }

func (a *answerHead) WriteHeader(status int) {
	a.status = status
	a.ResponseWriter.WriteHeader(status)
}

func (a *answerHead) Write(data []byte) (int, error) {
	if a.body == nil {
		a.body = bytes.Clone(data)
	}
	return a.ResponseWriter.Write(data)
}

// runnerEvent records the events of the function runner.
func (p *platform) runnerEvent(e runner.Event) {
	a := activity.Activity{Time: e.Time, Kind: activity.KindFunction, Function: e.Function}
	switch e.Kind {
	case runner.EventLog:
		a.Kind, a.Message = activity.KindLog, e.Line.Text
	case runner.EventReady:
		a.Message, a.Millis = fmt.Sprintf("instance ready (process %d)", e.PID), activity.Millis(e.Took)
		if e.Cold {
			a.Message = fmt.Sprintf("cold start (process %d)", e.PID)
			p.count(e.Function, func(c *counts) { c.cold++ })
		}
	case runner.EventScaled:
		a.Kind, a.Message = activity.KindScale, fmt.Sprintf("%d → %d", e.From, e.To)
	case runner.EventScaledToZero:
		a.Kind, a.Message = activity.KindScale, fmt.Sprintf("%d → 0, scaled to zero", e.From)
	case runner.EventCrashed:
		a.Kind, a.Message = activity.KindError, "crashed"
		if e.Failure != nil {
			a.Message += ": " + e.Failure.String()
		}
		a.Hint = "see more with: oaas func logs " + e.Function
		p.count(e.Function, func(c *counts) { c.crashes++ })
	default:
		return // starts, stops and drains are visible from the events that follow them
	}
	p.activity.Add(a)
}

func (p *platform) count(function string, change func(*counts)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.counts[function]
	if c == nil {
		c = &counts{}
		p.counts[function] = c
	}
	change(c)
}
