{{- define "oaas.etcdTLS" }}
{{- if and .Values.secrets.create (eq .Values.overlay "ha") (not .Values.pm.config.storage.etcd.endpoints) }}
{{- $there := or (lookup "apps/v1" "StatefulSet" .Release.Namespace "oaas-etcd") (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "data-oaas-etcd-0") }}
{{- if or (not $there) (dig "metadata" "labels" "oaas.io/tls" "" $there) }}true{{ end }}
{{- end }}
{{- end }}
