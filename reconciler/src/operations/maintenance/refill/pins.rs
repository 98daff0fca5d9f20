//! Updates the records in an order that can resume after a crash at any point: Node, recovery pin, status (R9).

use std::time::Duration;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::IdentityReplacedReason as Reason;
use holdfast_crds::reports::status::{NodeLocalService, Replacement, ServicePhase as Phase};

use super::{Condition, Facts, Pins, RefillStep, Write, completed};
use crate::observe::Core;

impl Pins {
    /// Every write, in order.
    pub(super) fn all(&self) -> impl Iterator<Item = &Write> {
        [&self.move_node, &self.move_pin, &self.move_status].into_iter()
    }

    /// The first record that does not name the identity.
    fn due(&self, new: NodeId) -> Option<&Write> {
        if self.node != [Some(new), Some(new)] {
            Some(&self.move_node)
        } else if self.pin != Some(new) {
            Some(&self.move_pin)
        } else if self.status != Some(new) {
            Some(&self.move_status)
        } else {
            None
        }
    }
}

/// One write in each reconcile, after a dry run. If another webhook refuses it, that is reported.
pub(super) fn repair(facts: &Facts<'_>, maintenance: &NodeLocalService, intent: &Replacement) -> RefillStep {
    let mut step = RefillStep {
        service: Some(maintenance.clone()),
        wake_after: Some(Duration::from_secs(2)),
        ..RefillStep::default()
    };
    let says = |what: &str| format!("the operator is recording the new identity of {}{what}", facts.pair);
    let Some(new) = intent.new_node_id else {
        step.condition = Some(Condition::no(
            Reason::RepairingPins,
            says(", but status.nodeLocalService.replacement lacks it: restore the status"),
        ));
        return step;
    };
    // An external change of the roles is reported and not undone, and no pin moves.
    let has_role = |core: &Core, id: NodeId| core.layout.roles.contains_key(&id);
    match &facts.garage.core {
        Ok(core) if has_role(core, intent.old_node_id) => {
            if let Some(reverted) = super::apply::revert(facts, maintenance, core, intent) {
                return reverted;
            }
            step.condition = Some(super::reappeared(&facts.pair, intent.old_node_id));
            return step;
        }
        // Without a version of its own only the records move.
        Ok(core) if !has_role(core, new) && intent.layout_version.is_some() => {
            step.condition = Some(Condition::no(
                Reason::WaitingForLayoutRoles,
                says(", but another client removed its role from the layout; assign the role again"),
            ));
            return step;
        }
        Ok(_) => {}
        Err(why) => {
            step.condition = Some(Condition::no(
                Reason::RepairingPins,
                says(&format!(", but the Garage Admin API does not answer ({})", why.what)),
            ));
            return step;
        }
    }
    let due = match (&facts.successor, &facts.pins) {
        (Some(_), _) => facts.left.first(),
        (None, Ok(pins)) => pins.due(new),
        (None, Err(why)) => {
            step.condition = Some(Condition::no(Reason::RepairingPins, says(&format!(", but {why}"))));
            return step;
        }
    };
    let Some(write) = due else {
        let mut next = maintenance.clone();
        next.phase = Phase::Completed;
        next.phase_started_at = Some(facts.now);
        next.garage_node_id = Some(new);
        next.proven = None;
        let mut done = intent.clone();
        done.completed_at = Some(facts.now);
        step.condition = Some(completed(&facts.pair, &done, facts.garage));
        next.replacement = Some(done);
        step.service = Some(next);
        return step;
    };
    match (&facts.free, &facts.dry_run) {
        (Err(why), _) => {
            step.condition =
                Some(Condition::no(Reason::RepairingPins, says(&format!(", but waits while {why}"))));
        }
        (Ok(()), None) => step.checks.push(write.action(true)),
        (Ok(()), Some(Err(why))) => {
            step.condition = Some(Condition::no(
                Reason::PinWriteRefused,
                says(&format!(", but a write is refused ({why}); fix the cause")),
            ));
        }
        (Ok(()), Some(Ok(()))) => {
            step.condition = Some(Condition::no(Reason::RepairingPins, says("")));
            step.actions.push(write.action(false));
        }
    }
    step
}
