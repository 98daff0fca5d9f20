//! Sets Garage's worker variables from `spec.workers` after every process start (N16). Garage stores them on disk, and
//! the process may have started on a different disk.

use crate::act::Action;
use crate::site::desired::model::Site;
use crate::site::members::member::Roster;
use crate::site::{Input, SitePlan};

/// Sets what was not set since the process started.
pub(crate) fn plan(site: &Site, members: &Roster<'_>, input: &Input<'_>, step: &mut SitePlan) {
    let Ok(core) = &input.observation.garage.core else { return };
    for member in members.all.values() {
        if member.record.is_some_and(crate::site::members::record::Record::is_suspended) {
            continue;
        }
        let Some(process) = &member.process else { continue };
        let Some(id) = process.id.filter(|id| core.nodes.get(id).is_some_and(|node| node.is_up)) else {
            continue;
        };
        let set = input.memory.variables.get(&process.incarnation);
        for (name, value) in &site.worker_variables {
            if set.and_then(|set| set.get(*name)) == Some(value) {
                continue;
            }
            step.variables.insert(step.actions.len(), process.incarnation.clone());
            step.actions.push(Action::SetWorkerVariable {
                node: id,
                variable: (*name).to_owned(),
                value: value.clone(),
            });
        }
    }
}
