package dev

import (
	"context"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/runtime/runner"
)

var _ pm.Printer = environment{}

// Output implements pm.Printer.
func (e environment) Output(ctx context.Context, o pm.Output) (func(func(control.LogLine) error) error, error) {
	name := o.Package + "-" + o.Function
	if !e.p.runs(name) {
		return nil, fault.New(fault.NotFound, "this machine does not run the function %s", name)
	}
	return func(each func(control.LogLine) error) error {
		ctx, stop := context.WithCancelCause(ctx)
		defer stop(nil)
		e.p.readLog(ctx, name, o.Follow, o.Tail, func(l control.LogLine) {
			if err := each(l); err != nil {
				stop(err)
			}
		})
		return context.Cause(ctx)
	}, nil
}

// runs reports whether a function runs on this machine, or would with the next call.
func (p *platform) runs(name string) bool {
	_, isModule := p.modules.Function(name)
	_, isProcess := p.runner.Function(name)
	return isModule || isProcess
}

// readLog calls each for the retained output of a function: the last tail lines, or all lines if tail
// is negative. With follow, it continues with new lines until ctx is done, the function is removed or
// the platform stops.
func (p *platform) readLog(ctx context.Context, name string, follow bool, tail int, each func(control.LogLine)) {
	if _, isModule := p.modules.Function(name); isModule {
		p.readModuleLog(ctx, name, follow, tail, each)
		return
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(p.stopping, stop)()
	// Logs returns an error if the client disconnects or the function is removed, which are none here.
	_ = p.runner.Logs(ctx, name, follow, tail, func(l runner.LogLine) {
		each(control.LogLine{Time: l.Time, Function: l.Function, Revision: l.Revision, PID: l.PID, Stream: l.Stream, Text: l.Text, Missed: l.Missed})
	})
}
