{{- /* The annotations that name a section of the manual, from the root context and "PAGE.md#ANCHOR". Receivers of alerts expect
runbook_url to be a URL, so it needs the address of the user's own copy. */}}
{{- define "holdfast.runbook" -}}
{{- $values := (first .).Values.metrics.prometheusRule -}}
runbook: {{ print "docs/src/" (last .) | quote }}
{{- with $values.runbookBaseUrl }}
runbook_url: {{ printf "%s/%s" (trimSuffix "/" .) (replace ".md#" (print (dig "runbookExtension" ".md" $values) "#") (last $)) | quote }}
{{- end }}
{{- end }}
{{- /* The sites whose members the operator has stopped together. A change of the factor reports Stalled if that lasts. One of the RPC
secret has no such reason, so each of its steps gets 15 minutes. A copy of volumes reports progress. */}}
{{- $downtime := `(garage_holdfast_condition{type="ReplicationFactorRaised",reason=~"ClosedToClients|RollingBack"} == 1 or time() - garage_holdfast_operation_progress_timestamp_seconds{operation="change-rpc-secret",stage="Running"} < 900 or garage_holdfast_copying_volumes == 1 and on (namespace, cluster) time() - garage_holdfast_operation_progress_timestamp_seconds{operation="replace-disk",stage="Running"} < 900)` }}
{{- /* The operations that keep a rollout waiting, and that end with a proof. */}}
{{- $long := `garage_holdfast_operation_progress_timestamp_seconds{operation=~"replace-disk|rebuild|removal|raise-factor",stage="Running"}` }}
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
            {{- include "holdfast.runbook" (list $ "troubleshooting.md#the-proof") | nindent 12 }}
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
            {{- include "holdfast.runbook" (list $ "troubleshooting.md#metadata-may-be-lost") | nindent 12 }}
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
            {{- include "holdfast.runbook" (list $ "missing-block.md#1-list-the-blocks-and-their-objects") | nindent 12 }}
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
            {{- include "holdfast.runbook" (list $ "troubleshooting.md#the-proof") | nindent 12 }}
            summary: >-
              A storage node of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has been deferred by the proof for more than an hour.
            description: >-
              Bring the node back. If its repair failed three times, set a new verify-redundancy token.
        # The copy of a large volume holds its member for as long as it takes, and reports progress.
        - alert: GarageHoldLong
          expr: >-
            (time() - garage_holdfast_service_start_timestamp_seconds > 86400) and on (namespace, cluster) (garage_holdfast_service_phase{operation="OutOfService",phase!="InService"} == 1)
            unless on (namespace, cluster) time() - garage_holdfast_operation_progress_timestamp_seconds{operation="replace-disk",stage="Running"} < 3600
          for: 5m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "replace-steps.md#4-release-the-hold") | nindent 12 }}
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
            {{- include "holdfast.runbook" (list $ "troubleshooting.md#disks-and-members") | nindent 12 }}
            summary: >-
              The layout of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has not settled after a replacement.
            description: >-
              Bring every other storage node up immediately. Until the layout settles, one more failure stops reads and writes.
        - alert: GarageFactorChangeStalled
          expr: >-
            max by (namespace, cluster) (
              garage_holdfast_condition{type="ReplicationFactorRaised",reason=~"Stalled|Refused"} == 1
              or garage_holdfast_condition{type="ReplicationFactorRaised",reason="Waiting"} == 1
              and garage_holdfast_condition{type="ReplicationFactorRaised",reason="Waiting"} offset 30m == 1
            )
          for: 2m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "runbook-raise-the-factor.md#the-change-has-stalled") | nindent 12 }}
            summary: >-
              The change of the replication factor of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is not making progress.
            description: >-
              The ReplicationFactorRaised condition shows whether clients are served, and what the change is waiting for.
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
            {{- include "holdfast.runbook" (list $ "runbook-remove-a-member.md#the-removal-does-not-progress") | nindent 12 }}
            summary: >-
              The removal of a member of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is not making progress.
            description: >-
              Keep the member's disk. The MemberRemoved condition shows what the removal is waiting for.
        - alert: GarageOperationStalled
          expr: >-
            (
              time() - garage_holdfast_operation_progress_timestamp_seconds{parent="",stage="Running",operation!="hold"} > 3600
              or time() - garage_holdfast_operation_progress_timestamp_seconds{parent="",operation="replace-disk"} > 3600
            ) unless on (namespace, cluster) garage_holdfast_condition{reason="Stalled"} == 1
          for: 5m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "operations.md#an-operation-does-not-progress") | nindent 12 }}
            summary: >-
              The operation {{ `{{ $labels.operation }}` }} of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has made no progress for an hour.
            description: >-
              A member may be out of service. Run kubectl holdfast status, which says what the operation is waiting for.
        - alert: GarageRebuildStalled
          expr: >-
            garage_holdfast_condition{type="MembersRebuilt",reason=~"Stalled|Refused"} == 1
          for: 10m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "runbook-rebuild-members.md#the-rebuild-does-not-progress") | nindent 12 }}
            summary: >-
              The rolling rebuild of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is not making progress.
            description: >-
              A member may be out of service. Run kubectl holdfast rebuild, which resumes the rebuild or says what it is waiting for.
        - alert: GarageRolloutStands
          expr: >-
            time() - garage_holdfast_member_rollout_since_timestamp_seconds > 7200
            unless on (namespace, cluster) time() - max_over_time({{ $long }}[1h]) < 3600
          for: 5m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "upgrade-garage.md#when-the-new-release-does-not-start") | nindent 12 }}
            summary: >-
              The rollout of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has not finished a member for two hours.
            description: >-
              The StorageRolloutReady condition shows what the rollout is waiting for.
        - alert: GarageFederationTurnLong
          expr: >-
            time() - garage_holdfast_federation_turn_timestamp_seconds > 7200
            unless on (namespace, cluster) time() - {{ $long }} < 3600
          for: 5m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "federation.md#a-site-keeps-the-turn") | nindent 12 }}
            summary: >-
              Site {{ `{{ $labels.holder }}` }} has had the turn of the federation of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} for {{ `{{ $value | humanizeDuration }}` }}.
            description: >-
              No other site can drain a Node, restart a member or replace a disk. Run kubectl holdfast status on that site.
        - alert: GarageFederationConflict
          expr: >-
            garage_holdfast_condition{type="FederationReady",reason=~"SplitLayout|TwoWriters"} == 1
          for: 2m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "federation.md#the-layout-is-split") | nindent 12 }}
            summary: >-
              The federation of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has a conflict: {{ `{{ $labels.reason }}` }}.
            description: >-
              No site changes the layout until it is resolved. With a split layout, clients can get 404 for objects that exist.
        - alert: GarageFederationNotReady
          expr: >-
            sum by (namespace, cluster) (garage_holdfast_condition{type="FederationReady",status!="True",reason!~"NotCoordinated|SplitLayout|TwoWriters"}) > 0
          for: 30m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "federation.md#when-the-federation-is-not-ready") | nindent 12 }}
            summary: >-
              The federation of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has not been ready for 30 minutes.
            description: >-
              The FederationReady condition names the site and the next step.
        - alert: GarageFederationDependsOnSite
          expr: >-
            max by (namespace, cluster, zone) (garage_holdfast_federation_essential_site) == 1
          for: 2h
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "federation.md#keep-a-majority") | nindent 12 }}
            summary: >-
              The federation of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} would have no majority without site {{ `{{ $labels.zone }}` }}.
            description: >-
              While that site is down, keys and buckets cannot be changed, and websites can fail. Spread members and gateways evenly over the sites.
        - alert: GarageGatewayBehind
          expr: >-
            max by (namespace, cluster) (garage_holdfast_gateways{state="Behind"}) > 0
          for: 1m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "gateways.md#a-gateway-is-behind") | nindent 12 }}
            summary: >-
              A gateway of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} may accept revoked keys.
            description: >-
              It receives no changes and has left the Service, but clients that reach its Pod in another way still get answers. The GatewaysReady condition names it.
        - alert: GarageGatewaysNotReady
          expr: >-
            sum by (namespace, cluster) (garage_holdfast_condition{type="GatewaysReady",status!="True",reason!~"Behind|Dormant"}) > 0
          for: 15m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "gateways.md#check-the-gateways") | nindent 12 }}
            summary: >-
              The gateways of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} have not been ready for 15 minutes.
            description: >-
              The GatewaysReady condition names the gateway and the next step. While it is Unknown, a gateway that accepts revoked keys is not noticed.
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
            {{- include "holdfast.runbook" (list $ "snapshots.md#check-them") | nindent 12 }}
            summary: >-
              The metadata snapshots of {{ `{{ $labels.member }}` }} in {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} fail.
            description: >-
              Read the member's log, and check the free space of its snapshot directory, which failed attempts can fill.
              kubectl holdfast status --view long shows the age of its last snapshot.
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
            {{- include "holdfast.runbook" (list $ "full-disk.md#1-find-the-disk") | nindent 12 }}
            summary: >-
              {{ `{{ $value }}` }} storage nodes of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} have no free space.
            description: >-
              Free space, or move to larger disks. A full node misses writes, and uploads fail once too many are full.
        # It has no delay, because the disk watcher reports only a fault that has lasted.
        - alert: GarageDiskFailed
          expr: >-
            max by (namespace, cluster, member, kubernetes_node, volume, fault) (garage_holdfast_member_disk_failed) == 1
          for: 0s
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "runbook-replace-a-disk.md#a-disk-is-dead") | nindent 12 }}
            summary: >-
              The {{ `{{ $labels.volume }}` }} volume of {{ `{{ $labels.member }}` }} on Node {{ `{{ $labels.kubernetes_node }}` }} in {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has failed: {{ `{{ $labels.fault }}` }}.
            description: >-
              Replace it with kubectl holdfast replace-disk -n {{ `{{ $labels.namespace }} {{ $labels.cluster }} {{ $labels.member }}` }} --new {{ `{{ $labels.volume }}` }}.
              If it hangs, if several volumes have failed, or with replication factor 1, follow the DisksHealthy condition instead.
        - alert: GarageMemberFails
          expr: >-
            garage_holdfast_condition{type="NodeLocalPoolsReady",reason="MemberFails"} == 1
            unless on (namespace, cluster) garage_holdfast_member_disk_failed == 1
          for: 2m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "troubleshooting.md#disks-and-members") | nindent 12 }}
            summary: >-
              A member of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is running but returns errors to clients.
            description: >-
              The NodeLocalPoolsReady condition names the member and the next step. One more failure causes an outage.
        - alert: GarageDiskRefused
          expr: >-
            garage_holdfast_condition{type="NodeLocalPoolsReady",reason=~"BlocksWithoutMetadata|DiskRefused"} == 1
          for: 2m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "disk-check.md#the-disk-check") | nindent 12 }}
            summary: >-
              A member of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has the wrong disks.
            description: >-
              The NodeLocalPoolsReady condition names the disk and the next step. Do not wipe a disk before you have read it.
        # The reason WaitingForData hides a member that is down, so it counts while a node does not report.
        - alert: GarageMemberAway
          expr: >-
            sum by (namespace, cluster) (
              garage_holdfast_condition{type="NodeLocalPoolsReady",status!="True",reason!~"BlocksWithoutMetadata|DiskRefused|MemberFails|MovingIn|NotManaged|OutOfService|RemovalNotManaged|Stopping|Suspended|WaitingForData"}
              or garage_holdfast_condition{type="NodeLocalPoolsReady",reason="WaitingForData"} and on (namespace, cluster) garage_holdfast_storage_nodes{state="silent"} > 0
            ) > 0
            unless on (namespace, cluster) {{ $downtime }}
          for: 30m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "troubleshooting.md#disks-and-members") | nindent 12 }}
            summary: >-
              The members of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} have not been ready for 30 minutes.
            description: >-
              The NodeLocalPoolsReady condition names the member and the next step. One more failure may cause an outage.
        - alert: GarageQuorumAtRisk
          expr: >-
            garage_holdfast_condition{type="QuorumAtRisk",status="True",reason!="NoMajority"} == 1
            unless on (namespace, cluster) {{ $downtime }}
          for: 1m
          labels:
            severity: critical
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "troubleshooting.md#disks-and-members") | nindent 12 }}
            summary: >-
              Partitions of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} have lost their write quorum.
            description: >-
              Client writes are failing. kubectl holdfast status names the nodes that are down, or whose disks are full or have failed. Fix those immediately.
        - alert: GarageProofFell
          expr: >-
            (garage_holdfast_condition{type="FullyReplicated",reason="NotVerified"} == 1) and on (namespace, cluster) (garage_holdfast_verified_timestamp_seconds > 0)
            unless on (namespace, cluster) (garage_holdfast_proof_ended_by_restart == 1 or {{ $long }})
          for: 30m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "wait.md#wait-for-full-redundancy") | nindent 12 }}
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
            {{- include "holdfast.runbook" (list $ "certificates.md#webhook-certificates") | nindent 12 }}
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
            {{- include "holdfast.runbook" (list $ "operating.md#logs") | nindent 12 }}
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
            {{- include "holdfast.runbook" (list $ "operating.md#logs") | nindent 12 }}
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
            {{- include "holdfast.runbook" (list $ "buckets.md#when-garage-has-lost-buckets-or-keys") | nindent 12 }}
            summary: >-
              A Garage has lost buckets or keys that it had, so garage-holdfast creates nothing in it.
            description: >-
              Run kubectl get garagebuckets,garagekeys -A -o wide, and follow the message of an object with the reason LossUnconfirmed.
        - alert: GarageUnownedKeys
          expr: >-
            max by (namespace, cluster) (garage_holdfast_buckets_unowned_keys{retained="false"}) > 0
          for: 1h
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "buckets-change.md#keys-without-an-object") | nindent 12 }}
            summary: >-
              A Garage accepts keys that no GarageKey manages. They may have been revoked before a restore.
            description: >-
              The condition UnownedKeys of the GarageCluster lists them. Delete each in Garage, or apply its GarageKey.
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
            {{- include "holdfast.runbook" (list $ "troubleshooting.md#requests") | nindent 12 }}
            summary: >-
              garage-holdfast has stopped acting on {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }}: {{ `{{ $labels.reason }}` }}.
            description: >-
              Run kubectl holdfast explain {{ `{{ $labels.reason }}` }} for the next step.
        - alert: GarageCopyFailed
          expr: >-
            max by (namespace, cluster) (garage_holdfast_condition{type="CopiedOffSite",status="False",reason!~"Old|RehearsalOld"}) == 1
          for: 15m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "off-site-copies.md#when-a-run-fails") | nindent 12 }}
            summary: >-
              An off-site copy, rehearsal or restore of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has failed or cannot run.
            description: >-
              The CopiedOffSite condition names the cause and the next step.
        - alert: GarageCopyOld
          expr: >-
            max by (namespace, cluster) (garage_holdfast_condition{type="CopiedOffSite",status="False",reason=~"Old|RehearsalOld"}) == 1
          for: 15m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "off-site-copies.md#when-a-run-fails") | nindent 12 }}
            summary: >-
              The off-site copy of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }}, or its rehearsal, is overdue.
            description: >-
              The CopiedOffSite condition shows when each last succeeded, and whether the copy waits or is suspended.
        # It looks back, so that a change of leader does not restart the 26 hours. After the setting was removed, it fires for two days.
        # By then, only a site without a bucket has the reason FirstCopy.
        - alert: GarageCopyMissing
          expr: >-
            max by (namespace, cluster) (max_over_time(garage_holdfast_off_site_copy_timestamp_seconds[26h])) == 0
            and max by (namespace, cluster) (last_over_time(garage_holdfast_off_site_copy_timestamp_seconds[1h] offset 26h))
            unless on (namespace, cluster) garage_holdfast_condition{type="CopiedOffSite",reason="FirstCopy"} == 1
            or max by (namespace, cluster) (last_over_time(garage_holdfast_off_site_copy_timestamp_seconds[2d]))
            unless max by (namespace, cluster) (last_over_time(garage_holdfast_off_site_copy_timestamp_seconds[1h]))
          for: 5m
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "off-site-copies.md#when-a-run-fails") | nindent 12 }}
            summary: >-
              No off-site copy of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is known.
            description: >-
              None has succeeded for 26 hours since it was set up, or the site no longer reports one. Check spec.offSiteCopy and the CopiedOffSite condition.
        {{- if gt (int .notVerifiedDays) 0 }}
        - alert: GarageNotVerified
          expr: >-
            time() - garage_holdfast_verified_timestamp_seconds > {{ mul (int $.Values.metrics.prometheusRule.notVerifiedDays) 86400 }}
            unless on (namespace, cluster) garage_holdfast_condition{type="NodeLocalPoolsReady",reason="MovingIn"} == 1
          for: 1h
          labels:
            severity: warning
            {{- with $.Values.metrics.prometheusRule.additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "wait.md#wait-for-full-redundancy") | nindent 12 }}
            summary: >-
              The redundancy of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} has not been verified recently.
            description: >-
              Request a proof with kubectl holdfast verify when traffic is low.
        {{- end }}
    {{- /* The defaults are repeated for helm upgrade --reuse-values, which does not load those of values.yaml. */}}
    {{- $diskUsed := int (dig "diskUsedPercent" 80 .) }}
    {{- $diskDays := int (dig "diskFullDays" 14 .) }}
    {{- $quotaUsed := int (dig "quotaUsedPercent" 90 .) }}
    - name: garage-holdfast-storage
      rules:
        # These series outlast a change of leader, which changes the scraped ones.
        - record: disk:garage_holdfast_used_bytes:max
          expr: >-
            max by (namespace, cluster, member, disk) (garage_holdfast_member_disk_size_bytes - garage_holdfast_member_disk_available_bytes)
        - record: disk:garage_holdfast_available_bytes:max
          expr: >-
            max by (namespace, cluster, member, disk) (garage_holdfast_member_disk_available_bytes)
        # Compares with the lowest count of the last day, so a series that begins above zero or falls is no rise.
        - alert: GarageBlocksCorrupted
          expr: >-
            min by (namespace, cluster, member) (garage_holdfast_member_corrupt_blocks)
            - min by (namespace, cluster, member) (min_over_time(garage_holdfast_member_corrupt_blocks[1d])) > 0
          for: 5m
          labels:
            severity: warning
            {{- with .additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "scrub.md#corrupt-blocks") | nindent 12 }}
            summary: >-
              Garage found {{ `{{ $value }}` }} corrupt blocks on {{ `{{ $labels.member }}` }} in {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} within a day.
            description: >-
              Garage fetches them again from the other nodes. Check the disk, and replace it if the count keeps rising.
        - alert: GarageScrubOverdue
          expr: >-
            max by (namespace, cluster, member) (garage_holdfast_member_scrub_overdue) == 1
          for: 1h
          labels:
            severity: warning
            {{- with .additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "scrub.md#an-overdue-scrub") | nindent 12 }}
            summary: >-
              The scrub of {{ `{{ $labels.member }}` }} in {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is overdue.
            description: >-
              Corruption on its disk can go unnoticed. Start a scrub, and check that it is not paused or disabled.
        - alert: GarageWorkerFailing
          expr: >-
            max by (namespace, cluster, member) (garage_holdfast_member_failing_workers) > 0
          for: 30m
          labels:
            severity: warning
            {{- with .additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "scrub.md#a-failing-worker") | nindent 12 }}
            summary: >-
              {{ `{{ $value }}` }} background workers of {{ `{{ $labels.member }}` }} in {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} keep failing.
            description: >-
              Run kubectl holdfast status to see the worker and its error.
        - alert: GarageContentProofFailed
          expr: >-
            max by (namespace, cluster) (garage_holdfast_condition{type="ContentVerified",reason="ScrubFailed"}) == 1
          for: 5m
          labels:
            severity: warning
            {{- with .additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "scrub.md#verify-the-content") | nindent 12 }}
            summary: >-
              The content of {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} could not be verified, because a scrub failed.
            description: >-
              Do not wipe a working disk. The ContentVerified condition names the member and the next step.
        {{- if $diskUsed }}
        - alert: GarageDiskAlmostFull
          expr: >-
            disk:garage_holdfast_used_bytes:max / (disk:garage_holdfast_used_bytes:max + disk:garage_holdfast_available_bytes:max)
            >= {{ $diskUsed }} / 100
          for: 30m
          labels:
            severity: warning
            {{- with .additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "full-disk.md#before-a-disk-is-full") | nindent 12 }}
            summary: >-
              The {{ `{{ $labels.disk }}` }} disk of {{ `{{ $labels.member }}` }} in {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} is {{ `{{ $value | humanizePercentage }}` }} full.
            description: >-
              Add or free space now. A full node misses writes, but Garage acknowledges them and reports no error.
        {{- end }}
        {{- if $diskDays }}
        # Uses the growth of the used space, which a resize does not change. It must be fast enough on each of three days, which
        # excludes a burst, and above the level of the days before, which excludes a refill. A week of history is required, which
        # excludes the first filling of a new node.
        - alert: GarageDiskFillingUp
          expr: >-
            disk:garage_holdfast_available_bytes:max < {{ $diskDays }} * (disk:garage_holdfast_used_bytes:max - last_over_time(disk:garage_holdfast_used_bytes:max[6h] offset 1d))
            and disk:garage_holdfast_available_bytes:max < {{ $diskDays }} * (last_over_time(disk:garage_holdfast_used_bytes:max[6h] offset 1d) - last_over_time(disk:garage_holdfast_used_bytes:max[6h] offset 2d))
            and disk:garage_holdfast_available_bytes:max < {{ $diskDays }} * (last_over_time(disk:garage_holdfast_used_bytes:max[6h] offset 2d) - last_over_time(disk:garage_holdfast_used_bytes:max[6h] offset 3d))
            and disk:garage_holdfast_available_bytes:max < {{ $diskDays }} * (disk:garage_holdfast_used_bytes:max - max_over_time(disk:garage_holdfast_used_bytes:max[4d] offset 3d)) / 3
            and last_over_time(disk:garage_holdfast_used_bytes:max[1d] offset 7d)
          for: 2h
          labels:
            severity: warning
            {{- with .additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "full-disk.md#before-a-disk-is-full") | nindent 12 }}
            summary: >-
              The {{ `{{ $labels.disk }}` }} disk of {{ `{{ $labels.member }}` }} in {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.cluster }}` }} will be full within {{ $diskDays }} days.
            description: >-
              It has {{ `{{ $value | humanize1024 }}` }}B left, and its usage grew on each of the last three days. Add or free space.
        {{- end }}
        {{- if $quotaUsed }}
        - alert: GarageBucketNearQuota
          expr: >-
            label_replace(max by (namespace, cluster, bucket) (garage_holdfast_bucket_size_bytes / garage_holdfast_bucket_quota_size_bytes), "quota", "size", "", "") >= {{ $quotaUsed }} / 100
            or label_replace(max by (namespace, cluster, bucket) (garage_holdfast_bucket_size_bytes / garage_holdfast_bucket_quota_size_bytes and garage_holdfast_bucket_quota_size_bytes - garage_holdfast_bucket_size_bytes < garage_holdfast_bucket_size_bytes / (garage_holdfast_bucket_objects > 0)), "quota", "size", "", "")
            or label_replace(max by (namespace, cluster, bucket) (garage_holdfast_bucket_objects / garage_holdfast_bucket_quota_objects), "quota", "objects", "", "") >= {{ $quotaUsed }} / 100
          for: 15m
          labels:
            severity: warning
            {{- with .additionalLabels }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          annotations:
            {{- include "holdfast.runbook" (list $ "buckets.md#quotas") | nindent 12 }}
            summary: >-
              GarageBucket {{ `{{ $labels.namespace }}` }}/{{ `{{ $labels.bucket }}` }} uses {{ `{{ $value | humanizePercentage }}` }} of its {{ `{{ $labels.quota }}` }} quota.
            description: >-
              Raise the quota or delete objects. At the quota, Garage refuses uploads.
        {{- end }}
{{- end }}
{{- end }}
