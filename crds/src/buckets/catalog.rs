//! The known buckets, keys and grants, and what each object may reach (B3, B4, B5).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kube::Resource;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    BucketScope, BucketTarget, FromKind, GarageBucket, GarageKey, GarageReferenceGrant, GrantUser, Name,
    ToKind, namespace_of,
};

/// The objects that access decisions read.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    /// GarageBuckets.
    pub buckets: BTreeMap<Name, Arc<GarageBucket>>,
    /// GarageKeys.
    pub keys: BTreeMap<Name, Arc<GarageKey>>,
    /// GarageReferenceGrants.
    pub grants: BTreeMap<Name, Arc<GarageReferenceGrant>>,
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

    fn references(&self) -> Vec<(ToKind, Name)> {
        let buckets = self.spec.bucket_permissions.iter().filter_map(|entry| entry.bucket_ref.as_ref());
        let buckets = buckets.map(|bucket| (ToKind::GarageBucket, bucket.resolve(self)));
        std::iter::once((ToKind::GarageCluster, self.cluster())).chain(buckets).collect()
    }
}

/// Parses a stored object. If its spec is malformed, the result keeps only `spec.clusterRef` and is marked `false`, so
/// that the object still owns what its status records.
pub fn parse_stored<K: DeserializeOwned>(stored: &Value) -> Option<(K, bool)> {
    if let Ok(object) = K::deserialize(stored) {
        return Some((object, true));
    }
    let text = |field: &str| stored["spec"]["clusterRef"][field].as_str().unwrap_or_default();
    let spec = json!({"clusterRef": {"name": text("name"), "namespace": text("namespace")}, "from": []});
    let ids = json!({"bucketId": stored["status"]["bucketId"].as_str(), "accessKeyId": stored["status"]["accessKeyId"].as_str()});
    [&stored["status"], &ids].into_iter().find_map(|status| {
        let reduced = json!({"metadata": stored["metadata"], "spec": spec, "status": status});
        Some((K::deserialize(&reduced).ok()?, false))
    })
}

impl Catalog {
    fn granted<R: Referrer>(&self, from: &R, kind: ToKind, to: &Name) -> Option<BucketScope> {
        let namespace = namespace_of(from);
        if namespace == to.namespace {
            return Some(BucketScope::Cluster);
        }
        let from = (R::KIND, namespace, self.namespaces.get(namespace));
        let grants = self.grants.iter().filter(|(name, _)| name.namespace == to.namespace);
        grants.filter_map(|(_, grant)| grant.spec.allows(from, (kind, &to.name))).max()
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
    pub fn bucket_with_id(&self, cluster: &Name, id: &str) -> Option<&GarageBucket> {
        owner(&self.buckets, cluster, id)
    }

    /// The GarageKey that manages a key.
    pub fn key_with_id(&self, cluster: &Name, id: &str) -> Option<&GarageKey> {
        owner(&self.keys, cluster, id)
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
    pub fn bucket_for(&self, cluster: &Name, target: &BucketTarget<'_>) -> Option<&GarageBucket> {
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

    /// The objects with a reference that a grant allows.
    pub fn users(&self, grant: &GarageReferenceGrant) -> Vec<GrantUser> {
        let buckets = self.buckets.values().filter_map(|bucket| self.user(grant, &**bucket));
        buckets.chain(self.keys.values().filter_map(|key| self.user(grant, &**key))).collect()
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

/// If several objects record the same ID, the oldest owns it.
fn owner<'a, R: Referrer>(all: &'a BTreeMap<Name, Arc<R>>, cluster: &Name, id: &str) -> Option<&'a R> {
    let claims =
        all.values().filter(|object| object.garage_id() == Some(id) && object.cluster_name() == *cluster);
    claims.min_by_key(|object| object.meta().creation_timestamp.clone()).map(|object| &**object)
}
