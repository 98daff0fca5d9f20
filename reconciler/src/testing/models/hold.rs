//! A hold (`hold`, H1 to H6): one member with its Node, Pod and process. Reading, writing the status and acting are
//! separate steps, and each may fail before or after it takes effect. The machine may be cut off, its Pod may be
//! force-deleted meanwhile, another client may start it again, another member may go down or miss a write, and
//! gossip lags. The model runs for a member of a pool and for one on claims, whose Node may also be deleted. It has only one
//! machine, so it does not cover a move to another Node (H26).
//!
//! Assumptions: a kubelet that returns stops a process without a Pod within its grace period; Garage detects a
//! partition later than Kubernetes (80 s against 50 s); and a Pod on a Ready Node is force-deleted only while Garage
//! still sees its process.

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::reports::conditions::OutOfServiceReason;
use holdfast_crds::reports::status::{NodeLocalService, ServicePhase as Phase, Time};
use rstest::rstest;
use stateright::{Model, Property};

use super::{Bounds, Stored, catches, check, is_sample};
use crate::act::{self, Kind};
use crate::backend::claims::switch::Replicas;
use crate::backend::node_local::switch::ActivationLabel;
use crate::backend::{LiveState, Machine, Switch};
use crate::operations::maintenance::hold::{
    Annotation, Condition, HoldFacts, MemberPod, Others, begin, plan,
};

/// Seconds of a tick: a kubelet's grace, and Garage's return.
const TICK: i64 = 30;
/// Ticks until Garage has made up for a write that another member missed.
const MADE_UP: i64 = 1;
const SAFE: &str = "safe to touch only while no process of the member runs";
const COPIES: &str = "safe to touch only while the others have what is on its disk";
const GATE: &str = "the member is stopped only while the others keep the quorum";
const CORDON: &str = "a member that serves is not stopped while another member's Node is cordoned";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// A Node that is Ready again vouches at once for what runs on it.
    TrustsTheFirstHeartbeat,
    /// A Pod that vanished is a Pod that ended.
    TrustsVanishedPods,
    /// Garage's view is not asked.
    IgnoresGarage,
    /// What was announced is done, whatever happened since.
    ActsOnAnOldGate,
    /// A label that came back is removed again, whatever became of the others.
    IgnoresTheRest,
    /// What the others have counted is not asked once the gate was passed.
    IgnoresMissedWrites,
    /// That a Pod was seen to end is believed of whichever came after it.
    BelievesAnyEnd,
    /// A cordon is only checked before the intent is written.
    IgnoresALateCordon,
    /// A deleted Node counts as a machine that is off.
    TrustsADeletedNode,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Pod {
    deleting: bool,
    number: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Reconcile {
    Decided { next: Stored<NodeLocalService>, stops: bool, safe: bool },
    Written,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools)] // Each is a fact of its own.
struct World {
    now: i64,
    asked: bool,
    /// The hold is acknowledged to begin without a proof.
    acknowledged: bool,
    /// The switch: the activation label is set, or the StatefulSet has a replica.
    is_on: bool,
    pod: Option<Pod>,
    /// Of the newest Pod.
    number: u8,
    /// The last Pod whose kubelet reported its end.
    ended: Option<u8>,
    /// What is true on the machine.
    process: bool,
    /// It hangs on its disk: no kubelet ends it, and nobody hears of it.
    hangs: bool,
    /// Starts of the machine.
    boot: u8,
    /// It reaches the API server and its peers.
    linked: bool,
    ready: bool,
    /// Its Node object was deleted, until its kubelet registers again.
    node_deleted: bool,
    ready_since: i64,
    heartbeat: i64,
    /// Since when a process runs that has no Pod, on a machine that is linked.
    orphan: Option<i64>,
    /// Somebody sees the identity up.
    up: bool,
    others: bool,
    /// Another member's Node is cordoned.
    cordoned: bool,
    proof: bool,
    /// It served under a label that came back while another was down: nothing less than a new proof makes it safe.
    missed: bool,
    /// Writes that another member missed, as the others count them.
    counted: i64,
    /// When it last missed one that this member has.
    lacking: Option<i64>,
    stored: Stored<NodeLocalService>,
    reconcile: Option<Reconcile>,
    faults: u8,
    wishes: u8,
    /// The last decision, against what was true then.
    unsafe_true: bool,
    only_copy: bool,
    ungated: bool,
    stopped_beside_a_cordon: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Tick,
    Asks,
    Acknowledges,
    TakesBack,
    Reads,
    Writes,
    WriteFailsBefore,
    WriteFailsAfter,
    Acts,
    /// The action is lost, or the process is killed before it.
    ActIsLost,
    /// The pools do what they do for a member that is not held.
    Activates,
    /// Another client starts the member.
    StartedExternally,
    Workload,
    Kubelet,
    DeletedByForce,
    /// The process of a member that was broken before.
    Hangs,
    /// An administrator restarts the machine.
    Restarts,
    Cut,
    Linked,
    NotReady,
    /// The Node of an unreachable machine is deleted, and Kubernetes deletes its Pods.
    NodeDeleted,
    Heartbeat,
    Gossip,
    OtherDown,
    OtherUp,
    /// Another member's Node is cordoned, and stays so.
    Cordons,
    /// A client writes, and another member misses it.
    OtherMisses,
    Proves,
}

struct Hold {
    member: MemberName,
    bug: Bug,
    bounds: Bounds,
}

fn at(tick: i64) -> Time {
    Time::new(jiff::Timestamp::from_second(1_800_000_000 + tick * TICK).unwrap())
}

fn identity() -> NodeId {
    "33".repeat(32).parse().unwrap()
}

fn uid(number: u8) -> String {
    format!("pod-{number}")
}

impl World {
    /// The member is whole and so are the others.
    fn healthy(&self) -> bool {
        self.others && self.up
    }

    fn service(&self) -> Option<&NodeLocalService> {
        self.stored.get()
    }

    /// The condition says that only a restart of the machine ends the doubt.
    fn asks_for_a_restart(&self) -> bool {
        self.service().is_some_and(|maintenance| {
            maintenance.unverified == Some(true)
                && maintenance.termination_unconfirmed_since.is_some()
                && maintenance.boot_id == Some(self.boot.to_string())
        })
    }
}

impl Hold {
    fn state(&self, world: &World) -> LiveState {
        let trusts = self.bug == Bug::TrustsVanishedPods;
        let since = if self.bug == Bug::TrustsTheFirstHeartbeat { -100 } else { world.ready_since };
        let machine = Machine {
            ready: world.ready || trusts,
            ready_since: Some(at(if trusts { -100 } else { since })),
            heartbeat: Some(at(world.heartbeat)),
            boot_id: Some(world.boot.to_string()),
            ..Machine::default()
        };
        match &self.member {
            MemberName::Pool { node, .. } => LiveState {
                switch: Switch::Label(ActivationLabel {
                    node: node.clone(),
                    uid: "node".to_owned(),
                    resource_version: "7".to_owned(),
                    has_labels: true,
                    key: "garage.rajsingh.info/gc-x".to_owned(),
                    value: world.is_on.then(|| "token".to_owned()),
                    token: Some("token".to_owned()),
                }),
                machine,
            },
            MemberName::Claims { garage_node } => LiveState {
                switch: Switch::Replicas(Replicas {
                    namespace: "objects".to_owned(),
                    name: garage_node.to_string(),
                    uid: "set".to_owned(),
                    count: world.is_on.into(),
                }),
                machine: Machine {
                    name: Some("kn-3".to_owned()),
                    is_deleted: world.node_deleted,
                    out_of_service: world.node_deleted && self.bug == Bug::TrustsADeletedNode,
                    ..if world.node_deleted { Machine::default() } else { machine }
                },
            },
        }
    }

    fn is_on_claims(&self) -> bool {
        matches!(&self.member, MemberName::Claims { .. })
    }

    fn facts(&self, world: &World) -> HoldFacts {
        let no = |holds: bool, what: &str| if holds { Ok(()) } else { Err(what.to_owned()) };
        let others = world.others;
        let announced = world.service().is_some_and(|maintenance| maintenance.phase == Phase::Deactivating);
        let old = self.bug == Bug::ActsOnAnOldGate && announced;
        let cordoned = world.cordoned && !(self.bug == Bug::IgnoresALateCordon && announced);
        HoldFacts {
            clock: None,
            now: at(world.now),
            member: self.member.clone(),
            namespace: "objects".to_owned(),
            request: if world.asked { Annotation::Matches } else { Annotation::Absent },
            kept: Ok(()),
            acknowledged: world.acknowledged.then(identity),
            allowed: Ok(()),
            free: Ok(()),
            observed: Ok(()),
            health: no(old || others && world.up, "degraded"),
            layout: Ok(()),
            rest_layout: Ok(()),
            members: no(old || others, "another is down"),
            cordoned: Vec::from_iter(cordoned.then(|| "kn-1".parse().unwrap())),
            free_space: Ok(()),
            proof: no(old || world.proof, "void"),
            one_copy: false,
            rest: no(others || self.bug == Bug::IgnoresTheRest, "another is down"),
            rest_proof: Err("no proof of the others".to_owned()),
            fault: None,
            others: Others {
                missed: Ok(if self.bug == Bug::IgnoresMissedWrites { 0 } else { world.counted }),
                lacks: None,
                made_up_after: MADE_UP * TICK,
            },
            startable: Ok(()),
            manages: true,
            shared_with: None,
            state: Ok(self.state(world)),
            pods: Ok(Vec::from_iter(world.pod.as_ref().map(|pod| MemberPod {
                name: "pod".to_owned(),
                uid: uid(pod.number),
                deleting: pod.deleting,
                ..MemberPod::default()
            }))),
            process_ended: if self.bug == Bug::BelievesAnyEnd {
                world.ended.is_some()
            } else {
                let recorded = world.service().and_then(|maintenance| maintenance.pod_uid.clone());
                recorded.is_some() && recorded == world.ended.map(uid)
            },
            identity: Some(identity()),
            is_up: Some(world.up && self.bug != Bug::IgnoresGarage),
            is_silent: false,
            own_served: world.up && self.bug != Bug::IgnoresGarage,
            is_back: no(world.up, "down"),
            other_identity: None,
            other_serves: false,
            evictions_blocked: Ok(()),
            turn: Ok(()),
            has_clients: false,
        }
    }

    fn reads(&self, world: &mut World) {
        // As `maintenance::step`: what is finished stays on record until it is requested again.
        let waiting = world.service().is_none_or(|maintenance| maintenance.phase == Phase::InService);
        if waiting && !world.asked {
            return;
        }
        let begun = begin(&self.member, at(world.now));
        let maintenance = if waiting { begun } else { world.stored.get().cloned().unwrap() };
        let returned = maintenance.phase == Phase::Deactivating && maintenance.activation_returns > Some(0);
        world.missed |= returned && world.up && !world.others;
        let decided = plan(&self.facts(world), &maintenance);
        let safe = decided.condition.as_ref().is_some_and(Condition::is_true);
        let stopped =
            decided.condition.as_ref().is_some_and(|reported| reported.reason == OutOfServiceReason::Stopped);
        let switch = if self.is_on_claims() { Kind::StatefulSet } else { Kind::Node };
        let stops = match decided.actions.as_slice() {
            [] => false,
            [act::Action::Patch { target, .. }] if target.kind == switch => true,
            other => panic!("{other:?}"),
        };
        world.unsafe_true |= (safe || stopped) && (world.process || world.is_on || world.pod.is_some());
        world.only_copy |= safe && world.lacking.is_some();
        world.ungated |= stops && !world.others;
        world.stopped_beside_a_cordon |= stops && world.cordoned && world.up;
        let next = Stored::new(decided.service);
        if stops || safe || next != world.stored {
            world.reconcile = Some(Reconcile::Decided { next, stops, safe });
        }
    }

    /// Whether liveness is checked from this state. Runs with a seeded bug skip that.
    fn is_tried(&self, world: &World) -> bool {
        self.bug == Bug::None && world.now >= self.bounds.end && is_sample(world)
    }

    /// Nothing fails any more. Asked: it becomes safe. Not asked: it is back in service.
    fn settles(&self, world: &World, asked: bool) -> bool {
        let mut world = world.clone();
        (world.asked, world.others, world.reconcile, world.lacking) = (asked, true, None, None);
        world.cordoned = false;
        for _ in 0..16 {
            for action in [
                Action::Linked,
                Action::Heartbeat,
                Action::Restarts,
                Action::Activates,
                Action::Workload,
                Action::Kubelet,
            ] {
                world = self.next_state(&world, action).unwrap_or(world);
            }
            for action in [Action::Workload, Action::Kubelet, Action::Gossip, Action::Proves] {
                world = self.next_state(&world, action).unwrap_or(world);
            }
            for _ in 0..3 {
                for action in [Action::Reads, Action::Writes, Action::Acts] {
                    let safe = matches!(&world.reconcile, Some(Reconcile::Decided { safe: true, .. }));
                    if asked && safe {
                        return true;
                    }
                    world = self.next_state(&world, action).unwrap_or(world);
                }
            }
            let is_off = |maintenance: &NodeLocalService| maintenance.phase == Phase::OutOfService;
            if asked && world.service().is_some_and(|s| is_off(s) && s.unverified == Some(true)) {
                return true;
            }
            if asked && world.missed && world.service().is_some_and(|s| is_off(s) && s.proven != Some(true)) {
                return true;
            }
            let back = world.service().is_none_or(|maintenance| maintenance.phase == Phase::InService);
            if !asked && back && world.up && world.is_on {
                return true;
            }
            world.now += 1;
        }
        false
    }
}

impl Model for Hold {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World {
            now: 0,
            asked: false,
            is_on: true,
            acknowledged: false,
            pod: Some(Pod { deleting: false, number: 0 }),
            number: 0,
            // An earlier Pod of it ended once.
            ended: Some(u8::MAX),
            process: true,
            hangs: false,
            boot: 0,
            linked: true,
            ready: true,
            node_deleted: false,
            ready_since: -100,
            heartbeat: 0,
            orphan: None,
            up: true,
            others: true,
            cordoned: false,
            proof: true,
            missed: false,
            counted: 0,
            lacking: None,
            stored: Stored::new(None),
            reconcile: None,
            faults: self.bounds.faults,
            wishes: 2,
            unsafe_true: false,
            only_copy: false,
            ungated: false,
            stopped_beside_a_cordon: false,
        }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        use Action::*;
        actions.extend([
            Tick, Reads, Writes, Acts, Activates, Workload, Kubelet, Linked, NotReady, Heartbeat, Gossip,
            OtherUp, Proves, Restarts,
        ]);
        if self.is_on_claims() {
            actions.push(NodeDeleted);
        }
        if world.wishes > 0 {
            actions.extend([Asks, Acknowledges, TakesBack]);
        }
        if world.faults > 0 {
            actions.extend([
                WriteFailsBefore,
                WriteFailsAfter,
                ActIsLost,
                StartedExternally,
                DeletedByForce,
                Hangs,
                Cut,
                OtherDown,
                OtherMisses,
                Cordons,
            ]);
        }
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        let now = world.now;
        match action {
            Action::Tick => {
                // The grace of a kubelet; and a kubelet that is back reports.
                let overdue = !world.hangs && world.orphan.is_some_and(|since| now > since);
                if overdue || world.reconcile.is_some() {
                    return None;
                }
                world.now += 1;
                world.lacking.take_if(|since| world.now >= *since + MADE_UP);
            }
            Action::Asks if !world.asked => {
                world.asked = true;
                world.wishes -= 1;
            }
            Action::TakesBack if world.asked => {
                (world.asked, world.acknowledged) = (false, false);
                world.wishes -= 1;
            }
            Action::Acknowledges if world.asked && !world.acknowledged => {
                world.acknowledged = true;
                world.wishes -= 1;
            }
            Action::Reads => {
                if world.reconcile.is_some() {
                    return None;
                }
                self.reads(&mut world);
            }
            Action::Writes | Action::WriteFailsBefore | Action::WriteFailsAfter => {
                let Some(Reconcile::Decided { next, stops, .. }) = world.reconcile.take() else {
                    return None;
                };
                if action != Action::WriteFailsBefore {
                    world.stored = next;
                }
                world.reconcile = (stops && action == Action::Writes).then_some(Reconcile::Written);
                world.faults -= u8::from(action != Action::Writes);
            }
            Action::Acts => {
                world.reconcile.take_if(|reconcile| *reconcile == Reconcile::Written)?;
                world.is_on = false;
            }
            Action::ActIsLost => {
                world.reconcile.take_if(|reconcile| *reconcile == Reconcile::Written)?;
                world.faults -= 1;
            }
            Action::Activates if !world.is_on && !world.service().is_some_and(NodeLocalService::is_off) => {
                world.is_on = true;
            }
            Action::StartedExternally if !world.is_on => {
                world.is_on = true;
                world.faults -= 1;
            }
            Action::Workload => match &mut world.pod {
                Some(pod) if !world.is_on && !pod.deleting => pod.deleting = true,
                None if world.is_on => {
                    world.number += 1;
                    world.pod = Some(Pod { deleting: false, number: world.number });
                }
                _ => return None,
            },
            Action::Kubelet => {
                if !world.linked || !world.ready {
                    return None;
                }
                let wanted = world.pod.as_ref().is_some_and(|pod| !pod.deleting);
                if world.process == wanted && world.pod.as_ref().is_none_or(|pod| !pod.deleting) {
                    return None;
                }
                if world.hangs && !wanted {
                    return None;
                }
                world.process = wanted;
                let gone = world.pod.take_if(|pod| pod.deleting);
                world.ended = gone.map(|pod| pod.number).or(world.ended);
                world.orphan = None;
            }
            Action::DeletedByForce if world.pod.is_some() && (!world.ready || world.up) => {
                world.faults -= 1;
                world.pod = None;
                world.orphan = (world.process && world.linked).then_some(now);
            }
            Action::Hangs if world.process && world.service().is_some_and(|s| s.unverified == Some(true)) => {
                world.faults -= 1;
                world.hangs = true;
            }
            Action::Restarts if world.hangs || world.asks_for_a_restart() => {
                (world.process, world.hangs, world.orphan) = (false, false, None);
                world.boot += 1;
            }
            Action::Cut if world.linked => {
                world.faults -= 1;
                (world.linked, world.orphan) = (false, None);
            }
            Action::Linked if !world.linked => {
                world.linked = true;
                world.orphan = (world.process && world.pod.is_none()).then_some(now);
            }
            Action::NotReady if !world.linked && world.ready => {
                (world.ready, world.ready_since) = (false, now);
            }
            Action::NodeDeleted if !world.linked && !world.ready && !world.node_deleted => {
                (world.node_deleted, world.pod) = (true, None);
            }
            Action::Heartbeat if world.linked && (!world.ready || world.heartbeat < now) => {
                (world.heartbeat, world.node_deleted) = (now, false);
                if !std::mem::replace(&mut world.ready, true) {
                    world.ready_since = now;
                    // From now on it ends what it finds.
                    world.orphan = world.orphan.map(|_| now);
                }
            }
            Action::Gossip => {
                let truth = world.process && world.linked && !world.hangs;
                if world.up == truth || (!truth && world.process && world.ready) {
                    return None;
                }
                world.up = truth;
                world.proof &= truth;
            }
            Action::OtherDown if world.others => {
                world.faults -= 1;
                (world.others, world.proof) = (false, false);
            }
            Action::Cordons if !world.cordoned => {
                world.faults -= 1;
                world.cordoned = true;
            }
            Action::OtherUp if !world.others => world.others = true,
            Action::OtherMisses if world.others && world.process && world.linked => {
                world.faults -= 1;
                (world.counted, world.lacking, world.proof) = (world.counted + 1, Some(now), false);
            }
            Action::Proves if world.healthy() && world.lacking.is_none() && !world.proof => {
                world.proof = true;
            }
            _ => return None,
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFE, |_, world: &World| !world.unsafe_true),
            Property::always(COPIES, |_, world: &World| !world.only_copy),
            Property::always(GATE, |_, world: &World| !world.ungated),
            Property::always(CORDON, |_, world: &World| !world.stopped_beside_a_cordon),
            Property::always("it becomes safe when nothing fails any more", |model: &Self, world: &World| {
                !model.is_tried(world) || model.settles(world, true)
            }),
            Property::always("it comes back when nothing fails any more", |model: &Self, world: &World| {
                !model.is_tried(world) || model.settles(world, false)
            }),
            Property::sometimes("the disk may be touched", |_, world: &World| {
                matches!(&world.reconcile, Some(Reconcile::Decided { safe: true, .. }))
            }),
            Property::sometimes("a termination is not confirmed", |_, world: &World| {
                world.service().is_some_and(|maintenance| maintenance.termination_unconfirmed_since.is_some())
            }),
            Property::sometimes("a broken member is stopped", |_, world: &World| {
                world.service().is_some_and(|s| s.phase == Phase::OutOfService && s.unverified == Some(true))
            }),
            Property::sometimes("the member is stopped twice", |_, world: &World| {
                world.service().is_some_and(|maintenance| maintenance.activation_returns == Some(1))
                    && !world.is_on
            }),
            Property::sometimes("the member is back", |_, world: &World| {
                world.service().is_some_and(|maintenance| maintenance.phase == Phase::InService)
            }),
        ]
    }

    fn within_boundary(&self, world: &World) -> bool {
        world.now <= self.bounds.end
    }
}

#[rstest]
#[case::in_a_pool(MemberName::in_pool("fast", "kn-3").unwrap())]
#[case::on_claims(MemberName::on_claims("site-storage-2").unwrap())]
#[ignore = "ci: the model is slow"]
fn a_disk_is_safe_to_touch_only_while_nothing_runs_on_it_and_every_hold_ends(#[case] member: MemberName) {
    check(&format!("hold of {member}"), Hold { member, bug: Bug::None, bounds: Bounds::of(2, 1) }, 20_000);
}

#[rstest]
#[case::in_a_pool(MemberName::in_pool("fast", "kn-3").unwrap())]
#[case::on_claims(MemberName::on_claims("site-storage-2").unwrap())]
#[ignore = "soak: it explores the model once for each bug"]
fn the_model_of_the_hold_finds_each_seeded_bug(#[case] member: MemberName) {
    for (bug, faults, property) in [
        (Bug::TrustsTheFirstHeartbeat, 2, SAFE),
        (Bug::TrustsVanishedPods, 2, SAFE),
        (Bug::IgnoresGarage, 1, SAFE),
        (Bug::ActsOnAnOldGate, 1, GATE),
        (Bug::IgnoresTheRest, 2, GATE),
        (Bug::IgnoresMissedWrites, 1, COPIES),
        (Bug::BelievesAnyEnd, 2, SAFE),
        (Bug::IgnoresALateCordon, 1, CORDON),
    ] {
        catches(
            &format!("{bug:?}"),
            Hold { member: member.clone(), bug, bounds: Bounds { end: 2, faults } },
            property,
        );
    }
}

#[test]
#[ignore = "ci: the model is slow"]
fn the_model_of_the_hold_finds_that_a_deleted_node_may_still_run_garage() {
    let member = MemberName::on_claims("site-storage-2").unwrap();
    catches(
        "TrustsADeletedNode",
        Hold { member, bug: Bug::TrustsADeletedNode, bounds: Bounds { end: 2, faults: 1 } },
        SAFE,
    );
}
