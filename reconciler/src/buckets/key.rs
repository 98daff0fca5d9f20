//! Which key a GarageKey means, what must change in it, and its status.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::buckets::names::{Credentials, REPLACEMENT_NONCE, derive};
use holdfast_crds::buckets::{
    BucketScope, BucketTarget, Catalog, GarageBucket, GarageKey, GarageKeyStatus, KeyBucketStatus, Name,
    Permissions, Problem,
};
use holdfast_crds::ids::Quoted;
use kube::ResourceExt as _;

use super::permissions::{Other, Pair, revoke_first};
use super::{Change, Failure, Listing, union, with_alias};
use crate::garage::buckets::{Call, KeyInfo};

/// The credentials that a GarageKey can prove to be its own.
#[derive(Debug, Clone)]
pub(crate) struct Candidates {
    /// Those that the operator creates.
    pub current: Credentials,
    /// Those that an older operator derived from `spec.name`. They are adopted, but never created.
    pub legacy: Option<Credentials>,
}

impl Candidates {
    pub(crate) fn derived(key: &GarageKey, rpc_secret: &[u8; 32], catalog: &Catalog) -> Self {
        let name = Name::of(key);
        let nonce = key.annotations().get(REPLACEMENT_NONCE).map(String::as_str);
        let display = Name::new(&name.namespace, key.display_name());
        // The GarageKey of that name derives the same credentials.
        let is_free = display != name && !catalog.keys.contains_key(&display);
        Self {
            current: derive(rpc_secret, &name, nonce),
            legacy: is_free.then(|| derive(rpc_secret, &display, None)),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Credentials> {
        self.legacy.iter().chain([&self.current])
    }
}

/// Whether the plan needs the list of all buckets.
pub(crate) fn needs_listing(key: &GarageKey) -> bool {
    key.spec.all_buckets.is_some()
        || key.spec.bucket_permissions.iter().any(|entry| entry.bucket_ref.is_none())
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
}

impl Plan {
    /// What keeps an inherited object from being adopted.
    pub(crate) fn differences(&self) -> Vec<String> {
        let denied = self.denied.as_ref().map(|problem| problem.message.as_str());
        let skipped = denied.or(self.unresolved.as_ref().map(|failure| failure.message.as_str()));
        super::differences(&self.changes, skipped, self.unreadable.as_ref())
    }
}

/// Whether a GarageBucket gives this key access. One that may no longer use its `spec.bucketId` does not (B4).
fn gives_access(bucket: &GarageBucket, key: &GarageKey, catalog: &Catalog) -> bool {
    catalog.check_pinned_id(bucket).is_ok() || catalog.scope(key) == Some(BucketScope::Cluster)
}

enum Unusable {
    Denied(Problem),
    Unresolved(Failure),
}

fn resolve(
    key: &GarageKey,
    target: &BucketTarget<'_>,
    listing: &Listing,
    catalog: &Catalog,
) -> Result<String, Unusable> {
    let cluster = key.cluster();
    let waiting = |message: String| Unusable::Unresolved(Failure::waiting(message));
    let (id, named) = match target {
        BucketTarget::Object(name) => {
            catalog.check_target(key, target, None).map_err(Unusable::Denied)?;
            let bucket = catalog
                .buckets
                .get(name)
                .ok_or_else(|| waiting(format!("GarageBucket {name} does not exist; create it")))?;
            if bucket.cluster() != cluster {
                let message = format!(
                    "GarageBucket {name} belongs to another GarageCluster; name a bucket of {cluster}"
                );
                return Err(Unusable::Unresolved(Failure::new(message)));
            }
            let id = bucket.id().filter(|id| catalog.check_bucket_owner(bucket, id).is_ok());
            if let Some(id) = id.filter(|_| !gives_access(bucket, key, catalog)) {
                catalog.check_target(key, &BucketTarget::Id(id), None).map_err(Unusable::Denied)?;
            }
            return id.map(str::to_owned).ok_or_else(|| {
                waiting(format!("GarageBucket {name} has no bucket yet; see its Ready condition"))
            });
        }
        BucketTarget::Id(id) => (listing.contains_key(*id).then_some(*id), id),
        BucketTarget::Alias(alias) => (with_alias(listing, alias), alias),
    };
    // Garage says which bucket an alias means. A GarageBucket that merely asks for the alias gives no access.
    let owner = match id {
        Some(id) => catalog.bucket_with_id(&cluster, id),
        None => catalog.bucket_for(&cluster, target),
    };
    let owner = owner.filter(|owner| gives_access(owner, key, catalog));
    catalog.check_target(key, target, owner).map_err(Unusable::Denied)?;
    id.map(str::to_owned).ok_or_else(|| waiting(format!("Garage has no bucket {}; create it", Quoted(named))))
}

pub(crate) fn plan(key: &GarageKey, info: &KeyInfo, listing: &Listing, catalog: &Catalog) -> Plan {
    let (stored, cluster, key_id) =
        (key.status.clone().unwrap_or_default(), key.cluster(), &info.access_key_id);
    let is_settled = stored.observed_generation == key.metadata.generation && key.id() == Some(key_id);
    let (mut denied, mut unresolved) = (catalog.check_all_buckets(key).err(), None);
    let mut declared = BTreeMap::<String, Permissions>::new();
    for entry in &key.spec.bucket_permissions {
        match entry.target(key).map(|target| resolve(key, &target, listing, catalog)) {
            Some(Ok(id)) => {
                let all = declared.entry(id).or_default();
                *all = all.union(entry.permissions);
            }
            Some(Err(Unusable::Denied(problem))) => denied = denied.or(Some(problem)),
            Some(Err(Unusable::Unresolved(failure))) => unresolved = unresolved.or(Some(failure)),
            None => {}
        }
    }
    let (mut before, mut after) = (stored.clone(), stored.clone());
    after.managed_bucket_grants = declared.keys().cloned().collect();
    before.managed_bucket_grants = union(&stored.managed_bucket_grants, &after.managed_bucket_grants);
    after.cluster_wide = key.spec.all_buckets.is_some();
    before.cluster_wide |= after.cluster_wide;

    let mut managed: BTreeSet<&String> = before.managed_bucket_grants.iter().collect();
    if before.cluster_wide {
        managed.extend(listing.keys().chain(info.buckets.iter().map(|bucket| &bucket.id)));
    }
    // A GarageBucket that fails B4 changes nothing in Garage, so the key revokes what that object granted.
    managed.extend(info.buckets.iter().map(|bucket| &bucket.id).filter(|id| {
        catalog.bucket_with_id(&cluster, id).is_some_and(|owner| {
            !gives_access(owner, key, catalog)
                && owner.status.as_ref().is_some_and(|status| status.managed_key_grants.contains(key_id))
        })
    }));
    let have: BTreeMap<_, _> = info.buckets.iter().map(|bucket| (&bucket.id, bucket.permissions)).collect();
    let seen: BTreeMap<_, _> =
        stored.buckets.iter().map(|bucket| (&bucket.bucket_id, bucket.permissions)).collect();
    let (mut changes, mut unreadable) = (Vec::new(), None);
    for bucket in managed {
        let owner =
            catalog.bucket_with_id(&cluster, bucket).filter(|owner| gives_access(owner, key, catalog));
        let unparsed = owner.filter(|owner| !catalog.is_readable(*owner));
        unreadable = unreadable.or(unparsed.map(Name::of));
        let is_reached = catalog.reaches(key, owner);
        // The entry that was not found may have meant this bucket.
        let is_kept = unresolved.is_some()
            && owner.is_none()
            && is_reached
            && !declared.contains_key(bucket)
            && stored.managed_bucket_grants.contains(bucket);
        if is_kept || unparsed.is_some() {
            after.managed_bucket_grants = union(&after.managed_bucket_grants, std::slice::from_ref(bucket));
        }
        if is_kept {
            continue;
        }
        let everywhere = key.spec.all_buckets.filter(|_| is_reached).unwrap_or_default();
        let pair = Pair {
            bucket,
            key: key_id,
            have: have.get(bucket).copied().unwrap_or_default(),
            seen: seen.get(bucket).copied().unwrap_or_default(),
            own: declared.get(bucket).copied().unwrap_or_default().union(everywhere),
            other: owner.map(|owner| Other::bucket(catalog, owner, key, key_id)).unwrap_or_default(),
        };
        changes.extend(
            pair.changes().map(|change| Change { is_drift: change.is_drift && is_settled, ..change }),
        );
    }

    let expires = key.spec.expires_at.or(info.expiration.filter(|_| !key.spec.never_expires));
    let create_bucket = key.spec.permissions.unwrap_or(info.permissions).create_bucket;
    if (key.display_name(), expires, create_bucket)
        != (&info.name, info.expiration, info.permissions.create_bucket)
    {
        let call = Call::UpdateKey {
            key: key_id.clone(),
            name: key.display_name().to_owned(),
            expires,
            create_bucket,
        };
        changes.insert(0, Change { call, is_drift: is_settled });
    }
    revoke_first(&mut changes);
    for status in [&mut before, &mut after] {
        (status.key_id, status.access_key_id) = (Some(key_id.clone()), Some(key_id.clone()));
    }
    Plan { before, changes, after, denied, unresolved, unreadable }
}

/// A GarageKey that still uses this key through another GarageCluster, such as a handle (B5).
///
/// Separate Garages can have the same ID, so the creation time must not differ. A cluster of another namespace does
/// not count: its owner could otherwise keep any key from being deleted.
pub(crate) fn shared_with(key: &GarageKey, info: &KeyInfo, catalog: &Catalog) -> Option<Name> {
    let cluster = key.cluster();
    let mut users = catalog.keys.iter().filter(|(_, other)| other.id() == Some(&info.access_key_id));
    let found = users.find(|(_, other)| {
        let (there, created) = (other.cluster(), other.status.as_ref().and_then(|status| status.created_at));
        there != cluster
            && there.namespace == cluster.namespace
            && other.metadata.deletion_timestamp.is_none()
            && created.zip(info.created).is_none_or(|(a, b)| a == b)
    });
    found.map(|(name, _)| name.clone())
}

/// Adds what Garage reports.
pub(crate) fn observe(status: &mut GarageKeyStatus, info: &KeyInfo) {
    status.created_at = info.created;
    status.expires_at = info.expiration;
    status.permissions = Some(info.permissions);
    let buckets = info.buckets.iter().map(|bucket| KeyBucketStatus {
        bucket_id: bucket.id.clone(),
        global_alias: bucket.global_aliases.first().cloned(),
        local_alias: bucket.local_aliases.first().cloned(),
        permissions: bucket.permissions,
    });
    status.buckets = buckets.collect();
    status.buckets.sort_by(|a, b| a.bucket_id.cmp(&b.bucket_id));
}
