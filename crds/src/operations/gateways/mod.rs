//! `status.gateways`, and what a spec says about gateways. The rules are in `docs/src/internals/rules/gateways.md`.

use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
use crate::operations::rollout::MemberRollout;
use crate::reports::status::Time;
use crate::resources::node::{Backing, GarageNode};
use crate::resources::spec::LayoutPolicy;
use crate::resources::v1beta2::{GarageCluster, GarageClusterSpec};

/// The highest `spec.gateway.replicas`.
pub const LIMIT: usize = 50;

/// `spec.gateway.replicas` where it is not set.
pub(crate) const DEFAULT_REPLICAS: i32 = 2;

/// `status.gateways`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Gateways {
    /// Each gateway, including those that are being removed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<Gateway>,
    /// The roles in the layout that belong to these gateways, or to earlier ones.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<OwnRole>,
    /// The rollout to the gateways.
    pub rollout: Option<MemberRollout>,
    /// The generation for which the operator runs no gateway, because an earlier release ignored them.
    pub dormant_generation: Option<i64>,
}

/// One gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Gateway {
    /// The name of its GarageNode. An edge gateway has none, and is named after its Pod.
    pub name: String,
    /// The name of its Pod.
    pub pod: String,
    /// The identity that it last reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_id: Option<NodeId>,
    /// Its state.
    pub state: State,
    /// When it entered that state.
    pub since: Time,
}

impl Gateway {
    /// The record with these fields.
    pub const fn new(name: String, pod: String, node_id: Option<NodeId>, state: State, since: Time) -> Self {
        Self { name, pod, node_id, state, since }
    }
}

/// A gateway role that this GarageCluster is responsible for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OwnRole {
    /// The identity that has it.
    pub node_id: NodeId,
    /// Since when no storage node has reached that identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub down_since: Option<Time>,
}

impl OwnRole {
    /// The record with these fields.
    pub const fn new(node_id: NodeId, down_since: Option<Time>) -> Self {
        Self { node_id, down_since }
    }
}

/// The state of a gateway. It gets clients only in `Serving`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// Its Garage does not run, or has not answered.
    Starting,
    /// It is not connected to the storage nodes in both directions.
    Connecting,
    /// It waits for its role.
    Joining,
    /// It waits for the keys and buckets.
    Syncing,
    /// It gives right answers.
    Serving,
    /// It has keys and receives no changes, so it may accept revoked ones.
    Behind,
    /// Connecting it would harm the storage nodes.
    Incompatible,
    /// A rollout restarts it next.
    Restarting,
    /// It is being removed.
    Leaving,
}

impl State {
    /// Every state.
    pub const ALL: &[Self] = &[
        Self::Starting,
        Self::Connecting,
        Self::Joining,
        Self::Syncing,
        Self::Serving,
        Self::Behind,
        Self::Incompatible,
        Self::Restarting,
        Self::Leaving,
    ];
}

/// The name of the generated GarageNode, or of the edge gateway's Pod, with this ordinal.
pub fn slot_name(cluster: &str, ordinal: usize) -> String {
    format!("{}-{ordinal}", tier_name(cluster))
}

/// The name of the gateways' Service and budget, and of the StatefulSet of edge gateways.
pub fn tier_name(cluster: &str) -> String {
    format!("{cluster}-gateway")
}

impl GarageClusterSpec {
    /// Whether the storage nodes belong to another GarageCluster, or to none.
    pub const fn has_remote_storage(&self) -> bool {
        self.connect_to.is_some() && self.storage.is_none()
    }

    /// Whether the user writes the GarageNodes of the gateways.
    pub fn has_manual_gateways(&self) -> bool {
        self.layout_policy == Some(LayoutPolicy::Manual) && !self.has_remote_storage()
    }

    /// The number of gateways that `spec.gateway` asks for.
    pub fn gateway_replicas(&self) -> usize {
        let tier = self.gateway.as_ref().filter(|_| !self.has_manual_gateways());
        tier.map_or(0, |tier| usize::try_from(tier.replicas.unwrap_or(DEFAULT_REPLICAS)).unwrap_or(0))
    }
}

impl GarageCluster {
    /// `status.gateways`.
    pub fn gateways(&self) -> Option<&Gateways> {
        self.status.as_ref()?.gateways.as_deref()
    }

    /// Whether the operator runs gateways for the storage in `spec.connectTo`.
    pub fn runs_edge_gateways(&self) -> bool {
        self.spec.has_remote_storage() && self.spec.gateway.is_some() && !self.has_dormant_gateways()
    }

    /// E11: why an operation that gives all nodes a new setting at once cannot run, if there are gateways.
    pub fn check_no_gateways(&self) -> Result<(), String> {
        self.gateways().and_then(|it| it.nodes.first()).map_or(Ok(()), |gateway| {
            Err(format!(
                "gateway {} would keep the old value; first set spec.gateway.replicas to 0, delete hand-written gateways, wait until \
                 GatewaysReady is True, and delete their claims",
                gateway.name
            ))
        })
    }
}

impl GarageNode {
    /// Whether it describes a gateway that runs in a Pod of its site.
    pub fn is_local_gateway(&self) -> bool {
        let spec = &self.spec;
        spec.gateway == Some(true) && spec.external.is_none() && spec.backing != Some(Backing::NodeLocalPool)
    }
}
