//! Reads what the spec and the GarageNodes declare for each backend, and applies the guards.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::HostPathClaim;
use holdfast_crds::reports::cluster_status::GarageClusterStatus;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;

use super::{claims, images, node_local};
use crate::observe::KubernetesView;
use crate::observe::kubernetes::UNREAD_GARAGE_NODES;
use crate::site::Input;
use crate::site::desired::model::Site;
use crate::site::desired::spec;
use crate::site::members::record::{self, Record};
use crate::site::members::removed;
use crate::site::problem::Problem;
use crate::site::resources::secrets::{self, Ready};
use crate::site::updates::snapshot_default::{self, Disks};
use crate::site::updates::{engine, factor_change, running_config};

/// Whether the site asks for members of any backend.
pub(crate) fn has_members(view: &KubernetesView) -> bool {
    spec::ClusterView::new(&view.cluster).has_pools() || claims::opt_in::is_asked(view)
}

/// A site as it is to be run, and the GarageNodes of its members.
pub(crate) struct Declared {
    pub(crate) site: Site,
    pub(crate) records: BTreeMap<MemberName, Record>,
    /// Whether the members on claims are part of it.
    pub(super) runs_claims: bool,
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
        let mut records = records.ok_or_else(|| UNREAD_GARAGE_NODES.to_owned())?;
        if runs_claims {
            site.claims = claims::spec::read(&site, view, settings, problems);
        }
        claims::guards::keep(&mut site, view, &records, input.held, problems);
        let excluded = removed::excluded(view);
        records.retain(|member, record| !excluded.contains(member) || record.is_deleted());
        site.claims.retain(|spec| !excluded.contains(&spec.member_name));
        keep(&mut site, view, &records, problems);
        Ok(Self { site, records, runs_claims })
    }

    /// Why the operator does not run some members that the site asks for.
    pub(crate) fn withheld(&self, view: &KubernetesView) -> Option<Problem> {
        (!self.runs_claims && claims::opt_in::is_asked(view)).then(|| claims::opt_in::withheld(view))
    }

    /// Whether a drain would evict the Pod of a declared member.
    pub(crate) fn is_evictable(&self) -> bool {
        !self.site.claims.is_empty()
    }

    /// Adds the backends' own fields to the GarageCluster's status.
    pub(crate) fn fill_status(&self, view: &KubernetesView, status: &mut GarageClusterStatus) {
        status.runs_claim_members = Some(self.runs_claims);
        let (replicas, selector) = claims::scale::observe(&self.site, view, &self.records);
        (status.scale_replicas, status.scale_selector) = (replicas.try_into().ok(), Some(selector));
        if self.runs_claims {
            status.group_members = claims::places::members(&self.site, view, &self.records);
        }
    }
}

/// Reverts the parts of the spec that would lose data, and reports them.
pub(crate) fn keep(
    site: &mut Site,
    kubernetes: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
    problems: &mut Vec<Problem>,
) {
    images::keep(site, kubernetes, records, problems);
    node_local::disks::keep(site, kubernetes, records, problems);
    engine::keep(site, kubernetes, running_config::observe(kubernetes), || has_earlier_disks(kubernetes));
    factor_change::keep(site, kubernetes, records, problems);
    running_config::keep_logging(site, kubernetes, problems);
    node_local::placement::keep(site, kubernetes, records, problems);
    images::withhold_unprepared(site, kubernetes, records);
    snapshot_default::keep(site, kubernetes, &snapshot_default::Workloads { configuration_names, disks });
}

/// Whether disks on which Garage may have run are left from an earlier GarageCluster.
fn has_earlier_disks(view: &KubernetesView) -> bool {
    let cluster = &view.cluster;
    let is_older =
        |claim: &Arc<PersistentVolumeClaim>| claim.creation_timestamp() < cluster.creation_timestamp();
    let has_identity = |key: String| {
        let mut claims =
            view.nodes.values().filter_map(|node| HostPathClaim::parse(node.annotations().get(&key)?).ok());
        claims.any(|claim| claim.garage_node_id.is_some())
    };
    let pools = cluster.spec.node_local_pools().iter();
    view.claims.values().any(is_older)
        || pools
            .filter_map(|pool| Some(cluster.id()?.host_path_claim_annotation(&pool.name)))
            .any(has_identity)
}

fn configuration_names(site: &Site, ready: &Ready) -> Vec<String> {
    let mut names = claims::render::configuration_names(site, ready);
    names.extend(site.pools.iter().map(|pool| secrets::pool_config(site, pool, ready).name));
    names
}

fn disks(site: &Site) -> Vec<Disks<'_>> {
    let pools = site.pools.iter().map(|pool| Disks {
        own_settings: &[],
        mounts: pool.volumes().into_iter().map(|volume| volume.mount).collect(),
    });
    let usable = site.claims.iter().filter(|member| member.volumes.is_some());
    pools
        .chain(usable.map(|member| Disks { own_settings: &member.own_settings, mounts: member.mounts() }))
        .collect()
}
