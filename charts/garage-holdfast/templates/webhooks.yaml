{{- $members := include "holdfast.members" . | fromJson }}
{{- $name := include "holdfast.name" . }}
{{- /* The changes that the webhooks validate. An outage of the operator cannot block any other request. */}}
{{- $validated := include "holdfast.annotationKeys" (list . "files/validated-annotations.yaml") }}
{{- $removal := include "holdfast.annotationKeys" (list . "files/removal-annotations.yaml") }}
{{- $pools := "object.?spec.?storage.?nodeLocalPools" }}
{{- $gateway := "object.?spec.?gateway" }}
{{- $untested := "object.?spec.?image.hasValue() && !object.spec.image.matches(':v?2[.][0-9]+([.+@-][^/]*)?$')" }}
{{- $verification := "?spec.?layoutManagement.?redundancyVerification[?k]" }}
{{- $scheduled := "['interval', 'schedule', 'timeZone']" }}
{{- /* v1beta1 and the scale subresource have the replicas directly in the spec. */}}
{{- $replicas := "?spec.?storage.?replicas.orValue(%s.?spec.?replicas.orValue(0))" }}
{{- $now := printf (print "object." $replicas) "object" }}
{{- $before := printf (print "oldObject." $replicas) "oldObject" }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ $name }}-{{ .Release.Namespace }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
  {{- if eq .Values.certs.source "cert-manager" }}
  annotations:
    cert-manager.io/inject-ca-from: {{ .Release.Namespace }}/{{ $name }}-webhook
  {{- end }}
webhooks:
  - name: garageclusters.holdfast.garage.rajsingh.info
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: {{ .Values.webhooks.failurePolicy }}
    timeoutSeconds: 5
    matchPolicy: Equivalent
    clientConfig:
      service:
        name: {{ $name }}
        namespace: {{ .Release.Namespace }}
        path: /validate-garage-rajsingh-info-v1beta2-garagecluster
        port: 443
    namespaceSelector: {{- include "holdfast.namespaceSelector" . | nindent 6 }}
    rules:
      - apiGroups: [garage.rajsingh.info]
        # Both versions, so that a request arrives in the version that its client wrote (V12).
        apiVersions: [v1beta1, v1beta2]
        operations: [CREATE, UPDATE]
        resources: [garageclusters{{ if $members.manage }}, garageclusters/scale{{ end }}]
        scope: Namespaced
    matchConditions:
      - name: touches-annotations-pools-or-transport
        expression: >-
          request.operation == 'CREATE'
          ? ({{ $validated }}.exists(k, object.metadata.?annotations[?k].hasValue())
          {{- if $members.manage }}
          || object.?spec.?storage.?metadata.hasValue() || object.?spec.?storage.?data.hasValue() || ({{ $untested }})
          || object.?spec.?storage.?metadataSnapshotsDir.hasValue() || object.?spec.?blocks.?size.hasValue()
          {{- end }}
          || {{ $scheduled }}.exists(k, object.{{ $verification }}.hasValue())
          || ['schedule', 'timeZone'].exists(k, object.?spec.?offSiteCopy[?k].hasValue())
          || {{ $pools }}.hasValue() || {{ $gateway }}.hasValue())
          : ({{ $validated }}.exists(k, object.metadata.?annotations[?k] != oldObject.metadata.?annotations[?k])
          || {{ $pools }} != oldObject.?spec.?storage.?nodeLocalPools
          || {{ $gateway }} != oldObject.?spec.?gateway
          || {{ $scheduled }}.exists(k, object.{{ $verification }}.hasValue()
          && object.{{ $verification }} != oldObject.{{ $verification }})
          || ['schedule', 'timeZone'].exists(k, object.?spec.?offSiteCopy[?k].hasValue()
          && object.?spec.?offSiteCopy[?k] != oldObject.?spec.?offSiteCopy[?k])
          {{- if $members.manage }}
          || {{ $now }} < {{ $before }} || ({{ $now }} > 0 && {{ $before }} == 0)
          || object.?spec.?storage.?metadata != oldObject.?spec.?storage.?metadata
          || object.?spec.?storage.?data != oldObject.?spec.?storage.?data
          || object.?spec.?storage.?metadataSnapshotsDir != oldObject.?spec.?storage.?metadataSnapshotsDir
          || object.?spec.?blocks.?size != oldObject.?spec.?blocks.?size
          {{- end }}
          || (({{ $members.manage }} || {{ $pools }}.hasValue()) && object.?spec.?image != oldObject.?spec.?image && {{ $untested }})
          || (({{ $pools }}.hasValue() || {{ $gateway }}.hasValue())
          && object.metadata.?annotations != oldObject.metadata.?annotations)
          || (({{ $members.manage }} || {{ $pools }}.hasValue() || object.metadata.?annotations[?'garage.rajsingh.info/v1beta2-node-local-pools'].hasValue())
          && (object.?spec.?database.?engine != oldObject.?spec.?database.?engine
          || object.?spec.?replication.?factor != oldObject.?spec.?replication.?factor
          || object.?spec.?updateStrategy != oldObject.?spec.?updateStrategy)))
  - name: garagenodes.holdfast.garage.rajsingh.info
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: {{ .Values.webhooks.failurePolicy }}
    timeoutSeconds: 5
    matchPolicy: Equivalent
    clientConfig:
      service:
        name: {{ $name }}
        namespace: {{ .Release.Namespace }}
        path: /validate-garage-rajsingh-info-v1beta1-garagenode
        port: 443
    namespaceSelector: {{- include "holdfast.namespaceSelector" . | nindent 6 }}
    rules:
      - apiGroups: [garage.rajsingh.info]
        apiVersions: [v1beta1]
        operations: [CREATE, UPDATE]
        resources: [garagenodes, garagenodes/status]
        scope: Namespaced
    {{- $pin := "'garage.rajsingh.info/node-local-pool-recovery-node-id'" }}
    matchConditions:
      - name: touches-the-pin-the-identity-or-the-volumes
        expression: >-
          request.operation == 'CREATE'
          ? (object.metadata.?annotations[?{{ $pin }}].hasValue() || ({{ $members.manage }} && object.?spec.?storage.hasValue()))
          : (object.metadata.?annotations[?{{ $pin }}] != oldObject.metadata.?annotations[?{{ $pin }}]
          || ({{ $members.manage }} && object.?spec.?storage != oldObject.?spec.?storage)
          || ({{ $members.manage }} && {{ $removal }}.exists(k,
          object.metadata.?annotations[?k].hasValue() && object.metadata.?annotations[?k] != oldObject.metadata.?annotations[?k]))
          || object.?status.?nodeId != oldObject.?status.?nodeId)
  {{- /* A disabled webhook stays, without rules. If another tool injects its caBundle by server-side apply, omitting the
  webhook would leave an invalid remainder and fail the upgrade. */}}
  - name: buckets.holdfast.garage.rajsingh.info
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: {{ .Values.webhooks.failurePolicy }}
    timeoutSeconds: 5
    matchPolicy: Equivalent
    clientConfig:
      service:
        name: {{ $name }}
        namespace: {{ .Release.Namespace }}
        path: /validate-garage-rajsingh-info-v1beta1-buckets
        port: 443
    namespaceSelector: {{- include "holdfast.namespaceSelector" . | nindent 6 }}
    {{- if include "holdfast.buckets" . }}
    rules:
      - apiGroups: [garage.rajsingh.info]
        apiVersions: [v1beta1]
        operations: [CREATE, UPDATE]
        resources: [garagebuckets, garagekeys, garagereferencegrants]
        scope: Namespaced
    {{- end }}
    matchConditions:
      - name: touches-the-spec
        expression: request.operation == 'CREATE' || object.?spec != oldObject.?spec
  {{- /* It only warns, so it sees every change of a spec, and an outage of the operator blocks none of them. */}}
  - name: warnings.holdfast.garage.rajsingh.info
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: 2
    matchPolicy: Equivalent
    clientConfig:
      service:
        name: {{ $name }}
        namespace: {{ .Release.Namespace }}
        path: /warn-garage-rajsingh-info
        port: 443
    namespaceSelector: {{- include "holdfast.namespaceSelector" . | nindent 6 }}
    {{- if $members.manage }}
    rules:
      - apiGroups: [garage.rajsingh.info]
        apiVersions: [v1beta1, v1beta2]
        operations: [CREATE, UPDATE]
        resources: [garageclusters, garagenodes]
        scope: Namespaced
    {{- end }}
    matchConditions:
      - name: changes-the-spec
        expression: request.operation == 'CREATE' || object.?spec != oldObject.?spec
{{- if eq .Values.certs.source "cert-manager" }}
{{- if not .Values.certs.certManager.issuerRef.name }}
{{- /* A CA that outlives the serving certificate. A self-signed serving certificate would be a new CA at each renewal. The API
server would trust it immediately, and every call would fail until the kubelet refreshed the volume. */}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-webhook-root
  namespace: {{ .Release.Namespace }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-webhook-ca
  namespace: {{ .Release.Namespace }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}-webhook-ca
  isCA: true
  commonName: {{ $name }}-webhook-ca
  # Ten years. A renewal keeps the key, so the old and the new CA verify each other's certificates.
  duration: 87600h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Never
  issuerRef:
    name: {{ $name }}-webhook-root
    kind: Issuer
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-webhook
  namespace: {{ .Release.Namespace }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  ca:
    secretName: {{ $name }}-webhook-ca
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-webhook
  namespace: {{ .Release.Namespace }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}-webhook
  dnsNames:
    - {{ $name }}.{{ .Release.Namespace }}.svc
    - {{ $name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain | default "cluster.local" }}
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    {{- if .Values.certs.certManager.issuerRef.name }}
    {{- toYaml .Values.certs.certManager.issuerRef | nindent 4 }}
    {{- else }}
    name: {{ $name }}-webhook
    kind: Issuer
    {{- end }}
{{- end }}
