//! Derives the inputs of a replacement from an observation.

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::tag;
use holdfast_crds::operations::requests::ReplaceRequest;
use holdfast_crds::reports::status::{NodeLocalService, ServicePhase, Time};
use holdfast_crds::storage::placement;
use kube::ResourceExt as _;

use super::{Check, Facts, NewProcess, Pins, Successor, Waits};
use crate::backend::{self, LiveObjects, SiteState, Succession};
use crate::observe::{KubernetesView, evaluate};
use crate::operations::conflicts;
use crate::operations::maintenance::member::{self, Input};
use crate::site::members::member::Member;

/// Reads the inputs of a member's replacement. `allowed` is admission's verdict on the current requests.
pub fn read<'a>(
    input: &Input<'a>,
    member: &MemberName,
    request: Option<&'a ReplaceRequest>,
    previous: Option<&NodeLocalService>,
    allowed: Check,
    now: Time,
) -> Facts<'a> {
    let kubernetes = &input.observation.kubernetes;
    let unknown = || "the members of the pools are not known".to_owned();
    let mut facts = Facts {
        now,
        pair: member.clone(),
        request,
        allowed,
        free: conflicts::conflicting(kubernetes).map_or(Ok(()), |busy| Err(busy.what)),
        garage: &input.observation.garage,
        factor: 0,
        successor: None,
        left: Vec::new(),
        process: Err(unknown()),
        pod_uid: None,
        used_by: None,
        old_disk: None,
        rpc_tag: None,
        pools_managed: input.settings.manage,
        introduce_at: None,
        pins: Err(unknown()),
        dry_run: input.dry_run.clone(),
    };
    let read = member::with_site(input, now.timestamp(), |state| {
        facts.factor = state.site.factor;
        let old = state.records.get(member);
        facts.old_disk =
            old.and_then(|record| record.value["status"]["dataPartition"]["total"].as_str()?.parse().ok());
        if let Some(succession) = backend::of(member).succession() {
            facts.successor = successor(succession, state, previous, &facts);
            if facts.successor.is_some() {
                facts.left = succession.leftovers(state);
            }
        }
        let who = match &facts.successor {
            None => member.clone(),
            Some(Ok(successor)) => successor.pair.clone(),
            Some(Err((_, why))) => {
                (facts.process, facts.pins) = (Err(why.clone()), Err(why.clone()));
                return;
            }
        };
        match backend::of(&who).absent(state) {
            Some(why) => (facts.process, facts.pins) = (Err(why.clone()), Err(why)),
            None => of_member(input, state, &who, previous, &mut facts),
        }
        if let Some(why) = backend::of(&who).blocked(state) {
            facts.process = Err(why);
        }
    });
    if let Err(why) = read {
        (facts.process, facts.pins) = (Err(why.clone()), Err(why));
    }
    facts
}

/// R12: the successor of a member that has no Node. Once the layout is being changed, it is the one on record, even if the old
/// machine returns.
fn successor(
    succession: &dyn Succession,
    state: &SiteState<'_>,
    previous: Option<&NodeLocalService>,
    facts: &Facts<'_>,
) -> Option<Result<Successor, Waits>> {
    let under_way = previous.filter(|maintenance| maintenance.moves_identity());
    let found = match under_way {
        Some(maintenance) => Ok(maintenance.successor()?),
        None if !state.manages || !succession.is_due(state) => return None,
        None => {
            let core = facts.garage.core.as_ref().ok()?;
            let waits = |maintenance: &&NodeLocalService| {
                maintenance.phase == ServicePhase::Waiting
                    && maintenance.member_name().as_ref() == Some(&facts.pair)
            };
            let noted = previous.filter(waits);
            let noted = noted.and_then(NodeLocalService::successor);
            succession.find(state, core, facts.request?.old_node_id, noted.as_ref())
        }
    };
    Some(found.and_then(|member| Ok(Successor { role: succession.role_of(state, &member)?, pair: member })))
}

fn of_member(
    input: &Input<'_>,
    state: &SiteState<'_>,
    who: &MemberName,
    previous: Option<&NodeLocalService>,
    facts: &mut Facts<'_>,
) {
    let Some(member) = state.members.all.get(who) else { return };
    let live = input.live.filter(|live| live.pair == *who);
    let kubernetes = &input.observation.kubernetes;
    let has_begun = previous.is_some_and(NodeLocalService::moves_identity);
    facts.process = if live.is_none() && facts.successor.is_some() {
        Err(format!("{who} will replace it, and the operator checks that member next"))
    } else {
        let process =
            proven(state, member, live).and_then(|process| has_no_past(member, process, kubernetes));
        process.and_then(|process| {
            let has_role =
                facts.garage.core.as_ref().is_ok_and(|core| core.layout.roles.contains_key(&process.id));
            let occupied = shares_a_node(member, &facts.pair, kubernetes).filter(|_| !has_begun && !has_role);
            occupied.map_or(Ok(process), Err)
        })
    };
    facts.pod_uid = member.process.as_ref().map(|process| process.incarnation.pod_uid.clone());
    facts.rpc_tag = member.public_address.as_ref().map(|address| format!("{}{address}", tag::RPC_ADDRESS));
    if let Ok(core) = &facts.garage.core {
        let others = state.members.all.values().filter(|other| other.name != *who);
        facts.introduce_at = others
            .filter_map(|other| other.process.as_ref())
            .find(|process| process.id.is_some_and(|id| evaluate::is_up(core, id)))
            .map(|process| process.admin);
    }
    let recorded = previous
        .filter(|maintenance| maintenance.moves_identity())
        .and_then(|maintenance| maintenance.replacement.as_ref()?.new_node_id);
    let new = recorded.or(facts.process.as_ref().ok().map(|process| process.id));
    facts.used_by = new.and_then(|new| used_by(input, member, new));
    facts.pins = match new {
        Some(new) => pins(state, member, live, new),
        None => Err("the new identity is not known".to_owned()),
    };
}

/// Refuses a replaced identity, because its disk has no record of what was deleted since.
fn has_no_past(
    member: &Member<'_>,
    process: NewProcess,
    view: &KubernetesView,
) -> Result<NewProcess, String> {
    if view.cluster.has_retired(process.id) {
        return Err((member.profile.replaced_identity)(&member.name, process.id));
    }
    Ok(process)
}

/// N157: why the role of `replaced` does not go to the Node on which `member` runs.
fn shares_a_node(member: &Member<'_>, replaced: &MemberName, view: &KubernetesView) -> Option<String> {
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values()).map(AsRef::as_ref);
    let (node, occupied) = (member.node_name()?, placement::occupied_nodes(&view.cluster, nodes, replaced));
    Some(format!("its new disks are on an occupied Node: {}", placement::sharing(node, occupied.get(node)?)))
}

/// R8: the member's exact Pod, of the current template and running, whose own Admin API answered.
fn proven(
    state: &SiteState<'_>,
    member: &Member<'_>,
    live: Option<&LiveObjects>,
) -> Result<NewProcess, String> {
    let member_name = &member.name;
    if let Some(why) = &member.inactive {
        return Err(why.clone());
    }
    let Some(pod) = member.pod else { return Err(format!("{member_name} has no Pod")) };
    let name = pod.name_any();
    if !member.is_current {
        return Err(format!("Pod {name} of {member_name} uses an older template; delete it"));
    }
    backend::of(member_name).check_disks(state)?;
    let live =
        live.ok_or_else(|| "its Pods were not read".to_owned())?.pods.as_ref().map_err(Clone::clone)?;
    let [only] = live.as_slice() else {
        return Err(format!("{member_name} has {} Pods; wait until it has one", live.len()));
    };
    if only.metadata.uid != pod.metadata.uid || only.metadata.deletion_timestamp.is_some() {
        return Err(format!("the Pod of {member_name} is being changed"));
    }
    let Some(process) = &member.process else {
        let why = member.hindrance().map(|problem| problem.message);
        return Err(why.unwrap_or_else(|| format!("Pod {name} of {member_name} is not running")));
    };
    match process.id {
        Some(id) => Ok(NewProcess { id, rpc: process.rpc }),
        None => Err(format!("Pod {name} of {member_name} has not reported its identity")),
    }
}

/// Another GarageNode that names the identity anywhere.
fn used_by(input: &Input<'_>, member: &Member<'_>, new: NodeId) -> Option<String> {
    let own = member.record.map(|record| record.name.as_str());
    let nodes = input.observation.kubernetes.garage_nodes.as_ref()?;
    nodes
        .iter()
        .find(|(name, node)| {
            Some(name.as_str()) != own
                && (node.node_id() == Some(new) || node.recovery_pin() == Ok(Some(new)))
        })
        .map(|(name, _)| name.clone())
}

/// The member's records, and the writes that move them to an identity.
fn pins(
    state: &SiteState<'_>,
    member: &Member<'_>,
    live: Option<&LiveObjects>,
    new: NodeId,
) -> Result<Pins, String> {
    let member_name = &member.name;
    let record = member.record.ok_or_else(|| format!("{member_name} has no GarageNode"))?;
    backend::of(member_name).pins(state, record, live, new)
}
