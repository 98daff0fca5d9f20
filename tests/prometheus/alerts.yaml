# Cases for `promtool test rules` on the chart's alerts, rendered by helm (tests/checks/alerts.rs): each alert
# must fire when it should, with the expected text, and must not fire otherwise.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: a proof that makes no progress
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="FullyReplicated",status="False",reason="Stalled"}
        values: 1x15 stale
      # Waiting is not a stall.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="FullyReplicated",status="False",reason="Verifying"}
        values: 1x30
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="Ready",status="False",reason="Stalled"}
        values: 1x30
    alert_rule_test:
      - { eval_time: 9m, alertname: GarageProofStalled, exp_alerts: [] }
      - eval_time: 10m
        alertname: GarageProofStalled
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a, type: FullyReplicated, status: "False", reason: Stalled }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#the-proof
              summary: The proof of objects/site-a is not making progress.
              description: Run kubectl holdfast status to find the node, and kubectl holdfast explain Stalled for the next step.
      # It makes progress.
      - { eval_time: 17m, alertname: GarageProofStalled, exp_alerts: [] }

  - name: metadata that may be lost
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="FullyReplicated",status="False",reason="MetadataMayBeLost"}
        values: 1x10
    alert_rule_test:
      - { eval_time: 4m, alertname: GarageMetadataMayBeLost, exp_alerts: [] }
      - eval_time: 5m
        alertname: GarageMetadataMayBeLost
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a, type: FullyReplicated, status: "False", reason: MetadataMayBeLost }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#metadata-may-be-lost
              summary: The metadata of objects/site-a may be lost.
              description: Do not wipe a disk or run a blocks repair. kubectl holdfast status shows what was seen and how to recover.

  - name: blocks that stay missing
    interval: 1m
    input_series:
      - series: garage_holdfast_block_errors{namespace="objects",cluster="site-a"}
        values: 3x150
      # Garage got them at its second try.
      - series: garage_holdfast_block_errors{namespace="objects",cluster="site-b"}
        values: 5x90 0x60
    alert_rule_test:
      - { eval_time: 119m, alertname: GarageBlockErrors, exp_alerts: [] }
      - eval_time: 2h
        alertname: GarageBlockErrors
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/missing-block.md#1-list-the-blocks-and-their-objects
              summary: Nodes of objects/site-a are missing 3 blocks.
              description: >-
                Garage retries at intervals of up to an hour. If the errors persist, see "A block missing on every replica"
                in the manual. An empty error list right after a retry proves nothing.

  - name: snapshots that fail
    interval: 1m
    input_series:
      - series: garage_holdfast_member_snapshots_failing{namespace="objects",cluster="site-a",member="site-a-storage-1"}
        values: 0x9 1x30
      # A retry succeeds.
      - series: garage_holdfast_member_snapshots_failing{namespace="objects",cluster="site-a",member="site-a-storage-2"}
        values: 0x9 1x4 0x25
    alert_rule_test:
      - { eval_time: 24m, alertname: GarageSnapshotsFailing, exp_alerts: [] }
      - eval_time: 26m
        alertname: GarageSnapshotsFailing
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: site-a-storage-1 }
            exp_annotations:
              runbook: docs/src/snapshots.md#check-them
              summary: The metadata snapshots of site-a-storage-1 in objects/site-a fail.
              description: >-
                Read the member's log, and check the free space of its snapshot directory, which failed attempts can fill.
                kubectl holdfast status --view long shows the age of its last snapshot.

  - name: a disk without room
    interval: 1m
    input_series:
      - series: garage_holdfast_storage_nodes{namespace="objects",cluster="site-a",state="without_room"}
        values: 0x4 2x20
      - series: garage_holdfast_storage_nodes{namespace="objects",cluster="site-b",state="without_room"}
        values: 0x30
      - series: garage_holdfast_storage_nodes{namespace="objects",cluster="site-b",state="total"}
        values: 3x30
    alert_rule_test:
      - { eval_time: 9m, alertname: GarageNodeWithoutRoom, exp_alerts: [] }
      - eval_time: 10m
        alertname: GarageNodeWithoutRoom
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a, state: without_room }
            exp_annotations:
              runbook: docs/src/full-disk.md#1-find-the-disk
              summary: 2 storage nodes of objects/site-a have no free space.
              description: Free space, or move to larger disks. A full node misses writes, and uploads fail once too many are full.

  - name: a member that answers with errors
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="NodeLocalPoolsReady",status="False",reason="MemberFails"}
        values: 1x15
      # A held member causes no failures.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="NodeLocalPoolsReady",status="False",reason="WaitingForMembers"}
        values: 1x15
    alert_rule_test:
      - { eval_time: 1m, alertname: GarageMemberFails, exp_alerts: [] }
      - eval_time: 2m
        alertname: GarageMemberFails
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a, type: NodeLocalPoolsReady, status: "False", reason: MemberFails }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#disks-and-members
              summary: A member of objects/site-a is running but returns errors to clients.
              description: The NodeLocalPoolsReady condition names the member and the next step. One more failure causes an outage.

  - name: a disk that fails
    interval: 1m
    input_series:
      - series: garage_holdfast_member_disk_failed{namespace="objects",cluster="site-a",pod="holdfast-1",member="site-a-storage-1",kubernetes_node="kn-2",volume="data",fault="Errors"}
        values: _x5 1x9 stale
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="NodeLocalPoolsReady",status="False",reason="MemberFails"}
        values: _x5 1x9 stale
    alert_rule_test:
      - { eval_time: 4m, alertname: GarageDiskFailed, exp_alerts: [] }
      - eval_time: 5m
        alertname: GarageDiskFailed
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a, member: site-a-storage-1, kubernetes_node: kn-2, volume: data, fault: Errors }
            exp_annotations:
              runbook: docs/src/runbook-replace-a-disk.md#a-disk-is-dead
              summary: "The data volume of site-a-storage-1 on Node kn-2 in objects/site-a has failed: Errors."
              description: "Replace it with kubectl holdfast replace-disk -n objects site-a site-a-storage-1 --new data. If it hangs, if several volumes have failed, or with replication factor 1, follow the DisksHealthy condition instead."
      - { eval_time: 12m, alertname: GarageMemberFails, exp_alerts: [] }
      - { eval_time: 16m, alertname: GarageDiskFailed, exp_alerts: [] }

  - name: a disk that the check refuses
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="NodeLocalPoolsReady",status="False",reason="DiskRefused"}
        values: 1x35
    alert_rule_test:
      - { eval_time: 1m, alertname: GarageDiskRefused, exp_alerts: [] }
      - { eval_time: 35m, alertname: GarageMemberAway, exp_alerts: [] }
      - eval_time: 2m
        alertname: GarageDiskRefused
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a, type: NodeLocalPoolsReady, status: "False", reason: DiskRefused }
            exp_annotations:
              runbook: docs/src/disk-check.md#the-disk-check
              summary: A member of objects/site-a has the wrong disks.
              description: The NodeLocalPoolsReady condition names the disk and the next step. Do not wipe a disk before you have read it.

  - name: a member that stays away
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="NodeLocalPoolsReady",status="False",reason="WaitingForMembers"}
        values: 1x15 stale
      # A different reason for the same outage.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="NodeLocalPoolsReady",status="Unknown",reason="NotObserved"}
        values: _x15 1x45
      # An administrator is handling it.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="NodeLocalPoolsReady",status="False",reason="OutOfService"}
        values: 1x60
      # A restart.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="NodeLocalPoolsReady",status="False",reason="WaitingForMembers"}
        values: 1x20 stale
    alert_rule_test:
      - { eval_time: 29m, alertname: GarageMemberAway, exp_alerts: [] }
      - eval_time: 30m
        alertname: GarageMemberAway
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#disks-and-members
              summary: The members of objects/site-a have not been ready for 30 minutes.
              description: The NodeLocalPoolsReady condition names the member and the next step. One more failure may cause an outage.

  - name: writes that fail
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="QuorumAtRisk",status="True",reason="PartitionsBelowQuorum"}
        values: 1x10
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="QuorumAtRisk",status="False",reason="AllPartitionsQuorate"}
        values: 1x10
    alert_rule_test:
      - { eval_time: 0m, alertname: GarageQuorumAtRisk, exp_alerts: [] }
      - eval_time: 1m
        alertname: GarageQuorumAtRisk
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a, type: QuorumAtRisk, status: "True", reason: PartitionsBelowQuorum }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#disks-and-members
              summary: Partitions of objects/site-a have lost their write quorum.
              description: "Client writes are failing. kubectl holdfast status names the nodes that are down, or whose disks are full or have failed. Fix those immediately."

  - name: planned downtime, and outages that only look like it
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="QuorumAtRisk",status="True",reason="PartitionsBelowQuorum"}
        values: 1x40
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="NodeLocalPoolsReady",status="Unknown",reason="NotObserved"}
        values: 1x40
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="ReplicationFactorRaised",status="False",reason="ClosedToClients"}
        values: 1x40
      # The volumes of a site with factor 2 are copied.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-e",type="QuorumAtRisk",status="True",reason="PartitionsBelowQuorum"}
        values: 1x40
      - series: garage_holdfast_copying_volumes{namespace="objects",cluster="site-e"}
        values: 1x40
      - series: garage_holdfast_operation_progress_timestamp_seconds{namespace="objects",cluster="site-e",operation="replace-disk",stage="Running"}
        values: 0+60x40
      # The members do not come back with their new secret.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="QuorumAtRisk",status="True",reason="PartitionsBelowQuorum"}
        values: 1x40
      - series: garage_holdfast_operation_progress_timestamp_seconds{namespace="objects",cluster="site-b",operation="change-rpc-secret",stage="Running"}
        values: 0x40
      # Clients should be served again in this phase.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="QuorumAtRisk",status="True",reason="PartitionsBelowQuorum"}
        values: 1x40
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="ReplicationFactorRaised",status="False",reason="Verifying"}
        values: 1x40
      - series: garage_holdfast_operation_progress_timestamp_seconds{namespace="objects",cluster="site-c",operation="raise-factor",stage="Running"}
        values: 0+60x40
      - series: garage_holdfast_condition{namespace="objects",cluster="site-d",type="QuorumAtRisk",status="True",reason="DisksRefuseWrites"}
        values: 1x40
    alert_rule_test:
      - eval_time: 14m
        alertname: GarageQuorumAtRisk
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-c, type: QuorumAtRisk, status: "True", reason: PartitionsBelowQuorum }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#disks-and-members
              summary: "Partitions of objects/site-c have lost their write quorum."
              description: "Client writes are failing. kubectl holdfast status names the nodes that are down, or whose disks are full or have failed. Fix those immediately."
          - exp_labels: { severity: critical, namespace: objects, cluster: site-d, type: QuorumAtRisk, status: "True", reason: DisksRefuseWrites }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#disks-and-members
              summary: "Partitions of objects/site-d have lost their write quorum."
              description: "Client writes are failing. kubectl holdfast status names the nodes that are down, or whose disks are full or have failed. Fix those immediately."
      - eval_time: 16m
        alertname: GarageQuorumAtRisk
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-b, type: QuorumAtRisk, status: "True", reason: PartitionsBelowQuorum }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#disks-and-members
              summary: "Partitions of objects/site-b have lost their write quorum."
              description: "Client writes are failing. kubectl holdfast status names the nodes that are down, or whose disks are full or have failed. Fix those immediately."
          - exp_labels: { severity: critical, namespace: objects, cluster: site-c, type: QuorumAtRisk, status: "True", reason: PartitionsBelowQuorum }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#disks-and-members
              summary: "Partitions of objects/site-c have lost their write quorum."
              description: "Client writes are failing. kubectl holdfast status names the nodes that are down, or whose disks are full or have failed. Fix those immediately."
          - exp_labels: { severity: critical, namespace: objects, cluster: site-d, type: QuorumAtRisk, status: "True", reason: DisksRefuseWrites }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#disks-and-members
              summary: "Partitions of objects/site-d have lost their write quorum."
              description: "Client writes are failing. kubectl holdfast status names the nodes that are down, or whose disks are full or have failed. Fix those immediately."
      - { eval_time: 35m, alertname: GarageMemberAway, exp_alerts: [] }

  - name: a site that is moving in, and layout changes that wait for blocks
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="NodeLocalPoolsReady",status="False",reason="MovingIn"}
        values: 1x40
      - series: garage_holdfast_storage_nodes{namespace="objects",cluster="site-a",state="silent"}
        values: 2x40
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="NodeLocalPoolsReady",status="False",reason="WaitingForData"}
        values: 1x40
      - series: garage_holdfast_storage_nodes{namespace="objects",cluster="site-b",state="silent"}
        values: 0x40
      # It waits for a member that is down.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="NodeLocalPoolsReady",status="False",reason="WaitingForData"}
        values: 1x40
      - series: garage_holdfast_storage_nodes{namespace="objects",cluster="site-c",state="silent"}
        values: 1x40
    alert_rule_test:
      - eval_time: 35m
        alertname: GarageMemberAway
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-c }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#disks-and-members
              summary: "The members of objects/site-c have not been ready for 30 minutes."
              description: "The NodeLocalPoolsReady condition names the member and the next step. One more failure may cause an outage."

  - name: webhooks that cannot answer
    interval: 1m
    input_series:
      - series: garage_holdfast_webhook_requests_total{pod="holdfast-1",route="convert",result="deadline"}
        values: 0+1x30
      - series: garage_holdfast_webhook_verdicts_total{pod="holdfast-2",kind="GarageCluster",verdict="undecided",rule="V9"}
        values: 0+1x30
      # A refusal is not an error.
      - series: garage_holdfast_webhook_requests_total{pod="holdfast-3",route="validate",result="ok"}
        values: 0+100x30
      - series: garage_holdfast_webhook_verdicts_total{pod="holdfast-3",kind="GarageCluster",verdict="refused",rule="V5"}
        values: 0+100x30
      # One that failed long ago.
      - series: garage_holdfast_webhook_requests_total{pod="holdfast-4",route="convert",result="broken"}
        values: 0 1x30
    alert_rule_test:
      - { eval_time: 10m, alertname: GarageWebhookFailing, exp_alerts: [] }
      - eval_time: 11m
        alertname: GarageWebhookFailing
        exp_alerts:
          - exp_labels: { severity: critical, pod: holdfast-1 }
            exp_annotations: &failing
              runbook: docs/src/operating.md#logs
              summary: A replica of garage-holdfast is failing webhook requests from the API server.
              description: Check its log. With failurePolicy Fail, the API server rejects changes to the operator's annotations until this is fixed.
          - exp_labels: { severity: critical, pod: holdfast-2 }
            exp_annotations: *failing

  - name: nobody leads
    interval: 1m
    input_series:
      - series: garage_holdfast_leader{pod="holdfast-1"}
        values: 1x9 0x20
      - series: garage_holdfast_leader{pod="holdfast-2"}
        values: 0x29
    alert_rule_test:
      # The lease ran out at 10m.
      - { eval_time: 9m, alertname: GarageHoldfastNoLeader, exp_alerts: [] }
      - { eval_time: 14m, alertname: GarageHoldfastNoLeader, exp_alerts: [] }
      - eval_time: 15m
        alertname: GarageHoldfastNoLeader
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: &leaderless
              runbook: docs/src/operating.md#logs
              summary: "garage-holdfast has no leader, so no proof, hold or replacement makes progress and no status is updated."
              description: Check the operator's Pods and its Lease. The admission webhook keeps working as long as any replica is ready.

  - name: nobody is there
    interval: 1m
    alert_rule_test:
      - { eval_time: 4m, alertname: GarageHoldfastNoLeader, exp_alerts: [] }
      - eval_time: 5m
        alertname: GarageHoldfastNoLeader
        exp_alerts: [{ exp_labels: { severity: critical }, exp_annotations: *leaderless }]

  - name: buckets vanish and return
    interval: 1m
    input_series:
      - series: garage_holdfast_buckets_vanished{pod="holdfast-1",kind="GarageBucket"}
        values: 0x4 3x4 0x4
    alert_rule_test:
      - { eval_time: 4m, alertname: GarageBucketsVanished, exp_alerts: [] }
      - eval_time: 6m
        alertname: GarageBucketsVanished
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              runbook: docs/src/buckets.md#when-garage-has-lost-buckets-or-keys
              summary: "A Garage has lost buckets or keys that it had, so garage-holdfast creates nothing in it."
              description: "Run kubectl get garagebuckets,garagekeys -A -o wide, and follow the message of an object with the reason LossUnconfirmed."
      - { eval_time: 11m, alertname: GarageBucketsVanished, exp_alerts: [] }

  - name: a revoked key is back beside a retained one
    interval: 1m
    input_series:
      - series: garage_holdfast_buckets_unowned_keys{pod="holdfast-1",namespace="objects",cluster="site-a",retained="false"}
        values: 0x9 1x70 0x20
      - series: garage_holdfast_buckets_unowned_keys{pod="holdfast-1",namespace="objects",cluster="site-a",retained="true"}
        values: 1x100
    alert_rule_test:
      - { eval_time: 62m, alertname: GarageUnownedKeys, exp_alerts: [] }
      - eval_time: 72m
        alertname: GarageUnownedKeys
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/buckets-change.md#keys-without-an-object
              summary: "A Garage accepts keys that no GarageKey manages. They may have been revoked before a restore."
              description: "The condition UnownedKeys of the GarageCluster lists them. Delete each in Garage, or apply its GarageKey."
      - { eval_time: 92m, alertname: GarageUnownedKeys, exp_alerts: [] }

  - name: the lead moves
    interval: 1m
    input_series:
      - series: garage_holdfast_leader{pod="holdfast-1"}
        values: 1x9 0x20
      - series: garage_holdfast_leader{pod="holdfast-2"}
        values: 0x10 1x19
    alert_rule_test:
      - { eval_time: 20m, alertname: GarageHoldfastNoLeader, exp_alerts: [] }

  - name: somebody else reconciles the site, or cuts its status
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="AnotherController",status="True",reason="StatusContested"}
        values: 1x20
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="StatusPruned",status="True",reason="FieldNotStored"}
        values: 1x20
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="StatusPruned",status="False",reason="Stored"}
        values: 1x20
    alert_rule_test:
      - { eval_time: 4m, alertname: GarageAnotherController, exp_alerts: [] }
      - eval_time: 5m
        alertname: GarageAnotherController
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a, type: AnotherController, status: "True", reason: StatusContested }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#requests
              summary: "garage-holdfast has stopped acting on objects/site-a: StatusContested."
              description: Run kubectl holdfast explain StatusContested for the next step.
          - exp_labels: { severity: critical, namespace: objects, cluster: site-b, type: StatusPruned, status: "True", reason: FieldNotStored }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#requests
              summary: "garage-holdfast has stopped acting on objects/site-b: FieldNotStored."
              description: Run kubectl holdfast explain FieldNotStored for the next step.

  - name: a removal that stalls, and one that works
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="MemberRemoved",status="False",reason="Stalled"}
        values: 1x20
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="MemberRemoved",status="False",reason="MovingData"}
        values: 1x20
    alert_rule_test:
      - { eval_time: 9m, alertname: GarageRemovalStalled, exp_alerts: [] }
      - eval_time: 11m
        alertname: GarageRemovalStalled
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, type: MemberRemoved, status: "False", reason: Stalled }
            exp_annotations:
              runbook: docs/src/runbook-remove-a-member.md#the-removal-does-not-progress
              summary: The removal of a member of objects/site-a is not making progress.
              description: Keep the member's disk. The MemberRemoved condition shows what the removal is waiting for.

  - name: a disk replacement that waits for an administrator, and operations that may last
    interval: 1m
    input_series:
      - series: garage_holdfast_operation_progress_timestamp_seconds{namespace="objects",cluster="site-a",operation="replace-disk",stage="Paused"}
        values: 0x70
      - series: garage_holdfast_operation_progress_timestamp_seconds{namespace="objects",cluster="site-a",operation="hold",stage="Running",parent="replace-disk"}
        values: 0x70
      - series: garage_holdfast_operation_progress_timestamp_seconds{namespace="objects",cluster="site-b",operation="hold",stage="Running"}
        values: 0x70
      - series: garage_holdfast_operation_progress_timestamp_seconds{namespace="objects",cluster="site-c",operation="rebuild",stage="Running"}
        values: 0+60x70
      - series: garage_holdfast_operation_progress_timestamp_seconds{namespace="objects",cluster="site-d",operation="removal",stage="Running"}
        values: 0x70
      - series: garage_holdfast_condition{namespace="objects",cluster="site-d",type="MemberRemoved",status="False",reason="Stalled"}
        values: 1x70
    alert_rule_test:
      - { eval_time: 60m, alertname: GarageOperationStalled, exp_alerts: [] }
      - eval_time: 67m
        alertname: GarageOperationStalled
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, operation: replace-disk, stage: Paused }
            exp_annotations:
              runbook: docs/src/operations.md#an-operation-does-not-progress
              summary: The operation replace-disk of objects/site-a has made no progress for an hour.
              description: A member may be out of service. Run kubectl holdfast status, which says what the operation is waiting for.

  - name: a site that keeps the turn, and federations that are not ready
    interval: 1m
    input_series:
      - series: garage_holdfast_federation_turn_timestamp_seconds{namespace="objects",cluster="site-a",holder="west"}
        values: 0x130
      - series: garage_holdfast_federation_essential_site{namespace="objects",cluster="site-a",zone="west"}
        values: 1x130
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="FederationReady",status="False",reason="SplitLayout"}
        values: 1x40
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="FederationReady",status="False",reason="SiteUnreachable"}
        values: 1x40
      # Such a site works as it would without the others.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="FederationReady",status="False",reason="NotCoordinated"}
        values: 1x40
    alert_rule_test:
      - { eval_time: 120m, alertname: GarageFederationTurnLong, exp_alerts: [] }
      - eval_time: 127m
        alertname: GarageFederationTurnLong
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, holder: west }
            exp_annotations:
              runbook: docs/src/federation.md#a-site-keeps-the-turn
              summary: Site west has had the turn of the federation of objects/site-a for 2h 7m 0s.
              description: No other site can drain a Node, restart a member or replace a disk. Run kubectl holdfast status on that site.
      - { eval_time: 119m, alertname: GarageFederationDependsOnSite, exp_alerts: [] }
      - eval_time: 121m
        alertname: GarageFederationDependsOnSite
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, zone: west }
            exp_annotations:
              runbook: docs/src/federation.md#keep-a-majority
              summary: The federation of objects/site-a would have no majority without site west.
              description: While that site is down, keys and buckets cannot be changed, and websites can fail. Spread members and gateways evenly over the sites.
      - { eval_time: 1m, alertname: GarageFederationConflict, exp_alerts: [] }
      - eval_time: 3m
        alertname: GarageFederationConflict
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a, type: FederationReady, status: "False", reason: SplitLayout }
            exp_annotations:
              runbook: docs/src/federation.md#the-layout-is-split
              summary: "The federation of objects/site-a has a conflict: SplitLayout."
              description: No site changes the layout until it is resolved. With a split layout, clients can get 404 for objects that exist.
      - { eval_time: 29m, alertname: GarageFederationNotReady, exp_alerts: [] }
      - eval_time: 31m
        alertname: GarageFederationNotReady
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-b }
            exp_annotations:
              runbook: docs/src/federation.md#when-the-federation-is-not-ready
              summary: The federation of objects/site-b has not been ready for 30 minutes.
              description: The FederationReady condition names the site and the next step.

  - name: a rolling rebuild that stalls, and one that is paused
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="MembersRebuilt",status="False",reason="Stalled"}
        values: 1x20
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="MembersRebuilt",status="False",reason="Paused"}
        values: 1x20
    alert_rule_test:
      - { eval_time: 9m, alertname: GarageRebuildStalled, exp_alerts: [] }
      - eval_time: 11m
        alertname: GarageRebuildStalled
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, type: MembersRebuilt, status: "False", reason: Stalled }
            exp_annotations:
              runbook: docs/src/runbook-rebuild-members.md#the-rebuild-does-not-progress
              summary: The rolling rebuild of objects/site-a is not making progress.
              description: A member may be out of service. Run kubectl holdfast rebuild, which resumes the rebuild or says what it is waiting for.

  - name: a change of the replication factor that stalls, waits or works
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="ReplicationFactorRaised",status="False",reason="Stalled"}
        values: 1x40
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="ReplicationFactorRaised",status="False",reason="Waiting"}
        values: 1x40
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="ReplicationFactorRaised",status="False",reason="ClosedToClients"}
        values: 1x40
    alert_rule_test:
      - { eval_time: 0m, alertname: GarageFactorChangeStalled, exp_alerts: [] }
      - eval_time: 29m
        alertname: GarageFactorChangeStalled
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/runbook-raise-the-factor.md#the-change-has-stalled
              summary: The change of the replication factor of objects/site-a is not making progress.
              description: The ReplicationFactorRaised condition shows whether clients are served, and what the change is waiting for.
      - eval_time: 35m
        alertname: GarageFactorChangeStalled
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/runbook-raise-the-factor.md#the-change-has-stalled
              summary: The change of the replication factor of objects/site-a is not making progress.
              description: The ReplicationFactorRaised condition shows whether clients are served, and what the change is waiting for.
          - exp_labels: { severity: critical, namespace: objects, cluster: site-b }
            exp_annotations:
              runbook: docs/src/runbook-raise-the-factor.md#the-change-has-stalled
              summary: The change of the replication factor of objects/site-b is not making progress.
              description: The ReplicationFactorRaised condition shows whether clients are served, and what the change is waiting for.

  - name: a gateway that is behind, and gateways that are not observed
    interval: 1m
    input_series:
      - series: garage_holdfast_gateways{namespace="objects",cluster="site-a",state="Behind"}
        values: 0x13 1x10
      - series: garage_holdfast_gateways{namespace="objects",cluster="site-b",state="Serving"}
        values: 2x30
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="GatewaysReady",status="Unknown",reason="StorageNotObserved"}
        values: 1x30
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="GatewaysReady",status="False",reason="Dormant"}
        values: 1x30
    alert_rule_test:
      - { eval_time: 14m, alertname: GarageGatewayBehind, exp_alerts: [] }
      - eval_time: 15m
        alertname: GarageGatewayBehind
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/gateways.md#a-gateway-is-behind
              summary: A gateway of objects/site-a may accept revoked keys.
              description: It receives no changes and has left the Service, but clients that reach its Pod in another way still get answers. The GatewaysReady condition names it.
      - { eval_time: 14m, alertname: GarageGatewaysNotReady, exp_alerts: [] }
      - eval_time: 15m
        alertname: GarageGatewaysNotReady
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-b }
            exp_annotations:
              runbook: docs/src/gateways.md#check-the-gateways
              summary: The gateways of objects/site-b have not been ready for 15 minutes.
              description: The GatewaysReady condition names the gateway and the next step. While it is Unknown, a gateway that accepts revoked keys is not noticed.
