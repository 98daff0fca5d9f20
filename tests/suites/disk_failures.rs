//! Each kind of disk failure, on its own site: the member is held without a proof, the others are verified, the disk is swapped,
//! and every object is read back. `make soak` runs it.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::{self, Bed, Disks, assets};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::service::{REPLACE, VERIFY};
use holdfast_tests::site::{Member, Pool, Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::{Error, test};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

/// The timeout of a proof, with short waits on a busy machine.
const PROOF: Duration = Duration::from_mins(15);
/// The timeout of one step of a hold or a refill.
const STEP_TIMEOUT: Duration = Duration::from_secs(400);
/// Too large for Garage to store inline, so each object has one block.
const OBJECT: usize = 40_000;
const OBJECTS: u64 = 40;

const OUT_OF_SERVICE: &str = "NodeLocalOutOfService";
const REPLICATED: &str = "FullyReplicated";

pub(crate) fn suite() -> Suite {
    Suite::parallel(
        bed::Options::default(),
        3,
        vec![
            test!(Soak, a_data_disk_turns_read_only_on_the_oldest_garage),
            test!(Soak, a_data_disk_is_gone_under_a_garage_with_sqlite),
            test!(Soak, a_member_ends_at_every_start),
            test!(Soak, with_factor_2_a_member_ends_at_every_start),
            test!(Soak, the_broken_member_has_the_only_copies_of_some_blocks),
            test!(Soak, a_full_disk_is_copied_to_a_larger_one),
        ],
    )
}

/// A proven site on its own machines, with its objects on all of them.
async fn ensure_site(
    bed: &Arc<Bed>,
    number: usize,
    garage: &str,
    spec: &Value,
) -> Result<(Site, Load), Box<dyn std::error::Error + Send + Sync>> {
    Box::pin(bed.ensure_operator()).await?;
    let mut site = Site::new(garage);
    (site.namespace, site.name) = (format!("objects-{number}"), format!("site-{number}"));
    let members = spec["replication"]["factor"].as_u64().unwrap_or(3);
    let nodes: Vec<String> = (1..=members).map(|node| format!("kn-{number}{node}")).collect();
    let nodes: Vec<&str> = nodes.iter().map(String::as_str).collect();
    site.pools = vec![Pool::new(&format!("fast-{number}"), &nodes)];
    site.spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "10s"}});
    for (field, value) in spec.as_object().into_iter().flatten() {
        site.spec[field] = value.clone();
    }
    site.bring_up(bed).await?;
    let members = site.members(bed).await?;
    let load = Load::new(Arc::new(site.store(&members[..1], "night").await?));
    load.write(OBJECTS, OBJECT).await?;
    site.verify(bed, "before-the-night", PROOF).await?;
    Ok((site, load))
}

/// The last member of a site, whose disk breaks.
fn broken(site: &Site) -> String {
    site.nodes().pop().unwrap()
}

/// Runs the plugin in the site's namespace.
async fn run_plugin(bed: &Bed, site: &Site, words: &str) -> Result<(Option<i32>, String), Error> {
    let mut line: Vec<&str> = words.split(' ').collect();
    line.extend(["-n", &site.namespace]);
    let output = bed.plugin(&line).await?;
    Ok((output.code, output.out + &output.err))
}

/// Follows the runbook for a dead disk until the member has stopped. If the earlier proof is still valid, the others have all data,
/// and the disk may be wiped immediately.
async fn held(bed: &Bed, site: &Site) -> TestResult {
    let node = broken(site);
    let (code, output) =
        run_plugin(bed, site, &format!("hold {} {node} --unverified --yes", site.name)).await?;
    assert_eq!(code, Some(0), "{output}");
    let (code, output) =
        run_plugin(bed, site, &format!("wait {} --for hold --timeout 6m", site.name)).await?;
    let known = [(Some(3), "Stopped"), (Some(0), "SafeToService")];
    assert!(
        known.iter().any(|(ended, reason)| code == *ended && output.contains(reason)),
        "{code:?} {output}"
    );
    Ok(())
}

/// The rest of the runbook: new disks, a new identity, a proof, and every object from the new member itself.
async fn swapped(bed: &Bed, site: &Site, load: &Load) -> TestResult {
    let node = broken(site);
    let old = site.identity(bed, &node).await?;
    site.swap_disks(bed, &node)?;
    let (code, output) = run_plugin(bed, site, &format!("release {}", site.name)).await?;
    assert_eq!(code, Some(0), "{output}");
    site.wait_reason(bed, OUT_OF_SERVICE, "DifferentIdentity", STEP_TIMEOUT).await?;
    site.annotate(bed, REPLACE, Some(&format!("{}/{node}/{old}", site.pools[0].name))).await?;
    if site.nodes().len() == 2 {
        settle_manually(bed, site, &old).await?;
    }
    site.wait_reason(bed, "NodeLocalIdentityReplaced", "Replaced", STEP_TIMEOUT).await?;
    everything_is_there(bed, site, load).await
}

/// The runbook's section on two members.
async fn settle_manually(bed: &Bed, site: &Site, old: &str) -> TestResult {
    site.wait(bed, "the way out with two members", STEP_TIMEOUT, |object| {
        let reported = condition(object, "NodeLocalIdentityReplaced");
        let has_advice =
            reported["message"].as_str().is_some_and(|message| message.contains("'With two members'"));
        if has_advice { Ok(()) } else { Err(reported.to_string()) }
    })
    .await?;
    let members = site.members(bed).await?;
    let [other, new] = members.as_slice() else { return Err(format!("{members:?}").into()) };
    let layout = site.admin_get(other, "GetClusterLayout").await?;
    let mut role =
        layout["roles"].as_array().into_iter().flatten().find(|role| role["id"] == old).unwrap().clone();
    role["id"] = site.admin_get(new, "GetNodeInfo?node=self").await?["success"]
        .as_object()
        .unwrap()
        .keys()
        .next()
        .unwrap()
        .as_str()
        .into();
    site.admin_post(other, "UpdateClusterLayout", json!({"roles": [role, {"id": old, "remove": true}]}))
        .await?;
    let version = layout["version"].as_u64().unwrap() + 1;
    site.admin_post(other, "ApplyClusterLayout", json!({"version": version})).await?;
    site.admin_post(
        other,
        "ClusterLayoutSkipDeadNodes",
        json!({"version": version, "allowMissingData": true}),
    )
    .await?;
    Ok(())
}

async fn everything_is_there(bed: &Bed, site: &Site, load: &Load) -> TestResult {
    site.verify(bed, "after-the-night", PROOF).await?;
    let back = site.member(bed, &broken(site)).await?;
    load.store().set_endpoints(&[back.s3()]);
    assert!(load.verify().await? >= usize::try_from(OBJECTS)?);
    Ok(())
}

async fn others_are_proven(bed: &Bed, site: &Site) -> TestResult {
    site.annotate(bed, VERIFY, Some("the-others")).await?;
    site.wait_reason(bed, REPLICATED, "Partial", PROOF).await?;
    site.wait_reason(bed, OUT_OF_SERVICE, "SafeToService", STEP_TIMEOUT).await?;
    Ok(())
}

async fn a_data_disk_turns_read_only_on_the_oldest_garage(bed: Arc<Bed>) -> TestResult {
    assets::garage(assets::OLDEST_GARAGE)?;
    let (site, mut load) = ensure_site(&bed, 1, assets::OLDEST_GARAGE, &Value::Null).await?;
    bed.disks.read_only(&broken(&site), &site.pools[0].data(), true)?;
    load.run(Pace { writers: 1, object_size: OBJECT, pause: Duration::from_millis(200) });
    held(&bed, &site).await?;
    others_are_proven(&bed, &site).await?;
    let report = load.stop().await;
    assert!(report.failures.is_empty(), "{:?}", report.failures);
    swapped(&bed, &site, &load).await
}

async fn a_data_disk_is_gone_under_a_garage_with_sqlite(bed: Arc<Bed>) -> TestResult {
    let sqlite = json!({"database": {"engine": "sqlite"}});
    let (site, mut load) = ensure_site(&bed, 2, assets::GARAGE, &sqlite).await?;
    let member = site.member(&bed, &broken(&site)).await?;
    load.run(Pace { writers: 1, object_size: OBJECT, pause: Duration::from_millis(200) });
    let pid = bed.agent(&member.node)?.pid_of(&site.namespace, &member.pod);
    Disks::unmount_in_pod(pid.expect("it runs"), "/data/data")?;
    bed.disks.unmount(&member.node, &site.pools[0].data())?;
    held(&bed, &site).await?;
    others_are_proven(&bed, &site).await?;
    let report = load.stop().await;
    assert!(report.failures.is_empty(), "{:?}", report.failures);
    bed.disks.mount_marked(&member.node, &site.pools[0].data(), site.pools[0].data_size)?;
    swapped(&bed, &site, &load).await
}

async fn a_member_ends_at_every_start(bed: Arc<Bed>) -> TestResult {
    ends_at_every_start(&bed, 3, &Value::Null).await
}

/// One member remains, so writes fail until the disk is swapped.
async fn with_factor_2_a_member_ends_at_every_start(bed: Arc<Bed>) -> TestResult {
    ends_at_every_start(&bed, 5, &json!({"replication": {"factor": 2}})).await
}

async fn ends_at_every_start(bed: &Arc<Bed>, number: usize, spec: &Value) -> TestResult {
    let members = spec["replication"]["factor"].as_u64().unwrap_or(3);
    let (site, load) = ensure_site(bed, number, assets::GARAGE, spec).await?;
    let member = site.member(bed, &broken(&site)).await?;
    let database = format!("{}/db.lmdb/data.mdb", site.pools[0].metadata());
    std::fs::write(bed.disks.path(&member.node, &database), "no database")?;
    bed.agent(&member.node)?.signal(&site.namespace, &member.pod, Signal::SIGKILL)?;
    held(bed, &site).await?;
    if members == 2 {
        // The remaining member has no peer to be compared with, so the runbook keeps the old disk.
        site.annotate(bed, VERIFY, Some("the-other")).await?;
        site.wait(bed, "what cannot be proven", STEP_TIMEOUT, |object| {
            let reported = condition(object, REPLICATED);
            let named = reported["message"].as_str().is_some_and(|message| message.contains("two copies"));
            if named { Ok(()) } else { Err(reported.to_string()) }
        })
        .await?;
    } else {
        others_are_proven(bed, &site).await?;
    }
    swapped(bed, &site, &load).await
}

async fn the_broken_member_has_the_only_copies_of_some_blocks(bed: Arc<Bed>) -> TestResult {
    let (site, load) = ensure_site(&bed, 4, assets::GARAGE, &Value::Null).await?;
    let (node, data) = (broken(&site), site.pools[0].data());
    held(&bed, &site).await?;
    let kept = bed.disks.blocks(&node, &data)?;
    let others: Vec<Member> =
        site.members(&bed).await?.into_iter().filter(|member| member.node != node).collect();
    for member in &others {
        for block in bed.disks.blocks(&member.node, &data)?.iter().take(3) {
            Disks::remove_block(block)?;
        }
    }

    // The disk must not be wiped, and the condition reports the number of affected blocks.
    site.annotate(&bed, VERIFY, Some("the-others")).await?;
    let errors = site.wait_reason(&bed, REPLICATED, "BlockErrors", PROOF).await?;
    assert!(errors["message"].as_str().is_some_and(|message| message.contains('3')), "{errors}");
    assert_ne!(condition(&site.get(&bed.client).await?.data, OUT_OF_SERVICE)["status"], "True");

    // It returns with the blocks that no other member has.
    assert_eq!(bed.disks.blocks(&node, &data)?, kept);
    let (code, message) = run_plugin(&bed, &site, &format!("release {}", site.name)).await?;
    assert_eq!(code, Some(0), "{message}");
    site.wait_reason(&bed, OUT_OF_SERVICE, "InService", STEP_TIMEOUT).await?;
    everything_is_there(&bed, &site, &load).await
}

/// Follows 'A disk is full' for the case in which nothing can be deleted.
async fn a_full_disk_is_copied_to_a_larger_one(bed: Arc<Bed>) -> TestResult {
    let (site, mut load) = ensure_site(&bed, 6, assets::GARAGE, &Value::Null).await?;
    let (node, data) = (broken(&site), site.pools[0].data());
    bed.disks.fill(&node, &data, 0)?;
    load.run(Pace { writers: 1, object_size: OBJECT, pause: Duration::from_millis(200) });
    site.wait(&bed, "the node without free space", STEP_TIMEOUT, |object| {
        let reported = condition(object, REPLICATED);
        if reported["status"] == "True" { Err(reported.to_string()) } else { Ok(()) }
    })
    .await?;
    held(&bed, &site).await?;
    bed.disks.copy_to(&node, &data, 2 * site.pools[0].data_size)?;
    let (code, reported) = run_plugin(&bed, &site, &format!("release {}", site.name)).await?;
    assert_eq!(code, Some(0), "{reported}");
    site.wait_reason(&bed, OUT_OF_SERVICE, "InService", STEP_TIMEOUT).await?;
    let report = load.stop().await;
    assert!(report.failures.is_empty(), "{:?}", report.failures);
    everything_is_there(&bed, &site, &load).await
}
