//! The manual, followed on real kubelets: the chart with the project's own image, ext4 disks, and clients that use the Service.
//!
//! Each test continues where the one before it ended. The operator and the clients' route to Services are on `kn-1`, `kn-2` gets
//! new disks, and `kn-3` loses power.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::disks::MARKER;
use holdfast_tests::bed::kubelets::Kubelets;
use holdfast_tests::bed::tools::{self, CommandOutput};
use holdfast_tests::bed::{self, Bed, assets, wait};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::service::REPLACE;
use holdfast_tests::site::{Site, condition};
use holdfast_tests::suite::{Body, Suite, Test, TestResult, Tier};
use holdfast_tests::{Error, test};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use serde_json::json;
use tokio::sync::Mutex;

use crate::steps::{Result, WITHIN, eventually};

const PACE: Pace = Pace { object_size: 16 << 10, pause: Duration::from_millis(500), writers: 1 };

/// The state that each test passes to the next. A failed test does not put it back.
static SCENARIO: Mutex<Option<Scenario>> = Mutex::const_new(None);

struct Scenario {
    bed: Arc<Bed>,
    nodes: Kubelets,
    site: Site,
    load: Load,
    /// The parts of the API server's log that were written while the operator ran. The last one is open.
    operated: Vec<Range<usize>>,
}

/// Makes a test of an `async fn(&mut Scenario)`.
macro_rules! then {
    ($tier:ident, $function:ident) => {
        Test::<Body> {
            name: stringify!($function),
            tier: Tier::$tier,
            body: Box::new(|_| {
                Box::pin(async {
                    let mut scenario =
                        SCENARIO.lock().await.take().ok_or("not run: an earlier test failed")?;
                    $function(&mut scenario).await?;
                    *SCENARIO.lock().await = Some(scenario);
                    Ok(())
                })
            }),
        }
    };
}

pub(crate) fn suite() -> Suite {
    Suite::on_real_kubelets(vec![
        test!(Soak, the_chart_installs_and_a_site_serves_clients_through_its_service),
        then!(Soak, a_proof_ends_verified_under_load),
        then!(Soak, garage_has_ended_when_a_hold_says_safe_to_service),
        then!(Soak, the_disk_job_refuses_an_empty_mount_point_and_marks_a_new_disk),
        then!(Soak, the_new_disk_is_refilled_and_no_request_has_failed),
        then!(Soak, no_machine_may_go_during_a_power_cut_whether_or_not_the_operator_runs),
        then!(Soak, the_next_drain_waits_until_the_rebooted_node_has_caught_up),
        then!(Soak, a_refused_change_of_the_database_engine_reaches_no_restarted_pod),
        then!(Soak, the_api_server_logged_no_conversion_or_webhook_error),
    ])
}

async fn the_chart_installs_and_a_site_serves_clients_through_its_service(bed: Arc<Bed>) -> TestResult {
    let mut site = Site::new(assets::GARAGE);
    // A proof waits for two RPC timeouts, which are 60 s by default.
    site.spec = json!({"network": {"rpcTimeout": "10s"}});
    let pool = &site.pools[0];
    let disks = [(pool.metadata(), pool.metadata_size), (pool.data(), pool.data_size)];
    let nodes = Kubelets::start(bed.clone(), &pool.nodes, &disks, assets::GARAGE).await?;

    let values = json!({
        "replicas": 1,
        "nodeSelector": {"kubernetes.io/hostname": "kn-1"},
        "extraEnv": [{"name": bed::SHORT_TIMES, "value": "true"}],
        // The members request no CPU. With a higher weight, the operator would starve the one on its Node.
        "resources": {"requests": {"cpu": "1m"}},
    });
    let (chart, file) = (tools::chart().display().to_string(), bed.root.join("values.json"));
    std::fs::write(&file, values.to_string())?;
    let mut install =
        vec!["install", "garage-holdfast", &chart, "--namespace", NAMESPACE, "--create-namespace"];
    install.extend(["--values", file.to_str().unwrap(), "--wait", "--timeout", "10m"]);
    bed.helm(&install).await?;

    for node in &pool.nodes {
        nodes.shell(node, &format!("touch {}/{MARKER} {}/{MARKER}", pool.metadata(), pool.data())).await?;
        bed.kubectl(&["label", "node", node, &format!("{}=", pool.label())]).await?;
    }
    let manifest = site.manifest()?;
    eventually("the site is admitted", async || Ok(bed.apply(&manifest).await?)).await?;
    // The API server has reached the webhooks, which it may not when the Deployment has only just become available.
    let installed = api_server_log(&bed)?.len();
    site.wait_up_within(&bed, WITHIN).await?;

    let members = site.members(&bed).await?;
    let store = site.store(&members, "photos").await?;
    let garage = ["-n", &site.namespace, "exec", &members[0].pod, "--", "/garage", "bucket", "list"];
    let buckets = bed.kubectl(&garage).await?;
    assert!(buckets.contains("photos"), "{buckets}");

    // By the name that the manual gives to clients.
    let name = format!("{}.{}.svc.cluster.local", site.name, site.namespace);
    let lookup = format!("busybox nslookup -type=a {name} {}", bed.control_plane.address);
    let answer =
        eventually("the Service has a name", async || Ok(nodes.shell("kn-1", &lookup).await?)).await?;
    let address = answer.split_whitespace().last().unwrap().parse()?;
    let load = Load::new(Arc::new(store.through_service(SocketAddr::new(address, 3900))?));
    eventually("the Service has an endpoint", async || Ok(load.write(1, PACE.object_size).await?)).await?;
    load.write(40, 64 << 10).await?;
    load.verify().await?;

    let operated = std::iter::once(installed..usize::MAX).collect();
    *SCENARIO.lock().await = Some(Scenario { bed, nodes, site, load, operated });
    Ok(())
}

async fn a_proof_ends_verified_under_load(scenario: &mut Scenario) -> TestResult {
    scenario.load.run(PACE);
    scenario.prove().await?;
    scenario.holdfast("status site-a").await.map(drop)
}

async fn garage_has_ended_when_a_hold_says_safe_to_service(scenario: &mut Scenario) -> TestResult {
    assert_eq!(scenario.garages_on("kn-2").await?, 1);
    scenario.holdfast("hold site-a fast/kn-2").await?;
    scenario.wait_for("hold").await?;
    assert_eq!(scenario.garages_on("kn-2").await?, 0);
    assert_eq!(scenario.reason("NodeLocalOutOfService").await?, "SafeToService");
    let admin = crate::steps::Admin { bed: scenario.bed.clone(), site: scenario.site.clone() };
    assert_eq!((admin.drains("kn-2").await?, admin.drains("kn-3").await?), (true, false));
    admin.kubectl("uncordon kn-2 kn-3").await?;
    Ok(())
}

async fn the_disk_job_refuses_an_empty_mount_point_and_marks_a_new_disk(
    scenario: &mut Scenario,
) -> TestResult {
    let markers = format!("find /srv/garage -name {MARKER} | wc -l");
    scenario.nodes.remove_disks("kn-2").await?;
    let refusal = scenario.run_disk_job().await.expect_err("the Job accepted directories on the system disk");
    assert!(
        matches!(&refusal, Error::Command { stderr, .. } if stderr.contains("--allow-system-disk")),
        "{refusal}"
    );
    assert_eq!(scenario.nodes.shell("kn-2", &markers).await?.trim(), "0");

    scenario.nodes.insert_disks("kn-2").await?;
    scenario.run_disk_job().await?;
    assert_eq!(scenario.nodes.shell("kn-2", &markers).await?.trim(), "2");
    Ok(())
}

async fn the_new_disk_is_refilled_and_no_request_has_failed(scenario: &mut Scenario) -> TestResult {
    let (bed, site) = (scenario.bed.clone(), scenario.site.clone());
    let (old, blocks) = (site.identity(&bed, "kn-2").await?, scenario.blocks_of_first_objects("kn-1").await?);
    assert_eq!(scenario.blocks_of_first_objects("kn-2").await?, 0);
    scenario.holdfast("release site-a").await?;
    site.wait_reason(&bed, "NodeLocalOutOfService", "DifferentIdentity", WITHIN).await?;
    let released = scenario.run("wait site-a --for release --timeout 15m").await?;
    assert_eq!(released.code, Some(3), "{released:?}");

    scenario.holdfast("replace site-a fast/kn-2 --yes").await?;
    scenario.wait_for("replacement").await?;
    assert_ne!(site.identity(&bed, "kn-2").await?, old);
    eventually("the request is removed", async || Ok(site.annotate(&bed, REPLACE, None).await?)).await?;
    scenario.prove().await?;
    assert_eq!((blocks, scenario.blocks_of_first_objects("kn-2").await?), (40, 40));

    let report = scenario.load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    scenario.load.verify().await?;
    Ok(())
}

async fn no_machine_may_go_during_a_power_cut_whether_or_not_the_operator_runs(
    scenario: &mut Scenario,
) -> TestResult {
    let (bed, site) = (scenario.bed.clone(), scenario.site.clone());
    scenario.wait_for("next").await?;
    let identity = site.identity(&bed, "kn-3").await?;
    scenario.load.run(PACE);

    scenario.stop_operator().await?;
    scenario.nodes.power_off("kn-3").await?;
    scenario.nodes.wait_ready("kn-3", false, WITHIN).await?;
    let stale = site.get(&bed.client).await?.data;
    assert_eq!(condition(&stale, "DisruptionAllowed")["status"], "True", "nobody has updated the status");
    let answer = scenario.run("wait site-a --for next --timeout 5s").await?;
    assert!(matches!(answer.code, Some(3 | 4)), "{answer:?}");

    scenario.start_operator().await?;
    site.wait_condition(&bed, "DisruptionAllowed", "False", WITHIN).await?;
    // Requests stall until Garage notices the loss. Then the two other members serve them.
    eventually("two members serve clients", async || Ok(scenario.load.write(5, PACE.object_size).await?))
        .await?;

    scenario.nodes.power_on("kn-3").await?;
    // By now, the calls that the API server made while no operator ran have ended.
    scenario.operated.push(api_server_log(&bed)?.len()..usize::MAX);
    site.wait_up_within(&bed, WITHIN).await?;
    scenario.wait_for("next").await?;
    assert_eq!(site.identity(&bed, "kn-3").await?, identity);
    let report = scenario.load.stop().await;
    assert_eq!(report.wrong, 0, "{report:?}");
    scenario.read_back().await
}

/// The operator stays on `kn-1`.
async fn the_next_drain_waits_until_the_rebooted_node_has_caught_up(scenario: &mut Scenario) -> TestResult {
    let admin = crate::steps::Admin { bed: scenario.bed.clone(), site: scenario.site.clone() };
    admin.await_drains_allowed(1).await?;
    assert!(admin.drains("kn-2").await?);
    assert!(!admin.drains("kn-3").await?, "the member on kn-2 still runs, but its Node is drained");

    scenario.nodes.power_off("kn-2").await?;
    scenario.nodes.wait_ready("kn-2", false, WITHIN).await?;
    assert!(!admin.drains("kn-3").await?);
    scenario.nodes.power_on("kn-2").await?;
    admin.kubectl("uncordon kn-2").await?;
    admin.kubectl("drain kn-3 --ignore-daemonsets --delete-emptydir-data --timeout=15m").await?;
    let site = admin.site.get(&admin.bed.client).await?.data;
    assert_eq!(condition(&site, "DisruptionAllowed")["status"], "True", "the drain has ended too early");
    admin.kubectl("uncordon kn-3").await?;
    admin.await_drains_allowed(1).await?;
    scenario.read_back().await
}

async fn a_refused_change_of_the_database_engine_reaches_no_restarted_pod(
    scenario: &mut Scenario,
) -> TestResult {
    let (bed, site) = (scenario.bed.clone(), scenario.site.clone());
    let change = r#"{"spec": {"database": {"engine": "sqlite"}}}"#;
    let patch =
        ["-n", &site.namespace, "patch", "garagecluster", &site.name, "--type=merge", "--patch", change];
    eventually("admission refuses the change", async || match bed.kubectl(&patch).await {
        Ok(_) => panic!("the change of the engine was admitted"),
        Err(error) if error.to_string().contains("spec.database.engine") => Ok(()),
        Err(error) => Err(error.into()),
    })
    .await?;

    // The same change without admission, as with `failurePolicy: Ignore` while no operator answers.
    let selector = "--selector=app.kubernetes.io/name=garage-holdfast";
    bed.kubectl(&["delete", "validatingwebhookconfiguration", selector]).await?;
    eventually("the change is stored", async || Ok(bed.kubectl(&patch).await?)).await?;
    let generation = site.get(&bed.client).await?.metadata.generation;
    site.wait(&bed, "a reconcile of the change", WITHIN, |object| {
        let ready = condition(object, "NodeLocalPoolsReady");
        if ready["observedGeneration"].as_i64() == generation { Ok(()) } else { Err(ready.to_string()) }
    })
    .await?;

    // What a shutdown of all machines does to a DaemonSet.
    let ours = format!("--selector=garage.rajsingh.info/cluster={}", site.name);
    bed.kubectl(&["-n", &site.namespace, "delete", "pods", &ours, "--timeout=10m"]).await?;
    eventually("all members run again", async || {
        let members = site.members(&bed).await?;
        for member in &members {
            let health = site.admin_get(member, "GetClusterHealth").await?;
            if health["status"] != "healthy" {
                return Err(health.to_string().into());
            }
        }
        if members.len() == 3 { Ok(()) } else { Err(format!("{members:?}").into()) }
    })
    .await?;
    for node in site.nodes() {
        let databases =
            scenario.nodes.shell(&node, &format!("cd {} && ls -d db.*", site.pools[0].metadata())).await?;
        assert_eq!(databases.trim(), "db.lmdb", "on {node}");
    }
    scenario.prove().await?;
    for node in site.nodes() {
        assert_eq!(scenario.blocks_of_first_objects(&node).await?, 40, "on {node}");
    }
    scenario.read_back().await
}

#[allow(clippy::unused_async, reason = "every step has the same signature")]
async fn the_api_server_logged_no_conversion_or_webhook_error(scenario: &mut Scenario) -> TestResult {
    let log = api_server_log(&scenario.bed)?;
    let parts = scenario
        .operated
        .iter()
        .map(|part| String::from_utf8_lossy(&log[part.start..part.end.min(log.len())]));
    let text: String = parts.collect();
    let errors: Vec<&str> = text.lines().filter(|line| is_webhook_error(line)).collect();
    assert!(
        errors.is_empty(),
        "{} lines, such as:\n{}",
        errors.len(),
        errors[..errors.len().min(5)].join("\n")
    );
    Ok(())
}

/// Not a refusal, which is an answer, and not the trace of a slow call, which is logged as information.
fn is_webhook_error(line: &str) -> bool {
    if !line.starts_with(['E', 'W']) {
        return false;
    }
    let line = line.to_lowercase();
    [
        "conversion webhook",
        "failed calling webhook",
        "failed to call webhook",
        "failed to list garage.rajsingh.info",
    ]
    .iter()
    .any(|words| line.contains(words))
}

fn api_server_log(bed: &Bed) -> std::io::Result<Vec<u8>> {
    std::fs::read(bed.logs.join("kube-apiserver.log"))
}

impl Scenario {
    /// Runs `kubectl holdfast` in the site's namespace.
    async fn run(&self, words: &str) -> Result<CommandOutput> {
        let args: Vec<&str> = words.split(' ').chain(["-n", &self.site.namespace]).collect();
        Ok(self.bed.plugin(&args).await?)
    }

    /// The same, and it must succeed.
    async fn holdfast(&self, words: &str) -> Result<String> {
        let output = self.run(words).await?;
        if output.code == Some(0) {
            Ok(output.out)
        } else {
            Err(format!("kubectl holdfast {words}: {output:?}").into())
        }
    }

    /// On a busy machine, a member can be slow enough to need attention for a moment.
    async fn wait_for(&self, goal: &str) -> Result<()> {
        self.holdfast(&format!("wait site-a --for {goal} --keep-waiting --timeout 15m")).await.map(drop)
    }

    async fn prove(&self) -> Result<()> {
        self.holdfast("verify site-a --again").await?;
        self.wait_for("redundancy").await?;
        assert_eq!(self.reason("FullyReplicated").await?, "Verified");
        Ok(())
    }

    async fn reason(&self, kind: &str) -> Result<String> {
        let object = self.site.get(&self.bed.client).await?.data;
        Ok(condition(&object, kind)["reason"].as_str().unwrap_or_default().to_owned())
    }

    async fn read_back(&self) -> TestResult {
        eventually("every object is read back", async || Ok(self.load.verify().await?)).await.map(drop)
    }

    /// Counts processes on the Node itself, whatever Kubernetes reports.
    async fn garages_on(&self, node: &str) -> Result<usize> {
        let names = self.nodes.shell(node, "cat /proc/[0-9]*/comm 2>/dev/null; true").await?;
        Ok(names.lines().filter(|name| *name == "garage").count())
    }

    /// The first objects are larger than those of the load, and never deleted. Each is one block file.
    async fn blocks_of_first_objects(&self, node: &str) -> Result<usize> {
        let find = format!("find {} -type f -size +60k 2>/dev/null; true", self.site.pools[0].data());
        Ok(self.nodes.shell(node, &find).await?.lines().count())
    }

    /// Runs the runbook's lines that create the Job and wait for it.
    async fn run_disk_job(&self) -> holdfast_tests::Result<String> {
        let runbook = std::fs::read_to_string(tools::workspace().join("docs/src/replace-steps.md")).unwrap();
        let mut blocks = runbook.split("```sh\n").filter_map(|rest| rest.split("```").next());
        self.bed
            .shell(blocks.find(|block| block.contains("--new all --job")).expect("the runbook has the Job"))
            .await
    }

    async fn stop_operator(&mut self) -> Result<()> {
        self.operated.last_mut().unwrap().end = api_server_log(&self.bed)?.len();
        self.bed.kubectl(&["-n", NAMESPACE, "scale", "deployment/garage-holdfast", "--replicas=0"]).await?;
        let pods: Api<Pod> = Api::namespaced(self.bed.client.clone(), NAMESPACE);
        let gone =
            |seen: &wait::Seen<Pod>| if seen.is_empty() { Ok(()) } else { Err("a Pod is left".to_owned()) };
        Ok(wait::until(pods, "the end of the operator", WITHIN, gone).await?)
    }

    async fn start_operator(&self) -> Result<()> {
        let deployment = "deployment/garage-holdfast";
        self.bed.kubectl(&["-n", NAMESPACE, "scale", deployment, "--replicas=1"]).await?;
        self.bed.kubectl(&["-n", NAMESPACE, "rollout", "status", deployment, "--timeout=10m"]).await?;
        Ok(())
    }
}
