//! The container that tests a member's volumes while Garage runs (N210).

use holdfast_crds::operations::replace_disk::is_storage;
use holdfast_crds::resources::spec::DiskWatch;
use holdfast_crds::storage::watch::{COMMAND, CONTAINER, FIRST_PORT, PORT_NAME};
use serde_json::{Value, json};

use super::config::MemberConfig;
use super::disk_check::mount_path;
use crate::site::pods::ADMIN_TOKEN;

/// Its request and its limit of each resource.
const AMOUNTS: [(&str, &str, &str); 3] =
    [("cpu", "10m", "200m"), ("memory", "32Mi", "64Mi"), ("ephemeral-storage", "16Mi", "16Mi")];

/// `container` has the image and the user. `others` are the Pod's other containers, beginning with Garage's. It has no probe, which
/// could only make the Pod unready.
pub(super) fn render(
    mut container: Value,
    others: &[Value],
    config: &MemberConfig,
    setting: &DiskWatch,
) -> Value {
    let garage = &others[0];
    let declared: Vec<&Value> =
        others.iter().flat_map(|it| items(&it["ports"])).map(|it| &it["containerPort"]).collect();
    let port =
        (FIRST_PORT..u16::MAX).find(|port| declared.iter().all(|it| **it != *port)).unwrap_or(FIRST_PORT);
    let mut args = vec![COMMAND.to_owned(), format!("--port={port}")];
    args.extend((setting.let_disks_sleep == Some(true)).then(|| "--let-sleep".to_owned()));
    let (mut mounts, unwritten) = (Vec::new(), config.read_only_paths());
    for mount in items(&garage["volumeMounts"]) {
        let name = mount["name"].as_str().unwrap_or_default();
        if is_storage(name) {
            let flag = if unwritten.iter().any(|it| mount["mountPath"] == *it) { "read" } else { "write" };
            args.push(format!("--{flag}={}", mount_path(name)));
            mounts.push(json!({ "name": name, "mountPath": mount_path(name) }));
        } else if name == super::NO_TOKEN {
            mounts.push(mount.clone());
        }
    }
    let address = json!({ "name": "POD_IP", "valueFrom": { "fieldRef": { "fieldPath": "status.podIP" } } });
    let token = items(&garage["env"]).filter(|it| it["name"] == ADMIN_TOKEN.0).cloned();
    container["name"] = CONTAINER.into();
    container["args"] = args.into();
    container["ports"] = json!([{ "name": PORT_NAME, "containerPort": port, "protocol": "TCP" }]);
    container["env"] = [address].into_iter().chain(token).collect();
    container["volumeMounts"] = mounts.into();
    container["resources"] =
        setting.resources.as_ref().map_or_else(|| resources(&garage["resources"]), |it| json!(it));
    container
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Small amounts of what Garage has, so that the Pod keeps its QoS class and names what a quota requires.
fn resources(of_garage: &Value) -> Value {
    let (requests, limits) = (&of_garage["requests"], &of_garage["limits"]);
    let is_guaranteed = ["cpu", "memory"]
        .iter()
        .all(|name| limits.get(name).is_some_and(|it| requests.get(name).is_none_or(|asked| asked == it)));
    let mut own = json!({});
    for (name, request, limit) in AMOUNTS {
        if requests.get(name).or(limits.get(name)).is_some() {
            own["requests"][name] = if is_guaranteed { limit } else { request }.into();
        }
        if limits.get(name).is_some() {
            own["limits"][name] = limit.into();
        }
    }
    own
}
