{{- /* The API server evaluates these policies itself, so they hold while the operator is down. They refuse nothing until an object
has the label. `helm upgrade --reuse-values` may pass no `deletionProtection` at all. */}}
{{- if ne (toString (default dict .Values.deletionProtection).enabled) "false" }}
{{- $label := "garage.rajsingh.info/deletion-protection" }}
{{- $ofClaims := "garage.rajsingh.info/protected-by" }}
{{- $protected := list (dict "key" $label "operator" "Exists") (dict "key" $label "operator" "NotIn" "values" (list "false")) }}
{{- $namespaces := dict "namespaces-of-sites" "GarageCluster" "namespaces-of-buckets" "GarageBucket" "namespaces-of-keys" "GarageKey" }}
{{- range $policy := concat (list "objects" "claims") (keys $namespaces | sortAlpha) }}
{{- $name := printf "%s-%s-protect-%s" (include "holdfast.name" $) $.Release.Namespace $policy }}
{{- $kind := get $namespaces $policy }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  {{- if $kind }}
  # This matches every namespace, so a missing CRD must not make it refuse.
  failurePolicy: Ignore
  paramKind:
    apiVersion: garage.rajsingh.info/{{ eq $kind "GarageCluster" | ternary "v1beta2" "v1beta1" }}
    kind: {{ $kind }}
  {{- else }}
  failurePolicy: Fail
  {{- end }}
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    {{- if $kind }}
    objectSelector: {}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [namespaces], scope: "*"}
    {{- else if eq $policy "claims" }}
    objectSelector:
      matchExpressions: [{key: {{ $ofClaims }}, operator: Exists}]
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [persistentvolumeclaims], scope: "*"}
    {{- else }}
    objectSelector:
      matchExpressions: {{ toJson $protected }}
    resourceRules:
      - {apiGroups: [garage.rajsingh.info], apiVersions: ["*"], operations: [DELETE], resources: [garageclusters, garagebuckets, garagekeys], scope: "*"}
    {{- end }}
  validations:
    - expression: "false"
      reason: Forbidden
      {{- if eq $policy "claims" }}
      messageExpression: >-
        'this claim holds data of GarageCluster ' + oldObject.metadata.labels['{{ $ofClaims }}'] + ', and is protected from deletion. ' +
        'To lift that, remove the label {{ $label }} from the GarageCluster. If that is gone, no member uses the claim or the operator is down, run: ' +
        'kubectl label -n ' + request.namespace + ' pvc ' + oldObject.metadata.name + ' {{ $ofClaims }}-'
      {{- else }}
      {{- $it := empty $kind | ternary "oldObject" "params" }}
      messageExpression: >-
        {{ $it }}.kind + ' ' + request.namespace + '/' + {{ $it }}.metadata.name + ' is protected from deletion. ' +
        {{- if $kind }}
        'Deleting its namespace deletes every claim and key there, and erases each volume whose reclaim policy is not Retain. ' +
        {{- else }}
        'If you only edited it, a forced apply is deleting it because the edit is invalid: keep the label, and run garage-holdfast lint. ' +
        {{- end }}
        'To allow the deletion, remove the label {{ $label }} from its manifest and apply it, or run: ' +
        'kubectl label -n ' + request.namespace + ' ' + {{ $it }}.kind.lowerAscii() + ' ' + {{ $it }}.metadata.name + ' {{ $label }}-'
      {{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "holdfast.labels" $ | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  {{- if $kind }}
  # Without a namespace, this finds the protected objects of the one that is being deleted.
  paramRef:
    selector:
      matchExpressions: {{ toJson $protected }}
    parameterNotFoundAction: Allow
  {{- end }}
{{- end }}
{{- end }}
