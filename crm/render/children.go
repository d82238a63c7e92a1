package render

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/hpcclab/oaas-go/api/opackage"
)

// Router is a Zenoh router.
type Router struct {
	Service string
	Port    int32
}

// Observed is the state of the cluster that rendering depends on.
type Observed struct {
	Routers []Router
	// MinReplicas is the minimum number of replicas that enforcement requires, by function.
	MinReplicas map[string]int32
	// Revisions holds the revisions that serve each Knative function, with their shares of the
	// traffic, by the function's key.
	Revisions map[string][]Revision
	// StableRevisions is the stable revision of each function. It receives the rest of the traffic
	// while a rollout is held at a percentage.
	StableRevisions map[string]string
	// Volume is the volume claim of the data grid's StatefulSet if that exists. It has to be kept,
	// as Kubernetes does not allow it to change.
	Volume *corev1.PersistentVolumeClaimSpec
	// Pods is the number of the data grid's pods, and Members that of the pods which belong to its
	// group, or have to leave it. 0 stands for 1.
	Pods, Members int32
	// List is the data of the ConfigMap with the list of members if it exists, and Revision the
	// number of the list if that changes: later ones have greater numbers.
	List     map[string]string
	Revision int64
	// Triggers holds the Broker of each existing Trigger of the class, by the Trigger's name.
	Triggers map[string]string
	// Signs is true if all processes of the data grid sign their calls, so that functions can have
	// the key to check them.
	Signs bool
	// Encrypted names the Deployments' functions that the data grid can call over TLS, by their keys.
	Encrypted map[string]bool
}

// Revision is a revision that receives traffic.
type Revision struct {
	Name    string
	Percent int64
	// Encrypted is true if the data grid can call it over TLS.
	Encrypted bool
}

// traffic returns the traffic targets that hold a new revision at its percentage. Without a
// percentage it returns nil, so that a user can divide the traffic.
func (u *Unit) traffic(f *Function, o *Observed) []servingv1.TrafficTarget {
	steady := o.StableRevisions[f.Key]
	if steady == "" || u.percent <= 0 || u.percent >= 100 {
		return nil
	}
	yes, no := true, false
	part := int64(u.percent)
	return []servingv1.TrafficTarget{
		{RevisionName: steady, LatestRevision: &no, Percent: new(100 - part)}, {LatestRevision: &yes, Percent: &part},
	}
}

// Workloads returns the objects that run the unit's functions.
func (u *Unit) Workloads(o *Observed) []*unstructured.Unstructured {
	var all []*unstructured.Unstructured
	for i := range u.Functions {
		all = append(all, u.functionObjects(&u.Functions[i], o)...)
	}
	if !u.settings.NoNetworkPolicies && len(all) > 0 {
		all = append(all, u.functionPolicy())
	}
	return all
}

// Grid returns the objects of the data grid, except for the package that it serves.
func (u *Unit) Grid(o *Observed) []*unstructured.Unstructured {
	if u.ODGM == nil {
		return nil
	}
	// The binding comes first, so that the StatefulSet is created with the address of the Broker
	// and its pod does not have to restart.
	all := append(u.eventObjects(o), u.headlessService(), u.memberList(o), u.statefulSet(o), u.disruptionBudget(u.ODGM.Name, u.classLabels(), u.classLabels()))
	if !u.settings.NoNetworkPolicies {
		all = append(all, u.gridPolicy())
	}
	return all
}

// Package returns the ConfigMap with the package that the data grid serves, or nil if there is
// none.
func (u *Unit) Package(o *Observed) *unstructured.Unstructured {
	if u.ODGM == nil || u.pkg == nil {
		return nil
	}
	doc := *u.pkg
	doc.Functions = slices.Clone(doc.Functions)
	for i := range doc.Functions {
		u.useRunningFunction(&doc.Functions[i], o)
	}
	text, err := json.MarshalIndent(doc, "", " ")
	if err != nil {
		panic("a package cannot be encoded: " + err.Error())
	}
	return u.packageObject(string(text) + "\n")
}

// PlainPackage returns the object with an earlier package in which functions that can no longer be
// called over TLS get their addresses for plain text. It returns nil if nothing changes.
func (u *Unit) PlainPackage(earlier string, o *Observed) *unstructured.Unstructured {
	text := earlier
	for i := range u.Functions {
		if f := &u.Functions[i]; f.Name != "" && !o.Encrypted[f.Key] {
			text = strings.ReplaceAll(text, strconv.Quote(encrypted(f.URL)), strconv.Quote(f.URL))
		}
	}
	if text == earlier {
		return nil
	}
	return u.packageObject(text)
}

func (u *Unit) packageObject(text string) *unstructured.Unstructured {
	m := corev1.ConfigMap{ObjectMeta: u.meta(u.ODGM.Name, u.classLabels()), Data: map[string]string{packageFile: text}}
	return toUnstructured(corev1.SchemeGroupVersion.WithKind("ConfigMap"), &m)
}

// PackageText returns the package in the data of a ConfigMap that Package has created.
func PackageText(data map[string]string) string { return data[packageFile] }

func encrypted(url string) string { return "https" + strings.TrimPrefix(url, "http") }

// useRunningFunction changes a function of the package into one that already runs at a URL.
func (u *Unit) useRunningFunction(f *opackage.Function, o *Observed) {
	run := u.functionOf(f.Key)
	if run == nil || run.Name == "" {
		return
	}
	f.Contract = f.EffectiveContract()
	f.URL, f.Runtime, f.Source, f.Build, f.Command, f.Scaling = run.URL, "", "", nil, nil, nil
	f.Config, f.Secrets = nil, nil // the variables belong to the container, and may be secrets
	if o.Encrypted[f.Key] {
		f.URL = encrypted(run.URL)
	}
	for _, r := range o.Revisions[f.Key] {
		scheme := "http"
		if r.Encrypted {
			scheme = "https"
		}
		f.Revisions = append(f.Revisions, opackage.Revision{
			Name: r.Name, Namespace: u.settings.Namespace, Percent: uint32(r.Percent),
			URL: scheme + "://" + r.Name + "." + u.settings.Namespace + ".svc.cluster.local",
		})
	}
}
