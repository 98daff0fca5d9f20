//! N153: the operator starts no member while another Pod uses one of its claims.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::reports::status::NodeLocalService;
use holdfast_crds::storage::claims::Volumes;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::switch;
use crate::observe::KubernetesView;
use crate::site::members::{moved_in, removed};
use crate::site::pods;

/// The key in [`KubernetesView::refused_pods`] for a member whose claim is in use.
fn key(garage_node: &str) -> String {
    format!("InUse/{garage_node}")
}

/// Why the operator does not start this member.
pub(super) fn of<'v>(view: &'v KubernetesView, garage_node: &str) -> Option<&'v String> {
    view.refused_pods.get(&key(garage_node))
}

/// The existing claims of each member that is stopped, and is neither held nor removed.
pub(crate) fn unattended(view: &KubernetesView) -> BTreeMap<&str, Vec<String>> {
    let is_stopped = |name: &str| view.stateful_sets.get(name).is_none_or(|set| switch::replicas(set) == 0);
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.iter()).filter(|(name, _)| is_stopped(name));
    let held = view
        .cluster
        .service()
        .filter(|maintenance| maintenance.is_off())
        .and_then(NodeLocalService::member_name);
    let claims = nodes.filter_map(|(name, node)| {
        let stays_off =
            |member: &MemberName| held.as_ref() == Some(member) || removed::excluded(view).contains(member);
        node.member().filter(|member| !stays_off(member))?.garage_node()?;
        let volumes = Volumes::of_node(node.spec.storage.as_ref()).ok()?;
        let claims = volumes.all().map(|it| it.claim_name(name)).filter(|it| view.claims.contains_key(it));
        Some((name.as_str(), claims.collect::<Vec<_>>())).filter(|(_, claims)| !claims.is_empty())
    });
    claims.collect()
}

/// The entries for [`KubernetesView::refused_pods`], given all Pods of the namespace.
pub(crate) fn find(view: &KubernetesView, all: Result<&[Pod], &String>) -> BTreeMap<String, String> {
    let user = |name: &str, claims: &[String]| {
        let all = match all {
            Ok(all) => all,
            Err(why) => return Some(format!("another Pod may use its claims ({why})")),
        };
        let moves_in = moved_in::expected(view, name).is_some();
        let may_run = |pod: &&Pod| {
            let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
            // N175: a Pod that waits for a Node would run the same identity.
            (pods::node_name(pod).is_some() || moves_in) && !matches!(phase, Some("Succeeded" | "Failed"))
        };
        all.iter().filter(may_run).filter(|pod| pods::garage_node(pod) != Some(name)).find_map(|pod| {
            let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
            let mut used = volumes.filter_map(|it| Some(&it.persistent_volume_claim.as_ref()?.claim_name));
            let claim = used.find(|claim| claims.contains(claim))?;
            let next = if moves_in {
                "`kubectl holdfast migrate` with --statefulset or --deployment says when to stop it"
            } else {
                "wait until that Pod has ended, or delete it"
            };
            Some(format!("Pod {} uses its claim {claim}; {next}", pod.name_any()))
        })
    };
    unattended(view)
        .into_iter()
        .filter_map(|(name, claims)| Some((key(name), user(name, &claims)?)))
        .collect()
}
