//! `kubectl holdfast report` with the log of a real Garage at each level. The API server is a fake, because it only hands the log over.

use std::io::Read as _;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use base64::Engine as _;
use holdfast_tests::bed::daemon::Daemon;
use holdfast_tests::bed::{assets, beside_the_program};
use rusty_s3::{Bucket, Credentials, S3Action as _, UrlStyle};
use serde_json::{Value, json};

const TOKEN: &str = "the-admin-token-of-the-configuration";
/// An encryption key of a client, and its MD5.
const KEY: (&[u8; 32], &str) = (b"0123456789abcdef0123456789abcdef", "hRasmdxgYDKV3nvbahU1MA==");
const IN_METADATA: &str = "confidential-metadata";
const IN_A_QUERY: &str = "confidential-parameter";

fn free_address() -> SocketAddr {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap()
}

/// Runs Garage while a client uses it. Returns its log, and the secrets that were sent to it or came from it.
async fn run_garage(level: &str, folder: &Path) -> (String, Vec<String>) {
    let ([rpc, s3, admin], path) = ([(); 3].map(|()| free_address()), folder.display());
    let configuration = format!(
        "metadata_dir = '{path}/meta'\ndata_dir = '{path}/data'\nreplication_factor = 1\nrpc_bind_addr = '{rpc}'\nrpc_public_addr = '{rpc}'\n\
         rpc_secret = '{}'\n[s3_api]\ns3_region = 'garage'\napi_bind_addr = '{s3}'\n[admin]\napi_bind_addr = '{admin}'\nadmin_token = '{TOKEN}'\n",
        "ee".repeat(32)
    );
    std::fs::write(folder.join("garage.toml"), configuration).unwrap();
    let program = assets::garage(assets::GARAGE).unwrap();
    let arguments = [
        &format!("RUST_LOG={level}"),
        program.to_str().unwrap(),
        "-c",
        &format!("{path}/garage.toml"),
        "server",
    ];
    let mut garage = Daemon::new("garage", "env".into(), arguments.map(str::to_owned).into(), folder);
    garage.start().unwrap();

    let http = holdfast_tests::http::client();
    let call = async |call: &str, body: Value| {
        let url = format!("http://{admin}/v2/{call}");
        let request = if body.is_null() { http.get(url) } else { http.post(url).json(&body) };
        request.bearer_auth(TOKEN).send().await?.error_for_status()?.json::<Value>().await
    };
    let status = loop {
        match call("GetClusterStatus", Value::Null).await {
            Ok(status) => break status,
            Err(error) => {
                assert!(garage.is_running(), "{error}: {:?}", std::fs::read_to_string(garage.log()));
            }
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    let role = json!({"id": status["nodes"][0]["id"], "zone": "here", "capacity": 1_000_000_000, "tags": []});
    call("UpdateClusterLayout", json!({"roles": [role]})).await.unwrap();
    call("ApplyClusterLayout", json!({"version": 1})).await.unwrap();
    let key = call("CreateKey", json!({"name": "app"})).await.unwrap();
    let bucket = call("CreateBucket", json!({"globalAlias": "safe"})).await.unwrap();
    let permissions = json!({"bucketId": bucket["id"], "accessKeyId": key["accessKeyId"], "permissions": {"read": true, "write": true}});
    call("AllowBucketKey", permissions).await.unwrap();
    let token = call("CreateAdminToken", json!({"name": "job"})).await.unwrap()["secretToken"]
        .as_str()
        .unwrap()
        .to_owned();

    let [id, secret] = ["accessKeyId", "secretAccessKey"].map(|field| key[field].as_str().unwrap());
    let bucket =
        Bucket::new(format!("http://{s3}").parse().unwrap(), UrlStyle::Path, "safe", "garage").unwrap();
    let (credentials, encoded) =
        (Credentials::new(id, secret), base64::engine::general_purpose::STANDARD.encode(KEY.0));
    let headers = [
        ("x-amz-server-side-encryption-customer-algorithm", "AES256"),
        ("x-amz-server-side-encryption-customer-key", &encoded),
        ("x-amz-server-side-encryption-customer-key-md5", KEY.1),
        ("x-amz-meta-note", IN_METADATA),
    ];
    let mut secrets = vec![
        TOKEN.to_owned(),
        secret.to_owned(),
        encoded.clone(),
        IN_METADATA.to_owned(),
        IN_A_QUERY.to_owned(),
    ];
    // The token is the name of the object, as after a slip in a script.
    let mut put = bucket.put_object(Some(&credentials), &token);
    let mut get = bucket.get_object(Some(&credentials), &token);
    for (name, value) in headers {
        put.headers_mut().insert(name, value);
        get.headers_mut().insert(name, value);
    }
    get.query_mut().insert("session", IN_A_QUERY);
    let urls = [put.sign(Duration::from_secs(300)), get.sign(Duration::from_secs(300))];
    for request in [http.put(urls[0].clone()).body("content"), http.get(urls[1].clone())] {
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        request.send().await.unwrap().error_for_status().unwrap();
    }
    secrets.extend(
        urls.iter().map(|url| url.as_str().rsplit("X-Amz-Signature=").next().unwrap()[..64].to_owned()),
    );
    secrets.push(token.split_once('.').unwrap().1.to_owned());
    garage.kill().await.unwrap();
    (std::fs::read_to_string(garage.log()).unwrap(), secrets)
}

/// The log as it is in a report on a site with one Pod.
async fn reported(log: &str, folder: &Path) -> String {
    let log: String = log.lines().flat_map(|line| ["2026-01-01T00:00:00.000000000Z ", line, "\n"]).collect();
    let answer = async move |request: Request| {
        let metadata = json!({"name": "site-a", "namespace": "objects", "labels": {"garage.rajsingh.info/cluster": "site-a"}});
        let items = match request.uri().path().rsplit('/').next().unwrap() {
            "log" => return log,
            "site-a" => return json!({"metadata": metadata}).to_string(),
            "pods" => json!([{"metadata": metadata, "spec": {"containers": [{"name": "garage"}]}}]),
            _ => json!([]),
        };
        json!({"metadata": {}, "items": items}).to_string()
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let kubeconfig = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": format!("http://{}", listener.local_addr().unwrap())}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}], "users": [{"name": "u", "user": {}}],
    });
    std::fs::write(folder.join("kubeconfig"), kubeconfig.to_string()).unwrap();
    let server = tokio::spawn(axum::serve(listener, Router::new().fallback(answer)).into_future());
    let script = "\"$0\" report -n objects site-a --file - | gzip -d";
    let mut command = tokio::process::Command::new("sh");
    command
        .args(["-c", script])
        .arg(beside_the_program("kubectl-holdfast"))
        .env("KUBECONFIG", folder.join("kubeconfig"));
    let output = command.output().await.unwrap();
    server.abort();
    let (mut archive, mut text) = (tar::Archive::new(&output.stdout[..]), String::new());
    let log =
        archive.entries().unwrap().flatten().find(|entry| entry.path().unwrap().ends_with("garage.log"));
    log.unwrap_or_else(|| panic!("{}", String::from_utf8_lossy(&output.stderr)))
        .read_to_string(&mut text)
        .unwrap();
    text
}

#[tokio::test]
#[ignore = "ci: needs Garage"]
async fn a_report_has_no_secret_of_a_client_at_any_level_of_the_log() {
    for (level, kept) in [
        ("error", &[][..]),
        ("warn", &[]),
        ("info", &["PUT /safe/", "X-Amz-Expires=300", "Layout"]),
        (
            "debug",
            &[
                "\"content-length\": \"7\"",
                "customer-algorithm\": \"AES256\"",
                "Endpoint: PutObject",
                "200 OK {",
            ],
        ),
        ("trace", &["TRACE garage_api_common::signature::payload: REDACTED", "TRACE garage_net"]),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (log, secrets) = run_garage(level, folder.path()).await;
        assert_eq!(
            log.contains(&secrets[2]),
            ["debug", "trace"].contains(&level),
            "the encryption key at {level}"
        );
        let reported = reported(&log, folder.path()).await;
        for secret in &secrets {
            assert_eq!(reported.lines().find(|line| line.contains(secret)), None, "at {level}");
        }
        for words in kept {
            assert!(
                reported.to_lowercase().contains(&words.to_lowercase()),
                "{words} is missing at {level}:\n{reported:.9000}"
            );
        }
    }
}
