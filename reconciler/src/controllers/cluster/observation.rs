//! Gathers the inputs of one reconciliation from Kubernetes and Garage.

use std::sync::Arc;

use holdfast_crds::ids::LayoutVersion;
use holdfast_crds::operations::factor::FactorPhase;
use holdfast_crds::reports::conditions::{ConditionType, FederationReason};
use holdfast_crds::reports::status::{ServicePhase, Time};
use holdfast_crds::resources::v1beta2::GarageCluster;
use jiff::Timestamp;

use super::memory::Memory;
use super::{Shared, admission_io, remote_io};
use crate::garage::Pages;
use crate::observe::{
    Ask, FailedReads, GarageView, KubernetesView, Limits, NotObserved, Observation, observe_with_gateways,
    worker_variables,
};
use crate::operations::maintenance;
use crate::operations::{disruption, proof, proof_input};
use crate::site;
use crate::site_objects::load;

/// Reads all inputs, including the identity of each new process.
pub(super) async fn observe(
    shared: &Shared,
    cluster: Arc<GarageCluster>,
    clock: Option<&'static str>,
    now: Timestamp,
    memory: &mut Memory,
) -> (Observation, FailedReads, Pages) {
    let mut view = load::load(cluster, &shared.stores, &shared.context.client, &shared.settings.pools).await;
    view.clock = clock;
    if let Some(why) = &view.unread {
        let garage = GarageView::not_observed(NotObserved { what: format!("any Garage Pod: {why}") });
        return (Observation { kubernetes: view, garage }, FailedReads::default(), Pages::new());
    }
    if shared.settings.pools.manage {
        admission_io::ask(&shared.context.client, &mut view, &mut memory.admission).await;
    }
    load::read_identities(&view, &mut memory.pool, &shared.context.http, &shared.context.client).await;
    let is_serviced = maintenance::subject(&view.cluster).is_some();
    let is_alone = load::endpoints(&view, &memory.pool).is_empty();
    let ((mut garage, failed_reads, pages), ()) = tokio::join!(
        Box::pin(ask_members(shared, &view, &memory.pool, now)),
        Box::pin(remote_io::probe(shared, &view, &mut memory.remote, is_serviced || is_alone)),
    );
    if (is_serviced || is_alone) && !garage.core.as_ref().is_ok_and(|core| !core.layout.roles.is_empty()) {
        let (known, ask) =
            (recorded_version(&view.cluster), Ask { block_errors: is_serviced, ..Ask::default() });
        garage =
            Box::pin(remote_io::observe(shared, &view, &memory.remote, known, ask)).await.unwrap_or(garage);
    }
    // Garage may have taken seconds to answer. Kubelets and agents write to a Node meanwhile, and a patch of an older one is
    // refused, in every reconcile if they write often.
    view.nodes = shared.stores.nodes.of("", "");
    (Observation { kubernetes: view, garage }, failed_reads, pages)
}

/// Reads Garage through the site's own members.
async fn ask_members(
    shared: &Shared,
    view: &KubernetesView,
    memory: &site::Memory,
    now: Timestamp,
) -> (GarageView, FailedReads, Pages) {
    let endpoints = load::endpoints(view, memory);
    if endpoints.is_empty() {
        return (nothing_to_ask(view), FailedReads::default(), Pages::new());
    }
    let site = proof_input::for_proof(view, memory);
    let previous = view.cluster.status.as_ref().and_then(|s| s.redundancy.as_ref());
    let proving = proof::needs_peer_views(&site, previous);
    let serving =
        maintenance::subject(&view.cluster).is_some() || crate::operations::removal::is_active(view);
    // One node's view hides a broken link between two others, so holds, refills and `DisruptionAllowed` query every
    // node.
    let is_raised = view.cluster.factor_change().is_some_and(|change| change.phase.is_open());
    let ready = view.cluster.condition(ConditionType::FederationReady);
    let swaps = view
        .cluster
        .federation()
        .is_some_and(|it| it.others.iter().any(|site| site.swap.is_some()) || !it.lost_nodes.is_empty())
        || ready.is_some_and(|it| it.reason == FederationReason::SiteLost.as_str());
    let query_all = serving || is_raised || swaps || disruption::needs_peer_views(&view.cluster);
    // Client routing also depends on each member's own view.
    let unsure =
        shared.settings.pools.manage && site::resources::clients::is_unsure(view, memory, Timestamp::now());
    let gateways = load::gateway_endpoints(view, memory);
    let peer_views = proving || query_all || unsure || !gateways.is_empty();
    let settings = proof::Settings { timings: shared.timings() };
    // A disk is safe only while no other member lists a block that it lacks.
    let block_errors = serving || proof::needs_block_errors(previous, Time::new(now), &settings);
    let databases = is_raised || proof::needs_databases(&site, previous);
    // Only the metrics page counts the corrupt blocks that clients have read (W1).
    let metrics = site.storage_tier || proof::needs_metrics(&site, previous) || query_all || databases;
    let ask = Ask { peer_views, metrics, rpc_timeouts: proving, block_errors, databases };
    let known = recorded_version(&view.cluster);
    let limits = Limits::default();
    // Its responses would otherwise dominate a reconcile's memory during every other wait.
    let read =
        Box::pin(observe_with_gateways(&shared.context.http, &endpoints, &gateways, known, ask, &limits));
    let (mut garage, failed_reads, pages) = read.await;
    if shared.settings.pools.manage {
        let nodes = site::runtime::speed::needs_variables(view, &garage);
        garage.worker_variables = worker_variables(&shared.context.http, &endpoints, &nodes, &limits).await;
    }
    (garage, failed_reads, pages)
}

/// The view when no process can be queried.
fn nothing_to_ask(view: &KubernetesView) -> GarageView {
    let what = if view.pods.is_empty() {
        "any Garage Pod (there is none)"
    } else {
        "any running Garage Pod with a known admin token"
    };
    GarageView::not_observed(NotObserved { what: what.to_owned() })
}

/// The highest layout version in the status. An endpoint with an older one is not trusted.
pub(super) fn recorded_version(cluster: &GarageCluster) -> Option<LayoutVersion> {
    let status = cluster.status.as_ref()?;
    match cluster.factor_change() {
        // The members have no layout, and then one that starts again at version 1.
        Some(change) if matches!(change.phase, FactorPhase::Restarting | FactorPhase::Applying) => {
            return None;
        }
        Some(change) if change.phase == FactorPhase::RollingBack => {
            return Some(LayoutVersion(change.evidence.old_layout_version.unwrap_or(1)));
        }
        _ => {}
    }
    let proven = status.redundancy.as_ref().and_then(|r| r.verification.as_ref()?.layout_version);
    // The proof has recorded that of a finished replacement by now, unless an administrator removed it for a new layout.
    let maintenance = cluster.service().filter(|maintenance| maintenance.phase != ServicePhase::Completed);
    proven.max(maintenance.and_then(|maintenance| maintenance.replacement.as_ref()?.layout_version))
}
