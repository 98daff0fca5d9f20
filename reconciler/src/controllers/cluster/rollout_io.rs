//! The I/O of a rollout: gathers its inputs, writes its status and performs its actions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::operation::{Kind as Operation, Start, Stored};
use holdfast_crds::operations::requests::Disruptive;
use holdfast_crds::operations::rollout::{MemberRollout, RenewalPhase};
use holdfast_crds::reports::conditions::{
    Condition, ConditionType, DisruptionReason, OldTokenReason, RolloutReason,
};
use holdfast_crds::reports::status::{NodeLocalService, Time};
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt as _};

use super::read::{self, Live, target};
use super::{Error, Shared};
use crate::act::{Event, Outcome};
use crate::backend::objects::has_existing_claims;
use crate::garage::Client;
use crate::node_names::Places;
use crate::observe::{self, KubernetesView, Observation};
use crate::operations::federation::Survey;
use crate::operations::rollout::{
    self, Copied, Facts, First, NamedPod, Pending, PodName, Pools, RolloutDecision,
};
use crate::operations::{conflicts, disruption, proof};
use crate::site;
use crate::site_objects::load;
use crate::status::Parts;

/// Snapshot requests since this process leads, by run of the Garage process. Losing one costs another snapshot.
#[derive(Debug, Clone, Default)]
pub(super) struct Copies(Arc<Mutex<BTreeMap<String, Copied>>>);

impl Copies {
    pub(super) fn now(&self) -> BTreeMap<String, Copied> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the previous state.
    fn set(&self, run: &str, copied: Copied) -> Option<Copied> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(run.to_owned(), copied)
    }

    /// Forgets the processes that no longer need a snapshot.
    fn retain(&self, pending: &[Pending]) {
        let is_pending = |run: &String| pending.iter().any(|member| member.run.as_ref() == Some(run));
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|run, _| is_pending(run));
    }

    /// Sends a request. It takes as long as the database is large, so no reconcile waits for it.
    pub(super) fn begin(&self, client: Client, run: &str, node: NodeId) {
        let before = self.set(run, Copied::Making);
        let (copies, run) = (self.clone(), run.to_owned());
        tokio::spawn(async move {
            let asked = Time::new(Timestamp::now());
            let answer = client.request_snapshot(node).await;
            let state = Copied::after(before.as_ref(), asked, answer, Time::new(Timestamp::now()));
            tracing::info!(node = %node.short(), ?state, "metadata snapshot");
            copies.set(&run, state);
        });
    }
}

/// How long the API server may take to show one Pod.
const DEADLINE: Duration = Duration::from_secs(5);

/// What became of the Pod that the record of a rollout names. Where the cache has it for longer than a deletion takes, the API server
/// is asked.
pub(super) async fn read_named_pod(
    shared: &Shared,
    view: &KubernetesView,
    record: Option<&MemberRollout>,
    now: Timestamp,
) -> NamedPod {
    let Some((record, pod)) = record
        .and_then(|record| Some((record, conflicts::live_pod(view, &record.member.as_ref()?.pod_uid)?)))
    else {
        return NamedPod::Gone;
    };
    if !rollout::is_overdue(record, Time::new(now)) {
        return NamedPod::Cached { is_there: None };
    }
    let api: Api<Pod> = Api::namespaced(shared.context.client.clone(), &pod.namespace().unwrap_or_default());
    let is_live = |found: Option<Pod>| {
        found.is_some_and(|found| {
            found.metadata.uid == pod.metadata.uid && found.metadata.deletion_timestamp.is_none()
        })
    };
    let is_there = match tokio::time::timeout(DEADLINE, api.get_opt(&pod.name_any())).await {
        Ok(Ok(found)) => Some(is_live(found)),
        _ => None,
    };
    NamedPod::Cached { is_there }
}

/// A request from the administrator that takes priority over a rollout.
fn first(
    cluster: &GarageCluster,
    maintenance: Option<&NodeLocalService>,
    proof: &proof::ProofDecision,
) -> Option<First> {
    let mut stored = Stored::new(cluster, []);
    (stored.maintenance, stored.redundancy) = (maintenance, proof.redundancy.as_ref());
    let open = stored.activities();
    let first = Start::of(Operation::Rollout).waits_for(&open)?;
    let returning = maintenance
        .filter(|it| it.is_under_way() && !it.is_off() && cluster.factor_change_under_way().is_none());
    Some(First {
        what: first.what.clone(),
        is_under_way: first.is_disruptive(),
        waits_for: returning
            .and_then(|maintenance| maintenance.successor().or_else(|| maintenance.member_name())),
    })
}

/// All storage nodes of the layout, if some are not members of this site. A site that takes no turns may then run a rollout too.
fn shared_with(pools: &Pools, observation: &Observation) -> BTreeSet<NodeId> {
    let garage = &observation.garage;
    let Some(core) = garage.core.as_ref().ok().filter(|_| !garage.other_sites.is_coordinated) else {
        return BTreeSet::new();
    };
    let own: BTreeSet<NodeId> = pools.members.iter().flatten().filter_map(|member| member.node).collect();
    let all: BTreeSet<NodeId> = observe::evaluate::storage_nodes(core).collect();
    if all.is_subset(&own) { BTreeSet::new() } else { all }
}

/// The inputs of a rollout, in addition to the observation.
pub(super) struct Input<'a> {
    /// The state of the members. `None` if this operator does not manage them.
    pub(super) pools: Option<&'a Pools>,
    /// Whether one more node may go down.
    pub(super) disruption: Option<&'a disruption::DisruptionDecision>,
    /// The hold or replacement after this reconcile.
    pub(super) maintenance: Option<&'a NodeLocalService>,
    /// What this reconcile decided about the proof.
    pub(super) proof: &'a proof::ProofDecision,
    /// The result of [`read_named_pod`].
    pub(super) named: NamedPod,
    /// The metadata snapshots.
    pub(super) copies: &'a Copies,
    /// Waiting times.
    pub(super) timings: &'a proof::Timings,
}

/// As [`decide`], within the turn of a federation. Also returns whether the rollout needs that turn.
pub(super) fn decide_in_turn(
    observation: &Observation,
    input: &Input<'_>,
    survey: Option<&Survey>,
    now: Timestamp,
) -> (Option<RolloutDecision>, bool) {
    let with_turn = decide(observation, input, now);
    let Some((survey, pools)) = survey.zip(input.pools) else { return (with_turn, false) };
    let bar = survey.bars_disruption();
    let barred =
        Pools { obstacle: pools.obstacle.clone().or(Some(bar.clone().unwrap_or_default())), ..pools.clone() };
    let without = decide(observation, &Input { pools: Some(&barred), ..*input }, now);
    let needs_turn = with_turn != without;
    (if bar.is_some() { without } else { with_turn }, needs_turn)
}

/// Decides the next step. `None` if this operator does not manage the members.
fn decide(observation: &Observation, input: &Input<'_>, now: Timestamp) -> Option<RolloutDecision> {
    let pools = input.pools?;
    if pools.members.is_some() {
        input.copies.retain(&pools.upgrade.pending);
    }
    let allowed = match (observation.kubernetes.clock, input.disruption) {
        // How long ago a member was named is not known then.
        (Some(why), _) => Err(why.to_owned()),
        (None, Some(step)) if step.is_allowed() => Ok(()),
        (None, Some(step)) => Err(step.condition.message.clone()),
        (None, None) => Err("the site has no storage of its own".to_owned()),
    };
    let cluster = &observation.kubernetes.cluster;
    let status = cluster.status.as_ref();
    let facts = Facts {
        now: Time::new(now),
        generation: cluster.metadata.generation.unwrap_or_default(),
        observed_generation: status.and_then(|status| status.observed_generation),
        pools,
        allowed,
        no_spare: disruption::needs_every_node(&observation.kubernetes),
        leaves: input.timings.leaves,
        named: input.named,
        first: first(cluster, input.maintenance, input.proof),
        shared_with: &shared_with(pools, observation),
        copies: &input.copies.now(),
    };
    let previous = status.and_then(|status| status.member_rollout.as_ref());
    let existing = has_existing_claims(&observation.kubernetes);
    let previous = previous.map(|record| leave_to_rebuild(after_upgrade(record, cluster, existing), cluster));
    let mut step = rollout::step(&facts, previous.as_ref());
    // X9: its restart of all members must not bring another Garage version.
    if cluster.factor_change_under_way().is_some() {
        (step.copy, step.record.prepared_image) = (None, None);
    }
    // An unreadable Secret is no sign of an old token, unless one was in use.
    step.old_token = step.old_token.filter(|it| it.is_true() || old_token_reason(cluster).is_some());
    Some(step)
}

/// The stored reason of `OldTokenAccepted`.
fn old_token_reason(cluster: &GarageCluster) -> Option<&str> {
    Some(cluster.status.as_ref()?.condition(ConditionType::OldTokenAccepted.as_str())?.reason.as_str())
}

/// A change that an earlier release refused to roll out is treated as settled, because an upgrade of the operator must not restart
/// members. One that wrote no `runningConfig` refused a configuration in a Secret, and one that wrote no `groupMembers` refused every
/// change beside an `existingClaim`.
fn after_upgrade(
    record: &MemberRollout,
    cluster: &GarageCluster,
    has_existing_claims: bool,
) -> MemberRollout {
    let status = cluster.status.as_ref().filter(|status| {
        status.running_config.is_none() || has_existing_claims && status.group_members.is_empty()
    });
    let condition = status.and_then(|status| status.condition(ConditionType::StorageRolloutReady.as_str()));
    let was_refused = condition.is_some_and(|condition| condition.reason == RolloutReason::Refused.as_str());
    let settled_generation = if was_refused { record.observed_generation } else { record.settled_generation };
    MemberRollout { settled_generation, ..record.clone() }
}

/// U8: a rebuild gives each member a new Pod, so the edit that changes the engine starts no rollout, also not during a pause.
fn leave_to_rebuild(mut record: MemberRollout, cluster: &GarageCluster) -> MemberRollout {
    if let Some(rebuild) = cluster.member_rebuild().filter(|_| cluster.other_engine().is_some()) {
        record.settled_generation = record.settled_generation.max(rebuild.generation);
    }
    record
}

/// Adds the decision to this reconcile's status write. If another operator manages the members, it owns the condition, and
/// what this operator wrote is removed.
pub(super) fn add_to_status(
    live: &Live,
    step: Option<&RolloutDecision>,
    parts: &mut Parts,
) -> Result<(), Error> {
    parts.set_or_remove(ConditionType::OldTokenAccepted, step.and_then(|step| step.old_token.clone()));
    let Some(step) = step else {
        if !live.raw["status"]["memberRollout"].is_null() {
            parts.records.insert("memberRollout", None);
            parts.removed_conditions.push(ConditionType::StorageRolloutReady.as_str().to_owned());
        }
        return Ok(());
    };
    parts.remember("memberRollout", Some(&step.record)).map_err(Error::Status)?;
    parts.set(ConditionType::StorageRolloutReady, step.condition.clone());
    // Reboot tools must see this before the Pod is deleted.
    let next = step.record.member.as_ref().filter(|member| member.phase != RenewalPhase::Returning);
    let allowed = ConditionType::DisruptionAllowed;
    if let Some(next) = next
        && parts.conditions.get(allowed.as_str()).is_some_and(Condition::is_true)
    {
        let message = format!("the rollout restarts {} next", next.member());
        parts.set(allowed, Condition::no(DisruptionReason::PreconditionsNotMet, message));
    }
    Ok(())
}

/// Performs the actions after the status write. Returns whether any ran.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    step: &RolloutDecision,
    observation: &Observation,
    memory: &site::Memory,
    copies: &Copies,
    places: &Places,
) -> Result<bool, Error> {
    publish(shared, live, step, places).await?;
    if let Some(event) = token_event(&live.cluster, step.old_token.as_ref()) {
        send(shared, event).await?;
    }
    if let Some((run, node)) = &step.copy
        && let endpoints = load::endpoints(&observation.kubernetes, memory)
        && let Some(endpoint) = endpoints.iter().find(|endpoint| endpoint.node == Some(*node))
    {
        copies.begin(Client::new(&shared.context.http, endpoint.address, endpoint.admin.clone()), run, *node);
    }
    let namespace = observation.kubernetes.cluster.namespace().unwrap_or_default();
    let Some(action) = step.action(&namespace) else { return Ok(step.copy.is_some()) };
    // A request or a new leader that appeared during this reconcile takes priority.
    let Some(fresh) = read::live(&shared.context.client, &namespace, &live.cluster.name_any()).await? else {
        return Ok(false);
    };
    if !live.has_same_requests(&fresh, Disruptive::Rollout)
        || fresh.cluster.metadata.generation != live.cluster.metadata.generation
        || !is_on_record(step, &fresh)
    {
        tracing::info!(cluster = %live.cluster.name_any(), "the spec, a request or the rollout status changed during reconciliation; reconciling again");
        return Ok(true);
    }
    let outcome = shared.context.write(&action).await?;
    if let (Some(PodName { name, .. }), Outcome::Executed(_)) = (&step.delete, &outcome) {
        tracing::info!(cluster = %live.cluster.name_any(), pod = name, "Pod deleted for a rollout");
    }
    Ok(true)
}

/// Whether the API server has what was decided.
fn is_on_record(step: &RolloutDecision, fresh: &Live) -> bool {
    fresh.cluster.status.as_ref().and_then(|status| status.member_rollout.as_ref()) == Some(&step.record)
}

/// Publishes an Event for each new reason and each restarted member.
async fn publish(shared: &Shared, live: &Live, step: &RolloutDecision, places: &Places) -> Result<(), Error> {
    let Condition { reason, message, .. } = &step.condition;
    let kind = ConditionType::StorageRolloutReady.as_str();
    let before = live.cluster.status.as_ref().and_then(|status| status.condition(kind));
    let is_new = before.is_some_and(|before| before.reason != reason.as_str());
    if !is_new && step.delete.is_none() {
        return Ok(());
    }
    let event = Event {
        regarding: target(&live.cluster),
        uid: live.cluster.metadata.uid.clone().unwrap_or_default(),
        warning: *reason == RolloutReason::Refused,
        reason: reason.as_str().to_owned(),
        note: places.name(message),
    };
    send(shared, event).await
}

/// An Event when `OldTokenAccepted` appears, changes its reason or is removed.
fn token_event(cluster: &GarageCluster, condition: Option<&Condition<OldTokenReason>>) -> Option<Event> {
    if old_token_reason(cluster) == condition.map(|it| it.reason.as_str()) {
        return None;
    }
    let (reason, note) = match condition {
        Some(condition) => (ConditionType::OldTokenAccepted.as_str(), condition.message.as_str()),
        None => ("TokensCurrent", "no member accepts an old admin or metrics token any more"),
    };
    Some(Event {
        regarding: target(cluster),
        uid: cluster.metadata.uid.clone().unwrap_or_default(),
        warning: condition.is_some_and(|it| it.reason != OldTokenReason::RollingOut),
        reason: reason.to_owned(),
        note: note.to_owned(),
    })
}

async fn send(shared: &Shared, event: Event) -> Result<(), Error> {
    let outcome = shared.context.write(&crate::act::Action::Event(event)).await?;
    if !outcome.executed() {
        tracing::debug!(?outcome, "event");
    }
    Ok(())
}

#[cfg(test)]
mod upgrade_tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_change_that_an_earlier_release_refused_is_not_rolled_out_by_the_upgrade() {
        let settled = |reason: &str, running: Value, has_existing_claims: bool| {
            let condition = json!({"type": "StorageRolloutReady", "status": "False", "reason": reason, "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z"});
            let cluster = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {},
                "spec": {}, "status": {"conditions": [condition], "runningConfig": running}});
            let record =
                MemberRollout { settled_generation: 4, observed_generation: 5, ..MemberRollout::default() };
            after_upgrade(&record, &serde_json::from_value(cluster).unwrap(), has_existing_claims)
                .settled_generation
        };
        let running =
            json!({"databaseEngine": "lmdb", "replicationFactor": 3, "consistencyModes": ["consistent"]});
        assert_eq!(settled("Refused", Value::Null, false), 5);
        assert_eq!(settled("RollingOut", Value::Null, false), 4);
        assert_eq!(settled("Refused", running.clone(), false), 4);
        assert_eq!(settled("Refused", running, true), 5);
    }

    #[test]
    fn the_edit_of_a_rebuild_starts_no_rollout_while_a_member_has_the_old_engine() {
        let settled = |running: &str| {
            let running = json!({"databaseEngine": running, "replicationFactor": 3, "consistencyModes": []});
            let cluster = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {},
                "spec": {"database": {"engine": "sqlite"}},
                "status": {"runningConfig": running, "memberRebuild": {"engine": "sqlite", "generation": 5}}});
            let record = MemberRollout { settled_generation: 4, ..MemberRollout::default() };
            leave_to_rebuild(record, &serde_json::from_value(cluster).unwrap()).settled_generation
        };
        assert_eq!([settled("lmdb"), settled("sqlite")], [5, 4]);
    }

    #[test]
    fn an_old_token_gets_one_event_for_each_reason_and_one_when_it_is_gone() {
        use OldTokenReason::{ManualActionNeeded, RollingOut};
        let event = |stored: Option<OldTokenReason>, next: Option<OldTokenReason>| {
            let conditions = stored.map(|reason| {
                json!({"type": "OldTokenAccepted", "status": "True", "reason": reason.as_str(), "message": "",
                    "lastTransitionTime": "2026-01-01T00:00:00Z"})
            });
            let cluster = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {},
                "spec": {}, "status": {"conditions": conditions.as_slice()}});
            let next = next.map(|reason| Condition::yes(reason, String::new()));
            token_event(&serde_json::from_value(cluster).unwrap(), next.as_ref())
                .map(|it| (it.reason, it.warning))
        };
        assert_eq!(event(None, None), None);
        assert_eq!(event(Some(RollingOut), Some(RollingOut)), None);
        assert_eq!(event(None, Some(ManualActionNeeded)), Some(("OldTokenAccepted".to_owned(), true)));
        assert_eq!(
            event(Some(ManualActionNeeded), Some(RollingOut)),
            Some(("OldTokenAccepted".to_owned(), false))
        );
        assert_eq!(event(Some(RollingOut), None), Some(("TokensCurrent".to_owned(), false)));
    }
}
