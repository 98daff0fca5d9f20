//! The migration from garage-operator, followed on real kubelets and under client load.
//!
//! Each test continues where the one before it ended. The operator and the clients' route to Services are on `kn-1`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "migration/previous.rs"]
mod previous;
#[path = "claims/steps.rs"]
#[allow(dead_code, reason = "the suites for claims use the rest")]
mod steps;

use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::kubelets::{self, Kubelets};
use holdfast_tests::bed::{self, Bed, assets, tools};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::site::Site;
use holdfast_tests::suite::TestResult;
use holdfast_tests::test;
use serde_json::{Value, json};
use steps::{Admin, Result, eventually};
use tokio::sync::Mutex;

const PACE: Pace = Pace { object_size: 16 << 10, pause: Duration::from_millis(500), writers: 1 };
/// The set of volumes that replaces the first one on `kn-2`.
const SECOND: &str = "second";
/// The objects that are written before the migration. They are larger than those of the load, and each is one block file.
const FIRST_OBJECTS: usize = 40;

/// What the tests hand on to each other. A test that fails does not put it back.
static STORY: Mutex<Option<Story>> = Mutex::const_new(None);

struct Story {
    admin: Admin,
    nodes: Kubelets,
    load: Load,
    /// What [`unchanged`] gave before the migration.
    before: Vec<String>,
}

fn main() -> ExitCode {
    kubelets::run_story(
        "kubelet_migrate",
        vec![
            test!(a_site_is_migrated_under_load_by_the_printed_steps),
            test!(a_migrated_member_is_refilled_and_the_others_keep_their_pods),
            test!(a_migrated_site_is_deleted_and_keeps_its_claims),
        ],
    )
}

async fn story() -> Result<Story> {
    Ok(STORY.lock().await.take().ok_or("not run: an earlier test failed")?)
}

/// Runs `kubectl holdfast migrate`, and expects an exit code.
async fn migrate(bed: &Bed, args: &[&str], code: i32) -> Result<String> {
    let said = bed.plugin(&[&["migrate"], args].concat()).await?;
    if said.code == Some(code) { Ok(said.out) } else { Err(format!("migrate: {said:?}").into()) }
}

/// The commands in a report.
fn commands(report: &str) -> impl Iterator<Item = &str> {
    report.lines().filter_map(|line| line.strip_prefix("     "))
}

/// A line for each Pod, Secret, ConfigMap and StatefulSet, which differs after a restart or a change.
async fn unchanged(admin: &Admin) -> Result<Vec<String>> {
    let all: Value =
        serde_json::from_str(&admin.kubectl("get pods,secrets,configmaps,statefulsets -o json").await?)?;
    let line = |object: &Value| {
        let metadata = &object["metadata"];
        let version = match object["kind"].as_str() {
            Some("Pod") => &object["status"]["containerStatuses"][0]["containerID"],
            // Its template gets the init container that postpones lifecycle rules.
            Some("StatefulSet") => &object["spec"]["template"]["spec"]["containers"][0]["env"],
            _ => &metadata["resourceVersion"],
        };
        format!("{} {} {} {version}", object["kind"], metadata["name"], metadata["uid"])
    };
    Ok(all["items"].as_array().unwrap().iter().map(line).collect())
}

async fn a_site_is_migrated_under_load_by_the_printed_steps(bed: Arc<Bed>) -> TestResult {
    let mut site = Site::on_claims(assets::GARAGE);
    (site.namespace, site.name) = ("garage".to_owned(), "garage".to_owned());
    "test-test-test-test-test-test-test".clone_into(&mut site.token);
    let disks = [claims::disks(FIRST), claims::disks(SECOND)].concat();
    let nodes = Kubelets::start(bed.clone(), &site.claim_nodes, &disks, assets::GARAGE).await?;
    migrate(&bed, &[], 5).await?;

    let admin = Admin { bed: bed.clone(), site: site.clone() };
    admin.kubectl("create namespace garage").await?;
    for node in &site.claim_nodes {
        bed.apply(&claims::manifest(node, FIRST)?).await?;
    }
    previous::install(&bed).await?;
    let store = Box::pin(previous::build(&bed, &site)).await?;
    let address = admin.kubectl("get service garage -o jsonpath={.spec.clusterIP}").await?.parse()?;
    let mut load = Load::new(Arc::new(store.through_service(SocketAddr::new(address, 3900))?));
    eventually("the Service has an endpoint", async || Ok(load.write(1, PACE.object_size).await?)).await?;
    load.write(FIRST_OBJECTS as u64, 64 << 10).await?;
    let before = unchanged(&admin).await?;
    load.run(PACE);

    let drain = r#"patch garagecluster garage --subresource=status --type=merge -p {"status":{"storageDrain":DRAIN}}"#;
    admin.kubectl(&drain.replace("DRAIN", "{}")).await?;
    assert!(migrate(&bed, &[], 3).await?.contains("status.storageDrain is not finished"));
    admin.kubectl(&drain.replace("DRAIN", "null")).await?;
    migrate(&bed, &["--verify"], 3).await?;

    let report = migrate(&bed, &[], 0).await?;
    println!("{report}");
    assert!(report.contains("members 3, claims 6, layout version 1, buckets 1, keys 1"), "{report}");
    assert!(report.contains("helm uninstall garage-operator"), "{report}");
    let (chart, values) = (tools::chart().display().to_string(), bed.root.join("values.json"));
    let own = json!({
        "replicas": 1,
        "nodeSelector": {"kubernetes.io/hostname": "kn-1"},
        "extraEnv": [{"name": bed::SHORT_TIMES, "value": "true"}],
    });
    std::fs::write(&values, own.to_string())?;
    for command in commands(&report).filter(|command| !command.ends_with("--verify")) {
        let mut words: Vec<&str> = command.split(' ').collect();
        if let Some(at) = words.iter().position(|word| *word == "CHART") {
            words.splice(at..=at, [chart.as_str(), "--values", values.to_str().unwrap(), "--timeout", "10m"]);
        }
        if words[0] == "helm" {
            bed.helm(&words[1..]).await?
        } else {
            bed.shell(command).await?
        };
    }
    let report =
        eventually("the migration is complete", async || migrate(&bed, &["--verify"], 0).await).await?;
    println!("{report}");
    assert!(report.contains("3 of 3 Pods are older"), "{report}");

    // The first proof and the token's revocation.
    for command in commands(&report) {
        bed.shell(command).await?;
    }
    admin.wait_for("redundancy").await?;
    let member = site.member(&bed, "kn-1").await?;
    assert_eq!(site.ask(&member, "ListAdminTokens").await?.as_array().map(Vec::len), Some(1));
    assert_eq!(site.ask(&member, "GetClusterLayout").await?["version"], 1);
    let before: Vec<String> = before.into_iter().filter(|line| !line.contains("garage-operator-")).collect();
    assert_eq!(unchanged(&admin).await?, before);
    let cluster = site.get(&bed.client).await?.data;
    assert!(!cluster["status"].to_string().contains("written by the previous operator"), "{cluster}");
    admin.kubectl("wait --for=condition=Adopted garagebucket/plain garagekey/writer --timeout=10m").await?;
    let report = load.report();
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");

    *STORY.lock().await = Some(Story { admin, nodes, load, before });
    Ok(())
}

async fn a_migrated_member_is_refilled_and_the_others_keep_their_pods(bed: Arc<Bed>) -> TestResult {
    let mut story = story().await?;
    let admin = &story.admin;
    let member = admin.member_on("kn-2").await?;
    admin.run(&format!("hold {member}"), 0).await?;
    admin.wait_for("hold").await?;
    bed.apply(&claims::manifest("kn-2", SECOND)?).await?;
    admin.run(&format!("replace-claims {member} --new all --yes"), 0).await?;
    admin.release_and_replace(&member).await?;
    admin.prove().await?;

    let find = format!("find {} -type f -size +60k", claims::path(SECOND, "data"));
    assert_eq!(story.nodes.shell("kn-2", &find).await?.lines().count(), FIRST_OBJECTS);
    let of_others = |lines: &[String]| -> Vec<String> {
        lines.iter().filter(|it| !it.contains(&member)).cloned().collect()
    };
    assert_eq!(of_others(&unchanged(admin).await?), of_others(&story.before));

    // garage-operator would refuse a claim whose UID is not on record.
    let recorded =
        admin.kubectl(&format!("get garagenode {member} -o jsonpath={{.status.managedPVCs[*].uid}}")).await?;
    let claims =
        format!("get pvc data-{member}-0 metadata-{member}-0 -o jsonpath={{.items[*].metadata.uid}}");
    assert_eq!(recorded, admin.kubectl(&claims).await?);

    let report = story.load.stop().await;
    println!("{report:?}");
    assert!(report.failures.is_empty(), "{report:?}");
    story.admin.read_back(&story.load).await?;
    *STORY.lock().await = Some(story);
    Ok(())
}

async fn a_migrated_site_is_deleted_and_keeps_its_claims(_: Arc<Bed>) -> TestResult {
    let story = story().await?;
    let admin = &story.admin;
    admin.kubectl("delete garagecluster garage --timeout=10m").await?;
    eventually("its members are gone", async || {
        let left = admin.kubectl("get garagenodes,statefulsets -o name").await?;
        if left.is_empty() { Ok(()) } else { Err(left.into()) }
    })
    .await?;
    let claims = admin.kubectl("get pvc -o jsonpath={.items[*].metadata.finalizers[*]}").await?;
    assert_eq!(claims, ["kubernetes.io/pvc-protection"; 6].join(" "));
    Ok(())
}
