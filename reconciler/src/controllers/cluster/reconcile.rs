//! One reconciliation of one cluster.

use std::time::{Duration, Instant};

use holdfast_crds::reports::conditions::{Condition, ConditionType, DisruptionReason};
use holdfast_crds::reports::status::{NodeLocalService, Phase, Redundancy, Time};
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::runtime::reflector::ObjectRef;

use super::memory::Memory;
use super::observation::{observe, read_member};
use super::read::{self, Live, Stored};
use super::status_write::{unwatched, write};
use super::{
    Error, Shared, content_io, disk_check_io, disruption_io, factor_io, federation_io, gateways_io,
    gateways_read, health_metrics, ledger_io, maintenance_io, monitoring_io, rebuild_io, removal_io,
    replace_disk_io, rollout_io, rpc_secret_io,
};
use crate::act::{Action, Clients, Endpoints, Kind, Outcome, Refusal};
use crate::backend::objects::remove_finalizer;
use crate::controller_runtime::finalizers::waits_for;
use crate::controller_runtime::requeue::{ACTIVE, AFTER_ACTION};
use crate::node_names::Places;
use crate::observe::{KubernetesView, Observation};
use crate::operations::last_check::may_launch;
use crate::operations::{
    conflicts, disruption, factor, federation, maintenance, proof, proof_input, rollout, rpc_secret,
};
use crate::site::resources::eviction;
use crate::site_objects::load;
use crate::status::Parts;
use crate::{site, site_plan};
use holdfast_crds::operations::rollout::RenewalPhase;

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
    let mut observation = observe(shared, live.cluster.clone(), clock, now, memory).await;
    shared.metrics.observed(&namespace, &name, &observation.garage);
    shared.metrics.members(&namespace, &name, &observation.kubernetes);
    let seen = factor_io::read(shared, &mut observation, memory).await;
    ledger_io::read(shared, &observation, memory, now).await;
    let sites = Box::pin(federation_io::read(shared, &mut observation, memory, Time::new(now))).await;
    let survey = sites.as_ref().map(|sites| &sites.survey);
    let gateways =
        Box::pin(gateways_io::read(shared, &live, &mut observation, survey, memory, Time::new(now))).await;
    let mut decided =
        Box::pin(decide(shared, &live, &observation, (&seen, sites, gateways.as_ref()), memory, now)).await?;
    gateways_io::route(shared, decided.gateways.as_ref(), memory).await?;
    let members = health_metrics::members(&observation, &decided.content.health, Time::new(now));
    shared.metrics.health(&namespace, &name, members);
    report_unsupported(shared, &live, &observation.kubernetes, &mut decided.parts);
    let monitor = monitoring_io::plan(shared, &live, &mut memory.monitoring, &mut decided.parts).await;
    let view = &observation.kubernetes;
    // Without an evaluation, the parts lack the hold.
    if let Some(next) =
        decided.parts.applied_to(&live.cluster, &live.raw["status"], now).filter(|_| decided.is_evaluated)
    {
        shared.metrics.operations(&namespace, &name, conflicts::activities(&next, view));
        let (parts, memory) = (&mut decided.parts, &mut memory.replace_disk);
        decided.disk =
            Box::pin(replace_disk_io::decide(shared, &next, view, parts, memory, Time::new(now))).await?;
    }
    let is_stored = write(shared, &live, &decided.parts, memory, now).await?;
    if let Some(why) = &observation.kubernetes.unread {
        // Only the budgets and the retention of claims were decided.
        if !memory.may_not_act(now) {
            act(shared, &observation, &live, &decided.pools, &[], None, memory).await?;
        }
        return Err(Error::Load(why.clone()));
    }
    if !is_stored && live.raw["status"].is_null() {
        // The requests that a new cluster was created with must be recorded as spent before a member is activated.
        return Ok(Next::Active(AFTER_ACTION));
    }
    if memory.may_not_act(now) {
        close_budgets(shared, &live).await?;
        return Ok(Next::Active(ACTIVE));
    }
    let acted = Box::pin(perform_actions(shared, &live, &observation, &decided, is_stored, memory)).await?;
    if let Some(action) = monitor.as_ref().filter(|_| is_stored) {
        monitoring_io::act(shared, action, &mut memory.monitoring).await?;
    }
    Ok(decided.next(acted || monitor.is_some()))
}

/// Beside another operator, which runs the spec, nothing is reported. Without the GarageNodes the condition stays as it is.
fn report_unsupported(shared: &Shared, live: &Live, view: &KubernetesView, parts: &mut Parts) {
    let Some(nodes) = &view.garage_nodes else { return };
    let nodes = nodes.values().map(AsRef::as_ref);
    let is_dormant = federation::are_dormant(view);
    let condition = shared
        .settings
        .pools
        .manage
        .then(|| site::report::unsupported::condition(&live.raw, is_dormant, nodes));
    parts.set_or_remove(ConditionType::UnsupportedFields, condition.flatten());
}

/// Keeps a drain waiting while the operator may not follow the site.
async fn close_budgets(shared: &Shared, live: &Live) -> Result<(), Error> {
    let pods = shared.stores.pods.of(&live.cluster.namespace().unwrap_or_default(), &live.cluster.name_any());
    for action in
        pods.values().filter(|_| shared.settings.pools.manage).filter_map(|pod| eviction::unlabel(pod))
    {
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

/// What a reconcile decided about one cluster.
struct Decided {
    pools: site::SitePlan,
    proof: proof::ProofDecision,
    content: content_io::Decision,
    /// When a wait of the proof ends.
    proof_due: Option<Duration>,
    maintenance: maintenance::ServiceStep,
    /// Whether the API server has evaluated the dry run of the maintenance writes. Until then, the record and the condition
    /// stay unchanged.
    is_evaluated: bool,
    disruption: Option<disruption::DisruptionDecision>,
    rollout: Option<rollout::RolloutDecision>,
    removal: crate::operations::removal::Outcome,
    factor: factor::Decision,
    rpc_secret: rpc_secret::Decision,
    disk: replace_disk_io::Decided,
    federation: Option<(federation_io::Seen, federation::Decision)>,
    gateways: Option<gateways_io::Decided>,
    /// The contents of this reconcile's status write.
    parts: Parts,
    places: Places,
}

/// Runs the planners in order. Each may use the decisions of the earlier ones.
async fn decide(
    shared: &Shared,
    live: &Live,
    observation: &Observation,
    (seen, mut sites, gateways): (
        &factor_io::Seen,
        Option<federation_io::Seen>,
        Option<&gateways_read::Seen>,
    ),
    memory: &mut Memory,
    now: Timestamp,
) -> Result<Decided, Error> {
    let live_member = read_member(shared, &observation.kubernetes).await;
    let record = live.cluster.status.as_ref().and_then(|status| status.member_rollout.as_ref());
    let named = rollout_io::read_named_pod(shared, &observation.kubernetes, record, now).await;
    let entropy: [u8; 32] = rand::random();
    let held = maintenance::held(&observation.kubernetes);
    let of_site = site::Input {
        observation,
        memory: &memory.pool,
        held: held.as_ref(),
        settings: &shared.settings.pools,
        entropy: &entropy,
    };
    let mut pools = site_plan::step(&of_site, now);
    if gateways.is_some() {
        gateways_io::leave_out_of_rollout(observation, &mut pools);
    }

    let previous = live.cluster.status.as_ref().and_then(|s| s.redundancy.as_ref());
    let mut site = proof_input::for_proof(&observation.kubernetes, &memory.pool);
    site.busy = memory.barred(now).or(site.busy);
    let settings = proof::Settings { timings: shared.timings() };
    let (scrubs, mut proof) = content_io::decide(observation, &site, &settings, Time::new(now));
    let mut parts = Parts::default();
    let rpc_secret =
        Box::pin(rpc_secret_io::decide(shared, &of_site, &pools, memory, &mut parts, Time::new(now))).await?;
    let input = factor_io::Input { site: &of_site, seen, memory, timings: &settings.timings };
    let factor = factor_io::decide(&input, &mut pools, &mut proof, Time::new(now));
    let proof_due = proof::next_look(previous, proof.redundancy.as_ref(), Time::new(now), &settings.timings);

    let maintained = maintenance::Input {
        observation,
        stored: &live.raw,
        live: live_member.as_ref(),
        memory: &memory.pool,
        settings: &shared.settings.pools,
        proof: &proof,
        dry_run: None,
    };
    let mut maintenance = maintenance::step(&maintained, Time::new(now));
    let mut is_evaluated = true;
    if !maintenance.checks.is_empty() {
        // A dry run that is inconclusive, because an object changed after it was read, is repeated.
        let verdict = maintenance_io::check(shared, &maintenance.checks).await?;
        is_evaluated = verdict.is_some();
        maintenance =
            maintenance::step(&maintenance::Input { dry_run: verdict, ..maintained }, Time::new(now));
    }

    let next_maintenance =
        if is_evaluated { maintenance.service.clone() } else { live.cluster.service().cloned() };
    let next_maintenance = next_maintenance.as_ref();
    let context =
        crate::operations::removal::Context { maintenance: next_maintenance, timings: &settings.timings };
    let removal = crate::operations::removal::plan(&maintained, &context, Time::new(now));
    // From the reconciliation in which a removal begins, no node may go down and no rollout takes a member.
    site.busy = site.busy.or_else(|| removal.busy()).or_else(|| factor_io::busy(&factor));
    let mut disruption =
        disruption_io::decide(observation, &site, &memory.pool, next_maintenance, &proof, &settings, now);
    let of_nodes = disruption.as_ref().map(|step| step.condition.reason);
    if let Some(step) = &mut disruption {
        step.condition = disruption::with_obstacle(step.condition.clone(), pools.obstacle.as_ref());
    }
    // This keeps the next member running. The last one must still count as returned, because the gateways wait for that.
    let no_majority = disruption::majority::without_a_member(observation).err();
    if let Some(rolling) = pools.rolling.as_mut().filter(|it| it.obstacle.is_none()) {
        rolling.obstacle.clone_from(&no_majority);
    }
    let input = rollout_io::Input {
        pools: pools.rolling.as_ref(),
        disruption: disruption.as_ref(),
        maintenance: next_maintenance,
        proof: &proof,
        named,
        copies: &memory.copies,
        timings: &settings.timings,
    };
    let survey = sites.as_ref().map(|sites| &sites.survey);
    let (rollout, would_restart) = rollout_io::decide_in_turn(observation, &input, survey, now);
    if let Some((step, why)) = disruption.as_mut().filter(|step| step.is_allowed()).zip(no_majority) {
        step.condition = Condition::no(DisruptionReason::PreconditionsNotMet, why);
    }
    let restarted = rollout.as_ref().and_then(|step| step.record.member.as_ref());
    // The table of operations sees only what is stored.
    let is_busy = restarted.is_some() && live.cluster.renewed_member().is_none()
        || next_maintenance.map(|it| it.phase) != live.cluster.service().map(|it| it.phase)
        || pools
            .actions
            .iter()
            .chain(&maintenance.actions)
            .chain(&removal.actions)
            .any(Action::changes_roles);
    let survey = sites.as_mut().map(|sites| &mut sites.survey);
    let mut gateways =
        Box::pin(gateways_io::decide(shared, &of_site, gateways, survey, is_busy, memory, Time::new(now)))
            .await;
    if let Some(gateways) = &mut gateways {
        gateways_io::join_site(gateways, live, &mut pools);
    }
    let federation = sites.map(|sites| {
        let local = federation::Local {
            is_caught_up: of_nodes == Some(DisruptionReason::AllCaughtUp),
            is_recovering: of_nodes.is_some_and(federation_io::is_recovering),
            may_disrupt: disruption.as_ref().is_some_and(disruption::DisruptionDecision::is_allowed),
            would_restart,
            is_restarting: restarted.is_some_and(|member| member.phase != RenewalPhase::Returning),
            is_returning: restarted.is_some_and(|member| member.phase == RenewalPhase::Returning),
            is_serviced: next_maintenance.is_some_and(NodeLocalService::is_under_way),
            has_open_budget: pools
                .eviction
                .as_ref()
                .is_some_and(|guard| guard.is_open(&observation.kubernetes)),
        };
        let input = federation::Input {
            site: &of_site,
            survey: &sites.survey,
            probes: &memory.remote.probes,
            attempts: &memory.remote.attempts(),
            endpoints: &load::endpoints(&observation.kubernetes, &memory.pool),
            proof: &proof,
            local,
            timings: &settings.timings,
        };
        let decision = federation::step(&input, &mut pools.actions, &mut maintenance, Time::new(now));
        if let Some(step) = &mut disruption {
            federation_io::restrict(&decision, step);
        }
        (sites, decision)
    });
    if let Some(guard) = &pools.eviction {
        let is_busy = next_maintenance.is_some_and(NodeLocalService::is_under_way)
            || removal.busy().is_some()
            || factor_io::busy(&factor).is_some()
            || restarted.is_some()
            || federation.as_ref().is_some_and(|(_, decision)| !decision.record.own.votes.is_empty());
        plan_budgets(guard, observation, &proof, is_busy, disruption.as_mut(), &mut pools.actions);
    }
    // While a member is behind, that is the more urgent answer.
    if let Some(step) = disruption.as_mut().filter(|step| step.is_allowed())
        && let Some(condition) = disruption_io::shared_machine(observation, &site, &memory.pool)
    {
        step.condition = condition;
    }

    parts.pools(&pools);
    parts.set_or_remove(ConditionType::FullyReplicated, proof.condition.clone());
    parts.remember("redundancy", proof.redundancy.as_ref()).map_err(Error::Status)?;
    content_io::add_to_status(&scrubs, &mut parts)?;
    if is_evaluated {
        maintenance_io::add_to_status(&maintenance, &mut parts)?;
    }
    disruption_io::add_to_status(disruption.as_ref(), &mut parts)?;
    rollout_io::add_to_status(live, rollout.as_ref(), &mut parts)?;
    removal_io::add_to_status(&removal, &mut parts)?;
    let (members, timings) = (&shared.settings.pools, &settings.timings);
    let rebuild = rebuild_io::Input { observation, site: &pools, proof: &proof, settings: members, timings };
    rebuild_io::add_to_status(&rebuild, now, &mut parts)?;
    factor_io::add_to_status(&factor, &mut parts)?;
    federation_io::add_to_status(federation.as_ref().map(|(_, decision)| decision), &mut parts)?;
    gateways_io::add_to_status(gateways.as_ref(), live, &mut parts)?;
    parts.recover(&pools.recovered, &live.raw["status"]);
    memory.add_to_status(&mut parts, now);
    let places = Places::read(observation, &memory.pool);
    parts.name_places(&places);
    memory.pool.seen.clone_from(&pools.seen);
    memory.pool.requests.clone_from(&pools.requests);
    Ok(Decided {
        pools,
        proof,
        content: scrubs,
        proof_due,
        maintenance,
        is_evaluated,
        disruption,
        rollout,
        removal,
        factor,
        rpc_secret,
        disk: replace_disk_io::Decided::default(),
        federation,
        gateways,
        parts,
        places,
    })
}

/// A budget evicts single members, so it does not ask which of them share a Node.
fn plan_budgets(
    guard: &eviction::Guard,
    observation: &Observation,
    proof: &proof::ProofDecision,
    is_busy: bool,
    mut disruption: Option<&mut disruption::DisruptionDecision>,
    actions: &mut Vec<Action>,
) {
    let awaiting_proof = conflicts::awaiting_proof(
        &observation.kubernetes.cluster,
        proof.redundancy.as_ref(),
        proof.condition.as_ref().map(|it| it.reason),
    );
    let is_busy = is_busy || awaiting_proof.is_some();
    let is_allowed = disruption.as_deref().is_some_and(disruption::DisruptionDecision::is_allowed);
    let state = eviction::State::of(observation, is_allowed);
    actions.extend(guard.plan(&observation.kubernetes, state, is_busy));
    let never =
        |step: &&mut disruption::DisruptionDecision| step.condition.reason == DisruptionReason::NoSpareNode;
    if let Some(step) = disruption.as_deref_mut().filter(never) {
        guard.note_blocked_drains(&mut step.condition.message);
    }
    if let Some((step, what)) = disruption.zip(awaiting_proof) {
        step.condition.message = format!(
            "{}; evictions wait until the proof for {} has completed, or you cancel that",
            step.condition.message,
            what.word()
        );
    }
}

/// Performs the actions after the status write, and returns whether any ran. If a newer status prevented the write, only the
/// site's actions run, because they do not depend on it.
async fn perform_actions(
    shared: &Shared,
    live: &Live,
    observation: &Observation,
    decided: &Decided,
    is_stored: bool,
    memory: &mut Memory,
) -> Result<bool, Error> {
    let Decided { pools, proof, maintenance, places, .. } = decided;
    if let Some((_, decision)) = &decided.federation {
        federation_io::connect(shared, decision, observation, memory)?;
    }
    if decided.is_evaluated {
        maintenance_io::publish(shared, live, maintenance, places).await?;
    }
    // Maintenance goes first, while the observation is fresh: `SkipDeadNodes` acknowledges for every node that is down when
    // it runs.
    let mut acted = false;
    if is_stored && !maintenance.actions.is_empty() {
        let clients = clients(shared, &observation.kubernetes, memory);
        acted = maintenance_io::act(shared, live, maintenance, &clients).await?;
    }
    if is_stored && (decided.removal.condition.is_some() || !decided.removal.actions.is_empty()) {
        let clients = clients(shared, &observation.kubernetes, memory);
        acted |= removal_io::act(shared, live, &decided.removal, &clients, places).await?;
    }
    if let Some(rollout) = decided.rollout.as_ref().filter(|_| is_stored) {
        let copies = memory.copies.clone();
        acted |= rollout_io::act(shared, live, rollout, observation, &memory.pool, &copies, places).await?;
    }
    if is_stored {
        acted |= Box::pin(gateways_io::act(shared, live, decided.gateways.as_ref(), memory, places)).await?;
        disk_check_io::publish(shared, live, pools).await?;
        acted |= factor_io::act(shared, live, &decided.factor, observation, memory, places).await?;
        acted |= Box::pin(rpc_secret_io::act(shared, live, &decided.rpc_secret, places)).await?;
        let clients = || clients(shared, &observation.kubernetes, memory);
        acted |= content_io::act(shared, live, &decided.content, clients, places).await?;
    }
    if let Some((seen, decision)) = decided.federation.as_ref().filter(|_| is_stored) {
        acted |=
            Box::pin(federation_io::act(shared, live, (seen, decision), observation, memory, places)).await?;
    }
    let launches = if is_stored { proof.actions.as_slice() } else { &[] };
    acted |= act(shared, observation, live, pools, launches, proof.redundancy.as_ref(), memory).await?;
    if is_stored {
        acted |=
            Box::pin(replace_disk_io::act(shared, live, &decided.disk, &mut memory.replace_disk, places))
                .await?;
    }
    ledger_io::write(shared, observation, &pools.ledger, memory).await?;
    Ok(acted || !pools.recovered.is_empty())
}

impl Decided {
    /// When the next reconcile is due.
    fn next(&self, acted: bool) -> Next {
        let pools_ready = self.parts.conditions.get(ConditionType::NodeLocalPoolsReady.as_str());
        let verification = self.proof.redundancy.as_ref().and_then(|r| r.verification.as_ref());
        let proving = verification.is_some_and(|v| v.phase.is_active() || v.phase == Phase::Partial);
        let federation = self.federation.as_ref().map(|(_, decision)| decision.wake_after);
        let gateways = self.gateways.as_ref().and_then(gateways_io::Decided::wake_after);
        let due =
            self.proof_due.into_iter().chain(self.disk.wake_after).chain(federation).chain(gateways).min();
        let within = |time: Duration| Next::Active(due.map_or(time, |due| due.min(time)));
        if acted || !self.is_evaluated {
            within(AFTER_ACTION)
        } else if let Some(after) = self.maintenance.wake_after {
            within(after)
        } else if proving
            || self.content.is_active
            || self.removal.is_open()
            || self.factor.record.as_ref().is_some_and(|change| change.phase.is_open())
            || self.rpc_secret.is_open()
            || !pools_ready.is_none_or(Condition::is_true)
        {
            within(ACTIVE)
        } else {
            let delays = [
                self.pools.wake_after.map(jiff::SignedDuration::unsigned_abs),
                self.disk.wake_after,
                federation,
                gateways,
                self.disruption.as_ref().and_then(|step| step.wake_after),
                self.rollout.as_ref().and_then(|step| step.wake_after),
            ];
            delays.into_iter().flatten().min().map_or(Next::Idle, Next::Active)
        }
    }
}

/// Performs the site's actions and then at most one launch. Returns whether their effects must be observed soon.
async fn act(
    shared: &Shared,
    observation: &Observation,
    live: &Live,
    pools: &site::SitePlan,
    launches: &[Action],
    redundancy: Option<&Redundancy>,
    memory: &mut Memory,
) -> Result<bool, Error> {
    memory.pool.refused.clear();
    if pools.actions.is_empty() && launches.is_empty() {
        return Ok(false);
    }
    let clients = clients(shared, &observation.kubernetes, memory);
    let alone = if pools.actions.iter().any(Action::changes_roles) {
        Some(shared.layout_change.lock().await)
    } else {
        None
    };
    for (index, action) in pools.actions.iter().enumerate() {
        let outcome = shared.context.perform(action, &clients).await?;
        if let Outcome::NotExecuted(Refusal::Denied { target, message }) = &outcome {
            // An error about a Secret may quote its contents.
            let why = if target.starts_with(Kind::Secret.as_str()) { "see its audit log" } else { message };
            memory.pool.refused.insert(target.clone(), why.to_owned());
        }
        pools.note(index, &outcome, &mut memory.pool);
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
    Ok(pools.changes_anything() || !launches.is_empty())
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

#[cfg(test)]
mod tests;
