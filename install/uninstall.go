package install

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/manifests"
)

var (
	claimKind     = kube.GroupVersionKind{Version: "v1", Kind: "PersistentVolumeClaim"}
	namespaceKind = kube.GroupVersionKind{Version: "v1", Kind: "Namespace"}
	crdKind       = kube.GroupVersionKind{Group: "apiextensions.k8s.io", Version: "v1", Kind: "CustomResourceDefinition"}
)

// ErrInUse is the error if classes run in an installation that is to be removed.
var ErrInUse = errors.New("classes run there")

// Removal determines how much [Installer.Uninstall] removes.
type Removal struct {
	// Classes removes running classes before the platform.
	Classes bool
	// Purge also removes what is kept otherwise: volumes with their data, and the namespace if the
	// installation has created it.
	Purge bool
	// CRDs also removes the resource definitions. That fails while another namespace has such
	// resources.
	CRDs bool
}

// Uninstall removes the installation in a namespace. While classes run there, it fails with
// ErrInUse, unless the classes are to be removed too. It waits until everything is deleted. If ctx
// is done before that, the error is a NotReady, and another call continues.
func (i *Installer) Uninstall(ctx context.Context, namespace string, how Removal) error {
	inventory, err := i.Load(ctx, namespace)
	if err != nil {
		return err
	}
	whole := kube.Ref{GroupVersionKind: namespaceKind, Name: namespace}
	if inventory == nil {
		ends, err := i.ending(ctx, whole)
		if err != nil {
			return err
		}
		if ends && how.Purge {
			return i.gone(ctx, []kube.Ref{whole})
		}
		return fmt.Errorf("namespace %s: %w", namespace, ErrNotInstalled)
	}
	if err := i.elsewhere(ctx, namespace, how); err != nil {
		return err
	}
	if err := i.endClasses(ctx, namespace, how); err != nil {
		return err
	}
	inventory.Complete, inventory.Was = false, nil
	if err := i.save(ctx, inventory); err != nil {
		return err
	}
	removed, err := i.removeAll(ctx, inventory.Objects, how)
	if err != nil {
		return err
	}
	if err := i.gone(ctx, removed); err != nil {
		return err
	}
	if err := i.endRules(ctx, namespace); err != nil {
		return err
	}
	if how.Purge {
		if err := i.purge(ctx, namespace); err != nil {
			return err
		}
	}
	if how.Purge && slices.ContainsFunc(inventory.Objects, func(r kube.Ref) bool { return r.Kind == "Namespace" }) {
		if err := i.remove(ctx, whole); err != nil {
			return err
		}
		if err := i.gone(ctx, []kube.Ref{whole}); err != nil {
			return err
		}
	}
	// The inventory is deleted last, so that a repeated call knows what is left.
	return i.Kube.Delete(ctx, inventoryRef(namespace))
}

// ending reports whether a namespace is being deleted. In that case its inventory may already be
// deleted.
func (i *Installer) ending(ctx context.Context, namespace kube.Ref) (bool, error) {
	live, err := i.Kube.Find(ctx, namespace)
	return live != nil && live.Ends(), err
}

// elsewhere returns an error if the resource definitions are to be removed but other namespaces use
// them.
func (i *Installer) elsewhere(ctx context.Context, namespace string, how Removal) error {
	if !how.CRDs {
		return nil
	}
	for _, kind := range []string{kube.RuntimeKind.Kind, "ZenohSource", "ZenohSink"} {
		all, err := i.resources(ctx, kind, "")
		if err != nil {
			return err
		}
		for _, one := range all {
			if one.Namespace() != namespace {
				return fmt.Errorf("the CRDs are kept, because namespace %s also has a %s: %w", one.Namespace(), kind, ErrInUse)
			}
		}
	}
	return nil
}

// runtimes returns the class runtimes in a namespace.
func (i *Installer) runtimes(ctx context.Context, namespace string) ([]kube.Object, error) {
	return i.resources(ctx, kube.RuntimeKind.Kind, namespace)
}

// resources returns the resources of a kind of the platform in a namespace.
func (i *Installer) resources(ctx context.Context, kind, namespace string) ([]kube.Object, error) {
	all, err := i.Kube.List(ctx, kube.GroupVersionKind{Group: kube.RuntimeKind.Group, Version: kube.RuntimeKind.Version, Kind: kind}, namespace, "")
	if kube.Missing(err) {
		return nil, nil
	}
	return all, err
}

// endClasses deletes the classes and their children. Their volumes are deleted by purge.
func (i *Installer) endClasses(ctx context.Context, namespace string, how Removal) error {
	all, err := i.runtimes(ctx, namespace)
	if err != nil || len(all) == 0 {
		return err
	}
	if !how.Classes {
		return fmt.Errorf("namespace %s: %w: %s", namespace, ErrInUse, names(all))
	}
	if err := i.endManager(ctx, namespace); err != nil {
		return err
	}
	for _, o := range all {
		r := kube.RefOf(o)
		if err := i.Kube.DeleteForeground(ctx, r); err != nil {
			return err
		}
		i.tell("deleted", r.String(), "")
	}
	return i.poll(ctx, func() (string, error) {
		left, err := i.runtimes(ctx, namespace)
		if err != nil || len(left) == 0 {
			return "", err
		}
		return fmt.Sprintf("class runtimes that still exist: %s", names(left)), nil
	})
}

// endManager deletes the Class Runtime Manager and waits until its pods have ended. Otherwise
// Package Managers, which may run anywhere, would make it create the classes again, as they are
// still deployed in their records. Kubernetes deletes the classes without the manager.
func (i *Installer) endManager(ctx context.Context, namespace string) error {
	manager := kube.Ref{GroupVersionKind: kube.GroupVersionKind{Group: "apps", Version: "v1", Kind: "Deployment"}, Namespace: namespace, Name: "oaas-crm"}
	if err := i.remove(ctx, manager); err != nil {
		return err
	}
	return i.poll(ctx, func() (string, error) {
		pods, err := i.Kube.List(ctx, podKind, namespace, manifests.NameLabel+"="+manager.Name)
		if err != nil || len(pods) == 0 {
			return "", err
		}
		return "pods that still exist: " + names(pods), nil
	})
}

// endRules deletes the router that the Class Runtime Manager has made for ZenohSources and ZenohSinks.
// These stay, and the next installation makes it again.
func (i *Installer) endRules(ctx context.Context, namespace string) error {
	for _, kind := range []kube.GroupVersionKind{
		{Group: "apps", Version: "v1", Kind: "StatefulSet"}, {Version: "v1", Kind: "Service"}, {Version: "v1", Kind: "ConfigMap"},
	} {
		r := kube.Ref{GroupVersionKind: kind, Namespace: namespace, Name: "oaas-rules"}
		live, err := i.Kube.Find(ctx, r)
		if err != nil {
			return err
		}
		if live == nil || live.Label(manifests.PartOfLabel) != manifests.PartOf {
			continue
		}
		if err := i.Kube.Delete(ctx, r); err != nil {
			return err
		}
		i.tell("deleted", r.String(), "")
	}
	return nil
}

// names returns the names of the first objects, and the number of the others.
func names(all []kube.Object) string {
	const most = 5
	var list []string
	for _, o := range all[:min(len(all), most)] {
		list = append(list, o.Name())
	}
	if len(all) > most {
		list = append(list, fmt.Sprintf("and %d more", len(all)-most))
	}
	return strings.Join(list, ", ")
}

// removeAll deletes the objects of an installation in reverse order, and returns the deleted ones.
func (i *Installer) removeAll(ctx context.Context, objects []kube.Ref, how Removal) ([]kube.Ref, error) {
	var removed []kube.Ref
	for _, r := range slices.Backward(objects) {
		switch {
		case r.Kind == "Namespace":
			continue
		case r.Kind == "PersistentVolumeClaim" && !how.Purge:
			i.tell("kept", r.String(), "it contains data; --purge deletes it")
			continue
		case r.Kind == crdKind.Kind && !how.CRDs:
			i.tell("kept", r.String(), "other installations may use it; --crds deletes it")
			continue
		}
		if err := i.remove(ctx, r); err != nil {
			return removed, err
		}
		removed = append(removed, r)
	}
	return removed, nil
}

// purge deletes the volumes of the platform, including those that its StatefulSets have created,
// and those of classes, including deleted ones.
func (i *Installer) purge(ctx context.Context, namespace string) error {
	claims, err := i.Kube.List(ctx, claimKind, namespace, manifests.PartOfLabel+"="+manifests.PartOf)
	if err != nil {
		return err
	}
	ofClasses, err := i.Kube.List(ctx, claimKind, namespace, kube.OwnerLabel)
	if err != nil {
		return err
	}
	claims = append(claims, ofClasses...)
	var removed []kube.Ref
	for _, o := range claims {
		r := kube.RefOf(o)
		if err := i.Kube.Delete(ctx, r); err != nil {
			return err
		}
		i.tell("deleted", r.String(), "")
		removed = append(removed, r)
	}
	return i.gone(ctx, removed)
}

// gone waits until objects are deleted. It ignores objects that others have taken over.
func (i *Installer) gone(ctx context.Context, objects []kube.Ref) error {
	return i.poll(ctx, func() (string, error) {
		for _, r := range objects {
			o, err := i.Kube.Find(ctx, r)
			if err != nil {
				return "", err
			}
			if o == nil || !o.Ends() {
				continue
			}
			why := r.String() + " still exists"
			if f := kube.At[[]any](o, "metadata", "finalizers"); len(f) > 0 {
				why += "; it waits for " + strings.Trim(fmt.Sprint(f), "[]")
			}
			if c := o.Condition("NamespaceContentRemaining"); c.Status == "True" {
				why += "; " + c.Message
			}
			return why, nil
		}
		return "", nil
	})
}
