# Prometheus alerts for the metrics of `garage-holdfast status -o prometheus`: see docs/src/metrics.md.
#
# Add this file to rule_files. The thresholds are in the expressions: 80 % of a disk, 14 days, and 90 % of a quota.
groups:
  - name: garage-holdfast-standalone
    rules:
      - record: disk:garage_holdfast_standalone_used_bytes:max
        expr: >-
          max by (job, instance, node_id) (garage_holdfast_standalone_node_data_size_bytes - garage_holdfast_standalone_node_data_available_bytes)
        labels:
          disk: data
      - record: disk:garage_holdfast_standalone_available_bytes:max
        expr: >-
          max by (job, instance, node_id) (garage_holdfast_standalone_node_data_available_bytes)
        labels:
          disk: data
      - record: disk:garage_holdfast_standalone_used_bytes:max
        expr: >-
          max by (job, instance, node_id) (garage_holdfast_standalone_node_metadata_size_bytes - garage_holdfast_standalone_node_metadata_available_bytes)
        labels:
          disk: metadata
      - record: disk:garage_holdfast_standalone_available_bytes:max
        expr: >-
          max by (job, instance, node_id) (garage_holdfast_standalone_node_metadata_available_bytes)
        labels:
          disk: metadata
      # Compares with the lowest count of the last day, so a series that begins above zero or falls is no rise.
      - alert: GarageBlocksCorrupted
        expr: >-
          min by (job, instance, node_id) (garage_holdfast_standalone_node_corrupt_blocks)
          - min by (job, instance, node_id) (min_over_time(garage_holdfast_standalone_node_corrupt_blocks[1d])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          runbook: docs/src/scrub.md#corrupt-blocks
          summary: >-
            Garage found {{ $value }} corrupt blocks on node {{ $labels.node_id }} within a day.
          description: >-
            Garage fetches them again from the other nodes. Check the disk, and replace it if the count keeps rising.
      - alert: GarageScrubOverdue
        expr: >-
          max by (job, instance, node_id) (garage_holdfast_standalone_node_scrub_overdue) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          runbook: docs/src/scrub.md#an-overdue-scrub
          summary: >-
            The scrub of node {{ $labels.node_id }} is overdue.
          description: >-
            Corruption on its disk can go unnoticed. Start a scrub, and check that it is not paused or disabled.
      - alert: GarageWorkerFailing
        expr: >-
          max by (job, instance, node_id) (garage_holdfast_standalone_node_failing_workers) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          runbook: docs/src/scrub.md#a-failing-worker
          summary: >-
            {{ $value }} background workers of node {{ $labels.node_id }} keep failing.
          description: >-
            Run garage-holdfast status to see the worker and its error.
      - alert: GarageDiskAlmostFull
        expr: >-
          disk:garage_holdfast_standalone_used_bytes:max / (disk:garage_holdfast_standalone_used_bytes:max + disk:garage_holdfast_standalone_available_bytes:max)
          >= 80 / 100
        for: 30m
        labels:
          severity: warning
        annotations:
          runbook: docs/src/full-disk.md#before-a-disk-is-full
          summary: >-
            The {{ $labels.disk }} disk of node {{ $labels.node_id }} is {{ $value | humanizePercentage }} full.
          description: >-
            Add or free space now. A full node misses writes, but Garage acknowledges them and reports no error.
      # Uses the growth of the used space, which a resize does not change. It must be fast enough on each of three days, which
      # excludes a burst, and above the level of the days before, which excludes a refill. A week of history is required, which
      # excludes the first filling of a new node.
      - alert: GarageDiskFillingUp
        expr: >-
          disk:garage_holdfast_standalone_available_bytes:max < 14 * (disk:garage_holdfast_standalone_used_bytes:max - last_over_time(disk:garage_holdfast_standalone_used_bytes:max[6h] offset 1d))
          and disk:garage_holdfast_standalone_available_bytes:max < 14 * (last_over_time(disk:garage_holdfast_standalone_used_bytes:max[6h] offset 1d) - last_over_time(disk:garage_holdfast_standalone_used_bytes:max[6h] offset 2d))
          and disk:garage_holdfast_standalone_available_bytes:max < 14 * (last_over_time(disk:garage_holdfast_standalone_used_bytes:max[6h] offset 2d) - last_over_time(disk:garage_holdfast_standalone_used_bytes:max[6h] offset 3d))
          and disk:garage_holdfast_standalone_available_bytes:max < 14 * (disk:garage_holdfast_standalone_used_bytes:max - max_over_time(disk:garage_holdfast_standalone_used_bytes:max[4d] offset 3d)) / 3
          and last_over_time(disk:garage_holdfast_standalone_used_bytes:max[1d] offset 7d)
        for: 2h
        labels:
          severity: warning
        annotations:
          runbook: docs/src/full-disk.md#before-a-disk-is-full
          summary: >-
            The {{ $labels.disk }} disk of node {{ $labels.node_id }} will be full within 14 days.
          description: >-
            It has {{ $value | humanize1024 }}B left, and its usage grew on each of the last three days. Add or free space.
      - alert: GarageBucketNearQuota
        expr: >-
          label_replace(max by (job, instance, bucket) (garage_holdfast_standalone_bucket_size_bytes / garage_holdfast_standalone_bucket_quota_size_bytes), "quota", "size", "", "") >= 90 / 100
          or label_replace(max by (job, instance, bucket) (garage_holdfast_standalone_bucket_size_bytes / garage_holdfast_standalone_bucket_quota_size_bytes and garage_holdfast_standalone_bucket_quota_size_bytes - garage_holdfast_standalone_bucket_size_bytes < garage_holdfast_standalone_bucket_size_bytes / (garage_holdfast_standalone_bucket_objects > 0)), "quota", "size", "", "")
          or label_replace(max by (job, instance, bucket) (garage_holdfast_standalone_bucket_objects / garage_holdfast_standalone_bucket_quota_objects), "quota", "objects", "", "") >= 90 / 100
        for: 15m
        labels:
          severity: warning
        annotations:
          runbook: docs/src/buckets.md#quotas
          summary: >-
            Bucket {{ $labels.bucket }} uses {{ $value | humanizePercentage }} of its {{ $labels.quota }} quota.
          description: >-
            Raise the quota or delete objects. At the quota, Garage refuses uploads.
      - alert: GarageStatusUnknown
        expr: >-
          max by (job, instance) (garage_holdfast_standalone_up) == 0
          or time() - max by (job, instance) (garage_holdfast_standalone_observed_timestamp_seconds) > 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          runbook: docs/src/standalone-reference.md#metrics
          summary: >-
            garage-holdfast status on {{ $labels.instance }} has no current result.
          description: >-
            The other alerts cannot fire. Run the command manually, and check its schedule.
