package crm

import (
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/hpcclab/oaas-go/crm/render"
)

// encrypts reports whether the data grid can call a revision over TLS: Knative has given all of its
// pods a certificate, which it does with system-internal-tls, and all pods of the grid can check it,
// which those of earlier releases cannot.
func (p *reconciliation) encrypts(ctx context.Context, revision string) (bool, error) {
	if p.unit.ODGM == nil {
		return false, nil
	}
	var found appsv1.DeploymentList
	err := p.r.cache.List(ctx, &found, client.InNamespace(p.cr.Namespace), client.MatchingLabels{revisionLabel: revision})
	if err != nil || len(found.Items) != 1 {
		return false, err
	}
	d := &found.Items[0]
	if !usesSecret(&d.Spec.Template.Spec, render.KnativeCertificates) ||
		d.Status.ObservedGeneration < d.Generation || d.Status.UpdatedReplicas < d.Status.Replicas {
		return false, nil
	}
	selector := labels.SelectorFromSet(p.unit.GridSelector())
	return !slices.ContainsFunc(p.pods, func(pod corev1.Pod) bool {
		return selector.Matches(labels.Set(pod.Labels)) && !usesSecret(&pod.Spec, render.KnativeCertificates)
	}), nil
}

func usesSecret(s *corev1.PodSpec, name string) bool {
	return slices.ContainsFunc(s.Volumes, func(v corev1.Volume) bool { return v.Secret != nil && v.Secret.SecretName == name })
}

// encryptedFunctions returns the functions that the data grid can call over TLS without Knative: all of
// their pods have a proxy with the key, and all pods of the grid can use that. A function that does not
// run yet will have such pods. Those that have ended get no calls, and can stay for months.
func (p *reconciliation) encryptedFunctions(o *render.Observed) map[string]bool {
	all := map[string]bool{}
	if p.unit.Template == render.Knative || !p.gridHasMark(render.EncryptsKey) {
		return all
	}
	for i := range p.unit.Functions {
		f := &p.unit.Functions[i]
		secret := p.unit.KeySecret(f, o)
		if secret == nil {
			continue
		}
		d, _ := p.existing[childRefOf(deploymentKind, f.Name)].(*appsv1.Deployment)
		selector := labels.SelectorFromSet(p.unit.Selector(f))
		all[f.Key] = (d == nil || hasProxy(&d.Spec.Template.Spec, secret.Name)) && !slices.ContainsFunc(p.pods, func(pod corev1.Pod) bool {
			ended := pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded
			return !ended && selector.Matches(labels.Set(pod.Labels)) && !hasProxy(&pod.Spec, secret.Name)
		})
	}
	return all
}

// hasProxy reports whether a pod takes calls over TLS with the key in a Secret.
func hasProxy(s *corev1.PodSpec, secret string) bool {
	return slices.ContainsFunc(s.Containers, func(c corev1.Container) bool {
		return c.Name == render.ProxyName && slices.ContainsFunc(c.Env, func(v corev1.EnvVar) bool {
			return v.ValueFrom != nil && v.ValueFrom.SecretKeyRef != nil && v.ValueFrom.SecretKeyRef.Name == secret
		})
	})
}
