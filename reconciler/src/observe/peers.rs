//! Decides which nodes' own views of the cluster are trusted.

use std::collections::BTreeMap;

use holdfast_crds::ids::{LayoutVersion, NodeId};

use super::garage::{Core, Health, NodeState, PeerView, Silence};

/// The number of partitions in every Garage layout.
const PARTITIONS: u32 = 256;

/// A node's own view, with the identity and layout version that it reported.
pub(crate) struct Seen {
    pub(crate) identity: Option<NodeId>,
    pub(crate) version: LayoutVersion,
    pub(crate) view: PeerView,
}

/// The health that a node which sees all nodes up would report. Garage computes it from the same list (G49), so no call is
/// needed.
pub(crate) fn health_of_all_up(
    version: LayoutVersion,
    nodes: &BTreeMap<NodeId, NodeState>,
) -> Option<Health> {
    let seen = u32::try_from(nodes.len()).ok()?;
    let all_up = version > LayoutVersion(0) && nodes.values().all(|node| node.is_up && !node.draining);
    all_up.then(|| Health {
        status: "healthy".to_owned(),
        known_nodes: seen,
        connected_nodes: seen,
        storage_nodes: seen,
        storage_nodes_up: seen,
        partitions: PARTITIONS,
        partitions_quorum: PARTITIONS,
        partitions_all_ok: PARTITIONS,
    })
}

/// The highest layout version above `current` that a node of known identity shows.
pub(crate) fn newer_version(
    seen: &[(Option<NodeId>, Result<Seen, Silence>)],
    current: LayoutVersion,
) -> Option<LayoutVersion> {
    seen.iter()
        .filter_map(|(known, answer)| {
            let seen = answer.as_ref().ok()?;
            (known.is_some() && *known == seen.identity).then_some(seen.version)
        })
        .filter(|version| *version > current)
        .max()
}

/// Keeps a view only if it has the trusted layout version and comes from the identity that is known at its address.
pub(crate) fn trusted_peer_views(
    seen: Vec<(Option<NodeId>, Result<Seen, Silence>)>,
    core: Option<&Core>,
) -> BTreeMap<NodeId, Result<PeerView, Silence>> {
    let mut views = BTreeMap::new();
    for (known, answer) in seen {
        let (id, view) = match answer {
            Ok(seen) => {
                let id = seen.identity.or(known);
                let old = core.is_some_and(|core| seen.version < core.layout.version);
                if let Some(known) = known.filter(|known| Some(*known) != id) {
                    views.insert(known, Err(Silence::Failed));
                }
                (id, if old { Err(Silence::Failed) } else { Ok(seen.view) })
            }
            Err(silence) => (known, Err(silence)),
        };
        if let Some(id) = id {
            // Two endpoints for one identity (a Pod being replaced): the one that answered counts.
            if view.is_ok() || !matches!(views.get(&id), Some(Ok(_))) {
                views.insert(id, view);
            }
        }
    }
    views
}
