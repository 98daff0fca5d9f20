//! `spec.offSiteCopy`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{EnvVar, PodSecurityContext, ResourceRequirements, Toleration};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resources::schema;

/// A scheduled copy of every bucket to a destination of rclone, and a monthly rehearsal of its restore.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OffSiteCopySpec {
    /// The Secret whose entry `rclone.conf` has the remote `copy`. Its other entries are files in `/secrets`. The operator does not read it.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
    /// A cron schedule. Defaults to `0 3 * * *`.
    pub schedule: Option<String>,
    /// The time zone of the schedule. Defaults to UTC.
    pub time_zone: Option<String>,
    /// Start no copy and no rehearsal. Restores still work.
    pub suspend: Option<bool>,
    /// Copy although the operator cannot tell whether metadata is lost. A GarageCluster with `connectTo` needs that.
    pub unverified: Option<bool>,
    /// The share of a bucket's copy that one run may delete or overwrite. Defaults to 20.
    #[schemars(range(min = 0, max = 100))]
    pub max_change_percent: Option<i32>,
    /// For how many days deleted and overwritten objects are kept. Defaults to 30.
    #[schemars(range(min = 1, max = 9999))]
    pub keep_days: Option<i32>,
    /// How many objects of each bucket a run downloads from both sides and compares. Defaults to 10.
    #[schemars(range(min = 1))]
    pub sample_size: Option<i32>,
    /// How many keys that rclone cannot copy a bucket may have. Defaults to 0.
    #[schemars(range(min = 0))]
    pub max_skipped_keys: Option<i32>,
    /// Other settings for some buckets, by global alias.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub buckets: BTreeMap<String, BucketCopySpec>,
    /// A PersistentVolumeClaim that is mounted at `/destination`, for a copy on a file system.
    pub claim_name: Option<String>,
    /// An image with rclone 1.73 or newer, and a shell. Defaults to `rclone/rclone:1.73.3`.
    pub image: Option<String>,
    /// Variables for rclone, such as `RCLONE_BWLIMIT`. A run refuses filters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::objects")]
    pub env: Vec<EnvVar>,
    /// The resources of its Pods. By default, they request 100m and 256Mi, and are limited to 1Gi.
    #[serde(default)]
    #[schemars(schema_with = "schema::core::<ResourceRequirements>")]
    pub resources: Option<ResourceRequirements>,
    /// The security context of its Pods. By default, they run as user 65532.
    #[serde(default)]
    #[schemars(schema_with = "schema::object")]
    pub security_context: Option<PodSecurityContext>,
    /// The ServiceAccount of its Pods. They need no permission in Kubernetes.
    pub service_account_name: Option<String>,
    /// The Nodes on which its Pods may run.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,
    /// The tolerations of its Pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::objects")]
    pub tolerations: Vec<Toleration>,
    /// Further labels of its Pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_labels: BTreeMap<String, String>,
    /// Further annotations of its Pods.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_annotations: BTreeMap<String, String>,
}

/// How one bucket is copied.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BucketCopySpec {
    /// Its own limit, for a small or busy bucket.
    #[schemars(range(min = 0, max = 100))]
    pub max_change_percent: Option<i32>,
    /// Do not copy it. What the copy has of it stays.
    pub skip: Option<bool>,
}
