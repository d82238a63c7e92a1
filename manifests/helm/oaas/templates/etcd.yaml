{{- if include "oaas.etcdTLS" . }}
{{- $name := "oaas-etcd" }}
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
  {{- if $there }}
  {{- range $entry, $text := $there.data }}
  {{ $entry }}: {{ $text }}
  {{- end }}
  {{- else }}
  {{- $ca := genCAWithKey "oaas" 36500 (genPrivateKey "ed25519") }}
  {{- $server := genSignedCertWithKey "" list (list "oaas-etcd" "*.oaas-etcd-peers" "localhost") 36500 $ca (genPrivateKey "ed25519") }}
  {{- $client := genSignedCertWithKey "" list list 36500 $ca (genPrivateKey "ed25519") }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $server.Cert }}
  tls.key: {{ b64enc $server.Key }}
  client.crt: {{ b64enc $client.Cert }}
  client.key: {{ b64enc $client.Key }}
  {{- end }}
{{- end }}
