package kube

// Names of package api/classruntime, which knows Kubernetes's types and is therefore large.
const (
	OwnerLabel    = "oaas.io/owner"
	FunctionLabel = "oaas.io/function"
)

// RuntimeKind is the kind of the resources that classes run by.
var RuntimeKind = GroupVersionKind{Group: "oaas.io", Version: "v1alpha1", Kind: "ClassRuntime"}
