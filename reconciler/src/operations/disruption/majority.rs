//! E5: Garage writes keys and buckets to a majority of all roles, and gateways count.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::gateways::State;
use holdfast_crds::operations::rollout::RenewedMember;

use super::{Condition, Machine, Reason};
use crate::observe::majority::{counted, essential, remains};
use crate::observe::{Core, Observation, Role, evaluate};
use crate::site::members::identity;

/// A gateway that has not answered a storage node for this many seconds has missed a ping, and half of the time to the next.
pub(crate) const GATEWAY_SILENCE: u64 = 30;

/// The observation of a site whose gateways count.
fn with_gateways(observation: &Observation) -> Option<&Core> {
    counted(observation).filter(|core| !core.layout.roles.values().all(Role::is_storage))
}

/// The gateways that are down, or that the operator is about to restart. Garage shows a deleted Pod as up for a minute.
fn absent(observation: &Observation, core: &Core) -> BTreeSet<NodeId> {
    let view = &observation.kubernetes;
    let record = view.cluster.gateways().cloned().unwrap_or_default();
    let restarted = record.rollout.as_ref().and_then(|it| it.member.as_ref()).map(RenewedMember::member);
    let runs = |name: &String| {
        view.pods
            .iter()
            .any(|pod| pod.metadata.name.as_ref() == Some(name) && identity::incarnation(pod).is_some())
    };
    let going = record
        .nodes
        .iter()
        .filter(|it| it.state == State::Leaving || Some(&it.name) == restarted.as_ref() || !runs(&it.pod));
    let down = record.roles.iter().filter(|it| it.down_since.is_some()).map(|it| it.node_id);
    let own: BTreeSet<NodeId> = going.filter_map(|it| it.node_id).chain(down).collect();
    let gateways = core.layout.roles.iter().filter(|(_, role)| !role.is_storage()).map(|(id, _)| *id);
    gateways
        .filter(|id| own.contains(id) || !evaluate::is_heard(&observation.garage, core, *id, GATEWAY_SILENCE))
        .collect()
}

/// Whether one storage node may go down, as far as the gateways are concerned.
pub(crate) fn without_a_member(observation: &Observation) -> Result<(), String> {
    let Some(core) = with_gateways(observation) else { return Ok(()) };
    let absent = absent(observation, core);
    absent.first().filter(|_| !remains(&core.layout, absent.len() + 1)).map_or(Ok(()), |id| {
        Err(format!(
            "gateway {} is down or about to restart, so without one more of the {} nodes, no majority would remain to change keys and \
             buckets; see 'A gateway is down' in the manual",
            id.short(),
            core.layout.roles.len()
        ))
    })
}

/// Why a whole Node may not go down, on which gateways may run beside a member.
pub(crate) fn without_a_machine(
    observation: &Observation,
    machines: &BTreeMap<NodeId, Machine>,
) -> Option<Condition> {
    let core = with_gateways(observation)?;
    let absent = absent(observation, core);
    let machine_of = |id: NodeId, _| Some(machines.get(&id)?.name.as_str());
    let (node, down) = essential(&core.layout, &absent, machine_of).into_iter().next()?;
    let why = format!(
        "without Node {node}, {down} of the {} storage nodes and gateways would be down, and no majority would remain to change keys \
             and buckets",
        core.layout.roles.len()
    );
    // NoSpareNode tells a client that waiting is useless.
    Some(match absent.first() {
        Some(id) => Condition::no(
            Reason::PreconditionsNotMet,
            format!("gateway {} is down or about to restart, so {why}; see GatewaysReady", id.short()),
        ),
        None => Condition::no(
            Reason::NoSpareNode,
            format!("{why}. Move a gateway to a Node without a member, or run one more on another Node"),
        ),
    })
}
