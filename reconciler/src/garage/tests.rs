#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::time::Duration;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::act::RepairKind;
use crate::observe::{
    BlockErrors, HistoryStatus, Layout, Requests, Role, Silence, StagedChange, WorkerState,
};
use crate::testing::fixtures::garage::{Fake, Reply, TOKEN, metrics_page};
use crate::testing::fixtures::{body, node, recorded};

const VERSIONS: [&str; 2] = ["2.0.0", "2.5.0"];

fn index(version: &str) -> serde_json::Map<String, Value> {
    serde_json::from_str(&body(version, "index")).unwrap()
}

/// Parses a recorded body as the client would; `None` for calls that the operator does not make.
fn read(call: &str, body: &[u8]) -> Option<Result<(), Error>> {
    Some(match call {
        "GetClusterHealth" => wire::health(body).map(drop),
        "GetClusterStatus" => wire::status(body).map(drop),
        "GetClusterLayout" | "UpdateClusterLayout" | "RevertClusterLayout" => wire::layout(body).map(drop),
        "GetClusterLayoutHistory" => wire::history(body).map(drop),
        "ApplyClusterLayout" => wire::applied(body).map(drop),
        "PreviewClusterLayoutChanges" => wire::preview(body).map(drop),
        "ClusterLayoutSkipDeadNodes" => wire::skipped(body).map(drop),
        "ConnectClusterNodes" => wire::connected(body).map(drop),
        "ListWorkers" => all_read(wire::multi(body, wire::workers)),
        "ListBlockErrors" => all_read(wire::block_errors(body)),
        "GetNodeInfo" => all_read(wire::multi(body, wire::node_info)),
        "GetWorkerVariable" => all_read(wire::multi(body, wire::variables)),
        "LaunchRepairOperation" => all_read(wire::multi(body, |_| Ok(()))),
        _ => return None,
    })
}

fn all_read<T>(
    answer: Result<std::collections::BTreeMap<holdfast_crds::ids::NodeId, Result<T, Silence>>, Error>,
) -> Result<(), Error> {
    if answer?.values().any(|a| matches!(a, Err(Silence::Failed))) { Err(Error::Malformed) } else { Ok(()) }
}

fn call_of(entry: &Value) -> &str {
    let path = entry["path"].as_str().unwrap();
    path.trim_start_matches("/v2/").split('?').next().unwrap()
}

#[test]
fn every_recorded_answer_of_both_versions_is_read_whole() {
    for version in VERSIONS {
        let mut seen = 0;
        for (name, entry) in index(version) {
            let file = recorded(version).join(format!("{name}.json"));
            let Ok(body) = std::fs::read(&file) else { continue };
            if entry["status"] != 200 {
                assert!(wire::error_code(&body).is_some(), "{version}/{name}");
                continue;
            }
            // Two files are excerpts with only one node's array.
            let excerpt = entry["note"].as_str().is_some_and(|n| n.starts_with("excerpt"));
            let result = if excerpt {
                Some(wire::workers(std::str::from_utf8(&body).unwrap()).map(drop))
            } else {
                read(call_of(&entry), &body)
            };
            if let Some(result) = result {
                assert_eq!(result, Ok(()), "{version}/{name}");
                seen += 1;
            }
        }
        assert!(seen >= 45, "only {seen} answers of {version} were read");
    }
}

#[test]
fn storage_nodes_up_is_read_under_either_name_and_never_guessed() {
    let of = |edit: fn(&mut Value)| {
        let mut value: Value = serde_json::from_str(&body("2.5.0", "GetClusterHealth")).unwrap();
        value.as_object_mut().unwrap().remove("storageNodesUp");
        edit(&mut value);
        wire::health(value.to_string().as_bytes()).map(|h| h.storage_nodes_up)
    };
    assert_eq!(of(|v| v["storageNodesOk"] = json!(3)), Ok(3));
    assert_eq!(of(|v| v["storageNodesUp"] = json!(3)), Ok(3));
    assert_eq!(of(|v| (v["storageNodesUp"], v["storageNodesOk"]) = (json!(3), json!(3))), Ok(3));
    assert_eq!(
        of(|v| (v["storageNodesUp"], v["storageNodesOk"]) = (json!(3), json!(2))),
        Err(Error::Malformed)
    );
    assert_eq!(of(|_| ()), Err(Error::Malformed));
    assert_eq!(of(|v| v["storageNodesUp"] = json!(-1)), Err(Error::Malformed));
    assert_eq!(of(|v| v["storageNodesUp"] = json!(5_000_000_000u64)), Err(Error::Malformed));
}

#[test]
fn the_draining_history_shows_the_dead_node_behind() {
    let history =
        wire::history(body("2.5.0", "replace-3-draining-GetClusterLayoutHistory").as_bytes()).unwrap();
    assert_eq!((history.current, history.min_ack), (LayoutVersion(2), LayoutVersion(1)));
    let statuses: Vec<_> = history.versions.iter().map(|v| v.status).collect();
    assert_eq!(statuses, [HistoryStatus::Current, HistoryStatus::Draining]);
    let trackers = history.trackers.unwrap();
    assert_eq!(trackers[&node(0x33)].ack, LayoutVersion(1));
    assert_eq!(trackers[&node(0x44)].ack, LayoutVersion(2));
}

#[test]
fn trackers_absent_and_trackers_null_are_the_same() {
    let mut value: Value = serde_json::from_str(&body("2.5.0", "GetClusterLayoutHistory")).unwrap();
    assert!(wire::history(value.to_string().as_bytes()).unwrap().trackers.is_none());
    value.as_object_mut().unwrap().remove("updateTrackers");
    assert!(wire::history(value.to_string().as_bytes()).unwrap().trackers.is_none());
}

#[test]
fn staged_changes_keep_assignments_and_removals_apart() {
    let layout = wire::layout(body("2.5.0", "replace-1-UpdateClusterLayout").as_bytes()).unwrap();
    assert_eq!(layout.staged.len(), 2);
    assert_eq!(layout.staged[0], StagedChange { id: node(0x33), role: None });
    assert_eq!(layout.staged[1].id, node(0x44));
    assert_eq!(layout.staged[1].role.as_ref().unwrap().capacity, Some(2_000_000_000));
}

#[test]
fn worker_states_beyond_those_known_are_never_idle_and_never_done() {
    let worker = |state: Value| {
        json!([{"id": 1, "name": "x", "state": state, "errors": 0, "consecutiveErrors": 0}]).to_string()
    };
    let state = |v: Value| wire::workers(&worker(v)).unwrap()[0].state;
    assert_eq!(state(json!("idle")), WorkerState::Idle);
    assert_eq!(state(json!("busy")), WorkerState::Busy);
    assert_eq!(state(json!("done")), WorkerState::Done);
    assert_eq!(state(json!({"throttled": {"durationSecs": 0.04}})), WorkerState::Throttled);
    for odd in [json!("sleeping"), json!({"idle": {}}), json!({"a": 1, "b": 2}), json!(7), json!(null)] {
        assert_eq!(state(odd.clone()), WorkerState::Unknown, "{odd}");
    }
}

#[test]
fn a_malformed_answer_affects_only_its_node() {
    let good = r#"[{"id":1,"name":"a","state":"idle","errors":0,"consecutiveErrors":0}]"#;
    for bad in [
        // The same worker twice, a huge number, a negative one, a key missing, another type.
        r#"[{"id":1,"name":"a","state":"idle","errors":0,"consecutiveErrors":0},{"id":1,"name":"b","state":"idle","errors":0,"consecutiveErrors":0}]"#,
        r#"[{"id":1e40,"name":"a","state":"idle","errors":0,"consecutiveErrors":0}]"#,
        r#"[{"id":1,"name":"a","state":"idle","errors":-1,"consecutiveErrors":0}]"#,
        r#"[{"id":1,"name":"a","state":"idle","consecutiveErrors":0}]"#,
        r#"[{"id":1,"name":"a","state":"idle","errors":0,"consecutiveErrors":0,"queueLength":-5}]"#,
        r#"{"workers":[]}"#,
        "null",
    ] {
        let text = format!(
            r#"{{"success":{{"{}":{good},"{}":{bad}}},"error":{{"{}":"Timeout"}}}}"#,
            node(1),
            node(2),
            node(3)
        );
        let answers = wire::multi(text.as_bytes(), wire::workers).unwrap();
        assert!(answers[&node(1)].is_ok(), "{bad}");
        assert_eq!(answers[&node(2)], Err(Silence::Failed), "{bad}");
        assert_eq!(answers[&node(3)], Err(Silence::TimedOut), "{bad}");
    }
}

#[test]
fn a_node_that_answers_twice_did_not_answer() {
    let (a, b) = (node(1), node(2));
    let text = format!(r#"{{"success":{{"{a}":[],"{a}":[],"{b}":[]}},"error":{{"{b}":"Timeout"}}}}"#);
    let answers = wire::block_errors(text.as_bytes()).unwrap();
    assert_eq!(answers[&a], Err(Silence::Failed));
    assert_eq!(answers[&b], Err(Silence::Failed));
    let upper = format!(
        r#"{{"success":{{"{}":[],"{}":[]}},"error":{{}}}}"#,
        node(0xab),
        node(0xab).to_string().to_uppercase()
    );
    assert_eq!(wire::block_errors(upper.as_bytes()).unwrap()[&node(0xab)], Err(Silence::Failed));
}

#[test]
fn a_list_of_very_many_blocks_in_error_is_counted_and_not_kept() {
    let list: Vec<Value> = (0..5000u64)
        .map(|n| {
            json!({"blockHash": format!("{n:064x}"), "refcount": u64::from(n % 5 > 0), "errorCount": 1,
                   "lastTrySecsAgo": 0, "nextTryInSecs": 60})
        })
        .collect();
    let odd = [
        json!(null),
        json!([{"refcount": 1}]),
        json!({"a": 1}),
        json!("no"),
        json!(1),
        json!(-1),
        json!(0.5),
        json!(true),
    ];
    let mut success = serde_json::Map::from_iter([(node(1).to_string(), Value::from(list))]);
    success.extend((2u8..).zip(&odd).map(|(n, value)| (node(n).to_string(), value.clone())));
    let text = json!({"success": success, "error": {}}).to_string();
    let answers = wire::block_errors(text.as_bytes()).unwrap();
    let errors = answers[&node(1)].as_ref().unwrap();
    assert_eq!((errors.missing, errors.deletions, errors.some.len()), (4000, 1000, BlockErrors::KEPT));
    assert_eq!(errors.some[0].hash, format!("{:064x}", 1));
    let failed = answers.values().filter(|answer| **answer == Err(Silence::Failed)).count();
    assert_eq!(failed, odd.len(), "an odd answer costs no other node its own");
}

#[test]
fn only_garages_own_words_mean_not_connected() {
    let of = |text: &str| {
        let body = json!({"success": {}, "error": {(node(3).to_string()): text}}).to_string();
        wire::multi(body.as_bytes(), |_| Ok(())).unwrap().remove(&node(3)).unwrap().unwrap_err()
    };
    assert_eq!(of("Network error: Not connected: 3333333333333333"), Silence::NotConnected);
    assert_eq!(of("Not connected"), Silence::NotConnected);
    assert_eq!(of("Timeout"), Silence::TimedOut);
    assert_eq!(of("Network error: oneshot receive error: channel closed"), Silence::Failed);
    assert_eq!(of("InternalError (500): Network error: Not connected: 2222222222222222"), Silence::Failed);
}

#[test]
fn failed_table_syncs_are_summed_over_tables_and_ways_to_fail_to_storage_peers_and_not_to_gateways() {
    let [storage, gateway] = ["33", "44"].map(|pair| pair.repeat(32).parse::<NodeId>().unwrap());
    let read = |lines: &str| FailedCalls::read(&metrics_page(lines));
    let failed = |lines: &str| read(lines).map(|failed| failed.syncs.to([storage].into_iter()));
    let page = r#"
# HELP rpc_netapp_error_counter Number of communication errors
# TYPE rpc_netapp_error_counter counter
rpc_netapp_error_counter{from="1111111111111111",rpc_endpoint="garage_table/sync.rs/Rpc:version",to="3333333333333333"} 256
rpc_netapp_error_counter{from="1111111111111111",rpc_endpoint="garage_table/sync.rs/Rpc:object",to="3333333333333333"} 1
rpc_netapp_error_counter{from="1111111111111111",rpc_endpoint="garage_block/manager.rs/Rpc",to="3333333333333333"} 9
rpc_timeout_counter{rpc_endpoint="garage_table/sync.rs/Rpc:key",to="3333333333333333"} 2 1700000000000
rpc_netapp_error_counter{from="1111111111111111",rpc_endpoint="garage_table/sync.rs/Rpc:key",to="4444444444444444"} 7000
rpc_netapp_request_counter{rpc_endpoint="garage_table/sync.rs/Rpc:key"} 7000
"#;
    assert_eq!(failed(page), Some(259));
    let both = read(page).map(|failed| failed.syncs.to([storage, gateway].into_iter()));
    assert_eq!(both, Some(7259));
    let most = |peers: &[NodeId]| read(page)?.syncs.most(peers.iter().copied());
    assert_eq!(
        [most(&[storage, gateway]), most(&[storage]), most(&[])],
        [Some(gateway), Some(storage), None]
    );
    assert_eq!(
        failed("rpc_timeout_counter{rpc_endpoint=\"garage_table/sync.rs/Rpc:key\"} 2"),
        Some(2),
        "to whom?"
    );
    assert_eq!(failed(""), Some(0));
    assert_eq!(failed("rpc_timeout_counter{endpoint=\"garage_table/sync.rs/Rpc:key\"} 2"), None, "of what?");
    for foreign in ["", "<html>not found</html>", "garage_build_info{version=\"2.5.0\"} 1\n"] {
        assert_eq!(FailedCalls::read(foreign), None, "{foreign}");
    }
    for broken in ["NaN", "-1", "x", "", "1e300"] {
        let line =
            format!("rpc_netapp_error_counter{{rpc_endpoint=\"garage_table/sync.rs/Rpc:key\"}} {broken}");
        assert_eq!(failed(&line), None, "{line}");
    }
    assert_eq!(failed("rpc_netapp_error_counter{rpc_endpoint=\"garage_ta"), None);
}

#[test]
fn writes_that_did_not_reach_a_node_are_counted_beside_its_syncs() {
    let [one, other] = ["33", "44"].map(|pair| pair.repeat(32).parse::<NodeId>().unwrap());
    let page = r#"
rpc_garage_error_counter{from="1111111111111111",rpc_endpoint="garage_block/manager.rs/Rpc",to="3333333333333333"} 40
rpc_garage_error_counter{from="1111111111111111",rpc_endpoint="garage_table/table.rs/Rpc:version",to="3333333333333333"} 2
rpc_timeout_counter{from="1111111111111111",rpc_endpoint="garage_table/sync.rs/Rpc:version",to="3333333333333333"} 7
rpc_netapp_error_counter{from="1111111111111111",rpc_endpoint="garage_rpc/system.rs/SystemRpc",to="4444444444444444"} 9
"#;
    let failed = FailedCalls::read(&metrics_page(page)).unwrap();
    assert_eq!([one, other].map(|id| failed.writes.to([id].into_iter())), [42, 0]);
    assert_eq!([one, other].map(|id| failed.syncs.to([id].into_iter())), [7, 0]);
}

/// Recorded on 2.5.0: a tables repair while one of three was frozen, and another once it was dead.
#[test]
fn a_recorded_page_counts_the_frozen_peer_and_the_dead_one() {
    let page = std::fs::read_to_string(recorded("2.5.0").join("metrics-peer-frozen-then-dead.txt")).unwrap();
    let peer = format!("d06e78e9f7cae858{}", "0".repeat(48)).parse().unwrap();
    // The recording omits the metrics of blocks.
    let page = metrics_page(&page);
    assert_eq!(FailedCalls::read(&page).map(|failed| failed.syncs.to([peer].into_iter())), Some(8 + 6));
}

#[test]
fn a_token_is_never_shown() {
    let secret = Secret::new(" example-admin-token\n");
    assert_eq!(format!("{secret:?}"), "Secret(…)");
    let http = Http::new(Deadlines::default()).unwrap();
    let client = Client::new(&http, "127.0.0.1:1".parse().unwrap(), secret);
    assert!(!format!("{client:?}").contains("example"), "{client:?}");
}

/// Longer than a busy machine takes.
const PATIENT: Duration = Duration::from_secs(60);

fn http(within: Duration) -> Http {
    Http::new(Deadlines { connect: within, read: within, write: within }).unwrap()
}

fn client(fake: &Fake) -> Client {
    Client::new(&http(PATIENT), fake.address, Secret::new(TOKEN))
}

#[tokio::test]
async fn calls_that_change_something_send_what_garage_wants() {
    let fake = Fake::start(1, 3).await;
    let client = client(&fake);
    let id = node(3);

    fake.set(
        "LaunchRepairOperation",
        Reply::json(&json!({"success": {(id.to_string()): null}, "error": {}})),
    );
    client.launch_repair(id, RepairKind::Blocks).await.unwrap();
    assert_eq!(fake.last_body(), r#"{"repairType":"blocks"}"#);
    assert_eq!(fake.requests().last().unwrap(), &format!("POST /v2/LaunchRepairOperation?node={id}"));

    fake.set(
        "ClusterLayoutSkipDeadNodes",
        Reply::Body(200, body("2.5.0", "replace-4-ClusterLayoutSkipDeadNodes")),
    );
    let skipped = client.skip_dead_nodes(LayoutVersion(2)).await.unwrap();
    assert_eq!(fake.last_body(), r#"{"version":2,"allowMissingData":false}"#);
    assert_eq!(skipped.ack_updated, [node(0x33)].into());

    fake.set("UpdateClusterLayout", Reply::Body(200, body("2.5.0", "replace-1-UpdateClusterLayout")));
    let role = Role { zone: "dc1".into(), capacity: Some(2_000_000_000), tags: vec!["node3".into()] };
    let changes = [StagedChange { id: node(4), role: Some(role) }, StagedChange { id, role: None }];
    let staged = client.update_layout(&changes, None).await.unwrap();
    assert_eq!(staged.staged.len(), 2);
    let sent: Value = serde_json::from_str(&fake.last_body()).unwrap();
    let wanted = json!({"roles": [
        {"id": node(4), "zone": "dc1", "capacity": 2_000_000_000u64, "tags": ["node3"]},
        {"id": id, "remove": true},
    ]});
    assert_eq!(sent, wanted);

    fake.set("ApplyClusterLayout", Reply::Body(200, body("2.5.0", "replace-2-ApplyClusterLayout")));
    let applied: Layout = client.apply_layout(LayoutVersion(2)).await.unwrap();
    assert_eq!(fake.last_body(), r#"{"version":2}"#);
    assert!(applied.roles.contains_key(&node(0x44)) && !applied.roles.contains_key(&node(0x33)));

    fake.set(
        "PreviewClusterLayoutChanges",
        Reply::Body(200, body("2.5.0", "replace-0-remove-only-PreviewClusterLayoutChanges")),
    );
    assert_eq!(client.preview_layout().await.unwrap(), Preview::Refused(PreviewRefusal::TooFewStorageNodes));

    fake.set("ConnectClusterNodes", Reply::Body(200, body("2.5.0", "ConnectClusterNodes-failed")));
    let peer = "127.0.0.12:3901".parse().unwrap();
    let connected = client.connect(&[(id, peer), (node(5), peer)]).await.unwrap();
    assert_eq!(connected.iter().map(|c| c.success).collect::<Vec<_>>(), [false, false]);
    assert_eq!(client.connect(&[(id, peer)]).await, Err(Error::Malformed), "one peer asked, two answers");

    let echo =
        json!({"success": {(id.to_string()): {"variable": "resync-tranquility", "value": "0"}}, "error": {}});
    fake.set("SetWorkerVariable", Reply::json(&echo));
    client.set_worker_variable(id, "resync-tranquility", "0").await.unwrap();
    assert_eq!(client.set_worker_variable(id, "resync-tranquility", "2").await, Err(Error::Malformed));
}

#[tokio::test]
async fn each_kind_of_failure_has_its_own_error() {
    let fake = Fake::start(1, 3).await;
    let client = client(&fake);
    let apply = || client.apply_layout(LayoutVersion(7));

    fake.set("ApplyClusterLayout", Reply::Body(500, body("2.5.0", "error-apply-wrong-version")));
    let error = apply().await.unwrap_err();
    assert_eq!(error, Error::Status { code: 500, kind: StatusKind::InternalError });
    assert!(!error.certainly_not_executed());

    fake.set("ApplyClusterLayout", Reply::Body(400, body("2.5.0", "error-missing-body")));
    let error = apply().await.unwrap_err();
    assert_eq!(error, Error::Status { code: 400, kind: StatusKind::InvalidRequest });
    assert!(error.certainly_not_executed());

    let hasty = Client::new(&http(Duration::from_secs(1)), fake.address, Secret::new(TOKEN));
    for reply in [Reply::Hang, Reply::Drip] {
        fake.set("ApplyClusterLayout", reply.clone());
        let error = hasty.apply_layout(LayoutVersion(7)).await.unwrap_err();
        assert_eq!(error, Error::Timeout, "{reply:?}");
        assert!(!error.certainly_not_executed(), "{reply:?}");
    }
    for (reply, expected) in [
        (Reply::Cut, Error::Cut),
        (Reply::Huge(40 << 20), Error::Malformed),
        (Reply::Body(200, "garbage".into()), Error::Malformed),
        (Reply::Body(302, String::new()), Error::Status { code: 302, kind: StatusKind::Other }),
    ] {
        fake.set("ApplyClusterLayout", reply.clone());
        let error = apply().await.unwrap_err();
        assert_eq!(error, expected, "{reply:?}");
        assert!(!error.certainly_not_executed(), "{reply:?}");
    }

    let wrong = Client::new(&http(PATIENT), fake.address, Secret::new("example-other-token"));
    let error = wrong.health().await.unwrap_err();
    assert_eq!(error, Error::Status { code: 403, kind: StatusKind::AccessDenied });
    assert!(!error.to_string().contains("example"), "{error}");
    let broken = Client::new(&http(PATIENT), fake.address, Secret::new("two\nlines"));
    assert_eq!(broken.health().await, Err(Error::BadToken));

    // A port that was just free: nobody listens there.
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let error = Client::new(&http(PATIENT), free, Secret::new(TOKEN)).health().await.unwrap_err();
    assert_eq!(error, Error::Refused);
    assert!(error.certainly_not_executed());
}

#[tokio::test]
async fn a_call_waits_for_the_one_before_it_but_not_for_one_that_hangs() {
    let fake = Fake::start(1, 3).await;
    fake.set("GetClusterHealth", Reply::Hang);
    let (first, begun) = (client(&fake), tokio::time::Instant::now());
    let second = first.clone();
    tokio::select! {
        biased;
        health = first.health() => panic!("the second call was held up until the first ended: {health:?}"),
        layout = second.layout() => layout.unwrap(),
    };
    assert!(begun.elapsed() >= client::MAX_QUEUE_WAIT, "both were sent at once");
    assert_eq!(first.calls(), 2);
}

#[tokio::test]
async fn a_launch_on_a_node_that_is_down_was_certainly_not_executed() {
    let fake = Fake::start(1, 3).await;
    fake.set("LaunchRepairOperation", Reply::Body(200, body("2.5.0", "hold-LaunchRepairOperation-down")));
    let error = client(&fake).launch_repair(node(0x33), RepairKind::Tables).await.unwrap_err();
    assert_eq!(error, Error::Node(Silence::NotConnected));
    assert!(error.certainly_not_executed());
    let error = client(&fake).launch_repair(node(0x22), RepairKind::Tables).await.unwrap_err();
    assert_eq!(error, Error::Node(Silence::Missing), "in neither map");
    assert!(!error.certainly_not_executed());
}

#[tokio::test]
async fn a_snapshot_that_is_still_being_written_is_told_from_one_that_failed() {
    let fake = Fake::start(1, 3).await;
    let locked =
        "InternalError (500): Internal error: Cannot acquire lock, another snapshot might be in progress";
    for (text, expected) in [
        ("Timeout", Ok(Snapshot::Continues)),
        (locked, Ok(Snapshot::Locked)),
        (
            "InternalError (500): Internal error: DB error: No space left on device",
            Err(Error::Node(Silence::Failed)),
        ),
    ] {
        let answer = json!({"success": {}, "error": {node(1).to_string(): text}});
        fake.set("CreateMetadataSnapshot", Reply::Body(200, answer.to_string()));
        assert_eq!(client(&fake).request_snapshot(node(1)).await, expected);
    }
    let answer = json!({"success": {node(1).to_string(): null}, "error": {}});
    fake.set("CreateMetadataSnapshot", Reply::Body(200, answer.to_string()));
    assert_eq!(client(&fake).request_snapshot(node(1)).await, Ok(Snapshot::Complete));
}

#[tokio::test]
async fn the_own_identity_is_believed_only_when_the_answer_agrees_with_itself() {
    let fake = Fake::start(2, 3).await;
    assert_eq!(client(&fake).own_info().await.unwrap().node_id, node(2));
    fake.edit("GetNodeInfo?node=self", |v| v["success"][node(2).to_string()]["nodeId"] = json!(node(3)));
    assert_eq!(client(&fake).own_info().await, Err(Error::Malformed));
}

#[tokio::test]
async fn the_metrics_page_gets_the_metrics_token_and_never_the_admin_token() {
    let fake = Fake::start(1, 3).await;
    assert_eq!(client(&fake).metrics(None).await, Ok((FailedCalls::default(), Requests::default())));
    fake.set("metrics", Reply::Body(403, String::new()));
    let error = client(&fake).metrics(Some(&Secret::new("example-metrics"))).await.unwrap_err();
    assert_eq!(error, Error::Status { code: 403, kind: StatusKind::AccessDenied });
}

/// Arbitrary JSON, including extreme numbers and strings.
fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        any::<f64>().prop_map(Value::from),
        "[a-zA-Z*{}\" 0-9]{0,12}".prop_map(Value::from),
        (0u8..4).prop_map(|b| json!(node(b))),
    ];
    leaf.prop_recursive(4, 40, 6, |inner| {
        let key = prop_oneof![
            "[a-zA-Z]{1,10}",
            (0u8..4).prop_map(|b| node(b).to_string()),
            proptest::sample::select(
                &[
                    "success",
                    "error",
                    "id",
                    "state",
                    "nodes",
                    "roles",
                    "versions",
                    "updateTrackers",
                    "throttled"
                ][..]
            )
            .prop_map(str::to_owned),
        ];
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..6).prop_map(Value::from),
            proptest::collection::vec((key, inner), 0..6)
                .prop_map(|e| Value::Object(e.into_iter().collect())),
        ]
    })
}

const CALLS: [&str; 13] = [
    "GetClusterHealth",
    "GetClusterStatus",
    "GetClusterLayout",
    "GetClusterLayoutHistory",
    "ApplyClusterLayout",
    "PreviewClusterLayoutChanges",
    "ClusterLayoutSkipDeadNodes",
    "ConnectClusterNodes",
    "ListWorkers",
    "ListBlockErrors",
    "GetNodeInfo",
    "GetWorkerVariable",
    "LaunchRepairOperation",
];

fn read_everything(body: &[u8]) {
    for call in CALLS {
        let _ = read(call, body);
    }
    let _ = wire::error_code(body);
    if let Ok(text) = std::str::from_utf8(body) {
        let _ = FailedCalls::read(text);
        if let Ok(workers) = wire::workers(text) {
            let _ = crate::operations::proof::Workers::read(&workers);
        }
    }
}

/// Puts `with` in the place of the `n`th value of a tree, counted from its root.
fn replace(tree: &mut Value, n: &mut usize, with: &Value) {
    if *n == 0 {
        *tree = with.clone();
    }
    *n = n.wrapping_sub(1);
    match tree {
        Value::Array(items) => items.iter_mut().for_each(|v| replace(v, n, with)),
        Value::Object(entries) => entries.values_mut().for_each(|v| replace(v, n, with)),
        _ => (),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn any_bytes_are_read_without_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
        read_everything(&bytes);
    }

    #[test]
    fn any_json_is_read_without_a_panic(value in any_json()) {
        read_everything(value.to_string().as_bytes());
    }

    #[test]
    fn any_metrics_page_is_read_without_a_panic(page in "(rpc_netapp_error_counter[ -~\n]{0,60}\n?){0,4}") {
        let _ = FailedCalls::read(&metrics_page(&page));
    }

    #[test]
    fn a_recorded_answer_with_one_value_changed_is_read_without_a_panic(
        name in proptest::sample::select(&[
            "GetClusterHealth", "GetClusterStatus", "replace-1-UpdateClusterLayout", "replace-2-ApplyClusterLayout",
            "replace-3-draining-GetClusterLayoutHistory", "hold-ListBlockErrors", "ListBlockErrors-lost",
            "GetNodeInfo", "GetWorkerVariable",
        ][..]),
        place in 0usize..120,
        with in any_json(),
        cut in any::<proptest::sample::Index>(),
    ) {
        let mut value: Value = serde_json::from_str(&body("2.5.0", name)).unwrap();
        replace(&mut value, &mut place.clone(), &with);
        let text = value.to_string();
        read_everything(text.as_bytes());
        read_everything(&text.as_bytes()[..cut.index(text.len())]);
    }
}

#[tokio::test]
async fn a_call_that_saves_the_layout_stays_connected_after_its_deadline() {
    use tokio::io::AsyncReadExt as _;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let http = Http::new(Deadlines { write: Duration::from_millis(200), ..Deadlines::default() }).unwrap();
    let client = Client::new(&http, listener.local_addr().unwrap(), Secret::new(TOKEN));
    for call in ["UpdateClusterLayout", "ApplyClusterLayout", "ClusterLayoutSkipDeadNodes"] {
        assert_eq!(client.post(call, None::<&()>).await, Err(Error::Timeout));
        let (mut connection, mut request) = (listener.accept().await.unwrap().0, Vec::new());
        let end =
            tokio::time::timeout(Duration::from_millis(200), connection.read_to_end(&mut request)).await;
        assert!(end.is_err(), "the client has hung up on {call}");
        // Closing it would make the client connect again.
        tokio::spawn(async move { connection.read_to_end(&mut request).await });
    }
}

#[tokio::test]
async fn the_same_staged_roles_are_previewed_only_once_for_their_factor() {
    let fake = Fake::start(1, 3).await;
    let role = json!({"id": node(1), "zone": "east", "capacity": 1024, "tags": []});
    let layout = json!({"version": 0, "roles": [], "parameters": {"zoneRedundancy": "maximum"}, "stagedRoleChanges": [role], "stagedParameters": null});
    fake.set("GetClusterLayout", Reply::json(&layout));
    fake.set(
        "PreviewClusterLayoutChanges",
        Reply::json(&json!({"error": "smaller than the replication factor (3)"})),
    );
    let (layout, factor) = client(&fake).layout_and_factor().await.unwrap();
    let (_, again) = client(&fake).layout_and_factor_since(Some((&layout, 3))).await.unwrap();
    let previews = fake.requests().iter().filter(|it| it.contains("Preview")).count();
    assert_eq!((factor, again, previews), (Some(3), Some(3), 1));
}
