{{- if lt (int .Values.replicas) 1 }}
{{- fail (printf "invalid replicas %v: want 1 or more" .Values.replicas) }}
{{- end }}
{{- if and .Values.backup.restore (ne (int .Values.replicas) 1) }}
{{- fail "backup.restore needs replicas=1: restore one member, then clear backup.restore and scale up" }}
{{- end }}
{{- if and .Values.backup.restore .Values.restore.from }}
{{- fail "set only one of backup.restore and restore.from" }}
{{- end }}
{{- if and .Values.restore.time (not .Values.restore.from) }}
{{- fail "restore.time needs restore.from" }}
{{- end }}
{{- if regexMatch "(?i)force[-_]new[-_]cluster" (toJson (list .Values.extraArgs .Values.extraEnv)) }}
{{- fail "--force-new-cluster would apply to every pod: set recover=POD/ID instead (docs/guides/kubernetes.md)" }}
{{- end }}
{{- if and .Values.recover (not (regexMatch (printf "^%s-[0-9]+/[1-9a-f][0-9a-f]*$" .Release.Name) (toString .Values.recover))) }}
{{- fail (printf "invalid recover %v: want POD/ID, with the pod and the id that keelctl restore --dry-run prints" .Values.recover) }}
{{- end }}
{{- range $name, $address := dict "archive.address" .Values.archive.address "restore.from" .Values.restore.from }}
{{- if and $address (not (hasPrefix "s3://" $address)) }}
{{- fail (printf "invalid %s %s: want s3://BUCKET/PREFIX" $name $address) }}
{{- end }}
{{- end }}
{{- /* Each of these secrets appears in /etc/keel/NAME, if it is set. */}}
{{- $secrets := dict "archive-key" .Values.archive.keySecret "s3-credentials" .Values.s3.credentialsSecret "s3-ca" .Values.s3.caSecret }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "keel.labels" . | nindent 4 }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ .Release.Name }}-members
  # No member is ready without a majority, so the pods must not wait for each other.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "keel.memberLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "keel.memberLabels" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "keel.pod" . | nindent 6 }}
      {{- if .Values.serviceAccount.create }}
      serviceAccountName: {{ .Release.Name }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: 60
      {{- if .Values.affinity }}
      affinity: {{ toJson .Values.affinity }}
      {{- else }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "keel.memberLabels" . | nindent 20 }}
      {{- end }}
      containers:
        - name: keel
          {{- include "keel.container" . | nindent 10 }}
          command: [/bin/sh, /etc/keel/scripts/start.sh]
          args:
            - --listen-client-urls=https://0.0.0.0:2379
            - --listen-peer-urls=https://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --cert-file=/etc/keel/member-tls/tls.crt
            - --key-file=/etc/keel/member-tls/tls.key
            - --trusted-ca-file=/etc/keel/member-tls/ca.crt
            - --client-cert-auth
            - --peer-cert-file=/etc/keel/peer-tls/tls.crt
            - --peer-key-file=/etc/keel/peer-tls/tls.key
            - --peer-trusted-ca-file=/etc/keel/peer-tls/ca.crt
            - --peer-client-cert-auth
            - --peer-cert-allowed-cn={{ .Release.Name }}-peer
            {{- if .Values.archive.address }}
            - {{ print "--archive=" .Values.archive.address | quote }}
            - --archive-retention={{ .Values.archive.retention }}
            - --archive-daily-bases={{ int .Values.archive.dailyBases }}
            - --archive-rehearsal-interval={{ .Values.archive.rehearsalInterval }}
            {{- end }}
            {{- if .Values.archive.keySecret }}
            - --archive-key-file=/etc/keel/archive-key/key
            {{- end }}
            {{- with .Values.restore.from }}
            - {{ print "--restore-from=" . | quote }}
            {{- end }}
            {{- with .Values.restore.time }}
            - --restore-to-time={{ . }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: DOMAIN, value: {{ include "keel.domain" . }}}
            # Without a majority no pod is ready, and so the service for clients leads nowhere.
            - {name: KEELCTL_ENDPOINTS, value: "https://$(POD).$(DOMAIN):2379"}
            {{- include "keel.env" . | nindent 12 }}
            {{- with .Values.recover }}
            - {name: RECOVER, value: {{ quote . }}}
            - {name: RECOVER_FLAGS, value: {{ ternary "--force" "" $.Values.recoverByForce | quote }}}
            {{- end }}
            {{- if .Values.backup.restore }}
            - {name: RESTORE_FILE, value: "/backups/{{ .Values.backup.restore }}"}
            {{- include "keel.backupEnv" . | nindent 12 }}
            {{- end }}
            {{- with .Values.s3 }}
            {{- range $name, $value := dict "AWS_ENDPOINT_URL_S3" .endpoint "AWS_REGION" .region "AWS_S3_ADDRESSING_STYLE" .addressingStyle }}
            {{- if $value }}
            - {name: {{ $name }}, value: {{ quote $value }}}
            {{- end }}
            {{- end }}
            {{- if .credentialsSecret }}
            - {name: AWS_SHARED_CREDENTIALS_FILE, value: /etc/keel/s3-credentials/credentials}
            {{- end }}
            {{- if .caSecret }}
            - {name: AWS_CA_BUNDLE, value: /etc/keel/s3-ca/ca.crt}
            {{- end }}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # The port of the probes opens only after a restore, and after the first start has found all members.
          # So a start may take an hour, and a day if it may restore an archive.
          startupProbe:
            httpGet: {port: metrics, path: /livez}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: {{ if or .Values.restore.from .Values.recover }}43200{{ else }}1800{{ end }}
          livenessProbe:
            httpGet: {port: metrics, path: /livez}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 8
          # A learner is not ready, so it gets no clients, and a rolling update waits until it votes.
          readinessProbe:
            httpGet: {port: metrics, path: /readyz}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/keel}
            - {name: run, mountPath: /run/keel}
            - {name: member-tls, mountPath: /etc/keel/member-tls, readOnly: true}
            - {name: peer-tls, mountPath: /etc/keel/peer-tls, readOnly: true}
            {{- include "keel.mounts" . | nindent 12 }}
            {{- range $name, $secret := $secrets }}
            {{- if $secret }}
            - {name: {{ $name }}, mountPath: /etc/keel/{{ $name }}, readOnly: true}
            {{- end }}
            {{- end }}
            {{- if .Values.backup.restore }}
            {{- include "keel.backupMounts" . | nindent 12 }}
            {{- end }}
      volumes:
        - name: run
          emptyDir: {}
        - name: member-tls
          secret: {secretName: {{ .Release.Name }}-member, defaultMode: 0440}
        - name: peer-tls
          secret: {secretName: {{ .Release.Name }}-peer, defaultMode: 0440}
        {{- include "keel.volumes" . | nindent 8 }}
        {{- range $name, $secret := $secrets }}
        {{- if $secret }}
        - name: {{ $name }}
          secret: {secretName: {{ $secret }}, defaultMode: 0440}
        {{- end }}
        {{- end }}
        {{- if .Values.backup.restore }}
        {{- include "keel.backupVolumes" . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "keel.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "keel.memberLabels" . | nindent 6 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-scripts
  labels: {{- include "keel.labels" . | nindent 4 }}
data:
  replicas: "{{ int .Values.replicas }}"
  {{- (.Files.Glob "scripts/*").AsConfig | nindent 2 }}
