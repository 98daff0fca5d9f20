//! `status.catchUp`. It holds no counter that clients raise, so a busy site costs no status write.
#![expect(missing_docs, reason = "the format is internal, so only what its name does not say is documented")]

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Not;

use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
use crate::reports::disruption::Disruption;
use crate::reports::status::Time;
use crate::resources::v1beta2::{CatchUp, GarageCluster};

#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct CatchUpRecord {
    pub queues: QueueWatch,
    /// Absent on a site that needs every node.
    pub history: Option<History>,
    /// Since when `DisruptionAllowed` has not been True.
    pub withheld_since: Option<Time>,
}

impl CatchUpRecord {
    /// The stored record; `None` if the spec asks for the timers. One of another release counts as empty, so the timers apply.
    pub fn of(cluster: &GarageCluster) -> Option<Self> {
        let stored = cluster.status.as_ref().and_then(|status| status.catch_up.as_ref());
        (cluster.spec.catch_up() == CatchUp::Evidence).then(|| stored.cloned().unwrap_or_default())
    }

    /// The record after every node has accepted the launch of its round.
    #[must_use]
    pub fn launched(mut self, now: Time) -> Self {
        if let Some(round) = self.history.as_mut().and_then(|it| it.round.as_mut()) {
            (round.stage, round.stage_since) = (Stage::Syncing, now);
        }
        self
    }
}

/// What has happened since the site last caught up.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct History {
    /// A copy of `status.disruption.disturbedAt`. It differs after a release that does not keep this record.
    pub disturbed_at: Option<Time>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub doubts: BTreeSet<Doubt>,
    /// The nodes that were down or have restarted since all were last up together.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub away: BTreeSet<NodeId>,
    pub nodes: BTreeMap<NodeId, Node>,
    /// A disturbance was observed, so a round may be launched.
    #[serde(skip_serializing_if = "Not::not")]
    pub needs_round: bool,
    /// The launches since a round last ended.
    pub launches: i32,
    /// The rounds that have ended since a node was last absent.
    pub rounds: i32,
    pub round: Option<Round>,
    /// A key, bucket, alias or token may have changed since `push` began, or since the last one did.
    #[serde(skip_serializing_if = "Not::not")]
    pub keys_changed: bool,
    pub push: Option<Push>,
}

/// N170: an event after which a round and its block checks are not enough. The order is that of relevance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Doubt {
    Metadata,
    Hold,
    FileSystem,
    FullDisk,
    Crash,
    NewImage,
    RefusedWrite,
    BlockErrors,
    Mode,
    Layout,
    Unobserved,
    SeveralAway,
}

impl Doubt {
    pub const fn cause(self) -> &'static str {
        match self {
            Self::Metadata => "a node may have lost metadata",
            Self::Hold => "a member was held or replaced",
            Self::FileSystem => "the size of a file system has changed",
            Self::FullDisk => "a disk was full",
            Self::Crash => {
                "a member restarted in its Pod soon after its last start or during a rollout, and may crash again"
            }
            Self::NewImage => "a member is the first to run a new image, which may yet fail",
            Self::RefusedWrite => "a node has refused a write",
            Self::BlockErrors => "a node has reported a missing block",
            Self::Mode => "a node runs or ran with another consistencyMode than consistent",
            Self::Layout => "the layout is new or has changed",
            Self::Unobserved => {
                "the site has not caught up since the operator began to collect evidence for it"
            }
            Self::SeveralAway => "several nodes were down or restarted at once",
        }
    }

    /// Whether every missing block is in a queue after a round. A node queues none for the references that it already had.
    pub const fn shows_in_queues(self) -> bool {
        matches!(self, Self::RefusedWrite | Self::BlockErrors | Self::Mode | Self::Layout | Self::SeveralAway)
    }
}

/// One storage node or gateway at the last observation. Earlier releases stored further fields, which are ignored.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Node {
    pub process: Option<String>,
    /// A digest of its image.
    pub image: Option<String>,
    pub data_total: Option<i64>,
    pub metadata_total: Option<i64>,
    pub refused: u64,
    pub key_changes: u64,
    /// When its last restart was observed.
    pub restarted_at: Option<Time>,
    /// When its peers first heard it after its last outage.
    pub returned_at: Option<Time>,
}

/// N168: one tables repair on every storage node.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Round {
    pub began_at: Time,
    pub stage: Stage,
    pub stage_since: Time,
    /// The nodes that have completed the stage. In `Ended`, those that have run the checks of the blocks that they missed.
    pub done: BTreeSet<NodeId>,
    /// The failed calls and the table workers' errors of all nodes, apart from timeouts.
    pub failures: u64,
    /// The calls to each storage node that have timed out.
    pub timeouts: BTreeMap<NodeId, u64>,
    /// Every node has the keys that any had when the round began.
    pub has_keys: bool,
    /// The rest of N169 was observed too.
    pub allows_stop: bool,
    pub empty_since: Option<Time>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    Hashing,
    Syncing,
    /// Each node was idle once. That can also be the instant between two syncs.
    Confirming,
    Ended,
}

/// The wait for Garage's own sync of keys, buckets, aliases and tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Push {
    pub since: Time,
    pub failures: u64,
}

/// What a proof that may end early keeps between two observations.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct QueueWatch {
    /// The record of N31, for a site that has no `status.disruption`.
    pub comparison: Option<Disruption>,
    /// The new identity whose role was the last disturbance.
    pub newcomer: Option<NodeId>,
    /// The first of the successive observations of empty queues in this quiet period.
    pub empty_since: Option<Time>,
}
