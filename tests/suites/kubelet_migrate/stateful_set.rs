//! A release in the form of Garage's Helm chart moves in by the printed steps, on real kubelets.
//!
//! Each test of the suite continues where the one before it ended. The operator and the clients' route to Services are on `kn-1`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::kubelets::{Kubelets, SHELL_IMAGE};
use holdfast_tests::bed::{Bed, assets, tools};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::{Load, Store};
use holdfast_tests::site::{Site, garage_image};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use holdfast_tests::times::let_pass;
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::{FIRST_OBJECTS, PACE, SECOND, commands, text};
use crate::kubelet_claims::install_operator;
use crate::steps::{Admin, Result, WITHIN, eventually};

static SCENARIO: Mutex<Option<(Release, Kubelets)>> = Mutex::const_new(None);

pub(crate) fn suite() -> Suite {
    Suite::on_real_kubelets(vec![
        test!(Soak, no_member_starts_while_its_old_pod_runs),
        test!(Soak, the_move_stops_after_one_member_and_goes_back),
        test!(Soak, a_revert_during_the_move_starts_no_old_pod_beside_its_member),
        test!(Soak, three_members_move_with_their_identities_and_no_request_fails),
        test!(Soak, every_member_restarts_without_the_release),
        test!(Soak, a_disk_of_the_moved_site_is_replaced),
    ])
}

/// A release `garage`, and its clients.
pub(super) struct Release {
    pub admin: Admin,
    pub load: Load,
    /// The flag of `migrate` for its workload.
    flag: &'static str,
    /// The access key ID and the secret of the clients.
    key: [String; 2],
    address: String,
    layout: Value,
}

async fn install_chart(bed: &Bed, flags: &[&str]) -> Result<()> {
    let (chart, values) =
        (tools::workspace().join("tests/fixtures/stateful-set"), bed.root.join("release.json"));
    let install = ["install", "garage", text(&chart), "--namespace=chart", "--values", text(&values)];
    bed.helm(&[&install, flags].concat()).await?;
    Ok(())
}

impl Release {
    async fn install(bed: &Arc<Bed>, members: usize, nodes: Value) -> Result<Self> {
        let mut site = Site::on_claims(assets::GARAGE);
        (site.namespace, site.name) = ("chart".to_owned(), "garage".to_owned());
        let admin = Admin { bed: bed.clone(), site };
        let values = json!({"members": members, "image": garage_image(assets::GARAGE), "shellImage": SHELL_IMAGE, "nodeSelector": nodes});
        std::fs::write(bed.root.join("release.json"), values.to_string())?;
        install_chart(bed, &["--create-namespace", "--wait", "--timeout=10m"]).await?;
        let containers: Vec<String> = (0..members).map(|it| format!("garage-{it} -c garage")).collect();
        Self::fill(admin, "--statefulset", &containers).await
    }

    /// Gives the Garage in these containers its layout, a bucket, a key and objects.
    pub(super) async fn fill(admin: Admin, flag: &'static str, containers: &[String]) -> Result<Self> {
        let garage = async |ordinal: usize, words: &str| {
            admin.kubectl(&format!("exec {} -- /garage {words}", containers[ordinal])).await
        };
        for ordinal in 0..containers.len() {
            let info = eventually("Garage runs", async || {
                garage(ordinal, r#"json-api GetNodeInfo {"node":"self","body":null}"#).await
            })
            .await?;
            let info: Value = serde_json::from_str(&info)?;
            let id = info["success"].as_object().unwrap().keys().next().unwrap();
            if ordinal > 0 {
                let ip =
                    admin.kubectl(&format!("get pod garage-{ordinal} -o jsonpath={{.status.podIP}}")).await?;
                garage(0, &format!("node connect {id}@{ip}:3901")).await?;
            }
            let assign = format!("layout assign {id} -z rack-{ordinal} -c 4.{ordinal}G -t disk-{ordinal}");
            eventually("the role is staged", async || garage(0, &assign).await).await?;
        }
        garage(0, "layout apply --version 1").await?;
        let key =
            eventually("Garage serves", async || garage(0, r#"json-api CreateKey {"name":"Backups"}"#).await)
                .await?;
        let key: Value = serde_json::from_str(&key)?;
        let key = ["accessKeyId", "secretAccessKey"].map(|field| key[field].as_str().unwrap().to_owned());
        for words in [
            "create backups",
            "allow backups --key Backups --read --write --owner",
            "set-quotas backups --max-objects 50000",
        ] {
            garage(0, &format!("bucket {words}")).await?;
        }
        let address = admin.kubectl("get service garage -o jsonpath={.spec.clusterIP}").await?;
        let service = SocketAddr::new(address.parse()?, 3900);
        let load = Load::new(Arc::new(
            Store::with_key("backups", &key[0], &key[1], service).through_service(service)?,
        ));
        eventually("every node serves", async || Ok(load.write(10, PACE.object_size).await?)).await?;
        load.write(FIRST_OBJECTS as u64, 64 << 10).await?;
        let layout = serde_json::from_str(&garage(0, "json-api GetClusterLayout").await?)?;
        Ok(Self { admin, load, flag, key, address, layout })
    }

    pub(super) async fn migrate(&self, flags: &[&str]) -> Result<(Option<i32>, String)> {
        let output = self
            .admin
            .bed
            .plugin(&[&["migrate", "-n", &self.admin.site.namespace, self.flag, "garage"], flags].concat())
            .await?;
        let all = output.out + &output.err;
        assert!(!all.contains(&"7c".repeat(8)) && !all.contains(&self.key[1]), "a secret was printed");
        Ok((output.code, all))
    }

    /// Each report starts several processes in each Pod, so it is not requested every second.
    async fn wait_for_report(&self, flags: &[&str], words: &str) -> Result<String> {
        let attempt = async || -> Result<String> {
            let (code, report) = self.migrate(&[flags, &["--wait", "--timeout=5m"]].concat()).await?;
            // Otherwise Garage first tries each earlier address of the node, and waits two minutes for each.
            if code == Some(0) && report.contains("If the nodes stay apart") && !report.contains(words) {
                self.run(&report).await?;
            }
            if code == Some(0) && report.contains(words) { Ok(report) } else { Err(report.into()) }
        };
        Ok(Deadline::new(WITHIN, Duration::from_secs(5)).retry(words, attempt).await?)
    }

    /// Waits for a report with steps that says these words, and runs its commands.
    pub(super) async fn follow(&self, flags: &[&str], words: &str) -> Result<String> {
        let report = self.wait_for_report(flags, words).await?;
        self.run(&report).await?;
        Ok(report)
    }

    /// Runs the commands of a report, in a directory for the namespace.
    pub(super) async fn run(&self, report: &str) -> Result<()> {
        println!("{} {report}", jiff::Timestamp::now().strftime("%T"));
        let directory = self.admin.bed.root.join(&self.admin.site.namespace);
        std::fs::create_dir_all(&directory)?;
        for command in commands(report) {
            self.admin.bed.shell(&format!("cd {} && {command}", text(&directory))).await?;
        }
        Ok(())
    }

    pub(super) async fn pods(&self) -> Result<String> {
        let selector = "!garage.rajsingh.info/cluster";
        let old = self
            .admin
            .kubectl(&format!("get pods -l {selector} -o jsonpath={{.items[*].metadata.name}}"))
            .await?;
        let new = self
            .admin
            .kubectl("get pods -l garage.rajsingh.info/node -o jsonpath={.items[*].metadata.name}")
            .await?;
        Ok(format!("{old} {new}").trim().to_owned())
    }

    /// Does what a GitOps tool would that was not suspended, and waits until the API server has refused this Pod.
    async fn restore_replicas(&self, replicas: usize, pod: &str) -> Result<()> {
        let before = self.pods().await?;
        self.admin.kubectl(&format!("scale statefulset garage --replicas={replicas}")).await?;
        self.await_refusal(pod).await?;
        assert_eq!(self.pods().await?, before);
        Ok(())
    }

    pub(super) async fn await_refusal(&self, pod: &str) -> Result<()> {
        eventually("the old Pod is refused", async || {
            let events = self
                .admin
                .kubectl("get events --field-selector reason=FailedCreate -o jsonpath={.items[*].message}")
                .await?;
            if events.contains(pod) && events.contains("must not run twice") {
                Ok(())
            } else {
                Err(events.into())
            }
        })
        .await
    }

    /// What the API server says to a Pod of the old StatefulSet with this ordinal and this claim, if it refuses that.
    async fn refusal(&self, ordinal: usize, claim: &str) -> Option<String> {
        let name = format!("garage-{ordinal}");
        let labels = json!({
            "app.kubernetes.io/name": "garage", "app.kubernetes.io/instance": "garage", "statefulset.kubernetes.io/pod-name": name,
        });
        let volumes = json!([{"name": "etc", "emptyDir": {}}, {"name": "meta", "persistentVolumeClaim": {"claimName": claim}}]);
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "chart", "labels": labels},
            "spec": {"containers": [{"name": "garage", "image": SHELL_IMAGE}], "volumes": volumes},
        });
        let create = ["create", "--dry-run=server", "-f", "-"];
        self.admin.bed.kubectl_with(&create, Some(&pod.to_string())).await.err().map(|why| why.to_string())
    }

    /// The policy with these words knows the member of this ordinal by its name and by its claim, and admits any other Pod.
    async fn expect_refusals(&self, ordinal: usize, words: &str) -> Result<()> {
        eventually("the old Pod is refused", async || {
            for (ordinal, claim) in [(ordinal, "other"), (9, format!("meta-garage-{ordinal}").as_str())] {
                let why = self.refusal(ordinal, claim).await;
                if !why.as_ref().is_some_and(|it| it.contains(words)) {
                    return Err(format!("garage-{ordinal} with {claim}: {why:?}").into());
                }
            }
            Ok(())
        })
        .await?;
        assert_eq!(self.refusal(9, "other").await, None);
        Ok(())
    }

    /// Prunes the manifests and restores the old installation, as a revert in Git does. A finalizer stands for a slow end of the
    /// Pod of this member.
    async fn revert(&self, ordinal: usize, restore: impl Future<Output = Result<()>>) -> Result<()> {
        let (admin, old) = (&self.admin, format!("garage-{ordinal}"));
        let set_finalizers = async |finalizers: Value| {
            let patch = json!({"metadata": {"finalizers": finalizers}});
            admin.kubectl(&format!("patch pod garage-node-{ordinal}-0 --type=merge -p {patch}")).await
        };
        set_finalizers(json!(["example.org/slow"])).await?;
        admin.bed.kubectl(&["delete", "-f", text(&admin.bed.root.join("chart/garage.yaml"))]).await?;
        self.expect_refusals(ordinal, "still has the identity").await?;
        restore.await?;
        let generation = admin.kubectl("get statefulset garage -o jsonpath={.metadata.generation}").await?;
        admin.kubectl(&format!("wait --for=jsonpath={{.status.observedGeneration}}={generation} statefulset/garage --timeout=5m")).await?;
        let pods = self.pods().await?;
        assert!(!pods.split(' ').any(|it| it == old), "{pods}");

        set_finalizers(Value::Null).await?;
        let ask = format!("exec {old} -c garage -- /garage json-api GetClusterHealth");
        eventually("the old Pod runs with its role", async || {
            let health: Value = serde_json::from_str(&admin.kubectl(&ask).await?)?;
            if health["storageNodes"] == self.layout["roles"].as_array().unwrap().len() {
                Ok(())
            } else {
                Err(health.to_string().into())
            }
        })
        .await
    }

    /// Removes the release, and checks that the roles and the Service have stayed.
    async fn finish(&mut self) -> Result<()> {
        self.follow(&[], "Remove the release").await?;
        self.admin.kubectl("wait --for=jsonpath={.metadata.ownerReferences[0].kind}=GarageCluster service/garage --timeout=5m").await?;
        assert_eq!(
            self.admin.kubectl("get service garage -o jsonpath={.spec.clusterIP}").await?,
            self.address
        );
        let left = self.admin.kubectl("get secrets,configmaps,serviceaccounts,statefulsets -l app.kubernetes.io/managed-by=Helm -o name").await?;
        assert_eq!(left, "");
        assert!(self.admin.bed.helm(&["uninstall", "garage", "--namespace=chart"]).await.is_err());

        let layout: Value = serde_json::from_str(
            &self
                .admin
                .kubectl("exec garage-node-0-0 -c garage -- /garage json-api GetClusterLayout")
                .await?,
        )?;
        let shares = |layout: &Value| -> Vec<Value> {
            let roles = layout["roles"].as_array().unwrap().iter();
            roles
                .map(|it| {
                    json!([
                        it["id"],
                        it["zone"],
                        it["capacity"],
                        it["storedPartitions"],
                        it["tags"].as_array().unwrap().last()
                    ])
                })
                .collect()
        };
        assert_eq!((shares(&layout), &layout["version"]), (shares(&self.layout), &json!(2)));
        let restarts = "get pods -l garage.rajsingh.info/node -o jsonpath={.items[*].status.containerStatuses[*].restartCount}";
        assert!(self.admin.kubectl(restarts).await?.split(' ').all(|it| it == "0"));
        self.follow(&["--verify"], "The move is complete").await?;
        self.admin
            .kubectl("wait --for=condition=NodeLocalPoolsReady garagecluster/garage --timeout=5m")
            .await?;
        let headless =
            "get service garage-headless -o jsonpath={.metadata.ownerReferences}{.spec.ports[*].port}";
        assert_eq!(self.admin.kubectl(headless).await?, "3900 3902");
        self.admin.use_generated_token().await
    }

    async fn stop_clients(&mut self) -> Result<()> {
        let report = self.load.stop().await;
        println!("{report:?}");
        assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
        self.admin.read_back(&self.load).await
    }
}

async fn scenario() -> Result<(Release, Kubelets)> {
    Ok(SCENARIO.lock().await.take().ok_or("not run: an earlier test failed")?)
}

/// The short form, which runs at the end of the suite `kubelet_migrate`.
pub(crate) async fn the_only_member_of_a_helm_release_moves_in(bed: Arc<Bed>) -> TestResult {
    let _nodes = super::scenario().await?;
    bed.apply(&claims::manifest("kn-1", SECOND)?).await?;
    let mut release = Release::install(&bed, 1, json!({"kubernetes.io/hostname": "kn-1"})).await?;
    release.follow(&[], "Apply the manifests").await?;
    release.expect_refusals(0, "has taken over the identity").await?;
    let status = eventually("status shows the move", async || {
        let status = release.admin.run("status --view short", 0).await?;
        if status.contains("moving in: 0 of 1") { Ok(status) } else { Err(status.into()) }
    })
    .await?;
    let words = status.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(!words.contains("Clients served: no") && !words.contains("replace-disk"), "{status}");
    assert!(release.follow(&[], "Stop Pod garage-0").await?.contains("Clients fail until it runs"));
    eventually("the member has a Pod", async || release.admin.kubectl("get pod garage-node-0-0").await)
        .await?;
    release.restore_replicas(1, "garage-0").await?;
    release.finish().await?;
    release.admin.read_back(&release.load).await?;

    let reinstall = async {
        release.admin.kubectl("wait --for=delete service/garage --timeout=5m").await?;
        install_chart(&bed, &[]).await
    };
    release.revert(0, reinstall).await?;

    // The policy that needs the CRD would refuse every old Pod once that is gone.
    bed.kubectl(&["delete", "crd", "garagenodes.garage.rajsingh.info", "--timeout=5m"]).await?;
    eventually("only the policy for Pods is left", async || {
        let list = "get validatingadmissionpolicies,validatingadmissionpolicybindings -l garage.rajsingh.info/cluster -o name";
        let left = release.admin.kubectl(list).await?;
        if left.lines().map(|it| it.ends_with("-pods")).eq([true, true]) { Ok(()) } else { Err(left.into()) }
    })
    .await
}

async fn no_member_starts_while_its_old_pod_runs(bed: Arc<Bed>) -> TestResult {
    let names = ["kn-1", "kn-2", "kn-3"].map(str::to_owned);
    let disks = [claims::disks(FIRST), claims::disks(SECOND)].concat();
    let nodes = Kubelets::start(bed.clone(), &names, &disks, assets::GARAGE).await?;
    for node in &names {
        bed.apply(&claims::manifest(node, FIRST)?).await?;
    }
    let mut release = Release::install(&bed, 3, json!({})).await?;
    release.load.run(PACE);
    let admin = &release.admin;
    let retention =
        |policy: &str| json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": policy}}});
    admin.kubectl(&format!("patch statefulset garage -p {}", retention("Delete"))).await?;
    let (code, report) = release.migrate(&[]).await?;
    assert!(
        code == Some(3) && report.contains("would delete the claims") && commands(&report).count() == 0,
        "{report}"
    );
    admin.kubectl(&format!("patch statefulset garage -p {}", retention("Retain"))).await?;
    assert!(release.migrate(&[]).await?.1.contains("Install garage-holdfast"));
    bed.kubectl(&["create", "namespace", "garage-holdfast"]).await?;
    install_operator(&bed).await?;

    release.follow(&[], "Apply the manifests").await?;
    let waits = "get garagecluster garage -o jsonpath={.status.conditions[*].message}";
    eventually("the operator waits for the old Pods", async || {
        let said = admin.kubectl(waits).await?;
        if said.contains("Pod garage-0 uses its claim") { Ok(()) } else { Err(said.into()) }
    })
    .await?;
    let_pass(Duration::from_secs(20)).await;
    assert_eq!(release.pods().await?, "garage-0 garage-1 garage-2");
    assert_eq!(release.migrate(&["--verify"]).await?.0, Some(3));

    // A member finds the old Pods in the list of peers that Garage saves once a minute. An identity has 32 bytes.
    let has_peer = format!("test $(wc -c <{}/peer_list) -gt 32", claims::path(FIRST, "metadata"));
    for node in &names {
        eventually("Garage has saved a peer", async || Ok(nodes.shell(node, &has_peer).await?)).await?;
    }
    *SCENARIO.lock().await = Some((release, nodes));
    Ok(())
}

async fn the_move_stops_after_one_member_and_goes_back(_: Arc<Bed>) -> TestResult {
    let (mut release, nodes) = scenario().await?;
    release.follow(&[], "Stop Pod garage-2").await?;
    release.wait_for_report(&[], "Stop Pod garage-1").await?;
    assert_eq!(release.pods().await?, "garage-0 garage-1 garage-node-2-0");
    release.restore_replicas(3, "garage-2").await?;
    let conditions = release
        .admin
        .kubectl("get garagecluster garage -o jsonpath={.status.conditions[?(@.status==\"True\")].type}")
        .await?;
    assert!(
        !conditions.contains("DisruptionAllowed") && !conditions.contains("FullyReplicated"),
        "{conditions}"
    );

    release.follow(&["--back"], "back to Pod garage-2").await?;
    release.follow(&["--back"], "Remove the manifests").await?;
    assert_eq!(release.migrate(&["--back", "--verify"]).await?.0, Some(0));
    assert_eq!(release.pods().await?, "garage-0 garage-1 garage-2");
    let layout =
        release.admin.kubectl("exec garage-2 -c garage -- /garage json-api GetClusterLayout").await?;
    assert_eq!(serde_json::from_str::<Value>(&layout)?, release.layout);
    release.stop_clients().await?;
    *SCENARIO.lock().await = Some((release, nodes));
    Ok(())
}

async fn a_revert_during_the_move_starts_no_old_pod_beside_its_member(_: Arc<Bed>) -> TestResult {
    let (mut release, nodes) = scenario().await?;
    release.load.run(PACE);
    release.follow(&[], "Apply the manifests").await?;
    release.follow(&[], "Stop Pod garage-2").await?;
    release.wait_for_report(&[], "Stop Pod garage-1").await?;
    let scale = async { release.admin.kubectl("scale statefulset garage --replicas=3").await.map(drop) };
    release.revert(2, scale).await?;
    release.follow(&["--back"], "Remove the manifests").await?;
    assert_eq!(release.pods().await?, "garage-0 garage-1 garage-2");
    release.stop_clients().await?;
    *SCENARIO.lock().await = Some((release, nodes));
    Ok(())
}

async fn three_members_move_with_their_identities_and_no_request_fails(bed: Arc<Bed>) -> TestResult {
    let (mut release, nodes) = scenario().await?;
    release.load.run(PACE);
    release.follow(&[], "Apply the manifests").await?;
    for ordinal in (0..3).rev() {
        release.follow(&[], &format!("Stop Pod garage-{ordinal}")).await?;
    }
    release.finish().await?;

    let (code, manifests) = release.migrate(&["--print", "buckets"]).await?;
    assert_eq!(code, Some(0), "{manifests}");
    for command in manifests.lines().filter_map(|line| line.strip_prefix("#   ")) {
        bed.shell(command).await?;
    }
    bed.apply(&manifests).await?;
    let admin = &release.admin;
    admin.kubectl("wait --for=condition=Ready garagebucket/backups garagekey/backups --timeout=5m").await?;
    assert_eq!(
        admin.kubectl("get garagekey backups -o jsonpath={.status.accessKeyId}").await?,
        release.key[0]
    );
    admin.kubectl("delete garagebucket/backups garagekey/backups --timeout=5m").await?;
    let bucket = admin
        .kubectl(
            r#"exec garage-node-0-0 -c garage -- /garage json-api GetBucketInfo {"globalAlias":"backups"}"#,
        )
        .await?;
    assert_eq!(serde_json::from_str::<Value>(&bucket)?["quotas"]["maxObjects"], 50_000);
    admin.wait_for("redundancy").await?;
    release.stop_clients().await?;
    *SCENARIO.lock().await = Some((release, nodes));
    Ok(())
}

async fn every_member_restarts_without_the_release(_: Arc<Bed>) -> TestResult {
    let (mut release, nodes) = scenario().await?;
    release.load.run(PACE);
    let (admin, uids) =
        (&release.admin, "get pods -l garage.rajsingh.info/node -o jsonpath={.items[*].metadata.uid}");
    let before = admin.kubectl(uids).await?;
    admin.edit(json!({"logging": {"level": "info"}})).await?;
    eventually("every member has restarted", async || {
        let now = admin.kubectl(uids).await?;
        if now.split(' ').filter(|uid| !before.contains(uid)).count() == 3 { Ok(()) } else { Err(now.into()) }
    })
    .await?;
    admin.kubectl("wait --for=condition=StorageRolloutReady garagecluster/garage --timeout=15m").await?;
    release.stop_clients().await?;
    *SCENARIO.lock().await = Some((release, nodes));
    Ok(())
}

async fn a_disk_of_the_moved_site_is_replaced(bed: Arc<Bed>) -> TestResult {
    let (mut release, nodes) = scenario().await?;
    release.load.run(PACE);
    let admin = &release.admin;
    let member = admin.member_on("kn-2").await?;
    bed.apply(&claims::manifest("kn-2", SECOND)?).await?;
    admin.run(&format!("replace-disk {member} --yes --keep-waiting"), 0).await?;
    let find = format!("find {} -type f -size +60k", claims::path(SECOND, "data"));
    assert_eq!(nodes.shell("kn-2", &find).await?.lines().count(), FIRST_OBJECTS);

    // Git still has the manifests from before the replacement.
    bed.kubectl(&["apply", "-f", text(&bed.root.join("chart/garage.yaml"))]).await?;
    admin.prove().await?;
    admin.kubectl("wait --for=condition=NodeLocalPoolsReady garagecluster/garage --timeout=5m").await?;
    release.stop_clients().await
}
