//! What the operator's log must not contain.

use std::process::Stdio;
use std::time::Duration;

use axum::Router;
use holdfast_tests::bed::operator_program;
use holdfast_tests::mock_cluster::serve;
use rstest::rstest;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::task::JoinSet;

const VALUE: &str = "dGhlLXZhbHVlLW9mLWEtc2VjcmV0";

#[rstest]
#[case::by_default("info", false)]
#[case::at_any_level("trace,kube_client::client=trace", false)]
#[case::with_a_collector("info", true)]
#[tokio::test]
async fn a_truncated_secret_is_reported_without_its_content(#[case] level: &str, #[case] is_traced: bool) {
    let mut servers = JoinSet::new();
    let truncated = async || format!(r#"{{"data":{{"tls.key":"{VALUE}"}}"#);
    let address = serve(Router::new().fallback(truncated), &mut servers).await.unwrap();
    let url = format!("http://{address}");
    let kubeconfig = tempfile::NamedTempFile::new().unwrap();
    let text = json!({
        "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": url}}],
        "users": [{"name": "u", "user": {}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
    });
    std::fs::write(&kubeconfig, text.to_string()).unwrap();
    let mut operator = Command::new(operator_program())
        .args(["serve", "--webhook-listen=127.0.0.1:0", "--metrics-listen=127.0.0.1:0", "--log", level])
        .env("KUBECONFIG", kubeconfig.path())
        .env("OTEL_EXPORTER_OTLP_ENDPOINT", if is_traced { url.as_str() } else { "" })
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();

    let mut lines = BufReader::new(operator.stderr.take().unwrap()).lines();
    let mut log = String::new();
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    while !log.contains("EOF while parsing") {
        let line = tokio::time::timeout_at(deadline, lines.next_line()).await;
        let Ok(Ok(Some(line))) = line else { panic!("the response is not reported: {log}") };
        log += &line;
    }
    assert!(!log.contains(VALUE), "{log}");
}
