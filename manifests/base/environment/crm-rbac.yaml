# The Class Runtime Manager can manage ClassRuntimes and their children in its namespace, and count
# the ready nodes. Server-side apply requires `create` and `patch`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: oaas-crm
  labels: {app.kubernetes.io/name: oaas-crm}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: oaas-crm
  labels: {app.kubernetes.io/name: oaas-crm}
rules:
- apiGroups: [oaas.io]
  resources: [classruntimes]
  verbs: [get, list, watch, create, update, patch, delete]
- apiGroups: [oaas.io]
  resources: [classruntimes/status, classruntimes/finalizers]
  verbs: [update, patch]
- apiGroups: [oaas.io]
  resources: [zenohsources, zenohsinks]
  verbs: [get, list, watch]
- apiGroups: [oaas.io]
  resources: [zenohsources/status, zenohsinks/status]
  verbs: [update]
# what events of ZenohSources can be sent to
- apiGroups: [eventing.knative.dev, messaging.knative.dev, flows.knative.dev]
  resources: [brokers, channels, inmemorychannels, sequences, parallels]
  verbs: [get]
- apiGroups: [apps]
  resources: [deployments, statefulsets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [services, configmaps]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [secrets]
  verbs: [create] # with the keys of functions; none can be read
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, watch, patch, delete] # with delete one may have an owner's deletion delete them
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, patch, delete] # a grid's pod that is stuck with an old template
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get] # what functions print
- apiGroups: ["", events.k8s.io]
  resources: [events]
  verbs: [create, patch, list] # list for the reason why a pod cannot be created
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [autoscaling]
  resources: [horizontalpodautoscalers]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [serving.knative.dev]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [eventing.knative.dev]
  resources: [triggers, eventtypes]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [sources.knative.dev]
  resources: [sinkbindings]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: oaas-crm
  labels: {app.kubernetes.io/name: oaas-crm}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: oaas-crm
subjects:
- kind: ServiceAccount
  name: oaas-crm
  namespace: oaas
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: oaas-crm
  labels: {app.kubernetes.io/name: oaas-crm}
rules:
- apiGroups: [""]
  resources: [nodes]
  verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: oaas-crm
  labels: {app.kubernetes.io/name: oaas-crm}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: oaas-crm
subjects:
- kind: ServiceAccount
  name: oaas-crm
  namespace: oaas
---
# Knative adds the rules of ClusterRoles with these labels to its own roles.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: oaas-addressable-resolver
  labels: {app.kubernetes.io/name: oaas-crm, duck.knative.dev/addressable: "true"}
rules:
- apiGroups: [oaas.io]
  resources: [zenohsinks, zenohsinks/status]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: oaas-source-observer
  labels: {app.kubernetes.io/name: oaas-crm, duck.knative.dev/source: "true"}
rules:
- apiGroups: [oaas.io]
  resources: [zenohsources]
  verbs: [get, list, watch]
