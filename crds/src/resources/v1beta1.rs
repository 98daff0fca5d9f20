//! GarageCluster v1beta1: served, deprecated, converted. Its status is that of v1beta2.

use k8s_openapi::api::core::v1::{EnvFromSource, EnvVar};
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use crate::reports::status::GarageClusterStatus;
use crate::resources::schema;
pub(crate) use crate::resources::spec::*;
use crate::text::lenient;

/// The desired state of a GarageCluster with a single tier.
#[derive(CustomResource, Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "garage.rajsingh.info", version = "v1beta1", kind = "GarageCluster", namespaced)]
#[kube(status = "GarageClusterStatus", shortname = "gc", derive = "PartialEq")]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "(has(self.gateway) && self.gateway) == has(self.connectTo)",
    "message": "gateway: true and connectTo must be set together"
}]))]
pub(crate) struct GarageClusterSpec {
    /// The Garage container image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The image repository, used with the default tag when `image` is not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_repository: Option<String>,
    /// The image pull policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = "IfNotPresent"))]
    pub image_pull_policy: Option<String>,
    /// Secrets for pulling the image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub image_pull_secrets: Vec<LocalSecretRef>,
    /// The ServiceAccount of the Pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    /// The zone of the layout roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Takes the zone from a label of the Kubernetes Node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone_from: Option<ZoneFrom>,
    /// The number of nodes in the tier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = 3))]
    #[schemars(range(min = 0))]
    pub replicas: Option<i32>,
    /// Whether the tier is a gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<bool>,
    /// Volumes of the tier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<StorageSpec>,
    /// Pod fields of the tier.
    #[serde(flatten)]
    pub pod: PodFields,
    /// The PodDisruptionBudget of the tier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_disruption_budget: Option<PodDisruptionBudgetSpec>,
    /// The percentage of each disk that is excluded from the role's capacity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 50))]
    pub capacity_reserve_percent: Option<i32>,
    /// Replication settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication: Option<ReplicationSpec>,
    /// RPC and Service settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<NetworkSpec>,
    /// S3 API settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub s3_api: Option<S3ApiSpec>,
    /// K2V API settings. The API is served only if this is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub k2v_api: Option<K2vApiSpec>,
    /// Settings for bucket websites.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub web_api: Option<WebApiSpec>,
    /// Admin API settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admin: Option<AdminSpec>,
    /// Metadata database settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<DatabaseSpec>,
    /// Block storage settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocks: Option<BlocksSpec>,
    /// Peer discovery settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discovery: Option<DiscoverySpec>,
    /// Security settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub security: Option<SecuritySpec>,
    /// Logging settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logging: Option<LoggingSpec>,
    /// The endpoint at which other sites reach the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub public_endpoint: Option<Value>,
    /// The other sites of a federation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remote_clusters: Vec<RemoteCluster>,
    /// Layout management settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub layout_management: Option<LayoutManagement>,
    /// Whether layout roles follow the spec (`Auto`) or are assigned manually (`Manual`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = "Auto"))]
    pub layout_policy: Option<LayoutPolicy>,
    /// What happens to the layout roles when the cluster is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<DeletionPolicy>,
    /// Tags added to every layout role.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub default_node_tags: Vec<String>,
    /// Makes this object a handle for, or a gateway of, another cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connect_to: Option<ConnectTo>,
    /// Monitoring settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub monitoring: Option<Value>,
    /// Maintenance settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<MaintenanceSpec>,
    /// How spec changes are rolled out to pool members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub update_strategy: Option<UpdateStrategy>,
    /// Garage's worker variables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers: Option<WorkersSpec>,
    /// What ends the waits after an outage and in a proof. A value that this release does not know shortens no wait.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "lenient::unknown_as_none")]
    pub catch_up: Option<CatchUp>,
    /// The container that tests the volumes of each storage member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_watch: Option<super::spec::DiskWatch>,
    /// A scheduled copy of every bucket to another place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub off_site_copy: Option<Box<super::spec::OffSiteCopySpec>>,
}

/// `spec.storage`: volumes of the flat tier.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct StorageSpec {
    /// Metadata volume.
    pub metadata: Option<VolumeSpec>,
    /// Data volume.
    pub data: Option<VolumeSpec>,
    /// The RPC address that a node advertises to its peers.
    pub rpc_public_addr: Option<String>,
    /// Whether layout roles follow the spec. Accepts any value.
    pub layout_policy: Option<String>,
    /// The directory for metadata snapshots.
    pub metadata_snapshots_dir: Option<String>,
    /// The interval between metadata snapshots: `6h` on a new site, none if empty.
    pub metadata_auto_snapshot_interval: Option<String>,
    /// Whether Garage calls fsync after metadata writes. Defaults to true.
    pub metadata_fsync: Option<bool>,
    /// Whether Garage calls fsync after data writes. Defaults to true.
    pub data_fsync: Option<bool>,
    /// The retention policy for PersistentVolumeClaims.
    pub pvc_retention_policy: Option<PvcRetentionPolicy>,
    /// Environment variables for the garage container.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<EnvVar>>")]
    pub env: Vec<EnvVar>,
    /// ConfigMaps and Secrets that provide environment variables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<EnvFromSource>>")]
    pub env_from: Vec<EnvFromSource>,
}
