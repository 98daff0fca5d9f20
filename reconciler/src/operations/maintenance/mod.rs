//! Maintenance of one member's disk: a hold (`hold`) or a replacement (`refill`). At most one is in progress in a
//! cluster. This module decides which one a reconciliation handles, and gathers its inputs.

mod facts;
pub mod hold;
mod keep;
pub mod member;
pub mod refill;
mod requests;
#[cfg(test)]
mod tests;

use std::time::Duration;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster::{OUT_OF_SERVICE, REPLACE_IDENTITY};
#[cfg(test)]
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::conditions::{Condition, IdentityReplacedReason, OutOfServiceReason};
use holdfast_crds::reports::status::{
    NodeLocalService, ServiceOperation, ServicePhase as Phase, SpentRequests, Time,
};
use holdfast_crds::resources::v1beta2::GarageCluster;

use crate::act::Action;
use crate::backend;
pub(crate) use crate::backend::LiveObjects;
use crate::observe::KubernetesView;
use crate::site::members::disk_check::check_new_claims;
use crate::site::runtime::disk_check;

pub use crate::operations::maintenance::member::Input;
use hold::Annotation;
pub(crate) use keep::keep;
pub(crate) use requests::is_new;
use requests::{Requests, spent};

/// A precondition. The error says why it does not hold, in words that do not change between reconciles.
pub(crate) type Check = Result<(), String>;

/// What [`step`] decided.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ServiceStep {
    /// The next `status.nodeLocalService`; `None` removes it.
    pub service: Option<NodeLocalService>,
    /// The next `status.spentRequests`.
    pub spent: SpentRequests,
    /// `NodeLocalOutOfService`; `None` removes it.
    pub out_of_service: Option<Condition>,
    /// `NodeLocalIdentityReplaced`; `None` removes it.
    pub identity_replaced: Option<Condition>,
    /// Dry runs to perform before anything is written, after which the step is planned again. If empty, this step is final.
    pub checks: Vec<Action>,
    /// To be performed in this order after the status write has succeeded, until one is not executed.
    pub actions: Vec<Action>,
    /// The latest time for the next reconcile.
    pub wake_after: Option<Duration>,
}

/// The member of the operation in progress, or else of the current request.
pub(crate) fn subject(cluster: &GarageCluster) -> Option<MemberName> {
    let maintenance = cluster.service();
    if let Some(maintenance) = maintenance.filter(|maintenance| maintenance.is_under_way()) {
        return maintenance.member_name();
    }
    let spent = cluster.status.as_ref().and_then(|status| status.spent_requests.clone()).unwrap_or_default();
    let requests = Requests::read(cluster, &spent);
    let replace = requests.replace.as_ref().and_then(|request| request.as_ref().ok());
    if requests.hold.is_none()
        && replace.is_some()
        && maintenance.is_some_and(|maintenance| refill::is_answered(replace, maintenance))
    {
        // A completed request that stays in Git costs nothing.
        return None;
    }
    requests.member().cloned()
}

/// The member whose Node and Pods a reconcile reads live: the [`subject`], or its successor.
pub(crate) fn live_member(cluster: &GarageCluster) -> Option<MemberName> {
    let member = subject(cluster)?;
    let maintenance = cluster
        .service()
        .filter(|maintenance| !maintenance.is_hold() && maintenance.member_name().as_ref() == Some(&member));
    Some(maintenance.and_then(NodeLocalService::successor).unwrap_or(member))
}

/// H10: the member that must not be started, from the intent to stop it until its release. If the record was lost, it is the
/// member that the annotation names, as long as that is stopped. A hold that only waits keeps no member down: one that has run
/// since the request is started again.
pub(crate) fn held(kubernetes: &KubernetesView) -> Option<MemberName> {
    let cluster = &kubernetes.cluster;
    let maintenance = cluster.service();
    if let Some(maintenance) = maintenance.filter(|maintenance| maintenance.phase != Phase::Waiting) {
        return if maintenance.is_off() { maintenance.member_name() } else { None };
    }
    let member = Requests::read(cluster, &spent(kubernetes)).hold?.ok()?;
    let was_active = |maintenance: &NodeLocalService| {
        maintenance.activation_seen == Some(true) && maintenance.member_name().as_ref() == Some(&member)
    };
    if maintenance.is_some_and(was_active) {
        return None;
    }
    let is_stopped = backend::of(&member).is_stopped(kubernetes);
    is_stopped.then_some(member)
}

/// If a waiting replacement is withdrawn, the release of the preceding hold continues.
fn released_before(maintenance: &NodeLocalService) -> Option<NodeLocalService> {
    let only_waited = !maintenance.is_hold() && maintenance.phase == Phase::Waiting;
    (only_waited && maintenance.proven.is_some()).then(|| NodeLocalService {
        operation: ServiceOperation::OutOfService,
        phase: Phase::Restoring,
        successor_node: None,
        ..maintenance.clone()
    })
}

/// Plans one reconcile of the hold or of the replacement.
pub(crate) fn step(input: &Input<'_>, now: Time) -> ServiceStep {
    let cluster = &input.observation.kubernetes.cluster;
    // The removal of a dead member ends its released hold, which would otherwise start it again.
    let removed = cluster.removal_under_way().map(|removal| &removal.member);
    let previous = cluster
        .service()
        .filter(|maintenance| !maintenance.is_hold() || removed != Some(&maintenance.member()));
    let spent = spent(&input.observation.kubernetes);
    let requests = Requests::read(cluster, &spent);
    let returning = previous.filter(|_| requests.replace.is_none()).and_then(released_before);
    let previous = returning.as_ref().or(previous);
    let mut step = match previous.filter(|maintenance| maintenance.is_under_way()) {
        Some(maintenance) if !maintenance.is_hold() => refill_step(input, previous, &requests, now),
        Some(maintenance) => match (maintenance.member_name(), &requests.hold, &requests.replace) {
            // The disk was swapped, and its replacement is authorized now.
            (Some(member), None, Some(Ok(request)))
                if maintenance.phase == Phase::Restoring
                    && request.pair == member
                    && (facts::is_active_again(input, &member) || facts::is_gone(input, &member)) =>
            {
                refill_step(input, previous, &requests, now)
            }
            (Some(member), hold, _) => {
                let request = match hold {
                    None => Annotation::Absent,
                    Some(Ok(asked)) if *asked == member => Annotation::Matches,
                    Some(_) => Annotation::Differs,
                };
                hold_step(input, &member, maintenance, request, now)
            }
            // A record without a valid member name has no effect.
            (None, ..) => ServiceStep::default(),
        },
        None => match (&requests.hold, &requests.replace) {
            (Some(Ok(member)), _) => {
                let waiting = previous.filter(|maintenance| {
                    maintenance.is_hold()
                        && maintenance.phase == Phase::Waiting
                        && maintenance.member_name().as_ref() == Some(member)
                });
                let begun;
                let maintenance = if let Some(maintenance) = waiting {
                    maintenance
                } else {
                    begun = hold::begin(member, now);
                    &begun
                };
                hold_step(input, member, maintenance, Annotation::Matches, now)
            }
            (None, Some(Ok(_))) => refill_step(input, previous, &requests, now),
            // A finished operation stays on record. One that only waited is dropped with its request.
            _ => {
                let mut step = finished(input, previous);
                // A malformed request must get its own condition, not the result of the previous one.
                step.out_of_service.take_if(|_| requests.hold.is_some());
                step.identity_replaced.take_if(|_| requests.replace.is_some());
                step
            }
        },
    };
    // A request that is malformed, or set together with another, is never silently ignored.
    if let Some(Err(error)) = &requests.hold
        && step.out_of_service.is_none()
    {
        step.out_of_service = Some(Condition::no(OutOfServiceReason::Refused.as_str(), error.clone()));
    }
    if let Some(replace) = &requests.replace
        && step.identity_replaced.is_none()
    {
        let held = previous.filter(|_| requests.hold.is_none()).and_then(NodeLocalService::member_name);
        let (reason, message) = match (replace, held) {
            (Err(error), _) => (IdentityReplacedReason::Refused, error.clone()),
            (Ok(request), Some(held)) => (
                IdentityReplacedReason::WaitingForService,
                format!(
                    "the identity of {} is not replaced yet: the replacement waits until {held} is {}; see \
                     NodeLocalOutOfService for the reason",
                    request.pair,
                    if request.pair == held { "active again" } else { "InService" },
                ),
            ),
            (Ok(_), None) => (
                IdentityReplacedReason::Refused,
                format!(
                    "V2: the operator never acts on {REPLACE_IDENTITY} and a hold together; remove \
                     {OUT_OF_SERVICE} and wait until the member is released, or remove {REPLACE_IDENTITY}"
                ),
            ),
        };
        step.identity_replaced = Some(Condition::no(reason.as_str(), message));
    }
    let [hold, replace] = requests::reported(cluster, &spent);
    step.out_of_service = step.out_of_service.or(hold);
    step.identity_replaced = step.identity_replaced.or(replace);
    step.spent = spent;
    step
}

fn finished(input: &Input<'_>, previous: Option<&NodeLocalService>) -> ServiceStep {
    let Some(maintenance) = previous.filter(|maintenance| maintenance.phase != Phase::Waiting) else {
        return ServiceStep::default();
    };
    let Some(member) = maintenance.member_name() else { return ServiceStep::default() };
    let mut step = ServiceStep { service: Some(maintenance.clone()), ..ServiceStep::default() };
    if maintenance.is_hold() {
        step.out_of_service = Some(hold::in_service(&member).written());
    } else {
        // Without its request, a True is removed, because it would seem to answer the next request. A failure stays visible.
        let reported = maintenance
            .replacement
            .as_ref()
            .map(|done| refill::completed(&member, done, &input.observation.garage));
        step.identity_replaced = reported.filter(|reported| !reported.is_true()).map(Condition::written);
    }
    step
}

fn hold_step(
    input: &Input<'_>,
    member: &MemberName,
    maintenance: &NodeLocalService,
    request: Annotation,
    now: Time,
) -> ServiceStep {
    let facts = facts::of_hold(input, member, maintenance, request, now);
    let step = hold::plan(&facts, maintenance);
    ServiceStep {
        service: step.service,
        spent: SpentRequests::default(),
        out_of_service: step.condition.map(Condition::written),
        identity_replaced: None,
        checks: Vec::new(),
        actions: step.actions,
        wake_after: step.wake_after,
    }
}

fn refill_step(
    input: &Input<'_>,
    previous: Option<&NodeLocalService>,
    requests: &Requests,
    now: Time,
) -> ServiceStep {
    let request = requests.replace.as_ref().and_then(|request| request.as_ref().ok());
    let member =
        previous.filter(|maintenance| maintenance.is_under_way()).and_then(NodeLocalService::member_name);
    let Some(member) = member.or_else(|| request.map(|request| request.pair.clone())) else {
        return finished(input, previous);
    };
    let mut allowed = facts::allowed(input);
    if !previous.is_some_and(|it| it.is_under_way() && !it.is_hold()) {
        allowed = allowed.and_then(|()| check_new_claims(&input.observation.kubernetes, &member));
    }
    let facts = refill::read(input, &member, request, previous, allowed, now);
    let mut step = refill::step(&facts, previous);
    // N150: the replacement ends only once the old disk can no longer start.
    let ending = previous.filter(|maintenance| maintenance.phase == Phase::RepairingPins);
    if let Some(old) = ending.and_then(|maintenance| Some(maintenance.replacement.as_ref()?.old_node_id))
        && input.settings.manage
        && input.settings.own_image.is_some()
        && step.service.as_ref().is_some_and(|next| next.phase == Phase::Completed)
        && let Some(why) = disk_check::admits(old, &input.observation.kubernetes)
    {
        let message = format!("the replacement of {member} has not ended, because {why}");
        step.service = ending.cloned();
        step.condition = Some(Condition::no(IdentityReplacedReason::RepairingPins, message));
    }
    ServiceStep {
        service: step.service,
        spent: SpentRequests::default(),
        out_of_service: None,
        identity_replaced: step.condition.map(Condition::written),
        checks: step.checks,
        actions: step.actions,
        wake_after: step.wake_after,
    }
}
