# Alerts for examples/off-site-copy.yaml: see docs/src/off-site-copies.md. They need kube-state-metrics.
#
# Add the labels by which your Prometheus selects rules. Without the Prometheus Operator, put the content of spec in a rule file.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: off-site-copy-objects
  # Outside the site's namespace, so that the alerts survive its deletion.
  namespace: garage-holdfast
spec:
  groups:
    - name: garage-off-site-copy
      rules:
        - alert: GarageCopyOld
          expr: >-
            time() - max by (namespace, cronjob) (kube_cronjob_status_last_successful_time{namespace="objects",cronjob="off-site-copy"}) > 26 * 3600
          labels:
            severity: warning
          annotations:
            runbook: docs/src/off-site-copies.md#when-a-run-fails
            summary: The off-site copy in {{ $labels.namespace }} last succeeded {{ $value | humanizeDuration }} ago.
            description: Read the log of its last Job, and check that the CronJob is not suspended.
        - alert: GarageCopyMissing
          expr: >-
            absent(kube_cronjob_status_last_successful_time{namespace="objects",cronjob="off-site-copy"})
          for: 1h
          labels:
            severity: warning
          annotations:
            runbook: docs/src/off-site-copies.md#when-a-run-fails
            summary: No successful off-site copy is known in {{ $labels.namespace }}.
            description: Check that the CronJob exists and that kube-state-metrics runs. Then read the log of its last Job.
