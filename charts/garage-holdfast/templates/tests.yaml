{{- /* `helm test`: checks that the CRDs exist and that the webhooks respond to the API server. It stores nothing. */}}
{{- $name := printf "%s-test" (include "holdfast.name" .) }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  annotations: {{- merge (dict "helm.sh/hook-weight" "-2") $hook | toYaml | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  annotations: {{- merge (dict "helm.sh/hook-weight" "-2") $hook | toYaml | nindent 4 }}
rules:
  # Used only for a dry run.
  - apiGroups: [garage.rajsingh.info]
    resources: [garageclusters]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  annotations: {{- merge (dict "helm.sh/hook-weight" "-1") $hook | toYaml | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}-{{ .Release.Namespace }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: garage-holdfast-test
    app.kubernetes.io/instance: {{ .Release.Name }}
    sidecar.istio.io/inject: "false"
  annotations: {{- merge (dict "linkerd.io/inject" "disabled") $hook | toYaml | nindent 4 }}
spec:
  serviceAccountName: {{ $name }}
  restartPolicy: Never
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- /* This image runs as root, so it needs a user unless OpenShift assigns one. */}}
  {{- $user := .Capabilities.APIVersions.Has "security.openshift.io/v1" | ternary (dict) (dict "runAsUser" 65532 "runAsGroup" 65532) }}
  securityContext: {{- merge (include "holdfast.podSecurityContext" . | fromYaml) $user | toYaml | nindent 4 }}
  containers:
    - name: verdict
      image: {{ .Values.tests.image }}
      command: [sh, -ec]
      args:
        - |
          # The hold names no Node, so rule V1 must refuse it.
          said=$(kubectl create --dry-run=server --validate=false -f - 2>&1 <<'MANIFEST' || true
          apiVersion: garage.rajsingh.info/v1beta2
          kind: GarageCluster
          metadata:
            name: holdfast-test
            namespace: {{ first (append .Values.watch.namespaces "default") }}
            annotations:
              garage.rajsingh.info/node-local-out-of-service: pool
          spec:
            storage:
              replicas: 0
          MANIFEST
          )
          echo "$said"
          case $said in *V1*) echo "the webhooks answer" ;; *) exit 1 ;; esac
      {{- with .Values.resources }}
      resources: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
