//! The known buckets, keys and grants, and what each object may reach (B3, B4, B5).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kube::Resource;
use kube::core::SelectorExt as _;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::names::{BUCKET_FINALIZER, KEY_FINALIZER};
use super::{
    BucketScope, BucketTarget, FromKind, GarageBucket, GarageKey, GarageReferenceGrant, GrantUser, Grants,
    Name, ToKind, namespace_of, set,
};

/// The objects that access decisions read.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    /// GarageBuckets.
    pub buckets: BTreeMap<Name, Arc<GarageBucket>>,
    /// GarageKeys.
    pub keys: BTreeMap<Name, Arc<GarageKey>>,
    /// GarageReferenceGrants.
    pub grants: Grants,
    /// The labels of each namespace.
    pub namespaces: BTreeMap<String, BTreeMap<String, String>>,
    /// The UIDs of objects whose spec cannot be parsed. Their entries keep only metadata, `clusterRef` and status.
    pub unreadable: BTreeSet<String>,
}

/// A bucket or a key, as the source of references.
pub trait Referrer: Resource + Sized {
    /// Its kind.
    const KIND: FromKind;
    /// Its GarageCluster.
    fn cluster_name(&self) -> Name;
    /// The ID in Garage that its status records.
    fn garage_id(&self) -> Option<&str>;
    /// Every object that its spec names.
    fn references(&self) -> Vec<(ToKind, Name)>;
    /// That ID, and any other that it manages.
    fn garage_ids(&self) -> Vec<&str> {
        self.garage_id().into_iter().collect()
    }
}

impl Referrer for GarageBucket {
    const KIND: FromKind = FromKind::GarageBucket;

    fn cluster_name(&self) -> Name {
        self.cluster()
    }

    fn garage_id(&self) -> Option<&str> {
        self.id()
    }

    fn references(&self) -> Vec<(ToKind, Name)> {
        let keys = self.spec.key_permissions.iter().map(|entry| entry.key_ref.resolve(self));
        let local = self.spec.local_aliases.iter().map(|entry| Name::new(namespace_of(self), &entry.key_ref));
        let keys = keys.chain(local).map(|key| (ToKind::GarageKey, key));
        std::iter::once((ToKind::GarageCluster, self.cluster())).chain(keys).collect()
    }
}

impl Referrer for GarageKey {
    const KIND: FromKind = FromKind::GarageKey;

    fn cluster_name(&self) -> Name {
        self.cluster()
    }

    fn garage_id(&self) -> Option<&str> {
        self.id()
    }

    fn garage_ids(&self) -> Vec<&str> {
        self.ids().collect()
    }

    fn references(&self) -> Vec<(ToKind, Name)> {
        let buckets = self.spec.bucket_permissions.iter().filter_map(|entry| entry.bucket_ref.as_ref());
        let buckets = buckets.map(|bucket| (ToKind::GarageBucket, bucket.resolve(self)));
        std::iter::once((ToKind::GarageCluster, self.cluster())).chain(buckets).collect()
    }
}

/// Parses a stored object. If its spec is malformed, the result keeps only `clusterRef` and `deletionPolicy` and is marked
/// `false`, so that the object still owns what its status records.
pub fn parse_stored<K: DeserializeOwned>(stored: &Value) -> Option<(K, bool)> {
    if let Ok(object) = K::deserialize(stored) {
        return Some((object, true));
    }
    let text = |field: &str| stored["spec"]["clusterRef"][field].as_str().unwrap_or_default();
    let policy = &stored["spec"]["deletionPolicy"];
    let spec = json!({
        "clusterRef": {"name": text("name"), "namespace": text("namespace")},
        "deletionPolicy": if policy.is_null() || policy == "Delete" { "Delete" } else { "Retain" },
        "from": [],
    });
    let ids = json!({"bucketId": stored["status"]["bucketId"].as_str(), "accessKeyId": stored["status"]["accessKeyId"].as_str()});
    [&stored["status"], &ids].into_iter().find_map(|status| {
        let reduced = json!({"metadata": stored["metadata"], "spec": spec, "status": status});
        Some((K::deserialize(&reduced).ok()?, false))
    })
}

impl Catalog {
    /// The grants in the namespace `within` that may include the namespace `from`.
    fn grants_to(&self, from: &str, within: &str) -> impl Iterator<Item = &GarageReferenceGrant> {
        self.grants.open_to(from, self.namespaces.get(from), Some(within)).map(|(_, grant)| grant)
    }

    /// The scope with which objects of a kind and a namespace may name an object, if they may.
    pub fn granted_to(
        &self,
        (from, namespace): (FromKind, &str),
        kind: ToKind,
        to: &Name,
    ) -> Option<BucketScope> {
        if namespace == to.namespace {
            return Some(BucketScope::Cluster);
        }
        let from = (from, namespace, self.namespaces.get(namespace));
        self.grants_to(namespace, &to.namespace)
            .filter_map(|grant| grant.spec.allows(from, (kind, &to.name)))
            .max()
    }

    fn granted<R: Referrer>(&self, from: &R, kind: ToKind, to: &Name) -> Option<BucketScope> {
        self.granted_to((R::KIND, namespace_of(from)), kind, to)
    }

    /// Whether `successor` may take over the bucket or key of the object `owner`, which has the same kind (B14).
    pub fn may_take_over<R: Referrer>(&self, successor: &R, owner: &Name) -> bool {
        let kind = if R::KIND == FromKind::GarageKey { ToKind::GarageKey } else { ToKind::GarageBucket };
        // Without labels, so that the consent names one namespace.
        let from = (R::KIND, namespace_of(successor), None);
        namespace_of(successor) == owner.namespace
            || self.grants_to(from.1, &owner.namespace).any(|grant| {
                let mut entries = grant.spec.entries(from, (kind, &owner.name));
                entries.any(|entry| entry.hand_over == Some(true) && set(entry.name.as_ref()).is_some())
            })
    }

    /// Whether a GarageBucket may manage the existing bucket with this ID.
    pub fn may_pin(&self, bucket: &GarageBucket, id: &str) -> bool {
        let (cluster, namespace) = (bucket.cluster(), namespace_of(bucket));
        let from = (FromKind::GarageBucket, namespace, self.namespaces.get(namespace));
        self.scope(bucket) == Some(BucketScope::Cluster)
            || self.grants_to(namespace, &cluster.namespace).any(|grant| {
                let mut entries = grant.spec.entries(from, (ToKind::GarageCluster, &cluster.name));
                entries.any(|entry| entry.bucket_ids.iter().any(|one| one == id))
            })
    }

    /// Whether `from` may name an object.
    pub fn allows(&self, from: &impl Referrer, kind: ToKind, to: &Name) -> bool {
        self.granted(from, kind, to).is_some()
    }

    /// Which buckets of its cluster an object may reach; `None` if it may not use the cluster at all.
    pub fn scope(&self, from: &impl Referrer) -> Option<BucketScope> {
        self.granted(from, ToKind::GarageCluster, &from.cluster_name())
    }

    /// The GarageBucket that manages a bucket.
    pub(crate) fn bucket_with_id(&self, cluster: &Name, id: &str) -> Option<&GarageBucket> {
        oldest_owner(self.buckets.values().map(|one| &**one), cluster, id)
    }

    /// The GarageKey that manages a key.
    pub(crate) fn key_with_id(&self, cluster: &Name, id: &str) -> Option<&GarageKey> {
        oldest_owner(self.keys.values().map(|one| &**one), cluster, id)
    }

    /// Whether a key may have permissions on the bucket that `owner` manages, or on an unmanaged one.
    pub fn reaches(&self, key: &GarageKey, owner: Option<&GarageBucket>) -> bool {
        match self.scope(key) {
            Some(BucketScope::Cluster) => true,
            Some(BucketScope::Referenced) => {
                owner.is_some_and(|owner| self.allows(key, ToKind::GarageBucket, &Name::of(owner)))
            }
            None => false,
        }
    }

    /// The GarageBucket that an entry means, as far as Kubernetes shows it. Garage has the last word on an alias.
    pub(crate) fn bucket_for(&self, cluster: &Name, target: &BucketTarget<'_>) -> Option<&GarageBucket> {
        let find = |matches: &dyn Fn(&GarageBucket) -> bool| {
            let found =
                self.buckets.values().filter(|bucket| matches(bucket) && bucket.cluster() == *cluster);
            found.min_by_key(|bucket| bucket.id().is_none()).map(|bucket| &**bucket)
        };
        match target {
            BucketTarget::Object(name) => self.buckets.get(name).map(|bucket| &**bucket),
            BucketTarget::Id(id) => find(&|bucket| bucket.id().or(bucket.pinned_id()) == Some(id)),
            BucketTarget::Alias(alias) => find(&|bucket| bucket.alias() == *alias),
        }
    }

    /// Whether an object's spec could be parsed.
    pub fn is_readable(&self, object: &impl Resource) -> bool {
        object.meta().uid.as_ref().is_none_or(|uid| !self.unreadable.contains(uid))
    }

    /// The namespaces that a grant includes, for any kind.
    pub fn audience(&self, grant: &GarageReferenceGrant) -> BTreeSet<String> {
        let mut all = BTreeSet::new();
        for entry in &grant.spec.from {
            all.extend(set(entry.namespace.as_ref()).map(str::to_owned));
            if let Some(selector) = entry.selector() {
                let selected = self.namespaces.iter().filter(|(_, labels)| selector.matches(labels));
                all.extend(selected.map(|(name, _)| name.clone()));
            }
        }
        all
    }

    /// The objects with a reference that a grant allows.
    pub fn users(&self, grant: &GarageReferenceGrant) -> Vec<GrantUser> {
        let audience = self.audience(grant);
        let buckets = within(&self.buckets, &audience).filter_map(|bucket| self.user(grant, bucket));
        buckets.chain(within(&self.keys, &audience).filter_map(|key| self.user(grant, key))).collect()
    }

    /// The grants that have this object among their [users](Self::users).
    pub fn grants_used_by(&self, object: &impl Referrer) -> BTreeSet<&Name> {
        let from = namespace_of(object);
        let open = self.grants.open_to(from, self.namespaces.get(from), None);
        open.filter(|(_, grant)| self.user(grant, object).is_some()).map(|(name, _)| name).collect()
    }

    fn user<R: Referrer>(&self, grant: &GarageReferenceGrant, object: &R) -> Option<GrantUser> {
        let (here, there) = (namespace_of(grant), namespace_of(object));
        let from = (R::KIND, there, self.namespaces.get(there));
        let is_allowed = |(kind, to): &(ToKind, Name)| {
            to.namespace == here && grant.spec.allows(from, (*kind, &to.name)).is_some()
        };
        (here != there && object.references().iter().any(is_allowed)).then(|| {
            let Name { namespace, name } = Name::of(object);
            GrantUser { kind: R::KIND, namespace, name }
        })
    }
}

/// The objects of some namespaces.
fn within<'a, K>(
    objects: &'a BTreeMap<Name, Arc<K>>,
    namespaces: &'a BTreeSet<String>,
) -> impl Iterator<Item = &'a K> {
    namespaces.iter().flat_map(|namespace| {
        let rest = objects.range(Name::new(namespace, "")..);
        rest.take_while(move |(name, _)| name.namespace == *namespace).map(|(_, object)| &**object)
    })
}

/// Whether a deleted object only waits for the finalizers of others. It no longer manages anything.
pub fn is_released(object: &impl Resource) -> bool {
    let mut finalizers = object.meta().finalizers.iter().flatten();
    object.meta().deletion_timestamp.is_some()
        && !finalizers.any(|one| one == BUCKET_FINALIZER || one == KEY_FINALIZER)
}

/// The one among `objects` that manages an ID. If several record it, the oldest does (B5).
pub fn oldest_owner<'a, R: Referrer>(
    objects: impl Iterator<Item = &'a R>,
    cluster: &Name,
    id: &str,
) -> Option<&'a R> {
    let claims = objects.filter(|object| {
        object.garage_ids().contains(&id) && object.cluster_name() == *cluster && !is_released(*object)
    });
    claims.min_by_key(|object| object.meta().creation_timestamp.clone())
}
