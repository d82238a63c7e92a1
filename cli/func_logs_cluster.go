package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/internal/podlog"
)

// clusterLogs prints the logs of functions on the cluster of the kubeconfig.
func (a *app) clusterLogs(ctx context.Context, name string, f *logFlags) error {
	client, err := a.kube(&f.clusterFlags)
	if err != nil {
		return err
	}
	defer client.Close()
	once, stop := a.withTimeout(ctx, client.Host())
	defer stop()
	log, err := podlog.Open(once, client, podlog.Request{
		Namespace: f.namespace, Name: name, Class: f.class, Function: f.function, Follow: f.follow, Tail: f.tail, Since: f.since,
	})
	if kind, no := errors.AsType[*kube.NoKind](err); no {
		return &hinted{fmt.Errorf("%s has no installation of oaas: %w", client.Host(), kind), "select the cluster with --kubeconfig FILE or --context NAME"}
	}
	if fault.CodeOf(err) == fault.NotFound {
		return &hinted{err, "list the functions with: oaas func list; select another cluster or namespace with --context and --namespace"}
	}
	if err != nil {
		return err
	}
	for _, note := range log.Notes() {
		fmt.Fprintln(a.Err, note)
	}
	if !f.follow {
		ctx = once
	}
	err = log.Read(ctx, func(l podlog.Line) error {
		line := control.LogLine{Time: l.Time, Function: l.Function, Class: l.Class, Pod: l.Pod, Revision: l.Revision, Stream: "output", Text: l.Text}
		return a.logLine(line, prefixOf(&line, log.Several()))
	})
	if kube.Forbidden(err) {
		return &hinted{err, "reading logs requires an account that can read pods/log in namespace " + f.namespace}
	}
	return err
}

// prefixOf returns the origin of a line: the class without its package, and the last part of the
// pod's name. It returns "" if there is only one pod.
func prefixOf(line *control.LogLine, several bool) string {
	if !several {
		return ""
	}
	_, class, _ := opackage.SplitClassName(line.Class)
	return fmt.Sprintf("[%s %s] ", class, line.Pod[strings.LastIndexByte(line.Pod, '-')+1:])
}
