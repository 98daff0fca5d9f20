//! The phases between the old layout and the new one: the restart, the call that applies it, and the ways back.

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::factor::{FactorMember, FactorPhase as Phase};

use super::facts::Member;
use super::{Advanced, Run, condition, members, preconditions, rows, sync};
use crate::act::Action;
use crate::observe::{Core, LayoutParameters, Role, StagedChange, ZoneRedundancy, evaluate};

/// This many seconds after a layout was to be applied, no such request is in flight, and its result has reached every member.
const APPLIED_WITHIN: i64 = 60;

impl<'a> Run<'a> {
    /// Garage's view, if a member with the new factor reports a layout. A Pod that is still terminating has the old one.
    fn new_layout(&self, members: &[Member]) -> Option<&'a Core> {
        let has_answered = |core: &&Core| {
            members.iter().any(|it| it.is_closed && it.id().is_some() && it.id() == core.answering)
        };
        self.facts.layout().filter(has_answered)
    }

    /// X8. On a recreated GarageCluster, a withdrawal that keeps the new factor says that the change was completed long ago.
    pub(super) fn withdraw(&mut self, members: &[Member]) -> Advanced {
        let keeps_factor = self.facts.cluster.spec.replication_factor() == i32::from(self.change.to);
        if !self.change.evidence.is_recovered || !keeps_factor {
            return Ok(self.enter(Phase::RollingBack, "the members are restarting"));
        }
        if self.new_layout(members).is_none() || self.facts.is_in_ledger == Some(false) {
            return self.restart(members);
        }
        self.change.evidence.was_completed = true;
        Ok(self.enter(Phase::Opening, "the members are restarting"))
    }

    /// X4: applies the layout once every member of it runs with the new factor.
    pub(super) fn restart(&mut self, members: &[Member]) -> Advanced {
        let facts = self.facts;
        members::restart(facts, members, &mut self.decision.actions)?;
        members::connect(facts, members, &mut self.decision.actions);
        if self.change.evidence.is_recovered {
            if let Some(core) = self.new_layout(members) {
                return self.resume(members, core);
            }
            self.plan_again(members).map_err(|why| {
                format!(
                    "{why}. This GarageCluster was created with the request. If Garage exits because its layout has factor {}, set \
                     that factor, remove the annotation, and request the change again afterwards",
                    self.change.from
                )
            })?;
        }
        let running = recorded(members, &self.change.evidence.members)?;
        if self.new_layout(members).is_some() {
            return Ok(self.enter(Phase::Syncing, "the members have a layout with the new factor"));
        }
        let core = facts.core()?;
        facts.check_connected(&running)?;
        if let Some(other) =
            core.layout.staged.iter().find(|staged| running.iter().all(|(_, id)| *id != staged.id))
        {
            return Err(format!(
                "another client has staged a change for node {}; revert it",
                other.id.short()
            ));
        }
        let retry_at = self.change.phase_started_at.plus_seconds(facts.timings.pause);
        if self.change.evidence.applied_on.is_some() && facts.now < retry_at {
            return Err(format!(
                "the new layout was not applied, as the operator's log shows, and is tried again at {retry_at}"
            ));
        }
        // N151: without a layout nothing is written, so a database that knows blocks was filled by the others.
        let is_unfilled = |(member, id): &(&Member, NodeId)| {
            member.disk_check.blocks_found_at.is_some()
                && facts.garage.databases.get(id).is_none_or(|it| it.sizes.block_refs == 0)
        };
        if let Some(why) = &facts.found_blocks
            && self.change.evidence.is_recovered
            && running.iter().any(is_unfilled)
        {
            self.is_refused = true;
            return Err(why.clone());
        }
        rows::check_restarted(facts, &running, &mut self.change)?;
        let evidence = &mut self.change.evidence;
        // A node that dies with the only knowledge of the layout should have no data.
        let at = evidence
            .members
            .iter()
            .map(|it| (!it.is_new, it.node_id))
            .min()
            .ok_or("the site has no members")?
            .1;
        (evidence.sync, evidence.applied_on) = (Some(sync::first_round(facts, &running)?), Some(at));
        let change = |it: &FactorMember| StagedChange {
            id: it.node_id,
            role: Some(Role { zone: it.zone.clone(), capacity: Some(it.capacity), tags: it.tags.clone() }),
        };
        let zone_redundancy = evidence.min_zones.map_or(ZoneRedundancy::Maximum, ZoneRedundancy::AtLeast);
        let roles = evidence.members.iter().map(change).collect();
        self.decision.actions.push(Action::CreateLayout {
            at,
            roles,
            parameters: LayoutParameters { zone_redundancy },
        });
        Ok(self.enter(Phase::Applying, "the new layout is being applied"))
    }

    /// X10: the members have the new layout. Only the ledger shows whether they also have their metadata.
    fn resume(&mut self, members: &[Member], core: &Core) -> Advanced {
        let is_completed = self.facts.is_in_ledger.ok_or_else(|| { format!(
                "this GarageCluster was created with the request, and the ledger in Garage cannot be read yet{}. If you know that \
                 the change was completed, remove the annotation and keep the factor", self.ledger_error()) })?;
        self.change.evidence.was_completed = is_completed;
        if is_completed {
            return Ok(self.enter(Phase::Opening, "the ledger shows that the change was completed"));
        }
        let entry = |(id, role): (&NodeId, &Role)| {
            let member = members.iter().find(|member| member.id() == Some(*id));
            preconditions::with_role(
                member.map_or_else(|| id.short(), |it| it.name.to_string()),
                *id,
                role,
                false,
            )
        };
        self.change.evidence.members = core.layout.roles.iter().map(entry).collect();
        Ok(self.enter(Phase::Syncing, "the members have the new layout"))
    }

    /// X10: the members have set their layout aside, and the recorded roles are lost.
    fn plan_again(&mut self, members: &[Member]) -> Result<(), String> {
        let running = preconditions::all_running(self.facts, members)?;
        if let Some((member, _)) = running.iter().find(|(_, id)| self.facts.cluster.has_retired(*id)) {
            return Err(format!(
                "{} runs on the disk of an identity that was replaced or removed; see NodeLocalPoolsReady",
                member.name
            ));
        }
        let to = self.change.to;
        if running.len() < to.into() {
            return Err(format!("{} of the {to} members that the factor needs are running", running.len()));
        }
        let entry = |(member, id): &(&Member, NodeId)| {
            Ok(preconditions::with_role(member.name.to_string(), *id, &member.role.clone()?, false))
        };
        self.change.evidence.members = running.iter().map(entry).collect::<Result<_, String>>()?;
        Ok(())
    }

    /// X8: the change is reversible again once the layout is known not to be applied, or to have reached no other member.
    pub(super) fn await_layout(&mut self, members: &[Member]) -> Advanced {
        let facts = self.facts;
        if self.new_layout(members).is_some() {
            return Ok(self.enter(Phase::Syncing, "the members are copying their metadata"));
        }
        members::connect(facts, members, &mut self.decision.actions);
        let (core, evidence) = (facts.core()?, &self.change.evidence);
        let views = facts.garage.peer_views.as_ref();
        let has_answered = |id: NodeId| views.is_some_and(|views| views.get(&id).is_some_and(Result::is_ok));
        let mut others =
            evidence.members.iter().map(|it| it.node_id).filter(|id| Some(*id) != evidence.applied_on);
        let is_known = evidence.applied_on.is_some_and(|at| evaluate::is_up(core, at) && has_answered(at))
            || condition::has_stalled(&self.change, facts) && others.all(has_answered);
        if !is_known
            || facts.layout().is_some()
            || facts.now.seconds_since(self.change.phase_started_at) < APPLIED_WITHIN
        {
            let at = evidence.applied_on.map_or_default(|at| at.short());
            return Err(format!("node {at} has not reported the new layout"));
        }
        let message = self.enter(Phase::Restarting, "the new layout was not applied");
        // Attempts that keep failing are no progress.
        self.change.progress_at = self.change.closed_at.unwrap_or(facts.now);
        Ok(message)
    }
}

/// The recorded members, once each runs the current template with its recorded identity.
fn recorded<'m>(
    members: &'m [Member],
    entries: &[FactorMember],
) -> Result<Vec<(&'m Member, NodeId)>, String> {
    let running = |entry: &FactorMember| {
        let member = members.iter().find(|member| member.name.to_string() == entry.member);
        let member =
            member.ok_or_else(|| format!("{} is no longer a member; declare it again", entry.member))?;
        match member.started()? {
            id if id == entry.node_id => Ok((member, id)),
            _ => Err(format!("{} runs with another identity, so its own disk is not mounted", entry.member)),
        }
    };
    entries.iter().map(running).collect()
}
