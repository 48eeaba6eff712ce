{{- if .Values.createSecret }}
{{- /* An upgrade keeps the values, or restarted pods could not join the others. */}}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace .Release.Name).data | default dict -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "thalweg.metadata" . | nindent 2 }}
data:
  {{- range $key := list "cluster-secret" "admin-token" }}
  {{ $key }}: {{ get $kept $key | default (randAlphaNum 48 | b64enc) }}
  {{- end }}
{{- end }}
