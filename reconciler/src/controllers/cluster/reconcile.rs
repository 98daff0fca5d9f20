//! One reconciliation of one cluster.

use std::time::{Duration, Instant};

use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::runtime::reflector::ObjectRef;

use super::inputs::Reads;
use super::memory::Memory;
use super::read::{self, Live, Stored};
use super::status_write::write;
use super::{
    Error, Shared, actions, gateways_io, health_metrics, maintenance_io, monitoring_io, needs,
    replace_disk_io,
};
use crate::backend::objects::remove_finalizer;
use crate::controller_runtime::finalizers::waits_for;
use crate::controller_runtime::requeue::{ACTIVE, AFTER_ACTION};
use crate::decision::{self, Decision, unwatched};
use crate::observe::Observation;
use crate::operations::conflicts;
use crate::operations::maintenance::is_new;
use crate::site::resources::eviction;
use crate::site_objects::load;
use crate::site_plan;

/// When the next reconcile is due.
pub(super) enum Next {
    /// The cluster is gone.
    Gone,
    /// No operation is in progress.
    Idle,
    /// An operation is in progress.
    Active(Duration),
}

/// Reads, decides, stores the decision, and then acts on it.
pub(super) async fn run(
    cluster: &ObjectRef<GarageCluster>,
    shared: &Shared,
    memory: &mut Memory,
) -> Result<Next, Error> {
    let (namespace, name) = (cluster.namespace.clone().unwrap_or_default(), cluster.name.clone());
    let (live, unreadable) = match read::stored(&shared.context.client, &namespace, &name).await? {
        Stored::Gone => return Ok(Next::Gone),
        Stored::Whole(live) => (live, None),
        Stored::Unreadable(live, field) => (live, Some(read::unreadable(&field))),
    };
    if memory.uid != live.cluster.metadata.uid {
        *memory = Memory { uid: live.cluster.metadata.uid.clone(), ..Memory::default() };
    }
    let now = Timestamp::now();
    let clock = memory.clock.look(Instant::now(), now, live.answered_at).err();
    memory.notice_another_hand(&live.raw, now);
    let is_deleted = live.cluster.metadata.deletion_timestamp.is_some();
    if let Some(why) = unreadable {
        close_budgets(shared, &live).await?;
        write(shared, &live, &unwatched(&live.raw["status"], &why), memory, now).await?;
        if is_deleted && Box::pin(gateways_io::on_deletion(shared, &live, memory, Time::new(now))).await? {
            return Err(Error::Load(why));
        }
        if let Some(action) = remove_finalizer(&live.cluster).filter(|_| is_deleted) {
            shared.context.write(&action).await?;
        }
        return Err(Error::Load(why));
    }
    if is_deleted {
        if Box::pin(gateways_io::on_deletion(shared, &live, memory, Time::new(now))).await? {
            return Ok(Next::Active(ACTIVE));
        }
        // Garbage collection deletes the owned objects. Nothing is launched or changed during the deletion, which another
        // controller's finalizer can prolong.
        let finalizers = live.cluster.metadata.finalizers.as_deref().unwrap_or_default();
        let waits = waits_for("garagecluster", &namespace, &name, finalizers);
        let why = waits.map_or_else(String::new, |waits| format!(": {waits}"));
        let parts = unwatched(&live.raw["status"], &format!("the GarageCluster is being deleted{why}"));
        write(shared, &live, &parts, memory, now).await?;
        return release_finalizers(shared, &live).await;
    }

    let live = maintenance_io::protect_from_flux(shared, live).await?;
    let reads = Box::pin(Reads::gather(shared, &live, clock, memory, now)).await;
    let observation = &reads.observation;
    let mut decision =
        Box::pin(needs::resolve(shared, &reads.input(shared, &live, memory, now), decision::decide)).await?;
    memory.keep(&decision, now);
    gateways_io::route(shared, &reads, decision.plans.gateways.as_ref(), memory).await?;
    record_metrics(shared, &live, observation, &decision, now);
    // The ServiceMonitor depends on no planner, and none depends on it.
    let monitor = monitoring_io::plan(shared, &live, &mut memory.monitoring, &mut decision.status).await;
    let decision =
        Box::pin(replace_disk_io::complete(shared, decision, &mut memory.replace_disk, Time::new(now))).await;
    let is_stored = write(shared, &live, &decision.status, memory, now).await?;
    if let Some(why) = &observation.kubernetes.unread {
        // Only the budgets and the retention of claims were decided.
        if !memory.may_not_act(now) {
            actions::on_site(shared, observation, &live, &decision.plans.site, None, memory).await?;
        }
        return Err(Error::Load(why.clone()));
    }
    if !is_stored && is_new(&live.cluster) {
        // The requests that a new cluster was created with must be recorded as spent before a member is activated.
        return Ok(Next::Active(AFTER_ACTION));
    }
    if memory.may_not_act(now) {
        close_budgets(shared, &live).await?;
        return Ok(Next::Active(ACTIVE));
    }
    let acted = Box::pin(actions::perform(shared, &live, &reads, &decision, is_stored, memory)).await?;
    if let Some(action) = monitor.as_ref().filter(|_| is_stored) {
        monitoring_io::act(shared, action, &mut memory.monitoring).await?;
    }
    let delay =
        decision.requeue(acted || monitor.is_some(), &live.cluster, &shared.timings(), Time::new(now));
    Ok(delay.map_or(Next::Idle, Next::Active))
}

fn record_metrics(
    shared: &Shared,
    live: &Live,
    observation: &Observation,
    decision: &Decision,
    now: Timestamp,
) {
    let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
    let members = health_metrics::members(observation, &decision.plans.scrubs.health, Time::new(now));
    shared.metrics.health(&namespace, &name, members);
    // Without an evaluation, the status lacks the hold.
    if decision.plans.is_evaluated
        && let Some(next) = decision.status.applied_to(&live.cluster, &live.raw["status"], now)
    {
        shared.metrics.operations(&namespace, &name, conflicts::activities(&next, &observation.kubernetes));
    }
}

/// Keeps a drain waiting while the operator may not follow the site.
async fn close_budgets(shared: &Shared, live: &Live) -> Result<(), Error> {
    let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
    let pods = [&shared.stores.pods, &shared.stores.drain_guards].map(|store| store.of(&namespace, &name));
    let pods = pods.iter().flat_map(|it| it.values()).filter(|_| shared.settings.pools.manage);
    let actions: Vec<_> = pods.filter_map(|pod| eviction::unlabel(pod)).collect();
    for action in actions {
        shared.context.write(&action).await?;
    }
    Ok(())
}

/// Applies the retention policy of a deleted cluster, and removes the finalizers of garage-operator.
async fn release_finalizers(shared: &Shared, live: &Live) -> Result<Next, Error> {
    let (client, settings) = (&shared.context.client, &shared.settings.pools);
    let view =
        load::deleted(live.cluster.clone(), &shared.stores, client, settings).await.map_err(Error::Load)?;
    let actions = site_plan::on_deletion(&view, settings);
    let mut next = Next::Idle;
    for action in &actions {
        let is_done = shared.context.write(action).await?.executed();
        next = Next::Active(if is_done { AFTER_ACTION } else { ACTIVE });
    }
    Ok(next)
}

#[cfg(test)]
mod tests;
