//! What a removal does for the blocks that are in transit, and for those that may not be on a disk.

use holdfast_crds::operations::content::ContentProof;
use serde_json::json;

use super::super::*;
use super::world::{HEIR, REST, World, at, id};
use crate::observe::transit::{Pending, Unfinished};

#[test]
fn a_removal_waits_for_the_blocks_of_an_earlier_version_in_both_of_its_first_phases() {
    for phase in [Phase::Waiting, Phase::Applying] {
        let mut world = World::with_heir();
        world.run_to(phase);
        world.now += 10 * world.timings.stalled;
        let decide = |pending| {
            world.decide(|view| {
                let sender = Unfinished { pending, can_clear: true };
                view.transit.as_mut().unwrap().senders.insert(id(REST[0]), sender);
            })
        };
        let step = decide(Pending::Blocks { delayed_until: None });
        let condition = step.condition.unwrap();
        assert!(
            condition.reason == Reason::WaitingForData && condition.message.contains("handing over"),
            "{condition:?}"
        );
        assert_eq!((step.removal.unwrap().phase, step.actions), (phase, Vec::new()));
        assert_eq!(decide(Pending::Unknown).condition.unwrap().reason, Reason::Stalled);
    }
}

/// The step with the heir in this process, and with a proof of content that began at this second and is complete.
fn with_heir_in(world: &World, process: Option<&str>, has_fsync: bool, read_at: Option<i64>) -> RemovalStep {
    let proof = |second| json!({"requestToken": "t", "startedAt": at(second), "completedAt": at(second + 1)});
    let content: Option<ContentProof> = read_at.map(|second| serde_json::from_value(proof(second)).unwrap());
    let processes: BTreeMap<_, _> = process.map(|it| (id(HEIR), it.to_owned())).into_iter().collect();
    let (view, unsynced) = (world.view(), if has_fsync { BTreeMap::new() } else { processes.clone() });
    step(
        &Facts { processes, unsynced, content: content.as_ref(), ..world.facts(&view) },
        world.stored.as_ref().unwrap(),
    )
}

#[test]
fn no_disk_is_free_until_every_block_was_read_if_a_receiver_without_fsync_has_restarted() {
    for (has_fsync, restarts) in [(true, true), (false, false), (false, true)] {
        let mut world = World::with_heir();
        world.run_to(Phase::Moving);
        if !has_fsync {
            let unobserved = with_heir_in(&world, Some("first"), false, None).removal.unwrap();
            assert_eq!(unobserved.unclean_stop_at, Some(at(world.now)), "an earlier release kept no record");
            world.stored.as_mut().unwrap().unsynced_receivers = unobserved.unsynced_receivers;
        }
        let last = Some(if restarts { "second" } else { "first" });
        for process in [Some("first"), None, last] {
            world.stored = with_heir_in(&world, process, has_fsync, None).removal;
        }
        let restarted_at = world.now;
        world.run_to(Phase::Verifying);
        world.now += 1000;
        let phase = |read_at| with_heir_in(&world, last, has_fsync, read_at).removal.unwrap().phase;
        let unread = if restarts && !has_fsync { Phase::Verifying } else { Phase::Stopping };
        assert_eq!(
            [None, Some(restarted_at - 1), Some(restarted_at)].map(phase),
            [unread, unread, Phase::Stopping]
        );
    }
}

#[test]
fn a_requested_proof_of_content_begins_after_the_handover() {
    let mut world = World::with_heir();
    world.run_to(Phase::Moving);
    let view = world.view();
    world.stored =
        step(&Facts { reads_content: true, ..world.facts(&view) }, world.stored.as_ref().unwrap()).removal;
    assert_eq!(world.stored.as_ref().unwrap().needed_content(), None);
    world.run_to(Phase::Verifying);
    let handed_over_at = world.now;
    world.now += 1000;
    let waiting = with_heir_in(&world, None, true, Some(handed_over_at - 1)).condition.unwrap();
    assert!(waiting.message.contains("the request asks for that"), "{waiting:?}");
    assert_eq!(
        with_heir_in(&world, None, true, Some(handed_over_at)).removal.unwrap().phase,
        Phase::Stopping
    );
}
