# Made by: go run ./manifests/helm/gen

# small: one replica of each part; ha: two of each, and three of etcd; edge: an environment without
# a Package Manager
overlay: small

namespace:
  # true: the chart creates the namespace of the release, with restricted pod security. Otherwise add
  # the label pod-security.kubernetes.io/enforce=restricted yourself
  create: false

secrets:
  # false: etcd speaks plain text, and the chart takes the Secrets oaas-chain (entry secret), with protected oaas-access (entries
  # key, token, tls_only, manager_key and manager_certificate), and with pm.protect oaas-pm-token (entry
  # token), which you create. Set it if the chart is rendered without access to the cluster, as by helm
  # template or Argo CD, since each rendering would otherwise have other keys
  create: true

# true: requests need a credential, except for events and image pulls. That of the first operator is
# in the Secret oaas-access. The overlay edge takes this Secret from the installation with its
# Package Manager
protected: false

image:
  # registry and path of the images
  prefix: registry.oaas.test/oaas
  # tag of the images; by default the version of the chart
  version: ""

registry:
  # address of the Package Manager's registry for the nodes: HOST[:PORT]; by default
  # oaas-pm.NAMESPACE
  host: ""

pm:
  # true: only clients with the token in the Secret oaas-pm-token can change packages and images. The
  # chart creates the Secret once
  protect: false
  service:
    # node port for the Package Manager and its registry; 0 means none
    nodePort: 0
  storage:
    size: 10Gi
    # by default the default StorageClass of the cluster
    className: ""
  config:
    storage:
      etcd:
        # endpoints of an existing etcd, for overlay ha; by default the chart installs one
        endpoints: ""

crm:
  # by default the number in the overlay
  replicaCount:
  service:
    nodePort: 0
  config:
    # Knative Broker for the events of classes
    broker: default
    # address from which grids fetch WebAssembly modules; by default http://oaas-pm.NAMESPACE
    packageManager: ""
    # other hosts from which grids can fetch modules: HOST[:PORT], separated by commas
    moduleHosts: oaas-pm

gateway:
  # by default the number in the overlay
  replicas:
  service:
    nodePort: 0
  ingress:
    # if it is set, the gateway gets an Ingress with this host name
    host: ""
    className: ""
  # Secret (tls.crt, tls.key) with the certificate for HTTPS, on port 443
  tlsSecret: ""
  mqtt:
    # Secret (tls.crt, tls.key) with the certificate for MQTT over TLS, on port 8883
    tlsSecret: ""

prometheus:
  operator:
    # monitors, alerts and dashboards; needs the Prometheus operator
    enabled: false
