{{- $members := include "holdfast.members" . | fromJson }}
{{- $disks := .Values.diskReplacement | default dict }}
{{- $name := include "holdfast.name" . }}
{{- $labels := include "holdfast.labels" . }}
{{- /* In the release's own namespace: the Lease and the Secret of the certificate authority. */}}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ $name }}]
    verbs: [get, update]
  {{- if eq .Values.certs.source "self-signed" }}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ $name }}-ca]
    verbs: [get, update]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
---
# Cluster-scoped resources: Nodes, and the two objects that hold the CA bundle.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}-cluster
  labels: {{- $labels | nindent 4 }}
rules:
  # patch: the activation label (pools, holds) and the records of a member's identity (pools, replacements).
  # taint is no verb of Kubernetes. The operator asks for it before it declares a Node out of service.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch, patch{{ if eq (toString $disks.taintNodes) "true" }}, taint{{ end }}]
  {{- if $members.manage }}
  # A disk replacement deletes a claim only after it has seen that the volume is retained.
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list{{ if eq (toString $disks.patchVolumes) "true" }}, patch{{ end }}]
  # A rebuild stops a member only if its new claims can get volumes.
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [list]
  {{- end }}
  {{- if include "holdfast.buckets" . }}
  # A GarageReferenceGrant can select namespaces by label, and nothing is deleted in Garage with the namespace of its cluster.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [list, watch]
  {{- end }}
  {{- if eq .Values.certs.source "self-signed" }}
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [{{ $name }}-{{ .Release.Namespace }}]
    verbs: [get, list, watch, patch]
  # Needed even with crds.install=false: a CRD that uses this conversion webhook must trust the next CA.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [garageclusters.garage.rajsingh.info]
    verbs: [get, list, watch, patch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}-cluster
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ .Release.Namespace }}-cluster
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
---
# In every watched namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}-site
  labels: {{- $labels | nindent 4 }}
rules:
  # patch: the pools' annotations, and the field ownership of a request that Flux would remove.
  - apiGroups: [garage.rajsingh.info]
    resources: [garageclusters]
    verbs: [get, list, watch, patch]
  - apiGroups: [garage.rajsingh.info]
    resources: [garageclusters/status]
    verbs: [patch]
  # delete: the GarageNode of a removed machine, after another member has taken over its role.
  - apiGroups: [garage.rajsingh.info]
    resources: [garagenodes]
    verbs: [list, watch, patch{{ if $members.manage }}, create, delete{{ end }}]
  # A replacement updates the identity, even with pools.manage=false.
  - apiGroups: [garage.rajsingh.info]
    resources: [garagenodes/status]
    verbs: [patch]
  {{- if $members.manage }}
  # Needed to set owner references on the members' objects, if the API server enforces this permission.
  - apiGroups: [garage.rajsingh.info]
    resources: [garageclusters/finalizers, garagenodes/finalizers]
    verbs: [update]
  {{- end }}
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, delete{{ if $members.manage }}, patch{{ end }}]
  {{- if and $members.manage (ne (toString $members.dryRunPods) "false") }}
  # The Pods that check new disks, try images or guard the Nodes of pools, and a dry run that shows whether the next Pod of a member would be admitted.
  - apiGroups: [""]
    resources: [pods]
    verbs: [create]
  {{- end }}
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [get, list, watch{{ if $members.manage }}, create, update{{ end }}]
  # Read by name only: the admin token that the cluster names, and the copies that the Pods mount. update: the owners of a copy.
  # delete: the immutable Secret with the RPC secret, when a change of that is requested.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get{{ if $members.manage }}, create, update, delete{{ end }}]
  # The garage.toml that a Pod mounts determines its quorum and its S3 region. With pools.manage=false it is read by name only.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get{{ if $members.manage }}, list, watch, create, update, delete{{ end }}]
  {{- if $members.manage }}
  # Objects that the operator creates, and watches, only where it runs the members.
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, update, patch, delete]
  # patch: expansion. delete: a claim that never got a volume, or one that the retention policy gives up.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, create, patch, delete]
  # delete: the RPC Services of a publicEndpoint that was removed.
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch, create, update, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch, create, update, delete]
  # spec.monitoring. Read by name, and only for a site that asks for one.
  - apiGroups: [monitoring.coreos.com]
    resources: [servicemonitors]
    verbs: [get, create, update, delete]
  # spec.offSiteCopy. Read only for a site that has one.
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [get, create, update, delete]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [list, create, delete]
  # The keys of an off-site copy. list: also before the RPC secret is changed, because every key must be recoverable without it.
  - apiGroups: [garage.rajsingh.info]
    resources: [garagekeys]
    verbs: [get, list, create, update, delete]
  {{- end }}
  {{- if include "holdfast.buckets" . }}
  # patch: the finalizer, and annotations.
  - apiGroups: [garage.rajsingh.info]
    resources: [garagebuckets, garagekeys]
    verbs: [get, list, watch, patch]
  - apiGroups: [garage.rajsingh.info]
    resources: [garagereferencegrants]
    verbs: [list, watch]
  - apiGroups: [garage.rajsingh.info]
    resources: [garagebuckets/status, garagekeys/status, garagereferencegrants/status]
    verbs: [patch]
  # Needed to set owner references on generated Secrets, if the API server enforces this permission.
  - apiGroups: [garage.rajsingh.info]
    resources: [garagekeys/finalizers]
    verbs: [update]
  # The Secrets of keys, and the records of buckets and keys. The operator lists and watches only those that it generated.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [list, watch, create, update, delete]
  {{- end }}
  # list: when a member's Pod is missing, only an Event says why the API server rejected it.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create{{ if $members.manage }}, list{{ end }}]
{{- if .Values.watch.namespaces }}
{{- range .Values.watch.namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-{{ $.Release.Namespace }}-site
  namespace: {{ . }}
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ $.Release.Namespace }}-site
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ $.Release.Namespace }}
{{- end }}
{{- else }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}-site
  labels: {{- $labels | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ .Release.Namespace }}-site
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
{{- end }}
