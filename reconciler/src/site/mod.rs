//! Pools: membership, the site's workloads, and the layout that contains its members.
//!
//! [`step`] is a pure function from one observation to actions and a status. Each action is independent, so a process
//! that is killed between two actions resumes from its next observation. An idle site produces no actions.

pub mod clients;
pub mod compare;
pub mod condition;
pub mod connect;
pub mod disks;
pub mod gate;
pub mod identity;
pub mod image;
pub mod layout;
pub mod lifecycle;
mod lifecycle_guard;
pub mod membership;
pub mod model;
pub mod node_status;
mod placement;
pub mod record;
pub mod render;
pub mod rolling;
pub(crate) mod running;
pub mod secrets;
pub mod speed;
pub mod status;
mod template;
mod unscheduled;
mod upgrade;
pub mod workers;
pub mod workloads;

pub mod spec;

#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_crds::conditions::{OF_THE_FULL_OPERATOR, PoolsReason};
use holdfast_crds::ids::{NodeId, Pair};
use holdfast_crds::running::RunningConfig;
use holdfast_crds::v1beta2::GarageCluster;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;

use crate::act::{Action, Outcome};
use crate::observe::{KubernetesView, Observation, Requests};
use crate::rollout;
use condition::{Condition, Problem};
use membership::Members;
pub use model::Settings;
use model::Site;
use record::Record;

/// What the shell remembers between passes. It spares calls; losing it costs nothing else.
#[derive(Debug, Clone, Default)]
pub struct Memory {
    /// What each running process answered to `GetNodeInfo?node=self` (see [`identity::unread`]).
    pub identities: BTreeMap<Incarnation, NodeId>,
    /// Worker variables that were set on a process since its start, with their values.
    pub variables: BTreeMap<Incarnation, BTreeMap<String, String>>,
    /// What the API server refused of the last pass, by object: told in the next.
    pub refused: BTreeMap<String, String>,
    /// Whether each run was seen to serve, so that not everybody is asked in every pass.
    pub seen: clients::Seen,
    /// What clients had asked of each node at an earlier look.
    pub requests: BTreeMap<NodeId, Requests>,
}

/// One run of a process: another Pod, another address or a restart of the container is another run, and
/// may be another identity.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation {
    /// UID of the Pod.
    pub pod_uid: String,
    /// Restarts of its `garage` container.
    pub restarts: i32,
    /// The Pod's address.
    pub address: std::net::IpAddr,
}

/// What [`step`] decides from.
pub struct Input<'a> {
    /// What this pass saw.
    pub observation: &'a Observation,
    /// What the processes answered.
    pub memory: &'a Memory,
    /// The pair that is held out of service: ordinary activation skips it.
    pub held: Option<&'a Pair>,
    /// The process's settings.
    pub settings: &'a Settings,
    /// 32 fresh random bytes, used only where the site's RPC secret is generated.
    pub entropy: &'a [u8; 32],
}

/// What [`step`] decided.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct PoolStep {
    /// What to do, in this order. Each one is safe on its own; after a failure the rest may go on.
    pub actions: Vec<Action>,
    /// Which actions set a worker variable: index in `actions` -> run of the process. The shell notes the
    /// executed ones in [`Memory::variables`].
    pub variables: BTreeMap<usize, Incarnation>,
    /// The next [`Memory::seen`].
    pub seen: clients::Seen,
    /// The next [`Memory::requests`].
    pub requests: BTreeMap<NodeId, Requests>,
    /// `NodeLocalPoolsReady`; `None` removes it (no pools, or not managed here).
    pub condition: Option<Condition>,
    /// What a roll has to know; `None` where pools are not run here.
    pub rolling: Option<rollout::Pools>,
    /// The next `status.runningConfig`; `None` removes it.
    pub running: Option<RunningConfig>,
    /// What the pools fill in the GarageCluster's status; `None` leaves those fields alone.
    pub status: Option<status::ClusterPart>,
    /// Conditions that another operator left: where this product runs the whole site, nobody renews them.
    pub left_behind: &'static [&'static str],
    /// Another pass is due then at the latest, because time alone changes something.
    pub wake_after: Option<jiff::SignedDuration>,
}

impl PoolStep {
    /// Asks for another pass within this time.
    fn wake_within(&mut self, time: jiff::SignedDuration) {
        self.wake_after = Some(self.wake_after.map_or(time, |other| other.min(time)));
    }

    /// Whether a pass has to look soon at what became of the actions. Two members that cannot reach each other are introduced in
    /// every pass, and are no reason for one.
    pub fn changes_anything(&self) -> bool {
        self.actions.iter().any(|action| !matches!(action, Action::ConnectNodes { .. }))
    }

    /// Notes what became of `actions[index]`: a worker variable that was set is not set again in the same run
    /// of the process.
    pub fn note(&self, index: usize, outcome: &Outcome, memory: &mut Memory) {
        if let (Some(run), true, Some(Action::SetWorkerVariable { variable, value, .. })) =
            (self.variables.get(&index), outcome.executed(), self.actions.get(index))
        {
            memory.variables.entry(run.clone()).or_default().insert(variable.clone(), value.clone());
        }
    }
}

/// Names of the Secrets that a pass must read for the pools of this cluster, given those that it has
/// (`secrets::to_read`); none where pools are not run here.
pub fn secrets_to_read(
    cluster: &GarageCluster,
    settings: &Settings,
    have: &BTreeMap<String, Arc<Secret>>,
) -> BTreeSet<String> {
    let view = spec::ClusterView::new(cluster);
    if !settings.manage || view.is_handle() || !view.has_pools() {
        return BTreeSet::new();
    }
    let Ok(site) = spec::read(&view, settings) else { return BTreeSet::new() };
    let kept = running::as_recorded(&site, cluster);
    kept.iter().chain([&site]).flat_map(|site| secrets::to_read(site, have)).collect()
}

/// Takes back what the spec asks for where it would cost data, and says so.
pub fn keep(
    site: &mut Site,
    kubernetes: &KubernetesView,
    records: &BTreeMap<Pair, Record>,
    problems: &mut Vec<Problem>,
) {
    image::keep(site, kubernetes, records, problems);
    disks::keep(site, kubernetes, records, problems);
    running::keep(site, kubernetes, records, problems);
    running::keep_logging(site, kubernetes, problems);
    placement::keep(site, kubernetes, records, problems);
    upgrade::keep(site, kubernetes, records);
}

/// Plans one pass of the pools.
pub fn step(input: &Input<'_>, now: Timestamp) -> PoolStep {
    let kubernetes = &input.observation.kubernetes;
    let cluster = spec::ClusterView::new(&kubernetes.cluster);
    if !input.settings.manage || cluster.is_deleted() || cluster.is_handle() || !cluster.has_pools() {
        return PoolStep::default();
    }
    PoolStep { running: running::observe(kubernetes), ..plan(input, &cluster, now) }
}

fn plan(input: &Input<'_>, cluster: &spec::ClusterView<'_>, now: Timestamp) -> PoolStep {
    let kubernetes = &input.observation.kubernetes;
    if cluster.is_suspended() {
        return refused(
            PoolsReason::Suspended,
            "maintenance.suspended is set: the operator changes nothing and launches no repair; unset it \
             to continue",
        );
    }
    let mut site = match spec::read(cluster, input.settings) {
        Ok(site) => site,
        Err((reason, message)) => return refused(reason, &message),
    };
    if let Some(why) = &kubernetes.unread {
        return refused(PoolsReason::NotObserved, why);
    }
    let Some(records) = record::read_all(kubernetes) else {
        return refused(PoolsReason::NotObserved, "the GarageNodes could not be read");
    };

    let mut step = PoolStep::default();
    let mut problems: Vec<Problem> = Vec::new();
    keep(&mut site, kubernetes, &records, &mut problems);
    if !site.not_managed.is_empty() {
        problems.push(Problem::new(
            PoolsReason::NotManaged,
            format!(
                "this operator does not run {}; it runs only the node-local pools, which are unaffected",
                site.not_managed.join(" and ")
            ),
        ));
    }

    problems.extend(input.memory.refused.iter().map(|(target, why)| {
        Problem::new(PoolsReason::ConfigurationInvalid, format!("the API server refuses {target}: {why}"))
    }));

    let secrets = match secrets::plan(
        &site,
        cluster.annotations(),
        &kubernetes.secrets,
        input.entropy,
        cluster.resource_version(),
    ) {
        secrets::Plan::Ready(ready, actions) => {
            step.actions.extend(actions);
            Some(ready)
        }
        secrets::Plan::Making(actions) => {
            step.actions.extend(actions);
            None
        }
        secrets::Plan::Refused(message) => {
            problems.push(Problem::new(PoolsReason::ConfigurationInvalid, message));
            None
        }
    };
    if let Some(ready) = &secrets {
        workloads::plan(&site, ready, kubernetes, &mut step.actions, &mut problems);
    }

    let members = Members::read(&site, input, &records, &mut problems);
    if secrets.is_some() && !members.stopped {
        workloads::budget(&site, members.all.len(), kubernetes, &mut step.actions, &mut problems);
    }
    let hands = condition::other_hands(cluster, &records, &members);
    problems.extend(hands.iter().cloned());
    members.plan(&site, input, hands.is_empty(), &mut step, &mut problems);
    if hands.is_empty() {
        lifecycle_guard::plan(&site, &members, input, now, &mut step.actions);
    }
    let apart = connect::apart(&members, input);
    connect::plan(&members, &apart, input, &mut step.actions);
    workers::plan(&site, &members, input, &mut step);
    let refills = speed::plan(&site, &members, input, now, &mut step);
    layout::plan(&site, &members, input, cluster, hands.is_empty(), &mut step.actions, &mut problems);
    clients::plan(&members, input, now, &mut step, &mut problems);
    if let Some(time) = condition::waiting(&site, &members, input, now, &mut problems) {
        step.wake_within(time);
    }

    step.rolling = Some(rolling::read(&site, &members, input.observation, &step.actions, &problems));
    let mut condition = condition::from_problems(problems, members.all.len());
    condition::note_outdated(&mut condition, &members);
    lifecycle_guard::note(&mut condition, &site, &members, input, now);
    upgrade::note(&mut condition, &site, kubernetes);
    condition::note_small(&mut condition, &members, &input.observation.garage);
    condition::note_apart(&mut condition, &apart);
    condition::note_ignored(&mut condition, cluster.annotations());
    if site.not_managed.is_empty() && hands.is_empty() {
        step.left_behind = &OF_THE_FULL_OPERATOR;
    }
    step.status = Some(status::fill(&site, &members, input, &condition, cluster, now));
    step.condition = Some(condition);
    node_status::plan(&site, &members, input, &refills, now, &mut step.actions);
    step
}

/// Nothing is done, and why.
fn refused(reason: PoolsReason, message: &str) -> PoolStep {
    PoolStep {
        condition: Some(condition::from_problems(vec![Problem::new(reason, message.to_owned())], 0)),
        rolling: Some(rollout::Pools::default()),
        ..PoolStep::default()
    }
}
