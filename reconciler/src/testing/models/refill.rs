//! A replacement (`refill`, R1 to R5): a three-node site whose third disk was replaced. Reading, writing the status and
//! each action are separate steps, and each may fail before or after it takes effect. An apply may be delayed. Other
//! nodes die and return, another client stages, applies and reverts layout changes, and the request may be withdrawn.
//! The model runs for each [`Form`] of member.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::{LayoutVersion, MemberName, NodeId};
use holdfast_crds::operations::requests::ReplaceRequest;
use holdfast_crds::reports::status::{NodeLocalService, ServicePhase as Phase, Time};
use rstest::rstest;
use serde_json::json;
use stateright::{Model, Property};

use super::{Bounds, Stored, catches, check, is_sample};
use crate::act::{Action as Do, Kind, PatchBuilder, Target, is_exactly_staged, roles_hold, same_change};
use crate::backend::claims;
use crate::observe::{
    GarageView, Health, Layout, LayoutParameters, NotObserved, Partition, PeerView, Role, Silence,
    StagedChange, Tracker, ZoneRedundancy,
};
use crate::operations::maintenance::refill::{Facts, NewProcess, Pins, Write, step};
use crate::site::members::record::Record;
use crate::testing::sim::answers;

/// Seconds of a tick: a skip may be asked for again.
const TICK: i64 = 10;

const ROLES: &str = "never both identities in the layout, and never neither";
const ONCE: &str = "one apply of ours";
const SKIP: &str = "a skip only while all others are up";
const ORDER: &str = "pins move in their order, and only once the layout is settled";

/// The nodes in the order of the arrays below.
const A: usize = 0;
const B: usize = 1;
const OLD: usize = 2;
const NEW: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// The new identity is added in one version, and the old one removed in a later one.
    TwoVersions,
    /// An unanswered apply is sent again without reading the layout.
    AppliesAgain,
    /// Whoever is down is skipped.
    SkipsBlindly,
    /// Pins move as soon as the roles are right.
    DoesNotSettle,
}

/// One thing to do, as far as it matters here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Act {
    Update { base: u64 },
    Apply { version: u64 },
    Skip { version: u64 },
    MoveNode,
    MovePin,
    MoveStatus,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Reconcile {
    Decided { next: Stored<NodeLocalService>, acts: Vec<Act> },
    Acting(Vec<Act>),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools)] // Each is a fact of its own.
struct World {
    form: Form,
    now: i64,
    asked: bool,
    version: u64,
    /// Who has a role.
    roles: [bool; 4],
    /// Our two changes are staged.
    ours: bool,
    /// Another client's change is staged.
    foreign: bool,
    up: [bool; 4],
    /// While the version before is live: who has acknowledged and synced the current one.
    acked: Option<[bool; 4]>,
    node: bool,
    pin: bool,
    status: bool,
    stored: Stored<NodeLocalService>,
    reconcile: Option<Reconcile>,
    /// An apply that nobody waits for any more.
    late: Option<u64>,
    applied: u8,
    faults: u8,
    violated: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Tick,
    Reads,
    Writes,
    WriteFailsBefore,
    WriteFailsAfter,
    Acts,
    /// The process is killed before or after the next action.
    DiesBefore,
    DiesAfter,
    /// The next action takes effect when nobody waits for it any more.
    ActsLater,
    LateApplies,
    /// A living node acknowledges and syncs the current version.
    Acks(usize),
    Down(usize),
    Up(usize),
    /// Another client.
    Stages,
    Reverts,
    AppliesByHand,
    TakesBack,
    AsksAgain,
}

struct Refill {
    form: Form,
    bug: Bug,
    bounds: Bounds,
}

fn id(at: usize) -> NodeId {
    NodeId::from_bytes([[0x11, 0x22, 0x0f, 0xc3][at]; 32])
}

fn at(tick: i64) -> Time {
    Time::new(jiff::Timestamp::from_second(1_800_000_000 + tick * TICK).unwrap())
}

/// The kind of the member, which decides the tags of its role and the records of its identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Form {
    Pool,
    /// Only `status.nodeId` records its identity.
    Claims,
    /// Its GarageNode also has `spec.nodeId`.
    PinnedClaims,
}

impl Form {
    fn member(self) -> MemberName {
        if self == Self::Pool {
            MemberName::in_pool("fast", "kn-1")
        } else {
            MemberName::on_claims("site-storage-1")
        }
        .unwrap()
    }

    fn role(self, at: usize) -> Role {
        let number = [2, 3, 1, 1][at];
        let tags = if self == Self::Pool {
            vec!["node-local-pool:fast".to_owned(), format!("kubernetes-node:kn-{number}")]
        } else {
            vec![format!("site-storage-{number}-0")]
        };
        Role { zone: "z".to_owned(), capacity: Some(1 << 30), tags }
    }

    fn changes(self) -> Vec<StagedChange> {
        vec![
            StagedChange { id: id(NEW), role: Some(self.role(NEW)) },
            StagedChange { id: id(OLD), role: None },
        ]
    }
}

impl World {
    fn layout(&self) -> Layout {
        let mut staged = if self.ours { self.form.changes() } else { Vec::new() };
        if self.foreign {
            staged.push(StagedChange {
                id: id(A),
                role: Some(Role { capacity: Some(2 << 30), ..self.form.role(A) }),
            });
        }
        Layout {
            version: LayoutVersion(self.version),
            roles: (0..4).filter(|x| self.roles[*x]).map(|x| (id(x), self.form.role(x))).collect(),
            parameters: LayoutParameters { zone_redundancy: ZoneRedundancy::Maximum },
            staged,
            staged_parameters: None,
        }
    }

    fn health(&self) -> Health {
        let known = |x: usize| self.roles[x] || (self.acked.is_some() && x == OLD);
        let storage = (0..4).filter(|x| known(*x)).count();
        let up = (0..4).filter(|x| known(*x) && self.up[*x]).count();
        let quorum = (0..4).filter(|x| self.roles[*x] && self.up[*x]).count() >= 2;
        let connected = self.up.iter().filter(|up| **up).count();
        Health {
            partitions_quorum: if quorum { 256 } else { 0 },
            ..answers::health([connected, 4], [up, storage])
        }
    }

    fn view(&self) -> GarageView {
        let mut view = GarageView::not_observed(NotObserved { what: "nobody".to_owned() });
        let Some(answering) = [A, B].into_iter().find(|x| self.up[*x]) else { return view };
        let node =
            |x: usize| (id(x), answers::node(self.up[x], Partition { available: 1 << 31, total: 1 << 31 }));
        let version = LayoutVersion(self.version);
        let older = LayoutVersion(self.version - 1);
        let trackers = self.acked.map(|acked| {
            let of = |x: usize| {
                let version = if acked[x] { version } else { older };
                (id(x), Tracker { ack: version, sync: version, sync_ack: version })
            };
            (0..4).map(of).collect::<BTreeMap<_, _>>()
        });
        view.core = Ok(answers::core(
            id(answering),
            self.health(),
            (0..4).map(node).collect(),
            self.layout(),
            trackers,
        ));
        let up: BTreeSet<NodeId> = (0..4).filter(|x| self.up[*x]).map(id).collect();
        let own = |x: usize| {
            let peer = PeerView { health: self.health(), up: up.clone(), heard: BTreeMap::new() };
            (id(x), if self.up[x] { Ok(peer) } else { Err(Silence::TimedOut) })
        };
        view.peer_views = Some((0..4).filter(|x| self.roles[*x]).map(own).collect());
        view
    }

    fn pins(&self) -> Pins {
        let named = |moved: bool| Some(id(if moved { NEW } else { OLD }));
        let (member, name) = (self.form.member(), "site-storage-1");
        if self.form != Form::Pool {
            let declared = named(self.pin).filter(|_| self.form == Form::PinnedClaims);
            let value = json!({"spec": {"nodeId": declared}, "status": {"nodeId": named(self.status)}});
            return claims::switch::pins(
                "n",
                &Record { value, name: name.to_owned(), pair: member, is_to_be_removed: false },
                id(NEW),
            );
        }
        let write = |target, status| Write::Patch {
            target,
            status,
            patch: PatchBuilder::new().add(["x"], json!(1)).build(),
        };
        let record = Target::namespaced(Kind::GarageNode, "n", name);
        Pins {
            node: [named(self.node); 2],
            pin: named(self.pin),
            status: named(self.status),
            move_node: write(Target::node("kn-1"), false),
            move_pin: write(record.clone(), false),
            move_status: write(record, true),
        }
    }

    fn phase(&self) -> Option<Phase> {
        self.stored.get().map(|maintenance| maintenance.phase)
    }

    fn violate(&mut self, what: &'static str) {
        self.violated.get_or_insert(what);
    }

    /// A version with what is staged.
    fn apply(&mut self) {
        if self.ours {
            self.acked = Some([false; 4]);
            (self.roles[OLD], self.roles[NEW]) = (false, true);
        }
        (self.ours, self.foreign) = (false, false);
        self.version += 1;
    }
}

impl Refill {
    fn decide(world: &World) -> (Stored<NodeLocalService>, Vec<Act>) {
        let (view, request) =
            (world.view(), ReplaceRequest { pair: world.form.member(), old_node_id: id(OLD) });
        let rpc = "10.0.0.4:3901".parse().unwrap();
        let mut facts = Facts {
            now: at(world.now),
            pair: world.form.member(),
            request: world.asked.then_some(&request),
            // Admission requires that the old ID is the current one.
            allowed: if world.pin && world.form != Form::Claims || world.status {
                Err("V5".to_owned())
            } else {
                Ok(())
            },
            free: Ok(()),
            garage: &view,
            factor: 3,
            successor: None,
            left: Vec::new(),
            process: if world.up[NEW] { Ok(NewProcess { id: id(NEW), rpc }) } else { Err("down".to_owned()) },
            pod_uid: Some("pod".to_owned()),
            used_by: None,
            old_disk: None,
            rpc_tag: None,
            pools_managed: true,
            introduce_at: None,
            pins: Ok(world.pins()),
            dry_run: None,
        };
        let mut decided = step(&facts, world.stored.get());
        if !decided.checks.is_empty() {
            assert!(decided.actions.is_empty(), "nothing is done before it was asked about");
            facts.dry_run = Some(Ok(()));
            decided = step(&facts, world.stored.get());
        }
        let act = |action: &Do| match action {
            Do::UpdateLayout { base, changes: wanted, staged, .. } => {
                assert_eq!((wanted, staged), (&world.form.changes(), &world.form.changes()));
                Act::Update { base: base.0 }
            }
            Do::ApplyLayout { version, staged, .. } => {
                assert_eq!(staged, &world.form.changes());
                Act::Apply { version: version.0 }
            }
            Do::SkipDeadNodes { version, .. } => Act::Skip { version: version.0 },
            Do::Patch { target, dry_run: false, .. } if target.kind == Kind::Node => Act::MoveNode,
            Do::Patch { status: false, dry_run: false, .. } => Act::MovePin,
            Do::Patch { status: true, dry_run: false, .. } => Act::MoveStatus,
            other => panic!("{other:?}"),
        };
        (Stored::new(decided.service), decided.actions.iter().map(act).collect())
    }

    fn reads(&self, world: &mut World) {
        let (mut next, mut acts) = Self::decide(world);
        let others = world.up[A] && world.up[B];
        if acts.iter().any(|act| matches!(act, Act::Skip { .. })) && !(others && world.up[NEW]) {
            world.violate(SKIP);
        }
        match (self.bug, world.phase()) {
            (Bug::SkipsBlindly, Some(Phase::Settling)) if acts.is_empty() && world.acked.is_some() => {
                world.violated = world.violated.or((!others || !world.up[NEW]).then_some(SKIP));
                acts.push(Act::Skip { version: world.version });
            }
            (Bug::AppliesAgain, Some(Phase::Applying)) if acts.is_empty() => {
                acts.push(Act::Apply { version: world.version + 1 });
            }
            (Bug::DoesNotSettle, Some(Phase::Settling)) => {
                let settled = |maintenance| NodeLocalService { phase: Phase::RepairingPins, ..maintenance };
                next = Stored::new(next.get().cloned().map(settled));
            }
            _ => {}
        }
        if !acts.is_empty() || next != world.stored {
            world.reconcile = Some(Reconcile::Decided { next, acts });
        }
    }

    /// What Garage and Kubernetes make of it; whether it was executed.
    fn execute(&self, world: &mut World, act: Act) -> bool {
        match act {
            Act::Update { base } => {
                let layout = world.layout();
                let own = world.form.changes();
                let foreign = layout.staged.iter().any(|have| !own.iter().any(|own| same_change(own, have)));
                if base != world.version || foreign {
                    return false;
                }
                world.ours = true;
            }
            Act::Apply { version } => {
                let layout = world.layout();
                if self.bug == Bug::AppliesAgain
                    && version == world.version + 1
                    && !layout.roles.contains_key(&id(OLD))
                {
                    world.applied += 1;
                    world.version += 1;
                    return true;
                }
                if version != world.version + 1 {
                    return version == world.version && roles_hold(&layout, &world.form.changes());
                }
                if !is_exactly_staged(&layout, &world.form.changes()) {
                    return false;
                }
                world.applied += 1;
                world.apply();
                if self.bug == Bug::TwoVersions {
                    world.roles[OLD] = true;
                }
            }
            Act::Skip { version } => {
                if version != world.version {
                    return false;
                }
                let up = world.up;
                for (x, acked) in world.acked.iter_mut().flatten().enumerate() {
                    *acked |= !up[x];
                }
            }
            Act::MoveNode | Act::MovePin | Act::MoveStatus => {
                let before = match act {
                    Act::MoveNode => true,
                    Act::MovePin => world.node,
                    _ => world.pin,
                };
                if !before || world.acked.is_some() || !world.roles[NEW] {
                    world.violate(ORDER);
                }
                match act {
                    Act::MoveNode => world.node = true,
                    Act::MovePin => world.pin = true,
                    _ => world.status = true,
                }
            }
        }
        true
    }

    fn settles(&self, world: &World) -> bool {
        let mut world = world.clone();
        (world.asked, world.reconcile, world.foreign) = (true, None, false);
        for x in [A, B, NEW] {
            world.up[x] = true;
        }
        for _ in 0..12 {
            for action in [Action::LateApplies, Action::Acks(A), Action::Acks(B), Action::Acks(NEW)] {
                world = self.next_state(&world, action).unwrap_or(world);
            }
            for action in [Action::Reads, Action::Writes, Action::Acts, Action::Acts] {
                world = self.next_state(&world, action).unwrap_or(world);
            }
            let pins = world.node && world.pin && world.status;
            if world.phase() == Some(Phase::Completed) && world.reconcile.is_none() {
                return pins && world.acked.is_none() && world.roles == [true, true, false, true];
            }
            world.now += 2;
        }
        false
    }
}

impl Model for Refill {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World {
            form: self.form,
            now: 0,
            asked: true,
            version: 7,
            roles: [true, true, true, false],
            ours: false,
            foreign: false,
            up: [true, true, false, true],
            acked: None,
            // A record that the member does not have counts as moved.
            node: self.form != Form::Pool,
            pin: self.form == Form::Claims,
            status: false,
            stored: Stored::new(None),
            reconcile: None,
            late: None,
            applied: 0,
            faults: self.bounds.faults,
            violated: None,
        }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([Tick, Reads, Writes, Acts, LateApplies, Reverts, AsksAgain]);
        actions.extend([A, B, NEW].map(Acks));
        actions.extend([A, B, NEW].map(Up));
        if world.faults > 0 {
            actions.extend([WriteFailsBefore, WriteFailsAfter, DiesBefore, DiesAfter, ActsLater]);
            actions.extend([B, NEW].map(Down));
            actions.extend([Stages, AppliesByHand, TakesBack]);
        }
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        match action {
            Action::Tick => {
                if world.reconcile.is_some() {
                    return None;
                }
                world.now += 1;
            }
            Action::Reads => {
                if world.reconcile.is_some() {
                    return None;
                }
                self.reads(&mut world);
            }
            Action::Writes | Action::WriteFailsBefore | Action::WriteFailsAfter => {
                let Some(Reconcile::Decided { next, acts }) = world.reconcile.take() else { return None };
                if action != Action::WriteFailsBefore {
                    world.stored = next;
                }
                world.reconcile =
                    (action == Action::Writes && !acts.is_empty()).then_some(Reconcile::Acting(acts));
                world.faults -= u8::from(action != Action::Writes);
            }
            Action::Acts | Action::DiesBefore | Action::DiesAfter | Action::ActsLater => {
                let Some(Reconcile::Acting(mut acts)) = world.reconcile.take() else { return None };
                let act = acts.remove(0);
                let mut goes_on = false;
                match (action, act) {
                    (Action::DiesBefore, _) => {}
                    (Action::ActsLater, Act::Apply { version }) => world.late = Some(version),
                    (Action::ActsLater, _) => return None,
                    _ => goes_on = self.execute(&mut world, act) && action == Action::Acts,
                }
                world.faults -= u8::from(action != Action::Acts);
                world.reconcile = (goes_on && !acts.is_empty()).then_some(Reconcile::Acting(acts));
            }
            Action::LateApplies => {
                let version = world.late.take()?;
                self.execute(&mut world, Act::Apply { version });
            }
            Action::Acks(x) => {
                let up = world.up[x];
                let acked = world.acked.as_mut()?;
                if !up || std::mem::replace(&mut acked[x], true) {
                    return None;
                }
            }
            Action::Down(x) if world.up[x] => {
                world.faults -= 1;
                world.up[x] = false;
            }
            Action::Up(x) if !world.up[x] => world.up[x] = true,
            Action::Stages if !world.foreign => {
                world.faults -= 1;
                world.foreign = true;
            }
            Action::Reverts if world.foreign => (world.ours, world.foreign) = (false, false),
            // Another client applies all that is staged. Without the operator's changes, that version settles at once.
            Action::AppliesByHand if (world.foreign || world.ours) && world.acked.is_none() => {
                world.faults -= 1;
                world.apply();
            }
            Action::TakesBack if world.asked => {
                world.faults -= 1;
                world.asked = false;
            }
            Action::AsksAgain if !world.asked => world.asked = true,
            _ => return None,
        }
        if world.acked.is_some_and(|acked| acked.iter().all(|acked| *acked)) {
            world.acked = None;
        }
        if world.roles[OLD] == world.roles[NEW] {
            world.violate(ROLES);
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let of = |name: &'static str, condition| Property::always(name, condition);
        vec![
            of(ROLES, |_, world: &World| world.violated != Some(ROLES)),
            of(ONCE, |_, world: &World| world.applied <= 1),
            of(SKIP, |_, world: &World| world.violated != Some(SKIP)),
            of(ORDER, |_, world: &World| world.violated != Some(ORDER)),
            of("it is completed when nothing fails any more", |model: &Self, world: &World| {
                world.now < model.bounds.end || !is_sample(world) || model.settles(world)
            }),
            Property::sometimes("it is completed", |_, world: &World| {
                world.phase() == Some(Phase::Completed)
            }),
            Property::sometimes("another hand applied it", |_, world: &World| {
                world.roles[NEW] && world.applied == 0
            }),
            Property::sometimes("it waits for a node while it settles", |_, world: &World| {
                world.phase() == Some(Phase::Settling) && !world.up[B]
            }),
        ]
    }

    fn within_boundary(&self, world: &World) -> bool {
        world.now <= self.bounds.end
    }
}

#[rstest]
#[ignore = "ci: the model is slow"]
fn an_identity_is_replaced_in_one_version_and_once_whatever_fails_and_every_refill_ends(
    #[values(Form::Pool, Form::Claims, Form::PinnedClaims)] form: Form,
) {
    check(&format!("refill, {form:?}"), Refill { form, bug: Bug::None, bounds: Bounds::of(3, 2) }, 10_000);
}

#[rstest]
#[ignore = "soak: it explores the model once for each bug"]
fn the_model_of_the_refill_finds_each_seeded_bug(
    #[values(Form::Pool, Form::Claims, Form::PinnedClaims)] form: Form,
) {
    for (bug, faults, property) in [
        (Bug::TwoVersions, 0, ROLES),
        (Bug::AppliesAgain, 0, ONCE),
        (Bug::SkipsBlindly, 1, SKIP),
        (Bug::DoesNotSettle, 0, ORDER),
    ] {
        catches(&format!("{bug:?}"), Refill { form, bug, bounds: Bounds { end: 2, faults } }, property);
    }
}
