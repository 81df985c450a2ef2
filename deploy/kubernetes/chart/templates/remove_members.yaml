# This job removes members before a scale-down deletes their pods, so the others keep their majority.
# It runs again afterwards, because a pod that was recreated in between has joined again.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-remove-members
  labels: {{- include "keel.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,post-upgrade,pre-rollback,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # The job ends before Helm's default timeout, so it removes no member after a failed upgrade.
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels: {{- include "keel.labels" . | nindent 8 }}
    spec:
      {{- include "keel.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: remove-members
          {{- include "keel.container" . | nindent 10 }}
          command: [/bin/sh, /etc/keel/scripts/remove_members.sh, "{{ int .Values.replicas }}"]
          env: {{- include "keel.jobEnv" . | nindent 12 }}
          volumeMounts: {{- include "keel.mounts" . | nindent 12 }}
      volumes: {{- include "keel.volumes" . | nindent 8 }}
