//! Raising the replication factor on real Garage: under clients, with a killed operator, rolled back, pruned, and with a dead member.

mod watch;

use std::sync::Arc;

use crate::steps::{Admin, Result, WITHIN, eventually};
use holdfast_tests::bed::{self, Bed};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::site::condition;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::{Value, json};
use watch::{CONDITION, Shape, Watched, phase};

const SHELL: &str = "--image docker.io/alpine/kubectl:1.34.2";
const OBJECTS: usize = 20_000;
/// For the second tier.
const FEW_OBJECTS: usize = 4_000;
const ONE_OF_THREE: Shape = Shape { is_pool: false, members: 1, nodes: 3, factor: 1 };
/// The phases that last long enough to be seen on any machine.
const PHASES: [&str; 5] = ["Proving", "Restarting", "Syncing", "Opening", "Verifying"];

pub(crate) fn suite() -> Suite {
    Suite::parallel(
        bed::Options { long_tests: true, ..bed::Options::default() },
        3,
        vec![
            test!(Ci, one_member_becomes_three_from_git_while_the_operator_is_killed_in_each_phase),
            test!(Soak, bad_requests_are_refused_and_a_change_is_rolled_back_after_the_members_stopped),
            test!(Soak, factor_two_becomes_three_on_four_members),
            test!(Soak, a_pool_stays_closed_until_its_blocks_have_moved),
            test!(Soak, a_site_that_is_pruned_during_the_change_finishes_it),
            test!(Soak, a_member_that_dies_during_the_sync_is_replaced),
            test!(Soak, a_database_that_is_lost_during_the_sync_is_noticed_and_restored),
        ],
    )
}

fn three() -> Value {
    json!({"replication": {"factor": 3}, "storage": {"replicas": 3}})
}

fn volumes() -> Vec<String> {
    claims::disks(FIRST).into_iter().map(|(path, _)| path).collect()
}

/// Whether a member on this Node has a file with this name in its metadata directory.
fn has_file(admin: &Admin, node: &str, name: &str) -> bool {
    admin.bed.disks.path(node, &claims::path(FIRST, "metadata")).join(name).exists()
}

/// The roles in the layout, and its parameters.
async fn layout(admin: &Admin) -> Result<(Vec<Value>, Value)> {
    let members = admin.site.members(&admin.bed).await?;
    let mut layout = admin.site.admin_get(members.first().ok_or("no Pod")?, "GetClusterLayout").await?;
    let roles = layout["roles"].as_array().into_iter().flatten();
    Ok((
        roles.map(|it| json!([it["id"], it["zone"], it["capacity"], it["tags"]])).collect(),
        layout["parameters"].take(),
    ))
}

async fn one_member_becomes_three_from_git_while_the_operator_is_killed_in_each_phase(
    bed: Arc<Bed>,
) -> TestResult {
    let mut site = Watched::start(&bed, "one", &ONE_OF_THREE, FEW_OBJECTS).await?;
    let first = site.admin.site.garage_node(0);
    let (node, (old_roles, _)) =
        (site.admin.site.claim_member(&bed, &first).await?.node, layout(&site.admin).await?);
    site.start_clients();
    site.admin.commit(Some("1-to-3"), &three()).await?;
    let phases = site.follow_with_kills().await?;
    assert!(PHASES.iter().all(|phase| phases.contains(*phase)) && !phases.contains("Copying"), "{phases:?}");
    site.stop_clients().await?;

    let admin = &site.admin;
    assert!(admin.wait_for("factor").await?.contains("a proof found every new copy"));
    let (roles, _) = layout(admin).await?;
    assert!(roles.len() == 3 && roles.contains(&old_roles[0]), "{roles:?}");
    assert!(has_file(admin, &node, "cluster_layout.factor-1"));
    let snapshots =
        std::fs::read_dir(bed.disks.path(&node, &claims::path(FIRST, "metadata")).join("snapshots"))?;
    assert!(snapshots.count() > 0);
    // The request stays in Git, and the next apply changes nothing.
    admin.await_ready(3).await?;
    admin.commit(Some("1-to-3"), &three()).await?;
    admin.site.wait_reason(&bed, "StorageRolloutReady", "Converged", WITHIN).await?;
    assert!(admin.refusal(None, &json!({"storage": {"replicas": 3}})).await.contains("V24"));

    admin.erase(&first, &node, &volumes()).await?;
    assert!(site.read_back().await? >= FEW_OBJECTS);
    admin.delete().await
}

async fn bad_requests_are_refused_and_a_change_is_rolled_back_after_the_members_stopped(
    bed: Arc<Bed>,
) -> TestResult {
    let mut site = Watched::start(&bed, "back", &ONE_OF_THREE, 300).await?;
    site.start_clients();
    let admin = &site.admin;
    let zones = json!({"replication": {"factor": 3, "zoneRedundancyMode": "AtLeast", "zoneRedundancyMinZones": 2}, "storage": {"replicas": 3}});
    for (request, spec, why) in [
        (None, three(), "also set the annotation"),
        (
            Some("1-to-3"),
            json!({"replication": {"factor": 3}}),
            "factor 3 needs 3 members, but the site has 1",
        ),
        (Some("1-to-3"), json!({"storage": {"replicas": 3}}), "set it to 3 in the same change"),
        (Some("2-to-3"), three(), "the members run with factor 1, not 2"),
        (Some("3-to-1"), json!({}), "can only be raised"),
        (Some("1-to-3"), zones, "the members are in 1 zone"),
    ] {
        let refusal = admin.refusal(request, &spec).await;
        assert!(refusal.contains(why), "{refusal}");
    }
    admin.run("wait --for factor", 5).await?;
    let plan = admin.run("raise-factor --from 1 --to 3 --dry-run", 0).await?;
    assert!(["3 members (2 new)", "Downtime", "backup"].iter().all(|it| plan.contains(it)), "{plan}");
    admin.run("raise-factor --from 1 --to 3", 3).await?;

    let (first, before) = (admin.site.garage_node(0), layout(admin).await?);
    let node = admin.site.claim_member(&bed, &first).await?.node;
    admin.run("raise-factor --from 1 --to 3 --yes", 0).await?;
    let slow = format!("{}-0", admin.site.garage_node(2));
    eventually("the last member has a Pod", async || admin.pin_pod(&slow, true).await).await?;
    admin.await_phase("Restarting").await?;
    eventually("the first member runs closed, without its layout", async || {
        let member = admin.site.claim_member(&bed, &first).await?;
        let layout = admin.site.admin_get(&member, "GetClusterLayout").await?;
        let is_closed = tokio::net::TcpStream::connect(member.s3()).await.is_err();
        if layout["version"] == 0 && is_closed { Ok(()) } else { Err(layout.to_string().into()) }
    })
    .await?;
    let status = admin.run("status", 0).await?;
    assert!(status.contains("clients are not served, and the change can be rolled back"), "{status}");
    assert!(
        admin
            .site
            .annotate(&bed, watch::REQUEST, None)
            .await
            .unwrap_err()
            .to_string()
            .contains("belong together")
    );

    admin.run("raise-factor --roll-back", 0).await?;
    admin.await_phase("RollingBack").await?;
    admin.pin_pod(&slow, false).await?;
    assert!(admin.wait_for("factor").await?.contains("RolledBack"));
    assert_eq!(layout(admin).await?, before);
    assert!(!has_file(admin, &node, "cluster_layout.factor-1"));
    admin.await_ready(1).await?;
    assert_eq!(layout(admin).await?, before);
    site.stop_clients().await?;
    site.read_back().await?;
    site.admin.delete().await
}

async fn factor_two_becomes_three_on_four_members(bed: Arc<Bed>) -> TestResult {
    let mut site =
        Watched::start(&bed, "four", &Shape { is_pool: false, members: 4, nodes: 4, factor: 2 }, OBJECTS)
            .await?;
    let member = site.admin.site.member(&bed, "four-1").await?;
    let parameters = json!({"parameters": {"zoneRedundancy": {"atLeast": 1}}});
    let version =
        site.admin.site.admin_post(&member, "UpdateClusterLayout", parameters).await?["version"].as_u64();
    site.admin
        .site
        .admin_post(&member, "ApplyClusterLayout", json!({"version": version.ok_or("no version")? + 1}))
        .await?;
    let before = eventually("the parameter is applied", async || {
        let layout = layout(&site.admin).await?;
        if layout.1["zoneRedundancy"]["atLeast"] == 1 { Ok(layout) } else { Err("not yet".into()) }
    });
    let before = before.await?;
    site.start_clients();
    site.admin.run("raise-factor --from 2 --to 3 --yes", 0).await?;
    let phases = site.follow_with_kills().await?;
    assert!(PHASES.iter().all(|phase| phases.contains(*phase)), "{phases:?}");
    site.stop_clients().await?;
    let admin = &site.admin;
    admin.wait_for("factor").await?;
    assert_eq!(layout(admin).await?, before);
    admin.run("raise-factor --roll-back", 3).await?;

    // Both old copies of a block are gone if these two members had them, and the third one must be found.
    let (gone, emptied) = (admin.member_on("four-1").await?, "four-2");
    admin.erase(&gone, "four-1", &volumes()).await?;
    bed.disks.blocks(emptied, &claims::path(FIRST, "data"))?.iter().try_for_each(std::fs::remove_file)?;
    assert!(site.read_back().await? >= OBJECTS);
    admin.delete().await
}

/// With factor 1 to 2 on three members, a block's only copy can be on the one member that the new layout does not ask.
async fn a_pool_stays_closed_until_its_blocks_have_moved(bed: Arc<Bed>) -> TestResult {
    let mut site =
        Watched::start(&bed, "pool", &Shape { is_pool: true, members: 3, nodes: 3, factor: 1 }, 4_000)
            .await?;
    site.start_clients();
    let plan = site.admin.run("raise-factor --from 1 --to 2 --yes", 0).await?;
    assert!(plan.contains("until all blocks are copied"), "{plan}");
    site.admin.await_phase("Copying").await?;
    site.admin.await_phase("Verifying").await?;
    site.read_back().await?;
    site.admin.wait_for("factor").await?;
    site.stop_clients().await?;
    site.read_back().await?;
    site.admin.delete().await
}

async fn a_site_that_is_pruned_during_the_change_finishes_it(bed: Arc<Bed>) -> TestResult {
    let mut site = Watched::start(&bed, "pruned", &ONE_OF_THREE, 4_000).await?;
    site.start_clients();
    let admin = &site.admin;
    admin.commit(Some("1-to-3"), &three()).await?;
    let slow = format!("{}-0", admin.site.garage_node(2));
    eventually("the last member has a Pod", async || admin.pin_pod(&slow, true).await).await?;
    let first = admin.site.garage_node(0);
    let node = admin.site.claim_member(&bed, &first).await?.node;
    eventually("the old layout is set aside", async || {
        if has_file(admin, &node, "cluster_layout.factor-1") { Ok(()) } else { Err("not yet".into()) }
    })
    .await?;
    let prune_and_apply = async || {
        admin.kubectl(&format!("delete garagecluster {} --timeout=10m", admin.site.name)).await?;
        eventually("the Pods are gone", async || {
            let pods = admin.kubectl("get pods -o name").await?;
            if pods.contains(&slow) && admin.kubectl("get statefulsets -o name").await?.is_empty() {
                admin.pin_pod(&slow, false).await?;
            }
            if pods.is_empty() { Ok(()) } else { Err(pods.into()) }
        })
        .await?;
        admin.commit(Some("1-to-3"), &three()).await
    };
    // The slow member still has the old layout, and none is set aside without a proof.
    prune_and_apply().await?;
    let stalled = admin.site.wait_reason(&bed, CONDITION, "Stalled", WITHIN).await?;
    assert!(stalled.to_string().contains("request the change again"), "{stalled}");
    admin.commit(None, &json!({"storage": {"replicas": 3}})).await?;
    admin.await_phase("RolledBack").await?;
    admin.await_ready(3).await?;
    admin.commit(Some("1-to-3"), &three()).await?;
    // Before the metadata has synced, and when all is done.
    for during in ["Syncing", "Completed"] {
        println!("{}", condition(&admin.await_phase(during).await?, CONDITION)["message"]);
        prune_and_apply().await?;
    }
    admin.await_phase("Completed").await?;
    assert!(admin.wait_for("factor").await?.contains("already had factor 3"));
    admin.await_ready(3).await?;
    site.stop_clients().await?;
    site.admin.erase(&first, &node, &volumes()).await?;
    site.read_back().await?;
    site.admin.delete().await
}

async fn a_member_that_dies_during_the_sync_is_replaced(bed: Arc<Bed>) -> TestResult {
    let mut site =
        Watched::start(&bed, "dead", &Shape { is_pool: false, members: 3, nodes: 3, factor: 2 }, 4_000)
            .await?;
    site.start_clients();
    let admin = &site.admin;
    let member = admin.member_on("dead-3").await?;
    admin.run("raise-factor --from 2 --to 3 --yes", 0).await?;
    admin.await_phase("Syncing").await?;
    let process = admin.site.member(&bed, "dead-3").await?;
    volumes().iter().try_for_each(|path| bed.disks.wipe("dead-3", path))?;
    bed.signal(&admin.site.namespace, &process, nix::sys::signal::Signal::SIGKILL)?;
    let stalled = admin.site.wait_reason(&bed, CONDITION, "Stalled", WITHIN).await?;
    println!("{stalled}");
    admin.run("wait --for factor", 3).await?;
    admin.run("raise-factor --roll-back", 3).await?;
    admin.replace(&member).await?;
    admin.await_phase("Completed").await?;
    site.stop_clients().await?;
    site.read_back().await?;
    site.admin.delete().await
}

async fn a_database_that_is_lost_during_the_sync_is_noticed_and_restored(bed: Arc<Bed>) -> TestResult {
    let site = Watched::start(&bed, "lost", &ONE_OF_THREE, OBJECTS).await?;
    let (admin, first) = (&site.admin, site.admin.site.garage_node(0));
    admin.run("raise-factor --from 1 --to 3 --yes", 0).await?;
    admin.await_phase("Syncing").await?;
    let process = admin.site.claim_member(&bed, &first).await?;
    bed.signal(&admin.site.namespace, &process, nix::sys::signal::Signal::SIGSTOP)?;
    std::fs::remove_dir_all(bed.disks.path(&process.node, &claims::path(FIRST, "metadata")).join("db.lmdb"))?;
    bed.signal(&admin.site.namespace, &process, nix::sys::signal::Signal::SIGKILL)?;
    let is_noticed = |object: &Value| {
        let message = condition(object, CONDITION)["message"].to_string();
        assert_eq!(phase(object), "Syncing", "{message}");
        if message.contains("metadata may be lost") { Ok(()) } else { Err(message) }
    };
    admin.site.wait(&bed, "the loss is noticed", WITHIN, is_noticed).await?;

    admin.run(&format!("hold {first} --unverified --yes"), 0).await?;
    admin.hold_reason("Stopped").await?;
    admin.run(&format!("restore-snapshot {first} {SHELL} --yes"), 0).await?;
    // The block references are few. If they had all synced before the loss, the member got them back, and no block is at risk.
    let databases = &admin.site.get(&bed.client).await?.data["status"]["redundancy"]["databases"];
    let lacked_references =
        databases.as_array().ok_or("no record")?.iter().any(|it| it["suspectedLoss"].is_object());
    admin.run("release", 0).await?;
    admin.await_phase("Verifying").await?;
    if lacked_references {
        // The snapshot could lack later writes, so no blocks repair runs until the administrator accepts that.
        let loss = admin.site.wait_reason(&bed, "FullyReplicated", "MetadataMayBeLost", WITHIN).await?;
        let (_, token) =
            loss["message"].as_str().and_then(|it| it.split_once("accept-metadata-loss=")).unwrap();
        admin
            .site
            .annotate(&bed, "garage.rajsingh.info/accept-metadata-loss", token.split('`').next())
            .await?;
    }
    admin.await_phase("Completed").await?;
    site.read_back().await?;
    admin.delete().await
}
