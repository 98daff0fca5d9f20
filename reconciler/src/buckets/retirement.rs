//! When a key stops working, and when it is destroyed (B34, B35).
//!
//! Garage never accepts the ID of a deleted key again, so the key of a deleted GarageKey first gets an expiry in the past. Its record
//! says since when, and a new GarageKey takes it up from there (B14).

use std::time::Duration;

use holdfast_crds::buckets::names::DESTROY_ON_DELETE;
use holdfast_crds::buckets::{GarageKey, Name};
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::directory::{Directory, Link};
use super::record::Record;
use super::{is_adopted, key};
use crate::garage::buckets::KeyInfo;

/// For how many seconds a deleted key can come back.
const KEPT: i64 = 7 * 24 * 60 * 60;

/// What the record of a key asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    /// Its namespace may no longer use the cluster, so it must not work.
    Withdrawn,
    /// Its object is gone, and it may still work.
    Deleted,
    /// It was stopped, and is kept for this much longer.
    Retired(Duration),
    /// Its seven days are over.
    Overdue,
    /// Its object has asked for its destruction.
    Condemned,
    /// An object of another GarageCluster has it now, so the record is obsolete (B5).
    Shared,
}

/// Whether deleting this object destroys its key at once.
pub(crate) fn is_condemned(key: &GarageKey) -> bool {
    key.annotations().get(DESTROY_ON_DELETE).is_some_and(|value| value == "true")
}

/// When a key that was stopped at this time is destroyed.
pub(crate) fn end(stopped_at: Time) -> Time {
    stopped_at.plus_seconds(KEPT)
}

/// The record that a deleted GarageKey leaves.
pub(crate) fn record(key: &GarageKey, directory: &Directory) -> Record<GarageKey> {
    Record { is_deleted: true, is_condemned: is_condemned(key), ..Record::of(key, directory) }
}

/// The record of a GarageKey that is deleted while its GarageCluster is away. There is none if the object goes with the namespace of
/// that cluster, or with the cluster as its owner, because deleting a cluster changes nothing in Garage (B11).
pub(crate) fn missed(key: &GarageKey, directory: &Directory) -> Option<Record<GarageKey>> {
    let is_owned = key.owner_references().iter().any(|owner| owner.kind == "GarageCluster");
    (!is_owned && key.id().is_some() && directory.is_active(&key.cluster().namespace))
        .then(|| Record { is_missed: true, ..record(key, directory) })
}

/// The record of a key that has just been stopped. A GarageCluster that has returned has a new UID, with which the namespace is told
/// from later ones (B24).
pub(crate) fn stopped(record: &Record<GarageKey>, directory: &Directory, now: Time) -> Record<GarageKey> {
    let current = directory.identities.tenancy(&record.object).filter(|_| !record.is_former(directory));
    Record { stopped_at: Some(now), tenancy: current.or_else(|| record.tenancy.clone()), ..record.clone() }
}

/// Whether no grant allows a key its cluster, and no object with a grant uses it through another one (B5).
fn is_withdrawn(key: &GarageKey, id: &str, directory: &Directory) -> bool {
    let namespace = key.cluster().namespace;
    let is_granted =
        |user: &GarageKey| user.cluster().namespace == namespace && directory.scope(user).is_some();
    let mut others =
        directory.linked::<GarageKey>(&Link::Id(id.to_owned())).filter(|it| it.cluster() != key.cluster());
    key.status.as_ref().is_some_and(|status| is_adopted(&status.conditions))
        && !is_granted(key)
        && !others.any(is_granted)
}

pub(crate) fn fate(record: &Record<GarageKey>, directory: &Directory, now: Timestamp) -> Option<Fate> {
    let (recorded, id) = (&record.object, record.object.id()?);
    match directory.owner::<GarageKey>(&recorded.cluster(), id) {
        Some(owner) if owner.metadata.uid != recorded.metadata.uid => return None,
        None if record.is_deleted => {}
        _ => return is_withdrawn(recorded, id, directory).then_some(Fate::Withdrawn),
    }
    let created = recorded.status.as_ref().and_then(|status| status.created_at);
    let left = record.stopped_at.map(|at| end(at).seconds_since(Time::new(now)));
    Some(match left {
        _ if key::shared_with(recorded, id, created, directory).is_some() => Fate::Shared,
        _ if record.is_condemned => Fate::Condemned,
        None => Fate::Deleted,
        Some(..=0) => Fate::Overdue,
        Some(left) => Fate::Retired(Duration::from_secs(left.unsigned_abs())),
    })
}

/// Whether Garage has another key under the recorded ID. A GarageCluster that returns may lead to another Garage.
pub(crate) fn is_another(recorded: &GarageKey, info: &KeyInfo) -> bool {
    let created = recorded.status.as_ref().and_then(|status| status.created_at);
    recorded.id() == Some(&info.access_key_id) && created.zip(info.created).is_some_and(|(a, b)| a != b)
}

/// The Event for a key that was stopped at this time.
pub(crate) fn notice(key: &GarageKey, stopped_at: Time) -> String {
    let (id, Name { namespace, name }) = (key.id().unwrap_or_default(), Name::of(key));
    format!(
        "Key {id} no longer works. Until {}, applying GarageKey {namespace}/{name} again restores it. If it has leaked, delete it in \
         Garage before that, with: garage key delete --yes {id}",
        end(stopped_at)
    )
}
