//! Maintenance of one member's disk: a hold (`hold`) or a replacement (`refill`). At most one is in progress in a
//! cluster. This module decides which one a reconciliation handles, and gathers its inputs.

mod facts;
pub mod hold;
mod keep;
pub mod member;
pub mod refill;
pub(crate) mod removal;
mod requests;
#[cfg(test)]
mod tests;

use std::time::Duration;

use holdfast_crds::conditions::{Condition, ConditionType, IdentityReplacedReason, OutOfServiceReason};
use holdfast_crds::ids::Pair;
use holdfast_crds::names::annotation::cluster::{OUT_OF_SERVICE, REPLACE_IDENTITY};
use holdfast_crds::status::{NodeLocalService, ServiceOperation, ServicePhase as Phase, SpentRequests, Time};
use holdfast_crds::v1beta2::GarageCluster;

use crate::act::Action;
use crate::backend;
use crate::observe::KubernetesView;

pub use crate::maintenance::member::{Input, Pairs, absent, left_alone, live, with_members};
use hold::Annotation;
pub use keep::keep;
use requests::{Requests, spent};

/// A precondition. The error says why it does not hold, in words that do not change between reconciles.
pub(crate) type Check = Result<(), String>;

/// What [`step`] decided.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ServiceStep {
    /// The next `status.nodeLocalService`; `None` removes it.
    pub service: Option<NodeLocalService>,
    /// The next `status.spentRequests`.
    pub spent: SpentRequests,
    /// `NodeLocalOutOfService`; `None` removes it.
    pub out_of_service: Option<Condition>,
    /// `NodeLocalIdentityReplaced`; `None` removes it.
    pub identity_replaced: Option<Condition>,
    /// Dry runs to be performed before anything is written; then the step is asked again. Empty: it stands.
    pub checks: Vec<Action>,
    /// To be done in this order after the status was written, if it stood; the first that was not executed
    /// ends the row.
    pub actions: Vec<Action>,
    /// Another pass is due then at the latest.
    pub wake_after: Option<Duration>,
}

impl ServiceStep {
    /// The conditions by type; `None` removes one.
    pub fn conditions(&self) -> [(ConditionType, Option<&Condition>); 2] {
        [
            (ConditionType::NodeLocalOutOfService, self.out_of_service.as_ref()),
            (ConditionType::NodeLocalIdentityReplaced, self.identity_replaced.as_ref()),
        ]
    }
}

/// The pair that a pass must look at closely: of the service under way, else of the request that stands.
pub fn subject(cluster: &GarageCluster) -> Option<Pair> {
    let service = cluster.service();
    if let Some(service) = service.filter(|service| service.is_under_way()) {
        return service.pair();
    }
    let spent = cluster.status.as_ref().and_then(|status| status.spent_requests.clone()).unwrap_or_default();
    let requests = Requests::read(cluster, &spent);
    let replace = requests.replace.as_ref().and_then(|request| request.as_ref().ok());
    if requests.hold.is_none()
        && replace.is_some()
        && service.is_some_and(|service| refill::is_answered(replace, service))
    {
        // A completed request that stays in Git costs nothing.
        return None;
    }
    requests.pair().cloned()
}

/// The pair whose Node and Pods a pass reads live: the subject, or the member that takes the role over from it.
pub fn looked_at(cluster: &GarageCluster) -> Option<Pair> {
    let pair = subject(cluster)?;
    let service =
        cluster.service().filter(|service| !service.is_hold() && service.pair().as_ref() == Some(&pair));
    Some(service.and_then(NodeLocalService::successor).unwrap_or(pair))
}

/// H10: the pair that ordinary activation leaves alone: from the intent to deactivate it until it is released; and
/// where the record was lost, the pair that the annotation names as long as it is stopped. A hold that only waits keeps
/// nobody down: a member that ran since it was requested is started again.
pub fn held(kubernetes: &KubernetesView) -> Option<Pair> {
    let cluster = &kubernetes.cluster;
    let service = cluster.service();
    if let Some(service) = service.filter(|service| service.phase != Phase::Waiting) {
        return if service.is_off() { service.pair() } else { None };
    }
    let pair = Requests::read(cluster, &spent(kubernetes)).hold?.ok()?;
    let was_active = |service: &NodeLocalService| {
        service.activation_seen == Some(true) && service.pair().as_ref() == Some(&pair)
    };
    if service.is_some_and(was_active) {
        return None;
    }
    let is_stopped = backend::of(&pair).is_stopped(kubernetes);
    is_stopped.then_some(pair)
}

/// A replacement that only waited and was withdrawn leaves its member where the hold before it left it.
fn released_before(service: &NodeLocalService) -> Option<NodeLocalService> {
    let only_waited = !service.is_hold() && service.phase == Phase::Waiting;
    (only_waited && service.proven.is_some()).then(|| NodeLocalService {
        operation: ServiceOperation::OutOfService,
        phase: Phase::Restoring,
        successor_node: None,
        ..service.clone()
    })
}

/// Plans one pass of the hold or of the refill.
pub fn step(input: &Input<'_>, now: Time) -> ServiceStep {
    let cluster = &input.observation.kubernetes.cluster;
    // The removal of a dead member ends its released hold, which would otherwise start it again.
    let removed = cluster.removal_under_way().map(|removal| &removal.member);
    let previous =
        cluster.service().filter(|service| !service.is_hold() || removed != Some(&service.member()));
    let spent = spent(&input.observation.kubernetes);
    let requests = Requests::read(cluster, &spent);
    let returning = previous.filter(|_| requests.replace.is_none()).and_then(released_before);
    let previous = returning.as_ref().or(previous);
    let mut step = match previous.filter(|service| service.is_under_way()) {
        Some(service) if !service.is_hold() => refill_step(input, previous, &requests, now),
        Some(service) => match (service.pair(), &requests.hold, &requests.replace) {
            // The disk was swapped, and its replacement is authorized now.
            (Some(pair), None, Some(Ok(request)))
                if service.phase == Phase::Restoring
                    && request.pair == pair
                    && (facts::is_active_again(input, &pair) || facts::is_gone(input, &pair)) =>
            {
                refill_step(input, previous, &requests, now)
            }
            (Some(pair), hold, _) => {
                let request = match hold {
                    None => Annotation::Absent,
                    Some(Ok(asked)) if *asked == pair => Annotation::Matches,
                    Some(_) => Annotation::Differs,
                };
                hold_step(input, &pair, service, request, now)
            }
            // A record that names nobody holds nobody.
            (None, ..) => ServiceStep::default(),
        },
        None => match (&requests.hold, &requests.replace) {
            (Some(Ok(pair)), _) => {
                let waiting = previous.filter(|service| {
                    service.is_hold()
                        && service.phase == Phase::Waiting
                        && service.pair().as_ref() == Some(pair)
                });
                let begun;
                let service = if let Some(service) = waiting {
                    service
                } else {
                    begun = hold::begin(pair, now);
                    &begun
                };
                hold_step(input, pair, service, Annotation::Matches, now)
            }
            (None, Some(Ok(_))) => refill_step(input, previous, &requests, now),
            // What is finished stays on record; what only waited is forgotten with its request.
            _ => {
                let mut step = finished(input, previous);
                // Of a request that is not understood the condition is due, not what the one before it came to.
                step.out_of_service.take_if(|_| requests.hold.is_some());
                step.identity_replaced.take_if(|_| requests.replace.is_some());
                step
            }
        },
    };
    // A request that cannot be understood, or that stands beside another, is never silently ignored.
    if let Some(Err(error)) = &requests.hold
        && step.out_of_service.is_none()
    {
        step.out_of_service = Some(Condition::no(OutOfServiceReason::Refused.as_str(), error.clone()));
    }
    if let Some(replace) = &requests.replace
        && step.identity_replaced.is_none()
    {
        let held = previous.filter(|_| requests.hold.is_none()).and_then(NodeLocalService::pair);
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
    let [hold, replace] = requests::said(cluster, &spent);
    step.out_of_service = step.out_of_service.or(hold);
    step.identity_replaced = step.identity_replaced.or(replace);
    step.spent = spent;
    step
}

fn finished(input: &Input<'_>, previous: Option<&NodeLocalService>) -> ServiceStep {
    let Some(service) = previous.filter(|service| service.phase != Phase::Waiting) else {
        return ServiceStep::default();
    };
    let Some(pair) = service.pair() else { return ServiceStep::default() };
    let mut step = ServiceStep { service: Some(service.clone()), ..ServiceStep::default() };
    if service.is_hold() {
        step.out_of_service = Some(hold::in_service(&pair).written());
    } else {
        // Its request is gone, so a True goes too: it would seem to answer the next one. What went wrong stays visible.
        let said = service
            .replacement
            .as_ref()
            .map(|done| refill::completed(&pair, done, &input.observation.garage));
        step.identity_replaced = said.filter(|said| !said.is_true()).map(Condition::written);
    }
    step
}

fn hold_step(
    input: &Input<'_>,
    pair: &Pair,
    service: &NodeLocalService,
    request: Annotation,
    now: Time,
) -> ServiceStep {
    let facts = facts::of_hold(input, pair, service, request, now);
    let step = hold::plan(&facts, service);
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
    let pair = previous.filter(|service| service.is_under_way()).and_then(NodeLocalService::pair);
    let Some(pair) = pair.or_else(|| request.map(|request| request.pair.clone())) else {
        return finished(input, previous);
    };
    let facts = refill::read(input, &pair, request, previous, facts::allowed(input), now);
    let step = refill::step(&facts, previous);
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
