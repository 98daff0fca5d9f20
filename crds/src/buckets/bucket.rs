//! GarageBucket v1beta1.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ClusterReference, Move, Name, Permissions, Recovery, Reference, Resolution, set};
use crate::reports::status::Time;
use crate::resources::schema;
use crate::text::units::Quantity;

/// The desired state of a bucket.
#[derive(CustomResource, Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "garage.rajsingh.info", version = "v1beta1", kind = "GarageBucket", namespaced)]
#[kube(status = "GarageBucketStatus", shortname = "gb", derive = "PartialEq")]
#[serde(rename_all = "camelCase")]
pub struct GarageBucketSpec {
    /// The GarageCluster that stores the bucket. It cannot be changed.
    pub cluster_ref: ClusterReference,
    /// The bucket's name in S3. Defaults to the object's name.
    pub global_alias: Option<String>,
    /// Manages the existing bucket with this ID instead of creating one.
    pub bucket_id: Option<String>,
    /// What deleting the object does. `Delete` deletes the bucket when it is empty. `Retain` leaves it in Garage.
    #[serde(default)]
    pub deletion_policy: BucketDeletionPolicy,
    /// Limits of the bucket. If unset, the bucket has none.
    pub quotas: Option<Quotas>,
    /// Serves the bucket as a website. If unset, the website is off.
    pub website: Option<Website>,
    /// Permissions of keys on this bucket. They add to those in each GarageKey.
    #[serde(default)]
    pub key_permissions: Vec<KeyPermission>,
    /// Names of the bucket that only one key sees.
    #[serde(default)]
    pub local_aliases: Vec<LocalAlias>,
    /// Lifecycle rules. They require Garage 2.3.0 or newer.
    pub lifecycle: Option<Lifecycle>,
    /// Not supported, and ignored. Create an Ingress or HTTPRoute instead.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub website_exposure: Option<Value>,
}

impl GarageBucket {
    /// The GarageCluster.
    pub fn cluster(&self) -> Name {
        self.spec.cluster_ref.resolve(self)
    }

    /// The global alias that the spec asks for.
    pub fn alias(&self) -> &str {
        set(self.spec.global_alias.as_ref()).or(self.metadata.name.as_deref()).unwrap_or_default()
    }

    /// The ID of the bucket that this object manages.
    pub fn id(&self) -> Option<&str> {
        set(self.status.as_ref()?.bucket_id.as_ref())
    }

    /// The global alias that the managed bucket has, according to the status.
    pub fn current_alias(&self) -> Option<&str> {
        let status = self.status.as_ref().filter(|_| self.id().is_some())?;
        set(status.managed_global_alias.as_ref()).or(set(status.global_alias.as_ref()))
    }

    /// Whether this new object asks for the bucket that `owner` manages: by its alias, and by no other ID.
    pub fn asks_for(&self, owner: &Self) -> bool {
        self.id().is_none()
            && self.cluster() == owner.cluster()
            && owner.current_alias() == Some(self.alias())
            && self.pinned_id().is_none_or(|id| owner.id() == Some(id))
    }

    /// `spec.bucketId`.
    pub fn pinned_id(&self) -> Option<&str> {
        set(self.spec.bucket_id.as_ref())
    }
}

/// What deleting the object does in Garage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[allow(missing_docs)]
pub enum BucketDeletionPolicy {
    #[default]
    Delete,
    Retain,
}

/// Limits of a bucket.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Quotas {
    /// The largest total size of the objects.
    pub max_size: Option<Quantity>,
    /// The largest number of objects.
    pub max_objects: Option<i64>,
}

/// The website of a bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Website {
    /// Whether anonymous clients can read the bucket through Garage's web endpoint.
    pub enabled: Option<bool>,
    /// The object that is served for a directory.
    #[schemars(extend("default" = "index.html"))]
    pub index_document: Option<String>,
    /// The object that is served for an error.
    pub error_document: Option<String>,
}

/// Permissions of one key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyPermission {
    /// The GarageKey. Another namespace requires a GarageReferenceGrant there.
    pub key_ref: Reference,
    /// What the key may do.
    #[serde(flatten)]
    pub permissions: Permissions,
}

/// A name of the bucket that only one key sees.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalAlias {
    /// The name of a GarageKey in this namespace.
    pub key_ref: String,
    /// The name that this key uses for the bucket.
    pub alias: String,
}

/// The lifecycle configuration of a bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lifecycle {
    /// The rules. They replace all rules of the bucket.
    #[serde(default)]
    pub rules: Vec<LifecycleRule>,
}

/// One lifecycle rule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LifecycleRule {
    /// A unique name.
    pub id: String,
    /// Whether the rule applies.
    #[serde(default)]
    pub status: RuleStatus,
    /// Deletes objects this many days after they were written.
    pub expiration_days: Option<i32>,
    /// Deletes objects from this date on. The time must be 00:00:00Z.
    pub expiration_date: Option<Time>,
    /// Aborts multipart uploads this many days after they started.
    pub abort_incomplete_multipart_upload_days: Option<i32>,
    /// Limits the rule to some objects.
    pub filter: Option<LifecycleFilter>,
}

/// Whether a rule applies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[allow(missing_docs)]
pub enum RuleStatus {
    #[default]
    Enabled,
    Disabled,
}

/// The objects that a rule applies to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LifecycleFilter {
    /// The prefix of their keys.
    pub prefix: Option<String>,
    /// Only objects larger than this many bytes.
    pub object_size_greater_than: Option<i64>,
    /// Only objects smaller than this many bytes.
    pub object_size_less_than: Option<i64>,
}

/// The observed state of a bucket.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GarageBucketStatus {
    /// The bucket's ID in Garage.
    pub bucket_id: Option<String>,
    /// `Pending`, `Creating`, `Ready`, `Deleting` or `Failed`.
    pub phase: Option<String>,
    /// The bucket's name in S3.
    pub global_alias: Option<String>,
    /// When the bucket was created.
    pub created_at: Option<Time>,
    /// The total size of the objects, such as `1.5 GiB`.
    pub size: Option<String>,
    /// The number of unfinished multipart uploads.
    pub incomplete_uploads: Option<i64>,
    /// The number of their parts.
    pub incomplete_upload_parts: Option<i64>,
    /// Their size in bytes.
    pub incomplete_upload_bytes: Option<i64>,
    /// Usage and limits. A number that is 0 is left out.
    pub quota_usage: Option<QuotaUsage>,
    /// Whether the website is on.
    pub website_enabled: Option<bool>,
    /// The documents of the website.
    pub website_config: Option<WebsiteConfig>,
    /// The URL of the website.
    pub website_url: Option<String>,
    /// The keys that have permissions on the bucket, at most 200.
    pub keys: Vec<BucketKeyStatus>,
    /// Every local alias of the bucket.
    pub local_aliases: Vec<LocalAliasStatus>,
    /// The lifecycle rules that the operator applied.
    pub lifecycle_rules: Vec<LifecycleRuleStatus>,
    /// The global alias that the operator added. It removes no other.
    pub managed_global_alias: Option<String>,
    /// The global alias that the operator is adding.
    pub pending_global_alias: Option<String>,
    /// The access key IDs whose permissions the operator manages for `keyPermissions`.
    pub managed_key_grants: Vec<String>,
    /// The local aliases that the operator added. It removes no others.
    pub managed_local_aliases: Vec<LocalAliasStatus>,
    /// The key that each `keyRef` stands for. It keeps its access while the entry cannot be resolved.
    pub resolutions: Vec<Resolution>,
    /// The GarageBucket in another namespace that handed the bucket over.
    pub moved_from: Option<Move>,
    /// The data of the condition `Recoverable`.
    pub recovery: Option<Recovery>,
    /// The last generation that was applied completely.
    pub observed_generation: Option<i64>,
    /// The conditions.
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
}

/// Usage and limits of a bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct QuotaUsage {
    /// The total size of the objects in bytes.
    pub size_bytes: Option<i64>,
    /// The size quota in bytes.
    pub size_limit: Option<i64>,
    /// The used percentage of the size quota.
    pub size_percent: Option<i64>,
    /// The number of objects.
    pub object_count: Option<i64>,
    /// The object quota.
    pub object_limit: Option<i64>,
    /// The used percentage of the object quota.
    pub object_percent: Option<i64>,
}

/// The documents of a website.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WebsiteConfig {
    /// The object that is served for a directory.
    pub index_document: String,
    /// The object that is served for an error.
    pub error_document: Option<String>,
}

/// A key with permissions on the bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BucketKeyStatus {
    /// The access key ID.
    pub key_id: String,
    /// The key's name in Garage.
    pub name: String,
    /// Its permissions.
    pub permissions: Permissions,
}

/// A local alias in Garage.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LocalAliasStatus {
    /// The access key ID.
    pub key_id: String,
    /// The alias.
    pub alias: String,
    /// The key's name.
    pub key_name: Option<String>,
}

/// A lifecycle rule in Garage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct LifecycleRuleStatus {
    /// The rule's name.
    pub id: String,
    /// Whether it applies.
    pub status: RuleStatus,
}
