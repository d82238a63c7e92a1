package crm

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hpcclab/oaas-go/crm/render"
)

// gridSigns reports whether all processes of the data grid sign their calls with the keys that
// functions would get. During an upgrade, some do not yet, and functions with a key would refuse
// their calls.
func (p *reconciliation) gridSigns() bool { return p.gridHasMark(render.SignsKey) }

// gridHasMark reports whether an annotation of all pods of the data grid has the mark of the key that
// the controller knows. Pods that are being deleted count, because their last calls may still run. A
// data grid that does not exist yet will have it.
func (p *reconciliation) gridHasMark(key string) bool {
	mark := p.unit.SignatureMark()
	if mark == "" {
		return false
	}
	set, _ := p.existing[childRefOf(statefulSetKind, p.unit.ODGM.Name)].(*appsv1.StatefulSet)
	if set != nil && set.Spec.Template.Annotations[key] != mark {
		return false
	}
	selector := labels.SelectorFromSet(p.unit.GridSelector())
	for i := range p.pods {
		if pod := &p.pods[i]; selector.Matches(labels.Set(pod.Labels)) && pod.Annotations[key] != mark {
			return false
		}
	}
	return true
}

// createKeys creates the Secrets with the keys of functions. A function that runs as desired has its
// Secret.
func (p *reconciliation) createKeys(ctx context.Context) error {
	for i := range p.unit.Functions {
		f := &p.unit.Functions[i]
		secret := p.unit.KeySecret(f, &p.observed)
		if secret == nil || p.workloadState("", f.Name, p.unit.Template == render.Knative, podsMatching(p.pods, p.unit.Selector(f))).upToDate {
			continue
		}
		if err := p.r.client.Create(ctx, secret); err != nil && !apierrors.IsAlreadyExists(err) {
			return fmt.Errorf("create Secret %s with the key of function %s: %w", secret.Name, f.Key, err)
		}
	}
	return nil
}
