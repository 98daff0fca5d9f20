//! The I/O of a rollout: requests its snapshots, publishes its Events and deletes its Pods.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::requests::Disruptive;
use holdfast_crds::reports::conditions::{Condition, ConditionType, OldTokenReason, RolloutReason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::read::{self, Live, target};
use super::{Error, Shared};
use crate::act::{Event, Outcome};
use crate::decision::rollout::old_token_reason;
use crate::garage::Client;
use crate::node_names::Places;
use crate::observe::Observation;
use crate::operations::rollout::{Copied, Pending, PodName, RolloutDecision};
use crate::site;
use crate::site_objects::load;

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
    pub(super) fn retain(&self, pending: &[Pending]) {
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
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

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
