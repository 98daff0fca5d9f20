//! The full-redundancy proof as pure steps. Its rules are in `docs/src/internals/rules/proof.md` and `federation.md`.
//!
//! In each reconciliation, the caller must:
//!
//! 1. read an observation; ask the nodes for their own views when [`needs_peer_views`] says so;
//! 2. [`step`]: the next `status.redundancy`, the `FullyReplicated` condition, and at most one launch;
//! 3. write the status if it changed (compare-and-swap, [`merge`] on a conflict). **Only if that write
//!    succeeded and came back whole** perform the actions: `launches` and the blocks baseline are then
//!    durable before Garage receives the launch, and
//!    a blocks repair goes out only if the node's database is still the same ([`is_same_database`]);
//! 4. feed each launch's [`LaunchOutcome`] to [`after_launch`] and write what it returns.
//!
//! A crash between any two of these costs at most one extra repair, which counts: after a
//! crash between 3 and 4 a tables launch is repeated, and a blocks launch is adopted by its worker's ID.
//! Nothing is held in memory.

mod blocks;
mod condition;
mod databases;
mod expiry;
mod facts;
mod federation;
mod files;
mod launch;
mod losses;
mod merge;
mod metadata_loss;
mod next_look;
mod preconditions;
mod progress;
mod rollback;
mod schedule;
mod settling;
mod site;
mod spent;
mod start;
mod tables;
mod timings;
mod topology;
mod turns;
mod workers;

#[cfg(test)]
mod tests;
#[cfg(test)]
mod transitions;

use holdfast_crds::operations::requests::RequestToken;
use holdfast_crds::reports::databases::DatabaseRecord;
use holdfast_crds::reports::status::{Phase, Redundancy, Time, Verification};

pub use condition::Condition;
pub(crate) use databases::is_emptied;
#[cfg(test)]
pub(crate) use expiry::EXPIRES_AFTER;
pub use expiry::has_expired;
pub use facts::Facts;
pub(crate) use facts::NodeFacts;
#[cfg(test)]
pub(crate) use federation::hold_down;
pub use launch::{LaunchOutcome, after_launch};
pub(crate) use losses::{OTHER_SIZE, resized};
pub(crate) use merge::Merged;
pub(crate) use merge::merge;
pub(crate) use metadata_loss::is_same_database;
pub use next_look::next_look;
pub(crate) use rollback::has_fallen;
pub use site::{Busy, Member, PodFacts, PreviousCondition, Site, SiteRole};
pub(crate) use site::{Due, Maintenance};
pub use spent::Spent;
pub use timings::Timings;
pub(crate) use topology::{Difference, difference, topology_hash};
pub(crate) use turns::MAX_LAUNCHES;
pub use workers::{REPAIRED_TABLES, Repair, Tables, Workers};

use crate::act::Action;
use crate::observe::{FailedReads, GarageView};

/// The proof's settings. The operator uses [`Settings::default`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// Waiting times.
    pub timings: Timings,
}

/// What one reconcile decided.
#[derive(Debug, Clone, PartialEq)]
pub struct ProofDecision {
    /// The next `status.redundancy`; `None` where it is to be absent. Equal to the previous one when
    /// there is nothing to write.
    pub redundancy: Option<Redundancy>,
    /// The `FullyReplicated` condition; `None` where the cluster has none.
    pub condition: Option<Condition>,
    /// Its message without the advice and the remarks; `None` if it has none.
    pub summary: Option<String>,
    /// At most one launch, to be performed only after the status was written.
    pub actions: Vec<Action>,
    /// The seconds after a missed write by which Garage has either recovered it or listed the blocks that it could not
    /// fetch.
    pub made_up_after: i64,
}

/// Whether the next reconcile must ask each local storage node for its own view: while a proof is active, in `Partial`,
/// which may launch a retry, and while a federated site is verified (P21). Other reconciles do not ask.
pub(crate) fn needs_peer_views(site: &Site, status: Option<&Redundancy>) -> bool {
    let verification = status.and_then(|r| r.verification.as_ref());
    if site.needed_since.is_some() || site.due.is_some_and(|due| due.is_open(verification)) {
        return true;
    }
    let Some(v) = verification else { return site.token.is_some() };
    let has_other_sites = status.and_then(|r| r.storage_nodes).is_some_and(|nodes| nodes.remote > 0);
    v.phase.is_active()
        || v.phase == Phase::Partial
        || v.phase == Phase::Verified && has_other_sites
        || site.token.as_deref().is_some_and(|token| RequestToken::is_new(token, v.request_token.as_deref()))
}

/// Whether the next reconcile must read the nodes' metrics pages. They show missed writes immediately, so both a running and
/// a completed proof depend on them.
pub(crate) fn needs_metrics(site: &Site, status: Option<&Redundancy>) -> bool {
    let phase = status.and_then(|r| r.verification.as_ref()).map(|v| v.phase);
    phase == Some(Phase::Verified) || needs_peer_views(site, status)
}

/// Whether the next reconcile must ask for the nodes' databases (O22). Otherwise their sizes are followed from the metrics pages.
pub(crate) fn needs_databases(site: &Site, status: Option<&Redundancy>) -> bool {
    let records = status.map_or(&[][..], |r| &r.databases);
    let is_complete = |record: &DatabaseRecord| {
        record.suspected_loss.is_none() && record.intact.as_ref().is_some_and(|state| state.engine.is_some())
    };
    let local = status.and_then(|r| r.storage_nodes).and_then(|nodes| usize::try_from(nodes.local).ok());
    needs_peer_views(site, status) || records.len() < local.unwrap_or(1) || !records.iter().all(is_complete)
}

/// Whether the next reconcile must read every node's block error list. Only the end of a quiet period requires the lists.
/// Until then, the workers' counts are enough.
pub fn needs_block_errors(status: Option<&Redundancy>, now: Time, settings: &Settings) -> bool {
    let v = status.and_then(|r| r.verification.as_ref()).filter(|v| v.phase == Phase::Settling);
    let since = v.and_then(|v| v.evidence.as_ref()?.quiet_since);
    since.is_some_and(|since| now.seconds_since(since) >= settings.timings.quiet_min)
}

/// Decides one reconcile. Pure: equal input gives equal output.
///
/// `previous` is `status.redundancy` as this reconcile read it.
pub fn step(
    site: &Site,
    garage: &GarageView,
    previous: Option<&Redundancy>,
    now: Time,
    settings: &Settings,
) -> ProofDecision {
    step_with_causes(site, garage, &FailedReads::default(), None, previous, now, settings)
}

/// P53: whether the quiet period has nothing left to wait for. The error says what would end it earlier.
pub(crate) type EarlyEnd = Result<(), String>;

/// As [`step`], with messages that say why a read has failed.
pub(crate) fn step_with_causes(
    site: &Site,
    garage: &GarageView,
    failed_reads: &FailedReads,
    early_end: Option<EarlyEnd>,
    previous: Option<&Redundancy>,
    now: Time,
    settings: &Settings,
) -> ProofDecision {
    let timings = &settings.timings;
    let made_up_after = timings.anti_entropy + timings.quiet_period(timings.rpc_timeout);
    if !site.storage_tier {
        // No storage tier, or a handle.
        return ProofDecision {
            redundancy: None,
            condition: None,
            summary: None,
            actions: Vec::new(),
            made_up_after,
        };
    }
    let facts = match Facts::read(site, garage, now, settings).and_then(|f| trusted_facts(f, previous)) {
        Ok(facts) => facts,
        Err(what) => {
            return ProofDecision {
                redundancy: previous.cloned(),
                condition: Some(condition::not_observed(&what, previous)),
                summary: None,
                actions: Vec::new(),
                made_up_after,
            };
        }
    };
    let coordination = federation::observe(&facts, previous, &settings.timings);
    if facts.federated && site.site_role == SiteRole::Unset {
        return ProofDecision {
            redundancy: Some(progress::without_verification(&facts, previous, coordination.record, settings)),
            condition: Some(condition::site_role_unset(&facts)),
            summary: None,
            actions: Vec::new(),
            made_up_after,
        };
    }
    let mut evaluation = turns::Evaluation::new(&facts, failed_reads, settings, previous, coordination);
    evaluation.early_end = early_end;
    evaluation.note_expiry(previous);
    evaluation.start();
    evaluation.apply_losses();
    evaluation.apply_metadata_losses();
    evaluation.yield_to_maintenance();
    evaluation.check_preconditions();
    evaluation.run();
    evaluation.finish(previous)
}

impl ProofDecision {
    /// X5: discards all that was recorded about a layout which no longer exists. The versions of the new one start again at 1.
    pub(crate) fn without_layout(mut self, now: Time) -> Self {
        if let Some(redundancy) = &mut self.redundancy {
            redundancy.deferred_nodes.clear();
            redundancy.verification = redundancy.verification.take().map(|old| Verification {
                phase_started_at: Some(now),
                verified_at: old.verified_at,
                request_token: old.request_token,
                ..Verification::default()
            });
        }
        self
    }
}

/// Rejects a layout version below the recorded one. Responses that disagree on the version pause an active proof. Without an
/// active proof, a layout that changes while it is read counts as not observed.
fn trusted_facts<'a>(facts: Facts<'a>, previous: Option<&Redundancy>) -> Result<Facts<'a>, String> {
    let v = previous.and_then(|r| r.verification.as_ref());
    let seen = facts.core.layout.version.min(facts.core.status_layout_version);
    if let Some(recorded) = v.and_then(|v| v.layout_version)
        && seen < recorded
    {
        return Err(format!("an endpoint with layout version {recorded} or later"));
    }
    if !facts.snapshots_agree() && !v.is_some_and(|v| v.phase.is_active()) {
        return Err("an endpoint whose status, layout and history have the same layout version".to_owned());
    }
    Ok(facts)
}
