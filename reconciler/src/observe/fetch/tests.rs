#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::time::Duration;

use serde_json::json;

use super::*;
use crate::garage::{Deadlines, Secret};
use crate::testing::fixtures::garage::{Fake, Reply, TOKEN, metrics_page};
use crate::testing::fixtures::node;

fn http() -> Http {
    // Longer than a busy machine takes for an answer.
    let long = Duration::from_secs(3);
    Http::new(Deadlines { connect: long, read: long, write: long }).unwrap()
}

fn limits() -> Limits {
    Limits { pass: Duration::from_secs(18), failover: Duration::from_secs(12), at_once: 16 }
}

/// Endpoints of the nodes 1, 2, …
fn endpoints(fakes: &[&Fake]) -> Vec<Endpoint> {
    let ids = 1u8..;
    let endpoint = |(fake, id): (&&Fake, u8)| Endpoint {
        address: fake.address,
        node: Some(node(id)),
        admin: Secret::new(TOKEN),
        metrics: None,
    };
    fakes.iter().zip(ids).map(endpoint).collect()
}

async fn observe(fakes: &[&Fake], known: Option<u64>, ask: Ask) -> GarageView {
    let start = std::time::Instant::now();
    let known = known.map(LayoutVersion);
    let view = observe_garage(&http(), &endpoints(fakes), known, ask, &limits()).await;
    assert!(start.elapsed() < limits().pass + Duration::from_secs(10), "a pass took {:?}", start.elapsed());
    view
}

/// Whether a node returned both its workers and its block errors, which the proof calls reporting.
fn is_reporting(view: &GarageView, id: u8) -> bool {
    matches!(view.workers.get(&node(id)), Some(Ok(_)))
        && matches!(view.block_errors.get(&node(id)), Some(Ok(_)))
}

fn what(view: &GarageView) -> &str {
    &view.core.as_ref().unwrap_err().what
}

#[tokio::test]
async fn a_reconcile_makes_five_calls_at_three_nodes_and_at_thirty() {
    for nodes in [3, 30] {
        let fake = Fake::start(1, nodes).await;
        let view = observe(&[&fake], Some(1), Ask::default()).await;
        let mut requests = fake.requests();
        requests.sort();
        assert_eq!(
            requests,
            [
                "GET /v2/GetClusterHealth",
                "GET /v2/GetClusterLayout",
                "GET /v2/GetClusterLayoutHistory",
                "GET /v2/GetClusterStatus",
                "POST /v2/ListWorkers?node=*",
            ]
        );
        assert_eq!(view.calls, 5);
        let core = view.core.as_ref().unwrap();
        assert_eq!(core.answering, Some(node(1)));
        assert_eq!(core.nodes.len(), usize::from(nodes));
        assert!((1..=nodes).all(|n| is_reporting(&view, n)));
        assert_eq!(evaluate::settled(core), Ok(()));
    }
}

#[tokio::test]
async fn a_node_without_a_role_reports_its_free_space_itself_until_its_peers_have_heard_of_it() {
    // The columns: the identity at node 3's address, whether it has a role, whether node 1 sees it up, and whether its free
    // space is known.
    for (answers, has_role, is_up, known) in
        [(3, false, true, true), (2, false, true, false), (3, true, true, false), (3, false, false, false)]
    {
        let fakes = [Fake::start(1, 3).await, Fake::start(2, 3).await, Fake::start(answers, 3).await];
        fakes[0].edit("GetClusterStatus", |status| {
            let unheard = json!({"isUp": is_up, "dataPartition": null, "metadataPartition": null});
            json_patch::merge(&mut status["nodes"][2], &unheard);
        });
        // A peer that it has just connected to (G51).
        fakes[2].edit("GetClusterStatus", |status| status["nodes"][0]["lastSeenSecsAgo"] = json!(null));
        if !has_role {
            fakes[0].edit("GetClusterLayout", |layout| layout["roles"].as_array_mut().unwrap().truncate(2));
        }
        let view = observe(&fakes.each_ref(), Some(1), Ask { peer_views: true, ..Ask::default() }).await;
        let room = evaluate::room(&view.core.unwrap().nodes[&node(3)]);
        assert_eq!(room == evaluate::Room::Enough, known, "{answers} {has_role} {is_up}");
        assert_eq!(fakes[2].requests(), ["GET /v2/GetClusterStatus"], "it costs no call");
    }
}

#[tokio::test]
async fn a_black_hole_behind_the_endpoint_hides_only_itself() {
    let fake = Fake::start(1, 3).await;
    for call in ["ListWorkers", "ListBlockErrors"] {
        fake.set(&format!("{call}?node=*"), Reply::Hang)
            .set(&format!("{call}?node={}", node(3)), Reply::Hang);
    }
    let view = observe(&[&fake], Some(1), Ask::default()).await;
    assert!(view.core.is_ok());
    assert!(is_reporting(&view, 1) && is_reporting(&view, 2));
    assert_eq!(view.workers[&node(3)], Err(Silence::TimedOut));
    assert_eq!(view.block_errors[&node(3)], Err(Silence::TimedOut));
}

/// Changes what the resync workers of node 2 count.
fn counts(fake: &Fake, blocks: u64) {
    fake.edit("ListWorkers?node=*", |v| {
        for worker in v["success"][node(2).to_string()].as_array_mut().unwrap() {
            if worker["persistentErrors"].is_number() && worker["name"] == "Block resync worker #1" {
                worker["persistentErrors"] = json!(blocks);
            }
        }
    });
}

fn list_of(id: u8) -> String {
    format!("GET /v2/ListBlockErrors?node={}", node(id))
}

fn lists(fake: &Fake) -> Vec<String> {
    fake.requests().into_iter().filter(|request| request.contains("ListBlockErrors")).collect()
}

#[tokio::test]
async fn blocks_in_error_are_listed_only_by_a_node_that_counts_some_or_where_all_are_needed() {
    let fake = Fake::start(1, 3).await;
    let every = Ask { block_errors: true, ..Ask::default() };
    let view = observe(&[&fake], Some(1), Ask::default()).await;
    assert_eq!(lists(&fake), [""; 0]);
    assert!(view.block_errors.values().flatten().all(|errors| errors.missing == 0 && !errors.listed));
    let view = observe(&[&fake], Some(1), every).await;
    assert_eq!(lists(&fake), ["GET /v2/ListBlockErrors?node=*"]);
    assert!(view.block_errors.values().flatten().all(|errors| errors.listed));
    counts(&fake, 7);
    let view = observe(&[&fake], Some(1), Ask::default()).await;
    assert_eq!(lists(&fake)[1..], [list_of(2)]);
    // The errors have just appeared or been resolved. The list is authoritative.
    assert_eq!(view.block_errors[&node(2)], Ok([].into_iter().collect()));
}

#[tokio::test]
async fn a_node_with_more_blocks_in_error_than_it_can_list_in_time_says_how_many_and_is_asked_once() {
    let fake = Fake::start(1, 3).await;
    counts(&fake, 7);
    for call in ["ListBlockErrors?node=*".to_owned(), format!("ListBlockErrors?node={}", node(2))] {
        fake.set(&call, Reply::Hang);
    }
    for ask in [Ask::default(), Ask { block_errors: true, ..Ask::default() }] {
        let before = lists(&fake).len();
        let view = observe(&[&fake], Some(1), ask).await;
        assert_eq!(lists(&fake).len(), before + 1);
        assert!(is_reporting(&view, 2));
        assert_eq!(view.block_errors[&node(2)], Ok(BlockErrors::counted(7)));
        let others = view.block_errors[&node(1)].as_ref();
        // What was needed and did not come is no zero.
        assert_eq!(others.is_ok(), !ask.block_errors, "{others:?}");
    }
}

#[tokio::test]
async fn a_node_with_very_many_blocks_in_error_silences_no_other_and_lists_no_million() {
    let every = Ask { block_errors: true, ..Ask::default() };
    for (blocks, asked) in [(400_000, vec![1, 2, 3]), (1_000_000, vec![1, 3])] {
        let fake = Fake::start(1, 3).await;
        counts(&fake, blocks);
        for call in ["ListBlockErrors?node=*".to_owned(), format!("ListBlockErrors?node={}", node(2))] {
            fake.set(&call, Reply::Hang);
        }
        let view = observe(&[&fake], Some(1), every).await;
        let mut lists = lists(&fake);
        lists.sort();
        assert_eq!(lists, asked.iter().map(|id| list_of(*id)).collect::<Vec<_>>());
        assert_eq!(view.block_errors[&node(2)], Ok(BlockErrors::counted(blocks)));
        for other in [1, 3] {
            assert_eq!(view.block_errors[&node(other)], Ok([].into_iter().collect()));
        }
    }
}

#[tokio::test]
async fn thirty_nodes_that_all_hang_end_with_the_reconcile() {
    let fake = Fake::start(1, 30).await;
    fake.set("ListWorkers?node=*", Reply::Hang);
    for n in 2..=30 {
        fake.set(&format!("ListWorkers?node={}", node(n)), Reply::Hang);
    }
    let limits = Limits { pass: Duration::from_secs(8), failover: Duration::from_secs(4), at_once: 4 };
    let start = std::time::Instant::now();
    let view = observe_garage(&http(), &endpoints(&[&fake]), None, Ask::default(), &limits).await;
    assert!(start.elapsed() < Duration::from_secs(20), "{:?}", start.elapsed());
    assert!(view.workers[&node(1)].is_ok());
    assert!((2..=30).all(|n| view.workers[&node(n)] == Err(Silence::TimedOut)), "{:?}", view.workers.keys());
}

/// Garage#1345.
#[tokio::test]
async fn a_node_that_is_up_and_does_not_answer_is_reported_as_silent() {
    let fake = Fake::start(1, 3).await;
    fake.edit("ListWorkers?node=*", |v| {
        v["success"].as_object_mut().unwrap().remove(&node(3).to_string());
        v["error"] = json!({(node(3).to_string()): "Not connected"});
    });
    fake.edit("ListBlockErrors?node=*", |v| {
        v["success"].as_object_mut().unwrap().remove(&node(2).to_string());
    });
    let view = observe(&[&fake], Some(1), Ask { block_errors: true, ..Ask::default() }).await;
    assert!(evaluate::is_up(view.core.as_ref().unwrap(), node(3)));
    assert!(is_reporting(&view, 1));
    assert_eq!(view.block_errors[&node(2)], Err(Silence::Missing));
    assert_eq!(view.workers[&node(3)], Err(Silence::NotConnected));
    assert_eq!(view.calls, 6, "an answer of node=* is not asked again");
}

#[tokio::test]
async fn an_endpoint_that_misbehaves_is_left_for_the_next() {
    for reply in [
        Reply::Hang,
        Reply::Drip,
        Reply::Cut,
        Reply::Huge(40 << 20),
        Reply::Body(200, "garbage".into()),
        Reply::Body(200, "{}".into()),
        Reply::Body(503, String::new()),
    ] {
        let (bad, good) = (Fake::start(1, 3).await, Fake::start(2, 3).await);
        bad.set_all(&reply);
        let view = observe(&[&bad, &good], Some(1), Ask::default()).await;
        assert_eq!(view.core.as_ref().unwrap().answering, Some(node(2)), "{reply:?}");
        assert!((1..=3).all(|n| is_reporting(&view, n)), "{reply:?}");
    }
}

#[tokio::test]
async fn one_core_call_that_hangs_is_enough_to_leave_an_endpoint() {
    let (bad, good) = (Fake::start(1, 3).await, Fake::start(2, 3).await);
    bad.set("GetClusterLayoutHistory", Reply::Hang);
    let view = observe(&[&bad, &good], Some(1), Ask::default()).await;
    assert_eq!(view.core.unwrap().answering, Some(node(2)));
}

#[tokio::test]
async fn what_did_not_answer_is_reported_in_a_stable_message() {
    assert_eq!(what(&observe(&[], None, Ask::default()).await), "no Pod with an address");

    let fake = Fake::start(1, 3).await;
    fake.set("GetClusterHealth", Reply::Body(200, "secret-looking garbage".into()));
    let view = observe(&[&fake], None, Ask::default()).await;
    assert_eq!(what(&view), "GetClusterHealth: sent a response that cannot be read");
    fake.set("GetClusterHealth", Reply::Hang);
    assert_eq!(what(&observe(&[&fake], None, Ask::default()).await), "GetClusterHealth: no answer in time");

    // The response of Garage 1.x to every call under /v2/.
    fake.set_all(&Reply::Body(400, json!({"code": "InvalidRequest", "message": "unknown"}).to_string()));
    assert!(
        what(&observe(&[&fake], None, Ask::default()).await).starts_with("this Garage is older than 2.0.0")
    );

    let mut wrong = endpoints(&[&fake]);
    wrong[0].admin = Secret::new("example-other-token");
    let view = observe_garage(&http(), &wrong, None, Ask::default(), &limits()).await;
    assert_eq!(what(&view), "GetClusterHealth: the admin token was refused");
    assert!(!format!("{view:?}{wrong:?}").contains("example-other"));
}

/// A returning node answers from its old layout for some seconds.
#[tokio::test]
async fn an_endpoint_that_answers_from_an_older_layout_is_not_trusted() {
    let (old, good) = (Fake::start(1, 3).await, Fake::start(2, 3).await);
    good.edit("GetClusterStatus", |v| v["layoutVersion"] = json!(2))
        .edit("GetClusterLayout", |v| v["version"] = json!(2))
        .edit("GetClusterLayoutHistory", |v| v["currentVersion"] = json!(2));
    let view = observe(&[&old, &good], Some(2), Ask::default()).await;
    assert_eq!(view.core.unwrap().answering, Some(node(2)));

    let view = observe(&[&old], Some(2), Ask::default()).await;
    assert_eq!(what(&view), "an endpoint with layout version 1, which is older than the recorded one");
    assert!(view.workers.is_empty() && view.block_errors.is_empty());
}

/// The first process runs on the disk of a removed member, and its version may already be on record.
#[tokio::test]
async fn among_members_that_have_not_met_the_newest_layout_is_trusted() {
    for (nodes, known) in [(2, None), (2, Some(1)), (4, None)] {
        let (removed, current) = (Fake::start(1, nodes).await, Fake::start(2, nodes).await);
        current
            .edit("GetClusterStatus", |v| v["layoutVersion"] = json!(2))
            .edit("GetClusterLayout", |v| v["version"] = json!(2))
            .edit("GetClusterLayoutHistory", |v| v["currentVersion"] = json!(2));
        for (fake, own) in [(&removed, 0), (&current, 1)] {
            fake.edit("GetClusterHealth", |v| v["storageNodesUp"] = json!(1)).edit("GetClusterStatus", |v| {
                for (index, node) in v["nodes"].as_array_mut().unwrap().iter_mut().enumerate() {
                    node["isUp"] = json!(index == own);
                }
            });
        }
        let view = observe(&[&removed, &current], known, Ask { peer_views: true, ..Ask::default() }).await;
        assert_eq!(view.core.unwrap().answering, Some(node(2)), "of {nodes}");
    }
}

#[tokio::test]
async fn an_endpoint_without_any_layout_is_trusted_only_when_no_other_knows_one() {
    let (blank, good) = (Fake::start(1, 3).await, Fake::start(2, 3).await);
    blank
        .set(
            "GetClusterStatus",
            Reply::Body(200, crate::testing::fixtures::body("2.0.0", "roleless-GetClusterStatus")),
        )
        .set(
            "GetClusterHealth",
            Reply::Body(200, crate::testing::fixtures::body("2.0.0", "roleless-GetClusterHealth")),
        )
        .set(
            "GetClusterLayout",
            Reply::Body(200, crate::testing::fixtures::body("2.0.0", "roleless-GetClusterLayout")),
        )
        .set(
            "GetClusterLayoutHistory",
            Reply::Body(200, crate::testing::fixtures::body("2.0.0", "roleless-GetClusterLayoutHistory")),
        );
    let view = observe(&[&blank, &good], None, Ask::default()).await;
    assert_eq!(view.core.unwrap().answering, Some(node(2)));
    let view = observe(&[&blank], None, Ask::default()).await;
    let core = view.core.unwrap();
    assert_eq!(core.layout.version, LayoutVersion(0));
    assert!(!evaluate::is_healthy(&core.health), "2.0.0 calls a node without layout healthy");
}

/// The first one has lost its links, and its Admin API answers.
#[tokio::test]
async fn an_isolated_node_does_not_represent_the_site() {
    let fakes = [Fake::start(1, 3).await, Fake::start(2, 3).await, Fake::start(3, 3).await];
    let sees = |fake: &Fake, up: u32| {
        fake.edit("GetClusterHealth", |v| v["storageNodesUp"] = json!(up));
    };
    let speaks = async |fakes: &[&Fake]| {
        let view = observe(fakes, Some(1), Ask::default()).await;
        (view.core.unwrap().answering, view.calls)
    };
    let [a, b, c] = &fakes;
    for (seen, speaker, calls) in [
        ([1, 2, 2], 2, 10),
        ([2, 1, 2], 1, 5),
        // No endpoint has a better view.
        ([1, 1, 1], 1, 15),
        ([0, 1, 1], 2, 15),
    ] {
        for (fake, up) in fakes.iter().zip(seen) {
            sees(fake, up);
        }
        assert_eq!(speaks(&[a, b, c]).await, (Some(node(speaker)), calls), "{seen:?}");
    }
    // Of two that do not reach each other each sees half: the other is not asked.
    let two = [Fake::start(1, 2).await, Fake::start(2, 2).await];
    for fake in &two {
        sees(fake, 1);
    }
    assert_eq!(speaks(&[&two[0], &two[1]]).await, (Some(node(1)), 5));
}

#[tokio::test]
async fn workers_of_no_node_at_all_is_not_observed() {
    let fake = Fake::start(1, 3).await;
    fake.set("ListWorkers?node=*", Reply::Body(500, String::new()));
    for n in 1..=3 {
        fake.set(&format!("ListWorkers?node={}", node(n)), Reply::Body(500, String::new()));
    }
    assert_eq!(what(&observe(&[&fake], None, Ask::default()).await), "ListWorkers of every node");
}

/// A says healthy while B and C cannot reach each other.
#[tokio::test]
async fn a_broken_link_between_two_others_shows_in_their_own_views() {
    let fakes = [Fake::start(1, 3).await, Fake::start(2, 3).await, Fake::start(3, 3).await];
    for (viewer, hidden) in [(1usize, 3u8), (2, 2)] {
        fakes[viewer]
            .edit("GetClusterStatus", |v| v["nodes"][usize::from(hidden) - 1]["isUp"] = json!(false));
        fakes[viewer].edit("GetClusterHealth", |v| {
            v["status"] = json!("degraded");
            v["storageNodesUp"] = json!(2);
            v["partitionsAllOk"] = json!(0);
        });
    }
    let fakes: Vec<&Fake> = fakes.iter().collect();
    let view = observe(&fakes, Some(1), Ask { peer_views: true, ..Ask::default() }).await;
    let all: BTreeSet<NodeId> = (1..=3).map(node).collect();
    assert!(evaluate::is_healthy(&view.core.as_ref().unwrap().health));
    let missed = evaluate::peers_missed(view.peer_views.as_ref(), all.iter().copied(), &all);
    let texts: Vec<String> = missed.iter().map(ToString::to_string).collect();
    assert_eq!(
        texts,
        [
            "node 0202020202020202 does not see node 0303030303030303 up",
            "node 0303030303030303 does not see node 0202020202020202 up",
        ]
    );
    assert_eq!(view.calls, 9);
    // Views that were not requested are unknown.
    let view = observe(&fakes, Some(1), Ask::default()).await;
    assert_eq!(evaluate::peers_missed(view.peer_views.as_ref(), all.iter().copied(), &all).len(), 3);
}

#[tokio::test]
async fn a_node_that_sees_all_nodes_up_is_not_asked_for_the_sites_health() {
    let fakes = [Fake::start(1, 3).await, Fake::start(2, 3).await, Fake::start(3, 3).await];
    let fakes: Vec<&Fake> = fakes.iter().collect();
    let view = observe(&fakes, Some(1), Ask { peer_views: true, ..Ask::default() }).await;
    let all: BTreeSet<NodeId> = (1..=3).map(node).collect();
    assert_eq!(evaluate::all_healthy(view.peer_views.as_ref(), &all, &all), Ok(()));
    assert_eq!(view.calls, 7);
}

/// Every moment of a real site of which both answers were recorded: with a disk out, a new node, a layout that drains.
#[test]
fn garage_calls_a_site_whole_whenever_its_list_shows_every_node_up() {
    let mut evaluated = 0;
    for version in ["2.0.0", "2.5.0"] {
        for moment in
            ["", "hold-", "new-connected-", "replace-3-draining-", "replace-5-settled-", "roleless-"]
        {
            let body =
                |call: &str| crate::testing::fixtures::body(version, &format!("{moment}{call}")).into_bytes();
            let (layout, nodes) = crate::garage::wire::status(&body("GetClusterStatus")).unwrap();
            let reported = crate::garage::wire::health(&body("GetClusterHealth")).unwrap();
            let Some(follows) = health_of_all_up(layout, &nodes) else { continue };
            assert_eq!(follows, reported, "{version} {moment}");
            assert!(evaluate::is_healthy(&follows));
            evaluated += 1;
        }
    }
    assert_eq!(evaluated, 2, "one moment of each version has every node up");
}

#[tokio::test]
async fn a_view_counts_for_the_node_that_gave_it_and_for_the_trusted_layout_only() {
    let (a, b, c) = (Fake::start(1, 3).await, Fake::start(2, 3).await, Fake::start(1, 3).await);
    b.edit("GetClusterStatus", |v| v["layoutVersion"] = json!(0));
    // Node 1 responds at node 3's address, because that Pod restarted with another identity.
    let view = observe(&[&a, &b, &c], Some(1), Ask { peer_views: true, ..Ask::default() }).await;
    let views = view.peer_views.unwrap();
    assert!(views[&node(1)].is_ok());
    assert_eq!(views[&node(2)], Err(Silence::Failed));
    assert_eq!(views[&node(3)], Err(Silence::Failed));
}

#[tokio::test]
async fn metrics_and_timeouts_are_read_only_where_asked_and_where_there() {
    let (a, b) = (Fake::start(1, 2).await, Fake::start(2, 2).await);
    a.set(
        "metrics",
        Reply::Body(
            200,
            metrics_page("rpc_netapp_error_counter{rpc_endpoint=\"garage_table/sync.rs/Rpc:key\"} 4\n"),
        ),
    );
    b.set("metrics", Reply::Body(400, String::new()));
    let infos = json!({"success": {
        (node(1).to_string()): {"nodeId": node(1), "garageVersion": "x", "connectionParameters": {"region": "garage", "rpcTimeoutMsec": 7000}},
        (node(2).to_string()): {"nodeId": node(2), "garageVersion": "x", "connectionParameters": {"region": "garage"}},
    }, "error": {}});
    a.set("GetNodeInfo?node=*", Reply::json(&infos));
    let view = observe(&[&a, &b], Some(1), Ask { metrics: true, rpc_timeouts: true, ..Ask::default() }).await;
    assert_eq!(view.sync_rpc_errors, BTreeMap::from([(node(1), 4)]));
    assert_eq!(view.rpc_timeouts, BTreeMap::from([(node(1), Duration::from_secs(7))]));
    assert!(view.peer_views.is_none());
}

#[tokio::test]
async fn a_missing_metrics_page_or_database_keeps_its_cause() {
    let (a, b) = (Fake::start(1, 2).await, Fake::start(2, 2).await);
    a.set("metrics", Reply::Body(200, "<html>".to_owned()));
    b.set("metrics", Reply::Body(403, String::new()));
    a.set(&format!("GetNodeStatistics?node={}", node(2)), Reply::Body(503, String::new()));
    let ask = Ask { metrics: true, databases: true, ..Ask::default() };
    let (view, failed, _) =
        Box::pin(observe_with_gateways(&http(), &endpoints(&[&a, &b]), &[], None, ask, &limits())).await;
    assert!(view.core.is_ok() && view.sync_rpc_errors.is_empty() && !view.databases.contains_key(&node(2)));
    assert_eq!(failed.of_metrics_page(node(1)), " (sent a response that cannot be read)");
    assert!(failed.of_metrics_page(node(2)).starts_with(" (answered HTTP 403"), "{failed:?}");
    assert!(failed.of_database(node(2)).starts_with(" (GetNodeStatistics: answered HTTP 503"), "{failed:?}");
    assert_eq!(failed.of_metrics_page(node(3)), "");
}
