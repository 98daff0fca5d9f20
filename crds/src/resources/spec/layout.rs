//! The spec fields for layout management, federation and updates.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::SecretKeyRef;
use crate::resources::schema;
use crate::text::units::Quantity;

/// `spec.layoutManagement`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LayoutManagement {
    /// Whether layout changes are applied automatically.
    pub auto_apply: Option<bool>,
    /// The minimum number of healthy nodes for a layout change.
    pub min_nodes_healthy: Option<i64>,
    /// How nodes are drained.
    pub drain: Option<DrainSpec>,
    /// In a federation, whether this site manages the layout. Exactly one site must be the Writer.
    pub site_role: Option<SiteRole>,
    /// Settings for starting a proof automatically.
    pub redundancy_verification: Option<RedundancyVerification>,
}

/// `layoutManagement.siteRole`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum SiteRole {
    /// The site manages the layout.
    Writer,
    /// The site never changes the layout.
    Follower,
}

/// `layoutManagement.redundancyVerification`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RedundancyVerification {
    /// Whether a change to the storage nodes, their zones or their capacities starts a proof. Defaults to false.
    pub on_topology_change: Option<bool>,
    /// Starts a proof this long after the last one completed, such as `168h`. At least `1h`. Cannot be combined with `schedule`.
    pub interval: Option<String>,
    /// Starts proofs on a cron schedule in the format of a CronJob, such as `0 3 * * 0`. At most once an hour.
    pub schedule: Option<String>,
    /// The time zone of `schedule`, such as `Europe/Paris`. Defaults to UTC.
    pub time_zone: Option<String>,
    /// Whether a proof starts after an outage or a restart has invalidated the last one. Defaults to false.
    pub after_outage: Option<bool>,
}

/// `layoutManagement.drain`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrainSpec {
    /// Whether a drain waits for peers that cannot be verified (`Block`) or continues (`AssumeConsistent`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = "Block"))]
    pub unverified_peers_policy: Option<UnverifiedPeersPolicy>,
}

/// `drain.unverifiedPeersPolicy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum UnverifiedPeersPolicy {
    /// Wait.
    Block,
    /// Go on.
    AssumeConsistent,
}

/// `layoutPolicy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum LayoutPolicy {
    /// Roles follow the spec.
    Auto,
    /// An administrator assigns the roles.
    Manual,
}

/// `spec.deletionPolicy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum DeletionPolicy {
    /// The roles stay.
    Destroy,
    /// Nodes are drained first.
    Drain,
}

/// `spec.zoneFrom`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ZoneFrom {
    /// Label of the Kubernetes Node that holds the zone.
    #[schemars(length(min = 1, max = 316))]
    pub node_label: String,
}

/// Another site of the same Garage cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RemoteCluster {
    /// The name of the site.
    pub name: String,
    /// The zone of the site.
    pub zone: String,
    /// How to connect to the site.
    pub connection: RemoteConnection,
    /// Not supported. Do not set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_capacity: Option<Quantity>,
}

/// `remoteClusters[].connection`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RemoteConnection {
    /// The URL of the site's Admin API.
    pub admin_api_endpoint: String,
    /// The Secret with the site's admin token.
    pub admin_token_secret_ref: Option<SecretKeyRef>,
    /// The template for the RPC address of a gateway.
    pub gateway_rpc_endpoint_template: Option<String>,
    /// The template for the RPC address of a storage node (v1beta2 only).
    pub storage_rpc_endpoint_template: Option<String>,
}

/// `spec.connectTo`: this object is a handle on, or a gateway of, another cluster.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectTo {
    /// The GarageCluster to connect to.
    pub cluster_ref: Option<ConnectToClusterRef>,
    /// The Secret with the RPC secret.
    pub rpc_secret_ref: Option<SecretKeyRef>,
    /// The peers to connect to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bootstrap_peers: Vec<String>,
    /// URL of the Admin API.
    pub admin_api_endpoint: Option<String>,
    /// The Secret with the admin token.
    pub admin_token_secret_ref: Option<SecretKeyRef>,
}

/// `connectTo.clusterRef`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectToClusterRef {
    /// The name of the GarageCluster.
    pub name: String,
    /// The namespace of the GarageCluster.
    pub namespace: Option<String>,
    /// Not supported. Do not set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub kube_config_secret_ref: Option<SecretKeyRef>,
}

/// `updateStrategy`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdateStrategy {
    /// `RollingUpdate` restarts the members one at a time. With `OnDelete`, you delete their Pods. Defaults to `RollingUpdate`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<UpdateStrategyType>,
}

/// `updateStrategy.type`, in the words of Kubernetes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UpdateStrategyType {
    /// The operator restarts one member at a time, when the site can tolerate it.
    #[default]
    RollingUpdate,
    /// An administrator deletes the Pods.
    OnDelete,
}

/// `maintenance`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MaintenanceSpec {
    /// If true, the operator makes no changes and starts no repairs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspended: Option<bool>,
}
