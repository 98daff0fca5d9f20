#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::sync::Arc;

use serde_json::{Value, json};

use super::*;
use crate::testing::fixtures::node;
use crate::testing::sim::pools::World;

fn places(of: &[(u8, &str)]) -> Places {
    let mut found = BTreeMap::new();
    for (byte, place) in of {
        add(&mut found, node(*byte), (*place).to_owned());
    }
    Places::new(found)
}

#[test]
fn the_member_comes_before_the_first_mention_of_its_identity() {
    let places = places(&[(0xaa, "fast/kn-1"), (0xbb, "fast/kn-2")]);
    for (message, named) in [
        (
            "SyncingMetadata: the tables repair on node aaaaaaaaaaaaaaaa",
            "SyncingMetadata: the tables repair on node fast/kn-1 (aaaaaaaaaaaaaaaa)",
        ),
        (
            "node aaaaaaaaaaaaaaaa does not see node bbbbbbbbbbbbbbbb up",
            "node fast/kn-1 (aaaaaaaaaaaaaaaa) does not see node fast/kn-2 (bbbbbbbbbbbbbbbb) up",
        ),
        (
            "node aaaaaaaaaaaaaaaa is down; aaaaaaaaaaaaaaaa",
            "node fast/kn-1 (aaaaaaaaaaaaaaaa) is down; aaaaaaaaaaaaaaaa",
        ),
        ("staged (a role for aaaaaaaaaaaaaaaa)", "staged (a role for fast/kn-1 (aaaaaaaaaaaaaaaa))"),
    ] {
        assert_eq!(places.name(message), named);
        assert_eq!(places.name(named), named, "it is named once");
    }
}

#[test]
fn the_words_around_an_identity_do_not_decide_whether_it_is_named() {
    let places = places(&[(0xaa, "fast/kn-1")]);
    for before in ["", "fast/kn-1 ", "fast/kn-1: ", "fast/kn-1; ", "fast/kn-1. ", "fast/kn-10 and ", "é "] {
        let attributed = format!("{before}(aaaaaaaaaaaaaaaa)");
        assert_eq!(places.name(&attributed), attributed);
        assert_eq!(
            places.name(&format!("{before}aaaaaaaaaaaaaaaa")),
            format!("{before}fast/kn-1 (aaaaaaaaaaaaaaaa)")
        );
    }
}

#[test]
fn what_is_named_already_or_is_no_identity_stays_as_it_is() {
    let places = places(&[(0xaa, "fast/kn-1")]);
    let whole = "aa".repeat(32);
    for message in [
        "fast/kn-1 (aaaaaaaaaaaaaaaa) is down",
        "fast/kn-1 came back with an identity (bbbbbbbbbbbbbbbb) that differs from its recorded one (aaaaaaaaaaaaaaaa)",
        "node bbbbbbbbbbbbbbbb is unknown",
        "set the annotation x=slow/kn-9/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
        "é…aaaaaaaaaaaaaaa",
        "",
    ] {
        assert_eq!(places.name(message), message);
    }
    assert_eq!(places.name(&whole), whole);
}

#[test]
fn records_that_contradict_each_other_name_no_node() {
    let places =
        places(&[(0xaa, "fast/kn-1"), (0xaa, "fast/kn-2"), (0xbb, "fast/kn-2"), (0xbb, "fast/kn-2")]);
    assert_eq!(places.name("aaaaaaaaaaaaaaaa"), "aaaaaaaaaaaaaaaa");
    assert_eq!(places.name("bbbbbbbbbbbbbbbb"), "fast/kn-2 (bbbbbbbbbbbbbbbb)");
}

/// The longest names that there are, in the message that names most nodes.
#[test]
fn a_message_never_grows_out_of_its_budget_and_keeps_its_end() {
    let long = |n: u8| format!("{}/{}", "p".repeat(63), format!("{n}").repeat(100));
    let all: Vec<(u8, String)> = (10..40).map(|n| (n, long(n))).collect();
    let of: Vec<(u8, &str)> = all.iter().map(|(n, place)| (*n, place.as_str())).collect();
    let places = places(&of);
    let ids: Vec<String> = all.iter().map(|(n, _)| node(*n).short()).collect();
    let message = format!("deferred: {}; the next step", ids.join(", "));
    let named = places.name(&message);
    assert!(named.len() <= MESSAGE_MAX && named.contains(&all[0].1), "{}", named.len());
    assert!(named.ends_with("; the next step"));
    assert_eq!(places.name(&named), named);
    let full = format!("{} {}", node(10).short(), "x".repeat(MESSAGE_MAX - 17));
    assert_eq!(places.name(&full), full);
}

fn read<T: serde::de::DeserializeOwned>(value: Value) -> Arc<T> {
    Arc::new(serde_json::from_value(value).unwrap())
}

/// The place that one reconcile of a settled site gives to an identity, after a change of what it saw.
fn place(id: NodeId, change: impl FnOnce(&mut Observation)) -> Option<String> {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.settle();
    let mut observation = world.observe();
    let memory = world.memory(&observation);
    change(&mut observation);
    Places::read(&observation, &memory).0.get(&id.short()).cloned()
}

#[test]
fn a_node_is_known_by_any_of_the_records_of_its_identity() {
    let second = node(0x22);
    let whole = Some("fast/kn-2".to_owned());
    let no_records = |observation: &mut Observation| {
        observation.kubernetes.garage_nodes = Some(Arc::default());
    };
    let no_pods = |observation: &mut Observation| observation.kubernetes.pods.clear();
    assert_eq!(place(second, |_| {}), whole);
    assert_eq!(place(second, no_records), whole);
    assert_eq!(place(second, no_pods), whole, "a member that is down has no Pod");
    let tags_alone = |observation: &mut Observation| {
        no_records(observation);
        no_pods(observation);
    };
    assert_eq!(place(second, tags_alone), whole);
    assert_eq!(
        place(second, |observation| {
            tags_alone(observation);
            let mut cluster = serde_json::to_value(&*observation.kubernetes.cluster).unwrap();
            cluster["metadata"]["uid"] = json!("of another");
            observation.kubernetes.cluster = read(cluster);
        }),
        Some("fast/kn-2 of another site".to_owned())
    );
}

#[test]
fn the_new_identity_of_a_replacement_is_known_before_its_records_are() {
    let service = json!({"pool": "fast", "kubernetesNode": "kn-3", "operation": "ReplaceIdentity", "phase": "Settling",
        "replacement": {"oldNodeId": node(0x33).to_string(), "newNodeId": node(0xc3).to_string()}});
    let replacing = |observation: &mut Observation| {
        let mut cluster = serde_json::to_value(&*observation.kubernetes.cluster).unwrap();
        cluster["status"]["nodeLocalService"] = service;
        observation.kubernetes.cluster = read(cluster);
    };
    assert_eq!(place(node(0xc3), replacing), Some("fast/kn-3".to_owned()));
    assert_eq!(place(node(0xc3), |_| {}), None);
}
