//! The spec fields that produce Pods and volumes.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, PodSecurityContext, ResourceRequirements, SecurityContext, Toleration, TopologySpreadConstraint,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::resources::schema;
use crate::text::units::Quantity;

/// The name of a Secret in the same namespace.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalSecretRef {
    /// The name of the Secret.
    #[serde(default)]
    #[schemars(extend("default" = ""))]
    pub name: String,
}

/// The Pod fields of each tier, and of the spec itself in v1beta1. Core types use Kubernetes' schema without its descriptions,
/// so that every stored value can be read.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodFields {
    /// Resources of the garage container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::core::<ResourceRequirements>")]
    pub resources: Option<ResourceRequirements>,
    /// The Pod's node selector. Ignored in a pool.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,
    /// The Pod's tolerations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<Toleration>>")]
    pub tolerations: Vec<Toleration>,
    /// The Pod's affinity rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::core::<Affinity>")]
    pub affinity: Option<Affinity>,
    /// The Pod's topology spread constraints.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::core::<Vec<TopologySpreadConstraint>>")]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,
    /// Annotations of the Pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_annotations: BTreeMap<String, String>,
    /// Labels of the Pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_labels: BTreeMap<String, String>,
    /// The Pod's PriorityClass.
    pub priority_class_name: Option<String>,
    /// The Pod's security context.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::core::<PodSecurityContext>")]
    pub security_context: Option<PodSecurityContext>,
    /// The security context of the garage container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::core::<SecurityContext>")]
    pub container_security_context: Option<SecurityContext>,
    /// Init containers that run before Garage, or beside it with restartPolicy Always.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::containers")]
    pub init_containers: Vec<Value>,
    /// Sidecar containers. They can mount only extraVolumes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::containers")]
    pub extra_containers: Vec<Value>,
    /// Volumes for initContainers and extraContainers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::volumes")]
    pub extra_volumes: Vec<Value>,
}

/// `podDisruptionBudget`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodDisruptionBudgetSpec {
    /// Whether to create the PodDisruptionBudget.
    #[schemars(extend("default" = true))]
    pub enabled: Option<bool>,
    /// The minimum number of available Pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::int_or_string")]
    pub min_available: Option<IntOrString>,
    /// The maximum number of unavailable Pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::int_or_string")]
    pub max_unavailable: Option<IntOrString>,
}

/// `pvcRetentionPolicy`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PvcRetentionPolicy {
    /// The policy when the cluster is deleted.
    #[schemars(extend("default" = "Retain"))]
    pub when_deleted: Option<PvcRetention>,
    /// The policy when the tier is scaled down.
    #[schemars(extend("default" = "Retain"))]
    pub when_scaled: Option<PvcRetention>,
}

/// What happens to a claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum PvcRetention {
    /// It stays.
    Retain,
    /// It goes.
    Delete,
}

/// A volume of a storage group or a gateway; a pool has HostPaths instead.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeSpec {
    /// The volume type.
    #[schemars(extend("default" = "PersistentVolumeClaim"))]
    pub r#type: Option<VolumeType>,
    /// The volume size.
    pub size: Option<Quantity>,
    /// The StorageClass of the claim.
    pub storage_class_name: Option<String>,
    /// The access modes of the claim.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub access_modes: Vec<String>,
    /// Selects the PersistentVolumes that the claim can bind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::label_selector")]
    pub selector: Option<LabelSelector>,
    /// Labels of the claim.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations of the claim.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// The backup that the claims of a new site start from. The definition has no space to describe it, and stores it as it is.
    #[schemars(skip)]
    pub data_source_ref: Option<Value>,
    /// Not supported. Do not set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub volume_claim_template_spec: Option<Value>,
    /// Multiple data directories, instead of a single one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<ExtraVolume>,
}

/// One directory of a volume.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExtraVolume {
    /// The mount path in the Pod.
    pub path: String,
    /// The capacity of this directory.
    pub capacity: Option<Quantity>,
    /// If true, Garage writes no new blocks to this directory.
    pub read_only: Option<bool>,
    /// The volume for this directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub volume: Option<Value>,
}

/// `type` of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum VolumeType {
    /// A claim.
    PersistentVolumeClaim,
    /// Gone with the Pod.
    EmptyDir,
}

/// `hostPathType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, Default)]
pub enum HostPathType {
    /// The directory and its marker file must exist, so an unmounted disk is never mistaken for an empty one.
    #[default]
    Directory,
    /// The directory is created if it is missing. An unmounted disk is not detected.
    DirectoryOrCreate,
}

impl HostPathType {
    /// As Kubernetes writes it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Directory => "Directory",
            Self::DirectoryOrCreate => "DirectoryOrCreate",
        }
    }
}
