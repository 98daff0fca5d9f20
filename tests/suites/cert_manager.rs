//! The chart with `certs.source: cert-manager`, and cert-manager's real controllers. It needs `tests/assets.sh cert-manager`.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::daemon::Daemon;
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::times::sleep;
use holdfast_tests::{Result, test};
use tokio::time::Instant;

const WITHIN: Duration = Duration::from_secs(240);
const OBJECT: &str = r#"{"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "handle"},
  "spec": {"connectTo": {"adminApiEndpoint": "http://elsewhere:3903"}, "maintenance": {"suspended": true}}}"#;

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(Soak, the_webhooks_answer_as_soon_as_the_chart_is_installed),
            test!(Soak, a_renewed_certificate_is_served_without_a_failed_request),
            test!(Soak, a_renewed_authority_fails_no_request),
            test!(Soak, an_installation_can_change_between_both_sources),
        ],
    )
}

/// One admission and one conversion, both called by the API server.
async fn call_the_webhooks(bed: &Bed) -> Result<()> {
    bed.shell(
        "kubectl annotate garagecluster handle --dry-run=server example.org/probe=1 &&
         kubectl get garageclusters.v1beta1.garage.rajsingh.info handle",
    )
    .await
    .map(drop)
}

async fn issued(bed: &Bed, certificate: &str) -> Result<String> {
    bed.shell(&format!(
        r"kubectl -n {NAMESPACE} get secret {certificate} -o jsonpath='{{.data.tls\.crt}}' | base64 -d"
    ))
    .await
}

/// The certificate that each replica presents.
async fn served(bed: &Bed) -> Result<Vec<String>> {
    let addresses = bed
        .shell(&format!("kubectl -n {NAMESPACE} get pods -o jsonpath='{{.items[*].status.podIP}}'"))
        .await?;
    let mut all = Vec::new();
    for ip in addresses.split(' ') {
        all.push(bed.shell(&format!("openssl s_client -connect {ip}:8443 </dev/null | openssl x509")).await?);
    }
    Ok(all)
}

/// Renews a certificate as `cmctl renew` does, and calls the webhooks until it is issued.
async fn renew(bed: &Bed, certificate: &str) -> Result<String> {
    let old = issued(bed, certificate).await?;
    let patch = r#"[{"op": "add", "path": "/status/conditions/-", "value": {"type": "Issuing", "status": "True", "reason": "ManuallyTriggered"}}]"#;
    bed.shell(&format!(
        "kubectl -n {NAMESPACE} patch certificate {certificate} --subresource=status --type=json -p '{patch}'"
    ))
    .await?;
    let deadline = Instant::now() + WITHIN;
    loop {
        call_the_webhooks(bed).await?;
        let now = issued(bed, certificate).await?;
        if now != old {
            return Ok(now);
        }
        assert!(Instant::now() < deadline, "{certificate} was not renewed");
    }
}

async fn the_webhooks_answer_as_soon_as_the_chart_is_installed(bed: Arc<Bed>) -> TestResult {
    let crds = assets::cert_manager("crds")?.display().to_string();
    bed.kubectl(&["create", "-f", &crds]).await?;
    bed.kubectl(&["wait", "--for=condition=Established", "crds", "--all"]).await?;
    let kubeconfig = bed.control_plane.kubeconfig.display().to_string();
    Daemon::new("cert-manager", assets::cert_manager("cert-manager")?, vec![kubeconfig], &bed.logs)
        .start()?;
    for node in ["infra-1", "infra-2"] {
        bed.add_node(node, &[]).await?;
    }
    bed.install(&["certs.source=cert-manager"]).await?;
    bed.apply(OBJECT).await?;
    call_the_webhooks(&bed).await?;
    let own_authority =
        bed.kubectl(&["-n", NAMESPACE, "get", "secret", "garage-holdfast-ca", "--ignore-not-found"]).await?;
    assert_eq!(own_authority, "");
    Ok(())
}

async fn a_renewed_certificate_is_served_without_a_failed_request(bed: Arc<Bed>) -> TestResult {
    let new = renew(&bed, "garage-holdfast-webhook").await?;
    let deadline = Instant::now() + WITHIN;
    while !served(&bed).await?.iter().all(|one| new.starts_with(one.trim())) {
        assert!(Instant::now() < deadline, "a replica still serves the old certificate");
        call_the_webhooks(&bed).await?;
        sleep(Duration::from_millis(500)).await;
    }
    Ok(call_the_webhooks(&bed).await?)
}

/// The API server gets the new authority before the replicas have a certificate from it.
async fn a_renewed_authority_fails_no_request(bed: Arc<Bed>) -> TestResult {
    let authority = renew(&bed, "garage-holdfast-webhook-ca").await?;
    a_renewed_certificate_is_served_without_a_failed_request(bed.clone()).await?;
    for (object, path) in [
        ("crd garageclusters.garage.rajsingh.info", ".spec.conversion.webhook"),
        ("validatingwebhookconfiguration garage-holdfast-garage-holdfast", ".webhooks[0]"),
    ] {
        let bundle = bed
            .shell(&format!(
                "kubectl get {object} -o jsonpath='{{{path}.clientConfig.caBundle}}' | base64 -d"
            ))
            .await?;
        assert!(bundle.contains(authority.trim()), "{object} lacks the new authority");
    }
    Ok(())
}

async fn an_installation_can_change_between_both_sources(bed: Arc<Bed>) -> TestResult {
    for source in ["self-signed", "cert-manager"] {
        bed.install(&[&format!("certs.source={source}")]).await?;
        let deadline = Instant::now() + WITHIN;
        let mut in_a_row = 0;
        while in_a_row < 20 {
            let answer = call_the_webhooks(&bed).await;
            assert!(Instant::now() < deadline, "after the change to {source}: {answer:?}");
            in_a_row = if answer.is_ok() { in_a_row + 1 } else { 0 };
            sleep(Duration::from_secs(1)).await;
        }
    }
    Ok(())
}
