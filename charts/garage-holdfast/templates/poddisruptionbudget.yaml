{{- if include "holdfast.minAvailable" . }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "holdfast.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  minAvailable: {{ include "holdfast.minAvailable" . }}
  # An unready replica serves no requests, so it must not block a Node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "holdfast.selector" . | nindent 6 }}
{{- end }}
