//! Runs a removal together with the real proof on the model of Garage, which knows where every item and block is.

use super::super::*;
use super::world::{facts, is_write, waiting};
use crate::operations::proof::{Busy, SiteRole};
use crate::testing::sim::observe::{ReadFault, observe};
use crate::testing::sim::rng::Rng;
use crate::testing::sim::world::time;
use crate::testing::sim::{Alive, Garage, GarageVersion, PassFault, World, WriteFault};

/// The index of the member that is removed.
const LEAVING: usize = 3;
/// Seconds between two reconciliations.
const EVERY: i64 = 15;
/// Reconciliations in which things go wrong, and after which the removal must have ended.
const TROUBLE: usize = 150;
const PATIENCE: usize = 2500;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    None,
    /// The member is stopped as soon as the layout has settled.
    StopsWhenTheLayoutSettles,
    /// The member is stopped after its handover, without a proof.
    StopsWithoutAProof,
}

#[derive(Debug, PartialEq, Eq)]
enum Violation {
    /// The member was stopped while this node lacked acknowledged data.
    StoppedTooEarly(usize),
    Proof(String),
    NoEnd(String),
}

/// A site in which the member has the only copy of an object and of a block, or is dead while the others each lack something.
fn site(seed: u64, lost: bool) -> World {
    let version = if seed.is_multiple_of(3) { GarageVersion::V200 } else { GarageVersion::V250 };
    let mut garage = Garage::new(seed, version, 4, 0);
    garage.anti_entropy = true;
    for (x, node) in garage.nodes[..LEAVING].iter_mut().enumerate() {
        if lost {
            node.blocks &= !(1 << x);
        } else {
            node.blocks &= !0b011;
            node.items &= !0b001;
        }
    }
    if lost {
        garage.kill(LEAVING);
    }
    World::new(garage, SiteRole::Unset)
}

fn disturb(garage: &mut Garage, rng: &mut Rng, lost: bool, calm: bool) {
    let machines = if lost { LEAVING } else { LEAVING + 1 };
    match (0..machines).find(|x| garage.nodes[*x].alive == Alive::Down) {
        Some(down) if calm || rng.one_in(4) => garage.start(down, rng.one_in(2)),
        None if !calm && rng.one_in(40) => garage.kill(usize::try_from(rng.below(machines as u64)).unwrap()),
        _ if !calm && rng.one_in(12) => garage.write(),
        _ => {}
    }
}

fn run(seed: u64, bug: Bug) -> Result<(), Violation> {
    let (mut rng, lost) = (Rng::new(seed ^ 0x44), seed.is_multiple_of(2));
    let mut world = site(seed, lost);
    let (id, old) = (world.garage.nodes[LEAVING].id, world.garage.acknowledged);
    let mut removal = waiting(id, time(world.garage.now));
    let (mut runs, mut recorded, mut reported) = (true, true, None);
    for turn in 0..PATIENCE {
        let calm = turn >= TROUBLE;
        if runs {
            disturb(&mut world.garage, &mut rng, lost, calm);
        }
        world.garage.hand_over(LEAVING, EVERY);
        world.garage.advance(EVERY);
        world.site.busy =
            removal.phase.moves_data().then(|| Busy { what: "a removal".to_owned(), moves_data: true });
        world.site.needed_since = removal.needed_proof();
        let write = if !calm && rng.one_in(10) { WriteFault::Before } else { WriteFault::None };
        let proof = world
            .pass(PassFault { write, ..PassFault::default() })
            .map_err(|it| Violation::Proof(format!("{it:?}")))?;

        let mut view = observe(&mut world.garage, true, ReadFault::None);
        view.transit = Some(crate::testing::sim::answers::nothing_in_transit());
        if let Some(trackers) = view.core.as_mut().ok().and_then(|core| core.history.trackers.as_mut()) {
            let behind = LayoutVersion(1);
            trackers.extend(
                lost.then_some((id, crate::observe::Tracker { ack: behind, sync: behind, sync_ack: behind })),
            );
        }
        let now = time(world.garage.now);
        let mut facts = facts(&view, &world.settings.timings, now, runs, recorded);
        (facts.acknowledged, facts.proof) = (lost.then_some(id), Proof::of(&proof, &view));
        facts.others = world.garage.nodes[..LEAVING].iter().map(|node| node.id).collect();
        let skipped = match bug {
            Bug::None => None,
            Bug::StopsWhenTheLayoutSettles => Some(Phase::Moving),
            Bug::StopsWithoutAProof => Some(Phase::Verifying),
        };
        if skipped == Some(removal.phase) {
            removal = Removal { phase: Phase::Stopping, proof_after: Some(now), ..removal };
        }
        if skipped.is_some() && removal.phase == Phase::Stopping {
            facts.proof.verified = Some((LayoutVersion(world.garage.layout.version), now));
        }
        let step = step(&facts, &removal);
        if write != WriteFault::None {
            continue;
        }
        (removal, reported) = (step.removal.unwrap(), step.condition);
        if removal.phase == Phase::Removed {
            return Ok(());
        }
        for action in step.actions.iter().take_while(|_| calm || !rng.one_in(5)) {
            match action {
                Action::ApplyLayout { .. } => world.garage.remove_role(LEAVING),
                Action::SkipDeadNodes { .. } => world.garage.skip_dead(),
                Action::Delete { .. } => {
                    let nodes = &world.garage.nodes;
                    if let Some(x) = (0..LEAVING).find(|x| nodes[*x].items & nodes[*x].blocks & old != old) {
                        return Err(Violation::StoppedTooEarly(x));
                    }
                    world.garage.kill(LEAVING);
                    (runs, recorded) = (false, is_write(action, "stop"));
                }
                _ => {}
            }
        }
    }
    Err(Violation::NoEnd(format!("{reported:?}; the proof: {:?}", world.site.condition)))
}

fn schedules() -> u64 {
    let long = std::env::var("HOLDFAST_SIM_SCHEDULES").ok().and_then(|count| count.parse::<u64>().ok());
    long.map_or(0, |count| count / 100).max(24)
}

#[test]
#[ignore = "ci: the simulation is slow"]
fn in_every_schedule_a_removal_ends_and_the_member_runs_until_the_others_have_everything() {
    for seed in 0..schedules() {
        assert_eq!(run(seed, Bug::None), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_simulation_catches_a_removal_that_stops_the_member_too_early() {
    for (bug, seeds) in [(Bug::StopsWhenTheLayoutSettles, [1, 3, 5]), (Bug::StopsWithoutAProof, [0, 2, 4])] {
        for seed in seeds {
            let result = run(seed, bug);
            assert!(matches!(result, Err(Violation::StoppedTooEarly(_))), "{bug:?}, seed {seed}: {result:?}");
        }
    }
}
