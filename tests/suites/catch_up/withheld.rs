//! The events after which one table sync is not enough.

use std::sync::Arc;

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::Load;
use holdfast_tests::repairs::Launches;
use holdfast_tests::site::{condition, garage_image};
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::fixture::{Fixture, LONG, SIZE, remaining};
use crate::kubelet_claims::SECOND;
use crate::rollouts::{images, on_own_nodes};
use crate::steps::{Admin, Result, WITHIN, eventually};

/// The condition names the cause, also after the sender of the writes and the operator have restarted, and is never `QuorumIntact`.
async fn withholds(site: &Fixture, cause: &str, event: impl Future<Output = TestResult>) -> TestResult {
    site.load.store().use_members([&site.member(0).await?]);
    let steps = async {
        event.await?;
        site.says(cause).await?;
        site.restart(0).await?;
        site.restart_operator().await?;
        site.until("the next round to end", |it, status| {
            let history = &status["catchUp"]["history"];
            let has_no_round =
                history["round"].is_null() && it["message"].to_string().contains("at least until");
            it["message"].to_string().contains(cause)
                && (has_no_round || history["round"]["stage"] == "Ended")
        })
        .await
    };
    tokio::select! {
        ended = Box::pin(steps) => ended.map(drop),
        wrong = site.until("the steps to end", |it, _| it["reason"] == "QuorumIntact") => panic!("{}", wrong?),
    }
}

/// A site whose queues keep a write for ten minutes. Empty queues would end some doubts before the steps of [`withholds`] do.
async fn with_slow_checks(bed: &Arc<Bed>, name: &str, mut spec: Value) -> Result<Fixture> {
    spec["network"] = json!({"rpcTimeout": "300s"});
    Fixture::with(bed, name, assets::GARAGE, spec).await
}

pub(crate) async fn a_new_identity_withholds_the_stop(bed: Arc<Bed>) -> TestResult {
    let site = Fixture::new(&bed, "identity").await?;
    let replace = Box::pin(async {
        let admin = &site.admin;
        let member = admin.member_on(site.node(2)).await?;
        claims::add_volumes(&bed, site.node(2), SECOND).await?;
        let request = format!("{member}/{}", admin.site.identity(&bed, &member).await?);
        admin.apply_annotation("replace-disk-request", Some(&request)).await?;
        admin.site.wait_condition(&bed, "NodeLocalIdentityReplaced", "True", LONG).await?;
        Ok(site.load.write(5, SIZE).await?)
    });
    withholds(&site, "held or replaced", replace).await?;
    site.end().await
}

pub(crate) async fn a_hold_withholds_the_stop(bed: Arc<Bed>) -> TestResult {
    let site = Fixture::new(&bed, "hold").await?;
    site.prove("proof of an empty site").await?;
    withholds(&site, "held or replaced", async {
        site.admin.run(&format!("hold {}", site.node(2)), 0).await?;
        site.admin.wait_for("hold").await?;
        remaining(&site.admin).await?;
        site.admin.run("release", 0).await.map(drop)
    })
    .await?;
    site.end().await
}

pub(crate) async fn no_stop_is_allowed_while_a_member_accepts_a_deleted_key(bed: Arc<Bed>) -> TestResult {
    let site = Fixture::new(&bed, "key").await?;
    let (other, store) = (site.stop(2).await?.remove(0), site.load.store());
    site.admin.site.admin_post(&other, &format!("DeleteKey?id={}", store.key_id()), json!({})).await?;
    site.start(2).await?;
    site.restart_operator().await?;
    let returned = site.member(2).await?;
    let has_clients = eventually("the member gets clients", async || {
        if site.admin.site.endpoints(&bed).await?.contains(&returned.ip) {
            Ok(())
        } else {
            Err("it has none".into())
        }
    });
    tokio::select! {
        allowed = site.until_allowed() => drop(allowed?),
        served = has_clients => served?,
    }
    let refusal = store.get_at(returned.s3(), "any").await.expect_err("there is no such object");
    assert!(refusal.to_string().contains("403"), "{refusal}");
    site.until_allowed().await?;
    site.end().await
}

pub(crate) async fn a_member_that_returns_and_refuses_blocks_withholds_the_stop(bed: Arc<Bed>) -> TestResult {
    let site = Fixture::new(&bed, "refusing").await?;
    site.stop(2).await?;
    site.load.write(20, SIZE).await?;
    bed.disks.refuse_blocks(site.node(2), &Fixture::data(), true)?;
    site.start(2).await?;
    let answer =
        site.until("the checks", |it, _| it["status"] == "True" || it["reason"] == "BlocksMissing").await?;
    assert_eq!(answer["reason"], "BlocksMissing");
    bed.disks.refuse_blocks(site.node(2), &Fixture::data(), false)?;
    site.vanish(2).await?;
    site.until("the outage", |it, _| it["reason"] == "NodeAway").await?;
    site.start(2).await?;
    site.until_allowed().await?;
    assert_eq!(bed.disks.blocks(site.node(2), &Fixture::data())?.len(), 20);
    site.end().await
}

pub(crate) async fn another_file_system_withholds_the_stop(bed: Arc<Bed>) -> TestResult {
    let site = Fixture::new(&bed, "file-system").await?;
    withholds(&site, "file system has changed", async {
        site.vanish(2).await?;
        bed.disks.copy_to(site.node(2), &Fixture::data(), 8 << 30)?;
        site.start(2).await
    })
    .await?;
    site.end().await
}

pub(crate) async fn lost_metadata_withholds_the_stop(bed: Arc<Bed>) -> TestResult {
    let site = Fixture::new(&bed, "metadata").await?;
    site.load.write(100, SIZE).await?;
    site.until("the databases to be recorded", |_, status| {
        (0..3).all(|index| status["redundancy"]["databases"][index]["intact"]["blocks"].as_u64() > Some(30))
    })
    .await?;
    withholds(&site, "may have lost metadata", async {
        site.vanish(2).await?;
        bed.disks.put_aside(site.node(2), &format!("{}/db.lmdb", claims::path(FIRST, "metadata")))?;
        site.start(2).await
    })
    .await?;
    site.end().await
}

pub(crate) async fn a_full_disk_withholds_the_stop(bed: Arc<Bed>) -> TestResult {
    let site = Fixture::new(&bed, "full").await?;
    withholds(&site, "a disk was full", async {
        bed.disks.fill(site.node(2), &Fixture::data(), 1 << 20)?;
        site.says("has no free space").await?;
        Ok(bed.disks.free(site.node(2), &Fixture::data())?)
    })
    .await?;
    site.end().await
}

pub(crate) async fn a_refused_write_withholds_the_stop(bed: Arc<Bed>) -> TestResult {
    let site = with_slow_checks(&bed, "refused", json!({})).await?;
    withholds(&site, "has refused a write", async {
        bed.disks.refuse_blocks(site.node(2), &Fixture::data(), true)?;
        Ok(site.load.write(5, SIZE).await?)
    })
    .await?;
    site.end().await
}

pub(crate) async fn a_changed_layout_withholds_the_stop(bed: Arc<Bed>) -> TestResult {
    let site = with_slow_checks(&bed, "layout", json!({})).await?;
    withholds(&site, "the layout is new or has changed", async {
        site.load.write(5, SIZE).await?;
        site.admin.edit(json!({"storage": {"capacityReservePercent": 10}})).await?;
        site.says("layout").await?;
        Ok(bed.wait_until_idle(&site.admin.site, WITHIN).await?)
    })
    .await?;
    site.end().await
}

pub(crate) async fn another_mode_withholds_the_stop(bed: Arc<Bed>) -> TestResult {
    let spec = json!({"replication": {"consistencyMode": "degraded"}});
    let site = with_slow_checks(&bed, "mode", spec).await?;
    withholds(&site, "another consistencyMode", async {
        site.load.write(5, SIZE).await?;
        site.restart(2).await
    })
    .await?;
    site.end().await
}

pub(crate) async fn a_member_that_crashes_on_a_new_version_stops_the_rollout(bed: Arc<Bed>) -> TestResult {
    const CAUSE: &str = "may crash again";
    let site = Fixture::with(&bed, "crash", assets::OLDEST_GARAGE, json!({})).await?;
    let image = garage_image(assets::GARAGE);
    let upgraded = async || {
        let lines = images(&bed, &site.admin.site).await?;
        Result::Ok(
            (0..3).filter(|it| lines.contains(&format!("{} {image}", site.node(*it)))).collect::<Vec<_>>(),
        )
    };
    site.admin.edit(json!({"image": image})).await?;
    site.until("the first member to return", |it, status| {
        status["memberRollout"]["member"]["phase"] == "Returning" && it["reason"] == "CatchingUp"
    })
    .await?;
    let first = upgraded().await?;
    withholds(&site, CAUSE, site.restart(first[0])).await?;
    let object = site.admin.site.get(&bed.client).await?.data;
    let rollout = condition(&object, "StorageRolloutReady");
    assert!(rollout["message"].to_string().contains(CAUSE), "{rollout}");
    assert_eq!((first.len(), upgraded().await?), (1, first));
    site.end().await
}

/// The site is catching up when its record is created, as after an upgrade from a release that waited for the timers.
pub(crate) async fn neither_the_field_nor_a_new_operator_launches_or_restarts_anything(
    bed: Arc<Bed>,
) -> TestResult {
    let site = on_own_nodes(&bed, "upgraded", assets::GARAGE, json!({"catchUp": "Timers"})).await?;
    let load = Load::new(Arc::new(site.store(&site.members(&bed).await?, "objects").await?));
    let site = Fixture { admin: Admin { bed: bed.clone(), site }, load };
    site.load.write(5, SIZE).await?;
    site.says("spec.catchUp: Evidence shortens").await?;
    site.says("at least until").await?;
    let pods = "get pods -o jsonpath={.items[*].metadata.uid}";
    let before = site.admin.kubectl(pods).await?;
    site.admin.kubectl(r#"patch garageclusters.v1beta1.garage.rajsingh.info site-a --type=merge -p {"spec":{"catchUp":null}}"#).await?;
    site.restart_operator().await?;
    site.says("began to collect evidence").await?;
    bed.wait_until_idle(&site.admin.site, WITHIN).await?;
    site.admin.site.wait_reason(&bed, "StorageRolloutReady", "Converged", WITHIN).await?;
    assert_eq!(
        (site.admin.site.launches(&bed)?, site.admin.kubectl(pods).await?),
        (Launches::default(), before)
    );
    site.end().await
}
