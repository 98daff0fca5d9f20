//! Lints the metadata snapshots of a GarageCluster.

use serde_json::Value;

use super::kustomize::Role;
use super::{Severity, Subject};
use crate::reports::snapshots::{DEFAULT_INTERVAL, NONE_TAKEN, SnapshotState, refusal};
use crate::text::manifest::has_placeholder;
use crate::validate::{ClusterView, Fact, StoredMember};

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
        Fact::Known(Some(stored)) if takes_none(subject, stored) => {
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
                "whether the site is new, and so takes metadata snapshots by default; if it exists already, {step}"
            );
            subject.unchecked(at, RULE, message);
        }
    }
}

/// Whether a member runs without snapshots, although neither the stored site nor its GarageNode turns them off.
fn takes_none(subject: &Subject<'_>, stored: &str) -> bool {
    let stored: Value = serde_json::from_str(stored).unwrap_or_default();
    let is_unset = |storage: &Value| storage[PATH[2]].is_null();
    let lacks = |it: &StoredMember| {
        it.snapshots == Some(SnapshotState::Disabled) && it.storage.as_ref().is_none_or(is_unset)
    };
    is_unset(&stored["spec"]["storage"])
        && matches!(subject.live().members(subject.namespace(), subject.name()), Fact::Known(all) if all.iter().any(lacks))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::lint::{Live, lint};

    struct Stored(Option<String>, Option<SnapshotState>);

    impl Live for Stored {
        fn cluster(&self, _: &str, _: &str) -> Fact<Option<String>> {
            Fact::Known(self.0.clone())
        }
        fn node(&self, _: &str, _: &str) -> Fact<Option<String>> {
            Fact::Known(None)
        }
        fn members(&self, _: &str, _: &str) -> Fact<Vec<StoredMember>> {
            Fact::Known(vec![StoredMember { snapshots: self.1, ..StoredMember::default() }])
        }
    }

    fn found(factor: u8, interval: Option<&str>, reported: Option<SnapshotState>) -> Vec<Severity> {
        let mut cluster = json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "a", "namespace": "o"},
            "spec": {"replication": {"factor": factor}, "storage": {"replicas": 3}},
        });
        let stored = cluster.clone();
        if let Some(interval) = interval {
            cluster["spec"]["storage"]["metadataAutoSnapshotInterval"] = interval.into();
        }
        let report = lint("f", &cluster.to_string(), &Stored(reported.map(|_| stored.to_string()), reported));
        report.findings.iter().filter(|it| it.rule == RULE).map(|it| it.severity).collect()
    }

    #[test]
    fn lint_warns_of_a_running_site_without_snapshots_and_of_a_single_copy_without_them() {
        assert_eq!(found(3, None, None), []);
        assert_eq!(found(3, None, Some(SnapshotState::Scheduled)), []);
        assert_eq!(found(3, None, Some(SnapshotState::Disabled)), [Severity::Warning]);
        assert_eq!(found(3, Some("6h"), Some(SnapshotState::Disabled)), []);
        assert_eq!(found(3, Some(""), None), []);
        assert_eq!(found(1, Some(""), None), [Severity::Warning]);
        assert_eq!(found(3, Some("off"), None), [Severity::Error]);
    }
}
