//! Which new object takes over the bucket or key of a previous one (B14).
//!
//! The successor waits while the previous object exists. That object leaves a record when it is deleted, and the successor
//! continues from the record.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_crds::buckets::{
    BucketScope, GarageBucket, GarageBucketStatus, GarageKey, GarageKeyStatus, Move, Name, Referrer,
    consent_step,
};
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use kube::core::ObjectMeta;

use super::directory::{Directory, Indexed, Link};
use super::record::Record;
use super::{Failure, Listing, import, is_for_cosi, with_alias};

/// How long a deleted object waits for a successor. Some tools prune before they apply.
pub(crate) const GRACE: Duration = Duration::from_secs(10);
/// How long the previous namespace counts after a move. A bucket and its keys do not move at the same instant.
pub(crate) const MOVE: Duration = Duration::from_secs(300);

/// How long the watch gets for the events that follow a deletion. A successor is known only through it.
const CATCH_UP: Duration = Duration::from_secs(2);

/// How the operator has learned that an object is being deleted.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sighting {
    /// How long ago the watch showed it.
    pub age: Duration,
    /// The deletion began while no operator was watching.
    pub is_missed: bool,
}

/// What is left of the grace period of a deleted object.
pub(crate) fn grace(object: &ObjectMeta, sighting: Sighting, now: Timestamp) -> Option<Duration> {
    let elapsed = now.duration_since(object.deletion_timestamp.as_ref()?.0);
    // The clock of the API server may be ahead.
    let elapsed = Duration::try_from(elapsed).unwrap_or_default().max(sighting.age);
    let watching = if sighting.is_missed { GRACE } else { CATCH_UP };
    Some(GRACE.saturating_sub(elapsed).max(watching.saturating_sub(sighting.age)))
        .filter(|left| !left.is_zero())
}

/// The step by which the namespace of `owner` consents to a handover.
pub(crate) fn consent(successor: &impl Referrer, owner: &Name, directory: &Directory) -> String {
    let step = consent_step(successor, owner);
    if directory.is_active(&owner.namespace) {
        return step;
    }
    format!("create namespace {} again when it is gone, and {step}", owner.namespace)
}

/// The previous object, while a move is recent.
pub(crate) fn moved_from(moved: Option<&Move>, now: Timestamp) -> Option<Name> {
    let is_recent = |moved: &&Move| Time::new(now).seconds_since(moved.time).unsigned_abs() < MOVE.as_secs();
    moved.filter(is_recent).map(|moved| Name::new(&moved.namespace, &moved.name))
}

fn movement(previous: &impl Referrer, successor: &impl Referrer, now: Timestamp) -> Option<Move> {
    let Name { namespace, name } = Name::of(previous);
    (namespace != Name::of(successor).namespace).then(|| Move { namespace, name, time: Time::new(now) })
}

/// Whether the operator will look for a bucket or key for this object.
fn is_new(object: &impl Indexed, directory: &Directory) -> bool {
    object.garage_id().is_none()
        && object.meta().deletion_timestamp.is_none()
        && !is_for_cosi(object)
        && directory.is_readable(object)
}

fn succeeds(bucket: &GarageBucket, previous: &GarageBucket, directory: &Directory) -> bool {
    bucket.asks_for(previous)
        && is_new(bucket, directory)
        && directory.scope(bucket).is_some()
        && directory.may_take_over(bucket, &Name::of(previous))
        && [bucket, previous].into_iter().all(|one| directory.check_pinned_id(one).is_ok())
        // Without the ID in its spec, removing it from the grant would no longer end the access.
        && (previous.pinned_id().is_none() || bucket.pinned_id().is_some() || directory.scope(previous) == Some(BucketScope::Cluster))
}

/// The existing GarageBucket that this one waits for.
pub(crate) fn bucket_predecessor<'a>(
    bucket: &GarageBucket,
    directory: &'a Directory,
) -> Option<&'a GarageBucket> {
    let mut all = directory.linked::<GarageBucket>(&Link::Alias(bucket.alias().to_owned()));
    all.find(|previous| succeeds(bucket, previous, directory) && manages(*previous, directory))
}

/// The GarageBucket that waits for this one.
pub(crate) fn bucket_successor<'a>(
    bucket: &GarageBucket,
    directory: &'a Directory,
) -> Option<&'a GarageBucket> {
    let mut all = directory.linked::<GarageBucket>(&Link::Alias(bucket.current_alias()?.to_owned()));
    all.find(|successor| succeeds(successor, bucket, directory))
}

fn manages<K: Indexed>(object: &K, directory: &Directory) -> bool {
    let owner = object.garage_id().and_then(|id| directory.owner::<K>(&object.cluster_name(), id));
    owner.is_some_and(|owner| owner.meta().uid == object.meta().uid)
}

/// Whether any record has the alias of a GarageBucket. Only then is Garage asked.
pub(crate) fn has_record(bucket: &GarageBucket, directory: &Directory) -> bool {
    directory.linked_records::<GarageBucket>(&Link::Alias(bucket.alias().to_owned())).next().is_some()
}

/// The previous object and the first status of a GarageBucket that takes up a recorded bucket. Garage says which bucket has the alias.
pub(crate) fn take_up_bucket(
    bucket: &GarageBucket,
    listing: &Listing,
    directory: &Directory,
    now: Timestamp,
) -> Option<(Name, GarageBucketStatus)> {
    let (cluster, id) = (bucket.cluster(), with_alias(listing, bucket.alias())?);
    let previous = &directory.record::<GarageBucket>(&cluster, id)?.object;
    if directory.owner::<GarageBucket>(&cluster, id).is_some() || !succeeds(bucket, previous, directory) {
        return None;
    }
    let mut status = previous.status.clone()?;
    status.moved_from = movement(previous, bucket, now).or(status.moved_from);
    Some((Name::of(previous), status))
}

/// Where the credentials of a new GarageKey come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Origin {
    Derived,
    /// It imports the key with this ID.
    Imported(String),
    /// It imports a Secret that cannot be read yet.
    Unknown,
}

/// The record that `previous` has left, if it was deleted with `deletionPolicy: Delete`.
fn deletion<'a>(previous: &GarageKey, directory: &'a Directory) -> Option<&'a Record<GarageKey>> {
    let record = directory.record::<GarageKey>(&previous.cluster(), previous.id()?)?;
    (record.is_deleted && record.object.metadata.uid == previous.metadata.uid).then_some(record)
}

/// Whether a new GarageKey asks for the key of `previous`.
fn asks_for(key: &GarageKey, origin: &Origin, previous: &GarageKey, directory: &Directory) -> bool {
    let (own, other, deletion) = (Name::of(key), Name::of(previous), deletion(previous, directory));
    let Some(id) = previous.id().filter(|_| key.cluster() == previous.cluster()) else { return false };
    if deletion.is_some_and(|record| record.is_condemned) {
        return false;
    }
    let is_implied = match origin {
        // A later namespace of the same name gets new credentials (B34).
        Origin::Derived if deletion.is_some_and(|record| record.is_former(directory)) => false,
        Origin::Derived => own == other || has_same_secret(key, previous) || is_reverted(key, previous),
        Origin::Imported(imported) => id == imported || id == import::mask(imported),
        Origin::Unknown => {
            (own.namespace == other.namespace || own.name == other.name) && has_same_source(key, previous)
        }
    };
    is_implied || key.spec.renamed_from.as_ref().is_some_and(|named| named.resolve(key) == other)
}

/// The GarageKey that `renamedFrom` names.
pub(crate) fn renamed_from(key: &GarageKey) -> Option<Name> {
    key.spec.renamed_from.as_ref().map(|named| named.resolve(key))
}

/// Whether a new GarageKey has the name that `previous` was renamed from, as after a revert in Git.
pub(crate) fn is_reverted(key: &GarageKey, previous: &GarageKey) -> bool {
    key.spec.import_key.is_none() && renamed_from(previous) == Some(Name::of(key))
}

/// Refuses `renamedFrom` on a GarageKey that has another key than the one it names. Deleting that one would destroy its key.
pub(crate) fn check_renamed(key: &GarageKey, directory: &Directory) -> Result<(), Failure> {
    match renamed_from(key)
        .filter(|name| directory.find::<GarageKey>(name).is_some_and(|other| manages(other, directory)))
    {
        Some(name) if directory.may_take_over(key, &name) => Err(Failure::new(format!(
            "spec.renamedFrom names GarageKey {name}, but this object already has another key. To take that one over, delete this \
             object and apply it again before you delete the other; otherwise, remove the field"
        ))),
        _ => Ok(()),
    }
}

fn has_same_secret(a: &GarageKey, b: &GarageKey) -> bool {
    a.metadata.namespace == b.metadata.namespace && a.secret_name() == b.secret_name()
}

/// Whether both import the same entries from Secrets of the same name.
fn has_same_source(a: &GarageKey, b: &GarageKey) -> bool {
    fn source(key: &GarageKey) -> Option<(&str, [&str; 2])> {
        let import = key.spec.import_key.as_ref()?;
        Some((&import.secret_ref.as_ref()?.name, import.entries()))
    }
    source(a).is_some() && source(a) == source(b)
}

/// Whether a new GarageKey may turn out to mean `previous`, once its Secret can be read or its `renamedFrom` is corrected.
fn may_ask_for(key: &GarageKey, origin: &Origin, previous: &GarageKey, directory: &Directory) -> bool {
    let is_mistyped = renamed_from(key).is_some_and(|named| {
        [Name::of(key).namespace, named.namespace].contains(&Name::of(previous).namespace)
            && key_predecessor(key, origin, directory).is_none()
    });
    let is_similar = key.metadata.name == previous.metadata.name
        || has_same_secret(key, previous)
        || has_same_source(key, previous);
    match origin {
        Origin::Derived => is_mistyped,
        Origin::Unknown => previous.spec.import_key.is_some() && is_similar,
        Origin::Imported(_) => false,
    }
}

/// The object whose key a new GarageKey asks for.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Predecessor {
    pub key: GarageKey,
    /// Only its record is left.
    pub is_gone: bool,
    pub has_consented: bool,
}

pub(crate) fn key_predecessor(
    key: &GarageKey,
    origin: &Origin,
    directory: &Directory,
) -> Option<Predecessor> {
    let mut links = key.links();
    links.retain(|link| matches!(link, Link::Named(_) | Link::Secret(_) | Link::Imported(_)));
    if let Origin::Imported(id) = origin {
        links.extend([id.clone(), import::mask(id)].map(Link::Id));
    }
    let existing = links.iter().flat_map(|link| directory.linked::<GarageKey>(link));
    let existing = existing.filter(|other| manages(*other, directory)).map(|other| (other, false, false));
    let recorded = links.iter().flat_map(|link| directory.linked_records::<GarageKey>(link));
    let recorded =
        recorded.map(|(_, record)| (&record.object, true, record.is_deleted)).filter(|(other, ..)| {
            other.id().is_some_and(|id| directory.owner::<GarageKey>(&other.cluster(), id).is_none())
        });
    let found = existing.chain(recorded).filter_map(|(other, is_gone, is_deleted)| {
        let has_consented = directory.may_take_over(key, &Name::of(other));
        let is_named =
            key.spec.renamed_from.as_ref().is_some_and(|named| named.resolve(key) == Name::of(other));
        let needs_consent = match origin {
            _ if is_named || is_reverted(key, other) => true,
            // Whoever reaches every bucket may import a retained key, like any other that has no object.
            Origin::Imported(_) => {
                !is_gone || is_deleted || directory.scope(key) != Some(BucketScope::Cluster)
            }
            Origin::Derived | Origin::Unknown => false,
        };
        // A name can have several records. A key whose deletion waits for an heir comes first, and then the newest.
        let created = Reverse(other.status.as_ref().and_then(|status| status.created_at));
        let rank = (!is_named, !has_consented, is_gone, !is_deleted, created);
        (asks_for(key, origin, other, directory) && (has_consented || needs_consent)).then_some((rank, other))
    });
    let ((_, lacks_consent, is_gone, ..), other) = found.min_by_key(|(rank, _)| *rank)?;
    Some(Predecessor { key: other.clone(), is_gone, has_consented: !lacks_consent })
}

/// The new GarageKeys that may ask for a key. [`heir`] decides with their origins.
pub(crate) fn possible_heirs(key: &GarageKey, directory: &Directory) -> Vec<GarageKey> {
    let name = Name::of(key);
    // B31: the grant for the cluster may be all that a moved object lacks.
    let counts = |other: &&GarageKey| {
        let has_moved = || {
            renamed_from(other).as_ref() == Some(&name)
                || other.metadata.name == key.metadata.name
                || directory.may_take_over(*other, &name)
        };
        is_new(*other, directory) && (directory.scope(*other).is_some() || has_moved())
    };
    let links = [
        Link::Secret(Name::new(&name.namespace, key.secret_name())),
        Link::Named(name.clone()),
        Link::Arriving(key.cluster()),
    ];
    let all = links
        .into_iter()
        .chain(renamed_from(key).map(Link::Named))
        .flat_map(|link| directory.linked::<GarageKey>(&link));
    let new: BTreeMap<_, _> = all.filter(counts).map(|other| (Name::of(other), other)).collect();
    new.into_values().cloned().collect()
}

/// A GarageKey that asks for the key of a deleted one.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Heir {
    /// It may take the key over, so the key keeps working.
    Accepted(Box<GarageKey>),
    /// It has no consent, or it is unclear which key it means. The key stops working, and is kept even after its seven days.
    Refused(Box<GarageKey>),
}

pub(crate) fn heir(
    key: &GarageKey,
    candidates: &[(GarageKey, Origin)],
    directory: &Directory,
) -> Option<Heir> {
    let mut refused = None;
    // Another tenant must not keep the key working while it waits for a confirmation (B24).
    let is_former = deletion(key, directory).is_some_and(|record| record.is_former(directory));
    for (other, origin) in candidates {
        let asks = asks_for(other, origin, key, directory);
        if asks
            && !is_former
            && directory.scope(other).is_some()
            && directory.may_take_over(other, &Name::of(key))
        {
            return Some(Heir::Accepted(other.clone().into()));
        }
        refused = refused.or((asks || may_ask_for(other, origin, key, directory)).then_some(other));
    }
    refused.map(|other| Heir::Refused(other.clone().into()))
}

/// Whether a GarageKey may adopt the key `id` by its credentials alone. It may not if a record says that another object must consent.
pub(crate) fn may_adopt(key: &GarageKey, id: &str, directory: &Directory) -> bool {
    directory.record::<GarageKey>(&key.cluster(), id).is_none_or(|record| {
        let is_allowed = directory.may_take_over(key, &Name::of(&record.object))
            || directory.scope(key) == Some(BucketScope::Cluster);
        is_allowed && !record.is_deleted
    })
}

/// The first status of a GarageKey that takes up a recorded key.
pub(crate) fn take_up_key(key: &GarageKey, previous: &GarageKey, now: Timestamp) -> GarageKeyStatus {
    let mut status = previous.status.clone().unwrap_or_default();
    status.moved_from = movement(previous, key, now).or(status.moved_from);
    status.secret_ref = key.status.as_ref().and_then(|own| own.secret_ref.clone());
    status.import_checked = key.spec.import_key.is_some().then_some(true);
    status
}
