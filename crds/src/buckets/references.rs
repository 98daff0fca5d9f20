//! Validates what a bucket or key refers to (B3, B4, B5). The reconciler reports the same problems.

use std::collections::BTreeSet;

use super::validate::{Object, Problem, Rule};
use super::{
    BucketScope, BucketTarget, Catalog, GarageBucket, GarageKey, Name, Referrer, ToKind, namespace_of, set,
};
use crate::ids::Quoted;

/// What a [`Catalog`] must contain to validate an object's references.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Needs {
    /// The object's namespace, whose labels a grant may select.
    pub namespace: String,
    /// The namespaces whose grants count.
    pub grants: BTreeSet<String>,
    /// All GarageBuckets, and all grants.
    pub buckets: bool,
    /// All GarageKeys, and all grants.
    pub keys: bool,
}

impl Object {
    /// What validating the references needs; `None` if nothing, as for most objects.
    pub fn needs(&self) -> Option<Needs> {
        let (namespace, references, buckets, keys) = match self {
            Self::Bucket(bucket) => {
                (namespace_of(&**bucket), bucket.references(), bucket.pinned_id().is_some(), false)
            }
            Self::Key(key) => {
                let is_foreign = key.cluster().namespace != namespace_of(&**key);
                let by_name = key.spec.bucket_permissions.iter().any(|entry| entry.bucket_ref.is_none());
                (namespace_of(&**key), key.references(), is_foreign && by_name, inline_id(key).is_some())
            }
            Self::Grant(_) => return None,
        };
        let grants: BTreeSet<String> =
            references.into_iter().map(|(_, to)| to.namespace).filter(|other| other != namespace).collect();
        (buckets || keys || !grants.is_empty()).then(|| Needs {
            namespace: namespace.to_owned(),
            grants,
            buckets,
            keys,
        })
    }

    /// The references that are not allowed.
    pub fn forbidden(&self, catalog: &Catalog) -> Vec<Problem> {
        match self {
            Self::Bucket(bucket) => {
                let keys = bucket.spec.key_permissions.iter();
                let keys = keys.filter_map(|entry| {
                    catalog.check_grant(&**bucket, ToKind::GarageKey, &entry.key_ref.resolve(&**bucket)).err()
                });
                catalog.check_bucket_access(bucket).err().into_iter().chain(keys).collect()
            }
            Self::Key(key) => {
                if let Err(problem) = catalog.check_grant(&**key, ToKind::GarageCluster, &key.cluster()) {
                    return vec![problem];
                }
                let targets = key.spec.bucket_permissions.iter().filter_map(|entry| entry.target(key));
                let targets = targets.map(|target| {
                    catalog.check_target(key, &target, catalog.bucket_for(&key.cluster(), &target))
                });
                let import = inline_id(key).map(|id| match catalog.key_with_id(&key.cluster(), id) {
                    Some(owner) if key.id().is_none() && catalog.may_take_over(&**key, &Name::of(owner)) => {
                        Ok(())
                    }
                    _ => catalog.check_key_owner(key, id),
                });
                targets
                    .chain([catalog.check_all_buckets(key)])
                    .chain(import)
                    .filter_map(Result::err)
                    .collect()
            }
            Self::Grant(_) => Vec::new(),
        }
    }
}

fn inline_id(key: &GarageKey) -> Option<&str> {
    set(key.spec.import_key.as_ref()?.access_key_id.as_ref())
}

fn needs_cluster_scope(from: &impl Referrer, field: &'static str, what: &str) -> Problem {
    let cluster = from.cluster_name();
    let message = format!(
        "{what}; to allow every bucket of GarageCluster {cluster}, set bucketScope: Cluster on the GarageCluster entry of \
         the GarageReferenceGrant in namespace {}",
        cluster.namespace
    );
    Problem::new(Rule::B4, field, &message).about(cluster)
}

/// The step by which the namespace of `owner` consents to a handover.
pub fn consent_step<R: Referrer>(successor: &R, owner: &Name) -> String {
    format!(
        "create a GarageReferenceGrant in namespace {} with from: [{{kind: {kind:?}, namespace: {}}}] and to: [{{kind: {kind:?}, \
         name: {}, handOver: true}}]",
        owner.namespace,
        namespace_of(successor),
        owner.name,
        kind = R::KIND,
    )
}

impl GarageBucket {
    /// B5, given the object that manages the bucket which this one names.
    pub fn check_owner(&self, owner: Option<&Self>) -> Result<(), Problem> {
        let Some(owner) = owner.filter(|owner| Name::of(*owner) != Name::of(self)) else { return Ok(()) };
        let name = Name::of(owner);
        let step = match owner.current_alias() {
            _ if self.asks_for(owner) => format!("to move it here, first {}", consent_step(self, &name)),
            Some(alias) if self.id().is_none() => {
                format!("to rename that object, set spec.globalAlias to {alias}")
            }
            _ => "delete that object with deletionPolicy: Retain first".to_owned(),
        };
        Err(Problem::new(
            Rule::B5,
            "bucketId",
            &format!("names a bucket that GarageBucket {name} manages; {step}"),
        ))
    }
}

impl GarageKey {
    /// B5, given the object that manages the key which this one names.
    pub fn check_owner(&self, owner: Option<&Self>) -> Result<(), Problem> {
        let Some(name) = owner.map(Name::of).filter(|name| *name != Name::of(self)) else { return Ok(()) };
        let step = if self.id().is_none() && name.namespace != namespace_of(self) {
            format!(", or, to move the key here, first {}", consent_step(self, &name))
        } else {
            String::new()
        };
        let message = format!("names the key that GarageKey {name} manages; use other credentials{step}");
        Err(Problem::new(Rule::B5, "importKey", &message))
    }
}

impl Catalog {
    /// B3 for one reference.
    pub fn check_grant<R: Referrer>(&self, from: &R, kind: ToKind, to: &Name) -> Result<(), Problem> {
        if self.allows(from, kind, to) {
            return Ok(());
        }
        let field = match kind {
            ToKind::GarageCluster => "clusterRef",
            ToKind::GarageBucket => "bucketPermissions",
            ToKind::GarageKey => "keyPermissions",
        };
        let message = format!(
            "names {kind:?} {to}, but no GarageReferenceGrant allows that; create one in namespace {} with from: \
             [{{kind: {:?}, namespace: {}}}] and to: [{{kind: {kind:?}, name: {}}}]",
            to.namespace,
            R::KIND,
            namespace_of(from),
            to.name
        );
        Err(Problem::new(Rule::B3, field, &message).about(to).about(namespace_of(from)))
    }

    /// Whether a GarageBucket may use its cluster and manage the bucket that it names.
    pub(crate) fn check_bucket_access(&self, bucket: &GarageBucket) -> Result<(), Problem> {
        self.check_grant(bucket, ToKind::GarageCluster, &bucket.cluster())?;
        self.check_pinned_id(bucket)?;
        let Some(id) = bucket.pinned_id().or(bucket.id()) else { return Ok(()) };
        match self.bucket_with_id(&bucket.cluster(), id) {
            Some(owner) if bucket.asks_for(owner) && self.may_take_over(bucket, &Name::of(owner)) => Ok(()),
            owner => bucket.check_owner(owner),
        }
    }

    /// B4 for `spec.bucketId`.
    pub fn check_pinned_id(&self, bucket: &GarageBucket) -> Result<(), Problem> {
        if bucket.pinned_id().is_none_or(|id| self.may_pin(bucket, id)) {
            return Ok(());
        }
        let cluster = bucket.cluster();
        let message = format!(
            "could name a bucket of another namespace; to allow this one bucket, add its ID to bucketIds on the GarageCluster \
             entry of the GarageReferenceGrant in namespace {}, or set bucketScope: Cluster there to allow every bucket of \
             GarageCluster {cluster}",
            cluster.namespace
        );
        Err(Problem::new(Rule::B4, "bucketId", &message).about(cluster))
    }

    /// B5 for a key.
    pub(crate) fn check_key_owner(&self, key: &GarageKey, id: &str) -> Result<(), Problem> {
        key.check_owner(self.key_with_id(&key.cluster(), id))
    }

    /// B4 for `allBuckets`.
    pub fn check_all_buckets(&self, key: &GarageKey) -> Result<(), Problem> {
        if key.spec.all_buckets.is_some() && self.scope(key) != Some(BucketScope::Cluster) {
            return Err(needs_cluster_scope(key, "allBuckets", "includes buckets of other namespaces"));
        }
        Ok(())
    }

    /// B3 and B4 for an entry of `bucketPermissions`. `owner` is the GarageBucket of the bucket that it names.
    pub fn check_target(
        &self,
        key: &GarageKey,
        target: &BucketTarget<'_>,
        owner: Option<&GarageBucket>,
    ) -> Result<(), Problem> {
        match target {
            BucketTarget::Object(name) => self.check_grant(key, ToKind::GarageBucket, name),
            _ if self.reaches(key, owner) => Ok(()),
            BucketTarget::Id(bucket) | BucketTarget::Alias(bucket) => {
                let what = format!(
                    "names bucket {}, which has no GarageBucket that this key may refer to",
                    Quoted(bucket)
                );
                Err(needs_cluster_scope(key, "bucketPermissions", &what).about(bucket))
            }
        }
    }
}
