{{- if .Values.tls.create }}
{{- $name := .Release.Name }}
{{- /* An upgrade keeps the CAs, so old and new certificates work together. */}}
{{- $certificates := dict }}
{{- range $suffix := list "ca" "peer-ca" }}
{{- with lookup "v1" "Secret" $.Release.Namespace (print $name "-" $suffix) }}
{{- $_ := set $certificates $suffix (buildCustomCert (index .data "tls.crt") (index .data "tls.key")) }}
{{- else }}
{{- $_ := set $certificates $suffix (genCA (print $name "-" $suffix) 3650) }}
{{- end }}
{{- end }}
{{- $ca := index $certificates "ca" }}
{{- /* The peer port has a CA of its own, so that no client's certificate opens it. */}}
{{- $peerCa := index $certificates "peer-ca" }}
{{- $days := int .Values.tls.days }}
{{- $service := print $name "." .Release.Namespace }}
{{- $hosts := list (print "*." (include "keel.domain" .)) (include "keel.host" .) (print $service ".svc") $service $name "localhost" }}
{{- $_ := set $certificates "member" (genSignedCert (print $name "-member") (list "127.0.0.1") $hosts $days $ca) }}
{{- $_ = set $certificates "peer" (genSignedCert (print $name "-peer") nil (list (print "*." (include "keel.domain" .))) $days $peerCa) }}
{{- $_ = set $certificates "root" (genSignedCert "root" nil nil $days $ca) }}
{{- $_ = set $certificates "client" (genSignedCert "client" nil nil $days $ca) }}
{{- if .Values.feed.tables }}
{{- $_ = set $certificates "feed" (genSignedCert "feed" nil nil $days $ca) }}
{{- end }}
{{- range $suffix, $certificate := $certificates }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-{{ $suffix }}
  labels: {{- include "keel.labels" $ | nindent 4 }}
type: kubernetes.io/tls
data:
  ca.crt: {{ b64enc (ternary $peerCa.Cert $ca.Cert (hasPrefix "peer" $suffix)) }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
{{- end }}
{{- end }}
