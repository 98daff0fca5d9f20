//! What a site gets without any setting, on real kubelets and with the production waits. `kubelet_claims` runs the short forms.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast_tests::bed::kubelets::Kubelets;
use holdfast_tests::bed::{Bed, assets, tools};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::{Load, Pace, Store, content};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::site::Site;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::json;

use crate::access::tenant::{accepted, refused};
use crate::kubelet_claims::install_with;
use crate::steps::{Admin, Result, WITHIN, eventually};

const SHORTEST: &str = "apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata: {name: site-a, namespace: objects}
spec: {storage: {}}";
/// The operator and the clients' route to the Service are on the first Node, which has no volumes.
const NODES: [&str; 4] = ["kn-1", "kn-2", "kn-3", "kn-4"];

pub(crate) fn suite() -> Suite {
    Suite::long_on_real_kubelets(vec![test!(Soak, the_shortest_manifest_is_safe)])
}

async fn the_shortest_manifest_is_safe(bed: Arc<Bed>) -> TestResult {
    let nodes =
        Kubelets::start(bed.clone(), &NODES.map(str::to_owned), &claims::disks(FIRST), assets::GARAGE)
            .await?;
    let mut admin = Admin { bed: bed.clone(), site: Site::on_claims(assets::GARAGE) };
    for namespace in [NAMESPACE, &admin.site.namespace] {
        bed.kubectl(&["create", "namespace", namespace]).await?;
        bed.kubectl(&["label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted"])
            .await?;
    }
    install_with(&bed, json!([])).await?;
    // The first of them has volumes for all members.
    for (node, set) in [("kn-2", "second"), ("kn-2", "third")] {
        nodes.shell(node, &format!("mkdir -p /srv/{set}/metadata /srv/{set}/data")).await?;
    }
    for (node, set) in
        [("kn-2", FIRST), ("kn-2", "second"), ("kn-2", "third"), ("kn-3", FIRST), ("kn-4", FIRST)]
    {
        bed.apply(&claims::manifest(node, set)?.replace("1Gi", "10Gi").replace("5Gi", "10Gi")).await?;
    }
    // A claim takes the smallest volume that fits, so the member there gets the disks that lose their page cache.
    for volume in ["second-metadata", "second-data", "third-metadata", "third-data"] {
        admin
            .kubectl(&format!(
                "patch persistentvolume kn-2-{volume} -p {}",
                json!({"spec": {"capacity": {"storage": "20Gi"}}})
            ))
            .await?;
    }
    admin.kubectl("annotate storageclass local storageclass.kubernetes.io/is-default-class=true").await?;
    admin.kubectl("cordon kn-3 kn-4").await?;
    eventually("the site is admitted", async || Ok(bed.apply(SHORTEST).await?)).await?;
    eventually("two members wait for Nodes, and name the setting", async || {
        let status =
            admin.kubectl("get garagecluster site-a -o jsonpath={.status.conditions[*].message}").await?;
        let placed = admin
            .kubectl("get pods -l garage.rajsingh.info/tier=storage -o jsonpath={.items[*].spec.nodeName}")
            .await?;
        if status.contains("spec.replication.allowSharedNodes") && placed == "kn-2" {
            Ok(())
        } else {
            Err(format!("{placed}: {status}").into())
        }
    })
    .await?;
    admin.kubectl("uncordon kn-3 kn-4").await?;
    admin.use_generated_token().await?;
    admin.site.wait_up_within(&bed, WITHIN).await?;
    let members = admin.site.members(&bed).await?;
    let service = SocketAddr::new(
        admin.kubectl("get service site-a -o jsonpath={.spec.clusterIP}").await?.parse()?,
        3900,
    );
    let mut load = Load::new(Arc::new(admin.site.store(&members, "load").await?.through_service(service)?));
    eventually("the Service has an endpoint", async || Ok(load.write(1, 1_000).await?)).await?;

    survives_a_power_cut(&admin, &nodes, &NODES[1..], &load).await?;
    leaks_nothing(&admin, &load).await?;
    for object in ["namespace/objects", "pvc/data-site-a-storage-0-0"] {
        let refusal = admin.kubectl(&format!("delete --wait=false {object}")).await.unwrap_err();
        assert!(refusal.to_string().contains("protected from deletion"), "{refusal}");
    }
    a_pruned_key_comes_back(&admin, service).await?;

    admin.wait_for("next").await?;
    let retried = load.report().asked_again;
    load.run(Pace { object_size: 1_000, pause: Duration::from_millis(10), writers: 4 });
    admin.kubectl("drain kn-3 --ignore-daemonsets --delete-emptydir-data --timeout=5m").await?;
    let report = load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty() && report.asked_again == retried, "{report:?}");
    admin.kubectl("uncordon kn-3").await?;
    admin.site.wait_up_within(&bed, WITHIN).await?;

    let (last, other) = (admin.site.member(&bed, "kn-2").await?, admin.site.member(&bed, "kn-3").await?);
    nodes.power_off("kn-4").await?;
    serves_beside_a_dead_machine(&load.store().at(last.s3())).await?;

    // Without a quorum, Garage answers 503, and Garage 2.5 logs a warning with the URL.
    admin.kubectl("cordon kn-3").await?;
    admin.kubectl(&format!("delete pod {}", other.pod)).await?;
    eventually("a request fails", async || match load.store().get_at(last.s3(), "any").await {
        Err(error) if error.to_string().contains("503") => Ok(()),
        other => Err(format!("{other:?}").into()),
    })
    .await?;
    has_no_signature(&admin, &last.pod).await
}

async fn a_pruned_key_comes_back(admin: &Admin, service: SocketAddr) -> Result<()> {
    let example = tools::workspace().join("examples/bucket.yaml").display().to_string();
    let credentials = async || {
        admin.kubectl(&format!("apply -f {example}")).await?;
        admin.kubectl("wait --for=condition=Ready garagekey/photos-app --timeout=5m").await?;
        let template =
            "{{.data.AWS_ACCESS_KEY_ID|base64decode}}:{{.data.AWS_SECRET_ACCESS_KEY|base64decode}}";
        admin.kubectl(&format!("get secret photos-app -o go-template={template}")).await
    };
    let before = credentials().await?;
    let (id, secret) = before.split_once(':').ok_or("the Secret has no credentials")?;
    let store = Store::with_key("photos", id, secret, service).through_service(service)?;
    accepted(&store).await?;
    admin.kubectl(&format!("delete --wait=false -f {example}")).await?;
    admin.kubectl("wait --for=delete garagekey/photos-app secret/photos-app --timeout=5m").await?;
    refused(&store).await?;
    assert!(credentials().await? == before, "the key has other credentials");
    accepted(&store).await
}

/// Garage takes a machine without power for up, so a request that has asked it waits for the RPC timeout.
async fn serves_beside_a_dead_machine(store: &Store) -> Result<()> {
    let request = async |number: u32| {
        let (key, begun) = (format!("beside-{number}"), Instant::now());
        store.put(&key, content(&key, 8 << 10)).await?;
        assert_eq!(store.get(&key).await?, content(&key, 8 << 10));
        Result::Ok(begun.elapsed().as_secs())
    };
    let seconds = futures::future::try_join_all((0..10).map(request)).await?;
    println!("measured: seconds for a write and a read beside a dead machine: {seconds:?}");
    Ok(())
}

async fn has_no_signature(admin: &Admin, pod: &str) -> Result<()> {
    let log = admin.kubectl(&format!("logs {pod} -c garage")).await?;
    assert!(log.contains("Launching Garage node") || log.contains("garage::server"), "{log}");
    assert!(!log.to_lowercase().contains("signature="), "{log}");
    Ok(())
}

/// The load signs its requests in their URLs.
pub(crate) async fn leaks_nothing(admin: &Admin, load: &Load) -> Result<()> {
    for member in admin.site.members(&admin.bed).await? {
        let missing = load.store().get_at(member.s3(), "missing").await.unwrap_err();
        assert!(missing.to_string().contains("404"), "{missing}");
        has_no_signature(admin, &member.pod).await?;
        let mounts = admin.kubectl(&format!("get pod {} -o jsonpath={{..mountPath}}", member.pod)).await?;
        assert!(mounts.contains("/data/data") && !mounts.contains("serviceaccount"), "{mounts}");
    }
    for (kind, ports, internal) in [("NodePort", "s3 web", "admin"), ("ClusterIP", "s3 admin web", "")] {
        admin.edit(json!({"network": {"service": {"type": kind}}})).await?;
        eventually("only a Service inside the cluster has the Admin API", async || {
            let public = admin.kubectl("get service site-a -o jsonpath={.spec.ports[*].name}").await?;
            let served = admin.kubectl("get endpoints site-a-internal --ignore-not-found -o jsonpath={.subsets[0].ports[*].name}").await?;
            if public == ports && served == internal { Ok(()) } else { Err(format!("{public}; {served}").into()) }
        })
        .await?;
    }
    Ok(())
}

/// All members lose their power and their page cache just after the last write.
pub(crate) async fn survives_a_power_cut(
    admin: &Admin,
    nodes: &Kubelets,
    names: &[&str],
    load: &Load,
) -> Result<()> {
    // Linux has written the older files by default, but this machine may be set to wait longer.
    let (metadata, data) = (claims::path(FIRST, "metadata"), claims::path(FIRST, "data"));
    let writeback =
        format!("find {metadata} {data} -maxdepth 1 -type f ! -newermt '35 seconds ago' -exec sync {{}} +");
    futures::future::try_join_all(names.iter().map(|node| nodes.shell(node, &writeback))).await?;
    // These objects have blocks, but other tests count only larger ones.
    load.write(40, 8 << 10).await?;
    futures::future::try_join_all(names.iter().map(|node| nodes.lose_power(node))).await?;
    futures::future::try_join_all(names.iter().map(|node| nodes.power_on(node))).await?;
    admin.read_back(load).await?;
    Ok(admin.site.wait_up_within(&admin.bed, WITHIN).await?)
}
