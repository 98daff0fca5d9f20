//! The members that receive the data of a removed one, and when their blocks must be read before its disk is free (D17).
//!
//! Without fsync, a power cut leaves the latest block files empty. Garage counts those as present, so the giver deletes its good
//! copies, and a proof of redundancy finds nothing wrong (G76).

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::h16;
use holdfast_crds::operations::removal::{Removal, RemovalPhase as Phase};
use holdfast_crds::reports::conditions::RemovalReason as Reason;

use super::{Facts, Waits};
use crate::observe::{KubernetesView, evaluate};
use crate::operations::proof_input;
use crate::site;
use crate::site::updates::running_config;

/// Identifies the Garage process of each member.
type Processes = BTreeMap<NodeId, String>;

/// The processes of all members that run, and of those among them that are not known to use fsync.
pub(super) fn read(view: &KubernetesView, memory: &site::Memory) -> (Processes, Processes) {
    let (mut all, mut unsynced) = (Processes::new(), Processes::new());
    for (id, run) in proof_input::pods(view, memory) {
        let process = h16(&format!("{} {}", run.uid, run.restarts));
        let pod = view.pods.iter().find(|pod| pod.metadata.uid.as_ref() == Some(&run.uid));
        if !pod.is_some_and(|pod| running_config::syncs_data(pod, view)) {
            unsynced.insert(id, process.clone());
        }
        all.insert(id, process);
    }
    (all, unsynced)
}

/// The members without fsync that store the site's data once this one has left.
pub(super) fn unsynced(facts: &Facts<'_>, removal: &Removal) -> Processes {
    let is_receiver = |id: NodeId| {
        let mut storage = facts.garage.core.iter().flat_map(evaluate::storage_nodes);
        let heir = facts.heir.as_ref().and_then(|heir| heir.id);
        Some(id) != removal.node_id && (Some(id) == heir || storage.any(|it| it == id))
    };
    facts.unsynced.iter().filter(|(id, _)| is_receiver(**id)).map(|(id, run)| (*id, run.clone())).collect()
}

/// Notes each restart of a receiver without fsync. Kubernetes does not tell a power cut from a clean stop, so every restart counts.
pub(super) fn follow(facts: &Facts<'_>, removal: &Removal) -> Removal {
    let mut next = removal.clone();
    if !(removal.phase.moves_data() || removal.phase == Phase::Verifying) {
        return next;
    }
    next.reads_content |= facts.reads_content;
    // One that is down stays on record until it runs again.
    next.unsynced_receivers.retain(|id, then| facts.processes.get(id).is_none_or(|now| now == then));
    let running = unsynced(facts, removal);
    // Without a record, as after an upgrade, nothing is known about the handover so far.
    let is_unobserved = removal.unsynced_receivers.is_empty() && !running.is_empty();
    if is_unobserved || next.unsynced_receivers.len() < removal.unsynced_receivers.len() {
        next.unclean_stop_at = Some(facts.now);
    }
    next.unsynced_receivers.extend(running);
    next
}

/// Checks that every block of the remaining nodes was read, if the removal needs that.
pub(super) fn check_content(facts: &Facts<'_>, removal: &Removal) -> Result<(), Waits> {
    let Some(since) = removal.needed_content() else { return Ok(()) };
    let cause = if removal.unclean_stop_at.is_some() {
        "a member without fsync may have lost power while it received the data"
    } else {
        "the request asks for that"
    };
    let proof = facts.content.filter(|proof| proof.started_at >= since);
    if let Some((id, why)) = proof.and_then(|proof| proof.failures().next()) {
        let why = format!(
            "every block of the remaining nodes must be read, because {cause}, but on node {}, {why}. Fix that, and run `kubectl \
             holdfast verify CLUSTER --content`",
            id.short()
        );
        return Err((Reason::Stalled, why));
    }
    if proof.is_some_and(|proof| proof.completed_at.is_some()) {
        return Ok(());
    }
    let reason = if facts.proof.is_stuck { Reason::Stalled } else { Reason::Verifying };
    let why = format!(
        "every block of the remaining nodes is being read, because {cause}; ContentVerified shows the progress"
    );
    Err((reason, why))
}
