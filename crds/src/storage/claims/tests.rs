#![allow(clippy::unwrap_used)]

use super::*;

fn tier(value: &Value) -> StorageTier {
    StorageTier::deserialize(value).unwrap()
}

fn node(storage: &Value) -> Result<Volumes, String> {
    Volumes::of_node(Some(storage))
}

fn on_one_claim(metadata: &str, data: &str) -> Value {
    json!({ "metadata": { "existingClaim": "a", "subPath": metadata }, "data": { "existingClaim": "a", "subPath": data } })
}

#[test]
fn the_default_group_gives_its_nodes_complete_volumes() {
    let group = tier(&json!({ "data": { "size": "5Gi", "storageClassName": "local" } }));
    assert_eq!(
        group_storage(&group).unwrap(),
        json!({
            "metadata": { "type": "PersistentVolumeClaim", "size": "10Gi" },
            "data": { "type": "PersistentVolumeClaim", "size": "5Gi", "storageClassName": "local" },
        })
    );
    let volumes = Volumes::of_group(&group).unwrap();
    let claims: Vec<String> = volumes.all().map(|volume| volume.claim_name("garage-storage-1")).collect();
    assert_eq!(claims, ["metadata-garage-storage-1-0", "data-garage-storage-1-0"]);
    assert_eq!(group_capacity(&group).unwrap().as_str(), "5Gi");
}

#[test]
fn a_data_path_inherits_from_data_and_the_capacity_is_their_sum_less_the_reserve() {
    let group = tier(&json!({ "capacityReservePercent": 10, "data": { "storageClassName": "hdd", "paths": [
        { "path": "/data/a", "capacity": "1000" },
        { "path": "/data/b", "capacity": "2000", "volume": { "size": "3000", "storageClassName": "ssd" } },
        { "path": "/data/c", "readOnly": true, "volume": { "size": "500" } },
    ] } }));
    let volumes = Volumes::of_group(&group).unwrap();
    let seen: Vec<_> = (volumes.data.iter().map(|it| (it, it.managed().unwrap())))
        .map(|(it, claim)| (it.name.as_str(), claim.size.as_str(), claim.storage_class_name.as_deref()))
        .collect();
    assert_eq!(
        seen,
        [("data-0", "1000", Some("hdd")), ("data-1", "3000", Some("ssd")), ("data-2", "500", Some("hdd"))]
    );
    assert_eq!(group_capacity(&group).unwrap().as_str(), "2700");
}

#[test]
fn volumes_that_cannot_keep_data_are_refused_with_the_field() {
    for (storage, named) in [
        (json!({ "data": { "type": "EmptyDir" } }), "storage.data.type is EmptyDir"),
        (json!({ "metadata": { "type": "EmptyDir" }, "data": { "size": "1Gi" } }), "storage.metadata.type"),
        (json!({}), "storage.data has no volume"),
        (json!({ "data": { "size": "0" } }), "storage.data.size is 0"),
        (json!({ "data": { "size": [] } }), "storage.data cannot be read"),
        (json!({ "metadata": { "existingClaim": "a" }, "data": { "existingClaim": "a" } }), "two volumes"),
        (on_one_claim("", "data"), "two volumes"),
        (on_one_claim("garage/meta", "garage"), "two volumes"),
        (on_one_claim("data", "./data/"), "two volumes"),
        (on_one_claim("meta", "../data"), "storage.data.subPath is"),
        (on_one_claim("/meta", "data"), "storage.metadata.subPath is"),
        (json!({ "data": { "size": "1Gi", "subPath": "data" } }), "needs existingClaim"),
        (
            json!({ "dataPaths": [{ "existingClaim": "a", "size": "1Gi", "subPath": "data" }] }),
            "cannot have a subPath",
        ),
        (json!({ "dataPaths": [{ "size": "1Gi", "path": "/data" }] }), "overlap"),
        (json!({ "dataPaths": [{ "existingClaim": "a" }] }), "storage.dataPaths[0] has no size"),
        (json!({ "dataPaths": [{ "size": "1Gi", "readOnly": true }] }), "add a writable path"),
    ] {
        let why = node(&storage).unwrap_err();
        assert!(why.contains(named), "{why}");
    }
    assert!(node(&json!({ "metadata": null, "data": { "size": "1Gi", "labels": null } })).is_ok());
}

#[test]
fn only_changes_that_keep_each_disk_are_allowed() {
    let path = |path: &str| json!({ "path": path, "size": "1Gi" });
    let (a, b) = (path("/a"), path("/b"));
    for (before, after, is_held, named) in [
        (json!({ "data": { "size": "1Gi" } }), json!({ "data": { "size": "1024Mi" } }), false, None),
        (json!({ "data": { "size": "1Gi" } }), json!({ "data": { "size": "2Gi" } }), false, None),
        (json!({ "data": { "size": "2Gi" } }), json!({ "data": { "size": "1Gi" } }), true, Some("shrink")),
        (
            json!({ "data": { "size": "1Gi" } }),
            json!({ "data": { "size": "1Gi", "storageClassName": "x" } }),
            true,
            Some("keeps its class"),
        ),
        (
            json!({ "data": { "size": "1Gi" } }),
            json!({ "data": { "existingClaim": "x" } }),
            false,
            Some("hold"),
        ),
        (json!({ "data": { "size": "1Gi" } }), json!({ "data": { "existingClaim": "x" } }), true, None),
        (json!({ "data": { "size": "1Gi" } }), json!({ "dataPaths": [a] }), true, Some("no longer listed")),
        (on_one_claim("meta", "data"), on_one_claim("meta/", "./data"), false, None),
        (on_one_claim("meta", "data"), on_one_claim("meta", "other"), false, Some("another directory")),
        (on_one_claim("meta", "data"), on_one_claim("meta", "other"), true, None),
        (json!({ "dataPaths": [a] }), json!({ "dataPaths": [a, b] }), false, None),
        (json!({ "dataPaths": [a] }), json!({ "dataPaths": [b, a] }), false, Some("would move")),
    ] {
        let changes = node(&before).unwrap().forbidden_changes(&node(&after).unwrap(), is_held, None);
        match named {
            None => assert_eq!(changes, [""; 0]),
            Some(named) => assert!(changes.len() == 1 && changes[0].contains(named), "{changes:?}"),
        }
    }
}

#[test]
fn what_never_reached_a_claim_can_be_taken_back() {
    let path = |size: &str| json!({ "size": size });
    let mistyped = node(&json!({ "dataPaths": [path("100Ti"), path("1Gi")] })).unwrap();
    let reverted = node(&json!({ "dataPaths": [path("100Gi")] })).unwrap();
    for (bound, refusals) in [
        (json!({ "data-0": "100Gi" }), 0),
        (json!({ "data-0": "100Gi", "data-1": "1Gi" }), 1),
        (json!({ "data-0": "100Ti" }), 1),
        (json!({}), 2),
    ] {
        let running = mistyped.clone().as_bound(&BoundVolumes::deserialize(&bound).unwrap());
        assert_eq!(running.forbidden_changes(&reverted, false, None).len(), refusals, "{bound}");
    }
}
