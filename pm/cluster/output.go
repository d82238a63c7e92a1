package cluster

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hpcclab/oaas-go/api/control"
	local "github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/pm"
)

var _ pm.Printer = (*Environment)(nil)

// Output implements pm.Printer. Finding the function has the timeout of calls.
func (e *Environment) Output(ctx context.Context, o pm.Output) (func(func(local.LogLine) error) error, error) {
	ctx, stop := context.WithCancel(ctx)
	late := time.AfterFunc(e.cfg.Timeout, stop)
	explain := func(err error) error {
		if !late.Stop() {
			err = status.Errorf(codes.DeadlineExceeded, "no answer in %v", e.cfg.Timeout)
		}
		stop()
		return e.explain(err)
	}
	stream, err := e.output.Watch(e.withKey(ctx), &control.OutputRequest{PackageName: o.Package, FunctionKey: o.Function, Tail: uint32(o.Tail), Follow: o.Follow})
	if err != nil {
		return nil, explain(err)
	}
	// Without headers, the server has refused the request, and the first message is its error.
	header, err := stream.Header()
	if err == nil && header == nil {
		_, err = stream.Recv()
	}
	if err != nil || !late.Stop() {
		return nil, explain(err)
	}
	return func(each func(local.LogLine) error) error {
		defer stop()
		for {
			l, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil {
				return e.explain(err)
			}
			err = each(local.LogLine{
				Time: time.Unix(0, l.Time).UTC(), Function: o.Package + "-" + o.Function, Class: l.ClassKey, Pod: l.Pod, Revision: l.Revision, Stream: "output", Text: l.Text,
			})
			if err != nil {
				return err
			}
		}
	}, nil
}
