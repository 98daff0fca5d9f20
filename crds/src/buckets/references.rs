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
    /// All GarageKeys.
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
                let import = inline_id(key).map(|id| catalog.check_key_owner(key, id));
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
    Problem::new(Rule::B4, field, &message)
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
            "names {kind:?} {to}, but no GarageReferenceGrant allows that; first create one in namespace {} with from: \
             [{{kind: {:?}, namespace: {}}}] and to: [{{kind: {kind:?}, name: {}}}]",
            to.namespace,
            R::KIND,
            namespace_of(from),
            to.name
        );
        Err(Problem::new(Rule::B3, field, &message))
    }

    /// Whether a GarageBucket may use its cluster and manage the bucket that it names.
    pub fn check_bucket_access(&self, bucket: &GarageBucket) -> Result<(), Problem> {
        self.check_grant(bucket, ToKind::GarageCluster, &bucket.cluster())?;
        self.check_pinned_id(bucket)?;
        bucket.pinned_id().or(bucket.id()).map_or(Ok(()), |id| self.check_bucket_owner(bucket, id))
    }

    /// B4 for `spec.bucketId`.
    pub fn check_pinned_id(&self, bucket: &GarageBucket) -> Result<(), Problem> {
        if bucket.pinned_id().is_some() && self.scope(bucket) != Some(BucketScope::Cluster) {
            return Err(needs_cluster_scope(bucket, "bucketId", "could name a bucket of another namespace"));
        }
        Ok(())
    }

    /// B5 for a bucket.
    pub fn check_bucket_owner(&self, bucket: &GarageBucket, id: &str) -> Result<(), Problem> {
        match self.bucket_with_id(&bucket.cluster(), id).map(Name::of) {
            Some(owner) if owner != Name::of(bucket) => {
                let message = format!(
                    "names a bucket that GarageBucket {owner} manages; delete that object with deletionPolicy: Retain first"
                );
                Err(Problem::new(Rule::B5, "bucketId", &message))
            }
            _ => Ok(()),
        }
    }

    /// B5 for a key.
    pub fn check_key_owner(&self, key: &GarageKey, id: &str) -> Result<(), Problem> {
        match self.key_with_id(&key.cluster(), id).map(Name::of) {
            Some(owner) if owner != Name::of(key) => {
                let message = format!("names the key that GarageKey {owner} manages; use other credentials");
                Err(Problem::new(Rule::B5, "importKey", &message))
            }
            _ => Ok(()),
        }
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
                Err(needs_cluster_scope(key, "bucketPermissions", &what))
            }
        }
    }
}
