//! Automatic metadata snapshots, and the restore of a member from one, on a site with a pool and members on claims.
//!
//! Garage takes its first automatic snapshot after five minutes at the earliest, so only `make soak` runs this suite.

use std::sync::{Arc, OnceLock};

use crate::steps::{Admin, Result, WITHIN, eventually};
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::Load;
use holdfast_tests::site::{Pool, Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::{Value, json};

/// An image of the simulated kubelet that has a shell.
const SHELL: &str = "--image docker.io/alpine/kubectl:1.34.2";

static LOAD: OnceLock<Load> = OnceLock::new();

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(Soak, the_status_shows_the_last_snapshot_of_each_member_and_names_one_that_fails),
            test!(Soak, members_of_both_kinds_are_restored_and_count_only_after_a_proof),
        ],
    )
}

fn admin(bed: &Arc<Bed>) -> Admin {
    let mut site = Site::new(assets::GARAGE);
    site.pools = vec![Pool::new("fast", &["kn-1"])];
    site.claim_nodes = vec!["kn-2".to_owned(), "kn-3".to_owned()];
    site.spec = json!({
        "network": {"rpcTimeout": "10s"},
        "database": {"engine": "sqlite"},
        "storage": {"metadataSnapshotsDir": "/data/data/snapshots", "metadataAutoSnapshotInterval": "10m"},
    });
    Admin { bed: bed.clone(), site }
}

async fn snapshots(admin: &Admin) -> Result<Value> {
    let output =
        admin.bed.plugin(&["status", "-n", &admin.site.namespace, &admin.site.name, "-o", "json"]).await?;
    Ok(serde_json::from_str::<Value>(&output.out)?[0]["snapshots"].take())
}

async fn the_status_shows_the_last_snapshot_of_each_member_and_names_one_that_fails(
    bed: Arc<Bed>,
) -> TestResult {
    bed.ensure_operator().await?;
    let admin = admin(&bed);
    let site = &admin.site;
    site.prepare(&bed).await?;
    bed.apply(&site.manifest()?).await?;
    site.wait_up_within(&bed, WITHIN).await?;
    let (working, failing) = (admin.member_on("kn-2").await?, admin.member_on("kn-3").await?);
    // A file is in the place of the directory.
    std::fs::write(bed.disks.path("kn-3", &claims::path(FIRST, "data")).join("snapshots"), "")?;
    let load = Load::new(Arc::new(site.store(&site.members(&bed).await?, "photos").await?));
    LOAD.get_or_init(|| load).write(20, 40_000).await?;
    assert!(snapshots(&admin).await?[&working]["lastAt"].is_null());

    eventually("two members have a snapshot, and the third has failed", async || {
        let all = snapshots(&admin).await?;
        let has = |member: &str, state: &str, last: bool| {
            all[member]["state"] == state && all[member]["lastAt"].is_string() == last
        };
        if has("fast/kn-1", "Scheduled", true)
            && has(&working, "Scheduled", true)
            && has(&failing, "Failing", false)
        {
            Ok(())
        } else {
            Err(all.to_string().into())
        }
    })
    .await?;
    let output = admin.run("status", 0).await?;
    assert!(output.contains(&format!("snapshots of {failing} (last success: unknown) fail")), "{output}");

    // Garage retries all the time, which must not cause status writes.
    let versions = "get garagenodes -o jsonpath={.items[*].status.snapshots}";
    let before = admin.kubectl(versions).await?;
    LOAD.get().unwrap().write(5, 40_000).await?;
    admin.prove().await?;
    assert_eq!(admin.kubectl(versions).await?, before);
    Ok(())
}

async fn members_of_both_kinds_are_restored_and_count_only_after_a_proof(bed: Arc<Bed>) -> TestResult {
    let (admin, load) = (admin(&bed), LOAD.get().ok_or("not run: an earlier test failed")?);
    let on_claims = admin.member_on("kn-2").await?;
    for (member, other) in [(on_claims.as_str(), "fast/kn-1"), ("fast/kn-1", &on_claims)] {
        let restore = format!("restore-snapshot {member} {SHELL}");
        assert!(admin.run(&format!("{restore} --yes"), 3).await?.contains("is not out of service"));
        let last: jiff::Timestamp = snapshots(&admin).await?[member]["lastAt"].as_str().unwrap().parse()?;
        // The snapshot lacks these.
        load.write(5, 40_000).await?;
        admin.run(&format!("hold {member}"), 0).await?;
        admin.wait_for("hold").await?;
        assert!(
            admin.run(&format!("restore-snapshot {other} --yes"), 3).await?.contains("is not out of service")
        );

        let listed = admin.run(&format!("{restore} --dry-run"), 0).await?;
        let name = listed
            .lines()
            .find_map(|line| line.strip_suffix(" would be restored.")?.strip_prefix("Snapshot "));
        let late = name.unwrap().parse::<jiff::Timestamp>()?.duration_since(last).as_secs();
        assert!(late >= -5, "the status has {last}, which is after the snapshot: {listed}");
        assert!(admin.run(&format!("{restore} --yes"), 0).await?.contains("The previous database is in"));
        assert!(admin.run(&format!("{restore} --yes"), 0).await?.contains("already restored"));

        admin.run("release", 0).await?;
        admin.wait_for("release").await?;
        let object = admin.site.wait(&bed, "the status", WITHIN, |object| Ok(object.clone())).await?;
        assert_ne!(condition(&object, "FullyReplicated")["status"], "True");
        admin.prove().await?;
        let members = admin.site.members(&bed).await?;
        load.store().use_members(&members);
        admin.read_back(load).await?;
    }
    let blocks = bed.disks.blocks("kn-2", &claims::path(FIRST, "data"))?;
    assert!(blocks.len() >= load.objects(), "{blocks:?}");
    Ok(())
}
