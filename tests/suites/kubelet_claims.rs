//! `examples/claims.yaml` and the runbook for members on claims, on real kubelets with local volumes and under client load.
//!
//! The cluster is a strict one: it enforces the Pod Security level `restricted`, has a quota, a mutating webhook and another DNS
//! domain, and lacks the image of BusyBox.
//!
//! Each test continues where the one before it ended. The operator and the clients' route to Services are on `kn-1`. The member
//! on `kn-2` moves to `kn-4` with the single commands, and back with `replace-disk`. Then `kn-3` dies, and its member moves to
//! `kn-4`. Two Nodes are drained one after the other. At the end `kn-2` dies, and the site is copied to a second one.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::catch_up::reboots;
use crate::defaults;
use crate::steps::{Admin, Result, WITHIN, eventually, manual};
use holdfast_tests::bed::kubelets::{Kubelets, SANDBOX_IMAGE, Setup};
use holdfast_tests::bed::{self, Bed, assets, tools};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::plugin::Running;
use holdfast_tests::policies::{self, INJECTED};
use holdfast_tests::site::Site;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::{Value, json};
use tokio::sync::Mutex;

const PACE: Pace = Pace { object_size: 16 << 10, pause: Duration::from_millis(500), writers: 1 };
/// The set of volumes that a Node gets when its first ones are kept.
pub(crate) const SECOND: &str = "second";
/// The objects that are written first. They are larger than those of the load, and each is one block file.
const FIRST_OBJECTS: usize = 40;
/// What the operator and each member request. A Pod without a request has the lowest CPU weight, and on a busy machine, the member
/// beside the operator would stall for longer than the RPC timeout.
const CPU: &str = "500m";
const DRAIN: &str = "drain --ignore-daemonsets --delete-emptydir-data --timeout=15m";

/// The state that each test passes to the next. A failed test does not put it back.
static SCENARIO: Mutex<Option<Scenario>> = Mutex::const_new(None);

struct Scenario {
    admin: Admin,
    nodes: Kubelets,
    load: Load,
    /// The GarageNode of the member that last moved to `kn-4`, or is about to.
    moved: String,
}

pub(crate) fn suite() -> Suite {
    Suite::on_real_kubelets(vec![
        test!(Ci, the_example_comes_up_and_serves_clients_through_its_service),
        test!(Ci, the_example_leaks_nothing_and_survives_a_power_cut),
        test!(Ci, a_read_only_disk_is_named_and_a_broken_watcher_stops_nothing),
        test!(Ci, a_mistyped_image_permits_no_drain),
        test!(Ci, two_nodes_are_drained_and_rebooted_in_a_row_under_writes),
        test!(Ci, a_hold_after_a_proof_stops_the_member_and_blocks_evictions),
        test!(Ci, the_held_member_gets_new_claims_and_a_new_identity_on_another_node),
        test!(Ci, the_new_volumes_are_refilled_and_no_request_has_failed),
        test!(Ci, the_rpc_secret_is_changed_and_every_object_stays),
        test!(Soak, one_command_replaces_a_working_disk_under_load_and_refuses_a_volume_that_is_not_empty),
        test!(Ci, a_dead_node_is_replaced_with_only_status_as_a_guide),
        test!(Soak, a_second_drain_waits_until_the_member_that_was_drained_first_has_caught_up),
        test!(Soak, a_member_whose_node_was_drained_is_held_without_a_reboot),
        test!(Soak, the_member_of_a_dead_node_is_replaced_with_the_single_commands),
        test!(Ci, the_site_is_copied_to_another_one_and_restored_from_there),
    ])
}

/// The operations that the operator carries out on its own, on the same site.
pub(crate) fn unattended() -> Suite {
    Suite::on_real_kubelets(vec![
        test!(Soak, the_example_comes_up_and_serves_clients_through_its_service),
        test!(Soak, the_manual_starts_the_site_without_the_operator_and_its_image),
        test!(Soak, a_disk_is_replaced_under_load_after_one_apply),
        test!(Soak, a_rebuild_of_three_members_ends_although_its_plugin_is_killed_in_the_first_turn),
    ])
}

async fn scenario() -> Result<Scenario> {
    Ok(SCENARIO.lock().await.take().ok_or("not run: an earlier test failed")?)
}

impl Scenario {
    async fn blocks_of_first_objects(&self, node: &str, set: &str) -> Result<usize> {
        let find = format!("find {} -type f -size +60k 2>/dev/null; true", claims::path(set, "data"));
        Ok(self.nodes.shell(node, &find).await?.lines().count())
    }
}

/// Installs the chart, with one replica on `kn-1`.
pub(crate) async fn install_operator(bed: &Bed) -> Result<()> {
    install_with(bed, json!([{"name": bed::SHORT_TIMES, "value": "true"}])).await
}

pub(crate) async fn install_with(bed: &Bed, variables: Value) -> Result<()> {
    let values = json!({
        "replicas": 1,
        "nodeSelector": {"kubernetes.io/hostname": "kn-1"},
        "extraEnv": variables,
        "resources": {"requests": {"cpu": CPU}},
    });
    let (chart, file) = (tools::chart().display().to_string(), bed.root.join("values.json"));
    std::fs::write(&file, values.to_string())?;
    let mut install = vec!["install", "garage-holdfast", &chart, "--namespace", NAMESPACE];
    install.extend(["--values", file.to_str().unwrap(), "--wait", "--timeout", "10m"]);
    bed.helm(&install).await?;
    Ok(())
}

async fn the_example_comes_up_and_serves_clients_through_its_service(bed: Arc<Bed>) -> TestResult {
    let site = Site::on_claims(assets::GARAGE);
    let names = ["kn-1", "kn-2", "kn-3", "kn-4"].map(str::to_owned);
    let disks = [claims::disks(FIRST), claims::disks(SECOND)].concat();
    let setup = Setup { domain: "k8s.example", has_busybox: false, has_rclone: true };
    let nodes = Kubelets::start_with(bed.clone(), &names, &disks, assets::GARAGE, setup).await?;
    for namespace in [NAMESPACE, &site.namespace] {
        bed.kubectl(&["create", "namespace", namespace]).await?;
        bed.kubectl(&["label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted"])
            .await?;
    }
    policies::mutate(&bed, &site.namespace, SANDBOX_IMAGE).await?;
    // It allows one more Pod, and no further claim.
    let mut quota = json!({"pods": "4", "persistentvolumeclaims": "6", "requests.storage": "18Gi"});
    policies::set_quota(&bed, &site.namespace, &quota).await?;

    install_operator(&bed).await?;

    for node in &site.claim_nodes {
        bed.apply(&claims::manifest(node, FIRST)?).await?;
    }
    let mut admin = Admin { bed: bed.clone(), site };
    let example = tools::workspace().join("examples/claims.yaml");
    let apply = ["apply", "-f", example.to_str().unwrap()];
    let (_, warnings) =
        eventually("the site is admitted", async || Ok(bed.kubectl_with_warnings(&apply, None).await?))
            .await?;
    assert_eq!(warnings, "");
    admin.use_generated_token().await?;
    let site = admin.site.clone();
    site.wait_up_within(&bed, WITHIN).await?;
    // Every replacement below is one of protected claims.
    admin.await_protection().await?;
    for (deletion, what) in [("delete namespace objects", "namespace"), ("delete pvc --all", "claim")] {
        let refusal =
            admin.kubectl(&format!("{deletion} --wait=false")).await.expect_err(deletion).to_string();
        let way_out =
            "kubectl label -n objects garagecluster site-a garage.rajsingh.info/deletion-protection=false";
        assert!(
            refusal.contains(&format!("this {what} holds data")) && refusal.contains(way_out),
            "{refusal}"
        );
    }

    let endpoint = admin.kubectl("get garagecluster site-a -o jsonpath={.status.endpoints.s3}").await?;
    assert!(endpoint.ends_with("site-a.objects.svc.k8s.example:3900"), "{endpoint}");
    let added =
        "get pod site-a-storage-0-0 -o jsonpath={.spec.containers[0].name},{.spec.imagePullSecrets[0].name}";
    assert_eq!(admin.kubectl(added).await?, format!("{INJECTED},{INJECTED}"));

    let store = site.store(&site.members(&bed).await?, "photos").await?;
    let address = admin.kubectl("get service site-a -o jsonpath={.spec.clusterIP}").await?.parse()?;
    let load = Load::new(Arc::new(store.through_service(SocketAddr::new(address, 3900))?));

    // A proof waits for two RPC timeouts, which are 60 s by default. All members get a shorter one at once.
    let (network, storage) = (
        json!({"rpcTimeout": "10s"}),
        json!({"resources": {"requests": {"cpu": CPU}, "limits": {"memory": "1Gi"}}}),
    );
    // Three members with their watchers, and the trial of a move to another Node: two containers of 64Mi. Each Pod also has 32Mi for the injected one.
    quota["limits.memory"] = format!("{}Mi", 3 * (1024 + 64 + 32) + 2 * 64 + 32).into();
    policies::set_quota(&bed, &site.namespace, &quota).await?;
    admin
        .edit(json!({"network": network, "storage": storage, "updateStrategy": {"type": "OnDelete"}}))
        .await?;
    eventually("every StatefulSet has the new configuration", async || {
        let limits = "get statefulsets -o jsonpath={.items[*].spec.template.spec.containers[0].resources.limits.memory}";
        let limits = admin.kubectl(limits).await?;
        if limits == "1Gi 1Gi 1Gi" { Ok(()) } else { Err(limits.into()) }
    })
    .await?;
    admin.restart_all().await?;
    site.wait_up_within(&bed, WITHIN).await?;

    eventually("the Service has an endpoint", async || Ok(load.write(1, PACE.object_size).await?)).await?;
    load.write(FIRST_OBJECTS as u64, 64 << 10).await?;
    eventually("a new site takes snapshots", async || {
        let states = admin.kubectl("get garagenodes -o jsonpath={.items[*].status.snapshots.state}").await?;
        if states == "Scheduled Scheduled Scheduled" { Ok(()) } else { Err(states.into()) }
    })
    .await?;
    let moved = admin.member_on("kn-2").await?;
    *SCENARIO.lock().await = Some(Scenario { admin, nodes, load, moved });
    Ok(())
}

async fn the_example_leaks_nothing_and_survives_a_power_cut(_: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    defaults::leaks_nothing(&scenario.admin, &scenario.load).await?;
    // The short waits give Linux no time to write Garage's key and markers (N207).
    let names = ["kn-1", "kn-2", "kn-3"];
    let sync = format!("sync -f {} {}", claims::path(FIRST, "metadata"), claims::path(FIRST, "data"));
    for node in names {
        scenario.nodes.shell(node, &sync).await?;
    }
    defaults::survives_a_power_cut(&scenario.admin, &scenario.nodes, &names, &scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn a_read_only_disk_is_named_and_a_broken_watcher_stops_nothing(_: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    crate::disk_watch::faults::short_form(&scenario.admin, &scenario.nodes, &scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn a_mistyped_image_permits_no_drain(_: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let (admin, image) = (&scenario.admin, &scenario.admin.site.image);
    let trials = r"get pods -o jsonpath={.items[*].metadata.annotations.garage\.rajsingh\.info/image-trial}";
    // The second is another name for the image that the Nodes have. The quota has room for one trial at a time.
    for (next, outcome, count) in
        [(image.replace("garage", "Garage"), "Failed", 1), (format!("docker.io/{image}"), "Passed", 3)]
    {
        admin.edit(json!({"image": next})).await?;
        eventually("the image is tried", async || {
            let all = admin.kubectl(trials).await?;
            if all.matches(outcome).count() >= count { Ok(()) } else { Err(all.into()) }
        })
        .await?;
        assert!(outcome == "Passed" || admin.eviction_is_refused(&scenario.moved).await?);
    }
    admin.edit(json!({"image": image})).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn two_nodes_are_drained_and_rebooted_in_a_row_under_writes(_: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let outages = [("kn-2", reboots::Writes::Continuous), ("kn-3", reboots::Writes::Single)];
    reboots::in_a_row(&scenario.admin, &scenario.nodes, &outages, "15m").await?;
    let log = scenario.admin.bed.kubectl(&["-n", NAMESPACE, "logs", "deployment/garage-holdfast"]).await?;
    assert!(log.contains("delaying the exit of Garage"), "{log}");
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn the_manual_starts_the_site_without_the_operator_and_its_image(bed: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let (admin, operator) = (&scenario.admin, format!("kubectl -n {NAMESPACE}"));
    bed.shell(&format!("{operator} scale deployment --all --replicas=0 && {operator} wait pods --all --for=delete --timeout=5m")).await?;
    admin.kubectl("set image statefulsets --all holdfast-check-disks=gone:1").await?;
    admin.kubectl("delete pods --all --timeout=5m").await?;
    eventually("the new Pods wait", async || {
        admin.kubectl("get pods site-a-storage-0-0 site-a-storage-1-0 site-a-storage-2-0").await
    })
    .await?;
    let steps = manual("without-the-operator.md", "Start the site")?;
    bed.shell(&steps[0]).await?;
    eventually("the members are connected", async || {
        bed.shell(&steps[1]).await?;
        bed.shell(&steps[2]).await?;
        Ok(scenario.load.verify().await?)
    })
    .await?;
    bed.shell(&manual("without-the-operator.md", "Override the disk check")?[0]).await?;
    assert!(
        admin.kubectl("get configmap site-a-disk-check -o yaml").await?.contains(r#""allowed":["CODE"]"#)
    );

    bed.shell(&format!("{operator} scale deployment --all --replicas=1")).await?;
    eventually("the templates have the check again", async || {
        let names = admin.kubectl("get statefulsets -o jsonpath={..initContainers[*].name}").await?;
        if names.matches("holdfast-check-disks").count() == 3 { Ok(()) } else { Err(names.into()) }
    })
    .await?;
    admin.site.wait_up_within(&bed, WITHIN).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn a_hold_after_a_proof_stops_the_member_and_blocks_evictions(_: Arc<Bed>) -> TestResult {
    let mut scenario = scenario().await?;
    scenario.load.run(PACE);
    let admin = &scenario.admin;
    let other = admin.member_on("kn-3").await?;
    let held = admin.site.member(&admin.bed, "kn-2").await?;
    admin.site.admin_post(&held, "CreateMetadataSnapshot?node=self", Value::Null).await?;
    admin.prove().await?;
    admin.await_eviction_allowed(&other).await?;
    assert!(admin.run("restore-snapshot kn-2 --yes", 3).await?.contains("is not out of service"));
    let refusal = admin.run("replace-disk kn-2 --pause --unverified --yes --image busybox:1.37", 3).await?;
    assert!(
        refusal.contains("nothing was changed") && refusal.contains("busybox:1.37 cannot be pulled"),
        "{refusal}"
    );
    admin.run("hold kn-2", 0).await?;
    // Two minutes after the last reboot, a peer's attempt to reach the member's old address times out. Garage then reports the member
    // as down for 30 s, although it is connected. That can be just after the proof.
    admin.await_hold_proving_again().await?;
    admin.wait_for("hold").await?;
    assert!(admin.run("hold kn-2 --wait", 0).await?.contains("SafeToService"));
    assert!(admin.run("restore-snapshot kn-2 --yes", 0).await?.contains("Z is restored"));
    let processes = scenario.nodes.shell("kn-2", "cat /proc/[0-9]*/comm 2>/dev/null; true").await?;
    assert!(!processes.lines().any(|name| name == "garage"), "{processes}");
    assert!(admin.eviction_is_refused(&other).await?);
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn the_held_member_gets_new_claims_and_a_new_identity_on_another_node(bed: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let (admin, member) = (&scenario.admin, &scenario.moved);
    let other = admin.member_on("kn-3").await?;
    bed.apply(&claims::manifest("kn-4", FIRST)?).await?;
    assert_eq!(admin.volume_of(&format!("data-{member}-0")).await?, "kn-2-first-data");
    let policy = r#"{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}"#;
    admin.kubectl(&format!("patch persistentvolume kn-2-first-data --patch {policy}")).await?;
    // The administrator first replaces only the data claim, and then decides to move the member.
    let records = format!("ls {} | grep -c '^data_layout$'; true", claims::path(FIRST, "metadata"));
    assert_eq!(scenario.nodes.shell("kn-2", &records).await?.trim(), "1");
    admin.run(&format!("replace-claims {member} --new data --yes"), 0).await?;
    assert_eq!(scenario.nodes.shell("kn-2", &records).await?.trim(), "0");
    admin.run(&format!("replace-claims {member} --new all --yes"), 0).await?;
    let policy = "get persistentvolume kn-2-first-data -o jsonpath={.spec.persistentVolumeReclaimPolicy}";
    assert_eq!(admin.kubectl(policy).await?, "Retain");
    assert!(admin.run("status", 0).await?.contains("Its old volumes are set aside"));
    admin.run("release", 0).await?;
    admin.hold_reason("DifferentIdentity").await?;
    assert!(!admin.run("wait --for release", 3).await?.contains("error:"));
    assert!(admin.eviction_is_refused(&other).await?, "the member has no role yet");
    admin.replace(member).await?;
    assert_eq!(admin.site.claim_member(&bed, member).await?.node, "kn-4");
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn the_new_volumes_are_refilled_and_no_request_has_failed(_: Arc<Bed>) -> TestResult {
    let mut scenario = scenario().await?;
    let admin = &scenario.admin;
    let kept = ["kn-2-first-data", "kn-2-first-metadata"];
    admin.kept(&kept, "Needed").await?;
    admin.prove().await?;
    admin.kept(&kept, "MayBeDeleted").await?;
    admin.run("status", 0).await?;
    for node in ["kn-2", "kn-4"] {
        assert_eq!(scenario.blocks_of_first_objects(node, FIRST).await?, FIRST_OBJECTS, "on {node}");
    }
    admin.kubectl(&format!("delete persistentvolumes {}", kept.join(" "))).await?;

    let report = scenario.load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    scenario.admin.read_back(&scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

/// The commands between backticks, or after `may be deleted:`, that begin with these words.
fn printed<'t>(text: &'t str, start: &'t str) -> impl Iterator<Item = &'t str> {
    text.match_indices(start).filter_map(|(at, _)| text[at..].split(['`', '\n']).next())
}

impl Scenario {
    /// Deletes the volumes that the end of a replacement has released, and returns how many there were.
    async fn delete_old_volumes(&self, output: &str) -> Result<usize> {
        let commands: Vec<&str> = printed(output, "kubectl delete persistentvolume").collect();
        for command in &commands {
            self.admin.bed.shell(command).await?;
        }
        Ok(commands.len())
    }
}

async fn one_command_replaces_a_working_disk_under_load_and_refuses_a_volume_that_is_not_empty(
    bed: Arc<Bed>,
) -> TestResult {
    let mut scenario = scenario().await?;
    scenario.load.run(PACE);
    let (admin, member) = (&scenario.admin, &scenario.moved);
    // A GitOps tool offers the deleted volumes again. They still have an earlier identity, and what was deleted since.
    bed.apply(&claims::manifest("kn-2", FIRST)?).await?;
    let command = format!("replace-disk {member} --to-node kn-2 --yes --keep-waiting");
    let refusal = admin.run(&command, 3).await?;
    assert!(
        refusal.contains("failed their check") && refusal.contains("contains files of Garage"),
        "{refusal}"
    );
    admin.hold_reason("SafeToService").await?;

    let paths = ["metadata", "data"].map(|volume| claims::path(FIRST, volume)).join(" ");
    scenario.nodes.shell("kn-2", &format!("find {paths} -mindepth 1 -delete")).await?;
    let output = admin.run(&command, 0).await?;
    assert!(
        !output.contains("error:") && refusal.contains("trying the image on Node kn-2"),
        "{refusal}{output}"
    );
    assert_eq!(admin.site.claim_member(&bed, member).await?.node, "kn-2");
    assert_eq!(scenario.blocks_of_first_objects("kn-2", FIRST).await?, FIRST_OBJECTS);
    assert_eq!(scenario.delete_old_volumes(&output).await?, 2);

    let report = scenario.load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    scenario.admin.read_back(&scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn the_rpc_secret_is_changed_and_every_object_stays(bed: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let (admin, secret) = (&scenario.admin, "get secret site-a-rpc-secret -o jsonpath={.data.rpc-secret}");
    let (old, before) = (admin.kubectl(secret).await?, admin.site.members(&bed).await?);
    let begun = std::time::Instant::now();
    admin.kubectl("annotate garagecluster site-a garage.rajsingh.info/change-rpc-secret=one").await?;
    admin.kubectl("wait garagecluster/site-a --for=condition=RpcSecretChanged --timeout=10m").await?;
    println!("the change took {:?}", begun.elapsed());
    assert!(admin.kubectl(secret).await? != old, "the Secret has its old value");
    assert!(
        admin.site.members(&bed).await?.iter().all(|member| before.iter().all(|it| it.uid != member.uid))
    );
    scenario.admin.read_back(&scenario.load).await?;
    scenario.admin.site.wait_up_within(&bed, WITHIN).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn a_disk_is_replaced_under_load_after_one_apply(bed: Arc<Bed>) -> TestResult {
    let mut scenario = scenario().await?;
    scenario.load.run(PACE);
    let (admin, member) = (&scenario.admin, &scenario.moved);
    let identity = admin.site.identity(&bed, member).await?;
    bed.apply(&claims::manifest("kn-2", SECOND)?).await?;
    admin.apply_annotation("replace-disk-request", Some(&format!("{member}/{identity}"))).await?;
    admin.kubectl("wait garagecluster/site-a --for=condition=DiskReplaced --timeout=15m").await?;
    assert_ne!(admin.site.identity(&bed, member).await?, identity);
    assert_eq!(scenario.blocks_of_first_objects("kn-2", SECOND).await?, FIRST_OBJECTS);
    assert_eq!(scenario.delete_old_volumes(&admin.run("status", 0).await?).await?, 2);
    let report = scenario.load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    scenario.admin.read_back(&scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn a_rebuild_of_three_members_ends_although_its_plugin_is_killed_in_the_first_turn(
    bed: Arc<Bed>,
) -> TestResult {
    let mut scenario = scenario().await?;
    scenario.load.run(PACE);
    let admin = &scenario.admin;
    let paths = ["metadata", "data"].map(|volume| claims::path(FIRST, volume)).join(" ");
    scenario.nodes.shell("kn-2", &format!("find {paths} -mindepth 1 -delete")).await?;
    for (node, set) in [("kn-1", SECOND), ("kn-2", FIRST), ("kn-3", SECOND)] {
        bed.apply(&claims::manifest(node, set)?).await?;
    }
    // The operator may not retain a volume, and the plugin will not be there when the last one is needed.
    let last = admin.volume_of("metadata-site-a-storage-2-0").await?;
    admin
        .kubectl(&format!(
            r#"patch persistentvolume {last} --patch {{"spec":{{"persistentVolumeReclaimPolicy":"Delete"}}}}"#
        ))
        .await?;
    let identities = "get garagenodes -o jsonpath={.items[*].status.nodeId}";
    let before = admin.kubectl(identities).await?;
    let mut run = admin.start("rebuild --engine sqlite --yes")?;
    run.prints("Rebuilding site-a-storage-0").await?;
    drop(run);
    admin.kubectl("wait garagecluster/site-a --for=condition=MembersRebuilt --timeout=40m").await?;
    assert!(admin.kubectl(identities).await?.split(' ').all(|identity| !before.contains(identity)));
    assert_eq!(
        admin.kubectl("get garagecluster site-a -o jsonpath={.status.runningConfig.databaseEngine}").await?,
        "sqlite"
    );
    let status = admin.run("status", 0).await?;
    assert!(status.contains(&format!("delete persistentvolume {last}")), "{status}");
    assert_eq!(scenario.delete_old_volumes(&status).await?, 3);
    let report = scenario.load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    scenario.admin.read_back(&scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

/// Every command and every answer is taken from what was printed before it.
async fn a_dead_node_is_replaced_with_only_status_as_a_guide(bed: Arc<Bed>) -> TestResult {
    let mut scenario = scenario().await?;
    scenario.load.run(PACE);
    // The test before this one, which moves a member from kn-4 back to kn-2, runs only in the soak.
    let is_back = scenario.admin.site.claim_member(&bed, &scenario.moved).await?.node == "kn-2";
    let spare = if is_back { "kn-4" } else { "kn-2" };
    scenario.moved = scenario.admin.member_on("kn-3").await?;
    scenario.nodes.power_off("kn-3").await?;
    scenario.nodes.wait_ready("kn-3", false, WITHIN).await?;

    let status = bed.plugin(&["status", "-A"]).await?.out;
    println!("{status}");
    let command =
        printed(&status, "kubectl holdfast replace-disk").next().ok_or("status names no command")?;
    let words: Vec<&str> = command.split(' ').skip(2).chain(["--keep-waiting"]).collect();
    let mut run = Running::on_a_terminal(&bed, &words)?;
    for (prompt, answer) in [("type \"unverified\"", "unverified"), ("type \"off\"", "off"), ("[y/N]", "y")] {
        run.prints(prompt).await?;
        run.enter(answer).await?;
    }
    run.prints("create PersistentVolumes on the new disks").await?;
    bed.apply(&claims::manifest(spare, SECOND)?).await?;
    let output = run.ends(0).await?.replace('\r', "");
    assert!(!output.contains("error:") && output.contains("kubectl taint nodes kn-3"), "{output}");
    assert!(output.contains("was not tried, because the Node of"), "{output}");
    assert_eq!(scenario.blocks_of_first_objects(spare, SECOND).await?, FIRST_OBJECTS);
    assert_eq!(scenario.delete_old_volumes(&output).await?, 2);

    let report = scenario.load.stop().await;
    assert!(report.written > 0 && report.wrong == 0, "{report:?}");
    scenario.admin.read_back(&scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

/// Waits until the API server has refused to evict a member since a mark in its audit log.
async fn eviction_was_refused(bed: &Bed, mark: u64, member: &str) -> Result<()> {
    let is_refusal = |event: &Value| {
        let object = &event["objectRef"];
        object["subresource"] == "eviction"
            && object["name"] == format!("{member}-0")
            && event["responseStatus"]["code"] == 429
    };
    eventually(&format!("an eviction of {member} is refused"), async || {
        if bed.audited_since(mark)?.iter().any(is_refusal) { Ok(()) } else { Err("none was".into()) }
    })
    .await
}

/// It leaves `kn-4` drained.
async fn a_second_drain_waits_until_the_member_that_was_drained_first_has_caught_up(
    bed: Arc<Bed>,
) -> TestResult {
    let mut scenario = scenario().await?;
    scenario.load.run(PACE);
    let admin = &scenario.admin;
    let first = admin.site.member(&bed, "kn-2").await?;
    admin.kubectl(&format!("{DRAIN} {}", first.node)).await?;

    let (mark, drain) = (bed.audit_mark()?, format!("{DRAIN} kn-4"));
    let mut second = Box::pin(admin.kubectl(&drain));
    tokio::select! {
        ended = &mut second => panic!("the second drain ended while a member was down: {ended:?}"),
        refused = eviction_was_refused(&bed, mark, &scenario.moved) => refused?,
    }
    admin.kubectl(&format!("uncordon {}", first.node)).await?;
    second.await?;
    let returned = admin.site.member(&bed, &first.node).await?;
    assert_ne!(returned.uid, first.uid);
    let caught_up = admin.kubectl("get pods --selector=garage.rajsingh.info/caught-up -o name").await?;
    assert!(caught_up.contains(&returned.pod), "the drain did not wait for {}: {caught_up}", returned.pod);

    // Every read now needs the member that was drained first.
    let report = scenario.load.stop().await;
    assert_eq!(report.wrong, 0, "{report:?}");
    scenario.admin.read_back(&scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

/// No process of the member is left that could hang on its disk, so its machine needs no reboot.
async fn a_member_whose_node_was_drained_is_held_without_a_reboot(bed: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    let (admin, member) = (&scenario.admin, &scenario.moved);
    let identity = admin.site.identity(&bed, member).await?;
    eventually("the member's new Pod waits for the drained Node", async || {
        let phase = admin.kubectl(&format!("get pod {member}-0 -o jsonpath={{.status.phase}}")).await?;
        if phase == "Pending" { Ok(()) } else { Err(phase.into()) }
    })
    .await?;

    admin.run(&format!("hold {member} --unverified --yes"), 0).await?;
    admin.hold_reason("Stopped").await?;

    admin.kubectl("uncordon kn-4").await?;
    admin.run("release", 0).await?;
    admin.wait_for("release").await?;
    admin.site.wait_up_within(&bed, WITHIN).await?;
    assert_eq!(admin.site.identity(&bed, member).await?, identity);
    admin.read_back(&scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn the_member_of_a_dead_node_is_replaced_with_the_single_commands(bed: Arc<Bed>) -> TestResult {
    let mut scenario = scenario().await?;
    scenario.load.run(PACE);
    let admin = &scenario.admin;
    let member = admin.member_on("kn-2").await?;
    scenario.nodes.power_on("kn-3").await?;
    admin.kubectl("taint nodes kn-3 node.kubernetes.io/out-of-service-").await?;
    admin.prove().await?;
    scenario.nodes.power_off("kn-2").await?;
    scenario.nodes.wait_ready("kn-2", false, WITHIN).await?;

    admin.run(&format!("hold {member} --unverified --yes"), 0).await?;
    admin.hold_reason("TerminationUnconfirmed").await?;
    let replace_claims = format!("replace-claims {member} --new all --yes");
    assert!(admin.run(&replace_claims, 3).await?.contains("may still be running"));
    admin.kubectl("taint nodes kn-2 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute").await?;
    admin.hold_reason("Stopped").await?;

    bed.apply(&claims::manifest("kn-3", SECOND)?).await?;
    admin.run(&replace_claims, 0).await?;
    admin.release_and_replace(&member).await?;
    admin.prove().await?;
    admin.kept(&["kn-2-first-data", "kn-2-first-metadata"], "MayBeDeleted").await?;
    assert_eq!(scenario.blocks_of_first_objects("kn-3", SECOND).await?, FIRST_OBJECTS);

    let report = scenario.load.stop().await;
    assert!(report.written > 0 && report.wrong == 0, "{report:?}");
    scenario.admin.read_back(&scenario.load).await?;
    *SCENARIO.lock().await = Some(scenario);
    Ok(())
}

async fn the_site_is_copied_to_another_one_and_restored_from_there(bed: Arc<Bed>) -> TestResult {
    let scenario = scenario().await?;
    policies::set_quota(&bed, &scenario.admin.site.namespace, &json!({"pods": "5", "limits.memory": "7Gi"}))
        .await?;
    // No Job ends beside the injected container.
    let no_job = json!({"matchExpressions": [{"key": "job-name", "operator": "DoesNotExist"}]});
    let patch = json!([{"op": "add", "path": "/webhooks/0/objectSelector", "value": no_job}]);
    scenario
        .admin
        .kubectl(&format!("patch mutatingwebhookconfiguration {INJECTED} --type=json --patch {patch}"))
        .await?;
    crate::kubelet_copies::short_form(bed).await
}
