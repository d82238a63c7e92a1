// Package install installs, upgrades and removes the platform in a Kubernetes cluster. It
// implements `oaas install`, `oaas upgrade` and `oaas uninstall`.
//
// Guarantee: all objects of an installation are listed in its inventory, which is a ConfigMap,
// before they are created. An interrupted run can therefore be repeated, and continues. A
// repetition of a completed run changes nothing. Objects that a new version does not need are
// deleted, but never those of other owners. Secrets are created once and kept.
package install

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/hpcclab/oaas-go/auth/parts"
	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/manifests"
)

// Manager is the field manager of all applied objects.
const Manager = "oaas-install"

// Installer manages the installations in one cluster.
type Installer struct {
	Kube *kube.Client
	// Tell is called for each step.
	Tell func(Step)
	// Poll is the interval at which conditions are checked while waiting. The default is a second.
	Poll time.Duration
	// Roots are the authorities whose certificates the users of an installation accept; nil stands
	// for those of the system.
	Roots *x509.CertPool
}

// Step reports a change of an object, or a notice for the user.
type Step struct {
	// Action is created, changed, unchanged, deleted, pulled, ready, kept or warning.
	Action string `json:"action"`
	Object string `json:"object,omitempty"`
	Text   string `json:"text,omitempty"`
}

// The errors that callers can distinguish.
var (
	// ErrNotInstalled is the error for a namespace without an installation.
	ErrNotInstalled = errors.New("oaas is not installed")
	// ErrInstalled is the error for a namespace with an installation that has other options.
	ErrInstalled = errors.New("oaas is already installed, with other options")
)

// Install installs the platform in the cluster. If it is already installed with the same options,
// Install repairs the differences. Other options result in ErrInstalled, unless the first
// installation was never completed.
func (i *Installer) Install(ctx context.Context, o manifests.Options) error {
	now, err := i.Load(ctx, o.Namespace)
	if err != nil {
		return err
	}
	if now.settled() != nil && !alike(now.Options, o) {
		return fmt.Errorf("namespace %s: %w", o.Namespace, ErrInstalled)
	}
	return i.applyInstallation(ctx, o, now)
}

// alike reports whether two sets of options are equal in the format of the inventory.
func alike(a, b manifests.Options) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// Upgrade changes the version or the options of an installation. It rejects changes that would
// require another place for the data.
func (i *Installer) Upgrade(ctx context.Context, o manifests.Options) error {
	now, err := i.Load(ctx, o.Namespace)
	if err != nil {
		return err
	}
	if now == nil {
		return fmt.Errorf("namespace %s: %w", o.Namespace, ErrNotInstalled)
	}
	if was := now.settled(); was != nil {
		if err := movable(*was, o); err != nil {
			return err
		}
	}
	return i.applyInstallation(ctx, o, now)
}

// movable returns an error for changes that would leave data behind.
func movable(was, to manifests.Options) error {
	for _, c := range []struct{ what, was, to string }{
		{"overlay", was.Overlay, to.Overlay}, {"storage class", was.StorageClass, to.StorageClass}, {"etcd", was.Etcd, to.Etcd},
	} {
		if c.was != c.to {
			return fmt.Errorf("the %s cannot change from %q to %q: packages would stay behind; install into another namespace and apply the packages there",
				c.what, c.was, c.to)
		}
	}
	return nil
}

// applyInstallation applies the options to the cluster. now is the current installation, or nil if
// there is none.
func (i *Installer) applyInstallation(ctx context.Context, o manifests.Options, now *Inventory) error {
	objects, err := manifests.Render(o)
	if err != nil {
		return err
	}
	if objects, err = i.namespace(ctx, o.Namespace, objects); err != nil {
		return err
	}
	next := &Inventory{Options: o, Objects: refs(objects)}
	if objects, err = i.keepNewer(ctx, objects); err != nil {
		return err
	}
	if now != nil {
		if err := i.check(ctx, objects); err != nil {
			return err
		}
	}
	next.Objects = append(next.Objects, secretRef(o.Namespace, manifests.ChainSecret))
	for name, wanted := range map[string]bool{
		manifests.TokenSecret: o.ProtectPM, manifests.AccessSecret: o.Protected && o.Overlay != "edge", manifests.EtcdSecret: o.EtcdTLS,
	} {
		ref := secretRef(o.Namespace, name)
		if wanted || now != nil && slices.Contains(now.Objects, ref) { // clients have what is in it
			next.Objects = append(next.Objects, ref)
		}
	}
	var gone []kube.Ref
	if now != nil {
		gone = slices.DeleteFunc(slices.Clone(now.Objects), func(r kube.Ref) bool { return slices.Contains(next.Objects, r) })
	}
	// Until everything is done, the inventory lists both the old and the new objects.
	if err := i.save(ctx, &Inventory{Options: o, Was: now.settled(), Objects: append(slices.Clone(next.Objects), gone...)}); err != nil {
		return err
	}
	if err := i.secrets(ctx, o, now.settled() == nil); err != nil {
		return err
	}
	for _, object := range objects {
		if object.Kind() == "Namespace" {
			continue // it already exists
		}
		if err := i.apply(ctx, object); err != nil {
			return err
		}
	}
	if err := i.prune(ctx, gone); err != nil {
		return err
	}
	next.Complete = true
	return i.save(ctx, next)
}

// namespace creates the namespace and returns the objects that remain to be applied. They include
// the namespace if it belongs to the installation.
func (i *Installer) namespace(ctx context.Context, name string, objects []kube.Object) ([]kube.Object, error) {
	at := slices.IndexFunc(objects, func(o kube.Object) bool { return o.Kind() == "Namespace" })
	live, err := i.Kube.Find(ctx, kube.RefOf(objects[at]))
	if err != nil {
		return nil, err
	}
	if live == nil || live.Label(manifests.ManagedByLabel) == manifests.ManagedBy {
		if live != nil && live.Ends() {
			return nil, fmt.Errorf("namespace %s is being deleted; try again when it is gone", name)
		}
		return objects, i.apply(ctx, objects[at])
	}
	if live.Label("pod-security.kubernetes.io/enforce") != "restricted" {
		i.tell("warning", "namespace/"+name,
			"it existed before, and is not changed; the platform also runs with the label pod-security.kubernetes.io/enforce=restricted on it")
	}
	return slices.Delete(objects, at, at+1), nil
}

// check does a dry run of all objects, so that an invalid change is rejected before the first
// object is changed.
func (i *Installer) check(ctx context.Context, objects []kube.Object) error {
	var refused []error
	for _, o := range objects {
		if _, err := i.Kube.Apply(ctx, o, Manager, true); err != nil && !kube.Missing(err) {
			refused = append(refused, err)
		}
	}
	if len(refused) > 0 {
		return fmt.Errorf("nothing was changed: %w", errors.Join(refused...))
	}
	return nil
}

// apply applies an object and reports what has changed. For a CRD, it waits until its objects can
// be created.
func (i *Installer) apply(ctx context.Context, o kube.Object) error {
	was, err := i.Kube.Find(ctx, kube.RefOf(o))
	if err != nil {
		return err
	}
	is, err := i.Kube.Apply(ctx, o, Manager, false)
	if err != nil {
		return err
	}
	switch {
	case was == nil:
		i.tell("created", kube.RefOf(o).String(), "")
	case same(was, is):
		i.tell("unchanged", kube.RefOf(o).String(), "")
	default:
		i.tell("changed", kube.RefOf(o).String(), "")
	}
	if o.Kind() == "CustomResourceDefinition" {
		return i.established(ctx, kube.RefOf(o))
	}
	return nil
}

// same reports whether an object is unchanged, apart from the server's records of field ownership.
func same(was, is kube.Object) bool {
	for _, o := range []kube.Object{was, is} {
		metadata := kube.At[map[string]any](o, "metadata")
		delete(metadata, "managedFields")
		delete(metadata, "resourceVersion")
	}
	return reflect.DeepEqual(was, is)
}

// established waits until a CRD is served.
func (i *Installer) established(ctx context.Context, r kube.Ref) error {
	return i.poll(ctx, func() (string, error) {
		crd, err := i.Kube.Get(ctx, r)
		if err != nil {
			return "", err
		}
		if c := crd.Condition("Established"); c.Status != "True" {
			return fmt.Sprintf("%s is not established: %s", r, c.Message), nil
		}
		served, err := i.Kube.Has(ctx, kube.RuntimeKind)
		if err == nil && !served {
			return r.String() + " is established, but not served yet", nil
		}
		return "", err
	})
}

func secretRef(namespace, name string) kube.Ref {
	return kube.Ref{GroupVersionKind: kube.GroupVersionKind{Version: "v1", Kind: "Secret"}, Namespace: namespace, Name: name}
}

// secrets creates the key of the data grids and, if the options require them, the token of the
// Package Manager, the certificates of etcd and the credentials of a protected platform. The parts of
// a new one speak only TLS with each other.
func (i *Installer) secrets(ctx context.Context, o manifests.Options, isNew bool) error {
	err := i.secret(ctx, secretRef(o.Namespace, manifests.ChainSecret), nil, manifests.ChainSecretKey)
	if err == nil && o.ProtectPM {
		err = i.secret(ctx, secretRef(o.Namespace, manifests.TokenSecret), nil, manifests.TokenSecretKey)
	}
	if err == nil && o.EtcdTLS {
		err = i.secret(ctx, secretRef(o.Namespace, manifests.EtcdSecret), parts.Issue(manifests.EtcdNames()...))
	}
	if err == nil && o.Protected && o.Overlay == "edge" {
		if _, err = i.Kube.Get(ctx, secretRef(o.Namespace, manifests.AccessSecret)); kube.Missing(err) {
			return fmt.Errorf("the parts of this environment and its Package Manager recognize each other by the Secret %s: copy it from the namespace of the Package Manager to %s",
				manifests.AccessSecret, o.Namespace)
		}
	} else if err == nil && o.Protected {
		ref, fixed := secretRef(o.Namespace, manifests.AccessSecret), map[string]string{manifests.ManagerKey: parts.NewManagerKey()}
		if isNew {
			fixed[manifests.TLSOnly] = "true"
			certify(fixed)
		}
		if err = i.secret(ctx, ref, fixed, manifests.AccessKey, manifests.FirstToken); err == nil {
			err = i.extend(ctx, ref, func(data map[string]string) {
				if data[manifests.ManagerKey] != "" {
					return
				}
				data[manifests.ManagerKey] = fixed[manifests.ManagerKey] // it was of an earlier release, or is to be another one
				if data[manifests.ManagerCertificate] != "" {
					data[manifests.ManagerCertificate] = ""
					certify(data)
				}
			})
		}
	}
	return err
}

// certify adds the certificate by which Class Runtime Managers recognize the owner of the manager's
// key. From their next start on, they accept nobody else.
func certify(data map[string]string) {
	if key, err := parts.ParseManagerKey(data[manifests.ManagerKey]); err == nil && data[manifests.ManagerCertificate] == "" {
		data[manifests.ManagerCertificate] = key.Certificate()
	}
}

// extend changes the entries of a Secret.
func (i *Installer) extend(ctx context.Context, ref kube.Ref, change func(data map[string]string)) error {
	live, err := i.Kube.Get(ctx, ref)
	if err != nil {
		return err
	}
	was := entriesOf(live)
	data := maps.Clone(was)
	change(data)
	if maps.Equal(was, data) {
		return nil
	}
	// With all entries, as the API server removes those that only an earlier call has.
	return i.apply(ctx, labelled(ref, map[string]any{"data": encoded(data)}))
}

// entriesOf returns the texts of a Secret.
func entriesOf(secret kube.Object) map[string]string {
	texts := map[string]string{}
	for name, value := range kube.At[map[string]any](secret, "data") {
		text, _ := base64.StdEncoding.DecodeString(fmt.Sprint(value)) // the API server has checked it
		texts[name] = string(text)
	}
	return texts
}

// encoded returns texts as the data of a Secret.
func encoded(texts map[string]string) map[string]any {
	data := map[string]any{}
	for name, text := range texts {
		data[name] = base64.StdEncoding.EncodeToString([]byte(text))
	}
	return data
}

// Encryption says how the parts of an installation speak with each other.
type Encryption string

// The values of Encryption.
const (
	// Unencrypted parts belong to an open platform.
	Unencrypted Encryption = "none"
	// Preferred means TLS, except with parts of earlier releases, which know only plain text.
	Preferred Encryption = "preferred"
	// Required means only TLS, for each part from its last start on.
	Required Encryption = "required"
)

// Encryption returns how the parts of an installation speak with each other.
func (i *Installer) Encryption(ctx context.Context, o manifests.Options) (Encryption, error) {
	if !o.Protected {
		return Unencrypted, nil
	}
	live, err := i.Kube.Get(ctx, secretRef(o.Namespace, manifests.AccessSecret))
	if err != nil {
		return "", err
	}
	if entriesOf(live)[manifests.TLSOnly] == "true" {
		return Required, nil
	}
	return Preferred, nil
}

// EtcdTLS returns whether the etcd of an installation speaks TLS ([manifests.Options.EtcdTLS]). A new
// one does. The members of an existing one know each other by their addresses, so that it stays as its
// volumes say, also if they are left from an installation that was removed.
func (i *Installer) EtcdTLS(ctx context.Context, o manifests.Options) (bool, error) {
	if o.Overlay != "ha" || o.Etcd != "" {
		return false, nil
	}
	for _, r := range []kube.Ref{EtcdRef(o.Namespace), {GroupVersionKind: claimKind, Namespace: o.Namespace, Name: "data-oaas-etcd-0"}} {
		if live, err := i.Kube.Find(ctx, r); err != nil || live != nil {
			return live.Label(manifests.TLSLabel) != "", err
		}
	}
	return true, nil
}

// EtcdRef returns the StatefulSet of the etcd of an installation.
func EtcdRef(namespace string) kube.Ref {
	return kube.Ref{GroupVersionKind: kube.GroupVersionKind{Group: "apps", Version: "v1", Kind: "StatefulSet"}, Namespace: namespace, Name: "oaas-etcd"}
}

// Harden makes the parts of a protected platform refuse what only those of earlier releases need,
// each from its next start on: plain text with each other, and deployments by others than the
// Package Manager. Call it when all parts run this release. Environments elsewhere can have an
// earlier one, so that plain text stays possible with them.
func (i *Installer) Harden(ctx context.Context, o manifests.Options) error {
	if !o.Protected || o.Overlay == "edge" {
		return nil
	}
	return i.extend(ctx, secretRef(o.Namespace, manifests.AccessSecret), func(data map[string]string) {
		if len(o.Environments) == 0 {
			data[manifests.TLSOnly] = "true"
		}
		certify(data)
	})
}

// OnlyManagerDeploys reports whether the Class Runtime Manager of a protected platform accepts only
// the Package Manager, from its last start on.
func (i *Installer) OnlyManagerDeploys(ctx context.Context, o manifests.Options) (bool, error) {
	if o.CRMTLS != "" {
		return true, nil
	}
	live, err := i.Kube.Get(ctx, secretRef(o.Namespace, manifests.AccessSecret))
	return err == nil && entriesOf(live)[manifests.ManagerCertificate] != "", err
}

// Token returns the token of an operator, or that which authorizes changes at the Package Manager,
// or "" if none is required.
func (i *Installer) Token(ctx context.Context, o manifests.Options) (string, error) {
	secret, key := manifests.TokenSecret, manifests.TokenSecretKey
	switch {
	case o.Protected:
		secret, key = manifests.AccessSecret, manifests.FirstToken
	case !o.ProtectPM:
		return "", nil
	}
	live, err := i.Kube.Get(ctx, secretRef(o.Namespace, secret))
	if err != nil {
		return "", err
	}
	return entriesOf(live)[key], nil
}

// secret creates a Secret with fixed and with random texts, unless it already exists.
func (i *Installer) secret(ctx context.Context, ref kube.Ref, fixed map[string]string, names ...string) error {
	data := map[string]string{}
	maps.Copy(data, fixed)
	for _, name := range names {
		key := make([]byte, 32)
		if _, err := rand.Read(key); err != nil {
			return err
		}
		// The secrets must be texts, because they become environment variables.
		text := base64.RawURLEncoding.EncodeToString(key)
		if ref.Name == manifests.AccessSecret && name == manifests.FirstToken {
			text = manifests.FirstTokenPrefix + text
		}
		data[name] = text
	}
	o := labelled(ref, map[string]any{"type": "Opaque", "data": encoded(data)})
	_, err := i.Kube.Create(ctx, o, Manager)
	switch {
	case kube.Exists(err):
		i.tell("unchanged", kube.RefOf(o).String(), "")
		return nil
	case err == nil:
		i.tell("created", kube.RefOf(o).String(), "")
	}
	return err
}

// prune deletes the objects of the previous installation that the new one does not contain. It
// keeps volumes, namespaces and CRDs.
func (i *Installer) prune(ctx context.Context, gone []kube.Ref) error {
	for _, r := range slices.Backward(gone) {
		if r.Kind == "PersistentVolumeClaim" || r.Kind == "Namespace" || r.Kind == "CustomResourceDefinition" {
			i.tell("kept", r.String(), "the installation no longer uses it")
			continue
		}
		if err := i.remove(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes an object if it belongs to an installation.
func (i *Installer) remove(ctx context.Context, r kube.Ref) error {
	live, err := i.Kube.Find(ctx, r)
	if err != nil || live == nil {
		return err
	}
	if live.Label(manifests.ManagedByLabel) != manifests.ManagedBy {
		i.tell("kept", r.String(), "it is now managed by another program")
		return nil
	}
	if err := i.Kube.Delete(ctx, r); err != nil {
		return err
	}
	i.tell("deleted", r.String(), "")
	return nil
}

func (i *Installer) tell(action, object, text string) {
	if i.Tell != nil {
		i.Tell(Step{action, object, text})
	}
}

// labelled returns an object with the labels of the installation.
func labelled(r kube.Ref, fields kube.Object) kube.Object {
	o := r.New(fields)
	kube.At[map[string]any](o, "metadata")["labels"] = map[string]any{manifests.ManagedByLabel: manifests.ManagedBy, manifests.PartOfLabel: manifests.PartOf}
	return o
}

func refs(objects []kube.Object) []kube.Ref {
	var all []kube.Ref
	for _, o := range objects {
		all = append(all, kube.RefOf(o))
	}
	return all
}
