//! The records of a pool member: its identity on its Node, its GarageNode and its role.

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::{self, annotation, label, tag};
use serde_json::{Map, Value, json};

use super::membership::Member;
use crate::act::{Action, Kind, Object};
use crate::observe::Role;
use crate::site::Input;
use crate::site::desired::model::Site;
use crate::site::members::identity;
use crate::site::members::record::Record;
use crate::site::recovery;
use crate::site::render::labels;
use crate::site::resources::owners;

/// Every record of the member's identity, with the name of the record (N9).
pub(crate) fn known(site: &Site, member: &Member<'_>, input: &Input<'_>) -> Vec<(&'static str, NodeId)> {
    let record = member.record;
    let mut all: Vec<(&'static str, NodeId)> = [
        ("identity annotation", member.identity_annotation),
        ("HostPath claim", member.claim.as_ref().and_then(|claim| claim.garage_node_id)),
        ("recovery pin", record.and_then(Record::pin)),
        ("status.nodeId", record.filter(|record| record.in_layout()).and_then(Record::node_id)),
    ]
    .into_iter()
    .filter_map(|(what, id)| id.map(|id| (what, id)))
    .collect();
    if all.is_empty() {
        all.extend(role_by_tags(site, member, input).map(|id| ("layout role", id)));
    }
    all
}

/// The committed role with the member's tags. It identifies the member when every record is gone.
fn role_by_tags(site: &Site, member: &Member<'_>, input: &Input<'_>) -> Option<NodeId> {
    let (pool, node) = (&member.pool.name, &member.node_name);
    let tags = [format!("{}{pool}", tag::NODE_LOCAL_POOL), format!("{}{node}", tag::KUBERNETES_NODE)];
    let reported = member.process.as_ref().and_then(|process| process.id);
    let tagged = recovery::by_tags(site, input, zone(site, member).as_deref(), &tags);
    tagged.filter(|id| !identity::is_elsewhere(*id, reported, input))
}

/// The member's zone: the Node's label where the spec names one, else `spec.zone`, else `default`.
/// `None`: the label is missing and there is no `spec.zone` to fall back on.
pub(crate) fn zone(site: &Site, member: &Member<'_>) -> Option<String> {
    identity::zone_of(&site.zone, site.zone_from.as_deref(), Some(member.node))
}

/// The stable RPC address of a member, where the pool has a template for it.
pub(crate) fn public_address(site: &Site, member: &Member<'_>) -> Option<String> {
    let template = member.pool.rpc_public_addr_template.as_ref()?;
    Some(identity::with_port(site, template.replace("{nodeName}", member.node_name.as_str())))
}

/// The identity that the Node's records should name: the recorded one, or else the one that has the member's role.
pub(crate) fn to_record(member: &Member<'_>, input: &Input<'_>) -> Option<NodeId> {
    let core = input.observation.garage.core.as_ref().ok();
    // N123: on a new Kubernetes, the tags of a role say only where its disk was before.
    let is_of_this_cluster = |id: &NodeId| {
        let role = core.and_then(|core| core.layout.roles.get(id));
        let uid = role.and_then(|role| role.tags.iter().find_map(|have| have.strip_prefix(tag::CLUSTER_UID)));
        uid.is_none() || uid == input.observation.kubernetes.cluster.metadata.uid.as_deref()
    };
    let is_known = member.process.as_ref().is_some_and(|process| process.id.is_some())
        || member.record.is_some_and(|record| record.pin().is_some());
    member.recorded.filter(|id| is_known || is_of_this_cluster(id)).or_else(|| {
        let id = member.record?.node_id()?;
        (Some(id) == member.identity() && core?.layout.roles.contains_key(&id)).then_some(id)
    })
}

/// Creates the member's GarageNode once its Pod is scheduled, and updates it afterwards. The pin follows the Node's records.
pub(crate) fn plan_record(site: &Site, member: &Member<'_>) -> Vec<Action> {
    let labels = json!({
        label::CLUSTER: site.id.name,
        label::TIER: label::TIER_STORAGE,
        label::APP_MANAGED_BY: label::MANAGED_BY_NODE,
        label::NODE_LOCAL_POOL: member.pool.name.as_str(),
        label::KUBERNETES_NODE: names::kubernetes_node_label_value(&member.node_name),
    });
    let mut annotations = Map::new();
    annotations.insert(annotation::node::KUBERNETES_NODE.into(), member.node_name.as_str().into());
    let claimed = member.claim.as_ref().and_then(|claim| claim.garage_node_id);
    // Admission keeps a pinned status.nodeId, so one that only an empty disk reported is corrected first.
    let is_settled =
        |id| member.record.is_none_or(|it| it.in_layout() || it.node_id().is_none_or(|own| own == id));
    if let Some(id) = member.identity_annotation.filter(|id| claimed == Some(*id) && is_settled(*id)) {
        annotations.insert(annotation::node::RECOVERY_PIN.into(), id.to_string().into());
    }
    let Some(zone) = zone(site, member) else { return Vec::new() };
    let spec = spec(site, member, &zone);
    let name = names::garage_node_name(&site.id.name, &member.pool.name, &member.node_name);

    let Some(record) = member.record else {
        let scheduled =
            member.pod.is_some_and(|pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some()));
        if !scheduled {
            return Vec::new();
        }
        return vec![Action::Create(Object::new(
            Kind::GarageNode,
            json!({
                "metadata": {
                    "name": name,
                    "namespace": site.id.namespace,
                    "labels": labels,
                    "annotations": annotations,
                    "ownerReferences": labels::owner(&site.id),
                },
                "spec": spec,
            }),
        ))];
    };
    if record.is_deleted() {
        return Vec::new();
    }
    let update = || record.update(&labels, &annotations.into(), &spec, &["tags", "zoneFrom", "network"]);
    owners::adopt_garage_node(&site.id, record).or_else(update).into_iter().collect()
}

fn spec(site: &Site, member: &Member<'_>, zone: &str) -> Value {
    let mut spec = Map::new();
    spec.insert("clusterRef".into(), json!({ "name": site.id.name }));
    spec.insert("backing".into(), "NodeLocalPool".into());
    spec.insert("kubernetesNodeName".into(), member.node_name.as_str().into());
    spec.insert("nodeLocalPoolName".into(), member.pool.name.as_str().into());
    match &site.zone_from {
        Some(key) => {
            spec.insert("zone".into(), site.zone.clone().into());
            spec.insert("zoneFrom".into(), json!({ "nodeLabel": key }));
        }
        None => {
            spec.insert("zone".into(), zone.into());
        }
    }
    spec.insert("capacity".into(), member.pool.capacity_text.clone().into());
    if !site.tags.is_empty() {
        spec.insert("tags".into(), json!(site.tags));
    }
    spec.insert("gateway".into(), false.into());
    if let Some(address) = public_address(site, member) {
        spec.insert("network".into(), json!({ "rpcPublicAddr": address }));
    }
    Value::Object(spec)
}

/// The role that a member should have.
pub(crate) fn desired(site: &Site, member: &Member<'_>) -> Option<Role> {
    let address = public_address(site, member);
    Some(Role {
        zone: zone(site, member)?,
        capacity: Some(member.pool.capacity),
        tags: site.id.role_tags(
            &member.pool.name,
            &member.node_name,
            site.tags.iter().map(String::as_str),
            address.as_deref(),
        ),
    })
}
