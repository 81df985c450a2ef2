# Clients connect to this service, which has only the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "keel.labels" . | nindent 4 }}
spec:
  selector: {{- include "keel.memberLabels" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
---
# This service gives each member its host name. Members must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
  labels: {{- include "keel.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "keel.memberLabels" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
    - {name: metrics, port: 2381, targetPort: metrics}
