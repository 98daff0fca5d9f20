//! Keeps the outcomes of actions that the next reconcile needs, in memory or in the status.

use holdfast_crds::reports::catch_up::CatchUpRecord;
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::executor::Executor;
use super::memory::Memory;
use super::read;
use super::status_write::write;
use super::{Error, ledger_io, monitoring_io};
use crate::act::{Action, Answer, Kind, Outcome, Refusal};
use crate::controller_runtime::admission;
use crate::decision::actions::Source;
use crate::operations::proof::{self, LaunchOutcome};
use crate::site::runtime::layout_file;
use crate::status::NextStatus;

impl Executor<'_> {
    pub(super) fn remember(
        &self,
        source: Source,
        (index, action): (usize, &Action),
        outcome: &Outcome,
        memory: &mut Memory,
    ) {
        let (namespace, cluster) = (self.live.cluster.namespace(), self.live.cluster.name_any());
        if source.is_disruptive()
            || matches!(source, Source::Events | Source::Scrub | Source::CatchUp | Source::Proof)
            || matches!(action, Action::WaiveSync { .. })
        {
            tracing::info!(
                namespace,
                cluster,
                ?source,
                action = action.name(),
                failure = outcome.failure(),
                "action"
            );
        }
        // An error about a Secret may quote its contents.
        let is_secret = action.target().is_some_and(|it| it.kind == Kind::Secret);
        match (source, outcome) {
            (Source::Members, _) => {
                if let Outcome::NotExecuted(Refusal::Denied { target, message }) = outcome {
                    let why = if is_secret { admission::of_secret(message) } else { message };
                    memory.pool.refused.insert(target.clone(), why.to_owned());
                }
                self.plans.iter().for_each(|it| it.site.note(index, outcome, &mut memory.pool));
            }
            (
                Source::Routing | Source::Gateways,
                Outcome::NotExecuted(Refusal::Denied { target, message }),
            ) => {
                let why = if is_secret { "see its audit log" } else { message };
                memory.gateways.refused.push(format!("the API server refuses {target}: {why}"));
            }
            (Source::GatewayRoles, Outcome::NotExecuted(refusal @ Refusal::Garage(_))) => {
                memory.gateways.refused.push(format!("{}: {refusal}", action.name()));
            }
            (Source::Maintenance, Outcome::Executed(Answer::Skipped(acked))) => {
                let replaced = self
                    .plans
                    .and_then(|it| Some(it.maintenance.service.as_ref()?.replacement.as_ref()?.old_node_id));
                // The layout history is authoritative, but another node was down at that moment.
                if let Some(other) = acked.iter().find(|id| Some(**id) != replaced) {
                    tracing::warn!(node = %other.short(), "skipping dead nodes also acknowledged the layout for a node other than the replaced one");
                }
            }
            // The next reconcile decides from the changed annotations.
            (Source::DiskReplacement, Outcome::NotExecuted(Refusal::Conflict(_)))
                if matches!(action, Action::Annotate { .. }) => {}
            (Source::DiskReplacement, _) => {
                memory.replace_disk.failure = outcome.failure().map(|why| (action.clone(), why));
            }
            (Source::LayoutFile, Outcome::Executed(_)) => {
                memory.pool.saved_layout = layout_file::to_save(&self.reads.observation.garage);
            }
            (Source::Ledger, _) => match (outcome, &mut memory.pool.evidence.ledger) {
                (Outcome::Executed(Answer::Entry(stored)), Some(Ok(ledger))) => {
                    ledger.push((**stored).clone());
                }
                // It may have been stored, so the ledger is read again first.
                (_, ledger) => {
                    *ledger = Some(Err(outcome.failure().unwrap_or_default()));
                    memory.ledger_due = Some(Timestamp::now() + ledger_io::RETRY);
                }
            },
            (Source::OffSiteCopy, Outcome::NotExecuted(refusal @ Refusal::Denied { .. })) => {
                memory.off_site_refusal = Some(refusal.to_string());
            }
            (Source::Monitor, _) => monitoring_io::note(outcome, &mut memory.monitoring),
            _ => {}
        }
    }

    /// Records the launch of a proof's repair on the fresh object, unless another writer has changed the evidence.
    pub(super) async fn record_launch(
        &self,
        launch: &Action,
        outcome: &Outcome,
        memory: &mut Memory,
    ) -> Result<(), Error> {
        let Some(written) = self.plans.and_then(|it| it.proof.redundancy.as_ref()) else { return Ok(()) };
        let outcome = match outcome {
            Outcome::Executed(_) => LaunchOutcome::Accepted,
            Outcome::NotExecuted(_) => LaunchOutcome::NotExecuted,
            Outcome::Unknown(_) => LaunchOutcome::Unknown,
        };
        let now = Timestamp::now();
        let launched = proof::after_launch(written, launch, outcome, Time::new(now));
        if launched == *written {
            return Ok(());
        }
        let Some(fresh) = read::again(&self.shared.context.client, &self.live.cluster).await? else {
            return Ok(());
        };
        let mut next = NextStatus::of(&fresh.cluster);
        if proof::merge(Some(written), next.fields.redundancy.as_ref()) == proof::Merged::Fresh {
            return Ok(());
        }
        next.fields.redundancy = Some(launched);
        write(self.shared, &fresh, &next, memory, now).await.map(drop)
    }

    /// N168: the same for the table sync that follows an outage.
    pub(super) async fn record_round(
        &self,
        written: &CatchUpRecord,
        memory: &mut Memory,
    ) -> Result<(), Error> {
        let fresh = read::again(&self.shared.context.client, &self.live.cluster).await?;
        let Some(fresh) = fresh.filter(|it| CatchUpRecord::of(&it.cluster).as_ref() == Some(written)) else {
            return Ok(());
        };
        let (mut next, now) = (NextStatus::of(&fresh.cluster), Timestamp::now());
        next.fields.catch_up = Some(written.clone().launched(Time::new(now)));
        write(self.shared, &fresh, &next, memory, now).await.map(drop)
    }
}
