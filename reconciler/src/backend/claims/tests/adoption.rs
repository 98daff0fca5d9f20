//! The first reconciles of a site that garage-operator 0.7.5 created.

use holdfast_crds::ids::LayoutVersion;
use holdfast_crds::names::label;
use holdfast_crds::names::previous::{CLAIM_FINALIZER, CLUSTER_FINALIZER, NODE_FINALIZER};
use holdfast_crds::reports::conditions::OF_THE_FULL_OPERATOR;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::{NODES, objects, reported};
use crate::act::Kind;
use crate::observe::Role;
use crate::site::Input;
use crate::site::updates::adoption;
use crate::site_plan::step;
use crate::testing::sim::pools::{World, id, now};

const SITE: &str = include_str!("../../../../../tests/fixtures/migration/site.yaml");
const MEMBER: &str = include_str!("../../../../../tests/fixtures/migration/member.yaml");
const KINDS: [Kind; 7] = [
    Kind::GarageCluster,
    Kind::GarageNode,
    Kind::StatefulSet,
    Kind::PersistentVolumeClaim,
    Kind::Secret,
    Kind::ConfigMap,
    Kind::Service,
];
const NODE: &str = "garage-storage-1";
const CLAIM: &str = "data-garage-storage-1-0";

fn load(world: &mut World, text: &str) {
    for document in serde_norway::Deserializer::from_str(text) {
        let object = Value::deserialize(document).unwrap();
        world.put(KINDS.into_iter().find(|kind| object["kind"] == kind.as_str()).unwrap(), object);
    }
}

/// The running site, before this operator has seen it.
fn left_behind() -> World {
    let mut world = World::on_claims(&NODES);
    world.objects.retain(|target, _| target.kind == Kind::Node);
    world.name = "garage".to_owned();
    load(&mut world, SITE);
    for (ordinal, node) in NODES.into_iter().enumerate() {
        let (name, id) = (format!("garage-storage-{ordinal}"), world.disks[node].id);
        load(&mut world, &MEMBER.replace("MEMBER", &name).replace("IDENTITY", &id.to_string()));
        let tags = &world.get(Kind::GarageNode, &name).unwrap()["status"]["tags"];
        let tags = Vec::deserialize(tags).unwrap();
        world.layout.roles.insert(id, Role { zone: "default".to_owned(), capacity: Some(5 << 30), tags });
    }
    world.layout.version = LayoutVersion(1);
    while world.controllers() {}
    world.connected = world.layout.roles.keys().copied().collect();
    world
}

fn adopted() -> World {
    let mut world = left_behind();
    world.settle();
    world
}

fn finalizers(world: &World, kind: Kind, name: &str) -> Value {
    world.get(kind, name).unwrap()["metadata"]["finalizers"].clone()
}

fn delete(world: &mut World, kind: Kind, name: &str) {
    world.edit(kind, name, |it| it["metadata"]["deletionTimestamp"] = json!("2026-01-02T03:04:05Z"));
}

/// The same with a role that garage-operator has imported.
fn federated() -> World {
    let mut world = left_behind();
    let entry = json!({"name": "west", "zone": "west", "connection": {"adminApiEndpoint": "http://west.example:3903"}});
    world.edit(Kind::GarageCluster, "garage", |cluster| cluster["spec"]["remoteClusters"] = json!([entry]));
    let tags = ["cluster:garage/garage", "cluster-uid:west", "tier:storage", "rpc-address:west.example:3901"]
        .map(str::to_owned);
    world
        .layout
        .roles
        .insert(id(0xee), Role { zone: "west".to_owned(), capacity: Some(5 << 30), tags: tags.into() });
    world
}

#[rstest::rstest]
#[case::single(left_behind())]
#[case::federated(federated())]
fn a_site_of_the_full_operator_is_adopted_with_only_new_templates(#[case] mut world: World) {
    // Everything but the status, the protection of the claims, the templates and the configuration that they name.
    let lasting = |world: &World| -> Vec<Value> {
        let is_added = |it: &&Value| {
            it["data"]["garage.toml"].as_str().is_some_and(|it| it.contains("data_fsync = true"))
        };
        let mut all: Vec<Value> = world.objects.values().filter(|it| !is_added(it)).cloned().collect();
        for object in &mut all {
            object["status"].take();
            object["metadata"]["resourceVersion"].take();
            object["metadata"]["labels"][label::PROTECTED_BY].take();
            if object["kind"] == "StatefulSet" {
                object["spec"]["template"].take();
                object["metadata"]["annotations"].take();
                object["metadata"]["generation"].take();
            }
        }
        all
    };
    let (before, layout) = (lasting(&world), world.layout.clone());
    world.settle();
    assert_eq!((lasting(&world), &world.layout), (before, &layout));
    assert_eq!(reported(&world).0, "Converged", "{}", reported(&world).1);
    assert!(world.plan().rolling.unwrap().lacks_defaults);
    let pod = super::template(&world, NODE)["spec"].take();
    let config =
        world.get(Kind::ConfigMap, pod["volumes"][0]["configMap"]["name"].as_str().unwrap()).unwrap();
    assert!(
        config["data"]["garage.toml"].as_str().unwrap().contains("metadata_fsync = true\ndata_fsync = true"),
        "{config}"
    );
    assert!(!pod.to_string().contains("65532"), "the files keep their owner: {pod}");
}

#[test]
fn no_status_of_the_full_operator_is_left_as_if_it_were_current() {
    let world = adopted();
    let status = &world.get(Kind::GarageCluster, "garage").unwrap()["status"];
    for condition in status["conditions"].as_array().unwrap() {
        assert!(!OF_THE_FULL_OPERATOR.iter().any(|kind| condition["type"] == *kind), "{condition}");
        // The rollout sets this one, and this world runs none.
        if condition["type"] != "StorageRolloutReady" {
            assert_ne!(condition["message"], "written by the previous operator", "{condition}");
        }
    }
    assert!(
        ["buildInfo", "layoutHistory", "storageStats"].iter().all(|field| status[field].is_null()),
        "{status}"
    );
    let node = &world.get(Kind::GarageNode, NODE).unwrap()["status"];
    assert_eq!(node["conditions"][0]["message"], "connected and in the layout");
}

#[test]
fn the_client_service_has_endpoints_at_every_step_of_an_adoption() {
    let mut world = left_behind();
    let pods = objects(&world, &[Kind::Pod]);
    let selector = |world: &World| world.get(Kind::Service, "garage").unwrap()["spec"]["selector"].clone();
    let endpoints = |world: &World| {
        let selector = selector(world);
        let selects = |pod: &&Value| {
            selector.as_object().unwrap().iter().all(|(key, value)| pod["metadata"]["labels"][key] == *value)
        };
        world.of(Kind::Pod).into_iter().filter(selects).count()
    };
    let mut memory = world.memory(&world.observe());
    for seconds in (0..60).step_by(10) {
        let observation = world.observe_views();
        let input = Input {
            observation: &observation,
            memory: &memory,
            held: None,
            settings: &world.settings,
            entropy: &[0; 32],
        };
        let planned = step(&input, 0, now() + jiff::SignedDuration::from_secs(seconds));
        for action in &planned.actions {
            world.perform(action);
            assert_eq!(endpoints(&world), 3, "after {action:?}");
        }
        memory.seen = planned.seen;
    }
    assert_eq!(selector(&world)[label::API_SERVING], "true");
    assert_eq!(objects(&world, &[Kind::Pod]), pods);
}

#[test]
fn a_deleted_claim_is_released_and_the_record_follows_its_successor() {
    let mut world = adopted();
    delete(&mut world, Kind::PersistentVolumeClaim, CLAIM);
    world.settle();
    assert_eq!(
        finalizers(&world, Kind::PersistentVolumeClaim, CLAIM),
        json!(["kubernetes.io/pvc-protection"])
    );
    let other = "metadata-garage-storage-1-0";
    assert_eq!(finalizers(&world, Kind::PersistentVolumeClaim, other)[0], CLAIM_FINALIZER);

    world.remove(Kind::PersistentVolumeClaim, CLAIM);
    world.settle();
    let entry = |name| json!({ "name": name, "uid": world.get(Kind::PersistentVolumeClaim, name).unwrap()["metadata"]["uid"] });
    let recorded = &world.get(Kind::GarageNode, NODE).unwrap()["status"]["managedPVCs"];
    assert_eq!(*recorded, json!([entry(CLAIM), entry(other)]));
}

#[test]
fn a_garage_node_is_released_unless_the_full_operator_may_be_draining_it() {
    let mut world = adopted();
    delete(&mut world, Kind::GarageNode, NODE);
    world.settle();
    assert_eq!(finalizers(&world, Kind::GarageNode, NODE), json!([]));

    let mut world = left_behind();
    delete(&mut world, Kind::GarageNode, NODE);
    world.settle();
    assert_eq!(finalizers(&world, Kind::GarageNode, NODE), json!([NODE_FINALIZER]));
    assert!(
        reported(&world).1.contains(&format!("kubectl patch garagenode {NODE}")),
        "{:?}",
        reported(&world)
    );

    world.layout.roles.remove(&world.disks["kn-2"].id);
    world.settle();
    assert_eq!(finalizers(&world, Kind::GarageNode, NODE), json!([]));
}

#[test]
fn a_deleted_cluster_is_released_last_and_only_where_this_operator_ran_it() {
    let on_deletion = |world: &World| {
        let view = world.kubernetes();
        adoption::on_deletion(&view.cluster, view.garage_nodes.as_ref().unwrap(), &view.claims)
    };
    assert_eq!(on_deletion(&left_behind()), []);

    let mut world = adopted();
    for expected in [json!([CLUSTER_FINALIZER]), json!([])] {
        for action in on_deletion(&world) {
            world.perform(&action);
        }
        assert_eq!(finalizers(&world, Kind::GarageCluster, "garage"), expected);
        assert_eq!(finalizers(&world, Kind::GarageNode, NODE), json!([]));
        assert_eq!(
            finalizers(&world, Kind::PersistentVolumeClaim, CLAIM),
            json!(["kubernetes.io/pvc-protection"])
        );
    }
}

#[test]
fn an_operator_that_runs_no_members_releases_nothing() {
    let mut world = adopted();
    world.settings.manage = false;
    delete(&mut world, Kind::PersistentVolumeClaim, CLAIM);
    delete(&mut world, Kind::GarageNode, NODE);
    assert_eq!(world.plan().actions, []);
}

#[test]
fn a_new_copy_of_the_tokens_has_the_metadata_that_garage_operator_requires() {
    const COPY: &str = "garage-credentials-6ba21b2169815c93";
    let mut world = adopted();
    let theirs = world.get(Kind::Secret, COPY).unwrap()["metadata"].clone();
    world.objects.retain(|target, _| target.name != COPY);
    world.settle();
    let ours = &world.get(Kind::Secret, COPY).unwrap()["metadata"];
    for field in ["annotations", "labels", "ownerReferences"] {
        assert_eq!(ours[field], theirs[field], "{field}");
    }
}
