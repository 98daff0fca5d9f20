//! The few parts of an object that the rules read.

use std::borrow::Cow;

use crate::names::annotation::{cluster as key, node as node_key};
use crate::names::flux;
use crate::operations::requests::{RemovalRequestKind, ReplaceRequest, RequestKind};
use crate::reports::running::RunningConfig;
use crate::reports::status::{NodeLocalService, ServiceOperation, ServicePhase, SpentRequests};
use crate::resources::convert::Version;
use crate::resources::spec::{DatabaseEngine, RedundancyVerification};

/// Why a request or object could not be read. The text never holds a value of the payload.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// The JSON is malformed or has an unexpected shape, at this position.
    #[error("{what} cannot be read: {} at line {line} column {column}", if *.syntax { "not JSON" } else { "JSON of another shape" })]
    Json {
        /// What was being read.
        what: &'static str,
        /// Broken JSON, not only another shape.
        syntax: bool,
        /// Line within it, from 1.
        line: usize,
        /// Column within it, from 1.
        column: usize,
    },
    /// The object's `apiVersion` is not supported.
    #[error("{what} has an unknown apiVersion; expected {known}")]
    Version {
        /// What was being read.
        what: &'static str,
        /// The supported versions.
        known: &'static str,
    },
    /// The operation needs an object that is absent or null.
    #[error("{what} is missing or null, but this operation requires it")]
    Missing {
        /// What is absent.
        what: &'static str,
    },
}

impl Unreadable {
    /// From the parser's error, without its message, which may quote the payload.
    pub fn from_json(what: &'static str, error: &serde_json::Error) -> Self {
        Self::Json { what, syntax: !error.is_data(), line: error.line(), column: error.column().max(1) }
    }
}

/// The annotations that rules read, and the size of all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Annotations<'a> {
    /// `node-local-out-of-service`.
    pub hold: Option<Cow<'a, str>>,
    /// `node-local-out-of-service-acknowledge-unverified`.
    pub acknowledge: Option<Cow<'a, str>>,
    /// `node-local-replace-identity`.
    pub replace: Option<Cow<'a, str>>,
    /// `verify-redundancy`.
    pub verify: Option<Cow<'a, str>>,
    /// The requests without a field of their own. [`Self::request`] reads all of them alike.
    pub other_requests: Vec<(RequestKind, Option<Cow<'a, str>>)>,
    /// `node-local-pool-recovery-node-id`, the pin of a GarageNode.
    pub pin: Option<Cow<'a, str>>,
    /// `drain`, on a GarageNode.
    pub drain: Option<Cow<'a, str>>,
    /// `acknowledge-lost-source`, on a GarageNode.
    pub lost: Option<Cow<'a, str>>,
    /// `v1beta2-node-local-pools`.
    pub pools_carrier: Option<Cow<'a, str>>,
    /// `v1beta2-gateway-tier`.
    pub gateway_carrier: Option<Cow<'a, str>>,
    /// `holdfast-carried`.
    pub carried: Option<Cow<'a, str>>,
    /// `v1beta2-only`.
    pub marker: Option<Cow<'a, str>>,
    /// How Flux applies the object: `kustomize.toolkit.fluxcd.io/ssa`.
    pub flux_ssa: Option<Cow<'a, str>>,
    /// `purge-cluster-layout` is set.
    pub purge_layout: bool,
    /// Bytes of all keys and values, as Kubernetes counts them against 262144.
    pub bytes: usize,
}

impl<'a> Annotations<'a> {
    /// Records one annotation. Returns `false` for a duplicate of a key that the rules read.
    pub fn insert(&mut self, name: &str, value: Cow<'a, str>) -> bool {
        self.bytes += name.len() + value.len();
        let slot = match name {
            node_key::RECOVERY_PIN => &mut self.pin,
            node_key::DRAIN => &mut self.drain,
            node_key::ACKNOWLEDGE_LOST_SOURCE => &mut self.lost,
            key::V1BETA2_NODE_LOCAL_POOLS => &mut self.pools_carrier,
            key::V1BETA2_GATEWAY_TIER => &mut self.gateway_carrier,
            key::HOLDFAST_CARRIED => &mut self.carried,
            key::V1BETA2_ONLY => &mut self.marker,
            flux::SSA => &mut self.flux_ssa,
            key::PURGE_CLUSTER_LAYOUT => return !std::mem::replace(&mut self.purge_layout, true),
            _ => match RequestKind::of_key(name) {
                Some(kind) => self.request_mut(kind),
                None => return true,
            },
        };
        slot.replace(value).is_none()
    }

    /// The value of a request.
    pub fn request(&self, kind: RequestKind) -> Option<&str> {
        match kind {
            RequestKind::Hold => self.hold.as_deref(),
            RequestKind::AcknowledgeUnverified => self.acknowledge.as_deref(),
            RequestKind::Replace => self.replace.as_deref(),
            RequestKind::Verify => self.verify.as_deref(),
            _ => self.other_requests.iter().find(|(other, _)| *other == kind)?.1.as_deref(),
        }
    }

    /// Removes every request for which `remove` is true.
    pub(crate) fn remove_requests(&mut self, remove: impl Fn(RequestKind) -> bool) {
        for kind in RequestKind::all().filter(|kind| remove(*kind)) {
            *self.request_mut(kind) = None;
        }
    }

    fn request_mut(&mut self, kind: RequestKind) -> &mut Option<Cow<'a, str>> {
        match kind {
            RequestKind::Hold => &mut self.hold,
            RequestKind::AcknowledgeUnverified => &mut self.acknowledge,
            RequestKind::Replace => &mut self.replace,
            RequestKind::Verify => &mut self.verify,
            _ => {
                let others = &mut self.other_requests;
                let at = others.iter().position(|(other, _)| *other == kind).unwrap_or_else(|| {
                    others.push((kind, None));
                    others.len() - 1
                });
                &mut others[at].1
            }
        }
    }
}

/// The fields of `status.nodeLocalService` that admission reads. Unknown values count as unfinished.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Service {
    /// The pool; empty for a member on claims.
    pub pool: String,
    /// The Kubernetes Node; for a member on claims, the name of its GarageNode.
    pub kubernetes_node: String,
    /// `OutOfService` or `ReplaceIdentity`.
    pub operation: String,
    /// The phase.
    pub phase: String,
    /// `replacement.oldNodeId`.
    pub old_node_id: Option<String>,
    /// `replacement.newNodeId`.
    pub new_node_id: Option<String>,
}

impl Service {
    /// Whether it is in a final phase: `InService` or `Completed`.
    pub(crate) fn is_finished(&self) -> bool {
        matches!(self.phase.as_str(), "InService" | "Completed")
    }

    /// Whether a replacement is between its layout version and its last pin (V7). An unknown phase counts.
    pub(crate) fn is_mid_way(&self) -> bool {
        self.operation == "ReplaceIdentity" && !matches!(self.phase.as_str(), "Waiting" | "Completed")
    }

    /// Whether it is the completed replacement that this request asked for: the request is spent.
    pub fn has_replaced(&self, request: &ReplaceRequest) -> bool {
        self.operation == "ReplaceIdentity"
            && self.phase == "Completed"
            && self.member_name() == request.pair.to_string()
            && self
                .old_node_id
                .as_deref()
                .is_some_and(|id| id.eq_ignore_ascii_case(&request.old_node_id.to_string()))
    }

    /// The member, as messages write it.
    pub(crate) fn member_name(&self) -> String {
        if self.pool.is_empty() {
            return self.kubernetes_node.clone();
        }
        format!("{}/{}", self.pool, self.kubernetes_node)
    }
}

impl From<&NodeLocalService> for Service {
    fn from(maintenance: &NodeLocalService) -> Self {
        let replacement = maintenance.replacement.as_ref();
        Self {
            pool: maintenance.pool.clone(),
            kubernetes_node: maintenance.garage_node.as_ref().unwrap_or(&maintenance.kubernetes_node).clone(),
            operation: match maintenance.operation {
                ServiceOperation::OutOfService => "OutOfService",
                ServiceOperation::ReplaceIdentity => "ReplaceIdentity",
            }
            .to_owned(),
            phase: match maintenance.phase {
                ServicePhase::Waiting => "Waiting",
                ServicePhase::Deactivating => "Deactivating",
                ServicePhase::Terminating => "Terminating",
                ServicePhase::OutOfService => "OutOfService",
                ServicePhase::Restoring => "Restoring",
                ServicePhase::InService => "InService",
                ServicePhase::Applying => "Applying",
                ServicePhase::Settling => "Settling",
                ServicePhase::RepairingPins => "RepairingPins",
                ServicePhase::Completed => "Completed",
            }
            .to_owned(),
            old_node_id: replacement.map(|r| r.old_node_id.to_string()),
            new_node_id: replacement.and_then(|r| r.new_node_id).map(|id| id.to_string()),
        }
    }
}

/// The parts of a GarageCluster that rules read, the same for both versions.
#[expect(clippy::struct_excessive_bools, reason = "each is one fact of an object, read on its own")]
#[derive(Debug, Clone)]
pub struct ClusterView<'a> {
    /// The version of this body; not always the one that the client addressed.
    pub version: Version,
    /// `metadata.namespace`.
    pub namespace: Cow<'a, str>,
    /// `metadata.name`.
    pub name: Cow<'a, str>,
    /// `metadata.deletionTimestamp` is set.
    pub deleting: bool,
    /// The annotations that the rules read.
    pub annotations: Annotations<'a>,
    /// There is a storage tier.
    pub storage: bool,
    /// `spec.connectTo` is set.
    pub connect_to: bool,
    /// `spec.remoteClusters` is not empty.
    pub remote_clusters: bool,
    /// `status.redundancy.coordination` is there: the layout holds roles of other sites.
    pub other_sites: bool,
    /// `status.federation.coordinated`.
    pub coordinated: bool,
    /// `spec.layoutManagement.siteRole` is `Follower`.
    pub follower: bool,
    /// `spec.layoutManagement.redundancyVerification`.
    pub verification: Option<RedundancyVerification>,
    /// Of `spec.offSiteCopy`.
    pub copy_schedule: Option<CopySchedule>,
    /// `spec.replication.factor`; absent means 3.
    pub factor: i64,
    /// `spec.replication.consistencyMode`; absent means `consistent`.
    pub consistency_mode: Cow<'a, str>,
    /// `spec.database.engine`; the default is `lmdb`.
    pub engine: Cow<'a, str>,
    /// `spec.updateStrategy.type` is `OnDelete`.
    pub on_delete: bool,
    /// `status.runningConfig`.
    pub running: Option<RunningConfig>,
    /// Names in `nodeLocalPools`, from the carrier in v1beta1.
    pub pools: Vec<Cow<'a, str>>,
    /// The number of members of the default group that the spec asks for; 0 without a storage tier.
    pub replicas: i64,
    /// The layout policy of the storage tier is `Manual`.
    pub manual: bool,
    /// `spec.image`.
    pub image: Option<Cow<'a, str>>,
    /// `spec.workers.resyncTranquility`.
    pub resync_tranquility: Option<i64>,
    /// `status.nodeLocalService`.
    pub service: Option<Service>,
    /// `status.spentRequests`.
    pub spent: SpentRequests,
    /// `status.memberRemoval.acceptsRequests`.
    pub accepts_removals: bool,
    /// The member whose removal keeps every other operation waiting.
    pub removing: Option<String>,
    /// `status.memberRebuild`.
    pub rebuild_progress: super::RebuildProgress,
    /// `status.factorChange`.
    pub factor_change: Option<Box<crate::operations::factor::FactorChange>>,
    /// The token of the last proof: `status.redundancy.verification.requestToken`.
    pub proven_token: Option<String>,
    /// The texts that some rules compare; absent when the view was not read from JSON.
    pub raw: Option<RawCluster<'a>>,
}

/// When off-site copies run.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CopySchedule {
    pub(super) schedule: Option<String>,
    pub(super) time_zone: Option<String>,
}

impl ClusterView<'_> {
    /// Whether the spec asks for members on claims: a default group, or hand-written GarageNodes.
    pub(crate) const fn declares_claims(&self) -> bool {
        self.storage && (self.replicas > 0 || self.manual)
    }
}

impl Default for ClusterView<'_> {
    /// A v1beta2 object without a spec.
    fn default() -> Self {
        Self {
            version: Version::V1beta2,
            namespace: Cow::default(),
            name: Cow::default(),
            deleting: false,
            annotations: Annotations::default(),
            storage: false,
            connect_to: false,
            remote_clusters: false,
            other_sites: false,
            coordinated: false,
            follower: false,
            verification: None,
            copy_schedule: None,
            factor: 3,
            consistency_mode: Cow::Borrowed("consistent"),
            engine: Cow::Borrowed(DatabaseEngine::default().as_str()),
            on_delete: false,
            running: None,
            pools: Vec::new(),
            replicas: 0,
            manual: false,
            image: None,
            resync_tranquility: None,
            service: None,
            spent: SpentRequests::default(),
            accepts_removals: false,
            removing: None,
            rebuild_progress: super::RebuildProgress::default(),
            factor_change: None,
            proven_token: None,
            raw: None,
        }
    }
}

/// Texts of a GarageCluster as it was sent.
#[derive(Debug, Clone, Copy)]
pub struct RawCluster<'a> {
    /// The whole object.
    pub object: &'a str,
    /// Bytes of `spec`.
    pub spec_bytes: usize,
    /// v1beta2: `spec.storage` is there.
    pub storage: bool,
    /// v1beta2: `spec.storage.nodeLocalPools`.
    pub pools: Option<&'a str>,
    /// `spec.storage.metadata` and `spec.storage.data`.
    pub volumes: [Option<&'a str>; 2],
    /// v1beta2: `spec.gateway`.
    pub gateway: Option<&'a str>,
    /// `metadata.labels`.
    pub labels: Option<&'a str>,
    /// `metadata.managedFields`.
    pub managed_fields: Option<&'a str>,
}

/// The parts of a GarageNode that rules read.
#[expect(clippy::struct_excessive_bools, reason = "each is one fact of an object, read on its own")]
#[derive(Debug, Clone, Default)]
pub struct NodeView<'a> {
    /// `metadata.namespace`.
    pub namespace: Cow<'a, str>,
    /// `metadata.name`.
    pub name: Cow<'a, str>,
    /// `metadata.deletionTimestamp` is set.
    pub deleting: bool,
    /// The recovery pin.
    pub pin: Option<Cow<'a, str>>,
    /// The annotation `drain`.
    pub drain: Option<Cow<'a, str>>,
    /// The annotation `acknowledge-lost-source`.
    pub lost: Option<Cow<'a, str>>,
    /// `spec.clusterRef.name`.
    pub cluster: Cow<'a, str>,
    /// `spec.clusterRef.namespace` differs from the object's own namespace.
    pub foreign_namespace: bool,
    /// `spec.backing` is `NodeLocalPool`.
    pub pool_backed: bool,
    /// It is a storage member on claims: not of a pool, not a gateway and not external.
    pub on_claims: bool,
    /// `spec.external` is set.
    pub external: bool,
    /// The text of `spec.storage`.
    pub storage: Option<&'a str>,
    /// `spec.maintenance.suspended` is true.
    pub suspended: bool,
    /// `spec.nodeLocalPoolName`.
    pub pool: Cow<'a, str>,
    /// `spec.kubernetesNodeName`.
    pub kubernetes_node: Cow<'a, str>,
    /// `status.nodeId`; empty counts as absent.
    pub node_id: Option<Cow<'a, str>>,
    /// `status.boundVolumes`.
    pub bound_volumes: crate::storage::claims::BoundVolumes,
}

impl NodeView<'_> {
    /// The value of an annotation of a removal, as it is written.
    pub(crate) fn request(&self, kind: RemovalRequestKind) -> Option<&str> {
        match kind {
            RemovalRequestKind::Drain => self.drain.as_deref(),
            RemovalRequestKind::AcknowledgeLostSource => self.lost.as_deref(),
        }
    }
}
