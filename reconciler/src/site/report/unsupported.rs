//! The condition `UnsupportedFields`: what a site asks for and does not get (V40).

use std::collections::BTreeSet;

use holdfast_crds::reports::conditions::{Condition, UnsupportedReason, cut_message};
use holdfast_crds::resources::node::{Backing, GarageNode};
use holdfast_crds::resources::support::unsupported;
use holdfast_crds::stored::DORMANT;
use kube::ResourceExt as _;
use serde_json::{Value, json};

/// The condition for a stored GarageCluster and its GarageNodes; `None` if the operator runs everything.
pub(crate) fn condition<'a>(
    cluster: &Value,
    is_dormant: bool,
    nodes: impl Iterator<Item = &'a GarageNode>,
) -> Option<Condition<UnsupportedReason>> {
    let mut found: Vec<(bool, String)> =
        unsupported(cluster).iter().map(|it| (it.forbids_migration, it.to_string())).collect();
    if is_dormant {
        let why = "so they stay without effect until the spec of this GarageCluster changes. An upgrade must not change the layout";
        found.insert(0, (true, format!("{DORMANT}, {why}")));
    }
    // A generated GarageNode only repeats its cluster.
    let is_written = |node: &&GarageNode| {
        node.spec.backing != Some(Backing::NodeLocalPool)
            && node.owner_references().iter().all(|owner| cluster["metadata"]["uid"] != owner.uid)
    };
    let mut named = BTreeSet::new();
    for node in nodes.filter(is_written) {
        let object =
            json!({"kind": "GarageNode", "metadata": {"namespace": node.namespace()}, "spec": node.spec});
        // One example of each field keeps the message short on a large site.
        for it in unsupported(&object).into_iter().filter(|it| named.insert(it.field())) {
            found.push((it.forbids_migration, format!("GarageNode {}: {it}", node.name_any())));
        }
    }
    found.sort_by_key(|(can_break, _)| !can_break);
    let (can_break, _) = found.first()?;
    let reason = if *can_break { UnsupportedReason::FeatureNotRun } else { UnsupportedReason::FieldsIgnored };
    let messages: Vec<String> = found.into_iter().map(|(_, message)| message).collect();
    Some(Condition::yes(reason, cut_message(messages.join(". "))))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_condition_names_the_fields_of_the_cluster_and_of_its_nodes() {
        let cluster = |spec: Value| json!({"kind": "GarageCluster", "metadata": {"uid": "u"}, "spec": spec});
        assert_eq!(condition(&cluster(json!({"zone": "a"})), false, [].into_iter()), None);

        let ignored = cluster(json!({"layoutManagement": {"minNodesHealthy": 2}}));
        assert_eq!(
            condition(&ignored, false, [].into_iter()).unwrap().reason,
            UnsupportedReason::FieldsIgnored
        );

        let spec =
            json!({"clusterRef": {"name": "a"}, "zone": "a", "storage": {"data": {"type": "EmptyDir"}}});
        let node = GarageNode::new("edge", serde_json::from_value(spec).unwrap());
        let both = condition(&ignored, false, [&node].into_iter()).unwrap();
        assert_eq!(both.reason, UnsupportedReason::FeatureNotRun);
        assert!(both.message.starts_with("GarageNode edge: spec.storage.data.type"), "{}", both.message);
        assert!(both.message.contains("spec.layoutManagement.minNodesHealthy"), "{}", both.message);
    }
}
