//! The init container that checks a member's disks before Garage starts (N150).

use std::path::Path;

use holdfast_crds::names::ClusterId;
use holdfast_crds::storage::claims::METADATA_MOUNT;
use holdfast_crds::storage::start::{AUTHORITIES_FILE, CHECK_DISKS, LIST_FILE, TASK_FORMAT};
use holdfast_crds::text::argument::literal;
use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde_json::{Value, json};

use crate::site::desired::model::Site;

/// Where it mounts that volume.
const LIST_MOUNT: &str = "/var/run/holdfast";
/// The ConfigMap in which Kubernetes publishes its certificate authorities in every namespace.
pub(crate) const AUTHORITIES: &str = "kube-root-ca.crt";

/// The name of the ConfigMap with the list.
pub(crate) fn list_name(cluster: &ClusterId) -> String {
    format!("{}-disk-check", cluster.name)
}

/// Whether a volume of a member's Pod is a data disk.
pub(crate) fn is_data_volume(name: &str) -> bool {
    name == "data" || name.starts_with("data-")
}

/// Where the operator's containers mount a volume. The user's path is not an argument, in which Kubernetes would expand variables.
pub(super) fn mount_path(volume: &str) -> String {
    format!("/disks/{volume}")
}

/// The init container of a Pod that has it.
pub(crate) fn of(pod: &PodSpec) -> Option<&Container> {
    pod.init_containers.iter().flatten().find(|container| container.name == CHECK_DISKS)
}

/// Whether the Pod checks its disks for this GarageCluster, and not for an earlier one.
pub(crate) fn is_for(pod: &PodSpec, cluster: &ClusterId) -> bool {
    of(pod)
        .and_then(|container| container.args.as_ref())
        .is_some_and(|args| args.contains(&uid_flag(cluster)))
}

fn uid_flag(cluster: &ClusterId) -> String {
    format!("--cluster-uid={}", cluster.uid)
}

/// Whether Garage finds other nodes without its saved peers, or has peers that the operator cannot connect.
fn has_fixed_peers(site: &Site) -> bool {
    site.is_federated
        || site.has_gateway_address
        || !site.toml.bootstrap_peers.is_empty()
        || site.toml.kubernetes_discovery.is_some()
        || site.toml.consul_discovery.is_some()
        || site.claims.iter().any(|member| member.advertised_address.is_some())
        || site.pools.iter().any(|pool| pool.rpc_public_addr_template.is_some())
}

/// Inserts it among the init containers of a Pod spec. It gets the image, the user and the resources of `container`. `snapshots` is
/// the directory of those in Garage's container, and `None` for a gateway.
pub(super) fn add(
    spec: &mut Value,
    site: &Site,
    snapshots: Option<&str>,
    position: usize,
    mut container: Value,
) {
    let is_gateway = snapshots.is_none();
    let of_garage = spec["containers"][0]["volumeMounts"].as_array().into_iter().flatten();
    let data = of_garage.filter(|mount| mount["name"].as_str().is_some_and(is_data_volume));
    let mut args = vec![
        json!("check-disks"),
        json!(format!("--cluster={}", site.id.name)),
        json!(uid_flag(&site.id)),
        json!(format!("--list-dir={LIST_MOUNT}")),
    ];
    args.extend(has_fixed_peers(site).then(|| json!("--fixed-peers")));
    args.extend(is_gateway.then(|| json!("--gateway")));
    let below = |mount: &str| Path::new(snapshots?).strip_prefix(mount).ok();
    let (mut own_snapshots, mut disks) =
        (below(METADATA_MOUNT).map(|it| Path::new(METADATA_MOUNT).join(it)), Vec::new());
    let mut mounts = vec![
        json!({ "name": "metadata", "mountPath": METADATA_MOUNT }),
        json!({ "name": CHECK_DISKS, "mountPath": LIST_MOUNT, "readOnly": true }),
    ];
    for mount in data {
        let path = mount_path(mount["name"].as_str().unwrap_or_default());
        let here = mount["mountPath"].as_str().and_then(below).map(|it| Path::new(&path).join(it));
        let mut entry = json!({ "name": mount["name"], "mountPath": path });
        if here.is_none() {
            entry["readOnly"] = true.into();
        }
        own_snapshots = here.or(own_snapshots);
        mounts.push(entry);
        disks.push(path.into());
    }
    args.extend(own_snapshots.map(|it| json!(literal(&format!("--snapshots={}", it.display())))));
    args.extend([json!("--"), json!(METADATA_MOUNT)].into_iter().chain(disks));
    container["name"] = CHECK_DISKS.into();
    container["args"] = args.into();
    container["env"] = json!([{ "name": "POD_NAMESPACE", "valueFrom": { "fieldRef": { "fieldPath": "metadata.namespace" } } }, { "name": TASK_FORMAT.0, "value": TASK_FORMAT.1 }]);
    container["volumeMounts"] = mounts.into();
    if let Some(inits) = spec["initContainers"].as_array_mut() {
        inits.insert(position, container);
    }
    let source = |name: &str, key: &str| json!({ "configMap": { "name": name, "optional": true, "items": [{ "key": key, "path": key }] } });
    let sources = [source(&list_name(&site.id), LIST_FILE), source(AUTHORITIES, AUTHORITIES_FILE)];
    if let Some(volumes) = spec["volumes"].as_array_mut() {
        volumes.push(json!({ "name": CHECK_DISKS, "projected": { "sources": sources } }));
    }
}
