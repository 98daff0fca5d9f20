//! Edge gateways.

use std::sync::Arc;

use holdfast_tests::balancer::Balancer;
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::site::{Member, Site, yaml};
use holdfast_tests::suite::TestResult;
use serde_json::json;
use tokio::process::{Child, Command};

use super::{Clients, roles, says, serving, volumes};
use crate::steps::{Admin, Result, eventually};

/// Starts a Garage of one node, with the factor 1, as a process outside of Kubernetes.
async fn start_nas(Admin { bed, site }: &Admin, rpc_secret: &str) -> Result<(Child, Member)> {
    let (ip, folder) = (bed.network.add_host()?, bed.root.join("nas"));
    std::fs::create_dir(&folder)?;
    let config = format!(
        "metadata_dir = 'meta'\ndata_dir = 'data'\nreplication_factor = 1\nrpc_bind_addr = '{ip}:3901'\nrpc_secret = '{rpc_secret}'\n\
         rpc_timeout_msec = 10000\nrpc_ping_timeout_msec = 5000\n\
         [s3_api]\ns3_region = 'garage'\napi_bind_addr = '{ip}:3900'\n[admin]\napi_bind_addr = '{ip}:3903'\nadmin_token = '{}'\n",
        site.token
    );
    std::fs::write(folder.join("garage.toml"), config)?;
    let process = Command::new(assets::garage(assets::GARAGE)?)
        .args(["--config", "garage.toml", "server"])
        .current_dir(folder)
        .stderr(std::fs::File::create(bed.root.join("logs/nas.log"))?)
        .kill_on_drop(true)
        .spawn()?;
    let nas = Member { node: "nas".to_owned(), pod: String::new(), uid: String::new(), ip: ip.into() };
    let status =
        eventually("the NAS answers", async || Ok(site.admin_get(&nas, "GetClusterStatus").await?)).await?;
    let role = json!({"id": status["nodes"][0]["id"], "zone": "cellar", "capacity": 1 << 30, "tags": []});
    site.admin_post(&nas, "UpdateClusterLayout", json!({"roles": [role]})).await?;
    site.admin_post(&nas, "ApplyClusterLayout", json!({"version": 1})).await?;
    Ok((process, nas))
}

pub(crate) async fn an_edge_gateway_serves_a_garage_outside_of_kubernetes(bed: Arc<Bed>) -> TestResult {
    bed.ensure_operator().await?;
    let (_balancer, rpc_secret) = (Balancer::start(bed.clone()), "5a".repeat(32));
    let site = Site { namespace: "edge".to_owned(), name: "door".to_owned(), ..Site::new(assets::GARAGE) };
    let mut admin = Admin { bed: bed.clone(), site };
    let (mut process, nas) = start_nas(&admin, &rpc_secret).await?;
    let store = admin.site.store(std::slice::from_ref(&nas), "outside").await?;
    store.put("old", vec![7; 50_000].into()).await?;
    let key = |key: &str| json!({"name": "door-admin", "key": key});
    admin.site.spec = json!({
        "storage": null, "gateway": {"replicas": 1, "metadata": volumes(&bed, "gw-1", "edge").await?},
        "publicEndpoint": {"type": "LoadBalancer"},
        "connectTo": {"adminApiEndpoint": format!("http://{}:1", nas.ip), "adminTokenSecretRef": key("admin-token"), "rpcSecretRef": key("rpc")},
    });
    bed.apply(&admin.site.manifest()?).await?;

    // Each mistake is named, and nothing starts before the last is corrected.
    says(&admin, "ConfigurationInvalid", "door-admin").await?;
    admin
        .kubectl(&format!("patch secret door-admin -p {}", json!({"stringData": {"rpc": rpc_secret}})))
        .await?;
    says(&admin, "StorageNotObserved", &format!("{}:1", nas.ip)).await?;
    admin.edit(json!({"connectTo": {"adminApiEndpoint": format!("http://{}", nas.admin())}})).await?;
    says(&admin, "FactorDiffers", "spec.replication.factor to 1").await?;
    assert_eq!(admin.kubectl("get statefulsets -o name").await?, "");
    admin.edit(json!({"replication": {"factor": 1}})).await?;

    let (clients, ids) = tokio::try_join!(Clients::start(&admin, "door", &store), serving(&admin, 1))?;
    assert_eq!(roles(&admin.site, &nas).await?, ids);
    assert_eq!(store.get_at(clients.address, "old").await?, vec![7; 50_000]);
    clients.finish().await?;

    // A prune deletes the Secret too.
    admin.kubectl("delete garagecluster/door secret/door-admin --timeout=14m").await?;
    assert!(roles(&admin.site, &nas).await?.is_empty());
    assert_eq!(process.try_wait()?, None);
    Ok(())
}

pub(crate) async fn edge_gateways_of_the_old_version_follow_their_cluster(bed: Arc<Bed>) -> TestResult {
    let site = crate::replace_disk::on_claims::admin(&bed).await?.site;
    let members = site.members(&bed).await?;
    let store = site.store(&members, "referred").await?;
    bed.apply(&yaml(&[json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageCluster", "metadata": {"name": "front", "namespace": site.namespace},
        "spec": {
            "gateway": true, "replicas": 2, "image": site.image, "zone": "rack-1", "connectTo": {"clusterRef": {"name": site.name}},
            "admin": site.garage_cluster()["spec"]["admin"], "storage": {"metadata": volumes(&bed, "gw-1", "front").await?},
        },
    })])?).await?;
    let admin = Admin { bed: bed.clone(), site: Site { name: "front".to_owned(), ..site.clone() } };
    let (clients, ids) = tokio::try_join!(Clients::start(&admin, "front", &store), serving(&admin, 2))?;
    assert_eq!(roles(&site, &members[0]).await?, ids);
    admin.edit(json!({"gateway": {"replicas": 1}})).await?;
    assert_eq!(serving(&admin, 1).await?, roles(&site, &members[0]).await?);
    clients.finish().await?;

    // This deletes the Pod before its role.
    admin.kubectl("delete garagecluster front --cascade=foreground --timeout=14m").await?;
    assert!(roles(&site, &members[0]).await?.is_empty());
    Ok(())
}
