//! The status of the scale subresource: the Pods that `spec.storage.replicas` controls (N63).

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::label::{
    CLUSTER, NODE, SCALE_TARGET, STORAGE_GROUP, STORAGE_GROUP_DEFAULT, TIER, TIER_STORAGE,
};
use holdfast_crds::storage::claims::is_manual;

use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::members::record::Record;
use crate::site::pods::garage_node;
use crate::site::resources::owners::is_ours;

/// The number of the default group's Pods that are not terminating, and a selector for them.
pub(crate) fn observe(
    site: &Site,
    view: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
) -> (usize, String) {
    let cluster = format!("{CLUSTER}={}", site.id.name);
    if is_manual(&view.cluster.spec) {
        // No Pod has this reserved label. An empty selector would match them all.
        return (0, format!("{cluster},{SCALE_TARGET}=disabled"));
    }
    // The Pods of hand-written GarageNodes have the labels of the group.
    let written =
        records.values().filter(|it| it.pair.garage_node().is_some() && !is_ours(&site.id, &it.value));
    let written: Vec<&str> = written.map(|it| it.name.as_str()).collect();
    let pods = view.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let replicas = pods.filter_map(|pod| garage_node(pod)).filter(|name| !written.contains(name)).count();
    let except =
        if written.is_empty() { String::new() } else { format!(",{NODE} notin ({})", written.join(",")) };
    (replicas, format!("{cluster},{STORAGE_GROUP}={STORAGE_GROUP_DEFAULT},{TIER}={TIER_STORAGE}{except}"))
}
