//! Which work goes first, which can run side by side, and how long a call may take (B16, B28).

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_crds::buckets::{BucketDeletionPolicy, GarageBucket, GarageKey, Name, Referrer, ToKind};

use super::directory::{Directory, Indexed, Link};
use super::handover::bucket_successor;
use super::{key, rotation};

/// The order in which waiting objects get their cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// New objects and periodic checks.
    Routine,
    /// An edit, which may remove a permission.
    Edit,
    /// A deleted key or a withdrawn grant.
    Revocation,
}

/// What an object needs for its turn.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Need {
    pub priority: Priority,
    /// The names, aliases and IDs of everything that it may change or claim; `None` if that is not known in advance.
    touches: Option<BTreeSet<String>>,
}

impl Need {
    pub(crate) const fn alone(priority: Priority) -> Self {
        Self { priority, touches: None }
    }

    pub(crate) fn of(priority: Priority, touches: impl Iterator<Item = String>) -> Self {
        Self { priority, touches: Some(touches.collect()) }
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.touches.as_ref().zip(other.touches.as_ref()).is_none_or(|(own, other)| !own.is_disjoint(other))
    }

    /// Whether a turn for this need is enough for the other.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        self.touches
            .as_ref()
            .is_none_or(|own| other.touches.as_ref().is_some_and(|other| other.is_subset(own)))
    }
}

/// Two objects that concern the same bucket or key have one of these in common.
fn touched(object: &impl Indexed) -> impl Iterator<Item = String> {
    let linked = object.links().into_iter().filter_map(|link| match link {
        Link::Id(text) | Link::Alias(text) | Link::Uses(text) => Some(text),
        Link::Refers(name) | Link::Named(name) | Link::Secret(name) => Some(name.to_string()),
        _ => None,
    });
    linked.chain([Name::of(object).to_string()])
}

pub(crate) fn of_key(key: &GarageKey, directory: &Directory) -> Need {
    let (priority, status) = (key_priority(key, directory), key.status.as_ref());
    let may_mean_any_key = (key.id().is_none() || rotation::is_requested(key))
        && (key.spec.import_key.is_some() || key.spec.renamed_from.is_some());
    if may_mean_any_key
        || key::needs_listing(key)
        || status.is_some_and(|status| status.cluster_wide || status.bucket_count.is_some())
    {
        return Need::alone(priority);
    }
    // A rotation and a deletion also change the permissions that no object declares.
    let undeclared =
        status.into_iter().flat_map(|status| &status.buckets).map(|bucket| bucket.bucket_id.clone());
    // A new key asks about every key of its name that no object has yet.
    let namesakes = key.id().is_none().then(|| format!("named {}", key.display_name()));
    Need::of(priority, touched(key).chain(undeclared).chain(namesakes))
}

pub(crate) fn of_bucket(bucket: &GarageBucket, directory: &Directory) -> Need {
    Need::of(bucket_priority(bucket, directory), touched(bucket))
}

fn of_edit(object: &impl Referrer, observed: Option<i64>) -> Priority {
    let generation = object.meta().generation;
    let is_edited =
        generation > Some(1) && generation != observed && object.meta().deletion_timestamp.is_none();
    if is_edited && object.garage_id().is_some() { Priority::Edit } else { Priority::Routine }
}

fn key_priority(key: &GarageKey, directory: &Directory) -> Priority {
    if key.metadata.deletion_timestamp.is_some() {
        return Priority::Revocation;
    }
    // The Secret of the previous object may be gone already.
    let has_record = |link: Link| {
        matches!(link, Link::Named(_) | Link::Secret(_))
            && directory.linked_records::<GarageKey>(&link).next().is_some()
    };
    if key.id().is_none() && key.links().into_iter().any(has_record) {
        return Priority::Edit;
    }
    of_edit(key, key.status.as_ref().and_then(|status| status.observed_generation))
}

fn bucket_priority(bucket: &GarageBucket, directory: &Directory) -> Priority {
    let Some(status) = &bucket.status else { return Priority::Routine };
    let is_denied = |key: Name| !directory.allows(bucket, ToKind::GarageKey, &key);
    if !status.managed_key_grants.is_empty()
        && bucket.spec.key_permissions.iter().any(|entry| is_denied(entry.key_ref.resolve(bucket)))
    {
        return Priority::Revocation;
    }
    // A handover needs no call, and its successor waits.
    let is_released = bucket.spec.deletion_policy == BucketDeletionPolicy::Retain
        || bucket_successor(bucket, directory).is_some();
    if bucket.metadata.deletion_timestamp.is_some() && is_released {
        return Priority::Edit;
    }
    of_edit(bucket, status.observed_generation)
}

/// When an object is checked for drift again, given the age of the answer that it was compared with. `chance` is between 0 and 1, and
/// keeps objects that were created together apart.
pub(crate) fn next_check(period: Duration, age: Duration, chance: f64) -> Duration {
    period.mul_f64(0.2_f64.mul_add(chance, 0.8)).saturating_sub(age).max(period / 30)
}

/// A call that may take this much longer than usual does not keep other objects waiting.
pub(crate) const SLOW: Duration = Duration::from_secs(4);

/// How much longer than usual a call about a key may take, given its buckets and the earlier timeouts of that call.
///
/// Garage reads each bucket of the key to answer. To delete the key, it rewrites the key's whole list once for each bucket, including
/// those that the key has lost, and starts over if the client stops waiting.
pub(crate) fn extra_timeout(is_deletion: bool, buckets: usize, timeouts: u32) -> Duration {
    let buckets = u32::try_from(buckets).unwrap_or(u32::MAX);
    let each = if is_deletion {
        Duration::from_millis(200) + Duration::from_micros(100).saturating_mul(buckets)
    } else {
        Duration::from_millis(50)
    };
    let most = if is_deletion { 10 } else { 5 };
    each.saturating_mul(buckets) + Duration::from_secs(8) * (2_u32.pow(timeouts.min(most)) - 1)
}

/// How many buckets a key had when it was last read.
pub(crate) fn size(key: &GarageKey) -> usize {
    let count = |status: &holdfast_crds::buckets::GarageKeyStatus| {
        status.bucket_count.and_then(|count| usize::try_from(count).ok()).unwrap_or(status.buckets.len())
    };
    key.status.as_ref().map_or(0, count)
}
