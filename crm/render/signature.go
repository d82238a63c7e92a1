package render

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/hpcclab/oaas-go/api/function"
)

// SignsKey is the annotation of the data grid's pods which shows that they sign their calls. Its
// value is [Unit.SignatureMark].
const SignsKey = "oaas.io/signs-calls"

// keyEntry is the entry of a Secret with the key of a function.
const keyEntry = "key"

// SignatureMark returns a text that stands for the secret from which the keys of functions are
// derived, or "" if the data grid does not sign its calls.
func (u *Unit) SignatureMark() string {
	if u.ODGM == nil || u.settings.AccessSecret == "" || u.settings.AccessKey == "" {
		return ""
	}
	return shortHash(function.SignatureKey(u.settings.AccessKey, "", ""))
}

// KeySecret returns the Secret with the key by which a function and its data grid recognize each
// other, or nil if the function needs none: with Knative, only those that check signatures do. The
// controller can create Secrets, but neither read nor change them. So another key, or another
// ClassRuntime of the same name, has another name.
func (u *Unit) KeySecret(f *Function, o *Observed) *corev1.Secret {
	if !o.Signs || f.Name == "" || u.pkg == nil || u.SignatureMark() == "" || u.Template == Knative && !f.signed {
		return nil
	}
	yes := true
	s := &corev1.Secret{
		ObjectMeta: u.meta(f.Name+"-key-"+shortHash(u.UID+u.SignatureMark()), functionLabels(f)), Immutable: &yes,
		StringData: map[string]string{keyEntry: function.SignatureKey(u.settings.AccessKey, u.pkg.Name, f.Key)},
	}
	return s
}
