//! The members of all backends together: reads them into one roster, and lets each backend plan its part.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use jiff::Timestamp;

use super::node_local::membership::Members as PoolMembers;
use super::{Declared, claims, image_trial, images, node_local, restart};
use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::desired::spec;
use crate::site::members::member::Roster;
use crate::site::members::record::Record;
use crate::site::problem::Problem;
use crate::site::resources::objects;
use crate::site::resources::secrets::Ready;
use crate::site::{Input, SitePlan};

/// The members of a site in one reconcile.
pub(crate) struct Members<'a> {
    pub(crate) roster: Roster<'a>,
    pools: PoolMembers<'a>,
    declared: &'a Declared,
    input: &'a Input<'a>,
    now: Timestamp,
}

impl<'a> Members<'a> {
    pub(crate) fn read(
        declared: &'a Declared,
        input: &'a Input<'a>,
        now: Timestamp,
        problems: &mut Vec<Problem>,
    ) -> Self {
        let Declared { site, records, .. } = declared;
        let mut pools = PoolMembers::read(site, input, records, problems);
        let mut roster = node_local::roster::roster(site, &pools, now);
        claims::roster::add(&mut roster, site, input, records, now, problems);
        roster.images = images::of_workloads(site);
        // Beside another operator, what a new Pod needs is not read.
        if input.settings.manage {
            restart::find_obstacles(&mut roster, &input.observation.kubernetes, problems);
        }
        pools.stopped = roster.stopped;
        Self { roster, pools, declared, input, now }
    }

    /// The work of another operator that only a backend's own records show.
    pub(crate) fn external_operations(&self) -> Vec<Problem> {
        node_local::roster::retiring(&self.pools)
    }

    /// Plans the Services, and the workloads with their configuration. `secrets` is `None` until they all exist.
    pub(crate) fn plan_workloads(
        &self,
        secrets: Option<&Ready>,
        may_start: bool,
        step: &mut SitePlan,
        problems: &mut Vec<Problem>,
    ) {
        let Declared { site, records, runs_claims } = self.declared;
        let (input, view) = (self.input, &self.input.observation.kubernetes);
        if *runs_claims {
            claims::group::plan(
                site,
                view,
                records,
                may_start && secrets.is_some(),
                &mut step.actions,
                problems,
            );
            claims::endpoints::plan(site, view, &mut step.actions, problems);
        }
        let Some(ready) = secrets else { return };
        let mut current = objects::plan_shared(site, ready, view, &mut step.actions, problems);
        let pools_current = node_local::workloads::plan(
            site,
            ready,
            view,
            input.held,
            &mut current,
            &mut step.actions,
            problems,
        );
        let on_claims = claims::workloads::Planner {
            site,
            ready,
            members: &self.roster,
            input,
            may_start,
            now: self.now,
        };
        if on_claims.plan(&mut current, step, problems) && pools_current {
            objects::drop_old_configs(site, false, &current, view, &mut step.actions);
        }
        if may_start {
            step.actions.extend(restart::replace_stranded(view));
            node_local::resync::plan(site, &self.pools, view, &mut step.actions);
        }
    }

    /// Records and activates the members that their workload alone does not start.
    pub(crate) fn plan_activation(&self, may_change: bool, step: &mut SitePlan, problems: &mut Vec<Problem>) {
        self.pools.plan(&self.declared.site, self.input, may_change, step, problems);
    }

    /// Adds the backends' remarks to `NodeLocalPoolsReady`.
    pub(crate) fn note(&self, warnings: &mut Vec<String>) {
        claims::volumes::note(warnings, &self.declared.site, self.input);
        image_trial::note(warnings, &self.input.observation.kubernetes);
    }
}

/// A site and its members, for a hold, a replacement or a removal.
pub(crate) struct SiteState<'a> {
    pub(crate) site: &'a Site,
    pub(crate) members: &'a Roster<'a>,
    pub(crate) records: &'a BTreeMap<MemberName, Record>,
    pub(crate) problems: &'a [Problem],
    /// This operator runs the members.
    pub(crate) manages: bool,
    pub(super) view: &'a KubernetesView,
    pub(super) pools: &'a PoolMembers<'a>,
}

/// Calls `read` with the state of the site. The error says why its members are not known.
pub(crate) fn with_site<T>(
    input: &Input<'_>,
    now: Timestamp,
    read: impl FnOnce(&SiteState<'_>) -> T,
) -> Result<T, String> {
    let view = &input.observation.kubernetes;
    let site = spec::read(&spec::ClusterView::new(&view.cluster), input.settings).map_err(|(_, why)| why)?;
    let declared = Declared::read(site, input, &mut Vec::new())?;
    let mut problems = Vec::new();
    let members = Members::read(&declared, input, now, &mut problems);
    Ok(read(&SiteState {
        site: &declared.site,
        members: &members.roster,
        records: &declared.records,
        problems: &problems,
        manages: input.settings.manage,
        view,
        pools: &members.pools,
    }))
}
