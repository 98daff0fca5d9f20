//! A Garage in a Deployment moves in by the printed steps, on two claims and on one. All its Pods run on `kn-1`.

use std::sync::Arc;

use holdfast_tests::bed::kubelets::Kubelets;
use holdfast_tests::bed::{Bed, assets, tools};
use holdfast_tests::claims;
use holdfast_tests::load::Load;
use holdfast_tests::site::{Site, garage_image};
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};
use tokio::sync::{MappedMutexGuard, Mutex, MutexGuard};

use super::stateful_set::Release;
use super::{FIRST_OBJECTS, SCENARIO, text};
use crate::steps::{Admin, Result, eventually};

/// The release with one claim, after it has gone back.
static ONE_CLAIM: Mutex<Option<Release>> = Mutex::const_new(None);

/// These tests have namespaces of their own, so a failure leaves the scenario to the next test.
async fn kubelets() -> Result<MappedMutexGuard<'static, Kubelets>> {
    let nodes = MutexGuard::try_map(SCENARIO.lock().await, |it| Some(&mut it.as_mut()?.nodes));
    Ok(nodes.map_err(|_| "not run: an earlier test failed")?)
}

/// Offers two more volumes in a class, and returns the administrator of the site `garage` in the namespace with the name of that class.
async fn add_volumes(bed: &Arc<Bed>, nodes: &Kubelets, class: &str, set: &str) -> Result<Admin> {
    let set = format!("{class}-{set}");
    nodes
        .shell("kn-1", &format!("mkdir -p {} {}", claims::path(&set, "metadata"), claims::path(&set, "data")))
        .await?;
    bed.apply(&claims::manifest_of("kn-1", &set, class, [("metadata", 1), ("data", 1)])?).await?;
    let mut site = Site::on_claims(assets::GARAGE);
    (site.namespace, site.name, site.token) =
        (class.to_owned(), "garage".to_owned(), "the-old-admin-token".to_owned());
    Ok(Admin { bed: bed.clone(), site })
}

async fn install(bed: &Arc<Bed>, nodes: &Kubelets, namespace: &str, has_one_claim: bool) -> Result<Release> {
    let admin = add_volumes(bed, nodes, namespace, "old").await?;
    let chart = tools::workspace().join("tests/fixtures/deployment");
    let values = format!(
        "image={},node=kn-1,storageClass={namespace},oneClaim={has_one_claim}",
        garage_image(assets::GARAGE)
    );
    let install = [
        "install",
        "garage",
        text(&chart),
        "--namespace",
        namespace,
        "--create-namespace",
        "--wait",
        "--set",
        &values,
    ];
    bed.helm(&install).await?;
    Release::fill(admin, "--deployment", &["deployment/garage -c app".to_owned()]).await
}

/// Runs the command once. It must wait for the step with these words.
async fn step(release: &Release, flags: &[&str], words: &str) -> Result<String> {
    let (code, report) = release.migrate(&[flags, &["--wait", "--timeout=10m"]].concat()).await?;
    assert!(code == Some(0) && report.contains(words), "{words}: {report}");
    release.run(&report).await?;
    Ok(report)
}

/// Follows the steps until only the removal of the release is left.
async fn move_in(release: &Release) -> Result<()> {
    step(release, &[], "Apply the manifests").await?;
    step(release, &[], "Stop Pod garage-").await?;
    let (code, report) = release.migrate(&["--wait", "--timeout=10m"]).await?;
    assert!(code == Some(0) && report.contains("Remove the release"), "{report}");
    assert_eq!(release.pods().await?, "garage-node-0-0");
    release.admin.read_back(&release.load).await
}

async fn there_and_back(
    bed: &Arc<Bed>,
    nodes: &Kubelets,
    namespace: &str,
    has_one_claim: bool,
) -> Result<Release> {
    let release = install(bed, nodes, namespace, has_one_claim).await?;
    let admin = &release.admin;
    let mistaken = bed.plugin(&["migrate", "-n", namespace, "--statefulset", "garage"]).await?;
    assert!(mistaken.code == Some(3) && mistaken.err.contains("use --deployment garage"), "{mistaken:?}");
    move_in(&release).await?;
    release.load.write(10, 64 << 10).await?;

    // What a GitOps tool would do that was not suspended, with a new template.
    admin.kubectl(r#"patch deployment garage -p {"spec":{"replicas":1,"template":{"metadata":{"annotations":{"a":"b"}}}}}"#).await?;
    release.await_refusal("garage-").await?;
    assert_eq!(release.pods().await?, "garage-node-0-0");

    step(&release, &["--back"], "back to Pod garage-*").await?;
    release.follow(&["--back"], "Remove the manifests").await?;
    step(&release, &["--back", "--verify"], "The Deployment runs every node").await?;
    assert_eq!(release.pods().await?.split(' ').count(), 1);
    admin.read_back(&release.load).await?;
    Ok(release)
}

pub(super) async fn a_deployment_moves_in_and_back_on_two_claims_and_on_one(bed: Arc<Bed>) -> TestResult {
    let (bed, nodes) = (&bed, &*kubelets().await?);
    let (_, one_claim) = futures::try_join!(
        Box::pin(there_and_back(bed, nodes, "two-claims", false)),
        Box::pin(there_and_back(bed, nodes, "one-claim", true))
    )?;
    *ONE_CLAIM.lock().await = Some(one_claim);
    Ok(())
}

fn garage_node(namespace: &str, name: &str, storage: &Value) -> Value {
    json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode", "metadata": {"name": name, "namespace": namespace},
        "spec": {"clusterRef": {"name": "garage"}, "zone": name, "capacity": "1Gi", "storage": storage},
    })
}

/// The number of block files in the volumes of a set that are directories with this name.
async fn blocks(nodes: &Kubelets, set: &str, directory: &str) -> Result<usize> {
    let find = format!("find /srv/{set} -path '/srv/{set}/*/{directory}??/??/*' -type f -size +60k");
    Ok(nodes.shell("kn-1", &find).await?.lines().count())
}

/// As 'Without the default group' in the manual says.
pub(super) async fn the_only_member_leaves_its_one_claim_after_the_move(bed: Arc<Bed>) -> TestResult {
    let (bed, nodes) = (&bed, &*kubelets().await?);
    let release = ONE_CLAIM.lock().await.take().ok_or("not run: an earlier test failed")?;
    let admin = &release.admin;
    move_in(&release).await?;
    step(&release, &[], "Remove the release").await?;
    step(&release, &["--verify"], "The move is complete").await?;
    admin.kubectl("wait --for=jsonpath={.metadata.ownerReferences[0].kind}=GarageCluster service/garage --timeout=5m").await?;
    assert_eq!(
        admin.kubectl("get service s3 -o jsonpath={.metadata.ownerReferences}{.spec.ports[*].port}").await?,
        "3900 3901"
    );
    let policies = "kubectl holdfast migrate -n one-claim --deployment garage --print policies";
    bed.shell(&format!("{policies} | kubectl delete -f -")).await?;
    admin.wait_for("redundancy").await?;

    add_volumes(bed, nodes, "one-claim", "new").await?;
    let volume = json!({"size": "1Gi", "storageClassName": "one-claim"});
    admin.edit(json!({"replication": {"allowSharedNodes": true}})).await?;
    bed.apply(&garage_node("one-claim", "second", &json!({"metadata": volume, "data": volume})).to_string())
        .await?;
    admin.kubectl("wait --for=jsonpath={.status.inLayout}=true garagenodes.garage.rajsingh.info/second --timeout=10m").await?;
    eventually("the removal is accepted", async || admin.run("remove garage-node-0 --yes", 0).await).await?;
    admin.run("wait --for removal --keep-waiting --timeout 15m", 0).await?;
    admin.read_back(&release.load).await?;
    admin.kubectl("get pvc store").await.map(drop)
}

pub(super) async fn a_claim_with_both_directories_is_replaced_as_a_whole(bed: Arc<Bed>) -> TestResult {
    const NAMESPACE: &str = "three-claims";
    let (bed, nodes) = (&bed, &*kubelets().await?);
    bed.kubectl(&["create", "namespace", NAMESPACE]).await?;
    let mut admin = add_volumes(bed, nodes, NAMESPACE, "first").await?;
    add_volumes(bed, nodes, NAMESPACE, "second").await?;
    let storage = json!({
        "layoutPolicy": "Manual", "nodeSelector": {"kubernetes.io/hostname": "kn-1"},
        "securityContext": {"runAsNonRoot": true, "runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 1000},
    });
    let mut objects = vec![json!({
        "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "garage", "namespace": NAMESPACE},
        "spec": {
            "image": garage_image(assets::GARAGE), "replication": {"factor": 3, "allowSharedNodes": true},
            "network": {"rpcTimeout": "10s"}, "storage": storage,
        },
    })];
    for name in ["a", "b", "c"] {
        let [metadata, data] = ["meta", "blocks"].map(|path| json!({"existingClaim": name, "subPath": path}));
        objects.push(garage_node(NAMESPACE, name, &json!({"metadata": metadata, "data": data})));
        objects.push(json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name, "namespace": NAMESPACE},
            "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": NAMESPACE, "resources": {"requests": {"storage": "1Gi"}}},
        }));
    }
    bed.apply(&json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string()).await?;
    admin.kubectl("wait --for=condition=NodeLocalPoolsReady garagecluster/garage --timeout=10m").await?;
    admin.use_generated_token().await?;
    let store = admin.site.store(&admin.site.members(bed).await?, "backups").await?;
    let load = Load::new(Arc::new(store));
    load.write(FIRST_OBJECTS as u64, 64 << 10).await?;

    for part in ["data", "metadata"] {
        assert!(admin.run(&format!("replace-disk b --new {part} --yes"), 3).await?.contains("use --new all"));
    }
    let old = admin.volume_of("b").await?;
    admin.run("replace-disk b --yes --keep-waiting", 0).await?;
    assert_ne!(admin.volume_of("b").await?, old);
    let copies = blocks(nodes, "three-claims-first", "blocks/").await?
        + blocks(nodes, "three-claims-second", "blocks/").await?;
    assert_eq!(copies, 4 * FIRST_OBJECTS, "three members and the kept volume");
    admin.read_back_from_members(&load).await
}
