//! Whether a majority of all roles is up, which Garage needs to write keys and buckets (E5, F24).

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::resources::spec::ConsistencyMode;

use super::{Core, Layout, Observation, Role, evaluate};

/// Whether keys and buckets can be written while so many nodes with a role are down.
pub(crate) fn remains(layout: &Layout, down: usize) -> bool {
    2 * down < layout.roles.len()
}

/// The places, such as machines or sites, without which no majority would remain, each with the number of roles that would be down.
pub(crate) fn essential<'a, Place: Ord>(
    layout: &'a Layout,
    absent: &BTreeSet<NodeId>,
    place_of: impl Fn(NodeId, &'a Role) -> Option<Place>,
) -> Vec<(Place, usize)> {
    let mut down: BTreeMap<Place, usize> = BTreeMap::new();
    let present = layout.roles.iter().filter(|(id, _)| !absent.contains(id));
    for place in present.filter_map(|(id, role)| place_of(*id, role)) {
        *down.entry(place).or_insert(absent.len()) += 1;
    }
    down.into_iter().filter(|(_, down)| !remains(layout, *down)).collect()
}

/// The observation of a site that has a layout, and whose writes need a majority.
pub(crate) fn counted(observation: &Observation) -> Option<&Core> {
    let counts = observation.kubernetes.cluster.spec.consistency_mode() != ConsistencyMode::Dangerous;
    observation.garage.core.as_ref().ok().filter(|core| counts && !core.layout.roles.is_empty())
}

/// Why keys and buckets cannot be written now. A member that has handed over to its successor is about to lose its role.
pub(crate) fn missing(observation: &Observation) -> Option<String> {
    let core = counted(observation)?;
    let roles = &core.layout.roles;
    let down =
        roles.iter().filter(|(id, role)| !evaluate::is_up(core, **id) && !role.is_handing_over()).count();
    (!remains(&core.layout, down)).then(|| {
        format!(
            "{down} of the {} storage nodes and gateways are down, so no majority remains: keys and buckets cannot be changed, and \
             websites and ListBuckets can fail",
            roles.len()
        )
    })
}
