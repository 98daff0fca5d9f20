//! The permissions of one key on one bucket: the union of what both objects declare and may declare (B6).

use holdfast_crds::buckets::{BucketScope, FromKind, GarageBucket, GarageKey, Name, Permissions, ToKind};
use jiff::Timestamp;

use super::directory::{Directory, Link};
use super::entries::{self, Entry, gives_access, holders};
use super::handover::moved_from;
use super::{Change, Listing};
use crate::garage::buckets::{BucketInfo, Call};

/// Whether the grants allow a key to keep permissions on a bucket (B3, B4). The grant for the cluster is not needed for that.
pub(super) fn may_keep(key: &GarageKey, id: &str, directory: &Directory, now: Timestamp) -> bool {
    let (cluster, status) = (key.cluster(), key.status.as_ref());
    let previous = moved_from(status.and_then(|status| status.moved_from.as_ref()), now);
    let allows = |kind, to: &Name| {
        let namespaces = key.metadata.namespace.iter().chain(previous.iter().map(|name| &name.namespace));
        namespaces
            .filter_map(|namespace| directory.granted_to((FromKind::GarageKey, namespace), kind, to))
            .max()
    };
    if allows(ToKind::GarageCluster, &cluster) == Some(BucketScope::Cluster) {
        return true;
    }
    let may_name = |name: Name| allows(ToKind::GarageBucket, &name).is_some();
    if directory.last_owner::<GarageBucket>(&cluster, id).is_none() {
        // The object is missing, so the one that the key last saw decides.
        let seen = status
            .into_iter()
            .flat_map(|status| &status.resolutions)
            .filter(|seen| seen.id.as_deref() == Some(id));
        // After a restore, a GarageBucket that names the bucket has no status yet.
        let mut arriving = directory.linked::<GarageBucket>(&Link::Id(id.to_owned())).filter(|bucket| {
            bucket.id().is_none() && bucket.cluster() == cluster && directory.may_pin(bucket, id)
        });
        return seen.filter_map(|seen| seen.object.as_ref()).any(|object| may_name(object.resolve(key)))
            || arriving.any(|bucket| may_name(Name::of(bucket)));
    }
    holders(key, id, directory).any(|holder| {
        let moved = holder.status.as_ref().and_then(|status| status.moved_from.as_ref());
        may_name(Name::of(holder)) || moved_from(moved, now).is_some_and(may_name)
    })
}

/// What one object of a pair declares.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Declared {
    /// What it asks for.
    granted: Permissions,
    /// What is not revoked: that, and what an entry may refer to.
    kept: Permissions,
}

impl Declared {
    /// A spec that cannot be parsed may declare anything: nothing is revoked, and nothing is granted for it.
    const UNKNOWN: Self =
        Self { granted: Permissions { read: false, write: false, owner: false }, kept: Permissions::ALL };

    /// What the entries declare for the bucket or key with this ID.
    pub(super) fn by(entries: &[Entry], id: &str) -> Self {
        let sum = |counts: &dyn Fn(&&Entry) -> bool| {
            entries
                .iter()
                .filter(counts)
                .fold(Permissions::default(), |all, entry| all.union(entry.permissions))
        };
        Self { granted: sum(&|entry| entry.resolved() == Some(id)), kept: sum(&|entry| entry.refers_to(id)) }
    }

    /// What a key declares for a bucket.
    pub(super) fn by_key(
        key: &GarageKey,
        entries: &[Entry],
        id: &str,
        directory: &Directory,
        now: Timestamp,
    ) -> Self {
        if !may_keep(key, id, directory, now) {
            return Self::default();
        }
        let (named, everywhere) = (Self::by(entries, id), key.spec.all_buckets.unwrap_or_default());
        let is_reached = directory.reaches(key, None)
            || holders(key, id, directory).any(|holder| directory.reaches(key, Some(holder)));
        Self {
            granted: if is_reached { named.granted.union(everywhere) } else { named.granted },
            kept: named.kept.union(everywhere),
        }
    }

    /// The other object's permissions are granted only if its status records the pair, so that it will also revoke them.
    fn granting(self, is_recorded: bool) -> Self {
        if is_recorded { self } else { Self { granted: Permissions::default(), ..self } }
    }

    /// What the key with this ID declares, as its bucket sees it.
    pub(super) fn of_key(
        cluster: &Name,
        id: &str,
        info: &BucketInfo,
        directory: &Directory,
        now: Timestamp,
    ) -> Self {
        let Some(key) = directory.last_owner::<GarageKey>(cluster, id) else { return Self::default() };
        if !directory.is_readable(key) && may_keep(key, &info.id, directory, now) {
            return Self::UNKNOWN;
        }
        let listing = Listing::from([(info.id.clone(), info.global_aliases.clone())]);
        let entries = entries::of_key(key, &listing, &[], directory);
        let is_active = directory.owner::<GarageKey>(cluster, id).is_some()
            && key.id() == Some(id)
            && directory.scope(key).is_some();
        let is_recorded = key
            .status
            .as_ref()
            .is_some_and(|status| status.cluster_wide || status.managed_bucket_grants.contains(&info.id));
        Self::by_key(key, &entries, &info.id, directory, now).granting(is_active && is_recorded)
    }

    /// What the bucket with this ID and these aliases declares, as the key `key_id` of `key` sees it.
    pub(super) fn of_bucket(
        id: &str,
        aliases: &[String],
        key: &GarageKey,
        key_id: &str,
        directory: &Directory,
    ) -> Self {
        let (cluster, name) = (key.cluster(), Name::of(key));
        let declared = |bucket: &GarageBucket| {
            if !directory.is_readable(bucket) {
                return Self::UNKNOWN;
            }
            // The status of a new GarageKey has no ID yet.
            let entries = entries::of_bucket(bucket, directory);
            let named = entries.iter().filter(|entry| entry.names(&name));
            let named = named.fold(Permissions::default(), |all, entry| all.union(entry.permissions));
            Self { granted: named, kept: named.union(Self::by(&entries, key_id).kept) }
        };
        if let Some(owner) = directory.last_owner::<GarageBucket>(&cluster, id) {
            let is_recorded = directory.owner::<GarageBucket>(&cluster, id).is_some()
                && owner.status.iter().flat_map(|status| &status.managed_key_grants).any(|one| one == key_id);
            return if gives_access(owner, key, directory) {
                declared(owner).granting(is_recorded)
            } else {
                Self::default()
            };
        }
        // After a restore, the GarageBucket has no ID yet.
        let links = aliases.iter().cloned().map(Link::Alias).chain([Link::Id(id.to_owned())]);
        let asking = links.flat_map(|link| directory.linked::<GarageBucket>(&link));
        let asking = asking.filter(|bucket| {
            bucket.id().is_none() && bucket.cluster() == cluster && directory.may_pin(bucket, id)
        });
        Self {
            kept: asking.fold(Permissions::default(), |all, bucket| all.union(declared(bucket).kept)),
            ..Self::default()
        }
    }

    pub(super) const fn keeps_any(self) -> bool {
        self.kept.any()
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
    pub own: Declared,
    pub other: Declared,
}

impl Pair<'_> {
    pub(super) fn changes(&self) -> impl Iterator<Item = Change> + use<> {
        let (kept, granted) =
            (self.own.kept.union(self.other.kept), self.own.granted.union(self.other.granted));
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

/// Expiries and revocations go first, so that no other call can delay one.
pub(super) fn revoke_first(changes: &mut [Change]) {
    changes.sort_by_key(|change| match change.call {
        Call::UpdateKey { expires: Some(_), .. } => 0,
        Call::Deny { .. } => 1,
        _ => 2,
    });
}
