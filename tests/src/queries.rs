//! The queries that the chart's dashboards, the alerts and the documentation ask Prometheus.
// These functions read files of this checkout, so a broken file should fail the test.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::missing_panics_doc)]

use std::collections::BTreeSet;

use regex_lite::Regex;
use serde_json::Value;

use crate::bed::tools::workspace;

/// A query and its location.
pub struct Query {
    /// The panel, alert or page.
    pub place: String,
    /// PromQL.
    pub expression: String,
    /// Whether it returns data whenever its metrics exist. Most alert queries do not.
    pub finds: bool,
}

/// Those of the operator's dashboard, with every variable at "All", as Grafana writes it.
pub fn of_dashboard() -> Vec<Query> {
    of_file("dashboard.json", &[("namespace", ".*"), ("cluster", ".*")])
}

/// Those of the dashboard of a site, with these values of its variables.
pub fn of_site_dashboard(namespace: &str, cluster: &str, bucket_namespace: &str) -> Vec<Query> {
    let variables = [("namespace", namespace), ("cluster", cluster), ("bucket_namespace", bucket_namespace)];
    of_file("site-dashboard.json", &variables)
}

fn of_file(name: &str, variables: &[(&str, &str)]) -> Vec<Query> {
    let text = std::fs::read_to_string(workspace().join("charts/garage-holdfast/files").join(name)).unwrap();
    let dashboard: Value = serde_json::from_str(&text).unwrap();
    let substituted = |expression: &str| {
        let mut expression = expression.to_owned();
        for (name, value) in variables {
            let mut declared = dashboard["templating"]["list"].as_array().unwrap().iter();
            assert!(declared.any(|variable| variable["name"] == *name), "{name} is not declared");
            expression = expression.replace(&format!("${name}"), value);
        }
        for (variable, value) in [("$__rate_interval", "5m"), ("$__interval", "1m"), ("$__range", "1h")] {
            expression = expression.replace(variable, value);
        }
        assert!(!expression.contains('$'), "a variable that is not known: {expression}");
        expression
    };
    let mut queries = Vec::new();
    for panel in dashboard["panels"].as_array().unwrap() {
        for target in panel["targets"].as_array().into_iter().flatten() {
            queries.push(Query {
                place: format!("panel {}", panel["title"]),
                expression: substituted(target["expr"].as_str().unwrap()),
                finds: true,
            });
        }
    }
    // What fills the variables: label_values(SELECTOR, LABEL).
    for variable in dashboard["templating"]["list"].as_array().unwrap() {
        let Some(selector) = variable["query"].as_str().and_then(|q| q.strip_prefix("label_values(")) else {
            continue;
        };
        queries.push(Query {
            place: format!("variable {}", variable["name"]),
            expression: substituted(selector.rsplit_once(',').unwrap().0),
            finds: true,
        });
    }
    queries
}

/// Those of the alerts and recording rules, of the `spec` of a PrometheusRule.
pub fn of_alerts(rules: &Value) -> Vec<Query> {
    let groups = rules["groups"].as_array().unwrap().iter();
    let rules = groups.flat_map(|group| group["rules"].as_array().unwrap());
    rules
        .map(|rule| Query {
            place: format!("rule {}", rule.get("alert").unwrap_or(&rule["record"])),
            expression: rule["expr"].as_str().unwrap().to_owned(),
            finds: false,
        })
        .collect()
}

/// Those in the documentation's blocks of PromQL, one a line.
pub fn of_documentation() -> Vec<Query> {
    let page = std::fs::read_to_string(workspace().join("docs/src/metrics.md")).unwrap();
    let blocks = page.split("```promql\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    blocks
        .flat_map(str::lines)
        .map(|line| Query { place: "metrics.md".to_owned(), expression: line.to_owned(), finds: true })
        .collect()
}

/// The metrics that a valid expression selects by name. Only Prometheus 3 can return a syntax tree.
pub fn selected(expression: &str) -> BTreeSet<String> {
    let regex = |pattern: &str| Regex::new(pattern).unwrap();
    let strings = regex(r#""(?:[^"\\]|\\.)*"|'[^']*'"#);
    let labels =
        regex(r"\{[^}]*\}|\[[^\]]*\]|\b(?:by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)");
    let rest = labels.replace_all(&strings.replace_all(expression, ""), " ").into_owned();
    let is_operator =
        |word: &str| ["and", "or", "unless", "bool", "offset", "group_left", "group_right"].contains(&word);
    let words = regex(r"\b([a-zA-Z_][\w:]*)\s*(\()?");
    let not_called = words.captures_iter(&rest).filter(|word| word.get(2).is_none());
    not_called.map(|word| word[1].to_owned()).filter(|word| !is_operator(word)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn functions_labels_and_operators_are_not_taken_for_metrics() {
        let query = r#"max by (site) (rate(a_total{x="} b"}[5m] offset 1h)) > bool 1e3 unless on (site) group_left c:d or (e)"#;
        assert_eq!(Vec::from_iter(selected(query)), ["a_total", "c:d", "e"]);
    }
}
