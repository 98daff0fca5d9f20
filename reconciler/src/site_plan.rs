//! Runs a site: its workloads, the records of its members and the layout that contains them.
//!
//! [`step`] is a pure function from one observation to actions and a status. Each action is independent, so a process
//! that is killed between two actions resumes from its next observation. An idle site produces no actions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_crds::reports::conditions::{OF_THE_FULL_OPERATOR, PoolsReason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::ReplicationSpec;
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;

use crate::act::{Action, Kind};
use crate::backend::{self, Declared, Members, restart};
use crate::observe::KubernetesView;
use crate::operations::rollout;
use crate::site::desired::model::Site;
use crate::site::desired::spec;
use crate::site::members::{last_run, removed};
use crate::site::problem::Problem;
use crate::site::recovery::Recovery;
use crate::site::report::{condition, node_status, snapshot_status, status};
use crate::site::resources::secrets::{self, Ready};
use crate::site::resources::{admin_token, clients, eviction, foreign_service, owners};
use crate::site::runtime::connect::{self, Apart};
use crate::site::runtime::{disk_check, layout, lifecycle_guard, speed, workers};
use crate::site::updates::{
    adoption, factor_change, rollout_facts, rpc_timeout, running_config, snapshot_default, tokens, upgrade,
};
use crate::site::{Input, Settings, SitePlan};

/// The names of the Secrets that a reconcile must read for this cluster, given those that it has. None if the operator runs no
/// members for it.
pub(crate) fn secrets_to_read(
    cluster: &GarageCluster,
    settings: &Settings,
    have: &BTreeMap<String, Arc<Secret>>,
) -> BTreeSet<String> {
    let view = spec::ClusterView::new(cluster);
    if !settings.manage || view.is_handle() || cluster.spec.storage.is_none() {
        return BTreeSet::new();
    }
    let Ok(site) = spec::read(&view, settings) else { return BTreeSet::new() };
    let kept = running_config::as_recorded(&site, cluster);
    let kept = factor_change::as_changed(kept.as_ref().unwrap_or(&site), cluster).or(kept);
    let forms = || kept.iter().chain([&site]);
    let defaulted: Vec<Site> =
        forms().filter_map(|site| snapshot_default::other_form(site, cluster)).collect();
    forms().chain(&defaulted).flat_map(|site| secrets::to_read(site, have)).collect()
}

/// Plans one reconcile of a site's members. After `writeback` seconds, Linux has written a file that nobody has synced.
pub(crate) fn step(input: &Input<'_>, writeback: i64, now: Timestamp) -> SitePlan {
    let kubernetes = &input.observation.kubernetes;
    let cluster = spec::ClusterView::new(&kubernetes.cluster);
    if !input.settings.manage
        || cluster.is_deleted()
        || cluster.is_handle()
        || !backend::has_members(kubernetes)
    {
        return SitePlan::default();
    }
    let site = spec::read(&cluster, input.settings);
    let tokens = site.as_ref().ok().and_then(|site| tokens::read(site, kubernetes, cluster.is_suspended()));
    let mut step = plan(input, &cluster, site, writeback, now).unwrap_or_else(refused);
    if let Some(rolling) = &mut step.rolling {
        rolling.tokens = tokens;
    }
    step.running = running_config::observe(kubernetes);
    if let Some(running) = &mut step.running {
        running.rpc_timeout = Some(rpc_timeout::observe(kubernetes, Time::new(now)));
    }
    // N74: protection does not depend on whether the site is operated.
    if step.status.is_none() {
        step.obstacle = restart::of_site(kubernetes, |_| false);
        let has_claims = backend::objects::has_evictable_pods(kubernetes);
        if has_claims || !kubernetes.daemon_sets.is_empty() {
            step.eviction = eviction::Guard::read(
                input,
                shape(kubernetes, has_claims),
                step.obstacle.as_ref(),
                &mut Vec::new(),
            );
        }
    }
    step.actions.extend(last_run::plan(kubernetes));
    step.actions.extend(backend::objects::plan_retention(kubernetes));
    step
}

fn shape(view: &KubernetesView, has_claims: bool) -> eviction::Shape {
    let spec = &view.cluster.spec;
    let by_spec =
        ReplicationSpec::needs_every_node(spec.replication_factor().into(), spec.consistency_mode().as_str());
    let has_spare =
        spec.storage.is_some() && by_spec.is_none() && running_config::needs_every_node(view).is_none();
    eviction::Shape { has_claims, has_spare }
}

/// What remains to be done for a deleted cluster.
pub(crate) fn on_deletion(view: &KubernetesView, settings: &Settings) -> Vec<Action> {
    let mut actions = backend::objects::on_deletion(view, settings.manage);
    if settings.manage
        && actions.is_empty()
        && let Some(nodes) = &view.garage_nodes
    {
        actions = adoption::on_deletion(&view.cluster, nodes, &view.claims);
    }
    actions
}

/// Why the operator changes nothing on a site.
type Refusal = (PoolsReason, String);

/// The actions are performed in the order of these steps.
fn plan(
    input: &Input<'_>,
    cluster: &spec::ClusterView<'_>,
    site: Result<Site, Refusal>,
    writeback: i64,
    now: Timestamp,
) -> Result<SitePlan, Refusal> {
    let (mut step, mut problems) = (SitePlan::default(), Vec::new());
    let declared = read_declared(input, cluster, site, &mut problems)?;
    let secrets = plan_secrets(&declared.site, input, cluster, &mut step, &mut problems);
    let members = Members::read(&declared, input, now, &mut problems);
    let planner = Planner::new(input, cluster, &declared, &members, now);

    planner.disk_check(&mut step, &mut problems);
    members.plan_workloads(secrets.as_ref(), planner.may_start(), &mut step, &mut problems);
    planner.budgets(&mut step, &mut problems);
    planner.processes(&mut step, &mut problems);
    let refills = speed::plan(&declared.site, &members.roster, input, now, &mut step);
    planner.layout(writeback, &mut step, &mut problems);
    clients::plan(&members.roster, input, now, &mut step, &mut problems);
    planner.status(&mut step, problems);
    node_status::plan(&members.roster, input, &refills, now, &mut step.actions);
    planner.ownership(&mut step);
    Ok(step)
}

/// The site as it is to be run. Reports the parts of it that the operator does not or cannot run.
fn read_declared(
    input: &Input<'_>,
    cluster: &spec::ClusterView<'_>,
    site: Result<Site, Refusal>,
    problems: &mut Vec<Problem>,
) -> Result<Declared, Refusal> {
    let view = &input.observation.kubernetes;
    if cluster.is_suspended() {
        let why = "maintenance.suspended is set: the operator changes nothing and launches no repair; unset it to continue";
        return Err((PoolsReason::Suspended, why.to_owned()));
    }
    let site = site?;
    if let Some(why) = &view.unread {
        return Err((PoolsReason::NotObserved, why.clone()));
    }
    let declared = Declared::read(site, input, problems).map_err(|why| (PoolsReason::NotObserved, why))?;
    problems.extend(declared.withheld(view));
    problems.extend(declared.site.destructive.iter().map(|why| {
        Problem::new(PoolsReason::UnsafeChange, format!("the operator does not apply this setting: {why}"))
    }));
    let refused = input.memory.refused.iter().filter(|(target, _)| !eviction::is_optional(view, target));
    problems.extend(refused.map(|(target, why)| {
        Problem::new(PoolsReason::ConfigurationInvalid, format!("the API server refuses {target}: {why}"))
    }));
    Ok(declared)
}

/// What the steps of [`plan`] share.
struct Planner<'a> {
    input: &'a Input<'a>,
    cluster: &'a spec::ClusterView<'a>,
    declared: &'a Declared,
    members: &'a Members<'a>,
    recovery: Recovery<'a>,
    /// The members that do not see each other.
    apart: Vec<Apart<'a>>,
    /// Why no member is started and no role is assigned: another operator is at work, the records are being restored, or the
    /// members would get the clients of another Garage.
    pauses: Vec<Problem>,
    now: Timestamp,
}

impl<'a> Planner<'a> {
    fn new(
        input: &'a Input<'a>,
        cluster: &'a spec::ClusterView<'a>,
        declared: &'a Declared,
        members: &'a Members<'a>,
        now: Timestamp,
    ) -> Self {
        let recovery = Recovery::read(&declared.site.id, input);
        let mut pauses = condition::external_operations(cluster, &declared.records);
        pauses.extend(members.external_operations());
        pauses.extend(recovery.pause());
        pauses.extend(foreign_service::pause(&input.observation.kubernetes));
        let apart = connect::apart(&members.roster, input);
        Self { input, cluster, declared, members, recovery, apart, pauses, now }
    }

    fn may_change(&self) -> bool {
        self.pauses.is_empty()
    }

    fn may_start(&self) -> bool {
        self.may_change() && !self.members.roster.stopped
    }

    /// Publishes the retired identities before a member starts. Until the records are restored, a list from a backup knows more.
    fn disk_check(&self, step: &mut SitePlan, problems: &mut Vec<Problem>) {
        let (site, roster) = (&self.declared.site, &self.members.roster);
        if self.recovery.pause().is_none() {
            step.actions.extend(disk_check::publish(site, roster, self.input.observation, problems));
        }
        if self.may_start() {
            disk_check::recheck(site, roster, self.input, &mut step.actions);
        }
    }

    /// Protects the members from evictions and reboots.
    fn budgets(&self, step: &mut SitePlan, problems: &mut Vec<Problem>) {
        let (roster, view) = (&self.members.roster, &self.input.observation.kubernetes);
        step.obstacle = restart::of_site(view, |member| roster.starts(member));
        step.eviction = eviction::Guard::read(
            self.input,
            shape(view, self.declared.is_evictable()),
            step.obstacle.as_ref(),
            problems,
        );
    }

    /// Activates the members, connects their processes and configures their workers.
    fn processes(&self, step: &mut SitePlan, problems: &mut Vec<Problem>) {
        let (site, roster, input) = (&self.declared.site, &self.members.roster, self.input);
        problems.extend(self.pauses.iter().cloned());
        self.members.plan_activation(self.may_change(), step, problems);
        if self.may_change() {
            lifecycle_guard::plan(site, roster, input, self.now, &mut step.actions);
        }
        connect::plan(roster, &self.apart, &self.recovery, input, &mut step.actions);
        workers::plan(site, roster, input, step);
    }

    /// Assigns roles, and keeps the records of who had which.
    fn layout(&self, writeback: i64, step: &mut SitePlan, problems: &mut Vec<Problem>) {
        let (site, roster, input) = (&self.declared.site, &self.members.roster, self.input);
        let doubt = self.recovery.lost_metadata(input).or_else(|| self.recovery.doubt(input));
        // U5: smaller capacities enter the layout together, or data would move to the members that still have the old one.
        let edits_member = |action: &Action| matches!(action, Action::Patch { target, status: false, .. } if target.kind == Kind::GarageNode);
        let cluster = &input.observation.kubernetes.cluster;
        // U11: so do larger ones. Garage can also lose a layout that it writes to a full disk.
        let is_copying = cluster.awaits_copy()
            && cluster.rebuild().is_under_way()
            && cluster
                .member_rebuild()
                .is_none_or(|it| it.completed_at.is_some() || !it.remaining.is_empty());
        let is_resizing =
            is_copying || cluster.rebuild().allows_changes() && step.actions.iter().any(edits_member);
        let may_assign = self.may_change()
            && doubt.is_none()
            && !is_resizing
            && !factor_change::owns_layout(&input.observation.kubernetes.cluster);
        problems.extend(doubt);
        if may_assign {
            let unsynced = layout::unsynced(roster, writeback, self.now);
            layout::plan(site, roster, input, self.cluster, &unsynced, &mut step.actions, problems);
        }
        self.recovery.plan(roster, input, step);
    }

    /// Fills in the GarageCluster's status and what a rollout has to know.
    fn status(&self, step: &mut SitePlan, mut problems: Vec<Problem>) {
        let (site, roster, input) = (&self.declared.site, &self.members.roster, self.input);
        let view = &input.observation.kubernetes;
        if let Some(time) = condition::waiting(roster, input, &mut problems) {
            step.wake_within(time);
        }
        step.rolling = Some(rollout_facts::read(site, roster, input.observation, &step.actions, &problems));
        if self.declared.withheld(view).is_none() && self.may_change() {
            step.left_behind = &OF_THE_FULL_OPERATOR;
        }
        let warnings = self.warnings(problems.is_empty());
        let (condition, details) = condition::from_problems(problems, warnings, roster.all.len());
        let mut status = status::fill(site, roster, input, &condition, self.cluster, self.now);
        self.declared.fill_status(view, &mut status.fields);
        step.status = Some(status);
        (step.condition, step.details) = (Some(condition), details);
    }

    /// What is wrong but stops no member, in the order in which it is shown. The less urgent ones wait until there is no problem.
    fn warnings(&self, is_converged: bool) -> Vec<String> {
        let (site, roster, observation) = (&self.declared.site, &self.members.roster, self.input.observation);
        let mut warnings = Vec::new();
        foreign_service::note(&mut warnings, &observation.kubernetes);
        condition::note_untested(&mut warnings, &observation.garage);
        if is_converged {
            condition::note_outdated(&mut warnings, roster);
        }
        crate::site::members::disk_watch::note(&mut warnings, &observation.garage.disks);
        lifecycle_guard::note(&mut warnings, site, roster, self.input, self.now);
        if is_converged {
            upgrade::note(&mut warnings, roster, &observation.kubernetes);
            snapshot_status::note(&mut warnings, site, roster, observation);
        }
        self.members.note(&mut warnings);
        if is_converged {
            condition::note_small(&mut warnings, roster, &observation.garage);
            removed::note(&mut warnings, &observation.kubernetes);
            condition::note_apart(&mut warnings, &self.apart);
            condition::note_ignored(&mut warnings, self.cluster.annotations());
        }
        condition::note_misspelled(&mut warnings, self.cluster.annotations());
        disk_check::note(&mut warnings, site, roster);
        warnings
    }

    /// Adopts the objects that another operator or an earlier GarageCluster left.
    fn ownership(&self, step: &mut SitePlan) {
        if self.may_change() {
            let observation = self.input.observation;
            adoption::plan(observation, &self.declared.records, &mut step.actions);
            owners::plan(&self.declared.site, &observation.kubernetes, &mut step.actions);
        }
    }
}

/// The site's Secrets, once they all exist.
fn plan_secrets(
    site: &Site,
    input: &Input<'_>,
    cluster: &spec::ClusterView<'_>,
    step: &mut SitePlan,
    problems: &mut Vec<Problem>,
) -> Option<Ready> {
    let have = &input.observation.kubernetes.secrets;
    if let Some(message) = secrets::outlived(site, &input.observation.kubernetes) {
        problems.push(Problem::new(PoolsReason::ConfigurationInvalid, message));
        return None;
    }
    // The token and the RPC secret are created in different reconciles, so they never share their random bytes.
    let plan = match admin_token::plan(site, &input.observation.kubernetes, input.entropy) {
        Ok(None) => {
            secrets::plan(site, cluster.annotations(), have, input.entropy, cluster.resource_version())
        }
        Ok(Some(creation)) => secrets::Plan::Making(vec![creation]),
        Err(why) => secrets::Plan::Refused(why),
    };
    match plan {
        secrets::Plan::Ready(ready, actions) => {
            step.actions.extend(actions);
            Some(ready)
        }
        secrets::Plan::Making(actions) => {
            step.actions.extend(actions);
            None
        }
        secrets::Plan::Refused(message) => {
            problems.push(Problem::new(PoolsReason::ConfigurationInvalid, message));
            None
        }
    }
}

/// A step that changes nothing and reports why.
fn refused((reason, message): Refusal) -> SitePlan {
    SitePlan {
        condition: Some(condition::from_problems(vec![Problem::new(reason, message)], Vec::new(), 0).0),
        rolling: Some(rollout::Pools::default()),
        ..SitePlan::default()
    }
}
