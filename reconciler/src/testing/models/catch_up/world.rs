//! The operator beside the model's Garage: one reconcile, its seeded bugs, and the judgment of its answers.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::reports::disruption::Disruption;
use holdfast_crds::reports::running::RpcTimeout;
use holdfast_crds::reports::status::{NodeLocalService, Redundancy};
use serde::Serialize;
use serde_json::json;

use super::garage::{Garage, Node, RPC_TIMEOUT};
use crate::act::{Action, RepairKind};
use crate::garage::{Counters, Pages};
use crate::observe::{FailedReads, GarageView, WorkerState};
use crate::operations::disruption::evidence::{self, Signals};
use crate::operations::disruption::{self, Input};
use crate::operations::proof::{self, Facts, LaunchOutcome, Settings};
use crate::testing::models::Stored;
use crate::testing::sim::world::time;
use holdfast_crds::reports::catch_up::CatchUpRecord;
use holdfast_crds::reports::catch_up::{Doubt, Stage};

pub(super) const TICK: i64 = 15;

pub(super) const STOP: &str =
    "a stop that is allowed early fails no client, and every object has all its copies";
pub(super) const CAUGHT_UP: &str = "nodes that have caught up early have every row and file";
pub(super) const PROVEN: &str = "a proof that ends early has every row and file";
pub(super) const LAUNCH: &str = "no round is launched over a dead connection";

/// A guard that is taken out, or a shortcut that looks sound and is not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Bug {
    AnyMode,
    /// Without a failed call, no sync is launched.
    TrustCounters,
    /// Idle workers count as an empty queue.
    TrustIdleWorkers,
    /// A queue counts as empty once as many checks have finished as it has entries.
    CountChecks,
    ClearQueues,
    Forget(Doubt),
    IgnoreWorker(&'static str),
    TrustUp,
    IgnoreFailedCalls,
    IgnoreTimeouts,
    IgnoreKeys,
    /// The stop does not wait for the checks of the missed blocks.
    TrustRound,
    /// Every check counts as scheduled with the timeout of the spec.
    TrustSpec,
    ForgetEarlierTimeout,
    ForgetLastStart,
    IgnoreGateways,
    IgnoreSkippedTables,
    IgnoreFailedRefill,
    IgnoreClients,
    UnreadPageIsEmpty,
    OneObservation,
    AssumeLaunched,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(super) struct Status {
    pub(super) disruption: Option<Disruption>,
    pub(super) evidence: CatchUpRecord,
    pub(super) proof: Option<Redundancy>,
    rpc_timeout: Option<RpcTimeout>,
    /// The record of an operator that waits for the timers.
    timers: Option<Disruption>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools)]
pub(super) struct World {
    pub(super) garage: Garage,
    pub(super) status: Stored<Status>,
    pub(super) bug: Option<Bug>,
    pub(super) proofs: u8,
    pub(super) is_held: bool,
    pub(super) is_rolling_out: bool,
    pub(super) suspects_metadata: bool,
    pub(super) is_federated: bool,
    /// The operator dies between its next status write that announces a round, and the launches.
    pub(super) dies_before_launch: bool,
    pub(super) pages_closed_until: i64,
    pub(super) without_clients_until: i64,
    /// A new version that has crashed once crashes again until then.
    pub(super) unstable_until: i64,
    pub(super) rounds: u8,
    pub(super) reason: &'static str,
    pub(super) message: String,
    pub(super) has_proven_early: bool,
    pub(super) broken: BTreeSet<&'static str>,
}

impl World {
    /// An idle site that has caught up.
    pub(super) fn new(bug: Option<Bug>) -> Self {
        let mut world = Self {
            garage: Garage::new(),
            status: Stored::new(Some(Status::default())),
            bug: None,
            proofs: 0,
            is_held: false,
            is_rolling_out: false,
            suspects_metadata: false,
            is_federated: false,
            dies_before_launch: false,
            pages_closed_until: 0,
            without_clients_until: 0,
            unstable_until: 0,
            rounds: 0,
            reason: "",
            message: String::new(),
            has_proven_early: false,
            broken: BTreeSet::new(),
        };
        (0..6).for_each(|_| world.pass(800));
        (0..3).for_each(|_| world.pass(TICK));
        assert_eq!((world.reason, world.rounds), ("AllCaughtUp", 0), "{}", world.message);
        Self { bug, ..world }
    }

    pub(super) fn status(&self) -> &Status {
        self.status.get().unwrap()
    }

    pub(super) fn edit(&mut self, edit: impl FnOnce(&mut Status)) {
        let mut status = self.status().clone();
        edit(&mut status);
        self.status = Stored::new(Some(status));
    }

    pub(super) fn pass(&mut self, seconds: i64) {
        self.garage.advance(seconds);
        self.reconcile();
    }

    pub(super) fn reconcile(&mut self) {
        let (mut status, (mut view, mut pages)) = (self.status().clone(), self.garage.observe());
        let (second, now) = (self.garage.now, time(self.garage.now));
        pages.retain(|_, _| self.pages_closed_until <= second);
        self.seed_bug(&mut view, &mut pages, &mut status.evidence);
        let site = proof::Site {
            token: (self.proofs > 0).then(|| self.proofs.to_string()),
            remote_clusters: self.is_federated,
            ..self.garage.site()
        };
        let (settings, failed_reads) = (Settings::default(), &FailedReads::default());
        let facts = Facts::read(&site, &view, now, &settings).unwrap();

        let early_end = disruption::early_end(
            &mut status.evidence.queues,
            Some(&facts),
            &pages,
            status.disruption.as_ref(),
            status.proof.as_ref(),
        );
        let ends_early = early_end == Some(Ok(()));
        let mut repairs = Vec::new();
        if self.proofs > 0 || status.proof.is_none() {
            let step = proof::step_with_causes(
                &site,
                &view,
                failed_reads,
                early_end,
                status.proof.as_ref(),
                now,
                &settings,
            );
            (status.proof, repairs) = (step.redundancy, step.actions);
        }
        let verified_at = disruption::verified_at(status.proof.as_ref());
        if ends_early && verified_at == Some(now) {
            self.has_proven_early = true;
            self.expect(PROVEN, self.garage.is_fully_replicated());
        }

        let hold = || json!({"pool": "fast", "kubernetesNode": "kn-1", "operation": "OutOfService", "phase": "OutOfService"});
        let hold: Option<NodeLocalService> = self.is_held.then(|| serde_json::from_value(hold()).unwrap());
        let input = Input {
            facts: Ok(&facts),
            machines: &BTreeMap::new(),
            service: hold.as_ref(),
            no_spare: None,
            verified_at,
            timings: &settings.timings,
        };
        let lacks_clients = self.without_clients_until > second;
        let longest_timeout = self.longest_timeout(status.rpc_timeout);
        status.rpc_timeout = Some(longest_timeout);
        let images = self.garage.nodes.each_ref().map(|it| (it.uid(), it.image.to_string()));
        let signals = Signals {
            pages: &pages,
            failed_reads,
            has_other_mode: self.garage.is_dangerous && self.bug != Some(Bug::AnyMode),
            suspects_metadata: self.suspects_metadata,
            has_older_database: false,
            is_rolling_out: self.is_rolling_out,
            without_clients: self
                .garage
                .nodes
                .last()
                .map(Node::id)
                .filter(|_| lacks_clients && self.bug != Some(Bug::IgnoreClients))
                .into_iter()
                .collect(),
            shortest_timeout: self.garage.nodes.iter().map(Node::rpc_timeout).min(),
            longest_timeout,
            images: images.iter().map(|(uid, image)| (uid.as_str(), image.as_str())).collect(),
        };
        let by_timers = disruption::step(&input, &FailedReads::default(), status.timers.as_ref());
        let (decision, outcome) =
            evidence::step(&input, &signals, status.disruption.as_ref(), status.evidence);
        let (is_allowed, condition) = (decision.is_allowed(), decision.condition.written());
        self.expect(STOP, !outcome.has_keys || self.garage.knows_the_keys());
        if by_timers.is_allowed() {
            assert!(is_allowed, "the evidence is slower than the timers: {condition:?}");
            self.garage.forgive();
        } else if is_allowed {
            self.expect(
                STOP,
                self.garage.survives_a_stop() && !lacks_clients && self.unstable_until <= second,
            );
            self.expect(CAUGHT_UP, condition.reason != "AllCaughtUp" || self.garage.has_caught_up());
        }
        (self.reason, self.message) = (condition.reason, condition.message);
        (status.timers, status.disruption, status.evidence) =
            (by_timers.record, decision.record, outcome.record);

        self.launch_repairs(&repairs, &mut status.proof);
        if !outcome.launches.is_empty() && self.launch_round(&outcome.launches, &view) {
            status.evidence = status.evidence.launched(now);
        }
        self.status = Stored::new(Some(status));
    }

    fn longest_timeout(&self, previous: Option<RpcTimeout>) -> RpcTimeout {
        let running = self.garage.nodes.iter().map(Node::rpc_timeout).max().unwrap();
        match (self.bug, previous) {
            (Some(Bug::TrustRound), _) => RpcTimeout::new(0),
            (Some(Bug::TrustSpec), _) => RpcTimeout::new(RPC_TIMEOUT),
            (Some(Bug::ForgetEarlierTimeout), _) | (_, None) => RpcTimeout::new(running),
            (_, Some(previous)) => previous.follow(running, time(self.garage.now)),
        }
    }

    fn expect(&mut self, property: &'static str, holds: bool) {
        self.broken.extend((!holds).then_some(property));
    }

    /// Returns whether the launches are recorded as accepted.
    fn launch_round(&mut self, launches: &[Action], view: &GarageView) -> bool {
        self.expect(LAUNCH, self.garage.nodes.iter().all(|node| node.unreachable_until <= self.garage.now));
        self.rounds += 1;
        if std::mem::take(&mut self.dies_before_launch) {
            return self.bug == Some(Bug::AssumeLaunched);
        }
        let has_failures = view.missed_writes.values().flatten().any(|(_, count)| *count > 0);
        if has_failures || self.bug != Some(Bug::TrustCounters) {
            for launch in launches {
                self.launch(launch);
            }
        }
        true
    }

    pub(super) fn launch_repairs(&mut self, repairs: &[Action], record: &mut Option<Redundancy>) {
        for repair in repairs {
            self.launch(repair);
            let now = time(self.garage.now);
            *record = record.take().map(|it| proof::after_launch(&it, repair, LaunchOutcome::Accepted, now));
        }
    }

    fn launch(&mut self, action: &Action) {
        let Action::LaunchRepair { node, kind } = action else { panic!("{action:?}") };
        let node = self.garage.nodes.iter_mut().find(|it| it.id() == *node).unwrap();
        match kind {
            RepairKind::Tables => node.sync_ends = Some(self.garage.now + self.garage.sync_seconds),
            RepairKind::Blocks => node.scan(self.garage.now),
            RepairKind::ClearQueue => panic!("{action:?}"),
        }
    }

    /// A guard is taken out by hiding what it reads.
    fn seed_bug(&mut self, view: &mut GarageView, pages: &mut Pages, record: &mut CatchUpRecord) {
        let (Some(bug), Some(history)) = (self.bug, &mut record.history) else { return };
        let (now, none) = (self.garage.now, Counters::default());
        for node in &mut self.garage.nodes {
            if bug == Bug::UnreadPageIsEmpty {
                pages.entry(node.id()).or_insert(Counters { has_references: true, ..none.clone() });
            }
            let Some(page) = pages.get_mut(&node.id()) else { continue };
            match bug {
                Bug::TrustIdleWorkers => page.has_checks = node.queue.values().any(|due| *due <= now),
                Bug::CountChecks if node.scans > 0 => {
                    page.has_checks = node.queue.len() > node.finished_checks;
                }
                Bug::ClearQueues => node.queue.clear(),
                Bug::IgnoreFailedCalls => page.failed = none.failed.clone(),
                Bug::IgnoreTimeouts => page.timed_out = none.timed_out.clone(),
                Bug::IgnoreKeys => page.key_changes = 0,
                Bug::IgnoreSkippedTables => page.skipped = none.skipped.clone(),
                Bug::IgnoreFailedRefill => {
                    page.skipped.iter_mut().for_each(|it| it.failed = none.failed.clone());
                }
                _ => {}
            }
        }
        match bug {
            Bug::Forget(doubt) => history.doubts.retain(|it| *it != doubt),
            Bug::ForgetLastStart => history.nodes.values_mut().for_each(|node| node.restarted_at = None),
            Bug::IgnoreGateways => {
                view.core.as_mut().unwrap().layout.roles.retain(|_, role| role.capacity.is_some());
            }
            Bug::OneObservation => {
                history
                    .round
                    .iter_mut()
                    .filter(|it| it.stage == Stage::Ended)
                    .for_each(|it| it.empty_since = Some(it.began_at));
            }
            Bug::TrustUp => {
                let views = view.peer_views.iter_mut().flat_map(|it| it.values_mut()).flatten();
                views.flat_map(|it| it.heard.values_mut()).for_each(|ago| *ago = 0);
            }
            Bug::IgnoreWorker(name) => {
                for worker in
                    view.workers.values_mut().flatten().flatten().filter(|it| it.name.ends_with(name))
                {
                    (worker.state, worker.queue_length) = (WorkerState::Idle, Some(0));
                }
            }
            _ => {}
        }
    }
}
