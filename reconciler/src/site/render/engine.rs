//! The init container that lets the metadata disk decide a member's database engine (U3).

use holdfast_crds::storage::claims::METADATA_MOUNT;
use serde_json::{Value, json};

use super::config::KEY;
use crate::site::desired::model::EngineChooser;

/// The name of the init container.
pub const CHOOSE_ENGINE: &str = "holdfast-choose-engine";
/// The volume with the garage.toml that it writes. It is in memory, because the file can contain a Consul token.
const VOLUME: &str = "holdfast-config";
/// Where it mounts the rendered garage.toml and its own.
const RENDERED: &str = "/config/rendered";
const CHOSEN: &str = "/config/chosen";

/// Adds it to a Pod spec, and makes Garage read its garage.toml. It gets the user and the resources of `container`.
pub(super) fn add(spec: &mut Value, chooser: &EngineChooser, mut container: Value) {
    let mut args = vec!["choose-engine".to_owned(), METADATA_MOUNT.to_owned()];
    args.extend([RENDERED, CHOSEN].map(|directory| format!("{directory}/{KEY}")));
    args.extend(chooser.prefers_newest.then(|| "--newest".to_owned()));
    container["name"] = CHOOSE_ENGINE.into();
    container["image"] = chooser.image.as_str().into();
    container["args"] = json!(args);
    container["terminationMessagePolicy"] = "FallbackToLogsOnError".into();
    container["volumeMounts"] = json!([
        { "name": "metadata", "mountPath": METADATA_MOUNT },
        { "name": "config", "mountPath": RENDERED, "readOnly": true },
        { "name": VOLUME, "mountPath": CHOSEN },
    ]);
    push(&mut spec["initContainers"], container);
    push(
        &mut spec["volumes"],
        json!({ "name": VOLUME, "emptyDir": { "medium": "Memory", "sizeLimit": "1Mi" } }),
    );
    let mounts = spec["containers"][0]["volumeMounts"].as_array_mut().into_iter().flatten();
    for mount in mounts.filter(|mount| mount["name"] == "config") {
        mount["name"] = VOLUME.into();
    }
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}
