//! The Events of a reconcile. Each follows from a difference between the stored status and the next one.

use holdfast_crds::reports::conditions::{
    Condition, ConditionType, DisksReason, FactorReason, OldTokenReason, PoolsReason, RolloutReason,
};
use holdfast_crds::reports::details::FailedDisk;
use holdfast_crds::reports::explain::{Urgency, explain};
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::text::units::count;

use super::{Input, Plans};
use crate::act::{Action, Event};
use crate::node_names::Places;
use crate::site::report::disks;
use crate::status::NextStatus;

/// The conditions that get an Event for each new reason, and how the reason of that Event begins.
const ANNOUNCED: [(ConditionType, &str); 8] = [
    (ConditionType::NodeLocalOutOfService, ""),
    (ConditionType::NodeLocalIdentityReplaced, ""),
    (ConditionType::MemberRemoved, ""),
    (ConditionType::GatewaysReady, "Gateways"),
    (ConditionType::RpcSecretChanged, "RpcSecret"),
    (ConditionType::FederationReady, "Federation"),
    (ConditionType::DiskReplaced, "DiskReplacement"),
    (ConditionType::CopiedOffSite, "Copy"),
];

pub(super) fn of_new_reasons(cluster: &GarageCluster, next: &NextStatus, places: &Places) -> Vec<Action> {
    let event = |(kind, prefix): (ConditionType, &str)| {
        let new = next.conditions.get(kind.as_str()).filter(|it| cluster.reason(kind) != Some(it.reason))?;
        let warning = explain(kind.as_str(), new.reason).is_some_and(|it| it.urgency == Urgency::Act);
        Some(Action::Event(Event::new(
            cluster,
            warning,
            format!("{prefix}{}", new.reason),
            places.name(&new.message),
        )))
    };
    ANNOUNCED.into_iter().filter_map(event).collect()
}

pub(super) fn of_plans(input: &Input<'_>, plans: &Plans, next: &NextStatus, places: &Places) -> Vec<Action> {
    let cluster = input.cluster();
    let mut events = Vec::new();
    let mut add = |warning, reason: &str, note: &str| {
        events.push(Event::new(cluster, warning, reason.to_owned(), places.name(note)));
    };
    if let Some(rollout) = &plans.rollout
        && let Condition { reason, message, .. } = &rollout.condition
        && (rollout.delete.is_some()
            || cluster.reason(ConditionType::StorageRolloutReady).is_some_and(|it| it != reason.as_str()))
    {
        add(*reason == RolloutReason::Refused, reason.as_str(), message);
    }
    if let Some(Condition { reason, message, .. }) = &plans.site.condition
        && matches!(reason, PoolsReason::DiskRefused | PoolsReason::BlocksWithoutMetadata)
        && cluster.reason(ConditionType::NodeLocalPoolsReady) != Some(reason.as_str())
    {
        add(true, reason.as_str(), message);
    }
    if let Some(Condition { reason, message, .. }) = &plans.factor.condition
        && (plans.factor.record.as_ref().map(|it| it.phase) != cluster.factor_change().map(|it| it.phase)
            || cluster.reason(ConditionType::ReplicationFactorRaised) != Some(reason.as_str()))
    {
        add(
            matches!(reason, FactorReason::Refused | FactorReason::Stalled),
            &format!("Factor{}", reason.as_str()),
            message,
        );
    }
    let is_new = |disk: &FailedDisk| !cluster.failed_disks().contains(disk);
    for of_member in super::status::failed_disks(input)
        .chunk_by(|a, b| a.member == b.member)
        .filter(|it| it.iter().any(is_new))
    {
        add(true, DisksReason::DiskFailed.as_str(), &disks::describe(input.view(), of_member));
    }
    // Without a stored record, as under a CRD that prunes it, the same blocks would be reported in every reconcile.
    for known in cluster.status.iter().flat_map(|status| &status.member_health) {
        let total = plans
            .scrubs
            .health
            .iter()
            .find(|it| it.node_id == known.node_id)
            .and_then(|it| it.corrupt_blocks);
        if let Some(total) = total.filter(|total| *total > known.corrupt_blocks.unwrap_or(0)) {
            let note = format!(
                "Node {} has found {} so far. Garage fetches each again from another node, but the disk may be failing. See \
                 'Corrupt blocks' in the manual",
                known.node_id.short(),
                count(total, "corrupt block")
            );
            add(true, "CorruptBlocks", &note);
        }
    }
    events.extend(plans.rollout.as_ref().and_then(|it| token_event(cluster, it.old_token.as_ref())));
    of_new_reasons(cluster, next, places).into_iter().chain(events.into_iter().map(Action::Event)).collect()
}

/// An Event when `OldTokenAccepted` appears, changes its reason or is removed.
fn token_event(cluster: &GarageCluster, condition: Option<&Condition<OldTokenReason>>) -> Option<Event> {
    let kind = ConditionType::OldTokenAccepted;
    let (reason, note) = match condition {
        Some(condition) => (kind.as_str(), condition.message.as_str()),
        None => ("TokensCurrent", "no member accepts an old admin or metrics token any more"),
    };
    let warning = condition.is_some_and(|it| it.reason != OldTokenReason::RollingOut);
    (cluster.reason(kind) != condition.map(|it| it.reason.as_str()))
        .then(|| Event::new(cluster, warning, reason.to_owned(), note.to_owned()))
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
