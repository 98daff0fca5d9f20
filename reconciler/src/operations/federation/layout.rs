//! F16 and F18: every change of a federation's layout passes here. Pure.

use holdfast_crds::operations::federation::{SiteReport, Swap};
use holdfast_crds::reports::conditions::{Condition, IdentityReplacedReason};
use holdfast_crds::reports::status::{ServicePhase, Time};
use holdfast_crds::resources::spec::SiteRole;

use super::Input;
use super::probe::Probe;
use super::survey::Survey;
use crate::act::Action;
use crate::observe::{Observation, Role, evaluate};
use crate::operations::maintenance::ServiceStep;
use crate::operations::maintenance::refill::{NewProcess, swap};
use crate::operations::transit::cleared_node;

const fn is_about_layout(action: &Action) -> bool {
    action.changes_roles() || matches!(action, Action::SkipDeadNodes { .. })
}

/// T4: a queue is cleared only for a new version, so that waits whenever the version would.
pub(crate) const fn needs_turn(action: &Action) -> bool {
    action.changes_roles() || cleared_node(action).is_some()
}

/// Why this site may not change a role now.
fn obstacle(survey: &Survey, observation: &Observation, probes: &[Probe]) -> Option<String> {
    if observation.garage.core.as_ref().is_ok_and(|core| core.layout.roles.is_empty()) {
        let has_one = |probe: &Probe| {
            probe.layout().map(|_| {
                format!("{} has a layout already, and a second one could not be joined to it", probe.title())
            })
        };
        let may_have_one = |probe: &Probe| {
            let why = "has not answered, and may have a layout already. To begin without it, remove it from spec.remoteClusters";
            probe.answer.is_err().then(|| format!("{} {why}", probe.title()))
        };
        return probes.iter().find_map(has_one).or_else(|| probes.iter().find_map(may_have_one));
    }
    survey
        .conflict()
        .or_else(|| if survey.is_independent() { survey.not_read() } else { survey.lacks_turn() })
}

/// Which of the changes that were planned for this site's own sake may be made.
#[derive(Debug, Default)]
pub(crate) struct Guarded {
    /// A role is to change.
    pub(super) is_wanted: bool,
    /// Why that is withheld.
    pub(super) waits: Option<String>,
    /// What a Follower asks of the Writer instead.
    pub(super) swap: Option<Swap>,
    /// A replacement may not even skip a dead node: that is left to the Writer, or the sites are in conflict.
    bars_replacement: bool,
    /// What the condition of the replacement says about the Writer.
    remark: String,
}

impl Guarded {
    pub(crate) const fn permits(&self, action: &Action) -> bool {
        self.waits.is_none() || !needs_turn(action)
    }

    /// The part of a planned hold or replacement that this site performs itself.
    pub(crate) fn own_part(&self, planned: ServiceStep) -> ServiceStep {
        let is_own = |it: &Action| self.permits(it) && !(self.bars_replacement && is_about_layout(it));
        ServiceStep {
            actions: planned.actions.into_iter().filter(is_own).collect(),
            identity_replaced: planned
                .identity_replaced
                .map(|it| Condition { message: it.message + &self.remark, ..it }),
            ..planned
        }
    }
}

/// Decides which actions on the layout this site may perform.
pub(super) fn guard(input: &Input<'_>) -> Guarded {
    let Input { survey, maintenance, .. } = *input;
    let is_writer = survey.record.own.role == Some(SiteRole::Writer);
    let swap = requested_swap(maintenance).filter(|_| !is_writer);
    let remark = swap.as_ref().map(|_| {
        let objection = (survey.conflict())
            .or_else(|| survey.no_writer())
            .or_else(|| survey.writers().first()?.objection.clone());
        let objection = objection.map_or_default(|why| format!(", which waits: {why}"));
        format!(". The layout is changed by the Writer{objection}")
    });
    let is_wanted = input.changes_roles || is_writer && maintenance.actions.iter().any(Action::changes_roles);
    Guarded {
        is_wanted,
        waits: obstacle(survey, input.site.observation, input.probes).filter(|_| is_wanted),
        swap,
        bars_replacement: !is_writer || survey.conflict().is_some(),
        remark: remark.unwrap_or_default(),
    }
}

/// The replacement that is changing the layout. It has a role only if it would apply that now.
fn requested_swap(maintenance: &ServiceStep) -> Option<Swap> {
    let service = maintenance
        .service
        .as_ref()
        .filter(|it| matches!(it.phase, ServicePhase::Applying | ServicePhase::Settling))?;
    let replacement = service.replacement.as_ref()?;
    let role = maintenance.actions.iter().find_map(|action| match action {
        Action::ApplyLayout { staged, .. } => staged.iter().find_map(|change| change.role.clone()),
        _ => None,
    });
    let role = role.and_then(|role| Some((role.zone, role.capacity?, role.tags)));
    Some(Swap::new(replacement.old_node_id, replacement.new_node_id?, role))
}

/// On the Writer: the next actions of another site's replacement, or why it waits.
pub(super) fn serve(
    survey: &Survey,
    observation: &Observation,
    factor: usize,
    now: Time,
) -> Result<Vec<Action>, String> {
    let (own, garage) = (&survey.record.own, &observation.garage);
    let Some(core) = garage.core.as_ref().ok().filter(|_| own.role == Some(SiteRole::Writer)) else {
        return Ok(Vec::new());
    };
    // An outdated report may still name a swap that has ended.
    let is_open = |swap: &Swap| core.layout.roles.contains_key(&swap.old) || evaluate::settled(core).is_err();
    let open = |site: &&SiteReport| site.swap.clone().filter(is_open);
    let Some((site, Swap { old, new, role, .. })) =
        survey.voters().into_iter().find_map(|site| Some((site, open(&site)?)))
    else {
        return Ok(Vec::new());
    };
    if let Some(why) = survey.not_read().or_else(|| survey.conflict()) {
        return Err(why);
    }
    if ![old, new].iter().all(|id| site.nodes.contains(id) && !own.nodes.contains(id)) {
        return Err(format!("{} asks to swap an identity that is not its own", site.title()));
    }
    let address = core.nodes.get(&new).and_then(|node| node.addr);
    let process = address
        .map(|rpc| NewProcess { id: new, rpc })
        .ok_or_else(|| format!("the new node {} is not connected", new.short()));
    let swap = swap::Swap { now, garage, name: "", factor, process };
    let step = match role {
        _ if !core.layout.roles.contains_key(&old) => swap.step(&swap::Intent::adopted(old, new)),
        Some((zone, capacity, tags)) if site.held_turn().is_some_and(|turn| own.votes.contains(&turn.id)) => {
            swap.apply_with(old, Role { zone, capacity: Some(capacity), tags })
        }
        _ => return Ok(Vec::new()),
    };
    match step {
        Ok(step) if step.why.0 != IdentityReplacedReason::SettlingBlocked => Ok(step.actions),
        Ok(swap::SwapStep { why: (_, why), .. }) | Err((_, why)) => Err(why),
    }
}

#[cfg(test)]
mod tests {
    use holdfast_crds::ids::NodeId;

    use super::*;
    use crate::act::RepairKind;

    #[test]
    fn no_queue_is_cleared_for_a_version_that_waits_for_the_turn() {
        let clear = Action::LaunchRepair { node: NodeId::from_bytes([1; 32]), kind: RepairKind::ClearQueue };
        assert!(Guarded::default().permits(&clear));
        assert!(
            !Guarded { waits: Some("site-b has the turn".to_owned()), ..Guarded::default() }.permits(&clear)
        );
    }
}
