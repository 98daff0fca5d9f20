//! `status.memberHealth`: the signs that a member's disk is failing, and the thresholds that apply to them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
use crate::reports::status::Time;

const DAY: i64 = 86_400;
/// Garage begins a scrub 25 to 35 days after the last one has ended. This leaves ten days for the scrub itself.
pub const SCRUB_OVERDUE_DAYS: i64 = 45;
/// For how long corrupt blocks count as a current fault. Garage's counts cannot be reset.
pub(crate) const RECENT_CORRUPTION_DAYS: i64 = 7;
/// The name of the worker that scrubs.
pub const SCRUB_WORKER: &str = "Block scrub worker";
/// The share of a file system from which its usage is reported.
pub const NEARLY_FULL_PERCENT: u64 = 80;

/// The signs of a failing disk on one storage node. A value that was never observed is unset, not 0.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberHealth {
    /// The node's identity.
    pub node_id: NodeId,
    /// Whether the node responded to the last poll. If not, the other fields keep their previous values.
    pub observed: bool,
    /// The number of corrupt blocks that reads and scrubs have found on this identity. It is approximate, and never falls.
    #[schemars(range(min = 0))]
    pub corrupt_blocks: Option<i64>,
    /// When that number was last seen to rise.
    pub last_corruption_at: Option<Time>,
    /// The internal state that carries that number across a restart of Garage.
    pub counters: Option<CorruptionCounters>,
    /// What the node's scrub worker is doing.
    pub scrub: Option<ScrubState>,
    /// When the last scrub completed.
    pub last_scrub_at: Option<Time>,
    /// Whether Garage reports that it has never completed a scrub.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub never_scrubbed: bool,
    /// Since when the node has been observed without a completed scrub.
    pub unscrubbed_since: Option<Time>,
    /// The background workers that keep failing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub failing_workers: Vec<FailingWorker>,
}

/// Garage's two counts of corrupt blocks overlap: one covers reads and scrubs until a restart, and the other only scrubs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CorruptionCounters {
    /// Identifies the Garage process.
    pub process: String,
    /// The corrupt blocks that were found before it started.
    pub before_process: i64,
    /// The count of the scrub worker when it started.
    pub scrubs_before_process: i64,
    /// The last count of the scrub worker.
    pub scrubs: i64,
}

/// `memberHealth[].scrub`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ScrubState {
    /// It waits for the next scrub.
    Idle,
    /// A scrub is running.
    Running,
    /// A scrub is paused.
    Paused,
    /// The node runs no scrub worker.
    Disabled,
}

/// A background worker of Garage that keeps failing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailingWorker {
    /// Its name.
    pub name: String,
    /// Its error when it was first seen to fail, shortened.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl MemberHealth {
    /// The record of a node about which nothing is known.
    pub const fn unknown(node_id: NodeId) -> Self {
        Self {
            node_id,
            observed: false,
            corrupt_blocks: None,
            last_corruption_at: None,
            counters: None,
            scrub: None,
            last_scrub_at: None,
            never_scrubbed: false,
            unscrubbed_since: None,
            failing_workers: Vec::new(),
        }
    }

    /// Whether a scrub should have completed by now. `None` if that is unknown, or if scrubs are disabled.
    pub fn is_scrub_overdue(&self, now: Time) -> Option<bool> {
        let since = self.last_scrub_at.or(self.unscrubbed_since)?;
        (self.scrub != Some(ScrubState::Disabled))
            .then(|| now.seconds_since(since) > SCRUB_OVERDUE_DAYS * DAY)
    }

    /// The end of the last scrub for a metric: seconds since the epoch, and 0 before the first.
    pub fn scrub_timestamp(&self) -> Option<i64> {
        self.last_scrub_at.map(Time::as_second).or(self.never_scrubbed.then_some(0))
    }

    /// When corrupt blocks were last found, if that was recently.
    pub fn recent_corruption(&self, now: Time) -> Option<Time> {
        self.last_corruption_at.filter(|at| now.seconds_since(*at) <= RECENT_CORRUPTION_DAYS * DAY)
    }
}
