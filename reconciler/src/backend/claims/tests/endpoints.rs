//! The addresses that members advertise to other sites.

use serde_json::{Value, json};

use super::{FIRST, NODES, edit, names, reported};
use crate::act::Kind;
use crate::testing::sim::pools::World;

fn with(spec: &Value, nodes: &[&str]) -> World {
    let mut world = World::on_claims(nodes);
    edit(&mut world, |it| json_patch::merge(it, spec));
    world.settle();
    world
}

fn advertises(world: &World, address: &str) -> usize {
    let line = format!(r#"rpc_public_addr = \"{address}\""#);
    world.of(Kind::ConfigMap).iter().filter(|it| it["data"].to_string().contains(&line)).count()
}

#[test]
fn each_member_waits_for_the_address_of_its_own_service_which_goes_with_the_field() {
    let mut world =
        with(&json!({"publicEndpoint": {"type": "LoadBalancer", "loadBalancer": {"perNode": true}}}), &NODES);
    assert_eq!(world.running(), []);
    assert!(reported(&world).1.contains("site-a-0-rpc"), "{:?}", reported(&world));
    assert_eq!(
        world.get(Kind::Service, "site-a-0-rpc").unwrap()["spec"]["selector"]["garage.rajsingh.info/node"],
        FIRST
    );
    for at in 0..3 {
        let status = json!({"loadBalancer": {"ingress": [{"ip": format!("192.0.2.{at}")}]}});
        world.edit(Kind::Service, &format!("site-a-{at}-rpc"), |service| service["status"] = status);
    }
    world.settle();
    assert_eq!((world.running().len(), advertises(&world, "192.0.2.1:3901")), (3, 1));
    assert!(
        world.layout.roles.values().any(|role| role.tags.contains(&"rpc-address:192.0.2.1:3901".to_owned()))
    );

    edit(&mut world, |spec| spec["publicEndpoint"] = Value::Null);
    world.settle();
    assert_eq!(names(&world, Kind::Service), ["site-a", "site-a-headless"]);
}

#[test]
fn an_address_of_the_whole_site_is_advertised_only_by_a_single_member() {
    let endpoint = json!({"type": "NodePort", "nodePort": {"externalAddresses": ["192.0.2.9"]}});
    for (replicas, advertised) in [(1, 1), (3, 0)] {
        let spec = json!({"publicEndpoint": endpoint, "storage": {"replicas": replicas}});
        assert_eq!(advertises(&with(&spec, &NODES), "192.0.2.9:30901"), advertised);
    }
}

#[test]
fn an_address_that_an_earlier_release_ignored_is_advertised_only_after_a_change_of_the_spec() {
    let mut world = with(&json!({"storage": {"replicas": 1}}), &NODES);
    let report = |world: &mut World, generation: i64| {
        let ignored = json!({"type": "UnsupportedFields", "status": "True", "reason": "FeatureNotRun", "observedGeneration": 7,
            "message": "members do not advertise this address", "lastTransitionTime": "2026-01-02T03:00:00Z"});
        world.edit(Kind::GarageCluster, "site-a", |cluster| {
            json_patch::merge(cluster, &json!({"spec": {"network": {"rpcPublicAddr": "east.example:3901"}}}));
            cluster["metadata"]["generation"] = generation.into();
            cluster["status"]["conditions"] = json!([ignored]);
        });
        for action in &world.plan().actions {
            world.perform(action);
        }
        advertises(world, "east.example:3901")
    };
    assert_eq!((report(&mut world, 7), report(&mut world, 8)), (0, 1));
}
