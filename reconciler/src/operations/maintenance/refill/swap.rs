//! The layout change of a replacement, for a caller that has no Kubernetes objects to update (R26). Pure.
//!
//! It runs the operator's preconditions and steps, and ends where the operator would begin to update its records.

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::reports::conditions::IdentityReplacedReason as Reason;
use holdfast_crds::reports::status::{NodeLocalService, Replacement, ServicePhase as Phase, Time};
use serde::{Deserialize, Serialize};

use super::{Facts, NewProcess, Successor, Waits, apply, begin, preconditions};
use crate::act::Action;
use crate::observe::{GarageView, Role};

/// One observation.
#[derive(Debug)]
pub struct Swap<'a> {
    /// The time of the observation.
    pub now: Time,
    /// What Garage reported, with each node's own view.
    pub garage: &'a GarageView,
    /// The node's host name or IPv4 address, for messages.
    pub name: &'a str,
    /// The replication factor.
    pub factor: usize,
    /// The process that answered at the node's address, or why none did.
    pub process: Result<NewProcess, String>,
}

/// What the caller saves before it performs an action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Intent {
    /// Whether two nodes are known to have the new layout version.
    pub applied: bool,
    /// The identities and versions.
    pub replacement: Replacement,
}

/// The result of [`Swap::step`].
#[derive(Debug, Clone, PartialEq)]
pub struct SwapStep {
    /// To be saved before the actions are performed.
    pub intent: Intent,
    /// How far the swap is.
    pub stage: Stage,
    /// What it is doing or waiting for.
    pub why: Waits,
    /// To be performed in order, until one is not executed.
    pub actions: Vec<Action>,
}

/// How far a swap is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// A precondition no longer holds, and nothing was staged or applied. The intent may be dropped.
    NotBegun,
    /// The layout may have changed, and has not settled.
    UnderWay,
    /// The new identity has the role, and the layout has settled.
    Settled,
}

impl Intent {
    /// For a swap that is already in the layout, whoever applied it (R11).
    pub const fn adopted(old: NodeId, new: NodeId) -> Self {
        Self { applied: false, replacement: preconditions::swapped(old, new, None) }
    }
}

impl Swap<'_> {
    /// The intent to replace `old` and the role that the new identity would get, or the first unmet precondition.
    pub fn plan(&self, old: NodeId) -> Result<(Intent, Role), Waits> {
        let planned = preconditions::check(&self.facts(old)?, old, None)?;
        let role = planned.changes.into_iter().find_map(|change| change.role);
        let role = role.ok_or_else(|| (Reason::WaitingForOldIdentity, "it has no role".to_owned()))?;
        let replacement = Replacement {
            base_layout_version: Some(planned.base),
            ..preconditions::swapped(old, planned.new, None)
        };
        Ok((Intent { applied: false, replacement }, role))
    }

    /// The next step of a saved intent.
    pub fn step(&self, intent: &Intent) -> Result<SwapStep, Waits> {
        Ok(self.step_with(&self.facts(intent.replacement.old_node_id)?, intent))
    }

    /// F18: plans and applies the swap for another site, which has chosen the new role.
    pub(crate) fn apply_with(&self, old: NodeId, role: Role) -> Result<SwapStep, Waits> {
        let mut facts = self.facts(old)?;
        facts.successor = Some(Ok(Successor { pair: facts.pair.clone(), role }));
        let planned = preconditions::check(&facts, old, None)?;
        let replacement = Replacement {
            base_layout_version: Some(planned.base),
            ..preconditions::swapped(old, planned.new, None)
        };
        Ok(self.step_with(&facts, &Intent { applied: false, replacement }))
    }

    fn step_with(&self, facts: &Facts<'_>, intent: &Intent) -> SwapStep {
        let mut replacement = intent.replacement.clone();
        // An adopted swap has no base, and never applies a version.
        let is_applying = !intent.applied && replacement.base_layout_version.is_some();
        let maintenance = NodeLocalService {
            phase: if is_applying { Phase::Applying } else { Phase::Settling },
            replacement: Some(replacement.clone()),
            ..begin(&facts.pair, self.now)
        };
        let step = if is_applying {
            apply::applying(facts, &maintenance, &replacement)
        } else {
            apply::settling(facts, &maintenance, &replacement)
        };
        let next = step.service.unwrap_or(maintenance);
        replacement = next.replacement.unwrap_or(replacement);
        let (stage, applied) = match next.phase {
            Phase::Waiting => (Stage::NotBegun, false),
            Phase::RepairingPins => (Stage::Settled, true),
            phase => (Stage::UnderWay, phase == Phase::Settling),
        };
        let why = step
            .condition
            .map_or((Reason::Applying, String::new()), |reported| (reported.reason, reported.message));
        SwapStep { intent: Intent { applied, replacement }, stage, why, actions: step.actions }
    }

    fn facts(&self, old: NodeId) -> Result<Facts<'_>, Waits> {
        let role = self.garage.core.as_ref().ok().and_then(|core| core.layout.roles.get(&old));
        let member = role
            .and_then(|role| MemberName::of_tags(&role.tags))
            .or_else(|| MemberName::on_claims(self.name))
            .or_else(|| MemberName::on_claims(&old.short()));
        Ok(Facts {
            now: self.now,
            pair: member.ok_or_else(|| (Reason::Refused, format!("{} is not a valid name", old.short())))?,
            request: None,
            allowed: Ok(()),
            free: Ok(()),
            garage: self.garage,
            factor: self.factor,
            successor: None,
            left: Vec::new(),
            process: self.process.clone(),
            pod_uid: None,
            used_by: None,
            old_disk: None,
            rpc_tag: None,
            pools_managed: false,
            introduce_at: None,
            pins: Err("there are no records to update".to_owned()),
            dry_run: None,
        })
    }
}
