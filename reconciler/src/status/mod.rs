//! The one status write of a reconcile: it contains only what has changed, is a compare-and-swap, and is read back.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::reports::cluster_status::GarageClusterStatus;
use holdfast_crds::reports::conditions::{Condition, ConditionType};
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use serde_json::{Map, Value, json};

use crate::act::{Action, Kind, Target};
use crate::controller_runtime::status_merge::changed_fields;
pub(crate) use crate::controller_runtime::status_merge::{merge_conditions, replacing};
use crate::site::SitePlan;
use crate::site::recovery::Past;
use crate::site::updates::adoption;

#[cfg(test)]
mod tests;

/// The status that a reconcile is about to write. The default changes only conditions, as for a cluster that cannot be parsed.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct NextStatus {
    /// The status as it was read. Only the fields that differ from it are written, so those of other writers stay as they are.
    stored: Option<Box<GarageClusterStatus>>,
    /// The next value of every field other than the conditions.
    pub fields: Box<GarageClusterStatus>,
    /// The fields of another operator that are removed. The model lacks them.
    pub removed_fields: &'static [&'static str],
    /// Conditions to set, by type.
    pub conditions: BTreeMap<&'static str, Condition>,
    /// Condition types to remove.
    pub removed_conditions: Vec<&'static str>,
}

/// The `status` fields that carry state between reconciles. Actions depend on them.
const RECORDS: [&str; 17] = [
    "offSiteCopy",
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

/// The fields that change constantly. Once stored, they are updated only together with another change.
const COUNTERS: [&str; 3] = ["resyncQueueLength", "blockErrors", "blockErrorDetails"];

impl NextStatus {
    /// It changes nothing yet.
    pub(crate) fn of(cluster: &GarageCluster) -> Self {
        let fields = Box::new(cluster.status.clone().unwrap_or_default());
        Self { stored: Some(fields.clone()), fields, ..Self::default() }
    }

    /// With the members' fields and conditions.
    pub(crate) fn of_members(cluster: &GarageCluster, plan: &SitePlan) -> Self {
        let mut next = Self::of(cluster);
        next.set_or_remove(ConditionType::NodeLocalPoolsReady, plan.condition.clone());
        next.removed_conditions.extend(plan.left_behind);
        if let Some(members) = &plan.status {
            next.fields.clone_from(&members.fields);
            next.conditions.extend(members.conditions.iter().map(|(kind, it)| (kind.as_str(), it.clone())));
            let saved = &plan.recovered.group_members;
            // A saved entry knows more than one that was derived from the labels of the claims.
            next.fields
                .group_members
                .retain(|it| saved.iter().all(|saved| saved.garage_node != it.garage_node));
            next.fields.group_members.extend(saved.iter().cloned());
        }
        if !plan.left_behind.is_empty() {
            adoption::clear_unmaintained(&mut next.fields);
        }
        next.fields.details = Some(plan.details.clone());
        next
    }

    /// The next fields, unless they are unknown.
    pub(crate) fn known_fields(&self) -> Option<&GarageClusterStatus> {
        self.stored.as_ref().map(|_| &*self.fields)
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
            None => self.removed_conditions.push(kind.as_str()),
        }
    }

    /// The cluster as it will be after the write.
    pub(crate) fn applied_to(&self, cluster: &GarageCluster, now: Timestamp) -> Option<GarageCluster> {
        let conditions =
            self.merged_conditions(&json!(self.fields.conditions), cluster.metadata.generation, now);
        let conditions = serde_json::from_value(conditions)
            .inspect_err(|error| tracing::error!(%error, "the next conditions cannot be read"))
            .ok()?;
        let status = Some(self.fields.clone().with_conditions(conditions));
        Some(GarageCluster { metadata: cluster.metadata.clone(), spec: cluster.spec.clone(), status })
    }

    fn merged_conditions(&self, stored: &Value, generation: Option<i64>, now: Timestamp) -> Value {
        let set: Vec<_> = self.conditions.iter().map(|(kind, condition)| (*kind, condition)).collect();
        merge_conditions(stored, &set, &self.removed_conditions, generation, now)
    }

    /// Adds the records that were lost with an earlier GarageCluster.
    pub(crate) fn recover(&mut self, past: &Past) {
        let fields = &mut self.fields;
        if !past.removed.is_empty() {
            fields.member_removal.get_or_insert_default().removed.splice(..0, past.removed.iter().cloned());
        }
        if !past.replaced_identities.is_empty() {
            let spent = fields.spent_requests.get_or_insert_default();
            spent.replaced_identities.splice(..0, past.replaced_identities.iter().copied());
        }
        fields.kept_volumes.extend(past.kept_volumes.clone());
    }

    /// The merge patch of the fields that change.
    fn changes(&self, status: &Value) -> Map<String, Value> {
        let Some(stored) = &self.stored else { return Map::new() };
        let (before, after) = (json!(stored), json!(self.fields));

        // A record that only a later release can read is removed, or that release would resume it after a rollback has outdated it.
        let absent =
            RECORDS.iter().chain(self.removed_fields).copied().filter(|field| after[field].is_null());
        let changed: BTreeSet<&str> = changed_fields(&before, &after).chain(absent).collect();
        let due = changed.into_iter().filter(|field| status[field] != after[field]);
        due.map(|field| (field.to_owned(), replacing(&status[field], &after[field]))).collect()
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
        _ if stored.is_null() => missing.push(path.to_owned()),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                lost(&format!("{path}[{index}]"), &stored[index], item, missing);
            }
        }
        _ => {}
    }
}

/// The write that turns the stored `status` into the next one. `None` if none is needed.
pub(crate) fn plan(
    status: &Value,
    next: &NextStatus,
    generation: Option<i64>,
    now: Timestamp,
) -> Option<StatusWrite> {
    let mut patch = next.changes(status);
    if (!next.conditions.is_empty() || !patch.is_empty()) && status["replicas"].is_null() {
        // Another operator's CRD refuses a status without these two.
        patch.entry("replicas").or_insert(0.into());
        patch.entry("selector").or_insert("".into());
    }
    let conditions = next.merged_conditions(&status["conditions"], generation, now);
    let none = status["conditions"].is_null() && conditions.as_array().is_some_and(Vec::is_empty);
    if !none && conditions != status["conditions"] {
        patch.insert("conditions".into(), conditions);
    }
    let can_wait = |(field, value): (&String, &Value)| {
        COUNTERS.contains(&field.as_str()) && !status[field].is_null() && !value.is_null()
    };
    // An older CRD prunes `details`, so they are always due. With the counters, each such write would cause another reconcile.
    if patch.iter().all(|it| can_wait(it) || it.0 == "details") {
        patch.retain(|field, _| field == "details");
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
    next: &NextStatus,
    generation: Option<i64>,
    now: Timestamp,
) -> AfterConflict {
    if RECORDS.iter().any(|field| started[field] != fresh[field]) {
        return AfterConflict::FreshWins;
    }
    plan(fresh, next, generation, now).map_or(AfterConflict::Nothing, AfterConflict::Retry)
}

/// Whether another writer changed the operator's fields between two reconciles of this leader. `last` is the result of its
/// last write (`None` just after the election), and `now` is the stored status.
pub(crate) fn was_changed_by_another(last: Option<&Value>, now: &Value) -> bool {
    last.is_some_and(|last| {
        last["redundancy"]["verification"] != now["redundancy"]["verification"]
            || last["nodeLocalService"] != now["nodeLocalService"]
    })
}
