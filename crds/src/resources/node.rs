//! GarageNode v1beta1.
//!
//! Code that decides from a list of GarageNodes must treat the whole list as unreadable if one of them is.

use k8s_openapi::api::core::v1::{EnvFromSource, EnvVar};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ids::{MemberName, NodeId};
use crate::names::annotation;
use crate::operations::requests::RemovalRequestKind;
use crate::reports::snapshots::Snapshots;
use crate::reports::status::Time;
use crate::resources::schema;
use crate::resources::spec::{
    LocalSecretRef, LoggingSpec, MaintenanceSpec, PodFields, RefillSpeed, SecretKeyRef, ZoneFrom,
};
use crate::storage::claims::{BoundVolumes, Volumes};
use crate::text::units::Quantity;

/// The desired state of a GarageNode.
#[derive(CustomResource, Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "garage.rajsingh.info", version = "v1beta1", kind = "GarageNode", namespaced)]
#[kube(status = "GarageNodeStatus", shortname = "gn", derive = "PartialEq")]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "(has(self.gateway) && self.gateway) || has(self.external) || has(self.capacity)",
    "message": "a node that is neither a gateway nor external needs a capacity"
}, {
    "rule": "(has(self.gateway) && self.gateway) == (has(oldSelf.gateway) && oldSelf.gateway)",
    "message": "gateway cannot be changed, because storage nodes and gateways have different disks: create a GarageNode with another name"
}]))]
pub struct GarageNodeSpec {
    /// The GarageCluster that this node belongs to.
    pub cluster_ref: ClusterRef,
    /// The zone of the node's role.
    pub zone: String,
    /// Takes the zone from a label of the Kubernetes Node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone_from: Option<ZoneFrom>,
    /// The node's identity. Never set on a pool member.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "crate::text::lenient::empty_as_none"
    )]
    #[schemars(with = "Option<String>", regex(pattern = r"^[0-9a-fA-F]{64}$"))]
    pub node_id: Option<NodeId>,
    /// The capacity of the node's role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Quantity>,
    /// Whether the node is a gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<bool>,
    /// User-defined tags of the node's role.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// The workload that runs the node. Defaults to `StatefulSet`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backing: Option<Backing>,
    /// The Kubernetes Node of a pool member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes_node_name: Option<String>,
    /// The pool of a pool member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_local_pool_name: Option<String>,
    /// Set for a node that runs outside this Kubernetes cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external: Option<ExternalNode>,
    /// Volumes of a node that a StatefulSet runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "node_storage")]
    pub storage: Option<Value>,
    /// Overrides the cluster's image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Overrides the cluster's image repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_repository: Option<String>,
    /// Overrides the cluster's image pull policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_pull_policy: Option<String>,
    /// Overrides the cluster's image pull secrets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub image_pull_secrets: Vec<LocalSecretRef>,
    /// Overrides the cluster's ServiceAccount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    /// Overrides the cluster's Pod fields.
    #[serde(flatten)]
    pub pod: PodFields,
    /// Overrides the cluster's environment variables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<EnvVar>>")]
    pub env: Vec<EnvVar>,
    /// Overrides the cluster's sources of environment variables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<EnvFromSource>>")]
    pub env_from: Vec<EnvFromSource>,
    /// Network settings of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<NodeNetwork>,
    /// The endpoint at which other sites reach the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub public_endpoint: Option<Value>,
    /// Maintenance settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<MaintenanceSpec>,
    /// Logging settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logging: Option<LoggingSpec>,
}

/// `spec.clusterRef`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRef {
    /// The name of the GarageCluster.
    pub name: String,
    /// The namespace of the GarageCluster. Must be the GarageNode's own namespace.
    pub namespace: Option<String>,
    /// Not supported. Do not set it.
    pub kube_config_secret_ref: Option<SecretKeyRef>,
}

/// `spec.backing`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, Default)]
pub enum Backing {
    /// A StatefulSet.
    #[default]
    StatefulSet,
    /// A pool's DaemonSet.
    NodeLocalPool,
}

/// `spec.external`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExternalNode {
    /// The node's address.
    pub address: String,
    /// The node's RPC port.
    #[schemars(extend("default" = 3901))]
    pub port: Option<i32>,
    /// Not supported. Do not set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub remote_cluster_ref: Option<Value>,
}

/// `spec.network`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeNetwork {
    /// The address in the `rpc-address:` tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rpc_public_addr: Option<String>,
}

fn node_storage(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    let any = serde_json::json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    schemars::json_schema!({
        "type": "object",
        "properties": {
            "metadata": any,
            "data": any,
            "dataPaths": { "type": "array", "items": any },
            "metadataFsync": { "type": "boolean" },
            "dataFsync": { "type": "boolean" },
            "metadataSnapshotsDir": { "type": "string" },
            "metadataAutoSnapshotInterval": { "type": "string" },
        },
        "x-kubernetes-validations": [{
            "rule": "!(has(self.data) && has(self.dataPaths))",
            "message": "data and dataPaths are mutually exclusive",
        }],
    })
}

/// The observed state of a GarageNode.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GarageNodeStatus {
    /// The identity that the node's process reports.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "crate::text::lenient::empty_as_none"
    )]
    #[schemars(with = "Option<String>")]
    pub node_id: Option<NodeId>,
    /// The zone of the node's role.
    pub zone: Option<String>,
    /// The UID of the Pod that reported the identity.
    pub observed_pod_uid: Option<String>,
    /// The UID of the last Pod in which Garage was started.
    pub started_pod_uid: Option<String>,
    /// The UID of a Pod that had not started Garage when the previous process was known to have exited.
    pub idle_pod_uid: Option<String>,
    /// The node's RPC address.
    pub address: Option<String>,
    /// The Kubernetes Node on which a member on claims runs, or last ran.
    pub kubernetes_node: Option<String>,
    /// The Kubernetes Node on which the recorded identity last ran. It differs from `kubernetesNode` while the member runs on new disks
    /// elsewhere.
    pub identity_node: Option<String>,
    /// For a member on claims, the granted size of each volume whose claim has ever been bound. Those may hold data.
    #[serde(default, skip_serializing_if = "BoundVolumes::is_empty")]
    pub bound_volumes: BoundVolumes,
    /// Set for a member on claims whose Garage last started as the default user. It keeps that user on other claims.
    pub ran_as_default_user: Option<bool>,
    /// The node's host name.
    pub hostname: Option<String>,
    /// Garage's version.
    pub version: Option<String>,
    /// The newest Garage version that has run on the node's disks.
    pub newest_version: Option<String>,
    /// The tags of the node's role.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// The phase, such as `Pending`, `Ready`, `Failed` or `Deleting`.
    pub phase: Option<String>,
    /// Whether the node has a role. Always set.
    #[serde(default)]
    #[schemars(with = "Option<bool>")]
    pub in_layout: bool,
    /// Whether Garage reports the node as up. Always set.
    #[serde(default)]
    #[schemars(with = "Option<bool>")]
    pub connected: bool,
    /// The layout version in which the node was observed.
    pub layout_version: Option<i64>,
    /// The generation that this status describes.
    pub observed_generation: Option<i64>,
    /// Written only by another operator.
    pub parent_deletion_request_generation: Option<i64>,
    /// The name and UID of each claim, as garage-operator records them. It is not in the schema, which preserves unknown fields.
    #[serde(default, rename = "managedPVCs", skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub managed_pvcs: Option<Value>,
    /// The number of partitions that the node stores.
    pub partitions: Option<i64>,
    /// When Garage last saw the node.
    pub last_seen: Option<Time>,
    /// Usage of the data file system.
    pub data_partition: Option<PartitionStatus>,
    /// Usage of the metadata file system.
    pub metadata_partition: Option<PartitionStatus>,
    /// Set while the node lacks many blocks. Records the Garage settings that the operator changed for the refill.
    pub refill: Option<Refill>,
    /// The node's automatic metadata snapshots. Unset until Garage has reported them.
    pub snapshots: Option<Snapshots>,
    /// While the member gets a successor: `Provisioning`, `Syncing` or `Draining`.
    pub cycle_phase: Option<String>,
    /// The name of that successor.
    pub cycle_sibling_name: Option<String>,
    /// The identity of that successor.
    pub cycle_sibling_node_id: Option<String>,
    /// The current conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
}

/// `status.refill`. It is written before any setting is changed, and removed when all are restored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Refill {
    /// The identity that the settings belong to. Garage stores them on its disk.
    pub node_id: NodeId,
    /// When the refill started.
    pub since: Time,
    /// The current speed. It is lower than requested while clients are slowed down.
    pub speed: RefillSpeed,
    /// When the current speed was set.
    pub speed_since: Time,
    /// The average duration of a client request before the refill, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub request_millis: Option<i64>,
    /// The worker variables that the operator changed.
    #[serde(default)]
    #[schemars(length(max = 8))]
    pub worker_variables: Vec<ChangedVariable>,
}

/// A worker variable that the operator changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChangedVariable {
    /// The variable's name in Garage.
    pub name: String,
    /// The original value, which the operator restores.
    pub before: String,
    /// The values that the operator may have set. Any other value was set by another client and is kept.
    #[serde(default)]
    #[schemars(length(max = 8))]
    pub set: Vec<String>,
}

impl ChangedVariable {
    /// Whether a value is the one before or one that a refill set.
    pub fn is_ours(&self, value: &str) -> bool {
        self.before == value || self.set.iter().any(|set| set == value)
    }
}

/// Usage of a file system.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PartitionStatus {
    /// Free bytes.
    pub available: Option<Quantity>,
    /// Total bytes.
    pub total: Option<Quantity>,
    /// Percent used.
    pub used_percent: Option<i32>,
}

impl GarageNode {
    /// The name of a pool member; `None` for another kind of node or for invalid names.
    pub fn pool_member(&self) -> Option<MemberName> {
        if self.spec.backing != Some(Backing::NodeLocalPool) {
            return None;
        }
        MemberName::in_pool(
            self.spec.node_local_pool_name.as_ref()?,
            self.spec.kubernetes_node_name.as_ref()?,
        )
    }

    /// The name of the storage member that it describes, in a pool or on claims; `None` for a gateway or an external node.
    pub fn member(&self) -> Option<MemberName> {
        let spec = &self.spec;
        if spec.backing == Some(Backing::NodeLocalPool) {
            return self.pool_member();
        }
        let is_storage = spec.gateway != Some(true) && spec.external.is_none();
        MemberName::on_claims(self.metadata.name.as_deref().filter(|_| is_storage)?)
    }

    /// The Kubernetes Node on which its storage member runs or last ran.
    pub fn last_node(&self) -> Option<&str> {
        match self.member()?.fixed_node() {
            Some(_) => self.spec.kubernetes_node_name.as_deref(),
            None => self.status.as_ref()?.kubernetes_node.as_deref(),
        }
    }

    /// The identity in the annotation `moved-in`, and the UID of the metadata claim that has it.
    pub fn moved_in(&self) -> Option<(NodeId, &str)> {
        let (id, uid) = self.annotation(annotation::node::MOVED_IN)?.trim().split_once('/')?;
        Some((id.parse().ok()?, uid))
    }

    /// Whether its metadata and its data are two directories of one claim.
    pub fn has_one_claim(&self) -> bool {
        Volumes::of_node(self.spec.storage.as_ref()).is_ok_and(|it| it.has_one_claim())
    }

    /// The Node on which its recorded identity last ran.
    pub fn identity_node(&self) -> Option<&str> {
        self.status.as_ref().and_then(|status| status.identity_node.as_deref()).or_else(|| self.last_node())
    }

    /// Whether it belongs to the GarageCluster of this name in its own namespace.
    pub fn belongs_to(&self, cluster: &str) -> bool {
        self.spec.cluster_ref.name == cluster
            && self
                .spec
                .cluster_ref
                .namespace
                .as_ref()
                .is_none_or(|n| Some(n) == self.metadata.namespace.as_ref())
    }

    /// The value of an annotation.
    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.metadata.annotations.as_ref()?.get(key).map(String::as_str)
    }

    /// The recovery pin. Returns an error if the value is not a valid identity.
    pub fn recovery_pin(&self) -> Result<Option<NodeId>, crate::ids::InvalidId> {
        self.annotation(annotation::node::RECOVERY_PIN).filter(|v| !v.is_empty()).map(str::parse).transpose()
    }

    /// The identity that is known: `status.nodeId`, else `spec.nodeId`.
    pub fn node_id(&self) -> Option<NodeId> {
        self.status.as_ref().and_then(|s| s.node_id).or(self.spec.node_id)
    }

    /// The value of an annotation of a removal, if it counts as set.
    pub(crate) fn request(&self, kind: RemovalRequestKind) -> Option<&str> {
        self.annotation(kind.key()).filter(|value| RemovalRequestKind::is_set(value))
    }

    /// Names the first annotation of a removal that is set. Unless [`crate::operations::removal::is_ours`], it means that another operator
    /// is removing the member.
    pub fn removal_annotation(&self) -> Option<&'static str> {
        RemovalRequestKind::all()
            .find(|kind| self.request(*kind).is_some())
            .map(|kind| kind.spec().description)
    }

    /// Whether work on this member is suspended.
    pub fn is_suspended(&self) -> bool {
        let maintenance = self.spec.maintenance.as_ref().and_then(|m| m.suspended);
        is_suspended_by(maintenance, self.annotation(annotation::node::OPERATOR_SUSPENDED))
    }
}

/// Whether `spec.maintenance.suspended` or the annotation `operator-suspended` suspends a member. Code with an untyped
/// GarageNode uses it too. The annotation is another operator's, and its value may be the name of an operation, so every value
/// except `false` suspends.
pub fn is_suspended_by(maintenance: Option<bool>, annotation: Option<&str>) -> bool {
    maintenance.unwrap_or(false) || annotation.is_some_and(|value| value != "false")
}
