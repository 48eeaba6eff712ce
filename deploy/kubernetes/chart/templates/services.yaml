# Gives the JobManagers their names, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "thalweg.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "thalweg.memberLabels" . | nindent 4 }}
  ports:
  - {name: rest, port: 8081}
---
# For REST clients. The leader sets the selector to its own pod; one that stood here would conflict with that.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-rest
  labels:
    {{- include "thalweg.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  ports:
  - {name: rest, port: 8081}
