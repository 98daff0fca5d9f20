//! Runs a site: its workloads, the records of its members and the layout that contains them.
//!
//! [`step`] is a pure function from one observation to actions and a status. Each action is independent, so a process
//! that is killed between two actions resumes from its next observation. An idle site produces no actions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use holdfast_crds::conditions::{OF_THE_FULL_OPERATOR, PoolsReason};
use holdfast_crds::ids::Pair;
use holdfast_crds::v1beta2::GarageCluster;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use serde_json::json;

use crate::act::Action;
use crate::backend::node_local::membership::Members;
use crate::backend::{claims, node_local};
use crate::observe::KubernetesView;
use crate::rollout;
use crate::site::desired::model::Site;
use crate::site::desired::spec;
use crate::site::members::member::Roster;
use crate::site::members::record::{self, Record};
use crate::site::members::{last_run, removed, restart};
use crate::site::problem::Problem;
use crate::site::recovery::Recovery;
use crate::site::report::{condition, node_status, snapshot_status, status};
use crate::site::resources::secrets::{self, Ready};
use crate::site::resources::{clients, eviction, objects, owners};
use crate::site::runtime::{connect, layout, lifecycle_guard, speed, workers};
use crate::site::updates::{
    adoption, image, rollout_facts, running_config, snapshot_default, tokens, upgrade,
};
use crate::site::{Input, Settings, SitePlan, pods};

/// The names of the Secrets that a reconcile must read for this cluster, given those that it has. None if the operator runs no
/// members for it.
pub fn secrets_to_read(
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
    let inherited = adoption::other_form(kept.as_ref().unwrap_or(&site), cluster);
    let forms = || kept.iter().chain(&inherited).chain([&site]);
    let defaulted: Vec<Site> =
        forms().filter_map(|site| snapshot_default::other_form(site, cluster)).collect();
    forms().chain(&defaulted).flat_map(|site| secrets::to_read(site, have)).collect()
}

/// Takes back what the spec asks for where it would cost data, and says so.
pub fn keep(
    site: &mut Site,
    kubernetes: &KubernetesView,
    records: &BTreeMap<Pair, Record>,
    problems: &mut Vec<Problem>,
) {
    adoption::keep_config(site, kubernetes);
    image::keep(site, kubernetes, records, problems);
    node_local::disks::keep(site, kubernetes, records, problems);
    running_config::keep(site, kubernetes, records, problems);
    running_config::keep_logging(site, kubernetes, problems);
    node_local::placement::keep(site, kubernetes, records, problems);
    upgrade::keep(site, kubernetes, records);
    snapshot_default::keep(site, kubernetes, claims::render::configuration_names);
}

/// A site as it is to be run, and the GarageNodes of its members.
pub(crate) struct Declared {
    pub(crate) site: Site,
    pub(crate) records: BTreeMap<Pair, Record>,
    /// Whether the members on claims are part of it.
    runs_claims: bool,
}

impl Declared {
    /// Completes the site with its members on claims, and applies the guards. The error says what could not be read.
    pub(crate) fn read(
        mut site: Site,
        input: &Input<'_>,
        problems: &mut Vec<Problem>,
    ) -> Result<Self, String> {
        let (view, settings) = (&input.observation.kubernetes, input.settings);
        let runs_claims = settings.manage && claims::opt_in::is_allowed(view);
        let records = if runs_claims { record::read_both_kinds(view) } else { record::read_all(view) };
        let mut records = records.ok_or_else(|| "the GarageNodes could not be read".to_owned())?;
        if runs_claims {
            site.claims = claims::spec::read(&site, view, settings, problems);
        }
        claims::guards::keep(&mut site, view, &records, input.held, problems);
        let excluded = removed::excluded(view);
        records.retain(|member, record| !excluded.contains(member) || record.is_deleted());
        site.claims.retain(|spec| !excluded.contains(&spec.pair));
        keep(&mut site, view, &records, problems);
        Ok(Self { site, records, runs_claims })
    }

    /// The pool members as their backend knows them, and the members of both kinds.
    pub(crate) fn members<'a>(
        &'a self,
        input: &Input<'a>,
        now: Timestamp,
        problems: &mut Vec<Problem>,
    ) -> (Members<'a>, Roster<'a>) {
        let mut pools = Members::read(&self.site, input, &self.records, problems);
        let mut roster = node_local::roster::roster(&self.site, &pools, now);
        claims::roster::add(&mut roster, &self.site, input, &self.records, now, problems);
        // Beside another operator, what a new Pod needs is not read.
        if input.settings.manage {
            roster.find_obstacles(&input.observation.kubernetes, problems);
        }
        pools.stopped = roster.stopped;
        (pools, roster)
    }
}

/// Plans one reconcile of a site's members.
pub fn step(input: &Input<'_>, now: Timestamp) -> SitePlan {
    let kubernetes = &input.observation.kubernetes;
    let cluster = spec::ClusterView::new(&kubernetes.cluster);
    let has_members = cluster.has_pools() || claims::opt_in::is_asked(kubernetes);
    if !input.settings.manage || cluster.is_deleted() || cluster.is_handle() || !has_members {
        return SitePlan::default();
    }
    let site = spec::read(&cluster, input.settings);
    let tokens = site.as_ref().ok().and_then(|site| tokens::read(site, kubernetes, cluster.is_suspended()));
    let mut step = plan(input, &cluster, site, now);
    if let Some(rolling) = &mut step.rolling {
        rolling.tokens = tokens;
    }
    step.running = running_config::observe(kubernetes);
    // N74: protection does not depend on whether the site is operated.
    if step.status.is_none() {
        step.obstacle = restart::of_site(kubernetes, |_| false);
        if has_members_on_claims(kubernetes) {
            step.eviction = eviction::Guard::read(input, step.obstacle.as_ref(), &mut Vec::new());
        }
    }
    step.actions.extend(last_run::plan(kubernetes));
    if claims::opt_in::is_allowed(kubernetes) {
        step.actions.extend(claims::retention::plan(kubernetes));
    }
    step
}

fn has_members_on_claims(view: &KubernetesView) -> bool {
    claims::opt_in::is_allowed(view) && view.pods.iter().any(|pod| pods::garage_node(pod).is_some())
}

/// What remains to be done for a deleted cluster.
pub(crate) fn on_deletion(view: &KubernetesView, settings: &Settings) -> Vec<Action> {
    let mut actions = claims::retention::on_deletion(view, settings.manage);
    if settings.manage
        && actions.is_empty()
        && let Some(nodes) = &view.garage_nodes
    {
        actions = adoption::on_deletion(&view.cluster, nodes, &view.claims);
    }
    actions
}

fn plan(
    input: &Input<'_>,
    cluster: &spec::ClusterView<'_>,
    site: Result<Site, (PoolsReason, String)>,
    now: Timestamp,
) -> SitePlan {
    let kubernetes = &input.observation.kubernetes;
    if cluster.is_suspended() {
        return refused(
            PoolsReason::Suspended,
            "maintenance.suspended is set: the operator changes nothing and launches no repair; unset it \
             to continue",
        );
    }
    let site = match site {
        Ok(site) => site,
        Err((reason, message)) => return refused(reason, &message),
    };
    if let Some(why) = &kubernetes.unread {
        return refused(PoolsReason::NotObserved, why);
    }
    let mut step = SitePlan::default();
    let mut problems: Vec<Problem> = Vec::new();
    let declared = match Declared::read(site, input, &mut problems) {
        Ok(declared) => declared,
        Err(why) => return refused(PoolsReason::NotObserved, &why),
    };
    let Declared { site, records, runs_claims } = &declared;
    let is_withheld = !runs_claims && claims::opt_in::is_asked(kubernetes);
    if is_withheld {
        problems.push(claims::opt_in::withheld(kubernetes));
    }
    if !site.not_managed.is_empty() {
        let what = site.not_managed.join(" and ");
        let message = format!("this operator does not run {what}; the storage members are unaffected");
        problems.push(Problem::new(PoolsReason::NotManaged, message));
    }
    problems.extend(input.memory.refused.iter().map(|(target, why)| {
        Problem::new(PoolsReason::ConfigurationInvalid, format!("the API server refuses {target}: {why}"))
    }));

    let secrets = plan_secrets(site, input, cluster, &mut step, &mut problems);
    let (pools, members) = declared.members(input, now, &mut problems);
    let mut hands = condition::external_operations(cluster, records);
    hands.extend(node_local::roster::retiring(&pools));
    let recovery = Recovery::read(&site.id, input);
    hands.extend(recovery.pause());
    let may_start = hands.is_empty() && !members.stopped;
    if *runs_claims {
        let may_change = may_start && secrets.is_some();
        claims::group::plan(site, kubernetes, records, may_change, &mut step.actions, &mut problems);
    }
    if let Some(ready) = &secrets {
        let on_claims = claims::workloads::Planner { site, ready, members: &members, input, may_start, now };
        plan_workloads(&on_claims, &mut step, &mut problems);
        if may_start {
            step.actions.extend(restart::replace_stranded(kubernetes));
            node_local::resync::plan(site, &pools, kubernetes, &mut step.actions);
        }
    }
    step.obstacle = restart::of_site(kubernetes, |member| members.starts(member));
    if !site.claims.is_empty() {
        step.eviction = eviction::Guard::read(input, step.obstacle.as_ref(), &mut problems);
    } else if secrets.is_some() && !members.stopped {
        objects::budget(site, members.all.len(), kubernetes, &mut step.actions, &mut problems);
        step.actions.extend(eviction::leftovers(&site.id, kubernetes));
    }
    problems.extend(hands.iter().cloned());
    pools.plan(site, input, hands.is_empty(), &mut step, &mut problems);
    if hands.is_empty() {
        lifecycle_guard::plan(site, &members, input, now, &mut step.actions);
    }
    let apart = connect::apart(&members, input);
    connect::plan(&members, &apart, &recovery, input, &mut step.actions);
    workers::plan(site, &members, input, &mut step);
    let refills = speed::plan(site, &members, input, now, &mut step);
    let doubt = recovery.doubt(input);
    let may_assign = hands.is_empty() && doubt.is_none();
    problems.extend(doubt);
    layout::plan(site, &members, input, cluster, may_assign, &mut step.actions, &mut problems);
    recovery.plan(&members, input, &mut step);
    clients::plan(&members, input, now, &mut step, &mut problems);
    if let Some(time) = condition::waiting(&members, input, &mut problems) {
        step.wake_within(time);
    }

    step.rolling = Some(rollout_facts::read(site, &members, input.observation, &step.actions, &problems));
    let mut condition = condition::from_problems(problems, members.all.len());
    condition::note_outdated(&mut condition, &members);
    lifecycle_guard::note(&mut condition, site, &members, input, now);
    upgrade::note(&mut condition, site, &members, kubernetes);
    snapshot_status::note(&mut condition, site, &members, input.observation);
    claims::volumes::note(&mut condition, site, input);
    condition::note_small(&mut condition, &members, &input.observation.garage);
    removed::note(&mut condition, kubernetes);
    condition::note_apart(&mut condition, &apart);
    condition::note_ignored(&mut condition, cluster.annotations());
    if !is_withheld && site.not_managed.is_empty() && hands.is_empty() {
        step.left_behind = &OF_THE_FULL_OPERATOR;
    }
    let mut status = status::fill(site, &members, input, &condition, cluster, now);
    status.fields.insert("runsClaimMembers".to_owned(), (*runs_claims).into());
    if *runs_claims {
        let members = claims::group::members(site, kubernetes, records);
        status.fields.insert("groupMembers".to_owned(), json!(Some(members).filter(|it| !it.is_empty())));
    }
    step.status = Some(status);
    step.condition = Some(condition);
    node_status::plan(site, &members, input, &refills, now, &mut step.actions);
    if hands.is_empty() {
        adoption::plan(input.observation, records, &mut step.actions);
        owners::plan(site, kubernetes, &mut step.actions);
    }
    step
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
    match secrets::plan(site, cluster.annotations(), have, input.entropy, cluster.resource_version()) {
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

/// The Services, and each backend's workloads with their configuration.
fn plan_workloads(
    on_claims: &claims::workloads::Planner<'_>,
    step: &mut SitePlan,
    problems: &mut Vec<Problem>,
) {
    let (site, ready, view) = (on_claims.site, on_claims.ready, &on_claims.input.observation.kubernetes);
    let mut current = objects::plan_shared(site, ready, view, &mut step.actions, problems);
    let held = on_claims.input.held;
    let pools_current =
        node_local::workloads::plan(site, ready, view, held, &mut current, &mut step.actions, problems);
    if on_claims.plan(&mut current, step, problems) && pools_current {
        objects::drop_old_configs(site, &current, view, &mut step.actions);
    }
}

/// Nothing is done, and why.
fn refused(reason: PoolsReason, message: &str) -> SitePlan {
    SitePlan {
        condition: Some(condition::from_problems(vec![Problem::new(reason, message.to_owned())], 0)),
        rolling: Some(rollout::Pools::default()),
        ..SitePlan::default()
    }
}
