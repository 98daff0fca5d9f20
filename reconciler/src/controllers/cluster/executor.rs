//! Performs the actions of a decision in their order.

use kube::ResourceExt as _;

use super::inputs::Reads;
use super::memory::Memory;
use super::read::{self, Live};
use super::{Error, Shared, ledger_io, remote_io};
use crate::act::{Action, Clients, Endpoints, Outcome, Refusal};
use crate::decision::Plans;
use crate::decision::actions::{Batch, Source};
use crate::garage::{Endpoint, Http};
use crate::operations::last_check::may_launch;
use crate::site_objects::load;

/// What all actions of a reconcile are performed with.
#[derive(Clone, Copy)]
pub(super) struct Executor<'a> {
    pub(super) shared: &'a Shared,
    pub(super) live: &'a Live,
    pub(super) reads: &'a Reads,
    /// `None` if only the gateways act.
    pub(super) plans: Option<&'a Plans>,
}

impl Executor<'_> {
    /// Returns whether the effects must be observed soon. `is_stored` is false if the status of this reconcile is not stored.
    pub(super) async fn run(
        &self,
        batches: &[Batch],
        is_stored: bool,
        memory: &mut Memory,
    ) -> Result<bool, Error> {
        let (mut acted, mut refused_trials) = (false, Vec::new());
        for Batch { source, actions } in batches {
            if *source == Source::Members {
                memory.pool.refused.clear();
            }
            let due: Vec<_> =
                actions.iter().enumerate().filter(|(_, it)| is_stored || !source.needs_status(it)).collect();
            if !due.is_empty() {
                acted |= Box::pin(self.batch(*source, &due, &mut refused_trials, memory)).await?;
            }
        }
        // A quota may admit only one trial at a time, so they end only if none was admitted.
        if self.plans.is_some_and(|it| it.image_trials.len() == refused_trials.len()) {
            for action in &refused_trials {
                self.shared.context.write(action).await?;
            }
        }
        Ok(acted)
    }

    /// `actions` have their positions in the batch.
    async fn batch(
        &self,
        source: Source,
        actions: &[(usize, &Action)],
        refused_trials: &mut Vec<Action>,
        memory: &mut Memory,
    ) -> Result<bool, Error> {
        let Self { shared, live, plans, .. } = *self;
        let mut version = None;
        if source.is_disruptive() {
            let Some(fresh) = read::again(&shared.context.client, &live.cluster).await? else {
                return Ok(false);
            };
            if !plans.is_some_and(|plans| source.still_applies(plans, &live.cluster, &fresh.cluster)) {
                tracing::info!(
                    cluster = live.cluster.name_any(),
                    ?source,
                    "the cluster changed during reconciliation; reconciling again"
                );
                return Ok(true);
            }
            version = fresh.cluster.resource_version();
        }
        // R7: the cluster's memory is locked for the whole reconcile, so only one task changes its layout. Edge gateways share one.
        let is_shared = matches!(source, Source::Members | Source::GatewayRoles)
            && actions.iter().any(|(_, it)| it.changes_roles());
        let _lock = if is_shared { Some(shared.layout_change.lock().await) } else { None };
        let mut failed = Vec::new();
        for &(index, action) in actions {
            let Some(outcome) = self.perform(source, action, version.as_ref(), memory).await? else {
                continue;
            };
            if let (
                Source::ImageTrial(trial),
                Action::CreateAny(_),
                Outcome::NotExecuted(Refusal::Denied { message, .. }),
            ) = (source, action, &outcome)
            {
                refused_trials.extend(
                    plans.and_then(|it| Some(it.image_trials.get(trial)?.start.as_ref()?.refused(message))),
                );
            }
            self.remember(source, (index, action), &outcome, memory);
            if source == Source::Proof {
                self.record_launch(action, &outcome, memory).await?;
            }
            if !outcome.executed() {
                failed.push(action);
                if source.stops_at_failure() && !action.is_optional() {
                    break;
                }
            }
        }
        let is_repair = |action: &Action| matches!(action, Action::LaunchRepair { .. });
        let has = |test: fn(&Action) -> bool| actions.iter().any(|(_, action)| test(action));
        match (source, plans) {
            (Source::Factor, Some(plans)) if has(is_repair) && !failed.iter().any(|it| is_repair(it)) => {
                memory.factor_repaired = plans
                    .factor
                    .record
                    .as_ref()
                    .and_then(|it| Some(it.evidence.sync.as_ref()?.baseline.clone()));
            }
            // Unless every node has accepted its launch, the next reconcile repeats all of them.
            (Source::CatchUp, Some(Plans { evidence: Some(evidence), .. })) if failed.is_empty() => {
                self.record_round(&evidence.record, memory).await?;
            }
            _ => {}
        }
        // A write that keeps failing, or a call that every reconcile repeats, must not cause a reconcile each second.
        Ok(match source {
            Source::Maintenance
            | Source::Removal
            | Source::RolloutSnapshot
            | Source::Rollout
            | Source::Scrub
            | Source::FederationSwap
            | Source::CatchUp
            | Source::Proof
            | Source::Monitor => true,
            Source::Members => plans.is_some_and(|it| it.site.changes_anything()),
            Source::Gateways => memory.gateways.refused.is_empty(),
            Source::Factor => has(|it| {
                !matches!(it, Action::ConnectNodes { .. } | Action::Snapshot { .. } | Action::Ledger(_))
            }),
            Source::RpcSecret => failed.is_empty(),
            Source::DiskReplacement => memory.replace_disk.failure.is_none(),
            _ => false,
        })
    }

    /// The Garage processes that the actions of a source go to.
    fn garage(&self, source: Source, memory: &Memory) -> (&Http, Vec<Endpoint>) {
        let view = &self.reads.observation.kubernetes;
        match &self.reads.gateways {
            Some(read) if matches!(source, Source::Routing | Source::GatewayRoles) => {
                let storage = read.view.storage.iter().flat_map(|it| it.endpoints.clone());
                (&read.http, storage.chain(load::gateway_endpoints(view, &memory.pool)).collect())
            }
            _ => (&self.shared.context.http, load::endpoints(view, &memory.pool)),
        }
    }

    /// `None` for an action that continues in the background, or that waits for a quorum. `version` is that of the cluster, if it was
    /// read again.
    async fn perform(
        &self,
        source: Source,
        action: &Action,
        version: Option<&String>,
        memory: &mut Memory,
    ) -> Result<Option<Outcome>, Error> {
        let (shared, observation) = (self.shared, &self.reads.observation);
        let (http, endpoints) = if action.target().is_some() {
            (&shared.context.http, Vec::new())
        } else {
            self.garage(source, memory)
        };
        shared.context.may_write()?;
        let (mut action, mut ledger) = (action.clone(), None);
        match &mut action {
            Action::Dial(dials) => {
                let of =
                    if source == Source::Routing { &mut memory.gateways.dials } else { &mut memory.remote };
                remote_io::dial(shared, http, &endpoints, dials, of);
                return Ok(None);
            }
            Action::Snapshot { run, node } => {
                let copies = if source == Source::Factor { &memory.factor_copies } else { &memory.copies };
                if let Some(endpoint) = endpoints.iter().find(|it| it.node == Some(*node)) {
                    copies.begin(http.client(endpoint), run, *node);
                }
                return Ok(None);
            }
            Action::Ledger(_) => {
                ledger = match &self.reads.federation {
                    Some(reports) if source == Source::FederationReport => reports.client.clone(),
                    _ => ledger_io::member(shared, observation, memory),
                };
                if ledger.is_none() {
                    return Ok(None);
                }
            }
            // The status write of this reconcile has changed the version.
            Action::Annotate { resource_version, .. } if let Some(version) = version => {
                resource_version.clone_from(version);
            }
            launch
                if source == Source::Proof
                    && !may_launch(http, &endpoints, &observation.garage, launch).await =>
            {
                return Ok(Some(Outcome::NotExecuted(Refusal::Layout(
                    "the last check before a repair has failed".to_owned(),
                ))));
            }
            _ => {}
        }
        let clients = Clients {
            kube: shared.context.client.clone(),
            namespace: self.live.cluster.namespace().unwrap_or_default(),
            garage: Endpoints::new(http.clone(), endpoints),
            ledger,
        };
        Ok(Some(shared.context.perform(&action, &clients).await?))
    }
}
