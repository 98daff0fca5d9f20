//! The faults and sizes that a real cluster does not show on demand. The suite `standalone` covers the rest.
#![allow(clippy::unwrap_used)]

use std::cell::RefCell;

use futures::executor::block_on;
use serde_json::{Value, json};

use super::*;

fn id(byte: u8) -> NodeId {
    NodeId::from_bytes([byte; 32])
}

fn hash(n: usize) -> String {
    format!("{n:064x}")
}

/// A cluster with three copies, in which every block belongs to one object.
struct Cluster {
    /// Each node's block errors, with their reference counts; `None` for a node that is down.
    lists: Vec<Option<Vec<(usize, u64)>>>,
    key: &'static str,
    fails: fn(&Call) -> bool,
    calls: RefCell<Vec<&'static str>>,
}

impl Cluster {
    fn new(lists: &[Option<&[usize]>]) -> Self {
        let needed = |blocks: &[usize]| blocks.iter().map(|block| (*block, 1)).collect();
        let lists = lists.iter().map(|list| list.map(needed)).collect();
        Self { lists, key: "a.jpg", fails: |_| false, calls: RefCell::default() }
    }

    fn answer(&self, call: &Call) -> Value {
        let nodes = || (1..).map(id).zip(&self.lists);
        let of = |node: &NodeId, value: Value| json!({"success": {node.to_string(): value}, "error": {}});
        match call {
            Call::Layout => {
                let share = 3 * PARTITIONS / self.lists.len();
                let role = |(id, _)| json!({"id": id, "zone": "a", "capacity": 9, "tags": [], "storedPartitions": share});
                let roles: Vec<Value> = nodes().map(role).collect();
                json!({"version": 1, "roles": roles, "parameters": {"zoneRedundancy": "maximum"}, "stagedRoleChanges": [], "stagedParameters": null})
            }
            Call::Status => {
                let node = |(id, list): (_, &Option<_>)| json!({"id": id, "hostname": self.key, "isUp": list.is_some(), "lastSeenSecsAgo": 1, "draining": false});
                json!({"layoutVersion": 1, "nodes": nodes().map(node).collect::<Vec<_>>()})
            }
            Call::BlockErrors { node } => {
                let entry = |(block, refcount): &(usize, u64)| json!({"blockHash": hash(*block), "refcount": refcount, "errorCount": 1, "lastTrySecsAgo": 0, "nextTryInSecs": 9});
                let (_, list) = nodes().find(|(id, _)| id == node).unwrap();
                of(node, list.iter().flatten().map(entry).collect())
            }
            Call::Block { node, hash } => {
                let reference = |key: &str, is_deleted: bool| {
                    let backlink = json!({"object": {"bucketId": "b1", "key": key}});
                    json!({"versionId": hash, "refDeleted": false, "versionDeleted": is_deleted, "backlink": backlink})
                };
                of(node, json!({"versions": [reference(self.key, false), reference("deleted", true)]}))
            }
            Call::Object { .. } => {
                let version = |n: usize| json!({"uuid": hash(n), "uploading": n == 2, "aborted": n == 3});
                json!({"versions": [version(1), version(2), version(3)]})
            }
            Call::Bucket { .. } => json!({"globalAliases": [], "keys": [{"bucketLocalAliases": [self.key]}]}),
        }
    }

    fn collect(&self, limit: usize) -> Result<Report, String> {
        let call = async |call: Call| {
            self.calls.borrow_mut().push(call.endpoint());
            if (self.fails)(&call) {
                return Err("refused\x1b[2J\n".to_owned());
            }
            Ok(self.answer(&call).to_string().into_bytes())
        };
        block_on(collect(call, limit))
    }

    fn calls(&self, endpoint: &str) -> usize {
        self.calls.borrow().iter().filter(|called| **called == endpoint).count()
    }
}

fn extents(report: &Report) -> Vec<(String, Extent)> {
    report.blocks.iter().map(|block| (block.hash.clone(), block.extent)).collect()
}

#[test]
fn a_block_is_missing_on_every_node_only_if_as_many_nodes_report_it_as_should_store_it() {
    let report = Cluster::new(&[Some(&[1, 2]), Some(&[1, 2]), Some(&[]), Some(&[2])]).collect(9).unwrap();
    assert_eq!(extents(&report), [(hash(2), Extent::EveryNode), (hash(1), Extent::SomeNodes)]);
    assert_eq!(report.blocks[0].missing_on, [id(1), id(2), id(4)]);
    assert!(report.text("verify").starts_with("2 blocks are missing, 1 of them on every node"));
}

#[test]
fn a_block_that_only_awaits_deletion_is_not_missing() {
    let mut cluster = Cluster::new(&[None; 3]);
    cluster.lists.fill(Some(vec![(1, 0)]));
    let report = cluster.collect(9).unwrap();
    assert_eq!((report.missing, report.is_from_every_node()), (0, true));
}

#[test]
fn a_node_that_does_not_answer_is_unknown() {
    let down = Cluster::new(&[Some(&[1]), Some(&[1]), None]);
    let mut failing = Cluster::new(&[Some(&[1]), Some(&[1]), Some(&[])]);
    failing.fails = |call| *call == Call::BlockErrors { node: id(3) };
    for cluster in [down, failing] {
        let report = cluster.collect(9).unwrap();
        assert_eq!(extents(&report), [(hash(1), Extent::Unknown)]);
        assert_eq!((report.nodes[2].missing, report.is_from_every_node()), (None, false));
    }
    let text = Cluster::new(&[Some(&[]), Some(&[]), None]).collect(9).unwrap().text("verify");
    assert!(text.starts_with("Only 2 of 3 storage nodes answered") && text.contains("it is down"), "{text}");
}

#[test]
fn the_state_is_that_of_the_version_that_uses_the_block() {
    let report = Cluster::new(&[Some(&[1, 2, 3, 4][..]); 3]).collect(9).unwrap();
    let states: Vec<State> =
        report.blocks.iter().flat_map(|block| block.objects.iter().flatten()).map(|it| it.state).collect();
    assert_eq!(states, [State::Stored, State::Uploading, State::Obsolete, State::Obsolete]);
}

#[test]
fn a_failing_disk_costs_no_more_calls_than_the_limit_and_hides_no_lost_block() {
    let many: Vec<usize> = (0..20_000).collect();
    let cluster = Cluster::new(&[Some(&many), Some(&[19_999]), Some(&[19_999])]);
    let report = cluster.collect(5).unwrap();
    assert_eq!((report.missing, report.missing_on_every_node), (20_000, 1));
    assert_eq!(extents(&report)[0], (hash(19_999), Extent::EveryNode));
    assert_eq!(["GetBlockInfo", "InspectObject", "GetBucketInfo"].map(|it| cluster.calls(it)), [5, 1, 1]);
    assert!(report.text("verify").contains("add --limit 20000"));
}

#[test]
fn a_look_up_that_fails_is_reported_and_is_not_repeated_for_every_block() {
    let blocks: Vec<usize> = (0..50).collect();
    let with = |fails| Cluster { fails, ..Cluster::new(&[Some(&blocks[..]); 3]) };
    let one_node = with(|call| matches!(call, Call::Block { node, .. } if *node == id(1)));
    assert_eq!((one_node.collect(50).unwrap().warnings.len(), one_node.calls("GetBlockInfo")), (0, 51));

    let all_nodes = with(|call| matches!(call, Call::Block { .. }));
    let report = all_nodes.collect(50).unwrap();
    assert!(report.blocks.iter().all(|block| block.objects.is_none()) && all_nodes.calls("GetBlockInfo") < 9);
    assert_eq!(
        report.warnings,
        [r"the objects of 50 blocks could not be read: GetBlockInfo: refused\u{1b}[2J"]
    );

    let names = with(|call| matches!(call, Call::Object { .. } | Call::Bucket { .. }));
    let text = names.collect(1).unwrap().text("verify");
    for words in
        ["object or unfinished upload \"a.jpg\" in bucket with ID b1", "InspectObject", "GetBucketInfo"]
    {
        assert!(text.contains(words), "{words}: {text}");
    }
    assert!(with(|call| *call == Call::Layout).collect(1).unwrap_err().starts_with("GetClusterLayout: "));
}

#[test]
fn a_key_an_alias_and_a_hostname_cannot_control_the_terminal() {
    let key = "\x1b]0;a\x07\r\n\x7f\u{9b}2J\u{202e}\u{e0001} \\n \"it's\" हिन्दी";
    let report = Cluster { key, ..Cluster::new(&[Some(&[1][..]); 3]) }.collect(9).unwrap();
    let (text, json) = (report.text("verify"), report.json().unwrap());
    for output in [&text, &json] {
        assert!(
            !output.contains(['\x1b', '\x07', '\r', '\x7f', '\u{9b}', '\u{202e}', '\u{e0001}']),
            "{output:?}"
        );
    }
    let shown = r#"object "\u{1b}]0;a\u{7}\r\n\u{7f}\u{9b}2J\u{202e}\u{e0001} \\n \"it's\" हिन्दी" in bucket"#;
    assert!(text.contains(shown), "{text}");
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["blocks"][0]["objects"][0]["key"], key);
}
