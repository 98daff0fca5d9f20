# Cases for `promtool test rules` on the chart's alerts of off-site copies (tests/checks/alerts.rs).
rule_files: [rules.yaml]
evaluation_interval: 5m
tests:
  - name: a failure is told from a delay, outlasts a change of its reason, and ends
    interval: 5m
    input_series:
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="CopiedOffSite",status="False",reason="Refused"}
        values: 1x1 stale
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="CopiedOffSite",status="False",reason="Failed"}
        values: _x2 1x3 stale
      - series: garage_holdfast_condition{namespace="objects",cluster="site-a",type="CopiedOffSite",status="True",reason="Current"}
        values: _x6 1x6
      - series: garage_holdfast_condition{namespace="objects",cluster="site-b",type="CopiedOffSite",status="False",reason="Old"}
        values: 1x5 stale
      - series: garage_holdfast_condition{namespace="objects",cluster="site-c",type="CopiedOffSite",status="False",reason="RehearsalOld"}
        values: 1x5 stale
      - series: garage_holdfast_condition{namespace="objects",cluster="site-d",type="CopiedOffSite",status="Unknown",reason="FirstCopy"}
        values: 1x12
    alert_rule_test:
      - { eval_time: 10m, alertname: GarageCopyFailed, exp_alerts: [] }
      - { eval_time: 10m, alertname: GarageCopyOld, exp_alerts: [] }
      - eval_time: 15m
        alertname: GarageCopyFailed
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/off-site-copies.md#when-a-run-fails
              summary: An off-site copy, rehearsal or restore of objects/site-a has failed or cannot run.
              description: The CopiedOffSite condition names the cause and the next step.
      - eval_time: 15m
        alertname: GarageCopyOld
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-b }
            exp_annotations:
              runbook: docs/src/off-site-copies.md#when-a-run-fails
              summary: The off-site copy of objects/site-b, or its rehearsal, is overdue.
              description: The CopiedOffSite condition shows when each last succeeded, and whether the copy waits or is suspended.
          - exp_labels: { severity: warning, namespace: objects, cluster: site-c }
            exp_annotations:
              runbook: docs/src/off-site-copies.md#when-a-run-fails
              summary: The off-site copy of objects/site-c, or its rehearsal, is overdue.
              description: The CopiedOffSite condition shows when each last succeeded, and whether the copy waits or is suspended.
      - { eval_time: 45m, alertname: GarageCopyFailed, exp_alerts: [] }
      - { eval_time: 45m, alertname: GarageCopyOld, exp_alerts: [] }

  - name: the first copy takes 30 hours, and the leader changes meanwhile
    interval: 5m
    input_series:
      - series: garage_holdfast_off_site_copy_timestamp_seconds{namespace="objects",cluster="site-a",pod="a"}
        values: 0x119 stale
      - series: garage_holdfast_off_site_copy_timestamp_seconds{namespace="objects",cluster="site-a",pod="b"}
        values: _x123 0x236 108000x24
      - series: garage_holdfast_off_site_copy_timestamp_seconds{namespace="objects",cluster="site-b",pod="a"}
        values: 1000x119 stale
      - series: garage_holdfast_off_site_copy_timestamp_seconds{namespace="objects",cluster="site-b",pod="b"}
        values: _x123 1000x261
    alert_rule_test:
      - { eval_time: 25h55m, alertname: GarageCopyMissing, exp_alerts: [] }
      - eval_time: 26h5m
        alertname: GarageCopyMissing
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/off-site-copies.md#when-a-run-fails
              summary: No off-site copy of objects/site-a is known.
              description: None has succeeded for 26 hours since it was set up, or the site no longer reports one. Check spec.offSiteCopy and the CopiedOffSite condition.
      - { eval_time: 30h5m, alertname: GarageCopyMissing, exp_alerts: [] }

  - name: the setting is removed after an hour
    interval: 5m
    input_series:
      - series: garage_holdfast_off_site_copy_timestamp_seconds{namespace="objects",cluster="site-a",pod="a"}
        values: 1000x12 stale
    alert_rule_test:
      - { eval_time: 115m, alertname: GarageCopyMissing, exp_alerts: [] }
      - eval_time: 130m
        alertname: GarageCopyMissing
        exp_alerts:
          - exp_labels: { severity: warning, namespace: objects, cluster: site-a }
            exp_annotations:
              runbook: docs/src/off-site-copies.md#when-a-run-fails
              summary: No off-site copy of objects/site-a is known.
              description: None has succeeded for 26 hours since it was set up, or the site no longer reports one. Check spec.offSiteCopy and the CopiedOffSite condition.
      - { eval_time: 50h, alertname: GarageCopyMissing, exp_alerts: [] }
