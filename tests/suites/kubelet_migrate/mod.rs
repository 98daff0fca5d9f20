//! The migration from garage-operator, followed on real kubelets and under client load. The migrated site then serves the tests of
//! the diagnostic commands.
//!
//! Each test continues where the one before it ended. The operator and the clients' route to Services are on `kn-1`.

mod deployment;
mod diagnose;
pub(crate) mod federated;
mod gateways;
mod previous;
pub(crate) mod stateful_set;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::steps::{Admin, Result, eventually};
use diagnose::{
    a_block_that_no_member_has_is_listed_with_its_object, a_report_has_the_site_and_its_logs_and_no_secret,
    garage_runs_in_a_member_with_its_input_and_its_exit_code, logs_are_merged_and_followed_across_a_crash,
};
use holdfast_crds::operations::requests::RequestKind;
use holdfast_tests::bed::kubelets::Kubelets;
use holdfast_tests::bed::{self, Bed, assets, tools};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::{Load, Pace, Store};
use holdfast_tests::site::Site;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::{Value, json};
use tokio::sync::Mutex;

const PACE: Pace = Pace { object_size: 16 << 10, pause: Duration::from_millis(500), writers: 1 };
/// The set of volumes that replaces the first one on `kn-2`.
const SECOND: &str = "second";
/// The objects that are written before the migration. They are larger than those of the load, and each is one block file.
const FIRST_OBJECTS: usize = 40;

/// The state that each test passes to the next. A failed test does not put it back.
static SCENARIO: Mutex<Option<Scenario>> = Mutex::const_new(None);

struct Scenario {
    admin: Admin,
    nodes: Kubelets,
    load: Load,
    /// What [`unchanged`] gave before the migration.
    before: Vec<String>,
}

pub(crate) fn suite() -> Suite {
    Suite::on_real_kubelets(vec![
        test!(Ci, a_site_is_migrated_under_load_by_the_printed_steps),
        test!(Soak, a_migrated_member_is_refilled_and_the_others_keep_their_pods),
        test!(Ci, the_way_back_leaves_no_condition_of_this_operator),
        test!(Ci, a_second_migration_reviews_the_buckets_again),
        test!(Ci, garage_runs_in_a_member_with_its_input_and_its_exit_code),
        test!(Ci, logs_are_merged_and_followed_across_a_crash),
        test!(Ci, a_block_that_no_member_has_is_listed_with_its_object),
        test!(Ci, a_report_has_the_site_and_its_logs_and_no_secret),
        test!(Soak, a_migrated_site_gets_the_defaults_in_one_rollout),
        test!(Ci, a_migrated_site_is_deleted_and_keeps_its_claims),
        test!(Ci, deployment::a_deployment_moves_in_and_back_on_two_claims_and_on_one),
        test!(Soak, deployment::the_only_member_leaves_its_one_claim_after_the_move),
        test!(Soak, deployment::a_claim_with_both_directories_is_replaced_as_a_whole),
        test!(Ci, stateful_set::the_only_member_of_a_helm_release_moves_in),
    ])
}

async fn scenario() -> Result<Scenario> {
    Ok(SCENARIO.lock().await.take().ok_or("not run: an earlier test failed")?)
}

/// Runs `kubectl holdfast migrate`, and expects an exit code.
async fn migrate(bed: &Bed, args: &[&str], code: i32) -> Result<String> {
    let output = bed.plugin(&[&["migrate"], args].concat()).await?;
    if output.code == Some(code) { Ok(output.out) } else { Err(format!("migrate: {output:?}").into()) }
}

/// The commands in a report.
fn commands(report: &str) -> impl Iterator<Item = &str> {
    report.lines().filter_map(|line| line.strip_prefix("     "))
}

/// Runs the printed steps, except for the confirmation. `chart` and its arguments take the place of `CHART`.
async fn follow(bed: &Bed, report: &str, chart: &[&str]) -> Result<()> {
    println!("{report}");
    for command in commands(report).filter(|command| !command.ends_with("--verify")) {
        if let Some(arguments) = command.strip_prefix("helm ") {
            let mut words: Vec<&str> = arguments.split(' ').collect();
            if let Some(at) = words.iter().position(|word| *word == "CHART") {
                words.splice(at..=at, chart.iter().copied());
            }
            words.extend(["--timeout", "10m"]);
            bed.helm(&words).await?;
        } else {
            bed.shell(command).await?;
        }
    }
    Ok(())
}

/// Runs the steps that install this operator.
async fn switch(bed: &Bed, report: &str) -> Result<()> {
    let values = bed.root.join("values.json");
    let own = json!({
        "replicas": 1,
        "nodeSelector": {"kubernetes.io/hostname": "kn-1"},
        "extraEnv": [{"name": bed::SHORT_TIMES, "value": "true"}],
        // The members request no CPU. With a higher weight, the operator would starve the one on its Node.
        "resources": {"requests": {"cpu": "1m"}},
    });
    std::fs::write(&values, own.to_string())?;
    follow(bed, report, &[text(&tools::chart()), "--values", text(&values)]).await
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Whether the API server keeps `deletionPolicy` and `bucketScope`.
async fn has_own_fields(bed: &Bed) -> Result<[bool; 2]> {
    let stored = async |kind: &str, spec: Value| {
        let object = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": kind,
            "metadata": {"name": "probe", "namespace": "garage"}, "spec": spec});
        let create = ["create", "--dry-run=server", "--validate=false", "-o", "jsonpath={.spec}", "-f", "-"];
        bed.kubectl_with(&create, Some(&object.to_string())).await
    };
    let bucket = json!({"clusterRef": {"name": "garage"}, "deletionPolicy": "Retain"});
    let grant = json!({"from": [{"kind": "GarageKey", "namespace": "apps"}], "to": [{"kind": "GarageCluster", "bucketScope": "Cluster"}]});
    Ok([
        stored("GarageBucket", bucket).await?.contains("Retain"),
        stored("GarageReferenceGrant", grant).await?.contains("bucketScope"),
    ])
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// A line for each Pod, Secret, ConfigMap and StatefulSet, which differs after a restart or a change.
async fn unchanged(admin: &Admin) -> Result<Vec<String>> {
    let all: Value =
        serde_json::from_str(&admin.kubectl("get pods,secrets,configmaps,statefulsets -o json").await?)?;
    let line = |object: &Value| {
        let metadata = &object["metadata"];
        let version = match object["kind"].as_str() {
            Some("Pod") => &object["status"]["containerStatuses"][0]["containerID"],
            // Its template gets this operator's defaults, but keeps the credentials.
            Some("StatefulSet") => &json!(
                items(&object["spec"]["template"]["spec"]["containers"][0]["env"])
                    .filter(|it| it["name"] != "RUST_LOG")
                    .collect::<Vec<_>>()
            ),
            _ => &metadata["resourceVersion"],
        };
        format!("{} {} {} {version}", object["kind"], metadata["name"], metadata["uid"])
    };
    // This operator adds two ConfigMaps that Garage does not read, and the configuration of the next Pods. It also tries a missing image again every minute, in a Pod.
    let is_added = |object: &&Value| {
        let name = object["metadata"]["name"].as_str().unwrap();
        ["garage-disk-check", "garage-records"].contains(&name)
            || name.starts_with("garage-image-trial-")
            || object["data"]["garage.toml"].as_str().is_some_and(|it| it.contains("data_fsync = true"))
    };
    Ok(all["items"].as_array().unwrap().iter().filter(|object| !is_added(object)).map(line).collect())
}

/// The site of the fixtures.
fn site() -> Site {
    let mut site = Site::on_claims(assets::GARAGE);
    (site.namespace, site.name) = ("garage".to_owned(), "garage".to_owned());
    "test-test-test-test-test-test-test".clone_into(&mut site.token);
    site
}

/// Clients of the site's Service.
async fn clients(admin: &Admin, store: Store) -> Result<Load> {
    let address = admin.kubectl("get service garage -o jsonpath={.spec.clusterIP}").await?.parse()?;
    let load = Load::new(Arc::new(store.through_service(SocketAddr::new(address, 3900))?));
    eventually("the Service has an endpoint", async || Ok(load.write(1, PACE.object_size).await?)).await?;
    Ok(load)
}

async fn a_site_is_migrated_under_load_by_the_printed_steps(bed: Arc<Bed>) -> TestResult {
    let site = site();
    let disks = [claims::disks(FIRST), claims::disks(SECOND)].concat();
    let nodes = Kubelets::start(bed.clone(), &site.claim_nodes, &disks, assets::GARAGE).await?;
    migrate(&bed, &[], 5).await?;

    let admin = Admin { bed: bed.clone(), site: site.clone() };
    admin.kubectl("create namespace garage").await?;
    for node in &site.claim_nodes {
        bed.apply(&claims::manifest(node, FIRST)?).await?;
    }
    previous::install(&bed).await?;
    let mut load = clients(&admin, Box::pin(previous::build(&bed, &site, None)).await?).await?;
    load.write(FIRST_OBJECTS as u64, 64 << 10).await?;
    let before = unchanged(&admin).await?;
    load.run(PACE);

    let drain = r#"patch garagecluster garage --subresource=status --type=merge -p {"status":{"storageDrain":DRAIN}}"#;
    admin.kubectl(&drain.replace("DRAIN", "{}")).await?;
    assert!(migrate(&bed, &[], 3).await?.contains("status.storageDrain is not finished"));
    admin.kubectl(&drain.replace("DRAIN", "null")).await?;
    migrate(&bed, &["--verify"], 3).await?;

    assert_eq!(has_own_fields(&bed).await?, [false; 2]);
    // No image can be pulled here, so this Node could not restart its member.
    let images = "ctr --namespace k8s.io images";
    nodes.shell("kn-3", &format!("{images} remove $({images} list --quiet | grep garage-holdfast)")).await?;

    let report = migrate(&bed, &[], 0).await?;
    assert!(report.contains("members 3, claims 6, layout version 1, buckets 1, keys 1"), "{report}");
    assert!(!report.contains("helm uninstall"), "{report}");
    switch(&bed, &report).await?;
    assert_eq!(eventually("the webhooks answer", async || has_own_fields(&bed).await).await?, [true; 2]);
    let report = eventually("the migration is complete, with a warning", async || {
        let report = migrate(&bed, &["--verify"], 0).await?;
        if report.contains("the image of the init container: kn-3.") {
            Ok(report)
        } else {
            Err(report.into())
        }
    })
    .await?;
    assert!(report.contains("3 of 3 Pods are older"), "{report}");

    // The test of the image, on a Node that has it; the first proof; the token's revocation; the removal of garage-operator.
    follow(&bed, &report.replace(r#""nodeName":"kn-3""#, r#""nodeName":"kn-2""#), &[]).await?;
    let left =
        "get deployments,serviceaccounts,clusterroles -A -o name -l app.kubernetes.io/name=garage-operator";
    assert_eq!(admin.kubectl(left).await?, "");
    // Whoever tidies up later finds no release whose removal would delete the CRDs.
    let uninstall =
        bed.helm(&["uninstall", "garage-operator", "--namespace", "garage-operator-system"]).await;
    assert!(uninstall.as_ref().is_err_and(|error| error.to_string().contains("not found")), "{uninstall:?}");
    admin.wait_for("redundancy").await?;
    let member = site.member(&bed, "kn-1").await?;
    let tokens = site.admin_get(&member, "ListAdminTokens").await?;
    // The entries of the ledger have no scope.
    assert_eq!(
        tokens.as_array().unwrap().iter().filter(|it| it["scope"] != json!([])).count(),
        1,
        "{tokens}"
    );
    assert_eq!(site.admin_get(&member, "GetClusterLayout").await?["version"], 1);
    let before: Vec<String> = before.into_iter().filter(|line| !line.contains("garage-operator-")).collect();
    assert_eq!(unchanged(&admin).await?, before);
    let cluster = site.get(&bed.client).await?.data;
    assert!(!cluster["status"].to_string().contains("written by the previous operator"), "{cluster}");
    admin.kubectl("wait --for=condition=Adopted garagebucket/plain garagekey/writer --timeout=10m").await?;
    let report = load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    admin.read_back(&load).await?;

    *SCENARIO.lock().await = Some(Scenario { admin, nodes, load, before });
    Ok(())
}

async fn a_migrated_member_is_refilled_and_the_others_keep_their_pods(bed: Arc<Bed>) -> TestResult {
    let mut scenario = scenario().await?;
    scenario.load.run(PACE);
    let admin = &scenario.admin;
    let member = admin.member_on("kn-2").await?;
    admin.run(&format!("hold {member}"), 0).await?;
    admin.wait_for("hold").await?;
    assert!(!admin.run("garage -- status", 0).await?.contains(&format!("using member {member}")));
    assert!(admin.run(&format!("garage --member {member} -- status"), 3).await?.contains("is not running"));
    bed.apply(&claims::manifest("kn-2", SECOND)?).await?;
    admin.run(&format!("replace-claims {member} --new all --yes"), 0).await?;
    admin.release_and_replace(&member).await?;
    admin.prove().await?;

    let find = format!("find {} -type f -size +60k", claims::path(SECOND, "data"));
    assert_eq!(scenario.nodes.shell("kn-2", &find).await?.lines().count(), FIRST_OBJECTS);
    let of_others = |lines: &[String]| -> Vec<String> {
        lines.iter().filter(|it| !it.contains(&member)).cloned().collect()
    };
    assert_eq!(of_others(&unchanged(admin).await?), of_others(&scenario.before));

    // garage-operator would refuse a claim whose UID is not on record.
    let recorded =
        admin.kubectl(&format!("get garagenode {member} -o jsonpath={{.status.managedPVCs[*].uid}}")).await?;
    let claims =
        format!("get pvc data-{member}-0 metadata-{member}-0 -o jsonpath={{.items[*].metadata.uid}}");
    assert_eq!(recorded, admin.kubectl(&claims).await?);

    let report = scenario.load.stop().await;
    println!("{report:?}");
    assert!(report.failures.is_empty(), "{report:?}");
    scenario.admin.read_back(&scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn the_way_back_leaves_no_condition_of_this_operator(bed: Arc<Bed>) -> TestResult {
    const REVISION: &str = "garage.rajsingh.info/static-credentials-revision";
    let scenario = scenario().await?;
    let admin = &scenario.admin;
    // The copy of the tokens, as an earlier release created it.
    let copy = "secret/garage-credentials-6ba21b2169815c93";
    admin.kubectl(&format!("annotate {copy} {REVISION}-")).await?;
    let conditions =
        "get garageclusters,garagebuckets,garagekeys -o jsonpath={.items[*].status.conditions[*].type}";
    let before = admin.kubectl(conditions).await?;
    assert!(
        ["DisruptionAllowed", "FullyReplicated", "Adopted"].iter().all(|kind| before.contains(kind)),
        "{before}"
    );

    migrate(&bed, &["--back", "--verify"], 3).await?;
    // The rollout of the defaults still waits for the image on one Node.
    assert!(migrate(&bed, &["--back"], 3).await?.contains("a rollout is waiting"));
    admin.edit(json!({"updateStrategy": {"type": "OnDelete"}})).await?;
    let report = eventually("the rollout has ended", async || migrate(&bed, &["--back"], 0).await).await?;
    follow(&bed, &report, &[text(&previous::chart(&bed, true)?)]).await?;
    migrate(&bed, &["--back", "--verify"], 0).await?;

    assert_eq!(admin.kubectl(conditions).await?, "");
    let annotations = async |object: &str| -> Result<Value> {
        Ok(serde_json::from_str(
            &admin.kubectl(&format!("get {object} -o jsonpath={{.metadata.annotations}}")).await?,
        )?)
    };
    let cluster = annotations("garagecluster/garage").await?;
    assert_eq!(annotations(copy).await?[REVISION], cluster[REVISION]);
    assert!(RequestKind::all().all(|kind| cluster[kind.key()].is_null()), "{cluster}");
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn a_second_migration_reviews_the_buckets_again(bed: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let (admin, site) = (&scenario.admin, &scenario.admin.site);
    let member = site.member(&bed, "kn-1").await?;
    let id = admin.kubectl("get garagebucket plain -o jsonpath={.status.bucketId}").await?;
    let quotas = json!({"maxSize": null, "maxObjects": 100_000});
    site.admin_post(&member, &format!("UpdateBucket?id={id}"), json!({"quotas": quotas})).await?;

    // The API server drops the unknown fields from storage only when garage-operator writes the status.
    let status = json!({"status": {"buildInfo": {"version": "cargo:2.5.0"}}});
    admin
        .kubectl(&format!("patch garagecluster garage --subresource=status --type=merge -p {status}"))
        .await?;

    let report = migrate(&bed, &[], 0).await?;
    assert!(report.contains("helm uninstall garage-operator"), "{report}");
    switch(&bed, &report).await?;
    eventually("the site is adopted, and the bucket waits for a review", async || {
        let report = migrate(&bed, &["--wait", "--timeout=5m"], 0).await?;
        let is_waiting = report.contains("Waiting for you\n  - GarageBucket garage/plain");
        if is_waiting && report.contains("garage/garage: adopted") { Ok(()) } else { Err(report.into()) }
    })
    .await?;
    assert_eq!(site.admin_get(&member, &format!("GetBucketInfo?id={id}")).await?["quotas"], quotas);
    site.wait_reason(&bed, "FullyReplicated", "NotVerified", crate::steps::WITHIN).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

/// Until now, the rollout has waited for the Node that lacks the operator's image, for `OnDelete` and for a lost block.
async fn a_migrated_site_gets_the_defaults_in_one_rollout(bed: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let admin = &scenario.admin;
    let mut load =
        clients(admin, admin.site.store(&admin.site.members(&bed).await?, "rollout").await?).await?;
    load.run(PACE);
    scenario.nodes.restore_images("kn-3").await?;
    scenario.load.store().delete(diagnose::LOST_KEY).await?;
    admin.edit(json!({"updateStrategy": null})).await?;
    admin.site.wait_reason(&bed, "StorageRolloutReady", "Converged", crate::steps::WITHIN).await?;
    let report = load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    let pods: Value =
        serde_json::from_str(&admin.kubectl("get pods -l garage.rajsingh.info/tier=storage -o json").await?)?;
    for pod in items(&pods["items"]) {
        let volume = items(&pod["spec"]["volumes"]).find(|it| it["name"] == "config").unwrap();
        let config = admin
            .kubectl(&format!(
                "get configmap {} -o jsonpath={{.data}}",
                volume["configMap"]["name"].as_str().unwrap()
            ))
            .await?;
        assert!(config.contains("metadata_fsync = true") && config.contains("data_fsync = true"), "{config}");
        assert!(
            !pod["spec"]["containers"][0].to_string().contains("runAsUser"),
            "the files keep their owner: {pod}"
        );
    }
    assert_eq!(items(&pods["items"]).count(), 3);
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn a_migrated_site_is_deleted_and_keeps_its_claims(_: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let admin = &scenario.admin;
    admin.kubectl("delete garagecluster garage --timeout=10m").await?;
    eventually("its members are gone", async || {
        let left = admin.kubectl("get garagenodes,statefulsets -o name").await?;
        if left.is_empty() { Ok(()) } else { Err(left.into()) }
    })
    .await?;
    let claims = admin.kubectl("get pvc -o jsonpath={.items[*].metadata.finalizers[*]}").await?;
    assert_eq!(claims, ["kubernetes.io/pvc-protection"; 6].join(" "));
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}
