//! A hold and a replacement on a real Garage site while calls fail, machines lose power and other clients interfere. At the end,
//! all members lose their databases, and proofs start automatically.
//!
//! The members are on claims. With `HOLDFAST_POOL=1`, which `make soak` sets, they are in a pool.

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Load;
use holdfast_tests::proxy::Fault;
use holdfast_tests::service::{HOLD, REPLACE, VERIFY, answered};
use holdfast_tests::site::{Member, Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::times::let_pass;
use holdfast_tests::{Error, test};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

const MINUTE: Duration = Duration::from_secs(60);
/// The timeout of a proof, with short waits on a busy machine.
const PROOF: Duration = Duration::from_secs(600);
/// The timeout of one step of a hold or a refill.
const STEP_TIMEOUT: Duration = Duration::from_secs(300);

const OUT_OF_SERVICE: &str = "NodeLocalOutOfService";
const REPLACED: &str = "NodeLocalIdentityReplaced";
const OFF: &str = "node.kubernetes.io/out-of-service";

/// What was written before anything happened.
static WRITTEN: OnceLock<Load> = OnceLock::new();

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(Soak, a_machine_that_lost_its_power_in_a_hold_is_safe_only_when_its_end_is_certain),
            test!(Soak, a_replacement_survives_failing_calls_a_second_machine_and_a_deleted_pod),
            test!(Soak, a_layout_that_was_changed_while_a_member_was_dead_does_not_stop_its_replacement),
            test!(Soak, everything_is_there_after_all_of_that),
            test!(Ci, a_proof_launches_no_blocks_repair_while_every_database_is_missing),
            test!(Ci, an_automatic_proof_waits_for_a_hold_follows_its_outage_and_starts_on_schedule),
        ],
    )
}

fn site() -> Site {
    let mut site = if is_pool() { Site::new(assets::GARAGE) } else { Site::on_claims(assets::GARAGE) };
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"}});
    site
}

fn is_pool() -> bool {
    std::env::var_os("HOLDFAST_POOL").is_some()
}

/// The metadata directory and the data directory on each Node.
fn directories(site: &Site) -> [String; 2] {
    match site.pools.first() {
        Some(pool) => [pool.metadata(), pool.data()],
        None => ["metadata", "data"].map(|volume| claims::path(FIRST, volume)),
    }
}

/// The name that requests and conditions use for the member on a Node. The scheduler places members on claims.
async fn name_on(bed: &Bed, site: &Site, node: &str) -> Result<String, Error> {
    if let Some(pool) = site.pools.first() {
        return Ok(format!("{}/{node}", pool.name));
    }
    let volume = format!("{node}-{FIRST}-data");
    let claim = bed.kubectl(&["get", "pv", &volume, "-o", "jsonpath={.spec.claimRef.name}"]).await?;
    let name = claim.trim().strip_prefix("data-").and_then(|pod| pod.strip_suffix("-0"));
    name.map(str::to_owned).ok_or_else(|| Error::other(format!("{volume} has the claim {claim:?}")))
}

/// The recorded identity of a member, by the name from [`name_on`].
async fn identity(bed: &Bed, site: &Site, name: &str) -> Result<String, Error> {
    site.identity(bed, name.rsplit('/').next().unwrap()).await
}

/// The block files on each Node.
fn blocks(bed: &Bed, site: &Site) -> Result<Vec<Vec<PathBuf>>, Error> {
    let [_, data] = directories(site);
    site.nodes().iter().map(|node| bed.disks.blocks(node, &data)).collect()
}

/// The members on every Node but one.
async fn others(bed: &Bed, site: &Site, node: &str) -> Result<Vec<Member>, Error> {
    Ok(site.members(bed).await?.into_iter().filter(|member| member.node != node).collect())
}

async fn layout_version(site: &Site, member: &Member) -> Result<u64, Error> {
    Ok(site.admin_get(member, "GetClusterLayout").await?["version"].as_u64().unwrap_or_default())
}

/// Waits until a condition has the reason, and asserts that its message names what it should.
async fn expect_reason(bed: &Bed, site: &Site, kind: &str, reason: &str, named: &[&str]) -> TestResult {
    let condition = site.wait_reason(bed, kind, reason, STEP_TIMEOUT).await?;
    let message = condition["message"].as_str().unwrap_or_default();
    for word in named {
        assert!(message.contains(word), "{reason} does not name {word}: {message}");
    }
    Ok(())
}

/// Waits until the termination of the Pod's process is reported as unconfirmed, whether the Pod exists ("is terminating, but") or
/// not ("disappeared").
async fn unconfirmed(bed: &Bed, site: &Site, pod: &str) -> TestResult {
    let ways_out = ["bring the Node back to Ready", OFF];
    site.wait(bed, &format!("an unconfirmed end of a Pod that {pod}"), STEP_TIMEOUT, |object| {
        let reported = condition(object, OUT_OF_SERVICE);
        let message = reported["message"].as_str().unwrap_or_default();
        let has_advice = message.contains(pod) && ways_out.iter().all(|way| message.contains(way));
        if reported["reason"] == "TerminationUnconfirmed" && has_advice {
            Ok(())
        } else {
            Err(reported.to_string())
        }
    })
    .await?;
    Ok(())
}

/// Brings the site up, writes objects and proves them, unless an earlier test did.
async fn start(bed: &Bed, site: &Site) -> Result<&'static Load, Error> {
    if let Some(written) = WRITTEN.get() {
        return Ok(written);
    }
    site.ensure_up(bed).await?;
    let load = Load::new(Arc::new(site.store(&site.members(bed).await?, "before").await?));
    load.write(20, 40_000).await?;
    let written = WRITTEN.get_or_init(|| load);
    site.verify(bed, "before-the-hold", PROOF).await?;
    Ok(written)
}

async fn a_machine_that_lost_its_power_in_a_hold_is_safe_only_when_its_end_is_certain(
    bed: Arc<Bed>,
) -> TestResult {
    let site = site();
    start(&bed, &site).await?;

    let held = site.member(&bed, "kn-3").await?;
    let (name, other) = (name_on(&bed, &site, "kn-3").await?, name_on(&bed, &site, "kn-2").await?);
    let rest = others(&bed, &site, "kn-3").await?;
    bed.kubectl(&["cordon", "kn-3"]).await?;
    // The Pod object outlives its process, and nothing confirms the termination meanwhile.
    let namespace = site.namespace.as_str();
    let finalizers = |value: &str| format!("{{\"metadata\":{{\"finalizers\":{value}}}}}");
    let keep = finalizers("[\"example.com/held\"]");
    bed.kubectl(&["-n", namespace, "patch", "pod", &held.pod, "--type=merge", "-p", &keep]).await?;
    let machine = bed.agent("kn-3")?;
    machine.ignore_container_exit(namespace, &held.pod)?;
    site.annotate(&bed, HOLD, Some(&name)).await?;
    expect_reason(&bed, &site, OUT_OF_SERVICE, "Terminating", &[&name]).await?;
    machine.power_off().await;

    // Another machine cannot be held meanwhile, and this one's identity cannot be replaced.
    let refused = site.annotate(&bed, HOLD, Some(&other)).await.expect_err("a hold was moved").to_string();
    assert!(refused.contains(&name), "{refused}");
    let id = identity(&bed, &site, &name).await?;
    let both = site.annotate(&bed, REPLACE, Some(&format!("{name}/{id}"))).await;
    both.expect_err("a replacement was accepted beside a hold");

    let deadline = Deadline::new(3 * MINUTE, Duration::from_secs(1));
    let ready = r#"jsonpath={.status.conditions[?(@.type=="Ready")].status}"#;
    while bed.kubectl(&["get", "node", "kn-3", "-o", ready]).await?.trim() == "True" {
        deadline.pause("kn-3 stays Ready without power").await?;
    }
    unconfirmed(&bed, &site, "is terminating, but").await?;
    bed.kubectl(&[
        "-n",
        namespace,
        "delete",
        "pod",
        &held.pod,
        "--force",
        "--grace-period=0",
        "--wait=false",
    ])
    .await?;
    let drop = finalizers("null");
    bed.kubectl(&["-n", namespace, "patch", "pod", &held.pod, "--type=merge", "-p", &drop]).await?;
    unconfirmed(&bed, &site, "disappeared").await?;
    // The administrator has checked that the machine is off.
    bed.kubectl(&["taint", "node", "kn-3", &format!("{OFF}=nodeshutdown:NoExecute")]).await?;
    expect_reason(&bed, &site, OUT_OF_SERVICE, "SafeToService", &[&name]).await?;

    // While Garage does not respond, the state is unknown and the earlier report is withdrawn.
    let proxies = rest.iter().map(|member| bed.admin_proxy(member)).collect::<Result<Vec<_>, _>>()?;
    for proxy in &proxies {
        proxy.refuse(true);
    }
    let unknown = site.wait_reason(&bed, OUT_OF_SERVICE, "NotObserved", STEP_TIMEOUT).await?;
    assert_eq!(unknown["status"], "Unknown", "{unknown}");
    let object = site.get(&bed.client).await?.data;
    assert!(object["status"]["nodeLocalService"]["safeSince"].is_null(), "{}", object["status"]);
    for proxy in &proxies {
        proxy.heal();
    }
    expect_reason(&bed, &site, OUT_OF_SERVICE, "SafeToService", &[&name]).await?;

    site.swap_disks(&bed, "kn-3")?;
    bed.kubectl(&["taint", "node", "kn-3", &format!("{OFF}-")]).await?;
    // A cordon keeps a member on claims from starting, but not a member of a pool.
    if !is_pool() {
        bed.kubectl(&["uncordon", "kn-3"]).await?;
    }
    machine.power_on();
    assert_eq!(layout_version(&site, &rest[0]).await?, 1, "a hold makes no layout version");
    Ok(())
}

async fn a_replacement_survives_failing_calls_a_second_machine_and_a_deleted_pod(
    bed: Arc<Bed>,
) -> TestResult {
    let site = site();
    let rest = others(&bed, &site, "kn-3").await?;
    let mut proxies = rest.iter().map(|member| bed.admin_proxy(member)).collect::<Result<Vec<_>, _>>()?;
    for proxy in &proxies {
        for call in [
            "ConnectClusterNodes",
            "UpdateClusterLayout",
            "PreviewClusterLayoutChanges",
            "ApplyClusterLayout",
        ] {
            proxy.inject(call, Some(1), Fault::Status(503));
            proxy.inject(call, Some(1), Fault::CutAfterProcessed);
        }
        proxy.inject("ClusterLayoutSkipDeadNodes", None, Fault::Status(503));
    }
    let name = name_on(&bed, &site, "kn-3").await?;
    let old = identity(&bed, &site, &name).await?;
    site.annotate(&bed, HOLD, None).await?;
    expect_reason(&bed, &site, OUT_OF_SERVICE, "DifferentIdentity", &[&format!("{REPLACE}={name}/{old}")])
        .await?;
    // The new process answers as well.
    let new = site.member(&bed, "kn-3").await?;
    proxies.push(bed.admin_proxy(&new)?);
    proxies[2].inject("ClusterLayoutSkipDeadNodes", None, Fault::Status(503));

    site.annotate(&bed, REPLACE, Some(&format!("{name}/{old}"))).await?;
    expect_reason(&bed, &site, REPLACED, "Settling", &[&name]).await?;
    for member in &rest {
        assert_eq!(layout_version(&site, member).await?, 2, "one version, however often it failed");
    }
    let asked = proxies.iter().map(|proxy| proxy.count_calls().remove("ApplyClusterLayout").unwrap_or(0));
    assert_eq!(asked.sum::<usize>(), 2, "one that failed, and one that was done and lost its answer");
    // From here until the pins are repaired nothing can be changed.
    site.annotate(&bed, REPLACE, None).await.expect_err("the request went in the middle of its work");
    let first = name_on(&bed, &site, "kn-1").await?;
    site.annotate(&bed, HOLD, Some(&first)).await.expect_err("a hold in the middle of a replacement");

    // A second machine fails. Nothing is skipped, and the condition says what to do.
    let second = identity(&bed, &site, &name_on(&bed, &site, "kn-2").await?).await?;
    let machine = bed.agent("kn-2")?;
    machine.power_off().await;
    expect_reason(&bed, &site, REPLACED, "SettlingBlocked", &[&second[..16], "must be up"]).await?;
    for proxy in &proxies {
        proxy.take_calls();
    }
    // The Pod of the third is deleted, and must come back although its records are being moved. No other member can be drained
    // now.
    if is_pool() {
        assert!(!crate::steps::Admin { bed: bed.clone(), site: site.clone() }.drains("kn-1").await?);
        bed.kubectl(&["uncordon", "kn-1"]).await?;
        bed.kubectl(&["cordon", "kn-3"]).await?;
    } else {
        assert!(claims::eviction_is_refused(&bed, &site, &first).await?);
    }
    bed.kubectl(&["-n", &site.namespace, "delete", "pod", &new.pod]).await?;
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(1));
    while site.member(&bed, "kn-3").await.is_ok_and(|member| member.uid == new.uid)
        || site
            .admin_get(&site.member(&bed, "kn-3").await.unwrap_or(new.clone()), "GetClusterHealth")
            .await
            .is_err()
    {
        deadline.pause("kn-3 does not come back").await?;
    }
    let history = site.admin_get(&rest[0], "GetClusterLayoutHistory").await?.to_string();
    assert!(history.contains("Draining"), "settled while a second machine was down: {history}");
    let skips =
        proxies.iter().map(|proxy| proxy.count_calls().remove("ClusterLayoutSkipDeadNodes").unwrap_or(0));
    assert_eq!(skips.sum::<usize>(), 0, "a skip would have acknowledged for kn-2");

    // It goes on when the machine is back, although the first answer to the skip is lost.
    proxies[0].heal();
    proxies[0].inject("ClusterLayoutSkipDeadNodes", Some(1), Fault::CutAfterProcessed);
    proxies.truncate(1);
    machine.power_on();
    expect_reason(&bed, &site, REPLACED, "Replaced", &[&old[..16]]).await?;
    bed.kubectl(&["uncordon", "kn-3"]).await?;
    let is = identity(&bed, &site, &name).await?;
    let roles = site.role_ids(&rest[0]).await?;
    assert!(roles.contains(&is) && !roles.contains(&old) && roles.len() == 3, "{roles:?}");
    assert_eq!(layout_version(&site, &rest[0]).await?, 2);
    let object = site.get(&bed.client).await?.data;
    assert!(
        object["status"]["nodeLocalService"]["replacement"]["skippedAt"].is_string(),
        "{}",
        object["status"]
    );
    Ok(())
}

/// Garage keeps the version before for as long as a node of the current one is dead, whatever was changed.
async fn a_layout_that_was_changed_while_a_member_was_dead_does_not_stop_its_replacement(
    bed: Arc<Bed>,
) -> TestResult {
    let site = site();
    site.annotate(&bed, REPLACE, None).await?;
    let name = name_on(&bed, &site, "kn-2").await?;
    let old = identity(&bed, &site, &name).await?;
    let machine = bed.agent("kn-2")?;
    machine.power_off().await;
    let first = site.member(&bed, "kn-1").await?;
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(1));
    while site.admin_get(&first, "GetClusterHealth").await?["status"] == "healthy" {
        deadline.pause("kn-2 is seen up without power").await?;
    }
    let layout = site.admin_get(&first, "GetClusterLayout").await?;
    let roles = layout["roles"].as_array().ok_or("no roles")?;
    let mut role = roles.iter().find(|role| role["id"] == old.as_str()).cloned().ok_or("no role")?;
    role["tags"].as_array_mut().ok_or("no tags")?.push(json!("by-another-hand"));
    let role = json!({"id": old, "zone": role["zone"], "capacity": role["capacity"], "tags": role["tags"]});
    site.admin_post(&first, "UpdateClusterLayout", json!({"roles": [role]})).await?;
    let version = layout["version"].as_u64().unwrap_or_default() + 1;
    site.admin_post(&first, "ApplyClusterLayout", json!({"version": version})).await?;
    // With every node up, a layout settles within four seconds.
    let_pass(Duration::from_secs(15)).await;
    let draining = async || -> Result<bool, Error> {
        Ok(site.admin_get(&first, "GetClusterLayoutHistory").await?.to_string().contains("Draining"))
    };
    assert!(draining().await?, "it settles without kn-2: then all this is not needed");

    site.swap_disks(&bed, "kn-2")?;
    machine.power_on();
    site.annotate(&bed, REPLACE, Some(&format!("{name}/{old}"))).await?;
    expect_reason(&bed, &site, REPLACED, "Replaced", &[&old[..16]]).await?;
    assert!(!draining().await?);
    Ok(())
}

async fn everything_is_there_after_all_of_that(bed: Arc<Bed>) -> TestResult {
    let site = site();
    site.annotate(&bed, REPLACE, None).await?;
    site.wait_condition(&bed, "NodeLocalPoolsReady", "True", STEP_TIMEOUT).await?;
    let members = site.members(&bed).await?;
    let after = Load::new(Arc::new(site.store(&members, "after").await?));
    after.write(10, 40_000).await?;
    site.verify(&bed, "after-all-of-that", PROOF).await?;
    assert_eq!(after.verify().await?, 10);
    if let Some(before) = WRITTEN.get() {
        before.store().use_members(&members);
        assert_eq!(before.verify().await?, 20);
    }
    // Every member has its own copy of every block. An object's content follows from its key, and Garage deduplicates blocks, so
    // the last ten objects share those of the first ten.
    let counts: Vec<usize> = blocks(&bed, &site)?.iter().map(Vec::len).collect();
    assert!(counts.iter().all(|count| *count >= 20), "{counts:?} blocks of 20 contents");
    Ok(())
}

/// Renames the database of every member, and kills Garage so that it opens the other one.
async fn rename_databases(bed: &Bed, site: &Site, from: &str, to: &str) -> TestResult {
    let [metadata, _] = directories(site);
    let members = site.members(bed).await?;
    assert_eq!(members.len(), 3, "{members:?}");
    for member in &members {
        let directory = bed.disks.path(&member.node, &metadata);
        if directory.join(to).exists() {
            fs::remove_dir_all(directory.join(to))?;
        }
        fs::rename(directory.join(from), directory.join(to))?;
    }
    for member in &members {
        bed.signal(&site.namespace, member, Signal::SIGKILL)?;
    }
    Ok(())
}

/// Waits until the status records a state for the databases of all three members.
async fn databases(
    bed: &Bed,
    site: &Site,
    state: &str,
    is_in_state: fn(&Value) -> bool,
) -> Result<(), Error> {
    site.wait(bed, &format!("three databases that {state}"), PROOF, |object| {
        let records = &object["status"]["redundancy"]["databases"];
        if (0..3).all(|n| is_in_state(&records[n])) { Ok(()) } else { Err(records.to_string()) }
    })
    .await
}

/// Garage creates an empty database where it finds none. A blocks repair would then delete every block file.
async fn a_proof_launches_no_blocks_repair_while_every_database_is_missing(bed: Arc<Bed>) -> TestResult {
    let (site, token) = (site(), "without-metadata");
    let written = start(&bed, &site).await?;
    // The operator updates a record only after a large change.
    databases(&bed, &site, "know the blocks", |record| record["intact"]["blocks"].as_u64() > Some(10))
        .await?;
    let (files, repairs) = (blocks(&bed, &site)?, site.launches(&bed)?.blocks);
    assert!(repairs > 0, "Garage's logs do not show the repairs of the earlier proofs");

    rename_databases(&bed, &site, "db.lmdb", "db.aside").await?;
    databases(&bed, &site, "may be lost", |record| record["suspectedLoss"].is_object()).await?;
    site.annotate(&bed, VERIFY, Some(token)).await?;
    site.wait(&bed, "the refusal of the proof", PROOF, |object| {
        let reported = condition(object, "FullyReplicated");
        let is_asked = object["status"]["redundancy"]["verification"]["requestToken"] == token;
        if is_asked && reported["reason"] == "MetadataMayBeLost" { Ok(()) } else { Err(reported.to_string()) }
    })
    .await?;
    // Time for a proof that ignores the refusal to reach its first blocks repair.
    let_pass(Duration::from_secs(30)).await;
    assert_eq!(site.launches(&bed)?.blocks, repairs, "a blocks repair ran on an empty database");
    assert_eq!(blocks(&bed, &site)?, files);

    rename_databases(&bed, &site, "db.aside", "db.lmdb").await?;
    site.wait(&bed, "FullyReplicated=True", PROOF, |object| answered(object, token)).await?;
    assert_eq!(blocks(&bed, &site)?, files);
    written.store().use_members(&site.members(&bed).await?);
    assert_eq!(written.verify().await?, 20);
    Ok(())
}

/// Waits until `check` accepts `status.redundancy`, and returns that.
async fn redundancy(
    bed: &Bed,
    site: &Site,
    what: &str,
    check: impl Fn(&Value) -> bool,
) -> Result<Value, Error> {
    site.wait(bed, what, PROOF, |object| {
        let seen = &object["status"]["redundancy"];
        if check(seen) {
            Ok(seen.clone())
        } else {
            Err(format!("{} {}", seen["schedule"], seen["verification"]))
        }
    })
    .await
}

async fn an_automatic_proof_waits_for_a_hold_follows_its_outage_and_starts_on_schedule(
    bed: Arc<Bed>,
) -> TestResult {
    let site = site();
    start(&bed, &site).await?;
    let patch = async |flags: &[&str], patch: Value| {
        let patch = patch.to_string();
        let words =
            ["-n", &site.namespace, "patch", "garagecluster", &site.name, "--type=merge", "-p", &patch];
        bed.kubectl(&[&words[..], flags].concat()).await
    };
    let spec = |fields: Value| json!({"spec": {"layoutManagement": {"redundancyVerification": fields}}});
    let refused = patch(&[], spec(json!({"schedule": "* 3 * * 0"}))).await.expect_err("a proof every minute");
    assert!(refused.to_string().contains("fires more than once an hour"), "{refused}");
    patch(&[], spec(json!({"interval": "168h", "afterOutage": true}))).await?;
    let first =
        redundancy(&bed, &site, "a scheduled time", |it| it["schedule"]["nextAt"].is_string()).await?;

    site.annotate(&bed, HOLD, Some(&name_on(&bed, &site, "kn-3").await?)).await?;
    site.wait_reason(&bed, OUT_OF_SERVICE, "SafeToService", PROOF).await?;
    let held = redundancy(&bed, &site, "a proof that waits for the hold", |it| {
        it["schedule"]["waitsFor"].as_str().is_some_and(|why| why.ends_with("is held out of service"))
    })
    .await?;
    assert_eq!(held["verification"]["startedAt"], first["verification"]["startedAt"]);

    site.annotate(&bed, HOLD, None).await?;
    let verified = redundancy(&bed, &site, "the proof after the outage", |it| {
        it["verification"]["trigger"] == "Outage" && it["verification"]["phase"] == "Verified"
    })
    .await?;
    assert!(verified["schedule"]["nextAt"].as_str() > first["schedule"]["nextAt"].as_str());
    assert!(verified["schedule"]["outageAt"].is_null(), "{verified}");

    // A week passes.
    let due = json!({"status": {"redundancy": {"schedule": {"nextAt": first["verification"]["startedAt"]}}}});
    patch(&["--subresource=status"], due).await?;
    redundancy(&bed, &site, "the repairs of the scheduled proof", |it| {
        it["verification"]["trigger"] == "Scheduled" && it["verification"]["phase"] != "Pending"
    })
    .await?;
    Ok(())
}
