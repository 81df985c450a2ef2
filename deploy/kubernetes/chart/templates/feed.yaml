{{- if .Values.feed.tables }}
{{- $feed := .Values.feed }}
{{- if not (kindIs "slice" $feed.tables) }}
{{- fail (printf "invalid feed.tables %v: want a list, such as {orders,users}" $feed.tables) }}
{{- end }}
{{- if regexMatch "^[a-z]+://[^/@]*:[^/@]*@|(^|[ ?&])password *=" $feed.to }}
{{- fail "feed.to has a password, which everybody who may list pods could read: put it into feed.passwordSecret" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-feed
  labels: {{- include "keel.labels" . | nindent 4 }}
spec:
  # During an update two pods run. That does no harm, because the new feed waits for the old one.
  replicas: 1
  selector:
    matchLabels: {{- include "keel.feedLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "keel.feedLabels" . | nindent 8 }}
      annotations: {{ toJson $feed.podAnnotations }}
    spec:
      {{- include "keel.pod" . | nindent 6 }}
      containers:
        # It has no probes, because it reconnects by itself, and a restart cures no lag.
        - name: feed
          {{- include "keel.container" . | nindent 10 }}
          command: [keelctl, feed]
          args:
            - {{ required "feed.tables needs feed.to, such as postgresql://feed@db.example/reports" $feed.to | print "--to=" | quote }}
            - {{ print "--schema=" $feed.schema | quote }}
            - --listen-metrics=0.0.0.0:2390
            {{- with $feed.acceptCluster }}
            - --accept-cluster={{ . }}
            {{- end }}
            {{- range $feed.tables }}
            - {{ quote . }}
            {{- end }}
          env:
            - {name: KEELCTL_ENDPOINTS, value: "https://{{ include "keel.host" . }}:2379"}
            # Unlike the other pods, the feed is not root: its certificate is that of the user feed.
            - {name: KEELCTL_CACERT, value: /etc/keel/feed-tls/ca.crt}
            - {name: KEELCTL_CERT, value: /etc/keel/feed-tls/tls.crt}
            - {name: KEELCTL_KEY, value: /etc/keel/feed-tls/tls.key}
            {{- with $feed.passwordSecret }}
            - name: PGPASSWORD
              valueFrom: {secretKeyRef: {name: {{ . }}, key: password}}
            {{- end }}
            {{- if $feed.caSecret }}
            - {name: PGSSLMODE, value: verify-full}
            - {name: PGSSLROOTCERT, value: /etc/keel/postgres-ca/ca.crt}
            {{- end }}
            {{- range $feed.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: metrics, containerPort: 2390}
          resources: {{ toJson $feed.resources }}
          volumeMounts:
            - {name: feed-tls, mountPath: /etc/keel/feed-tls, readOnly: true}
            {{- if $feed.caSecret }}
            - {name: postgres-ca, mountPath: /etc/keel/postgres-ca, readOnly: true}
            {{- end }}
      volumes:
        - name: feed-tls
          secret: {secretName: {{ .Release.Name }}-feed, defaultMode: 0440}
        {{- with $feed.caSecret }}
        - name: postgres-ca
          secret: {secretName: {{ . }}, defaultMode: 0440, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
{{- end }}
