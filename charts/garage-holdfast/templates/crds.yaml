{{- if .Values.crds.install }}
{{- $root := . }}
{{- if not (.Files.Glob "files/crds/*.yaml") }}
{{- fail "this copy of the chart has no files/crds, so it cannot install the CustomResourceDefinitions: copy the whole charts/garage-holdfast directory again, or set crds.install=false and apply the output of `garage-holdfast crds`" }}
{{- end }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $crd := $root.Files.Get $path | fromYaml }}
{{- $install := true }}
{{- if has $crd.spec.names.kind (list "GarageBucket" "GarageKey" "GarageReferenceGrant") }}
{{- /* Helm refuses to manage a CRD that another release or tool created. The operator works with that one too. */}}
{{- $live := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" $crd.metadata.name }}
{{- $owner := dig "metadata" "annotations" dict $live }}
{{- $ours := and (eq (get $owner "meta.helm.sh/release-name") $root.Release.Name) (eq (get $owner "meta.helm.sh/release-namespace") $root.Release.Namespace) }}
{{- $install = or $ours (and (not $live) (include "holdfast.buckets" $root)) }}
{{- end }}
{{- $_ := set $crd.metadata "labels" (include "holdfast.labels" $root | fromYaml) }}
{{- $annotations := default dict $crd.metadata.annotations }}
{{- $_ := set $annotations "helm.sh/resource-policy" "keep" }}
{{- if eq $crd.spec.names.kind "GarageCluster" }}
{{- /* The leader or cert-manager injects the CA bundle later. */}}
{{- if eq $root.Values.certs.source "cert-manager" }}
{{- $_ := set $annotations "cert-manager.io/inject-ca-from" (printf "%s/%s-webhook" $root.Release.Namespace (include "holdfast.name" $root)) }}
{{- end }}
{{- $service := dict "name" (include "holdfast.name" $root) "namespace" $root.Release.Namespace "path" "/convert" "port" 443 }}
{{- $_ := set $crd.spec "conversion" (dict "strategy" "Webhook" "webhook" (dict "conversionReviewVersions" (list "v1") "clientConfig" (dict "service" $service))) }}
{{- end }}
{{- $_ := set $crd.metadata "annotations" $annotations }}
{{- if $install }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
{{- end }}
