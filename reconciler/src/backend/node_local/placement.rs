//! Keeps scheduling rules out of the Pod template when they would exclude the Node of a member (N58).
//!
//! The DaemonSet controller evaluates the current template against every Node, whatever the update strategy. It deletes a Pod
//! at once when the required node affinity stops matching or a `NoExecute` taint is no longer tolerated, and it does not
//! recreate a Pod on a Node with a `NoSchedule` taint that is not tolerated.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::{self, label};
use holdfast_crds::reports::conditions::PoolsReason;
use k8s_openapi::api::core::v1::{Affinity, Node, Taint, Toleration};
use kube::ResourceExt as _;
use serde_json::json;

use super::unscheduled;
use crate::observe::KubernetesView;
use crate::site::desired::model::{Pool, Site};
use crate::site::members::record::Record;
use crate::site::members::scheduling::{self, typed};
use crate::site::problem::Problem;

/// The parts of a Pod template that decide which Nodes get a Pod.
struct Rules {
    affinity: Option<Affinity>,
    tolerations: Vec<Toleration>,
}

/// Keeps the applied affinity and tolerations of each pool whose spec would exclude a member, and reports it.
pub(crate) fn keep(
    site: &mut Site,
    view: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
    problems: &mut Vec<Problem>,
) {
    for pool in &mut site.pools {
        let Some(applied) = applied(view, &site.id.name, pool) else { continue };
        let requested = Rules {
            affinity: typed(pool.template.affinity.as_ref()),
            tolerations: typed(pool.template.tolerations.as_ref()).unwrap_or_default(),
        };
        let activation = site.id.activation_label(&pool.name);
        // A held member has no activation label, and must be able to return.
        let recorded = records.keys().filter(|member| member.pool() == Some(&pool.name));
        let recorded = recorded.filter_map(|member| view.nodes.get(member.fixed_node()?));
        let active = view.nodes.values().filter(|node| node.labels().contains_key(&activation));
        let Some(why) = recorded.chain(active).find_map(|node| excludes(&applied, &requested, node)) else {
            continue;
        };
        problems.push(Problem::new(
            PoolsReason::UnsafeChange,
            format!(
                "podTemplate of pool {}: {why}. The operator keeps the previous affinity and tolerations",
                pool.name
            ),
        ));
        pool.template.affinity = applied.affinity.map(|affinity| json!(affinity));
        pool.template.tolerations = (!applied.tolerations.is_empty()).then(|| json!(applied.tolerations));
    }
}

/// The rules of the DaemonSet. If it was deleted with `--cascade=orphan`, those of its Pods, which the next one adopts. Their
/// node affinity is not the user's: the DaemonSet controller replaces it with the name of the Node.
fn applied(view: &KubernetesView, cluster: &str, pool: &Pool) -> Option<Rules> {
    if let Some(set) = view.daemon_sets.get(&names::daemon_set_name(cluster, &pool.name)) {
        let pod = set.spec.as_ref()?.template.spec.as_ref()?;
        return Some(Rules {
            affinity: pod.affinity.clone(),
            tolerations: pod.tolerations.clone().unwrap_or_default(),
        });
    }
    let of_pool = |name: &String| name == pool.name.as_str();
    let orphan =
        view.pods.iter().find(|pod| pod.labels().get(label::NODE_LOCAL_POOL).is_some_and(of_pool))?;
    Some(Rules { affinity: None, tolerations: orphan.spec.as_ref()?.tolerations.clone().unwrap_or_default() })
}

/// Explains how the requested rules exclude a Node that the applied rules allow.
fn excludes(applied: &Rules, requested: &Rules, node: &Node) -> Option<String> {
    let name = node.name_any();
    if applied.selects(node) && !requested.selects(node) {
        return Some(format!(
            "fix the required node affinity, or label Node {name} first: it does not match, so Kubernetes would delete that member's Pod"
        ));
    }
    let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    let taint = taints.find(|taint| applied.tolerates(taint) && !requested.tolerates(taint))?;
    Some(format!(
        "tolerate the taint {}:{} without a time limit, or remove it from Node {name} first: that member could not run there",
        taint.key, taint.effect
    ))
}

impl Rules {
    fn selects(&self, node: &Node) -> bool {
        scheduling::allows(self.affinity.as_ref(), node)
    }

    /// Kubernetes evicts a Pod after the `tolerationSeconds` of the first toleration that matches a `NoExecute` taint.
    fn tolerates(&self, taint: &Taint) -> bool {
        let first = self.tolerations.iter().find(|toleration| scheduling::bears(toleration, taint));
        !unscheduled::repels(taint) || first.is_some_and(|toleration| toleration.toleration_seconds.is_none())
    }
}
