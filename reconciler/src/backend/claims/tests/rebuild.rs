//! What a rolling rebuild changes in the workloads, before and during a member's turn.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster::REBUILD;
use serde_json::json;

use super::*;
use crate::backend::{self, OutdatedDisks};
use crate::site::render::engine::CHOOSE_ENGINE;

const IMAGE: &str = "registry.example/garage-holdfast:0.1.0";

fn running(mut world: World, image: Option<&str>) -> World {
    world.settings.own_image = image.map(str::to_owned);
    world.settle();
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["status"]["runningConfig"] =
            json!({"databaseEngine": "lmdb", "replicationFactor": 3, "consistencyModes": ["consistent"]});
    });
    world
}

fn request(world: &mut World, token: Option<&str>) {
    let annotations = token.map_or_else(|| json!({}), |token| json!({REBUILD: token}));
    world.edit(Kind::GarageCluster, NAME, |cluster| cluster["metadata"]["annotations"] = annotations);
}

fn to_sqlite(world: &mut World) {
    edit(world, |spec| spec["database"] = json!({"engine": "sqlite"}));
    world.settle();
}

/// Whether each Pod template has the init container, and the engine in its configuration.
fn templates(world: &World) -> Vec<(bool, bool)> {
    let workloads = [Kind::StatefulSet, Kind::DaemonSet].into_iter().flat_map(|kind| world.of(kind));
    let mut all: Vec<_> = workloads
        .map(|workload| {
            let pod = &workload["spec"]["template"]["spec"];
            let volume = pod["volumes"].as_array().unwrap().iter().find(|it| it["name"] == "config").unwrap();
            let config = world.get(Kind::ConfigMap, volume["configMap"]["name"].as_str().unwrap()).unwrap();
            (
                pod["initContainers"].to_string().contains(CHOOSE_ENGINE),
                config["data"].to_string().contains("sqlite"),
            )
        })
        .collect();
    all.dedup();
    all
}

#[test]
fn a_template_gets_another_engine_only_together_with_the_init_container_that_reads_the_disk() {
    for new in [World::on_claims, World::new] {
        let mut world = running(new(&NODES), Some(IMAGE));
        let pods = objects(&world, &[Kind::Pod]);
        to_sqlite(&mut world);
        assert_eq!(templates(&world), [(false, false)], "the spec alone");
        request(&mut world, Some("one"));
        world.settle();
        assert_eq!(templates(&world), [(true, true)]);

        request(&mut world, None);
        world.settings.own_image = None;
        world.settle();
        assert!(templates(&world).iter().all(|(has_chooser, _)| *has_chooser), "after a withdrawal");
        assert_eq!(objects(&world, &[Kind::Pod]), pods);

        let mut world = running(new(&NODES), None);
        request(&mut world, Some("one"));
        to_sqlite(&mut world);
        assert_eq!(templates(&world), [(false, false)], "without the operator's image");
    }
}

fn with_smaller_claims_of_another_class() -> World {
    let mut world = running(World::on_claims(&NODES), Some(IMAGE));
    request(&mut world, Some("one"));
    edit(&mut world, |spec| spec["storage"]["data"] = json!({"size": "2Gi", "storageClassName": "fast"}));
    world
}

#[test]
fn running_members_keep_their_claims_and_all_capacities_fall_in_one_layout_version() {
    let mut world = with_smaller_claims_of_another_class();
    let kinds = [Kind::PersistentVolumeClaim, Kind::StatefulSet, Kind::Pod];
    let (before, versions) = (objects(&world, &kinds), world.versions.len());
    world.settle();
    assert_eq!((objects(&world, &kinds), reported(&world).0), (before, "Converged"));
    assert_eq!(world.versions.len(), versions + 1);
    assert!(world.layout.roles.values().all(|role| role.capacity == Some(2 << 30)));
    let view = world.kubernetes();
    let node = &view.garage_nodes.as_ref().unwrap()[FIRST];
    assert_eq!(backend::of(&node.member().unwrap()).outdated_disks(&view, node), OutdatedDisks::Data);
}

#[test]
fn only_the_member_that_is_out_of_service_gets_new_claim_templates() {
    let mut world = with_smaller_claims_of_another_class();
    world.settle();
    let claims = objects(&world, &[Kind::PersistentVolumeClaim]);
    world.held = MemberName::on_claims(FIRST);
    world.edit(Kind::StatefulSet, FIRST, |set| set["spec"]["replicas"] = json!(0));
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["status"]["nodeLocalService"] =
            json!({"pool": "", "garageNode": FIRST, "kubernetesNode": "kn-1", "operation": "OutOfService", "phase": "OutOfService"});
    });
    world.settle();
    let sets = world.of(Kind::StatefulSet);
    let is_new = |set: &&Value| set["spec"]["volumeClaimTemplates"].to_string().contains("\"fast\"");
    assert_eq!(sets.iter().map(is_new).collect::<Vec<_>>(), [true, false, false]);
    assert_eq!(
        (&sets[0]["spec"]["replicas"], objects(&world, &[Kind::PersistentVolumeClaim])),
        (&json!(0), claims)
    );
}
