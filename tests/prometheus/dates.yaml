# Cases like those of alerts.yaml, whose metrics are dates. Only a recent promtool can start a case later than the time 0, so
# tests/checks/alerts.rs sets the clock of the rules ahead. Each case starts at 1772323200, a midnight.
rule_files: [rules-with-a-clock-ahead.yaml]
evaluation_interval: 1m
tests:
  - name: a node that is put off for an hour
    interval: 1m
    input_series:
      - series: garage_holdfast_deferred_since_timestamp_seconds{namespace="objects",cluster="site-a"}
        values: 1772323200x90
      # Back after half an hour; then another one.
      - series: garage_holdfast_deferred_since_timestamp_seconds{namespace="objects",cluster="site-b"}
        values: 1772323200x30 _x19 1772326200x40
    alert_rule_test:
      - { eval_time: 65m, alertname: GarageNodeDeferredLong, exp_alerts: [] }
      - eval_time: 66m
        alertname: GarageNodeDeferredLong
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#the-proof
              summary: A storage node of objects/site-a has been deferred by the proof for more than an hour.
              description: Bring the node back. If its repair failed three times, set a new verify-redundancy token.

  - name: a roll that stands
    interval: 1m
    input_series:
      - series: garage_holdfast_member_rollout_since_timestamp_seconds{namespace="objects",cluster="site-a"}
        values: 1772323200x150
      # A member restarts about every half hour, and then the rollout ends.
      - series: garage_holdfast_member_rollout_since_timestamp_seconds{namespace="objects",cluster="site-b"}
        values: 1772323200x40 1772325600x50 1772328600x30 stale
    alert_rule_test:
      - { eval_time: 125m, alertname: GarageRolloutStands, exp_alerts: [] }
      - eval_time: 126m
        alertname: GarageRolloutStands
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/upgrade-garage.md#when-the-new-release-does-not-start
              summary: The rollout of objects/site-a has not finished a member for two hours.
              description: The StorageRolloutReady condition shows what the rollout is waiting for.

  - name: a member that is held for a day
    interval: 1m
    input_series:
      # Since midnight of the day before.
      - series: garage_holdfast_service_start_timestamp_seconds{namespace="objects",cluster="site-a"}
        values: 1772236800x20
      - series: garage_holdfast_service_phase{namespace="objects",cluster="site-a",operation="OutOfService",phase="OutOfService"}
        values: 1x20
      # Back in service; the record of it stays.
      - series: garage_holdfast_service_start_timestamp_seconds{namespace="objects",cluster="site-b"}
        values: 1772236800x20
      - series: garage_holdfast_service_phase{namespace="objects",cluster="site-b",operation="OutOfService",phase="InService"}
        values: 1x20
      # A refill does not count.
      - series: garage_holdfast_service_start_timestamp_seconds{namespace="objects",cluster="site-c"}
        values: 1772236800x20
      - series: garage_holdfast_service_phase{namespace="objects",cluster="site-c",operation="ReplaceIdentity",phase="Waiting"}
        values: 1x20
    alert_rule_test:
      - { eval_time: 5m, alertname: GarageHoldLong, exp_alerts: [] }
      - eval_time: 6m
        alertname: GarageHoldLong
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/replace-steps.md#4-release-the-hold
              summary: A member of objects/site-a has been out of service for more than a day.
              description: Finish the maintenance and release the hold. Until then, one more failure causes an outage.

  - name: a replacement that does not settle
    interval: 1m
    input_series:
      - series: garage_holdfast_service_phase_start_timestamp_seconds{namespace="objects",cluster="site-a"}
        values: 1772323200x30
      - series: garage_holdfast_service_phase{namespace="objects",cluster="site-a",operation="ReplaceIdentity",phase="Settling"}
        values: 1x30
      # Nothing is applied before the preconditions hold: it may wait.
      - series: garage_holdfast_service_phase_start_timestamp_seconds{namespace="objects",cluster="site-b"}
        values: 1772323200x30
      - series: garage_holdfast_service_phase{namespace="objects",cluster="site-b",operation="ReplaceIdentity",phase="Waiting"}
        values: 1x30
      # Settled in time.
      - series: garage_holdfast_service_phase_start_timestamp_seconds{namespace="objects",cluster="site-c"}
        values: 1772323200x10 1772323860x20
      - series: garage_holdfast_service_phase{namespace="objects",cluster="site-c",operation="ReplaceIdentity",phase="Settling"}
        values: 1x10 stale
      - series: garage_holdfast_service_phase{namespace="objects",cluster="site-c",operation="ReplaceIdentity",phase="Completed"}
        values: _x11 1x20
    alert_rule_test:
      - { eval_time: 16m, alertname: GarageReplacementNotSettling, exp_alerts: [] }
      - eval_time: 17m
        alertname: GarageReplacementNotSettling
        exp_alerts:
          - exp_labels: { severity: critical, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/troubleshooting.md#disks-and-members
              summary: The layout of objects/site-a has not settled after a replacement.
              description: "Bring every other storage node up immediately. Until the layout settles, one more failure stops reads and writes."

  - name: a proof that fell
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="FullyReplicated",status="Unknown",reason="NotVerified"}
        values: 1x60
      - series: garage_holdfast_verified_timestamp_seconds{namespace="objects",cluster="site-a"}
        values: 1772236800x60
      - series: garage_holdfast_proof_ended_by_restart{namespace="objects",cluster="site-a"}
        values: 0x60
      # A rollout ended it.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="FullyReplicated",status="Unknown",reason="NotVerified"}
        values: 1x60
      - series: garage_holdfast_verified_timestamp_seconds{namespace="objects",cluster="site-c"}
        values: 1772236800x60
      - series: garage_holdfast_proof_ended_by_restart{namespace="objects",cluster="site-c"}
        values: 1x60
      # The rebuild ends with a proof.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-d",type="FullyReplicated",status="Unknown",reason="NotVerified"}
        values: 1x60
      - series: garage_holdfast_verified_timestamp_seconds{namespace="objects",cluster="site-d"}
        values: 1772236800x60
      - series: garage_holdfast_operation_progress_timestamp_seconds{namespace="objects",cluster="site-d",operation="rebuild",stage="Running"}
        values: 1772323200+60x60
      # None was requested yet.
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="FullyReplicated",status="Unknown",reason="NotVerified"}
        values: 1x60
      - series: garage_holdfast_verified_timestamp_seconds{namespace="objects",cluster="site-b"}
        values: 0x60
    alert_rule_test:
      - { eval_time: 29m, alertname: GarageProofFell, exp_alerts: [] }
      - eval_time: 30m
        alertname: GarageProofFell
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, type: FullyReplicated, status: Unknown, reason: NotVerified }
            exp_annotations:
              runbook: docs/src/wait.md#wait-for-full-redundancy
              summary: The proof of objects/site-a is no longer valid.
              description: "A change or an outage invalidated it, so redundancy is unknown. When every member is up, request a new proof with kubectl holdfast verify."

  - name: an idle site
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="FullyReplicated",status="True",reason="Verified"}
        values: 1x120
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="NodeLocalPoolsReady",status="True",reason="Converged"}
        values: 1x120
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="QuorumAtRisk",status="False",reason="AllPartitionsQuorate"}
        values: 1x120
      - series: garage_holdfast_verified_timestamp_seconds{namespace="objects",cluster="site-a"}
        values: 1772236800x120
    alert_rule_test:
      - { eval_time: 119m, alertname: GarageMemberAway, exp_alerts: [] }
      - { eval_time: 119m, alertname: GarageQuorumAtRisk, exp_alerts: [] }
      - { eval_time: 119m, alertname: GarageProofFell, exp_alerts: [] }

  - name: a certificate at its end
    interval: 1m
    input_series:
      # In 23 hours.
      - series: garage_holdfast_certificate_not_after_timestamp_seconds{pod="holdfast-1"}
        values: 1772406000x90
      # In a week.
      - series: garage_holdfast_certificate_not_after_timestamp_seconds{pod="holdfast-2"}
        values: 1772928000x90
      # None yet: a starting replica reports that through its readiness.
      - series: garage_holdfast_certificate_not_after_timestamp_seconds{pod="holdfast-3"}
        values: 0x90
      # Renewed within the hour.
      - series: garage_holdfast_certificate_not_after_timestamp_seconds{pod="holdfast-4"}
        values: 1772406000x30 1772928000x60
    alert_rule_test:
      - { eval_time: 59m, alertname: GarageCertificateExpires, exp_alerts: [] }
      - eval_time: 60m
        alertname: GarageCertificateExpires
        exp_alerts:
          - exp_labels: { severity: critical, pod: holdfast-1 }
            exp_annotations:
              runbook: docs/src/certificates.md#webhook-certificates
              summary: The webhook certificate expires within a day.
              description: Check the operator's log for certificate errors. With cert-manager, check the Certificate.

  - name: redundancy that was not proven for 30 days, or never
    interval: 1m
    input_series:
      # At midnight, 30 days before.
      - series: garage_holdfast_verified_timestamp_seconds{namespace="objects",cluster="site-a"}
        values: 1769731200x90
      # The day before.
      - series: garage_holdfast_verified_timestamp_seconds{namespace="objects",cluster="site-b"}
        values: 1772236800x90
      # Requested immediately and proven within the hour.
      - series: garage_holdfast_verified_timestamp_seconds{namespace="objects",cluster="site-c"}
        values: 0x40 1772325600x50
      - series: garage_holdfast_verified_timestamp_seconds{namespace="objects",cluster="site-d"}
        values: _x20 0x70
    alert_rule_test:
      - { eval_time: 60m, alertname: GarageNotVerified, exp_alerts: [] }
      - eval_time: 61m
        alertname: GarageNotVerified
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/wait.md#wait-for-full-redundancy
              summary: The redundancy of objects/site-a has not been verified recently.
              description: "Request a proof with kubectl holdfast verify when traffic is low."
      - eval_time: 81m
        alertname: GarageNotVerified
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/wait.md#wait-for-full-redundancy
              summary: The redundancy of objects/site-a has not been verified recently.
              description: "Request a proof with kubectl holdfast verify when traffic is low."
          - exp_labels: { severity: warning, namespace: objects, cluster: site-d }
            exp_annotations:
              runbook: docs/src/wait.md#wait-for-full-redundancy
              summary: The redundancy of objects/site-d has not been verified recently.
              description: "Request a proof with kubectl holdfast verify when traffic is low."

  - name: a rollout that waits for the long copy of a volume, which then ends
    interval: 1m
    input_series:
      - series: garage_holdfast_service_start_timestamp_seconds{namespace="objects",cluster="site-a"}
        values: 1772200000x30 stale
      - series: garage_holdfast_service_phase{namespace="objects",cluster="site-a",operation="OutOfService",phase="Stopped"}
        values: 1x30 stale
      - series: garage_holdfast_operation_progress_timestamp_seconds{namespace="objects",cluster="site-a",operation="replace-disk",stage="Running"}
        values: 1772323200+60x30 stale
      - series: garage_holdfast_member_rollout_since_timestamp_seconds{namespace="objects",cluster="site-a"}
        values: 1772200000x120
    alert_rule_test:
      - { eval_time: 20m, alertname: GarageHoldLong, exp_alerts: [] }
      - { eval_time: 20m, alertname: GarageRolloutStands, exp_alerts: [] }
      - { eval_time: 80m, alertname: GarageRolloutStands, exp_alerts: [] }
      - eval_time: 100m
        alertname: GarageRolloutStands
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/upgrade-garage.md#when-the-new-release-does-not-start
              summary: "The rollout of objects/site-a has not finished a member for two hours."
              description: "The StorageRolloutReady condition shows what the rollout is waiting for."

  - name: a site that is moving in has had no proof
    interval: 1m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="NodeLocalPoolsReady",status="False",reason="MovingIn"}
        values: 1x90
      - series: garage_holdfast_verified_timestamp_seconds{namespace="objects",cluster="site-a"}
        values: 0x90
    alert_rule_test:
      - { eval_time: 80m, alertname: GarageNotVerified, exp_alerts: [] }
