{{/* The host of the service for clients, and the domain of the members' hosts. */}}
{{- define "keel.host" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "keel.domain" -}}
{{ .Release.Name }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "keel.labels" -}}
app.kubernetes.io/name: keel
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "keel.memberLabels" -}}
{{ include "keel.labels" . }}
app.kubernetes.io/component: member
{{- end }}

{{- define "keel.feedLabels" -}}
{{ include "keel.labels" . }}
app.kubernetes.io/component: feed
{{- end }}

{{/* The settings that all pods share. They satisfy the Pod Security Standard "restricted". */}}
{{- define "keel.pod" -}}
automountServiceAccountToken: false
# A service named keel would set variables KEEL_*, which keeld takes for unknown flags.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{- define "keel.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Every pod but the feed has the scripts, and a keelctl that connects as the user root. */}}
{{- define "keel.env" -}}
- {name: RELEASE, value: {{ quote .Release.Name }}}
- {name: KEELCTL_CACERT, value: /etc/keel/root-tls/ca.crt}
- {name: KEELCTL_CERT, value: /etc/keel/root-tls/tls.crt}
- {name: KEELCTL_KEY, value: /etc/keel/root-tls/tls.key}
{{- end }}

{{- define "keel.jobEnv" -}}
{{ include "keel.env" . }}
- {name: KEELCTL_ENDPOINTS, value: "https://{{ include "keel.host" . }}:2379"}
{{- end }}

{{/* The root file system is read-only, and a restore or an import needs temporary files. */}}
{{- define "keel.mounts" -}}
- {name: tmp, mountPath: /tmp}
- {name: scripts, mountPath: /etc/keel/scripts, readOnly: true}
- {name: root-tls, mountPath: /etc/keel/root-tls, readOnly: true}
{{- end }}

{{- define "keel.volumes" -}}
- name: tmp
  emptyDir: {}
- name: scripts
  configMap: {name: {{ .Release.Name }}-scripts}
- name: root-tls
  secret: {secretName: {{ .Release.Name }}-root, defaultMode: 0440}
{{- end }}

{{/* The backup job and a member that restores a snapshot also have the snapshots and their key. */}}
{{- define "keel.backupEnv" -}}
- {name: BACKUP_KEY_FILE, value: "{{ if .Values.backup.keySecret }}/etc/keel/backup-key/key{{ end }}"}
{{- end }}

{{- define "keel.backupMounts" -}}
- {name: backups, mountPath: /backups}
{{- if .Values.backup.keySecret }}
- {name: backup-key, mountPath: /etc/keel/backup-key, readOnly: true}
{{- end }}
{{- end }}

{{- define "keel.backupVolumes" -}}
- name: backups
  persistentVolumeClaim: {claimName: {{ required "backup.restore needs backup.claim" .Values.backup.claim }}}
{{- with .Values.backup.keySecret }}
- name: backup-key
  secret: {secretName: {{ . }}, defaultMode: 0440}
{{- end }}
{{- end }}
