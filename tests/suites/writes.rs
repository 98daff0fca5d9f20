//! One member misses writes that succeed for the clients. Another member may then have one of only two copies, so its disk must not
//! be reported as safe to wipe.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{self, Bed, Disks, assets};
use holdfast_tests::load::Load;
use holdfast_tests::service::HOLD;
use holdfast_tests::site::{Member, Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::json;

/// The timeout of a proof or of Garage's next retry of a block, with short waits on a busy machine.
const LONG: Duration = Duration::from_secs(600);
const STEP_TIMEOUT: Duration = Duration::from_secs(300);
/// Too large for Garage to store inline, so each object has one block.
const OBJECT: usize = 40_000;

const OUT_OF_SERVICE: &str = "NodeLocalOutOfService";
const REPLICATED: &str = "FullyReplicated";

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(Soak, a_member_is_not_taken_out_of_service_while_another_misses_writes),
            test!(Soak, a_disk_is_not_safe_any_more_when_another_member_lacks_a_block),
        ],
    )
}

fn site() -> Site {
    let mut site = Site::new(assets::GARAGE);
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "5s"}});
    site
}

/// The data disk of kn-3 refuses new blocks, which neither health nor the disk watcher shows, and a hold of kn-1 is asked for at once.
async fn a_member_is_not_taken_out_of_service_while_another_misses_writes(bed: Arc<Bed>) -> TestResult {
    bed.ensure_operator().await?;
    let site = site();
    site.bring_up(&bed).await?;
    let members = site.members(&bed).await?;
    let load = Load::new(Arc::new(site.store(&members, "writes").await?));
    load.write(10, OBJECT).await?;
    site.verify(&bed, "before-the-disk-refuses-blocks", LONG).await?;

    let data = site.pools[0].data();
    bed.disks.refuse_blocks("kn-3", &data, true)?;
    load.write(40, OBJECT).await?;
    site.annotate(&bed, HOLD, Some("fast/kn-1")).await?;
    site.wait_reason(&bed, OUT_OF_SERVICE, "WaitingForProof", STEP_TIMEOUT).await?;
    assert_eq!(site.admin_get(&members[0], "GetClusterHealth").await?["status"], "healthy");
    // Two RPC timeouts later Garage itself says what is missing.
    site.wait_reason(&bed, REPLICATED, "BlockErrors", STEP_TIMEOUT).await?;
    let runs = |members: &[Member]| members.iter().map(|member| member.uid.clone()).collect::<Vec<_>>();
    assert_eq!(runs(&site.members(&bed).await?), runs(&members), "a member went");
    assert_eq!(bed.disks.blocks("kn-3", &data)?.len(), 10);

    // After the fix, the hold continues automatically, and both remaining disks have every block.
    bed.disks.refuse_blocks("kn-3", &data, false)?;
    site.wait_reason(&bed, OUT_OF_SERVICE, "SafeToService", LONG).await?;
    for node in ["kn-2", "kn-3"] {
        assert_eq!(bed.disks.blocks(node, &data)?.len(), 50, "{node}");
    }
    Ok(())
}

/// The same disk refuses blocks again, and one of its blocks is gone.
async fn a_disk_is_not_safe_any_more_when_another_member_lacks_a_block(bed: Arc<Bed>) -> TestResult {
    let site = site();
    let data = site.pools[0].data();
    let member = site.member(&bed, "kn-3").await?;
    Disks::remove_block(&bed.disks.blocks("kn-3", &data)?[0])?;
    bed.disks.refuse_blocks("kn-3", &data, true)?;
    site.admin_post(&member, "LaunchRepairOperation?node=self", json!({"repairType": "blocks"})).await?;
    let reported = site.wait_reason(&bed, OUT_OF_SERVICE, "WaitingForCopies", STEP_TIMEOUT).await?;
    let id = site.identity(&bed, "kn-3").await?;
    assert!(reported["message"].as_str().unwrap_or_default().contains(&id[..16]), "{reported}");
    assert_eq!(reported["status"], "False");

    bed.disks.refuse_blocks("kn-3", &data, false)?;
    site.wait_reason(&bed, OUT_OF_SERVICE, "SafeToService", LONG).await?;
    assert_eq!(bed.disks.blocks("kn-3", &data)?.len(), 50);
    site.annotate(&bed, HOLD, None).await?;
    site.wait_reason(&bed, OUT_OF_SERVICE, "InService", STEP_TIMEOUT).await?;
    assert_ne!(condition(&site.get(&bed.client).await?.data, REPLICATED)["status"], "True");
    Ok(())
}
