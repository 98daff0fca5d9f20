//! F23: the new members of a lost site take the place of its earlier ones, in one layout version. Pure.
//!
//! The lost site may have had half of all roles, and no site can report without a majority. So the Writer alone decides, from
//! its own annotation and from what Garage shows.

use std::collections::BTreeSet;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::names::annotation::cluster::LOST_NODES;
use holdfast_crds::operations::federation::Federation;
use holdfast_crds::reports::conditions::FederationReason as Reason;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::SiteRole;
use holdfast_crds::text::units::count;

use super::report::Findings;
use super::survey::recorded_identities;
use super::{Input, external};
use crate::act::Action;
use crate::backend;
use crate::garage::{FULL_TABLES, Worker, WorkerState};
use crate::observe::{Core, GarageView, Role, StagedChange, evaluate};
use crate::operations::layout_change;
use crate::operations::maintenance::refill::several;
use crate::site::runtime::layout::{of_members, unsettled};

const MANUAL: &str = "see 'A site is lost' in the manual";

/// What is done after the status write.
#[derive(Debug, Default)]
pub(super) struct Step {
    pub(super) actions: Vec<Action>,
    /// The version that is declared synced.
    pub(super) waiver: Option<LayoutVersion>,
}

struct Facts<'a> {
    input: &'a Input<'a>,
    garage: &'a GarageView,
    core: &'a Core,
    /// The storage roles that this site wants for nodes that have none yet.
    new: Vec<(NodeId, Role)>,
}

pub(super) fn step(
    input: &Input<'_>,
    factor: usize,
    record: &mut Federation,
    now: Time,
    findings: &mut Findings,
) -> Step {
    let (cluster, garage) = (&input.site.observation.kubernetes.cluster, &input.site.observation.garage);
    let Some(core) = garage.core.as_ref().ok().filter(|core| !core.layout.roles.is_empty()) else {
        return Step::default();
    };
    let facts = Facts { input, garage, core, new: new_members(input, core, now) };
    let has_role = |id: &NodeId| core.layout.roles.contains_key(id);
    // `FederationReady` reports a malformed value.
    let mut named = cluster.lost_nodes().unwrap_or_default();
    if record.own.role != Some(SiteRole::Writer) && std::mem::take(&mut named).iter().any(has_role) {
        findings
            .remark(format!("{LOST_NODES} has no effect here; set it on the GarageCluster of the Writer"));
    }
    // Garage cannot revert the changes of one client alone, so those that are staged are applied.
    let is_staged = |id: &&NodeId| core.layout.staged.iter().any(|it| it.id == **id && it.role.is_none());
    named.extend(record.lost_nodes.iter().filter(is_staged));
    record.lost_nodes.retain(|id| !has_role(id));

    let (open, others): (BTreeSet<NodeId>, BTreeSet<NodeId>) = named.into_iter().partition(has_role);
    // The status that recorded them may be lost, or belong to an earlier Writer.
    let is_draining = |id: &NodeId| core.history.trackers.as_ref().is_some_and(|all| all.contains_key(id));
    let unrecorded = others
        .iter()
        .filter(|id| is_draining(id) && !evaluate::is_up(core, **id) && !record.lost_nodes.contains(id));
    record.lost_nodes.extend(unrecorded.copied().collect::<Vec<_>>());
    let is_unknown = |id: &&NodeId| {
        input.survey.unread.is_none() && !input.survey.retired.contains(id) && !is_draining(id)
    };
    if let Some(id) = others.iter().find(is_unknown) {
        findings.remark(format!("{LOST_NODES} names {id}, which has no role"));
    }
    if !open.is_empty() {
        record.acknowledged_at = None;
        let planned = facts.swap(&open, !record.lost_nodes.is_empty(), factor);
        match &planned {
            Ok(_) => {
                findings.problem(Reason::ReplacingSite, "the new members are getting their roles".to_owned());
            }
            Err(why) => {
                findings
                    .problem(Reason::SiteLost, format!("{LOST_NODES} has no effect yet: {why}; {MANUAL}"));
            }
        }
        // The intent outlasts a call that fails between staging and applying.
        record.lost_nodes.extend(open.iter().filter(|id| planned.is_ok() || is_staged(id)));
        return Step { actions: planned.unwrap_or_default(), waiver: None };
    }
    if let Some(why) = unsettled(core).filter(|_| !record.lost_nodes.is_empty()) {
        let step = facts.settle(record, now);
        let why = step.as_ref().err().unwrap_or(&why);
        findings.problem(
            Reason::ReplacingSite,
            format!("the layout with the new members is settling ({why}); keep every node running"),
        );
        return step.unwrap_or_default();
    }
    record.acknowledged_at = None;
    record.lost_nodes.retain(|id| input.survey.unrecorded.contains(id));
    facts.propose(record, findings);
    Step::default()
}

/// The members of this site, and on the Writer also the nodes of its external GarageNodes.
fn new_members(input: &Input<'_>, core: &Core, now: Time) -> Vec<(NodeId, Role)> {
    let own = backend::with_site(input.site, now.timestamp(), |site| {
        let wanted = of_members(site.members, input.site, core, &mut Vec::new());
        wanted.into_iter().filter(|_| !site.members.conflict).map(|(_, change)| change).collect::<Vec<_>>()
    });
    // `NodeLocalPoolsReady` says why the members cannot be read.
    let all =
        own.unwrap_or_default().into_iter().chain(external::roles(input.survey, input.site.observation));
    let is_new = |id: NodeId| {
        !core.layout.roles.contains_key(&id)
            && evaluate::is_up(core, id)
            && !input.survey.retired.contains(&id)
    };
    all.filter(|it| is_new(it.id)).filter_map(|it| Some((it.id, it.role?))).collect()
}

impl Facts<'_> {
    fn roles_in<'z>(&'z self, zone: &'z str) -> impl Iterator<Item = (NodeId, &'z Role)> {
        self.core.layout.roles.iter().filter(move |(_, role)| role.zone == zone).map(|(id, role)| (*id, role))
    }

    /// Checks that a node is down, and that no site could replace it as one of its members.
    fn check_lost(&self, id: NodeId) -> Result<(), String> {
        if evaluate::is_seen_up(self.garage, self.core, id) {
            let revert = if self.core.layout.staged.is_empty() {
                ""
            } else {
                ", and run `garage layout revert --yes`"
            };
            return Err(format!(
                "node {} is up. If its site is back, remove the annotation{revert}",
                id.short()
            ));
        }
        let (survey, view) = (self.input.survey, &self.input.site.observation.kubernetes);
        let mut running = survey.record.others.iter().filter(|site| survey.runs(site));
        let site = running.find(|site| site.nodes.contains(&id));
        match site.or_else(|| recorded_identities(view).contains(&id).then_some(&survey.record.own)) {
            Some(site) => {
                Err(format!("node {} is a member of {}, so replace its disk there", id.short(), site.title()))
            }
            None => Ok(()),
        }
    }

    /// Prints the confirmation for the zones that have only dead roles and new members.
    fn propose(&self, record: &Federation, findings: &mut Findings) {
        let is_lost = |zone: &&str| {
            let mut storage = self.roles_in(zone).filter(|(_, role)| role.is_storage()).peekable();
            storage.peek().is_some() && storage.all(|(id, _)| self.check_lost(id).is_ok())
        };
        let zones: BTreeSet<&str> =
            self.new.iter().map(|(_, role)| role.zone.as_str()).filter(is_lost).collect();
        let lost =
            zones.iter().flat_map(|zone| self.roles_in(zone)).filter(|(id, _)| self.check_lost(*id).is_ok());
        let lost: Vec<String> = lost.map(|(id, _)| id.to_string()).collect();
        if lost.is_empty() {
            return;
        }
        let place = if record.own.role == Some(SiteRole::Writer) {
            "set this annotation on this GarageCluster"
        } else {
            "apply status.federation.forWriter on the Writer, and set this annotation on its GarageCluster"
        };
        let zones = zones.into_iter().collect::<Vec<_>>().join(", ");
        findings.problem(
            Reason::SiteLost,
            format!(
                "every storage node in the zone {zones} is down, and new members there have no role ({MANUAL}). Only if the disks of \
                 the old ones are lost for good, {place}: {LOST_NODES}={}",
                lost.join(",")
            ),
        );
    }

    /// The roles for the new members in the zone of a lost node. The first of them would get a copy of everything, so they join together.
    fn successors(&self, zone: &str, lost: &BTreeSet<NodeId>) -> Result<Vec<StagedChange>, String> {
        let old: Vec<(NodeId, &Role)> = self.roles_in(zone).filter(|(_, role)| role.is_storage()).collect();
        if let Some((id, _)) = old.iter().find(|(id, _)| !lost.contains(id)) {
            return Err(format!(
                "it does not name {id}, which is in the zone {zone} too. Name every node of a lost site, or replace a single disk instead"
            ));
        }
        let new: Vec<&(NodeId, Role)> = self.new.iter().filter(|(_, role)| role.zone == zone).collect();
        let capacity = |role: &Role| u128::from(role.capacity.unwrap_or_default());
        let is_as_large = new.iter().map(|(_, it)| capacity(it)).sum::<u128>()
            >= old.iter().map(|(_, it)| capacity(it)).sum();
        if new.len() < old.len() && !is_as_large {
            return Err(format!(
                "the zone {zone} had {}, and {} new ones are connected and known to the Writer. Start as many, or as much capacity, \
                 and apply the status.federation.forWriter of a Follower here",
                count(old.len(), "member"),
                new.len()
            ));
        }
        Ok(new.into_iter().map(|(id, role)| StagedChange { id: *id, role: Some(role.clone()) }).collect())
    }

    /// Stages and applies the version. It needs no turn: no site can use one while a storage node is down.
    ///
    /// `is_settling`: an earlier version for a lost site has not settled, which a dead gateway alone can prevent.
    fn swap(&self, lost: &BTreeSet<NodeId>, is_settling: bool, factor: usize) -> Result<Vec<Action>, String> {
        let (view, roles) = (&self.input.site.observation.kubernetes, &self.core.layout.roles);
        self.input.survey.conflict().map_or(Ok(()), Err)?;
        lost.iter().try_for_each(|id| self.check_lost(*id))?;
        let of_lost = lost.iter().filter_map(|id| roles.get(id));
        let zones: BTreeSet<&str> =
            of_lost.filter(|role| role.is_storage()).map(|role| role.zone.as_str()).collect();
        if zones.is_empty() && !is_settling {
            return Err("it names no storage node".to_owned());
        }
        let mut changes: Vec<StagedChange> =
            lost.iter().map(|id| StagedChange { id: *id, role: None }).collect();
        for zone in zones {
            changes.extend(self.successors(zone, lost)?);
        }
        // Without the reports, it is still known which nodes are not this site's.
        let (mut garage, own) = (self.garage.clone(), recorded_identities(view));
        garage.other_sites.nodes.extend(roles.keys().filter(|id| !own.contains(id)));
        several::check(&garage, self.core, factor, lost, &changes).map_err(|(_, why)| why)?;
        layout_change::plan(
            self.garage.transit.as_ref(),
            self.core,
            self.core.answering,
            changes.clone(),
            changes,
        )
        .map_err(|withheld| withheld.why)
    }

    /// Lets the version settle without the lost nodes.
    fn settle(&self, record: &mut Federation, now: Time) -> Result<Step, String> {
        let (version, since) = (self.core.layout.version, record.acknowledged_at.take());
        let trackers = || self.core.history.trackers.iter().flatten();
        let live = self.core.layout.roles.keys().chain(trackers().map(|(id, _)| id));
        // A skip acknowledges the version for every node that is down.
        if let Some(id) =
            live.filter(|id| !record.lost_nodes.contains(id)).find(|id| !evaluate::is_up(self.core, **id))
        {
            return Err(format!("node {id} is down as well; only if it is lost too, add it to {LOST_NODES}"));
        }
        if trackers().any(|(id, it)| it.ack < version && record.lost_nodes.contains(id)) {
            let skip = Action::SkipDeadNodes { at: self.core.answering, version };
            return Ok(Step { actions: vec![skip], waiver: None });
        }
        if trackers().next().is_none() || trackers().any(|(_, it)| it.ack < version) {
            return Ok(Step::default());
        }
        // The nodes begin a pass over their tables when they learn of the last acknowledgement.
        let since = *record.acknowledged_at.insert(since.filter(|since| *since <= now).unwrap_or(now));
        let workers = |id: NodeId| self.garage.workers.get(&id)?.as_ref().ok();
        // A node that is leaving in an older version may have the only copy of a write.
        let may_store = |id: &NodeId| {
            !record.lost_nodes.contains(id)
                && self.core.layout.roles.get(id).is_none_or(|it| it.is_storage() || it.is_handing_over())
        };
        let mut holders =
            trackers().map(|(id, _)| *id).chain(evaluate::storage_nodes(self.core)).filter(may_store);
        if let Some(id) = holders.find(|id| !workers(*id).is_some_and(|it| has_synced_all_it_can(it))) {
            return Err(format!(
                "node {} is still syncing its tables, as `garage worker list` shows there",
                id.short()
            ));
        }
        let is_stuck = now.seconds_since(since) >= self.input.timings.findings;
        Ok(Step { actions: Vec::new(), waiver: is_stuck.then_some(version) })
    }
}

/// Whether a node has synced every table of objects, and fails on those that all nodes keep. They need a majority of the old
/// version too, which never returns if the lost site had half of its roles. That failure also shows that the node has begun a pass
/// since it started: before that, all workers are idle.
fn has_synced_all_it_can(workers: &[Worker]) -> bool {
    let syncs = workers.iter().filter_map(|it| Some((it.name.strip_suffix(" sync")?, it)));
    let (full, sharded): (Vec<_>, Vec<_>) = syncs.partition(|(table, _)| FULL_TABLES.contains(table));
    let is_done = |it: &Worker| {
        it.state == WorkerState::Idle && it.queue_length == Some(0) && it.consecutive_errors == 0
    };
    !sharded.is_empty()
        && sharded.iter().all(|(_, it)| is_done(it))
        && full.iter().any(|(_, it)| it.consecutive_errors > 0)
}
