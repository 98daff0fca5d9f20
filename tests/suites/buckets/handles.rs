//! A Garage that the operator does not run, and objects that another operator left.

use std::net::SocketAddr;
use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::bed::tools::workspace;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use rustls::pki_types::PrivateKeyDer;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};

use super::support::{BUCKET, CLUSTER, KEY, Result, World, changes, object, text, writer_of};

/// Terminates TLS in front of a member's Admin API. Returns its URL and its CA.
async fn reverse_proxy(bed: &Bed, garage: SocketAddr) -> Result<(String, String)> {
    let host = bed.control_plane.address.to_string();
    let mut authority = rcgen::CertificateParams::default();
    authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    authority.distinguished_name.push(rcgen::DnType::CommonName, "test CA");
    let authority = rcgen::CertifiedIssuer::self_signed(authority, rcgen::KeyPair::generate()?)?;
    let key = rcgen::KeyPair::generate()?;
    let leaf = rcgen::CertificateParams::new([host.clone()])?.signed_by(&key, &authority)?;
    let config = holdfast_tests::tls::server()
        .with_no_client_auth()
        .with_single_cert(vec![leaf.der().clone()], PrivateKeyDer::try_from(key.serialize_der())?)?;
    let (acceptor, listener) =
        (tokio_rustls::TlsAcceptor::from(Arc::new(config)), TcpListener::bind((host, 0)).await?);
    let url = format!("https://{}", listener.local_addr()?);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let handshake = acceptor.accept(client);
            tokio::spawn(async move {
                tokio::io::copy_bidirectional(&mut handshake.await?, &mut TcpStream::connect(garage).await?)
                    .await
            });
        }
    });
    Ok((url, authority.pem()))
}

pub(crate) async fn a_handle_manages_buckets_and_keys_over_http_and_https(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let (https, ca) = reverse_proxy(&bed, world.members[1].admin()).await?;
    let mut handle: Value =
        serde_norway::from_str(&std::fs::read_to_string(workspace().join("examples/bucket-handle.yaml"))?)?;
    handle["metadata"]["namespace"] = json!("remote");
    handle["spec"]["connectTo"]["adminApiEndpoint"] = json!(https);
    let mut secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "nas-admin", "namespace": "remote"},
        "stringData": {"admin-token": world.site.token, "rpc-secret": hex::encode((0..32).collect::<Vec<u8>>())},
    });
    let on_handle = |kind, name, mut spec: Value| {
        spec["clusterRef"] = json!({"name": "nas"});
        object(kind, name, spec)
    };
    // What the other operator derived for this name from this secret.
    let derived = json!({
        "accessKeyId": "GKcbf7bd2665068c4ff37c09e2", "secretAccessKey": "be3c1f9892bd6fcd1930483dd13196541fe9aadba9ad2c1abac51acc4bbadd76",
    });
    world.admin_post("ImportKey", derived.clone()).await?;
    bed.kubectl(&["create", "namespace", "remote"]).await?;
    let (bucket, key) = (
        on_handle(BUCKET, "remote/backups", json!({})),
        on_handle(KEY, "remote/backups", writer_of("backups")),
    );
    world.apply(&[secret.clone(), handle, bucket, key]).await?;
    world.wait_message(BUCKET, "remote/backups", "not signed by a trusted CA").await?;
    world.wait_message(CLUSTER, "remote/nas", "not signed by a trusted CA").await?;
    secret["stringData"]["ca.crt"] = json!(ca);
    world.apply(&[secret]).await?;
    world.until(CLUSTER, "remote/nas", |handle| handle["status"]["phase"] == "Running").await?;
    world.ready(CLUSTER, "remote/nas").await?;
    assert_eq!(text(&world.ready(KEY, "remote/backups").await?, "accessKeyId"), derived["accessKeyId"]);
    assert_eq!(world.data("remote/backups").await?["endpoint"], "https://s3.nas.example");
    world.put("remote/backups", "backups").await?;

    let http = format!("http://{}", world.members[2].admin());
    world.patch(CLUSTER, "remote/nas", json!({"spec": {"connectTo": {"adminApiEndpoint": http}}})).await?;
    let existing = world.admin_post("CreateBucket", json!({"globalAlias": "existing"})).await?;
    world
        .apply(&[on_handle(
            BUCKET,
            "remote/existing",
            json!({"bucketId": existing["id"], "quotas": {"maxObjects": 9}}),
        )])
        .await?;
    assert_eq!(world.ready(BUCKET, "remote/existing").await?["status"]["quotaUsage"]["objectLimit"], 9);

    // A handle is no way around a grant.
    let mut sibling = object(CLUSTER, "remote/sibling", json!({}));
    sibling["apiVersion"] = json!("garage.rajsingh.info/v1beta2");
    sibling["spec"] = json!({"connectTo": {"clusterRef": {"name": "site-a", "namespace": "objects"}}});
    world
        .apply(&[
            sibling,
            object(
                KEY,
                "remote/all",
                json!({"clusterRef": {"name": "sibling"}, "allBuckets": {"read": true}}),
            ),
        ])
        .await?;
    assert!(
        world.wait_message(KEY, "remote/all", "names another namespace").await?["status"]["accessKeyId"]
            .is_null()
    );

    world.delete(CLUSTER, "remote/nas").await?;
    world.delete(BUCKET, "remote/existing").await?;
    world.gone(BUCKET, "remote/existing").await?;
    assert_eq!(
        world.admin_get("GetBucketInfo?globalAlias=existing").await?["id"],
        existing["id"],
        "without its cluster, nothing is deleted"
    );
    bed.kubectl(&["-n", "remote", "delete", "gb,gk,gc", "--all"]).await?;
    Ok(())
}

pub(crate) async fn inherited_objects_change_nothing_until_their_differences_are_accepted(
    bed: Arc<Bed>,
) -> TestResult {
    const IGNORED: &str = "garage.rajsingh.info/cosi-managed";
    let world = World::new(bed).await?;
    let bucket = world.admin_post("CreateBucket", json!({"globalAlias": "legacy"})).await?;
    let bucket = bucket["id"].as_str().unwrap();
    world.admin_post(&format!("UpdateBucket?id={bucket}"), json!({"quotas": {"maxObjects": 5}})).await?;
    let ready = json!([{"type": "Ready", "status": "True", "reason": "Ready", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}]);
    let leave = async |kind: &str, name: &str, spec: Value, mut status: Value| -> Result<Value> {
        // The label makes the operator ignore the object until it is complete.
        let mut left = object(kind, name, spec);
        left["metadata"]["labels"] = json!({IGNORED: "true"});
        world.apply(&[left]).await?;
        json_patch::merge(
            &mut status,
            &json!({"phase": "Ready", "observedGeneration": 1, "conditions": ready}),
        );
        world.patch(kind, name, json!({"status": status})).await?;
        world.get(kind, name).await
    };
    leave(BUCKET, "legacy", json!({}), json!({"bucketId": bucket, "managedGlobalAlias": "legacy"})).await?;
    let mut ids = Vec::new();
    for (name, is_owner) in [("matching", false), ("drifted", true)] {
        let key = world.admin_post("CreateKey", json!({"name": name})).await?;
        let permissions = json!({"read": true, "write": true, "owner": is_owner});
        world
            .admin_post(
                "AllowBucketKey",
                json!({"bucketId": bucket, "accessKeyId": key["accessKeyId"], "permissions": permissions}),
            )
            .await?;
        let mut spec = writer_of("legacy");
        spec["secretTemplate"] = json!({"includeEndpoint": false});
        let status = json!({"accessKeyId": key["accessKeyId"], "managedBucketGrants": [bucket], "secretRef": {"name": name, "namespace": "objects"}});
        let left = leave(KEY, name, spec, status).await?;
        let owner = json!({"apiVersion": left["apiVersion"], "kind": KEY, "name": name, "uid": left["metadata"]["uid"], "controller": true});
        let data = json!({"access-key-id": key["accessKeyId"], "secret-access-key": key["secretAccessKey"], "region": "garage"});
        let metadata = json!({"name": name, "namespace": "objects", "ownerReferences": [owner]});
        world
            .bed
            .kubectl_with(
                &["create", "-f", "-"],
                Some(
                    &json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data})
                        .to_string(),
                ),
            )
            .await?;
        ids.push(key["accessKeyId"].as_str().unwrap().to_owned());
    }
    let (proxies, before) = (world.proxies()?, (world.data("matching").await?, world.data("drifted").await?));
    for (kind, name, reason, words) in [
        (KEY, "matching", "Managed", "applies the spec"),
        (KEY, "drifted", "DriftFound", "revoke owner"),
        (
            BUCKET,
            "legacy",
            "DriftFound",
            "kubectl annotate garagebucket legacy -n objects garage.rajsingh.info/accept-drift=true",
        ),
    ] {
        world.patch(kind, name, json!({"metadata": {"labels": {IGNORED: null}}})).await?;
        let found =
            world.until(kind, name, |object| condition(object, "Adopted")["reason"] == reason).await?;
        assert!(condition(&found, "Adopted")["message"].as_str().unwrap().contains(words), "{found}");
        assert_eq!(condition(&found, "Ready")["status"], "True");
        world.reconcile(kind, name).await?;
    }
    assert_eq!(changes(&proxies), [""; 0]);
    assert_eq!((world.data("matching").await?, world.data("drifted").await?), before);
    world.event("drifted", "DriftFound").await?;

    for (kind, name) in [(KEY, "drifted"), (BUCKET, "legacy")] {
        world
            .patch(
                kind,
                name,
                json!({"metadata": {"annotations": {"garage.rajsingh.info/accept-drift": "true"}}}),
            )
            .await?;
    }
    world.wait_permissions("legacy", &ids[1], "rw").await?;
    world.until(BUCKET, "legacy", |bucket| bucket["status"]["quotaUsage"] == json!({})).await?;
    world.put("drifted", "legacy").await
}
