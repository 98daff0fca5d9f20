//! P54: what must be known before the first proof of a state file. Its blocks repairs delete every file that the metadata does not
//! reference, and without a record, nothing in the Admin API shows that the metadata has gone back in time.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::text::units::count;
use holdfast_reconciler::garage::Nodes;
use holdfast_reconciler::observe::{GarageView, evaluate};
use holdfast_reconciler::operations::proof::Workers;
use holdfast_terminal::screen::Screen;

use crate::evidence::Record;
use crate::observation::{Observation, observe_once};
use crate::session::Session;

const RISK: &str = "The proof deletes every block file that the metadata does not reference, and the state file has no earlier record \
                    to compare the metadata with. Continue only if no metadata was lost or restored from a snapshot or a backup, or if \
                    you have given up the objects that were written after that.";

/// What the administrator must confirm; `None` if a blocks repair is known to delete nothing that could be needed.
pub(crate) async fn question(
    session: &Session,
    observation: &Observation,
    screen: &mut Screen,
) -> Option<String> {
    let mut vouching = recorded(&session.record);
    if !is_at_risk(observation, &vouching) {
        return None;
    }
    let Some(directories) = &session.access.directories else { return Some(RISK.to_owned()) };
    screen.show("comparing the block files on this machine with the metadata\n".to_owned());
    let checked = match directories.read().await {
        Ok(files) => knows_all(session, &files).await.map(|()| files.node),
        Err(error) => {
            Err(format!("The block files on this machine were not compared with the metadata: {error}."))
        }
    };
    match checked {
        Ok(node) => {
            vouching.insert(node);
            is_at_risk(observation, &vouching).then(|| RISK.to_owned())
        }
        Err(why) => Some(format!("{RISK} {why}")),
    }
}

/// The nodes whose database the proof compares with a record.
fn recorded(record: &Record) -> BTreeSet<NodeId> {
    record.redundancy.iter().flat_map(|it| &it.databases).map(|it| it.node_id).collect()
}

/// Whether some metadata may have no copy on the `vouching` nodes, while another node may have its blocks.
fn is_at_risk(observation: &Observation, vouching: &BTreeSet<NodeId>) -> bool {
    let storage: Vec<NodeId> = observation.garage.core.iter().flat_map(evaluate::storage_nodes).collect();
    let is_queried = |id: &NodeId| observation.met.contains_key(id);
    let factor = observation.factor.map_or(1, |factor| factor as usize);
    may_delete(&observation.garage, &storage, is_queried, factor, vouching)
}

/// Only the nodes that are queried get a repair, but one that is not queried vouches for nothing either.
fn may_delete(
    garage: &GarageView,
    storage: &[NodeId],
    is_queried: impl Fn(&NodeId) -> bool,
    factor: usize,
    vouching: &BTreeSet<NodeId>,
) -> bool {
    let doubtful: Vec<NodeId> = storage.iter().copied().filter(|id| !vouching.contains(id)).collect();
    // An earlier repair of the same process has left no file without a reference.
    let is_repaired = |id: NodeId| {
        let workers = garage.workers.get(&id).and_then(|list| Workers::read(list.as_ref().ok()?));
        workers.is_some_and(|it| it.repairs.iter().any(|repair| repair.done && repair.errors == 0))
    };
    doubtful.len() >= factor.min(storage.len()) && !doubtful.into_iter().filter(is_queried).all(is_repaired)
}

/// Checks that a node's metadata knows its block files. The error is a sentence.
async fn knows_all(session: &Session, files: &crate::block_files::BlockFiles) -> Result<(), String> {
    let (node, short) = (files.node, files.node.short());
    // The files were listed first, so a new one has its reference by now.
    let observation = observe_once(&session.http, &session.access, None, false).await;
    let (Some(met), Some(database)) = (observation.met.get(&node), observation.garage.databases.get(&node))
    else {
        return Err(format!("The node on this machine ({short}) does not report its metadata."));
    };
    let (has, known) = (count(files.hashes.len(), "block file"), database.sizes.blocks);
    if files.hashes.is_empty() || files.hashes.len() as u64 > known {
        return Err(format!("Node {short} has {has}, and its metadata knows {}.", count(known, "block")));
    }
    let client = observation.http(&session.http).client(&met.endpoint);
    for hash in &files.hashes {
        let known = client
            .knows_block(Nodes::Itself, hash)
            .await
            .map_err(|error| format!("Node {short} cannot look up block {hash}: {error}."))?;
        if known.get(&node) != Some(&true) {
            return Err(format!(
                "Node {short} has the file of block {hash}, but GetBlockInfo does not find that block."
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use holdfast_reconciler::observe::{NotObserved, Worker, WorkerState};

    use super::*;

    #[test]
    fn a_repair_needs_a_confirmation_unless_every_item_has_a_copy_on_a_node_that_vouches() {
        let nodes = [1, 2, 3, 4].map(|byte| NodeId::from_bytes([byte; 32]));
        let mut garage = GarageView::not_observed(NotObserved { what: String::new() });
        for (factor, storage, queried, vouching, expected) in [
            (3, 3, 3, 0, true),
            (3, 3, 3, 1, false),
            (2, 3, 3, 1, true),
            (2, 3, 3, 2, false),
            (1, 3, 3, 2, true),
            (3, 3, 1, 0, true),
            (3, 4, 3, 1, true),
            (3, 4, 1, 1, false),
        ] {
            let vouching = nodes[..vouching].iter().copied().collect();
            assert_eq!(
                may_delete(&garage, &nodes[..storage], |id| nodes[..queried].contains(id), factor, &vouching),
                expected,
                "{factor} {vouching:?}"
            );
        }
        let repair = |state| Worker {
            id: 60,
            name: "Block repair worker".into(),
            state,
            errors: 0,
            consecutive_errors: 0,
            last_error_secs_ago: None,
            last_error: None,
            progress: None,
            queue_length: None,
            persistent_errors: None,
            freeform: Vec::new(),
        };
        garage.workers = nodes.iter().map(|id| (*id, Ok(vec![repair(WorkerState::Done)]))).collect();
        assert!(!may_delete(&garage, &nodes, |_| true, 3, &BTreeSet::new()));
        garage.workers.insert(nodes[2], Ok(vec![repair(WorkerState::Busy)]));
        assert!(may_delete(&garage, &nodes, |_| true, 3, &BTreeSet::new()));
    }
}
