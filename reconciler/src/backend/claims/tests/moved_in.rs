//! Members that take over the claims of another StatefulSet's Pods.

use holdfast_crds::ids::LayoutVersion;
use holdfast_crds::names::annotation::node::MOVED_IN;
use serde_json::json;

use super::*;
use crate::act::{Action, Object};
use crate::backend::objects::claims_in_use;
use crate::observe::Role;
use crate::site::members::moved_in;
use crate::site::resources::foreign_service;
use crate::testing::sim::claims::CLASS;
use crate::testing::sim::pools::{NAMESPACE, id};

const IDENTITIES: [u8; 3] = [0x11, 0x22, 0x33];

/// Declares a member on claims that exist. Its annotation has the UID of its metadata claim, unless that is a copy.
fn declare(world: &mut World, ordinal: usize, is_copy: bool) {
    let [metadata, data] = ["meta", "data"].map(|volume| format!("{volume}-old-{ordinal}"));
    for name in [&metadata, &data] {
        let spec = json!({"storageClassName": CLASS, "resources": {"requests": {"storage": "1Gi"}}});
        let claim = json!({"metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec});
        world.perform(&Action::Create(Object::new(Kind::PersistentVolumeClaim, claim)));
    }
    let uid = world.get(Kind::PersistentVolumeClaim, &metadata).unwrap()["metadata"]["uid"].as_str().unwrap();
    let annotations =
        json!({MOVED_IN: format!("{}/{}", id(IDENTITIES[ordinal]), if is_copy { "other" } else { uid })});
    let storage = json!({"metadata": {"existingClaim": metadata}, "data": {"existingClaim": data}});
    let node = json!({
        "metadata": {"name": format!("n-{ordinal}"), "namespace": NAMESPACE, "generation": 1, "annotations": annotations},
        "spec": {"clusterRef": {"name": NAME}, "zone": "rack", "capacity": "1Gi", "storage": storage},
    });
    world.perform(&Action::Create(Object::new(Kind::GarageNode, node)));
}

/// A site without members, beside a Garage whose roles have no tags.
fn beside_a_garage() -> World {
    let mut world = World::on_claims(&NODES);
    edit(&mut world, |spec| spec["storage"]["layoutPolicy"] = json!("Manual"));
    let role = Role { zone: "rack".to_owned(), capacity: Some(1 << 30), tags: Vec::new() };
    (world.layout.roles, world.layout.version) =
        (IDENTITIES.map(|it| (id(it), role.clone())).into(), LayoutVersion(1));
    world
}

#[test]
fn the_roles_get_their_tags_in_one_version_after_the_last_member_has_moved() {
    let mut world = beside_a_garage();
    for (ordinal, version) in [1, 1, 2].into_iter().enumerate() {
        declare(&mut world, ordinal, false);
        world.settle();
        assert_eq!(world.layout.version, LayoutVersion(version), "{:?}", reported(&world));
        assert_eq!(reported(&world).1.contains("until every node has moved in"), version == 1);
    }
}

#[test]
fn only_the_original_claims_may_share_a_service_and_keep_their_saved_peers() {
    for is_copy in [false, true] {
        let mut world = beside_a_garage();
        declare(&mut world, 0, is_copy);
        let mut view = world.kubernetes();
        view.refused_pods.insert(foreign_service::KEY.to_owned(), "Service site-a exists".to_owned());
        assert_eq!(foreign_service::pause(&view).is_some(), is_copy);
        assert_eq!(moved_in::expected(&view, "n-0").is_none(), is_copy);
    }
}

#[test]
fn an_old_pod_that_waits_for_a_node_keeps_its_successor_from_starting() {
    let mut world = beside_a_garage();
    declare(&mut world, 0, false);
    let volumes = json!([{"name": "meta", "persistentVolumeClaim": {"claimName": "meta-old-0"}}]);
    let pod = json!({"metadata": {"name": "old-0"}, "spec": {"containers": [], "volumes": volumes}});
    let found = claims_in_use(&world.kubernetes(), Ok(&[serde_json::from_value(pod).unwrap()]));
    assert!(found.values().any(|why| why.contains("Pod old-0 uses its claim")), "{found:?}");
}

#[test]
fn a_headless_service_with_only_the_label_of_the_site_stays_as_it_is() {
    let mut world = beside_a_garage();
    let service = json!({
        "metadata": {"name": "site-a-headless", "namespace": NAMESPACE, "labels": {label::CLUSTER: NAME, label::APP_MANAGED_BY: "Helm"}},
        "spec": {"clusterIP": "None", "selector": {label::APP_INSTANCE: NAME}, "ports": [{"name": "s3-api", "port": 3900}]},
    });
    world.perform(&Action::Create(Object::new(Kind::Service, service)));
    let before = world.get(Kind::Service, "site-a-headless").cloned();
    (0..3).for_each(|ordinal| declare(&mut world, ordinal, false));
    world.settle();
    assert_eq!(reported(&world).0, "Converged", "{:?}", reported(&world));
    assert_eq!(world.get(Kind::Service, "site-a-headless").cloned(), before);
}
