//! The edge gateways of a deleted GarageCluster.

use holdfast_crds::names::GATEWAYS_FINALIZER;
use holdfast_crds::operations::gateways::tier_name;

use holdfast_crds::reports::status::Time;
use kube::ResourceExt as _;

use super::executor::Executor;
use super::inputs::{Reads, read_gateways};
use super::memory::Memory;
use super::observation::observe;
use super::read::Live;
use super::status_write::write;
use super::{Error, Shared, needs};
use crate::act::{Action, Event};
use crate::decision::factor::FactorInput;
use crate::decision::{self, Deletion, actions};

use crate::operations::gateways;
use crate::site_objects::load;

/// The seconds after which a deleted GarageCluster goes although roles of its edge gateways are left.
const DELETION_LIMIT: i64 = 900;

/// E6: removes the roles of a deleted GarageCluster's edge gateways, and then its finalizers. Returns whether any is left.
pub(super) async fn on_deletion(
    shared: &Shared,
    live: &Live,
    memory: &mut Memory,
    now: Time,
) -> Result<bool, Error> {
    let cluster = &live.cluster;
    if cluster.finalizers().iter().all(|it| it != GATEWAYS_FINALIZER) {
        return Ok(false);
    }
    let view = load::cached(cluster.clone(), &shared.stores);
    // With `--cascade=orphan`, the gateways keep running.
    let set = view.stateful_sets.get(&tier_name(&cluster.name_any()));
    let is_orphaning = cluster.finalizers().iter().any(|it| it == "orphan")
        || set.is_some_and(|it| it.owner_references().is_empty());
    if cluster.spec.has_remote_storage()
        && shared.settings.pools.manage
        && !is_orphaning
        && !Box::pin(leave_layout(shared, live, memory, now)).await?
    {
        return Ok(true);
    }
    for action in gateways::release_all(&view) {
        shared.context.write(&action).await?;
    }
    Ok(true)
}

/// Returns whether that is done, or given up.
async fn leave_layout(shared: &Shared, live: &Live, memory: &mut Memory, now: Time) -> Result<bool, Error> {
    let (mut observation, failed, pages) =
        observe(shared, live.cluster.clone(), None, now.timestamp(), memory).await;
    let gateways = read_gateways(shared, live, &mut observation, None, memory, now).await;
    let reads = Reads {
        observation,
        failed,
        pages,
        factor: FactorInput::default(),
        transit: None,
        federation: None,
        gateways,
        monitor: None,
        off_site: None,
    };
    let Deletion { gateways: plan, status, actions } =
        needs::resolve(shared, &reads.input(shared, live, memory, now.timestamp()), decision::on_deletion)
            .await?;
    if plan.as_ref().is_some_and(|it| it.step.has_left_layout) {
        return Ok(true);
    }
    if reads.gateways.as_ref().is_some_and(|it| it.is_target_gone)
        || live
            .cluster
            .metadata
            .deletion_timestamp
            .as_ref()
            .is_some_and(|at| now.seconds_since(Time::new(at.0)) >= DELETION_LIMIT)
    {
        let left: Vec<String> =
            live.cluster.gateways().iter().flat_map(|it| &it.roles).map(|it| it.node_id.short()).collect();
        let note = format!(
            "the gateways could not leave the layout. Check it for the roles [{}]; see 'A gateway is down' in the manual",
            left.join(" ")
        );
        tracing::warn!(cluster = live.cluster.name_any(), note);
        shared
            .context
            .write(&Action::Event(Event::new(&live.cluster, true, "GatewayRolesLeft".to_owned(), note)))
            .await?;
        return Ok(true);
    }
    memory.gateways.keep(plan.as_ref());
    let executor = Executor { shared, live, reads: &reads, plans: None };
    executor.run(actions::urgent(plan.as_ref()).as_slice(), false, memory).await?;
    let is_stored = write(shared, live, &status, memory, now.timestamp()).await?;
    executor.run(&actions, is_stored, memory).await?;
    Ok(false)
}
