package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/opackage"
	"github.com/hpcclab/oaas-go/backup"
	"github.com/hpcclab/oaas-go/cli/client"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/odgm/engine/backend"
)

// restoredTag marks the packages that restores have made for classes under another name. Later
// restores add classes to those, and to no others.
const restoredTag = "made-by-restore"

// earlierPackage is a package as it was before a restore.
type earlierPackage struct {
	name        string
	document    json.RawMessage  // nil if it was not registered
	registered  opackage.Package // the decoded document
	deployments []opackage.Deployment
}

func (p *earlierPackage) isRestored() bool {
	return slices.Contains(p.registered.Metadata.Tags, restoredTag)
}

func (p *earlierPackage) deploys(class string) bool {
	return slices.ContainsFunc(p.deployments, func(d opackage.Deployment) bool { return d.ClassKey == class })
}

// readPackage returns the present state of a package.
func (r *restoring) readPackage(ctx context.Context, name string) (p earlierPackage, err error) {
	p.name = name
	if p.document, err = r.c.Manager(ctx, nil, "packages", name); client.IsNotFound(err) {
		return earlierPackage{name: name}, nil
	}
	if err != nil {
		return p, err
	}
	list, err := r.c.Manager(ctx, url.Values{"package_name": {name}}, "deployments")
	if err != nil {
		return p, err
	}
	return p, errors.Join(json.Unmarshal(p.document, &p.registered), json.Unmarshal(list, &p.deployments))
}

// deploy deploys the restored classes that are not deployed, if the platform is an oaas dev.
// Elsewhere, classes are deployed before they are restored.
func (r *restoring) deploy(ctx context.Context) error {
	if r.sel.Object != "" {
		return nil
	}
	if _, err := r.c.Projects(ctx); client.IsNotFound(err) {
		return nil
	} else if err != nil {
		return err
	}
	if r.sel.As != "" && r.sel.As != r.sel.Class {
		return r.deployObjects(ctx)
	}
	var missing []backup.Package
	before := map[string]earlierPackage{}
	for _, p := range r.list.Packages {
		if r.sel.Class != "" && !strings.HasPrefix(r.sel.Class, p.Name+".") {
			continue
		}
		was, err := r.readPackage(ctx, p.Name)
		if err != nil {
			return err
		}
		if len(was.deployments) == 0 || was.isRestored() && p.Dir == "" {
			missing, before[p.Name] = append(missing, p), was
		}
	}
	return r.deployPackages(ctx, missing, before)
}

// deployPackages deploys packages. As they can depend on each other, those that fail are repeated
// after the others.
func (r *restoring) deployPackages(ctx context.Context, packages []backup.Package, before map[string]earlierPackage) error {
	for len(packages) > 0 {
		var failed []backup.Package
		var first error
		for _, p := range packages {
			if err := r.deployPackage(ctx, p, before[p.Name]); err != nil {
				failed = append(failed, p)
				first = cmp.Or(first, fmt.Errorf("deploy package %s: %w", p.Name, err))
			}
		}
		if len(failed) == len(packages) {
			if _, has := errors.AsType[*hinted](first); has {
				return first
			}
			return &hinted{first, "deploy it yourself, and restore again"}
		}
		packages = failed
	}
	return nil
}

// changes records that a package is about to be changed, for undo.
func (r *restoring) changes(was earlierPackage) {
	r.forget(was.name)
	r.changed = append(r.changed, was)
}

func (r *restoring) forget(name string) {
	r.changed = slices.DeleteFunc(r.changed, func(p earlierPackage) bool { return p.name == name })
}

func (r *restoring) deployPackage(ctx context.Context, p backup.Package, was earlierPackage) error {
	if p.Dir != "" {
		r.changes(was)
		_, err := r.c.Deploy(ctx, p.Dir, func(control.Progress) {})
		return err
	}
	var document opackage.Package
	if err := json.Unmarshal(p.Document, &document); err != nil {
		return err
	}
	var missing []opackage.Deployment
	for _, text := range p.Deployments {
		var d opackage.Deployment
		if err := json.Unmarshal(text, &d); err != nil {
			return err
		}
		if !was.deploys(d.ClassKey) && (len(was.deployments) == 0 || r.restores(p.Name+"."+d.ClassKey)) {
			missing = append(missing, d)
		}
	}
	return r.deployClasses(ctx, document, missing, was)
}

// restores reports whether a class of the backup is restored.
func (r *restoring) restores(class string) bool {
	return (r.sel.Class == "" || r.sel.Class == class) && slices.Contains(r.list.Classes(), class)
}

// deployObjects deploys a class for objects alone, without methods, unless it is deployed.
func (r *restoring) deployObjects(ctx context.Context) error {
	pkg, key, ok := opackage.SplitClassName(r.sel.As)
	if !ok {
		return fmt.Errorf("--as %s: want the name of a class, such as yesterday.cart", r.sel.As)
	}
	at := slices.IndexFunc(r.list.Parts, func(p backup.Content) bool { return p.Class == r.sel.Class })
	if at < 0 {
		return nil // Send says so
	}
	was, err := r.readPackage(ctx, pkg)
	if err != nil || was.deploys(key) {
		return err
	}
	if len(was.deployments) > 0 && !was.isRestored() {
		return fmt.Errorf("--as %s: package %s is deployed, and has no such class; choose the name of a package that is not deployed", r.sel.As, pkg)
	}
	part := r.list.Parts[at]
	partitions := uint32(part.Partitions)
	document := opackage.Package{Name: pkg, Metadata: opackage.Metadata{Tags: []string{restoredTag}}, Classes: []opackage.Class{{
		Key: key, Options: map[string]string{opackage.OptionEngine: part.Engine}, StateSpec: &opackage.StateSpec{Persistent: part.Engine != backend.Memory},
	}}}
	deployment := opackage.Deployment{Key: pkg + "-" + key, PackageName: pkg, ClassKey: key, Odgm: &opackage.OdgmData{PartitionCount: &partitions}}
	return r.deployClasses(ctx, document, []opackage.Deployment{deployment}, was)
}

// deployClasses deploys classes of a document.
func (r *restoring) deployClasses(ctx context.Context, document opackage.Package, deployments []opackage.Deployment, was earlierPackage) error {
	if len(deployments) == 0 {
		return nil
	}
	if err := r.register(ctx, document, deployments, was); err != nil {
		return err
	}
	for _, d := range deployments {
		if _, err := r.c.ManagerPost(ctx, d, "deployments"); err != nil {
			return err
		}
	}
	return nil
}

// register makes sure that the package has the classes of deployments. A package that is registered
// stays as it is, unless a restore has made it.
func (r *restoring) register(ctx context.Context, document opackage.Package, deployments []opackage.Deployment, was earlierPackage) error {
	r.changes(was)
	if was.document == nil {
		_, err := r.c.ManagerPost(ctx, document, "packages")
		if f, refused := errors.AsType[*client.Failure](err); refused && f.Code == string(fault.AlreadyExists) {
			r.forget(was.name) // somebody else has registered it meanwhile
		}
		return err
	}
	next := was.registered
	next.Classes = slices.Clone(next.Classes)
	for _, d := range deployments {
		if class := document.Class(d.ClassKey); class != nil && was.isRestored() {
			next.Classes = append(slices.DeleteFunc(next.Classes, func(c opackage.Class) bool { return c.Key == class.Key }), *class)
		} else if next.Class(d.ClassKey) == nil {
			return &hinted{
				fmt.Errorf("package %s is registered, and has no class %s", was.name, d.ClassKey),
				"restore the class under another name with --as, or delete the package with: oaas func delete " + was.name,
			}
		}
	}
	if !was.isRestored() {
		return nil
	}
	_, err := r.c.ManagerPost(ctx, next, "packages", was.name)
	return err
}

// undo removes what the restore has registered and deployed. Those classes have no objects, or have
// had them before.
func (r *restoring) undo(ctx context.Context) error {
	var errs []error
	for _, was := range slices.Backward(r.changed) { // what others depend on was deployed first
		if err := r.putBack(ctx, was); err != nil {
			errs = append(errs, fmt.Errorf("undo the deployment of package %s for the restore: %w", was.name, err))
		}
	}
	return errors.Join(errs...)
}

// putBack makes a package what it was.
func (r *restoring) putBack(ctx context.Context, was earlierPackage) error {
	now, err := r.readPackage(ctx, was.name)
	if err != nil || now.document == nil {
		return err
	}
	if was.document == nil {
		return r.c.DeleteProject(ctx, was.name, false)
	}
	for _, d := range now.deployments {
		if !was.deploys(d.ClassKey) {
			if err := r.c.DeleteDeployment(ctx, d.Key, false); err != nil {
				return err
			}
		}
	}
	if !bytes.Equal(now.document, was.document) {
		_, err = r.c.ManagerPost(ctx, was.document, "packages", was.name)
	}
	return err
}
