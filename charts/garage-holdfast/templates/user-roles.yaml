{{- /* Roles that an administrator can bind to users. `helm upgrade --reuse-values` may pass no `userRoles` at all. */}}
{{- $roles := default dict .Values.userRoles }}
{{- if $roles.enabled }}
{{- $name := include "holdfast.name" . }}
{{- $labels := include "holdfast.labels" . }}
# Bind it in a namespace: reading every Garage object.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-view
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [garage.rajsingh.info]
    resources: [garageclusters, garagenodes, garagebuckets, garagekeys, garagereferencegrants]
    verbs: [get, list, watch]
---
# Bind it in a namespace: managing buckets and keys.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-buckets
  labels: {{- $labels | nindent 4 }}
    {{- if $roles.aggregateBuckets }}
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    {{- end }}
rules:
  - apiGroups: [garage.rajsingh.info]
    resources: [garagebuckets, garagekeys]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
---
# Bind it in a namespace, together with the role admin: managing sites.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-sites
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [garage.rajsingh.info]
    resources: [garageclusters, garagenodes, garagebuckets, garagekeys, garagereferencegrants]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
---
# Bind it for the whole cluster: what the plugin reads to check that a status is current, and to show kept volumes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-status
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes, persistentvolumes]
    verbs: [get, list]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [list]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ $name }}]
    verbs: [get]
---
# Bind it for the whole cluster: keeping the old volumes of a member on claims, and declaring its Node off.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-volumes
  labels: {{- $labels | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes, persistentvolumes]
    verbs: [patch]
{{- else if $roles.aggregateBuckets }}
{{- fail "userRoles.aggregateBuckets is set, but the roles are not created: set userRoles.enabled too" }}
{{- end }}
