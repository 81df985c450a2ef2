{{- if and .Values.backup.claim (not .Values.backup.restore) }}
{{- if lt (int .Values.backup.keep) 1 }}
{{- fail (printf "invalid backup.keep %v: want 1 or more" .Values.backup.keep) }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
  labels: {{- include "keel.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that hangs would prevent all later ones.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels: {{- include "keel.labels" . | nindent 12 }}
        spec:
          {{- include "keel.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "keel.container" . | nindent 14 }}
              command: [/bin/sh, /etc/keel/scripts/backup.sh, "{{ int .Values.backup.keep }}"]
              env:
                {{- include "keel.jobEnv" . | nindent 16 }}
                {{- include "keel.backupEnv" . | nindent 16 }}
              volumeMounts:
                {{- include "keel.mounts" . | nindent 16 }}
                {{- include "keel.backupMounts" . | nindent 16 }}
          volumes:
            {{- include "keel.volumes" . | nindent 12 }}
            {{- include "keel.backupVolumes" . | nindent 12 }}
{{- end }}
