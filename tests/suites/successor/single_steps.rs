//! The steps of the manual for members that get no successor.

use std::sync::Arc;

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::site::{Pool, Site};
use holdfast_tests::suite::TestResult;
use serde_json::json;

use super::fixture::{self, Fixture, site};
use crate::steps::{Result, eventually, manual};

const PAGE: &str = "runbook-one-or-two-copies.md";
const SECTION: &str = "Without the default group";

/// Expects the refusal that points to these steps, and takes them once the new member is declared.
async fn follow(
    site: &mut Fixture,
    old: &str,
    declare: impl AsyncFnOnce(&Fixture) -> Result<()>,
) -> Result<()> {
    let refusal = site.admin.run(&format!("replace-disk {old} --yes"), 3).await?;
    assert!(refusal.contains(&format!("'{SECTION}'")), "{refusal}");
    // The manual has clients restarted, because a removed member answers 403 on the connections that they keep.
    site.finish().await?;
    site.with_new_connections(async |site| {
        declare(site).await?;
        remove(site, old).await
    })
    .await
}

async fn remove(site: &Fixture, old: &str) -> Result<()> {
    let (bed, own) = (&site.admin.bed, &site.admin.site);
    let script = manual(PAGE, SECTION)?
        .concat()
        .replace("-n objects", &format!("-n {}", own.namespace))
        .replace("OLD", old);
    eventually("the new member has its role", async || {
        let roles = own.role_ids(own.members(bed).await?.first().ok_or("no member runs")?).await?;
        if roles.len() == 2 { Ok(()) } else { Err("not yet".into()) }
    })
    .await?;
    eventually("the steps succeed", async || Ok(bed.shell(&script).await?)).await?;
    assert_eq!(own.members(bed).await?.len(), 1);
    Ok(())
}

pub(crate) async fn the_manual_replaces_the_only_member_of_a_pool(bed: Arc<Bed>) -> TestResult {
    let spec = json!({"replication": {"factor": 1}, "network": {"rpcTimeout": "10s"}});
    let pool = Pool::new("slow", &["pool-1"]);
    let declared =
        Site { namespace: "pool".to_owned(), pools: vec![pool.clone()], spec, ..Site::new(assets::GARAGE) };
    let grown = Site { pools: vec![Pool::new("slow", &["pool-2"])], ..declared.clone() };
    let mut site = Fixture::new(&bed, declared).await?;
    follow(&mut site, "slow/pool-1", async |site| fixture::prepare(&site.admin.bed, &grown).await).await?;
    bed.disks.wipe("pool-1", &pool.data())?;
    site.admin.read_back_from_members(&site.stored).await
}

pub(crate) async fn the_manual_replaces_a_hand_written_member(bed: Arc<Bed>) -> TestResult {
    let mut site = Fixture::new(&bed, site("written", 1, 1)).await?;
    site.admin.site.spec["layoutPolicy"] = "Manual".into();
    site.apply(json!({})).await?;
    site.add_volumes("written-1", "ssd", "ssd").await?;
    let mut storage = json!({});
    for (volume, size) in claims::VOLUMES {
        storage[volume] = json!({"size": format!("{size}Gi"), "storageClassName": "ssd"});
    }
    let node = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode", "metadata": {"name": "on-ssd", "namespace": "written"},
        "spec": {"clusterRef": {"name": "site-a"}, "zone": "rack-1", "capacity": "5Gi", "storage": storage}});
    let declare = async |site: &Fixture| {
        eventually("the GarageNode is admitted", async || {
            Ok(site.admin.bed.apply(&node.to_string()).await.map(drop)?)
        })
        .await
    };
    follow(&mut site, super::MEMBER, declare).await?;
    site.wipe("written-1", FIRST)?;
    site.admin.read_back_from_members(&site.stored).await
}
