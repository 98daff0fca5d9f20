//! The gateways' part of a reconcile: their reads and their actions.

use holdfast_crds::names::GATEWAYS_FINALIZER;
use holdfast_crds::operations::gateways::tier_name;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::status::Time;
use kube::ResourceExt as _;

use super::gateways_read::GatewayReads;
use super::inputs::{Reads, read_gateways};
use super::memory::Memory;
use super::observation::observe;
use super::read::{Live, target};
use super::status_write::write;
use super::{Error, Shared, events, needs, remote_io};
use crate::act::{Action, Clients, Endpoints, Event, Kind, Outcome, Refusal};
use crate::decision;
use crate::decision::factor::FactorInput;
use crate::decision::gateways::GatewayPlan;
use crate::garage::{Endpoint, Http};
use crate::node_names::Places;
use crate::operations::gateways;
use crate::site_objects::load;

/// The seconds after which a deleted GarageCluster goes although roles of its edge gateways are left.
const DELETION_LIMIT: i64 = 900;

/// Where the calls of the gateways' decision go. `None` if no gateways are run.
fn garage<'r>(reads: &'r Reads, memory: &Memory) -> Option<(&'r Http, Vec<Endpoint>)> {
    let GatewayReads { view, http, .. } = reads.gateways.as_ref()?;
    let of_gateways = load::gateway_endpoints(&reads.observation.kubernetes, &memory.pool);
    Some((http, view.storage.iter().flat_map(|it| it.endpoints.clone()).chain(of_gateways).collect()))
}

/// Routes the clients and dials. This goes before the status write, because nothing may keep a gateway that is behind in the Service.
pub(super) async fn route(
    shared: &Shared,
    reads: &Reads,
    plan: Option<&GatewayPlan>,
    memory: &mut Memory,
) -> Result<(), Error> {
    let Some((GatewayPlan { step: decision, .. }, (http, endpoints))) = plan.zip(garage(reads, memory))
    else {
        return Ok(());
    };
    let memory = &mut memory.gateways;
    (memory.runs, memory.is_calm, memory.refused) = (decision.runs.clone(), decision.is_calm, Vec::new());
    write_all(shared, &decision.routing, &mut memory.refused).await?;
    shared.context.may_write()?;
    remote_io::dial(shared, http, &endpoints, &decision.dials, &mut memory.dials);
    Ok(())
}

/// Performs the other actions, after the status write. Returns whether any ran.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    reads: &Reads,
    plan: Option<&GatewayPlan>,
    memory: &mut Memory,
    places: &Places,
) -> Result<bool, Error> {
    let Some(GatewayPlan { step: decision, .. }) = plan else { return Ok(false) };
    if let Some((http, endpoints)) = garage(reads, memory).filter(|_| !decision.layout.is_empty()) {
        let _alone = shared.layout_change.lock().await;
        let clients =
            Clients { kube: shared.context.client.clone(), garage: Endpoints::new(http.clone(), endpoints) };
        for action in &decision.layout {
            if let Outcome::NotExecuted(refusal @ Refusal::Garage(_)) =
                shared.context.perform(action, &clients).await?
            {
                memory.gateways.refused.push(format!("{}: {refusal}", action.name()));
            }
        }
    }
    events::publish_new_reason(
        shared,
        live,
        (ConditionType::GatewaysReady, "Gateways"),
        decision.condition.as_ref(),
        places,
    )
    .await?;
    write_all(shared, &decision.actions, &mut memory.gateways.refused).await?;
    Ok(!decision.actions.is_empty() && memory.gateways.refused.is_empty())
}

async fn write_all(shared: &Shared, actions: &[Action], refused: &mut Vec<String>) -> Result<(), Error> {
    for action in actions {
        if let Outcome::NotExecuted(Refusal::Denied { target, message }) =
            shared.context.write(action).await?
        {
            // An error about a Secret may quote its contents.
            let why = if target.starts_with(Kind::Secret.as_str()) { "see its audit log" } else { &message };
            refused.push(format!("the API server refuses {target}: {why}"));
        }
    }
    Ok(())
}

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
    write_all(shared, &gateways::release_all(&view), &mut memory.gateways.refused).await?;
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
    };
    let (plan, parts) =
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
        let (regarding, uid) = (target(&live.cluster), live.cluster.uid().unwrap_or_default());
        shared
            .context
            .write(&Action::Event(Event {
                regarding,
                uid,
                warning: true,
                reason: "GatewayRolesLeft".to_owned(),
                note,
            }))
            .await?;
        return Ok(true);
    }
    route(shared, &reads, plan.as_ref(), memory).await?;
    if write(shared, live, &parts, memory, now.timestamp()).await? {
        let places = Places::read(&reads.observation, &memory.pool);
        act(shared, live, &reads, plan.as_ref(), memory, &places).await?;
    }
    Ok(false)
}
