//! Members whose directories are subdirectories of their claims (N177).

use holdfast_crds::names::label::PROTECTED_BY;
use serde_json::json;

use super::written::{add_claim, add_node, edit_node};
use super::*;
use crate::site::members::disk_check;

/// Three members. The first has both directories on the claim `one`, and the second its data below the root of `nas`.
fn with_sub_paths() -> World {
    let mut world = World::on_claims(&NODES);
    world.settings.own_image = Some("holdfast:next".to_owned());
    edit(&mut world, |spec| spec["storage"]["layoutPolicy"] = json!("Manual"));
    let on = |claim: &str, path: &str| json!({"existingClaim": claim, "subPath": path});
    let whole = |claim: &str| json!({"existingClaim": claim});
    for claim in ["one", "nas", "meta-1", "meta-2", "data-2"] {
        add_claim(&mut world, claim);
    }
    add_node(&mut world, "n-0", &json!({"metadata": on("one", "meta"), "data": on("one", "blocks")}));
    add_node(&mut world, "n-1", &json!({"metadata": whole("meta-1"), "data": on("nas", "s3/data")}));
    add_node(&mut world, "n-2", &json!({"metadata": whole("meta-2"), "data": whole("data-2")}));
    world.settle();
    world
}

/// The path, the claim and the subdirectory of each mount of a claim, in every container.
fn mounts(world: &World, member: &str) -> Vec<[String; 3]> {
    let pod = &template(world, member)["spec"];
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let containers = [list(&pod["initContainers"]), list(&pod["containers"])].concat();
    let describe = |mount: Value| {
        let volume = list(&pod["volumes"]).into_iter().find(|it| it["name"] == mount["name"]).unwrap();
        let claim = volume["persistentVolumeClaim"]["claimName"].as_str()?;
        let [path, below] = ["mountPath", "subPath"].map(|key| mount[key].as_str().unwrap_or_default());
        Some([path, claim, below].map(str::to_owned))
    };
    containers.iter().flat_map(|it| list(&it["volumeMounts"])).filter_map(describe).collect()
}

#[test]
fn every_container_sees_the_same_directories_as_garage() {
    let world = with_sub_paths();
    assert_eq!(reported(&world).0, "Converged", "{:?}", reported(&world));
    for (member, metadata, data) in
        [("n-0", ["one", "meta"], ["one", "blocks"]), ("n-1", ["meta-1", ""], ["nas", "s3/data"])]
    {
        let expected = mounts(&world, "n-2").into_iter().map(|[path, claim, _]| {
            let [claim, below] = if claim == "meta-2" { metadata } else { data };
            [path, claim.to_owned(), below.to_owned()]
        });
        assert_eq!(mounts(&world, member), expected.collect::<Vec<_>>());
    }
    assert!(mounts(&world, "n-0").iter().any(|[path, ..]| path == "/disks/data"));
    // A kubelet can wait forever for the second of two volumes with one claim.
    assert_eq!(template(&world, "n-0")["spec"]["volumes"].to_string().matches("\"one\"").count(), 1);
    assert_eq!(
        world.get(Kind::PersistentVolumeClaim, "one").unwrap()["metadata"]["labels"][PROTECTED_BY],
        NAME
    );
}

#[test]
fn another_subdirectory_is_another_disk() {
    for (member, path) in [("n-0", json!("other")), ("n-1", Value::Null), ("n-2", json!("data"))] {
        let mut world = with_sub_paths();
        let before = mounts(&world, member);
        edit_node(&mut world, member, |spec| spec["storage"]["data"]["subPath"] = path);
        assert_eq!((reported(&world).0, mounts(&world, member)), ("UnsafeChange", before));
    }
}

#[test]
fn a_member_of_the_default_group_gets_no_subdirectory() {
    let mut world = settled();
    world.held = holdfast_crds::ids::MemberName::on_claims(FIRST);
    world.edit(Kind::StatefulSet, FIRST, |set| set["spec"]["replicas"] = json!(0));
    add_claim(&mut world, "nas");
    world.edit(Kind::GarageNode, FIRST, |node| {
        node["spec"]["storage"]["data"] = json!({"existingClaim": "nas", "subPath": "data"});
    });
    world.settle();
    assert!(!template(&world, FIRST).to_string().contains("nas") && reported(&world).1.contains("subPath"));
}

#[test]
fn blocks_on_a_new_claim_with_both_directories_keep_the_member_from_its_role() {
    let mut world = with_sub_paths();
    let report = json!({"blocksFoundAt": "2031-01-03T00:00:00Z"}).to_string();
    world.edit(Kind::Pod, "n-0-0", |pod| {
        pod["status"]["initContainerStatuses"] = json!([{
            "name": holdfast_crds::storage::start::CHECK_DISKS, "image": "", "imageID": "", "ready": true, "restartCount": 0,
            "state": {"terminated": {"exitCode": 0, "message": report}},
        }]);
    });
    world.edit(Kind::GarageNode, "n-0", |node| {
        json_patch::merge(
            &mut node["status"],
            &json!({"connected": false, "lastSeen": "2031-01-01T00:00:00Z"}),
        );
    });
    world.edit(Kind::PersistentVolumeClaim, "one", |claim| {
        claim["metadata"]["creationTimestamp"] = "2031-01-02T00:00:00Z".into();
    });
    let member = holdfast_crds::ids::MemberName::on_claims("n-0").unwrap();
    assert!(
        disk_check::check_new_claims(&world.kubernetes(), &member)
            .unwrap_err()
            .contains("already holds blocks")
    );
}

#[test]
fn the_advice_for_a_failed_directory_replaces_the_whole_claim() {
    let view = with_sub_paths().kubernetes();
    for (member, new) in [("n-0", "--new all"), ("n-1", "--new data")] {
        let failed =
            json!({"member": member, "node": "kn-1", "podUid": "uid", "volume": "data", "fault": "Errors"});
        let advice = crate::site::report::disks::describe(&view, &[serde_json::from_value(failed).unwrap()]);
        assert!(advice.contains(new), "{advice}");
    }
}
