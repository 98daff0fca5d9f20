//! V45: no setting with which Garage destroys data.

use serde::Deserialize;
use serde_json::Value;

use super::about::{About, Refused};
use super::view::{ClusterView, NodeView};
use super::{Change, Lookup, Rule};
use crate::names::DiskLayout;
use crate::storage::claims::Volumes;
use crate::storage::destructive::{DEFAULT_SNAPSHOT_DIRECTORY, block_size, snapshot_directory};
use crate::text::units::Quantity;

const DIRECTORY: About = About::Field(&["spec", "storage", "metadataSnapshotsDir"]);
const BLOCK_SIZE: About = About::Field(&["spec", "blocks", "size"]);

/// The fields are the same in both versions.
#[derive(Deserialize)]
struct Object {
    spec: Spec,
}

#[derive(Deserialize)]
struct Spec {
    #[serde(default)]
    storage: Value,
    #[serde(default)]
    blocks: Value,
}

/// Most objects have none of the fields, and are not read again.
fn read(cluster: &ClusterView<'_>) -> Option<Spec> {
    let text = cluster.raw?.object;
    let mut blocks = text.split("\"blocks\"").skip(1);
    let has_field = text.contains("\"metadataSnapshotsDir\"")
        || text.contains("snapshots")
        || blocks.any(|rest| rest.trim_start_matches([':', ' ', '\n']).starts_with('{'));
    // The API server has validated the object against the schema.
    has_field.then(|| serde_json::from_str::<Object>(text).ok())?.map(|object| object.spec)
}

fn directory(storage: &Value) -> &str {
    storage["metadataSnapshotsDir"].as_str().filter(|it| !it.is_empty()).unwrap_or(DEFAULT_SNAPSHOT_DIRECTORY)
}

fn directory_of_cluster(spec: &Spec) -> Option<String> {
    let pools =
        spec.storage["nodeLocalPools"].as_array().into_iter().flatten().map(|pool| &pool["dataPaths"]);
    let paths = pools.chain([&spec.storage["data"]["paths"]]).filter_map(Value::as_array).flatten();
    let mounts = paths.filter_map(|entry| entry["path"].as_str()).chain([DiskLayout::DATA_PATH]);
    snapshot_directory(directory(&spec.storage), mounts)
}

fn block_size_of_cluster(spec: &Spec) -> Option<String> {
    block_size(Quantity::deserialize(&spec.blocks["size"]).ok()?.bytes().ok()?)
}

/// V3: a setting that the stored object already has does not block other edits.
fn refuse_if_new(about: About, old: Option<&String>, new: Option<String>) -> Result<(), Refused> {
    new.filter(|why| Some(why) != old)
        .map_or(Ok(()), |why| Err(about.refuse(Rule::V45, format_args!("{why}"))))
}

pub(super) fn of_cluster(
    old: Option<&ClusterView<'_>>,
    new: &ClusterView<'_>,
    lookup: &Lookup,
) -> Result<(), Refused> {
    let Some(new) = read(new).filter(|_| !lookup.unmanaged) else { return Ok(()) };
    let old = old.and_then(read);
    refuse_if_new(
        DIRECTORY,
        old.as_ref().and_then(directory_of_cluster).as_ref(),
        directory_of_cluster(&new),
    )?;
    refuse_if_new(
        BLOCK_SIZE,
        old.as_ref().and_then(block_size_of_cluster).as_ref(),
        block_size_of_cluster(&new),
    )
}

pub(super) fn of_node(change: &Change<NodeView<'_>>, lookup: &Lookup) -> Result<(), Refused> {
    let finding = |node: &NodeView<'_>| {
        let text =
            node.storage.filter(|text| !lookup.unmanaged && text.contains("\"metadataSnapshotsDir\""))?;
        let storage: Value = serde_json::from_str(text).ok()?;
        let volumes = Volumes::of_node(Some(&storage)).ok()?;
        snapshot_directory(directory(&storage), volumes.data.iter().map(|volume| volume.mount.as_str()))
    };
    refuse_if_new(
        DIRECTORY,
        change.old.as_ref().and_then(finding).as_ref(),
        change.new.as_ref().and_then(finding),
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::validate::{Kind, Operation, Request, Version, validate};

    fn rule(kind: Kind, version: Version, old: Option<&Value>, new: &Value) -> Option<Rule> {
        let api = if version == Version::V1beta1 {
            "garage.rajsingh.info/v1beta1"
        } else {
            "garage.rajsingh.info/v1beta2"
        };
        let text = |spec: &Value| {
            json!({"apiVersion": api, "metadata": {"name": "a", "namespace": "b"}, "spec": spec}).to_string()
        };
        let (operation, old, new) =
            (if old.is_some() { Operation::Update } else { Operation::Create }, old.map(text), text(new));
        let request = Request::from_json(kind, operation, version, "", old.as_deref(), Some(&new)).unwrap();
        validate(&request, &Lookup::default()).rule()
    }

    #[rstest]
    #[case(Kind::GarageCluster, Version::V1beta2, json!({"storage": {"metadataSnapshotsDir": "/data/metadata"}}))]
    #[case(Kind::GarageCluster, Version::V1beta1, json!({"storage": {"metadataSnapshotsDir": "/data"}}))]
    #[case(Kind::GarageCluster, Version::V1beta2, json!({"blocks": {"size": "1Ki"}}))]
    #[case(Kind::GarageCluster, Version::V1beta1, json!({"blocks": {"size": 0}}))]
    #[case(Kind::GarageCluster, Version::V1beta2,
        json!({"storage": {"metadataSnapshotsDir": "/mnt/b", "data": {"paths": [{"path": "/mnt/b", "capacity": "1Gi"}]}}}))]
    #[case(Kind::GarageNode, Version::V1beta1,
        json!({"clusterRef": {"name": "a"}, "storage": {"metadataSnapshotsDir": "/data/data", "data": {"size": "1Gi"}}}))]
    fn a_setting_that_destroys_data_is_refused_unless_it_is_stored_already(
        #[case] kind: Kind,
        #[case] version: Version,
        #[case] spec: Value,
    ) {
        assert_eq!(rule(kind, version, None, &spec), Some(Rule::V45));
        assert_eq!(rule(kind, version, Some(&spec), &spec), None);
    }

    #[test]
    fn a_subdirectory_and_the_smallest_safe_block_are_admitted() {
        let spec =
            json!({"storage": {"metadataSnapshotsDir": "/data/data/snapshots"}, "blocks": {"size": "3Ki"}});
        assert_eq!(rule(Kind::GarageCluster, Version::V1beta2, None, &spec), None);
    }
}
