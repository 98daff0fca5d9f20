//! The two sites, with their buckets and keys.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use holdfast_tests::bed::{Bed, assets, tools};
use holdfast_tests::claims;
use holdfast_tests::site::Site;
use serde_json::{Value, json};

use super::client::Client;
use crate::steps::{Admin, Result, eventually};

pub(crate) fn source(bed: &Arc<Bed>) -> Admin {
    Admin { bed: bed.clone(), site: Site::on_claims(assets::GARAGE) }
}

pub(crate) fn destination(bed: &Arc<Bed>) -> Admin {
    let site =
        Site { namespace: "elsewhere".into(), name: "site-b".into(), ..Site::on_claims(assets::GARAGE) };
    Admin { bed: bed.clone(), site }
}

/// Starts `examples/claims.yaml` with one member, under `restricted`, on a set of volumes of `kn-1`.
pub(crate) async fn start(admin: &Admin, volumes: &str) -> Result<()> {
    let Site { namespace, name, token, .. } = &admin.site;
    admin.kubectl(&format!("create namespace {namespace}")).await?;
    admin
        .kubectl(&format!("label namespace {namespace} pod-security.kubernetes.io/enforce=restricted"))
        .await?;
    admin.kubectl(&format!("create secret generic {name}-admin --from-literal=admin-token={token}")).await?;
    admin.bed.apply(&claims::manifest("kn-1", volumes)?).await?;
    let example = std::fs::read_to_string(tools::workspace().join("examples/claims.yaml"))?;
    let mut cluster: Value = serde_norway::from_str(&example.replace("site-a", name))?;
    cluster["spec"]["admin"] =
        json!({"adminTokenSecretRef": {"name": admin.site.secret(), "key": "admin-token"}});
    let storage = json!({"replicas": 1, "resources": {"requests": {"cpu": "100m"}}});
    json_patch::merge(
        &mut cluster,
        &json!({"metadata": {"namespace": namespace}, "spec": {"replication": {"factor": 1}, "storage": storage}}),
    );
    eventually("the site is admitted", async || Ok(admin.bed.apply(&cluster.to_string()).await?)).await?;
    admin.kubectl(&format!("wait garagecluster/{name} --for=condition=Ready --timeout=15m")).await.map(drop)
}

async fn declare(admin: &Admin, kind: &str, name: &str, mut spec: Value) -> Result<()> {
    spec["clusterRef"] = json!({"name": admin.site.name});
    let metadata = json!({"name": name, "namespace": admin.site.namespace});
    let object = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": kind, "metadata": metadata, "spec": spec});
    eventually("the object is admitted", async || Ok(admin.bed.apply(&object.to_string()).await?))
        .await
        .map(drop)
}

pub(crate) async fn secret(admin: &Admin, name: &str, entry: &str) -> Result<String> {
    let encoded = admin.kubectl(&format!("get secret {name} -o jsonpath={{.data.{entry}}}")).await?;
    Ok(String::from_utf8(BASE64_STANDARD.decode(encoded)?)?)
}

/// Creates buckets, waits until every GarageKey has them, and returns a client that may write to all buckets.
pub(crate) async fn add_buckets(admin: &Admin, buckets: &[&str]) -> Result<Client> {
    for bucket in buckets {
        declare(admin, "GarageBucket", bucket, json!({"deletionPolicy": "Delete"})).await?;
    }
    declare(admin, "GarageKey", "writer", json!({"allBuckets": {"read": true, "write": true}})).await?;
    let address =
        admin.kubectl(&format!("get service {} -o jsonpath={{.spec.clusterIP}}", admin.site.name)).await?;
    let client = async |key: &str| -> Result<Client> {
        let (id, secret) =
            (secret(admin, key, "access-key-id").await?, secret(admin, key, "secret-access-key").await?);
        let client = Client {
            endpoint: format!("http://{address}:3900"),
            id,
            secret,
            http: holdfast_tests::http::client(),
        };
        for bucket in buckets {
            client.count(bucket).await?;
        }
        Ok(client)
    };
    // The key of a restore is about to be deleted.
    let keys = admin.kubectl("get garagekeys -o jsonpath={.items[*].metadata.name}").await?;
    for key in keys.split(' ').filter(|key| !key.contains("-restore-")) {
        eventually("the key can list the buckets", || client(key)).await?;
    }
    eventually("the writer can list the buckets", || client("writer")).await
}
