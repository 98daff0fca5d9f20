//! The model as the storage of a simulated Kubernetes site. The site decides which processes run and which have a role, and the
//! model knows their tables, blocks and workers.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;

use super::{Alive, Garage, NEVER, Node, Set};
use crate::act::RepairKind;

impl Garage {
    /// Adopts the site's storage roles and running processes. An unknown identity has empty disks.
    pub(crate) fn follow(&mut self, storage: &BTreeSet<NodeId>, running: &BTreeSet<NodeId>) {
        for id in storage.union(running) {
            if self.index_of(*id).is_none() {
                self.add(Node { id: *id, ..Node::new(0, false, false, self.now) });
            }
        }
        let mut has_new_roles = false;
        for x in 0..self.nodes.len() {
            let id = self.nodes[x].id;
            has_new_roles |= self.nodes[x].storage != storage.contains(&id);
            self.nodes[x].storage = storage.contains(&id);
            if running.contains(&id) {
                self.start(x, true);
            } else {
                self.kill(x);
            }
        }
        if has_new_roles && self.written == 0 {
            self.write_first_items();
        } else if has_new_roles {
            // Garage syncs every table after a change of the layout.
            (0..self.nodes.len()).for_each(|x| self.ask_sync(x));
        }
    }

    fn index_of(&self, id: NodeId) -> Option<usize> {
        self.nodes.iter().position(|node| node.id == id)
    }

    pub(crate) fn node_mut(&mut self, id: NodeId) -> &mut Node {
        self.nodes.iter_mut().find(|node| node.id == id).expect("an identity of the site")
    }

    /// `LaunchRepairOperation`. Returns whether the node has accepted it.
    pub(crate) fn launch(&mut self, id: NodeId, kind: RepairKind) -> bool {
        let Some(x) = self.index_of(id).filter(|x| self.nodes[*x].alive == Alive::Up) else { return false };
        match kind {
            RepairKind::Tables => self.ask_sync(x),
            RepairKind::Blocks => self.begin_blocks(x, true, 0),
            RepairKind::ClearQueue => self.nodes[x].queue.fill(NEVER),
        }
        true
    }

    /// The acknowledged items of which a node lacks the row or an intact block, whether or not anything shows that.
    pub(crate) fn lacked_by(&self, id: NodeId) -> Set {
        let node = self.nodes.iter().find(|node| node.id == id);
        self.acknowledged & !node.map_or(0, |node| node.items & node.blocks & !node.corrupt)
    }
}
