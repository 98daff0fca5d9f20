//! A small world, driven by the real step: every write may fail before or after it took effect, and the process
//! may be killed between any two.

use super::*;
use crate::testing::fixtures::faults::{Fault, Faults};
use crate::testing::sim::rng::Rng;

/// What is so, and what is stored.
#[allow(clippy::struct_excessive_bools, reason = "each is one thing that is so or not")]
#[derive(Debug, Clone)]
pub(super) struct World {
    pub(super) now: i64,
    pub(super) request: Annotation,
    pub(super) label: bool,
    pub(super) pod: bool,
    pub(super) up: bool,
    pub(super) ready: bool,
    pub(super) others: bool,
    /// Another member's Node is cordoned.
    pub(super) cordoned: bool,
    pub(super) proof: bool,
    pub(super) stored: Option<NodeLocalService>,
    pub(super) faults: Faults,
    crashed: bool,
    /// How often the operator removed the label. External changes do not count.
    pub(super) removed: u32,
}

impl World {
    pub(super) fn new(faults: Faults) -> Self {
        Self {
            now: 0,
            request: Annotation::Absent,
            label: true,
            pod: true,
            up: true,
            ready: true,
            others: true,
            cordoned: false,
            proof: true,
            stored: None,
            faults,
            crashed: false,
            removed: 0,
        }
    }

    /// The kubelet, the DaemonSet controller and Garage go on; `goes` says of each whether it does in this step.
    pub(super) fn advance(&mut self, seconds: i64, mut goes: impl FnMut() -> bool) {
        self.now += seconds;
        if self.ready && self.pod != self.label && goes() {
            self.pod = self.label;
        }
        if self.up != self.pod && goes() {
            self.up = self.pod;
        }
        if !self.up || !self.others {
            self.proof = false;
        }
    }

    fn facts(&self) -> HoldFacts {
        let mut facts = whole();
        let checked = |holds: bool, what: &str| if holds { Ok(()) } else { Err(what.to_owned()) };
        facts.now = at(self.now);
        facts.request = self.request;
        facts.health = checked(self.others && self.up, "degraded");
        facts.members = checked(self.others, "another is down");
        facts.rest = checked(self.others, "another is down");
        facts.cordoned = Vec::from_iter(self.cordoned.then(|| "kn-1".parse().unwrap()));
        facts.proof = checked(self.proof, "void");
        (facts.is_up, facts.own_served) = (Some(self.up), self.up);
        facts.is_back = checked(self.up, "down");
        facts.pods = Ok(if self.pod { whole().pods.unwrap() } else { Vec::new() });
        label(&mut facts).value = self.label.then(|| "token".to_owned());
        let node = machine(&mut facts);
        node.ready = self.ready;
        node.heartbeat = Some(at(if self.ready { self.now } else { self.now - 1000 }));
        facts
    }

    /// A write that may fail; whether its answer came.
    fn write(&mut self, name: &'static str, change: impl FnOnce(&mut Self)) -> bool {
        match self.faults.next(name) {
            None => {
                change(self);
                return true;
            }
            Some(Fault::Before | Fault::Late) => {}
            Some(fault) => {
                self.crashed = fault == Fault::Crash;
                change(self);
            }
        }
        false
    }

    /// One reconcile. Returns whether the condition was True.
    pub(super) fn reconcile(&mut self) -> bool {
        self.crashed = false;
        let over = |maintenance: &NodeLocalService| maintenance.phase == Phase::InService;
        let previous = match (&self.stored, self.request) {
            (Some(maintenance), Annotation::Matches) if over(maintenance) => {
                begin(&member_name(), at(self.now))
            }
            (Some(maintenance), _) if over(maintenance) => return false,
            (Some(maintenance), _) => maintenance.clone(),
            (None, Annotation::Matches) => begin(&member_name(), at(self.now)),
            (None, _) => return false,
        };
        let next = plan(&self.facts(), &previous);
        let safe = next.condition.as_ref().is_some_and(Condition::is_true);
        if safe {
            assert!(!self.label && !self.pod && !self.up, "safe, although it is not off");
            assert!(self.others, "safe, although another is down");
            assert_eq!(self.request, Annotation::Matches, "safe, although nobody asks for it");
        }
        if next.service != self.stored
            && !self.write("status", |world| world.stored.clone_from(&next.service))
        {
            return safe;
        }
        for one in &next.actions {
            assert!(removes_only_the_label(std::slice::from_ref(one)), "{one:?}");
            let again = previous.activation_returns.is_some();
            assert!(self.others && (again || (self.proof && self.up)), "the label goes outside of the gate");
            assert_eq!(self.request, Annotation::Matches, "the label goes although nobody asks for it");
            assert!(!(self.cordoned && self.up), "a member that serves is stopped beside a cordon");
            assert_eq!(previous.phase, Phase::Deactivating, "the intent was not written before");
            assert!(self.label, "a patch that tests the label cannot go through without it");
            self.write("label", |world| {
                world.label = false;
                world.removed += 1;
            });
        }
        safe
    }

    /// What the pools do for a member that is not held.
    pub(super) fn activate(&mut self) {
        let held = self.stored.as_ref().is_some_and(|maintenance| {
            matches!(maintenance.phase, Phase::Deactivating | Phase::Terminating | Phase::OutOfService)
        });
        if !held && !self.label && !self.crashed {
            self.write("activation", |world| world.label = true);
        }
    }

    pub(super) fn is_over(&self) -> bool {
        self.stored.as_ref().is_none_or(|maintenance| maintenance.phase == Phase::InService)
    }
}

#[test]
#[ignore = "ci: it repeats a scenario for each fault"]
fn whatever_fails_between_any_two_writes_no_label_goes_outside_the_gate_and_no_disk_is_called_safe_too_early()
{
    let mut safe = 0;
    for seed in 0..1_500 {
        let mut rng = Rng::new(seed);
        let fault = |rng: &mut Rng| rng.pick([Fault::Before, Fault::After, Fault::Crash]);
        let mut plan = Vec::new();
        for at in 0..60 {
            if rng.one_in(3) {
                plan.push((at, fault(&mut rng)));
            }
        }
        let mut world = World::new(Faults::of(plan));
        for _ in 0..60 {
            match rng.below(26) {
                0..=3 => world.request = Annotation::Matches,
                4 => world.request = Annotation::Absent,
                5 => world.request = Annotation::Differs,
                6 => world.others = !world.others,
                7 => world.label = true,
                8 => world.ready = !world.ready,
                9 if !world.ready => world.pod = false,
                10 | 11 if world.others && world.up => world.proof = true,
                12 => world.cordoned = !world.cordoned && rng.one_in(2),
                _ => {}
            }
            let seconds = rng.between(1, 40);
            world.advance(seconds, || rng.one_in(2));
            safe += usize::from(world.reconcile());
            if rng.one_in(2) {
                world.activate();
            }
        }
        // The faults stop, and the request goes: it comes back.
        (world.request, world.others, world.ready) = (Annotation::Absent, true, true);
        world.faults = Faults::default();
        for _ in 0..40 {
            world.advance(10, || rng.one_in(2));
            world.reconcile();
            world.activate();
        }
        assert!(world.label && world.up, "seed {seed}: it did not come back ({:?})", world.stored);
        assert!(world.is_over(), "seed {seed}: {:?}", world.stored);
    }
    assert!(safe > 200, "the schedules seldom come to the point: {safe}");
}
