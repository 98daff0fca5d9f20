//! Layout versions while blocks are in transit (T1 to T6, A11).
//!
//! In each reconcile, the administrator may want any growth, removal, successor or cancellation, or none, and the operator may be
//! down for any time. A tick stands for Garage's short delays. Times in the record are kept as ages, so the clock needs no bound.
//!
//! A power cut undoes what a node has dropped or cleared in the last two ticks. It destroys what a node has received only if that
//! node lacks fsync, which is a seeded bug here.

mod garage;

use holdfast_crds::operations::transit::BlockTransit;
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use stateright::{Model, Property};

use self::garage::{Check, GRACE, Garage, Node, Place, Power, Rows, Work, id};
use super::{Bounds, catches, check, is_sample};
use crate::observe::{StagedChange, WorkerState};
use crate::operations::proof::Timings;
use crate::operations::{layout_change, transit};

const KEPT: &str = "no copy is deleted before its new holder has one";
const ENDS: &str = "each change is applied in the end, and every holder gets the block";

/// A tick, in seconds.
const TICK: i64 = 10;
/// The age from which on the times in the record make no difference.
const OLD: i64 = (GRACE as i64 + 1) * TICK;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// A version is applied as soon as the last one has settled.
    NoGuard,
    /// One idle observation of a table sync counts as its end.
    TrustsIdleSync,
    /// Garage's delay of the checks is not awaited.
    IgnoresDelay,
    /// Checks that are due are not awaited.
    IgnoresDueChecks,
    /// A restart of a sender is not noticed.
    IgnoresRestart,
    /// A member that is being removed is forgotten while it is down.
    ForgetsLeavingMember,
    /// The version follows a cleared queue at once.
    TrustsClearedQueue,
    /// A proof may run between the clearing of a queue and the version.
    RepairsAfterClearing,
    /// A cleared queue is forgotten once its version is applied.
    ForgetsClearedQueue,
    SuccessorWithoutFsync,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Change {
    /// A growth, or a removal that is withdrawn.
    Add(usize),
    Remove(usize),
    /// A successor, the cancellation of one, or the replacement of a dead member.
    Replace {
        old: usize,
        new: usize,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Proof {
    None,
    Running,
    Verified,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    garage: Garage,
    record: Option<BlockTransit>,
    /// The member whose removal is on record.
    leaving: Option<usize>,
    /// The node that has started since the last reconcile.
    restarted: Vec<usize>,
    /// A version that passed the guard, and is on its way to Garage.
    sent: Option<Change>,
    /// The last reconcile may launch the repairs of a proof.
    may_repair: bool,
    proof: Proof,
    faults: u8,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    /// With `crashes`, the record is stored and nothing is performed.
    Reconciles {
        wants: Option<Change>,
        crashes: bool,
    },
    /// Garage applies the version, and gives the partition to these nodes.
    Applies(Vec<usize>),
    Works(Work),
    Repairs,
    Proves,
    Ticks,
    /// A restart, or with `past` a power cut.
    Stops {
        node: usize,
        past: Option<usize>,
    },
    Starts(usize),
    Dies(usize),
}

#[derive(Clone, Copy)]
struct Site {
    factor: usize,
    /// How many nodes there are beyond the factor.
    spare: usize,
    garage: &'static str,
    bug: Bug,
    /// `end` is the number of layout changes.
    bounds: Bounds,
}

fn at(second: i64) -> Time {
    Time::new(Timestamp::from_second(1_800_000_000 + second).unwrap())
}

impl Change {
    fn places(self, garage: &Garage) -> Vec<(usize, Place)> {
        match self {
            Self::Add(n) => vec![(n, Place::Storage)],
            Self::Remove(n) => vec![(n, Place::Outside)],
            Self::Replace { old, new } if garage.nodes[old].is_up() => {
                vec![(old, Place::HandingOver), (new, Place::Storage)]
            }
            Self::Replace { old, new } => vec![(old, Place::Outside), (new, Place::Storage)],
        }
    }

    const fn leaving(self) -> Option<usize> {
        match self {
            Self::Add(_) => None,
            Self::Remove(old) | Self::Replace { old, .. } => Some(old),
        }
    }
}

impl Site {
    /// The changes that the callers of the guard would make: on a settled layout, with every other member up.
    fn changes(&self, garage: &Garage) -> Vec<Change> {
        let (storage, others) = (
            garage.indices(|it| it.place == Place::Storage),
            garage.indices(|it| it.place != Place::Storage && it.is_up()),
        );
        let replace = |old: &usize| {
            others.iter().map(|new| Change::Replace { old: *old, new: *new }).collect::<Vec<_>>()
        };
        let remove = storage.iter().filter(|_| storage.len() > self.factor).copied().map(Change::Remove);
        let all =
            others.iter().copied().map(Change::Add).chain(remove).chain(storage.iter().flat_map(replace));
        let is_possible = |change: &Change| {
            let down = garage.indices(|it| it.place != Place::Outside && !it.is_up());
            down.iter().all(|n| garage.nodes[*n].power == Power::Dead && change.leaving() == Some(*n))
        };
        all.filter(|change| !garage.is_draining && is_possible(change)).collect()
    }

    /// Where Garage may put the partition. It moves as little as it can, but the operator cannot know whether this partition moves.
    fn placements(garage: &Garage, change: Change) -> Vec<Vec<usize>> {
        let holders = garage.indices(|it| it.holds);
        let moved =
            |from: usize, to: usize| holders.iter().map(|n| if *n == from { to } else { *n }).collect();
        let free = garage.indices(|it| it.place == Place::Storage && !it.holds);
        match change {
            Change::Add(new) => {
                holders.iter().map(|from| moved(*from, new)).chain([holders.clone()]).collect()
            }
            Change::Remove(old) if holders.contains(&old) => free.iter().map(|to| moved(old, *to)).collect(),
            Change::Replace { old, new } if holders.contains(&old) => {
                free.iter().chain([&new]).map(|to| moved(old, *to)).collect()
            }
            _ => vec![holders.clone()],
        }
    }

    fn timings(&self) -> Timings {
        let unless = |bug: Bug, seconds: i64| if self.bug == bug { 0 } else { seconds };
        Timings {
            clean_gap: unless(Bug::TrustsIdleSync, TICK),
            findings: TICK,
            writeback: unless(Bug::TrustsClearedQueue, 2 * TICK),
            quiet_min: if self.bug == Bug::IgnoresDelay { TICK } else { OLD },
            ..Timings::default()
        }
    }

    fn reconcile(&self, world: &mut World, wants: Option<Change>, crashes: bool) {
        let (mut view, now) = (world.garage.view(self.factor, self.garage), at(0));
        if self.bug == Bug::IgnoresDueChecks {
            view.workers.values_mut().flatten().for_each(|list| list[1].state = WorkerState::Idle);
        }
        let restarted = std::mem::take(&mut world.restarted);
        let started = |n: usize| {
            let is_new = restarted.contains(&n) && self.bug != Bug::IgnoresRestart;
            (id(n), if is_new { at(1) } else { at(-2 * OLD) })
        };
        let input = transit::Input {
            garage: &view,
            factor: self.factor,
            has_first_factor: true,
            leaving: world.leaving.filter(|_| self.bug != Bug::ForgetsLeavingMember).map(id),
            started: world.garage.indices(Node::is_up).into_iter().map(started).collect(),
            proven_since: (world.proof == Proof::Verified).then_some(now),
            is_clock_trusted: true,
            timings: &self.timings(),
            now,
        };
        let (mut record, transit) = transit::follow(&input, world.record.as_ref());
        let mut clears = Vec::new();
        if let Some(change) = wants {
            let staged = |(n, place): (usize, Place)| StagedChange { id: id(n), role: place.role() };
            let staged: Vec<StagedChange> = change.places(&world.garage).into_iter().map(staged).collect();
            match layout_change::check(transit.as_ref(), view.core.as_ref().unwrap(), &staged) {
                Err(withheld) if self.bug != Bug::NoGuard => clears = withheld.clears,
                _ => world.sent = (!crashes).then_some(change),
            }
        }
        record = transit::with_clears(record, clears.iter(), now);
        for node in clears.iter().filter_map(transit::cleared_node).filter(|_| !crashes) {
            world.garage.clear_queue((0..usize::from(u8::MAX)).find(|n| id(*n) == node).unwrap());
        }
        // The proof decides from the record as it was stored before.
        let is_paused = world.record.as_ref().is_some_and(BlockTransit::pauses_proof);
        world.may_repair = !world.garage.is_draining && (!is_paused || self.bug == Bug::RepairsAfterClearing);
        let mut record = record.unwrap();
        if self.bug == Bug::ForgetsClearedQueue && record.needed_proof().is_some() {
            record.cleared = None;
        }
        if record.needed_proof().is_none() || record.needed_proof() == Some(now) {
            world.proof = Proof::None;
        }
        // Only the order of this time and the start of a proof matters, which `proof` holds.
        record.cleared.iter_mut().flat_map(|it| &mut it.proof_after).for_each(|after| *after = at(-OLD));
        world.record = Some(record);
    }

    fn apply(&self, world: &mut World, holders: &[usize]) {
        let (change, garage) = (world.sent.take().unwrap(), &mut world.garage);
        for (n, place) in change.places(garage) {
            let is_successor = matches!(change, Change::Replace { new, .. } if new == n);
            garage.nodes[n].place = place;
            garage.nodes[n].is_volatile |= is_successor && self.bug == Bug::SuccessorWithoutFsync;
        }
        garage.nodes.iter_mut().enumerate().for_each(|(n, node)| node.holds = holders.contains(&n));
        (garage.version, garage.is_draining, world.proof) = (garage.version + 1, true, Proof::None);
        let is_expected =
            |n: &usize| garage.nodes[*n].place != Place::Storage && garage.nodes[*n].power != Power::Dead;
        world.leaving = change.leaving().or(world.leaving).filter(is_expected);
    }

    fn perform(&self, world: &mut World, action: Action) {
        let needs_proof = world.record.as_ref().is_some_and(|it| it.needed_proof().is_some());
        match action {
            Action::Reconciles { wants, crashes } => {
                self.reconcile(world, wants, crashes);
                world.faults -= u8::from(crashes);
            }
            Action::Applies(holders) => self.apply(world, &holders),
            Action::Works(work) => world.garage.perform(work),
            Action::Repairs if world.may_repair => {
                world.garage.repair();
                world.may_repair = false;
                let storage = world.garage.indices(|it| it.place == Place::Storage);
                if needs_proof
                    && !world.garage.is_draining
                    && storage.iter().all(|n| world.garage.nodes[*n].is_up())
                {
                    world.proof = Proof::Running;
                }
            }
            Action::Proves if world.proof == Proof::Running => {
                let is_idle = |it: &Node| it.is_up() && it.rows.check == Check::None && !it.rows.fetches;
                if world.garage.nodes.iter().filter(|it| it.place == Place::Storage).all(is_idle) {
                    world.proof = Proof::Verified;
                }
            }
            Action::Ticks => {
                world.garage.tick();
                world.may_repair = false;
                let Some(record) = &mut world.record else { return };
                let times = record.senders.iter_mut().flat_map(|it| &mut it.since);
                for time in times.chain(record.cleared.iter_mut().map(|it| &mut it.at)) {
                    *time = time.plus_seconds(-TICK).max(at(-OLD));
                }
            }
            Action::Stops { node, past } => {
                world.garage.stop(node, past);
                (world.faults, world.proof) = (world.faults - 1, Proof::None);
            }
            Action::Starts(n) => {
                (world.garage.nodes[n].power, world.garage.nodes[n].syncs_soon) = (Power::On, true);
                world.restarted.push(n);
            }
            Action::Dies(n) => {
                let Node { place, holds, .. } = world.garage.nodes[n];
                world.garage.nodes[n] = Node { place, holds, power: Power::Dead, ..Node::default() };
                world.leaving = world.leaving.filter(|leaving| *leaving != n);
                (world.faults, world.proof) = (world.faults - 1, Proof::None);
            }
            Action::Repairs | Action::Proves => {}
        }
    }

    /// Nothing fails any more. The administrator keeps one wish, and Garage starts only the proofs that the operator needs.
    fn ends(&self, world: &World) -> bool {
        let (mut world, mut is_applied) = (world.clone(), false);
        for _ in 0..30 {
            if let Some(change) = world.sent {
                let holders = Self::placements(&world.garage, change).remove(0);
                self.apply(&mut world, &holders);
                is_applied = true;
            }
            for n in world.garage.indices(|it| it.power == Power::Off) {
                self.perform(&mut world, Action::Starts(n));
            }
            // The removal and the replacement of a dead member each end with a proof (T5).
            if world.garage.nodes.iter().any(|it| it.power == Power::Dead && it.place == Place::Outside) {
                world.garage.repair();
            }
            world.garage.work().for_each(|work| world.garage.perform(work));
            // A dead member is replaced, however many changes came before.
            let has_dead =
                !world.garage.indices(|it| it.power == Power::Dead && it.place != Place::Outside).is_empty();
            let changes = self.changes(&world.garage);
            let wants = changes.last().copied().filter(|_| !is_applied || has_dead);
            if world.garage.nodes.iter().all(|it| !it.holds || it.has_copy()) && wants.is_none()
                || has_dead && changes.is_empty()
            {
                return true;
            }
            self.reconcile(&mut world, wants, false);
            if world.record.as_ref().is_some_and(|it| it.needed_proof().is_some()) {
                let step = if world.proof == Proof::None { Action::Repairs } else { Action::Proves };
                self.perform(&mut world, step);
            }
            self.perform(&mut world, Action::Ticks);
        }
        false
    }
}

impl Model for Site {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let world = |members: usize| World {
            garage: Garage::new(self.factor, members, self.factor + self.spare),
            record: None,
            leaving: None,
            restarted: Vec::new(),
            sent: None,
            may_repair: false,
            proof: Proof::None,
            faults: self.bounds.faults,
        };
        vec![world(self.factor), world(self.factor + 1)]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        let garage = &world.garage;
        actions.extend(garage.work().map(Action::Works).chain([Action::Repairs, Action::Proves]));
        actions.extend(garage.indices(|it| it.power == Power::Off).into_iter().map(Action::Starts));
        // Before the first change, a fault leads to no other state than it does afterwards.
        let may_fail = world.faults > 0 && garage.version > 1;
        for node in garage.indices(Node::is_up).into_iter().filter(|_| may_fail) {
            actions.extend([None, Some(0), Some(1)].map(|past| Action::Stops { node, past }));
            let can_spare = self.factor > 2 && garage.nodes.iter().all(|it| it.power != Power::Dead);
            actions.extend((can_spare && world.sent.is_none()).then_some(Action::Dies(node)));
        }
        if let Some(change) = world.sent {
            return actions.extend(Self::placements(garage, change).into_iter().map(Action::Applies));
        }
        actions.extend([Action::Ticks, Action::Reconciles { wants: None, crashes: false }]);
        for change in
            self.changes(garage).into_iter().filter(|_| garage.version.cast_signed() <= self.bounds.end)
        {
            actions.push(Action::Reconciles { wants: Some(change), crashes: false });
            actions.extend(may_fail.then_some(Action::Reconciles { wants: Some(change), crashes: true }));
        }
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        self.perform(&mut world, action);
        if world.faults == 0 {
            world.garage.nodes.iter_mut().for_each(|node| node.past = [Rows::default(); 2]);
        }
        (world != *before).then_some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(KEPT, |model: &Self, world: &World| {
                world.garage.indices(|it| it.has_copy() || it.power == Power::Dead).len() >= model.factor
            }),
            Property::always(ENDS, |model: &Self, world: &World| {
                model.bug != Bug::None || !is_sample(world) || model.ends(world)
            }),
            Property::sometimes("a member gets its partition back", |model: &Self, world: &World| {
                // With a cleared queue, it has kept its copy.
                let first = world.garage.nodes[0];
                first.holds && !first.rows.has_reference && first.has_copy() == (model.garage != OLDEST)
            }),
        ]
    }
}

const NEWEST: &str = "v2.5.0";
/// It cannot clear a queue.
const OLDEST: &str = "v2.0.0";

fn site(factor: usize, spare: usize, garage: &'static str, changes: i64, faults: u8) -> Site {
    Site { factor, spare, garage, bug: Bug::None, bounds: Bounds::of(changes, faults) }
}

#[test]
fn no_order_of_changes_loses_the_only_copy() {
    for garage in [NEWEST, OLDEST] {
        check(&format!("transit with factor 1 on {garage}"), site(1, 1, garage, 2, 0), 2_000);
    }
}

#[test]
#[ignore = "ci: the model is slow"]
fn no_order_of_changes_loses_a_copy_with_any_factor() {
    for (factor, faults) in [(1, 1), (2, 0), (3, 0)] {
        check(&format!("transit with factor {factor}"), site(factor, 1, NEWEST, 2, faults), 20_000);
    }
}

#[rstest::rstest]
#[case::one_copy(1, 3)]
#[case::two_copies(2, 2)]
#[case::three_copies(3, 2)]
#[ignore = "soak: it takes minutes of CPU time"]
fn no_order_of_changes_and_failures_loses_a_copy(#[case] factor: usize, #[case] changes: i64) {
    for garage in [NEWEST, OLDEST] {
        let name = format!("transit with factor {factor} and a fault on {garage}");
        check(&name, site(factor, 1, garage, changes, 1), 50_000);
    }
}

#[test]
#[ignore = "ci: it explores the model once for each bug"]
fn the_model_of_transit_fails_without_each_guard() {
    for (bug, spare, changes, faults) in [
        (Bug::NoGuard, 1, 2, 0),
        (Bug::TrustsIdleSync, 1, 2, 0),
        (Bug::IgnoresDelay, 1, 2, 0),
        (Bug::IgnoresDueChecks, 1, 2, 0),
        (Bug::IgnoresRestart, 1, 2, 1),
        (Bug::ForgetsLeavingMember, 2, 2, 1),
        (Bug::TrustsClearedQueue, 1, 2, 1),
        (Bug::RepairsAfterClearing, 1, 2, 0),
        (Bug::ForgetsClearedQueue, 1, 3, 0),
        (Bug::SuccessorWithoutFsync, 1, 1, 1),
    ] {
        let bounds = Bounds { end: changes, faults };
        catches(&format!("{bug:?}"), Site { factor: 1, spare, garage: NEWEST, bug, bounds }, KEPT);
    }
}
