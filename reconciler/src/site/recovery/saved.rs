//! The ConfigMap `CLUSTER-records`. It has no owner, and exists only while the status has something that cannot be observed again.

use holdfast_crds::names::{ClusterId, label};
use holdfast_crds::storage::claims::is_manual;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt as _;
use serde_json::json;

use super::{Past, is_in_layout_on_record};
use crate::act::{Action, Kind, Object, Target};
use crate::observe::KubernetesView;
use crate::site::Input;

/// The entry with the [`Past`] as JSON.
const RECORDS: &str = "records.json";
/// The entry with the UID of the GarageCluster whose status it copies.
const UID: &str = "cluster-uid";

fn name(cluster: &ClusterId) -> String {
    format!("{}-records", cluster.name)
}

/// The ConfigMap, its UID entry and its records. Another ConfigMap of that name is left alone.
fn find<'v>(cluster: &ClusterId, view: &'v KubernetesView) -> Option<(&'v ConfigMap, &'v str, Past)> {
    let map = view.config_maps.get(&name(cluster))?;
    let data = map.data.as_ref()?;
    Some((map, data.get(UID)?, serde_json::from_str(data.get(RECORDS)?).ok()?))
}

/// What an earlier GarageCluster of this name left.
pub(super) fn of_earlier_cluster(cluster: &ClusterId, view: &KubernetesView) -> Option<Past> {
    find(cluster, view).filter(|(_, uid, _)| *uid != cluster.uid).map(|(_, _, past)| past)
}

/// Whether anything shows that the site has had members. Otherwise, this is a new site under an old name. An `existingClaim` is not
/// read before its GarageNode exists, so it counts as present.
pub(super) fn has_disks(cluster: &ClusterId, saved: &Past, view: &KubernetesView) -> bool {
    !view.claims.is_empty()
        || !view.daemon_sets.is_empty()
        || has_pool_disks(cluster, view)
        || saved.group_members.iter().any(|member| !member.existing_claims.is_empty())
}

/// Whether a Node has the identity of a pool member on record.
pub(crate) fn has_pool_disks(cluster: &ClusterId, view: &KubernetesView) -> bool {
    let mut keys =
        view.cluster.spec.node_local_pools().iter().map(|pool| cluster.identity_annotation(&pool.name));
    keys.any(|key| view.nodes.values().any(|node| node.annotations().contains_key(&key)))
}

/// The part of the saved records that the status lacks and would keep.
pub(super) fn lacking(mut saved: Past, known: &Past, input: &Input<'_>) -> Past {
    let view = &input.observation.kubernetes;
    saved.removed.retain(|it| {
        !known.removed.iter().any(|have| (&have.member, have.node_id) == (&it.member, it.node_id))
    });
    saved
        .removed
        .truncate(holdfast_crds::operations::removal::MAX_REMOVED.saturating_sub(known.removed.len()));
    saved.replaced_identities.retain(|id| !known.knows(*id) && !is_in_layout_on_record(*id, view));
    saved.kept_volumes.retain(|name, _| !known.kept_volumes.contains_key(name));
    saved.group_members.retain(|it| {
        let exists = view.garage_nodes.as_ref().is_none_or(|nodes| nodes.contains_key(&it.garage_node));
        let is_removed = known.removed.iter().any(|removed| removed.member == it.garage_node);
        let is_known = known.group_members.iter().any(|have| have.slot == it.slot);
        !(exists || is_known || is_manual(&view.cluster.spec) || is_removed && it.slot == it.garage_node)
    });
    saved
}

/// Makes the ConfigMap a copy of the status.
pub(super) fn plan(cluster: &ClusterId, past: &Past, view: &KubernetesView) -> Option<Action> {
    let found = find(cluster, view);
    if past.is_empty() {
        let target = Target::namespaced(Kind::ConfigMap, &cluster.namespace, &name(cluster));
        return found.map(|(map, ..)| Action::Delete {
            target,
            uid: map.uid().unwrap_or_default(),
            dry_run: false,
        });
    }
    // Argo CD can take an object with the label app.kubernetes.io/instance for one of its own, and prune it.
    let labels = json!({ label::CLUSTER: cluster.name, label::APP_MANAGED_BY: label::MANAGED_BY_WORKLOAD });
    let mut wanted = json!({
        "metadata": { "name": name(cluster), "namespace": cluster.namespace, "labels": labels },
        "data": { UID: cluster.uid, RECORDS: json!(past).to_string() },
    });
    match found {
        Some((_, uid, saved)) if uid == cluster.uid && saved == *past => None,
        Some((map, ..)) => {
            wanted["metadata"]["resourceVersion"] = json!(map.resource_version());
            wanted["metadata"]["uid"] = json!(map.uid());
            Some(Action::Update(Object::new(Kind::ConfigMap, wanted)))
        }
        None if view.config_maps.contains_key(&name(cluster)) => None,
        None => Some(Action::Create(Object::new(Kind::ConfigMap, wanted))),
    }
}
