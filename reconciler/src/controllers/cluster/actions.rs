//! Performs the actions of a decision, in their order.

use holdfast_crds::reports::status::{Redundancy, Time};
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::inputs::Reads;
use super::memory::Memory;
use super::read::{self, Live};
use super::status_write::write;
use super::{
    Error, Shared, content_io, disk_check_io, evidence_io, factor_io, federation_io, gateways_io,
    image_trial_io, layout_file_io, ledger_io, maintenance_io, removal_io, replace_disk_io, rollout_io,
    rpc_secret_io,
};
use crate::act::{Action, Clients, Endpoints, Kind, Outcome, Refusal};
use crate::controller_runtime::admission;
use crate::decision::{Decision, Plans};
use crate::observe::{KubernetesView, Observation};
use crate::operations::last_check::may_launch;
use crate::operations::proof;
use crate::site::SitePlan;
use crate::site_objects::load;
use crate::status::Parts;

/// Performs the actions after the status write, and returns whether any ran. If a newer status prevented the write, only the
/// site's actions run, because they do not depend on it.
pub(super) async fn perform(
    shared: &Shared,
    live: &Live,
    reads: &Reads,
    decision: &Decision,
    is_stored: bool,
    memory: &mut Memory,
) -> Result<bool, Error> {
    let (observation, Decision { plans, disk, places, .. }) = (&reads.observation, decision);
    let Plans { site, proof, maintenance, .. } = plans;
    if let Some(decision) = &plans.federation {
        federation_io::connect(shared, decision, observation, memory)?;
    }
    if plans.is_evaluated {
        maintenance_io::publish(shared, live, maintenance, places).await?;
    }
    // Maintenance goes first, while the observation is fresh: `SkipDeadNodes` acknowledges for every node that is down when
    // it runs.
    let mut acted = false;
    if is_stored && !maintenance.actions.is_empty() {
        let clients = clients(shared, &observation.kubernetes, memory);
        acted = maintenance_io::act(shared, live, maintenance, &clients).await?;
    }
    if is_stored && (plans.removal.condition.is_some() || !plans.removal.actions.is_empty()) {
        let clients = clients(shared, &observation.kubernetes, memory);
        acted |= removal_io::act(shared, live, &plans.removal, &clients, places).await?;
    }
    if let Some(rollout) = plans.rollout.as_ref().filter(|_| is_stored) {
        let copies = memory.copies.clone();
        acted |= rollout_io::act(shared, live, rollout, observation, &memory.pool, &copies, places).await?;
    }
    if is_stored {
        acted |=
            Box::pin(gateways_io::act(shared, live, reads, plans.gateways.as_ref(), memory, places)).await?;
        disk_check_io::publish(shared, live, site).await?;
        acted |= factor_io::act(shared, live, &plans.factor, observation, memory, places).await?;
        acted |= Box::pin(rpc_secret_io::act(shared, live, &plans.rpc_secret, places)).await?;
        let clients = || clients(shared, &observation.kubernetes, memory);
        acted |= content_io::act(shared, live, &plans.scrubs, clients, places).await?;
    }
    if let Some(federation) = reads.federation.as_ref().zip(plans.federation.as_ref()).filter(|_| is_stored) {
        acted |= Box::pin(federation_io::act(shared, live, federation, observation, memory, places)).await?;
    }
    if let Some(evidence) = plans.evidence.as_ref().filter(|it| is_stored && !it.launches.is_empty()) {
        let clients = clients(shared, &observation.kubernetes, memory);
        Box::pin(evidence_io::launch(shared, live, evidence, &clients, memory)).await?;
        acted = true;
    }
    acted |= on_site(shared, observation, live, site, is_stored.then_some(proof), memory).await?;
    if is_stored {
        acted |= Box::pin(replace_disk_io::act(shared, live, disk, &mut memory.replace_disk, places)).await?;
    }
    Box::pin(image_trial_io::act(shared, &plans.image_trials)).await?;
    if !site.actions.iter().any(Action::changes_roles) && site.status.is_some() {
        Box::pin(layout_file_io::save(shared, observation, memory)).await?;
    }
    ledger_io::write(shared, observation, &site.ledger, memory).await?;
    Ok(acted || !site.recovered.is_empty())
}

/// Performs the site's actions and then at most one launch of the proof. Returns whether their effects must be observed soon.
///
/// `stored` is `None` unless the status of this reconcile is stored. No repair is launched then.
pub(super) async fn on_site(
    shared: &Shared,
    observation: &Observation,
    live: &Live,
    site: &SitePlan,
    stored: Option<&proof::ProofDecision>,
    memory: &mut Memory,
) -> Result<bool, Error> {
    let launches = stored.map_or(&[][..], |proof| &proof.actions);
    let redundancy = stored.and_then(|proof| proof.redundancy.as_ref());
    memory.pool.refused.clear();
    if site.actions.is_empty() && launches.is_empty() {
        return Ok(false);
    }
    let clients = clients(shared, &observation.kubernetes, memory);
    let alone = if site.actions.iter().any(Action::changes_roles) {
        Some(shared.layout_change.lock().await)
    } else {
        None
    };
    for (index, action) in site.actions.iter().enumerate() {
        if stored.is_none() && matches!(action, Action::LaunchRepair { .. }) {
            continue;
        }
        let outcome = shared.context.perform(action, &clients).await?;
        if let Outcome::NotExecuted(Refusal::Denied { target, message }) = &outcome {
            let why = if target.starts_with(Kind::Secret.as_str()) {
                admission::of_secret(message)
            } else {
                message
            };
            memory.pool.refused.insert(target.clone(), why.to_owned());
        }
        site.note(index, &outcome, &mut memory.pool);
    }
    drop(alone);
    for launch in launches {
        let endpoints = load::endpoints(&observation.kubernetes, &memory.pool);
        let outcome = if may_launch(&shared.context.http, &endpoints, &observation.garage, launch).await {
            match shared.context.perform(launch, &clients).await? {
                Outcome::Executed(_) => proof::LaunchOutcome::Accepted,
                Outcome::NotExecuted(_) => proof::LaunchOutcome::NotExecuted,
                Outcome::Unknown(_) => proof::LaunchOutcome::Unknown,
            }
        } else {
            proof::LaunchOutcome::NotExecuted
        };
        tracing::info!(cluster = %live.cluster.name_any(), ?launch, ?outcome, "repair requested");
        record_launch(shared, live, redundancy, launch, outcome, memory).await?;
    }
    Ok(site.changes_anything() || !launches.is_empty())
}

/// Records a launch on the fresh object, unless another writer has changed the evidence.
async fn record_launch(
    shared: &Shared,
    live: &Live,
    written: Option<&Redundancy>,
    launch: &Action,
    outcome: proof::LaunchOutcome,
    memory: &mut Memory,
) -> Result<(), Error> {
    let Some(written) = written else { return Ok(()) };
    let now = Timestamp::now();
    let next = proof::after_launch(written, launch, outcome, Time::new(now));
    if next == *written {
        return Ok(());
    }
    let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
    let Some(fresh) = read::live(&shared.context.client, &namespace, &name).await? else { return Ok(()) };
    let stored = fresh.cluster.status.as_ref().and_then(|s| s.redundancy.as_ref());
    if proof::merge(Some(written), stored) == proof::Merged::Fresh {
        return Ok(());
    }
    let mut parts = Parts::default();
    parts.remember("redundancy", Some(&next)).map_err(Error::Status)?;
    write(shared, &fresh, &parts, memory, now).await.map(|_| ())
}

/// The clients for actions: Kubernetes, and the Garage processes that this reconcile could query.
fn clients(shared: &Shared, view: &KubernetesView, memory: &Memory) -> Clients<Endpoints> {
    let running = load::endpoints(view, &memory.pool);
    shared.context.clients(running)
}
