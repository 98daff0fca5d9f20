//! The Event that announces a new reason of an operation's condition.

use holdfast_crds::reports::conditions::{Condition, ConditionType, cut};
use holdfast_crds::reports::explain::{Urgency, explain};
use kube::ResourceExt as _;

use super::read::{Live, target};
use super::{Error, Shared};
use crate::act::{Action, Event};
use crate::node_names::Places;

/// The API server refuses a longer note.
const NOTE_MAX: usize = 1000;

/// Returns whether the reason is new. That of the Event begins with `prefix`.
pub(super) async fn publish_new_reason(
    shared: &Shared,
    live: &Live,
    (kind, prefix): (ConditionType, &str),
    condition: Option<&Condition<impl Copy + Into<&'static str>>>,
    places: &Places,
) -> Result<bool, Error> {
    let before = live.cluster.status.as_ref().and_then(|status| status.condition(kind.as_str()));
    let condition = condition.map(|it| (it.reason.into(), &it.message));
    let Some((reason, message)) =
        condition.filter(|(reason, _)| before.is_none_or(|it| it.reason != *reason))
    else {
        return Ok(false);
    };
    let (namespace, cluster) = (live.cluster.namespace(), live.cluster.name_any());
    tracing::info!(namespace, cluster, condition = kind.as_str(), reason, "new reason");
    let event = Event {
        regarding: target(&live.cluster),
        uid: live.cluster.uid().unwrap_or_default(),
        warning: explain(kind.as_str(), reason).is_some_and(|it| it.urgency == Urgency::Act),
        reason: format!("{prefix}{reason}"),
        note: cut(places.name(message), NOTE_MAX),
    };
    shared.context.write(&Action::Event(event)).await?;
    Ok(true)
}
