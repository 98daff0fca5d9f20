//! Members are kept on different Nodes.

use rstest::rstest;
use serde_json::{Value, json};

use super::{FIRST, NODES, as_before_the_defaults, edit, on_two_nodes, reported, settled, template};
use crate::act::Kind;
use crate::backend::separation::is_required;
use crate::testing::sim::pools::World;

/// Which members have the required term.
fn kept_apart(world: &World) -> [bool; 3] {
    [0, 1, 2].map(|it| {
        is_required(
            &serde_json::from_value(template(world, &format!("site-a-storage-{it}"))["spec"].take()).unwrap(),
        )
    })
}

#[rstest]
#[case::three_copies(json!({}), true)]
#[case::two_copies(json!({"factor": 2}), true)]
#[case::one_copy(json!({"factor": 1}), false)]
#[case::trial(json!({"allowSharedNodes": true}), false)]
fn members_need_nodes_of_their_own_if_they_hold_copies_of_the_same_data(
    #[case] replication: Value,
    #[case] is_apart: bool,
) {
    let mut world = World::on_claims(&NODES);
    edit(&mut world, |spec| json_patch::merge(&mut spec["replication"], &replication));
    world.settle();
    assert_eq!(kept_apart(&world), [is_apart; 3]);
    let place = &template(&world, FIRST)["metadata"]["labels"]["garage.rajsingh.info/place"];
    assert_eq!(place, if replication["allowSharedNodes"] == true { "Any" } else { FIRST });
}

#[test]
fn the_rules_of_the_user_stay_beside_ours_also_while_an_edit_of_them_is_refused() {
    let own = json!({"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "database"}}});
    let mut world = settled();
    edit(&mut world, |spec| {
        spec["storage"]["affinity"] =
            json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [own]}});
    });
    world.settle();
    let affinity = template(&world, FIRST)["spec"]["affinity"].take();
    let terms =
        affinity["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"].as_array().unwrap();
    assert_eq!((terms.len(), &terms[0], kept_apart(&world)), (2, &own, [true; 3]));

    let nowhere =
        json!({"nodeSelectorTerms": [{"matchExpressions": [{"key": "absent", "operator": "Exists"}]}]});
    edit(&mut world, |spec| {
        spec["storage"]["affinity"] =
            json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": nowhere}});
    });
    world.settle();
    assert_eq!(
        (reported(&world).0, &template(&world, FIRST)["spec"]["affinity"]),
        ("UnsafeChange", &affinity)
    );
}

#[test]
fn members_that_already_share_a_node_can_restart_and_are_kept_apart_once_one_has_moved() {
    let mut world = on_two_nodes();
    assert_eq!(kept_apart(&world), [true; 3], "a member keeps its term");
    as_before_the_defaults(&mut world);
    world.settle();
    assert_eq!((kept_apart(&world), world.plan().obstacle), ([false, false, true], None));
    for ordinal in 0..3 {
        world.remove(Kind::Pod, &format!("site-a-storage-{ordinal}-0"));
    }
    world.settle();
    world.edit(Kind::Node, "kn-2", |it| it["metadata"]["labels"]["kubernetes.io/hostname"] = "kn-2".into());
    world.settle();
    assert_eq!(kept_apart(&world), [true; 3]);
    assert!(
        world.plan().rolling.unwrap().members.unwrap().iter().all(|it| it.is_current),
        "no member restarts for it"
    );
}

#[test]
fn a_member_without_a_node_names_the_setting_and_gets_a_new_pod_once_that_is_set() {
    let pod = "site-a-storage-2-0";
    let mut world = World::on_claims(&NODES[..2]);
    world.settle();
    let why = "0/2 nodes are available: 2 node(s) didn't match pod anti-affinity rules.";
    let refuse = |world: &mut World| {
        world.edit(Kind::Pod, pod, |it| {
        it["status"]["conditions"] = json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": why}]);
    });
    };
    refuse(&mut world);
    assert!(
        reported(&world).1.contains("set spec.replication.allowSharedNodes to true"),
        "{}",
        reported(&world).1
    );
    // Its next Pod cannot take the Node of a member that is restarting.
    for node in &NODES[..2] {
        world
            .edit(Kind::Node, node, |it| it["metadata"]["labels"]["kubernetes.io/hostname"] = (*node).into());
    }
    world.settle();
    let affinity = &world.get(Kind::Pod, pod).unwrap()["spec"]["affinity"]["nodeAffinity"];
    let term = &affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"][0];
    assert_eq!(
        term["matchExpressions"],
        json!([{"key": "kubernetes.io/hostname", "operator": "NotIn", "values": ["kn-1", "kn-2"]}])
    );
    refuse(&mut world);
    let uids = |world: &World| {
        world.of(Kind::Pod).into_iter().map(|it| it["metadata"]["uid"].clone()).collect::<Vec<_>>()
    };
    let before = uids(&world);
    edit(&mut world, |spec| spec["replication"]["allowSharedNodes"] = true.into());
    world.settle();
    assert_eq!(
        before.iter().zip(uids(&world)).map(|(old, new)| *old == new).collect::<Vec<_>>(),
        [true, true, false]
    );
}

#[test]
fn an_added_member_avoids_the_nodes_of_the_others_only_until_it_has_its_own() {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4"]);
    world.settle();
    edit(&mut world, |spec| spec["storage"]["replicas"] = 4.into());
    world.settle();
    let avoids = |pod: &Value| pod["spec"]["affinity"].get("nodeAffinity").is_some();
    assert!(avoids(world.get(Kind::Pod, "site-a-storage-3-0").unwrap()));
    assert!(!avoids(&template(&world, "site-a-storage-3")));
    assert!(world.plan().rolling.unwrap().members.unwrap().iter().all(|it| it.is_current));
}
