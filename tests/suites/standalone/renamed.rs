//! A Garage that has renamed what the commands read, as another major version may.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::Request;
use axum::response::IntoResponse as _;
use holdfast_reconciler::garage::{Deadlines, Endpoint, Http, Secret};
use holdfast_reconciler::observe::{Ask, Limits, observe_garage};
use holdfast_tests::bed::assets;
use tokio::net::TcpListener;

use super::garages::{Error, TOKEN};
use super::stopping::until;
use super::{Fixture, expect_output, program};

/// Changes the body of the answer to a path.
type Rename = fn(&str, &str) -> String;

const UNREAD: &str = "could not read the counters";
const UNTESTED: &str = "Garage 3.0.0, a major version that garage-holdfast is not tested with";

fn every_metric(path: &str, body: &str) -> String {
    if path == "/metrics" {
        body.replace('\n', "\ngarage_").replace("\ngarage_garage_", "\ngarage_").replace("garage_#", "#")
    } else {
        let version = regex_lite::Regex::new(r#""garageVersion":\s*"[^"]*""#).unwrap();
        version.replace_all(body, r#""garageVersion": "v3.0.0-beta1""#).into_owned()
    }
}

/// The mark of the process stays readable, so nothing else stops a proof.
fn only_the_calls(_: &str, body: &str) -> String {
    body.replace("\nrpc_", "\ngarage_rpc_")
}

fn the_workers(_: &str, body: &str) -> String {
    body.replace(" Merkle\"", " tree\"")
}

pub(crate) async fn renamed_metrics_and_workers_are_unread_and_another_major_version_gets_a_warning()
-> Result<(), Error> {
    let fixture = Fixture::new(assets::GARAGE, 3).await?;
    let rename: Arc<Mutex<Rename>> = Arc::new(Mutex::new(|_, body| body.to_owned()));
    let mut endpoints = Vec::new();
    for node in &fixture.garages.nodes {
        let address = proxy(node.admin, rename.clone()).await?;
        endpoints.push(Endpoint { address, node: Some(node.id), admin: Secret::new(TOKEN), metrics: None });
    }
    let nodes: Vec<String> = endpoints.iter().map(|endpoint| endpoint.address.to_string()).collect();
    let command = |name| program(name, &nodes.join(","), &fixture.state("state.json"));
    // What the operator observes: the nodes with workers, and those with counters.
    let http = Http::new(Deadlines::default())?;
    let observes = async |expected: (usize, usize)| {
        until(&format!("{expected:?} nodes report workers and counters"), async || {
            let ask = Ask { metrics: true, ..Ask::default() };
            let view = observe_garage(&http, &endpoints, None, ask, &Limits::default()).await;
            let seen = (view.workers.values().flatten().count(), view.sync_rpc_errors.len());
            Ok(view.core.is_ok() && seen == expected && view.missed_writes.len() == expected.1)
        })
        .await
    };

    observes((3, 3)).await?;
    let output = expect_output(command("missing-blocks"), 0, &[]).await?;
    assert!(!output.contains("warning"), "{output}");

    for (change, words) in [(every_metric as Rename, &[UNREAD, UNTESTED][..]), (only_the_calls, &[UNREAD])] {
        *rename.lock().unwrap() = change;
        observes((3, 0)).await?;
        expect_output(command("verify"), 3, &[words, &["no repair was started"]].concat()).await?;
        expect_output(command("status"), 3, words).await?;
        let mut may_stop = command("may-stop");
        may_stop.arg(&nodes[0]);
        expect_output(may_stop, 3, words).await?;
    }
    *rename.lock().unwrap() = the_workers;
    observes((0, 3)).await?;
    expect_output(command("status"), 3, &["the state of the nodes is not known", "ListWorkers"]).await?;
    assert_eq!(fixture.repairs().await?, [0, 0, 0]);
    Ok(())
}

async fn proxy(garage: SocketAddr, rename: Arc<Mutex<Rename>>) -> Result<SocketAddr, Error> {
    let client = holdfast_tests::http::builder().no_proxy().build()?;
    let forward = async move |request: Request| {
        let (head, body) = request.into_parts();
        let body = axum::body::to_bytes(body, usize::MAX).await?;
        let call = client.request(head.method, format!("http://{garage}{}", head.uri));
        let answer = call.headers(head.headers).body(body).send().await?;
        let (status, text) = (answer.status(), answer.text().await?);
        let rename = *rename.lock().unwrap();
        Ok::<_, Error>((status, rename(head.uri.path(), &text)))
    };
    let router = Router::new().fallback(async move |request: Request| match forward(request).await {
        Ok(answer) => answer.into_response(),
        Err(error) => (http::StatusCode::BAD_GATEWAY, error.to_string()).into_response(),
    });
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok(address)
}
