//! GarageCluster v1beta2: the hub and stored version.
//!
//! One unreadable object must not hide the others in a list or watch. So list and watch `DeserializeGuard<GarageCluster>`
//! (kube's error boundary), report the unreadable object by name, and do not act on it. The types are lenient where the
//! schema cannot validate: quantities and durations are parsed when they are used, unknown evidence becomes a marker
//! ([`Evidence::unrecognized`](crate::reports::status::Evidence)), and another operator's `storageDrain`, `storageRollout` and
//! `factorMigration` accept any JSON.

use std::time::Duration;

use k8s_openapi::api::core::v1::{EnvFromSource, EnvVar};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ids::{NodeId, PoolName};
use crate::names::{ClusterId, annotation};
use crate::operations::rollout::RenewedMember;
pub use crate::reports::status::GarageClusterStatus;
use crate::reports::status::{NodeLocalService, ServicePhase};
use crate::resources::schema;
pub use crate::resources::spec::*;
use crate::text::lenient;
use crate::text::units::{InvalidUnit, Quantity};

/// The desired state of a GarageCluster.
#[serde_with::skip_serializing_none]
#[derive(CustomResource, Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "garage.rajsingh.info", version = "v1beta2", kind = "GarageCluster", namespaced)]
#[kube(status = "GarageClusterStatus", shortname = "gc", derive = "PartialEq")]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [
    {
        "rule": "has(self.storage) || has(self.gateway) || has(self.connectTo)",
        "message": "one of storage, gateway and connectTo is required"
    },
    {
        "rule": "!has(self.gateway) || has(self.storage) || has(self.connectTo)",
        "message": "a gateway tier requires storage or connectTo"
    }
]))]
pub struct GarageClusterSpec {
    /// The Garage container image.
    pub image: Option<String>,
    /// The image repository, used with the default tag when `image` is not set.
    pub image_repository: Option<String>,
    /// The image pull policy.
    #[schemars(extend("default" = "IfNotPresent"))]
    pub image_pull_policy: Option<String>,
    /// Secrets for pulling the image.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub image_pull_secrets: Vec<LocalSecretRef>,
    /// The ServiceAccount of the Pods.
    pub service_account_name: Option<String>,
    /// The zone of the layout roles. Defaults to `default`.
    pub zone: Option<String>,
    /// Takes the zone from a label of the Kubernetes Node.
    pub zone_from: Option<ZoneFrom>,
    /// The storage tier.
    pub storage: Option<StorageTier>,
    /// The gateways: nodes that serve clients and store no objects.
    pub gateway: Option<GatewayTier>,
    /// Replication settings.
    pub replication: Option<ReplicationSpec>,
    /// RPC and Service settings.
    pub network: Option<NetworkSpec>,
    /// S3 API settings.
    pub s3_api: Option<S3ApiSpec>,
    /// K2V API settings. The API is served only if this is set.
    pub k2v_api: Option<K2vApiSpec>,
    /// Settings for bucket websites.
    pub web_api: Option<WebApiSpec>,
    /// Admin API settings.
    pub admin: Option<AdminSpec>,
    /// Metadata database settings.
    pub database: Option<DatabaseSpec>,
    /// Block storage settings.
    pub blocks: Option<BlocksSpec>,
    /// Peer discovery settings.
    pub discovery: Option<DiscoverySpec>,
    /// Security settings.
    pub security: Option<SecuritySpec>,
    /// Logging settings.
    pub logging: Option<LoggingSpec>,
    /// The endpoint at which other sites reach the nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub public_endpoint: Option<Value>,
    /// The other sites of a federation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remote_clusters: Vec<RemoteCluster>,
    /// Layout management settings.
    pub layout_management: Option<LayoutManagement>,
    /// Whether layout roles follow the spec (`Auto`) or are assigned manually (`Manual`).
    #[schemars(extend("default" = "Auto"))]
    pub layout_policy: Option<LayoutPolicy>,
    /// What happens to the layout roles when the cluster is deleted.
    pub deletion_policy: Option<DeletionPolicy>,
    /// Tags added to every layout role, after the computed tags.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub default_node_tags: Vec<String>,
    /// Makes this object a handle for, or a gateway of, another cluster.
    pub connect_to: Option<ConnectTo>,
    /// Monitoring settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub monitoring: Option<Value>,
    /// Maintenance settings.
    pub maintenance: Option<MaintenanceSpec>,
    /// How spec changes are rolled out to pool members.
    pub update_strategy: Option<UpdateStrategy>,
    /// Garage's worker variables.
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

/// `spec.storage`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StorageTier {
    /// The number of nodes in the default storage group. Defaults to 3. Set it to 0 if the site has only pools.
    #[schemars(extend("default" = 3))]
    #[schemars(range(min = 0))]
    pub replicas: Option<i32>,
    /// Metadata volume of the default group.
    pub metadata: Option<VolumeSpec>,
    /// Data volume of the default group.
    pub data: Option<VolumeSpec>,
    /// The RPC address that a node of the default group advertises to its peers.
    pub rpc_public_addr: Option<String>,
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
    /// The percentage of each disk that is excluded from the role's capacity.
    #[schemars(range(min = 0, max = 50))]
    pub capacity_reserve_percent: Option<i32>,
    /// Makes drains wait for the site. Without this field they do, unless the site needs every member.
    pub pod_disruption_budget: Option<PodDisruptionBudgetSpec>,
    /// Whether layout roles follow the spec. Conversion keeps any value that was set through v1beta1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<LayoutPolicy>")]
    pub layout_policy: Option<String>,
    /// Pools of members, each bound to one Kubernetes Node and its disks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub node_local_pools: Vec<NodeLocalPool>,
    /// Pod fields of the default group.
    #[serde(flatten)]
    pub pod: PodFields,
    /// Environment variables for the default group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<EnvVar>>")]
    pub env: Vec<EnvVar>,
    /// ConfigMaps and Secrets that provide environment variables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<EnvFromSource>>")]
    pub env_from: Vec<EnvFromSource>,
}

/// A node-local pool.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "has(self.data) != (has(self.dataPaths) && size(self.dataPaths) > 0)",
    "message": "exactly one of data and a non-empty dataPaths is required"
}]))]
pub struct NodeLocalPool {
    /// The pool's name: a DNS label that is unique in the GarageCluster.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: PoolName,
    /// Selects the Kubernetes Nodes that run a member.
    #[schemars(schema_with = "schema::label_selector")]
    pub selector: LabelSelector,
    /// The capacity of each member's role. Must be at least 1Ki.
    pub capacity: Quantity,
    /// The metadata directory on the Node.
    pub metadata: HostPathSpec,
    /// The data directory on the Node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data: Option<HostPathSpec>,
    /// Multiple data directories, instead of a single one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["path"]))]
    pub data_paths: Vec<PoolDataPath>,
    /// Network settings of the members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<PoolNetwork>,
    /// Pod settings of the members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_template: Option<PoolPodTemplate>,
}

/// A directory of the Kubernetes Node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostPathSpec {
    /// The path on the Node.
    pub host_path: String,
    /// `Directory` requires the directory and its marker file. `DirectoryOrCreate` creates it and cannot detect an unmounted disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = "Directory"))]
    pub host_path_type: Option<HostPathType>,
}

impl HostPathSpec {
    /// The required type of the host path. Defaults to `Directory`.
    pub fn effective_type(&self) -> HostPathType {
        self.host_path_type.unwrap_or_default()
    }
}

/// One data directory of a pool.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "(has(self.readOnly) && self.readOnly) != has(self.capacity)",
    "message": "capacity is required unless readOnly is true, and is not allowed with readOnly"
}]))]
pub struct PoolDataPath {
    /// The mount path in the Pod.
    pub path: String,
    /// The path on the Node.
    pub host_path: String,
    /// `Directory` requires the directory and its marker file. `DirectoryOrCreate` creates it and cannot detect an unmounted disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("default" = "Directory"))]
    pub host_path_type: Option<HostPathType>,
    /// The capacity of this directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Quantity>,
    /// If true, Garage writes no new blocks to this directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only: Option<bool>,
}

impl PoolDataPath {
    /// The required type of the host path. Defaults to `Directory`.
    pub(crate) fn effective_type(&self) -> HostPathType {
        self.host_path_type.unwrap_or_default()
    }
}

/// `network` of a pool.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolNetwork {
    /// The RPC address of each member, which must contain `{nodeName}`. It keeps the `rpc-address:` tag stable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"\{nodeName\}"))]
    pub rpc_public_addr_template: Option<String>,
}

/// `podTemplate` of a pool: Pod fields without a node selector.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = [{
    "rule": "!has(self.env) || self.env.all(e, e.name != 'GARAGE_CONFIG_FILE')",
    "message": "GARAGE_CONFIG_FILE is set by the controller"
}]))]
pub struct PoolPodTemplate {
    /// Pod fields.
    #[serde(flatten)]
    pub pod: PodFields,
    /// Environment variables for the garage container.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<EnvVar>>", extend("maxItems" = 256))]
    pub env: Vec<EnvVar>,
    /// ConfigMaps and Secrets that provide environment variables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<EnvFromSource>>")]
    pub env_from: Vec<EnvFromSource>,
}

/// `spec.gateway`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayTier {
    /// The number of gateway nodes.
    #[schemars(extend("default" = 2))]
    #[schemars(range(min = 0))]
    pub replicas: Option<i32>,
    /// The RPC address that a gateway advertises to its peers.
    pub rpc_public_addr: Option<String>,
    /// The metadata volume of the gateways.
    pub metadata: Option<VolumeSpec>,
    /// The retention policy for PersistentVolumeClaims.
    pub pvc_retention_policy: Option<PvcRetentionPolicy>,
    /// The PodDisruptionBudget of this tier.
    pub pod_disruption_budget: Option<PodDisruptionBudgetSpec>,
    /// The readiness probe of the gateways.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub readiness_probe: Option<Value>,
    /// Pod fields.
    #[serde(flatten)]
    pub pod: PodFields,
    /// Environment variables for the garage container.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<EnvVar>>")]
    pub env: Vec<EnvVar>,
    /// ConfigMaps and Secrets that provide environment variables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<EnvFromSource>>")]
    pub env_from: Vec<EnvFromSource>,
}

impl StorageTier {
    /// Nodes of the default group where nothing is written: not zero.
    pub(crate) const DEFAULT_REPLICAS: i32 = 3;

    /// Nodes of the default group. Defaults to 3.
    pub fn effective_replicas(&self) -> i32 {
        self.replicas.unwrap_or(Self::DEFAULT_REPLICAS)
    }
}

impl GarageClusterSpec {
    /// `replication.factor`. Defaults to 3.
    pub fn replication_factor(&self) -> i32 {
        self.replication.as_ref().and_then(|r| r.factor).unwrap_or(ReplicationSpec::DEFAULT_FACTOR)
    }

    /// N200: whether each member on claims needs a Node of its own.
    pub fn keeps_members_apart(&self) -> bool {
        self.replication_factor() > 1 && !self.allows_shared_nodes()
    }

    /// `replication.allowSharedNodes`.
    pub fn allows_shared_nodes(&self) -> bool {
        self.replication.as_ref().is_some_and(|it| it.allow_shared_nodes == Some(true))
    }

    /// `replication.consistencyMode`. Defaults to consistent.
    pub fn consistency_mode(&self) -> ConsistencyMode {
        self.replication.as_ref().and_then(|r| r.consistency_mode).unwrap_or_default()
    }

    /// The node-local pools; none without a storage tier.
    pub fn node_local_pools(&self) -> &[NodeLocalPool] {
        self.storage.as_ref().map_or(&[], |s| &s.node_local_pools)
    }

    /// `layoutManagement.siteRole`.
    pub fn site_role(&self) -> Option<SiteRole> {
        self.layout_management.as_ref().and_then(|l| l.site_role)
    }

    /// Whether the spec itself says that the site is part of a federation.
    pub fn is_federated(&self) -> bool {
        self.site_role().is_some() || !self.remote_clusters.is_empty()
    }

    /// `network.rpcTimeout`. Defaults to 60 s, except in a federation, where `None` leaves Garage its own default. An unreadable
    /// value is an error, never the default.
    pub fn rpc_timeout(&self) -> Result<Option<Duration>, InvalidUnit> {
        match self.network.as_ref().and_then(|network| network.rpc_timeout.as_ref()) {
            Some(written) => written.duration().map(Some),
            None => Ok((!self.is_federated()).then_some(NetworkSpec::DEFAULT_RPC_TIMEOUT)),
        }
    }

    /// `catchUp`. Defaults to `Evidence`.
    pub fn catch_up(&self) -> CatchUp {
        self.catch_up.unwrap_or_default()
    }

    /// Whether a topology change starts a proof. Defaults to false.
    pub fn verifies_on_topology_change(&self) -> bool {
        self.layout_management
            .as_ref()
            .and_then(|l| l.redundancy_verification.as_ref())
            .and_then(|v| v.on_topology_change)
            .unwrap_or(false)
    }

    /// How the members' Pods are replaced after a change. Defaults to `RollingUpdate`.
    pub fn update_strategy(&self) -> UpdateStrategyType {
        self.update_strategy.as_ref().and_then(|strategy| strategy.kind).unwrap_or_default()
    }

    /// Whether `maintenance.suspended` stops our writes and launches.
    pub fn is_suspended(&self) -> bool {
        self.maintenance.as_ref().and_then(|m| m.suspended).unwrap_or(false)
    }
}

impl GarageCluster {
    /// What names are computed from; `None` for an object that the API server has not stored.
    pub fn id(&self) -> Option<ClusterId> {
        let meta = &self.metadata;
        Some(ClusterId::new(meta.namespace.clone()?, meta.name.clone()?, meta.uid.clone()?))
    }

    /// `status.nodeLocalService`: the hold or the replacement on record.
    pub fn service(&self) -> Option<&NodeLocalService> {
        self.status.as_ref()?.node_local_service.as_ref()
    }

    /// The token that requests a proof of content, without the white space around it.
    pub fn content_token(&self) -> Option<&str> {
        let token = self.annotation(annotation::cluster::VERIFY_CONTENT)?.trim();
        crate::operations::requests::RequestToken::parse(token).ok().flatten().map(|_| token)
    }

    /// The current or last proof of content.
    pub fn content_proof(&self) -> Option<&crate::operations::content::ContentProof> {
        self.status.as_ref()?.content_proof.as_ref()
    }

    /// The identities that a completed replacement has retired.
    pub fn replaced_identities(&self) -> Vec<NodeId> {
        let spent = self.status.as_ref().and_then(|status| status.spent_requests.as_ref());
        let mut all = spent.map_or_default(|spent| spent.replaced_identities.clone());
        let on_record = self.service().filter(|maintenance| maintenance.phase == ServicePhase::Completed);
        let on_record = on_record.and_then(|maintenance| Some(maintenance.replacement.as_ref()?.old_node_id));
        let last = self.status.as_ref().and_then(|status| status.inherited.last_replaced_identity());
        for id in last.into_iter().chain(on_record) {
            if !all.contains(&id) {
                all.push(id);
            }
        }
        all
    }

    /// `status.memberRollout.member`: the member that a roll names.
    pub fn renewed_member(&self) -> Option<&RenewedMember> {
        self.status.as_ref()?.member_rollout.as_ref()?.member.as_ref()
    }

    /// The value of an annotation.
    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.metadata.annotations.as_ref()?.get(key).map(String::as_str)
    }

    /// Names the evidence of another operator's operation on the layout: a drain, a rollout or a factor migration in the
    /// status, or the annotation that requests a migration. An unknown shape counts as active.
    pub fn external_layout_operation(&self) -> Option<&'static str> {
        self.status.as_ref().and_then(GarageClusterStatus::external_operation).or_else(|| {
            self.annotation(annotation::cluster::PURGE_CLUSTER_LAYOUT)
                .map(|_| "annotation purge-cluster-layout")
        })
    }
}
