//! Raises the replication factor. Pure. Its rules are in `docs/src/internals/rules/factor.md`.
//!
//! Each phase is recorded in `status.factorChange` before it has an effect. `site::updates::factor_change` renders the Pod templates
//! of the stored phase, and this module restarts the members, applies the layout and decides when a phase ends.

mod condition;
pub(crate) mod facts;
mod layout;
mod members;
mod preconditions;
mod rows;
mod sync;
#[cfg(test)]
mod tests;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::factor::{
    FactorChange, FactorEvidence, FactorMember, FactorPhase as Phase, FactorRequest, fit,
};
use holdfast_crds::reports::conditions::{FactorReason as Reason, FullyReplicatedReason};
use holdfast_crds::resources::v1beta2::GarageCluster;

pub(crate) use self::condition::Condition;
use self::facts::{Facts, Member};
use self::preconditions::Unmet;
use crate::act::Action;
use crate::observe::{ZoneRedundancy, evaluate};

/// How long the record of a rollback is kept, in seconds.
const KEPT: i64 = 24 * 3600;

/// What one reconcile decided.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Decision {
    /// The next `status.factorChange`.
    pub(crate) record: Option<FactorChange>,
    pub(crate) condition: Option<Condition>,
    /// To be performed once the record is stored.
    pub(crate) actions: Vec<Action>,
    /// The node that is to take a metadata snapshot, with the run of its process.
    pub(crate) copy: Option<(String, NodeId)>,
    /// The ledger in Garage is to record that the change is complete.
    pub(crate) writes_ledger: bool,
}

/// X5: whether Garage's answers describe a site without its layout or its tables. The other planners would take them for lost roles,
/// so they are shown none. The maintenance of a dead member needs them.
pub(crate) fn withholds_garage(cluster: &GarageCluster, has_maintenance: bool) -> bool {
    cluster.factor_change().is_some_and(|change| match change.phase {
        Phase::Restarting | Phase::Applying => true,
        Phase::Syncing => !has_maintenance,
        _ => false,
    })
}

/// Decides one reconcile.
pub(crate) fn step(facts: &Facts<'_>) -> Decision {
    let request = facts.cluster.factor_request();
    let change = match (facts.cluster.factor_change(), &request) {
        (Some(change), _) if change.phase.is_open() => change.clone(),
        (Some(change), Some(Ok(asked))) if change.phase == Phase::Completed && change.request() == *asked => {
            change.clone()
        }
        (Some(change), None)
            if change.phase == Phase::RolledBack
                && facts.now.seconds_since(change.phase_started_at) < KEPT =>
        {
            change.clone()
        }
        // X8: a revert in Git has restored the request of the change before it.
        (Some(change), Some(Ok(asked))) if change.phase == Phase::RolledBack && asked.to == change.from => {
            change.clone()
        }
        (_, None) => return Decision::default(),
        (_, Some(Err(error))) => return refused(format!("the request cannot be read: {error}")),
        (_, Some(Ok(asked))) => match begin(facts, *asked) {
            Ok(change) => change,
            Err(why) => return refused(format!("the request {asked} is refused: {why}")),
        },
    };
    let is_requested = request.and_then(Result::ok) == Some(change.request());
    let mut run = Run { facts, change, decision: Decision::default(), is_refused: false };
    let waits_for = match &facts.members {
        // A record that is not stored yet has no templates.
        _ if facts.cluster.factor_change() != Some(&run.change) && run.change.phase != Phase::Waiting => {
            "the members are starting".to_owned()
        }
        Ok(members) => run.advance(members, is_requested).unwrap_or_else(|waits_for| waits_for),
        Err(why) => why.clone(),
    };
    let Run { change, decision, is_refused, .. } = run;
    let mut condition = condition::of(&change, &waits_for, facts);
    if is_refused {
        condition.reason = Reason::Refused;
    }
    Decision { record: Some(change), condition: Some(condition), ..decision }
}

fn refused(message: String) -> Decision {
    Decision { condition: Some(Condition::no(Reason::Refused, message)), ..Decision::default() }
}

/// The first record of a request.
fn begin(facts: &Facts<'_>, request: FactorRequest) -> Result<FactorChange, String> {
    let (cluster, now) = (facts.cluster, facts.now);
    let at = |phase, evidence| FactorChange {
        from: request.from,
        to: request.to,
        phase,
        phase_started_at: now,
        progress_at: now,
        closed_at: None,
        opened_at: None,
        evidence,
    };
    if !facts.is_managed {
        return Err("this operator does not run the members".to_owned());
    }
    if facts.running == Some(request.from.into()) {
        return Ok(at(Phase::Waiting, FactorEvidence::default()));
    }
    // X10: the request is in the manifest that created this GarageCluster.
    let is_new = cluster.status.as_ref().is_none_or(|status| status.running_config.is_none());
    let has_new_factor = cluster.spec.replication_factor() == i32::from(request.to)
        && facts.running.is_none_or(|it| it == i64::from(request.to));
    if !is_new || !has_new_factor {
        let why = fit::check_request(cluster, request, facts.running.unwrap_or(request.from.into())).err();
        return Err(
            why.unwrap_or_else(|| "no member has run yet; set spec.replication.factor without it".to_owned())
        );
    }
    // F7: no change can have begun on a federated site, and resuming one would give it a layout of its own.
    if let Some(fact) = holdfast_crds::operations::removal::federation(cluster) {
        return Err(format!(
            "{fact}, so the site is federated; remove the annotation, also from the manifest in Git"
        ));
    }
    // X10: missing claims do not show that the site is new, so it starts closed.
    let old_copies = Some(fit::acknowledged_copies(cluster, request.from));
    let evidence = FactorEvidence { is_recovered: true, old_copies, ..FactorEvidence::default() };
    // Members that serve clients with the new factor have their metadata.
    if facts.running.is_some() && !facts.has_closed_pod {
        return Ok(at(Phase::Verifying, evidence));
    }
    Ok(FactorChange { closed_at: Some(now), ..at(Phase::Restarting, evidence) })
}

/// The message of a phase that has just begun, or as an error what the current phase waits for.
type Advanced = Result<String, String>;

struct Run<'a> {
    facts: &'a Facts<'a>,
    change: FactorChange,
    decision: Decision,
    is_refused: bool,
}

impl Run<'_> {
    fn advance(&mut self, members: &[Member], is_requested: bool) -> Advanced {
        let is_recovered = self.change.evidence.is_recovered;
        match self.change.phase {
            Phase::Restarting if !is_requested => self.withdraw(members),
            phase if phase.is_reversible() && !is_requested => Ok(self.enter(Phase::RolledBack, "")),
            Phase::RollingBack if is_recovered && is_requested => {
                Ok(self.enter(Phase::Restarting, "the members are restarting"))
            }
            Phase::Waiting | Phase::Proving | Phase::Snapshotting => self.prepare(members),
            Phase::Restarting => self.restart(members),
            Phase::Applying => self.await_layout(members),
            Phase::Syncing => self.sync(members),
            Phase::Copying => {
                self.await_proof().map(|()| self.enter(Phase::Opening, "the members are restarting"))
            }
            Phase::Opening => self.open(members),
            Phase::Verifying => self.verify(),
            Phase::RollingBack => self.roll_back(members),
            Phase::Completed => {
                // A site that was created with the new factor must be recognized after a prune, too.
                self.change.evidence.was_completed |=
                    self.change.needs_ledger() && self.record_in_ledger().is_ok();
                Ok(String::new())
            }
            Phase::RolledBack => Ok(String::new()),
        }
    }

    fn enter(&mut self, phase: Phase, message: &str) -> String {
        if self.change.phase != phase {
            (self.change.phase, self.change.phase_started_at, self.change.progress_at) =
                (phase, self.facts.now, self.facts.now);
        }
        message.to_owned()
    }

    /// Progress alone causes a status write only once in a while.
    fn note_progress(&mut self) {
        if !(0..self.facts.timings.progress_step)
            .contains(&self.facts.now.seconds_since(self.change.progress_at))
        {
            self.change.progress_at = self.facts.now;
        }
    }

    /// Checks, proves and takes the snapshots. A precondition that stops holding starts all of that again.
    fn prepare(&mut self, members: &[Member]) -> Advanced {
        let facts = self.facts;
        let mut planned = match preconditions::check(facts, members, self.change.request()) {
            Ok(planned) => planned,
            // The proof has its own rules for a member that is slow to answer, and may have run for hours.
            Err(Unmet::Waiting(why))
                if self.change.phase != Phase::Waiting && !condition::has_stalled(&self.change, facts) =>
            {
                return Err(why);
            }
            Err(unmet) => {
                self.is_refused = matches!(unmet, Unmet::Refused(_));
                self.change.evidence = FactorEvidence::default();
                let (Unmet::Refused(why) | Unmet::Waiting(why)) = unmet;
                return Err(self.enter(Phase::Waiting, &why));
            }
        };
        match self.change.phase {
            Phase::Proving => self
                .await_proof()
                .map(|()| self.enter(Phase::Snapshotting, "the members take their snapshots")),
            Phase::Snapshotting if facts.proof.valid_since.is_some() => {
                let before = std::mem::take(&mut self.change.evidence.members);
                let taken =
                    members::take_snapshots(facts, members, &before, &mut planned, &mut self.decision.copy);
                let count =
                    |members: &[FactorMember]| members.iter().filter(|it| it.snapshot_at.is_some()).count();
                if count(&planned) > count(&before) {
                    self.note_progress();
                }
                self.change.evidence.members = planned;
                taken?;
                self.close()
            }
            _ => Ok(self.enter(Phase::Proving, "a proof is starting")),
        }
    }

    fn close(&mut self) -> Advanced {
        let (layout, evidence) = (&self.facts.core()?.layout, &mut self.change.evidence);
        rows::record(self.facts, &mut evidence.members)?;
        evidence.old_layout_version = Some(layout.version.0);
        evidence.old_copies = Some(fit::acknowledged_copies(self.facts.cluster, self.change.from));
        evidence.min_zones = match layout.parameters.zone_redundancy {
            ZoneRedundancy::Maximum => None,
            ZoneRedundancy::AtLeast(zones) => Some(zones),
        };
        self.change.closed_at = Some(self.facts.now);
        Ok(self.enter(Phase::Restarting, "the members are restarting"))
    }

    /// Waits for a proof that started in this phase.
    fn await_proof(&mut self) -> Result<(), String> {
        let proof = &self.facts.proof;
        if proof.valid_since.is_some_and(|since| since >= self.change.phase_started_at) {
            return Ok(());
        }
        if proof.is_working {
            self.note_progress();
        }
        let is_after_restart = self.change.phase != Phase::Proving;
        let advice = if is_after_restart && proof.reason == FullyReplicatedReason::BlockErrors.as_str() {
            ". Blocks that are not copied yet count as errors for about 20 minutes. If that lasts longer, the restart may have \
             interrupted uploads: run `kubectl holdfast missing-blocks CLUSTER`, and see 'Interrupted uploads' in the manual"
        } else {
            ""
        };
        Err(format!("a proof has to complete, and FullyReplicated is {}{advice}", proof.reason))
    }

    fn sync(&mut self, members: &[Member]) -> Advanced {
        let facts = self.facts;
        members::connect(facts, members, &mut self.decision.actions);
        let round = self.change.evidence.sync.get_or_insert_default();
        let followed = sync::follow(facts, members, round, &mut self.decision.actions);
        if followed.has_progressed {
            self.note_progress();
        }
        followed.waits_for.map_or(Ok(()), Err)?;
        rows::check_synced(facts, members, &self.change)?;
        let (copies, nodes) =
            (self.change.evidence.old_copies.unwrap_or(1), evaluate::storage_nodes(facts.core()?).count());
        // A replaced member took its copies with it.
        let planned = &self.change.evidence.members;
        let replaced = planned
            .iter()
            .filter(|it| facts.layout().is_none_or(|core| !core.layout.roles.contains_key(&it.node_id)));
        Ok(if fit::blocks_stay_readable(copies, self.change.to, nodes + replaced.count()) {
            self.enter(Phase::Opening, "the metadata has synced, and the members are restarting")
        } else {
            self.enter(Phase::Copying, "the metadata has synced, and the blocks are being copied")
        })
    }

    fn open(&mut self, members: &[Member]) -> Advanced {
        members::reopen(self.facts, members, &mut self.decision.actions)?;
        if self.change.evidence.was_completed {
            return Ok(self.enter(Phase::Completed, ""));
        }
        self.await_site(members)?;
        self.change.opened_at = Some(self.facts.now);
        Ok(self.enter(Phase::Verifying, "a proof is starting"))
    }

    /// Waits until every member with a role runs and sees the others.
    fn await_site(&self, members: &[Member]) -> Result<(), String> {
        let core = self.facts.layout().ok_or_else(|| {
            members
                .iter()
                .find_map(|member| member.started().err())
                .unwrap_or_else(|| "no member has reported the layout".to_owned())
        })?;
        self.facts.check_connected(&self.facts.holders(members, core)?)
    }

    fn verify(&mut self) -> Advanced {
        if self.change.opened_at.is_none() {
            // X10: the members served already when this GarageCluster was created.
            if self
                .facts
                .is_in_ledger
                .ok_or_else(|| format!("the ledger in Garage cannot be read yet{}", self.ledger_error()))?
            {
                self.change.evidence.was_completed = true;
                return Ok(self.enter(Phase::Completed, ""));
            }
            self.change.opened_at = Some(self.facts.now);
        }
        self.await_proof()?;
        self.record_in_ledger()?;
        self.change.evidence = FactorEvidence::default();
        Ok(self.enter(Phase::Completed, ""))
    }

    fn record_in_ledger(&mut self) -> Result<(), String> {
        self.decision.writes_ledger = self.facts.is_in_ledger == Some(false);
        if self.facts.is_in_ledger == Some(true) {
            return Ok(());
        }
        Err(format!("the result is being recorded in the ledger in Garage{}", self.ledger_error()))
    }

    fn ledger_error(&self) -> String {
        self.facts.ledger_error.map_or_default(|error| format!(" (ListAdminTokens: {error})"))
    }

    fn roll_back(&mut self, members: &[Member]) -> Advanced {
        members::reopen(self.facts, members, &mut self.decision.actions)?;
        self.await_site(members)?;
        // A member without a role has no data, and may be what made the change fail.
        if !condition::has_stalled(&self.change, self.facts) {
            members.iter().try_for_each(|member| member.started().map(drop))?;
        }
        self.change.evidence = FactorEvidence::default();
        Ok(self.enter(Phase::RolledBack, ""))
    }
}
