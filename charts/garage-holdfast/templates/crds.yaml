{{- /* Which release owns a CRD in the cluster: "this", "other", or "none" if it does not exist. */}}
{{- define "holdfast.crdOwner" -}}
{{- $release := (first .).Release -}}
{{- $live := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" (last .) -}}
{{- $owner := dig "metadata" "annotations" dict $live -}}
{{- if not $live -}}none
{{- else if and (eq (get $owner "meta.helm.sh/release-name") $release.Name) (eq (get $owner "meta.helm.sh/release-namespace") $release.Namespace) -}}this
{{- else -}}other
{{- end -}}
{{- end -}}
{{- if .Values.crds.install }}
{{- $root := . }}
{{- if not (.Files.Glob "files/crds/*.yaml") }}
{{- fail "this copy of the chart has no files/crds, so it cannot install the CustomResourceDefinitions: copy the whole charts/garage-holdfast directory again, or set crds.install=false and apply the output of `garage-holdfast crds`" }}
{{- end }}
{{- $migrates := eq (include "holdfast.crdOwner" (list . "garageclusters.garage.rajsingh.info")) "other" }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $crd := $root.Files.Get $path | fromYaml }}
{{- $install := true }}
{{- if has $crd.spec.names.kind (list "GarageBucket" "GarageKey" "GarageReferenceGrant") }}
{{- /* Helm refuses a CRD of another release or tool unless it has --take-ownership, which a migration needs anyway (N103). */}}
{{- $owner := include "holdfast.crdOwner" (list $root $crd.metadata.name) }}
{{- $install = or (eq $owner "this") (and (include "holdfast.buckets" $root) (or (eq $owner "none") $migrates)) }}
{{- end }}
{{- $_ := set $crd.metadata "labels" (include "holdfast.labels" $root | fromYaml) }}
{{- $annotations := default dict $crd.metadata.annotations }}
{{- $_ := set $annotations "helm.sh/resource-policy" "keep" }}
{{- /* Argo CD honours the policy above only when an Application is deleted. It renders without `lookup`, so a change of the values
can drop a CRD from the output, and pruning that would delete all of its objects. */}}
{{- $_ := set $annotations "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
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
