//! F24 and F25: how the roles are spread over the sites, and what that means for their majority. Pure.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::federation::Federation;
use holdfast_crds::reports::conditions::FederationReason as Reason;
use holdfast_crds::reports::status::Time;

use super::report::Findings;
use crate::observe::kubernetes::is_of_gateway;
use crate::observe::{Observation, Role, evaluate, majority};
use crate::operations::proof::Timings;
use crate::site::pods;

/// The zone of the site that runs a node. A node of no site that reports stands for the zone of its role.
fn site_of<'a>(record: &'a Federation, id: NodeId, role: &'a Role) -> &'a str {
    record.sites().find(|site| site.nodes.contains(&id)).map_or(&role.zone, |site| &site.zone)
}

/// Reports a majority that is missing, or that would be without one site.
pub(super) fn report(
    observation: &Observation,
    record: &mut Federation,
    timings: &Timings,
    now: Time,
    findings: &mut Findings,
) {
    let age = record.no_majority_at.map(|at| now.seconds_since(at));
    let is_within = |seconds: i64| age.is_some_and(|age| (0..seconds).contains(&age));
    if let Some(why) = majority::missing(observation) {
        findings.problem(
            Reason::NoMajority,
            format!("{why}. No site can report or get the turn until enough nodes are back"),
        );
        if !is_within(timings.leaves) {
            record.no_majority_at = Some(now);
        }
    } else if !is_within(2 * timings.leaves) {
        record.no_majority_at = None;
    }

    let Some(core) = majority::counted(observation) else {
        return record.essential_sites.retain(|_| observation.garage.core.is_err());
    };
    let layout = &core.layout;
    let sites: BTreeSet<&str> = layout.roles.iter().map(|(id, role)| site_of(record, *id, role)).collect();
    let essential = majority::essential(layout, &BTreeSet::new(), |id, role| Some(site_of(record, id, role)));
    for (zone, roles) in essential.iter().filter(|_| sites.len() > 1) {
        findings.remark(format!(
            "site {zone} has {roles} of the {} storage nodes and gateways, so no majority would remain without it; see 'Keep a \
             majority' in the manual",
            layout.roles.len()
        ));
    }
    // Two sites cannot avoid it.
    record.essential_sites =
        essential.into_iter().filter(|_| sites.len() > 2).map(|(zone, _)| zone.to_owned()).collect();
}

/// Whether a drain could take a gateway and a member at once, and so the majority. Each of the two budgets counts only its own Pod.
pub(super) fn cannot_spare_a_pair(observation: &Observation) -> bool {
    let pods = || observation.kubernetes.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let of_gateways: BTreeSet<&str> =
        pods().filter(|pod| is_of_gateway(&pod.metadata)).filter_map(|pod| pods::node_name(pod)).collect();
    let mut of_members = pods().filter(|pod| pods::is_member_pod(pod)).filter_map(|pod| pods::node_name(pod));
    of_members.any(|node| of_gateways.contains(node))
        && majority::counted(observation).is_some_and(|core| {
            let down = core.layout.roles.keys().filter(|id| !evaluate::is_up(core, **id)).count();
            !majority::remains(&core.layout, down + 2)
        })
}

/// Whether the majority would be lost if each site evicted a gateway, and the one with the turn a member too.
pub(super) fn gateways_need_turns(observation: &Observation, record: &Federation) -> bool {
    majority::counted(observation).is_some_and(|core| {
        let (up, down): (Vec<_>, Vec<_>) =
            core.layout.roles.iter().partition(|(id, _)| evaluate::is_up(core, **id));
        let gateways = up.into_iter().filter(|(_, role)| !role.is_storage());
        let sites: BTreeSet<&str> = gateways.map(|(id, role)| site_of(record, *id, role)).collect();
        !majority::remains(&core.layout, down.len() + sites.len() + 1)
    })
}
