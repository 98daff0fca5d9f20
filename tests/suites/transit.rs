//! Layout changes and a power cut while blocks are crossing, with factor 1 and production waits.
//!
//! Garage hands a block over 610 s after its reference. Small data then crosses at once, so these tests slow every member down.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::site::{Site, condition, garage_image};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use holdfast_tests::times::{let_pass, sleep};
use serde_json::{Value, json};

use crate::steps::{Result, eventually};
use crate::successor::fixture::{self, Fixture, SIZE};
use crate::successor::{MEMBER, REQUEST, SUCCESSOR};

const OBJECTS: u64 = 1500;
/// Garage's `resync-tranquility` at which about one block crosses each second.
const SLOW: u32 = 500;
/// Enough for a handover and a proof.
const PATIENCE: Duration = Duration::from_mins(40);
/// How long a slow copy continues after the second change was requested.
const OBSERVED: Duration = Duration::from_secs(180);

pub(crate) fn suite() -> Suite {
    Suite::parallel(
        bed::Options { real_times: true, ..bed::Options::default() },
        6,
        vec![
            test!(Soak, a_cancellation_loses_no_block),
            test!(Soak, a_cancellation_loses_no_block_on_the_oldest_garage),
            test!(Soak, a_withdrawn_removal_loses_no_block),
            test!(Soak, a_second_growth_loses_no_block),
            test!(Soak, removing_a_member_that_was_just_added_loses_no_block),
            test!(Soak, a_power_cut_of_the_successor_loses_no_block),
        ],
    )
}

/// A site with three Nodes, and the blocks that it had before the first change.
struct Crossing {
    site: Fixture,
    blocks: BTreeSet<OsString>,
    /// The block files on the disks of the first members.
    at_first: Vec<std::path::PathBuf>,
}

impl Crossing {
    async fn new(bed: &Arc<Bed>, name: &str, garage: &str, members: usize) -> Result<Self> {
        let mut declared = Site { image: garage_image(garage), ..fixture::site(name, 1, members) };
        json_patch::merge(&mut declared.spec, &json!({"network": null}));
        fixture::prepare(bed, &declared).await?;
        let mut site = Fixture::empty(bed, declared).await?;
        site.admin.site.spec["workers"] = json!({"refillSpeed": "Off"});
        site.apply(json!({})).await?;
        for number in members + 1..=3 {
            site.add_volumes(&format!("{name}-{number}"), FIRST, claims::CLASS).await?;
        }
        site.stored.write(OBJECTS, SIZE).await?;
        let mut own = Self { site, blocks: BTreeSet::new(), at_first: Vec::new() };
        own.at_first = own.files()?;
        own.blocks = own.on_any_disk()?;
        Ok(own)
    }

    fn node(&self, number: usize) -> String {
        format!("{}-{number}", self.site.admin.site.namespace)
    }

    fn files(&self) -> Result<Vec<std::path::PathBuf>> {
        let mut files = Vec::new();
        for number in 1..=3 {
            files.extend(self.site.admin.bed.disks.blocks(&self.node(number), &claims::path(FIRST, "data"))?);
        }
        Ok(files)
    }

    /// The blocks that have a file with content. A block that moves during one listing is found by the other.
    fn on_any_disk(&self) -> Result<BTreeSet<OsString>> {
        let files = self.files()?.into_iter().chain(self.files()?);
        let whole = files.filter(|file| file.metadata().is_ok_and(|it| it.len() > 0));
        Ok(whole.filter_map(|file| Some(file.file_stem()?.to_owned())).collect())
    }

    fn assert_no_loss(&self) -> Result<()> {
        let lost = self.blocks.difference(&self.on_any_disk()?).count();
        assert_eq!(lost, 0, "{lost} of {} blocks are on no disk", self.blocks.len());
        Ok(())
    }

    fn crossed(&self) -> usize {
        self.at_first.iter().filter(|file| !file.exists()).count()
    }

    /// Sets the speed of every member, once there are at least `count`.
    async fn set_speed(&self, count: usize, workers: u32, tranquility: u32) -> Result<()> {
        let (bed, site) = (&self.site.admin.bed, &self.site.admin.site);
        eventually("the speed is set", async || {
            let members = site.members(bed).await?;
            for (variable, value) in [("resync-tranquility", tranquility), ("resync-worker-count", workers)] {
                let set = json!({"variable": variable, "value": value.to_string()});
                for member in &members {
                    site.admin_post(member, "SetWorkerVariable?node=self", set.clone()).await?;
                }
            }
            if members.len() >= count { Ok(()) } else { Err("a member is missing".into()) }
        })
        .await
    }

    /// Slows the members down, and waits until the first blocks have crossed.
    async fn await_slow_copy(&self, members: usize) -> Result<()> {
        self.set_speed(members, 1, SLOW).await?;
        let has_begun =
            async || -> Result<()> { if self.crossed() >= 10 { Ok(()) } else { Err("no".into()) } };
        Deadline::new(PATIENCE, Duration::from_secs(1)).retry("the copy has begun", has_begun).await?;
        assert!(self.crossed() < self.blocks.len() / 10, "the copy is too fast for this test");
        Ok(())
    }

    async fn set_replicas(&mut self, replicas: usize) -> Result<()> {
        self.site.admin.site.spec["storage"]["replicas"] = replicas.into();
        self.site.apply(json!({})).await
    }

    async fn request_successor(&self) -> Result<()> {
        let identity = self.site.admin.site.identity(&self.site.admin.bed, MEMBER).await?;
        self.site.apply(json!({REQUEST: format!("{MEMBER}/{identity} to-node={}", self.node(2))})).await
    }

    /// Follows a second change that was just requested, and returns whether its version came while the copy was still slow.
    ///
    /// With many objects, references take minutes to arrive after a version. The members therefore get their full speed as soon as
    /// that version is applied.
    async fn follow_second_change(&self) -> Result<bool> {
        let (bed, site) = (&self.site.admin.bed, &self.site.admin.site);
        let (member, begun) = (site.claim_member(bed, MEMBER).await?, Instant::now());
        let version =
            async || Result::Ok(site.admin_get(&member, "GetClusterLayout").await?["version"].take());
        let (before, mut has_explained) = (version().await?, false);
        while version().await? == before && begun.elapsed() < OBSERVED {
            let conditions = site.get(&bed.client).await?.data["status"]["conditions"].to_string();
            has_explained |=
                conditions.contains("WaitingForData") && conditions.contains("could destroy blocks");
            sleep(Duration::from_millis(200)).await;
        }
        let is_early = version().await? != before;
        self.set_speed(1, 8, 0).await?;
        let_pass(Duration::from_secs(30)).await;
        self.assert_no_loss()?;
        assert!(has_explained, "no condition said what the change waits for");
        Ok(is_early)
    }

    /// Waits until exactly these members have a role and a proof has succeeded, and reads every object.
    async fn ends_with(&self, names: &[&str]) -> Result<()> {
        let Fixture { admin, .. } = &self.site;
        let has_ended = async || -> Result<()> {
            let (members, cluster) =
                (admin.site.members(&admin.bed).await?, admin.site.get(&admin.bed.client).await?.data);
            let roles = admin.site.role_ids(members.first().ok_or("no member runs")?).await?;
            let (ready, transit) =
                (condition(&cluster, "NodeLocalPoolsReady"), &cluster["status"]["blockTransit"]);
            let is_done = |sender: &Value| sender["stage"] == "Done";
            let is_at_rest = transit["cleared"].is_null()
                && transit["senders"].as_array().into_iter().flatten().all(is_done);
            let is_whole = [members.len(), roles.len()] == [names.len(); 2] && ready["status"] == "True";
            if is_whole && is_at_rest { Ok(()) } else { Err(format!("{ready} {transit}").into()) }
        };
        Deadline::new(PATIENCE, Duration::from_secs(5)).retry("the change has ended", has_ended).await?;
        self.site.has_members(names).await?;
        self.assert_no_loss()?;
        self.site.read_back().await
    }
}

async fn cancel(bed: &Arc<Bed>, name: &str, garage: &str) -> Result<bool> {
    let crossing = Crossing::new(bed, name, garage, 1).await?;
    crossing.request_successor().await?;
    crossing.await_slow_copy(2).await?;
    crossing.site.apply(json!({})).await?;
    let is_early = crossing.follow_second_change().await?;
    crossing.ends_with(&[MEMBER]).await?;
    crossing.site.wipe(&crossing.node(2), FIRST)?;
    crossing.site.read_back().await?;
    Ok(is_early)
}

async fn a_cancellation_loses_no_block(bed: Arc<Bed>) -> TestResult {
    assert!(Box::pin(cancel(&bed, "cancel", assets::GARAGE)).await?, "it waited for the whole copy");
    Ok(())
}

async fn a_cancellation_loses_no_block_on_the_oldest_garage(bed: Arc<Bed>) -> TestResult {
    assert!(!Box::pin(cancel(&bed, "oldest", assets::OLDEST_GARAGE)).await?, "it cannot clear its queue");
    Ok(())
}

/// Gives a site the second number of members, and the third while the blocks are crossing.
async fn scale(bed: &Arc<Bed>, name: &str, [first, second, third]: [usize; 3]) -> TestResult {
    let mut crossing = Crossing::new(bed, name, assets::GARAGE, first).await?;
    crossing.set_replicas(second).await?;
    crossing.await_slow_copy(2).await?;
    crossing.set_replicas(third).await?;
    crossing.follow_second_change().await?;
    crossing.ends_with(&[MEMBER, "site-a-storage-1", "site-a-storage-2"][..third]).await
}

async fn a_withdrawn_removal_loses_no_block(bed: Arc<Bed>) -> TestResult {
    Box::pin(scale(&bed, "withdrawn", [2, 1, 2])).await
}

async fn a_second_growth_loses_no_block(bed: Arc<Bed>) -> TestResult {
    Box::pin(scale(&bed, "grown", [1, 2, 3])).await
}

async fn removing_a_member_that_was_just_added_loses_no_block(bed: Arc<Bed>) -> TestResult {
    Box::pin(scale(&bed, "shrunk", [1, 2, 1])).await
}

async fn a_power_cut_of_the_successor_loses_no_block(bed: Arc<Bed>) -> TestResult {
    let crossing = Crossing::new(&bed, "power", assets::GARAGE, 1).await?;
    let (node, disks) = (crossing.node(2), claims::disks(FIRST));
    for (path, size) in &disks {
        bed.disks.put_on_ext4(&node, path, *size)?;
    }
    crossing.request_successor().await?;
    crossing.await_slow_copy(2).await?;
    // The journal gets the names of new files every five seconds, and the disk their content after thirty.
    let_pass(Duration::from_secs(12)).await;
    let machine = bed.agent(&node)?;
    machine.power_off().await;
    for (path, _) in &disks {
        bed.disks.lose_page_cache(&node, path)?;
    }
    crossing.assert_no_loss()?;
    machine.power_on();
    crossing.set_speed(2, 8, 0).await?;
    crossing.ends_with(&[SUCCESSOR]).await?;
    crossing.site.wipe(&crossing.node(1), FIRST)?;
    crossing.site.read_back().await
}
