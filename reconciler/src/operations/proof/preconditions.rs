//! The preconditions of a proof. A failed one pauses the proof without resetting it.

use super::condition::listed;
use super::turns::Evaluation;
use crate::observe::evaluate::{self, Room};
use holdfast_crds::reports::status::{NodeStage, Phase};

impl Evaluation<'_> {
    /// Finds the first failing precondition of a proof that could otherwise continue.
    pub(super) fn check_preconditions(&mut self) {
        if !self.verification.phase.is_active() && self.verification.phase != Phase::Partial {
            return;
        }
        let Some((what, ends_quiet)) = self.first_failing() else { return };
        self.notes.precondition = Some(what);
        if ends_quiet {
            self.drop_quiet_period();
        }
        // The two clean observations of a tables stage must be consecutive.
        if self.evidence.node_stage == Some(NodeStage::Tables) {
            self.evidence.idle_since = None;
        }
    }

    pub(super) fn first_failing(&self) -> Option<(String, bool)> {
        // Every wait of a proof depends on the clock, and the quiet period depends on nothing else.
        if let Some(why) = self.facts.site.clock {
            return Some((why.to_owned(), true));
        }
        if let Some(busy) = &self.facts.site.busy {
            return Some((busy.what.clone(), busy.moves_data));
        }
        let settled = self.facts.without.map_or_else(
            || evaluate::settled(self.facts.core),
            |out| evaluate::settled_but_for(self.facts.core, out),
        );
        if let Err(why) = settled {
            return Some((evaluate::way_to_settle(self.facts.core, &why), false));
        }
        if let Some(out) = self.facts.quorum_needs() {
            return Some((
                format!(
                    "keep the disk of node {} unchanged: with two copies of each object, the other nodes \
                     cannot be compared while it is out of service. Run a proof after the new disk is \
                     refilled",
                    out.short()
                ),
                false,
            ));
        }
        for id in &self.facts.storage {
            let Some(node) = self.facts.node(*id).filter(|n| n.up) else { continue };
            let short = id.short();
            if let Some(fault) = node.disk_fault {
                return Some((
                    format!("a volume of storage node {short} {}; see DisksHealthy", fault.words()),
                    false,
                ));
            }
            match node.room {
                Room::Enough => {}
                Room::None(disk) if node.blind_to_failed_writes => {
                    let version = self.version(*id);
                    return Some((
                        format!(
                            "storage node {short} has no free space in its {disk}, and {version} does not \
                             detect failed block writes: free some space, then scrub the node"
                        ),
                        false,
                    ));
                }
                Room::None(disk) => {
                    return Some((format!("storage node {short} has no free space in its {disk}"), false));
                }
                Room::Unknown(_) => {
                    return Some((format!("storage node {short} does not report its free space"), false));
                }
            }
        }
        let mut unscrubbed = self.facts.storage.iter().filter_map(|id| Some((*id, self.unscrubbed.get(id)?)));
        if let Some((id, since)) = unscrubbed.next() {
            let others = listed(unscrubbed.map(|(id, _)| id.short()));
            let too = if others.is_empty() { others } else { format!(", and for the same reason {others}") };
            return Some((
                format!(
                    "storage node {} had no free space at {since} while it ran a Garage older than 2.3.0, \
                     which does not detect failed block writes, and no scrub has completed on it since (it \
                     now runs {}): scrub that node{too}",
                    id.short(),
                    self.version(id),
                ),
                false,
            ));
        }
        if self.facts.local.is_empty() {
            let none = if self.facts.site.alone {
                "no storage node could be queried directly"
            } else {
                "no storage node of the layout is local to this site"
            };
            return Some((none.to_owned(), false));
        }
        None
    }

    fn version(&self, id: holdfast_crds::ids::NodeId) -> String {
        let version = self.facts.core.nodes.get(&id).and_then(|n| n.version.as_deref());
        version.map_or_else(
            || "an unknown Garage version".to_owned(),
            |v| format!("Garage {}", v.rsplit(':').next().unwrap_or(v)),
        )
    }
}
