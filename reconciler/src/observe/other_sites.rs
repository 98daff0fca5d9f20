//! What the other sites of a federation mean for this one's decisions.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::Time;

use crate::garage::{NodeState, StagedChange};

/// Derived from the sites' reports in Garage.
#[derive(Debug, Clone)]
pub struct OtherSites {
    /// The nodes that another site runs, or that are acknowledged as unmanaged. Their own views cannot be read from here.
    pub(crate) nodes: BTreeSet<NodeId>,
    /// Every storage node is one of these or a member.
    pub(crate) is_coordinated: bool,
    /// Why this site may not take a running member down, or change an identity.
    pub(crate) lacks_turn: Option<String>,
    /// Why no site would change the layout for a replacement.
    pub(crate) lacks_writer: Option<String>,
    /// Whether the storage nodes of all other sites are verified. `None` without a federation.
    pub(crate) proof: Option<Result<(), String>>,
    /// When the oldest of their proofs began, unless no other site has storage. `None` without a federation.
    pub(crate) proofs_since: Option<Result<Option<Time>, String>>,
    /// The nodes about which another site has doubts, each with that site.
    pub(crate) doubted: BTreeMap<NodeId, String>,
    /// The roles of the external GarageNodes.
    pub(crate) roles: Vec<StagedChange>,
}

impl OtherSites {
    /// For a site without a federation.
    pub(crate) const NONE: Self = Self {
        nodes: BTreeSet::new(),
        is_coordinated: false,
        lacks_turn: None,
        lacks_writer: None,
        proof: None,
        proofs_since: None,
        doubted: BTreeMap::new(),
        roles: Vec::new(),
    };

    /// Whether the other sites have all of these nodes up, and doubt none of them.
    pub(crate) fn vouch_for(
        &self,
        seen: &BTreeMap<NodeId, NodeState>,
        nodes: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let is_down = |id: &&NodeId| !seen.get(id).is_some_and(|node| node.is_up);
        if let Some(id) = nodes.intersection(&self.nodes).find(is_down) {
            return Err(format!("storage node {} of another site is down", id.short()));
        }
        self.doubted.iter().find(|(id, _)| nodes.contains(id)).map_or(Ok(()), |(id, site)| {
            Err(format!(
                "{site} does not see storage node {} up, or that node may have lost its metadata",
                id.short()
            ))
        })
    }
}
