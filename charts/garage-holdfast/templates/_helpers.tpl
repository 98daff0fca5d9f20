{{- define "holdfast.name" -}}
{{- if contains "garage-holdfast" .Release.Name -}}{{ .Release.Name | trunc 50 | trimSuffix "-" }}{{- else -}}{{ printf "%s-garage-holdfast" .Release.Name | trunc 50 | trimSuffix "-" }}{{- end -}}
{{- end -}}

{{- define "holdfast.selector" -}}
app.kubernetes.io/name: garage-holdfast
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "holdfast.labels" -}}
{{ include "holdfast.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "holdfast.image" -}}
{{- if and .Values.image.digest (contains "@" .Values.image.tag) -}}
{{- fail "image.tag contains a digest, and image.digest is set too: remove the digest from image.tag" -}}
{{- end -}}
{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end -}}

{{- /* The namespaces whose requests the webhooks validate. The operator has no watches or permissions in the others, and
another release may manage them. */}}
{{- define "holdfast.namespaceSelector" -}}
matchExpressions:
  - key: kubernetes.io/metadata.name
    operator: NotIn
    values: [kube-system, {{ .Release.Namespace }}]
  {{- with .Values.watch.namespaces }}
  - key: kubernetes.io/metadata.name
    operator: In
    values: {{- toYaml . | nindent 6 }}
  {{- end }}
{{- end -}}

{{- /* The defaults of `pools` in values.yaml. Helm drops those if a values file is left with an empty `pools:`. */}}
{{- define "holdfast.memberDefaults" -}}
{"manage": true, "garageTag": "", "postponeLifecycle": true}
{{- end -}}

{{- /* The effective `members` values, as JSON. Each one that is null or absent falls back to its older name in `pools`.
`helm upgrade --reuse-values` may pass no `members` at all. `merge` would not do, because it treats false and "" as unset. */}}
{{- define "holdfast.members" -}}
{{- if and (not .Values.pools) (not (kindIs "bool" (default dict .Values.members).manage)) -}}
{{- fail "pools is empty, so it is unclear whether the operator should manage members: set members.manage, or remove pools from your values" -}}
{{- end -}}
{{- $effective := .Values.pools | default (include "holdfast.memberDefaults" . | fromJson) | deepCopy -}}
{{- range $key, $value := .Values.members -}}
{{- if not (kindIs "invalid" $value) -}}{{- $_ := set $effective $key $value -}}{{- end -}}
{{- end -}}
{{- toJson $effective -}}
{{- end -}}

{{- /* Non-empty if the operator manages buckets and keys. `helm upgrade --reuse-values` may pass no `buckets` at all. */}}
{{- define "holdfast.buckets" -}}
{{- $manage := (default dict .Values.buckets).manage -}}
{{- if kindIs "bool" $manage | ternary $manage (include "holdfast.members" . | fromJson).manage -}}true{{- end -}}
{{- end -}}

{{- /* The annotation keys in a generated file, as a CEL list. Takes a list of the root context and the file's path. */}}
{{- define "holdfast.annotationKeys" -}}
{{- $path := last . -}}
{{- $keys := (first .).Files.Get $path | required (printf "the chart is incomplete: %s is missing" $path) | fromYamlArray -}}
['{{ join "', '" $keys }}']
{{- end -}}

{{- /* The security context of the chart's Pods. It names no user, so that of the image or the one that the cluster assigns applies. */}}
{{- define "holdfast.podSecurityContext" -}}
{{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- range $key, $value := .Values.podSecurityContext -}}{{- $_ := set $context $key $value -}}{{- end -}}
{{- toYaml $context -}}
{{- end -}}

{{- /* The minAvailable of the operator's PodDisruptionBudget. Empty if it has none. */}}
{{- define "holdfast.minAvailable" -}}
{{- $budget := .Values.podDisruptionBudget | default dict -}}
{{- $isSet := not (kindIs "invalid" $budget.minAvailable) -}}
{{- if and (gt (int .Values.replicas) 1) (ternary $budget.enabled $isSet (kindIs "bool" $budget.enabled)) -}}
{{- ternary $budget.minAvailable 1 $isSet -}}
{{- end -}}
{{- end -}}
