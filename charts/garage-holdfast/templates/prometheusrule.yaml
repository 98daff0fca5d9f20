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
              The proof of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is not making progress.
            description: >-
              Run kubectl holdfast status to find the node, and kubectl holdfast explain Stalled for the next step.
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
              Nodes of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} are missing {{ `{{ $value }}` }} blocks.
            description: >-
              Garage retries at intervals of up to an hour. If the errors persist, see "A block missing on every replica" in the manual. An empty error list right after a retry proves nothing.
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
              A storage node of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has been deferred by the proof for more than an hour.
            description: >-
              Bring the node back. If its repair failed three times, set a new verify-redundancy token.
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
              A member of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has been out of service for more than a day.
            description: >-
              Finish the maintenance and release the hold. Until then, one more failure causes an outage.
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
              The layout of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has not settled after a replacement.
            description: >-
              Bring every other storage node up immediately. Until the layout settles, one more failure stops reads and writes.
        - alert: GarageRemovalStalled
          expr: >-
            garage_holdfast_condition{type="MemberRemoved",reason=~"Stalled|Refused"} == 1
          for: 10m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              The removal of a member of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is not making progress.
            description: >-
              Keep the member's disk. The MemberRemoved condition shows what the removal is waiting for.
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
              The rollout of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has not finished a member for two hours.
            description: >-
              The StorageRolloutReady condition shows what the rollout is waiting for.
        - alert: GarageSnapshotsFailing
          expr: >-
            garage_holdfast_member_snapshots_failing == 1
          for: 15m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              The metadata snapshots of {{ `{{ $labels.member }}` }} in {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} fail.
            description: >-
              Read the member's log, and check the free space of its snapshot directory, which failed attempts can fill.
              kubectl holdfast status shows the age of its last snapshot.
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
              {{ `{{ $value }}` }} storage nodes of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} have no free space.
            description: >-
              Free or add space. A full node misses writes, but Garage acknowledges them and reports no error.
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
              A member of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is running but returns errors to clients.
            description: >-
              The NodeLocalPoolsReady condition names the member and the next step. One more failure causes an outage.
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
              The members of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} have not been ready for 30 minutes.
            description: >-
              The NodeLocalPoolsReady condition names the member and the next step. One more failure may cause an outage.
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
              Bring the storage nodes back immediately, because client writes are failing. kubectl holdfast status shows which nodes are down.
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
              The proof of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is no longer valid.
            description: >-
              A change or an outage invalidated it, so redundancy is unknown. When every member is up, request a new proof with kubectl holdfast verify.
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
              The webhook certificate expires within a day.
            description: >-
              Check the operator's log for certificate errors. With cert-manager, check the Certificate.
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
              A replica of garage-holdfast is failing webhook requests from the API server.
            description: >-
              Check its log. With failurePolicy Fail, the API server rejects changes to the operator's annotations until this is fixed.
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
              garage-holdfast has no leader, so no proof, hold or replacement makes progress and no status is updated.
            description: >-
              Check the operator's Pods and its Lease. The admission webhook keeps working as long as any replica is ready.
        - alert: GarageBucketsVanished
          expr: >-
            sum(garage_holdfast_buckets_vanished) > 0
          for: 1m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            summary: >-
              A Garage has lost buckets or keys that it had, so garage-holdfast creates nothing in it.
            description: >-
              Run kubectl get garagebuckets,garagekeys -A -o wide, and follow the message of an object with the reason LossUnconfirmed.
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
              garage-holdfast has stopped acting on {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }}: {{ `{{ $labels.reason }}` }}.
            description: >-
              Run kubectl holdfast explain {{ `{{ $labels.reason }}` }} for the next step.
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
              The redundancy of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has not been verified recently.
            description: >-
              Request a proof with kubectl holdfast verify when traffic is low.
        {{- end }}
{{- end }}
{{- end }}
