//! Discovery, tokens, scopes and HTTPS.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;

use holdfast_crds::ids::LayoutVersion;
use holdfast_reconciler::garage::{Client, Deadlines, Http, Secret};
use holdfast_tests::bed::assets;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};

use super::garages::{Error, TOKEN};
use super::stopping::{eventually, until};
use super::{Fixture, expect_output, program};

const ALL_QUERIED: &str = "ok  every storage node was queried directly";

pub(crate) async fn admin_call(fixture: &Fixture, call: &str, body: Value) -> Result<Value, Error> {
    let url = format!("http://{}/v2/{call}", fixture.garages.nodes[0].admin);
    let request =
        holdfast_tests::http::builder().no_proxy().build()?.post(url).bearer_auth(TOKEN).json(&body);
    Ok(request.send().await?.error_for_status()?.json().await?)
}

/// A token of the whole cluster, once every node knows it. The scopes must include `GetClusterHealth`.
pub(crate) async fn scoped_token(fixture: &Fixture, scopes: &[&str]) -> Result<String, Error> {
    let created = admin_call(fixture, "CreateAdminToken", json!({"name": "test", "scope": scopes})).await?;
    let token = created["secretToken"].as_str().ok_or("no token")?;
    for node in &fixture.garages.nodes {
        let client = Client::new(&Http::new(Deadlines::default())?, node.admin, Secret::new(token));
        until("each node knows the token", async || Ok(client.health().await.is_ok())).await?;
    }
    Ok(token.to_owned())
}

/// Restarts a node with a changed configuration.
async fn reconfigure(
    fixture: &mut Fixture,
    n: usize,
    change: impl Fn(String) -> String,
) -> Result<(), Error> {
    let file = fixture.state(&format!("node-{}/garage.toml", n + 1));
    std::fs::write(&file, change(std::fs::read_to_string(&file)?))?;
    fixture.garages.nodes[n].kill()?;
    fixture.garages.spawn(n)?;
    let address = fixture.garages.nodes[n].admin;
    until("the node listens", async || Ok(TcpStream::connect(address).await.is_ok())).await
}

/// Repeats `status` until its output has these words. Nodes need some time to reconnect after a restart.
pub(crate) async fn status_shows(command: impl Fn() -> Command, words: &[&str]) -> Result<(), Error> {
    eventually(async || {
        let (_, output, log) = super::end(command().spawn()?).await?;
        let all = output + &log;
        if words.iter().all(|word| all.contains(word)) {
            Ok(())
        } else {
            Err(format!("status does not show {words:?}:\n{all}").into())
        }
    })
    .await
}

pub(crate) async fn one_address_is_enough_and_each_access_problem_names_its_cause() -> Result<(), Error> {
    oldest_or_newest(assets::GARAGE).await
}

pub(crate) async fn access_problems_name_their_cause_on_the_oldest_garage() -> Result<(), Error> {
    oldest_or_newest(assets::OLDEST_GARAGE).await
}

async fn oldest_or_newest(version: &str) -> Result<(), Error> {
    let mut fixture = Fixture::new(version, 3).await?;
    let (state, config) = (fixture.state("state.json"), fixture.state("node-1/garage.toml"));
    let at: Vec<String> = fixture.garages.nodes.iter().map(|node| node.admin.to_string()).collect();
    let with = |name: &str, token: &str, args: &[&str]| {
        let mut command = program(name, &at[0], &state);
        command.args(args).env("GARAGE_ADMIN_TOKEN", token);
        command
    };
    status_shows(|| with("status", TOKEN, &[]), &[ALL_QUERIED]).await?;
    status_shows(|| with("status", TOKEN, &["--no-discovery"]), &["add its address to --nodes"]).await?;
    let on_a_node = || {
        let mut command = super::bare("status");
        command.args(["--no-discovery", "--nodes", &at[1..].join(","), "--config"]).arg(&config);
        command
    };
    status_shows(on_a_node, &[ALL_QUERIED]).await?;
    expect_output(
        with("status", "${TOKEN}", &["-o", "prometheus"]),
        1,
        &["_up 0", "GARAGE_ADMIN_TOKEN", "never filled in"],
    )
    .await?;
    through_https(&fixture).await?;

    let scopes = [
        "GetClusterHealth",
        "GetClusterStatus",
        "GetClusterLayout",
        "GetClusterLayoutHistory",
        "ListWorkers",
    ];
    let few = scoped_token(&fixture, &scopes).await?;
    expect_output(with("status", &few, &[]), 1, &["lacks the scope GetNodeInfo"]).await?;
    let scopes = [&scopes[..], &["GetNodeInfo", "ListBlockErrors", "GetWorkerInfo"]].concat();
    let read_only = scoped_token(&fixture, &scopes).await?;
    super::quotas::a_full_bucket_fails_the_status(&fixture, &read_only, |token, args| {
        with("status", token, args)
    })
    .await?;
    expect_output(with("verify", &read_only, &[]), 1, &["lacks the scope LaunchRepairOperation:"]).await?;
    let writes = "ConnectClusterNodes, UpdateClusterLayout, PreviewClusterLayoutChanges, ApplyClusterLayout, \
                  ClusterLayoutSkipDeadNodes, GetWorkerVariable, SetWorkerVariable:";
    expect_output(with("replace", &read_only, &[&at[1]]), 1, &[writes]).await?;
    // The calls that test a token's scopes change nothing, also when they are allowed.
    let full = scoped_token(&fixture, &["*"]).await?;
    expect_output(with("replace", &full, &[&at[1]]), 2, &["Continue?"]).await?;
    let layout = fixture.garages.client(0).layout().await?;
    assert_eq!((layout.version, layout.staged.len()), (LayoutVersion(1), 0));

    reconfigure(&mut fixture, 2, |text| text + "metrics_token = \"for-metrics\"\n").await?;
    fixture.garages.connect().await?;
    let closed = ["does not show its metrics page", "no metrics token was given"];
    status_shows(|| with("status", TOKEN, &[]), &closed).await?;
    status_shows(|| with("status", &read_only, &[]), &["add the scope Metrics"]).await?;
    let without_a_file = || with("verify", TOKEN, &["--metrics-token-file", "/no/such/file"]);
    eventually(async || expect_output(without_a_file(), 3, &["/no/such/file", "no repair"]).await.map(drop))
        .await?;
    // The admin token is tried after a wrong metrics token.
    let with_old_token = || {
        let mut command = with("status", &full, &[]);
        command.env("GARAGE_METRICS_TOKEN", "stale");
        command
    };
    status_shows(with_old_token, &[ALL_QUERIED]).await?;

    reconfigure(&mut fixture, 2, |text| text.replace(TOKEN, "its-own")).await?;
    let own = [
        at[2].as_str(),
        "the variable GARAGE_ADMIN_TOKEN",
        "one token must open all nodes",
        "admin-token create",
    ];
    status_shows(|| with("status", TOKEN, &[]), &own).await?;
    // Until its peers have dialed the restarted node again, the command reports it as down.
    eventually(async || expect_output(with("verify", TOKEN, &[]), 6, &own).await.map(drop)).await?;
    for n in 0..2 {
        let workers =
            fixture.garages.client(n).list_workers(holdfast_reconciler::garage::Nodes::Itself).await?;
        let workers = workers.into_one(fixture.garages.nodes[n].id)?;
        assert!(!workers.iter().any(|worker| worker.name == "Block repair worker"));
    }
    Ok(())
}

async fn through_https(fixture: &Fixture) -> Result<(), Error> {
    let mut authority = CertificateParams::new([])?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(rcgen::DnType::CommonName, "test CA");
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate()?)?;
    let (key, ca) = (KeyPair::generate()?, fixture.state("ca.pem"));
    std::fs::write(&ca, authority.pem())?;
    let certificate = CertificateParams::new(["localhost".to_owned()])?.signed_by(&key, &authority)?;
    let config = holdfast_tests::tls::server().with_no_client_auth().with_single_cert(
        vec![certificate.der().clone()],
        PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
    )?;
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let mut urls = Vec::new();
    for node in &fixture.garages.nodes {
        urls.push(format!("https://localhost:{}", proxy(node.admin, acceptor.clone()).await?));
    }
    let status = |nodes: &str| {
        let mut command = program("status", nodes, &fixture.state("state.json"));
        command.arg("--ca-file").arg(&ca);
        command
    };
    status_shows(|| status(&urls.join(",")), &[ALL_QUERIED, "ok  all storage nodes are up"]).await?;
    status_shows(|| status(&urls[0]), &["not sent to other nodes over plain HTTP"]).await?;
    status_shows(|| program("status", &urls[0], &fixture.state("state.json")), &["trusted CA", "--ca-file"])
        .await?;
    status_shows(|| status(&urls[0].replace("localhost", "127.0.0.1")), &["not valid for this host name"])
        .await?;
    status_shows(|| status(&format!("https://{}", fixture.garages.nodes[0].admin)), &["serves plain HTTP"])
        .await
}

/// Terminates TLS in front of one node, and returns its port.
async fn proxy(to: SocketAddr, acceptor: tokio_rustls::TlsAcceptor) -> Result<u16, Error> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            tokio::spawn(async move {
                let mut client = acceptor.accept(client).await?;
                tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(to).await?).await
            });
        }
    });
    Ok(port)
}
