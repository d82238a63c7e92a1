package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hpcclab/oaas-go/cli/config"
	"github.com/hpcclab/oaas-go/install"
	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/manifests"
)

const (
	defaultNamespace   = "oaas"
	defaultImagePrefix = "registry.oaas.test/oaas"
	// defaultReadyTime is how long to wait until an installation is ready.
	defaultReadyTime = 5 * time.Minute
)

// clusterFlags select a cluster and a namespace in it.
type clusterFlags struct{ kubeconfig, context, namespace string }

func (f *clusterFlags) add(cmd *cobra.Command) { f.addWith(cmd, "n") }

// addWith adds the flags. short is the short name of --namespace, and may be empty.
func (f *clusterFlags) addWith(cmd *cobra.Command, short string) {
	cmd.Flags().StringVar(&f.kubeconfig, "kubeconfig", "", "kubeconfig of the cluster (default: that of KUBECONFIG, else ~/.kube/config)")
	cmd.Flags().StringVar(&f.context, "context", "", "context of the kubeconfig (default: its current one)")
	cmd.Flags().StringVarP(&f.namespace, "namespace", short, defaultNamespace, "namespace of the platform")
	perRequest(cmd, "kubeconfig", "context")
}

// kube returns a client of the cluster.
func (a *app) kube(f *clusterFlags) (*kube.Client, error) {
	c, err := kube.Connect(a.env, f.kubeconfig, f.context)
	if err != nil {
		return nil, &hinted{err, "select the cluster with --kubeconfig FILE, KUBECONFIG or --context NAME; or try the platform without a cluster: oaas dev"}
	}
	return c, nil
}

// installFlags are the flags of install and upgrade.
type installFlags struct {
	clusterFlags
	options  manifests.Options
	push     pushFlags
	monitors string
	dryRun   bool
	wait     time.Duration
	as       string
	// upgrades is true for upgrade.
	upgrades bool
}

func (f *installFlags) add(cmd *cobra.Command) {
	f.clusterFlags.add(cmd)
	o, flags := &f.options, cmd.Flags()
	flags.StringVar(&o.Overlay, "overlay", "small", "overlay: "+strings.Join(manifests.Overlays(), ", "))
	f.push.add(cmd)
	flags.StringVar(&o.ImagePrefix, "image-prefix", defaultImagePrefix, "registry and path of the images")
	flags.StringVar(&o.Version, "version", imageVersion(), "tag of the images")
	flags.StringVar(&o.RegistryHost, "registry-host", "", "address of the Package Manager's registry for the nodes: HOST[:PORT]")
	flags.IntVar(&o.RegistryPort, "registry-node-port", 0, "node port for the Package Manager and its registry")
	flags.IntVar(&o.GatewayPort, "gateway-node-port", 0, "node port for the gateway")
	flags.IntVar(&o.CRMPort, "crm-node-port", 0, "node port for the Class Runtime Manager")
	flags.StringVar(&o.IngressHost, "ingress-host", "", "host name of the gateway in an Ingress")
	flags.StringVar(&o.IngressClass, "ingress-class", "", "class of the Ingress")
	flags.StringVar(&o.RouteParent, "route-parent", "", "[NAMESPACE/]NAME of a Gateway, for an HTTPRoute instead of an Ingress")
	flags.StringToIntVar(&o.Replicas, "replicas", nil, "replicas of each part, such as gateway=3,crm=2; an upgrade keeps those of the other parts")
	flags.StringVar(&o.StorageClass, "storage-class", "", "storage class of the volumes")
	flags.StringVar(&o.StorageSize, "storage-size", "", "size of the Package Manager's volume, such as 50Gi")
	flags.StringVar(&o.Etcd, "etcd", "", "endpoints of an existing etcd (overlay ha)")
	flags.StringToStringVar(&o.Environments, "environment", nil, "environments and the addresses of their Class Runtime Managers: NAME=URL,…")
	flags.StringVar(&o.CRMTLS, "crm-tls", "", "Secret (tls.crt, tls.key, ca.crt) of the Class Runtime Manager, which then requires client certificates")
	flags.StringVar(&o.PMTLS, "pm-tls", "", "Secret (tls.crt, tls.key, ca.crt) with the client certificate of the Package Manager")
	flags.StringVar(&o.MQTTTLS, "mqtt-tls", "", "Secret (tls.crt, tls.key) with the certificate for MQTT over TLS, which the gateway then serves on port 8883")
	flags.StringVar(&o.GatewayTLS, "gateway-tls", "", "Secret (tls.crt, tls.key) with the certificate for HTTPS, which the gateway then serves on port 443")
	flags.BoolVar(&o.ProtectPM, "protect-pm", false, "only clients with the token in the Secret oaas-pm-token can change packages and images")
	flags.BoolVar(&o.Protected, "protected", false, "requests need a credential, except for events and image pulls; that of the first operator is in the Secret oaas-access, and in the context of --save-context (default: true for new installations, except with --overlay edge and --dry-run)")
	flags.StringVar(&o.CORSOrigins, "cors-origins", "", "origins whose web pages can change packages: https://HOST,…, read (all can only read), * or none (default: read, for new installations)")
	flags.StringVar(&o.Broker, "broker", "", "Knative Broker for the events of classes")
	flags.StringVar(&o.PackageManager, "package-manager", "", "address of the Package Manager for data grids (default: the one in the namespace)")
	flags.StringVar(&o.ModuleHosts, "module-hosts", "", "other hosts from which grids can fetch WebAssembly modules: HOST[:PORT],…")
	flags.StringVar(&f.monitors, "monitoring", "auto", "monitors, alerts and dashboards: on, off, or auto (if the Prometheus operator is installed)")
	flags.BoolVar(&f.dryRun, "dry-run", false, "print the objects, without connecting to a cluster")
	flags.DurationVar(&f.wait, "wait", defaultReadyTime, "maximum time to wait until everything is ready; 0 does not wait")
	flags.StringVar(&f.as, "save-context", "", "save the addresses as a context with this name, and select it")
	perRequest(cmd, "dry-run", "wait", "save-context")
	must(cmd.RegisterFlagCompletionFunc("overlay", cobra.FixedCompletions(manifests.Overlays(), cobra.ShellCompDirectiveNoFileComp)))
	must(cmd.RegisterFlagCompletionFunc("monitoring", cobra.FixedCompletions([]string{"auto", "on", "off"}, cobra.ShellCompDirectiveNoFileComp)))
}

// imageVersion returns the tag of the images that match this program.
func imageVersion() string { return strings.ReplaceAll(version(), "+", "-") }

func (a *app) install() *cobra.Command {
	var f installFlags
	cmd := &cobra.Command{
		Use: "install", Short: "Install the platform into a Kubernetes cluster",
		Long: `Install the platform into a Kubernetes cluster, and wait until it is ready.

The nodes pull the platform's images from a registry of yours. --push-to pushes them there, from the archive of a release or built from
source. Images that are there already are named by --image-prefix and --version.

Run it again to repair an installation, or to continue after an interruption. To change options or the version, use: oaas upgrade.
With --dry-run, it prints the objects, for example for kubectl apply -f -.`,
		Example: `  oaas install --push-to registry.example/oaas    # in the source folder
  oaas install --push-to registry.example/oaas --images oaas-images_1.2.3_linux_amd64.tar
  oaas install --overlay ha --storage-class fast --ingress-host oaas.example --ingress-class contour
  oaas install --registry-host registry.oaas.test --registry-node-port 30500 --gateway-node-port 30280 --save-context lab
  oaas install --dry-run > oaas.yaml`,
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.bring(cmd, &f, (*install.Installer).Install)
		},
	}
	f.add(cmd)
	return cmd
}

func (a *app) upgrade() *cobra.Command {
	f := installFlags{upgrades: true}
	cmd := &cobra.Command{
		Use: "upgrade", Short: "Change the version or the options of an installation",
		Long: `Change an installation to the version of this program, and to the given options. Other options do not change.

Nodes pull the new images, and the API server validates all objects, before the first one is changed. Then the command waits until the
platform is ready, and every class runs the new version; it fails if one does not within --wait. Objects that the new version does not
have are deleted; secrets and volumes are kept. The overlay, the storage class and etcd cannot change, because the data is not moved.`,
		Example: `  oaas upgrade
  oaas upgrade --replicas gateway=3
  oaas upgrade --version 1.4.0 --dry-run`,
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.bring(cmd, &f, (*install.Installer).Upgrade)
		},
	}
	f.add(cmd)
	return cmd
}

// bring runs an installation or an upgrade.
func (a *app) bring(cmd *cobra.Command, f *installFlags, do func(*install.Installer, context.Context, manifests.Options) error) error {
	f.options.Namespace = f.namespace
	if err := f.push.use(cmd); err != nil {
		return err
	}
	if f.dryRun && !f.upgrades {
		f.newOrigins(nil)
		return a.printManifests(f.options, f.monitors == "on")
	}
	client, err := a.kube(&f.clusterFlags)
	if err != nil {
		return err
	}
	defer client.Close()
	i := &install.Installer{Kube: client, Tell: a.tellStep}
	ctx := cmd.Context()
	if err := f.complete(ctx, cmd, i); err != nil {
		return a.installHint(err, f.namespace)
	}
	if err := f.options.Validate(); err != nil {
		return &usageError{cmd, err}
	}
	if f.as != "" && f.options.Overlay == "edge" {
		return &usageError{cmd, errors.New("--save-context: overlay edge has no Package Manager, which a context requires")}
	}
	if f.dryRun {
		return a.printManifests(f.options, f.options.Monitoring)
	}
	fmt.Fprintf(a.Err, "%s %s into namespace %s of %s\n", cmd.Name(), f.options.Version, f.namespace, client.Host())
	if f.push.to != "" {
		if err := a.pushImages(ctx, client, f); err != nil {
			return err
		}
	}
	if f.upgrades && f.wait > 0 {
		if err := a.tryImages(ctx, i, f); err != nil {
			return err
		}
	}
	if err := do(i, ctx, f.options); err != nil {
		return a.installHint(err, f.namespace)
	}
	return a.finish(ctx, i, f)
}

// complete sets the options that the flags leave open. An upgrade keeps the current options;
// monitoring is enabled if there is a Prometheus operator, unless a flag or the current options
// decide it.
func (f *installFlags) complete(ctx context.Context, cmd *cobra.Command, i *install.Installer) error {
	now, err := i.Load(ctx, f.namespace)
	if err != nil {
		return err
	}
	if f.upgrades && now == nil {
		return fmt.Errorf("namespace %s: %w", f.namespace, install.ErrNotInstalled)
	}
	if f.upgrades {
		if err := f.over(cmd, now.Options); err != nil {
			return err
		}
	}
	f.newOrigins(now)
	if !f.upgrades && !cmd.Flags().Changed("protected") {
		f.options.Protected = now == nil && f.options.Overlay != "edge" || now != nil && now.Options.Protected
	}
	if f.options.EtcdTLS, err = i.EtcdTLS(ctx, f.options); err != nil {
		return err
	}
	switch {
	case f.monitors == "on" || f.monitors == "off":
		f.options.Monitoring = f.monitors == "on"
	case f.monitors != "auto":
		return &usageError{cmd, fmt.Errorf("--monitoring %q: want auto, on or off", f.monitors)}
	case now != nil:
		f.options.Monitoring = now.Options.Monitoring
	default:
		f.options.Monitoring, err = i.Kube.Has(ctx, kube.GroupVersionKind{Group: "monitoring.coreos.com", Version: "v1", Kind: "ServiceMonitor"})
	}
	return err
}

// newOrigins lets web pages of other origins only read in a new installation. An existing one stays
// as it is.
func (f *installFlags) newOrigins(now *install.Inventory) {
	switch {
	case f.upgrades || f.options.CORSOrigins != "" || f.options.Overlay == "edge":
	case now == nil:
		f.options.CORSOrigins = "read"
	default:
		f.options.CORSOrigins = now.Options.CORSOrigins
	}
}

// over applies the flags that were set to the current options. The version is that of the program
// unless it is set.
func (f *installFlags) over(cmd *cobra.Command, now manifests.Options) error {
	given, set := f.options, map[string]string{"version": f.options.Version}
	cmd.LocalNonPersistentFlags().VisitAll(func(flag *pflag.Flag) {
		if flag.Changed && flag.Value.Type() != "stringToInt" && flag.Value.Type() != "stringToString" {
			set[flag.Name] = flag.Value.String()
		}
	})
	f.options = now
	for name, value := range set {
		if err := cmd.Flags().Set(name, value); err != nil {
			return err
		}
	}
	if cmd.Flags().Changed("replicas") {
		f.options.Replicas = maps.Clone(now.Replicas)
		if f.options.Replicas == nil {
			f.options.Replicas = map[string]int{}
		}
		maps.Copy(f.options.Replicas, given.Replicas)
	}
	if cmd.Flags().Changed("environment") {
		f.options.Environments = given.Environments
	}
	return nil
}

// printManifests prints the objects of an installation. With -o json they are one list.
func (a *app) printManifests(o manifests.Options, monitoring bool) error {
	o.Monitoring = monitoring
	objects, err := manifests.Render(o)
	if err != nil {
		return &usageError{a.cmd, err}
	}
	if a.output == jsonFormat {
		items := make([]any, len(objects))
		for n, object := range objects {
			items[n] = object
		}
		return a.print(map[string]any{"apiVersion": "v1", "kind": "List", "items": items}, nil)
	}
	text, err := kube.YAML(objects)
	if err != nil {
		return err
	}
	_, err = a.Out.Write(text)
	return err
}

// tellStep prints what was done to an object. It skips unchanged objects.
func (a *app) tellStep(s install.Step) {
	if s.Action == "unchanged" {
		return
	}
	line := fmt.Sprintf("%-9s %s", s.Action, s.Object)
	if s.Text != "" {
		line += ": " + s.Text
	}
	fmt.Fprintln(a.Err, line)
}

// installedView is the output of install and upgrade.
type installedView struct {
	Namespace string            `json:"namespace"`
	Options   manifests.Options `json:"options"`
	Ready     bool              `json:"ready"`
	install.Access
	Context string `json:"context,omitempty"`
}

// finish waits until an installation is ready and prints how to reach it.
func (a *app) finish(ctx context.Context, i *install.Installer, f *installFlags) error {
	if f.wait > 0 {
		if err := a.waitReady(ctx, i, f); err != nil {
			return err
		}
		if f.upgrades {
			if err := a.waitClasses(ctx, i, f); err != nil {
				return err
			}
			if !isOlder(f.options.Version, imageVersion()) {
				if err := i.Harden(ctx, f.options); err != nil {
					return err
				}
			}
		}
	}
	access, err := i.Access(ctx, f.options)
	if err != nil {
		return err
	}
	view := installedView{Namespace: f.namespace, Options: f.options, Ready: f.wait > 0, Access: access}
	if f.as != "" {
		token, err := i.Token(ctx, f.options)
		if err != nil {
			return err
		}
		if err := a.saveAccess(f.as, access, token); err != nil {
			return err
		}
		view.Context = f.as
	}
	return a.print(view, func() { a.showAccess(view) })
}

// isOlder reports whether a release comes before another one. Versions that are no releases do not.
func isOlder(version, than string) bool {
	number := func(text string) (n [3]int, ok bool) {
		_, err := fmt.Sscanf(strings.TrimPrefix(text, "v"), "%d.%d.%d", &n[0], &n[1], &n[2])
		return n, err == nil
	}
	a, known := number(version)
	b, knownToo := number(than)
	return known && knownToo && slices.Compare(a[:], b[:]) < 0
}

// saveAccess saves the addresses of an installation as a context.
func (a *app) saveAccess(name string, access install.Access, token string) error {
	if access.Gateway == "" || access.PM == "" {
		return &hinted{
			fmt.Errorf("context %s was not saved: there is no address outside the cluster for the %s", name, missing(access)),
			"make it accessible with --gateway-node-port and --registry-node-port, or with: " + strings.Join(access.Hints, "    and "),
		}
	}
	return a.updateConfig(a.cmd, func(c *config.Config) error {
		one := c.Contexts[name]
		one.URL, one.PM, one.Gateway, one.Token = "", access.PM, access.Gateway, token
		c.Contexts[name], c.Current = one, name
		return nil
	})
}

func missing(a install.Access) string {
	if a.PM == "" {
		return "Package Manager"
	}
	return "gateway"
}

// waitReady waits until an installation is ready.
func (a *app) waitReady(ctx context.Context, i *install.Installer, f *installFlags) error {
	inventory, err := i.Load(ctx, f.namespace)
	if err != nil {
		return err
	}
	ctx, stop := context.WithTimeoutCause(ctx, f.wait, &tooSlow{"the platform", f.wait})
	defer stop()
	defer a.progress("waiting until everything is ready")()
	err = i.Wait(ctx, inventory, nil)
	return a.installHint(err, f.namespace)
}

// tryImages checks that the cluster can pull the images of an upgrade.
func (a *app) tryImages(ctx context.Context, i *install.Installer, f *installFlags) error {
	ctx, stop := context.WithTimeoutCause(ctx, f.wait, &tooSlow{"the nodes", f.wait})
	defer stop()
	defer a.progress("pulling the new images")()
	if err := i.TryImages(ctx, f.options); err != nil {
		return &hinted{err, "push the images with --push-to REGISTRY, or name those that exist with --image-prefix and --version; --wait 0 upgrades without trying them"}
	}
	return nil
}

// waitClasses waits until all classes run with the version of the installation.
func (a *app) waitClasses(ctx context.Context, i *install.Installer, f *installFlags) error {
	defer a.progress("waiting until all classes run the new version")()
	err := i.WaitClasses(ctx, f.options, f.wait, &tooSlow{"the next class", f.wait})
	if notReady, waited := errors.AsType[*install.NotReady](err); waited && errors.Is(err, context.DeadlineExceeded) {
		return &hinted{
			fmt.Errorf("the platform is upgraded, but not all classes:\n%w\n%s", err, notReady.Cause),
			"see why with: oaas doctor -n " + f.namespace + "    go back with: oaas upgrade --version VERSION",
		}
	}
	return err
}

// showAccess prints how to reach an installation.
func (a *app) showAccess(v installedView) {
	for _, row := range [][2]string{{"package manager", v.PM}, {"gateway", v.Gateway}} {
		if row[1] != "" {
			fmt.Fprintf(a.Out, "%-16s %s\n", row[0], row[1])
		}
	}
	for _, hint := range v.Hints {
		fmt.Fprintf(a.Out, "%-16s %s\n", "access", hint)
	}
	switch {
	case v.Context != "":
		fmt.Fprintf(a.Out, "%-16s %s, selected\n", "context", v.Context)
	case v.PM != "" && v.Gateway != "":
		token := ""
		if v.Options.Protected {
			token = fmt.Sprintf(` --token "$(kubectl -n %s get secret %s -o jsonpath='{.data.%s}' | base64 -d)"`, v.Namespace, manifests.AccessSecret, manifests.FirstToken)
		}
		fmt.Fprintf(a.Out, "%-16s oaas context set %s --pm %s --gateway %s%s && oaas context select %s\n", "next", v.Namespace, v.PM, v.Gateway, token, v.Namespace)
	}
	if v.Options.Protected {
		fmt.Fprintf(a.Out, "%-16s requests need a credential, except for events and image pulls; the token of the first operator is in the Secret %s\n", "access", manifests.AccessSecret)
	}
	fmt.Fprintf(a.Out, "%-16s oaas doctor    and then: oaas func deploy DIR\n", "next")
}

func (a *app) uninstall() *cobra.Command {
	var f clusterFlags
	var how install.Removal
	var wait time.Duration
	cmd := &cobra.Command{
		Use: "uninstall", Short: "Remove the platform from a Kubernetes cluster",
		Long: `Remove the platform from a Kubernetes cluster, and wait until it is deleted.

This fails while classes are running. Volumes are kept, so that a new installation finds its packages and objects; --purge deletes
them, and the namespace if the installation created it. The CRDs are kept for other installations; --crds deletes them.`,
		Example: `  oaas uninstall
  oaas uninstall --force            # with the classes that run
  oaas uninstall --purge --crds     # with everything that is stored, if no class runs`,
		Args: takes(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.kube(&f)
			if err != nil {
				return err
			}
			defer client.Close()
			i := &install.Installer{Kube: client, Tell: a.tellStep}
			ctx, stop := context.WithTimeoutCause(cmd.Context(), wait, &tooSlow{client.Host(), wait})
			defer stop()
			defer a.progress("waiting until everything is deleted")()
			if err := i.Uninstall(ctx, f.namespace, how); err != nil {
				return a.installHint(err, f.namespace)
			}
			view := struct {
				Namespace string `json:"namespace"`
				Purged    bool   `json:"purged"`
				CRDs      bool   `json:"crds_removed"`
			}{f.namespace, how.Purge, how.CRDs}
			return a.print(view, func() { fmt.Fprintf(a.Out, "removed oaas from namespace %s\n", f.namespace) })
		},
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&how.Classes, "force", false, "delete running classes too")
	cmd.Flags().BoolVar(&how.Purge, "purge", false, "delete the volumes with all data, and the namespace")
	cmd.Flags().BoolVar(&how.CRDs, "crds", false, "delete the CRDs too")
	cmd.Flags().DurationVar(&wait, "wait", defaultReadyTime, "maximum time to wait until everything is deleted")
	perRequest(cmd, "force", "purge", "crds", "wait")
	return cmd
}

// installHint adds a hint to an error of an installation.
func (a *app) installHint(err error, namespace string) error {
	notReady, waited := errors.AsType[*install.NotReady](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, install.ErrInstalled):
		return &hinted{err, "change it with: oaas upgrade"}
	case errors.Is(err, install.ErrNotInstalled):
		return &hinted{err, "install it with: oaas install, or name another namespace with -n"}
	case errors.Is(err, install.ErrInUse):
		return &hinted{err, "delete them with oaas deploy delete, or together with the platform with --force; with --purge, their data is deleted too"}
	case waited && errors.Is(err, context.DeadlineExceeded):
		return &hinted{fmt.Errorf("%w\n%s", err, notReady.Cause), "run the command again to continue, with a longer --wait if it was only slow. See also: oaas doctor -n " + namespace}
	case kube.Forbidden(err):
		return &hinted{err, "the installation needs the role cluster-admin, or the permissions that oaas doctor lists"}
	}
	if kind, no := errors.AsType[*kube.NoKind](err); no {
		return &hinted{err, "install the component that provides " + kind.Kind + ", or remove the option that requires it"}
	}
	return err
}
