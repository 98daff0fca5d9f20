//! The I/O of a removal: publishes its Events and performs its actions.

use holdfast_crds::reports::conditions::ConditionType;

use super::read::Live;
use super::{Error, Shared, events};
use crate::act::{Clients, Endpoints};
use crate::node_names::Places;
use crate::operations::removal::Outcome;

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
    let kind = (ConditionType::MemberRemoved, "");
    let is_new = events::publish_new_reason(shared, live, kind, outcome.condition.as_ref(), places).await?;
    Ok(is_new || !outcome.actions.is_empty())
}
