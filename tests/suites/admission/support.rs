//! What the tests of this suite share.

use std::net::{IpAddr, SocketAddr};

use base64::Engine as _;
use holdfast_tests::bed::Bed;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::webhook_client::WebhookClient;
use holdfast_tests::{Error, Result};
use http::Method;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::client::Body;
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

/// Name of the chart's ValidatingWebhookConfiguration.
pub(crate) const CONFIGURATION: &str = "garage-holdfast-garage-holdfast";
/// Name of the CRD with a conversion stanza.
pub(crate) const CRD: &str = "garageclusters.garage.rajsingh.info";
/// The name by which the API server calls the webhooks.
pub(crate) const SERVICE: &str = "garage-holdfast.garage-holdfast.svc";

/// A Lease holder that does not exist.
const NOBODY: &str = "nobody-of-the-admission-suite";

/// Makes a Lease that nobody will renew and no replica takes over: the webhooks must do without a leader.
pub(crate) async fn block_leader_election(bed: &Bed) -> Result<()> {
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": NAMESPACE, "namespace": NAMESPACE},
        "spec": {"holderIdentity": NOBODY, "leaseDurationSeconds": 36_000},
    });
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
    bed.apply(&holdfast_tests::site::yaml(&[namespace, lease])?).await?;
    Ok(())
}

/// Lets the replicas elect one of them; returns when it leads. Does nothing when one leads already.
pub(crate) async fn allow_leader_election(bed: &Bed) -> Result<()> {
    let of_nobody = || async {
        let holder = ["-n", NAMESPACE, "get", "lease", NAMESPACE, "-o", "jsonpath={.spec.holderIdentity}"];
        Ok::<_, Error>(bed.kubectl(&holder).await? == NOBODY)
    };
    if of_nobody().await? {
        // A leader would reconcile the hundreds of sites that the cases have left, which can starve the API server on two cores.
        // The one in `many` stays, so that a list has something to convert.
        let kinds = "garageclusters.v1beta2.garage.rajsingh.info,garagenodes.garage.rajsingh.info";
        let delete = ["delete", kinds, "-A", "--field-selector=metadata.namespace!=many", "--wait=false"];
        without_admission(bed, bed.kubectl(&delete)).await?;
        bed.kubectl(&["-n", NAMESPACE, "delete", "lease", NAMESPACE]).await?;
    }
    let leases: Api<k8s_openapi::api::coordination::v1::Lease> =
        Api::namespaced(bed.client.clone(), NAMESPACE);
    let within = std::time::Duration::from_secs(30);
    holdfast_tests::bed::wait::until(leases, "a leader", within, |seen| {
        let holder = seen.get(NAMESPACE).and_then(|lease| lease.spec.as_ref()?.holder_identity.clone());
        holder.filter(|holder| !holder.is_empty()).map(drop).ok_or_else(|| "nobody leads".to_owned())
    })
    .await
}

/// The webhook port of each ready replica, by Pod.
pub(crate) async fn replicas(bed: &Bed) -> Result<Vec<(String, SocketAddr)>> {
    let pods: Api<Pod> = Api::namespaced(bed.client.clone(), NAMESPACE);
    let ours = ListParams::default().labels("app.kubernetes.io/name=garage-holdfast");
    let pods = pods.list(&ours).await.map_err(|e| Error::other(format!("listing the replicas: {e}")))?;
    let ready = |pod: &Pod| {
        let conditions = pod.status.as_ref().and_then(|s| s.conditions.clone()).unwrap_or_default();
        pod.metadata.deletion_timestamp.is_none()
            && conditions.iter().any(|c| c.type_ == "Ready" && c.status == "True")
    };
    Ok(pods
        .iter()
        .filter(|pod| ready(pod))
        .filter_map(|pod| {
            let ip: IpAddr = pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?;
            Some((pod.name_any(), SocketAddr::new(ip, 8443)))
        })
        .collect())
}

/// The bundle of one of the two places, as PEM.
pub(crate) async fn bundle(bed: &Bed, place: Place) -> Result<Vec<u8>> {
    let path = match place {
        Place::Configuration => "jsonpath={.webhooks[0].clientConfig.caBundle}",
        Place::Crd => "jsonpath={.spec.conversion.webhook.clientConfig.caBundle}",
    };
    let encoded = bed.kubectl(&["get", place.kind(), place.name(), "-o", path]).await?;
    base64::engine::general_purpose::STANDARD
        .decode(encoded.trim())
        .map_err(|e| Error::other(format!("the bundle of the {}: {e}", place.kind())))
}

/// The location of a CA bundle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// The ValidatingWebhookConfiguration.
    Configuration,
    /// The conversion stanza of the CRD.
    Crd,
}

impl Place {
    /// Its kind, as kubectl takes it.
    pub(crate) const fn kind(self) -> &'static str {
        match self {
            Self::Configuration => "validatingwebhookconfiguration",
            Self::Crd => "crd",
        }
    }

    /// Its name.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Configuration => CONFIGURATION,
            Self::Crd => CRD,
        }
    }
}

/// A client that trusts what the API server trusts now.
pub(crate) async fn webhook_client(bed: &Bed) -> Result<WebhookClient> {
    let bundle = bundle(bed, Place::Configuration).await?;
    WebhookClient::new(&bundle, SERVICE).map_err(|e| Error::other(e.to_string()))
}

/// Does something while no admission webhook is configured, and puts the configuration back as it was.
pub(crate) async fn without_admission<T>(bed: &Bed, work: impl Future<Output = Result<T>>) -> Result<T> {
    let saved = bed.kubectl(&["get", Place::Configuration.kind(), CONFIGURATION, "-o", "json"]).await?;
    let mut saved: Value = serde_json::from_str(&saved).map_err(|e| Error::other(e.to_string()))?;
    for field in ["resourceVersion", "uid", "creationTimestamp", "managedFields", "generation"] {
        saved["metadata"].as_object_mut().and_then(|metadata| metadata.remove(field));
    }
    bed.kubectl(&["delete", Place::Configuration.kind(), CONFIGURATION]).await?;
    // The API server goes on for a moment with the configuration that it has read.
    let malformed = probe("default", "not-a-pair");
    until_answer(bed, &malformed, Result::is_ok).await?;
    let done = work.await;
    bed.kubectl_with(&["create", "-f", "-"], Some(&saved.to_string())).await?;
    until_answer(bed, &malformed, |output| output.as_ref().is_err_and(|e| e.to_string().contains("V1")))
        .await?;
    done
}

/// A GarageCluster with a hold, for a dry run: V1 refuses a malformed one.
pub(crate) fn probe(namespace: &str, hold: &str) -> Value {
    json!({
        "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
        "metadata": {
            "name": "probe", "namespace": namespace,
            "annotations": {"garage.rajsingh.info/node-local-out-of-service": hold},
        },
        "spec": {"storage": {"replicas": 0}},
    })
}

/// Repeats a dry run until its answer is as wanted: only the API server knows when it has read a configuration.
async fn until_answer(bed: &Bed, object: &Value, wanted: impl Fn(&Result<String>) -> bool) -> Result<()> {
    let deadline = Deadline::new(std::time::Duration::from_secs(30), std::time::Duration::from_millis(100));
    loop {
        let output =
            bed.kubectl_with(&["create", "--dry-run=server", "-f", "-"], Some(&object.to_string())).await;
        if wanted(&output) {
            return Ok(());
        }
        deadline.pause(format!("the API server still answers {output:?}")).await?;
    }
}

/// A request to the API server, answered with JSON; an error has the API server's own message.
pub(crate) async fn request(
    client: &kube::Client,
    method: Method,
    path: &str,
    content_type: &str,
    body: Option<&Value>,
) -> Result<Value> {
    let failed = |error: &dyn std::fmt::Display| Error::other(format!("{path}: {error}"));
    let request = http::Request::builder()
        .method(method)
        .uri(path)
        .header("content-type", content_type)
        .header("accept", "application/json")
        .body(Body::from(body.map_or_default(|b| b.to_string().into_bytes())))
        .map_err(|e| failed(&e))?;
    let response = client.send(request).await.map_err(|e| failed(&e))?;
    let status = response.status();
    let bytes =
        http_body_util::BodyExt::collect(response.into_body()).await.map_err(|e| failed(&e))?.to_bytes();
    let body: Value = serde_json::from_slice(&bytes).map_err(|e| failed(&e))?;
    if status.is_success() {
        return Ok(body);
    }
    Err(failed(&format!("{status} {}", body["message"])))
}

/// Path of the GarageClusters of a namespace in a version.
pub(crate) fn clusters(version: &str, namespace: &str) -> String {
    format!("/apis/garage.rajsingh.info/{version}/namespaces/{namespace}/garageclusters")
}

/// GET.
pub(crate) async fn get(bed: &Bed, path: &str) -> Result<Value> {
    request(&bed.client, Method::GET, path, "application/json", None).await
}

/// POST.
pub(crate) async fn post(client: &kube::Client, path: &str, body: &Value) -> Result<Value> {
    request(client, Method::POST, path, "application/json", Some(body)).await
}
