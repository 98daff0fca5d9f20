//! One reconciliation of one cluster.

use std::time::{Duration, Instant};

use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::runtime::reflector::ObjectRef;

use super::executor::Executor;
use super::inputs::Reads;
use super::memory::Memory;
use super::read::{self, Live, Stored};
use super::status_write::write;
use super::{
    Error, Shared, gateways_deletion, health_metrics, maintenance_io, monitoring_io, needs, off_site_io,
};
use crate::backend::objects::remove_finalizer;
use crate::controller_runtime::finalizers::waits_for;
use crate::controller_runtime::requeue::{ACTIVE, AFTER_ACTION};
use crate::decision::{self, Decision, actions, disk, unwatched};
use crate::observe::Observation;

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
    shared.note_interest(cluster, live.cluster.clone());
    let now = Timestamp::now();
    let clock = memory.clock.look(Instant::now(), now, live.answered_at).err();
    memory.notice_another_hand(&live.raw, now);
    let is_deleted = live.cluster.metadata.deletion_timestamp.is_some();
    if let Some(why) = unreadable {
        close_budgets(shared, &live).await?;
        write(shared, &live, &unwatched(&live.raw["status"], &why), memory, now).await?;
        if is_deleted
            && Box::pin(gateways_deletion::on_deletion(shared, &live, memory, Time::new(now))).await?
        {
            return Err(Error::Load(why));
        }
        if let Some(action) = remove_finalizer(&live.cluster).filter(|_| is_deleted) {
            shared.context.write(&action).await?;
        }
        return Err(Error::Load(why));
    }
    if is_deleted {
        if Box::pin(gateways_deletion::on_deletion(shared, &live, memory, Time::new(now))).await? {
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
    let mut reads = Box::pin(Reads::gather(shared, &live, clock, memory, now)).await;
    let plans =
        Box::pin(needs::resolve(shared, &reads.input(shared, &live, memory, now), decision::plan)).await?;
    memory.keep(&plans, now);
    let executor = Executor { shared, live: &live, reads: &reads, plans: None };
    Box::pin(executor.run(actions::urgent(plans.gateways.as_ref()).as_slice(), false, memory)).await?;
    reads.monitor = monitoring_io::plan(shared, &live, &mut memory.monitoring).await;
    reads.off_site = Box::pin(off_site_io::read(shared, &live.cluster, memory.off_site_refusal.take())).await;
    let (observation, input) = (&reads.observation, reads.input(shared, &live, memory, now));
    let disk =
        Box::pin(needs::resolve(shared, &input, |input, answers| disk::plan(input, &plans, answers))).await?;
    if let Some(error) = &disk.unread {
        tracing::warn!(%error, "the disk replacement waits");
    }
    let decision = decision::conclude(&input, plans, disk);
    memory.replace_disk.clone_from(&decision.disk.memory);
    record_metrics(shared, &live, observation, &decision, now);
    let is_stored = write(shared, &live, &decision.status, memory, now).await?;
    let executor = Executor { shared, live: &live, reads: &reads, plans: Some(&decision.plans) };
    if let Some(why) = &observation.kubernetes.unread {
        if !memory.may_not_act(now) {
            Box::pin(executor.run(&decision.actions, false, memory)).await?;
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
    let acted = Box::pin(executor.run(&decision.actions, is_stored, memory)).await?;
    let delay = decision.requeue(acted, &live.cluster, &shared.timings(), Time::new(now));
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
    if let Some(open) = decision.open.clone().filter(|_| decision.plans.is_evaluated) {
        shared.metrics.operations(&namespace, &name, open);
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
