//! The migration of a site that has gateways, whose members have addresses of their own, and that shares its layout with a NAS.

use std::sync::Arc;

use holdfast_tests::bed::kubelets::Kubelets;
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::site::{Member, Site, garage_image, yaml};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::{Value, json};

use super::{PACE, clients, migrate, previous, site, switch, unchanged};
use crate::steps::{Admin, Result, WITHIN, eventually};

const CONFIG: &str = r#"
metadata_dir = "/data/metadata"
data_dir = "/data/data"
replication_factor = 3
rpc_bind_addr = "[::]:3901"
rpc_timeout_msec = 10000

[s3_api]
s3_region = "garage"

[admin]
api_bind_addr = "[::]:3903"
"#;

pub(crate) fn suite() -> Suite {
    Suite::on_real_kubelets(vec![test!(Soak, a_federated_site_is_migrated_without_a_restart_or_a_new_layout)])
}

/// Starts a Garage that no operator knows.
async fn start_nas(bed: &Bed) -> Result<Member> {
    let metadata = json!({"name": "nas", "namespace": "default"});
    let variables = json!({
        "GARAGE_RPC_SECRET": previous::secret("garage-rpc-secret", "rpc-secret")?,
        "GARAGE_ADMIN_TOKEN": previous::secret("garage-admin-token", "admin-token")?,
    });
    let pod = json!({
        "containers": [{
            "name": "garage", "image": garage_image(assets::GARAGE),
            "command": ["/garage", "--config", "/etc/garage/garage.toml", "server"],
            "envFrom": [{"secretRef": {"name": "nas"}}],
            "volumeMounts": [{"name": "config", "mountPath": "/etc/garage"}, {"name": "data", "mountPath": "/data"}],
        }],
        "volumes": [{"name": "config", "configMap": {"name": "nas"}}, {"name": "data", "emptyDir": {}}],
    });
    bed.apply(&yaml(&[
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": variables}),
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"garage.toml": CONFIG}}),
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod}),
    ])?)
    .await?;
    bed.kubectl(&["-n", "default", "wait", "pod/nas", "--for=condition=Ready", "--timeout=5m"]).await?;
    let pod: Value =
        serde_json::from_str(&bed.kubectl(&["-n", "default", "get", "pod/nas", "-o", "json"]).await?)?;
    let text = |pointer: &str| pod.pointer(pointer).and_then(Value::as_str).unwrap().to_owned();
    let (node, uid) = (text("/spec/nodeName"), text("/metadata/uid"));
    Ok(Member { node, pod: "nas".to_owned(), uid, ip: text("/status/podIP").parse()? })
}

async fn a_federated_site_is_migrated_without_a_restart_or_a_new_layout(bed: Arc<Bed>) -> TestResult {
    let site = site();
    let _nodes = Kubelets::start(
        bed.clone(),
        &site.claim_nodes,
        &[FIRST, super::SECOND].map(claims::disks).concat(),
        assets::GARAGE,
    )
    .await?;
    let admin = Admin { bed: bed.clone(), site: site.clone() };
    admin.kubectl("create namespace garage").await?;
    for node in &site.claim_nodes {
        bed.apply(&claims::manifest(node, FIRST)?).await?;
    }
    previous::install(&bed).await?;
    let nas = start_nas(&bed).await?;
    let mut load = clients(&admin, Box::pin(previous::build(&bed, &site, Some(&nas))).await?).await?;
    let addresses_and_layout = async || -> Result<_> {
        let services = "get services -o jsonpath={.items[*].metadata.uid}{.items[*].status}";
        Ok((admin.kubectl(services).await?, site.admin_get(&nas, "GetClusterLayout").await?))
    };
    let (objects, before) = (unchanged(&admin).await?, addresses_and_layout().await?);
    load.run(PACE);
    let mut of_gateways = Vec::new();
    for (service, object_size) in [("garage-gateway", 1_000), ("door", 1_001)] {
        let address = format!(
            "{}:3900",
            admin.kubectl(&format!("get service {service} -o jsonpath={{.spec.clusterIP}}")).await?
        )
        .parse()?;
        let mut load = Load::new(Arc::new(load.store().at(address).through_service(address)?));
        eventually("the Service has an endpoint", async || Ok(load.write(1, object_size).await?)).await?;
        load.run(Pace { object_size, ..PACE });
        of_gateways.push(load);
    }

    let report = migrate(&bed, &[], 0).await?;
    assert!(report.contains("it is federated, and has no spec.layoutManagement.siteRole"), "{report}");
    switch(&bed, &report).await?;
    // Both sites are suspended, because the old CRDs have no `updateStrategy`.
    let door = Admin { bed: bed.clone(), site: Site { name: "door".to_owned(), ..site.clone() } };
    for it in [&admin, &door] {
        let spec = json!({"maintenance": null, "updateStrategy": {"type": "OnDelete"}});
        eventually("the webhooks answer", async || it.edit(spec.clone()).await).await?;
    }
    eventually("the migration is complete", async || migrate(&bed, &["--verify"], 0).await).await?;
    site.wait_reason(&bed, "FederationReady", "NotCoordinated", WITHIN).await?;

    let id = previous::node_id(&site, &nas).await?;
    site.annotate(&bed, "garage.rajsingh.info/unmanaged-nodes", Some(&id)).await?;
    // A rollout would have begun by the time that a member may go down.
    admin.wait_for("next").await?;
    // The gateway beside the members gets a configuration of its own, for its next Pod.
    let mut after = unchanged(&admin).await?;
    after.retain(|line| !line.contains("nodecfg-garage-gateway"));
    assert_eq!(after, objects);
    for mut load in of_gateways {
        assert_eq!(load.stop().await.failures, [""; 0]);
    }
    assert!(admin.run("logs --member garage-gateway-0", 0).await?.contains("Loading configuration"));
    assert_eq!(addresses_and_layout().await?, before);

    admin.edit(json!({"layoutManagement": {"siteRole": "Writer"}, "updateStrategy": null})).await?;
    site.wait_reason(&bed, "FederationReady", "Coordinated", WITHIN).await?;
    site.wait_reason(&bed, "StorageRolloutReady", "Converged", WITHIN).await?;
    assert_eq!(addresses_and_layout().await?, before);

    let report = load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    admin.read_back(&load).await
}
