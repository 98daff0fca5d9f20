//! The I/O of a hold or a replacement: the dry runs, the Events and the actions of a [`ServiceStep`].

use holdfast_crds::operations::requests::Disruptive;
use holdfast_crds::reports::conditions::Condition;
use holdfast_crds::reports::explain::{Urgency, explain};
use holdfast_crds::reports::status::NodeLocalService;
use kube::ResourceExt as _;

use super::read::{self, Live, target};
use super::{Error, Shared};
use crate::act::{Action, Answer, Clients, Endpoints, Event, Outcome, Refusal};
use crate::decision::DryRun;
use crate::node_names::Places;
use crate::operations::maintenance::{self, ServiceStep};

/// The maximum number of attempts to protect a request in one reconcile.
const KEEP_TRIES: usize = 3;

/// Dry-runs the upcoming writes against the API server and its admission webhooks.
pub(super) async fn check(shared: &Shared, checks: &[Action]) -> Result<DryRun, Error> {
    for action in checks {
        match shared.context.write(action).await? {
            Outcome::Executed(_) => {}
            Outcome::NotExecuted(Refusal::Conflict(_) | Refusal::Later(_)) => {
                return Ok(DryRun::Inconclusive);
            }
            // A fail-closed webhook that is down answers so: the real write would fail as well.
            Outcome::Unknown(why) => return Ok(DryRun::Evaluated(Err(why))),
            Outcome::NotExecuted(refusal) => return Ok(DryRun::Evaluated(Err(refusal.to_string()))),
        }
    }
    Ok(DryRun::Evaluated(Ok(())))
}

/// Protects the requests that Flux would remove, before anything depends on them. Then reads the object again.
pub(super) async fn protect_from_flux(shared: &Shared, mut live: Live) -> Result<Live, Error> {
    let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
    // Another client may write concurrently.
    for _ in 0..KEEP_TRIES {
        let Some(action) = maintenance::keep(&live.cluster, &live.raw) else { break };
        match shared.context.write(&action).await? {
            Outcome::Executed(_) => {
                tracing::info!(cluster = %name, "protected a request set with plain kubectl from removal by Flux");
            }
            Outcome::NotExecuted(Refusal::Conflict(_)) => {}
            outcome => {
                tracing::warn!(cluster = %name, ?outcome, "could not protect a request set with plain kubectl from removal by Flux");
                break;
            }
        }
        match read::live(&shared.context.client, &namespace, &name).await? {
            Some(fresh) if fresh.cluster.metadata.uid == live.cluster.metadata.uid => live = fresh,
            _ => break,
        }
    }
    Ok(live)
}

/// Publishes one Event and one log line for each new reason.
pub(super) async fn publish(
    shared: &Shared,
    live: &Live,
    step: &ServiceStep,
    places: &Places,
) -> Result<(), Error> {
    let before = live.cluster.status.as_ref();
    for (kind, condition) in step.conditions() {
        let Some(Condition { reason, message, .. }) = condition else { continue };
        if before
            .and_then(|status| status.condition(kind.as_str()))
            .is_some_and(|condition| condition.reason == *reason)
        {
            continue;
        }
        let member = step.service.as_ref().and_then(NodeLocalService::member_name);
        let member =
            member.or_else(|| maintenance::subject(&live.cluster)).map(|member_name| member_name.to_string());
        tracing::info!(
            namespace = live.cluster.namespace(),
            cluster = live.cluster.name_any(),
            member,
            condition = kind.as_str(),
            reason,
            "member maintenance"
        );
        let event = Event {
            regarding: target(&live.cluster),
            uid: live.cluster.metadata.uid.clone().unwrap_or_default(),
            warning: needs_manual_action(kind.as_str(), reason),
            reason: (*reason).to_owned(),
            note: places.name(message),
        };
        let outcome = shared.context.write(&Action::Event(event)).await?;
        if !outcome.executed() {
            tracing::debug!(?outcome, "event");
        }
    }
    Ok(())
}

/// Whether the reason requires manual action.
fn needs_manual_action(kind: &str, reason: &str) -> bool {
    explain(kind, reason).is_some_and(|explanation| explanation.urgency == Urgency::Act)
}

/// Performs the actions in order, and stops at the first that was not executed. It first reads the requests again, and
/// leaves one that has changed to the next reconcile.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    step: &ServiceStep,
    clients: &Clients<Endpoints>,
) -> Result<bool, Error> {
    // R7: the cluster's memory is locked for the whole reconcile, so only one task of this process changes its layout. Of
    // several GarageClusters that share a layout, only the Writer has such actions (F16).
    let (namespace, name) = (live.cluster.namespace().unwrap_or_default(), live.cluster.name_any());
    let Some(fresh) = read::live(&shared.context.client, &namespace, &name).await? else { return Ok(false) };
    if !live.has_same_requests(&fresh, Disruptive::Maintenance) {
        tracing::info!(cluster = %name, "the request changed during reconciliation; reconciling again");
        return Ok(true);
    }
    let replaced = step.service.as_ref().and_then(|maintenance| maintenance.replacement.as_ref());
    for action in &step.actions {
        let outcome = shared.context.perform(action, clients).await?;
        if let Outcome::Executed(Answer::Skipped(acked)) = &outcome
            && let Some(other) = acked.iter().find(|id| Some(**id) != replaced.map(|r| r.old_node_id))
        {
            // The layout history is authoritative, but another node was down at that moment.
            tracing::warn!(node = %other.short(), "skipping dead nodes also acknowledged the layout for a node other than the replaced one");
        }
        if !outcome.executed() {
            break;
        }
    }
    Ok(true)
}
