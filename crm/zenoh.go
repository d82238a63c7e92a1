package crm

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/hpcclab/oaas-go/api/bridge"
	"github.com/hpcclab/oaas-go/auth/parts"
)

// rulesName is the name of the router that runs the rules of ZenohSources and ZenohSinks, and of
// its Service and ConfigMap.
const rulesName = "oaas-rules"

// SetupZenoh adds the controller of ZenohSources and ZenohSinks to a manager. It turns all of them
// into the rules of one router with this image. A cluster without their definitions, which an
// upgrade with Helm does not add, has no such controller. links encrypts the requests to the router.
func SetupZenoh(mgr ctrl.Manager, s Settings, image string, links *parts.Links) error {
	s = s.WithDefaults()
	at := "http://" + rulesName + "." + s.Namespace + ".svc/rules"
	client := &http.Client{Transport: links.Transport(at)}
	return setupZenoh(mgr, s, image, func(ctx context.Context) (*rulesReport, error) {
		return fetchRules(ctx, client, at)
	})
}

func setupZenoh(mgr ctrl.Manager, s Settings, image string, report func(context.Context) (*rulesReport, error)) error {
	for _, kind := range []string{"ZenohSource", "ZenohSink"} {
		_, err := mgr.GetRESTMapper().RESTMapping(schema.GroupKind{Group: bridge.GroupVersion.Group, Kind: kind}, bridge.GroupVersion.Version)
		if meta.IsNoMatchError(err) {
			mgr.GetLogger().Info("no rules between Zenoh and Knative: the cluster lacks a definition", "kind", kind)
			return nil
		}
		if err != nil {
			return err
		}
	}
	r := &zenohReconciler{cache: mgr.GetCache(), client: mgr.GetClient(), server: mgr.GetAPIReader(), settings: s.WithDefaults(), image: image, report: report}
	// All changes lead to the same request, as there is one list of rules.
	all := handler.EnqueueRequestsFromMapFunc(func(context.Context, client.Object) []reconcile.Request {
		return []reconcile.Request{{NamespacedName: types.NamespacedName{Namespace: r.settings.Namespace, Name: rulesName}}}
	})
	return ctrl.NewControllerManagedBy(mgr).Named("zenoh").Watches(&bridge.ZenohSource{}, all).Watches(&bridge.ZenohSink{}, all).Complete(r)
}

// rulesReport is the part of a router's report on its rules that is needed here.
type rulesReport struct {
	Rules []struct {
		Name  string `json:"name"`
		State string `json:"state"`
	} `json:"rules"`
	Problems map[string]string `json:"problems"`
}

// reportTimeout limits how long the router may take to answer.
const reportTimeout = 5 * time.Second

func fetchRules(ctx context.Context, client *http.Client, from string) (*rulesReport, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, from, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close() //nolint:errcheck // it was read
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s", from, response.Status)
	}
	var report rulesReport
	return &report, json.NewDecoder(io.LimitReader(response.Body, 16<<20)).Decode(&report)
}

type zenohReconciler struct {
	cache, server client.Reader
	client        client.Client
	settings      Settings
	image         string
	report        func(context.Context) (*rulesReport, error)
}

// The intervals at which resources are checked again: until all are ready, and afterwards, as the
// addresses of sinks can change.
const (
	zenohSoon  = 5 * time.Second
	zenohLater = time.Minute
)

// Reconcile makes the rules of all sources and sinks those of the router, and reports which run.
func (r *zenohReconciler) Reconcile(ctx context.Context, _ ctrl.Request) (ctrl.Result, error) {
	var sources bridge.ZenohSourceList
	var sinks bridge.ZenohSinkList
	in := client.InNamespace(r.settings.Namespace)
	if err := errors.Join(r.cache.List(ctx, &sources, in), r.cache.List(ctx, &sinks, in)); err != nil {
		return ctrl.Result{}, err
	}
	reported := sources.DeepCopy() // planning changes the addresses in their status
	plan := &rulesPlan{files: map[string]string{}}
	unresolved := make([]error, len(sources.Items))
	for i := range sources.Items {
		unresolved[i] = r.planSource(ctx, plan, &sources.Items[i])
	}
	for i := range sinks.Items {
		plan.sink(&sinks.Items[i])
	}
	if len(plan.owners) == 0 {
		return ctrl.Result{}, nil // Kubernetes deletes the router with its last owner
	}
	if err := r.apply(ctx, plan); err != nil {
		return ctrl.Result{}, err
	}
	changed, err := r.notify(ctx, plan)
	if err != nil {
		return ctrl.Result{}, err
	}
	report, away := r.report(ctx)
	ready := !changed // the router may not have read the change yet
	var errs []error
	for i := range sources.Items {
		s := &sources.Items[i]
		provided := metav1.Condition{Type: bridge.SinkProvided, Status: metav1.ConditionTrue, Reason: "Resolved"}
		if unresolved[i] != nil {
			provided.Status, provided.Reason, provided.Message = metav1.ConditionFalse, "NoAddress", unresolved[i].Error()
		}
		ready = setReady(&s.Status.Status, s.Generation, sourceRule(s.Name), report, away, provided) && ready
		if !equality.Semantic.DeepEqual(reported.Items[i].Status, s.Status) {
			errs = append(errs, ignoreConflict(client.IgnoreNotFound(r.client.Status().Update(ctx, s))))
		}
	}
	for i := range sinks.Items {
		s := &sinks.Items[i]
		before := s.DeepCopy()
		s.Status.Address = r.address(sinkRule(s.Name))
		ready = setReady(&s.Status.Status, s.Generation, sinkRule(s.Name), report, away) && ready
		if !equality.Semantic.DeepEqual(before.Status, s.Status) {
			errs = append(errs, ignoreConflict(client.IgnoreNotFound(r.client.Status().Update(ctx, s))))
		}
	}
	if !ready {
		return ctrl.Result{RequeueAfter: zenohSoon}, errors.Join(errs...)
	}
	return ctrl.Result{RequeueAfter: zenohLater}, errors.Join(errs...)
}

// setReady sets the conditions of a resource, and reports whether it is ready. It is if its rule
// runs and the other conditions are true.
func setReady(s *bridge.Status, generation int64, rule string, report *rulesReport, away error, others ...metav1.Condition) bool {
	c := metav1.Condition{Type: bridge.Ready, Status: metav1.ConditionUnknown, Reason: "Starting", Message: "the router has not read the rule yet"}
	if away != nil {
		c.Message = "the router " + rulesName + " does not answer yet"
	} else {
		for _, one := range report.Rules {
			if one.Name == rule && one.State != "removed" {
				c.Status, c.Reason, c.Message = metav1.ConditionTrue, "Running", ""
			}
		}
		for file, problem := range report.Problems {
			if path.Base(file) == rule+".yaml" {
				c.Status, c.Reason, c.Message = metav1.ConditionFalse, "InvalidRule", problem
			}
		}
	}
	for _, other := range others {
		other.ObservedGeneration = generation
		meta.SetStatusCondition(&s.Conditions, other)
		if other.Status != metav1.ConditionTrue {
			c.Status, c.Reason, c.Message = other.Status, other.Reason, other.Message
		}
	}
	c.ObservedGeneration, s.ObservedGeneration = generation, generation
	meta.SetStatusCondition(&s.Conditions, c)
	return c.Status == metav1.ConditionTrue
}

func sourceRule(name string) string { return "source-" + name }
func sinkRule(name string) string   { return "sink-" + name }

// planSource adds the rule of a source, and returns an error if a sink has no address. One that had
// an address keeps it, so that events wait for the sink, and are not dropped when they are given
// up.
func (r *zenohReconciler) planSource(ctx context.Context, plan *rulesPlan, s *bridge.ZenohSource) error {
	plan.own(s, "ZenohSource")
	status := &s.Status
	sink, err := r.resolve(ctx, &s.Spec.Sink)
	if err != nil {
		sink = bridge.Address{URL: status.SinkURI, CACerts: status.SinkCACerts}
	}
	var dead bridge.Address
	if d := s.Spec.Delivery; d != nil && d.DeadLetterSink != nil {
		var away error
		if dead, away = r.resolve(ctx, d.DeadLetterSink); away != nil {
			dead = bridge.Address{URL: status.DeadLetterSinkURI, CACerts: status.DeadLetterSinkCACerts}
			err = errors.Join(err, fmt.Errorf("deadLetterSink: %w", away))
		}
	}
	if err != nil && status.SinkURI == "" {
		return err // it has not run yet, and waits for all addresses
	}
	status.SinkURI, status.SinkCACerts = sink.URL, sink.CACerts
	status.DeadLetterSinkURI, status.DeadLetterSinkCACerts = dead.URL, dead.CACerts
	plan.source(s, sink, dead)
	return err
}

// resolve returns the address of a destination. It checks the certificates, as wrong ones would
// keep the router of all rules from starting.
func (r *zenohReconciler) resolve(ctx context.Context, d *bridge.Destination) (bridge.Address, error) {
	at, err := r.addressOf(ctx, d)
	if at.CACerts != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(at.CACerts)) {
		return bridge.Address{}, fmt.Errorf("CACerts %.40q: want certificates in PEM format, which begin with -----BEGIN CERTIFICATE-----", at.CACerts)
	}
	return at, err
}

func (r *zenohReconciler) addressOf(ctx context.Context, d *bridge.Destination) (none bridge.Address, err error) {
	if d.Ref == nil {
		return bridge.Address{URL: d.URI, CACerts: d.CACerts}, nil
	}
	ref := *d.Ref
	if ref.Namespace == "" {
		ref.Namespace = r.settings.Namespace
	}
	base, authorities := "http://"+ref.Name+"."+ref.Namespace+".svc.cluster.local", ""
	if ref.APIVersion != "v1" || ref.Kind != "Service" {
		o := &unstructured.Unstructured{}
		o.SetAPIVersion(ref.APIVersion)
		o.SetKind(ref.Kind)
		if err := r.server.Get(ctx, client.ObjectKey{Namespace: ref.Namespace, Name: ref.Name}, o); err != nil {
			return none, fmt.Errorf("find the address of %s %s: %w", ref.Kind, ref.Name, err)
		}
		if base, _, _ = unstructured.NestedString(o.Object, "status", "address", "url"); base == "" {
			return none, fmt.Errorf("%s %s has no address yet (status.address.url)", ref.Kind, ref.Name)
		}
		authorities, _, _ = unstructured.NestedString(o.Object, "status", "address", "CACerts")
	}
	at, err := url.Parse(base)
	if err != nil {
		return none, fmt.Errorf("the address of %s %s: %w", ref.Kind, ref.Name, err)
	}
	joined, err := at.Parse(d.URI)
	if err != nil {
		return none, fmt.Errorf("uri %q: %w", d.URI, err)
	}
	return bridge.Address{URL: joined.String(), CACerts: cmp.Or(d.CACerts, authorities)}, nil
}

// address returns where the router takes events for a rule.
func (r *zenohReconciler) address(rule string) *bridge.Address {
	host, path := rulesName+"."+r.settings.Namespace+".svc.cluster.local", "/rules/"+rule
	if authority := r.settings.PlatformAuthority; authority != "" {
		return &bridge.Address{URL: "https://" + host + ":80" + path, CACerts: authority}
	}
	return &bridge.Address{URL: "http://" + host + path}
}

// apply applies the objects of the router.
func (r *zenohReconciler) apply(ctx context.Context, plan *rulesPlan) error {
	// The API server accepts no changes of the volumes, which differ if the settings have changed.
	before := &appsv1.StatefulSet{}
	err := r.server.Get(ctx, client.ObjectKey{Namespace: r.settings.Namespace, Name: rulesName}, before)
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	for _, o := range plan.objects(&r.settings, r.image, before.Spec.VolumeClaimTemplates) {
		//lint:ignore SA1019 as in applyObject
		if err := r.client.Patch(ctx, o, client.Apply, client.FieldOwner("oaas-zenoh"), client.ForceOwnership); err != nil {
			return fmt.Errorf("apply %s %s: %w", strings.ToLower(o.GetObjectKind().GroupVersionKind().Kind), o.GetName(), err)
		}
	}
	return nil
}

// rulesHashKey is the annotation of the router's pod with the hash of its rules. As packageHashKey,
// it makes the kubelet update the pod's files immediately instead of within a minute.
const rulesHashKey = "oaas.io/rules-sha256"

// notify makes the kubelet bring changed rules to the router, and reports whether there were any.
func (r *zenohReconciler) notify(ctx context.Context, plan *rulesPlan) (changed bool, err error) {
	pod, sum := &corev1.Pod{}, hashOf(fmt.Sprint(plan.files))
	err = r.server.Get(ctx, client.ObjectKey{Namespace: r.settings.Namespace, Name: rulesName + "-0"}, pod)
	if err == nil && pod.Annotations[rulesHashKey] != sum {
		changed, err = true, annotatePod(ctx, r.client, pod, rulesHashKey, sum)
	}
	if client.IgnoreNotFound(err) != nil {
		return false, fmt.Errorf("notify pod %s-0 of changed rules: %w", rulesName, err)
	}
	return changed, nil
}
