package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/internal/kube"
)

// logFlags select the lines to print, and the cluster to read them from.
type logFlags struct {
	clusterFlags
	follow          bool
	tail            int
	since           time.Duration
	class, function string
}

// clusterLogs names the flags that have no effect on oaas dev.
var clusterLogs = []string{"class", "function", "kubeconfig", "context", "namespace"}

func (a *app) funcLogs() *cobra.Command {
	var f logFlags
	cmd := &cobra.Command{
		Use: "logs NAME", Short: "Show the output of a function", Aliases: []string{"log"},
		Long: `Show what a function wrote to stdout and stderr. The lines go to stdout; -o json gives one JSON document a line.

On a cluster they come from Kubernetes, with the account of the kubeconfig, which may read pods/log in the namespace. Without a kubeconfig,
the Package Manager reads them for developers of the package. With one, NAME may be a class or a package too. The lines of several pods are
put in order, each with its class and the end of its pod's name before it; what a container wrote before it crashed comes first. Kubernetes
keeps no lines of pods that are gone: of a function that is scaled to zero there are none.`,
		Example: `  oaas func logs shop-fn
  oaas func logs shop-fn -f --tail 10
  oaas func logs shop-fn --since 10m
  oaas func logs shop --class shop.cart        # a package on a cluster, of one class
  oaas func logs shop-fn --context lab         # the cluster of another context of the kubeconfig`,
		Args: takes("NAME"), ValidArgsFunction: a.completeManaged(functions),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.since < 0 || f.tail < 0 {
				return &usageError{cmd, fmt.Errorf("--since %s, --tail %d: want no less than 0", f.since, f.tail)}
			}
			dev, err := a.logsOfDev(cmd)
			if err != nil {
				return err
			}
			if !dev {
				err := a.clusterLogs(cmd.Context(), args[0], &f)
				if errors.Is(err, kube.ErrNoConfig) {
					err = a.platformLogs(cmd.Context(), control.OutputPath, args[0], &f)
					return orHint(err, "list the functions with: oaas func list; or select the cluster with --kubeconfig FILE")
				}
				return err
			}
			if err := a.forClusters(cmd, clusterLogs, "has no pods"); err != nil {
				return err
			}
			return orHint(a.platformLogs(cmd.Context(), control.FunctionsPath, args[0], &f), "list the functions with: oaas func list")
		},
	}
	cmd.Flags().BoolVarP(&f.follow, "follow", "f", false, "continue with new lines")
	cmd.Flags().IntVarP(&f.tail, "tail", "n", 100, "number of last lines to show first")
	cmd.Flags().DurationVar(&f.since, "since", 0, "only lines of this period, such as 10m")
	cmd.Flags().StringVar(&f.class, "class", "", "only instances of this class (clusters)")
	cmd.Flags().StringVar(&f.function, "function", "", "only the function with this key, if NAME is a class or package (clusters)")
	f.addWith(cmd, "")
	perRequest(cmd, "follow", "since", "class", "function")
	must(cmd.RegisterFlagCompletionFunc("class", a.complete(classes)))
	return cmd
}

// logsOfDev reports whether to read the lines from oaas dev. If a flag names a cluster, no platform
// is queried, as the cluster's Package Manager may be down.
func (a *app) logsOfDev(cmd *cobra.Command) (bool, error) {
	if cmd.Flag("kubeconfig").Changed || cmd.Flag("context").Changed {
		return false, nil
	}
	return a.isDev(cmd.Context())
}

// platformLogs prints the log of a function that oaas dev or a Package Manager has below a path.
func (a *app) platformLogs(ctx context.Context, below, name string, f *logFlags) error {
	c, err := a.connect(true)
	if err != nil {
		return err
	}
	defer c.Close()
	oldest := time.Time{}
	if f.since > 0 {
		oldest = time.Now().Add(-f.since)
	}
	return c.Logs(ctx, below, name, f.follow, f.tail, func(l control.LogLine) error {
		if _, class, _ := opackage.SplitClassName(l.Class); l.Time.Before(oldest) || f.class != "" && f.class != class && f.class != l.Class {
			return nil
		}
		return a.logLine(l, prefixOf(&l, l.Pod != ""))
	})
}

// logLine prints a line after a prefix that names its origin.
func (a *app) logLine(l control.LogLine, prefix string) error {
	return a.line(l, func() {
		if l.Missed > 0 {
			fmt.Fprintf(a.Err, "… %d lines are missing\n", l.Missed)
		}
		fmt.Fprintf(a.Out, "%s %s%s\n", l.Time.Local().Format(time.TimeOnly), prefix, l.Text)
	})
}
