//! Members on claims. Each test works on another member, so each can run without the others.

use std::sync::Arc;

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::Pace;
use holdfast_tests::plugin::Running;
use holdfast_tests::site::{Member, Site, condition};
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::{OBJECTS, write};
use crate::gateways::{self, Clients, beside};
use crate::steps::{Admin, Result, WITHIN, eventually};

const CONDITION: &str = "DiskReplaced";
const REQUEST: &str = "replace-disk-request";

pub(crate) async fn admin(bed: &Arc<Bed>) -> Result<Admin> {
    let mut site = Site::on_claims(assets::GARAGE);
    site.spec = json!({"network": {"rpcTimeout": "10s"}});
    Admin::with_site_up(bed, site).await
}

async fn annotations(admin: &Admin) -> Result<String> {
    admin.kubectl("get garagecluster site-a -o jsonpath={.metadata.annotations}").await
}

pub(crate) async fn a_mistake_is_refused_before_anything_is_changed(bed: Arc<Bed>) -> TestResult {
    let admin = admin(&bed).await?;
    // The operator records the credentials in annotations after the site is up.
    admin.kubectl(r"wait garagecluster/site-a --timeout=10m --for=jsonpath={.metadata.annotations.garage\.rajsingh\.info/static-credentials-sources}").await?;
    let (member, before) = (admin.member_on("kn-2").await?, annotations(&admin).await?);
    for (flags, code, words) in [
        ("kn-9 --yes", 1, "its members are"),
        ("kn-2", 3, "add --yes"),
        ("kn-2 --yes --new data-3", 2, "it has metadata, data"),
        ("kn-2 --yes --to-node kn-9", 1, "no such Node"),
        ("kn-2 --yes --to-node kn-3", 3, "would fail together"),
        ("kn-2 --yes --node-is-off", 3, "is Ready"),
        ("kn-2 --yes --pause --swapped", 2, "not out of service yet"),
        ("kn-2 --cancel --yes", 5, "no disk replacement to cancel"),
        ("kn-2 --dry-run", 0, "0 of the 2 free PersistentVolumes"),
    ] {
        let output = admin.run(&format!("replace-disk {flags}"), code).await?;
        assert!(output.contains(words), "{flags}: {output}");
    }
    // The namespace has one site, so it need not be named.
    let plan = bed.plugin(&["replace-disk", "-n", "objects", &member, "--dry-run"]).await?;
    assert!(plan.out.contains("The disk works") && plan.out.contains("kn-2-first-data"), "{plan:?}");
    assert_eq!(annotations(&admin).await?, before);
    Ok(())
}

/// The record with which the plugin of the last release began a replacement. The operator leaves it alone.
async fn an_earlier_replacement_stays_paused(admin: &Admin, member: &str, identity: &str) -> Result<()> {
    let (Admin { bed, site }, at) = (admin, "2026-01-02T03:00:00Z");
    let record = json!({"siteUid": site.get(&bed.client).await?.metadata.uid, "member": member, "identity": identity, "node": "kn-2",
        "new": "all", "toNode": null, "image": "busybox:1.37", "onSystemDisk": [], "unverified": false, "oneCopy": false, "pause": false,
        "swapped": false, "wasHeld": false, "startedAt": at, "first": "Verify", "step": "Verify", "stepSince": at, "verifiedBefore": null,
        "proofSeconds": null, "holdStartedAt": null, "oldVolumes": {}});
    site.annotate(bed, "garage.rajsingh.info/replace-disk", Some(&record.to_string())).await?;
    site.wait_reason(bed, CONDITION, "Paused", WITHIN).await?;
    bed.wait_until_idle(site, WITHIN).await?;
    assert_eq!(admin.replacement().await?, record);
    let on_a_terminal = |flags: &[&str]| {
        Running::on_a_terminal(bed, &[&["status", "-n", "objects", "site-a"], flags].concat())
    };
    let (short, long) = (on_a_terminal(&[])?, on_a_terminal(&["--view", "long"])?);
    for output in [admin.run("status", 0).await?, long.ends(0).await?] {
        assert!(output.contains("open     replace-disk: Paused"), "{output}");
    }
    let short = short.ends(0).await?;
    assert!(short.contains("\nClients served:") && short.contains("DiskReplaced=False Paused"), "{short}");
    admin.run("cancel --yes", 0).await?;
    admin.run("cancel --yes", 5).await?;
    // The operator removes the record a reconcile after the cancellation, unless a new request has arrived by then.
    eventually("the record is removed", async || {
        let record = admin.replacement().await?;
        if record.is_null() { Ok(()) } else { Err(record.to_string().into()) }
    })
    .await
}

pub(crate) async fn a_replacement_from_git_ends_although_the_operator_is_killed_at_each_step(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = admin(&bed).await?;
    let (site, member) = (&admin.site, admin.member_on("kn-2").await?);
    let (identity, mut load) = (site.identity(&bed, &member).await?, write(&admin, "killed", 40_000).await?);
    let others: Vec<Member> = site.members(&bed).await?.into_iter().filter(|it| it.node != "kn-2").collect();
    load.store().use_members(&others);
    load.run(Pace { object_size: 2_000, pause: std::time::Duration::from_millis(500), writers: 1 });
    beside::scale(&admin, 1).await?;
    gateways::serving(&admin, 1).await?;
    let store = site.store(&site.gateways(&bed).await?, "through-a-gateway").await?;
    let clients = Clients::start(&admin, beside::SERVICE, &store).await?;
    let version = site.admin_get(&others[0], "GetClusterLayout").await?["version"].as_i64().unwrap();
    // The scheduler could also take the set on kn-4. The old volumes would be erased with their claims.
    bed.add_node("kn-5", &[]).await?;
    claims::add_volumes(&bed, "kn-4", FIRST).await?;
    let erase = r#"{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}"#;
    admin.kubectl(&format!("patch persistentvolume kn-2-first-data --patch {erase}")).await?;

    an_earlier_replacement_stays_paused(&admin, &member, &identity).await?;

    let stale = admin.apply_annotation(REQUEST, Some(&format!("{member}/{}", "ab".repeat(32)))).await;
    assert!(stale.unwrap_err().to_string().contains("the current identity is"));
    let request = format!("{member}/{identity} to-node=kn-5");
    admin.apply_annotation(REQUEST, Some(&request)).await?;
    let message =
        r#"get garagecluster site-a -o jsonpath={.status.conditions[?(@.type=="DiskReplaced")].message}"#;
    let first = eventually("the plan is checked", async || {
        let message = admin.kubectl(message).await?;
        if message.contains("PersistentVolume") { Ok(message) } else { Err(message.into()) }
    })
    .await?;
    assert!(first.contains("stays in service") && first.contains("on Node kn-5"), "{first}");
    claims::add_volumes(&bed, "kn-5", FIRST).await?;
    // The operator may not change the volume, so it still does not begin.
    let waits = site.wait_reason(&bed, CONDITION, "NeedsPermission", WITHIN).await?["message"].to_string();
    assert!(waits.contains("kn-2-first-data") && waits.contains("diskReplacement.patchVolumes"), "{waits}");
    assert!(admin.replacement().await?.is_null());
    admin
        .kubectl(&format!(
            "patch persistentvolume kn-2-first-data --patch {}",
            erase.replace("Delete", "Retain")
        ))
        .await?;

    let steps = admin.kill_operator_at_each_step(CONDITION, "Completed").await?;
    assert_eq!(steps, ["Verify", "Hold", "SetAside", "NewDisks", "Release", "Replace", "Refill", "Done"]);
    admin.wait_for("replace-disk").await?;
    admin.kept(&["kn-2-first-data", "kn-2-first-metadata"], "MayBeDeleted").await?;
    // The result does not answer a request for something else, and a request that returns begins nothing.
    admin.apply_annotation(REQUEST, Some(&format!("{request} pause"))).await?;
    site.wait_reason(&bed, CONDITION, "Spent", WITHIN).await?;
    admin.run("wait --for replace-disk", 5).await?;
    admin.apply_annotation(REQUEST, None).await?;
    assert_eq!(site.claim_member(&bed, &member).await?.node, "kn-5");
    assert_ne!(site.identity(&bed, &member).await?, identity);
    assert_eq!(site.admin_get(&others[0], "GetClusterLayout").await?["version"], version + 1);
    clients.finish().await?;
    for node in ["kn-2", "kn-5"] {
        assert_eq!(bed.disks.blocks(node, &claims::path(FIRST, "data"))?.len(), OBJECTS, "on {node}");
    }
    let report = load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    admin.kubectl("delete persistentvolume kn-4-first-data kn-4-first-metadata").await?;
    admin.read_back_from_members(&load).await
}

/// Only a member that is stopped already loses its claims before there are new volumes.
async fn stop(admin: &Admin, member: &str) -> Result<()> {
    eventually("the hold is admitted", async || {
        admin.run(&format!("hold {member} --unverified --yes"), 0).await
    })
    .await?;
    // H19: if the proof of an earlier test is still valid, the disk may even be wiped.
    let has_stopped = |site: &Value| {
        let hold = condition(site, "NodeLocalOutOfService");
        if hold["reason"] == "Stopped" || hold["status"] == "True" { Ok(()) } else { Err(hold.to_string()) }
    };
    Ok(admin.site.wait(&admin.bed, "the member has stopped", WITHIN, has_stopped).await?)
}

pub(crate) async fn a_cancelled_replacement_gives_the_member_its_old_volume_back(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = admin(&bed).await?;
    let (site, member) = (&admin.site, admin.member_on("kn-3").await?);
    let (identity, load) = (site.identity(&bed, &member).await?, write(&admin, "cancelled", 41_000).await?);
    let (claim, command) = (
        format!("data-{member}-0"),
        format!("replace-disk {member} --new data --unverified --yes --keep-waiting"),
    );

    assert!(
        admin
            .run(&format!("replace-disk {member} --unverified --yes"), 3)
            .await?
            .contains("stays in service")
    );
    stop(&admin, &member).await?;
    let mut run = admin.start(&command)?;
    run.prints("The new claims have no volumes yet").await?;
    run.interrupt()?;
    let output = run.ends(130).await?;
    assert!(output.contains("The operator continues") && !output.contains("error:"), "{output}");
    assert!(admin.run("status", 0).await?.contains(&format!("replace-disk -n objects site-a {member}")));
    assert!(admin.run("replace-disk kn-1 --yes", 3).await?.contains("is not finished"));
    assert!(admin.run(&format!("replace-disk {member} --new all --yes"), 3).await?.contains("--new differs"));
    assert!(admin.run(&format!("replace-disk {member} --timeout 10s"), 4).await?.contains("add --cancel"));
    let layout = bed.disks.path("kn-3", &claims::path(FIRST, "metadata")).join("data_layout");
    assert!(layout.exists(), "Garage must still notice if its old data disk is not mounted");

    // A manifest creates the claim again, with the name of its old volume.
    admin
        .kubectl(&format!(r#"patch pvc {claim} --patch {{"spec":{{"volumeName":"kn-3-first-data"}}}}"#))
        .await?;
    admin.start(&command)?.prints("names a volume that belongs to an earlier claim").await?;
    admin.run(&format!("replace-disk {member} --cancel --yes"), 0).await?;
    site.wait_up_within(&bed, WITHIN).await?;

    stop(&admin, &member).await?;
    admin.start(&command)?.prints("The new claims have no volumes yet").await?;
    // A revert cancels it, but only an administrator may give the volume back.
    let warning = admin.run(&format!("withdraw {REQUEST}"), 0).await?;
    assert!(warning.contains("this cancels the replacement"), "{warning}");
    site.wait_reason(&bed, CONDITION, "NeedsPermission", WITHIN).await?;
    admin.run("cancel --yes", 0).await?;
    admin.wait_for("release").await?;
    assert_eq!(admin.volume_of(&claim).await?, "kn-3-first-data");
    assert_eq!(site.identity(&bed, &member).await?, identity);
    site.wait_up_within(&bed, WITHIN).await?;

    // This time there is a new volume, and a second administrator runs the command too.
    claims::add_volumes(&bed, "kn-3", "second").await?;
    let mut first = admin.start(&command)?;
    first.prints("step 1 of 5").await?;
    let second = admin.start(&command)?;
    for output in [first.ends(0).await?, second.ends(0).await?] {
        assert!(
            output.contains("may be deleted: kubectl delete persistentvolume kn-3-first-data"),
            "{output}"
        );
    }
    assert_eq!(admin.volume_of(&claim).await?, "kn-3-second-data");
    assert_eq!(site.identity(&bed, &member).await?, identity);
    assert!(bed.disks.blocks("kn-3", &claims::path("second", "data"))?.len() >= OBJECTS);
    admin.read_back_from_members(&load).await
}

pub(crate) async fn status_tells_how_to_finish_a_replacement_whose_site_was_pruned(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = admin(&bed).await?;
    let (member, load) = (admin.member_on("kn-1").await?, write(&admin, "pruned", 42_000).await?);
    // The manifest that is applied again has no gateway, so the role of one from an earlier test would block the replacement (E7).
    beside::scale(&admin, 0).await?;
    gateways::serving(&admin, 0).await?;
    assert!(gateways::roles(&admin.site, &admin.site.member(&bed, "kn-1").await?).await?.is_empty());
    stop(&admin, &member).await?;
    let mut run = admin.start(&format!("replace-disk {member} --unverified --yes --keep-waiting"))?;
    run.prints("The new claims have no volumes yet").await?;

    // The Pod that waits is in a report, and is replaced so that the scheduler tries again.
    let pod = format!("{member}-disk-task");
    let uid = format!("get pod {pod} -o jsonpath={{.metadata.uid}}");
    let first = admin.kubectl(&uid).await?;
    let archive = bed.root.join("report.tar.gz").display().to_string();
    let files = bed
        .shell(&format!("kubectl holdfast report -n objects --file '{archive}' && tar -tzf '{archive}'"))
        .await?;
    assert!(files.contains(&format!("{pod}.yaml")), "{files}");
    eventually("the Pod is replaced", async || {
        if admin.kubectl(&uid).await? == first { Err("it is the first".into()) } else { Ok(()) }
    })
    .await?;
    drop(run);

    admin.kubectl("delete garagecluster site-a --timeout=10m").await?;
    claims::add_volumes(&bed, "kn-1", "second").await?;
    bed.apply(&admin.site.manifest()?).await?;
    let command = format!("replace-disk -n objects site-a {member} --swapped");
    eventually("status names the command", async || {
        let status = admin.run("status", 0).await?;
        if status.contains(&format!("finish it with `kubectl holdfast {command}`")) {
            Ok(())
        } else {
            Err(status.into())
        }
    })
    .await?;
    let finish = format!("replace-disk {member} --swapped --unverified --yes --keep-waiting");
    // The other members are starting too.
    let output = eventually("the replacement ends", async || admin.run(&finish, 0).await).await?;
    assert!(output.contains("may be deleted: kubectl delete persistentvolume kn-1-first-data"), "{output}");
    admin.read_back_from_members(&load).await
}
