//! Tests the chart's alerts and those in `examples/prometheus` with promtool and the cases in `tests/prometheus`. Also checks
//! their links, and that the operator writes every label value that the alerts select.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use holdfast_crds::reports::conditions::{
    ConditionType, ContentReason, CopyReason, FullyReplicatedReason, PoolsReason, RebuildReason,
    RemovalReason,
};
use holdfast_crds::reports::status::{ServiceOperation, ServicePhase};
use holdfast_tests::bed::{assets, tools::workspace};
use holdfast_tests::chart::{EVERYTHING, SKIP_MISSING_TOOLS, built, of_kind, template};
use holdfast_tests::markdown::anchors;
use serde_json::Value;

/// The files with the cases of the chart's rules and of [`standalone_rules`].
const CASES: [&[&str]; 2] =
    [&["alerts.yaml", "dates.yaml", "storage.yaml", "off-site-copy.yaml"], &["standalone.yaml"]];

fn read(path: &str) -> String {
    std::fs::read_to_string(workspace().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn standalone_rules() -> Value {
    serde_norway::from_str(&read("examples/prometheus/standalone-rules.yaml")).unwrap()
}

/// The rules as the Prometheus Operator extracts them from the PrometheusRule.
fn rules() -> Option<Value> {
    let documents = template(EVERYTHING).unwrap()?;
    Some(of_kind(&documents, "PrometheusRule")[0]["spec"].clone())
}

fn alerts(rules: &Value) -> Vec<&Value> {
    let groups = rules["groups"].as_array().unwrap().iter();
    groups
        .flat_map(|group| group["rules"].as_array().unwrap())
        .filter(|rule| rule["alert"].is_string())
        .collect()
}

fn names(rules: &Value) -> BTreeSet<&str> {
    alerts(rules).iter().map(|rule| rule["alert"].as_str().unwrap()).collect()
}

fn promtool(promtool: &Path, arguments: &[&str], folder: &Path) {
    let output = Command::new(promtool).args(arguments).current_dir(folder).output().unwrap();
    let printed =
        [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
    assert!(output.status.success(), "promtool {}: {printed}", arguments.join(" "));
}

#[test]
#[ignore = "ci: it needs promtool"]
fn every_alert_fires_when_it_should_and_not_when_it_should_not() {
    let Some(rules) = rules() else { return };
    let Some(tool) = built(assets::prometheus("promtool")).unwrap() else { return };
    for (rules, files) in [rules, standalone_rules()].iter().zip(CASES) {
        let folder = tempfile::tempdir().unwrap();
        let rules = serde_norway::to_string(rules).unwrap();
        let ahead = rules.replace("time()", "(time() + 1772323200)");
        std::fs::write(folder.path().join("rules-with-a-clock-ahead.yaml"), ahead).unwrap();
        std::fs::write(folder.path().join("rules.yaml"), rules).unwrap();
        promtool(&tool, &["check", "rules", "--lint=all", "--lint-fatal", "rules.yaml"], folder.path());
        for file in files {
            std::fs::write(folder.path().join(file), read(&format!("tests/prometheus/{file}"))).unwrap();
            promtool(&tool, &["test", "rules", file], folder.path());
        }
    }
}

/// Runs the test above again, with a cache that lacks a tool.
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
                "alerts::every_alert_fires_when_it_should_and_not_when_it_should_not",
                "--ignored",
                "--nocapture",
            ]);
            test.env_remove(SKIP_MISSING_TOOLS);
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
    for (rules, files) in [rules, standalone_rules()].iter().zip(CASES) {
        let mut covered: BTreeMap<String, [bool; 2]> = BTreeMap::new();
        for file in files {
            let cases: Value = serde_norway::from_str(&read(&format!("tests/prometheus/{file}"))).unwrap();
            let cases = cases["tests"].as_array().unwrap().iter();
            for expectation in cases.flat_map(|case| case["alert_rule_test"].as_array().unwrap()) {
                let fires = !expectation["exp_alerts"].as_array().unwrap().is_empty();
                let alert = expectation["alertname"].as_str().unwrap().to_owned();
                covered.entry(alert).or_default()[usize::from(fires)] = true;
            }
        }
        assert_eq!(covered.keys().map(String::as_str).collect::<BTreeSet<&str>>(), names(rules));
        for (alert, covered) in covered {
            assert_eq!(covered, [true, true], "{alert}: [does not fire, fires]");
        }
    }
}

#[test]
fn every_alert_is_in_the_manual_and_links_to_a_section_that_exists() {
    let Some(rules) = rules() else { return };
    let listed = read("docs/src/metrics.md");
    for rule in [alerts(&rules), alerts(&standalone_rules())].concat() {
        let alert = rule["alert"].as_str().unwrap();
        assert!(listed.contains(&format!("`{alert}`")), "metrics.md lacks {alert}");
        let link = rule["annotations"]["runbook"].as_str().unwrap_or_default();
        let section = link.strip_prefix("docs/src/").and_then(|link| link.split_once('#'));
        let (page, anchor) =
            section.unwrap_or_else(|| panic!("{alert}: {link:?} is no section of the manual"));
        assert!(
            anchors(&read(&format!("docs/src/{page}"))).contains(anchor),
            "{alert}: {link} leads nowhere"
        );
    }
}

#[test]
fn the_standalone_alerts_select_only_documented_metrics() {
    let (rules, manual) = (standalone_rules().to_string(), read("docs/src/standalone-reference.md"));
    let selected = rules.split(|c: char| !c.is_ascii_alphanumeric() && !"_:".contains(c));
    let selected: BTreeSet<&str> =
        selected.filter_map(|it| it.strip_prefix("garage_holdfast_standalone_")).collect();
    assert!(selected.len() > 10, "{selected:?}");
    for name in selected {
        assert!(manual.contains(&format!("`{name}`")), "{name}");
    }
}

#[test]
fn thresholds_and_links_follow_the_values_and_have_defaults_where_values_are_reused() {
    let Some(defaults) = rules() else { return };
    let with = |values: &[(&str, &str)]| {
        let values: Vec<String> =
            values.iter().map(|(key, to)| format!("metrics.prometheusRule.{key}={to}")).collect();
        let values: Vec<&str> = values.iter().map(String::as_str).chain(EVERYTHING.iter().copied()).collect();
        of_kind(&template(&values).unwrap().unwrap(), "PrometheusRule")[0]["spec"].clone()
    };
    let thresholds = ["diskUsedPercent", "diskFullDays", "quotaUsedPercent"];
    // Null removes a key, as the values of an older release lack it.
    let all = [&thresholds[..], &["runbookBaseUrl", "runbookExtension"]].concat();
    assert_eq!(with(&all.iter().map(|key| (*key, "null")).collect::<Vec<_>>()), defaults);
    for (key, alert) in
        thresholds.into_iter().zip(["GarageDiskAlmostFull", "GarageDiskFillingUp", "GarageBucketNearQuota"])
    {
        assert_eq!(&names(&defaults) - &names(&with(&[(key, "0")])), [alert].into());
        let changed = with(&[(key, "63")]);
        let using =
            alerts(&changed).into_iter().filter(|rule| rule["expr"].as_str().unwrap().contains(" 63 "));
        assert_eq!(using.map(|rule| &rule["alert"]).collect::<Vec<_>>(), [alert]);
    }
    assert!(alerts(&defaults).iter().all(|rule| rule["annotations"].get("runbook_url").is_none()));
    let own =
        with(&[("runbookBaseUrl", "\"https://docs.example/a%20b/\""), ("runbookExtension", "\".html\"")]);
    assert_eq!(
        alerts(&own)[0]["annotations"]["runbook_url"],
        "https://docs.example/a%20b/troubleshooting.html#the-proof"
    );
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
                || ContentReason::ALL.iter().any(|r| r.as_str() == w)
                || CopyReason::ALL.iter().any(|r| r.as_str() == w)
                || RebuildReason::ALL.iter().any(|r| r.as_str() == w)
                || RemovalReason::ALL.iter().any(|r| r.as_str() == w)
                || holdfast_crds::reports::conditions::FactorReason::ALL.iter().any(|r| r.as_str() == w)
                || holdfast_crds::reports::conditions::GatewayReason::ALL.iter().any(|r| r.as_str() == w)
                || holdfast_crds::reports::conditions::FederationReason::ALL.iter().any(|r| r.as_str() == w)
        });
        check("phase", &|w| serde_json::from_value::<ServicePhase>(word(w)).is_ok());
        check("operation", &|w| {
            serde_json::from_value::<ServiceOperation>(word(w)).is_ok()
                || holdfast_crds::operations::operation::Kind::ALL.iter().any(|kind| kind.word() == w)
        });
    }
    assert!(seen >= 10, "{seen}");
}
