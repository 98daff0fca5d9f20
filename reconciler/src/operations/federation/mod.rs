//! Connects the sites of a federation, and lets one of them at a time take a member down. Pure. The rules are in
//! `docs/src/internals/rules/federation.md`.
//!
//! Each site keeps one report in the ledger in Garage. A reconcile first reads all reports into a [`Survey`], which tells the other
//! decisions what they may do. After them, [`step`] decides what this site needs of the turn, and what it reports.

mod connect;
mod external;
mod layout;
mod lost;
pub(crate) mod probe;
mod report;
mod reports;
mod spread;
mod survey;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod turn;

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::names::annotation::cluster::REQUEST_TURN;
use holdfast_crds::operations::federation::{ALWAYS, Federation, RequestedTurn, SiteReport, Turn, TurnPhase};
use holdfast_crds::operations::removal::{self, Removal};
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_crds::reports::conditions::{
    Condition, DisruptionReason, FederationReason, FederationVerifiedReason, OutOfServiceReason, cut,
};
use holdfast_crds::reports::status::Time;
use k8s_openapi::api::core::v1::Pod;

pub(crate) use self::connect::Attempts;
pub(crate) use self::external::{are_dormant, join};
pub(crate) use self::layout::needs_turn;
use self::probe::Probe;
use self::report::Findings;
pub(crate) use self::survey::{Sources, Survey, is_federated};
use crate::act::Action;
use crate::act::Dial;
use crate::garage::ledger::Write;
use crate::garage::{Endpoint, StagedChange};
use crate::observe::kubernetes::is_of_gateway;
use crate::observe::{KubernetesView, Observation, evaluate};
use crate::operations::maintenance::ServiceStep;
use crate::operations::proof::{ProofDecision, Timings};
use crate::site::{self, pods};

/// The most nodes or problems in one message.
const NAMED: usize = 4;

/// The seconds after which a site repeats an unchanged report, so that the others can tell that it is current.
const fn heartbeat(timings: &Timings) -> i64 {
    timings.silence
}

/// The seconds after which a site gives up a requested turn that nothing has used.
const fn patience(timings: &Timings) -> i64 {
    6 * timings.leaves
}

/// Whether anything on record says that the site has had a layout. One that its members do not show may only be out of sight.
fn had_a_layout(view: &KubernetesView) -> bool {
    let has_role = |node: &holdfast_crds::resources::node::GarageNode| {
        node.status.as_ref().is_some_and(|status| status.in_layout)
    };
    view.cluster.status.as_ref().and_then(|status| status.layout_version) > Some(0)
        || view.garage_nodes.as_ref().is_none_or(|nodes| nodes.values().any(|node| has_role(node)))
}

/// What the site's own checks have decided about disruptions.
#[derive(Debug, Clone, Copy, Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Local {
    /// Every storage node is up, and the members have caught up.
    pub(crate) is_caught_up: bool,
    /// That is not so yet, but is expected without an administrator.
    pub(crate) is_recovering: bool,
    /// Apart from the turn, one member may go down.
    pub(crate) may_disrupt: bool,
    /// A rollout would restart a member if it had the turn.
    pub(crate) would_restart: bool,
    /// A rollout has named a member, or is deleting its Pod.
    pub(crate) is_restarting: bool,
    /// The member that a rollout has restarted has not caught up yet.
    pub(crate) is_returning: bool,
    /// A hold or a replacement is under way.
    pub(crate) is_serviced: bool,
    /// A disruption budget allows an eviction.
    pub(crate) has_open_budget: bool,
}

/// The inputs of [`step`].
pub(crate) struct Input<'a> {
    pub(crate) site: &'a site::Input<'a>,
    pub(crate) survey: &'a Survey,
    pub(crate) probes: &'a [Probe],
    pub(crate) attempts: &'a Attempts,
    pub(crate) endpoints: &'a [Endpoint],
    pub(crate) proof: &'a ProofDecision,
    pub(crate) local: Local,
    /// The members or the gateways need a change of roles.
    pub(crate) changes_roles: bool,
    pub(crate) maintenance: &'a ServiceStep,
    /// E8: what the roles of the gateways need from the Writer. `None` if that is not known.
    pub(crate) gateway_roles: Option<&'a [StagedChange]>,
    pub(crate) timings: &'a Timings,
}

/// What [`step`] decided.
#[derive(Debug)]
pub(crate) struct Decision {
    /// The next `status.federation`.
    pub(crate) record: Federation,
    pub(crate) ready: Condition<FederationReason>,
    pub(crate) verified: Condition<FederationVerifiedReason>,
    /// What `DisruptionAllowed` must say instead of True.
    pub(crate) withheld: Option<Condition<DisruptionReason>>,
    /// What it must add to a True.
    pub(crate) note: String,
    pub(crate) layout: layout::Guarded,
    /// They depend on nothing that is stored.
    pub(crate) dials: Vec<Dial>,
    /// To be performed after the status write has succeeded, until one is not executed.
    pub(crate) swap: Vec<Action>,
    /// F23: the layout version that is declared synced, after the status write has succeeded.
    pub(crate) waiver: Option<LayoutVersion>,
    /// The writes to external GarageNodes.
    pub(crate) actions: Vec<Action>,
    /// To be performed after the status write has succeeded.
    pub(crate) writes: Vec<Write>,
    pub(crate) wake_after: Duration,
}

/// Decides one reconcile.
pub(crate) fn step(input: &Input<'_>, now: Time) -> Decision {
    let (survey, observation) = (input.survey, input.site.observation);
    let cluster = &observation.kubernetes.cluster;
    let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    let factor = running.map_or(cluster.spec.replication_factor().into(), |it| it.replication_factor);
    let factor = usize::try_from(factor).unwrap_or_default();
    let (mut record, mut findings) = (survey.record.clone(), Findings::default());

    let Input { probes, attempts, endpoints, .. } = *input;
    let dials =
        connect::Connector { observation, survey, probes, attempts, endpoints, factor }.plan(&mut findings);
    let actions = external::follow(survey, observation, now, &mut findings);
    record.own.zones = external::zones(input.site, now).unwrap_or(record.own.zones);
    record.for_writer = external::for_writer(survey, input.site, input.timings.writeback, now, &mut findings);
    if let Some(changes) = input.gateway_roles {
        let describe = |it: &StagedChange| (it.id, it.role.clone().map(|role| (role.zone, role.tags)));
        record.own.gateway_roles = changes.iter().map(describe).collect();
    }

    let guarded = layout::guard(input);
    guarded
        .waits
        .iter()
        .for_each(|why| findings.remark(format!("a change of the layout waits, because {why}")));
    let swap = layout::serve(survey, observation, factor, now);
    record.own.objection = swap.as_ref().err().map(|why| cut(why.clone(), 500));
    record.own.swap.clone_from(&guarded.swap);

    let lost = lost::step(input, factor, &mut record, now, &mut findings);
    spread::report(observation, &mut record, input.timings, now, &mut findings);

    let (withheld, note) = follow_turn(input, &guarded, &mut record, now);
    describe_site(input, &mut record.own);
    let stored = cluster.federation().map(|it| &it.own);
    let is_due = record
        .own
        .reported_at
        .is_none_or(|at| !(0..heartbeat(input.timings)).contains(&now.seconds_since(at)));
    if is_due || stored != Some(&record.own) {
        (record.own.sequence, record.own.reported_at) = (record.own.sequence.saturating_add(1), Some(now));
    }

    let mut writes = Vec::new();
    if survey.unread.is_none() {
        // Until the version has settled, a write also needs a majority of the old one.
        let given_up =
            survey.unrecorded.iter().filter(|_| record.acknowledged_at.is_none() && lost.actions.is_empty());
        writes.extend(given_up.map(|id| Write::Create(reports::lost_entry(&record.own, *id))));
        writes.extend(reports::writes(&record.own, &survey.published));
    }
    let is_active = !dials.is_empty()
        || !record.lost_nodes.is_empty()
        || survey.unread.is_some()
        || record.sites().any(|site| site.turn.is_some());
    let mut decision = Decision {
        ready: findings.condition(survey, &record, observation),
        verified: report::verified(survey, &record.own),
        record,
        withheld,
        note,
        layout: guarded,
        dials,
        swap: if lost.actions.is_empty() { swap.unwrap_or_default() } else { lost.actions },
        waiver: lost.waiver,
        actions,
        writes,
        wake_after: Duration::from_secs(if is_active { 5 } else { 15 }),
    };
    if cluster.spec.is_suspended() {
        (decision.dials, decision.swap, decision.waiver, decision.actions, decision.writes) =
            Default::default();
    }
    decision
}

/// Fills in what the other sites cannot see.
fn describe_site(input: &Input<'_>, own: &mut SiteReport) {
    let Observation { kubernetes: view, garage } = input.site.observation;
    own.caught_up = input.local.is_caught_up;
    let redundancy = input.proof.redundancy.as_ref();
    let is_valid = input.proof.condition.as_ref().is_some_and(Condition::is_true);
    let verification = redundancy.and_then(|it| it.verification.as_ref());
    let valid = verification.filter(|it| is_valid && it.layout_version == Some(own.layout_version));
    (own.verified_at, own.proof_started_at) = valid.map_or_default(|it| (it.verified_at, it.started_at));

    let views = garage
        .peer_views
        .iter()
        .flatten()
        .filter(|(id, _)| own.nodes.contains(id) && input.survey.storage.contains(id));
    // The view of a member that is being stopped says nothing about the others.
    let serviced = view.cluster.service().filter(|it| it.is_under_way()).and_then(|it| it.garage_node_id);
    let views = views.filter(|(id, _)| Some(**id) != serviced).filter_map(|(_, view)| view.as_ref().ok());
    let unseen = views.flat_map(|view| input.survey.storage.difference(&view.up).copied());
    let emptied =
        redundancy.into_iter().flat_map(|it| &it.databases).filter(|it| it.suspected_loss.is_some());
    own.doubted_nodes = unseen.chain(emptied.map(|it| it.node_id)).collect::<BTreeSet<NodeId>>();

    let awaits_proof = |it: &Record| it.step == Step::Refill || it.step <= Step::Hold && !it.unverified;
    own.needs_proofs_since = disk_replacement(view).filter(awaits_proof).map(|it| it.step_since);

    own.needs_proofs_after = view.cluster.removal_under_way().and_then(Removal::needed_proof);
    if let Some(nodes) = &view.garage_nodes {
        let leaving = nodes.values().filter(|node| removal::is_requested(&view.cluster, node));
        own.leaving_nodes = leaving.filter_map(|node| node.node_id()).collect();
    }
}

/// The disk replacement that the operator is working on.
fn disk_replacement(view: &KubernetesView) -> Option<Record> {
    Record::of(&view.cluster).ok().flatten().filter(|it| !it.is_over(&view.cluster) && !it.is_paused())
}

/// Whether a Node on which one of these Pods runs is cordoned, as before a drain or a reboot.
fn is_cordoned(view: &KubernetesView, counts: impl Fn(&Pod) -> bool) -> bool {
    let running =
        view.pods.iter().filter(|pod| counts(pod) && site::members::identity::incarnation(pod).is_some());
    let mut nodes = running.filter_map(|pod| view.nodes.get(pods::node_name(pod)?));
    nodes.any(|node| node.spec.as_ref().and_then(|spec| spec.unschedulable) == Some(true))
}

/// F15: asks for the turn, keeps it or gives it up. Returns what `DisruptionAllowed` must say instead of True, and what it adds to one.
fn follow_turn(
    input: &Input<'_>,
    layout: &layout::Guarded,
    record: &mut Federation,
    now: Time,
) -> (Option<Condition<DisruptionReason>>, String) {
    let Input { survey, local, maintenance, .. } = *input;
    let Observation { kubernetes: view, garage } = input.site.observation;
    let waiting = |why: String| {
        Condition::no(DisruptionReason::WaitingForTurn, format!("do not take a node down: {why}"))
    };
    if survey.is_independent() {
        (record.own.turn, record.closed_since, record.requested_turn) = (None, None, None);
        record.own.votes.clear();
        return (survey.bars_disruption().map(waiting), String::new());
    }
    let was_open = record.closed_since.is_none();
    let is_acting = local.is_restarting || local.is_serviced;
    let drains_gateway = survey.gateways_need_turns && is_cordoned(view, |pod| is_of_gateway(&pod.metadata));
    let is_cordoned = is_cordoned(view, pods::is_member_pod);
    let is_used = (was_open || is_acting) && !local.is_caught_up
        || local.is_returning
        || layout.is_wanted && layout.waits.is_none();
    let is_given_up = follow_request(view, record, is_used, patience(input.timings), now) && !is_cordoned;
    // A Node can stay cordoned for good.
    let is_awaited = survey.voters().iter().any(|site| site.turn.is_some());
    let ends = |turn: &Turn| {
        is_used || is_given_up || is_awaited && now.seconds_since(turn.since) >= patience(input.timings)
    };
    if let Some(turn) = record.own.turn.as_mut().filter(|turn| turn.phase == TurnPhase::Held && ends(turn)) {
        turn.phase = TurnPhase::Used;
    }
    let phase = record.own.turn.as_ref().map(|turn| turn.phase);

    let is_requested = is_cordoned || record.requested_turn.as_ref().is_some_and(|it| !it.spent);
    let opens = is_requested
        && local.may_disrupt
        && phase == Some(TurnPhase::Held)
        && survey.bars_disruption().is_none();
    record.closed_since = match record.closed_since {
        _ if opens || local.has_open_budget || drains_gateway && phase == Some(TurnPhase::Held) => None,
        // A time in the future means that the clock went back.
        since => Some(since.filter(|since| *since <= now).unwrap_or(now)),
    };
    let has_waited =
        record.closed_since.is_some_and(|since| now.seconds_since(since) >= input.timings.leaves);

    let waits_for_turn = [&maintenance.out_of_service, &maintenance.identity_replaced]
        .into_iter()
        .any(|it| it.as_ref().is_some_and(|it| it.reason == OutOfServiceReason::WaitingForTurn.as_str()));
    let repairs = is_acting || waits_for_turn || layout.is_wanted;
    let disrupts =
        (is_requested && local.may_disrupt || local.would_restart || drains_gateway && local.is_caught_up)
            && survey.lagging_site().is_none();
    // The site whose node is down or broken may need the turn to repair it, and this one cannot catch up before.
    let is_broken = |id: &NodeId| {
        garage.core.as_ref().is_ok_and(|core| !evaluate::is_up(core, *id))
            || matches!(garage.workers.get(id), Some(Err(_)))
            || matches!(garage.block_errors.get(id), Some(Err(_)))
    };
    let is_needed_elsewhere = is_awaited && survey.storage.difference(&record.own.nodes).any(is_broken);
    let finishes = (local.is_recovering || local.is_returning || disk_replacement(view).is_some())
        && !is_needed_elsewhere;
    let needs = turn::Needs {
        asks: repairs || disrupts,
        keeps: repairs || if phase == Some(TurnPhase::Used) { finishes } else { disrupts },
        is_closed: has_waited && !is_acting && view.clock.is_none(),
    };
    let new_id = hex::encode(&input.site.entropy[16..]);
    turn::step(&mut record.own, &survey.voters(), needs, &new_id, now);

    // The budget opens even if the status write fails, so the stored record must already say that it may.
    if opens && was_open {
        let request = record.requested_turn.as_mut().filter(|it| !it.spent);
        let end = request.map(|it| it.granted_at.get_or_insert(now).plus_seconds(patience(input.timings)));
        let end =
            end.filter(|_| !is_cordoned).map(|end| format!(", until {end} unless a node goes down before"));
        return (None, format!(". This site has the turn of its federation{}", end.unwrap_or_default()));
    }
    let withheld = if is_requested {
        waiting(survey.bars_disruption().unwrap_or_else(|| "this site is getting the turn".to_owned()))
    } else {
        let message = format!(
            "the members of this site have caught up, but a federated site takes a node down only in its turn. To ask for that, \
             cordon the Node, run `kubectl holdfast wait CLUSTER --for next`, or set {REQUEST_TURN} to a new value"
        );
        Condition::no(DisruptionReason::TurnNotRequested, message)
    };
    (Some(withheld), String::new())
}

/// Follows the annotation `request-turn`. Returns whether its turn has just ended.
fn follow_request(
    view: &KubernetesView,
    record: &mut Federation,
    is_used: bool,
    patience: i64,
    now: Time,
) -> bool {
    let Some(token) = view.cluster.turn_token() else {
        record.requested_turn = None;
        return false;
    };
    record.requested_turn.take_if(|it| it.token != token);
    let request = record.requested_turn.get_or_insert_with(RequestedTurn::default);
    token.clone_into(&mut request.token);
    let is_over = |at: &mut Time| is_used || !(0..patience).contains(&now.seconds_since(*at));
    let has_ended = request.granted_at.take_if(is_over).is_some();
    request.spent |= has_ended && !token.eq_ignore_ascii_case(ALWAYS);
    has_ended
}
