//! The admission policies of a strict cluster: a mutating webhook, and quotas.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::bed::Bed;
use crate::deadline::Deadline;
use crate::error::{Doing as _, Error, Result};

/// The name of the webhook configuration, of the container that it injects, and of the pull secret that it adds.
pub const INJECTED: &str = "injected";
const WITHIN: Duration = Duration::from_secs(120);

/// From now on, each StatefulSet of the namespace gets a pull secret and a label in its template. Each Pod gets a first container
/// that keeps running, even if it has opted out of a mesh. The `image` of that container needs a shell.
pub async fn mutate(bed: &Bed, namespace: &str, image: &'static str) -> Result<()> {
    let plane = &bed.control_plane;
    let tls = |error: &dyn std::fmt::Display| Error::other(format!("the webhook's certificate: {error}"));
    let chain = vec![CertificateDer::from_pem_file(&plane.certificates.server).map_err(|error| tls(&error))?];
    let key = PrivateKeyDer::from_pem_file(&plane.certificates.server_key).map_err(|error| tls(&error))?;
    let config = crate::tls::server().with_no_client_auth().with_single_cert(chain, key);
    let acceptor = TlsAcceptor::from(Arc::new(config.map_err(|error| tls(&error))?));
    let listener =
        TcpListener::bind((plane.address, 0)).await.doing(|| "listening for admission requests")?;
    let address = listener.local_addr().doing(|| "listening for admission requests")?;
    let router = axum::Router::new()
        .fallback(async move |Json(review): Json<Value>| Json(respond(&review["request"], image)));
    // It runs until the test environment ends.
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (accepted, service) = (acceptor.accept(stream), TowerToHyperService::new(router.clone()));
            tokio::spawn(async move {
                let stream = TokioIo::new(accepted.await.ok()?);
                hyper::server::conn::http1::Builder::new().serve_connection(stream, service).await.ok()
            });
        }
    });
    let rule = |group: &str, resource: &str, operations: &[&str]| json!({"apiGroups": [group], "apiVersions": ["v1"], "resources": [resource], "operations": operations});
    let configuration = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration", "metadata": {"name": INJECTED},
        "webhooks": [{
            "name": "mutate.policy.test", "admissionReviewVersions": ["v1"], "sideEffects": "None", "timeoutSeconds": 30,
            "clientConfig": {"url": format!("https://{address}/"), "caBundle": BASE64_STANDARD.encode(&plane.certificates.ca_pem)},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "rules": [rule("apps", "statefulsets", &["CREATE", "UPDATE"]), rule("", "pods", &["CREATE"])],
        }],
    });
    bed.apply(&configuration.to_string()).await?;
    let pod =
        json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}});
    let probe = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "probe", "namespace": namespace},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": pod}});
    let (probe, create) = (probe.to_string(), ["create", "--dry-run=server", "-o", "json", "-f", "-"]);
    until("the webhook", async || Ok(bed.kubectl_with(&create, Some(&probe)).await?.contains(INJECTED))).await
}

fn respond(request: &Value, image: &str) -> Value {
    let add = |path: &str, value: Value| json!({"op": "add", "path": path, "value": value});
    let patch = if request["kind"]["kind"] == "Pod" {
        let sidecar = json!({
            "name": INJECTED, "image": image, "command": ["sh", "-c", "trap 'exit 0' TERM; while :; do sleep 3600 & wait; done"],
            "resources": {"limits": {"memory": "32Mi"}},
            "securityContext": {"runAsNonRoot": true, "runAsUser": 1337, "allowPrivilegeEscalation": false,
                "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}},
        });
        json!([add("/spec/containers/0", sidecar)])
    } else {
        json!([
            add("/spec/template/spec/imagePullSecrets", json!([{"name": INJECTED}])),
            add("/spec/template/metadata/labels/team", "storage".into()),
        ])
    };
    let patch = BASE64_STANDARD.encode(patch.to_string());
    let response = json!({"uid": request["uid"], "allowed": true, "patchType": "JSONPatch", "patch": patch});
    json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})
}

/// Gives the namespace the ResourceQuota `strict` with exactly these limits, and waits until Kubernetes enforces it.
pub async fn set_quota(bed: &Bed, namespace: &str, hard: &Value) -> Result<()> {
    let metadata = json!({"name": "strict", "namespace": namespace});
    bed.apply(
        &json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": {"hard": hard}})
            .to_string(),
    )
    .await?;
    let read = ["-n", namespace, "get", "resourcequota", "strict", "-o", "jsonpath={.status.hard}"];
    until("the quota", async || {
        Ok(serde_json::from_str::<Value>(&bed.kubectl(&read).await?).is_ok_and(|it| it == *hard))
    })
    .await
}

async fn until<F: Future<Output = Result<bool>>>(what: &str, applies: impl Fn() -> F) -> Result<()> {
    let deadline = Deadline::new(WITHIN, Duration::from_millis(200));
    while !applies().await? {
        deadline.pause(format!("{what} does not apply")).await?;
    }
    Ok(())
}
