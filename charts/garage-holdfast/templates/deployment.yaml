{{- $members := include "holdfast.members" . | fromJson -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "holdfast.name" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "holdfast.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels: {{- include "holdfast.selector" . | nindent 6 }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  template:
    metadata:
      labels:
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "holdfast.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "holdfast.name" . }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      # Covers the drain (10 s) and the requests that are still in flight after it.
      terminationGracePeriodSeconds: 30
      securityContext: {{- include "holdfast.podSecurityContext" . | nindent 8 }}
      containers:
        - name: garage-holdfast
          image: {{ include "holdfast.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            - --pools-manage={{ $members.manage }}
            {{- if ne (include "holdfast.buckets" . | empty | not) $members.manage }}
            - --buckets-manage={{ not $members.manage }}
            {{- end }}
            {{- with $members.garageTag }}
            - --garage-tag={{ . }}
            {{- end }}
            - --webhook-listen=[::]:8443
            - --metrics-listen=[::]:8080
            - --service={{ include "holdfast.name" . }}
            - --lease={{ include "holdfast.name" . }}
            {{- if eq .Values.certs.source "self-signed" }}
            - --certs-source=self-signed
            - --certs-secret={{ include "holdfast.name" . }}-ca
            - --inject-webhook-configuration={{ include "holdfast.name" . }}-{{ .Release.Namespace }}
            - --inject-crd=garageclusters.garage.rajsingh.info
            {{- else }}
            - --certs-source=files
            - --certs-dir=/var/run/certs
            {{- end }}
            {{- range .Values.watch.namespaces }}
            - --namespace={{ . }}
            {{- end }}
            {{- with .Values.clusterDomain }}
            - --cluster-domain={{ . }}
            {{- end }}
            - --log-format={{ .Values.log.format }}
          env:
            - name: HOLDFAST_LOG
              value: {{ .Values.log.level | quote }}
            {{- if and $members.manage $members.postponeLifecycle }}
            - name: HOLDFAST_IMAGE
              value: {{ include "holdfast.image" . | quote }}
            {{- end }}
            {{- with .Values.tracing.otlpEndpoint }}
            - name: OTEL_EXPORTER_OTLP_ENDPOINT
              value: {{ . | quote }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          ports:
            - name: webhooks
              containerPort: 8443
            - name: metrics
              containerPort: 8080
          readinessProbe:
            httpGet:
              path: /readyz
              port: metrics
            periodSeconds: 2
            failureThreshold: 1
          livenessProbe:
            httpGet:
              path: /healthz
              port: metrics
            initialDelaySeconds: 5
            periodSeconds: 10
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          {{- if eq .Values.certs.source "cert-manager" }}
          volumeMounts:
            - name: certs
              mountPath: /var/run/certs
              readOnly: true
          {{- end }}
      {{- if eq .Values.certs.source "cert-manager" }}
      volumes:
        - name: certs
          secret:
            secretName: {{ include "holdfast.name" . }}-webhook
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          # Otherwise the old replicas count during an upgrade, and the new ones can end up on one Node.
          matchLabelKeys: [pod-template-hash]
          labelSelector:
            matchLabels: {{- include "holdfast.selector" . | nindent 14 }}
        {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
