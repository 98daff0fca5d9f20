//! Nodes with a real kubelet are drained and rebooted in a row. Only the disruption budget makes a drain wait.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use holdfast_tests::bed::kubelets::Kubelets;
use holdfast_tests::bed::{Bed, assets, tools};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::{Load, Report};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::site::Site;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use serde_json::json;

use super::fixture::{ALLOWED, PACE, SIZE, remaining, serve_everything};
use crate::kubelet_claims::install_with;
use crate::steps::{Admin, Result, WITHIN, eventually};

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
    for writes in [Writes::Single, Writes::Continuous] {
        let outages: Vec<_> = names[1..].iter().map(|node| (*node, writes)).collect();
        let report = in_a_row(&admin, &nodes, &outages, "5m").await?;
        assert!(report.failures.is_empty() && report.asked_again == 0, "{report:?}");
    }
    Ok(())
}

/// What clients write from the drain of a Node until that of the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Writes {
    Continuous,
    /// One object, while the Node is off.
    Single,
}

/// Each drain begins as soon as the previous Node is uncordoned.
pub(crate) async fn in_a_row(
    admin: &Admin,
    nodes: &Kubelets,
    outages: &[(&str, Writes)],
    timeout: &str,
) -> Result<Report> {
    let Admin { bed, site } = admin;
    let service = SocketAddr::new(
        admin.kubectl("get service site-a -o jsonpath={.spec.clusterIP}").await?.parse()?,
        3900,
    );
    let mut load = Load::new(Arc::new(
        site.store(&site.members(bed).await?, &format!("reboots-{:?}", outages[0].1).to_lowercase())
            .await?
            .through_service(service)?,
    ));
    site.wait_reason(bed, ALLOWED, "AllCaughtUp", WITHIN).await?;
    load.write(50, SIZE).await?;
    let drain = async |node: &str| {
        admin
            .kubectl(&format!("drain {node} --ignore-daemonsets --delete-emptydir-data --timeout={timeout}"))
            .await
            .map(drop)
    };
    if outages[0].1 == Writes::Continuous {
        load.run(PACE);
    }
    drain(outages[0].0).await?;
    for (index, &(node, writes)) in outages.iter().enumerate() {
        if writes == Writes::Single {
            load.stop().await;
        }
        nodes.power_off(node).await?;
        // On an idle site, only the delayed exit tells the other members that this one has left (N208).
        for member in site.members(bed).await?.iter().filter(|it| it.node != node) {
            let missing = load.store().get_at(member.s3(), "missing").await.unwrap_err();
            assert!(missing.to_string().contains("404"), "{missing}");
        }
        let others = remaining(admin).await?;
        load.stop().await;
        // The load deletes some of its objects, but none of those that follow.
        let before = blocks(nodes, &others[0].node).await?;
        if writes == Writes::Continuous {
            serve_everything(&mut load, &others).await?;
        } else {
            load.store().use_members(&others);
            load.write(1, SIZE).await?;
            load.verify().await?;
        }
        let missed = &blocks(nodes, &others[0].node).await? - &before;
        assert!(!missed.is_empty(), "{node} has missed no block");
        load.store().set_endpoints(&[service]);
        if writes == Writes::Continuous {
            load.run(PACE);
        }
        nodes.power_on(node).await?;
        admin.kubectl(&format!("uncordon {node}")).await?;
        let uncordoned = Instant::now();
        let returned = eventually("the member answers", async || {
            site.admin_get(&site.member(bed, node).await?, "GetClusterHealth").await?;
            Ok(Instant::now())
        });
        let next = async {
            match outages.get(index + 1) {
                Some((next, _)) => drain(next).await,
                None => admin.wait_for("next").await.map(drop),
            }
        };
        let (returned, ()) = tokio::try_join!(returned, next)?;
        println!(
            "measured: the next drain after {node}, {writes:?} writes: {} s after the member's return, {} s after the uncordon",
            returned.elapsed().as_secs(),
            uncordoned.elapsed().as_secs()
        );
        assert_eq!(&missed - &blocks(nodes, node).await?, BTreeSet::new(), "{node} still lacks blocks");
    }
    let report = load.stop().await;
    println!("{report:?}");
    assert_eq!(report.wrong, 0);
    load.verify().await?;
    Ok(report)
}

/// The complete block files on a Node.
async fn blocks(nodes: &Kubelets, node: &str) -> Result<BTreeSet<String>> {
    let find = format!(
        "find {} -ignore_readdir_race -mindepth 3 -type f ! -name '*.tmp*'",
        claims::path(FIRST, "data")
    );
    Ok(nodes.shell(node, &find).await?.lines().map(str::to_owned).collect())
}
