//! Lints the metadata snapshots of a GarageCluster.

use serde_json::Value;

use super::{Severity, Subject};
use crate::manifest::has_placeholder;
use crate::snapshots::{NONE_TAKEN, refusal};

const RULE: &str = "snapshots";

/// `stored` is the object in the cluster. A manifest alone does not show whether its site is new and gets the default.
pub(super) fn check(subject: &mut Subject<'_>, stored: Option<&str>) {
    let Some(storage) = subject.object.get(&["spec", "storage"]) else { return };
    let Some(field) = storage.get(&["metadataAutoSnapshotInterval"]) else {
        if stored.is_some_and(takes_none) {
            subject.add(storage.at, Severity::Warning, RULE, NONE_TAKEN);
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
    use crate::validate::{Fact, Member};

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
