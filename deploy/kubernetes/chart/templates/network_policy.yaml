{{- if .Values.networkPolicy.create }}
# The kubelet's probes need no rule, because a pod always accepts connections from its own node.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "keel.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "keel.memberLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2380}]
      from:
        - podSelector:
            matchLabels: {{- include "keel.memberLabels" . | nindent 14 }}
    - ports: [{port: 2379}]
      {{- with .Values.networkPolicy.clients }}
      from:
        - podSelector:
            matchLabels: {{- include "keel.labels" $ | nindent 14 }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- with .Values.networkPolicy.metrics }}
    - ports: [{port: 2381}]
      from: {{ toJson . }}
    {{- end }}
{{- if .Values.feed.tables }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-feed
  labels: {{- include "keel.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "keel.feedLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  {{- with .Values.networkPolicy.metrics }}
  ingress:
    - ports: [{port: 2390}]
      from: {{ toJson . }}
  {{- end }}
{{- end }}
{{- end }}
