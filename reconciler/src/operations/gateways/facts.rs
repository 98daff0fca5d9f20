//! What the decisions about gateways are made from.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::names::{ClusterId, tag};
use holdfast_crds::operations::gateways::Gateways;
use holdfast_crds::operations::operation::Activity;
use holdfast_crds::reports::conditions::GatewayReason;
use holdfast_crds::reports::status::Time;

use crate::garage::{Endpoint, Layout, NodeState, Role, StagedChange};
use crate::observe::{Core, KubernetesView, PeerView};
use crate::operations::disruption::majority::GATEWAY_SILENCE;
use crate::operations::federation::Attempts;
use crate::operations::proof::Timings;
use crate::operations::rollout::NamedPod;
use crate::site::desired::model::Site;
use crate::site::members::keys::PUSH_BEGINS;
use crate::site::{self, Incarnation};

/// A problem, as `GatewaysReady` reports it.
pub(crate) type Finding = (GatewayReason, String);

/// The inputs of one reconcile.
pub(crate) struct GatewayFacts<'a> {
    pub(crate) cluster: ClusterId,
    pub(crate) input: &'a site::Input<'a>,
    /// The stored `status.gateways`.
    pub(crate) previous: Gateways,
    /// The site that the gateways are rendered from, or why their workloads stay as they are.
    pub(crate) site: Result<&'a Site, &'a String>,
    pub(crate) storage: Result<&'a Storage, &'a Finding>,
    pub(crate) answers: &'a Answers,
    pub(crate) runs: &'a Runs,
    pub(crate) attempts: &'a Attempts,
    /// The open operations of the storage nodes.
    pub(crate) open: &'a [Activity],
    /// Why this reconcile changes no role and restarts no gateway.
    pub(crate) paused: Option<String>,
    /// F25: why the federation lets no gateway of this site be evicted.
    pub(crate) lacks_turn: Option<String>,
    /// On a Writer: what the gateways of the other sites need.
    pub(crate) requests: &'a [StagedChange],
    /// The Pod that the rollout names.
    pub(crate) named: NamedPod,
    pub(crate) timings: &'a Timings,
    pub(crate) now: Time,
}

impl<'a> GatewayFacts<'a> {
    pub(super) const fn view(&self) -> &'a KubernetesView {
        &self.input.observation.kubernetes
    }

    pub(super) fn is_edge(&self) -> bool {
        self.view().cluster.spec.has_remote_storage()
    }

    pub(super) fn zone(&self) -> &'a str {
        self.view().cluster.spec.zone.as_deref().filter(|it| !it.is_empty()).unwrap_or("default")
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.view().cluster.metadata.deletion_timestamp.is_some()
    }

    /// Whether an edge gateway with this identity is a copy. It shares the storage nodes with its original, which gets their changes.
    pub(super) fn is_anothers(&self, id: NodeId) -> bool {
        let tags = self.storage.ok().and_then(|it| it.role(id)).map_or(&[][..], |role| &role.tags);
        self.is_edge()
            && tags.iter().any(|it| it.starts_with(tag::CLUSTER))
            && !tags.contains(&self.cluster.cluster_tag())
    }

    pub(super) fn has_lasted(&self, since: Time, seconds: i64) -> bool {
        self.now.seconds_since(since) >= seconds
    }

    /// The seconds for which requests can finish on a gateway that has left the Service for good.
    pub(super) fn drain(&self) -> i64 {
        self.timings.leaves.min(30)
    }
}

/// The seconds within which a restarted gateway is connected again. Its peers keep their dead connections for up to two minutes.
pub(super) const RECONNECT: i64 = 150;

/// What the storage nodes have answered.
#[derive(Debug, Clone)]
pub(crate) struct Storage {
    pub(crate) core: Core,
    /// The own view of each storage node that was asked.
    pub(crate) views: BTreeMap<NodeId, PeerView>,
    /// The Admin APIs of those nodes.
    pub(crate) endpoints: Vec<Endpoint>,
    pub(crate) factor: usize,
    /// The host of `connectTo.adminApiEndpoint`. `None` if the storage nodes run in this Kubernetes cluster.
    pub(crate) host: Option<String>,
}

impl Storage {
    /// The storage nodes that have reached this node within so many seconds.
    pub(super) fn hearing(&self, id: NodeId, within: u64) -> BTreeSet<NodeId> {
        let hears = |viewer: NodeId, view: &PeerView| {
            viewer == id || view.heard.get(&id).is_some_and(|ago| *ago < within.min(GATEWAY_SILENCE))
        };
        self.views.iter().filter(|(viewer, view)| hears(**viewer, view)).map(|(viewer, _)| *viewer).collect()
    }

    pub(super) fn hears(&self, id: NodeId) -> bool {
        !self.hearing(id, GATEWAY_SILENCE).is_empty()
    }

    pub(super) fn role(&self, id: NodeId) -> Option<&Role> {
        self.core.layout.roles.get(&id)
    }
}

/// What was read beyond the view of the storage nodes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Answers {
    /// Of each gateway that has answered.
    pub(crate) own: BTreeMap<NodeId, OwnView>,
    /// The rows of the full tables on each witness that has no push under way. They are read before those of the gateways.
    pub(crate) pushed: BTreeMap<NodeId, Vec<u64>>,
    /// One storage node, and its failed table syncs with each gateway. They are read only twice a minute.
    pub(crate) failed_syncs: Option<(NodeId, BTreeMap<NodeId, u64>)>,
}

/// What a gateway says about itself.
#[derive(Debug, Clone)]
pub(crate) struct OwnView {
    pub(crate) version: LayoutVersion,
    pub(crate) nodes: BTreeMap<NodeId, NodeState>,
    /// Its layout and its factor. They are not read from a gateway that is connected and has a role in the same version.
    pub(crate) layout: Option<(Layout, Option<usize>)>,
    /// The rows of its full tables. They are read only to admit it.
    pub(crate) rows: Option<Vec<u64>>,
}

/// What is remembered of each process. Losing it delays a decision by some seconds.
pub(crate) type Runs = BTreeMap<Incarnation, Run>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Run {
    pub(super) first_seen: Time,
    /// Since when it has not been connected as it should be.
    pub(super) failing_since: Option<Time>,
    /// While it waits for its keys: since when each storage node has reached it without a break.
    pub(super) reached_since: BTreeMap<NodeId, Time>,
    /// The last count of failed syncs, and the storage node that it is from.
    pub(super) failed_syncs: Option<(NodeId, u64)>,
    /// At how many readings in a row that count has risen although the connection worked.
    pub(super) rises: u8,
}

impl Run {
    /// The storage nodes that have begun a push of their tables since they reached it, unless an earlier push still runs.
    pub(crate) fn witnesses(&self, now: Time) -> impl Iterator<Item = NodeId> + '_ {
        self.reached_since
            .iter()
            .filter(move |(_, since)| now.seconds_since(**since) >= PUSH_BEGINS)
            .map(|(id, _)| *id)
    }
}
