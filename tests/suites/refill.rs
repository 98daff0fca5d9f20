//! A member that lost its disks is refilled quickly, and Garage's settings are restored even if a process is killed.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Load;
use holdfast_tests::site::Site;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::{Error, test};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

const STEP_TIMEOUT: Duration = Duration::from_secs(300);
/// Each has a block of its own. For few blocks nothing is changed, and Garage's own pace brings some hundreds while a
/// busy machine settles the replacement.
const OBJECTS: u64 = 1200;
const WRITERS: u64 = 8;
/// R20: so many may be left to Garage's own pace.
const STRAY: u64 = 20;

/// `resync-worker-count` and `resync-tranquility`: Garage's defaults, and the values during a refill.
const OWN: [u32; 2] = [1, 2];
const FAST: [u32; 2] = [8, 0];

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options::default(),
        vec![
            test!(Ci, a_member_without_its_blocks_gets_them_fast_although_the_leader_is_killed_meanwhile),
            test!(Soak, a_member_without_its_blocks_gets_them_fast_although_its_garage_is_killed_meanwhile),
        ],
    )
}

/// The site with its objects, which the first test that runs makes.
async fn ensure_site(bed: &Bed) -> Result<Site, Error> {
    let mut site = Site::new(assets::GARAGE);
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"}});
    if site.get(&bed.client).await.is_ok() {
        return Ok(site);
    }
    site.ensure_up(bed).await?;
    let members = site.members(bed).await?;
    let load = Load::new(Arc::new(site.store(&members, "many").await?));
    try_join_all((0..WRITERS).map(|_| load.write(OBJECTS / WRITERS, 8_000))).await?;
    Ok(site)
}

/// The machine has no power for a moment, new disks when it starts, and its member a new identity.
async fn lose_disks(bed: &Bed, site: &Site, node: &str) -> TestResult {
    let old = site.identity(bed, node).await?;
    let machine = bed.agent(node)?;
    machine.power_off().await;
    site.swap_disks(bed, node)?;
    machine.power_on();
    Ok(site.replace_when_asked(bed, node, &old, STEP_TIMEOUT).await?)
}

/// Everything is on the new disk, and nothing is left of the refill.
async fn assert_refill_finished(bed: &Bed, site: &Site, node: &str) -> TestResult {
    site.wait_resync_settings(bed, node, OWN, STEP_TIMEOUT).await?;
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(1));
    loop {
        let blocks = bed.disks.blocks(node, &site.pools[0].data())?.len() as u64;
        assert!(
            blocks + STRAY >= OBJECTS,
            "{blocks} blocks of {OBJECTS} objects, and the settings are as before"
        );
        let nodes = bed.kubectl(&["-n", &site.namespace, "get", "garagenodes", "-o", "json"]).await?;
        let nodes: Value = serde_json::from_str(&nodes)?;
        let items = nodes["items"].as_array().unwrap();
        if blocks >= OBJECTS && items.iter().all(|node| node["status"]["refill"].is_null()) {
            return Ok(());
        }
        deadline.pause(format!("{blocks} blocks of {OBJECTS}, or a refill stays on record: {nodes}")).await?;
    }
}

async fn a_member_without_its_blocks_gets_them_fast_although_the_leader_is_killed_meanwhile(
    bed: Arc<Bed>,
) -> TestResult {
    let site = ensure_site(&bed).await?;
    lose_disks(&bed, &site, "kn-3").await?;
    site.wait_resync_settings(&bed, "kn-3", FAST, STEP_TIMEOUT).await?;
    bed.signal_leader(Signal::SIGKILL).await?;
    assert_refill_finished(&bed, &site, "kn-3").await
}

async fn a_member_without_its_blocks_gets_them_fast_although_its_garage_is_killed_meanwhile(
    bed: Arc<Bed>,
) -> TestResult {
    let site = ensure_site(&bed).await?;
    lose_disks(&bed, &site, "kn-2").await?;
    site.wait_resync_settings(&bed, "kn-2", FAST, STEP_TIMEOUT).await?;
    bed.signal(&site.namespace, &site.member(&bed, "kn-2").await?, Signal::SIGKILL)?;
    assert_refill_finished(&bed, &site, "kn-2").await
}
