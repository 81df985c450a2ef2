{{- if .Values.tls.create }}
{{- $name := .Release.Name }}
{{- /* An upgrade keeps the CA, so old and new certificates work together. */}}
{{- $ca := dict }}
{{- with lookup "v1" "Secret" .Release.Namespace (print $name "-ca") }}
{{- $ca = buildCustomCert (index .data "tls.crt") (index .data "tls.key") }}
{{- else }}
{{- $ca = genCA (print $name "-ca") 3650 }}
{{- end }}
{{- $days := int .Values.tls.days }}
{{- $service := print $name "." .Release.Namespace }}
{{- $hosts := list (print "*." (include "keel.domain" .)) (include "keel.host" .) (print $service ".svc") $service $name "localhost" }}
{{- $certificates := dict "ca" $ca }}
{{- $_ := set $certificates "member" (genSignedCert (print $name "-member") (list "127.0.0.1") $hosts $days $ca) }}
{{- $_ = set $certificates "root" (genSignedCert "root" nil nil $days $ca) }}
{{- $_ = set $certificates "client" (genSignedCert "client" nil nil $days $ca) }}
{{- range $suffix, $certificate := $certificates }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-{{ $suffix }}
  labels: {{- include "keel.labels" $ | nindent 4 }}
type: kubernetes.io/tls
data:
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
{{- end }}
{{- end }}
