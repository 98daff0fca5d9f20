//! The permissions of one key on one bucket: the union of what both objects declare and may declare (B6).

use holdfast_crds::buckets::{BucketTarget, Catalog, GarageBucket, GarageKey, Name, Permissions, ToKind};

use super::Change;
use crate::garage::buckets::{BucketInfo, Call};

/// What the other object of a pair declares.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Other {
    permissions: Permissions,
    /// Its status records the pair, so it will revoke these permissions when it stops declaring them.
    is_recorded: bool,
}

impl Other {
    /// A spec that cannot be parsed may declare anything: nothing is revoked, and nothing is granted for it.
    const UNKNOWN: Self = Self { permissions: Permissions::ALL, is_recorded: false };

    pub(super) fn bucket(catalog: &Catalog, bucket: &GarageBucket, key: &GarageKey, key_id: &str) -> Self {
        if !catalog.is_readable(bucket) {
            return Self::UNKNOWN;
        }
        let name = Name::of(key);
        let entries = bucket.spec.key_permissions.iter();
        let entries = entries.filter(|entry| {
            entry.key_ref.resolve(bucket) == name && catalog.allows(bucket, ToKind::GarageKey, &name)
        });
        Self {
            permissions: entries.fold(Permissions::default(), |all, entry| all.union(entry.permissions)),
            is_recorded: bucket
                .status
                .iter()
                .flat_map(|status| &status.managed_key_grants)
                .any(|id| id == key_id),
        }
    }

    pub(super) fn key(catalog: &Catalog, key: &GarageKey, bucket: &GarageBucket, info: &BucketInfo) -> Self {
        if !catalog.reaches(key, Some(bucket)) {
            return Self::default();
        }
        if !catalog.is_readable(key) {
            return Self::UNKNOWN;
        }
        let names_bucket = |target: BucketTarget<'_>| match target {
            BucketTarget::Object(name) => {
                name == Name::of(bucket) && catalog.allows(key, ToKind::GarageBucket, &name)
            }
            BucketTarget::Id(id) => id == info.id,
            BucketTarget::Alias(alias) => info.global_aliases.iter().any(|one| one == alias),
        };
        let entries =
            key.spec.bucket_permissions.iter().filter(|entry| entry.target(key).is_some_and(names_bucket));
        Self {
            permissions: entries
                .fold(key.spec.all_buckets.unwrap_or_default(), |all, entry| all.union(entry.permissions)),
            is_recorded: key
                .status
                .as_ref()
                .is_some_and(|status| status.cluster_wide || status.managed_bucket_grants.contains(&info.id)),
        }
    }
}

/// One bucket and one key.
pub(super) struct Pair<'a> {
    pub bucket: &'a str,
    pub key: &'a str,
    /// What Garage has.
    pub have: Permissions,
    /// What the status showed last.
    pub seen: Permissions,
    /// What the reconciled object declares.
    pub own: Permissions,
    pub other: Other,
}

impl Pair<'_> {
    pub(super) fn changes(&self) -> impl Iterator<Item = Change> + use<> {
        let kept = self.own.union(self.other.permissions);
        let granted = if self.other.is_recorded { kept } else { self.own };
        let (surplus, missing) = (self.have.without(kept), granted.without(self.have));
        let (bucket, key) = (|| self.bucket.to_owned(), || self.key.to_owned());
        let deny = surplus.any().then(|| Change {
            call: Call::Deny { bucket: bucket(), key: key(), permissions: surplus },
            is_drift: surplus.without(self.seen).any(),
        });
        let allow = missing.any().then(|| Change {
            call: Call::Allow { bucket: bucket(), key: key(), permissions: missing },
            is_drift: missing.without(self.seen) != missing,
        });
        deny.into_iter().chain(allow)
    }
}

/// Revocations go first, so that no failed call can delay one.
pub(super) fn revoke_first(changes: &mut [Change]) {
    changes.sort_by_key(|change| !matches!(change.call, Call::Deny { .. }));
}
