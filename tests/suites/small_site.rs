//! A site with one member on claims and factor 1, on which every wrong stop is an outage.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use holdfast_reconciler::garage::{self, Client, Deadlines, Http, Secret};
use holdfast_tests::bed::controlplane::Component;
use holdfast_tests::bed::{self, Bed, LOCAL_TAG, assets, tools};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Load;
use holdfast_tests::site::{Member, POLL_INTERVAL, Site, condition};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::{policies, test};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::disk_watch::full::the_full_disk_of_the_only_member_is_copied_to_a_larger_one;
use crate::steps::{Admin, Result, manual};
use crate::successor::the_only_member_moves_to_another_class_on_its_node_after_one_apply;

const MEMBER: &str = "site-a-storage-0";
const WITHIN: Duration = Duration::from_secs(300);

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options::default(),
        vec![
            test!(Ci, a_new_site_starts_no_member_while_its_service_is_that_of_another_garage),
            test!(Ci, the_only_member_keeps_its_layout_after_a_timeout_and_gets_a_lost_one_back),
            test!(Ci, the_only_member_restarts_once_for_new_defaults_unless_the_site_says_on_delete),
            test!(Ci, a_secret_has_the_region_that_the_member_runs_with),
            test!(Soak, a_correction_reaches_the_only_member_in_a_crash_loop),
            test!(Ci, a_member_starts_after_the_certificate_of_kubernetes_was_renewed),
            test!(Ci, a_full_quota_keeps_the_rpc_secret),
            test!(Ci, the_rpc_secret_is_not_changed_while_a_node_lacks_the_new_image_of_the_operator),
            test!(Ci, the_only_member_moves_to_another_class_on_its_node_after_one_apply),
            test!(Soak, the_manual_moves_the_only_member_to_another_storage_class),
            test!(Ci, the_full_disk_of_the_only_member_is_copied_to_a_larger_one),
        ],
    )
}

/// The site that the last test has left in order. After a failure, the next test gets a new one.
static SITE: Mutex<Option<Small>> = Mutex::const_new(None);

struct Small {
    admin: Admin,
    load: Load,
}

async fn until<F: Future<Output = Result<bool>>>(what: &str, holds: impl Fn() -> F) -> Result<()> {
    let attempt = async || -> Result<()> { if holds().await? { Ok(()) } else { Err("not yet".into()) } };
    Ok(Deadline::new(WITHIN, POLL_INTERVAL).retry(what, attempt).await?)
}

async fn declare(bed: &Arc<Bed>) -> Result<Admin> {
    static COUNT: AtomicUsize = AtomicUsize::new(1);
    let n = COUNT.fetch_add(1, Ordering::Relaxed);
    // With a fixed peer, the disk check refuses a disk that has moved.
    let network = json!({"bootstrapPeers": [format!("{}@127.0.0.1:1", "ab".repeat(32))]});
    let site = Site {
        namespace: format!("small-{n}"),
        claim_nodes: vec![format!("kn-{n}")],
        spec: json!({"replication": {"factor": 1}, "network": network}),
        ..Site::on_claims(assets::GARAGE)
    };
    bed.ensure_operator().await?;
    site.prepare(bed).await?;
    bed.kubectl(&["create", "namespace", &site.namespace]).await?;
    Ok(Admin { bed: bed.clone(), site })
}

async fn apply(admin: &Admin) -> Result<()> {
    until("the site is admitted", async || Ok(!admin.bed.apply(&admin.site.manifest()?).await?.is_empty()))
        .await
}

/// Waits until the message of a condition has one of these phrases, and expects the first.
async fn reports(admin: &Admin, kind: &str, phrases: &[&str]) -> Result<()> {
    let seen = Deadline::new(WITHIN, POLL_INTERVAL)
        .retry(phrases[0], async || -> Result<String> {
            let seen = condition(&admin.site.get(&admin.bed.client).await?.data, kind).to_string();
            if phrases.iter().any(|it| seen.contains(it)) { Ok(seen) } else { Err(seen.into()) }
        })
        .await?;
    assert!(seen.contains(phrases[0]), "{seen}");
    Ok(())
}

impl Small {
    async fn take(bed: &Arc<Bed>) -> Result<Self> {
        if let Some(small) = SITE.lock().await.take() {
            return Ok(small);
        }
        let admin = declare(bed).await?;
        apply(&admin).await?;
        Self::fill(admin).await
    }

    async fn fill(admin: Admin) -> Result<Self> {
        admin.site.wait_up_within(&admin.bed, WITHIN).await?;
        let store = admin.site.store(&admin.site.members(&admin.bed).await?, "witness").await?;
        let load = Load::new(Arc::new(store));
        load.write(5, 8_000).await?;
        Ok(Self { admin, load })
    }

    /// Reads every object back.
    async fn leave(self) -> TestResult {
        until("every object is read", async || {
            self.load.store().use_members([&self.member().await?]);
            Ok(self.load.verify().await? == 5)
        })
        .await?;
        self.admin.site.wait_up_within(&self.admin.bed, WITHIN).await?;
        *SITE.lock().await = Some(self);
        Ok(())
    }

    async fn member(&self) -> Result<Member> {
        Ok(self.admin.site.claim_member(&self.admin.bed, MEMBER).await?)
    }

    fn metadata(&self, file: &str) -> PathBuf {
        self.admin
            .bed
            .disks
            .path(&self.admin.site.claim_nodes[0], &claims::path(FIRST, "metadata"))
            .join(file)
    }

    async fn delete_pod(&self) -> Result<()> {
        self.admin.kubectl(&format!("delete pod {MEMBER}-0")).await.map(drop)
    }

    /// Edits the spec, and waits until the operator leaves the restart to the administrator.
    async fn edit(&self, spec: Value) -> Result<()> {
        reports(&self.admin, "StorageRolloutReady", &["Converged"]).await?;
        self.admin.edit(spec).await?;
        reports(&self.admin, "StorageRolloutReady", &["can tolerate an interruption"]).await
    }

    async fn change_rpc_secret(&self, token: Option<&str>) -> Result<()> {
        let Admin { bed, site } = &self.admin;
        until("the request is admitted", async || {
            Ok(site.annotate(bed, "garage.rajsingh.info/change-rpc-secret", token).await.map(|_| true)?)
        })
        .await
    }
}

async fn a_new_site_starts_no_member_while_its_service_is_that_of_another_garage(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = declare(&bed).await?;
    admin.kubectl("create service clusterip site-a --tcp=3900").await?;
    apply(&admin).await?;
    reports(&admin, "NodeLocalPoolsReady", &["Service site-a", "True"]).await?;
    until("the other objects exist", async || {
        Ok(admin.kubectl("get services -o name").await?.lines().count() == 2)
    })
    .await?;
    assert_eq!(admin.kubectl("get garagenodes,statefulsets,pods -o name").await?, "");
    admin.kubectl("delete service site-a").await?;
    Small::fill(admin).await?.leave().await
}

async fn the_only_member_keeps_its_layout_after_a_timeout_and_gets_a_lost_one_back(
    bed: Arc<Bed>,
) -> TestResult {
    let small = Small::take(&bed).await?;
    let (file, admin) = (small.metadata("cluster_layout"), &small.admin);
    let impatient = Http::new(Deadlines { write: Duration::from_millis(5), ..Deadlines::default() })?;
    let client = Client::new(&impatient, small.member().await?.admin(), Secret::new(&admin.site.token));
    let (version, size) = (client.layout().await?.version.next(), file.metadata()?.len());
    let answer = client.apply_layout(version).await;
    assert!(matches!(answer, Ok(_) | Err(garage::Error::Timeout)), "{answer:?}");
    garage::saved().await;
    until("the file has both versions", async || Ok(file.metadata()?.len() > size)).await?;
    let recorded = "get garagecluster site-a -o jsonpath={.status.redundancy.verification.layoutVersion}";
    until("a version is on record", async || Ok(!admin.kubectl(recorded).await?.is_empty())).await?;

    std::fs::write(&file, "")?;
    small.delete_pod().await?;
    until("the layout is back", async || Ok(file.metadata()?.len() > 0)).await?;
    small.leave().await
}

async fn a_secret_has_the_region_that_the_member_runs_with(bed: Arc<Bed>) -> TestResult {
    let small = Small::take(&bed).await?;
    let (admin, example) =
        (&small.admin, std::fs::read_to_string(tools::workspace().join("examples/bucket.yaml"))?);
    bed.apply(&example.replace("namespace: objects", &format!("namespace: {}", admin.site.namespace)))
        .await?;
    let region = async || {
        admin.kubectl("get secret photos-app -o go-template={{.data.AWS_REGION|base64decode}}").await
    };
    until("the key has its Secret", async || Ok(region().await? == "garage")).await?;

    small.edit(json!({"s3Api": {"region": "us-east-1"}})).await?;
    admin.kubectl("delete secret photos-app").await?;
    until("the Secret is written again", async || Ok(region().await.is_ok())).await?;
    assert_eq!(region().await?, "garage");
    small.delete_pod().await?;
    until("the Secret follows the member", async || Ok(region().await? == "us-east-1")).await?;

    small.edit(json!({"s3Api": null})).await?;
    small.delete_pod().await?;
    small.leave().await
}

async fn a_correction_reaches_the_only_member_in_a_crash_loop(bed: Arc<Bed>) -> TestResult {
    let small = Small::take(&bed).await?;
    small.edit(json!({"storage": {"env": [{"name": "TOKIO_WORKER_THREADS", "value": "0"}]}})).await?;
    small.delete_pod().await?;
    reports(&small.admin, "NodeLocalPoolsReady", &["ended with exit code"]).await?;
    small.admin.edit(json!({"storage": {"env": null}})).await?;
    small.leave().await
}

async fn a_member_starts_after_the_certificate_of_kubernetes_was_renewed(bed: Arc<Bed>) -> TestResult {
    let small = Small::take(&bed).await?;
    let (admin, file) = (&small.admin, small.metadata("holdfast-start.json"));
    // Earlier releases recorded only a digest of the whole certificate.
    let mut record: Value = serde_json::from_slice(&std::fs::read(&file)?)?;
    json_patch::merge(&mut record, &json!({"place": {"keys": null}}));
    std::fs::write(&file, record.to_string())?;

    let renewed = bed.control_plane.certificates.renew()?;
    bed.control_plane.kill(Component::ControllerManager).await?;
    bed.control_plane.start_component(Component::ControllerManager).await?;
    let published = r"get configmap kube-root-ca.crt -o jsonpath={.data.ca\.crt}";
    until("the certificate is published", async || {
        Ok(admin.kubectl(published).await?.trim() == renewed.trim())
    })
    .await?;
    small.delete_pod().await?;
    let report =
        format!("get pod {MEMBER}-0 -o jsonpath={{.status.initContainerStatuses[0]..terminated.message}}");
    until("the disks are checked", async || Ok(!admin.kubectl(&report).await?.is_empty())).await?;
    let report = admin.kubectl(&report).await?;
    assert!(!report.contains("refusal"), "{report}");
    small.leave().await
}

async fn a_full_quota_keeps_the_rpc_secret(bed: Arc<Bed>) -> TestResult {
    let small = Small::take(&bed).await?;
    let (admin, secret) = (&small.admin, "get secret site-a-rpc-secret -o jsonpath={.metadata.uid}");
    let (before, count) =
        (admin.kubectl(secret).await?, admin.kubectl("get secrets -o name").await?.lines().count());
    policies::set_quota(&bed, &admin.site.namespace, &json!({"secrets": count.to_string()})).await?;
    small.change_rpc_secret(Some("one")).await?;
    reports(admin, "RpcSecretChanged", &["exceeded quota", "Changing"]).await?;
    assert_eq!(admin.kubectl(secret).await?, before);
    small.change_rpc_secret(None).await?;
    admin.kubectl("delete resourcequota strict").await?;
    small.leave().await
}

async fn the_rpc_secret_is_not_changed_while_a_node_lacks_the_new_image_of_the_operator(
    bed: Arc<Bed>,
) -> TestResult {
    let small = Small::take(&bed).await?;
    let (admin, before, layout) = (&small.admin, small.member().await?, small.metadata("cluster_layout"));
    // As if the last operator had ended in the middle of a call.
    std::fs::write(&layout, "")?;
    bed.reinstall(&[&format!("image.tag={LOCAL_TAG}")]).await?;
    let images = "get statefulsets -o jsonpath={..image}";
    until("the template has the image", async || Ok(admin.kubectl(images).await?.contains(LOCAL_TAG)))
        .await?;
    small.change_rpc_secret(Some("two")).await?;
    reports(admin, "RpcSecretChanged", &["cannot pull the image garage-holdfast:local", "Changing"]).await?;
    assert_eq!(small.member().await?.uid, before.uid);
    until("the new operator has had the layout saved", async || Ok(layout.metadata()?.len() > 0)).await?;
    small.change_rpc_secret(None).await?;

    // The administrator deletes the Pod all the same, and then rolls the operator back.
    small.delete_pod().await?;
    reports(admin, "NodeLocalPoolsReady", &["runs before Garage"]).await?;
    bed.reinstall(&[]).await?;
    small.leave().await
}

async fn the_manual_moves_the_only_member_to_another_storage_class(bed: Arc<Bed>) -> TestResult {
    let small = Small::take(&bed).await?;
    let admin = &small.admin;
    let (namespace, node) = (&admin.site.namespace, &admin.site.claim_nodes[0]);
    let refusal =
        admin.edit(json!({"storage": {"data": {"storageClassName": "ssd"}}})).await.unwrap_err().to_string();
    assert!(refusal.contains("kubectl holdfast rebuild"), "{refusal}");
    let steps = manual("replace-special-cases.md", "Work on a disk with downtime")?;
    let follow =
        async |step: usize| bed.shell(&steps[step].replace("-n objects", &format!("-n {namespace}"))).await;

    follow(0).await?;
    claims::add_volumes_of(&bed, node, "ssd", "ssd", claims::VOLUMES).await?;
    for (volume, size) in claims::VOLUMES {
        let spec = json!({"storageClassName": "ssd", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": format!("{size}Gi")}}});
        let metadata = json!({"name": format!("ssd-{volume}-0"), "namespace": namespace});
        bed.apply(
            &json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec})
                .to_string(),
        )
        .await?;
        bed.disks.copy_files(node, &claims::path(FIRST, volume), &claims::path("ssd", volume))?;
        bed.disks.wipe(node, &claims::path(FIRST, volume))?;
    }
    follow(1).await?;
    follow(2).await?;
    small.leave().await
}

async fn the_only_member_restarts_once_for_new_defaults_unless_the_site_says_on_delete(
    bed: Arc<Bed>,
) -> TestResult {
    let small = Small::take(&bed).await?;
    let admin = &small.admin;
    let uid = async || admin.kubectl(&format!("get pod {MEMBER}-0 -o jsonpath={{.metadata.uid}}")).await;
    let before = uid().await?;
    admin.edit(json!({"updateStrategy": {"type": "OnDelete"}})).await?;
    // The Pod then looks like one of an earlier release.
    let marks = "garage.rajsingh.info/pod-defaults- garage.rajsingh.info/pod-spec-hash=earlier";
    admin.kubectl(&format!("annotate --overwrite pod {MEMBER}-0 {marks}")).await?;
    admin.site.wait_reason(&bed, "StorageRolloutReady", "OnDelete", WITHIN).await?;
    bed.wait_until_idle(&admin.site, WITHIN).await?;
    assert_eq!(uid().await?, before);

    admin.edit(json!({"updateStrategy": null})).await?;
    until("the member has a new Pod", async || Ok(uid().await? != before)).await?;
    let restarted = uid().await?;
    admin.site.wait_reason(&bed, "StorageRolloutReady", "Converged", WITHIN).await?;
    assert_eq!(uid().await?, restarted);
    small.leave().await
}
