//! Which problem of the pools blocks a member.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use serde_json::json;

use super::*;
use crate::act::Kind;
use crate::site::desired::spec;
use crate::testing::sim::pools::World;

/// The pool is named `fast`, so the message about any member contains the name of the Node `fast`.
#[test]
fn a_member_is_blocked_by_the_problem_of_its_own_node_whatever_the_messages_say() {
    let nodes = ["a", "fast", "kn-3"];
    let mut world = World::new(&nodes);
    let settings = crate::site::Settings::default();
    let observation = world.observe();
    let site = spec::read(&spec::ClusterView::new(&observation.kubernetes.cluster), &settings).unwrap();
    let member =
        |node: &str| MemberName::Pool { pool: site.pools[0].name.clone(), node: node.parse().unwrap() };
    let claim = site.id.host_path_claim_annotation(&site.pools[0].name);
    for node in &nodes[..2] {
        world.edit(Kind::Node, node, |node| node["metadata"]["annotations"] = json!({(&claim): "{"}));
    }

    let observation = world.observe();
    let memory = world.memory(&observation);
    let input = crate::site::Input {
        observation: &observation,
        memory: &memory,
        held: None,
        settings: &settings,
        entropy: &[0; 32],
    };
    let records = crate::site::members::record::read_all(&observation.kubernetes).unwrap();
    let mut problems = Vec::new();
    let members = Members::read(&site, &input, &records, &mut problems);
    for node in &nodes[..2] {
        let why = blocked(&site, &members, &problems, &member(node)).unwrap();
        assert!(why.contains(&member(node).to_string()), "{node}: {why}");
    }
    assert_eq!(blocked(&site, &members, &problems, &member("kn-3")), None);

    for problem in &mut problems {
        problem.message = "reworded".to_owned();
    }
    assert_eq!(blocked(&site, &members, &problems, &member("fast")).as_deref(), Some("reworded"));
}
