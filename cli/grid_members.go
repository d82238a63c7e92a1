package cli

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/manifests"
	"github.com/hpcclab/oaas-go/odgm/engine/replica"
)

// memberGrid reaches the members of a grid. Any of them answers for all.
type memberGrid struct {
	class     string // "" unless it runs on a cluster
	dev       bool
	pods      []string
	processes []*client.Client
}

func (g *memberGrid) status(ctx context.Context) (all []replica.Status, err error) {
	err = g.ask(func(c *client.Client) error {
		all, err = c.Members(ctx)
		return err
	})
	if f, answered := errors.AsType[*client.Failure](err); answered && f.Status == http.StatusConflict && len(g.pods) > 0 {
		name := g.pods[0] // the class has one copy, unlike others on the cluster
		return []replica.Status{{Name: name, ID: name, Leader: name, Voter: true, Role: replica.Voter}}, nil
	}
	return all, err
}

func (g *memberGrid) order(ctx context.Context, member, order string, end bool) error {
	return g.ask(func(c *client.Client) error { return c.OrderMember(ctx, member, order, end) })
}

// ask asks one process after the other, until one answers. The API server of a cluster answers 502
// or 503 without a code for a pod that does not.
func (g *memberGrid) ask(question func(*client.Client) error) (err error) {
	for _, c := range g.processes {
		err = question(c)
		f, answered := errors.AsType[*client.Failure](err)
		if err == nil || answered && f.Code != "" {
			return err
		}
	}
	return err
}

// grids returns the grids that a command is about: the one at the address of the platform, or those
// of a cluster. f is nil for commands that are not for clusters. The context ends with the
// command's timeout.
func (a *app) grids(cmd *cobra.Command, f *clusterFlags) (context.Context, []memberGrid, context.CancelFunc, error) {
	if f != nil && (cmd.Flag("kubeconfig").Changed || cmd.Flag("context").Changed) {
		return a.clusterGrids(cmd.Context(), f)
	}
	ctx, c, stop, err := a.client(cmd.Context())
	if err != nil {
		return nil, nil, nil, err
	}
	_, err = c.Members(ctx)
	if err == nil {
		_, err := c.Status(ctx)
		return ctx, []memberGrid{{dev: err == nil, processes: []*client.Client{c}}}, stop, nil
	}
	stop()
	refusal, answered := errors.AsType[*client.Failure](err)
	switch {
	case answered && refusal.Status == http.StatusConflict: // it has one copy
		return nil, nil, nil, errors.New(refusal.Message)
	case !client.IsNotFound(err):
		return nil, nil, nil, err
	case a.cmd.Flag("url") != nil && a.cmd.Flag("url").Changed && f != nil:
		return nil, nil, nil, &hinted{fmt.Errorf("%s has no members", a.at.Value), "use the address of an oaas dev or of an oaas-odgm, or name a cluster with --context"}
	case f == nil:
		return nil, nil, nil, &hinted{fmt.Errorf("%s is no oaas dev", a.at.Value), "elsewhere, stop and start the process or the pod of a member"}
	}
	return a.clusterGrids(cmd.Context(), f)
}

// gridContainer is the name of the grid's container in a pod.
const gridContainer = "odgm"

// clusterGrids returns the grids of all classes in a namespace of a cluster.
func (a *app) clusterGrids(ctx context.Context, f *clusterFlags) (context.Context, []memberGrid, context.CancelFunc, error) {
	k, err := a.kube(f)
	if err != nil {
		return nil, nil, nil, err
	}
	ctx, cancel := a.withTimeout(ctx, k.Host())
	stop := func() { cancel(); k.Close() }
	grids, err := gridsOf(ctx, k, f.namespace)
	if err == nil && len(grids) == 0 {
		err = &hinted{fmt.Errorf("no grid runs in namespace %s of %s", f.namespace, k.Host()), "select another cluster or namespace with --context and --namespace"}
	}
	if err != nil {
		stop()
		return nil, nil, nil, err
	}
	return ctx, grids, stop, nil
}

func gridsOf(ctx context.Context, k *kube.Client, namespace string) (grids []memberGrid, err error) {
	pods, err := k.List(ctx, kube.PodKind, namespace, kube.OwnerLabel)
	if err != nil {
		return nil, err
	}
	owners, err := k.List(ctx, kube.RuntimeKind, namespace, "")
	if err != nil {
		return nil, err
	}
	slices.SortFunc(pods, func(a, b kube.Object) int { return strings.Compare(a.Name(), b.Name()) })
	secret := accessKey(ctx, k, namespace)
	for _, owner := range owners {
		g := memberGrid{class: kube.At[string](owner, "spec", "package_class_key")}
		for _, pod := range pods {
			if port := portOf(pod, gridContainer); port > 0 && pod.Label(kube.OwnerLabel) == owner.Name() {
				g.pods = append(g.pods, pod.Name())
				process := client.Over(k.Pod(namespace, pod.Name(), port))
				process.Secret = secret
				g.processes = append(g.processes, process)
			}
		}
		if len(g.pods) > 0 {
			grids = append(grids, g)
		}
	}
	slices.SortFunc(grids, func(a, b memberGrid) int { return strings.Compare(a.class, b.class) })
	return grids, nil
}

// accessKey returns the secret of a protected platform, or "" if it is open or the account cannot read
// the secret. The grid then says what is missing.
func accessKey(ctx context.Context, k *kube.Client, namespace string) string {
	ref := kube.Ref{GroupVersionKind: kube.GroupVersionKind{Version: "v1", Kind: "Secret"}, Namespace: namespace, Name: manifests.AccessSecret}
	o, err := k.Find(ctx, ref)
	if err != nil || o == nil {
		return ""
	}
	key, err := base64.StdEncoding.DecodeString(kube.At[string](o, "data", manifests.AccessKey))
	if err != nil {
		return ""
	}
	return string(key)
}

// portOf returns the HTTP port of a container of a pod, or 0 if there is none.
func portOf(pod kube.Object, container string) int {
	for _, c := range kube.List(pod, "spec", "containers") {
		if c["name"] != container {
			continue
		}
		for _, port := range kube.List(c, "ports") {
			if port["name"] == "http" {
				return int(kube.At[float64](port, "containerPort"))
			}
		}
	}
	return 0
}
