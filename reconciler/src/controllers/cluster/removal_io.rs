//! The I/O of a removal: writes its status, publishes its Events and performs its actions.

use holdfast_crds::conditions::ConditionType;
use holdfast_crds::explain::{Urgency, explain};
use kube::ResourceExt as _;

use super::read::{Live, target};
use super::{Error, Shared};
use crate::act::{Action, Clients, Endpoints, Event};
use crate::maintenance::removal::Outcome;
use crate::node_names::Places;
use crate::status::Parts;

/// Puts the outcome into the one status write of this reconciliation.
pub(super) fn add_to_status(outcome: &Outcome, parts: &mut Parts) -> Result<(), Error> {
    parts.remember("memberRemoval", outcome.record.as_ref()).map_err(Error::Status)?;
    parts.set_or_remove(ConditionType::MemberRemoved, outcome.condition.clone());
    Ok(())
}

/// Publishes a new reason, then performs the actions up to the first that fails. Returns whether the next step is due at once.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    outcome: &Outcome,
    clients: &Clients<Endpoints>,
    places: &Places,
) -> Result<bool, Error> {
    for action in &outcome.actions {
        if !shared.context.perform(action, clients).await?.executed() {
            break;
        }
    }
    let kind = ConditionType::MemberRemoved.as_str();
    let before = live.cluster.status.as_ref().and_then(|status| status.condition(kind));
    let is_new = |reason: &str| before.is_none_or(|before| before.reason != reason);
    let Some(condition) = outcome.condition.as_ref().filter(|it| is_new(it.reason.as_str())) else {
        return Ok(!outcome.actions.is_empty());
    };
    let reason = condition.reason.as_str();
    tracing::info!(
        namespace = live.cluster.namespace(),
        cluster = live.cluster.name_any(),
        reason,
        "member removal"
    );
    let event = Event {
        regarding: target(&live.cluster),
        uid: live.cluster.uid().unwrap_or_default(),
        warning: explain(kind, reason).is_some_and(|it| it.urgency == Urgency::Act),
        reason: reason.to_owned(),
        note: places.name(&condition.message),
    };
    shared.context.write(&Action::Event(event)).await?;
    Ok(true)
}
