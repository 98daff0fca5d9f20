//! Tests the chart's alerts with promtool and `tests/prometheus/alerts.yaml`. Also checks that the operator writes every label
//! value that the alerts and the dashboard select.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs)]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use holdfast_crds::conditions::{ConditionType, FullyReplicatedReason, PoolsReason, RemovalReason};
use holdfast_crds::status::{ServiceOperation, ServicePhase};
use holdfast_tests::bed::{assets, tools::workspace};
use holdfast_tests::chart::{EVERYTHING, SKIP_MISSING_TOOLS, built, of_kind, template};
use serde_json::Value;

fn cases() -> String {
    std::fs::read_to_string(workspace().join("tests/prometheus/alerts.yaml")).unwrap()
}

/// The rules as the Prometheus Operator extracts them from the PrometheusRule.
fn rules() -> Option<Value> {
    let documents = template(EVERYTHING).unwrap()?;
    Some(of_kind(&documents, "PrometheusRule")[0]["spec"].clone())
}

fn alerts(rules: &Value) -> Vec<&Value> {
    let groups = rules["groups"].as_array().unwrap().iter();
    groups.flat_map(|group| group["rules"].as_array().unwrap()).collect()
}

fn promtool(promtool: &Path, arguments: &[&str], folder: &Path) {
    let output = Command::new(promtool).args(arguments).current_dir(folder).output().unwrap();
    let printed =
        [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
    assert!(output.status.success(), "promtool {}: {printed}", arguments.join(" "));
}

#[test]
fn every_alert_fires_when_it_should_and_not_when_it_should_not() {
    let Some(rules) = rules() else { return };
    let Some(tool) = built(assets::prometheus("promtool")).unwrap() else { return };
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("rules.yaml"), serde_norway::to_string(&rules).unwrap()).unwrap();
    std::fs::write(folder.path().join("alerts.yaml"), cases()).unwrap();
    promtool(&tool, &["check", "rules", "--lint=all", "--lint-fatal", "rules.yaml"], folder.path());
    promtool(&tool, &["test", "rules", "alerts.yaml"], folder.path());
}

/// Runs the test above again, as `tests/run.sh` does, with a cache that lacks a tool.
#[test]
fn a_missing_helm_or_promtool_fails_a_test_unless_skipping_was_requested() {
    let Some(helm) = built(assets::control_plane("helm", assets::KUBERNETES)).unwrap() else { return };
    let (empty, only_helm) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    std::os::unix::fs::symlink(helm, only_helm.path().join("helm")).unwrap();
    for (missing, programs) in [("helm", empty.path()), ("promtool", only_helm.path())] {
        for may_skip in [false, true] {
            let mut test = Command::new(std::env::current_exe().unwrap());
            test.args([
                "--exact",
                "every_alert_fires_when_it_should_and_not_when_it_should_not",
                "--nocapture",
            ]);
            test.env("HOLDFAST_NO_BED", "1").env_remove(SKIP_MISSING_TOOLS);
            test.env("XDG_CACHE_HOME", empty.path()).env("HOLDFAST_PROGRAMS", programs);
            let output = test.envs(may_skip.then_some((SKIP_MISSING_TOOLS, "1"))).output().unwrap();
            let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert_eq!(output.status.success(), may_skip, "without {missing}: {printed}");
            assert!(printed.contains(&format!("/{missing}")), "{missing} is not named: {printed}");
        }
    }
}

#[test]
fn every_alert_has_a_case_in_which_it_fires_and_one_in_which_it_does_not() {
    let Some(rules) = rules() else { return };
    let named: BTreeSet<&str> = alerts(&rules).iter().map(|rule| rule["alert"].as_str().unwrap()).collect();
    assert_eq!(named.len(), 20, "{named:?}");
    let cases: Value = serde_norway::from_str(&cases()).unwrap();
    let mut covered: BTreeMap<&str, [bool; 2]> = BTreeMap::new();
    for case in cases["tests"].as_array().unwrap() {
        for expectation in case["alert_rule_test"].as_array().unwrap() {
            let fires = !expectation["exp_alerts"].as_array().unwrap().is_empty();
            covered.entry(expectation["alertname"].as_str().unwrap()).or_default()[usize::from(fires)] = true;
        }
    }
    assert_eq!(covered.keys().copied().collect::<BTreeSet<&str>>(), named);
    for (alert, covered) in covered {
        assert_eq!(covered, [true, true], "{alert}: [does not fire, fires]");
    }
}

/// The values of a label that an expression selects, with `a="b"` or `a=~"b|c"`.
fn asked(expression: &str, label: &str) -> Vec<String> {
    [format!("{label}=\""), format!("{label}!=\""), format!("{label}=~\""), format!("{label}!~\"")]
        .iter()
        .flat_map(|start| expression.split(start.as_str()).skip(1))
        .flat_map(|rest| rest.split('"').next().unwrap().split('|').map(str::to_owned))
        .collect()
}

#[test]
fn alerts_select_only_label_values_that_the_operator_writes() {
    let Some(rules) = rules() else { return };
    let mut seen = 0;
    for rule in alerts(&rules) {
        let expression = rule["expr"].as_str().unwrap();
        let mut check = |label: &str, known: &dyn Fn(&str) -> bool| {
            for word in asked(expression, label) {
                assert!(known(&word), "{}: {label}={word:?} is never written", rule["alert"]);
                seen += 1;
            }
        };
        let word = |word: &str| Value::String(word.to_owned());
        check("type", &|w| ConditionType::ALL.iter().any(|t| t.as_str() == w));
        check("reason", &|w| {
            FullyReplicatedReason::ALL.iter().any(|r| r.as_str() == w)
                || PoolsReason::ALL.iter().any(|r| r.as_str() == w)
                || RemovalReason::ALL.iter().any(|r| r.as_str() == w)
        });
        check("phase", &|w| serde_json::from_value::<ServicePhase>(word(w)).is_ok());
        check("operation", &|w| serde_json::from_value::<ServiceOperation>(word(w)).is_ok());
    }
    assert!(seen >= 10, "{seen}");
}
