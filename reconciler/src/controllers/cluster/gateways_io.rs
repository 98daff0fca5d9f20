//! The gateways' part of a reconcile: their decision, its status and its actions.

use std::time::Duration;

use holdfast_crds::names::GATEWAYS_FINALIZER;
use holdfast_crds::operations::gateways::{State, tier_name};
use holdfast_crds::operations::operation::Stored;
use holdfast_crds::reports::conditions::{Condition, ConditionType, OF_THE_FULL_OPERATOR, ReadyReason};
use holdfast_crds::reports::status::Time;
use kube::ResourceExt as _;

use super::gateways_read::{self, Seen};
use super::memory::Memory;
use super::observation::observe;
use super::read::{Live, target};
use super::status_write::write;
use super::{Error, Shared, events, remote_io, rollout_io};
use crate::act::{Action, Clients, Endpoints, Event, Kind, Outcome, Refusal};
use crate::controller_runtime::requeue::ACTIVE;
use crate::garage::{Endpoint, Http};
use crate::node_names::Places;
use crate::observe::Observation;
use crate::observe::kubernetes::is_of_gateway;
use crate::operations::conflicts;
use crate::operations::federation::Survey;
use crate::operations::gateways::{self, Decision};
use crate::site::report::status::ClusterPart;
use crate::site::{self, SitePlan};
use crate::site_objects::load;
use crate::status::Parts;

/// The longest time between two observations of gateways. It adds to the time for which a revoked key may work.
const CALM: Duration = Duration::from_secs(15);

/// The seconds after which a deleted GarageCluster goes although roles of its edge gateways are left.
const DELETION_LIMIT: i64 = 900;

/// The decision, and where its calls to Garage go.
pub(super) struct Decided {
    decision: Decision,
    garage: Option<(Http, Vec<Endpoint>)>,
}

impl Decided {
    pub(super) fn wake_after(&self) -> Option<Duration> {
        self.garage.as_ref().map(|_| if self.decision.is_calm { CALM } else { ACTIVE })
    }
}

/// `None` if there are no gateways to run. A Writer also looks after the roles of those on other sites.
pub(super) async fn read(
    shared: &Shared,
    live: &Live,
    observation: &mut Observation,
    survey: Option<&Survey>,
    memory: &mut Memory,
    now: Time,
) -> Option<Seen> {
    let view = &observation.kubernetes;
    let has_any = gateways::is_declared(view)
        || live.cluster.gateways().is_some()
        || survey.is_some_and(|it| !it.gateway_requests().is_empty());
    if !has_any
        || !shared.settings.pools.manage
        || view.garage_nodes.is_none()
        || view.unread.is_some()
        || live.cluster.has_dormant_gateways()
    {
        return None;
    }
    Some(gateways_read::read(shared, live, observation, (&memory.pool, &mut memory.gateways), now).await)
}

/// The gateways have a rollout of their own, which gives them the new tokens.
pub(super) fn leave_out_of_rollout(observation: &Observation, pools: &mut SitePlan) {
    let is_gateway = |name: &String| {
        observation.kubernetes.pods.iter().any(|it| is_of_gateway(&it.metadata) && it.name_any() == *name)
    };
    if let Some(tokens) = pools.rolling.as_mut().and_then(|it| it.tokens.as_mut()) {
        tokens.old.retain(|old| !is_gateway(&old.pod));
    }
}

/// `is_busy`: this reconcile begins something with a member or the layout. `None` leaves the status as it is.
pub(super) async fn decide(
    shared: &Shared,
    input: &site::Input<'_>,
    seen: Option<&Seen>,
    survey: Option<&mut Survey>,
    is_busy: bool,
    memory: &Memory,
    now: Time,
) -> Option<Decided> {
    let (view, cluster) = (&input.observation.kubernetes, &input.observation.kubernetes.cluster);
    let Some(seen) = seen else {
        let decision = match (shared.settings.pools.manage, &view.garage_nodes) {
            (true, Some(_)) if cluster.has_dormant_gateways() => gateways::dormant(view),
            (true, nodes) if nodes.is_none() || view.unread.is_some() => return None,
            _ => Decision { actions: gateways::release_all(view), ..Decision::default() },
        };
        return Some(Decided { decision, garage: None });
    };
    let previous = cluster.gateways().cloned().unwrap_or_default();
    let named = rollout_io::read_named_pod(shared, view, previous.rollout.as_ref(), now.timestamp()).await;
    let owner = seen.target.as_ref().unwrap_or(cluster);
    let suspended = [cluster, owner].into_iter().find(|it| it.spec.is_suspended());
    let paused = (memory.barred(now.timestamp()).map(|it| it.what))
        .or_else(|| view.clock.map(str::to_owned))
        .or_else(|| {
            suspended
                .map(|it| format!("spec.maintenance.suspended of GarageCluster {} is set", it.name_any()))
        })
        .or_else(|| {
            owner
                .external_layout_operation()
                .map(|what| format!("another operator is working on the layout ({what})"))
        })
        .or_else(|| is_busy.then(|| "the members are being changed".to_owned()));
    let facts = gateways::GatewayFacts {
        cluster: cluster.id()?,
        input,
        previous,
        site: seen.site.as_ref(),
        storage: seen.storage.as_ref(),
        answers: &seen.answers,
        runs: &memory.gateways.runs,
        attempts: &memory.gateways.dials.attempts(),
        open: &seen
            .target
            .as_ref()
            .map_or_else(|| conflicts::activities(cluster, view), |it| Stored::new(it, []).activities()),
        paused,
        requests: &survey.as_ref().map(|it| it.gateway_requests()).unwrap_or_default(),
        named,
        timings: &shared.timings(),
        now,
    };
    let decision = gateways::step(&facts, &memory.gateways.refused);
    if let Some(survey) = survey {
        survey.ask_writer(&decision.for_writer);
    }
    let endpoints = seen
        .storage
        .iter()
        .flat_map(|it| it.endpoints.clone())
        .chain(load::gateway_endpoints(view, input.memory));
    Some(Decided { decision, garage: Some((seen.http.clone(), endpoints.collect())) })
}

/// Beside storage, a change of the layout is one of the site's, and so passes the guard of its federation.
pub(super) fn join_site(decided: &mut Decided, live: &Live, pools: &mut SitePlan) {
    if !live.cluster.spec.has_remote_storage() {
        pools.actions.append(&mut decided.decision.layout);
    }
}

/// Adds the decision to this reconcile's status write, after the parts of the members.
pub(super) fn add_to_status(decided: Option<&Decided>, live: &Live, parts: &mut Parts) -> Result<(), Error> {
    let Some(Decided { decision, garage }) = decided else {
        let unknown =
            super::status_write::unwatched(&live.raw["status"], "the objects of the site could not be read")
                .conditions;
        parts
            .conditions
            .extend(unknown.into_iter().filter(|(kind, _)| *kind == ConditionType::GatewaysReady.as_str()));
        return Ok(());
    };
    parts.remember("gateways", decision.record.as_ref()).map_err(Error::Status)?;
    parts.set_or_remove(ConditionType::GatewaysReady, decision.condition.clone());
    if garage.is_none() {
        return Ok(());
    }
    let nodes = decision.record.as_ref().map(|it| &it.nodes);
    parts.records.insert("gatewayReplicas", nodes.map(|it| it.len().into()));
    parts.records.insert(
        "gatewayReadyReplicas",
        nodes.map(|it| it.iter().filter(|it| it.state == State::Serving).count().into()),
    );
    parts.records.insert("pendingGatewayTombstones", None);
    let kind = ConditionType::OldTokenAccepted;
    if let Some(condition) =
        decision.old_token.clone().filter(|_| !parts.conditions.contains_key(kind.as_str()))
    {
        parts.removed_conditions.retain(|it| it != kind.as_str());
        parts.set(kind, condition);
    }
    if let Some(fields) = decision.edge.clone() {
        parts.pool = Some(ClusterPart { fields, ..ClusterPart::default() });
        parts.removed_conditions.extend(OF_THE_FULL_OPERATOR.map(str::to_owned));
        let ready = if decision.condition.as_ref().is_some_and(Condition::is_true) {
            Condition::yes(ReadyReason::ClusterReady, "every gateway gets clients".to_owned())
        } else {
            Condition::no(ReadyReason::NotAllReplicasReady, "see GatewaysReady".to_owned())
        };
        parts.set(ConditionType::Ready, ready);
    } else if live.cluster.spec.has_remote_storage() {
        // What remains is a handle.
        parts.removed_conditions.push(ConditionType::Ready.as_str().to_owned());
    }
    Ok(())
}

/// Routes the clients and dials. This goes before the status write, because nothing may keep a gateway that is behind in the Service.
pub(super) async fn route(
    shared: &Shared,
    decided: Option<&Decided>,
    memory: &mut Memory,
) -> Result<(), Error> {
    let Some(Decided { decision, garage: Some((http, endpoints)) }) = decided else { return Ok(()) };
    let memory = &mut memory.gateways;
    (memory.runs, memory.is_calm, memory.refused) = (decision.runs.clone(), decision.is_calm, Vec::new());
    write_all(shared, &decision.routing, &mut memory.refused).await?;
    shared.context.may_write()?;
    remote_io::dial(shared, http, endpoints, &decision.dials, &mut memory.dials);
    Ok(())
}

/// Performs the other actions, after the status write. Returns whether any ran.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    decided: Option<&Decided>,
    memory: &mut Memory,
    places: &Places,
) -> Result<bool, Error> {
    let Some(Decided { decision, garage }) = decided else { return Ok(false) };
    if let Some((http, endpoints)) = garage.clone().filter(|_| !decision.layout.is_empty()) {
        let _alone = shared.layout_change.lock().await;
        let clients =
            Clients { kube: shared.context.client.clone(), garage: Endpoints::new(http, endpoints) };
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
    let mut observation = observe(shared, live.cluster.clone(), None, now.timestamp(), memory).await;
    let seen = read(shared, live, &mut observation, None, memory, now).await;
    let input = site::Input {
        observation: &observation,
        memory: &memory.pool,
        held: None,
        settings: &shared.settings.pools,
        entropy: &[0; 32],
    };
    let decided = decide(shared, &input, seen.as_ref(), None, false, memory, now).await;
    if decided.as_ref().is_some_and(|it| it.decision.has_left_layout) {
        return Ok(true);
    }
    if seen.is_some_and(|it| it.is_target_gone)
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
    let mut parts = Parts::default();
    add_to_status(decided.as_ref(), live, &mut parts)?;
    route(shared, decided.as_ref(), memory).await?;
    if write(shared, live, &parts, memory, now.timestamp()).await? {
        let places = Places::read(&observation, &memory.pool);
        act(shared, live, decided.as_ref(), memory, &places).await?;
    }
    Ok(false)
}
