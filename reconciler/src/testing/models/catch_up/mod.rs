//! `spec.catchUp: Evidence` against the rows and block files of three nodes: every fault, followed by every other at each reconcile.
//!
//! An operator that waits for the timers runs beside it. Each answer that comes earlier than that one's must be true.

mod answers;
mod faults;
mod garage;
mod scenarios;
mod world;

use holdfast_crds::reports::status::Phase;
use rstest::rstest;
use stateright::{Model, Property};

use self::faults::{B, C, Fault};
use self::garage::Kind;
use self::world::{Bug, CAUGHT_UP, LAUNCH, PROVEN, STOP, TICK, World};
use super::{Bounds, catches, check};
use holdfast_crds::reports::catch_up::Doubt;

const MISSED_BLOCK: Fault = Fault::Outage(B, Kind::Block);
const MISSED_UPLOAD: Fault = Fault::Outage(C, Kind::Upload);

const FAULTS: [Fault; 39] = [
    MISSED_BLOCK,
    MISSED_UPLOAD,
    Fault::Outage(C, Kind::K2v),
    Fault::QuickRestart,
    Fault::VanishedPod(Kind::Inline),
    Fault::VanishedPod(Kind::KeyDeletion),
    Fault::IdleGateway(Kind::Block),
    Fault::IdleGateway(Kind::Inline),
    Fault::SenderDies,
    Fault::Timeout,
    Fault::ReturnsReadOnly,
    Fault::ReturnsReadOnlyTwice,
    Fault::TurnsReadOnly,
    Fault::DangerousMode,
    Fault::PowerCut,
    Fault::EmptiedDuringHold,
    Fault::OtherFileSystem,
    Fault::OlderBackup,
    Fault::EmptiedUnrecorded,
    Fault::FullDisk,
    Fault::NewIdentity(false),
    Fault::NewIdentity(true),
    Fault::RetriedError,
    Fault::LongTimeout,
    Fault::ShorterTimeout,
    Fault::BadImage,
    Fault::CrashOnNewVersion,
    Fault::CrashLoop(false),
    Fault::CrashLoop(true),
    Fault::SlowHashing,
    Fault::SlowSync,
    Fault::SlowDeferredWorker,
    Fault::Backlog,
    Fault::FlakyLink,
    Fault::OperatorDies,
    Fault::PagesClosed,
    Fault::NoClients,
    Fault::Proof(false),
    Fault::Proof(true),
];

/// The reconciles after a fault that follow each other quickly, and all of them. The later ones cover the timers.
const QUICK: u8 = 11;
const ALL: u8 = 18;

struct CatchUp {
    /// The faults that can come first, second, and so on.
    faults: Vec<Vec<Fault>>,
    bug: Option<Bug>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    world: World,
    faults: usize,
    reconciles: u8,
}

impl Model for CatchUp {
    type State = State;
    /// `None` is the next reconcile.
    type Action = Option<Fault>;

    fn init_states(&self) -> Vec<State> {
        vec![State { world: World::new(self.bug), faults: 0, reconciles: ALL }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Self::Action>) {
        actions.extend((state.reconciles < ALL).then_some(None));
        actions.extend(self.faults.get(state.faults).into_iter().flatten().copied().map(Some));
    }

    fn next_state(&self, state: &State, action: Self::Action) -> Option<State> {
        let mut next = state.clone();
        if let Some(fault) = action {
            next.world.suffer(fault);
            return Some(State { faults: state.faults + 1, reconciles: 0, ..next });
        }
        let proof = state.world.status().proof.as_ref().and_then(|it| it.verification.as_ref());
        let is_repairing =
            proof.is_some_and(|it| matches!(it.phase, Phase::SyncingMetadata | Phase::ScanningBlocks));
        next.world.pass(if is_repairing || state.reconciles < QUICK { TICK } else { 14 * TICK });
        // The bound leaves a proof the time for its repairs.
        next.reconciles += u8::from(!is_repairing || next.world.status().proof == state.world.status().proof);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(STOP, |_, it: &State| !it.world.broken.contains(STOP)),
            Property::always(CAUGHT_UP, |_, it: &State| !it.world.broken.contains(CAUGHT_UP)),
            Property::always(PROVEN, |_, it: &State| !it.world.broken.contains(PROVEN)),
            Property::always(LAUNCH, |_, it: &State| !it.world.broken.contains(LAUNCH)),
            Property::sometimes("a stop is allowed before the wait has ended", |_, it: &State| {
                it.world.reason == "QuorumIntact"
            }),
            Property::sometimes("a proof ends early", |_, it: &State| it.world.has_proven_early),
        ]
    }
}

#[test]
#[ignore = "ci: the model is slow"]
fn no_early_answer_is_wrong_after_an_outage_and_any_other_fault() {
    check(
        "catch-up",
        CatchUp { faults: vec![vec![MISSED_BLOCK, Fault::QuickRestart], FAULTS.into()], bug: None },
        20_000,
    );
}

#[test]
#[ignore = "soak: every pair of faults"]
fn no_early_answer_is_wrong_after_any_two_faults() {
    check(
        "catch-up",
        CatchUp { faults: vec![FAULTS.into(); Bounds::of(0, 2).faults.into()], bug: None },
        300_000,
    );
}

#[rstest]
#[case(Bug::TrustCounters, &[Fault::SenderDies], CAUGHT_UP)]
#[case(Bug::TrustIdleWorkers, &[Fault::Proof(true)], PROVEN)]
#[case(Bug::CountChecks, &[Fault::Proof(true)], PROVEN)]
#[case(Bug::ClearQueues, &[MISSED_BLOCK], CAUGHT_UP)]
#[case(Bug::Forget(Doubt::Metadata), &[MISSED_BLOCK, Fault::OlderBackup], STOP)]
#[case(Bug::Forget(Doubt::Hold), &[MISSED_BLOCK, Fault::EmptiedDuringHold], STOP)]
#[case(Bug::Forget(Doubt::Hold), &[Fault::EmptiedDuringHold], CAUGHT_UP)]
#[case(Bug::Forget(Doubt::FileSystem), &[MISSED_BLOCK, Fault::OtherFileSystem], STOP)]
#[case(Bug::Forget(Doubt::FullDisk), &[Fault::FullDisk], STOP)]
#[case(Bug::Forget(Doubt::Crash), &[Fault::CrashOnNewVersion], STOP)]
#[case(Bug::Forget(Doubt::Crash), &[Fault::CrashLoop(true)], STOP)]
#[case(Bug::ForgetLastStart, &[Fault::CrashLoop(false)], STOP)]
#[case(Bug::IgnoreGateways, &[Fault::IdleGateway(Kind::Inline)], STOP)]
#[case(Bug::Forget(Doubt::BlockErrors), &[Fault::RetriedError], STOP)]
#[case(Bug::Forget(Doubt::Unobserved), &[MISSED_BLOCK, Fault::EmptiedUnrecorded, MISSED_BLOCK], STOP)]
#[case(Bug::IgnoreWorker("Merkle"), &[Fault::SlowHashing], CAUGHT_UP)]
#[case(Bug::IgnoreWorker("object sync"), &[Fault::SlowSync], CAUGHT_UP)]
#[case(Bug::IgnoreWorker("key sync"), &[Fault::VanishedPod(Kind::KeyDeletion)], STOP)]
#[case(Bug::IgnoreWorker("deferred worker"), &[Fault::SlowDeferredWorker], CAUGHT_UP)]
#[case(Bug::OneObservation, &[Fault::SlowDeferredWorker], CAUGHT_UP)]
#[case(Bug::TrustUp, &[Fault::VanishedPod(Kind::Inline)], LAUNCH)]
#[case(Bug::IgnoreFailedCalls, &[Fault::FlakyLink], CAUGHT_UP)]
#[case(Bug::IgnoreTimeouts, &[Fault::QuickRestart, Fault::Timeout], CAUGHT_UP)]
#[case(Bug::IgnoreKeys, &[Fault::VanishedPod(Kind::KeyDeletion)], STOP)]
#[case(Bug::TrustRound, &[MISSED_BLOCK], STOP)]
#[case(Bug::TrustRound, &[Fault::ReturnsReadOnly], STOP)]
#[case(Bug::TrustSpec, &[Fault::LongTimeout], STOP)]
#[case(Bug::ForgetEarlierTimeout, &[Fault::ShorterTimeout], STOP)]
#[case(Bug::IgnoreWorker("resync worker #1"), &[Fault::Backlog], STOP)]
#[case(Bug::Forget(Doubt::NewImage), &[Fault::BadImage], STOP)]
#[case(Bug::IgnoreSkippedTables, &[Fault::Outage(C, Kind::K2v)], CAUGHT_UP)]
#[case(Bug::IgnoreSkippedTables, &[MISSED_UPLOAD, Fault::Proof(false)], PROVEN)]
#[case(Bug::IgnoreClients, &[Fault::NoClients], STOP)]
#[case(Bug::UnreadPageIsEmpty, &[Fault::PagesClosed], CAUGHT_UP)]
#[case(Bug::AssumeLaunched, &[Fault::OperatorDies], CAUGHT_UP)]
#[ignore = "soak: it explores the model once for each bug"]
fn each_missing_guard_and_each_unsound_shortcut_gives_a_wrong_answer(
    #[case] bug: Bug,
    #[case] faults: &[Fault],
    #[case] property: &'static str,
) {
    let faults = faults.iter().map(|fault| vec![*fault]).collect();
    catches(&format!("{bug:?}"), CatchUp { faults, bug: Some(bug) }, property);
}

/// The block checks make up for these events too, unless they are late.
#[rstest]
#[case(Bug::AnyMode, &[Fault::DangerousMode])]
#[case(Bug::Forget(Doubt::Mode), &[Fault::DangerousMode])]
#[case(Bug::Forget(Doubt::RefusedWrite), &[Fault::TurnsReadOnly])]
#[case(Bug::Forget(Doubt::Layout), &[MISSED_BLOCK, Fault::NewIdentity(false)])]
#[case(Bug::Forget(Doubt::SeveralAway), &[Fault::PowerCut])]
fn a_block_whose_check_is_late_keeps_its_quorum_only_because_of_the_doubts(
    #[case] bug: Bug,
    #[case] faults: &[Fault],
) {
    for bug in [None, Some(bug)] {
        let mut world = World::new(bug);
        world.garage.nodes.iter_mut().for_each(|node| node.has_late_checks = true);
        for fault in faults {
            world.suffer(*fault);
            (0..17).for_each(|_| world.pass(TICK));
        }
        assert_eq!(world.broken.contains(STOP), bug.is_some(), "{}", world.message);
    }
}
