//! The runbook for members on claims, followed on real kubelets with local volumes and under client load.
//!
//! Each test continues where the one before it ended. The operator and the clients' route to Services are on `kn-1`. The member
//! on `kn-2` moves to `kn-4`. Then `kn-3` dies, and its member moves to new disks in `kn-2`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "claims/steps.rs"]
mod steps;

use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::kubelets::{self, Kubelets};
use holdfast_tests::bed::{self, Bed, assets, tools};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::product::NAMESPACE;
use holdfast_tests::site::Site;
use holdfast_tests::suite::TestResult;
use holdfast_tests::test;
use serde_json::json;
use steps::{Admin, Result, WITHIN, eventually};
use tokio::sync::Mutex;

const PACE: Pace = Pace { object_size: 16 << 10, pause: Duration::from_millis(500), writers: 1 };
/// The set of volumes that `kn-2` gets when its first ones are kept.
const SECOND: &str = "second";
/// The objects that are written first. They are larger than those of the load, and each is one block file.
const FIRST_OBJECTS: usize = 40;

/// What the tests hand on to each other. A test that fails does not put it back.
static STORY: Mutex<Option<Story>> = Mutex::const_new(None);

struct Story {
    admin: Admin,
    nodes: Kubelets,
    load: Load,
}

fn main() -> ExitCode {
    kubelets::run_story(
        "kubelet_claims",
        vec![
            test!(a_default_group_comes_up_from_a_common_manifest),
            test!(a_member_gets_new_claims_on_another_node_while_a_drain_waits),
            test!(the_member_of_a_dead_node_gets_new_claims_and_nothing_is_lost),
        ],
    )
}

async fn story() -> Result<Story> {
    Ok(STORY.lock().await.take().ok_or("not run: an earlier test failed")?)
}

impl Story {
    async fn blocks_of_first_objects(&self, node: &str, set: &str) -> Result<usize> {
        let find = format!("find {} -type f -size +60k 2>/dev/null; true", claims::path(set, "data"));
        Ok(self.nodes.shell(node, &find).await?.lines().count())
    }
}

async fn a_default_group_comes_up_from_a_common_manifest(bed: Arc<Bed>) -> TestResult {
    let mut site = Site::on_claims(assets::GARAGE);
    (site.namespace, site.name) = ("garage".to_owned(), "garage".to_owned());
    "test-test-test-test-test-test-test".clone_into(&mut site.token);
    let names = ["kn-1", "kn-2", "kn-3", "kn-4"].map(str::to_owned);
    let disks = [claims::disks(FIRST), claims::disks(SECOND)].concat();
    let nodes = Kubelets::start(bed.clone(), &names, &disks, assets::GARAGE).await?;

    let values = json!({
        "replicas": 1,
        "nodeSelector": {"kubernetes.io/hostname": "kn-1"},
        "extraEnv": [{"name": bed::SHORT_TIMES, "value": "true"}],
    });
    let (chart, file) = (tools::chart().display().to_string(), bed.root.join("values.json"));
    std::fs::write(&file, values.to_string())?;
    let mut install =
        vec!["install", "garage-holdfast", &chart, "--namespace", NAMESPACE, "--create-namespace"];
    install.extend(["--values", file.to_str().unwrap(), "--wait", "--timeout", "10m"]);
    bed.helm(&install).await?;

    for node in &site.claim_nodes {
        bed.apply(&claims::manifest(node, FIRST)?).await?;
    }
    let admin = Admin { bed: bed.clone(), site: site.clone() };
    admin.kubectl("create namespace garage").await?;
    admin.kubectl("label namespace garage pod-security.kubernetes.io/enforce=baseline").await?;
    let manifest = include_str!("../fixtures/claims/cluster.yaml");
    eventually("the site is admitted", async || Ok(bed.apply(manifest).await?)).await?;
    site.wait_up_within(&bed, WITHIN).await?;

    let store = site.store(&site.members(&bed).await?, "photos").await?;
    let address = admin.kubectl("get service garage -o jsonpath={.spec.clusterIP}").await?.parse()?;
    let load = Load::new(Arc::new(store.through_service(SocketAddr::new(address, 3900))?));

    // A proof waits for two RPC timeouts, which are 300 s by default. All members get a shorter one at once.
    let generations = "get statefulsets -o jsonpath={.items[*].status.observedGeneration}";
    let before = admin.kubectl(generations).await?;
    admin.edit(json!({"network": {"rpcTimeout": "10s"}, "updateStrategy": {"type": "OnDelete"}})).await?;
    eventually("every StatefulSet has the new configuration", async || {
        let now = admin.kubectl(generations).await?;
        if now.split(' ').zip(before.split(' ')).all(|(now, before)| now != before) {
            Ok(())
        } else {
            Err(now.into())
        }
    })
    .await?;
    admin.restart_all().await?;
    site.wait_up_within(&bed, WITHIN).await?;

    eventually("the Service has an endpoint", async || Ok(load.write(1, PACE.object_size).await?)).await?;
    load.write(FIRST_OBJECTS as u64, 64 << 10).await?;
    *STORY.lock().await = Some(Story { admin, nodes, load });
    Ok(())
}

async fn a_member_gets_new_claims_on_another_node_while_a_drain_waits(bed: Arc<Bed>) -> TestResult {
    let mut story = story().await?;
    story.load.run(PACE);
    let admin = &story.admin;
    let (member, other) = (admin.member_on("kn-2").await?, admin.member_on("kn-3").await?);
    admin.prove().await?;
    admin.await_eviction_allowed(&other).await?;
    admin.run("hold kn-2", 0).await?;
    admin.wait_for("hold").await?;
    let processes = story.nodes.shell("kn-2", "cat /proc/[0-9]*/comm 2>/dev/null; true").await?;
    assert!(!processes.lines().any(|name| name == "garage"), "{processes}");

    let running = admin.site.claim_member(&bed, &other).await?.uid;
    let drain = admin.kubectl("drain kn-3 --ignore-daemonsets --delete-emptydir-data --timeout=12s").await;
    assert!(drain.as_ref().is_err_and(|error| error.to_string().contains("disruption budget")), "{drain:?}");
    admin.kubectl("uncordon kn-3").await?;
    assert_eq!(admin.site.claim_member(&bed, &other).await?.uid, running);

    bed.apply(&claims::manifest("kn-4", FIRST)?).await?;
    assert_eq!(admin.volume_of(&format!("data-{member}-0")).await?, "kn-2-first-data");
    let policy = r#"{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}"#;
    admin.kubectl(&format!("patch persistentvolume kn-2-first-data --patch {policy}")).await?;
    // The administrator first replaces only the data claim, and then decides to move the member.
    let records = format!("ls {} | grep -c '^data_layout$'; true", claims::path(FIRST, "metadata"));
    assert_eq!(story.nodes.shell("kn-2", &records).await?.trim(), "1");
    admin.run(&format!("replace-claims {member} --new data --yes"), 0).await?;
    assert_eq!(story.nodes.shell("kn-2", &records).await?.trim(), "0");
    admin.run(&format!("replace-claims {member} --new all --yes"), 0).await?;
    let policy = "get persistentvolume kn-2-first-data -o jsonpath={.spec.persistentVolumeReclaimPolicy}";
    assert_eq!(admin.kubectl(policy).await?, "Retain");
    admin.run("release", 0).await?;
    admin.hold_reason("DifferentIdentity").await?;
    assert!(admin.eviction_is_refused(&other).await?, "the member has no role yet");
    admin.replace(&member).await?;
    assert_eq!(admin.site.claim_member(&bed, &member).await?.node, "kn-4");

    let kept = ["kn-2-first-data", "kn-2-first-metadata"];
    admin.kept(&kept, "Needed").await?;
    admin.prove().await?;
    admin.kept(&kept, "MayBeDeleted").await?;
    admin.run("status", 0).await?;
    for node in ["kn-2", "kn-4"] {
        assert_eq!(story.blocks_of_first_objects(node, FIRST).await?, FIRST_OBJECTS, "on {node}");
    }
    admin.kubectl(&format!("delete persistentvolumes {}", kept.join(" "))).await?;

    let report = story.load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    story.admin.read_back(&story.load).await?;
    *STORY.lock().await = Some(story);
    Ok(())
}

async fn the_member_of_a_dead_node_gets_new_claims_and_nothing_is_lost(bed: Arc<Bed>) -> TestResult {
    let mut story = story().await?;
    story.load.run(PACE);
    let admin = &story.admin;
    let member = admin.member_on("kn-3").await?;
    story.nodes.power_off("kn-3").await?;
    story.nodes.wait_ready("kn-3", false, WITHIN).await?;

    admin.run(&format!("hold {member} --unverified --yes"), 0).await?;
    admin.hold_reason("TerminationUnconfirmed").await?;
    let replace_claims = format!("replace-claims {member} --new all --yes");
    assert!(admin.run(&replace_claims, 3).await?.contains("may still be running"));
    admin.kubectl("taint nodes kn-3 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute").await?;
    admin.hold_reason("Stopped").await?;

    bed.apply(&claims::manifest("kn-2", SECOND)?).await?;
    admin.run(&replace_claims, 0).await?;
    admin.release_and_replace(&member).await?;
    admin.prove().await?;
    admin.kept(&["kn-3-first-data", "kn-3-first-metadata"], "MayBeDeleted").await?;
    assert_eq!(story.blocks_of_first_objects("kn-2", SECOND).await?, FIRST_OBJECTS);

    let report = story.load.stop().await;
    assert!(report.written > 0 && report.wrong == 0, "{report:?}");
    story.admin.read_back(&story.load).await
}
