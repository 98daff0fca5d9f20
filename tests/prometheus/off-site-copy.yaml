# Cases for `promtool test rules` on examples/prometheus/off-site-copy-rules.yaml (tests/checks/alerts.rs).
rule_files: [rules.yaml]
evaluation_interval: 5m
tests:
  - name: a run is missed, and a later one succeeds
    interval: 5m
    input_series:
      - series: kube_cronjob_status_last_successful_time{namespace="objects",cronjob="off-site-copy",instance="a"}
        values: 0x359 108000x24
    alert_rule_test:
      - { eval_time: 26h, alertname: GarageCopyOld, exp_alerts: [] }
      - eval_time: 27h
        alertname: GarageCopyOld
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cronjob: off-site-copy }
            exp_annotations:
              runbook: docs/src/off-site-copies.md#when-a-run-fails
              summary: The off-site copy in objects last succeeded 1d 3h 0m 0s ago.
              description: Read the log of its last Job, and check that the CronJob is not suspended.
      - { eval_time: 27h, alertname: GarageCopyMissing, exp_alerts: [] }
      - { eval_time: 31h, alertname: GarageCopyOld, exp_alerts: [] }

  - name: only other CronJobs have ever succeeded
    interval: 5m
    input_series:
      - series: kube_cronjob_status_last_successful_time{namespace="objects",cronjob="other"}
        values: 0x360
      - series: kube_cronjob_status_last_successful_time{namespace="other",cronjob="off-site-copy"}
        values: 0x360
    alert_rule_test:
      - { eval_time: 27h, alertname: GarageCopyOld, exp_alerts: [] }
      - eval_time: 1h
        alertname: GarageCopyMissing
        exp_alerts: &missing
          - exp_labels: { severity: warning, namespace: objects, cronjob: off-site-copy }
            exp_annotations:
              runbook: docs/src/off-site-copies.md#when-a-run-fails
              summary: No successful off-site copy is known in objects.
              description: Check that the CronJob exists and that kube-state-metrics runs. Then read the log of its last Job.

  - name: the CronJob is deleted after an hour
    interval: 5m
    input_series:
      - series: kube_cronjob_status_last_successful_time{namespace="objects",cronjob="off-site-copy"}
        values: 0x11 stale
    alert_rule_test:
      - { eval_time: 115m, alertname: GarageCopyMissing, exp_alerts: [] }
      - { eval_time: 2h, alertname: GarageCopyMissing, exp_alerts: *missing }
