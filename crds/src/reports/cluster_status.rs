//! The fields of a GarageCluster's status that the operator writes or reads. The operator's own additions are in
//! [`status`](crate::reports::status).

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::operations::content::ContentProof;
use crate::operations::factor::FactorChange;
use crate::operations::rebuild::MemberRebuild;
use crate::operations::removal::MemberRemoval;
use crate::operations::replace_disk::KeptRecord;
use crate::operations::rollout::MemberRollout;
use crate::operations::rpc_secret::RpcSecretChange;
use crate::operations::transit::BlockTransit;
use crate::reports::catch_up::CatchUpRecord;
use crate::reports::conditions::ConditionType;
use crate::reports::details::Details;
use crate::reports::disruption::Disruption;
use crate::reports::health::MemberHealth;
use crate::reports::running::RunningConfig;
use crate::reports::status::{NodeLocalService, Redundancy, SpentRequests, Time};
use crate::resources::schema;
use crate::resources::v1beta2::GarageCluster;
use crate::storage::claims::GroupMember;
use crate::stored::Inherited;
use crate::text::units::Quantity;

/// N164: the `observedGeneration` that the API server gives to a GarageCluster or GarageNode without a status.
pub(crate) const UNSEEN: i64 = -1;

/// The observed state of a GarageCluster. It is the same in both versions.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
// With `remote`, serde derives plain functions, which the implementations below wrap.
#[serde(remote = "Self", rename_all = "camelCase")]
#[schemars(rename = "GarageClusterStatus")]
pub struct GarageClusterStatus {
    /// `Pending`, `Creating`, `Running`, `Ready`, `Degraded`, `Updating`, `Deleting`, `Failed` or `Unknown`.
    pub phase: Option<String>,
    /// The number of nodes in all tiers.
    pub replicas: Option<i32>,
    /// The number of ready nodes in all tiers.
    pub ready_replicas: Option<i32>,
    /// The replica count for the scale subresource.
    pub scale_replicas: Option<i32>,
    /// Label selector of the Pods.
    pub selector: Option<String>,
    /// The label selector for the scale subresource.
    pub scale_selector: Option<String>,
    /// The number of storage nodes.
    pub storage_replicas: Option<i32>,
    /// The number of ready storage nodes.
    pub storage_ready_replicas: Option<i32>,
    /// The number of gateway nodes.
    pub gateway_replicas: Option<i32>,
    /// The number of ready gateway nodes.
    pub gateway_ready_replicas: Option<i32>,
    /// Garage's identifier for the cluster.
    pub cluster_id: Option<String>,
    /// The running Garage build.
    pub build_info: Option<BuildInfo>,
    /// The current layout version.
    pub layout_version: Option<i64>,
    /// The number of nodes that are being drained. Written only by another operator.
    pub draining_nodes: Option<i64>,
    /// The generation that this status describes.
    pub observed_generation: Option<i64>,
    /// The cluster's health, as reported by Garage.
    pub health: Option<HealthStatus>,
    /// Disk usage.
    pub storage_stats: Option<StorageStats>,
    /// Garage's layout versions.
    pub layout_history: Option<LayoutHistoryStatus>,
    /// The addresses of the APIs.
    pub endpoints: Option<EndpointsStatus>,
    /// A one-sentence description of a problem with the layout.
    pub layout_diagnosis: Option<String>,
    /// Another operator's factor migration. This operator only reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub factor_migration: Option<Value>,
    /// Another operator's drain. This operator only reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub storage_drain: Option<Value>,
    /// Another operator's rollout. This operator only reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::object")]
    pub storage_rollout: Option<Value>,
    /// The number of blocks with resync errors. Set only if every storage node responded.
    pub block_errors: Option<i32>,
    /// The number of blocks in resync queues. Set only if every storage node responded.
    pub resync_queue_length: Option<i64>,
    /// A sample of the blocks with errors. Set only if every storage node responded.
    pub block_error_details: Option<BlockErrorDetails>,
    /// The proof that every object is on every node that should hold it.
    pub redundancy: Option<Redundancy>,
    /// The current or last proof that reads the content of every block.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    pub content_proof: Option<ContentProof>,
    /// The current or last change of the replication factor.
    pub factor_change: Option<FactorChange>,
    /// The corrupt blocks, the scrubs and the failing workers of each storage node of this site, sorted by node ID.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "or_absent")]
    #[schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["nodeId"]))]
    pub member_health: Vec<MemberHealth>,
    /// The current or last hold or replacement of a pool member.
    pub node_local_service: Option<NodeLocalService>,
    /// Requests that have no effect although their annotation may remain.
    pub spent_requests: Option<SpentRequests>,
    /// Whether every storage node has caught up on the writes that it missed while it was down.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    pub disruption: Option<Disruption>,
    /// The evidence for `spec.catchUp`. Its format is internal.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    #[schemars(schema_with = "schema::object")]
    pub catch_up: Option<CatchUpRecord>,
    /// The generation and a digest of the last spec that can start a rollout.
    pub last_edit: Option<String>,
    /// The open operations, separated by commas. For display only.
    pub operation: Option<String>,
    /// The progress of a rollout to the pool members.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    pub member_rollout: Option<MemberRollout>,
    /// The current or last rolling rebuild of the members.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    pub member_rebuild: Option<MemberRebuild>,
    /// The PersistentVolumes whose claims a disk replacement has deleted, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::object")]
    pub kept_volumes: BTreeMap<String, KeptRecord>,
    /// The last off-site copy, rehearsal and restore. Set only with `spec.offSiteCopy`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    #[schemars(schema_with = "schema::object")]
    pub off_site_copy: Option<Box<crate::operations::off_site::OffSiteCopy>>,
    /// The current or last change of the RPC secret.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    pub rpc_secret_change: Option<RpcSecretChange>,
    /// The sites of the federation, and their turn. Set only on a federated site.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    pub federation: Option<crate::operations::federation::Federation>,
    /// The state of each gateway, and the roles that belong to them.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    #[schemars(schema_with = "crate::resources::schema::object")]
    pub gateways: Option<Box<crate::operations::gateways::Gateways>>,
    /// The removal of storage members.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    pub member_removal: Option<MemberRemoval>,
    /// The nodes that may still have blocks to hand over after a layout change.
    pub block_transit: Option<BlockTransit>,
    /// The database engine, replication factor and consistency modes that the pools' members run with.
    pub running_config: Option<RunningConfig>,
    /// Whether the operator runs the default storage group and the hand-written GarageNodes of this site.
    pub runs_claim_members: Option<bool>,
    /// The `slot`, `garageNode` and `existingClaims` of each member of the default group that differs from the spec.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::objects")]
    pub group_members: Vec<GroupMember>,
    /// What the conditions say in words, as fields. An earlier release of the operator does not write it.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "or_absent")]
    pub details: Option<Details>,
    /// The current conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
    /// What the migration has recognized in the other fields. It is never stored.
    #[serde(skip)]
    pub inherited: Inherited,
}

/// A record that only a later release can read counts as absent, so that it does not make the whole cluster unreadable. Use it only where
/// that is safe: a wait or a request that is still set starts again, a removal is ignored, and the rest is observed again.
fn or_absent<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(serde_json::from_value(Value::deserialize(deserializer)?).unwrap_or_default())
}

/// Runs the migration, so that no reader of a GarageCluster can miss it.
impl<'de> Deserialize<'de> for GarageClusterStatus {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let status = Self::deserialize(deserializer)?;
        Ok(Self { inherited: Inherited::read(&status), ..status })
    }
}

impl Serialize for GarageClusterStatus {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

/// `status.buildInfo`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BuildInfo {
    /// Garage's version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

/// `status.health`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HealthStatus {
    /// The health status that Garage reports.
    pub status: Option<String>,
    /// Whether the status is `healthy`.
    pub healthy: Option<bool>,
    /// Whether requests are served.
    pub available: Option<bool>,
    /// The number of nodes that Garage knows.
    pub known_nodes: Option<i64>,
    /// The number of connected nodes.
    pub connected_nodes: Option<i64>,
    /// The number of storage nodes in the active layout versions.
    pub storage_nodes: Option<i64>,
    /// The number of storage nodes that are up.
    pub storage_nodes_ok: Option<i64>,
    /// The number of partitions.
    pub partitions: Option<i64>,
    /// The number of partitions that have a quorum.
    pub partitions_quorum: Option<i64>,
    /// The number of partitions with all their nodes up.
    pub partitions_all_ok: Option<i64>,
}

/// `status.storageStats`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StorageStats {
    /// Total bytes.
    pub total_capacity: Option<Quantity>,
    /// Used bytes.
    pub used_capacity: Option<Quantity>,
    /// Free bytes.
    pub available_capacity: Option<Quantity>,
}

/// `status.layoutHistory`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LayoutHistoryStatus {
    /// The current version.
    pub current_version: Option<i64>,
    /// Lowest version that every node acknowledged.
    pub min_ack: Option<i64>,
    /// The layout versions that Garage reports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub versions: Vec<LayoutHistoryVersion>,
}

/// One layout version.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LayoutHistoryVersion {
    /// The version number.
    pub version: Option<i64>,
    /// The status that Garage reports for this version.
    pub status: Option<String>,
    /// The number of storage nodes in this version.
    pub storage_nodes: Option<i64>,
    /// The number of gateways in this version.
    pub gateway_nodes: Option<i64>,
}

/// `status.endpoints`: `<service>.<namespace>.svc.<cluster domain>:<port>`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndpointsStatus {
    /// The address of the S3 API.
    pub s3: Option<String>,
    /// The address of the Admin API.
    pub admin: Option<String>,
    /// The RPC address.
    pub rpc: Option<String>,
}

/// `status.blockErrorDetails`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlockErrorDetails {
    /// The number of blocks with errors.
    pub count: Option<i32>,
    /// When the last error occurred.
    pub last_error_at: Option<Time>,
    /// The blocks with the most errors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub top_errors: Vec<BlockError>,
}

/// A block with resync errors.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlockError {
    /// The block's hash.
    pub block_hash: Option<String>,
    /// The number of failed attempts.
    pub error_count: Option<i32>,
    /// The last error that Garage reported.
    pub last_error: Option<String>,
    /// The time of the last attempt.
    pub last_attempt: Option<Time>,
    /// The time of the next attempt.
    pub next_retry: Option<Time>,
}

impl GarageClusterStatus {
    /// Names the status field that shows another operator's operation on the layout. A drain or a rollout is active while it is
    /// present, and a factor migration until its phase is final. An unknown shape counts as active.
    pub(crate) fn external_operation(&self) -> Option<&'static str> {
        let ended = |migration: &Value| {
            matches!(migration.get("phase").and_then(Value::as_str), Some("Completed" | "Failed"))
        };
        if self.storage_drain.is_some() {
            Some("status.storageDrain")
        } else if self.factor_migration.as_ref().is_some_and(|m| !ended(m)) {
            Some("status.factorMigration")
        } else if self.storage_rollout.is_some() {
            Some("status.storageRollout")
        } else {
            None
        }
    }

    /// With other conditions, from which the migration is run again.
    #[must_use]
    pub fn with_conditions(self, conditions: Vec<Condition>) -> Self {
        let status = Self { conditions, ..self };
        Self { inherited: Inherited::read(&status), ..status }
    }

    /// The condition of this type.
    pub fn condition(&self, condition_type: &str) -> Option<&Condition> {
        self.conditions.iter().find(|c| c.type_ == condition_type)
    }
}

impl GarageCluster {
    /// The stored condition of this type.
    pub fn condition(&self, kind: ConditionType) -> Option<&Condition> {
        self.status.as_ref()?.condition(kind.as_str())
    }

    /// Its reason.
    pub fn reason(&self, kind: ConditionType) -> Option<&str> {
        Some(&self.condition(kind)?.reason)
    }

    /// Whether it has this reason.
    pub fn has_reason(&self, kind: ConditionType, reason: impl Into<&'static str>) -> bool {
        self.reason(kind) == Some(reason.into())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    fn status(value: Value) -> GarageClusterStatus {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn another_operators_work_is_seen_by_its_presence_whatever_its_shape() {
        assert_eq!(status(json!({ "storageDrain": {} })).external_operation(), Some("status.storageDrain"));
        assert_eq!(
            status(json!({ "storageRollout": "odd" })).external_operation(),
            Some("status.storageRollout")
        );
        for migration in [json!({ "phase": "Purging" }), json!({ "phase": 7 }), json!([]), json!({})] {
            assert_eq!(
                status(json!({ "factorMigration": migration })).external_operation(),
                Some("status.factorMigration")
            );
        }
        for phase in ["Completed", "Failed"] {
            assert_eq!(status(json!({ "factorMigration": { "phase": phase } })).external_operation(), None);
        }
        assert_eq!(status(json!({ "storageDrain": null })).external_operation(), None);
    }

    #[test]
    fn evidence_of_an_unknown_shape_becomes_a_marker_and_hides_nothing_else() {
        for evidence in [
            json!({ "nodeStage": "Later" }),
            json!({ "laterField": 1 }),
            json!([1]),
            json!("x"),
            json!({ "launches": "many" }),
            json!({ "tablesDoneNodeIds": ["not an id"] }),
        ] {
            let read = status(json!({ "redundancy": { "verification": {
                "phase": "ScanningBlocks", "requestToken": "t", "evidence": evidence,
            } } }));
            let verification = read.redundancy.unwrap().verification.unwrap();
            assert!(verification.evidence.unwrap().unrecognized);
            assert_eq!(verification.request_token.as_deref(), Some("t"));
        }
    }

    #[test]
    fn evidence_of_this_release_reads_back_as_it_was_written() {
        let written = json!({ "phase": "Settling", "evidence": {
            "nodeStage": "Blocks", "launches": 2, "quietSince": "2026-11-30T01:00:00Z",
            "incarnations": { "0f".repeat(32): { "podUid": "u", "restartCount": 1 } },
        } });
        let read: crate::reports::status::Verification = serde_json::from_value(written.clone()).unwrap();
        assert!(!read.evidence.as_ref().unwrap().unrecognized);
        assert_eq!(serde_json::to_value(read).unwrap(), written);
    }

    #[test]
    fn absent_evidence_is_absent_and_no_marker() {
        for verification in [json!({ "phase": "Idle" }), json!({ "phase": "Idle", "evidence": null })] {
            let read: crate::reports::status::Verification = serde_json::from_value(verification).unwrap();
            assert_eq!(read.evidence, None);
        }
    }
}
