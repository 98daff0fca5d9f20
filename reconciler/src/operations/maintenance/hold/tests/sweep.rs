//! Fails every write of a hold and its release, before or after it takes effect, singly and in pairs. After each write,
//! another member also fails and the annotation changes.

use super::world::World;
use super::*;
use crate::testing::fixtures::faults::{Faults, pairs, singles};

/// One reconcile and its effects.
fn turn(world: &mut World) -> bool {
    world.advance(10, || true);
    let safe = world.reconcile();
    world.activate();
    safe
}

/// Holds until the disk is safe, releases, and waits until it is over.
fn scenario(world: &mut World, about: &dyn std::fmt::Debug) {
    world.request = Annotation::Matches;
    assert!((0..30).any(|_| turn(world)), "{about:?}: never safe: {world:?}");
    world.request = Annotation::Absent;
    let back = (0..40).any(|_| {
        turn(world);
        world.is_over()
    });
    assert!(back, "{about:?}: it did not come back: {world:?}");
    assert!(world.label && world.pod && world.up, "{about:?}: {world:?}");
    let made = world.faults.made();
    for _ in 0..5 {
        turn(world);
    }
    assert_eq!(world.faults.made(), made, "{about:?}: quiet");
}

fn writes() -> Vec<&'static str> {
    let mut world = World::new(Faults::default());
    scenario(&mut world, &"calm");
    assert_eq!(world.removed, 1);
    world.faults.names
}

#[test]
fn a_sweep_knows_every_write_of_a_hold() {
    let expected = ["status", "label", "status", "status", "status", "activation", "status", "status"];
    assert_eq!(writes(), expected);
}

#[test]
#[ignore = "ci: it repeats a scenario for each fault"]
fn whichever_writes_fail_and_however_it_converges() {
    let writes = writes().len() + 2;
    for plan in singles(writes).chain(pairs(writes)) {
        scenario(&mut World::new(Faults::of(plan.clone())), &plan);
    }
}

/// Runs a hold for this many writes, injects a fault, keeps reconciling, and then undoes the fault.
fn interrupted(at: usize, change: fn(&mut World), undo: fn(&mut World), look: impl Fn(Option<Phase>, bool)) {
    let mut world = World::new(Faults::default());
    world.request = Annotation::Matches;
    for _ in 0..30 {
        if world.faults.made() > at {
            break;
        }
        if turn(&mut world) {
            world.request = Annotation::Absent;
        }
    }
    let phase = world.stored.as_ref().map(|service| service.phase);
    change(&mut world);
    for _ in 0..10 {
        let safe = turn(&mut world);
        look(phase, safe);
    }
    undo(&mut world);
    // Whatever became of the first hold, a whole one is possible after it.
    world.request = Annotation::Absent;
    for _ in 0..30 {
        turn(&mut world);
    }
    assert!(world.is_over() && world.up, "after write {at}: {world:?}");
    world.proof = true;
    scenario(&mut world, &at);
}

#[test]
fn another_member_that_fails_after_any_write_makes_nothing_safe_and_it_goes_on_when_it_is_back() {
    for at in 0..writes().len() {
        interrupted(
            at,
            |w| w.others = false,
            |w| w.others = true,
            |_, safe| assert!(!safe, "after write {at}"),
        );
    }
}

#[test]
fn a_cordon_after_any_write_stops_no_member_that_still_serves() {
    for at in 0..writes().len() {
        // The reconcile itself asserts that no label is removed beside a cordon.
        interrupted(
            at,
            |w| w.cordoned = true,
            |w| w.cordoned = false,
            |_, safe| {
                assert!(!safe || at > 0, "safe, although the cordon came before the member was stopped");
            },
        );
    }
}

#[test]
fn an_annotation_that_goes_or_changes_after_any_write_removes_no_label_any_more() {
    for at in 0..writes().len() {
        for change in [(|w: &mut World| w.request = Annotation::Absent) as fn(&mut World), |w| {
            w.request = Annotation::Differs;
        }] {
            // The reconcile itself asserts that no label is removed and nothing is safe without the request.
            interrupted(at, change, |_| {}, |_, safe| assert!(!safe, "after write {at}"));
        }
    }
}

#[test]
fn a_machine_that_is_powered_off_after_any_write_is_not_safe_by_the_loss_of_its_pod_object() {
    for at in 0..writes().len() {
        let off = |w: &mut World| (w.ready, w.pod) = (false, false);
        // Where its end was confirmed before, nothing is contradicted by the machine being off.
        interrupted(
            at,
            off,
            |w| w.ready = true,
            |phase, safe| {
                assert!(!safe || phase == Some(Phase::OutOfService), "after write {at} in {phase:?}");
            },
        );
    }
}
