//! The rollout to the members, under the verdict on restarts.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::operation::{Kind, Start, Stored};
use holdfast_crds::operations::rollout::{MemberRollout, RenewedMember};
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;

use super::last_edit::LastEdit;
use super::{Answers, Input, Need};
use crate::backend::objects::has_existing_claims;
use crate::observe::kubernetes::is_of_gateway;
use crate::observe::{self, Observation};
use crate::operations::disruption::verdicts::Restart;
use crate::operations::rollout::{self, Facts, First, Member, NamedPod, PodName, Pools, RolloutDecision};
use crate::operations::{conflicts, disruption};
use crate::site::SitePlan;

#[derive(Default)]
pub(super) struct RolloutPlan {
    /// `None` if this operator does not manage the members.
    pub(super) step: Option<RolloutDecision>,
    /// The step depends on whether the site has the turn of its federation.
    pub(super) needs_turn: bool,
}

impl RolloutPlan {
    pub(super) fn member(&self) -> Option<&RenewedMember> {
        self.step.as_ref()?.record.member.as_ref()
    }
}

pub(super) fn stored(cluster: &GarageCluster) -> Option<&MemberRollout> {
    cluster.status.as_ref()?.member_rollout.as_ref()
}

/// What became of the Pod that the record of a rollout names. Where the cache has it for longer than a deletion takes, the API server
/// is asked.
pub(super) fn named_pod(
    input: &Input<'_>,
    answers: &Answers,
    record: Option<&MemberRollout>,
) -> Result<NamedPod, Need> {
    let uid = record.and_then(|record| Some(&record.member.as_ref()?.pod_uid));
    let Some((uid, pod)) = uid.and_then(|uid| Some((uid, conflicts::live_pod(input.view(), uid)?))) else {
        return Ok(NamedPod::Gone);
    };
    if !record.is_some_and(|record| rollout::is_overdue(record, input.time())) {
        return Ok(NamedPod::Cached { is_there: None });
    }
    let need = || Need::Pod(PodName { name: pod.name_any(), uid: uid.clone() });
    Ok(NamedPod::Cached { is_there: *answers.pods.get(uid).ok_or_else(need)? })
}

pub(super) fn plan(
    input: &Input<'_>,
    site: &SitePlan,
    verdict: &Restart,
    next: &Stored<'_>,
    named: NamedPod,
    notice: i64,
) -> RolloutPlan {
    let Some(rolling) = &site.rolling else { return RolloutPlan::default() };
    let first = first(input.cluster(), next);
    // An obstacle keeps the next member running. The last one still counts as returned, because the gateways wait for that.
    let decide = |lacks_turn: Option<String>| {
        let obstacle = rolling.obstacle.clone().or_else(|| verdict.no_majority.clone()).or(lacks_turn);
        step(input, &Pools { obstacle, ..of_members(input, rolling) }, verdict, first.clone(), named, notice)
    };
    let with_turn = decide(None);
    let without =
        input.federation.as_ref().map(|_| decide(Some(verdict.lacks_turn.clone().unwrap_or_default())));
    RolloutPlan {
        needs_turn: without.as_ref().is_some_and(|without| *without != with_turn),
        step: without.filter(|_| verdict.lacks_turn.is_some()).or(Some(with_turn)),
    }
}

/// Leaves out the gateways, whose own rollout gives them the new tokens.
fn of_members(input: &Input<'_>, all: &Pools) -> Pools {
    let is_gateway = |name: &String| {
        input.view().pods.iter().any(|it| is_of_gateway(&it.metadata) && it.name_any() == *name)
    };
    let mut members = all.clone();
    if let Some(tokens) = members.tokens.as_mut().filter(|_| input.gateways.is_some()) {
        tokens.old.retain(|old| !is_gateway(&old.pod));
    }
    members
}

fn step(
    input: &Input<'_>,
    site: &Pools,
    verdict: &Restart,
    first: Option<First>,
    named: NamedPod,
    notice: i64,
) -> RolloutDecision {
    let cluster = input.cluster();
    let alone = only_member(site, input.observation).filter(|_| site.lacks_defaults && !site.by_hand);
    let is_up =
        |member: &Member| if member.is_up { Ok(()) } else { Err(format!("{} is not up", member.pair)) };
    let facts = Facts {
        now: input.time(),
        generation: cluster.metadata.generation.unwrap_or_default(),
        observed_generation: cluster.status.as_ref().and_then(|status| status.observed_generation),
        pools: site,
        allowed: alone.map_or_else(|| verdict.is_whole.clone(), is_up),
        no_spare: disruption::needs_every_node(input.view()).filter(|_| alone.is_none()),
        leaves: notice,
        named,
        first,
        shared_with: &shared_with(site, input.observation),
        copies: &input.snapshots,
    };
    let existing = has_existing_claims(input.view());
    let previous = cluster.rollout_after_upgrade(existing).map(|record| leave_to_rebuild(record, cluster));
    let previous = previous.map(|record| LastEdit::of(input.stored, input.cluster()).settle(record));
    let mut step = rollout::step(&facts, previous.as_ref());
    // X9: its restart of all members must not bring another Garage version.
    if cluster.factor_change_under_way().is_some() {
        (step.copy, step.record.prepared_image) = (None, None);
    }
    // An unreadable Secret is no sign of an old token, unless one was in use.
    step.old_token = step
        .old_token
        .filter(|it| it.is_true() || cluster.condition(ConditionType::OldTokenAccepted).is_some());
    step
}

/// N205: the member of a site that has no other storage node. Safer defaults are worth one short interruption, and nothing has to
/// catch up after it.
fn only_member<'p>(site: &'p Pools, observation: &Observation) -> Option<&'p Member> {
    let [member] = site.members.as_deref()? else { return None };
    let core = observation.garage.core.as_ref().ok()?;
    observe::evaluate::storage_nodes(core).map(Some).eq([member.node]).then_some(member)
}

/// A request from the administrator that takes priority over a rollout. An operation of the whole site does so until its end is
/// stored, and the verdict covers the reconcile in which it begins.
fn first(cluster: &GarageCluster, next: &Stored<'_>) -> Option<First> {
    let mut stored = Stored::new(cluster, []);
    (stored.maintenance, stored.redundancy) = (next.maintenance, next.redundancy);
    let open = stored.activities();
    let first = Start::of(Kind::Rollout).waits_for(&open)?;
    let returning = next
        .maintenance
        .filter(|it| it.is_under_way() && !it.is_off() && cluster.factor_change_under_way().is_none());
    Some(First {
        what: first.what.clone(),
        is_under_way: first.is_disruptive(),
        waits_for: returning
            .and_then(|maintenance| maintenance.successor().or_else(|| maintenance.member_name())),
    })
}

/// All storage nodes of the layout, if some are not members of this site. A site that takes no turns may then run a rollout too.
fn shared_with(site: &Pools, observation: &Observation) -> BTreeSet<NodeId> {
    let garage = &observation.garage;
    let Some(core) = garage.core.as_ref().ok().filter(|_| !garage.other_sites.is_coordinated) else {
        return BTreeSet::new();
    };
    let own: BTreeSet<NodeId> = site.members.iter().flatten().filter_map(|member| member.node).collect();
    let all: BTreeSet<NodeId> = observe::evaluate::storage_nodes(core).collect();
    if all.is_subset(&own) { BTreeSet::new() } else { all }
}

/// U8: a rebuild gives each member a new Pod, so the edit that changes the engine starts no rollout, also not during a pause.
fn leave_to_rebuild(mut record: MemberRollout, cluster: &GarageCluster) -> MemberRollout {
    if let Some(rebuild) = cluster.member_rebuild().filter(|_| cluster.other_engine().is_some()) {
        record.settled_generation = record.settled_generation.max(rebuild.generation);
    }
    record
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    #[test]
    fn the_edit_of_a_rebuild_starts_no_rollout_while_a_member_has_the_old_engine() {
        let settled = |running: &str| {
            let running = json!({"databaseEngine": running, "replicationFactor": 3, "consistencyModes": []});
            let cluster = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {},
                "spec": {"database": {"engine": "sqlite"}},
                "status": {"runningConfig": running, "memberRebuild": {"engine": "sqlite", "generation": 5}}});
            let record = MemberRollout { settled_generation: 4, ..MemberRollout::default() };
            leave_to_rebuild(record, &serde_json::from_value(cluster).unwrap()).settled_generation
        };
        assert_eq!([settled("lmdb"), settled("sqlite")], [5, 4]);
    }
}
