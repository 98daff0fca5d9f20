//! Replaces the credentials of a key, with an overlap (B18).
//!
//! The new key gets everything that the previous one has, then the Secret changes, and then the overlap begins.

use std::collections::BTreeMap;

use holdfast_crds::buckets::names::USED_REVISION;
use holdfast_crds::buckets::{GarageKey, GarageKeyStatus, PreviousKey, Rotation};
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use kube::ResourceExt as _;

use crate::garage::buckets::{Call, KeyInfo};

/// The revision that the spec asks for.
pub(crate) fn revision(key: &GarageKey) -> Option<i64> {
    key.spec.rotation.as_ref().map(|rotation| rotation.revision)
}

/// Whether the spec asks for new credentials. A lower revision does not, so that a revert brings back no leaked key.
pub(crate) fn is_requested(key: &GarageKey) -> bool {
    key.status.as_ref().is_some_and(|status| revision(key) > status.revision && !is_preparing(status))
}

/// B25: the next value of the annotation that shows that the spec has stopped asking for the key's revision at some time.
pub(crate) fn used_revision(key: &GarageKey) -> Option<String> {
    let current = key.status.as_ref()?.revision?;
    Some(current.to_string())
        .filter(|text| revision(key) < Some(current) || key.annotations().get(USED_REVISION) == Some(text))
}

/// Whether Garage would refuse a new key of this spec.
pub(crate) fn would_be_expired(key: &GarageKey, now: Timestamp) -> bool {
    key.spec.expires_at.is_some_and(|end| end.timestamp() <= now)
}

/// Whether a rotation begins.
pub(crate) fn is_due(key: &GarageKey, now: Timestamp) -> bool {
    is_requested(key) && !would_be_expired(key, now)
}

/// Whether the key may have had other credentials, whose permissions it was given.
pub(crate) fn is_rotated(key: &GarageKey) -> bool {
    key.status.as_ref().is_some_and(|status| status.revision.is_some())
}

/// Whether the Secret still has the previous credentials.
pub(crate) fn is_preparing(status: &GarageKeyStatus) -> bool {
    status.previous_keys.iter().any(|previous| previous.replaced_at.is_none())
}

/// Makes `new` the current key.
pub(crate) fn begin(status: &mut GarageKeyStatus, key: &GarageKey, new: &KeyInfo) {
    let old = status.access_key_id.replace(new.access_key_id.clone());
    status.previous_keys.extend(old.map(|access_key_id| PreviousKey { access_key_id, replaced_at: None }));
    (status.key_id, status.created_at, status.revision) =
        (Some(new.access_key_id.clone()), new.created, revision(key));
}

/// Gives `new` what `old` has, including what no object declares. Its expiry comes from the spec alone, because that of `old` may be
/// a revocation, or the end of an overlap that another Kubernetes cluster has begun.
pub(crate) fn copy(key: &GarageKey, old: &KeyInfo, new: &KeyInfo) -> Vec<Call> {
    let (id, mut calls) = (&new.access_key_id, Vec::new());
    let expires = key.spec.expires_at;
    let create_bucket = key.spec.permissions.unwrap_or(old.permissions).create_bucket;
    if (expires, create_bucket) != (new.expiration, new.permissions.create_bucket) {
        calls.push(Call::UpdateKey { key: id.clone(), name: new.name.clone(), expires, create_bucket });
    }
    let have: BTreeMap<_, _> = new.buckets.iter().map(|bucket| (&bucket.id, bucket)).collect();
    for bucket in &old.buckets {
        let have = have.get(&bucket.id);
        let permissions = bucket.permissions.without(have.map_or_default(|have| have.permissions));
        if permissions.any() {
            calls.push(Call::Allow { bucket: bucket.id.clone(), key: id.clone(), permissions });
        }
        let missing = bucket
            .local_aliases
            .iter()
            .filter(|alias| have.is_none_or(|have| !have.local_aliases.contains(alias)));
        calls.extend(missing.map(|alias| Call::AddAlias {
            bucket: bucket.id.clone(),
            alias: alias.clone(),
            key: Some(id.clone()),
        }));
    }
    calls
}

/// When a replaced key stops working. A key's life is only ever shortened.
pub(crate) fn end(key: &GarageKey, replaced_at: Time, info: &KeyInfo) -> Time {
    // The overlap of a reverted spec is not the one that was asked for.
    let asked = key
        .spec
        .rotation
        .as_ref()
        .filter(|_| revision(key) >= key.status.as_ref().and_then(|status| status.revision));
    let overlap = asked.and_then(|rotation| rotation.overlap().ok()).unwrap_or(Rotation::OVERLAP);
    let end = replaced_at.plus_seconds(i64::try_from(overlap.as_secs()).unwrap_or(i64::MAX));
    // A key that was stopped while its grant was missing gets the rest of its overlap (B35).
    let stored = info.expiration.filter(|it| *it != super::key::withdrawn());
    let end = stored.filter(|_| asked.is_none()).unwrap_or(end);
    [key.spec.expires_at, stored].into_iter().flatten().fold(end, Time::min)
}
