//! A rollout (`rollout`, N32 to N34): three members, a spec change, and an administrator who requests a hold meanwhile.
//! Observations of Pods and of Garage may lag indefinitely. Reading, writing the status and acting are separate steps,
//! and each may fail.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::rollout::{MemberRollout, RenewalPhase as Phase, RenewedMember};
use holdfast_crds::reports::status::Time;
use stateright::{Model, Property};

use super::{Bounds, Stored, catches, check, is_sample};
use crate::operations::rollout::{Facts, First, Member, NamedPod, PodName, Pools, is_overdue, step};

/// Seconds of a tick: longer than a Pod may take to be deleted, and as long as a member is named before it goes.
const TICK: i64 = 60;
const ONE: &str = "one member at a time is away, or lacks what was written meanwhile";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// The next one does not wait until the last one has caught up.
    TwoAtOnce,
    /// A hold begins while a Pod is being deleted.
    HoldsBesideIt,
    /// The API server is not asked for a Pod that stays in the cache.
    BelievesTheCache,
}

/// A member as it is, or as a reconcile sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Seen {
    /// Its Pod's number; 0 is none.
    pod: u8,
    current: bool,
    up: bool,
}

/// A member's Pod by its number: one that is another by then is not deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Named {
    member: usize,
    pod: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Reconcile {
    Decided { next: Stored<MemberRollout>, delete: Option<Named> },
    Written { delete: Named },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    now: i64,
    members: [Seen; 3],
    /// The members that lack writes from their downtime.
    lacks: [bool; 3],
    /// What the caches show.
    seen: [Seen; 3],
    /// The last observed processes, and since when a member has been catching up.
    known: [u8; 3],
    catching_up: bool,
    generation: i64,
    /// A hold of the first member is asked for; it is off.
    asked: bool,
    held: bool,
    stored: Stored<MemberRollout>,
    reconcile: Option<Reconcile>,
    faults: u8,
    wishes: u8,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Tick,
    Changes,
    Asks,
    TakesBack,
    Reads,
    Writes,
    WriteFailsBefore,
    WriteFailsAfter,
    Acts,
    ActIsLost,
    Kubelet,
    Watch,
    Gossip,
    CatchesUp,
    HoldBegins,
}

struct Rollouts {
    bug: Bug,
    bounds: Bounds,
}

fn at(tick: i64) -> Time {
    Time::new(jiff::Timestamp::from_second(1_800_000_000 + tick * TICK).unwrap())
}

fn member_name(index: usize) -> MemberName {
    MemberName::Pool { pool: "fast".parse().unwrap(), node: format!("kn-{index}").parse().unwrap() }
}

fn uid(index: usize, pod: u8) -> String {
    format!("{index}-{pod}")
}

impl World {
    /// Whether one more member may go down, according to the observation.
    fn is_allowed(&self) -> bool {
        !self.catching_up && self.seen.iter().all(|member| member.pod > 0 && member.up)
    }

    /// The Pod on record, as the cache and the API server have it.
    fn named(&self) -> Option<(&RenewedMember, bool, bool)> {
        let member = self.stored.get()?.member.as_ref()?;
        let has = |all: &[Seen; 3]| (0..3).any(|i| all[i].pod > 0 && uid(i, all[i].pod) == member.pod_uid);
        Some((member, has(&self.seen), has(&self.members)))
    }

    /// As `operations` reports it.
    fn is_deleting(&self) -> bool {
        self.named().is_some_and(|(member, is_cached, _)| match member.phase {
            Phase::Leaving => false,
            Phase::Deleting => true,
            Phase::Returning => is_cached,
        })
    }

    /// The held member comes back in a new Pod.
    fn release(&mut self) {
        if std::mem::take(&mut self.held) {
            let pod = self.members[0].pod.max(self.known[0]) + 1;
            self.members[0] = Seen { pod, current: true, up: true };
        }
    }

    /// As `disruption` notices it.
    fn notice(&mut self) {
        let runs = self.seen.map(|member| member.pod);
        let is_new = (0..3).any(|i| runs[i] > 0 && runs[i] != self.known[i]);
        if is_new || self.seen.iter().any(|member| !member.up) {
            self.catching_up = true;
        }
        for (known, run) in self.known.iter_mut().zip(runs).filter(|(_, run)| *run > 0) {
            *known = run;
        }
        if self.held {
            self.known[0] = 0;
        }
    }

    fn reads(&mut self, bug: Bug) {
        self.notice();
        let member = |(index, seen): (usize, &Seen)| Member {
            pair: member_name(index),
            pod: (seen.pod > 0).then(|| PodName { name: index.to_string(), uid: uid(index, seen.pod) }),
            is_current: seen.pod > 0 && seen.current,
            runs: seen.pod > 0,
            is_up: seen.pod > 0 && seen.up,
            is_stuck: false,
            node: None,
            changes_version: false,
            is_cordoned: false,
        };
        let pools = Pools {
            members: Some(self.seen.iter().enumerate().map(member).collect()),
            refused: None,
            by_hand: false,
            ..Pools::default()
        };
        let facts = Facts {
            now: at(self.now),
            generation: self.generation,
            observed_generation: None,
            pools: &pools,
            allowed: if bug == Bug::TwoAtOnce || self.is_allowed() && !self.is_deleting() {
                Ok(())
            } else {
                Err("no".to_owned())
            },
            no_spare: None,
            leaves: TICK,
            named: match self.named() {
                Some((_, true, is_there)) => {
                    let is_overdue = self.stored.get().is_some_and(|it| is_overdue(it, at(self.now)));
                    let is_there = is_there || bug == Bug::BelievesTheCache;
                    NamedPod::Cached { is_there: is_overdue.then_some(is_there) }
                }
                _ => NamedPod::Gone,
            },
            first: (self.asked || self.held).then(|| First {
                what: "a hold is asked for".to_owned(),
                is_under_way: self.held,
                waits_for: None,
            }),
            shared_with: &BTreeSet::new(),
            copies: &BTreeMap::new(),
        };
        let decided = step(&facts, self.stored.get());
        let delete = decided.delete.map(|pod| {
            let member = pod.name.parse().unwrap();
            Named { member, pod: self.seen[member].pod }
        });
        let next = Stored::new(Some(decided.record));
        if delete.is_some() || next != self.stored {
            self.reconcile = Some(Reconcile::Decided { next, delete });
        }
    }
}

impl Rollouts {
    /// Nothing fails any more, and nobody asks for a hold: every member gets the change.
    fn settles(&self, world: &World) -> bool {
        let mut world = world.clone();
        (world.reconcile, world.asked) = (None, false);
        world.release();
        for _ in 0..40 {
            for action in [
                Action::Kubelet,
                Action::Watch,
                Action::Gossip,
                Action::Reads,
                Action::Writes,
                Action::Acts,
                Action::Watch,
                Action::Gossip,
                Action::Reads,
                Action::Writes,
                Action::Acts,
                Action::CatchesUp,
                Action::Tick,
            ] {
                world = self.next_state(&world, action).unwrap_or(world);
            }
            if world.members.iter().all(|member| member.current && member.up) {
                return true;
            }
        }
        false
    }
}

impl Model for Rollouts {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let member = Seen { pod: 1, current: true, up: true };
        vec![World {
            now: 0,
            members: [member; 3],
            lacks: [false; 3],
            seen: [member; 3],
            known: [1; 3],
            catching_up: false,
            generation: 1,
            asked: false,
            held: false,
            stored: Stored::new(Some(MemberRollout {
                settled_generation: 1,
                observed_generation: 1,
                ..MemberRollout::default()
            })),
            reconcile: None,
            faults: self.bounds.faults,
            wishes: 2,
        }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([Tick, Changes, Reads, Writes, Acts, Kubelet, Watch, Gossip, CatchesUp, HoldBegins]);
        if world.wishes > 0 {
            actions.extend([Asks, TakesBack]);
        }
        if world.faults > 0 {
            actions.extend([WriteFailsBefore, WriteFailsAfter, ActIsLost]);
        }
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        match action {
            Action::Tick => {
                // An action has a deadline.
                if world.reconcile.is_some() {
                    return None;
                }
                world.now += 1;
            }
            Action::Changes if world.generation == 1 => {
                world.generation = 2;
                for member in world.members.iter_mut().chain(&mut world.seen) {
                    member.current = false;
                }
            }
            Action::Asks if !world.asked => {
                world.asked = true;
                world.wishes -= 1;
            }
            Action::TakesBack if world.asked => {
                world.asked = false;
                world.wishes -= 1;
                world.release();
            }
            Action::Reads => {
                if world.reconcile.is_some() {
                    return None;
                }
                world.reads(self.bug);
            }
            Action::Writes | Action::WriteFailsBefore | Action::WriteFailsAfter => {
                let Some(Reconcile::Decided { next, delete }) = world.reconcile.take() else { return None };
                if action != Action::WriteFailsBefore {
                    world.stored = next;
                }
                let delete = delete.filter(|_| action == Action::Writes);
                world.reconcile = delete.map(|delete| Reconcile::Written { delete });
                world.faults -= u8::from(action != Action::Writes);
            }
            Action::Acts => {
                let Some(Reconcile::Written { delete }) = world.reconcile.take() else { return None };
                let member = &mut world.members[delete.member];
                // A request that came meanwhile is read once more.
                if !world.asked && member.pod == delete.pod {
                    (member.pod, member.up) = (0, false);
                    world.lacks[delete.member] = true;
                }
            }
            Action::ActIsLost => {
                let Some(Reconcile::Written { .. }) = world.reconcile.take() else { return None };
                world.faults -= 1;
            }
            Action::Kubelet => {
                let index = world.members.iter().position(|member| member.pod == 0)?;
                world.members[index] = Seen { pod: world.known[index].max(1) + 1, current: true, up: true };
            }
            Action::Watch => {
                for (seen, member) in world.seen.iter_mut().zip(world.members) {
                    (seen.pod, seen.current) = (member.pod, member.current);
                }
            }
            Action::Gossip => {
                for (seen, member) in world.seen.iter_mut().zip(world.members) {
                    seen.up = member.up;
                }
            }
            Action::CatchesUp => {
                let whole = world.seen == world.members && world.members.iter().all(|member| member.up);
                let noticed = (0..3).all(|i| world.known[i] == world.members[i].pod);
                if !world.catching_up || !whole || !noticed {
                    return None;
                }
                (world.catching_up, world.lacks) = (false, [false; 3]);
            }
            // H1, as far as it matters here.
            Action::HoldBegins => {
                // The reconcile that starts it makes its own observation.
                world.notice();
                let free = !world.is_deleting() || self.bug == Bug::HoldsBesideIt;
                if !world.asked || world.held || !world.is_allowed() || !free || world.reconcile.is_some() {
                    return None;
                }
                // The same reconcile sees that a hold goes first.
                if let Some(mut record) = world.stored.get().cloned() {
                    record.member.take_if(|member| member.phase == Phase::Leaving);
                    world.stored = Stored::new(Some(record));
                }
                world.held = true;
                // It is not observed while out of service, so its next process always counts as new.
                world.known[0] = 0;
                world.members[0].up = false;
                world.lacks[0] = true;
            }
            _ => return None,
        }
        (world != *before).then_some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE, |_, world: &World| {
                (0..3).filter(|i| world.lacks[*i] || !world.members[*i].up).count() < 2
            }),
            Property::always(
                "every member gets the change when nothing fails any more",
                |model: &Self, world: &World| {
                    world.generation == 1 || !is_sample(world) || model.settles(world)
                },
            ),
            Property::sometimes("all members have the change", |_, world: &World| {
                world.generation == 2 && world.members.iter().all(|member| member.current)
            }),
            Property::sometimes("a hold goes first", |_, world: &World| world.held && world.generation == 2),
        ]
    }

    fn within_boundary(&self, world: &World) -> bool {
        world.now <= self.bounds.end
    }
}

#[test]
#[ignore = "ci: the model is slow"]
fn a_rollout_takes_one_member_at_a_time_and_a_hold_goes_first() {
    check("rolls", Rollouts { bug: Bug::None, bounds: Bounds::of(3, 1) }, 5_000);
}

#[test]
#[ignore = "soak: it explores the model once for each bug"]
fn the_model_of_rollouts_finds_each_seeded_bug() {
    for bug in [Bug::TwoAtOnce, Bug::HoldsBesideIt, Bug::BelievesTheCache] {
        catches(&format!("{bug:?}"), Rollouts { bug, bounds: Bounds { end: 3, faults: 1 } }, ONE);
    }
}
