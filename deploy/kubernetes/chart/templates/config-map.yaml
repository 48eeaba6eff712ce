apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "thalweg.metadata" . | nindent 2 }}
data:
  config.yaml: |
    {{- include "thalweg.config" . | nindent 4 }}
  worker-pod-template.yaml: |
    {{- include "thalweg.workerPod" . | nindent 4 }}
