{{- /* The API server evaluates these policies itself, so they hold while the operator is down. They go by labels, which the operator
sets on the claims and GarageNodes of members. A claim cannot be a parameter: once the last binding for a built-in kind is deleted, the API
server never watches that kind again. `helm upgrade --reuse-values` may pass no `deletionProtection` at all. */}}
{{- if ne (toString (default dict .Values.deletionProtection).enabled) "false" }}
{{- $label := "garage.rajsingh.info/deletion-protection" }}
{{- $ofClaims := "garage.rajsingh.info/protected-by" }}
{{- $protected := list (dict "key" $label "operator" "Exists") (dict "key" $label "operator" "NotIn" "values" (list "false")) }}
{{- $namespaces := dict "namespaces-of-sites" "GarageCluster" "namespaces-of-members" "GarageNode" "namespaces-of-buckets" "GarageBucket" "namespaces-of-keys" "GarageKey" }}
{{- range $policy := concat (list "objects" "claims") (keys $namespaces | sortAlpha) }}
{{- $name := printf "%s-%s-protect-%s" (include "holdfast.name" $) $.Release.Namespace $policy }}
{{- $kind := get $namespaces $policy }}
{{- $isOfMember := or (eq $policy "claims") (eq $kind "GarageNode") }}
{{- $it := empty $kind | ternary "oldObject" "params" }}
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
      {{- if $isOfMember }}
      {{- $site := printf "%s.metadata.labels['%s']" $it $ofClaims }}
      messageExpression: >-
        'this {{ empty $kind | ternary "claim" "namespace" }} holds data of GarageCluster ' + {{ $site }} + ', and is protected from deletion. ' +
        {{- if not $kind }}
        'To replace a disk, run kubectl holdfast replace-disk. ' +
        {{- end }}
        'To tear the site down, which can erase its data, run this, wait a few seconds and try again: ' +
        '`kubectl label -n ' + request.namespace + ' garagecluster ' + {{ $site }} + ' {{ $label }}=false --overwrite`. ' +
        {{- if $kind }}
        'If the GarageCluster is gone or the operator is down, run: `kubectl label -n ' + request.namespace +
        ' pvc,garagenodes -l {{ $ofClaims }}=' + {{ $site }} + ' {{ $ofClaims }}-`'
        {{- else }}
        'If the GarageCluster is gone, the operator is down or no running member uses the claim, run: ' +
        '`kubectl label -n ' + request.namespace + ' pvc ' + oldObject.metadata.name + ' {{ $ofClaims }}-`'
        {{- end }}
      {{- else }}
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
      matchExpressions: {{ $isOfMember | ternary (list (dict "key" $ofClaims "operator" "Exists")) $protected | toJson }}
    parameterNotFoundAction: Allow
  {{- end }}
{{- end }}
{{- end }}
