//! One step of a standalone proof: observe, decide with the operator's `proof::step`, save, and only then act.

use std::time::Instant;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::reports::status::{Phase, Redundancy, Time};
use holdfast_reconciler::act::{Action, CallFailure, Endpoints, GarageCalls as _};
use holdfast_reconciler::controller_runtime::clock::{Clock, TOLERANCE};
use holdfast_reconciler::garage::Http;
use holdfast_reconciler::observe::{Core, evaluate};
use holdfast_reconciler::operations::disruption;
use holdfast_reconciler::operations::last_check::may_launch;
use holdfast_reconciler::operations::proof::{
    self, Busy, Condition, LaunchOutcome, Member, PodFacts, Settings, Site, Timings, after_launch,
};
use jiff::Timestamp;

use crate::access::{Access, Flags};
use crate::cli::Waits;
use crate::evidence::{Record, Store, StoredCondition, place};
use crate::observation::{Observation, observe_once};
use crate::{Failure, discovery, fetched, run};
use holdfast_terminal::code;

/// A proof in progress.
#[derive(Debug)]
pub(crate) struct Session {
    /// The HTTP client.
    pub http: Http,
    /// The addresses and tokens.
    pub access: Access,
    /// Waiting times.
    pub settings: Settings,
    /// The file.
    pub store: Store,
    /// What it holds.
    pub record: Record,
    /// The clock at the last observation.
    pub clock: Clock,
    /// The code of `--accept-metadata-loss`. It is never stored.
    pub accepted_loss: Option<String>,
}

/// The result of one reconciliation.
#[derive(Debug)]
pub(crate) struct Reconciled {
    /// The observation.
    pub look: Observation,
    /// The resulting condition.
    pub condition: Condition,
    /// A repair was requested, so the next reconciliation should follow soon.
    pub acted: bool,
}

impl Session {
    /// Locks and reads the state file of the cluster that `core` describes.
    pub(crate) fn open(
        flags: &Flags,
        http: Http,
        access: Access,
        settings: Settings,
        core: &Core,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, Failure> {
        let storage: Vec<NodeId> = evaluate::storage_nodes(core).collect();
        let path = flags.state.clone().map_or_else(|| place(&storage, variable), Ok)?;
        let (store, record) = Store::open(&path)?;
        let record = record.unwrap_or_else(Record::new);
        if !record.is_about(storage) {
            let why = format!(
                "{} belongs to another cluster: remove it, or choose another file with --state",
                path.display()
            );
            return Err(Failure::with(code::ACT, why));
        }
        Ok(Self { http, access, settings, store, record, clock: Clock::default(), accepted_loss: None })
    }

    /// Changes the record. The change takes effect only once it is saved.
    pub(crate) fn update(&mut self, change: impl FnOnce(&mut Record)) -> Result<(), Failure> {
        let mut next = self.record.clone();
        change(&mut next);
        self.keep(next)
    }

    /// Observes without deciding, because the nodes must first be known for some seconds.
    pub(crate) async fn meet(&mut self) {
        let (now, moment) = (Timestamp::now(), Instant::now());
        let observation = observe_once(&self.http, &self.access, known(&self.record), false).await;
        let _ = doubt(&mut self.clock, moment, now, observation.clock);
        remember(&mut self.record, &observation, Time::new(Timestamp::now()));
    }

    /// Observes, decides, saves and acts once.
    ///
    /// # Errors
    /// If the state file cannot be written. No repair is launched then.
    pub(crate) async fn reconcile(&mut self, waits: Waits) -> Result<Reconciled, Failure> {
        let (now, moment) = (Timestamp::now(), Instant::now());
        let listed =
            proof::needs_block_errors(self.record.redundancy.as_ref(), Time::new(now), &self.settings);
        let observation = observe_once(&self.http, &self.access, known(&self.record), listed).await;
        let mut next = self.record.clone();
        remember(&mut next, &observation, Time::new(Timestamp::now()));
        fetched::count(&mut next.fetched, &observation);
        let doubt = doubt(&mut self.clock, moment, now, observation.clock);
        let site = Site {
            accepted_loss: self.accepted_loss.clone(),
            ..site(&next, &observation, &self.access, doubt)
        };
        let (garage, previous) = (&observation.garage, self.record.redundancy.as_ref());
        let step = if waits.end_early {
            disruption::prove(
                next.queues.get_or_insert_default(),
                &site,
                garage,
                &observation.counters,
                previous,
                Time::new(now),
                &self.settings,
            )
        } else {
            proof::step(&site, garage, previous, Time::new(now), &self.settings)
        };
        let condition = step.condition.unwrap_or_else(no_storage_condition);
        next.redundancy = step.redundancy;
        next.said = Some(StoredCondition::next(self.record.said.as_ref(), &condition, Time::new(now)));
        self.keep(next)?;
        let acted = !step.actions.is_empty();
        for action in &step.actions {
            self.act(action, &observation).await?;
        }
        Box::pin(discovery::learn(&self.http, &mut self.access, &observation, discovery::has_storage_role))
            .await;
        Ok(Reconciled { look: observation, condition, acted })
    }

    /// Saves a changed record before it takes effect.
    fn keep(&mut self, next: Record) -> Result<(), Failure> {
        if next != self.record {
            self.store.write(&next)?;
            self.record = next;
        }
        Ok(())
    }

    async fn act(&mut self, action: &Action, observation: &Observation) -> Result<(), Failure> {
        let Action::LaunchRepair { node, kind } = action else { return Ok(()) };
        let (http, running) = (observation.http(&self.http), observation.endpoints());
        let outcome = if may_launch(&http, &running, &observation.garage, action).await {
            match Endpoints::new(http, running).launch_repair(*node, *kind).await {
                Ok(()) => LaunchOutcome::Accepted,
                Err(CallFailure::NotExecuted(_)) => LaunchOutcome::NotExecuted,
                Err(CallFailure::Unknown(_)) => LaunchOutcome::Unknown,
            }
        } else {
            LaunchOutcome::NotExecuted
        };
        let mut next = self.record.clone();
        let now = Time::new(Timestamp::now());
        next.redundancy = next.redundancy.map(|written| after_launch(&written, action, outcome, now));
        self.keep(next)
    }
}

fn no_storage_condition() -> Condition {
    Condition {
        status: holdfast_crds::reports::conditions::ConditionStatus::Unknown,
        reason: holdfast_crds::reports::conditions::FullyReplicatedReason::NotObserved,
        message: "the cluster has no storage".to_owned(),
    }
}

/// The highest recorded layout version. A node that reports an older one is not trusted.
fn known(record: &Record) -> Option<LayoutVersion> {
    record.redundancy.as_ref()?.verification.as_ref()?.layout_version
}

/// Why this machine's clock cannot be trusted in this observation. It is checked against the nodes' clocks.
pub(crate) fn doubt(
    clock: &mut Clock,
    moment: Instant,
    now: Timestamp,
    theirs: Option<Timestamp>,
) -> Option<&'static str> {
    clock.look(moment, now, theirs).err()?;
    Some(match theirs {
        None => "no node reports its time, so this machine's clock cannot be checked",
        Some(theirs) if (now.as_second() - theirs.as_second()).abs() > TOLERANCE => {
            "the clocks of this machine and of the nodes are more than 20 s apart: synchronize them (NTP)"
        }
        Some(_) => "the clock of this machine jumped since the last check (was it suspended?)",
    })
}

/// Records the address and the run of each queried node.
pub(crate) fn remember(record: &mut Record, observation: &Observation, now: Time) {
    record.asked.extend(observation.met.iter().map(|(id, met)| (*id, met.given.to_string())));
    run::remember(&mut record.runs, &observation.marks, now);
    if let Ok(core) = &observation.garage.core {
        // Replaced nodes do not come back.
        let known = |id: &NodeId| core.layout.roles.contains_key(id) || observation.met.contains_key(id);
        record.asked.retain(|id, _| known(id));
        record.runs.retain(|id, _| known(id));
        record.fetched.retain(|id, _| known(id));
    }
}

/// The proof's inputs that the operator would get from Kubernetes (P30, P31).
pub(crate) fn site(
    record: &Record,
    observation: &Observation,
    access: &Access,
    clock: Option<&'static str>,
) -> Site {
    // A discovered node stays a member while it is down.
    let is_discovered = |id: NodeId| {
        access.discover
            && observation.garage.core.as_ref().map_or(true, |core| discovery::has_storage_role(core, id))
    };
    let asked = record.asked.iter().filter(|(id, given)| access.is_given(given) || is_discovered(**id));
    let asked = asked.map(|(id, _)| *id);
    let asked: Vec<NodeId> = asked.collect();
    let run = |id: &NodeId| {
        let run = record.runs.get(id)?;
        Some((*id, PodFacts { uid: run.mark.clone(), restarts: 0, started_at: Some(run.since) }))
    };
    Site {
        storage_tier: true,
        token: record.request.clone(),
        replication_factor: observation.factor.and_then(|factor| usize::try_from(factor).ok()),
        rpc_timeout: access.rpc_timeout,
        members: Some(
            asked.iter().map(|id| Member { id: Some(*id), external: false, gateway: false }).collect(),
        ),
        pods: asked.iter().filter_map(run).collect(),
        busy: unsuitable(record, observation),
        clock,
        alone: true,
        condition: record.said.as_ref().map(StoredCondition::previous),
        ..Site::default()
    }
}

/// A node that prevents any proof from completing.
fn unsuitable(record: &Record, observation: &Observation) -> Option<Busy> {
    let core = observation.garage.core.as_ref().ok()?;
    let met = evaluate::storage_nodes(core).filter_map(|id| Some((id, observation.met.get(&id)?)));
    let what = met.into_iter().find_map(|(id, met)| {
        if met.info.database.as_deref().is_some_and(|engine| engine.to_lowercase().contains("fjall")) {
            return Some(format!(
                "node {} stores its metadata in Fjall, for which Garage does not report when its queues are empty: convert it to lmdb or \
                 sqlite",
                id.short()
            ));
        }
        (!record.runs.contains_key(&id)).then(|| {
            format!(
                "node {} does not show its metrics page, so a restart cannot be detected: set --metrics-token-file, or run a \
                 Garage that was built with metrics",
                id.short()
            )
        })
    })?;
    Some(Busy { what, moves_data: false })
}

/// Whether a node was first seen or restarted too recently to count as up.
pub(crate) fn is_young(record: &Record, timings: &Timings, now: Time) -> bool {
    record.runs.values().any(|run| now.seconds_since(run.since) <= timings.settled_start)
}

/// Whether a proof has started and not finished.
pub(crate) fn is_unfinished(record: &Record) -> bool {
    let phase = record.redundancy.as_ref().and_then(|r| r.verification.as_ref()).map(|v| v.phase);
    record.request.is_some() && phase.is_some_and(|phase| phase.is_active() || phase == Phase::Partial)
}

/// Whether this proof has begun its repairs. The evidence alone does not show that, because the restart of a node can erase it.
pub(crate) fn has_launched(redundancy: Option<&Redundancy>) -> bool {
    let v = redundancy.and_then(|r| r.verification.as_ref());
    v.is_some_and(|v| {
        let e = v.evidence.as_ref();
        !matches!(v.phase, Phase::Idle | Phase::Pending)
            || e.is_some_and(|e| e.launches.unwrap_or(0) > 0 || !e.tables_done_node_ids.is_empty())
            || !v.completed_node_ids.is_empty()
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_proof_stays_launched_when_a_restart_takes_its_evidence_back() {
        for (phase, is_launched) in [
            ("Idle", false),
            ("Pending", false),
            ("SyncingMetadata", true),
            ("ScanningBlocks", true),
            ("Settling", true),
            ("Partial", true),
        ] {
            let status = serde_json::json!({"verification": {"phase": phase, "evidence": {}}});
            let redundancy: Redundancy = serde_json::from_value(status).unwrap();
            assert_eq!(has_launched(Some(&redundancy)), is_launched, "{phase}");
        }
    }
}
