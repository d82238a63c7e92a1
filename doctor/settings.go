package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/install"
	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/manifests"
)

// access warns if nobody needs a credential.
func (d *Doctor) access(o *manifests.Options) {
	if o.Protected {
		d.say("access", OK, "it is installed to ask for credentials; what is open at the moment: oaas auth status", "")
		return
	}
	d.say("access", Warning, "everybody who reaches the gateway can read and change all objects, and call all public methods",
		"ask for credentials, with: oaas upgrade --protected --save-context NAME")
}

// encryption says whether the parts speak TLS with each other.
func (d *Doctor) encryption(ctx context.Context, o *manifests.Options) {
	how, err := d.installer().Encryption(ctx, *o)
	switch {
	case err != nil:
		d.failed("encryption", err, "")
	case how == install.Unencrypted:
		d.say("encryption", Skipped, "the parts of an open platform speak plain text with each other", "")
	case how == install.Required:
		d.say("encryption", OK, "the parts speak only TLS with each other", "")
	default:
		d.say("encryption", Warning, "the parts speak TLS with each other, but plain text with those that know nothing else, as in earlier releases",
			"when all parts have this release, also those of other environments, require TLS from their next start on, with: kubectl -n "+o.Namespace+
				" patch secret "+manifests.AccessSecret+` -p '{"stringData":{"`+manifests.TLSOnly+`":"true"}}'`)
	}
}

// calls says whether Knative encrypts the calls of functions.
func (d *Doctor) calls(ctx context.Context) {
	encrypts, err := d.setting(ctx, "config-network", "system-internal-tls")
	switch {
	case err != nil:
		d.failed("calls", err, "")
	case strings.EqualFold(encrypts, "enabled"):
		d.say("calls", OK, "Knative encrypts the calls of functions", "")
	default:
		d.say("calls", Skipped, "Knative does not encrypt the calls of functions", "with cert-manager it can: set system-internal-tls to Enabled in ConfigMap "+
			"config-network of "+knativeSystem+", and restart its activator")
	}
}

// etcd says whether the etcd that is installed speaks TLS.
func (d *Doctor) etcd(ctx context.Context) {
	set, err := d.Kube.Find(ctx, install.EtcdRef(d.Namespace))
	switch {
	case err != nil:
		d.failed("etcd", err, "")
	case set == nil:
	case set.Label(manifests.TLSLabel) != "":
		d.say("etcd", OK, "it speaks only TLS, with the Package Manager and among its members", "")
	default:
		d.say("etcd", Warning, "it speaks plain text with the Package Manager and among its members, as in earlier releases",
			"an upgrade does not change that; docs/install.md, Upgrade, has the commands that do")
	}
}

// deployers says who can deploy to the environment on a protected platform.
func (d *Doctor) deployers(ctx context.Context, o *manifests.Options) {
	if !o.Protected {
		return // access has a warning
	}
	const name = "deployments"
	only, err := d.installer().OnlyManagerDeploys(ctx, *o)
	switch {
	case err != nil:
		d.failed(name, err, "")
	case only:
		d.say(name, OK, "only the Package Manager can deploy to this environment", "")
	case o.Overlay == "edge":
		d.say(name, Warning, "every part of the platform can deploy to this environment, such as a grid that somebody has taken over",
			"let only the Package Manager do so, with the entry "+manifests.ManagerCertificate+" of its Secret "+manifests.AccessSecret+" in the one here, and restart oaas-crm")
	default:
		d.say(name, Warning, "every part of the platform can deploy, such as a grid that somebody has taken over", "let only the Package Manager do so, with: oaas upgrade")
	}
}

// origins warns if every web page can change packages, as in installations of earlier releases. A
// port that is forwarded to this machine is enough for that.
func (d *Doctor) origins(o *manifests.Options) {
	if o.Overlay == "edge" {
		return
	}
	allowed := strings.Split(o.CORSOrigins, ",")
	if o.CORSOrigins != "" && !slices.Contains(allowed, "*") {
		d.say("web pages", OK, "those of other origins can change packages only if they are named: "+o.CORSOrigins, "")
		return
	}
	if o.ProtectPM || o.Protected {
		d.say("web pages", OK, "changes of packages require a token", "")
		return
	}
	d.say("web pages", Warning, "every web page that you open can change packages, as long as the Package Manager can be reached from your browser",
		"let other origins only read, with: oaas upgrade --cors-origins read    or name those that can make changes")
}

// defaultLongest is the longest timeout of a revision in seconds, unless Knative's configuration
// has another one.
const defaultLongest = 600

// timeouts warns of methods with a timeout that Knative does not accept for their functions. Their
// classes keep running until they are deployed or upgraded, which is then refused.
func (d *Doctor) timeouts(ctx context.Context) {
	config, err := d.Kube.Find(ctx, kube.Ref{GroupVersionKind: configMapKind, Namespace: "knative-serving", Name: "config-defaults"})
	if err != nil {
		d.failed("timeouts", err, "")
		return
	}
	longest := defaultLongest * time.Second
	if config != nil {
		if n, err := strconv.Atoi(kube.At[string](config, "data", "max-revision-timeout-seconds")); err == nil {
			longest = time.Duration(n) * time.Second
		}
	}
	classes, err := d.Kube.List(ctx, kube.RuntimeKind, d.Namespace, "")
	if err != nil {
		d.failed("timeouts", err, "")
		return
	}
	var long []string
	for _, class := range classes {
		long = append(long, longMethods(class, longest)...)
	}
	if len(long) == 0 {
		d.say("timeouts", OK, fmt.Sprintf("no method has more than the %s that Knative allows", longest), "")
		return
	}
	slices.Sort(long)
	found := fmt.Sprintf("Knative allows %s, which is too short for %s", longest, strings.Join(long[:min(most, len(long))], ", "))
	if len(long) > most {
		found += fmt.Sprintf(" and %d more", len(long)-most)
	}
	d.say("timeouts", Warning, found,
		"before the next upgrade or deployment, which would be refused, shorten them or raise max-revision-timeout-seconds in the ConfigMap config-defaults of namespace knative-serving")
}

// longMethods returns the methods of a class runtime with a timeout above a limit, whose functions
// run in containers.
func longMethods(class kube.Object, limit time.Duration) []string {
	text, err := json.Marshal(kube.At[map[string]any](class, "spec", "package"))
	if err != nil {
		return nil
	}
	p, err := opackage.ParseJSON(text, opackage.IgnoreUnknown())
	if err != nil {
		return nil // a class of OaaS-RS has no document
	}
	var long []string
	for i := range p.Classes {
		c := &p.Classes[i]
		if p.ClassName(c.Key) != kube.At[string](class, "spec", "package_class_key") {
			continue
		}
		for j := range c.Bindings {
			b := &c.Bindings[j]
			f := p.Function(b.FunctionKey)
			if f != nil && f.URL == "" && !f.IsWasm() && b.EffectiveTimeout() > limit {
				long = append(long, fmt.Sprintf("%s/%s (%s)", p.ClassName(c.Key), b.Name, b.EffectiveTimeout()))
			}
		}
	}
	return long
}
