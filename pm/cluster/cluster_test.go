package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/hpcclab/oaas-go/api/control"
	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/pm"
	"github.com/hpcclab/oaas-go/pm/cluster/clustertest"
	"github.com/hpcclab/oaas-go/test/authority"
)

const shop = `{"name":"shop","version":"1.2","classes":[{"key":"Cart","options":{"a":"1"},"function_bindings":[
	{"name":"add","function_key":"add","access_modifier":"INTERNAL"},{"name":"sum","function_key":"add","stateless":true}],
	"triggers":[{"name":"t","on":"entry.created","target":{"method":"add"}}]}],
	"functions":[{"key":"add","scaling":{"target":"7"},"provision_config":{"container_image":"img:1","port":9000,"min_scale":1}}]}`

// unit returns a unit of the sample package.
func unit(t *testing.T, id string, change ...func(*opackage.Deployment)) pm.Unit {
	t.Helper()
	p, err := opackage.ParseJSON([]byte(shop))
	if err != nil {
		t.Fatal(err)
	}
	d := p.EffectiveDeployments()[0]
	d.EnvTemplates = map[string]string{"one": "knative"}
	for _, c := range change {
		c(&d)
	}
	return pm.Unit{ID: id, Package: p, Deployment: &d}
}

func open(t *testing.T, crm *clustertest.CRM, change ...func(*Config)) *Environment {
	t.Helper()
	cfg := Config{Name: "one", URL: "http://" + crm.Address(), Timeout: 10 * time.Second, DeployTimeout: 20 * time.Second}
	for _, c := range change {
		c(&cfg)
	}
	e, err := Open(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.Close() })
	return e
}

func silent(pm.Step) {}

// TestUnitMessage checks the fields of OaaS-RS in the message for a unit, and that the documents
// contain the rest.
func TestUnitMessage(t *testing.T) {
	u := unit(t, "cart-1", func(d *opackage.Deployment) {
		d.Odgm.PartitionCount, d.Odgm.ReplicaCount = new(uint32(3)), new(uint32(2))
		d.Odgm.EnvNodeIDs = map[string][]uint64{"one": {20}, "two": {10}}
		d.Odgm.Invocations = &opackage.Invocations{Disabled: []string{"sum"}}
		d.NFR.Availability = new(0.9)
		d.Telemetry = &opackage.Telemetry{}
	})
	m, err := unitMessage("one", &u)
	if err != nil {
		t.Fatal(err)
	}
	f, b := m.Functions[0], m.FunctionBindings[0]
	if m.Id != "cart-1" || m.PackageName != "shop" || m.ClassKey != "Cart" || m.TargetEnv != "one" || m.GetSelectedTemplate() != "knative" || m.PackageVersion != "1.2" ||
		len(m.Functions) != 1 || f.ProvisionConfig.GetContainerImage() != "img:1" || f.ProvisionConfig.GetPort() != 9000 || f.ProvisionConfig.GetMinScale() != 1 ||
		f.NfrRequirements.GetAvailability() != 0.9 || b.GetAccessModifier() != "Internal" || b.GetStateless() || !m.Telemetry.Enabled {
		t.Errorf("unit %+v", m)
	}
	o := m.OdgmConfig
	if o.GetOdgmNodeId() != 20 || o.GetReplicaCount() != 2 || o.Options["a"] != "1" || !slices.Equal(o.Invocations.DisabledFn, []string{"sum"}) ||
		!o.Invocations.FnRoutes["sum"].GetStateless() || o.Invocations.FnRoutes["add"].GetFunctionKey() != "add" {
		t.Errorf("odgm %+v", o)
	}
	var replicas []string
	for _, a := range o.CollectionAssignments["shop.Cart"].Assignments {
		replicas = append(replicas, fmt.Sprint(a.Replica, a.ShardIds, a.GetPrimary()))
	}
	if want := []string{"[10 20] [1 2] 1", "[20 10] [3 4] 3", "[10 20] [5 6] 5"}; !slices.Equal(replicas, want) {
		t.Errorf("assignments %v, want %v", replicas, want)
	}
	p, err := opackage.ParseJSON(m.PackageDocument)
	if err != nil || p.Functions[0].Scaling["target"] != "7" || len(p.Classes[0].Triggers) != 1 {
		t.Errorf("package document %v: %s", err, m.PackageDocument)
	}
	d, err := opackage.ParseDeploymentJSON(m.DeploymentDocument)
	if err != nil || d.Key != "shop-Cart" || d.Status != nil {
		t.Errorf("deployment document %v: %s", err, m.DeploymentDocument)
	}
}

// TestDeployWaits checks that Deploy waits until all units are available at their generation, and
// reports what it waits for.
func TestDeployWaits(t *testing.T) {
	crm := clustertest.Start(t)
	e := open(t, crm)
	looks := map[string]int{}
	crm.Set(func(b *clustertest.Behavior) {
		b.Status = func(u *clustertest.Unit) *control.ClassRuntimeStatus {
			looks[u.Spec.Id]++
			s := clustertest.Running(u)
			switch n := looks[u.Spec.Id]; {
			case n < 2: // the state of the previous generation does not count
				s.ObservedGeneration = u.Generation - 1
			case n < 4:
				s = clustertest.Waiting(u)
			}
			return s
		}
	})
	for round := range 3 {
		clear(looks)
		var told []string
		err := e.Deploy(t.Context(), []pm.Unit{unit(t, "cart-1", func(d *opackage.Deployment) { d.Odgm.Log = new(strings.Repeat("x", round+1)) })},
			func(s pm.Step) { told = append(told, s.Name+" "+s.Function+" "+s.Message) })
		if err != nil || crm.Unit("cart-1").Generation != int64(round+1) {
			t.Fatalf("round %d: %v, generation %d", round, err, crm.Unit("cart-1").Generation)
		}
		want := []string{"accepted  environment one takes class Cart", "wait add the image is being pulled", "ready add ready", "available  class shop.Cart (unit cart-1)"}
		if !slices.Equal(told, want) {
			t.Errorf("told %q, want %q", told, want)
		}
	}
	runtimes, err := e.Runtimes(t.Context())
	if err != nil || len(runtimes) != 1 || runtimes[0].Status.Condition != pm.ConditionRunning || runtimes[0].ClassKey != "shop.Cart" {
		t.Errorf("runtimes %+v, %v", runtimes, err)
	}
	f := runtimes[0].Status.Functions[0]
	if *f.Replicas != 2 || *f.ReadyReplicas != 1 || f.Revisions[0] != (pm.RevisionStatus{Name: "add-1", Percent: 100, Replicas: 2, ReadyReplicas: 1}) {
		t.Errorf("function %+v", f)
	}
	for range 2 { // deleting a missing unit is no error
		if err := e.Delete(t.Context(), []string{"cart-1", "none"}, true); err != nil || len(crm.IDs()) != 0 {
			t.Errorf("delete: %v, left %v", err, crm.IDs())
		}
	}
	if got := crm.Purged; len(got) != 4 {
		t.Errorf("purged %v", got)
	}
}

func TestDeployFails(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(*clustertest.Behavior)
		code fault.Code
		says []string
	}{
		"the unit cannot run": {
			func(b *clustertest.Behavior) { b.Status = clustertest.Failing },
			fault.FunctionUnavailable, []string{"class shop.Cart (unit cart-1) cannot run", "no such image", "function add: the image is being pulled"},
		},
		"it does not come up in time": {
			func(b *clustertest.Behavior) { b.Status = clustertest.Waiting },
			fault.DeadlineExceeded, []string{"is not available: Progressing", "the image is being pulled", "it had 5s"},
		},
		"it is refused": {
			func(b *clustertest.Behavior) {
				b.Refuse = status.Error(codes.InvalidArgument, "invalid deployment_id: x")
			},
			fault.InvalidArgument, []string{"class Cart: invalid deployment_id: x"},
		},
		"it is not known afterwards": {
			func(b *clustertest.Behavior) { b.Status = nil; b.Refuse = status.Error(codes.Internal, "etcd is gone") },
			fault.Internal, []string{"etcd is gone"},
		},
		"it is too large": {
			func(b *clustertest.Behavior) {
				s, _ := status.New(codes.ResourceExhausted, "at most 1 MB").WithDetails(&errdetails.ErrorInfo{Reason: "TOO_LARGE", Domain: "oaas"})
				b.Refuse = s.Err()
			},
			fault.TooLarge, []string{"class Cart: at most 1 MB"},
		},
		"it is busy": {
			func(b *clustertest.Behavior) {
				b.Refuse = status.Error(codes.ResourceExhausted, "256 calls are in flight")
			},
			fault.Busy, []string{"in flight"},
		},
		"this manager may not": {
			func(b *clustertest.Behavior) { b.Refuse = status.Error(codes.Unauthenticated, "no certificate") },
			fault.Unavailable, []string{"rejects this Package Manager: no certificate"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			crm := clustertest.Start(t)
			crm.Set(c.set)
			err := open(t, crm, func(c *Config) { c.DeployTimeout = 5 * time.Second }).Deploy(t.Context(), []pm.Unit{unit(t, "cart-1")}, silent)
			if fault.CodeOf(err) != c.code {
				t.Errorf("code %s: %v", fault.CodeOf(err), err)
			}
			for _, words := range c.says {
				if err == nil || !strings.Contains(fault.From(err).Message, words) {
					t.Errorf("%q is not in: %v", words, err)
				}
			}
		})
	}
}

// TestRuntimeConditions checks that the reported conditions are those of the latest requested
// version.
func TestRuntimeConditions(t *testing.T) {
	crm := clustertest.Start(t)
	e := open(t, crm)
	if err := e.Request(t.Context(), []pm.Unit{unit(t, "cart-1")}); err != nil {
		t.Fatal(err)
	}
	for want, s := range map[string]func(u *clustertest.Unit) *control.ClassRuntimeStatus{
		pm.ConditionRunning + " " + pm.PhaseRunning:   clustertest.Running,
		pm.ConditionDeploying + " " + pm.PhaseUnknown: clustertest.Waiting,
		pm.ConditionDown + " " + pm.PhaseFailed:       clustertest.Failing,
		pm.ConditionDeploying + " " + pm.PhaseProvisioning: func(u *clustertest.Unit) *control.ClassRuntimeStatus {
			s := clustertest.Running(u)
			s.ObservedGeneration--
			return s
		},
		pm.ConditionRunning + " " + pm.PhaseFailed: func(u *clustertest.Unit) *control.ClassRuntimeStatus {
			s := clustertest.Running(u)
			s.Failed = true
			return s
		},
	} {
		crm.Set(func(b *clustertest.Behavior) { b.Status = s })
		list, err := e.Runtimes(t.Context())
		if err != nil || list[0].Status.Condition+" "+list[0].Status.Phase != want {
			t.Errorf("%+v, %v, want %s", list[0].Status, err, want)
		}
	}
}

func TestCopies(t *testing.T) {
	got := runtimeStatus(&control.ClassRuntimeStatus{
		Copies: []*control.CopyStatus{{Name: "a", State: "Ready", Leads: true}}, CopiesProblem: "1 of 3 copies",
	})
	if len(got.Copies) != 1 || got.Copies[0] != (pm.CopyStatus{Name: "a", State: "Ready", Leads: true}) || got.CopiesProblem != "1 of 3 copies" {
		t.Errorf("%+v", got)
	}
}

// TestDeployToOaaSRS checks that a deployment succeeds as soon as a Class Runtime Manager of
// OaaS-RS has accepted it, because that one has no generations.
func TestDeployToOaaSRS(t *testing.T) {
	crm := clustertest.Start(t)
	crm.Set(func(b *clustertest.Behavior) { b.NoGenerations, b.Status = true, clustertest.Waiting })
	if err := open(t, crm).Deploy(t.Context(), []pm.Unit{unit(t, "cart-1")}, silent); err != nil {
		t.Error(err)
	}
}

// TestDeployIsCancelled checks that Deploy returns immediately when its caller cancels.
func TestDeployIsCancelled(t *testing.T) {
	crm := clustertest.Start(t)
	crm.Set(func(b *clustertest.Behavior) { b.Status = clustertest.Waiting })
	ctx, cancel := context.WithCancel(t.Context())
	err := open(t, crm).Deploy(ctx, []pm.Unit{unit(t, "cart-1")}, func(s pm.Step) {
		if s.Name == "wait" {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// TestOutage checks that calls which do not reach the server are retried, that an outage opens the
// circuit, and that the environment recovers with the server.
func TestOutage(t *testing.T) {
	crm := clustertest.Start(t)
	e := open(t, crm, func(c *Config) { c.Retries, c.BreakFor = 3, 3*time.Second })
	crm.Set(func(b *clustertest.Behavior) { b.Flaky = 3 })
	if err := e.Deploy(t.Context(), []pm.Unit{unit(t, "cart-1")}, silent); err != nil {
		t.Errorf("flapping: %v", err)
	}
	crm.Down()
	var err error
	for range breakAfter + 1 {
		_, err = e.Runtimes(t.Context())
		if fault.CodeOf(err) != fault.Unavailable {
			t.Fatalf("down: %v", err)
		}
	}
	if !strings.Contains(err.Error(), "times in a row; the next attempt is in at most") {
		t.Errorf("the circuit is not open: %v", err)
	}
	crm.Up()
	deadline := time.Now().Add(time.Minute)
	for _, err = e.Runtimes(t.Context()); err != nil && time.Now().Before(deadline); _, err = e.Runtimes(t.Context()) {
		time.Sleep(50 * time.Millisecond)
	}
	if err != nil {
		t.Errorf("back: %v", err)
	}
}

// TestSlow checks that a slow server gets no more than the timeout of a call.
func TestSlow(t *testing.T) {
	crm := clustertest.Start(t)
	crm.Set(func(b *clustertest.Behavior) { b.Gate = make(chan struct{}) })
	err := open(t, crm, func(c *Config) { c.Timeout = 100 * time.Millisecond }).Deploy(t.Context(), []pm.Unit{unit(t, "cart-1")}, silent)
	if fault.CodeOf(err) != fault.DeadlineExceeded || !strings.Contains(err.Error(), "does not respond") {
		t.Errorf("got %v", err)
	}
}

func TestHealthIsCached(t *testing.T) {
	crm := clustertest.Start(t)
	crm.Set(func(b *clustertest.Behavior) {
		b.Health = &control.CrmEnvHealth{EnvName: "oaas", Status: "Degraded", NodeCount: new(uint32(3)), ReadyNodes: new(uint32(2)), LastSeen: &control.Timestamp{Seconds: 1}}
	})
	e := open(t, crm, func(c *Config) { c.HealthTTL = time.Hour })
	for range 3 {
		h, err := e.Health(t.Context())
		if err != nil || h.Status != pm.Degraded || *h.NodeCount != 3 || *h.ReadyNodes != 2 || h.LastSeen != "1970-01-01T00:00:01Z" || h.Availability != nil {
			t.Errorf("health %+v, %v", h, err)
		}
	}
	if crm.Calls != 1 {
		t.Errorf("%d calls", crm.Calls)
	}
	none := open(t, crm)
	crm.Down()
	if _, err := none.Health(t.Context()); fault.CodeOf(err) != fault.Unavailable {
		t.Errorf("down: %v", err)
	}
}

// TestManyRuntimes checks that runtimes are read in pages.
func TestManyRuntimes(t *testing.T) {
	crm := clustertest.Start(t)
	e := open(t, crm)
	u := unit(t, "")
	want := map[string]bool{}
	for i := range pageSize*2 + 1 {
		u.ID = "u" + strings.Repeat("a", i)
		want[u.ID] = true
		if _, err := e.send(t.Context(), &u); err != nil {
			t.Fatal(err)
		}
	}
	list, err := e.Runtimes(t.Context())
	got := map[string]bool{}
	for _, r := range list {
		got[r.ID] = true
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("%d runtimes, %v", len(got), err)
	}
}

func TestTopology(t *testing.T) {
	got, err := open(t, clustertest.Start(t)).Topology(t.Context())
	if err != nil || len(got.Nodes) != 1 || got.Nodes[0].DeployedClasses == nil || len(got.Edges) != 1 || got.Timestamp.Seconds != 1 {
		t.Errorf("topology %+v, %v", got, err)
	}
}

// filesOf writes the certificate of an authority, a certificate that it has issued, and the key of
// that one.
func filesOf(t *testing.T, a *authority.Authority) TLS {
	t.Helper()
	dir := t.TempDir()
	files := TLS{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	cert, key := a.Issue(t)
	for path, text := range map[string][]byte{files.CA: a.PEM, files.Cert: cert, files.Key: key} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// TestParts connects to a Class Runtime Manager that only takes parts of the platform.
func TestParts(t *testing.T) {
	crm := clustertest.Start(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l = parts.New("key", true).ListenForParts(l, slog.New(slog.DiscardHandler))
	t.Cleanup(func() { _ = l.Close() })
	go func() { // forwards what it decrypts
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			to, err := net.Dial("tcp", crm.Address())
			if err != nil {
				_ = from.Close()
				continue
			}
			go func() { _, _ = io.Copy(from, to); _ = from.Close() }()
			go func() { _, _ = io.Copy(to, from); _ = to.Close() }()
		}
	}()
	for name, c := range map[string]struct {
		links *parts.Links
		says  string // "" if it works
	}{
		"the same key":       {parts.New("key", true), ""},
		"another key":        {parts.New("yek", true), "another OAAS_ACCESS_KEY"},
		"an earlier release": {nil, "does not respond"},
	} {
		t.Run(name, func(t *testing.T) {
			e := open(t, crm, func(cfg *Config) { cfg.URL, cfg.Links = "http://"+l.Addr().String(), c.links })
			_, err := e.Runtimes(t.Context())
			switch {
			case c.says == "" && err != nil:
				t.Error(err)
			case c.says != "" && (fault.CodeOf(err) != fault.Unavailable || !strings.Contains(err.Error(), c.says)):
				t.Errorf("got %v, want %q", err, c.says)
			}
		})
	}
}

func TestMutualTLS(t *testing.T) {
	ca, other := authority.New(t), authority.New(t)
	pair, err := tls.X509KeyPair(ca.Issue(t, "crm.test"))
	if err != nil {
		t.Fatal(err)
	}
	server := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool()}
	crm := clustertest.Start(t, grpc.Creds(credentials.NewTLS(server)))
	mine, theirs := filesOf(t, ca), filesOf(t, other)
	for name, c := range map[string]struct {
		tls  TLS
		says string // "" if it works
	}{
		"both sides are known":     {TLS{CA: mine.CA, Cert: mine.Cert, Key: mine.Key, ServerName: "crm.test"}, ""},
		"no certificate":           {TLS{CA: mine.CA, ServerName: "crm.test"}, "certificate"},
		"that of somebody else":    {TLS{CA: mine.CA, Cert: theirs.Cert, Key: theirs.Key, ServerName: "crm.test"}, "certificate"},
		"an unknown server":        {TLS{CA: theirs.CA, Cert: mine.Cert, Key: mine.Key, ServerName: "crm.test"}, "unknown authority"},
		"a server of another name": {TLS{CA: mine.CA, Cert: mine.Cert, Key: mine.Key, ServerName: "else.test"}, "not else.test"},
	} {
		t.Run(name, func(t *testing.T) {
			e := open(t, crm, func(cfg *Config) { cfg.URL, cfg.TLS = "https://"+crm.Address(), c.tls })
			_, err := e.Runtimes(t.Context())
			switch {
			case c.says == "" && err != nil:
				t.Error(err)
			case c.says != "" && (fault.CodeOf(err) != fault.Unavailable || !strings.Contains(err.Error(), c.says)):
				t.Errorf("got %v, want %q", err, c.says)
			}
		})
	}
	plain := open(t, crm)
	if _, err := plain.Runtimes(t.Context()); fault.CodeOf(err) != fault.Unavailable {
		t.Errorf("in plain text: %v", err)
	}
	if _, err := Open(Config{Name: "x", URL: "https://h", TLS: TLS{CA: mine.Key}}, nil); err == nil || !strings.Contains(err.Error(), "has no certificate") {
		t.Errorf("a file that is no authority: %v", err)
	}
}
