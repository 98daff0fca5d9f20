//! GarageKey v1beta1.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    BucketDeletionPolicy, ClusterReference, Move, Name, Permissions, Recovery, Reference, Resolution, set,
};
use crate::reports::status::Time;
use crate::resources::schema;
use crate::text::units::{DurationText, InvalidUnit};

/// The desired state of an access key.
#[derive(CustomResource, Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "garage.rajsingh.info", version = "v1beta1", kind = "GarageKey", namespaced)]
#[kube(status = "GarageKeyStatus", shortname = "gk", derive = "PartialEq")]
#[serde(rename_all = "camelCase")]
pub struct GarageKeySpec {
    /// The GarageCluster that the key belongs to. It cannot be changed.
    pub cluster_ref: ClusterReference,
    /// The key's display name in Garage. Defaults to the object's name.
    pub name: Option<String>,
    /// Permissions on single buckets.
    #[serde(default)]
    #[schemars(length(max = 100))]
    pub bucket_permissions: Vec<BucketPermission>,
    /// Permissions on every bucket of the cluster, including those without a GarageBucket.
    pub all_buckets: Option<Permissions>,
    /// Permissions that belong to no bucket. If unset, they are left as they are.
    pub permissions: Option<KeyPermissions>,
    /// When Garage stops accepting the key. Nothing is rotated or deleted then. If unset, the key keeps the expiry that it has.
    pub expires_at: Option<Time>,
    /// Removes the key's expiry.
    #[serde(default)]
    pub never_expires: bool,
    /// Uses existing credentials instead of deriving them. It cannot be changed.
    pub import_key: Option<ImportKey>,
    /// The name and the contents of the generated Secret.
    pub secret_template: Option<SecretTemplate>,
    /// What deleting the object does. `Delete` stops the key, and destroys it unless the object is applied again within seven days. `Retain` leaves the key in Garage, and its Secret.
    #[serde(default)]
    pub deletion_policy: BucketDeletionPolicy,
    /// The GarageKey whose credentials this one takes over when that one is deleted. Another namespace must consent with `handOver` in a GarageReferenceGrant.
    pub renamed_from: Option<Reference>,
    /// Replaces the credentials, with an overlap during which both work.
    pub rotation: Option<Rotation>,
}

/// The rotation of a key's credentials.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Rotation {
    /// Raise this number to get new credentials. An imported key reads its source again.
    #[schemars(range(min = 1))]
    pub revision: i64,
    /// How long the previous credentials keep working after the Secret has changed. Defaults to `24h`.
    #[schemars(with = "Option<String>")]
    pub overlap: Option<DurationText>,
}

impl Rotation {
    /// The length of the overlap.
    pub fn overlap(&self) -> Result<Duration, InvalidUnit> {
        self.overlap.as_ref().map_or(Ok(Self::OVERLAP), DurationText::duration)
    }

    /// The default of `overlap`.
    pub const OVERLAP: Duration = Duration::from_hours(24);
}

impl GarageKey {
    /// The bucket that the entries of its Secret describe: the only one that the spec names.
    pub fn only_bucket(&self) -> Option<BucketTarget<'_>> {
        match &self.spec.bucket_permissions[..] {
            [only] if self.spec.all_buckets.is_none() => only.target(self),
            _ => None,
        }
    }

    /// The GarageCluster.
    pub fn cluster(&self) -> Name {
        self.spec.cluster_ref.resolve(self)
    }

    /// The display name that the spec asks for.
    pub fn display_name(&self) -> &str {
        set(self.spec.name.as_ref()).or(self.metadata.name.as_deref()).unwrap_or_default()
    }

    /// The access key ID of the key that this object manages.
    pub fn id(&self) -> Option<&str> {
        set(self.status.as_ref()?.access_key_id.as_ref())
    }

    /// That ID, and those of the previous keys that still work.
    pub fn ids(&self) -> impl Iterator<Item = &str> {
        let previous = self.status.iter().flat_map(|status| &status.previous_keys);
        self.id().into_iter().chain(previous.map(|key| key.access_key_id.as_str()))
    }

    /// The name of the generated Secret.
    pub fn secret_name(&self) -> &str {
        let named = self.spec.secret_template.as_ref().and_then(|template| set(template.name.as_ref()));
        named.or(self.metadata.name.as_deref()).unwrap_or_default()
    }
}

/// Permissions on one bucket. Set exactly one of `bucketRef`, `bucketId` and `globalAlias`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BucketPermission {
    /// A GarageBucket. Another namespace requires a GarageReferenceGrant there.
    pub bucket_ref: Option<Reference>,
    /// The ID of a bucket.
    pub bucket_id: Option<String>,
    /// The global alias of a bucket.
    pub global_alias: Option<String>,
    /// What the key may do.
    #[serde(flatten)]
    pub permissions: Permissions,
}

/// How a permission names its bucket.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum BucketTarget<'a> {
    /// By its GarageBucket.
    Object(Name),
    /// By its ID.
    Id(&'a str),
    /// By a global alias.
    Alias(&'a str),
}

impl BucketPermission {
    /// The bucket that this entry of `key` names; `None` unless exactly one way is used.
    pub fn target(&self, key: &GarageKey) -> Option<BucketTarget<'_>> {
        match (&self.bucket_ref, set(self.bucket_id.as_ref()), set(self.global_alias.as_ref())) {
            (Some(reference), None, None) => Some(BucketTarget::Object(reference.resolve(key))),
            (None, Some(id), None) => Some(BucketTarget::Id(id)),
            (None, None, Some(alias)) => Some(BucketTarget::Alias(alias)),
            _ => None,
        }
    }
}

/// Permissions that belong to no bucket.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeyPermissions {
    /// Allows creating buckets through S3.
    #[serde(default)]
    pub create_bucket: bool,
}

/// Existing credentials, from a Secret or inline.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImportKey {
    /// A Secret in this namespace. A change takes effect only with `rotation`.
    pub secret_ref: Option<Reference>,
    /// The Secret's entry with the access key ID. Defaults to `access-key-id`.
    pub access_key_id_key: Option<String>,
    /// The Secret's entry with the secret key. Defaults to `secret-access-key`.
    pub secret_access_key_key: Option<String>,
    /// The access key ID, if `secretRef` is unset.
    pub access_key_id: Option<String>,
    /// The secret key, if `secretRef` is unset. Everyone who can read the GarageKey can read it.
    #[schemars(with = "Option<String>")]
    pub secret_access_key: Option<SecretKey>,
}

impl ImportKey {
    /// The entries of the Secret with the access key ID and with the secret key.
    pub fn entries(&self) -> [&str; 2] {
        [
            set(self.access_key_id_key.as_ref()).unwrap_or("access-key-id"),
            set(self.secret_access_key_key.as_ref()).unwrap_or("secret-access-key"),
        ]
    }
}

/// A secret access key. It has no `Display`, and `Debug` hides it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SecretKey(pub String);

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKey(…)")
    }
}

/// The generated Secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecretTemplate {
    /// The Secret's name. Defaults to the GarageKey's name.
    pub name: Option<String>,
    /// The Secret's type.
    #[serde(rename = "type")]
    #[schemars(extend("default" = "Opaque"))]
    pub kind: Option<String>,
    /// Additional labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Additional annotations.
    #[serde(default)]
    pub annotations: BTreeMap<String, String>,
    /// The entry for the access key ID.
    #[schemars(extend("default" = "access-key-id"))]
    pub access_key_id_key: Option<String>,
    /// The entry for the secret key.
    #[schemars(extend("default" = "secret-access-key"))]
    pub secret_access_key_key: Option<String>,
    /// The entry for the URL of the S3 API.
    #[schemars(extend("default" = "endpoint"))]
    pub endpoint_key: Option<String>,
    /// The entry for that URL without its scheme.
    #[schemars(extend("default" = "host"))]
    pub host_key: Option<String>,
    /// The entry for that URL's scheme.
    #[schemars(extend("default" = "scheme"))]
    pub scheme_key: Option<String>,
    /// The entry for the region.
    #[schemars(extend("default" = "region"))]
    pub region_key: Option<String>,
    /// The entry for the bucket's name.
    #[schemars(extend("default" = "bucket"))]
    pub bucket_name_key: Option<String>,
    /// The entry for the AWS credentials file.
    #[schemars(extend("default" = "credentials"))]
    pub credentials_file_key: Option<String>,
    /// The profile in the AWS credentials file.
    #[schemars(extend("default" = "default"))]
    pub credentials_file_profile: Option<String>,
    /// The entry for the website's URL. Defaults to `website-url`.
    pub website_url_key: Option<String>,
    /// Includes the endpoint, the host and the scheme. Defaults to true.
    pub include_endpoint: Option<bool>,
    /// Includes the region. Defaults to true.
    pub include_region: Option<bool>,
    /// Includes the bucket's name, if the key names exactly one bucket by `bucketRef` or `globalAlias`.
    pub include_bucket_name: Option<bool>,
    /// Includes an AWS credentials file.
    pub include_credentials_file: Option<bool>,
    /// Includes the website's URL, if the key names exactly one bucket by `bucketRef`.
    pub include_website_url: Option<bool>,
    /// Additional entries with fixed values.
    #[serde(default)]
    pub additional_data: BTreeMap<String, String>,
}

/// What an entry of the generated Secret contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum SecretEntry<'a> {
    AccessKeyId,
    SecretAccessKey,
    Endpoint,
    Host,
    Scheme,
    Region,
    Bucket,
    CredentialsFile,
    WebsiteUrl,
    Fixed(&'a str),
}

impl SecretTemplate {
    /// The Secret's type.
    pub fn secret_type(&self) -> &str {
        set(self.kind.as_ref()).unwrap_or("Opaque")
    }

    /// The profile in the credentials file.
    pub fn profile(&self) -> &str {
        set(self.credentials_file_profile.as_ref()).unwrap_or("default")
    }

    /// The entries that are switched on, by name.
    pub fn entries(&self) -> Vec<(&str, SecretEntry<'_>)> {
        let endpoint = self.include_endpoint != Some(false);
        let on = |switch: Option<bool>| switch == Some(true);
        let all = [
            (true, &self.access_key_id_key, "access-key-id", SecretEntry::AccessKeyId),
            (true, &self.secret_access_key_key, "secret-access-key", SecretEntry::SecretAccessKey),
            (endpoint, &self.endpoint_key, "endpoint", SecretEntry::Endpoint),
            (endpoint, &self.host_key, "host", SecretEntry::Host),
            (endpoint, &self.scheme_key, "scheme", SecretEntry::Scheme),
            (self.include_region != Some(false), &self.region_key, "region", SecretEntry::Region),
            (on(self.include_bucket_name), &self.bucket_name_key, "bucket", SecretEntry::Bucket),
            (
                on(self.include_credentials_file),
                &self.credentials_file_key,
                "credentials",
                SecretEntry::CredentialsFile,
            ),
            (on(self.include_website_url), &self.website_url_key, "website-url", SecretEntry::WebsiteUrl),
        ];
        let included = all.into_iter().filter(|(is_included, ..)| *is_included);
        let generated =
            included.map(|(_, name, default, entry)| (set(name.as_ref()).unwrap_or(default), entry));
        let fixed =
            self.additional_data.iter().map(|(name, value)| (name.as_str(), SecretEntry::Fixed(value)));
        generated.chain(fixed).collect()
    }
}

/// The observed state of an access key.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GarageKeyStatus {
    /// The same as `accessKeyId`.
    pub key_id: Option<String>,
    /// The access key ID.
    pub access_key_id: Option<String>,
    /// `Pending`, `Creating`, `Ready`, `Expired`, `Deleting` or `Failed`.
    pub phase: Option<String>,
    /// When the key was created.
    pub created_at: Option<Time>,
    /// When the key expires.
    pub expires_at: Option<Time>,
    /// Permissions that belong to no bucket.
    pub permissions: Option<KeyPermissions>,
    /// The generated Secret.
    pub secret_ref: Option<Reference>,
    /// The buckets that the key has permissions on, at most 200.
    pub buckets: Vec<KeyBucketStatus>,
    /// The number of those buckets, if the list is incomplete.
    pub bucket_count: Option<i64>,
    /// The IDs of those that have no global alias, at most 1,001. S3 does not list them, so an off-site copy needs these.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unnamed_bucket_ids: Vec<String>,
    /// The IDs of the buckets on which the operator manages this key's permissions.
    pub managed_bucket_grants: Vec<String>,
    /// Whether the operator manages this key's permissions on all buckets, because of `allBuckets`.
    pub cluster_wide: bool,
    /// The bucket that each entry of `bucketPermissions` stands for. The key keeps its access while the entry cannot be resolved.
    pub resolutions: Vec<Resolution>,
    /// The GarageKey in another namespace that handed the key over.
    pub moved_from: Option<Move>,
    /// Whether the operator has checked that the access key ID discloses no confidential entry of a Secret.
    pub import_checked: Option<bool>,
    /// The `rotation.revision` of the current key.
    pub revision: Option<i64>,
    /// The keys that a rotation has replaced and that still work.
    pub previous_keys: Vec<PreviousKey>,
    /// The IDs of the last 200 buckets on which the key has lost its permissions. The operator reports it if they return undeclared.
    pub revoked_buckets: Vec<String>,
    /// The data of the condition `Recoverable`.
    pub recovery: Option<Recovery>,
    /// The last generation that was applied completely.
    pub observed_generation: Option<i64>,
    /// The conditions.
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
}

/// A key that a rotation has replaced.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PreviousKey {
    /// Its access key ID.
    pub access_key_id: String,
    /// When the Secret got the next credentials. Unset while it still has these.
    pub replaced_at: Option<Time>,
}

/// A bucket that the key has permissions on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KeyBucketStatus {
    /// The bucket's ID.
    pub bucket_id: String,
    /// Its global alias.
    pub global_alias: Option<String>,
    /// Its local alias for this key.
    pub local_alias: Option<String>,
    /// The key's permissions.
    #[serde(flatten)]
    pub permissions: Permissions,
}
