// Package manifests has the Kubernetes objects of the platform: a kustomize base with overlays,
// which `make generate` renders into the folder rendered, and the options of an installation.
//
// Guarantee: Render returns what `kubectl apply -k manifests/overlays/NAME` applies, with the
// options on top, always in the same order, in which it can be applied. The Helm chart in helm/oaas
// is made of it too.
package manifests

import (
	"cmp"
	"embed"
	"maps"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/internal/kube"
)

// The labels of all objects of the platform.
const (
	ManagedByLabel = "app.kubernetes.io/managed-by"
	ManagedBy      = "oaas-install"
	PartOfLabel    = "app.kubernetes.io/part-of"
	PartOf         = "oaas"
	NameLabel      = "app.kubernetes.io/name"
)

// ChainSecret is the name of the Secret with the key with which data grids sign their calls, and
// ChainSecretKey the key of that entry. The Secret is created once, in the cluster.
const (
	ChainSecret    = "oaas-chain"
	ChainSecretKey = "secret"
)

// TokenSecret is the name of the Secret with the token that authorizes changes at the Package
// Manager ([Options.ProtectPM]), and TokenSecretKey the key of that entry. The Secret is created
// once.
const (
	TokenSecret    = "oaas-pm-token"
	TokenSecretKey = "token"
)

// AccessSecret is the name of the Secret of a protected platform ([Options.Protected]). The entry
// AccessKey has the key by which its parts recognize each other, and FirstToken the token of the
// first operator. TLSOnly is "true" if the parts refuse to speak plain text with each other; an
// installation in which parts of an earlier release may run has no such entry. ManagerKey has the
// key that only the Package Manager gets, and ManagerCertificate that by which Class Runtime
// Managers recognize it, as soon as it has the key. The Secret is created once.
const (
	AccessSecret = "oaas-access"
	AccessKey    = "key"
	FirstToken   = "token"
	TLSOnly      = "tls_only"

	ManagerKey         = "manager_key"
	ManagerCertificate = "manager_certificate"

	// FirstTokenPrefix is the beginning of that token, as of all tokens of the platform.
	FirstTokenPrefix = "oaas_first_"
)

// EtcdSecret is the name of the Secret with the certificates of the etcd that the overlay ha installs
// ([Options.EtcdTLS]), and of its clients. Its entries are those of [parts.Issue] for EtcdNames. The
// Secret is created once.
const EtcdSecret = "oaas-etcd"

// EtcdNames are the names by which clients and members call the members of etcd.
func EtcdNames() []string { return []string{"oaas-etcd", "*.oaas-etcd-peers", "localhost"} }

// TLSLabel is the label of the StatefulSet of etcd, and of its volumes, if the members speak TLS with
// each other. What is on the volumes says so too, and cannot be changed at once for all of them.
const TLSLabel = "oaas.io/tls"

// rendered contains the output of kustomize for each overlay, and for the components that options
// add.
//
//go:embed rendered
var rendered embed.FS

// Overlays returns the names of the overlays.
func Overlays() []string { return []string{"edge", "ha", "small"} }

// Render returns the objects of the platform with these options, in the order in which they are to
// be applied.
func Render(o Options) ([]kube.Object, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	files := []string{"crds", o.Overlay}
	switch {
	case o.RouteParent != "":
		files = append(files, "httproute")
	case o.IngressHost != "":
		files = append(files, "ingress")
	}
	if o.Monitoring {
		files = append(files, "monitoring")
	}
	all := platform{}
	for _, file := range files {
		objects, err := read(file)
		if err != nil {
			return nil, err
		}
		for _, object := range objects {
			all[object.Kind()+"/"+object.Name()] = object
		}
	}
	o.apply(all)
	return slices.SortedFunc(maps.Values(all), Compare), nil
}

// Definitions returns the CRDs of this version.
func Definitions() ([]kube.Object, error) { return read("crds") }

// read returns the objects of a file of rendered.
func read(file string) ([]kube.Object, error) {
	text, err := rendered.ReadFile("rendered/" + file + ".yaml")
	if err != nil {
		return nil, err
	}
	return kube.Parse(text)
}

// order lists kinds in the order in which they are applied, so that dependencies come first.
var order = []string{
	"Namespace", "CustomResourceDefinition", "ServiceAccount", "Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding", "NetworkPolicy",
	"Secret", "ConfigMap", "PersistentVolumeClaim", "Service", "StatefulSet", "Deployment",
}

// Compare puts objects into the order in which they are to be applied: that of their kinds, and
// then of their names.
func Compare(a, b kube.Object) int {
	return cmp.Or(rank(a)-rank(b), strings.Compare(a.Kind(), b.Kind()), strings.Compare(a.Name(), b.Name()))
}

func rank(o kube.Object) int {
	if i := slices.Index(order, o.Kind()); i >= 0 {
		return i
	}
	return len(order)
}
