//! Which key a GarageKey means, what must change in it, and its status.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::buckets::names::{Credentials, REPLACEMENT_NONCE, derive, salted};
use holdfast_crds::buckets::{
    BucketScope, GarageBucket, GarageKey, GarageKeyStatus, KeyBucketStatus, Name, Problem,
};
use holdfast_crds::reports::conditions::{Condition, PermissionsReason};
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::directory::{Directory, Link};
use super::entries::{self, Entry, gives_access};
use super::evidence::Ledger;
use super::permissions::{Declared, Pair, may_keep, revoke_first};
use super::{Change, Failure, Listing, SHOWN, rotation, union};
use crate::garage::buckets::{Call, KeyInfo};

/// The expiry of a deleted key (B34). One call sets it, however many buckets the key has, and its next plan undoes it.
pub(crate) fn suspended() -> Time {
    Time::new(Timestamp::UNIX_EPOCH).plus_seconds(1)
}

/// The expiry of a key without its grant (B35). It differs, because the ledger still leads to such a key after a rebuild (B19).
pub(crate) fn withdrawn() -> Time {
    suspended().plus_seconds(1)
}

pub(crate) fn is_stopped(info: &KeyInfo) -> bool {
    info.expiration.is_some_and(|end| end == suspended() || end == withdrawn())
}

/// Whether Garage accepts requests with this key.
pub(crate) fn is_accepted(info: &KeyInfo, now: Timestamp) -> bool {
    info.expiration.is_none_or(|end| end.timestamp() > now)
}

/// The `Ready` message of a key that Garage refuses.
pub(crate) fn expired(key: &GarageKey, info: &KeyInfo, now: Timestamp) -> Option<String> {
    let end = info.expiration.filter(|_| !is_accepted(info, now))?;
    let steps = if key.spec.expires_at.is_some() {
        "To use it again, set a later spec.expiresAt, or replace that field with spec.neverExpires: true. For new credentials instead, \
         remove the field and raise spec.rotation.revision"
    } else {
        "To use it again, set spec.neverExpires: true. For new credentials instead, raise spec.rotation.revision"
    };
    Some(format!("Key {} expired at {end}, so Garage refuses it. {steps}", info.access_key_id))
}

/// Derives the credentials of a GarageKey (B9).
pub(crate) struct Derivation<'a> {
    pub key: &'a GarageKey,
    pub rpc_secret: [u8; 32],
}

impl Derivation<'_> {
    fn revision(&self) -> Option<String> {
        rotation::revision(self.key).map(|revision| format!("revision-{revision}"))
    }

    fn secret(&self, salt: Option<&String>) -> [u8; 32] {
        salt.map_or(self.rpc_secret, |salt| salted(&self.rpc_secret, salt))
    }

    /// The credentials that the operator creates. There is no salt if the admin token may not store one.
    pub(crate) fn current(&self, salt: Option<&String>) -> Credentials {
        let nonce = match (self.key.annotations().get(REPLACEMENT_NONCE), self.revision()) {
            (Some(nonce), Some(revision)) => Some(format!("{revision}-{nonce}")),
            (nonce, revision) => nonce.cloned().or(revision),
        };
        derive(&self.secret(salt), &Name::of(self.key), nonce.as_deref())
    }

    /// Those that any release may have created for this object.
    pub(crate) fn own(&self, salts: &[String]) -> Vec<Credentials> {
        salts.iter().map(Some).chain([None]).map(|salt| self.current(salt)).collect()
    }

    /// The candidates with the salts of a ledger. Another GarageCluster may be creating a key with its own salt just now, so such a
    /// key counts only once it has evidence, which says whose it is (B23).
    pub(crate) fn candidates_in(&self, ledger: &Ledger, directory: &Directory) -> Vec<Credentials> {
        let (own, mut all) =
            (self.candidates(&ledger.own_salts, directory), self.candidates(&ledger.salts, directory));
        all.retain(|one| own.contains(one) || ledger.names_key(&one.id));
        all
    }

    /// Those too that an older operator derived from `spec.name`, and those of the names that the object may have had before, in the
    /// order in which they are looked for.
    pub(crate) fn candidates(&self, salts: &[String], directory: &Directory) -> Vec<Credentials> {
        let (key, name, revision) = (self.key, Name::of(self.key), self.revision());
        let renamed = key.spec.renamed_from.as_ref().map(|previous| previous.resolve(key));
        let renamed = renamed.filter(|previous| directory.may_take_over(key, previous));
        // The GarageKey of that name derives the same credentials.
        let derive_for = |other: &Name, salt| {
            (*other != name && !directory.keys.contains_key(other))
                .then(|| derive(&self.secret(salt), other, revision.as_deref()))
        };
        let mut all = Vec::from_iter(derive_for(&Name::new(&name.namespace, key.display_name()), None));
        all.extend(self.own(salts));
        for earlier in renamed.into_iter().chain([Name::new(&name.namespace, key.secret_name())]) {
            all.extend(salts.iter().map(Some).chain([None]).filter_map(|salt| derive_for(&earlier, salt)));
        }
        all
    }
}

/// Whether the plan needs the list of all buckets.
pub(crate) fn needs_listing(key: &GarageKey) -> bool {
    key.spec.all_buckets.is_some()
        || key.spec.bucket_permissions.iter().any(|entry| entry.bucket_ref.is_none())
}

/// The buckets that a key has, which is enough to plan a revocation.
pub(crate) fn own_listing(info: &KeyInfo) -> Listing {
    info.buckets.iter().map(|bucket| (bucket.id.clone(), bucket.global_aliases.clone())).collect()
}

/// What an existing key needs.
#[derive(Debug)]
pub(crate) struct Plan {
    /// The status to store before the changes.
    pub before: GarageKeyStatus,
    pub changes: Vec<Change>,
    /// The status after all changes, without what [`observe`] adds.
    pub after: GarageKeyStatus,
    /// An entry of the spec that no grant allows. The rest is applied.
    pub denied: Option<Problem>,
    /// An entry whose bucket was not found. The rest is applied.
    pub unresolved: Option<Failure>,
    /// A GarageBucket of a managed pair that cannot be parsed.
    unreadable: Option<Name>,
    /// The alias of each bucket that changes.
    aliases: BTreeMap<String, String>,
}

impl Plan {
    /// What keeps an inherited object from being adopted.
    pub(crate) fn differences(&self) -> Vec<String> {
        let denied = self.denied.as_ref().map(|problem| problem.message.as_str());
        let skipped = denied.or(self.unresolved.as_ref().map(|failure| failure.message.as_str()));
        let alias = |id: &str| self.aliases.get(id).map(String::as_str);
        super::differences(&self.changes, alias, skipped, self.unreadable.as_ref())
    }

    /// Leaves out the revocations on these buckets.
    pub(crate) fn spare(&mut self, buckets: &BTreeSet<String>) {
        self.changes
            .retain(|change| !matches!(&change.call, Call::Deny { bucket, .. } if buckets.contains(bucket)));
    }

    /// The changes that remove permissions.
    pub(crate) fn revocations(self) -> impl Iterator<Item = Call> {
        self.changes.into_iter().map(|change| change.call).filter(|call| matches!(call, Call::Deny { .. }))
    }
}

/// The buckets without an object on which a key has more than `allBuckets` gives. After a restore, an entry may mean them.
fn suspected(key: &GarageKey, info: &KeyInfo, directory: &Directory) -> Vec<String> {
    let Some(everywhere) = key.spec.all_buckets else { return Vec::new() };
    let surplus = info.buckets.iter().filter(|bucket| bucket.permissions.without(everywhere).any());
    let unowned =
        surplus.filter(|bucket| directory.owner::<GarageBucket>(&key.cluster(), &bucket.id).is_none());
    unowned.take(SHOWN).map(|bucket| bucket.id.clone()).collect()
}

/// The call that gives a key its name, its expiry and its permission to create buckets, if one of them differs.
fn update(key: &GarageKey, info: &KeyInfo) -> Option<Call> {
    let stored = key.status.as_ref().and_then(|status| status.expires_at);
    let current = if is_stopped(info) { stored } else { info.expiration };
    // The credentials that a rotation is about to replace may have leaked (B34).
    let expires = if is_stopped(info) && rotation::is_requested(key) {
        info.expiration
    } else {
        key.spec.expires_at.or(current.filter(|_| !key.spec.never_expires))
    };
    let (name, create_bucket) =
        (key.display_name(), key.spec.permissions.unwrap_or(info.permissions).create_bucket);
    ((name, expires, create_bucket) != (&info.name, info.expiration, info.permissions.create_bucket)).then(
        || Call::UpdateKey { key: info.access_key_id.clone(), name: name.to_owned(), expires, create_bucket },
    )
}

pub(crate) fn plan(
    key: &GarageKey,
    info: &KeyInfo,
    listing: &Listing,
    directory: &Directory,
    now: Timestamp,
) -> Plan {
    let (stored, cluster, key_id) =
        (key.status.clone().unwrap_or_default(), key.cluster(), &info.access_key_id);
    let is_settled = stored.observed_generation == key.metadata.generation && key.id() == Some(key_id);
    let entries = entries::of_key(key, listing, &suspected(key, info, directory), directory);
    let declared: Vec<String> = entries.iter().filter_map(Entry::resolved).map(str::to_owned).collect();
    let (mut before, mut after) = (stored.clone(), stored.clone());
    before.managed_bucket_grants = union(&stored.managed_bucket_grants, &declared);
    after.managed_bucket_grants.clear();
    after.cluster_wide = key.spec.all_buckets.is_some();
    before.cluster_wide |= after.cluster_wide;

    let mut managed: BTreeSet<&String> = before.managed_bucket_grants.iter().collect();
    if before.cluster_wide {
        managed.extend(listing.keys().chain(info.buckets.iter().map(|bucket| &bucket.id)));
    }
    // A GarageBucket that fails B4 changes nothing in Garage, so the key revokes what that object granted.
    managed.extend(info.buckets.iter().map(|bucket| &bucket.id).filter(|id| {
        directory.last_owner::<GarageBucket>(&cluster, id).is_some_and(|owner| {
            !gives_access(owner, key, directory)
                && owner.status.as_ref().is_some_and(|status| status.managed_key_grants.contains(key_id))
        })
    }));
    let have: BTreeMap<_, _> = info.buckets.iter().map(|bucket| (&bucket.id, bucket)).collect();
    let seen: BTreeMap<_, _> =
        stored.buckets.iter().map(|bucket| (&bucket.bucket_id, bucket.permissions)).collect();
    let (mut changes, mut unreadable, mut aliases) = (Vec::new(), None, BTreeMap::new());
    for bucket in managed {
        let owner = directory
            .owner::<GarageBucket>(&cluster, bucket)
            .filter(|owner| gives_access(owner, key, directory));
        let unparsed = owner.filter(|owner| !directory.is_readable(*owner));
        unreadable = unreadable.or(unparsed.map(Name::of));
        let names = listing
            .get(bucket)
            .or(have.get(bucket).map(|have| &have.global_aliases))
            .map_or(&[][..], Vec::as_slice);
        let pair = Pair {
            bucket,
            key: key_id,
            have: have.get(bucket).map_or_default(|have| have.permissions),
            seen: seen.get(bucket).copied().unwrap_or_default(),
            own: Declared::by_key(key, &entries, bucket, directory, now),
            other: Declared::of_bucket(bucket, names, key, key_id, directory),
        };
        let is_named = pair.own.keeps_any() && entries.iter().any(|entry| entry.refers_to(bucket));
        if unparsed.is_some() || (is_named && before.managed_bucket_grants.binary_search(bucket).is_ok()) {
            after.managed_bucket_grants.push(bucket.clone());
        }
        for change in pair.changes() {
            let alias = names.first().map(String::as_str).or(owner.and_then(GarageBucket::current_alias));
            aliases.extend(alias.map(|alias| (bucket.clone(), alias.to_owned())));
            changes.push(Change { is_drift: change.is_drift && is_settled, ..change });
        }
    }

    let update = update(key, info).map(|call| Change { call, is_drift: is_settled && !is_stopped(info) });
    // A stopped key works again only after its revocations.
    let (early, late) = if is_stopped(info) { (None, update) } else { (update, None) };
    changes.extend(early);
    revoke_first(&mut changes);
    changes.extend(late);
    let resolutions =
        entries::resolutions(&entries, &stored.resolutions, |id| may_keep(key, id, directory, now));
    for status in [&mut before, &mut after] {
        (status.key_id, status.access_key_id) = (Some(key_id.clone()), Some(key_id.clone()));
        status.resolutions.clone_from(&resolutions);
        if key.id() != Some(key_id) {
            status.revision = rotation::revision(key).max(stored.revision);
            status.import_checked = key.spec.import_key.is_some().then_some(true);
        }
    }
    let denied = directory.check_all_buckets(key).err().or_else(|| entries::first_denied(&entries));
    let unresolved = entries::first_unresolved(&entries, "on bucket", |id| may_keep(key, id, directory, now));
    Plan { before, changes, after, denied, unresolved, unreadable, aliases }
}

/// The buckets without an object on which a GarageKey that was never edited would lose part of its access. After a restore, a
/// GarageBucket that is not there yet may declare that part (B19).
pub(crate) fn undecided(
    key: &GarageKey,
    plan: &Plan,
    directory: &Directory,
    now: Timestamp,
) -> BTreeSet<String> {
    let revoked = plan.changes.iter().filter_map(|change| match &change.call {
        Call::Deny { bucket, .. } if key.metadata.generation == Some(1) => Some(bucket),
        _ => None,
    });
    revoked
        .filter(|id| plan.after.cluster_wide || plan.after.managed_bucket_grants.contains(id))
        .filter(|id| directory.last_owner::<GarageBucket>(&key.cluster(), id).is_none())
        .filter(|id| may_keep(key, id, directory, now))
        .cloned()
        .collect()
}

/// Whether a key may have permissions that no grant allows. Only then is Garage asked.
pub(crate) fn may_exceed_grants(key: &GarageKey, directory: &Directory, now: Timestamp) -> bool {
    let Some(status) = key.status.as_ref().filter(|status| super::is_adopted(&status.conditions)) else {
        return false;
    };
    let granting = key.ids().map(|id| Link::Uses(id.to_owned())).flat_map(|link| {
        let recorded = directory.linked_records::<GarageBucket>(&link).map(|(_, record)| &record.object);
        directory.linked::<GarageBucket>(&link).chain(recorded)
    });
    directory.scope(key) != Some(BucketScope::Cluster)
        && (status.cluster_wide
            || status.managed_bucket_grants.iter().any(|id| !may_keep(key, id, directory, now))
            || granting.into_iter().any(|bucket| !gives_access(bucket, key, directory)))
}

/// Revokes what no grant allows, and nothing else. `key` may come from a record (B16).
pub(crate) fn excess(key: &GarageKey, info: &KeyInfo, directory: &Directory, now: Timestamp) -> Vec<Call> {
    let revocations = plan(key, info, &own_listing(info), directory, now).revocations();
    revocations
        .filter(|call| matches!(call, Call::Deny { bucket, .. } if !may_keep(key, bucket, directory, now)))
        .collect()
}

/// A GarageKey that still uses the key with this ID and creation time through another GarageCluster, such as a handle (B5).
///
/// Separate Garages can have the same ID, so the creation time must not differ. A cluster of another namespace does
/// not count: its owner could otherwise keep any key from being deleted.
pub(crate) fn shared_with(
    key: &GarageKey,
    id: &str,
    created: Option<Time>,
    directory: &Directory,
) -> Option<Name> {
    let cluster = key.cluster();
    let found = directory.linked::<GarageKey>(&Link::Id(id.to_owned())).find(|other| {
        let (there, theirs) = (other.cluster(), other.status.as_ref().and_then(|status| status.created_at));
        there != cluster
            && there.namespace == cluster.namespace
            && other.metadata.deletion_timestamp.is_none()
            && theirs.zip(created).is_none_or(|(a, b)| a == b)
    });
    found.map(Name::of)
}

/// Follows the buckets that a key loses, before [`observe`] updates the status. Reports those that are back without a declaration (B27).
pub(crate) fn follow_revocations(
    key: &GarageKey,
    status: &mut GarageKeyStatus,
    info: &KeyInfo,
    directory: &Directory,
) -> Option<Condition> {
    let permitted = info.buckets.iter().filter(|bucket| bucket.permissions.any());
    let have: BTreeMap<_, _> = permitted.map(|bucket| (&bucket.id, bucket)).collect();
    // A new key gets the permissions of the previous one step by step.
    if !rotation::is_preparing(status) {
        let had =
            status.buckets.iter().filter(|bucket| bucket.permissions.any()).map(|bucket| &bucket.bucket_id);
        let lost: Vec<String> = had
            .filter(|id| !have.contains_key(id) && !status.revoked_buckets.contains(id))
            .cloned()
            .collect();
        status.revoked_buckets.extend(lost);
    }
    let is_declared = |id: &String| {
        let owner =
            directory.last_owner::<GarageBucket>(&key.cluster(), id).and_then(|owner| owner.status.as_ref());
        status.cluster_wide
            || status.managed_bucket_grants.contains(id)
            || owner.is_some_and(|owner| {
                key.ids().any(|own| owner.managed_key_grants.iter().any(|one| one == own))
            })
    };
    status.revoked_buckets.retain(|id| !have.contains_key(id) || !is_declared(id));
    status.revoked_buckets.drain(..status.revoked_buckets.len().saturating_sub(SHOWN));
    let returned: Vec<_> = status.revoked_buckets.iter().filter_map(|id| have.get(id)).collect();
    let first = returned.first()?;
    let others = (returned.len() > 1).then(|| format!(", and on {} more", returned.len() - 1));
    let message = format!(
        "The key had lost its permissions on bucket {}{}, but has them again, and no object declares them. Garage may have been restored \
         from a snapshot. Declare them, or revoke them in Garage with: garage bucket deny {} --key {} --read --write --owner",
        first.global_aliases.first().unwrap_or(&first.id),
        others.unwrap_or_default(),
        first.id,
        info.access_key_id
    );
    Some(Condition::no(PermissionsReason::RevokedPermissionReturned, message).written())
}

/// Adds what Garage reports.
pub(crate) fn observe(status: &mut GarageKeyStatus, info: &KeyInfo) {
    status.created_at = info.created;
    if !is_stopped(info) {
        status.expires_at = info.expiration;
    }
    status.permissions = Some(info.permissions);
    let mut buckets: Vec<_> = info.buckets.iter().collect();
    buckets.sort_by_key(|bucket| &bucket.id);
    status.bucket_count = i64::try_from(buckets.len()).ok().filter(|_| buckets.len() > SHOWN);
    let unnamed = buckets.iter().filter(|it| it.global_aliases.is_empty()).map(|it| it.id.clone());
    status.unnamed_bucket_ids = unnamed.take(holdfast_crds::operations::off_site::MOST_UNNAMED + 1).collect();
    let shown = buckets.into_iter().take(SHOWN).map(|bucket| KeyBucketStatus {
        bucket_id: bucket.id.clone(),
        global_alias: bucket.global_aliases.first().cloned(),
        local_alias: bucket.local_aliases.first().cloned(),
        permissions: bucket.permissions,
    });
    status.buckets = shown.collect();
}
