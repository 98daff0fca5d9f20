//! Lints the metadata snapshots of a GarageCluster.

use serde_json::Value;

use super::kustomize::Role;
use super::{Severity, Subject};
use crate::reports::snapshots::{DEFAULT_INTERVAL, NONE_TAKEN, refusal};
use crate::text::manifest::has_placeholder;
use crate::validate::{ClusterView, Fact};

const RULE: &str = "snapshots";
const PATH: [&str; 3] = ["spec", "storage", "metadataAutoSnapshotInterval"];

/// `stored` is the object in the cluster.
pub(super) fn check(subject: &mut Subject<'_>, view: &ClusterView<'_>, stored: &Fact<Option<String>>) {
    let Some(field) = subject.object.get(&PATH).filter(|field| !super::nulls::is_null(field)) else {
        if view.storage && !view.connect_to && subject.role == Role::Whole && !subject.is_open(&PATH) {
            without_interval(subject, view, stored);
        }
        return;
    };
    let Some(interval) = field.as_str().filter(|text| !has_placeholder(text)) else { return };
    let factor = subject.object.get(&["spec", "replication", "factor"]);
    if let Some(why) = refusal(interval) {
        subject.error(field.at, RULE, why);
    } else if interval.is_empty() && factor.is_some_and(|factor| factor.to_value() == 1) {
        let message = "metadata snapshots are off and the replication factor is 1, so a damaged database loses every object; \
                       set metadataAutoSnapshotInterval to 6h";
        subject.add(field.at, Severity::Warning, RULE, message);
    }
}

/// A manifest alone does not show whether its site is new and gets the default.
fn without_interval(subject: &mut Subject<'_>, view: &ClusterView<'_>, stored: &Fact<Option<String>>) {
    let at = subject.at(&PATH);
    let step = format!("set spec.storage.metadataAutoSnapshotInterval to {DEFAULT_INTERVAL}");
    match stored {
        Fact::Known(Some(stored)) if takes_none(stored) => {
            subject.add(at, Severity::Warning, RULE, NONE_TAKEN);
        }
        Fact::Known(_) => {}
        Fact::Unknown(_) if view.factor == 1 => {
            let message = format!(
                "only a new site takes metadata snapshots by default, and with replication factor 1, a damaged database \
                 without them loses every object; {step}"
            );
            subject.add(at, Severity::Warning, RULE, message);
        }
        Fact::Unknown(_) => {
            let message = format!(
                "whether the site takes metadata snapshots, as only a new one does by default; {step}"
            );
            subject.unchecked(at, RULE, message);
        }
    }
}

fn takes_none(stored: &str) -> bool {
    let stored: Value = serde_json::from_str(stored).unwrap_or_default();
    let mut conditions = stored["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| condition["message"].as_str().is_some_and(|text| text.contains(NONE_TAKEN)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::lint::{Live, lint};
    use crate::validate::Member;

    struct Stored(Option<String>);

    impl Live for Stored {
        fn cluster(&self, _: &str, _: &str) -> Fact<Option<String>> {
            Fact::Known(self.0.clone())
        }
        fn node(&self, _: &str, _: &str) -> Fact<Option<String>> {
            Fact::Known(None)
        }
        fn members(&self, _: &str, _: &str) -> Fact<Vec<Member>> {
            Fact::Known(Vec::new())
        }
    }

    fn found(factor: u8, interval: Option<&str>, reported: Option<&str>) -> Vec<Severity> {
        let mut cluster = json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "a", "namespace": "o"},
            "spec": {"replication": {"factor": factor}, "storage": {"replicas": 3}},
        });
        let mut stored = cluster.clone();
        stored["status"] = json!({"conditions": [{"type": "NodeLocalPoolsReady", "message": reported}]});
        if let Some(interval) = interval {
            cluster["spec"]["storage"]["metadataAutoSnapshotInterval"] = interval.into();
        }
        let report = lint("f", &cluster.to_string(), &Stored(reported.map(|_| stored.to_string())));
        report.findings.iter().filter(|it| it.rule == RULE).map(|it| it.severity).collect()
    }

    #[test]
    fn lint_warns_of_a_running_site_without_snapshots_and_of_a_single_copy_without_them() {
        assert_eq!(found(3, None, None), []);
        assert_eq!(found(3, None, Some("all is well")), []);
        assert_eq!(found(3, None, Some(NONE_TAKEN)), [Severity::Warning]);
        assert_eq!(found(3, Some("6h"), Some(NONE_TAKEN)), []);
        assert_eq!(found(3, Some(""), None), []);
        assert_eq!(found(1, Some(""), None), [Severity::Warning]);
        assert_eq!(found(3, Some("off"), None), [Severity::Error]);
    }
}
