//! The scenario of `make test`: one site on claims, from its installation to a replaced disk.
//!
//! It runs on whichever Kubernetes and Garage `tests/programs.sh` found, so it relies on nothing that differs between the supported
//! versions, and on no program that `make demo` does not need.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::tools::workspace;
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::claims;
use holdfast_tests::error::Error;
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::service::{HOLD, REPLACE};
use holdfast_tests::site::Site;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::{Value, json};

use crate::buckets::support::{BUCKET, KEY, World};
use crate::steps::{Admin, Result, WITHIN, eventually};

const OBJECTS: usize = 20;
/// Too large for Garage to store inline, so each of these objects has one block.
const OBJECT_SIZE: usize = 40_000;

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(Quick, the_chart_installs_and_a_site_on_claims_comes_up),
            test!(Quick, admission_refuses_invalid_requests_and_stores_nothing),
            test!(Quick, an_edit_through_the_deprecated_version_loses_nothing),
            test!(Quick, a_bucket_and_its_key_serve_a_client),
            test!(Quick, a_disk_is_replaced_under_load_and_no_request_fails),
        ],
    )
}

fn admin(bed: Arc<Bed>) -> Admin {
    let chosen = assets::chosen_garage().map(|(version, _)| version);
    let mut site = Site::on_claims(chosen.as_deref().unwrap_or(assets::GARAGE));
    site.spec = json!({"network": {"rpcTimeout": "10s"}});
    Admin { bed, site }
}

async fn world(Admin { bed, site }: &Admin) -> Result<World> {
    Ok(World { bed: bed.clone(), site: site.clone(), members: site.members(bed).await? })
}

async fn the_chart_installs_and_a_site_on_claims_comes_up(bed: Arc<Bed>) -> TestResult {
    let Admin { bed, site } = admin(bed);
    site.ensure_up(&bed).await?;
    let members = site.members(&bed).await?;
    assert_eq!(site.role_ids(&members[0]).await?.len(), 3);
    Ok(())
}

async fn admission_refuses_invalid_requests_and_stores_nothing(bed: Arc<Bed>) -> TestResult {
    let Admin { bed, site } = admin(bed);
    let unknown_identity = format!("{}/{}", site.garage_node(2), "ff".repeat(32));
    for (annotation, value) in
        [(HOLD, site.garage_node(9)), (HOLD, "fast/kn-3".to_owned()), (REPLACE, unknown_identity)]
    {
        let refusal = site.annotate(&bed, annotation, Some(&value)).await.expect_err(&value).to_string();
        assert!(refusal.contains("denied the request"), "{refusal}");
        let annotations = site.get(&bed.client).await?.metadata.annotations.unwrap_or_default();
        assert!(!annotations.contains_key(annotation), "{annotations:?}");
    }

    let manifest = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": site.name,
        "namespace": site.namespace, "annotations": {"garage.rajsingh.info/replace-disk-request": "site-a-storage-1"}}});
    let apply = ["apply", "--server-side", "--field-manager=git", "-f", "-"];
    let refusal = match bed.kubectl_with(&apply, Some(&manifest.to_string())).await {
        Err(Error::Command { stderr, .. }) => stderr,
        other => panic!("{other:?}"),
    };
    for page in ["README.md", "docs/src/admission.md"] {
        let text = std::fs::read_to_string(workspace().join(page))?;
        let (_, quoted) = text.split_once("$ kubectl apply --server-side -f site-a.yaml\n").expect(page);
        assert_eq!(quoted.split_once("\n```").expect(page).0.replace('\n', " "), refusal.trim(), "{page}");
    }
    Ok(())
}

async fn an_edit_through_the_deprecated_version_loses_nothing(bed: Arc<Bed>) -> TestResult {
    const V1BETA1: &str = "garageclusters.v1beta1.garage.rajsingh.info/site-a";
    let admin = admin(bed);
    let before = admin.site.get(&admin.bed.client).await?.data["spec"].take();
    let old: Value = serde_json::from_str(&admin.kubectl(&format!("get {V1BETA1} -o json")).await?)?;
    assert_eq!(old["apiVersion"], "garage.rajsingh.info/v1beta1");
    assert_eq!((&old["spec"]["replicas"], &old["spec"]["storage"]["replicas"]), (&json!(3), &Value::Null));

    admin.kubectl(&format!("label {V1BETA1} team=storage")).await?;
    let after = admin.site.get(&admin.bed.client).await?;
    assert_eq!(after.metadata.labels.unwrap_or_default()["team"], "storage");
    assert_eq!(after.data["spec"], before);
    Ok(())
}

async fn a_bucket_and_its_key_serve_a_client(bed: Arc<Bed>) -> TestResult {
    let world = world(&admin(bed)).await?;
    let warnings =
        world.apply_text(&std::fs::read_to_string(workspace().join("examples/bucket.yaml"))?).await?;
    assert_eq!(warnings, "");
    world.ready(BUCKET, "photos").await?;
    world.ready(KEY, "photos-app").await?;
    let store = world.s3("photos-app", "photos").await?;
    // A member may learn of the key a moment after the quorum.
    for member in &world.members {
        store.set_endpoints(&[member.s3()]);
        eventually("a write", async || Ok(store.put("greeting", "hello".into()).await?)).await?;
        assert_eq!(store.get("greeting").await?, "hello");
    }
    Ok(())
}

/// Runs beside the replacement, from the moment at which its member is out of service.
async fn one_screen_shows_the_replacement(admin: &Admin) -> Result<()> {
    eventually("the member is stopped", async || {
        let step = admin.replacement().await?["step"].take();
        if step == "Verify" || step == "Hold" { Err(step.to_string().into()) } else { Ok(()) }
    })
    .await?;
    let columns = admin.kubectl("get gc").await?;
    assert!(columns.contains("OPERATION") && columns.contains("replace-disk"), "{columns}");
    let screen = eventually("status says that clients are served", async || {
        let screen = admin.run("status --view short", 0).await?;
        if screen.contains("\nClients served:  yes") { Ok(screen) } else { Err(screen.into()) }
    })
    .await?;
    assert!(screen.contains("\nRunning:         replace-disk: ") && screen.lines().count() <= 21, "{screen}");
    let piped = admin.run("status", 0).await?;
    assert!(piped.contains("\nQuorumAtRisk=") && !piped.contains("Clients served"), "{piped}");
    Ok(())
}

async fn a_disk_is_replaced_under_load_and_no_request_fails(bed: Arc<Bed>) -> TestResult {
    let admin = admin(bed);
    let Admin { bed, site } = &admin;
    let (world, member) = (world(&admin).await?, admin.member_on("kn-3").await?);
    let identity = site.identity(bed, &member).await?;
    let mut load = Load::new(Arc::new(world.s3("photos-app", "photos").await?));
    let others = world.members.iter().filter(|other| other.node != "kn-3");
    load.store().use_members(others);
    load.write(OBJECTS as u64, OBJECT_SIZE).await?;
    load.run(Pace { object_size: 2_000, pause: Duration::from_millis(500), writers: 1 });

    admin.await_protection().await?;
    claims::add_volumes(bed, "kn-3", "second").await?;
    let command = format!("replace-disk {member} --yes --keep-waiting");
    // After Ctrl-C, the log says what the command was waiting for, and the same command follows the replacement again.
    let first = admin.start(&command)?;
    site.wait(bed, "the scans of the first proof", WITHIN, |object| {
        let proof = &object["status"]["redundancy"]["verification"];
        if proof["phase"] == "ScanningBlocks" { Ok(()) } else { Err(proof.to_string()) }
    })
    .await?;
    first.interrupt()?;
    let interrupted = first.ends(130).await?;
    assert!(
        interrupted.contains("\n  after ") && interrupted.contains("The operator continues"),
        "{interrupted}"
    );
    let (output, ()) = tokio::try_join!(admin.run(&command, 0), one_screen_shows_the_replacement(&admin))?;
    let report = load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    assert_ne!(site.identity(bed, &member).await?, identity);
    assert_eq!(bed.disks.blocks("kn-3", &claims::path("second", "data"))?.len(), OBJECTS);
    assert!(output.contains("may be deleted: kubectl delete persistentvolume kn-3-first-data"), "{output}");

    // Without a terminal, each step gets one line. Only a step that takes long also names the state of the proof.
    assert_eq!(output.lines().filter(|line| line.starts_with("step ")).count(), 7, "{output}");
    assert!(output.lines().all(|line| !line.contains("Verifying") || line.contains("after ")), "{output}");

    load.store().set_endpoints(&[site.claim_member(bed, &member).await?.s3()]);
    admin.read_back(&load).await
}
