//! Hold and refill on a real Garage site under object load.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{self, Bed, Disks, assets};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::service::{HOLD, REPLACE};
use holdfast_tests::site::{Member, Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::{Error, secrets, test};
use serde_json::{Value, json};
use tokio::time::Instant;

const MINUTE: Duration = Duration::from_secs(60);
/// The timeout of a proof, with short waits on a busy machine.
const PROOF: Duration = Duration::from_secs(600);
/// The timeout of one step of a hold or a refill.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);

const OUT_OF_SERVICE: &str = "NodeLocalOutOfService";
const REPLACED: &str = "NodeLocalIdentityReplaced";

use crate::traffic::a_member_that_was_without_power_for_days_undoes_nothing_on_the_newest_and_the_oldest_garage;

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options::default(),
        vec![
            test!(Ci, a_hold_without_a_proof_waits_and_touches_nothing),
            test!(Soak, a_disk_is_serviced_and_refilled_under_load_and_no_object_is_lost),
            test!(Soak, a_completed_replacement_applied_again_does_nothing),
            test!(Ci, blocks_that_vanished_from_one_disk_are_found_by_the_proof_and_only_then_it_is_true),
            test!(Ci, the_drain_of_a_second_node_of_a_pool_waits_for_the_first),
            test!(Soak, a_restarted_member_voids_what_was_proven_and_starts_nothing),
            test!(Soak, a_disk_that_is_kept_comes_back_as_it_was_without_a_layout_version),
            test!(Soak, a_hold_waits_while_two_others_cannot_reach_each_other),
            test!(Soak, a_label_that_returns_during_a_hold_is_removed_again_and_counted),
            test!(Soak, a_disk_that_died_without_a_hold_is_refilled_while_the_reconciler_is_killed),
            // It has its own namespaces and Nodes, and only shares the control plane.
            test!(
                Ci,
                a_member_that_was_without_power_for_days_undoes_nothing_on_the_newest_and_the_oldest_garage
            ),
            test!(Ci, no_secret_is_in_anything_that_the_bed_produced),
        ],
    )
}

fn site() -> Site {
    let mut site = Site::new(assets::GARAGE);
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"}});
    site
}

/// The site, which the first test that runs brings up.
async fn ensure_site(bed: &Bed) -> Result<Site, Error> {
    let site = site();
    site.ensure_up(bed).await?;
    Ok(site)
}

async fn layout(site: &Site, member: &Member) -> Result<Value, Error> {
    site.admin_get(member, "GetClusterLayout").await
}

/// The members on every Node but one.
async fn others(bed: &Bed, site: &Site, node: &str) -> Result<Vec<Member>, Error> {
    Ok(site.members(bed).await?.into_iter().filter(|member| member.node != node).collect())
}

/// The activation label of the site's pool on a Node, if it is there: key and value.
async fn activation(bed: &Bed, node: &str) -> Result<Option<(String, String)>, Error> {
    let text = bed.kubectl(&["get", "node", node, "-o", "json"]).await?;
    let node: Value = serde_json::from_str(&text).map_err(|error| Error::other(error.to_string()))?;
    let labels = node["metadata"]["labels"].as_object().cloned().unwrap_or_default();
    let ours = labels.into_iter().find(|(key, _)| key.contains("-node-local-pool-"));
    Ok(ours.map(|(key, value)| (key, value.as_str().unwrap_or_default().to_owned())))
}

async fn hold(bed: &Bed, site: &Site, node: &str) -> TestResult {
    site.annotate(bed, HOLD, Some(&format!("{}/{node}", site.pools[0].name))).await?;
    site.wait_reason(bed, OUT_OF_SERVICE, "SafeToService", STEP_TIMEOUT).await?;
    // Verify independently what the condition promises.
    let members = site.members(bed).await?;
    assert!(members.iter().all(|member| member.node != node), "a Pod runs on {node}: {members:?}");
    assert_eq!(activation(bed, node).await?, None, "{node} is still active");
    assert!(bed.agent(node)?.pods().iter().all(|pod| pod.namespace != site.namespace), "a process on {node}");
    Ok(())
}

/// Releases a hold after the disks were swapped, and replaces the identity. Returns old and new.
async fn refill(
    bed: &Bed,
    site: &Site,
    node: &str,
) -> Result<(String, String), Box<dyn std::error::Error + Send + Sync>> {
    let old = site.identity(bed, node).await?;
    let member_name = format!("{}/{node}", site.pools[0].name);
    site.annotate(bed, HOLD, None).await?;
    let reported = site.wait_reason(bed, OUT_OF_SERVICE, "DifferentIdentity", STEP_TIMEOUT).await?;
    let wanted = format!("{REPLACE}={member_name}/{old}");
    let message = reported["message"].as_str().unwrap_or_default().to_owned();
    assert!(message.contains(&wanted), "the exact annotation {wanted} is not in {message:?}");
    site.annotate(bed, REPLACE, Some(&format!("{member_name}/{old}"))).await?;
    site.wait_reason(bed, REPLACED, "Replaced", STEP_TIMEOUT).await?;
    let new = site.identity(bed, node).await?;
    assert_ne!(new, old);
    Ok((old, new))
}

async fn a_hold_without_a_proof_waits_and_touches_nothing(bed: Arc<Bed>) -> TestResult {
    bed.ensure_operator().await?;
    let site = site();
    site.bring_up(&bed).await?;
    let before = activation(&bed, "kn-3").await?;
    assert!(before.is_some());
    site.annotate(&bed, HOLD, Some("fast/kn-3")).await?;
    site.wait_reason(&bed, OUT_OF_SERVICE, "WaitingForProof", 2 * MINUTE).await?;
    assert_eq!(activation(&bed, "kn-3").await?, before);
    assert_eq!(site.members(&bed).await?.len(), 3);
    // A cordon of another member's Node is named; one of the member's own Node is expected.
    bed.kubectl(&["cordon", "kn-1", "kn-3"]).await?;
    let waits = site.wait_reason(&bed, OUT_OF_SERVICE, "WaitingForMembers", 2 * MINUTE).await?;
    assert!(waits["message"].as_str().unwrap_or_default().contains("Node kn-1 is cordoned"), "{waits}");
    bed.kubectl(&["uncordon", "kn-1"]).await?;
    site.wait_reason(&bed, OUT_OF_SERVICE, "WaitingForProof", 2 * MINUTE).await?;
    bed.kubectl(&["uncordon", "kn-3"]).await?;
    // Another hold is refused while this one is set.
    let output = site.annotate(&bed, HOLD, Some("fast/kn-2")).await.expect_err("a second hold was accepted");
    assert!(output.to_string().contains("kn-3"), "{output}");
    site.annotate(&bed, HOLD, None).await?;
    site.wait(&bed, "the cancelled hold gone from the conditions", 2 * MINUTE, |object| {
        let condition = condition(object, OUT_OF_SERVICE);
        if condition["reason"] == "WaitingForProof" { Err(condition.to_string()) } else { Ok(()) }
    })
    .await?;
    assert_eq!(activation(&bed, "kn-3").await?, before);
    Ok(())
}

async fn a_disk_is_serviced_and_refilled_under_load_and_no_object_is_lost(bed: Arc<Bed>) -> TestResult {
    let site = ensure_site(&bed).await?;
    let members = site.members(&bed).await?;
    let mut load = Load::new(Arc::new(site.store(&members, "story").await?));
    load.write(40, 40_000).await?;
    site.verify(&bed, "before-the-service", PROOF).await?;

    let rest = others(&bed, &site, "kn-3").await?;
    load.store().use_members(&rest);
    load.run(Pace::default());
    hold(&bed, &site, "kn-3").await?;
    let held = layout(&site, &rest[0]).await?;
    assert_eq!(held["version"], 1, "a hold makes no layout version");

    site.swap_disks(&bed, "kn-3")?;
    let (old, new) = refill(&bed, &site, "kn-3").await?;
    for member in &rest {
        let after = layout(&site, member).await?;
        assert_eq!(after["version"], 2, "one version");
        let roles = site.role_ids(member).await?;
        assert!(roles.contains(&new) && !roles.contains(&old) && roles.len() == 3, "{after}");
    }
    let history = site.admin_get(&rest[0], "GetClusterLayoutHistory").await?;
    assert!(!history.to_string().contains("Draining"), "the old version is settled: {history}");
    // Once the request is removed, no condition stays True that could be mistaken for the result of the next request.
    site.annotate(&bed, REPLACE, None).await?;
    site.wait(&bed, "no answer without a request", MINUTE, |object| {
        let replaced = condition(object, REPLACED);
        if replaced.is_null() { Ok(()) } else { Err(replaced.to_string()) }
    })
    .await?;
    let report = load.stop().await;
    println!("{report:?}");
    assert_eq!((report.wrong, report.failed_puts, report.failed_gets), (0, 0, 0), "{report:?}");
    assert!(report.written > 0, "{report:?}");

    // The condition is not True before a new proof.
    let object = site.get(&bed.client).await?.data;
    assert_ne!(condition(&object, "FullyReplicated")["status"], "True");
    site.verify(&bed, "after-the-service", PROOF).await?;
    let members = site.members(&bed).await?;
    load.store().use_members(&members);
    let objects = load.verify().await?;
    // Small objects are inline; each of the load's has one block.
    let blocks = bed.disks.blocks("kn-3", &site.pools[0].data())?.len();
    assert!(blocks >= objects, "{blocks} blocks of {objects} objects on the new disk");
    Ok(())
}

async fn a_completed_replacement_applied_again_does_nothing(bed: Arc<Bed>) -> TestResult {
    let site = ensure_site(&bed).await?;
    let members = site.members(&bed).await?;
    let now = site.identity(&bed, "kn-3").await?;
    let version = layout(&site, &members[0]).await?["version"].clone();
    let stale = "0f".repeat(32);
    let output = site.annotate(&bed, REPLACE, Some(&format!("fast/kn-3/{stale}"))).await;
    let output = output.expect_err("a stale identity was accepted").to_string();
    assert!(output.contains(&now[..16]), "the current identity is not named: {output}");
    assert_eq!(layout(&site, &members[0]).await?["version"], version);
    assert_eq!(site.identity(&bed, "kn-3").await?, now);
    Ok(())
}

async fn blocks_that_vanished_from_one_disk_are_found_by_the_proof_and_only_then_it_is_true(
    bed: Arc<Bed>,
) -> TestResult {
    let site = ensure_site(&bed).await?;
    let data = site.pools[0].data();
    let members = site.members(&bed).await?;
    // Garage still has blocks of deleted objects, which need not be restored.
    let before = bed.disks.blocks("kn-2", &data)?;
    // No other test writes this size: blocks of the same content would be there already.
    Load::new(Arc::new(site.store(&members, "vanishing").await?)).write(40, 41_000).await?;
    // Garage answers when two have a block, and the third gets it then.
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_millis(500));
    let new = loop {
        let now = bed.disks.blocks("kn-2", &data)?;
        let new: Vec<_> = now.into_iter().filter(|block| !before.contains(block)).collect();
        if new.len() >= 40 {
            break new;
        }
        deadline.pause(format!("{} of 40 blocks came to kn-2", new.len())).await?;
    };
    let lost: Vec<_> = new.iter().step_by(3).collect();
    for block in &lost {
        Disks::remove_block(block)?;
    }
    // All passive checks report health. Only a proof detects the loss.
    for member in &members {
        assert_eq!(site.admin_get(member, "GetClusterHealth").await?["status"], "healthy");
    }
    site.verify(&bed, "after-the-loss", PROOF).await?;
    let missing: Vec<_> = lost.iter().filter(|block| !block.exists()).collect();
    assert!(
        missing.is_empty(),
        "True, and {} of {} blocks are missing: {missing:?}",
        missing.len(),
        lost.len()
    );
    // A node that misses items is never made to delete a block by our repair. What clients deleted before goes after ten minutes.
    let deleted = site.deleted_blocks(&bed)?;
    for block in &new {
        let name = block.file_name().unwrap().to_string_lossy();
        assert!(!deleted.iter().any(|line| line.contains(&name[..16])), "{name} was deleted: {deleted:?}");
    }
    Ok(())
}

async fn a_restarted_member_voids_what_was_proven_and_starts_nothing(bed: Arc<Bed>) -> TestResult {
    let site = ensure_site(&bed).await?;
    if condition(&site.get(&bed.client).await?.data, "FullyReplicated")["status"] != "True" {
        site.verify(&bed, "before-the-restart", PROOF).await?;
    }
    let member = site.member(&bed, "kn-2").await?;
    bed.kubectl(&["-n", &site.namespace, "delete", "pod", &member.pod]).await?;
    site.wait_reason(&bed, "FullyReplicated", "NotVerified", 3 * MINUTE).await?;
    let deadline = Instant::now() + 4 * MINUTE;
    while site.wait_up_within(&bed, MINUTE).await.is_err() {
        assert!(Instant::now() < deadline, "the site did not come back\n{}", bed.state().await);
    }
    bed.wait_until_idle(&site, STEP_TIMEOUT).await?;
    let object = site.get(&bed.client).await?.data;
    let verification = &object["status"]["redundancy"]["verification"];
    assert_eq!(verification["phase"], "Idle", "coming back starts nothing");
    assert!(verification["verifiedAt"].is_string(), "when it was last proven is kept: {verification}");
    Ok(())
}

async fn a_disk_that_is_kept_comes_back_as_it_was_without_a_layout_version(bed: Arc<Bed>) -> TestResult {
    let site = ensure_site(&bed).await?;
    let before = site.identity(&bed, "kn-2").await?;
    let version = layout(&site, &site.member(&bed, "kn-2").await?).await?["version"].clone();
    site.verify(&bed, "before-a-disk-is-kept", PROOF).await?;
    hold(&bed, &site, "kn-2").await?;
    site.annotate(&bed, HOLD, None).await?;
    site.wait_reason(&bed, OUT_OF_SERVICE, "InService", STEP_TIMEOUT).await?;
    assert_eq!(site.identity(&bed, "kn-2").await?, before);
    assert_eq!(layout(&site, &site.member(&bed, "kn-2").await?).await?["version"], version);
    site.wait_up_within(&bed, 2 * MINUTE).await?;
    Ok(())
}

async fn a_hold_waits_while_two_others_cannot_reach_each_other(bed: Arc<Bed>) -> TestResult {
    let site = ensure_site(&bed).await?;
    site.verify(&bed, "before-the-cut", PROOF).await?;
    let members = site.members(&bed).await?;
    bed.network.isolate(&members[0].uid, &members[1].uid, true)?;
    // Garage notices by its pings.
    let deadline = Deadline::new(2 * MINUTE, Duration::from_secs(1));
    while site.admin_get(&members[0], "GetClusterHealth").await?["status"] == "healthy" {
        deadline.pause("the cut was not noticed").await?;
    }
    site.annotate(&bed, HOLD, Some("fast/kn-3")).await?;
    let reported = site
        .wait(&bed, "the broken link named", 3 * MINUTE, |object| {
            let condition = condition(object, OUT_OF_SERVICE);
            if condition["reason"] == "WaitingForHealth" {
                Ok(condition.clone())
            } else {
                Err(condition.to_string())
            }
        })
        .await;
    let active = activation(&bed, "kn-3").await?;
    site.annotate(&bed, HOLD, None).await?;
    bed.network.isolate(&members[0].uid, &members[1].uid, false)?;
    let message = reported?["message"].as_str().unwrap_or_default().to_owned();
    for node in ["kn-1", "kn-2"] {
        let id = site.identity(&bed, node).await?;
        let named = format!("fast/{node} ({})", &id[..16]);
        assert!(message.contains(&named), "{node} ({id}) is not named: {message}");
    }
    assert!(active.is_some(), "kn-3 was touched");
    let deadline = Deadline::new(3 * MINUTE, Duration::from_secs(1));
    for member in &members {
        while site.admin_get(member, "GetClusterHealth").await?["status"] != "healthy" {
            deadline.pause(format!("{} does not see the others again", member.node)).await?;
        }
    }
    Ok(())
}

async fn a_label_that_returns_during_a_hold_is_removed_again_and_counted(bed: Arc<Bed>) -> TestResult {
    let site = ensure_site(&bed).await?;
    site.verify(&bed, "before-the-contest", PROOF).await?;
    let (key, value) = activation(&bed, "kn-3").await?.expect("kn-3 is active");
    hold(&bed, &site, "kn-3").await?;
    for _ in 0..3 {
        bed.kubectl(&["label", "node", "kn-3", &format!("{key}={value}")]).await?;
        let deadline = Deadline::new(2 * MINUTE, Duration::from_millis(500));
        while activation(&bed, "kn-3").await?.is_some() {
            deadline.pause("the label stayed").await?;
        }
        site.wait_reason(&bed, OUT_OF_SERVICE, "SafeToService", STEP_TIMEOUT).await?;
    }
    let events = bed.kubectl(&["-n", &site.namespace, "get", "events", "-o", "json"]).await?;
    assert!(events.contains("ActivationContested"), "nobody was told");
    site.annotate(&bed, HOLD, None).await?;
    site.wait_reason(&bed, OUT_OF_SERVICE, "InService", STEP_TIMEOUT).await?;
    Ok(())
}

async fn a_disk_that_died_without_a_hold_is_refilled_while_the_reconciler_is_killed(
    bed: Arc<Bed>,
) -> TestResult {
    let site = ensure_site(&bed).await?;
    site.wait_up_within(&bed, 3 * MINUTE).await?;
    let rest = others(&bed, &site, "kn-1").await?;
    let version = layout(&site, &rest[0]).await?["version"].as_u64().unwrap();
    let load = Load::new(Arc::new(site.store(&rest, "sudden").await?));
    load.write(20, 40_000).await?;
    let old = site.identity(&bed, "kn-1").await?;
    let machine = bed.agent("kn-1")?;
    machine.power_off().await;
    site.swap_disks(&bed, "kn-1")?;
    machine.power_on();
    // The members' own condition names the annotation that is missing.
    let wanted = format!("{REPLACE}=fast/kn-1/{old}");
    site.wait(&bed, "the annotation to set named", STEP_TIMEOUT, |object| {
        let ready = condition(object, "NodeLocalPoolsReady");
        if ready["message"].to_string().contains(&wanted) { Ok(()) } else { Err(ready.to_string()) }
    })
    .await?;
    load.write(5, 40_000).await?;

    let mark = bed.audit_mark()?;
    site.annotate(&bed, REPLACE, Some(&format!("fast/kn-1/{old}"))).await?;
    // It may be done before the last kill.
    let done = site.wait_reason(&bed, REPLACED, "Replaced", 2 * STEP_TIMEOUT);
    tokio::select! {
        kills = bed.kill_leaders(mark, 5) => {
            kills?;
            site.wait_reason(&bed, REPLACED, "Replaced", 2 * STEP_TIMEOUT).await?;
        }
        output = done => { output?; }
    }
    let new = site.identity(&bed, "kn-1").await?;
    let after = layout(&site, &rest[0]).await?;
    assert_eq!(after["version"].as_u64(), Some(version + 1), "one version, however often it was begun");
    let roles = site.role_ids(&rest[0]).await?;
    assert!(roles.contains(&new) && !roles.contains(&old) && roles.len() == 3, "{after}");
    site.annotate(&bed, REPLACE, None).await?;
    site.verify(&bed, "after-the-sudden-death", PROOF).await?;
    let members = site.members(&bed).await?;
    load.store().use_members(&members);
    assert_eq!(load.verify().await?, 25);
    Ok(())
}

/// Runs last, so that it covers the output of all other tests.
async fn no_secret_is_in_anything_that_the_bed_produced(bed: Arc<Bed>) -> TestResult {
    let site = ensure_site(&bed).await?;
    let members = site.members(&bed).await?;
    Load::new(Arc::new(site.store(&members, "seen").await?)).write(1, 1_000).await?;
    let (secrets, shown) = (bed.secrets(&site).await?, bed.shown().await?);
    // It looks for each kind, in each kind of place.
    for kind in ["admin-token", "rpc", "S3 key", "service account token", "ca.key"] {
        assert!(secrets.keys().any(|name| name.contains(kind)), "no {kind} among {:?}", secrets.keys());
    }
    for place in
        ["log pods/", "log audit", "the events", "the garageclusters", "the configmaps", "metrics of"]
    {
        assert!(
            shown.iter().any(|(name, text)| name.contains(place) && text.len() > 100),
            "nothing in {place}"
        );
    }
    let leaks = secrets::leaks(&secrets, &shown);
    assert!(leaks.is_empty(), "{leaks:#?}");
    Ok(())
}

/// The site has no setting for this. The suite `kubelet` also reboots the Nodes.
async fn the_drain_of_a_second_node_of_a_pool_waits_for_the_first(bed: Arc<Bed>) -> TestResult {
    let admin = crate::steps::Admin { bed: bed.clone(), site: site() };
    let members = "get pods -l garage.rajsingh.info/cluster -o jsonpath={.items[*].metadata.uid}";
    let before = admin.kubectl(members).await?;
    admin.await_drains_allowed(1).await?;
    assert!(admin.drains("kn-1").await?);
    assert!(!admin.drains("kn-2").await?);
    let names_it = |object: &Value| {
        let message = condition(object, "DisruptionAllowed")["message"].to_string();
        if message.contains("Node kn-1 is drained") { Ok(()) } else { Err(message) }
    };
    admin.site.wait(&bed, "the reason for the wait", 2 * MINUTE, names_it).await?;
    admin.kubectl("uncordon kn-1").await?;
    admin.await_drains_allowed(1).await?;
    assert!(admin.drains("kn-2").await?);
    admin.kubectl("uncordon kn-2").await?;
    admin.await_drains_allowed(1).await?;
    assert_eq!(admin.kubectl(members).await?, before, "a member was restarted");
    Ok(())
}
