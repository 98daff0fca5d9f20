//! Nodes with a real kubelet are drained and rebooted in a row. Only the disruption budget makes a drain wait.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use holdfast_tests::bed::kubelets::Kubelets;
use holdfast_tests::bed::{Bed, assets, tools};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::Load;
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::site::Site;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::json;

use super::fixture::{ALLOWED, PACE, SIZE, remaining, serve_everything};
use crate::kubelet_claims::install_with;
use crate::steps::{Admin, WITHIN, eventually};

pub(crate) fn suite() -> Suite {
    Suite::long_on_real_kubelets(vec![test!(
        Soak,
        three_nodes_are_drained_and_rebooted_with_the_production_waits
    )])
}

/// The operator and the clients' route to the Service are on a fourth Node. The timeout is that of Talos.
async fn three_nodes_are_drained_and_rebooted_with_the_production_waits(bed: Arc<Bed>) -> TestResult {
    let names = ["kn-1", "kn-2", "kn-3", "kn-4"];
    let nodes =
        Kubelets::start(bed.clone(), &names.map(str::to_owned), &claims::disks(FIRST), assets::GARAGE)
            .await?;
    let mut admin = Admin { bed: bed.clone(), site: Site::on_claims(assets::GARAGE) };
    for namespace in [NAMESPACE, &admin.site.namespace] {
        bed.kubectl(&["create", "namespace", namespace]).await?;
    }
    install_with(&bed, json!([])).await?;
    for node in &names[1..] {
        bed.apply(&claims::manifest(node, FIRST)?).await?;
    }
    let example = std::fs::read_to_string(tools::workspace().join("examples/claims.yaml"))?;
    eventually("the site is admitted", async || Ok(bed.apply(&example).await?)).await?;
    admin.use_generated_token().await?;
    admin.site.wait_up_within(&bed, WITHIN).await?;
    in_a_row(&admin, &nodes, &names[1..], "5m").await
}

pub(crate) async fn in_a_row(admin: &Admin, nodes: &Kubelets, names: &[&str], timeout: &str) -> TestResult {
    let Admin { bed, site } = admin;
    let service = SocketAddr::new(
        admin.kubectl("get service site-a -o jsonpath={.spec.clusterIP}").await?.parse()?,
        3900,
    );
    let mut load = Load::new(Arc::new(
        site.store(&site.members(bed).await?, "reboots").await?.through_service(service)?,
    ));
    site.wait_reason(bed, ALLOWED, "AllCaughtUp", WITHIN).await?;
    load.write(50, SIZE).await?;
    load.run(PACE);
    for node in names {
        let begun = Instant::now();
        admin
            .kubectl(&format!("drain {node} --ignore-daemonsets --delete-emptydir-data --timeout={timeout}"))
            .await?;
        println!("measured: drain of {node}: {} s", begun.elapsed().as_secs());
        nodes.power_off(node).await?;
        serve_everything(&mut load, &remaining(admin).await?).await?;
        load.store().set_endpoints(&[service]);
        load.run(PACE);
        nodes.power_on(node).await?;
        admin.kubectl(&format!("uncordon {node}")).await?;
    }
    admin.wait_for("next").await?;
    let report = load.stop().await;
    println!("{report:?}");
    assert_eq!(report.wrong, 0);
    load.verify().await?;
    Ok(())
}
