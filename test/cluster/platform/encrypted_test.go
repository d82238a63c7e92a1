package platform

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hpcclab/oaas-go/test/authority"
)

// testEncryptedFunctions switches Knative's encryption on while a function runs. It checks that the
// data grid then calls the function over TLS: with the certificate of another authority the calls
// fail, and with the right one they work, also when the function has no process.
func testEncryptedFunctions(t *testing.T, p *platform) {
	const knative = "knative-serving"
	p.deploy(p.counter("sealed"))
	p.call("sealed.counter", "c", "add", "").want(t, http.StatusOK)

	// Knative wants certificates with these names from an issuer, which this cluster does not have.
	pki, other := authority.New(t), authority.New(t)
	secret := func(namespace, name, own string, trusted []byte) {
		t.Helper()
		certificate, key := pki.Issue(t, own, "data-plane.knative.dev")
		s := &corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
			Data:       map[string][]byte{corev1.TLSCertKey: certificate, corev1.TLSPrivateKeyKey: key, "ca.crt": trusted},
		}
		of := p.Client.CoreV1().Secrets(namespace)
		_, err := of.Create(p.Ctx, s, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			_, err = of.Update(p.Ctx, s, metav1.UpdateOptions{})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	secret(knative, "routing-serving-certs", "kn-routing", pki.PEM)
	secret(p.Namespace, "serving-certs", "kn-user-"+p.Namespace, other.PEM)
	encrypt := func(ctx context.Context, value string) error {
		patch := fmt.Appendf(nil, `{"data":{"system-internal-tls":%q}}`, value)
		_, err := p.Client.CoreV1().ConfigMaps(knative).Patch(ctx, "config-network", types.MergePatchType, patch, metav1.PatchOptions{})
		if err == nil { // the activator reads it only when it starts
			err = p.Client.CoreV1().Pods(knative).DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{LabelSelector: "app=activator"})
		}
		return err
	}
	t.Cleanup(func() {
		if err := encrypt(context.WithoutCancel(p.Ctx), "Disabled"); err != nil {
			t.Error(err)
		}
	})
	if err := encrypt(p.Ctx, "Enabled"); err != nil {
		t.Fatal(err)
	}
	get := func() answer { return p.call("sealed.counter", "c", "get", "") }
	p.eventually("calls to refuse the certificate of another authority", get, func(a answer) bool { return strings.Contains(a.body, "unknown authority") })
	secret(p.Namespace, "serving-certs", "kn-user-"+p.Namespace, pki.PEM)
	p.eventually("calls over TLS", get, func(a answer) bool { return a.status == http.StatusOK })
	p.zero("sealed")
	p.call("sealed.counter", "c", "add", "").want(t, http.StatusOK)

	if err := encrypt(p.Ctx, "Disabled"); err != nil {
		t.Fatal(err)
	}
	p.eventually("calls without TLS", get, func(a answer) bool { return a.status == http.StatusOK && !p.callsOverTLS("sealed") })
	p.delete("sealed")
}

// callsOverTLS reports whether the data grid of a package is told to call functions over TLS.
func (p *platform) callsOverTLS(pkg string) bool {
	p.T.Helper()
	for _, o := range p.runtimes(pkg) {
		m, err := p.Client.CoreV1().ConfigMaps(p.Namespace).Get(p.Ctx, o.GetName()+"-odgm", metav1.GetOptions{})
		if err != nil {
			p.T.Fatal(err)
		}
		if strings.Contains(m.Data["package.yaml"], "https://") {
			return true
		}
	}
	return false
}
