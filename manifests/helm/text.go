package helm

const about = `# Made by: go run ./manifests/helm/gen
apiVersion: v2
name: oaas
description: "Serverless made stateful: classes with state and methods, on Knative"
type: application
version: %[1]s
appVersion: %[1]q
kubeVersion: ">=1.28.0-0"
`

const values = `# Made by: go run ./manifests/helm/gen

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
`

const notes = `oaas {{ .Values.image.version | default .Chart.AppVersion }} is in namespace {{ .Release.Namespace }}.

  kubectl -n {{ .Release.Namespace }} port-forward service/oaas-gateway 8080:80
{{- if ne .Values.overlay "edge" }}
  kubectl -n {{ .Release.Namespace }} port-forward service/oaas-pm 8081:80
  oaas context set {{ .Release.Namespace }} --pm http://127.0.0.1:8081 --gateway http://127.0.0.1:8080
{{- if or .Values.protected .Values.pm.protect }} \
    --token "$(kubectl -n {{ .Release.Namespace }} get secret {{ if .Values.protected }}oaas-access{{ else }}oaas-pm-token{{ end }} -o jsonpath='{.data.token}' | base64 -d)"
{{- end }}
{{- end }}
  oaas doctor -n {{ .Release.Namespace }}
`

// secret is the beginning of the template of a Secret. Its texts are generated once; existing ones
// are kept.
const secret = `{{- $name := %q }}
{{- $there := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/resource-policy: keep
  labels:
    app.kubernetes.io/managed-by: {{ .Release.Service }}
    app.kubernetes.io/part-of: oaas
type: Opaque
data:
`

// managerKey and managerCertificate are the entries for the Package Manager and for those who
// recognize it. An upgrade gives the key to the Package Manager, and the next one its certificate
// to the others.
const managerKey = `  {{- $manager := genPrivateKey "ed25519" }}
  {{- if and $there $there.data.manager_key }}
  {{- $manager = b64dec $there.data.manager_key }}
  {{- end }}
  manager_key: {{ b64enc $manager }}
`

const managerCertificate = `  {{- if and $there $there.data.manager_certificate $there.data.manager_key }}
  manager_certificate: {{ $there.data.manager_certificate }}
  {{- else if or (and .Release.IsInstall (not $there)) (and $there $there.data.manager_key) }}
  manager_certificate: {{ (genSelfSignedCertWithKey "oaas" list list 36500 $manager).Cert | b64enc }}
  {{- end }}
`

// helpers has what several templates use. The result of oaas.etcdTLS is that of
// [install.Installer.EtcdTLS], or empty.
const helpers = `{{- define "oaas.etcdTLS" }}
{{- if and .Values.secrets.create (eq .Values.overlay "ha") (not .Values.pm.config.storage.etcd.endpoints) }}
{{- $there := or (lookup "apps/v1" "StatefulSet" .Release.Namespace "oaas-etcd") (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "data-oaas-etcd-0") }}
{{- if or (not $there) (dig "metadata" "labels" "%s" "" $there) }}true{{ end }}
{{- end }}
{{- end }}
`

// etcdEntries are the entries of the Secret with the certificates of etcd, as those of [parts.Issue].
const etcdEntries = `  {{- if $there }}
  {{- range $entry, $text := $there.data }}
  {{ $entry }}: {{ $text }}
  {{- end }}
  {{- else }}
  {{- $ca := genCAWithKey "oaas" 36500 (genPrivateKey "ed25519") }}
  {{- $server := genSignedCertWithKey "" list (list %s) 36500 $ca (genPrivateKey "ed25519") }}
  {{- $client := genSignedCertWithKey "" list list 36500 $ca (genPrivateKey "ed25519") }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $server.Cert }}
  tls.key: {{ b64enc $server.Key }}
  client.crt: {{ b64enc $client.Cert }}
  client.key: {{ b64enc $client.Key }}
  {{- end }}
`
