//! What the operator remembers of a GarageBucket or GarageKey, in a Secret beside its GarageCluster (B15).
//!
//! The namespace of the object cannot change a record, and the record outlives the object.

use holdfast_crds::buckets::names::{RECORD, RECORD_OF};
use holdfast_crds::buckets::{
    GarageBucket, GarageBucketSpec, GarageBucketStatus, GarageKey, GarageKeySpec, GarageKeyStatus, ImportKey,
    Name, SecretTemplate,
};
use holdfast_crds::names::{FIELD_MANAGER, h32, label};
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::status::Time;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition as Stored;
use kube::ResourceExt as _;
use kube::core::ObjectMeta;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::directory::{Directory, Indexed};
use super::tenancy::{Held, Tenancy};
use super::{condition, is_adopted};

const ENTRY: &str = "record.json";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[allow(clippy::struct_excessive_bools)] // They are stored, and earlier releases have written some of them.
pub(crate) struct Record<K> {
    /// The parts of the object that decide on access. They contain no credentials.
    pub object: K,
    /// The object has shown that the credentials are its own (B12).
    #[serde(default, rename = "verified")]
    pub is_verified: bool,
    /// The object was deleted with `deletionPolicy: Delete`. The key is retired unless another object takes over (B34).
    #[serde(default, rename = "deleted")]
    pub is_deleted: bool,
    /// When the deleted key stopped working.
    #[serde(default, rename = "stoppedAt", skip_serializing_if = "Option::is_none")]
    pub stopped_at: Option<Time>,
    /// The object was deleted while its GarageCluster was away.
    #[serde(default, rename = "missed", skip_serializing_if = "std::ops::Not::not")]
    pub is_missed: bool,
    /// The deleted object has asked that its key never comes back.
    #[serde(default, rename = "destroy", skip_serializing_if = "std::ops::Not::not")]
    pub is_condemned: bool,
    /// Unset in the namespace of the GarageCluster, and by earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenancy: Option<Tenancy>,
    /// A later namespace of its object's name was seen. The UIDs no longer show that once the GarageCluster is created again.
    #[serde(default, rename = "former", skip_serializing_if = "std::ops::Not::not")]
    pub is_superseded: bool,
}

impl<K: Indexed> Record<K> {
    /// Whether the namespace of its object was deleted while the GarageCluster stayed (B24).
    pub(crate) fn is_former(&self, directory: &Directory) -> bool {
        let adopted =
            condition(self.object.conditions(), ConditionType::Adopted).map(|it| it.last_transition_time.0);
        // A handover keeps the time of that condition.
        let since = adopted.max(self.object.moved_at()).map(Held::At);
        let (cluster, namespace) = (self.object.cluster_name(), Name::of(&self.object).namespace);
        let held = self.tenancy.as_ref().map(Held::By).or(since);
        // A key that was deleted beside its GarageCluster is not part of a later rebuild (B34).
        let is_left_behind = |then: &Tenancy| {
            self.is_deleted && !self.is_missed && !directory.identities.has_namespace(&namespace, then)
        };
        self.is_superseded
            || self.tenancy.as_ref().is_some_and(is_left_behind)
            || held.is_some_and(|held| directory.identities.is_former(&cluster, &namespace, held))
    }

    /// The record with that mark, if it is due. A namespace that is only missing may return together with its GarageCluster.
    pub(crate) fn superseded(&self, directory: &Directory) -> Option<Self> {
        let has_successor = directory.identities.namespaces.contains_key(&Name::of(&self.object).namespace);
        (has_successor && !self.is_superseded && self.is_former(directory))
            .then(|| Self { is_superseded: true, ..self.clone() })
    }
}

/// A kind that has records.
pub(crate) trait Recorded: Indexed + PartialEq + Serialize + DeserializeOwned {
    /// The parts that a record keeps.
    fn essentials(&self) -> Self;
}

fn identity(metadata: &ObjectMeta) -> ObjectMeta {
    let ObjectMeta { name, namespace, uid, .. } = metadata.clone();
    ObjectMeta { name, namespace, uid, ..ObjectMeta::default() }
}

fn adoption(conditions: &[Stored]) -> Vec<Stored> {
    let adopted = conditions
        .iter()
        .filter(|one| is_adopted(conditions) && one.type_ == ConditionType::Adopted.as_str());
    adopted.map(|one| Stored { observed_generation: None, ..one.clone() }).collect()
}

impl Recorded for GarageBucket {
    fn essentials(&self) -> Self {
        let (spec, status) = (self.spec.clone(), self.status.clone().unwrap_or_default());
        Self {
            metadata: identity(&self.metadata),
            spec: GarageBucketSpec {
                cluster_ref: spec.cluster_ref,
                bucket_id: spec.bucket_id,
                global_alias: spec.global_alias,
                key_permissions: spec.key_permissions,
                local_aliases: spec.local_aliases,
                ..GarageBucketSpec::default()
            },
            status: Some(GarageBucketStatus {
                conditions: adoption(&status.conditions),
                bucket_id: status.bucket_id,
                global_alias: status.global_alias,
                lifecycle_rules: status.lifecycle_rules,
                managed_global_alias: status.managed_global_alias,
                pending_global_alias: status.pending_global_alias,
                managed_key_grants: status.managed_key_grants,
                managed_local_aliases: status.managed_local_aliases,
                resolutions: status.resolutions,
                moved_from: status.moved_from,
                ..GarageBucketStatus::default()
            }),
        }
    }
}

impl Recorded for GarageKey {
    fn essentials(&self) -> Self {
        let (spec, status) = (self.spec.clone(), self.status.clone().unwrap_or_default());
        Self {
            metadata: identity(&self.metadata),
            spec: GarageKeySpec {
                cluster_ref: spec.cluster_ref,
                bucket_permissions: spec.bucket_permissions,
                all_buckets: spec.all_buckets,
                renamed_from: spec.renamed_from,
                import_key: spec.import_key.map(|import| ImportKey {
                    access_key_id: None,
                    secret_access_key: None,
                    ..import
                }),
                secret_template: spec
                    .secret_template
                    .map(|template| SecretTemplate { name: template.name, ..SecretTemplate::default() }),
                ..GarageKeySpec::default()
            },
            status: Some(GarageKeyStatus {
                conditions: adoption(&status.conditions),
                key_id: status.key_id,
                access_key_id: status.access_key_id,
                created_at: status.created_at,
                expires_at: status.expires_at,
                bucket_count: status.bucket_count,
                managed_bucket_grants: status.managed_bucket_grants,
                cluster_wide: status.cluster_wide,
                resolutions: status.resolutions,
                moved_from: status.moved_from,
                revision: status.revision,
                previous_keys: status.previous_keys,
                ..GarageKeyStatus::default()
            }),
        }
    }
}

/// The Secret with the record of a bucket or key.
pub(crate) fn name<K: Recorded>(cluster: &Name, id: &str) -> Name {
    let hash = h32(&format!("{}\0{id}", cluster.name));
    Name::new(&cluster.namespace, &format!("{}-record-{hash}", K::kind(&()).to_lowercase()))
}

impl<K: Recorded> Record<K> {
    /// The record of an object that manages its bucket or key.
    pub(crate) fn of(object: &K, directory: &Directory) -> Self {
        let known = object.garage_id().and_then(|id| directory.record::<K>(&object.cluster_name(), id));
        let is_verified = known.is_some_and(|known| {
            if known.object.uid() == object.uid() {
                known.is_verified && known.object.garage_id() == object.garage_id()
            } else {
                directory.may_take_over(object, &Name::of(&known.object))
            }
        });
        Self {
            object: object.essentials(),
            is_verified,
            is_deleted: false,
            stopped_at: None,
            is_missed: false,
            is_condemned: false,
            is_superseded: false,
            tenancy: directory.identities.tenancy(object),
        }
    }

    pub(crate) fn name(&self) -> Name {
        name::<K>(&self.object.cluster_name(), self.object.garage_id().unwrap_or_default())
    }

    pub(crate) fn render(&self) -> Result<Secret, serde_json::Error> {
        let Name { namespace, name } = self.name();
        let labels = [(RECORD, &*K::kind(&())), (label::APP_MANAGED_BY, FIELD_MANAGER)]
            .map(|(key, value)| (key.to_owned(), value.to_owned()));
        Ok(Secret {
            metadata: ObjectMeta {
                name: Some(name),
                namespace: Some(namespace),
                labels: Some(labels.into()),
                annotations: Some([(RECORD_OF.to_owned(), Name::of(&self.object).to_string())].into()),
                ..ObjectMeta::default()
            },
            data: Some([(ENTRY.to_owned(), ByteString(serde_json::to_vec(self)?))].into()),
            ..Secret::default()
        })
    }

    /// Reads a record. It counts only in the namespace of its cluster, so that no other namespace can write one.
    pub(crate) fn parse(secret: &Secret) -> Option<Self> {
        let record: Self = serde_json::from_slice(&secret.data.as_ref()?.get(ENTRY)?.0).ok()?;
        (record.object.garage_id().is_some() && record.name() == Name::of(secret)).then_some(record)
    }
}

/// Whether a key needs a record while its object exists: a grant can be withdrawn only from another namespace.
pub(crate) fn is_needed(key: &GarageKey) -> bool {
    key.cluster().namespace != Name::of(key).namespace
}
