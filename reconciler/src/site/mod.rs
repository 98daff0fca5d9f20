//! What every site has, whichever backend runs its members: the spec, Secrets, configuration, Services, the layout, refill speed
//! and the status.
//!
//! The planners here are pure functions from a `Roster` to actions. [`crate::site_plan`] calls them in order.
//!
//! A module uses only those above it:
//!
//! | Module | Subject |
//! | --- | --- |
//! | `problem`, `pods` | What planners report, and what a Pod shows |
//! | `desired` | The validated spec |
//! | [`render`] | The objects that the spec describes |
//! | `members` | Records, identities and processes |
//! | [`recovery`] | The history of a recreated GarageCluster |
//! | `resources` | Secrets, Services, disruption budgets and the ServiceMonitor |
//! | `updates` | Changes of image, configuration and tokens |
//! | `runtime` | Garage's layout, connections and workers |
//! | `report` | Conditions and status |

pub(crate) mod desired;
pub mod members;
pub(crate) mod pods;
pub(crate) mod problem;
pub(crate) mod recovery;
pub mod render;
pub(crate) mod report;
pub(crate) mod resources;
pub mod runtime;
pub(crate) mod updates;

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeMap;

use holdfast_crds::ids::{LayoutVersion, MemberName, NodeId};
use holdfast_crds::reports::details::Details;
use holdfast_crds::reports::running::RunningConfig;
use jiff::Timestamp;

use crate::act::{Action, Kind, Outcome, Refusal};
use crate::observe::{Observation, Requests};
use crate::operations::rollout;
pub use desired::model::Settings;
use problem::Condition;

/// What the controller remembers between reconciles. It saves calls, and losing it has no other effect.
#[derive(Debug, Clone, Default)]
pub struct Memory {
    /// What each running process answered to `GetNodeInfo?node=self` (see [`members::identity::unread`]).
    pub identities: BTreeMap<Incarnation, NodeId>,
    /// Worker variables that were set on a process since its start, with their values.
    pub variables: BTreeMap<Incarnation, BTreeMap<String, String>>,
    /// The writes that the API server rejected in the last reconcile, by object. The next one reports them.
    pub refused: BTreeMap<String, String>,
    /// Whether each process was observed to serve, so that not every node is queried in every reconcile.
    pub seen: resources::clients::Seen,
    /// Each node's client request counters at an earlier observation.
    pub requests: BTreeMap<NodeId, Requests>,
    /// What the counters of a process are compared with. Without it, a node that refuses writes is named one reconcile later.
    pub(crate) writes: members::disk_watch::Baselines,
    /// The claims that the API server refused to expand, by name.
    pub unexpanded: BTreeMap<String, Expansion>,
    /// What Garage knows of the site's past.
    pub evidence: recovery::Evidence,
    /// The layout that the only node of the site is known to have on its disk.
    pub saved_layout: Option<(NodeId, LayoutVersion)>,
}

/// An attempt to expand a claim. Many storage classes never allow it, so a refusal is reported and retried only after a while.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expansion {
    pub(crate) claim: String,
    pub(crate) size: String,
    pub(crate) at: Timestamp,
    /// The API server's reason; empty until it has refused.
    pub(crate) refusal: String,
}

/// Identifies one run of a process. A new Pod, a new address or a container restart is a new run, which may have another
/// identity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation {
    /// UID of the Pod.
    pub pod_uid: String,
    /// Restarts of its `garage` container.
    pub restarts: i32,
    /// The Pod's address.
    pub address: std::net::IpAddr,
}

/// What [`step`](crate::site_plan::step) decides from.
pub struct Input<'a> {
    /// What this reconcile saw.
    pub observation: &'a Observation,
    /// What the processes answered.
    pub memory: &'a Memory,
    /// The member that is held out of service, and so is not started.
    pub held: Option<&'a MemberName>,
    /// The process's settings.
    pub settings: &'a Settings,
    /// 32 fresh random bytes, used only where the site's RPC secret is generated.
    pub entropy: &'a [u8; 32],
}

/// What [`step`](crate::site_plan::step) decided.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct SitePlan {
    /// The actions, in order. Each is safe on its own, so the rest may continue after a failure.
    pub actions: Vec<Action>,
    /// The process for each action that sets a worker variable, by its index in `actions`. The controller records the
    /// executed ones in [`Memory::variables`].
    pub variables: BTreeMap<usize, Incarnation>,
    /// Which actions expand a claim, by their index in `actions`.
    pub expansions: BTreeMap<usize, Expansion>,
    /// What decides about evictions.
    pub eviction: Option<resources::eviction::Guard>,
    /// Why no member may be evicted and no machine rebooted: one would not start again.
    pub obstacle: Option<members::obstacle::Obstacle>,
    /// The next [`Memory::seen`].
    pub seen: resources::clients::Seen,
    /// The next [`Memory::requests`].
    pub requests: BTreeMap<NodeId, Requests>,
    /// `NodeLocalPoolsReady`; `None` removes it (no pools, or not managed here).
    pub condition: Option<Condition>,
    /// The facts behind that condition.
    pub details: Details,
    /// The inputs of a rollout. `None` if this operator does not manage the members.
    pub rolling: Option<rollout::Pools>,
    /// The next `status.runningConfig`; `None` removes it.
    pub running: Option<RunningConfig>,
    /// The members' fields in the GarageCluster's status. `None` leaves them unchanged.
    pub status: Option<report::status::MembersStatus>,
    /// Conditions that another operator left, and that nothing updates once this operator runs the whole site.
    pub left_behind: &'static [&'static str],
    /// What the status lost with an earlier GarageCluster, and gets back.
    pub recovered: recovery::Past,
    /// The entries that the ledger in Garage lacks.
    pub ledger: Vec<crate::garage::ledger::Entry>,
    /// The longest delay until the next reconcile, because a timer expires then.
    pub wake_after: Option<jiff::SignedDuration>,
}

impl SitePlan {
    /// Asks for another reconcile within this time.
    pub(crate) fn wake_within(&mut self, time: jiff::SignedDuration) {
        self.wake_after = Some(self.wake_after.map_or(time, |other| other.min(time)));
    }

    /// Whether the effects of the actions must be observed soon. Connection attempts do not count: they are repeated in
    /// every reconcile while two members cannot reach each other. Neither does a new budget or guard Pod: its watch reports
    /// it, and a quota may refuse it for good.
    pub(crate) fn changes_anything(&self) -> bool {
        self.actions.iter().any(|action| match action {
            Action::Create(object) => !matches!(object.kind, Kind::Pod | Kind::PodDisruptionBudget),
            other => !matches!(other, Action::ConnectNodes { .. }),
        })
    }

    /// Records the outcome of `actions[index]`, so that a worker variable is set only once per process.
    pub(crate) fn note(&self, index: usize, outcome: &Outcome, memory: &mut Memory) {
        if let Some(expansion) = self.expansions.get(&index) {
            if let Outcome::NotExecuted(Refusal::Denied { target, message }) = outcome {
                memory.refused.remove(target);
                let refused = Expansion { refusal: message.clone(), ..expansion.clone() };
                memory.unexpanded.insert(expansion.claim.clone(), refused);
            } else if outcome.executed() {
                memory.unexpanded.remove(&expansion.claim);
            }
        }
        if let (Some(run), true, Some(Action::SetWorkerVariable { variable, value, .. })) =
            (self.variables.get(&index), outcome.executed(), self.actions.get(index))
        {
            memory.variables.entry(run.clone()).or_default().insert(variable.clone(), value.clone());
        }
    }
}
