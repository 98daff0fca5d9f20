# Cases for `promtool test rules` on the chart's alerts about disks and buckets (tests/checks/alerts.rs). They span days, so a sample
# is 30 minutes, and 48 are a day.
rule_files: [rules.yaml]
evaluation_interval: 30m
tests:
  - name: corrupt blocks
    interval: 30m
    input_series:
      - series: garage_holdfast_member_corrupt_blocks{namespace="objects",cluster="site-a",member="rises",pod="a"}
        values: 0x3 12x60
      # The count rises while the leader changes.
      - series: garage_holdfast_member_corrupt_blocks{namespace="objects",cluster="site-a",member="moves",pod="a"}
        values: 2x2 stale
      - series: garage_holdfast_member_corrupt_blocks{namespace="objects",cluster="site-a",member="moves",pod="b"}
        values: _x4 5x60
      # The same without a rise.
      - series: garage_holdfast_member_corrupt_blocks{namespace="objects",cluster="site-a",member="stays",pod="a"}
        values: 7x2 stale
      - series: garage_holdfast_member_corrupt_blocks{namespace="objects",cluster="site-a",member="stays",pod="b"}
        values: _x3 7x60
      # An upgrade begins to report an old count.
      - series: garage_holdfast_member_corrupt_blocks{namespace="objects",cluster="site-a",member="upgraded",pod="a"}
        values: _x3 12x60
      # The count starts again.
      - series: garage_holdfast_member_corrupt_blocks{namespace="objects",cluster="site-a",member="replaced",pod="a"}
        values: 12x2 0x60
      # It starts again, and rises to less than before.
      - series: garage_holdfast_member_corrupt_blocks{namespace="objects",cluster="site-a",member="again",pod="a"}
        values: 12x1 0x1 3x60
    alert_rule_test:
      - { eval_time: 90m, alertname: GarageBlocksCorrupted, exp_alerts: [] }
      - eval_time: 3h
        alertname: GarageBlocksCorrupted
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: rises }
            exp_annotations:
              runbook: docs/src/scrub.md#corrupt-blocks
              summary: Garage found 12 corrupt blocks on rises in objects/site-a within a day.
              description: Garage fetches them again from the other nodes. Check the disk, and replace it if the count keeps rising.
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: moves }
            exp_annotations:
              runbook: docs/src/scrub.md#corrupt-blocks
              summary: Garage found 3 corrupt blocks on moves in objects/site-a within a day.
              description: Garage fetches them again from the other nodes. Check the disk, and replace it if the count keeps rising.
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: again }
            exp_annotations:
              runbook: docs/src/scrub.md#corrupt-blocks
              summary: Garage found 3 corrupt blocks on again in objects/site-a within a day.
              description: Garage fetches them again from the other nodes. Check the disk, and replace it if the count keeps rising.
      - { eval_time: 27h, alertname: GarageBlocksCorrupted, exp_alerts: [] }

  - name: scrubs and workers
    interval: 30m
    input_series:
      - series: garage_holdfast_member_scrub_overdue{namespace="objects",cluster="site-a",member="late",pod="a"}
        values: 1x5 0x5
      - series: garage_holdfast_member_scrub_overdue{namespace="objects",cluster="site-a",member="timely",pod="a"}
        values: 0x10
      - series: garage_holdfast_member_failing_workers{namespace="objects",cluster="site-a",member="failing",pod="a"}
        values: 2x5 0x5
      - series: garage_holdfast_member_failing_workers{namespace="objects",cluster="site-a",member="brief",pod="a"}
        values: 0 0 1 0x7
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="ContentVerified",status="False",reason="ScrubFailed"}
        values: 1x5 stale
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="ContentVerified",status="False",reason="Scrubbing"}
        values: 1x10
    alert_rule_test:
      - { eval_time: 30m, alertname: GarageScrubOverdue, exp_alerts: [] }
      - eval_time: 1h
        alertname: GarageScrubOverdue
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: late }
            exp_annotations:
              runbook: docs/src/scrub.md#an-overdue-scrub
              summary: The scrub of late in objects/site-a is overdue.
              description: Corruption on its disk can go unnoticed. Start a scrub, and check that it is not paused or disabled.
      - { eval_time: 4h, alertname: GarageScrubOverdue, exp_alerts: [] }
      - eval_time: 1h
        alertname: GarageWorkerFailing
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: failing }
            exp_annotations:
              runbook: docs/src/scrub.md#a-failing-worker
              summary: 2 background workers of failing in objects/site-a keep failing.
              description: Run kubectl holdfast status to see the worker and its error.
      - { eval_time: 4h, alertname: GarageWorkerFailing, exp_alerts: [] }
      - eval_time: 1h
        alertname: GarageContentProofFailed
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/scrub.md#verify-the-content
              summary: The content of objects/site-a could not be verified, because a scrub failed.
              description: Do not wipe a working disk. The ContentVerified condition names the member and the next step.
      - { eval_time: 4h, alertname: GarageContentProofFailed, exp_alerts: [] }

  - name: disks that are almost full
    interval: 30m
    input_series:
      # It is enlarged after two hours.
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="full",disk="data",pod="a"}
        values: 1000x3 2000x5
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="full",disk="data",pod="a"}
        values: 200x3 1200x5
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="full",disk="metadata",pod="a"}
        values: 100x9
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="full",disk="metadata",pod="a"}
        values: 21x9
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="other",disk="data",pod="a"}
        values: 1000x9
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="other",disk="data",pod="a"}
        values: 900x9
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="other",disk="metadata",pod="a"}
        values: 100x3
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="other",disk="metadata",pod="a"}
        values: 5x3
    alert_rule_test:
      - { eval_time: 0m, alertname: GarageDiskAlmostFull, exp_alerts: [] }
      - eval_time: 1h
        alertname: GarageDiskAlmostFull
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: full, disk: data }
            exp_annotations:
              runbook: docs/src/full-disk.md#before-a-disk-is-full
              summary: The data disk of full in objects/site-a is 80% full.
              description: Add or free space now. A full node misses writes, but Garage acknowledges them and reports no error.
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: other, disk: metadata }
            exp_annotations:
              runbook: docs/src/full-disk.md#before-a-disk-is-full
              summary: The metadata disk of other in objects/site-a is 95% full.
              description: Add or free space now. A full node misses writes, but Garage acknowledges them and reports no error.
      - { eval_time: 3h, alertname: GarageDiskAlmostFull, exp_alerts: [] }

  - name: disks that fill up
    interval: 30m
    input_series:
      # It grows by 480 a day, and has 1160 left after eight days.
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="steady",disk="data",pod="a"}
        values: 10000x432
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="steady",disk="data",pod="a"}
        values: 5000-10x432
      # The same, with a gap and other labels half a day before the end.
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="moves",disk="metadata",pod="a"}
        values: 10000x359 stale
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="moves",disk="metadata",pod="a"}
        values: 5000-10x359 stale
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="moves",disk="metadata",pod="b"}
        values: _x362 10000x70
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="moves",disk="metadata",pod="b"}
        values: _x362 1380-10x70
      # It has 1032 left, which lasts less than 14 days at 96 a day.
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="slow",disk="data",pod="a"}
        values: 10000x432
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="slow",disk="data",pod="a"}
        values: 1800-2x432
      # It has 1416 left, which lasts 29 days.
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="slower",disk="data",pod="a"}
        values: 10000x432
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="slower",disk="data",pod="a"}
        values: 1800-1x432
      # Five hours of heavy uploads.
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="burst",disk="data",pod="a"}
        values: 10000x432
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="burst",disk="data",pod="a"}
        values: 6000x349 5500-500x9 1000x72
      # A smaller disk with the same data.
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="shrunk",disk="data",pod="a"}
        values: 10000x299 5000x132
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="shrunk",disk="data",pod="a"}
        values: 6000-1x299 700-0x132
      # It grew like the first one, and was enlarged.
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="enlarged",disk="data",pod="a"}
        values: 10000x359 30000x72
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="enlarged",disk="data",pod="a"}
        values: 5000-10x359 21400-10x72
      # A refill that takes four days, and ends just before the check.
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="refilled",disk="data",pod="a"}
        values: 10000x432
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="refilled",disk="data",pod="a"}
        values: 3000x179 10000-35x200 3000-1x51
      # A new node receives its share.
      - series: garage_holdfast_member_disk_size_bytes{namespace="objects",cluster="site-a",member="added",disk="data",pod="a"}
        values: _x180 10000x252
      - series: garage_holdfast_member_disk_available_bytes{namespace="objects",cluster="site-a",member="added",disk="data",pod="a"}
        values: _x180 10000-30x252
    alert_rule_test:
      # Too little history.
      - { eval_time: 6d, alertname: GarageDiskFillingUp, exp_alerts: [] }
      - eval_time: 8d
        alertname: GarageDiskFillingUp
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: steady, disk: data }
            exp_annotations:
              runbook: docs/src/full-disk.md#before-a-disk-is-full
              summary: The data disk of steady in objects/site-a will be full within 14 days.
              description: It has 1.133kiB left, and its usage grew on each of the last three days. Add or free space.
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: moves, disk: metadata }
            exp_annotations:
              runbook: docs/src/full-disk.md#before-a-disk-is-full
              summary: The metadata disk of moves in objects/site-a will be full within 14 days.
              description: It has 1.133kiB left, and its usage grew on each of the last three days. Add or free space.
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, member: slow, disk: data }
            exp_annotations:
              runbook: docs/src/full-disk.md#before-a-disk-is-full
              summary: The data disk of slow in objects/site-a will be full within 14 days.
              description: It has 1.008kiB left, and its usage grew on each of the last three days. Add or free space.

  - name: buckets near their quotas
    interval: 30m
    input_series:
      - series: garage_holdfast_bucket_size_bytes{namespace="objects",cluster="site-a",bucket="large"}
        values: 90x9
      - series: garage_holdfast_bucket_quota_size_bytes{namespace="objects",cluster="site-a",bucket="large"}
        values: 100x3 200x5
      - series: garage_holdfast_bucket_objects{namespace="objects",cluster="site-a",bucket="large"}
        values: 1x9
      - series: garage_holdfast_bucket_quota_objects{namespace="objects",cluster="site-a",bucket="large"}
        values: 100x9
      - series: garage_holdfast_bucket_objects{namespace="objects",cluster="site-a",bucket="many"}
        values: 100x3 10x5
      - series: garage_holdfast_bucket_quota_objects{namespace="objects",cluster="site-a",bucket="many"}
        values: 100x9
      - series: garage_holdfast_bucket_size_bytes{namespace="objects",cluster="site-a",bucket="below"}
        values: 89x9
      - series: garage_holdfast_bucket_quota_size_bytes{namespace="objects",cluster="site-a",bucket="below"}
        values: 100x9
      - series: garage_holdfast_bucket_size_bytes{namespace="objects",cluster="site-a",bucket="backups"}
        values: 78x9
      - series: garage_holdfast_bucket_objects{namespace="objects",cluster="site-a",bucket="backups"}
        values: 3x9
      - series: garage_holdfast_bucket_quota_size_bytes{namespace="objects",cluster="site-a",bucket="backups"}
        values: 100x3 200x5
      - series: garage_holdfast_bucket_size_bytes{namespace="objects",cluster="site-a",bucket="unlimited"}
        values: 5000x9
    alert_rule_test:
      - eval_time: 1h
        alertname: GarageBucketNearQuota
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, bucket: large, quota: size }
            exp_annotations:
              runbook: docs/src/buckets.md#quotas
              summary: GarageBucket objects/large uses 90% of its size quota.
              description: Raise the quota or delete objects. At the quota, Garage refuses uploads.
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, bucket: backups, quota: size }
            exp_annotations:
              runbook: docs/src/buckets.md#quotas
              summary: GarageBucket objects/backups uses 78% of its size quota.
              description: Raise the quota or delete objects. At the quota, Garage refuses uploads.
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a, bucket: many, quota: objects }
            exp_annotations:
              runbook: docs/src/buckets.md#quotas
              summary: GarageBucket objects/many uses 100% of its objects quota.
              description: Raise the quota or delete objects. At the quota, Garage refuses uploads.
      - { eval_time: 3h, alertname: GarageBucketNearQuota, exp_alerts: [] }
