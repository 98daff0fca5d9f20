//! Mounts the directories of a member that are subdirectories of a claim (N177).

use holdfast_crds::operations::replace_disk::METADATA;
use holdfast_crds::storage::claims::Volumes;
use serde_json::Value;

/// Gives every container of a Pod spec the subdirectory of each volume that has one.
///
/// Two directories on one claim share the volume `metadata`, because a kubelet can wait forever for a second volume with the same claim.
/// [`holdfast_crds::storage::claims::disk_name`] tells their mounts apart.
pub(crate) fn apply(spec: &mut Value, volumes: &Volumes) {
    let shared = volumes.has_one_claim().then_some("data");
    if let Some(all) = spec["volumes"].as_array_mut() {
        all.retain(|volume| shared.is_none_or(|name| volume["name"] != name));
    }
    for list in ["initContainers", "containers"] {
        let containers = spec.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
        for mount in containers.filter_map(|it| it.get_mut("volumeMounts")?.as_array_mut()).flatten() {
            let volume = volumes.all().find(|it| mount["name"] == *it.name);
            let Some(path) = volume.and_then(|it| it.sub_path.as_deref()) else { continue };
            mount["subPath"] = path.into();
            if shared.is_some() {
                mount["name"] = METADATA.into();
            }
        }
    }
}
