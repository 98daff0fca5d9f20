//! What the placement of members means for `DisruptionAllowed` (N72).

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::DisruptionReason as Reason;

use super::{Condition, Machine};
use crate::observe::{Layout, ZoneRedundancy};

/// N72: the answer for a site on which one Node can take several copies of the same data with it. Garage keeps the copies in
/// different zones where there are enough of them, so members of one such zone may share a Node.
pub(crate) fn shared_machine(
    machines: &BTreeMap<NodeId, Machine>,
    layout: &Layout,
    factor: usize,
) -> Option<Condition> {
    let storage = || layout.roles.iter().filter(|(_, role)| role.is_storage());
    let zones: BTreeSet<&str> = storage().map(|(_, role)| role.zone.as_str()).collect();
    let is_spread = zones.len() >= factor
        && match layout.parameters.zone_redundancy {
            ZoneRedundancy::Maximum => true,
            ZoneRedundancy::AtLeast(zones) => usize::try_from(zones).is_ok_and(|zones| zones >= factor),
        };
    let mut first_on: BTreeMap<&str, (&NodeId, &str)> = BTreeMap::new();
    for (id, role) in storage() {
        let Some(machine) = machines.get(id) else { continue };
        let (first, zone) = *first_on.entry(&machine.name).or_insert((id, &role.zone));
        if first != id && !(is_spread && zone == role.zone) {
            let message = format!(
                "do not take Node {} down while clients need the site: storage nodes {} and {} both run on it. Move one of them \
                 to another Node, with the option --to-node of `kubectl holdfast replace-disk CLUSTER MEMBER`",
                machine.name,
                first.short(),
                id.short()
            );
            return Some(Condition::no(Reason::NoSpareNode, message));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::sim::pools::{World, id};

    #[test]
    fn members_may_share_a_node_only_within_a_zone_that_holds_one_copy() {
        let mut world = World::new(&["kn-1", "kn-2", "kn-3", "kn-4"]);
        world.settle();
        let ids = [0x11, 0x22, 0x33, 0x44].map(id);
        for (nodes, zones, is_refused) in
            [("abcd", "xxxx", false), ("aabc", "xxxx", true), ("aabc", "xxyz", false), ("aabc", "xyyz", true)]
        {
            let machine = |name: char| Machine { name: name.into(), ..Machine::default() };
            let machines = ids.into_iter().zip(nodes.chars().map(machine)).collect();
            for (role, zone) in world.layout.roles.values_mut().zip(zones.chars()) {
                role.zone = zone.into();
            }
            assert_eq!(shared_machine(&machines, &world.layout, 3).is_some(), is_refused, "{nodes} {zones}");
        }
    }
}
