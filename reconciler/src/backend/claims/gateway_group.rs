//! The generated GarageNodes of `spec.gateway`.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::{label, tag};
use holdfast_crds::operations::gateways::slot_name;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::{GarageCluster, GatewayTier};
use holdfast_crds::storage::claims::gateway_storage;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::group;
use crate::act::Action;
use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::members::record::{self, Record};
use crate::site::resources::owners::{self, is_ours};
use crate::site::updates::adoption;

/// Whether the GarageCluster controls this GarageNode.
pub(crate) fn is_generated(cluster: &GarageCluster, node: &GarageNode) -> bool {
    node.owner_references()
        .iter()
        .any(|it| it.controller == Some(true) && Some(&it.uid) == cluster.metadata.uid.as_ref())
}

/// Whether `spec.gateway.replicas` leaves this gateway out.
pub(crate) fn is_left_out(cluster: &GarageCluster, node: &GarageNode) -> bool {
    let slot = node.labels().get(label::AUTO_NODE_SLOT).or(node.metadata.name.as_ref());
    let ordinal = slot.and_then(|slot| slot.rsplit_once('-')?.1.parse().ok());
    is_generated(cluster, node)
        && !cluster.spec.has_manual_gateways()
        && ordinal.is_none_or(|it: usize| it >= cluster.spec.gateway_replicas())
}

/// Creates, adopts and updates them. A gateway that is left out is deleted elsewhere, after its role.
pub(crate) fn plan(site: &Site, view: &KubernetesView) -> Vec<Action> {
    let name = |node: &GarageNode| {
        MemberName::on_claims(node.metadata.name.as_deref().filter(|_| node.is_local_gateway())?)
    };
    let Some(records) = record::read_some(view, name) else { return Vec::new() };
    let live = || records.values().filter(|it| !it.is_deleted());
    let mut actions: Vec<Action> = live().filter_map(|it| adoption::record_claims(it, view)).collect();
    let spec = &view.cluster.spec;
    if spec.has_manual_gateways() {
        actions.extend(live().filter(|it| is_ours(&site.id, &it.value)).map(|it| group::hand_over(site, it)));
        return actions;
    }
    let names_its_slot = |it: &&Record| it.value["metadata"]["labels"][label::AUTO_NODE_SLOT] == it.name;
    actions.extend(live().filter(names_its_slot).filter_map(|it| owners::adopt_garage_node(&site.id, it)));
    let Some(tier) = &spec.gateway else { return actions };
    for ordinal in 0..spec.gateway_replicas() {
        let slot = slot_name(&site.id.name, ordinal);
        match records
            .values()
            .find(|it| it.name == slot || group::slot(it) == slot && is_ours(&site.id, &it.value))
        {
            None => actions.push(group::create(
                site,
                label::TIER_GATEWAY,
                &slot,
                &slot,
                &node_spec(site, tier, ordinal, &slot),
            )),
            Some(record)
                if is_ours(&site.id, &record.value) && !record.is_deleted() && !record.is_suspended() =>
            {
                let (mut wanted, stored) =
                    (node_spec(site, tier, ordinal, &record.name), &record.value["spec"]["storage"]);
                if stored["metadata"]["existingClaim"].as_str().is_some_and(|name| !name.is_empty()) {
                    wanted["storage"] = stored.clone();
                }
                let labels = group::node_labels(site, label::TIER_GATEWAY, &slot);
                actions.extend(record.update(&labels, &json!({}), &wanted, &["network"]));
            }
            Some(_) => {}
        }
    }
    actions
}

fn node_spec(site: &Site, tier: &GatewayTier, ordinal: usize, name: &str) -> Value {
    let own = [site.id.cluster_tag(), format!("{}{}", tag::TIER, label::TIER_GATEWAY)];
    let tags = [&own[..], &site.tags, &[format!("{name}-0")]].concat();
    let mut spec = json!({
        "clusterRef": { "name": site.id.name },
        "zone": site.zone,
        "gateway": true,
        "tags": tags,
        "storage": gateway_storage(tier.metadata.as_ref()),
    });
    if let Some(template) = tier.rpc_public_addr.as_ref().filter(|it| !it.is_empty()) {
        spec["network"] = json!({ "rpcPublicAddr": template.replace("{ordinal}", &ordinal.to_string()) });
    }
    spec
}
