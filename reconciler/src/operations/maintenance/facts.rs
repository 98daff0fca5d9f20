//! Derives the inputs of a hold from an observation.

use std::collections::BTreeSet;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::annotation;
use holdfast_crds::operations::operation::Kind as Operation;
use holdfast_crds::operations::requests::Acknowledgement;
use holdfast_crds::reports::conditions::{ConditionStatus, ConditionType, FullyReplicatedReason};
use holdfast_crds::reports::explain::{Urgency, explain};
use holdfast_crds::reports::status::{NodeLocalService, ServicePhase, Time};
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::validate::{self, ClusterView, Fact, Lookup};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::{Check, Input, keep, member};
use crate::act::Kind;
use crate::backend::{self, LiveObjects, LiveState, SiteState};
use crate::observe::Observation;
use crate::observe::kubernetes::UNREAD_GARAGE_NODES;
use crate::observe::{Core, GarageView, KubernetesView, evaluate};
use crate::operations::maintenance::hold::{Annotation, HoldFacts, MemberPod, Others};
use crate::operations::{conflicts, disruption};
use crate::site::members::last_run;
use crate::site::members::member::Member;
use crate::site::members::obstacle::Cause;
use crate::site::resources::{clients, eviction};
use crate::site::updates::running_config;
use crate::site_objects::caches::ended;

/// The message for a hold that could not be protected from Flux.
const UNPROTECTED: &str = "Flux applies this GarageCluster and removes what plain kubectl sets, and the operator could not \
     protect the hold from that (see its log): add the annotation in Git";
/// A Pod that still exists this many seconds after its grace period counts as hanging.
const OVERDUE: i64 = 60;

pub(super) fn of_hold(
    input: &Input<'_>,
    member_name: &MemberName,
    maintenance: &NodeLocalService,
    request: Annotation,
    now: Time,
) -> HoldFacts {
    let kubernetes = &input.observation.kubernetes;
    let garage = &input.observation.garage;
    let cluster = &kubernetes.cluster;
    let live = input.live.filter(|live| live.pair == *member_name);
    let mut facts = HoldFacts {
        now,
        clock: kubernetes.clock,
        member: member_name.clone(),
        namespace: kubernetes.cluster.namespace().unwrap_or_default(),
        request,
        kept: keep(cluster, input.stored).map_or(Ok(()), |_| Err(UNPROTECTED.to_owned())),
        acknowledged: acknowledged(cluster),
        allowed: allowed(input),
        free: conflicts::conflicting(kubernetes).map_or(Ok(()), |busy| Err(busy.what)),
        observed: match &garage.core {
            Ok(_) => Ok(()),
            Err(why) => Err(why.describe()),
        },
        health: unasked(),
        layout: unasked(),
        rest_layout: unasked(),
        members: Err("the members of the pools are not known".to_owned()),
        cordoned: Vec::new(),
        free_space: unasked(),
        proof: content(kubernetes, member_name).and_then(|()| proof(input)),
        turn: garage.other_sites.lacks_turn.clone().map_or(Ok(()), Err),
        one_copy: has_one_copy(kubernetes),
        rest: Err("the members of the pools are not known".to_owned()),
        rest_proof: rest_proof(input, maintenance.garage_node_id),
        fault: None,
        others: others(garage, &BTreeSet::new(), input.proof),
        state: state(input, member_name, None),
        shared_with: None,
        startable: Err("the members of the pools are not known".to_owned()),
        manages: input.settings.manage,
        pods: pods(live, now),
        process_ended: has_ended(kubernetes, live, maintenance.pod_uid.as_deref())
            || had_ended_before(kubernetes, live, maintenance),
        identity: maintenance.garage_node_id,
        is_up: None,
        is_silent: false,
        own_served: false,
        is_back: unasked(),
        other_identity: None,
        other_serves: false,
        evictions_blocked: evictions_blocked(input, member_name),
        has_clients: input.settings.manage && clients::can_leave(kubernetes, member_name),
    };
    let Known { hindered, elsewhere } = with_members(input, &mut facts);
    let is_copied = cluster.is_copying(member_name);
    let is_only_member = kubernetes
        .garage_nodes
        .as_ref()
        .is_some_and(|all| all.values().filter_map(|it| it.member()).count() == 1);
    // U11: no node is left that could see it up.
    if is_copied && is_only_member && facts.pods.as_ref().is_ok_and(Vec::is_empty) {
        (facts.observed, facts.is_up) = (Ok(()), Some(false));
    }
    if let Some(other) = garage.disks.failed.iter().find(|it| it.member != member_name.to_string()) {
        facts.rest = facts.rest.and(Err(other.to_string()));
    }
    if let Ok(core) = &garage.core {
        let storage: BTreeSet<NodeId> = evaluate::storage_nodes(core).collect();
        facts.health = health(garage, core, &storage, facts.identity).map_err(|why| match &hindered {
            Some(lacks) if is_down(garage, core, facts.identity) => format!("{why}; {lacks}"),
            _ => why,
        });
        facts.health = facts.health.and_then(|()| gateways(input.observation, core));
        facts.layout = evaluate::settled(core).map_err(|why| evaluate::way_to_settle(core, &why));
        // U11: a member that is full takes no part in writes, and is stopped so that it can get a larger disk.
        // One that is broken takes none either.
        let is_broken = facts.identity.is_some_and(|id| fault(garage, core, id).is_some());
        let takes_no_writes = is_copied
            || facts.acknowledged.is_some() && (is_broken || cluster.is_full(&member_name.to_string()));
        facts.free_space = if takes_no_writes { Ok(()) } else { free_space(core, &storage, facts.identity) };
        if let Some(id) = facts.identity {
            let other = facts.other_identity.or(maintenance.returned_as).filter(|id| !elsewhere.contains(id));
            let is_up = evaluate::is_seen_up(garage, core, id);
            facts.own_served = is_up || seen_since(core, id, now, maintenance.phase_started_at);
            facts.is_up = Some(is_up || other.is_some_and(|id| evaluate::is_seen_up(garage, core, id)));
            let within = silent_after(maintenance, now);
            facts.is_silent =
                !other.iter().chain([&id]).any(|id| evaluate::is_heard(garage, core, *id, within));
            facts.fault = fault(garage, core, id).map(str::to_owned);
            facts.rest_layout = evaluate::settled_but_for(core, id).map_err(|why| why.to_string());
            facts.other_serves = other.is_some_and(|id| storage.contains(&id));
            facts.is_back = is_back(garage, core, &storage, id);
            let rest: BTreeSet<NodeId> = storage.iter().copied().filter(|other| *other != id).collect();
            facts.rest = match disruption::needs_every_node(kubernetes) {
                None => facts.rest.and_then(|()| keeps_quorum(garage, core, &rest)),
                // The quorum is already lost, and only this member can restore it.
                Some(_) if !is_up || is_copied || garage.disks.fault(id).is_some() => {
                    facts.rest.and_then(|()| see_each_other(garage, core, &rest))
                }
                Some(why) => {
                    facts.allowed = facts.allowed.and_then(|()| Err(runs_and_is_needed(member_name, &why)));
                    facts.rest
                }
            };
            facts.others = others(garage, &rest, input.proof);
        }
    }
    // Report the cause, which an administrator can fix, instead of the effect that its peers do not see it.
    facts.is_back = facts.is_back.map_err(|why| hindered.unwrap_or(why));
    facts
}

/// E11: a working member is not stopped for a disk replacement that a gateway would keep from finishing.
fn gateways(observation: &Observation, core: &Core) -> Check {
    let open = conflicts::activities(&observation.kubernetes.cluster, &observation.kubernetes);
    if open.iter().any(|it| it.kind == Operation::ReplaceDisk) {
        evaluate::gateways_are_up(core)?;
    }
    disruption::majority::without_a_member(observation)
}

/// N70: the budget that the hold has asked for exists, and is closed.
fn evictions_blocked(input: &Input<'_>, member: &MemberName) -> Check {
    let view = &input.observation.kubernetes;
    let has_budgets = input.settings.manage && backend::objects::has_evictable_pods(view);
    let Some(other) = eviction::unprotected(view, member).filter(|_| has_budgets) else { return Ok(()) };
    let mut refused = input.memory.refused.iter();
    let cause =
        refused.find(|(target, _)| target.starts_with(Kind::PodDisruptionBudget.as_str())).map_or_else(
            || "check whether another budget has its name, or a policy changes it".to_owned(),
            |(target, why)| format!("the API server refuses {target} ({why}); change that policy or quota"),
        );
    Err(format!(
        "it keeps running until the operator's PodDisruptionBudget keeps {other} from being evicted: {cause}"
    ))
}

/// The identity that may be stopped without a proof.
fn acknowledged(cluster: &GarageCluster) -> Option<NodeId> {
    let value = cluster.annotation(annotation::cluster::ACKNOWLEDGE_UNVERIFIED)?;
    value.parse::<Acknowledgement>().ok().map(|acknowledged| acknowledged.0)
}

/// Whether the kubelet has reported that all containers of this Pod have exited.
fn has_ended(kubernetes: &KubernetesView, live: Option<&LiveObjects>, pod: Option<&str>) -> bool {
    let Some(uid) = pod else { return false };
    let pods = live.and_then(|live| live.pods.as_ref().ok()).into_iter().flatten();
    kubernetes.ended_pods.iter().any(|ended| ended == uid)
        || pods.into_iter().any(|pod| pod.metadata.uid.as_deref() == Some(uid) && ended::has_ended(pod))
}

/// H3: whether the member had no process when its hold began, and has had none since.
fn had_ended_before(
    kubernetes: &KubernetesView,
    live: Option<&LiveObjects>,
    maintenance: &NodeLocalService,
) -> bool {
    let is_beginning = maintenance.phase == ServicePhase::Deactivating
        && maintenance.activation_returns.is_none_or(|returns| returns == 0)
        && maintenance.pod_uid.is_none();
    live.filter(|_| is_beginning).is_some_and(|live| {
        live.pods.as_ref().is_ok_and(|pods| last_run::has_ended(kubernetes, &live.pair, pods))
    })
}

/// For how many seconds no node may have heard from the member. If its process was seen to exit, only the time since then counts.
fn silent_after(maintenance: &NodeLocalService, now: Time) -> u64 {
    // Garage counts whole seconds, and was asked a moment ago.
    const ROUNDED: i64 = 3;
    let since_end =
        maintenance.process_ended_at.and_then(|ended| u64::try_from(now.seconds_since(ended) - ROUNDED).ok());
    match maintenance.process_ended_at {
        Some(_) => since_end.unwrap_or(0).min(evaluate::SILENT_AFTER),
        None => evaluate::SILENT_AFTER,
    }
}

/// What is wrong with the member itself, where Garage shows it.
fn fault(garage: &GarageView, core: &Core, id: NodeId) -> Option<&'static str> {
    if !evaluate::is_seen_up(garage, core, id) {
        return Some("this member is down");
    }
    if garage.disks.fault(id).is_some() {
        return Some("a volume of this member has failed");
    }
    clients::wrong_with_database(garage, core, id).map(|_| "this member fails client requests")
}

/// Whether the member is switched on again. Until then, the hold is responsible for that.
pub(super) fn is_active_again(input: &Input<'_>, member: &MemberName) -> bool {
    input.observation.kubernetes.cluster.id().is_some()
        && state(input, member, None).is_ok_and(|state| state.switch.is_on())
}

/// Whether the member has no Node to return to, so that a successor may take over its role.
pub(super) fn is_gone(input: &Input<'_>, member: &MemberName) -> bool {
    let live = input.live.filter(|live| live.pair == *member && backend::of(member).succession().is_some());
    input.settings.manage && live.is_some_and(|live| matches!(live.node, Ok(None)))
}

fn unasked() -> Check {
    Err("Garage was not observed".to_owned())
}

/// Whether admission would accept the current requests.
pub(super) fn allowed(input: &Input<'_>) -> Check {
    let stored = input.stored.to_string();
    let view = ClusterView::from_json("the GarageCluster", &stored).map_err(|error| error.to_string())?;
    let members = match &input.observation.kubernetes.garage_nodes {
        None => Fact::Unknown(UNREAD_GARAGE_NODES.into()),
        Some(nodes) => {
            Fact::Known(nodes.values().filter_map(|node| validate::StoredMember::of(node)).collect())
        }
    };
    let lookup = Lookup { members, ..Lookup::default() };
    let verdict = validate::validate(&validate::stored_requests(&view), &lookup);
    verdict.refusal.map_or(Ok(()), |refusal| Err(refusal.message))
}

/// H15: whether Garage acknowledges a write that a single node has. A process keeps the mode that it was started with,
/// whatever the spec says since.
fn has_one_copy(kubernetes: &KubernetesView) -> bool {
    running_config::acknowledges_one_copy(kubernetes)
}

/// W8: a requested proof of content has read the copies on the other members.
fn content(kubernetes: &KubernetesView, member: &MemberName) -> Check {
    let mut nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let identity = nodes.find(|node| node.member().as_ref() == Some(member)).and_then(|node| node.node_id());
    let cluster = &kubernetes.cluster;
    crate::operations::content::obstacle(cluster.content_token(), cluster.content_proof(), identity).map_or(
        Ok(()),
        |why| {
            Err(format!(
                "{why}; see the condition ContentVerified. To continue without it, remove {}",
                annotation::cluster::VERIFY_CONTENT
            ))
        },
    )
}

/// `FullyReplicated` is True/Verified for the layout that this reconcile observed, or every site of its federation has such a proof.
fn proof(input: &Input<'_>) -> Check {
    let of_other_sites = &input.observation.garage.other_sites.proof;
    let is_verified = input.proof.condition.as_ref().is_some_and(|condition| {
        condition.status == ConditionStatus::True
            && (condition.reason == FullyReplicatedReason::Verified || of_other_sites.is_some())
    });
    let proven = input
        .proof
        .redundancy
        .as_ref()
        .and_then(|redundancy| redundancy.verification.as_ref())
        .and_then(|verification| verification.layout_version);
    let current = input.observation.garage.core.as_ref().ok().map(|core| core.layout.version);
    if is_verified && proven.is_some() && proven == current {
        return of_other_sites.clone().unwrap_or(Ok(()));
    }
    if input
        .proof
        .redundancy
        .as_ref()
        .and_then(|r| r.verification.as_ref())
        .is_some_and(|v| v.phase.is_active())
    {
        let needs_action = |reason: &&str| {
            explain(ConditionType::FullyReplicated.as_str(), reason)
                .is_some_and(|it| it.urgency == Urgency::Act)
        };
        let next =
            input.proof.condition.as_ref().map(|it| it.reason.as_str()).filter(needs_action).map_or_else(
                || "a proof is running: wait for it, because a new request would restart it".to_owned(),
                |reason| {
                    format!(
                        "its proof is stopped with the reason {reason}: follow the message of that condition"
                    )
                },
            );
        return Err(format!("FullyReplicated is not True/Verified for the current layout; {next}"));
    }
    Err(format!(
        "FullyReplicated is not True/Verified for the current layout; set {} to a new value and wait for it",
        annotation::cluster::VERIFY_REDUNDANCY
    ))
}

/// The result of a proof without this member: whether its disk cannot have data that the others do not know of.
fn rest_proof(input: &Input<'_>, out: Option<NodeId>) -> Result<bool, String> {
    if !input.observation.garage.other_sites.nodes.is_empty() {
        return Err("a federation can be verified only with all its members".to_owned());
    }
    let verification =
        input.proof.redundancy.as_ref().and_then(|redundancy| redundancy.verification.as_ref());
    let verification = verification.filter(|v| v.without_node_id.is_some() && v.without_node_id == out);
    if verification.is_some_and(|v| v.others_verified_at.is_some()) {
        return Ok(
            verification.is_some_and(|v| v.serviced_node_id == out && v.others_were_whole == Some(true))
        );
    }
    Err(if verification.is_some_and(|v| v.phase.is_active()) {
        "a proof of the other members is running; FullyReplicated shows its progress".to_owned()
    } else {
        format!(
            "to verify the other members, run `kubectl holdfast verify CLUSTER` or set {} to a new value",
            annotation::cluster::VERIFY_REDUNDANCY
        )
    })
}

fn state(input: &Input<'_>, member: &MemberName, site: Option<&SiteState<'_>>) -> Result<LiveState, String> {
    let live =
        input.live.filter(|live| live.pair == *member).ok_or_else(|| "the Node was not read".to_owned())?;
    backend::of(member).state(&input.observation.kubernetes, live, site)
}

fn pods(live: Option<&LiveObjects>, now: Time) -> Result<Vec<MemberPod>, String> {
    let live = live.ok_or_else(|| "the Pods were not read".to_owned())?;
    let pods = live.pods.as_ref().map_err(Clone::clone)?;
    let describe = |pod: &Pod| MemberPod {
        name: pod.name_any(),
        uid: pod.uid().unwrap_or_default(),
        gated: backend::of(&live.pair).never_ran(live, pod),
        deleting: pod.metadata.deletion_timestamp.is_some(),
        // The deletion timestamp is the end of the grace period.
        overdue: pod
            .metadata
            .deletion_timestamp
            .as_ref()
            .is_some_and(|end| now.seconds_since(Time::new(end.0)) > OVERDUE),
    };
    Ok(pods.iter().map(describe).collect())
}

#[derive(Default)]
struct Known {
    /// What keeps the member's own process from running.
    hindered: Option<String>,
    /// The identities that run as other members. If this member's disk is a copy, seeing them up says nothing about it.
    elsewhere: BTreeSet<NodeId>,
}

/// Adds what the backends know about this member and the others.
fn with_members(input: &Input<'_>, facts: &mut HoldFacts) -> Known {
    let now = facts.now.timestamp();
    let mut known = Known::default();
    let read = member::with_site(input, now, |site| {
        let SiteState { members, problems, .. } = site;
        let backend = backend::of(&facts.member);
        let absent = backend.absent(site);
        facts.state = state(input, &facts.member, Some(site));
        if let Some(member) = members.all.get(&facts.member) {
            facts.startable = backend.check_workload(site);
            facts.identity = facts.identity.or(member.recorded).or_else(|| member.record?.node_id());
            let answered = member.process.as_ref().and_then(|process| process.id);
            facts.other_identity =
                answered.filter(|id| facts.identity.is_some_and(|recorded| recorded != *id));
            known.hindered = member.hindrance().map(|problem| problem.message);
        }
        let core = input.observation.garage.core.as_ref().ok();
        let others = || members.all.values().filter(|member| member.name != facts.member);
        facts.cordoned =
            others().filter(|it| it.is_cordoned()).filter_map(|it| it.node_name()?.parse().ok()).collect();
        facts.cordoned.dedup();
        if let Some(own) = members.all.get(&facts.member).and_then(Member::node_name) {
            facts.shared_with = others().find(|it| it.node_name() == Some(own)).map(|it| it.name.clone());
        }
        known.elsewhere = others().filter_map(|member| member.process.as_ref()?.id).collect();
        let wrong = others().find_map(|member| wrong_with(member, core));
        facts.rest = wrong.clone().map_or(Ok(()), Err);
        facts.members = if members.stopped || members.conflict {
            let why = problems.first().map(|problem| problem.message.clone());
            Err(why.unwrap_or_else(|| "the records of the pools' members conflict".to_owned()))
        } else if let Some(why) = &absent {
            Err(why.clone())
        } else {
            let own = members.all.get(&facts.member).and_then(|it| it.obstacle.as_ref());
            let own = own.filter(|it| forbids_hold(it.cause, facts.acknowledged.is_some()));
            own.map(|it| it.message.clone()).or(wrong).map_or(Ok(()), Err)
        };
        // If this operator starts the member, report what keeps it from doing so.
        if let Some(why) = absent.or_else(|| backend.blocked(site).filter(|_| facts.manages)) {
            facts.startable = Err(why);
        }
    });
    if let Err(why) = read {
        (facts.members, facts.rest, facts.startable) = (Err(why.clone()), Err(why.clone()), Err(why));
    }
    known
}

/// A hold is how a member moves to another Node. After a proof, it may also give up a deleted claim. A policy or an image does not
/// keep a broken member from being stopped.
const fn forbids_hold(cause: Cause, is_unverified: bool) -> bool {
    match cause {
        Cause::DeletedClaim => is_unverified,
        Cause::Missing => true,
        Cause::Refused | Cause::Image => !is_unverified,
        Cause::DeletedFiles | Cause::Placement | Cause::NodeClosed => false,
    }
}

fn wrong_with(member: &Member<'_>, core: Option<&Core>) -> Option<String> {
    let member_name = &member.name;
    if let Some(why) = member.inactive.as_ref().or(member.deleted_claim()) {
        return Some(why.clone());
    }
    let Some(id) = member.identity() else {
        let why = member.hindrance().map(|problem| problem.message);
        return Some(
            why.unwrap_or_else(|| format!("{member_name} is not running with its recorded identity")),
        );
    };
    let core = core?;
    if !evaluate::is_up(core, id) {
        return Some(format!("{member_name} ({}) is down", id.short()));
    }
    (!core.layout.roles.contains_key(&id))
        .then(|| format!("{member_name} ({}) is not in the layout", id.short()))
}

/// Whether no node sees it up. One view is not enough, because the node that answers may itself be cut off.
fn is_down(garage: &GarageView, core: &Core, own: Option<NodeId>) -> bool {
    own.is_some_and(|id| !evaluate::is_seen_up(garage, core, id))
}

/// Checks that every storage node reports a healthy site.
fn health(garage: &GarageView, core: &Core, storage: &BTreeSet<NodeId>, own: Option<NodeId>) -> Check {
    if let Some(id) = own.filter(|id| storage.contains(id) && is_down(garage, core, own)) {
        return Err(format!("the member itself ({}) is already down", id.short()));
    }
    garage.other_sites.vouch_for(&core.nodes, storage)?;
    evaluate::all_healthy(garage.peer_views.as_ref(), &garage.viewers(storage.iter().copied()), storage)
        .map_err(|missed| missed.to_string())?;
    if evaluate::is_healthy(&core.health) {
        return Ok(());
    }
    let health = &core.health;
    Err(format!(
        "Garage is {}: {} of {} storage nodes are up, {} of {} partitions are complete",
        health.status,
        health.storage_nodes_up,
        health.storage_nodes,
        health.partitions_all_ok,
        health.partitions
    ))
}

fn free_space(core: &Core, storage: &BTreeSet<NodeId>, own: Option<NodeId>) -> Check {
    for id in storage.iter().filter(|id| Some(**id) != own) {
        let state = core.nodes.get(id).map(evaluate::room);
        match state {
            Some(evaluate::Room::Enough) => {}
            Some(evaluate::Room::None(disk)) => {
                return Err(format!("storage node {} has no free space in its {disk}", id.short()));
            }
            Some(evaluate::Room::Unknown(disk)) => {
                return Err(format!(
                    "storage node {} does not report the free space in its {disk}",
                    id.short()
                ));
            }
            None => return Err(format!("storage node {} does not report its free space", id.short())),
        }
    }
    Ok(())
}

/// Whether it was up after `since`. Its peers remember that even if no reconcile observed it.
fn seen_since(core: &Core, id: NodeId, now: Time, since: Option<Time>) -> bool {
    let ago = core.nodes.get(&id).and_then(|node| i64::try_from(node.last_seen_secs_ago?).ok());
    ago.is_some_and(|seconds| since.is_none_or(|since| now.plus_seconds(-seconds) > since))
}

/// Whether every running storage node sees it up. A node that died during the hold does not count, because its own replacement
/// waits for this return.
fn is_back(garage: &GarageView, core: &Core, storage: &BTreeSet<NodeId>, id: NodeId) -> Check {
    if !core.layout.roles.contains_key(&id) {
        return Err(format!("its identity ({}) has no role in the layout", id.short()));
    }
    let everybody = BTreeSet::from([id]);
    let viewers =
        storage.iter().copied().filter(|viewer| *viewer == id || evaluate::is_seen_up(garage, core, *viewer));
    let missed = evaluate::peers_missed(garage.peer_views.as_ref(), garage.viewers(viewers), &everybody);
    missed.first().map_or(Ok(()), |missed| Err(missed.to_string()))
}

/// What the other members report about missed writes. An unreferenced block with an error does not count: it only waits to be
/// deleted, for which Garage also asks the stopped member.
fn others(
    garage: &GarageView,
    others: &BTreeSet<NodeId>,
    proof: &crate::operations::proof::ProofDecision,
) -> Others {
    let listed = |id: &NodeId| garage.block_errors.get(id).and_then(|answer| answer.as_ref().ok());
    let silent = |id: &&NodeId| !garage.missed_writes.contains_key(id) || listed(id).is_none();
    let lacks = others.iter().find_map(|id| {
        let lacking = listed(id)?.missing;
        let blocks = if lacking == 1 { "block" } else { "blocks" };
        (lacking > 0).then(|| format!("storage node {} is missing {lacking} {blocks}", id.short()))
    });
    // The held disk may have the only copy of their metadata.
    let mut databases = proof.redundancy.iter().flat_map(|redundancy| &redundancy.databases);
    let emptied =
        databases.find(|record| record.suspected_loss.is_some() && others.contains(&record.node_id));
    let lacks = emptied
        .map(|record| format!("storage node {} may have lost its metadata", record.node_id.short()))
        .or(lacks);
    let missed = evaluate::missed_writes(garage, others.iter().copied())
        .map(|missed| others.iter().filter_map(|id| missed.get(id)).copied().fold(0, i64::saturating_add));
    let unknown = || match others.iter().find(silent) {
        Some(id) if garage.other_sites.nodes.contains(id) => {
            "a client of another site may have written an object that reached too few of the other nodes"
                .to_owned()
        }
        Some(id) => format!("storage node {} does not report which writes were missed", id.short()),
        None => "Garage was not observed".to_owned(),
    };
    let told = !others.is_empty() && others.iter().all(|id| !silent(&id));
    Others { missed: missed.filter(|_| told).ok_or_else(unknown), lacks, made_up_after: proof.made_up_after }
}

/// V9, where an acknowledgement let the hold through.
fn runs_and_is_needed(member: &MemberName, why: &str) -> String {
    format!(
        "{why}, and {member} is still seen as up. The operator holds it as soon as it is down: stop the \
         clients, then power off its machine"
    )
}

fn see_each_other(garage: &GarageView, core: &Core, rest: &BTreeSet<NodeId>) -> Check {
    garage.other_sites.vouch_for(&core.nodes, rest)?;
    let missed =
        evaluate::peers_missed(garage.peer_views.as_ref(), garage.viewers(rest.iter().copied()), rest);
    missed.first().map_or(Ok(()), |missed| Err(missed.to_string()))
}

/// Without the member: the others see each other, and every partition has its quorum.
fn keeps_quorum(garage: &GarageView, core: &Core, rest: &BTreeSet<NodeId>) -> Check {
    see_each_other(garage, core, rest)?;
    // The view of a faulty member says nothing about the others.
    let of_rest = |id: &NodeId| rest.contains(id);
    let views = garage.peer_views.iter().flatten().filter(|(id, _)| of_rest(id));
    let views = views.filter_map(|(_, view)| Some(&view.as_ref().ok()?.health));
    let believed = core.answering.as_ref().is_none_or(of_rest).then_some(&core.health);
    let short = views.chain(believed).find(|health| health.partitions_quorum != health.partitions);
    short.map_or(Ok(()), |health| {
        Err(format!(
            "only {} of {} partitions have their write quorum",
            health.partitions_quorum, health.partitions
        ))
    })
}
