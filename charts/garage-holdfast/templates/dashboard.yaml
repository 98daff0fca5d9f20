{{- with .Values.metrics.dashboard }}
{{- if .enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "holdfast.name" $ }}-dashboard
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  garage-holdfast.json: |-
    {{- $.Files.Get "files/dashboard.json" | nindent 4 }}
  garage-site.json: |-
    {{- $.Files.Get "files/site-dashboard.json" | nindent 4 }}
{{- end }}
{{- end }}
