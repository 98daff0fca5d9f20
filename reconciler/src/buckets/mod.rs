//! Decides what Garage needs for a GarageBucket or a GarageKey. Everything here is pure; `controllers/buckets` acts.
//!
//! A plan has a status that records what the operator is about to own, and the calls that follow it. The operator
//! removes only what such a record names, so a crash between any two writes leaves nothing behind.

pub(crate) mod adoption;
pub(crate) mod bucket;
pub(crate) mod directory;
mod entries;
pub(crate) mod evidence;
pub(crate) mod handover;
pub(crate) mod ignored;
pub(crate) mod import;
pub(crate) mod key;
pub(crate) mod loss;
pub(crate) mod pace;
mod permissions;
pub(crate) mod record;
pub(crate) mod retirement;
pub(crate) mod rotation;
pub(crate) mod secret;
pub(crate) mod site;
pub(crate) mod tenancy;
#[cfg(test)]
mod tests;
pub(crate) mod trust;
pub(crate) mod unowned;

use std::collections::BTreeMap;

use holdfast_crds::buckets::names::{ACCEPT_DRIFT, COSI_MANAGED};
use holdfast_crds::buckets::{Name, Problem, Referrer};
use holdfast_crds::names::HAND_FIELD_MANAGER;
use holdfast_crds::reports::conditions::{AccessReason, Condition, ConditionType};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as Stored;
use kube::ResourceExt as _;
use kube::core::ObjectMeta;
use serde_json::json;

use crate::controller_runtime::status_merge::merge_conditions;
use crate::garage::buckets::Call;

/// The global aliases of every bucket in Garage, by bucket ID. In a list of keys, each has its name instead.
pub(crate) type Listing = BTreeMap<String, Vec<String>>;

/// How many keys or buckets a status lists. Without a limit, each new one would rewrite all others.
const SHOWN: usize = 200;

pub(crate) fn with_alias<'a>(listing: &'a Listing, alias: &str) -> Option<&'a str> {
    listing.iter().find(|(_, aliases)| aliases.iter().any(|one| one == alias)).map(|(id, _)| id.as_str())
}

/// Why an object is not ready. The message contains no secret.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools)] // They are independent.
pub(crate) struct Failure {
    pub reason: AccessReason,
    pub message: String,
    /// It usually resolves without help, so the phase is `Pending` and not `Failed`.
    pub is_waiting: bool,
    /// A request to the API server failed, so nothing is known about what it asked for.
    pub is_api_error: bool,
    /// The API server refused to create an object, because its namespace is being deleted or is gone.
    pub is_namespace_gone: bool,
    /// The scope of the admin token does not include the call.
    pub is_denied: bool,
}

impl Failure {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self {
            reason: AccessReason::ReconcileFailed,
            message: message.into(),
            is_waiting: false,
            is_api_error: false,
            is_namespace_gone: false,
            is_denied: false,
        }
    }

    pub(crate) fn waiting(message: impl Into<String>) -> Self {
        Self { is_waiting: true, ..Self::new(message) }
    }

    pub(crate) fn handover(message: impl Into<String>) -> Self {
        Self { reason: AccessReason::WaitingForHandover, ..Self::waiting(message) }
    }

    pub(crate) fn cluster(message: impl Into<String>) -> Self {
        Self { reason: AccessReason::ClusterNotReady, ..Self::waiting(message) }
    }
}

impl From<Problem> for Failure {
    fn from(problem: Problem) -> Self {
        Self::new(problem.to_string())
    }
}

/// A call, and whether it undoes a change that somebody made in Garage.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Change {
    pub call: Call,
    pub is_drift: bool,
}

/// Whether this operator manages the object with these conditions.
pub(crate) fn is_adopted(conditions: &[Stored]) -> bool {
    condition(conditions, ConditionType::Adopted).is_some_and(|adopted| adopted.status == "True")
}

/// Whether an object has the label of a COSI driver. It counts only until the object is adopted, because its users can set it (B16).
pub(crate) fn is_for_cosi(object: &impl Referrer) -> bool {
    object.labels().get(COSI_MANAGED).is_some_and(|value| value == "true")
}

/// Whether another operator left this object and nobody has accepted its differences yet (B10).
pub(crate) fn is_inherited(object: &impl Referrer, conditions: &[Stored]) -> bool {
    let is_accepted = object.annotations().get(ACCEPT_DRIFT).is_some_and(|value| value == "true");
    object.garage_id().is_some() && !is_adopted(conditions) && !is_accepted
}

/// What keeps an inherited object from being adopted: the changes, and whatever could not be compared (B10).
///
/// `alias` returns the name of a bucket.
fn differences<'a>(
    changes: &[Change],
    alias: impl Fn(&str) -> Option<&'a str>,
    skipped: Option<&str>,
    unreadable: Option<&Name>,
) -> Vec<String> {
    let skipped = skipped.map(|why| format!("apply an entry that cannot be compared yet ({why})"));
    let unreadable = unreadable
        .map(|name| format!("apply permissions that cannot be compared yet ({name} cannot be parsed)"));
    let name = |id: &String| alias(id).map_or_else(|| format!("{id:.16}"), str::to_owned);
    let described = changes.iter().map(|Change { call, .. }| match call {
        Call::Allow { bucket, key, permissions } => {
            format!("grant {permissions} on bucket {} to key {key}", name(bucket))
        }
        Call::Deny { bucket, key, permissions } => {
            format!("revoke {permissions} on bucket {} from key {key}", name(bucket))
        }
        _ => call.to_string(),
    });
    skipped.into_iter().chain(unreadable).chain(described).collect()
}

/// Garage is not changed while the namespace of its GarageCluster goes away, although its grants go with it (B11).
pub(crate) fn check_namespace(cluster: &Name, directory: &directory::Directory) -> Result<(), Failure> {
    if directory.is_active(&cluster.namespace) {
        return Ok(());
    }
    Err(Failure::cluster(format!(
        "the namespace of GarageCluster {cluster} does not exist or is being deleted"
    )))
}

/// Whether deleting an object may change Garage. Deleting a GarageCluster never does, even if the garbage collector
/// reaches its objects only after another cluster has taken its name (B11).
pub(crate) fn may_clean_up(object: &ObjectMeta, cluster: &ObjectMeta) -> bool {
    let mut owners = object.owner_references.iter().flatten().filter(|owner| owner.kind == "GarageCluster");
    cluster.deletion_timestamp.is_none() && owners.all(|owner| Some(&owner.uid) == cluster.uid.as_ref())
}

/// The command that annotates a GarageCluster. Flux does not remove what this field manager wrote.
fn annotate(cluster: &Name, key: &str, value: &str) -> String {
    let Name { namespace, name } = cluster;
    format!(
        "kubectl annotate garagecluster {name} -n {namespace} --overwrite --field-manager={HAND_FIELD_MANAGER} {key}={value}"
    )
}

pub(crate) fn condition(conditions: &[Stored], kind: ConditionType) -> Option<&Stored> {
    conditions.iter().find(|condition| condition.type_ == kind.as_str())
}

/// Sets a condition, or removes it.
pub(crate) fn set_condition(
    conditions: &mut Vec<Stored>,
    kind: ConditionType,
    value: Option<Condition>,
    generation: Option<i64>,
    now: Timestamp,
) {
    let Some(value) = value else { return conditions.retain(|condition| condition.type_ != kind.as_str()) };
    let merged = merge_conditions(&json!(conditions), &[(kind.as_str(), &value)], &[], generation, now);
    if let Ok(merged) = serde_json::from_value(merged) {
        *conditions = merged;
    }
}

/// The union of two records, sorted.
fn union<T: Ord + Clone>(recorded: &[T], wanted: &[T]) -> Vec<T> {
    recorded.iter().chain(wanted).cloned().collect::<std::collections::BTreeSet<_>>().into_iter().collect()
}
