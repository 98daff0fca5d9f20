//! Moves and removes the records of a pool member's identity.

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::{HostPathClaim, annotation, clean_path};
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt as _;

use super::PoolMember;
use super::membership::Member;
use crate::act::{Kind, PatchBuilder, Target};
use crate::backend::{Pins, Write};
use crate::site::desired::model::Site;
use crate::site::members::record::Record;

/// Whether the HostPath claim on the member's Node covers the pool's directories.
pub(crate) fn covers_directories(member: &Member<'_>) -> bool {
    let paths = member.pool.host_paths();
    member
        .claim
        .as_ref()
        .is_some_and(|claim| paths.iter().all(|path| claim.host_paths().contains(&clean_path(path))))
}

/// The member's records, and the writes that move them to an identity. `node` is its Node, read live.
pub(crate) fn pins(
    site: &Site,
    member: &Member<'_>,
    record: &Record,
    node: &Node,
    new: NodeId,
) -> Result<Pins, String> {
    let member_name = &member.pair;
    let claim_key = site.id.host_path_claim_annotation(&member.pool.name);
    let identity_key = site.id.identity_annotation(&member.pool.name);
    let annotations = node.annotations();
    let mut claim = match annotations.get(&claim_key).map(|text| HostPathClaim::parse(text)) {
        Some(Ok(claim)) => claim,
        Some(Err(error)) => {
            return Err(format!("the HostPath claim of {member_name} cannot be read: {error}"));
        }
        // The Node object was recreated, so it is claimed again with its current identity.
        None => HostPathClaim::new(&site.id, &member.pool.name, member.pool.host_paths()),
    };
    let current = |key: &str| annotations.get(key).map(String::as_str);
    let named = [claim.garage_node_id, current(&identity_key).and_then(|id| id.parse().ok())];
    claim.garage_node_id = Some(new);
    let move_node = PatchBuilder::new()
        .unchanged(&node.uid().unwrap_or_default(), &node.resource_version().unwrap_or_default())
        .ensure_map("annotations", node.metadata.annotations.is_some())
        .set_entry("annotations", &claim_key, current(&claim_key), claim.to_annotation())
        .set_entry("annotations", &identity_key, current(&identity_key), new.to_string());
    let move_pin = Write::of_record(&site.id.namespace, record, false, |patch| {
        let key = annotation::node::RECOVERY_PIN;
        let patch = patch.ensure_map("annotations", record.value["metadata"]["annotations"].is_object());
        patch.set_entry("annotations", key, record.annotation(key), new.to_string())
    });
    Ok(Pins {
        node: named,
        pin: record.pin(),
        status: record.node_id(),
        move_node: Write::Patch {
            target: Target::node(member.node_name.as_str()),
            status: false,
            patch: move_node.build(),
        },
        move_pin,
        move_status: Write::node_id(&site.id.namespace, record, new),
    })
}

/// Removes the records of a member whose role went to a successor: those on its Node, if that still exists, and its GarageNode.
pub(crate) fn left(
    site: &Site,
    member: &PoolMember<'_>,
    node: Option<&Node>,
    record: Option<&Record>,
) -> Vec<Write> {
    let written = [
        ("labels", site.id.activation_label(member.pool)),
        ("annotations", site.id.host_path_claim_annotation(member.pool)),
        ("annotations", site.id.identity_annotation(member.pool)),
    ];
    let of_node = node.filter(|node| node.metadata.deletion_timestamp.is_none()).and_then(|node| {
        let of = |map: &str| if map == "labels" { node.labels() } else { node.annotations() };
        let there: Vec<_> = written.iter().filter(|(map, key)| of(map).contains_key(key)).collect();
        let unchanged = PatchBuilder::new()
            .unchanged(&node.uid().unwrap_or_default(), &node.resource_version().unwrap_or_default());
        let patch =
            there.iter().fold(unchanged, |patch, (map, key)| patch.remove(["metadata", *map, key.as_str()]));
        (!there.is_empty()).then(|| Write::Patch {
            target: Target::node(member.node.as_str()),
            status: false,
            patch: patch.build(),
        })
    });
    let of_record = record.filter(|record| !record.is_deleted()).map(|record| Write::Delete {
        target: Target::namespaced(Kind::GarageNode, &site.id.namespace, &record.name),
        uid: record.uid().to_owned(),
    });
    of_node.into_iter().chain(of_record).collect()
}
