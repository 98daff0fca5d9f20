//! One reconciliation of one cluster.

use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast_crds::conditions::{
    AnotherControllerReason, Condition, ConditionType, DisruptionReason, FullyReplicatedReason,
    OutOfServiceReason, StatusPrunedReason,
};
use holdfast_crds::ids::LayoutVersion;
use holdfast_crds::status::{Phase, Redundancy, ServicePhase, Time};
use holdfast_crds::v1beta2::GarageCluster;
use jiff::Timestamp;
use kube::ResourceExt as _;
use kube::runtime::reflector::ObjectRef;
use serde_json::Value;

use super::read::{self, Live, Stored};
use super::{Error, Shared, disruption_pass, rollout_pass, service_pass};
use crate::act::{self, Action, Answer, Clients, DEADLINE, Endpoints, Kind, Outcome, Refusal, Target};
use crate::clock::Clock;
use crate::finalizers::waits_for;
use crate::last_check::may_launch;
use crate::maintenance::{self, Pairs};
use crate::node_names::Places;
use crate::observe::{
    Ask, GarageView, KubernetesView, Limits, NotObserved, Observation, observe_garage, worker_variables,
};
use crate::requeue::{ACTIVE, AFTER_ACTION};
use crate::status::{self, AfterConflict, Parts, StatusWrite};
use crate::{cluster_facts, disruption, load, proof, rollout, site};

/// How many seconds another writer's change of what is ours keeps us from acting (`AnotherController`).
const CONTESTED: i64 = 600;

/// What a process remembers of a cluster between passes. Losing it costs calls, never correctness.
#[derive(Default)]
pub(crate) struct Memory {
    /// Whose memory it is: a cluster that was made anew under its name is another.
    uid: Option<String>,
    clock: Clock,
    pool: site::Memory,
    /// The status that our last write left.
    last: Option<Value>,
    /// Until when somebody else's writes keep us from acting, in seconds since the epoch.
    contested_until: i64,
    /// Fields that did not survive a write, and when it is tried again.
    pruned: Option<(Vec<String>, i64)>,
    /// Copies of metadata that a roll asked for.
    copies: rollout_pass::Copies,
}

/// When the next pass is due.
pub(super) enum Next {
    /// The cluster is gone.
    Gone,
    /// Nothing is under way.
    Idle,
    /// Something is.
    Active(Duration),
}

/// Reads, decides, writes down what was decided, does it.
pub(super) async fn run(
    cluster: &ObjectRef<GarageCluster>,
    shared: &Shared,
    memory: &mut Memory,
) -> Result<Next, Error> {
    let (namespace, name) = (cluster.namespace.clone().unwrap_or_default(), cluster.name.clone());
    let (live, unreadable) = match read::stored(&shared.client, &namespace, &name).await? {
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
    if let Some(why) = unreadable {
        write(shared, &live, &unwatched(&live.raw["status"], &why), memory, now).await?;
        return Err(Error::Load(why));
    }
    if live.cluster.metadata.deletion_timestamp.is_some() {
        // Owned objects go by garbage collection; nothing is launched or changed on the way out, which another
        // controller's finalizer can make long.
        let finalizers = live.cluster.metadata.finalizers.as_deref().unwrap_or_default();
        let waits = waits_for("garagecluster", &namespace, &name, finalizers);
        let why = waits.map_or_else(String::new, |waits| format!(": {waits}"));
        let parts = unwatched(&live.raw["status"], &format!("the GarageCluster is being deleted{why}"));
        write(shared, &live, &parts, memory, now).await?;
        return Ok(Next::Idle);
    }

    let live = service_pass::protect_from_flux(shared, live).await?;
    let observation = observe(shared, live.cluster.clone(), clock, now, memory).await;
    shared.metrics.observed(&namespace, &name, &observation.garage);
    let decided = decide(shared, &live, &observation, memory, now).await?;
    let is_stored = write(shared, &live, &decided.parts, memory, now).await?;
    if let Some(why) = &observation.kubernetes.unread {
        return Err(Error::Load(why.clone()));
    }
    if !is_stored && live.raw["status"].is_null() {
        // What came with a new cluster is spent on record before a member is activated.
        return Ok(Next::Active(AFTER_ACTION));
    }
    if memory.may_not_act(now) {
        return Ok(Next::Active(ACTIVE));
    }
    let acted = carry_out(shared, &live, &observation, &decided, is_stored, memory).await?;
    Ok(decided.next(acted))
}

/// What a pass decided about one cluster.
struct Decided {
    pools: site::PoolStep,
    proof: proof::Step,
    /// When a wait of the proof ends.
    proof_due: Option<Duration>,
    service: maintenance::ServiceStep,
    /// Whether the API server has judged what the service would write. Until then its record and its condition stay as they are.
    is_judged: bool,
    disruption: Option<disruption::Step>,
    rollout: Option<rollout::Step>,
    /// All that is said of it, for the one write of a pass.
    parts: Parts,
    places: Places,
}

/// Each part decides in its turn, and may look at what those before it decided.
async fn decide(
    shared: &Shared,
    live: &Live,
    observation: &Observation,
    memory: &mut Memory,
    now: Timestamp,
) -> Result<Decided, Error> {
    let pairs = pairs(shared, &live.cluster).await;
    let named = rollout_pass::look(shared, &observation.kubernetes, now).await;
    let entropy: [u8; 32] = rand::random();
    let held = maintenance::held(&observation.kubernetes);
    let input = site::Input {
        observation,
        memory: &memory.pool,
        held: held.as_ref(),
        settings: &shared.settings.pools,
        entropy: &entropy,
    };
    let pools = site::step(&input, now);

    let previous = live.cluster.status.as_ref().and_then(|s| s.redundancy.as_ref());
    let mut site = cluster_facts::for_proof(&observation.kubernetes, &memory.pool);
    site.busy = memory.barred(now).or(site.busy);
    let settings = proof::Settings { timings: shared.timings() };
    let proof = proof::step(&site, &observation.garage, previous, Time::new(now), &settings);
    let proof_due = proof::next_look(previous, proof.redundancy.as_ref(), Time::new(now), &settings.timings);

    let input = maintenance::Input {
        observation,
        stored: &live.raw,
        live: pairs.as_ref(),
        memory: &memory.pool,
        settings: &shared.settings.pools,
        proof: &proof,
        dry_run: None,
    };
    let mut service = maintenance::step(&input, Time::new(now));
    let mut is_judged = true;
    if !service.checks.is_empty() {
        // Where nobody said no because an object changed since it was read, it is asked again.
        let judged = service_pass::check(shared, &service.checks).await?;
        is_judged = judged.is_some();
        service = maintenance::step(&maintenance::Input { dry_run: judged, ..input }, Time::new(now));
    }

    let next_service = if is_judged { service.service.as_ref() } else { live.cluster.service() };
    let disruption =
        disruption_pass::judge(observation, &site, &memory.pool, next_service, &proof, &settings, now);
    let input = rollout_pass::Input {
        pools: pools.rolling.as_ref(),
        disruption: disruption.as_ref(),
        service: next_service,
        proof: &proof,
        named,
        copies: &memory.copies,
        timings: &settings.timings,
    };
    let rollout = rollout_pass::judge(observation, &input, now);

    let mut parts = Parts::default();
    parts.pools(&pools);
    parts.set_or_remove(ConditionType::FullyReplicated, proof.condition.clone());
    parts.remember("redundancy", proof.redundancy.as_ref()).map_err(Error::Status)?;
    if is_judged {
        service_pass::add_to_status(&service, &mut parts)?;
    }
    disruption_pass::add_to_status(disruption.as_ref(), &mut parts)?;
    rollout_pass::add_to_status(live, rollout.as_ref(), &mut parts)?;
    memory.add_to_status(&mut parts, now);
    let places = Places::read(observation, &memory.pool);
    parts.name_places(&places);
    memory.pool.seen.clone_from(&pools.seen);
    memory.pool.requests.clone_from(&pools.requests);
    Ok(Decided { pools, proof, proof_due, service, is_judged, disruption, rollout, parts, places })
}

/// Does what was decided, after it was written, and says whether anything was done. Where a newer status was found instead of ours, only
/// the pools' actions are: they do not rest on it.
async fn carry_out(
    shared: &Shared,
    live: &Live,
    observation: &Observation,
    decided: &Decided,
    is_stored: bool,
    memory: &mut Memory,
) -> Result<bool, Error> {
    let Decided { pools, proof, service, places, .. } = decided;
    if decided.is_judged {
        service_pass::publish(shared, live, service, places).await?;
    }
    // A member's service goes first, while what this pass saw is young: `SkipDeadNodes` acknowledges for every node that is down when it
    // runs.
    let mut acted = false;
    if is_stored && !service.actions.is_empty() {
        let clients = clients(shared, &observation.kubernetes, memory);
        acted = service_pass::act(shared, live, service, &clients).await?;
    }
    if let Some(rollout) = decided.rollout.as_ref().filter(|_| is_stored) {
        let copies = memory.copies.clone();
        acted |= rollout_pass::act(shared, live, rollout, observation, &memory.pool, &copies, places).await?;
    }
    let launches = if is_stored { proof.actions.as_slice() } else { &[] };
    acted |= act(shared, observation, live, pools, launches, proof.redundancy.as_ref(), memory).await?;
    Ok(acted)
}

impl Decided {
    /// When somebody has to look again.
    fn next(&self, acted: bool) -> Next {
        let pools_ready = self.parts.conditions.get(ConditionType::NodeLocalPoolsReady.as_str());
        let verification = self.proof.redundancy.as_ref().and_then(|r| r.verification.as_ref());
        let proving = verification.is_some_and(|v| v.phase.is_active() || v.phase == Phase::Partial);
        let within = |time: Duration| Next::Active(self.proof_due.map_or(time, |due| due.min(time)));
        if acted || !self.is_judged {
            within(AFTER_ACTION)
        } else if let Some(after) = self.service.wake_after {
            within(after)
        } else if proving || !pools_ready.is_none_or(Condition::is_true) {
            within(ACTIVE)
        } else {
            let wakes = [
                self.pools.wake_after.map(jiff::SignedDuration::unsigned_abs),
                self.disruption.as_ref().and_then(|step| step.wake_after),
                self.rollout.as_ref().and_then(|step| step.wake_after),
            ];
            wakes.into_iter().flatten().min().map_or(Next::Idle, Next::Active)
        }
    }
}

impl Memory {
    /// Whether what is ours was changed by a write that is not ours while we lead.
    fn notice_another_hand(&mut self, raw: &Value, now: Timestamp) {
        if status::was_changed_by_another(self.last.as_ref(), &raw["status"]) {
            tracing::warn!(
                "another writer changed status.redundancy.verification or status.nodeLocalService; pausing \
                 all actions"
            );
            self.contested_until = now.as_second() + CONTESTED;
        }
    }

    fn may_not_act(&self, now: Timestamp) -> bool {
        self.barred(now).is_some()
    }

    /// H13: why nothing may be done now. The proof is told, since it counts a repair that was never sent as one that was lost, and three of
    /// them as a failed repair.
    fn barred(&self, now: Timestamp) -> Option<proof::Busy> {
        let what = if self.contested_until > now.as_second() {
            "another controller changed this status within the last 10 minutes (see the condition AnotherController)"
        } else if self.pruned.is_some() {
            "the installed CustomResourceDefinition prunes status fields of the proof"
        } else {
            return None;
        };
        Some(proof::Busy { what: what.to_owned(), moves_data: false })
    }

    /// Conditions about our own standing.
    fn add_to_status(&mut self, parts: &mut Parts, now: Timestamp) {
        let contested = self.contested_until > now.as_second();
        let contested = contested.then(|| {
            Condition::yes(
                AnotherControllerReason::StatusContested,
                "another controller changed status.redundancy.verification or status.nodeLocalService. The \
                 operator launches no repair and takes no action until that controller has left them \
                 unchanged for 10 minutes. Run only one controller for these fields; see 'Beside another \
                 operator' in the manual"
                    .to_owned(),
            )
        });
        parts.set_or_remove(ConditionType::AnotherController, contested);
        self.pruned.take_if(|(_, until)| *until <= now.as_second());
        let pruned = self.pruned.as_ref().map(|(fields, _)| {
            Condition::yes(
                StatusPrunedReason::FieldNotStored,
                format!(
                    "the API server does not store {}: the installed CustomResourceDefinition is older \
                     than this release. The operator launches no repair until you install the CRDs of this \
                     release",
                    fields.join(", ")
                ),
            )
        });
        if pruned.is_some() {
            parts.records.clear();
            parts.set(
                ConditionType::FullyReplicated,
                Condition::unknown(
                    FullyReplicatedReason::NotVerified,
                    "the API server does not store the status fields of the proof; install the CRDs of \
                     this release"
                        .to_owned(),
                ),
            );
            if parts.conditions.contains_key(ConditionType::DisruptionAllowed.as_str()) {
                parts.set(
                    ConditionType::DisruptionAllowed,
                    Condition::unknown(
                        DisruptionReason::NotObserved,
                        "the API server does not store the status fields that this condition needs; \
                         install the CRDs of this release"
                            .to_owned(),
                    ),
                );
            }
        }
        parts.set_or_remove(ConditionType::StatusPruned, pruned);
    }
}

/// Reads everything; new processes are asked who they are.
async fn observe(
    shared: &Shared,
    cluster: Arc<GarageCluster>,
    clock: Option<&'static str>,
    now: Timestamp,
    memory: &mut Memory,
) -> Observation {
    let mut view = load::load(cluster, &shared.stores, &shared.client, &shared.settings.pools).await;
    view.clock = clock;
    if let Some(why) = &view.unread {
        let garage = GarageView::not_observed(NotObserved { what: format!("any Garage Pod: {why}") });
        return Observation { kubernetes: view, garage };
    }
    load::read_identities(&view, &mut memory.pool, &shared.http, &shared.client).await;
    let garage = match load::endpoints(&view, &memory.pool) {
        endpoints if endpoints.is_empty() => nothing_to_ask(&view),
        endpoints => {
            let site = cluster_facts::for_proof(&view, &memory.pool);
            let previous = view.cluster.status.as_ref().and_then(|s| s.redundancy.as_ref());
            let proving = proof::needs_peer_views(&site, previous);
            let serving = maintenance::subject(&view.cluster).is_some();
            // One node's view hides a broken link between two others: a hold, a refill and whoever lets a machine go ask everybody.
            let everybody = serving || disruption::is_judged(&view.cluster);
            let refilling = shared.settings.pools.manage && site::speed::is_refilling(&view);
            let metrics = proof::needs_metrics(&site, previous) || everybody || refilling;
            // Whom clients are sent to is judged by its own view too.
            let unsure = shared.settings.pools.manage
                && site::clients::is_unsure(&view, &memory.pool, Timestamp::now());
            let peer_views = proving || everybody || unsure;
            let settings = proof::Settings { timings: shared.timings() };
            // A disk is safe only while no other member lists a block that it lacks.
            let block_errors = serving || proof::needs_block_errors(previous, Time::new(now), &settings);
            let databases = proof::needs_databases(&site, previous);
            let metrics = metrics || databases;
            let ask = Ask { peer_views, metrics, rpc_timeouts: proving, block_errors, databases };
            let known = recorded_version(&view.cluster);
            let limits = Limits::default();
            // Its answers would be most of a pass's memory while it waits for anything else.
            let read = Box::pin(observe_garage(&shared.http, &endpoints, known, ask, &limits));
            let mut garage = read.await;
            if shared.settings.pools.manage {
                let nodes = site::speed::needs_variables(&view, &garage);
                garage.worker_variables = worker_variables(&shared.http, &endpoints, &nodes, &limits).await;
            }
            garage
        }
    };
    // Garage may have taken seconds to answer. Kubelets and agents write to a Node meanwhile, and a patch of an older one is
    // refused, in each pass anew where they write often.
    view.nodes = shared.stores.nodes.of("", "");
    Observation { kubernetes: view, garage }
}

/// H12: what a cluster says that is not observed any more, since nobody knows whether it still holds.
fn unwatched(status: &Value, why: &str) -> Parts {
    let mut parts = Parts::default();
    let stands = |kind: ConditionType| {
        status["conditions"].as_array().into_iter().flatten().any(|c| c["type"] == kind.as_str())
    };
    let mut unknown = |kind: ConditionType, reason: &'static str, message: String| {
        if stands(kind) {
            parts.set(kind, Condition::unknown(reason, message));
        }
    };
    unknown(
        ConditionType::FullyReplicated,
        FullyReplicatedReason::NotObserved.as_str(),
        format!("redundancy cannot be observed: {why}"),
    );
    unknown(
        ConditionType::DisruptionAllowed,
        DisruptionReason::NotObserved.as_str(),
        format!("do not take a node down, because the state of the site is unknown: {why}"),
    );
    let service = &status["nodeLocalService"];
    let member = match (service["pool"].as_str(), service["kubernetesNode"].as_str()) {
        (Some(pool), Some(node)) => format!("{pool}/{node}"),
        _ => "the member".to_owned(),
    };
    unknown(
        ConditionType::NodeLocalOutOfService,
        OutOfServiceReason::NotObserved.as_str(),
        format!("do not touch the disk of {member}, because its state is unknown: {why}"),
    );
    parts
}

/// What a hold or a refill looks at closely, where one stands.
async fn pairs(shared: &Shared, cluster: &GarageCluster) -> Option<Pairs> {
    let pair = maintenance::looked_at(cluster)?;
    let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    Some(maintenance::live::fetch(&shared.client, &namespace, &name, &pair).await)
}

/// Without a process that could be asked.
fn nothing_to_ask(view: &KubernetesView) -> GarageView {
    let what = if view.pods.is_empty() {
        "any Garage Pod (there is none)"
    } else {
        "any running Garage Pod with a known admin token"
    };
    GarageView::not_observed(NotObserved { what: what.to_owned() })
}

/// The highest layout version that status records: an endpoint that answers from an older one is not believed.
fn recorded_version(cluster: &GarageCluster) -> Option<LayoutVersion> {
    let status = cluster.status.as_ref()?;
    let proven = status.redundancy.as_ref().and_then(|r| r.verification.as_ref()?.layout_version);
    // That of a finished replacement is the proof's by now, unless a person took that away (a layout made anew).
    let service = cluster.service().filter(|service| service.phase != ServicePhase::Completed);
    proven.max(service.and_then(|service| service.replacement.as_ref()?.layout_version))
}

/// H14: writes the status once. False when somebody's newer evidence stands instead.
async fn write(
    shared: &Shared,
    live: &Live,
    parts: &Parts,
    memory: &mut Memory,
    now: Timestamp,
) -> Result<bool, Error> {
    let generation = live.cluster.metadata.generation;
    let due = status::plan(&live.raw["status"], parts, generation, now);
    let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
    shared.metrics.said(&namespace, &name, parts, due.is_some());
    let Some(due) = due else {
        memory.last = Some(live.raw["status"].clone());
        return Ok(true);
    };
    match write_once(shared, &live.cluster, &due, memory).await? {
        Written::Stored(stored) => {
            keep(shared, live, &due, stored, memory, now).await;
            Ok(true)
        }
        Written::Conflict => {
            let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
            let Some(fresh) = read::live(&shared.client, &namespace, &name).await? else { return Ok(false) };
            if fresh.cluster.metadata.uid != live.cluster.metadata.uid {
                return Ok(false);
            }
            match status::after_conflict(&live.raw["status"], &fresh.raw["status"], parts, generation, now) {
                AfterConflict::FreshWins => Ok(false),
                AfterConflict::Nothing => Ok(true),
                AfterConflict::Retry(due) => match write_once(shared, &fresh.cluster, &due, memory).await? {
                    Written::Stored(stored) => {
                        keep(shared, live, &due, stored, memory, now).await;
                        Ok(true)
                    }
                    // Twice in a row: the next pass sees what came of it.
                    Written::Conflict => Ok(false),
                },
            }
        }
    }
}

enum Written {
    Stored(Value),
    Conflict,
}

async fn write_once(
    shared: &Shared,
    on: &GarageCluster,
    due: &StatusWrite,
    memory: &mut Memory,
) -> Result<Written, Error> {
    let (namespace, name) = (on.namespace().unwrap_or_default(), on.name_any());
    let version = on.metadata.resource_version.clone().unwrap_or_default();
    match perform(shared, &due.action(&namespace, &name, &version), &kubernetes_only(shared)).await? {
        Outcome::Executed(Answer::Stored(stored)) => Ok(Written::Stored(stored)),
        Outcome::NotExecuted(Refusal::Conflict(_)) => Ok(Written::Conflict),
        Outcome::NotExecuted(refusal) => Err(Error::Status(refusal.to_string())),
        unclear => {
            // What stands now may be this write: it is nobody else's for that.
            memory.last = None;
            Err(Error::Status(match unclear {
                Outcome::Unknown(why) => why,
                _ => "the API server's response did not contain the object".to_owned(),
            }))
        }
    }
}

/// Remembers what was stored, and says so when a field of ours was cut.
async fn keep(
    shared: &Shared,
    live: &Live,
    due: &StatusWrite,
    stored: Value,
    memory: &mut Memory,
    now: Timestamp,
) {
    let pruned = due.pruned(&stored);
    if !pruned.is_empty() {
        let fields: Vec<_> = pruned.into_iter().take(5).collect();
        let event = act::Event {
            regarding: target(&live.cluster),
            uid: live.cluster.metadata.uid.clone().unwrap_or_default(),
            warning: true,
            reason: ConditionType::StatusPruned.as_str().to_owned(),
            note: format!(
                "the API server does not store {}; install the CRDs of this release",
                fields.join(", ")
            ),
        };
        if let Ok(outcome) = perform(shared, &Action::Event(event), &kubernetes_only(shared)).await
            && !outcome.executed()
        {
            tracing::debug!(?outcome, "event");
        }
        memory.pruned = Some((fields, now.as_second() + CONTESTED));
    }
    memory.last = Some(stored["status"].clone());
}

pub(super) fn target(cluster: &GarageCluster) -> Target {
    Target::namespaced(Kind::GarageCluster, &cluster.namespace().unwrap_or_default(), &cluster.name_any())
}

/// Performs the pools' actions and then at most one launch. Returns whether somebody has to look soon at what became of them.
async fn act(
    shared: &Shared,
    observation: &Observation,
    live: &Live,
    pools: &site::PoolStep,
    launches: &[Action],
    redundancy: Option<&Redundancy>,
    memory: &mut Memory,
) -> Result<bool, Error> {
    memory.pool.refused.clear();
    if pools.actions.is_empty() && launches.is_empty() {
        return Ok(false);
    }
    let clients = clients(shared, &observation.kubernetes, memory);
    for (index, action) in pools.actions.iter().enumerate() {
        let outcome = perform(shared, action, &clients).await?;
        if let Outcome::NotExecuted(Refusal::Denied { target, message }) = &outcome {
            // What is said of a Secret may quote it.
            let why = if target.starts_with(Kind::Secret.as_str()) { "see its audit log" } else { message };
            memory.pool.refused.insert(target.clone(), why.to_owned());
        }
        pools.note(index, &outcome, &mut memory.pool);
    }
    for launch in launches {
        let endpoints = load::endpoints(&observation.kubernetes, &memory.pool);
        let outcome = if may_launch(&shared.http, &endpoints, &observation.garage, launch).await {
            match perform(shared, launch, &clients).await? {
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

/// The write that follows a launch: on the fresh object, and only if nobody else's evidence came between.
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
    let Some(fresh) = read::live(&shared.client, &namespace, &name).await? else { return Ok(()) };
    let stands = fresh.cluster.status.as_ref().and_then(|s| s.redundancy.as_ref());
    if proof::merge(Some(written), stands) == proof::Merged::Fresh {
        return Ok(());
    }
    let mut parts = Parts::default();
    parts.remember("redundancy", Some(&next)).map_err(Error::Status)?;
    write(shared, &fresh, &parts, memory, now).await.map(|_| ())
}

/// Where actions go: Kubernetes, and the processes that this pass could ask.
fn clients(shared: &Shared, view: &KubernetesView, memory: &Memory) -> Clients<Endpoints> {
    let running = load::endpoints(view, &memory.pool);
    Clients { kube: shared.client.clone(), garage: Endpoints::new(shared.http.clone(), running) }
}

/// For writes to Kubernetes.
pub(super) fn kubernetes_only(shared: &Shared) -> Clients<Endpoints> {
    Clients { kube: shared.client.clone(), garage: Endpoints::new(shared.http.clone(), Vec::new()) }
}

/// Performs one action, unless leadership would run out under it. What an action carries is never logged: it
/// may be a Secret.
pub(super) async fn perform(
    shared: &Shared,
    action: &Action,
    clients: &Clients<Endpoints>,
) -> Result<Outcome, Error> {
    if !shared.leadership.may_write(DEADLINE) {
        return Err(Error::NotLeading);
    }
    let outcome = act::perform(action, clients).await;
    let action = action.name();
    match &outcome {
        Outcome::Executed(_) => {
            tracing::debug!(action, "done");
            shared.metrics.action(&action, "executed");
        }
        Outcome::NotExecuted(refusal) => {
            tracing::info!(action, %refusal, "action not performed");
            shared.metrics.action(&action, "refused");
        }
        Outcome::Unknown(why) => {
            tracing::warn!(action, why, "outcome unknown; the next reconciliation checks it");
            shared.metrics.action(&action, "unknown");
        }
    }
    Ok(outcome)
}

#[cfg(test)]
mod tests;
