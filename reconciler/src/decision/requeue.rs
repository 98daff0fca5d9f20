//! When the next reconcile is due.

use std::time::Duration;

use holdfast_crds::reports::conditions::{Condition, ConditionType};
use holdfast_crds::reports::status::{Phase, Time};
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::SignedDuration;

use super::{Decision, Plans, proofs};
use crate::controller_runtime::requeue::{ACTIVE, AFTER_ACTION};
use crate::operations::proof::{self, Timings};

/// The longest time between two observations of gateways. It adds to the time for which a revoked key may work.
const CALM_GATEWAYS: Duration = Duration::from_secs(15);

impl Decision {
    /// Whether the status write alone lets an operation take its next step.
    fn has_advanced(&self, cluster: &GarageCluster) -> bool {
        let Plans { site, removal, factor, rpc_secret, .. } = &self.plans;
        removal
            .condition
            .as_ref()
            .is_some_and(|next| !cluster.has_reason(ConditionType::MemberRemoved, next.reason))
            || factor
                .record
                .as_ref()
                .is_some_and(|next| cluster.factor_change().is_none_or(|it| it.phase != next.phase))
            || rpc_secret.actions.is_empty() && rpc_secret.record.as_ref() != cluster.rpc_secret_change()
            || self.disk.kept_volumes.is_some()
            || !site.recovered.is_empty()
    }

    /// The longest delay; `None` for an idle site. `cluster` and `now` are those of the decision.
    pub(crate) fn requeue(
        &self,
        has_acted: bool,
        cluster: &GarageCluster,
        timings: &Timings,
        now: Time,
    ) -> Option<Duration> {
        let plans = &self.plans;
        let of_operation = if has_acted || self.has_advanced(cluster) || !plans.is_evaluated {
            Some(AFTER_ACTION)
        } else {
            plans.maintenance.wake_after.or(is_active(plans, now).then_some(ACTIVE))
        };
        let own = if of_operation.is_some() {
            [
                of_operation,
                proof::next_look(proofs::stored(cluster), plans.proof.redundancy.as_ref(), now, timings),
                None,
            ]
        } else {
            [
                plans.site.wake_after.map(SignedDuration::unsigned_abs),
                plans.catch_up.as_ref().and_then(|it| it.wake_after),
                plans.rollout.as_ref().and_then(|it| it.wake_after),
            ]
        };
        let gateways = plans.gateways.as_ref().filter(|it| it.are_run);
        let others = [
            self.disk.wake_after,
            self.copy_wakes_after,
            (!plans.image_trials.is_empty()).then_some(AFTER_ACTION),
            plans.federation.as_ref().map(|it| it.wake_after),
            gateways.map(|it| if it.step.is_calm { CALM_GATEWAYS } else { ACTIVE }),
        ];
        own.into_iter().chain(others).flatten().min()
    }
}

fn is_active(plans: &Plans, now: Time) -> bool {
    let verification = plans.proof.redundancy.as_ref().and_then(|it| it.verification.as_ref());
    verification.is_some_and(|it| it.phase.is_active() || it.phase == Phase::Partial)
        || plans.scrubs.step.is_active(now)
        || plans.removal.is_open()
        || plans.factor.record.as_ref().is_some_and(|change| change.phase.is_open())
        || plans.rpc_secret.is_open()
        || !plans.site.condition.as_ref().is_none_or(Condition::is_true)
}
