//! Working disks are replaced by adding a successor first. Each test has a site of its own, with clients that go through its Service.

mod faults;
pub(crate) mod fixture;
mod single_steps;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast_tests::bed::{self, Bed};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::site::condition;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::{policies, test};
use serde_json::{Value, json};

use self::fixture::{Fixture, REPLACED, SIZE, site};
use crate::steps::{Result, WITHIN, eventually};

pub(crate) const MEMBER: &str = "site-a-storage-0";
pub(crate) const SUCCESSOR: &str = "site-a-storage-0-cycle";
pub(crate) const REQUEST: &str = "replace-disk-request";

pub(crate) fn suite() -> Suite {
    Suite::parallel(
        bed::Options { long_tests: true, ..bed::Options::default() },
        3,
        vec![
            test!(Soak, with_one_copy_a_member_is_replaced_again_and_again),
            test!(Soak, with_two_copies_a_member_is_replaced_again_and_again),
            test!(Soak, faults::a_block_that_cannot_be_delivered_stops_the_replacement_until_it_is_given_up),
            test!(
                Soak,
                faults::with_three_copies_a_member_that_dies_after_its_metadata_has_moved_is_given_up
            ),
            test!(Soak, faults::the_manual_turns_back_from_a_successor_that_dies_with_the_role),
            test!(Soak, faults::objects_that_are_deleted_during_a_handover_lose_no_data),
            test!(Soak, faults::every_block_is_read_on_request_and_after_a_restart_without_fsync),
            test!(Soak, single_steps::the_manual_replaces_the_only_member_of_a_pool),
            test!(Soak, single_steps::the_manual_replaces_a_hand_written_member),
        ],
    )
}

pub(crate) fn large() -> Suite {
    let options = bed::Options { optimized_garage: true, ..bed::Options::default() };
    Suite::sequence(options, vec![test!(Bench, the_only_member_hands_over_many_objects)])
}

async fn node_status(site: &Fixture, member: &str) -> Result<Value> {
    Ok(serde_json::from_str(&site.admin.kubectl(&format!("get garagenode {member} -o json")).await?)?)
}

/// The short form, which runs in the suite `small_site`.
pub(crate) async fn the_only_member_moves_to_another_class_on_its_node_after_one_apply(
    bed: Arc<Bed>,
) -> TestResult {
    let mut site = Fixture::new(&bed, site("only", 1, 1)).await?;
    let (node, identity) = ("only-1", site.admin.site.identity(&bed, MEMBER).await?);
    for (flags, code, words) in [
        ("--yes", 3, "there is no free PersistentVolume"),
        ("--yes --new data", 2, "--new does not apply"),
        ("--yes --unverified", 2, "--unverified does not apply"),
    ] {
        let output = site.admin.run(&format!("replace-disk {MEMBER} {flags}"), code).await?;
        assert!(output.contains(words), "{flags}: {output}");
    }
    site.add_volumes(node, "ssd", "ssd").await?;
    policies::set_quota(&bed, "only", &json!({"requests.storage": "11Gi"})).await?;
    site.set_class("ssd");
    site.apply(json!({"rebuild": "to-ssd"})).await?;
    site.reports("exceeded quota").await?;
    assert_eq!(site.admin.kubectl("get pvc -o name").await?.lines().count(), 2);
    site.admin.kubectl("delete resourcequota strict").await?;

    let shows = async |phase: &str, reason: &str| {
        eventually("the GarageNode names its successor", async || {
            let node = node_status(&site, MEMBER).await?;
            let status = &node["status"];
            let is_shown = status["cyclePhase"] == phase && status["cycleSiblingName"] == SUCCESSOR;
            let is_shown = is_shown
                && status["cycleSiblingNodeId"].is_string()
                && condition(&node, "Cycling")["reason"] == reason;
            if is_shown { Ok(()) } else { Err(status.to_string().into()) }
        })
        .await
    };
    shows("Syncing", "SiblingSyncing").await?;
    site.removal_of(MEMBER, &["Verifying"]).await?;
    assert!(site.admin.eviction_is_refused(MEMBER).await?);
    shows("Draining", "Draining").await?;
    site.admin.wait_for("rebuild").await?;
    let members = site.has_members(&[SUCCESSOR]).await?;
    assert!(!site.admin.site.role_ids(&members[0]).await?.contains(&identity));
    assert_eq!(
        node_status(&site, SUCCESSOR).await?["metadata"]["labels"]["garage.rajsingh.info/auto-node-slot"],
        MEMBER
    );
    assert_eq!(site.admin.volume_of(&format!("data-{SUCCESSOR}-0")).await?, "only-1-ssd-data");
    assert_eq!(site.admin.volume_of(&format!("data-{MEMBER}-0")).await?, "only-1-first-data");
    let ready = site.admin.site.wait_condition(&bed, "NodeLocalPoolsReady", "True", WITHIN).await?;
    assert!(
        ready["message"].to_string().contains(&format!("kubectl delete pvc -n only data-{MEMBER}-0")),
        "{ready}"
    );
    site.wipe(node, FIRST)?;
    Box::pin(cancel_while_checks_are_queued(&site, node)).await?;
    site.finish().await?;
    site.admin.kubectl("delete garagecluster site-a").await.map(drop)
}

/// Cancels a second replacement while the member has a check queued for each block. The suite `transit` waits until those are due.
async fn cancel_while_checks_are_queued(site: &Fixture, node: &str) -> TestResult {
    let identity = site.admin.site.identity(&site.admin.bed, SUCCESSOR).await?;
    site.add_volumes(node, "cancelled", "ssd").await?;
    site.apply(json!({"rebuild": "to-ssd", REQUEST: format!("{SUCCESSOR}/{identity} content")})).await?;
    site.removal_of(SUCCESSOR, &["Settling", "Moving"]).await?;
    site.apply(json!({"rebuild": "to-ssd"})).await?;
    site.removal_of("site-a-storage-0-cycle-cycle", &["Moving", "Verifying"]).await?;
    let transit = &site.admin.site.get(&site.admin.bed.client).await?.data["status"]["blockTransit"];
    assert_eq!(
        [&transit["storageNodeIds"], &transit["cleared"]["nodeIds"]],
        [&json!([identity]); 2],
        "{transit}"
    );
    Ok(())
}

async fn with_one_copy_a_member_is_replaced_again_and_again(bed: Arc<Bed>) -> TestResult {
    Box::pin(again_and_again(&bed, "one", 1)).await
}

async fn with_two_copies_a_member_is_replaced_again_and_again(bed: Arc<Bed>) -> TestResult {
    Box::pin(again_and_again(&bed, "two", 2)).await
}

/// Kills the operator at each step of a turn and at each phase of its removal, until the rebuild is complete.
async fn kill_at_each_step(site: &Fixture) -> Result<Vec<String>> {
    let (bed, mut seen) = (&site.admin.bed, Vec::<String>::new());
    loop {
        let (record, cluster) =
            (site.admin.replacement().await?, site.admin.site.get(&bed.client).await?.data);
        if condition(&cluster, "MembersRebuilt")["reason"] == "Completed" {
            return Ok(seen);
        }
        let removal = &cluster["status"]["memberRemoval"]["current"];
        let phase = removal["phase"].as_str().filter(|_| removal["member"] == record["member"]);
        let state = format!("{} {}", record["step"].as_str().unwrap_or_default(), phase.unwrap_or_default());
        if !record.is_null() && !seen.contains(&state) {
            let kill = async || Ok(bed.signal_leader(nix::sys::signal::Signal::SIGKILL).await?);
            println!("{state}: killed {}", eventually("a leader is killed", kill).await?);
            seen.push(state);
        }
        holdfast_tests::times::sleep(Duration::from_millis(300)).await;
    }
}

async fn again_and_again(bed: &Arc<Bed>, name: &str, factor: usize) -> TestResult {
    let mut site = Fixture::new(bed, site(name, factor, factor)).await?;
    let (nodes, node) =
        (site.admin.site.claim_nodes.clone(), site.admin.site.claim_member(bed, MEMBER).await?.node);
    let others = &["site-a-storage-1-cycle"][..factor - 1];
    let with = |member| [&[member], others].concat();

    println!("{name}: another class, with the operator killed at each step");
    for node in &nodes {
        site.add_volumes(node, "ssd", "ssd").await?;
    }
    site.set_class("ssd");
    site.apply(json!({"rebuild": "to-ssd"})).await?;
    let seen = kill_at_each_step(&site).await?.join(", ");
    for state in ["NewDisks", "Add", "Move Moving", "Move Verifying", "Retire Stopping"] {
        assert!(seen.contains(state), "{seen}");
    }
    site.has_members(&with(SUCCESSOR)).await?;
    for node in &nodes {
        site.wipe(node, FIRST)?;
    }
    site.read_back_stored().await?;

    println!("{name}: a revert after the tables have moved");
    let identity = site.admin.site.identity(bed, SUCCESSOR).await?;
    site.add_volumes(&node, "cancelled", "ssd").await?;
    site.apply(json!({"rebuild": "to-ssd", REQUEST: format!("{SUCCESSOR}/{identity}")})).await?;
    site.removal_of(SUCCESSOR, &["Verifying"]).await?;
    site.apply(json!({"rebuild": "to-ssd"})).await?;
    site.removal_of("site-a-storage-0-cycle-cycle", &["Moving"]).await?;
    assert_eq!(site.admin.site.members(bed).await?.len(), factor + 1, "both run until the data is back");
    // The first handover left checks that are due in ten minutes, which a repair does not advance (G24). The production quiet period
    // outlasts them, and the shortened one does not. Without them, the proof's repair queues those blocks at once.
    let returned = site.admin.site.claim_member(bed, SUCCESSOR).await?;
    let clear = json!({"repairType": "clearResyncQueue"});
    site.admin.site.admin_post(&returned, "LaunchRepairOperation?node=self", clear).await?;
    site.has_members(&with(SUCCESSOR)).await?;
    assert_eq!(site.admin.site.identity(bed, SUCCESSOR).await?, identity);
    site.wipe(&node, "cancelled")?;
    site.read_back_stored().await?;

    println!("{name}: a second replacement of the place, with a prune while the data moves");
    site.add_volumes(&node, "third", "ssd").await?;
    let annotate = format!("annotate --overwrite garagenode {SUCCESSOR} garage.rajsingh.info/cycle=true");
    eventually("the annotation is admitted", async || site.admin.kubectl(&annotate).await).await?;
    let third = site.successor().await?;
    assert!(third.starts_with(MEMBER) && third.ends_with("-cycle"), "{third}");
    site.removal_of(SUCCESSOR, &["Moving"]).await?;
    site.prune(json!({"rebuild": "to-ssd"}), None).await?;
    site.has_members(&with(&third)).await?;
    site.wipe(&node, "ssd")?;

    println!("{name}: a prune that also loses the operator's records");
    site.prune(json!({"rebuild": "to-ssd"}), Some("configmap site-a-records")).await?;
    site.has_members(&with(&third)).await?;
    assert_eq!(site.admin.volume_of(&format!("data-{third}-0")).await?, format!("{node}-third-data"));
    site.finish().await
}

async fn the_only_member_hands_over_many_objects(bed: Arc<Bed>) -> TestResult {
    const WRITERS: u64 = 16;
    const MANY: u64 = 200_000;
    let objects: u64 = std::env::var("OBJECTS").map_or(Ok(MANY), |it| it.parse())?;
    let (mut site, node) = (site("many", 1, 1), "many-1");
    site.spec["network"]["rpcTimeout"] = "60s".into();
    fixture::prepare(&bed, &site).await?;
    bed.disks.copy_to(node, &claims::path(FIRST, "metadata"), 4 << 30)?;
    let mut site = Fixture::empty(&bed, site).await?;
    site.add_volumes(node, "ssd", "ssd").await?;
    bed.disks.copy_to(node, &claims::path("ssd", "metadata"), 4 << 30)?;
    futures::future::try_join_all((0..WRITERS).map(|_| site.stored.write(objects / WRITERS, SIZE))).await?;
    println!("{} objects are stored", site.stored.objects());
    site.start_clients(Duration::from_millis(5));

    let begun = Instant::now();
    site.set_class("ssd");
    site.apply(json!({"rebuild": "to-ssd"})).await?;
    let mut sped_up = BTreeSet::new();
    let phases = async {
        for phase in ["Moving", "Verifying", "Removed"] {
            let is_reached = |site: &Value| {
                let removal = &site["status"]["memberRemoval"]["current"];
                if removal["phase"] == phase { Ok(()) } else { Err(condition(site, REPLACED).to_string()) }
            };
            site.admin.site.wait(&bed, phase, 3 * WITHIN, is_reached).await?;
            println!("{phase} after {} s", begun.elapsed().as_secs());
        }
        Result::Ok(())
    };
    let speeds = async {
        loop {
            for member in [MEMBER, SUCCESSOR] {
                // Each of the two GarageNodes is missing for a while.
                let node = node_status(&site, member).await;
                sped_up.extend(node.is_ok_and(|it| it["status"]["refill"].is_object()).then_some(member));
            }
            holdfast_tests::times::sleep(Duration::from_secs(20)).await;
        }
    };
    tokio::select! {
        ended = phases => ended?,
        () = speeds => {}
    }
    site.has_members(&[SUCCESSOR]).await?;
    eventually("Garage's settings are restored", async || {
        let refill = node_status(&site, SUCCESSOR).await?["status"]["refill"].take();
        if refill.is_null() { Ok(()) } else { Err(refill.to_string().into()) }
    })
    .await?;
    site.wipe(node, FIRST)?;
    site.finish().await?;
    // Fewer objects have moved before Garage's delayed checks are due.
    assert!(objects < MANY || sped_up.len() == 2, "only these were sped up: {sped_up:?}");
    Ok(())
}
