//! Gateways beside members on claims.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::site::yaml;
use holdfast_tests::suite::TestResult;
use serde_json::json;

use super::{Clients, roles, says, serving, volumes};
use crate::replace_disk::on_claims::admin;
use crate::steps::{Admin, Result, WITHIN, eventually};

pub(crate) const SERVICE: &str = "site-a-gateway";

/// Asks for so many gateways, on Nodes without a member.
pub(crate) async fn scale(admin: &Admin, replicas: usize) -> Result<()> {
    volumes(&admin.bed, "gw-1", "gateway").await?;
    let metadata = volumes(&admin.bed, "gw-2", "gateway").await?;
    admin.edit(json!({"gateway": {"replicas": replicas, "metadata": metadata}})).await.map(drop)
}

pub(crate) async fn gateways_scale_lose_a_disk_and_fall_behind_without_a_wrong_answer(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = admin(&bed).await?;
    let (site, members) = (&admin.site, admin.site.members(&bed).await?);
    let store = site.store(&members, "scaled").await?;
    scale(&admin, 0).await?;
    serving(&admin, 0).await?;
    scale(&admin, 3).await?;
    let (clients, first) = tokio::try_join!(Clients::start(&admin, SERVICE, &store), serving(&admin, 3))?;
    assert_eq!(roles(site, &members[0]).await?, first);
    eventually("the metric of the dashboard and the alert", async || {
        let series = r#"garage_holdfast_gateways{namespace="objects",cluster="site-a",state="Serving"} 3"#;
        let pages = bed.operator_metrics().await?;
        if pages.contains(series) { Ok(()) } else { Err(pages.into()) }
    })
    .await?;
    let refusal = site
        .annotate(&bed, "garage.rajsingh.info/change-rpc-secret", Some("now"))
        .await
        .unwrap_err()
        .to_string();
    assert!(refusal.contains("spec.gateway.replicas to 0"), "{refusal}");

    admin.kubectl("delete pvc/metadata-site-a-gateway-1-0 pod/site-a-gateway-1-0 --wait=false").await?;
    says(&admin, "Progressing", "2 of 3").await?;
    let second = serving(&admin, 3).await?;
    assert_eq!(first.intersection(&second).count(), 2);
    assert_eq!(roles(site, &members[0]).await?, second);

    revoke_a_key_while_one_cannot_be_dialed(&admin, &clients).await?;

    scale(&admin, 1).await?;
    let last = serving(&admin, 1).await?;
    assert_eq!(roles(site, &members[0]).await?, last);
    let now = site.members(&bed).await?;
    assert!(members.iter().map(|it| &it.uid).eq(now.iter().map(|it| &it.uid)), "a member has restarted");
    clients.finish().await
}

async fn revoke_a_key_while_one_cannot_be_dialed(admin: &Admin, clients: &Clients) -> Result<()> {
    let Admin { bed, site } = admin;
    let (members, gateways) = (site.members(bed).await?, site.gateways(bed).await?);
    let revoked = site.store(&[&members[..], &gateways].concat(), "revoked").await?;
    revoked.put("private", "text".into()).await?;
    let (cut, through_service) =
        (&gateways[0], revoked.at(clients.address).through_service(clients.address)?);
    let is_refused_by_all = async || {
        for _ in 0..12 {
            let answer = through_service.get("private").await;
            assert!(
                answer.as_ref().is_err_and(|error| error.to_string().contains("403 Forbidden")),
                "{answer:?}"
            );
        }
    };

    // The Pod stays until the test has seen it accept the key.
    admin.edit(json!({"updateStrategy": {"type": "OnDelete"}})).await?;
    for other in members.iter().chain(&gateways[1..]) {
        bed.network.block(&other.uid, (cut.ip, 3901).into())?;
    }
    // Until Garage takes the gateway for down, each read of this call can wait for it, and the call can time out.
    eventually("the key is deleted", async || {
        match site.admin_post(&members[0], &format!("DeleteKey?id={}", revoked.key_id()), json!({})).await {
            Err(error) if !error.to_string().contains("NoSuchAccessKey") => Err(error.into()),
            _ => Ok(()),
        }
    })
    .await?;
    assert_eq!(revoked.get_at(cut.s3(), "private").await?, "text", "Garage itself accepts the key");
    says(admin, "Behind", &format!("{} may accept revoked keys", cut.garage_node().unwrap())).await?;
    let slices = format!("get endpointslices -l kubernetes.io/service-name={SERVICE} -o json");
    eventually("the Service follows", async || {
        if admin.kubectl(&slices).await?.contains(&cut.uid) { Err("not yet".into()) } else { Ok(()) }
    })
    .await?;
    is_refused_by_all().await;
    assert!(admin.run("status", 0).await?.contains("GATEWAY "));

    // The new Pod ends the connections that clients have kept. It can be dialed, and returns with the old disk.
    admin.edit(json!({"updateStrategy": null})).await?;
    serving(admin, 3).await?;
    assert!(site.gateways(bed).await?.iter().all(|it| it.uid != cut.uid));
    is_refused_by_all().await;
    Ok(())
}

pub(crate) async fn gateways_roll_out_survive_a_prune_and_can_be_written_by_hand(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = admin(&bed).await?;
    let (site, members) = (&admin.site, admin.site.members(&bed).await?);
    let store = site.store(&members, "rolled").await?;
    scale(&admin, 2).await?;
    let ids = serving(&admin, 2).await?;
    let (clients, before) = (Clients::start(&admin, SERVICE, &store).await?, site.gateways(&bed).await?);
    admin.edit(json!({"gateway": {"priorityClassName": "mistyped"}})).await?;
    says(&admin, "ConfigurationInvalid", "would refuse the next Pod").await?;
    admin
        .edit(json!({"gateway": {"priorityClassName": null, "env": [{"name": "CHANGED", "value": "1"}]}}))
        .await?;
    assert_eq!(serving(&admin, 2).await?, ids);
    assert!(site.gateways(&bed).await?.iter().all(|now| before.iter().all(|it| it.uid != now.uid)));
    clients.finish().await?;
    the_budget_works_without_the_operator(&admin).await?;

    let mut cluster = site.garage_cluster();
    cluster["spec"] = site.get(&bed.client).await?.data["spec"].take();
    admin.kubectl("delete garagecluster site-a --cascade=foreground --timeout=10m").await?;
    bed.apply(&yaml(&[cluster])?).await?;
    let (clients, again) = tokio::try_join!(Clients::start(&admin, SERVICE, &store), serving(&admin, 2))?;
    assert_eq!(again, ids);

    let storage = json!({"metadata": volumes(&bed, "gw-1", "gateway").await?});
    bed.apply(&yaml(&[json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode", "metadata": {"name": "door", "namespace": site.namespace},
        "spec": {"clusterRef": {"name": site.name}, "gateway": true, "zone": "elsewhere", "storage": storage},
    })])?).await?;
    says(&admin, "ZoneNotPossible", "rack-1").await?;
    admin.kubectl(r#"patch garagenode door --type=merge -p {"spec":{"zone":"rack-1"}}"#).await?;
    serving(&admin, 3).await?;
    scale(&admin, 0).await?;
    serving(&admin, 1).await?;
    clients.finish().await?;
    admin.kubectl("delete garagenode door --timeout=10m").await?;
    assert!(roles(site, &site.members(&bed).await?[0]).await?.is_empty());
    Ok(())
}

async fn the_budget_works_without_the_operator(admin: &Admin) -> Result<()> {
    let Admin { bed, site } = admin;
    let budget_has = async |field: &str| {
        let wait = format!("wait pdb/{SERVICE} --for=jsonpath={{.status.{field}}}=1");
        eventually(field, async || admin.kubectl(&wait).await).await
    };
    admin.edit(json!({"gateway": {"podDisruptionBudget": {"enabled": true}}})).await?;
    budget_has("disruptionsAllowed").await?;
    let operator = format!("kubectl -n {NAMESPACE}");
    let scale = format!("{operator} scale deployment garage-holdfast --replicas");
    bed.shell(&format!("{scale}=0 && {operator} delete pods --all --ignore-not-found")).await?;
    admin.kubectl("delete pod site-a-gateway-1-0").await?;
    eventually("a new Pod", async || {
        admin.kubectl("wait pod/site-a-gateway-1-0 --for=condition=Ready").await
    })
    .await?;
    budget_has("expectedPods").await?;
    assert!(claims::eviction_is_refused(bed, site, "site-a-gateway-0").await?);
    bed.shell(&format!("{scale}=1")).await?;
    budget_has("disruptionsAllowed").await.map(drop)
}

/// Follows 'A gateway is down' in the manual.
pub(crate) async fn a_dead_machine_with_a_member_and_a_gateway_is_replaced(bed: Arc<Bed>) -> TestResult {
    let admin = admin(&bed).await?;
    let (site, members) = (&admin.site, admin.site.members(&bed).await?);
    let (store, member) = (site.store(&members[..1], "dead").await?, admin.member_on("kn-3").await?);
    store.put("kept", vec![7; 50_000].into()).await?;
    admin.kubectl("delete pvc -l garage.rajsingh.info/tier=gateway --timeout=5m").await?;
    admin
        .edit(json!({"gateway": {"replicas": 1, "metadata": volumes(&bed, "kn-3", "shared").await?}}))
        .await?;
    let ids = serving(&admin, 1).await?;
    let names_the_node = |object: &serde_json::Value| {
        let allowed = holdfast_tests::site::condition(object, "DisruptionAllowed").to_string();
        if allowed.contains("without Node kn-3, 2 of the 4") { Ok(()) } else { Err(allowed) }
    };
    site.wait(&bed, "the majority in DisruptionAllowed", WITHIN, names_the_node).await?;

    bed.agent("kn-3")?.power_off().await;
    admin.kubectl("wait node/kn-3 --for=condition=Ready=Unknown --timeout=10m").await?;
    claims::add_volumes(&bed, "kn-4", FIRST).await?;
    scale(&admin, 0).await?;
    let mut run = admin.start(&format!(
        "replace-disk {member} --node-is-off --unverified --yes --keep-waiting --timeout 15m"
    ))?;
    run.prints("see 'A gateway is down'").await?;
    let version = site.admin_get(&members[0], "GetClusterLayout").await?["version"].as_i64().unwrap() + 1;
    for (call, body) in [
        ("UpdateClusterLayout", json!({"roles": [{"id": ids.first(), "remove": true}]})),
        ("ApplyClusterLayout", json!({"version": version})),
        ("ClusterLayoutSkipDeadNodes", json!({"version": version, "allowMissingData": true})),
    ] {
        site.admin_post(&members[0], call, body).await?;
    }
    run.ends(0).await?;
    serving(&admin, 0).await?;
    assert!(roles(site, &members[0]).await?.is_empty());
    assert_eq!(store.get("kept").await?, vec![7; 50_000]);
    Ok(())
}
