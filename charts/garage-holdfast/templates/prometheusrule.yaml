{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "holdfast.name" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "holdfast.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    - name: garage-holdfast
      rules:
        - alert: GarageProofStalled
          expr: >-
            garage_holdfast_condition{type="FullyReplicated",reason="Stalled"} == 1
          for: 10m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              The proof of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} makes no progress.
            description: >-
              kubectl holdfast status shows the node; kubectl holdfast explain Stalled says what to do.
        - alert: GarageMetadataMayBeLost
          expr: >-
            garage_holdfast_condition{type="FullyReplicated",reason="MetadataMayBeLost"} == 1
          for: 5m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              The metadata of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} may be lost.
            description: >-
              Do not wipe a disk or run a blocks repair. kubectl holdfast status shows what was seen and how to recover.
        - alert: GarageBlockErrors
          expr: >-
            garage_holdfast_block_errors > 0
          for: 2h
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              Nodes of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} miss {{ `{{ $value }}` }} blocks.
            description: >-
              Garage retries up to an hour apart. If they stay, a block may be missing on every replica: see the documentation. An empty error list right after a retry proves nothing.
        - alert: GarageNodeDeferredLong
          expr: >-
            time() - garage_holdfast_deferred_since_timestamp_seconds > 3600
          for: 5m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              A storage node of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is put off for more than an hour.
            description: >-
              Bring the node back; one whose repair failed three times needs a new verify-redundancy token.
        - alert: GarageHoldLong
          expr: >-
            (time() - garage_holdfast_service_start_timestamp_seconds > 86400) and on (namespace, cluster) (garage_holdfast_service_phase{operation="OutOfService",phase!="InService"} == 1)
          for: 5m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              A member of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is held out of service for more than a day.
            description: >-
              Finish the service and release the hold. Until then one more failure is an outage.
        - alert: GarageReplacementNotSettling
          expr: >-
            (time() - garage_holdfast_service_phase_start_timestamp_seconds > 900) and on (namespace, cluster) (garage_holdfast_service_phase{operation="ReplaceIdentity",phase=~"Applying|Settling|RepairingPins"} == 1)
          for: 1m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              A replacement of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} does not settle.
            description: >-
              Bring every other storage node up at once: until it settles, one more failure stops reads and writes.
        - alert: GarageRolloutStands
          expr: >-
            time() - garage_holdfast_member_rollout_since_timestamp_seconds > 7200
          for: 5m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              The rollout of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has renewed no member for two hours.
            description: >-
              The condition StorageRolloutReady says what the next member waits for.
        - alert: GarageNodeWithoutRoom
          expr: >-
            garage_holdfast_storage_nodes{state="without_room"} > 0
          for: 5m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              {{ `{{ $value }}` }} storage nodes of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} have no room.
            description: >-
              Free or add space. Garage acknowledges writes that such a node misses and reports no error.
        - alert: GarageMemberFails
          expr: >-
            garage_holdfast_condition{type="NodeLocalPoolsReady",reason="MemberFails"} == 1
          for: 2m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              A member of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} runs and fails its clients.
            description: >-
              The condition NodeLocalPoolsReady names the member and what to do. One more failure is an outage.
        - alert: GarageMemberAway
          expr: >-
            sum by (namespace, cluster) (garage_holdfast_condition{type="NodeLocalPoolsReady",status!="True",reason!~"MemberFails|NotManaged|OutOfService|RemovalNotManaged|Stopping|Suspended"}) > 0
          for: 30m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              The pools of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} are not whole.
            description: >-
              The condition NodeLocalPoolsReady names the member and what to do. One more failure may be an outage.
        - alert: GarageQuorumAtRisk
          expr: >-
            garage_holdfast_condition{type="QuorumAtRisk",status="True"} == 1
          for: 1m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              Partitions of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} have lost their write quorum.
            description: >-
              Client writes fail. Bring storage nodes back at once: kubectl holdfast status shows which are away.
        - alert: GarageProofFell
          expr: >-
            (garage_holdfast_condition{type="FullyReplicated",reason="NotVerified"} == 1) and on (namespace, cluster) (garage_holdfast_verified_timestamp_seconds > 0)
          for: 30m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              The proof of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} does not stand any more.
            description: >-
              Its redundancy is not known since a change or an outage. When every member is back, ask for a new one: kubectl holdfast verify.
        - alert: GarageCertificateExpires
          expr: >-
            (garage_holdfast_certificate_not_after_timestamp_seconds > 0) - time() < 86400
          for: 1h
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              The certificate of the webhooks ends within a day.
            description: >-
              Look at the log of garage-holdfast for certificates; with cert-manager at the Certificate.
        - alert: GarageWebhookFailing
          expr: >-
            sum by (pod, instance) (rate(garage_holdfast_webhook_requests_total{result=~"broken|deadline|overload"}[5m])) > 0 or sum by (pod, instance) (rate(garage_holdfast_webhook_verdicts_total{verdict=~"undecided|unreadable"}[5m])) > 0
          for: 10m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              A replica of garage-holdfast cannot answer requests of the API server.
            description: >-
              Look at its log. With failurePolicy Fail, edits that touch our annotations are refused meanwhile.
        - alert: GarageHoldfastNoLeader
          expr: >-
            sum(garage_holdfast_leader) == 0 or absent(garage_holdfast_leader)
          for: 5m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              No replica of garage-holdfast leads: nothing is observed, proven, held or refilled.
            description: >-
              Look at the Pods and at the Lease. Refusals at apply time need any ready replica, not the leader.
        - alert: GarageAnotherController
          expr: >-
            garage_holdfast_condition{type=~"AnotherController|StatusPruned",status="True"} == 1
          for: 5m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              garage-holdfast does not act on {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }}: {{ `{{ $labels.reason }}` }}.
            description: >-
              kubectl holdfast explain {{ `{{ $labels.reason }}` }} says what to do.
        {{- if gt (int .notVerifiedDays) 0 }}
        - alert: GarageNotVerified
          expr: >-
            time() - garage_holdfast_verified_timestamp_seconds > {{ mul (int $.Values.metrics.prometheusRule.notVerifiedDays) 86400 }}
          for: 1h
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              The redundancy of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} was not proven for long.
            description: >-
              Request a proof in a quiet hour: kubectl holdfast verify.
        {{- end }}
{{- end }}
{{- end }}
