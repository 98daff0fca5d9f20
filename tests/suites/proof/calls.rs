//! Counts repair launches: without faults, with failing Admin API calls, and when the operator is killed.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::Bed;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::error::Error;
use holdfast_tests::proxy::{AdminProxy, Fault};
use holdfast_tests::suite::TestResult;
use nix::sys::signal::Signal;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use serde_json::json;

use super::sites::{Fixture, PROOF, STEP_TIMEOUT, verification};

const LAUNCH: &str = "LaunchRepairOperation";
/// The calls that each reconcile of a proof reads from.
const READS: [&str; 6] = [
    "GetClusterHealth",
    "GetClusterStatus",
    "GetClusterLayout",
    "GetClusterLayoutHistory",
    "ListWorkers",
    "/metrics",
];
/// Decides the order of the faults.
const SEED: u64 = 5;

/// Tables of all nodes come first, then blocks, and no node's blocks are scanned twice.
pub(crate) async fn a_proof_scans_each_node_once_and_shows_its_phases(bed: Arc<Bed>) -> TestResult {
    let fixture = Fixture::take(&bed).await?;
    let ids = fixture.ids().await?;
    let proxies = proxies(&fixture).await?;
    let before = fixture.launches()?;
    fixture.request("undisturbed").await?;
    let trail = fixture.trail();
    fixture.proven("undisturbed").await?;
    let phases = trail.phases();
    assert_eq!(phases.first().map(String::as_str), Some("SyncingMetadata"), "{phases:?}");
    assert!(phases.ends_with(&["ScanningBlocks", "Settling", "Verified"].map(str::to_owned)), "{phases:?}");
    // On a starved machine, a reconcile that misses a node causes another tables turn, but never another scan.
    let launched = fixture.launches_since(before)?;
    assert!(launched.blocks == 3 && (3..=9).contains(&launched.tables), "{launched:?}");
    for (id, proxy) in &proxies {
        let calls = proxy.take_calls();
        let asked: Vec<_> = calls.iter().filter(|call| call.path.contains(LAUNCH)).collect();
        assert!(asked.iter().all(|call| call.path.ends_with(&format!("?node={id}"))), "{asked:?}");
        assert!(asked.first().is_some_and(|call| call.body.contains("tables")), "{asked:?}");
        assert_eq!(asked.iter().filter(|call| call.body.contains("blocks")).count(), 1, "{asked:?}");
    }
    let object = fixture.site.get(&bed.client).await?.data;
    let redundancy = &object["status"]["redundancy"];
    let verification = verification(&object);
    assert_eq!(redundancy["storageNodes"], json!({"total": 3, "local": 3, "remote": 0, "verified": 3}));
    assert_eq!(verification["completedNodeIds"], json!(ids.keys().collect::<Vec<_>>()));
    assert_eq!(verification["trigger"], "Requested");
    assert!(verification["verifiedAt"].is_string(), "{verification}");
    assert_eq!(object["status"]["redundancy"].get("deferredNodes"), None);
    fixture.give_back();
    Ok(())
}

/// A sample of the simulation's faults on real Garage. Each call that a proof reads from fails once before and once after Garage
/// processes it, and so do launches of both kinds.
pub(crate) async fn every_kind_of_admin_call_of_a_proof_may_fail_before_or_after_it_was_processed(
    bed: Arc<Bed>,
) -> TestResult {
    let fixture = Fixture::take(&bed).await?;
    let proxies = proxies(&fixture).await?;
    let at = |turn: usize| -> &AdminProxy { &proxies[turn].1 };
    let before = fixture.launches()?;
    // Launches go to the node's own endpoint, in the order of IDs.
    at(0).inject(LAUNCH, Some(1), Fault::Status(500));
    at(1).inject(LAUNCH, Some(1), Fault::CutAfterProcessed);
    fixture.request("failing-calls").await?;
    let reads = async {
        let mut faults: Vec<(&str, bool)> =
            READS.iter().flat_map(|call| [(*call, false), (*call, true)]).collect();
        faults.shuffle(&mut StdRng::seed_from_u64(SEED));
        for (call, processed) in faults {
            let fault = if processed { Fault::CutAfterProcessed } else { Fault::Status(503) };
            once_anywhere(&proxies, call, &fault, STEP_TIMEOUT).await?;
        }
        Ok::<(), Error>(())
    };
    // This is requested after everything else is proven. The condition is not True before the response arrives.
    let lists = async {
        for fault in [Fault::Status(503), Fault::CutAfterProcessed] {
            once_anywhere(&proxies, "ListBlockErrors", &fault, PROOF).await?;
        }
        Ok::<(), Error>(())
    };
    let repairs = async {
        fixture
            .site
            .wait(&bed, "the end of the tables round", PROOF, |object| {
                let verification = verification(object);
                // The first blocks launch follows its phase within a second; the last tables launch is answered a whole gap before.
                let evidence = &verification["evidence"];
                let count = |list: &str| evidence[list].as_array().map_or(0, Vec::len);
                let is_last = count("tablesDoneNodeIds") == 2
                    && count("tablesRecheckNodeIds") == 0
                    && evidence["peerDownSeen"] != true;
                if is_last && evidence["idleSince"].is_string() || verification["phase"] == "ScanningBlocks" {
                    Ok(())
                } else {
                    Err(verification.to_string())
                }
            })
            .await?;
        at(0).inject(LAUNCH, Some(1), Fault::CutAfterProcessed);
        at(1).inject(LAUNCH, Some(1), Fault::Status(500));
        at(2).inject(LAUNCH, Some(1), Fault::Garbage("<html>"));
        Ok::<(), Error>(())
    };
    tokio::try_join!(reads, lists, repairs)?;
    fixture.proven("failing-calls").await?;
    assert!(proxies.iter().all(|(_, proxy)| proxy.armed("") == 0), "a fault met no call");
    let launched = fixture.launches_since(before)?;
    // A lost launch is repeated, and one whose response was lost may be, so each adds at most one repair. A failed call may also
    // leave an observation incomplete, which causes another tables turn.
    assert!((3..=9).contains(&launched.tables), "two tables launches failed: {launched:?}");
    assert!((3..=6).contains(&launched.blocks), "three blocks launches failed: {launched:?}");
    let mut asked = Vec::new();
    for (_, proxy) in &proxies {
        asked.extend(proxy.take_calls().into_iter().filter(|call| call.path.contains(LAUNCH)));
    }
    let (tables, blocks): (Vec<_>, Vec<_>) = asked.iter().partition(|call| call.body.contains("tables"));
    assert!(tables.len() <= 9 && blocks.len() <= 6, "{asked:?}");
    fixture.give_back();
    Ok(())
}

/// Garage gains at most one extra scan for each kill.
pub(crate) async fn a_proof_whose_leader_is_killed_in_every_stage_ends_true(bed: Arc<Bed>) -> TestResult {
    let fixture = Fixture::take_exclusive(&bed).await?;
    let before = fixture.launches()?;
    fixture.request("killed-leaders").await?;
    let stages = ["Tables", "Blocks", "Pause", "Settling"];
    for stage in stages {
        fixture.stage(stage).await?;
        let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_millis(500));
        while bed.signal_leader(Signal::SIGKILL).await.is_err() {
            deadline.pause("nobody leads").await?;
        }
    }
    fixture.proven("killed-leaders").await?;
    let launched = fixture.launches_since(before)?;
    assert!(launched.tables >= 3 && launched.blocks >= 3, "{launched:?}");
    // The same applies to a reconcile that reaches no node. Scans are counted exactly.
    assert!(launched.tables <= 9 + stages.len() && launched.blocks <= 3 + stages.len(), "{launched:?}");
    fixture.give_back();
    Ok(())
}

/// A proxy in front of each member, by identity and in the order of turns.
async fn proxies(fixture: &Fixture) -> Result<Vec<(String, AdminProxy)>, Error> {
    let mut proxies = Vec::new();
    for (id, node) in fixture.ids().await? {
        let member = fixture.site.member(&fixture.bed, &node).await?;
        proxies.push((id, fixture.bed.admin_proxy(&member)?));
    }
    Ok(proxies)
}

/// The next call of its kind fails, wherever it goes.
async fn once_anywhere(
    proxies: &[(String, AdminProxy)],
    call: &str,
    fault: &Fault,
    within: Duration,
) -> Result<(), Error> {
    let deadline = Deadline::new(within, Duration::from_millis(50));
    for (_, proxy) in proxies {
        proxy.inject(call, Some(1), fault.clone());
    }
    while proxies.iter().all(|(_, proxy)| proxy.armed(call) > 0) {
        deadline.pause(format!("no {call} came")).await?;
    }
    for (_, proxy) in proxies {
        proxy.disarm(call);
    }
    Ok(())
}
