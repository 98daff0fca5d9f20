//! Corrupt blocks on members on claims: what shows them, and the proof of content.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use crate::disk_watch::restored::a_proof_deletes_no_block_after_a_restore_that_no_status_shows;
use crate::steps::{Admin, Result, WITHIN, eventually};
use holdfast_tests::bed::disks::Disks;
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::Load;
use holdfast_tests::site::{Member, Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

const OBJECTS: usize = 20;
const NODES: [&str; 3] = ["kn-1", "kn-2", "kn-3"];

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options { long_tests: true, ..bed::Options::default() },
        vec![
            test!(Ci, corrupt_blocks_of_one_member_are_found_across_restarts_and_stay_visible),
            test!(Soak, the_last_intact_copy_is_passed_on_before_its_disk_is_replaced),
            test!(Ci, a_proof_deletes_no_block_after_a_restore_that_no_status_shows),
        ],
    )
}

async fn admin(bed: &Arc<Bed>) -> Result<Admin> {
    let mut site = Site::on_claims(assets::GARAGE);
    site.spec = json!({"network": {"rpcTimeout": "7s"}});
    Admin::with_site_up(bed, site).await
}

/// Writes objects of one block each. Returns their files on each Node, in the same order.
async fn write(admin: &Admin, bucket: &str, size: usize) -> Result<(Load, Vec<Vec<PathBuf>>)> {
    let blocks = |node| admin.bed.disks.blocks(node, &claims::path(FIRST, "data"));
    let before = NODES.into_iter().map(blocks).collect::<std::result::Result<Vec<_>, _>>()?.concat();
    let load = Load::new(Arc::new(admin.site.store(&admin.site.members(&admin.bed).await?, bucket).await?));
    load.write(OBJECTS as u64, size).await?;
    let files = eventually("each member has each block", async || {
        let mut all = NODES.into_iter().map(blocks).collect::<std::result::Result<Vec<_>, _>>()?;
        for files in &mut all {
            files.retain(|file| !before.contains(file));
        }
        if all.iter().all(|files| files.len() == OBJECTS) { Ok(all) } else { Err(format!("{all:?}").into()) }
    });
    Ok((load, files.await?))
}

async fn set_tranquility(admin: &Admin, value: &str) -> Result<()> {
    let member = admin.site.member(&admin.bed, NODES[0]).await?;
    let variable = json!({"variable": "scrub-tranquility", "value": value});
    admin.site.admin_post(&member, "SetWorkerVariable?node=*", variable).await?;
    Ok(())
}

/// The members on which a scrub is running.
async fn scrubbing(admin: &Admin) -> Result<Vec<Member>> {
    let mut all = Vec::new();
    for member in admin.site.members(&admin.bed).await? {
        let answer = admin.site.admin_post(&member, "ListWorkers?node=self", json!({})).await?;
        let workers = answer["success"]
            .as_object()
            .and_then(|it| it.values().next()?.as_array())
            .ok_or("no workers")?;
        if workers.iter().any(|it| it["name"] == "Block scrub worker" && it["progress"].is_string()) {
            all.push(member);
        }
    }
    Ok(all)
}

async fn status(admin: &Admin) -> Result<Value> {
    Ok(admin.site.get(&admin.bed.client).await?.data["status"].take())
}

/// The samples of a metric of the leader that have these labels.
async fn metric(bed: &Bed, name: &str, labels: &str) -> Result<Vec<i64>> {
    let leader = bed.leader().await?.pod;
    let ip = bed
        .kubectl(&["-n", "garage-holdfast", "get", "pod", &leader, "-o", "jsonpath={.status.podIP}"])
        .await?;
    let page = holdfast_tests::http::get(format!("http://{ip}:8080/metrics")).await?.text().await?;
    let series = page
        .lines()
        .filter(|line| line.starts_with(&format!("garage_holdfast_{name}{{")) && line.contains(labels));
    Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse().ok()).collect())
}

async fn corrupt_blocks_of_one_member_are_found_across_restarts_and_stay_visible(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = admin(&bed).await?;
    // The smallest identity is scrubbed first, so the damaged member is also the one that restarts.
    let mut identities = Vec::new();
    for node in NODES {
        identities.push(admin.site.identity(&bed, &admin.member_on(node).await?).await?);
    }
    let damaged = (0..3).min_by_key(|n| &identities[*n]).ok_or("no member")?;
    let node = NODES[damaged];
    let (member, (load, files)) = (admin.member_on(node).await?, write(&admin, "one", 40_000).await?);
    let of_member = format!("member=\"{member}\"");
    let counts = async |blocks: i64| {
        eventually("the metric counts the corrupt blocks", async || {
            let (own, all) = (
                metric(&bed, "member_corrupt_blocks", &of_member).await?,
                metric(&bed, "member_corrupt_blocks", "").await?,
            );
            if own == [blocks] && all.len() == 3 && all.iter().sum::<i64>() == blocks {
                Ok(())
            } else {
                Err(format!("{all:?}").into())
            }
        })
        .await
    };
    counts(0).await?;
    assert_eq!(metric(&bed, "member_scrub_timestamp_seconds", "").await?, [0; 3]);
    admin.run("wait --for content", 5).await?;

    // A client finds two corrupt blocks, which Garage counts only until it restarts.
    files[damaged][..2].iter().try_for_each(|file| Disks::corrupt_block(file))?;
    load.store().set_endpoints(&[admin.site.member(&bed, node).await?.s3()]);
    load.verify().await?;

    // At this tranquility, the first scrub sleeps after one block until its member restarts.
    set_tranquility(&admin, "100000000").await?;
    admin.run("verify --content", 0).await?;
    let stuck =
        eventually("a scrub runs", async || Ok(scrubbing(&admin).await?.pop().ok_or("none")?)).await?;
    counts(2).await?;
    let scrub = status(&admin).await?["contentProof"]["current"].take();
    assert!(admin.run("verify --content", 5).await?.contains("--again"));
    admin.run("hold kn-3", 0).await?;
    let waits = |object: &Value| {
        let message = condition(object, "NodeLocalOutOfService")["message"].to_string();
        if message.contains("proof of content has not completed") { Ok(()) } else { Err(message) }
    };
    admin.site.wait(&bed, "the hold waits", WITHIN, waits).await?;
    admin.run("release", 0).await?;
    assert_eq!(scrubbing(&admin).await?.len(), 1);

    bed.signal_leader(Signal::SIGKILL).await?;
    bed.signal(&admin.site.namespace, &stuck, Signal::SIGKILL)?;
    let resumed = eventually("the new leader follows the new process", async || {
        let now = status(&admin).await?["contentProof"]["current"].take();
        if now["process"] == scrub["process"] { Err(now.to_string().into()) } else { Ok(now) }
    });
    let resumed = resumed.await?;
    assert_eq!([&resumed["startedAt"], &resumed["launches"]], [&scrub["startedAt"], &json!(1)]);
    let stuck =
        eventually("the scrub continues", async || Ok(scrubbing(&admin).await?.pop().ok_or("none")?)).await?;

    // A restart takes that scrub back to its checkpoint, which is its beginning.
    files[damaged][2..12].iter().try_for_each(|file| Disks::corrupt_block(file))?;
    set_tranquility(&admin, "0").await?;
    bed.signal(&admin.site.namespace, &stuck, Signal::SIGKILL)?;
    let result = admin.wait_for("content").await?;
    assert!(
        result.contains("content of every block was read")
            && result.contains(&format!("10 corrupt blocks on node {member}"))
    );
    assert_eq!(status(&admin).await?["redundancy"]["verification"]["trigger"], "Content");
    for (repaired, intact) in files[damaged].iter().zip(&files[(damaged + 1) % 3]) {
        assert!(fs::read(repaired)? == fs::read(intact)?, "{}", repaired.display());
    }

    counts(12).await?;
    assert!(metric(&bed, "member_scrub_timestamp_seconds", "").await?.iter().all(|at| *at > 0));
    for name in ["member_scrub_overdue", "member_failing_workers"] {
        assert_eq!(metric(&bed, name, &of_member).await?, [0], "{name}");
    }
    assert!(admin.run("status", 0).await?.contains(&format!("{member} has found 12 corrupt blocks")));
    let events = admin
        .kubectl("get events --field-selector=reason=CorruptBlocks -o jsonpath={.items[*].message}")
        .await?;
    assert!(events.contains(&member), "{events}");

    let data = claims::path(FIRST, "data");
    let of_disk = format!("{of_member},disk=\"data\"");
    let size = metric(&bed, "member_disk_size_bytes", &of_disk).await?[0];
    bed.disks.fill(node, &data, u64::try_from(size)? / 100 * 19)?;
    let seen = eventually("the disk is nearly full", async || {
        let (free, text) =
            (metric(&bed, "member_disk_available_bytes", &of_disk).await?, admin.run("status", 0).await?);
        let is_shown = text.contains(&format!("the data disk of {member} is 8"));
        if is_shown && free.first().is_some_and(|free| *free < size / 5) { Ok(()) } else { Err(text.into()) }
    });
    let seen = seen.await;
    bed.disks.free(node, &data)?;
    seen
}

async fn the_last_intact_copy_is_passed_on_before_its_disk_is_replaced(bed: Arc<Bed>) -> TestResult {
    let admin = admin(&bed).await?;
    let (member, (load, files)) = (admin.member_on("kn-3").await?, write(&admin, "two", 41_000).await?);
    let intact = fs::read(&files[2][0])?;
    files[..2].iter().try_for_each(|of_node| Disks::corrupt_block(&of_node[0]))?;
    claims::add_volumes(&bed, "kn-3", "second").await?;

    let command = format!("replace-disk {member} --new data --yes --keep-waiting");
    let plan = admin.run(&format!("{command} --dry-run"), 0).await?;
    assert!(plan.contains("The other copies were last read by a scrub: "), "{plan}");
    let output = admin.start(&format!("{command} --content"))?.ends(0).await?;
    assert!(output.contains("may be deleted: kubectl delete persistentvolume kn-3-first-data"), "{output}");

    let name = files[2][0].file_name();
    let mut refilled = bed.disks.blocks("kn-3", &claims::path("second", "data"))?;
    refilled.retain(|file| file.file_name() == name);
    for copy in [&files[0][0], &files[1][0], &refilled[0]] {
        assert!(fs::read(copy)? == intact, "{}", copy.display());
    }
    load.store().use_members(&admin.site.members(&bed).await?);
    admin.read_back(&load).await
}
