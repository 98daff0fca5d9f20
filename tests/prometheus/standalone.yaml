# Cases for `promtool test rules` on examples/prometheus/standalone-rules.yaml (tests/checks/alerts.rs). They span days, so a sample
# is 30 minutes, and 48 are a day.
rule_files: [rules.yaml]
evaluation_interval: 30m
tests:
  - name: corrupt blocks
    interval: 30m
    input_series:
      - series: garage_holdfast_standalone_node_corrupt_blocks{job="node",instance="admin:9100",node_id="rises",zone="a"}
        values: 0x3 12x60
      # Another label changes, and the count rises meanwhile.
      - series: garage_holdfast_standalone_node_corrupt_blocks{job="node",instance="admin:9100",node_id="moves",zone="a"}
        values: 2x2 stale
      - series: garage_holdfast_standalone_node_corrupt_blocks{job="node",instance="admin:9100",node_id="moves",zone="b"}
        values: _x4 5x60
      # The same without a rise.
      - series: garage_holdfast_standalone_node_corrupt_blocks{job="node",instance="admin:9100",node_id="stays",zone="a"}
        values: 7x2 stale
      - series: garage_holdfast_standalone_node_corrupt_blocks{job="node",instance="admin:9100",node_id="stays",zone="b"}
        values: _x3 7x60
      # An upgrade begins to report an old count.
      - series: garage_holdfast_standalone_node_corrupt_blocks{job="node",instance="admin:9100",node_id="upgraded",zone="a"}
        values: _x3 12x60
      # The count starts again.
      - series: garage_holdfast_standalone_node_corrupt_blocks{job="node",instance="admin:9100",node_id="replaced",zone="a"}
        values: 12x2 0x60
      # It starts again, and rises to less than before.
      - series: garage_holdfast_standalone_node_corrupt_blocks{job="node",instance="admin:9100",node_id="again",zone="a"}
        values: 12x1 0x1 3x60
    alert_rule_test:
      - { eval_time: 90m, alertname: GarageBlocksCorrupted, exp_alerts: [] }
      - eval_time: 3h
        alertname: GarageBlocksCorrupted
        exp_alerts:
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", node_id: rises }
            exp_annotations:
              runbook: docs/src/scrub.md#corrupt-blocks
              summary: Garage found 12 corrupt blocks on node rises within a day.
              description: Garage fetches them again from the other nodes. Check the disk, and replace it if the count keeps rising.
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", node_id: moves }
            exp_annotations:
              runbook: docs/src/scrub.md#corrupt-blocks
              summary: Garage found 3 corrupt blocks on node moves within a day.
              description: Garage fetches them again from the other nodes. Check the disk, and replace it if the count keeps rising.
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", node_id: again }
            exp_annotations:
              runbook: docs/src/scrub.md#corrupt-blocks
              summary: Garage found 3 corrupt blocks on node again within a day.
              description: Garage fetches them again from the other nodes. Check the disk, and replace it if the count keeps rising.
      - { eval_time: 27h, alertname: GarageBlocksCorrupted, exp_alerts: [] }

  - name: scrubs and workers
    interval: 30m
    input_series:
      - series: garage_holdfast_standalone_node_scrub_overdue{job="node",instance="admin:9100",node_id="late",zone="a"}
        values: 1x5 0x5
      - series: garage_holdfast_standalone_node_scrub_overdue{job="node",instance="admin:9100",node_id="timely",zone="a"}
        values: 0x10
      - series: garage_holdfast_standalone_node_failing_workers{job="node",instance="admin:9100",node_id="failing",zone="a"}
        values: 2x5 0x5
      - series: garage_holdfast_standalone_node_failing_workers{job="node",instance="admin:9100",node_id="brief",zone="a"}
        values: 0 0 1 0x7
    alert_rule_test:
      - { eval_time: 30m, alertname: GarageScrubOverdue, exp_alerts: [] }
      - eval_time: 1h
        alertname: GarageScrubOverdue
        exp_alerts:
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", node_id: late }
            exp_annotations:
              runbook: docs/src/scrub.md#an-overdue-scrub
              summary: The scrub of node late is overdue.
              description: Corruption on its disk can go unnoticed. Start a scrub, and check that it is not paused or disabled.
      - { eval_time: 4h, alertname: GarageScrubOverdue, exp_alerts: [] }
      - eval_time: 1h
        alertname: GarageWorkerFailing
        exp_alerts:
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", node_id: failing }
            exp_annotations:
              runbook: docs/src/scrub.md#a-failing-worker
              summary: 2 background workers of node failing keep failing.
              description: Run garage-holdfast status to see the worker and its error.
      - { eval_time: 4h, alertname: GarageWorkerFailing, exp_alerts: [] }

  - name: disks that are almost full
    interval: 30m
    input_series:
      # It is enlarged after two hours.
      - series: garage_holdfast_standalone_node_data_size_bytes{job="node",instance="admin:9100",node_id="full",zone="a"}
        values: 1000x3 2000x5
      - series: garage_holdfast_standalone_node_data_available_bytes{job="node",instance="admin:9100",node_id="full",zone="a"}
        values: 200x3 1200x5
      - series: garage_holdfast_standalone_node_metadata_size_bytes{job="node",instance="admin:9100",node_id="full",zone="a"}
        values: 100x9
      - series: garage_holdfast_standalone_node_metadata_available_bytes{job="node",instance="admin:9100",node_id="full",zone="a"}
        values: 21x9
      - series: garage_holdfast_standalone_node_data_size_bytes{job="node",instance="admin:9100",node_id="other",zone="a"}
        values: 1000x9
      - series: garage_holdfast_standalone_node_data_available_bytes{job="node",instance="admin:9100",node_id="other",zone="a"}
        values: 900x9
      - series: garage_holdfast_standalone_node_metadata_size_bytes{job="node",instance="admin:9100",node_id="other",zone="a"}
        values: 100x3
      - series: garage_holdfast_standalone_node_metadata_available_bytes{job="node",instance="admin:9100",node_id="other",zone="a"}
        values: 5x3
    alert_rule_test:
      - { eval_time: 0m, alertname: GarageDiskAlmostFull, exp_alerts: [] }
      - eval_time: 1h
        alertname: GarageDiskAlmostFull
        exp_alerts:
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", node_id: full, disk: data }
            exp_annotations:
              runbook: docs/src/full-disk.md#before-a-disk-is-full
              summary: The data disk of node full is 80% full.
              description: Add or free space now. A full node misses writes, but Garage acknowledges them and reports no error.
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", node_id: other, disk: metadata }
            exp_annotations:
              runbook: docs/src/full-disk.md#before-a-disk-is-full
              summary: The metadata disk of node other is 95% full.
              description: Add or free space now. A full node misses writes, but Garage acknowledges them and reports no error.
      - { eval_time: 3h, alertname: GarageDiskAlmostFull, exp_alerts: [] }

  - name: disks that fill up
    interval: 30m
    input_series:
      # It grows by 480 a day, and has 1160 left after eight days.
      - series: garage_holdfast_standalone_node_data_size_bytes{job="node",instance="admin:9100",node_id="steady",zone="a"}
        values: 10000x432
      - series: garage_holdfast_standalone_node_data_available_bytes{job="node",instance="admin:9100",node_id="steady",zone="a"}
        values: 5000-10x432
      # The same, with a gap and other labels half a day before the end.
      - series: garage_holdfast_standalone_node_metadata_size_bytes{job="node",instance="admin:9100",node_id="moves",zone="a"}
        values: 10000x359 stale
      - series: garage_holdfast_standalone_node_metadata_available_bytes{job="node",instance="admin:9100",node_id="moves",zone="a"}
        values: 5000-10x359 stale
      - series: garage_holdfast_standalone_node_metadata_size_bytes{job="node",instance="admin:9100",node_id="moves",zone="b"}
        values: _x362 10000x70
      - series: garage_holdfast_standalone_node_metadata_available_bytes{job="node",instance="admin:9100",node_id="moves",zone="b"}
        values: _x362 1380-10x70
      # It has 1032 left, which lasts less than 14 days at 96 a day.
      - series: garage_holdfast_standalone_node_data_size_bytes{job="node",instance="admin:9100",node_id="slow",zone="a"}
        values: 10000x432
      - series: garage_holdfast_standalone_node_data_available_bytes{job="node",instance="admin:9100",node_id="slow",zone="a"}
        values: 1800-2x432
      # It has 1416 left, which lasts 29 days.
      - series: garage_holdfast_standalone_node_data_size_bytes{job="node",instance="admin:9100",node_id="slower",zone="a"}
        values: 10000x432
      - series: garage_holdfast_standalone_node_data_available_bytes{job="node",instance="admin:9100",node_id="slower",zone="a"}
        values: 1800-1x432
      # Five hours of heavy uploads.
      - series: garage_holdfast_standalone_node_data_size_bytes{job="node",instance="admin:9100",node_id="burst",zone="a"}
        values: 10000x432
      - series: garage_holdfast_standalone_node_data_available_bytes{job="node",instance="admin:9100",node_id="burst",zone="a"}
        values: 6000x349 5500-500x9 1000x72
      # A smaller disk with the same data.
      - series: garage_holdfast_standalone_node_data_size_bytes{job="node",instance="admin:9100",node_id="shrunk",zone="a"}
        values: 10000x299 5000x132
      - series: garage_holdfast_standalone_node_data_available_bytes{job="node",instance="admin:9100",node_id="shrunk",zone="a"}
        values: 6000-1x299 700-0x132
      # It grew like the first one, and was enlarged.
      - series: garage_holdfast_standalone_node_data_size_bytes{job="node",instance="admin:9100",node_id="enlarged",zone="a"}
        values: 10000x359 30000x72
      - series: garage_holdfast_standalone_node_data_available_bytes{job="node",instance="admin:9100",node_id="enlarged",zone="a"}
        values: 5000-10x359 21400-10x72
      # A refill that takes four days, and ends just before the check.
      - series: garage_holdfast_standalone_node_data_size_bytes{job="node",instance="admin:9100",node_id="refilled",zone="a"}
        values: 10000x432
      - series: garage_holdfast_standalone_node_data_available_bytes{job="node",instance="admin:9100",node_id="refilled",zone="a"}
        values: 3000x179 10000-35x200 3000-1x51
      # A new node receives its share.
      - series: garage_holdfast_standalone_node_data_size_bytes{job="node",instance="admin:9100",node_id="added",zone="a"}
        values: _x180 10000x252
      - series: garage_holdfast_standalone_node_data_available_bytes{job="node",instance="admin:9100",node_id="added",zone="a"}
        values: _x180 10000-30x252
    alert_rule_test:
      # Too little history.
      - { eval_time: 6d, alertname: GarageDiskFillingUp, exp_alerts: [] }
      - eval_time: 8d
        alertname: GarageDiskFillingUp
        exp_alerts:
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", node_id: steady, disk: data }
            exp_annotations:
              runbook: docs/src/full-disk.md#before-a-disk-is-full
              summary: The data disk of node steady will be full within 14 days.
              description: It has 1.133kiB left, and its usage grew on each of the last three days. Add or free space.
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", node_id: moves, disk: metadata }
            exp_annotations:
              runbook: docs/src/full-disk.md#before-a-disk-is-full
              summary: The metadata disk of node moves will be full within 14 days.
              description: It has 1.133kiB left, and its usage grew on each of the last three days. Add or free space.
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", node_id: slow, disk: data }
            exp_annotations:
              runbook: docs/src/full-disk.md#before-a-disk-is-full
              summary: The data disk of node slow will be full within 14 days.
              description: It has 1.008kiB left, and its usage grew on each of the last three days. Add or free space.

  - name: buckets near their quotas
    interval: 30m
    input_series:
      - series: garage_holdfast_standalone_bucket_size_bytes{job="node",instance="admin:9100",bucket="large"}
        values: 90x9
      - series: garage_holdfast_standalone_bucket_quota_size_bytes{job="node",instance="admin:9100",bucket="large"}
        values: 100x3 200x5
      - series: garage_holdfast_standalone_bucket_objects{job="node",instance="admin:9100",bucket="large"}
        values: 1x9
      - series: garage_holdfast_standalone_bucket_quota_objects{job="node",instance="admin:9100",bucket="large"}
        values: 100x9
      - series: garage_holdfast_standalone_bucket_objects{job="node",instance="admin:9100",bucket="many"}
        values: 100x3 10x5
      - series: garage_holdfast_standalone_bucket_quota_objects{job="node",instance="admin:9100",bucket="many"}
        values: 100x9
      - series: garage_holdfast_standalone_bucket_size_bytes{job="node",instance="admin:9100",bucket="below"}
        values: 89x9
      - series: garage_holdfast_standalone_bucket_quota_size_bytes{job="node",instance="admin:9100",bucket="below"}
        values: 100x9
      - series: garage_holdfast_standalone_bucket_size_bytes{job="node",instance="admin:9100",bucket="backups"}
        values: 78x9
      - series: garage_holdfast_standalone_bucket_objects{job="node",instance="admin:9100",bucket="backups"}
        values: 3x9
      - series: garage_holdfast_standalone_bucket_quota_size_bytes{job="node",instance="admin:9100",bucket="backups"}
        values: 100x3 200x5
      - series: garage_holdfast_standalone_bucket_size_bytes{job="node",instance="admin:9100",bucket="unlimited"}
        values: 5000x9
    alert_rule_test:
      - eval_time: 1h
        alertname: GarageBucketNearQuota
        exp_alerts:
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", bucket: large, quota: size }
            exp_annotations:
              runbook: docs/src/buckets.md#quotas
              summary: Bucket large uses 90% of its size quota.
              description: Raise the quota or delete objects. At the quota, Garage refuses uploads.
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", bucket: backups, quota: size }
            exp_annotations:
              runbook: docs/src/buckets.md#quotas
              summary: Bucket backups uses 78% of its size quota.
              description: Raise the quota or delete objects. At the quota, Garage refuses uploads.
          - exp_labels: { severity: warning, job: node, instance: "admin:9100", bucket: many, quota: objects }
            exp_annotations:
              runbook: docs/src/buckets.md#quotas
              summary: Bucket many uses 100% of its objects quota.
              description: Raise the quota or delete objects. At the quota, Garage refuses uploads.
      - { eval_time: 3h, alertname: GarageBucketNearQuota, exp_alerts: [] }

  - name: a status that fails or no longer runs
    interval: 30m
    input_series:
      - series: garage_holdfast_standalone_up{job="node",instance="admin:9100"}
        values: 1 1 0x8
      - series: garage_holdfast_standalone_observed_timestamp_seconds{job="node",instance="admin:9100"}
        values: 0+1800x10
      - series: garage_holdfast_standalone_up{job="node",instance="stale:9100"}
        values: 1x10
      - series: garage_holdfast_standalone_observed_timestamp_seconds{job="node",instance="stale:9100"}
        values: 0x10
    alert_rule_test:
      - { eval_time: 30m, alertname: GarageStatusUnknown, exp_alerts: [] }
      - eval_time: 3h
        alertname: GarageStatusUnknown
        exp_alerts:
          - exp_labels: { severity: warning, job: node, instance: "admin:9100" }
            exp_annotations:
              runbook: docs/src/standalone-reference.md#metrics
              summary: garage-holdfast status on admin:9100 has no current result.
              description: The other alerts cannot fire. Run the command manually, and check its schedule.
          - exp_labels: { severity: warning, job: node, instance: "stale:9100" }
            exp_annotations:
              runbook: docs/src/standalone-reference.md#metrics
              summary: garage-holdfast status on stale:9100 has no current result.
              description: The other alerts cannot fire. Run the command manually, and check its schedule.
