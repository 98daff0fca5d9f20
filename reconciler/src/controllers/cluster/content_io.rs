//! The actions and Events of the members' health and of the proof of content.

use holdfast_crds::text::units::count;
use kube::ResourceExt as _;

use super::read::{Live, target};
use super::{Error, Shared};
use crate::act::{Action, Clients, Endpoints, Event};
use crate::decision::proofs::Scrubs;
use crate::node_names::Places;

/// Sends the command to the scrub worker, and reports new corrupt blocks. Returns whether a command was sent.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    decision: &Scrubs,
    clients: impl FnOnce() -> Clients<Endpoints>,
    places: &Places,
) -> Result<bool, Error> {
    let before = live.cluster.status.as_ref().map_or(&[][..], |status| &status.member_health);
    for record in &decision.health {
        // Without a stored record, as under a CRD that prunes it, the same blocks would be reported in every reconcile.
        let Some(known) = before.iter().find(|known| known.node_id == record.node_id) else { continue };
        let Some(total) = record.corrupt_blocks.filter(|total| *total > known.corrupt_blocks.unwrap_or(0))
        else {
            continue;
        };
        let note = format!(
            "Node {} has found {} so far. Garage fetches each again from another node, but the disk may be failing. See \
             'Corrupt blocks' in the manual",
            record.node_id.short(),
            count(total, "corrupt block")
        );
        let event = Event {
            regarding: target(&live.cluster),
            uid: live.cluster.metadata.uid.clone().unwrap_or_default(),
            warning: true,
            reason: "CorruptBlocks".to_owned(),
            note: places.name(&note),
        };
        shared.context.write(&Action::Event(event)).await?;
    }
    let Some(action) = &decision.step.action else { return Ok(false) };
    let outcome = shared.context.perform(action, &clients()).await?;
    tracing::info!(cluster = %live.cluster.name_any(), action = action.name(), ?outcome, "scrub command");
    Ok(true)
}
