//! One status write per reconciliation: merge the parts, write only what changed, compare-and-swap, and read back.
//!
//! Conditions arrive in [`Parts`], which `decision/status.rs` fills.

use std::borrow::Cow;
use std::collections::BTreeMap;

use holdfast_crds::reports::conditions::{Condition, ConditionType};
use holdfast_crds::resources::parse;
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::act::{Action, Kind, Target};
pub(crate) use crate::controller_runtime::status_merge::merge_conditions;
pub(crate) use crate::controller_runtime::status_merge::replacing;
use crate::node_names::Places;
use crate::site::recovery::Past;
use crate::site::report::status::ClusterPart;

/// The contributions of all planners to one status write.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Parts {
    /// The records for the next reconcile, by `status` field. `None` removes a field, and a field without an entry is left
    /// unchanged.
    pub records: BTreeMap<&'static str, Option<Value>>,
    /// The fields that describe the members.
    pub pool: Option<ClusterPart>,
    /// Conditions to set, by type.
    pub conditions: BTreeMap<&'static str, Condition>,
    /// Condition types to remove.
    pub removed_conditions: Vec<String>,
}

/// The `status` fields that carry state between reconciles. Actions depend on them.
const RECORDS: [&str; 16] = [
    "blockTransit",
    "catchUp",
    "gateways",
    "federation",
    "rpcSecretChange",
    "keptVolumes",
    "factorChange",
    "contentProof",
    "memberRebuild",
    "memberRemoval",
    "redundancy",
    "nodeLocalService",
    "spentRequests",
    "disruption",
    "memberRollout",
    "runningConfig",
];

impl Parts {
    /// Stores a record for the next reconcile. `None` removes it.
    pub(crate) fn remember(
        &mut self,
        field: &'static str,
        record: Option<&impl Serialize>,
    ) -> Result<(), String> {
        let value = record.map(serde_json::to_value).transpose();
        let value = value.map_err(|error| format!("status.{field} cannot be written as JSON: {error}"))?;
        self.records.insert(field, value);
        Ok(())
    }

    /// Sets a condition.
    pub(crate) fn set(&mut self, kind: ConditionType, condition: Condition<impl Into<&'static str>>) {
        self.conditions.insert(kind.as_str(), condition.written());
    }

    /// Sets a condition. `None` removes it.
    pub(crate) fn set_or_remove(
        &mut self,
        kind: ConditionType,
        condition: Option<Condition<impl Into<&'static str>>>,
    ) {
        match condition {
            Some(condition) => self.set(kind, condition),
            None => self.removed_conditions.push(kind.as_str().to_owned()),
        }
    }

    /// The cluster as it will be after the write. `stored` is the status that was read.
    pub(crate) fn applied_to<'c>(
        &self,
        cluster: &'c GarageCluster,
        stored: &Value,
        now: Timestamp,
    ) -> Option<Cow<'c, GarageCluster>> {
        let Some(write) = plan(stored, self, cluster.metadata.generation, now) else {
            return Some(Cow::Borrowed(cluster));
        };
        let mut status = stored.clone();
        json_patch::merge(&mut status, &Value::Object(write.patch));
        let status = parse::cluster_status(&status)
            .inspect_err(|error| tracing::error!(%error, "the next status cannot be read"))
            .ok()?;
        Some(Cow::Owned(GarageCluster {
            metadata: cluster.metadata.clone(),
            spec: cluster.spec.clone(),
            status,
        }))
    }

    /// Adds to each identity in a message where it runs.
    pub(crate) fn name_places(&mut self, places: &Places) {
        for condition in self.conditions.values_mut() {
            condition.message = places.name(&condition.message);
        }
    }

    /// Adds the results of the site's plan.
    pub(crate) fn pools(&mut self, step: &crate::site::SitePlan) {
        self.set_or_remove(ConditionType::NodeLocalPoolsReady, step.condition.clone());
        self.removed_conditions.extend(step.left_behind.iter().map(ToString::to_string));
        if !step.left_behind.is_empty() {
            self.records.extend(crate::site::updates::adoption::UNMAINTAINED.map(|field| (field, None)));
        }
        self.records.insert("runningConfig", step.running.as_ref().map(|running| serde_json::json!(running)));
        self.pool.clone_from(&step.status);
        for (kind, condition) in step.status.iter().flat_map(|part| &part.conditions) {
            self.set(*kind, condition.clone());
        }
    }

    /// Adds what the status lost to the records of this reconcile. `stored` is the status that was read.
    pub(crate) fn recover(&mut self, past: &Past, stored: &Value) {
        let mut append = |field: &'static str, list: &str, items: Value, empty: Value| {
            let Some(items) = items.as_array().filter(|items| !items.is_empty()) else { return };
            let record = self.records.get(field).map_or_else(|| Some(stored[field].clone()), Clone::clone);
            let mut record = record.filter(Value::is_object).unwrap_or(empty);
            let have = record[list].as_array().into_iter().flatten();
            record[list] = items.iter().chain(have).cloned().collect();
            self.records.insert(field, Some(record));
        };
        append("memberRemoval", "removed", json!(past.removed), json!({ "acceptsRequests": false }));
        append("spentRequests", "replacedIdentities", json!(past.replaced_identities), json!({}));
        if !past.kept_volumes.is_empty() {
            let mut all = stored["keptVolumes"].as_object().cloned().unwrap_or_default();
            all.extend(past.kept_volumes.iter().map(|(name, record)| (name.clone(), json!(record))));
            self.records.insert("keptVolumes", Some(all.into()));
        }
        if let Some(pool) = self.pool.as_mut().filter(|_| !past.group_members.is_empty()) {
            let have =
                pool.fields.get("groupMembers").and_then(Value::as_array).into_iter().flatten().cloned();
            // A saved entry knows more than one that the labels of the claims stand in for.
            let is_unsaved =
                |it: &Value| past.group_members.iter().all(|saved| it["garageNode"] != saved.garage_node);
            let all = have
                .filter(is_unsaved)
                .chain(past.group_members.iter().map(|member| json!(member)))
                .collect();
            pool.fields.insert("groupMembers".to_owned(), all);
        }
    }
}

/// A status write that is due.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct StatusWrite {
    /// The JSON merge patch of `status`: only what changed.
    pub patch: Map<String, Value>,
}

impl StatusWrite {
    /// As an action on the object that was read.
    pub(crate) fn action(&self, namespace: &str, name: &str, resource_version: &str) -> Action {
        Action::MergeStatus {
            target: Target::namespaced(Kind::GarageCluster, namespace, name),
            resource_version: resource_version.to_owned(),
            status: Value::Object(self.patch.clone()),
        }
    }

    /// The operator's fields that an older CRD pruned from the write. `stored` is the object that the API server returned.
    pub(crate) fn pruned(&self, stored: &Value) -> Vec<String> {
        let mut missing = Vec::new();
        for field in RECORDS {
            if let Some(wanted) = self.patch.get(field) {
                lost(field, &stored["status"][field], wanted, &mut missing);
            }
        }
        missing
    }
}

/// Collects the paths of `wanted` that `stored` does not have.
fn lost(path: &str, stored: &Value, wanted: &Value, missing: &mut Vec<String>) {
    match wanted {
        Value::Null => {}
        Value::Object(map) => {
            // Dropping an empty object loses no information.
            if stored.is_null() && !map.is_empty() {
                missing.push(path.to_owned());
                return;
            }
            for (key, value) in map {
                lost(&format!("{path}.{key}"), &stored[key], value, missing);
            }
        }
        Value::Array(items) if items.is_empty() => {}
        other if stored.is_null() => {
            let _ = other;
            missing.push(path.to_owned());
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                lost(&format!("{path}[{index}]"), &stored[index], item, missing);
            }
        }
        _ => {}
    }
}

/// The write that brings the stored `status` in line with the parts. `None` if none is needed.
///
/// Fields and conditions of other writers are preserved. A change to a counter alone is postponed until the next write.
pub(crate) fn plan(
    status: &Value,
    parts: &Parts,
    generation: Option<i64>,
    now: Timestamp,
) -> Option<StatusWrite> {
    let mut patch = Map::new();
    for (&field, record) in &parts.records {
        let wanted = record.as_ref().unwrap_or(&Value::Null);
        if status[field] != *wanted {
            patch.insert(field.into(), replacing(&status[field], wanted));
        }
    }
    if let Some(pool) = &parts.pool {
        for (field, value) in &pool.fields {
            if status[field] != *value {
                patch.insert(field.clone(), replacing(&status[field], value));
            }
        }
    } else if (!parts.conditions.is_empty() || !patch.is_empty()) && status["replicas"].is_null() {
        // Another operator's CRD refuses a status without these two.
        patch.insert("replicas".into(), 0.into());
        patch.insert("selector".into(), "".into());
    }
    let set: Vec<(&str, &Condition)> =
        parts.conditions.iter().map(|(kind, condition)| (*kind, condition)).collect();
    let removed: Vec<&str> = parts.removed_conditions.iter().map(String::as_str).collect();
    let conditions = merge_conditions(&status["conditions"], &set, &removed, generation, now);
    let none = status["conditions"].is_null() && conditions.as_array().is_some_and(Vec::is_empty);
    if !none && conditions != status["conditions"] {
        patch.insert("conditions".into(), conditions);
    }
    if let Some(pool) = &parts.pool {
        let due = !patch.is_empty()
            || pool.counters.iter().any(|(field, value)| status[field].is_null() != value.is_null());
        if due {
            for (field, value) in &pool.counters {
                if status[field] != *value {
                    patch.insert(field.clone(), replacing(&status[field], value));
                }
            }
        }
    }
    (!patch.is_empty()).then_some(StatusWrite { patch })
}

/// What to do after a status write met a conflict.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum AfterConflict {
    /// The stored evidence changed during this reconcile. It is kept, and the reconcile ends.
    FreshWins,
    /// The stored evidence is unchanged, so this patch applies to the fresh object.
    Retry(StatusWrite),
    /// The fresh object is already up to date.
    Nothing,
}

/// Resolves a conflict. `started` is the status that this reconcile read, and `fresh` the one stored now. A stale reconcile
/// never rolls evidence back.
pub(crate) fn after_conflict(
    started: &Value,
    fresh: &Value,
    parts: &Parts,
    generation: Option<i64>,
    now: Timestamp,
) -> AfterConflict {
    if RECORDS.iter().any(|field| started[field] != fresh[field]) {
        return AfterConflict::FreshWins;
    }
    plan(fresh, parts, generation, now).map_or(AfterConflict::Nothing, AfterConflict::Retry)
}

/// Whether another writer changed the operator's fields between two reconciles of this leader. `last` is the result of its
/// last write (`None` just after the election), and `now` is the stored status.
pub(crate) fn was_changed_by_another(last: Option<&Value>, now: &Value) -> bool {
    last.is_some_and(|last| {
        last["redundancy"]["verification"] != now["redundancy"]["verification"]
            || last["nodeLocalService"] != now["nodeLocalService"]
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use holdfast_crds::reports::conditions::ConditionType::FullyReplicated;
    use holdfast_crds::reports::conditions::FullyReplicatedReason as Reason;

    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    const EARLY: &str = "2026-11-30T01:00:00Z";
    const LATE: &str = "2026-11-30T02:00:00Z";

    fn parts() -> Parts {
        let mut parts = Parts::default();
        parts.remember("redundancy", Some(&json!({"nodes": [{"nodeId": "a"}]}))).unwrap();
        parts.set(FullyReplicated, Condition::unknown(Reason::NotVerified, "why".into()));
        let mut pool = ClusterPart::default();
        pool.fields.insert("replicas".into(), 3.into());
        pool.fields.insert("selector".into(), "a=b".into());
        pool.counters.insert("resyncQueueLength".into(), 7.into());
        parts.pool = Some(pool);
        parts
    }

    #[test]
    fn a_saved_group_member_replaces_the_entry_that_stood_in_for_it() {
        let entry = |name: &str| json!({"slot": "a", "garageNode": name});
        let saved = json!({"slot": "a", "garageNode": "a", "existingClaims": {"data": "kept"}});
        let mut parts = parts();
        let fields = &mut parts.pool.as_mut().unwrap().fields;
        fields.insert("groupMembers".into(), json!([entry("a"), entry("a-cycle")]));
        parts.recover(&serde_json::from_value(json!({"groupMembers": [saved]})).unwrap(), &json!({}));
        assert_eq!(parts.pool.unwrap().fields["groupMembers"], json!([entry("a-cycle"), saved]));
    }

    fn written(status: &Value, parts: &Parts, now: &str) -> Value {
        let mut status = status.clone();
        if let Some(write) = plan(&status, parts, Some(4), at(now)) {
            json_patch::merge(&mut status, &Value::Object(write.patch));
        }
        status
    }

    #[test]
    fn equal_input_makes_no_second_write() {
        let status = written(&json!({}), &parts(), EARLY);
        assert_eq!(plan(&status, &parts(), Some(4), at(LATE)), None);
    }

    #[test]
    fn a_counter_alone_causes_no_write_and_rides_along_with_one() {
        let status = written(&json!({}), &parts(), EARLY);
        let mut moved = parts();
        moved.pool.as_mut().unwrap().counters.insert("resyncQueueLength".into(), 9.into());
        assert_eq!(plan(&status, &moved, Some(4), at(LATE)), None);
        moved.remember("redundancy", Some(&json!({"nodes": []}))).unwrap();
        assert_eq!(written(&status, &moved, LATE)["resyncQueueLength"], 9);
        // A value that becomes unknown is removed immediately.
        let mut unknown = parts();
        unknown.pool.as_mut().unwrap().counters.insert("resyncQueueLength".into(), Value::Null);
        assert!(written(&status, &unknown, LATE).get("resyncQueueLength").is_none());
    }

    #[test]
    fn fields_and_conditions_of_others_stay_as_they_are() {
        let theirs = json!({"storageDrain": {"x": 1}, "conditions": [{"type": "Theirs", "status": "True", "extra": 1}]});
        let status = written(&theirs, &parts(), EARLY);
        assert_eq!(status["storageDrain"], theirs["storageDrain"]);
        assert_eq!(status["conditions"][0], theirs["conditions"][0]);
        assert_eq!(status["conditions"][1]["type"], "FullyReplicated");
        assert_eq!(status["conditions"][1]["observedGeneration"], 4);
    }

    #[test]
    fn the_transition_time_moves_only_with_the_status() {
        let status = written(&json!({}), &parts(), EARLY);
        let mut next = parts();
        next.set(FullyReplicated, Condition::unknown(Reason::NotObserved, "other".into()));
        let status = written(&status, &next, LATE);
        assert_eq!(status["conditions"][0]["lastTransitionTime"], EARLY);
        next.set(FullyReplicated, Condition::yes(Reason::Verified, "done".into()));
        assert_eq!(written(&status, &next, LATE)["conditions"][0]["lastTransitionTime"], LATE);
    }

    #[test]
    fn what_must_go_inside_a_field_goes() {
        let status =
            written(&json!({"redundancy": {"nodes": [], "coordination": {"a": 1}}}), &parts(), EARLY);
        assert_eq!(status["redundancy"], json!({"nodes": [{"nodeId": "a"}]}));
    }

    #[test]
    fn a_status_without_pools_still_has_what_the_other_crd_requires() {
        let mut parts = Parts::default();
        parts.set(FullyReplicated, Condition::unknown(Reason::NotVerified, "why".into()));
        let status = written(&json!({}), &parts, EARLY);
        assert_eq!((&status["replicas"], &status["selector"]), (&json!(0), &json!("")));
    }

    #[test]
    fn a_field_that_an_older_crd_cuts_is_named() {
        let write = plan(&json!({}), &parts(), None, at(EARLY)).unwrap();
        assert_eq!(write.pruned(&json!({"status": {"replicas": 3}})), ["redundancy"]);
        assert_eq!(
            write.pruned(&json!({"status": {"redundancy": {"nodes": [{}]}}})),
            ["redundancy.nodes[0].nodeId"]
        );
        assert!(write.pruned(&json!({"status": {"redundancy": {"nodes": [{"nodeId": "a"}]}}})).is_empty());
        let mut all = Parts::default();
        for field in RECORDS {
            all.remember(field, Some(&json!({"since": EARLY}))).unwrap();
        }
        let write = plan(&json!({}), &all, None, at(EARLY)).unwrap();
        assert_eq!(write.pruned(&json!({"status": {}})), RECORDS);
    }

    #[test]
    fn on_a_conflict_newer_evidence_wins_and_other_changes_are_merged() {
        let started = json!({"redundancy": {"verification": {"phase": "Idle"}}});
        let newer = json!({"redundancy": {"verification": {"phase": "Pending"}}});
        assert_eq!(after_conflict(&started, &newer, &parts(), None, at(EARLY)), AfterConflict::FreshWins);
        let mut beside = started.clone();
        beside["phase"] = "Running".into();
        assert!(matches!(
            after_conflict(&started, &beside, &parts(), None, at(EARLY)),
            AfterConflict::Retry(_)
        ));
        let done = written(&started, &parts(), EARLY);
        assert_eq!(after_conflict(&done, &done, &parts(), Some(4), at(EARLY)), AfterConflict::Nothing);
    }

    #[test]
    fn another_writer_is_noticed_only_in_what_is_ours() {
        let ours = json!({"redundancy": {"verification": {"phase": "Idle"}}, "phase": "Running"});
        let mut now = ours.clone();
        now["phase"] = "Degraded".into();
        assert!(!was_changed_by_another(Some(&ours), &now));
        now["redundancy"]["verification"]["phase"] = "Pending".into();
        assert!(was_changed_by_another(Some(&ours), &now));
        assert!(!was_changed_by_another(None, &now));
    }
}
