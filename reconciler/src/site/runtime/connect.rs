//! Connects members to each other (N15). Peers do not know a new process, or one with a new address, until they are
//! told about it. The process needs no role for that.

use holdfast_crds::ids::NodeId;

use crate::act::{Action, Peer};
use crate::site::Input;
use crate::site::members::member::{Member, Process, Roster};
use crate::site::recovery::Recovery;

/// The maximum number of members, besides the responding one, that are asked to connect in one reconcile. Each may spend
/// seconds on an unreachable address.
const MAX_CONNECTING: usize = 4;

/// Connects the responding node to every running member that it does not see up. If the responding node is unknown, connects
/// the first member to all others. Garage gossips addresses, but may spread the old one of a member whose address changed,
/// so two such members are connected directly.
pub(crate) fn plan(
    members: &Roster<'_>,
    apart: &[Apart<'_>],
    recovery: &Recovery<'_>,
    input: &Input<'_>,
    actions: &mut Vec<Action>,
) {
    let Ok(core) = &input.observation.garage.core else { return };
    // An identity that contradicts the records is introduced as well: a refill needs its peers to see it.
    let mut running: Vec<(&Process, Peer)> =
        members.all.values().filter_map(|member| process(member, input)).collect();
    running.retain(|(_, peer)| recovery.may_connect(peer.id, core, input));
    let hub = core
        .answering
        .and_then(|id| running.iter().find(|(process, _)| process.id == Some(id)))
        .or_else(|| running.first());
    let Some((hub, _)) = hub else { return };
    let strangers: Vec<Peer> = running
        .iter()
        .filter(|(process, peer)| {
            process.id != hub.id && !core.nodes.get(&peer.id).is_some_and(|node| node.is_up)
        })
        .map(|(_, peer)| *peer)
        .collect();
    if !strangers.is_empty() {
        actions.push(Action::ConnectNodes { at: hub.admin, peers: strangers });
    }
    for (viewer, unseen) in apart.iter().take(MAX_CONNECTING) {
        let Some((told, _)) = process(viewer, input) else { continue };
        let peers = unseen.iter().filter_map(|member| process(member, input)).map(|(_, peer)| peer).collect();
        actions.push(Action::ConnectNodes { at: told.admin, peers });
    }
}

/// A member, and those that it does not see.
pub(crate) type Apart<'a> = (&'a Member<'a>, Vec<&'a Member<'a>>);

/// The members that do not see each other according to their own views, although the responding node sees both up. Each link
/// is listed once, under the member that is queried first.
pub(crate) fn apart<'a>(members: &'a Roster<'_>, input: &Input<'_>) -> Vec<Apart<'a>> {
    let garage = &input.observation.garage;
    let (Ok(core), Some(views)) = (&garage.core, &garage.peer_views) else { return Vec::new() };
    let up: Vec<(&Member<'_>, NodeId)> = members
        .all
        .values()
        .filter_map(|member| Some((member, process(member, input)?.1.id)))
        .filter(|(_, id)| core.nodes.get(id).is_some_and(|node| node.is_up))
        .collect();
    let sees = |viewer: &NodeId, id: &NodeId| match views.get(viewer) {
        Some(Ok(view)) => view.up.contains(id),
        // A missing view is no evidence of a broken link.
        _ => true,
    };
    let mut apart = Vec::new();
    for (at, (viewer, own)) in up.iter().enumerate() {
        let named_before = |other: usize, id: &NodeId| other < at && !sees(id, own);
        let unseen: Vec<&Member<'_>> = up
            .iter()
            .enumerate()
            .filter(|(other, (_, id))| id != own && !sees(own, id) && !named_before(*other, id))
            .map(|(_, (member, _))| *member)
            .collect();
        if !unseen.is_empty() {
            apart.push((*viewer, unseen));
        }
    }
    apart
}

/// A running member's process, once its identity is known, and what its peers need to connect. A removed identity is never
/// introduced, because it would send its outdated tables to the others (D11).
fn process<'a>(member: &'a Member<'_>, input: &Input<'_>) -> Option<(&'a Process, Peer)> {
    let process = member.process.as_ref()?;
    let cluster = &input.observation.kubernetes.cluster;
    let id = process
        .id
        .filter(|id| !cluster.has_removed(*id) || cluster.allowed_starts().contains(&id.to_string()))?;
    Some((process, Peer { id, address: process.rpc }))
}
