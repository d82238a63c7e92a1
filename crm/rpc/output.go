package rpc

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hpcclab/oaas-go/api/control"
	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/internal/podlog"
)

// output serves oaas.output.OutputService.
type output struct {
	control.UnimplementedOutputServiceServer
	cfg *Config
	// readers is the number of watches. All calls of a Package Manager share the streams of a
	// connection, of which these may take half.
	readers atomic.Int64
}

// Watch sends what a function prints.
func (o *output) Watch(r *control.OutputRequest, stream grpc.ServerStreamingServer[control.OutputLine]) error {
	if o.cfg.Logs == nil {
		return fault.New(fault.Unavailable, "this Class Runtime Manager cannot read logs")
	}
	if r.GetPackageName() == "" || r.GetFunctionKey() == "" {
		return fault.New(fault.InvalidArgument, "package_name %q, function_key %q: both are required", r.GetPackageName(), r.GetFunctionKey())
	}
	defer o.readers.Add(-1)
	if most := int64(o.cfg.MaxInFlight+1) / 2; o.readers.Add(1) > most {
		return fault.New(fault.Busy, "%d clients read the output of functions; no more can do so at once", most)
	}
	ctx, stop := context.WithCancelCause(stream.Context())
	defer stop(nil)
	go func() {
		select {
		case <-o.cfg.Stopping:
			stop(fault.New(fault.Unavailable, "the Class Runtime Manager is stopping"))
		case <-ctx.Done():
		}
	}()
	log, err := podlog.Open(ctx, o.cfg.Logs, podlog.Request{
		Namespace: o.cfg.Namespace, Package: r.GetPackageName(), Name: r.GetFunctionKey(), Follow: r.GetFollow(), Tail: int(r.GetTail()),
	})
	if err != nil {
		return readable(err)
	}
	if err := stream.SendHeader(metadata.MD{}); err != nil {
		return err
	}
	return readable(log.Read(ctx, func(l podlog.Line) error {
		return stream.Send(&control.OutputLine{Time: l.Time.UnixNano(), ClassKey: l.Class, Pod: l.Pod, Revision: l.Revision, Text: l.Text})
	}))
}

// readable adds to an error of Kubernetes what to do about it.
func readable(err error) error {
	if kube.Forbidden(err) {
		return fault.Wrap(fault.Unavailable, err, "the account of the Class Runtime Manager may not read logs; oaas upgrade gives it the right")
	}
	return err
}
