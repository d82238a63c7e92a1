package manifests

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// definition has the parts of a CustomResourceDefinition that Knative depends on.
type definition struct {
	Metadata struct{ Labels map[string]string }
	Spec     struct {
		Names    struct{ Categories []string }
		Versions []struct {
			Schema struct{ OpenAPIV3Schema properties }
		}
	}
}

type properties struct{ Properties map[string]properties }

// TestKnativeFindsSourcesAndSinks checks what kubectl get sources and Knative's duck types need of
// the resources that are installed: a category, labels, and fields that the server does not prune.
func TestKnativeFindsSourcesAndSinks(t *testing.T) {
	all := render(t, basic("small"))
	for _, c := range []struct {
		name, category, label, role string
		fields                      []string
	}{
		{"zenohsources", "sources", "duck.knative.dev/source", "oaas-source-observer", []string{
			"spec.sink.ref", "spec.sink.uri", "spec.ceOverrides.extensions", "status.sinkUri", "status.conditions", "status.observedGeneration",
		}},
		{"zenohsinks", "knative", "duck.knative.dev/addressable", "oaas-addressable-resolver", []string{"status.address.url", "status.conditions"}},
	} {
		var crd, role definition // of the role, only the labels are read
		for name, into := range map[string]any{"CustomResourceDefinition/" + c.name + ".oaas.io": &crd, "ClusterRole/" + c.role + "-shop": &role} {
			text, err := json.Marshal(all[name])
			if err == nil {
				err = json.Unmarshal(text, into)
			}
			if err != nil || all[name] == nil {
				t.Fatalf("%s is not installed: %v", name, err)
			}
		}
		if got := crd.Spec.Names.Categories; !slices.Contains(got, c.category) {
			t.Errorf("%s has the categories %v, want %s", c.name, got, c.category)
		}
		if crd.Metadata.Labels[c.label] != "true" || role.Metadata.Labels[c.label] != "true" {
			t.Errorf("%s has the labels %v, and its role %v; want %s", c.name, crd.Metadata.Labels, role.Metadata.Labels, c.label)
		}
		for _, field := range c.fields {
			schema, found := crd.Spec.Versions[0].Schema.OpenAPIV3Schema, true
			for name := range strings.SplitSeq(field, ".") {
				schema, found = schema.Properties[name]
			}
			if !found {
				t.Errorf("%s has no field %s", c.name, field)
			}
		}
	}
}
